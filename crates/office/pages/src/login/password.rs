//! Checks a password: that of the pages, or else that of the phone's account.
//!
//! A manager checks the phone's password, with billing, by a digest as a phone sends it: this role asks for a challenge and answers it.
//! The password of the pages comes first, so that it never counts as a wrong password of the phones at the same address.

use api::clients::caller::Caller;
use api::clients::throttle::RequestKind;
use api::error::{ApiError, ApiResult};
use api::metrics::refused;
use api::service::ApiService;
use axum::http::StatusCode;
use placement::PresentityKey;
use proto::{op, v1};
use sip::digest::{self, Credentials};
use tonic::{Code, Status};

use crate::session::User;

/// The method and the URI in the digest.
const METHOD: &str = "POST";
const URI: &str = "/login";
/// A challenge may be outdated when it is answered.
const ATTEMPTS: usize = 2;

/// Returns whose password this is, and a name for the kind of the password.
pub async fn check(
    service: &ApiService,
    guest: &Caller,
    account: &str,
    password: &str,
) -> ApiResult<(User, &'static str)> {
    if account.is_empty() || password.is_empty() {
        return Err(ApiError::bad_request(reasons::login_missing(), reasons::login_write_both()));
    }
    let address = service.addresses.user_for(guest, account)?;
    let has_domain = account.contains('@');
    let account = if has_domain { account.to_owned() } else { address.to_string() };
    let request = v1::CheckPasswordRequest { account, password: password.to_owned() };
    let refusal =
        match attempt(service, guest, &address, service.managers.read::<op::CheckPassword>(request)).await? {
            Ok(holder) => return Ok((User::Person(PresentityKey::restored(&holder.address)), "password")),
            Err(refusal) if refusal.code() == Code::PermissionDenied => return Err(refusal.into()),
            Err(refusal) => refusal,
        };
    let of_phone = by_digest(service, guest, &address, password).await;
    let with_domain = |error: ApiError| match has_domain || error.status() != StatusCode::FORBIDDEN {
        true => error,
        false => ApiError::forbidden(
            error.reason().clone().and(reasons::login_other_domain(&address.domain())),
            reasons::login_check_both(),
        ),
    };
    match (refusal.code(), of_phone.map_err(with_domain)) {
        (code, Ok(user)) => {
            if code == Code::NotFound {
                service.gate.throttle.refund_attempt(guest.ip(), &counted_as(&address));
            }
            Ok((user, catalogue::BY_SIP_PASSWORD))
        }
        (Code::NotFound, Err(error)) if error.status() == StatusCode::FORBIDDEN => {
            // Both checks were counted for the source. The refund is for the source only, because this key is no account's.
            service.gate.throttle.refund_attempt(guest.ip(), &PresentityKey::restored(""));
            Err(error)
        }
        // The domain of a mail address need not be served.
        (Code::NotFound, Err(error)) if error.status() == StatusCode::BAD_REQUEST => {
            refused("password");
            Err(ApiError::forbidden(ApiError::from(refusal).reason().clone(), reasons::login_check_both()))
        }
        // The password of the pages was not checked, and may be right.
        (Code::ResourceExhausted, Err(_)) => {
            Err(ApiError::busy(ApiError::from(refusal).reason().clone(), reasons::login_in_seconds()))
        }
        (Code::Unavailable | Code::DeadlineExceeded, Err(error))
            if matches!(error.status(), StatusCode::BAD_REQUEST | StatusCode::FORBIDDEN) =>
        {
            Err(refusal.into())
        }
        (_, Err(error)) => Err(error),
    }
}

/// Performs a call that checks a password of the pages, within the limits of wrong passwords. The outer error is that of the limits.
pub async fn attempt<T>(
    service: &ApiService,
    client: &Caller,
    account: &PresentityKey,
    call: impl Future<Output = Result<T, Status>>,
) -> ApiResult<Result<T, Status>> {
    service.gate.count(RequestKind::Write, client)?;
    service.gate.throttle.attempt(client.ip(), &counted_as(account))?;
    let answer = call.await;
    if !answer.as_ref().is_err_and(|refusal| refusal.code() == Code::NotFound) {
        service.gate.throttle.refund_attempt(client.ip(), &counted_as(account));
    }
    Ok(answer)
}

/// The two passwords of an account are counted apart, because one log-in may try both.
fn counted_as(account: &PresentityKey) -> PresentityKey {
    PresentityKey::restored(&format!("pages {}", account.as_str().to_lowercase()))
}

async fn by_digest(
    service: &ApiService,
    guest: &Caller,
    address: &PresentityKey,
    password: &str,
) -> ApiResult<User> {
    let mut authorization = String::new();
    for _ in 0..=ATTEMPTS {
        let found = service.gate.check_digest(guest.peer, address, &authorization, METHOD).await?;
        if let Some(account) = PresentityKey::of(&found.account) {
            return Ok(User::Account(account, found.proof));
        }
        let cnonce = format!("{:032x}", rand::random::<u128>());
        let answers = found
            .challenges
            .iter()
            .filter_map(|challenge| answer(challenge, &address.user(), password, &cnonce));
        authorization = answers.take(1).collect();
    }
    Err(ApiError::busy(reasons::challenge(), reasons::login_try_again()))
}

/// Returns the Authorization header that answers a challenge; `None` if its algorithm is not supported.
fn answer(challenge: &str, username: &str, password: &str, cnonce: &str) -> Option<String> {
    let username = username.replace('\\', "\\\\").replace('"', "\\\"");
    // The parameters of the challenge, such as realm and nonce, are repeated in the answer.
    let answer = |response: &str| {
        format!(
            "{challenge}, username=\"{username}\", uri=\"{URI}\", nc=00000001, cnonce=\"{cnonce}\", response=\"{response}\""
        )
    };
    let unanswered = answer("");
    let credentials = Credentials::parse(unanswered.as_bytes())?;
    let ha1 = digest::ha1(credentials.algorithm, &credentials.username, &credentials.realm, password);
    Some(answer(&digest::response(&credentials, METHOD, &ha1, b"")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_challenge_is_answered_as_a_phone_does() {
        for algorithm in digest::Algorithm::ALL {
            let challenge = &digest::challenges("lab \"x\"", "n", false, &[algorithm])[0];

            let sent = answer(challenge, "al\"ice", "s3cret", "c").unwrap();

            let credentials = Credentials::parse(sent.as_bytes()).unwrap();
            let ha1 = |password| digest::ha1(algorithm, "al\"ice", "lab \"x\"", password);
            assert!(digest::verify(&credentials, METHOD, &ha1("s3cret"), b""), "{sent}");
            assert!(!digest::verify(&credentials, METHOD, &ha1("secret"), b""));
        }
        assert_eq!(answer("Digest realm=\"r\", nonce=\"n\", algorithm=X", "alice", "s3cret", "c"), None);
    }
}
