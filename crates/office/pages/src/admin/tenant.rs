//! The options of a tenant, which an administrator has as "Company". The operator has them in the page of each customer, and also adds,
//! suspends and removes tenants.

use api::clients::caller::Caller;
use api::error::{ApiError, ApiResult};
use api::features::conditions::unchanged_since;
use api::rest::input::whole;
use api::tenant_health::HealthReport;
use askama::Template;
use http_api::json::{self, TenantState};
use http_api::long_lists;
use proto::{Precondition, v1};
use verdict::TenantFindingKind;

use super::form::{Done, Form, Outcome, answer};
use super::{Editor, Visit, customer, link, missing, taken, texts};
use crate::frame::Frame;
use crate::language::t;
use crate::visitor::{Answer, Fields, explained};

const COMPANY: &str = "/admin/tenant";
const CUSTOMERS: &str = "/operator/customers";
/// The tenants on one page of the list.
const PAGE: usize = 100;

/// `name` in the query is the tenant. Without it the page lists the tenants, unless an administrator has only one.
pub struct TenantEditor;

#[derive(Template)]
#[template(path = "admin/tenants.html")]
struct TenantsPage<'a> {
    frame: Frame,
    form: Form,
    is_operator: bool,
    search: &'a str,
    is_long: bool,
    /// All tenants, whatever the search.
    total: usize,
    sums: Vec<(&'static str, usize, String)>,
    /// Each with the query of its page, and with what fails.
    tenants: Vec<(json::Tenant, String, Vec<&'static str>)>,
    /// The number of the first row, from 1, among the `count` tenants that the search finds.
    first: usize,
    count: usize,
    /// The queries of the neighbouring pages; empty if there is no such page.
    previous: String,
    next: String,
    /// Why the health of the PBXs is unknown; empty if it was read.
    pbx_problem: String,
}

#[derive(Template)]
#[template(path = "admin/tenant.html")]
struct CompanyPage {
    frame: Frame,
    form: Form,
    tenant: json::Tenant,
    findings: Vec<json::TenantFinding>,
    /// The forbidden targets that the administrator may remove.
    own_targets: Vec<String>,
    revision: String,
}

impl Editor for TenantEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        let name = visit.query.get("name");
        let all = visit.service().tenants.list(&for_all_tenants(visit)).await?;
        if name.is_empty() && (visit.is_operator() || all.len() != 1) {
            return list(visit, form, all).await;
        }
        let is_wanted = |shown: &v1::ShownTenant| {
            shown.tenant.as_ref().is_some_and(|tenant| name.is_empty() || tenant.name == name)
        };
        let shown = all.into_iter().find(is_wanted).ok_or_else(|| missing("customer", name))?;
        let revision = shown.tenant.as_ref().map_or(0, |stored| stored.revision).to_string();
        let mut tenant = json::Tenant::from(shown.clone());
        for targets in
            [&mut tenant.forbidden_targets, &mut tenant.allowed_targets, &mut tenant.locked_targets]
        {
            *targets = targets.iter().map(|target| as_typed(target)).collect();
        }
        if visit.is_operator() {
            return customer::page(visit, form, tenant, revision).await;
        }
        let mut own_targets = tenant.forbidden_targets.clone();
        own_targets.retain(|target| !tenant.locked_targets.contains(target));
        // The forms must stay usable while the health cannot be read.
        let report = HealthReport::read(visit.service(), visit.caller()).await;
        let findings = report.map(|report| report.findings(&shown)).unwrap_or_default();
        let findings = findings.into_iter().map(|finding| in_words_of_office(finding, &shown)).collect();
        answer(form, |form| CompanyPage {
            frame: visit.visitor.frame(),
            form,
            tenant,
            findings,
            own_targets,
            revision,
        })
    }

    async fn change(visit: &Visit, fields: &Fields) -> ApiResult<Outcome> {
        let api = &visit.service().tenants;
        let caller = for_all_tenants(visit);
        let path = if visit.is_operator() { CUSTOMERS } else { COMPANY };
        let action = fields.get("do");
        let name = if action == "add" { fields.get("name") } else { visit.query.get("name") };
        if action == "add" && tenants(visit).await?.iter().any(|tenant| tenant.name == name) {
            return Err(taken("customer", name));
        }
        if action == "erase" {
            api.remove_with_people(&caller, name, fields.get("confirmation"), Precondition::NONE).await?;
            return Ok(Outcome::SeeOther(path.to_owned()));
        }
        let request = v1::SetTenantRequest {
            name: name.to_owned(),
            is_removal: action == "remove",
            ..typed(fields)?.into()
        };
        let unchanged = unchanged_since(fields.get("revision").parse().ok());
        api.set(&caller, request, &unchanged).await?;
        if action == "remove" {
            return Ok(Outcome::done(Done::Removed, path, &[]));
        }
        // The domain keeps the menu with this customer.
        let saved = tenants(visit).await.unwrap_or_default().into_iter().find(|tenant| tenant.name == name);
        let domain = saved.and_then(|tenant| tenant.domains.into_iter().next()).unwrap_or_default();
        Ok(Outcome::done(Done::Saved, path, &[("name", name), ("domain", &domain)]))
    }
}

/// Words a finding by its kind. Where only the English text of the API has the details, the new text quotes that text.
fn in_words_of_office(finding: json::TenantFinding, shown: &v1::ShownTenant) -> json::TenantFinding {
    let kind = TenantFindingKind::ALL.into_iter().find(|kind| finding.kind == kind.name());
    let (Some(kind), Some(tenant)) = (kind, &shown.tenant) else { return finding };
    let text = match kind {
        TenantFindingKind::PbxFailing => t("admin-company-pbx-failing").with("text", &finding.text),
        TenantFindingKind::DeliveryFailing => t("admin-company-delivery-failing").with("text", &finding.text),
        TenantFindingKind::Unvouched => {
            t("admin-company-unvouched").with("text", &finding.text).with("cause", &finding.remedy)
        }
        TenantFindingKind::ConnectorFailing => {
            t("admin-company-connector-failing").with("text", &finding.text)
        }
        TenantFindingKind::Suspended if tenant.standing() == v1::TenantStanding::Removing => {
            t("admin-company-removing").with("name", &tenant.name)
        }
        TenantFindingKind::Suspended => t("admin-company-suspended").with("name", &tenant.name),
        TenantFindingKind::PeopleLimit => {
            t("admin-company-at-limit").with("name", &tenant.name).with("max", tenant.max_people)
        }
        TenantFindingKind::OpenQuestions => t("admin-company-questions").count(shown.questions),
        TenantFindingKind::Unpaired => t("admin-company-unpaired")
            .with("people", shown.unpaired_people)
            .with("numbers", shown.unpaired_entries),
    };
    // Each of these texts ends with its remedy.
    json::TenantFinding { text: text.into(), remedy: String::new(), ..finding }
}

async fn list(visit: &Visit, form: Form, all: Vec<v1::ShownTenant>) -> Answer {
    let report = HealthReport::read(visit.service(), &for_all_tenants(visit)).await;
    let pbx_problem = report.as_ref().err().map(|error| explained(error).1).unwrap_or_default();
    let healths = report.map(|report| report.healths).unwrap_or_default();
    let with_findings = |shown: v1::ShownTenant| {
        let findings = healths.of(&shown).into_iter().map(Into::into).collect();
        json::Tenant { findings: Some(findings), ..shown.into() }
    };
    let all: Vec<_> = all.into_iter().map(with_findings).collect();
    let is_long = long_lists::is_long(&all);
    let search = visit.query.get("search");
    let word = search.to_lowercase();
    let mut found = long_lists::ordered(&all);
    found.retain(|tenant| {
        let mut names = tenant.domains.iter().chain([&tenant.name]);
        names.any(|name| name.to_lowercase().contains(&word)) || marks(tenant).contains(&search)
    });

    let offset = visit.query.get("offset").parse().ok().filter(|offset| *offset < found.len()).unwrap_or(0);
    let page_at = |offset: usize| link("", &[("search", search), ("offset", &offset.to_string())]);
    let next = Some(offset + PAGE).filter(|next| *next < found.len());
    let previous = (offset > 0).then(|| offset.saturating_sub(PAGE));
    let mut tenants = Vec::new();
    for &tenant in found.iter().skip(offset).take(PAGE) {
        let domain = tenant.domains.first().map_or("", String::as_str);
        tenants.push((
            tenant.clone(),
            link("", &[("name", &tenant.name), ("domain", domain)]),
            marks(tenant),
        ));
    }
    answer(form, |form| TenantsPage {
        frame: visit.visitor.frame(),
        form,
        is_operator: visit.is_operator(),
        search,
        is_long,
        total: all.len(),
        sums: sums(&all),
        tenants,
        first: offset + 1,
        count: found.len(),
        previous: previous.map(page_at).unwrap_or_default(),
        next: next.map(page_at).unwrap_or_default(),
        pbx_problem,
    })
}

/// Returns all marks of a tenant, because an outage of the service would otherwise hide the tenant's own faults.
fn marks(tenant: &json::Tenant) -> Vec<&'static str> {
    let kinds = TenantFindingKind::ALL.into_iter().filter(|kind| has_finding(tenant, *kind));
    kinds.map(customer::mark).filter(|mark| !mark.is_empty()).collect()
}

/// Returns each mark that a tenant has, with the number of such tenants and the query that finds them.
fn sums(all: &[json::Tenant]) -> Vec<(&'static str, usize, String)> {
    let mut sums = Vec::new();
    for kind in TenantFindingKind::ALL {
        let mark = customer::mark(kind);
        let count = all.iter().filter(|tenant| has_finding(tenant, kind)).count();
        if count > 0 && !mark.is_empty() {
            sums.push((mark, count, link("", &[("search", mark)])));
        }
    }
    sums
}

fn has_finding(tenant: &json::Tenant, kind: TenantFindingKind) -> bool {
    tenant.findings.iter().flatten().any(|finding| finding.kind == kind.name())
}

/// Returns a stored pattern such as `_00!` as people write it: `00*`.
pub fn as_typed(target: &str) -> String {
    let is_number = |prefix: &&str| prefix.bytes().all(|byte| byte == b'+' || byte.is_ascii_digit());
    let prefix = target.strip_prefix('_').and_then(|rest| rest.strip_suffix('!')).filter(is_number);
    prefix.map_or_else(|| target.to_owned(), |prefix| format!("{prefix}*"))
}

/// Each form has only some of the fields, and an absent field stays as it is.
fn typed(fields: &Fields) -> ApiResult<json::SetTenant> {
    let text = |field| fields.all(field).next();
    let names = |field| text(field).map(|typed| typed.split([',', ';']).flat_map(texts).collect());
    let max_people = text("max_people").map(|typed| if typed.is_empty() { "0" } else { typed });
    let no_number = |_| {
        let error = format!("{} is not a number of people", notation::quoted(fields.get("max_people")));
        ApiError::bad_request(error, "write a whole number, or nothing for no limit")
    };
    Ok(json::SetTenant {
        domains: names("domains"),
        watched_by: names("watched_by"),
        forbidden_targets: text("forbidden")
            .map(|typed| [texts(fields.get("locked")), texts(typed)].concat()),
        allowed_targets: text("allowed").map(texts),
        shows_other_parties: text("other_parties").map(|choice| choice == "shown"),
        max_people: whole("people", max_people, 0..=u32::MAX).map_err(no_number)?,
        suspended: match fields.get("do") {
            "suspend" => Some(true),
            "resume" => Some(false),
            _ => None,
        },
        ..json::SetTenant::default()
    })
}

async fn tenants(visit: &Visit) -> ApiResult<Vec<json::Tenant>> {
    Ok(visit.service().tenants.list(&for_all_tenants(visit)).await?.into_iter().map(Into::into).collect())
}

/// The links of the menu keep the operator with one customer, and this page is the way to the others.
fn for_all_tenants(visit: &Visit) -> Caller {
    Caller { tenant: None, ..visit.caller().clone() }
}
