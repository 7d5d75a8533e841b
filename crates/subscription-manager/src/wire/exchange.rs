//! The protobuf forms of calls, their answers, and the updates of feeds.

use placement::{PresentityKey, Slot};
use presence::compositor::Composed;
use presence::format::pidf::Basic;
use presence_agent::exchange::{
    CallFailure, CallResult, FeedUpdate, ListDocuments, RoutedAnswer, RoutedCall, WatchQuestion, WatchState,
};
use presence_agent::shard::{Ended, Subscription, WatcherStatus};
use proto::v1;
use proto::v1::wire_answer::Kind as Answer;

use super::WireFault;
use super::form::{
    WireForm, convert, enumeration, fields, names, oneof, required, tuple, unchanged, variants,
};

variants! { RoutedCall, v1::wire_call::Kind {
    Api(request) = Api(request),
    Watches(question) = Watches(question),
    ImportName(state) = ImportName(v1::WireImport { state }),
    FlushHistory = FlushHistory(()),
}}

fields! { WatchQuestion, v1::WireQuestion { id, generation, subscription, addresses, needs_read, watches } }
tuple! { (u16, PresentityKey, WatcherStatus), v1::WireWatch { place, main, billing } }
required!(RoutedCall, v1::wire_call::Kind);
required!(Subscription, v1::SubscriptionRecord);
required!(v1::MovePresentity, v1::MovePresentity);

impl WireForm<Answer> for CallResult {
    fn to_wire(&self) -> Result<Answer, WireFault> {
        Ok(match self {
            Ok(RoutedAnswer::Api(reply)) => Answer::Api(reply.to_wire()?),
            Ok(RoutedAnswer::Watches(states)) => {
                Answer::Watches(v1::WireWatchStates { states: states.to_wire()? })
            }
            Ok(RoutedAnswer::Done) => Answer::Done(()),
            Err(failure) => Answer::Failure(failure.to_wire()?),
        })
    }

    fn from_wire(answer: Answer) -> Result<CallResult, WireFault> {
        Ok(match answer {
            Answer::Api(reply) => Ok(RoutedAnswer::Api(WireForm::from_wire(reply)?)),
            Answer::Watches(watches) => Ok(RoutedAnswer::Watches(WireForm::from_wire(watches.states)?)),
            Answer::Done(()) => Ok(RoutedAnswer::Done),
            Answer::Failure(failure) => Err(CallFailure::from_wire(failure)?),
        })
    }
}

oneof! { WatchState, v1::WireWatchState, v1::wire_watch_state::Kind {
    Active(composed) = Active(composed),
    Pending = Pending(()),
} to_wire {
    Self::Terminated(_) => Wire::Rejected(()),
} from_wire {
    Wire::Rejected(()) => Self::Terminated(Ended::Rejected),
}}

fields! { Composed, v1::WireComposed {
    document, hash, content_type, version_at, status, status_for_calls, is_open as basic, notes, activities,
    hides_location,
}}
tuple! { (u16, Option<WatchState>), v1::WirePlacedState { place, state } }
enumeration! { CallFailure, v1::WireFailure { Unreachable, Overloaded, Lost } }
required!(CallResult, Answer);

oneof! { FeedUpdate, v1::WireUpdate, v1::wire_update::Kind {
    Begin = Begin(()),
    Complete { slots, child } = Complete(v1::WireComplete { slots, child }),
    Lists(address, documents) = Lists(v1::WireLists { address, documents }),
    ListSubscription(id, subscription) = ListSubscription(v1::WireListSubscription { id, subscription }),
    Changed(presentity) = Changed(presentity),
    AllChanged = AllChanged(()),
    AliasesChanged(watcher) = AliasesChanged(watcher),
    HasAliases = HasAliases(()),
    MovedPhones(user, moves) = MovedPhones(v1::WireMovedPhones { user, moves }),
    VouchEnded(user) = VouchEnded(user),
    QuotaScope(scope) = QuotaScope(scope),
    Quota { account, subscriptions } = Quota(v1::WireQuota { account, subscriptions }),
    Erased(progress) = Progress(progress),
} to_wire {
    Self::QuotaPage(_) => return Err(WireFault::Unsendable("a page of quotas")),
    Self::Frozen(_) => return Err(WireFault::Unsendable("an offer to the catalogue")),
    Self::Catalogue(..) => return Err(WireFault::Unsendable("the catalogue")),
}}

fields! { ListDocuments, v1::WireListDocuments { list, own, own_addresses } }

unchanged!(v1::MovePresentity, v1::MovePhone, v1::ErasureProgress);
convert!(Basic, bool, |basic| *basic == Basic::Open, |is_open| {
    if is_open { Basic::Open } else { Basic::Closed }
});
convert!(Slot, u32, |slot| slot.number().into(), |number| {
    Slot::new(u16::from_wire(number)?).ok_or(WireFault::Unknown("slot"))?
});
convert!(Subscription, v1::SubscriptionRecord, |subscription| subscription.record(), |record| {
    Subscription::of_record(record).map_err(WireFault::invalid)?
});
