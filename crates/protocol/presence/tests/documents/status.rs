//! Presence, lamps and calls follow one decision about the status.

use presence::compositor::other_forms::xpidf;
use presence::compositor::{Composed, Contribution, SourceOrigin, View};
use presence::document_summary::summarize;
use presence::format::dialog_info::DialogState;
use presence::format::pidf::Basic;
use presence::package::{self, EventState};
use presence::status::{Status, without_pbx_words};

use crate::support::ENTITY;

const CALL: &str = "<dialog-info xmlns='urn:ietf:params:xml:ns:dialog-info' version='0' state='full' \
    entity='sip:alice@lab.test'><dialog id='1'><state>confirmed</state></dialog></dialog-info>";

/// The package, the origin and the document of a source.
type Source = (&'static str, SourceOrigin, Vec<u8>);

#[test]
fn the_lamp_is_lit_exactly_if_presence_shows_a_call() {
    let statuses =
        || Status::names().filter_map(Status::parse).filter(|status| *status != Status::DoNotDisturb);
    for (chosen, published) in statuses().flat_map(|chosen| statuses().map(move |other| (chosen, other))) {
        for has_call in [false, true] {
            let mut sources =
                vec![stated(SourceOrigin::Person, chosen), stated(SourceOrigin::Device, published)];
            sources.extend(has_call.then(call));

            let shown = composed("presence", &sources, true).status;

            let shows_call = shown.dialog().is_some_and(|state| state != DialogState::Terminated);
            assert_eq!(is_lit(&sources), shows_call, "{chosen:?}, {published:?}, {has_call}: {shown:?}");
        }
    }
}

#[test]
fn do_not_disturb_does_not_hide_a_call_from_the_lamp() {
    let dnd = || stated(SourceOrigin::Person, Status::DoNotDisturb);

    assert!(!is_lit(&[dnd()]));
    assert!(is_lit(&[dnd(), call()]) && is_lit(&[dnd(), stated(SourceOrigin::Program, Status::OnThePhone)]));
}

#[test]
fn a_softphone_that_is_set_to_busy_has_no_call() {
    let busy = "<presence xmlns='urn:ietf:params:xml:ns:pidf' xmlns:dm='urn:ietf:params:xml:ns:pidf:data-model' \
        xmlns:rpid='urn:ietf:params:xml:ns:pidf:rpid' entity='sip:alice@lab.test'>\
        <tuple id='t'><status><basic>open</basic></status></tuple>\
        <dm:person id='p'><rpid:activities><rpid:busy/></rpid:activities></dm:person></presence>";
    let sources = [("presence", SourceOrigin::Device, busy.into())];

    let shown = composed("presence", &sources, true);

    assert_eq!((shown.status, shown.status_for_calls), (Status::Occupied, Status::Available));
    assert_eq!(shown.activities, ["busy"]);
    assert!(!is_lit(&sources));
}

#[test]
fn the_choice_available_does_not_stand_in_for_a_phone() {
    let available = Status::document(Some(Status::Available), ENTITY, Some("at my desk"), &[]);
    let chosen = ("presence", SourceOrigin::Person, available.clone());
    let shown = |sources: &[Source], is_reachable| {
        let shown = composed("presence", sources, is_reachable);
        (shown.basic, shown.notes[0].clone())
    };
    let (open, closed) =
        ((Basic::Open, "Available: at my desk".to_owned()), (Basic::Closed, "Offline".to_owned()));

    assert_eq!(shown(&[stated(SourceOrigin::Person, Status::Away), chosen.clone()], false), closed);
    assert_eq!(shown(&[stated(SourceOrigin::Device, Status::Unreachable), chosen.clone()], true), closed);
    assert_eq!(shown(&[stated(SourceOrigin::Device, Status::Available), chosen.clone()], false), open);
    assert_eq!(shown(&[chosen], true), open);
    assert_eq!(
        shown(&[("presence", SourceOrigin::Program, available)], false),
        open,
        "a PBX knows the phones"
    );
}

#[test]
fn calls_follow_the_shown_status_apart_from_calls_and_meetings() {
    let (person, device) =
        (|status| stated(SourceOrigin::Person, status), |status| stated(SourceOrigin::Device, status));
    for (sources, is_reachable, expected) in [
        (vec![], true, Status::Available),
        (vec![], false, Status::Unreachable),
        (vec![call()], false, Status::Available),
        (vec![device(Status::Away), call()], true, Status::Away),
        (
            vec![device(Status::Away), stated(SourceOrigin::Calendar, Status::InConference)],
            true,
            Status::Away,
        ),
        (vec![person(Status::Unreachable), call()], true, Status::Unreachable),
        (vec![person(Status::Away), device(Status::DoNotDisturb)], true, Status::DoNotDisturb),
        (vec![person(Status::InConference)], true, Status::InConference),
    ] {
        let shown = composed("presence", &sources, is_reachable);

        assert_eq!(shown.status_for_calls, expected, "{:?}", shown.status);
    }
}

#[test]
fn the_notes_of_asterisk_give_the_status_with_and_without_its_activities() {
    for (note, basic, activity, status, for_calls) in [
        ("Ready", "open", "", Status::Available, Status::Available),
        ("Ringing", "open", "on-the-phone", Status::Ringing, Status::Available),
        ("On the phone", "open", "on-the-phone", Status::OnThePhone, Status::Available),
        ("On hold", "open", "on-the-phone", Status::OnThePhone, Status::Available),
        ("Unavailable", "closed", "away", Status::Unreachable, Status::Unreachable),
    ] {
        for activity in ["", activity] {
            let sources = [of_asterisk(note, basic, activity)];

            let shown = composed("presence", &sources, false);

            assert_eq!((shown.status, shown.status_for_calls), (status, for_calls), "{note} {activity}");
            assert_eq!(is_lit(&sources), matches!(status, Status::Ringing | Status::OnThePhone), "{note}");
            let text = String::from_utf8_lossy(&shown.document);
            assert!(!text.contains("sip:199@") && !text.contains("away"), "{text}");
        }
    }
}

#[test]
fn a_user_who_is_registered_only_at_a_pbx_can_choose_available() {
    let sources = [of_asterisk("Ready", "open", ""), stated(SourceOrigin::Person, Status::Available)];

    let shown = composed("presence", &sources, false);

    assert_eq!((shown.status_for_calls, &*shown.notes[0]), (Status::Available, "Available"));
}

#[test]
fn the_notes_of_freeswitch_give_the_status_and_never_the_other_party() {
    let in_call = "<rpid:activities><rpid:on-the-phone/></rpid:activities>";
    for (note, basic, activities, status, kept) in [
        ("Ring", "open", in_call, Status::Ringing, Some("Ringing")),
        ("Ring 0301234", "open", in_call, Status::Ringing, Some("Ringing")),
        ("Call 0301234", "open", in_call, Status::OnThePhone, Some("On the phone")),
        ("Talk 0301234", "open", in_call, Status::OnThePhone, Some("On the phone")),
        ("Hold 0301234", "open", in_call, Status::OnThePhone, Some("On the phone")),
        ("Talk 0301234", "open", "", Status::OnThePhone, Some("On the phone")),
        ("Call me later", "open", "", Status::Available, Some("Call me later")),
        ("Empty", "open", "", Status::Available, None),
        ("Unregistered", "closed", "", Status::Unreachable, None),
    ] {
        let sent = format!(
            "<presence xmlns='urn:ietf:params:xml:ns:pidf' xmlns:dm='urn:ietf:params:xml:ns:pidf:data-model' \
             xmlns:rpid='urn:ietf:params:xml:ns:pidf:rpid' entity='{ENTITY}'><tuple id='t'><status><basic>{basic}</basic>\
             </status></tuple><dm:person id='p06360c4a'>{activities}<dm:note>{note}</dm:note></dm:person></presence>"
        );

        let stored = summarize(&without_pbx_words(sent.into()));

        assert_eq!((stored.status, stored.note.as_deref()), (Some(status), kept), "{note}");
    }
}

#[test]
fn only_an_unreachable_user_is_offline_on_a_buddy_key() {
    for status in Status::names().filter_map(Status::parse) {
        let shown = xpidf(ENTITY, &composed("presence", &[stated(SourceOrigin::Person, status)], true));

        let is_offline = String::from_utf8_lossy(&shown).contains("offline");
        assert_eq!(is_offline, status == Status::Unreachable, "{status:?}");
    }
}

#[test]
fn a_user_in_a_call_has_no_note_available() {
    let shown = composed("presence", &[stated(SourceOrigin::Program, Status::Available), call()], true);

    assert_eq!(shown.notes, ["On the phone"]);
}

/// Returns the document that Asterisk sends to its subscriber 199.
fn of_asterisk(note: &str, basic: &str, activity: &str) -> Source {
    let person = match activity {
        "" => String::new(),
        name => format!("<dm:person><rpid:activities><rpid:{name}/></rpid:activities></dm:person>"),
    };
    let document = format!(
        "<presence xmlns='urn:ietf:params:xml:ns:pidf' xmlns:dm='urn:ietf:params:xml:ns:pidf:data-model' \
         xmlns:rpid='urn:ietf:params:xml:ns:pidf:rpid' entity='sip:101@pbx.test'><note>{note}</note><tuple id='101'>\
         <status><basic>{basic}</basic></status><contact priority='1'>sip:199@pbx.test</contact></tuple>{person}</presence>"
    );
    ("presence", SourceOrigin::of_source("vedette-pbx:presence"), document.into())
}

fn stated(origin: SourceOrigin, status: Status) -> Source {
    ("presence", origin, Status::document(Some(status), ENTITY, None, &[]))
}

fn call() -> Source {
    ("dialog", SourceOrigin::Observed, CALL.into())
}

/// Composes sources of which each is newer than the previous one.
fn composed(package: &str, sources: &[Source], is_reachable: bool) -> Composed {
    let contributions =
        (0..).zip(["a", "b", "c"]).zip(sources).map(|((newest, scope), (event, origin, document))| {
            (*event, Contribution { scope, newest, document, origin: *origin })
        });
    let event_state = EventState {
        entity: ENTITY,
        contributions: contributions.collect(),
        is_reachable,
        ..EventState::default()
    };
    package::find(package).unwrap().compose(View::Watcher, &event_state)
}

fn is_lit(sources: &[Source]) -> bool {
    !String::from_utf8_lossy(&composed("dialog", sources, true).document).contains("terminated")
}
