//! The lists to which phones subscribe: stored lists, and those that follow from the directory.

use api::error::{ApiError, ApiResult};
use api::features::conditions::{self, Conditional};
use api::rest::input::PresentityPath;
use api::rest::policy::{self, PARKING};
use askama::Template;
use axum::extract::Query;
use axum::http::Uri;
use document_kinds::DocumentKind;
use http_api::json;
use placement::PresentityKey;
use presence::format::resource_lists::{self, MAX_ENTRIES, ResourceEntry};
use proto::v1;

use super::form::{Done, Form, Outcome, answer};
use super::{Editor, Scope, Visit, taken};
use crate::frame::Frame;
use crate::language::{t, translated};
use crate::view::short;
use crate::visitor::{Answer, Fields, explained};

const PATH: &str = "/admin/lists";
/// The lists of each kind that the page shows.
const MAX_LISTS: usize = 1_000;

/// `list` in the query is the address of the list in the form; without such a list the form adds a list.
pub struct ListsEditor;

#[derive(Template)]
#[template(path = "admin/lists.html")]
struct ListsPage {
    frame: Frame,
    form: Form,
    scope: Scope,
    stored: Vec<String>,
    /// The whole tenant, then its departments, each with the address of its list.
    derived: Vec<(v1::Department, String)>,
    /// Why lists are missing.
    gap: String,
    /// The managers did not answer.
    is_unread: bool,
    edited: String,
    revision: String,
    /// The form has the parking slots, which are no people.
    is_parking: bool,
    /// The name of a new list.
    proposed: String,
    /// An entry a line.
    entries: String,
}

impl Editor for ListsEditor {
    async fn show(visit: &Visit, mut form: Form) -> Answer {
        let (service, scope) = (visit.service(), visit.scope().await);
        let (mut edited, mut entries) = (String::new(), String::new());
        let mut revision = String::new();
        if !visit.query.get("list").is_empty() {
            let address = address(visit, visit.query.get("list"))?;
            let list = service.documents.get(visit.caller(), &address, DocumentKind::List).await?;
            revision = conditions::revision(&list).unwrap_or_default();
            if !list.document.is_empty() {
                let lines = resource_lists::parse_stored(&list.document).unwrap_or_else(|error| {
                    form.warning = t("admin-lists-damaged").with("error", error).into();
                    Vec::new()
                });
                edited = address.to_string();
                entries = lines.iter().map(line).collect();
            }
        }
        let request = v1::FindPeopleRequest { limit: 1, ..Default::default() };
        let found = tokio::try_join!(
            service.documents.lists(&scope.caller),
            service.people.find(&scope.caller, request)
        );
        let mut gap = found.as_ref().err().map(|error| explained(error).1).unwrap_or_default();
        let (mut stored, found) = found.unwrap_or_default();
        stored.retain(|list| catalogue::domain_of(list) == scope.domain);
        let is_unread = !gap.is_empty();
        if stored.len().max(found.departments.len()) > MAX_LISTS {
            gap = t("admin-lists-first-only").with("max", MAX_LISTS).into();
        }
        stored.truncate(MAX_LISTS);
        let everybody = v1::Department {
            slug: String::new(),
            name: t("admin-lists-everybody").into(),
            people: found.count,
        };
        let departments = found.departments.into_iter().filter(|department| !department.slug.is_empty());
        let derived = [everybody].into_iter().filter(|all| all.people > 0).chain(departments.take(MAX_LISTS));
        let derived =
            derived.map(|one| (one.clone(), catalogue::list_address(&one.slug, &scope.domain))).collect();
        answer(form, |form| ListsPage {
            frame: visit.visitor.frame(),
            form,
            scope,
            stored,
            derived,
            gap,
            is_unread,
            edited,
            revision,
            is_parking: visit.query.get("list").split('@').next() == Some(PARKING),
            proposed: visit.query.get("list").to_owned(),
            entries,
        })
    }

    async fn change(visit: &Visit, fields: &Fields) -> ApiResult<Outcome> {
        let caller = visit.caller().clone();
        let is_new = fields.has("address");
        let list = address(visit, if is_new { fields.get("address") } else { visit.query.get("list") })?;
        let domain = ("domain", list.domain());
        let unchanged = Conditional::if_revision(fields.get("revision"));
        if fields.get("do") == "remove" {
            policy::remove_list(visit.api(), caller, unchanged, PresentityPath(list.clone())).await?;
            visit.service().streams.lists.forget(&list);
            return Ok(Outcome::done(Done::Removed, PATH, &[domain]));
        }
        if is_new
            && !visit.service().documents.get(&caller, &list, DocumentKind::List).await?.document.is_empty()
        {
            return Err(taken("list", list.as_str()));
        }
        let entries = visit.with_names_resolved(list.domain(), fields.get("entries")).await?;
        if entries.is_empty() {
            return Err(ApiError::bad_request(t("admin-lists-no-entries"), t("admin-lists-write-entries")));
        }
        let sent = Ok(serde_json::json!(json::List { entries, ..json::List::default() }).to_string().into());
        let query = Query::try_from_uri(&Uri::from_static("/"));
        let condition = if is_new { Conditional::if_new() } else { unchanged };
        let stored =
            policy::set_list(visit.api(), caller, condition, PresentityPath(list.clone()), query, sent)
                .await?
                .0;
        visit.service().streams.lists.forget(&list);
        let warning = policy::list_warning(visit.service(), &list, &stored).await;
        Ok(Outcome::saved(&translated(&warning), PATH, &[domain, ("list", list.as_str())]))
    }
}

/// A name alone is in the domain of the page.
fn address(visit: &Visit, typed: &str) -> ApiResult<PresentityKey> {
    if typed.contains('@') {
        return visit.service().addresses.presentity(typed);
    }
    // The address is typed into phones, where `Sales%20Team` invites mistakes.
    let name = if typed.contains(' ') { catalogue::slug(typed) } else { typed.to_owned() };
    visit.service().addresses.presentity(&format!("{name}@{}", visit.domain()))
}

/// Writes an entry as it can be typed. A typed name has no escape for a quotation mark.
fn line(entry: &ResourceEntry) -> String {
    match &*entry.name {
        "" => format!("{}\n", short(&entry.uri)),
        name => format!("\"{}\" <{}>\n", name.replace(['"', '“', '”'], "'"), short(&entry.uri)),
    }
}
