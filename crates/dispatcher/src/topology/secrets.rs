//! Checks that managers and this dispatcher accept each other's signatures; see [`placement::secrets`].
//!
//! The topology contains the secrets that each manager had when it last started. A manager that is down may return with other
//! secrets, so a conflict is confirmed with the managers that answer.

use std::cmp::Ordering;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use placement::secrets::{self, SecretConflict};
use proto::v1::{DirectoryMember, HelloRequest};
use rpc::v1::membership_client::MembershipClient;
use tokio::time::timeout;
use tonic::transport::Endpoint;
use tracing::error;

use super::LARGEST;
use crate::cluster::Cluster;

const ANSWER: Duration = Duration::from_secs(1);

/// Returns if most managers have other secrets than `ours` when this dispatcher starts. A later conflict is only logged, because
/// stopping would not help the phones of this dispatcher.
pub async fn refused(
    cluster: Arc<Cluster>,
    ours: Vec<u64>,
    internal_tls: tls::InternalTls,
) -> SecretConflict {
    let mut members = cluster.members();
    let mut has_fitted = false;
    members.mark_changed();
    loop {
        // The sender lives as long as `cluster`.
        let _ = members.changed().await;
        let listed = members.borrow_and_update().clone();
        if conflict(&ours, &listed).is_none() {
            has_fitted |= !listed.is_empty();
            continue;
        }
        let there = join_all(listed.iter().map(|member| ask(member, &internal_tls))).await;
        let there: Vec<_> = there.into_iter().flatten().collect();
        match conflict(&ours, &there) {
            Some(conflict) if !has_fitted && conflict.weight() == Ordering::Greater => return conflict,
            Some(conflict) => {
                error!(%conflict, "Managers and this dispatcher do not accept each other's signatures, so watchers miss NOTIFYs: give them the same secrets");
            }
            None => {}
        }
    }
}

fn conflict(ours: &[u64], members: &[DirectoryMember]) -> Option<SecretConflict> {
    secrets::conflict(ours, members.iter().map(|member| (member.name.as_str(), member.secrets.as_slice())))
}

/// Returns the member with its present secrets; `None` if it does not answer.
async fn ask(member: &DirectoryMember, internal_tls: &tls::InternalTls) -> Option<DirectoryMember> {
    let endpoint = Endpoint::from_shared(format!("http://{}", member.grpc)).ok()?;
    let asked = async {
        let channel = endpoint.connect_with_connector(internal_tls.connector()).await.ok()?;
        let mut client = MembershipClient::new(channel).max_decoding_message_size(LARGEST);
        Some(client.hello(HelloRequest::default()).await.ok()?.into_inner())
    };
    let hello = timeout(ANSWER, asked).await.ok()??;
    (hello.name == member.name).then(|| DirectoryMember { secrets: hello.secrets, ..member.clone() })
}
