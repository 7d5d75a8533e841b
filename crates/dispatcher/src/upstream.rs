//! What the shell has for each upstream of the proxy: its destination, its TLS and its metrics.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::RwLock;
use proxy::local_addresses::LocalAddresses;
use tokio::net::TcpStream;

use crate::config::{DispatcherConfig, UpstreamConfig};
use crate::metrics::UpstreamMetrics;
use crate::transport::DispatcherStartError;

pub mod port_check;

/// The links by the positions of their upstreams in the proxy. The link of a removed upstream stays for the calls in progress, until
/// the proxy gives its position to another upstream.
#[derive(Default)]
pub struct UpstreamLinks(RwLock<BTreeMap<usize, Arc<UpstreamLink>>>);

pub struct UpstreamLink {
    pub config: UpstreamConfig,
    pub origin: UpstreamOrigin,
    pub metrics: UpstreamMetrics,
}

/// Where an upstream is configured.
pub enum UpstreamOrigin {
    /// In `dispatcher.upstream`.
    Default,
    /// In `dispatcher.upstreams`, with this number from 1.
    Listed(usize),
    /// In the entry of the PBX of this domain.
    Pbx(String),
}

/// Returns the upstreams of the settings: the default upstream, if there is one, and then the others.
pub(crate) fn configured(
    config: &DispatcherConfig,
) -> impl Iterator<Item = (&UpstreamConfig, UpstreamOrigin)> {
    let default = config.upstream.iter().map(|upstream| (upstream, UpstreamOrigin::Default));
    let others = config.domain_upstreams.iter().zip(1..);
    default.chain(others.map(|((_, upstream), number)| (upstream, UpstreamOrigin::Listed(number))))
}

/// Rejects an upstream of the settings to which the dispatcher cannot send.
pub(crate) fn check(config: &DispatcherConfig, local: &LocalAddresses) -> Result<(), DispatcherStartError> {
    for (upstream, _) in configured(config) {
        if upstream.destination.over_tls() && upstream.tls.is_none() {
            return Err(DispatcherStartError::UpstreamTrust);
        }
        if let Some(address) = proxy::upstream::unfaced(&upstream.known(), local) {
            return Err(DispatcherStartError::UpstreamFamily(address));
        }
    }
    Ok(())
}

impl UpstreamLinks {
    pub fn set(&self, position: usize, link: Arc<UpstreamLink>) {
        self.0.write().insert(position, link);
    }

    pub fn get(&self, position: usize) -> Option<Arc<UpstreamLink>> {
        self.0.read().get(&position).cloned()
    }

    pub fn len(&self) -> usize {
        self.0.read().len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.read().is_empty()
    }

    /// Returns the host of an upstream, for logs.
    pub fn name(&self, position: usize) -> String {
        self.get(position).map(|link| link.name()).unwrap_or_default()
    }

    /// Changes the metrics of an upstream.
    pub fn record(&self, position: usize, change: impl FnOnce(&UpstreamMetrics)) {
        if let Some(link) = self.0.read().get(&position) {
            change(&link.metrics);
        }
    }
}

impl UpstreamLink {
    pub fn new(config: UpstreamConfig, origin: UpstreamOrigin) -> UpstreamLink {
        let metrics = match &origin {
            UpstreamOrigin::Default => UpstreamMetrics::registered(None),
            UpstreamOrigin::Listed(number) => UpstreamMetrics::registered(Some(number.to_string())),
            UpstreamOrigin::Pbx(domain) => UpstreamMetrics::of_pbx(domain.clone()),
        };
        metrics.set_live(true);
        UpstreamLink { config, origin, metrics }
    }

    /// Opens TLS to a server, which must have a certificate for the configured name, not for the one that the DNS returned (RFC 5922
    /// section 4).
    pub(crate) async fn secure(&self, socket: TcpStream) -> io::Result<tls::Stream> {
        let tls = self.config.tls.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        tls.open(socket, &self.name(), tls::Protocol::Sip).await
    }

    /// Returns the configured host.
    pub fn name(&self) -> String {
        self.config.destination.domain()
    }

    /// Returns a name for probes, which need no log-in and so name no customer's server.
    pub fn public_name(&self) -> String {
        match &self.origin {
            UpstreamOrigin::Default => self.name(),
            UpstreamOrigin::Listed(number) => format!("{number} of dispatcher.upstreams"),
            UpstreamOrigin::Pbx(domain) => format!("of {domain}"),
        }
    }
}
