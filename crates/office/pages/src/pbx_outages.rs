//! The domains whose PBX the managers do not reach, so that the pages show an unknown status and a notice.
//!
//! The state of a link comes from all managers, so the pages of a process share one recent answer about all PBXs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::service::ApiService;
use proto::v1;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

pub const MAX_AGE: Duration = Duration::from_secs(10);
/// The age of an answer during an outage, and after a change of status that an outage would cause.
pub const MAX_AGE_IN_DOUBT: Duration = Duration::from_secs(1);
/// A silent manager must not delay a page.
pub const STATE_TIMEOUT: Duration = Duration::from_millis(500);
/// In the `domains` of a PBX: all domains without another PBX.
const OTHER_DOMAINS: &str = "*";

/// The lock is held during a request. A lost link wakes all streams of its domain at once, and each would otherwise ask all managers.
#[derive(Default)]
pub struct PbxOutages(Mutex<LastAnswer>);

#[derive(Default)]
struct LastAnswer {
    asked_at: Option<Instant>,
    domains: DownByDomain,
}

type DownByDomain = BTreeMap<String, bool>;

impl PbxOutages {
    /// Returns whether the PBX of a domain is known to be down.
    pub async fn affect(&self, service: &ApiService, domain: &str) -> bool {
        let domains = BTreeSet::from([domain.to_owned()]);
        !self.among(service, &domains, MAX_AGE).await.is_empty()
    }

    /// Returns those of the domains whose PBX is known to be down. The former answer stays while no manager answers.
    pub async fn among(
        &self,
        service: &ApiService,
        domains: &BTreeSet<String>,
        max_age: Duration,
    ) -> BTreeSet<String> {
        if domains.is_empty() {
            return BTreeSet::new();
        }
        let mut last = self.0.lock().await;
        let max_age = if last.down_among(domains).is_empty() { max_age } else { MAX_AGE_IN_DOUBT };
        if last.asked_at.is_none_or(|asked_at| asked_at.elapsed() >= max_age) {
            let asked_at = Instant::now();
            let rights = v1::ConnectorRights { is_operator: true, ..Default::default() };
            let request = v1::ListPbxsRequest { rights: Some(rights), ..Default::default() };
            if let Ok(Ok(list)) = timeout(STATE_TIMEOUT, service.pbxs.with_states(request)).await {
                last.domains = down_by_domain(&list.pbxs);
            }
            last.asked_at = Some(asked_at);
        }
        last.down_among(domains)
    }
}

impl LastAnswer {
    fn down_among(&self, domains: &BTreeSet<String>) -> BTreeSet<String> {
        let mut down = domains.clone();
        down.retain(|domain| self.domains.get(domain).or(self.domains.get(OTHER_DOMAINS)) == Some(&true));
        down
    }
}

fn down_by_domain(pbxs: &[v1::Pbx]) -> DownByDomain {
    let mut domains = DownByDomain::new();
    for pbx in pbxs {
        // While one link works, the PBX runs, and a fault of the other link concerns only the administrator.
        let links = || pbx.sip.iter().chain(&pbx.ami);
        let is_down = links().any(|link| link.down > 0) && links().all(|link| link.up == 0);
        let settings: Value = serde_json::from_slice(&pbx.settings).unwrap_or_default();
        for further in settings["domains"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            domains.entry(further.to_owned()).or_insert(is_down);
        }
        domains.insert(pbx.domain.clone(), is_down);
    }
    domains
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pbx_is_down_for_all_its_domains_if_no_link_works() {
        let link = |up, down| Some(v1::PbxLink { up, down, ..Default::default() });
        for (sip, ami, is_down) in
            [(link(0, 1), None, true), (link(1, 0), link(0, 1), false), (link(0, 0), None, false)]
        {
            let settings = r#"{"domains": ["b.test"]}"#.into();
            let pbx = v1::Pbx { domain: "a.test".into(), settings, sip, ami, ..Default::default() };

            let domains = down_by_domain(&[pbx]);

            assert_eq!([domains["a.test"], domains["b.test"]], [is_down; 2]);
        }
    }
}
