//! Sends DNS queries with hickory. No other file uses hickory.

use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, LookupIpStrategy, NameServerConfig, ResolverConfig};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{RData, Record, RecordType};
use metrics::counter;
use proxy::upstream::locate::{DnsQuestion, DnsRecords, Naptr, Srv};
use tracing::{debug, warn};

pub(crate) struct Client {
    settings: DnsSettings,
    /// Opened at the first query, because most installations name no server by host.
    resolver: OnceLock<Result<TokioResolver, NetError>>,
}

#[derive(Clone, Debug)]
pub struct DnsSettings {
    /// Empty: the name servers of the system.
    pub name_servers: Vec<SocketAddr>,
    /// The time for an answer; then the query is repeated, or sent to the next name server.
    pub timeout: Duration,
    /// The most queries of one search at the same time.
    pub parallel: usize,
    /// The most answers in the cache.
    pub cached: u64,
    /// The name of the counter of queries.
    pub metric: &'static str,
}

/// The records and the end of their validity.
type Answer = (DnsRecords, Option<Instant>);

impl Client {
    pub(crate) fn new(settings: DnsSettings) -> Client {
        Client { settings, resolver: OnceLock::new() }
    }

    pub(crate) fn parallel(&self) -> usize {
        self.settings.parallel.max(1)
    }

    /// Returns `None` if the query fails.
    pub(crate) async fn ask(&self, question: &DnsQuestion) -> Option<Answer> {
        let open = || self.open().inspect_err(|error| warn!(%error, "The DNS cannot be used"));
        let resolver = self.resolver.get_or_init(open).as_ref().ok()?;
        let answer = match question {
            DnsQuestion::Naptr(name) => {
                resolver.lookup(name.as_str(), RecordType::NAPTR).await.map(|lookup| {
                    let records = lookup.answers().iter().filter_map(naptr).collect();
                    (DnsRecords::Naptr(records), Some(lookup.valid_until()))
                })
            }
            DnsQuestion::Srv(name) => resolver.lookup(name.as_str(), RecordType::SRV).await.map(|lookup| {
                let records = lookup.answers().iter().filter_map(srv).collect();
                (DnsRecords::Srv(records), Some(lookup.valid_until()))
            }),
            DnsQuestion::Addresses(name) => resolver.lookup_ip(name.as_str()).await.map(|lookup| {
                let mut records: Vec<IpAddr> = lookup.iter().collect();
                // The answers for A and AAAA arrive in any order, and most listeners have IPv4.
                records.sort_by_key(IpAddr::is_ipv6);
                (DnsRecords::Addresses(records), Some(lookup.valid_until()))
            }),
        };
        let (result, answer) = match answer {
            Ok(answer) => ("found", Some(answer)),
            Err(error) if error.is_no_records_found() => ("nothing", Some((question.no_records(), None))),
            Err(error) => {
                debug!(?question, %error, "A DNS query failed");
                ("failed", None)
            }
        };
        counter!(self.settings.metric, "result" => result).increment(1);
        answer
    }

    fn open(&self) -> Result<TokioResolver, NetError> {
        let configured = || {
            let servers = self.settings.name_servers.iter().copied().map(name_server).collect();
            let config = ResolverConfig::from_parts(None, Vec::new(), servers);
            TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
        };
        let mut builder = if self.settings.name_servers.is_empty() {
            TokioResolver::builder_tokio().unwrap_or_else(|error| {
                warn!(%error, "The system has no name server, so only names in its hosts file are found: set `dispatcher.dns`");
                configured()
            })
        } else {
            configured()
        };
        let options = builder.options_mut();
        options.timeout = self.settings.timeout;
        options.attempts = 2;
        options.cache_size = self.settings.cached;
        options.ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
        builder.build()
    }
}

fn name_server(address: SocketAddr) -> NameServerConfig {
    let with_port = |mut connection: ConnectionConfig| {
        connection.port = address.port();
        connection
    };
    let connections = [ConnectionConfig::udp(), ConnectionConfig::tcp()].map(with_port);
    NameServerConfig::new(address.ip(), true, connections.to_vec())
}

fn naptr(record: &Record) -> Option<Naptr> {
    let RData::NAPTR(naptr) = &record.data else { return None };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    // RFC 3263 4.1 uses only replacements, not regular expressions.
    naptr.regexp.is_empty().then(|| Naptr {
        order: naptr.order,
        preference: naptr.preference,
        flags: text(&naptr.flags),
        services: text(&naptr.services),
        replacement: naptr.replacement.to_ascii(),
    })
}

fn srv(record: &Record) -> Option<Srv> {
    let RData::SRV(srv) = &record.data else { return None };
    Some(Srv { priority: srv.priority, weight: srv.weight, port: srv.port, target: srv.target.to_ascii() })
}
