//! One address at which a manager subscribes. All links that use the address share its pace, its tests and its loss, so a switch with
//! many domains gets no more requests than a switch with one domain.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use sip::Instant;

use super::CHECK;

#[derive(Debug, Default)]
pub(super) struct SharedServer {
    /// The names of the links that use it.
    pub links: BTreeSet<Arc<str>>,
    pub per_second: u32,
    /// The last final response since the server was lost. Without it one request at a time tests the server.
    pub answered_at: Option<Instant>,
    /// The subscription whose request the server has refused last, and when, unless the server has served a request since.
    pub refused: Option<(u64, Instant)>,
    /// The connection of each dispatcher to the server, as of its last response.
    pub connections: BTreeMap<SocketAddr, u64>,
    pub next_check: Instant,
    /// When the last refresh that got a 2xx was sent. A later dialog may have begun after a restart, and so cannot show that restart.
    pub refreshed_at: Option<Instant>,
    /// The last sign that dialogs or their NOTIFYs may be lost. A *pass* refreshes the dialogs that were confirmed before.
    pub doubted_at: Instant,
    pub needs_pass: bool,
    next_pass: Instant,
    received_at: Option<Instant>,
    /// The time up to which the allowance of requests is used.
    paced_until: Duration,
}

/// The allowance that does not expire, so that a late step keeps the rate.
const BURST: Duration = Duration::from_millis(200);
/// A server that has sent nothing for this time has missed a test. It is shorter than a transaction.
const IDLE_TIMEOUT: Duration = CHECK.saturating_mul(2);
/// Passes begin at least this far apart, and take at most one of so many requests that the server may get.
const PASS_EVERY: Duration = Duration::from_secs(5);
const PASS_SHARE: u32 = 4;

impl SharedServer {
    pub fn is_up(&self) -> bool {
        self.answered_at.is_some()
    }

    pub fn has_allowance(&self, now: Instant) -> bool {
        self.paced_until <= now - Instant(0)
    }

    pub fn use_allowance(&mut self, now: Instant) {
        let oldest = (now - Instant(0)).saturating_sub(BURST);
        self.paced_until = self.paced_until.max(oldest) + self.interval();
    }

    /// Sends nothing until this time, and then tests the server.
    pub fn pause_until(&mut self, until: Instant) {
        self.paced_until = until - Instant(0);
        self.next_check = until;
    }

    pub fn is_pass_due(&self, now: Instant) -> bool {
        self.needs_pass && self.next_pass <= now
    }

    pub fn begin_pass(&mut self, subscriptions: usize, now: Instant) {
        let requests = u32::try_from(subscriptions).unwrap_or(u32::MAX);
        let pause = self.interval().saturating_mul(requests).saturating_mul(PASS_SHARE);
        self.needs_pass = false;
        self.next_pass = now + pause.max(PASS_EVERY);
    }

    /// Asks for a pass.
    pub fn doubt(&mut self, now: Instant) {
        self.doubted_at = now;
        self.needs_pass = true;
    }

    /// Notes a message of the server. During a silence the server may have given up NOTIFYs, and their dialogs with them.
    pub fn note_message(&mut self, now: Instant) {
        if self.is_silent(now) {
            self.doubt(now);
        }
        self.received_at = Some(now);
    }

    pub fn is_silent(&self, now: Instant) -> bool {
        self.received_at.is_none_or(|at| at + IDLE_TIMEOUT <= now)
    }

    fn interval(&self) -> Duration {
        Duration::from_secs(1) / self.per_second.max(1)
    }
}
