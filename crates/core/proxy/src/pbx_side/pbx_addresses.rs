//! Phones that have the IP address of their PBX as their domain, as the guides of many desk phones advise.
//!
//! The address of a PBX with one served domain is a name of that domain. The PBX gets each request as the phone wrote it, and the managers
//! get the domain. Behind an upstream of the settings the keys of such a phone stay at the PBX, because its user may have no account here.

use bytes::Bytes;
use sip::{Edit, Message, Method, Name, NameAddr, Uri};

use super::{Context, PbxSide};
use crate::local_addresses::{self, Flow, LocalAddresses};
use crate::network::ProxyEvent;
use crate::presence_side::PresenceSide;
use crate::upstream::routing_policy::{Route, Side};

impl PbxSide {
    /// Returns the destination of a request.
    pub(super) fn route_of(
        &self,
        request: &Message,
        from: &Flow,
        side: Side,
        presence: &PresenceSide,
    ) -> Route {
        let route =
            |request: &Message| self.policy.route(request, side, &presence.local, self.relay.flow_key());
        match route(request) {
            Route::Upstream if self.may_name_pbx(request, from, &presence.local) => {
                let renamed = self.with_domain(request, from, request.bytes().clone(), presence);
                presence.parse(renamed).as_ref().map_or(Route::Upstream, route)
            }
            other => other,
        }
    }

    /// Replaces the address of a PBX by its domain in the Request-URI and in From. `edited` is the request as it is forwarded.
    pub(super) fn with_domain(
        &self,
        request: &Message,
        from: &Flow,
        edited: Bytes,
        presence: &PresenceSide,
    ) -> Bytes {
        if !self.may_name_pbx(request, from, &presence.local) {
            return edited;
        }
        let Some(message) = presence.parse(edited.clone()) else { return edited };
        let mut edit = Edit::new(&message);
        if let Some(target) = self.uri_in_domain(message.request_uri(), &presence.local) {
            edit = edit.request_uri(&target);
        }
        if let Some(value) = message.text(Name::From)
            && let Some(sender) = NameAddr::parse(value.as_bytes())
            && let Some(uri) = self.uri_in_domain(sender.uri, &presence.local)
        {
            edit = edit.strip(Name::From).append(Name::From, value.replace(sender.uri, &uri));
        }
        edit.finish()
    }

    /// Reports an accepted registration that is meant for a user here but counts for none. An upstream of the settings may have further
    /// domains.
    pub(super) fn check_registered_domain(&self, response: &Message, upstream: usize, cx: &mut Context) {
        let Some(user) = response.to().ok().and_then(|to| cx.presence.local.user_of(to.uri)) else { return };
        let domain = user.domain();
        let is_meant = self.upstreams[upstream].is_added() || local_addresses::literal(domain).is_some();
        if is_meant && !cx.presence.local.serves(domain) {
            cx.network.note(ProxyEvent::UnservedDomain(domain));
        }
    }

    /// Excludes most requests without parsing them.
    fn may_name_pbx(&self, request: &Message, from: &Flow, local: &LocalAddresses) -> bool {
        let has_address =
            |text: &[u8]| text.windows(2).any(|pair| matches!(pair, [b'@', b'0'..=b'9' | b'[']));
        local.has_pbx_addresses()
            && !matches!(request.method(), Method::Notify | Method::Options | Method::Register)
            && (has_address(request.request_uri().as_bytes())
                || request.header(Name::From).is_some_and(has_address))
            && !self.upstreams.is_server(from.remote)
    }

    /// Returns the URI of a user at the address of an added PBX with the domain in place of that address.
    fn uri_in_domain(&self, text: &str, local: &LocalAddresses) -> Option<String> {
        let uri = Uri::parse(text).ok()?;
        let domain = local.domain_named(uri.host);
        if domain == uri.host {
            return None;
        }
        self.upstreams.entry_of(domain)?;
        let (scheme, _) = text.split_once(':')?;
        Some(format!("{scheme}:{}@{domain}", uri.user?))
    }
}
