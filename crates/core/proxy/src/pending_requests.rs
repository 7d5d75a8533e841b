//! The requests that wait for a response of a manager: which manager has each, when to try another, and when to give up.
//!
//! A 503 says that nothing was stored. So **the sender gets 503 only if each copy that went to a manager has come back with 503, and
//! after that no copy goes to a manager.** A manager's 503 counts for one copy only: during a split, a move or an overload, two copies take
//! different ways even within one manager. Any other request is retried, with growing pauses, until its sender has given up. Retries are
//! harmless, because managers repeat their first response.
//!
//! If a manager refuses and still answers pings with 200, it is overloaded, and the sender soon gets 503. If no manager serves, as
//! while the last one is replaced, a request waits for the first that does; after [`ProxyTimings::max_wait_for_manager`] the sender gets 503.
//!
//! A manager sends 100 while a request waits for its turn at billing. The request then stays with that manager, because the others would
//! wait in the same queue. For the same reason it stays with a live manager while the responses to other requests take as long
//! ([`response_time`]).
//!
//! The rule outlasts the pending request: its key is kept while its sender may retransmit it ([`answered`]).
//!
//! Pure. After each call that changes something, the caller calls [`PendingRequests::send_queued`], and performs the outputs of
//! [`PendingRequests::poll_output`] until there are none; it calls [`PendingRequests::handle_timeout`] at the time that
//! [`PendingRequests::poll_timeout`] returns.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use sip::Instant;

use crate::branch::Key;
use crate::managers::{ManagerHealths, ManagerId, Order};
use crate::settings::{ProxyLimits, ProxyTimings};

mod answered;
mod burst_queue;
mod pending_request;
mod response_time;

use answered::Answered;
pub use burst_queue::{BurstMethod, BurstRequest, DomainHash};
use burst_queue::{BurstQueue, MAX_TURNS, TurnEnd};
use pending_request::PendingRequest;
pub use pending_request::Relayed;
use response_time::ResponseTime;

/// The requests that wait for a manager, each with its timer.
pub struct PendingRequests {
    limits: ProxyLimits,
    /// The highest limits since the start, for requests and for bytes. A lowered limit removes no request.
    widest_window: (usize, usize),
    timings: ProxyTimings,
    entries: BTreeMap<Key, PendingRequest>,
    queue: BurstQueue,
    response_time: ResponseTime,
    /// The requests that got another final response than 503, or none. A retransmission of such a request never gets 503.
    answered: Answered,
    /// The requests that got 503. A retransmission of such a request gets 503 again (RFC 3261 section 17.2.2).
    refused: Answered,
    bytes: usize,
    admitted: u64,
    timers: BTreeSet<(Instant, Key)>,
    outputs: VecDeque<RequestAction>,
}

/// What the caller must do.
#[derive(Debug, PartialEq)]
pub enum RequestAction {
    /// Send to this manager; call [`PendingRequests::unsent`] if that fails.
    Send { key: Key, manager: ManagerId, request: Bytes, retry: bool },
    /// Every manager refused: answer 503, with the Warning of a manager.
    Refuse { request: Bytes, warning: Option<Box<str>> },
    /// The request timed out without a response.
    GaveUp { request: Bytes },
}

/// A tenth of the room is reserved for requests within dialogs. Otherwise a flood of new requests would keep refreshes out, and existing
/// subscriptions would expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestPriority {
    InDialog,
    /// Only the first manager of the order knows the dialog, and the 481 of another would end it. So the request stays with that manager,
    /// whatever its health, until the manager refuses the request or its connection breaks.
    InLocalDialog,
    New,
    /// Waits for its turn in a burst, while all other requests pass.
    InTurn(BurstRequest),
}

/// There is no room for the request; see [`PendingRequests::try_refuse`].
#[derive(Debug, PartialEq, thiserror::Error)]
#[error("too many requests are pending")]
pub struct TooManyRequests;

impl PendingRequests {
    pub fn new(limits: &ProxyLimits, timings: &ProxyTimings) -> PendingRequests {
        // Pauses of 0 would repeat rounds without end.
        let at_least = |wait: Duration| wait.max(Duration::from_millis(1));
        let manager_timeout = at_least(timings.manager_timeout);
        let pause = at_least(timings.pause);
        PendingRequests {
            limits: *limits,
            widest_window: (limits.window, limits.window_bytes),
            timings: ProxyTimings { manager_timeout, pause, ..*timings },
            entries: BTreeMap::new(),
            queue: BurstQueue::default(),
            response_time: ResponseTime::default(),
            answered: Answered::new(limits.answered, timings.give_up),
            refused: Answered::new(limits.answered, timings.give_up),
            bytes: 0,
            admitted: 0,
            timers: BTreeSet::new(),
            outputs: VecDeque::new(),
        }
    }

    /// Adds a request and sends it to the best manager. A retransmission goes to the manager that has the request, or to the next
    /// if that one is down; but see [`RequestPriority::InLocalDialog`].
    pub fn admit(
        &mut self,
        key: Key,
        request: Bytes,
        order: Order,
        priority: RequestPriority,
        healths: &ManagerHealths,
        now: Instant,
    ) -> Result<(), TooManyRequests> {
        let is_full = self.is_full_for(priority, request.len());
        match self.entries.entry(key) {
            Entry::Occupied(mut entry) => match entry.get_mut().repeat(healths) {
                Some((manager, request)) => {
                    self.outputs.push_back(RequestAction::Send { key, manager, request, retry: true });
                }
                None => self.advance(key, healths, now),
            },
            Entry::Vacant(_) if is_full => return Err(TooManyRequests),
            Entry::Vacant(vacant) => {
                self.bytes += request.len();
                self.admitted += 1;
                let answered = self.answered.holds(key, now);
                let mut entry = PendingRequest::new(key, request, self.admitted, order, answered, now);
                entry.stays_with_first = priority == RequestPriority::InLocalDialog;
                // If only the response was lost, the sender has no time for a second wait.
                if let RequestPriority::InTurn(burst) = priority
                    && !answered
                {
                    entry.is_queued = true;
                    self.queue.push(key, entry.request.len(), burst, now);
                }
                vacant.insert(entry);
                self.advance(key, healths, now);
            }
        }
        Ok(())
    }

    /// Sends the requests whose turn has come.
    pub fn send_queued(&mut self, healths: &ManagerHealths, now: Instant) {
        while let Some((key, domain)) = self.queue.pop(now) {
            // The late response to an earlier copy may have ended the request.
            let Some(entry) = self.entries.get_mut(&key).filter(|entry| entry.is_queued) else { continue };
            entry.is_queued = false;
            // The wait for a manager counts from here. Otherwise a short election would refuse the whole queue.
            entry.tried_since = now;
            self.queue.begin_turn(key, domain);
            self.advance(key, healths, now);
        }
    }

    /// Holds the bursts back for a moment, because the dispatcher lacks the CPU time for their responses and NOTIFYs.
    pub fn hold_bursts(&mut self, now: Instant) {
        self.queue.hold(now);
    }

    /// Returns whether more requests of a domain wait than the managers take at a time. A further request would only wait too.
    pub fn has_long_queue(&self, domain: DomainHash) -> bool {
        self.queue.len_of(domain) > MAX_TURNS
    }

    /// Returns the number of requests that wait for their turn.
    pub fn queued(&self) -> usize {
        self.queue.len()
    }

    /// Returns the number of SUBSCRIBEs among them.
    pub fn queued_subscribes(&self) -> usize {
        self.queue.subscribes()
    }

    /// Returns whether the request waits for its turn.
    pub fn is_queued(&self, key: Key) -> bool {
        self.entries.get(&key).is_some_and(|entry| entry.is_queued)
    }

    /// Returns whether the request is pending.
    pub fn holds(&self, key: Key) -> bool {
        self.entries.contains_key(&key)
    }

    /// Returns whether the request got 503. It must then not be admitted.
    pub fn was_refused(&mut self, key: Key, now: Instant) -> bool {
        self.refused.holds(key, now)
    }

    /// Records the 503 for a request that is not admitted. Returns false if an earlier copy may be stored; the sender then gets no response.
    pub fn try_refuse(&mut self, key: Key, now: Instant) -> bool {
        if self.holds(key) || self.answered.holds(key, now) {
            return false;
        }
        self.refused.add(key, now);
        true
    }

    /// Keeps a pending request as its phone sent it, because a manager may send it onward.
    pub fn keep_original(&mut self, key: Key, original: Relayed) {
        if let Some(entry) = self.entries.get_mut(&key) {
            entry.original = Some(Box::new(original));
        }
    }

    pub fn take_original(&mut self, key: Key) -> Option<Box<Relayed>> {
        self.entries.get_mut(&key)?.original.take()
    }

    /// Sends a request again after a pause, unless the request is `max_age` old. Returns whether the request waits. A request is postponed
    /// while its vouch may be on the way. Such requests are not authenticated, so they wait only while half of the room is free; otherwise
    /// any sender could fill the room with them.
    pub fn postpone(&mut self, key: Key, max_age: Duration, now: Instant) -> bool {
        // A long queue leaves them a little room too, because it is long just when all phones wait for their vouches.
        let room = |window: usize, queued: usize| (window / 2).max(queued + window / 20);
        if self.entries.len() > room(self.limits.window, self.queue.len())
            || self.bytes > room(self.limits.window_bytes, self.queue.bytes())
        {
            return false;
        }
        let Some(entry) = self.entries.get_mut(&key) else { return false };
        let Some(pause) = entry.postpone(max_age, now) else { return false };
        self.queue.end_turn(key, TurnEnd::Answered);
        self.timers.remove(&(entry.due, key));
        entry.due = now + pause;
        self.timers.insert((entry.due, key));
        true
    }

    /// Records how long a manager has taken for its final response. Call it before [`Self::answered`].
    pub fn time_response(&mut self, key: Key, manager: ManagerId, now: Instant) {
        let Some(entry) = self.entries.get(&key) else { return };
        // The queue at billing delays no other kind of request.
        if entry.first_manager == Some(manager) && !entry.has_waited_for_billing {
            self.response_time.record(now - entry.tried_since, now);
        }
    }

    /// Removes a request that got its final response. Returns whether it was pending.
    pub fn answered(&mut self, key: Key, now: Instant) -> bool {
        self.answered.add(key, now);
        self.queue.end_turn(key, TurnEnd::Answered);
        self.remove(key).is_some()
    }

    /// Returns how many keys of answered requests were removed early since the last call.
    pub fn take_evictions(&mut self) -> u64 {
        self.answered.take_evictions() + self.refused.take_evictions()
    }

    /// Returns whether the request was last sent with this branch.
    pub fn is_latest(&self, key: Key, branch: &str) -> bool {
        self.entries.get(&key).is_some_and(|entry| entry.has_branch(branch))
    }

    /// Gives a manager, which has sent 100 because the request waits for billing, another [`ProxyTimings::manager_timeout`].
    pub fn waits_for_billing(&mut self, key: Key, manager: ManagerId, now: Instant) {
        let Some(entry) = self.entries.get_mut(&key).filter(|entry| entry.awaits(manager)) else { return };
        entry.has_waited_for_billing = true;
        self.timers.remove(&(entry.due, key));
        entry.due = entry.due.max((now + self.timings.manager_timeout).min(entry.gives_up_at(&self.timings)));
        self.timers.insert((entry.due, key));
    }

    /// Keeps the Warning of a manager's 503 for the sender.
    pub fn keep_warning(&mut self, key: Key, warning: &str) {
        if let Some(entry) = self.entries.get_mut(&key) {
            entry.warning = Some(warning.into());
        }
    }

    /// Records that the manager answered 503 to the latest branch, and so has not processed the request.
    pub fn refused(&mut self, key: Key, manager: ManagerId, healths: &ManagerHealths, now: Instant) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        let had_request = entry.record_refusal(manager);
        // At the next manager the request would wait as long again, and its sender would give up before the 503.
        if entry.has_waited_for_billing && now - entry.tried_since >= self.timings.give_up / 2 {
            if entry.is_refused() {
                self.refuse(key, now);
            }
            return;
        }
        // The late 503 of an earlier manager must not move the request away from the manager that has it. But if the request only waits,
        // and this was the last copy without a response, then it is known to be unprocessed and need not wait out its pause.
        if had_request || (entry.is_waiting() && entry.is_refused()) {
            self.advance(key, healths, now);
        }
    }

    /// Records a 503 to an older branch. The request stays with its manager, which may still process the newer copy.
    pub fn refused_earlier(&mut self, key: Key, healths: &ManagerHealths, now: Instant) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        entry.close_copy();
        if entry.is_waiting() && entry.is_refused() {
            self.advance(key, healths, now);
        }
    }

    /// Tries the next manager, because the request could not be sent to the manager of an output.
    pub fn unsent(&mut self, key: Key, manager: ManagerId, healths: &ManagerHealths, now: Instant) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        if entry.undo_send(manager) {
            self.advance(key, healths, now);
        }
    }

    /// Sends the requests of a manager to other managers, because its connection broke.
    pub fn lost(&mut self, manager: ManagerId, healths: &ManagerHealths, now: Instant) {
        // The others now take over the subscriptions of this manager. A failed attempt to connect finds no request, and must not slow a
        // burst down for as long as the manager is gone.
        if self.entries.values().any(|entry| entry.awaits(manager)) {
            self.queue.slow_down();
        }
        self.advance_all(|entry| entry.record_lost_connection(manager), healths, now);
    }

    /// Sends the waiting requests to a manager that has begun to serve.
    pub fn serving(&mut self, manager: ManagerId, healths: &ManagerHealths, now: Instant) {
        self.advance_all(|entry| entry.reopen_for(manager), healths, now);
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        let due = self.timers.first().map(|(due, _)| *due);
        [due, self.queue.first_deadline()].into_iter().flatten().min()
    }

    pub fn handle_timeout(&mut self, healths: &ManagerHealths, now: Instant) {
        while let Some(key) = self.queue.pop_overdue(now) {
            if self.is_queued(key) {
                self.refuse(key, now);
            }
        }
        while let Some((due, key)) = self.timers.first().copied() {
            if due > now {
                return;
            }
            self.timers.pop_first();
            // The timer of a request that all managers have refused is only its pause before the 503.
            let is_refused = self.entries.get(&key).is_some_and(PendingRequest::is_refused);
            self.queue.end_turn(key, if is_refused { TurnEnd::Refused } else { TurnEnd::TimedOut });
            match self.entries.get_mut(&key) {
                Some(entry) if entry.gives_up_at(&self.timings) <= now => self.give_up(key, now),
                Some(entry)
                    if entry.is_at_live_manager(healths)
                        && self.response_time.is_usual(now - entry.tried_since, now) =>
                {
                    self.set_timer(key, self.timings.manager_timeout, now)
                }
                Some(entry) => {
                    entry.begin_round();
                    self.advance(key, healths, now);
                }
                None => {}
            }
        }
    }

    pub fn poll_output(&mut self) -> Option<RequestAction> {
        self.outputs.pop_front()
    }

    /// Returns the pending requests that have arrived within these times. Reads all pending requests.
    pub fn arrived_within(&self, times: Range<Instant>) -> impl Iterator<Item = &Bytes> {
        let entries = self.entries.values().filter(move |entry| times.contains(&entry.arrived_at));
        entries.map(|entry| &entry.request)
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn set_window(&mut self, requests: usize, bytes: usize) {
        self.limits.window = requests;
        self.limits.window_bytes = bytes;
        self.widest_window = (self.widest_window.0.max(requests), self.widest_window.1.max(bytes));
    }

    fn is_full_for(&self, priority: RequestPriority, length: usize) -> bool {
        let (requests, bytes) = match priority {
            RequestPriority::InDialog | RequestPriority::InLocalDialog => {
                (self.limits.window, self.limits.window_bytes)
            }
            // Leave room for the keys of other domains beside the long queue of one domain.
            RequestPriority::InTurn(BurstRequest { method: BurstMethod::Subscribe, domain, .. })
                if self.queued() > 0 && self.queue.len_of(domain) < self.limits.window / 100 =>
            {
                (self.limits.window / 20 * 17, self.limits.window_bytes / 20 * 17)
            }
            // Leave room for calls, REGISTERs and PUBLISHes beside a long queue.
            RequestPriority::InTurn(BurstRequest { method: BurstMethod::Subscribe, .. })
                if self.queued() > 0 =>
            {
                (self.limits.window / 10 * 8, self.limits.window_bytes / 10 * 8)
            }
            RequestPriority::New | RequestPriority::InTurn(_) => {
                (self.limits.window / 10 * 9, self.limits.window_bytes / 10 * 9)
            }
        };
        self.entries.len() >= requests || self.bytes + length > bytes
    }

    fn advance_all(
        &mut self,
        concerns: impl Fn(&mut PendingRequest) -> bool,
        healths: &ManagerHealths,
        now: Instant,
    ) {
        let concerned = self.entries.iter_mut().filter_map(|(key, entry)| {
            let number = entry.number;
            concerns(entry).then_some((number, *key))
        });
        let mut moving: Vec<_> = concerned.collect();
        // Send in the order of arrival. In the order of the keys, a later PUBLISH of a phone could overtake an earlier one.
        moving.sort_unstable();
        for (_, key) in moving {
            self.advance(key, healths, now);
        }
    }

    /// Sends to the best manager not yet tried in this round; otherwise waits or refuses.
    fn advance(&mut self, key: Key, healths: &ManagerHealths, now: Instant) {
        let Some(entry) = self.entries.get_mut(&key).filter(|entry| !entry.is_queued) else { return };
        let retry = !entry.is_new();
        let wait = match entry.next(healths) {
            Some((manager, request)) => {
                self.outputs.push_back(RequestAction::Send { key, manager, request, retry });
                self.timings.manager_timeout
            }
            // A manager may have processed a copy, so a 503 could be untrue. Try all managers again after a pause.
            None if !entry.is_refused() => entry.end_round(self.timings.manager_timeout),
            None => match entry.wait(healths, &self.timings, now) {
                Some(wait) => wait,
                None => return self.refuse(key, now),
            },
        };
        self.set_timer(key, wait, now);
        debug_assert!(self.entries.len() <= self.widest_window.0, "the pending requests have a limit");
        debug_assert!(self.bytes <= self.widest_window.1, "their bytes have a limit");
    }

    fn set_timer(&mut self, key: Key, wait: Duration, now: Instant) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        self.timers.remove(&(entry.due, key));
        let gives_up_at = entry.gives_up_at(&self.timings).max(now);
        entry.due = (now + wait).min(gives_up_at);
        self.timers.insert((entry.due, key));
    }

    fn refuse(&mut self, key: Key, now: Instant) {
        self.refused.add(key, now);
        if let Some(entry) = self.remove(key) {
            debug_assert!(entry.is_refused(), "a 503 means that no manager has processed the request");
            self.outputs.push_back(RequestAction::Refuse { request: entry.request, warning: entry.warning });
        }
    }

    fn give_up(&mut self, key: Key, now: Instant) {
        if let Some(PendingRequest { request, .. }) = self.remove(key) {
            self.answered.add(key, now);
            self.outputs.push_back(RequestAction::GaveUp { request });
        }
    }

    fn remove(&mut self, key: Key) -> Option<PendingRequest> {
        let entry = self.entries.remove(&key)?;
        self.queue.end_turn(key, TurnEnd::Refused);
        self.timers.remove(&(entry.due, key));
        self.bytes -= entry.request.len();
        Some(entry)
    }
}

#[cfg(test)]
mod tests;
