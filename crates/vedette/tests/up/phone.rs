//! A phone with one UDP socket and one account that subscribes, publishes and registers.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use bytes::Bytes;
use sip::digest::{Algorithm, ha1};
use sip::{Message, MessageLimits, Name, ResponseWriter};

pub struct Phone {
    socket: UdpSocket,
    server: SocketAddr,
    pub name: &'static str,
    cseq: u32,
    /// See [`Phone::keeping_requests`].
    kept: Option<Mutex<Vec<Message>>>,
    /// See [`Phone::stop_repeating`].
    repeats_after_503: bool,
}

/// The watcher's side of a subscription.
pub struct Dialog {
    pub call_id: String,
    pub to: String,
    pub routes: Vec<String>,
    pub target: String,
}

pub const PIDF: &str = "application/pidf+xml";

/// The longest time for an answer on a busy machine; after it a test fails.
const ANSWER_TIME: Duration = Duration::from_secs(60);

impl Phone {
    pub fn new(name: &'static str, server: SocketAddr) -> Phone {
        Phone::at("127.0.0.1:0".parse().expect("an address"), name, server)
    }

    /// Creates a phone with an address of an earlier phone.
    pub fn at(address: SocketAddr, name: &'static str, server: SocketAddr) -> Phone {
        let socket = UdpSocket::bind(address).expect("loopback has free ports");
        socket.set_read_timeout(Some(ANSWER_TIME)).expect("a socket has time-outs");
        Phone { socket, server, name, cseq: 0, kept: None, repeats_after_503: true }
    }

    pub fn address(&self) -> SocketAddr {
        self.socket.local_addr().expect("a bound socket has an address")
    }

    /// Continues with the CSeq of an earlier phone.
    pub fn with_cseq(mut self, cseq: u32) -> Phone {
        self.cseq = cseq;
        self
    }

    /// Keeps the requests that arrive while the phone waits for another message. Otherwise a test waits for their retransmission.
    pub fn keeping_requests(mut self) -> Phone {
        self.kept = Some(Mutex::default());
        self
    }

    /// Makes later requests return a 503, for a test whose rule is that there is none. Otherwise the phone repeats the request after
    /// Retry-After, as real phones do: on a busy machine a lease can lapse at any time.
    pub fn stop_repeating(&mut self) {
        self.repeats_after_503 = false;
    }

    pub fn cseq(&self) -> u32 {
        self.cseq
    }

    /// Publishes a state; an empty `tag` creates a publication. Returns the answer.
    pub fn publish(&mut self, tag: &str, expires: u32, body: &str) -> Message {
        let uri = format!("sip:{}@vedette.test", self.name);
        let mut headers = format!("Event: presence\r\nExpires: {expires}\r\n");
        if !tag.is_empty() {
            headers += &format!("SIP-If-Match: {tag}\r\n");
        }
        if !body.is_empty() {
            headers += &format!("Content-Type: {PIDF}\r\n");
        }
        let head = Head {
            method: "PUBLISH",
            uri: uri.clone(),
            to: format!("<{uri}>"),
            call_id: format!("p-{}", self.name),
        };
        self.authorised(&head, &headers, body)
    }

    pub fn subscribe(&mut self, whom: &str) -> (Message, Dialog) {
        let uri = format!("sip:{whom}@vedette.test");
        let call_id = format!("s-{}-{whom}-{}", self.name, self.address().port());
        let head = Head { method: "SUBSCRIBE", uri: uri.clone(), to: format!("<{uri}>"), call_id };
        let headers = format!("{}Event: presence\r\nExpires: 600\r\n", self.contact());
        let answer = self.authorised(&head, &headers, "");
        let dialog = Dialog::of(&answer);
        (answer, dialog)
    }

    /// Refreshes the subscription without credentials.
    pub fn refresh(&mut self, dialog: &Dialog, expires: u32) -> Message {
        let (head, headers) = self.refreshing(dialog, expires);
        self.ask(&head, &headers, "")
    }

    /// Refreshes the subscription from another address, which requires credentials.
    pub fn refresh_from_elsewhere(&mut self, dialog: &Dialog, expires: u32) -> Message {
        let (head, headers) = self.refreshing(dialog, expires);
        self.authorised(&head, &headers, "")
    }

    fn refreshing(&self, dialog: &Dialog, expires: u32) -> (Head, String) {
        let head = Head {
            method: "SUBSCRIBE",
            uri: dialog.target.clone(),
            to: dialog.to.clone(),
            call_id: dialog.call_id.clone(),
        };
        let routes: String = dialog.routes.iter().map(|route| format!("Route: {route}\r\n")).collect();
        (head, format!("{routes}{}Event: presence\r\nExpires: {expires}\r\n", self.contact()))
    }

    pub fn register(&mut self, expires: u32) -> Message {
        self.register_at(&self.contact(), expires)
    }

    /// Registers this Contact line.
    pub fn register_at(&mut self, contact: &str, expires: u32) -> Message {
        let aor = format!("<sip:{}@vedette.test>", self.name);
        let call_id = format!("r-{}", self.name);
        let head = Head { method: "REGISTER", uri: "sip:vedette.test".into(), to: aor, call_id };
        let headers = format!("{contact}Expires: {expires}\r\n");
        self.authorised(&head, &headers, "")
    }

    /// Queries the bindings.
    pub fn bindings(&mut self) -> Vec<String> {
        let aor = format!("<sip:{}@vedette.test>", self.name);
        let call_id = format!("q-{}", self.name);
        let head = Head { method: "REGISTER", uri: "sip:vedette.test".into(), to: aor, call_id };
        let answer = self.authorised(&head, "", "");
        answer.values(Name::Contact).map(|contact| String::from_utf8_lossy(contact).into_owned()).collect()
    }

    /// Sends a SUBSCRIBE with these header lines, in a dialog or to create one.
    pub fn subscribe_with(&mut self, dialog: &Dialog, headers: &str, body: &str) -> Message {
        let (head, _) = self.refreshing(dialog, 0);
        let routes: String = dialog.routes.iter().map(|route| format!("Route: {route}\r\n")).collect();
        self.authorised(&head, &format!("{routes}{}{headers}", self.contact()), body)
    }

    /// Returns the next request with this method and answers it with 200.
    pub fn accept(&self, method: &str) -> Message {
        let request = self.next(|message| message.method_text() == method && message.is_request());
        self.send(&ResponseWriter::new(&request, 200).finish());
        request
    }

    /// Returns the next NOTIFY and answers it with 200.
    pub fn notified(&self) -> Message {
        self.accept("NOTIFY")
    }

    /// Returns the first NOTIFY that contains `text`; intermediate states may be skipped.
    pub fn notified_of(&self, text: &str) -> Message {
        loop {
            let notify = self.notified();
            if String::from_utf8_lossy(&notify.body()).contains(text) {
                return notify;
            }
        }
    }

    pub fn send(&self, bytes: &[u8]) {
        self.socket.send_to(bytes, self.server).expect("loopback takes datagrams");
    }

    /// Sends a request, and repeats it with credentials after a challenge.
    fn authorised(&mut self, head: &Head, headers: &str, body: &str) -> Message {
        let challenge = self.ask(head, headers, body);
        if challenge.status() != Some(401) {
            return challenge;
        }
        let md5 = challenge
            .headers(Name::WwwAuthenticate)
            .map(String::from_utf8_lossy)
            .find(|line| line.contains("MD5"));
        let nonce = md5.expect("MD5 is offered").split("nonce=\"").nth(1).expect("a nonce").to_owned();
        let nonce = nonce.split('"').next().unwrap_or_default();
        let (scheme, rest) = head.uri.split_once(':').expect("a URI has a scheme");
        let md5 = |a: &str, b: &str, c: &str| ha1(Algorithm::Md5, a, b, c);
        let secret = md5(self.name, "vedette.test", &format!("{}pw", self.name));
        let response = md5(&secret, nonce, &md5(head.method, scheme, rest));
        let authorization = format!(
            "Authorization: Digest username=\"{}\", realm=\"vedette.test\", nonce=\"{nonce}\", uri=\"{}\", \
             response=\"{response}\"\r\n{headers}",
            self.name, head.uri,
        );
        self.ask(head, &authorization, body)
    }

    /// Sends a request, and repeats it after a 503 for at most [`ANSWER_TIME`]. Returns the last answer.
    fn ask(&mut self, head: &Head, headers: &str, body: &str) -> Message {
        let deadline = Instant::now() + ANSWER_TIME;
        loop {
            let answer = self.ask_once(head, headers, body);
            if answer.status() != Some(503) || !self.repeats_after_503 || Instant::now() > deadline {
                return answer;
            }
            let seconds = answer.text(Name::RetryAfter).and_then(|seconds| seconds.parse().ok());
            std::thread::sleep(Duration::from_secs(seconds.expect("every 503 has a Retry-After")));
        }
    }

    fn ask_once(&mut self, head: &Head, headers: &str, body: &str) -> Message {
        self.cseq += 1;
        let (cseq, me) = (self.cseq, self.address());
        let request = format!(
            "{} {} SIP/2.0\r\nVia: SIP/2.0/UDP {me};branch=z9hG4bK{}{cseq};rport\r\nMax-Forwards: 70\r\n\
             From: <sip:{}@vedette.test>;tag=t{}\r\nTo: {}\r\nCall-ID: {}\r\nCSeq: {cseq} {}\r\n{headers}\
             Content-Length: {}\r\n\r\n{body}",
            head.method,
            head.uri,
            self.name,
            self.name,
            self.name,
            head.to,
            head.call_id,
            head.method,
            body.len(),
        );
        self.send(request.as_bytes());
        self.next(|answer| answer.status().is_some() && answer.cseq().is_ok_and(|it| it.number == cseq))
    }

    fn next(&self, wanted: impl Fn(&Message) -> bool) -> Message {
        let mut kept = self.kept.as_ref().map(|kept| kept.lock().expect("no thread panicked with it"));
        if let Some(kept) = &mut kept
            && let Some(index) = kept.iter().position(&wanted)
        {
            return kept.remove(index);
        }
        let mut buffer = [0; 65_535];
        loop {
            let length = self.socket.recv(&mut buffer).expect("the server answers within ANSWER_TIME");
            // A keep-alive.
            if buffer[..length].trim_ascii().is_empty() {
                continue;
            }
            let bytes = Bytes::copy_from_slice(&buffer[..length]);
            let message = Message::parse(bytes, &MessageLimits::default()).expect("the server sends SIP");
            if wanted(&message) {
                return message;
            }
            if let Some(kept) = kept.as_mut().filter(|_| message.is_request()) {
                kept.push(message);
            }
        }
    }

    fn contact(&self) -> String {
        format!("Contact: <sip:{}@{}>\r\n", self.name, self.address())
    }
}

impl Dialog {
    /// Returns the dialog that the answer to a SUBSCRIBE creates.
    pub fn of(answer: &Message) -> Dialog {
        let text = |name| answer.text(name).unwrap_or_default().to_owned();
        // The route set of a client is the reversed Record-Route (RFC 3261 section 12.1.2).
        let mut routes: Vec<_> = answer
            .values(Name::RecordRoute)
            .map(|route| String::from_utf8_lossy(route).into_owned())
            .collect();
        routes.reverse();
        let target = text(Name::Contact).trim_matches(['<', '>']).to_owned();
        Dialog { call_id: answer.call_id().to_owned(), to: text(Name::To), routes, target }
    }
}

struct Head {
    method: &'static str,
    uri: String,
    to: String,
    call_id: String,
}

/// Returns the entity-tag of the 200 to a PUBLISH.
pub fn tag(answer: &Message) -> String {
    assert_eq!(answer.status(), Some(200));
    answer.text(Name::SipEtag).expect("a 200 to PUBLISH has an entity-tag").to_owned()
}

/// Returns a document with one tuple.
pub fn pidf(name: &str, basic: &str, note: &str) -> String {
    format!(
        "<?xml version=\"1.0\"?><presence xmlns=\"urn:ietf:params:xml:ns:pidf\" entity=\"sip:{name}@vedette.test\">\
         <tuple id=\"t1\"><status><basic>{basic}</basic></status><note>{note}</note></tuple></presence>"
    )
}
