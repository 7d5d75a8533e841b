//! A leader beside a PBX.

mod keys;
mod notifiers;
mod servers;

use presence::position::Position;
use sip::{Method, Name};

use super::*;
use crate::agent::testing::config;
use crate::api::{ApiRequest, ApiTicket, SetDocument};
use crate::driver::Input;
use crate::jobs::JobInput;
use crate::subscriber::testing::{Office, remote};
use crate::values::jobs::RemoteService;

const BOB: &str = "bob@lab.test";
const DESK: &str = "101@lab.test";

#[test]
fn any_number_of_watchers_costs_the_pbx_one_subscription_for_each_package() {
    let mut office = beside(pbx());
    let calls: Vec<_> = (0..20).map(|n| office.watch(&format!("w{n}@lab.test"), DESK, "dialog")).collect();
    let list = office.watch_list(BOB, &[DESK]);

    office.set_busy("101", true, 1);

    assert_eq!(office.subscribed(), ["101 dialog", "101 presence"]);
    assert!(calls.iter().chain([&list]).all(|call| office.is_lit(call)));
    assert_eq!(
        office.health,
        RemoteHealth { is_up: Some(true), failure: None, wanted: 2, active: 2, absent: 0 }
    );
}

#[test]
fn the_subscriptions_and_sources_end_after_the_last_watcher() {
    let mut office = beside(pbx());
    office.subscribe(BOB, DESK, "Event: presence\r\nExpires: 60\r\n", "");
    office.wait(59_000);
    assert_eq!((office.subscribed().len(), office.sources(DESK)), (2, 2));

    office.wait(35_000);

    assert_eq!((office.subscribed().len(), office.sources(DESK)), (0, 0));
}

#[test]
fn entries_of_lists_listed_names_and_mailboxes_are_subscribed_to() {
    let mut office = beside(Pbx { listed: [key("*280@lab.test")].into(), ..pbx() });

    office.watch_list(BOB, &["701@lab.test", "701@other.test"]);
    let mailbox = office.watch(DESK, DESK, "message-summary");
    office.wait(100_000);

    let expected = [
        "*280 dialog",
        "*280 message-summary",
        "*280 presence",
        "101 message-summary",
        "701 dialog",
        "701 presence",
    ];
    assert_eq!(office.subscribed(), expected);
    assert!(office.shown(&mailbox).contains("Voice-Message: 2/0"), "{}", office.shown(&mailbox));
}

#[test]
fn a_call_counts_although_the_name_of_the_caller_is_not_escaped() {
    let body = "<dialog-info xmlns='urn:ietf:params:xml:ns:dialog-info' version='1' state='full' entity='sip:x@y'><dialog id='1'>\
        <state>early</state><remote><identity display=\"AT&T <\"1\"\">sip:5@y</identity></remote></dialog></dialog-info>";
    let notify = format!("NOTIFY sip:a@b SIP/2.0\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    let notify = Message::parse(notify.into(), &sip::MessageLimits::default()).unwrap();

    let stored = subscriber::document(&notify, package::find(package::DIALOG).unwrap(), None, 1_000);

    assert!(String::from_utf8_lossy(&stored).contains("early"), "{stored:?}");
}

#[test]
fn a_dialog_that_ends_with_retry_after_begins_again_after_that_time() {
    let (mut office, _) = with_lit_lamp();
    let call = office.server.dialogs.keys().next().unwrap().clone();

    office.notify(&call, 1, "terminated;reason=probation;retry-after=30");
    office.wait(29_000);
    assert_eq!(office.subscribed().len(), 1);

    office.wait(2_000);
    assert_eq!(office.subscribed().len(), 2);
}

#[test]
fn a_user_with_call_rules_is_subscribed_to_without_a_watcher() {
    let mut office = beside(pbx());
    let document = r#"{"forward": {"unreachable": {"always": "200"}}}"#.into();
    let rules = SetDocument {
        key: key(DESK),
        kind: document_kinds::DocumentKind::CallRules,
        document,
        replaces: Position(0),
        write: crate::api::Write::internal(),
    };

    office.input(Input::Api(ApiTicket(1), ApiRequest::SetDocument(rules)));
    office.wait(100_000);

    assert_eq!(office.subscribed(), ["101 dialog", "101 presence"]);
}

#[test]
fn the_state_of_a_number_is_shown_for_its_present_owner() {
    let mut office = beside(pbx());
    office.billing = |subject, answer| {
        answer.addresses = (subject.account == "alice@lab.test").then(|| key(DESK)).into_iter().collect()
    };
    office.server.refusals.insert("alice", 404);
    let alice = office.watch(BOB, "alice@lab.test", "dialog");
    office.set_busy("101", true, 1);
    assert!(office.is_lit(&alice) && office.health.failure.is_none(), "{:?}", office.health);
    office.wait(1_000);
    assert_eq!((office.health.wanted, office.health.active, office.health.absent), (4, 2, 2));

    office.billing = |_, _| {};
    office.input(Input::Invalidated(Invalidated::Accounts(vec![key("alice@lab.test"), key(DESK)])));

    assert!(!office.is_lit(&alice) && office.subscribed().is_empty());
}

#[test]
fn a_name_that_is_no_account_is_for_the_users_of_its_domain() {
    let mut office = beside(pbx());
    office.billing = |subject, answer| answer.unknown_presentity = subject.presentity.starts_with("701");

    let statuses = [(BOB, "701@lab.test"), ("eve@other.test", "701@lab.test"), ("eve@other.test", DESK)].map(
        |(watcher, user)| {
            office.subscribe(watcher, user, "Event: dialog\r\n", "");
            office.status
        },
    );
    let list = office.watch_list("eve@other.test", &["701@lab.test"]);

    assert_eq!(statuses, [200, 403, 200]);
    assert!(office.shown(&list).contains("rejected"), "{}", office.shown(&list));
}

#[test]
fn a_lost_pbx_darkens_its_lamps_within_a_minute_and_lights_them_when_it_is_back() {
    let (mut office, lamp) = with_lit_lamp();

    office.server.is_silent = true;
    office.wait(45_000);
    assert!(!office.is_lit(&lamp));
    assert_eq!(office.health.failure.as_deref(), Some("192.0.2.50:5060 over UDP does not answer"));

    office.server.is_silent = false;
    office.wait(7_000);
    assert!(office.is_lit(&lamp) && office.health.is_up == Some(true), "{:?}", office.health);
}

#[test]
fn a_pbx_that_has_forgotten_its_dialogs_gets_all_of_them_again() {
    let (mut office, lamp) = with_lit_lamp();
    (102..140).for_each(|user| drop(office.watch(BOB, &format!("{user}@lab.test"), "dialog")));

    office.server.dialogs.clear();
    office.server.busy.clear();
    office.wait(14_000);

    assert_eq!((office.subscribed().len(), office.is_lit(&lamp)), (78, false));
}

#[test]
fn a_repeated_cseq_counts_and_a_lower_one_leads_to_a_new_dialog() {
    let (mut office, lamp) = with_lit_lamp();

    office.set_busy("101", false, 0);
    assert!(!office.is_lit(&lamp));

    office.set_busy("101", true, -50);
    office.wait(1_000);
    assert!(office.is_lit(&lamp) && office.subscribed().len() == 2);
}

#[test]
fn a_new_term_keeps_the_lamps_and_leaves_no_second_subscription() {
    let (mut office, lamp) = with_lit_lamp();
    let before = office.notified[&lamp].len();

    office.term = Some(2);
    office.wait(30_000);

    assert_eq!((office.notified[&lamp].len(), office.subscribed().len()), (before, 2));
}

#[test]
fn a_former_leader_sends_no_request_and_its_dialogs_end_with_their_next_notify() {
    let (mut office, _) = with_lit_lamp();
    office.server.received.clear();

    office.term = None;
    office.wait(15_000);
    office.set_busy("101", false, 1);

    assert!(office.server.received.is_empty());
    assert_eq!(office.subscribed().len(), 0);
}

#[test]
fn after_a_restart_of_the_job_new_dialogs_begin_before_the_many_old_ones_end() {
    let listed = (102..150).map(|number| key(&format!("{number}@lab.test"))).collect();
    let mut office =
        beside(Pbx { listed, remote: Some(RemoteService { per_second: 5, ..remote(Some("pw")) }), ..pbx() });
    let lamp = office.watch(BOB, DESK, "dialog");
    office.set_busy("101", true, 1);
    office.wait(300_000);
    let (notified, subscribed) = (office.notified[&lamp].len(), office.subscribed());

    office.term = Some(2);
    office.wait(2_000);
    assert!(office.health.active > 0);
    office.wait(300_000);

    assert!(office.is_lit(&lamp));
    assert_eq!((office.notified[&lamp].len(), office.subscribed()), (notified, subscribed));
}

#[test]
fn a_dialog_is_refreshed_when_its_dispatcher_is_replaced() {
    let (mut office, _) = with_lit_lamp();
    office.server.received.clear();

    office.connect("10.0.0.2:7000", 2);

    let refreshed: BTreeSet<_> =
        office.server.received.iter().map(|(_, request)| request.call_id().to_owned()).collect();
    assert_eq!(refreshed, office.server.dialogs.keys().cloned().collect());
}

#[test]
fn the_states_outlast_a_restart_of_the_only_dispatcher() {
    let (mut office, _) = with_lit_lamp();
    office.wait(60_000);
    let dialogs: Vec<_> = office.server.dialogs.keys().cloned().collect();

    office.disconnect();
    office.wait(25_000);
    assert_eq!(office.sources(DESK), 2);
    office.connect("10.0.0.2:7000", 2);
    office.wait(60_000);

    assert!(office.server.dialogs.keys().eq(&dialogs));
}

#[test]
fn a_pbx_is_lost_if_no_dispatcher_returns() {
    let (mut office, _) = with_lit_lamp();

    office.disconnect();
    office.wait(35_000);

    assert_eq!(office.sources(DESK), 0);
    assert_eq!(office.health.failure.as_deref(), Some("no dispatcher is connected"));
}

#[test]
fn a_mailbox_that_is_emptied_unreported_after_a_dialog_has_begun_goes_dark() {
    for seconds in [0, 25, 80] {
        let mut office = beside(pbx());
        let mailbox = office.watch(DESK, DESK, "message-summary");
        office.wait(seconds * 1_000);
        assert!(office.shown(&mailbox).contains("Waiting: yes"));

        office.server.emptied_unseen_by = Some(office.server.dialogs.keys().cloned().collect());
        office.wait(71_000);

        assert!(office.shown(&mailbox).contains("Waiting: no"), "after {seconds} s");
        assert_eq!(office.subscribed(), ["101 message-summary"]);
    }
}

#[test]
fn the_replacements_of_a_mailbox_dialog_end_and_no_phone_sees_them() {
    for (is_empty, reports, dialogs) in [(true, 0, 1), (false, 1, 1), (false, 0, 4)] {
        let mut office = beside(pbx());
        office.server.emptied_unseen_by = is_empty.then(BTreeSet::new);
        let mailbox = office.watch(DESK, DESK, "message-summary");
        (0..reports).for_each(|_| office.set_busy("101", false, 1));
        let notified = office.notified[&mailbox].len();

        office.wait(1_000_000);

        let subscribes = office.server.received.iter().filter(|(_, sent)| sent.method() == Method::Subscribe);
        let calls: BTreeSet<_> = subscribes.map(|(_, sent)| sent.call_id()).collect();
        assert_eq!(calls.len(), dialogs);
        assert_eq!(office.notified[&mailbox].len(), notified);
    }
}

#[test]
fn every_request_goes_to_the_configured_server_whatever_contact_or_redirect_says() {
    let mut office = beside(pbx());
    office.server.refusals.insert("102", 302);

    [DESK, "102@lab.test"].into_iter().for_each(|user| drop(office.watch(BOB, user, "dialog")));
    office.wait(60_000);

    let routes = office.server.received.iter().map(|(_, request)| request.text(Name::Route).unwrap());
    assert!(routes.clone().count() > 10 && { routes }.all(|route| route.contains("@192.0.2.50:5060;")));
    assert!(office.health.failure.unwrap().ends_with("sip:102@pbx.test; redirects are not followed"));
}

#[test]
fn a_wrong_password_is_reported_and_tried_again_only_with_a_permit() {
    let listed = (100..200).map(|user| key(&format!("{user}@lab.test"))).collect();
    let mut office = beside(Pbx { remote: Some(remote(Some("wrong"))), listed, ..pbx() });

    office.wait(600_000);

    let attempts =
        office.server.received.iter().filter(|(_, request)| request.header(Name::Authorization).is_some());
    assert_eq!(attempts.count(), 1);
    assert_eq!(std::mem::take(&mut office.failed_logins), ["lab.test"]);
    assert!(
        office.health.failure.as_ref().unwrap().contains("check user and password"),
        "{:?}",
        office.health
    );
    set(&mut office, Some(Pbx { listed: [key(DESK)].into(), ..pbx() }));
    office.wait(1_000);
    assert_eq!(office.subscribed().len(), 3);
}

#[test]
fn subscriptions_are_paced_and_limited() {
    let listed = (1_000..2_000).map(|user| key(&format!("{user}@lab.test"))).collect();
    let mut office = beside(Pbx { listed, max_subscriptions: 900, ..pbx() });

    office.wait(2_500);
    assert!((250..=320).contains(&office.subscribed().len()), "{}", office.subscribed().len());

    office.wait(10_000);
    assert_eq!(office.subscribed().len(), 900);
}

#[test]
fn a_pbx_without_subscriptions_is_tested_by_options() {
    let mut office = beside(pbx());

    office.wait(1_000);

    assert!(office.server.received.iter().all(|(_, request)| request.method() == Method::Options));
    assert_eq!(office.health.is_up, Some(true));
}

#[test]
fn a_removed_pbx_leaves_no_subscription_and_no_source() {
    let (mut office, lamp) = with_lit_lamp();

    set(&mut office, None);
    office.server.received.clear();
    office.wait(60_000);

    assert_eq!(
        (office.is_lit(&lamp), office.sources(DESK), office.subscribed().len(), office.server.received.len()),
        (false, 0, 0, 0)
    );
}

#[test]
fn a_reported_state_is_stored_for_the_owner_of_the_number_until_ami_is_lost() {
    let mut office = beside(Pbx { remote: None, ..pbx() });
    office.billing =
        |subject, answer| answer.presentity = (subject.presentity == DESK).then(|| key("alice@lab.test"));

    report(&mut office, Status::Away);
    assert_eq!([office.sources("alice@lab.test"), office.sources(DESK)], [1, 0]);

    office.input(Input::Job(JobInput::PbxUnreported("lab.test".into())));
    assert_eq!(office.sources("alice@lab.test"), 0);
}

#[test]
fn beside_ami_only_the_dialog_of_a_real_call_counts_from_sip() {
    for (status, sources, is_lit) in [(Status::DoNotDisturb, 1, false), (Status::OnThePhone, 2, true)] {
        let (mut office, lamp) = with_lit_lamp();

        report(&mut office, status);
        assert_eq!((office.sources(DESK), office.is_lit(&lamp)), (sources, is_lit));

        office.input(Input::Job(JobInput::PbxUnreported("lab.test".into())));
        assert_eq!((office.sources(DESK), office.is_lit(&lamp)), (sources, is_lit));
        office.set_busy("101", true, 1);
        assert!(office.is_lit(&lamp));
    }
}

#[test]
fn a_user_does_not_appear_offline_while_ami_and_sip_replace_each_other() {
    let mut office = beside(pbx());
    let watch = office.watch(BOB, DESK, "presence");
    let before = office.notified[&watch].len();

    report(&mut office, Status::Away);
    office.input(Input::Job(JobInput::PbxUnreported("lab.test".into())));

    let shown: Vec<_> =
        office.notified[&watch][before..].iter().map(|notify| summarize(&notify.body()).status).collect();
    assert!(shown.contains(&Some(Status::Away)) && !shown.contains(&Some(Status::Unreachable)), "{shown:?}");
}

#[test]
fn a_change_that_is_stored_after_a_restart_of_the_job_stays_until_the_pbx_answers() {
    let mut office = beside(pbx());
    let lamp = office.watch(BOB, DESK, "dialog");
    office.is_stalled = true;
    office.set_busy("101", true, 1);
    (office.term, office.server.is_silent) = (None, true);
    office.wait(200);
    office.term = Some(1);
    office.wait(200);

    office.is_stalled = false;
    office.wait(5_000);

    assert!(office.is_lit(&lamp));
}

#[test]
fn a_call_that_ended_during_a_takeover_is_dark_with_the_first_report_of_ami() {
    let (mut office, lamp) = with_lit_lamp();
    office.server.is_silent = true;
    office.term = Some(2);
    office.wait(100);
    assert!(office.is_lit(&lamp));

    report(&mut office, Status::Available);

    assert!(!office.is_lit(&lamp));
}

#[test]
fn a_mailbox_follows_ami_while_a_new_leader_waits_for_its_subscription() {
    const TWO: &str = "Messages-Waiting: yes\r\nVoice-Message: 2/0\r\n";
    let report = |office: &mut Office, document: &'static str| {
        let (address, document) = (key(DESK), document.into());
        office.input(Input::Job(JobInput::PbxReported {
            address,
            package: package::MAILBOX,
            document,
            may_end_choice: false,
        }));
        office.input(Input::Job(JobInput::PbxReportedAll("lab.test".into())));
        office.wait(2_500);
    };
    for (changed, shown) in [("Messages-Waiting: yes\r\nVoice-Message: 1/1\r\n", "1/1"), ("", "Waiting: no")]
    {
        let mut office = beside(pbx());
        let mailbox = office.watch(DESK, DESK, "message-summary");
        report(&mut office, TWO);
        (office.term, office.server.is_silent) = (Some(2), true);
        office.wait(200);
        report(&mut office, TWO);
        assert_eq!(office.sources(DESK), 2);

        report(&mut office, changed);

        assert!(office.shown(&mailbox).contains(shown), "{}", office.shown(&mailbox));
    }
}

#[test]
fn a_phone_that_left_during_a_takeover_is_offline_with_the_first_list_of_ami() {
    for (mut office, owner) in after_takeover_with_ami() {
        assert_eq!(office.sources(owner), 1);

        office.input(Input::Job(JobInput::PbxReportedAll("lab.test".into())));

        assert_eq!(office.sources(owner), 0, "{owner}");
    }
}

#[test]
fn a_state_that_ami_confirms_after_a_takeover_stays_until_the_phone_leaves() {
    for (mut office, owner) in after_takeover_with_ami() {
        let before = office.commands;
        report(&mut office, Status::Available);
        office.input(Input::Job(JobInput::PbxReportedAll("lab.test".into())));
        assert_eq!((office.sources(owner), office.commands), (1, before), "{owner}");

        let (address, package, document) = (key(DESK), package::PRESENCE, Bytes::new());
        office.input(Input::Job(JobInput::PbxReported { address, package, document, may_end_choice: false }));

        assert_eq!(office.sources(owner), 0, "{owner}");
    }
}

#[test]
fn a_phone_that_gets_voicemail_without_a_subscription_counts_as_a_watcher() {
    let mut config = config(false);
    config.settings.voicemail_without_subscribe = true;
    let mut office = Office::start(config);
    office.server.password = Some("pw");
    set(&mut office, Some(pbx()));

    office.register(DESK);

    assert_eq!(office.subscribed(), ["101 message-summary"]);
}

#[test]
fn the_word_of_a_pbx_for_an_idle_phone_is_no_note() {
    let mut office = beside(pbx());

    let watch = office.watch(BOB, DESK, "presence");

    let shown = office.shown(&watch);
    assert!(shown.contains("open") && !shown.contains("Ready"), "{shown}");
}

#[test]
fn a_pbx_cannot_be_a_peer_and_so_never_gets_the_certificate_for_peers() {
    let peer = crate::config::Peer {
        name: "p".into(),
        domains: vec!["peer.test".into()],
        host: "pbx.test".into(),
        max_subscriptions: 1,
    };
    let mut office = Office::start(AgentConfig { peers: vec![peer], ..config(false) });
    let mut remote = remote(Some("pw"));
    remote.servers[0].transport = sip::Transport::Tls;

    set(&mut office, Some(Pbx { remote: Some(remote), ..pbx() }));

    assert!(office.server.received.is_empty() && office.health.is_up == Some(false), "{:?}", office.health);
}

#[test]
fn a_name_that_the_pbx_ignores_or_fails_on_does_not_darken_the_other_lamps() {
    let (mut office, lamp) = with_lit_lamp();
    let before = office.notified[&lamp].len();
    office.server.ignored.insert("102".into());
    office.server.refusals.extend([("103", 503), ("104", 408)]);

    (102..=104).for_each(|user| drop(office.watch(BOB, &format!("{user}@lab.test"), "dialog")));
    office.wait(120_000);

    assert_eq!((office.notified[&lamp].len(), office.health.is_up), (before, Some(true)));
}

#[test]
fn a_pbx_that_is_lost_while_a_request_is_open_darkens_its_lamps_within_a_minute() {
    let (mut office, lamp) = with_lit_lamp();
    office.server.is_silent = true;
    office.watch(BOB, "102@lab.test", "dialog");

    office.set_busy("101", true, 1);
    office.wait(45_000);

    assert!(!office.is_lit(&lamp));
}

#[test]
fn a_new_leader_does_not_prolong_the_lamps_of_a_lost_pbx() {
    let (mut office, lamp) = with_lit_lamp();
    office.server.is_silent = true;
    office.wait(30_000);

    office.term = Some(2);
    office.wait(25_000);

    assert!(!office.is_lit(&lamp));
}

#[test]
fn a_dialog_that_the_pbx_gave_up_during_a_silence_is_replaced() {
    let mut office = beside(pbx());
    (102..120).for_each(|user| drop(office.watch(BOB, &format!("{user}@lab.test"), "dialog")));
    let lamp = office.watch(BOB, DESK, "dialog");

    office.server.is_silent = true;
    office.server.dialogs.retain(|_, (request, _)| !request.request_uri().contains("101"));
    office.server.busy.insert("101".into());
    office.wait(25_000);
    office.server.is_silent = false;
    office.wait(6_000);

    assert!(office.is_lit(&lamp));
}

#[test]
fn a_pbx_that_closes_each_connection_gets_a_part_of_its_allowance() {
    let listed = (100..200).map(|user| key(&format!("{user}@lab.test"))).collect();
    let mut office = beside(Pbx { listed, ..pbx() });
    office.wait(5_000);
    office.server.received.clear();

    (office.server.closes_connections, office.server.password) = (true, None);
    office.wait(60_000);

    assert!(office.server.received.len() < 60 * 100 / 3, "{}", office.server.received.len());
}

#[test]
fn a_pbx_that_raises_its_minimum_each_time_is_asked_after_pauses() {
    let mut office = beside(pbx());
    (office.server.raises_expires, office.server.password) = (true, None);

    office.watch(BOB, DESK, "dialog");
    office.wait(60_000);

    assert!(office.server.received.len() < 40, "{}", office.server.received.len());
}

#[test]
fn an_answer_to_options_does_not_prove_the_password() {
    let mut office = beside(pbx());
    (office.server.is_open_to_options, office.server.password) = (true, Some("other"));
    office.wait(15_000);
    office.server.received.clear();

    office.server.is_silent = true;
    (101..106).for_each(|user| drop(office.watch(BOB, &format!("{user}@lab.test"), "dialog")));

    let calls: BTreeSet<_> = office.server.received.iter().map(|(_, request)| request.call_id()).collect();
    assert_eq!(calls.len(), 1);
}

#[test]
fn late_notifies_that_are_far_apart_cause_no_long_pause() {
    let (mut office, lamp) = with_lit_lamp();
    (102..140).for_each(|user| drop(office.watch(BOB, &format!("{user}@lab.test"), "dialog")));
    let before = office.notified[&lamp].len();

    for _ in 0..10 {
        office.set_busy("101", true, -1);
        office.wait(15_000);
    }

    assert_eq!(office.notified[&lamp].len(), before);
}

#[test]
fn a_source_that_is_stored_after_its_pbx_was_removed_is_removed_too() {
    let mut office = beside(Pbx { remote: None, ..pbx() });
    let document = Bytes::from_static(b"Messages-Waiting: yes\r\n");
    office.is_stalled = true;
    office.input(Input::Job(JobInput::PbxReported {
        address: key(DESK),
        package: package::MAILBOX,
        document,
        may_end_choice: false,
    }));

    set(&mut office, None);
    office.is_stalled = false;
    office.wait(5_000);

    assert_eq!((office.sources(DESK), office.commands > 1), (0, true));
}

#[test]
fn a_user_with_more_addresses_than_sources_has_a_true_lamp_and_causes_no_repeated_commands() {
    let mut office = beside(pbx());
    office.billing = |subject, answer| {
        let numbers = (101..133).filter(|_| subject.account == "zoe@lab.test");
        answer.addresses = numbers.map(|number| key(&format!("{number}@lab.test"))).collect();
    };
    let lamp = office.watch(BOB, "zoe@lab.test", "dialog");
    office.wait(5_000);
    office.set_busy("101", true, 1);
    let before = office.commands;

    office.wait(60_000);

    assert!(office.is_lit(&lamp) && office.commands - before < 10, "{}", office.commands - before);
}

#[test]
fn a_subscribe_that_a_restarted_pbx_accepts_again_with_another_tag_is_repeated() {
    let mut office = beside(pbx());
    (102..120).for_each(|user| drop(office.watch(BOB, &format!("{user}@lab.test"), "dialog")));
    (office.server.is_silent, office.server.password) = (true, None);
    office.watch(DESK, DESK, "message-summary");
    let is_of_mailbox = |request: &&Message| request.text(Name::Event) == Some(package::MAILBOX);
    let request =
        office.server.received.iter().map(|(_, request)| request).find(is_of_mailbox).unwrap().clone();
    let call = request.call_id().to_owned();
    office.server.dialogs.insert(call.clone(), (request, 100));
    office.notify(&call, 1, "active");

    office.server.dialogs.remove(&call);
    office.server.retagged.insert(call);
    office.server.is_silent = false;
    office.wait(8_000);

    assert!(office.subscribed().contains(&"101 message-summary".to_owned()));
}

#[test]
fn few_questions_about_owners_are_open_at_a_time_also_across_terms_and_all_are_asked() {
    let mut office = with_slow_billing();
    office.billing = |subject, answer| {
        answer.addresses = (subject.account == DESK).then(|| key("900@lab.test")).into_iter().collect();
    };
    office.term = Some(2);
    office.wait(5_000);
    assert_eq!(office.questions.len(), owners::MAX_OPEN);

    office.is_billing_slow = false;
    office.wait(30_000);

    assert!(office.subscribed().contains(&"900 dialog".to_owned()));
}

#[test]
fn a_name_whose_question_finds_no_room_gets_its_state_without_billing() {
    let mut office = with_slow_billing();
    report(&mut office, Status::OnThePhone);
    assert_eq!(office.sources(DESK), 0);

    office.wait(3_500);

    assert!(office.sources(DESK) > 0);
}

/// Returns a leader with more names than open questions. `DESK` is the last of them.
fn with_slow_billing() -> Office {
    let mut office = beside(pbx());
    office.is_billing_slow = true;
    let listed = (50..=101).map(|number| key(&format!("{number:03}@lab.test"))).collect();
    set(&mut office, Some(Pbx { listed, ..pbx() }));
    office
}

fn pbx() -> Pbx {
    Pbx {
        domain: "lab.test".into(),
        host: "pbx.test".into(),
        remote: Some(remote(Some("pw"))),
        max_subscriptions: 1_000,
        ..Pbx::default()
    }
}

fn beside(pbx: Pbx) -> Office {
    let mut office =
        Office::start(AgentConfig { domains: vec!["lab.test".into(), "other.test".into()], ..config(false) });
    office.server.password = Some("pw");
    set(&mut office, Some(pbx));
    office
}

fn set(office: &mut Office, pbx: Option<Pbx>) {
    office.input(Input::Job(JobInput::SetPbx { domain: "lab.test".into(), pbx: pbx.map(Arc::new) }));
}

fn report(office: &mut Office, status: Status) {
    let document = Status::document(Some(status), "sip:101@lab.test", None, &[]).into();
    office.input(Input::Job(JobInput::PbxReported {
        address: key(DESK),
        package: package::PRESENCE,
        document,
        may_end_choice: false,
    }));
}

/// Returns new leaders with the previous leader's source of a main address and of an alias, and its watched user.
fn after_takeover_with_ami() -> [(Office, &'static str); 2] {
    const ALICE: &str = "alice@lab.test";
    [DESK, ALICE].map(|owner| {
        let mut office = beside(Pbx { remote: None, ..pbx() });
        if owner == ALICE {
            office.billing = |subject, answer| {
                answer.presentity = (subject.presentity == DESK).then(|| key(ALICE));
                answer.addresses = (subject.account == ALICE).then(|| key(DESK)).into_iter().collect();
            };
        }
        office.watch(BOB, owner, "presence");
        report(&mut office, Status::Available);
        office.term = Some(2);
        office.wait(2_000);
        (office, owner)
    })
}

fn with_lit_lamp() -> (Office, String) {
    let mut office = beside(pbx());
    let lamp = office.watch(BOB, DESK, "dialog");
    office.set_busy("101", true, 1);
    assert!(office.is_lit(&lamp), "{}", office.shown(&lamp));
    (office, lamp)
}

fn key(address: &str) -> PresentityKey {
    PresentityKey::restored(address)
}
