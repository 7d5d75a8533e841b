//! Keeps the proxy's upstreams and peers up to date: follows their servers in the DNS, and adds and removes the upstreams that the
//! settings and the managers list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dns::{Dns, FoundServers};
use futures_util::StreamExt;
use futures_util::future::{AbortHandle, Abortable, BoxFuture, OptionFuture, abortable};
use futures_util::stream::FuturesUnordered;
use proto::v1::{AddedDomains, UpstreamPbx};
use proxy::AddedUpstream;
use proxy::upstream::locate::Destination;
use sip::PbxKind;
use tls::ExternalTls;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::config::{DispatcherConfig, UpstreamConfig};
use crate::receiver::Receiver;
use crate::upstream::{UpstreamLink, UpstreamOrigin, configured};

pub struct Servers {
    receiver: Arc<Receiver>,
    dns: Dns,
    /// All searches run in one task, so an aborted search cannot set the servers of the next upstream at its position.
    searches: FuturesUnordered<Abortable<BoxFuture<'static, ()>>>,
    config: watch::Receiver<Arc<DispatcherConfig>>,
    /// The upstreams of the settings, each with its search.
    configured: Vec<(Arc<UpstreamLink>, AbortHandle)>,
    /// The upstreams that the managers list, by position.
    added: BTreeMap<usize, Added>,
    /// The last known kind of each listed server.
    kinds: BTreeMap<String, PbxKind>,
    /// The cluster is a drill or a held restore. A relayed REGISTER would take the calls of a real phone.
    is_held: bool,
}

struct Added {
    server: String,
    link: Arc<UpstreamLink>,
    search: AbortHandle,
}

impl Servers {
    /// Gives the proxy the servers that the settings name by address, so call this before the first request is read.
    pub fn new(receiver: Arc<Receiver>) -> Servers {
        let mut servers = Servers {
            receiver: receiver.clone(),
            dns: receiver.config.limits.dns(&receiver.config.name_servers),
            searches: FuturesUnordered::new(),
            config: receiver.reloaded.subscribe(),
            configured: Vec::new(),
            added: BTreeMap::new(),
            kinds: BTreeMap::new(),
            is_held: false,
        };
        servers.set_held(receiver.config.starts_held);
        for (position, destination) in receiver.config.peer_servers.iter().enumerate() {
            servers.start(follow_peer(position, destination.clone(), servers.dns.clone(), receiver.clone()));
        }
        servers
    }

    /// Applies each reload and each change of `listed`, and cancels `waiting` after the first such change.
    pub async fn run(
        mut self,
        mut listed: watch::Receiver<Option<AddedDomains>>,
        waiting: CancellationToken,
    ) {
        loop {
            tokio::select! {
                Ok(()) = listed.changed() => {
                    let added = listed.borrow_and_update().clone().unwrap_or_default();
                    if self.is_held != added.is_held {
                        self.set_held(added.is_held);
                    }
                    self.apply(&added);
                    waiting.cancel();
                }
                Ok(()) = self.config.changed() => self.apply_config(),
                Some(_) = self.searches.next() => {}
                else => return,
            }
        }
    }

    fn set_held(&mut self, is_held: bool) {
        self.is_held = is_held;
        self.receiver.tracer.set_held(is_held);
        if let Some(hep) = &self.receiver.hep {
            hep.set_held(is_held);
        }
        self.apply_config();
    }

    /// Changes settings and upstreams under one lock, so that no request finds a new upstream without its link.
    fn apply_config(&mut self) {
        let mut config = self.config.borrow_and_update().clone();
        if self.is_held {
            info!("No upstream is used: the cluster is a drill or a held restore");
            let config = Arc::make_mut(&mut config);
            config.upstream = None;
            config.domain_upstreams.clear();
        }
        let receiver = self.receiver.clone();
        let mut proxy = receiver.proxy.lock();
        proxy.set_configured_domains(&config.domains);
        let positions = proxy.reload(&config.proxy_settings(), receiver.now());
        let silent = proxy.silent_upstreams();

        for (link, search) in self.configured.drain(..) {
            search.abort();
            // A gauge cannot be removed, and a 0 would keep its alert firing.
            link.metrics.set_live(true);
        }
        for ((upstream, origin), position) in configured(&config).zip(positions) {
            let link = Arc::new(UpstreamLink::new(upstream.clone(), origin));
            let Some(position) = position else {
                warn!(
                    upstream = link.name(),
                    "An upstream gets no requests, because there are too many: remove unused PBXs"
                );
                continue;
            };
            link.metrics.set_live(silent.iter().all(|(at, _)| *at != position));
            // An unchanged name keeps its servers until the new search has a result.
            let known = upstream.known();
            if !known.is_empty() {
                proxy.set_servers_of(position, known);
            }
            receiver.upstreams.set(position, link.clone());
            let following = follow_upstream(position, link.clone(), self.dns.clone(), receiver.clone());
            let refreshing = OptionFuture::from(upstream.tls.clone().map(ExternalTls::keep_fresh));
            let search = self.start(async move {
                tokio::join!(following, refreshing);
            });
            self.configured.push((link, search));
        }
    }

    fn start(&self, search: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        let search: BoxFuture<'static, ()> = Box::pin(search);
        let (search, handle) = abortable(search);
        self.searches.push(search);
        handle
    }

    /// Changes domains and upstreams under one lock, so that no request finds a new domain without its upstream.
    fn apply(&mut self, listed: &AddedDomains) {
        let receiver = self.receiver.clone();
        let tls = receiver.config.added_upstream_tls.as_ref();
        let (mut upstreams, configs): (Vec<_>, Vec<_>) =
            listed.pbxs.iter().filter_map(|pbx| read(pbx, tls)).unzip();
        keep_kinds(&mut self.kinds, &mut upstreams);

        let mut proxy = receiver.proxy.lock();
        proxy.set_added_domains(&listed.domains);
        let positions = proxy.set_added_upstreams(&upstreams, receiver.now());
        proxy.set_awaits_upstreams(false);
        // Only now, or the proxy could report a removed PBX as silent once more, and its gauge would stay so.
        self.remove_unlisted(&upstreams);

        // By reference, so that the entries of all PBXs are freed after the lock is released.
        for ((upstream, config), position) in upstreams.iter().zip(&configs).zip(positions) {
            let AddedUpstream { server, domains, .. } = upstream;
            let Some(position) = position else {
                warn!(
                    upstream = server,
                    "A PBX gets no requests, because there are too many upstreams: remove unused PBXs"
                );
                continue;
            };
            if self.added.contains_key(&position) {
                continue;
            }
            info!(upstream = server, "A PBX is added as an upstream");
            let origin = UpstreamOrigin::Pbx(domains.first().cloned().unwrap_or_default());
            let link = Arc::new(UpstreamLink::new(config.clone(), origin));
            proxy.set_servers_of(position, link.config.known());
            receiver.upstreams.set(position, link.clone());
            let search =
                self.start(follow_upstream(position, link.clone(), self.dns.clone(), receiver.clone()));
            self.added.insert(position, Added { server: server.clone(), link, search });
        }
    }

    fn remove_unlisted(&mut self, upstreams: &[AddedUpstream]) {
        let listed: BTreeSet<_> = upstreams.iter().map(|upstream| upstream.server.as_str()).collect();
        for (_, removed) in self.added.extract_if(.., |_, added| !listed.contains(added.server.as_str())) {
            info!(upstream = removed.server, "A PBX is removed as an upstream");
            removed.search.abort();
            // A gauge cannot be removed, and a 0 would keep its alert firing.
            removed.link.metrics.set_live(true);
        }
    }
}

/// Fills in the kinds that a restarted manager has not detected yet. Without its kind a PBX would get another Path and Contact.
fn keep_kinds(kinds: &mut BTreeMap<String, PbxKind>, upstreams: &mut [AddedUpstream]) {
    let earlier = std::mem::take(kinds);
    for upstream in upstreams {
        upstream.kind = upstream.kind.or_else(|| earlier.get(&upstream.server).copied());
        if let Some(kind) = upstream.kind {
            kinds.insert(upstream.server.clone(), kind);
        }
    }
}

/// Returns the upstream of a PBX for the proxy and for the shell. The managers have checked the entry, so only a later release can
/// send a value that is not valid here.
fn read(pbx: &UpstreamPbx, tls: Option<&Arc<ExternalTls>>) -> Option<(AddedUpstream, UpstreamConfig)> {
    let destination = Destination::parse(&pbx.server)
        .inspect_err(
            |error| warn!(upstream = pbx.server, %error, "A PBX gets no requests: upgrade this dispatcher"),
        )
        .ok()?;
    // As for `dispatcher.upstream`, the DNS selects TLS only if the operator has named a CA.
    let tls = tls.filter(|tls| destination.over_tls() || tls.has_ca_file()).cloned();
    let proxies: Result<Vec<_>, _> =
        pbx.proxies.iter().map(|network| network.parse::<ipnet::IpNet>()).collect();
    let upstream = AddedUpstream {
        server: pbx.server.clone(),
        domains: pbx.domains.clone(),
        has_tls: tls.is_some(),
        kind: PbxKind::parse(&pbx.kind),
        // Without its exceptions the PBX would vouch for every phone behind a proxy.
        vouches: pbx.vouches && proxies.is_ok(),
        proxies: proxies.unwrap_or_default(),
    };
    Some((upstream, UpstreamConfig { destination, tls }))
}

async fn follow_upstream(position: usize, link: Arc<UpstreamLink>, dns: Dns, receiver: Arc<Receiver>) {
    let upstream = link.name();
    let mut known = link.config.known();
    let store = |found: &FoundServers| {
        if found.servers.is_empty() {
            warn!(
                upstream,
                answered = found.is_complete,
                "The DNS has no server of the upstream: requests for it go to its last servers, or are answered 503"
            );
            return;
        }
        if let Some(address) = proxy::upstream::unfaced(&found.servers, &receiver.local) {
            warn!(upstream, %address, "No listener can send to the upstream: add an address of its family to `dispatcher.listen`");
        }
        // The upstreams of the settings are checked when they are read.
        if matches!(link.origin, UpstreamOrigin::Pbx(_))
            && let Some(address) =
                found.servers.addresses().find(|address| receiver.local.listener(*address).is_some())
        {
            warn!(upstream, %address, "The `server` of a PBX is this dispatcher's own address: write the address and the port of the PBX");
        }
        if known != found.servers {
            info!(upstream, servers = ?found.servers.targets(0), "Found the servers of the upstream");
            known = found.servers.clone();
            receiver.proxy.lock().set_servers_of(position, known.clone());
        }
    };
    dns.follow(&link.config.destination, link.config.transports(), store).await;
}

/// The last servers stay while the DNS names no server. The managers log that.
async fn follow_peer(position: usize, destination: Destination, dns: Dns, receiver: Arc<Receiver>) {
    let store = |found: &FoundServers| {
        if !found.servers.is_empty() {
            receiver.proxy.lock().set_peer_servers(position, found.remote_servers(&destination));
        }
    };
    dns.follow(&destination, dns::TRANSPORTS, store).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_keeps_its_kind_while_it_is_listed() {
        let mut kinds = BTreeMap::new();
        let mut list = |server: &str, kind| {
            let mut upstreams = [AddedUpstream { server: server.into(), kind, ..AddedUpstream::default() }];
            keep_kinds(&mut kinds, &mut upstreams);
            upstreams[0].kind
        };

        list("a.test", Some(PbxKind::FreeSwitch));

        assert_eq!(list("a.test", None), Some(PbxKind::FreeSwitch));
        assert_eq!(list("a.test", Some(PbxKind::Asterisk)), Some(PbxKind::Asterisk));
        assert_eq!([list("b.test", None), list("a.test", None)], [None, None]);
    }

    #[test]
    fn a_pbx_with_an_unreadable_exception_does_not_vouch() {
        let vouches = |network: &str| {
            let pbx = UpstreamPbx {
                server: "192.0.2.20".into(),
                vouches: true,
                proxies: vec![network.into()],
                ..UpstreamPbx::default()
            };
            read(&pbx, None).unwrap().0.vouches
        };

        assert!(vouches("192.0.2.0/24"));
        assert!(!vouches("edge.test"));
    }
}
