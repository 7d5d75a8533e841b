//! The people of the directory, and their names.

use axum::Json;
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use catalogue::PERSON_TEXTS;
use futures_util::{StreamExt, stream};
use http_api::json;
use http_api::query::PeopleSearch;
use placement::PresentityKey;
use proto::{Precondition, op, v1};

use super::input::{JsonReply, Parameters, Segments, Sent, Shared, body, parameters, wants_table, whole};
use super::{csv, warning};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::features::conditions::{Conditional, Tagged, TaggedReply};
use crate::features::people::MAX_PAGE;
use crate::gate::checks::with_plus;

const DEFAULT_PAGE: u32 = 100;
/// An address can have state without a person, so its erasure and its export are not refused.
pub const UNKNOWN_ADDRESS: &str = "no person and no account has this address, so this concerns only what was stored under it; check the spelling, and capitals";
const PERSON_HINT: &str = r#"send {"address": "anna@vedette.test", "name": "Anna Berg", "department": "Sales", "addresses": ["201"]}"#;

pub async fn people(
    service: Shared,
    caller: Caller,
    query: Parameters<PeopleSearch>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    let query = parameters(
        query,
        "there are `search`, `department`, `status`, `offset`, `limit` and `format=json` or `csv`",
    )?;
    let is_table = wants_table(query.format, &headers);
    let limit = whole("limit", query.limit.as_deref(), 1..=if is_table { u32::MAX } else { MAX_PAGE })?;
    let request = v1::FindPeopleRequest {
        search: with_plus(&query.search.unwrap_or_default()).into_owned(),
        department: department(&query.department.unwrap_or_default())?,
        status: query.status.unwrap_or_default(),
        offset: whole("offset", query.offset.as_deref(), 0..=u32::MAX)?.unwrap_or(0),
        limit: limit.unwrap_or(if is_table { u32::MAX } else { DEFAULT_PAGE }),
        ..Default::default()
    };
    let found = service.people.find(&caller, request.clone()).await?;
    let warning = warning(&found.warning);
    if is_table {
        service.audit.note_later(&caller, "people exported", None);
        return Ok((warning, table(service, caller, request, found)).into_response());
    }
    let people = json::People {
        next: next_offset(&request, &found),
        count: found.count,
        people: found.people.into_iter().map(Into::into).collect(),
        departments: found.departments.into_iter().map(Into::into).collect(),
    };
    Ok((warning, Json(people)).into_response())
}

pub async fn person(
    service: Shared,
    caller: Caller,
    Segments(address): Segments,
) -> TaggedReply<json::Person> {
    let address = service.addresses.person_address(&caller, &address)?;
    let details = service.people.get(&caller, &address).await?;
    let warning = service.people.denial_by_billing(&details).await.unwrap_or_default();
    let v1::PersonDetails { person, phones, tenant, .. } = details;
    let person = person.ok_or_else(|| no_person(&address))?;
    let phones = phones.into_iter().map(Into::into).collect();
    let Tagged(person, revision) = tagged(person);
    Ok(Tagged(json::Person { tenant, warning, phones, ..person }, revision))
}

pub async fn add_person(
    service: Shared,
    caller: Caller,
    sent: Sent<json::SetPerson>,
) -> TaggedReply<json::Person> {
    service.gate.access.check::<op::SetPerson>(&caller)?;
    let set = body(sent, PERSON_HINT)?;
    if set.address.trim().is_empty() {
        return Err(ApiError::bad_request("a new person needs an `address`", PERSON_HINT));
    }
    let address = service.addresses.new_address(&caller, &set.address)?.to_string();
    let fields = v1::PersonFields { address, ..set.into() };
    Ok(changed(service.people.set(&caller, fields, true, Precondition::NONE).await?))
}

pub async fn change_person(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments(address): Segments,
    sent: Sent<json::SetPerson>,
) -> TaggedReply<json::Person> {
    service.gate.access.check::<op::SetPerson>(&caller)?;
    let address = service.addresses.person_address(&caller, &address)?;
    let set = body(sent, PERSON_HINT)?;
    // The path may have an alias.
    let (address, tenant) = match service.people.get(&caller, &address).await {
        Ok(details) => {
            let person = crate::features::people::record(&details).ok_or_else(|| no_person(&address))?;
            (person.address.clone(), details.tenant)
        }
        // The details need the group of the person, but the change needs only the catalogue. Every manager resolves an alias.
        Err(error)
            if error.status() == StatusCode::SERVICE_UNAVAILABLE
                && (set.address.is_empty()
                    || service.addresses.person_address(&caller, &set.address)? == address) =>
        {
            (address.to_string(), String::new())
        }
        Err(error) => return Err(error),
    };
    if !set.address.is_empty() && service.addresses.person_address(&caller, &set.address)?.as_str() != address
    {
        let hint = "add an alias with `addresses`, or use POST /v1/people/{address}/extension";
        return Err(ApiError::bad_request(
            format!("the main address {address} cannot be changed by a PATCH"),
            hint,
        ));
    }
    let fields = v1::PersonFields { address, ..set.into() };
    let Tagged(person, revision) = changed(service.people.set(&caller, fields, false, &condition).await?);
    Ok(Tagged(json::Person { tenant, ..person }, revision))
}

pub async fn renumber_person(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments(address): Segments,
    sent: Sent<json::NewExtension>,
) -> TaggedReply<json::Person> {
    service.gate.access.check::<op::RenumberPerson>(&caller)?;
    let address = service.addresses.person_address(&caller, &address)?;
    let extension = body(sent, r#"send {"to": "205"}, or {"to": "102", "swap": true}"#)?;
    Ok(changed(service.people.renumber(&caller, &address, extension, &condition).await?))
}

pub async fn merge_people(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments(address): Segments,
    sent: Sent<json::MergeWith>,
) -> ApiResult<Json<json::Merged>> {
    service.gate.access.check::<op::MergePeople>(&caller)?;
    let address = service.addresses.person_address(&caller, &address)?;
    let merge = body(sent, r#"send {"with": "ben.roth@example.com", "preview": true}"#)?;
    Ok(Json(service.people.merge(&caller, &address, merge, &condition).await?.into()))
}

pub async fn pairs(service: Shared, caller: Caller) -> JsonReply<json::UnpairedPeople> {
    Ok(Json(service.people.unpaired(&caller).await?))
}

pub async fn merge_pairs(
    service: Shared,
    caller: Caller,
    sent: Sent<json::PersonPairs>,
) -> JsonReply<json::PersonPairs> {
    service.gate.access.check::<op::MergePeople>(&caller)?;
    let pairs = body(sent, r#"send {"pairs": [{"person": "anna@example.com", "entry": "101"}]}"#)?;
    service.people.merge_pairs(&caller, &pairs.pairs).await?;
    Ok(Json(pairs))
}

pub async fn erase_person(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments(address): Segments,
) -> ApiResult<(StatusCode, Json<json::Erased>)> {
    let address = service.addresses.person_address(&caller, &address)?;
    let is_unknown_address = service.people.is_unknown_address(&caller, &address).await;
    let erasure = service.people.erase(&caller, &address, &condition).await?;
    let warning = match erasure.has_account {
        true => format!(
            "{} has an account in the accounts file or at billing, so the person will return; remove the account there",
            erasure.address
        ),
        false if erasure.is_unchecked => {
            "billing did not answer; if it has the account, the person will return. Erase again when it answers".to_owned()
        }
        false if is_unknown_address => UNKNOWN_ADDRESS.to_owned(),
        false if erasure.has_pbx => {
            "remove the extension from the PBX too; its later calls are recorded, and the next holder would find them".to_owned()
        }
        false => String::new(),
    };
    let warning = crate::features::people::joined(&warning, &erasure.tokens_left);
    let status = if erasure.is_finished { StatusCode::OK } else { StatusCode::ACCEPTED };
    Ok((status, Json(json::Erased { address: erasure.address, finished: erasure.is_finished, warning })))
}

pub async fn name(
    service: Shared,
    caller: Caller,
    Segments(name): Segments,
) -> JsonReply<json::NamedAddress> {
    Ok(Json(json::NamedAddress { address: service.people.find_name(&caller, &name).await?.to_string() }))
}

/// Streams the people from the first page on, up to the limit of the request.
fn table(
    service: Shared,
    caller: Caller,
    request: v1::FindPeopleRequest,
    first: v1::FoundPeople,
) -> Response {
    let later = stream::try_unfold(next_request(request, &first), move |request| {
        let service = service.clone();
        let caller = caller.clone();
        async move {
            let Some(request) = request else { return Ok::<_, ApiError>(None) };
            let found = service.people.find(&caller, request.clone()).await?;
            let next = next_request(request, &found);
            Ok(Some((rows(found), next)))
        }
    });
    csv::download("people.csv", Body::from_stream(stream::iter([Ok(head() + &rows(first))]).chain(later)))
}

/// Returns the names of the columns, which an import reads.
fn head() -> String {
    let texts: Vec<_> = PERSON_TEXTS.iter().map(|field| field.key).collect();
    csv::head(&[&["address"], &texts[..], &["role", "addresses", "blocked"]].concat())
}

fn rows(found: v1::FoundPeople) -> String {
    // An import of this table would bring back the leavers whom a list has hidden.
    let has_left = |person: &v1::Person| person.is_missing && !person.is_supplied;
    let people = found.people.into_iter().filter(|shown| !shown.person.as_ref().is_some_and(has_left));
    csv::written(people.map(|shown| {
        let record = shown.person.clone().unwrap_or_default();
        let person = json::Person::from(shown);
        // An empty cell changes nothing, so the import of an old table lifts no later block.
        let blocked = if person.blocked { "yes" } else { "" };
        let mut cells = vec![person.address];
        cells.extend(PERSON_TEXTS.iter().map(|field| (field.stored)(&record).to_owned()));
        cells.extend([person.role.into(), person.addresses.join(", "), blocked.to_owned()]);
        cells
    }))
}

fn next_request(request: v1::FindPeopleRequest, found: &v1::FoundPeople) -> Option<v1::FindPeopleRequest> {
    let offset = next_offset(&request, found)?;
    let limit = request.limit.checked_sub(offset - request.offset).filter(|left| *left > 0)?;
    Some(v1::FindPeopleRequest { offset, limit, ..request })
}

fn next_offset(request: &v1::FindPeopleRequest, found: &v1::FoundPeople) -> Option<u32> {
    let next = request.offset.checked_add(u32::try_from(found.people.len()).ok()?)?;
    (request.offset < next && next < found.count).then_some(next)
}

/// Returns the slug of a department. An empty slug would select all people.
fn department(typed: &str) -> ApiResult<String> {
    match catalogue::slug(typed) {
        slug if slug.is_empty() && !typed.trim().is_empty() => Err(ApiError::bad_request(
            format!("{typed:?} is not a department"),
            "write a `name` or a `slug` of `departments`",
        )),
        slug => Ok(slug),
    }
}

fn changed(changed: v1::PersonChanged) -> Tagged<json::Person> {
    let Tagged(person, revision) = tagged(changed.person.unwrap_or_default());
    Tagged(json::Person { warning: changed.warning, ..person }, revision)
}

fn tagged(shown: v1::ShownPerson) -> Tagged<json::Person> {
    let revision = shown.person.as_ref().map(|person| person.revision.to_string());
    Tagged(shown.into(), revision)
}

fn no_person(address: &PresentityKey) -> ApiError {
    let error = format!("the directory has no person with the address {address}");
    ApiError::not_found(error, reasons::find_people())
}
