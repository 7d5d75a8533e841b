//! Reads the routes that dialogs and bindings record.

use std::net::SocketAddr;

use sip::FlowToken;

/// Returns the route that the dispatcher with this inner address records for a flow token.
pub fn dispatcher_route(token: &str, dispatcher: SocketAddr) -> String {
    format!("<sip:{token}@{dispatcher};transport=tcp;lr>")
}

/// Returns the inner address of the dispatcher in a recorded route.
pub(crate) fn route_dispatcher(route: &str) -> Option<SocketAddr> {
    let (_, behind_token) = route.split_once('@')?;
    behind_token.split([';', '>']).next()?.parse().ok()
}

/// Returns the URI in a Route or Record-Route value.
pub fn route_uri(value: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(value).ok()?;
    let (_, rest) = text.split_once('<')?;
    rest.split_once('>').map(|(uri, _)| uri)
}

/// Returns the user part of a URI. In a route of ours this is the flow token, so the rest need not be parsed.
pub fn route_user(uri: &str) -> Option<&str> {
    let (_, rest) = uri.split_once(':')?;
    rest.split_once('@').map(|(user, _)| user)
}

/// Returns the flow in a recorded route. Its signature was checked when the request arrived, and replicas may not
/// have its key.
pub fn route_flow(route: &str) -> Option<FlowToken> {
    FlowToken::read(route_user(route_uri(route.as_bytes())?)?)
}
