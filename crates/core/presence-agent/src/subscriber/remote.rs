//! A server at which a manager subscribes: its addresses, the pace of the requests, and whether it answers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use sip::Instant;
use sip::remote::RemoteServer;

use super::CHECK;
use crate::values::jobs::{RemoteHealth, RemoteService};

/// Why all subscriptions at a server have ended.
pub(super) enum Loss {
    Unreachable(String),
    WrongAccount(String),
}

#[derive(Debug, Default)]
pub(super) struct Link {
    pub remote: RemoteService,
    pub health: RemoteHealth,
    /// The numbers of all subscriptions, and when those without an open transaction send their next request.
    pub subscriptions: BTreeSet<u64>,
    pub due: BTreeSet<(Instant, u64)>,
    /// The entries of `due` that are sent early while nothing else is due.
    pub spare: BTreeSet<(Instant, u64)>,
    pub open_transactions: usize,
    heard_at: Option<Instant>,
    /// The connection of each dispatcher to the server, as of its last response.
    pub connections: BTreeMap<SocketAddr, u64>,
    pub next_check: Instant,
    /// The link ends with its last subscription.
    pub is_removed: bool,
    /// The server has answered a SUBSCRIBE since it was last lost. Many servers answer OPTIONS without checking the account.
    pub has_served: bool,
    /// The last sign that dialogs or their NOTIFYs may be lost. A *pass* refreshes the dialogs that were confirmed before.
    pub doubted_at: Instant,
    pub needs_pass: bool,
    pub next_pass: Instant,
    /// The time up to which the allowance of requests is used.
    paced_until: Duration,
    losses: usize,
    wrong_accounts: u32,
}

/// Open transactions at a server that serves. Otherwise one request at a time tests the server and the account.
const MAX_OPEN: usize = 64;
/// The allowance that does not expire, so that a late step keeps the rate.
const BURST: Duration = Duration::from_millis(200);
const AFTER_LOSS: Duration = Duration::from_secs(2);
/// A server that has sent nothing for this time has missed a test. It is shorter than a transaction.
const IDLE_TIMEOUT: Duration = CHECK.saturating_mul(2);
/// Passes begin at least this far apart, and take at most one of so many requests that the server may get.
const PASS_EVERY: Duration = Duration::from_secs(5);
const PASS_SHARE: u32 = 4;
/// The pauses after a wrong password. PBXs often ban an address after five failed logins in ten minutes.
const AFTER_WRONG_ACCOUNT: [Duration; 3] =
    [Duration::from_secs(60), Duration::from_secs(180), Duration::from_secs(300)];

impl Link {
    /// Takes new settings. `used` is the position of the server to use.
    pub fn set_remote(&mut self, remote: RemoteService, used: usize) {
        (self.remote, self.losses) = (remote, used);
    }

    /// Forgets the failures, so that the server is tried at once.
    pub fn try_anew(&mut self) {
        (self.paced_until, self.next_check, self.wrong_accounts, self.has_served) = Default::default();
        (self.health.is_up, self.health.failure) = (None, None);
    }

    pub fn server(&self) -> Option<&RemoteServer> {
        self.remote.servers.get(self.losses % self.remote.servers.len().max(1))
    }

    /// Returns the subscription whose request is sent now, and uses up its allowance.
    pub fn take_due(&mut self, now: Instant) -> Option<u64> {
        let max_open = if self.has_served { MAX_OPEN } else { 1 };
        let since_start = now - Instant(0);
        let next = self.due.first().filter(|(at, _)| *at <= now).or(self.spare.first());
        let &(at, number) =
            next.filter(|_| self.open_transactions < max_open && self.paced_until <= since_start)?;

        self.paced_until = self.paced_until.max(since_start.saturating_sub(BURST)) + self.interval();
        self.remove_due(at, number);
        Some(number)
    }

    pub fn remove_due(&mut self, at: Instant, number: u64) {
        self.due.remove(&(at, number));
        self.spare.remove(&(at, number));
    }

    /// Returns whether a pass begins now.
    pub fn take_pass(&mut self, now: Instant) -> bool {
        let begins = self.needs_pass && self.next_pass <= now;
        if begins {
            let requests = u32::try_from(self.subscriptions.len()).unwrap_or(u32::MAX);
            let pause = self.interval().saturating_mul(requests).saturating_mul(PASS_SHARE);
            (self.needs_pass, self.next_pass) = (false, now + pause.max(PASS_EVERY));
        }
        begins
    }

    /// Asks for a pass.
    pub fn doubt(&mut self, now: Instant) {
        (self.doubted_at, self.needs_pass) = (now, true);
    }

    /// Notes a message of the server. During a silence the server may have given up NOTIFYs, and their dialogs with them.
    pub fn note_message(&mut self, now: Instant) {
        if self.is_silent(now) {
            self.doubt(now);
        }
        self.heard_at = Some(now);
    }

    pub fn is_silent(&self, now: Instant) -> bool {
        self.heard_at.is_none_or(|at| at + IDLE_TIMEOUT <= now)
    }

    /// Notes an answer that says nothing about the account, as to OPTIONS.
    pub fn set_up(&mut self) {
        if self.health.is_up.replace(true) != Some(true) {
            self.health.failure = None;
        }
    }

    /// Notes an answer to a SUBSCRIBE.
    pub fn set_serving(&mut self) {
        self.set_up();
        (self.has_served, self.wrong_accounts) = (true, 0);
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
        self.has_served = false;
    }

    fn interval(&self) -> Duration {
        Duration::from_secs(1) / self.remote.per_second.max(1)
    }
}
