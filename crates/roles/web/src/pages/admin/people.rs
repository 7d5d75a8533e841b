//! The directory of people, a page at a time, with their live statuses.

use askama::Template;
use http_api::json;
use placement::PresentityKey;
use presence::status::Status;
use proto::v1;

use super::form::{Form, answer};
use super::{Visit, link};
use crate::pages::board::Board;
use crate::pages::view::{Shown, label};
use crate::pages::visitor::{Answer, Frame};
use crate::pages::wall::events_path;

const PAGE: u32 = 50;

#[derive(Template)]
#[template(path = "admin/people.html")]
struct PeoplePage<'a> {
    frame: Frame,
    form: Form,
    search: &'a str,
    department: &'a str,
    status: &'a str,
    departments: Vec<v1::Department>,
    /// Names and labels.
    statuses: Vec<(&'static str, &'static str)>,
    people: Vec<(json::Person, Shown)>,
    /// The number of the first person of the page, from 1.
    first: usize,
    count: u32,
    warning: String,
    /// Empty if there is no such page.
    previous: String,
    next: String,
}

pub async fn page(visit: Visit) -> Answer {
    let [search, department, status] = ["search", "department", "status"].map(|name| visit.query.get(name));
    let offset = visit.query.get("offset").parse::<u32>().unwrap_or(0);
    let request = v1::FindPeopleRequest {
        search: search.to_owned(),
        department: department.to_owned(),
        status: status.to_owned(),
        offset,
        limit: PAGE,
        ..Default::default()
    };
    let found = visit.service().people.find(visit.caller(), request).await?;
    visit.visitor.log_exception("people");
    let people: Vec<_> = found.people.into_iter().map(json::Person::from).collect();
    let (mut shown, mut events) = (Vec::new(), String::new());
    if !people.is_empty() {
        let addresses = people.iter().map(|person| PresentityKey::restored(&person.address)).collect();
        shown = Board::open(&visit.pages, visit.caller(), addresses).await?.shown;
        events = events_path(people.iter().map(|person| &*person.address));
    }
    let page_at = |offset: u32| {
        let offset = offset.to_string();
        link(
            "/admin",
            &[("search", search), ("department", department), ("status", status), ("offset", &offset)],
        )
    };
    let next = Some(offset.saturating_add(PAGE)).filter(|next| *next < found.count);
    let previous = (offset > 0).then(|| offset.min(found.count).saturating_sub(PAGE));
    answer(Form::after(&visit.query), |form| PeoplePage {
        frame: Frame { events, ..visit.visitor.frame() },
        form,
        search,
        department,
        status,
        departments: found.departments,
        statuses: Status::names()
            .filter_map(Status::parse)
            .map(|known| (known.name(), label(known)))
            .collect(),
        people: people.into_iter().zip(shown).collect(),
        first: offset as usize + 1,
        count: found.count,
        warning: found.warning,
        previous: previous.map(page_at).unwrap_or_default(),
        next: next.map(page_at).unwrap_or_default(),
    })
}
