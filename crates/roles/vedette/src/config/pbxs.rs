//! `[[manager.pbxs]]` and the `pbx_networks` of tenants.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::OnceLock;

use anyhow::Context;
use dispatcher::upstream::dns::Dns;
use pbx::{DnsAnswer, Locate, Pbxs, Resolver};
use proxy::upstream::locate::Destination;
use sip::Transport;
use tls::{ExternalTls, ExternalTlsFiles};

use super::{Problems, Settings, networks};

/// The dispatcher's DNS client with its settings. It is opened at the first name, because a system without name servers can run
/// everything else.
struct NameServers {
    servers: Vec<SocketAddr>,
    limits: dispatcher::SocketLimits,
    dns: OnceLock<Dns>,
}

impl Settings {
    pub(super) fn pbxs(&self, problems: &mut Problems) -> Pbxs {
        let mut domains: BTreeMap<_, _> =
            self.domains.iter().map(|domain| (domain.clone(), Vec::new())).collect();
        for tenant in &self.tenants {
            let granted = problems.take(networks("tenants.pbx_networks", &tenant.pbx_networks), Vec::new());
            for domain in &tenant.domains {
                domains.entry(domain.clone()).and_modify(|networks| networks.extend(&granted));
            }
        }
        // Tenants name PBXs, so these get no client certificate.
        let tls = ExternalTls::new("ami", ExternalTlsFiles { ca: self.manager.ami_ca.clone(), own: None });
        let tls = match self.manager.ami_ca {
            Some(_) => problems.take(tls.map(Some).context("`manager.ami_ca`"), None),
            None => tls.ok(),
        };
        let dns = NameServers {
            servers: self.dispatcher.dns.clone(),
            limits: self.limits.dispatcher,
            dns: OnceLock::new(),
        };
        let mut pbxs = Pbxs::new(domains, self.limits.pbx, Resolver::new(dns), tls);
        for (number, pbx) in (1..).zip(&self.manager.pbxs) {
            problems.take(
                pbxs.add(pbx.clone()).with_context(|| format!("number {number} of `manager.pbxs`")),
                (),
            );
        }
        pbxs
    }
}

impl Locate for NameServers {
    fn locate<'a>(
        &'a self,
        destination: &'a Destination,
        transports: &'a [Transport],
    ) -> Pin<Box<dyn Future<Output = Result<DnsAnswer, String>> + Send + 'a>> {
        Box::pin(async move {
            let dns = match self.dns.get() {
                Some(dns) => dns,
                None => {
                    let dns = Dns::new(&self.servers, &self.limits).map_err(|error| error.to_string())?;
                    self.dns.get_or_init(|| dns)
                }
            };
            let located = dns.locate(destination, transports).await;
            Ok(DnsAnswer {
                servers: located.found,
                is_complete: located.complete,
                valid_for: located.good_for,
            })
        })
    }
}
