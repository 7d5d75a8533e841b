use sip::{FlowToken, MessageLimits, ResponseWriter, Transport};

use super::*;
use crate::incoming::Caller;
use crate::local_addresses::{Flow, ListenerProtocol};
use crate::network::ServerAddress;
use crate::upstream::branch;

const OWN_ROUTE: &str = "Route: <sip:192.0.2.1:5061;transport=tls;lr>, <sip:203.0.113.1;lr>\r\n";
const INVITE: &str = "INVITE sip:bob@lab.test SIP/2.0\r\n\
    Via: SIP/2.0/TLS phone.invalid;branch=z9hG4bKphone\r\n\
    Max-Forwards: 70\r\n\
    Route: <sip:192.0.2.1:5061;transport=tls;lr>, <sip:203.0.113.1;lr>\r\n\
    From: <sip:alice@lab.test>;tag=a\r\n\
    To: <sip:bob@lab.test>\r\n\
    Call-ID: call\r\n\
    CSeq: 1 INVITE\r\n\
    P-Asserted-Identity: <sip:boss@lab.test>\r\n\
    Supported: Path\r\n\
    Content-Length: 0\r\n\r\n";

#[test]
fn the_upstream_gets_a_public_via_and_no_unverified_identity() {
    let call = relayed(INVITE);

    let via = call.via().unwrap();
    assert_eq!((via.transport, via.host, via.port), ("TCP", "192.0.2.1", Some(5060)));
    assert_eq!(call.max_forwards(), Ok(Some(69)));
    assert_eq!(values(&call, Name::Route), ["<sip:203.0.113.1;lr>"], "the proxy removes its own");
    assert_eq!(call.header(Name::PAssertedIdentity), None);
}

#[test]
fn a_dialog_records_the_flow_for_the_upstream_and_the_listener_for_the_phone() {
    let token = phone_token().seal(relay(Path::Never).flow_key());
    let ours =
        format!("<sip:{token}@192.0.2.1:5060;transport=tcp;lr{}>", relay(Path::Never).hops.own_parameter());
    let listener = "<sip:192.0.2.1:5061;transport=tls;lr>";

    assert_eq!(values(&relayed(INVITE), Name::RecordRoute), [ours.as_str(), listener]);
    assert_eq!(values(&relayed(&INVITE.replace("INVITE", "MESSAGE")), Name::RecordRoute), [""; 0]);

    let back = to_phone(&format!("Route: {ours}, {listener}"));
    assert_eq!(values(&back, Name::RecordRoute), [listener, ours.as_str()], "in reverse order");
    assert_eq!(back.header(Name::Route), None);
}

#[test]
fn a_response_returns_over_the_flow_of_its_request_only_with_a_valid_signature() {
    let call = relayed(INVITE);
    let response = parse(ResponseWriter::new(&call, 180).finish());
    let text = String::from_utf8(response.bytes().to_vec()).unwrap();
    let at = text.find(";branch=z9hG4bK").unwrap() + 60;
    let forged = parse(format!("{}{}{}", &text[..at], "A", &text[at + 1..]).into());

    let branch = relay(Path::Never).branch_of(&response, &local()).unwrap();

    assert_eq!((branch.back, branch.towards), (phone(), Towards::Upstream));
    assert_eq!(relay(Path::Never).branch_of(&forged, &local()), None);
}

#[test]
fn the_route_to_this_proxy_is_removed_also_if_the_phone_knows_its_name_only() {
    let invite = INVITE.replace("<sip:192.0.2.1:5061;transport=tls;lr>", "<sip:sip.example.com;lr>");

    assert_eq!(values(&relayed(&invite), Name::Route), ["<sip:203.0.113.1;lr>"]);
}

#[test]
fn over_udp_a_response_goes_to_the_port_of_the_via_unless_it_has_rport() {
    let back = |via: &str| {
        let text = INVITE.replace("SIP/2.0/TLS phone.invalid", via);
        let from = Flow { transport: Transport::Udp, listener: 0, connection: 0, ..phone() };
        answered_at(&parse(text.into()), &from).remote.to_string()
    };

    assert_eq!(back("SIP/2.0/UDP 198.51.100.7:5070"), "198.51.100.7:5070");
    assert_eq!(back("SIP/2.0/UDP 198.51.100.7:5070;rport"), "198.51.100.7:40000");
    assert_eq!(back("SIP/2.0/UDP 10.0.0.1:5070"), "198.51.100.7:40000", "a NAT is between");
}

#[test]
fn a_path_is_added_as_configured() {
    let register = INVITE.replace("INVITE", "REGISTER");
    let silent = register.replace("Supported: Path", "Supported: gruu");
    let paths = |path: Path, text: &str| relayed_with(path, text).extension("Path").is_some();

    assert!(paths(Path::Supported, &register) && !paths(Path::Supported, &silent));
    assert!(paths(Path::Always, &silent));
    assert!(!paths(Path::Never, &register));
    assert!(!paths(Path::Always, INVITE));
}

#[test]
fn with_a_path_the_first_supported_header_has_its_option_tag() {
    for (lines, expected) in [
        ("", "path"),
        ("Supported: replaces, outbound\r\nk: gruu, Path\r\n", "replaces, outbound, gruu, path"),
        ("Supported:\r\n", "path"),
    ] {
        let register = INVITE.replace("INVITE", "REGISTER").replace("Supported: Path\r\n", lines);

        assert_eq!(relayed_with(Path::default(), &register).text(Name::Supported), Some(expected));
    }
}

#[test]
fn a_request_that_already_went_to_the_upstream_is_answered_482() {
    let (relay, local) = (relay(Path::Never), local());
    let once = relayed(INVITE);

    assert_eq!(relay.check(&parse(INVITE.into()), false, &local), Ok(()));
    assert_eq!(relay.check(&once, false, &local).map_err(|refusal| refusal.status()), Err(482));
    let turned_round = to_phone("Max-Breadth: 60");
    assert_eq!(relay.check(&turned_round, false, &local), Ok(()), "a phone that forwards its calls");
}

#[test]
fn a_sips_request_is_not_forwarded_without_tls() {
    let secure = parse(INVITE.replace("INVITE sip:", "INVITE sips:").into());

    let refusal = relay(Path::Never).check(&secure, false, &local()).unwrap_err();

    assert_eq!(refusal.status(), 480);
    let ours =
        parse(INVITE.replace("<sip:192.0.2.1:5061;transport=tls;lr>", "<sips:192.0.2.1:5061;lr>").into());
    assert_eq!(
        relay(Path::Never).check(&ours, false, &local()),
        Ok(()),
        "only the hop to this proxy had TLS"
    );
    assert_eq!(parse(refusal.response(&secure).unwrap()).status(), Some(480));
}

#[test]
fn without_hops_left_no_request_is_forwarded() {
    let spent = parse(INVITE.replace("Max-Forwards: 70", "Max-Forwards: 0").into());
    let delivery = for_phone(spent.clone());

    assert_eq!(
        relay(Path::Never).check(&spent, false, &local()).map_err(|refusal| refusal.status()),
        Err(483)
    );
    assert_eq!(delivery.map_err(|refusal| refusal.status()), Err(483));
}

#[test]
fn the_server_that_recorded_its_route_comes_first() {
    let server = |last: u8| ServerAddress {
        transport: Transport::Udp,
        address: SocketAddr::from(([203, 0, 113, last], 5060)),
    };
    let preferred = |text: &str| {
        let mut targets = Targets::from([server(3), server(2), server(1)]);
        prefer(&mut targets, &parse(text.to_owned().into()), &forwarder(), &local());
        targets.iter().map(|target| target.address.ip().to_string()).collect::<Vec<_>>()
    };

    assert_eq!(preferred(INVITE), ["203.0.113.1", "203.0.113.3", "203.0.113.2"]);
    let new =
        INVITE.replace(", <sip:203.0.113.1;lr>", "").replace("sip:bob@lab.test SIP", "sip:203.0.113.1 SIP");
    assert_eq!(preferred(&new)[0], "203.0.113.3", "a target outside a dialog says nothing of servers");
    let inside = new.replace("To: <sip:bob@lab.test>", "To: <sip:bob@lab.test>;tag=b");
    assert_eq!(preferred(&inside)[0], "203.0.113.1");
    let tls = INVITE.replace("sip:203.0.113.1;lr", "sip:203.0.113.1:5061;transport=tls;lr");
    assert_eq!(preferred(&tls)[0], "203.0.113.1", "it is the same server at another port");
}

#[test]
fn a_path_names_the_user_whose_phone_a_later_call_is_for() {
    for user in ["bob", "j%C3%B6rg", "a=b&c", "+1555"] {
        let register =
            INVITE.replace("INVITE", "REGISTER").replace("To: <sip:bob@", &format!("To: <sip:{user}@"));
        let register = relayed_with(Path::Always, &register);
        let path = std::str::from_utf8(register.extension("Path").unwrap()).unwrap();

        let call =
            parse(INVITE.replace("Supported: Path", &format!("Route: {path}")).replace(OWN_ROUTE, "").into());

        assert_eq!(user_of(&call), PresentityKey::of(&format!("sip:{user}@lab.test")), "{path}");
    }
    assert_eq!(user_of(&parse(INVITE.into())), None);
}

#[test]
fn the_path_of_a_phone_that_registers_a_flow_has_ob() {
    let path = |supported: &str, contact: &str| {
        let text = INVITE
            .replace("INVITE", "REGISTER")
            .replace("Supported: Path", &format!("Supported: {supported}\r\nContact: {contact}"));
        let register = relayed_with(Path::Supported, &text);
        String::from_utf8(register.extension("Path").unwrap().to_vec()).unwrap()
    };
    let flow = "<sip:alice@10.0.0.7>;reg-id=1;+sip.instance=\"<urn:uuid:1>\"";

    assert!(path("path, outbound", flow).ends_with(";ob>"));
    assert!(!path("path, outbound", "<sip:alice@10.0.0.7>").contains(";ob"));
    assert!(!path("path", flow).contains(";ob"));
}

fn relayed(text: &str) -> Message {
    relayed_with(Path::Never, text)
}

fn relayed_with(path: Path, text: &str) -> Message {
    let relayed = Relayed { request: parse(text.to_owned().into()), from: phone() };
    let target = ServerAddress { transport: Transport::Tcp, address: "203.0.113.1:5060".parse().unwrap() };
    let key = branch::key(&relayed.request, &relayed.from);
    let edited = relay(path).to_upstream(
        &relayed,
        key,
        NextHop { target, attempt: 0 },
        &UpstreamProfile::default(),
        &local(),
        &forwarder(),
    );
    parse(edited.unwrap().1)
}

fn to_phone(route: &str) -> Message {
    let text = INVITE.replace("Route: <sip:192.0.2.1:5061;transport=tls;lr>, <sip:203.0.113.1;lr>", route);
    parse(for_phone(parse(text.into())).unwrap())
}

fn for_phone(message: Message) -> Result<Bytes, ProxyRefusal> {
    let from = Flow {
        transport: Transport::Tcp,
        listener: 0,
        remote: "203.0.113.1:5060".parse().unwrap(),
        connection: 9,
    };
    let to = PhoneFlow { token: phone_token(), dispatcher: None };
    let request = Request {
        key: Key(1),
        message,
        from,
        caller: Caller::Upstream(0),
        user: None,
        phone: Some(to),
        history: Default::default(),
    };
    relay(Path::Never).to_phone(&request, &to, Some(""), &local(), &forwarder())
}

fn relay(upstream_path: Path) -> Relay {
    Relay::new(
        &Secret::new("test"),
        &ProxySettings { upstream_path, ..ProxySettings::default() },
        local().inner(),
    )
}

fn forwarder() -> Forwarder {
    Forwarder::new(&Secret::new("test"), &[])
}

fn local() -> LocalAddresses {
    let listeners =
        [("192.0.2.1:5060", ListenerProtocol::UdpAndTcp), ("192.0.2.1:5061", ListenerProtocol::Tls)];
    LocalAddresses::new(
        "10.0.0.1:7060".parse().unwrap(),
        &listeners.map(|(address, speaks)| (address.parse().unwrap(), speaks)),
        &["lab.test".to_owned()],
    )
}

/// The flow of a phone over TLS.
fn phone() -> Flow {
    let remote = "198.51.100.7:40000".parse().unwrap();
    Flow { transport: Transport::Tls, listener: 1, remote, connection: 77 }
}

fn phone_token() -> FlowToken {
    phone().token(&local())
}

fn values(message: &Message, name: Name) -> Vec<&str> {
    message.values(name).map(|value| std::str::from_utf8(value).unwrap()).collect()
}

fn parse(bytes: Bytes) -> Message {
    Message::parse(bytes, &MessageLimits::default()).unwrap()
}
