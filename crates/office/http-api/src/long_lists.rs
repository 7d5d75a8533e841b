//! How `ctl` and the pages show a list that grows with the customers.
//!
//! A short list is shown whole and in its own order. A long list begins with the rows that have a problem, and has a sum of all rows.

use std::collections::BTreeMap;

use verdict::TenantFindingKind;

use crate::json::{
    BackgroundWork, Connector, HealthStatus, Pbx, PbxLinkStatus, Tenant, TenantFinding, TenantState,
    VerdictFinding, Work,
};

/// The most rows of a short list.
pub const MAX_SHORT: usize = 20;
/// The most rows that an excerpt has of a long list.
const MAX_EXCERPT: usize = 10;

/// A row of a list that may be long.
pub trait ListRow {
    /// Returns the name of the list, such as `PBXs`; `None` for a row that is always shown. Neighbours with the same name form a list.
    fn list_name(&self) -> Option<&'static str>;

    /// Returns `None` if the row has no problem. A lower rank is shown first.
    fn problem_rank(&self) -> Option<usize>;

    /// Returns the word by which the sum counts the row; empty if the rows do not differ.
    fn state(&self) -> &str;
}

/// The rows of a table of the status, which may consist of several lists.
pub struct ListExcerpt<'a, T> {
    pub rows: Vec<&'a T>,
    /// A sentence for each list of which rows are left out.
    pub sums: Vec<String>,
}

/// Which rows of a long list the status has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowChoice {
    FirstProblems,
    All,
}

impl<'a, T: ListRow> ListExcerpt<'a, T> {
    pub fn of(all: &'a [T], choice: RowChoice) -> ListExcerpt<'a, T> {
        let mut rows = Vec::new();
        let mut sums = Vec::new();
        // Each list has its own limit. Otherwise many failing PBXs would hide one failing connector.
        for list in all.chunk_by(|one, other| one.list_name() == other.list_name()) {
            if choice == RowChoice::All || !is_long(list) {
                rows.extend(list);
                continue;
            }
            let mut problems = ordered(list);
            problems.retain(|row| row.problem_rank().is_some());
            let mut sentence = sum(list);
            if problems.len() > MAX_EXCERPT {
                problems.truncate(MAX_EXCERPT);
                sentence += &format!(" The first {MAX_EXCERPT} are shown.");
            }
            rows.extend(problems);
            sums.push(sentence);
        }
        if !sums.is_empty() {
            rows.sort_by_key(|row| row.problem_rank().is_none());
        }
        ListExcerpt { rows, sums }
    }
}

pub fn is_long<T: ListRow>(list: &[T]) -> bool {
    list.len() > MAX_SHORT && list[0].list_name().is_some()
}

/// Returns all rows of one list in the order in which they are shown.
pub fn ordered<T: ListRow>(list: &[T]) -> Vec<&T> {
    let mut rows = Vec::from_iter(list);
    if is_long(list) {
        rows.sort_by_cached_key(|row| place(*row));
    }
    rows
}

/// Returns the sum of one list, such as `1000 PBXs: 3 down, 997 up.`
pub fn sum<T: ListRow>(list: &[T]) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    for row in list.iter().filter(|row| !row.state().is_empty()) {
        *counts.entry((place(row), row.state())).or_default() += 1;
    }
    let name = list.first().and_then(ListRow::list_name).unwrap_or("rows");
    if counts.is_empty() {
        return format!("{} {name}.", list.len());
    }
    let counts: Vec<_> = counts.iter().map(|((_, state), count)| format!("{count} {state}")).collect();
    format!("{} {name}: {}.", list.len(), counts.join(", "))
}

fn place(row: &impl ListRow) -> usize {
    row.problem_rank().unwrap_or(usize::MAX)
}

impl ListRow for Work {
    fn list_name(&self) -> Option<&'static str> {
        match self.kind {
            BackgroundWork::Connector => Some("connectors"),
            BackgroundWork::Issuer => Some("OpenID providers"),
            BackgroundWork::Pbx => Some("PBXs"),
            _ => None,
        }
    }

    fn problem_rank(&self) -> Option<usize> {
        self.is_failing().then_some(0)
    }

    fn state(&self) -> &str {
        self.health.status.as_str()
    }
}

/// Each PBX and connector of the settings has a finding of its own.
impl ListRow for VerdictFinding {
    fn list_name(&self) -> Option<&'static str> {
        match (self.part.as_str(), self.name.split_once(' ')) {
            ("work", Some(("connector", _))) => Some("findings about connectors"),
            ("work", Some(("pbx", _))) => Some("findings about PBXs"),
            _ => None,
        }
    }

    fn problem_rank(&self) -> Option<usize> {
        Some(0)
    }

    fn state(&self) -> &str {
        ""
    }
}

impl ListRow for Pbx {
    fn list_name(&self) -> Option<&'static str> {
        Some("PBXs")
    }

    /// A suspension is intended, and so is no problem.
    fn problem_rank(&self) -> Option<usize> {
        ["down", "unused"].iter().position(|state| *state == ListRow::state(self))
    }

    fn state(&self) -> &str {
        let links = [&self.state.sip, &self.state.ami, &self.state.event_socket];
        let has = |status: PbxLinkStatus| links.into_iter().flatten().any(|link| link.status == status);
        // The calls of a suspended customer are still relayed, so a failure of the relay goes before the suspension.
        if let Some(problem) = self.state.problem.as_ref().filter(|_| self.state.relay_error.is_none()) {
            if *problem == reasons::customer_suspended().to_string() { "suspended" } else { "unused" }
        } else if self.state.relay_error.is_some() || has(PbxLinkStatus::Down) {
            "down"
        } else if has(PbxLinkStatus::Unknown) {
            "unknown"
        } else if has(PbxLinkStatus::Up) {
            "up"
        } else {
            "relayed"
        }
    }
}

impl ListRow for Connector {
    fn list_name(&self) -> Option<&'static str> {
        Some("connectors")
    }

    fn problem_rank(&self) -> Option<usize> {
        if self.state.problem.is_some() {
            return Some(1);
        }
        (self.state.health.status == HealthStatus::Failing).then_some(0)
    }

    fn state(&self) -> &str {
        if self.state.problem.is_some() { "unused" } else { self.state.health.status.as_str() }
    }
}

impl ListRow for Tenant {
    fn list_name(&self) -> Option<&'static str> {
        Some("tenants")
    }

    /// A kind of a later release follows the known kinds.
    fn problem_rank(&self) -> Option<usize> {
        let problem = self.own_problem()?;
        let kinds = TenantFindingKind::ALL;
        Some(kinds.iter().position(|kind| kind.name() == problem.kind).unwrap_or(kinds.len()))
    }

    fn state(&self) -> &str {
        self.own_problem().map_or(self.state.as_str(), |problem| problem.kind.as_str())
    }
}

impl Tenant {
    /// Returns the most severe finding that sets this tenant apart from the others. A suspension is intended, and so is no problem.
    pub fn own_problem(&self) -> Option<&TenantFinding> {
        if self.state != TenantState::Active {
            return None;
        }
        self.findings.iter().flatten().find(|finding| !finding.is_of_all_tenants())
    }
}

impl TenantFinding {
    /// Returns whether the finding is an outage of the service, which every tenant has.
    pub fn is_of_all_tenants(&self) -> bool {
        self.kind == TenantFindingKind::DeliveryFailing.name() && self.domain.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Health;

    #[test]
    fn a_short_list_stays_whole_and_in_its_order() {
        let all = work("pbx", MAX_SHORT, |number| number == 7);

        let excerpt = ListExcerpt::of(&all, RowChoice::FirstProblems);

        assert_eq!((excerpt.rows, excerpt.sums.len()), (Vec::from_iter(&all), 0));
        assert_eq!(ordered(&all), Vec::from_iter(&all));
    }

    #[test]
    fn the_excerpt_of_a_long_list_has_its_problems_first_and_a_sum() {
        let all = [work("billing", 1, |_| false), work("pbx", 1_000, |number| number == 999)].concat();

        let excerpt = ListExcerpt::of(&all, RowChoice::FirstProblems);

        assert_eq!(Vec::from_iter(excerpt.rows.iter().map(|row| row.title())), ["pbx 999", "billing 0"]);
        assert_eq!(excerpt.sums, ["1000 PBXs: 1 failing, 999 ok."]);
        assert_eq!(ListExcerpt::of(&all, RowChoice::All).rows, Vec::from_iter(&all));
    }

    #[test]
    fn many_problems_of_one_list_hide_no_other_list() {
        let all = [work("pbx", 1_000, |_| true), work("people", 1, |_| true)].concat();

        let excerpt = ListExcerpt::of(&all, RowChoice::FirstProblems);

        assert_eq!((excerpt.rows.len(), &*excerpt.rows[MAX_EXCERPT].title()), (MAX_EXCERPT + 1, "people 0"));
        assert_eq!(excerpt.sums, ["1000 PBXs: 1000 failing. The first 10 are shown."]);
    }

    #[test]
    fn tenants_follow_the_severity_of_their_own_problems_also_during_an_outage() {
        let finding = |kind: &str, domain: &str| TenantFinding {
            kind: kind.into(),
            domain: domain.into(),
            text: String::new(),
            remedy: String::new(),
        };
        let tenant = |number: usize| Tenant {
            name: number.to_string(),
            state: TenantState::Active,
            findings: Some(vec![finding("delivery_failing", "")]),
            ..Tenant::default()
        };
        let mut all = Vec::from_iter((0..30).map(tenant));
        all[10].state = TenantState::Suspended;
        all[10].findings = Some(vec![finding("suspended", "")]);
        all[20].findings.get_or_insert_default().push(finding("people_limit", ""));
        all[29].findings.get_or_insert_default().insert(0, finding("pbx_failing", "29.test"));

        let names: Vec<_> = ordered(&all).iter().map(|tenant| tenant.name.as_str()).collect();

        assert_eq!(names[..4], ["29", "20", "0", "1"]);
        assert_eq!(sum(&all), "30 tenants: 1 pbx_failing, 1 people_limit, 27 active, 1 suspended.");
    }

    fn work(kind: &str, count: usize, fails: fn(usize) -> bool) -> Vec<Work> {
        let row = |number: usize| {
            let status = if fails(number) { HealthStatus::Failing } else { HealthStatus::Ok };
            let health = Health { status, ..Health::default() };
            Work { kind: kind.into(), name: number.to_string(), health, ..Work::default() }
        };
        (0..count).map(row).collect()
    }
}
