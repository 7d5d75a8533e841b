//! The connections to other dispatchers, for the envelopes of [`proxy::hop`].
//!
//! A connection is opened to the inner listener of the other dispatcher when there is an envelope to send. It carries envelopes in one
//! direction only, and is closed when it is idle.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use proxy::Unsent;
use tls::LogLimit;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::config::Limits;
use crate::outbox::Outbox;
use crate::receiver::Receiver;

pub struct HopLinks {
    limits: Limits,
    /// `None` for a dispatcher that has just accepted no connection.
    open: Mutex<BTreeMap<SocketAddr, Option<Arc<Outbox>>>>,
    wanted: mpsc::UnboundedSender<HopLink>,
}

/// A connection to open.
pub struct HopLink {
    address: SocketAddr,
    outbox: Arc<Outbox>,
}

/// Time for an attempt to connect.
const CONNECT: Duration = Duration::from_secs(1);
/// After a failed attempt a dispatcher counts as gone for this time.
const PAUSE: Duration = Duration::from_secs(2);
/// A connection is closed if the other machine acknowledges nothing for this time.
const SILENCE: Duration = Duration::from_secs(3);
const IDLE: Duration = Duration::from_secs(300);

impl HopLinks {
    /// The caller must run each [`HopLink`] from the receiver.
    pub fn new(limits: Limits) -> (HopLinks, mpsc::UnboundedReceiver<HopLink>) {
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

impl HopLink {
    /// Opens the connection and runs it until it ends. The proxy gets the envelopes that were not written.
    pub async fn run(self, receiver: Arc<Receiver>) {
        static LOGGED: LogLimit<SocketAddr> = LogLimit::new();
        let (address, links) = (self.address, &receiver.hop_links);
        let connected =
            timeout(CONNECT, receiver.config.internal_tls.connect_watched(address, SILENCE)).await;
        let connected = connected.unwrap_or_else(|elapsed| Err(elapsed.into()));
        match connected {
            Ok(stream) => {
                self.write(stream).await;
                links.open.lock().remove(&address);
                receiver.hops_unsent(self.outbox.unsent());
            }
            Err(error) => {
                if LOGGED.admits(address) {
                    warn!(
                        dispatcher = %address, %error,
                        "Another dispatcher cannot be reached, so neither can the phones that are connected to it. If it runs, let \
                         dispatchers connect to `dispatcher.inner` of each other"
                    );
                }
                links.open.lock().insert(address, None);
                receiver.hops_unsent(self.outbox.unsent());
                sleep(PAUSE).await;
                links.open.lock().remove(&address);
            }
        }
    }

    async fn write(&self, stream: tls::Stream) {
        let (mut reading, mut writing) = stream.into_split();
        let write = async {
            while let Ok((envelopes, cost)) = timeout(IDLE, self.outbox.take()).await {
                writing.write_all(&envelopes.concat()).await?;
                writing.flush().await?;
                self.outbox.written(cost);
            }
            std::io::Result::Ok(())
        };
        tokio::select! {
            _ = write => {}
            // The other dispatcher sends nothing, so this is the end of the connection.
            _ = reading.read_u8() => {}
        }
    }
}
