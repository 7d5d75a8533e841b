//! The operator's page of one customer: usage, health, tokens and audit log, with the forms that `tenant` takes.

use std::sync::Arc;

use api::clients::caller::{Caller, ChosenTenant};
use api::error::ApiResult;
use api::rest::tenants::usage_table;
use api::service::ApiService;
use api::tenant_health::HealthReport;
use askama::Template;
use http_api::json::{self, DefinedIn, TenantState};
use proto::v1;
use verdict::TenantFindingKind;

use super::form::{Form, answer};
use super::{Visit, audit, link};
use crate::frame::Frame;
use crate::view::Moment;
use crate::visitor::{Answer, explained};

/// The tokens and the entries of the audit log that the page shows.
const MAX_ROWS: u32 = 8;
/// The entries of the audit log among which the changes are found, and the entries that are no changes.
const MAX_SEARCHED: u32 = 500;
const DAILY_USE: [&str; 5] =
    ["call started", "call picked up", "logged in", "log-in failed", "session ended"];

#[derive(Template)]
#[template(path = "admin/customer.html")]
struct CustomerPage {
    frame: Frame,
    form: Form,
    tenant: json::Tenant,
    revision: String,
    /// The query that keeps the other pages with this customer.
    query: String,
    max_people: String,
    /// The present month, newest first.
    days: Section<json::DailyUsage>,
    links: Section<LinkHealth>,
    findings: Vec<json::TenantFinding>,
    tokens: Section<json::StoredToken>,
    entries: Section<(Moment, json::AuditedChange)>,
}

/// A part of the page. The forms must stay usable while a part cannot be read.
struct Section<T> {
    rows: Vec<T>,
    problem: String,
}

/// A PBX, a connector or an OpenID provider.
struct LinkHealth {
    title: String,
    path: String,
    health: v1::Health,
}

pub async fn page(visit: &Visit, form: Form, tenant: json::Tenant, revision: String) -> Answer {
    let service = visit.service();
    let chosen = ChosenTenant { name: tenant.name.clone(), domains: tenant.domains.clone() };
    let caller = Caller { tenant: Some(Arc::new(chosen)), ..visit.caller().clone() };
    let domain = tenant.domains.first().cloned().unwrap_or_default();
    let (report, health, tokens, entries) = tokio::join!(
        service.tenants.usage(&caller, v1::UsageRequest::default()),
        health(service, &caller, &tenant, &domain),
        service.credentials.tokens(&caller),
        entries(service, &caller),
    );
    let findings = health.as_ref().map(|(findings, _)| findings.clone()).unwrap_or_default();
    let newest_tokens =
        tokens.map(|all| all.into_iter().rev().take(MAX_ROWS as usize).map(Into::into).collect());
    answer(form, |form| CustomerPage {
        frame: visit.visitor.frame(),
        form,
        query: link("", &[("domain", &domain)]),
        max_people: tenant.max_people.map(|max| max.to_string()).unwrap_or_default(),
        days: Section::of(report.map(|report| report.usage.into_iter().rev().collect())),
        links: Section::of(health.map(|(_, links)| links)),
        findings,
        tokens: Section::of(newest_tokens),
        entries: Section::of(entries),
        tenant,
        revision,
    })
}

/// Returns the usage of a month as CSV.
pub async fn usage(visit: Visit) -> Answer {
    let [month, tenant] = ["month", "name"].map(|field| visit.query.get(field).to_owned());
    let request = v1::UsageRequest { month, tenant, ..v1::UsageRequest::default() };
    Ok(usage_table(visit.service().tenants.usage(visit.caller(), request).await?))
}

/// Returns the mark of a customer in the list.
pub fn mark(kind: TenantFindingKind) -> &'static str {
    match kind {
        // The list has a column for the state.
        TenantFindingKind::Suspended => "",
        TenantFindingKind::PbxFailing => "Phone system fails",
        TenantFindingKind::DeliveryFailing => "Lamps may be old",
        TenantFindingKind::Unvouched => "Phones lack a vouch",
        TenantFindingKind::ConnectorFailing => "Connector fails",
        TenantFindingKind::PeopleLimit => "At the limit of people",
        TenantFindingKind::OpenQuestions => "Questions are open",
        TenantFindingKind::Unpaired => "People may be listed twice",
    }
}

async fn health(
    service: &ApiService,
    caller: &Caller,
    tenant: &json::Tenant,
    domain: &str,
) -> ApiResult<(Vec<json::TenantFinding>, Vec<LinkHealth>)> {
    let (tenants, report) =
        tokio::try_join!(service.tenants.list(caller), HealthReport::read(service, caller))?;
    // Tenants of the settings may share a domain.
    let own = tenants.iter().find(|shown| shown.tenant.as_ref().is_some_and(|own| own.name == tenant.name));
    let findings = own.map(|own| report.findings(own)).unwrap_or_default();

    let mut links = Vec::new();
    for pbx in &report.pbxs {
        let health = report.healths.of_pbx(pbx);
        let path = link("/admin/pbx", &[("domain", &pbx.domain)]);
        links.push(LinkHealth { title: format!("Phone system of {}", pbx.domain), path, health });
    }
    for v1::Connector { name, health, .. } in report.connectors {
        let path = link("/admin/connectors", &[("name", &name), ("domain", domain)]);
        links.push(LinkHealth {
            title: format!("Connector {name}"),
            path,
            health: health.unwrap_or_default(),
        });
    }
    for health in tenants.into_iter().filter_map(|shown| shown.issuer_health) {
        let path = link("/admin/login", &[("domain", domain)]);
        links.push(LinkHealth { title: "Single sign-on".to_owned(), path, health });
    }
    Ok((findings, links))
}

async fn entries(service: &ApiService, caller: &Caller) -> ApiResult<Vec<(Moment, json::AuditedChange)>> {
    let request = v1::AuditRequest { limit: MAX_SEARCHED, ..v1::AuditRequest::default() };
    let mut pieces = service.audit.entries(caller, request).await?;
    let mut entries: Vec<(Moment, json::AuditedChange)> = Vec::new();
    while let Some(piece) = pieces.message().await? {
        entries.extend(piece.lines.into_iter().map(audit::row));
    }
    entries.retain(|(_, entry)| !DAILY_USE.contains(&entry.what.as_str()));
    entries.truncate(MAX_ROWS as usize);
    Ok(entries)
}

impl<T> Section<T> {
    fn of(rows: ApiResult<Vec<T>>) -> Section<T> {
        let problem = rows.as_ref().err().map(|error| explained(error).1).unwrap_or_default();
        Section { rows: rows.unwrap_or_default(), problem }
    }
}
