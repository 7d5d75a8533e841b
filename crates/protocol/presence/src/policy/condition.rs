//! The conditions of a rule (RFC 4745 section 7).

use super::Watcher;
use super::address::Party;
use crate::time::Timestamp;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The watcher is one of these. If the list is empty, the condition never holds: a client that removes the last contact from a
    /// rule must not permit everybody.
    Identity(Vec<Watchers>),
    /// The presentity is in one of these spheres.
    Sphere(Vec<String>),
    Validity(Vec<Period>),
    /// No rule of the document lists the watcher (OMA XDM, `<ocp:other-identity>`).
    OtherIdentity,
    /// The watcher is in one of the presentity's resource lists (OMA XDM, `<ocp:external-list>`).
    ExternalList {
        /// The XCAP URIs of the lists, as the client wrote them.
        anchors: Vec<String>,
        /// The URIs in these lists, once [`super::Ruleset::resolve_lists`] has set them.
        members: Vec<String>,
    },
    /// The watcher has no address, or hides it (OMA XDM, `<ocp:anonymous-request>`).
    Anonymous,
    /// The rule is only about what users see of their own calls (`<vedette:own-calls>`); see [`super::Ruleset::shows_own_calls`].
    /// It is a condition and not a permission, so that a release that does not know it applies the rule to no watcher.
    OwnCalls,
    /// A condition of a stored document that is not supported. It never holds.
    Unsupported,
}

/// A watcher, or a group of authenticated watchers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Watchers {
    /// The URI of a watcher.
    One(String),
    /// All watchers, or those of a domain, with exceptions.
    Many { domain: Option<String>, except: Vec<Except> },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Except {
    /// The URI of a watcher.
    Id(String),
    Domain(String),
}

/// A time in which a rule is valid. `until` does not belong to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    pub from: Timestamp,
    pub until: Timestamp,
}

/// How the identities of a rule include a watcher, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Inclusion {
    Absent,
    /// With others, by `<many>`.
    InGroup,
    /// By `<ocp:external-list>`.
    InList,
    /// By `<one>`, or as an anonymous watcher.
    ByName,
}

impl Condition {
    /// Returns the condition "everybody except these". Beside another identity condition it narrows a rule, because all
    /// conditions must hold; RFC 4745 has no exception from `<one>`.
    pub fn excluding(except: Vec<Except>) -> Condition {
        Condition::Identity(vec![Watchers::Many { domain: None, except }])
    }

    /// Returns the exceptions of a condition that [`Self::excluding`] can have made.
    pub fn exclusions(&self) -> Option<&[Except]> {
        let Condition::Identity(watchers) = self else { return None };
        let [Watchers::Many { domain: None, except }] = &watchers[..] else { return None };
        Some(except)
    }

    /// Returns whether the condition holds, except for those that select watchers. `is_listed`: a rule of the document includes the watcher.
    pub(super) fn holds(&self, watcher: &Watcher<'_>, is_listed: bool) -> bool {
        match self {
            Condition::Identity(_)
            | Condition::ExternalList { .. }
            | Condition::Anonymous
            | Condition::OwnCalls => true,
            Condition::Sphere(spheres) => watcher
                .sphere
                .is_some_and(|current| spheres.iter().any(|sphere| is_same_sphere(sphere, current))),
            Condition::Validity(periods) => periods.iter().any(|period| period.contains(watcher.now)),
            Condition::OtherIdentity => !is_listed,
            Condition::Unsupported => false,
        }
    }

    /// Returns how the identities include the watcher with these addresses; `None` for another condition.
    pub(super) fn inclusion(&self, parties: &[Party]) -> Option<Inclusion> {
        let (is_included, inclusion) = match self {
            Condition::Identity(watchers) => {
                let closest = watchers.iter().map(|watchers| watchers.include(parties)).max();
                return closest.or(Some(Inclusion::Absent));
            }
            Condition::ExternalList { members, .. } => {
                (members.iter().any(|uri| parties.iter().any(|party| party.is(uri))), Inclusion::InList)
            }
            // RFC 3323 section 4.1.1.3
            Condition::Anonymous => {
                (parties.iter().all(|party| party.is_in("anonymous.invalid")), Inclusion::ByName)
            }
            _ => return None,
        };
        Some(if is_included { inclusion } else { Inclusion::Absent })
    }

    pub(super) fn named_watchers(&self) -> Vec<&str> {
        let watchers = match self {
            Condition::Identity(watchers) => watchers,
            Condition::ExternalList { members, .. } => return members.iter().map(String::as_str).collect(),
            _ => return Vec::new(),
        };
        let mut uris = Vec::new();
        for watchers in watchers {
            match watchers {
                Watchers::One(uri) => uris.push(uri.as_str()),
                Watchers::Many { except, .. } => {
                    uris.extend(except.iter().filter_map(|except| match except {
                        Except::Id(uri) => Some(uri.as_str()),
                        Except::Domain(_) => None,
                    }))
                }
            }
        }
        uris
    }

    pub(super) fn periods(&self) -> &[Period] {
        match self {
            Condition::Validity(periods) => periods,
            _ => &[],
        }
    }

    /// Returns the number of addresses and domains, for the limit of the document.
    pub(super) fn identities(&self) -> usize {
        let Condition::Identity(watchers) = self else { return 0 };
        let size = |watchers: &Watchers| match watchers {
            Watchers::One(_) => 1,
            Watchers::Many { except, .. } => 1 + except.len(),
        };
        watchers.iter().map(size).sum()
    }
}

impl Watchers {
    /// Any address of a watcher is enough to include the watcher, and any is enough for an exception.
    fn include(&self, parties: &[Party]) -> Inclusion {
        match self {
            Watchers::One(uri) if parties.iter().any(|party| party.is(uri)) => Inclusion::ByName,
            Watchers::Many { domain, except }
                if parties.iter().any(|party| domain.as_ref().is_none_or(|domain| party.is_in(domain)))
                    && !parties.iter().any(|party| except.iter().any(|except| except.excludes(party))) =>
            {
                Inclusion::InGroup
            }
            _ => Inclusion::Absent,
        }
    }
}

impl Except {
    pub(super) fn excludes(&self, party: &Party) -> bool {
        match self {
            Except::Id(uri) => party.is(uri),
            Except::Domain(domain) => party.is_in(domain),
        }
    }
}

impl Period {
    fn contains(self, now: Timestamp) -> bool {
        self.from <= now && now < self.until
    }
}

fn is_same_sphere(one: &str, other: &str) -> bool {
    let folded = |text: &str| text.trim().to_lowercase();
    folded(one) == folded(other)
}
