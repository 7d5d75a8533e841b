//! The audit log: who changed what of whom, when, and through which door.

use api::error::{ApiError, ApiResult};
use api::rest::credentials::audit_table;
use askama::Template;
use http_api::json::{self, AuditDoor};
use jiff::civil::Date;
use presence::status::Status;
use proto::v1;

use super::form::{Form, answer};
use super::tenant::as_typed;
use super::timeline::begin_of;
use super::{Visit, link};
use crate::frame::Frame;
use crate::language::t;
use crate::view::{Moment, label};
use crate::visitor::{Answer, Fields};

/// The entries that the page shows.
const MAX_ENTRIES: usize = 300;

#[derive(Template)]
#[template(path = "admin/audit.html")]
struct AuditPage<'a> {
    frame: Frame,
    form: Form,
    query: &'a Fields,
    found: Found,
    export: String,
}

#[derive(Default)]
struct Found {
    entries: Vec<(Moment, json::AuditedChange)>,
    has_more: bool,
    /// As in `AuditPiece`.
    is_partial: bool,
    warning: String,
}

pub async fn page(visit: Visit) -> Answer {
    let (mut form, found) = match find(&visit).await {
        Ok(found) => (Form::after(&visit.query), found),
        Err(error) => (Form::refused(Fields::default(), error), Found::default()),
    };
    form.domain = visit.query.get("domain").to_owned();
    let export = link(
        "/admin/audit/export",
        &["search", "from", "to", "zone", "domain"].map(|name| (name, visit.query.get(name))),
    );
    answer(form, |form| AuditPage { frame: visit.visitor.frame(), form, query: &visit.query, found, export })
}

pub async fn export(visit: Visit) -> Answer {
    Ok(audit_table(&visit.visitor.pages.service, visit.caller(), request(&visit, 0)?).await?)
}

/// Returns an entry with its detail in the words of the pages. `what` stays, because the search and the export have that text.
pub fn row(line: v1::AuditLine) -> (Moment, json::AuditedChange) {
    let at = Moment::of(line.at);
    let mut entry = json::AuditedChange::from(line);
    entry.detail = detail(&entry.what, &entry.detail);
    (at, entry)
}

fn detail(what: &str, stored: &str) -> String {
    const SEPARATORS: [char; 3] = [' ', ',', ';'];
    let with_prefix = |part: &str| {
        let word = part.trim_end_matches(SEPARATORS);
        as_typed(word) + &part[word.len()..]
    };
    match (what, Status::parse(stored)) {
        ("status set", Some(status)) => label(status),
        _ if what.starts_with("pres-rules") && stored.is_empty() => t("admin-audit-visibility").into(),
        _ => stored.split_inclusive(SEPARATORS).map(with_prefix).collect(),
    }
}

async fn find(visit: &Visit) -> ApiResult<Found> {
    let mut pieces =
        visit.service().audit.entries(visit.caller(), request(visit, MAX_ENTRIES as u32 + 1)?).await?;
    let mut found = Found::default();
    while let Some(piece) = pieces.message().await? {
        found.is_partial |= piece.is_partial;
        found.warning += &piece.warning;
        found.entries.extend(piece.lines.into_iter().map(row));
    }
    found.has_more = found.entries.len() > MAX_ENTRIES;
    found.entries.truncate(MAX_ENTRIES);
    Ok(found)
}

/// The dates are days of the visitor, and both are included.
fn request(visit: &Visit, limit: u32) -> ApiResult<v1::AuditRequest> {
    let (from, to, (zone, _)) = (visit.date("from")?, visit.date("to")?, visit.zone()?);
    if from.zip(to).is_some_and(|(from, to)| to < from) {
        return Err(ApiError::bad_request(t("admin-audit-reversed"), t("admin-audit-swap-dates")));
    }
    let begin = |day: Option<Date>| day.map_or(0, |day| begin_of(day, &zone));
    let (from, to) = (begin(from), begin(to.and_then(|day| day.tomorrow().ok())));
    Ok(v1::AuditRequest { from, to, search: visit.query.get("search").to_owned(), limit, rights: None })
}

impl AuditPage<'_> {
    /// The names of protocols and programs are the same in every language.
    fn door(&self, entry: &json::AuditedChange) -> String {
        match entry.door {
            AuditDoor::Page => t("admin-audit-door-page").into(),
            AuditDoor::Phone => t("admin-audit-door-phone").into(),
            AuditDoor::Accounts => t("admin-audit-door-accounts").into(),
            _ => entry.door.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_detail_has_the_words_of_the_pages() {
        assert_eq!(detail("tenant changed", "targets: _00!, _1XX; _+49!"), "targets: 00*, _1XX; +49*");
        assert_eq!(detail("status set", "donotdisturb"), "Do not disturb");
    }
}
