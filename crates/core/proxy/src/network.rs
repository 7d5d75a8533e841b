//! The interface to the sockets.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use sip::{Message, Transport};

use crate::branch::Key;
use crate::local_addresses::Flow;
use crate::managers::ManagerId;
use crate::oversize::OversizePolicy;
use crate::refusal::ProxyRefusal;
use crate::throttle::Excess;
use sip::remote::RemoteServer;

/// Sends the messages of a [`crate::Proxy`]. No method waits: a message is put into a bounded queue or not sent.
pub trait Network {
    /// Sends a request over the flow of a phone.
    fn request_phone(&mut self, to: &Flow, request: Bytes) -> Result<(), Unsent>;

    /// Returns whether a connection of a phone can take requests.
    fn is_open(&self, _connection: u64) -> bool {
        true
    }

    /// Returns whether half of the queue of a connection is used. Connection 0 is the one that this dispatcher has opened to the remote address.
    fn is_busy(&self, _connection: &Flow) -> bool {
        false
    }

    /// Returns whether a public listener receives at this address of the host, whichever address the listener advertises. By default each
    /// listener advertises its own address.
    fn listens_at(&self, _address: SocketAddr) -> bool {
        false
    }

    /// Sends a request over TCP to a phone that uses UDP; opens the connection if there is none.
    fn request_phone_over_tcp(&mut self, to: SocketAddr, request: Bytes) -> Result<(), Unsent>;

    /// Sends a response over the flow of a phone or of the upstream.
    fn respond(&mut self, to: &Flow, response: Bytes);

    fn request_manager(&mut self, to: ManagerId, request: Bytes) -> Result<(), Unsent>;

    /// `to` is the address in the manager's Via.
    fn respond_to_manager(&mut self, to: SocketAddr, response: Bytes);

    /// Sends a request to a server of the upstream, from the public listener with this position.
    fn request_server(&mut self, listener: usize, to: ServerAddress, request: Bytes) -> Result<(), Unsent>;

    /// Sends a request of a manager to a PBX or a peer, from the public listener with this position.
    fn request_remote(&mut self, listener: usize, to: &RemoteServer, request: Bytes) -> Result<(), Unsent>;

    /// Sends an envelope of [`crate::hop`] to the inner address of another dispatcher. If no connection can be opened later, the
    /// envelope comes back by [`crate::Proxy::handle_unsent_hop`]. By default there are no other dispatchers.
    fn send_to_dispatcher(&mut self, _to: SocketAddr, _envelope: Bytes) -> Result<(), Unsent> {
        Err(Unsent::Gone)
    }

    /// Checks whether the UDP port of a server is closed by sending it this datagram. Returns the result of the previous check;
    /// `None` if there was none for this server.
    fn check_port(&mut self, server: SocketAddr, datagram: &[u8]) -> Option<bool>;

    /// Sends an empty datagram, so that NATs keep the flow open.
    fn keep_open(&mut self, flow: &Flow);

    /// Records an event for logs, metrics and traces.
    fn note(&mut self, note: ProxyEvent<'_>);
}

/// Why a message was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unsent {
    /// There is no connection.
    Gone,
    /// The queue has no room.
    Full,
}

/// An event in the proxy.
#[derive(Debug)]
pub enum ProxyEvent<'a> {
    /// A request of a phone goes to the managers; also for each retransmission.
    Forwarded {
        key: Key,
        request: &'a Message,
    },
    /// A new request of this phone waits for its final response.
    Pending(&'a Flow),
    /// A response of a manager or of the proxy goes to the sender of a forwarded request.
    Responded {
        key: Key,
        status: u16,
    },
    /// The request of this phone is no longer pending: it has its final response or was refused.
    Completed(&'a Flow),
    /// The proxy itself answers a request of a phone with this status.
    Answered(u16),
    Refused {
        request: &'a Message,
        from: &'a Flow,
        refusal: &'a ProxyRefusal,
    },
    /// A request gets no response from this proxy, for this cause.
    Unanswered {
        request: &'a Message,
        cause: &'static str,
    },
    /// A request goes to a manager, and not for the first time. It is not parsed, because that would slow an overloaded dispatcher.
    SentAgain {
        request: &'a Bytes,
        manager: ManagerId,
    },
    Throttled {
        excess: Excess,
        is_answered: bool,
    },
    Dropped(DropReason),
    Full {
        queue: Queue,
        times: u64,
    },
    /// A request was sent again, to another server of an upstream.
    Retried,
    /// A probe was sent to a phone.
    Probed,
    /// A request got no final response in time.
    TimedOut,
    /// A request to a phone on UDP exceeds [`crate::ProxyLimits::datagram`], and was handled in this way.
    Oversize(OversizePolicy),
    /// A new request goes to the upstream with this position; see [`crate::ProxySettings::domain_upstreams`].
    UpstreamAsked(usize),
    /// No server of the upstream answers any longer.
    UpstreamSilent(usize),
    /// A silent upstream cannot be checked any longer, because another host has the address of its listener.
    UpstreamUnchecked(usize),
    /// The upstream reaches phones without Path, over the connection that this dispatcher has opened.
    ContactsOnConnection(usize),
    /// An upstream has registered a phone in this domain, which is not served, so the phone counts for no user.
    UnservedDomain(&'a str),
    /// The upstream answers over UDP from an address that is none of its servers, so its responses to phones are dropped.
    AnswersFromElsewhere {
        upstream: usize,
        source: SocketAddr,
    },
    /// The upstream answers again.
    UpstreamAnswers {
        upstream: usize,
        after: Duration,
    },
    /// The upstream has accepted registrations, and nothing shows that its calls to these phones pass a dispatcher.
    CallsBypass {
        upstream: usize,
        registrations: u64,
    },
}

/// Why a message was not forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropReason {
    NotSip,
    Malformed,
    NotOurs,
    /// The Via names no manager, or one that is not connected.
    UnknownManager,
    FlowGone,
    QueueFull,
    Unanswerable,
    Draining,
    /// A second final response.
    Late,
    /// The DNS has named no server of the upstream, or the upstreams are not known yet.
    NoUpstream,
    /// See [`crate::Proxy::sheds_late_datagram`].
    Overload,
}

/// A queue or table with a limit, mostly in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Queue {
    PendingRequests,
    Link,
    /// To a manager, over a connection that the manager opened.
    Inner,
    Connection,
    /// The part of a connection's queue that NOTIFYs may use.
    Notifies,
    Udp,
    /// Requests that the upstream has not answered.
    Relayed,
    /// The same for one source.
    RelayedOfSource,
    /// Connections that managers opened; the limit is their number.
    InnerConnections,
    /// Keys of answered requests.
    Answered,
    /// Sources that were sent refusals.
    RefusedSources,
    /// Flows that are kept open.
    KeptFlows,
    /// The signs of flows for the next report to the managers.
    FlowSigns,
    /// To another dispatcher.
    Hop,
    /// Calls and phones that are observed.
    Observed,
}

/// The address and transport of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServerAddress {
    pub transport: Transport,
    pub address: SocketAddr,
}

/// Reports that a queue was full, unless `times` is 0.
pub(crate) fn full(network: &mut dyn Network, queue: Queue, times: u64) {
    if times > 0 {
        network.note(ProxyEvent::Full { queue, times });
    }
}
