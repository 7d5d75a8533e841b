//! Requests to the upstream: which server has each, and when to try the next (RFC 3263 4.3).
//!
//! The next server is tried if one cannot be reached, answers 503, or does not respond within [`ProxyTimings::server_timeout`]; the
//! failed server is tried last for [`ProxyTimings::retry_after_failure`]. Until the first response the request is retransmitted over UDP,
//! because its sender may use a connection. After that only its next hop is kept, for retransmissions, the CANCEL and the ACK.
//!
//! If no server responds, the sender gets no response either: 408 is not allowed for other methods than INVITE (RFC 4320), and an
//! INVITE ends by the caller's own timer. The sender gets a refusal if all servers failed, or if the whole upstream is silent
//! ([`Failover::refuse_waiting`]).
//!
//! Pure. After each call that changes something, the caller performs the outputs of [`Failover::poll_output`] until there are none;
//! it calls [`Failover::handle_timeout`] at the time that [`Failover::poll_timeout`] returns.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use sip::Instant;
use sip::transaction::{RETRANSMISSIONS, T1};

use super::servers::Targets;
use super::shares::{Cost, NoRoom, Shares};
use crate::branch::Key;
use crate::network::ServerAddress;
use crate::settings::{ProxyLimits, ProxyTimings};

pub struct Failover<R> {
    timings: ProxyTimings,
    /// Requests with a response whose next hop is kept. Beyond that the entry that ends first is removed.
    max_taken: usize,
    entries: BTreeMap<Key, Entry<R>>,
    /// Of requests without a response.
    timers: BTreeSet<(Instant, Key)>,
    /// Of requests with a response.
    endings: BTreeSet<(Instant, Key)>,
    shares: Shares,
    failed_until: BTreeMap<ServerAddress, Instant>,
    outputs: VecDeque<FailoverOutput<R>>,
    /// The requests that were removed since the last [`Self::take_ended`].
    ended: Vec<Key>,
}

/// What the caller must do.
#[derive(Debug, PartialEq)]
pub enum FailoverOutput<R> {
    /// Send to this server; call [`Failover::unsent`] if that fails.
    Send { key: Key, target: ServerAddress, attempt: u8, request: R },
    /// All servers failed: answer 503.
    Refuse { request: R },
    /// The request timed out without a response.
    GaveUp,
}

/// The server that has a request, and its position in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextHop {
    pub target: ServerAddress,
    pub attempt: u8,
}

/// A response of the upstream.
#[derive(Clone, Copy, Debug)]
pub struct Response {
    pub attempt: u8,
    pub status: u16,
    /// To an INVITE, which may have several final responses.
    pub is_call: bool,
}

/// How to handle a response.
#[derive(Debug, PartialEq, Eq)]
pub enum ResponseAction<R> {
    Pass,
    /// Do not forward it.
    Absorb,
    /// Do not forward it, but send an ACK to the server that refused the call.
    Acknowledge {
        request: R,
        next_hop: NextHop,
    },
}

struct Entry<R> {
    targets: Targets,
    at: usize,
    /// The last position that was tried.
    reached: usize,
    state: State<R>,
    /// The time in `timers` or `endings`.
    due: Instant,
}

enum State<R> {
    Tried {
        request: R,
        cost: Cost,
        silent_at: Instant,
        ends_at: Instant,
        pause: Duration,
    },
    /// If several servers were tried, a call keeps its request: another server may refuse it later and needs an ACK.
    Taken {
        answered: bool,
        kept: Option<(R, Cost)>,
        /// Time of the last retransmission.
        repeated: Option<Instant>,
    },
    /// Answered 504 because the upstream is silent; a retransmission gets the same response. Later responses are not forwarded.
    Refused,
}

/// Faster retransmissions are not forwarded; a correct sender waits at least T1, which is 500 ms.
const BETWEEN_REPEATS: Duration = Duration::from_millis(200);
/// Failed servers remembered at most; a [`super::servers::ServerList`] has fewer.
const MAX_FAILED_SERVERS: usize = 64;

impl<R: Clone> Failover<R> {
    pub fn new(limits: &ProxyLimits, timings: ProxyTimings) -> Failover<R> {
        Failover {
            timings,
            max_taken: limits.relayed_ways,
            entries: BTreeMap::new(),
            timers: BTreeSet::new(),
            endings: BTreeSet::new(),
            shares: Shares::new(limits.relayed, limits.relayed_bytes, limits.relayed_per_source),
            failed_until: BTreeMap::new(),
            outputs: VecDeque::new(),
            ended: Vec::new(),
        }
    }

    pub fn set_max_of_source(&mut self, requests: usize) {
        self.shares.set_max_of_source(requests);
    }

    /// Adds a request and sends it to the first of these servers. A retransmission goes to the server that responded; without a
    /// response it is ignored, because this proxy retransmits itself.
    pub fn admit(
        &mut self,
        key: Key,
        request: R,
        cost: Cost,
        targets: Targets,
        now: Instant,
    ) -> Result<(), NoRoom> {
        if let Some(entry) = self.entries.get_mut(&key) {
            if let State::Refused = entry.state {
                self.outputs.push_back(FailoverOutput::Refuse { request });
            } else if let State::Taken { answered, repeated, .. } = &mut entry.state {
                if repeated.is_some_and(|before| now < before + BETWEEN_REPEATS) {
                    return Ok(());
                }
                *repeated = Some(now);
                // The response was lost, so the next one is forwarded.
                *answered = false;
                let NextHop { target, attempt } = entry.next_hop();
                self.outputs.push_back(FailoverOutput::Send { key, target, attempt, request });
            }
            return Ok(());
        }
        // An entry that made the servers unnecessary may have been removed since.
        if targets.is_empty() {
            return Err(NoRoom::Total);
        }
        self.shares.take(cost)?;
        let ends_at = now + self.timings.give_up;
        let state = State::Tried { request, cost, silent_at: now, ends_at, pause: T1 };
        self.timers.insert((now, key));
        self.entries.insert(key, Entry { targets, at: 0, reached: 0, state, due: now });
        self.attempt(key, 0, now);
        Ok(())
    }

    /// Returns the server that has this request.
    pub fn next_hop(&self, key: Key) -> Option<NextHop> {
        self.entries.get(&key).map(Entry::next_hop)
    }

    /// Moves failed servers to the end.
    pub fn ranked(&self, mut targets: Targets, now: Instant) -> Targets {
        targets.sort_by_key(|target| self.failed_until.get(target).is_some_and(|until| now < *until));
        targets
    }

    /// The sender cancelled the request: no further server is tried.
    pub fn cancelled(&mut self, key: Key) {
        if let Some(entry) = self.entries.get_mut(&key) {
            entry.targets.truncate(entry.at + 1);
        }
    }

    pub fn handle_response(&mut self, key: Key, response: Response, now: Instant) -> ResponseAction<R> {
        let Some(entry) = self.entries.get_mut(&key) else { return ResponseAction::Pass };
        let is_current = usize::from(response.attempt) == entry.at;
        let by = entry.targets.get(usize::from(response.attempt)).copied();
        let is_refused = response.status == 503;
        let is_final = response.status >= 200;
        let action = match entry.state {
            State::Tried { .. } if is_refused && is_current && entry.at + 1 < entry.targets.len() => {
                let (next, action) = (entry.at + 1, entry.absorb(response));
                self.mark_failed(by, now);
                self.attempt(key, next, now);
                return action;
            }
            // A call that was accepted must be forwarded all the same.
            State::Refused if response.is_call && (200..300).contains(&response.status) => {
                ResponseAction::Pass
            }
            State::Refused => ResponseAction::Absorb,
            _ if is_refused && !is_current => entry.absorb(response),
            // Another server has responded since.
            State::Taken { .. } if response.status >= 300 && !is_current => entry.absorb(response),
            State::Taken { answered: true, .. } if is_final && !response.is_call => ResponseAction::Absorb,
            State::Taken { .. } => {
                self.settle(key, response, now);
                ResponseAction::Pass
            }
            State::Tried { .. } => {
                // The first server that responds gets everything that follows.
                entry.at = usize::from(response.attempt).min(entry.targets.len() - 1);
                self.settle(key, response, now);
                ResponseAction::Pass
            }
        };
        match by {
            Some(by) if !is_refused => drop(self.failed_until.remove(&by)),
            by if is_current => self.mark_failed(by, now),
            _ => {}
        }
        action
    }

    /// A server cannot be reached: its unanswered requests go to the next server, and it is tried last.
    pub fn failed(&mut self, target: ServerAddress, now: Instant) {
        self.mark_failed(Some(target), now);
        self.lost(target, now);
    }

    /// The connection to a server broke: its unanswered requests go to the next server. The server may only have closed an idle
    /// connection.
    pub fn lost(&mut self, target: ServerAddress, now: Instant) {
        let concerned =
            self.entries.iter().filter(|(_, entry)| entry.is_tried() && entry.next_hop().target == target);
        for key in concerned.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.unsent(key, now);
        }
    }

    /// The request could not be sent to the server of an output.
    pub fn unsent(&mut self, key: Key, now: Instant) {
        let Some(entry) = self.entries.get(&key).filter(|entry| entry.is_tried()) else { return };
        let next = entry.at + 1;
        if next < entry.targets.len() {
            self.attempt(key, next, now);
        } else if let Some(State::Tried { request, .. }) = self.remove(key) {
            self.outputs.push_back(FailoverOutput::Refuse { request });
        }
    }

    /// The upstream has been silent since `silent_since`: refuses the requests that have waited for `max_wait` since then.
    pub fn refuse_waiting(&mut self, silent_since: Instant, max_wait: Duration, now: Instant) {
        let give_up = self.timings.give_up;
        let waited = |entry: &Entry<R>| match &entry.state {
            // `ends_at` is `give_up` after the request was added.
            State::Tried { ends_at, .. } => {
                now + give_up >= *ends_at + max_wait && now >= silent_since + max_wait
            }
            _ => false,
        };
        let concerned = self.timers.iter().filter(|(_, key)| self.entries.get(key).is_some_and(waited));
        for key in concerned.map(|(_, key)| *key).collect::<Vec<_>>() {
            let Some(entry) = self.entries.get_mut(&key) else { continue };
            let State::Tried { request, cost, .. } = std::mem::replace(&mut entry.state, State::Refused)
            else {
                continue;
            };
            self.timers.remove(&(entry.due, key));
            self.shares.give_back(cost);
            self.outputs.push_back(FailoverOutput::Refuse { request });
            self.end_later(key, give_up, now);
        }
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        while let Some((due, key)) = self.endings.first().copied().filter(|(due, _)| *due <= now) {
            self.endings.remove(&(due, key));
            self.remove(key);
        }
        while let Some((_, key)) = self.timers.first().copied().filter(|(due, _)| *due <= now) {
            self.wake(key, now);
        }
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        // An ending only frees memory, so the endings of a second share a wake-up.
        let ending = self.endings.first().map(|(due, _)| due.rounded_up(Duration::from_secs(1)));
        self.timers.first().map(|(due, _)| *due).into_iter().chain(ending).min()
    }

    pub fn poll_output(&mut self) -> Option<FailoverOutput<R>> {
        self.outputs.pop_front()
    }

    /// Returns the requests that have lost their next hop since the last call.
    pub fn take_ended(&mut self) -> impl Iterator<Item = Key> {
        self.ended.drain(..)
    }

    /// Returns the number of requests without a response.
    pub fn unanswered(&self) -> usize {
        self.timers.len()
    }

    /// Returns the requests without a response that were added at these times.
    pub fn unanswered_from(&self, arrivals: Range<Instant>) -> impl Iterator<Item = &R> {
        let ends = arrivals.start + self.timings.give_up..arrivals.end + self.timings.give_up;
        self.timers.iter().filter_map(move |(_, key)| match &self.entries.get(key)?.state {
            State::Tried { request, ends_at, .. } if ends.contains(ends_at) => Some(request),
            _ => None,
        })
    }

    fn wake(&mut self, key: Key, now: Instant) {
        let Some(entry) = self.entries.get(&key) else { return };
        let State::Tried { silent_at, ends_at, .. } = &entry.state else { return };
        let (is_over, is_silent) = (now >= *ends_at, now >= *silent_at);
        let (at, target) = (entry.at, entry.next_hop().target);
        if is_over {
            self.remove(key);
            self.outputs.push_back(FailoverOutput::GaveUp);
        } else if is_silent && at + 1 < entry.targets.len() {
            self.mark_failed(Some(target), now);
            self.attempt(key, at + 1, now);
        } else {
            self.repeat(key, now);
        }
    }

    /// Sends the request to the server at this position.
    fn attempt(&mut self, key: Key, at: usize, now: Instant) {
        let server_timeout = self.timings.server_timeout;
        let Some(entry) = self.entries.get_mut(&key) else { return };
        entry.at = at;
        entry.reached = entry.reached.max(at);
        if let State::Tried { silent_at, pause, .. } = &mut entry.state {
            *silent_at = now + server_timeout;
            *pause = T1;
        }
        self.repeat(key, now);
    }

    /// Sends the request over UDP, or over a connection the first time, and sets the timer.
    fn repeat(&mut self, key: Key, now: Instant) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        let NextHop { target, attempt } = entry.next_hop();
        let is_last = entry.at + 1 >= entry.targets.len();
        let State::Tried { request, silent_at, ends_at, pause, .. } = &mut entry.state else { return };
        if !target.transport.reliable() || *pause == T1 {
            let request = request.clone();
            self.outputs.push_back(FailoverOutput::Send { key, target, attempt, request });
        }
        let mut due = (now + *pause).min(*ends_at);
        if !is_last {
            due = due.min(*silent_at);
        }
        *pause = RETRANSMISSIONS.after(*pause);
        self.timers.remove(&(entry.due, key));
        entry.due = due;
        self.timers.insert((due, key));
    }

    /// Keeps only the next hop of a request that got a response.
    fn settle(&mut self, key: Key, response: Response, now: Instant) {
        let is_final = response.status >= 200;
        let life = if is_final { self.timings.give_up } else { self.timings.ringing };
        let Some(entry) = self.entries.get_mut(&key) else { return };
        let before = (entry.due, key);
        let empty = State::Taken { answered: is_final, kept: None, repeated: None };
        entry.state = match std::mem::replace(&mut entry.state, empty) {
            State::Tried { request, cost, .. } => {
                self.timers.remove(&before);
                let may_refuse_yet = response.is_call && entry.reached > 0;
                if !may_refuse_yet {
                    self.shares.give_back(cost);
                }
                let kept = may_refuse_yet.then_some((request, cost));
                State::Taken { answered: is_final, kept, repeated: None }
            }
            State::Taken { answered, kept, repeated } => {
                self.endings.remove(&before);
                State::Taken { answered: answered | is_final, kept, repeated }
            }
            State::Refused => {
                self.endings.remove(&before);
                State::Refused
            }
        };
        self.end_later(key, life, now);
    }

    /// Removes the request after `life`, or earlier if there are too many.
    fn end_later(&mut self, key: Key, life: Duration, now: Instant) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        entry.due = now + life;
        self.endings.insert((entry.due, key));
        if self.endings.len() > self.max_taken
            && let Some((_, oldest)) = self.endings.pop_first()
        {
            self.remove(oldest);
        }
    }

    fn mark_failed(&mut self, target: Option<ServerAddress>, now: Instant) {
        let Some(target) = target else { return };
        self.failed_until.retain(|_, until| now < *until);
        if self.failed_until.len() < MAX_FAILED_SERVERS {
            self.failed_until.insert(target, now + self.timings.retry_after_failure);
        }
    }

    fn remove(&mut self, key: Key) -> Option<State<R>> {
        let entry = self.entries.remove(&key)?;
        self.ended.push(key);
        self.timers.remove(&(entry.due, key));
        if let State::Tried { cost, .. } | State::Taken { kept: Some((_, cost)), .. } = &entry.state {
            self.shares.give_back(*cost);
        }
        Some(entry.state)
    }
}

impl<R: Clone> Entry<R> {
    /// Returns how to handle a response that is not for the phone.
    fn absorb(&self, response: Response) -> ResponseAction<R> {
        let (State::Tried { request, .. } | State::Taken { kept: Some((request, _)), .. }) = &self.state
        else {
            return ResponseAction::Absorb;
        };
        match self.targets.get(usize::from(response.attempt)) {
            Some(target) if response.is_call && response.status >= 300 => ResponseAction::Acknowledge {
                request: request.clone(),
                next_hop: NextHop { target: *target, attempt: response.attempt },
            },
            _ => ResponseAction::Absorb,
        }
    }

    fn is_tried(&self) -> bool {
        matches!(self.state, State::Tried { .. })
    }

    fn next_hop(&self) -> NextHop {
        NextHop { target: self.targets[self.at], attempt: u8::try_from(self.at).unwrap_or(u8::MAX) }
    }
}

#[cfg(test)]
mod tests;
