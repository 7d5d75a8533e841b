//! `GET /call_state.htm`: a PBX reports that one of its users is in a call, with the interface of Vodia.
//!
//! `?domain&user&password&number[&expires]`: with a number the user is in a call with it; without one, or with an
//! empty one, the call has ended. The password is that of the account, checked by billing. It is in the URL because
//! these systems send it so; therefore neither URLs nor parameters are logged here, and answers do not quote them.
//! Watchers do not see the number, unless the operator adds it to the note.

use axum::Extension;
use axum::extract::Query;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use http_api::query::CallStateQuery;
use notation::TimeUnit;
use placement::PresentityKey;
use presence::status::MAX_NOTE;
use proto::{op, v1};
use tonic::Status;

use super::input::{Parameters, Shared};
use crate::clients::caller::{Caller, Door};
use crate::config::CallState;
use crate::error::{ApiError, ApiResult};
use crate::gate::checks::with_plus;
use crate::server::ClientAddress;
use crate::service::ApiService;

/// The name of the source that represents a call.
const SOURCE: &str = "http:call-state";

/// The parameters, in their order.
struct Call {
    user: PresentityKey,
    credentials: v1::Credentials,
    number: Option<String>,
    /// Seconds.
    expires: u32,
}

pub async fn report(
    service: Shared,
    Extension(settings): Extension<CallState>,
    peer: ClientAddress,
    query: Parameters<CallStateQuery>,
    method: Method,
) -> Response {
    match settings.report(&service, peer, query, method).await {
        Ok(result) => format!("{result}\n").into_response(),
        Err(error) => {
            let text = format!("{error}\n");
            error.with_body(text)
        }
    }
}

impl CallState {
    async fn report(
        self,
        service: &ApiService,
        peer: ClientAddress,
        query: Parameters<CallStateQuery>,
        method: Method,
    ) -> ApiResult<&'static str> {
        // HEAD changes nothing.
        if method != Method::GET {
            return Err(ApiError::new(
                StatusCode::METHOD_NOT_ALLOWED,
                "only GET is understood",
                "send a GET",
            ));
        }
        let hint = "send ?domain=D&user=U&password=P&number=N, each once and percent-encoded; no number ends the call";
        let Query(question) =
            query.map_err(|_| ApiError::bad_request("the parameters are not understood", hint))?;
        let call = self.call(question, peer).ok_or_else(|| {
            ApiError::bad_request("domain, user or expires is missing or not understood", hint)
        })?;
        let (ends, user) = (call.number.is_none(), call.user.clone());
        let caller = Caller::user(peer.0, user.clone()).through(Door::Api);
        let change = async {
            let done = if ends {
                service.managers.perform::<op::Remove>(&caller, removal(call)).await
            } else {
                service.managers.perform::<op::Publish>(&caller, self.publication(call)).await
            };
            done.map(drop).map_err(in_own_words)
        };
        service.gate.change_by_password(peer.0, &user, change).await.inspect_err(|error| {
            if error.status() == axum::http::StatusCode::FORBIDDEN {
                service.gate.report_failure(&caller, user.as_str(), &error.reason().to_string());
            }
        })?;
        Ok(if ends { "the call is over" } else { "on the phone" })
    }

    fn call(self, question: CallStateQuery, ClientAddress(peer): ClientAddress) -> Option<Call> {
        let CallStateQuery { domain, user, password, number, expires } = question;
        let max = u32::try_from(self.max_call_duration.as_secs()).unwrap_or(u32::MAX);
        let expires = match &*expires {
            "" => max,
            seconds => u32::try_from(notation::duration(seconds, TimeUnit::Seconds).ok()?)
                .unwrap_or(u32::MAX)
                .min(max),
        };
        let user = with_plus(&user).into_owned();
        let key = PresentityKey::of_username(&user, &domain, None)?;
        let credentials = v1::Credentials {
            username: user,
            realm: key.domain().to_owned(),
            password,
            source: peer.to_string(),
        };
        // `expires=0` ends the call (RFC 3903 section 4.5).
        let number = Some(with_plus(&number).into_owned()).filter(|number| !number.is_empty() && expires > 0);
        Some(Call { user: key, credentials, number, expires })
    }

    fn publication(self, call: Call) -> v1::PublishRequest {
        let mut note = if self.expose_remote { call.number.unwrap_or_default() } else { String::new() };
        note.truncate(note.floor_char_boundary(MAX_NOTE));
        v1::PublishRequest {
            presentity: call.user.uri(),
            source: SOURCE.to_owned(),
            status: "on-the-phone".to_owned(),
            note,
            expires: call.expires,
            contacts: vec![],
            credentials: Some(call.credentials),
            mailbox: None,
        }
    }
}

fn removal(call: Call) -> v1::RemoveRequest {
    v1::RemoveRequest {
        presentity: call.user.uri(),
        source: SOURCE.to_owned(),
        credentials: Some(call.credentials),
    }
}

/// Replaces a manager's error, which may quote the request, and does not reveal whether the user or the password is
/// wrong.
fn in_own_words(status: Status) -> Status {
    let words = match status.code() {
        tonic::Code::Unauthenticated | tonic::Code::PermissionDenied => "wrong user or password",
        tonic::Code::InvalidArgument => "this domain or user is not served here",
        // These name their cause, and do not quote the request.
        tonic::Code::Unavailable | tonic::Code::ResourceExhausted => return status,
        _ => "the managers refuse this",
    };
    Status::new(status.code(), words)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(settings: CallState, number: &str, expires: &str) -> Option<Call> {
        let question = CallStateQuery {
            domain: "LAB.test".into(),
            user: "123".into(),
            password: "secret".into(),
            number: number.into(),
            expires: expires.into(),
        };
        settings.call(question, ClientAddress("192.0.2.1:9".parse().unwrap()))
    }

    #[test]
    fn the_lifetime_of_a_call_is_limited() {
        let settings = CallState::default();
        let lasts = |expires| call(settings, "12345678", expires).map(|call| call.expires);

        assert_eq!(lasts(""), Some(7_200));
        assert_eq!(lasts("60"), Some(60));
        assert_eq!(lasts("60.0"), Some(60));
        assert_eq!(lasts("90000"), Some(7_200));
        assert_eq!(lasts("-1"), None);
        assert_eq!(lasts("soon"), None);
    }

    #[test]
    fn no_number_or_no_time_left_ends_the_call() {
        for (number, expires, ends) in
            [("", "", true), ("12345678", "0", true), ("", "60", true), ("12345678", "60", false)]
        {
            let call = call(CallState::default(), number, expires).unwrap();
            assert_eq!(call.number.is_none(), ends, "{number:?} {expires:?}");
        }
    }

    #[test]
    fn watchers_see_the_number_only_if_configured() {
        let hidden = CallState::default();
        let shown = CallState { expose_remote: true, ..hidden };

        assert_eq!(hidden.publication(call(hidden, "12345678", "").unwrap()).note, "");
        assert_eq!(shown.publication(call(shown, "12345678", "").unwrap()).note, "12345678");
    }

    #[test]
    fn a_user_may_have_any_spelling_and_the_plus_of_a_number() {
        let named = |user: &str| {
            let question = CallStateQuery {
                domain: "lab.test".into(),
                user: user.into(),
                password: "secret".into(),
                number: " 4930123".into(),
                expires: String::new(),
            };
            let call =
                CallState::default().call(question, ClientAddress("192.0.2.1:9".parse().unwrap())).unwrap();
            assert_eq!(call.number.as_deref(), Some("+4930123"));
            call.user.uri()
        };

        assert_eq!(named("jürgen"), "sip:j%C3%BCrgen@lab.test");
        assert_eq!(named("alice@lab.test"), "sip:alice@lab.test");
        assert_eq!(named(" 4930456"), "sip:+4930456@lab.test");
    }

    #[test]
    fn the_realm_is_the_domain_and_the_username_is_unchanged() {
        let call = call(CallState::default(), "1", "").unwrap();

        assert_eq!(call.user.uri(), "sip:123@lab.test");
        assert_eq!((&*call.credentials.username, &*call.credentials.realm), ("123", "lab.test"));
    }
}
