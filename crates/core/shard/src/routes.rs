//! Reads the routes that dialogs and bindings record.

use sip::FlowToken;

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
