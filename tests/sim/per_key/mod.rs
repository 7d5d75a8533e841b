//! Compares each decision of the agent and the adapter with that of a model which asks billing about every key.
//!
//! Marked answers, stored grants, caches and rechecks save questions, and none of them may grant more than the question would. A seed
//! draws a billing system, its changes and outages, restarts, and the requests of phones. The model knows billing's data at all times:
//!
//! * While billing works, a decision is billing's own, by data that are not older than the last report that the manager has received.
//! * While billing fails, a grant is one that billing could have given within the stale time, and since it last named the account.
//! * Soon after a report, every stored subscription has the state that billing would give it.
//! * A subscription ends only if billing's data were against it, and its refresh is accepted within the stale time.
//!
//! `SIM_SEED` and `SIM_TRACE` apply as in the other runs.

mod accounts;
mod phones;
mod service;

use std::collections::BTreeSet;

use accounts::{Accounts, BillingStyle, Ruling, Wish, address, main_address, name, number};
use phones::{Key, Outcome, Phones, Request};
use service::{Service, Version};

use crate::names::User;
use crate::rng::Rng;

const STEPS: usize = 150;
/// The users who act and change. Some runs have more accounts, so that a walk over all accounts takes several rounds of questions.
const ACTIVE_USERS: usize = 6;
const MANY_USERS: usize = 60;
/// The time from a report, and from the last failure of billing, until all subscriptions follow billing's data, in ms.
const APPLIED_AFTER_REPORT: u64 = 1_500;
const APPLIED_AFTER_FAILURE: u64 = 5_000;
/// Grants and lifetimes are rounded to seconds.
const ROUNDING: u64 = 2_000;
/// So long after a report about an account, a failed recheck revokes its grants, in ms.
const REPORT_LASTS: u64 = 60_000;

/// What the seeds must reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Situation {
    AliasGranted,
    DelegateGranted,
    PendingInOutage,
    RefreshedByGrant,
    RefreshRefusedInOutage,
    NewKeyInOutage,
    WrongPasswordRefused,
    OverQuota,
    KeyRejected,
    EndedForPassword,
}

const SITUATIONS: [Situation; 10] = [
    Situation::AliasGranted,
    Situation::DelegateGranted,
    Situation::PendingInOutage,
    Situation::RefreshedByGrant,
    Situation::RefreshRefusedInOutage,
    Situation::NewKeyInOutage,
    Situation::WrongPasswordRefused,
    Situation::OverQuota,
    Situation::KeyRejected,
    Situation::EndedForPassword,
];

struct Comparison {
    service: Service,
    phones: Phones,
    stale_seconds: u32,
    reached: BTreeSet<Situation>,
    rng: Rng,
    is_traced: bool,
}

/// What was known when requests were sent, and whether billing failed before their responses.
#[derive(Clone, Copy)]
struct Circumstances {
    sent_at: u64,
    /// The oldest version of billing's data that may decide.
    first_version: usize,
    has_failed: bool,
}

/// The first difference from the model.
type Compared = Result<(), String>;

#[test]
fn every_seed_grants_no_more_than_asking_billing_for_each_key() {
    let from = crate::variable("SIM_FROM").unwrap_or(0);
    let sampled = crate::variable("SIM_SEEDS").map(|seeds| seeds.div_ceil(crate::SAMPLED as u64));
    let count = sampled.unwrap_or(test_inputs::cases(3, 40));
    let seeds = crate::variable("SIM_SEED").map_or(from..from + count, |seed| seed..seed + 1);

    let mut reached = BTreeSet::new();
    let mut broken = Vec::new();
    for seed in seeds.clone() {
        let mut comparison = Comparison::of(seed);
        if let Err(difference) = comparison.run() {
            println!("seed {seed} differs from the model: {difference}");
            broken.push(seed);
        }
        reached.append(&mut comparison.reached);
    }

    assert!(broken.is_empty(), "seeds {broken:?} differ from the model");
    let missing: Vec<_> = SITUATIONS.iter().filter(|situation| !reached.contains(situation)).collect();
    assert!(missing.is_empty() || seeds.count() < 30, "no seed covered: {missing:?}");
}

/// In these seeds billing reports all accounts after an outage, while the adapter still gives stale answers.
#[test]
fn a_stale_answer_does_not_end_the_recheck_of_a_subscription() {
    for seed in test_inputs::cases(&[14][..], &[14, 56, 93]) {
        assert_eq!(run(*seed), Ok(()), "seed {seed}");
    }
}

/// In this seed the adapter restarts during a walk over all accounts. Its open questions fail, so the walk pauses for 2 s.
#[test]
fn a_walk_goes_on_after_a_restart_of_the_adapter() {
    assert_eq!(run(10_064), Ok(()));
}

/// Without this, the comparison would also pass if no shortcut were ever taken.
#[test]
fn phones_that_return_cost_one_question_each_only_if_billing_marks_answers_with_an_ha1() {
    let colleagues = [1, 3, 4, 6, 7, 9];
    let users = [0, 4, 6];
    for (marks, checks_digests, calls_per_phone) in [(true, false, 1), (true, true, 6), (false, false, 6)] {
        let style = BillingStyle { marks, checks_digests, denies_other_tenants: true, cache_seconds: 60 };
        let mut comparison = Comparison::new(Accounts::new(style, 10), 600, Rng::new(0));
        let calls = comparison.service.adapter.calls;

        for user in users {
            let requests = colleagues.map(|colleague| {
                let wish = Wish { user, method: "SUBSCRIBE", event: "dialog", target: name(colleague) };
                comparison.request(wish, name(user), 0)
            });
            assert_eq!(comparison.compare_requests(&requests), Ok(()));
        }

        assert_eq!(comparison.phones.keys.len(), users.len() * colleagues.len());
        assert_eq!(
            comparison.service.adapter.calls - calls,
            users.len() as u64 * calls_per_phone,
            "{style:?}"
        );
    }
}

/// The model accepts any stale answer that billing could have given. But billing was never asked about this key.
#[test]
fn after_a_report_about_all_accounts_no_mark_grants_a_new_key_in_an_outage() {
    let style =
        BillingStyle { marks: true, checks_digests: false, denies_other_tenants: true, cache_seconds: 60 };
    let mut comparison = Comparison::new(Accounts::new(style, 10), 600, Rng::new(0));
    let [first, private] = [1, 4].map(|colleague| {
        let wish = Wish { user: 0, method: "SUBSCRIBE", event: "dialog", target: name(colleague) };
        comparison.request(wish, name(0), 0)
    });
    assert_eq!(comparison.compare_requests(&[first]), Ok(()));
    let mut accounts = comparison.service.accounts().clone();
    accounts.require_approval(4);
    comparison.service.change_accounts(accounts, None);
    assert_eq!(comparison.wait(5_000), Ok(()));
    comparison.service.stop_billing(true);

    let outcomes = comparison.phones.send(&mut comparison.service, &[private]);

    assert_eq!(outcomes[0].status, 503);
}

/// Returns the first difference from the model in the run of a seed.
pub fn run(seed: u64) -> Compared {
    Comparison::of(seed).run()
}

impl Comparison {
    fn of(seed: u64) -> Comparison {
        let mut rng = Rng::new(seed);
        let style = BillingStyle {
            marks: rng.percent(80),
            checks_digests: rng.percent(20),
            denies_other_tenants: rng.percent(50),
            cache_seconds: [0, 5, 60, 60][rng.index(4)],
        };
        let users = if rng.percent(15) { MANY_USERS } else { ACTIVE_USERS };
        let stale_seconds = [15, 600][rng.index(2)];
        Comparison::new(Accounts::new(style, users), stale_seconds, rng)
    }

    fn new(accounts: Accounts, stale_seconds: u32, mut rng: Rng) -> Comparison {
        Comparison {
            service: Service::start(accounts, stale_seconds, Rng::new(rng.next())),
            phones: Phones::default(),
            stale_seconds,
            reached: BTreeSet::new(),
            rng,
            is_traced: std::env::var_os("SIM_TRACE").is_some(),
        }
    }

    fn run(&mut self) -> Compared {
        self.trace(|| format!("{:?}, stale for {} s", self.service.accounts().style, self.stale_seconds));
        for user in 0..self.service.accounts().users.len() {
            self.subscribe(user)?;
        }
        for _ in 0..STEPS {
            self.act()?;
            let longest = [0, 0, 30, 300, 3_000][self.rng.index(5)];
            let pause = self.rng.between(0, longest);
            self.wait(pause)?;
        }
        self.service.start_billing();
        self.wait(2 * APPLIED_AFTER_FAILURE)?;
        assert!(self.is_settled(), "billing works again");
        Ok(())
    }

    fn act(&mut self) -> Compared {
        let user = self.rng.index(ACTIVE_USERS);
        match self.rng.between(0, 99) {
            0..27 => return self.subscribe(user),
            27..52 => return self.refresh(),
            52..62 => return self.publish_or_register(user),
            62..78 => self.change_account(),
            78..81 => self.import(),
            81..89 => self.stop_or_start_billing(),
            89..91 => {
                self.trace(|| "the adapter restarts".into());
                self.service.restart_adapter();
            }
            91..93 => {
                self.trace(|| "the manager restarts".into());
                self.service.restart_manager();
            }
            _ => {
                let pause = self.rng.between(3_000, 20_000);
                return self.wait(pause);
            }
        }
        Ok(())
    }

    fn subscribe(&mut self, user: User) -> Compared {
        let (login, password) = self.any_credentials(user);
        let event = if self.rng.percent(80) { "dialog" } else { "presence" };
        let mut targets: BTreeSet<_> =
            (0..3).map(|_| Accounts::any_target(&mut self.rng, ACTIVE_USERS)).collect();
        for Key { request: Request { wish, .. }, .. } in self.phones.keys.values() {
            if wish.user == user && wish.event == event {
                targets.remove(&wish.target);
            }
        }
        let wishes = targets.into_iter().map(|target| Wish { user, method: "SUBSCRIBE", event, target });
        let requests: Vec<_> = wishes.map(|wish| self.request(wish, login.clone(), password)).collect();
        self.compare_requests(&requests)
    }

    /// Refreshes a key, sometimes with another Contact, which needs a digest.
    fn refresh(&mut self) -> Compared {
        let keys = self.phones.keys.values().filter(|key| key.request.wish.user < ACTIVE_USERS);
        let requests: Vec<_> = keys.map(|key| &key.request).collect();
        if requests.is_empty() {
            return Ok(());
        }
        let mut request = Request { password: None, ..requests[self.rng.index(requests.len())].clone() };
        if self.rng.percent(20) {
            request.contact += 1;
            request.password = Some(self.any_credentials(request.wish.user).1);
        }
        self.compare_requests(&[request])
    }

    fn publish_or_register(&mut self, user: User) -> Compared {
        let (login, password) = self.any_credentials(user);
        let wish = match self.rng.between(0, 3) {
            0 => Wish { user, method: "REGISTER", event: "", target: login.clone() },
            1 => Wish { user, method: "PUBLISH", event: "presence", target: name(0) },
            _ => Wish {
                user,
                method: "PUBLISH",
                event: "presence",
                target: number(self.rng.index(ACTIVE_USERS)),
            },
        };
        let request = self.request(wish, login, password);
        self.compare_requests(&[request])
    }

    fn change_account(&mut self) {
        let mut accounts = self.service.accounts().clone();
        let change = accounts.change_any(&mut self.rng, ACTIVE_USERS);
        self.trace(|| {
            let changed: Vec<_> = change.users.iter().map(|user| &accounts.users[*user]).collect();
            format!("version {}: {change:?} {changed:?}", self.service.versions.len())
        });
        self.service.change_accounts(accounts, Some(change));
    }

    /// Changes many accounts twice, the second time while the manager may still recheck the first change.
    fn import(&mut self) {
        for pause in [self.rng.between(20, 60), 0] {
            let mut accounts = self.service.accounts().clone();
            accounts.import(&mut self.rng);
            self.trace(|| format!("version {}: an import", self.service.versions.len()));
            self.service.change_accounts(accounts, None);
            self.service.wait(pause);
        }
    }

    fn stop_or_start_billing(&mut self) {
        if self.service.is_billing_up() {
            let keeps_stream = self.rng.percent(50);
            self.trace(|| format!("billing stops; keeps its stream: {keeps_stream}"));
            self.service.stop_billing(keeps_stream);
        } else {
            self.trace(|| "billing starts".into());
            self.service.start_billing();
        }
    }

    /// Returns a login name and a password, which is sometimes the previous one or a wrong one.
    fn any_credentials(&mut self, user: User) -> (String, u32) {
        let login = if self.rng.percent(25) { number(user) } else { name(user) };
        let password = self.service.accounts().users[user].password;
        (login, if self.rng.percent(15) { password.wrapping_sub(1) } else { password })
    }

    fn request(&mut self, wish: Wish, login: String, password: u32) -> Request {
        let call = self.phones.new_call();
        Request { wish, call, login, password: Some(password), contact: 0, to_tag: String::new() }
    }

    fn wait(&mut self, duration: u64) -> Compared {
        self.service.wait(duration);
        self.phones.receive(&mut self.service, &[], &mut []);
        for (key, state) in std::mem::take(&mut self.phones.ended) {
            self.trace(|| format!("{} is {state}", key.request.call));
            self.compare_end(&key, &state)?;
        }
        // Reading the stored state is slow, and short pauses rarely change it.
        if duration >= 1_000 && self.is_settled() { self.compare_stored() } else { Ok(()) }
    }

    fn is_settled(&self) -> bool {
        let Service { now, reported, disturbed_at, versions, .. } = &self.service;
        reported.version + 1 == versions.len()
            && *now >= reported.at + APPLIED_AFTER_REPORT
            && *now >= disturbed_at + APPLIED_AFTER_FAILURE
    }

    /// Sends requests of one user, and compares their outcomes.
    fn compare_requests(&mut self, requests: &[Request]) -> Compared {
        let Some(user) = requests.first().map(|request| request.wish.user) else { return Ok(()) };
        let sent_at = self.service.now;
        let failures = self.service.adapter.failures;
        let refreshes_by_grant = self.service.refreshes_by_grant;
        let reported = self.service.reported.version;
        let named = self.service.named.get(&user).map_or(0, |named| named.version);

        let outcomes = self.phones.send(&mut self.service, requests);

        let has_failed = self.service.adapter.failures > failures;
        let first_version = if has_failed { named } else { reported };
        let circumstances = Circumstances { sent_at, first_version, has_failed };
        if self.service.refreshes_by_grant > refreshes_by_grant {
            self.reached.insert(Situation::RefreshedByGrant);
        }
        for (request, outcome) in requests.iter().zip(&outcomes) {
            self.trace(|| format!("{request:?}: {outcome:?}; billing failed: {has_failed}"));
            let rulings = self.rulings(request, circumstances);
            if !self.is_right(request, outcome, &rulings, circumstances) {
                return Err(format!("at {sent_at}: {outcome:?} for {request:?}; billing gives {rulings:?}"));
            }
            self.note_situation(request, outcome, has_failed);
            if let Some(key) = self.phones.keys.get_mut(&request.call).filter(|_| outcome.status == 200) {
                if request.to_tag.is_empty() || has_failed {
                    key.first_version = first_version;
                }
                if !has_failed {
                    key.confirmed_at = Some(sent_at);
                }
            }
        }
        Ok(())
    }

    /// Returns what billing decides about a request with each version of its data that may count.
    fn rulings(&self, request: &Request, circumstances: Circumstances) -> Vec<Ruling> {
        let seconds = self.service.accounts().style.cache_seconds + self.stale_seconds;
        let lifetime = u64::from(seconds) * 1_000 + ROUNDING;
        let may_count = |version: &&Version| {
            !circumstances.has_failed
                || version.answered_until.is_some_and(|at| circumstances.sent_at < at + lifetime)
        };
        let ruling = |Version { accounts, .. }: &Version| {
            let password = accounts.users[request.wish.user].password;
            if request.password.is_none_or(|sent| sent == password) {
                accounts.ruling(&request.wish)
            } else {
                Ruling::Refused
            }
        };
        self.service.versions[circumstances.first_version..].iter().filter(may_count).map(ruling).collect()
    }

    fn is_right(
        &self,
        request: &Request,
        outcome: &Outcome,
        rulings: &[Ruling],
        circumstances: Circumstances,
    ) -> bool {
        let is_active = rulings.iter().any(|ruling| matches!(ruling, Ruling::Active(_)));
        let is_pending = rulings.iter().any(|ruling| matches!(ruling, Ruling::Pending(_)));
        let is_refresh = !request.to_tag.is_empty();
        match (outcome.status, outcome.state.as_deref()) {
            (200, None) => is_active && request.wish.method != "SUBSCRIBE",
            (200, Some(state)) if state.starts_with("active") => is_active,
            (200, Some(state)) if state.starts_with("pending") => {
                is_pending || circumstances.has_failed && is_active
            }
            (200, Some(_)) => is_active || is_pending,
            // A stale denial may be older than any grant that still counts. `compare_end` checks whether it may end a subscription.
            (403, _) => rulings.contains(&Ruling::Refused) || circumstances.has_failed,
            (480, _) => !is_refresh && self.service.accounts().users[request.wish.user].quota > 0,
            // The end of the subscription is compared.
            (481, _) => is_refresh,
            (503, _) => circumstances.has_failed && !self.has_grant(request),
            _ => false,
        }
    }

    /// Returns whether a request is a refresh that must be accepted without billing.
    fn has_grant(&self, request: &Request) -> bool {
        let key = self.phones.keys.get(&request.call).filter(|_| request.password.is_none());
        let Some(confirmed_at) = key.and_then(|key| key.confirmed_at) else { return false };
        let named = self.service.named.get(&request.wish.user);
        let is_unnamed = named.is_none_or(|named| named.at + REPORT_LASTS + ROUNDING < confirmed_at);
        let is_in_time = self.service.now + ROUNDING < confirmed_at + u64::from(self.stale_seconds) * 1_000;
        is_unnamed && is_in_time && key.is_some_and(|key| !self.has_moved(key))
    }

    /// Checks that billing's data have been against a subscription that has ended.
    fn compare_end(&mut self, key: &Key, state: &str) -> Compared {
        let wish = &key.request.wish;
        let versions = &self.service.versions[key.first_version..];
        if versions.iter().any(|version| version.accounts.ruling(wish) == Ruling::Refused) {
            self.reached.insert(Situation::KeyRejected);
        } else if state.contains("deactivated") && key.has_old_password {
            self.reached.insert(Situation::EndedForPassword);
        } else if !(state.contains("deactivated") && self.has_moved(key)) {
            return Err(format!("at {}: {key:?} is {state} although billing grants it", self.service.now));
        }
        Ok(())
    }

    /// Returns whether the address of a key has had several users.
    fn has_moved(&self, key: &Key) -> bool {
        let versions = &self.service.versions[key.first_version..];
        let user = |version: &Version| version.accounts.user_of(&key.request.wish.target);
        versions.iter().any(|version| user(version) != user(&versions[0]))
    }

    /// Checks that each stored subscription has billing's present decision, and that no account exceeds its quota.
    fn compare_stored(&self) -> Compared {
        let now = self.service.now;
        let shard = self.service.stored();
        let accounts = self.service.accounts();
        for (_, stored) in shard.subscriptions().filter(|(_, stored)| stored.ended.is_none()) {
            let key = self.phones.keys.values().find(|key| key.request.to_tag == stored.dialog.local_tag());
            let key = key.ok_or_else(|| format!("at {now}: no phone has {stored:?}"))?;
            let wish = &key.request.wish;
            let ruling = accounts.ruling(wish);
            let is_right = match ruling {
                Ruling::Refused => false,
                Ruling::Active(user) | Ruling::Pending(user) => {
                    let presentity = user.map_or_else(|| address(&wish.target), main_address);
                    stored.dialog.presentity() == presentity.as_str()
                        && stored.dialog.watcher() == main_address(wish.user).as_str()
                        && stored.is_pending() == (ruling == Ruling::Pending(user))
                }
            };
            if !is_right || key.has_old_password {
                let is_pending = stored.is_pending();
                return Err(format!(
                    "at {now}: {key:?} is stored (pending: {is_pending}); billing gives {ruling:?}"
                ));
            }
        }
        for (user, account) in accounts.users.iter().enumerate().filter(|(_, account)| account.quota > 0) {
            let count = self.phones.keys.values().filter(|key| key.request.wish.user == user).count();
            if count > account.quota as usize {
                return Err(format!("at {now}: user {user} has {count} subscriptions"));
            }
        }
        Ok(())
    }

    fn note_situation(&mut self, request: &Request, outcome: &Outcome, has_failed: bool) {
        let Request { wish, password, to_tag, .. } = request;
        let accounts = self.service.accounts();
        let is_pending = outcome.state.as_ref().is_some_and(|state| state.starts_with("pending"));
        let is_for_another = accounts.user_of(&wish.target) != Some(wish.user);
        let situation = match outcome.status {
            200 if has_failed && is_pending => Situation::PendingInOutage,
            200 if has_failed && wish.method == "SUBSCRIBE" && to_tag.is_empty() => Situation::NewKeyInOutage,
            200 if wish.method == "PUBLISH" && is_for_another => Situation::DelegateGranted,
            200 if wish.target.starts_with("desk") => Situation::AliasGranted,
            403 if password.is_some_and(|sent| sent != accounts.users[wish.user].password) => {
                Situation::WrongPasswordRefused
            }
            480 => Situation::OverQuota,
            503 if password.is_none() => Situation::RefreshRefusedInOutage,
            _ => return,
        };
        self.reached.insert(situation);
    }

    fn trace(&self, line: impl FnOnce() -> String) {
        if self.is_traced {
            println!("{:>8} {}", self.service.now, line());
        }
    }
}
