//! The state of a presentity: reading and setting it, and what follows from it for a watcher or a call.

use std::collections::BTreeMap;
use std::sync::Arc;

use placement::PresentityKey;
use proto::{Right, op, v1};
use tonic::metadata::MetadataValue;

use crate::clients::caller::{Caller, Door};
use crate::clients::rights::Rights;
use crate::clients::throttle::RequestKind;
use crate::error::ApiResult;
use crate::gate::ApiGate;
use crate::gate::checks::{calling_party, check_note, check_publication, check_source};
use crate::managers::ManagerClient;

pub struct StatusApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
}

impl StatusApi {
    /// Returns the state of a presentity; to reception and screens their view of it.
    pub async fn get(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        consistent: bool,
    ) -> ApiResult<v1::PresentityState> {
        let mut state = if caller.reads_views_of(std::slice::from_ref(presentity)) {
            self.gate.count(RequestKind::Read, caller)?;
            self.gate.view(RequestKind::Read, caller, presentity).await?.1
        } else {
            self.gate
                .call::<op::Get>(caller, v1::GetRequest { presentity: presentity.uri(), consistent })
                .await?
        };
        caller.restrict_state(&mut state);
        Ok(state)
    }

    pub async fn watchers(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
    ) -> ApiResult<v1::WatchersResponse> {
        let request = v1::WatchersRequest { presentity: presentity.uri(), followers_only: false };
        let request = self.gate.admit::<op::Watchers>(caller, request).await?;
        let found = self.managers.read::<op::Watchers>(request.clone());
        // Every manager has all subscriptions, but only the API clients that follow at itself.
        let request = v1::WatchersRequest { followers_only: true, ..request };
        let programs = self.managers.each::<op::Watchers>(request);
        let (found, programs) = tokio::join!(found, programs);
        let programs = programs.into_iter().flat_map(|answer| answer.followers).collect();
        Ok(v1::WatchersResponse { followers: programs, ..found? })
    }

    /// Returns the subscriptions of a user's phones, each with what its owner knows.
    pub async fn subscriptions(
        &self,
        caller: &Caller,
        user: &PresentityKey,
    ) -> ApiResult<v1::SubscriptionsResponse> {
        self.gate.admit::<op::Subscriptions>(caller, Default::default()).await?;
        // The caller is an administrator, but perhaps of another tenant.
        let user = self.gate.authorize(Right::ReadPrivate, caller, user).await?;
        let request = v1::SubscriptionsRequest { user: user.uri() };
        // `each` leaves out the managers that fail or are older. `read` has the reason if no manager answers.
        let (first, others) = tokio::join!(
            self.managers.read::<op::Subscriptions>(request.clone()),
            self.managers.each::<op::Subscriptions>(request)
        );
        let mut found = join_subscriptions(first?, others);
        if self.gate.access.check::<op::Vitals>(caller).is_err() {
            // As in the status, only the operator sees the inner addresses of processes.
            found.subscriptions.iter_mut().for_each(|subscription| subscription.dispatcher.clear());
        }
        Ok(found)
    }

    pub async fn sources(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
    ) -> ApiResult<v1::SourcesResponse> {
        self.read_sources(caller, presentity, false).await
    }

    pub async fn read_sources(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        consistent: bool,
    ) -> ApiResult<v1::SourcesResponse> {
        let request = v1::SourcesRequest { presentity: presentity.uri(), consistent };
        self.gate.call::<op::Sources>(caller, request).await
    }

    /// Returns whether the caller may choose the status of a presentity. Does not count a request.
    pub async fn may_choose(&self, caller: &Caller, presentity: &PresentityKey) -> bool {
        self.gate.authorize(Right::SetStatus, caller, presentity).await.is_ok()
    }

    /// Returns the sources that a caller's choice of a status may replace. Reception may choose a status but may not read the sources, so
    /// the result must not be shown.
    pub async fn sources_for_choice(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
    ) -> ApiResult<Vec<v1::Source>> {
        self.gate.count(RequestKind::Write, caller)?;
        let main = self.gate.authorize(Right::SetStatus, caller, presentity).await?;
        let request = v1::SourcesRequest { presentity: main.uri(), consistent: false };
        let found = self.managers.read::<op::Sources>(request).await?;
        Ok(found.sources)
    }

    pub async fn publish(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        request: v1::PublishRequest,
    ) -> ApiResult<v1::PublishResponse> {
        let request = v1::PublishRequest { presentity: presentity.uri(), ..request };
        let request = self.gate.admit::<op::Publish>(caller, request).await?;
        check_source(&request.source)?;
        check_publication(&request)?;
        Ok(self.managers.perform::<op::Publish>(caller, request).await?)
    }

    pub async fn remove(
        &self,
        caller: &Caller,
        presentity: &PresentityKey,
        source: &str,
    ) -> ApiResult<v1::PublishResponse> {
        let request =
            v1::RemoveRequest { presentity: presentity.uri(), source: source.to_owned(), credentials: None };
        let request = self.gate.admit::<op::Remove>(caller, request).await?;
        check_source(source)?;
        Ok(self.managers.perform::<op::Remove>(caller, request).await?)
    }

    /// Explains why a watcher sees of a presentity what it sees.
    pub async fn explain(
        &self,
        caller: &Caller,
        watcher: &PresentityKey,
        presentity: &PresentityKey,
        event: &str,
    ) -> ApiResult<v1::Explanation> {
        let request = v1::ExplainRequest {
            watcher: watcher.uri(),
            presentity: presentity.uri(),
            event: event.to_owned(),
        };
        let request = self.gate.admit::<op::Explain>(caller, request).await?;
        let presentity = &self.gate.addresses.subject(&request.presentity)?;
        let with_reader = || {
            let mut request = tonic::Request::new(request.clone());
            // Only the presentity itself may read its location.
            if caller.own_address() == Some(presentity) || matches!(caller.rights, Some(Rights::User(_))) {
                request.metadata_mut().insert("vedette-reader", MetadataValue::from_static("owner"));
            }
            request
        };
        // The result of the last NOTIFY is known to the owner of the subscription alone.
        let (found, others) = tokio::join!(
            self.managers.read::<op::Explain>(with_reader()),
            self.managers.each::<op::Explain>(with_reader())
        );
        let mut found = found?;
        for subscription in &mut found.subscriptions {
            let of_owner = others.iter().flat_map(|other| &other.subscriptions);
            let mut known = of_owner.filter(|other| other.call_id == subscription.call_id);
            if let Some(known) = known.find(|other| !other.last_notify.is_empty()) {
                subscription.last_notify.clone_from(&known.last_notify);
            }
        }
        Ok(found)
    }

    /// Returns what happens to a call.
    pub async fn decide(
        &self,
        caller: &Caller,
        called: &PresentityKey,
        calling: String,
    ) -> ApiResult<v1::CallDecision> {
        let request =
            v1::DecideRequest { called: called.uri(), caller: calling_party(calling, called.domain()) };
        let mut request = tonic::Request::new(self.gate.admit::<op::Decide>(caller, request).await?);
        // A person who tries the rules is no proof that the PBX asks.
        if caller.own_address().is_some() || matches!(caller.door, Door::Ctl | Door::Page) {
            request.metadata_mut().insert("vedette-trial", MetadataValue::from_static("1"));
        }
        Ok(self.managers.read::<op::Decide>(request).await?)
    }

    /// Performs a feature code that `account` dialled.
    pub async fn dial(
        &self,
        caller: &Caller,
        account: &PresentityKey,
        request: v1::DialRequest,
    ) -> ApiResult<v1::DialResponse> {
        let request = v1::DialRequest { account: account.uri(), ..request };
        let request = self.gate.admit::<op::Dial>(caller, request).await?;
        check_note(&request.note)?;
        Ok(self.managers.perform::<op::Dial>(caller, request).await?)
    }
}

/// Returns each subscription once, as its owner describes it if the owner has answered.
fn join_subscriptions(
    first: v1::SubscriptionsResponse,
    others: Vec<v1::SubscriptionsResponse>,
) -> v1::SubscriptionsResponse {
    let mut missing_groups = first.missing_groups.clone();
    let mut by_id = BTreeMap::new();
    for answer in std::iter::once(first).chain(others) {
        missing_groups.retain(|group| answer.missing_groups.contains(group));
        for subscription in answer.subscriptions {
            if subscription.delivery.is_some() || !by_id.contains_key(&subscription.id) {
                by_id.insert(subscription.id, subscription);
            }
        }
    }
    v1::SubscriptionsResponse { subscriptions: by_id.into_values().collect(), missing_groups }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_owner_describes_a_subscription_and_only_a_group_that_all_managers_lack_is_missing() {
        let listed = |id| v1::UserSubscription { id, ..Default::default() };
        let owned = |id| v1::UserSubscription { delivery: Some(Default::default()), ..listed(id) };
        let answer =
            |subscriptions, missing_groups| v1::SubscriptionsResponse { subscriptions, missing_groups };
        let first = answer(vec![owned(1), listed(2), listed(3)], vec![2, 3]);
        let other = answer(vec![listed(1), owned(2), listed(3), listed(4)], vec![3, 4]);

        let joined = join_subscriptions(first, vec![other]);

        assert_eq!(joined, answer(vec![owned(1), owned(2), listed(3), listed(4)], vec![3]));
    }
}
