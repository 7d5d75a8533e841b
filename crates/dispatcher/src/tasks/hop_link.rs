//! Writes the envelopes for another dispatcher to a connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tls::LogLimit;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::hop_links::HopLink;
use crate::receiver::Receiver;

/// Time for an attempt to connect.
const CONNECT: Duration = Duration::from_secs(1);
/// After a failed attempt a dispatcher counts as gone for this time.
const PAUSE: Duration = Duration::from_secs(2);
/// A connection is closed if the other machine acknowledges nothing for this time.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(3);
const IDLE: Duration = Duration::from_secs(300);

/// Opens the connection and runs it until it ends. The proxy gets the envelopes that were not written.
pub async fn run(link: HopLink, receiver: Arc<Receiver>) {
    static LOGGED: LogLimit<SocketAddr> = LogLimit::new();
    let address = link.address;
    let links = &receiver.hop_links;
    let connected =
        timeout(CONNECT, receiver.config.internal_tls.connect_watched(address, KEEP_ALIVE_TIMEOUT)).await;
    let connected = connected.unwrap_or_else(|elapsed| Err(elapsed.into()));
    match connected {
        Ok(stream) => {
            write(&link, stream).await;
            links.open.lock().remove(&address);
            receiver.hops_unsent(link.outbox.unsent());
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
            receiver.hops_unsent(link.outbox.unsent());
            sleep(PAUSE).await;
            links.open.lock().remove(&address);
        }
    }
}

async fn write(link: &HopLink, stream: tls::Stream) {
    let (mut reading, mut writing) = stream.into_split();
    let write = async {
        while let Ok((envelopes, cost)) = timeout(IDLE, link.outbox.take()).await {
            writing.write_all(&envelopes.concat()).await?;
            writing.flush().await?;
            link.outbox.written(cost);
        }
        std::io::Result::Ok(())
    };
    tokio::select! {
        _ = write => {}
        // The other dispatcher sends nothing, so this is the end of the connection.
        _ = reading.read_u8() => {}
    }
}
