//! Follows each person once for all open pages, and renders each change once.
//!
//! A page with live statuses joins the hub with its people. The hub follows a person at a manager, as `/v1/events`
//! does, while a page shows that person and for some time afterwards, so that a reconnecting page continues at once.
//! Each page keeps the newest unsent status of each person, so a slow browser delays no other one and costs limited
//! memory.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::Bytes;
use futures_util::StreamExt;
use parking_lot::Mutex;
use placement::PresentityKey;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout_at};
use tracing::debug;

use super::view::Shown;
use crate::error::ApiError;
use crate::service::Service;
use crate::throttle::RequestKind;

/// Live pages of one process. Beyond it the answer is 503.
const MAX_STREAMS: usize = 2_000;
/// Followed people of all pages. `http.event_streams` limits them too; those beyond it are shown as unknown.
const MAX_PEOPLE: usize = 20_000;
/// A person that no page shows is followed for one to two of these intervals.
const LINGER: Duration = Duration::from_secs(30);
/// The interval at which the owner of a followed address is checked.
const OWNER_CHECK: Duration = Duration::from_secs(10);
/// The pause after a person could not be followed.
const RETRY: Duration = Duration::from_secs(3);
/// The name of this follower in the list of watchers.
pub const PROGRAM: &str = "web pages";

pub struct Hub {
    service: Arc<Service>,
    followed: Mutex<HashMap<PresentityKey, Followed>>,
    streams: Arc<Semaphore>,
    next_page: AtomicU64,
}

#[derive(Default)]
struct Followed {
    newest: Option<Arc<Update>>,
    /// The pages that show this person, with its place in each.
    pages: HashMap<u64, (Arc<Inbox>, usize)>,
    is_idle: bool,
}

/// A status, rendered for the event stream.
pub struct Update {
    pub shown: Shown,
    pub json: Bytes,
}

/// Statuses by the places of their people.
pub type Updates = BTreeMap<usize, Arc<Update>>;

/// What a page has not sent yet, by the place of the person.
#[derive(Default)]
struct Inbox {
    unsent: Mutex<Updates>,
    changed: Notify,
}

/// The people of one page. They are followed until it is dropped.
pub struct Joined {
    hub: Arc<Hub>,
    id: u64,
    pub people: Arc<[PresentityKey]>,
    inbox: Arc<Inbox>,
}

impl Hub {
    pub fn new(service: Arc<Service>) -> Arc<Hub> {
        Arc::new(Hub {
            service,
            followed: Mutex::default(),
            streams: Arc::new(Semaphore::new(MAX_STREAMS)),
            next_page: AtomicU64::new(0),
        })
    }

    /// Returns a permit for a live page.
    pub fn admit(&self) -> Result<OwnedSemaphorePermit, ApiError> {
        let full =
            |_| ApiError::busy("this server has reached its limit of live pages", "use another server");
        self.streams.clone().try_acquire_owned().map_err(full)
    }

    /// Begins to follow people for a page. The caller has checked its rights.
    pub fn join(self: &Arc<Self>, people: Arc<[PresentityKey]>) -> Result<Joined, ApiError> {
        let (id, inbox) = (self.next_page.fetch_add(1, Ordering::Relaxed), Arc::<Inbox>::default());
        let mut followed = self.followed.lock();
        let new = people.iter().filter(|&person| !followed.contains_key(person)).count();
        if followed.len() + new > MAX_PEOPLE {
            return Err(ApiError::busy("this server follows too many people", "use another server"));
        }
        for (place, person) in people.iter().enumerate() {
            let entry = followed.entry(person.clone()).or_insert_with(|| {
                tokio::spawn(self.clone().follow(person.clone()));
                Followed::default()
            });
            entry.is_idle = false;
            entry.pages.insert(id, (inbox.clone(), place));
            if let Some(newest) = &entry.newest {
                inbox.put(place, newest.clone());
            }
        }
        drop(followed);
        Ok(Joined { hub: self.clone(), id, people, inbox })
    }

    /// Returns whether a manager serves. Otherwise the pages may be outdated.
    pub fn is_current(&self) -> bool {
        self.service.managers.any_serving()
    }

    /// Follows a person until no page needs it.
    async fn follow(self: Arc<Self>, person: PresentityKey) {
        let closing = self.service.closing.clone();
        while !closing.is_cancelled() {
            let owner = self.owner(&person).await;
            match self.service.follow_one(&person, PROGRAM.to_owned(), None).await {
                Ok(follower) => {
                    let mut states = std::pin::pin!(follower.states(closing.clone()));
                    let [mut checks, mut owners] = [LINGER, OWNER_CHECK].map(tokio::time::interval);
                    loop {
                        tokio::select! {
                            state = states.next() => match state {
                                Some(state) => self.publish(&person, Shown::of(&state)),
                                None => break,
                            },
                            _ = owners.tick() => if self.owner(&person).await.is_some_and(|now| Some(now) != owner) {
                                break;
                            },
                            _ = checks.tick() => if self.drop_unused(&person) {
                                return;
                            },
                        }
                    }
                }
                Err(error) => {
                    debug!(%error, "Cannot follow a person for the web pages");
                    let why =
                        if error.status().is_server_error() { "no connection" } else { "no such person" };
                    self.publish(&person, Shown::unknown(&person, why));
                    closing.run_until_cancelled(sleep(RETRY)).await;
                    if self.drop_unused(&person) {
                        return;
                    }
                }
            }
        }
        self.followed.lock().remove(&person);
    }

    async fn owner(&self, address: &PresentityKey) -> Option<PresentityKey> {
        Some(self.service.readers.resolve(RequestKind::Read, address).await.ok()?.main)
    }

    fn publish(&self, person: &PresentityKey, shown: Shown) {
        let update = Update::new(shown);
        let mut followed = self.followed.lock();
        let Some(entry) = followed.get_mut(person) else { return };
        if entry.newest.as_ref().is_some_and(|newest| newest.shown == update.shown) {
            return;
        }
        for (inbox, place) in entry.pages.values() {
            inbox.put(*place, update.clone());
        }
        entry.newest = Some(update);
    }

    /// Removes a person that no page has shown since the last call. Returns whether it did.
    fn drop_unused(&self, person: &PresentityKey) -> bool {
        let mut followed = self.followed.lock();
        let Some(entry) = followed.get_mut(person) else { return true };
        if !entry.pages.is_empty() {
            return false;
        }
        if std::mem::replace(&mut entry.is_idle, true) {
            followed.remove(person);
            return true;
        }
        false
    }
}

impl Update {
    pub fn new(shown: Shown) -> Arc<Update> {
        // Serialisation of this type cannot fail.
        let json = serde_json::to_vec(&shown).unwrap_or_default().into();
        Arc::new(Update { shown, json })
    }
}

impl Inbox {
    fn put(&self, place: usize, update: Arc<Update>) {
        self.unsent.lock().insert(place, update);
        self.changed.notify_one();
    }
}

impl Joined {
    /// Waits for the next change.
    pub async fn changed(&self) {
        self.inbox.changed.notified().await;
    }

    /// Returns the newest status of each person that has changed since the last call.
    pub fn take(&self) -> Updates {
        std::mem::take(&mut self.inbox.unsent.lock())
    }

    /// Returns the statuses of all people. Waits for `patience` at most; who is missing then is
    /// unknown.
    pub async fn all(&self, patience: Duration) -> Updates {
        let (mut known, deadline) = (self.take(), Instant::now() + patience);
        while known.len() < self.people.len() && timeout_at(deadline, self.changed()).await.is_ok() {
            known.extend(self.take());
        }
        for (place, person) in self.people.iter().enumerate() {
            known.entry(place).or_insert_with(|| Update::new(Shown::unknown(person, "no answer yet")));
        }
        known
    }
}

impl Drop for Joined {
    fn drop(&mut self) {
        let mut followed = self.hub.followed.lock();
        for person in &*self.people {
            if let Some(entry) = followed.get_mut(person) {
                entry.pages.remove(&self.id);
            }
        }
    }
}
