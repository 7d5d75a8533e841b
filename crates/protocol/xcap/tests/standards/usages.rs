//! Valid and invalid documents of each usage: RFC 4826, RFC 5025, RFC 4827, and what clients store.

use std::assert_matches;

use xcap::{Usage, XcapRefusal};

use crate::{changed, get, put, target};

/// RFC 4826 section 3.3.
const LISTS: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<resource-lists xmlns="urn:ietf:params:xml:ns:resource-lists" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
 <list name="friends">
  <entry uri="sip:bill@example.com">
   <display-name>Bill Doe</display-name>
  </entry>
  <entry-ref ref="resource-lists/users/sip:bill@example.com/index/~~/resource-lists/list%5b@name=%22list1%22%5d/entry%5b@uri=%22sip:petri@example.com%22%5d"/>
  <list name="close-friends">
   <display-name>Close Friends</display-name>
   <entry uri="sip:joe@example.com">
    <display-name>Joe Smith</display-name>
   </entry>
   <external anchor="http://xcap.example.org/resource-lists/users/sip:a@example.org/index/~~/resource-lists/list%5b@name=%22mkting%22%5d">
    <display-name>Marketing</display-name>
   </external>
  </list>
 </list>
</resource-lists>"#;

/// RFC 4826 section 4.3.
const SERVICES: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<rls-services xmlns="urn:ietf:params:xml:ns:rls-services" xmlns:rl="urn:ietf:params:xml:ns:resource-lists">
 <service uri="sip:mybuddies@example.com">
  <resource-list>http://xcap.example.com/resource-lists/users/sip:joe@example.com/index/~~/resource-lists/list%5b@name=%22l1%22%5d</resource-list>
  <packages>
   <package>presence</package>
  </packages>
 </service>
 <service uri="sip:marketing@example.com">
  <list name="marketing">
   <rl:entry uri="sip:joe@example.com"/>
   <rl:entry uri="sip:sudhir@example.com"/>
  </list>
  <packages>
   <package>presence</package>
  </packages>
 </service>
</rls-services>"#;

/// RFC 5025 section 6.
const RULES: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<cr:ruleset xmlns="urn:ietf:params:xml:ns:pres-rules" xmlns:pr="urn:ietf:params:xml:ns:pres-rules" xmlns:cr="urn:ietf:params:xml:ns:common-policy">
 <cr:rule id="a">
  <cr:conditions>
   <cr:identity>
    <cr:one id="sip:user@example.com"/>
   </cr:identity>
  </cr:conditions>
  <cr:actions>
   <pr:sub-handling>allow</pr:sub-handling>
  </cr:actions>
  <cr:transformations>
   <pr:provide-services>
    <pr:service-uri-scheme>sip</pr:service-uri-scheme>
    <pr:service-uri-scheme>mailto</pr:service-uri-scheme>
   </pr:provide-services>
   <pr:provide-persons>
    <pr:all-persons/>
   </pr:provide-persons>
   <pr:provide-activities>true</pr:provide-activities>
   <pr:provide-user-input>bare</pr:provide-user-input>
   <pr:provide-unknown-attribute ns="urn:vendor-specific:foo-namespace" name="foo">true</pr:provide-unknown-attribute>
  </cr:transformations>
 </cr:rule>
</cr:ruleset>"#;

/// RFC 4827 section 11.
const PRESENCE: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<presence xmlns="urn:ietf:params:xml:ns:pidf" xmlns:rp="urn:ietf:params:xml:ns:pidf:rpid"
  xmlns:dm="urn:ietf:params:xml:ns:pidf:data-model" entity="sip:someone@example.com">
 <tuple id="x8eg92m">
  <status><basic>closed</basic></status>
  <rp:user-input>idle</rp:user-input>
  <contact priority="0.5">sip:user@example.com</contact>
  <note>I'm available only by e-mail.</note>
  <timestamp>2004-02-06T16:49:29Z</timestamp>
 </tuple>
 <tuple id="x8eg92n">
  <status><basic>open</basic></status>
  <contact priority="1.0">mailto:someone@example.com</contact>
  <note>I'm reading mail a couple of times a week</note>
 </tuple>
 <dm:person id="p1"><rp:activities><rp:vacation/></rp:activities></dm:person>
</presence>"#;

const JOE: &str = "sip:joe@example.com";

fn uri(usage: &str) -> String {
    format!("{usage}/users/{JOE}/index")
}

#[test]
fn the_documents_of_the_standards_are_accepted() {
    for (usage, document) in [
        ("resource-lists", LISTS),
        ("resource-lists", "<resource-lists xmlns='urn:ietf:params:xml:ns:resource-lists'/>"),
        ("rls-services", SERVICES),
        ("pres-rules", RULES),
        ("org.openmobilealliance.pres-rules", RULES),
        ("pidf-manipulation", PRESENCE),
    ] {
        let written = put(None, &uri(usage), document);

        assert_eq!(written.map(|written| written.document), Ok(document.as_bytes().to_owned()), "{usage}");
    }
}

#[test]
fn what_clients_add_to_their_documents_is_accepted() {
    let rule = |conditions: &str, rest: &str| {
        format!(
            "<ruleset xmlns='urn:ietf:params:xml:ns:common-policy' xmlns:pr='urn:ietf:params:xml:ns:pres-rules' \
             xmlns:cp='www.counterpath.com/privacy-lists' xmlns:ocp='urn:oma:xml:xdm:common-policy'>\
             <rule id='wp_prs_block_anonymous'><conditions>{conditions}</conditions>{rest}</rule></ruleset>"
        )
    };
    for (usage, document) in [
        (
            "pres-rules",
            rule(
                "<ocp:anonymous-request/>",
                "<actions><pr:sub-handling> block\n</pr:sub-handling></actions>",
            ),
        ),
        (
            "pres-rules",
            rule("<identity><many domain='x.test'><except id='sip:a'/></many><cp:list/></identity>", ""),
        ),
        (
            "pres-rules",
            rule("", "<transformations><pr:provide-all-attributes/><cp:x/></transformations><cp:y/>"),
        ),
        // Elements of different names may have the same value.
        ("resource-lists", LISTS.replace("<external", "<list name='sip:joe@example.com'/><external")),
        // The order of the schema is another one.
        (
            "resource-lists",
            LISTS.replace("<list name=\"friends\">", "<list><entry uri='sip:x'/><display-name/>"),
        ),
        (
            "resource-lists",
            LISTS.replace("</resource-lists>", "<x:y xmlns:x='urn:x'><x:list/></x:y></resource-lists>"),
        ),
    ] {
        assert_eq!(put(None, &uri(usage), &document).map(|written| written.is_new), Ok(true), "{document}");
    }
}

#[test]
fn invalid_documents_are_refused_with_the_place_of_the_fault() {
    for (usage, document, from, to, expected) in [
        ("resource-lists", LISTS, "ns:resource-lists", "ns:other", "*"),
        ("resource-lists", SERVICES, "", "", "*"),
        (
            "resource-lists",
            LISTS,
            " uri=\"sip:joe@example.com\"",
            "",
            "resource-lists/list[1]/list[1]/entry[1]",
        ),
        ("resource-lists", LISTS, "<entry-ref ref", "<entry-ref to", "resource-lists/list[1]/entry-ref[1]"),
        (
            "resource-lists",
            LISTS,
            "<list name=\"friends\">",
            "<entry uri='sip:a'/><list>",
            "resource-lists/entry[1]",
        ),
        ("rls-services", SERVICES, "<list name=\"marketing\">", "<list/><list>", "rls-services/service[2]"),
        ("rls-services", SERVICES, " uri=\"sip:marketing@example.com\"", "", "rls-services/service[2]"),
        (
            "rls-services",
            SERVICES,
            "<rl:entry uri=\"sip:joe@example.com\"",
            "<rl:entry",
            "rls-services/service[2]/list[1]/*[1]",
        ),
        ("pres-rules", RULES, "<cr:rule id=\"a\">", "<cr:rule>", "ruleset/rule[1]"),
        (
            "pres-rules",
            RULES,
            "<cr:one id=\"sip:user@example.com\"/>",
            "<cr:one/>",
            "ruleset/rule[1]/conditions[1]/identity[1]/one[1]",
        ),
        ("pres-rules", RULES, ">allow<", ">maybe<", "ruleset/rule[1]/actions[1]/sub-handling[1]"),
        (
            "pres-rules",
            RULES,
            ">true</pr:provide-activities",
            ">yes</pr:provide-activities",
            "ruleset/rule[1]/transformations[1]/provide-activities[1]",
        ),
        ("pidf-manipulation", PRESENCE, " entity=\"sip:someone@example.com\"", "", "presence"),
        ("pidf-manipulation", PRESENCE, ">closed<", ">away<", "presence/tuple[1]/status[1]/basic[1]"),
        ("pidf-manipulation", PRESENCE, "<status><basic>closed</basic></status>", "", "presence/tuple[1]"),
    ] {
        let document = document.replacen(from, to, 1);

        let refusal = put(None, &uri(usage), &document).unwrap_err();

        let XcapRefusal::NotValid { path, .. } = &refusal else { panic!("{expected}: {refusal:?}") };
        assert_eq!(path, expected, "{refusal}");
    }
}

#[test]
fn values_that_select_an_element_are_unique_among_its_siblings() {
    for (usage, document, from, to, expected) in [
        (
            "resource-lists",
            LISTS,
            "</resource-lists>",
            "<list name='friends'/></resource-lists>",
            "resource-lists/list[2]/@name",
        ),
        (
            "resource-lists",
            LISTS,
            "<external",
            "<entry uri='sip:joe@example.com'/><external",
            "resource-lists/list[1]/list[1]/entry[2]/@uri",
        ),
        (
            "rls-services",
            SERVICES,
            "sip:marketing@example.com",
            "sip:mybuddies@example.com",
            "rls-services/service[2]/@uri",
        ),
        ("pres-rules", RULES, "</cr:ruleset>", "<cr:rule id='a'/></cr:ruleset>", "ruleset/rule[2]/@id"),
    ] {
        let document = document.replacen(from, to, 1);

        let refusal = put(None, &uri(usage), &document).unwrap_err();

        let XcapRefusal::NotUnique { path, value } = &refusal else { panic!("{expected}: {refusal:?}") };
        assert_eq!(path, expected);
        assert_eq!(
            get(&document, &format!("{}/~~/{path}", uri(usage))).unwrap().trim_matches(['"', '\'']),
            value
        );
    }
}

#[test]
fn references_have_the_form_that_the_standard_demands() {
    for (usage, document, from, to) in [
        ("resource-lists", LISTS, "ref=\"", "ref=\"http://xcap.example.com/"),
        ("resource-lists", LISTS, "anchor=\"http://xcap.example.org/", "anchor=\""),
        ("rls-services", SERVICES, "users/sip:joe@example.com", "users/sip:ann@example.com"),
        ("rls-services", SERVICES, "/resource-lists/", "/pres-rules/"),
        ("rls-services", SERVICES, "http://xcap.example.com/", ""),
        ("rls-services", SERVICES, "/~~/resource-lists/list%5b@name=%22l1%22%5d", ""),
    ] {
        let refusal = put(None, &uri(usage), &document.replacen(from, to, 1)).unwrap_err();

        assert_matches!(refusal, XcapRefusal::Constraint(_), "{to}: {refusal:?}");
    }
}

#[test]
fn rules_are_selected_with_and_without_prefixes() {
    let prefixed = "/~~/cp:ruleset/cp:rule%5b@id=%22a%22%5d/cp:actions/sub-handling\
        ?xmlns(cp=urn:ietf:params:xml:ns:common-policy)";
    for selector in [prefixed, "/~~/ruleset/rule/actions/sub-handling"] {
        let uri = uri("pres-rules") + selector;

        assert_eq!(get(RULES, &uri).unwrap(), "<pr:sub-handling>allow</pr:sub-handling>");
        assert_eq!(
            changed(RULES, &uri, "<sub-handling>block</sub-handling>"),
            RULES.replace("<pr:sub-handling>allow</pr:sub-handling>", "<sub-handling>block</sub-handling>")
        );
    }
}

/// The second request of RFC 4827 section 11.
#[test]
fn the_state_of_a_user_is_changed_by_one_element() {
    let uri = uri("pidf-manipulation") + "/~~/presence/tuple%5b@id='x8eg92n'%5d/note";
    let note = "I'm reading mails on Tuesdays and Fridays";

    let result = changed(PRESENCE, &uri, &format!("<note>{note}</note>"));

    assert_eq!(result, PRESENCE.replace("I'm reading mail a couple of times a week", note));
}

#[test]
fn the_capabilities_name_what_a_path_may_begin_with() {
    let document = xcap::capabilities();
    let uri = "xcap-caps/global/index";

    assert_eq!(get(&document, uri).unwrap(), document);
    for (index, usage) in [
        Usage::Capabilities,
        Usage::PresRules,
        Usage::PresRules,
        Usage::ResourceLists,
        Usage::RlsServices,
        Usage::PidfManipulation,
    ]
    .into_iter()
    .enumerate()
    {
        let auid = get(&document, &format!("{uri}/~~/xcap-caps/auids/auid%5b{}%5d", index + 1)).unwrap();
        let auid = auid.replace("<auid>", "").replace("</auid>", "");
        assert_eq!(target(&format!("{auid}/global/index")).usage, usage);
    }
}
