//! The customers that a list of accounts brings, and why its other domains are not served (`docs/customers.md`).
//!
//! A list only adds: a domain that is not served, to the one tenant that all its main addresses name. The change is that of
//! `vedette ctl tenant add`, so it passes the same checks.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use catalogue::{DomainTable, PeopleQuery, Tenancy};
use mutants::{Mutant, broken};
use placement::PresentityKey;
use proto::v1::catalogue_change::Kind;
use proto::v1::{Addresses, ConnectorRights, ListedAccount, SetTenantRequest, Tenant};

/// The problems that are named, and the domains that each of them names. The others are counted.
const MAX_NAMED: usize = 8;
/// The bytes of the names and domains of the new tenants in one command, which has at most 60 KiB with its audit entries.
const COMMAND_BYTES: usize = 4 * 1_024;

/// Call [`Self::next_command`] and store its result until it is empty, and then [`Self::into_problems`].
#[derive(Debug, Default)]
pub struct CustomerPlan {
    /// The name of each tenant, with its new domains.
    wanted: VecDeque<(String, Vec<String>)>,
    max_tenants: usize,
    problems: Vec<Problem>,
    more_problems: usize,
    has_served_problem: bool,
}

#[derive(Debug)]
struct Problem {
    reason: String,
    /// The first domains that are not served for this reason, and the number of the others.
    skipped: Vec<String>,
    more_skipped: usize,
}

/// The domains in which billing has addresses, and that are not served: by the last complete list, and all partial lists since.
#[derive(Clone, Debug, Default)]
pub struct UnservedDomains(BTreeSet<String>);

/// Who adds the customers of a list.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum CustomerSource {
    #[default]
    Operator,
    /// Billing, but the catalogue does not record removed customers yet.
    BillingAfterUpgrade,
    Billing,
}

/// What the main addresses of one domain say about its tenant.
#[derive(Clone, Copy, PartialEq)]
enum NamedTenant<'a> {
    One(&'a str),
    Unnamed,
    Several,
}

impl CustomerPlan {
    /// `accounts` must have all accounts of each domain that is not served, or it cannot show that they agree.
    pub fn new(
        tenancy: &Tenancy,
        accounts: &[ListedAccount],
        source: CustomerSource,
        max_tenants: usize,
    ) -> CustomerPlan {
        let mut plan = CustomerPlan { max_tenants, ..CustomerPlan::default() };
        let mut wanted = BTreeMap::<&str, Vec<String>>::new();
        for (domain, named) in plan.read_domains(accounts) {
            if let Some(owner) = tenancy.tenant_of(&domain) {
                if let (NamedTenant::One(name), CustomerSource::Billing) = (named, source)
                    && contradicts(name, owner, &domain)
                {
                    plan.has_served_problem = true;
                    plan.problem(&format!("{domain} stays with the tenant {owner}, although its accounts name {name:?}; correct the accounts, or move the domain"));
                }
                continue;
            }
            let reason = match (source, named) {
                (CustomerSource::Operator, _) => {
                    "add it with `vedette ctl tenant add` or to `domains`, or set `manager.customers_from_accounts`"
                }
                (CustomerSource::BillingAfterUpgrade, _) => {
                    "accounts add customers after `vedette ctl upgrade finish`"
                }
                (_, NamedTenant::Unnamed) => "they name no tenant; name one, or use `vedette ctl tenant add`",
                (_, NamedTenant::Several) => {
                    "they name different tenants; correct them, or add it to `domains`"
                }
                // The check of a tenant takes as long as a look at all tenants, so their number needs its limit here too.
                (_, NamedTenant::One(name)) if wanted.len() >= max_tenants && !wanted.contains_key(name) => {
                    FULL
                }
                (_, NamedTenant::One(name)) => {
                    wanted.entry(name).or_default().push(domain);
                    continue;
                }
            };
            plan.skip(&[domain], reason);
        }
        plan.wanted = wanted.into_iter().map(|(name, domains)| (name.to_owned(), domains)).collect();
        plan
    }

    /// Returns whether an account of a partial list names another tenant than its domain has. Only the whole list can judge that domain.
    pub fn has_conflict(tenancy: &Tenancy, part: &[ListedAccount]) -> bool {
        part.iter().filter(|account| !account.tenant.is_empty()).any(|account| {
            let Ok(main) = PresentityKey::read(&account.address) else { return false };
            let owner = tenancy.tenant_of(main.domain());
            owner.is_some_and(|owner| contradicts(&account.tenant, owner, main.domain()))
        })
    }

    pub fn is_done(&self) -> bool {
        self.wanted.is_empty()
    }

    /// Returns the records for one command, each with its new domains. `tenancy` must have the earlier commands.
    pub fn next_command(&mut self, tenancy: &Tenancy) -> Vec<(Tenant, Vec<String>)> {
        let mut records = Vec::new();
        let mut used_words = BTreeSet::new();
        let mut bytes = 0;
        while let Some((name, mut domains)) = self.wanted.pop_front() {
            let stored = tenancy.catalogue.tenants().get(&name);
            let words: Vec<_> = domains.iter().chain([&name]).map(|word| word.to_lowercase()).collect();
            // A stored record has options of any size, so it gets a command of its own.
            bytes += stored.map_or_else(|| words.iter().map(String::len).sum(), |_| COMMAND_BYTES);
            // The checks do not see the other records of this command, so a name or a domain that one of those has must wait.
            let must_wait = bytes > COMMAND_BYTES || words.iter().any(|word| used_words.contains(word));
            if must_wait && !records.is_empty() {
                self.wanted.push_front((name, domains));
                break;
            }
            // A record without domains has the options, such as the single sign-on, of a tenant that has left the settings.
            let is_removed = tenancy.domains_of(&name).is_empty()
                && (stored.is_some() || tenancy.catalogue.has_had_tenant(&name));
            let is_barred = |domain: &mut String| {
                (is_removed || was_served(tenancy, domain)) && !broken(Mutant::RemovedCustomerReturns)
            };
            let removed: Vec<_> = domains.extract_if(.., is_barred).collect();
            self.skip(&removed, REMOVED);
            if domains.is_empty() {
                continue;
            }
            if stored.is_none() && tenancy.catalogue.tenants().len() + records.len() >= self.max_tenants {
                self.skip(&domains, FULL);
                continue;
            }
            match with_domains(tenancy, &name, &domains) {
                Ok(record) => {
                    used_words.extend(words);
                    let is_from_accounts = stored.is_none_or(|stored| stored.is_from_accounts);
                    records.push((Tenant { is_from_accounts, ..record }, domains));
                }
                Err(reason) => self.skip(&domains, &reason),
            }
        }
        records
    }

    /// Records why these domains are not served.
    pub fn skip(&mut self, domains: &[String], reason: &str) {
        for domain in domains {
            match self.problem(reason) {
                Some(problem) if problem.skipped.len() < MAX_NAMED => problem.skipped.push(domain.clone()),
                Some(problem) => problem.more_skipped += 1,
                None => {}
            }
        }
    }

    /// Returns false if only a change of accounts in a domain that is not served can end a problem.
    pub fn has_served_problem(&self) -> bool {
        self.has_served_problem
    }

    pub fn into_problems(self) -> Vec<String> {
        let more =
            (self.more_problems > 0).then(|| format!("{} more domains are skipped", self.more_problems));
        self.problems.into_iter().map(Problem::into_text).chain(more).collect()
    }

    fn read_domains<'a>(&mut self, accounts: &'a [ListedAccount]) -> BTreeMap<String, NamedTenant<'a>> {
        let mut domains = BTreeMap::<String, NamedTenant<'a>>::new();
        let mut invalid = Vec::new();
        for account in accounts {
            let Some(main) =
                PresentityKey::read(&account.address).ok().filter(|main| notation::is_domain(main.domain()))
            else {
                invalid.push(&account.address);
                continue;
            };
            let named = if account.tenant.is_empty() {
                NamedTenant::Unnamed
            } else {
                NamedTenant::One(&account.tenant)
            };
            match domains.get_mut(main.domain()) {
                Some(_) if broken(Mutant::FirstAccountNamesTenant) => {}
                Some(known) if *known != named => *known = NamedTenant::Several,
                Some(_) => {}
                None => _ = domains.insert(main.domain().to_owned(), named),
            }
        }
        if let Some(first) = invalid.first() {
            self.has_served_problem = true;
            self.problem(&format!(
                "{} of the accounts have no SIP address as their main address, such as {first:?}",
                invalid.len()
            ));
        }
        domains
    }

    /// Returns the problem with this reason, which it adds if necessary. Beyond [`MAX_NAMED`] it only counts the problem.
    fn problem(&mut self, reason: &str) -> Option<&mut Problem> {
        let place = self.problems.iter().position(|problem| problem.reason == reason);
        match place {
            Some(place) => Some(&mut self.problems[place]),
            None if self.problems.len() < MAX_NAMED => {
                let problem = Problem { reason: reason.to_owned(), skipped: Vec::new(), more_skipped: 0 };
                Some(self.problems.push_mut(problem))
            }
            None => {
                self.more_problems += 1;
                None
            }
        }
    }
}

impl Problem {
    fn into_text(self) -> String {
        let Problem { reason, skipped, more_skipped } = self;
        let domains = skipped.join(", ");
        match more_skipped {
            _ if skipped.is_empty() => reason,
            0 => format!("the accounts of {domains} are not served: {reason}"),
            _ => format!("the accounts of {domains} and {more_skipped} more are not served: {reason}"),
        }
    }
}

impl UnservedDomains {
    /// Adds the domains of a list, also those of aliases, which their people lack as long as the domain is not served.
    pub fn add(&mut self, tenancy: &Tenancy, accounts: &[ListedAccount]) {
        let addresses =
            accounts.iter().flat_map(|account| account.addresses.iter().chain([&account.address]));
        self.0.extend(unserved_among(tenancy, addresses));
    }

    pub fn contains(&self, domain: &str) -> bool {
        self.0.contains(domain)
    }

    /// Returns the domains of the main addresses of a partial list that are not served.
    pub fn new_in(tenancy: &Tenancy, part: &[ListedAccount]) -> BTreeSet<String> {
        unserved_among(tenancy, part.iter().map(|account| &account.address))
    }

    /// Returns whether the last list would have another result after this change of the served domains.
    pub fn are_changed_by(&self, before: &DomainTable, after: &Tenancy) -> bool {
        let is_lost = |domain: &str| before.contains(domain) && after.tenant_of(domain).is_none();
        after.served().changed_since(before).into_iter().any(is_lost)
            || self.0.iter().any(|domain| after.tenant_of(domain).is_some())
    }
}

/// Returns whether the tenant that billing names is not the owner of a domain. A domain without a tenant is its own owner, and fits any name.
fn contradicts(name: &str, owner: &str, domain: &str) -> bool {
    name != owner && owner != domain
}

fn unserved_among<'a>(tenancy: &Tenancy, addresses: impl Iterator<Item = &'a String>) -> BTreeSet<String> {
    let addresses = addresses.filter_map(|address| PresentityKey::read(address).ok());
    let unserved = addresses.filter(|address| tenancy.tenant_of(address.domain()).is_none());
    unserved.map(|address| address.domain().to_owned()).collect()
}

const REMOVED: &str = "the domain or its tenant was removed; remove the accounts too, or bring it back with `vedette ctl tenant add` or `tenant set`";
const FULL: &str = "there is no room for another tenant; raise `limits.tenants`";

/// Returns whether a domain had a tenant before. Its next tenant would get the people and the rules that are left there.
fn was_served(tenancy: &Tenancy, domain: &String) -> bool {
    let catalogue = &tenancy.catalogue;
    let query =
        PeopleQuery { domains: std::slice::from_ref(domain), has_hidden: true, ..PeopleQuery::default() };
    catalogue.has_had_domain(domain) || catalogue.find(query).next().is_some()
}

/// Returns the record of a tenant with further domains, or why it cannot have them.
fn with_domains(tenancy: &Tenancy, name: &str, domains: &[String]) -> Result<Tenant, String> {
    // The operator may give a tenant a domain that the settings have without a tenant. Billing must not, if the settings have got it meanwhile.
    if let Some(served) = domains.iter().find(|domain| tenancy.tenant_of(domain).is_some()) {
        return Err(format!("{served} was added meanwhile"));
    }
    let stored = tenancy.catalogue.tenants().get(name).into_iter().flat_map(|tenant| &tenant.domains);
    let request = SetTenantRequest {
        rights: Some(ConnectorRights { is_operator: true, domains: Vec::new() }),
        name: name.to_owned(),
        domains: Some(Addresses { addresses: stored.chain(domains).cloned().collect() }),
        ..SetTenantRequest::default()
    };
    match tenancy.change_tenant(&request) {
        Ok(Kind::SetTenant(record)) if record.name == name => Ok(record),
        // The request was read without the spaces, and would replace the domains of another tenant.
        Ok(_) => Err(format!("{name:?} begins or ends with a space; correct the tenant of the accounts")),
        Err(bad) => Err(bad.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use catalogue::{Catalogue, Configured, change};

    use super::*;
    use crate::testing::{applied, company};

    #[test]
    fn main_addresses_that_name_one_tenant_add_their_domains_to_it() {
        let mut first = account("a.test", "acme");
        first.addresses.push("sip:1@alias.test".into());

        let (tenancy, _) =
            listed(&company(), &[first, account("b.test", "acme"), account("g.test", "globex")]);
        let (tenancy, problems) = listed(&tenancy, &[account("c.test", "acme")]);

        assert_eq!(tenancy.domains_of("acme"), ["a.test", "b.test", "c.test"]);
        assert_eq!([tenancy.tenant_of("g.test"), tenancy.tenant_of("alias.test")], [Some("globex"), None]);
        assert_eq!(problems, [""; 0]);
        assert!(tenancy.catalogue.tenants()["acme"].is_from_accounts);
    }

    #[test]
    fn a_domain_is_named_and_not_added_unless_billing_is_the_source() {
        for source in [CustomerSource::Operator, CustomerSource::BillingAfterUpgrade] {
            let plan = CustomerPlan::new(
                &company(),
                &[account("a.test", "acme"), account("lab.test", "x")],
                source,
                9,
            );

            assert!(plan.is_done());
            let [problem] = &plan.into_problems()[..] else { panic!("not one problem") };
            assert!(problem.starts_with("the accounts of a.test are not served"), "{problem}");
        }
    }

    #[test]
    fn a_list_changes_no_tenant_by_an_unclear_or_foreign_name() {
        let (before, _) = listed(&company(), &[account("a.test", "acme")]);

        for (accounts, reason) in [
            (vec![account("n.test", "one"), account("n.test", "two")], "different tenants"),
            (vec![account("n.test", "one"), account("n.test", "")], "different tenants"),
            (vec![account("n.test", "")], "name no tenant"),
            (vec![account("a.test", "globex")], "stays with the tenant acme"),
            (vec![account("lab.test", "acme")], "stays with the tenant lab"),
            (vec![account("n.test", "lab")], "is in the settings"),
            (vec![account("n.test", "other.test")], "of another domain"),
            (vec![account("n.test", "ACME")], "there is a tenant acme"),
            (vec![account("n.test", "acme ")], "a space"),
            (vec![account("n.test", "*")], "cannot be a short name"),
            (vec![account("", "acme")], "no SIP address"),
        ] {
            let (after, problems) = listed(&before, &accounts);

            assert!(after.has_same_tenants(&before), "{reason}");
            assert!(problems.len() == 1 && problems[0].contains(reason), "{reason}: {problems:?}");
        }
    }

    #[test]
    fn two_new_tenants_are_checked_against_each_other() {
        let (tenancy, problems) = listed(&company(), &[account("a.test", "Acme"), account("b.test", "acme")]);

        assert_eq!((tenancy.catalogue.tenants().len(), problems.len()), (1, 1));
    }

    #[test]
    fn a_removed_customer_returns_neither_by_its_domain_nor_by_its_name() {
        let (added, _) = listed(&company(), &[account("a.test", "acme")]);
        let mut removed = applied(&added, Kind::RemoveTenant("acme".into()));
        removed.catalogue.note_released(&added.catalogue);

        let (tenancy, problems) = listed(&removed, &[account("a.test", "globex"), account("b.test", "acme")]);

        assert!(tenancy.catalogue.tenants().is_empty());
        assert_eq!(problems, [format!("the accounts of b.test, a.test are not served: {REMOVED}")]);
    }

    #[test]
    fn what_has_left_the_settings_before_any_count_of_its_usage_does_not_return() {
        let mut noted = company();
        let mut catalogue = Catalogue::default();
        catalogue.apply(noted.note_configured(), 0).unwrap();
        noted.set_catalogue(catalogue.clone());
        let mut tenancy = Tenancy::new(Configured::default());
        tenancy.set_catalogue(catalogue);

        let accounts =
            [account("lab.test", "acme"), account("other.test", "globex"), account("n.test", "lab")];
        let (tenancy, problems) = listed(&tenancy, &accounts);

        assert_eq!((tenancy.served().iter().count(), problems.concat().matches(".test").count()), (0, 3));
        assert_eq!(noted.note_configured(), []);
    }

    #[test]
    fn what_has_left_the_settings_below_level_6_is_known_by_its_usage() {
        let mut catalogue = company().catalogue;
        catalogue.apply(company().record_usage(&[], 0), 0).unwrap();
        let mut tenancy = Tenancy::new(Configured::default());
        tenancy.set_catalogue(catalogue);

        let accounts =
            [account("lab.test", "acme"), account("other.test", "globex"), account("n.test", "lab")];
        let (tenancy, problems) = listed(&tenancy, &accounts);

        assert_eq!((tenancy.served().iter().count(), problems.concat().matches(".test").count()), (0, 3));
    }

    #[test]
    fn a_new_customer_changes_the_result_of_a_list_only_if_that_list_has_its_domain() {
        let with_alias =
            ListedAccount { addresses: vec!["sip:1@alias.test".into()], ..account("lab.test", "lab") };
        let mut unserved = UnservedDomains::default();
        unserved.add(&company(), &[with_alias, account("skipped.test", "")]);
        let with = |domain| listed(&company(), &[account(domain, "acme")]).0;

        let are_changed = ["new.test", "alias.test", "skipped.test"]
            .map(|domain| unserved.are_changed_by(company().served(), &with(domain)));

        assert_eq!(are_changed, [false, true, true]);
        assert!(unserved.are_changed_by(with("new.test").served(), &company()), "after a removal");
    }

    #[test]
    fn a_part_has_a_conflict_if_an_account_names_another_tenant_than_its_domain_has() {
        let (tenancy, _) = listed(&company(), &[account("new.test", "acme")]);

        let conflicts =
            [("new.test", "globex"), ("new.test", "acme"), ("new.test", ""), ("next.test", "globex")]
                .map(|(domain, tenant)| CustomerPlan::has_conflict(&tenancy, &[account(domain, tenant)]));

        assert_eq!(conflicts, [true, false, false, false]);
    }

    #[test]
    fn the_tenants_and_the_problems_of_a_list_have_limits() {
        let accounts: Vec<_> =
            (0..500).map(|at| account(&format!("d{at}.test"), &format!("t{at}"))).collect();

        let (tenancy, _) = listed(&company(), &accounts[..100]);
        let (tenancy, problems) = listed(&tenancy, &accounts);

        assert_eq!(tenancy.catalogue.tenants().len(), MAX_TENANTS);
        let [problem] = &problems[..] else { panic!("not one problem: {problems:?}") };
        assert!(problem.ends_with(&format!(" and 92 more are not served: {FULL}")), "{problem}");
        assert_eq!(problem.matches(".test").count(), MAX_NAMED);
    }

    const MAX_TENANTS: usize = 400;

    fn account(domain: &str, tenant: &str) -> ListedAccount {
        ListedAccount {
            address: format!("sip:zoe@{domain}"),
            tenant: tenant.into(),
            ..ListedAccount::default()
        }
    }

    fn listed(tenancy: &Tenancy, accounts: &[ListedAccount]) -> (Tenancy, Vec<String>) {
        let mut tenancy = tenancy.clone();
        let mut plan = CustomerPlan::new(&tenancy, accounts, CustomerSource::Billing, MAX_TENANTS);
        while !plan.is_done() {
            let records = plan.next_command(&tenancy).into_iter();
            let mut catalogue = tenancy.catalogue.clone();
            catalogue.apply(records.map(|(record, _)| change(Kind::SetTenant(record))).collect(), 0).unwrap();
            tenancy.set_catalogue(catalogue);
        }
        (tenancy, plan.into_problems())
    }
}
