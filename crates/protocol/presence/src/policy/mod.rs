//! Presence authorisation: who may watch a presentity, and what they see of it (common policy, RFC 4745; pres-rules, RFC 5025).
//!
//! A rule has conditions, a subscription handling and permissions. All rules whose conditions hold for a watcher are combined:
//! the highest handling counts, and the watcher sees what any of them permits.
//!
//! Three deliberate differences from the RFCs:
//!
//! - A handling for a watcher by name (`<one>`) takes precedence over those of wider rules. In RFC 4745 "block Eve" has no effect
//!   beside "allow my domain". A handling for the members of a list (OMA XDM, `<ocp:external-list>`) stands between the two.
//! - `tel:+4930123456` is the same watcher as `sip:+4930123456@lab.test`, because phones send either.
//! - `provide-all-attributes` does not include locations; only `provide-location` (RFC 6772) does.

mod address;
mod approval;
mod condition;
mod filter;
mod permissions;
mod read;
mod write;

use std::collections::BTreeSet;

use address::Party;
pub use approval::Approval;
use condition::Inclusion;
pub use condition::{Condition, Except, Period, Watchers};
pub use permissions::{AttributeList, Granted, Occurrence, Permissions, PresenceAttribute, UserInput};
use read::Unknown;

pub use crate::format::BadDocument;
use crate::format::{DocumentLimits, is_nc_name, quotable};
use crate::time::Timestamp;

/// The rules of one presentity or of one tenant: an `application/auth-policy+xml` document.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Ruleset {
    rules: Vec<Rule>,
    is_from_client: bool,
}

/// A rule. Without conditions it applies to everybody.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rule {
    /// Unique in its document, and an XML name without a colon.
    pub id: String,
    /// All of them must hold.
    pub conditions: Vec<Condition>,
    pub handling: Option<Handling>,
    pub shows: Permissions,
}

/// A watcher whose subscription is to be authorised, and the state of the presentity.
#[derive(Clone, Copy, Debug)]
pub struct Watcher<'a> {
    /// `user@domain`, as accounts are named. Empty if the watcher was not authenticated: only rules without an identity apply.
    pub address: &'a str,
    /// The aliases of the same user, in the same form. A condition that names one of them names the watcher.
    pub aliases: &'a [&'a str],
    /// The sphere of the presentity (`<rpid:sphere>`), if its sources agree on one (RFC 5025 section 3.1.2).
    pub sphere: Option<&'a str>,
    pub now: Timestamp,
}

/// What happens to a subscription (RFC 5025 section 3.2.1). Of several handlings the highest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Handling {
    /// The subscription is refused.
    Block,
    /// The subscription is pending until the presentity decides.
    Confirm,
    /// The watcher sees a presentity that is offline, whatever `Verdict::shows` permits.
    PoliteBlock,
    Allow,
}

/// The combination of all rules that apply to a watcher.
#[derive(Clone, Debug, PartialEq)]
pub struct Verdict<'r> {
    pub handling: Handling,
    pub shows: Permissions,
    /// The ids of the rules, in the order of the document.
    pub rules: Vec<&'r str>,
}

impl Ruleset {
    /// The maximum number of rules in a document: one for each of 2,000 watchers, and others.
    pub const MAX_RULES: usize = 2_500;
    /// The maximum number of `<one>`, `<many>` and `<except>` in a document.
    pub const MAX_IDENTITIES: usize = 10_000;
    /// The other limits of a document, which has room for the rules and the identities.
    pub const LIMITS: DocumentLimits =
        DocumentLimits { bytes: 2 * 1024 * 1024, depth: 32, attributes: 64, namespaces: 64 };

    /// Parses a stored document. A condition that is not supported never holds.
    pub fn parse(document: &[u8]) -> Result<Ruleset, BadDocument> {
        Ruleset::read(document, Unknown::NeverHolds)
    }

    /// Parses a document before it is stored. Refuses a condition that is not supported, because its rule would have no effect.
    pub fn check(document: &[u8]) -> Result<Ruleset, BadDocument> {
        Ruleset::read(document, Unknown::Refused)
    }

    fn read(document: &[u8], unknown: Unknown) -> Result<Ruleset, BadDocument> {
        let ruleset = Ruleset::new(read::rules(document, unknown)?)?;
        Ok(Ruleset { is_from_client: !write::is_own_form(document), ..ruleset })
    }

    /// Checks the number of the rules and their ids.
    pub fn new(rules: Vec<Rule>) -> Result<Ruleset, BadDocument> {
        if rules.len() > Ruleset::MAX_RULES {
            return Err(BadDocument::TooManyRules(Ruleset::MAX_RULES));
        }
        let conditions = rules.iter().flat_map(|rule| &rule.conditions);
        if conditions.map(Condition::identities).sum::<usize>() > Ruleset::MAX_IDENTITIES {
            return Err(BadDocument::TooManyIdentities(Ruleset::MAX_IDENTITIES));
        }
        let mut ids = BTreeSet::new();
        for Rule { id, .. } in &rules {
            if !is_nc_name(id) {
                return Err(BadDocument::BadRuleId(quotable(id)));
            }
            if !ids.insert(id) {
                return Err(BadDocument::DuplicateRule(quotable(id)));
            }
        }
        Ok(Ruleset { rules, is_from_client: false })
    }

    /// Returns the same document with other rules: that of a client remains one.
    pub fn with_rules(&self, rules: Vec<Rule>) -> Result<Ruleset, BadDocument> {
        Ok(Ruleset { is_from_client: self.is_from_client, ..Ruleset::new(rules)? })
    }

    /// Returns whether a client stored the document. Clients write only whom they allow, and expect that other watchers see nothing
    /// (RFC 5025 section 3.2.1). The rules that Vedette writes are exceptions from "every watcher sees everything".
    pub fn is_from_client(&self) -> bool {
        self.is_from_client
    }

    /// Returns the XCAP URIs of the lists to which conditions refer.
    pub fn list_anchors(&self) -> impl Iterator<Item = &str> {
        let anchors = self.rules.iter().flat_map(|rule| &rule.conditions).map(|condition| match condition {
            Condition::ExternalList { anchors, .. } => &anchors[..],
            _ => &[],
        });
        anchors.flatten().map(String::as_str)
    }

    /// Sets the members of the lists to which conditions refer. `entries` is called for each of [`Self::list_anchors`] in
    /// turn, and returns the URIs in that list.
    pub fn resolve_lists(&mut self, mut entries: impl FnMut(&str) -> Vec<String>) {
        for condition in self.rules.iter_mut().flat_map(|rule| &mut rule.conditions) {
            if let Condition::ExternalList { anchors, members } = condition {
                *members = anchors.iter().flat_map(|anchor| entries(anchor)).collect();
            }
        }
    }

    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }

    /// Returns the URIs that conditions, exceptions and resolved lists name one by one, as they are written. A URI may be repeated.
    pub fn named_watchers(&self) -> impl Iterator<Item = &str> {
        self.rules.iter().flat_map(|rule| &rule.conditions).flat_map(Condition::named_watchers)
    }

    /// Returns the combination of the rules that apply to the watcher; `None` if there is none.
    pub fn decide(&self, watcher: &Watcher<'_>) -> Option<Verdict<'_>> {
        Ruleset::combine(self.rules.iter().filter(|rule| !rule.is_about_own_calls()), watcher)
    }

    /// Returns whether a user who watches his or her own lamp gets each call with its identifiers (RFC 4235 section 3.7.2).
    pub fn shows_own_calls(&self, user: &Watcher<'_>) -> bool {
        let verdict = Ruleset::combine(self.rules.iter().filter(|rule| rule.is_about_own_calls()), user);
        verdict.is_some_and(|verdict| verdict.handling == Handling::Allow)
    }

    fn combine<'r>(rules: impl Iterator<Item = &'r Rule>, watcher: &Watcher<'_>) -> Option<Verdict<'r>> {
        let addresses = std::iter::once(&watcher.address).chain(watcher.aliases);
        let parties: Vec<_> = addresses.filter_map(|address| Party::of(address)).collect();
        let inclusions: Vec<_> = rules.map(|rule| (rule, rule.inclusion(&parties))).collect();
        let is_listed = inclusions.iter().any(|(_, inclusion)| *inclusion > Some(Inclusion::Absent));
        let applicable: Vec<(&Rule, Option<Inclusion>)> = inclusions
            .into_iter()
            .filter(|(_, inclusion)| *inclusion != Some(Inclusion::Absent))
            .filter(|(rule, _)| rule.conditions.iter().all(|condition| condition.holds(watcher, is_listed)))
            .collect();
        if applicable.is_empty() {
            return None;
        }

        // The rules that name the watcher most closely decide.
        let closeness = |inclusion: Option<Inclusion>| inclusion.unwrap_or(Inclusion::InGroup);
        let handlings =
            applicable.iter().filter_map(|(rule, inclusion)| Some((closeness(*inclusion), rule.handling?)));
        let handling = handlings.max().map(|(_, handling)| handling);
        let mut shows = Permissions::default();
        applicable.iter().for_each(|(rule, _)| shows.add(&rule.shows));
        Some(Verdict {
            handling: handling.unwrap_or(Handling::Block),
            shows,
            rules: applicable.iter().map(|(rule, _)| rule.id.as_str()).collect(),
        })
    }

    /// Returns the next moment after `now` at which a validity period begins or ends, and decisions may change.
    pub fn next_change(&self, now: Timestamp) -> Option<Timestamp> {
        let conditions = self.rules.iter().flat_map(|rule| &rule.conditions);
        let bounds = conditions.flat_map(Condition::periods).flat_map(|period| [period.from, period.until]);
        bounds.filter(|bound| *bound > now).min()
    }

    /// Returns whether decisions may change with the sphere of the presentity.
    pub fn depends_on_sphere(&self) -> bool {
        let mut conditions = self.rules.iter().flat_map(|rule| &rule.conditions);
        conditions.any(|condition| matches!(condition, Condition::Sphere(_)))
    }

    /// Writes the document. A condition that is not supported becomes a period that has ended.
    pub fn document(&self) -> String {
        write::document(self)
    }
}

impl Rule {
    pub fn is_about_own_calls(&self) -> bool {
        self.conditions.contains(&Condition::OwnCalls)
    }

    /// Returns whether the rule is one of OMA Presence XDM, where an `allow` without transformations shows everything. That
    /// standard fixes the ids of its rules.
    fn is_of_oma(&self) -> bool {
        let is_of_oma = |condition: &Condition| {
            matches!(
                condition,
                Condition::ExternalList { .. } | Condition::OtherIdentity | Condition::Anonymous
            )
        };
        self.id.starts_with("wp_prs_") || self.conditions.iter().any(is_of_oma)
    }

    /// Returns how the identities of the rule include the watcher; `None` if it has no identity condition.
    fn inclusion(&self, parties: &[Party]) -> Option<Inclusion> {
        let each = self.conditions.iter().filter_map(|condition| condition.inclusion(parties));
        // Every condition must include the watcher, and one of them by name is enough to name it.
        each.reduce(
            |one, other| if one.min(other) == Inclusion::Absent { Inclusion::Absent } else { one.max(other) },
        )
    }
}

impl Handling {
    const NAMES: [(&str, Handling); 4] = [
        ("block", Handling::Block),
        ("confirm", Handling::Confirm),
        ("polite-block", Handling::PoliteBlock),
        ("allow", Handling::Allow),
    ];

    /// Returns the name in RFC 5025.
    pub fn as_str(self) -> &'static str {
        Handling::NAMES[self as usize].0
    }

    pub fn parse(name: &str) -> Option<Handling> {
        Handling::NAMES.into_iter().find(|(known, _)| *known == name).map(|(_, handling)| handling)
    }
}

#[cfg(test)]
mod tests;
