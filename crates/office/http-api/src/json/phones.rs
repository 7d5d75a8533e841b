//! The phones of a user. The managers know only subscriptions; those with the same flow and Contact belong to one phone.

use std::collections::BTreeMap;

use proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::SubscriptionStatus;

/// `GET /v1/phones/{uri}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct UserPhones {
    pub user: String,
    pub phones: Vec<WatchingPhone>,
    /// The groups whose subscriptions are missing, because no manager has answered for them.
    pub missing_groups: Vec<u32>,
}

/// A phone that has subscriptions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct WatchingPhone {
    pub contact: String,
    /// The address and port that the dispatcher sees: those of the phone, its NAT or its proxy.
    pub address: String,
    /// Such as `UDP` or `TLS`.
    pub transport: String,
    /// The inner address of the dispatcher; empty unless the operator asks.
    pub dispatcher: String,
    pub flow: FlowStatus,
    /// The flow has been open or closed for at least so many seconds; 0 if it is unknown.
    pub flow_seconds: u64,
    pub subscriptions: Vec<PhoneSubscription>,
}

text_enum! {
    /// A flow is closed from a NOTIFY that fails or is slow until the phone accepts a NOTIFY or registers.
    FlowStatus {
        Open = "open",
        Closed = "closed",
        Unknown = "unknown",
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PhoneSubscription {
    /// The address to which the phone has subscribed.
    pub presentity: String,
    pub event: String,
    pub is_list: bool,
    pub state: SubscriptionStatus,
    /// Seconds left.
    pub expires: u32,
    pub call_id: String,
    /// The manager that notifies the phone.
    pub owner_name: String,
    /// The phone has not accepted the newest state yet. Absent if the owner did not answer, or is older than version 0.5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub is_due: Option<bool>,
    /// The result of the last NOTIFY; empty if `is_due` is absent.
    pub last_notify: String,
}

impl UserPhones {
    pub fn new(user: String, found: v1::SubscriptionsResponse) -> UserPhones {
        let mut by_phone = BTreeMap::<_, Vec<_>>::new();
        for one in found.subscriptions {
            let phone = [&one.address, &one.transport, &one.dispatcher, &one.contact].map(String::clone);
            by_phone.entry(phone).or_default().push(one);
        }
        let mut phones = Vec::new();
        for ([address, transport, dispatcher, contact], mut subscriptions) in by_phone {
            subscriptions.sort_by_cached_key(|one| (one.presentity.clone(), one.event.clone()));
            let (flow, flow_seconds) = flow_of(&subscriptions);
            let subscriptions = subscriptions.into_iter().map(Into::into).collect();
            phones.push(WatchingPhone {
                contact,
                address,
                transport,
                dispatcher,
                flow,
                flow_seconds,
                subscriptions,
            });
        }
        UserPhones { user, phones, missing_groups: found.missing_groups }
    }
}

/// Returns the state of a phone's flow, and its seconds. An owner notices an outage only if it sends a NOTIFY meanwhile. So one
/// closed flow outweighs the others, and of the times without a failure only the shortest is certain.
fn flow_of(subscriptions: &[v1::UserSubscription]) -> (FlowStatus, u64) {
    let deliveries = || subscriptions.iter().filter_map(|subscription| subscription.delivery.as_ref());
    if let Some(seconds) = deliveries().filter_map(|delivery| delivery.closed_for).max() {
        return (FlowStatus::Closed, seconds);
    }
    match deliveries().filter_map(|delivery| delivery.accepted_for).min() {
        Some(seconds) => (FlowStatus::Open, seconds),
        None => (FlowStatus::Unknown, 0),
    }
}

impl From<v1::UserSubscription> for PhoneSubscription {
    fn from(subscription: v1::UserSubscription) -> Self {
        PhoneSubscription {
            presentity: subscription.presentity,
            event: subscription.event,
            is_list: subscription.is_list,
            state: subscription.state.into(),
            expires: subscription.expires,
            call_id: subscription.call_id,
            owner_name: subscription.owner_name,
            is_due: subscription.delivery.as_ref().map(|delivery| delivery.is_due),
            last_notify: subscription.delivery.map(|delivery| delivery.last_notify).unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flow_is_closed_since_the_first_owner_has_noticed_it() {
        let keys = vec![key(None, Some(900)), key(Some(20), None), key(Some(70), None), of_older_owner()];

        assert_eq!(flows(keys), [(FlowStatus::Closed, 70, 4)]);
    }

    #[test]
    fn a_flow_is_open_since_the_last_failure_at_any_owner() {
        let keys = vec![key(None, Some(900)), key(None, Some(30)), key(None, None), of_older_owner()];

        assert_eq!(flows(keys), [(FlowStatus::Open, 30, 4)]);
    }

    #[test]
    fn a_flow_is_unknown_if_no_owner_that_answers_has_used_it() {
        assert_eq!(flows(vec![key(None, None), of_older_owner()]), [(FlowStatus::Unknown, 0, 2)]);
    }

    #[test]
    fn phones_behind_one_proxy_differ_by_their_contacts() {
        let other = v1::UserSubscription { contact: "sip:bob@10.1.1.2".into(), ..key(Some(5), None) };

        let found = flows(vec![key(None, Some(900)), other]);

        assert_eq!(found, [(FlowStatus::Open, 900, 1), (FlowStatus::Closed, 5, 1)]);
    }

    fn key(closed_for: Option<u64>, accepted_for: Option<u64>) -> v1::UserSubscription {
        let delivery = v1::SubscriptionDelivery { closed_for, accepted_for, ..Default::default() };
        v1::UserSubscription { delivery: Some(delivery), ..of_older_owner() }
    }

    fn of_older_owner() -> v1::UserSubscription {
        v1::UserSubscription {
            address: "198.51.100.7:5060".into(),
            contact: "sip:bob@10.1.1.1".into(),
            ..Default::default()
        }
    }

    /// Returns the flow of each phone, its seconds, and the number of its subscriptions.
    fn flows(subscriptions: Vec<v1::UserSubscription>) -> Vec<(FlowStatus, u64, usize)> {
        let found = v1::SubscriptionsResponse { subscriptions, missing_groups: Vec::new() };
        let phones = UserPhones::new("sip:bob@lab.test".into(), found).phones;
        phones.into_iter().map(|phone| (phone.flow, phone.flow_seconds, phone.subscriptions.len())).collect()
    }
}
