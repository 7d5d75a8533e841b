//! Gives users other addresses in lists, rules and permanent statuses, and leaves all other bytes of a document as its client sent them.

use std::collections::BTreeSet;
use std::ops::Range;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::document::{Document, Element};
use crate::erasure::{edited, other_id};
use crate::target::decoded;
use crate::text::escape;
use crate::usage::{COMMON_POLICY, PIDF, RESOURCE_LISTS, RLS_SERVICES};

/// What Blink escapes in a whole URI.
const WHOLE_URI: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'/');
const PATH_SEGMENT: &AsciiSet = &WHOLE_URI.add(b'/').remove(b':').remove(b'@');

/// Returns the new `user@domain` for a URI or a user name; `None` if the user keeps the address.
type NewAddress<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns a document with the new addresses; `None` if the document names no user who has a new address.
pub fn with_users_replaced(stored: &[u8], new_address: NewAddress<'_>) -> Option<Vec<u8>> {
    let (text, document) = Document::parse_stored(stored).ok()?;
    let mut edits = Vec::new();
    collect(document.root(), new_address, &mut edits);
    edited(text, edits)
}

fn collect(parent: Element<'_>, new_address: NewAddress<'_>, edits: &mut Vec<(Range<usize>, String)>) {
    let listed = parent.children().filter_map(|element| element.value("uri"));
    let mut listed: BTreeSet<String> = listed.map(str::to_owned).collect();
    for element in parent.children() {
        let name = (element.namespace(), element.local_name());
        if let Some((range, value)) = new_value(element, new_address) {
            // A list has each URI once (RFC 4826 section 3.4.5).
            if name == (RESOURCE_LISTS, "entry") && !listed.insert(value.clone()) {
                edits.push((element.range(), String::new()));
                continue;
            }
            edits.push((range, escape(&value).replace('\'', "&apos;")));
        }
        let before = edits.len();
        collect(element, new_address, edits);
        if name == (COMMON_POLICY, "rule") && edits.len() > before {
            edits.extend(other_id(element));
        }
    }
}

/// Returns the place and the new text of the value with which an element names a user.
fn new_value(element: Element<'_>, new_address: NewAddress<'_>) -> Option<(Range<usize>, String)> {
    let attribute = |name: &str, replace: fn(&str, NewAddress<'_>) -> Option<String>| {
        let value = in_same_encoding(element.value(name)?, |plain| replace(plain, new_address))?;
        Some((element.value_range(name)?, value))
    };
    match (element.namespace(), element.local_name()) {
        (RESOURCE_LISTS, "entry") | (RLS_SERVICES, "service") => attribute("uri", new_uri),
        (COMMON_POLICY, "one" | "except") => attribute("id", new_uri),
        (PIDF, "presence") => attribute("entity", new_uri),
        (RESOURCE_LISTS, "entry-ref") => attribute("ref", new_reference),
        (RESOURCE_LISTS, "external") => attribute("anchor", new_reference),
        (_, "entry") => attribute("anc", new_reference),
        (RLS_SERVICES, "resource-list") if element.children().next().is_none() => {
            let value = in_same_encoding(&element.text(), |plain| new_reference(plain, new_address))?;
            let start = element.range().start;
            let source = element.source();
            Some((start + source.find('>')? + 1..start + source.rfind('<')?, value))
        }
        _ => None,
    }
}

fn in_same_encoding(value: &str, replace: impl Fn(&str) -> Option<String>) -> Option<String> {
    let plain = decoded(value);
    let replaced = replace(plain.trim())?;
    Some(if plain == value { replaced } else { utf8_percent_encode(&replaced, WHOLE_URI).to_string() })
}

/// Keeps the scheme and the parameters. A URI without a domain becomes a SIP URI.
fn new_uri(uri: &str, new_address: NewAddress<'_>) -> Option<String> {
    let address = new_address(uri)?;
    let Some((user, host)) = uri.rsplit_once('@') else { return Some(format!("sip:{address}")) };
    let scheme = user.find(':').map_or("", |colon| &user[..=colon]);
    let parameters = host.find(';').map_or("", |start| &host[start..]);
    Some(format!("{scheme}{address}{parameters}"))
}

/// Replaces the owner in the XCAP URI of a list.
fn new_reference(reference: &str, new_address: NewAddress<'_>) -> Option<String> {
    const USERS: &str = "resource-lists/users/";
    let (root, below) = reference.split_once(USERS)?;
    let (owner, rest) = below.split_once('/')?;
    let owner = new_uri(&percent_decode_str(owner).decode_utf8().ok()?, new_address)?;
    Some(format!("{root}{USERS}{}/{rest}", utf8_percent_encode(&owner, PATH_SEGMENT)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_keeps_its_name_and_its_spelling() {
        for entry in [
            "<entry uri='sip:101@x;user=phone'><display-name>Anna</display-name></entry>",
            "<entry uri='sip%3A101%40x'/>",
            "<entry uri='101@x'/>",
            "<external anchor='http://h/resource-lists/users/sip:101@x/index/~~/resource-lists/list'/>",
        ] {
            assert_eq!(renumbered(&list(entry)), Some(list(&entry.replace("101", "205"))));
        }
        assert_eq!(renumbered(&list("<entry uri='sip:102@x'/>")), None);
    }

    #[test]
    fn a_list_does_not_get_an_address_twice() {
        let both = list("<entry uri='sip:101@x'/><entry uri='sip:205@x'/>");

        assert_eq!(renumbered(&both), Some(list("<entry uri='sip:205@x'/>")));
    }

    #[test]
    fn a_service_refers_to_the_lists_at_the_new_address() {
        let services = format!(
            "<rls-services xmlns='{RLS_SERVICES}'><service uri='sip:mine@x'>\
             <resource-list>http://h/resource-lists/users/sip:101@x/index/~~/resource-lists/list</resource-list></service></rls-services>"
        );

        assert_eq!(renumbered(&services), Some(services.replace("101", "205")));
    }

    #[test]
    fn a_rule_leaves_its_id_to_the_next_user_of_the_address() {
        let rules = format!(
            "<ruleset xmlns='{COMMON_POLICY}'><rule id='for_101_at_x'><conditions><identity><one id='sip:101@x'/></identity></conditions></rule></ruleset>"
        );

        let rules = renumbered(&rules).unwrap();

        assert!(rules.contains("<one id='sip:205@x'/>") && !rules.contains("for_101"), "{rules}");
    }

    fn list(entries: &str) -> String {
        format!("<resource-lists xmlns='{RESOURCE_LISTS}'><list>{entries}</list></resource-lists>")
    }

    fn renumbered(document: &str) -> Option<String> {
        let new_address = |uri: &str| uri.contains("101@x").then(|| "205@x".to_owned());
        with_users_replaced(document.as_bytes(), &new_address).map(|bytes| String::from_utf8(bytes).unwrap())
    }
}
