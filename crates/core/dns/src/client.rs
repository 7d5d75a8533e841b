//! Sends DNS queries with hickory. No other file uses hickory.
//!
//! This file has the search list and the hosts file, because hickory reads both only once, and returns only the result for the last
//! name of the list: "no such name" for `pbx.example.com.office.lan` would hide the failed query for `pbx.example.com`.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::future::{BoxFuture, join};
use futures_util::stream::FuturesOrdered;
use hickory_resolver::config::{
    ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts,
};
use hickory_resolver::lookup::Lookup;
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::op::Query;
use hickory_resolver::proto::rr::{IntoName, Name, RData, Record, RecordType};
use hickory_resolver::system_conf::parse_resolv_conf;
use hickory_resolver::{Hosts, TokioResolver};
use metrics::counter;
use proxy::upstream::locate::{DnsQuestion, DnsRecords, Naptr, Srv};
use tracing::{debug, warn};

pub(crate) struct Client {
    settings: DnsSettings,
    /// Opened at the first query, because most installations name no server by host, and again when a file of the system has changed.
    opened: Mutex<Option<Opened>>,
}

#[derive(Clone, Debug)]
pub struct DnsSettings {
    /// Empty: the name servers of the system.
    pub name_servers: Vec<SocketAddr>,
    pub system: SystemDns,
    /// The time for an answer; then the query is repeated once, or sent to the next name server.
    pub timeout: Duration,
    /// The most queries of one search at the same time.
    pub parallel: usize,
    /// The most answers in the cache.
    pub cached: u64,
    /// The name of the counter of queries.
    pub metric: &'static str,
}

/// Where the system has its settings. Only tests use other values than the default.
#[derive(Clone, Debug)]
pub struct SystemDns {
    /// The folder of `resolv.conf` and `hosts`.
    pub folder: PathBuf,
    /// The port of the name servers in `resolv.conf`.
    pub port: u16,
}

struct Opened {
    /// Of `resolv.conf` and `hosts`; `None` for a missing file.
    versions: [Option<FileVersion>; 2],
    sources: Option<Arc<Sources>>,
}

/// The inode, the length, and the time of the last change in seconds and nanoseconds.
type FileVersion = (u64, u64, i64, i64);

struct Sources {
    /// Gets only absolute names.
    resolver: TokioResolver,
    hosts: Hosts,
    search_list: Vec<Name>,
    /// A name with fewer dots is tried with the search list first (resolv.conf(5)).
    ndots: usize,
    /// The time for a query with its repetitions at all name servers.
    query_timeout: Duration,
}

/// The records and the end of their validity.
type Answer = (DnsRecords, Option<Instant>);

const RESOLV_CONF: &str = "resolv.conf";
const HOSTS: &str = "hosts";

impl Client {
    pub(crate) fn new(settings: DnsSettings) -> Client {
        Client { settings, opened: Mutex::default() }
    }

    pub(crate) fn parallel(&self) -> usize {
        self.settings.parallel.max(1)
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.settings.timeout
    }

    pub(crate) fn is_in_hosts_file(&self, host: &str) -> bool {
        let (Some(sources), Ok(name)) = (self.sources(), host.into_name()) else { return false };
        sources.absolute_names(name).iter().any(|name| sources.in_hosts_file(name).is_some())
    }

    /// Returns `None` if the query fails. Boxed, because each crate that awaits it would compile the resolver again.
    pub(crate) fn ask<'a>(&'a self, question: &'a DnsQuestion) -> BoxFuture<'a, Option<Answer>> {
        Box::pin(self.query_and_count(question))
    }

    async fn query_and_count(&self, question: &DnsQuestion) -> Option<Answer> {
        let (result, answer) = match self.sources()?.search(question).await {
            Ok(Some(answer)) => ("found", Some(answer)),
            Ok(None) => ("nothing", Some((question.no_records(), None))),
            Err(error) => {
                debug!(?question, %error, "A DNS query failed");
                ("failed", None)
            }
        };
        counter!(self.settings.metric, "result" => result).increment(1);
        answer
    }

    fn sources(&self) -> Option<Arc<Sources>> {
        let versions = [RESOLV_CONF, HOSTS].map(|name| {
            let file = fs::metadata(self.settings.system.folder.join(name)).ok()?;
            Some((file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
        });
        let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        opened.take_if(|opened| opened.versions != versions);
        let opened = opened.get_or_insert_with(|| {
            let sources = self.open().inspect_err(|error| warn!(%error, "The DNS cannot be used"));
            Opened { versions, sources: sources.ok().map(Arc::new) }
        });
        opened.sources.clone()
    }

    fn open(&self) -> Result<Sources, NetError> {
        let empty = || (ResolverConfig::from_parts(None, Vec::new(), Vec::new()), ResolverOpts::default());
        let (config, mut options) = self.resolv_conf().unwrap_or_else(empty);
        let port = self.settings.system.port;
        let of_system = config.name_servers().iter().map(|server| SocketAddr::new(server.ip, port));
        let servers = of_system.chain(self.settings.name_servers.iter().copied()).map(name_server).collect();
        let mut search_list: Vec<_> = config.domain().into_iter().chain(config.search()).cloned().collect();
        search_list.dedup();
        let ndots = options.ndots;

        options.timeout = self.settings.timeout;
        options.attempts = 2;
        options.cache_size = self.settings.cached;
        options.use_hosts_file = ResolveHosts::Never;
        let config = ResolverConfig::from_parts(None, Vec::new(), servers);
        let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
        let resolver = builder.with_options(options).build()?;

        let mut hosts = Hosts::default();
        let file = fs::File::open(self.settings.system.folder.join(HOSTS));
        if let Err(error) = file.and_then(|file| hosts.read_hosts_conf(file)) {
            debug!(%error, "The hosts file cannot be read");
        }
        Ok(Sources { resolver, hosts, search_list, ndots, query_timeout: self.settings.timeout * 2 })
    }

    /// Returns `None` if the settings have name servers, or the system has none.
    fn resolv_conf(&self) -> Option<(ResolverConfig, ResolverOpts)> {
        if !self.settings.name_servers.is_empty() {
            return None;
        }
        let text = fs::read(self.settings.system.folder.join(RESOLV_CONF));
        let parsed = text.map_err(NetError::from).and_then(parse_resolv_conf);
        let log = |error: &NetError| {
            warn!(%error, "The system has no name server, so only names in its hosts file are found: set `dispatcher.dns`");
        };
        parsed.inspect_err(log).ok()
    }
}

impl Default for SystemDns {
    fn default() -> SystemDns {
        SystemDns { folder: "/etc".into(), port: 53 }
    }
}

impl Sources {
    /// Returns the records of the first name that has some. Returns `None` only if the query for every name was answered.
    async fn search(&self, question: &DnsQuestion) -> Result<Option<Answer>, NetError> {
        let (DnsQuestion::Naptr(name) | DnsQuestion::Srv(name) | DnsQuestion::Addresses(name)) = question;
        let written = name.as_str().into_name()?;
        let names = self.absolute_names(written.clone());
        if matches!(question, DnsQuestion::Addresses(_))
            && let Some(answer) = names.iter().find_map(|name| self.in_hosts_file(name))
        {
            return Ok(Some(answer));
        }
        let mut result = Ok(None);
        // Ask for all names at once. Otherwise each domain of the search list would add its time-out.
        let mut answers = FuturesOrdered::new();
        for tried in names {
            let is_as_written = tried.num_labels() == written.num_labels();
            answers.push_back(async move { (is_as_written, self.answer(question, tried).await) });
        }
        while let Some((is_as_written, answer)) = answers.next().await {
            match answer {
                Ok(Some(answer)) => return Ok(Some(answer)),
                Ok(None) => {}
                // A later name, such as one under a wildcard, would lead to another server.
                Err(error) if is_as_written => return Err(error),
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Returns the names to try, in their order.
    fn absolute_names(&self, mut name: Name) -> Vec<Name> {
        if name.is_fqdn() {
            return vec![name];
        }
        let with_domain = |domain| name.clone().append_domain(domain).ok();
        let mut names: Vec<_> = self.search_list.iter().filter_map(with_domain).collect();
        let is_first = usize::from(name.num_labels()) > self.ndots || name.is_localhost();
        name.set_fqdn(true);
        names.insert(if is_first { 0 } else { names.len() }, name);
        names
    }

    fn in_hosts_file(&self, name: &Name) -> Option<Answer> {
        let queries = [RecordType::A, RecordType::AAAA].map(|kind| Query::query(name.clone(), kind));
        let found: Vec<_> = queries.iter().filter_map(|query| self.hosts.lookup_static_host(query)).collect();
        // The file may change at any time, so the caller asks again as soon as it may.
        (!found.is_empty()).then(|| (addresses(&found), Some(Instant::now())))
    }

    async fn answer(&self, question: &DnsQuestion, name: Name) -> Result<Option<Answer>, NetError> {
        Ok(match question {
            DnsQuestion::Naptr(_) => self.query(name, RecordType::NAPTR).await?.map(|lookup| {
                let records = lookup.answers().iter().filter_map(naptr).collect();
                (DnsRecords::Naptr(records), Some(lookup.valid_until()))
            }),
            DnsQuestion::Srv(_) => self.query(name, RecordType::SRV).await?.map(|lookup| {
                let records = lookup.answers().iter().filter_map(srv).collect();
                (DnsRecords::Srv(records), Some(lookup.valid_until()))
            }),
            DnsQuestion::Addresses(_) => {
                let (ipv4, ipv6) =
                    join(self.query(name.clone(), RecordType::A), self.query(name, RecordType::AAAA)).await;
                // Most listeners have only IPv4, so the IPv6 addresses must not replace the last complete answer.
                let ipv4 = ipv4?;
                // Some name servers fail at every query for AAAA (RFC 4074 section 4).
                let ipv6 = if ipv4.is_some() { ipv6.unwrap_or(None) } else { ipv6? };
                let found: Vec<_> = ipv4.into_iter().chain(ipv6).collect();
                let valid_until = found.iter().map(Lookup::valid_until).min();
                (!found.is_empty()).then(|| (addresses(&found), valid_until))
            }
        })
    }

    /// Returns `None` if the name does not exist, or has no such records.
    async fn query(&self, name: Name, kind: RecordType) -> Result<Option<Lookup>, NetError> {
        let lookup = tokio::time::timeout(self.query_timeout, self.resolver.lookup(name, kind));
        match lookup.await.unwrap_or(Err(NetError::Timeout)) {
            Ok(lookup) => Ok(Some(lookup).filter(|lookup| !lookup.answers().is_empty())),
            Err(error) if error.is_no_records_found() => Ok(None),
            Err(error) => Err(error),
        }
    }
}

fn addresses(found: &[Lookup]) -> DnsRecords {
    let records = found.iter().flat_map(Lookup::answers);
    DnsRecords::Addresses(records.filter_map(|record| record.data.ip_addr()).collect())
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
