//! What a node uses of its machine besides files: the wall clock, threads and connections. The monotonic clock is tokio's.
//!
//! In the tests of this crate and in `tests/sim`, a host of the `simulation` can take the place of each.

use std::io;
use std::time::Duration;

use tonic::transport::{Channel, Endpoint};

#[cfg(any(test, feature = "mutants"))]
use crate::simulation::Machine;

pub const STREAM_WINDOW: u32 = 4 * 1024 * 1024;
pub const CONNECTION_WINDOW: u32 = 16 * 1024 * 1024;
const CONNECT_WAIT: Duration = Duration::from_secs(1);
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(5);
const KEEP_ALIVE_WAIT: Duration = Duration::from_secs(2);

/// Returns the time of the wall clock, in milliseconds since the Unix epoch.
pub fn wall() -> u64 {
    #[cfg(any(test, feature = "mutants"))]
    if let Some(machine) = Machine::current() {
        return machine.wall();
    }
    // For a clock before 1970 the largest stamp in the log decides.
    runtime::unix_millis()
}

/// Runs work on a thread that may block. A panic is an error.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    #[cfg(any(test, feature = "mutants"))]
    if let Some(machine) = Machine::current() {
        return Ok(machine.blocking(work).await);
    }
    runtime::spawn_blocking(work).await.map_err(io::Error::other)
}

/// Starts work of seconds on a thread with a lower priority.
pub fn in_background(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    #[cfg(any(test, feature = "mutants"))]
    if let Some(machine) = Machine::current() {
        machine.in_background(name, work);
        return Ok(());
    }
    let thread = std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        runtime::lower_priority();
        work();
    });
    thread.map(drop)
}

/// Returns a channel that connects when it is used.
pub fn channel(endpoint: &Endpoint, connector: tls::StreamConnector) -> Channel {
    #[cfg(any(test, feature = "mutants"))]
    if let Some(machine) = Machine::current() {
        return endpoint.connect_with_connector_lazy(machine.connector());
    }
    endpoint.connect_with_connector_lazy(connector)
}

/// A connection to a node that vanished is closed, and the next one resolves the name again. Fails if the address is
/// invalid.
pub fn endpoint(address: &str) -> Result<Endpoint, tonic::transport::Error> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?
        .connect_timeout(CONNECT_WAIT)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_keep_alive_interval(KEEP_ALIVE_EVERY)
        .keep_alive_timeout(KEEP_ALIVE_WAIT)
        .keep_alive_while_idle(true);
    Ok(endpoint)
}
