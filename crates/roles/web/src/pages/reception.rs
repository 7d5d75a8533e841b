//! The console of the reception: the people of the directory with their statuses, and what a visitor can do about one person.
//!
//! The managers search, filter and page, so a page has at most [`PAGE`] people whatever the size of the tenant. The details of a person
//! are a page of their own, which the script shows in a dialog.

use std::collections::HashMap;
use std::sync::Arc;

use askama::Template;
use axum::body::Bytes;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::IntoResponse;
use placement::PresentityKey;
use presence::status::Status;
use proto::{op, v1};

use super::board::Board;
use super::person::{Choice, Duration, StatusChange, choices, durations};
use super::session::escape;
use super::view::{Shown, is_number, label};
use super::visitor::{Answer, Fields, Frame, Refusal, Visitor, explained, rendered, see_other};
use super::wall::{events_path, no_log_in};
use super::{Pages, Shared};
use crate::clients::caller::Caller;
use crate::clients::throttle::RequestKind;
use crate::error::ApiError;
use crate::server::base_path::BasePath;

/// People of one page, beside the favourites.
const PAGE: u32 = 200;
const COOKIE: &str = "vedette_favourites";
const MAX_FAVOURITES: usize = 50;
/// Browsers drop a cookie of more than 4,096 bytes.
const MAX_COOKIE_BYTES: usize = 3_800;
/// The longest time for which browsers keep a cookie, in seconds.
const COOKIE_AGE: u64 = 400 * 86_400;

#[derive(Template)]
#[template(path = "reception.html")]
struct ReceptionPage {
    frame: Frame,
    has_directory: bool,
    search: Search,
    departments: Vec<v1::Department>,
    statuses: Vec<(&'static str, &'static str)>,
    groups: Vec<Group>,
    /// The people who match, on all pages.
    count: u32,
    warning: String,
    /// The queries of the neighbouring pages.
    previous: Option<String>,
    next: Option<String>,
}

/// What the query of the page selects.
#[derive(Clone)]
struct Search {
    words: String,
    department: String,
    status: String,
    offset: u32,
}

/// The favourites, or the people of a department.
struct Group {
    title: String,
    is_favourites: bool,
    people: Vec<Shown>,
}

/// The people of a page, with their board.
struct Found {
    favourites: Vec<v1::Person>,
    people: Vec<v1::Person>,
    count: u32,
    warning: String,
    departments: Vec<v1::Department>,
    /// The place of each main address on the board.
    places: HashMap<String, usize>,
    board: Board,
}

pub async fn page(pages: Shared, visitor: Visitor, headers: HeaderMap, query: Fields) -> Answer {
    let search = Search::of(&query);
    let found = Found::by(&pages, visitor.logged_in()?, &search, favourites(&headers)).await?;
    visitor.log_exception("reception");
    let at = |offset| Search { offset, ..search.clone() }.query();
    let end = search.offset.saturating_add(PAGE);
    let page = ReceptionPage {
        frame: Frame { events: format!("/reception/events?{}", search.query()), ..visitor.frame() },
        has_directory: pages.service.managers.supports::<op::SetPerson>(),
        groups: found.groups(),
        statuses: Status::names()
            .filter_map(Status::parse)
            .map(|status| (status.name(), label(status)))
            .collect(),
        count: found.count,
        warning: found.warning,
        departments: found.departments,
        previous: (search.offset > 0)
            .then(|| at(search.offset.min(found.count.next_multiple_of(PAGE)).saturating_sub(PAGE))),
        next: (end < found.count).then(|| at(end)),
        search,
    };
    Ok(rendered(&page).into_response())
}

pub async fn events(pages: Shared, visitor: Visitor, headers: HeaderMap, query: Fields) -> Answer {
    let caller = visitor.logged_in().map_err(|_| no_log_in())?;
    let found = Found::by(&pages, caller, &Search::of(&query), favourites(&headers)).await?;
    found.board.events(pages.0, visitor, &query)
}

impl ReceptionPage {
    /// Returns how many people match, and which of them the page shows.
    fn summary(&self) -> String {
        let (first, last) = (self.search.offset.saturating_add(1), self.search.offset.saturating_add(PAGE));
        match self.count {
            1 => "1 person".to_owned(),
            count if count <= PAGE || first > count => format!("{count} people"),
            count => format!("{first} to {} of {count} people", last.min(count)),
        }
    }
}

impl Search {
    fn of(query: &Fields) -> Search {
        let [words, department, status] =
            ["search", "department", "status"].map(|name| query.get(name).to_owned());
        Search { words, department, status, offset: query.get("offset").parse().unwrap_or(0) }
    }

    fn query(&self) -> String {
        let offset = if self.offset == 0 { String::new() } else { self.offset.to_string() };
        let all = [
            ("search", &self.words),
            ("department", &self.department),
            ("status", &self.status),
            ("offset", &offset),
        ];
        let given = all.into_iter().filter(|(_, value)| !value.is_empty());
        form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
    }

    fn is_narrowed(&self) -> bool {
        !self.query().is_empty()
    }
}

impl Found {
    async fn by(
        pages: &Pages,
        caller: &Caller,
        search: &Search,
        favourites: Vec<String>,
    ) -> Result<Found, ApiError> {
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
            match has_favourites {
                true => pages.service.people.find(caller, of_favourites).await,
                false => Ok(v1::FoundPeople::default()),
            }
        })?;
        let (people, favourites) = (present(found.people), present(favourites.people));
        let (mut places, mut keys) = (HashMap::new(), Vec::new());
        for person in favourites.iter().chain(&people) {
            places.entry(person.address.clone()).or_insert_with(|| {
                keys.push(PresentityKey::restored(&person.address));
                keys.len() - 1
            });
        }
        let board = Board::open(pages, caller, keys.into()).await?;
        Ok(Found {
            favourites,
            people,
            count: found.count,
            warning: found.warning,
            departments: found.departments,
            places,
            board,
        })
    }

    fn groups(&self) -> Vec<Group> {
        let group = |title: &str, is_favourites, people: &[v1::Person]| {
            let people =
                people.iter().filter_map(|person| shown(&self.board, self.places[&person.address], person));
            Group { title: title.to_owned(), is_favourites, people: people.collect() }
        };
        let departments =
            self.people.chunk_by(|one, next| one.department.to_lowercase() == next.department.to_lowercase());
        let departments = departments.map(|people| group(&people[0].department, false, people));
        let all = [group("Favourites", true, &self.favourites)].into_iter().chain(departments);
        all.filter(|group| !group.people.is_empty()).collect()
    }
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

#[derive(Template)]
#[template(path = "reception_person.html")]
struct DetailsPage {
    frame: Frame,
    shown: Shown,
    email: String,
    /// The link that a phone program dials.
    link: String,
    can_call: bool,
    can_pick_up: bool,
    can_set_status: bool,
    is_favourite: bool,
    choices: Vec<Choice>,
    durations: Vec<Duration>,
    done: &'static str,
    problem: String,
}

pub async fn details(pages: Shared, visitor: Visitor, headers: HeaderMap, query: Fields) -> Answer {
    let who = pages.service.addresses.user_for(visitor.logged_in()?, query.get("of"))?;
    let done = match query.get("done") {
        "status" => {
            "Saved. Watchers see the status above; a call and do not disturb of the PBX or the clock come first."
        }
        "call" => "Your phone rings. Answer it, and the PBX dials.",
        "pickup" => "Your phone rings. Answer it to take the call.",
        _ => "",
    };
    let page = DetailsPage::of(&pages, &visitor, &headers, &who).await?;
    Ok(rendered(&DetailsPage { done, ..page }).into_response())
}

impl DetailsPage {
    async fn of(
        pages: &Pages,
        visitor: &Visitor,
        headers: &HeaderMap,
        who: &PresentityKey,
    ) -> Result<DetailsPage, ApiError> {
        let (service, caller) = (&pages.service, &visitor.caller);
        let own_pbx = async {
            let own = caller.own_address().filter(|own| *own != who && own.domain() == who.domain())?;
            service.people.get(caller, own).await.ok()
        };
        let may_set_status = service.statuses.may_choose(caller, who);
        let (found, pbx, may_set_status) = tokio::join!(one(pages, caller, who), own_pbx, may_set_status);
        let ((person, shown), pbx) = (found?, pbx.unwrap_or_default());
        Ok(DetailsPage {
            frame: Frame { events: events_path([who.as_str()]), ..visitor.frame() },
            link: match is_number(&shown.number) {
                true => format!("tel:{}", shown.number.replace('#', "%23")),
                false => who.uri(),
            },
            can_call: pbx.can_call,
            can_pick_up: pbx.can_pick_up,
            can_set_status: may_set_status,
            is_favourite: favourites(headers).contains(&person.address),
            email: person.email,
            shown,
            choices: choices(None),
            durations: durations(""),
            done: "",
            problem: String::new(),
        })
    }
}

/// Returns a person whom the caller may find, with the status.
async fn one(pages: &Pages, caller: &Caller, who: &PresentityKey) -> Result<(v1::Person, Shown), ApiError> {
    let main = pages.service.readers.resolve(RequestKind::Read, who).await?.main;
    let request = v1::FindPeopleRequest { addresses: vec![main.to_string()], limit: 1, ..Default::default() };
    let missing = || {
        let error = format!("{who} is not among the people whom you may see");
        ApiError::new(StatusCode::NOT_FOUND, error, "search for the person on the reception page")
    };
    let person =
        present(pages.service.people.find(caller, request).await?.people).pop().ok_or_else(missing)?;
    let board = Board::open(pages, caller, Arc::new([who.clone()])).await?;
    let shown = shown(&board, 0, &person).ok_or_else(missing)?;
    Ok((person, shown))
}

/// Returns the person whom a form is about. Refuses a form that showed another name, because the address may have another user.
async fn meant(
    pages: &Pages,
    caller: &Caller,
    who: &PresentityKey,
    fields: &Fields,
) -> Result<Shown, ApiError> {
    let ((_, shown), called) = (one(pages, caller, who).await?, fields.get("called"));
    if !called.is_empty() && called != shown.title() {
        let error = format!("{who} has changed from {called} to {}, so nothing was done", shown.title());
        return Err(ApiError::new(StatusCode::CONFLICT, error, "repeat it if you mean this person"));
    }
    Ok(shown)
}

pub async fn set_status(pages: Shared, visitor: Visitor, headers: HeaderMap, body: Bytes) -> Answer {
    let (fields, who) = form(&pages, &visitor, &body)?;
    let set = async {
        let change = StatusChange::parse(&fields)?;
        meant(&pages, &visitor.caller, &who, &fields).await?;
        change.apply(&pages, &visitor.caller, &who).await
    };
    after(&pages, &visitor, &headers, &who, set.await.map(|()| "status")).await
}

/// Lets the phone of the visitor ring, and the PBX then dial the person or pick up the call that rings there.
pub async fn call(pages: Shared, visitor: Visitor, headers: HeaderMap, body: Bytes) -> Answer {
    let (fields, who) = form(&pages, &visitor, &body)?;
    let (caller, is_pickup) = (&visitor.caller, fields.get("do") == "pickup");
    let started = async {
        let no_phone = || ApiError::forbidden("a token has no phone", "log in as a person");
        let own = caller.own_address().ok_or_else(no_phone)?;
        if own.domain() != who.domain() {
            return Err(ApiError::forbidden(
                "the person has the PBX of another domain",
                "dial the number at your phone",
            ));
        }
        let shown = meant(&pages, caller, &who, &fields).await?;
        // A status of higher precedence hides the ringing.
        if is_pickup && Status::parse(shown.status).is_some_and(|status| status > Status::Ringing) {
            return Err(ApiError::new(
                StatusCode::CONFLICT,
                "the phone no longer rings",
                "call the person instead",
            ));
        }
        let number = if shown.number.is_empty() { who.user().into_owned() } else { shown.number };
        pages.service.pbxs.start_call(caller, own, number, is_pickup).await?;
        Ok(if is_pickup { "pickup" } else { "call" })
    };
    after(&pages, &visitor, &headers, &who, started.await).await
}

/// Changes only the cookie, so a screen may do it too.
pub async fn set_favourite(pages: Shared, visitor: Visitor, headers: HeaderMap, body: Bytes) -> Answer {
    let (fields, who) = form(&pages, &visitor, &body)?;
    pages.service.gate.count(RequestKind::Read, &visitor.caller)?;
    let mut favourites = favourites(&headers);
    favourites.retain(|address| address != who.as_str());
    favourites.extend((fields.get("do") != "remove").then(|| who.to_string()));
    let cookie = cookie(&favourites, visitor.is_https);
    let (done, cookie) = match cookie {
        Ok(cookie) => (Ok(""), Some(cookie)),
        Err(error) => (Err(error), None),
    };
    let mut response = after(&pages, &visitor, &headers, &who, done).await?;
    response.headers_mut().extend(cookie.map(|cookie| (header::SET_COOKIE, cookie)));
    Ok(response)
}

/// Returns the fields of a form, and the person whom it is about.
fn form(pages: &Pages, visitor: &Visitor, body: &[u8]) -> Result<(Fields, PresentityKey), Refusal> {
    let caller = visitor.logged_in()?;
    let fields = Fields::of_form(pages, visitor, body)?;
    let who = pages.service.addresses.user_for(caller, fields.get("who"))?;
    Ok((fields, who))
}

/// Leads back to the details of the person, or shows them with the problem.
async fn after(
    pages: &Pages,
    visitor: &Visitor,
    headers: &HeaderMap,
    who: &PresentityKey,
    done: Result<&str, ApiError>,
) -> Answer {
    let error = match done {
        Ok(done) => {
            return Ok(see_other(&format!("/reception/person?of={}&done={done}", escape(who.as_str()))));
        }
        Err(error) => error,
    };
    match DetailsPage::of(pages, visitor, headers, who).await {
        Ok(page) => {
            let page = rendered(&DetailsPage { problem: explained(&error).1, ..page });
            Ok(error.with_body(page))
        }
        Err(_) => Err(error.into()),
    }
}

/// Returns the main addresses in the cookie.
fn favourites(headers: &HeaderMap) -> Vec<String> {
    let cookies = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut cookies = cookies.flat_map(|cookies| cookies.split(';'));
    let value =
        cookies.find_map(|cookie| cookie.trim().strip_prefix(COOKIE)?.strip_prefix('=')).unwrap_or_default();
    let addresses = form_urlencoded::parse(value.as_bytes())
        .filter_map(|(address, _)| PresentityKey::read(&address).ok());
    addresses.map(|address| address.to_string()).take(MAX_FAVOURITES).collect()
}

fn cookie(favourites: &[String], is_https: bool) -> Result<HeaderValue, ApiError> {
    let escaped =
        favourites.iter().map(|address| form_urlencoded::byte_serialize(address.as_bytes()).collect());
    let value = escaped.collect::<Vec<String>>().join("&");
    let too_many = || {
        let error = format!("{} favourites are more than a browser keeps", favourites.len());
        ApiError::bad_request(error, "remove a favourite first")
    };
    if favourites.len() > MAX_FAVOURITES || value.len() > MAX_COOKIE_BYTES {
        return Err(too_many());
    }
    let (path, secure) = (BasePath::current(), if is_https { "; Secure" } else { "" });
    let cookie = format!(
        "{COOKIE}={value}; Path={path}/reception; Max-Age={COOKIE_AGE}; HttpOnly; SameSite=Lax{secure}"
    );
    HeaderValue::from_str(&cookie).map_err(|_| too_many())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn favourites_return_from_their_cookie() {
        let chosen = ["+4930123@acme.test", "anna@acme.test"].map(str::to_owned);

        let set = cookie(&chosen, false).unwrap();

        let sent = format!("a=b; {}&no+address", set.to_str().unwrap().split(';').next().unwrap());
        assert_eq!(favourites(&HeaderMap::from_iter([(header::COOKIE, sent.parse().unwrap())])), chosen);
    }

    #[test]
    fn more_favourites_than_a_cookie_holds_are_refused() {
        assert!(cookie(&vec!["a@b.test".to_owned(); MAX_FAVOURITES + 1], false).is_err());
        assert!(cookie(&vec!["a".repeat(200); 20], false).is_err());
    }
}
