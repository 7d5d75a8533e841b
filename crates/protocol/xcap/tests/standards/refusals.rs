//! Each refusal of a request, with its status and its conflict report.

use xcap::{XcapRefusal, XcapTarget};

use crate::{get, put, target};

const LISTS: &str = "<resource-lists xmlns=\"urn:ietf:params:xml:ns:resource-lists\" xmlns:x=\"urn:x\">\
    <list name=\"a\"><entry uri=\"sip:1\"/><entry uri=\"sip:2\"/></list><x:y/></resource-lists>";
const ROOT: &str = "resource-lists/users/alice/index/~~/resource-lists";

/// Returns the element of a conflict report, and what it contains.
fn report(refusal: &XcapRefusal) -> (String, String) {
    let body = refusal.body().unwrap_or_else(|| panic!("{refusal} has no report"));
    let start = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<xcap-error xmlns=\"urn:ietf:params:xml:ns:xcap-error\"><";
    let rest = body.strip_prefix(start).expect(&body);
    let (condition, rest) = rest.split_once(" phrase=\"").expect(&body);
    let (phrase, rest) = rest.split_once("\">").expect(&body);
    assert!(phrase.contains("; "), "{phrase} names no remedy");
    let content = rest.strip_suffix(&format!("</{condition}></xcap-error>\n")).expect(&body);
    (condition.to_owned(), content.to_owned())
}

#[test]
fn a_put_that_conflicts_is_refused_with_a_report() {
    let long_steps = "/a".repeat(40);
    for (path, body, condition, content) in [
        ("", "<resource-lists", "not-xml-frag", ""),
        ("/list[1]/entry[3]", "<entry uri=\"sip:3\"/><entry uri=\"sip:4\"/>", "not-xml-frag", ""),
        ("/list[1]/entry[3]", "</list><list>", "not-xml-frag", ""),
        ("/list[1]/entry[3]", "<entry uri=\"sip:3\"><z:a/></entry>", "not-xml-frag", ""),
        ("/list[1]/entry[3]", "<?xml version=\"1.0\"?><entry uri=\"sip:3\"/>", "not-xml-frag", ""),
        ("/list/@name", "a \"b\"", "not-xml-att-value", ""),
        ("/list/@name", "\"a\" b=\"c\"", "not-xml-att-value", ""),
        ("/list/@name", "\"a & b\"", "not-xml-att-value", ""),
        ("/list/@name", "\"a", "not-xml-att-value", ""),
        (
            "/list[@name=\"a\"]/list[@name=\"b/c\"]/entry",
            "<entry/>",
            "no-parent",
            "<ancestor>resource-lists/list%5B@name=%22a%22%5D</ancestor>",
        ),
        ("/list[@name=\"b\"]/@name", "\"c\"", "no-parent", "<ancestor>resource-lists</ancestor>"),
        (
            "/list/entry/display-name",
            "<display-name/>",
            "no-parent",
            "<ancestor>resource-lists/list</ancestor>",
        ),
        (&long_steps, "<a/>", "no-parent", "<ancestor>resource-lists</ancestor>"),
        ("/list[@name=\"b\"]", "<list name=\"c\"/>", "cannot-insert", ""),
        ("/list[@name=\"a\"]", "<list name=\"c\"/>", "cannot-insert", ""),
        ("/list/entry[1]", "<list/>", "cannot-insert", ""),
        ("/list/entry", "<entry uri=\"sip:3\"/>", "cannot-insert", ""),
        ("/list/entry[4]", "<entry uri=\"sip:3\"/>", "cannot-insert", ""),
        ("/list/entry[0]", "<entry uri=\"sip:3\"/>", "cannot-insert", ""),
        ("/list/*[9][@uri=\"sip:3\"]", "<entry uri=\"sip:3\"/>", "cannot-insert", ""),
        ("/list/*[@uri=\"sip:3\"]", "<entry uri=\"sip:4\"/>", "cannot-insert", ""),
        ("/list[@name=\"a\"]/@name", "\"b\"", "cannot-insert", ""),
        ("[2]", "<resource-lists/>", "cannot-insert", ""),
        ("[1][@name=\"a\"]", "<resource-lists name=\"a\"/>", "cannot-insert", ""),
        ("[@name=\"a\"]", "<resource-lists name=\"a\"/>", "cannot-insert", ""),
        ("/list/@xmlns", "\"b\"", "cannot-insert", ""),
        ("/list/@z:a?xmlns(z=urn:z)", "\"b\"", "cannot-insert", ""),
        (
            "/list/entry[3]",
            "<entry uri=\"sip:2\"/>",
            "uniqueness-failure",
            "<exists field=\"resource-lists/list%5B1%5D/entry%5B3%5D/@uri\"/>",
        ),
        ("/list/entry[3]", "<entry/>", "schema-validation-error", ""),
        ("/list/external", "<external anchor=\"list\"/>", "constraint-failure", ""),
        ("/list/entry[3]", "<!DOCTYPE a><entry uri=\"sip:3\"/>", "not-xml-frag", ""),
    ] {
        let refusal = put(Some(LISTS), &format!("{ROOT}{path}"), body).unwrap_err();

        assert_eq!((refusal.status(), refusal.allow()), (409, None));
        assert_eq!(report(&refusal), (condition.to_owned(), content.to_owned()), "{path} {body}: {refusal}");
    }
}

#[test]
fn an_ancestor_with_prefixes_is_named_with_their_namespaces() {
    let uri = format!("{ROOT}/x:y/x:z/x:z?xmlns(x=urn:x)");

    let refusal = put(Some(LISTS), &uri, "<x:z/>").unwrap_err();

    let (_, content) = report(&refusal);
    assert_eq!(content, "<ancestor>resource-lists/x:y?xmlns(x=urn:x)</ancestor>");
    assert_eq!(
        get(LISTS, "resource-lists/users/alice/index/~~/resource-lists/x:y?xmlns(x=urn:x)").unwrap(),
        "<x:y/>"
    );
}

#[test]
fn a_document_that_conflicts_is_refused_with_a_report() {
    let uri = target("resource-lists/users/alice/index");
    let utf16: Vec<u8> = LISTS.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (body, condition) in [
        (&b""[..], "not-well-formed"),
        (b"<resource-lists>", "not-well-formed"),
        (b"<a>&b;</a>", "not-well-formed"),
        (b"<a>\xFC</a>", "not-utf-8"),
        (&utf16, "not-utf-8"),
        (b"<?xml version='1.0' encoding='ISO-8859-1'?><a/>", "not-utf-8"),
        (b"<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>", "constraint-failure"),
        (b"<a/>", "schema-validation-error"),
    ] {
        let refusal = xcap::write(None, &uri, "application/resource-lists+xml", body).unwrap_err();

        assert_eq!((refusal.status(), report(&refusal).0.as_str()), (409, condition), "{refusal}");
    }
    let refusal = put(None, &format!("{ROOT}/list"), "<list/>").unwrap_err();
    assert_eq!(report(&refusal), ("no-parent".to_owned(), String::new()));
}

#[test]
fn a_delete_that_would_select_another_element_is_refused() {
    for (path, condition) in [
        ("/list/entry[1]", "cannot-delete"),
        ("/list/*[1]", "cannot-delete"),
        ("/list/entry[1]/@uri", "schema-validation-error"),
        ("", "schema-validation-error"),
    ] {
        let refusal = xcap::remove(LISTS.as_bytes(), &target(&format!("{ROOT}{path}"))).unwrap_err();

        assert_eq!((refusal.status(), report(&refusal).0.as_str()), (409, condition), "{path}");
    }
    for path in ["/list/entry[2]", "/list/*[2]", "/list/entry[1][@uri=\"sip:1\"]"] {
        assert!(xcap::remove(LISTS.as_bytes(), &target(&format!("{ROOT}{path}"))).is_ok(), "{path}");
    }
}

#[test]
fn what_does_not_exist_is_not_found() {
    for path in
        ["/list/entry", "/list/entry[3]", "/list/@b", "/x:list?xmlns(x=urn:x)", "/list[2]/namespace::*"]
    {
        let uri = format!("{ROOT}{path}");

        let refusal = get(LISTS, &uri).unwrap_err();

        assert_eq!((refusal.status(), refusal.body()), (404, None), "{path}");
        if !path.contains("namespace") {
            assert_eq!(xcap::remove(LISTS.as_bytes(), &target(&uri)), Err(refusal));
        }
    }
}

#[test]
fn namespaces_and_capabilities_are_read_only() {
    for uri in [format!("{ROOT}/namespace::*"), "xcap-caps/global/index".to_owned()] {
        for refusal in [
            put(Some(LISTS), &uri, "").unwrap_err(),
            xcap::remove(LISTS.as_bytes(), &target(&uri)).unwrap_err(),
        ] {
            assert_eq!(
                (refusal.status(), refusal.allow(), refusal.body()),
                (405, Some("GET"), None),
                "{uri}"
            );
        }
    }
}

#[test]
fn the_content_type_is_that_of_the_node() {
    for (path, expected) in [
        ("resource-lists/users/alice/index", "application/resource-lists+xml"),
        ("pres-rules/users/alice/index", "application/auth-policy+xml"),
        ("rls-services/users/alice/index", "application/rls-services+xml"),
        ("pidf-manipulation/users/alice/index", "application/pidf+xml"),
        (&format!("{ROOT}/list"), "application/xcap-el+xml"),
        (&format!("{ROOT}/list/@name"), "application/xcap-att+xml"),
    ] {
        let status = |content_type: &str| {
            xcap::write(Some(LISTS.as_bytes()), &target(path), content_type, b"<").unwrap_err().status()
        };

        for wrong in ["", "application/xml", "text/xml; charset=utf-8", "application/xcap-ns+xml"] {
            assert_eq!(status(wrong), 415, "{path}");
        }
        assert_eq!(status(&format!("{}; charset=UTF-8", expected.to_uppercase())), 409, "{path}");
    }
}

#[test]
fn large_documents_are_refused() {
    let uri = "resource-lists/users/alice/index";
    let million = "<a b=\"\"/>".repeat(1_000_000);
    let half = LISTS.replace("<x:y/>", &format!("<x:y>{}</x:y>", " ".repeat(xcap::DOCUMENT_BYTES / 2)));

    assert_eq!(put(None, uri, &million).unwrap_err().status(), 413);
    assert_eq!(put(Some(LISTS), &format!("{ROOT}/list"), &million).unwrap_err().status(), 413);
    let entry = format!("<entry uri=\"sip:3\">{}</entry>", " ".repeat(xcap::DOCUMENT_BYTES / 2));
    assert_eq!(put(Some(&half), &format!("{ROOT}/list/entry[3]"), &entry).unwrap_err().status(), 413);
}

#[test]
fn a_damaged_document_is_a_failure_of_the_server_until_it_is_replaced() {
    assert_eq!(get("<a", &format!("{ROOT}/list")).unwrap_err().status(), 500);
    assert_eq!(get("<a", "resource-lists/users/alice/index").unwrap(), "<a");
    assert!(!put(Some("<a"), "resource-lists/users/alice/index", LISTS).unwrap().is_new);
}

#[test]
fn every_refusal_is_one_line_that_names_a_remedy() {
    for uri in [
        "a\nb/users/alice/index",
        "resource-lists/users/alice",
        "resource-lists/users/alice/index/~~/a[\u{1}\u{FFFE}]",
        "resource-lists/users/alice/index/~~/a:b",
    ] {
        let refusal = XcapTarget::parse(uri, None).unwrap_err().to_string();

        assert!(refusal.contains("; ") && !refusal.contains(['\n', '\u{1}']), "{refusal}");
    }
}
