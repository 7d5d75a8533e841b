//! Follows the domains that tenants get while the cluster runs, and the PBXs that are upstreams.
//!
//! One manager is followed at a time. After some time the next one is, because a manager that is separated from the others has
//! an outdated list. While no manager answers, the last list stays in use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use proto::v1::{AddedDomains, FollowDomainsRequest};
use rpc::v1::people_client::PeopleClient;
use tls::InternalTls;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Streaming;
use tonic::transport::Endpoint;

use super::PING_EVERY;
use crate::cluster::Cluster;

/// Data below this level has no PBX that is an upstream. So calls need not wait for a cluster that has yet to raise its level.
const UPSTREAMS_LEVEL: u32 = 4;
const TURN: Duration = Duration::from_secs(30);
/// The time for the first list of a stream. A manager that has started without a majority sends no list.
const FIRST_LIST: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(250);

/// The stream of a manager.
struct Opened {
    address: String,
    first: AddedDomains,
    changes: Streaming<AddedDomains>,
}

/// The lists of the newest version of the catalogue.
#[derive(Default)]
struct Lists {
    cluster: u64,
    version: u64,
    by_manager: BTreeMap<String, Arc<AddedDomains>>,
}

/// Sends each different list to `listed`, which has `None` until the first list is known.
pub async fn follow(
    cluster: Arc<Cluster>,
    internal_tls: InternalTls,
    request: impl Fn() -> FollowDomainsRequest,
    listed: watch::Sender<Option<Arc<AddedDomains>>>,
) {
    let mut members = cluster.members();
    let mut lists = Lists::default();
    for turn in 0_usize.. {
        let mut addresses: Vec<_> = match members.wait_for(|members| !members.is_empty()).await {
            Ok(members) => members.iter().map(|member| member.grpc.clone()).collect(),
            Err(_) => return,
        };
        lists.by_manager.retain(|address, _| addresses.contains(address));
        // Requests wait for the first list, so all managers are asked for that list.
        if listed.borrow().is_some() {
            let address = addresses.swap_remove(turn % addresses.len());
            // A manager that is down must not keep a PBX listed.
            lists.by_manager.remove(&address);
            addresses = vec![address];
        } else if cluster.level() < UPSTREAMS_LEVEL {
            let is_held = placement::ClusterId(cluster.id()).is_drill();
            listed.send_replace(Some(Arc::new(AddedDomains { is_held, ..AddedDomains::default() })));
        }
        let id = cluster.id();
        let request = request();
        if let Ok(Some(opened)) = timeout(FIRST_LIST, open_any(addresses, &request, &internal_tls)).await {
            let Opened { address, first, mut changes } = opened;
            let mut take = |added| {
                let merged = lists.merge(id, &address, added);
                if merged.is_some() && *listed.borrow() != merged {
                    listed.send_replace(merged);
                }
            };
            take(first);
            let end = Instant::now() + TURN;
            while let Ok(Ok(Some(added))) = timeout_at(end, changes.message()).await {
                take(added);
            }
        }
        sleep(PAUSE).await;
    }
}

impl Lists {
    /// Returns a manager's list with the PBXs that only other managers list; `None` if the list is outdated. The settings of managers
    /// differ during a rolling restart, and a PBX in those settings must not come and go with each turn.
    fn merge(&mut self, cluster: u64, manager: &str, mut added: AddedDomains) -> Option<Arc<AddedDomains>> {
        // The version rises with each log-in, so with the version every turn would make the proxy read the same list again.
        let version = std::mem::take(&mut added.version);
        // A manager of a drill may have a production address in its settings, and then production sends the list.
        if placement::ClusterId(cluster).is_drill() && !added.is_held {
            return Some(Arc::new(AddedDomains { is_held: true, pbxs: Vec::new(), ..added }));
        }
        // A cluster that was restored from a backup has an older catalogue.
        if cluster != self.cluster || version > self.version {
            *self = Lists { cluster, version, by_manager: BTreeMap::new() };
        } else if version < self.version {
            return None;
        }
        self.by_manager.remove(manager);
        let own = Arc::new(added);
        let mut merged = own.clone();
        if !self.by_manager.is_empty() {
            let mut domains: BTreeSet<_> = own.pbxs.iter().flat_map(|pbx| &pbx.domains).collect();
            for pbx in self.by_manager.values().flat_map(|other| &other.pbxs) {
                if !pbx.domains.iter().any(|domain| domains.contains(domain)) {
                    domains.extend(&pbx.domains);
                    Arc::make_mut(&mut merged).pbxs.push(pbx.clone());
                }
            }
        }
        self.by_manager.insert(manager.to_owned(), own);
        Some(merged)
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
    Some(Opened { address, first, changes })
}

#[cfg(test)]
mod tests {
    use proto::v1::UpstreamPbx;

    use super::*;

    #[test]
    fn a_pbx_stays_until_no_manager_lists_it_or_the_catalogue_changes() {
        let pbx = UpstreamPbx { domains: vec!["a.test".into()], ..UpstreamPbx::default() };
        let mut lists = Lists::default();
        let mut count = |manager, version, listed| {
            let added = AddedDomains { version, pbxs: vec![pbx.clone(); listed], ..AddedDomains::default() };
            lists.merge(7, manager, added).map(|merged| merged.pbxs.len())
        };

        assert_eq!([count("a", 1, 1), count("b", 1, 1), count("b", 1, 0)], [Some(1); 3]);
        assert_eq!(count("a", 1, 0), Some(0));
        assert_eq!([count("a", 2, 1), count("b", 3, 0), count("a", 2, 1)], [Some(1), Some(0), None]);
    }
}
