//! One do not disturb with FreePBX, its forwards, and the agents of queues.

use presence::format::feature_event::Forward;
use presence::queue_agent::QueueAgent;
use presence::time::Timestamp;

use super::*;
use crate::QueueSettings;

const LAMP: &str = "Custom:DND101";
const KEY: &str = "Custom:DEVDND101";

#[test]
fn a_do_not_disturb_that_vedette_has_set_ends_with_its_status_also_at_the_next_hub() {
    let mut first = sharing();
    first.wish(Status::DoNotDisturb, "");
    assert_eq!(first.actions("DBPut", "Key"), ["101"]);
    assert_eq!(first.statuses("101").last(), Some(&Some(Status::DoNotDisturb)));
    let mut next = sharing();
    first.devices.iter().for_each(|(name, state)| next.set_device(name, state));

    next.wish(Status::Available, "");

    assert_eq!(next.actions("DBDel", "Key"), ["101"]);
    assert_eq!([&next.devices[LAMP], &next.devices[KEY]], ["UNAVAILABLE", "NOT_INUSE"]);
}

#[test]
fn a_do_not_disturb_of_the_pbx_ends_only_by_a_later_choice() {
    let mut pbx = sharing();
    pbx.set_device(KEY, "BUSY");
    pbx.set_device(LAMP, "BUSY");

    pbx.wish(Status::Available, "");
    assert!(pbx.actions("DBDel", "Key").is_empty());

    choose_later(&mut pbx, Status::Available);
    assert_eq!(pbx.actions("DBDel", "Key"), ["101"]);

    pbx.set_device(LAMP, "BUSY");
    assert_eq!(pbx.actions("DBDel", "Key").len(), 1, "the same choice does not end the next");
}

#[test]
fn a_do_not_disturb_of_the_pbx_ends_with_a_later_choice_of_it_but_not_with_quiet_hours() {
    let mut pbx = sharing();
    pbx.set_device(KEY, "BUSY");
    pbx.set_device(LAMP, "BUSY");

    pbx.wish(Status::DoNotDisturb, "");
    pbx.wish(Status::Available, "");
    assert!(pbx.actions("DBDel", "Key").is_empty());

    choose_later(&mut pbx, Status::DoNotDisturb);
    pbx.wish(Status::Available, "");
    assert_eq!(pbx.actions("DBDel", "Key"), ["101"]);
}

#[test]
fn its_end_at_the_pbx_is_not_overwritten_while_the_wish_follows() {
    let mut pbx = sharing();
    pbx.wish(Status::DoNotDisturb, "");

    pbx.set_device(LAMP, "UNAVAILABLE");
    pbx.set_device(KEY, "UNAVAILABLE");
    pbx.wish(Status::DoNotDisturb, "");

    assert_eq!(pbx.actions("DBPut", "Key").len(), 1);
}

#[test]
fn its_end_during_the_loss_of_the_link_is_not_overwritten_while_the_wish_follows() {
    let mut pbx = sharing();
    pbx.wish(Status::DoNotDisturb, "");
    pbx.session.disconnect();
    for device in [LAMP, KEY] {
        pbx.devices.insert(device.into(), "UNAVAILABLE".into());
    }

    pbx.connect();
    pbx.wish(Status::DoNotDisturb, "");

    assert_eq!(pbx.statuses("101").last(), Some(&Some(Status::Available)));
    assert_eq!(pbx.devices[LAMP], "UNAVAILABLE");
}

#[test]
fn a_mark_that_the_pbx_leaves_on_the_key_does_not_end_the_next_do_not_disturb() {
    let mut pbx = sharing();
    pbx.wish(Status::DoNotDisturb, "");
    pbx.set_device(LAMP, "UNAVAILABLE");
    pbx.wish(Status::Available, "");

    pbx.set_device(LAMP, "BUSY");
    pbx.wish(Status::Available, "");

    assert!(pbx.actions("DBDel", "Key").is_empty());
}

#[test]
fn a_link_that_may_not_write_names_what_an_earlier_link_has_set() {
    for (key, reason, is_named) in
        [("INUSE", "Lunch", true), ("BUSY", "Do not disturb (Vedette)", true), ("BUSY", "Lunch", false)]
    {
        let mut pbx = with_queues(false);
        pbx.pass(10);
        pbx.set_device(KEY, key);
        pbx.set_device(LAMP, "BUSY");
        pbx.event(&member("QueueMemberAdded", "400", Some(reason)));

        pbx.pass(60);

        assert_eq!(pbx.warning().contains("of 101); end that at the PBX"), is_named, "{key} {reason}");
        assert!(pbx.actions("DBDel", "Key").is_empty() && pbx.actions("QueuePause", "Queue").is_empty());
    }
}

#[test]
fn without_the_right_to_the_database_nothing_is_written() {
    let mut pbx = Pbx { refuses: "DBPut", ..Pbx::new(AmiSessionSettings { shares_dnd: true, ..settings() }) };
    pbx.connect();

    pbx.wish(Status::DoNotDisturb, "");

    assert!(pbx.actions("Setvar", "Variable").is_empty());
    assert!(pbx.warning().contains("`system`"), "{}", pbx.warning());
}

#[test]
fn a_missing_right_for_pauses_does_not_stop_do_not_disturb() {
    let settings =
        AmiSessionSettings { shares_dnd: true, queues: Some(QueueSettings { pauses: true }), ..settings() };
    let mut pbx = Pbx { refuses: "QueuePause", ..Pbx::new(settings) };
    pbx.connect();

    pbx.wish(Status::DoNotDisturb, "");

    assert_eq!(pbx.actions("DBPut", "Key"), ["101"]);
}

#[test]
fn a_forward_of_the_pbx_follows_its_device_and_a_changed_target_follows_the_next_list() {
    let mut pbx = Pbx::connected(settings());
    let target =
        |pbx: &Pbx| Forward::parse(pbx.last("101", package::FEATURE_KEYS).as_bytes()).map(|key| key.to);

    pbx.stored = "0171 <&>";
    pbx.set_device("Custom:CF101", "BUSY");
    assert_eq!(target(&pbx).as_deref(), Some("0171 <&>"));

    pbx.stored = "102";
    pbx.pass(60);
    assert_eq!(target(&pbx).as_deref(), Some("102"));

    pbx.set_device("Custom:CF101", "NOT_INUSE");
    assert_eq!(target(&pbx), None);
    assert_eq!(pbx.statuses("101"), [Some(Status::Available)]);
}

#[test]
fn an_agent_is_paused_when_no_queue_offers_calls_and_ends_with_the_last_queue() {
    let mut pbx = with_queues(false);
    let agent = |pbx: &Pbx| QueueAgent::of(pbx.last("101", package::PRESENCE).as_bytes());
    let queues = vec!["400".to_owned(), "401".to_owned()];

    pbx.event(&member("QueueMemberAdded", "400", None));
    pbx.event(&member("QueueMemberAdded", "401", Some("Training")));
    assert_eq!(
        agent(&pbx),
        Some(QueueAgent { queues: queues.clone(), since: Some(Timestamp(5_000)), ..Default::default() })
    );

    pbx.event(&member("QueueMemberPause", "400", Some("Lunch")).replace("LastPause: 9", "LastPause: 12"));
    assert_eq!(
        agent(&pbx),
        Some(QueueAgent { queues, is_paused: true, reason: "Lunch".into(), since: Some(Timestamp(12_000)) })
    );

    pbx.event(&member("QueueMemberRemoved", "400", None));
    // The next lists lack the other member.
    pbx.pass(130);
    assert_eq!(agent(&pbx), None);
}

#[test]
fn the_agent_of_another_customer_with_the_same_extension_is_neither_shown_nor_paused() {
    for (state_interface, is_own) in [
        ("hint:101@phones", true),
        ("PJSIP/101", true),
        ("hint:101@globex", false),
        ("Local/101@globex/n", false),
        ("IAX2/101", false),
    ] {
        let queues = Some(QueueSettings { pauses: true });
        let mut pbx =
            Pbx::connected(AmiSessionSettings { contexts: vec!["phones".into()], queues, ..settings() });

        pbx.event(&member("QueueMemberAdded", "400", None).replace("hint:101@ext-local", state_interface));
        pbx.wish(Status::DoNotDisturb, "");

        let is_shown = QueueAgent::of(pbx.last("101", package::PRESENCE).as_bytes()).is_some();
        let is_paused = !pbx.actions("QueuePause", "Queue").is_empty();
        assert_eq!([is_shown, is_paused], [is_own; 2], "{state_interface}");
    }
}

#[test]
fn do_not_disturb_ends_only_the_pause_that_it_has_set() {
    for pauses in [true, false] {
        let mut pbx = with_queues(pauses);
        pbx.event(&member("QueueMemberAdded", "400", None));
        pbx.event(&member("QueueMemberAdded", "401", Some("Lunch")));

        pbx.wish(Status::DoNotDisturb, "");
        let reason = pbx.actions("QueuePause", "Reason").concat();
        pbx.event(&member("QueueMemberPause", "400", Some(&reason)));
        pbx.wish(Status::Available, "");

        let written: Vec<_> =
            pbx.actions("QueuePause", "Queue").into_iter().zip(pbx.actions("QueuePause", "Paused")).collect();
        assert_eq!(written, if pauses { vec![("400", "true"), ("400", "false")] } else { Vec::new() });
    }
}

#[test]
fn the_own_pause_ends_although_a_reload_has_dropped_its_reason() {
    let mut pbx = with_queues(true);
    pbx.event(&member("QueueMemberAdded", "400", None));
    pbx.wish(Status::DoNotDisturb, "");
    let reason = pbx.actions("QueuePause", "Reason").concat();
    pbx.event(&member("QueueMemberPause", "400", Some(&reason)));

    pbx.event(&member("QueueMemberStatus", "400", Some("")));
    pbx.wish(Status::Available, "");

    assert_eq!(pbx.actions("QueuePause", "Paused"), ["true", "true", "false"]);
    assert_eq!(
        pbx.actions("QueuePause", "Reason")[..2],
        [reason.as_str(); 2],
        "the next hub finds the reason at the PBX"
    );
}

/// Passes a status that the user has chosen after the PBX reported do not disturb.
fn choose_later(pbx: &mut Pbx, status: Status) {
    pbx.session.set_wish(Wish {
        user: "alice".into(),
        domain: "lab.test".into(),
        names: vec!["101".into()],
        status,
        note: None,
        ends_do_not_disturb: true,
    });
    pbx.run();
}

fn sharing() -> Pbx {
    Pbx::connected(AmiSessionSettings { shares_dnd: true, ..settings() })
}

fn with_queues(pauses: bool) -> Pbx {
    Pbx::connected(AmiSessionSettings { queues: Some(QueueSettings { pauses }), ..settings() })
}

/// Returns an event with the names that FreePBX gives a member.
fn member(event: &str, queue: &str, pause: Option<&str>) -> String {
    format!(
        "Event: {event}\nQueue: {queue}\nInterface: Local/101@from-queue/n\nStateInterface: hint:101@ext-local\nLoginTime: 5\n\
         LastPause: 9\nPaused: {}\nPausedReason: {}",
        u8::from(pause.is_some()),
        pause.unwrap_or_default()
    )
}
