//! Runs a connector: receives states, sends requests, and waits.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use sip::Instant;
use tls::LogLimit;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant as Clock, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use crate::connector::Connector;
use crate::deliveries::{Deliveries, DeliveriesFull, Delivery, DeliveryResult};
use crate::lease::with_lease;
use crate::metrics::Published;
use crate::state::ReportedState;

/// By connector and reason.
static REFUSALS: LogLimit<(String, String)> = LogLimit::new();

/// Delivers states until `shutdown` is cancelled. No request is in progress afterwards, so another node can continue.
///
/// While too many presentities wait, no state is received, so that the sender of `states` notices the limit. No request
/// begins or continues unless `has_lease` returns true: another node may be reporting newer states.
pub async fn run(
    connector: Connector,
    mut states: mpsc::Receiver<ReportedState>,
    has_lease: impl Fn() -> bool + Clone + Send + Sync + 'static,
    shutdown: CancellationToken,
) {
    let start = Clock::now();
    let began = (connector.clock)().as_millisecond().unsigned_abs();
    // Descriptions contain such times, so they begin in 1970. The clock may be set meanwhile.
    let now = || Instant(began + u64::try_from(start.elapsed().as_millis()).unwrap_or_default());
    let connector = Arc::new(connector);
    let mut deliveries = Deliveries::new(connector.rules().clone());
    let mut requests = JoinSet::new();
    let mut published = Published::new(connector.label());
    let (mut next, mut is_open, mut is_available, mut is_refused) = (None, true, true, false);
    loop {
        if let Some(state) = next.take() {
            next = deliveries.handle_state(state, now()).err().map(|DeliveriesFull(state)| *state);
        }
        while let Some(delivery) = deliveries.poll_due(now()) {
            requests.spawn(with_lease(has_lease.clone(), deliver(connector.clone(), delivery)));
        }
        let description = deliveries.describe(now());
        published.update(deliveries.counts(), &description);
        if is_available != description.paused.is_none() {
            is_available = !is_available;
            match is_available {
                true => {
                    info!(connector = connector.name(), %description, "The other system is available again")
                }
                false => warn!(connector = connector.name(), %description, "Another system is unavailable"),
            }
        }
        if is_refused != description.is_refused {
            is_refused = !is_refused;
            match is_refused {
                true => {
                    warn!(connector = connector.name(), %description, "Another system refuses all states")
                }
                false => {
                    info!(connector = connector.name(), %description, "The other system accepts states again")
                }
            }
        }
        connector.describe(|| description);

        let timeout =
            deliveries.poll_timeout().map(|at| start + Duration::from_millis(at.0.saturating_sub(began)));
        tokio::select! {
            () = shutdown.cancelled() => break,
            Some(Ok((delivery, result))) = requests.join_next() => {
                deliveries.handle_result(&delivery, result, now());
            }
            state = states.recv(), if is_open && next.is_none() => match state {
                Some(state) => next = Some(state),
                None => is_open = false,
            },
            () = sleep_until(timeout.unwrap_or(start)), if timeout.is_some() => {}
        }
    }
    requests.shutdown().await;
}

async fn deliver(connector: Arc<Connector>, delivery: Delivery) -> (Delivery, DeliveryResult) {
    // A state that causes a panic must not be repeated, nor occupy its place for ever.
    let result = AssertUnwindSafe(connector.deliver(&delivery)).catch_unwind().await;
    let result =
        result.unwrap_or_else(|_| DeliveryResult::Rejected { reason: "a fault of this program".into() });
    if let DeliveryResult::Rejected { reason } | DeliveryResult::Refused { reason, .. } = &result {
        debug!(
            connector = connector.name(),
            presentity = delivery.state().presentity,
            reason,
            "A state was refused"
        );
        if REFUSALS.admits((connector.name().to_owned(), reason.clone())) {
            warn!(connector = connector.name(), reason, "Another system refuses states of presentities");
        }
    }
    (delivery, result)
}
