//! Stored tokens, invitations and sessions. This role makes each secret and returns it once; the managers store its SHA-256.
//!
//! No answer about a token is cached, and a change is answered when all serving managers have it. So the next request with a revoked
//! token is refused by every instance.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use catalogue::Maker;
use jiff::SignedDuration;
use placement::PresentityKey;
use proto::op;
use proto::v1::{self, PassKind};

use crate::clients::caller::Caller;
use crate::clients::tokens::{self, TOKEN_PREFIX, TokenId};
use crate::error::ApiResult;
use crate::gate::ApiGate;
use crate::managers::{ManagerClient, clock};

/// The tokens that a warning names.
const MAX_NAMED: usize = 20;
const INVITATION_TIME: SignedDuration = SignedDuration::from_hours(7 * 24);

/// A token or an invitation with its secret.
pub struct NewCredential {
    pub credential: v1::Pass,
    pub secret: String,
}

#[derive(Clone)]
pub struct CredentialApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
}

impl CredentialApi {
    /// Returns the tokens that the caller's domains cover, oldest first.
    pub async fn tokens(&self, caller: &Caller) -> ApiResult<Vec<v1::Pass>> {
        Ok(self.gate.call::<op::FindPasses>(caller, among(PassKind::Token, "")).await?.passes)
    }

    /// Makes a token with the name, role, scope and end of `credential`. Also returns a warning if the token got an earlier end.
    pub async fn add_token(
        &self,
        caller: &Caller,
        credential: v1::Pass,
    ) -> ApiResult<(NewCredential, String)> {
        let v1::Pass { name, role, scope, ends, sees_colleagues, sees_notes, .. } = credential;
        let credential = v1::Pass {
            kind: PassKind::Token.into(),
            name,
            role,
            scope,
            ends,
            sees_colleagues,
            sees_notes,
            ..Default::default()
        };
        let new = self.store_with_secret(caller, credential).await?;
        let mut warning = String::new();
        if new.credential.ends != ends {
            warning = format!(
                "the token ends with the token that made it, at {}",
                http_api::json::date(new.credential.ends)
            );
        }
        Ok((new, warning))
    }

    /// Revokes the token with this id or name.
    pub async fn revoke_token(&self, caller: &Caller, id: &str) -> ApiResult<v1::Pass> {
        let request = v1::RemovePassRequest { among: Some(among(PassKind::Token, "")), id: id.to_owned() };
        let request = self.gate.admit::<op::RemovePass>(caller, request).await?;
        self.remove_credential(caller, request.among.unwrap_or_default(), id).await
    }

    /// Returns a warning that names the tokens which outlast their maker; empty if there are none.
    pub async fn tokens_left_by(&self, caller: &Caller, maker: Maker<'_>) -> String {
        let who = match maker {
            Maker::Person(address) => address,
            Maker::Token(_) => "this token",
        };
        let listed = async {
            let rights = Some(self.gate.access.check::<op::FindPasses>(caller)?);
            self.credentials(v1::FindPassesRequest { rights, ..among(PassKind::Token, "") }).await
        };
        // The change of the maker is stored, so the request must not fail.
        let Ok(mut tokens) = listed.await else {
            return format!("the tokens cannot be listed at present; check later whether {who} made any");
        };
        // The user's own tokens end with the user.
        tokens.retain(|token| Maker::of(token) == Some(maker) && Maker::Person(&token.address) != maker);
        if tokens.is_empty() {
            return String::new();
        }
        let mut names: Vec<_> =
            tokens.iter().take(MAX_NAMED).map(|token| format!("{:?}", token.name)).collect();
        if tokens.len() > MAX_NAMED {
            names.push(format!("and {} more", tokens.len() - MAX_NAMED));
        }
        format!("{who} made tokens that stay valid: {}; revoke or replace them", names.join(", "))
    }

    /// Makes an invitation, with which a person sets a password or binds an identity.
    pub async fn invite(&self, caller: &Caller, address: &PresentityKey) -> ApiResult<NewCredential> {
        self.store_with_secret(caller, invitation(address.as_str())).await
    }

    /// Returns the sessions of a person, oldest first, to an administrator or to that person.
    pub async fn sessions(&self, caller: &Caller, address: &PresentityKey) -> ApiResult<Vec<v1::Pass>> {
        Ok(self.gate.call::<op::FindPasses>(caller, among(PassKind::Session, &address.uri())).await?.passes)
    }

    /// Ends one session of a person, or all sessions without an id. Returns the ended sessions.
    pub async fn end_sessions(
        &self,
        caller: &Caller,
        address: &PresentityKey,
        id: Option<&str>,
    ) -> ApiResult<Vec<v1::Pass>> {
        let request = v1::RemovePassRequest {
            among: Some(among(PassKind::Session, &address.uri())),
            id: String::new(),
        };
        let among = self.gate.admit::<op::RemovePass>(caller, request).await?.among.unwrap_or_default();
        if let Some(id) = id {
            return Ok(vec![self.remove_credential(caller, among, id).await?]);
        }
        let sessions = self.credentials(among.clone()).await?;
        let removals = sessions.iter().map(async |session| {
            match self.remove_credential(caller, among.clone(), &catalogue::credential_id(session)).await {
                // The session has ended meanwhile.
                Err(refusal) if refusal.status() == axum::http::StatusCode::NOT_FOUND => Ok(()),
                removed => removed.map(drop),
            }
        });
        futures_util::future::try_join_all(removals.collect::<Vec<_>>()).await?;
        Ok(sessions)
    }

    /// Stores a credential for a caller whose rights were checked. Returns the credential as it is stored.
    pub async fn store_credential(
        &self,
        caller: &Caller,
        rights: v1::ConnectorRights,
        credential: v1::Pass,
    ) -> ApiResult<v1::Pass> {
        let request = v1::AddPassRequest { rights: Some(rights), pass: Some(credential) };
        let added = self.managers.perform::<op::AddPass>(caller, request).await?;
        self.managers.reach(added.version).await;
        Ok(added.pass.unwrap_or_default())
    }

    /// Removes a credential for a caller whose rights were checked.
    pub async fn remove_credential(
        &self,
        caller: &Caller,
        among: v1::FindPassesRequest,
        id: &str,
    ) -> ApiResult<v1::Pass> {
        let request = v1::RemovePassRequest { among: Some(among), id: id.to_owned() };
        let removed = self.managers.perform::<op::RemovePass>(caller, request).await?;
        self.managers.reach(removed.version).await;
        Ok(removed.pass.unwrap_or_default())
    }

    /// Returns credentials to a caller whose rights were checked.
    pub async fn credentials(&self, among: v1::FindPassesRequest) -> ApiResult<Vec<v1::Pass>> {
        Ok(self.managers.read::<op::FindPasses>(among).await?.passes)
    }

    async fn store_with_secret(&self, caller: &Caller, credential: v1::Pass) -> ApiResult<NewCredential> {
        let rights =
            self.gate.admit::<op::AddPass>(caller, Default::default()).await?.rights.unwrap_or_default();
        let NewCredential { credential, secret } = NewCredential::of(caller, credential);
        Ok(NewCredential { credential: self.store_credential(caller, rights, credential).await?, secret })
    }
}

impl NewCredential {
    /// Gives a credential its secret and its maker.
    pub(super) fn of(maker: &Caller, credential: v1::Pass) -> NewCredential {
        let secret = format!("{TOKEN_PREFIX}{}", URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>()));
        let maker_token = match maker.token {
            Some(TokenId::Stored(key)) => key.to_vec().into(),
            _ => Default::default(),
        };
        let key = tokens::hash(&secret).to_vec().into();
        NewCredential {
            credential: v1::Pass { maker_token, key, origin: maker.who.clone(), ..credential },
            secret,
        }
    }
}

/// Returns an invitation that begins now, without its secret.
pub(super) fn invitation(address: &str) -> v1::Pass {
    let ends = clock::now().0 + INVITATION_TIME.as_millis() as u64;
    v1::Pass { kind: PassKind::Invitation.into(), address: address.to_owned(), ends, ..Default::default() }
}

/// Selects the credentials of a kind; with an address only those of that person.
pub fn among(kind: PassKind, address: &str) -> v1::FindPassesRequest {
    v1::FindPassesRequest { rights: None, kind: kind.into(), address: address.to_owned() }
}
