//! Keeps the requests of a connector to the node that has the lease.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use tokio::time::sleep;

/// The interval at which suspended work checks the lease.
const LEASE_CHECK: Duration = Duration::from_millis(50);

/// Suspends `work` while there is no lease. A delivery has several steps (DNS, connection, login), and the process may have been
/// paused between two of them, so the lease is checked at each wake-up.
pub async fn with_lease<T>(has_lease: impl Fn() -> bool, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    loop {
        let step = poll_fn(|context| match has_lease() {
            true => work.as_mut().poll(context).map(Some),
            false => Poll::Ready(None),
        });
        match step.await {
            Some(result) => return result,
            None => sleep(LEASE_CHECK).await,
        }
    }
}
