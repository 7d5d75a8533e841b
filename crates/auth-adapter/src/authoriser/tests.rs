//! Tests of the authoriser with a paused clock.

use std::assert_matches;
use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use proto::v1::Digest;
use runtime::Supervisor;

use super::NoAnswer::Unavailable;
use super::*;
use crate::accounts::Accounts;
use crate::backend::accounts_file::AccountsFile;

/// A back end with scripted responses. The last one repeats.
struct Scripted {
    script: Mutex<VecDeque<Step>>,
    calls: Mutex<Vec<AuthorisationRequest>>,
    refuses_connections: AtomicBool,
    reports_changes: AtomicBool,
    lists: AtomicUsize,
}

#[derive(Clone)]
#[expect(clippy::large_enum_variant, reason = "a test has few steps")]
enum Step {
    /// After this many milliseconds.
    CheckedResponse(u64, AuthoriseResponse),
    Fail(BillingFailure),
    Panic,
}

#[tonic::async_trait]
impl Backend for Scripted {
    fn digests(&self) -> Digests {
        Digests::Read
    }

    async fn authorise(
        &self,
        request: &AuthorisationRequest,
        _: Duration,
    ) -> Result<AuthoriseResponse, BillingFailure> {
        self.calls.lock().unwrap().push(request.clone());
        let step = {
            let mut script = self.script.lock().unwrap();
            let next = script.front().cloned().expect("a script has a step");
            if script.len() > 1 {
                script.pop_front();
            }
            next
        };
        match step {
            Step::CheckedResponse(after, response) => {
                tokio::time::sleep(Duration::from_millis(after)).await;
                Ok(response)
            }
            Step::Fail(failure) => Err(failure),
            Step::Panic => panic!("a fault of ours"),
        }
    }

    async fn reach(&self) -> std::io::Result<()> {
        if self.refuses_connections.load(Ordering::Relaxed) {
            return Err(std::io::ErrorKind::ConnectionRefused.into());
        }
        Ok(())
    }

    fn may_list(&self) -> bool {
        true
    }

    /// The first piece takes 20 s.
    async fn list(&self, _: ListAccountsRequest) -> Result<AccountPieces, Status> {
        self.lists.fetch_add(1, Ordering::Relaxed);
        let piece = async {
            pass(20_000).await;
            Ok(proto::v1::ListedAccounts::default())
        };
        Ok(futures_util::stream::once(piece).boxed())
    }

    fn reports_changes(&self) -> bool {
        self.reports_changes.load(Ordering::Relaxed)
    }

    async fn follow(&self, _: mpsc::Sender<AccountChange>) {}
}

/// An authoriser with a scripted back end.
struct Tested {
    authoriser: Arc<Authoriser>,
    backend: Arc<Scripted>,
    _supervisor: Supervisor,
}

impl Tested {
    fn with(rules: Rules, script: impl IntoIterator<Item = Step>) -> Tested {
        let script = Mutex::new(script.into_iter().collect());
        let backend = Arc::new(Scripted {
            script,
            calls: Mutex::default(),
            refuses_connections: false.into(),
            reports_changes: true.into(),
            lists: 0.into(),
        });
        let supervisor = Supervisor::default();
        let authoriser = Arc::new(Authoriser::new(backend.clone(), rules, supervisor.phase("calls")));
        Tested { authoriser, backend, _supervisor: supervisor }
    }

    fn new(script: impl IntoIterator<Item = Step>) -> Tested {
        Tested::with(rules(), script)
    }

    async fn ask(&self, account: &str) -> Result<AuthoriseResponse, NoAnswer> {
        self.authoriser.authorise(message(account)).await
    }

    async fn refresh(&self, account: &str) -> Result<AuthoriseResponse, NoAnswer> {
        self.authoriser.authorise(AuthoriseRequest { proof: Proof::Dialog.into(), ..message(account) }).await
    }

    /// Asks as a manager that lets the request wait for its turn.
    async fn queue(&self, message: AuthoriseRequest) -> Result<AuthoriseResponse, NoAnswer> {
        let wait = RequestWait { max: MAX_WAIT, is_background: false };
        self.authoriser.authorise_with(AuthoriseRequest { deadline_ms: 800, ..message }, wait).await
    }

    /// Returns the users of the calls, in their order.
    fn called(&self) -> Vec<String> {
        self.backend.calls.lock().unwrap().iter().map(|call| call.account.user().into_owned()).collect()
    }

    fn refuse_connections(&self) {
        self.backend.refuses_connections.store(true, Ordering::Relaxed);
    }

    fn calls(&self) -> usize {
        self.backend.calls.lock().unwrap().len()
    }

    fn change(&self, account: &str) {
        self.authoriser.apply_change(AccountChange::Accounts(vec![key(account)]));
    }
}

fn rules() -> Rules {
    let breaker = crate::breaker::BreakerRules { failures: 3, open: Duration::from_secs(1) };
    Rules { in_flight: 4, breaker, ..Rules::default() }
}

fn key(account: &str) -> PresentityKey {
    PresentityKey::of(&format!("sip:{account}@lab.test")).unwrap()
}

fn message(account: &str) -> AuthoriseRequest {
    AuthoriseRequest {
        account: key(account).uri(),
        method: "SUBSCRIBE".into(),
        event: "presence".into(),
        presentity: "sip:bob@lab.test".into(),
        digest: Some(Digest { nonce: "n".into(), ..Digest::default() }),
        ..AuthoriseRequest::default()
    }
}

fn verify(max_expires: u32) -> AuthoriseResponse {
    AuthoriseResponse {
        decision: Decision::Verify.into(),
        ha1_md5: "ab".repeat(16),
        cache_seconds: 60,
        max_expires,
        presentity: "sip:boss@lab.test".into(),
        identity: "sip:secretary@lab.test".into(),
        is_delegate: true,
        ..AuthoriseResponse::default()
    }
}

fn dead() -> Step {
    Step::Fail(BillingFailure::Unanswered("connection refused".into()))
}

async fn pass(milliseconds: u64) {
    tokio::time::sleep(Duration::from_millis(milliseconds)).await;
}

#[tokio::test(start_paused = true)]
async fn equal_concurrent_requests_share_one_call() {
    let tested = Tested::new([Step::CheckedResponse(100, verify(1))]);

    let askers = (0..50).map(|_| tested.ask("alice"));
    let answers = futures_util::future::join_all(askers).await;

    assert!(answers.iter().all(|answer| answer == &Ok(verify(1))));
    assert_eq!(tested.calls(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_fresh_answer_needs_no_call_and_has_its_remaining_lifetime() {
    let tested = Tested::new([Step::CheckedResponse(0, verify(1))]);
    tested.ask("alice").await.unwrap();

    pass(45_000).await;
    assert_eq!(tested.ask("alice").await.unwrap().cache_seconds, 15);
    assert_eq!(tested.calls(), 1);

    pass(15_000).await;
    assert_eq!(tested.ask("alice").await.unwrap().cache_seconds, 60);
    assert_eq!(tested.calls(), 2);
}

#[tokio::test(start_paused = true)]
async fn while_billing_fails_the_last_answer_is_used_and_must_not_be_cached() {
    let bad = Step::Fail(BillingFailure::Bad("nonsense".into()));
    for failure in [
        dead(),
        bad,
        Step::CheckedResponse(0, AuthoriseResponse::default()),
        Step::CheckedResponse(9999, verify(2)),
    ] {
        let tested = Tested::new([Step::CheckedResponse(0, verify(1)), failure]);
        tested.ask("alice").await.unwrap();
        pass(60_000).await;

        let answer = tested.ask("alice").await.unwrap();

        assert_eq!(
            answer,
            AuthoriseResponse { cache_seconds: 0, expired_seconds: answer.expired_seconds, ..verify(1) }
        );
        assert_matches!(answer.expired_seconds, Some(0 | 1));
        assert_eq!(tested.calls(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn while_billing_fails_a_first_refresh_gets_the_answer_to_its_subscribe() {
    let pending = AuthoriseResponse { decision: Decision::Pending.into(), ..verify(1) };
    let checked = AuthoriseResponse { decision: Decision::Allow.into(), ha1_md5: String::new(), ..verify(1) };
    for (first, expected) in
        [(verify(1), Decision::Allow), (pending, Decision::Pending), (checked, Decision::Allow)]
    {
        let tested = Tested::new([Step::CheckedResponse(0, first), dead()]);
        tested.ask("alice").await.unwrap();

        let answer = tested.refresh("secretary").await.unwrap();

        assert_eq!((answer.decision(), answer.max_expires, answer.cache_seconds), (expected, 1, 0));
        assert_eq!(tested.calls(), 2, "billing is asked first");
        assert_eq!(tested.ask("secretary").await, Err(Unavailable), "the answer admits no digest");
        tested.change("secretary");
        assert_eq!(tested.refresh("secretary").await, Err(Unavailable));
    }
}

#[tokio::test(start_paused = true)]
async fn a_later_block_applies_to_a_first_refresh_but_a_wrong_password_does_not() {
    let blocked = AuthoriseResponse { decision: Decision::Deny.into(), ..verify(1) };
    let wrong_password = AuthoriseResponse { ha1_md5: String::new(), ..blocked.clone() };
    for (denial, expected) in [(blocked, Decision::Deny), (wrong_password, Decision::Allow)] {
        let tested =
            Tested::new([Step::CheckedResponse(0, verify(1)), Step::CheckedResponse(0, denial), dead()]);
        tested.ask("alice").await.unwrap();
        pass(60_000).await;

        tested.ask("alice").await.unwrap();

        assert_eq!(tested.refresh("secretary").await.unwrap().decision(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn an_account_is_unclear_until_its_next_valid_answer() {
    let unclear = Step::Fail(BillingFailure::Unclear("is it blocked?".into()));
    let tested = Tested::new([dead(), unclear, dead(), Step::CheckedResponse(0, verify(1))]);

    for expected in [false, true, true, false] {
        drop(tested.refresh("alice").await);

        assert_eq!(tested.authoriser.is_unclear("sip:alice@lab.test"), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_change_that_no_manager_has_received_is_kept_for_the_next_one() {
    let tested = Tested::new([]);
    tested.authoriser.apply_change(AccountChange::Passwords(vec![key("alice")]));

    let _changes = tested.authoriser.changes();
    tested.change("bob");

    let unsent = tested.authoriser.unsent_changes();
    assert_eq!([unsent.accounts, unsent.new_passwords], [["sip:alice@lab.test"]; 2]);
}

#[tokio::test(start_paused = true)]
async fn another_ha1_is_no_report_of_a_new_password() {
    let other = AuthoriseResponse { ha1_md5: "cd".repeat(16), ..verify(1) };
    let tested = Tested::new([Step::CheckedResponse(0, verify(1)), Step::CheckedResponse(0, other.clone())]);
    let mut changes = tested.authoriser.changes();
    tested.ask("alice").await.unwrap();
    pass(60_000).await;

    assert_eq!(tested.ask("alice").await, Ok(other));

    assert!(timeout(Duration::from_secs(1), changes.next()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn an_unclear_answer_invalidates_older_ones() {
    let unclear = Step::Fail(BillingFailure::Unclear("is it blocked?".into()));
    let tested = Tested::new([
        Step::CheckedResponse(0, verify(1)),
        Step::CheckedResponse(0, verify(1)),
        unclear,
        dead(),
    ]);
    tested.ask("alice").await.unwrap();
    tested.ask("carol").await.unwrap();
    pass(60_000).await;

    for _ in 0..2 {
        assert_eq!(tested.ask("alice").await, Err(Unavailable));
    }

    assert!(tested.ask("carol").await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn without_a_cached_answer_the_fallback_of_the_method_applies() {
    let when_down = WhenDown { register: Fallback::Open, ..WhenDown::default() };
    let tested = Tested::with(Rules { when_down, ..rules() }, [dead()]);
    tested.refuse_connections();

    let register = || AuthoriseRequest { method: "REGISTER".into(), ..message("alice") };
    let in_dialog = AuthoriseRequest { proof: Proof::Dialog.into(), ..register() };
    // The fallback applies only once the breaker reports that billing is down.
    for _ in 0..2 {
        assert_eq!(tested.authoriser.authorise(register()).await, Err(Unavailable));
    }

    let answer = tested.authoriser.authorise(register()).await.unwrap();
    assert_eq!((answer.decision(), answer.cache_seconds), (Decision::Allow, 0));
    assert_eq!(tested.ask("alice").await, Err(Unavailable), "another method");
    assert_eq!(tested.authoriser.authorise(in_dialog).await, Err(Unavailable));
}

#[tokio::test(start_paused = true)]
async fn a_fallback_that_is_set_during_an_outage_applies_at_once_and_the_cache_stays() {
    let tested = Tested::new([Step::CheckedResponse(0, verify(1)), dead()]);
    tested.ask("alice").await.unwrap();
    pass(61_000).await;
    tested.refuse_connections();
    for _ in 0..3 {
        assert_eq!(tested.ask("carol").await, Err(Unavailable));
    }

    let when_down = WhenDown { subscribe: Fallback::Open, ..WhenDown::default() };
    tested.authoriser.set_rules(Rules { when_down, ..rules() });

    assert_eq!(tested.ask("carol").await.unwrap().decision(), Decision::Allow);
    assert_eq!(tested.ask("alice").await.unwrap().decision(), Decision::Verify);
}

#[tokio::test(start_paused = true)]
async fn a_longer_stale_time_applies_to_answers_that_were_too_old() {
    let tested = Tested::new([Step::CheckedResponse(0, verify(1)), dead()]);
    tested.ask("alice").await.unwrap();
    pass(4_000_000).await;
    assert_eq!(tested.ask("alice").await, Err(Unavailable));

    tested.authoriser.set_rules(Rules { stale_for: Duration::from_secs(7200), ..rules() });

    assert_eq!(tested.ask("alice").await.unwrap().max_expires, 1);
}

#[tokio::test(start_paused = true)]
async fn a_changed_deadline_and_breaker_apply_to_the_next_call() {
    let tested = Tested::new([Step::CheckedResponse(500, verify(1)), dead()]);
    let breaker = crate::breaker::BreakerRules { failures: 1, ..rules().breaker };

    tested.authoriser.set_rules(Rules { deadline: Duration::from_millis(600), breaker, ..rules() });

    assert_eq!(tested.ask("alice").await, Ok(verify(1)));
    for account in ["u1", "u2"] {
        assert_eq!(tested.ask(account).await, Err(Unavailable));
    }
    assert_eq!(tested.calls(), 2, "the first failure has opened the breaker");
}

#[tokio::test(start_paused = true)]
async fn while_billing_does_not_answer_requests_do_not_wait() {
    let tested = Tested::new([Step::CheckedResponse(9999, verify(1))]);
    for account in ["u1", "u2", "u3"] {
        let asked = Instant::now();
        assert_eq!(tested.ask(account).await, Err(Unavailable));
        assert_eq!(asked.elapsed().as_millis(), 300);
    }

    let asked = Instant::now();
    assert_eq!(tested.ask("u4").await, Err(Unavailable));

    assert_eq!((asked.elapsed(), tested.calls()), (Duration::ZERO, 3));
}

#[tokio::test(start_paused = true)]
async fn one_call_detects_that_billing_is_back() {
    let tested = Tested::new([dead(), dead(), dead(), Step::CheckedResponse(10, verify(1))]);
    for _ in 0..3 {
        assert_eq!(tested.ask("alice").await, Err(Unavailable));
    }
    pass(999).await;
    assert_eq!(tested.ask("alice").await, Err(Unavailable));

    pass(1).await;
    let (tried, other) = tokio::join!(tested.ask("alice"), tested.ask("carol"));

    assert_eq!((tried, other), (Ok(verify(1)), Err(Unavailable)));
    assert_eq!(tested.ask("carol").await, Ok(verify(1)));
}

#[tokio::test(start_paused = true)]
async fn billing_fails_from_an_unanswered_call_to_the_next_answer_although_it_can_be_reached() {
    let bad = || Step::Fail(BillingFailure::Bad("HTTP 401 Unauthorized".into()));
    let tested = Tested::new([bad(), dead(), Step::CheckedResponse(0, verify(1)), bad()]);
    let after = async |account| {
        let _ = tested.ask(account).await;
        pass(60_000).await;
        let health = tested.authoriser.health().await;
        (health.status(), health.passed_over.len())
    };

    assert_eq!(after("carol").await.0, "failing", "billing has never given a valid answer");
    assert_eq!(after("alice").await.0, "failing");
    assert_eq!(after("alice").await, ("ok", 0));
    assert_eq!(after("broken").await, ("ok", 1));
}

#[tokio::test(start_paused = true)]
async fn bad_answers_are_no_success_and_fail_the_health_from_the_fifth_account_on() {
    let bad = || Step::Fail(BillingFailure::Bad("HTTP 500".into()));
    let tested = Tested::new([Step::CheckedResponse(0, verify(1)), bad(), bad(), bad(), bad(), bad()]);
    tested.ask("alice").await.unwrap();
    let last_success = tested.authoriser.health().await.last_success;
    // The health has the time of the system.
    std::thread::sleep(std::time::Duration::from_millis(2));

    for (account, status) in [("a", "ok"), ("b", "ok"), ("c", "ok"), ("d", "ok"), ("e", "failing")] {
        tested.ask(account).await.unwrap_err();

        let health = tested.authoriser.health().await;
        assert_eq!((health.status(), health.last_success), (status, last_success), "{account}");
    }
}

#[tokio::test(start_paused = true)]
async fn bad_answers_do_not_affect_other_accounts() {
    let bad = Step::Fail(BillingFailure::Bad("a broken account".into()));
    let tested =
        Tested::new([bad.clone(), bad.clone(), bad.clone(), bad, Step::CheckedResponse(0, verify(1))]);
    for _ in 0..4 {
        assert_eq!(tested.ask("broken").await, Err(Unavailable));
    }

    assert_eq!(tested.ask("alice").await, Ok(verify(1)));
}

#[tokio::test(start_paused = true)]
async fn the_fallback_applies_if_all_answers_are_bad_for_a_while() {
    let when_down = WhenDown { register: Fallback::Open, ..WhenDown::default() };
    let good = Step::CheckedResponse(0, verify(1));
    let bad = Step::Fail(BillingFailure::Bad("HTTP 500, fault Server.Gone".into()));
    let unclear = Step::Fail(BillingFailure::Unclear("is it blocked?".into()));
    let script = [good.clone(), good].into_iter().chain(std::iter::repeat_n(bad, 12)).chain([unclear]);
    let tested = Tested::with(Rules { when_down, ..rules() }, script);
    let register = || AuthoriseRequest { method: "REGISTER".into(), ..message("dave") };
    for known in ["alice", "carol"] {
        tested.ask(known).await.unwrap();
    }
    pass(60_000).await;

    for known in ["alice", "carol"].into_iter().cycle().take(5) {
        assert_eq!(tested.authoriser.authorise(register()).await, Err(Unavailable));
        assert!(tested.ask(known).await.is_ok(), "by the older answer");
        pass(2_000).await;
    }

    assert_eq!(tested.authoriser.authorise(register()).await.unwrap().decision(), Decision::Allow);
    assert_eq!(tested.ask("dave").await, Err(Unavailable), "another method");
    assert_eq!(
        tested.authoriser.authorise(register()).await,
        Err(Unavailable),
        "an answer, though not understood"
    );
}

#[tokio::test(start_paused = true)]
async fn bad_answers_about_an_unknown_account_do_not_trigger_the_fallback() {
    let when_down = WhenDown { subscribe: Fallback::Open, ..WhenDown::default() };
    let bad = Step::Fail(BillingFailure::Bad("HTTP 404 Not Found".into()));
    let tested = Tested::with(Rules { when_down, ..rules() }, [Step::CheckedResponse(0, verify(1)), bad]);
    tested.ask("alice").await.unwrap();
    pass(60_000).await;

    for _ in 0..30 {
        assert_eq!(tested.ask("nobody").await, Err(Unavailable));
        assert!(tested.ask("alice").await.is_ok());
        pass(1_000).await;
    }
}

#[tokio::test(start_paused = true)]
async fn calls_beyond_the_limit_wait_with_a_deadline_of_their_own_and_do_not_block_the_cache() {
    let tested = Tested::new([Step::CheckedResponse(0, verify(1)), Step::CheckedResponse(250, verify(2))]);
    tested.ask("alice").await.unwrap();

    let slow = futures_util::future::join_all(["u1", "u2", "u3", "u4"].map(|account| tested.ask(account)));
    let others = async {
        let asked = Instant::now();
        assert_eq!(tested.ask("alice").await.unwrap().max_expires, 1);
        assert_eq!(asked.elapsed(), Duration::ZERO);
        assert_eq!(tested.ask("u5").await, Ok(verify(2)));
        assert_eq!(asked.elapsed().as_millis(), 500);
    };
    let (slow, ()) = tokio::join!(biased; slow, others);

    assert!(slow.iter().all(|answer| answer == &Ok(verify(2))));
}

#[tokio::test(start_paused = true)]
async fn during_a_burst_another_domain_is_served_at_once_and_billing_is_slow_but_not_down() {
    let tested = Tested::new([Step::CheckedResponse(20, verify(1))]);

    let burst = (0..1_000).map(|number| tested.queue(message(&format!("u{number}"))));
    let other = async {
        pass(2_000).await;
        let asked = Instant::now();
        let account = "sip:carol@other.test".to_owned();
        tested.queue(AuthoriseRequest { account, ..message("carol") }).await.unwrap();
        (asked.elapsed(), tested.authoriser.health().await.billing.unwrap())
    };
    let (answers, (took, load)) = tokio::join!(futures_util::future::join_all(burst), other);

    assert!(answers.iter().all(Result::is_ok));
    assert!(took.as_millis() <= 40, "{took:?}");
    assert_eq!((load.is_slow, load.is_down, load.latency_ms, load.in_flight_limit), (true, false, 20, 4));
    assert!(load.queued > 500 && load.wait_ms >= 1_900 && load.calls_per_second >= 40, "{load:?}");
    pass(11_000).await;
    assert!(!tested.authoriser.health().await.billing.unwrap().is_slow);
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_gets_the_stale_answer_and_never_the_open_fallback() {
    let when_down = WhenDown { subscribe: Fallback::Open, ..WhenDown::default() };
    let rules = Rules { in_flight: 1, queue: 1, when_down, ..rules() };
    let tested = Tested::with(rules, [Step::CheckedResponse(100, verify(1))]);
    tested.ask("alice").await.unwrap();
    pass(60_000).await;

    let asked = ["u1", "u2", "alice", "carol"].map(|account| tested.ask(account));
    let answers = futures_util::future::join_all(asked).await;

    let lifetimes: Vec<_> =
        answers.into_iter().map(|answer| answer.map(|answer| answer.cache_seconds)).collect();
    assert_eq!(lifetimes, [Ok(60), Ok(60), Ok(0), Err(NoAnswer::QueueFull)]);
}

#[tokio::test(start_paused = true)]
async fn time_outs_let_no_request_pass_without_a_password_before_ten_seconds() {
    let when_down = WhenDown { subscribe: Fallback::Open, ..WhenDown::default() };
    let tested = Tested::with(Rules { when_down, ..rules() }, [Step::CheckedResponse(9999, verify(1))]);
    let began = Instant::now();

    while tested.ask("mallory").await.is_err() {
        pass(100).await;
    }

    assert!((10..12).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
    let load = tested.authoriser.health().await.billing.unwrap();
    assert_eq!((load.is_slow, load.is_down), (false, true));
}

#[tokio::test(start_paused = true)]
async fn if_billing_hangs_the_whole_queue_is_answered_when_the_breaker_opens() {
    let tested = Tested::new([Step::CheckedResponse(9999, verify(1))]);
    let began = Instant::now();

    let burst = (0..100).map(|number| tested.queue(message(&format!("u{number}"))));
    let answers = futures_util::future::join_all(burst).await;

    assert!(answers.iter().all(Result::is_err));
    assert!(began.elapsed().as_millis() <= 1_200, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn the_keys_of_a_slow_account_let_other_accounts_pass() {
    let script = [Step::CheckedResponse(9999, verify(1)), Step::CheckedResponse(0, verify(1))];
    let tested = Tested::with(Rules { in_flight: 1, ..rules() }, script);
    let key =
        |account, key| AuthoriseRequest { presentity: format!("sip:{key}@lab.test"), ..message(account) };

    let asked = [key("slow", 1), key("slow", 2), key("alice", 1)].map(|message| tested.queue(message));
    futures_util::future::join_all(asked).await;

    assert_eq!(tested.called(), ["slow", "alice", "slow"]);
}

#[tokio::test(start_paused = true)]
async fn after_two_time_outs_in_a_row_only_the_calls_for_that_request_pause() {
    let slow = Step::CheckedResponse(9999, verify(1));
    let tested = Tested::new([slow.clone(), slow, Step::CheckedResponse(0, verify(1))]);

    for _ in 0..6 {
        assert_eq!(tested.ask("slow").await, Err(Unavailable));
    }

    assert!(tested.ask("alice").await.is_ok());
    let other_key = AuthoriseRequest { presentity: "sip:carol@lab.test".into(), ..message("slow") };
    assert!(tested.queue(other_key).await.is_ok());
    assert_eq!(tested.called(), ["slow", "slow", "alice", "slow"]);
    pass(1_000).await;
    assert!(tested.ask("slow").await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn the_keys_that_one_stall_has_failed_are_asked_about_again() {
    let slow = Step::CheckedResponse(9999, verify(1));
    let tested = Tested::new([slow.clone(), slow, Step::CheckedResponse(0, verify(1))]);
    let key = |key| AuthoriseRequest { presentity: format!("sip:{key}@lab.test"), ..message("alice") };

    futures_util::future::join_all([1, 2].map(|number| tested.queue(key(number)))).await;

    assert!(tested.queue(key(1)).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn while_billing_leaves_calls_unanswered_a_list_ends_and_no_further_list_is_requested() {
    let tested = Tested::new([dead()]);
    let phones = async {
        for _ in 0..50 {
            assert_eq!(tested.ask("alice").await, Err(Unavailable));
            pass(100).await;
        }
    };
    let has_list = async || tested.authoriser.list(ListAccountsRequest::default()).await.is_ok();

    let (have_lists, ()) = tokio::join!(async { [has_list().await, has_list().await] }, phones);

    assert_eq!((have_lists, tested.backend.lists.load(Ordering::Relaxed)), ([false, false], 1));
    assert!(has_list().await, "without further calls only a list can show that billing has returned");
}

#[tokio::test(start_paused = true)]
async fn a_phone_moves_an_equal_call_of_the_background_up() {
    let tested = Tested::with(Rules { in_flight: 1, ..rules() }, [Step::CheckedResponse(10, verify(1))]);

    let asked = [("u1", true), ("u2", true), ("u3", true), ("u3", false)].map(|(account, is_background)| {
        tested.authoriser.authorise_with(message(account), RequestWait { max: MAX_WAIT, is_background })
    });
    futures_util::future::join_all(asked).await;

    assert_eq!(tested.called(), ["u1", "u3", "u2"]);
}

#[tokio::test(start_paused = true)]
async fn the_check_of_a_reported_account_goes_before_the_other_background_and_behind_phones() {
    let tested = Tested::with(Rules { in_flight: 1, ..rules() }, [Step::CheckedResponse(10, verify(1))]);
    tested.change("blocked");

    let asked = [("u1", true), ("u2", true), ("blocked", true), ("phone", false)];
    let asked = asked.map(|(account, is_background)| {
        tested.authoriser.authorise_with(message(account), RequestWait { max: MAX_WAIT, is_background })
    });
    futures_util::future::join_all(asked).await;

    assert_eq!(tested.called(), ["u1", "phone", "blocked", "u2"]);
}

#[tokio::test(start_paused = true)]
async fn a_manager_that_does_not_wait_is_answered_within_its_deadline_and_its_call_is_not_made() {
    let tested = Tested::with(Rules { in_flight: 1, ..rules() }, [Step::CheckedResponse(200, verify(1))]);
    let began = Instant::now();

    let hurried = tested.authoriser.authorise(AuthoriseRequest { deadline_ms: 100, ..message("carol") });
    let timed = async { (hurried.await, began.elapsed().as_millis()) };
    let (_, hurried) = tokio::join!(biased; tested.ask("alice"), timed);
    pass(1_000).await;

    assert_eq!((hurried, tested.calls()), ((Err(Unavailable), 90), 1));
    assert_eq!(tested.authoriser.health().await.billing.unwrap().refused, 1);
}

#[tokio::test(start_paused = true)]
async fn the_keys_of_a_phone_share_a_marked_answer_while_billing_reports_changes() {
    for (covers_tenant, reports_changes, accepts_cover, calls) in
        [(true, true, true, 1), (false, true, true, 20), (true, false, true, 20), (true, true, false, 20)]
    {
        let tested =
            Tested::new([Step::CheckedResponse(20, AuthoriseResponse { covers_tenant, ..verify(1) })]);
        tested.backend.reports_changes.store(reports_changes, Ordering::Relaxed);

        let keys = (0..20).map(|key| {
            let presentity = format!("sip:{key}@lab.test");
            tested.queue(AuthoriseRequest { presentity, accepts_cover, ..message("alice") })
        });
        let answers = futures_util::future::join_all(keys).await;

        assert!(answers.iter().all(Result::is_ok));
        assert_eq!(tested.calls(), calls, "{covers_tenant} {reports_changes} {accepts_cover}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_joins_a_call_gets_the_mark_with_the_age_that_the_call_had() {
    let tested =
        Tested::new([Step::CheckedResponse(100, AuthoriseResponse { covers_tenant: true, ..verify(1) })]);

    let later = async {
        pass(50).await;
        tested.ask("alice").await
    };
    let (first, joined) = tokio::join!(tested.ask("alice"), later);

    assert_eq!([first.unwrap().age_ms, joined.unwrap().age_ms], [0, 51]);
    assert_eq!(tested.calls(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_manager_that_lags_gets_each_new_password_once() {
    let tested = Tested::new([]);
    let change_password =
        |account| tested.authoriser.apply_change(AccountChange::Passwords(vec![key(account)]));
    change_password("earlier");
    let mut changes = tested.authoriser.changes();
    change_password("received");
    changes.next().await.unwrap();

    change_password("missed");
    change_password("queued");
    (1..INVALIDATION_QUEUE).for_each(|_| tested.change("bob"));

    let lag = changes.next().await.unwrap();
    assert!(lag.all);
    assert_eq!(lag.new_passwords, ["sip:missed@lab.test"]);
    assert_eq!(changes.next().await.unwrap().new_passwords, ["sip:queued@lab.test"]);
}

#[tokio::test(start_paused = true)]
async fn a_call_is_repeated_if_its_presentity_changes_meanwhile() {
    let tested = Tested::new([Step::CheckedResponse(100, verify(1)), Step::CheckedResponse(100, verify(2))]);

    let changed = async {
        pass(50).await;
        tested.change("bob");
    };
    let (answer, ()) = tokio::join!(tested.ask("alice"), changed);

    assert_eq!(answer, Ok(verify(2)));
}

#[tokio::test(start_paused = true)]
async fn a_burst_above_the_limit_of_calls_is_answered_from_an_accounts_file() {
    let accounts = Accounts::from_pairs([("sip:alice@lab.test", "alicepw")]).unwrap();
    let file = Arc::new(AccountsFile::fixed(accounts, Duration::from_secs(60)));
    let supervisor = Supervisor::default();
    let authoriser = Arc::new(Authoriser::new(file, Rules::default(), supervisor.phase("calls")));

    let burst = (0..900).map(|number| authoriser.authorise(message(&format!("u{number}"))));
    let answers = futures_util::future::join_all(burst).await;

    assert_eq!(answers.iter().filter(|answer| answer.is_err()).count(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_answer_after_the_timeout_of_a_request_is_cached() {
    let tested = Tested::new([Step::CheckedResponse(200, verify(1))]);

    let asked = Instant::now();
    let hurried = AuthoriseRequest { deadline_ms: 100, ..message("alice") };
    assert_eq!(tested.authoriser.authorise(hurried).await, Err(Unavailable));
    assert_eq!(asked.elapsed().as_millis(), 90);
    pass(200).await;

    assert_eq!(tested.ask("alice").await.unwrap().max_expires, 1);
    assert_eq!(tested.calls(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_call_is_repeated_if_its_account_changes_meanwhile() {
    let tested = Tested::new([Step::CheckedResponse(100, verify(1)), Step::CheckedResponse(100, verify(2))]);

    let changed = async {
        pass(50).await;
        tested.change("alice");
    };
    let (answer, ()) = tokio::join!(tested.ask("alice"), changed);

    assert_eq!(answer, Ok(verify(2)));
    assert_eq!(tested.ask("alice").await.unwrap().max_expires, 2);
    assert_eq!(tested.calls(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_request_fails_if_its_account_changes_during_every_call() {
    let tested = Tested::new([Step::CheckedResponse(20, verify(1))]);

    let changing = async {
        for _ in 0..20 {
            pass(10).await;
            tested.change("alice");
        }
    };
    let (answer, ()) = tokio::join!(tested.ask("alice"), changing);

    assert_eq!((answer, tested.calls()), (Err(Unavailable), MAX_CALLS));
}

#[tokio::test(start_paused = true)]
async fn an_invalidation_is_sent_after_the_cache_was_updated() {
    let tested =
        Tested::new([Step::CheckedResponse(0, verify(1)), Step::CheckedResponse(0, verify(1)), dead()]);
    let mut invalidations = tested.authoriser.changes();
    for account in ["alice", "carol"] {
        tested.ask(account).await.unwrap();
    }

    tested.change("alice");

    assert_eq!(invalidations.next().await.unwrap().accounts, ["sip:alice@lab.test"]);
    assert_eq!(
        tested.ask("alice").await,
        Err(Unavailable),
        "it is known to be wrong, so it is not stale either"
    );
    assert_eq!(tested.ask("carol").await, Ok(verify(1)));
}

#[tokio::test(start_paused = true)]
async fn after_missed_changes_cached_answers_are_used_only_while_billing_fails() {
    let tested =
        Tested::new([Step::CheckedResponse(0, verify(1)), Step::CheckedResponse(0, verify(2)), dead()]);
    tested.ask("alice").await.unwrap();

    tested.authoriser.apply_change(AccountChange::Lost);
    assert_eq!(tested.ask("alice").await, Ok(verify(2)));
    tested.authoriser.apply_change(AccountChange::All);

    assert_eq!(tested.ask("alice").await.unwrap().max_expires, 2);
    assert_eq!(tested.calls(), 3);
}

#[tokio::test(start_paused = true)]
async fn after_a_short_gap_answers_are_confirmed_one_after_the_other() {
    let tested = Tested::new([Step::CheckedResponse(0, verify(1))]);
    let mut invalidations = tested.authoriser.changes();
    let accounts = ["u1", "u2", "u3"];
    for account in accounts {
        tested.ask(account).await.unwrap();
    }

    tested.authoriser.apply_change(AccountChange::Gap);
    for account in accounts {
        tested.ask(account).await.unwrap();
    }
    assert_eq!(tested.calls(), 4, "one at once");
    for account in accounts {
        pass(50).await;
        tested.ask(account).await.unwrap();
    }

    assert_eq!(tested.calls(), 6, "and each once");
    let invalidations = invalidations.next().await.unwrap();
    assert!(invalidations.all && invalidations.gap);
}

#[tokio::test(start_paused = true)]
async fn a_panic_fails_one_request_only() {
    let tested = Tested::new([Step::Panic, Step::CheckedResponse(0, verify(1))]);

    assert_eq!(tested.ask("alice").await, Err(Unavailable));
    assert_eq!(tested.ask("alice").await, Ok(verify(1)));
}

#[tokio::test(start_paused = true)]
async fn an_invalid_request_causes_no_call() {
    let tested = Tested::new([Step::CheckedResponse(0, verify(1))]);

    let strange = AuthoriseRequest { method: "INVITE".into(), ..message("alice") };
    let answer = tested.authoriser.authorise(strange).await.unwrap();

    assert_eq!((answer.decision(), answer.sip_status, tested.calls()), (Decision::Deny, 403, 0));
}
