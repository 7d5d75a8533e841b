//! The connection to a manager, which is reopened when it breaks.
//!
//! It carries requests and responses in both directions. Four pings a second determine whether the manager gets requests (see
//! [`proxy::managers::Managers`]).

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use bytes::Bytes;
use parking_lot::Mutex;
use proxy::Unsent;
use proxy::managers::ManagerId;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use crate::outbox::Outbox;

pub struct Link {
    pub id: ManagerId,
    pub name: String,
    pub address: watch::Sender<SocketAddr>,
    pub left: CancellationToken,
    /// Ends the pause between two attempts to connect.
    pub seen: Notify,
    pub outbox: Mutex<Option<Arc<Outbox>>>,
    /// The last reason why the manager did not serve.
    failure: Mutex<String>,
    pub pings: AtomicU32,
    /// The pings since the last message of the manager, on this connection and earlier ones.
    pub unanswered_pings: AtomicU32,
}

impl Link {
    pub fn new(id: ManagerId, name: &str, address: SocketAddr) -> Link {
        Link {
            id,
            name: name.to_owned(),
            address: watch::Sender::new(address),
            left: CancellationToken::new(),
            seen: Notify::new(),
            outbox: Mutex::new(None),
            failure: Mutex::new("not connected yet".to_owned()),
            pings: AtomicU32::new(0),
            unanswered_pings: AtomicU32::new(0),
        }
    }

    pub fn send(&self, message: Bytes) -> Result<(), Unsent> {
        self.outbox.lock().as_ref().ok_or(Unsent::Gone)?.push(message)
    }

    /// Returns the queue of the connection, if there is one.
    pub fn connected(&self) -> Option<Arc<Outbox>> {
        self.outbox.lock().clone()
    }

    pub fn address(&self) -> SocketAddr {
        *self.address.borrow()
    }

    /// Returns why the manager does not serve, for logs and probes.
    pub fn failure(&self) -> String {
        let failure = self.failure.lock().clone();
        format!("{failure} ({})", self.address())
    }

    pub fn record_failure(&self, failure: impl ToString) {
        *self.failure.lock() = failure.to_string();
    }

    /// Changes the address; a connection to the old one is closed.
    pub fn move_to(&self, address: SocketAddr) {
        self.address.send_if_modified(|known| std::mem::replace(known, address) != address);
    }

    /// A connection came from this address. If it is the manager's, the manager accepts connections again.
    pub fn retry_connection(&self, ip: IpAddr) {
        if self.address.borrow().ip() == ip && self.outbox.lock().is_none() {
            self.seen.notify_one();
        }
    }

    /// The manager left the cluster: closes the connection for good.
    pub fn leave(&self) {
        self.left.cancel();
    }
}
