//! What the agents of different groups exchange: calls with their answers, and the updates of feeds.
//!
//! An agent knows neither where another group is nor who listens to its own feed. The crate `router` decides both.

mod quota_counts;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use catalogue::{Catalogue, CatalogueNews};
use placement::{GroupId, PresentityKey, Slot};
use presence::compositor::Composed;
use proto::v1;
use sip::Message;

pub use self::quota_counts::{QuotaCounts, QuotaPage};
use crate::api::{ApiReply, ApiRequest};
use crate::shard::{Ended, FrozenDocuments, Subscription, SubscriptionId, WatcherStatus};
use crate::values::LinkId;

/// What an agent passes to the router of its manager.
#[derive(Debug)]
pub enum ToRouter {
    Request(GroupId, RoutedRequest),
    /// The agent chooses the number, and gets exactly one [`FromRouter::Answer`] with it.
    Call(GroupId, CallNumber, RoutedCall),
    Answer(CallNumber, CallResult),
    /// Updates for all listeners.
    Publish(Vec<FeedUpdate>),
    /// The whole feed, for the listeners that have caused a [`FromRouter::BeginAgain`].
    Repeat(Vec<FeedUpdate>),
}

/// What the router passes to an agent.
#[derive(Debug)]
pub enum FromRouter {
    Request(RoutedRequest),
    Call(CallNumber, RoutedCall),
    Answer(CallNumber, CallResult),
    /// A piece of the feed of another group.
    Feed(GroupId, Vec<FeedUpdate>),
    /// A listener is new, or has lost updates.
    BeginAgain,
}

/// A SIP request for another group. It needs no [`CallNumber`], because SIP matches the responses and repeats what is lost.
#[derive(Clone, Debug)]
pub struct RoutedRequest {
    pub link: LinkId,
    pub message: Message,
    /// The presentity, if the request names it by an alias.
    pub main: Option<PresentityKey>,
}

/// Pairs a call with its answer on one hop.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallNumber(pub u64);

#[derive(Clone, Debug)]
pub enum RoutedCall {
    Api(Box<ApiRequest>),
    Watches(WatchQuestion),
    /// Stores a copy of what level 1 stored under an old name. Done when the copy is committed.
    ImportName(Box<v1::MovePresentity>),
    /// Done after all applied changes were passed to the history. The shell of the agent passes them before the agent gets this call.
    FlushHistory,
}

pub type CallResult = Result<RoutedAnswer, CallFailure>;

#[derive(Clone, Debug)]
pub enum RoutedAnswer {
    Api(Box<ApiReply>),
    /// By the place in the list. `None`: the group has not started yet, or a split has moved the presentity.
    Watches(Vec<(u16, Option<WatchState>)>),
    Done,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallFailure {
    /// No replica serves the group. The call had no effect.
    Unreachable,
    /// A queue is full. The call had no effect.
    Overloaded,
    /// The call may have had its effect.
    Lost,
}

/// Asks for the state of those watches of a list whose presentities are in the called group.
#[derive(Clone, Debug)]
pub struct WatchQuestion {
    pub id: SubscriptionId,
    /// The generation of the list that asks.
    pub generation: u64,
    pub subscription: Arc<Subscription>,
    /// The aliases of the watcher.
    pub addresses: Vec<PresentityKey>,
    /// The watcher may have a state from another manager, whose replica was ahead.
    pub needs_read: bool,
    /// The place in the list, the main address, and billing's decision.
    pub watches: Vec<(u16, PresentityKey, WatcherStatus)>,
}

#[derive(Clone, Debug)]
pub enum WatchState {
    Active(Arc<Composed>),
    Pending,
    /// With a reason of RFC 6665 section 4.1.3. Only "rejected" travels between groups.
    Terminated(Ended),
}

/// The newest value of one key in the feed of a group. An update replaces an unsent update of the same key.
#[derive(Clone, Debug)]
pub enum FeedUpdate {
    /// The feed begins again: all lists, subscriptions to lists and quotas follow, and then [`Self::Complete`].
    Begin,
    /// From the group that has the catalogue. It stays within a manager, because every manager has a replica of that group.
    Catalogue(Box<Catalogue>, CatalogueNews),
    /// The documents that the leader of a group offers to the catalogue. This stays within a manager too.
    Frozen(Arc<FrozenDocuments>),
    /// The lists that are stored under an address.
    Lists(PresentityKey, Option<Arc<ListDocuments>>),
    ListSubscription(SubscriptionId, Option<Arc<Subscription>>),
    /// The state or the rules of a presentity have changed.
    Changed(PresentityKey),
    /// Any presentity of the group may have changed.
    AllChanged,
    /// The rules of the group know this watcher by other aliases than before.
    AliasesChanged(PresentityKey),
    /// The group knows of a user with an alias.
    HasAliases,
    /// The phones of a user that have registered over a new flow, oldest first.
    MovedPhones(PresentityKey, Vec<v1::MovePhone>),
    /// A flow has lost its vouch for this user.
    VouchEnded(PresentityKey),
    /// Groups with the same scope count their subscriptions together.
    QuotaScope(GroupId),
    /// The quotas of many accounts, in a feed that begins again. Other managers get a [`Self::Quota`] for each account.
    QuotaPage(QuotaPage),
    /// The live subscriptions of an account in the group, by the hash of the account.
    Quota {
        account: u64,
        subscriptions: u32,
    },
    Erased(v1::ErasureProgress),
    /// What was not sent since [`Self::Begin`] does not exist in these slots, and any presentity may have changed.
    Complete {
        slots: Arc<BTreeSet<Slot>>,
        /// The new group, if a split is the reason. It has the subscriptions that the quotas have lost.
        child: Option<GroupId>,
    },
}

/// The documents share their bytes with the shard.
#[derive(Debug, Default, PartialEq)]
pub struct ListDocuments {
    /// The list with this address.
    pub list: Option<Bytes>,
    /// The lists that this user made for itself, and their addresses.
    pub own: Bytes,
    pub own_addresses: Vec<String>,
}
