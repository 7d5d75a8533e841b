//! Edits the requests between phones and the upstream (RFC 3261 16.6, 16.11).
//!
//! The upstream knows this proxy by a public address: it sends its responses there, and its own requests, whose Route has the
//! phone's flow token.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use placement::PresentityKey;
use serde::Deserialize;
use sip::{Contacts, Edit, FlowToken, Message, Method, Name, Scheme, Secret};

use super::branch::{self, RelayBranch, Towards};
use super::servers::{Target, Targets};
use crate::branch::Key;
use crate::deliver::{self, Delivery};
use crate::forward::{self, Forwarder, answered_at};
use crate::local_addresses::{self, Flow, LocalAddresses};
use crate::refusal::Refusal;

/// A request to the upstream.
#[derive(Clone)]
pub struct Relayed {
    pub request: Message,
    pub from: Flow,
}

/// When to add a Path to a REGISTER (RFC 3327), through which the upstream can reach the phone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Path {
    /// For phones that support it, as the RFC requires.
    #[default]
    Supported,
    /// For all phones; for registrars that require it without the phone's support.
    Always,
    Never,
}

pub struct Relay {
    flow_key: Secret,
    branch_key: Secret,
    path: Path,
    /// Whether any server can be reached over TLS.
    has_tls: bool,
}

impl Relay {
    pub fn new(secret: &Secret, path: Path, has_tls: bool) -> Relay {
        Relay { flow_key: secret.derive("flow"), branch_key: secret.derive("relay"), path, has_tls }
    }

    pub fn flow_key(&self) -> &Secret {
        &self.flow_key
    }

    /// Returns whether the request may be forwarded to the upstream.
    pub fn check(&self, request: &Message, local: &LocalAddresses) -> Result<(), Refusal> {
        request.check()?;
        forward::hops_left(request)?;
        if Scheme::of(request.request_uri()) == Scheme::Sips && !self.has_tls {
            return Err(Refusal::NoTls);
        }
        // A request that was already sent to the upstream is in a loop (RFC 3261 16.3). If a phone forwards a call, the last Via of
        // this proxy points towards the phone instead.
        let passed = request.vias().flatten().find(|via| {
            local_addresses::address(via.host, via.port)
                .is_some_and(|address| local.listener(address).is_some())
        });
        match passed.and_then(|via| via.branch).and_then(RelayBranch::direction) {
            Some(Towards::Upstream) => Err(Refusal::Loop),
            _ => Ok(()),
        }
    }

    /// Returns the request for this server, and the listener to send it from; `None` if no listener can send to it.
    pub fn to_upstream(
        &self,
        relayed: &Relayed,
        key: Key,
        attempt: u8,
        target: &Target,
        local: &LocalAddresses,
        forwarder: &Forwarder,
    ) -> Option<(usize, Bytes)> {
        let (request, from) = (&relayed.request, &relayed.from);
        let listener = local.listener_for(target.address, target.transport)?;
        let back = answered_at(request, from);
        let branch =
            RelayBranch { key, towards: Towards::Upstream, attempt, back }.text(local, &self.branch_key);
        let via = local.connection_via(listener, target.transport);
        let via = [&*via, &branch];
        let hops = forward::hops_left(request).ok()?;
        let edit = Edit::new(request).note_source(from.remote).max_forwards(hops).push_via(&via);
        let edit = forwarder.pop_own_routes(request, true, local, edit);
        let edit = forwarder.strip_claims(request, from, edit);
        let token = forward::listening(request, from).token(local).seal(&self.flow_key);
        let scheme = forward::scheme(request);
        let route = local.flow_route(listener, target.transport, scheme, &token);
        let edit = match request.method() {
            Method::Register if self.adds_path(request) => edit.insert("Path", path_of(&route, request)),
            method if records(method) => edit
                .push_record_route(local.public_record_route(from.listener, from.transport, scheme))
                .push_record_route(&route),
            _ => edit,
        };
        Some((listener, edit.finish()))
    }

    /// Returns the upstream's request for the phone with this flow token.
    pub fn to_phone(
        &self,
        request: &Message,
        from: &Flow,
        token: &FlowToken,
        local: &LocalAddresses,
        forwarder: &Forwarder,
    ) -> Result<Delivery, Refusal> {
        request.check()?;
        let hops = forward::hops_left(request)?;
        let to = deliver::flow_of(token, local)?;
        let (key, back) = (branch::key(request, from), answered_at(request, from));
        let branch =
            RelayBranch { key, towards: Towards::Phone, attempt: 0, back }.text(local, &self.branch_key);
        let via = [local.public_via(to.listener, to.transport), &branch];
        let edit = Edit::new(request).note_source(from.remote).max_forwards(hops).push_via(&via);
        let edit = forwarder.pop_own_routes(request, false, local, edit);
        let edit = if records(request.method()) {
            let scheme = forward::scheme(request);
            let token = token.seal(&self.flow_key);
            let route = local.flow_route(from.listener, from.transport, scheme, &token);
            edit.push_record_route(&route).push_record_route(local.public_record_route(
                to.listener,
                to.transport,
                scheme,
            ))
        } else {
            edit
        };
        Ok(Delivery { to, bytes: edit.finish() })
    }

    /// Returns the topmost branch of a response if this proxy made it.
    pub fn branch_of(&self, response: &Message, local: &LocalAddresses) -> Option<RelayBranch> {
        let via = response.via().ok()?;
        let address = local_addresses::address(via.host, via.port)?;
        local.listener(address)?;
        RelayBranch::open(via.branch?, local, &self.branch_key)
    }

    fn adds_path(&self, request: &Message) -> bool {
        let says = |option: &str| {
            let mut supported = request.values(Name::Supported);
            supported.any(|value| value.eq_ignore_ascii_case(option.as_bytes()))
        };
        match self.path {
            Path::Never => false,
            Path::Always => true,
            Path::Supported => says("path") || says("outbound"),
        }
    }
}

/// Moves the server to the front that the request itself names: a server that recorded its route knows the dialog. An exact match
/// comes before the same address with another port, as for another transport.
pub fn prefer(targets: &mut Targets, request: &Message, forwarder: &Forwarder, local: &LocalAddresses) {
    let Some(named) = forwarder.next_named(request, local) else { return };
    targets.sort_by_key(|target| match target.address {
        address if address == named => 0,
        address if address.ip() == named.ip() => 1,
        _ => 2,
    });
}

/// The parameter of a Path with the user of the registration, so that any dispatcher knows who a call is for.
const USER: &str = "aor";

/// Returns the user of the phone that a request of the upstream is for. Phones could forge it.
pub fn user_of(request: &Message) -> Option<PresentityKey> {
    let user = forward::route_uri(request.values(Name::Route).next()?)?.params.get(USER).flatten()?;
    let user = String::from_utf8(URL_SAFE_NO_PAD.decode(user).ok()?).ok()?;
    PresentityKey::of(&format!("sip:{user}"))
}

/// Adds the user, and `ob` if the first hop of a phone registers a flow (RFC 5626 5.1), so that the registrar uses this path for it.
fn path_of(route: &str, register: &Message) -> String {
    let knows_outbound =
        register.values(Name::Supported).any(|option| option.eq_ignore_ascii_case(b"outbound"));
    let has_flow = matches!(register.contacts(), Ok(Contacts::List(contacts))
        if contacts.iter().any(|contact| contact.param("reg-id").flatten().is_some()));
    let user = register.to().ok().and_then(|to| PresentityKey::of(to.uri));
    let user = user.map(|user| format!(";{USER}={}", URL_SAFE_NO_PAD.encode(user.as_str())));
    let is_first_hop = knows_outbound && has_flow && register.vias().count() == 1;
    let outbound = if is_first_hop { ";ob" } else { "" };
    format!("{}{}{outbound}>", route.trim_end_matches('>'), user.unwrap_or_default())
}

fn records(method: Method) -> bool {
    matches!(method, Method::Invite | Method::Subscribe | Method::Refer | Method::Notify)
}

#[cfg(test)]
mod tests;
