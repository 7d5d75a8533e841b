//! The routes of a call between two phones without an upstream (RFC 3261 section 16.6 step 4, RFC 5658).
//!
//! Each phone gets a Record-Route with its own listener and the flow token of the other phone. The token is signed for the Call-ID, so
//! any dispatcher forwards the requests within the call without state, and a phone cannot use the token for another call.

use sip::{Edit, FlowToken, Message, Name, Secret};

use crate::forward::{self, route_uri};
use crate::hop::{Hops, PhoneFlow};
use crate::local_addresses::LocalAddresses;

pub struct DirectRoutes(Secret);

/// Begins the user part of such a Route.
const MARK: &str = "call.";

impl DirectRoutes {
    pub fn new(secret: &Secret) -> DirectRoutes {
        DirectRoutes(secret.derive("direct call"))
    }

    /// Records the routes in a request for the phone `to`.
    pub fn record<'a>(
        &self,
        request: &Message,
        (from, to): (&PhoneFlow, &PhoneFlow),
        hops: &Hops,
        local: &LocalAddresses,
        edit: Edit<'a>,
    ) -> Edit<'a> {
        let (key, scheme) = (self.0.derive(request.call_id()), forward::scheme(request));
        let route = |own: &PhoneFlow, other: &PhoneFlow| {
            let names = local.names_of(&own.token);
            let (start, address) = names.record_route(scheme).split_once(':').unwrap_or_default();
            format!(
                "{start}:{MARK}{}@{}{}>",
                other.token.seal(&key),
                address.trim_end_matches('>'),
                hops.parameter_of(other)
            )
        };
        edit.push_record_route(&route(from, to)).push_record_route(&route(to, from))
    }

    /// Returns the flow that was recorded for the sender of a request within a call.
    pub fn sender(&self, request: &Message) -> Option<FlowToken> {
        let uri = route_uri(request.values(Name::Route).filter(|route| is_marked(route)).nth(1)?)?;
        FlowToken::open(uri.user?.strip_prefix(MARK)?, &self.0.derive(request.call_id()))
    }

    /// Returns the phone that a request within a call is for.
    pub fn destination(&self, request: &Message, hops: &Hops) -> Option<PhoneFlow> {
        let uri = route_uri(request.values(Name::Route).find(|route| is_marked(route))?)?;
        request.to().ok()?.tag()?;
        let token = FlowToken::open(uri.user?.strip_prefix(MARK)?, &self.0.derive(request.call_id()))?;
        Some(PhoneFlow { token, dispatcher: hops.other(uri.params) })
    }
}

/// Returns how many of the topmost Routes lead to dispatchers. Some phones put their outbound proxy before the recorded routes.
pub fn own_routes(request: &Message, local: &LocalAddresses) -> usize {
    let routes: Vec<_> = request.values(Name::Route).collect();
    let is_local = |route: &&&[u8]| route_uri(route).is_some_and(|uri| local.is_local(&uri));
    routes
        .iter()
        .rposition(|route| is_marked(route))
        .map_or_else(|| routes.iter().take_while(is_local).count(), |last| last + 1)
}

fn is_marked(route: &[u8]) -> bool {
    route
        .iter()
        .position(|byte| *byte == b':')
        .is_some_and(|colon| route[colon + 1..].starts_with(MARK.as_bytes()))
}
