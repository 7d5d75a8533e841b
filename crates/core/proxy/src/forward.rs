//! Requests from phones to managers, and their responses (RFC 3261 16.3, 16.4, 16.6, 16.7, 16.11).
//!
//! Stateless. This proxy's branch and the phone's Via contain all that is needed to return a response, whether or not the request
//! is still pending.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use ipnet::IpNet;
use sip::control::{Offer, ReportedSource};
use sip::{
    CheckedHeaders, Edit, FlowToken, Message, MessageLimits, Method, Name, NameAddr, Scheme, Secret,
    Transport, Uri, Via,
};
use smallvec::SmallVec;

use crate::branch::{InnerBranch, Key};
use crate::local_addresses::{self, Flow, LocalAddresses};
use crate::network::DropReason;
use crate::pending_requests::RequestPriority;
use crate::refusal::ProxyRefusal;

/// A request to be sent to a manager.
#[derive(Debug, PartialEq)]
pub struct Forwarded {
    pub key: Key,
    pub priority: RequestPriority,
    pub bytes: Bytes,
    /// Whether the Via has an [`Offer`].
    pub has_offer: bool,
}

/// What this proxy tells the managers in its Via about the PBX of a request.
pub(crate) struct ViaParameters {
    /// Where the request can go if the managers do not serve it.
    pub offer: Option<Offer>,
    /// The signed flow, by which a manager finds the vouch of a PBX; empty if no PBX vouches for the sender.
    pub flow: String,
}

/// The destination of a response.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ReturnPath {
    pub key: Key,
    pub to: Flow,
}

/// Checks the requests of phones, and edits them for the managers.
pub struct Forwarder {
    flow_key: Secret,
    trusted_peers: Vec<IpNet>,
    /// The phone that a reverse proxy has named for each of its WebSockets.
    clients: BTreeMap<u64, SocketAddr>,
}

impl Forwarder {
    pub fn new(secret: &Secret, trusted_peers: &[IpNet]) -> Forwarder {
        Forwarder {
            flow_key: secret.derive("flow"),
            trusted_peers: trusted_peers.to_vec(),
            clients: BTreeMap::new(),
        }
    }

    pub fn request(
        &self,
        request: &Message,
        from: &Flow,
        local: &LocalAddresses,
    ) -> Result<Forwarded, ProxyRefusal> {
        self.request_with_offer(request, from, None, local)
    }

    pub fn request_with_offer(
        &self,
        request: &Message,
        from: &Flow,
        offer: Option<Offer>,
        local: &LocalAddresses,
    ) -> Result<Forwarded, ProxyRefusal> {
        self.request_with_parameters(request, from, &ViaParameters { offer, flow: String::new() }, local)
    }

    /// Checks a request, and edits it for a manager (RFC 3261 16.6).
    pub(crate) fn request_with_parameters(
        &self,
        request: &Message,
        from: &Flow,
        parameters: &ViaParameters,
        local: &LocalAddresses,
    ) -> Result<Forwarded, ProxyRefusal> {
        let (checked, hops) = check(request)?;
        let branch = InnerBranch::of(request, &checked, from);
        // A trusted peer that names no phone is itself the source. Without the parameter a manager would take the peer for one site of
        // phones, and limit its subscriptions.
        let phone = listening_by(&checked.via, from);
        let peer = || self.is_trusted(from.remote.ip()).then_some(ReportedSource(phone.remote));
        let source = self.reported_source(request, from).or_else(peer);
        let source = source.map(ReportedSource::parameter).unwrap_or_default();
        let offer = parameters.offer.map_or("", Offer::parameter);
        let via = [local.inner_via(), &branch.text(), &source, &parameters.flow, offer];
        let edit = Edit::new(request).note_source(from.remote).max_forwards(hops).push_via(&via);
        let edit = self.pop_own_routes(request, false, local, edit);
        let edit = self.strip_claims(request, from, edit);
        let edit = self.record_route(request, &phone, local, edit);
        Ok(Forwarded {
            key: branch.key,
            priority: priority(&checked.to),
            bytes: edit.finish(),
            has_offer: parameters.offer.is_some(),
        })
    }

    /// Returns whether a request belongs to a dialog: To has a tag, and a Route has a valid flow token. Any receiver of a token can
    /// copy it, so methods outside dialogs (REGISTER, PUBLISH) never match.
    pub fn is_in_dialog(&self, request: &Message) -> bool {
        let has_tag = request.to().is_ok_and(|to| to.tag().is_some());
        if !has_tag || matches!(request.method(), Method::Register | Method::Publish) {
            return false;
        }
        request.values(Name::Route).any(|route| self.has_token(route))
    }

    /// Removes the Routes to this proxy. Their tokens are not used: the request arrived over the phone's present flow, and the
    /// token of a phone that reconnected names its old one.
    ///
    /// With `only_of_sender` those that this proxy recorded for the other phone stay, so that an upstream that has not recorded its own
    /// route finds that phone.
    pub(crate) fn pop_own_routes<'a>(
        &self,
        request: &'a Message,
        only_of_sender: bool,
        local: &LocalAddresses,
        edit: Edit<'a>,
    ) -> Edit<'a> {
        let routes: Vec<_> = request.values(Name::Route).collect();
        let Some((last, before)) = routes.split_last() else { return edit };
        // Outside a dialog the first Route names the element that the request was sent to (RFC 3261 8.1.2), as the phone knows it.
        let is_first = request.to().is_ok_and(|to| to.tag().is_none());
        let is_own = |(place, route): &(usize, &&[u8])| {
            self.is_own_route(route, local) || is_first && *place == 0 && is_host_name(route)
        };
        let mut own = routes.iter().enumerate().take_while(is_own).count();
        // The route of each phone ends with its token, or begins with it.
        if only_of_sender && let Some(token) = routes[..own].iter().position(|route| self.has_token(route)) {
            own = token + 1;
        }
        if !is_strictly_routed(request, local) {
            return edit.pop_routes(own);
        }
        // The Request-URI is this proxy's Record-Route, and the last Route is the target (RFC 3261 16.4).
        let Some(target) = NameAddr::parse(last) else { return edit };
        let edit = edit.request_uri(target.uri).strip(Name::Route);
        let others = before.iter().skip(own.min(before.len()));
        others.fold(edit, |edit, route| edit.append(Name::Route, String::from_utf8_lossy(route)))
    }

    /// Returns the address of the next element in the dialog.
    pub(crate) fn next_named(&self, request: &Message, local: &LocalAddresses) -> Option<SocketAddr> {
        let in_dialog = request.to().is_ok_and(|to| priority(&to) == RequestPriority::InDialog);
        self.next_element(request, in_dialog.then(|| request.request_uri()), local)
    }

    /// Returns the address in the first Route to another element, or else in the target.
    pub(crate) fn next_element(
        &self,
        request: &Message,
        target: Option<&str>,
        local: &LocalAddresses,
    ) -> Option<SocketAddr> {
        let mut routes = request.values(Name::Route).skip_while(|route| self.is_own_route(route, local));
        let route = routes.next().and_then(NameAddr::parse).map(|route| route.uri);
        Uri::parse(route.or(target)?).ok()?.socket_addr()
    }

    /// Matches this proxy's addresses, and any Route with a valid flow token: that is the inner address of another dispatcher.
    fn is_own_route(&self, route: &[u8], local: &LocalAddresses) -> bool {
        route_uri(route).is_some_and(|uri| local.is_local(&uri)) || self.has_token(route)
    }

    fn has_token(&self, route: &[u8]) -> bool {
        route_uri(route).and_then(|uri| FlowToken::open(uri.user?, &self.flow_key)).is_some()
    }

    /// Removes P-Asserted-Identity unless the sender is a trusted peer (RFC 3325). Otherwise a phone could assert any identity.
    pub(crate) fn strip_claims<'a>(&self, request: &Message, from: &Flow, edit: Edit<'a>) -> Edit<'a> {
        match request.header(Name::PAssertedIdentity) {
            Some(_) if !self.is_trusted(from.remote.ip()) => edit.strip(Name::PAssertedIdentity),
            _ => edit,
        }
    }

    pub(crate) fn set_client(&mut self, connection: u64, client: Option<SocketAddr>) {
        match client {
            Some(client) => self.clients.insert(connection, client),
            None => self.clients.remove(&connection),
        };
    }

    /// Returns the address from which a trusted peer or a reverse proxy has received a request.
    pub(crate) fn reported_source(&self, request: &Message, from: &Flow) -> Option<ReportedSource> {
        // Ignore the Vias of a WebSocket. A reverse proxy writes none, so the phone could name any source in them.
        if matches!(from.transport, Transport::Ws | Transport::Wss) {
            return self.clients.get(&from.connection).copied().map(ReportedSource);
        }
        if !self.is_trusted(from.remote.ip()) {
            return None;
        }
        // Each proxy writes its source into the Via below its own (RFC 3261 18.2.1). Stop at the first sender that is not trusted,
        // because that sender wrote the remaining Vias and could name any source in them.
        let mut sources = request.vias().skip(1).map_while(|via| sender(&via.ok()?));
        let mut source = sources.next()?;
        while self.is_trusted(source.ip())
            && let Some(next) = sources.next()
        {
            source = next;
        }
        Some(ReportedSource(source))
    }

    pub fn is_trusted(&self, source: IpAddr) -> bool {
        // A dual-stack socket reports an IPv4 source as a mapped address, which no IPv4 network would contain.
        self.trusted_peers.iter().any(|network| network.contains(&source.to_canonical()))
    }

    pub fn set_trusted_peers(&mut self, trusted_peers: &[IpNet]) {
        self.trusted_peers = trusted_peers.to_vec();
    }

    /// Records the route twice (RFC 5658): the public listener for the phone's later requests, and above it the inner address with
    /// the flow token for the manager's NOTIFYs. Also within a dialog, because the phone may have a new flow. A REGISTER has it as
    /// Path (RFC 3327).
    fn record_route<'a>(
        &self,
        request: &Message,
        phone: &Flow,
        local: &LocalAddresses,
        edit: Edit<'a>,
    ) -> Edit<'a> {
        match request.method() {
            Method::Subscribe | Method::Invite => edit
                .push_record_route(local.public_record_route(
                    phone.listener,
                    phone.transport,
                    scheme(request),
                ))
                .push_record_route(&self.route_to(phone, local)),
            Method::Register => edit.insert("Path", self.route_to(phone, local)),
            _ => edit,
        }
    }

    /// Returns the route through which managers reach a phone.
    pub(crate) fn route_to(&self, phone: &Flow, local: &LocalAddresses) -> String {
        local.inner_record_route(&phone.token(local).seal(&self.flow_key))
    }
}

/// Parses the URI in a Route or Record-Route.
pub(crate) fn route_uri(route: &[u8]) -> Option<Uri<'_>> {
    Uri::parse(NameAddr::parse(route)?.uri).ok()
}

/// Returns whether a Route has a host name and nothing else.
fn is_host_name(route: &[u8]) -> bool {
    route_uri(route).is_some_and(|uri| uri.user.is_none() && uri.socket_addr().is_none())
}

/// Returns the flow over which a phone gets requests. Some phones on UDP send from another port than they listen on. If no NAT is
/// between, their Via has the address that is seen here.
pub(crate) fn listening(request: &Message, from: &Flow) -> Flow {
    request.via().map_or(*from, |via| listening_by(&via, from))
}

/// As [`listening`], with the topmost Via of the request.
fn listening_by(via: &Via, from: &Flow) -> Flow {
    let back = answered_by(via, from);
    if back == *from {
        return back;
    }
    let is_direct = local_addresses::literal(via.host) == Some(from.remote.ip().to_canonical());
    if is_direct { back } else { *from }
}

/// Returns the flow for responses: over UDP the port of the Via counts, unless it has `rport` (RFC 3581 4) or a NAT is between.
pub(crate) fn answered_at(request: &Message, from: &Flow) -> Flow {
    request.via().map_or(*from, |via| answered_by(&via, from))
}

/// As [`answered_at`], with the topmost Via of the request.
fn answered_by(via: &Via, from: &Flow) -> Flow {
    if from.connection != 0 || via.rport.is_some() {
        return *from;
    }
    let is_behind_nat =
        local_addresses::literal(via.host).is_some_and(|host| host != from.remote.ip().to_canonical());
    if is_behind_nat {
        return *from;
    }
    Flow { remote: SocketAddr::new(from.remote.ip(), via.port.unwrap_or(5060)), ..*from }
}

/// Returns the destination of a response to a forwarded request. The caller ensures that a manager sent it.
pub fn return_path(response: &Message, local: &LocalAddresses) -> Result<ReturnPath, DropReason> {
    let mut vias = response.values(Name::Via);
    let branch = vias.next().and_then(|via| local.inner_branch(via));
    let branch = branch.and_then(InnerBranch::parse).ok_or(DropReason::NotOurs)?;
    // The branch may be from an earlier process with more listeners.
    if branch.listener >= local.listeners() {
        return Err(DropReason::NotOurs);
    }
    let phone = vias.next().and_then(Via::parse).ok_or(DropReason::NotOurs)?;
    let remote = sender(&phone).ok_or(DropReason::Unanswerable)?;
    let transport = if branch.connection == 0 { Transport::Udp } else { local.stream(branch.listener) };
    let to = Flow { transport, listener: branch.listener, remote, connection: branch.connection };
    Ok(ReturnPath { key: branch.key, to })
}

/// Removes this proxy's Via and replaces its inner address in Record-Route, as RFC 3261 16.7 step 8 allows.
pub fn response_for_phone(response: &Message, local: &LocalAddresses) -> Bytes {
    let edit = Edit::new(response).pop_via();
    let recorded: SmallVec<_, 4> = response.values(Name::RecordRoute).collect();
    let shown: SmallVec<_, 4> = recorded.iter().map(|value| local.masked_record_route(value)).collect();
    if shown.iter().all(Option::is_none) {
        return edit.finish();
    }
    // `push_record_route` adds at the top, so begin with the last value. Otherwise the phone would get its route set reversed.
    let values = recorded.iter().zip(shown).rev();
    let edit = values.fold(edit.strip(Name::RecordRoute), |edit, (value, shown)| match shown {
        Some(shown) => edit.push_record_route(&shown),
        None => edit.push_record_route(&String::from_utf8_lossy(value)),
    });
    edit.finish()
}

/// Returns the response without this proxy's Via.
pub fn without_via(response: &Message) -> Bytes {
    without_via_as(response, None)
}

/// Returns the response without this proxy's Via and with this status, if any.
pub fn without_via_as(response: &Message, status: Option<u16>) -> Bytes {
    let edit = Edit::new(response).pop_via();
    status.into_iter().fold(edit, Edit::status).finish()
}

/// Returns the request with its source in the Via (RFC 3581), as [`ProxyRefusal::response`] expects it.
pub fn with_source(request: &Message, source: SocketAddr, limits: &MessageLimits) -> Option<Message> {
    Message::parse(Edit::new(request).note_source(source).finish(), limits).ok()
}

/// Validates a request (RFC 3261 16.3) and returns its new Max-Forwards.
fn check(request: &Message) -> Result<(CheckedHeaders<'_>, u8), ProxyRefusal> {
    let checked = request.checked()?;
    let hops = hops_left(request)?;
    if request.method() == Method::Cancel {
        return Err(ProxyRefusal::NothingToCancel);
    }
    Ok((checked, hops))
}

/// Returns the new Max-Forwards of a request that may be forwarded. Requests of managers need no other check.
pub(crate) fn hops_left(request: &Message) -> Result<u8, ProxyRefusal> {
    let hops = match request.max_forwards()? {
        Some(0) => return Err(ProxyRefusal::TooManyHops),
        Some(hops) => hops - 1,
        None => 70,
    };
    if request.values(Name::ProxyRequire).next().is_some() {
        return Err(ProxyRefusal::ProxyRequire);
    }
    Ok(hops)
}

/// Returns the scheme for a Record-Route in this request (RFC 3261 16.6 step 4): sips if the next hop or the target is sips.
pub(crate) fn scheme(request: &Message) -> Scheme {
    let asked = Scheme::of(request.request_uri());
    // The common case needs no parsing.
    if asked == Scheme::Sip && request.header(Name::Route).is_some_and(|route| route.starts_with(b"<sip:")) {
        return asked;
    }
    match request.values(Name::Route).next().and_then(NameAddr::parse) {
        Some(route) if asked != Scheme::Sips => Scheme::of(route.uri),
        _ => asked,
    }
}

/// Whether a strict router (RFC 2543) sent the request: the Request-URI is then this proxy's Record-Route.
fn is_strictly_routed(request: &Message, local: &LocalAddresses) -> bool {
    Uri::parse(request.request_uri())
        .is_ok_and(|uri| uri.user.is_none() && uri.params.get("lr").is_some() && local.is_local(&uri))
}

fn priority(to: &NameAddr) -> RequestPriority {
    if to.tag().is_some() { RequestPriority::InDialog } else { RequestPriority::New }
}

/// Returns the address for responses to a phone on UDP (RFC 3261 18.2.2, RFC 3581 4). This proxy wrote the source into the Via of
/// the request, so values that the phone had written there are not used.
pub fn sender(via: &Via) -> Option<SocketAddr> {
    let port = via.rport.flatten().or(via.port);
    let received = via.received.and_then(|received| received.parse().ok());
    match received {
        Some(ip) => Some(SocketAddr::new(ip, port.unwrap_or(5060))),
        None => local_addresses::address(via.received.unwrap_or(via.host), port),
    }
}
