//! Checks the digest credentials of HTTP clients (RFC 7616) with billing, like those of phones.

use placement::PresentityKey;

use crate::api::{ApiReply, ApiTicket, Cause, LogIn};
use crate::auth::{Authorisation, AuthorisationRequest};
use crate::billing::Billing;
use crate::context::Context;
use crate::context::pending::AuthorisationPurpose;
use crate::requests::responses::Refusal;
use crate::server::senders::Senders;

/// Replies with the main address of the account with these credentials, or with challenges.
pub(crate) fn log_in(
    cx: &mut Context<'_>,
    senders: &mut Senders,
    billing: &mut Billing,
    ticket: ApiTicket,
    request: LogIn,
) {
    if !cx.admit_api(ticket) {
        return;
    }
    let claim = match senders.authenticator.claim_of_program(&request, cx.now) {
        Ok(claim) => claim,
        Err(Refusal::Challenge(challenges)) => {
            return cx.outbox.reply(ticket, ApiReply::Challenge(challenges));
        }
        Err(_) => return cx.outbox.reply(ticket, ApiReply::WrongCredentials),
    };
    let question = AuthorisationRequest::of_publisher(&claim.account, claim.proof, &request.realm);
    if request.is_of_session {
        billing.doubt_cached_password(&senders.authenticator, &request, &question, cx.now.monotonic);
    }
    cx.outbox.authorise(AuthorisationPurpose::LogIn { ticket, request }, question);
}

pub(crate) fn handle_log_in(
    cx: &mut Context<'_>,
    senders: &mut Senders,
    ticket: ApiTicket,
    request: &LogIn,
    question: &AuthorisationRequest,
    authorisation: &Authorisation,
) {
    let account = authorisation.account(question);
    let checked = match senders.authenticator.evaluate_log_in(request, question, authorisation) {
        checked if request.is_of_session => checked,
        checked => senders.count_attempt(cx, account, &request.source, checked),
    };
    if checked.is_ok()
        && let Err(suspended) = cx.env.tenancy.check_active(catalogue::domain_of(account))
    {
        return cx.outbox.reply(ticket, ApiReply::Denied(suspended.reason()));
    }
    if checked.is_ok() && cx.env.tenancy.has_role_of_former_holder(account, &authorisation.person_id) {
        return cx.outbox.reply(ticket, ApiReply::Denied(reasons::login_phone_password_closed()));
    }
    let reply = checked.map_or_else(
        |refusal| refused_password(cx, refusal),
        |()| ApiReply::LoggedIn(PresentityKey::restored(account)),
    );
    cx.outbox.reply(ticket, reply);
}

pub(super) fn refused_password(cx: &mut Context<'_>, refusal: Refusal) -> ApiReply {
    match refusal {
        Refusal::WrongCredentials => ApiReply::WrongCredentials,
        Refusal::Denied { reason, .. } => ApiReply::Denied(reason.into()),
        Refusal::TooMuch { bound, .. } => {
            cx.outbox.note_full(bound);
            ApiReply::TooManyAttempts
        }
        _ => ApiReply::Unavailable(Cause::Billing),
    }
}
