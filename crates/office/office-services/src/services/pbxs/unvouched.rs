//! Finds the users whose phones are registered at a PBX that vouches, and have no vouch.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use placement::PresentityKey;
use presence_agent::api::{ApiReply, ApiRequest};
use proto::v1::{ConnectorRights, UnvouchedUser};
use sip::control::VouchFlaw;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::state::{OfficeApi, OfficeLink};

/// The last search in all domains. A search reads all presentities, so the clients of tenants must not be able to repeat it at will.
#[derive(Default)]
pub struct UnvouchedUsers(Mutex<Option<(Instant, Arc<Found>)>>);

type Found = Vec<(PresentityKey, VouchFlaw)>;

const MAX_AGE: Duration = Duration::from_secs(5);
/// A group without a leader must not delay the list of PBXs.
const SEARCH_TIME: Duration = Duration::from_secs(1);

impl UnvouchedUsers {
    /// Returns some users of each domain that the rights cover.
    pub async fn of(
        &self,
        link: &OfficeLink,
        api: &OfficeApi,
        rights: &ConnectorRights,
    ) -> Vec<UnvouchedUser> {
        let all = self.recent(link, api).await;
        let covered = all.iter().filter(|(user, _)| catalogue::covers(rights, user.domain()));
        covered
            .map(|(user, flaw)| UnvouchedUser { user: user.to_string(), advice: flaw.advice().to_owned() })
            .collect()
    }

    async fn recent(&self, link: &OfficeLink, api: &OfficeApi) -> Arc<Found> {
        let mut last = self.0.lock().await;
        if let Some((_, found)) = last.as_ref().filter(|(at, _)| at.elapsed() < MAX_AGE) {
            return found.clone();
        }
        let found = Arc::new(search(link, api, vouching_domains(api), Instant::now() + SEARCH_TIME).await);
        *last = Some((Instant::now(), found.clone()));
        found
    }
}

/// Returns some users of each of these domains, from the groups that answer in time.
pub async fn search(link: &OfficeLink, api: &OfficeApi, domains: Vec<String>, deadline: Instant) -> Found {
    if domains.is_empty() {
        return Vec::new();
    }
    let request = ApiRequest::Unvouched(domains);
    let calls =
        api.demux.ids().into_iter().map(|group| timeout_at(deadline, link.call(group, request.clone())));
    let mut found = Vec::new();
    for reply in join_all(calls).await {
        if let Ok(Ok(ApiReply::Unvouched(of_group))) = reply {
            found.extend(of_group);
        }
    }
    found
}

fn vouching_domains(api: &OfficeApi) -> Vec<String> {
    let entries = api.integrations.entries();
    let vouching = entries.usable_pbxs().filter(|pbx| pbx.checked.settings.vouches);
    vouching.flat_map(|pbx| pbx.domains.iter().cloned()).collect()
}
