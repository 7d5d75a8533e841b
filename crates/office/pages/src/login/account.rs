//! "Account": the password of the pages, the sessions and the export of the person who is logged in.

use api::error::ApiError;
use askama::Template;
use axum::body::Bytes;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use placement::PresentityKey;
use proto::{op, v1};

use super::{begin_session, invitation, problem};
use crate::Shared;
use crate::frame::Frame;
use crate::language::{Phrase, t};
use crate::session::User;
use crate::view::Moment;
use crate::visitor::{Answer, Fields, Refusal, Visitor, rendered, see_other};

#[derive(Template)]
#[template(path = "login_account.html")]
struct AccountPage {
    frame: Frame,
    address: String,
    role: Phrase,
    accepts_passwords: bool,
    person: v1::ShownPerson,
    sessions: Vec<SessionRow>,
    notice: String,
    problem: String,
}

struct SessionRow {
    id: String,
    how: Phrase,
    origin: String,
    began: Moment,
    is_current: bool,
}

pub async fn page(visitor: Visitor, query: Fields) -> Answer {
    let notice = match query.get("done") {
        "password" => t("account-password-changed").into(),
        "session" => t("account-session-ended").into(),
        "sessions" => t("account-sessions-ended").into(),
        _ => String::new(),
    };
    Ok(rendered(&AccountPage { notice, ..account_page(&visitor).await? }).into_response())
}

/// Returns how a session began, by the name of its credential.
pub fn method_of(name: &str) -> Phrase {
    match name {
        catalogue::BY_SIP_PASSWORD => t("account-by-phone"),
        catalogue::BY_SINGLE_SIGN_ON => t("account-by-single-sign-on"),
        invitation::BY_INVITATION => t("account-by-invitation"),
        _ => t("account-by-password"),
    }
}

pub async fn set_password(visitor: Visitor, body: Bytes) -> Answer {
    let fields = Fields::of_form(&visitor, &body)?;
    let address = own_address(&visitor)?;
    let present =
        v1::CheckPasswordRequest { account: address.to_string(), password: fields.get("present").to_owned() };
    let request = v1::SetPasswordRequest { present: Some(present), ..Default::default() };
    let error = match invitation::store_password(&visitor, address, &fields, request).await {
        // A new password ends all sessions of the person, also this session.
        Ok(()) => {
            let user = User::Person(address.clone());
            return Ok(begin_session(&visitor, user, "password", "/account?done=password").await?);
        }
        Err(error) if error.status() == StatusCode::NOT_FOUND => {
            ApiError::forbidden(reasons::login_present_wrong(), reasons::login_not_of_phone())
        }
        Err(error) => error,
    };
    let page = AccountPage { problem: problem(&error), ..account_page(&visitor).await? };
    Ok(error.with_body(rendered(&page)))
}

/// Ends the session with the id in the form, or else all sessions but the visitor's.
pub async fn end_sessions(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let fields = Fields::of_form(&visitor, &body)?;
    let address = own_address(&visitor)?;
    let service = &pages.service;
    let id = fields.get("id");
    let current = visitor.session.credential().key;
    let is_chosen = |credential: &v1::Pass| {
        if id.is_empty() { credential.key != current } else { catalogue::credential_id(credential) == id }
    };
    let sessions = service.credentials.sessions(&visitor.caller, address).await?;
    let ends = sessions.into_iter().filter(is_chosen).map(async |credential| {
        let ended = service
            .credentials
            .end_sessions(&visitor.caller, address, Some(&catalogue::credential_id(&credential)))
            .await;
        credential.key[..]
            .try_into()
            .into_iter()
            .for_each(|id| service.readers.forget_session(u128::from_be_bytes(id)));
        ended
    });
    futures_util::future::try_join_all(ends.collect::<Vec<_>>()).await?;
    Ok(see_other(if id.is_empty() { "/account?done=sessions" } else { "/account?done=session" }))
}

async fn account_page(visitor: &Visitor) -> Result<AccountPage, Refusal> {
    let service = &visitor.pages.service;
    let caller = &visitor.caller;
    let address = own_address(visitor)?;
    let (details, sessions) =
        tokio::try_join!(service.people.get(caller, address), service.credentials.sessions(caller, address))?;
    let own =
        v1::IdentifyRequest { kind: v1::PassKind::Session.into(), key: visitor.session.credential().key };
    let holder = service.managers.read::<op::Identify>(own).await;
    let person = details.person.unwrap_or_default();
    let record = person.person.as_ref();
    let row = |credential: v1::Pass| SessionRow {
        id: catalogue::credential_id(&credential),
        is_current: credential.key == visitor.session.credential().key,
        began: Moment::of(credential.began),
        how: method_of(&credential.name),
        origin: credential.origin,
    };
    Ok(AccountPage {
        frame: visitor.frame(),
        address: address.to_string(),
        role: match record.map(v1::Person::role) {
            Some(v1::Role::Administrator) => t("account-role-administrator"),
            Some(v1::Role::Reception) => t("account-role-reception"),
            _ => t("account-role-user"),
        },
        accepts_passwords: !holder.is_ok_and(|holder| holder.requires_issuer),
        person,
        sessions: sessions.into_iter().rev().map(row).collect(),
        notice: String::new(),
        problem: String::new(),
    })
}

fn own_address(visitor: &Visitor) -> Result<&PresentityKey, Refusal> {
    let refusal = || ApiError::forbidden(reasons::login_token(), reasons::as_person()).into();
    visitor.logged_in().and_then(|_| visitor.person().ok_or_else(refusal))
}
