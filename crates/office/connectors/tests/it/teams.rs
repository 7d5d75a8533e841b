//! The reading of Teams, against a Graph that merges sessions and lags. The tests move the clock from one round of polls to the next.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use connectors::{
    Connector, GroupPeople, GroupPerson, InheritedReading, ReadingGroup, ReadingHealth, ReportedState, run,
};
use futures_util::future::BoxFuture;
use placement::PresentityKey;
use presence::call::{CallPhase, LiveCall};
use presence::status::Status;
use test_authority::Authority;
use test_kit::MockGraph;
use tokio::sync::{mpsc, watch};
use tokio::time::{advance, pause, resume, sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{Hosts, SOON, client, state};

const CALL: Option<Status> = Some(Status::OnThePhone);
const MEETING: Option<Status> = Some(Status::InConference);
const ROUND: Duration = Duration::from_secs(3);

#[tokio::test]
async fn a_call_a_meeting_and_a_presentation_are_sources_and_only_changes_are_stored() {
    let mut leader = Leader::start(MockGraph::start(&["alice", "bob"]), &["alice", "bob"]).await;

    for (activity, status) in [("InACall", CALL), ("InAMeeting", MEETING), ("Presenting", MEETING)] {
        for (activity, status) in [(activity, status), ("Available", None)] {
            leader.graph.state().set_activity("alice", activity);

            leader.rounds(1).await;
            assert_eq!(leader.stored(), [("alice".to_owned(), status)], "{activity}");
            leader.rounds(5).await;
            assert_eq!(leader.stored(), []);
        }
    }
}

#[tokio::test]
async fn a_call_at_the_desk_is_not_read_back_although_it_appears_after_its_end() {
    let mut leader = Leader::start(MockGraph::start(&["alice"]), &["alice"]).await;
    leader.graph.state().lag = 20;

    leader.report("alice", Status::OnThePhone, Some("InACall")).await;
    leader.rounds(5).await;
    leader.report("alice", Status::Unreachable, None).await;
    leader.rounds(17).await;
    assert_eq!(leader.graph.state().shown("alice"), "InACall");
    leader.rounds(5).await;
    assert_eq!(leader.stored(), []);

    leader.graph.state().lag = 0;
    leader.graph.state().set_activity("alice", "InACall");
    leader.rounds(1).await;
    assert_eq!(leader.stored(), [("alice".to_owned(), CALL)]);
}

#[tokio::test]
async fn a_call_that_rings_at_the_desk_and_is_answered_in_teams_lights_the_lamp() {
    let mut leader = Leader::start(MockGraph::start(&["alice"]), &["alice"]).await;
    leader.report("alice", Status::Ringing, None).await;
    leader.rounds(2).await;

    leader.graph.state().set_activity("alice", "InACall");
    leader.report("alice", Status::Available, Some("Available")).await;
    leader.rounds(1).await;

    assert_eq!(leader.stored(), [("alice".to_owned(), CALL)]);
}

#[tokio::test]
async fn the_ring_of_a_second_call_does_not_end_the_first_call_in_teams() {
    let leader = Leader::start(MockGraph::start(&["alice"]), &["alice"]).await;
    let call = |phase| LiveCall { direction: None, phase, since: None, other_party: None };
    let calls = vec![call(CallPhase::Talking), call(CallPhase::Ringing)];

    leader.states.send(ReportedState { calls, ..state("alice", Status::Ringing, 1) }).await.unwrap();

    leader.await_session("alice", Some("InACall")).await;
}

#[tokio::test]
async fn a_short_call_at_the_desk_hides_no_later_call_in_teams() {
    let mut leader = Leader::start(MockGraph::start(&["alice"]), &["alice"]).await;
    leader.report("alice", Status::OnThePhone, Some("InACall")).await;
    leader.report("alice", Status::Unreachable, None).await;
    leader.rounds(2).await;

    leader.graph.state().set_activity("alice", "InACall");
    leader.rounds(1).await;

    assert_eq!(leader.stored(), [("alice".to_owned(), CALL)]);
}

#[tokio::test]
async fn a_call_at_the_desk_during_an_outage_hides_no_later_call_in_teams() {
    let mut leader = Leader::start(MockGraph::start(&["alice"]), &["alice"]).await;
    leader.graph.state().unavailable_writes = usize::MAX;
    leader.report("alice", Status::OnThePhone, None).await;
    while leader.graph.state().unavailable_writes == usize::MAX {
        leader.rounds(1).await;
    }
    leader.report("alice", Status::Unreachable, None).await;
    leader.rounds(3).await;

    leader.graph.state().set_activity("alice", "InACall");
    leader.rounds(1).await;

    assert_eq!(leader.stored(), [("alice".to_owned(), CALL)]);
}

#[tokio::test]
async fn a_change_in_teams_repeats_no_write() {
    let mut leader = Leader::start(MockGraph::start(&["alice"]), &["alice"]).await;
    leader.report("alice", Status::Available, Some("Available")).await;

    leader.report("alice", Status::Available, Some("Available")).await;
    leader.rounds(2).await;
    leader.report("alice", Status::Away, Some("Away")).await;

    assert_eq!(leader.graph.state().written.len(), 2);
}

#[tokio::test]
async fn a_call_at_the_desk_during_a_call_in_teams_leaves_the_lamp_lit() {
    let mut leader = Leader::start(MockGraph::start(&["alice", "bob"]), &["alice", "bob"]).await;
    leader.report("alice", Status::Away, Some("Away")).await;
    leader.report("bob", Status::OnThePhone, Some("InACall")).await;
    leader.graph.state().set_activity("alice", "InACall");
    leader.rounds(2).await;

    leader.report("alice", Status::OnThePhone, None).await;
    leader.rounds(2).await;
    leader.report("alice", Status::Away, Some("Away")).await;
    leader.rounds(2).await;

    assert_eq!(leader.stored(), [("alice".to_owned(), CALL)]);
}

#[tokio::test]
async fn throttling_pauses_the_polls_for_the_time_that_graph_names_and_is_shown() {
    let mut leader = Leader::in_a_call().await;
    leader.graph.state().poll_answer = Some((429, "Retry-After: 30\r\n", String::new()));
    leader.rounds(1).await;
    assert!(leader.failure().contains("429"));
    leader.graph.state().poll_answer = None;
    let polls = leader.graph.state().polls;

    leader.rounds(5).await;
    assert_eq!(leader.graph.state().polls, polls);
    leader.rounds(6).await;

    assert!(leader.graph.state().polls > polls && !leader.health.borrow().is_failing);
    assert_eq!(leader.stored(), [], "the lamp stays lit");
}

#[tokio::test]
async fn a_revoked_secret_is_shown_and_the_silence_ends_the_sources() {
    let mut leader = Leader::in_a_call().await;

    leader.graph.state().is_revoked = true;
    leader.rounds(1).await;
    assert!(leader.failure().contains("invalid_client AADSTS7000215"), "{}", leader.failure());
    assert_eq!(leader.stored(), []);
    leader.rounds(20).await;
    assert_eq!(leader.stored(), [("alice".to_owned(), None)]);

    leader.graph.state().is_revoked = false;
    leader.rounds(21).await;
    assert_eq!(leader.stored(), [("alice".to_owned(), CALL)]);
    assert!(!leader.health.borrow().is_failing);
}

#[tokio::test]
async fn a_removed_user_loses_the_source_and_is_found_under_a_new_id() {
    let mut leader = Leader::in_a_call().await;

    leader.graph.state().remove_user("alice");
    leader.rounds(1).await;
    assert_eq!(leader.stored(), [("alice".to_owned(), None)]);
    let health = leader.health.borrow().clone();
    assert!(!health.is_failing && health.passed_over[0].contains("no presence of some people"), "{health:?}");

    leader.graph.state().add_user("alice");
    leader.graph.state().set_activity("alice", "InAMeeting");
    leader.rounds(202).await;
    assert_eq!(leader.stored(), [("alice".to_owned(), MEETING)]);
}

#[tokio::test]
async fn an_error_or_an_answer_that_is_no_list_or_too_long_fails_and_changes_nothing() {
    let mut leader = Leader::in_a_call().await;

    for (status, body, reason, rounds) in [
        (200, "<html>".to_owned(), "no list of presences", 2),
        (200, " ".repeat(5 << 20), "longer than", 2),
        (400, String::new(), "400", 6),
    ] {
        leader.graph.state().poll_answer = Some((status, "", body));
        leader.rounds(rounds).await;

        assert!(leader.failure().contains(reason), "{}", leader.failure());
        assert_eq!(leader.stored(), []);
    }
}

#[tokio::test]
async fn the_next_leader_goes_on_with_the_sources_and_reads_no_session_of_the_previous_one() {
    let users = ["alice", "bob", "carol"];
    let graph = MockGraph::start(&users);
    graph.state().set_activity("alice", "InACall");
    graph.state().set_activity("carol", "InACall");
    let source = InheritedReading::Source(Status::OnThePhone, Duration::from_secs(500));
    let inherited = [("alice", source), ("bob", source), ("carol", InheritedReading::Session)];

    let mut leader = Leader::after(graph, &users, inherited.into()).await;

    assert_eq!(leader.stored(), [("bob".to_owned(), None)]);
}

#[tokio::test]
async fn nothing_is_polled_without_the_lease() {
    let mut leader = Leader::in_a_call().await;
    let polls = leader.graph.state().polls;

    leader.has_lease.store(false, Ordering::SeqCst);
    skip(10 * ROUND).await;
    // The first poll of another leader gives a request of this leader the time to arrive.
    Leader::start(MockGraph::start(&["bob"]), &["bob"]).await;
    assert_eq!(leader.graph.state().polls, polls);

    leader.has_lease.store(true, Ordering::SeqCst);
    leader.rounds(1).await;
    assert!(leader.graph.state().polls > polls);
}

#[tokio::test]
async fn more_users_than_fit_into_one_request_are_all_read_and_a_failing_request_delays_no_other() {
    let names: Vec<_> = (0..700).map(|number| number.to_string()).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    let graph = MockGraph::start(&names);
    names.iter().for_each(|name| graph.state().set_activity(name, "InACall"));

    let mut leader = Leader::start(graph, &names).await;
    for _ in 0..100 {
        if leader.group.lock().unwrap().stored.len() == names.len() {
            break;
        }
        leader.rounds(1).await;
    }

    assert_eq!(leader.stored().len(), names.len());
    assert_eq!(leader.graph.state().lookups, 2, "one request for each page of users");
    assert!(!leader.health.borrow().is_failing);

    // In the order of their names "0" is in the first request, and "99" in the second.
    leader.graph.state().unavailable_user = Some("0".into());
    for (activity, status) in [("Available", None), ("InACall", CALL)].repeat(3) {
        leader.graph.state().set_activity("99", activity);
        leader.rounds(1).await;

        assert_eq!(leader.stored(), [("99".to_owned(), status)]);
    }
}

/// The writer and the reader of one connector.
struct Leader {
    graph: MockGraph,
    group: Arc<Mutex<GroupState>>,
    states: mpsc::Sender<ReportedState>,
    reports: u32,
    health: watch::Receiver<ReadingHealth>,
    has_lease: Arc<AtomicBool>,
    _stops: DropGuard,
}

#[derive(Default)]
struct GroupState {
    people: Option<GroupPeople>,
    inherited: BTreeMap<&'static str, InheritedReading>,
    stored: Vec<(String, Option<Status>)>,
}

struct Group(Arc<Mutex<GroupState>>);

impl Leader {
    async fn start(graph: MockGraph, users: &[&str]) -> Leader {
        Leader::after(graph, users, BTreeMap::new()).await
    }

    /// Starts a leader at which alice has the source of a call.
    async fn in_a_call() -> Leader {
        let graph = MockGraph::start(&["alice"]);
        graph.state().set_activity("alice", "InACall");
        let mut leader = Leader::start(graph, &["alice"]).await;
        assert_eq!(leader.stored(), [("alice".to_owned(), CALL)]);
        leader
    }

    /// Returns after the first poll.
    async fn after(
        graph: MockGraph,
        users: &[&str],
        inherited: BTreeMap<&'static str, InheritedReading>,
    ) -> Leader {
        let mut settings = graph.connector();
        settings["name"] = "teams".into();
        let settings = serde_json::from_value(settings).unwrap();
        let connector = Connector::new(settings, client(&Authority::new(), Hosts::default())).unwrap();
        let person = |user: &&str| GroupPerson {
            address: PresentityKey::restored(&format!("{user}@lab.test")),
            name: None,
            email: None,
        };
        let people = Some(GroupPeople { people: users.iter().map(person).collect(), slots: 1024 });
        let group = Arc::new(Mutex::new(GroupState { people, inherited, ..GroupState::default() }));
        let has_lease = Arc::new(AtomicBool::new(true));
        let lease = has_lease.clone();
        let lease = move || lease.load(Ordering::SeqCst);
        let (publisher, health) = watch::channel(ReadingHealth::default());
        let (states, received) = mpsc::channel(1);
        let stop = CancellationToken::new();
        let reader = connector.reader().unwrap();
        let read = reader.run(Box::new(Group(group.clone())), Box::new(lease.clone()), publisher);
        tokio::spawn(stop.clone().run_until_cancelled_owned(read));
        tokio::spawn(run(connector, received, lease, stop.clone()));

        let _stops = stop.drop_guard();
        let mut leader = Leader { graph, group, states, reports: 0, health, has_lease, _stops };
        leader.until_round_ends().await;
        while leader.health.borrow().working_since.is_none() {
            leader.rounds(1).await;
        }
        leader
    }

    async fn rounds(&mut self, count: usize) {
        for _ in 0..count {
            self.health.mark_unchanged();
            skip(ROUND).await;
            self.until_round_ends().await;
        }
    }

    /// The reader publishes its health at the end of each round.
    async fn until_round_ends(&mut self) {
        timeout(SOON, self.health.changed()).await.expect("a round ends soon").unwrap();
    }

    /// Reports a status to the writer, and waits until Graph has this session.
    async fn report(&mut self, user: &str, status: Status, session: Option<&str>) {
        self.reports += 1;
        self.states.send(state(user, status, self.reports)).await.unwrap();
        self.await_session(user, session).await;
    }

    async fn await_session(&self, user: &str, session: Option<&str>) {
        let written = async {
            while self.graph.state().session(user) != session {
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(SOON, written).await.expect("the session is written soon");
    }

    /// Returns the changes of sources since the last call.
    fn stored(&mut self) -> Vec<(String, Option<Status>)> {
        std::mem::take(&mut self.group.lock().unwrap().stored)
    }

    fn failure(&self) -> String {
        let health = self.health.borrow();
        health.failure.clone().filter(|_| health.is_failing).map(|(_, reason)| reason).unwrap_or_default()
    }
}

impl ReadingGroup for Group {
    fn changed_people(&mut self) -> Option<GroupPeople> {
        self.0.lock().unwrap().people.take()
    }

    fn inherited(&self, user: PresentityKey) -> BoxFuture<'_, Option<InheritedReading>> {
        let inherited = self.0.lock().unwrap().inherited.get(&*user.user()).copied();
        Box::pin(async move { Some(inherited.unwrap_or(InheritedReading::Nothing)) })
    }

    fn store(&self, user: PresentityKey, status: Option<Status>, _: Duration) -> BoxFuture<'_, bool> {
        self.0.lock().unwrap().stored.push((user.user().into_owned(), status));
        Box::pin(async { true })
    }
}

/// Moves the clock. It runs in between, because a paused clock would jump to the time-out of each request.
async fn skip(time: Duration) {
    pause();
    advance(time).await;
    resume();
}
