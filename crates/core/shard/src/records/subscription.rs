//! A subscription as the group records it (RFC 6665). NOTIFYs are not recorded; their CSeqs are derived from the
//! epoch.

use std::fmt;
use std::time::Duration;

use mutants::{Mutant, broken};
use placement::{NodeId, PresentityKey, Slot};
use presence::position::Position;
use presence::time::{Lifetime, Timestamp};
use proto::v1;

use super::{CommandRefusal, Dialog, Moment, WatcherStatus};

/// Identifies a subscription by the local tag of its dialog: the slot of the presentity in the highest bits, and a
/// hash of the tag below. Tags are signed, so clients cannot choose an id. If two tags have the same id, the later
/// dialog is refused as unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SubscriptionId(pub u64);

/// Why a subscription ended (RFC 6665 section 4.1.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    Timeout,
    /// Rejected by billing.
    Rejected,
    NoResource,
    /// The presentity or the watcher has another key now. The watcher is asked to subscribe again.
    Deactivated,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Subscription {
    pub dialog: Dialog,
    /// The node that notifies the watcher: the one that took its last request, unless the subscription was moved.
    pub owner: NodeId,
    /// Incremented whenever the owner may not know all CSeqs that were used.
    pub epoch: u32,
    /// The position of the watcher's last request. It requires a NOTIFY.
    pub asked_at: Position,
    /// For an ended subscription: when its record is removed.
    pub expires_at: Timestamp,
    /// The reason in `Subscription-State: terminated`.
    pub ended: Option<Ended>,
}

impl SubscriptionId {
    const HASH_BITS: u32 = 54;

    /// Returns `None` if the tag does not begin with a slot.
    pub fn of(local_tag: &str) -> Option<SubscriptionId> {
        let slot = u64::from(Slot::from_prefix(local_tag)?.number());
        let hash = placement::hash(local_tag.as_bytes()) >> (u64::BITS - Self::HASH_BITS);
        Some(SubscriptionId(slot << Self::HASH_BITS | hash))
    }

    pub(crate) fn first_in(slot: Slot) -> SubscriptionId {
        SubscriptionId(u64::from(slot.number()) << Self::HASH_BITS)
    }

    pub fn slot(self) -> Slot {
        const { assert!(Slot::COUNT as u64 == 1 << (u64::BITS - Self::HASH_BITS)) };
        Slot::new((self.0 >> Self::HASH_BITS) as u16).expect("the ten bits above the hash are a slot number")
    }
}

impl Ended {
    const ALL: [Ended; 4] = [Ended::Timeout, Ended::Rejected, Ended::NoResource, Ended::Deactivated];

    pub fn as_str(self) -> &'static str {
        match self {
            Ended::Timeout => "timeout",
            Ended::Rejected => "rejected",
            Ended::NoResource => "noresource",
            Ended::Deactivated => "deactivated",
        }
    }

    pub fn named(name: &str) -> Option<Ended> {
        Ended::ALL.into_iter().find(|ended| ended.as_str() == name)
    }
}

impl Subscription {
    /// The low bits of a CSeq, which count within an epoch. The epoch is in the bits above.
    pub const CSEQ_BITS: u32 = 12;

    /// The number of epochs, so that CSeqs stay below 2^31.
    pub const EPOCHS: u32 = 1 << (31 - Subscription::CSEQ_BITS);

    /// How long after its deadline the leader lets a record expire. A subscription can be refreshed until then: Polycom phones refresh
    /// 0.2 s late, and would get 481.
    pub const GRACE: Duration = Duration::from_millis(500);

    /// How long an ended subscription is kept, in seconds: 64*T1 is 32 s, for the final NOTIFY and for late copies
    /// of the request that ended it.
    pub(crate) const KEPT_AFTER_END: Lifetime = Lifetime(64);
    pub(crate) const TOO_LONG: CommandRefusal =
        CommandRefusal::Malformed("the dialog is longer than 64 KiB, or a value contains a line end");

    pub(crate) fn new(dialog: Dialog, owner: NodeId, moment: Moment) -> Subscription {
        let expires_at = moment.now + dialog.numbers.lifetime;
        Subscription { dialog, owner, epoch: 1, asked_at: moment.at, expires_at, ended: None }
    }

    /// Returns the subscription of a phone that lost it and sends its first request again.
    pub(crate) fn restarted(&self, dialog: Dialog, owner: NodeId, moment: Moment) -> Subscription {
        // The dialog has the same identifiers, so its CSeqs must rise.
        Subscription { epoch: self.epoch + 1, ..Subscription::new(dialog, owner, moment) }
    }

    /// Returns the record of a fetch, which is not stored.
    pub fn of_fetch(command: &v1::Subscribe) -> Option<Subscription> {
        let dialog = Dialog::of(command)?;
        let owner = NodeId(command.owner);
        let ended = Some(Ended::Timeout);
        Some(Subscription {
            dialog,
            owner,
            epoch: 1,
            asked_at: Position::default(),
            expires_at: Timestamp::default(),
            ended,
        })
    }

    pub fn is_live(&self) -> bool {
        self.ended.is_none()
    }

    /// Returns whether the subscription is live, and ends with the vouch for its flow.
    pub fn needs_vouch(&self) -> bool {
        self.dialog.numbers.is_vouched && self.is_live()
    }

    /// Returns whether the subscription has timed out before it was approved (RFC 3857 section 4.7.1).
    pub fn is_waiting(&self) -> bool {
        self.ended == Some(Ended::Timeout) && self.is_pending()
    }

    /// Returns whether the record is kept only because its watcher waits; no NOTIFY is due.
    pub fn is_kept_waiting(&self) -> bool {
        self.is_waiting() && self.asked_at == Position::default()
    }

    pub fn presentity(&self) -> PresentityKey {
        PresentityKey::restored(self.dialog.presentity())
    }

    /// Returns whether the watcher waits for approval.
    pub fn is_pending(&self) -> bool {
        self.dialog.numbers.state == WatcherStatus::Pending
    }

    /// Returns whether the watcher may see the presentity's state.
    pub fn may_see_state(&self) -> bool {
        let may_end_with_state = !matches!(self.ended, Some(Ended::Rejected | Ended::Deactivated));
        may_end_with_state && (!self.is_pending() || broken(Mutant::PendingShown))
    }

    pub fn state(&self) -> WatcherStatus {
        if self.is_pending() { WatcherStatus::Pending } else { WatcherStatus::Active }
    }

    /// Returns the subscription after a request in its dialog: refreshed, moved to the node that took the request,
    /// or ended.
    pub(crate) fn refreshed(
        &self,
        requested: Dialog,
        owner: NodeId,
        is_informed: bool,
        moment: Moment,
    ) -> Result<Subscription, CommandRefusal> {
        let old = &self.dialog;
        if !old.is_same_usage(&requested) || self.ended.is_some() {
            return Err(CommandRefusal::UnknownSubscription);
        }
        // The last request may arrive again through another dispatcher.
        let is_last = old.numbers.request.is_repeated_by(&requested.numbers.request);
        if requested.numbers.cseq <= old.numbers.cseq && !is_last {
            return Err(CommandRefusal::OutOfOrder);
        }
        let dialog = old.refreshed(requested).ok_or(Self::TOO_LONG)?;
        let moved = !old.is_reached_like(&dialog);
        let expires_at = moment.now + dialog.numbers.lifetime;
        let is_same = dialog.numbers.state == old.numbers.state;
        let asked_at = if is_informed && is_same { self.asked_at } else { moment.at };
        let mut new =
            Subscription { dialog, expires_at, asked_at, owner: self.owner, epoch: self.epoch, ended: None };
        let changed = self.is_pending() != new.is_pending();
        if !new.set_owner(owner) && (moved || changed) {
            // A phone at the old address may answer 481, which must not end the subscription. A NOTIFY in flight
            // has the old state of the authorisation.
            new.epoch += 1;
        }
        if new.dialog.numbers.lifetime == Lifetime::ZERO {
            new.end(Ended::Timeout, moment);
        }
        Ok(new)
    }

    /// Applies billing's decision. Returns whether it changes anything; the NOTIFY in flight is then outdated.
    pub(crate) fn set_state(&mut self, state: WatcherStatus, moment: Moment) -> bool {
        if self.ended.is_some() {
            return false;
        }
        match state {
            WatcherStatus::Rejected => self.end(Ended::Rejected, moment),
            WatcherStatus::Deactivated => self.end(Ended::Deactivated, moment),
            WatcherStatus::Active | WatcherStatus::Pending if state != self.state() => {
                self.dialog.numbers.state = state;
                self.asked_at = moment.at;
            }
            _ => return false,
        }
        self.epoch += 1;
        true
    }

    /// The phone is reached in another way now; see [`Self::refreshed`].
    pub(crate) fn move_to(&mut self, dialog: Dialog) {
        self.dialog = dialog;
        self.epoch += 1;
    }

    /// Sets the owner, and raises the epoch if the owner is new, because a new owner does not know the used CSeqs. Returns whether the
    /// owner is new.
    pub(crate) fn set_owner(&mut self, owner: NodeId) -> bool {
        let is_new = owner != self.owner;
        if is_new {
            self.owner = owner;
            self.epoch += u32::from(!broken(Mutant::EpochStays));
        }
        is_new
    }

    /// Returns whether the owner of this record can use no CSeq that the owner of the `earlier` record has used.
    pub(crate) fn may_follow(&self, earlier: &Subscription) -> bool {
        // The simulation is to find that mutant by what watchers receive.
        let keeps_epoch = self.owner == earlier.owner || broken(Mutant::EpochStays);
        self.epoch > earlier.epoch || self.epoch == earlier.epoch && keeps_epoch
    }

    pub(crate) fn end(&mut self, why: Ended, moment: Moment) {
        self.ended = Some(why);
        self.asked_at = moment.at;
        self.expires_at = moment.now + Self::KEPT_AFTER_END;
    }

    /// Ends a subscription whose watcher does not have the dialog any more, so no NOTIFY follows. The record is
    /// kept as for every end, so that a late copy of the first request does not create the dialog again.
    pub(crate) fn end_without_notify(&mut self, moment: Moment) {
        self.end(Ended::NoResource, moment);
        self.asked_at = Position::default();
    }
}

impl fmt::Display for SubscriptionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}
