//! The open connections to dispatchers, and which connection reaches a next hop or a listener.

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use bytes::Bytes;
use limits::Cache;
use presence_agent::LinkId;
use sip::control::UdpListeners;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::links::stand_in::Needed;

pub(super) struct Table {
    pub queues: HashMap<LinkId, Open>,
    /// The connection for each internal address of a dispatcher.
    pub by_dispatcher: HashMap<SocketAddr, LinkId>,
    /// The connection that last sent a request in place of each dispatcher that is lost or lacks an address.
    pub stand_ins: Cache<SocketAddr, LinkId>,
    /// The listeners and next hops of datagrams that were lost, because no dispatcher had the address of the listener.
    pub stranded: BTreeSet<(SocketAddr, SocketAddr)>,
}

/// The writing side of an open connection.
pub(super) struct Open {
    /// The address at the other end.
    pub peer: SocketAddr,
    pub queue: mpsc::Sender<Bytes>,
    /// The number of bytes in the queue.
    pub waiting: Arc<AtomicUsize>,
    /// Closes the reading side too.
    pub closed: CancellationToken,
    /// The dispatcher's public listeners for UDP; `None` until it pings.
    pub listeners: Option<UdpListeners>,
    /// Opened by this manager, and possibly not established yet.
    pub outbound: bool,
}

impl Table {
    pub fn new(max_links: usize) -> Table {
        let stand_ins = Cache::new(max_links.saturating_mul(2));
        Table { queues: HashMap::new(), by_dispatcher: HashMap::new(), stand_ins, stranded: BTreeSet::new() }
    }

    pub fn connection_to(&self, next_hop: SocketAddr) -> Option<LinkId> {
        self.by_dispatcher.get(&next_hop).copied().filter(|link| self.queues.contains_key(link))
    }

    fn is_outbound(&self, link: LinkId) -> bool {
        self.queues.get(&link).is_some_and(|open| open.outbound)
    }

    /// Returns the internal address of the dispatcher at a connection, for logs; empty before its first request.
    pub fn dispatcher_at(&self, link: LinkId) -> String {
        let found = self.by_dispatcher.iter().find(|(_, known)| **known == link);
        found.map(|(address, _)| address.to_string()).unwrap_or_default()
    }

    /// Returns a dispatcher with this listener, always the same one, so that messages stay in order.
    fn link_with(&self, listener: SocketAddr) -> Option<LinkId> {
        let holds = |open: &Open| {
            open.listeners.as_ref().is_some_and(|listeners| listeners.present.contains(&listener))
        };
        let candidates = self.queues.iter().filter(|(_, open)| holds(open));
        candidates.map(|(link, _)| *link).min()
    }

    /// Returns whether dispatchers have this listener, and all of them lack its address.
    pub fn is_unassigned(&self, listener: SocketAddr) -> bool {
        self.link_with(listener).is_none()
            && self.queues.keys().any(|link| self.absent_at(*link).contains(&listener))
    }

    /// Returns the connection that a dispatcher has opened.
    pub fn connection_from(&self, dispatcher: SocketAddr) -> Option<LinkId> {
        self.connection_to(dispatcher).filter(|link| !self.is_outbound(*link))
    }

    /// Returns the listeners whose address the dispatcher at a connection lacks.
    pub fn absent_at(&self, link: LinkId) -> &[SocketAddr] {
        let listeners = self.queues.get(&link).and_then(|open| open.listeners.as_ref());
        listeners.map_or(&[], |listeners| &listeners.absent)
    }

    /// Returns the dispatcher that sends a request in place of `next_hop`, if `next_hop` cannot send it.
    pub fn stand_in(&self, next_hop: SocketAddr, needed: Needed) -> Option<LinkId> {
        let absent = self.connection_from(next_hop).map(|link| self.absent_at(link));
        match needed {
            Needed::Listener(listener) if absent.is_some_and(|absent| !absent.contains(&listener)) => None,
            Needed::Listener(listener) => self.link_with(listener),
            // The subscriber itself replaces a dispatcher that is not connected.
            Needed::AnyListener => absent?.iter().find_map(|listener| self.link_with(*listener)),
        }
    }

    pub fn close(&mut self, link: LinkId) {
        if let Some(open) = self.queues.remove(&link) {
            open.closed.cancel();
        }
        self.by_dispatcher.retain(|_, known| *known != link);
        self.stand_ins.retain(|known| *known != link);
    }
}
