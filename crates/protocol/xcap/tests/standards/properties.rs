//! Properties of every PUT, tested with irregular documents.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed};

use crate::{get, put, target};

/// What stands between the tags of a list.
const PARTS: &[&str] = &[
    "<entry uri=\"sip:1\"/>",
    "<entry uri='sip:2'><display-name>&lt;2&gt;</display-name></entry>",
    "<entry  uri = \"sip:3\"\n></entry >",
    "<l:entry xmlns:l=\"urn:ietf:params:xml:ns:resource-lists\" uri=\"sip:4\"/>",
    "<x:entry uri=\"sip:1\"/>",
    "<list name=\"1\"><entry uri=\"sip:1\"/></list>",
    "<list name='2'>\r\n</list>",
    "<!-- <entry uri=\"sip:1\"/> -->",
    "<![CDATA[</list>]]>",
    "<?entry?>",
    "\n\t",
    "äöü &amp; ",
];

const STEPS: &[&str] = &[
    "entry",
    "entry[1]",
    "entry[2]",
    "entry[@uri=\"sip:1\"]",
    "entry[@uri='sip:3']",
    "entry[2][@uri=\"sip:2\"]",
    "*[1]",
    "*[3]",
    "*[@uri=\"sip:1\"]",
    "*[1][@uri=\"sip:4\"]",
    "*[3][@uri=\"sip:4\"]",
    "x:entry",
    "x:entry[@uri=\"sip:1\"]",
    "list",
    "list[@name=\"1\"]",
    "*[2][@name=\"2\"]",
    "list[@name=\"1\"]/entry",
    "list[@name=\"2\"]/*[1]",
];

fn lists(parts: &[&str]) -> String {
    format!(
        "<?xml version='1.0'?>\n<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists' xmlns:x='urn:x'>\
         <list>{}</list><!-- end --></resource-lists>\n",
        parts.concat()
    )
}

/// The same documents in every run.
fn config(cases: u32) -> Config {
    Config { cases, rng_seed: RngSeed::Fixed(4825), failure_persistence: None, ..Config::default() }
}

proptest! {
    #![proptest_config(config(1_000))]

    #[test]
    fn a_put_is_idempotent_and_changes_nothing_else(
        parts in vec(select(PARTS), 0..6),
        step in select(STEPS),
        element in select(&PARTS[..7]),
    ) {
        let before = lists(&parts);
        let uri = format!("resource-lists/users/a/index/~~/resource-lists/list/{step}?xmlns(x=urn:x)");
        let replaced = get(&before, &uri);

        if let Ok(written) = put(Some(&before), &uri, element) {
            let after = String::from_utf8(written.document).unwrap();
            prop_assert_eq!(&get(&after, &uri).unwrap(), element);
            let again = put(Some(&after), &uri, element).unwrap();
            prop_assert!(!again.is_new);
            prop_assert_eq!(again.document, after.as_bytes());

            prop_assert_eq!(written.is_new, replaced.is_err());
            let replaced = replaced.unwrap_or_default();
            let restored = after.match_indices(element).any(|(at, _)| {
                before == [&after[..at], &replaced, &after[at + element.len()..]].concat()
            });
            prop_assert!(restored, "{} became {}", before, after);
        }
    }

    #[test]
    fn a_delete_removes_the_element_alone(parts in vec(select(PARTS), 0..6), step in select(STEPS)) {
        let before = lists(&parts);
        let uri = format!("resource-lists/users/a/index/~~/resource-lists/list/{step}?xmlns(x=urn:x)");

        if let Ok(Some(after)) = xcap::remove(before.as_bytes(), &target(&uri)) {
            let after = String::from_utf8(after).unwrap();
            let removed = get(&before, &uri).unwrap();
            prop_assert!(get(&after, &uri).is_err());
            let restored = before.match_indices(&removed).any(|(at, _)| {
                after == [&before[..at], &before[at + removed.len()..]].concat()
            });
            prop_assert!(restored, "{} became {}", before, after);
        }
    }

}

proptest! {
    #![proptest_config(config(200))]

    #[test]
    fn no_input_is_a_panic(
        path in "(resource-lists/users/a/index/~~)?([/a-c:@*=\"'%~\\[\\]0-9ä]|list|entry|namespace::\\*){0,12}",
        query in "(xmlns\\([a-c^()=]{0,6}\\)?){0,3}",
        document in "([<>/a-c=\"'&;! ]|<list|<entry uri='|<!--|-->|<a>|</a>|xmlns=''){0,20}",
        body in "([<>/a-c=\"'&;! ]|<list|<entry uri='|<!--|-->|<a>|</a>|xmlns=''){0,12}",
    ) {
        let Ok(target) = xcap::XcapTarget::parse(&path, Some(&query)) else { return Ok(()) };
        for document in [&document, &lists(&[])] {
            for content_type in ["application/resource-lists+xml", "application/xcap-el+xml", "application/xcap-att+xml"] {
                let _ = xcap::write(Some(document.as_bytes()), &target, content_type, body.as_bytes());
            }
            let _ = xcap::read(document.as_bytes(), &target);
            let _ = xcap::remove(document.as_bytes(), &target);
            let _ = xcap::services_of(&["a"], document.as_bytes(), body.as_bytes());
        }
    }
}
