//! The phones of the tour: a user agent over UDP, with client transactions (RFC 3261 section 17.1.2) and digest.
//!
//! rsip reads every message and computes every digest here. Vedette's own SIP code is not used, so a mistake of the server cannot
//! be hidden by the same mistake in a phone.

mod publisher;
mod watcher;

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, bail};
use limits::GrowingPause;
use rsip::headers::auth::{Algorithm, AuthQop};
use rsip::headers::{ToTypedHeader, UntypedHeader};
use rsip::message::HeadersExt;
use rsip::services::DigestGenerator;
use rsip::{Header, Headers, Method, Request, Response, SipMessage, Uri};
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep_until};

pub use self::publisher::{Published, Publisher};
pub use self::watcher::{Key, Lamp, Watcher};
use crate::settings::{address, password};

/// The intervals of retransmissions, and the time-out of a transaction (RFC 3261 section 17.1.2.2).
const TIMER_E: GrowingPause = GrowingPause::new(Duration::from_millis(500), Duration::from_secs(4));
const TIMER_F: Duration = Duration::from_secs(32);
const MAX_DATAGRAM_BYTES: usize = 65_535;
/// Of subscriptions and publications, in seconds.
const EXPIRES: u32 = 3600;

/// The socket and the account of a phone.
struct UserAgent {
    user: &'static str,
    socket: UdpSocket,
    dispatcher: SocketAddr,
    cseq: u32,
}

/// A request without Via, CSeq and credentials, which the user agent adds.
struct Draft {
    method: Method,
    uri: String,
    /// Each line ends with CRLF.
    headers: String,
    body: String,
}

/// Returns the status of the response to a request of the server.
type Answer<'a> = &'a mut (dyn FnMut(&Request) -> anyhow::Result<u16> + Send);

impl UserAgent {
    async fn new(user: &'static str, dispatcher: SocketAddr) -> anyhow::Result<UserAgent> {
        let socket =
            UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.context("cannot open a port for a phone")?;
        Ok(UserAgent { user, socket, dispatcher, cseq: 0 })
    }

    /// Sends a request, and once more with credentials after a challenge. Returns the final response, or `None` after a time-out.
    async fn request(&mut self, draft: &Draft, answer: Answer<'_>) -> anyhow::Result<Option<Response>> {
        match self.transact(draft, "", answer).await? {
            Some(challenge) if challenge.status_code.code() == 401 => {
                let credentials = self.credentials(draft, &challenge)?;
                self.transact(draft, &credentials, answer).await
            }
            response => Ok(response),
        }
    }

    /// Answers the next request of the server. Returns the next message instead if that is a response.
    ///
    /// The future can be dropped at any time. At worst a response is not sent, and the server retransmits its request.
    async fn receive(&self, answer: Answer<'_>) -> anyhow::Result<Option<Response>> {
        let mut datagram = vec![0; MAX_DATAGRAM_BYTES];
        let (length, source) = self.socket.recv_from(&mut datagram).await?;
        let datagram = &datagram[..length];
        // Vedette may send line ends to keep a NAT open. Any local program can send to this port too.
        if source != self.dispatcher || datagram.trim_ascii().is_empty() {
            return Ok(None);
        }
        let message = SipMessage::try_from(datagram);
        match message.with_context(|| format!("rsip cannot read:\n{}", String::from_utf8_lossy(datagram)))? {
            SipMessage::Response(response) => Ok(Some(response)),
            SipMessage::Request(request) => {
                let response = response_to(&request, answer(&request)?);
                self.socket.send_to(response.as_bytes(), source).await?;
                Ok(None)
            }
        }
    }

    /// Returns the Contact line.
    fn contact(&self) -> anyhow::Result<String> {
        Ok(format!("Contact: <sip:{}@{}>\r\n", self.user, self.socket.local_addr()?))
    }

    async fn transact(
        &mut self,
        draft: &Draft,
        credentials: &str,
        answer: Answer<'_>,
    ) -> anyhow::Result<Option<Response>> {
        self.cseq += 1;
        let request = self.write(draft, credentials)?;
        let deadline = Instant::now() + TIMER_F;
        let mut interval = TIMER_E.first;
        let mut next_send = Instant::now();
        while Instant::now() < deadline {
            tokio::select! {
                () = sleep_until(next_send) => {
                    self.socket.send_to(request.as_bytes(), self.dispatcher).await?;
                    next_send += interval;
                    interval = TIMER_E.after(interval);
                }
                received = self.receive(answer) => {
                    // A phone has one transaction at a time, so the CSeq tells its response from late responses to earlier requests.
                    if let Some(response) = received?
                        && response.status_code.code() >= 200
                        && response.cseq_header()?.seq()? == self.cseq
                    {
                        return Ok(Some(response));
                    }
                }
            }
        }
        Ok(None)
    }

    fn write(&self, draft: &Draft, credentials: &str) -> anyhow::Result<String> {
        let Draft { method, uri, headers, body } = draft;
        Ok(format!(
            "{method} {uri} SIP/2.0\r\n\
             Via: SIP/2.0/UDP {};branch=z9hG4bK{};rport\r\n\
             Max-Forwards: 70\r\n\
             CSeq: {} {method}\r\n\
             {headers}{credentials}Content-Length: {}\r\n\r\n{body}",
            self.socket.local_addr()?,
            random_tag(),
            self.cseq,
            body.len(),
        ))
    }

    /// Returns the Authorization line that answers a challenge.
    fn credentials(&self, draft: &Draft, response: &Response) -> anyhow::Result<String> {
        // rsip does not know the name `SHA-256` of RFC 8760, and so skips that challenge like an older phone.
        let mut challenges = response.headers.iter().filter_map(|header| match header {
            Header::WwwAuthenticate(challenge) => challenge.typed().ok(),
            _ => None,
        });
        let Some(challenge) = challenges.find(|challenge| challenge.algorithm == Some(Algorithm::Md5)) else {
            bail!("rsip finds no challenge with MD5 in:\n{response}");
        };
        let uri = Uri::try_from(draft.uri.as_str())?;
        let cnonce = random_tag();
        let digest = DigestGenerator {
            username: self.user,
            password: &password(self.user),
            realm: &challenge.realm,
            nonce: &challenge.nonce,
            uri: &uri,
            method: &draft.method,
            qop: Some(&AuthQop::Auth { cnonce: cnonce.clone(), nc: 1 }),
            algorithm: Algorithm::Md5,
        }
        .compute();
        Ok(format!(
            "Authorization: Digest username=\"{}\", realm=\"{}\", nonce=\"{}\", uri=\"{uri}\", response=\"{digest}\", \
             algorithm=MD5, qop=auth, nc=00000001, cnonce=\"{cnonce}\"\r\n",
            self.user, challenge.realm, challenge.nonce,
        ))
    }

    /// Returns the From line.
    fn sender(&self, tag: &str) -> String {
        format!("From: <{}>;tag={tag}\r\n", address(self.user))
    }
}

/// Writes a response with the headers that RFC 3261 section 8.2.6.2 copies from the request.
fn response_to(request: &Request, status: u16) -> String {
    let mut response = format!("SIP/2.0 {}\r\n", rsip::StatusCode::from(status));
    for header in request.headers.iter() {
        if let Header::Via(_) | Header::From(_) | Header::To(_) | Header::CallId(_) | Header::CSeq(_) = header
        {
            response += &format!("{header}\r\n");
        }
    }
    response + "Content-Length: 0\r\n\r\n"
}

/// Returns the value of a header for which rsip has no type.
fn untyped(headers: &Headers, name: &str) -> Option<String> {
    headers.iter().find_map(|header| match header {
        Header::Other(found, value) if found.eq_ignore_ascii_case(name) => Some(value.clone()),
        _ => None,
    })
}

/// Returns the lifetime in a 200.
fn granted_time(response: &Response) -> anyhow::Result<Duration> {
    let expires = response.expires_header().context("the 200 has no Expires")?;
    Ok(Duration::from_secs(expires.seconds()?.into()))
}

/// Returns the Route lines for the requests in the dialog that a response creates (RFC 3261 section 12.1.2).
fn route_set(response: &Response) -> String {
    let mut lines = String::new();
    for header in response.headers.iter() {
        if let Header::RecordRoute(route) = header {
            lines.insert_str(0, &format!("Route: {}\r\n", route.value()));
        }
    }
    lines
}

fn random_tag() -> String {
    format!("{:016x}", rand::random::<u64>())
}
