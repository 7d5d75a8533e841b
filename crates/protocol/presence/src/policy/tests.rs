//! The examples of RFC 4745 and RFC 5025, rules that contradict each other, and documents in unusual spellings.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

const CHRISTMAS_EVE: &str = "2003-12-24T17:15:00+01:00";

/// Parses rules in the default namespace of common policy; `pr`, `gp` and `ocp` are bound as usual.
fn ruleset(rules: &str) -> Ruleset {
    Ruleset::parse(document(rules).as_bytes()).unwrap_or_else(|error| panic!("{rules}: {error}"))
}

fn refusal(rules: &str) -> String {
    Ruleset::parse(document(rules).as_bytes()).expect_err(rules).to_string()
}

fn document(rules: &str) -> String {
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<ruleset xmlns=\"urn:ietf:params:xml:ns:common-policy\" \
         xmlns:pr=\"urn:ietf:params:xml:ns:pres-rules\" xmlns:gp=\"urn:ietf:params:xml:ns:geolocation-policy\" \
         xmlns:ocp=\"urn:oma:xml:xdm:common-policy\">{rules}</ruleset>"
    )
}

/// A rule with identities, a handling and transformations. An empty handling is left out.
fn rule(id: &str, identities: &str, handling: &str, transformations: &str) -> String {
    let actions = match handling {
        "" => String::new(),
        _ => format!("<actions><pr:sub-handling>{handling}</pr:sub-handling></actions>"),
    };
    format!(
        "<rule id=\"{id}\"><conditions><identity>{identities}</identity></conditions>{actions}\
         <transformations>{transformations}</transformations></rule>"
    )
}

fn moment(text: &str) -> Timestamp {
    Timestamp(text.parse::<jiff::Timestamp>().unwrap().as_millisecond() as u64)
}

/// Returns the ids of the rules that apply, separated by blanks.
fn applicable(ruleset: &Ruleset, address: &str, sphere: Option<&str>, now: &str) -> String {
    let verdict = ruleset.decide(&Watcher { address, aliases: &[], sphere, now: moment(now) });
    verdict.map(|verdict| verdict.rules.join(" ")).unwrap_or_default()
}

fn decide<'r>(ruleset: &'r Ruleset, address: &str) -> Option<Verdict<'r>> {
    ruleset.decide(&Watcher { address, aliases: &[], sphere: None, now: moment(CHRISTMAS_EVE) })
}

fn handling(ruleset: &Ruleset, address: &str) -> Option<Handling> {
    decide(ruleset, address).map(|verdict| verdict.handling)
}

#[test]
fn the_identities_of_rfc_4745_section_7_1() {
    let one = "<one id=\"sip:alice@example.com\"/><one id=\"tel:+1-212-555-1234\" /><one id=\"mailto:bob@example.net\" />";
    let except = "<many><except domain=\"example.com\"/><except domain=\"example.org\"/>\
                  <except id=\"sip:alice@bad.example.net\"/><except id=\"sip:bob@good.example.net\"/>\
                  <except id=\"tel:+1-212-555-1234\" /><except id=\"sip:alice@example.com\"/></many>";
    let domain = "<many domain=\"example.com\"><except id=\"sip:alice@example.com\"/><except id=\"sip:bob@example.com\"/></many>";
    let rows: [(&str, &[&str], &[&str]); 4] = [
        (
            one,
            &["alice@example.com", "+12125551234@example.org"],
            // A mail address is not an address of SIP.
            &["bob@example.net", "carol@example.com", ""],
        ),
        ("<many/>", &["alice@example.com", "bob@example.net"], &[""]),
        (
            except,
            &["carol@example.net", "alice@good.example.net", "alice@sub.example.com"],
            &[
                "carol@example.com",
                "carol@example.org",
                "alice@bad.example.net",
                "bob@good.example.net",
                "+12125551234@example.net",
                "alice@example.com",
                "",
            ],
        ),
        (domain, &["carol@example.com"], &["alice@example.com", "bob@example.com", "carol@example.net", ""]),
    ];
    for (identities, included, excluded) in rows {
        let ruleset = ruleset(&rule("f3g44r1", identities, "", ""));
        for address in included {
            // Without a sub-handling a matching rule blocks.
            assert_eq!(handling(&ruleset, address), Some(Handling::Block), "{identities} {address}");
        }
        for address in excluded {
            assert_eq!(decide(&ruleset, address), None, "{identities} {address}");
        }
    }
}

#[test]
fn the_spheres_of_rfc_4745_section_7_3() {
    let with_sphere = |id: &str, user: &str, sphere: &str| {
        format!(
            "<rule id=\"{id}\"><conditions><sphere value=\"{sphere}\"/><identity><one id=\"sip:{user}\"/></identity>\
             </conditions><actions/><transformations/></rule>"
        )
    };
    let ruleset = ruleset(
        &[
            with_sphere("f3g44r2", "andrew@example.com", "work"),
            with_sphere("y6y55r2", "allison@example.com", "home"),
            with_sphere("z6y55r2", "john@doe.example.com", "home work"),
        ]
        .concat(),
    );

    for (address, sphere, rules) in [
        ("andrew@example.com", Some("work"), "f3g44r2"),
        ("andrew@example.com", Some("Work"), "f3g44r2"),
        ("andrew@example.com", Some("home"), ""),
        ("andrew@example.com", None, ""),
        ("allison@example.com", Some("home"), "y6y55r2"),
        ("allison@example.com", Some("work"), ""),
        ("john@doe.example.com", Some("home"), "z6y55r2"),
        ("john@doe.example.com", Some("work"), "z6y55r2"),
        ("john@doe.example.com", Some("home work"), ""),
    ] {
        assert_eq!(applicable(&ruleset, address, sphere, CHRISTMAS_EVE), rules, "{address} {sphere:?}");
    }
    assert!(ruleset.depends_on_sphere() && !self::ruleset("").depends_on_sphere());
}

#[test]
fn the_validity_of_rfc_4745_section_7_4() {
    let ruleset = ruleset(
        "<rule id=\"f3g44r3\"><conditions><validity><from>2003-08-15T10:20:00.000-05:00</from>\
         <until>2003-09-15T10:20:00.000-05:00</until> <from>2004-01-01T00:00:00Z</from><until>2004-01-02T00:00:00Z</until>\
         </validity></conditions><actions/><transformations/></rule>",
    );

    // Each time with the next change.
    for (now, rules, next) in [
        ("2003-08-15T15:19:59.999Z", "", Some("2003-08-15T15:20:00Z")),
        ("2003-08-15T15:20:00Z", "f3g44r3", Some("2003-09-15T15:20:00Z")),
        ("2003-09-15T15:19:59.999Z", "f3g44r3", Some("2003-09-15T15:20:00Z")),
        ("2003-09-15T15:20:00Z", "", Some("2004-01-01T00:00:00Z")),
        ("2004-01-01T12:00:00Z", "f3g44r3", Some("2004-01-02T00:00:00Z")),
        ("2004-01-02T00:00:00Z", "", None),
    ] {
        assert_eq!(applicable(&ruleset, "", None, now), rules, "{now}");
        assert_eq!(ruleset.next_change(moment(now)), next.map(moment), "{now}");
    }
}

/// The action Y is the handling here, and the transformation Z the level of user-input.
#[test]
fn the_combination_of_rfc_4745_section_10_3() {
    let (a1, a2, a3) =
        ("2003-12-24T17:00:00+01:00", "2003-12-24T21:00:00+01:00", "2003-12-24T23:30:00+01:00");
    let (b1, b2) = ("2003-12-22T17:00:00+01:00", "2003-12-23T17:00:00+01:00");
    let rows = [
        ("r1", "bob", "home", a1, a2, "true", "polite-block", "bare"),
        ("r2", "alice", "work", a1, a2, "false", "confirm", "full"),
        ("r3", "bob", "work", a1, a2, "true", "block", "false"),
        ("r4", "tom", "work", a1, a2, "true", "confirm", "full"),
        ("r5", "bob", "work", a1, a3, "0", "allow", "bare"),
        ("r6", "bob", "work", b1, b2, "false", "polite-block", "false"),
    ];
    let rules = rows.map(|(id, user, sphere, from, until, x, y, z)| {
        format!(
            "<rule id=\"{id}\"><conditions><identity><one id=\"sip:{user}@example.com\"/></identity>\
             <sphere value=\"{sphere}\"/><validity><from>{from}</from><until>{until}</until></validity></conditions>\
             <actions><pr:sub-handling>{y}</pr:sub-handling></actions><transformations><pr:provide-mood>{x}</pr:provide-mood>\
             <pr:provide-user-input>{z}</pr:provide-user-input></transformations></rule>"
        )
    });
    let ruleset = ruleset(&rules.concat());
    let watcher = Watcher {
        address: "bob@example.com",
        aliases: &[],
        sphere: Some("work"),
        now: moment(CHRISTMAS_EVE),
    };

    let verdict = ruleset.decide(&watcher).unwrap();

    assert_eq!((verdict.rules, verdict.handling), (vec!["r3", "r5"], Handling::Allow));
    let attributes = AttributeList {
        named: [PresenceAttribute::Mood].into(),
        user_input: UserInput::Bare,
        ..AttributeList::default()
    };
    assert_eq!(
        verdict.shows,
        Permissions { attributes: Granted::Only(attributes), ..Permissions::default() }
    );
}

#[test]
fn the_example_of_rfc_4745_section_12() {
    let ruleset = ruleset(
        "<rule id=\"f3g44r1\"><conditions><identity><one id=\"sip:bob@example.com\"/></identity><sphere value=\"work\"/>\
         <validity><from>2003-12-24T17:00:00+01:00</from><until>2003-12-24T19:00:00+01:00</until></validity></conditions>\
         <actions/><transformations/></rule>",
    );

    for (address, sphere, now, rules) in [
        ("bob@example.com", Some("work"), CHRISTMAS_EVE, "f3g44r1"),
        ("bob@example.com", Some("home"), CHRISTMAS_EVE, ""),
        ("bob@example.com", None, CHRISTMAS_EVE, ""),
        ("bob@example.com", Some("work"), "2003-12-24T19:00:00+01:00", ""),
        ("alice@example.com", Some("work"), CHRISTMAS_EVE, ""),
    ] {
        assert_eq!(applicable(&ruleset, address, sphere, now), rules, "{address} {sphere:?} {now}");
    }
}

#[test]
fn the_devices_of_rfc_5025_section_3_3_1_1_are_united() {
    let urn = "urn:uuid:f81d4fae-7dec-11d0-a765-00a0c91e6bf6";
    let one = format!(
        "<pr:provide-devices><pr:deviceID>{urn}</pr:deviceID><pr:class>biz</pr:class></pr:provide-devices>"
    );
    let other =
        "<pr:provide-devices><pr:class>home</pr:class><pr:class> biz\n</pr:class></pr:provide-devices>";
    let ruleset = ruleset(&(rule("a", "<many/>", "", &one) + &rule("b", "<many/>", "", other)));

    let shows = decide(&ruleset, "bob@example.com").unwrap().shows;

    let class = |name: &str| Occurrence::Class(name.into());
    let expected = [class("biz"), class("home"), Occurrence::DeviceId(urn.into())];
    assert_eq!(shows, Permissions { devices: Granted::Only(expected.into()), ..Permissions::default() });
}

/// The document of RFC 5025 section 6. `filter` tests what its watcher sees.
pub(super) const RFC_5025: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<cr:ruleset xmlns="urn:ietf:params:xml:ns:pres-rules" xmlns:pr="urn:ietf:params:xml:ns:pres-rules"
    xmlns:cr="urn:ietf:params:xml:ns:common-policy">
  <cr:rule id="a">
    <cr:conditions><cr:identity><cr:one id="sip:user@example.com"/></cr:identity></cr:conditions>
    <cr:actions><pr:sub-handling>allow</pr:sub-handling></cr:actions>
    <cr:transformations>
      <pr:provide-services>
        <pr:service-uri-scheme>sip</pr:service-uri-scheme>
        <pr:service-uri-scheme>mailto</pr:service-uri-scheme>
      </pr:provide-services>
      <pr:provide-persons><pr:all-persons/></pr:provide-persons>
      <pr:provide-activities>true</pr:provide-activities>
      <pr:provide-user-input>bare</pr:provide-user-input>
      <pr:provide-unknown-attribute ns="urn:vendor-specific:foo-namespace" name="foo">true</pr:provide-unknown-attribute>
    </cr:transformations>
  </cr:rule>
</cr:ruleset>"#;

#[test]
fn the_example_of_rfc_5025_section_6() {
    let ruleset = Ruleset::parse(RFC_5025.as_bytes()).unwrap();

    let verdict = decide(&ruleset, "user@example.com").unwrap();

    assert_eq!((verdict.handling, verdict.rules), (Handling::Allow, vec!["a"]));
    let scheme = |scheme: &str| Occurrence::ServiceUriScheme(scheme.into());
    let attributes = AttributeList {
        named: [PresenceAttribute::Activities].into(),
        user_input: UserInput::Bare,
        unknown: [("urn:vendor-specific:foo-namespace".into(), "foo".into())].into(),
    };
    let expected = Permissions {
        services: Granted::Only([scheme("mailto"), scheme("sip")].into()),
        persons: Granted::All,
        attributes: Granted::Only(attributes),
        ..Permissions::default()
    };
    assert_eq!(verdict.shows, expected);
    assert!(verdict.shows.shows_activities() && !verdict.shows.shows_location());
    assert_eq!(decide(&ruleset, "other@example.com"), None);
}

#[test]
fn a_handling_for_a_watcher_by_name_precedes_those_of_wider_rules() {
    let friends = "<one id=\"sip:bob@lab.test\"/><one id=\"sip:eve@lab.test\"/>";
    let ruleset = ruleset(
        &[
            rule("domain", "<many domain=\"lab.test\"/>", "allow", "<pr:provide-note>1</pr:provide-note>"),
            rule("eve", "<one id=\"sip:eve@lab.test\"/>", "block", ""),
            rule("mallory", "<one id=\"sip:mallory@lab.test\"/>", "confirm", ""),
            rule("mallory2", "<one id=\"sips:mallory@lab.test\"/>", "polite-block", ""),
            rule("carol", "<one id=\"sip:carol@lab.test\"/>", "", "<pr:provide-mood>1</pr:provide-mood>"),
            rule("bob", friends, "", ""),
            rule("guest", "<many domain=\"other.test\"/>", "", ""),
        ]
        .concat(),
    );

    for (address, expected) in [
        ("eve@lab.test", Some((Handling::Block, "domain eve bob"))),
        ("mallory@lab.test", Some((Handling::PoliteBlock, "domain mallory mallory2"))),
        // A rule without a handling leaves it to the wider ones.
        ("carol@lab.test", Some((Handling::Allow, "domain carol"))),
        ("bob@lab.test", Some((Handling::Allow, "domain bob"))),
        ("dave@lab.test", Some((Handling::Allow, "domain"))),
        ("dave@other.test", Some((Handling::Block, "guest"))),
        ("dave@third.test", None),
        ("", None),
    ] {
        let verdict = decide(&ruleset, address);
        let verdict = verdict.map(|verdict| (verdict.handling, verdict.rules.join(" ")));
        assert_eq!(verdict, expected.map(|(handling, rules)| (handling, rules.to_owned())), "{address}");
    }
    // Permissions are united whatever the handling.
    assert!(decide(&ruleset, "carol@lab.test").unwrap().shows.shows_attribute(PresenceAttribute::Note));
}

#[test]
fn a_rule_without_conditions_applies_to_everybody_and_one_with_an_unknown_condition_to_nobody() {
    for (conditions, applies) in [
        ("", true),
        ("<conditions/>", true),
        ("<conditions> </conditions>", true),
        ("<conditions><identity/></conditions>", false),
        ("<conditions><identity><x:any xmlns:x='urn:x'/></identity></conditions>", false),
        ("<conditions><identity><many><x:but xmlns:x='urn:x'/></many></identity></conditions>", false),
        ("<conditions><sphere/></conditions>", false),
        ("<conditions><validity/></conditions>", false),
        ("<conditions><identity><many/></identity><ocp:anonymous-request/></conditions>", false),
        ("<conditions><weekday/></conditions>", false),
    ] {
        let ruleset = ruleset(&format!("<rule id='a'>{conditions}</rule>"));
        assert_eq!(decide(&ruleset, "bob@lab.test").is_some(), applies, "{conditions}");
        let again = Ruleset::parse(ruleset.document().as_bytes()).unwrap();
        assert_eq!(decide(&again, "bob@lab.test").is_some(), applies, "{}", ruleset.document());
    }
}

#[test]
fn other_identities_are_those_that_no_rule_lists() {
    let others = "<rule id='others'><conditions><ocp:other-identity/></conditions>\
                  <actions><pr:sub-handling>confirm</pr:sub-handling></actions></rule>";
    let expired = "<rule id='old'><conditions><identity><one id='sip:old@lab.test'/></identity>\
                   <validity><from>2000-01-01T00:00:00Z</from><until>2000-01-02T00:00:00Z</until></validity></conditions></rule>";
    let ruleset = ruleset(
        &[
            others.to_owned(),
            rule("bob", "<one id='sip:bob@lab.test'/>", "allow", ""),
            rule("domain", "<many domain='other.test'><except id='sip:eve@other.test'/></many>", "allow", ""),
            expired.to_owned(),
        ]
        .concat(),
    );

    for (address, expected) in [
        ("bob@lab.test", Some(Handling::Allow)),
        ("carol@other.test", Some(Handling::Allow)),
        ("carol@lab.test", Some(Handling::Confirm)),
        ("eve@other.test", Some(Handling::Confirm)),
        ("", Some(Handling::Confirm)),
        ("old@lab.test", None),
    ] {
        assert_eq!(handling(&ruleset, address), expected, "{address}");
    }
}

#[test]
fn a_condition_or_an_exception_that_names_any_address_of_a_watcher_names_the_watcher() {
    let ruleset = ruleset(
        &[
            rule("blocked", "<one id='sip:201@lab.test'/>", "block", ""),
            rule("domain", "<many domain='lab.test'><except id='tel:+4930123'/></many>", "allow", ""),
        ]
        .concat(),
    );

    for (address, alias, expected) in [
        ("bob@lab.test", "202@lab.test", Some(Handling::Allow)),
        ("bob@lab.test", "201@lab.test", Some(Handling::Block)),
        ("bob@lab.test", "+4930123@lab.test", None),
        ("bob@other.test", "202@lab.test", Some(Handling::Allow)),
    ] {
        let watcher = Watcher { address, aliases: &[alias], sphere: None, now: Timestamp(0) };
        assert_eq!(ruleset.decide(&watcher).map(|verdict| verdict.handling), expected, "{alias}");
    }
    assert_eq!(ruleset.named_watchers().collect::<Vec<_>>(), ["sip:201@lab.test", "tel:+4930123"]);
}

#[test]
fn a_rule_about_own_calls_and_the_other_rules_do_not_affect_each_other() {
    let own_calls = rule("own", "<many><except id='sip:bob@lab.test'/></many>", "allow", "")
        .replace("</identity>", "</identity><own-calls xmlns='urn:vedette:policy'/>");
    let others = rule("others", "<many domain='lab.test'/>", "allow", "<pr:provide-all-attributes/>");
    let shows_own_calls = |rules: &Ruleset, address| {
        rules.shows_own_calls(&Watcher { address, aliases: &[], sphere: None, now: moment(CHRISTMAS_EVE) })
    };

    let stored = ruleset(&format!("{own_calls}{others}")).document();
    let both = Ruleset::check(stored.as_bytes()).unwrap();

    assert!(shows_own_calls(&both, "alice@lab.test"));
    assert!(!shows_own_calls(&both, "bob@lab.test"));
    assert!(!shows_own_calls(&ruleset(&others), "alice@lab.test"));
    assert_eq!(applicable(&both, "alice@lab.test", None, CHRISTMAS_EVE), "others");
    assert_eq!(decide(&both, "eve@other.test"), None);
}

#[test]
fn a_condition_that_is_not_supported_is_refused_before_it_is_stored() {
    for (conditions, name) in [
        ("<ocp:media-list/>", "media-list"),
        ("<identity><x:group xmlns:x='urn:x'/></identity>", "group"),
        ("<identity><many><x:but xmlns:x='urn:x'/></many></identity>", "many"),
    ] {
        let stored = document(&format!("<rule id='a'><conditions>{conditions}</conditions></rule>"));

        let refusal = Ruleset::check(stored.as_bytes()).unwrap_err().to_string();
        let edited = Ruleset::parse(stored.as_bytes()).unwrap().document();

        assert!(refusal.starts_with(&format!("{name:?} is no value of")), "{refusal}");
        assert_eq!(decide(&Ruleset::check(edited.as_bytes()).unwrap(), "bob@lab.test"), None);
    }
}

#[test]
fn the_rules_of_oma_follow_lists_and_show_everything_without_transformations() {
    let oma = |id: &str, condition: &str, handling: &str| {
        format!(
            "<rule id='{id}'><conditions>{condition}</conditions>\
             <actions><pr:sub-handling>{handling}</pr:sub-handling></actions></rule>"
        )
    };
    let list = |name: &str| format!("<ocp:external-list><ocp:entry anc='{name}'/></ocp:external-list>");
    let mut ruleset = ruleset(
        &[
            oma("granted", &list("friends"), "allow"),
            oma("blocked", &list("enemies"), "polite-block"),
            oma("unlisted", "<ocp:other-identity/>", "confirm"),
            oma("anonymous", "<ocp:anonymous-request/>", "block"),
            rule("wp_prs_allow_one_1", "<one id='sip%3Adave%40lab.test'/>", "allow", ""),
            rule("former_friend", "<one id='sip:eve@lab.test'/>", "block", ""),
            rule("plain", "<many domain='other.test'/>", "allow", ""),
        ]
        .concat(),
    );

    ruleset.resolve_lists(|anchor| match anchor {
        "friends" => vec!["sip:bob@lab.test".into(), "eve@lab.test".into()],
        _ => vec!["sip:carol@other.test".into()],
    });

    for (address, expected, sees_everything) in [
        ("bob@lab.test", Handling::Allow, true),
        ("dave@lab.test", Handling::Allow, true),
        ("frank@other.test", Handling::Allow, false),
        ("carol@other.test", Handling::PoliteBlock, false),
        ("frank@lab.test", Handling::Confirm, false),
        ("anonymous@anonymous.invalid", Handling::Block, false),
    ] {
        let verdict = decide(&ruleset, address).unwrap();
        assert_eq!(verdict.handling, expected, "{address}");
        assert_eq!(verdict.shows == Permissions::everything(), sees_everything, "{address}");
    }
    assert_eq!(handling(&ruleset, "eve@lab.test"), Some(Handling::Block));
    assert!(ruleset.named_watchers().any(|uri| uri == "sip:carol@other.test"));
}

#[test]
fn the_document_of_a_client_remains_one_when_its_rules_are_changed() {
    // As level 2 stores `ctl policy alice@lab.test block eve`.
    let of_release = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<cr:ruleset \
        xmlns:cr=\"urn:ietf:params:xml:ns:common-policy\" xmlns:pr=\"urn:ietf:params:xml:ns:pres-rules\">\n\
        <cr:rule id=\"for_eve_at_lab.test\"><cr:conditions><cr:identity><cr:one id=\"sip:eve@lab.test\"/></cr:identity>\
        </cr:conditions><cr:actions><pr:sub-handling>block</pr:sub-handling></cr:actions></cr:rule>\n</cr:ruleset>\n";

    for (stored, is_from_client) in [(of_release.to_owned(), false), (document(""), true)] {
        let stored = Ruleset::parse(stored.as_bytes()).unwrap();
        let changed = stored.with_rules(vec![Rule { id: "a".into(), ..Rule::default() }]).unwrap();

        assert_eq!(stored.is_from_client(), is_from_client);
        assert_eq!(Ruleset::parse(changed.document().as_bytes()).unwrap().is_from_client(), is_from_client);
    }
}

#[test]
fn prefixes_entities_and_white_space_make_no_difference() {
    let usual = ruleset(&rule(
        "a",
        "<one id=\"sip:a&amp;b@lab.test\"/>",
        "polite-block",
        "<pr:provide-note>true</pr:provide-note><pr:provide-user-input>full</pr:provide-user-input>",
    ));
    let unusual = "\u{FEFF}<c:ruleset xmlns:c='urn:ietf:params:xml:ns:&#99;ommon-policy'>\r\n<!-- mine --><c:rule id=' &#97;\n'>\
                   <c:conditions><c:identity>\n<c:one id='\tsip:a&#x26;b@lab.test '></c:one></c:identity></c:conditions>\
                   <c:actions><sub-handling xmlns='urn:ietf:params:xml:ns:pres-rules'> polite&#45;block\n</sub-handling>\
                   <sub-handling xmlns='urn:x'>allow</sub-handling></c:actions><c:transformations>\
                   <p:provide-note xmlns:p='urn:ietf:params:xml:ns:pres-rules'>\n<![CDATA[1]]> </p:provide-note>\
                   <p:provide-mood xmlns:p='urn:ietf:params:xml:ns:pres-rules'> 0 </p:provide-mood>\
                   <p:provide-user-input xmlns:p='urn:ietf:params:xml:ns:pres-rules'> full </p:provide-user-input>\
                   <provide-activities>true</provide-activities></c:transformations></c:rule><extension/></c:ruleset>";

    let unusual = Ruleset::parse(unusual.as_bytes()).unwrap();

    assert_eq!(unusual, usual);
    assert_eq!(handling(&unusual, "a&b@lab.test"), Some(Handling::PoliteBlock));
}

#[test]
fn locations_are_not_part_of_all_attributes() {
    let all = "<pr:provide-services><pr:all-services/></pr:provide-services><pr:provide-persons><pr:all-persons/>\
               </pr:provide-persons><pr:provide-devices><pr:class>x</pr:class><pr:all-devices/></pr:provide-devices>\
               <pr:provide-all-attributes/><pr:provide-note>false</pr:provide-note>";
    let profile = "<gp:provide-location profile='civic-transformation'><l:provide-civic \
                   xmlns:l='urn:ietf:params:xml:ns:basic-location-profiles'>LEVEL</l:provide-civic>\
                   <l:provide-geo xmlns:l='urn:ietf:params:xml:ns:basic-location-profiles' radius='RADIUS'/>\
                   </gp:provide-location>";
    let profile = |level, radius| profile.replace("LEVEL", level).replace("RADIUS", radius);
    for (location, is_shown) in [
        (String::new(), false),
        ("<gp:provide-location/>".to_owned(), true),
        (profile("full", "0"), true),
        (profile("city", "0"), false),
        (profile("full", "500"), false),
        ("<pr:provide-location/>".to_owned(), false),
    ] {
        let ruleset = ruleset(&rule("a", "<many/>", "allow", &(all.to_owned() + &location)));
        let shows = decide(&ruleset, "bob@lab.test").unwrap().shows;
        assert_eq!(shows, Permissions { location: is_shown, ..Permissions::everything() }, "{location}");
        assert!(shows.is_everything() && shows.shows_activities());
        assert_eq!(shows.shows_location(), is_shown);
    }
}

#[test]
fn a_document_written_anew_has_the_same_rules() {
    let rules = [
        rule("a", "<many domain='x.test'><except domain='y'/><except id='tel:+1'/></many><one id='a&quot;&lt;'/>", "block", ""),
        "<rule id='b'><conditions><sphere value='home  work'/><ocp:other-identity/><ocp:anonymous-request/>\
         <ocp:external-list><ocp:entry anc='http://x/a&amp;b'/></ocp:external-list>\
         <validity><from>2026-11-21T17:00:00.5+01:00</from><until>2027-11-21T17:00:00Z</until></validity></conditions></rule>"
            .to_owned(),
        rule(
            "c",
            "",
            "confirm",
            "<pr:provide-services><pr:service-uri>sip:a@b</pr:service-uri><pr:occurrence-id>t1</pr:occurrence-id>\
             </pr:provide-services><pr:provide-persons><pr:all-persons/></pr:provide-persons>\
             <pr:provide-devices><pr:deviceID>urn:x:1</pr:deviceID></pr:provide-devices><pr:provide-place-is>1</pr:provide-place-is>\
             <pr:provide-deviceID>1</pr:provide-deviceID><pr:provide-user-input>thresholds</pr:provide-user-input>\
             <pr:provide-unknown-attribute ns='urn:x' name='y'>true</pr:provide-unknown-attribute>\
             <pr:provide-unknown-attribute ns='urn:x' name='z'>false</pr:provide-unknown-attribute><gp:provide-location/>",
        ),
        rule("d", "<many/>", "allow", "<pr:provide-all-attributes/>"),
        rule("wp_prs_allow_nothing", "<many/>", "allow", "<pr:provide-mood>false</pr:provide-mood>"),
    ];
    let ruleset = ruleset(&rules.concat());

    let written = ruleset.document();

    assert_eq!(Ruleset::parse(written.as_bytes()).as_ref(), Ok(&ruleset), "{written}");
    assert_eq!(ruleset.rules().len(), 5);
}

#[test]
fn a_period_without_an_end_can_be_written() {
    let period = Period { from: Timestamp(0), until: Timestamp::NEVER };
    let conditions = vec![Condition::Validity(vec![period])];
    let ruleset = Ruleset::new(vec![Rule { id: "a".into(), conditions, ..Rule::default() }]).unwrap();

    let again = Ruleset::parse(ruleset.document().as_bytes()).unwrap();

    assert!(decide(&again, "").is_some(), "{}", ruleset.document());
}

#[test]
fn invalid_rules_are_refused_with_a_remedy() {
    let validity =
        |inside: &str| format!("<rule id='a'><conditions><validity>{inside}</validity></conditions></rule>");
    for (rules, expected) in [
        (
            rule("a", "", "maybe", ""),
            "\"maybe\" is no value of sub-handling; write block, confirm, polite-block or allow",
        ),
        (
            rule("a", "", "", "<pr:provide-note>yes</pr:provide-note>"),
            "\"yes\" is no value of provide-note; write true or false",
        ),
        (rule("a", "", "", "<pr:provide-mood><b/></pr:provide-mood>"), "\"\" is no value of provide-mood"),
        (
            rule("a", "", "", "<pr:provide-user-input>true</pr:provide-user-input>"),
            "write false, bare, thresholds or full",
        ),
        (rule("a", "", "", "<pr:provide-all-attributes/><pr:provide-note/>"), "write true or false"),
        (
            validity("<from>2026-11-21T17:00:00</from><until>2026-11-21T18:00:00Z</until>"),
            "a time with its offset",
        ),
        (validity("<from>2026-11-21T17:00:00Z</from>"), "in pairs"),
        (validity("<until>2026-11-21T17:00:00Z</until><from>2026-11-21T17:00:00Z</from>"), "in pairs"),
        ("<rule/>".into(), "\"\" is no id of a rule"),
        ("<rule id='1 2'/>".into(), "\"1 2\" is no id of a rule"),
        ("<rule id='a'/><rule id='a'/>".into(), "two rules have the id a"),
    ] {
        let refusal = refusal(&rules);
        assert!(refusal.contains(expected), "{refusal}");
    }
    let presence = Ruleset::parse(b"<presence xmlns='urn:ietf:params:xml:ns:pidf'/>");
    assert_eq!(presence, Err(BadDocument::NotRuleset("presence".into())));
    assert!(Ruleset::parse(b"\xff").is_err());
}

#[test]
fn the_number_of_rules_and_identities_is_limited() {
    let rules = |count: usize| (0..count).map(|id| format!("<rule id='r{id}'/>")).collect::<String>();
    let identities = |count: usize| {
        let one = "<one id='sip:somebody.with.a.long.name@department.example.com'/>";
        rule("a", &one.repeat(count - 2), "", "") + &rule("b", "<many><except domain='x'/></many>", "", "")
    };

    assert_eq!(ruleset(&rules(Ruleset::MAX_RULES)).rules().len(), 2_500);
    assert!(refusal(&rules(Ruleset::MAX_RULES + 1)).contains("more than 2500 rules"));
    assert_eq!(ruleset(&identities(Ruleset::MAX_IDENTITIES)).rules().len(), 2);
    assert!(refusal(&identities(Ruleset::MAX_IDENTITIES + 1)).contains("more than 10000 addresses"));
    let large = "x".repeat(Ruleset::LIMITS.bytes);
    let refused = Ruleset::check(document(&large).as_bytes()).unwrap_err();
    assert!(refused.to_string().contains("larger than 2097152 bytes"));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: test_inputs::cases(250, 1_000), rng_seed: RngSeed::Fixed(4745), ..ProptestConfig::default() })]

    /// Parts of a valid document are removed, repeated and replaced.
    #[test]
    fn any_document_is_refused_or_has_the_same_rules_when_it_is_written_anew(
        changes in proptest::collection::vec((any::<prop::sample::Index>(), 0..40_usize, "[a-z<>/=\"&; é0-9%:@]{0,6}"), 1..4),
        address in "[a-z%0-9:;@.\\[\\]é]{0,12}",
    ) {
        let mut text: Vec<char> = RFC_5025.chars().collect();
        for (at, length, inserted) in changes {
            let at = at.index(text.len());
            text.splice(at..(at + length).min(text.len()), inserted.chars());
        }
        let text: String = text.into_iter().collect();

        if let Ok(ruleset) = Ruleset::parse(text.as_bytes()) {
            let written = ruleset.document();
            let again = Ruleset::check(written.as_bytes());
            let is_supported = ruleset.rules().iter().all(|rule| !rule.conditions.contains(&Condition::Unsupported));
            prop_assert!(again.is_ok_and(|again| again == ruleset || !is_supported), "{}", written);
            let verdict = decide(&ruleset, &address);
            prop_assert!(verdict.is_none() || ruleset.rules().len() == 1);
        }
        Permissions::default().filter(text.as_bytes());
    }
}
