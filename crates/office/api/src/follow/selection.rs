//! The people behind what a client names: addresses, ranges of numbers, lists, departments, and the names of people.
//!
//! The board decides whom the caller sees.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use document_kinds::DocumentKind;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use notation::{BadInput, ListedParty, Party};
use placement::PresentityKey;
use presence::format::resource_lists::{ResourceEntry, parse_own, parse_stored};
use presence::position::Position;
use proto::{op, v1};
use tokio::time::timeout;

use super::board::{SeenPerson, StatusBoard};
use crate::clients::caller::Caller;
use crate::clients::rights::Rights;
use crate::clients::throttle::RequestKind;
use crate::error::{ApiError, ApiResult};
use crate::managers::readers::CONCURRENT;
use crate::metrics;
use crate::service::ApiService;

/// For a lookup that can only refuse a request. A board does not wait for billing or for a majority that is down.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Finds at most `max` people for one caller.
pub struct PeopleSelector<'a> {
    pub service: &'a ApiService,
    pub caller: &'a Caller,
    pub max: usize,
}

#[derive(Default)]
pub struct SelectedPeople {
    /// Each person once.
    pub people: Vec<PresentityKey>,
    pub sections: Vec<BoardSection>,
    /// Those of the named addresses that are lists.
    pub lists: Vec<PresentityKey>,
    named: Vec<PresentityKey>,
    places: HashMap<PresentityKey, usize>,
    /// The addresses about which no manager could say whether they are lists.
    unread: Vec<PresentityKey>,
    /// The lists that were read, also those within other lists.
    expanded: HashSet<PresentityKey>,
}

/// People with a heading; those that were named singly have none.
pub struct BoardSection {
    pub title: String,
    pub places: Vec<usize>,
}

/// What becomes of a well-formed word that means no person, or several people.
#[derive(Clone, Copy, PartialEq)]
pub enum IfUnknown {
    Refuse,
    /// The word counts as an address, so that an unattended screen keeps its tiles when the directory changes.
    Show,
}

type Entries = Arc<[PresentityKey]>;

impl PeopleSelector<'_> {
    /// Counts a request, and finds the people behind its texts with the newest entries of its lists. Without texts a user gets its own
    /// lists. Refuses a text that means no person, such as a pattern or a domain.
    pub async fn select(&self, texts: &[&str], if_unknown: IfUnknown) -> ApiResult<SelectedPeople> {
        for list in texts.iter().filter_map(|text| self.service.addresses.user_for(self.caller, text).ok()) {
            self.service.streams.lists.forget(&list);
        }
        let (selected, refusal) = self.interpret(texts, if_unknown).await?;
        refusal.map_or(Ok(selected), Err)
    }

    /// The same without that refusal, which depends on billing: the stream of an open page continues while billing is down.
    pub async fn select_again(&self, texts: &[&str]) -> ApiResult<SelectedPeople> {
        Ok(self.interpret(texts, IfUnknown::Show).await?.0)
    }

    /// Returns whether a selection has a list, or names an address that has become a list. Counts no request of the caller.
    pub async fn has_lists(&self, selected: &SelectedPeople) -> bool {
        if selected.named.is_empty() || !selected.lists.is_empty() || !selected.unread.is_empty() {
            return true;
        }
        let stored = stored_lists(self.service, &selected.named).await.unwrap_or_default();
        selected
            .named
            .iter()
            .any(|address| stored.contains(address.as_str()) || catalogue::is_list_name(&address.user()))
    }

    /// Reads the lists of a selection again. A list that is gone has no people. Fails while a list cannot be read, so that a stream
    /// keeps the people of that list.
    pub async fn renew(&self, former: &SelectedPeople) -> ApiResult<SelectedPeople> {
        let selected = self.collect(former.named.clone(), &former.lists).await?;
        if selected.unread.iter().any(|address| former.expanded.contains(address)) {
            return Err(lists_unavailable());
        }
        Ok(selected)
    }

    /// Refuses a named list that was not replaced by its people, and so would appear as a person who is offline.
    pub async fn check_lists(&self, selected: &SelectedPeople, board: &StatusBoard) -> ApiResult<()> {
        let is_shown = |address: &&PresentityKey| {
            selected
                .places
                .get(*address)
                .is_some_and(|place| matches!(board.seen[*place], SeenPerson::Visible(..)))
        };
        let shown: Vec<_> = selected.named.iter().filter(is_shown).cloned().collect();
        let closed: Vec<_> = shown.iter().filter(|address| !self.may_look_up(address)).cloned().collect();
        let mut closed_lists = HashSet::new();
        if !closed.is_empty() && !self.caller.sees_only_itself() {
            closed_lists = stored_lists(self.service, &closed).await.unwrap_or_default();
        }
        for address in &shown {
            let is_list = catalogue::is_list_name(&address.user()) || closed_lists.contains(address.as_str());
            if !is_list || self.service.readers.resolve(RequestKind::Read, address).await?.is_account {
                continue;
            }
            if closed.contains(address) {
                let error = reasons::foreign_list(&address);
                return Err(ApiError::forbidden(error, reasons::own_list()));
            }
            let hint = reasons::name_foreign_department();
            return Err(ApiError::bad_request(reasons::no_people().about(&address), hint));
        }
        Ok(())
    }

    /// Also returns the refusal of the first text that means no person.
    async fn interpret(
        &self,
        texts: &[&str],
        if_unknown: IfUnknown,
    ) -> ApiResult<(SelectedPeople, Option<ApiError>)> {
        self.service.gate.count(RequestKind::Read, self.caller)?;
        let names: Vec<_> =
            texts.iter().flat_map(|text| numbers_of(text, self.max + 1)).take(self.max + 1).collect();
        if names.len() > self.max {
            return Err(self.too_many());
        }
        let mut addresses = names
            .iter()
            .map(|name| self.service.addresses.user_for(self.caller, name))
            .collect::<Result<Vec<_>, _>>()?;
        let selected = self.collect(addresses.clone(), &[]).await?;

        let is_word =
            |index: &usize| !is_address(&names[*index]) && !selected.lists.contains(&addresses[*index]);
        let mut words: Vec<_> = (0..names.len()).filter(is_word).collect();
        // The users of accounts seldom have capitals or spaces, so these words get the limited lookups first.
        words.sort_by_key(|index| {
            names[*index].chars().all(|letter| letter.is_lowercase() || letter.is_numeric())
        });
        // A word that is refused without a lookup goes before all others.
        words.sort_by_cached_key(|index| check_form(&names[*index], &addresses[*index]).is_ok());
        let unchecked = words.split_off(words.len().min(self.service.limits().name_lookups));
        ::metrics::counter!(metrics::UNCHECKED_NAMES).increment(unchecked.len() as u64);
        let mut refusal =
            unchecked.iter().find_map(|index| check_form(&names[*index], &addresses[*index]).err());
        let meanings =
            join_all(words.iter().map(|index| self.meaning(&names[*index], &addresses[*index], if_unknown)))
                .await;
        for (index, meaning) in words.into_iter().zip(meanings) {
            match meaning {
                Ok(meant) => addresses[index] = meant,
                Err(error) => refusal = refusal.or(Some(error)),
            }
        }
        if addresses == selected.named {
            return Ok((selected, refusal));
        }
        match self.collect(addresses, &[]).await {
            // The words mean departments with too many people.
            Err(error) if if_unknown == IfUnknown::Show && error.status() == StatusCode::BAD_REQUEST => {
                Ok((selected, refusal))
            }
            meant => Ok((meant?, refusal)),
        }
    }

    /// Returns the address that a word means: an account, else the list of a department, else a person with that name, else an
    /// address without an account. `literal` has the word as its user, and is no list.
    async fn meaning(
        &self,
        word: &str,
        literal: &PresentityKey,
        if_unknown: IfUnknown,
    ) -> ApiResult<PresentityKey> {
        let PeopleSelector { service, caller, .. } = self;
        let billing = timeout(LOOKUP_TIMEOUT, service.readers.resolve(RequestKind::Read, literal)).await;
        let billing = billing.ok().and_then(Result::ok);
        if billing.as_ref().is_some_and(|user| user.is_account) {
            return Ok(literal.clone());
        }
        if caller.sees_only_itself() && catalogue::is_list_name(word) {
            // The board refuses the address with 403.
            return Ok(literal.clone());
        }
        let slug = catalogue::slug(word);
        if caller.rights.is_some() && !slug.is_empty() {
            let request =
                v1::FindPeopleRequest { addresses: vec![literal.to_string()], ..Default::default() };
            if self.finds_anybody(request).await {
                return Ok(literal.clone());
            }
            let request = v1::FindPeopleRequest { department: slug.clone(), ..Default::default() };
            if self.finds_anybody(request).await {
                return service.addresses.presentity(&catalogue::list_address(&slug, literal.domain()));
            }
            match service.people.find_name(caller, word).await {
                Ok(person) if person != *literal => return Ok(person),
                Err(ambiguous)
                    if if_unknown == IfUnknown::Refuse && ambiguous.status() == StatusCode::BAD_REQUEST =>
                {
                    return Err(ambiguous);
                }
                _ => {}
            }
        }
        check_form(word, literal)?;
        // The word may be a list that this caller cannot read. The board refuses every address of another user.
        if caller.sees_only_itself() {
            return Ok(literal.clone());
        }
        // Parking slots, queues and night switches have no accounts, but they have a digit or a state.
        let is_unknown = billing.is_some_and(|user| user.is_denied);
        if if_unknown == IfUnknown::Refuse
            && is_unknown
            && !word.contains(char::is_numeric)
            && !self.may_have_state(literal).await
        {
            return Err(unknown_name(word, literal));
        }
        Ok(literal.clone())
    }

    /// Returns whether a text is the name of a department or of a person in the directory.
    pub async fn is_known(&self, text: &str) -> bool {
        let request = v1::FindPeopleRequest { department: text.to_owned(), ..Default::default() };
        if self.finds_anybody(request).await {
            return true;
        }
        let Ok(address) = self.service.people.find_name(self.caller, text).await else { return false };
        let request = v1::FindPeopleRequest { addresses: vec![address.to_string()], ..Default::default() };
        self.finds_anybody(request).await
    }

    async fn finds_anybody(&self, request: v1::FindPeopleRequest) -> bool {
        let request = v1::FindPeopleRequest { limit: 1, ..request };
        self.service.people.find(self.caller, request).await.is_ok_and(|found| !found.people.is_empty())
    }

    async fn may_have_state(&self, address: &PresentityKey) -> bool {
        let request = v1::GetRequest { presentity: address.uri(), consistent: false };
        let state = self.service.managers.read::<op::Get>(request).await;
        !state.is_ok_and(|state| Position::parse(&state.position) == Some(Position::default()))
    }

    /// Replaces the lists among the addresses by their people.
    async fn collect(
        &self,
        mut addresses: Vec<PresentityKey>,
        known_lists: &[PresentityKey],
    ) -> ApiResult<SelectedPeople> {
        let mut selected = SelectedPeople { named: addresses.clone(), ..SelectedPeople::default() };
        self.add_own_lists(&mut selected).await?;
        addresses.retain(|address| {
            self.caller.own_address() == Some(address) || !selected.lists.contains(address)
        });
        let lists = self.read_lists(&addresses, &mut selected.unread).await?;
        for address in addresses {
            let is_gone = known_lists.contains(&address) && !selected.unread.contains(&address);
            if lists.contains_key(&address) || is_gone {
                selected.add_list(&address, &lists);
                selected.lists.push(address);
            } else {
                selected.add("", address);
            }
        }
        if selected.people.len() > self.max {
            return Err(self.too_many());
        }
        selected.expanded = lists.into_keys().collect();
        Ok(selected)
    }

    /// Adds the named lists that the user's clients have stored; all of them if nothing is named.
    async fn add_own_lists(&self, selected: &mut SelectedPeople) -> ApiResult<()> {
        let Some(user) = self.caller.own_address() else { return Ok(()) };
        let stored = self.service.documents.get(self.caller, user, DocumentKind::OwnLists).await?.document;
        for list in parse_own(&stored).map_err(unreadable)? {
            let address = PresentityKey::restored(&list.address);
            let is_named = address != *user && selected.named.contains(&address);
            if is_named || selected.named.is_empty() {
                for person in list.entries.iter().filter_map(|entry| key_of(entry, user)) {
                    selected.add(&address.user(), person);
                }
                selected.lists.push(address);
            }
        }
        Ok(())
    }

    /// Returns the lists among these addresses, and all lists within them. Each level is read together, because the managers may be at
    /// another site.
    async fn read_lists(
        &self,
        named: &[PresentityKey],
        unread: &mut Vec<PresentityKey>,
    ) -> ApiResult<HashMap<PresentityKey, Entries>> {
        let mut lists = HashMap::new();
        let mut met = HashSet::new();
        let mut level = named.to_vec();
        while !level.is_empty() {
            level.retain(|address| met.insert(address.clone()));
            if met.len() - lists.len() > self.max {
                return Err(self.too_many());
            }
            let candidates = self.possible_lists(std::mem::take(&mut level)).await;
            let read = async |address: PresentityKey| (self.entries(&address).await, address);
            let answers: Vec<_> =
                stream::iter(candidates.into_iter().map(read)).buffered(CONCURRENT).collect().await;
            for (entries, address) in answers {
                match entries {
                    Ok(None) => {}
                    Ok(Some(entries)) => {
                        level.extend_from_slice(&entries);
                        lists.insert(address, entries);
                    }
                    // The manager names the limit of lists.
                    Err(error)
                        if error.status() == StatusCode::CONFLICT
                            && catalogue::is_list_name(&address.user()) =>
                    {
                        return Err(self.too_many());
                    }
                    // The managers serve other domains.
                    Err(error) if error.status() == StatusCode::BAD_REQUEST && !named.contains(&address) => {}
                    Err(error)
                        if error.status() == StatusCode::SERVICE_UNAVAILABLE
                            && self.service.managers.any_serving() =>
                    {
                        unread.push(address)
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(lists)
    }

    /// Returns the addresses that may be lists for this caller. For many addresses one call asks the index of the managers.
    async fn possible_lists(&self, mut addresses: Vec<PresentityKey>) -> Vec<PresentityKey> {
        addresses.retain(|address| self.may_look_up(address));
        if addresses.len() <= CONCURRENT {
            return addresses;
        }
        if let Some(stored) = stored_lists(self.service, &addresses).await {
            addresses.retain(|address| {
                stored.contains(address.as_str()) || catalogue::is_list_name(&address.user())
            });
        }
        addresses
    }

    /// Users, reception and screens may read the lists of their domain, as phones do.
    fn may_look_up(&self, list: &PresentityKey) -> bool {
        match &self.caller.rights {
            Some(Rights::User(user)) => user.domain() == list.domain() && !self.caller.sees_only_itself(),
            Some(rights @ (Rights::Reception(_) | Rights::Screen(_))) => rights.has_domain(list.domain()),
            Some(rights) => rights.cover(list),
            None => false,
        }
    }

    /// Returns `None` if the address is no list.
    async fn entries(&self, address: &PresentityKey) -> ApiResult<Option<Entries>> {
        let read = async {
            self.service.gate.count(RequestKind::Read, self.caller)?;
            let document = self.service.documents.stored(address, DocumentKind::List).await?.document;
            let entries = parse_stored(&document).map_err(unreadable)?;
            let entries: Entries = entries.iter().filter_map(|entry| key_of(entry, address)).collect();
            Ok(Some(entries).filter(|entries| !entries.is_empty()))
        };
        self.service.streams.lists.get(RequestKind::Read, address, read).await
    }

    fn too_many(&self) -> ApiError {
        let error = reasons::colleague_many(&self.max);
        ApiError::bad_request(error, reasons::colleague_fewer())
    }
}

impl SelectedPeople {
    /// Returns the places of the people whose addresses the caller must not get unless it sees them: the lists of the directory also
    /// have the people to whom billing gives another tenant than to the caller, and those in domains that its token does not cover.
    pub fn unnamed(&self) -> BTreeSet<usize> {
        let of_directory = self.sections.iter().filter(|section| catalogue::is_list_name(&section.title));
        of_directory.flat_map(|section| section.places.iter().copied()).collect()
    }

    /// Refuses a board that could show a list as a person who is offline. An address in a group without a majority is shown as
    /// unavailable, which is true of a list too, so it does not take the other people off the board.
    pub fn check_unread(&self, board: &StatusBoard) -> ApiResult<()> {
        let mut places = self.unread.iter().filter_map(|address| self.places.get(address));
        if places.any(|place| board.seen[*place] != SeenPerson::Unavailable) {
            return Err(lists_unavailable());
        }
        Ok(())
    }

    fn add(&mut self, title: &str, person: PresentityKey) {
        let count = self.people.len();
        let place = *self.places.entry(person.clone()).or_insert(count);
        if place == count {
            self.people.push(person);
        }
        match self.sections.iter_mut().find(|section| section.title == title) {
            Some(section) if place < count && section.places.contains(&place) => {}
            Some(section) => section.places.push(place),
            None => self.sections.push(BoardSection { title: title.to_owned(), places: vec![place] }),
        }
    }

    /// Adds the entries of a list. Those that are lists themselves become sections of their own.
    fn add_list(&mut self, list: &PresentityKey, lists: &HashMap<PresentityKey, Entries>) {
        let Some(entries) = lists.get(list) else { return };
        let mut open = vec![(list, entries.iter())];
        let mut met = HashSet::from([list]);
        while let Some((outer, rest)) = open.last_mut() {
            let Some(entry) = rest.next() else {
                open.pop();
                continue;
            };
            match lists.get(entry) {
                None => self.add(&outer.user(), entry.clone()),
                Some(entries) if met.insert(entry) => open.push((entry, entries.iter())),
                Some(_) => {}
            }
        }
    }
}

/// Refuses a list in a stream of single presentities, where it would be a person who is always offline. The rights were checked.
pub async fn refuse_list(service: &ApiService, address: &PresentityKey) -> ApiResult<()> {
    let is_list = async {
        if service.readers.resolve(RequestKind::Read, address).await.ok()?.is_account {
            return Some(false);
        }
        if catalogue::is_list_name(&address.user()) {
            return match service.documents.stored(address, DocumentKind::List).await {
                Ok(list) => Some(!list.document.is_empty()),
                // The list has too many people.
                Err(error) => Some(error.status() == StatusCode::CONFLICT),
            };
        }
        Some(stored_lists(service, std::slice::from_ref(address)).await?.contains(address.as_str()))
    };
    if timeout(LOOKUP_TIMEOUT, is_list).await != Ok(Some(true)) {
        return Ok(());
    }
    let hint =
        format!("follow its people by /v1/states/events?of={address}, or by `States.WatchStates` of gRPC");
    Err(ApiError::bad_request(format!("{} is a list, which has no state of its own", address.uri()), hint))
}

/// Returns the stored lists in the domains of these addresses; `None` if the call fails.
async fn stored_lists(service: &ApiService, addresses: &[PresentityKey]) -> Option<HashSet<String>> {
    let domains: BTreeSet<_> = addresses.iter().map(|address| address.domain().to_owned()).collect();
    let rights = v1::ConnectorRights { is_operator: false, domains: domains.into_iter().collect() };
    let found = service.managers.read::<op::FindLists>(rights).await.ok()?;
    Some(found.addresses.into_iter().collect())
}

/// Returns at most `max` numbers of a range, or a number without its spaces. Any other text is one name.
fn numbers_of(text: &str, max: usize) -> Vec<String> {
    match notation::parties(text).as_deref() {
        Ok([ListedParty { party: Party::Range(range), .. }]) => range.numbers().take(max).collect(),
        Ok([ListedParty { party: Party::Number(number), .. }]) if text.contains(' ') => vec![number.clone()],
        _ => vec![text.to_owned()],
    }
}

/// Returns whether a text means exactly its address: it has a domain, or is a number.
fn is_address(text: &str) -> bool {
    text.contains('@') || text.trim_start_matches('+').chars().all(|letter| letter.is_ascii_digit())
}

/// Refuses a word whose form shows that it is not the user of an address.
fn check_form(word: &str, literal: &PresentityKey) -> ApiResult<()> {
    if catalogue::is_list_name(word) {
        return Err(BadInput::new(word, reasons::no_people(), reasons::name_department()).into());
    }
    if word.contains([' ', ',']) {
        return Err(unknown_name(word, literal));
    }
    for listed in notation::parties(word)? {
        listed.users(literal.domain())?;
        if let Some(doubt) = listed.doubt(literal.domain()).filter(|doubt| doubt.is_likely) {
            return Err(doubt.refusal.into());
        }
    }
    Ok(())
}

fn lists_unavailable() -> ApiError {
    ApiError::busy(reasons::lists_unread(), "ask again in a few seconds")
}

fn unknown_name(word: &str, literal: &PresentityKey) -> ApiError {
    let remedy = reasons::spelling_or_address(&literal);
    BadInput::new(word, reasons::unknown_name(), remedy).into()
}

/// Returns the address of an entry. A telephone number is in the domain of the list.
pub fn key_of(entry: &ResourceEntry, list: &PresentityKey) -> Option<PresentityKey> {
    let stored_key = || entry.uri.contains('@').then(|| PresentityKey::restored(&entry.uri));
    PresentityKey::of_uri_in(&entry.uri, list.domain()).or_else(stored_key)
}

pub fn unreadable(error: impl std::fmt::Display) -> ApiError {
    ApiError::conflict(format!("the stored list cannot be read ({error})"), "store it again")
}
