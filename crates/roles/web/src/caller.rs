//! Identifies the client of a request by its address and token.
//!
//! Reading may be allowed without a token; writing never is. A token in a request is always checked: an invalid one
//! is refused, and a valid one limits the request to its rights, also where none is needed.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{Extensions, HeaderMap, header};
use placement::PresentityKey;
use proto::v1::ConnectorRights;

use crate::error::ApiError;
use crate::gate::Operation;
use crate::proxies::Local;
use crate::rights::Rights;
use crate::server::Peer;
use crate::service::Service;
use crate::throttle::{Throttle, refused};
use crate::tokens::{TokenId, Tokens};

/// The client of a request, identified.
#[derive(Clone, Debug)]
pub struct Caller {
    pub peer: SocketAddr,
    /// `None` without a token or a login.
    pub rights: Option<Rights>,
    pub token: Option<TokenId>,
    /// The client runs on this machine.
    pub is_local: bool,
}

/// The rules of access.
pub struct Access {
    pub tokens: Tokens,
    pub open_reads: OpenReads,
}

/// The clients that read without a token.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum OpenReads {
    None,
    Local,
    All,
}

impl Access {
    /// Identifies the client. Refuses an invalid token.
    pub fn identify(
        &self,
        headers: &HeaderMap,
        guest: Caller,
        throttle: &Throttle,
    ) -> Result<Caller, ApiError> {
        // Without configured tokens the header is ignored. Where one is needed, the error says that there are none.
        if self.tokens.is_empty() || !headers.contains_key(header::AUTHORIZATION) {
            return Ok(guest);
        }
        self.identify_by(bearer(headers).unwrap_or_default(), guest, throttle)
    }

    /// Identifies the holder of a token. Counts and refuses a wrong token.
    pub fn identify_by(&self, token: &str, guest: Caller, throttle: &Throttle) -> Result<Caller, ApiError> {
        // An empty token is wrong also if its hash is configured.
        let Some((id, rights)) = self.tokens.find(token).filter(|_| !token.is_empty()) else {
            throttle.wrong_token(guest.ip())?;
            refused("token");
            return Err(ApiError::unauthorized("this is not a token of this server"));
        };
        Ok(Caller { rights: Some(rights.clone()), token: Some(id), ..guest })
    }

    /// Returns whether the headers have a valid token, without counting a wrong token.
    pub fn has_token(&self, headers: &HeaderMap) -> bool {
        bearer(headers).is_some_and(|token| self.tokens.find(token).is_some())
    }

    /// Returns whether the client may read without a token.
    pub fn is_open_to(&self, caller: &Caller) -> bool {
        self.open_reads == OpenReads::All || self.open_reads == OpenReads::Local && caller.is_local
    }

    /// Checks access to a presentity for a client without a token or a log-in.
    pub fn admit_guest(&self, operation: Operation, guest: &Caller) -> Result<(), ApiError> {
        match operation {
            Operation::Read if self.is_open_to(guest) => Ok(()),
            Operation::Read | Operation::ReadPrivate => {
                Err(self.needs_token("reading needs a bearer token here"))
            }
            Operation::Write => Err(self.needs_token("writing needs a bearer token")),
        }
    }

    /// Checks access to the state of the cluster.
    pub fn may_operate(&self, caller: &Caller) -> Result<(), ApiError> {
        match &caller.rights {
            None if self.is_open_to(caller) => Ok(()),
            None => Err(self.needs_token("the state of the cluster needs the operator's token here")),
            Some(Rights::Everything) => Ok(()),
            Some(rights) => Err(outside(rights, "the state of the cluster is for its operator")),
        }
    }

    /// Checks access to changes of the cluster.
    pub fn may_manage(&self, caller: &Caller) -> Result<(), ApiError> {
        match &caller.rights {
            None => Err(self.needs_token("changing the cluster needs the operator's token")),
            Some(_) => self.may_operate(caller),
        }
    }

    /// Checks access to a backup, which contains all data. Open reading does not allow it.
    pub fn may_copy(&self, caller: &Caller) -> Result<(), ApiError> {
        match &caller.rights {
            None => Err(self.needs_token("a backup needs the operator's token")),
            Some(_) => self.may_operate(caller),
        }
    }

    /// Checks access to the histories of a domain, or of everybody. Returns the domains; none for all of them. Open reading
    /// does not allow it.
    pub fn may_export(&self, caller: &Caller, domain: Option<String>) -> Result<Vec<String>, ApiError> {
        match (&caller.rights, domain) {
            (None, _) => Err(self.needs_token("an export needs a bearer token")),
            (Some(Rights::Everything), domain) => Ok(domain.into_iter().collect()),
            (Some(Rights::Domains(domains)), None) if !domains.is_empty() => Ok(domains.to_vec()),
            (Some(Rights::Domains(domains)), Some(domain)) if domains.contains(&domain) => Ok(vec![domain]),
            (Some(rights), _) => Err(outside(rights, "this token does not open these histories")),
        }
    }

    /// Returns whose connectors the client may see and change. Open reading does not include them.
    pub fn connector_rights(&self, caller: &Caller) -> Result<ConnectorRights, ApiError> {
        self.rights_to("connectors", caller)
    }

    /// Returns whose PBXs the client may see and change.
    pub fn pbx_rights(&self, caller: &Caller) -> Result<ConnectorRights, ApiError> {
        self.rights_to("PBXs", caller)
    }

    fn rights_to(&self, things: &str, caller: &Caller) -> Result<ConnectorRights, ApiError> {
        match &caller.rights {
            None => Err(self.needs_token(&format!("{things} need a bearer token"))),
            Some(Rights::Everything) => Ok(ConnectorRights { is_operator: true, domains: Vec::new() }),
            Some(Rights::Domains(domains)) => {
                Ok(ConnectorRights { is_operator: false, domains: domains.to_vec() })
            }
            Some(rights) => Err(outside(rights, &format!("{things} are for operators and tenants"))),
        }
    }

    fn needs_token(&self, error: &str) -> ApiError {
        refused("token");
        if self.tokens.is_empty() {
            return ApiError::no_tokens();
        }
        ApiError::unauthorized(error)
    }
}

impl Caller {
    /// Returns the client of a request before its token or log-in is checked.
    pub fn guest(extensions: &Extensions) -> Result<Caller, ApiError> {
        let is_local = extensions.get::<Local>().is_some();
        Ok(Caller { peer: Peer::of(extensions)?, rights: None, token: None, is_local })
    }

    pub fn ip(&self) -> IpAddr {
        self.peer.ip()
    }

    /// Returns the address for the list of watchers, without a port if a proxy did not report it.
    pub fn address(&self) -> String {
        match self.peer.port() {
            0 => self.peer.ip().to_string(),
            _ => self.peer.to_string(),
        }
    }

    /// Returns a user that logged in with its password.
    pub fn user(peer: SocketAddr, account: PresentityKey) -> Caller {
        Caller { peer, rights: Some(Rights::User(account)), token: None, is_local: false }
    }
}

impl FromRequestParts<Arc<Service>> for Caller {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, service: &Arc<Service>) -> Result<Caller, ApiError> {
        service.identify(&parts.headers, Caller::guest(&parts.extensions)?)
    }
}

/// Returns the refusal of a request that the rights do not cover.
pub fn outside(rights: &Rights, error: &str) -> ApiError {
    refused("rights");
    ApiError::forbidden(error, &format!("it is good for {}", rights.describe()))
}

fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::throttle::Rates;
    use crate::tokens::{Token, TokenSecret};

    const OPERATOR: &str = "the-token-of-the-operator";
    const ALICE: &str = "the-token-of-alice";

    fn key(uri: &str) -> PresentityKey {
        PresentityKey::of(uri).unwrap()
    }

    fn access(open_reads: bool) -> Access {
        let token = |secret: &str, rights| Token { secret: TokenSecret::Plain(secret.into()), rights };
        let alice = Rights::User(key("sip:alice@vedette.test"));
        let tokens = Tokens::new(vec![token(OPERATOR, Rights::Everything), token(ALICE, alice)]).unwrap();
        Access { tokens, open_reads: if open_reads { OpenReads::All } else { OpenReads::None } }
    }

    fn guest() -> Caller {
        Caller { peer: "192.0.2.1:9".parse().unwrap(), rights: None, token: None, is_local: false }
    }

    fn who(access: &Access, authorization: Option<&str>) -> Option<Caller> {
        let headers = authorization.map(|value| (header::AUTHORIZATION, value.parse().unwrap()));
        let throttle = Throttle::new(Rates::default());
        access.identify(&headers.into_iter().collect(), guest(), &throttle).ok()
    }

    #[test]
    fn the_scheme_is_bearer_in_any_case_and_no_other() {
        let access = access(true);

        for right in [format!("Bearer {ALICE}"), format!("bearer  {ALICE} ")] {
            assert!(who(&access, Some(&right)).unwrap().token.is_some(), "{right}");
        }
        for wrong in [format!("Basic {ALICE}"), ALICE.to_owned(), "Bearer ".into(), "Bearer x".into()] {
            assert!(who(&access, Some(&wrong)).is_none(), "{wrong}");
        }
        assert!(who(&access, None).unwrap().token.is_none());
    }

    #[test]
    fn an_export_has_only_the_domains_of_the_token() {
        let access = access(true);
        let caller = |rights| Caller { rights, ..guest() };
        let may = |rights: Option<Rights>, domain: Option<&str>| {
            access.may_export(&caller(rights), domain.map(str::to_owned)).ok()
        };
        let tenant =
            |domains: &[&str]| Some(Rights::Domains(domains.iter().map(|name| (*name).to_owned()).collect()));
        let domains = |names: &[&str]| Some(names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>());

        assert_eq!(may(Some(Rights::Everything), None), domains(&[]));
        assert_eq!(may(Some(Rights::Everything), Some("a.test")), domains(&["a.test"]));
        assert_eq!(may(tenant(&["a.test", "b.test"]), None), domains(&["a.test", "b.test"]));
        assert_eq!(may(tenant(&["a.test"]), Some("a.test")), domains(&["a.test"]));
        // An empty list means all domains.
        for (rights, domain) in [
            (None, None),
            (tenant(&[]), None),
            (tenant(&["a.test"]), Some("b.test")),
            (Some(Rights::User(key("sip:alice@a.test"))), None),
            (Some(Rights::User(key("sip:alice@a.test"))), Some("a.test")),
        ] {
            assert_eq!(may(rights.clone(), domain), None, "{rights:?} {domain:?}");
        }
    }

    #[test]
    fn each_token_allows_its_operations() {
        for open_reads in [true, false] {
            let access = access(open_reads);
            let bearer = |token| who(&access, Some(&format!("Bearer {token}"))).unwrap();
            let (anyone, operator, user) = (who(&access, None).unwrap(), bearer(OPERATOR), bearer(ALICE));

            let operates = |who| access.may_operate(who).is_ok();
            let manages = |who| access.may_manage(who).is_ok() && access.may_copy(who).is_ok();
            let admitted = [Operation::Read, Operation::ReadPrivate, Operation::Write]
                .map(|operation| access.admit_guest(operation, &anyone).is_ok());
            assert_eq!(admitted, [open_reads, false, false]);
            assert_eq!((operates(&anyone), operates(&operator), operates(&user)), (open_reads, true, false));
            assert_eq!((manages(&anyone), manages(&operator), manages(&user)), (false, true, false));
        }
    }
}
