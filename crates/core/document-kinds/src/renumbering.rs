//! Gives users other addresses in stored documents.
//!
//! A swap that is applied to a document twice undoes itself. So each address first becomes a [`placeholder`], and the placeholder later
//! becomes the new address. Each of the two steps can be repeated.
//!
//! A longer address can take a document beyond [`DocumentKind::max_bytes`]. That is a limit of writes, and the parsers of stored documents accept more.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use call_rules::{CallRules, ForwardTarget};
use placement::PresentityKey;
use presence::format::resource_lists::{self, ResourceEntry};
use serde_json::Value;

use crate::{DocumentKind, lists};

const PLACEHOLDER: &str = "renumbered-";
/// Marks the placeholder of a number in call rules, which becomes a number again: unlike an address it matches callers of any domain.
const OF_NUMBER: &str = "@number.invalid";
/// What FreePBX and FusionPBX dial before an extension to reach its mailbox.
const MAILBOX_PREFIXES: [&str; 2] = ["*", "*99"];
/// With a shorter extension the target may be a feature code, such as `*97`.
const MIN_MAILBOX_DIGITS: usize = 3;

/// Returns the address that stands for a person between two addresses.
pub fn placeholder(former: &PresentityKey) -> PresentityKey {
    let hash = placement::hash(former.as_str().as_bytes());
    PresentityKey::restored(&format!("{PLACEHOLDER}{hash:016x}@{}", former.domain()))
}

impl DocumentKind {
    /// Returns a document of `domain` with new addresses; `None` if the document has none of the old addresses. No new address may be
    /// among the old addresses.
    pub fn with_addresses(
        self,
        document: &[u8],
        domain: &str,
        new_addresses: &BTreeMap<PresentityKey, PresentityKey>,
    ) -> Option<Bytes> {
        if new_addresses.is_empty() {
            return None;
        }
        let replacer = Replacer { domain, new_addresses };
        match self {
            DocumentKind::Rules
            | DocumentKind::ResourceLists
            | DocumentKind::RlsServices
            | DocumentKind::PermanentStatus => {
                let new_address = |uri: &str| replacer.new_address(uri).map(ToString::to_string);
                xcap::with_users_replaced(document, &new_address).map(Bytes::from)
            }
            DocumentKind::List => replacer.list(document).map(Bytes::from),
            DocumentKind::OwnLists => replacer.own_lists(document).map(Bytes::from),
            DocumentKind::CallRules => replacer.call_rules(document).map(Bytes::from),
            _ => None,
        }
    }
}

struct Replacer<'a> {
    domain: &'a str,
    new_addresses: &'a BTreeMap<PresentityKey, PresentityKey>,
}

impl Replacer<'_> {
    fn list(&self, document: &[u8]) -> Option<String> {
        let mut entries = resource_lists::parse_stored(document).ok()?;
        self.replace_entries(&mut entries).then(|| lists::list(&entries, self.domain))
    }

    fn own_lists(&self, document: &[u8]) -> Option<String> {
        let mut own = resource_lists::parse_own(document).ok()?;
        let mut has_changed = false;
        for list in &mut own {
            has_changed |= self.replace_entries(&mut list.entries);
            if let Some(address) = self.new_address(&list.address) {
                list.address = address.to_string();
                has_changed = true;
            }
        }
        has_changed.then(|| lists::write_own(&own, self.domain))
    }

    /// Returns whether an entry has changed. A list that has the new address already loses the old entry.
    fn replace_entries(&self, entries: &mut Vec<ResourceEntry>) -> bool {
        let listed: BTreeSet<_> =
            entries.iter().filter_map(|entry| lists::key(&entry.uri, self.domain)).collect();
        let mut has_changed = false;
        entries.retain_mut(|entry| {
            let Some(address) = self.new_address(&entry.uri) else { return true };
            entry.uri = address.uri();
            has_changed = true;
            !listed.contains(address)
        });
        has_changed
    }

    fn call_rules(&self, document: &[u8]) -> Option<String> {
        // The full form has each party in a field of its own.
        let before: Value = serde_json::from_str(&CallRules::parse(document).ok()?.to_json()).ok()?;
        let mut after = before.clone();
        self.replace_parties("", &mut after);
        if after == before {
            return None;
        }
        Some(CallRules::parse(after.to_string().as_bytes()).ok()?.to_json())
    }

    fn replace_parties(&self, field: &str, value: &mut Value) {
        match value {
            Value::Object(fields) => {
                fields.iter_mut().for_each(|(name, value)| self.replace_parties(name, value))
            }
            Value::Array(values) => values.iter_mut().for_each(|value| self.replace_parties(field, value)),
            Value::String(party) if matches!(field, "to" | "ring_through") => {
                let prefixes: &[&str] = if field == "to" { &MAILBOX_PREFIXES } else { &[] };
                let new_mailbox = || prefixes.iter().find_map(|prefix| self.new_mailbox(prefix, party));
                let new = self.new_party(party).or_else(new_mailbox);
                if let Some(new) = new {
                    *party = new;
                }
            }
            _ => {}
        }
    }

    fn new_mailbox(&self, prefix: &str, target: &str) -> Option<String> {
        let (scheme, dialled) = split_scheme(target);
        let owner = dialled.strip_prefix(prefix)?;
        if owner.find('@').unwrap_or(owner.len()) < MIN_MAILBOX_DIGITS {
            return None;
        }
        let new_owner = self.new_party(&format!("{scheme}{owner}"))?;
        let (scheme, new_owner) = split_scheme(&new_owner);
        Some(format!("{scheme}{prefix}{new_owner}"))
    }

    fn new_party(&self, party: &str) -> Option<String> {
        let party = party.strip_suffix(OF_NUMBER).map_or(party, |uri| uri.trim_start_matches("sip:"));
        let address = self.new_address(party)?;
        let user = address.user();
        let was_number = !party.contains('@');
        Some(match user.parse::<ForwardTarget>() {
            Ok(ForwardTarget::Number(number)) if was_number => number,
            _ if was_number && user.starts_with(PLACEHOLDER) => format!("sip:{user}{OF_NUMBER}"),
            _ => address.uri(),
        })
    }

    /// A number or a user name alone is in the domain of the document.
    fn new_address(&self, uri: &str) -> Option<&PresentityKey> {
        let key = if uri.contains(['@', ':']) {
            lists::key(uri, self.domain)
        } else {
            PresentityKey::of(&format!("sip:{uri}@{}", self.domain))
        };
        self.new_addresses.get(&key?)
    }
}

/// Returns `sip:` or an empty text, and the rest of a target.
fn split_scheme(target: &str) -> (&str, &str) {
    target.strip_prefix("sip:").map_or(("", target), |rest| ("sip:", rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_people_swap_their_places_in_lists() {
        assert_eq!(
            swapped(DocumentKind::List, "101@lab.test 101@other.test 102@lab.test"),
            "102@lab.test 101@other.test 101@lab.test"
        );
        assert_eq!(
            swapped(DocumentKind::OwnLists, "mine@lab.test 101@lab.test"),
            "mine@lab.test 102@lab.test"
        );
    }

    #[test]
    fn in_call_rules_a_number_stays_a_number_and_an_address_an_address() {
        let rules = |one: &str, other: &str| {
            format!(
                r#"{{"ring_through":["{one}","sip:{other}@lab.test","_1XX"],"forward":{{"default":{{"busy":[{{"to":"{other}"}}]}}}}}}"#
            )
        };

        assert_eq!(swapped(DocumentKind::CallRules, &rules("101", "102")), rules("102", "101"));
    }

    #[test]
    fn a_forward_to_a_mailbox_follows_its_owner() {
        let rules = |to: &str| format!(r#"{{"forward":{{"default":{{"busy":[{{"to":"{to}"}}]}}}}}}"#);
        for target in ["*102", "*99102", "sip:*102@lab.test"] {
            assert_eq!(
                swapped(DocumentKind::CallRules, &rules(target)),
                rules(&target.replace("102", "101"))
            );
        }

        let moved = ["102@lab.test", "97@lab.test"].map(PresentityKey::restored);
        let step = BTreeMap::from(moved.map(|former| (former.clone(), placeholder(&former))));
        for target in ["*97", "*1102", "99102", "sip:*102@other.test"] {
            assert_eq!(
                DocumentKind::CallRules.with_addresses(rules(target).as_bytes(), "lab.test", &step),
                None
            );
        }
    }

    #[test]
    fn a_document_of_the_maximum_size_gets_the_new_address() {
        let entries = ["sip:101@lab.test", "sip:a@lab.test;x=PAD"]
            .map(|uri| ResourceEntry { uri: uri.into(), name: "Anna".into() });
        let list = resource_lists::write(&entries);
        let own = resource_lists::OwnList { address: "mine@lab.test".into(), entries: entries.to_vec() };
        let own = resource_lists::write_own(&[own]);
        let services = "<rls-services xmlns='urn:ietf:params:xml:ns:rls-services'><service uri='sip:101@lab.test'/><!--PAD--></rls-services>";
        let status =
            "<presence xmlns='urn:ietf:params:xml:ns:pidf' entity='sip:101@lab.test'><!--PAD--></presence>";
        let call_rules = r#"{"ring_through":["101"],"forward":{"default":{"busy":[{"to":"101"},{"to":"sip:a@lab.test;x=PAD"}]}}}"#;

        for (kind, document) in [
            (DocumentKind::CallRules, call_rules),
            (DocumentKind::List, list.as_str()),
            (DocumentKind::OwnLists, own.as_str()),
            (DocumentKind::ResourceLists, list.as_str()),
            (DocumentKind::RlsServices, services),
            (DocumentKind::PermanentStatus, status),
            (DocumentKind::Rules, RULES),
        ] {
            let document = filled(kind, document);

            let is_replaced = swapped(kind, &document) == document.replace("101", "102");

            assert!(is_replaced, "{kind:?}");
        }
    }

    #[test]
    fn rules_that_have_grown_beyond_their_limit_are_read_and_lose_an_erased_user() {
        let former = PresentityKey::restored("101@lab.test");
        let step = BTreeMap::from([(former, PresentityKey::restored("10001@lab.test"))]);
        let rules = filled(DocumentKind::Rules, RULES);

        let grown = DocumentKind::Rules.with_addresses(rules.as_bytes(), "lab.test", &step).unwrap();

        assert!(grown.len() > DocumentKind::Rules.max_bytes());
        assert!(crate::rules_with_lists(&grown, b"").is_some());
        assert!(DocumentKind::Rules.without(&grown, "lab.test", |_| true).is_some());
    }

    const RULES: &str = "<ruleset xmlns='urn:ietf:params:xml:ns:common-policy'><rule id='a'><conditions><identity>\
                         <one id='sip:101@lab.test'/></identity></conditions></rule><!--PAD--></ruleset>";

    /// Replaces `PAD` so that the document has the maximum size.
    fn filled(kind: DocumentKind, document: &str) -> String {
        document.replace("PAD", &"x".repeat(kind.max_bytes() + "PAD".len() - document.len()))
    }

    /// Applies both steps, and checks that a repeat of each step changes nothing.
    fn swapped(kind: DocumentKind, document: &str) -> String {
        let [one, other] = ["101@lab.test", "102@lab.test"].map(PresentityKey::restored);
        let first = BTreeMap::from([&one, &other].map(|former| (former.clone(), placeholder(former))));
        let second = BTreeMap::from([(placeholder(&one), other.clone()), (placeholder(&other), one.clone())]);
        let mut document = Bytes::from(document.to_owned());
        for step in [first, second] {
            document = kind.with_addresses(&document, "lab.test", &step).unwrap();
            assert_eq!(kind.with_addresses(&document, "lab.test", &step), None);
        }
        String::from_utf8(document.to_vec()).unwrap()
    }
}
