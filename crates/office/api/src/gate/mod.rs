//! Decides the [`Right`] that an operation needs. Every door calls its operations through [`ApiGate::call`] or [`ApiGate::admit`].
//!
//! Rights belong to users, not to addresses: an address is resolved to its present user, the rights are compared
//! with the user's main address, and the operation uses that main address. A stream repeats the check.

pub mod addresses;
pub mod checks;
mod identity;
pub mod tenants;

use std::sync::Arc;

use axum::http::StatusCode;
use futures_util::future::try_join_all;
use placement::PresentityKey;
use proto::v1::{self, ConnectorRights};
use proto::{Operation, OperationKind, Precondition, Right, op};
use rpc::OperationCodec;
use tokio::time::sleep;

use crate::clients::caller::{Access, Caller, outside};
use crate::clients::rights::Rights;
use crate::clients::throttle::{ClientThrottle, RequestKind};
use crate::error::{ApiError, ApiResult};
use crate::gate::addresses::{AddressReader, address};
use crate::managers::ManagerClient;
use crate::managers::readers::{RECHECK, Readers};
use crate::metrics::refused;

const RECORDS: &str = "tokens and the records of people";
const FOR_SERVERS: &str = "this operation is not for clients";

/// The right of a caller to follow presentities.
pub struct Grant {
    pub caller: Caller,
    pub addresses: Vec<PresentityKey>,
    /// The main address of each requested address.
    pub users: Vec<PresentityKey>,
}

pub struct ApiGate {
    pub managers: Arc<ManagerClient>,
    pub addresses: Arc<AddressReader>,
    pub readers: Arc<Readers>,
    pub access: Access,
    pub throttle: ClientThrottle,
}

impl ApiGate {
    /// Admits a request, and performs it.
    pub async fn call<O: OperationCodec>(&self, caller: &Caller, request: O::Request) -> ApiResult<O::Reply> {
        let request = self.admit::<O>(caller, request).await?;
        Ok(self.managers.perform::<O>(caller, request).await?)
    }

    /// Does the same for a write whose condition the manager decides.
    pub async fn call_if<O: OperationCodec>(
        &self,
        caller: &Caller,
        request: O::Request,
        condition: &Precondition,
    ) -> ApiResult<O::Reply> {
        let request = self.admit::<O>(caller, request).await?;
        let request = conditional(request, condition);
        Ok(self.managers.perform::<O>(caller, request).await?)
    }

    /// Counts a request and decides its right. Returns the request for the managers: with the main address for which the right was
    /// decided, and limited to the domains of the caller.
    pub async fn admit<O: Operation>(
        &self,
        caller: &Caller,
        mut request: O::Request,
    ) -> ApiResult<O::Request> {
        let right = O::right(&request);
        let scope =
            Box::pin(self.count_and_decide(O::INFO.kind, right, caller, O::address(&mut request))).await?;
        if let Some(field) = O::scope(&mut request) {
            *field = scope;
        }
        Ok(request)
    }

    /// Decides whether the caller covers the user of an address, and returns the main address. Does not count the request.
    pub async fn authorize(
        &self,
        right: Right,
        caller: &Caller,
        address: &PresentityKey,
    ) -> ApiResult<PresentityKey> {
        let is_read = matches!(right, Right::ReadState | Right::ReadPrivate);
        let kind = if is_read { RequestKind::Read } else { RequestKind::Write };
        let rights = match &caller.rights {
            None => {
                self.access.scope(right, caller)?;
                return self.check_active(address.domain()).map(|()| address.clone());
            }
            // Every user is covered, and the manager resolves the address.
            Some(Rights::Everything) => {
                return tenants::check_chosen(caller, address).map(|()| address.clone());
            }
            Some(rights) => rights,
        };
        let resolved = self.readers.resolve(kind, address).await?;
        let acts_as_itself =
            |person: &&PresentityKey| *person == address || matches!(rights, Rights::User(_));
        if let Some(person) = caller.person.as_ref().filter(acts_as_itself)
            && self.readers.resolve(kind, person).await?.main != *person
        {
            let error = reasons::other_account(&person.uri());
            return Err(ApiError::forbidden(error, "ask an administrator for another address"));
        }
        let is_covered = match rights {
            Rights::Reception(_) if caller.person.as_ref() == Some(&resolved.main) => true,
            Rights::Reception(_) if right == Right::SetStatus => {
                return Ok(self.view(kind, caller, address).await?.0);
            }
            Rights::User(user) => {
                let user =
                    if user == address { resolved.clone() } else { self.readers.resolve(kind, user).await? };
                if user.is_denied {
                    return Err(outside(rights, reasons::account_ended()));
                }
                user.main == resolved.main
            }
            rights => rights.cover(&resolved.main),
        };
        match (is_covered, is_read) {
            (true, _) => Ok(resolved.main),
            (false, true) => Err(not_opened(rights, address)),
            // A screen may read the address, so "does not open" would mislead.
            (false, false) => Err(outside(rights, reasons::not_acting(&address.uri()))),
        }
    }

    /// Returns the main address of a person, and the view that the person's rules give the caller. Refuses a person whose rules give
    /// the caller no state.
    pub async fn view(
        &self,
        kind: RequestKind,
        caller: &Caller,
        address: &PresentityKey,
    ) -> ApiResult<(PresentityKey, v1::PresentityState)> {
        let rights = caller
            .rights
            .as_ref()
            .ok_or_else(|| self.access.needs_token("reading needs a bearer token here"))?;
        let main = self.readers.resolve(kind, address).await?.main;
        let is_in_scope = match rights {
            // The managers decide as for a subscription, also across tenants. If the user's address had become an alias, they would
            // decide for another account.
            Rights::User(user) => {
                caller.sees_colleagues && self.readers.resolve(kind, user).await?.main == *user
            }
            rights => rights.has_domain(main.domain()),
        };
        if !is_in_scope {
            return Err(not_opened(rights, address));
        }
        let v1::BoardReader { user, colleague_of } = caller.reader().unwrap_or_default();
        let request = v1::ViewRequest { watcher: user, colleague_of, presentities: vec![main.uri()] };
        let view = self.managers.read::<op::View>(request).await?.views.pop();
        let Some(state) = view.and_then(|view| view.state) else {
            refused("rights");
            let error = reasons::status_hidden(&address.uri());
            return Err(ApiError::forbidden(error, "the person or an administrator can change the rules"));
        };
        Ok((main, state))
    }

    /// Admits a stream of presentities.
    pub async fn grant(&self, caller: Caller, addresses: Vec<PresentityKey>) -> ApiResult<Grant> {
        addresses.iter().try_for_each(|_| self.count(RequestKind::Read, &caller))?;
        Ok(Grant { users: self.users(&caller, &addresses).await?, caller, addresses })
    }

    /// Waits for the next check of a grant, and fails if the grant has ended. A grant lasts while managers or billing do not answer,
    /// as a subscription does.
    pub async fn recheck(&self, grant: &Grant) -> ApiResult<()> {
        sleep(RECHECK).await;
        let users = async { self.users(&self.identify_again(&grant.caller).await?, &grant.addresses).await };
        match users.await {
            Ok(users) if users != grant.users => {
                Err(ApiError::busy("a followed address has another owner", reasons::reopen_stream()))
            }
            Err(refusal) if matches!(refusal.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
                Err(refusal)
            }
            _ => Ok(()),
        }
    }

    /// Counts a request for the limits of the caller.
    pub fn count(&self, kind: RequestKind, caller: &Caller) -> ApiResult<()> {
        Ok(self.throttle.request(kind, caller.ip(), caller.token)?)
    }

    /// The part of [`Self::admit`] that is compiled once for all operations. Replaces `subject` by its main address.
    async fn count_and_decide(
        &self,
        operation: OperationKind,
        right: Right,
        caller: &Caller,
        subject: Option<&mut String>,
    ) -> ApiResult<ConnectorRights> {
        let kind = if operation.is_read() { RequestKind::Read } else { RequestKind::Write };
        self.count(kind, caller)?;
        let Some(text) = subject else { return self.access.scope(right, caller) };
        if right == Right::OwnRecord && text.is_empty() {
            return self.access.scope(right, caller);
        }
        let (main, scope) = self.decide_for(right, kind, caller, &self.addresses.subject(text)?).await?;
        *text = address(&main);
        Ok(scope)
    }

    /// Decides a right for an address. Returns the address and the domains for the call to a manager.
    async fn decide_for(
        &self,
        right: Right,
        kind: RequestKind,
        caller: &Caller,
        address: &PresentityKey,
    ) -> ApiResult<(PresentityKey, ConnectorRights)> {
        let right = match right {
            // The directory decides whose record an address is, so an administrator needs no answer of billing.
            Right::OwnRecord if caller.reader().is_none() => {
                let scope = self.access.scope(right, caller)?;
                return match &caller.rights {
                    Some(own) if !own.cover(address) => Err(not_opened(own, address)),
                    _ => Ok((address.clone(), scope)),
                };
            }
            Right::OwnRecord if kind == RequestKind::Read => Right::ReadPrivate,
            Right::OwnRecord => Right::Change,
            right => right,
        };
        let main = self.authorize(right, caller, address).await?;
        if right == Right::StartCall {
            check_starts_calls(caller, &main)?;
        }
        let scope = of_domain(main.domain());
        Ok((main, scope))
    }

    async fn users(&self, caller: &Caller, addresses: &[PresentityKey]) -> ApiResult<Vec<PresentityKey>> {
        let users = addresses.iter().map(async |address| {
            if caller.reads_views_of(addresses) {
                return Ok(self.view(RequestKind::Read, caller, address).await?.0);
            }
            let admitted = self.authorize(Right::ReadState, caller, address).await?;
            Ok(self.readers.resolve(RequestKind::Read, &admitted).await?.main)
        });
        try_join_all(users).await
    }
}

impl Access {
    /// Decides the right of an operation that is about no address, without counting a request. A door calls it before it reads a body.
    pub fn check<O: Operation>(&self, caller: &Caller) -> ApiResult<ConnectorRights> {
        self.scope(O::INFO.right, caller)
    }

    /// Decides a right without an address. Returns the domains in which the caller has it.
    pub fn scope(&self, right: Right, caller: &Caller) -> ApiResult<ConnectorRights> {
        let Some(rights) = &caller.rights else {
            return self.admit_guest(right, caller).map(|()| ConnectorRights::default());
        };
        let refusal = match (right, rights) {
            (Right::Server, _) => FOR_SERVERS.into(),
            (Right::Proof, _) => return Ok(ConnectorRights::default()),
            (_, Rights::Everything) => {
                let domains = caller.tenant.as_ref().map(|tenant| tenant.domains.clone()).unwrap_or_default();
                return Ok(ConnectorRights { is_operator: true, domains });
            }
            (Right::Find, Rights::User(user)) => return Ok(of_domain(user.domain())),
            (Right::Find, _) | (Right::Administer(_) | Right::OwnRecord, Rights::Domains(_)) => {
                return Ok(ConnectorRights { is_operator: false, domains: rights.domains().to_vec() });
            }
            (Right::Administer(things), _) => format!("{things} are for operators and administrators").into(),
            (Right::OwnRecord, _) => format!("{RECORDS} are for operators and administrators").into(),
            (Right::Operate(what), _) => format!("{what} is for the operator").into(),
            (Right::SeeCluster, _) => reasons::operator_state(),
            (
                Right::ReadState | Right::ReadPrivate | Right::SetStatus | Right::Change | Right::StartCall,
                _,
            ) => reasons::not_opened_all(),
        };
        Err(outside(rights, refusal))
    }

    /// Returns the domains of an export: the wanted domain, or else all of the caller. An empty list means every domain.
    pub fn exported_domains(&self, caller: &Caller, wanted: Option<String>) -> ApiResult<Vec<String>> {
        let scope = self.check::<op::Export>(caller)?;
        let domains = wanted.map_or_else(|| scope.domains.clone(), |domain| vec![domain]);
        let are_own = !domains.is_empty() && domains.iter().all(|domain| scope.domains.contains(domain));
        match &caller.rights {
            Some(rights) if !catalogue::covers_all(&scope) && !are_own => {
                Err(outside(rights, reasons::not_opened_histories()))
            }
            _ => Ok(domains),
        }
    }

    /// Decides a right for a client without a token or a log-in.
    fn admit_guest(&self, right: Right, guest: &Caller) -> ApiResult<()> {
        let refusal = match right {
            Right::Proof => return Ok(()),
            Right::ReadState | Right::SeeCluster if self.is_open_to(guest) => return Ok(()),
            Right::ReadState | Right::ReadPrivate => "reading needs a bearer token here",
            Right::SetStatus | Right::Change | Right::StartCall => "writing needs a bearer token",
            Right::OwnRecord => &format!("{RECORDS} need a bearer token"),
            Right::Find => "reading the people of a company needs a bearer token",
            Right::Administer(things) => &format!("{things} need a bearer token"),
            Right::SeeCluster => "the state of the cluster needs the operator's token here",
            Right::Operate(what) => &format!("{what} needs the operator's token"),
            Right::Server => FOR_SERVERS,
        };
        Err(self.needs_token(refusal))
    }
}

fn check_starts_calls(caller: &Caller, user: &PresentityKey) -> ApiResult<()> {
    // Calls cost money, and programs with a tenant's token only set statuses.
    if let Some(rights @ Rights::Domains(_)) = &caller.rights
        && caller.person.as_ref() != Some(user)
    {
        return Err(outside(rights, "a call needs the token of this user or of the operator"));
    }
    if caller.starts_no_calls {
        refused("rights");
        return Err(ApiError::forbidden(
            "an administrator made this token, and may not start the calls of this user",
            "ask the operator for a token of this user",
        ));
    }
    Ok(())
}

/// Names the requested address, and not its user.
fn not_opened(rights: &Rights, address: &PresentityKey) -> ApiError {
    outside(rights, reasons::not_opened(&address.uri()))
}

/// Returns the rights of an administrator of one domain, for a call whose rights were checked.
pub fn of_domain(domain: &str) -> v1::ConnectorRights {
    v1::ConnectorRights { is_operator: false, domains: vec![domain.to_owned()] }
}

/// Returns the request of a write that is stored only if `condition` holds.
pub fn conditional<T>(message: T, condition: &Precondition) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    if condition != Precondition::NONE {
        condition.add_to(request.metadata_mut().as_mut());
    }
    request
}
