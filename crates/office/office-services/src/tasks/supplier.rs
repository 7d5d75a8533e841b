//! Keeps the catalogue in step with the accounts file or billing.
//!
//! The leader of the catalogue's group compares the whole list of accounts: soon after its election, when a change of the served domains
//! concerns that list, and every ten minutes. After a report it requests the named accounts, which may bring a new customer, and the whole
//! list only if that part cannot decide. Every manager also enters the accounts that billing names in its answers.

use std::collections::BTreeSet;
use std::time::Duration;

use catalogue::{DomainTable, Editor, PeopleRoom, Tenancy};
use placement::PresentityKey;
use presence_agent::api::{Actor, CatalogueState, Write};
use presence_agent::auth::Invalidated;
use presence_agent::shard::{Capability, Level};
use proto::v1::{ConnectorRights, Health, ListedAccount};
use provisioning::{
    AccountBatch, CustomerPlan, CustomerSource, ImportOptions, ImportPlan, Importer, UnservedDomains,
};
use subscription_manager::office::{AuthLink, ChangedAccounts, ReceivedList, new_id, now};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;
use tracing::debug;

use super::list_cost::ListCost;
use super::recent_reports::RecentReports;
use crate::state::{OfficeApi, OfficeLink};
use crate::writes::{customers, import_plans};

const STEP: Duration = Duration::from_millis(200);
const EVERY: Duration = Duration::from_secs(600);
const AFTER_FAILURE: Duration = Duration::from_secs(10);
/// The pause after a whole list is this many times its duration, so that frequent reports do not keep billing busy.
const PAUSE_FACTOR: u32 = 10;
/// The same for a whole list that only shows whether a partial list has ended a problem.
const REVIEW_FACTOR: u32 = 100;
/// The delay of a new leader's first whole list, for each person of the catalogue and at most. It roughly equals the pause after such a list.
const DELAY_PER_PERSON: Duration = Duration::from_micros(300);
const MAX_DELAY: Duration = Duration::from_secs(60);
/// The accounts of a whole list that are planned and stored at a time, rounded up to whole tenants.
const BATCH: usize = 5_000;
/// The accounts that the health names as passed over.
const MAX_PROBLEMS: usize = 10;
/// How long the health names the problem of an answer. No list shows that it has ended.
const PROBLEM_TIME: Duration = Duration::from_secs(24 * 3600);

/// Which accounts are compared.
#[derive(PartialEq)]
enum Extent {
    /// All accounts of these domains, from a whole list.
    Batch(Vec<String>),
    Named,
    /// The accounts that answers have named, of a billing system without a list.
    NamedWithoutList,
}

/// The result of a request for a list.
enum Compared {
    NoList,
    /// With the reasons why domains and accounts were passed over.
    Whole(Vec<String>),
    /// With whether the part may have ended a problem of the last whole list.
    Part {
        concerns_problem: bool,
    },
    /// A partial list has a change that only the whole list can decide.
    Undecided,
}

/// What the batches of a whole list have shown.
#[derive(Default)]
struct StoredBatches {
    planning_time: Duration,
    has_changes: bool,
    /// A batch was skipped, because the list is older than one of its people.
    is_outdated: bool,
    /// The first reasons why accounts were passed over.
    problems: Vec<String>,
    /// As in [`LastList`].
    waiting: Vec<String>,
}

/// What the last list of accounts means for the next list.
struct LastList {
    /// The earliest time for the next whole list.
    not_before: Instant,
    cost: ListCost,
    /// If the last whole list had problems: the time of the next whole list after a partial one.
    review_at: Option<Instant>,
    /// The last whole list had a problem that does not only concern a domain that is not served, so any partial list may end it.
    has_served_problem: bool,
    /// `None` while a whole list is due, because billing may then have accounts that no list has shown.
    unserved: Option<UnservedDomains>,
    /// Billing has answered the last request for some accounts with a partial list, so the next such request need not wait.
    lists_parts: bool,
    /// The served domains, and who adds further ones. After a change the same list has another result.
    basis: (DomainTable, CustomerSource),
    /// The first people who store waiting accounts. A decision causes the next list, which completes the person and corrects the health.
    waiting: Vec<String>,
    /// Of a billing system without a list: the newest problems of the accounts that answers have named, each with its time.
    problems: Vec<(Instant, String)>,
}

/// Never returns while the manager is a member. `health` is `None` while this manager does not compare lists.
pub async fn run(link: OfficeLink, auth: AuthLink, health: watch::Sender<Option<Health>>) {
    let mut due = Instant::now();
    let mut last = LastList {
        not_before: Instant::now(),
        cost: ListCost::default(),
        review_at: None,
        has_served_problem: false,
        unserved: None,
        lists_parts: false,
        basis: Default::default(),
        waiting: Vec::new(),
        problems: Vec::new(),
    };
    let mut had_closed = false;
    let mut recent = RecentReports::default();
    while let Ok(api) = link.api() {
        runtime::tick(STEP).await;
        let named_accounts = auth.take_accounts();
        let Some(state) = api.catalogue().ok().filter(|state| state.is_supplied) else {
            continue;
        };
        let basis = (state.tenancy.served().clone(), customer_source(api, &state));
        if !basis.0.is_same(&last.basis.0) || basis.1 != last.basis.1 {
            if last.is_outdated_by(&state.tenancy, basis.1) {
                due = Instant::now();
            }
            last.basis = basis;
        }
        if !named_accounts.is_empty() {
            // Billing names an account again with its next answer.
            let _ = enter_named(&link, &auth, named_accounts, &mut last).await;
        }
        if !api.leads_home() {
            health.send_replace(None);
            recent.update(auth.changes.take(), Instant::now());
            last.unserved = None;
            // A new leader is busy with the takeover, and a rolling restart would cost billing a whole list for each leader.
            let delay = DELAY_PER_PERSON.mul_f64(state.tenancy.catalogue.len() as f64);
            due = Instant::now() + delay.min(MAX_DELAY);
            continue;
        }
        recent.take().for_each(|report| auth.changes.note(&report));
        // The account of an erased or renumbered person has its next user now.
        let has_closed = has_closed_addresses(&state.tenancy);
        let is_decided = |address: &String| {
            state.tenancy.catalogue.person(address).is_none_or(|person| person.waiting.is_none())
        };
        if std::mem::replace(&mut had_closed, has_closed) && !has_closed
            || last.waiting.iter().any(is_decided)
        {
            due = Instant::now();
        }
        let began = Instant::now();
        let Some(changed) = next_request(&auth, &last, &mut due, began) else { continue };
        if due <= began {
            last.unserved = None;
        }
        let is_for_part = !changed.is_empty();
        let result = compare(&link, &auth, changed, &mut last).await;
        had_closed |= api.catalogue().is_ok_and(|after| has_closed_addresses(&after.tenancy));
        last.problems.retain(|(since, _)| since.elapsed() < PROBLEM_TIME);
        let problems = match result {
            Ok(Compared::Part { concerns_problem }) => {
                due = last.review_at.filter(|_| concerns_problem).map_or(due, |at| at.min(due));
                continue;
            }
            Ok(Compared::Undecided) => {
                due = began;
                continue;
            }
            // The report must not be lost, and only a whole list reports to the health.
            Err(_) if is_for_part => {
                due = began;
                continue;
            }
            Err(status) => {
                due = began + AFTER_FAILURE;
                health.send_modify(|health| health.get_or_insert_default().failed(now(), status.message()));
                continue;
            }
            Ok(Compared::NoList) if last.problems.is_empty() => None,
            Ok(Compared::NoList) => Some(last.problems.iter().map(|(_, problem)| problem.clone()).collect()),
            Ok(Compared::Whole(problems)) => Some(problems),
        };
        due = began + EVERY;
        health.send_modify(|health| match problems {
            Some(problems) => health.get_or_insert_default().succeeded(now(), problems),
            None => *health = None,
        });
    }
}

impl LastList {
    /// Returns whether other served domains, or another source of customers, need a whole list.
    fn is_outdated_by(&self, tenancy: &Tenancy, source: CustomerSource) -> bool {
        let (before, after) = (&self.basis.0, tenancy.served());
        let is_as_before = |domain: &str| before.contains(domain) == after.contains(domain);
        if source == self.basis.1 && after.changed_since(before).into_iter().all(is_as_before) {
            return false;
        }
        // A billing system that has listed no part may report no changes either, and may have the accounts of a new domain already.
        let Some(unserved) = self.unserved.as_ref().filter(|_| self.lists_parts) else { return true };
        source != self.basis.1 || unserved.are_changed_by(&self.basis.0, tenancy)
    }
}

fn customer_source(api: &OfficeApi, state: &CatalogueState) -> CustomerSource {
    if !state.takes_customers {
        CustomerSource::Operator
    } else if Level::new(api.topology.borrow().level).has(Capability::ReleasedDomains) {
        CustomerSource::Billing
    } else {
        CustomerSource::BillingAfterUpgrade
    }
}

/// Returns the addresses for the next request, or no address for the whole list. `None`: no request is due.
fn next_request(
    auth: &AuthLink,
    last: &LastList,
    due: &mut Instant,
    now: Instant,
) -> Option<Vec<PresentityKey>> {
    let may_list_all = now >= last.not_before;
    if !may_list_all && !last.lists_parts {
        return None;
    }
    let changed = auth.changes.take();
    if changed == Some(ChangedAccounts::All) {
        *due = now;
    }
    match changed {
        _ if may_list_all && now >= *due => Some(Vec::new()),
        Some(ChangedAccounts::Named(named)) if !named.is_empty() => Some(named.into_iter().collect()),
        _ => None,
    }
}

/// Requests the accounts with the `changed` addresses, or all accounts, and stores what follows from the answer.
async fn compare(
    link: &OfficeLink,
    auth: &AuthLink,
    changed: Vec<PresentityKey>,
    last: &mut LastList,
) -> Result<Compared, Status> {
    let began = Instant::now();
    let max = link.api()?.limits().people;
    let (reader, requested) = (auth.clone(), changed.clone());
    let list = runtime::in_pool(async move { reader.list(&requested, max).await }).await;
    if !changed.is_empty() {
        last.lists_parts = matches!(list, Ok(Some(ReceivedList { is_partial: true, .. })));
    }
    if let Ok(Some(ReceivedList { accounts, is_partial: true, .. })) = list {
        return compare_part(link, auth, changed, accounts, last).await;
    }
    let reading_time = began.elapsed();
    last.waiting.clear();
    last.review_at = None;
    last.unserved = None;
    last.not_before = began + ListCost::pause_after_failure(reading_time);
    let list = list?;
    let reading_time = last.cost.of_list(reading_time);
    last.not_before = began + reading_time * PAUSE_FACTOR;
    let Some(list) = list else { return Ok(Compared::NoList) };

    let adding = customers::add(link.clone(), list.accounts, last.basis.1, write_of_accounts());
    let customers::AddedCustomers { accounts, mut problems, has_served_problem, failure } =
        runtime::in_pool(adding).await?;
    let tenancy = link.catalogue().newest().await?;
    last.basis.0 = tenancy.served().clone();
    let version = tenancy.catalogue.version();
    let (batches, unserved) = divide(tenancy, accounts).await?;
    let mut stored = StoredBatches::default();
    let result = stored.store(link, batches, version).await;
    let duration = reading_time + stored.planning_time;
    last.not_before = began + duration * PAUSE_FACTOR;

    // An address that one account has lost may have gone to another, which the next list then enters.
    let may_free_address = stored.has_changes && !stored.problems.is_empty();
    if may_free_address || stored.is_outdated {
        auth.changes.note(&Invalidated::All);
    }
    last.has_served_problem = has_served_problem || !stored.problems.is_empty();
    result?;
    problems.extend(stored.problems);
    last.waiting = stored.waiting;
    last.unserved = failure.is_none().then_some(unserved);
    last.review_at = (!problems.is_empty()).then(|| began + duration * REVIEW_FACTOR);
    failure.map_or(Ok(Compared::Whole(problems)), Err)
}

/// Returns the batches of a whole list, and the domains that they leave out.
async fn divide(
    tenancy: Tenancy,
    accounts: Vec<ListedAccount>,
) -> Result<(Vec<AccountBatch>, UnservedDomains), Status> {
    let dividing = runtime::allocator::spawn_in_background(move || {
        let mut unserved = UnservedDomains::default();
        unserved.add(&tenancy, &accounts);
        (importer(&tenancy).batches(accounts, BATCH), unserved)
    });
    dividing.await.map_err(|error| Status::internal(error.to_string()))
}

impl StoredBatches {
    /// Plans each batch after the batch before it is stored. Otherwise two batches could both plan an alias that only one person can have.
    /// `version` is that of the catalogue at the end of the list.
    async fn store(
        &mut self,
        link: &OfficeLink,
        batches: Vec<AccountBatch>,
        version: u64,
    ) -> Result<(), Status> {
        for AccountBatch { domains, accounts } in batches {
            let began = Instant::now();
            let planner = link.clone();
            let (tenancy, mut plan) =
                runtime::in_pool(async move { plan(&planner, accounts, Extent::Batch(domains)).await })
                    .await?;
            self.planning_time += began.elapsed();
            // The log cannot refuse such a plan, which has the newest revisions. It would erase the successor whom an answer of billing
            // has entered since the list was read.
            if plan.displaces_newer(&tenancy.catalogue, version) {
                debug!(
                    "A person has changed since the list of accounts was read, so a batch waits for the next list"
                );
                self.is_outdated = true;
                continue;
            }
            self.has_changes |= plan.people().next().is_some();
            self.problems.append(&mut plan.problems);
            self.problems.truncate(MAX_PROBLEMS);
            self.waiting.append(&mut plan.keepers);
            self.waiting.truncate(MAX_PROBLEMS);
            let link = link.clone();
            runtime::in_pool(async move { store(&link, tenancy, plan).await }).await?;
        }
        Ok(())
    }
}

/// Stores the customers and the people of a partial list.
async fn compare_part(
    link: &OfficeLink,
    auth: &AuthLink,
    changed: Vec<PresentityKey>,
    mut accounts: Vec<ListedAccount>,
    last: &mut LastList,
) -> Result<Compared, Status> {
    let new_domains = UnservedDomains::new_in(&link.catalogue().newest().await?, &accounts);
    if !new_domains.is_empty() {
        // The health, or the aliases of people outside this part, depend on a domain that an earlier list had.
        let are_unknown = |known: &UnservedDomains| !new_domains.iter().any(|domain| known.contains(domain));
        if last.basis.1 != CustomerSource::Billing || !last.unserved.as_ref().is_some_and(are_unknown) {
            return Ok(Compared::Undecided);
        }
        let Some(whole) = list_new_domains(link, auth, &changed, new_domains).await? else {
            debug!("Billing has not listed all accounts of a new domain, so all accounts are compared");
            return Ok(Compared::Undecided);
        };
        let added =
            runtime::in_pool(customers::add(link.clone(), whole, last.basis.1, write_of_accounts())).await?;
        // Only a whole list reports to the health.
        if added.failure.is_some() || !added.problems.is_empty() {
            return Ok(Compared::Undecided);
        }
        accounts = added.accounts;
    }
    let tenancy = link.catalogue().newest().await?;
    if last.basis.1 == CustomerSource::Billing && CustomerPlan::has_conflict(&tenancy, &accounts) {
        debug!("An account names another tenant than its domain has, so all accounts are compared");
        return Ok(Compared::Undecided);
    }
    let mut concerns_problem = last.has_served_problem;
    if let Some(unserved) = &mut last.unserved {
        concerns_problem |= changed.iter().any(|address| unserved.contains(address.domain()));
        unserved.add(&tenancy, &accounts);
    }
    let is_decided = runtime::in_pool(store_part(link.clone(), changed, accounts)).await?;
    Ok(if is_decided { Compared::Part { concerns_problem } } else { Compared::Undecided })
}

/// Returns the `changed` accounts with all other accounts of `domains`, which may name another tenant and may not be reported yet.
/// `None` if the answer does not prove that.
async fn list_new_domains(
    link: &OfficeLink,
    auth: &AuthLink,
    changed: &[PresentityKey],
    domains: BTreeSet<String>,
) -> Result<Option<Vec<ListedAccount>>, Status> {
    let max = link.api()?.limits().people;
    let requested = domains.iter().cloned().collect();
    let accounts = auth.list_domains(changed, requested, max).await?;
    let tenancy = link.catalogue().newest().await?;
    // An account may have moved to a further new domain between the two requests.
    Ok(accounts.filter(|accounts| UnservedDomains::new_in(&tenancy, accounts).is_subset(&domains)))
}

/// Stores the people of a partial list. Returns false if only the whole list can decide.
async fn store_part(
    link: OfficeLink,
    changed: Vec<PresentityKey>,
    accounts: Vec<ListedAccount>,
) -> Result<bool, Status> {
    let tenancy = link.catalogue().newest().await?;
    let options = import_plans::options(&link).await?;
    let compare = move || {
        let lists = options.lists.clone();
        let mut plan = importer(&tenancy).supply_part(&changed, &accounts, options, new_id)?;
        leave_out_excess(&mut plan);
        // Only a whole list reports to the health.
        let concerns_list = plan.people().flat_map(catalogue::names).any(|name| lists.contains(name));
        (plan.problems.is_empty() && !concerns_list).then_some((tenancy, plan))
    };
    let planned = runtime::allocator::spawn_large(compare).await;
    let Some((tenancy, plan)) = planned.map_err(|error| Status::internal(error.to_string()))? else {
        debug!("A partial list of accounts does not decide its changes, so all accounts are compared");
        return Ok(false);
    };
    store(&link, tenancy, plan).await.map(|()| true)
}

/// Enters the accounts that answers have named.
async fn enter_named(
    link: &OfficeLink,
    auth: &AuthLink,
    accounts: Vec<ListedAccount>,
    last: &mut LastList,
) -> Result<(), Status> {
    let (tenancy, planned) = plan(link, accounts.clone(), Extent::Named).await?;
    if !planned.changes_holders() {
        return store(link, tenancy, planned).await;
    }
    // One answer may be half of a swap, or a second account of a person. Only the list shows that.
    debug!("An answer of billing changes the holder of an address, so all accounts are compared");
    tokio::time::sleep_until(last.not_before).await;
    if !matches!(compare(link, auth, Vec::new(), last).await?, Compared::NoList) {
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
        auth.changes.note(&Invalidated::All);
    }
    store(link, tenancy, planned).await
}

/// Returns the plan, with the catalogue from which it is made.
async fn plan(
    link: &OfficeLink,
    mut accounts: Vec<ListedAccount>,
    extent: Extent,
) -> Result<(Tenancy, ImportPlan), Status> {
    let has_no_account_list = extent == Extent::NamedWithoutList;
    let batch_domains = if let Extent::Batch(domains) = extent { Some(domains) } else { None };
    let is_complete = batch_domains.is_some();
    let tenancy =
        if is_complete { link.catalogue().newest().await? } else { link.api()?.catalogue()?.tenancy };
    let mut options = ImportOptions {
        is_complete,
        has_no_account_list,
        batch_domains,
        ..import_plans::options(link).await?
    };
    let compare = move || {
        if let Some(domains) = &options.batch_domains {
            // Otherwise each batch would look up, and report, the lists of all tenants.
            let domains: BTreeSet<_> = domains.iter().map(String::as_str).collect();
            options.lists.retain(|list| domains.contains(list.domain()));
        }
        let importer = importer(&tenancy);
        // An answer need not name all addresses.
        for account in accounts.iter_mut().filter(|_| !is_complete) {
            importer.add_known_aliases(account);
        }
        let lists = options.lists.clone();
        let mut plan = importer.supply(&accounts, options, new_id);
        leave_out_excess(&mut plan);
        name_shared_lists(&tenancy, &lists, &mut plan);
        (tenancy, plan)
    };
    let planning = if is_complete {
        runtime::allocator::spawn_in_background(compare)
    } else {
        runtime::allocator::spawn_large(compare)
    };
    planning.await.map_err(|error| Status::internal(error.to_string()))
}

fn importer(tenancy: &Tenancy) -> Importer<'_> {
    static OPERATOR: ConnectorRights = ConnectorRights { is_operator: true, domains: Vec::new() };
    Importer { editor: Editor { tenancy, rights: &OPERATOR, has_accounts: false } }
}

fn name_shared_lists(tenancy: &Tenancy, lists: &BTreeSet<PresentityKey>, plan: &mut ImportPlan) {
    let changed = plan.changes.iter().filter(|_| !lists.is_empty());
    let added: BTreeSet<_> = changed.flat_map(|(person, _)| catalogue::names(person)).collect();
    let shared = lists
        .iter()
        .filter(|list| added.contains(list.as_str()) || tenancy.catalogue.present(list.as_str()).is_some());
    plan.problems
        .extend(shared.map(|list| format!("{list} is an account and a list, and phones get the list")));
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
    import_plans::store(link, tenancy, plan, &write_of_accounts(), |_, _| {}, || true).await
}

fn write_of_accounts() -> Write {
    let actor = Actor { who: "accounts".to_owned(), door: "accounts".to_owned(), ..Actor::default() };
    Write { actor: Some(actor.into()), ..Write::internal() }
}

fn has_closed_addresses(tenancy: &Tenancy) -> bool {
    tenancy.catalogue.leaving().next().is_some() || tenancy.catalogue.has_renumberings()
}
