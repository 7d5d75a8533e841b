//! Calls: the decision, the one status, and the keys of phones.

use sip::control::{Offer, Onward};
use sip::digest::Algorithm;
use sip::{Message, Method, Name};

use super::phone::{
    PHONE, PRESENCE, authorization, body, header, nonce, publish, statuses, subscribe, text, to_tag, watch,
};
use super::policy::{one, rules};
use super::server::{SECRET, Server, config, udp};

const ALICE: &str = "alice@lab.test";
const FORWARD_TO_201: &str = r#"{"forward": {"default": {"always": "201"}}}"#;
const FORWARD_IF_UNREACHABLE: &str = r#"{"forward": {"unreachable": {"always": "201"}}}"#;
const EVERYTHING: &str =
    "<pr:provide-persons><pr:all-persons/></pr:provide-persons><pr:provide-all-attributes/>";
const DND: &str = r#"<presence xmlns="urn:ietf:params:xml:ns:pidf" xmlns:dm="urn:ietf:params:xml:ns:pidf:data-model" xmlns:rpid="urn:ietf:params:xml:ns:pidf:rpid" entity="sip:alice@lab.test"><tuple id="t"><status><basic>closed</basic></status></tuple><dm:person id="p"><rpid:activities><rpid:busy/></rpid:activities><dm:note>At the clinic</dm:note></dm:person></presence>"#;

#[test]
fn a_call_without_a_pbx_goes_to_the_last_phone_if_the_caller_may_watch() {
    let mut server = Server::with_digest();
    for (number, contact) in [(1, "desk"), (2, "mobile")] {
        let register =
            watch("alice", "alice", 10 * number, "", "").replace("alice@10.", &format!("{contact}@10."));
        assert_eq!(logged_in(&mut server, "alice", "REGISTER", &register).status(), Some(200));
    }
    server.offer = Some(Offer::Phone);
    server.store(
        ALICE,
        "pres-rules",
        &rules(&[(&one("bob"), "allow", EVERYTHING), (&one("eve"), "block", "")]),
    );
    let mut call = |account: &str, from: &str, cseq| {
        logged_in(&mut server, account, "INVITE", &watch(from, "alice", cseq, "", ""))
    };

    let phones = Onward::of(&call("bob", "bob", 10)).unwrap().phones;

    assert!(phones.len() == 2 && phones[0].contact.starts_with("sip:mobile@"), "{phones:?}");
    assert_eq!(call("eve", "eve", 20).status(), Some(403));
    assert_eq!(call("carol", "bob", 30).status(), Some(403));
}

#[test]
fn an_upgraded_cluster_connects_no_calls_by_itself() {
    let mut server = Server::founded_at(2, config(false));
    server.offer = Some(Offer::PhoneByDefault);

    let call = watch("bob", "alice", 1, "", "").replace("SUBSCRIBE", "INVITE");

    assert_eq!(statuses(&server.receive(&udp(PHONE), &call)), [404]);
}

#[test]
fn only_a_key_for_a_name_that_is_no_account_goes_to_the_upstream() {
    let mut server = Server::with_digest();
    server.offer = Some(Offer::Upstream);
    let mut key = |name: &str, is_unknown: bool| {
        server.billing = Box::new(move |_, answer| answer.unknown_presentity = is_unknown);
        logged_in(&mut server, "bob", "SUBSCRIBE", &watch("bob", name, 1, "", "Event: dialog\n")).status()
    };

    assert_eq!([key("alice", false), key("701", true)], [Some(200), Some(305)]);
}

#[test]
fn a_signed_subscribe_is_no_report_and_needs_credentials() {
    let mut server = Server::with_digest();

    let sent = server.receive_report(&watch("bob", "701", 1, "", "Event: dialog\n"), SECRET);

    assert_eq!(statuses(&sent), [401]);
}

#[test]
fn a_question_with_the_signature_of_another_secret_is_refused() {
    let question = watch("bob", "alice", 1, "", "").replace("SUBSCRIBE", "OPTIONS");

    assert_eq!(statuses(&Server::open().receive_report(&question, "another")), [503]);
}

/// Sends a SUBSCRIBE with another method, and answers its challenge. Returns the final response.
fn logged_in(server: &mut Server, user: &str, method: &str, request: &str) -> Message {
    let request = request.replace("SUBSCRIBE", method);
    let uri = request.split(' ').nth(1).unwrap();
    let mut answer_to = |request: &str| {
        server.receive(&udp(PHONE), request).into_iter().find(|sent| sent.status() >= Some(200)).unwrap()
    };
    let nonce = nonce(&answer_to(&request), Algorithm::Md5);
    let login = authorization(&nonce, Algorithm::Md5, user, method, uri);
    answer_to(
        &request
            .replace("z9hG4bK", "z9hG4bKagain")
            .replace("Content-Length", &format!("{login}Content-Length")),
    )
}

#[test]
fn keys_and_programs_change_the_same_rules() {
    let mut server = Server::open();
    let mut keys = Keys::subscribe(&mut server);

    let sent = server.store(ALICE, "call-rules", FORWARD_TO_201);
    assert_eq!(shown(&mut server, &sent).as_deref(), Some("201"));
    assert_eq!(keys.press(&mut server, Some("202")).as_deref(), Some("202"));
    assert_eq!(forwarded_to(&mut server).as_deref(), Some("202"));
    assert_eq!((keys.press(&mut server, None), forwarded_to(&mut server)), (None, None));

    keys.press(&mut server, Some("203"));
    let sent = server.store(ALICE, "call-rules", "");
    assert_eq!((shown(&mut server, &sent), forwarded_to(&mut server)), (None, None));
}

#[test]
fn a_change_and_a_press_bring_their_key_alone_and_a_refresh_brings_all_keys() {
    let mut server = Server::open();
    let mut keys = Keys::subscribe(&mut server);
    let counts = |notifies: Vec<Message>| -> Vec<usize> {
        notifies.iter().map(|notify| body(notify).matches("<device>").count()).collect()
    };

    let sent =
        server.store(ALICE, "call-rules", r#"{"forward": {"default": {"always": "201", "busy": "202"}}}"#);
    let changed = server.accept(sent);
    let (_, pressed_again) = server.exchange(&keys.request(Some("201")));
    let (_, refreshed) = server.exchange(&Keys::subscription(9, &keys.to_tag));

    assert_eq!(header(&changed[0], Name::ContentType), "application/x-as-feature-event+xml");
    assert!(changed.iter().all(|notify| notify.bytes().len() <= 1_300), "{changed:?}");
    assert!(
        body(&changed[1]).contains("<forwardTo>202<") && body(&changed[1]).ends_with("</ForwardingEvent>\n")
    );
    assert!(body(&pressed_again[0]).contains("<forwardTo>201<"));
    assert_eq!([changed, pressed_again, refreshed].map(counts), [vec![1, 1], vec![1], vec![4]]);
}

#[test]
fn a_key_whose_notify_has_failed_is_sent_again_also_if_it_has_its_old_state() {
    let mut server = Server::open();
    Keys::subscribe(&mut server);
    let lost = server.store(ALICE, "call-rules", FORWARD_TO_201);
    server.store(ALICE, "call-rules", "");

    let sent = server.receive_response(&udp(PHONE), &lost[0], 408);

    assert_eq!(shown(&mut server, &sent), None);
}

#[test]
fn a_user_without_a_phone_whose_calls_are_forwarded_shows_as_reachable_if_that_is_turned_on() {
    let by_hours = r#"{"time_zone": "UTC", "forward": {"unreachable": {"always": {"to": "201", "hours": "0:00-9:00"}}}}"#;
    for (is_on, rules, is_open, target) in [
        (true, FORWARD_IF_UNREACHABLE, true, Some("201")),
        (true, FORWARD_TO_201, true, Some("201")),
        (false, FORWARD_IF_UNREACHABLE, false, Some("201")),
        (true, by_hours, false, Some("201")),
        (true, r#"{"forward": {"away": {"always": "201"}}}"#, false, None),
        (true, r#"{"forward": {"unreachable": {"busy": "201"}}}"#, false, None),
    ] {
        let mut server = Server::with_settings(true, |settings| settings.reachable_by_forward = is_on);
        let (_, first) = server.subscribed(&subscribe(1, "", PRESENCE));

        let sent = server.store(ALICE, "call-rules", rules);

        let shown = notified(&mut server, &sent).unwrap_or_else(|| body(&first));
        assert_eq!(shown.contains("<basic>open<"), is_open, "{is_on} {rules}: {shown}");
        assert!(!shown.contains("201"), "{shown}");
        assert_eq!(forwarded_to(&mut server).as_deref(), target, "{is_on} {rules}");
    }
}

#[test]
fn a_forward_shows_no_user_as_reachable_who_does_not_want_to_be_disturbed() {
    let mut server = Server::with_settings(true, |settings| settings.reachable_by_forward = true);
    server.store(ALICE, "call-rules", FORWARD_IF_UNREACHABLE);
    server.receive(&udp(PHONE), &publish(1, PRESENCE, DND));

    let (_, first) = server.subscribed(&subscribe(1, "", PRESENCE));

    assert!(!body(&first).contains("<basic>open<"), "{}", body(&first));
    assert_eq!(forwarded_to(&mut server), None);
}

#[test]
fn a_key_is_applied_to_rules_that_changed_while_it_waited_for_the_log() {
    let mut server = Server::open();
    let mut keys = Keys::subscribe(&mut server);
    server.log_paused = true;

    server.store(ALICE, "call-rules", r#"{"ring_through": "100"}"#);
    server.receive(&udp(PHONE), &keys.request(Some("202")));
    server.log_paused = false;

    assert_eq!(statuses(&server.commit_all()), [200]);
    assert_eq!(forwarded_to(&mut server).as_deref(), Some("202"));
    assert_eq!(call(&mut server, "sip:100@lab.test").status(), Some(200));
}

#[test]
fn a_repeated_key_does_not_undo_a_later_change() {
    let mut server = Server::open();
    let request = Keys::subscribe(&mut server).request(Some("202"));
    server.receive(&udp(PHONE), &request);
    server.store(ALICE, "call-rules", FORWARD_TO_201);

    let repeated = server.receive(&udp(PHONE), &request.replacen(";rport", "again;rport", 1));

    assert_eq!((statuses(&repeated), forwarded_to(&mut server).as_deref()), (vec![200], Some("201")));
}

#[test]
fn a_key_that_is_not_stored_is_not_accepted() {
    let mut server = Server::open();
    let mut keys = Keys::subscribe(&mut server);

    for target in ["alice@lab.test", "voicemail"] {
        assert_eq!(statuses(&server.receive(&udp(PHONE), &keys.request(Some(target)))), [400], "{target}");
    }
    server.log_paused = true;
    server.receive(&udp(PHONE), &keys.request(Some("202")));
    assert_eq!(statuses(&server.fail_commands()), [503]);
    server.receive(&udp(PHONE), &keys.request(Some("202")));
    assert!(server.lose_commands().is_empty());
    assert_eq!(forwarded_to(&mut server), None);
}

#[test]
fn a_refused_caller_learns_no_more_than_as_a_watcher() {
    let mut server = Server::open();
    server.receive(&udp(PHONE), &publish(1, "Event: presence\n", DND));
    let reasons = |server: &mut Server| {
        let callers = [
            "bob@lab.test",
            "carol@lab.test",
            "dave@lab.test",
            "eve@lab.test",
            "anonymous@anonymous.invalid",
        ];
        callers.map(|caller| reason(server, &format!("sip:{caller}")))
    };
    assert_eq!(reasons(&mut server), ["At the clinic"; 5]);

    let availability = "<pr:provide-services><pr:all-services/></pr:provide-services>";
    let restricted = [
        (&*one("bob"), "polite-block", ""),
        (&one("carol"), "confirm", ""),
        (&one("dave"), "allow", availability),
        (&one("eve"), "block", ""),
    ];
    server.store(ALICE, "pres-rules", &rules(&restricted));

    assert_eq!(reasons(&mut server), ["Temporarily Unavailable"; 5]);
}

#[test]
fn presence_shows_do_not_disturb_while_calls_are_refused_in_every_status() {
    const MINUTE: u64 = 60_000;
    let mut server = Server::open();
    let noted = DND.replace("closed", "open").replace("rpid:busy", "rpid:away");
    server.receive(&udp(PHONE), &publish(1, "Event: presence\nExpires: 3600\n", &noted));
    server.store(
        ALICE,
        "pres-rules",
        &rules(&[(&one("carol"), "polite-block", ""), (&one("bob"), "allow", EVERYTHING)]),
    );
    server.subscribed(&subscribe(1, "", "Event: presence\nExpires: 3600\n"));
    // The clock of the server begins at 00:16:40.
    let hours = r#"{"time_zone": "UTC", "do_not_disturb": {"in_every_status": true, "hours": "0:20-0:30"}}"#;
    let sent = server.store(ALICE, "call-rules", hours);
    notified(&mut server, &sent);
    // Returns whether the last NOTIFY shows do not disturb.
    let after = |server: &mut Server, millis| {
        let sent: Vec<_> = [millis, 1_000].into_iter().flat_map(|millis| server.advance(millis)).collect();
        notified(server, &sent).map(|body| body.contains("donotdisturb"))
    };

    assert_ne!(after(&mut server, MINUTE), Some(true));
    assert_eq!(after(&mut server, 3 * MINUTE), Some(true));
    let reasons = ["sip:bob@lab.test", "sip:carol@lab.test"].map(|caller| reason(&mut server, caller));
    assert_eq!(reasons, ["Do not disturb", "Temporarily Unavailable"]);
    assert_eq!(after(&mut server, 5 * MINUTE), None);
    assert_eq!(after(&mut server, 5 * MINUTE), Some(false));
    assert_eq!(call(&mut server, "sip:bob@lab.test").status(), Some(200));

    let sent = server.store(ALICE, "call-rules", r#"{"do_not_disturb": {"in_every_status": true}}"#);
    notified(&mut server, &sent);
    assert_eq!(after(&mut server, 1_000), Some(true));
    let sent = server.store(ALICE, "call-rules", "");
    notified(&mut server, &sent);
    assert_eq!(after(&mut server, 1_000), Some(false));
}

/// The subscription of alice's phone to its keys.
struct Keys {
    to_tag: String,
    cseq: u32,
}

impl Keys {
    fn subscribe(server: &mut Server) -> Keys {
        let (answer, _) = server.subscribed(&Keys::subscription(1, ""));
        Keys { to_tag: to_tag(&answer), cseq: 1 }
    }

    fn subscription(cseq: u32, to_tag: &str) -> String {
        let request = subscribe(cseq, to_tag, "Event: as-feature-event\nExpires: 600\n");
        request.replace("<sip:bob@lab", "<sip:alice@lab").replace("Content-Length: 0", "Content-Length: ?")
    }

    /// Returns the request that forwards all calls to a target, or ends that.
    fn request(&mut self, target: Option<&str>) -> String {
        self.cseq += 1;
        let (is_on, target) = (target.is_some(), target.unwrap_or_default());
        let request = Keys::subscription(self.cseq, &self.to_tag)
            .replace("Content-Length", "Content-Type: application/x-as-feature-event+xml\nContent-Length");
        format!(
            "{request}<SetForwarding><forwardingType>forwardImmediate</forwardingType>\
             <activateForward>{is_on}</activateForward><forwardDN>{target}</forwardDN></SetForwarding>"
        )
    }

    /// Returns the target that the key shows afterwards.
    fn press(&mut self, server: &mut Server, target: Option<&str>) -> Option<String> {
        let sent = server.receive(&udp(PHONE), &self.request(target));
        assert_eq!(statuses(&sent), [200]);
        shown(server, &sent)
    }
}

/// Answers the NOTIFY among the messages and those that follow it. Returns the body of the last NOTIFY.
fn notified(server: &mut Server, sent: &[Message]) -> Option<String> {
    let notify = sent.iter().find(|sent| sent.is_request() && sent.method() == Method::Notify)?;
    let following = server.receive_response(&udp(PHONE), notify, 200);
    notified(server, &following).or(Some(body(notify)))
}

/// Returns the target on the key that forwards all calls, if the key is on.
fn shown(server: &mut Server, sent: &[Message]) -> Option<String> {
    let body = notified(server, sent).expect("a NOTIFY");
    let key = body.split("--vedette").find(|part| part.contains("forwardImmediate")).expect("the key");
    let target = || key.split_once("<forwardTo>").unwrap().1.split('<').next().unwrap().to_owned();
    key.contains("<forwardStatus>true").then(target)
}

/// Asks about a call to alice, as a dispatcher does.
fn call(server: &mut Server, caller: &str) -> Message {
    static CALLS: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    let number = CALLS.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    let question = format!(
        "OPTIONS sip:{ALICE} SIP/2.0\nVia: SIP/2.0/TCP 127.0.0.1:7060;branch=z9hG4bKc{number}\nMax-Forwards: 70\n\
         From: <{caller}>;tag=c\nTo: <sip:{ALICE}>\nCall-ID: call{number}\nCSeq: 1 OPTIONS\nContent-Length: 0\n\n"
    );
    server.receive_report(&question, SECRET).remove(0)
}

fn forwarded_to(server: &mut Server) -> Option<String> {
    let answer = call(server, "sip:300@lab.test");
    let target = || header(&answer, Name::Contact).replace("<sip:", "").replace("@lab.test>", "");
    (answer.status() == Some(302)).then(target)
}

fn reason(server: &mut Server, caller: &str) -> String {
    let answer = text(&call(server, caller));
    answer.lines().next().and_then(|line| line.strip_prefix("SIP/2.0 480 ")).expect("a refusal").to_owned()
}
