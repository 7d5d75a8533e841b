//! What the proxy sends, and when.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use proxy::failures::{FailureCount, ServerFailures};
use proxy::local_addresses::{Flow, ListenerProtocol, LocalAddresses};
use proxy::managers::{ManagerId, Pong};
use proxy::upstream::servers::{Server, ServerList, Service};
use proxy::{Network, Path, Proxy, ProxyEvent, ProxySettings, ProxyTimings, ServerAddress, Unsent};
use sip::control::{FlowReport, FlowSign, Offer};
use sip::{
    FlowToken, Instant, Message, MessageLimits, Method, OwnRequests, ResponseWriter, Secret, Signed,
    Transport,
};

mod flows;
mod proxies;
mod readiness;

const PUBLIC: &str = "192.0.2.1:5060";
const MANAGER: &str = "10.0.0.11:7070";
const SERVER: &str = "203.0.113.1:5060";
const PHONE: &str = "198.51.100.7:40000";

const SUBSCRIBE: &str = "SUBSCRIBE sip:bob@lab.test SIP/2.0\r\n\
    Via: SIP/2.0/UDP 198.51.100.7:40000;branch=z9hG4bKphone;rport\r\n\
    Max-Forwards: 70\r\n\
    From: <sip:alice@lab.test>;tag=a\r\n\
    To: <sip:bob@lab.test>\r\n\
    Call-ID: call-1\r\n\
    CSeq: 1 SUBSCRIBE\r\n\
    Contact: <sip:alice@198.51.100.7:40000>\r\n\
    Event: presence\r\n\
    Content-Length: 0\r\n\r\n";

#[test]
fn a_flow_gets_a_keep_alive_only_after_25_s_without_any_datagram() {
    type Send = fn(&mut Proxy, &mut Sent, Instant);
    let datagrams: [(&str, Send); 3] = [
        ("a message", |proxy, sent, now| proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), now, sent)),
        ("STUN", |proxy, sent, now| proxy.handle_keep_alive(&phone(), Bytes::from_static(b"1"), now, sent)),
        ("an empty line", |proxy, _, now| proxy.handle_sign_of_life(&phone(), now)),
    ];
    for (name, send) in datagrams {
        let (mut proxy, mut sent) = (proxy(), Sent::default());
        let manager = address(MANAGER).ip();
        proxy.handle_manager_request(&parse(notify()), manager, at(0), &mut sent).unwrap();

        send(&mut proxy, &mut sent, at(20));
        proxy.keep_flows_open(10, at(25), &mut sent);
        let early = sent.kept_open.len();
        proxy.keep_flows_open(10, at(45), &mut sent);

        assert_eq!((early, sent.kept_open.len()), (0, 1), "{name}");
    }
}

#[test]
fn the_managers_get_no_register_before_the_added_upstreams_are_known() {
    let mut proxy = proxy();
    let mut sent = Sent::default();
    let register = parse(SUBSCRIBE.replace("SUBSCRIBE", "REGISTER"));
    proxy.manager_answered(ManagerId(1), Pong::Serves, at(0), &mut sent);

    proxy.set_awaits_upstreams(true);
    proxy.handle_phone_message(&register, &phone(), at(0), &mut sent);
    assert_eq!((parse(&sent.responses[0]).status(), sent.to_managers.len()), (Some(503), 0));

    proxy.set_awaits_upstreams(false);
    let next = SUBSCRIBE.replace("SUBSCRIBE", "REGISTER").replace("bKphone", "bKnext");
    proxy.handle_phone_message(&parse(next), &phone(), at(0), &mut sent);
    assert_eq!(sent.to_managers.len(), 1);
}

#[test]
fn a_notify_for_a_user_of_a_peer_goes_to_its_server_after_the_connection_has_ended() {
    let local =
        LocalAddresses::new(address("10.0.0.1:7060"), &[(address(PUBLIC), ListenerProtocol::Tls)], &[]);
    let settings =
        ProxySettings { peer_domains: vec![vec!["globex.test".into()]], ..ProxySettings::default() };
    let mut proxy = Proxy::new(settings, Arc::new(local), &secret(), 0);
    let transport = Transport::Tls;
    let servers = ["203.0.113.1:5061", "203.0.113.2:5061"].map(address);
    let remote = |address| sip::remote::RemoteServer { transport, address, host: "globex.test".into() };
    proxy.set_peer_servers(0, servers.map(remote).into());
    let reaches_peer = |proxy: &mut Proxy, watcher: &str, now| {
        let mut sent = Sent { is_closed: true, ..Sent::default() };
        let notify = parse(notify_over(transport, 7).replace("alice@lab.test", watcher));
        let result = proxy.handle_manager_request(&notify, address(MANAGER).ip(), now, &mut sent);
        assert_eq!(sent.to_servers.len(), usize::from(result.is_ok()));
        result.is_ok()
    };

    assert!(!reaches_peer(&mut proxy, "alice@lab.test", at(0)));
    for address in servers {
        assert!(reaches_peer(&mut proxy, "101@globex.test", at(0)));
        proxy.handle_connection_ended(
            ServerAddress { transport, address },
            Some(Vec::new()),
            at(0),
            &mut Sent::default(),
        );
    }
    assert!(!reaches_peer(&mut proxy, "101@globex.test", at(0)), "no server accepts a connection");
    assert!(reaches_peer(&mut proxy, "101@globex.test", at(1)));
}

#[test]
fn a_subscription_to_or_from_a_user_of_a_peer_is_not_offered_to_the_upstream() {
    let offer = |subscribe: &str, from: Flow| {
        let (mut proxy, mut sent, _) = proxy_with_server();
        proxy.set_peer(7, Some(0));
        proxy.handle_phone_message(&parse(subscribe), &from, at(0), &mut sent);
        Offer::of(&parse(&sent.to_managers[0]))
    };
    let peer = Flow { transport: Transport::Tcp, connection: 7, ..phone() };

    assert_eq!(offer(SUBSCRIBE, phone()), Some(Offer::Upstream));
    assert_eq!(offer(&SUBSCRIBE.replace("bob@lab.test", "zoe@globex.test"), phone()), None);
    assert_eq!(offer(&SUBSCRIBE.replace("alice@lab.test", "zoe@globex.test"), peer), None);
}

#[test]
fn a_refused_request_is_retried_when_a_manager_with_an_overdue_ping_answers() {
    let (mut proxy, mut sent) = (proxy(), Sent::default());
    proxy.manager_answered(ManagerId(1), Pong::Serves, Instant(0), &mut sent);
    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), Instant(0), &mut sent);
    let refusal = ResponseWriter::new(&parse(&sent.to_managers[0]), 503).to_tag("b").finish();
    proxy.handle_manager_response(&parse(&refusal), Some(ManagerId(1)), Instant(740), &mut sent);
    assert_eq!(sent.to_managers.len(), 1);

    proxy.manager_answered(ManagerId(1), Pong::Serves, Instant(900), &mut sent);

    assert_eq!(sent.to_managers.len(), 2);
}

#[test]
fn a_phone_no_longer_waits_for_a_request_that_was_given_up() {
    let (mut proxy, mut sent) = (proxy(), Sent::default());
    proxy.manager_answered(ManagerId(1), Pong::Serves, at(0), &mut sent);
    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(0), &mut sent);
    assert_eq!(sent.waiting, [phone().remote]);

    time_out(&mut proxy, &mut sent);

    assert!(sent.responses.is_empty() && sent.waiting.is_empty());
}

#[test]
fn the_phone_gets_503_only_if_each_copy_of_its_request_got_503() {
    let statuses_after = |refusals: usize| {
        let (mut proxy, mut sent) = serving_proxy();
        proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), Instant(0), &mut sent);
        proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), Instant(500), &mut sent);
        for copy in 0..refusals {
            answer(&mut proxy, &mut sent, copy, 503, Instant(510));
        }
        time_out(&mut proxy, &mut sent);
        sent.statuses()
    };

    assert_eq!([1, 2].map(statuses_after), [vec![], vec![503]]);
}

#[test]
fn a_full_dispatcher_does_not_refuse_the_retransmission_of_an_answered_request() {
    let (mut proxy, mut sent) = serving_proxy();
    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(0), &mut sent);
    answer(&mut proxy, &mut sent, 0, 200, at(0));
    fill(&mut proxy, &mut sent);

    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(0), &mut sent);

    assert_eq!(sent.statuses(), [200]);
}

#[test]
fn a_late_copy_of_a_request_that_was_given_up_gets_no_503() {
    let (mut proxy, mut sent) = serving_proxy();
    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(0), &mut sent);
    time_out(&mut proxy, &mut sent);
    proxy.manager_disconnected(ManagerId(1), at(32), &mut sent);

    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(33), &mut sent);
    time_out(&mut proxy, &mut sent);

    assert!(sent.responses.is_empty());
}

#[test]
fn after_the_503_of_a_full_dispatcher_no_manager_gets_a_copy() {
    let (mut proxy, mut sent) = serving_proxy();
    fill(&mut proxy, &mut sent);
    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(0), &mut sent);
    answer(&mut proxy, &mut sent, 0, 200, at(0));

    assert_is_refused_again(&mut proxy, at(1));
}

#[test]
fn after_the_503_of_a_starting_dispatcher_no_manager_gets_a_copy() {
    let (mut proxy, mut sent) = serving_proxy();
    proxy.set_awaits_upstreams(true);
    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(0), &mut sent);
    proxy.set_awaits_upstreams(false);

    assert_is_refused_again(&mut proxy, at(1));
}

#[test]
fn after_a_503_no_manager_gets_a_copy_that_has_waited_for_seconds() {
    let (mut proxy, mut sent) = (proxy(), Sent::default());
    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(0), &mut sent);
    time_out(&mut proxy, &mut sent);

    assert_is_refused_again(&mut proxy, at(30));
}

#[test]
fn a_publish_that_may_have_been_stored_before_a_restart_gets_no_503() {
    let is_refused = |tag: &str, second| {
        let (mut proxy, mut sent) = (proxy(), Sent::default());
        let first = SUBSCRIBE.replace("SUBSCRIBE", "PUBLISH");
        proxy.manager_answered(ManagerId(1), Pong::Serves, at(0), &mut sent);
        proxy.handle_phone_message(&parse(&first), &phone(), at(0), &mut sent);
        let request = parse(&sent.to_managers[0]);
        let accepted = ResponseWriter::new(&request, 200).to_tag("b").header("SIP-ETag", "new").finish();
        proxy.handle_manager_response(&parse(accepted), Some(ManagerId(1)), at(0), &mut sent);
        proxy.manager_disconnected(ManagerId(1), at(0), &mut sent);

        let next =
            first.replace("bKphone", "bKnext").replace("Event:", &format!("SIP-If-Match: {tag}\r\nEvent:"));
        proxy.handle_phone_message(&parse(next), &phone(), at(second), &mut sent);
        while let Some(due) = proxy.poll_timeout() {
            proxy.handle_timeout(due, &mut sent);
        }
        sent.responses.iter().any(|response| parse(response).status() == Some(503))
    };

    assert_eq!([is_refused("old", 4), is_refused("new", 4), is_refused("old", 9)], [false, true, true]);
}

#[test]
fn a_publish_that_may_have_been_stored_gets_no_503_while_the_upstreams_are_unknown() {
    let (mut proxy, mut sent) = (proxy(), Sent::default());
    let publish = SUBSCRIBE.replace("SUBSCRIBE", "PUBLISH").replace("Event:", "SIP-If-Match: old\r\nEvent:");
    proxy.set_awaits_upstreams(true);

    proxy.handle_phone_message(&parse(&publish), &phone(), at(0), &mut sent);
    proxy.set_awaits_upstreams(false);
    proxy.handle_phone_message(&parse(&publish), &phone(), at(12), &mut sent);
    proxy.handle_timeout(at(20), &mut sent);
    proxy.manager_answered(ManagerId(1), Pong::Serves, at(20), &mut sent);

    assert!(sent.responses.is_empty());
    assert!(!sent.to_managers.is_empty());
}

#[test]
fn a_call_through_the_upstream_is_reported_in_signed_requests() {
    let (mut proxy, mut sent, server) = proxy_with_server();
    let mut answer_each = |method: &str, statuses: &[u16]| {
        let request = SUBSCRIBE.replace("SUBSCRIBE", method).replace("z9hG4bK", &format!("z9hG4bK{method}"));
        proxy.handle_phone_message(&parse(request), &phone(), at(1), &mut sent);
        let request = parse(sent.to_servers.pop().unwrap());
        let mut reports = Vec::new();
        for status in statuses {
            let contact = "<sip:alice@198.51.100.7:40000>;expires=3600";
            let answer =
                ResponseWriter::new(&request, *status).to_tag("b").header("Contact", contact).finish();
            proxy.handle_phone_message(&parse(answer), &server, at(1), &mut sent);
            for report in sent.to_managers.drain(..).map(parse).collect::<Vec<_>>() {
                assert!(OwnRequests::new(&secret()).verify(&report, Signed::Report), "{report:?}");
                let recorded = ResponseWriter::new(&report, 200).finish();
                proxy.handle_manager_response(&parse(recorded), Some(ManagerId(1)), at(1), &mut sent);
                reports.push((report.method(), String::from_utf8(report.body().to_vec()).unwrap()));
            }
        }
        reports
    };

    assert_eq!(answer_each("REGISTER", &[200]), [(Method::Register, String::new())]);
    let reports = answer_each("INVITE", &[100, 180, 180, 200, 200]);
    let states: Vec<_> = ["early", "confirmed"].map(|state| format!("<state>{state}</state>")).into();
    assert_eq!(reports.len(), states.len(), "{reports:?}");
    for ((method, document), state) in reports.iter().zip(states) {
        assert!(*method == Method::Publish && document.contains(&state), "{document}");
    }
}

#[test]
fn a_phone_that_registers_before_a_manager_has_answered_is_observed() {
    let (mut proxy, mut sent) = (proxy_with(true), Sent::default());
    let servers = vec![Server::only(vec![address(SERVER)])];
    proxy.set_servers_of(0, ServerList::new(vec![Service { transport: Transport::Udp, servers }]));
    proxy.handle_phone_message(
        &parse(SUBSCRIBE.replace("SUBSCRIBE", "REGISTER")),
        &phone(),
        at(1),
        &mut sent,
    );
    let request = parse(sent.to_servers.pop().unwrap());
    let contact = "<sip:alice@198.51.100.7:40000>;expires=3600";
    let answer = ResponseWriter::new(&request, 200).to_tag("b").header("Contact", contact).finish();
    proxy.handle_phone_message(
        &parse(answer),
        &Flow { remote: address(SERVER), ..phone() },
        at(1),
        &mut sent,
    );
    sent.to_managers.clear();

    proxy.manager_answered(ManagerId(1), Pong::Serves, at(60), &mut sent);
    proxy.handle_timeout(at(60), &mut sent);

    assert!(sent.to_managers.iter().any(|report| parse(report).method() == Method::Register));
}

#[test]
fn a_call_of_the_upstream_goes_by_the_decision_of_a_manager() {
    let (mut proxy, mut sent) = (proxy_with(true), Sent::default());
    let servers = vec![Server::only(vec![address(SERVER)])];
    proxy.set_servers_of(0, ServerList::new(vec![Service { transport: Transport::Udp, servers }]));
    proxy.manager_answered(ManagerId(1), Pong::Serves, at(0), &mut sent);
    let server = Flow { remote: address(SERVER), ..phone() };
    let invite = |n: u32| {
        // The Path of a registration of alice.
        let route = notify().lines().find(|line| line.starts_with("Route: ")).unwrap().to_owned();
        let route = route.replace("10.0.0.1:7060;transport=tcp", PUBLIC);
        let route = route.replace(";lr", ";lr;aor=YWxpY2VAbGFiLnRlc3Q");
        let invite = SUBSCRIBE
            .replace("SUBSCRIBE", "INVITE")
            .replace("sip:bob@lab.test SIP", "sip:alice@10.1.1.1 SIP");
        parse(invite.replace("z9hG4bK", &format!("z9hG4bK{n}")).replace("Max-", &format!("{route}\r\nMax-")))
    };

    proxy.handle_phone_message(&invite(1), &server, at(1), &mut sent);
    assert!(sent.to_phones.is_empty());
    let question = parse(sent.to_managers.pop().unwrap());
    assert!(OwnRequests::new(&secret()).verify(&question, Signed::Question));
    assert_eq!((question.method(), question.request_uri()), (Method::Options, "sip:alice@lab.test"));
    let contact = "<sip:200@lab.test>";
    let decision = ResponseWriter::new(&question, 302).to_tag("b").header("Contact", contact).finish();
    proxy.handle_manager_response(&parse(decision), Some(ManagerId(1)), at(1), &mut sent);
    let answer = parse(sent.responses.pop().unwrap());
    assert_eq!((answer.status(), answer.text(sip::Name::Contact)), (Some(302), Some(contact)));
    assert!(sent.to_phones.is_empty());

    // No manager answers.
    proxy.handle_phone_message(&invite(2), &server, at(2), &mut sent);
    assert_eq!(proxy.poll_timeout(), Some(at(2) + Duration::from_millis(100)));
    proxy.handle_timeout(at(2) + Duration::from_millis(100), &mut sent);
    assert_eq!(parse(&sent.to_phones[0]).method(), Method::Invite);
}

#[test]
fn a_closed_connection_is_opened_again_to_the_same_host() {
    let mut sent = Sent { is_closed: true, ..Sent::default() };
    let mut send = |target: &str, transport| {
        let notify =
            notify_over(transport, 7).replace("sip:alice@198.51.100.7:40000 SIP", &format!("{target} SIP"));
        let manager = address(MANAGER).ip();
        let result = proxy().handle_manager_request(&parse(notify), manager, at(0), &mut sent);
        (result.is_ok(), std::mem::take(&mut sent.opened))
    };

    assert_eq!(
        send("sip:alice@198.51.100.7:5060;transport=tcp", Transport::Tcp),
        (true, vec![address("198.51.100.7:5060")])
    );
    assert_eq!(
        send("sip:alice@192.0.2.99:5060;transport=tcp", Transport::Tcp),
        (false, vec![]),
        "another host"
    );
    assert_eq!(send("sip:alice@198.51.100.7:5061;transport=tls", Transport::Tls), (false, vec![]));
}

#[test]
fn a_refused_request_is_a_failure_of_the_managers_and_of_its_domain_for_ten_seconds() {
    let (mut proxy, mut sent) = (proxy(), Sent::default());
    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(0), &mut sent);

    proxy.handle_timeout(at(3), &mut sent);

    let once = FailureCount { requests: 1, seconds: 1 };
    let domains = vec![("lab.test".to_owned(), once)];
    assert_eq!(parse(&sent.responses[0]).status(), Some(503));
    assert_eq!(
        proxy.failures(at(3)),
        [ServerFailures { upstream: None, is_silent: false, total: once, domains }]
    );
    assert_eq!(proxy.failures(at(13)), []);
}

#[test]
fn a_request_without_an_answer_is_one_failure_after_five_seconds() {
    let (mut proxy, mut sent) = (proxy(), Sent::default());
    proxy.manager_answered(ManagerId(1), Pong::Serves, at(1), &mut sent);
    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), at(1), &mut sent);

    let mut failed = Vec::new();
    for second in 2..40 {
        proxy.handle_timeout(at(second), &mut sent);
        failed.extend(proxy.failures(at(second)).iter().map(|failures| (second, failures.total.requests)));
    }

    assert_eq!(failed, Vec::from_iter((7..17).map(|second| (second, 1))));
}

#[test]
fn a_silent_upstream_is_reported_with_its_domains_until_it_answers() {
    let (mut proxy, mut sent, server) = proxy_with_server();
    let register = parse(SUBSCRIBE.replace("SUBSCRIBE", "REGISTER"));
    proxy.handle_phone_message(&register, &phone(), at(0), &mut sent);

    for second in 1..60 {
        proxy.handle_timeout(at(second), &mut sent);
    }
    let silent = proxy.failures(at(60));
    let options = parse(sent.to_servers.last().unwrap());
    proxy.handle_phone_message(
        &parse(ResponseWriter::new(&options, 200).finish()),
        &server,
        at(60),
        &mut sent,
    );

    let total = FailureCount { requests: 1, seconds: 0 };
    let domains = vec![("lab.test".to_owned(), total)];
    assert_eq!(silent, [ServerFailures { upstream: Some(0), is_silent: true, total, domains }]);
    assert_eq!(proxy.failures(at(60)), []);
}

#[test]
fn an_upstream_that_answers_only_options_fails_each_register_after_five_seconds() {
    let (mut proxy, mut sent, server) = proxy_with_server();
    let register = parse(SUBSCRIBE.replace("SUBSCRIBE", "REGISTER"));
    proxy.handle_phone_message(&register, &phone(), at(1), &mut sent);

    for second in 2..10 {
        proxy.handle_timeout(at(second), &mut sent);
        let probes: Vec<_> = sent.to_servers.drain(..).filter(|sent| sent.starts_with(b"OPTIONS")).collect();
        for probe in probes {
            let response = ResponseWriter::new(&parse(probe), 200).finish();
            proxy.handle_phone_message(&parse(response), &server, at(second), &mut sent);
        }
    }

    let failures = proxy.failures(at(10));
    assert_eq!((failures[0].is_silent, failures[0].total.requests), (false, 1));
}

#[test]
fn an_upstream_that_answers_a_register_with_503_fails_until_it_accepts_one() {
    let (mut proxy, mut sent, server) = proxy_with_server();
    let mut failures_after = |status: u16| {
        let register =
            SUBSCRIBE.replace("SUBSCRIBE", "REGISTER").replace("z9hG4bK", &format!("z9hG4bK{status}"));
        proxy.handle_phone_message(&parse(register), &phone(), at(0), &mut sent);
        let response = ResponseWriter::new(&parse(sent.to_servers.last().unwrap()), status).finish();
        proxy.handle_phone_message(&parse(response), &server, at(0), &mut sent);
        proxy.failures(at(0)).len()
    };

    assert_eq!([503, 200].map(&mut failures_after), [1, 0]);
}

/// The messages that the proxy sent.
#[derive(Default)]
struct Sent {
    to_managers: Vec<Bytes>,
    to_servers: Vec<Bytes>,
    to_phones: Vec<Bytes>,
    responses: Vec<Bytes>,
    kept_open: Vec<Flow>,
    responses_to_managers: usize,
    signs: Vec<FlowSign>,
    /// Connections of phones are closed.
    is_closed: bool,
    /// If set, only this connection is open.
    only_open: Option<u64>,
    /// This connection has ended.
    closed: Option<u64>,
    is_busy: bool,
    opened: Vec<SocketAddr>,
    /// The connection of each request in `to_phones`.
    connections: Vec<u64>,
    remotes: Vec<sip::remote::RemoteServer>,
    /// The phones whose requests wait for a response.
    waiting: Vec<SocketAddr>,
}

impl Network for Sent {
    fn is_open(&self, connection: u64) -> bool {
        self.only_open.is_none_or(|open| open == connection) && self.closed != Some(connection)
    }

    fn is_busy(&self, _: &Flow) -> bool {
        self.is_busy
    }

    fn request_phone(&mut self, to: &Flow, request: Bytes) -> Result<(), Unsent> {
        if self.is_closed || !self.is_open(to.connection) {
            return Err(Unsent::Gone);
        }
        self.to_phones.push(request);
        self.connections.push(to.connection);
        Ok(())
    }

    fn request_phone_over_tcp(&mut self, to: SocketAddr, _: Bytes) -> Result<(), Unsent> {
        self.opened.push(to);
        Ok(())
    }

    fn respond(&mut self, _: &Flow, response: Bytes) {
        self.responses.push(response);
    }

    fn request_manager(&mut self, _: ManagerId, request: Bytes) -> Result<(), Unsent> {
        match FlowReport::of(&parse(&request), &secret().derive("flow")) {
            Some(report) => self.signs.extend(report.signs.into_iter().map(|(_, sign)| sign)),
            None => self.to_managers.push(request),
        }
        Ok(())
    }

    fn respond_to_manager(&mut self, _: SocketAddr, _: Bytes) {
        self.responses_to_managers += 1;
    }

    fn request_server(&mut self, _: usize, _: ServerAddress, request: Bytes) -> Result<(), Unsent> {
        self.to_servers.push(request);
        Ok(())
    }

    fn request_remote(
        &mut self,
        listener: usize,
        to: &sip::remote::RemoteServer,
        request: Bytes,
    ) -> Result<(), Unsent> {
        self.remotes.push(to.clone());
        self.request_server(listener, ServerAddress { transport: to.transport, address: to.address }, request)
    }

    fn check_port(&mut self, _: SocketAddr, _: &[u8]) -> Option<bool> {
        None
    }

    fn keep_open(&mut self, flow: &Flow) {
        self.kept_open.push(*flow);
    }

    fn note(&mut self, note: ProxyEvent<'_>) {
        match note {
            ProxyEvent::Pending(phone) => self.waiting.push(phone.remote),
            ProxyEvent::Completed(phone) => self.waiting.retain(|waiting| *waiting != phone.remote),
            _ => {}
        }
    }
}

#[test]
fn a_message_that_the_upstream_does_not_deliver_goes_to_the_managers() {
    let (mut proxy, mut sent, server) = proxy_with_server();
    let mut answer = |uri: &str, status: u16| {
        let message = SUBSCRIBE.replace("SUBSCRIBE sip:bob@lab.test", &format!("SUBSCRIBE {uri}"));
        let message = message.replace("SUBSCRIBE", "MESSAGE").replace("phone;", &format!("{status}{uri};"));
        proxy.handle_phone_message(&parse(message), &phone(), at(1), &mut sent);
        let relayed = parse(sent.to_servers.pop().unwrap());
        let answer = ResponseWriter::new(&relayed, status).to_tag("b").finish();
        proxy.handle_phone_message(&parse(answer), &server, at(1), &mut sent);
        let managers: Vec<_> = sent.to_managers.drain(..).map(|sent| parse(sent).method()).collect();
        (managers, sent.responses.drain(..).map(|sent| parse(sent).status()).collect::<Vec<_>>())
    };

    for status in [404, 405, 480, 501] {
        assert_eq!(answer("sip:bob@lab.test", status), (vec![Method::Message], vec![]), "{status}");
    }
    for status in [200, 202, 403, 407, 415, 486, 603] {
        assert_eq!(answer("sip:bob@lab.test", status), (vec![], vec![Some(status)]), "{status}");
    }
    assert_eq!(answer("sip:bob@elsewhere.test", 480), (vec![], vec![Some(480)]));
}

#[test]
fn a_sender_that_the_upstream_has_authenticated_needs_no_credentials_of_the_managers() {
    let (mut proxy, mut sent, server) = proxy_with_server();
    let mut is_signed = |call: &str, user: &str, statuses: &[u16]| {
        for (attempt, status) in statuses.iter().enumerate() {
            let credentials = format!(
                "Authorization: Digest username=\"{user}\", realm=\"lab.test\", nonce=\"n\", uri=\"sip:lab.test\", response=\"0\"\r\nCSeq:"
            );
            let message = SUBSCRIBE.replace("SUBSCRIBE", "MESSAGE").replace("call-1", call);
            let message = message.replace("phone;", &format!("{call}{attempt};"));
            let message = message.replace("CSeq:", if attempt == 0 { "CSeq:" } else { &credentials });
            proxy.handle_phone_message(&parse(message), &phone(), at(1), &mut sent);
            let relayed = parse(sent.to_servers.pop().unwrap());
            let answer = ResponseWriter::new(&relayed, *status).to_tag("b").finish();
            proxy.handle_phone_message(&parse(answer), &server, at(1), &mut sent);
        }
        OwnRequests::new(&secret()).verify(&parse(sent.to_managers.pop().unwrap()), Signed::Sender)
    };

    assert!(is_signed("a", "alice", &[407, 404]));
    assert!(!is_signed("b", "alice", &[404]), "the upstream has not asked");
    assert!(!is_signed("c", "eve", &[407, 404]), "From is another user");
    assert!(!is_signed("d", "alice", &[407, 503]), "the upstream has not read the credentials");
}

/// Returns a proxy with a live manager and a server of the upstream, and the flow of that server.
fn proxy_with_server() -> (Proxy, Sent, Flow) {
    let (mut proxy, mut sent) = (proxy_with(true), Sent::default());
    let servers = vec![Server::only(vec![address(SERVER)])];
    proxy.set_servers_of(0, ServerList::new(vec![Service { transport: Transport::Udp, servers }]));
    proxy.manager_answered(ManagerId(1), Pong::Serves, at(0), &mut sent);
    (proxy, sent, Flow { remote: address(SERVER), ..phone() })
}

impl Sent {
    fn statuses(&self) -> Vec<u16> {
        self.responses.iter().filter_map(|response| parse(response).status()).collect()
    }
}

/// Asserts that a retransmission of [`SUBSCRIBE`] gets 503, although a manager serves.
#[track_caller]
fn assert_is_refused_again(proxy: &mut Proxy, now: Instant) {
    let mut sent = Sent::default();
    proxy.manager_answered(ManagerId(1), Pong::Serves, now, &mut sent);

    proxy.handle_phone_message(&parse(SUBSCRIBE), &phone(), now, &mut sent);

    assert_eq!((sent.statuses(), sent.to_managers.len()), (vec![503], 0));
}

/// Sends as many other requests as may be pending.
fn fill(proxy: &mut Proxy, sent: &mut Sent) {
    for number in 0..9 {
        let other = SUBSCRIBE.replace("bKphone", &format!("bKother{number}"));
        proxy.handle_phone_message(&parse(other), &phone(), at(0), sent);
    }
}

/// Lets the manager answer the request at this position in `sent`.
fn answer(proxy: &mut Proxy, sent: &mut Sent, position: usize, status: u16, now: Instant) {
    let response = ResponseWriter::new(&parse(&sent.to_managers[position]), status).to_tag("b").finish();
    proxy.handle_manager_response(&parse(response), Some(ManagerId(1)), now, sent);
}

/// Lets time pass until no request is pending.
fn time_out(proxy: &mut Proxy, sent: &mut Sent) {
    while let Some(due) = proxy.poll_timeout() {
        proxy.handle_timeout(due, sent);
    }
}

fn serving_proxy() -> (Proxy, Sent) {
    let (mut proxy, mut sent) = (proxy(), Sent::default());
    proxy.manager_answered(ManagerId(1), Pong::Serves, at(0), &mut sent);
    (proxy, sent)
}

fn proxy() -> Proxy {
    proxy_with(false)
}

/// Returns a proxy with one connected manager.
fn proxy_with(has_upstream: bool) -> Proxy {
    let second = Duration::from_secs(1);
    let settings = ProxySettings {
        has_upstream,
        peer_domains: vec![vec!["globex.test".into()]],
        upstream_path: Path::Never,
        limits: proxy::ProxyLimits {
            window: 10,
            answered: 10,
            relayed: 10,
            relayed_per_source: 10,
            ..proxy::ProxyLimits::default()
        },
        timings: ProxyTimings {
            upstream_probe: second,
            upstream_idle: 30 * second,
            upstream_timeout: 4 * second,
            max_wait_for_upstream: Duration::ZERO,
            ..ProxyTimings::default()
        },
        ..ProxySettings::default()
    };
    connected_proxy(settings)
}

fn connected_proxy(settings: ProxySettings) -> Proxy {
    let listeners = [(address(PUBLIC), ListenerProtocol::UdpAndTcp)];
    let local = LocalAddresses::new(address("10.0.0.1:7060"), &listeners, &["lab.test".to_owned()]);
    let mut proxy = Proxy::new(settings, Arc::new(local), &secret(), 0);
    proxy.set_managers([("manager-0", ManagerId(1))]);
    proxy.manager_connected(ManagerId(1));
    proxy
}

/// Returns a manager's request to the phone.
fn notify() -> String {
    notify_over(Transport::Udp, 0)
}

fn notify_over(transport: Transport, connection: u64) -> String {
    let flow = FlowToken { transport, listener: address(PUBLIC), remote: address(PHONE), connection };
    format!(
        "NOTIFY sip:alice@198.51.100.7:40000 SIP/2.0\r\n\
         Via: SIP/2.0/TCP {MANAGER};branch=z9hG4bKmanager\r\n\
         Max-Forwards: 70\r\n\
         Route: <sip:{}@10.0.0.1:7060;transport=tcp;lr>\r\n\
         From: <sip:bob@lab.test>;tag=b\r\n\
         To: <sip:alice@lab.test>;tag=a\r\n\
         Call-ID: call-1\r\n\
         CSeq: 1 NOTIFY\r\n\
         Event: presence\r\n\
         Subscription-State: active;expires=600\r\n\
         Content-Length: 0\r\n\r\n",
        flow.seal(&secret().derive("flow"))
    )
}

fn phone() -> Flow {
    Flow { transport: Transport::Udp, listener: 0, remote: address(PHONE), connection: 0 }
}

fn parse(bytes: impl AsRef<[u8]>) -> Message {
    Message::parse(Bytes::copy_from_slice(bytes.as_ref()), &MessageLimits::default()).unwrap()
}

fn secret() -> Secret {
    Secret::new("lab")
}

fn address(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

fn at(seconds: u64) -> Instant {
    Instant(seconds * 1_000)
}
