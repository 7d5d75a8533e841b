//! The addresses that roles advertise for their host names.
//!
//! A name server may answer with an outdated address while it caches it. So a [`Connector`](crate::Connector) tries the
//! advertised address first. The certificate is verified against the host name in either case.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tokio::time::timeout;

/// Maps the `host:port` of a URI to the advertised `host:port`. Clones share the map.
#[derive(Clone, Default)]
pub struct Advertised(Arc<RwLock<BTreeMap<String, String>>>);

/// The delay before the host name is tried in parallel (RFC 8305 section 5).
const HEAD_START: Duration = Duration::from_millis(250);

impl Advertised {
    pub fn of(&self, name: &str) -> Option<String> {
        self.0.read().get(name).cloned()
    }

    /// Replaces all addresses. The caller limits their number.
    pub fn replace(&self, addresses: BTreeMap<String, String>) {
        let is_new = *self.0.read() != addresses;
        if is_new {
            *self.0.write() = addresses;
        }
    }
}

/// Returns the first connection that is established. The second attempt begins when the first one fails, or after
/// [`HEAD_START`].
pub(crate) async fn first_of<T>(
    first: impl Future<Output = io::Result<T>>,
    second: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let (mut first, mut second) = (std::pin::pin!(first), std::pin::pin!(second));
    match timeout(HEAD_START, &mut first).await {
        Ok(Ok(connection)) => return Ok(connection),
        Ok(Err(_)) => return second.await,
        Err(_) => {}
    }
    tokio::select! {
        done = &mut first => match done {
            Ok(connection) => Ok(connection),
            Err(_) => second.await,
        },
        done = &mut second => match done {
            Ok(connection) => Ok(connection),
            Err(error) => first.await.map_err(|_| error),
        },
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::time::{Instant, sleep};

    use super::*;

    async fn after(milliseconds: u64, result: io::Result<u8>) -> io::Result<u8> {
        sleep(Duration::from_millis(milliseconds)).await;
        result
    }

    fn failed() -> io::Result<u8> {
        Err(io::ErrorKind::ConnectionRefused.into())
    }

    #[tokio::test(start_paused = true)]
    async fn the_second_attempt_begins_when_the_first_fails_or_is_slow_and_the_faster_one_wins() {
        let started = Instant::now();
        assert_eq!(first_of(ready(Ok(1)), pending()).await.unwrap(), 1);
        assert_eq!(first_of(ready(failed()), ready(Ok(2))).await.unwrap(), 2);
        assert_eq!(started.elapsed(), Duration::ZERO);

        assert_eq!(first_of(pending(), ready(Ok(2))).await.unwrap(), 2);
        assert_eq!(started.elapsed(), HEAD_START);

        assert_eq!(first_of(after(300, Ok(1)), after(100, Ok(2))).await.unwrap(), 1);
        assert_eq!(first_of(after(300, failed()), after(100, Ok(2))).await.unwrap(), 2);
        assert_eq!(first_of(after(900, Ok(1)), after(100, failed())).await.unwrap(), 1);
        assert!(first_of(after(300, failed()), after(100, failed())).await.is_err());
    }
}
