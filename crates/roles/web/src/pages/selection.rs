//! The people of a wallboard or of a table: addresses, and the entries of stored lists as groups.
//!
//! The board decides whom the visitor sees.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use facts::Fact;
use futures_util::{StreamExt, stream};
use notation::{BadInput, Doubt, ListedParty, Party};
use placement::PresentityKey;
use presence::format::resource_lists::{Entry, parse_own, parse_stored};
use proto::{op, v1};

use super::Pages;
use super::board::Board;
use crate::api::input::accounts;
use crate::api::policy::read_entries;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::readers::{CONCURRENT, Recent};
use crate::rights::Rights;
use crate::throttle::RequestKind;

/// People of one page.
pub const MAX_PEOPLE: usize = 500;
/// How long the entries of a list are kept, so that many reconnecting pages do not read them again.
pub const LIST_AGE: Duration = Duration::from_secs(30);

/// The people that a page shows.
pub struct Selection {
    pub groups: Vec<Group>,
    /// Each visible person once.
    pub people: Arc<[PresentityKey]>,
    /// People whom the visitor may not see.
    pub hidden: Vec<PresentityKey>,
    /// Those of the addresses that are lists.
    pub lists: Vec<PresentityKey>,
    pub board: Board,
}

/// People with a heading; those that were named singly have none.
pub struct Group {
    pub title: String,
    /// On the board.
    pub places: Vec<usize>,
}

type Entries = Option<Arc<[PresentityKey]>>;
type EntriesByList = HashMap<PresentityKey, Arc<[PresentityKey]>>;

/// The entries of addresses that are lists, and `None` for those that are not.
pub type Lists = Recent<PresentityKey, Entries>;

impl Selection {
    /// Finds the people behind addresses, of whom each may be a list. Without addresses a user gets its own lists.
    /// Refuses a text that is neither a list nor one person, such as a pattern or a domain.
    pub async fn of(pages: &Pages, caller: &Caller, addresses: &[&str]) -> Result<Selection, ApiError> {
        // A page that is loaded shows the newest entries.
        let named = addresses.iter().filter_map(|text| pages.service.user_for(caller, text).ok());
        named.for_each(|list| pages.lists.forget(&list));
        let selection = Selection::of_stream(pages, caller, addresses).await?;
        let (mut doubts, own) = (Vec::new(), pages.service.user_for(caller, "anybody")?);
        for text in addresses.iter().filter(|text| !text.contains('@') || text.starts_with("*@")) {
            let is_list =
                pages.service.user_for(caller, text).is_ok_and(|key| selection.lists.contains(&key));
            if !is_list && people::is_list_name(text) {
                let refusal = BadInput::new(text, "has no people", "name a department of the directory");
                doubts.push(Doubt { user: pages.service.user_for(caller, text)?, refusal, is_likely: true });
            } else if !is_list {
                doubts.extend(read_entries(&[(*text).to_owned()], own.domain())?.1);
            }
        }
        doubts.retain(|doubt| doubt.is_likely);
        accounts::settle(&pages.service, own.domain(), doubts).await?;
        Ok(selection)
    }

    /// The same without that refusal, which depends on billing: the stream of an open page continues while billing is down.
    pub async fn of_stream(
        pages: &Pages,
        caller: &Caller,
        addresses: &[&str],
    ) -> Result<Selection, ApiError> {
        pages.service.count(RequestKind::Read, caller)?;
        let mut named = Groups::default();
        let (mut others, mut lists) = (Vec::new(), Vec::new());
        for name in addresses.iter().flat_map(|address| numbers_of(address)).take(MAX_PEOPLE + 1) {
            others.push(pages.service.user_for(caller, &name)?);
        }
        if let Some(user) = caller.own_address() {
            let own_lists = pages.service.document(caller, user, Fact::OwnLists).await?.document;
            for list in parse_own(&own_lists).map_err(unreadable)? {
                let address = PresentityKey::restored(&list.address);
                let is_named =
                    address != *user && others.extract_if(.., |other| *other == address).count() > 0;
                if is_named || addresses.is_empty() {
                    let people = list.entries.iter().filter_map(|entry| key_of(entry, user));
                    people.for_each(|person| named.add(&address.user(), person));
                    lists.push(address);
                }
            }
        }
        let mut stored = EntriesByList::new();
        for (entries, address) in pages.entries_of_each(caller, others.clone()).await {
            stored.extend(entries?.map(|entries| (address, entries)));
        }
        pages.add_inner_lists(caller, &mut stored).await?;
        for address in others {
            match stored.get(&address) {
                None => named.add("", address),
                Some(entries) => {
                    named.add_list(&address, entries, &stored);
                    lists.push(address);
                }
            }
        }
        if named.people.len() > MAX_PEOPLE {
            return Err(too_many());
        }
        let Groups { mut groups, people, .. } = named;
        let board = Board::open(pages, caller, people.as_slice().into()).await?;
        // The lists of the directory also have the people to whom billing gives another tenant than to the reader.
        let is_of_directory = |group: &&Group| people::is_list_name(&group.title);
        let unnamed = groups.iter().filter(is_of_directory).filter(|_| caller.reader().is_some());
        let unnamed: HashSet<_> = unnamed.flat_map(|group| group.places.clone()).collect();
        groups.iter_mut().for_each(|group| group.places.retain(|place| !board.hidden.contains(place)));
        groups.retain(|group| !group.places.is_empty());
        let hidden = board
            .hidden
            .iter()
            .filter(|place| !unnamed.contains(place))
            .map(|place| people[*place].clone())
            .collect();
        let visible = people.into_iter().enumerate().filter(|(place, _)| !board.hidden.contains(place));
        Ok(Selection { groups, people: visible.map(|(_, person)| person).collect(), hidden, lists, board })
    }
}

fn too_many() -> ApiError {
    let error = format!("these are more people than the {MAX_PEOPLE} that a page shows at most");
    ApiError::bad_request(error, "name fewer people, or use the reception page, which has all of them")
}

/// Returns the numbers of a range, as far as a page may have them, and a number without its spaces. Any other text is one name.
fn numbers_of(text: &str) -> Vec<String> {
    match notation::parties(text).as_deref() {
        Ok([ListedParty { party: Party::Range(range), .. }]) => {
            range.numbers().take(MAX_PEOPLE + 1).collect()
        }
        Ok([ListedParty { party: Party::Number(number), .. }]) if text.contains(' ') => vec![number.clone()],
        _ => vec![text.to_owned()],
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

    /// Adds the entries of a list. Those that are lists themselves become groups of their own.
    fn add_list(&mut self, list: &PresentityKey, entries: &[PresentityKey], lists: &EntriesByList) {
        let (mut open, mut met) = (vec![(list, entries.iter())], HashSet::from([list]));
        while let Some((outer, rest)) = open.last_mut() {
            match rest.next().map(|entry| (entry, lists.get(entry))) {
                None => _ = open.pop(),
                Some((inner, Some(entries))) => {
                    open.extend(met.insert(inner).then(|| (inner, entries.iter())))
                }
                Some((person, None)) => self.add(&outer.user(), person.clone()),
            }
        }
    }
}

impl Pages {
    /// Adds all lists within these lists. Each level is read together, because the managers may be at another site.
    async fn add_inner_lists(&self, caller: &Caller, lists: &mut EntriesByList) -> Result<(), ApiError> {
        let mut level: Vec<_> = lists.values().flat_map(|entries| entries.iter().cloned()).collect();
        let mut met: HashSet<_> = lists.keys().cloned().collect();
        while !level.is_empty() {
            level.retain(|entry| met.insert(entry.clone()));
            if met.len() - lists.len() > MAX_PEOPLE {
                return Err(too_many());
            }
            for (inner, entry) in self.entries_of_each(caller, std::mem::take(&mut level)).await {
                match inner {
                    Ok(Some(entries)) => {
                        level.extend_from_slice(&entries);
                        lists.insert(entry, entries);
                    }
                    Ok(None) => {}
                    // The managers serve other domains.
                    Err(refused) if refused.status() == StatusCode::BAD_REQUEST => {}
                    Err(failed) => return Err(failed),
                }
            }
        }
        Ok(())
    }

    /// Returns [`Self::entries`] for each address. Of many addresses only the lists are read: the managers may be at another site.
    async fn entries_of_each(
        &self,
        caller: &Caller,
        addresses: Vec<PresentityKey>,
    ) -> Vec<(Result<Entries, ApiError>, PresentityKey)> {
        let stored = if addresses.len() > CONCURRENT { self.stored_lists(&addresses).await } else { None };
        let may_be_list = |address: &PresentityKey| {
            people::is_list_name(&address.user())
                || stored.as_ref().is_none_or(|lists| lists.contains(address.as_str()))
        };
        let read = async |address: PresentityKey| match may_be_list(&address) {
            true => (self.entries(caller, &address).await, address),
            false => (Ok(None), address),
        };
        stream::iter(addresses.into_iter().map(read)).buffered(CONCURRENT).collect().await
    }

    /// Returns the stored lists in the domains of these addresses; `None` if the call fails.
    async fn stored_lists(&self, addresses: &[PresentityKey]) -> Option<HashSet<String>> {
        let domains: BTreeSet<_> = addresses.iter().map(PresentityKey::domain).collect();
        let rights = v1::ConnectorRights {
            is_operator: false,
            domains: domains.into_iter().map(str::to_owned).collect(),
        };
        let found = self.service.managers.read::<op::FindLists>(rights);
        Some(found.await.ok()?.addresses.into_iter().collect())
    }

    /// Returns the entries of a list; `None` if the address is no list, or one that the caller may not read. Users, reception and
    /// screens may read the lists of their domain, as phones do.
    async fn entries(&self, caller: &Caller, address: &PresentityKey) -> Result<Entries, ApiError> {
        let may_read = match &caller.rights {
            Some(Rights::User(user)) => user.domain() == address.domain(),
            Some(rights @ (Rights::Reception(_) | Rights::Screen(_))) => rights.has_domain(address.domain()),
            Some(rights) => rights.cover(address),
            None => false,
        };
        if !may_read {
            return Ok(None);
        }
        let read = async {
            self.service.count(RequestKind::Read, caller)?;
            let document = match self.service.stored_document(address, Fact::List).await {
                // The manager names the limit of lists, which is higher than that of pages.
                Err(error)
                    if error.status() == StatusCode::CONFLICT && people::is_list_name(&address.user()) =>
                {
                    return Err(too_many());
                }
                stored => stored?.document,
            };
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
