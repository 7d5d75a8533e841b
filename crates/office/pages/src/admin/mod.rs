//! The pages of a tenant's administrator. An operator has the same pages for all tenants.
//!
//! | file | what |
//! |---|---|
//! | `form` | what a page shows after a form: what was typed, the refusal, a secret |
//! | `people`, `person` | the directory for managing, and the record of one person |
//! | `pairs` | the people whom two sources may have added twice |
//! | `import`, `upload` | the preview and the import of people; forms with a file |
//! | `invitations`, `login` | invitations for many people; how a tenant logs in |
//! | `rules`, `lists` | the default rules and the lists of a domain |
//! | `connectors`, `pbx`, `settings` | forms for settings in JSON, which the managers check |
//! | `tokens`, `audit`, `tenant` | stored tokens, also that of SCIM; the audit log, and the options of tenants |
//! | `customer` | the operator's page of one tenant |
//! | `chart`, `timeline` | the day and the week of a person or a department, from the record of changes |

mod audit;
mod chart;
mod connectors;
mod customer;
mod form;
mod import;
mod invitations;
mod lists;
mod login;
mod pairs;
mod pbx;
mod people;
mod person;
mod rules;
mod settings;
mod tenant;
mod timeline;
mod tokens;
mod upload;

use std::sync::Arc;

use api::clients::caller::Caller;
use api::clients::rights::Rights;
use api::error::{ApiError, ApiResult};
use api::rest::input::Shared;
use api::server::routing::{get, post};
use api::service::ApiService;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, FromRequestParts, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::routing::MethodRouter;
use document_kinds::DocumentKind;
use form::{Form, Outcome};
use jiff::civil::Date;
use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};
use placement::PresentityKey;
use presence::format::resource_lists::MAX_ENTRIES;
use proto::Right;

use super::Pages;
use super::language::t;
use super::person::names::ColleagueNames;
use super::visitor::{Answer, Fields, Refusal, Visitor, see_other};

/// The longest form with a list or a rule, in bytes. A form escapes most punctuation as three bytes.
const MAX_LONG_FORM: usize = 2 * DocumentKind::List.max_bytes();
/// The most domains or tenants in a select box. With more the name is typed, so that a page does not grow with the customers.
const MAX_OPTIONS: usize = 100;

pub(super) fn routes() -> Router<Arc<Pages>> {
    Router::new()
        .route("/admin", get(people::page))
        .route("/admin/person", editor::<person::PersonEditor>())
        .route("/admin/person/export", get(person::export))
        .route("/admin/pairs", editor::<pairs::PairsEditor>().layer(DefaultBodyLimit::max(MAX_LONG_FORM)))
        .route("/admin/import", get(import::page).merge(post(import::send)))
        .route("/admin/rules", editor::<rules::RulesEditor>().layer(DefaultBodyLimit::max(MAX_LONG_FORM)))
        .route("/admin/lists", editor::<lists::ListsEditor>().layer(DefaultBodyLimit::max(MAX_LONG_FORM)))
        .route("/admin/connectors", editor::<connectors::ConnectorsEditor>())
        .route("/admin/pbx", editor::<pbx::PbxEditor>())
        .route("/admin/tokens", editor::<tokens::TokensEditor>())
        .route("/admin/scim", editor::<tokens::ScimEditor>())
        .route("/admin/invitations", get(invitations::page).merge(post(invitations::download)))
        .route("/admin/login", editor::<login::LoginEditor>())
        .route("/admin/audit", get(audit::page))
        .route("/admin/audit/export", get(audit::export))
        .route("/admin/tenant", editor::<tenant::TenantEditor>())
        .route("/operator/customers", editor::<tenant::TenantEditor>())
        .route("/operator/customers/usage", get(customer::usage))
        .route("/admin/chart", get(chart::page))
}

/// A page with forms. They are sent to the address of the page, with its query, so a refusal shows the same page.
trait Editor: 'static {
    fn show(visit: &Visit, form: Form) -> impl Future<Output = Answer> + Send;

    fn change(visit: &Visit, fields: &Fields) -> impl Future<Output = ApiResult<Outcome>> + Send;
}

fn editor<E: Editor>() -> MethodRouter<Arc<Pages>> {
    let show = |visit: Visit| async move { E::show(&visit, Form::after(&visit.query)).await };
    let change = |visit: Visit, body: Bytes| async move {
        let fields = Fields::of_form(&visit.visitor, &body)?;
        let mut form = match E::change(&visit, &fields).await {
            Ok(Outcome::SeeOther(path)) => return Ok(see_other(&visit.with_domain(path))),
            Ok(Outcome::Show(form)) => *form,
            Err(error) if error.status() == StatusCode::PRECONDITION_FAILED => {
                Form::refused(fields, outdated())
            }
            Err(error) => Form::refused(fields, error),
        };
        form.domain = visit.query.get("domain").to_owned();
        E::show(&visit, form).await
    };
    get(show).merge(post(change))
}

/// A request of an administrator or an operator. Other visitors are refused before the body is read.
struct Visit {
    visitor: Visitor,
    /// The visitor. An operator is limited to the tenant of `domain` in the query.
    caller: Caller,
    query: Fields,
}

/// The domain that a page is about.
struct Scope {
    domain: String,
    /// All domains of the visitor.
    domains: Vec<String>,
    /// The visitor, limited to the tenant of the domain.
    caller: Caller,
}

impl FromRequestParts<Arc<Pages>> for Visit {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, pages: &Arc<Pages>) -> Result<Visit, Refusal> {
        let visitor = Visitor::from_request_parts(parts, pages).await?;
        pages.service.gate.access.scope(Right::Administer("these pages"), visitor.logged_in()?)?;
        let query = Fields::parse(parts.uri.query().unwrap_or_default().as_bytes());
        let mut caller = visitor.caller.clone();
        let is_of_customer = parts.uri.path().starts_with("/admin") && !query.get("domain").is_empty();
        if is_of_customer && caller.rights == Some(Rights::Everything) {
            caller = pages.service.gate.within_tenant(caller, query.get("domain")).await?;
        }
        Ok(Visit { visitor, caller, query })
    }
}

impl Visit {
    fn service(&self) -> &ApiService {
        &self.visitor.pages.service
    }

    /// Returns the first argument of the handlers of the JSON API, for the checks and warnings that only they have.
    fn api(&self) -> Shared {
        State(self.visitor.pages.service.clone())
    }

    fn caller(&self) -> &Caller {
        &self.caller
    }

    fn is_operator(&self) -> bool {
        self.caller().rights == Some(Rights::Everything)
    }

    /// Returns the domain of the query, or else the visitor's own domain.
    fn domain(&self) -> String {
        match self.query.get("domain") {
            "" => catalogue::domain_of(&self.service().addresses.example(self.caller(), "user")).to_owned(),
            domain => domain.to_ascii_lowercase(),
        }
    }

    /// Adds the domain of the query to the target of a redirect, so that an operator stays with the same customer.
    fn with_domain(&self, target: String) -> String {
        let domain = self.query.get("domain");
        // A change of a tenant may have removed the domain.
        let is_of_customer = target.starts_with("/admin") && !target.starts_with("/admin/tenant");
        match target.split_once('?') {
            Some((path, query)) if is_of_customer && !domain.is_empty() && !query.contains("domain=") => {
                format!("{}&{query}", link(path, &[("domain", domain)]))
            }
            _ => target,
        }
    }

    async fn scope(&self) -> Scope {
        let domain = self.domain();
        let mut caller = self.visitor.caller.clone();
        let mut domains = caller.rights.iter().flat_map(Rights::domains).cloned().collect::<Vec<_>>();
        if self.is_operator() {
            // Rules and PBXs work without the list of tenants.
            let tenants = self.service().tenants.list(&caller).await.unwrap_or_default();
            for tenant in tenants.into_iter().filter_map(|shown| shown.tenant) {
                if tenant.domains.contains(&domain) {
                    caller.rights = Some(Rights::Domains(tenant.domains.clone().into()));
                }
                domains.extend(tenant.domains);
            }
            domains.sort();
        }
        Scope { domain, domains, caller }
    }

    /// Returns the lines of a field, with the extension or the address in place of each full name.
    async fn with_names_resolved(&self, domain: &str, typed: &str) -> ApiResult<Vec<String>> {
        let owner = PresentityKey::of_domain(domain);
        let mut lines = texts(typed);
        let mut searches = 0;
        for line in &mut lines {
            let mut entries: Vec<String> = line.split(',').map(str::to_owned).collect();
            for entry in &mut entries {
                let name = entry.trim();
                if !is_full_name(name) || searches == MAX_ENTRIES {
                    continue;
                }
                searches += 1;
                let found = ColleagueNames::search(self.service(), self.caller(), &owner, name).await?;
                let target = found.target_named(name).map_err(|_| {
                    let error = t("admin-no-single-person").with("name", notation::quoted(name));
                    ApiError::bad_request(error, t("admin-write-extension"))
                })?;
                *entry = target;
            }
            *line = entries.join(",");
        }
        Ok(lines)
    }

    /// Returns the time zone of the query, and its name: the typed zone, else the offset that the script has set, else UTC.
    fn zone(&self) -> ApiResult<(TimeZone, String)> {
        let (name, minutes_behind) =
            (self.query.get("tz"), self.query.get("zone").parse::<i16>().unwrap_or(0));
        if !name.is_empty() {
            let unknown = |_| {
                ApiError::bad_request(
                    t("admin-no-zone").with("value", format!("{name:?}")),
                    t("admin-write-zone"),
                )
            };
            let zone = jiff::tz::db().get(name).or_else(|_| TimeZoneDatabase::bundled().get(name));
            return Ok((zone.map_err(unknown)?, name.to_owned()));
        }
        Ok(match Offset::from_seconds(-60 * i32::from(minutes_behind)) {
            Ok(offset) if !offset.is_zero() => (TimeZone::fixed(offset), format!("UTC{offset}")),
            _ => (TimeZone::UTC, "UTC".to_owned()),
        })
    }

    /// Returns the date in a parameter of the query; `None` if the parameter is empty.
    fn date(&self, name: &str) -> ApiResult<Option<Date>> {
        let text = self.query.get(name);
        let date = text.parse::<Date>().ok().filter(|date| (1971..9999).contains(&date.year()));
        match date {
            None if !text.is_empty() => Err(ApiError::bad_request(
                t("admin-no-date").with("value", format!("{text:?}")),
                t("admin-write-date"),
            )),
            date => Ok(date),
        }
    }
}

/// Returns a path with those parameters that are not empty.
fn link(path: &str, parameters: &[(&str, &str)]) -> String {
    let mut query = form_urlencoded::Serializer::new(String::new());
    match query.extend_pairs(parameters.iter().filter(|(_, value)| !value.is_empty())).finish() {
        query if query.is_empty() => path.to_owned(),
        query => format!("{path}?{query}"),
    }
}

/// Returns a typed text as the list of texts that the checks take; an empty list for an empty text.
fn texts(typed: &str) -> Vec<String> {
    typed.lines().map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

/// Returns whether an entry is like `Anna Berg`. A single word is the name of an account or of a list.
fn is_full_name(entry: &str) -> bool {
    let has_only_words = entry.chars().all(|letter| letter.is_alphabetic() || " -.'’".contains(letter));
    entry.contains(' ') && has_only_words
}

/// Returns the refusal of a new thing whose name is taken. The API would replace the other thing. `what` is an English word, by which
/// a translation selects its sentence.
fn taken(what: &str, name: &str) -> ApiError {
    let error = t("admin-taken").with("what", what).with("name", format!("{name:?}"));
    ApiError::conflict(error, t("admin-taken-remedy").with("what", what))
}

/// Returns the refusal of a form whose revision is outdated. The refusal of the API speaks of headers.
fn outdated() -> ApiError {
    let error = t("admin-outdated");
    ApiError::new(StatusCode::PRECONDITION_FAILED, error, t("admin-outdated-remedy"))
}

fn missing(what: &str, name: &str) -> ApiError {
    let error = t("admin-missing").with("what", what).with("name", format!("{name:?}"));
    ApiError::not_found(error, t("admin-missing-cause"))
}
