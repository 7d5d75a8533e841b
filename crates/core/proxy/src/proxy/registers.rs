//! REGISTERs and their responses, whether the managers or the upstream keep the bindings.

use sip::{Edit, Instant, Message};

use super::{Proxy, udp_flow};
use crate::branch::Key;
use crate::local_addresses::Flow;
use crate::network::Network;
use crate::registrations::{Asked, CALLS, Way};
use crate::{contact, forward};

impl Proxy {
    /// Records a REGISTER. Its response has the same key.
    pub(super) fn register(
        &mut self,
        key: Key,
        request: &Message,
        from: &Flow,
        now: Instant,
        network: &mut dyn Network,
    ) {
        self.registrations.ask(key, request, from);
        self.observe(now, network, |observer| observer.register(key, request));
    }

    /// Sends the response to a REGISTER to the phone. `upstream` is the position of the upstream that has answered, if one has.
    pub(super) fn registered(
        &mut self,
        key: Key,
        received: &Message,
        phone: &Flow,
        upstream: Option<usize>,
        now: Instant,
        network: &mut dyn Network,
    ) {
        let asked = self.registrations.accepted(key, received);
        let contacts = asked.as_ref().map(Asked::contacts).unwrap_or_default();
        let restored = upstream.and_then(|_| contact::without_tokens(received, &contacts));
        let restored = restored.and_then(|bytes| self.parse(bytes));
        let response = restored.as_ref().unwrap_or(received);
        let bytes = match asked.as_ref().filter(|asked| asked.asks_about_calls) {
            Some(asked) => {
                Edit::new(response).pop_via().append(CALLS, self.way_of_calls(asked, upstream)).finish()
            }
            None => forward::without_via(response),
        };
        self.respond(phone, bytes, network);
        if let Some(asked) = &asked {
            let lifetime = asked.lifetime(response);
            if let Some(flow) = udp_flow(&asked.flow).filter(|_| !lifetime.is_zero()) {
                self.kept_flows.used(flow, lifetime, now);
            }
            if let Some(upstream) = upstream {
                let way = asked.way(received, &self.local);
                self.registrations.record(asked, response, way, now);
                if !lifetime.is_zero() {
                    self.upstreams[upstream].registered(way, now);
                }
            }
        }
        self.observe(now, network, |observer| {
            observer.registered(key, response, phone, upstream.is_some(), now)
        });
    }

    /// Returns the value of [`CALLS`], which `vedette ctl probe` reads.
    fn way_of_calls(&self, asked: &Asked, upstream: Option<usize>) -> &'static str {
        let Some(upstream) = upstream else {
            return if self.upstreams.of_domain(asked.user.domain()).is_some() {
                "not-registered"
            } else {
                "direct"
            };
        };
        match self.upstreams[upstream].way(self.registrations.way(&asked.user)) {
            Some(Way::Path) => "path",
            Some(Way::Contact) => "contact",
            Some(Way::Unconfirmed) if self.upstreams[upstream].is_bypassed() => "unconfirmed",
            Some(Way::Unconfirmed) => "awaited",
            None => "unknown",
        }
    }
}
