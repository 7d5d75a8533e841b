//! The calls of a presentity as values, from all ways in which calls are reported.

use presence::call::{CallPhase, LiveCall};
use presence::compositor::{Contribution, SourceOrigin, View, dialogs};
use presence::format::dialog_info::{
    DialogInfo, Direction, MAX_CALLS, Selector, is_composed_idle, is_idle, merge, select, with_times,
    without_times,
};
use presence::format::pidf::DocumentLimits;
use presence::package::{self, EventState};
use presence::status::Status;
use presence::time::Timestamp;

use crate::support::ENTITY;

const HELD: &str = "<local><target uri='sip:a'><param pname='+sip.rendering' pval='no'/></target></local>";
const BOB: &str =
    "<remote><identity display='Bob'>sip:102@pbx</identity><target uri='sip:**alice@pbx'/></remote>";

#[test]
fn a_call_that_is_reported_in_three_ways_shows_once_with_all_that_is_known() {
    let by_link = with_times(&info(&dialog("ami", "early", "")), &[], Timestamp(7)).unwrap();
    let by_sip = info(&dialog("101", "early", BOB));
    let seen =
        info("<dialog id='o' call-id='c' local-tag='l' direction='recipient'><state>early</state></dialog>");
    let reports = [source("vedette-ami:a", &by_link), source("vedette-pbx:a", &by_sip), observed(&seen)];

    let [call]: [LiveCall; 1] = calls(&reports).try_into().unwrap();
    let lamp = dialogs::compose(View::Colleague { sees_remote: false }, ENTITY, &reports, &[], false);

    assert_eq!((call.phase, call.direction), (CallPhase::Ringing, Some(Direction::Recipient)));
    assert_eq!(call.since, Some(Timestamp(7)));
    assert!(!format!("{call:?}").contains("Bob"));
    let party = call.other_party.unwrap();
    assert_eq!((party.number(), &*party.name), ("102", "Bob"));
    let lamp = String::from_utf8_lossy(&lamp.document);
    assert!(lamp.contains("call-id=\"c\"") && lamp.contains("**alice") && !lamp.contains("since"), "{lamp}");
}

#[test]
fn a_user_who_dials_is_lit_without_a_pickup_whichever_way_reports_the_call() {
    let dials = info(&dialling("a"));
    let without_direction = info(&dialog("101", "early", BOB));
    let hint = info(&dialog("ami", "confirmed", ""));
    let published = Contribution { origin: SourceOrigin::Device, ..source("pbx", &dials) };
    for (case, reports) in [
        ("observed", vec![observed(&dials)]),
        ("published", vec![published]),
        ("notified by a PBX", vec![source("vedette-pbx:a", &dials)]),
        ("the leg of a switch", vec![source("vedette-ami:a", &dials)]),
        ("a hint of AMI", vec![source("vedette-ami:a", &hint), observed(&dials)]),
        (
            "only the dispatcher knows the direction",
            vec![source("vedette-pbx:a", &without_direction), observed(&dials)],
        ),
    ] {
        for sees_remote in [false, true] {
            let lamp = dialogs::compose(View::Colleague { sees_remote }, ENTITY, &reports, &[], false);

            let lamp = String::from_utf8_lossy(&lamp.document);
            assert!(lamp.contains(">confirmed<") && !lamp.contains("call-id"), "{case}: {lamp}");
            assert!(sees_remote || !lamp.contains("<remote>"), "{case}: {lamp}");
        }
        assert!(own_calls(&reports).contains(">early<"), "{case}");
    }
}

#[test]
fn a_forward_opens_a_user_whose_pbx_reports_no_phone_unless_the_user_has_chosen_to_be_offline() {
    let offline = Status::document(Some(Status::Unreachable), ENTITY, None, &[]);
    for (name, shown) in [("vedette-pbx:a", Status::Available), ("portal", Status::Unreachable)] {
        let event_state = EventState {
            entity: ENTITY,
            contributions: vec![(package::PRESENCE, source(name, &offline))],
            is_reachable_by_forward: true,
            ..EventState::default()
        };

        let composed = package::presence().compose(View::Watcher, &event_state);

        assert_eq!((composed.status, composed.status_for_calls), (shown, Status::Unreachable), "{name}");
    }
}

#[test]
fn a_call_that_the_user_dials_hides_no_call_that_rings() {
    let seen = info(&[dialling("dials"), identified("rings", "early", BOB)].concat());

    let lamp =
        dialogs::compose(View::Colleague { sees_remote: false }, ENTITY, &[observed(&seen)], &[], false);

    let lamp = String::from_utf8_lossy(&lamp.document);
    assert!(lamp.contains(">early<") && lamp.contains("call-id=\"rings\""), "{lamp}");
    assert_eq!(dialogs::status(&[observed(&seen)], &[]), Some(Status::Ringing));
}

#[test]
fn an_observed_party_is_added_to_one_call_only() {
    let by_sip = info(&[dialog("a", "confirmed", ""), dialog("b", "confirmed", HELD)].concat());
    let seen = info(&dialog("o", "confirmed", BOB));

    let calls = calls(&[source("vedette-pbx:a", &by_sip), observed(&seen)]);

    let shown: Vec<_> = calls.iter().map(|call| (call.phase, call.other_party.is_some())).collect();
    assert_eq!(shown, [(CallPhase::Talking, true), (CallPhase::Held, false)]);
}

#[test]
fn observed_calls_itemise_the_summary_of_a_pbx() {
    use CallPhase::{Held, Ringing, Talking};
    let talks = &*dialog("a", "confirmed", "");
    let holds = &*dialog("b", "confirmed", HELD);
    let rings = &*dialog("c", "early", BOB);
    let rings_too = &*dialog("d", "early", BOB);
    let dials = "<dialog id='e' direction='initiator'><state>early</state></dialog>";
    for (case, summary, seen, expected) in [
        ("dials", talks, vec![dials], vec![Ringing]),
        ("holds", talks, vec![holds], vec![Held]),
        ("is held", holds, vec![talks], vec![Talking]),
        ("call waiting", rings, vec![talks, rings], vec![Ringing, Talking]),
        ("consults", talks, vec![holds, talks], vec![Talking, Held]),
        ("two phones ring", rings, vec![rings, rings_too], vec![Ringing]),
        ("a phone at the PBX rings", rings, vec![talks], vec![Ringing, Talking]),
        ("the BYE was lost", "", vec![talks], vec![]),
    ] {
        let summary = info(summary);
        let seen = info(&seen.concat());

        let calls = calls(&[source("vedette-pbx:a", &summary), observed(&seen)]);

        assert_eq!(calls.iter().map(|call| call.phase).collect::<Vec<_>>(), expected, "{case}");
    }
}

#[test]
fn the_observed_caller_replaces_a_caller_whom_only_the_summary_of_a_pbx_still_names() {
    let summary = info(&dialog("101", "early", BOB));
    let seen =
        info(&dialog("o", "early", "<remote><identity display='Carol'>sip:103@pbx</identity></remote>"));

    let [call]: [LiveCall; 1] =
        calls(&[source("vedette-pbx:a", &summary), observed(&seen)]).try_into().unwrap();

    let party = call.other_party.unwrap();
    assert_eq!((party.number(), &*party.name), ("103", "Carol"));
}

#[test]
fn a_call_keeps_its_time_until_its_own_state_changes() {
    let talking = dialog("a", "confirmed", "");
    let mut stored = Vec::<u8>::new();
    for (now, dialogs, expected) in [
        (1, dialog("a", "early", ""), vec![1]),
        (2, talking.clone(), vec![2]),
        (3, talking.clone() + &dialog("b", "early", ""), vec![3, 2]),
        (4, talking, vec![2]),
        (5, dialog("a", "confirmed", HELD), vec![5]),
    ] {
        stored = with_times(&info(&dialogs), &[&stored[..]], Timestamp(now)).unwrap().to_vec();

        let times: Vec<_> = calls(&[observed(&stored)]).iter().map(|call| call.since.unwrap().0).collect();
        assert_eq!(times, expected);
        assert_eq!(without_times(&stored), info(&dialogs));
    }
}

#[test]
fn text_of_a_sender_is_not_taken_for_times() {
    let sent = [&info("<![CDATA[<!--since]]>")[..], &b"<!-- -->"[..]].concat();

    assert_eq!(without_times(&sent), sent);
}

#[test]
fn a_parking_slot_of_freeswitch_has_a_parked_call() {
    let slot = HELD.replace("sip:a", "sip:*5901@pbx;proto=park")
        + "<remote><identity display='park'>sip:*5901</identity></remote>";
    let stored = merge(None, &info(&dialog("*5901", "confirmed", &slot))).unwrap();

    let [call]: [LiveCall; 1] = calls(&[source("vedette-pbx:a", &stored)]).try_into().unwrap();

    assert_eq!((call.phase, call.other_party), (CallPhase::Parked, None));
}

#[test]
fn a_reported_status_is_a_call_and_a_chosen_status_is_not() {
    let busy = Status::document(Some(Status::OnThePhone), ENTITY, None, &[]);
    let since = Some(Timestamp(7));
    let calls = |name| dialogs::calls(&[], &[source(name, &busy)], |_| since);

    let talking = LiveCall { direction: None, phase: CallPhase::Talking, since, other_party: None };
    assert_eq!(calls("vedette-ami:a"), [talking]);
    assert!(calls("portal").is_empty());
}

#[test]
fn the_presence_of_a_pbx_does_not_outlast_its_dialog_on_the_lamp() {
    let busy = Status::document(Some(Status::OnThePhone), ENTITY, None, &[]);
    let ended = info(&dialog("a", "terminated", ""));
    let statuses = [source("vedette-pbx:a:presence", &busy)];
    let is_dark = |reports: &[Contribution]| {
        let document = dialogs::compose(View::Watcher, ENTITY, reports, &statuses, false).document;
        assert_eq!(is_composed_idle(&document), is_idle(&document));
        is_idle(&document)
    };

    assert!(is_dark(&[source("vedette-pbx:a:dialog", &ended)]));
    assert!(!is_dark(&[]));
}

#[test]
fn an_observed_call_ends_when_the_control_link_reports_an_idle_user() {
    let seen = info(&dialog("o", "confirmed", BOB));
    let calls = |status| {
        let reported = Status::document(Some(status), ENTITY, None, &[]);
        dialogs::calls(&[observed(&seen)], &[source("vedette-ami:a:presence", &reported)], |_| None)
    };

    assert!(calls(Status::OnThePhone)[0].other_party.is_some());
    assert!(calls(Status::Available).is_empty());
}

#[test]
fn the_number_of_calls_is_limited() {
    let many: Vec<_> = (0..50).map(|id: u32| dialog(&id.to_string(), "confirmed", "")).collect();

    assert_eq!(calls(&[observed(&info(&many.concat()))]).len(), MAX_CALLS);
}

#[test]
fn own_calls_have_the_identifiers_of_the_phone_whichever_way_reports_them() {
    let seen = info(&[identified("a", "confirmed", BOB), identified("b", "confirmed", HELD)].concat());
    let hint = info(&dialog("ami", "confirmed", ""));
    let legs = info(&[dialog("1", "confirmed", BOB), dialog("2", "confirmed", HELD)].concat());
    let other_leg = info(&identified("of-the-pbx", "confirmed", BOB));
    let published = Contribution { origin: SourceOrigin::Device, ..source("phone", &seen) };
    for (case, reports) in [
        ("observed", vec![observed(&seen)]),
        ("published", vec![published]),
        ("a hint of AMI", vec![source("vedette-ami:a", &hint), observed(&seen)]),
        ("the legs of a switch", vec![source("vedette-ami:a", &legs), observed(&seen)]),
        ("the lamp of a PBX", vec![source("vedette-pbx:a", &other_leg), observed(&seen)]),
    ] {
        let shown = own_calls(&reports);

        assert_eq!(shown.matches("<dialog ").count(), 2, "{case}: {shown}");
        for (call_id, detail) in [("a", "Bob"), ("b", "+sip.rendering")] {
            let identifiers = format!("call-id=\"{call_id}\" local-tag=\"phone\" remote-tag=\"other\"");
            let is_shown = shown.lines().any(|line| line.contains(&identifiers) && line.contains(detail));
            assert!(is_shown, "{case}: {shown}");
        }
    }
}

#[test]
fn the_id_of_an_own_call_is_unique_and_lasts_for_the_call() {
    let ids = |dialogs: &[String]| -> Vec<String> {
        let shown = own_calls(&[observed(&info(&dialogs.concat()))]);
        let shown = DialogInfo::parse(shown.as_bytes(), &DocumentLimits::COMPOSED).unwrap();
        shown.dialogs().map(|dialog| dialog.id.into_owned()).collect()
    };
    let fork = identified("a", "early", "").replace("<dialog id='a'", "<dialog id='fork'");

    let ringing = ids(&[identified("a", "early", "")]);
    let with_another = ids(&[identified("a", "confirmed", ""), identified("b", "early", "")]);
    let forked = ids(&[identified("a", "early", ""), fork]);

    assert_eq!(ringing[0], with_another[1]);
    assert_ne!(with_another[0], with_another[1]);
    assert_ne!(forked[0], forked[1]);
}

#[test]
fn without_a_dialog_the_own_view_is_the_lamp() {
    let busy = Status::document(Some(Status::OnThePhone), ENTITY, None, &[]);
    for statuses in [vec![], vec![source("crm", &busy)]] {
        let [own, lamp] =
            [View::OwnCalls, View::Watcher].map(|view| dialogs::compose(view, ENTITY, &[], &statuses, false));

        assert_eq!(own, lamp);
    }
}

#[test]
fn a_subscription_to_one_of_the_own_calls_gets_that_call_alone() {
    let seen = info(&[identified("a", "confirmed", ""), identified("b", "confirmed", "")].concat());
    let shown = own_calls(&[observed(&seen)]);
    for call_id in ["a", "b"] {
        let selector = Selector { call_id, local_tag: "phone", remote_tag: "" };

        let (narrowed, _) = select(shown.as_bytes(), [&seen[..]].into_iter(), selector).unwrap();

        let narrowed = String::from_utf8_lossy(&narrowed);
        assert_eq!(narrowed.matches("<dialog ").count(), 1, "{narrowed}");
        assert!(narrowed.contains(&format!("call-id=\"{call_id}\"")), "{narrowed}");
    }
}

fn own_calls(reports: &[Contribution]) -> String {
    String::from_utf8_lossy(&dialogs::compose(View::OwnCalls, ENTITY, reports, &[], false).document).into()
}

fn identified(call_id: &str, state: &str, parties: &str) -> String {
    let identifiers =
        format!("<dialog id='{call_id}' call-id='{call_id}' local-tag='phone' remote-tag='other'>");
    format!("{identifiers}<state>{state}</state>{parties}</dialog>")
}

fn dialling(call_id: &str) -> String {
    identified(call_id, "early", BOB).replace("<dialog ", "<dialog direction='initiator' ")
}

fn calls(reports: &[Contribution]) -> Vec<LiveCall> {
    dialogs::calls(reports, &[], |_| None)
}

fn source<'a>(scope: &'a str, document: &'a [u8]) -> Contribution<'a> {
    Contribution { scope, newest: 0, document, origin: SourceOrigin::of_source(scope) }
}

fn observed(document: &[u8]) -> Contribution<'_> {
    Contribution { origin: SourceOrigin::Observed, ..source("call:1", document) }
}

fn dialog(id: &str, state: &str, parties: &str) -> String {
    format!("<dialog id='{id}'><state>{state}</state>{parties}</dialog>")
}

fn info(dialogs: &str) -> Vec<u8> {
    let attributes = "xmlns='urn:ietf:params:xml:ns:dialog-info' version='0' state='full'";
    format!("<dialog-info {attributes} entity='{ENTITY}'>{dialogs}</dialog-info>").into()
}
