//! The page of colleagues, for every role: the people of the directory or of a list, and the calls that ring or are parked.
//!
//! The managers search, filter and page, so a page has at most [`PAGE`] people whatever the size of the tenant. The stream has further
//! people and the parking slots, so that a search does not hide a call.

mod details;
mod dialling;
mod extension_forms;
mod favourites;

use std::collections::HashMap;
use std::sync::Arc;

use api::clients::caller::Caller;
use api::clients::rights::Rights;
use api::error::{ApiError, ApiResult};
use api::rest::policy::PARKING;
use api::server::routing::{get, post};
use askama::Template;
use axum::Router;
use axum::body::Bytes;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use futures_util::future::join_all;
use placement::PresentityKey;
use presence::status::Status;
use proto::v1;
use tracing::info;

use self::favourites::favourites;
use super::board::Board;
use super::frame::Frame;
use super::language::t;
use super::person::{Choice, Duration, StatusChange, choices, durations};
use super::selection::{MAX_PEOPLE, Selection, entries_of};
use super::tile::Shown;
use super::view::label;
use super::visitor::{Answer, Fields, Visitor, no_log_in, rendered, see_other};
use super::{Pages, Shared, wall};

/// People of one page, beside the favourites.
const PAGE: u32 = 200;
/// The people whose calls the strip shows whatever the search. With a page and the slots they fit into one board of 2,000.
const MAX_FOLLOWED: u32 = 1_000;
/// People whose status one form sets.
const MAX_CHANGES: usize = 100;
/// The stored list that `/operator` leads to, if the domain has that list.
const EXTENSIONS: &str = "extensions";

pub(super) fn routes() -> Router<Arc<Pages>> {
    Router::new()
        .route("/reception", get(page))
        .route("/reception/events", get(events))
        .route("/reception/statuses", post(set_statuses))
        .route("/reception/person", get(details::page))
        .route("/reception/status", post(details::set_status))
        .route("/reception/call", post(details::call))
        .route("/reception/favourite", post(details::set_favourite))
        .route("/operator", get(extensions))
        .route("/operator/extensions", post(extension_forms::submit))
}

#[derive(Template)]
#[template(path = "colleagues.html")]
struct ColleaguesPage {
    frame: Frame,
    search: Search,
    listing: Listing,
    statuses: Vec<(&'static str, String)>,
    /// What a screen with these people names in its query; empty if they do not fit on a screen.
    screen: String,
    /// The strip lacks the calls of some people.
    is_partial: bool,
    /// Only for a browser without scripts. The stream reports an outage to the others.
    is_pbx_down: bool,
    can_set_statuses: bool,
    can_change_lists: bool,
    is_saved: bool,
    choices: Vec<Choice>,
    durations: Vec<Duration>,
    /// The queries of the neighbouring pages.
    previous: Option<String>,
    next: Option<String>,
}

/// What the query of the page selects.
#[derive(Clone)]
struct Search {
    /// Addresses and lists in place of the directory.
    of: String,
    /// The domain that an operator has chosen.
    domain: String,
    words: String,
    department: String,
    status: String,
    offset: u32,
}

/// The people of a page.
#[derive(Default)]
struct Listing {
    groups: Vec<Group>,
    /// The people who match, on all pages.
    count: u32,
    departments: Vec<v1::Department>,
    warning: String,
    /// The named people whom the visitor may not see.
    hidden: Vec<String>,
    unknown: Vec<String>,
    /// The named lists, without those that follow the directory.
    lists: Vec<PresentityKey>,
}

/// The favourites, the results of a search, or the people of a department or a list.
struct Group {
    title: String,
    /// Each tile names its department.
    is_mixed: bool,
    people: Vec<Shown>,
}

/// What the directory has for a search.
struct Found {
    favourites: Vec<v1::Person>,
    people: Vec<v1::Person>,
    /// Without its groups.
    listing: Listing,
}

async fn page(pages: Shared, visitor: Visitor, headers: HeaderMap, query: Fields) -> Answer {
    let search = Search::of(&query);
    let caller = &search.scope(visitor.logged_in()?);
    let listing = if search.of.is_empty() {
        let found = Found::by(&pages, caller, &search, favourites(&headers)).await?;
        let board = Board::open(&pages, caller, distinct(found.addresses()), Vec::new()).await?;
        found.with_statuses(&board, &search)
    } else {
        Listing::of(&Selection::of(&pages, caller, &wall::addresses(&query)).await?, &search)
    };
    visitor.log_exception("reception");
    let is_partial = !search.of.is_empty() || exceeds_strip(&pages, caller, &listing).await?;
    let example = pages.service.addresses.example(caller, "user");
    let domain = catalogue::domain_of(&example);
    let is_pbx_down = pages.pbx_outages.affect(&pages.service, domain).await;
    let at = |offset| Search { offset, ..search.clone() }.query();
    let end = search.offset.saturating_add(PAGE);
    let before = search.offset.min(listing.count.next_multiple_of(PAGE)).saturating_sub(PAGE);
    let events = format!("/reception/events?{}&pbx=yes", search.query());
    let page = ColleaguesPage {
        frame: Frame { events, ..visitor.frame() },
        statuses: Status::names()
            .filter_map(Status::parse)
            .map(|status| (status.name(), label(status)))
            .collect(),
        screen: search.screen(&listing, domain),
        can_set_statuses: visitor.is_operator() || matches!(caller.rights, Some(Rights::Reception(_))),
        can_change_lists: visitor.is_operator(),
        is_partial,
        is_pbx_down,
        is_saved: !query.get("done").is_empty(),
        choices: choices(None),
        durations: durations(""),
        previous: (search.offset > 0).then(|| at(before)),
        next: (search.of.is_empty() && end < listing.count).then(|| at(end)),
        listing,
        search,
    };
    Ok(rendered(&page).into_response())
}

async fn events(pages: Shared, visitor: Visitor, headers: HeaderMap, query: Fields) -> Answer {
    let search = Search::of(&query);
    let caller = &search.scope(visitor.logged_in().map_err(|_| no_log_in())?);
    if !search.of.is_empty() {
        return wall::events(pages, visitor, query).await;
    }
    let everybody = v1::FindPeopleRequest { limit: MAX_FOLLOWED, ..Default::default() };
    let (found, everybody, slots) = tokio::join!(
        Found::by(&pages, caller, &search, favourites(&headers)),
        pages.service.people.find(caller, everybody),
        entries_of(&pages, caller, PARKING),
    );
    let mut addresses = found?.addresses();
    addresses
        .extend(present(everybody?.people).iter().map(|person| PresentityKey::restored(&person.address)));
    addresses.extend_from_slice(&slots);
    let board = Board::open(&pages, caller, distinct(addresses), slots).await?;
    board.events(visitor, &query)
}

/// Returns whether the directory has more people than the stream follows.
async fn exceeds_strip(pages: &Pages, caller: &Caller, listing: &Listing) -> ApiResult<bool> {
    // Counting takes a pass over all people, which most large tenants are spared here.
    let in_departments: u32 = listing.departments.iter().map(|department| department.people).sum();
    if listing.count.max(in_departments) > MAX_FOLLOWED {
        return Ok(true);
    }
    let request = v1::FindPeopleRequest { limit: 1, ..Default::default() };
    Ok(pages.service.people.find(caller, request).await?.count > MAX_FOLLOWED)
}

/// Leads a bookmark of the table of extensions to the same people.
async fn extensions(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    let caller = visitor.logged_in()?;
    let mut search = Search::of(&query);
    if search.of.is_empty() && !entries_of(&pages, caller, EXTENSIONS).await.is_empty() {
        EXTENSIONS.clone_into(&mut search.of);
    }
    Ok(see_other(format!("/reception?{}", search.query()).trim_end_matches('?')))
}

/// Sets the status of the chosen people. The query is that of the page to return to.
async fn set_statuses(pages: Shared, visitor: Visitor, query: Fields, body: Bytes) -> Answer {
    let caller = visitor.logged_in()?;
    let fields = Fields::of_form(&visitor, &body)?;
    let chosen = fields.all("who").map(|name| pages.service.addresses.user_for(caller, name));
    let chosen = distinct(chosen.collect::<Result<_, _>>()?);
    if chosen.is_empty() || chosen.len() > MAX_CHANGES {
        let error = reasons::colleague_chosen(&chosen.len());
        return Err(ApiError::bad_request(error, reasons::colleague_mark(&MAX_CHANGES)).into());
    }
    let change = StatusChange::parse(&fields)?;
    // Every write is settled before the answer, also if another write fails.
    let results = join_all(chosen.iter().map(|who| change.apply(&pages, caller, who))).await;
    results.into_iter().collect::<Result<(), _>>()?;
    info!(client = %caller.ip(), people = chosen.len(), "A form set the status of several people");
    Ok(see_other(format!("/reception?done=status&{}", Search::of(&query).query()).trim_end_matches('&')))
}

impl ColleaguesPage {
    /// Returns how many people match, and which of them the page shows.
    fn summary(&self) -> String {
        let count = self.listing.count;
        let first = self.search.offset.saturating_add(1);
        if count <= PAGE || first > count || !self.search.of.is_empty() {
            return t("colleagues-count").count(count).to_string();
        }
        let last = self.search.offset.saturating_add(PAGE).min(count);
        t("colleagues-range").with("first", first).with("last", last).count(count).to_string()
    }

    /// Returns why the page has no people.
    fn emptiness(&self) -> String {
        let Search { of, words, department, status, offset, .. } = &self.search;
        let phrase = if self.listing.count > 0 && *offset >= self.listing.count {
            t("colleagues-past-end")
        } else if [of, words, department, status].iter().any(|filter| !filter.is_empty()) {
            t("colleagues-no-match")
        } else {
            t("colleagues-none")
        };
        phrase.to_string()
    }
}

impl Search {
    fn of(query: &Fields) -> Search {
        Search {
            of: wall::addresses(query).join(","),
            domain: query.get("domain").to_ascii_lowercase(),
            words: query.get("search").to_owned(),
            department: query.get("department").to_owned(),
            status: query.get("status").to_owned(),
            offset: query.get("offset").parse().unwrap_or(0),
        }
    }

    fn query(&self) -> String {
        let offset = if self.offset == 0 { String::new() } else { self.offset.to_string() };
        let all = [
            ("of", &self.of),
            ("domain", &self.domain),
            ("search", &self.words),
            ("department", &self.department),
            ("status", &self.status),
            ("offset", &offset),
        ];
        let given = all.into_iter().filter(|(_, value)| !value.is_empty());
        form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
    }

    /// Limits an operator to the chosen domain.
    fn scope(&self, caller: &Caller) -> Caller {
        let of: Vec<_> = self.of.split_terminator(',').collect();
        wall::reader(caller, &self.domain, &of)
    }

    fn screen(&self, listing: &Listing, domain: &str) -> String {
        let is_whole = self.words.is_empty() && self.status.is_empty();
        if self.of.is_empty() && is_whole && (1..=MAX_PEOPLE).contains(&(listing.count as usize)) {
            return catalogue::list_address(&catalogue::slug(&self.department), domain);
        }
        self.of.clone()
    }
}

impl Listing {
    fn of(selection: &Selection, search: &Search) -> Listing {
        let all = wall::groups(selection, &search.words, &search.status);
        let count = wall::found(&all) as u32;
        let groups = all.into_iter().filter(wall::ShownGroup::is_found).map(|group| {
            let people = group.people.into_iter().filter(|row| row.is_found).map(|row| row.shown).collect();
            Group { title: group.title, is_mixed: true, people }
        });
        let hidden = selection.hidden.iter().map(ToString::to_string).collect();
        let lists =
            selection.lists.iter().filter(|list| !catalogue::is_list_name(&list.user())).cloned().collect();
        Listing {
            groups: groups.collect(),
            count,
            hidden,
            unknown: selection.unknown.clone(),
            lists,
            ..Listing::default()
        }
    }
}

impl Found {
    async fn by(
        pages: &Pages,
        caller: &Caller,
        search: &Search,
        favourites: Vec<String>,
    ) -> ApiResult<Found> {
        let request = v1::FindPeopleRequest {
            search: search.words.clone(),
            department: search.department.clone(),
            status: search.status.clone(),
            offset: search.offset,
            limit: PAGE,
            ..v1::FindPeopleRequest::default()
        };
        // The results of a search are few, and need no second copy.
        let has_favourites = !favourites.is_empty() && search.offset == 0 && search.words.is_empty();
        let of_favourites = v1::FindPeopleRequest { addresses: favourites, ..request.clone() };
        let (found, favourites) = tokio::try_join!(pages.service.people.find(caller, request), async {
            if !has_favourites {
                return Ok(v1::FoundPeople::default());
            }
            pages.service.people.find(caller, of_favourites).await
        })?;
        let v1::FoundPeople { people, count, departments, warning, warning_clauses, .. } = found;
        let warning = proto::reason_of(&warning, warning_clauses);
        let warning = if warning.is_empty() { String::new() } else { crate::visitor::sentence(&warning) };
        Ok(Found {
            favourites: present(favourites.people),
            people: present(people),
            listing: Listing { count, departments, warning, ..Listing::default() },
        })
    }

    fn addresses(&self) -> Vec<PresentityKey> {
        self.favourites
            .iter()
            .chain(&self.people)
            .map(|person| PresentityKey::restored(&person.address))
            .collect()
    }

    fn with_statuses(self, board: &Board, search: &Search) -> Listing {
        let places: HashMap<&str, usize> =
            board.statuses.people.iter().map(PresentityKey::as_str).zip(0..).collect();
        let group = |title: String, is_mixed, people: &[v1::Person]| {
            let people = people
                .iter()
                .filter_map(|person| shown(board, *places.get(person.address.as_str())?, person));
            Group { title, is_mixed, people: people.collect() }
        };
        let mut groups = vec![group(t("colleagues-favourites").to_string(), true, &self.favourites)];
        if search.words.is_empty() {
            for people in self
                .people
                .chunk_by(|one, next| one.department.to_lowercase() == next.department.to_lowercase())
            {
                let title = match people[0].department.as_str() {
                    "" if self.listing.departments.is_empty() => t("colleagues-everybody").to_string(),
                    "" => t("colleagues-no-department").to_string(),
                    department => department.to_owned(),
                };
                // The directory sorts by domain first, so a department returns with each domain of its company.
                let part = group(title, false, people);
                match groups
                    .iter_mut()
                    .find(|known| !known.is_mixed && known.title.to_lowercase() == part.title.to_lowercase())
                {
                    Some(known) => known.people.extend(part.people),
                    None => groups.push(part),
                }
            }
        } else {
            // The best match stays first.
            groups.push(group(String::new(), true, &self.people));
        }
        groups.retain(|group| !group.people.is_empty());
        Listing { groups, ..self.listing }
    }
}

fn distinct(mut addresses: Vec<PresentityKey>) -> Arc<[PresentityKey]> {
    addresses.sort();
    addresses.dedup();
    addresses.into()
}

/// Leaves out the people whom only administrators find.
fn present(found: Vec<v1::ShownPerson>) -> Vec<v1::Person> {
    let people = found.into_iter().filter_map(|shown| shown.person);
    people.filter(|person| !person.is_missing && person.erasure == 0).collect()
}

/// Returns the person at a place of a board, with the name also while the status is unknown.
fn shown(board: &Board, place: usize, person: &v1::Person) -> Option<Shown> {
    let shown = board.shown.get(place).filter(|_| !board.hidden.contains(&place))?;
    Some(Shown { name: person.name.clone(), department: person.department.clone(), ..shown.clone() })
}
