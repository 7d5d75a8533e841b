//! The responses that this proxy creates itself, each with its status (RFC 3261 16.3).
//!
//! Stateless: the To-tag is a hash of the request, so a retransmission gets the same response. An ACK is never answered.

use std::time::Duration;

use bytes::Bytes;
use sip::control::BUSY_CONNECTION;
use sip::{Fault, Message, Name, ResponseWriter};

use crate::branch;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProxyRefusal {
    #[error(transparent)]
    Fault(#[from] Fault),
    #[error("Max-Forwards is 0")]
    TooManyHops,
    /// The request already passed this proxy on its way to the upstream.
    #[error("loop: the request already passed this proxy")]
    Loop,
    /// The upstream sent a request whose destination is the upstream itself.
    #[error("the upstream sent a request for the upstream")]
    SentBack,
    /// A sips URI requires TLS on every hop (RFC 3261 26.2.2), and no server of the upstream has it.
    #[error("sips: no server of the upstream has TLS")]
    NoTls,
    #[error("Proxy-Require names an unsupported extension")]
    ProxyRequire,
    #[error("a peer subscribes for a user of a domain that is not its own")]
    NotOfPeer,
    /// The request of the CANCEL is not pending.
    #[error("the request to cancel is not pending")]
    NothingToCancel,
    /// No manager or no server of the upstream accepts the request, or the dispatcher is not ready.
    #[error("no manager or upstream accepts the request")]
    Unavailable(Duration),
    #[error("too many requests are pending")]
    Overloaded(Duration),
    /// As `Unavailable`, because one upstream has too many unanswered requests.
    #[error("too many requests wait for the upstream")]
    UpstreamFull(Duration),
    /// Answered 504 (RFC 3261 21.5.5). After a 503 the phone would avoid this service altogether, its presence too.
    #[error("the upstream does not answer")]
    UpstreamSilent,
    /// Its source exceeds a limit. Answered 480: after a 503 a proxy would stop forwarding the requests of all its users.
    #[error("the source exceeds a limit: {reason}")]
    Throttled { reason: &'static str, setting: &'static str, wait: Duration },
    /// The connection of the flow token is closed (RFC 5626 5.3.1), or a balancer sends the phone to another dispatcher.
    #[error("the flow of the token is not open at this dispatcher")]
    FlowFailed,
    /// A manager sends the NOTIFY again as the queue shrinks; any other sender after the Retry-After.
    #[error("the connection has a long queue")]
    BusyConnection,
    /// No phone is registered for the request.
    #[error("no such phone is registered")]
    NoPhone,
    /// An upstream sent a request for a user of a domain that has another upstream.
    #[error("the user belongs to another upstream")]
    OtherUpstream,
    /// After the 481 the phone subscribes anew (RFC 6665 section 4.1.2.2), and so reaches the present upstream.
    #[error("the upstream of the subscription was removed")]
    UpstreamRemoved,
    /// The caller cancelled the call before it was sent to a phone.
    #[error("the call was cancelled")]
    Cancelled,
    /// The request has no flow token, or an invalid one.
    #[error("no valid flow token")]
    NoFlow,
    #[error("the request is too large for a datagram")]
    TooLarge,
}

/// Returns the 200 to a CANCEL of a pending request. It has no further effect: only an INVITE can be cancelled (RFC 3261 9.2,
/// 16.10).
pub fn cancelled(cancel: &Message) -> Bytes {
    ResponseWriter::new(cancel, 200).to_tag(&branch::to_tag(cancel)).finish()
}

impl ProxyRefusal {
    pub fn status(&self) -> u16 {
        match self {
            ProxyRefusal::Fault(fault) => fault.status,
            ProxyRefusal::TooManyHops => 483,
            ProxyRefusal::Loop => 482,
            ProxyRefusal::ProxyRequire => 420,
            ProxyRefusal::NothingToCancel | ProxyRefusal::UpstreamRemoved => 481,
            ProxyRefusal::Unavailable(_)
            | ProxyRefusal::Overloaded(_)
            | ProxyRefusal::UpstreamFull(_)
            | ProxyRefusal::BusyConnection => 503,
            ProxyRefusal::UpstreamSilent => 504,
            ProxyRefusal::Throttled { .. }
            | ProxyRefusal::NoTls
            | ProxyRefusal::SentBack
            | ProxyRefusal::NoPhone => 480,
            ProxyRefusal::Cancelled => 487,
            ProxyRefusal::FlowFailed => 430,
            ProxyRefusal::NoFlow | ProxyRefusal::NotOfPeer | ProxyRefusal::OtherUpstream => 403,
            ProxyRefusal::TooLarge => 513,
        }
    }

    /// Returns the response, to be sent the way the request came; `None` for requests that must not be answered.
    pub fn response(&self, request: &Message) -> Option<Bytes> {
        if !request.answerable() {
            return None;
        }
        let tag = branch::to_tag(request);
        let response = self.with_warning(ResponseWriter::new(request, self.status()).to_tag(&tag));
        let response = match self {
            ProxyRefusal::Fault(fault) => response.reason(fault.reason),
            ProxyRefusal::ProxyRequire => {
                let unsupported = request.values(Name::ProxyRequire);
                unsupported.fold(response, |response, tag| {
                    response.header("Unsupported", String::from_utf8_lossy(tag))
                })
            }
            ProxyRefusal::OtherUpstream => response.reason("User Of Another Upstream"),
            ProxyRefusal::NoTls => response.reason("No Way Over TLS"),
            ProxyRefusal::NotOfPeer => response.reason("Watcher Is Not Of Your Domains"),
            ProxyRefusal::UpstreamSilent => response.reason("SIP Service Does Not Answer"),
            ProxyRefusal::Throttled { reason, wait, .. } => {
                response.reason(reason).header("Retry-After", wait.as_secs().max(1))
            }
            ProxyRefusal::Unavailable(wait)
            | ProxyRefusal::Overloaded(wait)
            | ProxyRefusal::UpstreamFull(wait) => response.header("Retry-After", wait.as_secs().max(1)),
            ProxyRefusal::BusyConnection => response.header("Retry-After", 1).header(BUSY_CONNECTION, "yes"),
            _ => response,
        };
        Some(response.finish())
    }

    /// Returns the response for a proxy that has many phones. After a 503 with Retry-After it sends this dispatcher nothing for that time,
    /// not even calls (RFC 3261 21.5.4, RFC 5390 section 4.2). So only the dispatcher's own overload has that header.
    pub fn response_to_proxy(&self, request: &Message) -> Option<Bytes> {
        if self.status() != 503 || matches!(self, ProxyRefusal::Overloaded(_)) {
            return self.response(request);
        }
        let tag = branch::to_tag(request);
        request
            .answerable()
            .then(|| self.with_warning(ResponseWriter::new(request, 503).to_tag(&tag)).finish())
    }

    /// Names the setting whose limit has caused the refusal (RFC 3261 section 20.43).
    fn with_warning<'a>(&self, response: ResponseWriter<'a>) -> ResponseWriter<'a> {
        let setting = match self {
            ProxyRefusal::Overloaded(_) => "limits.window or limits.window_bytes",
            ProxyRefusal::UpstreamFull(_) => "limits.relayed",
            ProxyRefusal::Throttled { setting, .. } => *setting,
            _ => return response,
        };
        response.header("Warning", format!("399 vedette \"a limit is reached: {setting}\""))
    }
}
