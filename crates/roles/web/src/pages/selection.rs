//! The people of a wallboard or of a table: addresses, and the entries of stored lists as groups.
//!
//! Holders of a token see what it covers, as with the API. A user sees of others what a subscription of the user would be
//! granted.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use facts::Fact;
use futures_util::{StreamExt, TryStreamExt, stream};
use notation::{ListedParty, Party};
use placement::PresentityKey;
use presence::format::resource_lists::{Entry, parse_own, parse_stored};

use super::Pages;
use super::hub::{Update, Updates};
use super::view::Shown;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::gate::Operation;
use crate::readers::{CONCURRENT, Recent, View};
use crate::rights::Rights;
use crate::throttle::RequestKind;

/// People of one page.
pub const MAX_PEOPLE: usize = 500;
/// People of one page for a user, each of whom costs a request for every change.
const MAX_WATCHED: usize = 100;
/// How long the entries of a list are kept, so that many reconnecting pages do not read them again.
pub const LIST_AGE: Duration = Duration::from_secs(30);

/// The people that a page shows.
pub struct Selection {
    pub groups: Vec<Group>,
    /// Each person once.
    pub people: Arc<[PresentityKey]>,
    /// The rights of the visitor; `None` with open reading.
    pub rights: Option<Rights>,
    /// People whom the visitor may not see.
    pub hidden: Vec<PresentityKey>,
}

/// People with a heading; those that were named singly have none.
pub struct Group {
    pub title: String,
    pub places: Vec<usize>,
}

type Entries = Option<Arc<[PresentityKey]>>;

/// The entries of addresses that are lists, and `None` for those that are not.
pub type Lists = Recent<PresentityKey, Entries>;

impl Selection {
    /// Finds the people behind addresses, of whom each may be a list. Without addresses a user gets its own lists.
    pub async fn of(pages: &Pages, caller: &Caller, addresses: &[&str]) -> Result<Selection, ApiError> {
        pages.service.count(RequestKind::Read, caller)?;
        let mut named = Groups::default();
        let mut others = Vec::new();
        for name in addresses.iter().flat_map(|address| numbers_of(address)).take(MAX_PEOPLE + 1) {
            others.push(pages.service.user_for(caller, &name)?);
        }
        if let Some(Rights::User(user)) = &caller.rights {
            let lists = pages.service.document(caller, user, Fact::OwnLists).await?.document;
            for list in parse_own(&lists).map_err(unreadable)? {
                let address = PresentityKey::restored(&list.address);
                let is_named =
                    address != *user && others.extract_if(.., |other| *other == address).count() > 0;
                if is_named || addresses.is_empty() {
                    let people = list.entries.iter().filter_map(|entry| key_of(entry, user));
                    people.for_each(|person| named.add(&address.user(), person));
                }
            }
        }
        for address in others {
            match pages.entries(caller, &address).await? {
                None => named.add("", address),
                Some(entries) => pages.add_list(caller, &mut named, &address, &entries).await?,
            }
        }
        let max = if matches!(caller.rights, Some(Rights::User(_))) { MAX_WATCHED } else { MAX_PEOPLE };
        if named.people.len() > max {
            let error = format!("these are {} people", named.people.len());
            return Err(ApiError::bad_request(error, format!("a page shows at most {max}")));
        }
        named.visible(pages, caller).await
    }

    /// Returns the user whose views the page shows; `None` for the other tokens and for open reading.
    pub fn watcher(&self) -> Option<&PresentityKey> {
        if let Some(Rights::User(user)) = &self.rights { Some(user) } else { None }
    }

    /// Returns what the visitor sees at the places of the hub's updates, and at the `further` places.
    pub async fn seen(
        &self,
        pages: &Pages,
        mut updates: Updates,
        further: impl IntoIterator<Item = usize>,
    ) -> Result<Updates, ApiError> {
        for (place, update) in &mut updates {
            // The state names its owner, who may have changed since the page was opened.
            let owner = PresentityKey::restored(&update.shown.who);
            if self.rights.as_ref().is_some_and(|rights| !rights.cover(&owner)) {
                *update = shown(&self.people[*place], View::Rejected);
            }
        }
        let Some(user) = self.watcher() else { return Ok(updates) };
        let mut places: Vec<_> = updates.keys().copied().chain(further).collect();
        places.retain(|place| self.people[*place] != *user);
        places.sort_unstable();
        places.dedup();
        let others = places.iter().map(|place| self.people[*place].clone()).collect();
        for (place, view) in places.into_iter().zip(pages.service.readers.views(user, others).await?) {
            updates.insert(place, shown(&self.people[place], view));
        }
        Ok(updates)
    }

    /// Returns whether a user may see a person who was hidden when the page was opened.
    pub async fn has_grown(&self, pages: &Pages) -> bool {
        let Some(user) = self.watcher() else { return false };
        let views = pages.service.readers.views(user, self.hidden.clone()).await;
        views.is_ok_and(|views| views.iter().any(|view| !matches!(view, View::Rejected)))
    }
}

/// Returns the numbers of a range, as far as a page may have them. Any other text is one name.
fn numbers_of(text: &str) -> Vec<String> {
    match notation::parties(text).as_deref() {
        Ok([ListedParty { party: Party::Range(range), .. }]) => {
            range.numbers().take(MAX_PEOPLE + 1).collect()
        }
        _ => vec![text.to_owned()],
    }
}

/// Shows a view under the address that the page has, which may be a further address of the person.
fn shown(person: &PresentityKey, view: View) -> Arc<Update> {
    Update::new(match view {
        View::Active(state) => Shown { who: person.to_string(), ..Shown::of(&state) },
        View::Pending => Shown::unknown(person, "not allowed yet"),
        View::Rejected => Shown::unknown(person, "not visible"),
    })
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
    async fn visible(self, pages: &Pages, caller: &Caller) -> Result<Selection, ApiError> {
        let visible: Vec<bool> = match &caller.rights {
            Some(Rights::User(user)) => {
                let views = pages.service.readers.views(user, self.people.clone()).await?;
                let people = self.people.iter().zip(views);
                people.map(|(person, view)| person == user || !matches!(view, View::Rejected)).collect()
            }
            _ => {
                let checked =
                    self.people.clone().into_iter().map(async |person: PresentityKey| {
                        match pages.service.authorize(Operation::Read, caller, &person).await {
                            Err(failure) if failure.status().is_server_error() => Err(failure),
                            checked => Ok(checked.is_ok()),
                        }
                    });
                stream::iter(checked).buffered(CONCURRENT).try_collect().await?
            }
        };
        let (mut people, mut hidden, mut places) = (Vec::new(), Vec::new(), Vec::new());
        for (person, is_visible) in self.people.into_iter().zip(visible) {
            places.push(is_visible.then_some(people.len()));
            if is_visible { people.push(person) } else { hidden.push(person) }
        }
        let groups = self.groups.into_iter().map(|Group { title, places: members }| Group {
            title,
            places: members.into_iter().filter_map(|place| places[place]).collect(),
        });
        let groups = groups.filter(|group| !group.places.is_empty()).collect();
        Ok(Selection { groups, people: people.into(), rights: caller.rights.clone(), hidden })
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
        let read = async {
            self.service.count(RequestKind::Read, caller)?;
            let document = self.service.stored_document(address, Fact::List).await?.document;
            let entries = parse_stored(&document).map_err(unreadable)?;
            let entries: Arc<[_]> = entries.iter().filter_map(|entry| key_of(entry, address)).collect();
            Ok(Some(entries).filter(|entries| !entries.is_empty()))
        };
        self.lists.get(RequestKind::Read, address, read).await
    }
}

/// Returns the address of an entry. A telephone number is in the domain of the list.
pub fn key_of(entry: &Entry, list: &PresentityKey) -> Option<PresentityKey> {
    let stored_key = || entry.uri.contains('@').then(|| PresentityKey::restored(&entry.uri));
    PresentityKey::of_uri_in(&entry.uri, list.domain()).or_else(stored_key)
}

pub fn unreadable(error: impl std::fmt::Display) -> ApiError {
    ApiError::new(StatusCode::CONFLICT, format!("the stored list cannot be read ({error})"), "store it again")
}
