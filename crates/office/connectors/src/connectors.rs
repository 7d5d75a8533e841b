//! All connectors of a process, which share a client.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use ipnet::IpNet;
use tls::{BadFiles, ExternalTls};

use crate::connector::Connector;
use crate::guard::{Guard, GuardedClient, ProxyRules, SystemLookup};
use crate::settings::{BadSettings, ConnectorSettings};
use crate::stored::{BadRequest, StoredConnector};

/// Clones share their connections. Run [`Connectors::keep_fresh`] as long as they are used.
#[derive(Clone, Debug, Default)]
pub struct Connectors {
    all: Vec<(ConnectorSettings, Connector)>,
    /// `None` if this system trusts no CA.
    clients: Option<Clients>,
}

/// How connectors and calendars reach their servers.
#[derive(Clone, Debug, Default)]
pub struct NetworkAccess {
    /// Networks that are not public and to which the connectors of operators may connect.
    pub connector_networks: Vec<IpNet>,
    /// Networks that are not public and have calendars of users.
    pub calendar_networks: Vec<IpNet>,
    /// Networks that are not public and have OpenID providers of tenants.
    pub issuer_networks: Vec<IpNet>,
    /// A PEM file of CAs that are trusted beside the system's.
    pub ca: Option<PathBuf>,
    pub proxy: Option<ProxyRules>,
}

#[derive(Clone, Debug)]
struct Clients {
    /// For connectors of operators, who have permitted some inner networks for them.
    operators: GuardedClient,
    tenants: GuardedClient,
    /// Reads the calendars of users.
    calendars: GuardedClient,
    issuers: GuardedClient,
    tls: Arc<ExternalTls>,
}

#[derive(Debug, thiserror::Error)]
pub enum BadConnectors {
    #[error(transparent)]
    Settings(#[from] BadSettings),
    #[error("two connectors have the name {0:?}; give each its own")]
    SameName(String),
    #[error(transparent)]
    Tls(#[from] BadFiles),
    #[error("this system trusts no CA; name one in `manager.connector_ca`")]
    NoCa,
    #[error(transparent)]
    Stored(#[from] BadRequest),
}

impl Connectors {
    pub fn new(
        settings: Vec<ConnectorSettings>,
        network: NetworkAccess,
    ) -> Result<Connectors, BadConnectors> {
        let NetworkAccess { connector_networks, calendar_networks, issuer_networks, ca, proxy } = network;
        let mut names = BTreeSet::new();
        if let Some(twice) = settings.iter().find(|one| !names.insert(one.name.as_str())) {
            return Err(BadConnectors::SameName(twice.name.clone()));
        }
        let has_ca = ca.is_some();
        let tls = match ExternalTls::adding_to_system("connectors", ca) {
            // A system without CAs can run everything else.
            Err(_) if settings.is_empty() && !has_ca => return Ok(Connectors::default()),
            tls => tls?,
        };
        let client = |guard| GuardedClient::new(tls.clone(), guard, SystemLookup, proxy.clone());
        let operators = client(Guard::new(connector_networks));
        let made = settings.into_iter().map(|one| Ok((one.clone(), Connector::new(one, operators.clone())?)));
        let all = made.collect::<Result<_, BadSettings>>()?;
        let tenants = client(Guard::for_tenants());
        let calendars = client(Guard::for_tenants().permitting(calendar_networks));
        let issuers = client(Guard::for_tenants().permitting(issuer_networks));
        Ok(Connectors { all, clients: Some(Clients { operators, tenants, calendars, issuers, tls }) })
    }

    /// Returns the connectors of the settings file.
    pub fn iter(&self) -> impl Iterator<Item = (&ConnectorSettings, &Connector)> {
        self.all.iter().map(|(settings, connector)| (settings, connector))
    }

    /// Returns a connector that came through the API. That of a tenant connects to public addresses only: an operator permits inner
    /// networks for connectors whose URL the operator knows.
    pub fn stored(&self, stored: &StoredConnector) -> Result<Connector, BadConnectors> {
        let clients = self.clients.as_ref().ok_or(BadConnectors::NoCa)?;
        Ok(match stored.by_operator() {
            true => Connector::new(stored.settings()?, clients.operators.clone())?,
            false => Connector::new(stored.settings()?, clients.tenants.clone())?.of_tenant(),
        })
    }

    /// Returns the client for the calendars of users; `None` if this system trusts no CA.
    pub fn calendars(&self) -> Option<&GuardedClient> {
        self.clients.as_ref().map(|clients| &clients.calendars)
    }

    /// Returns the client for the OpenID providers of tenants; `None` if this system trusts no CA.
    pub fn issuers(&self) -> Option<&GuardedClient> {
        self.clients.as_ref().map(|clients| &clients.issuers)
    }

    /// Reloads the certificates when they change. Never returns if there are connectors.
    pub async fn keep_fresh(self) {
        if let Some(clients) = self.clients {
            clients.tls.keep_fresh().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::stored::Author;

    #[test]
    fn metrics_name_the_connectors_of_operators_and_not_those_of_tenants() {
        let connectors = Connectors::new(Vec::new(), NetworkAccess::default()).unwrap();
        let sent = br#"{"kind": "http", "url": "https://a.test"}"#;
        let domains = ["acme.test".to_owned()];
        for (author, label) in [(Author::Operator, "acme-crm"), (Author::Tenant(&domains), "(tenants)")] {
            let stored = StoredConnector::new("acme-crm", sent, None, author).unwrap();

            assert_eq!(connectors.stored(&stored).unwrap().label(), label);
        }
    }

    #[test]
    fn each_connector_has_its_own_name() {
        let one = "name = \"a\"\nkind = \"webhook\"\nurl = \"https://a.test\"\nsecret = \"\"";
        let settings: ConnectorSettings = toml::from_str(one).unwrap();

        let error = Connectors::new(vec![settings.clone(), settings], NetworkAccess::default()).unwrap_err();

        assert_matches!(error, BadConnectors::SameName(name) if name == "a");
    }
}
