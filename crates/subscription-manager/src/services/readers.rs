//! The gRPC service `Readers`: who the people behind pages and user tokens are, and what they may see.
//!
//! The cookie of a log-in with the SIP password carries the digest, encrypted, and billing is asked about that digest again, so the
//! session ends with the account or the password. From level 3 on the catalogue has the sessions of people. Of the others the log has
//! only those that were ended early.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use bytes::Bytes;
use document_kinds::DocumentKind;
use futures_util::{StreamExt, TryStreamExt, stream};
use placement::{PresentityKey, Slot};
use presence_agent::api::{ApiReply, ApiRequest, LogIn, Write};
use presence_agent::shard::WatcherStatus;
use prost::Message as _;
use proto::v1;
use reasons::Reason;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use rpc::v1::readers_server::Readers;
use rpc::{ReplyStream, RpcResult};
use sip::Secret;
use tonic::{Code, Request, Response, Status};

use crate::groups::addresses;
use crate::groups::api_link::{ApiLink, failure};
use crate::groups::catalogue_link::catalogue_slot;
use crate::services::views::{MAX_PLACES, ReaderViews, state_name};
use crate::services::writes::write_of;
use crate::services::{boards, codec};

/// The presentities of one `View` that wait for billing at a time.
const VIEWS_AT_ONCE: usize = 32;
/// The most ended sessions under one of the 256 keys. Above: those that expire first are dropped.
const MAX_ENDED: usize = 1_000;

#[derive(Clone)]
pub struct ReadersService {
    pub(super) link: ApiLink,
    /// Encrypts the credentials that the cookie of a session carries.
    pub(super) session_key: Secret,
}

impl ReadersService {
    pub(crate) async fn begin_session(&self, request: v1::LogInRequest) -> Result<v1::LogInResponse, Status> {
        let mut response = v1::LogInResponse::default();
        match self.check_credentials(request.clone(), false).await? {
            ApiReply::Challenge(challenges) => response.challenges = challenges,
            ApiReply::LoggedIn(account) => {
                (response.account, response.proof) =
                    (account.uri(), seal(&self.session_key, request.encode_to_vec()));
            }
            reply => return Err(failure(reply)),
        }
        Ok(response)
    }

    async fn check_credentials(
        &self,
        request: v1::LogInRequest,
        is_of_session: bool,
    ) -> Result<ApiReply, Status> {
        let api = self.link.api()?;
        let v1::LogInRequest { authorization, method, realm, source } = request;
        if !api.domains()?.contains(&realm) {
            return Err(rpc::invalid(reasons::not_served(&format_args!("{realm:?}"))));
        }
        let request = LogIn { authorization, method, realm, source, is_of_session };
        self.link.call(api.home(), ApiRequest::LogIn(request)).await
    }

    /// Asks billing again about the digest with which a session began.
    async fn account_of(&self, proof: &[u8], stored: Option<&v1::Pass>) -> Result<PresentityKey, Status> {
        let domains = self.link.api()?.domains()?;
        let credentials =
            unseal(&self.session_key, proof).and_then(|plain| v1::LogInRequest::decode(&*plain).ok());
        let credentials =
            credentials.filter(|credentials| domains.contains(&credentials.realm)).ok_or_else(has_ended)?;
        match self.check_credentials(credentials, true).await? {
            ApiReply::LoggedIn(account) => Ok(account),
            reply @ ApiReply::Unavailable(_) => Err(failure(reply)),
            reply => {
                if let Some(session) = stored.filter(|_| reply == ApiReply::WrongCredentials) {
                    // The next check repeats a removal that fails.
                    let _ = self.remove_outdated(session).await;
                }
                Err(has_ended())
            }
        }
    }

    /// Removes a session whose account has another password, so that the former password does not revive it. The session of an account that
    /// is blocked or missing stays.
    async fn remove_outdated(&self, session: &v1::Pass) -> Result<(), Status> {
        let resolved = self.link.resolve(PresentityKey::restored(&session.address)).await?;
        if resolved.is_account && !resolved.is_denied {
            let removal = v1::catalogue_change::Kind::RemovePass(session.key.clone());
            self.link
                .catalogue()
                .change(Write::internal(), vec![catalogue::change(removal)], Vec::new())
                .await?;
        }
        Ok(())
    }
}

impl Readers for ReadersService {
    async fn follow_board(
        &self,
        request: Request<v1::FollowBoardRequest>,
    ) -> RpcResult<ReplyStream<v1::BoardChanges>> {
        boards::open(&self.link, request.into_inner()).await.map(Response::new)
    }

    async fn resolve(&self, request: Request<v1::ResolveRequest>) -> RpcResult<v1::ResolveResponse> {
        let address = addresses::presentity(&request.get_ref().address, &self.link.api()?.domains()?);
        let resolved = self.link.resolve(address.map_err(rpc::invalid)?).await?;
        Ok(Response::new(v1::ResolveResponse {
            main: resolved.main.uri(),
            is_account: resolved.is_account,
            is_denied: resolved.is_denied,
            addresses: resolved.addresses.iter().map(PresentityKey::uri).collect(),
            email: self
                .link
                .api()?
                .catalogue()
                .ok()
                .and_then(|state| state.tenancy.catalogue.email_of(resolved.main.as_str()))
                .unwrap_or_default(),
        }))
    }

    async fn view(&self, request: Request<v1::ViewRequest>) -> RpcResult<v1::ViewResponse> {
        let v1::ViewRequest { watcher, presentities, colleague_of } = request.into_inner();
        if presentities.len() > MAX_PLACES {
            return Err(rpc::invalid(
                Reason::from(format!("the request has {} presentities", presentities.len()))
                    .and(reasons::limit(&MAX_PLACES)),
            ));
        }
        let user = if colleague_of.is_empty() { watcher } else { String::new() };
        let views = &ReaderViews::of(&self.link, Some(v1::BoardReader { user, colleague_of })).await?;
        let api = self.link.api()?;
        let is_one = presentities.len() == 1;
        let views = stream::iter(presentities).map(|presentity| async move {
            let Ok(address) = addresses::presentity(&presentity, &api.domains()?) else {
                return Ok(view(WatcherStatus::Rejected, None));
            };
            match views.view(address).await {
                Ok((granted, state)) => Ok(view(granted, state.map(codec::state))),
                Err(error) if !is_one && api.demux.is_of_lost_group(&error) => {
                    Ok(view(WatcherStatus::Undecided, None))
                }
                Err(error) => Err(error),
            }
        });
        Ok(Response::new(v1::ViewResponse { views: views.buffered(VIEWS_AT_ONCE).try_collect().await? }))
    }

    async fn check_session(
        &self,
        request: Request<v1::CheckSessionRequest>,
    ) -> RpcResult<v1::CheckSessionResponse> {
        let api = self.link.api()?;
        let request = request.into_inner();
        let id = session_id(&request.id)?;
        let (ended, _) =
            self.link.document(api.home(), sessions_key(id), DocumentKind::EndedSessions).await?;
        if ended_sessions(&ended).contains_key(&id) {
            return Err(has_ended());
        }
        let mut tenancy = api.catalogue()?.tenancy;
        let now = api.catalogue_time();
        if request.is_stored && tenancy.catalogue.credential(&request.id, now).is_none() {
            // The session may just have begun at another manager.
            tenancy = self.link.catalogue().newest().await?;
            tenancy.catalogue.credential(&request.id, now).ok_or_else(has_ended)?;
        }
        let (account, holder) = match (request.proof.is_empty(), request.is_stored) {
            (true, false) => return Ok(Response::new(v1::CheckSessionResponse::default())),
            (true, true) => {
                let holder = tenancy.holder(v1::PassKind::Session, &request.id, now).ok_or_else(has_ended)?;
                let account = PresentityKey::restored(&holder.address);
                if let Some(person) = tenancy.catalogue.person(&holder.address)
                    && is_blocked(&self.link, &person).await?
                {
                    return Err(has_ended());
                }
                (account, Some(holder))
            }
            (false, _) => {
                let account =
                    self.account_of(&request.proof, tenancy.catalogue.credential(&request.id, now)).await?;
                tenancy.check_login(account.as_str(), catalogue::BY_SIP_PASSWORD).map_err(|_| has_ended())?;
                let person = tenancy.person_of_account(account.as_str());
                let holder =
                    person.map(|person| tenancy.holder_of(&person).ok_or_else(has_ended)).transpose()?;
                (account, holder)
            }
        };
        let holder = holder.map(|holder| v1::Holder { version: tenancy.catalogue.version(), ..holder });
        Ok(Response::new(v1::CheckSessionResponse { account: account.uri(), holder }))
    }

    async fn end_session(
        &self,
        request: Request<v1::EndSessionRequest>,
    ) -> RpcResult<v1::EndSessionResponse> {
        let api = self.link.api()?;
        let id = session_id(&request.get_ref().id)?;
        let key = sessions_key(id);
        let now = api.catalogue_stamp().deletion_time() / 1_000;
        let add = |stored: &Bytes, _| {
            let mut ended: Vec<_> = ended_sessions(stored)
                .into_iter()
                .filter(|(known, expires)| *known != id && *expires > now)
                .collect();
            ended.sort_unstable_by_key(|(_, expires)| std::cmp::Reverse(*expires));
            ended.truncate(MAX_ENDED - 1);
            ended.push((id, request.get_ref().expires));
            let sessions = ended
                .into_iter()
                .map(|(id, expires)| v1::EndSessionRequest { id: id.to_be_bytes().to_vec().into(), expires });
            Ok(v1::EndedSessions { sessions: sessions.collect() }.encode_to_vec().into())
        };
        self.link
            .change_document(api.home(), &key, DocumentKind::EndedSessions, write_of(&request), add)
            .await?;
        Ok(Response::new(v1::EndSessionResponse {}))
    }
}

/// The pages of a user need an account; reception and administrators who have never had one do not.
pub async fn is_blocked(link: &ApiLink, person: &v1::Person) -> Result<bool, Status> {
    let resolved = link.resolve(PresentityKey::restored(&person.address)).await?;
    Ok(resolved.is_denied
        && (resolved.is_account
            || person.is_supplied
            || person.login_needs_account
            || person.role() == v1::Role::User))
}

fn view(granted: WatcherStatus, state: Option<v1::PresentityState>) -> v1::View {
    v1::View { subscription_state: state_name(granted), state }
}

fn has_ended() -> Status {
    rpc::status(Code::Unauthenticated, reasons::session_ended())
}

fn session_id(bytes: &[u8]) -> Result<u128, Status> {
    bytes
        .try_into()
        .map(u128::from_be_bytes)
        .map_err(|_| Status::invalid_argument("the id of a session has 16 bytes"))
}

/// Returns the key under which the end of a session is stored: one of 256. All are in the slot of the catalogue, so that a session needs
/// no other group.
fn sessions_key(session: u128) -> PresentityKey {
    static KEYS: [OnceLock<PresentityKey>; 256] = [const { OnceLock::new() }; 256];
    let number = session as u8;
    let slot = catalogue_slot();
    let mut keys = (0_u32..).map(|salt| PresentityKey::restored(&format!("sessions:{number:02x}:{salt}")));
    let find = || keys.find(|key| Slot::of(key) == slot).expect("every slot has keys");
    KEYS[usize::from(number)].get_or_init(find).clone()
}

/// Returns the ended sessions in a stored document, each with the expiry of its cookie.
fn ended_sessions(stored: &[u8]) -> BTreeMap<u128, u64> {
    let sessions = v1::EndedSessions::decode(stored).unwrap_or_default().sessions;
    sessions
        .into_iter()
        .filter_map(|session| Some((session_id(&session.id).ok()?, session.expires)))
        .collect()
}

/// Encrypts with the first secret. The nonce is a signature of the text, so different texts have different nonces.
pub fn seal(secret: &Secret, mut text: Vec<u8>) -> Bytes {
    let nonce = *secret.sign(&[b"nonce", &text]).first_chunk().expect("a signature is longer than a nonce");
    let key = keys(secret).next().expect("a secret has a key");
    key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut text)
        .expect("the text is short");
    [&nonce[..], &text].concat().into()
}

/// Decrypts with any accepted secret.
pub fn unseal(secret: &Secret, sealed: &[u8]) -> Option<Vec<u8>> {
    let (nonce, text) = sealed.split_first_chunk::<NONCE_LEN>()?;
    keys(secret).find_map(|key| {
        let nonce = Nonce::assume_unique_for_key(*nonce);
        key.open_in_place(nonce, Aad::empty(), &mut text.to_vec()).ok().map(|plain| plain.to_vec())
    })
}

fn keys(secret: &Secret) -> impl Iterator<Item = LessSafeKey> {
    secret
        .keys()
        .filter_map(|key| UnboundKey::new(&CHACHA20_POLY1305, &key.sign(&[b"key"])).ok())
        .map(LessSafeKey::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_hides_the_digest_and_opens_only_unchanged_and_with_an_accepted_secret() {
        let (old, text) = (Secret::new("the old secret"), b"response=0123456789abcdef".to_vec());

        let sealed = seal(&old, text.clone());

        assert!(!sealed.windows(8).any(|part| part == b"01234567"));
        assert_eq!(unseal(&Secret::new("the new secret").accepting(["the old secret"]), &sealed), Some(text));
        assert_eq!(unseal(&Secret::new("the new secret"), &sealed), None);
        assert_eq!(unseal(&old, &sealed[..sealed.len() - 1]), None);
    }
}
