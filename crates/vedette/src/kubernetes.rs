//! Managers as pods of a StatefulSet: a manager leaves the cluster when its pod is removed by a scale-down.
//!
//! Kubernetes stops pods for several reasons, so a manager that is stopped reads the number of replicas. If its pod is beyond
//! that number, it leaves the cluster, and empties its data folder once it is no voter in any group. Otherwise, and if there is
//! no answer, it only stops. The leader removes managers that could not leave.

mod api;
mod scale;

use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context, bail};
use api::Api;
use cluster::{MemberAction, MemberStatus, Members};
use scale::{Scale, number_of};
use tokio::time::MissedTickBehavior;
use tracing::{info, warn};

/// The StatefulSet that this manager is a pod of.
pub struct Kubernetes {
    set: String,
    /// The ordinal of this pod.
    number: u32,
    api: Api,
}

/// The longest time to leave the cluster; Kubernetes kills the pod after its grace period.
const LEAVE_WITHIN: Duration = Duration::from_secs(60);
/// The interval at which the leader looks for unreachable members of removed pods.
const LOOK_EVERY: Duration = Duration::from_secs(60);
/// The number of requests to the API server at a stop.
const TRIES: u32 = 3;
const PAUSE: Duration = Duration::from_secs(1);

impl Kubernetes {
    /// Reads the variables that Kubernetes sets in each pod. `name` is the manager's, which must be that of its pod.
    pub fn of_this_pod(set: &str, name: &str) -> anyhow::Result<Kubernetes> {
        let place = ["KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"].map(std::env::var);
        let [Ok(host), Ok(port)] = place else {
            bail!(
                "`manager.kubernetes` is {set:?}, but this process is not in a pod (KUBERNETES_SERVICE_HOST and \
                 KUBERNETES_SERVICE_PORT are not set): remove the setting"
            );
        };
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        Kubernetes::new(&format!("{host}:{port}"), Path::new(api::ACCOUNT), set, name)
    }

    fn new(server: &str, account: &Path, set: &str, name: &str) -> anyhow::Result<Kubernetes> {
        let number = number_of(name, set).with_context(|| {
            format!(
                "`manager.kubernetes` is {set:?}, whose pods are named {set}-0, {set}-1 and so on, but `manager.name` is \
                 {name:?}: set it to the name of the pod (metadata.name)"
            )
        })?;
        let api = Api::new(server, account, set)
            .context("`manager.kubernetes`: cannot use the pod's service account")?;
        Ok(Kubernetes { set: set.to_owned(), number, api })
    }

    /// Leaves the cluster if this pod is no longer needed. Returns whether it left, so that its data folder can be emptied.
    pub async fn leave_if_not_wanted(&self, members: Option<&Members>) -> bool {
        let Some(members) = members else { return false };
        let Some(scale) = self.scale().await else { return false };
        if !scale.is_beyond(self.number) {
            return false;
        }
        info!(
            replicas = scale.replicas,
            "This pod is beyond the number of replicas: the manager leaves the cluster"
        );
        match members.leave(LEAVE_WITHIN).await {
            Ok(()) => {
                info!("The manager has left the cluster and empties its data folder");
                true
            }
            Err(reason) => {
                warn!(
                    reason,
                    "The manager could not leave the cluster and stops with its data folder; the leader will remove it"
                );
                false
            }
        }
    }

    async fn scale(&self) -> Option<Scale> {
        for _ in 0..TRIES {
            match self.api.scale().await {
                Ok(scale) => return Some(scale),
                Err(reason) => warn!(
                    statefulset = self.set,
                    reason = format!("{reason:#}"),
                    "Cannot read the number of replicas from Kubernetes"
                ),
            }
            tokio::time::sleep(PAUSE).await;
        }
        None
    }

    /// Removes unreachable members whose pods are beyond the number of replicas, while this manager leads. Never returns.
    pub async fn remove_the_missing(&self, members: &OnceLock<Members>) {
        let mut look = tokio::time::interval(LOOK_EVERY);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            look.tick().await;
            let Some(members) = members.get().filter(|members| members.is_led_here()) else { continue };
            let away = members.status().await.members;
            if away.iter().all(|member| member.error.is_none()) {
                continue;
            }
            let Some(scale) = self.scale().await else { continue };
            for name in not_wanted(scale, &self.set, &away) {
                match members.change(name, MemberAction::Leave).await {
                    Ok(()) => {
                        info!(name, "Removed an unreachable manager whose pod is no longer needed")
                    }
                    Err(reason) => {
                        warn!(name, %reason, "Cannot yet remove an unreachable manager whose pod is no longer needed")
                    }
                }
            }
        }
    }
}

/// Returns the unreachable members whose pods are beyond the number of replicas.
fn not_wanted<'a>(scale: Scale, set: &str, members: &'a [MemberStatus]) -> Vec<&'a str> {
    let is_beyond = |member: &&MemberStatus| {
        member.error.is_some() && number_of(&member.name, set).is_some_and(|number| scale.is_beyond(number))
    };
    members.iter().filter(is_beyond).map(|member| member.name.as_str()).collect()
}

#[cfg(test)]
mod tests;
