//! Parses a document of rules.
//!
//! Unknown actions and transformations are ignored, which permits less. An unknown condition is not ignored, because its rule
//! would apply to more watchers. An invalid value is refused, so that its author learns of it.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::address::decoded;
use super::{
    BadDocument, Condition, Except, Granted, Handling, Occurrence, Period, Permissions, PresenceAttribute,
    Rule, Ruleset, UserInput, Watchers,
};
use crate::format::markup::Node;
use crate::format::simple::Simple;
use crate::format::{quotable, read, trim};
use crate::time::Timestamp;

const COMMON_POLICY: &str = "urn:ietf:params:xml:ns:common-policy";
const PRES_RULES: &str = "urn:ietf:params:xml:ns:pres-rules";
pub(super) const GEOLOCATION_POLICY: &str = "urn:ietf:params:xml:ns:geolocation-policy";
pub(super) const OMA_COMMON_POLICY: &str = "urn:oma:xml:xdm:common-policy";
pub(super) const VEDETTE_POLICY: &str = "urn:vedette:policy";

/// What happens to a condition or an identity that is not supported.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Unknown {
    Refused,
    NeverHolds,
}

pub(super) fn rules(document: &[u8], unknown: Unknown) -> Result<Vec<Rule>, BadDocument> {
    let mut limits = Ruleset::LIMITS;
    if unknown == Unknown::NeverHolds {
        // A renumbering may have written longer addresses into stored rules.
        limits.bytes = usize::MAX;
    }
    let markup = read(document, &limits)?;
    let root = markup.root();
    if root.expanded_name() != (COMMON_POLICY, "ruleset") {
        return Err(BadDocument::NotRuleset(quotable(root.name())));
    }
    let rules = root.children().filter(|child| child.expanded_name() == (COMMON_POLICY, "rule"));
    rules.map(|node| rule(node, unknown)).collect()
}

fn rule(node: Node, unknown: Unknown) -> Result<Rule, BadDocument> {
    let mut rule = Rule { id: attribute(node, "id").unwrap_or_default(), ..Rule::default() };
    let mut has_transformations = false;
    for part in node.children() {
        match part.expanded_name() {
            (COMMON_POLICY, "conditions") => {
                for child in part.children() {
                    rule.conditions.push(condition(child, unknown)?);
                }
            }
            (COMMON_POLICY, "actions") => {
                for action in
                    part.children().filter(|child| child.expanded_name() == (PRES_RULES, "sub-handling"))
                {
                    let handling = value(action, "block, confirm, polite-block or allow", Handling::parse)?;
                    rule.handling = rule.handling.max(Some(handling));
                }
            }
            (COMMON_POLICY, "transformations") => {
                for child in part.children() {
                    has_transformations = true;
                    transformation(child, &mut rule.shows)?;
                }
            }
            _ => {}
        }
    }
    if !has_transformations && rule.handling == Some(Handling::Allow) && rule.is_of_oma() {
        rule.shows = Permissions::everything();
    }
    Ok(rule)
}

fn condition(node: Node, unknown: Unknown) -> Result<Condition, BadDocument> {
    Ok(match node.expanded_name() {
        (COMMON_POLICY, "identity") => {
            let mut identities = Vec::new();
            for child in node.children() {
                match watchers(child) {
                    Some(watchers) => identities.push(watchers),
                    None => unknown.handle("identity", child, "one with an id, or many with except only")?,
                }
            }
            Condition::Identity(identities)
        }
        (COMMON_POLICY, "sphere") => {
            let value = node.attribute("value").unwrap_or_default();
            Condition::Sphere(value.split_ascii_whitespace().map(str::to_owned).collect())
        }
        (COMMON_POLICY, "validity") => Condition::Validity(periods(node)?),
        (VEDETTE_POLICY, "own-calls") => Condition::OwnCalls,
        (OMA_COMMON_POLICY, "other-identity") => Condition::OtherIdentity,
        (OMA_COMMON_POLICY, "anonymous-request") => Condition::Anonymous,
        (OMA_COMMON_POLICY, "external-list") => {
            // An entry without an anchor refers to no list, which the check of references refuses.
            let anchors = node.children().map(|entry| attribute(entry, "anc").unwrap_or_default());
            Condition::ExternalList { anchors: anchors.collect(), members: Vec::new() }
        }
        _ => {
            let known =
                "identity, sphere, validity, or external-list, other-identity or anonymous-request of OMA";
            unknown.handle("conditions", node, known)?;
            Condition::Unsupported
        }
    })
}

impl Unknown {
    fn handle(self, parent: &str, node: Node, expected: &'static str) -> Result<(), BadDocument> {
        let (element, value) = (parent.to_owned(), quotable(node.local()));
        match self {
            Unknown::Refused => Err(BadDocument::BadRuleValue { element, value, expected }),
            Unknown::NeverHolds => Ok(()),
        }
    }
}

/// Returns `None` for an identity that is not supported, which never matches.
fn watchers(node: Node) -> Option<Watchers> {
    match node.expanded_name() {
        (COMMON_POLICY, "one") => attribute(node, "id").map(decoded).map(Watchers::One),
        (COMMON_POLICY, "many") => {
            let mut except = Vec::new();
            for child in node.children() {
                // An unknown child may exclude watchers.
                if child.expanded_name() != (COMMON_POLICY, "except") {
                    return None;
                }
                except.extend(attribute(child, "id").map(decoded).map(Except::Id));
                except.extend(attribute(child, "domain").map(Except::Domain));
            }
            Some(Watchers::Many { domain: attribute(node, "domain"), except })
        }
        _ => None,
    }
}

fn periods(node: Node) -> Result<Vec<Period>, BadDocument> {
    let bounds: Vec<Node> = node.children().collect();
    let is = |node: &Node, name| node.expanded_name() == (COMMON_POLICY, name);
    let period = |pair: &[Node]| match pair {
        [from, until] if is(from, "from") && is(until, "until") => {
            Ok(Period { from: moment(*from)?, until: moment(*until)? })
        }
        _ => Err(BadDocument::UnpairedValidity),
    };
    bounds.chunks(2).map(period).collect()
}

fn moment(node: Node) -> Result<Timestamp, BadDocument> {
    let moment = value(node, "a time with its offset, such as 2026-11-21T17:00:00+01:00", |text| {
        text.parse::<jiff::Timestamp>().ok()
    })?;
    // Everything before 1970 is long past.
    Ok(Timestamp(u64::try_from(moment.as_millisecond()).unwrap_or(0)))
}

fn transformation(node: Node, shows: &mut Permissions) -> Result<(), BadDocument> {
    let (namespace, name) = node.expanded_name();
    match (namespace, name.strip_prefix("provide-").unwrap_or_default()) {
        (GEOLOCATION_POLICY, "location") => shows.location |= is_location_provided(node),
        (PRES_RULES, "services") => {
            shows.add(&Permissions { services: occurrences(node), ..Permissions::default() })
        }
        (PRES_RULES, "persons") => {
            shows.add(&Permissions { persons: occurrences(node), ..Permissions::default() })
        }
        (PRES_RULES, "devices") => {
            shows.add(&Permissions { devices: occurrences(node), ..Permissions::default() })
        }
        (PRES_RULES, "all-attributes") => shows.attributes = Granted::All,
        (PRES_RULES, name) => return attribute_permission(node, name, shows),
        _ => {}
    }
    Ok(())
}

/// `name`: the part of the element's name after `provide-`.
fn attribute_permission(node: Node, name: &str, shows: &mut Permissions) -> Result<(), BadDocument> {
    let mut unused = Default::default();
    // The values are checked even if all attributes are permitted.
    let list = match &mut shows.attributes {
        Granted::Only(list) => list,
        Granted::All => &mut unused,
    };
    if name == "user-input" {
        let level = value(node, "false, bare, thresholds or full", UserInput::parse)?;
        list.user_input = list.user_input.max(level);
    } else if name == "unknown-attribute" {
        if is_true(node)? {
            list.unknown.extend(attribute(node, "ns").zip(attribute(node, "name")));
        }
    } else if let Some(attribute) = PresenceAttribute::parse(name)
        && is_true(node)?
    {
        list.named.insert(attribute);
    }
    Ok(())
}

fn occurrences(node: Node) -> Granted<BTreeSet<Occurrence>> {
    let kind = node.local().trim_start_matches("provide-");
    let mut listed = BTreeSet::new();
    for child in node.children().filter(|child| child.expanded_name().0 == PRES_RULES) {
        if child.local().strip_prefix("all-") == Some(kind) {
            return Granted::All;
        }
        let occurrence = Occurrence::parse(child.local(), trim(&child.text().unwrap_or_default()));
        listed.extend(occurrence.filter(|occurrence| occurrence.selects_from(kind)));
    }
    Granted::Only(listed)
}

/// The precision of a location cannot be reduced, so a profile that permits less than the whole location permits none.
fn is_location_provided(node: Node) -> bool {
    let has = |local, is_whole: fn(Node) -> bool| {
        node.children().any(|child| child.local() == local && is_whole(child))
    };
    let is_full = |child: Node| child.text().is_some_and(|text| trim(&text) == "full");
    let is_exact = |child: Node| child.attribute("radius").is_none_or(|radius| trim(&radius) == "0");
    node.children().next().is_none() || has("provide-civic", is_full) && has("provide-geo", is_exact)
}

fn is_true(node: Node) -> Result<bool, BadDocument> {
    let parse = |text: &str| Simple::Boolean.read(text).map(|value| matches!(&*value, "true" | "1"));
    value(node, "true or false", parse)
}

/// Parses the trimmed text of an element. The error names `expected`.
fn value<T>(node: Node, expected: &'static str, parse: impl Fn(&str) -> Option<T>) -> Result<T, BadDocument> {
    let text = node.text().unwrap_or(Cow::Borrowed(""));
    let text = trim(&text);
    parse(text).ok_or_else(|| BadDocument::BadRuleValue {
        element: quotable(node.local()),
        value: quotable(text),
        expected,
    })
}

fn attribute(node: Node, name: &str) -> Option<String> {
    node.attribute(name).map(|value| trim(&value).to_owned())
}
