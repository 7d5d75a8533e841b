//! The link to a peer, or to the PBX of one domain: its addresses, its account, its health and its waiting requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use sip::remote::RemoteServer;
use sip::{Instant, Transport};

use super::login::Login;
use crate::values::jobs::{RemoteHealth, RemoteService};

#[derive(Debug, Default)]
pub(super) struct Link {
    pub remote: RemoteService,
    pub health: RemoteHealth,
    pub login: Login,
    /// The position of the address in use, and the name of its shared server.
    pub used: usize,
    pub server: Arc<str>,
    /// Earlier answers of the server say nothing about this link.
    pub tried_since: Instant,
    /// When the preferred address is tried, while another address is in use.
    pub next_return: Instant,
    /// The link has returned to the preferred address, which has served no subscription yet.
    pub is_returning: bool,
    /// The numbers of all subscriptions, and when those without an open transaction send their next request.
    pub subscriptions: BTreeSet<u64>,
    pub due: BTreeSet<(Instant, u64)>,
    /// The entries of `due` that go before the others.
    pub urgent: BTreeSet<(Instant, u64)>,
    /// The entries of `due` that are sent early while nothing else is due.
    pub spare: BTreeSet<(Instant, u64)>,
    pub open_transactions: usize,
    /// The link ends with its last subscription.
    pub is_removed: bool,
    /// The server has answered a SUBSCRIBE since the last failure. Many servers answer OPTIONS without checking the account.
    pub has_served: bool,
    /// No other link tests the account, so OPTIONS does while there is no subscription.
    pub needs_probe: bool,
    /// The address whose missing NOTIFY is the failure in `health`. A NOTIFY for another address must not clear that failure.
    pub lacks_notify_for: Option<String>,
}

/// The order of the requests at one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    /// Other groups wait for the result of this log-in.
    Login,
    Urgent,
    Due,
    Spare,
}

/// Open transactions of a link that is served. Otherwise one request at a time tests the account.
const MAX_OPEN: usize = 64;

impl Link {
    pub fn address(&self) -> Option<&RemoteServer> {
        self.remote.servers.get(self.used)
    }

    /// Returns the address in use, for operators.
    pub fn address_text(&self) -> String {
        self.address().map(|used| format!("{} over {}", used.address, used.transport)).unwrap_or_default()
    }

    /// Returns the name under which links share a server. A certificate that does not fit one host may fit another host.
    pub fn server_name(&self) -> Arc<str> {
        match self.address() {
            Some(used) if used.transport == Transport::Tls => {
                format!("{} as {}", used.address, used.host).into()
            }
            _ => self.address_text().into(),
        }
    }

    pub fn can_send(&self) -> bool {
        let max_open = if self.has_served { MAX_OPEN } else { 1 };
        self.open_transactions < max_open && !matches!(self.login, Login::Waiting { .. })
    }

    /// Returns the request that may be sent next: its priority, and its entry in `due`.
    pub fn next_request(&self, now: Instant) -> Option<(Priority, Instant, u64)> {
        if !self.can_send() {
            return None;
        }
        let is_due = |entry: &&(Instant, u64)| entry.0 <= now;
        let (priority, &(at, number)) = if let Some(entry) = self.urgent.first().filter(is_due) {
            (Priority::Urgent, entry)
        } else if let Some(entry) = self.due.first().filter(is_due) {
            (Priority::Due, entry)
        } else {
            (Priority::Spare, self.spare.first()?)
        };
        Some((if self.login == Login::Granted { Priority::Login } else { priority }, at, number))
    }

    pub fn remove_due(&mut self, at: Instant, number: u64) {
        self.due.remove(&(at, number));
        self.urgent.remove(&(at, number));
        self.spare.remove(&(at, number));
    }

    /// Forgets the failures.
    pub fn try_anew(&mut self, now: Instant) {
        self.tried_since = now;
        self.has_served = false;
        self.health.is_up = None;
        self.health.failure = None;
        self.lacks_notify_for = None;
    }

    /// Counts the last answer of the server to any link. This link may have no request, or wait long for its turn.
    pub fn follow_server(&mut self, answered_at: Option<Instant>) {
        let awaits_probe = self.needs_probe && self.health.wanted == 0;
        let awaits_login = matches!(self.login, Login::Waiting { .. } | Login::Granted | Login::Trying);
        if !awaits_probe && !awaits_login && answered_at.is_some_and(|at| at > self.tried_since) {
            self.set_up();
        }
    }

    pub fn set_up(&mut self) {
        if self.health.is_up.replace(true) != Some(true) {
            self.health.failure = None;
        }
    }

    pub fn set_missing_notify(&mut self, to: &str) {
        let failure =
            format!("no NOTIFY for {to}; check that it reaches the dispatcher's advertised address");
        self.health.failure = Some(failure);
        self.lacks_notify_for = Some(to.to_owned());
    }

    pub fn set_down(&mut self, failure: String, now: Instant) {
        self.try_anew(now);
        self.health.is_up = Some(false);
        self.health.failure = Some(failure);
    }
}
