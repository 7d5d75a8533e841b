//! Keeps the catalogue in step with the accounts file or billing.
//!
//! The leader of the catalogue's group compares the whole list of accounts: when it becomes the leader, after a report of changed
//! accounts, and every ten minutes. Every manager also enters the accounts that billing names in its answers.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use catalogue::{Editor, PeopleRoom, Tenancy};
use presence_agent::api::{Actor, Write};
use proto::v1::{ConnectorRights, Health, ListedAccount};
use provisioning::{ImportOptions, ImportPlan, Importer};
use subscription_manager::office::{AuthLink, new_id, now};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;

use crate::state::OfficeLink;
use crate::writes::import_plans;

const STEP: Duration = Duration::from_millis(200);
const EVERY: Duration = Duration::from_secs(600);
const AFTER_FAILURE: Duration = Duration::from_secs(10);
/// The pause after a list is this many times its duration, so that frequent reports do not keep billing busy.
const PAUSE_FACTOR: u32 = 10;
/// The accounts that the health names as passed over.
const MAX_PROBLEMS: usize = 10;
/// How long the health names the problem of an answer. No list shows that it has ended.
const PROBLEM_TIME: Duration = Duration::from_secs(24 * 3600);

/// Which accounts are compared.
#[derive(Clone, Copy, PartialEq)]
enum Extent {
    WholeList,
    Named,
    /// The accounts that answers have named, of a billing system without a list.
    NamedWithoutList,
}

/// What the last list of accounts means for the next list.
struct LastList {
    /// The earliest time for the next list.
    not_before: Instant,
    /// The first people who store waiting accounts. A decision causes the next list, which completes the person and corrects the health.
    waiting: Vec<String>,
    /// Of a billing system without a list: the newest problems of the accounts that answers have named, each with its time.
    problems: Vec<(Instant, String)>,
}

/// Never returns while the manager is a member. `health` is `None` while this manager does not compare lists.
pub async fn run(link: OfficeLink, auth: AuthLink, health: watch::Sender<Option<Health>>) {
    let mut due = Instant::now();
    let mut last = LastList { not_before: Instant::now(), waiting: Vec::new(), problems: Vec::new() };
    let mut had_closed = false;
    while let Ok(api) = link.api() {
        runtime::tick(STEP).await;
        let named_accounts = auth.take_accounts();
        let Some(state) = api.catalogue().ok().filter(|state| state.is_supplied) else {
            continue;
        };
        if !named_accounts.is_empty() {
            // Billing names an account again with its next answer.
            let _ = enter_named(&link, &auth, named_accounts, &mut last).await;
        }
        if api.demux.group(api.home()).is_none_or(|home| home.leading().is_none()) {
            health.send_replace(None);
            due = Instant::now();
            continue;
        }
        // The account of an erased or renumbered person has its next user now.
        let has_closed = has_closed_addresses(&state.tenancy);
        let is_decided = |address: &String| {
            state.tenancy.catalogue.person(address).is_none_or(|person| person.waiting.is_none())
        };
        if std::mem::replace(&mut had_closed, has_closed) && !has_closed
            || auth.has_changes.swap(false, Ordering::Relaxed)
            || last.waiting.iter().any(is_decided)
        {
            due = Instant::now();
        }
        let began = Instant::now();
        if began < due.max(last.not_before) {
            continue;
        }
        let result = compare(&link, &auth, &mut last).await;
        had_closed |= api.catalogue().is_ok_and(|after| has_closed_addresses(&after.tenancy));
        due = began + if result.is_ok() { EVERY } else { AFTER_FAILURE };
        last.problems.retain(|(since, _)| since.elapsed() < PROBLEM_TIME);
        health.send_modify(|health| match result {
            Ok(None) if last.problems.is_empty() => *health = None,
            Ok(None) => health
                .get_or_insert_default()
                .succeeded(now(), last.problems.iter().map(|(_, problem)| problem.clone())),
            Ok(Some(problems)) => {
                health.get_or_insert_default().succeeded(now(), problems.into_iter().take(MAX_PROBLEMS))
            }
            Err(status) => health.get_or_insert_default().failed(now(), status.message()),
        });
    }
}

/// Returns why accounts were passed over; `None` if billing has no list.
async fn compare(
    link: &OfficeLink,
    auth: &AuthLink,
    last: &mut LastList,
) -> Result<Option<Vec<String>>, Status> {
    let began = Instant::now();
    let planned = runtime::in_pool(plan_list(link.clone(), auth.clone())).await;
    last.waiting.clear();
    last.not_before = began + began.elapsed() * PAUSE_FACTOR;
    let Some((tenancy, mut plan)) = planned? else { return Ok(None) };
    let problems = std::mem::take(&mut plan.problems);
    // An address that one account has lost may have gone to another, which the next list then enters.
    if plan.people().next().is_some() && !problems.is_empty() {
        auth.has_changes.store(true, Ordering::Relaxed);
    }
    let waiting = plan.keepers.iter().take(MAX_PROBLEMS).cloned().collect();
    let link = link.clone();
    runtime::in_pool(async move { store(&link, tenancy, plan).await }).await?;
    last.waiting = waiting;
    Ok(Some(problems))
}

async fn plan_list(link: OfficeLink, auth: AuthLink) -> Result<Option<(Tenancy, ImportPlan)>, Status> {
    let Some(accounts) = auth.accounts(link.api()?.limits().people).await? else { return Ok(None) };
    plan(&link, accounts, Extent::WholeList).await.map(Some)
}

/// Enters the accounts that answers have named.
async fn enter_named(
    link: &OfficeLink,
    auth: &AuthLink,
    accounts: Vec<ListedAccount>,
    last: &mut LastList,
) -> Result<(), Status> {
    let (tenancy, planned) = plan(link, accounts.clone(), Extent::Named).await?;
    if planned.erasures.is_empty() && planned.renumberings.is_empty() && planned.marks.is_empty() {
        return store(link, tenancy, planned).await;
    }
    // One answer may be half of a swap, or a second account of a person. Only the list shows that.
    tracing::debug!("An answer of billing changes the holder of an address, so all accounts are compared");
    tokio::time::sleep_until(last.not_before).await;
    if compare(link, auth, last).await?.is_some() {
        return Ok(());
    }
    let (tenancy, planned) = plan(link, accounts, Extent::NamedWithoutList).await?;
    // A waiting row is stored, and is shown until its decision.
    if !planned.changes.is_empty() && !planned.problems.is_empty() {
        tracing::warn!(
            problems = planned.problems.len(),
            "An account may double a person; billing needs AccountList to move people"
        );
        last.problems.splice(..0, planned.problems.iter().map(|problem| (Instant::now(), problem.clone())));
        last.problems.truncate(MAX_PROBLEMS);
        auth.has_changes.store(true, Ordering::Relaxed);
    }
    store(link, tenancy, planned).await
}

/// Returns the plan, and the catalogue from which it is made.
async fn plan(
    link: &OfficeLink,
    mut accounts: Vec<ListedAccount>,
    extent: Extent,
) -> Result<(Tenancy, ImportPlan), Status> {
    let is_complete = extent == Extent::WholeList;
    let tenancy =
        if is_complete { link.catalogue().newest().await? } else { link.api()?.catalogue()?.tenancy };
    let has_no_account_list = extent == Extent::NamedWithoutList;
    let options = ImportOptions { is_complete, has_no_account_list, ..import_plans::options(link).await? };
    let compare = move || {
        let rights = ConnectorRights { is_operator: true, domains: Vec::new() };
        let importer =
            Importer { editor: Editor { tenancy: &tenancy, rights: &rights, has_accounts: false } };
        // An answer need not name all addresses.
        for account in accounts.iter_mut().filter(|_| !is_complete) {
            importer.add_known_aliases(account);
        }
        let lists = options.lists.clone();
        let mut plan = importer.supply(&accounts, options, new_id);
        leave_out_excess(&mut plan);
        let changed = plan.changes.iter().filter(|_| !lists.is_empty());
        let added: BTreeSet<_> = changed.flat_map(|(person, _)| catalogue::names(person)).collect();
        let shared = lists.iter().filter(|list| {
            added.contains(list.as_str()) || tenancy.catalogue.present(list.as_str()).is_some()
        });
        plan.problems
            .extend(shared.map(|list| format!("{list} is an account and a list, and phones get the list")));
        drop(added);
        (tenancy, plan)
    };
    runtime::allocator::spawn_large(compare).await.map_err(|error| Status::internal(error.to_string()))
}

/// Leaves out the people for whom their tenant has no room, so that a full tenant stops no other tenant.
fn leave_out_excess(plan: &mut ImportPlan) {
    let mut room = PeopleRoom::new(&plan.after_moves);
    for changes in [&mut plan.erasures, &mut plan.marks, &mut plan.changes] {
        changes.retain(|(person, _)| {
            let Err(bad) = room.take(person) else { return true };
            plan.problems.push(format!("{}: {bad}", person.address));
            false
        });
    }
}

async fn store(link: &OfficeLink, tenancy: Tenancy, plan: ImportPlan) -> Result<(), Status> {
    // A person who cannot move again yet would be hidden. The end of the renumbering causes the next comparison.
    if plan
        .erasures
        .iter()
        .chain(&plan.marks)
        .any(|(person, _)| tenancy.catalogue.is_renumbering(&person.address))
    {
        return Err(Status::unavailable("an earlier change of an extension is not finished"));
    }
    link.api()?.check_room(&plan.after_moves, plan.people())?;
    let waiting = plan.marks.iter().filter(|(person, _)| person.waiting.is_some()).count();
    if waiting > 0 {
        tracing::warn!(
            waiting,
            "Accounts may have new holders, and wait for the decision of an administrator"
        );
    }
    let actor = Actor { who: "accounts".to_owned(), door: "accounts".to_owned(), ..Actor::default() };
    let write = Write { actor: Some(actor.into()), ..Write::internal() };
    import_plans::store(link, tenancy, plan, &write, |_, _| {}, || true).await
}

fn has_closed_addresses(tenancy: &Tenancy) -> bool {
    tenancy.catalogue.leaving().next().is_some() || tenancy.catalogue.has_renumberings()
}
