//! Edited messages between phones and managers, without sockets.

use std::net::SocketAddr;

use bytes::Bytes;
use proxy::DropReason;
use proxy::branch::InnerBranch;
use proxy::deliver::Deliverer;
use proxy::forward::{self, Forwarder};
use proxy::local_addresses::{Flow, ListenerProtocol, LocalAddresses};
use proxy::pending_requests::RequestPriority;
use proxy::refusal::ProxyRefusal;
use sip::{FlowToken, Message, MessageLimits, Method, Name, ResponseWriter, Scheme, Secret, Transport};

const INNER: &str = "10.0.0.1:7060";
const PUBLIC: &str = "192.0.2.1:5060";
const MANAGER: &str = "10.0.0.11:7070";
const PHONE: &str = "198.51.100.7:40000";

const SUBSCRIBE: &str = "SUBSCRIBE sip:bob@lab.test SIP/2.0\r\n\
    Via: SIP/2.0/UDP 172.16.0.5:5062;branch=z9hG4bKphone;rport\r\n\
    Max-Forwards: 70\r\n\
    From: <sip:alice@lab.test>;tag=a\r\n\
    To: <sip:bob@lab.test>\r\n\
    Call-ID: call-1\r\n\
    CSeq: 1 SUBSCRIBE\r\n\
    X-Odd :  as it came\r\n\
    Contact: <sip:alice@172.16.0.5:5062>\r\n\
    Event: presence\r\n\
    Content-Length: 0\r\n\r\n";

// Towards the manager

#[test]
fn the_manager_gets_the_proxys_via_above_the_phones_with_its_source() {
    let request = forwarded(SUBSCRIBE, &udp());

    let vias = values(&request, Name::Via);
    assert!(vias[0].starts_with("SIP/2.0/TCP 10.0.0.1:7060;alias;branch=z9hG4bK"), "{}", vias[0]);
    assert_eq!(vias[1], "SIP/2.0/UDP 172.16.0.5:5062;branch=z9hG4bKphone;rport=40000;received=198.51.100.7");
    assert_eq!(request.check(), Ok(()));
}

#[test]
fn unknown_headers_are_forwarded_unchanged() {
    let request = forwarded(SUBSCRIBE, &udp());

    assert!(text(&request).contains("X-Odd :  as it came\r\n"));
}

#[test]
fn max_forwards_is_decremented_or_set_to_70() {
    let counted = forwarded(SUBSCRIBE, &udp());
    let started = forwarded(&SUBSCRIBE.replace("Max-Forwards: 70\r\n", ""), &udp());

    assert_eq!(counted.max_forwards(), Ok(Some(69)));
    assert_eq!(started.max_forwards(), Ok(Some(70)));
}

#[test]
fn a_subscribe_records_the_listener_and_above_it_the_flow_token() {
    for (flow, listener) in
        [(udp(), "<sip:192.0.2.1:5060;lr>"), (tcp(), "<sip:192.0.2.1:5060;transport=tcp;lr>")]
    {
        let request = forwarded(SUBSCRIBE, &flow);

        let records = values(&request, Name::RecordRoute);
        assert_eq!(records, [inner_route(&flow).as_str(), listener]);
    }
}

#[test]
fn a_subscribe_within_a_dialog_records_them_again() {
    let refresh = SUBSCRIBE.replace("To: <sip:bob@lab.test>", "To: <sip:bob@lab.test>;tag=b");

    assert_eq!(values(&forwarded(&refresh, &udp()), Name::RecordRoute).len(), 2);
}

#[test]
fn other_requests_record_nothing() {
    for method in ["PUBLISH", "REGISTER", "OPTIONS", "MESSAGE"] {
        let request = forwarded(&SUBSCRIBE.replace("SUBSCRIBE", method), &udp());

        assert_eq!(values(&request, Name::RecordRoute), [""; 0], "{method}");
    }
}

#[test]
fn a_retransmission_has_the_same_branch_and_another_request_another() {
    let branch = |text: &str, flow: &Flow| {
        let request = forwarded(text, flow);
        request.via().unwrap().branch.unwrap().to_owned()
    };
    let first = branch(SUBSCRIBE, &udp());

    assert_eq!(branch(SUBSCRIBE, &udp()), first);
    assert_ne!(branch(&SUBSCRIBE.replace("CSeq: 1", "CSeq: 2"), &udp()), first);
    assert_ne!(branch(&SUBSCRIBE.replace("z9hG4bKphone", "z9hG4bKother"), &udp()), first);
    let twin = Flow { remote: "198.51.100.8:40000".parse().unwrap(), ..udp() };
    assert_ne!(branch(SUBSCRIBE, &twin), first, "another phone behind another NAT");
}

#[test]
fn a_request_within_a_dialog_has_priority() {
    let inside = SUBSCRIBE.replace("To: <sip:bob@lab.test>", "To: <sip:bob@lab.test>;tag=b");

    assert_eq!(forward(SUBSCRIBE, &udp()).unwrap().priority, RequestPriority::New);
    assert_eq!(forward(&inside, &udp()).unwrap().priority, RequestPriority::InDialog);
}

#[test]
fn an_asserted_identity_is_forwarded_only_from_a_trusted_peer() {
    let claiming = SUBSCRIBE.replace("Event:", "P-Asserted-Identity: <sip:boss@lab.test>\r\nEvent:");
    let trusted = Flow { remote: "203.0.113.1:5060".parse().unwrap(), ..udp() };

    assert_eq!(forwarded(&claiming, &udp()).header(Name::PAssertedIdentity), None);
    assert!(forwarded(&claiming, &trusted).header(Name::PAssertedIdentity).is_some());
    let mapped = Flow { remote: "[::ffff:203.0.113.9]:5060".parse().unwrap(), ..udp() };
    assert!(forwarded(&claiming, &mapped).header(Name::PAssertedIdentity).is_some());
}

// Routes

#[test]
fn the_routes_of_a_dialog_are_removed() {
    let routes = ["<sip:192.0.2.1:5060;lr>".to_owned(), inner_route(&udp())];

    let request = forwarded(&routed(&routes), &udp());

    assert_eq!(request.header(Name::Route), None);
    assert_eq!(request.request_uri(), "sip:bob@lab.test");
}

#[test]
fn the_inner_address_of_another_dispatcher_is_removed_by_its_token() {
    let elsewhere = inner_route(&udp()).replace(INNER, "10.0.0.2:7060");

    let request = forwarded(&routed(&["<sip:192.0.2.1:5060;lr>".to_owned(), elsewhere]), &udp());

    assert_eq!(request.header(Name::Route), None);
}

#[test]
fn a_preloaded_route_to_a_local_domain_is_removed_and_the_next_one_stays() {
    let routes = ["<sip:lab.test;lr>".to_owned(), "<sip:elsewhere.test;lr>".to_owned()];

    let request = forwarded(&routed(&routes), &udp());

    assert_eq!(values(&request, Name::Route), ["<sip:elsewhere.test;lr>"]);
}

#[test]
fn a_route_with_a_forged_token_is_removed_and_its_flow_is_not_used() {
    let forged = inner_route(&udp()).replace("<sip:", "<sip:A");

    let request = forwarded(&routed(&[forged]), &tcp());

    assert_eq!(request.header(Name::Route), None);
    assert_eq!(values(&request, Name::RecordRoute)[0], inner_route(&tcp()));
}

#[test]
fn the_request_uri_of_a_strict_router_is_restored() {
    let strict = routed(&[inner_route(&udp()), "<sip:10.0.0.11:7070>".to_owned()])
        .replace("SUBSCRIBE sip:bob@lab.test SIP", "SUBSCRIBE sip:192.0.2.1:5060;lr SIP");

    let request = forwarded(&strict, &udp());

    assert_eq!(request.request_uri(), "sip:10.0.0.11:7070");
    assert_eq!(request.header(Name::Route), None);
}

// Refusals

#[test]
fn a_request_with_max_forwards_0_is_answered_483() {
    let spent = SUBSCRIBE.replace("Max-Forwards: 70", "Max-Forwards: 0");

    assert_eq!(refusal(&spent).status(), 483);
}

#[test]
fn an_extension_in_proxy_require_is_answered_420_with_its_name() {
    let demanding = SUBSCRIBE.replace("Event:", "Proxy-Require: privacy, foo\r\nEvent:");

    let response = parse(refusal(&demanding).response(&parse(demanding.clone())).unwrap());

    assert_eq!(response.status(), Some(420));
    assert_eq!(values(&response, Name::Unsupported), ["privacy", "foo"]);
}

#[test]
fn a_malformed_request_is_answered_with_the_status_of_its_fault() {
    assert_eq!(refusal(&SUBSCRIBE.replace("CSeq: 1 SUBSCRIBE", "CSeq: 1 PUBLISH")).status(), 400);
    assert_eq!(refusal(&SUBSCRIBE.replace("lab.test SIP/2.0", "lab.test SIP/7.0")).status(), 505);
    assert_eq!(refusal(&SUBSCRIBE.replace("Content-Length: 0", "Content-Length: 9")).status(), 400);
}

#[test]
fn a_cancel_is_answered_481() {
    assert_eq!(refusal(&SUBSCRIBE.replace("SUBSCRIBE", "CANCEL")).status(), 481);
}

#[test]
fn an_ack_is_never_answered() {
    let ack = parse(SUBSCRIBE.replace("SUBSCRIBE", "ACK"));

    for refusal in [ProxyRefusal::TooManyHops, ProxyRefusal::Unavailable(std::time::Duration::from_secs(5))] {
        assert_eq!(refusal.response(&ack), None);
    }
}

#[test]
fn the_ack_of_a_200_is_recognised_by_its_flow_token() {
    let recorded = format!("Route: <sip:192.0.2.1:5060;lr>, {}\r\n", inner_route(&udp()));
    let sent = |method: &str, routes: &str| {
        let dialog = SUBSCRIBE.replace("To: <sip:bob@lab.test>", "To: <sip:bob@lab.test>;tag=ours");
        assert_ne!(dialog, SUBSCRIBE);
        parse(dialog.replace("SUBSCRIBE", method).replace("Event:", &format!("{routes}Event:")))
    };
    let ack = |routes: &str| sent("ACK", routes);
    let in_dialog = ack(&recorded);
    let registration = sent("REGISTER", &recorded);
    let without_dialog = parse(SUBSCRIBE.replace("Event:", &format!("{recorded}Event:")));
    let of_a_refusal = ack("Route: <sip:192.0.2.1:5060;lr>\r\n");
    let forged = ack("Route: <sip:deadbeef@10.0.0.1:7060;transport=tcp;lr>\r\n");

    assert_eq!(
        [in_dialog, of_a_refusal, forged, registration, without_dialog]
            .map(|request| forwarder().is_in_dialog(&request)),
        [true, false, false, false, false]
    );
}

#[test]
fn a_503_has_retry_after_and_the_same_to_tag_for_each_retransmission() {
    let request = parse(SUBSCRIBE);
    let refusal = ProxyRefusal::Unavailable(std::time::Duration::from_secs(5));

    let response = parse(refusal.response(&request).unwrap());

    assert_eq!((response.status(), response.text(Name::RetryAfter)), (Some(503), Some("5")));
    assert!(response.to().unwrap().tag().is_some());
    assert_eq!(refusal.response(&request).unwrap(), response.bytes());
}

// Responses to phones

#[test]
fn a_response_goes_to_the_source_port_of_the_phone_without_the_proxys_via() {
    let request = forwarded(SUBSCRIBE, &udp());
    let response = parse(ResponseWriter::new(&request, 200).to_tag("b").copy(Name::RecordRoute).finish());

    let back = forward::return_path(&response, &local()).unwrap();
    let returned = parse(forward::without_via(&response));

    assert_eq!(back.to, udp());
    assert_eq!(back.key, forward(SUBSCRIBE, &udp()).unwrap().key);
    assert_eq!(returned.vias().count(), 1);
    assert_eq!(returned.via().unwrap().branch, Some("z9hG4bKphone"));
    assert_eq!(values(&returned, Name::RecordRoute).len(), 2);
}

#[test]
fn without_rport_a_response_goes_to_the_port_of_sent_by_unless_a_nat_is_between() {
    let back = |sent_by: &str| {
        let plain = SUBSCRIBE.replace("172.16.0.5:5062;branch=z9hG4bKphone;rport", sent_by);
        answered(&plain, &udp()).unwrap().to.remote.to_string()
    };

    assert_eq!(back("198.51.100.7:5062;branch=z9hG4bKphone"), "198.51.100.7:5062");
    assert_eq!(back("172.16.0.5:5062;branch=z9hG4bKphone"), udp().remote.to_string());
    assert_eq!(back("phone.invalid;branch=z9hG4bKphone"), "198.51.100.7:5060");
}

#[test]
fn a_source_that_the_phone_wrote_into_its_via_is_ignored() {
    let lying = SUBSCRIBE.replace(";rport", ";rport=9;received=203.0.113.99");

    assert_eq!(answered(&lying, &udp()).unwrap().to, udp());
}

#[test]
fn a_response_for_a_connection_goes_to_that_connection() {
    let back = answered(SUBSCRIBE, &tcp()).unwrap();

    assert_eq!((back.to.transport, back.to.connection), (Transport::Tcp, tcp().connection));
}

#[test]
fn an_ipv6_phone_gets_its_response() {
    let phone = Flow { listener: 1, remote: "[2001:db8::7]:40000".parse().unwrap(), ..udp() };
    let six = SUBSCRIBE.replace("172.16.0.5:5062", "[2001:db8::5]:5062");

    assert_eq!(answered(&six, &phone).unwrap().to, phone);
}

#[test]
fn a_response_with_the_top_via_of_another_element_is_dropped() {
    let foreign = parse(ResponseWriter::new(&parse(SUBSCRIBE), 200).finish());
    let request = forwarded(SUBSCRIBE, &udp());
    let no_such_listener = text(&request).replace(".0.0\r\n", ".9.0\r\n");
    let no_such_listener = parse(ResponseWriter::new(&parse(no_such_listener), 200).finish());

    assert_eq!(forward::return_path(&foreign, &local()), Err(DropReason::NotOurs));
    assert_eq!(forward::return_path(&no_such_listener, &local()), Err(DropReason::NotOurs));
}

// NOTIFY

#[test]
fn a_notify_goes_to_the_flow_of_its_top_route() {
    for flow in [udp(), tcp()] {
        let delivery = deliver(&notify(&flow)).unwrap();

        let request = parse(delivery.bytes);
        assert_eq!(delivery.to, flow);
        assert_eq!(request.header(Name::Route), None);
        assert_eq!(request.max_forwards(), Ok(Some(69)));
        let via = request.via().unwrap();
        assert_eq!((via.transport, via.host, via.port), (flow.transport.as_str(), "192.0.2.1", Some(5060)));
    }
}

#[test]
fn a_strict_router_gets_its_uri_as_request_uri_and_the_target_in_the_last_route() {
    let behind = |routes: &str| {
        let notify = notify(&udp()).replace("From:", &format!("{routes}From:"));
        let request = parse(deliver(&notify).unwrap().bytes);
        (request.request_uri().to_owned(), values(&request, Name::Route).join(" "))
    };
    let (target, loose) = ("<sip:alice@172.16.0.5:5062>", "<sip:p2.lab.test;lr>");

    let through = behind(&format!("Route: <sip:p1.lab.test;x=1?y=2>, {loose}\r\n"));
    let straight = behind(&format!("Route: {loose}, <sip:p1.lab.test>\r\n"));

    assert_eq!(through, ("sip:p1.lab.test;x=1".into(), format!("{loose} {target}")));
    assert_eq!(straight, ("sip:alice@172.16.0.5:5062".into(), format!("{loose} <sip:p1.lab.test>")));
}

#[test]
fn a_notify_records_the_listener_for_a_dialog_that_begins_with_it() {
    let request = parse(deliver(&notify(&tcp())).unwrap().bytes);

    assert_eq!(values(&request, Name::RecordRoute), ["<sip:192.0.2.1:5060;transport=tcp;lr>"]);
}

#[test]
fn a_retransmitted_notify_has_the_same_branch() {
    let branch = || {
        let request = parse(deliver(&notify(&udp())).unwrap().bytes);
        request.via().unwrap().branch.unwrap().to_owned()
    };

    assert_eq!(branch(), branch());
    assert_eq!(InnerBranch::parse(&branch()), None, "not to be mistaken for one towards the registrar");
}

#[test]
fn the_response_to_a_notify_goes_to_the_manager_that_sent_it() {
    let (manager, response) = notify_answered(&notify(&udp())).unwrap();

    let response = parse(response);
    assert_eq!(manager, address(MANAGER));
    assert_eq!(response.method(), Method::Notify);
    assert_eq!(values(&response, Name::Via), ["SIP/2.0/TCP 10.0.0.11:7070;branch=z9hG4bKmanager"]);
}

#[test]
fn the_response_may_arrive_at_another_dispatcher_with_the_same_listener() {
    let elsewhere = LocalAddresses::new(address("10.0.0.2:7060"), &listeners(), &[]);
    let delivered = parse(deliver(&notify(&udp())).unwrap().bytes);
    let response = parse(ResponseWriter::new(&delivered, 200).finish());

    let manager = Deliverer::new(&secret()).response(&response, &elsewhere).map(|(manager, _)| manager);

    assert_eq!(manager, Ok(address(MANAGER)));
}

#[test]
fn a_response_with_a_forged_branch_is_dropped() {
    let delivered =
        text(&parse(deliver(&notify(&udp())).unwrap().bytes)).replace("z9hG4bKmanager", "z9hG4bKguessed");
    let forged = parse(ResponseWriter::new(&parse(delivered), 481).finish());

    let manager = Deliverer::new(&secret()).response(&forged, &local());

    assert_eq!(manager, Err(DropReason::NotOurs));
}

#[test]
fn a_notify_for_a_listener_of_another_dispatcher_is_answered_430() {
    let elsewhere =
        LocalAddresses::new(address(INNER), &[(address("192.0.2.2:5060"), ListenerProtocol::UdpAndTcp)], &[]);

    let refusal = Deliverer::new(&secret()).request(&parse(notify(&udp())), None, &elsewhere, &|_| false);

    assert_eq!(refusal.map_err(|refusal| refusal.status()), Err(430));
}

#[test]
fn a_notify_without_a_valid_flow_token_is_refused() {
    let bare = notify(&udp()).replace(&format!("Route: {}\r\n", inner_route(&udp())), "");
    let forged = notify(&udp()).replace("Route: <sip:", "Route: <sip:A");

    assert_eq!(deliver(&bare), Err(ProxyRefusal::NoFlow));
    assert_eq!(deliver(&forged), Err(ProxyRefusal::NoFlow));
}

#[test]
fn a_notify_larger_than_any_datagram_is_answered_513() {
    let body = "x".repeat(66_000);
    let length = format!("Content-Length: {}\r\n\r\n{body}", body.len());
    let large = notify(&udp()).replace("Content-Length: 0\r\n\r\n", &length);
    let large = Message::parse(large.into(), &MessageLimits { message: 100_000, ..MessageLimits::default() })
        .unwrap();

    assert_eq!(
        Deliverer::new(&secret()).request(&large, None, &local(), &|_| false),
        Err(ProxyRefusal::TooLarge)
    );
}

#[test]
fn a_notify_with_max_forwards_0_is_answered_483() {
    assert_eq!(
        deliver(&notify(&udp()).replace("Max-Forwards: 70", "Max-Forwards: 0")),
        Err(ProxyRefusal::TooManyHops)
    );
}

// Behind a load balancer with a name

#[test]
fn a_dialog_with_the_public_name_continues_at_another_address_of_the_balancer() {
    let named = |inner, public| {
        LocalAddresses::new(address(inner), &[(address(public), ListenerProtocol::UdpAndTcp)], &[])
            .with_public_name(Some("lb.example.com".into()))
    };
    let through =
        |local, request: String| parse(forwarder().request(&parse(request), &tcp(), &local).unwrap().bytes);
    let first = through(named(INNER, PUBLIC), SUBSCRIBE.into());
    let routes: Vec<_> = values(&first, Name::RecordRoute).into_iter().rev().map(String::from).collect();
    let refresh =
        |routes: &[String]| routed(routes).replace("To: <sip:bob@lab.test>", "To: <sip:bob@lab.test>;tag=b");
    let other_service = ["<sip:lb.example.com:5080;lr>".to_owned()];

    let continued = through(named("10.0.0.2:7060", "192.0.2.2:5060"), refresh(&routes));
    let foreign = through(named(INNER, PUBLIC), refresh(&other_service));

    assert_eq!(routes[0], "<sip:lb.example.com:5060;transport=tcp;lr>");
    assert_eq!(values(&continued, Name::Route), [""; 0]);
    assert_eq!(values(&foreign, Name::Route), other_service);
}

fn udp() -> Flow {
    Flow { transport: Transport::Udp, listener: 0, remote: address(PHONE), connection: 0 }
}

fn tcp() -> Flow {
    Flow { transport: Transport::Tcp, connection: 77, ..udp() }
}

fn address(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

fn secret() -> Secret {
    Secret::new("lab")
}

fn listeners() -> [(SocketAddr, ListenerProtocol); 2] {
    [PUBLIC, "[2001:db8::1]:5060"].map(|text| (address(text), ListenerProtocol::UdpAndTcp))
}

fn local() -> LocalAddresses {
    LocalAddresses::new(address(INNER), &listeners(), &["lab.test".to_owned()])
}

fn forwarder() -> Forwarder {
    Forwarder::new(&secret(), &["203.0.113.0/24".parse().unwrap()])
}

fn parse(bytes: impl Into<Bytes>) -> Message {
    Message::parse(bytes.into(), &MessageLimits::default()).unwrap()
}

fn text(message: &Message) -> String {
    String::from_utf8(message.bytes().to_vec()).unwrap()
}

fn values(message: &Message, name: Name) -> Vec<&str> {
    message.values(name).map(|value| std::str::from_utf8(value).unwrap()).collect()
}

fn forward(request: &str, flow: &Flow) -> Result<forward::Forwarded, ProxyRefusal> {
    forwarder().request(&parse(request.to_owned()), flow, &local())
}

fn forwarded(request: &str, flow: &Flow) -> Message {
    parse(forward(request, flow).unwrap().bytes)
}

fn refusal(request: &str) -> ProxyRefusal {
    forward(request, &udp()).unwrap_err()
}

/// Returns the destination of a manager's response to this request.
fn answered(request: &str, flow: &Flow) -> Result<forward::ReturnPath, DropReason> {
    let response = ResponseWriter::new(&forwarded(request, flow), 200).to_tag("b").finish();
    forward::return_path(&parse(response), &local())
}

/// Returns the SUBSCRIBE with these Routes, each in a line of its own.
fn routed(routes: &[String]) -> String {
    let lines: String = routes.iter().map(|route| format!("Route: {route}\r\n")).collect();
    SUBSCRIBE.replace("Event:", &format!("{lines}Event:"))
}

fn inner_route(flow: &Flow) -> String {
    let token = FlowToken {
        transport: flow.transport,
        listener: address(PUBLIC),
        remote: flow.remote,
        connection: flow.connection,
    };
    format!("<sip:{}@{INNER};transport=tcp;lr>", token.seal(&secret().derive("flow")))
}

/// Returns a manager's request to the phone with this flow.
fn notify(flow: &Flow) -> String {
    let public = local().public_record_route(flow.listener, flow.transport, Scheme::Sip).to_owned();
    format!(
        "NOTIFY sip:alice@172.16.0.5:5062 SIP/2.0\r\n\
         Via: SIP/2.0/TCP {MANAGER};branch=z9hG4bKmanager\r\n\
         Max-Forwards: 70\r\n\
         Route: {}\r\n\
         Route: {public}\r\n\
         From: <sip:bob@lab.test>;tag=b\r\n\
         To: <sip:alice@lab.test>;tag=a\r\n\
         Call-ID: call-1\r\n\
         CSeq: 1 NOTIFY\r\n\
         Event: presence\r\n\
         Subscription-State: active;expires=600\r\n\
         Content-Length: 0\r\n\r\n",
        inner_route(flow)
    )
}

fn deliver(request: &str) -> Result<proxy::deliver::PhoneDelivery, ProxyRefusal> {
    Deliverer::new(&secret()).request(&parse(request.to_owned()), None, &local(), &|_| false)
}

/// Returns the phone's response to a manager's request, and the manager that gets it.
fn notify_answered(request: &str) -> Result<(SocketAddr, Bytes), DropReason> {
    let delivered = parse(deliver(request).unwrap().bytes);
    let response = parse(ResponseWriter::new(&delivered, 200).finish());
    Deliverer::new(&secret()).response(&response, &local())
}
