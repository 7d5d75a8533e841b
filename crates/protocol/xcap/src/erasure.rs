//! Removes users from lists and rules, and leaves all other bytes of a document as its client sent them.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

use crate::document::{Document, Element};
use crate::target::decoded;
use crate::usage::{COMMON_POLICY, RESOURCE_LISTS};

/// Returns a document without the entries, identities and exceptions whose URIs fulfil `is_removed`; `None` if it has none.
pub fn without_users(stored: &[u8], is_removed: &dyn Fn(&str) -> bool) -> Option<Vec<u8>> {
    let (text, document) = Document::parse_stored(stored).ok()?;
    let mut edits = Vec::new();
    collect(document.root(), &|uri| is_removed(&decoded(uri)), &mut edits);
    edited(text, edits)
}

/// Returns a text with other content in ranges that do not overlap; `None` without edits.
pub(crate) fn edited(text: &str, mut edits: Vec<(Range<usize>, String)>) -> Option<Vec<u8>> {
    edits.sort_by_key(|(range, _)| range.start);
    let (mut kept, mut from) = (String::new(), 0);
    for (range, replacement) in &edits {
        kept.extend([&text[from..range.start], replacement]);
        // An empty line would turn Vedette's own rules into those of a client, under which other watchers wait.
        let is_whole_line = text[..range.start].ends_with('\n') && text[range.end..].starts_with('\n');
        from = range.end + usize::from(is_whole_line);
    }
    (!edits.is_empty()).then(|| (kept + &text[from..]).into_bytes())
}

fn collect(parent: Element<'_>, is_removed: &dyn Fn(&str) -> bool, edits: &mut Vec<(Range<usize>, String)>) {
    let names = |element: Element<'_>| match (element.namespace(), element.local_name()) {
        (RESOURCE_LISTS, "entry") => element.value("uri").is_some_and(is_removed),
        (COMMON_POLICY, "one" | "except") => element.value("id").is_some_and(is_removed),
        _ => false,
    };
    // The schema allows no empty identity, and without its identity a rule would apply to everybody.
    let is_emptied = |condition: Element<'_>| {
        condition.local_name() == "identity"
            && condition.children().next().is_some()
            && condition.children().all(names)
    };
    for element in parent.children() {
        let is_rule = (element.namespace(), element.local_name()) == (COMMON_POLICY, "rule");
        if names(element) || is_rule && element.children().flat_map(Element::children).any(is_emptied) {
            edits.push((element.range(), String::new()));
            continue;
        }
        let before = edits.len();
        collect(element, is_removed, edits);
        if is_rule && edits.len() > before {
            edits.extend(other_id(element));
        }
    }
}

/// Replaces an id that `ctl` has made of the names of the watchers. The new id is a hash of the old id and of the rule's place,
/// because a later rule for the next user of the address has the same id.
pub(crate) fn other_id(rule: Element<'_>) -> Option<(Range<usize>, String)> {
    let id = rule.value("id").filter(|id| id.starts_with("for_"))?;
    let mut hasher = DefaultHasher::new();
    (id, rule.range(), rule.parent().map(Element::range)).hash(&mut hasher);
    Some((rule.value_range("id")?, format!("rule_{:x}", hasher.finish())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn without_anna(document: &str) -> Option<String> {
        let kept = without_users(document.as_bytes(), &|uri| uri == "sip:anna@x");
        kept.map(|kept| String::from_utf8(kept).unwrap())
    }

    #[test]
    fn the_id_of_a_rule_does_not_keep_the_name() {
        let identity = "<identity><one id='sip:anna@x'/><one id='sip:bob@x'/></identity>";
        let rules = format!(
            "<ruleset xmlns='{COMMON_POLICY}'><rule id='for_anna_at_x_and_bob_at_x'><conditions>{identity}</conditions></rule></ruleset>"
        );

        let kept = without_anna(&rules).unwrap();

        assert!(
            !kept.contains("anna") && kept.contains("<rule id='rule_") && kept.contains("sip:bob@x"),
            "{kept}"
        );
    }

    #[test]
    fn an_entry_goes_with_its_name_and_the_rest_stays() {
        let list = |entries: &str| {
            format!(
                "<resource-lists xmlns='{RESOURCE_LISTS}'><list>{entries}<entry uri='sip:bob@x'/></list></resource-lists><?xcap-name a?>"
            )
        };

        let anna = "<entry uri='sip:anna@x'><display-name>Anna</display-name></entry>";

        assert_eq!(without_anna(&list(anna)), Some(list("")));
        assert_eq!(without_anna(&list("<entry uri='sip%3Aanna%40x'/>")), Some(list("")));
        assert_eq!(without_anna(&list("")), None);
    }

    #[test]
    fn a_rule_that_names_nobody_else_goes_whole() {
        let rule = |identity: &str| {
            format!("<rule id='r'><conditions><identity>{identity}</identity></conditions></rule>")
        };
        let rules = |rules: &str| format!("<ruleset xmlns='{COMMON_POLICY}'>{rules}</ruleset>");
        let (anna, bob) = ("<one id='sip:anna@x'/>", "<one id='sip:bob@x'/>");

        for (before, after) in [
            (rule(anna), String::new()),
            (format!("\n{}\n{}\n{}\n", rule(anna), rule(anna), rule(bob)), format!("\n{}\n", rule(bob))),
            (rule(&format!("{anna}{bob}")), rule(bob)),
            (rule("<many><except id='sip:anna@x'/></many>"), rule("<many></many>")),
        ] {
            assert_eq!(without_anna(&rules(&before)), Some(rules(&after)));
        }
    }
}
