//! What a visitor can do about one person or parking slot. The details are a page of their own, which the script shows in a dialog.

use std::sync::Arc;

use api::clients::caller::Caller;
use api::clients::rights::Rights;
use api::clients::throttle::RequestKind;
use api::error::{ApiError, ApiResult};
use askama::Template;
use axum::body::Bytes;
use axum::http::{HeaderMap, header};
use axum::response::IntoResponse;
use placement::PresentityKey;
use presence::status::Status;
use proto::v1;

use super::favourites::{cookie, favourites};
use super::{PARKING, dialling, present, shown};
use crate::board::Board;
use crate::frame::Frame;
use crate::language::t;
use crate::person::{Choice, Duration, StatusChange, choices, durations, save_note};
use crate::selection::entries_of;
use crate::session::escape;
use crate::tile::Shown;
use crate::view::is_number;
use crate::visitor::{Answer, Fields, Refusal, Visitor, explained, rendered, see_other};
use crate::wall::events_path;
use crate::{Pages, Shared};

#[derive(Template)]
#[template(path = "colleague.html")]
struct DetailsPage {
    frame: Frame,
    shown: Shown,
    email: String,
    /// The link that a phone program dials; empty for a screen, for the own details, and for a person without a number.
    link: String,
    is_person: bool,
    is_slot: bool,
    can_administer: bool,
    can_call: bool,
    /// The PBX starts calls of the visitor, but would not start this call.
    would_call_fail: bool,
    can_pick_up: bool,
    can_set_status: bool,
    is_favourite: bool,
    choices: Vec<Choice>,
    durations: Vec<Duration>,
    done: String,
    problem: String,
}

/// What has an address on the page.
enum Subject {
    Person(Box<v1::Person>),
    ParkingSlot,
    /// An entry of a list that the directory lacks.
    Address,
}

pub async fn page(pages: Shared, visitor: Visitor, headers: HeaderMap, query: Fields) -> Answer {
    let who = pages.service.addresses.user_for(visitor.logged_in()?, query.get("of"))?;
    let done = match query.get("done") {
        "status" => t("colleagues-saved").to_string(),
        "note" => t("colleagues-note-saved").to_string(),
        "note-hidden" => t("colleagues-note-hidden").to_string(),
        "quiet-ended" => t("colleagues-quiet-ended").to_string(),
        "call" => t("colleagues-calling").to_string(),
        "pickup" => t("colleagues-picking-up").to_string(),
        _ => String::new(),
    };
    let page = DetailsPage::of(&visitor, &headers, &who).await?;
    Ok(rendered(&DetailsPage { done, ..page }).into_response())
}

impl DetailsPage {
    async fn of(visitor: &Visitor, headers: &HeaderMap, who: &PresentityKey) -> ApiResult<DetailsPage> {
        let service = &visitor.pages.service;
        let caller = &visitor.caller;
        let own_pbx = async {
            let own = caller.own_address().filter(|own| *own != who && own.domain() == who.domain())?;
            service.people.get(caller, own).await.ok()
        };
        let may_set_status = service.statuses.may_choose(caller, who);
        let (found, pbx, may_set_status) =
            tokio::join!(one(&visitor.pages, caller, who), own_pbx, may_set_status);
        let (subject, shown) = found?;
        let pbx = pbx.unwrap_or_default();
        let can_call = pbx.can_call && !dialling::would_fail(service, caller, &pbx, &number(&shown)).await;
        let is_slot = matches!(subject, Subject::ParkingSlot);
        let person = if let Subject::Person(person) = subject { Some(person) } else { None };
        let has_no_number = person.as_ref().is_some_and(|person| catalogue::number(person).is_empty());
        let link = if has_no_number
            || caller.own_address() == Some(who)
            || matches!(caller.rights, Some(Rights::Screen(_)))
        {
            String::new()
        } else if is_number(&number(&shown)) {
            format!("tel:{}", number(&shown).replace('#', "%23"))
        } else {
            who.uri()
        };
        // The stream of single people would show a slot as a person in a call.
        let events = if is_slot { String::new() } else { events_path([who.as_str()]) };
        Ok(DetailsPage {
            frame: Frame { events, ..visitor.frame() },
            link,
            is_person: person.is_some(),
            is_slot,
            can_administer: visitor.is_operator(),
            can_call,
            would_call_fail: pbx.can_call && !can_call,
            can_pick_up: can_call && pbx.can_pick_up,
            can_set_status: may_set_status && !is_slot,
            is_favourite: person.as_ref().is_some_and(|person| favourites(headers).contains(&person.address)),
            email: person.map(|person| person.email).unwrap_or_default(),
            shown,
            choices: choices(None),
            durations: durations(""),
            done: String::new(),
            problem: String::new(),
        })
    }
}

/// Returns what has an address, with the status, if the caller may see it.
async fn one(pages: &Pages, caller: &Caller, who: &PresentityKey) -> ApiResult<(Subject, Shown)> {
    let service = &pages.service;
    let missing = || {
        let error = reasons::colleague_hidden(&who);
        ApiError::not_found(error, reasons::colleague_search())
    };
    let slots = entries_of(pages, caller, &format!("{PARKING}@{}", who.domain())).await;
    let mut subject = if slots.contains(who) { Subject::ParkingSlot } else { Subject::Address };
    if matches!(subject, Subject::Address) {
        let main = service.readers.resolve(RequestKind::Read, who).await?.main;
        let request =
            v1::FindPeopleRequest { addresses: vec![main.to_string()], limit: 1, ..Default::default() };
        if let Some(person) = present(service.people.find(caller, request).await?.people).pop() {
            subject = Subject::Person(Box::new(person));
        }
    }
    let board = Board::open(pages, caller, Arc::new([who.clone()]), slots).await?;
    let shown = match &subject {
        Subject::Person(person) => shown(&board, 0, person),
        _ => shown(&board, 0, &v1::Person::default()),
    };
    Ok((subject, shown.ok_or_else(missing)?))
}

/// Returns what a phone dials.
fn number(shown: &Shown) -> String {
    if shown.number.is_empty() {
        PresentityKey::restored(&shown.who).user().into_owned()
    } else {
        shown.number.clone()
    }
}

/// Returns the person whom a form is about. Refuses a form that showed another name, because the address may have another user.
async fn meant(pages: &Pages, caller: &Caller, who: &PresentityKey, fields: &Fields) -> ApiResult<Shown> {
    let (_, shown) = one(pages, caller, who).await?;
    let called = fields.get("called");
    if !called.is_empty() && called != shown.title() {
        let error = reasons::colleague_changed(&who, &called, &shown.title());
        return Err(ApiError::conflict(error, reasons::colleague_repeat()));
    }
    Ok(shown)
}

pub async fn set_status(pages: Shared, visitor: Visitor, headers: HeaderMap, body: Bytes) -> Answer {
    let (fields, who) = form(&visitor, &body)?;
    let set = async {
        let caller = &visitor.caller;
        let former = meant(&pages, caller, &who, &fields).await?.status;
        if fields.get("do") == "note" {
            return save_note(&pages, caller, &who, former, &fields).await;
        }
        let change = StatusChange::parse(&fields)?;
        change.apply(&pages, caller, &who).await?;
        let ends_quiet = former == Status::DoNotDisturb.name() && change.status != Status::DoNotDisturb;
        Ok(if ends_quiet { "quiet-ended" } else { "status" })
    };
    after(&visitor, &headers, &who, set.await).await
}

/// Lets the phone of the visitor ring, and the PBX then dial the person or pick up the call that rings there.
pub async fn call(pages: Shared, visitor: Visitor, headers: HeaderMap, body: Bytes) -> Answer {
    let (fields, who) = form(&visitor, &body)?;
    let caller = &visitor.caller;
    let is_pickup = fields.get("do") == "pickup";
    let started = async {
        let no_phone = || ApiError::forbidden(reasons::token_phone(), reasons::as_person());
        let own = caller.own_address().ok_or_else(no_phone)?;
        if own.domain() != who.domain() {
            return Err(ApiError::forbidden(reasons::other_pbx(), reasons::dial()));
        }
        let shown = meant(&pages, caller, &who, &fields).await?;
        // A status of higher precedence hides the ringing.
        if is_pickup && Status::parse(shown.status).is_some_and(|status| status > Status::Ringing) {
            return Err(ApiError::conflict(reasons::colleague_silent(), reasons::colleague_call()));
        }
        pages.service.pbxs.start_call(caller, own, number(&shown), is_pickup).await?;
        Ok(if is_pickup { "pickup" } else { "call" })
    };
    after(&visitor, &headers, &who, started.await).await
}

/// Changes only the cookie, so a screen may do it too.
pub async fn set_favourite(pages: Shared, visitor: Visitor, headers: HeaderMap, body: Bytes) -> Answer {
    let (fields, who) = form(&visitor, &body)?;
    pages.service.gate.count(RequestKind::Read, &visitor.caller)?;
    let mut favourites = favourites(&headers);
    favourites.retain(|address| address != who.as_str());
    if fields.get("do") != "remove" {
        favourites.push(who.to_string());
    }
    let cookie = cookie(&favourites, visitor.is_https);
    let (done, cookie) = match cookie {
        Ok(cookie) => (Ok(""), Some(cookie)),
        Err(error) => (Err(error), None),
    };
    let mut response = after(&visitor, &headers, &who, done).await?;
    response.headers_mut().extend(cookie.map(|cookie| (header::SET_COOKIE, cookie)));
    Ok(response)
}

/// Returns the fields of a form, and the person whom it is about.
fn form(visitor: &Visitor, body: &[u8]) -> Result<(Fields, PresentityKey), Refusal> {
    let caller = visitor.logged_in()?;
    let fields = Fields::of_form(visitor, body)?;
    let who = visitor.pages.service.addresses.user_for(caller, fields.get("who"))?;
    Ok((fields, who))
}

/// Leads back to the details of the person, or shows them with the problem.
async fn after(visitor: &Visitor, headers: &HeaderMap, who: &PresentityKey, done: ApiResult<&str>) -> Answer {
    let error = match done {
        Ok(done) => {
            return Ok(see_other(&format!("/reception/person?of={}&done={done}", escape(who.as_str()))));
        }
        Err(error) => error,
    };
    match DetailsPage::of(visitor, headers, who).await {
        Ok(page) => {
            let page = rendered(&DetailsPage { problem: explained(&error).1, ..page });
            Ok(error.with_body(page))
        }
        Err(_) => Err(error.into()),
    }
}
