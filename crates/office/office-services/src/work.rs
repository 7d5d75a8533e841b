//! The health of the office's work in the background: the supply of people, connectors, PBXs and OpenID providers.

use proto::v1::{Health, Work};
use subscription_manager::office::{WorkKind, failing};

use crate::links::requests::JobRequest;
use crate::state::{OfficeApi, OfficeLink};

pub async fn collect(link: &OfficeLink, api: &OfficeApi, supply: Option<Health>) -> Vec<Work> {
    let mut all = Vec::from_iter(supply.map(|health| WorkKind::People.work("", health)));
    all.extend(connectors(link, api).await);
    all.extend(pbxs(link, api).await);
    all.extend(issuers(api));
    all
}

/// Returns the health of the OpenID providers that this manager has used.
pub fn issuers(api: &OfficeApi) -> Vec<Work> {
    let tenancy = api.known_catalogue();
    let by_tenant = api.issuer_health.lock().current(&tenancy);
    let of_tenant = |(tenant, health): (String, Health)| Work {
        is_of_tenant: true,
        ..WorkKind::Issuer.work(&tenant, health)
    };
    by_tenant.into_iter().map(of_tenant).collect()
}

async fn connectors(link: &OfficeLink, api: &OfficeApi) -> Vec<Work> {
    let groups = link.ask_all_jobs(JobRequest::Deliveries).await;
    let running = groups.into_iter().flatten().map(|(name, delivered)| (name, delivered.health));
    let entries = api.integrations.entries();
    let stored = entries.connectors.stored.iter();
    let stopped =
        stored.filter_map(|(name, entry)| Some((name.clone(), failing(entry.runnable.clone().err()?))));
    let of = |(name, health): (String, Health)| Work {
        is_of_tenant: !entries.connectors.is_in_settings(&name),
        ..WorkKind::Connector.work(&name, health)
    };
    running.chain(stopped).map(of).collect()
}

async fn pbxs(link: &OfficeLink, api: &OfficeApi) -> Vec<Work> {
    let groups = link.ask_all_jobs(JobRequest::PbxHealth).await;
    let entries = api.integrations.entries();
    let of_domain = entries.pbxs.iter().map(|(domain, entry)| {
        let mut health = entry.runnable.clone().err().map(failing).unwrap_or_default();
        let links = entry
            .domains()
            .flat_map(|domain| groups.iter().filter_map(move |group| group.get(domain)))
            .flatten();
        links.flat_map(|link| &link.health).for_each(|of_link| health.add(of_link));
        Work { is_of_tenant: !entries.pbxs.is_in_settings(domain), ..WorkKind::Pbx.work(domain, health) }
    });
    of_domain.collect()
}
