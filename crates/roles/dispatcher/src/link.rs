//! The connection to a manager, which is reopened when it breaks.
//!
//! It carries requests and responses in both directions. Four pings a second determine whether the manager gets requests (see
//! [`proxy::managers::Managers`]).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use proxy::managers::{ManagerId, Pong};
use proxy::{Unsent, branch};
use sip::control::Origin;
use sip::{Message, Method};
use tokio::sync::{Notify, watch};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use crate::outbox::Outbox;
use crate::receiver::Receiver;

/// Time for an attempt to connect.
const CONNECT: Duration = Duration::from_secs(1);

pub struct Link {
    pub id: ManagerId,
    pub name: String,
    address: watch::Sender<SocketAddr>,
    left: CancellationToken,
    /// Ends the pause between two attempts to connect.
    seen: Notify,
    queue: usize,
    outbox: Mutex<Option<Arc<Outbox>>>,
    /// The last reason why the manager did not serve.
    failure: Mutex<String>,
    pings: AtomicU32,
}

impl Link {
    /// `queue`: bytes that may wait to be written.
    pub fn new(id: ManagerId, name: &str, address: SocketAddr, queue: usize) -> Link {
        Link {
            id,
            name: name.to_owned(),
            address: watch::Sender::new(address),
            left: CancellationToken::new(),
            seen: Notify::new(),
            queue,
            outbox: Mutex::new(None),
            failure: Mutex::new("not connected yet".to_owned()),
            pings: AtomicU32::new(0),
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

    fn record_failure(&self, failure: impl ToString) {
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

    /// Connects and serves until the manager leaves or `closing` is cancelled.
    pub async fn run(self: Arc<Link>, receiver: Arc<Receiver>, closing: CancellationToken) {
        tokio::select! {
            () = self.keep(&receiver) => {}
            () = self.left.cancelled() => {}
            () = closing.cancelled() => {}
        }
        self.disconnected(&receiver);
    }

    async fn keep(&self, receiver: &Receiver) {
        let mut address = self.address.subscribe();
        loop {
            let here = *address.borrow_and_update();
            tokio::select! {
                () = self.keep_at(here, receiver) => {}
                _ = address.changed() => {
                    info!(manager = self.name, from = %here, to = %self.address(), "A manager has another address");
                }
            }
            self.disconnected(receiver);
        }
    }

    async fn keep_at(&self, address: SocketAddr, receiver: &Receiver) {
        let (shortest, longest) = receiver.config.timings.reconnect;
        let mut wait = shortest;
        loop {
            match timeout(CONNECT, self.connect(address, receiver)).await {
                Ok(Ok(stream)) => {
                    debug!(manager = self.name, %address, "Connected to a manager");
                    self.record_failure("no ping answered yet");
                    self.serve(stream, address, receiver).await;
                    // A manager that accepts the connection but never answers may reject this dispatcher's certificate, so the
                    // pause keeps growing.
                    if receiver.proxy.lock().last_answer(self.id).is_some() {
                        wait = shortest;
                    }
                    self.disconnected(receiver);
                    debug!(manager = self.name, %address, reason = self.failure(), "The connection to a manager ended");
                }
                Ok(Err(error)) => self.not_reached(error, receiver),
                Err(_) => self.not_reached("no connection within 1 s", receiver),
            }
            tokio::select! {
                () = sleep(wait) => wait = (wait * 2).min(longest),
                () = self.seen.notified() => wait = shortest,
            }
        }
    }

    /// Verifies the certificate against the host in the directory, or else against the address.
    async fn connect(&self, address: SocketAddr, receiver: &Receiver) -> io::Result<tls::Stream> {
        match receiver.config.cluster.host_of(&self.name) {
            Some(host) => receiver.config.internal_tls.connect_as(&host, address).await,
            None => receiver.config.internal_tls.connect(address).await,
        }
    }

    fn not_reached(&self, why: impl ToString, receiver: &Receiver) {
        self.record_failure(why);
        // The host may have another address now.
        receiver.config.cluster.look_up_again(&self.name);
    }

    async fn serve(&self, stream: tls::Stream, address: SocketAddr, receiver: &Receiver) {
        let outbox = Arc::new(Outbox::new(self.queue));
        receiver.proxy.lock().manager_connected(self.id);
        *self.outbox.lock() = Some(outbox.clone());

        let take = |message| match is_pong(&message) {
            true => self.handle_pong(&message, receiver),
            false => receiver.receive_from_manager(&message, Some(self.id), self.address().ip(), &outbox),
        };
        let failure = tokio::select! {
            () = receiver.exchange_with_manager(stream, &outbox, take) => "the connection broke",
            () = self.ping(address, receiver, &outbox) => "no answer to pings",
        };
        self.record_failure(failure);
    }

    /// Moves the requests on the connection, if there was one, to other managers.
    fn disconnected(&self, receiver: &Receiver) {
        *self.outbox.lock() = None;
        receiver.manager_disconnected(self.id);
    }

    fn handle_pong(&self, answer: &Message, receiver: &Receiver) {
        let pong = Pong::of(answer);
        if let (Pong::Declines, Some(status)) = (pong, answer.status()) {
            self.record_failure(format_args!("a ping was answered {status} {}", answer.reason()));
        }
        receiver.manager_answered(self.id, pong);
    }

    /// Sends pings; returns when the manager has not answered for too long.
    async fn ping(&self, address: SocketAddr, receiver: &Receiver, outbox: &Outbox) {
        let mut ticks = interval(receiver.config.timings.ping);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let connected = receiver.now();
        loop {
            ticks.tick().await;
            let last_answer = receiver.proxy.lock().last_answer(self.id).unwrap_or(connected);
            if receiver.now() - last_answer >= receiver.config.timings.link_silence {
                return;
            }
            // If the queue is full no ping is sent, and the missing answer has the same effect.
            let _ = outbox.push(self.ping_request(address, receiver));
            receiver.update_health();
        }
    }

    fn ping_request(&self, manager: SocketAddr, receiver: &Receiver) -> Bytes {
        let sequence = self.pings.fetch_add(1, Ordering::Relaxed) & 0x7fff_ffff;
        let via = [receiver.local.inner_via(), &branch::ping(sequence)].concat();
        Origin { via, number: sequence.into() }.ping(
            receiver.local.inner(),
            manager,
            &receiver.local.udp_listeners(),
        )
    }
}

fn is_pong(message: &Message) -> bool {
    message.status().is_some()
        && message.method() == Method::Options
        && message.branch().and_then(branch::ping_sequence).is_some()
}
