//! Finds the servers of upstreams, PBXs, control links and peers in the DNS, and follows their changes.
//!
//! [`Search`] has the rules of RFC 3263, and `client` sends its queries. `fallback` decides what follows from a failed query for SRV records.

mod client;
mod fallback;

use std::sync::Arc;
use std::time::{Duration, Instant};

use client::Client;
pub use client::{DnsSettings, SystemDns};
use fallback::Fallback;
use futures_util::{StreamExt, stream};
use limits::GrowingPause;
use proxy::upstream::locate::{Destination, DnsQuestion, Search};
use proxy::upstream::servers::ServerList;
use sip::Transport;
use sip::remote::RemoteServer;
use tracing::{debug, info, warn};

/// Clones share their cache. The default has no name server, and finds only destinations that are addresses.
#[derive(Clone, Default)]
pub struct Dns(Option<Arc<Client>>);

/// The servers of a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FoundServers {
    pub servers: ServerList,
    /// Whether every query was answered, possibly without records.
    pub is_complete: bool,
}

/// The transports to servers, best first.
pub const TRANSPORTS: &[Transport] = &[Transport::Udp, Transport::Tcp, Transport::Tls];
pub const PLAIN_TRANSPORTS: &[Transport] = &[Transport::Udp, Transport::Tcp];

/// The time between two searches is the shortest TTL of the records, within these limits.
const MIN_PAUSE: Duration = Duration::from_secs(5);
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// The pauses after searches that fail or find no server.
const RETRIES: GrowingPause = GrowingPause::new(Duration::from_secs(1), MIN_PAUSE);
/// Queries for SRV records must fail for this many time-outs of a name server before the default port is used.
const SRV_PATIENCE: u32 = 8;

impl Dns {
    pub fn new(settings: DnsSettings) -> Dns {
        Dns(Some(Arc::new(Client::new(settings))))
    }

    /// Looks a destination up once. There is no later search to wait for, so a failed query counts as one without records.
    pub async fn locate(&self, destination: &Destination, transports: &[Transport]) -> FoundServers {
        self.run(&mut Search::new(destination, transports), &mut Fallback::default()).await.0
    }

    /// Passes the first result and each different result to `changed`. Returns only if the destination is an address.
    pub async fn follow(
        &self,
        destination: &Destination,
        transports: &[Transport],
        mut changed: impl FnMut(&FoundServers),
    ) {
        let mut search = Search::new(destination, transports);
        let mut known = None;
        let mut retry = RETRIES.first;
        let mut fallback = Fallback::default();
        let patience = self.0.as_ref().map_or(Duration::ZERO, |client| client.timeout() * SRV_PATIENCE);
        loop {
            let begun = Instant::now();
            let (mut found, valid_until) = self.run(&mut search, &mut fallback).await;
            let guessed_since = fallback.end_search(!found.servers.is_empty(), begun);
            if guessed_since.is_some_and(|since| since.elapsed() < patience) {
                debug!(
                    host = destination.domain(),
                    "The queries for SRV records fail, so the port of the server is unknown"
                );
                found.servers = ServerList::default();
            }
            let is_usable = found.is_complete && !found.servers.is_empty();
            if known.as_ref() != Some(&found) {
                if known.is_some() || !found.is_complete {
                    log_change(destination, &found, guessed_since.is_some());
                }
                changed(&found);
                known = Some(found);
            }
            if destination.is_literal() {
                return;
            }
            if let Some(valid_until) = valid_until.filter(|_| is_usable) {
                let ttl = valid_until.saturating_duration_since(Instant::now());
                tokio::time::sleep(ttl.clamp(MIN_PAUSE, MAX_PAUSE)).await;
                retry = RETRIES.first;
            } else {
                tokio::time::sleep(retry).await;
                retry = RETRIES.after(retry);
            }
            search.restart();
        }
    }

    /// Performs all queries of a search. Returns also when the first of its records expires.
    async fn run(&self, search: &mut Search<'_>, fallback: &mut Fallback) -> (FoundServers, Option<Instant>) {
        let Some(client) = &self.0 else {
            return (FoundServers { servers: search.found(), is_complete: search.wanted().is_empty() }, None);
        };
        let mut is_complete = true;
        let mut valid_until = None;
        loop {
            let wanted = search.wanted();
            if wanted.is_empty() {
                return (FoundServers { servers: search.found(), is_complete }, valid_until);
            }
            let queries = stream::iter(wanted).map(|question| async move {
                let answer = client.ask(&question).await;
                (question, answer)
            });
            let answers: Vec<_> = queries.buffer_unordered(client.parallel()).collect().await;
            for (question, answer) in answers {
                fallback.record(&question, answer.as_ref().map(|(records, _)| records));
                if matches!(&question, DnsQuestion::Addresses(host) if client.is_in_hosts_file(host)) {
                    fallback.record_hosts_file();
                }
                if let Some((records, until)) = answer {
                    valid_until = [valid_until, until].into_iter().flatten().min();
                    search.answer(question, records);
                } else {
                    is_complete = false;
                    search.fail(question);
                }
            }
        }
    }
}

impl std::fmt::Debug for Dns {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Dns")
    }
}

impl FoundServers {
    /// Returns the reason for a result without a server.
    pub fn why_empty(&self, destination: &Destination) -> String {
        let host = destination.domain();
        if self.is_complete {
            format!("{host} has no address in the DNS")
        } else {
            format!("the DNS does not answer for {host}")
        }
    }

    /// Returns the servers best first, each with the host that its certificate must name (RFC 5922 section 4).
    pub fn remote_servers(&self, destination: &Destination) -> Vec<RemoteServer> {
        let targets = self.servers.targets(0).into_iter();
        targets
            .map(|target| RemoteServer {
                transport: target.transport,
                address: target.address,
                host: destination.domain(),
            })
            .collect()
    }
}

/// The caller reports a destination without servers, because only the caller knows the consequence.
fn log_change(destination: &Destination, found: &FoundServers, is_guess: bool) {
    let host = destination.domain();
    let servers: Vec<_> = found.servers.targets(0).iter().map(|target| target.address).collect();
    if servers.is_empty() {
        return;
    }
    if is_guess {
        warn!(
            host,
            ?servers,
            "Queries for SRV records fail, so the default port is used: check the name servers, or write the server's port"
        );
    } else if found.is_complete {
        info!(host, ?servers, "The DNS has answered with the addresses of a server");
    } else {
        warn!(
            host,
            ?servers,
            "DNS queries for a server fail, so their last answers stay in use: check the name servers"
        );
    }
}
