//! The options of a tenant: the limits of forwards, other parties and the OpenID provider. Operators also add and remove tenants and their domains.

use askama::Template;
use proto::{Precondition, v1};

use super::form::{Done, Form, Outcome, answer};
use super::{Editor, Visit, missing, taken, texts};
use crate::error::ApiError;
use crate::pages::visitor::{Answer, Fields, Frame};

const PATH: &str = "/admin/tenant";
/// The tenants that the list shows.
const MAX_TENANTS: usize = 500;

/// `name` in the query is the tenant. Without it the page lists the tenants, unless an administrator has only one.
pub struct TenantEditor;

#[derive(Template)]
#[template(path = "admin/tenants.html")]
struct TenantsPage<'a> {
    frame: Frame,
    form: Form,
    is_operator: bool,
    search: &'a str,
    /// Each with the number of its people.
    tenants: Vec<(v1::Tenant, u64)>,
    left_out: usize,
}

#[derive(Template)]
#[template(path = "admin/tenant.html")]
struct TenantPage {
    frame: Frame,
    form: Form,
    is_operator: bool,
    tenant: v1::Tenant,
    issuer: v1::Issuer,
    people: u64,
    is_in_settings: bool,
    /// What the provider must allow.
    redirect_uri: String,
}

impl Editor for TenantEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        let (frame, is_operator, name) =
            (visit.visitor.frame(), visit.is_operator(), visit.query.get("name"));
        let all = visit.service().tenants.list(visit.caller()).await?;
        if name.is_empty() && (is_operator || all.len() != 1) {
            let search = visit.query.get("search");
            let word = search.to_lowercase();
            let is_found = |(tenant, _): &(v1::Tenant, u64)| {
                tenant.domains.iter().chain([&tenant.name]).any(|text| text.to_lowercase().contains(&word))
            };
            let tenants = all.into_iter().filter_map(|shown| Some((shown.tenant?, shown.people)));
            let mut tenants: Vec<_> = tenants.filter(is_found).collect();
            let left_out = tenants.len().saturating_sub(MAX_TENANTS);
            tenants.truncate(MAX_TENANTS);
            return answer(form, |form| TenantsPage { frame, form, is_operator, search, tenants, left_out });
        }
        let v1::ShownTenant { tenant, is_in_settings, people } = all
            .into_iter()
            .find(|shown| name.is_empty() || has_name(shown, name))
            .ok_or_else(|| missing("tenant", name))?;
        let mut tenant = tenant.unwrap_or_default();
        let issuer = tenant.issuer.take().unwrap_or_default();
        let redirect_uri = visit.visitor.base_url() + crate::pages::login::CALLBACK;
        answer(form, |form| TenantPage {
            frame,
            form,
            is_operator,
            tenant,
            issuer,
            people,
            is_in_settings,
            redirect_uri,
        })
    }

    async fn change(visit: &Visit, fields: &Fields) -> Result<Outcome, ApiError> {
        let (service, caller, action) = (visit.service(), visit.caller(), fields.get("do"));
        let name = if action == "add" { fields.get("name") } else { visit.query.get("name") };
        if action == "add" && service.tenants.list(caller).await?.iter().any(|shown| has_name(shown, name)) {
            return Err(taken("tenant", name));
        }
        // Each form has only some of the fields, and an absent field stays as it is.
        let text = |field| fields.all(field).next();
        let targets = |field| text(field).map(|typed| v1::Addresses { addresses: texts(typed) });
        let names = |field| {
            text(field)
                .map(|typed| v1::Addresses { addresses: typed.split([',', ';']).flat_map(texts).collect() })
        };
        let request = v1::SetTenantRequest {
            rights: None,
            name: name.to_owned(),
            domains: names("domains"),
            watched_by: names("watched_by"),
            forbidden_targets: targets("forbidden"),
            allowed_targets: targets("allowed"),
            issuer: text("issuer").map(|url| v1::Issuer {
                url: url.to_owned(),
                client_id: fields.get("client_id").to_owned(),
                client_secret: fields.get("client_secret").to_owned(),
            }),
            shows_other_parties: text("other_parties").map(|choice| choice == "shown"),
            is_removal: action == "remove",
        };
        service.tenants.set(caller, request, Precondition::NONE).await?;
        Ok(match action {
            "remove" => Outcome::done(Done::Removed, PATH, &[]),
            _ => Outcome::done(Done::Saved, PATH, &[("name", name)]),
        })
    }
}

fn has_name(shown: &v1::ShownTenant, name: &str) -> bool {
    shown.tenant.as_ref().is_some_and(|tenant| tenant.name == name)
}
