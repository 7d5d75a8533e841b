//! The task that polls Graph for the users of one group, and keeps a source for each user who is busy in Teams.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use placement::PresentityKey;
use presence::status::Status;
use presence::time::Timestamp;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};

use super::Graph;
use super::directory::DirectoryAnswer;
use super::presences::Presences;
use super::readings::{Backoff, Change, InheritedReading, LIFETIME, Readings};
use crate::deliveries::DeliveryResult;
use crate::lease::with_lease;

/// Requests to the group at a time.
const GROUP_REQUESTS: usize = 64;
/// The lookups get at least this time after each round, or slow polls would keep new users out for ever.
const MIN_LOOKUP_TIME: Duration = Duration::from_secs(2);

/// Reads Teams for one group. [`crate::Connector::reader`] makes it.
///
/// A round asks for the presences of all users, stores what has changed, and spends the time until the next round on the list of
/// object ids.
pub struct TeamsReader {
    pub(crate) connector: String,
    pub(crate) graph: Arc<Graph>,
    pub(crate) connections: usize,
    pub(crate) max_users: usize,
    pub(crate) clock: Arc<dyn Fn() -> jiff::Timestamp + Send + Sync>,
}

/// The group whose users are read.
pub trait ReadingGroup: Send + Sync {
    /// Returns the people at the first call, and whenever they may have changed.
    fn changed_people(&mut self) -> Option<GroupPeople>;

    /// Returns `None` if the group cannot answer now.
    fn inherited(&self, user: PresentityKey) -> BoxFuture<'_, Option<InheritedReading>>;

    /// Sets or removes the source of a user. Returns whether that is certainly done.
    fn store(&self, user: PresentityKey, status: Option<Status>, lifetime: Duration) -> BoxFuture<'_, bool>;
}

/// The people of the connector's domains in one group.
#[derive(Clone, Debug, Default)]
pub struct GroupPeople {
    pub people: Vec<GroupPerson>,
    /// The number of the group's slots.
    pub slots: u32,
}

#[derive(Clone, Debug)]
pub struct GroupPerson {
    pub address: PresentityKey,
    pub name: Option<String>,
    pub email: Option<String>,
}

/// The health of a reader. Names no user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadingHealth {
    /// When the polls last began to succeed. The newest time of all groups decides the health of a connector, so a time that rose with
    /// each poll would hide the failing deliveries of another group.
    pub working_since: Option<Timestamp>,
    /// The last failure. It stays after a success.
    pub failure: Option<(Timestamp, String)>,
    pub is_failing: bool,
    pub passed_over: Vec<String>,
}

/// A reader while it runs.
struct Rounds<'a> {
    reader: &'a TeamsReader,
    group: Box<dyn ReadingGroup>,
    readings: Readings,
    /// Graph limits the directory and the presences separately, and grants their permissions separately.
    lookups: Backoff,
    polls: Backoff,
    has_too_many_people: bool,
}

impl TeamsReader {
    /// Reads until the future is dropped, which leaves the sources to the next reader.
    ///
    /// No request begins or continues unless `has_lease` returns true.
    pub fn run(
        self,
        group: Box<dyn ReadingGroup>,
        has_lease: Box<dyn Fn() -> bool + Send + Sync>,
        health: watch::Sender<ReadingHealth>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(with_lease(has_lease, async move {
            let mut rounds = Rounds {
                reader: &self,
                group,
                readings: Readings::default(),
                lookups: Backoff::default(),
                polls: Backoff::default(),
                has_too_many_people: false,
            };
            rounds.read(&health).await;
        }))
    }
}

impl Rounds<'_> {
    async fn read(&mut self, health: &watch::Sender<ReadingHealth>) {
        loop {
            let start = Instant::now();
            self.follow_people().await;
            let has_answer = self.poll().await;
            self.end_silent().await;

            let next_round = start + self.readings.interval();
            self.look_up(next_round.max(Instant::now() + MIN_LOOKUP_TIME)).await;
            self.publish(health, has_answer);
            sleep_until(next_round).await;
        }
    }

    async fn follow_people(&mut self) {
        if let Some(GroupPeople { people, slots }) = self.group.changed_people() {
            let graph = &self.reader.graph;
            let mut names = people.into_iter().filter_map(|person| graph.principal_name(person));
            self.readings.set_users(names.by_ref().take(self.reader.max_users).collect(), slots);
            self.has_too_many_people = names.next().is_some();
        }
        let group = &*self.group;
        let ask = |user: PresentityKey| async move { (group.inherited(user.clone()).await, user) };
        let mut answers = stream::iter(self.readings.new_users()).map(ask).buffer_unordered(GROUP_REQUESTS);
        while let Some((Some(inherited), user)) = answers.next().await {
            self.readings.set_inherited(&user, inherited, Instant::now());
        }
    }

    /// Reads the presences of all users. Returns whether Graph has answered any request.
    async fn poll(&mut self) -> bool {
        if !self.polls.allows(Instant::now()) {
            return false;
        }
        let TeamsReader { graph, connections, .. } = self.reader;
        let batches = self.readings.batches();
        let requests = batches.len();
        let ask = |users: Vec<(PresentityKey, String)>| async move {
            let ids = users.iter().map(|(_, id)| id.as_str()).collect();
            (graph.presences(ids).await, users)
        };
        let mut answers = stream::iter(batches).map(ask).buffer_unordered(*connections);
        let mut answered = 0;
        let mut outages = 0;
        while let Some((answer, users)) = answers.next().await {
            match answer {
                Ok(presences) => {
                    answered += 1;
                    self.take_presences(&users, &presences).await;
                }
                Err(failure) => {
                    if let DeliveryResult::Rejected { .. } = failure {
                        // Microsoft does not document the answer to the id of a deleted user. If such an id fails the whole request,
                        // the next lookups remove it.
                        users.iter().for_each(|(user, _)| self.readings.doubt_id(user));
                    }
                    let is_throttled =
                        matches!(failure, DeliveryResult::Unavailable { retry_after: Some(_), .. });
                    // A single 503 or time-out may concern only its request. Ending the round would drop the other answers.
                    if note_failure(&mut self.polls, failure) == Scope::AllRequests {
                        outages += 1;
                    }
                    if is_throttled || outages > *connections {
                        return false;
                    }
                }
            }
        }
        if answered == requests {
            self.polls = Backoff::default();
        } else if answered > 0 {
            // One request that always fails must not slow down the lamps of the others.
            self.polls.end_pause();
        }
        answered > 0
    }

    async fn take_presences(&mut self, users: &[(PresentityKey, String)], presences: &Presences) {
        let now = Instant::now();
        for (user, id) in users {
            let Some(shown) = presences.get(id) else {
                self.reader.graph.echoes.lock().forget_activity(id);
                self.readings.set_unknown(user);
                continue;
            };
            let may_have_session = self.readings.take_suspicion(user);
            let status = self.reader.graph.status_in_teams(id, *shown, may_have_session, now);
            self.readings.set_status(user, status, now);
        }
        let changes = users.iter().filter_map(|(user, _)| self.readings.change(user, now)).collect();
        self.store(changes).await;
    }

    /// Removes the sources of the users about whom Graph is silent, or who are not read any more.
    async fn end_silent(&mut self) {
        let now = Instant::now();
        for id in self.readings.end_silent(now) {
            self.reader.graph.echoes.lock().forget_activity(&id);
        }
        self.reader.graph.echoes.lock().forget_old(now);
        self.store(self.readings.changes(now)).await;
        self.readings.drop_departed(now);
    }

    async fn store(&mut self, changes: Vec<Change>) {
        let now = Instant::now();
        let group = &*self.group;
        let store =
            |change: Change| async move { (group.store(change.0.clone(), change.1, LIFETIME).await, change) };
        let mut results = stream::iter(changes).map(store).buffer_unordered(GROUP_REQUESTS);
        while let Some((is_stored, change)) = results.next().await {
            self.readings.set_stored(&change, is_stored, now);
        }
    }

    /// Gives the users their object ids. No request begins after `end`, so that a long list does not hold up the polls.
    async fn look_up(&mut self, end: Instant) {
        let graph = &*self.reader.graph;
        let mut due = self.readings.due_lookups(Instant::now());
        loop {
            due.retain(|lookup| match graph.find(&lookup.name, lookup.is_repeat) {
                DirectoryAnswer::Id(id) => {
                    self.readings.set_id(&lookup.user, id, Instant::now());
                    false
                }
                DirectoryAnswer::NeedsList => true,
            });
            let Some(first) = due.first() else {
                self.lookups = Backoff::default();
                return;
            };
            while graph.find(&first.name, first.is_repeat) == DirectoryAnswer::NeedsList {
                let now = Instant::now();
                if end <= now || !self.lookups.allows(now) {
                    return;
                }
                if let Err(failure) = graph.list_next_page().await {
                    note_failure(&mut self.lookups, failure);
                    return;
                }
                self.lookups = Backoff::default();
            }
        }
    }

    fn publish(&self, health: &watch::Sender<ReadingHealth>, has_answer: bool) {
        let connector = &self.reader.connector;
        let now = Timestamp((self.reader.clock)().as_millisecond().unsigned_abs());
        let reason = self.polls.reason.as_ref().or(self.lookups.reason.as_ref());
        let mut passed_over = self.readings.passed_over();
        if self.has_too_many_people {
            passed_over.push("reading: there are more people than `presentities`".to_owned());
        }
        health.send_modify(|health| {
            match (reason, health.is_failing) {
                (Some(reason), false) => warn!(connector, reason, "Teams cannot be read"),
                (None, true) => info!(connector, "Teams can be read again"),
                _ => {}
            }
            // Graph has answered if it says that a user is unknown, although no poll follows.
            let is_first_success = health.working_since.is_none() && (has_answer || !passed_over.is_empty());
            if let Some(reason) = reason {
                health.failure = Some((now, format!("reading: {reason}")));
            } else if health.is_failing || is_first_success {
                health.working_since = Some(now);
            }
            health.is_failing = reason.is_some();
            health.passed_over = passed_over;
        });
    }
}

/// The requests that a failure concerns.
#[derive(PartialEq)]
enum Scope {
    OneRequest,
    AllRequests,
}

fn note_failure(backoff: &mut Backoff, failure: DeliveryResult) -> Scope {
    let (reason, retry_after, scope) = match failure {
        DeliveryResult::Unavailable { reason, retry_after } => (reason, retry_after, Scope::AllRequests),
        DeliveryResult::Refused { reason, retry_after } => (reason, retry_after, Scope::OneRequest),
        DeliveryResult::Rejected { reason } => (reason, None, Scope::OneRequest),
        DeliveryResult::Delivered { .. } | DeliveryResult::Postponed { .. } => return Scope::OneRequest,
    };
    backoff.fail(reason, retry_after, Instant::now());
    scope
}
