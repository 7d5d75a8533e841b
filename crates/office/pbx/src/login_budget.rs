//! The failed log-ins at one SIP server, for all groups and domains together.
//!
//! PBXs often ban an address after five failed log-ins in ten minutes, and a ban of a dispatcher stops all its phones. So accounts that
//! the server has not accepted yet are tried one at a time.
//!
//! No budget helps against FusionPBX's Event Guard, which bans at the first failure. The manual exempts the dispatchers there.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use placement::GroupId;
use sip::Instant;
use sip::digest::ClientAccount;

use crate::stored::PbxAuthor;

/// Read [`Self::poll_turn`] after each call, and about once a second.
#[derive(Default)]
pub struct LoginBudget {
    /// By domain.
    accounts: BTreeMap<String, Account>,
    /// Each domain at most once.
    waiting: VecDeque<(String, GroupId)>,
    trial: Option<Trial>,
    /// The times of the last failures.
    failures: VecDeque<Instant>,
    /// When the server last refused an account that was in use.
    revoked_at: Option<Instant>,
    turns: VecDeque<(String, LoginTurn)>,
}

/// What the groups may do with the account of a domain.
#[derive(Clone, Debug, PartialEq)]
pub enum LoginTurn {
    /// With a reason the domain is down.
    Wait(Option<String>),
    TryOnce(GroupId),
    Free,
}

struct Account {
    credentials: ClientAccount,
    standing: Standing,
    /// The server has accepted this domain before this budget began.
    was_accepted: bool,
}

#[derive(PartialEq)]
enum Standing {
    Untried,
    /// The operator has changed the account, and waits for the result. A tenant's change must not exceed the budget of other tenants.
    Corrected,
    Accepted,
    Refused {
        count: usize,
        retry_at: Instant,
        reason: String,
    },
}

struct Trial {
    domain: String,
    group: GroupId,
    ends_at: Instant,
}

const WINDOW: Duration = Duration::from_secs(600);
/// In one window. The last of them is kept for accounts that were never refused.
const MAX_FAILURES: usize = 4;
/// The seconds after the first, the second and each further refusal of an account.
const PAUSES: [u64; 3] = [60, 180, 300];
/// Longer than a SIP transaction.
const TRIAL_TIME: Duration = Duration::from_secs(40);

impl LoginBudget {
    /// Sets the accounts at this server, by domain.
    pub fn set_accounts(&mut self, accounts: BTreeMap<String, (ClientAccount, PbxAuthor)>) {
        self.accounts.retain(|domain, _| accounts.contains_key(domain));
        for (domain, (credentials, author)) in accounts {
            let standing = match self.accounts.get(&domain) {
                Some(known) if known.credentials == credentials => continue,
                Some(_) if author == PbxAuthor::Operator => Standing::Corrected,
                _ => Standing::Untried,
            };
            self.trial.take_if(|trial| trial.domain == domain);
            self.accounts.insert(domain, Account { credentials, standing, was_accepted: false });
        }
    }

    pub fn has(&self, domain: &str) -> bool {
        self.accounts.contains_key(domain)
    }

    /// Returns whether the budget can be dropped.
    pub fn is_empty(&self) -> bool {
        self.accounts.is_empty() && self.failures.is_empty()
    }

    pub fn is_used_up(&self) -> bool {
        self.failures.len() >= MAX_FAILURES
    }

    /// Counts a failure that concerns no running account, such as that of a check.
    pub fn count_failure(&mut self, now: Instant) {
        self.failures.push_front(now);
        self.failures.truncate(MAX_FAILURES);
    }

    /// Asks for a turn. A group that gets none asks again after some seconds.
    pub fn ask(&mut self, domain: &str, group: GroupId) {
        match self.accounts.get(domain).map(|account| &account.standing) {
            Some(Standing::Accepted) => self.turns.push_back((domain.to_owned(), LoginTurn::Free)),
            Some(_) if self.waiting.iter().all(|(waiting, _)| waiting != domain) => {
                self.waiting.push_back((domain.to_owned(), group))
            }
            _ => {}
        }
    }

    pub fn handle_accepted(&mut self, domain: &str) {
        let was_trial = self.trial.take_if(|trial| trial.domain == domain).is_some();
        // Without a trial the answer may be older than a refusal that another group has reported.
        if let Some(account) = self.accounts.get_mut(domain).filter(|_| was_trial) {
            account.standing = Standing::Accepted;
            self.turns.push_back((domain.to_owned(), LoginTurn::Free));
            let credentials = account.credentials.clone();
            self.free_earlier_domains(&credentials);
        }
    }

    /// Spares a domain its own trial once the server has accepted the same password in another domain. After an election the domains
    /// of a large switch would otherwise wait for each other, and for domains without the account.
    pub fn handle_accepted_earlier(&mut self, domain: &str) {
        let Some(account) = self.accounts.get_mut(domain) else { return };
        account.was_accepted = true;
        let credentials = account.credentials.clone();
        if self
            .accounts
            .values()
            .any(|other| other.standing == Standing::Accepted && other.credentials == credentials)
        {
            self.free_earlier_domains(&credentials);
        }
    }

    pub fn handle_refused(&mut self, domain: &str, reason: String, now: Instant) {
        let was_trial = self.trial.take_if(|trial| trial.domain == domain).is_some();
        self.count_failure(now);
        let Some(account) = self.accounts.get_mut(domain) else { return };
        let count = match account.standing {
            // The request was sent before the first refusal was known, or with the former password.
            Standing::Refused { .. } | Standing::Corrected if !was_trial => return,
            Standing::Refused { count, .. } => (count + 1).min(PAUSES.len()),
            _ => 1,
        };
        let retry_at = now + Duration::from_secs(PAUSES[count - 1]);
        account.standing = Standing::Refused { count, retry_at, reason: reason.clone() };
        self.turns.push_back((domain.to_owned(), LoginTurn::Wait(Some(reason))));

        // The domains of a switch share a password. If that has changed, each domain would fail once.
        let is_widespread =
            !was_trial && self.revoked_at.replace(now).is_some_and(|before| now < before + WINDOW);
        for (domain, account) in &mut self.accounts {
            if account.standing == Standing::Corrected {
                account.standing = Standing::Untried;
            }
            if is_widespread && matches!(account.standing, Standing::Accepted | Standing::Untried) {
                account.was_accepted = false;
                account.standing = Standing::Untried;
                self.turns.push_back((domain.clone(), LoginTurn::Wait(None)));
            }
        }
    }

    /// Ends a turn that had no result.
    pub fn handle_unused(&mut self, domain: &str, group: GroupId) {
        self.trial.take_if(|trial| trial.domain == domain && trial.group == group);
    }

    pub fn forget_group(&mut self, group: GroupId) {
        self.trial.take_if(|trial| trial.group == group);
        self.waiting.retain(|(_, waiting)| *waiting != group);
    }

    /// Returns the next domain whose groups get a turn, or lose it.
    pub fn poll_turn(&mut self, now: Instant) -> Option<(String, LoginTurn)> {
        self.trial.take_if(|trial| trial.ends_at <= now);
        self.failures.retain(|at| now < *at + WINDOW);
        while self.trial.is_none()
            && let Some((domain, group)) = self.take_waiting()
        {
            let Some(account) = self.accounts.get(&domain) else { continue };
            let turn = match &account.standing {
                Standing::Accepted => LoginTurn::Free,
                Standing::Refused { retry_at, reason, .. }
                    if now < *retry_at || self.failures.len() >= MAX_FAILURES - 1 =>
                {
                    LoginTurn::Wait(Some(reason.clone()))
                }
                Standing::Untried if self.is_used_up() => LoginTurn::Wait(Some(format!(
                    "the PBX has refused {MAX_FAILURES} log-ins in ten minutes, so further ones wait; correct the accounts of its domains"
                ))),
                _ => {
                    self.trial = Some(Trial { domain: domain.clone(), group, ends_at: now + TRIAL_TIME });
                    LoginTurn::TryOnce(group)
                }
            };
            self.turns.push_back((domain, turn));
        }
        self.turns.pop_front()
    }

    /// Domains that were accepted earlier go first, so that the others cannot use up the budget before.
    fn take_waiting(&mut self) -> Option<(String, GroupId)> {
        let was_accepted =
            |domain: &String| self.accounts.get(domain).is_some_and(|account| account.was_accepted);
        let place = self.waiting.iter().position(|(domain, _)| was_accepted(domain));
        self.waiting.remove(place.unwrap_or_default())
    }

    fn free_earlier_domains(&mut self, credentials: &ClientAccount) {
        for (domain, account) in &mut self.accounts {
            // A group that is free reports no result, so its trial would not end.
            let is_tried = self.trial.as_ref().is_some_and(|trial| trial.domain == *domain);
            if account.was_accepted
                && account.standing == Standing::Untried
                && account.credentials == *credentials
                && !is_tried
            {
                account.standing = Standing::Accepted;
                self.turns.push_back((domain.clone(), LoginTurn::Free));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_password_fails_less_than_five_times_in_any_ten_minutes() {
        for domains in [1, 20] {
            let mut budget = LoginBudget::default();
            budget.set_accounts(accounts(domains, "wrong"));
            let mut failures = Vec::new();

            for second in (0..3_600).step_by(20) {
                failures.extend(round(&mut budget, second, |_| false).iter().map(|_| second));
            }

            assert!(failures.len() > 10, "{failures:?}");
            assert!(failures.windows(5).all(|five| five[4] - five[0] >= 600), "{failures:?}");
        }
    }

    #[test]
    fn one_domain_without_the_account_does_not_stop_the_others() {
        let mut budget = LoginBudget::default();
        budget.set_accounts(accounts(20, "right"));

        assert_eq!(round(&mut budget, 0, |domain| domain != "0").len(), 20);
        assert_eq!(round(&mut budget, 60, |domain| domain != "0"), ["0"]);
    }

    #[test]
    fn a_changed_password_is_tried_at_once_but_fails_only_once() {
        let mut budget = LoginBudget::default();

        for (password, trials) in [("wrong", 4), ("wrong too", 1), ("right", 20)] {
            budget.set_accounts(accounts(20, password));

            assert_eq!(round(&mut budget, 0, |_| password == "right").len(), trials);
        }
    }

    #[test]
    fn a_password_that_changes_at_the_switch_does_not_fail_in_every_domain() {
        let mut budget = LoginBudget::default();
        budget.set_accounts(accounts(20, "old"));
        round(&mut budget, 0, |_| true);

        budget.handle_refused("0", "403".into(), Instant(0));
        budget.handle_refused("1", "403".into(), Instant(0));

        assert!(budget.turns.contains(&("19".into(), LoginTurn::Wait(None))));
        assert_eq!(round(&mut budget, 1, |_| false).len(), 2);
    }

    #[test]
    fn a_tenant_who_tries_many_passwords_stays_within_the_budget() {
        let mut budget = LoginBudget::default();
        let mut failures = 0;

        for password in 0..9 {
            let account = ClientAccount { username: "199".into(), password: password.to_string() };
            budget.set_accounts([("a".to_owned(), (account, PbxAuthor::Tenant))].into());
            failures += round(&mut budget, 0, |_| false).len();
        }

        assert_eq!(failures, MAX_FAILURES);
    }

    #[test]
    fn after_an_election_one_trial_frees_the_earlier_domains_although_others_lack_the_account() {
        let mut budget = LoginBudget::default();
        budget.set_accounts(accounts(10, "right"));
        (5..10).for_each(|domain| budget.handle_accepted_earlier(&domain.to_string()));

        let tried = round(&mut budget, 0, |domain| domain >= "5");

        assert_eq!(tried, ["5", "0", "1", "2", "3"]);
        assert!(budget.accounts["9"].standing == Standing::Accepted);
    }

    /// Lets eight groups ask for all domains. Returns the domains that were tried.
    fn round(budget: &mut LoginBudget, second: u64, accepts: impl Fn(&str) -> bool) -> Vec<String> {
        let now = Instant(second * 1_000);
        for domain in budget.accounts.keys().cloned().collect::<Vec<_>>() {
            (1..=8).for_each(|group| budget.ask(&domain, GroupId(group)));
        }
        let mut tried = Vec::new();
        while let Some((domain, turn)) = budget.poll_turn(now) {
            match turn {
                LoginTurn::TryOnce(_) if accepts(&domain) => budget.handle_accepted(&domain),
                LoginTurn::TryOnce(_) => budget.handle_refused(&domain, "403".into(), now),
                _ => continue,
            }
            tried.push(domain);
        }
        tried
    }

    fn accounts(domains: u32, password: &str) -> BTreeMap<String, (ClientAccount, PbxAuthor)> {
        let account = ClientAccount { username: "199".into(), password: password.into() };
        (0..domains).map(|domain| (domain.to_string(), (account.clone(), PbxAuthor::Operator))).collect()
    }
}
