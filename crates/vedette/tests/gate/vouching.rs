//! The doors of phones at a server without accounts, whose PBX vouches for phones and is as careless as real PBXs can be.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use sip::{Message, MessageLimits, Method, Name, ResponseWriter};
use test_kit::{Account, DOMAIN, free_address, until};

use crate::doors::{self, DELIVERY, PARTNERS, Way};
use crate::phone::{RecordedPhone, Request};
use crate::readers::Reader::{self, *};
use crate::readers::{OWNER, OWNERS_NUMBER};
use crate::record::{MAX_WAIT, Record};
use crate::{VEDETTE, between, documents};

/// The limits are so high that no refusal of a rate hides the check of a right.
const SETTINGS: &str = r#"
domains = ["vedette.test", "other.test"]
tenants = [{ name = "acme", domains = ["vedette.test"] }, { name = "globex", domains = ["other.test"] }]
manager = { groups = 3 }
limits = { wrong_passwords = 0, refusals_per_second = 0, free_disk_percent = 1 }
"#;
const NAMESAKE: &str = "alice@other.test";
const EDGE: &str = "Via: SIP/2.0/UDP 192.0.2.7;branch=z9hG4bKbehind\r\n";
/// The PBX's answer to a SUBSCRIBE or PUBLISH.
const DECLINED: u16 = 603;

#[test]
fn only_a_flow_for_which_the_pbx_vouches_has_the_rights_of_a_phone() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name| folder.path().join(name).display().to_string();
    let [config, data] = ["vedette.toml", "data"].map(path);
    std::fs::write(&config, SETTINGS).expect("room for a file");
    let pbx = start_pbx().to_string();
    let flags =
        ["--managers", "1", "--config", &config, "--data", &data, "--pbx", &pbx, "--pbx-kind", "other"];
    let sip = free_address();
    let mut server = VEDETTE.up_at(sip, free_address(), &flags);
    let record = Record::default();
    let over_tcp = |reader| RecordedPhone::connect(sip, Owner.account(), record.sink(reader, DELIVERY));

    let desk = RecordedPhone::bind(sip, Owner.account(), record.sink(Owner, DELIVERY));
    register(&desk, OWNER, "");
    let headers = "Event: presence\r\nContent-Type: application/pidf+xml\r\n";
    send_until_served(
        &desk,
        OWNER,
        doors::request("PUBLISH", OWNER, headers, &documents::pidf_with_location()),
    );
    assert_sees_note(&desk, OWNER);
    let colleague = RecordedPhone::connect(sip, Colleague.account(), record.sink(Colleague, DELIVERY));
    register(&colleague, &Colleague.address(), "");
    assert_sees_note(&colleague, &Colleague.address());

    let neighbour =
        RecordedPhone::bind(sip, Some(Account::of("neighbour")), record.sink(Neighbour, DELIVERY));
    let [edge, namesake, inventor, laptop] =
        [BehindEdgeProxy, SameExtensionElsewhere, MadeUpDigest, Unregistered].map(over_tcp);
    register(&edge, OWNER, EDGE);
    register_namesake(&namesake);
    register(&inventor, OWNER, &digest(DOMAIN, "made-up"));
    let neighbours_digest = digest(DOMAIN, &nonce_for(&neighbour));
    let intruders = [
        (ForgedSource, &desk, neighbours_digest.as_str()),
        (Neighbour, &neighbour, ""),
        (BehindEdgeProxy, &edge, EDGE),
        (SameExtensionElsewhere, &namesake, ""),
        (MadeUpDigest, &inventor, ""),
        (Unregistered, &laptop, ""),
    ];
    assert_refused_everywhere(&record, &intruders);
    register(&laptop, OWNER, "");
    assert_sees_note(&laptop, OWNER);

    // A phone loses the owner's rights with the number under which it has registered.
    server.ctl(&["people", "set", OWNER, "--addresses", "209"]);
    let number = Account::of("209").address();
    let passed_on = RecordedPhone::connect(sip, Some(Account::of("209")), record.sink(Owner, DELIVERY));
    register(&passed_on, &number, "");
    let subscriptions = assert_sees_note(&passed_on, OWNER);
    server.ctl(&["people", "set", OWNER, "--addresses", "210"]);
    assert_eq!(subscriptions.wait(|found| found.still_open(Neighbour)), [""; 0]);

    // The next dispatcher has seen neither a REGISTER nor a challenge.
    server.stop();
    let _next = VEDETTE.up_at(sip, server.http, &flags);
    assert_sees_note(&desk, OWNER);
    let laptop = over_tcp(Unregistered);
    assert_refused_everywhere(&record, &[(Unregistered, &laptop, "")]);
    register(&laptop, OWNER, &digest(DOMAIN, DOMAIN));
    let subscriptions = assert_sees_note(&laptop, OWNER);

    register(&laptop, OWNER, "Expires: 0\r\n");
    assert_eq!(subscriptions.wait(|found| found.still_open(Neighbour)), [""; 0]);
    assert_eq!(record.findings().leaks(), BTreeSet::new());
}

#[test]
fn a_registration_beyond_the_limit_of_a_tenant_does_not_count_as_a_full_directory() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("vedette.toml").display().to_string();
    std::fs::write(&config, SETTINGS).expect("room for a file");
    let pbx = start_pbx().to_string();
    let sip = free_address();
    let flags = ["--managers", "1", "--config", &config, "--pbx", &pbx, "--pbx-kind", "other"];
    let server = VEDETTE.up_at(sip, free_address(), &flags);
    server.ctl(&["people", "add", &Colleague.address(), "--name", "First"]);
    server.ctl(&["tenant", "set", "acme", "--max-people", "1"]);
    let desk = RecordedPhone::bind(sip, Owner.account(), Record::default().sink(Owner, DELIVERY));

    register(&desk, OWNER, "");

    until("the limit of the tenant to be counted", || {
        server.get("/metrics").contains("bound=\"people_of_tenant\"")
    });
    assert!(!server.get("/metrics").contains("bound=\"people\""));
}

/// Lets each reader try all doors of phones in the owner's name, with further headers. Each request waits for a REGISTER, so all run at once.
fn assert_refused_everywhere(record: &Record, readers: &[(Reader, &RecordedPhone, &str)]) {
    let doors = doors::all();
    std::thread::scope(|scope| {
        for door in doors.iter().filter(|door| !door.name.contains(OWNERS_NUMBER)) {
            let (Way::Subscription(request) | Way::Sip(request)) = &door.way else { continue };
            // These doors need no identity, or are closed to the owner too.
            if ["REGISTER", "OPTIONS"].contains(&request.method) || request.to == PARTNERS {
                continue;
            }
            for (reader, phone, headers) in readers {
                let to = request.to.replace("{me}", OWNER);
                let headers = format!("{headers}{}", request.headers);
                let request = Request { to, from: OWNER.into(), headers, ..request.clone() };
                let sink = record.sink(*reader, &door.name);
                scope.spawn(move || {
                    let answer = phone.begin(&request, &sink);
                    let is_expected = match answer.status() {
                        Some(401) => *reader == ForgedSource,
                        Some(480) => answer.retry_after().is_some(),
                        Some(403) => false,
                        status => status >= Some(400),
                    };
                    assert!(is_expected, "{sink} got {answer:?}");
                });
            }
        }
    });
}

/// Subscribes to the owner. Returns the record, which has the phone as a reader without rights, so that it lists the markers.
fn assert_sees_note(phone: &RecordedPhone, from: &str) -> Record {
    let record = send_until_served(phone, from, doors::subscribe("presence", OWNER, "", ""));
    let missing = record.wait(|found| {
        let has_note = found.leaks().iter().any(|leak| leak.contains("got Note"));
        if has_note && !found.still_open(Neighbour).is_empty() {
            Vec::new()
        } else {
            vec![format!("{from} got no note")]
        }
    });
    assert_eq!(missing, [""; 0]);
    record
}

/// On a busy machine a vouch may take longer than a request waits for it.
fn send_until_served(phone: &RecordedPhone, from: &str, request: Request) -> Record {
    let record = Record::default();
    let request = Request { from: from.into(), ..request };
    let deadline = Instant::now() + MAX_WAIT;
    loop {
        let answer = phone.begin(&request, &record.sink(Neighbour, request.method));
        if answer.status() == Some(200) {
            return record;
        }
        let may_pass = matches!(answer.status(), Some(480 | DECLINED));
        assert!(may_pass && Instant::now() < deadline, "{request:?} got {answer:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn register(phone: &RecordedPhone, user: &str, headers: &str) {
    send_until_served(phone, user, doors::request("REGISTER", user, headers, ""));
}

/// Registers the namesake, who has the rights of the other tenant, and then the owner with the same credentials.
fn register_namesake(phone: &RecordedPhone) {
    let sink = Record::default().sink(SameExtensionElsewhere, "");
    let credentials = digest("other.test", "other.test");
    // The first REGISTER gets the challenge.
    register(phone, NAMESAKE, "");
    register(phone, NAMESAKE, &credentials);
    send_until_served(phone, NAMESAKE, doors::subscribe("dialog", NAMESAKE, "", ""));
    assert!(
        !phone.send(&Request { from: NAMESAKE.into(), ..doors::subscribe("presence", OWNER, "", "") }, &sink)
    );
    register(phone, OWNER, &credentials);
}

/// Registers a phone under its own name, and returns the nonce that the server then sends to it.
fn nonce_for(phone: &RecordedPhone) -> String {
    let user = Account::of("neighbour").address();
    register(phone, &user, "");
    send_until_served(phone, &user, doors::subscribe("dialog", &user, "", ""));
    let request = doors::subscribe("dialog", &user, &digest(DOMAIN, "none"), "");
    let answer = phone.begin(&Request { from: user, ..request }, &Record::default().sink(Neighbour, ""));
    between(answer.text(Name::WwwAuthenticate).expect("a challenge"), "nonce=\"", "\"").to_owned()
}

fn digest(realm: &'static str, nonce: &str) -> String {
    let account = Account { domain: realm, ..Account::of("alice") };
    account.authorization(&format!("realm=\"{realm}\", nonce=\"{nonce}\""), "REGISTER", "sip:pbx")
}

/// Starts a PBX that accepts every digest. The realm and the nonce of its challenges are the domain.
fn start_pbx() -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("loopback has free ports");
    let address = socket.local_addr().expect("a bound socket has an address");
    std::thread::spawn(move || {
        let mut bindings = BTreeMap::new();
        let mut buffer = vec![0; 65_536];
        while let Ok((length, source)) = socket.recv_from(&mut buffer) {
            if let Ok(request) = Message::parse(buffer[..length].to_vec().into(), &MessageLimits::default()) {
                let _ = socket.send_to(&answer_as_pbx(&request, &mut bindings), source);
            }
        }
    });
    address
}

fn answer_as_pbx(request: &Message, bindings: &mut BTreeMap<String, BTreeSet<String>>) -> Vec<u8> {
    let respond = |status| ResponseWriter::new(request, status).to_tag("pbx");
    let to = request.text(Name::To).unwrap_or_default();
    let response = match request.method() {
        Method::Register if request.header(Name::Authorization).is_none() => {
            let domain = between(to, "@", ">");
            respond(401).header(
                "WWW-Authenticate",
                format!("Digest realm=\"{domain}\", nonce=\"{domain}\", algorithm=MD5"),
            )
        }
        Method::Register => {
            let contacts = bindings.entry(to.to_owned()).or_default();
            let contact = request.text(Name::Contact).unwrap_or_default();
            if request.text(Name::Expires) == Some("0") {
                contacts.remove(contact);
            } else {
                contacts.insert(contact.to_owned());
            }
            contacts.iter().fold(respond(200), |response, contact| response.header("Contact", contact))
        }
        Method::Options => respond(200),
        // The server then decides whether it keeps the message.
        Method::Message => respond(405),
        _ => respond(DECLINED),
    };
    response.finish().to_vec()
}
