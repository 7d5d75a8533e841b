//! Connects the readers of Teams (crate `connectors`) to one group: gives them its people, and stores their sources.
//!
//! A source is an ordinary write of the API. A job of the agent removes the sources of a connector that has ended.

use std::collections::VecDeque;
use std::time::Duration;

use catalogue::{PeopleQuery, Tenancy};
use cluster::Group;
use connectors::{
    Connector, GroupPeople, GroupPerson, InheritedReading, ReadingGroup, ReadingHealth, TEAMS_LAG,
};
use futures_util::future::BoxFuture;
use placement::{GroupId, PresentityKey, Slot, SlotTable, timeouts};
use presence::document_summary::summarize;
use presence::position::Position;
use presence::status::Status;
use presence_agent::api::{ApiReply, ApiRequest, CatalogueState, SetSource, SourceState, Write};
use presence_agent::jobs::TEAMS_SOURCE;
use proto::v1::Health;
use subscription_manager::office::DriverInput;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::debug;

use crate::links::requests::Delivered;

/// A write of the previous reader can reach the log until its deadline. A reader that looked at the sources earlier would not know of
/// that source, and would not remove it.
const LATE_WRITES: Duration = timeouts::above(Duration::from_secs(4), timeouts::WRITE_DEADLINE);
/// The shortest time between two reads of the people. The catalogue also changes with each log-in.
const PEOPLE_INTERVAL: Duration = Duration::from_secs(10);
/// The time between two samples of the log.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(30);

/// Starts the readers of one group.
pub struct TeamsLink {
    group: Group,
    slots: watch::Sender<SlotTable>,
    catalogue: watch::Receiver<Option<CatalogueState>>,
    driver: mpsc::Sender<DriverInput>,
    /// No new reader begins before this time.
    next_start: Instant,
    /// The last applied entry at some times, back to the first sample that is older than [`TEAMS_LAG`]. The end of a call has a position
    /// but no time, and a new leader must know whether Graph may still show that call.
    samples: VecDeque<(Instant, u64)>,
}

/// A running reader. Dropping it stops the reader, and leaves its sources to the next one.
pub struct Reading {
    health: watch::Receiver<ReadingHealth>,
    _stops: DropGuard,
}

/// The group as one reader sees it.
struct ReadGroup {
    id: GroupId,
    /// Empty for all domains.
    domains: Vec<String>,
    source: String,
    slots: watch::Receiver<SlotTable>,
    catalogue: watch::Receiver<Option<CatalogueState>>,
    driver: mpsc::Sender<DriverInput>,
    people_read_at: Option<Instant>,
    /// Graph has caught up with the changes up to this position.
    settled: Position,
}

impl TeamsLink {
    pub fn new(
        group: Group,
        slots: &SlotTable,
        catalogue: watch::Receiver<Option<CatalogueState>>,
        driver: mpsc::Sender<DriverInput>,
    ) -> TeamsLink {
        TeamsLink {
            group,
            slots: watch::Sender::new(slots.clone()),
            catalogue,
            driver,
            next_start: Instant::now(),
            samples: VecDeque::new(),
        }
    }

    /// Delays the next readers, after a change of the leader or the end of a reader.
    pub fn await_late_writes(&mut self) {
        self.next_start = Instant::now() + LATE_WRITES;
    }

    pub fn set_slots(&self, slots: &SlotTable) {
        self.slots.send_replace(slots.clone());
    }

    /// Returns a function that counts the group's present slots.
    pub fn slot_count(&self) -> Box<dyn Fn() -> u32 + Send + Sync> {
        let id = self.group.id();
        let slots = self.slots.subscribe();
        Box::new(move || slots.borrow().slots_of(id).count() as u32)
    }

    /// Call it regularly, also at a follower.
    pub fn sample_log(&mut self) {
        if self.samples.back().is_none_or(|(at, _)| at.elapsed() >= SAMPLE_INTERVAL) {
            self.samples.push_back((Instant::now(), self.group.status().applied));
        }
        while self.samples.get(1).is_some_and(|(at, _)| at.elapsed() >= TEAMS_LAG) {
            self.samples.pop_front();
        }
    }

    /// Returns `None` unless the connector reads Teams.
    pub fn start(&self, connector: &Connector, term: u64) -> Option<Reading> {
        let reader = connector.reader()?;
        let settled = self.samples.front().filter(|(at, _)| at.elapsed() >= TEAMS_LAG);
        let read_group = ReadGroup {
            id: self.group.id(),
            domains: connector.domains().to_vec(),
            source: format!("{TEAMS_SOURCE}{}", connector.name()),
            slots: self.slots.subscribe(),
            catalogue: self.catalogue.clone(),
            driver: self.driver.clone(),
            people_read_at: None,
            settled: settled.map_or_else(Position::default, |(_, entry)| Position::last_of(*entry)),
        };
        let group = self.group.clone();
        let has_lease = Box::new(move || group.leads_with_lease(term));
        let (publisher, health) = watch::channel(ReadingHealth::default());
        let read = reader.run(Box::new(read_group), has_lease, publisher);

        let stop = CancellationToken::new();
        let start = self.next_start;
        // An answer has up to 650 presences, whose parsing must not delay SIP messages.
        runtime::spawn_in_pool(stop.clone().run_until_cancelled_owned(async move {
            sleep_until(start).await;
            read.await;
        }));
        Some(Reading { health, _stops: stop.drop_guard() })
    }
}

impl Reading {
    /// Adds the health of the reader to that of the deliveries. The connector fails while either does.
    pub fn add_health(&self, delivered: &mut Delivered) {
        let ReadingHealth { working_since, failure, is_failing, passed_over } = self.health.borrow().clone();
        let mut health = Health::default();
        // The order of these calls decides the status.
        if let Some((at, reason)) = failure.as_ref().filter(|_| !is_failing) {
            health.failed(at.0, reason);
        }
        if let Some(since) = working_since {
            health.succeeded(since.0, passed_over);
        }
        if let Some((at, reason)) = failure.filter(|_| is_failing) {
            health.failed(at.0, &reason);
            delivered.failure = Some(reason);
        }
        delivered.health.add(&health);
    }
}

impl ReadingGroup for ReadGroup {
    fn changed_people(&mut self) -> Option<GroupPeople> {
        if let Some(read_at) = self.people_read_at {
            let has_news = [self.catalogue.has_changed(), self.slots.has_changed()]
                .into_iter()
                .flatten()
                .any(|news| news);
            if !has_news || read_at.elapsed() < PEOPLE_INTERVAL {
                return None;
            }
        }
        let tenancy = self.catalogue.borrow_and_update().as_ref()?.tenancy.clone();
        let slots = self.slots.borrow_and_update().clone();
        self.people_read_at = Some(Instant::now());
        Some(GroupPeople {
            people: self.people(&tenancy, &slots),
            slots: slots.slots_of(self.id).count() as u32,
        })
    }

    fn inherited(&self, user: PresentityKey) -> BoxFuture<'_, Option<InheritedReading>> {
        Box::pin(async move {
            let ApiReply::Sources(sources) = self.call(ApiRequest::Sources(user.clone())).await? else {
                return None;
            };
            if let Some(source) = sources.iter().find(|source| source.source == self.source)
                && let Some(status) = summarize(&source.document).status
            {
                let left = Duration::from_secs(source.seconds_left.unwrap_or_default().into());
                return Some(InheritedReading::Source(status, left));
            }
            let ApiReply::State(state) = self.call(ApiRequest::State(user.clone())).await? else {
                return None;
            };
            let ApiReply::History(history) = self.call(ApiRequest::History(user)).await? else { return None };
            let changes = history.iter().map(|change| (change.position, &*change.event.source));
            let has_session = may_show_session(state.status, state.position, changes, self.settled);
            Some(if has_session { InheritedReading::Session } else { InheritedReading::Nothing })
        })
    }

    fn store(&self, user: PresentityKey, status: Option<Status>, lifetime: Duration) -> BoxFuture<'_, bool> {
        let expires = lifetime.as_secs() as u32;
        let change = SetSource {
            presentity: user,
            source: self.source.clone(),
            state: status.map(|status| SourceState {
                status: Some(status),
                expires,
                ..SourceState::default()
            }),
            credentials: None,
            write: Write::internal(),
        };
        Box::pin(async move {
            let reply = self.call(ApiRequest::SetSource(change)).await;
            let is_stored = matches!(reply, Some(ApiReply::Done(_)));
            if !is_stored {
                debug!(source = self.source, ?reply, "A status from Teams was not stored");
            }
            is_stored
        })
    }
}

impl ReadGroup {
    fn people(&self, tenancy: &Tenancy, slots: &SlotTable) -> Vec<GroupPerson> {
        let domains =
            &if self.domains.is_empty() { tenancy.served().to_vec() } else { self.domains.to_vec() };
        let mut people = Vec::new();
        for found in tenancy.catalogue.find(PeopleQuery { domains, ..PeopleQuery::default() }) {
            let address = PresentityKey::restored(found.address());
            if slots.group_of(Slot::of(&address)) != self.id || tenancy.is_suspended(address.domain()) {
                continue;
            }
            let person = found.person();
            let name = Some(person.name).filter(|name| !name.is_empty());
            let email = tenancy.reportable(&person.address, person.email);
            people.push(GroupPerson { address, name, email });
        }
        people
    }

    /// Returns `None` if the driver has ended.
    async fn call(&self, request: ApiRequest) -> Option<ApiReply> {
        let (reply, answer) = oneshot::channel();
        self.driver.send(DriverInput::Api(request, reply)).await.ok()?;
        answer.await.ok()
    }
}

/// Returns whether Graph may show a call or do not disturb that was written for a user without a source from Teams. `last_change` is the
/// position of the user's state, and `history` has the recorded changes with their sources, the oldest first.
fn may_show_session<'a>(
    status: Status,
    last_change: Position,
    history: impl Iterator<Item = (Position, &'a str)>,
    settled: Position,
) -> bool {
    if status <= Status::InConference {
        return true;
    }
    let recent: Vec<_> = history.filter(|(position, _)| *position > settled).collect();
    // The history lacks calls, so a change that it does not have may be the end of a call.
    let is_unrecorded =
        last_change > settled && recent.last().is_none_or(|(position, _)| *position != last_change);
    is_unrecorded || recent.iter().any(|(_, source)| !source.starts_with(TEAMS_SOURCE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_call_or_a_recent_change_outside_teams_may_have_an_echo() {
        const TEAMS: &str = "vedette-teams:teams";
        for (status, last_change, history, expected) in [
            (Status::OnThePhone, 5, vec![], true),
            (Status::Available, 5, vec![(5, "crm")], false),
            (Status::Available, 12, vec![(5, "crm"), (12, TEAMS)], false),
            (Status::Available, 12, vec![(11, "crm"), (12, TEAMS)], true),
            (Status::Available, 13, vec![(12, TEAMS)], true),
        ] {
            let changes = history.iter().map(|(position, source)| (Position(*position), *source));

            let may_show = may_show_session(status, Position(last_change), changes, Position(10));

            assert_eq!(may_show, expected, "{history:?}");
        }
    }
}
