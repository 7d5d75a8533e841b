//! Tenants and their usage.

use axum::Json;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use http_api::json;
use http_api::query::{TenantRemovalQuery, TenantsQuery, UsageQuery};
use proto::{op, v1};

use super::csv;
use super::input::{JsonReply, Parameters, Segments, Sent, Shared, body, parameters, wants_table};
use crate::clients::caller::Caller;
use crate::error::{ApiError, ApiResult};
use crate::features::conditions::{Conditional, Tagged, TaggedReply};
use crate::tenant_health::HealthReport;

pub async fn tenants(
    service: Shared,
    caller: Caller,
    query: Parameters<TenantsQuery>,
) -> JsonReply<json::Tenants> {
    let TenantsQuery { health } = parameters(query, "there is `health=true`")?;
    let all = service.tenants.list(&caller).await?;
    let report = if health { Some(HealthReport::read(&service, &caller).await?) } else { None };
    let tenants = all.into_iter().map(|shown| {
        let findings = report.as_ref().map(|report| report.findings(&shown));
        json::Tenant { findings, ..shown.into() }
    });
    Ok(Json(json::Tenants { tenants: tenants.collect() }))
}

pub async fn tenant(service: Shared, caller: Caller, Segments(name): Segments) -> TaggedReply<json::Tenant> {
    let found = service.tenants.get(&caller, name.trim()).await?.and_then(|shown| {
        let revision = shown.tenant.as_ref()?.revision;
        Some(Tagged::at(revision.to_string(), shown.into()))
    });
    found.ok_or_else(|| ApiError::not_found(format!("there is no tenant {name:?}"), reasons::list_tenants()))
}

pub async fn set_tenant(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments(name): Segments,
    sent: Sent<json::SetTenant>,
) -> TaggedReply<json::Tenant> {
    service.gate.access.check::<op::SetTenant>(&caller)?;
    let set = body(sent, r#"send {"domains": ["acme.example"], "forbidden_targets": ["00*"]}"#)?;
    let request = v1::SetTenantRequest { name: name.clone(), ..set.into() };
    service.tenants.set(&caller, request, &condition).await?;
    // The change is stored, so the answer must not be 503.
    tenant(service, caller, Segments(name)).await.map_err(|_| ApiError::timed_out())
}

pub async fn remove_tenant(
    service: Shared,
    caller: Caller,
    Conditional(condition): Conditional,
    Segments(name): Segments,
    query: Parameters<TenantRemovalQuery>,
) -> ApiResult<StatusCode> {
    if let Some(confirmation) = parameters(query, "the only parameter is `erase`")?.erase {
        service.tenants.remove_with_people(&caller, &name, &confirmation, &condition).await?;
        return Ok(StatusCode::ACCEPTED);
    }
    let request = v1::SetTenantRequest { name, is_removal: true, ..Default::default() };
    service.tenants.set(&caller, request, &condition).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub async fn usage(
    service: Shared,
    caller: Caller,
    query: Parameters<UsageQuery>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    let query = parameters(query, "the parameters are `month`, `from`, `to`, `tenant` and `format`")?;
    let request = v1::UsageRequest {
        from: query.from.unwrap_or_default(),
        to: query.to.unwrap_or_default(),
        month: query.month.unwrap_or_default(),
        tenant: query.tenant.unwrap_or_default(),
    };
    let report = service.tenants.usage(&caller, request).await?;
    Ok(if wants_table(query.format, &headers) { usage_table(report) } else { Json(report).into_response() })
}

pub fn usage_table(report: json::UsageReport) -> Response {
    let name = file_name(&report.usage);
    let mut table = csv::head(&[
        "day",
        "tenant",
        "people",
        "phones",
        "subscriptions",
        "suspended",
        "final",
        "incomplete",
    ]);
    table.push_str(&csv::written(report.usage.into_iter().map(|row| {
        let mut cells = vec![row.day, row.tenant];
        cells.extend([row.people, row.phones, row.subscriptions].map(|figure| figure.to_string()));
        cells.extend(
            [row.suspended, row.is_final, row.incomplete]
                .map(|flag| if flag { "yes" } else { "no" }.to_owned()),
        );
        cells
    })));
    csv::download(&name, table.into())
}

/// Returns a name such as `usage-acme-2026-03.csv`, with the tenant and the month if all rows have the same.
fn file_name(rows: &[json::DailyUsage]) -> String {
    let tenants: Vec<_> = rows.iter().map(|row| row.tenant.as_str()).collect();
    let months: Vec<_> = rows.iter().filter_map(|row| Some(row.day.rsplit_once('-')?.0)).collect();
    let mut parts = vec!["usage"];
    for mut values in [tenants, months] {
        values.dedup();
        if let [common] = values[..] {
            parts.push(common);
        }
    }
    // The name stands in a header, between quotes.
    parts.join("-").replace(|letter: char| !letter.is_ascii_alphanumeric(), "-") + ".csv"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_usage_is_named_for_its_tenant_and_month() {
        let rows = ["acme", "globex"].map(|tenant| json::DailyUsage {
            day: "2026-03-01".into(),
            tenant: tenant.into(),
            ..Default::default()
        });

        let names = [0, 1, 2].map(|count| file_name(&rows[..count]));

        assert_eq!(names, ["usage.csv", "usage-acme-2026-03.csv", "usage-2026-03.csv"]);
    }
}
