//! The servers of the upstream: finds them in the DNS, and opens TLS to them.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use dns::{Dns, DnsAnswers, NoDns};
use parking_lot::Mutex;
use proxy::Proxy;
use proxy::local_addresses::LocalAddresses;
use proxy::upstream::locate::{Destination, Search};
use proxy::upstream::servers::ServerList;
use sip::Transport;
use tokio::net::TcpStream;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::config;
use crate::metrics::UpstreamMetrics;

pub mod dns;
pub mod port_check;

pub struct UpstreamLink {
    pub metrics: UpstreamMetrics,
    /// In `dispatcher.upstreams`, from 1; `None` for the default upstream.
    number: Option<usize>,
    destination: Destination,
    dns: Option<Dns>,
    tls: Option<Arc<tls::ExternalTls>>,
}

/// The transports to the upstream, best first; the last is used only with a CA.
const TRANSPORTS: [Transport; 3] = [Transport::Udp, Transport::Tcp, Transport::Tls];

/// Shortest and longest time for which a DNS answer is used.
const LIFE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(3600));
/// Pause after an incomplete DNS answer.
const AGAIN: Duration = Duration::from_secs(2);

impl UpstreamLink {
    pub fn new(
        config: &config::UpstreamConfig,
        number: Option<usize>,
        limits: &config::SocketLimits,
    ) -> Result<UpstreamLink, NoDns> {
        let dns = match config.destination.is_literal() {
            true => None,
            false => Some(Dns::new(&config.name_servers, limits)?),
        };
        Ok(UpstreamLink {
            metrics: UpstreamMetrics::registered(number),
            number,
            destination: config.destination.clone(),
            dns,
            tls: config.tls.clone(),
        })
    }

    /// Returns the servers that the configuration names by address.
    pub fn known(&self) -> ServerList {
        Search::new(&self.destination, self.transports()).found()
    }

    /// Returns the address of the upstream if no listener can send to it.
    pub fn unfaced(&self, local: &LocalAddresses) -> Option<std::net::SocketAddr> {
        proxy::upstream::unfaced(&self.known(), local)
    }

    /// Opens TLS to a server, which must have a certificate for the configured name, not for the one that the DNS returned (RFC 5922
    /// section 4).
    pub(crate) async fn secure(&self, socket: TcpStream) -> io::Result<tls::Stream> {
        let tls = self.tls.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        tls.open(socket, &self.destination.domain(), tls::Protocol::Sip).await
    }

    /// Reads changed certificate files.
    pub async fn keep_fresh(&self) {
        if let Some(tls) = &self.tls {
            tls.clone().keep_fresh().await;
        }
    }

    /// Returns the domain, for logs.
    pub fn name(&self) -> String {
        self.destination.domain()
    }

    /// Returns a name for probes, which need no log-in and so name no customer's server.
    pub fn public_name(&self) -> String {
        self.number.map_or_else(|| self.name(), |number| format!("{number} of dispatcher.upstreams"))
    }

    /// Looks up the servers again and again, and passes them to the proxy.
    pub async fn keep_located(&self, position: usize, proxy: &Mutex<Proxy>) {
        let Some(dns) = &self.dns else { return };
        let (mut was_known, mut before) = (true, self.known());
        let mut answers = DnsAnswers::new();
        loop {
            let located = dns.locate_again(&self.destination, self.transports(), &mut answers).await;
            let is_known = !located.found.is_empty();
            if was_known && !is_known {
                warn!(
                    upstream = self.name(),
                    answered = located.complete,
                    "The DNS has no server of the upstream: requests for it are answered 503"
                );
            }
            was_known = is_known;
            if is_known && before != located.found {
                info!(upstream = self.name(), servers = ?located.found.targets(0), "Found the servers of the upstream");
                proxy.lock().set_servers_of(position, located.found.clone());
                before = located.found;
            }
            let pause = match located.good_for {
                Some(life) if is_known && located.complete => life.clamp(LIFE.0, LIFE.1),
                _ => AGAIN,
            };
            sleep(pause).await;
        }
    }

    fn transports(&self) -> &'static [Transport] {
        if self.tls.is_some() { &TRANSPORTS } else { &TRANSPORTS[..2] }
    }
}
