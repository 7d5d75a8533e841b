//! The client of the managers' service `Readers`: the users of addresses, and sessions.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use limits::Cache;
use parking_lot::Mutex;
use placement::PresentityKey;
use proto::{op, v1};
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::clients::caller::Caller;
use crate::clients::throttle::RequestKind;
use crate::error::ApiResult;
use crate::managers::ManagerClient;

/// The interval at which streams are authorised again.
pub const RECHECK: Duration = Duration::from_secs(3);
/// Requests to managers at the same time, for one page or stream.
pub const CONCURRENT: usize = 16;
/// The oldest answer that a read may use. A write always asks.
const MAX_AGE: Duration = Duration::from_secs(2);
const MAX_ANSWERS: usize = 10_000;

pub struct Readers {
    managers: Arc<ManagerClient>,
    users: Recent<PresentityKey, ResolvedAddress>,
    /// By the id of the session.
    sessions: Recent<u128, SessionCheck>,
}

#[derive(Clone)]
pub enum SessionCheck {
    Ended,
    /// With the present rights, if the session is that of a person of the catalogue.
    Lasts(Option<v1::Holder>),
}

/// The present user of an address.
#[derive(Clone)]
pub struct ResolvedAddress {
    pub main: PresentityKey,
    /// The aliases.
    pub addresses: Vec<PresentityKey>,
    /// From the directory of people.
    pub email: Option<String>,
    pub is_account: bool,
    /// Billing refuses the account.
    pub is_denied: bool,
}

/// Answers of managers that are used for a limited time.
pub struct Recent<K, V> {
    max_age: Duration,
    answers: Mutex<Cache<K, (Instant, V)>>,
}

impl ResolvedAddress {
    /// Returns the main address, and then the aliases.
    pub fn all_addresses(&self) -> impl Iterator<Item = &PresentityKey> {
        std::iter::once(&self.main).chain(&self.addresses)
    }
}

impl Readers {
    pub fn new(managers: Arc<ManagerClient>) -> Readers {
        Readers { managers, users: Recent::new(MAX_AGE), sessions: Recent::new(MAX_AGE) }
    }

    pub async fn resolve(&self, kind: RequestKind, address: &PresentityKey) -> ApiResult<ResolvedAddress> {
        let itself = ResolvedAddress {
            main: address.clone(),
            addresses: Vec::new(),
            email: None,
            is_account: false,
            is_denied: false,
        };
        if address.is_domain() {
            return Ok(itself);
        }
        let ask = async {
            let request = v1::ResolveRequest { address: address.uri() };
            match self.managers.read::<op::Resolve>(request).await {
                Ok(v1::ResolveResponse { main, is_account, is_denied, addresses, email }) => {
                    let addresses =
                        addresses.iter().filter_map(|address| PresentityKey::of(address)).collect();
                    Ok(ResolvedAddress {
                        main: PresentityKey::of(&main).unwrap_or(itself.main),
                        addresses,
                        email: Some(email).filter(|email| !email.is_empty()),
                        is_account,
                        is_denied,
                    })
                }
                // An address that is not served is refused by the call that follows, after the check of rights.
                Err(status) if status.code() == Code::InvalidArgument => Ok(itself),
                Err(status) => Err(status.into()),
            }
        };
        self.users.get(kind, address, ask).await
    }

    /// Returns whether a session lasts. `account` is `None` for the token of several people.
    pub async fn check_session(
        &self,
        kind: RequestKind,
        id: u128,
        account: Option<&PresentityKey>,
        proof: &Bytes,
        is_stored: bool,
    ) -> ApiResult<SessionCheck> {
        let ask = async {
            let request = v1::CheckSessionRequest { id: id_bytes(id), proof: proof.clone(), is_stored };
            let found = match self.managers.read::<op::CheckSession>(request).await {
                Ok(found) => found,
                Err(status) if matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied) => {
                    return Ok(SessionCheck::Ended);
                }
                Err(status) => return Err(status.into()),
            };
            let lasts = match account {
                None => true,
                Some(account) if !proof.is_empty() => {
                    PresentityKey::of(&found.account).as_ref() == Some(account)
                }
                Some(account) if is_stored => {
                    found.holder.as_ref().is_some_and(|holder| holder.address == account.as_str())
                }
                Some(account) => !self.resolve(kind, account).await?.is_denied,
            };
            Ok(if lasts { SessionCheck::Lasts(found.holder) } else { SessionCheck::Ended })
        };
        self.sessions.get(kind, &id, ask).await
    }

    /// Makes the next check of a session ask a manager.
    pub fn forget_session(&self, id: u128) {
        self.sessions.forget(&id);
    }

    /// Ends a session for all instances.
    pub async fn end_session(&self, caller: &Caller, id: u128, expires: u64) -> Result<(), Status> {
        let request = v1::EndSessionRequest { id: id_bytes(id), expires };
        let ended = self.managers.perform::<op::EndSession>(caller, request).await;
        self.sessions.forget(&id);
        ended.map(drop)
    }
}

impl<K: Ord + Clone, V: Clone> Recent<K, V> {
    pub fn new(max_age: Duration) -> Recent<K, V> {
        Recent { max_age, answers: Mutex::new(Cache::new(MAX_ANSWERS)) }
    }

    /// Returns a recent answer to a read, and otherwise the answer of `ask`.
    pub async fn get<E>(
        &self,
        kind: RequestKind,
        key: &K,
        ask: impl Future<Output = Result<V, E>>,
    ) -> Result<V, E> {
        let known =
            self.answers.lock().peek(key).filter(|(asked, _)| asked.elapsed() < self.max_age).cloned();
        if let (RequestKind::Read, Some((_, answer))) = (kind, known) {
            return Ok(answer);
        }
        let asked = Instant::now();
        let answer = ask.await?;
        self.answers.lock().insert(key.clone(), (asked, answer.clone()));
        Ok(answer)
    }

    pub fn forget(&self, key: &K) {
        self.answers.lock().remove(key);
    }
}

fn id_bytes(id: u128) -> Bytes {
    Bytes::copy_from_slice(&id.to_be_bytes())
}
