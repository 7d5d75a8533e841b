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
    /// A condition that is not supported never holds.
    Unsupported {
        namespace: String,
        name: String,
    },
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
    /// By `<one>`.
    ByName,
}

impl Condition {
    /// Returns whether the condition holds, except for identities. `is_listed`: a rule of the document includes the watcher.
    pub(super) fn holds(&self, watcher: &Watcher<'_>, is_listed: bool) -> bool {
        match self {
            Condition::Identity(_) => true,
            Condition::Sphere(spheres) => watcher
                .sphere
                .is_some_and(|current| spheres.iter().any(|sphere| is_same_sphere(sphere, current))),
            Condition::Validity(periods) => periods.iter().any(|period| period.contains(watcher.now)),
            Condition::OtherIdentity => !is_listed,
            Condition::Unsupported { .. } => false,
        }
    }

    /// Returns how the identities include the watcher with these addresses; `None` for another condition.
    pub(super) fn inclusion(&self, parties: &[Party]) -> Option<Inclusion> {
        let Condition::Identity(watchers) = self else { return None };
        Some(watchers.iter().map(|watchers| watchers.include(parties)).max().unwrap_or(Inclusion::Absent))
    }

    pub(super) fn named_watchers(&self) -> Vec<&str> {
        let Condition::Identity(watchers) = self else { return Vec::new() };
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
    fn excludes(&self, party: &Party) -> bool {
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
