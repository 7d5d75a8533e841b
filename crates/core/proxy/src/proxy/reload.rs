//! The settings that change while the proxy runs.

use sip::Instant;

use super::Proxy;
use crate::settings::{ProxyLimits, ProxySettings};
use crate::throttle::{RefusalLimits, Throttle};

impl Proxy {
    /// Takes the upstreams, trusted peers, rates and quotas of `newer`, and ignores its other settings. Returns the position of each
    /// upstream as [`Proxy::set_added_upstreams`] does, beginning with the default upstream.
    pub fn reload(&mut self, newer: &ProxySettings, now: Instant) -> Vec<Option<usize>> {
        self.forwarder.set_trusted_peers(&newer.trusted_peers);
        self.settings.trusted_peers.clone_from(&newer.trusted_peers);
        self.reload_rates(newer);
        self.reload_quotas(&newer.limits);

        self.settings.has_upstream = newer.has_upstream;
        self.settings.has_upstream_tls = newer.has_upstream_tls;
        self.settings.upstream_server.clone_from(&newer.upstream_server);
        self.settings.domain_upstreams.clone_from(&newer.domain_upstreams);
        let positions = self.upstreams.set_configured(&self.settings, &self.local, now);
        self.update_pbx_addresses();
        self.start_observer();
        positions
    }

    /// A changed rate counts anew, because a count from a larger burst would block its source for a long time.
    fn reload_rates(&mut self, newer: &ProxySettings) {
        let limits = &mut self.settings.limits;
        let requests = newer.limits.requests_per_source;
        let refusals =
            RefusalLimits { sources: limits.refusals_per_source.sources, ..newer.limits.refusals_per_source };
        if requests != limits.requests_per_source || refusals != limits.refusals_per_source {
            limits.requests_per_source = requests;
            limits.refusals_per_source = refusals;
            self.throttle = Throttle::new(requests, refusals);
        }
        if newer.wrong_passwords != self.settings.wrong_passwords {
            self.settings.wrong_passwords = newer.wrong_passwords;
            self.passwords.set_rate(newer.wrong_passwords);
        }
    }

    fn reload_quotas(&mut self, newer: &ProxyLimits) {
        let ProxyLimits { window, window_bytes, datagram, relayed_per_source, .. } = *newer;
        self.settings.limits =
            ProxyLimits { window, window_bytes, datagram, relayed_per_source, ..self.settings.limits };
        self.pending.set_window(window, window_bytes);
        self.oversize.set_max_datagram(datagram);
        for position in 0..self.upstreams.len() {
            self.upstreams[position].failover.set_max_of_source(relayed_per_source);
        }
    }
}
