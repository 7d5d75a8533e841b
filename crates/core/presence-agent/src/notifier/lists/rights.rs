//! Billing's decisions about the watches of lists.
//!
//! Each entry is authorised like a subscription of its own (RFC 4662 section 7.1). Few questions are open at a time, and a
//! question that billing does not answer is repeated. The owner records the decisions in the log. So every manager
//! knows who watches a presentity through a list, and the next owner continues without billing.

use std::collections::BTreeMap;
use std::time::Duration;

use limits::GrowingPause;
use placement::PresentityKey;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;

use super::{List, Lists, Place, Queue, SOURCE};
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::context::Context;
use crate::context::pending::{AuthorisationPurpose, EntryId, Waiting};
use crate::shard::{SubscriptionId, WatcherStatus};
use crate::subscription_log::log_subscription;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Decision {
    /// The address under which the state of the presentity is stored.
    pub main: PresentityKey,
    /// The rules of the presentity apply on top of it.
    pub billing: WatcherStatus,
    /// No account has the address.
    pub is_unknown: bool,
}

/// The questions of one list.
#[derive(Debug, Default)]
pub(super) struct Progress {
    unasked: Queue,
    open: usize,
    turn: Option<Turn>,
    /// Set while the list pauses, because billing did not answer.
    retry_at: Option<Instant>,
    /// Pauses since the last answer.
    pauses: u32,
    /// The log may lack decisions.
    is_unrecorded: bool,
    is_recording: bool,
}

/// The lists with questions to ask, in their order.
#[derive(Debug, Default)]
pub(super) struct Turns {
    lists: BTreeMap<Turn, SubscriptionId>,
    taken: u64,
    open: usize,
}

/// Whether the next question repeats one that was answered, which is less urgent; and a serial number.
type Turn = (bool, u64);

/// Open questions about entries in one group, so that billing has room for the requests of phones.
const MAX_OPEN: usize = 32;
/// The pauses after billing did not answer.
const PAUSES: GrowingPause = GrowingPause::new(Duration::from_millis(500), Duration::from_secs(16));
/// The decisions in one command, in bytes.
const MAX_COMMAND_BYTES: usize = 32 * 1024;

impl Decision {
    pub fn of(record: &v1::Watch) -> Decision {
        let main = PresentityKey::restored(if record.main.is_empty() { &record.entry } else { &record.main });
        Decision { main, billing: record.billing().into(), is_unknown: record.is_unknown }
    }

    fn record(&self, entry: &PresentityKey) -> v1::Watch {
        let main = if self.main == *entry { String::new() } else { self.main.to_string() };
        v1::Watch {
            entry: entry.to_string(),
            main,
            billing: self.billing.into(),
            is_unknown: self.is_unknown,
        }
    }
}

impl Lists {
    /// Asks billing again about every watch of a list. The decisions hold until the answers arrive.
    pub fn authorise_all(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let Some(list) = self.lists.get_mut(&id).filter(|list| list.subscription.ended.is_none()) else {
            return;
        };
        list.queue(true);
        self.continue_rights(cx, id);
    }

    /// Asks billing again about the watches of an address in all lists.
    pub fn authorise_watches_of(&mut self, cx: &mut Context<'_>, address: &PresentityKey) {
        for (id, place) in self.indexed(address) {
            if place != SOURCE {
                self.authorise(cx, id, place);
            }
        }
    }

    pub fn handle_authorisation(&mut self, cx: &mut Context<'_>, entry: EntryId, answer: &Authorisation) {
        let EntryId { list: id, generation, place, .. } = entry;
        self.turns.open -= 1;
        if let Some(list) = self.lists.get_mut(&id).filter(|list| list.generation == generation) {
            list.rights.open -= 1;
            log_subscription!(
                Some(&list.subscription),
                entry = list.watches[usize::from(place)].entry.key.as_str(),
                decision = ?answer.decision,
                "Billing decided"
            );
            // The decision may come from a later answer, which a stale answer must not undo. The question is repeated.
            let may_be_older = answer.is_stale() && list.watches[usize::from(place)].decision.is_some();
            match cx.gate.billing_state(answer).filter(|_| !may_be_older) {
                Some(billing) => {
                    list.rights.pauses = 0;
                    if list.addresses != answer.addresses {
                        // Rules may name the addresses that the watcher has gained or lost.
                        list.addresses.clone_from(&answer.addresses);
                        list.places().for_each(|place| list.mark(place));
                        self.woken.insert(id);
                    }
                    let main = answer
                        .presentity
                        .as_ref()
                        .unwrap_or(&list.watches[usize::from(place)].entry.key)
                        .clone();
                    self.decide(id, place, Decision { main, billing, is_unknown: answer.unknown_presentity });
                }
                None => self.timers.extend(list.rights.pause(place, cx.now.monotonic).map(|at| (at, id))),
            }
        }
        self.continue_rights(cx, id);
    }

    /// Handles the end of a command of [`Self::record`], whether it was committed or not.
    pub fn handle_recorded(&mut self, id: SubscriptionId) {
        if let Some(list) = self.lists.get_mut(&id) {
            (list.rights.is_recording, list.rights.is_unrecorded) = (false, true);
            self.timers.insert((Instant(0), id));
        }
    }

    /// Asks billing again about one watch.
    pub(super) fn authorise(&mut self, cx: &mut Context<'_>, id: SubscriptionId, place: Place) {
        if let Some(list) = self.lists.get_mut(&id).filter(|list| !list.rights.unasked.contains(&place)) {
            list.rights.unasked.push_back(place);
            self.continue_rights(cx, id);
        }
    }

    /// Begins the questions after the watches got new places. `all`: also about the watches with a decision.
    pub(super) fn restart_rights(&mut self, cx: &mut Context<'_>, id: SubscriptionId, all: bool) {
        let Some(list) = self.lists.get_mut(&id) else { return };
        list.queue(all || !list.rights.unasked.is_empty() || list.rights.open > 0);
        (list.rights.open, list.rights.is_unrecorded) = (0, true);
        self.continue_rights(cx, id);
    }

    /// Gives a list its turn, asks the next questions of all lists, and records the decisions of this list if it has no more.
    pub(super) fn continue_rights(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        if let Some(list) = self.lists.get_mut(&id) {
            list.rights.retry_at.take_if(|at| *at <= cx.now.monotonic);
            self.turns.update(id, list);
        }
        while let Some((&turn, &next)) =
            self.turns.lists.first_key_value().filter(|_| self.turns.open < MAX_OPEN)
        {
            if self.lists.get(&next).is_some_and(|list| list.rights.turn == Some(turn)) {
                self.ask_next(cx, next);
            } else {
                self.turns.lists.remove(&turn);
            }
        }
        self.record(cx, id);
    }

    fn ask_next(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let Some(list) = self.lists.get_mut(&id) else { return };
        let place = list.rights.unasked.pop_front();
        self.turns.update(id, list);
        let Some(place) = place else { return };
        let dialog = &list.subscription.dialog;
        let watch = &list.watches[usize::from(place)];
        let key = &watch.entry.key;
        if !cx.gate.may_reach(dialog.watcher(), key.domain())
            || !cx.env.serves(key.domain()) && cx.config.peer_of(key.domain()).is_none()
        {
            let decision =
                Decision { main: key.clone(), billing: WatcherStatus::Rejected, is_unknown: false };
            self.decide(id, place, decision);
            return self.record(cx, id);
        }
        let question = AuthorisationRequest::of_subscription(
            dialog.watcher(),
            dialog.event(),
            key.as_str(),
            key.domain(),
        );
        let entry =
            EntryId { list: id, generation: list.generation, place, is_decided: watch.decision.is_some() };
        cx.outbox.authorise(AuthorisationPurpose::ListEntry(entry), question);
        list.rights.open += 1;
        self.turns.open += 1;
    }

    fn decide(&mut self, id: SubscriptionId, place: Place, decision: Decision) {
        let Some(list) = self.lists.get_mut(&id) else { return };
        let watch = &mut list.watches[usize::from(place)];
        if watch.decision.as_ref() == Some(&decision) {
            return;
        }
        if let Some(before) = watch.decision.take().filter(|before| before.main != watch.entry.key) {
            self.index.remove(&(before.main, id, place));
        }
        self.index.insert((decision.main.clone(), id, place));
        watch.decision = Some(decision);
        list.rights.is_unrecorded = true;
        list.mark(place);
        self.woken.insert(id);
    }

    /// Proposes the decisions that differ from those in the log, once the list waits for no answer, and its inner lists are known.
    fn record(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let Some(List { rights, watches, .. }) = self.lists.get_mut(&id) else { return };
        let is_due = rights.is_unrecorded
            && !rights.is_recording
            && rights.open == 0
            && rights.turn.is_none()
            && self.groups.have_started();
        let Some(subscription) = cx.shard.live_subscription(id).filter(|_| is_due) else { return };
        let decided = watches.iter().filter_map(|watch| {
            Some((watch.entry.key.as_str(), watch.decision.as_ref()?.record(&watch.entry.key)))
        });
        let decided: BTreeMap<_, _> = decided.collect();
        let removed =
            subscription.dialog.watches().iter().filter(|watch| !decided.contains_key(watch.entry.as_str()));
        let removed = removed.map(|watch| v1::Watch { entry: watch.entry.clone(), ..v1::Watch::default() });
        let changed =
            decided.values().filter(|watch| subscription.dialog.watch(&watch.entry) != Some(watch)).cloned();
        let mut bytes = 0;
        let fits = |watch: &v1::Watch| {
            bytes += watch.encoded_len() + 3;
            bytes <= MAX_COMMAND_BYTES
        };
        let watches: Vec<_> = removed.chain(changed).take_while(fits).collect();
        (rights.is_unrecorded, rights.is_recording) = (false, !watches.is_empty());
        if rights.is_recording {
            let command = v1::SetWatches { id: id.0, epoch: subscription.epoch, watches };
            cx.outbox.propose(Waiting::SetWatches(id), Kind::SetWatches(command));
        }
    }
}

impl List {
    /// Queues the undecided watches, and with `all` the others behind them.
    fn queue(&mut self, all: bool) {
        let (mut undecided, decided): (Queue, Queue) =
            self.places().partition(|place| self.watches[usize::from(*place)].decision.is_none());
        undecided.extend(decided.into_iter().filter(|_| all));
        self.rights.unasked = undecided;
    }
}

impl Progress {
    /// Queues a question again. Returns when the list continues, unless it pauses already.
    fn pause(&mut self, place: Place, now: Instant) -> Option<Instant> {
        self.unasked.push_back(place);
        if self.retry_at.is_some() {
            return None;
        }
        self.retry_at = Some(now + PAUSES.nth(self.pauses));
        self.pauses += 1;
        self.retry_at
    }
}

impl Turns {
    /// Gives a list the turn that its next question needs, or none.
    fn update(&mut self, id: SubscriptionId, list: &mut List) {
        let next = list.rights.unasked.front().filter(|_| list.rights.retry_at.is_none());
        let repeats = next.map(|place| list.watches[usize::from(*place)].decision.is_some());
        if repeats != list.rights.turn.map(|(repeats, _)| repeats) {
            list.rights.turn.map(|turn| self.lists.remove(&turn));
            self.taken += 1;
            list.rights.turn = repeats.map(|repeats| (repeats, self.taken));
            self.lists.extend(list.rights.turn.map(|turn| (turn, id)));
        }
    }
}
