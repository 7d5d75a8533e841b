//! The servers of a PBX that the DNS names and that pass a guard.

use connectors::guard::Guard;
use dns::{Dns, FoundServers, TRANSPORTS};
use proxy::upstream::locate::Destination;
use sip::remote::RemoteServer;

/// The default resolves no names.
#[derive(Clone, Debug, Default)]
pub struct Resolver(Dns);

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Resolved {
    /// Best first.
    pub servers: Vec<RemoteServer>,
    /// Why there is no server. With a guard it does not tell whether a private host exists.
    pub problem: Option<String>,
}

impl Resolver {
    pub fn new(dns: Dns) -> Resolver {
        Resolver(dns)
    }

    /// Looks a destination up once.
    pub async fn resolve(&self, destination: &Destination, guard: Option<&Guard>) -> Resolved {
        resolved(destination, &self.0.locate(destination, TRANSPORTS).await, guard)
    }

    /// Passes the first result and each different result to `changed`. The servers stay while DNS queries fail. Returns only if the
    /// destination is an address.
    pub async fn follow(
        &self,
        destination: &Destination,
        guard: Option<&Guard>,
        mut changed: impl FnMut(Resolved),
    ) {
        let mut known = None;
        let check = |found: &FoundServers| {
            let permitted = resolved(destination, found, guard);
            if known.as_ref() != Some(&permitted) {
                known = Some(permitted.clone());
                changed(permitted);
            }
        };
        self.0.follow(destination, TRANSPORTS, check).await;
    }
}

fn resolved(destination: &Destination, found: &FoundServers, guard: Option<&Guard>) -> Resolved {
    let host = destination.domain();
    let mut servers = found.remote_servers(destination);
    if let Some(guard) = guard {
        servers.retain(|server| guard.check_address(server.address.ip()).is_ok());
    }
    let problem = servers.is_empty().then(|| match guard {
        Some(_) => format!("{host} has no address that is public or in `pbx_networks` of the tenant"),
        None => found.why_empty(destination),
    });
    Resolved { servers, problem }
}

#[cfg(test)]
mod tests {
    use proxy::upstream::servers::{Server, ServerList, Service};
    use sip::Transport;

    use super::*;

    #[test]
    fn every_address_passes_the_guard_and_the_problem_names_no_private_address() {
        let guard = Guard::for_tenants().permitting(vec!["10.1.0.0/16".parse().unwrap()]);
        let check = |addresses: &[&str]| {
            let server = Server::only(addresses.iter().map(|address| address.parse().unwrap()).collect());
            let servers = ServerList::new(vec![Service { transport: Transport::Udp, servers: vec![server] }]);
            resolved(
                &Destination::parse("pbx.test").unwrap(),
                &FoundServers { servers, is_complete: true },
                Some(&guard),
            )
        };

        let mixed = check(&["10.9.0.1:5060", "10.1.0.1:5060"]);
        let forbidden = check(&["10.9.0.1:5060"]);

        let addresses: Vec<_> = mixed.servers.iter().map(|server| server.address.to_string()).collect();
        assert_eq!(addresses, ["10.1.0.1:5060"]);
        assert!(forbidden.problem.is_some());
        assert_eq!(forbidden, check(&[]));
    }
}
