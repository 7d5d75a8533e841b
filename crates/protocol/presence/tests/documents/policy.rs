//! Examples of the composition policy: the source of the notes, and the first tuple.

use presence::compositor::{Composed, Contribution, SourceOrigin, compose};
use presence::document_summary::summarize;
use presence::format::pidf::{Basic, Document, DocumentLimits};
use presence::status::{AltContact, Status};

use crate::support::{ENTITY, assert_valid, composed_of};

fn presence(inside: &str) -> String {
    format!(
        "<presence xmlns='urn:ietf:params:xml:ns:pidf' xmlns:dm='urn:ietf:params:xml:ns:pidf:data-model' \
         xmlns:rpid='urn:ietf:params:xml:ns:pidf:rpid' xmlns:x='urn:x'>{inside}</presence>"
    )
}

fn tuple(id: &str, basic: &str, more: &str) -> String {
    format!("<tuple id='{id}'><status><basic>{basic}</basic></status>{more}</tuple>")
}

fn person(activities: &str, more: &str) -> String {
    format!("<dm:person id='p'><rpid:activities>{activities}</rpid:activities>{more}</dm:person>")
}

/// Composes documents with this content of their roots, each newer than the previous one.
fn composed(insides: &[&str], reachable: bool) -> Composed {
    let documents: Vec<String> = insides.iter().map(|inside| presence(inside)).collect();
    let documents: Vec<_> = documents.iter().map(|one| (SourceOrigin::Device, one.as_bytes())).collect();
    let composed = composed_of(&documents, reachable);
    assert_valid(&[(insides.concat(), composed.document.to_vec())]);
    composed
}

fn text(composed: &Composed) -> &str {
    std::str::from_utf8(&composed.document).unwrap()
}

/// Returns the ids of the tuples and whether they are open, in their order.
fn tuples(composed: &Composed) -> Vec<(String, Option<Basic>)> {
    let document = Document::parse(&composed.document, &DocumentLimits::default()).unwrap();
    document.tuples().map(|tuple| (tuple.id().unwrap().into_owned(), tuple.basic())).collect()
}

const OPEN: Option<Basic> = Some(Basic::Open);
const CLOSED: Option<Basic> = Some(Basic::Closed);

#[track_caller]
fn shows(composed: &Composed, expected: &[(&str, Option<Basic>)]) {
    let expected: Vec<_> = expected.iter().map(|(id, basic)| (id.to_string(), *basic)).collect();
    assert_eq!(tuples(composed), expected, "{}", text(composed));
}

#[test]
fn whose_status_it_is_gives_the_words_however_new_the_others_are() {
    let meeting = person("<rpid:meeting/><x:with who='Bob'/>", "<dm:note>till 3</dm:note><x:room>7</x:room>");
    let away = person(
        "<rpid:away/>",
        "<dm:note>gone</dm:note><x:room>none</x:room><rpid:mood><rpid:sad/></rpid:mood>",
    );

    let composed = composed(&[&meeting, &away], true);

    let expected = "<rpid:activities><rpid:meeting/><x:with xmlns:x=\"urn:x\" who='Bob'/></rpid:activities>\
                    <vedette:status>in-conference</vedette:status><rpid:mood><rpid:sad/></rpid:mood><x:room xmlns:x=\"urn:x\">7</x:room>\
                    <dm:note>till 3</dm:note><dm:note>gone</dm:note></dm:person>";
    assert!(text(&composed).contains(expected), "{}", text(&composed));
    assert_eq!((composed.status, composed.activities), (Status::InConference, vec!["meeting".to_owned()]));
}

#[test]
fn of_two_sources_with_the_same_status_the_newer_provides_the_note() {
    let composed = composed(&[&person("<rpid:vacation/>", ""), &person("<rpid:meal/>", "")], true);

    assert_eq!((composed.status, composed.activities), (Status::Away, vec!["meal".to_owned()]));
}

#[test]
fn a_status_in_another_vocabulary_is_also_written_in_rpid() {
    let digium = "<tuple id='digium-presence'><status><digium_presence type='dnd'>till 3</digium_presence>\
                  </status></tuple>";
    let snom = tuple("s", "open", "<note>In_A_Call</note>");

    let of_digium = composed(&[&tuple("t", "open", ""), digium], true);
    let of_snom = composed(&[&snom], true);

    let busy = "<rpid:activities><rpid:busy/></rpid:activities><vedette:status>donotdisturb</vedette:status>\
                <dm:note>Do not disturb: till 3</dm:note>";
    assert!(text(&of_digium).contains(busy), "{}", text(&of_digium));
    shows(&of_digium, &[("digium-presence", CLOSED), ("t", CLOSED)]);
    let calls = "<rpid:activities><rpid:on-the-phone/></rpid:activities><vedette:status>on-the-phone\
                 </vedette:status><dm:note>On the phone</dm:note>";
    assert!(text(&of_snom).contains(calls), "{}", text(&of_snom));
}

#[test]
fn a_busy_person_without_phones_is_not_shown_as_do_not_disturb() {
    let composed = composed(&[&tuple("t", "closed", ""), &person("<rpid:busy/>", "")], true);

    assert_eq!((composed.status, composed.basic), (Status::Occupied, Basic::Closed));
    assert_eq!(summarize(&composed.document).status, Some(Status::Occupied));
}

#[test]
fn a_person_who_chats_is_closed_for_calls_and_open_for_messages() {
    let chat = person("<rpid:other>chat</rpid:other>", "");
    let phone = tuple("phone", "open", "");
    let pager = tuple("pager", "open", "<contact>im:alice@lab.test</contact>");

    shows(&composed(&[&chat, &phone], false), &[("text", OPEN), ("phone", CLOSED)]);
    shows(&composed(&[&chat, &phone, &pager], false), &[("pager", OPEN), ("phone", CLOSED)]);
    shows(&composed(&[&chat, &pager], false), &[("pager", OPEN), ("voice", CLOSED)]);
    shows(&composed(&[&chat], true), &[("text", OPEN), ("reachability", CLOSED)]);
    shows(&composed(&[&chat], false), &[("reachability", CLOSED)]);
    let off = tuple("phone", "closed", "");
    shows(&composed(&[&chat, &off], true), &[("phone", CLOSED)]);
}

#[test]
fn the_service_of_the_source_that_decides_stands_before_its_equals() {
    let ringing = tuple("rings", "open", "<note>Ringing</note>");

    let composed = composed(&[&ringing, &tuple("newer", "open", ""), &tuple("off", "closed", "")], false);

    shows(&composed, &[("rings", OPEN), ("newer", OPEN), ("off", CLOSED)]);
    assert_eq!(composed.status, Status::Ringing);
}

#[test]
fn a_binding_counts_where_no_service_says_open_or_closed() {
    let silent = "<tuple id='silent'><status/></tuple>";

    shows(&composed(&[silent], true), &[("reachability", OPEN), ("silent", None)]);
    shows(&composed(&[silent], false), &[("reachability", CLOSED), ("silent", None)]);
    shows(&composed(&[&tuple("off", "closed", "")], true), &[("off", CLOSED)]);
    assert_eq!(composed(&[silent], true).status, Status::Available);
}

#[test]
fn do_not_disturb_is_not_shown_as_offline() {
    let dnd = person("<rpid:busy/>", "<dm:note>Dnd_All</dm:note>") + &tuple("t", "closed", "");

    let on = composed(&[&dnd, &tuple("other", "open", "<note>Available</note>")], true);
    let off = composed(&[&dnd, &tuple("other", "closed", "<note>Offline</note>")], false);

    for composed in [&on, &off] {
        shows(composed, &[("t", CLOSED), ("other", CLOSED)]);
        assert_eq!((composed.status, &composed.notes[0]), (Status::DoNotDisturb, &"Dnd_All".to_owned()));
    }
}

#[test]
fn unknown_elements_are_copied_unchanged() {
    let unknown = "<x:mood  level = '3'>\n<!-- why --><x:crossing-my-fingers/></x:mood>";
    let copied = unknown.replacen("<x:mood", "<x:mood xmlns:x=\"urn:x\"", 1);
    let phone = tuple("t", "open", unknown) + &person("<rpid:away/>", unknown);
    for status in Status::names().map(Status::parse) {
        let of_api = Status::document(status, ENTITY, None, &[]);
        let of_phone = presence(&phone);
        let contributions =
            [("api", 2, &of_api[..]), ("phone", 1, of_phone.as_bytes())].map(|(scope, newest, document)| {
                Contribution { scope, newest, document, ..Contribution::default() }
            });

        let composed = compose(ENTITY, &contributions, true);

        assert_eq!(text(&composed).matches(&copied).count(), 2, "{}", text(&composed));
    }
}

#[test]
fn a_full_page_contains_the_status() {
    let long = tuple("t", "open", &format!("<note>{}</note>", "n".repeat(30_000)));
    for name in Status::names() {
        let status = Status::parse(name);
        let of_api = Status::document(status, ENTITY, None, &[]);
        let of_phone = presence(&long);
        let contributions = [("api", &of_api[..]), ("phone", of_phone.as_bytes())]
            .map(|(scope, document)| Contribution { scope, newest: 1, document, ..Contribution::default() });

        let composed = compose(ENTITY, &contributions, true);
        let again =
            compose(ENTITY, &[Contribution { document: &composed.document, ..contributions[0] }], false);

        let expected = status.filter(|status| *status != Status::Unreachable).or(Some(Status::Available));
        assert_eq!(
            (summarize(&composed.document).status, Some(composed.status)),
            (expected, expected),
            "{name}"
        );
        assert_eq!(again.document, composed.document, "{name}");
    }
}

/// A source with its status and contacts.
type Program<'c> = (SourceOrigin, Option<Status>, &'c [(&'c str, u32)]);

/// Composes the documents of programs for a status and contacts, each newer than the previous one, with an older
/// phone.
fn beside_a_phone(phone: &str, programs: &[Program], reachable: bool) -> Composed {
    let of_programs = programs.iter().map(|(origin, status, contacts)| {
        let contacts = AltContact::list(contacts.iter().copied()).unwrap();
        (*origin, Status::document(*status, ENTITY, None, &contacts))
    });
    let of_phone = (!phone.is_empty()).then(|| (SourceOrigin::Device, presence(phone).into_bytes()));
    let documents: Vec<_> = of_phone.into_iter().chain(of_programs).collect();
    let documents: Vec<_> = documents.iter().map(|(origin, one)| (*origin, one.as_slice())).collect();
    let composed = composed_of(&documents, reachable);
    assert_valid(&[(format!("{phone} {programs:?}"), composed.document.to_vec())]);
    assert_eq!(summarize(&composed.document).status, Some(composed.status), "{}", text(&composed));
    composed
}

#[test]
fn the_choice_unreachable_hides_phones_and_calendars() {
    let phone = tuple("phone", "open", "<note>Forwarded</note>") + &person("<rpid:away/>", "");
    let calendar = (SourceOrigin::Program, Some(Status::InConference), &[][..]);

    let composed =
        beside_a_phone(&phone, &[(SourceOrigin::Person, Some(Status::Unreachable), &[]), calendar], true);

    shows(&composed, &[("status", CLOSED)]);
    assert_eq!((composed.status, composed.notes), (Status::Unreachable, vec!["Offline".to_owned()]));
}

#[test]
fn a_chosen_status_outweighs_what_devices_publish_except_calls_and_do_not_disturb() {
    let chosen = |status, phone: &str| {
        beside_a_phone(phone, &[(SourceOrigin::Person, Some(status), &[])], true).status
    };
    let meeting = tuple("t", "open", "") + &person("<rpid:meeting/>", "");
    let call = tuple("t", "open", "") + &person("<rpid:on-the-phone/>", "");
    let dnd = tuple("t", "closed", "") + &person("<rpid:busy/>", "");

    for status in [Status::Away, Status::Chat, Status::Custom, Status::Unreachable] {
        assert_eq!(chosen(status, &meeting), status);
        assert_eq!(chosen(status, &call), Status::OnThePhone, "{status:?}");
        assert_eq!(chosen(status, &dnd), Status::DoNotDisturb, "{status:?}");
    }
    assert_eq!(chosen(Status::DoNotDisturb, &call), Status::DoNotDisturb);
    assert_eq!(chosen(Status::Available, &meeting), Status::InConference);
}

#[test]
fn of_several_choices_the_last_one_holds_and_available_lifts_them() {
    let phone = tuple("phone", "open", "");
    let chosen = |statuses: &[Status]| {
        let choices: Vec<_> =
            statuses.iter().map(|status| (SourceOrigin::Person, Some(*status), &[][..])).collect();
        beside_a_phone(&phone, &choices, true).status
    };

    assert_eq!(chosen(&[Status::DoNotDisturb, Status::Unreachable]), Status::Unreachable);
    assert_eq!(chosen(&[Status::Unreachable, Status::Away]), Status::Away);
    assert_eq!(chosen(&[Status::DoNotDisturb, Status::Available]), Status::Available);
}

#[test]
fn what_a_person_chooses_during_a_meeting_outweighs_it_until_the_next_one() {
    let statuses = |sources: &[(SourceOrigin, Status)]| {
        let sources: Vec<_> =
            sources.iter().map(|(origin, status)| (*origin, Some(*status), &[][..])).collect();
        let composed = beside_a_phone(&tuple("phone", "open", ""), &sources, true);
        (composed.status, composed.activities.len())
    };
    let (calendar, person) = (SourceOrigin::Calendar, SourceOrigin::Person);

    for meeting in [Status::DoNotDisturb, Status::InConference] {
        assert_eq!(statuses(&[(calendar, meeting), (person, Status::Available)]), (Status::Available, 0));
        assert_eq!(statuses(&[(calendar, meeting), (person, Status::Away)]).0, Status::Away);
        assert_eq!(statuses(&[(person, Status::Available), (calendar, meeting)]).0, meeting);
    }
}

#[test]
fn available_can_be_chosen_without_a_service_to_be_reached_at() {
    let dnd = Status::document(Some(Status::DoNotDisturb), ENTITY, None, &[]);
    let lifted = Status::lifted(ENTITY);
    let composed = |reachable| {
        let choices = [("portal", 1, &dnd), ("feature-code", 2, &lifted)];
        let choices = choices.map(|(scope, newest, document)| Contribution {
            scope,
            newest,
            document,
            origin: SourceOrigin::Person,
        });
        compose(ENTITY, &choices, reachable)
    };

    assert_eq!(composed(true).document, compose(ENTITY, &[], true).document);
    assert_eq!(composed(false).document, compose(ENTITY, &[], false).document);
}

#[test]
fn a_program_that_reports_unreachable_hides_no_phone() {
    let calendar = (SourceOrigin::Program, Some(Status::Unreachable), &[][..]);

    let composed = beside_a_phone(&tuple("phone", "open", ""), &[calendar], true);

    shows(&composed, &[("phone", OPEN), ("status", CLOSED)]);
    assert_eq!(composed.status, Status::Available);
}

#[test]
fn another_number_is_listed_beside_the_registered_phone_by_priority() {
    fn contacts<'c>(contacts: &'c [(&'c str, u32)]) -> [Program<'c>; 1] {
        [(SourceOrigin::Person, None, contacts)]
    }
    let shown = |priority, reachable| {
        tuples(&beside_a_phone("", &contacts(&[("tel:+4930123456", priority)]), reachable))
            .into_iter()
            .map(|(id, basic)| (id, basic.unwrap()))
            .collect::<Vec<_>>()
    };
    let open = |ids: &[&str]| ids.iter().map(|id| (id.to_string(), Basic::Open)).collect::<Vec<_>>();

    assert_eq!(shown(0, true), open(&["reachability", "contact1"]));
    assert_eq!(shown(800, true), open(&["contact1", "reachability"]));
    assert_eq!(shown(800, false), open(&["contact1"]));
    let phone = tuple("phone", "open", "<contact priority='0.9'>sip:alice@192.0.2.7</contact>");
    let both = beside_a_phone(&phone, &contacts(&[("tel:1", 1000), ("tel:2", 500)]), true);
    shows(&both, &[("contact1", OPEN), ("phone", OPEN), ("contact2", OPEN)]);
}

#[test]
fn a_status_is_named_for_programs_beside_the_note() {
    for name in Status::names() {
        let status = Status::parse(name).unwrap();
        let composed = beside_a_phone("", &[(SourceOrigin::Program, Some(status), &[])], true);

        let element = format!("<vedette:status>{name}</vedette:status>");
        let has_one = status < Status::Available;
        assert_eq!(text(&composed).contains(&element), has_one, "{}", text(&composed));
    }
    let named = "<dm:person id='p'><v:status xmlns:v='urn:vedette:presence'> Ringing </v:status></dm:person>";
    assert_eq!(composed(&[named], true).status, Status::Ringing);
}
