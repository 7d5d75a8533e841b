//! Requests from managers to phones, and the responses of the phones.
//!
//! Stateless: the manager runs the client transaction. The signed flow token in the top Route leads to the phone. The manager's own
//! Via leads back: the phone sees it, or this proxy's branch contains it encrypted. Any dispatcher that shares the listener can
//! return the response.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use sip::remote::RemoteServer;
use sip::{Edit, FlowToken, Message, Method, Name, NameAddr, Params, Secret, Uri, Via, uri};

use crate::branch::{ManagerVia, OuterBranches};
use crate::forward;
use crate::local_addresses::{self, Flow, LocalAddresses};
use crate::network::DropReason;
use crate::refusal::ProxyRefusal;

/// The largest UDP payload over IPv4, in bytes.
const LARGEST_DATAGRAM: usize = 65_507;

/// A request to be sent to a phone.
#[derive(Debug, PartialEq)]
pub struct PhoneDelivery {
    /// The connection is 0 if it is one of another dispatcher.
    pub to: Flow,
    pub bytes: Bytes,
}

/// The Route headers of a request from a manager.
struct Routes<'a> {
    /// From the topmost Route with a token.
    token: FlowToken,
    /// That Route has the inner address of another dispatcher.
    is_of_other: bool,
    /// The number of Routes that this proxy removes.
    own: usize,
    /// The first Route after these.
    next: Option<&'a [u8]>,
}

/// Edits the requests of managers for phones, and the responses of phones for managers.
pub struct Deliverer {
    flow_key: Secret,
    remote_key: Secret,
    branches: OuterBranches,
}

impl Deliverer {
    pub fn new(secret: &Secret) -> Deliverer {
        Deliverer {
            flow_key: secret.derive("flow"),
            remote_key: secret.derive(RemoteServer::KEY),
            branches: OuterBranches::new(secret),
        }
    }

    /// Returns the request as the phone gets it, and the phone's flow. `manager` has the address and the branch of the manager's Via if
    /// the phone must not see that Via. Otherwise the Via stays in the request.
    ///
    /// A request for a trusted proxy is sent from any listener if this dispatcher lacks the one in the flow token.
    pub fn request(
        &self,
        request: &Message,
        manager: Option<(SocketAddr, &str)>,
        local: &LocalAddresses,
        is_trusted: &dyn Fn(IpAddr) -> bool,
    ) -> Result<PhoneDelivery, ProxyRefusal> {
        if let Some(fault) = request.fault() {
            return Err(fault.into());
        }
        let hops = forward::hops_left(request)?;
        let Routes { mut token, is_of_other, own, next } = self.routes(request, local)?;
        if is_of_other {
            // Each dispatcher numbers its own connections. Here that number may belong to another phone.
            token.connection = 0;
        }
        let to = flow_of(&token, local).or_else(|refusal| {
            let is_for_proxy = next.is_some() && is_trusted(token.remote.ip());
            at_any_listener(&token, local).filter(|_| is_for_proxy).ok_or(refusal)
        })?;
        let inner_branch = match manager {
            Some((_, branch)) => branch,
            None => manager_branch(request)?,
        };
        let sealed = manager.and_then(|(address, _)| self.branches.seal(address, inner_branch));
        let edit = Edit::new(request).max_forwards(hops).pop_routes(own);
        let edit = if sealed.is_some() { edit.pop_via() } else { edit };
        let branch = sealed.unwrap_or_else(|| self.branches.of(inner_branch));
        let edit = edit.push_via(&[local.public_via(to.listener, to.transport), branch.as_str()]);
        let edit = match next.and_then(strict_router) {
            Some(router) => through_strict_router(request, router, edit),
            None => edit,
        };
        let bytes = record_route(request, &to, local, edit).finish();
        // No socket can send such a datagram. Without the refusal the manager would retransmit it until its time-out.
        if !to.transport.reliable() && bytes.len() > LARGEST_DATAGRAM {
            return Err(ProxyRefusal::TooLarge);
        }
        Ok(PhoneDelivery { to, bytes })
    }

    /// Returns the server that a manager at the address `source` names, and the branch that leads back to that manager.
    pub fn to_remote(
        &self,
        request: &Message,
        source: IpAddr,
    ) -> Result<(RemoteServer, String), ProxyRefusal> {
        let server = RemoteServer::of(request, &self.remote_key).ok_or(ProxyRefusal::NoFlow)?;
        let address = local_addresses::address_at(&request.via()?, source);
        let branch = self.branches.seal(address, manager_branch(request)?);
        Ok((server, branch.ok_or(ProxyRefusal::NoFlow)?))
    }

    /// Returns the address of the manager that a response is for, and the response without this proxy's Via.
    pub fn response(
        &self,
        response: &Message,
        local: &LocalAddresses,
    ) -> Result<(SocketAddr, Bytes), DropReason> {
        let mut vias = response.values(Name::Via);
        let branch = vias.next().and_then(|via| branch_of_ours(via, local)).ok_or(DropReason::NotOurs)?;
        if let Some(ManagerVia { address, branch }) = self.branches.open(branch) {
            let via = ["SIP/2.0/TCP ", &sip::digits::address_text(address), ";branch=", &branch];
            return Ok((address, Edit::new(response).pop_via().push_via(&via).finish()));
        }
        let manager = vias.next().and_then(Via::parse).ok_or(DropReason::NotOurs)?;
        // Verify the branch. Otherwise a third party could write the Via of a manager, and end a subscription with a 481.
        if !manager.branch.is_some_and(|made_of| self.branches.is_ours(branch, made_of)) {
            return Err(DropReason::NotOurs);
        }
        let address =
            local_addresses::address(manager.host, manager.port).ok_or(DropReason::UnknownManager)?;
        Ok((address, Edit::new(response).pop_via().finish()))
    }

    fn routes<'a>(&self, request: &'a Message, local: &LocalAddresses) -> Result<Routes<'a>, ProxyRefusal> {
        let mut flow: Option<(FlowToken, bool)> = None;
        let mut own = 0;
        let mut next = None;
        for route in request.values(Name::Route) {
            // The Routes after the flow token were written by this proxy and need no parsing.
            if flow.is_some() && local.is_public_record_route(route) {
                own += 1;
                continue;
            }
            let Some(token) = self.own_route(route, flow.map(|(token, _)| token.listener), local) else {
                next = Some(route);
                break;
            };
            flow = flow.or(token);
            own += 1;
        }
        let (token, is_of_other) = flow.ok_or(ProxyRefusal::NoFlow)?;
        Ok(Routes { token, is_of_other, own, next })
    }

    /// Returns the flow token of a Route to a dispatcher, if it has one, with whether the Route names another dispatcher; `None` for a
    /// Route to another element. `recorded` is the listener of an earlier token, which this dispatcher may lack.
    fn own_route(
        &self,
        route: &[u8],
        recorded: Option<SocketAddr>,
        local: &LocalAddresses,
    ) -> Option<Option<(FlowToken, bool)>> {
        let open = |token| FlowToken::open(token, &self.flow_key);
        // Most phones and managers return a Route unchanged, so try that form first and save parsing it.
        if let Some(flow) = local.inner_token(route).and_then(open) {
            return Some(Some((flow, false)));
        }
        let uri = forward::route_uri(route)?;
        if let Some(flow) = uri.user.and_then(open) {
            return Some(Some((flow, !local.is_local(&uri))));
        }
        let is_recorded = recorded.is_some() && uri.socket_addr() == recorded;
        (is_recorded || local.is_local(&uri)).then_some(None)
    }
}

/// Records the listener, because a dialog may begin with a NOTIFY that arrives before the response to its SUBSCRIBE (RFC 6665 4.3).
/// The phone does not need the inner address.
fn record_route<'a>(request: &Message, to: &Flow, local: &LocalAddresses, edit: Edit<'a>) -> Edit<'a> {
    match request.method() {
        Method::Notify => {
            let scheme = forward::scheme(request);
            edit.push_record_route(local.public_record_route(to.listener, to.transport, scheme))
        }
        _ => edit,
    }
}

/// Returns the URI of a Route to a strict router (RFC 2543).
fn strict_router(route: &[u8]) -> Option<&str> {
    let uri = NameAddr::parse(route)?.uri;
    Uri::parse(uri).is_ok_and(|uri| uri.params.get("lr").is_none()).then_some(uri)
}

/// A strict router expects its own URI as Request-URI, and the target in the last Route (RFC 3261 16.6 step 6).
fn through_strict_router<'a>(request: &Message, router: &str, edit: Edit<'a>) -> Edit<'a> {
    let target = format!("<{}>", request.request_uri());
    edit.request_uri(&uri::in_request(router)).pop_routes(1).append("Route", target)
}

/// Returns the flow of a token. Fails if this dispatcher lacks its listener or transport, as after a change of the settings.
pub(crate) fn flow_of(token: &FlowToken, local: &LocalAddresses) -> Result<Flow, ProxyRefusal> {
    let listener = local.listener(token.listener).ok_or(ProxyRefusal::FlowFailed)?;
    if !local.speaks(listener, token.transport) {
        return Err(ProxyRefusal::FlowFailed);
    }
    Ok(Flow { transport: token.transport, listener, remote: token.remote, connection: token.connection })
}

/// Returns the flow of a token with a listener of this dispatcher in place of its own.
fn at_any_listener(token: &FlowToken, local: &LocalAddresses) -> Option<Flow> {
    let FlowToken { transport, remote, connection, .. } = *token;
    let listener =
        local.listener_for(remote, transport).filter(|listener| local.speaks(*listener, transport))?;
    Some(Flow { transport, listener, remote, connection })
}

/// Returns the branch of a Via with the address of a public listener.
fn branch_of_ours<'a>(via: &'a [u8], local: &LocalAddresses) -> Option<&'a str> {
    if let Some(params) = local.public_via_params(via) {
        return Params::new(std::str::from_utf8(params).ok()?).get("branch").flatten();
    }
    let via = Via::parse(via)?;
    let address = local_addresses::address(via.host, via.port)?;
    via.branch.filter(|_| local.listener(address).is_some())
}

fn manager_branch(request: &Message) -> Result<&str, ProxyRefusal> {
    request.branch().ok_or(ProxyRefusal::Fault(sip::Fault::bad("Via Without Branch")))
}
