//! Which state is sent when.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use limits::GrowingPause;
pub use outcomes::Outcomes;
use placement::PresentityKey;
use refusals::Refusals;
use sip::Instant;

use crate::state::ReportedState;

mod outcomes;
mod refusals;
#[cfg(test)]
mod tests;

/// The deliveries of one connector, without I/O.
///
/// Each presentity has at most one request in progress, so its states arrive in order, and only its newest state waits. A
/// state waits until it is delivered, replaced by a newer one, or refused for good.
///
/// 1. Pass each state to [`Self::handle_state`]. If it returns the state, too many wait: pass it again after a result.
/// 2. Call [`Self::poll_due`] until it returns `None`, and begin each delivery that it returns.
/// 3. Pass the result of each delivery to [`Self::handle_result`].
/// 4. After each of these, and at the time of [`Self::poll_timeout`], continue with 2.
///
/// If the server is unavailable, all deliveries pause. After the pause one is tried; if it is answered, the others follow. If it
/// refuses the states of all presentities, one is tried at a time: see [`Refusals`].
#[derive(Debug)]
pub struct Deliveries {
    rules: DeliveryRules,
    presentities: BTreeMap<PresentityKey, Presentity>,
    /// For the next delivery of each presentity. They are apart from the states, which are replaced and repeated.
    former_emails: BTreeMap<PresentityKey, BTreeSet<String>>,
    /// States that are not delivered, in the order in which they are sent.
    changes: BTreeSet<Turn>,
    /// Those of `changes` that the server has not refused.
    not_refused: BTreeSet<Turn>,
    /// Delivered states that the server forgets. They are sent again when no change is due.
    renewals: BTreeSet<Turn>,
    in_progress: usize,
    outage: Option<Outage>,
    /// The number of outages. A result from before the last one says nothing about its end.
    outages: u64,
    refusals: Refusals,
    outcomes: Outcomes,
    last_failure: Option<String>,
    next_number: u64,
    counts: DeliveryCounts,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryRules {
    /// The origin of the states that the other system reports itself.
    pub origin: String,
    pub own_states: OwnStates,
    /// Deliveries in progress at a time.
    pub connections: usize,
    /// Presentities whose newest state is not delivered, and as many whose delivered state is renewed.
    pub presentities: usize,
    /// The pauses after failures in a row.
    pub pauses: GrowingPause,
    /// A state that the server refuses for longer is dropped. The time of outages does not count.
    pub give_up: Duration,
}

/// What a state causes that the other system has reported itself. It is never sent back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnStates {
    Ignore,
    /// Withdraw the last state sent. For systems that combine the states of several programs, where it would remain.
    Withdraw,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Delivery {
    Send(ReportedState),
    /// Remove what was sent for the presentity of this state, if the other system has [`OwnStates::Withdraw`].
    Withdraw(ReportedState),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryResult {
    /// `renew`: the time after which the state must be sent again, because the server forgets it.
    Delivered { renew: Option<Duration> },
    /// Nothing was sent, so nothing is known about the server. The state is due again after `wait`.
    Postponed { wait: Duration },
    /// The server will never accept this state.
    Rejected { reason: String },
    /// The server may accept the state later, and those of other presentities at any time.
    Refused { reason: String, retry_after: Option<Duration> },
    /// The server does not answer, is overloaded, or refuses all requests.
    Unavailable { reason: String, retry_after: Option<Duration> },
}

/// Too many presentities wait. Contains the state, which was not taken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many presentities wait for a delivery")]
pub struct DeliveriesFull(pub Box<ReportedState>);

/// The outcomes since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeliveryCounts {
    pub delivered: u64,
    /// Delivered states that were sent again before the server forgot them.
    pub renewed: u64,
    /// States that a newer one replaced before they were sent.
    pub replaced: u64,
    /// States that the other system has reported itself.
    pub own: u64,
    /// Failed attempts. They are repeated.
    pub failed: u64,
    /// States that were dropped because the server rejected them, or refused them for too long.
    pub rejected: u64,
    /// Delivered states that are not renewed, because too many are.
    pub not_renewed: u64,
}

/// The present situation, for operators. Names no presentity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Description {
    pub waiting: usize,
    pub in_progress: usize,
    /// Presentities whose delivered state is renewed.
    pub renewed: usize,
    /// The time until the next attempt, if the server is unavailable.
    pub paused: Option<Duration>,
    /// The server refuses the states of all presentities.
    pub is_refused: bool,
    pub outcomes: Outcomes,
    /// The reason of the last failure, if no delivery succeeded since.
    pub last_failure: Option<String>,
}

/// A place in the order of deliveries.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    at: Instant,
    number: u64,
    key: PresentityKey,
}

#[derive(Debug)]
struct Presentity {
    delivery: Delivery,
    phase: Phase,
    failures: Failures,
}

/// The failures of one state.
#[derive(Clone, Copy, Debug, Default)]
struct Failures {
    count: u32,
    /// The first refusal.
    refused_since: Option<Instant>,
}

#[derive(Debug)]
enum Phase {
    Waiting(Turn),
    InProgress { is_renewal: bool, outages: u64, next: Next },
    Delivered(Turn),
}

/// What follows a delivery in progress.
#[derive(Debug)]
enum Next {
    /// There is no newer state: a repeat, if the delivery fails.
    Same,
    Other(Box<Delivery>),
    /// The other system has reported a newer state itself.
    Nothing,
}

#[derive(Debug)]
struct Outage {
    until: Instant,
    failures: u32,
    /// The first delivery after the pause is in progress.
    is_probing: bool,
}

impl Deliveries {
    pub fn new(rules: DeliveryRules) -> Deliveries {
        Deliveries {
            rules,
            presentities: BTreeMap::new(),
            former_emails: BTreeMap::new(),
            changes: BTreeSet::new(),
            not_refused: BTreeSet::new(),
            renewals: BTreeSet::new(),
            in_progress: 0,
            outage: None,
            outages: 0,
            refusals: Refusals::default(),
            outcomes: Outcomes::default(),
            last_failure: None,
            next_number: 0,
            counts: DeliveryCounts::default(),
        }
    }

    /// Takes the newest state of a presentity, or a repeat of it. Ignores a state that is older than a known one, and one
    /// without a valid address.
    pub fn handle_state(&mut self, state: ReportedState, now: Instant) -> Result<(), DeliveriesFull> {
        let Some(key) = state.key() else { return Ok(()) };
        let is_own = state.origin.as_ref() == Some(&self.rules.origin);
        let is_full = self.changes.len() + self.in_progress >= self.rules.presentities;
        let known = self.presentities.get_mut(&key);
        if known.as_ref().is_some_and(|known| state.is_before(known.newest())) {
            self.counts.replaced += 1;
            return Ok(());
        }
        let is_waiting = known.as_ref().is_some_and(|known| !matches!(known.phase, Phase::Delivered(_)));
        let former_emails = state.former_emails.clone();
        let is_repeat =
            |newest: &ReportedState| newest.position == state.position && newest.email == state.email;
        if is_waiting
            && former_emails.is_empty()
            && known.as_ref().is_some_and(|known| is_repeat(known.newest()))
        {
            return Ok(());
        }
        let has_former_emails = !former_emails.is_empty() || self.former_emails.contains_key(&key);
        let next = match is_own.then_some(self.rules.own_states) {
            Some(OwnStates::Ignore) if !has_former_emails => Next::Nothing,
            _ if is_full && !is_waiting => return Err(DeliveriesFull(Box::new(state))),
            Some(_) => Next::Other(Box::new(Delivery::Withdraw(state))),
            None => Next::Other(Box::new(Delivery::Send(state))),
        };
        self.counts.own += u64::from(is_own);
        if has_former_emails {
            self.former_emails.entry(key.clone()).or_default().extend(former_emails);
        }

        let mut place = None;
        if let Some(known) = known {
            match &mut known.phase {
                Phase::InProgress { next: newer, .. } => {
                    let replaced = std::mem::replace(newer, next);
                    self.counts.replaced += u64::from(matches!(replaced, Next::Other(_)));
                    return Ok(());
                }
                Phase::Waiting(turn) => {
                    self.counts.replaced += 1;
                    self.changes.remove(turn);
                    self.not_refused.remove(turn);
                    // A state that is due keeps its place, so that frequent changes do not delay the presentity.
                    // During a back-off the newest state is the first.
                    place =
                        Some(turn.clone()).filter(|turn| turn.at <= now && !self.refusals.is_backing_off());
                }
                Phase::Delivered(turn) => drop(self.renewals.remove(turn)),
            }
            self.presentities.remove(&key);
        }
        if let Next::Other(delivery) = next {
            let turn = place.unwrap_or_else(|| self.turn(&key, now));
            self.wait(turn, *delivery, Failures::default());
        }
        Ok(())
    }

    /// Returns the next delivery to begin.
    pub fn poll_due(&mut self, now: Instant) -> Option<Delivery> {
        if self.poll_timeout()? > now {
            return None;
        }
        let is_due = |turn: &&Turn| turn.at <= now;
        let (change, renewal) = (self.changes.first().filter(is_due), self.renewals.first().filter(is_due));
        let turn = match self.refusals.is_backing_off() {
            true => self.not_refused.iter().rfind(is_due).or(renewal).or(change),
            false => change.or(renewal),
        };
        let turn = turn?.clone();
        let is_renewal = self.renewals.remove(&turn);
        self.changes.remove(&turn);
        self.not_refused.remove(&turn);

        let presentity = self.presentities.get_mut(&turn.key).expect("a turn belongs to a presentity");
        presentity.phase = Phase::InProgress { is_renewal, outages: self.outages, next: Next::Same };
        self.in_progress += 1;
        if let Some(outage) = &mut self.outage {
            outage.is_probing = true;
        }
        let (Delivery::Send(state) | Delivery::Withdraw(state)) = &mut presentity.delivery;
        state.former_emails = self.former_emails.remove(&turn.key).into_iter().flatten().collect();
        Some(presentity.delivery.clone())
    }

    /// Takes the result of a delivery that [`Self::poll_due`] returned.
    pub fn handle_result(&mut self, delivery: &Delivery, result: DeliveryResult, now: Instant) {
        let Some(key) = delivery.state().key() else { return };
        let is_in_progress = |known: &Presentity| matches!(known.phase, Phase::InProgress { .. });
        if !self.presentities.get(&key).is_some_and(is_in_progress) {
            return;
        }
        let Some(Presentity { delivery, phase, mut failures }) = self.presentities.remove(&key) else {
            return;
        };
        let Phase::InProgress { is_renewal, outages, next } = phase else { return };
        self.in_progress -= 1;
        self.note_availability(&result, outages, now);
        let is_repeat = failures.refused_since.is_some();
        self.outcomes.record(&result, is_repeat, now);
        let is_postponed = matches!(result, DeliveryResult::Postponed { .. });

        let repeat_at = match result {
            DeliveryResult::Delivered { renew } => {
                self.refusals = Refusals::default();
                self.last_failure = None;
                self.counts.renewed += u64::from(is_renewal);
                self.counts.delivered += u64::from(!is_renewal);
                if let (Next::Same, Some(renew)) = (&next, renew) {
                    self.renew(key, delivery, now + renew);
                    return;
                }
                None
            }
            DeliveryResult::Postponed { wait } => {
                self.keep_former_emails(&key, &delivery);
                Some(now + wait)
            }
            DeliveryResult::Rejected { reason } => {
                self.refusals.record_drop(now);
                self.last_failure = Some(reason);
                self.counts.rejected += 1;
                None
            }
            DeliveryResult::Refused { reason, retry_after } => {
                self.refusals.record(&key, is_repeat, now);
                self.last_failure = Some(reason);
                failures.count += 1;
                let since = *failures.refused_since.get_or_insert(now);
                let at = now + self.rules.pauses.nth(failures.count - 1).max(retry_after.unwrap_or_default());
                let is_repeated = now - since < self.rules.give_up;
                self.counts.rejected += u64::from(!is_repeated);
                is_repeated.then_some(at)
            }
            DeliveryResult::Unavailable { reason, .. } => {
                self.last_failure = Some(reason);
                self.keep_former_emails(&key, &delivery);
                // If only this state makes the server fail, the others must not wait for it each time.
                failures.count += 1;
                failures.refused_since = None;
                Some(now + self.rules.pauses.nth(failures.count - 1))
            }
        };
        self.counts.failed += u64::from(repeat_at.is_some() && !is_postponed);
        match (next, repeat_at) {
            (Next::Other(newer), _) => {
                let turn = self.turn(&key, now);
                self.wait(turn, *newer, Failures::default());
            }
            (Next::Same, Some(at)) => {
                let turn = self.turn(&key, at);
                self.wait(turn, delivery, failures);
            }
            _ => {}
        }
    }

    /// Returns when to call [`Self::poll_due`] at the latest. `None`: after the next state or result.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let is_backing_off = self.refusals.is_backing_off();
        if self.in_progress >= if is_backing_off { 1 } else { self.rules.connections } {
            return None;
        }
        let (attempt, repeat) = match is_backing_off {
            true => (self.refusals.next_attempt(&self.rules), self.refusals.next_repeat(&self.rules)),
            false => Default::default(),
        };
        let turns = [(&self.not_refused, attempt), (&self.renewals, attempt), (&self.changes, repeat)];
        let first =
            turns.into_iter().filter_map(|(turns, earliest)| Some(turns.first()?.at.max(earliest))).min()?;
        match &self.outage {
            Some(outage) if outage.is_probing => None,
            Some(outage) => Some(first.max(outage.until)),
            None => Some(first),
        }
    }

    pub fn counts(&self) -> DeliveryCounts {
        self.counts
    }

    pub fn describe(&self, now: Instant) -> Description {
        Description {
            waiting: self.changes.len(),
            in_progress: self.in_progress,
            renewed: self.renewals.len(),
            paused: self.outage.as_ref().map(|outage| outage.until - now),
            is_refused: self.refusals.is_backing_off(),
            outcomes: self.outcomes.clone(),
            last_failure: self.last_failure.clone(),
        }
    }

    /// Begins, prolongs or ends an outage. `outages`: their number when the delivery began.
    fn note_availability(&mut self, result: &DeliveryResult, outages: u64, now: Instant) {
        let is_recent = outages == self.outages;
        match (result, &mut self.outage) {
            (DeliveryResult::Unavailable { retry_after, .. }, outage) if is_recent => {
                let failures = outage.as_ref().map_or(0, |outage| outage.failures) + 1;
                // A pause of the server's choice may be shorter, but not zero.
                let pause = retry_after.map(|pause| pause.max(self.rules.pauses.first));
                let pause = pause.unwrap_or_else(|| self.rules.pauses.nth(failures - 1));
                *outage = Some(Outage { until: now + pause, failures, is_probing: false });
                self.outages += 1;
            }
            (DeliveryResult::Unavailable { retry_after: Some(pause), .. }, Some(outage)) => {
                outage.until = outage.until.max(now + *pause);
            }
            (DeliveryResult::Unavailable { .. }, _) => {}
            (DeliveryResult::Postponed { .. }, Some(outage)) if is_recent => outage.is_probing = false,
            (_, outage) if is_recent => *outage = None,
            _ => {}
        }
    }

    /// The last states of these addresses may not have been sent, so the next delivery must have them again.
    fn keep_former_emails(&mut self, key: &PresentityKey, delivery: &Delivery) {
        for email in &delivery.state().former_emails {
            self.former_emails.entry(key.clone()).or_default().insert(email.clone());
        }
    }

    fn turn(&mut self, key: &PresentityKey, at: Instant) -> Turn {
        self.next_number += 1;
        Turn { at, number: self.next_number, key: key.clone() }
    }

    fn wait(&mut self, turn: Turn, delivery: Delivery, failures: Failures) {
        self.changes.insert(turn.clone());
        if failures.refused_since.is_none() {
            self.not_refused.insert(turn.clone());
        }
        let presentity = Presentity { delivery, phase: Phase::Waiting(turn.clone()), failures };
        self.presentities.insert(turn.key, presentity);
    }

    fn renew(&mut self, key: PresentityKey, delivery: Delivery, at: Instant) {
        if self.renewals.len() >= self.rules.presentities {
            self.counts.not_renewed += 1;
            return;
        }
        let turn = self.turn(&key, at);
        self.renewals.insert(turn.clone());
        let failures = Failures::default();
        self.presentities.insert(key, Presentity { delivery, phase: Phase::Delivered(turn), failures });
    }
}

impl Presentity {
    fn newest(&self) -> &ReportedState {
        match &self.phase {
            Phase::InProgress { next: Next::Other(newer), .. } => newer.state(),
            _ => self.delivery.state(),
        }
    }
}

impl Delivery {
    pub fn state(&self) -> &ReportedState {
        let (Delivery::Send(state) | Delivery::Withdraw(state)) = self;
        state
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} waiting, {} in progress, {} renewed", self.waiting, self.in_progress, self.renewed)?;
        if let Some(paused) = self.paused {
            write!(f, "; unavailable, next attempt in {} s", paused.as_secs())?;
        }
        match &self.last_failure {
            Some(reason) => write!(f, "; last failure: {reason}"),
            None => Ok(()),
        }
    }
}
