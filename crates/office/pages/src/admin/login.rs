//! How the people of a tenant log in: the OpenID provider with its health, the required log-in, and the mail domains.

use api::error::ApiResult;
use askama::Template;
use http_api::json::TenantLogin;
use proto::{Precondition, v1};

use super::form::{Done, Form, Outcome, answer};
use super::{Editor, Scope, Visit, missing, texts};
use crate::frame::Frame;
use crate::view::Moment;
use crate::visitor::{Answer, Fields};

pub struct LoginEditor;

#[derive(Template)]
#[template(path = "admin/login.html")]
struct LoginSettingsPage {
    frame: Frame,
    form: Form,
    scope: Scope,
    is_operator: bool,
    login: TenantLogin,
    issuer: v1::Issuer,
    health: v1::Health,
    last_attempt: Moment,
    /// What the provider must allow.
    redirect_uri: String,
}

impl Editor for LoginEditor {
    async fn show(visit: &Visit, form: Form) -> Answer {
        let scope = visit.scope().await;
        let shown = tenant(visit).await?;
        let login = TenantLogin::of(&shown);
        let health = shown.issuer_health.unwrap_or_default();
        let issuer = shown.tenant.and_then(|tenant| tenant.issuer).unwrap_or_default();
        answer(form, |form| LoginSettingsPage {
            frame: visit.visitor.frame(),
            form,
            scope,
            is_operator: visit.is_operator(),
            login,
            issuer,
            last_attempt: Moment::of(health.last_success.max(health.last_failure)),
            health,
            redirect_uri: visit.visitor.base_url() + crate::login::CALLBACK,
        })
    }

    async fn change(visit: &Visit, fields: &Fields) -> ApiResult<Outcome> {
        // Each form has only some of the fields, and an absent field stays as it is.
        let text = |field| fields.all(field).next();
        let login = v1::LoginPolicyChange {
            required: text("required").map(str::to_owned),
            mail_domains: text("mail_domains").map(|typed| v1::Addresses { addresses: texts(typed) }),
            trusts_mail: text("unverified").map(|choice| choice == "trusted"),
        };
        let issuer = text("issuer").map(|url| v1::Issuer {
            url: url.to_owned(),
            client_id: fields.get("client_id").to_owned(),
            client_secret: fields.get("client_secret").to_owned(),
        });
        let name = tenant(visit).await?.tenant.unwrap_or_default().name;
        let login = Some(login).filter(|login| *login != v1::LoginPolicyChange::default());
        let request = v1::SetTenantRequest { name, login, issuer, ..Default::default() };
        visit.service().tenants.set(visit.caller(), request, Precondition::NONE).await?;
        Ok(Outcome::done(Done::Saved, "/admin/login", &[("domain", visit.query.get("domain"))]))
    }
}

/// Returns the tenant of the page's domain.
pub(super) async fn tenant(visit: &Visit) -> ApiResult<v1::ShownTenant> {
    let domain = visit.domain();
    let all = visit.service().tenants.list(visit.caller()).await?;
    let has_domain = |shown: &v1::ShownTenant| {
        shown.tenant.as_ref().is_some_and(|tenant| tenant.domains.contains(&domain))
    };
    all.into_iter().find(has_domain).ok_or_else(|| missing("domain", &domain))
}
