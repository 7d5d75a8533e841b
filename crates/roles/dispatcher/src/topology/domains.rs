//! Follows the domains that tenants get while the cluster runs, and the PBXs that are upstreams.
//!
//! One manager is followed at a time. After some time the next one is, because a manager that is separated from the others has
//! an outdated list. While no manager answers, the last list stays in use.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use proto::v1::people_client::PeopleClient;
use proto::v1::{AddedDomains, FollowDomainsRequest};
use tls::InternalTls;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Streaming;
use tonic::transport::Endpoint;

use super::PING_EVERY;
use crate::cluster::Cluster;

/// The first level with a directory of people.
const LEVEL: u32 = 3;
const TURN: Duration = Duration::from_secs(30);
/// The time for the first list of a stream. A manager that has started without a majority sends no list.
const FIRST_LIST: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(250);

/// The first list of a manager, and its changes.
type Opened = (AddedDomains, Streaming<AddedDomains>);

/// Sends each different list to `listed`, which has `None` until the first list is known.
pub async fn follow(
    cluster: Arc<Cluster>,
    internal_tls: InternalTls,
    request: FollowDomainsRequest,
    listed: watch::Sender<Option<AddedDomains>>,
) {
    let mut members = cluster.members();
    let mut newest = (0, 0);
    for turn in 0_usize.. {
        let mut addresses: Vec<_> = match members.wait_for(|members| !members.is_empty()).await {
            Ok(members) => members.iter().map(|member| member.grpc.clone()).collect(),
            Err(_) => return,
        };
        // Requests wait for the first list, so all managers are asked for that list.
        if listed.borrow().is_some() {
            addresses = vec![addresses.swap_remove(turn % addresses.len())];
        }
        let id = cluster.id();
        let mut take = |added: AddedDomains| {
            // A cluster that was restored from a backup has an older catalogue.
            if id != newest.0 || added.version >= newest.1 {
                newest = (id, added.version);
                if listed.borrow().as_ref() != Some(&added) {
                    listed.send_replace(Some(added));
                }
            }
        };
        if cluster.level() < LEVEL {
            take(AddedDomains::default());
        } else if let Ok(Some((first, mut changes))) =
            timeout(FIRST_LIST, open_any(addresses, &request, &internal_tls)).await
        {
            take(first);
            let end = Instant::now() + TURN;
            while let Ok(Ok(Some(added))) = timeout_at(end, changes.message()).await {
                take(added);
            }
        }
        sleep(PAUSE).await;
    }
}

/// Returns the stream of the manager that sends a list first.
async fn open_any(
    addresses: Vec<String>,
    request: &FollowDomainsRequest,
    internal_tls: &InternalTls,
) -> Option<Opened> {
    let mut attempts: FuturesUnordered<_> =
        addresses.into_iter().map(|address| open(address, request.clone(), internal_tls)).collect();
    loop {
        if let Some(opened) = attempts.next().await? {
            return Some(opened);
        }
    }
}

async fn open(address: String, request: FollowDomainsRequest, internal_tls: &InternalTls) -> Option<Opened> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).ok()?.connect_timeout(PING_EVERY);
    let endpoint = endpoint
        .http2_keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_EVERY)
        .keep_alive_while_idle(true);
    let channel = endpoint.connect_with_connector(internal_tls.connector()).await.ok()?;
    let mut changes = PeopleClient::new(channel).follow_domains(request).await.ok()?.into_inner();
    let first = changes.message().await.ok()??;
    Some((first, changes))
}
