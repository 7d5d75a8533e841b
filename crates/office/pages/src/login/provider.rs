//! Single sign-on: the way of the browser to the tenant's OpenID provider and back. A manager does the code flow.
//!
//! The CSP lets a form lead to this site only, also by a redirect, so the answer to the form is a page that leads on. The state of the
//! log-in is in a cookie, which binds the provider's answer to this browser. The provider answers with a GET, which has the
//! cookies of SameSite=Lax.

use std::time::Duration;

use api::clients::throttle::RequestKind;
use api::clients::tokens::{self, from_hex};
use api::error::{ApiError, ApiResult};
use askama::Template;
use axum::body::Bytes;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use placement::PresentityKey;
use proto::{op, v1};
use tokio::time::timeout;

use super::{
    LoginPage, continue_session, guest_cookie, invitation, local, page, password, problem, session_form,
};
use crate::frame::Frame;
use crate::session::{User, cookie_value, escape, set_cookie, unescape};
use crate::visitor::{Answer, Fields, Visitor, cookies, rendered};
use crate::{Pages, Shared};

/// The path of the redirect URI.
pub const CALLBACK: &str = "/login/callback";
/// How long the result of [`count`] is used.
pub const ISSUERS_AGE: Duration = Duration::from_secs(2);
/// How long the log-in page waits for that number.
const ISSUERS_TIME: Duration = Duration::from_millis(500);
/// In seconds; as long as a manager accepts the state.
const COOKIE_TIME: u64 = 600;
/// The longest page to continue at, escaped. A cookie has at most 4,096 bytes.
const MAX_NEXT: usize = 1_500;

#[derive(Template)]
#[template(path = "login_provider.html")]
struct OnwardPage {
    frame: Frame,
    url: String,
}

/// Returns the number of tenants among which single sign-on has to choose; 0 if no tenant has an issuer, or no manager answers.
pub async fn count(pages: &Pages) -> usize {
    let all = v1::ConnectorRights { is_operator: true, domains: Vec::new() };
    let ask = async {
        let found =
            timeout(ISSUERS_TIME, pages.service.managers.read::<op::FindTenants>(all)).await.map_err(drop)?;
        Ok::<_, ()>(count_among(&found.unwrap_or_default().tenants))
    };
    pages.issuers.get(RequestKind::Read, &(), ask).await.unwrap_or_default()
}

/// A tenant without an issuer counts too, or its people would be sent to the provider of another company. A domain of the settings without
/// people is no company.
fn count_among(tenants: &[v1::ShownTenant]) -> usize {
    let has_issuer =
        |shown: &v1::ShownTenant| shown.tenant.as_ref().is_some_and(|tenant| tenant.issuer.is_some());
    if !tenants.iter().any(has_issuer) {
        return 0;
    }
    tenants.iter().filter(|shown| has_issuer(shown) || shown.people > 0 || !shown.is_in_settings).count()
}

pub async fn begin(pages: Shared, visitor: Visitor, body: Bytes) -> Answer {
    let fields = session_form(&visitor, &body)?;
    let (service, next, code) = (&pages.service, local(fields.get("next")), fields.get("code"));
    let request = v1::BeginLoginRequest {
        of: fields.get("of").to_owned(),
        redirect_uri: visitor.base_url() + CALLBACK,
        asks_again: !fields.get("again").is_empty(),
        invitation: match code {
            "" => Bytes::new(),
            code => tokens::hash(code).to_vec().into(),
        },
    };
    // A slow provider is slow for every manager, so the next manager is not asked.
    let ask = service.managers.read::<op::BeginLogin>(request);
    let begun = match limited(&visitor, ask).await {
        Ok(begun) => begun,
        Err(error) => return Ok(refused(&visitor, next, code, error).await),
    };
    let next = Some(escape(next)).filter(|next| next.len() <= MAX_NEXT).unwrap_or_default();
    let query = form_urlencoded::parse(begun.url.split_once('?').unwrap_or_default().1.as_bytes());
    let state = query.filter(|(name, _)| name == "state").last().unwrap_or_default().1;
    let cookie = set_cookie(
        &cookie_name(&state),
        &format!("{}&{}&{next}", sip::hex(&begun.sealed), sip::hex(code.as_bytes())),
        COOKIE_TIME,
        visitor.is_https,
    );
    let page = OnwardPage { frame: Frame::default(), url: begun.url };
    Ok(([(header::SET_COOKIE, cookie)], rendered(&page)).into_response())
}

pub async fn finish(pages: Shared, visitor: Visitor, headers: HeaderMap, query: Fields) -> Response {
    let (cookies, name) = (cookies(&headers), cookie_name(query.get("state")));
    let mut parts = cookie_value(&cookies, &name).unwrap_or_default().splitn(3, '&');
    let [sealed, code, next] = [(); 3].map(|()| parts.next().unwrap_or_default());
    let code = from_hex(code).and_then(|code| String::from_utf8(code).ok()).unwrap_or_default();
    let next = unescape(next).unwrap_or_default();
    let request = v1::FinishLoginRequest {
        sealed: from_hex(sealed).unwrap_or_default().into(),
        code: query.get("code").to_owned(),
        state: query.get("state").to_owned(),
        issuer: query.get("iss").to_owned(),
    };
    let failure = v1::FailedLogin { sealed: request.sealed.clone(), ..Default::default() };
    let logged_in = async {
        if !sealed.is_empty() && !query.get("error").is_empty() {
            log_error(&query);
        }
        check_no_error(query.get("error"))?;
        let managers = &pages.service.managers;
        let ask = managers.perform::<op::FinishLogin>(&visitor.caller, request);
        let holder = limited(&visitor, ask).await?;
        managers.reach(holder.version).await;
        let user = User::Person(PresentityKey::restored(&holder.address));
        continue_session(&visitor, user, catalogue::BY_SINGLE_SIGN_ON, local(&next)).await
    };
    match logged_in.await {
        Ok(mut response) => {
            let removal = HeaderValue::from_str(&set_cookie(&name, "", 0, visitor.is_https));
            removal
                .into_iter()
                .for_each(|removal| _ = response.headers_mut().append(header::SET_COOKIE, removal));
            response
        }
        Err(error) => {
            let reason = match query.get("error") {
                "" => error.reason().to_string(),
                code => {
                    format!("the provider refused the log-in ({code}) {}", query.get("error_description"))
                }
            };
            if !sealed.is_empty() && pages.service.gate.count(RequestKind::Write, &visitor.caller).is_ok() {
                pages.service.gate.report(&visitor.caller, v1::FailedLogin { reason, ..failure });
            }
            refused(&visitor, local(&next), &code, error).await
        }
    }
}

/// Returns one of 16 names, so that several tabs can begin a log-in and their cookies still fit into a request.
fn cookie_name(state: &str) -> String {
    format!("vedette_login_{:x}", placement::hash(state.as_bytes()) % 16)
}

/// Logs the refusal of a provider, at most once in a while.
fn log_error(query: &Fields) {
    static LOGGED: tls::LogLimit<()> = tls::LogLimit::new();
    if LOGGED.admits(()) {
        let [error, description] =
            ["error", "error_description"].map(|name| query.get(name).chars().take(400).collect::<String>());
        tracing::warn!(?error, ?description, "An OpenID provider refused a log-in");
    }
}

/// Limits the calls of one source that run at a time, as those with a password are limited.
async fn limited<T>(visitor: &Visitor, call: impl Future<Output = Result<T, tonic::Status>>) -> ApiResult<T> {
    Ok(password::attempt(&visitor.pages.service, &visitor.caller, &PresentityKey::restored("provider"), call)
        .await??)
}

/// Any site can link to the callback, so of the parameters of RFC 6749 section 4.1.2.1 the page shows only a code of the usual form.
fn check_no_error(code: &str) -> ApiResult<()> {
    let is_code = code.len() <= 40 && code.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    let reason = match code {
        "" => return Ok(()),
        "access_denied" => reasons::login_cancelled(),
        _ => reasons::login_refused(&if is_code { code } else { "unknown error" }),
    };
    Err(ApiError::forbidden(reason, reasons::login_try_or_ask()))
}

/// Shows the page on which the log-in began, so that the next attempt has the invitation too.
async fn refused(visitor: &Visitor, next: &str, code: &str, error: ApiError) -> Response {
    if !code.is_empty()
        && let Ok(Some(holder)) = visitor.pages.service.gate.invited(&visitor.caller, code).await
    {
        return invitation::refused(visitor, code, holder, error);
    }
    let page = LoginPage { problem: problem(&error), ..page(visitor, next).await };
    error.with_body((guest_cookie(visitor), rendered(&page)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_sign_on_chooses_among_all_companies_if_one_has_a_provider() {
        let tenant = v1::Tenant { issuer: Some(v1::Issuer::default()), ..Default::default() };
        let with_provider = v1::ShownTenant { tenant: Some(tenant), ..Default::default() };

        for (is_in_settings, people, expected) in [(false, 0, 2), (true, 5, 2), (true, 0, 1)] {
            let other = v1::ShownTenant { is_in_settings, people, ..Default::default() };
            let tenants = [with_provider.clone(), other];

            assert_eq!(count_among(&tenants), expected);
            assert_eq!(count_among(&tenants[1..]), 0);
        }
    }
}
