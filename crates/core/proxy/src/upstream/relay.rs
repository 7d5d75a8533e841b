//! Edits the requests between phones and the upstream, and between two phones (RFC 3261 16.6, 16.11).
//!
//! The upstream knows this proxy by a public address: it sends its responses there, and its own requests, whose Route has the
//! phone's flow token.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use placement::PresentityKey;
use sip::{Contacts, Edit, FlowToken, Message, Method, Name, PbxKind, Scheme, Secret};

use super::branch::{RelayBranch, Towards};
use super::failover::NextHop;
use super::servers::Targets;
use crate::branch::Key;
use crate::contact;
use crate::contact::ContactForm;
use crate::direct::{self, DirectRoutes};
use crate::forward::{self, Forwarder, answered_at};
use crate::hop::{Hops, PhoneFlow};
use crate::incoming::Request;
use crate::local_addresses::{self, LocalAddresses, MASKED_HOST};
use crate::pending_requests::Relayed;
use crate::refusal::ProxyRefusal;
use crate::settings::{Path, ProxySettings};

pub struct Relay {
    pub hops: Hops,
    direct: DirectRoutes,
    flow_key: Secret,
    branch_key: Secret,
    path: Path,
    contact: ContactForm,
}

/// What distinguishes the requests for one upstream.
#[derive(Default)]
pub struct UpstreamProfile {
    /// Names the upstream in a Record-Route.
    pub parameter: String,
    pub kind: Option<PbxKind>,
}

impl Relay {
    /// `inner` is the inner address of this dispatcher.
    pub fn new(secret: &Secret, settings: &ProxySettings, inner: SocketAddr) -> Relay {
        Relay {
            hops: Hops::new(secret, inner),
            direct: DirectRoutes::new(secret),
            flow_key: secret.derive("flow"),
            branch_key: secret.derive("relay"),
            path: settings.upstream_path,
            contact: settings.upstream_contact,
        }
    }

    pub fn flow_key(&self) -> &Secret {
        &self.flow_key
    }

    /// Returns whether the request may be forwarded to the upstream. `has_tls`: a server of it can be reached over TLS.
    pub fn check(
        &self,
        request: &Message,
        has_tls: bool,
        local: &LocalAddresses,
    ) -> Result<(), ProxyRefusal> {
        request.check()?;
        forward::hops_left(request)?;
        if Scheme::of(request.request_uri()) == Scheme::Sips && !has_tls {
            return Err(ProxyRefusal::NoTls);
        }
        // A request that was already sent to the upstream is in a loop (RFC 3261 16.3). If a phone forwards a call, the last Via of
        // this proxy points towards the phone instead.
        let passed = request.vias().flatten().find(|via| {
            local_addresses::address(via.host, via.port)
                .is_some_and(|address| local.listener(address).is_some())
        });
        match passed.and_then(|via| via.branch).and_then(RelayBranch::direction) {
            Some(Towards::Upstream) => Err(ProxyRefusal::Loop),
            _ => Ok(()),
        }
    }

    /// Returns the request for a server, and the listener to send it from; `None` if no listener can send to it.
    pub fn to_upstream(
        &self,
        relayed: &Relayed,
        key: Key,
        next_hop: NextHop,
        upstream: &UpstreamProfile,
        local: &LocalAddresses,
        forwarder: &Forwarder,
    ) -> Option<(usize, Bytes)> {
        let (request, from, NextHop { target, attempt }) = (&relayed.request, &relayed.from, next_hop);
        let listener = local.listener_for(target.address, target.transport)?;
        let (back, named) = (answered_at(request, from), self.hops.own_parameter());
        let branch =
            RelayBranch { key, towards: Towards::Upstream, attempt, back }.text(local, &self.branch_key);
        let via = local.connection_via(listener, target.transport);
        let hops = forward::hops_left(request).ok()?;
        let edit =
            Edit::new(request).note_source(from.remote).max_forwards(hops).push_via(&[&via, &branch, named]);
        let edit = forwarder.pop_own_routes(request, true, local, edit);
        let edit = forwarder.strip_claims(request, from, edit);
        let token = forward::listening(request, from).token(local).seal(&self.flow_key);
        let scheme = forward::scheme(request);
        let route = with_parameters(&local.flow_route(listener, target.transport, scheme, &token), &[named]);
        let edit = match request.method() {
            Method::Register => {
                let transport = if local.speaks(listener, target.transport) {
                    target.transport
                } else {
                    local.stream(listener)
                };
                // Behind a proxy that has added a Path, requests would bypass this proxy unless it adds a Path too.
                let is_by_contact = upstream.kind.is_some_and(PbxKind::uses_path_only_for_calls)
                    && request.header(Name::Path).is_none();
                let form = if is_by_contact { ContactForm::Address } else { self.contact };
                let edit = contact::with_tokens(
                    request,
                    form,
                    (local.listener_address(listener), transport),
                    is_by_contact,
                    edit,
                );
                if !is_by_contact && self.adds_path(request) {
                    with_path(request, &route, edit)
                } else {
                    edit
                }
            }
            method if records(method) => edit
                .push_record_route(local.public_record_route(from.listener, from.transport, scheme))
                .push_record_route(&with_parameters(&route, &[&upstream.parameter])),
            _ => edit,
        };
        Some((listener, edit.finish()))
    }

    /// Returns a request for a phone. `upstream` is the parameter that names the upstream that sent it; `None` if a phone sent it.
    pub(crate) fn to_phone(
        &self,
        request: &Request,
        to: &PhoneFlow,
        upstream: Option<&str>,
        local: &LocalAddresses,
        forwarder: &Forwarder,
    ) -> Result<Bytes, ProxyRefusal> {
        let Request { key, message, from, .. } = request;
        message.check()?;
        let hops = forward::hops_left(message)?;
        let towards = if upstream.is_some() { Towards::Phone } else { Towards::OtherPhone };
        let back = answered_at(message, from);
        let branch = RelayBranch { key: *key, towards, attempt: 0, back }.text(local, &self.branch_key);
        let names = local.names_of(&to.token);
        let via = [names.via(), &branch, self.hops.own_parameter()];
        let edit = Edit::new(message).note_source(from.remote).max_forwards(hops).push_via(&via);
        let Some(upstream) = upstream else {
            // The other phone could guess the password from the credentials.
            let edit = edit.strip(Name::Authorization).strip(Name::ProxyAuthorization);
            let edit =
                forwarder.strip_claims(message, from, edit.pop_routes(direct::own_routes(message, local)));
            let caller =
                PhoneFlow { token: forward::listening(message, from).token(local), dispatcher: None };
            let edit = if records(message.method()) {
                self.direct.record(message, (&caller, to), &self.hops, local, edit)
            } else {
                edit
            };
            return Ok(edit.finish());
        };
        let mut edit = forwarder.pop_own_routes(message, false, local, edit);
        if let Some(contact) = contact::without_token(message.request_uri(), &[]) {
            edit = edit.request_uri(&contact);
        }
        if records(message.method()) {
            let scheme = forward::scheme(message);
            let route =
                local.flow_route(from.listener, from.transport, scheme, &to.token.seal(&self.flow_key));
            let route = with_parameters(&route, &[&self.hops.parameter_of(to), upstream]);
            edit = edit.push_record_route(&route).push_record_route(names.record_route(scheme));
        }
        Ok(edit.finish())
    }

    /// Returns the phone that a request is for if it belongs to a call without an upstream.
    pub fn other_phone(&self, request: &Message) -> Option<PhoneFlow> {
        self.direct.destination(request, &self.hops)
    }

    /// Returns the flow that the route of a dialog has for the phone that has sent this request.
    pub fn recorded_sender(&self, request: &Message) -> Option<FlowToken> {
        let mut routes = request.values(Name::Route).filter_map(forward::route_uri);
        self.direct
            .sender(request)
            .or_else(|| routes.find_map(|uri| FlowToken::open(uri.user?, &self.flow_key)))
    }

    /// Returns the topmost branch of a response if a dispatcher with the same listener made it.
    pub fn branch_of(&self, response: &Message, local: &LocalAddresses) -> Option<RelayBranch> {
        RelayBranch::open(response.via().ok()?.branch?, local, &self.branch_key)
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

/// Returns a Route to this proxy that names the user as a Path does.
pub fn route_of_user(user: &PresentityKey) -> String {
    format!("<sip:{MASKED_HOST};lr{}>", user_parameter(user))
}

fn user_parameter(user: &PresentityKey) -> String {
    format!(";{USER}={}", URL_SAFE_NO_PAD.encode(user.as_str()))
}

/// Adds the Path, and its option tag: a registrar refuses a Path without it (RFC 3327 5.3), and Asterisk reads only the first
/// Supported header.
fn with_path<'a>(register: &Message, route: &str, edit: Edit<'a>) -> Edit<'a> {
    let others = register
        .values(Name::Supported)
        .filter(|option| !option.is_empty() && !option.eq_ignore_ascii_case(b"path"));
    let options: Vec<_> = others.map(String::from_utf8_lossy).chain(["path".into()]).collect();
    edit.insert(Name::Path, path_of(route, register))
        .strip(Name::Supported)
        .append(Name::Supported, options.join(", "))
}

/// Adds the user, and `ob` if the first hop of a phone registers a flow (RFC 5626 5.1), so that the registrar uses this path for it.
fn path_of(route: &str, register: &Message) -> String {
    let knows_outbound =
        register.values(Name::Supported).any(|option| option.eq_ignore_ascii_case(b"outbound"));
    let has_flow = matches!(register.contacts(), Ok(Contacts::List(contacts))
        if contacts.iter().any(|contact| contact.param("reg-id").flatten().is_some()));
    let user = register.to().ok().and_then(|to| PresentityKey::of(to.uri));
    let user = user.as_ref().map(user_parameter).unwrap_or_default();
    let is_first_hop = knows_outbound && has_flow && register.vias().count() == 1;
    let outbound = if is_first_hop { ";ob" } else { "" };
    with_parameters(route, &[&user, outbound])
}

/// Adds parameters, each with its semicolon, to the URI of a Route.
fn with_parameters(route: &str, parameters: &[&str]) -> String {
    format!("{}{}>", route.trim_end_matches('>'), parameters.concat())
}

fn records(method: Method) -> bool {
    matches!(method, Method::Invite | Method::Subscribe | Method::Refer | Method::Notify)
}

#[cfg(test)]
mod tests;
