//! A server at which a manager subscribes: its addresses, the pace of the requests, and whether it answers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use sip::Instant;
use sip::digest::ClientAccount;
use sip::remote::RemoteServer;

/// How to reach a PBX or another presence service.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Remote {
    /// Best first; the next is used when one is lost. Empty while no usable address is known.
    pub servers: Vec<RemoteServer>,
    /// The URI in From of the OPTIONS that test the server.
    pub from: String,
    /// Answers challenges. Without an account each watcher is asserted (RFC 3325).
    pub account: Option<ClientAccount>,
    /// The most new requests per second.
    pub per_second: u32,
}

/// The subscriptions of one group at a server, for operators.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RemoteHealth {
    /// Whether the server answers and accepts the account; `None` until that is known.
    pub is_up: Option<bool>,
    /// Why it is not up, or else the last refusal of a subscription.
    pub failure: Option<String>,
    /// The wanted subscriptions, and those among them for which the server has sent a NOTIFY.
    pub wanted: usize,
    pub active: usize,
}

/// Why all subscriptions at a server have ended.
pub(super) enum Loss {
    Unreachable(String),
    WrongAccount(String),
}

#[derive(Debug, Default)]
pub(super) struct Link {
    pub remote: Remote,
    pub health: RemoteHealth,
    /// The numbers of all subscriptions, and when those without an open transaction send their next request.
    pub subscriptions: BTreeSet<u64>,
    pub due: BTreeSet<(Instant, u64)>,
    pub open_transactions: usize,
    pub heard_at: Option<Instant>,
    /// The connection of each dispatcher to the server, as of its last response.
    pub connections: BTreeMap<SocketAddr, u64>,
    pub next_check: Instant,
    /// The link ends with its last subscription.
    pub is_removed: bool,
    /// When all subscriptions were last scheduled for a refresh.
    pub refreshed_all_at: Instant,
    /// The time up to which the allowance of requests is used.
    paced_until: Duration,
    losses: usize,
    wrong_accounts: u32,
}

/// Open transactions at a server that is up. Otherwise one request at a time tests it.
const MAX_OPEN: usize = 64;
/// The allowance that does not expire, so that a late step keeps the rate.
const BURST: Duration = Duration::from_millis(200);
const AFTER_LOSS: Duration = Duration::from_secs(2);
/// The pauses after a wrong password. PBXs often ban an address after five failed logins in ten minutes.
const AFTER_WRONG_ACCOUNT: [Duration; 3] =
    [Duration::from_secs(60), Duration::from_secs(180), Duration::from_secs(300)];

impl Link {
    /// Takes new settings. `used` is the position of the server to use.
    pub fn set_remote(&mut self, remote: Remote, used: usize) {
        (self.remote, self.losses) = (remote, used);
    }

    /// Forgets the failures, so that the server is tried at once.
    pub fn try_anew(&mut self) {
        (self.paced_until, self.next_check, self.wrong_accounts) = Default::default();
        (self.health.is_up, self.health.failure) = (None, None);
    }

    pub fn server(&self) -> Option<&RemoteServer> {
        self.remote.servers.get(self.losses % self.remote.servers.len().max(1))
    }

    /// Returns the subscription whose request is sent now, and uses up its allowance.
    pub fn take_due(&mut self, now: Instant) -> Option<u64> {
        let max_open = if self.health.is_up == Some(true) { MAX_OPEN } else { 1 };
        let since_start = now - Instant(0);
        self.due.first().filter(|(at, _)| {
            *at <= now && self.open_transactions < max_open && self.paced_until <= since_start
        })?;
        let interval = Duration::from_secs(1) / self.remote.per_second.max(1);
        self.paced_until = self.paced_until.max(since_start.saturating_sub(BURST)) + interval;
        self.due.pop_first().map(|(_, number)| number)
    }

    pub fn set_up(&mut self) {
        if self.health.is_up.replace(true) != Some(true) {
            (self.health.failure, self.wrong_accounts) = (None, 0);
        }
    }

    pub fn set_lost(&mut self, loss: Loss, now: Instant) {
        let (failure, pause) = match loss {
            Loss::Unreachable(failure) => {
                self.losses += 1;
                (failure, AFTER_LOSS)
            }
            Loss::WrongAccount(failure) => {
                self.wrong_accounts += 1;
                (
                    failure,
                    AFTER_WRONG_ACCOUNT[(self.wrong_accounts as usize).min(AFTER_WRONG_ACCOUNT.len()) - 1],
                )
            }
        };
        (self.health.is_up, self.health.failure) = (Some(false), Some(failure));
        (self.paced_until, self.next_check) = (now - Instant(0) + pause, now + pause);
    }
}
