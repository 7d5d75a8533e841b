//! The way to a phone: when its flow opens, moves, and carries only small messages, and what a restart leaves behind.

use presence_agent::auth::BillingDecision;
use sip::Message;
use sip::control::FlowSign;

use super::lists::team;
use super::phone::{PHONE, PRESENCE, body, call, note, notify, statuses, watch};
use super::server::{INNER, Server, config, stream, udp};

const OTHER_DISPATCHER: &str = "127.0.0.2:7060";
const LIST: &str = "Event: presence\nExpires: 600\nSupported: eventlist\n";

#[test]
fn a_request_of_its_user_opens_a_flow_and_one_of_another_user_does_not() {
    let mut server = after_an_outage();

    let of_other =
        server.sign(INNER, &udp(PHONE), FlowSign::Authenticated(FlowSign::user("sip:eve@lab.test")));
    let of_user =
        server.sign(INNER, &udp(PHONE), FlowSign::Authenticated(FlowSign::user("sip:bob@lab.test")));

    assert!(of_other.is_empty(), "{of_other:?}");
    assert_eq!(notes(&server.accept(of_user)), 8);
}

#[test]
fn a_keep_alive_causes_only_a_probe_whose_answer_brings_the_lamps() {
    let mut server = after_an_outage();

    let heard = server.sign(INNER, &udp(PHONE), FlowSign::Heard);
    let answered = server.sign(INNER, &udp(PHONE), FlowSign::Answered);

    assert_eq!((heard.len(), server.wanted_probes.len()), (0, 1));
    assert_eq!(notes(&server.accept(answered)), 8);
}

#[test]
fn the_keep_alive_of_a_healthy_phone_and_that_of_a_stranger_cause_nothing() {
    let mut server = watching(Server::open(), 1);
    let entries = server.log_length();

    let mut sent = server.sign(INNER, &udp(PHONE), FlowSign::Heard);
    sent.extend(server.sign(OTHER_DISPATCHER, &udp("203.0.113.9:5060"), FlowSign::Heard));

    assert_eq!((sent.len(), server.wanted_probes.len(), server.log_length()), (0, 0, entries));
}

#[test]
fn only_the_answer_to_its_probe_moves_a_flow_to_another_dispatcher() {
    for proxies in ["", "Record-Route: <sip:198.51.100.7:40000;lr>\n"] {
        let mut server = Server::open();
        server.subscribed(&watch("bob", "u0", 1, "", &format!("{proxies}{PRESENCE}")));
        let mut hop_after = |sign, cseq| {
            server.sign(OTHER_DISPATCHER, &udp(PHONE), sign);
            server.advance(100);
            let (_, notifies) = server.exchange(&note("u0", cseq, &format!("note {cseq}")));
            assert_eq!(notifies[0].values(sip::Name::Route).count(), proxies.lines().count());
            server.last_hop.unwrap().to_string()
        };

        assert_eq!(hop_after(FlowSign::Heard, 1), INNER);
        assert_eq!(hop_after(FlowSign::Authenticated(FlowSign::user("sip:bob@lab.test")), 2), INNER);
        assert_eq!(hop_after(FlowSign::Answered, 3), OTHER_DISPATCHER);
        assert_eq!(hop_after(FlowSign::Heard, 4), OTHER_DISPATCHER);
        assert_eq!(server.wanted_probes, [OTHER_DISPATCHER.parse().unwrap(); 2]);
    }
}

#[test]
fn a_list_travels_in_small_parts_once_a_probe_has_passed_and_the_list_has_not() {
    let mut server = team(Server::open(), 3);
    let first = server.receive(&udp(PHONE), &watch("bob", "team", 1, "", LIST));
    server.advance(1_500);

    let answered = server.sign(INNER, &udp(PHONE), FlowSign::Answered);

    assert!(notify(&first).bytes().len() > 1_472 && server.wanted_probes.len() == 1);
    assert_carries_all_in_parts(&server.accept(answered), 3, 1_472);
}

#[test]
fn a_513_is_no_delivery_and_the_list_follows_in_small_parts() {
    let mut server = team(Server::open(), 3);
    let first = server.receive(&udp(PHONE), &watch("bob", "team", 1, "", LIST));

    server.receive_response(&udp(PHONE), notify(&first), 513);
    let retried = server.advance(1_000);

    assert_carries_all_in_parts(&server.accept(retried), 3, 1_472);
}

#[test]
fn a_lamp_loses_the_details_of_its_call_only_if_it_has_failed_for_its_size() {
    for is_line_down in [false, true] {
        let mut server = team(Server::open(), 3);
        server.exchange(&call("u1", 1, &"long-call-id".repeat(10), "early"));
        let mut sent =
            server.receive(&udp(PHONE), &watch("bob", "team", 1, "", &LIST.replace("presence", "dialog")));

        let mut accepted = Vec::new();
        for second in 0..120 {
            let is_up = !is_line_down || second > 100;
            let passes = |notify: &Message| is_up && (is_line_down || notify.bytes().len() <= 1_472);
            while let Some(notify) = sent.pop().filter(|notify| notify.is_request() && passes(notify)) {
                sent.extend(server.receive_response(&udp(PHONE), &notify, 200));
                accepted.push(body(&notify));
            }
            sent = server.advance(1_000);
            if !std::mem::take(&mut server.wanted_probes).is_empty() && is_up {
                sent.extend(server.sign(INNER, &udp(PHONE), FlowSign::Answered));
            }
        }

        let lit = accepted.iter().find(|body| body.contains(">early<")).expect("the lamp");
        assert_eq!(lit.contains("long-call-id"), is_line_down, "{lit}");
    }
}

#[test]
fn an_entry_that_never_fits_blocks_no_other_entry_and_repeats_nothing_else() {
    let mut server = team(Server::open(), 3);
    server.exchange(&note("u0", 1, &"long ".repeat(150)));
    let mut sent = server.receive(&udp(PHONE), &watch("bob", "team", 1, "", LIST));

    let mut accepted = Vec::new();
    for _ in 0..60 {
        while let Some(notify) = sent.pop().filter(Message::is_request) {
            let status = if notify.bytes().len() > 1_472 { 513 } else { 200 };
            sent.extend(server.receive_response(&udp(PHONE), &notify, status));
            accepted.extend((status == 200).then_some(notify));
        }
        sent = server.advance(1_000);
    }

    assert_carries_all_in_parts(&accepted, 2, 1_472);
}

#[test]
fn a_list_that_has_closed_its_connection_follows_in_parts_below_16_kib() {
    let mut server = team(Server::open(), 60);
    (0..60).for_each(|user| drop(server.exchange(&note(&format!("u{user}"), 1, "here"))));
    let first = server.receive(&stream(PHONE, 7), &watch("bob", "team", 1, "", LIST));
    server.advance(1_500);

    server.sign(INNER, &stream(PHONE, 8), FlowSign::Disconnected);
    assert!(server.advance(1_000).is_empty(), "another connection of the host has ended");
    server.sign(INNER, &stream(PHONE, 7), FlowSign::Disconnected);
    let retried = server.advance(1_000);

    assert!(notify(&first).bytes().len() > 16_384);
    assert_carries_all_in_parts(&server.accept(retried), 60, 16_384);
}

#[test]
fn a_list_behind_a_proxy_stays_below_16_kib() {
    let mut server = team(Server::open(), 60);
    (0..60).for_each(|user| drop(server.exchange(&note(&format!("u{user}"), 1, "here"))));
    let headers = format!("Record-Route: <sip:{PHONE};transport=tcp;lr>\n{LIST}");

    let sent = server.receive(&stream(PHONE, 7), &watch("bob", "team", 1, "", &headers));

    assert_carries_all_in_parts(&server.accept(sent), 60, 16_384);
}

#[test]
fn lamps_follow_a_phone_whose_binding_has_ended_and_no_other_phone() {
    const NEW_PORT: &str = "198.51.100.7:40002";
    for (logs_out, call_id, expected) in
        [(false, "desk", NEW_PORT), (true, "desk", NEW_PORT), (false, "mobile", PHONE)]
    {
        let mut server = watching(Server::open(), 1);
        server.receive(&udp(PHONE), &register("desk", 1, 60));
        if logs_out {
            server.receive(&udp(PHONE), &register("desk", 2, 0));
        }
        server.advance(120_000);

        server.receive(&udp(NEW_PORT), &register(call_id, 3, 60));
        server.advance(100);

        let flows = server.flows(&udp("198.51.100.9:5060"), &note("u0", 1, "changed"));
        assert_eq!(flows.last(), Some(&udp(expected)), "{logs_out} {call_id}");
    }
}

#[test]
fn at_the_quota_a_key_replaces_what_a_restart_has_left_behind_but_no_live_subscription() {
    for (answer, expected) in [(Some(481), 200), (None, 200), (Some(200), 480)] {
        let mut server = with_quota_of_one();
        let request = |cseq| {
            watch("bob", "u0", cseq, "", &format!("P-Asserted-Identity: <sip:bob@lab.test>\n{PRESENCE}"))
        };
        server.subscribed(&request(1));

        let check = server.receive(&udp(PHONE), &request(2).replace("Call-ID: ", "Call-ID: restarted-"));
        let mut sent =
            answer.map_or(Vec::new(), |status| server.receive_response(&udp(PHONE), notify(&check), status));
        for _ in 0..9 {
            sent.extend(server.advance(100));
        }

        assert_eq!((statuses(&check), statuses(&sent)), (vec![], vec![expected]), "{answer:?}");
    }
}

fn register(call_id: &str, cseq: u32, expires: u32) -> String {
    let request = watch("bob", "bob", cseq, "", &format!("Expires: {expires}\n"));
    let request = request.replace("SUBSCRIBE sip:bob@", "SUBSCRIBE sip:").replace("SUBSCRIBE", "REGISTER");
    request.replace("Call-ID: bob-bob", &format!("Call-ID: {call_id}"))
}

fn with_quota_of_one() -> Server {
    let mut config = config(false);
    config.limits.subscriptions_per_account = 1;
    config.settings.trust_asserted_identity = true;
    let mut server = Server::with(config);
    server.trust(&udp(PHONE));
    server.billing = Box::new(|_, answer| answer.decision = BillingDecision::Allow);
    server
}

/// Returns the server with bob's subscriptions to this many users.
fn watching(mut server: Server, keys: usize) -> Server {
    for key in 0..keys {
        server.subscribed(&watch("bob", &format!("u{key}"), 1, "", PRESENCE));
    }
    server
}

/// Returns a server whose eight changes have not reached bob for three minutes.
fn after_an_outage() -> Server {
    let mut server = watching(Server::open(), 8);
    for key in 0..8 {
        server.receive(&udp(PHONE), &note(&format!("u{key}"), 1, "changed"));
    }
    for _ in 0..360 {
        server.advance(500);
    }
    server
}

fn notes(notifies: &[Message]) -> usize {
    notifies.iter().filter(|notify| body(notify).contains("changed")).count()
}

#[track_caller]
fn assert_carries_all_in_parts(notifies: &[Message], entries: usize, max_size: usize) {
    let sizes: Vec<_> = notifies.iter().map(|notify| notify.bytes().len()).collect();
    let states: usize = notifies.iter().map(|notify| body(notify).matches("<instance ").count()).sum();
    assert!(sizes.iter().all(|size| *size <= max_size), "{sizes:?}");
    assert_eq!(states, entries);
}
