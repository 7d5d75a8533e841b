//! The habits of real notifiers, and failures that belong to one subscription.

use super::*;

#[test]
fn a_notify_without_a_body_is_no_state() {
    let (mut office, lamp) = with_lit_lamp();
    let mailbox = office.watch(DESK, DESK, "message-summary");
    assert!(office.shown(&mailbox).contains("Waiting: yes"));

    office.server.omits_idle = true;
    office.set_busy("101", false, 1);
    office.wait(1_000);

    assert!(!office.is_lit(&lamp));
    assert!(office.shown(&mailbox).contains("Waiting: no"));
}

#[test]
fn one_refused_refresh_changes_no_lamp_and_no_dialog_and_is_repeated_after_retry_after() {
    for status in [403, 408, 500, 503] {
        let (mut office, lamp) = with_lit_lamp();
        office.watch(BOB, "102@lab.test", "dialog");
        let notified = office.notified[&lamp].len();
        let dialogs: Vec<_> = office.server.dialogs.keys().cloned().collect();
        office.server.received.clear();

        office.server.refuses_refresh = Some(status);
        office.server.retry_after = 25;
        office.wait(60_000);

        assert_eq!(office.notified[&lamp].len(), notified, "{status}");
        assert!(office.server.dialogs.keys().eq(&dialogs), "{status}");
        assert!(office.failed_logins.is_empty(), "{status}");
        let (refused_at, refused) = &office.server.received[0];
        let mut received = office.server.received.iter();
        let repeat = received.find(|(at, request)| at > refused_at && request.call_id() == refused.call_id());
        assert_eq!(repeat.map(|(at, _)| (at - refused_at) / 1_000), Some(25), "{status}");
    }
}

#[test]
fn a_name_that_the_pbx_begins_to_forbid_does_not_darken_the_other_lamps() {
    let (mut office, lamp) = with_lit_lamp();
    office.watch(BOB, "102@lab.test", "dialog");
    let notified = office.notified[&lamp].len();

    office.server.refusals.insert("102", 403);
    office.wait(600_000);

    assert_eq!(office.notified[&lamp].len(), notified);
    assert_eq!((office.health.is_up, office.health.active), (Some(true), 2));
}

#[test]
fn a_403_for_the_only_name_or_without_a_challenge_is_no_failed_log_in() {
    for password in [Some("pw"), None] {
        let mut office = beside(pbx());
        office.server.password = password;
        office.server.refusals.insert("102", 403);

        office.watch(BOB, "102@lab.test", "dialog");
        office.wait(120_000);
        office.watch(BOB, DESK, "dialog");

        assert!(office.failed_logins.is_empty(), "{password:?}");
        assert_eq!(office.subscribed(), ["101 dialog", "101 presence"]);
    }
}

#[test]
fn the_challenges_of_a_proxy_and_of_the_notifier_are_answered_together() {
    let mut office = beside(pbx());
    office.server.has_proxy = true;

    office.watch(BOB, DESK, "dialog");

    assert_eq!(office.subscribed(), ["101 dialog", "101 presence"]);
    let (request, _) = office.server.dialogs.values().next().unwrap();
    assert!(request.text(Name::ProxyAuthorization).unwrap().ends_with("nc=00000002"));
}

#[test]
fn the_state_and_the_dialogs_stay_at_a_notifier_that_reports_only_changes() {
    for name in ["flow+*30", "101"] {
        let mut office = beside(pbx());
        office.server.is_quiet = true;
        let lamp = office.watch(BOB, &format!("{name}@lab.test"), "dialog");
        office.wait(40_000);
        office.set_busy(name, true, 1);
        let dialogs: Vec<_> = office.server.dialogs.keys().cloned().collect();

        // Some changes follow a refresh by chance.
        for _ in 0..20 {
            office.wait(3_000);
            office.set_busy(name, true, 1);
        }
        office.wait(320_000);

        assert!(office.is_lit(&lamp), "{name}");
        assert!(office.server.dialogs.keys().eq(&dialogs), "{name}");
        assert_eq!(office.health.failure, None, "{name}");
    }
}

#[test]
fn without_a_first_notify_a_new_leader_keeps_a_feature_key_but_not_a_call() {
    for (name, stays) in [("flow+*30", true), ("101", false)] {
        let mut office = beside(pbx());
        let lamp = office.watch(BOB, &format!("{name}@lab.test"), "dialog");
        office.set_busy(name, true, 1);

        office.server.is_quiet = true;
        office.term = Some(2);
        office.wait(60_000);

        assert_eq!(office.is_lit(&lamp), stays, "{name}");
        assert_eq!(office.health.failure.is_none(), stays, "{:?}", office.health);
    }
}

#[test]
fn a_version_that_falls_to_zero_leads_to_one_refresh_of_all_dialogs() {
    let (mut office, lamp) = with_lit_lamp();
    (102..140).for_each(|user| drop(office.watch(BOB, &format!("{user}@lab.test"), "dialog")));
    (102..140).for_each(|user| office.set_busy(&user.to_string(), false, 1));
    office.server.accepts_unknown = true;
    office.server.password = None;
    office.server.received.clear();

    office.server.dialogs.clear();
    office.server.busy.clear();
    office.wait(30_000);

    assert_eq!((office.subscribed().len(), office.is_lit(&lamp)), (78, false));
    assert!(office.server.received.len() < 85, "{}", office.server.received.len());
}

#[test]
fn freeswitch_is_asked_for_the_presence_of_a_user_who_logs_in_or_out() {
    let mut office = beside(Pbx { kind: Some(PbxKind::FreeSwitch), ..pbx() });
    office.server.password = None;
    office.watch(BOB, DESK, "presence");
    let changes: [fn(&mut Office); 3] = [
        |office| office.register(DESK),
        |office| report(office, Status::Available),
        |office| {
            let gone = JobInput::PbxReported {
                address: key(DESK),
                package: package::PRESENCE,
                document: Bytes::new(),
                may_end_choice: false,
            };
            office.input(Input::Job(gone));
        },
    ];

    for change in changes {
        office.server.received.clear();
        change(&mut office);
        office.wait(1_000);

        let events: Vec<_> = office.server.received.iter().map(|(_, sent)| sent.text(Name::Event)).collect();
        assert_eq!(events, [Some(package::PRESENCE)]);
    }
}

#[test]
fn a_partial_state_after_a_gap_of_versions_leads_to_a_refresh() {
    for (is_partial, gap, refreshes) in [(true, 0, 0), (false, 3, 0), (true, 3, 1)] {
        let (mut office, _) = with_lit_lamp();
        office.server.password = None;
        office.server.is_partial = is_partial;
        office.server.received.clear();

        office.server.versions.values_mut().for_each(|version| *version += gap);
        office.set_busy("101", true, 1);
        office.wait(1_000);

        assert_eq!(office.server.received.len(), refreshes, "{is_partial}, {gap}");
    }
}

#[test]
fn the_first_notify_may_come_from_another_fork_than_the_2xx() {
    let mut office = beside(pbx());
    office.server.is_quiet = true;
    let lamp = office.watch(BOB, DESK, "dialog");

    office.server.retagged = office.server.dialogs.keys().cloned().collect();
    office.set_busy("101", true, 1);
    assert!(office.is_lit(&lamp));

    office.server.retagged.clear();
    office.set_busy("101", false, 1);
    assert!(office.is_lit(&lamp) && office.subscribed().is_empty(), "the second fork is refused");
}
