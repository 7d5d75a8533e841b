//! `[dispatcher]`: the addresses for phones and managers, and the upstream.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use dispatcher::origins::WebOrigin;
use dispatcher::{DispatcherConfig, Endpoint, Listener, ListenerProtocol, UpstreamConfig, topology};
use proxy::upstream::locate::Destination;
use serde::Deserialize;
use sip::Secret;
use tokio::sync::watch;

use super::advertise::{Advertised, PublicName};
use super::{Problems, Settings, home, lacks, networks};
use crate::descriptors;
use dispatcher::hep::HepSettings;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Dispatcher {
    /// The addresses for phones, over UDP and TCP.
    pub listen: Vec<SocketAddr>,
    /// The addresses that phones see, in the order of `listen`, if they differ.
    pub advertise: Vec<Advertised>,
    /// The name at which phones continue their dialogs, in place of these addresses.
    pub public_name: Option<PublicName>,
    /// Further listeners for phones, each with its transport.
    pub listeners: Vec<PhoneListener>,
    /// The certificate for phones over TLS with its intermediate certificates: PEM files, reloaded when they change.
    #[serde(deserialize_with = "home::setting")]
    pub cert: Option<PathBuf>,
    #[serde(deserialize_with = "home::setting")]
    pub key: Option<PathBuf>,
    /// The certificate for upstreams and peers that ask for one; the default is `cert`.
    #[serde(deserialize_with = "home::setting")]
    pub client_cert: Option<PathBuf>,
    #[serde(deserialize_with = "home::setting")]
    pub client_key: Option<PathBuf>,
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
    /// The upstreams that take the place of `upstream` for the phones of some domains.
    pub upstreams: Vec<UpstreamOfDomains>,
    /// The DNS servers for upstreams, PBXs and peers; the default is those of the system.
    pub dns: Vec<SocketAddr>,
    /// Addresses and networks whose P-Asserted-Identity is trusted.
    pub trusted_peers: Vec<String>,
    /// The web origins that may open a WebSocket; without any, all may.
    pub origins: Vec<String>,
    /// Addresses and networks of load balancers that send PROXY headers.
    pub proxy_protocol: Vec<String>,
    /// How long the dispatcher serves after SIGTERM, while load balancers switch to others. The default is 10, or 0 without a load
    /// balancer.
    pub drain_seconds: Option<u64>,
    /// The collector that gets a copy of each SIP message.
    pub hep: Option<HepSettings>,
    #[serde(rename = "*")]
    pub proxy: proxy::ProxySettings,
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

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UpstreamOfDomains {
    pub domains: Vec<String>,
    /// As `dispatcher.upstream`.
    pub uri: String,
    /// As `dispatcher.upstream_ca`, which is the default.
    #[serde(default, deserialize_with = "home::setting")]
    pub ca: Option<PathBuf>,
}

impl Settings {
    /// Resolves the advertised names and starts to follow the topology. Returns the configuration of the dispatcher.
    pub async fn connect_dispatcher(&mut self) -> anyhow::Result<DispatcherConfig> {
        self.dispatcher.look_up().await?;
        let mut config = self.dispatcher_config()?;
        let (addresses, timings) = (&self.dispatcher.directory, topology::TopologyTimings::default());
        let followed = topology::follow_cluster(addresses, timings, self.internal_tls.clone())?;
        (config.managers, config.cluster) = (followed.managers, followed.cluster);
        config.awaits_pbxs = true;
        let address =
            self.advertise.as_ref().map(|advertise| advertise.address("dispatcher.inner", config.inner.bind));
        config.inner.advertise = address.transpose()?;
        Ok(config)
    }

    /// Starts nothing; the list of managers is empty.
    pub fn dispatcher_config(&self) -> anyhow::Result<DispatcherConfig> {
        let (own, mut problems) = (&self.dispatcher, Problems::default());
        let inner = problems.address("dispatcher.inner", own.inner, "managers, such as 127.0.0.1:7000");
        if inner.ip().is_unspecified() && self.advertise.is_none() {
            problems.add_lack(&["advertise"], format!(
                "`dispatcher.inner` is {inner}, to which no manager can connect: set `advertise` to the address or host of this \
                 machine"
            ));
        }
        if own.listen.is_empty() && own.listeners.is_empty() {
            problems.add_lack(&["dispatcher.listen", "dispatcher.listeners"], "`dispatcher.listen` and `dispatcher.listeners` are empty: set an address for phones, such as 127.0.0.1:5060");
        }
        if let Err(error) = topology::check(&own.directory) {
            problems.add_lack(&["dispatcher.directory"], format!("`dispatcher.directory`: {error}"));
        }
        let secret = problems.take(self.shared_secret(), Secret::new(""));
        let listeners = problems.take(own.phone_listeners(), Vec::new());
        if let (None, None, Some(listener)) =
            (&own.cert, &own.key, listeners.iter().find(|listener| listener.protocol.over_tls()))
        {
            let address = listener.endpoint.bind;
            problems.add_lack(&["dispatcher.cert", "dispatcher.key"], format!(
                "the listener {address} uses TLS, but `dispatcher.cert` and `dispatcher.key` are missing: set them to the certificate for phones and its key"
            ));
        }
        let origins = own.origins.iter().map(|text| WebOrigin::parse(text)).collect::<Result<_, _>>();
        // On Kubernetes the host name is that of the pod.
        let host = std::env::var("HOSTNAME").ok().filter(|name| !name.is_empty());
        let config = DispatcherConfig {
            public_name: own.public_name.clone().map(|name| name.0),
            phone_tls: problems.take(own.phone_tls(), None),
            peers: problems.take(self.peer_tls(), Vec::new()),
            // `peer_tls` reports the problems of `peer_servers`.
            peer_servers: self
                .peer_servers()
                .into_iter()
                .flatten()
                .map(|server| server.destination)
                .collect(),
            name_servers: own.dns.clone(),
            added_upstream_tls: problems.take(own.added_upstream_tls(), None),
            hep: problems.take(own.hep.clone().map(checked_hep).transpose(), None),
            upstream: problems.take(
                own.upstream
                    .as_deref()
                    .map(|uri| own.upstream_at(uri, None, "dispatcher.upstream"))
                    .transpose(),
                None,
            ),
            domain_upstreams: problems.take(own.domain_upstreams(&self.domains), Vec::new()),
            pbx_tls: tls::ExternalTls::for_pbx("pbx", own.pbx_tls_files()).ok(),
            proxy: proxy::ProxySettings {
                trusted_peers: problems
                    .take(networks("dispatcher.trusted_peers", &own.trusted_peers), Vec::new()),
                feature_code: self.manager.agent.feature_code.clone(),
                peer_domains: self.peers.iter().map(|peer| peer.domains.clone()).collect(),
                keeps_messages: self.messages.keep_days > 0,
                wrong_passwords: self.limits.agent.wrong_passwords,
                // The API server reports a mistake in this setting.
                reverse_proxies: networks("http.trusted_proxies", &self.http.trusted_proxies)
                    .unwrap_or_default(),
                limits: self.limits.proxy,
                ..own.proxy.clone()
            },
            proxies: problems.take(networks("dispatcher.proxy_protocol", &own.proxy_protocol), Vec::new()),
            origins: problems.take(origins.context("`dispatcher.origins`"), Vec::new()),
            internal_tls: self.internal_tls.clone(),
            domains: self.domains.clone(),
            descriptors: descriptors::limit(),
            traces: self.traces.of("dispatcher", &host.unwrap_or_else(|| inner.to_string())),
            limits: self.limits.dispatcher,
            timings: dispatcher::SocketTimings {
                drain: own.drain(&listeners),
                ..dispatcher::SocketTimings::default()
            },
            listeners,
            ..DispatcherConfig::new([], inner, watch::channel(Vec::new()).1, secret)
        };
        problems.take(self.limits.check_for_dispatcher(), ());
        problems.end()?;
        Ok(config)
    }
}

impl Dispatcher {
    /// Resolves the advertised names.
    async fn look_up(&mut self) -> anyhow::Result<()> {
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

    pub fn phone_tls(&self) -> anyhow::Result<Option<tls::PhoneTls>> {
        match (&self.cert, &self.key) {
            (None, None) => Ok(None),
            (Some(cert), Some(key)) => {
                let phone_tls = tls::PhoneTls::new("phones", cert.clone(), key.clone());
                Ok(Some(phone_tls.context("`dispatcher.cert` and `dispatcher.key`")?))
            }
            _ => bail!(lacks(
                &["dispatcher.cert", "dispatcher.key"],
                "one of `dispatcher.cert` and `dispatcher.key` is missing: set both or none"
            )),
        }
    }

    /// Returns the files of the certificate and the key for upstreams and peers.
    pub(super) fn client_certificate(&self) -> Option<(PathBuf, PathBuf)> {
        let own = self.client_cert.clone().zip(self.client_key.clone());
        own.or_else(|| self.cert.clone().zip(self.key.clone()))
    }

    /// Returns the files for PBXs that are no upstream. Tenants can name any server as their PBX, so the client certificate goes only
    /// to servers that the operator's own CA file admits.
    fn pbx_tls_files(&self) -> tls::ExternalTlsFiles {
        let own = self.client_cert.clone().zip(self.client_key.clone());
        tls::ExternalTlsFiles {
            ca: self.upstream_ca.clone(),
            own: own.filter(|_| self.upstream_ca.is_some()),
        }
    }

    /// Returns `None` if no CA is trusted, which matters only when a PBX with TLS is added.
    fn added_upstream_tls(&self) -> anyhow::Result<Option<Arc<tls::ExternalTls>>> {
        match (&self.client_cert, &self.client_key) {
            (None, None) => {}
            (Some(cert), Some(key)) => tls::ExternalTls::check_client_certificate(cert, key)
                .context("`dispatcher.client_cert` and `dispatcher.client_key`")?,
            _ => bail!(lacks(
                &["dispatcher.client_cert", "dispatcher.client_key"],
                "one of `dispatcher.client_cert` and `dispatcher.client_key` is missing: set both or none"
            )),
        }
        let files = tls::ExternalTlsFiles { ca: self.upstream_ca.clone(), own: self.client_certificate() };
        Ok(tls::ExternalTls::for_pbx("upstream", files).ok())
    }

    /// Returns how long to drain. If phones connect to this machine itself, no other dispatcher can take over, and draining is useless.
    fn drain(&self, listeners: &[Listener]) -> Duration {
        let is_own = |listener: &Listener| {
            let Endpoint { bind, advertise } = listener.endpoint;
            // Only the machine's own addresses can be bound.
            UdpSocket::bind((advertise.unwrap_or(bind).ip(), 0)).is_ok()
        };
        let seconds = if listeners.iter().all(is_own) { 0 } else { DRAIN_SECONDS };
        Duration::from_secs(self.drain_seconds.unwrap_or(seconds))
    }

    fn phone_listeners(&self) -> anyhow::Result<Vec<Listener>> {
        if self.advertise.len() > self.listen.len() {
            bail!(lacks(
                &["dispatcher.listen"],
                format!(
                    "`dispatcher.advertise` has {} addresses, and `dispatcher.listen` only {}: write at most one for each, in the same order",
                    self.advertise.len(),
                    self.listen.len()
                )
            ));
        }
        let listener = |protocol, bind, advertised: Option<&Advertised>| Listener {
            endpoint: Endpoint { bind, advertise: advertised.map(Advertised::address) },
            protocol,
        };
        let plain = self.listen.iter().enumerate();
        let plain =
            plain.map(|(at, bind)| listener(ListenerProtocol::UdpAndTcp, *bind, self.advertise.get(at)));
        let others = self
            .listeners
            .iter()
            .map(|other| listener(other.transport, other.bind, other.advertise.as_ref()));
        Ok(plain.chain(others).collect())
    }

    /// Returns each upstream with its domains. Each domain must be in `served`, and have one upstream.
    fn domain_upstreams(&self, served: &[String]) -> anyhow::Result<Vec<(Vec<String>, UpstreamConfig)>> {
        let mut upstreams: Vec<(Vec<String>, UpstreamConfig)> = Vec::new();
        for UpstreamOfDomains { domains, uri, ca } in &self.upstreams {
            let domains: Vec<_> = domains
                .iter()
                .map(|domain| domain.trim().trim_end_matches('.').to_ascii_lowercase())
                .collect();
            if domains.is_empty() {
                bail!(
                    "`dispatcher.upstreams`: {uri:?} has no domains: name them, or set it as `dispatcher.upstream`"
                );
            }
            for domain in &domains {
                if !served.iter().any(|served| served.eq_ignore_ascii_case(domain)) {
                    bail!(lacks(
                        &["domains"],
                        format!(
                            "`dispatcher.upstreams`: the domain {domain:?} is not served: add it to `domains`, which takes effect at a restart and not at a reload"
                        )
                    ));
                }
                if upstreams.iter().any(|(earlier, _)| earlier.contains(domain)) {
                    bail!(
                        "`dispatcher.upstreams`: the domain {domain:?} has two upstreams: keep one, and list its servers in SRV records"
                    );
                }
            }
            upstreams.push((domains, self.upstream_at(uri, ca.clone(), "dispatcher.upstreams")?));
        }
        Ok(upstreams)
    }

    /// Parses a SIP URI, or a host with or without a port.
    fn upstream_at(&self, uri: &str, ca: Option<PathBuf>, key: &str) -> anyhow::Result<UpstreamConfig> {
        let destination = Destination::parse(uri).with_context(|| format!("`{key}`: {uri:?}"))?;
        let key = if ca.is_some() { key } else { "dispatcher.upstream_ca" };
        let files = tls::ExternalTlsFiles {
            ca: ca.or_else(|| self.upstream_ca.clone()),
            own: self.client_certificate(),
        };
        let tls = (files.ca.is_some() || destination.over_tls())
            .then(|| tls::ExternalTls::for_pbx("upstream", files));
        let tls = tls.transpose().with_context(|| format!("`{key}`"))?;
        Ok(UpstreamConfig { destination, tls })
    }
}

/// Adds the usual port to a collector without one.
fn checked_hep(mut hep: HepSettings) -> anyhow::Result<HepSettings> {
    let typed = hep.collector.trim().trim_start_matches("udp://").trim_start_matches("udp:");
    let with_port =
        if typed.ends_with(']') || !typed.contains(':') { format!("{typed}:9060") } else { typed.to_owned() };
    let is_one_address = !typed.contains('/') && (typed.starts_with('[') || typed.matches(':').count() < 2);
    anyhow::ensure!(
        is_one_address && placement::host_port::is_valid(&with_port),
        "`dispatcher.hep.collector` is {typed:?}: write the host and the UDP port of the collector, such as homer.example.com:9060"
    );
    hep.collector = with_port;
    Ok(hep)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collector_is_a_host_with_or_without_a_port() {
        let read = |typed: &str| {
            let hep = serde_json::from_value(serde_json::json!({ "collector": typed })).unwrap();
            checked_hep(hep).ok().map(|hep| hep.collector)
        };

        assert_eq!(read("udp://homer.test").as_deref(), Some("homer.test:9060"));
        assert_eq!(read("[::1]:9061").as_deref(), Some("[::1]:9061"));
        assert_eq!(
            [read("sip:127.0.0.1:9060"), read("tcp:homer.test"), read("homer.test:x")],
            [None, None, None]
        );
    }

    #[test]
    fn the_client_certificate_replaces_that_for_phones_and_needs_its_key() {
        let mut dispatcher =
            Dispatcher { cert: Some("a.crt".into()), key: Some("a.key".into()), ..Dispatcher::default() };
        assert_eq!(dispatcher.client_certificate(), Some(("a.crt".into(), "a.key".into())));

        dispatcher.client_cert = Some("b.crt".into());
        assert!(dispatcher.added_upstream_tls().unwrap_err().to_string().contains("set both or none"));

        dispatcher.client_key = Some("b.key".into());
        assert_eq!(dispatcher.client_certificate(), Some(("b.crt".into(), "b.key".into())));
        assert!(format!("{:#}", dispatcher.added_upstream_tls().unwrap_err()).contains("b.crt"));
    }

    #[test]
    fn a_pbx_gets_the_client_certificate_only_with_a_ca_file() {
        let mut dispatcher = Dispatcher {
            client_cert: Some("b.crt".into()),
            client_key: Some("b.key".into()),
            ..Dispatcher::default()
        };
        assert_eq!(dispatcher.pbx_tls_files().own, None);

        dispatcher.upstream_ca = Some("ca.crt".into());
        assert_eq!(dispatcher.pbx_tls_files().own, Some(("b.crt".into(), "b.key".into())));
    }

    #[test]
    fn a_served_domain_has_at_most_one_upstream_of_its_own() {
        let problem = |lists: &[&[&str]]| {
            let upstream = |domains: &&[&str]| UpstreamOfDomains {
                domains: domains.iter().map(ToString::to_string).collect(),
                uri: "pbx.test".into(),
                ca: None,
            };
            let dispatcher =
                Dispatcher { upstreams: lists.iter().map(upstream).collect(), ..Dispatcher::default() };
            dispatcher
                .domain_upstreams(&["a.test".into(), "b.test".into()])
                .err()
                .map(|error| error.to_string())
                .unwrap_or_default()
        };

        assert_eq!(problem(&[&["A.test."], &["b.test"]]), "");
        assert!(problem(&[&["a.test"], &["b.test", "A.test"]]).contains("two upstreams"));
        assert!(problem(&[&["c.test"]]).contains("add it to `domains`"));
        assert!(problem(&[&[]]).contains("has no domains"));
    }

    #[test]
    fn a_dispatcher_drains_only_if_an_advertised_address_is_not_of_this_machine() {
        let listener = |advertise: Option<&str>| {
            let bind = "0.0.0.0:5060".parse().unwrap();
            let endpoint = Endpoint { bind, advertise: advertise.map(|it| it.parse().unwrap()) };
            Listener { endpoint, protocol: ListenerProtocol::UdpAndTcp }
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
