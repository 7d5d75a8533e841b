//! The list of people for managing them, a page at a time. Their statuses are on the page of colleagues.

use std::collections::BTreeSet;

use api::error::ApiResult;
use askama::Template;
use http_api::json::{self, PersonState};
use proto::{op, v1};

use super::form::{Form, answer};
use super::{Visit, link};
use crate::frame::Frame;
use crate::language::{Phrase, t};
use crate::visitor::{Answer, see_other};

const PAGE: u32 = 50;

#[derive(Template)]
#[template(path = "admin/people.html")]
struct PeoplePage<'a> {
    frame: Frame,
    form: Form,
    search: &'a str,
    department: &'a str,
    departments: Vec<v1::Department>,
    /// Only phones that register through Vedette are known, so an empty column would suggest that no person has a phone.
    shows_phones: bool,
    people: Vec<ManagedPerson>,
    /// The same extension may be in several domains.
    shows_domains: bool,
    /// The number of the first person of the page, from 1.
    first: usize,
    count: u32,
    /// The open questions of the visitor's tenants.
    questions: u64,
    /// The people without a number, in the tenants that also have numbers without a person.
    unpaired: u64,
    /// Empty if there is no such page.
    previous: String,
    next: String,
}

/// A person, and what decides which actions a page offers.
#[derive(Default)]
pub struct ManagedPerson {
    pub person: json::Person,
    /// A question about this person is open.
    pub is_waiting: bool,
    pub is_from_scim: bool,
    is_invited: bool,
    is_registered: bool,
    /// The log-in ends with an account of billing or the accounts file.
    pub login_needs_account: bool,
}

pub async fn page(visit: Visit) -> Answer {
    let filters = ["search", "department", "status", "domain"].map(|name| (name, visit.query.get(name)));
    // Bookmarks of version 0.3.0 filter this list by status.
    if !visit.query.get("status").is_empty() {
        return Ok(see_other(&link("/reception", &filters)));
    }
    let search = visit.query.get("search");
    let department = visit.query.get("department");
    let offset = visit.query.get("offset").parse::<u32>().unwrap_or(0);
    let request = v1::FindPeopleRequest {
        search: search.to_owned(),
        department: department.to_owned(),
        offset,
        limit: PAGE,
        with_phones: true,
        ..Default::default()
    };
    let found = visit.service().people.find(visit.caller(), request).await?;
    let tenants =
        visit.service().gate.call::<op::FindTenants>(visit.caller(), Default::default()).await?.tenants;
    let invited = invited(&visit).await?;
    let mut people: Vec<_> = found.people.into_iter().map(ManagedPerson::of).collect();
    for row in &mut people {
        row.is_invited = invited.contains(&row.person.address);
        row.is_registered = found.registered.contains(&row.person.address);
    }
    let page_at = |offset: u32| {
        let offset = offset.to_string();
        link("/admin", &[&filters[..], &[("offset", offset.as_str())]].concat())
    };
    let next = Some(offset.saturating_add(PAGE)).filter(|next| *next < found.count);
    let previous = (offset > 0).then(|| offset.min(found.count).saturating_sub(PAGE));
    answer(Form::after(&visit.query), |form| PeoplePage {
        frame: visit.visitor.frame(),
        form,
        search,
        department,
        departments: found.departments,
        shows_phones: people.iter().any(|row| row.is_registered),
        people,
        shows_domains: visit.caller().rights.as_ref().is_none_or(|rights| rights.domains().len() != 1),
        first: offset as usize + 1,
        count: found.count,
        questions: tenants.iter().map(|tenant| tenant.questions).sum(),
        unpaired: tenants
            .iter()
            .filter(|tenant| tenant.unpaired_entries > 0)
            .map(|tenant| tenant.unpaired_people)
            .sum(),
        previous: previous.map(page_at).unwrap_or_default(),
        next: next.map(page_at).unwrap_or_default(),
    })
}

/// Returns the addresses with an open invitation. The invitations of all tenants would be too many to read for each page.
async fn invited(visit: &Visit) -> ApiResult<BTreeSet<String>> {
    if visit.is_operator() && visit.caller().tenant.is_none() {
        return Ok(BTreeSet::new());
    }
    let request = v1::FindPassesRequest { kind: v1::PassKind::Invitation.into(), ..Default::default() };
    let found = visit.service().gate.call::<op::FindPasses>(visit.caller(), request).await?;
    Ok(found.passes.into_iter().map(|invitation| invitation.address).collect())
}

impl ManagedPerson {
    pub fn of(shown: v1::ShownPerson) -> ManagedPerson {
        let record = shown.person.as_ref();
        ManagedPerson {
            is_waiting: record.is_some_and(|person| person.waiting.is_some()),
            is_from_scim: record
                .is_some_and(|person| catalogue::supplier_record(person, catalogue::SCIM).is_some()),
            login_needs_account: record.is_some_and(|person| person.login_needs_account),
            is_invited: false,
            is_registered: false,
            person: shown.into(),
        }
    }

    pub fn title(&self) -> &str {
        if self.person.name.is_empty() { &self.person.number } else { &self.person.name }
    }

    pub fn is_active(&self) -> bool {
        self.person.state == PersonState::Present && !self.person.blocked
    }

    /// Returns how the person logs in to the pages, or why not.
    pub fn login(&self) -> Phrase {
        let person = &self.person;
        match person.state {
            PersonState::Erasing => t("admin-people-erasing"),
            PersonState::Missing => t("admin-has-left"),
            _ if person.blocked => t("admin-people-blocked"),
            _ if !person.issuer.is_empty() => t("admin-people-single-sign-on"),
            _ if person.has_password => t("admin-people-own-password"),
            _ if self.is_invited => t("admin-people-invited"),
            _ if person.has_sip_password || person.supplied => t("admin-people-phone-password"),
            _ => t("admin-people-no-login"),
        }
    }
}
