//! A phone over TCP or UDP that passes every message that it receives to the record. It answers each request with 200.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream, UdpSocket};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use sip::digest::{Algorithm, ha1};
use sip::{Message, MessageLimits, Name, ResponseWriter};

use crate::readers::Account;
use crate::record::{MAX_WAIT, Sink};

pub struct Phone {
    shared: Arc<Shared>,
    address: SocketAddr,
    /// `None`: the phone answers no challenge.
    account: Option<Account>,
}

#[derive(Clone, Debug, Default)]
pub struct Request {
    pub method: &'static str,
    /// An address without the scheme.
    pub to: String,
    pub from: String,
    pub headers: String,
    pub body: String,
}

/// A subscription that was accepted.
pub struct Dialog {
    request: Request,
    answer: Message,
}

enum Socket {
    Tcp(Mutex<TcpStream>),
    Udp(UdpSocket, SocketAddr),
}

/// The interval of retransmissions over UDP.
const T1: Duration = Duration::from_millis(500);

struct Shared {
    socket: Socket,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// By Call-ID.
    exchanges: BTreeMap<String, Exchange>,
    /// The bodies of the MESSAGEs that arrived.
    messages: Vec<String>,
}

struct Exchange {
    sink: Sink,
    cseq: u32,
    answer: Option<Message>,
    /// The number of SUBSCRIBEs that were accepted.
    accepted: usize,
    /// The CSeqs of the NOTIFYs.
    notifies: BTreeSet<u32>,
    is_terminated: bool,
}

impl Phone {
    /// `other` gets the messages that belong to no request of the phone.
    pub fn connect(server: SocketAddr, account: Option<Account>, other: Sink) -> Phone {
        let stream = TcpStream::connect(server).expect("the server listens");
        stream.set_nodelay(true).expect("TCP has this option");
        let address = stream.local_addr().expect("a connection has an address");
        let mut input = BufReader::new(stream.try_clone().expect("a free descriptor"));
        let shared = Arc::new(Shared {
            socket: Socket::Tcp(stream.into()),
            state: Mutex::default(),
            changed: Condvar::new(),
        });
        let receiver = shared.clone();
        std::thread::spawn(move || {
            while let Some(message) = read(&mut input) {
                receiver.receive(message, &other);
            }
        });
        Phone { shared, address, account }
    }

    /// As [`Self::connect`], over UDP.
    pub fn bind(server: SocketAddr, account: Option<Account>, other: Sink) -> Phone {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("loopback has free ports");
        let address = socket.local_addr().expect("a bound socket has an address");
        let input = socket.try_clone().expect("a free descriptor");
        let shared = Arc::new(Shared {
            socket: Socket::Udp(socket, server),
            state: Mutex::default(),
            changed: Condvar::new(),
        });
        let receiver = shared.clone();
        std::thread::spawn(move || {
            let mut buffer = vec![0; 65_536];
            while let Ok(length @ 1..) = input.recv(&mut buffer) {
                // Keep-alives are no messages.
                if let Ok(message) =
                    Message::parse(buffer[..length].to_vec().into(), &MessageLimits::default())
                {
                    receiver.receive(message, &other);
                }
            }
        });
        Phone { shared, address, account }
    }

    /// Sends a request outside a dialog. Returns whether it was accepted.
    pub fn send(&self, request: &Request, sink: &Sink) -> bool {
        is_success(&self.begin(request, sink))
    }

    /// Sends a SUBSCRIBE, and waits for the first NOTIFY.
    pub fn subscribe(&self, request: &Request, expires: u32, sink: &Sink) -> Option<Dialog> {
        let headers = format!("{}Expires: {expires}\r\n", request.headers);
        let answer = Some(self.begin(&Request { headers, ..request.clone() }, sink)).filter(is_success)?;
        self.wait(answer.call_id(), "the first NOTIFY", |exchange| !exchange.notifies.is_empty());
        Some(Dialog { request: request.clone(), answer })
    }

    /// Refreshes a subscription, or ends it, and waits for the NOTIFY.
    pub fn refresh(&self, dialog: &Dialog, expires: u32) {
        let Dialog { request, answer } = dialog;
        let call_id = answer.call_id();
        let before = self.shared.state().exchanges[call_id].notifies.len();
        let mut routes: Vec<_> = answer.values(Name::RecordRoute).map(String::from_utf8_lossy).collect();
        routes.reverse();
        let routes: String = routes.iter().map(|route| format!("Route: {route}\r\n")).collect();
        let headers = format!("{routes}{}Expires: {expires}\r\n", request.headers);
        let target = answer.text(Name::Contact).unwrap_or_default().trim_matches(['<', '>']);
        let to = answer.text(Name::To).unwrap_or_default();
        if is_success(&self.ask_until_decided(call_id, target, to, &Request { headers, ..request.clone() })) {
            self.wait(call_id, "the NOTIFY after a refresh", |exchange| {
                exchange.is_terminated || expires > 0 && exchange.notifies.len() > before
            });
        }
    }

    /// Returns the number of NOTIFYs in a dialog that no SUBSCRIBE caused.
    pub fn changes_in(&self, dialog: &Dialog) -> usize {
        let exchange = &self.shared.state().exchanges[dialog.answer.call_id()];
        exchange.notifies.len().saturating_sub(exchange.accepted)
    }

    /// Waits for the MESSAGE with this text. Returns the texts of all MESSAGEs.
    pub fn messages_until(&self, last: &str) -> Vec<String> {
        let is_missing = |state: &mut State| !state.messages.iter().any(|text| text == last);
        let waited = self.shared.changed.wait_timeout_while(self.shared.state(), MAX_WAIT, is_missing);
        let (state, result) = waited.expect("no thread panicked");
        assert!(!result.timed_out(), "the message {last:?} did not arrive after {:?}", state.messages);
        state.messages.clone()
    }

    /// Sends a request outside a dialog. Returns its final response.
    pub fn begin(&self, request: &Request, sink: &Sink) -> Message {
        let mut state = self.shared.state();
        let call_id = format!("{}-{}", self.address.port(), state.exchanges.len());
        let (answer, notifies) = Default::default();
        let exchange =
            Exchange { sink: sink.clone(), cseq: 0, answer, accepted: 0, notifies, is_terminated: false };
        state.exchanges.insert(call_id.clone(), exchange);
        drop(state);
        let domain = request.to.split('@').nth(1).filter(|_| request.method == "REGISTER");
        let uri = format!("sip:{}", domain.unwrap_or(&request.to));
        let answer = self.ask_until_decided(&call_id, &uri, &format!("<sip:{}>", request.to), request);
        sink.answered(is_success(&answer), &format!("{:?} {}", answer.status(), answer.reason()));
        answer
    }

    /// Repeats a request while the server is too busy for it, as a phone does. That 503 must not pass for a refusal of the right.
    fn ask_until_decided(&self, call_id: &str, uri: &str, to: &str, request: &Request) -> Message {
        let deadline = Instant::now() + MAX_WAIT;
        loop {
            let answer = self.authorised(call_id, uri, to, request);
            if answer.status() != Some(503) {
                return answer;
            }
            assert!(Instant::now() < deadline, "{request:?} gets only {answer:?}");
            std::thread::sleep(T1);
        }
    }

    /// Sends a request, and repeats it with credentials after a challenge, unless the request has its own.
    fn authorised(&self, call_id: &str, uri: &str, to: &str, request: &Request) -> Message {
        let answer = self.ask(call_id, uri, to, request, "");
        if request.headers.contains("Authorization:") {
            return answer;
        }
        let challenges = answer.headers(Name::WwwAuthenticate).map(String::from_utf8_lossy);
        let challenge = challenges.into_iter().find(|line| line.contains("MD5"));
        match self.account.as_ref().zip(challenge) {
            Some((account, challenge)) => {
                self.ask(call_id, uri, to, request, &authorization(account, &challenge, request.method, uri))
            }
            None => answer.clone(),
        }
    }

    fn ask(&self, call_id: &str, uri: &str, to: &str, request: &Request, authorization: &str) -> Message {
        let (Request { method, from, headers, body, .. }, me) = (request, self.address);
        let mut state = self.shared.state();
        let exchange = state.exchanges.get_mut(call_id).expect("the exchange has begun");
        (exchange.cseq, exchange.answer) = (exchange.cseq + 1, None);
        let cseq = exchange.cseq;
        drop(state);
        let is_udp = matches!(self.shared.socket, Socket::Udp(..));
        let (transport, parameter) = if is_udp { ("UDP", "") } else { ("TCP", ";transport=tcp") };
        let contact = format!("Contact: <sip:phone@{me}{parameter}>\r\n");
        let contact = if ["SUBSCRIBE", "REGISTER"].contains(method) { &*contact } else { "" };
        let text = format!(
            "{method} {uri} SIP/2.0\r\nVia: SIP/2.0/{transport} {me};branch=z9hG4bK{call_id}-{cseq};rport\r\nMax-Forwards: 70\r\n\
             From: <sip:{from}>;tag={call_id}\r\nTo: {to}\r\nCall-ID: {call_id}\r\nCSeq: {cseq} {method}\r\n\
             {contact}{authorization}{headers}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.shared.write(text.as_bytes());
        if is_udp {
            self.retransmit(call_id, &text);
        }
        self.wait(call_id, &text, |exchange| exchange.answer.is_some());
        self.shared.state().exchanges[call_id].answer.clone().expect("the answer has arrived")
    }

    fn retransmit(&self, call_id: &str, text: &str) {
        let deadline = Instant::now() + MAX_WAIT;
        let is_unanswered = || {
            let is_missing = |state: &mut State| state.exchanges[call_id].answer.is_none();
            let waited = self.shared.changed.wait_timeout_while(self.shared.state(), T1, is_missing);
            waited.expect("no thread panicked").1.timed_out()
        };
        while is_unanswered() && Instant::now() < deadline {
            self.shared.write(text.as_bytes());
        }
    }

    fn wait(&self, call_id: &str, what: &str, is_done: impl Fn(&Exchange) -> bool) {
        let is_missing = |state: &mut State| !is_done(&state.exchanges[call_id]);
        let waited = self.shared.changed.wait_timeout_while(self.shared.state(), MAX_WAIT, is_missing);
        let (state, result) = waited.expect("no thread panicked");
        let sink = state.exchanges[call_id].sink.clone();
        drop(state);
        assert!(!result.timed_out(), "{sink} waits for {what}");
    }
}

impl Drop for Phone {
    fn drop(&mut self) {
        match &self.shared.socket {
            Socket::Tcp(stream) => _ = stream.lock().map(|stream| stream.shutdown(Shutdown::Both)),
            // An empty datagram ends the receiving thread.
            Socket::Udp(socket, _) => _ = socket.send_to(b"", self.address),
        }
    }
}

impl Shared {
    fn receive(&self, message: Message, other: &Sink) {
        if message.is_request() {
            self.write(&ResponseWriter::new(&message, 200).finish());
        }
        let mut state = self.state();
        let exchange =
            state.exchanges.get_mut(message.call_id()).filter(|_| !is_request(&message, "MESSAGE"));
        exchange.as_ref().map_or(other, |exchange| &exchange.sink).add(message.bytes());
        match exchange {
            Some(exchange) => exchange.receive(message),
            None => {
                other.answered(true, "");
                state.messages.push(String::from_utf8_lossy(&message.body()).into());
            }
        }
        self.changed.notify_all();
    }

    fn write(&self, bytes: &[u8]) {
        // After the end of the server a missing answer fails the test.
        match &self.socket {
            Socket::Tcp(stream) => _ = stream.lock().expect("no thread panicked").write_all(bytes),
            Socket::Udp(socket, server) => _ = socket.send_to(bytes, server),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread panicked")
    }
}

impl Exchange {
    fn receive(&mut self, message: Message) {
        let cseq = message.cseq().expect("a message has a CSeq").number;
        if message.is_request() {
            if self.notifies.insert(cseq) && self.notifies.len() == 1 {
                self.sink.opened();
            }
            let is_last =
                message.text(Name::SubscriptionState).is_some_and(|state| state.starts_with("terminated"));
            if is_last && !std::mem::replace(&mut self.is_terminated, true) {
                self.sink.ended();
            }
        } else if cseq == self.cseq && message.status() >= Some(200) {
            self.accepted += usize::from(is_success(&message));
            self.answer = Some(message);
        }
    }
}

/// Returns the header line that answers a challenge with MD5, for SIP and HTTP.
pub fn authorization(account: &Account, challenge: &str, method: &str, uri: &str) -> String {
    let [realm, nonce] = ["realm=\"", "nonce=\""].map(|name| crate::between(challenge, name, "\""));
    let user = if realm == account.domain { account.user.clone() } else { account.address() };
    let md5 = |a: &str, b: &str, c: &str| ha1(Algorithm::Md5, a, b, c);
    // The hash of three parts is that of "method:uri" if the URI is split at a colon.
    let (first, rest) = uri.split_once(':').expect("the URI has a colon");
    let response = md5(&md5(&user, realm, &account.password), nonce, &md5(method, first, rest));
    format!(
        "Authorization: Digest username=\"{user}\", realm=\"{realm}\", nonce=\"{nonce}\", uri=\"{uri}\", response=\"{response}\"\r\n"
    )
}

fn is_success(answer: &Message) -> bool {
    answer.status().is_some_and(|status| (200..300).contains(&status))
}

fn is_request(message: &Message, method: &str) -> bool {
    message.is_request() && message.method_text() == method
}

fn read(input: &mut BufReader<TcpStream>) -> Option<Message> {
    let mut head = String::new();
    while head.trim().is_empty() || !head.ends_with("\r\n\r\n") {
        input.read_line(&mut head).ok().filter(|length| *length > 0)?;
    }
    let mut body =
        vec![0; crate::between(&head, "\nContent-Length:", "\r").trim().parse().expect("a length")];
    input.read_exact(&mut body).ok()?;
    let bytes = [head.trim_start().as_bytes(), &body].concat();
    Some(Message::parse(bytes.into(), &MessageLimits::default()).expect("the server sends SIP"))
}
