//! One pending request: which manager has it, which were tried, and what happened to each copy.

use std::time::Duration;

use bytes::Bytes;
use limits::GrowingPause;
use sip::{Instant, Message};

use crate::branch::{self, Key};
use crate::local_addresses::Flow;
use crate::managers::{ManagerHealth, ManagerHealths, ManagerId, Order};
use crate::settings::ProxyTimings;

/// A request that waits for a manager. In each round every manager gets at most one copy, apart from the retransmissions of the sender.
pub(super) struct PendingRequest {
    key: Key,
    pub request: Bytes,
    /// The request as the phone sent it, if a manager may send it on to the upstream or a phone ([`sip::control::Offer`]).
    pub original: Option<Box<Relayed>>,
    /// The last Warning in a manager's 503, which names the limit that is reached.
    pub warning: Option<Box<str>>,
    /// Increases from request to request, so that requests move to another manager in the order of their arrival.
    pub number: u64,
    pub due: Instant,
    /// See [`RequestPriority::InLocalDialog`](super::RequestPriority::InLocalDialog).
    pub stays_with_first: bool,
    /// The request waits for its turn, and goes to no manager before that.
    pub is_queued: bool,
    /// A manager has sent 100.
    pub has_waited_for_billing: bool,
    pub arrived_at: Instant,
    /// The arrival, or the end of the wait for a turn.
    pub tried_since: Instant,
    /// The manager that got the first copy.
    pub first_manager: Option<ManagerId>,
    order: Order,
    /// Position in `order` of the manager that has the request; `None` while it waits.
    at: Option<usize>,
    /// Managers that were tried in this round.
    tried: Positions,
    /// Managers that got a copy and have not responded.
    silent: Positions,
    /// `silent` before the last copy was sent. A failed send restores it, because that manager may still have an earlier copy.
    silent_before: Positions,
    /// Managers that refused the present transaction.
    refused: Positions,
    /// The copies that were sent and have not come back unprocessed. A copy whose connection broke stays open.
    open_copies: u32,
    /// The request was pending before, so a copy from that time may be stored.
    was_answered: bool,
    rounds: u32,
    /// Since when all available managers have refused it.
    refused_since: Option<Instant>,
}

/// A request as a phone sent it.
#[derive(Clone)]
pub struct Relayed {
    pub request: Message,
    pub from: Flow,
}

/// A copy of the request and its destination.
type Transmission = (ManagerId, Bytes);

impl PendingRequest {
    /// `answered`: the request is the retransmission of an answered one.
    pub fn new(
        key: Key,
        request: Bytes,
        number: u64,
        order: Order,
        answered: bool,
        now: Instant,
    ) -> PendingRequest {
        PendingRequest {
            key,
            request,
            original: None,
            warning: None,
            number,
            due: now,
            stays_with_first: false,
            is_queued: false,
            has_waited_for_billing: false,
            arrived_at: now,
            tried_since: now,
            first_manager: None,
            order,
            at: None,
            tried: Positions::default(),
            silent: Positions::default(),
            silent_before: Positions::default(),
            refused: Positions::default(),
            open_copies: 0,
            was_answered: answered,
            rounds: 0,
            refused_since: None,
        }
    }

    /// Returns a copy for the first untried manager that is live, or else for the first whose answer to a ping is overdue: this
    /// process may have been paused itself. A request that stays with the first manager gets one copy in each round.
    pub fn next(&mut self, healths: &ManagerHealths) -> Option<Transmission> {
        // After its refusal, a failed send or a lost connection the first manager has no copy. Staying with it would leave the request
        // without a response.
        let may_first_answer = !self.order.is_empty() && (self.is_new() || self.silent.holds(0));
        if !may_first_answer {
            self.stays_with_first = false;
        }
        if self.stays_with_first {
            return (!self.tried.holds(0)).then(|| self.copy_for(0));
        }
        if let Some(position) = self.untried(ManagerHealth::Live, healths) {
            return Some(self.copy_for(position));
        }
        self.add_new_managers(healths);
        let position = self
            .untried(ManagerHealth::Live, healths)
            .or_else(|| self.untried(ManagerHealth::Doubtful, healths))?;
        Some(self.copy_for(position))
    }

    /// Returns another copy for the manager that has the request. If that one is down, all managers may be tried again.
    pub fn repeat(&mut self, healths: &ManagerHealths) -> Option<Transmission> {
        match self.at {
            Some(at) if healths.of(self.order[at]) != ManagerHealth::Down => {
                return Some(self.copy_for(at));
            }
            Some(_) => self.tried = Positions::default(),
            None => self.begin_round(),
        }
        None
    }

    /// Ends a round. The wait before the next one doubles from round to round.
    pub fn end_round(&mut self, response_timeout: Duration) -> Duration {
        self.at = None;
        let wait = GrowingPause::new(response_timeout, 16 * response_timeout).nth(self.rounds);
        self.rounds += 1;
        wait
    }

    /// Ends a round early, after a response which says that its copy is not stored. Returns the pause before the next round, which grows with the age; `None` from `max_age` on.
    pub fn postpone(&mut self, max_age: Duration, now: Instant) -> Option<Duration> {
        let age = now - self.tried_since;
        if age >= max_age {
            return None;
        }
        self.close_copy();
        self.at = None;
        self.tried = Positions::default();
        Some(age.clamp(max_age / 20, max_age / 4).min(max_age - age))
    }

    /// Allows all managers to be tried again after a wait, except if all have refused: those are not asked twice.
    pub fn begin_round(&mut self) {
        if self.is_waiting() && !self.is_refused() {
            self.tried = Positions::default();
        }
    }

    /// Returns how long to wait for a manager that accepts, after all have refused; `None` if the request is to be refused now.
    pub fn wait(
        &mut self,
        healths: &ManagerHealths,
        timings: &ProxyTimings,
        now: Instant,
    ) -> Option<Duration> {
        self.at = None;
        let since = *self.refused_since.get_or_insert(now);
        let age = now - self.tried_since;
        let refused_for = now - since;
        // A manager that stops also answers 503, and its successor would serve the request. After `pause` such a manager has declined a
        // ping; only a manager that is still live then is overloaded.
        let is_final = refused_for >= timings.pause && self.was_refused_by_live_manager(healths);
        if is_final || age >= timings.max_wait_for_manager {
            return None;
        }
        Some(timings.pause.min(timings.max_wait_for_manager - age))
    }

    /// Forgets an earlier refusal of a manager that serves again. Returns whether the request waits for a manager.
    pub fn reopen_for(&mut self, manager: ManagerId) -> bool {
        // Forget it also while another manager has the request. If that manager refuses too, the old refusal would count as overload, and
        // the phone would get 503 although the election is over.
        if let Some(position) = self.position(manager)
            && (self.is_waiting() || !self.silent.holds(position))
        {
            self.tried.remove(position);
        }
        self.is_waiting()
    }

    /// Returns whether the last copy was sent with this branch.
    pub fn has_branch(&self, branch: &str) -> bool {
        self.request.split(|byte| b"=;\r".contains(byte)).any(|part| part == branch.as_bytes())
    }

    /// Records that one copy is certainly not stored.
    pub fn close_copy(&mut self) {
        // A response may belong to a copy from before `was_answered`, which was not counted.
        self.open_copies = self.open_copies.saturating_sub(1);
    }

    /// Records a 503. Returns whether this manager had the request.
    pub fn record_refusal(&mut self, manager: ManagerId) -> bool {
        self.close_copy();
        let Some(position) = self.position(manager) else { return false };
        self.silent.remove(position);
        self.refused.insert(position);
        self.at == Some(position)
    }

    /// Records that the last copy was not sent. Returns whether it was for this manager.
    pub fn undo_send(&mut self, manager: ManagerId) -> bool {
        self.close_copy();
        self.silent = self.silent_before;
        self.at.is_some() && self.at == self.position(manager)
    }

    /// Records that a copy may have been processed and will get no response. Returns whether this manager had the request.
    pub fn record_lost_connection(&mut self, manager: ManagerId) -> bool {
        let Some(position) = self.position(manager) else { return false };
        let had_copy = self.silent.remove(position);
        had_copy && self.at == Some(position)
    }

    pub fn gives_up_at(&self, timings: &ProxyTimings) -> Instant {
        self.arrived_at + timings.give_up
    }

    pub fn is_new(&self) -> bool {
        !self.tried.any() && self.rounds == 0
    }

    /// Returns whether no manager has the request at present.
    pub fn is_waiting(&self) -> bool {
        self.at.is_none()
    }

    pub fn is_at_live_manager(&self, healths: &ManagerHealths) -> bool {
        self.at.is_some_and(|at| healths.of(self.order[at]) == ManagerHealth::Live)
    }

    /// Returns whether this manager has a copy without a response.
    pub fn awaits(&self, manager: ManagerId) -> bool {
        self.position(manager).is_some_and(|position| self.silent.holds(position))
    }

    /// Returns whether every copy was refused.
    pub fn is_refused(&self) -> bool {
        self.open_copies == 0 && !self.was_answered
    }

    fn was_refused_by_live_manager(&self, healths: &ManagerHealths) -> bool {
        let mut managers = self.order.iter().enumerate();
        managers.any(|(n, manager)| self.tried.holds(n) && healths.of(*manager) == ManagerHealth::Live)
    }

    /// Appends managers that joined after the request arrived. Otherwise the request would never reach the successor of the last manager.
    fn add_new_managers(&mut self, healths: &ManagerHealths) {
        for manager in healths.managers() {
            if self.order.len() < ManagerId::MAX && !self.order.contains(&manager) {
                self.order.push(manager);
            }
        }
    }

    fn untried(&self, wanted: ManagerHealth, healths: &ManagerHealths) -> Option<usize> {
        let mut managers = self.order.iter().enumerate();
        let found = managers.find(|(n, manager)| !self.tried.holds(*n) && healths.of(**manager) == wanted);
        found.map(|(position, _)| position)
    }

    fn copy_for(&mut self, position: usize) -> Transmission {
        if self.refused.holds(position) {
            // Use a new branch. With the old one, a late 503 for the earlier copy would count as the refusal of this copy.
            self.request = branch::attempted_again(&self.request, self.key);
            self.refused = Positions::default();
        }
        self.first_manager.get_or_insert(self.order[position]);
        self.at = Some(position);
        self.refused_since = None;
        self.tried.insert(position);
        self.open_copies += 1;
        self.silent_before = self.silent;
        self.silent.insert(position);
        (self.order[position], self.request.clone())
    }

    fn position(&self, manager: ManagerId) -> Option<usize> {
        self.order.iter().position(|candidate| *candidate == manager)
    }
}

/// A set of positions in an order of at most [`ManagerId::MAX`] managers.
#[derive(Clone, Copy, Debug, Default)]
struct Positions(u64);

impl Positions {
    fn insert(&mut self, position: usize) {
        self.0 |= 1 << position;
    }

    fn remove(&mut self, position: usize) -> bool {
        let was_member = self.holds(position);
        self.0 &= !(1 << position);
        was_member
    }

    fn holds(self, position: usize) -> bool {
        self.0 & (1 << position) != 0
    }

    fn any(self) -> bool {
        self.0 != 0
    }
}
