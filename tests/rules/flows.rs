//! The way to a phone: when its flow opens, moves, and carries only small messages, and what a restart leaves behind.

use presence_agent::AgentConfig;
use presence_agent::auth::BillingDecision;
use proxy::local_addresses::Flow;
use sip::Message;
use sip::control::FlowSign;

use super::lists::{entries, team};
use super::phone::{OPEN, PHONE, PRESENCE, body, call, note, notify, publish, statuses, watch};
use super::server::{INNER, Server, config, stream, udp};

const OTHER_DISPATCHER: &str = "127.0.0.2:7060";
const NEW_PORT: &str = "198.51.100.7:40002";
const PROXY_ROUTE: &str = "Record-Route: <sip:198.51.100.7:40000;lr>\n";
const FEATURE_KEYS: &str = "Event: as-feature-event\nExpires: 600\n";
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
    for proxies in ["", PROXY_ROUTE] {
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

    let copy = server.sign(INNER, &udp(PHONE), FlowSign::Answered);
    let parts = server.advance(600);

    assert!(notify(&first).bytes().len() > 1_472 && server.wanted_probes.len() == 1);
    assert_eq!(notify(&copy).bytes(), notify(&first).bytes());
    assert_carries_all_in_parts(&server.accept(parts), 3, 1_472);
}

#[test]
fn a_list_travels_in_small_parts_once_an_empty_notify_has_passed_between_two_failures() {
    for (flow, route, refusal) in
        [(udp(PHONE), "", None), (stream(PHONE, 7), PROXY_ROUTE, None), (udp(PHONE), "", Some(400))]
    {
        let mut server = team(Server::open(), 3);
        let first = server.receive(&flow, &watch("bob", "team", 1, "", &format!("{route}{LIST}")));

        let accepted = run_small_path(&mut server, first, 20, refusal);

        assert_eq!(body(&accepted[0]), "", "{flow:?} {refusal:?}");
        assert_carries_all_in_parts(&accepted, 3, 1_472);
    }
}

#[test]
fn silence_lowers_no_size() {
    let (direct, connection) = (udp(PHONE), stream(PHONE, 7));
    for (flow, silent_for, sign) in [
        (direct, 40_000, FlowSign::Heard),
        (connection, 40_000, FlowSign::Heard),
        // The line returns just in time for the probe.
        (direct, 2_000, FlowSign::Answered),
        // The connection of a phone without power ends.
        (connection, 5_000, FlowSign::Disconnected),
    ] {
        let mut server = team(Server::open(), 300);
        server.receive(&flow, &watch("bob", "team", 1, "", LIST));
        (0..silent_for / 500).for_each(|_| drop(server.advance(500)));

        let repeated = server.sign(INNER, &flow, sign);
        server.accept(repeated);
        server.advance(1_000);

        assert_eq!(keys_after_restart(&mut server, &flow), 300, "{flow:?} {sign:?}");
    }
}

#[test]
fn a_probe_that_a_proxy_has_answered_lowers_no_size() {
    let mut server = team(Server::open(), 20);
    server.receive(&udp(PHONE), &watch("bob", "team", 1, "", &format!("{PROXY_ROUTE}{LIST}")));
    server.advance(1_500);

    server.sign(INNER, &udp(PHONE), FlowSign::Answered);
    (0..80).for_each(|_| drop(server.advance(500)));

    assert_eq!(keys_after_restart(&mut server, &udp(PHONE)), 20);
}

#[test]
fn a_connection_that_closes_on_a_notify_which_all_phones_accept_lowers_no_size() {
    let mut server = team(Server::open(), 20);
    let first = server.receive(&stream(PHONE, 7), &watch("bob", "team", 1, "", LIST));
    server.accept(first);
    let lost = server.receive(&udp(PHONE), &note("u0", 1, &"long ".repeat(100)));
    server.advance(1_500);

    server.sign(INNER, &stream(PHONE, 7), FlowSign::Disconnected);

    assert!(notify(&lost).bytes().len() > 1_472);
    assert_eq!(keys_after_restart(&mut server, &stream(PHONE, 8)), 20);
}

#[test]
fn a_single_lamp_that_is_refused_for_its_size_arrives_without_details() {
    let mut server = Server::open();
    server.exchange(&call("u1", 1, &"long-call-id".repeat(20), "early"));
    let request = watch("bob", "u1", 1, "", "Event: dialog\nExpires: 600\n");
    let usual_size = server.subscribed(&request).1.bytes().len();
    let long_call_id = format!("Call-ID: {}", "x".repeat(1_500 - usual_size));
    let longer =
        watch("bob", "u1", 2, "", "Event: dialog\nExpires: 600\n").replace("Call-ID: ", &long_call_id);
    let first = server.receive(&udp(PHONE), &longer);

    let accepted = run_small_path(&mut server, first, 10, Some(513));

    let lamp = body(notify(&accepted));
    assert!(lamp.contains(">early<") && !lamp.contains("call-id="), "{lamp}");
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
    // The form for Digium's phones has no smaller form.
    let list = format!("{LIST}User-Agent: Digium D65\n");
    let first = server.receive(&udp(PHONE), &watch("bob", "team", 1, "", &list));

    let accepted = run_small_path(&mut server, first, 60, Some(513));

    assert_carries_all_in_parts(&accepted, 2, 1_472);
}

#[test]
fn a_status_that_is_too_large_for_its_flow_arrives_without_details_alone_and_in_a_list() {
    for (target, headers, refusal) in
        [("u0", PRESENCE, None), ("u0", PRESENCE, Some(513)), ("team", LIST, Some(513))]
    {
        let mut server = team(Server::open(), 3);
        let person = "</tuple><person xmlns='urn:ietf:params:xml:ns:pidf:data-model' id='p'>\
            <activities xmlns='urn:ietf:params:xml:ns:pidf:rpid'><away/></activities></person>";
        let tuples = "</tuple><tuple><status><basic>open</basic></status>".repeat(20);
        let document = OPEN.replace("</tuple>", &format!("<note>At lunch</note>{tuples}{person}"));
        server.exchange(&publish(1, PRESENCE, &document).replace("alice", "u0"));
        let first = server.receive(&udp(PHONE), &watch("bob", target, 1, "", headers));

        let accepted = run_small_path(&mut server, first, 60, refusal);

        let shown = accepted.iter().map(body).find(|body| body.contains("At lunch"));
        let shown = shown.unwrap_or_else(|| panic!("no status of {target} after {refusal:?}"));
        assert!(shown.contains("<basic>open<") && shown.contains("<rpid:away/>"), "{shown}");
    }
}

#[test]
fn the_feature_keys_travel_one_by_one_where_fragments_are_dropped() {
    for refusal in [None, Some(400), Some(513)] {
        let mut server = Server::open();
        let first = server.receive(&udp(PHONE), &watch("bob", "bob", 1, "", FEATURE_KEYS));

        let accepted = run_small_path(&mut server, first, 20, refusal);

        let events: Vec<_> = accepted.iter().map(body).filter(|body| !body.is_empty()).collect();
        let keys = ["doNotDisturbOn", "forwardImmediate", "forwardBusy", "forwardNoAns"];
        assert_eq!(events.len(), keys.len(), "{refusal:?}: {events:?}");
        assert!(events.iter().zip(keys).all(|(event, key)| event.contains(key)), "{refusal:?}: {events:?}");
    }
}

#[test]
fn two_subscriptions_that_fail_for_their_size_at_once_take_no_details_from_a_lamp() {
    let mut server = team(Server::open(), 3);
    server.exchange(&call("u1", 1, "ringing", "early"));
    let keys = server.receive(&udp(PHONE), &watch("bob", "bob", 1, "", FEATURE_KEYS));
    let list = server.receive(&udp(PHONE), &watch("bob", "team", 1, "", LIST));

    server.receive_response(&udp(PHONE), notify(&keys), 513);
    server.receive_response(&udp(PHONE), notify(&list), 513);

    let sent = server.receive(&udp(PHONE), &watch("bob", "u1", 1, "", "Event: dialog\nExpires: 600\n"));
    assert!(sent.iter().any(|sent| body(sent).contains("call-id=\"ringing\"")), "{sent:?}");
}

#[test]
fn a_list_that_has_closed_its_connection_twice_follows_in_parts_below_16_kib() {
    let mut server = team(Server::open(), 60);
    (0..60).for_each(|user| drop(server.exchange(&note(&format!("u{user}"), 1, "here"))));
    let first = server.receive(&stream(PHONE, 7), &watch("bob", "team", 1, "", LIST));
    server.advance(1_500);

    server.sign(INNER, &stream(PHONE, 8), FlowSign::Disconnected);
    assert!(server.advance(1_000).is_empty(), "another connection of the host has ended");
    server.sign(INNER, &stream(PHONE, 7), FlowSign::Disconnected);
    // The dispatcher opens a connection to the phone, which it reports as connection 0.
    let empty = server.advance(1_000);
    let second = server.receive_response(&stream(PHONE, 0), notify(&empty), 200);
    server.advance(1_500);
    server.sign(INNER, &stream(PHONE, 0), FlowSign::Disconnected);
    let retried = server.advance(1_000);

    assert!(notify(&first).bytes().len() > 16_384 && notify(&second).bytes().len() > 16_384);
    assert_carries_all_in_parts(&server.accept(retried), 60, 16_384);
}

#[test]
fn only_two_connections_in_a_row_that_close_on_a_large_notify_lower_the_size_of_their_phone() {
    // For each start of the phone, the connection that ends after its full state; `None` if the phone accepts that state.
    for (ends, keeps_size) in [
        (&[Some(1)][..], true),
        (&[Some(1), Some(2)], false),
        (&[Some(1), None, Some(3)], true),
        // The dispatcher fails to connect to another phone behind the same NAT.
        (&[Some(0), Some(0)], true),
    ] {
        let mut server = team(Server::open(), 300);
        for (connection, end) in (1..).zip(ends) {
            let request = watch("bob", "team", 10 + connection, "", LIST);
            let call_id = format!("start{connection}-");
            let request = request.replace("Call-ID: ", &format!("Call-ID: {call_id}"));
            let mut sent = server.receive(&stream(PHONE, connection.into()), &request);
            if let Some(ended) = *end {
                server.advance(1_500);
                server.sign(INNER, &stream(PHONE, ended), FlowSign::Disconnected);
            } else {
                sent.retain(|message| message.call_id().starts_with(&call_id));
                server.receive_response(&stream(PHONE, connection.into()), notify(&sent), 200);
            }
        }

        let size = full_state_after_restart(&mut server, &stream(PHONE, 9)).bytes().len();
        assert_eq!(size > 16_384, keeps_size, "{ends:?}: {size} bytes");
    }
}

#[test]
fn the_closed_connections_of_a_neighbour_take_no_keys_from_a_phone_whose_line_stalls() {
    let mut server = team(Server::open(), 300);
    server.receive(&stream(PHONE, 7), &watch("bob", "team", 1, "", LIST));

    for _ in 0..24 {
        server.advance(500);
        server.sign(INNER, &stream(PHONE, 0), FlowSign::Disconnected);
    }

    assert!(full_state_after_restart(&mut server, &stream(PHONE, 7)).bytes().len() > 16_384);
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
        let moved = server.advance(1_000);
        server.accept(moved);

        assert_eq!(flow_of_change(&mut server, "u0"), udp(expected), "{logs_out} {call_id}");
    }
}

#[test]
fn a_register_moves_each_subscription_unless_the_old_flow_accepts_its_notify() {
    let answers = [(Some(200), PHONE), (None, NEW_PORT), (Some(481), NEW_PORT), (Some(430), NEW_PORT)];
    let mut server = registered(Server::open(), answers.len());

    let checks = server.receive(&udp(NEW_PORT), &register_instance("tablet"));
    let mut sent = Vec::new();
    for (key, (answer, _)) in answers.iter().enumerate() {
        let check = checks.iter().find(|check| check.call_id() == format!("bob-u{key}")).expect("a NOTIFY");
        sent.extend(answer.iter().flat_map(|status| server.receive_response(&udp(PHONE), check, *status)));
    }
    sent.extend(server.advance(1_000));
    server.accept(sent);

    for (key, (answer, expected)) in answers.into_iter().enumerate() {
        assert_eq!(flow_of_change(&mut server, &format!("u{key}")), udp(expected), "{answer:?}");
    }
}

#[test]
fn a_subscription_that_has_stayed_follows_its_phone_once_the_old_flow_has_lost_it() {
    const THIRD_PORT: &str = "198.51.100.7:40004";
    for (ports, status, expected) in [
        (&[NEW_PORT][..], None, NEW_PORT),
        (&[NEW_PORT], Some(200), PHONE),
        (&[NEW_PORT], Some(430), NEW_PORT),
        (&[NEW_PORT], Some(408), NEW_PORT),
        (&[NEW_PORT], Some(503), NEW_PORT),
        (&[NEW_PORT, THIRD_PORT], Some(430), THIRD_PORT),
        (&[NEW_PORT, PHONE], Some(430), PHONE),
    ] {
        let mut server = registered(Server::open(), 1);
        for port in ports {
            let checks = server.receive(&udp(port), &register_instance(port));
            server.accept(checks);
        }
        server.advance(100_000);

        let lost = server.receive(&udp(PHONE), &note("u0", 1, "lost"));
        if let Some(status) = status {
            server.receive_response(&udp(PHONE), notify(&lost), status);
        }
        let repeated = server.advance(1_000);
        server.accept(repeated);

        assert_eq!(flow_of_change(&mut server, "u0"), udp(expected), "{ports:?} {status:?}");
    }
}

#[test]
fn at_level_5_a_register_moves_the_subscriptions_without_a_check() {
    let mut server = registered(Server::with(AgentConfig { level: 5, ..config(true) }), 1);

    let sent = server.receive(&udp(NEW_PORT), &register_instance("tablet"));

    assert_eq!((sent.len(), flow_of_change(&mut server, "u0")), (1, udp(NEW_PORT)));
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

/// A REGISTER of bob with a new Call-ID and always the same instance.
fn register_instance(call_id: &str) -> String {
    let request =
        register(call_id, 1, 600).replace("z9hG4bK", &format!("z9hG4bK{}", call_id.replace(':', "-")));
    request.replace("10.0.0.7:5062>", "10.0.0.7:5062>;+sip.instance=\"<urn:uuid:1>\"")
}

/// Returns the server with bob's registered phone, which watches this many users.
fn registered(mut server: Server, keys: usize) -> Server {
    server.receive(&udp(PHONE), &register_instance("phone"));
    watching(server, keys)
}

/// Returns the flow over which bob gets a change of this user.
fn flow_of_change(server: &mut Server, user: &str) -> Flow {
    let flows = server.flows(&udp("198.51.100.9:5060"), &note(user, 9, "changed"));
    *flows.last().expect("a NOTIFY")
}

/// Subscribes to the list anew. Returns how many entries the full state names.
fn keys_after_restart(server: &mut Server, flow: &Flow) -> usize {
    entries(&full_state_after_restart(server, flow)).len()
}

fn full_state_after_restart(server: &mut Server, flow: &Flow) -> Message {
    let sent =
        server.receive(flow, &watch("bob", "team", 2, "", LIST).replace("Call-ID: ", "Call-ID: restarted-"));
    let first =
        sent.iter().find(|message| message.is_request() && message.call_id().starts_with("restarted-"));
    first.expect("a NOTIFY").clone()
}

/// Lets only the NOTIFYs pass that need no fragments, for this many seconds, and returns them. The others get the refusal, or are lost.
fn run_small_path(
    server: &mut Server,
    mut sent: Vec<Message>,
    seconds: u64,
    refusal: Option<u16>,
) -> Vec<Message> {
    let mut accepted = Vec::new();
    for _ in 0..2 * seconds {
        while let Some(notify) = sent.pop().filter(Message::is_request) {
            if notify.bytes().len() <= 1_472 {
                sent.extend(server.receive_response(&udp(PHONE), &notify, 200));
                accepted.push(notify);
            } else if let Some(status) = refusal {
                sent.extend(server.receive_response(&udp(PHONE), &notify, status));
            }
        }
        sent = server.advance(500);
    }
    accepted
}

fn with_quota_of_one() -> Server {
    let mut config = config(false);
    config.limits.subscriptions_per_account = 1;
    config.settings.trust_asserted_identity = true;
    let mut server = Server::with(config);
    server.record_dispatcher();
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
