//! Decides which addresses a marked answer of billing covers (`covers_tenant` in `auth.proto`).
//!
//! The catalogue has billing's list of accounts, but it lags behind billing, and it also has people from other sources and edits by hand. So
//! each manager compares the catalogue with a list that it has read itself, and keeps only the differences. An address is covered if both
//! that list and the marked answer were requested after billing's last report about the address. In any doubt billing is asked.
//!
//! A gap only makes a mark stale: while billing fails, a mark from before the gap covers what it covered until then. A report about all
//! accounts ends the marks, because it may mean that any user has begun to approve watchers.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::sync::Arc;
use std::time::Duration;

use catalogue::Catalogue;
use placement::PresentityKey;
use proto::v1::{ListedAccount, Person};
use sip::Instant;

use super::{Authorisation, AuthorisationRequest, Invalidated};
use crate::mutants::{Mutant, broken};

/// The evidence of one agent. Pass it each report of billing, and the beginning and the result of each list, in their order.
#[derive(Debug, Default)]
pub(crate) struct Coverage {
    /// The number of reports so far.
    count: u64,
    /// The last report about each address, by its hash. A collision only causes a question to billing.
    named: BTreeMap<u64, Report>,
    /// The newest report that was dropped from `named`. It may have named any address.
    forgotten: Report,
    /// The last report about all accounts, the last gap, or the start of the agent, which has missed all earlier reports.
    all: Report,
    /// The number of reports before the list that is being read.
    reading: Option<u64>,
    /// The last list, with the number of reports before it.
    list: Option<(u64, Arc<CheckedList>)>,
    list_ended_at: Instant,
    /// The last list since `all` after whose end billing has marked an answer. The adapter passes marks on only while reports arrive, so
    /// this list has no change that a broken stream has hidden from the marks before it.
    proven_list: Option<(u64, Arc<CheckedList>)>,
    past_periods: Vec<PastPeriod>,
}

/// A time that a gap has ended, with the list that its marks relied on.
#[derive(Debug)]
struct PastPeriod {
    began_at: Instant,
    ended_at: Instant,
    reports_before_list: u64,
    list: Arc<CheckedList>,
}

/// How one version of the catalogue differs from a complete list of billing's accounts.
#[derive(Debug)]
pub struct CheckedList {
    version: u64,
    /// What the list says about the addresses on which the two disagree; `None` if it lacks the address or has it twice.
    differences: Arc<Listings>,
    /// What later partial lists say. It replaces `differences` for these addresses, and for the aliases of their users.
    amendments: Listings,
}

type Listings = BTreeMap<PresentityKey, Option<Listing>>;

/// The user of an address.
#[derive(Clone, Debug, PartialEq)]
struct Listing {
    main: PresentityKey,
    tenant: String,
}

/// An address about which the catalogue and billing's list agree.
#[derive(Debug)]
pub(crate) struct ListedAddress {
    listing: Listing,
    reported_at: Instant,
}

/// A marked answer.
#[derive(Debug)]
pub(crate) struct Mark<'a> {
    pub answer: &'a Authorisation,
    /// Billing was called for the answer at this time or later.
    pub asked_at: Instant,
}

/// A marked answer that the adapter has lent, and that covers its question at most while billing fails.
#[derive(Debug)]
pub(crate) struct LentMark {
    pub answer: Authorisation,
    /// When the question was sent, and when this answer arrived. The answer had its `age` between these times.
    pub sent_at: Instant,
    pub received_at: Instant,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Report {
    count: u64,
    at: Instant,
}

impl Coverage {
    /// The reported addresses that are stored. Above: the older half is dropped.
    const MAX_NAMED: usize = 20_000;
    /// The past periods that are stored. Above: the period that is shortest for its age is dropped, because it has the fewest marks.
    const MAX_PAST_PERIODS: usize = 8;

    pub fn new(now: Instant) -> Coverage {
        let start = Report { count: 0, at: now };
        Coverage { forgotten: start, all: start, list_ended_at: now, ..Coverage::default() }
    }

    pub fn report(&mut self, invalidated: &Invalidated, now: Instant) {
        self.count += 1;
        let report = Report { count: self.count, at: now };
        let Invalidated::Accounts(addresses) = invalidated else {
            if *invalidated == Invalidated::Gap {
                self.end_period(now);
            } else {
                self.proven_list = None;
                self.past_periods.clear();
            }
            self.all = report;
            return;
        };
        self.named.extend(addresses.iter().map(|address| (hash(address.as_str()), report)));
        if self.named.len() > Self::MAX_NAMED {
            let mut reports: Vec<_> = self.named.values().copied().collect();
            let dropped = reports.len() - Self::MAX_NAMED / 2;
            self.forgotten = *reports.select_nth_unstable(dropped).1;
            self.named.retain(|_, report| *report > self.forgotten);
        }
    }

    pub fn begin_list(&mut self) {
        self.reading = Some(self.count);
    }

    /// Takes the result of the list that began last. An agent that has missed that beginning cannot tell which reports the list includes.
    pub fn end_list(&mut self, list: Arc<CheckedList>, now: Instant) {
        if let Some(count) = self.reading.take() {
            self.list = Some((count, list));
            self.list_ended_at = now;
        }
    }

    /// Takes a marked answer as evidence that billing's reports arrived until its call.
    pub fn note_mark(&mut self, mark: &Mark<'_>) {
        let is_of_period = self.list.as_ref().is_some_and(|(count, _)| *count >= self.all.count);
        if is_of_period && mark.asked_at > self.list_ended_at {
            self.proven_list.clone_from(&self.list);
        }
    }

    /// Returns the number of reports so far, to be compared by [`Self::was_named_since`].
    pub fn count(&self) -> u64 {
        self.count
    }

    pub fn was_named_since(&self, address: &str, count: u64) -> bool {
        self.last_naming(address).count > count
    }

    /// Returns whether a marked answer is newer than the last report about all accounts. An older answer covers no address.
    pub fn is_current(&self, mark: &Mark<'_>) -> bool {
        mark.asked_at > self.all.at || broken(Mutant::MarkOutlastsReport)
    }

    /// Returns the user of an address, if a list that began after the last report about that user confirms the catalogue.
    pub fn find(&self, catalogue: &Catalogue, address: &str) -> Option<ListedAddress> {
        let (reports_before_list, list) = self.list.as_ref()?;
        let listing = list.confirm(catalogue, address)?;
        let last = self.all.max(self.last_naming(address)).max(self.last_naming(listing.main.as_str()));
        let is_confirmed = last.count <= *reports_before_list || broken(Mutant::MarkOutlastsReport);
        is_confirmed.then_some(ListedAddress { listing, reported_at: last.at })
    }

    /// Returns whether the list has an address as a main address, and billing has reported no change of it since.
    pub fn is_main_address(&self, catalogue: &Catalogue, address: &PresentityKey) -> bool {
        self.find(catalogue, address.as_str()).is_some_and(|listed| listed.listing.main == *address)
    }

    /// Returns whether a mark of a past period may cover an address while billing fails.
    pub fn was_listed(&self, catalogue: &Catalogue, address: &str) -> bool {
        self.past_periods.iter().rev().any(|period| self.find_in(period, catalogue, address).is_some())
    }

    /// Returns the stale answer to `question` by a mark of a past period. Call it only if billing has not answered that question.
    pub fn cover_in_outage(
        &self,
        catalogue: &Catalogue,
        question: &AuthorisationRequest,
        lent: &LentMark,
        now: Instant,
    ) -> Option<Authorisation> {
        let mark = Mark::new(&lent.answer, lent.sent_at);
        let asked_by = Mark::new(&lent.answer, lent.received_at).asked_at;
        // Only the list of the mark's own period counts. A later list may have a new user who approves watchers, and an earlier list a
        // former colleague.
        let has_mark = |period: &&PastPeriod| period.began_at < mark.asked_at && asked_by < period.ended_at;
        let period = self.past_periods.iter().find(has_mark)?;
        let listed = self.find_in(period, catalogue, &question.subject.presentity)?;
        let covered = mark.cover(question, &listed)?;
        // The adapter still counts an answer as fresh after a gap. Such an answer would end a recheck, and record a new grant.
        let overdue = (now - lent.received_at).saturating_sub(covered.cache);
        let expired_for = (covered.expired_for.unwrap_or_default() + overdue).max(Duration::from_secs(1));
        Some(Authorisation { cache: Duration::ZERO, expired_for: Some(expired_for), ..covered })
    }

    /// Returns the user of an address, if the list of `period` and the last list confirm that user, and no later report has named the user.
    fn find_in(&self, period: &PastPeriod, catalogue: &Catalogue, address: &str) -> Option<ListedAddress> {
        let listing = period.list.confirm(catalogue, address)?;
        let (_, last_list) = self.list.as_ref()?;
        last_list.confirm(catalogue, address)?;
        let last = self.last_naming(address).max(self.last_naming(listing.main.as_str()));
        (last.count <= period.reports_before_list).then_some(ListedAddress { listing, reported_at: last.at })
    }

    fn end_period(&mut self, now: Instant) {
        let Some((reports_before_list, list)) = self.proven_list.take() else { return };
        self.past_periods.push(PastPeriod {
            began_at: self.all.at,
            ended_at: now,
            reports_before_list,
            list,
        });
        if self.past_periods.len() <= Self::MAX_PAST_PERIODS {
            return;
        }
        let shares = self.past_periods.iter().map(|period| {
            (period.ended_at - period.began_at).as_micros() / ((now - period.began_at).as_millis() + 1)
        });
        if let Some((shortest, _)) = shares.enumerate().min_by_key(|(_, share)| *share) {
            self.past_periods.remove(shortest);
        }
    }

    fn last_naming(&self, address: &str) -> Report {
        self.named.get(&hash(address)).copied().unwrap_or(self.forgotten)
    }
}

impl CheckedList {
    /// Compares the supplied people of the catalogue with a complete list. It takes as long as decoding all people.
    pub fn compare(catalogue: &Catalogue, accounts: &[ListedAccount]) -> CheckedList {
        let mut differences = listings(accounts);
        for person in catalogue.people().filter(|person| person.is_supplied && !person.is_missing) {
            let stored = Listing::of(&person);
            for address in addresses(&person) {
                match differences.get(address.as_str()) {
                    Some(Some(listed)) if *listed == stored => _ = differences.remove(address.as_str()),
                    Some(_) => {}
                    None => _ = differences.insert(PresentityKey::restored(address), None),
                }
            }
        }
        CheckedList {
            version: catalogue.version(),
            differences: Arc::new(differences),
            amendments: Listings::new(),
        }
    }

    /// Returns this list with billing's partial list for the `requested` addresses. The result is as good as a new complete list only if
    /// `requested` has every address that billing has reported since this list began.
    pub fn amended(&self, requested: &BTreeSet<PresentityKey>, accounts: &[ListedAccount]) -> CheckedList {
        let mut amendments = self.amendments.clone();
        // A report may name only the main address of an account that has lost an alias.
        for listed in amendments.values_mut() {
            listed.take_if(|listed| requested.contains(&listed.main));
        }
        amendments.extend(requested.iter().map(|address| (address.clone(), None)));
        for (address, listed) in listings(accounts) {
            // An account outside this part may have the same address, unless the address was requested.
            let listed = listed.filter(|_| requested.contains(&address));
            amendments.insert(address, listed);
        }
        CheckedList { version: self.version, differences: self.differences.clone(), amendments }
    }

    /// Returns the number of addresses that partial lists have replaced.
    pub fn amended_addresses(&self) -> usize {
        self.amendments.len()
    }

    /// Returns the user of an address in the catalogue, if the list has the same user in the same tenant.
    fn confirm(&self, catalogue: &Catalogue, address: &str) -> Option<Listing> {
        // An older catalogue may have a record that was replaced before the comparison.
        if catalogue.version() < self.version || catalogue.is_closed(address) {
            return None;
        }
        let person = catalogue.present(address).filter(|person| person.is_supplied)?;
        let stored = Listing::of(&person);
        if !self.amendments.contains_key(address) && self.amendments.contains_key(&stored.main) {
            return None;
        }
        let is_confirmed = match self.amendments.get(address).or_else(|| self.differences.get(address)) {
            Some(listed) => listed.as_ref() == Some(&stored),
            // Only an unchanged record was compared. The catalogue also finds a person by a login, which no list has.
            None => person.revision <= self.version && addresses(&person).any(|own| own == address),
        };
        is_confirmed.then_some(stored)
    }
}

impl Listing {
    fn of(person: &Person) -> Listing {
        Listing { main: PresentityKey::restored(&person.address), tenant: person.billing_tenant.clone() }
    }
}

impl<'a> Mark<'a> {
    /// Dates the answer to a question that was sent at `sent_at`.
    pub fn new(answer: &'a Authorisation, sent_at: Instant) -> Mark<'a> {
        let age = u64::try_from(answer.age.as_millis()).unwrap_or(u64::MAX);
        Mark { answer, asked_at: Instant(sent_at.0.saturating_sub(age)) }
    }

    /// Returns billing's answer to `question`, whose presentity is `listed`; `None` if the mark does not cover that address.
    pub fn cover(&self, question: &AuthorisationRequest, listed: &ListedAddress) -> Option<Authorisation> {
        let Listing { main, tenant } = &listed.listing;
        // Without a tenant's name, the domain is the tenant.
        let is_in_domain = || catalogue::domain_of(self.answer.account(question)) == main.domain();
        let is_in_tenant = *tenant == self.answer.tenant && (!tenant.is_empty() || is_in_domain());
        if !is_in_tenant && !broken(Mutant::MarkCoversOtherTenants) {
            return None;
        }
        // No list shows that a user has begun to approve watchers. Only the answers after that report lack the mark.
        if self.asked_at <= listed.reported_at && !broken(Mutant::MarkOutlastsReport) {
            return None;
        }
        let is_alias = main.as_str() != question.subject.presentity;
        Some(Authorisation {
            presentity: is_alias.then(|| main.clone()),
            presentity_tenant: self.answer.tenant.clone(),
            unknown_presentity: false,
            approves_watchers: false,
            is_delegate: false,
            ..self.answer.clone()
        })
    }
}

/// Returns the user of each listed address; `None` if two users have the address.
fn listings(accounts: &[ListedAccount]) -> Listings {
    let mut listings = Listings::new();
    for account in accounts {
        let Ok(main) = PresentityKey::read(&account.address) else { continue };
        let listing = Listing { main: main.clone(), tenant: account.tenant.clone() };
        let aliases = account.addresses.iter().filter_map(|alias| PresentityKey::read(alias).ok());
        for address in iter::once(main).chain(aliases) {
            let known = listings.entry(address).or_insert_with(|| Some(listing.clone()));
            known.take_if(|known| *known != listing);
        }
    }
    listings
}

fn addresses(person: &Person) -> impl Iterator<Item = &String> {
    iter::once(&person.address).chain(&person.addresses)
}

fn hash(address: &str) -> u64 {
    placement::hash(address.as_bytes())
}

#[cfg(test)]
pub(crate) mod tests {
    use proto::v1::CatalogueChange;
    use proto::v1::catalogue_change::Kind;

    use super::*;

    const ANN: &str = "ann@lab.test";
    const DESK: &str = "201@lab.test";

    #[test]
    fn a_mark_covers_the_listed_addresses_of_its_tenant_and_gives_their_main_address() {
        let list = [ann("acme"), account("eve@lab.test", "globex"), account("max@lab.test", "")];
        let lab = Lab::with(&list);

        let covered = [ANN, DESK, "eve@lab.test", "max@lab.test", "700@lab.test"]
            .map(|address| lab.covered(address, "acme", 1));

        assert_eq!(covered.each_ref().map(Option::as_deref), [Some(ANN), Some(ANN), None, None, None]);
    }

    #[test]
    fn a_mark_without_a_tenant_covers_only_the_domain_of_its_account() {
        let lab = Lab::with(&[ann(""), account("eve@other.test", ""), account("max@lab.test", "acme")]);

        let covered =
            [ANN, "eve@other.test", "max@lab.test"].map(|address| lab.covered(address, "", 1).is_some());

        assert_eq!(covered, [true, false, false]);
    }

    #[test]
    fn a_reported_address_needs_a_list_and_a_mark_from_after_the_report() {
        let by_main = Invalidated::Accounts(vec![PresentityKey::restored(ANN)]);
        let by_alias = Invalidated::Accounts(vec![PresentityKey::restored(DESK)]);
        for report in [by_main, by_alias, Invalidated::All, Invalidated::Gap] {
            let mut lab = Lab::with(&[ann("acme")]);

            lab.coverage.begin_list();
            lab.coverage.report(&report, Instant(10));
            lab.coverage.end_list(Arc::new(CheckedList::compare(&lab.catalogue, &[ann("acme")])), Instant(0));
            assert_eq!(lab.covered(DESK, "acme", 11), None, "{report:?}");

            lab.check(&[ann("acme")]);
            assert_eq!([10, 11].map(|asked_at| lab.covered(DESK, "acme", asked_at).is_some()), [false, true]);
        }
    }

    #[test]
    fn a_report_leaves_the_other_addresses_covered_until_too_many_are_reported() {
        let mut lab = Lab::with(&[ann("acme")]);
        let others = |count: usize| {
            Invalidated::Accounts(
                (0..count).map(|n| PresentityKey::restored(&format!("u{n}@lab.test"))).collect(),
            )
        };

        lab.coverage.report(&others(Coverage::MAX_NAMED), Instant(10));
        assert!(lab.covered(ANN, "acme", 1).is_some());

        lab.coverage.report(&others(Coverage::MAX_NAMED + 1), Instant(10));
        assert!(lab.covered(ANN, "acme", 11).is_none());
        assert!(lab.coverage.named.len() <= Coverage::MAX_NAMED);
    }

    #[test]
    fn what_the_list_contradicts_is_not_covered_until_the_catalogue_follows() {
        let moved =
            ListedAccount { addresses: vec![format!("sip:{DESK}")], ..account("eve@lab.test", "acme") };
        let twice = vec![ann("acme"), moved.clone()];
        for list in [vec![], vec![ann("globex")], vec![account(ANN, "acme"), moved], twice] {
            let mut lab = Lab::with(&[ann("acme")]);

            lab.check(&list);

            assert_eq!(lab.covered(DESK, "acme", 1), None, "{list:?}");
        }
        let mut lab = Lab::with(&[]);
        lab.check(&[ann("acme")]);
        assert_eq!(lab.covered(DESK, "acme", 1), None);
        store(&mut lab.catalogue, person(&ann("acme")));
        assert!(lab.covered(DESK, "acme", 1).is_some());
    }

    #[test]
    fn a_partial_list_confirms_only_the_requested_addresses_that_it_has() {
        const EVE: &str = "eve@lab.test";
        let list = [ann("acme"), account(EVE, "acme")];
        let catalogue = supplied(&list);
        let whole = CheckedList::compare(&catalogue, &list);
        let keys = |addresses: &[&str]| addresses.iter().copied().map(PresentityKey::restored).collect();
        let amended_before = whole.amended(&keys(&[ANN, DESK]), &[ann("acme")]);

        for (requested, part, expected) in [
            (&[ANN, DESK][..], vec![ann("acme")], [true, true, true]),
            (&[ANN], vec![ann("acme")], [true, false, true]),
            (&[ANN], vec![account(ANN, "acme")], [true, false, true]),
            (&[ANN], vec![ann("globex")], [false, false, true]),
            (&[ANN], vec![], [false, false, true]),
            (&[DESK], vec![], [true, false, true]),
        ] {
            for before in [&whole, &amended_before] {
                let list = before.amended(&keys(requested), &part);

                let confirmed = [ANN, DESK, EVE].map(|address| list.confirm(&catalogue, address).is_some());
                assert_eq!(confirmed, expected, "{requested:?} {part:?}");
            }
        }
    }

    #[test]
    fn people_of_other_sources_and_later_edits_are_not_covered() {
        let mut lab = Lab::with(&[account(ANN, "acme")]);
        store(&mut lab.catalogue, Person { is_supplied: false, ..person(&account("eve@lab.test", "acme")) });
        lab.check(&[account(ANN, "acme")]);

        let edited = Person { addresses: vec![DESK.into()], ..lab.catalogue.person(ANN).unwrap() };
        store(&mut lab.catalogue, edited);

        assert_eq!([DESK, "eve@lab.test"].map(|address| lab.covered(address, "acme", 1)), [None, None]);
    }

    #[test]
    fn a_catalogue_from_before_the_comparison_covers_nothing() {
        let mut lab = Lab::with(&[ann("acme")]);
        let older = lab.catalogue.clone();
        let moved = Person { billing_tenant: "globex".into(), ..older.person(ANN).unwrap() };
        store(&mut lab.catalogue, moved);
        lab.check(&[ann("globex")]);

        lab.catalogue = older;

        assert_eq!(lab.covered(ANN, "acme", 1), None);
    }

    #[test]
    fn a_list_whose_beginning_the_agent_has_missed_is_no_evidence() {
        let mut lab = Lab { coverage: Coverage::new(Instant(0)), ..Lab::with(&[ann("acme")]) };

        lab.coverage.end_list(Arc::new(CheckedList::compare(&lab.catalogue, &[ann("acme")])), Instant(0));

        assert_eq!(lab.covered(ANN, "acme", 1), None);
    }

    #[test]
    fn in_an_outage_a_mark_covers_only_what_the_list_of_its_own_period_and_the_last_list_have() {
        const NEW: &str = "new@lab.test";
        const GONE: &str = "gone@lab.test";
        let mut lab = Lab::with(&[ann("acme"), account(GONE, "acme")]);
        lab.note_mark(5);
        lab.coverage.report(&Invalidated::Gap, Instant(10));
        assert!(lab.is_covered_in_outage(ANN, 5, 5));

        store(&mut lab.catalogue, person(&account(NEW, "acme")));
        lab.check(&[ann("acme"), account(NEW, "acme")]);

        let covered = [ANN, NEW, GONE].map(|address| lab.is_covered_in_outage(address, 5, 5));
        assert_eq!(covered, [true, false, false]);
        assert!(!lab.is_covered_in_outage(ANN, 0, 5), "the mark may be from before the period");
        assert!(!lab.is_covered_in_outage(ANN, 5, 10), "the mark may be from after the period");
        lab.coverage.report(&Invalidated::Accounts(vec![PresentityKey::restored(ANN)]), Instant(20));
        lab.check(&[ann("acme")]);
        assert!(!lab.is_covered_in_outage(DESK, 5, 5), "the user was named");
    }

    #[test]
    fn a_report_about_all_accounts_ends_the_marks_also_those_from_before_a_gap() {
        for reports in [[Invalidated::All, Invalidated::Gap], [Invalidated::Gap, Invalidated::All]] {
            let mut lab = Lab::with(&[ann("acme")]);
            lab.note_mark(5);

            lab.coverage.report(&reports[0], Instant(10));
            lab.coverage.report(&reports[1], Instant(20));

            assert!(!lab.is_covered_in_outage(ANN, 5, 5), "{reports:?}");
        }
    }

    #[test]
    fn a_list_that_may_have_been_read_without_reports_covers_nothing_in_an_outage() {
        let mut lab = Lab::with(&[]);
        lab.note_mark(5);
        store(&mut lab.catalogue, person(&ann("acme")));
        lab.coverage.begin_list();
        lab.coverage.end_list(Arc::new(CheckedList::compare(&lab.catalogue, &[ann("acme")])), Instant(8));
        lab.note_mark(5);

        lab.coverage.report(&Invalidated::Gap, Instant(10));

        assert!(!lab.is_covered_in_outage(ANN, 5, 5));
    }

    #[test]
    fn many_short_periods_do_not_displace_a_long_period() {
        let mut lab = Lab::with(&[ann("acme")]);

        for ended_at in (1_000..1_200).step_by(10) {
            lab.note_mark(ended_at - 1);
            lab.coverage.report(&Invalidated::Gap, Instant(ended_at));
            lab.check(&[ann("acme")]);
        }

        assert!(lab.is_covered_in_outage(ANN, 5, 5));
        assert_eq!(lab.coverage.past_periods.len(), Coverage::MAX_PAST_PERIODS);
    }

    struct Lab {
        catalogue: Catalogue,
        coverage: Coverage,
    }

    impl Lab {
        fn with(list: &[ListedAccount]) -> Lab {
            let mut lab = Lab { catalogue: supplied(list), coverage: Coverage::new(Instant(0)) };
            lab.check(list);
            lab
        }

        fn check(&mut self, list: &[ListedAccount]) {
            self.coverage.begin_list();
            self.coverage.end_list(Arc::new(CheckedList::compare(&self.catalogue, list)), Instant(0));
        }

        fn note_mark(&mut self, asked_at: u64) {
            self.coverage.note_mark(&Mark::new(&Authorisation::allowed(), Instant(asked_at)));
        }

        /// The mark is one of bob in acme, for which billing was called between these times.
        fn is_covered_in_outage(&self, address: &str, from: u64, until: u64) -> bool {
            let question =
                AuthorisationRequest::of_subscription("bob@lab.test", "dialog", address, "lab.test");
            let answer = Authorisation { tenant: "acme".into(), ..Authorisation::allowed() };
            let lent = LentMark { answer, sent_at: Instant(from), received_at: Instant(until) };
            let covered = self.coverage.cover_in_outage(&self.catalogue, &question, &lent, Instant(until));
            assert!(covered.as_ref().is_none_or(Authorisation::is_stale));
            covered.is_some()
        }

        /// Returns the main address that a mark of bob, who is in `tenant`, gives for an address.
        fn covered(&self, address: &str, tenant: &str, asked_at: u64) -> Option<String> {
            let question =
                AuthorisationRequest::of_subscription("bob@lab.test", "dialog", address, "lab.test");
            let answer = Authorisation { tenant: tenant.into(), ..Authorisation::allowed() };
            let listed = self.coverage.find(&self.catalogue, address)?;
            let covered = Mark { answer: &answer, asked_at: Instant(asked_at) }.cover(&question, &listed)?;
            Some(covered.presentity.map_or_else(|| address.to_owned(), |main| main.to_string()))
        }
    }

    pub fn account(address: &str, tenant: &str) -> ListedAccount {
        ListedAccount { address: format!("sip:{address}"), tenant: tenant.into(), ..ListedAccount::default() }
    }

    pub fn supplied(list: &[ListedAccount]) -> Catalogue {
        let mut catalogue = Catalogue::default();
        list.iter().for_each(|account| store(&mut catalogue, person(account)));
        catalogue
    }

    fn ann(tenant: &str) -> ListedAccount {
        ListedAccount { addresses: vec![format!("sip:{DESK}")], ..account(ANN, tenant) }
    }

    fn person(account: &ListedAccount) -> Person {
        let key = |uri: &String| PresentityKey::of(uri).unwrap().to_string();
        Person {
            id: hash(&account.address),
            address: key(&account.address),
            addresses: account.addresses.iter().map(key).collect(),
            billing_tenant: account.tenant.clone(),
            is_supplied: true,
            ..Person::default()
        }
    }

    fn store(catalogue: &mut Catalogue, person: Person) {
        catalogue.apply(vec![CatalogueChange { kind: Some(Kind::SetPerson(person)) }], 0).unwrap();
    }
}
