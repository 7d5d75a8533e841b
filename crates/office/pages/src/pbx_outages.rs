//! The domains whose PBX the managers do not reach, for a notice on the pages of users.
//!
//! The state of a link comes from all managers, so the pages of a process share one recent answer about all PBXs.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api::clients::throttle::RequestKind;
use api::managers::readers::Recent;
use api::service::ApiService;
use proto::v1;
use serde_json::Value;
use tokio::time::timeout;

const MAX_AGE: Duration = Duration::from_secs(10);
/// A silent manager must not delay a page.
pub const STATE_TIMEOUT: Duration = Duration::from_millis(500);
/// In the `domains` of a PBX: all domains without another PBX.
const OTHER_DOMAINS: &str = "*";

pub struct PbxOutages(Recent<(), Arc<DownByDomain>>);

type DownByDomain = BTreeMap<String, bool>;

impl Default for PbxOutages {
    fn default() -> PbxOutages {
        PbxOutages(Recent::new(MAX_AGE))
    }
}

impl PbxOutages {
    /// Returns false also if the state of the PBX is unknown.
    pub async fn affect(&self, service: &ApiService, domain: &str) -> bool {
        let read = async {
            let rights = v1::ConnectorRights { is_operator: true, ..Default::default() };
            let request =
                v1::ListPbxsRequest { rights: Some(rights), domain: String::new(), wants_unvouched: false };
            let domains = match timeout(STATE_TIMEOUT, service.pbxs.with_states(request)).await {
                Ok(Ok(list)) => down_by_domain(&list.pbxs),
                _ => DownByDomain::new(),
            };
            Ok::<_, Infallible>(Arc::new(domains))
        };
        let Ok(domains) = self.0.get(RequestKind::Read, &(), read).await;
        domains.get(domain).or(domains.get(OTHER_DOMAINS)) == Some(&true)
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
