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
    pbxs: ListedPbxs,
    /// The cluster is a drill or a held restore. A relayed REGISTER would take the calls of a real phone.
    is_held: bool,
}

struct Added {
    server: String,
    link: Arc<UpstreamLink>,
    search: AbortHandle,
}

/// The last list of the managers, parsed. Each customer may have a PBX, so only the part in which the next list differs is parsed again.
#[derive(Default)]
struct ListedPbxs {
    list: Arc<AddedDomains>,
    /// For each PBX of `list`; `None` if the PBX is not valid here.
    parsed: Vec<Option<ParsedPbx>>,
    /// For each valid PBX, with the last known kind of its server.
    upstreams: Vec<AddedUpstream>,
}

struct ParsedPbx {
    listed_kind: Option<PbxKind>,
    config: UpstreamConfig,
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
            pbxs: ListedPbxs::default(),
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
        mut listed: watch::Receiver<Option<Arc<AddedDomains>>>,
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
    fn apply(&mut self, listed: &Arc<AddedDomains>) {
        let receiver = self.receiver.clone();
        let unlisted = self.pbxs.replace(listed, receiver.config.added_upstream_tls.as_ref());

        let mut proxy = receiver.proxy.lock();
        proxy.set_added_domains(&listed.domains);
        let positions = proxy.set_added_upstreams(&self.pbxs.upstreams, receiver.now());
        proxy.set_awaits_upstreams(false);
        // Only now, or the proxy could report a removed PBX as silent once more, and its gauge would stay so.
        self.remove_servers(&unlisted);

        let pbxs = self.pbxs.upstreams.iter().zip(self.pbxs.parsed.iter().flatten());
        for ((upstream, ParsedPbx { config, .. }), position) in pbxs.zip(positions) {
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

    fn remove_servers(&mut self, servers: &BTreeSet<String>) {
        if servers.is_empty() {
            return;
        }
        for (_, removed) in self.added.extract_if(.., |_, added| servers.contains(&added.server)) {
            info!(upstream = removed.server, "A PBX is removed as an upstream");
            removed.search.abort();
            // A gauge cannot be removed, and a 0 would keep its alert firing.
            removed.link.metrics.set_live(true);
        }
    }
}

impl ListedPbxs {
    /// Takes the next list. Returns the servers that only the former list has.
    fn replace(&mut self, list: &Arc<AddedDomains>, tls: Option<&Arc<ExternalTls>>) -> BTreeSet<String> {
        let former = std::mem::replace(&mut self.list, list.clone());
        let is_same = |(old, new): &(&UpstreamPbx, &UpstreamPbx)| old == new;
        let first = former.pbxs.iter().zip(&list.pbxs).take_while(is_same).count();
        let from_end = former.pbxs[first..].iter().rev().zip(list.pbxs[first..].iter().rev());
        let at_end = from_end.take_while(is_same).count();
        let replaced = first..former.pbxs.len() - at_end;

        let mut parsed = Vec::new();
        let mut upstreams = Vec::new();
        for pbx in &list.pbxs[first..list.pbxs.len() - at_end] {
            let Some((upstream, config)) = read(pbx, tls) else {
                parsed.push(None);
                continue;
            };
            parsed.push(Some(ParsedPbx { listed_kind: upstream.kind, config }));
            upstreams.push(upstream);
        }
        let valid_before = self.parsed[..first].iter().flatten().count();
        let valid_replaced = self.parsed[replaced.clone()].iter().flatten().count();
        let former_kinds = self.kinds_to_keep(&upstreams);
        self.parsed.splice(replaced, parsed);
        let removed = self.upstreams.splice(valid_before..valid_before + valid_replaced, upstreams);
        let mut unlisted: BTreeSet<_> = removed.map(|upstream| upstream.server).collect();

        for (upstream, parsed) in self.upstreams.iter_mut().zip(self.parsed.iter().flatten()) {
            upstream.kind = parsed.listed_kind.or_else(|| former_kinds.get(&upstream.server).copied());
            unlisted.remove(&upstream.server);
        }
        unlisted
    }

    /// Returns the last known kinds of the servers that are listed without a kind, here or in `newer`. A restarted manager has not detected
    /// the kinds yet, and without its kind a PBX would get another Path and Contact.
    fn kinds_to_keep(&self, newer: &[AddedUpstream]) -> BTreeMap<String, PbxKind> {
        let listed_kinds = self.parsed.iter().flatten().map(|parsed| parsed.listed_kind);
        let all = self.upstreams.iter().zip(listed_kinds).chain(newer.iter().map(|new| (new, new.kind)));
        let without_kind: BTreeSet<_> =
            all.filter(|(_, kind)| kind.is_none()).map(|(upstream, _)| &upstream.server).collect();
        let needed = self.upstreams.iter().filter(|upstream| without_kind.contains(&upstream.server));
        needed.filter_map(|upstream| upstream.kind.map(|kind| (upstream.server.clone(), kind))).collect()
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
        let mut pbxs = ListedPbxs::default();
        let mut list = |server: &str, kind: Option<PbxKind>| {
            let kind = kind.map_or("", PbxKind::name).to_owned();
            let pbx = UpstreamPbx { server: server.into(), kind, ..UpstreamPbx::default() };
            pbxs.replace(&Arc::new(AddedDomains { pbxs: vec![pbx], ..AddedDomains::default() }), None);
            pbxs.upstreams[0].kind
        };

        list("a.test", Some(PbxKind::FreeSwitch));

        assert_eq!(list("a.test", None), Some(PbxKind::FreeSwitch));
        assert_eq!(list("a.test", Some(PbxKind::Asterisk)), Some(PbxKind::Asterisk));
        assert_eq!([list("b.test", None), list("a.test", None)], [None, None]);
    }

    #[test]
    fn each_list_replaces_any_other_and_only_servers_without_an_entry_are_unlisted() {
        let entries =
            [("a.test", "1"), ("no server", "2"), ("b.test", "3"), ("a.test", "4"), ("c.test", "5")].map(
                |(server, domain)| UpstreamPbx {
                    server: server.into(),
                    domains: vec![domain.into()],
                    ..UpstreamPbx::default()
                },
            );
        let subset = |bits: u32| {
            let chosen = entries.iter().enumerate().filter(|(at, _)| bits & (1 << at) != 0);
            let pbxs = chosen.map(|(_, pbx)| pbx.clone()).collect();
            Arc::new(AddedDomains { pbxs, ..AddedDomains::default() })
        };
        let servers = |pbxs: &ListedPbxs| -> BTreeSet<_> {
            pbxs.upstreams.iter().map(|upstream| upstream.server.clone()).collect()
        };
        assert!(read(&entries[1], None).is_none());

        for (first, second) in (0..32).flat_map(|first| (0..32).map(move |second| (first, second))) {
            let mut pbxs = ListedPbxs::default();
            pbxs.replace(&subset(first), None);
            let before = servers(&pbxs);

            let unlisted = pbxs.replace(&subset(second), None);

            let (upstreams, configs): (Vec<_>, Vec<_>) =
                subset(second).pbxs.iter().filter_map(|pbx| read(pbx, None)).unzip();
            let destinations = pbxs.parsed.iter().flatten().map(|parsed| parsed.config.destination.domain());
            assert_eq!(pbxs.upstreams, upstreams);
            assert!(destinations.eq(configs.iter().map(|config| config.destination.domain())));
            assert_eq!(unlisted, &before - &servers(&pbxs));
        }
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
