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
        let mut due = following_domains(api);
        due.retain(|domain| !pauses.contains_key(domain));
        if due.is_empty() || !api.leads_home() {
            continue;
        }
        // Only a link that is up shows that the password works. Further failed log-ins could make the PBX ban this manager.
        let Ok(health) = link.ask_jobs(api.home(), JobRequest::PbxHealth).await else { continue };
        due.retain(|domain| health.get(domain).is_some_and(|[_, control]| control.up > 0));
        for domain in due {
            if !api.leads_home() {
                break;
            }
            if let Err(status) = people.import_from_pbx(&domain).await {
                warn!(domain, reason = status.message(), "The people of a PBX were not imported");
            }
            pauses.insert(domain, Instant::now() + IMPORT_EVERY);
        }
    }
}

/// Returns the domains whose people follow a running PBX. No PBX runs during a hold, or for a suspended tenant.
fn following_domains(api: &OfficeApi) -> Vec<String> {
    let running = api.integrations.changes().borrow().clone();
    let mut domains = Vec::new();
    for pbx in running.usable_pbxs().filter(|pbx| pbx.checked.settings.imports_people) {
        domains.extend(pbx.domains.iter().cloned());
    }
    domains
}
