//! [`Shard`], and the commands that change a presentity. The other commands, the indexes and the snapshots have a file each.

mod bindings;
mod calendar_time;
mod catalogue;
mod catalogue_move;
mod checksums;
mod documents;
mod founding;
mod grants;
mod indexes;
mod lists;
mod name_migration;
mod owners;
mod people;
mod recent_changes;
mod slots;
mod snapshot;
mod split;
mod subscriptions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::catalogue::{Catalogue, CatalogueNews};
use catalogue::RecordedCatalogue;
pub use catalogue_move::FrozenDocuments;
use checksums::Checksums;
use document_kinds::DocumentKind;
use documents::Uploads;
pub use documents::{MAX_PART, in_parts};
pub use founding::Founding;
pub use indexes::account_hash;
use indexes::{Deadline, Indexes};
pub use lists::entry_key;
pub use name_migration::OldName;
pub use owners::NodeState;
use placement::{GroupId, NodeId, PresentityKey, Slot};
use presence::entity_tag::EntityTag;
use presence::package;
use presence::position::Position;
use presence::registration::Binding;
use presence::repeat::{IdempotencyKey, RequestId};
use presence::status::PHONE;
use presence::time::{Lifetime, Timestamp};
use proto::v1;
use proto::v1::command::Kind;
pub use recent_changes::RecentChanges;
use slots::Slots;
pub use snapshot::{BadSnapshot, ShardSnapshot};

use crate::bound::Bound;
use crate::defaults::FoundingDefaults;
use crate::level::{Capability, Level};
use crate::records::presentity::{Changed, Expired};
use crate::records::shared_text::SharedText;
use crate::records::{
    CommandRefusal, HistoryEntry, Moment, Outcome, Presentity, Subscription, SubscriptionId,
};

/// The state of one group. Call [`Shard::begin_entry`] for each log entry, then [`Shard::apply`] for each of its
/// commands.
#[derive(Clone, Debug, Default)]
pub struct Shard {
    slots: Slots,
    nodes: BTreeMap<NodeId, NodeState>,
    indexes: Indexes,
    shared_text: SharedText,
    checksums: Checksums,
    stamp: Timestamp,
    calendar: v1::CalendarClock,
    position: Position,
    level: Level,
    defaults: FoundingDefaults,
    uploads: Uploads,
    catalogue: Catalogue,
    recorded: RecordedCatalogue,
    erased: u64,
    /// See [`Shard::expires_from`].
    expires_from: Timestamp,
    /// See [`Shard::stale_seconds`].
    stale_seconds: Option<u32>,
    /// The slots that splits have moved, each with the group that got it from this one.
    moved: BTreeMap<Slot, GroupId>,
    /// The splits that have led to this group, oldest first.
    births: Vec<v1::Birth>,
    /// See [`Shard::counted`].
    counted: Vec<(u64, i64)>,
    /// The term and the calendar clock of the entry whose commands are being applied.
    term: u64,
    entry_calendar: v1::CalendarClock,
}

/// What a node has to check after a command. Whether a NOTIFY is due is read from the state,
/// so a lost or repeated effect does no harm.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    PresentityChanged(PresentityKey),
    /// A document about a presentity or a domain.
    DocumentChanged(PresentityKey, DocumentKind),
    /// The aliases of the user with this main address.
    AddressesChanged(PresentityKey),
    /// A phone of a user with messages or a mailbox has registered.
    Registered(PresentityKey),
    /// A user with a vouch has registered.
    Vouched(PresentityKey),
    /// A flow has lost its vouch for this user.
    VouchEnded(PresentityKey),
    /// The user has other contacts after a REGISTER.
    ContactsChanged(PresentityKey),
    /// A binding has expired or was removed.
    BindingEnded(PresentityKey, Box<Binding>),
    /// A phone has registered over a new flow.
    PhoneMoved(Box<v1::MovePhone>),
    /// The history of a presentity has a new entry.
    Recorded(PresentityKey, HistoryEntry),
    CatalogueChanged(CatalogueNews),
    /// The group has recorded a newer version of the catalogue.
    CatalogueRecorded {
        has_new_rules: bool,
    },
    /// Pages or programs follow these users.
    OnBoards(Vec<PresentityKey>),
    NotifyDue(SubscriptionId),
    SubscriptionEnded(SubscriptionId),
    /// A duplicate of this subscription was refused by the quota of the account.
    MayBeLeftover(SubscriptionId),
    /// Billing changed its decision.
    SubscriptionStateSet(SubscriptionId),
    /// The recorded watches of a list have changed.
    WatchesSet(SubscriptionId),
    /// Billing has named this account, whose subscriptions have lost their grants.
    GrantsRevoked(PresentityKey),
    NodeBooted(NodeId),
    /// A starting manager has more subscriptions, from this slot on.
    EpochsRaised {
        node: NodeId,
        incarnation: u64,
        next_slot: u16,
    },
    /// The subscription was assigned to another manager.
    SubscriptionMoved {
        id: SubscriptionId,
        from: NodeId,
        to: NodeId,
    },
    /// A presentity reached this limit, and its record that was refreshed longest ago was removed.
    LimitReached(Bound),
    /// Two replicas hold different states, which is a bug.
    Diverged {
        index: u64,
        slot: u32,
        nodes: [NodeId; 2],
    },
}

#[derive(Clone, Debug, PartialEq)]
pub struct Applied {
    pub outcome: Outcome,
    pub effects: Vec<Effect>,
}

impl Shard {
    /// The most records that one Expire removes. The leader proposes another one while more are due.
    pub const EXPIRED_PER_COMMAND: usize = 256;

    /// Begins the next log entry, written by the leader of `term`. Decisions of earlier leaders are refused in it.
    pub fn begin_entry(&mut self, term: u64, calendar: v1::CalendarClock) {
        self.term = term;
        self.entry_calendar = calendar;
    }

    /// Returns whether an earlier leader made this decision. Its view may be old, so the command must change nothing. The
    /// term is 0 before level 2.
    fn is_outdated(&self, decided_in: u64) -> bool {
        decided_in != 0 && decided_in < self.term
    }

    /// Applies a command at log position `at`, in an entry with the timestamp `now`.
    pub fn apply(&mut self, command: Kind, at: Position, now: Timestamp) -> Applied {
        let former_level = self.level;
        let former_stamp = self.stamp;
        let corrected = self.advance_clocks(now);
        self.position = at;
        let moment = Moment { at, now: self.stamp, date: self.calendar_time(self.stamp) };
        let mut applied = self.perform(command, moment).with(corrected);
        applied.effects.extend(self.report_watchers(at));
        self.indexes.take_counted(&mut self.counted);
        debug_assert!(self.level >= former_level, "the level of a group never falls");
        debug_assert!(self.stamp >= former_stamp, "log time never goes back");
        debug_assert!(!applied.is_refused_change(), "a refused command changes nothing that watchers see");
        applied
    }

    /// Passes a command to its handler.
    fn perform(&mut self, command: Kind, moment: Moment) -> Applied {
        match command {
            _ if self.is_for_moved_slot(&command) => Applied::refused(CommandRefusal::Moved),
            Kind::Publish(publish) => self.publish(publish, moment),
            Kind::SetSource(source) if self.is_outdated(source.term) => Applied::done(),
            Kind::SetSource(source) => self.set_source(source, moment),
            Kind::Register(register) => self.register(register, moment),
            Kind::AmendBinding(amend) => self.amend_binding(&amend, moment),
            Kind::SetDocument(set) => match set.place() {
                v1::DocumentPlace::Group => self.set_document(set, moment),
                v1::DocumentPlace::Catalogue => self.set_in_catalogue(set, moment),
                v1::DocumentPlace::Copy => self.copy_to_catalogue(set, moment),
            },
            Kind::MarkMoved(mark) => self.mark_moved(&mark, moment),
            Kind::RecordCatalogue(record) => self.record_catalogue(record, moment),
            Kind::ReportLag(report) => self.report_lag(report),
            Kind::Upload(upload) => {
                self.uploads.add(upload, moment.now).map_or_else(Applied::refused, |()| Applied::done())
            }
            Kind::Subscribe(subscribe) => self.subscribe(subscribe, moment),
            Kind::EndSubscription(end) => self.end_subscription(SubscriptionId(end.id), end.epoch, moment),
            Kind::SetSubscriptionState(command) => self.set_subscription_state(&command, moment),
            Kind::SetWatches(set) => self.set_watches(set),
            Kind::RecordGrants(record) => self.record_grants(record),
            Kind::RaiseEpoch(raise) => self.raise_epoch(SubscriptionId(raise.id), raise.epoch),
            Kind::Expire(expire) if self.is_outdated(expire.term) => Applied::done(),
            Kind::Expire(expire) => self.expire(Timestamp(expire.upto), moment),
            Kind::Boot(boot) => {
                self.raise_level(Level::new(boot.level));
                self.skip_empty_move(&boot);
                self.boot(&boot)
            }
            Kind::Delivered(delivered) => self.delivered(delivered),
            Kind::TakeOver(take) if self.is_outdated(take.term) => Applied::done(),
            Kind::TakeOver(take) => self.take_over(take),
            Kind::MovePresentity(moves) => self.move_presentity(moves, moment),
            Kind::RetireName(retired) => self.retire_name(&retired, moment),
            Kind::Reach(reach) => self.reach(reach),
            Kind::MoveSubscriptions(moves) if self.is_outdated(moves.term) => Applied::done(),
            Kind::MoveSubscriptions(moves) => self.move_subscriptions(moves),
            Kind::Checksum(checksum) => self.compare(&checksum),
            Kind::ChangeCatalogue(change) => self.change_catalogue(change, moment),
            Kind::Erase(erase) => self.erase(&erase, moment),
            Kind::MovePhone(phone) => Applied { effects: self.follow_phone(&phone), ..Applied::done() },
            Kind::Read(_) => Applied::done(),
            Kind::NoteBoards(boards) => {
                let users = boards.users.iter().map(|user| PresentityKey::restored(user.as_str()));
                Applied::done().with(Some(Effect::OnBoards(users.collect())))
            }
        }
    }

    /// Raises the level to that of a Boot. The first Boot of an empty group also fixes the defaults of the group.
    fn raise_level(&mut self, level: Level) {
        self.level = self.level.max(level);
        // A restored backup has no nodes either, but it has records. It must keep the defaults on which its users rely.
        let is_founding = self.is_new() && self.slots.values().next().is_none();
        if is_founding {
            self.defaults.record(self.level);
        }
    }

    /// Returns the position of the last command applied.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Returns whether no manager has begun to serve yet.
    pub fn is_new(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Returns until when phones may refresh the records of a lost cluster, although they have run out.
    pub fn expires_from(&self) -> Timestamp {
        self.expires_from
    }

    /// Returns whether a record that ends at `expires_at` is still kept, and can be refreshed.
    pub fn is_live(&self, expires_at: Timestamp, now: Timestamp) -> bool {
        now < expires_at.max(self.expires_from)
    }

    /// Returns the level of the rules that this group follows.
    pub fn level(&self) -> Level {
        self.level
    }

    pub fn defaults(&self) -> FoundingDefaults {
        self.defaults
    }

    /// Returns whether the Boot of this start of a manager is in the log.
    pub fn has_booted(&self, node: NodeId, incarnation: u64) -> bool {
        self.node(node).is_some_and(|state| state.incarnation == incarnation)
    }

    /// Returns the latest timestamp of an entry.
    pub fn stamp(&self) -> Timestamp {
        self.stamp
    }

    pub fn presentity(&self, key: &PresentityKey) -> Option<&Presentity> {
        self.presentity_of(key.as_str())
    }

    /// Finds a presentity by the text of its key.
    pub fn presentity_of(&self, key: &str) -> Option<&Presentity> {
        self.slots.get(Slot::of_text(key))?.presentities.get(key).map(Arc::as_ref)
    }

    /// Returns whether the request with this key changed the presentity, or did so recently.
    pub fn has_applied(&self, key: &PresentityKey, request: IdempotencyKey) -> bool {
        let Some(slot) = self.slots.get(Slot::of(key)) else { return false };
        let has_record = |presentity: &Presentity| {
            presentity.publications.iter().any(|(_, publication)| {
                [publication.made_by.key, publication.changed_by.key].contains(&request)
            }) || presentity.bindings.iter().any(|binding| binding.changed_by.key == request)
        };
        slot.tombstones.contains_key(&request)
            || slot.presentities.get(key).is_some_and(|presentity| has_record(presentity))
    }

    pub fn subscription(&self, id: SubscriptionId) -> Option<&Arc<Subscription>> {
        self.slots.get(id.slot())?.subscriptions.get(&id)
    }

    /// Returns a subscription unless it has ended.
    pub fn live_subscription(&self, id: SubscriptionId) -> Option<&Arc<Subscription>> {
        self.subscription(id).filter(|subscription| subscription.is_live())
    }

    /// Returns the subscription of the dialog with this local tag.
    pub fn subscription_of(&self, local_tag: &str) -> Option<&Arc<Subscription>> {
        let subscription = self.subscription(SubscriptionId::of(local_tag)?)?;
        (subscription.dialog.local_tag() == local_tag).then_some(subscription)
    }

    pub fn subscriptions(&self) -> impl Iterator<Item = (SubscriptionId, &Subscription)> {
        let subscriptions = self.slots.values().flat_map(|slot| slot.subscriptions.iter());
        subscriptions.map(|(id, subscription)| (*id, subscription.as_ref()))
    }

    pub fn subscriptions_in(&self, slot: Slot) -> impl Iterator<Item = &Subscription> {
        let subscriptions = self.slots.get(slot).into_iter().flat_map(|slot| slot.subscriptions.values());
        subscriptions.map(Arc::as_ref)
    }

    pub fn presentities(&self) -> impl Iterator<Item = (&PresentityKey, &Presentity)> {
        let presentities = self.slots.values().flat_map(|slot| slot.presentities.iter());
        presentities.map(|(key, presentity)| (key, presentity.as_ref()))
    }

    pub fn presentities_in(&self, slot: Slot) -> impl Iterator<Item = (&PresentityKey, &Presentity)> {
        let presentities = self.slots.get(slot).into_iter().flat_map(|slot| &slot.presentities);
        presentities.map(|(key, presentity)| (key, presentity.as_ref()))
    }

    pub fn node(&self, node: NodeId) -> Option<&NodeState> {
        self.nodes.get(&node)
    }

    /// Returns when the next record expires. The leader then proposes an Expire.
    pub fn next_deadline(&self) -> Option<Timestamp> {
        self.indexes.deadlines.next()
    }

    /// Returns a subscription and its presentity, if that has any state.
    pub fn watch(&self, id: SubscriptionId) -> Option<(&Arc<Subscription>, Option<&Presentity>)> {
        let slot = self.slots.get(id.slot())?;
        let subscription = slot.subscriptions.get(&id)?;
        Some((subscription, slot.presentities.get(subscription.dialog.presentity()).map(Arc::as_ref)))
    }

    /// Returns the position that the next NOTIFY of the subscription must cover.
    pub fn due_position(&self, subscription: &Subscription) -> Position {
        let presentity = self.presentity_of(subscription.dialog.presentity());
        self.due_position_with(subscription, presentity)
    }

    /// Returns the position of the last change of the rules of a presentity's domain.
    pub fn domain_changed_at(&self, presentity: &str) -> Position {
        self.indexes.domains.changed_at(presentity)
    }

    /// As [`Self::due_position`], if the presentity was looked up already.
    pub fn due_position_with(
        &self,
        subscription: &Subscription,
        presentity: Option<&Presentity>,
    ) -> Position {
        owners::due_position(subscription, presentity, &self.indexes.domains)
    }

    /// Returns whether a request was proposed before the level rose to 2, and is committed afterwards. Another copy then
    /// may have an id of level 2, so both would be applied.
    fn has_outdated_id(&self, request: &RequestId) -> bool {
        self.level.has(Capability::RequestBranches) && !request.has_branch()
    }

    /// Creates, changes, refreshes or removes a publication (RFC 3903 section 6). A copy of an applied request gets the
    /// first outcome.
    fn publish(&mut self, publish: v1::Publish, moment: Moment) -> Applied {
        let key = PresentityKey::restored(&publish.presentity);
        let slot = Slot::of(&key);
        let request = RequestId::asked(&publish.repeat_key, moment.now);
        if self.has_outdated_id(&request) && !self.has_applied(&key, request.key) {
            return Applied::refused(CommandRefusal::OutdatedId);
        }
        // A late copy of a request whose publication is gone gets its first answer from the tombstone. Applied again, it
        // would bring back an old state. An empty tag stands for the refusal below.
        match self.find_tombstone(slot, &request) {
            Some(tag) if *tag == EntityTag::default() => return Applied::refused(CommandRefusal::OutOfOrder),
            Some(tag) => {
                return Applied::outcome(Outcome::Published { tag: tag.clone(), lifetime: Lifetime::ZERO });
            }
            None => {}
        }
        debug_assert!(!self.has_moved(slot), "a slot belongs to one log");
        let tag = EntityTag::minted(slot, moment.at);
        let fresh = tag.clone();
        let expires_from = self.expires_from;
        let applied = self.change(key, slot, tag, moment, |presentity| {
            debug_assert!(presentity.publications.get(&fresh).is_none(), "an entity-tag is used once");
            presentity.publish(publish, fresh, expires_from, moment)
        });
        // Remember the refusal. The newer publication may be removed before another copy of this request is applied, and
        // that copy would then be accepted.
        if applied.outcome == Outcome::Refused(CommandRefusal::OutOfOrder) {
            self.add_tombstone(slot, request.superseded(), EntityTag::default(), moment);
        }
        applied
    }

    /// Sets or removes the state that a program, a PBX or an observed call gives a presentity.
    fn set_source(&mut self, source: v1::SetSource, moment: Moment) -> Applied {
        let key = PresentityKey::restored(&source.presentity);
        let slot = Slot::of(&key);
        let request = RequestId::asked(&source.repeat_key, moment.now);
        if self.find_tombstone(slot, &request).is_some() {
            return Applied::done();
        }
        // Refuse a command after its deadline, because its client has given up and may have written again. A late copy of
        // the stored change is the exception: a refusal would say that the change was not stored.
        let stored = || self.presentity(&key)?.sources.get(&source.source);
        if moment.is_after(source.deadline)
            && stored().is_none_or(|stored| !stored.changed_by.is_repeated_by(&request))
        {
            return Applied::refused(CommandRefusal::Late);
        }
        if self.has_erased_since(source.admitted_at, &key) {
            return Applied::refused(CommandRefusal::Erased);
        }
        // Several dispatchers may observe a call, so a report can arrive after the end. The end leaves a tombstone, as if it
        // were a request; otherwise that report would show the call again.
        let call = RequestId::of_key(IdempotencyKey::from_bytes(&source.call));
        let is_call = !source.call.is_empty();
        let ends = source.document.is_empty();
        if is_call && !ends && self.find_tombstone(slot, &call).is_some() {
            return Applied::refused(CommandRefusal::CallEnded);
        }
        if is_call && ends {
            self.add_tombstone(slot, call, EntityTag::default(), moment);
        }
        let may_remove_publications = ends && self.level.has(Capability::RemovablePublications);
        let audited = people::audited(&source.audit, moment);
        let applied = self.change(key, slot, EntityTag::default(), moment, |presentity| {
            let changed = match source.source.strip_prefix(PHONE).filter(|_| may_remove_publications) {
                Some(address) => presentity.remove_publications(address, &source, moment),
                None => presentity.set_source(source, moment)?,
            };
            Ok((Outcome::Done, changed))
        });
        let has_changed = !applied.effects.is_empty();
        applied.with(audited.filter(|_| has_changed))
    }

    /// Changes a presentity. Requests whose records the change removes get a tombstone with `tag`.
    fn change(
        &mut self,
        key: PresentityKey,
        slot: Slot,
        tag: EntityTag,
        moment: Moment,
        change: impl FnOnce(&mut Presentity) -> Result<(Outcome, Changed), CommandRefusal>,
    ) -> Applied {
        let state = self.slots.get_mut(slot);
        let presentity = state.presentity_mut(&key);
        let changed = change(presentity);
        debug_assert!(
            !matches!(changed, Ok((_, Changed { visibly: true, .. })))
                || presentity.position == moment.at
                || presentity.positions.iter().any(|(_, at)| at == moment.at),
            "the state shows that a NOTIFY is due, also without the effect"
        );
        let index_change = presentity.take_index_change();
        if index_change.is_empty {
            state.presentities.remove(&key);
        }
        self.indexes.presentity_changed(&key, &index_change);
        let (outcome, Changed { visibly, forgotten, full, recorded }) = match changed {
            Ok(changed) => changed,
            Err(refusal) => return Applied::refused(refusal),
        };
        for request in forgotten {
            self.add_tombstone(slot, request, tag.clone(), moment);
        }
        let recorded = recorded.map(|entry| Effect::Recorded(key.clone(), entry));
        let changed = visibly.then_some(Effect::PresentityChanged(key));
        Applied::outcome(outcome).with(recorded).with(changed).with(full.map(Effect::LimitReached))
    }

    /// Marks the presentities whose watchers changed, if they subscribe to that (RFC 3857).
    fn report_watchers(&mut self, at: Position) -> Vec<Effect> {
        let mut changed = BTreeSet::new();
        for subscription in self.indexes.take_changed_watchers() {
            let Some(report) = package::reporting_on(subscription.dialog.event()) else { continue };
            let is_list = subscription.dialog.is_list();
            // The entries of a list may be in other groups. So each agent follows the recorded watches, and reports them itself.
            if is_list && self.level.has(Capability::Watches) {
                continue;
            }
            let watched = if is_list {
                self.entries_at_level_2(&subscription.dialog)
            } else {
                vec![subscription.presentity()]
            };
            changed.extend(watched.into_iter().map(|key| (key, report.name)));
        }
        changed.retain(|(key, _)| self.indexes.is_told_of_watchers(key));
        let mut effects = Vec::with_capacity(changed.len());
        for (key, event) in changed {
            self.slots.get_mut(Slot::of(&key)).presentity_mut(&key).positions.set(event, at);
            effects.push(Effect::PresentityChanged(key));
        }
        effects
    }

    /// Removes the records that were due at `upto`. A record refreshed since has a later deadline and stays.
    fn expire(&mut self, upto: Timestamp, moment: Moment) -> Applied {
        self.uploads.drop_late(moment.now);
        let mut effects = Vec::new();
        for deadline in self.indexes.deadlines.take_due(upto.min(moment.now), Self::EXPIRED_PER_COMMAND) {
            match deadline {
                Deadline::Presentity(key) => self.expire_presentity(key, moment, &mut effects),
                Deadline::Subscription(id) => effects.extend(self.expire_subscription(id, moment)),
                Deadline::Tombstone(slot, repeat) => {
                    self.slots.get_mut(slot).tombstones.remove(&repeat);
                }
            }
        }
        Applied { outcome: Outcome::Done, effects }
    }

    fn expire_presentity(&mut self, key: PresentityKey, moment: Moment, effects: &mut Vec<Effect>) {
        let slot = Slot::of(&key);
        let vouched = self.vouched_routes(&key);
        effects.extend(self.ending_bindings(&key, |binding| binding.expires_at <= moment.now));
        let presentity = self.slots.get_mut(slot).presentity_mut(&key);
        let contacts = presentity.bindings.len();
        let Expired { visibly, forgotten, recorded } = presentity.expire(moment);
        if presentity.bindings.len() != contacts {
            effects.extend(self.report_contacts(&key, moment));
            effects.extend(self.report_ended_vouch(&key, &vouched));
        }
        self.update_indexes(&key);
        for (request, tag) in forgotten {
            self.add_tombstone(slot, request, tag, moment);
        }
        effects.extend(recorded.into_iter().map(|entry| Effect::Recorded(key.clone(), entry)));
        effects.extend(visibly.then_some(Effect::PresentityChanged(key)));
    }

    fn find_tombstone(&self, slot: Slot, request: &RequestId) -> Option<&EntityTag> {
        self.slots.get(slot)?.find_tombstone(request)
    }

    fn add_tombstone(&mut self, slot: Slot, request: RequestId, tag: EntityTag, moment: Moment) {
        let (before, after) = self.slots.get_mut(slot).add_tombstone(request, tag, moment.now);
        self.indexes.deadlines.tombstones.replace((slot, request.key), before, after);
    }

    fn delivered(&mut self, mut delivered: v1::Delivered) -> Applied {
        delivered.now_pending.retain(|id| !self.has_moved(SubscriptionId(*id).slot()));
        self.nodes.entry(NodeId(delivered.node)).or_default().delivered(delivered);
        Applied::done()
    }

    /// Updates the indexes after a presentity changed, or removes it if it is empty.
    fn update_indexes(&mut self, key: &PresentityKey) {
        let state = self.slots.get_mut(Slot::of(key));
        let Some(presentity) = state.presentities.get_mut(key).map(Arc::make_mut) else { return };
        let change = presentity.take_index_change();
        if change.is_empty {
            state.presentities.remove(key);
        }
        self.indexes.presentity_changed(key, &change);
    }
}

impl Applied {
    fn done() -> Applied {
        Applied::outcome(Outcome::Done)
    }

    fn refused(refusal: impl Into<CommandRefusal>) -> Applied {
        Applied::outcome(Outcome::Refused(refusal.into()))
    }

    fn is_refused_change(&self) -> bool {
        let is_change = |effect: &Effect| {
            matches!(effect, Effect::PresentityChanged(_) | Effect::Recorded(..) | Effect::NotifyDue(_))
        };
        matches!(self.outcome, Outcome::Refused(_)) && self.effects.iter().any(is_change)
    }

    fn outcome(outcome: Outcome) -> Applied {
        Applied { outcome, effects: Vec::new() }
    }

    fn with(mut self, effect: Option<Effect>) -> Applied {
        self.effects.extend(effect);
        self
    }
}

#[cfg(test)]
mod tests;
