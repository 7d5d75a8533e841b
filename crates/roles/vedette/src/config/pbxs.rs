//! `[[manager.pbxs]]` and the `pbx_networks` of tenants.

use std::collections::BTreeMap;

use anyhow::Context;
use pbx::{Pbxs, Resolver};
use tls::{ExternalTls, ExternalTlsFiles};

use super::{Problems, Settings, networks};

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
        let tls =
            ExternalTls::for_pbx("ami", ExternalTlsFiles { ca: self.manager.ami_ca.clone(), own: None });
        let tls = match self.manager.ami_ca {
            Some(_) => problems.take(tls.map(Some).context("`manager.ami_ca`"), None),
            None => tls.ok(),
        };
        let dns = self.limits.dispatcher.dns(&self.dispatcher.dns);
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
