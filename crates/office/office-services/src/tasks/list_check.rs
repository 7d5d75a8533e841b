//! Compares the catalogue with billing's list of accounts at every manager, so that marked answers can cover its addresses.
//!
//! The supplier's list is no evidence for another manager, which cannot tell whether that list began before or after a report that it has
//! received. Until the next check the agents ask billing about each reported address, so a late check costs questions and grants nothing.
//!
//! After reports of single accounts a manager requests only these, and amends its last list. The agents get the result as a new list.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use placement::PresentityKey;
use presence_agent::auth::CheckedList;
use presence_agent::driver::Input;
use subscription_manager::office::{AuthLink, ChangedAccounts, DriverInput, ListDoubt};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::Status;
use tracing::{debug, info, warn};

use super::list_cost::ListCost;
use crate::state::OfficeLink;

const STEP: Duration = Duration::from_millis(200);
const EVERY: Duration = Duration::from_secs(600);
const AFTER_FAILURE: Duration = Duration::from_secs(10);
/// While no address is covered, checks begin this many times their duration apart.
const URGENT_PAUSE_FACTOR: u32 = 4;
/// While only some addresses are not covered, whole lists are rare, because reports of single accounts may never stop.
const PAUSE_FACTOR: u32 = 100;
const MIN_PAUSE: Duration = Duration::from_secs(30);
/// The time between partial lists.
const PART_PAUSE: Duration = Duration::from_secs(1);
/// The addresses that partial lists may replace in a list. Above: the whole list is read.
const MAX_AMENDED: usize = 20_000;

type Drivers = Vec<mpsc::Sender<DriverInput>>;

/// The last request for the whole list.
struct LastCheck {
    began: Instant,
    duration: Duration,
    /// The version of the compared catalogue; `None` after a failure.
    version: Option<u64>,
    drivers: Drivers,
}

/// What the next check can build on.
#[derive(Default)]
struct Evidence {
    /// The list that the agents have. `None` if it lacks reports that were taken, so that no partial list may amend it.
    list: Option<Arc<CheckedList>>,
    /// Billing has answered the last request for some accounts with a partial list.
    lists_parts: bool,
}

/// Which accounts a check may request.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Request {
    All,
    /// The reported accounts, or all if a part is not enough.
    ReportedOrAll,
    Reported,
}

/// Never returns while the manager is a member.
pub async fn run(link: OfficeLink, auth: AuthLink) {
    let mut last: Option<LastCheck> = None;
    let mut evidence = Evidence::default();
    let mut cost = ListCost::default();
    while let Ok(api) = link.api() {
        runtime::tick(STEP).await;
        let Some(state) = api.catalogue().ok().filter(|state| state.is_supplied && auth.marks.may_come())
        else {
            continue;
        };
        let version = state.tenancy.catalogue.version();
        drop(state);
        let drivers: Drivers = api.demux.drivers().iter().map(|driver| driver.inputs.clone()).collect();
        let request = last.as_ref().map_or(Some(Request::All), |last| {
            last.next_request(last.began.elapsed(), auth.marks.doubt(), version, &drivers, &evidence)
        });
        let Some(request) = request else { continue };
        // Clear the doubt first. A report that reaches an agent after the beginning of this list then causes the next list.
        auth.marks.clear_doubt();
        let began = Instant::now();
        let checked = check(&link, &auth, &drivers, request, &mut evidence).await;
        if matches!(checked, Ok(Extent::Part)) {
            tokio::time::sleep(PART_PAUSE).await;
            continue;
        }
        log_result(&checked, last.is_some_and(|last| last.version.is_none()));
        let duration = if checked.is_ok() { cost.of_list(began.elapsed()) } else { began.elapsed() };
        last = Some(LastCheck { began, duration, version: checked.ok().map(|_| version), drivers });
    }
}

/// Logs the first failure of a whole list, and the first success after it.
fn log_result(checked: &Result<Extent, Status>, had_failed: bool) {
    match checked {
        Err(status) if had_failed => {
            debug!(reason = status.message(), "The list of accounts has failed again")
        }
        Err(status) => warn!(
            reason = status.message(),
            "Cannot read billing's list of accounts: until the next list, a marked answer may save no calls about other keys"
        ),
        Ok(_) if had_failed => info!("Billing's list of accounts is read again"),
        Ok(_) => {}
    }
}

/// Whether a check has cost billing a whole list.
enum Extent {
    Whole,
    Part,
}

async fn check(
    link: &OfficeLink,
    auth: &AuthLink,
    drivers: &Drivers,
    request: Request,
    evidence: &mut Evidence,
) -> Result<Extent, Status> {
    send(drivers, || Input::ListBegins).await;
    // Take the reports only now. The agents count the new list for every report that they have got before its beginning.
    let reported = auth.marks.take_reported().unwrap_or(ChangedAccounts::Named(BTreeSet::new()));
    let known =
        evidence.list.take().filter(|list| request != Request::All && list.amended_addresses() < MAX_AMENDED);
    let (known, named) = match (known, reported) {
        (Some(known), ChangedAccounts::Named(named)) => (Some(known), named),
        _ if request == Request::Reported => return Ok(Extent::Part),
        _ => (None, BTreeSet::new()),
    };
    // An earlier part had the addresses, but the report may have reached an agent only after that part began.
    let (list, extent) = if known.is_some() && named.is_empty() {
        (known, Extent::Part)
    } else {
        let is_for_part = known.is_some();
        let (list, extent) = runtime::in_pool(read(link.clone(), auth.clone(), known, named)).await?;
        if is_for_part {
            evidence.lists_parts = matches!(extent, Extent::Part);
        }
        (list, extent)
    };
    if let Some(list) = &list {
        send(drivers, || Input::ListChecked(list.clone())).await;
    }
    evidence.list = list;
    Ok(extent)
}

/// Requests the `named` accounts, or all accounts if there is no name. The list is `None` if billing has no list.
async fn read(
    link: OfficeLink,
    auth: AuthLink,
    known: Option<Arc<CheckedList>>,
    named: BTreeSet<PresentityKey>,
) -> Result<(Option<Arc<CheckedList>>, Extent), Status> {
    let requested: Vec<_> = named.iter().cloned().collect();
    let Some(list) = auth.list(&requested, link.api()?.limits().people).await? else {
        return Ok((None, Extent::Whole));
    };
    if list.is_partial {
        return Ok((known.map(|known| Arc::new(known.amended(&named, &list.accounts))), Extent::Part));
    }
    let catalogue = link.api()?.catalogue()?.tenancy.catalogue;
    let compare = move || CheckedList::compare(&catalogue, &list.accounts);
    let compared = runtime::allocator::spawn_in_background(compare).await;
    let list = compared.map_err(|error| Status::internal(error.to_string()))?;
    Ok((Some(Arc::new(list)), Extent::Whole))
}

async fn send(drivers: &Drivers, input: impl Fn() -> Input) {
    for driver in drivers {
        // A driver that has ended needs no list.
        let _ = driver.send(DriverInput::Agent(input())).await;
    }
}

impl LastCheck {
    /// Returns the request that is due at the time `elapsed` after the beginning of this check.
    fn next_request(
        &self,
        elapsed: Duration,
        doubt: ListDoubt,
        version: u64,
        drivers: &Drivers,
        evidence: &Evidence,
    ) -> Option<Request> {
        let all_after = |pause| (elapsed >= pause).then_some(Request::All);
        let is_known = |driver| self.drivers.iter().any(|known| known.same_channel(driver));
        let is_urgent = doubt == ListDoubt::All || !drivers.iter().all(is_known);
        let Some(compared) = self.version else {
            let pause = ListCost::pause_after_failure(self.duration);
            return all_after(if is_urgent { pause } else { pause.max(AFTER_FAILURE) });
        };
        if is_urgent {
            return all_after(self.duration * URGENT_PAUSE_FACTOR);
        }
        if elapsed >= EVERY {
            return Some(Request::All);
        }
        let pause = (self.duration * PAUSE_FACTOR).max(MIN_PAUSE);
        match doubt {
            _ if evidence.lists_parts && evidence.list.is_none() => all_after(pause),
            ListDoubt::Named if elapsed >= pause => Some(Request::ReportedOrAll),
            ListDoubt::Named => evidence.lists_parts.then_some(Request::Reported),
            // The parts confirm the people whom billing changes. A person who is edited by hand waits for the next whole list.
            _ if compared == version || evidence.lists_parts => None,
            _ => all_after(pause),
        }
    }
}

#[cfg(test)]
mod tests {
    use catalogue::Catalogue;

    use super::*;

    #[test]
    fn only_a_report_about_all_accounts_or_a_new_group_causes_a_whole_list_soon() {
        let evidence = Evidence { lists_parts: false, ..with_parts() };

        let requests =
            [(ListDoubt::All, 7), (ListDoubt::Named, 7), (ListDoubt::None, 8), (ListDoubt::None, 7)]
                .map(|(doubt, version)| first_request(doubt, version, Vec::new(), &evidence));

        let all = Request::All;
        assert_eq!(requests, [(4, all), (100, Request::ReportedOrAll), (100, all), (600, all)]);
        assert_eq!(first_request(ListDoubt::None, 7, vec![mpsc::channel(1).0], &evidence), (4, all));
    }

    #[test]
    fn a_changed_account_costs_no_whole_list_if_billing_lists_parts() {
        let requests = [(ListDoubt::Named, 8), (ListDoubt::None, 8)]
            .map(|(doubt, version)| first_request(doubt, version, Vec::new(), &with_parts()));

        assert_eq!(requests, [(0, Request::Reported), (600, Request::All)]);
    }

    #[test]
    fn reports_that_no_part_has_answered_cause_a_whole_list() {
        let evidence = Evidence { list: None, ..with_parts() };

        assert_eq!(first_request(ListDoubt::None, 7, Vec::new(), &evidence), (100, Request::All));
    }

    #[test]
    fn after_a_failed_list_billing_rests_only_as_long_as_that_list_took() {
        let duration = Duration::from_secs(30);
        let last = LastCheck { began: Instant::now(), duration, version: None, drivers: Vec::new() };

        for doubt in [ListDoubt::None, ListDoubt::All] {
            let requests = [59, 60].map(|second| {
                last.next_request(Duration::from_secs(second), doubt, 7, &Vec::new(), &with_parts())
            });

            assert_eq!(requests, [None, Some(Request::All)]);
        }
    }

    fn with_parts() -> Evidence {
        Evidence { list: Some(Arc::new(CheckedList::compare(&Catalogue::default(), &[]))), lists_parts: true }
    }

    /// Returns the next request with its second, after a check of version 7 that took a second.
    fn first_request(
        doubt: ListDoubt,
        version: u64,
        new_drivers: Drivers,
        evidence: &Evidence,
    ) -> (u64, Request) {
        let duration = Duration::from_secs(1);
        let last = LastCheck { began: Instant::now(), duration, version: Some(7), drivers: Vec::new() };
        let at =
            |second| last.next_request(Duration::from_secs(second), doubt, version, &new_drivers, evidence);
        (0..=600).find_map(|second| Some((second, at(second)?))).unwrap()
    }
}
