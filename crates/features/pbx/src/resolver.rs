//! Finds the addresses of a SIP server (RFC 3263) that pass a guard.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use connectors::guard::Guard;
use futures_util::future::BoxFuture;
use proxy::upstream::locate::{Destination, Search};
use proxy::upstream::servers::ServerList;
use sip::Transport;
use sip::remote::RemoteServer;

/// The default resolves no names.
#[derive(Clone, Default)]
pub struct Resolver(Option<Arc<dyn Locate>>);

/// Performs the DNS queries of a [`Search`].
pub trait Locate: Send + Sync + 'static {
    /// The error is why the DNS cannot be used at all.
    fn locate<'a>(
        &'a self,
        destination: &'a Destination,
        transports: &'a [Transport],
    ) -> BoxFuture<'a, Result<DnsAnswer, String>>;
}

#[derive(Debug, Default)]
pub struct DnsAnswer {
    pub servers: ServerList,
    /// Every query was answered, possibly without records.
    pub is_complete: bool,
    pub valid_for: Option<Duration>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Resolved {
    /// Best first.
    pub servers: Vec<RemoteServer>,
    /// Why there is no server. With a guard it does not tell whether a private host exists.
    pub problem: Option<String>,
}

const TRANSPORTS: [Transport; 3] = [Transport::Udp, Transport::Tcp, Transport::Tls];
/// The shortest and the longest time for which an answer is used.
const VALID: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(300));

impl Resolver {
    pub fn new(dns: impl Locate) -> Resolver {
        Resolver(Some(Arc::new(dns)))
    }

    /// Looks a destination up once.
    pub async fn resolve(&self, destination: &Destination, guard: Option<&Guard>) -> Resolved {
        resolved(destination, &self.ask(destination).await, guard)
    }

    /// Passes the first result and each different one to `changed`. The servers stay while DNS queries fail. Returns only if the
    /// destination is an address.
    pub async fn follow(
        &self,
        destination: &Destination,
        guard: Option<&Guard>,
        mut changed: impl FnMut(Resolved),
    ) {
        let mut known: Option<Resolved> = None;
        loop {
            let answer = self.ask(destination).await;
            let complete = answer.as_ref().ok().filter(|answer| answer.is_complete);
            let found = resolved(destination, &answer, guard);
            // Name servers rotate their records.
            let is_same = |known: &Resolved| {
                known.problem == found.problem
                    && known.servers.len() == found.servers.len()
                    && known.servers.iter().all(|one| found.servers.contains(one))
            };
            if known
                .as_ref()
                .is_none_or(|known| !is_same(known) && (complete.is_some() || known.servers.is_empty()))
            {
                changed(known.insert(found).clone());
            }
            if destination.is_literal() {
                return;
            }
            let valid_for =
                complete.filter(|answer| !answer.servers.is_empty()).and_then(|answer| answer.valid_for);
            tokio::time::sleep(valid_for.unwrap_or_default().clamp(VALID.0, VALID.1)).await;
        }
    }

    async fn ask(&self, destination: &Destination) -> Result<DnsAnswer, String> {
        if destination.is_literal() {
            return Ok(DnsAnswer {
                servers: Search::new(destination, &TRANSPORTS).found(),
                is_complete: true,
                valid_for: None,
            });
        }
        self.0.as_ref().ok_or("no name server is configured")?.locate(destination, &TRANSPORTS).await
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resolver")
    }
}

fn resolved(
    destination: &Destination,
    answer: &Result<DnsAnswer, String>,
    guard: Option<&Guard>,
) -> Resolved {
    let host = destination.domain();
    let targets = answer.iter().flat_map(|answer| answer.servers.targets(0));
    let permitted =
        targets.filter(|target| guard.is_none_or(|guard| guard.check_address(target.address.ip()).is_ok()));
    let servers: Vec<_> = permitted
        .map(|target| RemoteServer {
            transport: target.transport,
            address: target.address,
            host: host.clone(),
        })
        .collect();
    let problem = servers.is_empty().then(|| match answer {
        _ if guard.is_some() => {
            format!("{host} has no address that is public or in `pbx_networks` of the tenant")
        }
        Ok(answer) if answer.is_complete => format!("{host} has no address in the DNS"),
        Ok(_) => format!("the DNS does not answer for {host}"),
        Err(reason) => reason.clone(),
    });
    Resolved { servers, problem }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use proxy::upstream::servers::{Server, Service};

    use super::*;

    /// Gives its answers in turn; `None` is a failed query.
    struct Zone(Mutex<Vec<Option<&'static str>>>);

    impl Locate for Zone {
        fn locate<'a>(
            &'a self,
            _: &'a Destination,
            _: &'a [Transport],
        ) -> BoxFuture<'a, Result<DnsAnswer, String>> {
            let mut answers = self.0.lock().unwrap();
            let answer = if answers.is_empty() { None } else { answers.remove(0) };
            let addresses =
                answer.iter().flat_map(|all| all.split(' ')).map(|ip| format!("{ip}:5060").parse().unwrap());
            let service =
                Service { transport: Transport::Udp, servers: vec![Server::only(addresses.collect())] };
            let answer = DnsAnswer {
                servers: ServerList::new(vec![service]),
                is_complete: answer.is_some(),
                valid_for: None,
            };
            Box::pin(async { Ok(answer) })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn every_answer_passes_the_guard_and_a_failed_query_changes_nothing() {
        let answers = [
            Some("10.9.0.1 10.1.0.1 10.1.0.2"),
            Some("10.1.0.2 10.1.0.1"),
            None,
            Some("10.9.0.1"),
            Some("10.1.0.3"),
        ];
        let resolver = Resolver::new(Zone(Mutex::new(answers.into())));
        let (destination, mut results) = (Destination::parse("pbx.test").unwrap(), Vec::new());
        let guard = Guard::for_tenants().permitting(vec!["10.1.0.0/16".parse().unwrap()]);

        let following = resolver.follow(&destination, Some(&guard), |found| results.push(found));
        tokio::time::timeout(Duration::from_secs(100), following).await.unwrap_err();

        let addresses = |found: &Resolved| {
            found.servers.iter().map(|one| one.address.ip().to_string()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(results.iter().map(addresses).collect::<Vec<_>>(), ["10.1.0.1 10.1.0.2", "", "10.1.0.3"]);
        assert!(results[1].problem.as_ref().is_some_and(|problem| !problem.contains("10.9")));
    }
}
