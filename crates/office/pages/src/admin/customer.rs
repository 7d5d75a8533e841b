//! The operator's page of one customer: usage, health, tokens and audit log, with the forms that `tenant` takes.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::clients::caller::{Caller, ChosenTenant};
use api::error::ApiError;
use api::rest::tenants::usage_table;
use api::service::ApiService;
use askama::Template;
use http_api::json::{self, DefinedIn, TenantState};
use proto::v1;

use super::form::{Form, answer};
use super::{Visit, audit, connectors, link};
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
    let (report, links, tokens, entries) = tokio::join!(
        service.tenants.usage(&caller, v1::UsageRequest::default()),
        links(service, &caller, &domain),
        service.credentials.tokens(&caller),
        entries(service, &caller),
    );
    let newest_tokens =
        tokens.map(|all| all.into_iter().rev().take(MAX_ROWS as usize).map(Into::into).collect());
    answer(form, |form| CustomerPage {
        frame: visit.visitor.frame(),
        form,
        query: link("", &[("domain", &domain)]),
        max_people: tenant.max_people.map(|max| max.to_string()).unwrap_or_default(),
        days: Section::of(report.map(|report| report.usage.into_iter().rev().collect())),
        links: Section::of(links),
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

/// Returns the domains whose PBX or connector fails, each with its mark.
pub async fn faults(
    service: &ApiService,
    caller: &Caller,
) -> Result<BTreeMap<String, &'static str>, ApiError> {
    let (pbxs, listed) = tokio::try_join!(service.pbxs.list(caller, ""), service.connectors.list(caller))?;
    let mut faults = BTreeMap::new();
    for connector in listed {
        if !connector.problem.is_empty() || connector.health.as_ref().is_some_and(v1::Health::is_failing) {
            let domains = connectors::domains_of(&connector.into());
            faults.extend(domains.into_iter().map(|domain| (domain, "Connector fails")));
        }
    }
    let failing = pbxs.pbxs.into_iter().filter(|pbx| pbx_health(pbx).is_failing());
    faults.extend(failing.map(|pbx| (pbx.domain, "Phone system fails")));
    Ok(faults)
}

fn pbx_health(pbx: &v1::Pbx) -> v1::Health {
    let mut health = v1::Health::default();
    pbx.sip.iter().chain(&pbx.ami).flat_map(|link| &link.health).for_each(|part| health.add(part));
    if !pbx.problem.is_empty() {
        health.failed(0, &pbx.problem);
    }
    health
}

async fn links(service: &ApiService, caller: &Caller, domain: &str) -> Result<Vec<LinkHealth>, ApiError> {
    let mut links = Vec::new();
    for pbx in service.pbxs.list(caller, "").await?.pbxs {
        let health = pbx_health(&pbx);
        let path = link("/admin/pbx", &[("domain", &pbx.domain)]);
        links.push(LinkHealth { title: format!("Phone system of {}", pbx.domain), path, health });
    }
    for v1::Connector { name, health, .. } in service.connectors.list(caller).await? {
        let path = link("/admin/connectors", &[("name", &name), ("domain", domain)]);
        links.push(LinkHealth {
            title: format!("Connector {name}"),
            path,
            health: health.unwrap_or_default(),
        });
    }
    for health in service.tenants.list(caller).await?.into_iter().filter_map(|shown| shown.issuer_health) {
        let path = link("/admin/login", &[("domain", domain)]);
        links.push(LinkHealth { title: "Single sign-on".to_owned(), path, health });
    }
    Ok(links)
}

async fn entries(
    service: &ApiService,
    caller: &Caller,
) -> Result<Vec<(Moment, json::AuditedChange)>, ApiError> {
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
    fn of(rows: Result<Vec<T>, ApiError>) -> Section<T> {
        let problem = rows.as_ref().err().map(|error| explained(error).1).unwrap_or_default();
        Section { rows: rows.unwrap_or_default(), problem }
    }
}
