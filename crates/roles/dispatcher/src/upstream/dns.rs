//! Answers the DNS queries of a [`Search`] with hickory. No other file uses hickory.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, LookupIpStrategy, NameServerConfig, ResolverConfig};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{RData, Record, RecordType};
use metrics::counter;
use proxy::upstream::locate::{Destination, DnsQuestion, DnsRecords, Naptr, Search, Srv};
use proxy::upstream::servers::ServerList;
use sip::Transport;
use tracing::debug;

use crate::config::SocketLimits;
use crate::metrics::LOOKUPS;

pub struct Dns {
    resolver: TokioResolver,
    parallel: usize,
}

/// The servers of a destination.
#[derive(Debug)]
pub struct Located {
    pub found: ServerList,
    /// Whether every query was answered, possibly without records.
    pub complete: bool,
    /// Time for which the answer is valid; `None` without any query.
    pub good_for: Option<Duration>,
}

#[derive(Debug, thiserror::Error)]
#[error("cannot use the DNS: {0}")]
pub struct NoDns(String);

/// The answers that the last search used.
pub type DnsAnswers = BTreeMap<DnsQuestion, DnsRecords>;

/// The records and the end of their validity.
type Answer = (DnsRecords, Option<Instant>);

impl Dns {
    /// Uses these DNS servers, or those of the system if there are none.
    pub fn new(servers: &[SocketAddr], limits: &SocketLimits) -> Result<Dns, NoDns> {
        let failed = |error: NetError| NoDns(error.to_string());
        let mut builder = if servers.is_empty() {
            TokioResolver::builder_tokio().map_err(failed)?
        } else {
            let servers = servers.iter().copied().map(name_server).collect();
            let config = ResolverConfig::from_parts(None, Vec::new(), servers);
            TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
        };
        let options = builder.options_mut();
        options.timeout = limits.lookup;
        options.attempts = 2;
        options.cache_size = limits.lookups_remembered;
        options.ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
        Ok(Dns { resolver: builder.build().map_err(failed)?, parallel: limits.lookups.max(1) })
    }

    /// Performs all queries of a search.
    pub async fn locate(&self, destination: &Destination, transports: &[Transport]) -> Located {
        self.locate_again(destination, transports, &mut DnsAnswers::default()).await
    }

    /// As [`Dns::locate`]. A query that fails keeps its answer of the last search, or else counts as having no records:
    /// some name servers fail every NAPTR query, and a short failure must not move requests from TLS to UDP.
    pub async fn locate_again(
        &self,
        destination: &Destination,
        transports: &[Transport],
        answers: &mut DnsAnswers,
    ) -> Located {
        let mut earlier = std::mem::take(answers);
        let mut search = Search::new(destination, transports);
        let (mut complete, mut good_until) = (true, None::<Instant>);
        loop {
            let wanted = search.wanted();
            if wanted.is_empty() {
                let good_for = good_until.map(|until| until.saturating_duration_since(Instant::now()));
                return Located { found: search.found(), complete, good_for };
            }
            let asked = stream::iter(wanted).map(|question| async {
                let answer = self.ask(&question).await;
                (question, answer)
            });
            for (question, answer) in asked.buffer_unordered(self.parallel).collect::<Vec<_>>().await {
                complete &= answer.is_ok();
                let (records, until) = answer.unwrap_or_else(|()| {
                    (earlier.remove(&question).unwrap_or_else(|| nothing(&question)), None)
                });
                answers.insert(question.clone(), records.clone());
                good_until = [good_until, until].into_iter().flatten().min();
                search.answer(question, records);
            }
        }
    }

    async fn ask(&self, question: &DnsQuestion) -> Result<Answer, ()> {
        let answer = match question {
            DnsQuestion::Naptr(name) => {
                self.resolver.lookup(name.as_str(), RecordType::NAPTR).await.map(|lookup| {
                    let records = lookup.answers().iter().filter_map(naptr).collect();
                    (DnsRecords::Naptr(records), Some(lookup.valid_until()))
                })
            }
            DnsQuestion::Srv(name) => {
                self.resolver.lookup(name.as_str(), RecordType::SRV).await.map(|lookup| {
                    let records = lookup.answers().iter().filter_map(srv).collect();
                    (DnsRecords::Srv(records), Some(lookup.valid_until()))
                })
            }
            DnsQuestion::Addresses(name) => self.resolver.lookup_ip(name.as_str()).await.map(|lookup| {
                let records = lookup.iter().collect();
                (DnsRecords::Addresses(records), Some(lookup.valid_until()))
            }),
        };
        let (result, answer) = match answer {
            Ok(answer) => ("found", Ok(answer)),
            Err(error) if error.is_no_records_found() => ("nothing", Ok((nothing(question), None))),
            Err(error) => {
                debug!(?question, %error, "A DNS query failed");
                ("failed", Err(()))
            }
        };
        counter!(LOOKUPS, "result" => result).increment(1);
        answer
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

fn nothing(question: &DnsQuestion) -> DnsRecords {
    match question {
        DnsQuestion::Naptr(_) => DnsRecords::Naptr(Vec::new()),
        DnsQuestion::Srv(_) => DnsRecords::Srv(Vec::new()),
        DnsQuestion::Addresses(_) => DnsRecords::Addresses(Vec::new()),
    }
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
