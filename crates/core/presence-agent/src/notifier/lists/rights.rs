//! Billing's decisions about the watches of lists.
//!
//! Each entry is authorised like a subscription of its own (RFC 4662 section 7.1). Few questions are open at a time, and a
//! question that billing does not answer is repeated. The owner records the decisions in the log. So every manager
//! knows who watches a presentity through a list, and the next owner continues without billing. If the former owner may have left questions,
//! the new one repeats them before its first NOTIFY, so they have the pace of the takeover's NOTIFYs.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use limits::{DomainTurns, GrowingPause};
use placement::PresentityKey;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;

use super::{List, Lists, Place, Queue, SOURCE};
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::context::Context;
use crate::context::pending::{AuthorisationPurpose, EntryId, Waiting};
use crate::shard::{SubscriptionId, WatcherStatus, account_hash};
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
    /// Some decisions are from the log, and this owner has not asked about them.
    pub is_unconfirmed: bool,
    /// The log may lack decisions.
    is_unrecorded: bool,
    is_recording: bool,
}

/// The lists with questions to ask.
///
/// The adapter lets repeated questions wait in the background, and a takeover repeats those of thousands of lists. So the questions for
/// which a lamp waits have turns of their own.
#[derive(Debug, Default)]
pub(super) struct Turns {
    undecided: Lane,
    repeated: Lane,
    taken: u64,
}

/// The domains of the watchers take turns, and within a domain the oldest list goes first.
#[derive(Debug, Default)]
struct Lane {
    /// By the domain and the number of their [`Turn`]. No inner map is empty.
    lists: BTreeMap<u64, BTreeMap<u64, SubscriptionId>>,
    open: DomainTurns,
}

/// The place of a list in [`Turns`].
#[derive(Clone, Copy, Debug, PartialEq)]
struct Turn {
    /// The next question repeats a question that was answered.
    repeats: bool,
    /// The hash of the watcher's domain.
    domain: u64,
    number: u64,
}

/// The open questions of one domain in a lane, so that billing has room for the requests of phones.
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

    /// Accepts the decisions of a list that come from the log, because their former owner had no question left.
    pub fn confirm_decisions(&mut self, id: SubscriptionId) {
        if let Some(list) = self.lists.get_mut(&id) {
            list.rights.is_unconfirmed = false;
        }
    }

    /// Returns the hashes of the watchers whose lists wait for billing, or have decisions that the log may lack.
    pub fn accounts_with_questions(&self) -> impl Iterator<Item = u64> {
        let is_busy =
            |rights: &Progress| rights.open > 0 || !rights.unasked.is_empty() || rights.is_unrecorded;
        let busy = self.lists.values().filter(move |list| is_busy(&list.rights));
        busy.map(|list| account_hash(list.subscription.dialog.watcher()))
    }

    /// Asks billing again about the watches of an address in all lists.
    pub fn authorise_watches_of(&mut self, cx: &mut Context<'_>, address: &PresentityKey) {
        for (id, place) in self.index.watches_of(address) {
            if place != SOURCE {
                self.authorise(cx, id, place);
            }
        }
    }

    pub fn handle_authorisation(&mut self, cx: &mut Context<'_>, entry: EntryId, answer: &Authorisation) {
        let EntryId { list: id, generation, place, is_decided, domain } = entry;
        self.turns.lane(is_decided).open.end(domain);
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

    /// Begins the questions after the watches got new places.
    pub(super) fn restart_rights(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        let Some(list) = self.lists.get_mut(&id) else { return };
        list.queue(!list.rights.unasked.is_empty() || list.rights.open > 0);
        (list.rights.open, list.rights.is_unrecorded) = (0, true);
        self.continue_rights(cx, id);
    }

    /// Gives a list its turn, asks the next questions of all lists, and records the decisions of this list if it has no more.
    pub(super) fn continue_rights(&mut self, cx: &mut Context<'_>, id: SubscriptionId) {
        if let Some(list) = self.lists.get_mut(&id) {
            list.rights.retry_at.take_if(|at| *at <= cx.now.monotonic);
            self.turns.update(id, list);
        }
        while let Some((turn, next)) = self.turns.next() {
            if self.lists.get(&next).is_some_and(|list| list.rights.turn == Some(turn)) {
                self.ask_next(cx, next, turn.domain);
            } else {
                self.turns.remove(turn);
            }
        }
        self.record(cx, id);
    }

    fn ask_next(&mut self, cx: &mut Context<'_>, id: SubscriptionId, domain: u64) {
        let Some(list) = self.lists.get_mut(&id) else { return };
        let Some(place) = list.rights.unasked.pop_front() else { return self.turns.update(id, list) };
        let dialog = &list.subscription.dialog;
        let watch = &list.watches[usize::from(place)];
        let key = &watch.entry.key;
        if !cx.gate.may_reach(dialog.watcher(), key.domain())
            || !cx.env.serves(key.domain()) && cx.config.peer_of(key.domain()).is_none()
        {
            let decision =
                Decision { main: key.clone(), billing: WatcherStatus::Rejected, is_unknown: false };
            self.turns.update(id, list);
            self.decide(id, place, decision);
            return self.record(cx, id);
        }
        let question = AuthorisationRequest::of_subscription(
            dialog.watcher(),
            dialog.event(),
            key.as_str(),
            key.domain(),
        );
        let is_decided = watch.decision.is_some();
        let entry = EntryId { list: id, generation: list.generation, place, is_decided, domain };
        cx.outbox.authorise(AuthorisationPurpose::ListEntry(entry), question);
        list.rights.open += 1;
        self.turns.lane(is_decided).open.begin(domain);
        self.turns.update(id, list);
    }

    fn decide(&mut self, id: SubscriptionId, place: Place, decision: Decision) {
        let Some(list) = self.lists.get_mut(&id) else { return };
        let watch = &mut list.watches[usize::from(place)];
        if watch.decision.as_ref() == Some(&decision) {
            return;
        }
        if let Some(before) = watch.decision.take().filter(|before| before.main != watch.entry.key) {
            self.index.remove((before.main, id, place));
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
        self.rights.is_unconfirmed &= !all;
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
        // While billing fails, one question shows whether it is back. Otherwise each list would repeat all its questions after each pause.
        let awaits_billing = list.rights.pauses > 0 && list.rights.open > 0;
        let repeats = repeats.filter(|repeats| !(*repeats && awaits_billing));
        if repeats == list.rights.turn.map(|turn| turn.repeats) {
            return;
        }
        if let Some(earlier) = list.rights.turn.take() {
            self.remove(earlier);
        }
        let Some(repeats) = repeats else { return };
        self.taken += 1;
        let domain = placement::hash(catalogue::domain_of(list.subscription.dialog.watcher()).as_bytes());
        let turn = Turn { repeats, domain, number: self.taken };
        self.lane(repeats).lists.entry(domain).or_default().insert(turn.number, id);
        list.rights.turn = Some(turn);
    }

    /// Returns the list that may ask next.
    fn next(&mut self) -> Option<(Turn, SubscriptionId)> {
        [false, true].into_iter().find_map(|repeats| {
            let lane = self.lane(repeats);
            let domain = lane.open.next(&lane.lists, MAX_OPEN)?;
            let (&number, &id) = lane.lists.get(&domain)?.first_key_value()?;
            Some((Turn { repeats, domain, number }, id))
        })
    }

    fn remove(&mut self, turn: Turn) {
        let Entry::Occupied(mut of_domain) = self.lane(turn.repeats).lists.entry(turn.domain) else { return };
        of_domain.get_mut().remove(&turn.number);
        if of_domain.get().is_empty() {
            of_domain.remove();
        }
    }

    fn lane(&mut self, repeats: bool) -> &mut Lane {
        if repeats { &mut self.repeated } else { &mut self.undecided }
    }
}
