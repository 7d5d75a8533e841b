//! Follows the domains that tenants get while the cluster runs.
//!
//! One manager is followed at a time. After some time the next one is, because a manager that is separated from the others has
//! outdated domains. While none answers, the last domains stay in use.

use std::time::Duration;

use parking_lot::Mutex;
use proto::v1::people_client::PeopleClient;
use proto::v1::{AddedDomains, FollowDomainsRequest};
use proxy::Proxy;
use tokio::time::{sleep, timeout};
use tonic::transport::Endpoint;

use super::PING_EVERY;
use crate::cluster::Cluster;

/// The first level with a directory of people.
const LEVEL: u32 = 3;
const TURN: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(250);

/// Never returns.
pub async fn follow(cluster: &Cluster, proxy: &Mutex<Proxy>, internal_tls: &tls::InternalTls) {
    let mut members = cluster.members();
    let mut newest = (0, 0);
    for turn in 0_usize.. {
        let member = members
            .wait_for(|members| !members.is_empty())
            .await
            .map(|members| members[turn % members.len()].grpc.clone());
        let id = cluster.id();
        let take = |added: AddedDomains| {
            // A cluster that was restored from a backup has an older catalogue.
            if id != newest.0 || added.version >= newest.1 {
                newest = (id, added.version);
                proxy.lock().set_added_domains(&added.domains);
            }
        };
        if let Some(address) = member.ok().filter(|_| cluster.level() >= LEVEL) {
            let _ = timeout(TURN, listen(&address, internal_tls, take)).await;
        }
        sleep(PAUSE).await;
    }
}

async fn listen(
    address: &str,
    internal_tls: &tls::InternalTls,
    mut take: impl FnMut(AddedDomains),
) -> Option<()> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).ok()?.connect_timeout(PING_EVERY);
    let endpoint = endpoint
        .http2_keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_EVERY)
        .keep_alive_while_idle(true);
    let channel = endpoint.connect_with_connector(internal_tls.connector()).await.ok()?;
    let mut changes =
        PeopleClient::new(channel).follow_domains(FollowDomainsRequest {}).await.ok()?.into_inner();
    loop {
        take(changes.message().await.ok()??);
    }
}
