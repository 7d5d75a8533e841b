//! The connections to other dispatchers, for the envelopes of [`proxy::hop`].
//!
//! A connection is opened to the inner listener of the other dispatcher when there is an envelope to send. It carries envelopes in one
//! direction only, and is closed when it is idle.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use proxy::Unsent;
use tokio::sync::mpsc;

use crate::config::SocketLimits;
use crate::outbox::Outbox;

pub struct HopLinks {
    limits: SocketLimits,
    /// `None` for a dispatcher that has just accepted no connection.
    pub open: Mutex<BTreeMap<SocketAddr, Option<Arc<Outbox>>>>,
    wanted: mpsc::UnboundedSender<HopLink>,
}

/// A connection to open.
pub struct HopLink {
    pub address: SocketAddr,
    pub outbox: Arc<Outbox>,
}

impl HopLinks {
    /// The caller must run each [`HopLink`] from the receiver.
    pub fn new(limits: SocketLimits) -> (HopLinks, mpsc::UnboundedReceiver<HopLink>) {
        let (wanted, links) = mpsc::unbounded_channel();
        (HopLinks { limits, open: Mutex::default(), wanted }, links)
    }

    pub fn send(&self, address: SocketAddr, envelope: Bytes) -> Result<(), Unsent> {
        let mut open = self.open.lock();
        if let Some(known) = open.get(&address) {
            return known.as_ref().ok_or(Unsent::Gone)?.push(envelope);
        }
        if open.len() >= self.limits.inner_connections {
            return Err(Unsent::Full);
        }
        let outbox = Arc::new(Outbox::new(self.limits.inner_queue));
        outbox.push(envelope)?;
        self.wanted.send(HopLink { address, outbox: outbox.clone() }).map_err(|_| Unsent::Gone)?;
        open.insert(address, Some(outbox));
        Ok(())
    }
}
