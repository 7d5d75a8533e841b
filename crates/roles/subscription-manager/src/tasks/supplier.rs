//! Keeps the catalogue in step with the accounts file or billing.
//!
//! The leader of the catalogue's group compares the whole list of accounts: when it becomes the leader, after a report of changed
//! accounts, and every ten minutes. Every manager also enters the accounts that billing names in its answers.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use people::Editor;
use presence_agent::api::{Actor, Write};
use presence_agent::shard::{Capability, Level};
use proto::v1::{ConnectorRights, Health, ListedAccount};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;

use crate::groups::api_link::{Api, ApiLink};
use crate::groups::catalogue_link::new_id;
use crate::links::billing::AuthLink;
use crate::wall_clock::now;

const STEP: Duration = Duration::from_millis(200);
const EVERY: Duration = Duration::from_secs(600);
const AFTER_FAILURE: Duration = Duration::from_secs(10);
/// The pause after a list is this many times its duration, so that frequent reports do not keep billing busy.
const PAUSE_FACTOR: u32 = 10;
/// The accounts that the health names as passed over.
const MAX_PROBLEMS: usize = 10;

/// Never returns while the manager is a member. `health` is `None` while this manager does not compare lists.
pub async fn run(link: ApiLink, auth: AuthLink, health: watch::Sender<Option<Health>>) {
    let mut due = Instant::now();
    let mut not_before = Instant::now();
    let mut had_erasures = false;
    while let Ok(api) = link.api() {
        threads::tick(STEP).await;
        let named_accounts = auth.take_accounts();
        let Some(state) = api.catalogue().ok().filter(|state| state.is_supplied && has_level(api)) else {
            continue;
        };
        if !named_accounts.is_empty() {
            // Billing names an account again with its next answer.
            let _ = supply(&link, named_accounts, false).await;
        }
        if api.demux.group(api.home()).is_none_or(|home| home.leading().is_none()) {
            health.send_replace(None);
            due = Instant::now();
            continue;
        }
        // The account of an erased person has its next user now.
        let has_erasures = state.served.catalogue.leaving().next().is_some();
        if std::mem::replace(&mut had_erasures, has_erasures) && !has_erasures
            || auth.has_changes.swap(false, Ordering::Relaxed)
        {
            due = Instant::now();
        }
        let began = Instant::now();
        if began < due.max(not_before) {
            continue;
        }
        let result = threads::in_pool(compare(link.clone(), auth.clone())).await;
        had_erasures |= api.catalogue().is_ok_and(|after| after.served.catalogue.leaving().next().is_some());
        (due, not_before) = (
            began + if result.is_ok() { EVERY } else { AFTER_FAILURE },
            began + began.elapsed() * PAUSE_FACTOR,
        );
        health.send_modify(|health| match result {
            Ok(None) => *health = None,
            Ok(Some(problems)) => {
                health.get_or_insert_default().succeeded(now(), problems.into_iter().take(MAX_PROBLEMS))
            }
            Err(status) => health.get_or_insert_default().failed(now(), status.message()),
        });
    }
}

/// Returns why accounts were passed over; `None` if billing has no list.
async fn compare(link: ApiLink, auth: AuthLink) -> Result<Option<Vec<String>>, Status> {
    match auth.accounts(link.api()?.limits().people).await? {
        Some(accounts) => supply(&link, accounts, true).await.map(Some),
        None => Ok(None),
    }
}

async fn supply(
    link: &ApiLink,
    mut accounts: Vec<ListedAccount>,
    is_complete: bool,
) -> Result<Vec<String>, Status> {
    let api = link.api()?;
    let served = if is_complete { link.catalogue().newest().await? } else { api.catalogue()?.served };
    let compared = served.clone();
    let compare = move || {
        let rights = ConnectorRights { is_operator: true, domains: Vec::new() };
        let editor = Editor { served: &compared, rights: &rights, has_accounts: false };
        // An answer need not name all addresses.
        for account in accounts.iter_mut().filter(|_| !is_complete) {
            let known = editor
                .address(&account.address)
                .ok()
                .and_then(|address| compared.catalogue.person(address.as_str()));
            account.addresses.splice(..0, known.unwrap_or_default().addresses);
        }
        editor.supply(&accounts, is_complete, new_id)
    };
    let mut supply =
        allocator::spawn_large(compare).await.map_err(|error| Status::internal(error.to_string()))?;
    let needs_lists = is_complete || supply.changes.iter().any(|(person, _)| person.erasure > 0);
    let lists = if needs_lists { link.catalogue().stored_lists().await? } else { Default::default() };
    supply.spare_lists(|address| lists.contains(address));
    for (person, _) in supply.changes.iter_mut().filter(|(person, _)| person.erasure > 0) {
        person.addresses = link.catalogue().addresses_to_erase(&served, person).await?;
    }
    api.check_room(&served, supply.changes.iter().filter(|(person, _)| person.revision == 0).count())?;
    // An address that one account has lost may have gone to another, which the next list then enters.
    if is_complete && !supply.changes.is_empty() && !supply.problems.is_empty() {
        api.auth.iter().for_each(|auth| auth.has_changes.store(true, Ordering::Relaxed));
    }
    let added: BTreeSet<_> = supply
        .changes
        .iter()
        .filter(|_| !lists.is_empty())
        .flat_map(|(person, _)| people::names(person))
        .collect();
    let shared = lists
        .iter()
        .filter(|list| added.contains(list.as_str()) || served.catalogue.present(list.as_str()).is_some());
    supply
        .problems
        .extend(shared.map(|list| format!("{list} is an account and a list, and phones get the list")));
    supply
        .doubts
        .iter()
        .for_each(|doubt| tracing::warn!(doubt, "An account does not fit the person in the directory"));
    supply.problems.splice(..0, supply.doubts);
    let actor = Actor { who: "accounts".to_owned(), door: "accounts".to_owned(), ..Actor::default() };
    let write = Write { actor: Some(actor.into()), ..Write::internal() };
    link.catalogue().store_people(supply.changes, &write, |_, _| {}, || true).await.map(|()| supply.problems)
}

fn has_level(api: &Api) -> bool {
    Level::new(api.topology.borrow().level).has(Capability::People)
}
