//! What watchers see of composed documents: the example of RFC 5025, statuses, and any document with any permissions.

use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;

use super::*;
use crate::compositor::{Contribution, SourceOrigin, View, compose, compose_view};
use crate::document_summary::summarize;
use crate::policy::Ruleset;
use crate::policy::tests::RFC_5025;

const ALICE: &str = "sip:alice@lab.test";
const EMPTY: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<presence xmlns=\"urn:ietf:params:xml:ns:pidf\" \
                     entity=\"sip:alice@lab.test\">\n<tuple id=\"reachability\"><status><basic>closed</basic></status>\
                     </tuple>\n</presence>\n";

fn presence(inside: &str) -> String {
    format!(
        "<presence xmlns='urn:ietf:params:xml:ns:pidf' xmlns:d='urn:ietf:params:xml:ns:pidf:data-model' \
         xmlns:r='urn:ietf:params:xml:ns:pidf:rpid' xmlns:v='urn:vedette:presence' xmlns:x='urn:x' entity='{ALICE}'>{inside}</presence>"
    )
}

/// Composes a document with its locations.
fn composed(inside: &str) -> Vec<u8> {
    let document = presence(inside);
    let one = Contribution { scope: "a", document: document.as_bytes(), ..Contribution::default() };
    compose_view(View::Presentity(Timestamp(0)), ALICE, &[one], true).document.to_vec()
}

fn text(document: &[u8]) -> &str {
    std::str::from_utf8(document).unwrap()
}

/// All services, persons and devices, with these attributes.
fn with(attributes: AttributeList) -> Permissions {
    Permissions { attributes: Granted::Only(attributes), ..Permissions::everything() }
}

fn named(attributes: &[PresenceAttribute]) -> Permissions {
    with(AttributeList { named: attributes.iter().copied().collect(), ..AttributeList::default() })
}

#[test]
fn with_every_permission_the_document_stays_as_it_is() {
    let document = composed("<tuple id='t'/><x:a>&#65;</x:a>");

    assert_eq!(Permissions::everything().filter(&document), document);
    assert_eq!(Permissions::everything().filter(b"no document"), b"no document");
}

#[test]
fn without_permissions_a_presentity_looks_as_if_it_were_offline() {
    let document = composed("<tuple id='t'><status><basic>open</basic></status></tuple><note>n</note>");

    assert_eq!(text(&Permissions::default().filter(&document)), EMPTY);
    let offline = compose(ALICE, &[], false).document;
    assert_eq!(text(&named(&[]).filter(&offline)), EMPTY);
    let nothing = Permissions::default().filter(b"no document");
    assert_eq!(text(&nothing), EMPTY.replace(ALICE, ""));
}

#[test]
fn the_watcher_of_rfc_5025_section_6() {
    let ruleset = Ruleset::parse(RFC_5025.as_bytes()).unwrap();
    let document = composed(
        "<tuple id='sip'><status><basic>open</basic><x:s/></status><r:class>c</r:class><contact>sip:a@lab.test</contact>\
         <note>n</note><timestamp>2026-11-21T02:26:30Z</timestamp></tuple>\
         <tuple id='tel'><status><basic>open</basic></status><contact>tel:+1</contact></tuple>\
         <tuple id='mail'><status><basic>closed</basic></status><contact>mailto:a@lab.test</contact></tuple><note>n</note>\
         <d:person id='p'><r:activities><r:away/></r:activities><r:mood><r:sad/></r:mood>\
         <r:user-input idle-threshold='600' last-input='2026-11-21T02:26:30Z'>idle</r:user-input>\
         <foo xmlns='urn:vendor-specific:foo-namespace'>f</foo><bar xmlns='urn:vendor-specific:foo-namespace'>b</bar></d:person>\
         <d:device id='d'><d:deviceID>urn:x:1</d:deviceID></d:device>",
    );

    let seen = ruleset.rules()[0].shows.filter(&document);

    let expected = "<tuple id=\"sip\"><status><basic>open</basic></status><contact>sip:a@lab.test</contact>\
                    <timestamp>2026-11-21T02:26:30Z</timestamp></tuple>\n\
                    <tuple id=\"mail\"><status><basic>closed</basic></status><contact>mailto:a@lab.test</contact></tuple>\n\
                    <dm:person id=\"p\"><rpid:activities><rpid:away/></rpid:activities><vedette:status>away</vedette:status>\
                    <rpid:user-input>idle</rpid:user-input><foo xmlns='urn:vendor-specific:foo-namespace'>f</foo></dm:person>\n\
                    </presence>\n";
    let (_, inside) = text(&seen).split_once("entity=\"sip:alice@lab.test\">\n").unwrap();
    assert_eq!(inside, expected);
}

#[test]
fn occurrences_are_selected_by_each_of_their_traits() {
    let document = composed(
        "<tuple id='one'><status><basic>open</basic></status><r:class>biz</r:class><contact>sip:a@lab.test</contact></tuple>\
         <tuple id='two'><status><basic>open</basic></status><r:class>Biz</r:class><contact>im:a@lab.test</contact></tuple>\
         <d:person id='three'><r:class>biz</r:class><d:note>n</d:note></d:person>\
         <d:device id='four'><r:class>biz</r:class><d:deviceID>urn:uuid:A</d:deviceID></d:device>",
    );
    for (name, value, ids) in [
        ("class", "biz", &["one", "three", "four"][..]),
        ("occurrence-id", "two", &["two"]),
        ("occurrence-id", "three", &["three"]),
        ("deviceID", "urn:uuid:a", &["four"]),
        ("service-uri", "sip:%61@LAB.test", &["one"]),
        ("service-uri-scheme", "IM", &["two"]),
        ("service-uri-scheme", "tel", &[]),
    ] {
        let listed = Granted::Only(Occurrence::parse(name, value).into_iter().collect());
        let (services, persons, devices) = (listed.clone(), listed.clone(), listed);
        let seen = Permissions { services, persons, devices, ..Permissions::everything() }.filter(&document);
        for id in ["one", "two", "three", "four"] {
            let is_seen = text(&seen).contains(&format!(" id=\"{id}\""));
            assert_eq!(is_seen, ids.contains(&id), "{name} {value} {id}: {}", text(&seen));
        }
        let has_service = ids.iter().any(|id| matches!(*id, "one" | "two"));
        assert_eq!(text(&seen).contains(NO_SERVICE), !has_service, "{}", text(&seen));
    }
}

#[test]
fn user_input_is_shown_with_the_permitted_attributes() {
    let document = composed(
        "<d:person id='p'><r:user-input idle-threshold='600' last-input='2026-11-21T02:26:30Z' id='u'>idle</r:user-input></d:person>",
    );
    for (level, expected) in [
        (UserInput::Hidden, None),
        (UserInput::Bare, Some("<rpid:user-input>")),
        (UserInput::Thresholds, Some("<rpid:user-input idle-threshold=\"600\">")),
        (
            UserInput::Full,
            Some("<rpid:user-input idle-threshold=\"600\" last-input=\"2026-11-21T02:26:30Z\" id=\"u\">"),
        ),
    ] {
        let seen = with(AttributeList { user_input: level, ..AttributeList::default() }).filter(&document);
        assert_eq!(text(&seen).contains("user-input"), expected.is_some(), "{}", text(&seen));
        assert!(text(&seen).contains(expected.unwrap_or_default()), "{}", text(&seen));
    }
}

/// Composes a status that a person chose, with the phone that they use.
fn chosen(status: Status, comment: Option<&str>, has_phone: bool) -> Vec<u8> {
    let phone = presence(
        "<tuple id='phone'><status><basic>open</basic></status><contact>sip:1@lab.test</contact></tuple>",
    );
    let status = Status::document(Some(status), ALICE, comment, &[]);
    let choice = Contribution { scope: "api", newest: 1, document: &status, origin: SourceOrigin::Device };
    let phone = Contribution { scope: "phone", document: phone.as_bytes(), ..Contribution::default() };
    let sources = [choice, phone];
    compose(ALICE, if has_phone { &sources } else { &sources[..1] }, true).document.to_vec()
}

#[test]
fn without_activities_a_watcher_sees_only_whether_a_call_makes_sense() {
    use Status::*;
    let open = [Available, Ringing, OnThePhone, InConference, Custom, Away];
    for permissions in [named(&[]), named(&[PresenceAttribute::Note, PresenceAttribute::Mood])] {
        for has_phone in [false, true] {
            let seen = |status| permissions.filter(&chosen(status, None, has_phone));
            for status in open {
                assert_eq!(text(&seen(status)), text(&seen(Available)), "{status:?}");
            }
            for status in [Chat, DoNotDisturb] {
                let seen = seen(status);
                assert!(!text(&seen).contains("open") && !text(&seen).contains("xmlns:"), "{}", text(&seen));
            }
        }
        let seen = |status| permissions.filter(&chosen(status, None, false));
        assert_eq!(text(&seen(DoNotDisturb)), text(&seen(Unreachable)));
    }
}

#[test]
fn without_activities_a_call_changes_no_byte() {
    let phone = presence(
        "<tuple id='phone'><status><basic>open</basic></status><contact>sip:1@lab.test</contact></tuple>",
    );
    let status = |status| Status::document(Some(status), ALICE, None, &[]);
    let call = status(Status::OnThePhone);
    let call = Contribution { scope: "calls", newest: 1, document: &call, origin: SourceOrigin::Program };
    let only_sip = Granted::Only([Occurrence::ServiceUriScheme("sip".into())].into());
    let rules = [named(&[]), Permissions { services: only_sip, ..named(&[]) }];

    for other in
        [presence("").into_bytes(), phone.into_bytes(), status(Status::Available), status(Status::Away)]
    {
        let other = Contribution { scope: "other", document: &other, ..Contribution::default() };
        for permissions in &rules {
            let seen = |sources: &[Contribution]| permissions.filter(&compose(ALICE, sources, true).document);

            assert_eq!(text(&seen(&[other, call])), text(&seen(&[other])));
            assert!(text(&seen(&[other])).contains("open"));
        }
    }
}

#[test]
fn a_comment_is_a_note_without_the_name_of_the_status() {
    for (status, comment, note) in [
        (Status::DoNotDisturb, "till 3", "<dm:note>till 3</dm:note>"),
        (Status::OnThePhone, "Ringing: Busy: till 3 ", "<dm:note>till 3</dm:note>"),
        (Status::Away, "Back: soon", "<dm:note>Back: soon</dm:note>"),
    ] {
        let document = chosen(status, Some(comment), false);

        let seen = named(&[PresenceAttribute::Note]).filter(&document);
        let notes = text(&seen).matches("note>").count();
        assert!(text(&seen).contains(note) && notes == 4, "{}", text(&seen));

        let seen = named(&[PresenceAttribute::Activities]).filter(&document);
        assert!(text(&seen).contains("<vedette:status>") && !text(&seen).contains("note"), "{}", text(&seen));
    }
}

#[test]
fn digiums_extension_needs_the_permission_for_activities() {
    let document = composed(
        "<tuple id='t'><status><basic>open</basic></status></tuple><tuple id='digium-presence'>\
         <status><digium_presence xmlns='urn:digium:presence' type='dnd' subtype='s'/></status></tuple>",
    );
    let rendered = presence(
        "<tuple id='digium-presence'><status><digium_presence xmlns='urn:digium:presence' type='dnd'/></status></tuple>",
    );

    let seen = named(&[]).filter(&document);

    assert!(!text(&seen).contains("dnd") && !text(&seen).contains("digium_"), "{}", text(&seen));
    assert!(text(&named(&[PresenceAttribute::Activities]).filter(&document)).contains("type='dnd'"));
    assert_eq!(text(&named(&[]).filter(rendered.as_bytes())), EMPTY);
}

/// An element, a text in it that occurs nowhere else, and whether that is permitted.
type Secret = (&'static str, &'static str, fn(&Permissions) -> bool);

fn list(permissions: &Permissions) -> AttributeList {
    match &permissions.attributes {
        Granted::Only(list) => list.clone(),
        Granted::All => AttributeList {
            named: ATTRIBUTES.into(),
            user_input: UserInput::Full,
            unknown: UNKNOWN.iter().map(|(one, other)| (one.to_string(), other.to_string())).collect(),
        },
    }
}

const ATTRIBUTES: [PresenceAttribute; 12] = {
    use PresenceAttribute::*;
    [
        Activities,
        Class,
        DeviceId,
        Mood,
        Note,
        PlaceIs,
        PlaceType,
        Privacy,
        Relationship,
        Sphere,
        StatusIcon,
        TimeOffset,
    ]
};

const UNKNOWN: [(&str, &str); 5] = [
    ("urn:x", "a"),
    ("urn:x", "b"),
    ("urn:ietf:params:xml:ns:pidf:cipid", "display-name"),
    ("urn:ietf:params:xml:ns:pidf:rpid", "note"),
    // Has a permission of its own, so that this one has no effect.
    ("urn:ietf:params:xml:ns:pidf:rpid", "mood"),
];

#[rustfmt::skip]
const SECRETS: &[Secret] = &[
    ("<r:activities><r:other>s00</r:other></r:activities>", "s00", |p| p.shows_activities()),
    ("<r:activities><r:note>s01</r:note></r:activities>", "s01", |p| p.shows_activities()),
    ("<v:status>away</v:status>", "vedette", |p| p.shows_activities()),
    ("<r:class>s02</r:class>", "s02", |p| p.shows_attribute(PresenceAttribute::Class)),
    ("<r:mood><r:other>s03</r:other></r:mood>", "s03", |p| p.shows_attribute(PresenceAttribute::Mood)),
    ("<r:place-is><r:note>s04</r:note><r:audio><r:ok/></r:audio></r:place-is>", "s04", |p| p.shows_attribute(PresenceAttribute::PlaceIs)),
    ("<r:place-type><x:s05/></r:place-type>", "s05", |p| p.shows_attribute(PresenceAttribute::PlaceType)),
    ("<r:privacy from='2026-11-21T02:26:06Z'><r:audio/></r:privacy>", "02:26:06", |p| p.shows_attribute(PresenceAttribute::Privacy)),
    ("<r:relationship><r:other>s07</r:other></r:relationship>", "s07", |p| p.shows_attribute(PresenceAttribute::Relationship)),
    ("<r:sphere><x:s08/></r:sphere>", "s08", |p| p.shows_attribute(PresenceAttribute::Sphere)),
    ("<r:status-icon>http://s09/</r:status-icon>", "s09", |p| p.shows_attribute(PresenceAttribute::StatusIcon)),
    ("<r:time-offset description='s10'>60</r:time-offset>", "s10", |p| p.shows_attribute(PresenceAttribute::TimeOffset)),
    ("<r:user-input idle-threshold='111'>idle</r:user-input>", "idle<", |p| list(p).user_input >= UserInput::Bare),
    ("<r:user-input idle-threshold='111'>idle</r:user-input>", "111", |p| list(p).user_input >= UserInput::Thresholds),
    ("<r:user-input last-input='2026-11-21T02:26:12Z'>active</r:user-input>", "02:26:12", |p| list(p).user_input == UserInput::Full),
    ("<d:note>s13</d:note>", "s13", |p| p.shows_attribute(PresenceAttribute::Note)),
    ("<note>s14</note>", "s14", |p| p.shows_attribute(PresenceAttribute::Note)),
    ("<x:a s15=''/>", "s15", |p| list(p).unknown.iter().any(|(_, name)| name == "a")),
    ("<x:b><x:a>s16</x:a></x:b>", "s16", |p| list(p).unknown.iter().any(|(_, name)| name == "b")),
    ("<x:a><r:mood><r:other>s17</r:other></r:mood></x:a>", "s17", |p| p.shows_attribute(PresenceAttribute::Mood)),
    ("<x:a><v:status>s18</v:status></x:a>", "s18", |p| p.shows_activities()),
    ("<x:a><g:geopriv xmlns:g='urn:ietf:params:xml:ns:pidf:geopriv10'>s19</g:geopriv></x:a>", "s19", |p| p.location),
    ("<g:geopriv xmlns:g='urn:ietf:params:xml:ns:pidf:geopriv10'>s20</g:geopriv>", "s20", |p| p.location),
    ("<c:display-name xmlns:c='urn:ietf:params:xml:ns:pidf:cipid'>s21</c:display-name>", "s21", |p| list(p).unknown.iter().any(|(_, name)| name == "display-name")),
    ("<c:card xmlns:c='urn:ietf:params:xml:ns:pidf:cipid'>http://s22/</c:card>", "s22", |p| p.attributes.is_all()),
    ("<status><basic>open</basic><x:a>s23</x:a></status>", "s23", |p| list(p).unknown.iter().any(|(_, name)| name == "a")),
    // The compositor makes a note of this comment.
    ("<status><x:digium_presence type='xa'>s24</x:digium_presence></status>", "s24", |p| p.shows_activities() || p.shows_attribute(PresenceAttribute::Note)),
    ("<r:mood><x:a><r:activities><r:other>s25</r:other></r:activities></x:a></r:mood>", "s25", |p| p.shows_activities()),
    ("<r:note>s26</r:note>", "s26", |p| list(p).unknown.iter().any(|(_, name)| name == "note")),
];

const CLASS: &str = "s02";

fn granted() -> impl Strategy<Value = Granted<BTreeSet<Occurrence>>> {
    let occurrence = select(vec![
        Occurrence::Id("i0".into()),
        Occurrence::Id("i1".into()),
        Occurrence::Id(NO_SERVICE.into()),
        Occurrence::Class(CLASS.into()),
        Occurrence::DeviceId("urn:x:1".into()),
        Occurrence::ServiceUriScheme("sip".into()),
    ]);
    prop_oneof![Just(Granted::All), btree_set(occurrence, 0..3).prop_map(Granted::Only)]
}

fn permissions() -> impl Strategy<Value = Permissions> {
    let levels = select(vec![UserInput::Hidden, UserInput::Bare, UserInput::Thresholds, UserInput::Full]);
    let named = subsequence(ATTRIBUTES.to_vec(), 0..=ATTRIBUTES.len());
    let unknown = subsequence(UNKNOWN.to_vec(), 0..=UNKNOWN.len());
    let listed = (named, levels, unknown).prop_map(|(named, user_input, unknown)| {
        let unknown = unknown.into_iter().map(|(one, other)| (one.into(), other.into())).collect();
        Granted::Only(AttributeList { named: named.into_iter().collect(), user_input, unknown })
    });
    let attributes = prop_oneof![1 => Just(Granted::All), 6 => listed];
    (granted(), granted(), granted(), attributes, any::<bool>()).prop_map(
        |(services, persons, devices, attributes, location)| Permissions {
            services,
            persons,
            devices,
            attributes,
            location,
        },
    )
}

fn document() -> impl Strategy<Value = String> {
    let names = select(vec!["tuple", "tuple", "d:person", "d:device", ""]);
    let parts = vec(select(SECRETS), 0..6);
    vec((names, parts), 0..5).prop_map(|elements| {
        let element = |(at, (name, parts)): (usize, (&str, Vec<Secret>))| {
            let belongs = |part: &&str| name == "tuple" || !part.starts_with("<status>");
            let parts: String = parts.iter().map(|(part, ..)| *part).filter(belongs).collect();
            let id = format!("<d:deviceID>urn:x:{at}</d:deviceID>");
            let end = "<timestamp>2026-11-21T02:26:30Z</timestamp>";
            match name {
                "" => parts,
                "tuple" => {
                    format!("<tuple id='i{at}'>{parts}{id}<contact>sip:a@lab.test</contact>{end}</tuple>")
                }
                _ => format!("<{name} id='i{at}'>{parts}{id}{end}</{name}>"),
            }
        };
        elements.into_iter().enumerate().map(element).collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: test_inputs::cases(250, 2_000), rng_seed: RngSeed::Fixed(5025), ..ProptestConfig::default() })]

    #[test]
    fn nothing_is_shown_without_its_permission(document in document(), permissions in permissions()) {
        let document = composed(&document);
        prop_assume!(!permissions.is_everything());

        let seen = permissions.filter(&document);

        let parsed = Document::parse(&seen, &DocumentLimits::COMPOSED).unwrap();
        prop_assert!(parsed.tuples().any(|tuple| tuple.basic().is_some()));
        let mut of_services = parsed.tuples().flat_map(Tuple::extensions);
        let has_device_id = of_services.any(|element| element.is(Namespace::DataModel, "deviceID"));
        prop_assert!(!has_device_id || permissions.shows_attribute(PresenceAttribute::DeviceId));
        for (part, secret, is_permitted) in SECRETS {
            prop_assert!(!text(&seen).contains(secret) || is_permitted(&permissions), "{part} in {}", text(&seen));
        }
        if !permissions.shows_activities() {
            let status = summarize(&seen).status;
            prop_assert!(!status.is_some_and(Status::is_explicit), "{status:?} in {}", text(&seen));
        }
        let by_class = |granted: &Granted<BTreeSet<Occurrence>>| match granted {
            Granted::Only(listed) => listed.contains(&Occurrence::Class(CLASS.into())),
            Granted::All => false,
        };
        let is_class_hidden = !permissions.shows_attribute(PresenceAttribute::Class)
            && [&permissions.services, &permissions.persons, &permissions.devices].into_iter().any(by_class);
        if !is_class_hidden {
            let again = permissions.filter(&seen);
                prop_assert_eq!(text(&again), text(&seen));
        }
    }

    #[test]
    fn what_is_permitted_stays(document in document()) {
        let document = composed(&document);
        // A person with nothing but a timestamp is left out.
        prop_assume!(!text(&document).contains("\"><dm:timestamp>"));
        // Everything is listed, but not all.
        let mut listed = list(&Permissions::everything());
        listed.unknown.insert(("urn:ietf:params:xml:ns:pidf:cipid".into(), "card".into()));
        let permissions = Permissions { location: true, ..with(listed) };

        let seen = permissions.filter(&document);
            prop_assert_eq!(text(&seen), text(&document));
    }
}
