//! The page behind the link of an invitation: the person sets a password, or binds the account at the tenant's provider.
//!
//! Opening the link uses nothing up, because mail filters open links too.

use api::clients::tokens;
use api::error::{ApiError, ApiResult};
use askama::Template;
use axum::body::Bytes;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use placement::PresentityKey;
use proto::{op, v1};

use super::{begin_session, guest_cookie, new_password, password, problem, session_form};
use crate::Shared;
use crate::frame::Frame;
use crate::language::t;
use crate::session::User;
use crate::visitor::{Answer, Fields, Visitor, refusal_page, rendered};

/// The name of a session that began when an invitation set a password.
pub const BY_INVITATION: &str = "invitation";

#[derive(Template)]
#[template(path = "login_invitation.html")]
struct InvitationPage<'a> {
    frame: Frame,
    code: &'a str,
    holder: v1::Holder,
    problem: String,
}

pub async fn form(pages: Shared, visitor: Visitor, query: Fields) -> Answer {
    let code = query.get("code");
    let Some(holder) = pages.service.gate.invited(&visitor.caller, code).await? else { return Ok(gone()) };
    let page = InvitationPage { frame: visitor.frame(), code, holder, problem: String::new() };
    Ok((guest_cookie(&visitor), rendered(&page)).into_response())
}

pub async fn set_password(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let fields = session_form(&visitor, &body)?;
    let code = fields.get("code");
    let Some(holder) = pages.service.gate.invited(&visitor.caller, code).await? else { return Ok(gone()) };
    let address = PresentityKey::restored(&holder.address);
    let request =
        v1::SetPasswordRequest { invitation: tokens::hash(code).to_vec().into(), ..Default::default() };
    if let Err(error) = store_password(&visitor, &address, &fields, request).await {
        return Ok(refused(&visitor, code, holder, error));
    }
    Ok(begin_session(&visitor, User::Person(address), BY_INVITATION, "").await?)
}

/// Stores the new password of a form. `proof` has the invitation or the present password.
pub async fn store_password(
    visitor: &Visitor,
    address: &PresentityKey,
    fields: &Fields,
    proof: v1::SetPasswordRequest,
) -> ApiResult<()> {
    let managers = &visitor.pages.service.managers;
    let request = v1::SetPasswordRequest { password: new_password(fields)?, ..proof };
    let change = managers.perform::<op::SetPassword>(&visitor.caller, request);
    let holder = password::attempt(&visitor.pages.service, &visitor.caller, address, change).await??;
    managers.reach(holder.version).await;
    Ok(())
}

pub fn refused(visitor: &Visitor, code: &str, holder: v1::Holder, error: ApiError) -> Response {
    let page = InvitationPage { frame: visitor.frame(), code, holder, problem: problem(&error) };
    error.with_body((guest_cookie(visitor), rendered(&page)))
}

fn gone() -> Response {
    (StatusCode::NOT_FOUND, refusal_page(t("invitation-gone"), t("invitation-gone-text"))).into_response()
}
