//! What billing and the rules have decided about a watcher (RFC 3857 section 4.7.1), and its form in the log.

use proto::v1;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WatcherStatus {
    /// Billing was not asked, or has not answered. A refresh with this status keeps the status of its dialog.
    #[default]
    Undecided,
    Active,
    /// The watcher waits for approval; its NOTIFYs have no state.
    Pending,
    /// The subscription ends.
    Rejected,
    /// The subscription ends, and the watcher is asked to subscribe again.
    Deactivated,
}

impl From<v1::SubscriptionState> for WatcherStatus {
    fn from(stored: v1::SubscriptionState) -> WatcherStatus {
        match stored {
            v1::SubscriptionState::Unspecified => WatcherStatus::Undecided,
            v1::SubscriptionState::Active => WatcherStatus::Active,
            v1::SubscriptionState::Pending => WatcherStatus::Pending,
            v1::SubscriptionState::Rejected => WatcherStatus::Rejected,
            v1::SubscriptionState::Deactivated => WatcherStatus::Deactivated,
        }
    }
}

/// The value of a field of the type `v1::SubscriptionState`.
impl From<WatcherStatus> for i32 {
    fn from(status: WatcherStatus) -> i32 {
        let stored = match status {
            WatcherStatus::Undecided => v1::SubscriptionState::Unspecified,
            WatcherStatus::Active => v1::SubscriptionState::Active,
            WatcherStatus::Pending => v1::SubscriptionState::Pending,
            WatcherStatus::Rejected => v1::SubscriptionState::Rejected,
            WatcherStatus::Deactivated => v1::SubscriptionState::Deactivated,
        };
        stored.into()
    }
}
