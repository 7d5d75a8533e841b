//! The client of a request: its address, its token and its rights.
//!
//! Reading may be allowed without a token; writing never is. A token in a request is always checked: an invalid one
//! is refused, and a valid one limits the request to its rights, also where none is needed.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::http::{Extensions, HeaderMap, header};
use http_api::json::AuditDoor;
use placement::PresentityKey;
use presence::status::Status;
use proto::v1::{self, Role};
use reasons::Reason;

use crate::clients::rights::Rights;
use crate::clients::tokens::{TokenId, Tokens};
use crate::error::{ApiError, ApiResult};
use crate::metrics::refused;
use crate::server::ClientAddress;
use crate::server::proxies::Local;

/// The client of a request, identified.
#[derive(Clone, Debug)]
pub struct Caller {
    pub peer: SocketAddr,
    /// `None` without a token or a login.
    pub rights: Option<Rights>,
    pub token: Option<TokenId>,
    /// The client runs on this machine.
    pub is_local: bool,
    /// The main address of a person who has logged in, in any role.
    pub person: Option<PresentityKey>,
    /// The name in the audit log; empty for a guest.
    pub who: String,
    pub door: Door,
    /// The role `usage` or `pbx`, if the request is for a route of that role. Such a token has no rights in any other request.
    pub route_role: Option<Role>,
    /// The token of a user whose maker could not start that user's calls.
    pub starts_no_calls: bool,
    /// The token of a user that also reads what the user's phone sees of other people.
    pub sees_colleagues: bool,
    /// The token of a screen that gets no notes of people.
    pub hides_notes: bool,
    /// The version of the catalogue in which a manager found the person or the stored token.
    pub admitted_at: Option<u64>,
    /// `None` unless the operator has limited the request.
    pub tenant: Option<Arc<ChosenTenant>>,
}

/// The tenant to which the operator has limited a request. The rights stay those of the operator.
#[derive(Debug)]
pub struct ChosenTenant {
    pub name: String,
    pub domains: Vec<String>,
}

/// The interface through which a request came, for the audit log. A client can choose between `Api` and `Ctl`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Door {
    Page,
    Api,
    Ctl,
    Grpc,
    Xcap,
    Scim,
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
    /// Returns whether the client may read without a token.
    pub fn is_open_to(&self, caller: &Caller) -> bool {
        self.open_reads == OpenReads::All || self.open_reads == OpenReads::Local && caller.is_local
    }

    pub fn needs_token(&self, error: &str) -> ApiError {
        refused("token");
        if self.tokens.is_empty() {
            return ApiError::no_tokens();
        }
        ApiError::unauthorized(error)
    }
}

impl Caller {
    /// Returns the client of a request before its token or log-in is checked.
    pub fn guest(extensions: &Extensions) -> ApiResult<Caller> {
        let is_local = extensions.get::<Local>().is_some();
        Ok(Caller { is_local, ..Caller::at(ClientAddress::of(extensions)?) })
    }

    /// Returns a guest of the pages.
    pub fn at(peer: SocketAddr) -> Caller {
        let (who, door) = (String::new(), Door::Page);
        Caller {
            peer,
            rights: None,
            token: None,
            is_local: false,
            tenant: None,
            person: None,
            who,
            door,
            route_role: None,
            starts_no_calls: false,
            sees_colleagues: false,
            hides_notes: false,
            admitted_at: None,
        }
    }

    pub fn through(self, door: Door) -> Caller {
        Caller { door, ..self }
    }

    /// Returns this client as the holder of a configured token.
    pub fn with_token(&self, id: TokenId, rights: &Rights) -> Caller {
        let who = match rights {
            Rights::Everything => "operator".to_owned(),
            Rights::User(user) => format!("token of {user}"),
            _ => format!("token of {}", rights.domains().first().map_or("", String::as_str)),
        };
        Caller {
            rights: Some(rights.clone()),
            token: Some(id),
            tenant: None,
            person: None,
            admitted_at: None,
            who,
            ..*self
        }
    }

    /// Returns this client with the rights of a holder; `None` if the holder has no rights that this release knows.
    pub fn holding(&self, holder: &v1::Holder) -> Option<Caller> {
        let person = (!holder.address.is_empty()).then(|| PresentityKey::restored(&holder.address));
        let domains = (!holder.domains.is_empty()).then(|| Arc::from(&*holder.domains));
        let rights = match Role::try_from(holder.role).ok()? {
            Role::Operator => person.is_none().then_some(Rights::Everything)?,
            Role::User => Rights::User(person.clone()?),
            Role::Administrator => Rights::Domains(domains?),
            Role::Reception => Rights::Reception(domains?),
            Role::Screen => Rights::Screen(domains?),
            Role::Scim if self.door == Door::Scim => Rights::Domains(domains?),
            Role::Usage if self.route_role == Some(Role::Usage) => Rights::Everything,
            Role::Pbx if self.route_role == Some(Role::Pbx) => Rights::Domains(domains?),
            Role::Scim | Role::Usage | Role::Pbx => return None,
        };
        let who = person.as_ref().map_or_else(|| format!("token {}", holder.name), ToString::to_string);
        // A manager of version 0.3.0 sends no version.
        let admitted_at = (holder.version > 0).then_some(holder.version);
        Some(Caller {
            rights: Some(rights),
            token: None,
            admitted_at,
            tenant: self.tenant.clone(),
            person,
            who,
            starts_no_calls: holder.starts_no_calls,
            sees_colleagues: holder.sees_colleagues,
            hides_notes: holder.hides_notes,
            ..*self
        })
    }

    /// Returns the address of the user or the person; `None` for a guest and for the token of several people.
    pub fn own_address(&self) -> Option<&PresentityKey> {
        match &self.rights {
            Some(Rights::User(user)) => Some(user),
            _ => self.person.as_ref(),
        }
    }

    /// Returns whether the client gets the views that the rules of these people give it, in place of their unfiltered states.
    pub fn reads_views_of(&self, people: &[PresentityKey]) -> bool {
        let has_views =
            self.sees_colleagues || matches!(self.rights, Some(Rights::Reception(_) | Rights::Screen(_)));
        has_views && people.iter().any(|person| self.own_address() != Some(person))
    }

    /// Returns whether the client is a program with the plain token of a user. The pages show every user the colleagues.
    pub fn sees_only_itself(&self) -> bool {
        matches!(self.rights, Some(Rights::User(_))) && !self.sees_colleagues && self.door != Door::Page
    }

    /// Removes from a state what the token of this client does not open.
    pub fn restrict_state(&self, state: &mut v1::PresentityState) {
        self.hide_other_parties(&state.presentity, &mut state.calls);
        if self.hides_notes {
            state.notes.clear();
            // Any element of a published document may have the words of its user.
            state.document =
                Status::document(Status::parse(&state.status), &state.presentity, None, &[]).into();
        }
    }

    /// Does the same for a tile.
    pub fn restrict_tile(&self, tile: &mut v1::Tile) {
        self.hide_other_parties(&tile.owner, &mut tile.calls);
        if self.hides_notes {
            *tile = for_lobby(std::mem::take(tile));
        }
    }

    /// Removes the other parties from the calls of a user, unless the client is that user or reception. The managers have applied the
    /// choice of the tenant and the rules of the user, but do not know the token. `user` is the main address.
    pub fn hide_other_parties(&self, user: &str, calls: &mut [v1::PresentCall]) {
        let may_see = || {
            let Ok(user) = PresentityKey::read(user) else { return false };
            let is_reception = matches!(&self.rights, Some(rights @ Rights::Reception(_)) if rights.has_domain(user.domain()));
            // A token of the settings may name its user by an alias.
            is_reception || self.own_address() == Some(&user) || self.sees_only_itself()
        };
        for call in calls {
            call.other_party.take_if(|_| !may_see());
        }
    }

    /// Returns whose view the client gets of other people; `None` if its rights do not depend on their rules.
    pub fn reader(&self) -> Option<v1::BoardReader> {
        let user = self.own_address().map(PresentityKey::uri).unwrap_or_default();
        match self.rights.as_ref()? {
            Rights::Reception(domains) | Rights::Screen(domains) if user.is_empty() => {
                Some(v1::BoardReader { user, colleague_of: domains.to_vec() })
            }
            Rights::User(_) | Rights::Reception(_) | Rights::Screen(_) => {
                Some(v1::BoardReader { user, colleague_of: Vec::new() })
            }
            _ => None,
        }
    }

    /// Returns the part of an entry of the audit log that says who makes a change.
    pub fn actor(&self) -> v1::AuditEntry {
        let who = self.who.clone();
        let door = AuditDoor::from(self.door).into();
        let client = self.ip().to_string();
        v1::AuditEntry { who, door, client, ..v1::AuditEntry::default() }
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
        let (who, person) = (account.to_string(), Some(account.clone()));
        Caller { rights: Some(Rights::User(account)), person, who, ..Caller::at(peer) }
    }
}

/// Returns the fields of a tile that a screen without notes shows. Visitors read such a screen, so a new field stays hidden until it is
/// listed here.
fn for_lobby(tile: v1::Tile) -> v1::Tile {
    let agent = tile.agent.map(|agent| v1::PresentAgent {
        queues: agent.queues,
        is_paused: agent.is_paused,
        since: agent.since,
        ..v1::PresentAgent::default()
    });
    v1::Tile {
        place: tile.place,
        subscription_state: tile.subscription_state,
        owner: tile.owner,
        name: tile.name,
        department: tile.department,
        number: tile.number,
        status: tile.status,
        since: tile.since,
        until: tile.until,
        calls: tile.calls,
        is_forwarded: tile.is_forwarded,
        agent,
        ..v1::Tile::default()
    }
}

/// Returns the refusal of a request that the rights do not cover.
pub fn outside(rights: &Rights, error: impl Into<Reason>) -> ApiError {
    refused("rights");
    ApiError::forbidden(error, format!("this token or log-in is good for {}", rights.describe()))
}

pub fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

impl From<Door> for AuditDoor {
    fn from(door: Door) -> AuditDoor {
        match door {
            Door::Page => AuditDoor::Page,
            Door::Api => AuditDoor::Api,
            Door::Ctl => AuditDoor::Ctl,
            Door::Grpc => AuditDoor::Grpc,
            Door::Xcap => AuditDoor::Xcap,
            Door::Scim => AuditDoor::Scim,
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::{Right, op};

    use super::*;
    use crate::clients::tokens::{Token, TokenSecret};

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

    #[test]
    fn only_the_user_and_reception_get_the_other_party() {
        let own = || Arc::<[String]>::from(["vedette.test".to_owned()]);
        for (rights, sees) in [
            (Some(Rights::User(key("sip:alice@vedette.test"))), true),
            (Some(Rights::Reception(own())), true),
            (Some(Rights::Reception(Arc::from(["other.test".to_owned()]))), false),
            (Some(Rights::User(key("sip:bob@vedette.test"))), false),
            (Some(Rights::Screen(own())), false),
            (Some(Rights::Domains(own())), false),
            (Some(Rights::Everything), false),
            (None, false),
        ] {
            let caller = Caller { rights, ..guest() };
            let mut calls = [v1::PresentCall { other_party: Some(Default::default()), ..Default::default() }];

            caller.hide_other_parties("sip:alice@vedette.test", &mut calls);

            assert_eq!(calls[0].other_party.is_some(), sees, "{:?}", caller.rights);
        }
    }

    #[test]
    fn a_screen_without_notes_gets_neither_a_note_nor_the_reason_of_a_pause() {
        let tile = |notes: &[&str], reason: &str| v1::Tile {
            name: "Anna Berg".into(),
            status: "away".into(),
            notes: notes.iter().map(ToString::to_string).collect(),
            agent: Some(v1::PresentAgent { is_paused: true, reason: reason.into(), ..Default::default() }),
            ..v1::Tile::default()
        };
        let whole = tile(&["Ill"], "At the doctor");
        for (hides_notes, expected) in [(true, tile(&[], "")), (false, whole.clone())] {
            let mut shown = whole.clone();

            Caller { hides_notes, ..guest() }.restrict_tile(&mut shown);

            assert_eq!(shown, expected);
        }
    }

    fn guest() -> Caller {
        Caller::at("192.0.2.1:9".parse().unwrap())
    }

    fn who(access: &Access, authorization: Option<&str>) -> Option<Caller> {
        let Some(value) = authorization else { return Some(guest()) };
        let headers = [(header::AUTHORIZATION, value.parse().unwrap())].into_iter().collect();
        access.tokens.find(bearer(&headers)?).map(|(id, rights)| guest().with_token(id, rights))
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
    fn a_person_is_never_an_operator_and_a_role_without_a_scope_has_no_rights() {
        let rights = |role: i32, address: &str, domains: &[&str]| {
            let domains = domains.iter().map(ToString::to_string).collect();
            guest()
                .holding(&v1::Holder { role, address: address.into(), domains, ..Default::default() })?
                .rights
        };

        assert_eq!(rights(Role::Operator.into(), "", &[]), Some(Rights::Everything));
        assert_eq!(
            rights(Role::User.into(), "a@a.test", &["a.test"]),
            Some(Rights::User(key("sip:a@a.test")))
        );
        assert_eq!(rights(Role::Operator.into(), "a@a.test", &[]), None);
        assert_eq!(rights(Role::Administrator.into(), "a@a.test", &[]), None);
        assert_eq!(rights(Role::User.into(), "", &["a.test"]), None);
        assert_eq!(rights(99, "a@a.test", &["a.test"]), None);
    }

    #[test]
    fn an_export_has_only_the_domains_of_the_token() {
        let access = access(true);
        let caller = |rights| Caller { rights, ..guest() };
        let may = |rights: Option<Rights>, domain: Option<&str>| {
            access.exported_domains(&caller(rights), domain.map(str::to_owned)).ok()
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

            let operates = |who| access.check::<op::Status>(who).is_ok();
            let manages = |who| {
                access.check::<op::ChangeMember>(who).is_ok() && access.check::<op::Backup>(who).is_ok()
            };
            let admitted = [Right::ReadState, Right::ReadPrivate, Right::Change]
                .map(|right| access.scope(right, &anyone).is_ok());
            assert_eq!(admitted, [open_reads, false, false]);
            assert_eq!((operates(&anyone), operates(&operator), operates(&user)), (open_reads, true, false));
            assert_eq!((manages(&anyone), manages(&operator), manages(&user)), (false, true, false));
        }
    }
}
