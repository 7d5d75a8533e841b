//! `[dispatcher]`: the addresses for phones and managers, and the upstream.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use dispatcher::ListenerProtocol;
use placement::host_port;
use proxy::oversize::OversizePolicy;
use proxy::upstream::locate::Destination;
use proxy::upstream::relay::Path;
use serde::Deserialize;
use tokio::net::lookup_host;
use tracing::info;

use super::home;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Dispatcher {
    /// The addresses for phones, over UDP and TCP.
    pub listen: Vec<SocketAddr>,
    /// The addresses that phones see, in the order of `listen`, if they differ.
    pub advertise: Vec<Advertised>,
    /// Further listeners for phones, each with its transport.
    pub listeners: Vec<PhoneListener>,
    /// The certificate for phones over TLS with its intermediate certificates: PEM files, reloaded when they change.
    #[serde(deserialize_with = "home::setting")]
    pub cert: Option<PathBuf>,
    #[serde(deserialize_with = "home::setting")]
    pub key: Option<PathBuf>,
    /// The address for managers.
    pub inner: Option<SocketAddr>,
    /// gRPC addresses of managers, `host:port`; each of them knows all managers.
    pub directory: Vec<String>,
    /// The SIP service for all other requests, as a SIP URI or `host:port`.
    pub upstream: Option<String>,
    /// The CA of its TLS certificates, a PEM file. The default is the system's CAs, and then TLS is only used if `upstream` requires
    /// it.
    #[serde(deserialize_with = "home::setting")]
    pub upstream_ca: Option<PathBuf>,
    /// Whether REGISTER requests go there too; the default is true.
    pub upstream_registers: Option<bool>,
    /// The phones whose REGISTER requests get a Path (RFC 3327).
    pub upstream_path: Path,
    /// Event packages besides `presence` and `dialog` that managers serve although there is an upstream.
    pub local_events: Vec<String>,
    /// Whether calls to and from the upstream light the lamps of their users; the default is true.
    pub observe_calls: Option<bool>,
    /// Whether calls and messages of the upstream go by the called user's status and call rules; the default is true.
    pub call_rules: Option<bool>,
    /// How long such a call lasts at most without session timers, in seconds; the default is 7200.
    pub max_call_duration: Option<u64>,
    /// How to send a NOTIFY that is larger than `limits.datagram`.
    pub oversize_udp: OversizePolicy,
    /// Whether a TCP connection that a phone has closed is opened again; the default is true. Use `false` if phones come through a NAT
    /// inside the provider's network: a Contact could then name one of its machines.
    pub reconnects: Option<bool>,
    /// The DNS servers for `upstream`; the default is those of the system.
    pub dns: Vec<SocketAddr>,
    /// Addresses and networks whose P-Asserted-Identity is trusted.
    pub trusted_peers: Vec<String>,
    /// The web origins that may open a WebSocket; without any, all may.
    pub origins: Vec<String>,
    /// Addresses and networks of load balancers that send PROXY headers.
    pub proxy_protocol: Vec<String>,
    /// The inactivity after which a phone on UDP with subscriptions gets an empty datagram; 0: never. The default is 25.
    pub keepalive_seconds: Option<u64>,
    /// How long the dispatcher serves after SIGTERM, while load balancers switch to others. The default is 10, or 0 without a load
    /// balancer.
    pub drain_seconds: Option<u64>,
}

/// Kubernetes removes a terminating dispatcher from its Services within 1 to 3 s; load balancers with health checks take longer.
const DRAIN_SECONDS: u64 = 10;

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PhoneListener {
    #[serde(default)]
    pub transport: ListenerProtocol,
    pub bind: SocketAddr,
    pub advertise: Option<Advertised>,
}

/// An address for phones, or a name that is resolved at the start.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum Advertised {
    Address(SocketAddr),
    /// `host:port`
    Name(String),
}

/// The longest time to resolve a name: a Kubernetes Service that is created with its pods is not yet in every DNS server.
const LOOK_UP: Duration = Duration::from_secs(30);
const LOOK_UP_AGAIN: Duration = Duration::from_millis(500);

impl TryFrom<String> for Advertised {
    type Error = String;

    fn try_from(text: String) -> Result<Advertised, String> {
        match text.parse() {
            Ok(address) => Ok(Advertised::Address(address)),
            Err(_) if host_port::is_valid(&text) => Ok(Advertised::Name(text)),
            Err(_) => {
                Err(format!("{text:?} is no address: write it as 192.0.2.1:5060 or sip.example.com:5060"))
            }
        }
    }
}

impl Advertised {
    /// Returns the address, or the unspecified one for a name that is not resolved, which the dispatcher refuses.
    pub fn address(&self) -> SocketAddr {
        match self {
            Advertised::Address(address) => *address,
            Advertised::Name(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        }
    }

    /// `bind`: the listener that others reach at this name.
    async fn look_up(&mut self, bind: SocketAddr) -> anyhow::Result<()> {
        let Advertised::Name(name) = self else { return Ok(()) };
        let name = std::mem::take(name);
        let find = async {
            loop {
                match lookup_host(&name)
                    .await
                    .map(|mut found| found.find(|it| it.is_ipv4() == bind.is_ipv4()))
                {
                    Ok(Some(address)) => return address,
                    failed => info!(name, ?failed, "Cannot resolve the advertised address yet"),
                }
                tokio::time::sleep(LOOK_UP_AGAIN).await;
            }
        };
        let found = tokio::time::timeout(LOOK_UP, find).await;
        *self = Advertised::Address(found.with_context(|| {
            format!(
                "`dispatcher.advertise`: cannot resolve {name}; write the address itself, or correct the DNS"
            )
        })?);
        Ok(())
    }
}

impl Dispatcher {
    /// Resolves the advertised names.
    pub async fn look_up(&mut self) -> anyhow::Result<()> {
        for (advertised, bind) in self.advertise.iter_mut().zip(&self.listen) {
            advertised.look_up(*bind).await?;
        }
        for PhoneListener { advertise, bind, .. } in &mut self.listeners {
            if let Some(advertised) = advertise {
                advertised.look_up(*bind).await?;
            }
        }
        Ok(())
    }

    /// Replaces the advertised names by an arbitrary address, for a check without DNS.
    pub fn assume_found(&mut self) {
        let listeners = self.listeners.iter_mut().filter_map(|listener| listener.advertise.as_mut());
        for advertised in self.advertise.iter_mut().chain(listeners) {
            if let Advertised::Name(name) = advertised {
                let port = name.rsplit(':').next().and_then(|port| port.parse().ok()).unwrap_or_default();
                *advertised = Advertised::Address((Ipv4Addr::LOCALHOST, port).into());
            }
        }
    }

    pub fn front(&self) -> anyhow::Result<Option<tls::PhoneTls>> {
        match (&self.cert, &self.key) {
            (None, None) => Ok(None),
            (Some(cert), Some(key)) => {
                let front = tls::PhoneTls::new("phones", cert.clone(), key.clone());
                Ok(Some(front.context("`dispatcher.cert` and `dispatcher.key`")?))
            }
            _ => bail!("one of `dispatcher.cert` and `dispatcher.key` is missing: set both or none"),
        }
    }

    /// Returns how long to drain. If phones connect to this machine itself, no other dispatcher can take over, and draining is useless.
    pub fn drain(&self, listeners: &[dispatcher::Listener]) -> Duration {
        let is_own = |listener: &dispatcher::Listener| {
            let dispatcher::Endpoint { bind, advertise } = listener.endpoint;
            // Only the machine's own addresses can be bound.
            UdpSocket::bind((advertise.unwrap_or(bind).ip(), 0)).is_ok()
        };
        let seconds = if listeners.iter().all(is_own) { 0 } else { DRAIN_SECONDS };
        Duration::from_secs(self.drain_seconds.unwrap_or(seconds))
    }

    /// Returns the TLS configuration for the upstream. The certificate for phones is also the client certificate.
    pub fn upstream_tls(&self, destination: &Destination) -> anyhow::Result<Option<Arc<tls::ExternalTls>>> {
        if self.upstream_ca.is_none() && !destination.over_tls() {
            return Ok(None);
        }
        let own = self.cert.clone().zip(self.key.clone());
        let files = tls::ExternalTlsFiles { ca: self.upstream_ca.clone(), own };
        Ok(Some(tls::ExternalTls::new("upstream", files).context("`dispatcher.upstream_ca`")?))
    }
}

impl PhoneListener {
    pub fn listener(&self) -> dispatcher::Listener {
        let advertise = self.advertise.as_ref().map(Advertised::address);
        let endpoint = dispatcher::Endpoint { bind: self.bind, advertise };
        dispatcher::Listener { endpoint, protocol: self.transport }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_advertised_name_is_resolved() {
        let read = |text: &str| Advertised::try_from(text.to_owned());
        let mut named = read("localhost:5060").unwrap();
        assert!(named.address().ip().is_unspecified());

        named.look_up("127.0.0.1:5060".parse().unwrap()).await.unwrap();

        assert_eq!(named.address(), "127.0.0.1:5060".parse().unwrap());
        assert_eq!(read("[::1]:1").unwrap().address(), "[::1]:1".parse().unwrap());
        assert!(read("sip.example.com").unwrap_err().contains("sip.example.com:5060"));
    }

    #[test]
    fn a_dispatcher_drains_only_if_an_advertised_address_is_not_of_this_machine() {
        let listener = |advertise: Option<&str>| {
            let bind = "0.0.0.0:5060".parse().unwrap();
            let endpoint = dispatcher::Endpoint { bind, advertise: advertise.map(|it| it.parse().unwrap()) };
            dispatcher::Listener { endpoint, protocol: ListenerProtocol::UdpAndTcp }
        };
        let (own, of_a_service) = (listener(Some("127.0.0.1:5060")), listener(Some("192.0.2.7:5060")));
        let seconds = |configured, listeners: &[_]| {
            Dispatcher { drain_seconds: configured, ..Dispatcher::default() }.drain(listeners).as_secs()
        };

        assert_eq!(seconds(None, &[own]), 0);
        assert_eq!(seconds(None, &[own, of_a_service]), 10);
        assert_eq!(seconds(Some(3), &[own]), 3);
        assert_eq!(seconds(Some(0), &[of_a_service]), 0);
    }
}
