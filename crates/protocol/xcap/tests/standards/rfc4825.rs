//! The examples of RFC 4825, in documents of the known usages.

use crate::{changed, get, put, target, without};

/// The document of section 8.2.3 as an extension of a list.
fn root(children: &str) -> String {
    format!(
        "<?xml version=\"1.0\"?>\n<resource-lists xmlns=\"urn:ietf:params:xml:ns:resource-lists\">\
         <list xmlns:x=\"urn:x\">\n {children}\n</list></resource-lists>"
    )
}

#[test]
fn a_new_element_is_placed_by_its_name_and_position() {
    let document =
        root("<x:el1 att=\"first\"/>\n <x:el1 att=\"second\"/>\n <!-- comment -->\n <x:el2 att=\"first\"/>");
    let third = "<x:el1 att=\"first\"/>\n <x:el1 att=\"second\"/><x:el1 att=\"third\"/>\n <!-- comment -->\n \
        <x:el2 att=\"first\"/>";
    let last = "<x:el1 att=\"first\"/>\n <x:el1 att=\"second\"/>\n <!-- comment -->\n \
        <x:el2 att=\"first\"/><x:el2 att=\"2\"/>";
    let second = "<x:el1 att=\"first\"/><x:el2 att=\"2\"/>\n <x:el1 att=\"second\"/>\n <!-- comment -->\n \
        <x:el2 att=\"first\"/>";
    let before = "<x:el1 att=\"first\"/>\n <x:el1 att=\"second\"/>\n <!-- comment -->\n \
        <x:el2 att=\"2\"/><x:el2 att=\"first\"/>";
    let first = "<x:el2 att=\"2\"/><x:el1 att=\"first\"/>\n <x:el1 att=\"second\"/>\n <!-- comment -->\n \
        <x:el2 att=\"first\"/>";
    for (step, element, expected) in [
        ("x:el1[@att=\"third\"]", "<x:el1 att=\"third\"/>", third),
        ("x:el1[3][@att=\"third\"]", "<x:el1 att=\"third\"/>", third),
        ("*[3][@att=\"third\"]", "<x:el1 att=\"third\"/>", third),
        ("*[@att=\"third\"]", "<x:el1 att=\"third\"/>", third),
        ("x:el2[@att=\"2\"]", "<x:el2 att=\"2\"/>", last),
        ("x:el2[2][@att=\"2\"]", "<x:el2 att=\"2\"/>", last),
        ("*[2][@att=\"2\"]", "<x:el2 att=\"2\"/>", second),
        ("x:el2[1][@att=\"2\"]", "<x:el2 att=\"2\"/>", before),
        ("*[1][@att=\"2\"]", "<x:el2 att=\"2\"/>", first),
    ] {
        let uri = format!("resource-lists/users/a/index/~~/resource-lists/list/{step}?xmlns(x=urn:x)");

        let result = changed(&document, &uri, element);

        assert_eq!(result, root(expected), "{step}");
        assert_eq!(get(&result, &uri).unwrap(), element);
        assert_eq!(without(&result, &uri), document, "a DELETE restores the document");
    }
}

#[test]
fn the_first_element_of_a_name_follows_all_others() {
    let document = root("<x:el1/>\n <!-- comment -->");
    let uri = "resource-lists/users/a/index/~~/resource-lists/list/x:el3?xmlns(x=urn:x)";

    let result = changed(&document, uri, "<x:el3 att=\"first\"/>");

    assert_eq!(
        result,
        root("<x:el1/>\n <!-- comment -->").replace("</list>", "<x:el3 att=\"first\"/></list>")
    );
}

/// Section 13: Bill creates a list of friends, and a service for it.
#[test]
fn the_complete_example_gives_the_documents_of_the_standard() {
    let uri = "resource-lists/users/sip:bill@example.com/index";
    let new = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
        <resource-lists xmlns=\"urn:ietf:params:xml:ns:resource-lists\">\n  <list name=\"friends\">\n  </list>\n\
        </resource-lists>";
    let written = put(None, uri, new).unwrap();
    assert!(written.is_new);
    assert_eq!(written.document, new.as_bytes());

    let service = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
        <rls-services xmlns=\"urn:ietf:params:xml:ns:rls-services\">\n\
        <service uri=\"sip:myfriends@example.com\">\n\
        <resource-list>http://xcap.example.com/resource-lists/users/sip:bill@example.com/index/~~/\
        resource-lists/list%5b@name=%22friends%22%5d</resource-list>\n\
        <packages>\n<package>presence</package>\n</packages>\n</service>\n</rls-services>";
    assert!(put(None, "rls-services/users/sip:bill@example.com/index", service).unwrap().is_new);

    let bob = "<entry uri=\"sip:bob@example.com\">\n  <display-name>Bob Jones</display-name>\n</entry>";
    let friends = format!("{uri}/~~/resource-lists/list%5b@name=%22friends%22%5d");
    let with_bob = changed(new, &format!("{friends}/entry"), bob);
    assert_eq!(with_bob, new.replace("\n  </list>", &format!("\n  {bob}</list>")));
    assert_eq!(get(&with_bob, uri).unwrap(), with_bob);

    let petri = "<entry uri=\"sip:petri@example.com\">\n<display-name>Petri Aukia</display-name>\n</entry>\n";
    let close = format!(
        "<list name=\"close-friends\">\n\
         <entry uri=\"sip:joe@example.com\">\n<display-name>Joe Smith</display-name>\n</entry>\n\
         <entry uri=\"sip:nancy@example.com\">\n<display-name>Nancy Gross</display-name>\n</entry>\n\
         {petri}</list>"
    );
    let with_list = changed(&with_bob, &format!("{friends}/list%5b@name=%22close-friends%22%5d"), &close);
    assert_eq!(with_list, with_bob.replace("</list>", &format!("{close}</list>")));

    let of_petri = format!("{uri}/~~/resource-lists/list/list/entry%5b@uri=%22sip:petri@example.com%22%5d");
    let without_petri = without(&with_list, &of_petri);
    assert_eq!(without_petri, with_list.replace(petri.trim(), ""));

    let of_nancy = format!("{uri}/~~/resource-lists/list/list/entry%5b2%5d/@uri");
    assert_eq!(get(&without_petri, &of_nancy).unwrap(), "\"sip:nancy@example.com\"");

    let read =
        xcap::services_of(&["sip:bill@example.com"], service.as_bytes(), without_petri.as_bytes()).unwrap();
    let entries = ["sip:bob@example.com", "sip:joe@example.com", "sip:nancy@example.com"];
    assert_eq!(read[0].entries.iter().map(|entry| &entry.uri).collect::<Vec<_>>(), entries);
}

/// Section 10, with the document of section 6.4.
#[test]
fn the_namespaces_around_an_element_are_those_of_the_document() {
    let document = "<foo xmlns=\"urn:test:default-namespace\">\
        <ns1:bar xmlns:ns1=\"urn:test:namespace1-uri\" xmlns=\"urn:test:namespace1-uri\"><baz/></ns1:bar></foo>";
    let uri = target(
        "pidf-manipulation/users/a/index/~~/df:foo/df2:bar/df2:baz/namespace::*\
         ?xmlns(df=urn:test:default-namespace)xmlns(df2=urn:test:namespace1-uri)",
    );

    let found = xcap::read(document.as_bytes(), &uri).unwrap();

    let expected = "<baz xmlns=\"urn:test:namespace1-uri\" xmlns:ns1=\"urn:test:namespace1-uri\"/>";
    assert_eq!(std::str::from_utf8(&found.body).unwrap(), expected);
    assert_eq!(found.content_type, "application/xcap-ns+xml");
}

#[test]
fn an_element_may_use_the_prefixes_around_it_and_keeps_its_own() {
    let document = root("<x:el1/>");
    let uri = "resource-lists/users/a/index/~~/resource-lists/list/entry";
    for entry in [
        "<entry uri=\"sip:a\"><x:group/></entry>",
        "<entry uri=\"sip:a\" xmlns=\"urn:ietf:params:xml:ns:resource-lists\" xmlns:x=\"urn:x\"/>",
        "<l:entry uri='sip:a' xmlns:l=\"urn:ietf:params:xml:ns:resource-lists\"></l:entry >",
    ] {
        assert_eq!(changed(&document, uri, entry), document.replace("</list>", &format!("{entry}</list>")));
    }
}

#[test]
fn an_empty_parent_is_opened() {
    let document = root("<x:a:b/>").replace("<x:a:b/>", "<list  name=\"n\" />");
    let uri = "resource-lists/users/a/index/~~/resource-lists/list/list/entry";

    let result = changed(&document, uri, "\n<entry uri=\"sip:a\"/>\r\n");

    assert_eq!(result, root("<list  name=\"n\" ><entry uri=\"sip:a\"/></list>"));
}

#[test]
fn an_attribute_is_added_replaced_and_removed() {
    let document = root("<entry\n  uri = 'sip:a' x:b=\"1\"/>");
    let uri = "resource-lists/users/a/index/~~/resource-lists/list/entry/@";
    for (name, body, expected) in [
        ("uri", "\"sip:b\"", "<entry\n  uri = \"sip:b\" x:b=\"1\"/>"),
        ("uri", "'a &amp; \"b\"'", "<entry\n  uri = 'a &amp; \"b\"' x:b=\"1\"/>"),
        ("uri", "sip:o'neill\n", "<entry\n  uri = \"sip:o'neill\" x:b=\"1\"/>"),
        ("y:b?xmlns(y=urn:x)", "\"2\"", "<entry\n  uri = 'sip:a' x:b=\"2\"/>"),
        ("y:c?xmlns(y=urn:x)", "\"2\"", "<entry x:c=\"2\"\n  uri = 'sip:a' x:b=\"1\"/>"),
        ("xml:lang", "\"de\"", "<entry xml:lang=\"de\"\n  uri = 'sip:a' x:b=\"1\"/>"),
    ] {
        let uri = format!("{uri}{name}");
        let is_new = get(&document, &uri).is_err();

        let written = put(Some(&document), &uri, body).unwrap();

        assert_eq!(std::str::from_utf8(&written.document).unwrap(), root(expected), "{name}");
        assert_eq!(written.is_new, is_new);
    }
    let uri = format!("{uri}y:b?xmlns(y=urn:x)");
    assert_eq!(without(&document, &uri), root("<entry\n  uri = 'sip:a'/>"));
}

#[test]
fn the_whole_document_is_removed_by_its_own_uri() {
    let uri = target("resource-lists/users/a/index");

    assert_eq!(xcap::remove(root("").as_bytes(), &uri).unwrap(), None);
}
