//! `vedette ctl probe`: a SIP round trip like that of a phone, which finds problems of load balancers and firewalls.
//!
//! OPTIONS checks that managers serve. With an account a SUBSCRIBE with `Expires: 0` follows, which leaves no subscription
//! (RFC 6665 section 4.4.3). The Contact in its answer must be the address that the probe used, because phones send their next
//! requests to it. The NOTIFY must come from there too, because a NAT drops others.
//! The probe has no vouch of a PBX, because its registration could displace the user's phone. There it only checks the password.
//! With `--calls` a REGISTER without a Contact, which changes no binding, asks the dispatcher how calls reach the account.

use std::io::IsTerminal;
use std::net::{SocketAddr, UdpSocket as StdUdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use serde::Serialize;
use sip::control::Unvouched;
use sip::digest::{Challenge, ClientAccount};
use sip::transaction::{RETRANSMISSIONS, T1};
use sip::{Frame, Message, MessageLimits, Name, RequestWriter, ResponseWriter, StreamFramer, Uri};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket, lookup_host};
use tokio::time::{Instant, timeout, timeout_at};

use super::failure::Failure;
use crate::secret;

/// The longest time for the whole round trip.
const TIME_LIMIT: Duration = Duration::from_secs(5);
/// The size of the receive buffer in bytes, that of the largest datagram.
const LARGEST: usize = 65_535;
/// With this header a REGISTER asks how calls reach its user. The 200 has the answer in the same header. A SUBSCRIBE with the
/// header is not relayed to a PBX that vouches.
const CALLS: &str = "Vedette-Calls";

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The address of the service for phones, such as sip:sip.example.com or sip:192.0.2.1:5060;transport=tcp
    uri: String,
    /// Also subscribe to the presence of this account, with its credentials
    #[arg(long = "as", value_name = "USER@DOMAIN")]
    account: Option<String>,
    /// The account's password; without it and --password-file a terminal is asked
    #[arg(long, env = "VEDETTE_PASSWORD", hide_env_values = true)]
    password: Option<String>,
    /// Read the password from a file; - is the standard input
    #[arg(long, value_name = "FILE", requires = "account", value_parser = crate::path_flag())]
    password_file: Option<PathBuf>,
    /// Also check that calls to the phones of the account pass the dispatcher
    #[arg(long, requires = "account")]
    calls: bool,
}

/// The measured times.
#[derive(Debug, Serialize)]
pub struct Outcome {
    uri: String,
    address: SocketAddr,
    /// From sending OPTIONS to its answer.
    options_ms: u128,
    /// From sending SUBSCRIBE to its NOTIFY.
    notify_ms: Option<u128>,
    /// Only the PBX has the password, so no NOTIFY was tried.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pbx_vouches: bool,
    /// How calls reach the account's phones.
    #[serde(skip_serializing_if = "Option::is_none")]
    calls: Option<&'static str>,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Outcome { uri, address, options_ms, notify_ms, pbx_vouches, calls } = self;
        write!(f, "{uri} serves at {address}: OPTIONS answered in {options_ms} ms")?;
        notify_ms.map_or(Ok(()), |notify_ms| write!(f, ", NOTIFY received in {notify_ms} ms"))?;
        if *pbx_vouches {
            write!(f, ", the PBX accepts the account (it vouches for phones, so no NOTIFY was tried)")?;
        }
        calls.map_or(Ok(()), |calls| write!(f, "; calls pass {calls}"))
    }
}

pub async fn run(args: &Args) -> Result<Outcome, Failure> {
    let target = Target::of(&args.uri).await?;
    let password = match (&args.account, &args.password, &args.password_file) {
        (Some(_), _, Some(file)) => Some(secret::read("password", file).await?),
        (Some(_), None, None) if io::stdin().is_terminal() => {
            Some(secret::read("password", Path::new("-")).await?)
        }
        (Some(_), None, None) => {
            return Err(Failure::Usage("--as needs --password, --password-file or VEDETTE_PASSWORD".into()));
        }
        (_, password, _) => password.clone(),
    };
    let account = match (&args.account, &password) {
        (Some(account), Some(password)) => Some(Account::of(account, password)?),
        _ => None,
    };
    let until = Instant::now() + TIME_LIMIT;
    match timeout_at(until, round_trip(&target, account.as_ref(), args.calls)).await {
        Ok(outcome) => outcome.map_err(|reason| Failure::Probe(format!("{}: {reason}", args.uri))),
        Err(_) => Err(Failure::Probe(format!(
            "{}: no answer from {} over {} within {} s; check that a dispatcher runs there and that the firewall allows the port",
            args.uri,
            target.addresses[0],
            target.transport(),
            TIME_LIMIT.as_secs()
        ))),
    }
}

async fn round_trip(
    target: &Target,
    account: Option<&Account<'_>>,
    with_calls: bool,
) -> Result<Outcome, String> {
    let dialled = target.addresses[0];
    let mut phone =
        Phone::at(target).await.map_err(|error| format!("cannot connect to {dialled}: {error}"))?;
    // Without an account the address of the service replaces the domain.
    let domain = account.map_or_else(|| dialled.to_string(), |account| account.domain.to_owned());

    let began = Instant::now();
    let answer = phone.ask("OPTIONS", &format!("sip:{domain}"), &format!("sip:probe@{domain}"), None).await?;
    accepted("OPTIONS", &answer)?;
    let options_ms = began.elapsed().as_millis();

    let notify_ms = match account {
        Some(account) => fetch(&mut phone, target, account).await?,
        None => None,
    };
    let pbx_vouches = account.is_some() && notify_ms.is_none();
    let calls = match account.filter(|_| with_calls) {
        Some(account) => Some(check_calls(&mut phone, account).await?),
        None => None,
    };
    Ok(Outcome { uri: target.uri.clone(), address: dialled, options_ms, notify_ms, pbx_vouches, calls })
}

/// Returns the milliseconds from a SUBSCRIBE to its NOTIFY; `None` if only the PBX knows the account.
async fn fetch(phone: &mut Phone, target: &Target, account: &Account<'_>) -> Result<Option<u128>, String> {
    let began = Instant::now();
    let answer = phone.ask_as(account, "SUBSCRIBE", &account.uri()).await?;
    if Unvouched::of(&answer).is_some() {
        let answer = phone.ask_as(account, "REGISTER", &format!("sip:{}", account.domain)).await?;
        return accepted("REGISTER", &answer).map(|()| None);
    }
    accepted("SUBSCRIBE", &answer)?;
    target.check_contact(&answer).await?;
    let source = phone.notified().await?;
    let dialled = target.addresses[0];
    if source != dialled {
        return Err(format!(
            "the NOTIFY came from {source}, not from {dialled}: phones behind a NAT do not receive it; \
             configure the load balancer so that dispatchers send from the address that phones use"
        ));
    }
    Ok(Some(began.elapsed().as_millis()))
}

/// Returns how calls reach the phones of the account, or what to set.
async fn check_calls(phone: &mut Phone, account: &Account<'_>) -> Result<&'static str, String> {
    let answer = phone.ask_as(account, "REGISTER", &format!("sip:{}", account.domain)).await?;
    accepted("REGISTER", &answer)?;
    let way = header(&answer, CALLS);
    if way == Some("direct") {
        // Without credentials it rings no phone.
        let uri = account.uri();
        let refusal = phone.ask("INVITE", &uri, &uri, None).await?;
        if !matches!(refusal.status(), Some(401 | 407)) {
            let warning = header(&refusal, "Warning").and_then(|it| it.split('"').nth(1));
            let status = refusal.status().unwrap_or_default();
            return Err(warning.map_or_else(|| format!("a call was answered {status}"), str::to_owned));
        }
    }
    way_of_calls(way, answer.header(Name::Contact).is_some()).map_err(str::to_owned)
}

fn header<'a>(message: &'a Message, name: &str) -> Option<&'a str> {
    std::str::from_utf8(message.extensions(name).next()?).ok()
}

/// Explains the dispatcher's answer in [`CALLS`].
fn way_of_calls(way: Option<&str>, has_phones: bool) -> Result<&'static str, &'static str> {
    match way {
        None => Err("the dispatcher does not say how calls pass; upgrade it"),
        _ if !has_phones => Err("no phone of the account is registered; register one and probe again"),
        Some("path") => Ok("from the upstream, by Path"),
        Some("contact") => Ok("from the upstream, by the Contact"),
        Some("direct") => Ok("between phones, without a PBX"),
        Some("awaited") => Err(
            "not known yet: the upstream has confirmed no Path and has sent no request for a phone so far; call the phone, or probe again in a minute",
        ),
        Some("unconfirmed") => Err(
            "calls seem to bypass the dispatcher: the upstream has confirmed no Path and has sent no request for a phone; \
             turn Path on there (Asterisk: support_path, Kamailio: use_path), or set `dispatcher.upstream_contact` to \"address\"",
        ),
        Some("not-registered") => Err(
            "the upstream does not know where the phones are, because they register here; set `dispatcher.upstream_registers`",
        ),
        Some(_) => Err("no phone of the account has registered through this dispatcher since it started; \
             check the phone's outbound proxy, let it register again, or probe the dispatcher that it uses"),
    }
}

fn accepted(method: &str, answer: &Message) -> Result<(), String> {
    if answer.status() == Some(200) {
        return Ok(());
    }
    let line = String::from_utf8_lossy(answer.bytes());
    let line = line.lines().next().unwrap_or_default().trim_start_matches("SIP/2.0 ").to_owned();
    let remedy = match answer.status() {
        Some(401 | 403) => "; check the account and its password",
        Some(404) => "; check that the domain of the account is in `domains`",
        Some(503) => "; check with `vedette ctl status` that a majority of the managers is up",
        _ => "",
    };
    Err(format!("{method} was answered {line}{remedy}"))
}

/// The service under test.
struct Target {
    uri: String,
    addresses: Vec<SocketAddr>,
    over_tcp: bool,
}

impl Target {
    async fn of(text: &str) -> Result<Target, Failure> {
        let usage = |reason: &str| Failure::Usage(format!("{text}: {reason}"));
        let uri = Uri::parse(text).ok().filter(|uri| !uri.host.is_empty());
        let uri = uri.ok_or_else(|| usage("write it as sip:HOST or sip:HOST:PORT"))?;
        let over_tcp = match uri.params.get("transport").flatten().map(str::to_ascii_lowercase).as_deref() {
            None | Some("udp") => false,
            Some("tcp") => true,
            Some(_) => return Err(usage("only transport=udp and transport=tcp are supported")),
        };
        let addresses = addresses(&uri)
            .await
            .map_err(|error| Failure::Probe(format!("{text}: cannot resolve {}: {error}", uri.host)))?;
        Ok(Target { uri: text.to_owned(), addresses, over_tcp })
    }

    fn transport(&self) -> &'static str {
        if self.over_tcp { "TCP" } else { "UDP" }
    }

    /// Checks that the Contact in the answer is the address that the probe used.
    async fn check_contact(&self, answer: &Message) -> Result<(), String> {
        let contact = answer.contact().ok().flatten().ok_or("the 200 to SUBSCRIBE has no Contact")?;
        let uri = Uri::parse(contact.uri)
            .map_err(|_| format!("the Contact in the 200 to SUBSCRIBE is not a SIP URI: {}", contact.uri))?;
        let advertised = addresses(&uri).await.unwrap_or_default();
        if advertised.iter().any(|address| self.addresses.contains(address)) {
            return Ok(());
        }
        Err(format!(
            "the Contact tells phones to continue at {}, but they use {}: set `dispatcher.advertise` to the address that phones use",
            contact.uri, self.addresses[0]
        ))
    }
}

/// Resolves the host; the list is never empty.
async fn addresses(uri: &Uri<'_>) -> io::Result<Vec<SocketAddr>> {
    if let Some(address) = uri.socket_addr() {
        return Ok(vec![address]);
    }
    let found: Vec<_> = lookup_host((uri.host, uri.port.unwrap_or(5060))).await?.collect();
    if found.is_empty() { Err(io::Error::other("it has no address")) } else { Ok(found) }
}

struct Account<'a> {
    user: &'a str,
    domain: &'a str,
    password: &'a str,
}

impl<'a> Account<'a> {
    fn of(text: &'a str, password: &'a str) -> Result<Account<'a>, Failure> {
        let (user, domain) = text
            .trim_start_matches("sip:")
            .split_once('@')
            .ok_or_else(|| Failure::Usage(format!("--as {text}: write it as alice@example.com")))?;
        Ok(Account { user, domain, password })
    }

    fn uri(&self) -> String {
        format!("sip:{}@{}", self.user, self.domain)
    }

    /// Answers the first challenge with a supported algorithm.
    fn authorization(&self, challenged: &Message, method: &str, uri: &str) -> Result<String, String> {
        let challenge = Challenge::of(challenged)
            .ok_or("no challenge has a supported digest algorithm (MD5, SHA-256, SHA-512-256) with a realm, a nonce and no other qop than auth")?;
        let account = ClientAccount { username: self.user.to_owned(), password: self.password.to_owned() };
        let cnonce = format!("{:016x}", rand::random::<u64>());
        let (_, credentials) = challenge.answer(&account, method, uri, &cnonce);
        Ok(credentials)
    }
}

struct Phone {
    wire: Wire,
    server: SocketAddr,
    me: SocketAddr,
    call_id: String,
    cseq: u32,
    /// The source of the last NOTIFY.
    notified: Option<SocketAddr>,
}

enum Wire {
    /// Not connected, so that it also receives datagrams from other addresses.
    Udp(UdpSocket),
    Tcp(TcpStream, Box<StreamFramer>),
}

impl Phone {
    async fn at(target: &Target) -> io::Result<Phone> {
        let server = target.addresses[0];
        let (wire, me) = if target.over_tcp {
            let stream = TcpStream::connect(server).await?;
            let me = stream.local_addr()?;
            (Wire::Tcp(stream, Box::new(StreamFramer::new(MessageLimits::default()))), me)
        } else {
            let socket = UdpSocket::bind((own_address(server)?, 0)).await?;
            let me = socket.local_addr()?;
            (Wire::Udp(socket), me)
        };
        Ok(Phone {
            wire,
            server,
            me,
            call_id: format!("{:032x}", rand::random::<u128>()),
            cseq: 0,
            notified: None,
        })
    }

    /// Sends a request, and again with credentials if it is challenged.
    async fn ask_as(&mut self, account: &Account<'_>, method: &str, uri: &str) -> Result<Message, String> {
        let from = account.uri();
        let answer = self.ask(method, uri, &from, None).await?;
        if answer.status() != Some(401) {
            return Ok(answer);
        }
        let authorization = account.authorization(&answer, method, uri)?;
        self.ask(method, uri, &from, Some(&authorization)).await
    }

    /// Sends a request and returns its final answer.
    async fn ask(
        &mut self,
        method: &str,
        uri: &str,
        from: &str,
        authorization: Option<&str>,
    ) -> Result<Message, String> {
        self.cseq += 1;
        let (cseq, me, transport) = (self.cseq, self.me, if self.is_udp() { "UDP" } else { "TCP" });
        let branch = rand::random::<u64>();
        let to = if method == "REGISTER" { from } else { uri };
        let mut request = RequestWriter::new(method, uri)
            .header("Via", format_args!("SIP/2.0/{transport} {me};branch=z9hG4bK{branch:016x};rport"))
            .header("Max-Forwards", 70)
            .header("From", format_args!("<{from}>;tag={}", &self.call_id[..8]))
            .header("To", format_args!("<{to}>"))
            .header("Call-ID", &self.call_id)
            .header("CSeq", format_args!("{cseq} {method}"));
        request = match method {
            "REGISTER" => request.header(CALLS, "?"),
            _ => request.header(
                "Contact",
                format_args!("<sip:probe@{me};transport={}>", transport.to_ascii_lowercase()),
            ),
        };
        if method == "SUBSCRIBE" {
            request = request.header("Event", "presence").header("Expires", 0).header(CALLS, "?");
        }
        if let Some(authorization) = authorization {
            request = request.header("Authorization", authorization);
        }
        let request = request.finish();
        let mut pause = T1;
        self.send(&request).await?;
        loop {
            match timeout(pause, self.receive()).await {
                Ok(message) => {
                    let message = message?;
                    let is_answer = message.cseq().is_ok_and(|it| it.number == cseq);
                    if is_answer && message.status().is_some_and(|status| status >= 200) {
                        return Ok(message);
                    }
                }
                Err(_) if self.is_udp() => {
                    pause = RETRANSMISSIONS.after(pause);
                    self.send(&request).await?;
                }
                Err(_) => {}
            }
        }
    }

    /// Waits for a NOTIFY unless one was received, and returns its source.
    async fn notified(&mut self) -> Result<SocketAddr, String> {
        loop {
            if let Some(source) = self.notified {
                return Ok(source);
            }
            self.receive().await?;
        }
    }

    /// Returns the next message; answers a NOTIFY.
    async fn receive(&mut self) -> Result<Message, String> {
        let (message, source) = self.wire.next(self.server).await?;
        if message.is_request() && message.method_text() == "NOTIFY" {
            self.notified = Some(source);
            let answer = ResponseWriter::new(&message, 200).finish();
            self.wire.send(&answer, source).await?;
        }
        Ok(message)
    }

    async fn send(&mut self, request: &[u8]) -> Result<(), String> {
        self.wire.send(request, self.server).await
    }

    fn is_udp(&self) -> bool {
        matches!(self.wire, Wire::Udp(_))
    }
}

impl Wire {
    async fn send(&mut self, bytes: &[u8], to: SocketAddr) -> Result<(), String> {
        let sent = match self {
            Wire::Udp(socket) => socket.send_to(bytes, to).await.map(drop),
            Wire::Tcp(stream, _) => stream.write_all(bytes).await,
        };
        sent.map_err(|error| format!("cannot send to {to}: {error}"))
    }

    /// Returns the next message and its source; skips invalid ones.
    async fn next(&mut self, server: SocketAddr) -> Result<(Message, SocketAddr), String> {
        let failed = |error: io::Error| format!("cannot receive from {server}: {error}");
        let mut buffer = vec![0; LARGEST];
        loop {
            match self {
                Wire::Udp(socket) => {
                    let (length, source) = socket.recv_from(&mut buffer).await.map_err(failed)?;
                    if let Ok(message) =
                        Message::parse(Bytes::copy_from_slice(&buffer[..length]), &MessageLimits::default())
                    {
                        return Ok((message, source));
                    }
                }
                Wire::Tcp(stream, framer) => match framer.next() {
                    Some(Ok(Frame::Message(framed))) => {
                        if let Ok(message) = framed.parse(&MessageLimits::default()) {
                            return Ok((message, server));
                        }
                    }
                    Some(Ok(Frame::KeepAlive)) => {}
                    Some(Err(_)) => return Err(format!("the data from {server} is not SIP")),
                    None => match stream.read(&mut buffer).await.map_err(failed)? {
                        0 => return Err(format!("{server} closed the connection")),
                        length => framer.push(&buffer[..length]),
                    },
                },
            }
        }
    }
}

/// Returns the source address of datagrams to `server`.
fn own_address(server: SocketAddr) -> io::Result<std::net::IpAddr> {
    let any: SocketAddr = if server.is_ipv4() { ([0; 4], 0).into() } else { ([0; 16], 0).into() };
    let socket = StdUdpSocket::bind(any)?;
    socket.connect(server)?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use sip::digest::{self, Algorithm};

    use super::*;

    /// Starts a server that answers with `contact`, and notifies from another port if `notifies_from_elsewhere`.
    async fn server(contact: Option<&str>, notifies_from_elsewhere: bool) -> SocketAddr {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let me = socket.local_addr().unwrap();
        let contact = contact.map_or_else(|| me.to_string(), str::to_owned);
        tokio::spawn(async move {
            let elsewhere = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            let mut buffer = vec![0; LARGEST];
            while let Ok((length, phone)) = socket.recv_from(&mut buffer).await {
                let message =
                    Message::parse(Bytes::copy_from_slice(&buffer[..length]), &MessageLimits::default())
                        .unwrap();
                if !message.is_request() {
                    continue;
                }
                let subscribes = message.method_text() == "SUBSCRIBE";
                if subscribes && message.header(Name::Authorization).is_none() {
                    let challenge =
                        "Digest realm=\"a.test\", nonce=\"n\", algorithm=MD5, qop=\"auth,auth-int\"";
                    let refusal =
                        ResponseWriter::new(&message, 401).header("WWW-Authenticate", challenge).finish();
                    socket.send_to(&refusal, phone).await.unwrap();
                    continue;
                }
                let contact = format!("<sip:{contact}>");
                let answer =
                    ResponseWriter::new(&message, 200).to_tag("t").header("Contact", contact).finish();
                socket.send_to(&answer, phone).await.unwrap();
                if subscribes {
                    let credentials = digest::credentials(&message, "a.test").unwrap();
                    let ha1 = digest::ha1(Algorithm::Md5, "alice", "a.test", "pw");
                    assert!(digest::verify(&credentials, "SUBSCRIBE", &ha1, b""));
                    let notify = RequestWriter::new("NOTIFY", "sip:probe")
                        .header("Via", format_args!("SIP/2.0/UDP {me};branch=z9hG4bK1"))
                        .header("From", "<sip:alice@a.test>;tag=t")
                        .header("To", "<sip:alice@a.test>;tag=p")
                        .header("Call-ID", message.call_id())
                        .header("CSeq", "1 NOTIFY")
                        .finish();
                    let from = if notifies_from_elsewhere { &elsewhere } else { &socket };
                    from.send_to(&notify, phone).await.unwrap();
                }
            }
        });
        me
    }

    async fn probe(server: SocketAddr) -> Result<Outcome, String> {
        let (account, password) = (Some("alice@a.test".into()), Some("pw".into()));
        run(&Args { uri: format!("sip:{server}"), account, password, password_file: None, calls: false })
            .await
            .map_err(|failure| failure.to_string())
    }

    #[tokio::test]
    async fn a_service_with_its_own_address_as_contact_passes() {
        let server = server(None, false).await;

        let outcome = probe(server).await.unwrap();

        assert_eq!(outcome.address, server);
        assert!(outcome.notify_ms.is_some() && outcome.to_string().contains("NOTIFY received"), "{outcome}");
    }

    #[tokio::test]
    async fn where_the_pbx_vouches_its_answer_to_a_register_without_a_contact_decides() {
        for (status, passes) in [(200, true), (403, false)] {
            let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            let server = socket.local_addr().unwrap();
            let mut wire = Wire::Udp(socket);
            tokio::spawn(async move {
                while let Ok((request, phone)) = wire.next(server).await {
                    let respond = |status| ResponseWriter::new(&request, status);
                    let response = match request.method_text() {
                        "SUBSCRIBE" => {
                            respond(480).header(Unvouched::HEADER, Unvouched::Refuse.name()).finish()
                        }
                        "REGISTER" if request.header(Name::Contact).is_none() => respond(status).finish(),
                        _ => respond(200).finish(),
                    };
                    wire.send(&response, phone).await.unwrap();
                }
            });

            let outcome = probe(server).await;

            assert_eq!(outcome.is_ok_and(|outcome| outcome.pbx_vouches), passes, "{status}");
        }
    }

    #[test]
    fn a_refusal_is_reported_with_the_remedy() {
        let refusal = |line: &str| {
            let headers = "Via: SIP/2.0/UDP a.test\r\nFrom: <sip:a@a.test>;tag=1\r\nTo: <sip:a@a.test>;tag=2\r\n\
                           Call-ID: 1\r\nCSeq: 1 SUBSCRIBE\r\n";
            let bytes = Bytes::from(format!("SIP/2.0 {line}\r\n{headers}\r\n"));
            accepted("SUBSCRIBE", &Message::parse(bytes, &MessageLimits::default()).unwrap())
        };

        assert_eq!(refusal("200 OK"), Ok(()));
        let wrong = refusal("403 Forbidden").unwrap_err();
        assert_eq!(wrong, "SUBSCRIBE was answered 403 Forbidden; check the account and its password");
        assert!(refusal("503 Service Unavailable").unwrap_err().contains("vedette ctl status"));
    }

    #[test]
    fn calls_that_do_not_pass_are_reported_with_the_remedy() {
        let remedy = |way, has_phones| way_of_calls(way, has_phones).unwrap_err();

        assert!(way_of_calls(Some("path"), true).is_ok());
        assert!(remedy(Some("path"), false).contains("register one"));
        assert!(remedy(Some("unconfirmed"), true).contains("dispatcher.upstream_contact"));
        assert!(remedy(None, true).contains("upgrade"));
    }

    #[tokio::test]
    async fn another_address_as_contact_is_reported_with_the_setting() {
        let refusal = probe(server(Some("192.0.2.7:5060"), false).await).await.unwrap_err();

        assert!(refusal.contains("192.0.2.7:5060") && refusal.contains("dispatcher.advertise"), "{refusal}");
    }

    #[tokio::test]
    async fn a_notify_from_another_address_is_reported() {
        let refusal = probe(server(None, true).await).await.unwrap_err();

        assert!(refusal.contains("the NOTIFY came from 127.0.0.1:"), "{refusal}");
    }

    #[tokio::test]
    async fn an_invalid_or_unsupported_uri_is_wrong_usage() {
        for uri in ["sip:", "sip:a b", "sip:127.0.0.1;transport=tls"] {
            let failure = run(&Args {
                uri: uri.into(),
                account: None,
                password: None,
                password_file: None,
                calls: false,
            })
            .await
            .unwrap_err();
            assert_matches!(failure, Failure::Usage(_), "{uri}: {failure}");
        }
    }
}
