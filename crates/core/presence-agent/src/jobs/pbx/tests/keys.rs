//! Which keys are served here, and which watchers count.

use document_kinds::DocumentKind;
use presence::format::feature_event::{Forward, ForwardKind};

use super::*;
use crate::api::{BoardAdmission, BoardReader, SetSource, SourceState, Write};
use crate::shard::WatcherStatus;

const PARKING: &str = "park+*5901@lab.test";
const HERE: u16 = 200;
const RELAYED: u16 = 305;

#[test]
fn a_single_key_is_relayed_if_the_managers_cannot_know_its_state() {
    let address = Pbx { remote: None, is_upstream: true, ..pbx() };
    for (entry, expected) in [
        (None, [HERE, HERE, HERE, RELAYED]),
        (Some(address.clone()), [HERE, HERE, RELAYED, RELAYED]),
        (Some(Pbx { has_control_link: true, ..address }), [HERE, HERE, HERE, RELAYED]),
        (Some(Pbx { is_upstream: true, ..pbx() }), [HERE; 4]),
        (Some(Pbx { remote: None, has_control_link: true, ..pbx() }), [HERE; 4]),
    ] {
        let mut office = beside(pbx());
        set(&mut office, entry.clone());
        office.billing = |subject, answer| {
            answer.unknown_presentity = subject.presentity == PARKING;
            answer.approves_watchers = subject.presentity.starts_with("boss");
            if answer.approves_watchers {
                answer.decision = BillingDecision::Pending;
            }
        };
        office.register(DESK);
        office.has_upstream = true;

        let statuses = [DESK, "boss@lab.test", "unregistered@lab.test", PARKING].map(|name| {
            office.subscribe(BOB, name, "Event: dialog\r\n", "");
            office.status
        });

        assert_eq!(statuses, expected, "{entry:?}");
    }
}

#[test]
fn with_an_account_a_name_that_may_be_a_list_of_the_pbx_is_relayed() {
    let mut office = beside(Pbx { is_upstream: true, ..pbx() });
    office.has_upstream = true;
    office.billing = |subject, answer| answer.unknown_presentity = subject.presentity.starts_with("team");

    let statuses = ["team@lab.test", DESK].map(|name| {
        office.subscribe(BOB, name, "Event: dialog\r\nSupported: eventlist\r\n", "");
        office.status
    });

    assert_eq!(statuses, [RELAYED, HERE]);
}

#[test]
fn a_phone_that_its_pbx_lets_watch_no_colleague_gets_no_lamp_from_the_managers() {
    let mut office = beside(Pbx { is_upstream: true, ..pbx() });
    let barred = crate::api::SetDocument {
        key: PresentityKey::of_domain("lab.test"),
        kind: document_kinds::DocumentKind::BarredWatchers,
        document: document_kinds::barred_watchers([&*key(BOB).user()]),
        replaces: presence::position::Position(0),
        write: Write::internal(),
    };
    office.input(Input::Api(ApiTicket(1), ApiRequest::SetInCatalogue(barred)));

    for (watcher, name, has_upstream, status) in [
        (BOB, DESK, true, RELAYED),
        (BOB, DESK, false, 403),
        (BOB, BOB, false, HERE),
        (DESK, BOB, false, HERE),
    ] {
        office.has_upstream = has_upstream;
        office.subscribe(watcher, name, "Event: dialog\r\n", "");
        assert_eq!(office.status, status, "{watcher} watches {name}");
    }
    office.has_upstream = true;
    office.watch_list(BOB, &[DESK]);
    assert_eq!(office.status, 403);
}

#[test]
fn with_an_account_a_parking_key_lights_alone_and_in_a_list() {
    let mut office = beside(Pbx { is_upstream: true, ..pbx() });
    office.has_upstream = true;
    office.billing = |subject, answer| answer.unknown_presentity = subject.presentity == PARKING;
    let list = office.watch_list(BOB, &[PARKING]);

    office.set_busy("park+*5901", true, 1);
    let alone = office.watch(BOB, PARKING, "dialog");

    assert!(office.is_lit(&list) && office.is_lit(&alone));
}

#[test]
fn do_not_disturb_at_an_upstream_lights_the_lamp_and_is_no_call() {
    let mut office = beside(Pbx { remote: None, is_upstream: true, has_control_link: true, ..pbx() });
    let lamp = office.watch(BOB, DESK, "dialog");
    let presence = office.watch(BOB, DESK, "presence");

    report(&mut office, Status::DoNotDisturb);
    assert!(office.is_lit(&lamp));
    assert!(!office.shown(&presence).contains("on-the-phone"));

    report(&mut office, Status::Available);
    assert_eq!((office.is_lit(&lamp), office.sources(DESK)), (false, 1));
}

#[test]
fn a_chosen_do_not_disturb_lights_the_lamp_if_the_link_lights_the_lamp_of_the_pbx() {
    for writes_do_not_disturb in [true, false] {
        let entry = Pbx { remote: None, is_upstream: true, has_control_link: true, ..pbx() };
        let mut office = beside(Pbx { writes_do_not_disturb, ..entry });
        let lamp = office.watch(BOB, DESK, "dialog");
        report(&mut office, Status::Available);

        choose(&mut office, 1, Status::DoNotDisturb);
        assert_eq!(office.is_lit(&lamp), writes_do_not_disturb);

        choose(&mut office, 2, Status::Available);
        assert!(!office.is_lit(&lamp));
    }
}

#[test]
fn a_board_counts_as_a_watcher_also_for_the_next_leader_until_it_stops_reading() {
    let mut office = beside(pbx());
    office.term = None;
    office.wait(1_000);
    let watch = BoardAdmission { main: key(DESK), billing: WatcherStatus::Active, addresses: Vec::new() };
    let before = office.commands;

    for ticket in 0..3 {
        office.input(Input::Api(
            ApiTicket(ticket),
            ApiRequest::Glance(BoardReader::Token, vec![watch.clone()]),
        ));
    }
    assert_eq!(office.commands - before, 1);
    office.term = Some(2);
    office.wait(110_000);
    assert_eq!(office.subscribed(), ["101 dialog", "101 presence"]);

    office.wait(50_000);
    assert_eq!((office.subscribed().len(), office.sources(DESK)), (0, 0));
}

#[test]
fn a_note_alone_is_shown_and_ends_no_do_not_disturb() {
    let mut office = beside(Pbx { remote: None, has_control_link: true, ..pbx() });
    let presence = office.watch(BOB, DESK, "presence");
    choose(&mut office, 1, Status::DoNotDisturb);
    let change = SetSource {
        presentity: key(DESK),
        source: "portal:note".into(),
        state: Some(SourceState { note: Some("Board meeting".into()), ..SourceState::default() }),
        credentials: None,
        write: Write::internal(),
    };

    office.input(Input::Api(ApiTicket(2), ApiRequest::SetSource(change)));
    office.wait(1_000);

    assert!(
        office.shown(&presence).contains("Do not disturb")
            && office.shown(&presence).contains("Board meeting")
    );
}

#[test]
fn the_end_of_do_not_disturb_at_the_pbx_ends_the_choice_only_if_the_link_says_so() {
    for may_end_choice in [true, false] {
        let mut office = beside(Pbx { remote: None, has_control_link: true, ..pbx() });
        let presence = office.watch(BOB, DESK, "presence");
        report(&mut office, Status::Available);
        choose(&mut office, 1, Status::DoNotDisturb);
        report(&mut office, Status::Ringing);
        report(&mut office, Status::DoNotDisturb);
        assert!(office.shown(&presence).contains("Do not disturb"));

        office.input(Input::Job(JobInput::PbxReported {
            address: key(DESK),
            package: package::PRESENCE,
            document: Status::document(Some(Status::Available), &key(DESK).uri(), None, &[]).into(),
            may_end_choice,
        }));

        assert_eq!(office.shown(&presence).contains("Do not disturb"), !may_end_choice);
    }
}

#[test]
fn an_end_at_the_pbx_during_the_loss_of_the_link_ends_the_choice_unless_the_user_has_chosen_again() {
    for chooses_again in [false, true] {
        let mut office = beside(Pbx { remote: None, has_control_link: true, ..pbx() });
        let presence = office.watch(BOB, DESK, "presence");
        report(&mut office, Status::Available);
        choose(&mut office, 1, Status::DoNotDisturb);
        report(&mut office, Status::DoNotDisturb);
        office.input(Input::Job(JobInput::PbxUnreported(key(DESK).domain().to_owned())));
        office.wait(10_000);
        if chooses_again {
            choose(&mut office, 2, Status::Away);
            choose(&mut office, 3, Status::DoNotDisturb);
        }

        office.input(Input::Job(JobInput::PbxReported {
            address: key(DESK),
            package: package::PRESENCE,
            document: Status::document(Some(Status::Available), &key(DESK).uri(), None, &[]).into(),
            may_end_choice: true,
        }));

        assert_eq!(office.shown(&presence).contains("Do not disturb"), chooses_again);
    }
}

#[test]
fn a_call_that_a_switch_offers_is_refused_only_for_a_do_not_disturb_that_is_set_in_vedette() {
    for (kind, choice, expected) in [
        (PbxKind::FreeSwitch, Status::Available, 200),
        (PbxKind::FreeSwitch, Status::DoNotDisturb, 480),
        (PbxKind::Asterisk, Status::Available, 480),
    ] {
        let mut office = beside(Pbx { kind: Some(kind), remote: None, has_control_link: true, ..pbx() });
        choose(&mut office, 1, choice);
        report(&mut office, Status::DoNotDisturb);

        office.ask_about_call(BOB, DESK);

        assert_eq!(office.status, expected, "{kind} {choice:?}");
    }
}

#[test]
fn a_forward_at_the_pbx_is_no_call_rule_and_outlasts_a_write_of_the_rules() {
    let mut office = beside(Pbx { remote: None, has_control_link: true, ..pbx() });
    let forward =
        Forward { kind: ForwardKind::Always, is_active: true, to: "0171".into(), rings: String::new() };
    let document = forward.document("101").into();
    office.input(Input::Job(JobInput::PbxReported {
        address: key(DESK),
        package: package::FEATURE_KEYS,
        document,
        may_end_choice: false,
    }));
    let keys = office.watch(DESK, DESK, package::FEATURE_KEYS);
    assert_eq!(office.sources(DESK), 1);

    let rules = SetDocument {
        key: key(DESK),
        kind: DocumentKind::CallRules,
        document: Bytes::from_static(br#"{"forward": {"default": {"busy": "102"}}}"#),
        replaces: Position(0),
        write: Write::internal(),
    };
    office.input(Input::Api(ApiTicket(1), ApiRequest::SetDocument(rules)));
    office.wait(1_000);

    assert_eq!(office.sources(DESK), 1);
    assert!(office.shown(&keys).contains("102") && !office.shown(&keys).contains("0171"));
}

fn choose(office: &mut Office, ticket: u64, status: Status) {
    let state = Some(SourceState { status: Some(status), ..SourceState::default() });
    let change = SetSource {
        presentity: key(DESK),
        source: "portal".into(),
        state,
        credentials: None,
        write: Write::internal(),
    };
    office.input(Input::Api(ApiTicket(ticket), ApiRequest::SetSource(change)));
}
