//! Which connections of the guarded client pass through a forward proxy.
//!
//! A proxy reaches inner servers too, so it gets the address that the guard has checked, and not the name. The exception is a name
//! that the operator has listed.

use std::net::IpAddr;

use http_client::{BadProxy, HttpProxy};
use ipnet::IpNet;

use super::Host;

#[derive(Clone, Debug)]
pub struct ProxyRules {
    pub(super) proxy: HttpProxy,
    direct_names: Vec<Name>,
    direct_networks: Vec<IpNet>,
    /// The names that the proxy looks up.
    trusted_names: Vec<Name>,
}

#[derive(Clone, Debug)]
struct Name {
    /// In lower case, without a dot at either end.
    domain: String,
    has_subdomains: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadProxyRules {
    #[error("`manager.connector_proxy`: {0}")]
    Url(#[from] BadProxy),
    #[error(
        "`manager.connector_no_proxy`: {0:?} is no domain, address or network; write it like corp.example or 10.0.0.0/8, without a port"
    )]
    Direct(String),
    #[error(
        "`manager.connector_proxy_names`: {0:?} is no host name; write it like graph.microsoft.com, or .slack.com with all subdomains"
    )]
    Trusted(String),
}

impl ProxyRules {
    /// `direct` are domains, addresses and networks that are reached without the proxy, as in the variable NO_PROXY. `trusted` are
    /// names whose addresses are not checked, because the proxy looks them up.
    pub fn new(url: &str, direct: &[String], trusted: &[String]) -> Result<ProxyRules, BadProxyRules> {
        let (mut direct_names, mut direct_networks) = (Vec::new(), Vec::new());
        for entry in entries(direct) {
            let address = || entry.trim_matches(['[', ']']).parse::<IpAddr>().map(IpNet::from);
            match (entry.parse().or_else(|_| address()), Name::parse(entry)) {
                (Ok(network), _) => direct_networks.push(network),
                (_, Some(name)) => direct_names.push(Name { has_subdomains: true, ..name }),
                _ => return Err(BadProxyRules::Direct(entry.to_owned())),
            }
        }
        let name = |entry| Name::parse(entry).ok_or_else(|| BadProxyRules::Trusted(entry.to_owned()));
        let trusted_names = entries(trusted).map(name).collect::<Result<_, _>>()?;
        Ok(ProxyRules { proxy: HttpProxy::parse(url)?, direct_names, direct_networks, trusted_names })
    }

    /// Returns whether the proxy gets this name instead of a checked address.
    pub(super) fn passes_name(&self, host: &str) -> bool {
        matches(&self.trusted_names, host) && !matches(&self.direct_names, host)
    }

    /// Returns whether this address of `host` is reached through the proxy.
    pub(super) fn passes_address(&self, host: &str, address: IpAddr) -> bool {
        let address = address.to_canonical();
        !matches(&self.direct_names, host)
            && !self.direct_networks.iter().any(|direct| direct.contains(&address))
    }
}

impl Name {
    fn parse(text: &str) -> Option<Name> {
        let parent = text.strip_prefix("*.").or_else(|| text.strip_prefix('.'));
        let domain = super::normalized(parent.unwrap_or(text));
        let is_name = matches!(Host::of(&domain), Ok(Host::Name(_)));
        is_name.then_some(Name { domain, has_subdomains: parent.is_some() })
    }
}

/// An entry may be a whole value of NO_PROXY.
fn entries(list: &[String]) -> impl Iterator<Item = &str> {
    list.iter().flat_map(|text| text.split([',', ' '])).filter(|entry| !entry.is_empty())
}

fn matches(names: &[Name], host: &str) -> bool {
    let host = super::normalized(host);
    names.iter().any(|name| {
        let before = host.strip_suffix(&name.domain);
        before.is_some_and(|before| before.is_empty() || name.has_subdomains && before.ends_with('.'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(direct: &str, trusted: &str) -> Result<ProxyRules, BadProxyRules> {
        ProxyRules::new("proxy.test:3128", &[direct.to_owned()], &[trusted.to_owned()])
    }

    #[test]
    fn listed_domains_and_networks_are_reached_directly() {
        let rules = rules("Corp.test, *.lab.test,10.0.0.0/8,[fd00::1]", "").unwrap();

        for (host, address, expected) in [
            ("corp.test", "1.1.1.1", false),
            ("crm.CORP.test.", "1.1.1.1", false),
            ("a.lab.test", "1.1.1.1", false),
            ("a.test", "::ffff:10.1.1.1", false),
            ("a.test", "fd00::1", false),
            ("notcorp.test", "1.1.1.1", true),
        ] {
            assert_eq!(rules.passes_address(host, address.parse().unwrap()), expected, "{host} {address}");
        }
    }

    #[test]
    fn the_proxy_looks_up_only_the_names_that_the_operator_lists() {
        let rules = rules("inner.chat.test", "graph.test .chat.test").unwrap();

        for listed in ["graph.test", "GRAPH.test.", "chat.test", "hooks.chat.test"] {
            assert!(rules.passes_name(listed), "{listed}");
        }
        for other in ["a.graph.test", "graph.test.other.test", "mychat.test", "inner.chat.test"] {
            assert!(!rules.passes_name(other), "{other}");
        }
    }

    #[test]
    fn an_entry_that_would_match_nothing_or_everything_is_refused() {
        for entry in ["*", ".", "crm.test:8080", "https://crm.test", "10.0.0.0/33", "10.*"] {
            assert_eq!(rules(entry, "").err(), Some(BadProxyRules::Direct(entry.into())));
        }
        for entry in ["*", "*.", "10.0.0.1", "10.0.0.0/8"] {
            assert_eq!(rules("", entry).err(), Some(BadProxyRules::Trusted(entry.into())));
        }
    }
}
