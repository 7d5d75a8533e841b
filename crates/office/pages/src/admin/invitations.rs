//! Invitations for a company or a department, as a file for a mail merge.

use api::clients::caller::Caller;
use api::error::{ApiError, ApiResult};
use api::features::invitations::{Invitees, MAX_INVITATIONS};
use api::rest::credentials::invitations_table;
use askama::Template;
use axum::body::Bytes;
use http_api::json::NewInvitations;

use super::form::{Form, answer};
use super::{Scope, Visit};
use crate::frame::Frame;
use crate::language::t;
use crate::visitor::{Answer, Fields};

#[derive(Template)]
#[template(path = "admin/invitations.html")]
struct InvitationsPage {
    frame: Frame,
    form: Form,
    scope: Scope,
    invitees: Invitees,
    without_email: usize,
    limit: usize,
}

pub(super) async fn page(visit: Visit) -> Answer {
    show(&visit, Form::after(&visit.query)).await
}

pub(super) async fn download(visit: Visit, body: Bytes) -> Answer {
    let fields = Fields::of_form(&visit.visitor, &body)?;
    let (caller, domain) = company(&visit).await?;
    let wanted = NewInvitations {
        domain,
        department: fields.get("department").to_owned(),
        again: !fields.get("again").is_empty(),
        base_url: visit.visitor.base_url(),
    };
    let error = match visit.service().credentials.invite_all(&caller, &wanted).await {
        Ok(made) if made.invitations.is_empty() => {
            ApiError::conflict(t("admin-invitations-all-invited"), t("admin-invitations-include"))
        }
        Ok(made) => return Ok(invitations_table(made)),
        Err(error) => error,
    };
    show(&visit, Form::refused(fields, error)).await
}

async fn show(visit: &Visit, mut form: Form) -> Answer {
    let mut scope = visit.scope().await;
    let (caller, domain) = company(visit).await?;
    if domain.is_empty() && !visit.is_operator() {
        scope.domains.clear();
    }
    let wanted = NewInvitations { domain, ..NewInvitations::default() };
    let invitees = visit.service().credentials.invitees(&caller, &wanted).await?;
    form.warning = visit.service().credentials.account_warning(&invitees.uninvited).await;
    let without_email = invitees.uninvited.iter().filter(|person| person.email.is_empty()).count();
    let frame = visit.visitor.frame();
    answer(form, |form| InvitationsPage {
        frame,
        form,
        scope,
        invitees,
        without_email,
        limit: MAX_INVITATIONS,
    })
}

/// Returns the caller and the domain of a request. The domain is empty, which means all domains, if the caller has only this tenant.
async fn company(visit: &Visit) -> ApiResult<(Caller, String)> {
    let mut caller = visit.caller().clone();
    let domain = visit.domain();
    if visit.is_operator() && caller.tenant.is_none() {
        caller = visit.service().gate.within_tenant(caller, &domain).await?;
    }
    let is_whole = match &visit.service().tenants.list(&caller).await?[..] {
        [only] => only.tenant.as_ref().is_some_and(|tenant| tenant.domains.contains(&domain)),
        _ => false,
    };
    Ok((caller, if is_whole { String::new() } else { domain }))
}
