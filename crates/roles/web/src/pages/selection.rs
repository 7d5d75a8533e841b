//! The people of a wallboard or of a table: addresses, and the entries of stored lists as groups.
//!
//! Holders of a token see what it covers, as with the API. Users who logged in with their account see others only as
//! far as their phones do as watchers: while an active subscription exists, because billing decides about those, and
//! as the rules of the other person permit.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use placement::PresentityKey;
use presence::document_summary::summarize;
use presence::status::Status;
use proto::v1;
use tokio::time::Instant;

use super::Pages;
use super::hub::Update;
use super::view::Shown;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::rights::Rights;
use crate::throttle::RequestKind;

/// People of one page.
pub const MAX_PEOPLE: usize = 500;
/// People of one page for a user, each of whom costs a request for every change.
const MAX_WATCHED: usize = 100;
/// Requests to managers at the same time, for one page.
const CONCURRENT: usize = 16;
/// The name of a stored list, and of the lists that users made with their phones; see `Presence.GetDocument`.
pub const LIST: &str = "list";
const OWN_LISTS: &str = "own-lists";
/// How long the entries of a list are kept, so that many reconnecting pages do not read them again.
const LIST_AGE: Duration = Duration::from_secs(30);
const MAX_LISTS: usize = 10_000;

/// The people that a page shows.
pub struct Selection {
    pub groups: Vec<Group>,
    /// Each person once.
    pub people: Arc<[PresentityKey]>,
    pub viewer: Viewer,
    /// People whom the visitor may not see.
    pub hidden: Vec<PresentityKey>,
}

/// People with a heading; those that were named singly have none.
pub struct Group {
    pub title: String,
    pub places: Vec<usize>,
}

/// As whom the visitor sees the people.
#[derive(Clone)]
pub enum Viewer {
    Token,
    Watcher(PresentityKey),
}

type Entries = Option<Arc<[PresentityKey]>>;

/// The entries of addresses that are lists, and `None` for those that are not.
#[derive(Default)]
pub struct Lists(Mutex<HashMap<PresentityKey, (Instant, Entries)>>);

impl Selection {
    /// Finds the people behind addresses, of whom each may be a list. Without addresses a user gets its own lists.
    pub async fn of(pages: &Pages, caller: &Caller, addresses: &[&str]) -> Result<Selection, ApiError> {
        pages.service.count(RequestKind::Read, caller)?;
        let viewer = match &caller.rights {
            Some(Rights::User(user)) => Viewer::Watcher(user.clone()),
            _ => Viewer::Token,
        };
        let mut named = Groups::default();
        match &viewer {
            Viewer::Watcher(user) if addresses.is_empty() => {
                let lists = pages.service.document(caller, user, OWN_LISTS).await?.document;
                for list in String::from_utf8_lossy(&lists).lines() {
                    let mut keys = list.split_whitespace().map(PresentityKey::restored);
                    let title = keys.next().map_or_else(String::new, |list| list.user().into_owned());
                    keys.for_each(|person| named.add(&title, person));
                }
            }
            _ => {
                for address in addresses {
                    let address = pages.service.user(address)?;
                    match pages.entries(caller, &address).await? {
                        None => named.add("", address),
                        Some(entries) => pages.add_list(caller, &mut named, &address, &entries).await?,
                    }
                }
            }
        }
        let most = if matches!(viewer, Viewer::Token) { MAX_PEOPLE } else { MAX_WATCHED };
        if named.people.len() > most {
            let error = format!("these are {} people", named.people.len());
            return Err(ApiError::bad_request(error, format!("a page shows at most {most}")));
        }
        Ok(named.visible(pages, caller, viewer).await)
    }

    /// Returns all people but the visitor, for [`Self::seen`].
    pub fn others(&self) -> Vec<(usize, Arc<Update>)> {
        let is_other = |person: &PresentityKey| match &self.viewer {
            Viewer::Watcher(user) => user != person,
            Viewer::Token => true,
        };
        let others = self.people.iter().enumerate().filter(|(_, person)| is_other(person));
        others.map(|(place, person)| (place, Arc::new(Update::new(Shown::unknown(person, ""))))).collect()
    }

    /// Replaces the updates by what the visitor sees of the people at these places.
    pub async fn seen(&self, pages: &Pages, updates: Vec<(usize, Arc<Update>)>) -> Vec<(usize, Arc<Update>)> {
        let Viewer::Watcher(user) = &self.viewer else { return updates };
        let seen = updates.into_iter().map(async |(place, update)| {
            let person = &self.people[place];
            if person == user {
                return (place, update);
            }
            let shown = seen_by(pages, user, person).await;
            (place, Arc::new(Update::new(shown.unwrap_or_else(|| Shown::unknown(person, "not visible")))))
        });
        stream::iter(seen).buffered(CONCURRENT).collect().await
    }
}

/// The groups of a page while they are collected.
#[derive(Default)]
struct Groups {
    groups: Vec<Group>,
    people: Vec<PresentityKey>,
    places: HashMap<PresentityKey, usize>,
}

impl Groups {
    fn add(&mut self, title: &str, person: PresentityKey) {
        let place = *self.places.entry(person).or_insert_with_key(|person| {
            self.people.push(person.clone());
            self.people.len() - 1
        });
        match self.groups.iter_mut().find(|group| group.title == title) {
            Some(group) if group.places.contains(&place) => {}
            Some(group) => group.places.push(place),
            None => self.groups.push(Group { title: title.to_owned(), places: vec![place] }),
        }
    }

    /// Removes the people whom the visitor may not see.
    async fn visible(self, pages: &Pages, caller: &Caller, viewer: Viewer) -> Selection {
        let is_visible = async |person: PresentityKey| {
            let is_visible = match &viewer {
                Viewer::Token => pages.service.access.may_read(caller, &person).is_ok(),
                Viewer::Watcher(user) => *user == person || seen_by(pages, user, &person).await.is_some(),
            };
            (person, is_visible)
        };
        let checked = stream::iter(self.people.into_iter().map(is_visible)).buffered(CONCURRENT);
        let (mut people, mut hidden, mut places) = (Vec::new(), Vec::new(), Vec::new());
        for (person, is_visible) in checked.collect::<Vec<_>>().await {
            places.push(is_visible.then_some(people.len()));
            if is_visible { people.push(person) } else { hidden.push(person) }
        }
        let groups = self.groups.into_iter().map(|Group { title, places: members }| Group {
            title,
            places: members.into_iter().filter_map(|place| places[place]).collect(),
        });
        let groups = groups.filter(|group| !group.places.is_empty()).collect();
        Selection { groups, people: people.into(), viewer, hidden }
    }
}

impl Pages {
    /// Adds the entries of a list. Those that are lists themselves become groups of their own.
    async fn add_list(
        &self,
        caller: &Caller,
        named: &mut Groups,
        list: &PresentityKey,
        entries: &[PresentityKey],
    ) -> Result<(), ApiError> {
        let entries = entries.iter().take(MAX_PEOPLE + 1).cloned();
        let looked_up = entries.map(async |entry: PresentityKey| (self.entries(caller, &entry).await, entry));
        let looked_up: Vec<_> = stream::iter(looked_up).buffered(CONCURRENT).collect().await;
        for (inner, entry) in looked_up {
            match inner {
                Ok(Some(people)) => people.iter().for_each(|person| named.add(&entry.user(), person.clone())),
                Ok(None) => named.add(&list.user(), entry),
                // The managers serve other domains.
                Err(refused) if refused.status() == StatusCode::BAD_REQUEST => named.add(&list.user(), entry),
                Err(failed) => return Err(failed),
            }
        }
        Ok(())
    }

    /// Returns the entries of a list; `None` if the address is no list, or one that the caller may not read. Users may read the lists
    /// of their domain, as with their phones.
    async fn entries(&self, caller: &Caller, address: &PresentityKey) -> Result<Entries, ApiError> {
        let may_read = match &caller.rights {
            Some(Rights::User(user)) => user.domain() == address.domain(),
            Some(rights) => rights.cover(address),
            None => false,
        };
        if !may_read {
            return Ok(None);
        }
        if let Some(entries) = self.lists.get(address) {
            return Ok(entries);
        }
        self.service.count(RequestKind::Read, caller)?;
        let document = self.service.stored_document(address, LIST).await?.document;
        let entries = String::from_utf8_lossy(&document);
        let entries: Arc<[_]> = entries.split_whitespace().map(PresentityKey::restored).collect();
        let entries = Some(entries).filter(|entries| !entries.is_empty());
        self.lists.set(address, entries.clone());
        Ok(entries)
    }
}

impl Lists {
    fn get(&self, address: &PresentityKey) -> Option<Entries> {
        let lists = self.0.lock();
        let held = lists.get(address).filter(|(at, _)| at.elapsed() < LIST_AGE);
        held.map(|(_, entries)| entries.clone())
    }

    fn set(&self, address: &PresentityKey, entries: Entries) {
        let mut lists = self.0.lock();
        if lists.len() >= MAX_LISTS {
            lists.retain(|_, (at, _)| at.elapsed() < LIST_AGE);
        }
        if lists.len() < MAX_LISTS {
            lists.insert(address.clone(), (Instant::now(), entries));
        }
    }

    /// Forgets a list that this instance has changed.
    pub fn forget(&self, address: &PresentityKey) {
        self.0.lock().remove(address);
    }
}

/// Returns what the phones of `user` see of a person; `None` without an active subscription.
async fn seen_by(pages: &Pages, user: &PresentityKey, person: &PresentityKey) -> Option<Shown> {
    let request = v1::ExplainRequest { watcher: user.uri(), presentity: person.uri(), event: String::new() };
    let found =
        pages.service.managers.read(async |manager| manager.presence().explain(request.clone()).await);
    let found = found.await.ok()?;
    if !found.subscriptions.iter().any(|held| held.state == "active") {
        return None;
    }
    let status = Status::parse(&found.status).unwrap_or(Status::Unreachable);
    let note = summarize(&found.document).note;
    Some(Shown::new(person.to_string(), status, note.as_deref().into_iter()))
}
