//! One gate and safe writes: addresses, tenants, passwords, refusals, deadlines and repeats, by SIP and by the API.

use std::assert_matches;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use call_rules::Decision;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use presence::position::Position;
use presence::repeat::IdempotencyKey;
use presence::status::Status;
use presence::time::Timestamp;
use presence_agent::api::{
    ApiReply, ApiRequest, BoardAdmission, BoardReader, Cause, SetDocument, SetSource, SourceState, Write,
};
use presence_agent::auth::{BillingDecision as Billing, Invalidated};
use presence_agent::driver::Input;
use presence_agent::shard::{CommandRefusal, WatcherStatus};
use proto::v1::command::Kind;
use sip::digest::Algorithm;

use super::phone::{PHONE, PRESENCE, authorization, nonce, notify, statuses, subscribe, text, to_tag, watch};
use super::policy::{logged_in, one, rules};
use super::server::{SECRET, Server, config, udp};

const NOTE: &str = "At the clinic";
const STRANGER: &str = "203.0.113.9:5060";

fn key(user: &str) -> PresentityKey {
    PresentityKey::restored(&format!("{user}@lab.test"))
}

fn set_status(server: &mut Server, status: Status, write: Write) -> Option<ApiReply> {
    let state = SourceState { status: Some(status), note: Some(NOTE.into()), ..SourceState::default() };
    let (presentity, source) = (key("alice"), "portal".into());
    server.ask(ApiRequest::SetSource(SetSource {
        presentity,
        source,
        state: Some(state),
        credentials: None,
        write,
    }))
}

fn status(server: &mut Server) -> Status {
    let Some(ApiReply::State(state)) = server.ask(ApiRequest::State(key("alice"))) else {
        panic!("no state")
    };
    state.status
}

fn owner(server: &mut Server, user: &str) -> PresentityKey {
    let Some(ApiReply::Resolved(owner)) = server.ask(ApiRequest::Resolve(key(user))) else {
        panic!("no owner")
    };
    owner.main
}

/// Returns the state of a user's view of alice, and whether the view has her note.
fn view(server: &mut Server, user: &str) -> (WatcherStatus, bool) {
    let reader = BoardReader::User(key(user));
    let reply = server.ask(ApiRequest::Admit(reader.clone(), key("alice")));
    let Some(ApiReply::Admitted(watch)) = reply else { panic!("{reply:?}") };
    let reply = server.ask(ApiRequest::Show(reader, watch));
    let Some(ApiReply::Viewed(granted, state)) = reply else { panic!("{reply:?}") };
    (granted, format!("{state:?}").contains(NOTE))
}

/// Returns the answer to a dispatcher that asks about a call or a message.
fn asked(server: &mut Server, method: &str, called: &str, caller: &str) -> String {
    let question = format!(
        "OPTIONS sip:{called}@lab.test SIP/2.0\nVia: SIP/2.0/TCP 127.0.0.1:7060;branch=z9hG4bKq\nMax-Forwards: 70\n\
         From: <sip:{caller}@lab.test>;tag=q\nTo: <sip:{called}@lab.test>\nCall-ID: q\nCSeq: 1 OPTIONS\n\
         Vedette-Method: {method}\nContent-Length: 0\n\n"
    );
    let mut sent = server.receive_report(&question, SECRET);
    sent.extend(server.advance(50));
    text(&sent[0]).lines().next().unwrap().to_owned()
}

fn message(server: &mut Server, from: &str, to: &str) -> String {
    message_with(server, from, to, "hi")
}

fn message_with(server: &mut Server, from: &str, to: &str, body: &str) -> String {
    let request = format!(
        "MESSAGE sip:{to}@lab.test SIP/2.0\nVia: SIP/2.0/UDP 10.0.0.7:5062;branch=z9hG4bK{from}{to};rport\nMax-Forwards: 70\n\
         From: <sip:{from}@lab.test>;tag=m\nTo: <sip:{to}@lab.test>\nCall-ID: {from}{to}\nCSeq: 1 MESSAGE\n\
         Content-Type: text/plain\nContent-Length: ?\n\n{body}"
    );
    text(&logged_in(server, PHONE, from, &request)[0]).lines().next().unwrap().to_owned()
}

/// Gives aliases to users; a change of the map is a change at billing.
fn with_numbers(
    server: &mut Server,
    numbers: &[(&str, &str)],
) -> Rc<RefCell<BTreeMap<PresentityKey, PresentityKey>>> {
    let owners = Rc::new(RefCell::new(BTreeMap::from_iter(
        numbers.iter().map(|(number, user)| (key(number), key(user))),
    )));
    let known = owners.clone();
    server.billing = Box::new(move |subject, answer| {
        let owners = known.borrow();
        let of_account = owners.iter().filter(|(_, user)| user.as_str() == subject.account);
        answer.presentity = owners.get(subject.presentity.as_str()).cloned();
        answer.identity = owners.get(subject.account.as_str()).cloned();
        answer.addresses = of_account.map(|(number, _)| number.clone()).collect();
        answer.cache = std::time::Duration::from_secs(60);
    });
    owners
}

#[test]
fn a_refusal_has_the_note_only_for_a_caller_who_may_see_it() {
    let mut server = Server::with_digest();
    let services = "<pr:provide-services><pr:all-services/></pr:provide-services>";
    let named = [
        ("bob", "polite-block", ""),
        ("carol", "confirm", ""),
        ("dave", "allow", services),
        ("eve", "block", ""),
    ];
    let named = named.map(|(user, handling, shows)| (one(user), handling, shows));
    server.store(
        "alice@lab.test",
        "pres-rules",
        &rules(&named.each_ref().map(|(one, handling, shows)| (&**one, *handling, *shows))),
    );
    server.billing = Box::new(|subject, answer| {
        let waits = subject.account.starts_with("frank@") && subject.presentity.starts_with("alice@");
        answer.decision = if waits { Billing::Pending } else { answer.decision };
    });
    set_status(&mut server, Status::DoNotDisturb, Write::internal());

    assert!(asked(&mut server, "INVITE", "alice", "grace").contains(NOTE));
    assert!(message(&mut server, "grace", "alice").contains(NOTE));
    for user in ["bob", "carol", "dave", "eve", "frank"] {
        assert_eq!(
            asked(&mut server, "INVITE", "alice", user),
            "SIP/2.0 480 Temporarily Unavailable",
            "{user}"
        );
        let expected = if user == "eve" { "SIP/2.0 403 Forbidden" } else { "SIP/2.0 202 Accepted" };
        assert_eq!(message(&mut server, user, "alice"), expected, "{user}: as for a user who is offline");
        let decided = server.ask(ApiRequest::Decide { called: key("alice"), caller: user.into() });
        assert_eq!(
            decided,
            Some(ApiReply::Decided(Decision::Refuse { reason: "Temporarily Unavailable".into() }))
        );
        assert!(!view(&mut server, user).1, "{user}");
    }
    assert_eq!(view(&mut server, "grace"), (WatcherStatus::Active, true));
}

#[test]
fn the_upstream_delivers_no_message_of_a_blocked_sender_but_its_calls() {
    let mut server = Server::with_digest();
    server.store("alice@lab.test", "pres-rules", &rules(&[(&one("eve"), "block", "")]));

    assert_eq!(asked(&mut server, "MESSAGE", "alice", "eve"), "SIP/2.0 403 Forbidden");
    assert_eq!(asked(&mut server, "MESSAGE", "alice", "bob"), "SIP/2.0 200 OK");
    assert_eq!(asked(&mut server, "INVITE", "alice", "eve"), "SIP/2.0 200 OK");
}

#[test]
fn a_message_to_an_address_that_is_no_account_is_refused() {
    let mut server = Server::with_digest();
    server.billing =
        Box::new(|subject, answer| answer.unknown_presentity = subject.presentity.starts_with("alcie@"));

    assert_eq!(message(&mut server, "bob", "alcie"), "SIP/2.0 404 Not Found");
    assert_eq!(message(&mut server, "bob", "alice"), "SIP/2.0 202 Accepted");
}

#[test]
fn a_number_means_its_present_owner_from_the_first_request() {
    let mut server = Server::with_digest();
    let owners = with_numbers(&mut server, &[("201", "alice")]);
    set_status(&mut server, Status::DoNotDisturb, Write::internal());
    assert!(asked(&mut server, "INVITE", "201", "bob").contains(" 480 "));
    assert_eq!(owner(&mut server, "201"), key("alice"));

    owners.borrow_mut().clear();
    server.handle(Input::Invalidated(Invalidated::Accounts(vec![key("201")])));

    assert_eq!(asked(&mut server, "INVITE", "201", "bob"), "SIP/2.0 200 OK");
    assert_eq!(owner(&mut server, "201"), key("201"));
}

#[test]
fn a_subscription_to_a_number_ends_when_the_number_gets_another_owner() {
    for (before, is_reported) in [(&[("201", "alice")][..], true), (&[], true), (&[("201", "alice")], false)]
    {
        let mut server = Server::with_digest();
        let owners = with_numbers(&mut server, before);
        let sent = logged_in(&mut server, PHONE, "bob", &watch("bob", "201", 1, "", PRESENCE));
        let tag = to_tag(&sent[0]);
        server.accept(sent);
        server.exchange(&watch("bob", "201", 100, &tag, PRESENCE));

        owners.borrow_mut().insert(key("201"), key("carol"));
        let mut sent = match is_reported {
            true => server.handle(Input::Invalidated(Invalidated::All)),
            false => server.advance(60_000),
        };
        if !is_reported {
            sent.extend(server.receive(&udp(PHONE), &watch("bob", "201", 101, &tag, PRESENCE)));
            assert_eq!(sent[0].status(), Some(481));
        }
        sent.extend((0..10).flat_map(|_| server.advance(100)));

        assert!(text(notify(&sent)).contains("terminated;reason=deactivated"), "{before:?} {sent:?}");
    }
}

#[test]
fn a_subscription_from_level_2_follows_its_number_after_a_refresh() {
    let mut server = Server::with(config(false));
    server.rewrite = Some(|command| {
        if let Kind::Subscribe(subscribe) = command {
            // Level 2 did not record that the watcher has named an alias.
            (subscribe.is_by_further_address, subscribe.extensions) = (false, None);
        }
    });
    let owners = with_numbers(&mut server, &[("201", "alice")]);
    let sent = logged_in(&mut server, PHONE, "bob", &watch("bob", "201", 1, "", PRESENCE));
    let tag = to_tag(&sent[0]);
    server.accept(sent);
    server.rewrite = None;
    server.exchange(&watch("bob", "201", 100, &tag, PRESENCE));

    owners.borrow_mut().insert(key("201"), key("carol"));
    let mut sent = server.handle(Input::Invalidated(Invalidated::All));
    sent.extend((0..10).flat_map(|_| server.advance(100)));

    assert!(text(notify(&sent)).contains("terminated;reason=deactivated"), "{sent:?}");
}

#[test]
fn the_next_owner_asks_billing_about_a_watcher_whose_approval_was_removed() {
    let mut server = Server::with_digest();
    server.approval_pending = true;
    server.store("alice@lab.test", "pres-rules", &rules(&[(&one("bob"), "allow", "")]));
    let sent = logged_in(&mut server, PHONE, "bob", &watch("bob", "alice", 1, "", PRESENCE));
    assert!(text(&server.accept(sent)[0]).contains("Subscription-State: active"));
    server.is_billing_silent = true;
    server.store("alice@lab.test", "pres-rules", "");
    server.is_billing_silent = false;

    let mut sent = server.restart(config(false));
    sent.extend(server.advance(100));

    assert!(text(server.accept(sent).last().unwrap()).contains("Subscription-State: pending"));
}

#[test]
fn a_removed_account_loses_its_phones() {
    let mut server = Server::with_digest();
    let register = "REGISTER sip:lab.test SIP/2.0\nVia: SIP/2.0/UDP 10.0.0.7:5062;branch=z9hG4bKr;rport\nMax-Forwards: 70\n\
        From: <sip:alice@lab.test>;tag=r\nTo: <sip:alice@lab.test>\nCall-ID: r\nCSeq: 1 REGISTER\n\
        Contact: <sip:alice@10.0.0.7:5062>\nContent-Length: 0\n\n";
    logged_in(&mut server, PHONE, "alice", register);
    let status_after_report = |server: &mut Server| {
        server.handle(Input::Invalidated(Invalidated::Accounts(vec![key("alice")])));
        server.advance(100);
        status(server)
    };
    assert_eq!(status_after_report(&mut server), Status::Available);

    server.billing = Box::new(|_, answer| (answer.decision, answer.is_unknown) = (Billing::Deny, true));

    assert_eq!(status_after_report(&mut server), Status::Unreachable);
}

#[test]
fn a_blocked_account_is_not_available_by_its_publications() {
    let mut server = Server::with_digest();
    logged_in(&mut server, PHONE, "alice", &super::phone::note("alice", 1, NOTE));
    assert_eq!(status(&mut server), Status::Available);

    server.billing = Box::new(|_, answer| answer.decision = Billing::Deny);
    server.handle(Input::Invalidated(Invalidated::Accounts(vec![key("alice")])));
    server.advance(100);

    assert_eq!(status(&mut server), Status::Unreachable);
}

#[test]
fn the_forwards_of_a_blocked_or_removed_account_do_not_apply_until_billing_allows_the_account() {
    for is_unknown in [false, true] {
        let mut server = Server::with_digest();
        server.store("alice@lab.test", "call-rules", r#"{"forward":{"default":{"always":"0088213000000"}}}"#);

        for (decision, forwards) in [
            (Billing::Allow, true),
            (Billing::Deny, false),
            (Billing::Unavailable, false),
            (Billing::Allow, true),
            (Billing::Unavailable, true),
        ] {
            server.billing = Box::new(move |subject, answer| {
                if subject.account == "alice@lab.test" {
                    answer.decision = decision;
                    answer.is_unknown = is_unknown && decision == Billing::Deny;
                }
            });
            server.handle(Input::Invalidated(Invalidated::All));
            server.advance(3_000);

            let by_api = server.ask(ApiRequest::Decide { called: key("alice"), caller: "bob".into() });
            assert_eq!(
                matches!(by_api, Some(ApiReply::Decided(Decision::Forward(_)))),
                forwards,
                "{decision:?}"
            );
            assert_eq!(
                asked(&mut server, "INVITE", "alice", "bob").contains(" 302 "),
                forwards,
                "{decision:?}"
            );
        }
    }
}

#[test]
fn the_first_call_to_a_blocked_account_is_not_forwarded_although_billing_is_late() {
    for restarts in [true, false] {
        let mut server = Server::with_digest();
        for user in ["alice@lab.test", "carol@lab.test"] {
            server.store(user, "call-rules", r#"{"forward":{"default":{"always":"0088213000000"}}}"#);
        }
        server.advance(1_000);
        server.billing = Box::new(|subject, answer| {
            if subject.account == "alice@lab.test" {
                answer.decision = Billing::Deny;
            }
        });

        if restarts {
            server.restart(config(false));
        } else {
            server.handle(Input::Invalidated(Invalidated::All));
        }
        server.advance(1_000);
        server.billing = Box::new(|_, answer| answer.decision = Billing::Unavailable);

        let forwards =
            ["alice", "carol"].map(|user| asked(&mut server, "INVITE", user, "bob").contains(" 302 "));
        assert_eq!(forwards, [false, true], "restarts: {restarts}");
    }
}

#[test]
fn billing_is_asked_ahead_once_about_each_user_with_call_rules_although_one_account_fails() {
    let mut server = Server::with_digest();
    let users: Vec<_> = (100..200).map(|number| format!("{number}@lab.test")).collect();
    for user in &users {
        server.store(user, "call-rules", r#"{"forward":{"default":{"always":"0088213000000"}}}"#);
    }
    let accounts = Rc::new(RefCell::new(Vec::new()));
    let recorded = accounts.clone();
    server.billing = Box::new(move |subject, answer| {
        recorded.borrow_mut().push(subject.account.clone());
        if subject.account == "150@lab.test" {
            answer.decision = Billing::Unavailable;
        }
    });

    server.handle(Input::Invalidated(Invalidated::All));
    for _ in 0..20 {
        server.advance(500);
    }

    accounts.borrow_mut().sort();
    assert_eq!(*accounts.borrow(), users);
}

#[test]
fn a_caller_rings_through_under_each_of_its_addresses() {
    for (listed, caller) in [("202", "boss"), ("sip:boss@lab.test", "202")] {
        let mut server = Server::with_digest();
        with_numbers(&mut server, &[("202", "boss")]);
        server.store(
            "alice@lab.test",
            "call-rules",
            &format!(r#"{{"do_not_disturb":{{"ring_through":["{listed}"]}}}}"#),
        );
        set_status(&mut server, Status::DoNotDisturb, Write::internal());

        assert_eq!(asked(&mut server, "INVITE", "alice", caller), "SIP/2.0 200 OK");
        assert!(asked(&mut server, "INVITE", "alice", "bob").contains(" 480 "));
    }
}

#[test]
fn a_feature_code_to_an_alias_of_the_sender_sets_the_status() {
    let mut server = Server::with_settings(false, |settings| settings.feature_code = "*48".into());
    with_numbers(&mut server, &[("201", "alice")]);

    assert_eq!(message_with(&mut server, "alice", "201", "*485"), "SIP/2.0 200 OK");
    assert_eq!(status(&mut server), Status::DoNotDisturb);
}

#[test]
fn an_explanation_includes_the_decision_of_billing() {
    for (decision, expected) in [
        (Billing::Deny, ("billing", "block")),
        (Billing::Pending, ("billing", "confirm")),
        (Billing::Allow, ("no-rule", "allow")),
    ] {
        let mut server = Server::with_digest();
        set_status(&mut server, Status::Away, Write::internal());
        server.billing = Box::new(move |_, answer| answer.decision = decision);

        let (watcher, presentity, package) = (key("bob"), key("alice"), presence::package::presence());
        let reply = server.ask(ApiRequest::Explain { watcher, presentity, package, is_owner: false });

        let Some(ApiReply::Explained(explained)) = reply else { panic!("{reply:?}") };
        assert_eq!((&*explained.decided_by, &*explained.handling), expected);
        assert_eq!(String::from_utf8_lossy(&explained.document).contains(NOTE), decision == Billing::Allow);
    }
}

#[test]
fn the_explanation_of_a_lamp_has_the_status_that_the_lamp_shows() {
    for (status, expected) in [
        (Status::Away, Status::Available),
        (Status::Ringing, Status::Ringing),
        (Status::OnThePhone, Status::OnThePhone),
    ] {
        let mut server = Server::with_digest();
        set_status(&mut server, status, Write::internal());
        let package = presence::package::find("dialog").unwrap();

        let reply = server.ask(ApiRequest::Explain {
            watcher: key("bob"),
            presentity: key("alice"),
            package,
            is_owner: false,
        });

        let Some(ApiReply::Explained(explained)) = reply else { panic!("{reply:?}") };
        assert_eq!(explained.status, expected);
    }
}

#[test]
fn no_decision_is_explained_while_billing_does_not_answer() {
    let mut server = Server::with_digest();
    server.billing = Box::new(|_, answer| answer.decision = Billing::Unavailable);

    let (watcher, presentity, package) = (key("bob"), key("alice"), presence::package::presence());
    let reply = server.ask(ApiRequest::Explain { watcher, presentity, package, is_owner: false });

    assert_eq!(reply, Some(ApiReply::Unavailable(Cause::Billing)));
}

#[test]
fn without_a_report_of_billing_an_owner_counts_for_the_cache_time() {
    let mut server = Server::with_digest();
    let owners = with_numbers(&mut server, &[("201", "alice")]);
    assert_eq!(owner(&mut server, "201"), key("alice"));

    owners.borrow_mut().insert(key("201"), key("carol"));
    server.advance(60_000);

    assert_eq!(owner(&mut server, "201"), key("carol"));
}

#[test]
fn a_call_does_not_wait_for_billing_and_goes_by_the_last_known_owner() {
    let mut server = Server::with_digest();
    with_numbers(&mut server, &[("201", "alice")]);
    set_status(&mut server, Status::DoNotDisturb, Write::internal());
    owner(&mut server, "201");

    server.is_billing_silent = true;
    server.advance(60_000);

    assert_eq!(asked(&mut server, "INVITE", "201", "bob"), "SIP/2.0 480 Temporarily Unavailable");
}

#[test]
fn a_rule_that_names_an_alias_applies_to_its_present_owner() {
    let mut server = Server::with_digest();
    let owners = with_numbers(&mut server, &[("202", "bob")]);
    server.store("alice@lab.test", "pres-rules", &rules(&[(&one("202"), "block", "")]));
    assert_eq!(statuses(&logged_in(&mut server, PHONE, "bob", &subscribe(1, "", PRESENCE))), [403]);

    owners.borrow_mut().insert(key("202"), key("carol"));
    server.handle(Input::Invalidated(Invalidated::All));
    server.advance(100);

    assert_eq!(
        (view(&mut server, "bob").0, view(&mut server, "carol").0),
        (WatcherStatus::Active, WatcherStatus::Rejected)
    );
}

#[test]
fn a_rule_finds_the_owner_of_an_address_although_billing_names_no_aliases() {
    let mut server = Server::with_digest();
    server.billing = Box::new(|subject, answer| {
        let main = |address: &str| address.starts_with("202@").then(|| key("bob"));
        (answer.presentity, answer.identity) = (main(&subject.presentity), main(&subject.account));
    });

    server.store("alice@lab.test", "pres-rules", &rules(&[(&one("202"), "block", "")]));
    server.advance(100);

    assert_eq!(view(&mut server, "bob").0, WatcherStatus::Rejected);
}

#[test]
fn tiles_show_forwards_and_screens_hide_notes_in_a_new_cluster_and_in_an_older_one_on_request() {
    for (founded_at, setting, expected) in [(4, None, true), (3, None, false), (3, Some(true), true)] {
        let mut config = config(false);
        config.settings.show_ends_and_forwards = setting;
        config.settings.hide_notes_on_screens = setting;
        let mut server = Server::founded_at(founded_at, config);
        server.store("alice@lab.test", "call-rules", r#"{"forward":{"default":{"always":[{"to":"600"}]}}}"#);
        let watch =
            BoardAdmission { main: key("alice"), billing: WatcherStatus::Active, addresses: Vec::new() };

        let reply = server.ask(ApiRequest::Glance(BoardReader::Token, vec![watch]));

        let Some(ApiReply::Glanced(tiles)) = reply else { panic!("{reply:?}") };
        assert_eq!(
            [tiles[0].is_forwarded, server.catalogue.hides_notes],
            [expected; 2],
            "{founded_at} {setting:?}"
        );
    }
}

#[test]
fn the_tenants_of_billing_separate_in_a_new_cluster_and_in_an_older_one_on_request() {
    let (active, rejected) = (WatcherStatus::Active, WatcherStatus::Rejected);
    for (founded_at, setting, expected) in
        [(3, None, rejected), (3, Some(false), active), (2, None, active), (2, Some(true), rejected)]
    {
        let mut config = config(false);
        config.settings.separate_tenants = setting;
        let mut server = Server::founded_at(founded_at, config);
        server.billing = Box::new(|subject, answer| {
            let tenant =
                |address: &str| if address.starts_with("eve@") { "globex" } else { "acme" }.to_owned();
            (answer.tenant, answer.presentity_tenant) =
                (tenant(&subject.account), tenant(&subject.presentity));
        });

        assert_eq!(
            (view(&mut server, "bob").0, view(&mut server, "eve").0),
            (active, expected),
            "{founded_at} {setting:?}"
        );
    }
}

#[test]
fn wrong_passwords_are_limited_by_account_and_source_and_lock_no_other_source_out() {
    let mut server = Server::with_digest();
    let nonce = nonce(&server.answer_to(&udp(PHONE), &subscribe(1, "", PRESENCE)), Algorithm::Md5);
    let attempt = |server: &mut Server, source, cseq, login, is_right| {
        let credentials = authorization(&nonce, Algorithm::Md5, login, "SUBSCRIBE", "sip:alice@lab.test");
        let credentials =
            if is_right { credentials } else { credentials.replace("response=\"", "response=\"0") };
        let request = subscribe(cseq, "", &format!("{PRESENCE}{credentials}"))
            .replace("From: <sip:bob", "From: <sip:alice");
        statuses(&server.receive(&udp(source), &request))[0]
    };

    // 100 is another login of alice.
    let wrong: Vec<_> = (0..12)
        .map(|n| attempt(&mut server, STRANGER, 10 + n, ["alice", "100"][n as usize % 2], false))
        .collect();

    assert_eq!(wrong, [[403; 10].as_slice(), &[480; 2]].concat());
    assert_eq!(
        attempt(&mut server, STRANGER, 30, "alice", true),
        480,
        "the answer does not show a right guess"
    );
    assert_eq!(attempt(&mut server, PHONE, 31, "alice", true), 200);
    server.advance(7_000);
    assert_eq!(attempt(&mut server, STRANGER, 32, "alice", true), 200);
}

#[test]
fn wrong_passwords_behind_a_trusted_proxy_count_for_the_address_that_it_reports() {
    let mut server = Server::with_digest();
    let edge = udp(PHONE);
    server.trust(&edge);
    let nonce = nonce(&server.answer_to(&edge, &subscribe(1, "", PRESENCE)), Algorithm::Md5);
    let right = authorization(&nonce, Algorithm::Md5, "alice", "SUBSCRIBE", "sip:alice@lab.test");
    let wrong = right.replace("response=\"", "response=\"0");
    let mut attempt = |source: &str, cseq, credentials: &str| {
        let via = format!("Via: SIP/2.0/UDP {source};branch=z9hG4bKp{cseq}\n");
        let request = subscribe(cseq, "", &format!("{via}{PRESENCE}{credentials}"));
        statuses(&server.receive(&edge, &request.replace("From: <sip:bob", "From: <sip:alice")))[0]
    };

    for cseq in 10..20 {
        assert_eq!(attempt("192.0.2.108", cseq, &wrong), 403);
    }

    assert_eq!(attempt("192.0.2.108", 20, &right), 480);
    assert_eq!(attempt("192.0.2.109", 21, &right), 200);
}

#[test]
fn a_write_that_reaches_the_log_after_its_deadline_is_not_stored() {
    let mut server = Server::with_digest();
    set_status(&mut server, Status::Away, Write::internal());

    server.log_paused = true;
    assert_eq!(set_status(&mut server, Status::DoNotDisturb, Write::internal()), None);
    server.advance(4_000);
    server.log_paused = false;
    server.commit_all();

    assert_eq!(server.reply.take(), Some(ApiReply::Refused(CommandRefusal::Late)));
    let retry = Write { deadline: Some(Timestamp(1)), ..Write::internal() };
    assert_eq!(
        set_status(&mut server, Status::DoNotDisturb, retry),
        Some(ApiReply::Refused(CommandRefusal::Late))
    );
    assert_eq!(status(&mut server), Status::Away);
}

#[test]
fn a_late_copy_of_a_stored_write_is_reported_as_stored() {
    let mut server = Server::with_digest();
    let write = Write {
        idempotency_key: Some(IdempotencyKey([7; 16])),
        deadline: Some(Timestamp(1_003_500)),
        ..Write::internal()
    };
    set_status(&mut server, Status::Away, write.clone());
    server.advance(4_000);

    assert_matches!(set_status(&mut server, Status::Away, write), Some(ApiReply::Done(_)));
}

#[test]
fn while_billing_is_down_nothing_is_stored_under_what_may_be_an_alias() {
    let mut server = Server::with_digest();
    with_numbers(&mut server, &[("201", "bob")]);
    assert_eq!(owner(&mut server, "201"), key("bob"));
    server.billing = Box::new(|_, answer| answer.decision = Billing::Unavailable);
    assert_eq!(owner(&mut server, "alice"), key("alice"));

    server.store("alice@lab.test", "pres-rules", &rules(&[(&one("eve"), "block", "")]));

    let refused = Some(ApiReply::Unavailable(Cause::Billing));
    assert_eq!(server.reply, refused);
    assert_eq!(set_status(&mut server, Status::Away, Write::internal()), refused);
}

#[test]
fn a_repeated_write_does_not_undo_a_later_one() {
    let (mut server, write) = (
        Server::with_digest(),
        Write { idempotency_key: Some(IdempotencyKey([7; 16])), ..Write::internal() },
    );
    let list = |document: &'static str, write| SetDocument {
        key: key("team"),
        kind: DocumentKind::List,
        document: document.into(),
        replaces: Position::default(),
        write,
    };
    set_status(&mut server, Status::DoNotDisturb, write.clone());
    set_status(&mut server, Status::Away, Write::internal());
    let other = Write { idempotency_key: Some(IdempotencyKey([8; 16])), ..write.clone() };
    server.ask(ApiRequest::SetDocument(list("bob@lab.test", other.clone())));
    server.store("team@lab.test", "list", "");

    let repeats = [
        set_status(&mut server, Status::DoNotDisturb, write),
        server.ask(ApiRequest::SetDocument(list("bob@lab.test", other.clone()))),
    ];

    assert!(repeats.iter().all(|reply| matches!(reply, Some(ApiReply::Done(_)))), "{repeats:?}");
    assert_eq!(status(&mut server), Status::Away);
    assert_eq!(
        server.ask(ApiRequest::Document(key("team"), DocumentKind::List)),
        Some(ApiReply::Document("".into(), Position::default()))
    );
}

#[test]
fn a_document_larger_than_a_command_is_stored_whole() {
    let list: Vec<_> = (0..2_000).map(|n| format!("{n:0>90}@lab.test")).collect();
    let mut server = Server::with(config(false));

    server.store("team@lab.test", "list", &list.join(" "));

    let Some(ApiReply::Document(stored, _)) =
        server.ask(ApiRequest::Document(key("team"), DocumentKind::List))
    else {
        panic!("no document")
    };
    assert!(stored == list.join(" "));
}

#[test]
fn stored_rules_that_cannot_be_parsed_show_nothing_and_are_reported() {
    let mut server = Server::with_digest();
    set_status(&mut server, Status::Away, Write::internal());

    server.store("alice@lab.test", "pres-rules", "<ruleset");
    server.store("alice@lab.test", "call-rules", "{");

    assert_eq!(view(&mut server, "bob"), (WatcherStatus::Active, false));
    assert_eq!(asked(&mut server, "INVITE", "alice", "bob"), "SIP/2.0 200 OK");
    server.advance(100);
    assert_eq!(server.unreadable, [DocumentKind::Rules, DocumentKind::CallRules].into());
}
