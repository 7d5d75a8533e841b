//! Imports the people of each PBX with `imports_people`, at the leader of the catalogue's group.
//!
//! No event reports a new extension, so the import is repeated. It adds and changes people, and removes no person: a PBX that is starting
//! lists only some of its extensions.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tonic::Status;
use tracing::warn;

use crate::links::requests::JobRequest;
use crate::services::PeopleService;
use crate::state::{OfficeApi, OfficeLink};

const ROUND: Duration = Duration::from_secs(5);
const IMPORT_EVERY: Duration = Duration::from_secs(300);
/// After this time an entry begins no further import in its round. Otherwise a switch that lets the import of each of its tenants time
/// out would keep the other entries waiting for days.
const MAX_TURN: Duration = Duration::from_secs(30);

/// The domains whose people follow a PBX, each with the domain that names its entry.
type FollowingDomains = BTreeMap<String, String>;

/// Runs one import at a time, because a manager has only two places for imports, and the other place is for administrators.
pub async fn run(link: OfficeLink, people: PeopleService) {
    let Ok(api) = link.api() else { return };
    // The end of the last import, by domain.
    let mut tried_at = BTreeMap::<String, Instant>::new();
    loop {
        sleep(ROUND).await;
        let following = if api.leads_home() { following_domains(api) } else { BTreeMap::new() };
        tried_at.retain(|domain, _| following.contains_key(domain));
        api.import_failures.lock().retain(|domain, _| following.contains_key(domain));
        let due = due_domains(following, &tried_at, Instant::now());
        if due.is_empty() {
            continue;
        }
        // Only a link that is up shows that the password works. Further failed log-ins could make the PBX ban this manager.
        let Ok(health) = link.ask_jobs(api.home(), JobRequest::PbxHealth).await else { continue };
        for (entry, domains) in due {
            if health.get(&entry).is_none_or(|[_, control]| control.up == 0) {
                continue;
            }
            let turn_ends = Instant::now() + MAX_TURN;
            for domain in domains {
                if !api.leads_home() || Instant::now() >= turn_ends {
                    break;
                }
                let result = people.import_from_pbx(&domain).await;
                record_result(api, &domain, result);
                tried_at.insert(domain, Instant::now());
            }
        }
    }
}

/// No PBX runs during a hold, or for a suspended tenant.
fn following_domains(api: &OfficeApi) -> FollowingDomains {
    let running = api.integrations.changes().borrow().clone();
    let mut domains = BTreeMap::new();
    for pbx in running.usable_pbxs().filter(|pbx| pbx.checked.settings.imports_people) {
        domains
            .extend(pbx.domains.iter().map(|domain| (domain.clone(), pbx.checked.settings.domain.clone())));
    }
    domains
}

/// Returns the domains whose import is due, by entry. The domain that has waited longest comes first, so a turn continues where the
/// last turn of its entry has ended.
fn due_domains(
    following: FollowingDomains,
    tried_at: &BTreeMap<String, Instant>,
    now: Instant,
) -> BTreeMap<String, Vec<String>> {
    let mut due = BTreeMap::<String, Vec<String>>::new();
    for (domain, entry) in following {
        if tried_at.get(&domain).is_none_or(|at| *at + IMPORT_EVERY <= now) {
            due.entry(entry).or_default().push(domain);
        }
    }
    for domains in due.values_mut() {
        domains.sort_by_key(|domain| tried_at.get(domain).copied());
    }
    due
}

/// Keeps the failure for the state of the entry. Only a new failure is logged, because a switch may have thousands of tenants.
fn record_result(api: &OfficeApi, domain: &str, result: Result<(), Status>) {
    let Err(status) = result else {
        api.import_failures.lock().remove(domain);
        return;
    };
    let failure = format!("the people of {domain} were not imported: {}", status.message());
    let former = api.import_failures.lock().insert(domain.to_owned(), failure.clone());
    if former != Some(failure) {
        warn!(domain, reason = status.message(), "The people of a PBX were not imported");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_entry_has_a_turn_that_begins_with_the_domain_that_has_waited_longest() {
        let start = Instant::now();
        let following = [("a", "switch"), ("b", "switch"), ("c", "switch"), ("d", "switch"), ("e", "office")]
            .map(|(domain, entry)| (domain.to_owned(), entry.to_owned()));
        let tried_at = [("a", 2), ("b", 1), ("c", 3), ("e", 2)]
            .map(|(domain, seconds)| (domain.to_owned(), start + Duration::from_secs(seconds)));
        let now = start + IMPORT_EVERY + Duration::from_secs(2);

        let due = due_domains(BTreeMap::from(following), &BTreeMap::from(tried_at), now);

        assert_eq!(due["switch"], ["d", "b", "a"]);
        assert_eq!(due["office"], ["e"]);
    }
}
