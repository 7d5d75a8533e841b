//! Connects the readers of Teams (crate `connectors`) to one group: gives them its people, and stores their sources.
//!
//! A source is an ordinary write of the API, so the agent needs no job for it.

use std::time::Duration;

use catalogue::{PeopleQuery, Tenancy};
use cluster::Group;
use connectors::{Connector, GroupPeople, GroupPerson, InheritedReading, ReadingGroup, ReadingHealth};
use document_kinds::DocumentKind;
use futures_util::future::BoxFuture;
use placement::{GroupId, PresentityKey, Slot, SlotTable};
use presence::document_summary::summarize;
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

/// A write of the previous leader can reach the log until its deadline, 3.5 s after it began. A reader that looked at the sources
/// earlier would not know of that source, and would not remove it. A retired reader has the same time to remove its sources.
const LATE_WRITES: Duration = Duration::from_secs(4);
/// The shortest time between two reads of the people. The catalogue also changes with each log-in.
const PEOPLE_INTERVAL: Duration = Duration::from_secs(10);

/// Starts the readers of one group.
pub struct TeamsLink {
    group: Group,
    slots: watch::Sender<SlotTable>,
    catalogue: watch::Receiver<Option<CatalogueState>>,
    driver: mpsc::Sender<DriverInput>,
    /// No new reader begins before this time.
    next_start: Instant,
}

/// A running reader. Dropping it stops the reader, and leaves its sources to the next one.
pub struct Reading {
    domains: Vec<String>,
    health: watch::Receiver<ReadingHealth>,
    retire: CancellationToken,
    stops: DropGuard,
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
        }
    }

    pub fn begin_term(&mut self) {
        self.next_start = Instant::now() + LATE_WRITES;
    }

    pub fn set_slots(&self, slots: &SlotTable) {
        self.slots.send_replace(slots.clone());
    }

    /// Returns `None` unless the connector reads Teams.
    pub fn start(&self, connector: &Connector, term: u64) -> Option<Reading> {
        let reader = connector.reader()?;
        let domains = connector.domains().to_vec();
        let read_group = ReadGroup {
            id: self.group.id(),
            domains: domains.clone(),
            source: format!("{TEAMS_SOURCE}{}", connector.name()),
            slots: self.slots.subscribe(),
            catalogue: self.catalogue.clone(),
            driver: self.driver.clone(),
            people_read_at: None,
        };
        let group = self.group.clone();
        let has_lease = Box::new(move || group.leads_with_lease(term));
        let (publisher, health) = watch::channel(ReadingHealth::default());
        let retire = CancellationToken::new();
        let read = reader.run(Box::new(read_group), has_lease, publisher, retire.clone());

        let stop = CancellationToken::new();
        let start = self.next_start;
        // An answer has up to 650 presences, whose parsing must not delay SIP messages.
        runtime::spawn_in_pool(stop.clone().run_until_cancelled_owned(async move {
            sleep_until(start).await;
            read.await;
        }));
        Some(Reading { domains, health, retire, stops: stop.drop_guard() })
    }

    /// Ends the reader of a removed or changed connector. It removes its sources, unless `next` reads the same people.
    pub fn end(&mut self, reading: Reading, next: Option<&Connector>) {
        if next.is_some_and(|next| next.reader().is_some() && next.domains() == reading.domains) {
            return;
        }
        reading.retire.cancel();
        // Without the lease the removal would wait for ever. The sources then expire.
        let end = Instant::now() + LATE_WRITES;
        self.next_start = end;
        runtime::spawn(async move {
            sleep_until(end).await;
            drop(reading.stops);
        });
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
            // No connector gets the status of a user without this mark.
            let request = ApiRequest::Document(user, DocumentKind::Reported);
            let ApiReply::Document(mark, _) = self.call(request).await? else { return None };
            Some(if mark.is_empty() { InheritedReading::Nothing } else { InheritedReading::Session })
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
        let domains = if self.domains.is_empty() { &tenancy.domains()[..] } else { &self.domains[..] };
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
