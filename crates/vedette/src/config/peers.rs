//! `[[peers]]`: the presence services of other operators. Managers and dispatchers read it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context, bail};
use proxy::upstream::locate::Destination;
use serde::Deserialize;
use subscription_manager::PeerServer;

use super::{Settings, domain, home, lacks};

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Peer {
    /// For `watched_by`, logs and metrics.
    pub name: String,
    #[serde(deserialize_with = "domain::list")]
    pub domains: Vec<String>,
    /// Its listener for TLS. Its certificate must name the host.
    pub server: String,
    /// The CA of its certificate; the default is the system's CAs.
    #[serde(deserialize_with = "home::setting")]
    pub ca: Option<PathBuf>,
    /// For each group at each manager.
    pub max_subscriptions: usize,
    pub requests_per_second: u32,
}

impl Settings {
    pub fn peer_servers(&self) -> anyhow::Result<Vec<PeerServer>> {
        let mut names: BTreeSet<_> = self.tenants.iter().map(|tenant| &tenant.name).collect();
        let (mut domains, mut hosts): (BTreeSet<_>, _) = (self.domains.iter().collect(), BTreeSet::new());
        let dns = self.limits.dispatcher.dns(&self.dispatcher.dns);
        let mut servers = Vec::new();
        for Peer { name, domains: own, server, max_subscriptions, requests_per_second, .. } in &self.peers {
            if name.is_empty() || own.is_empty() || server.is_empty() {
                bail!("the peer {name:?} in `peers` lacks `name`, `domains` or `server`: set all three");
            }
            let destination = destination_of(server).with_context(|| {
                format!("`server` of the peer {name:?} is {server:?}, which is no server for TLS: write a host, host:port or a sips URI")
            })?;
            let host = destination.domain();
            if !names.insert(name) || !hosts.insert(host.clone()) {
                bail!(
                    "the peer {name:?} has the name of a tenant or of another peer, or the host of another peer: give it its own"
                );
            }
            if let Some(domain) = own.iter().find(|domain| !domains.insert(domain)) {
                bail!(
                    "the domain {domain:?} of the peer {name:?} is also in `domains` or belongs to another peer: remove it from one"
                );
            }
            let peer = presence_agent::config::Peer {
                name: name.clone(),
                domains: own.clone(),
                host,
                max_subscriptions: *max_subscriptions,
            };
            servers.push(PeerServer {
                peer,
                destination,
                dns: dns.clone(),
                per_second: *requests_per_second,
            });
        }
        Ok(servers)
    }

    /// Returns the TLS with each peer, in the order of `peers`.
    pub fn peer_tls(&self) -> anyhow::Result<Vec<tls::PeerTls>> {
        let own = self.dispatcher.client_certificate();
        if self.dispatcher.cert.is_none() && !self.peers.is_empty() {
            bail!(lacks(
                &["dispatcher.cert", "dispatcher.key"],
                "`peers` needs `dispatcher.cert` and `dispatcher.key`: set them to the certificate that names this service"
            ));
        }
        let tls = |(peer, server): (&Peer, PeerServer)| {
            let files = tls::ExternalTlsFiles { ca: peer.ca.clone(), own: own.clone() };
            tls::PeerTls::new(server.peer.host, files)
                .with_context(|| format!("`ca` of the peer {:?}", peer.name))
        };
        self.peers.iter().zip(self.peer_servers()?).map(tls).collect()
    }
}

impl Default for Peer {
    fn default() -> Peer {
        let (name, domains, server) = Default::default();
        Peer { name, domains, server, ca: None, max_subscriptions: 100_000, requests_per_second: 500 }
    }
}

/// Returns a destination that is reached only over TLS. A host without a port may have SRV records.
fn destination_of(server: &str) -> Option<Destination> {
    let server = server.trim().to_ascii_lowercase();
    let uri = if server.starts_with("sip:") || server.starts_with("sips:") {
        server
    } else {
        format!("sips:{server}")
    };
    let uri = sip::Uri::parse(&uri).ok().filter(|uri| uri.user.is_none())?;
    let transport = uri.params.get("transport").flatten();
    let is_tls = transport == Some("tls")
        || transport.is_none()
        || transport == Some("tcp") && uri.scheme == sip::Scheme::Sips;
    if !is_tls {
        return None;
    }
    let host = uri.host.trim_matches(['[', ']']);
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    let port = uri.port.map(|port| format!(":{port}")).unwrap_or_default();
    Destination::parse(&format!("sips:{host}{port}")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_read_as_people_write_it() {
        for (server, uri) in [
            ("Presence.Globex.test", "sips:presence.globex.test"),
            (" presence.globex.test:5061", "sips:presence.globex.test:5061"),
            ("sips:presence.globex.test", "sips:presence.globex.test"),
            ("sip:presence.globex.test;transport=TLS", "sips:presence.globex.test"),
            ("[2001:db8::1]:6061", "sips:[2001:db8::1]:6061"),
        ] {
            assert_eq!(destination_of(server), Some(Destination::parse(uri).unwrap()), "{server}");
        }
        for server in ["sip:globex.test;transport=udp", "https://globex.test", "bob@globex.test"] {
            assert_eq!(destination_of(server), None, "{server}");
        }
    }

    #[test]
    fn a_domain_belongs_to_this_service_or_to_one_peer() {
        let peer = |name: &str, domain: &str| Peer {
            name: name.into(),
            domains: vec![domain.into()],
            server: format!("{name}.test"),
            ..Peer::default()
        };
        let check = |peers| {
            Settings { domains: vec!["lab.test".into()], peers, ..Settings::default() }
                .peer_servers()
                .map(drop)
                .map_err(|bad| bad.to_string())
        };

        assert_eq!(check(vec![peer("a", "a.test"), peer("b", "b.test")]), Ok(()));
        assert!(check(vec![peer("a", "lab.test")]).unwrap_err().contains("also in `domains`"));
        assert!(check(vec![peer("a", "a.test"), peer("b", "a.test")]).unwrap_err().contains("another peer"));
    }
}
