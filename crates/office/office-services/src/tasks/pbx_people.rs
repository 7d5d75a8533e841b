//! Imports the people of each PBX with `imports_people`, at the leader of the catalogue's group.
//!
//! No event reports a new extension, so the import is repeated. It adds and changes people, and removes no person: a PBX that is starting
//! lists only some of its extensions.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::links::requests::JobRequest;
use crate::services::PeopleService;
use crate::state::{OfficeApi, OfficeLink};

const ROUND: Duration = Duration::from_secs(5);
const IMPORT_EVERY: Duration = Duration::from_secs(300);

pub async fn run(link: OfficeLink, people: PeopleService) {
    let Ok(api) = link.api() else { return };
    // The time of the next import, by domain.
    let mut pauses = BTreeMap::<String, Instant>::new();
    loop {
        sleep(ROUND).await;
        pauses.retain(|_, until| Instant::now() < *until);
        let mut following = if api.leads_home() { following_domains(api) } else { BTreeMap::new() };
        api.import_failures.lock().retain(|domain, _| following.contains_key(domain));
        following.retain(|domain, _| !pauses.contains_key(domain));
        if following.is_empty() {
            continue;
        }
        // Only a link that is up shows that the password works. Further failed log-ins could make the PBX ban this manager.
        let Ok(health) = link.ask_jobs(api.home(), JobRequest::PbxHealth).await else { continue };
        following.retain(|_, entry| health.get(entry).is_some_and(|[_, control]| control.up > 0));
        for domain in following.into_keys().take_while(|_| api.leads_home()) {
            match people.import_from_pbx(&domain).await {
                Ok(()) => _ = api.import_failures.lock().remove(&domain),
                Err(status) => {
                    warn!(domain, reason = status.message(), "The people of a PBX were not imported");
                    let failure = format!("the people of {domain} were not imported: {}", status.message());
                    api.import_failures.lock().insert(domain.clone(), failure);
                }
            }
            pauses.insert(domain, Instant::now() + IMPORT_EVERY);
        }
    }
}

/// Returns the domains whose people follow a running PBX, each with the domain that names its entry. No PBX runs during a hold, or for
/// a suspended tenant.
fn following_domains(api: &OfficeApi) -> BTreeMap<String, String> {
    let running = api.integrations.changes().borrow().clone();
    let mut domains = BTreeMap::new();
    for pbx in running.usable_pbxs().filter(|pbx| pbx.checked.settings.imports_people) {
        domains
            .extend(pbx.domains.iter().map(|domain| (domain.clone(), pbx.checked.settings.domain.clone())));
    }
    domains
}
