//! Identifies a client by a token, an invitation or a password. Wrong secrets are counted against the source.

use std::net::SocketAddr;

use axum::http::{HeaderMap, header};
use placement::PresentityKey;
use proto::op;
use proto::v1::{self, PassKind};
use sip::digest::Credentials;
use tokio::sync::Semaphore;
use tokio::time::timeout_at;
use tonic::{Code, Status};

use crate::clients::caller::{Caller, Door, bearer};
use crate::clients::throttle::RequestKind;
use crate::clients::tokens::{self, TOKEN_PREFIX, TokenId};
use crate::error::{ApiError, ApiResult};
use crate::gate::ApiGate;
use crate::managers::writes;
use crate::metrics::refused;

/// The failed log-ins on their way to a manager. Further failures are only counted in the metrics.
static REPORTS: Semaphore = Semaphore::const_new(64);

impl ApiGate {
    /// Identifies the client. Refuses an invalid token.
    pub async fn identify(&self, headers: &HeaderMap, guest: Caller) -> ApiResult<Caller> {
        let token = bearer(headers).unwrap_or_default();
        // Without configured tokens the header is ignored. Where one is needed, the error says that there are none.
        let is_ignored = self.access.tokens.is_empty() && !token.starts_with(TOKEN_PREFIX);
        if is_ignored || !headers.contains_key(header::AUTHORIZATION) {
            return Ok(guest);
        }
        let caller = self.identify_by(token, guest).await?;
        self.within_named_tenant(caller, headers).await
    }

    /// Identifies the holder of a configured or stored token. Counts and refuses a wrong token.
    pub async fn identify_by(&self, token: &str, guest: Caller) -> ApiResult<Caller> {
        let source = guest.ip();
        if let Some(caller) = self.find_token(token, guest.clone()).await? {
            return self.check_served(&caller).map(|()| caller);
        }
        self.throttle.wrong_token(source)?;
        refused("token");
        self.report_failure(&guest, "", "the token is wrong, was revoked or has ended");
        Err(ApiError::unauthorized(match token.starts_with(TOKEN_PREFIX) {
            true => "this is not a token of this server, or it was revoked or has ended",
            false => "this is not a token of this server",
        }))
    }

    /// Returns whether the headers have a valid token, without counting a wrong token.
    pub async fn has_token(&self, headers: &HeaderMap, guest: Caller) -> bool {
        matches!(self.find_token(bearer(headers).unwrap_or_default(), guest).await, Ok(Some(_)))
    }

    /// Performs a change of a client that has no token but the account's password, which a manager checks with
    /// billing.
    pub async fn change_by_password<T>(
        &self,
        peer: SocketAddr,
        account: &PresentityKey,
        change: impl Future<Output = Result<T, Status>>,
    ) -> ApiResult<T> {
        self.throttle.request(RequestKind::Write, peer.ip(), None)?;
        self.throttle.attempt(peer.ip(), account)?;
        let silent = |_| Err(Status::deadline_exceeded("the managers did not answer in time"));
        // A request that timed out would count as a wrong password.
        let done = timeout_at(writes::answer_by(), change).await.unwrap_or_else(silent);
        match &done {
            Err(status) if matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied) => {
                refused("password");
            }
            _ => self.throttle.refund_attempt(peer.ip(), account),
        }
        Ok(done?)
    }

    /// Checks the digest credentials of a request for something of `user`. The answer has the account and the proof for
    /// a session, or challenges if the credentials are missing or outdated.
    pub async fn check_digest(
        &self,
        peer: SocketAddr,
        user: &PresentityKey,
        authorization: &str,
        method: &str,
    ) -> ApiResult<v1::LogInResponse> {
        let request = v1::LogInRequest {
            authorization: authorization.to_owned(),
            method: method.to_owned(),
            realm: user.domain().to_owned(),
            source: peer.to_string(),
        };
        // A wrong password counts for the account that it was tried for, whichever document was requested.
        let account = Credentials::parse(authorization.as_bytes())
            .and_then(|sent| PresentityKey::of_username(&sent.username, user.domain(), None));
        let ask = self.managers.read::<op::LogIn>(request);
        self.change_by_password(peer, account.as_ref().unwrap_or(user), ask).await
    }

    /// Identifies the holder of the stored token with this SHA-256; `None` if there is no such token.
    pub async fn identify_key(&self, key: [u8; 32], guest: Caller) -> ApiResult<Option<Caller>> {
        let Some(holder) = self.holder(PassKind::Token, key).await? else { return Ok(None) };
        let only_path = match holder.role() {
            v1::Role::Scim if guest.door != Door::Scim => Some("/scim/v2"),
            role if guest.route_role == Some(role) => None,
            v1::Role::Usage => Some("/v1/usage"),
            v1::Role::Pbx => Some("/v1/call-decision and /v1/feature-codes"),
            _ => None,
        };
        if let Some(path) = only_path {
            refused("rights");
            return Err(ApiError::forbidden(reasons::opens_only(&path), "use a token with another role"));
        }
        let token = Some(TokenId::Stored(key));
        let who = format!("token {}", holder.name);
        Ok(guest.holding(&holder).map(|caller| Caller { token, who, ..caller }))
    }

    /// Returns a caller with its present rights. Refuses a stored token that was revoked or has ended.
    pub async fn identify_again(&self, caller: &Caller) -> ApiResult<Caller> {
        self.check_served(caller)?;
        let Some(TokenId::Stored(key)) = caller.token else { return Ok(caller.clone()) };
        let found = self.identify_key(key, caller.clone()).await?;
        found.ok_or_else(|| ApiError::unauthorized("the token was revoked or has ended"))
    }

    /// Returns the person whom the code of an invitation is for; `None` if the code is wrong, used or too old. Counts a wrong code.
    pub async fn invited(&self, guest: &Caller, code: &str) -> ApiResult<Option<v1::Holder>> {
        self.count(RequestKind::Read, guest)?;
        let holder = self.holder(PassKind::Invitation, tokens::hash(code)).await?;
        if holder.is_none() {
            self.throttle.wrong_token(guest.ip())?;
            self.report_failure(guest, "", &reasons::bad_invitation().to_string());
        }
        Ok(holder)
    }

    /// Reports a failed log-in for the audit log, without waiting. `account` is as it was typed.
    pub fn report_failure(&self, guest: &Caller, account: &str, reason: &str) {
        self.report(
            guest,
            v1::FailedLogin { account: account.to_owned(), reason: reason.to_owned(), ..Default::default() },
        );
    }

    /// Does the same for any failure. Sets its door and its client.
    pub fn report(&self, guest: &Caller, failure: v1::FailedLogin) {
        let Ok(permit) = REPORTS.try_acquire() else { return };
        let v1::AuditEntry { door, client, .. } = guest.actor();
        let managers = self.managers.clone();
        runtime::spawn(async move {
            if let Err(status) =
                managers.read::<op::CountFailedLogin>(v1::FailedLogin { door, client, ..failure }).await
            {
                tracing::debug!(error = status.message(), "No manager has counted a failed log-in");
            }
            drop(permit);
        });
    }

    async fn find_token(&self, token: &str, guest: Caller) -> ApiResult<Option<Caller>> {
        // An empty token is wrong also if its hash is configured.
        if let Some((id, rights)) = self.access.tokens.find(token).filter(|_| !token.is_empty()) {
            return Ok(Some(guest.with_token(id, rights)));
        }
        if !token.starts_with(TOKEN_PREFIX) {
            return Ok(None);
        }
        let source = guest.ip();
        self.throttle.lookup(source)?;
        let found = self.identify_key(tokens::hash(token), guest).await;
        if !matches!(found, Ok(None)) {
            self.throttle.refund_lookup(source);
        }
        found
    }

    async fn holder(&self, kind: PassKind, key: [u8; 32]) -> ApiResult<Option<v1::Holder>> {
        let request = v1::IdentifyRequest { kind: kind.into(), key: key.to_vec().into() };
        match self.managers.read::<op::Identify>(request).await {
            Ok(holder) => Ok(Some(holder)),
            Err(status) if status.code() == Code::Unauthenticated => Ok(None),
            Err(status) => Err(status.into()),
        }
    }
}
