//! What all PBXs of a process share: those of the settings file, the limits, the networks of tenants, DNS and TLS.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use connectors::ConnectorSecret;
use connectors::guard::Guard;
use ipnet::IpNet;
use tls::ExternalTls;

use crate::checked::CheckedPbx;
use crate::resolver::Resolver;
use crate::settings::PbxSettings;
use crate::stored::StoredPbx;
use crate::values::{BadPbx, PbxLimits, invalid};

#[derive(Clone, Default)]
pub struct Pbxs {
    /// The served domains, each with the private networks that its tenant may use.
    domains: Arc<BTreeMap<String, Vec<IpNet>>>,
    in_file: BTreeMap<String, Arc<CheckedPbx>>,
    pub limits: PbxLimits,
    pub resolver: Resolver,
    /// For AMI; `None` if this system trusts no CA.
    pub tls: Option<Arc<ExternalTls>>,
}

impl Pbxs {
    pub fn new(
        domains: BTreeMap<String, Vec<IpNet>>,
        limits: PbxLimits,
        resolver: Resolver,
        tls: Option<Arc<ExternalTls>>,
    ) -> Pbxs {
        Pbxs { domains: Arc::new(domains), in_file: BTreeMap::new(), limits, resolver, tls }
    }

    /// Returns what a connection needs, so that each link does not keep a copy of all entries.
    pub(crate) fn without_entries(&self) -> Pbxs {
        Pbxs { in_file: BTreeMap::new(), ..self.clone() }
    }

    /// Adds a PBX of the settings file, and reads its password files.
    pub fn add(&mut self, mut settings: PbxSettings) -> Result<(), BadPbx> {
        read_password("password", &mut settings.password, &settings.password_file)?;
        if let Some(ami) = &mut settings.ami {
            read_password("ami.password", &mut ami.password, &ami.password_file)?;
        }
        if let Some(socket) = &mut settings.event_socket {
            read_password("event_socket.password", &mut socket.password, &socket.password_file)?;
        }
        self.networks(&settings.domain)?;
        let pbx = CheckedPbx::new(settings, None, &self.limits)?;
        pbx.check_domains(self.in_file.values().map(|other| &other.settings))?;
        match self.in_file.insert(pbx.settings.domain.clone(), Arc::new(pbx)) {
            Some(_) => Err(invalid("domain", "has another PBX already; a domain has one")),
            None => Ok(()),
        }
    }

    /// Returns these settings with the domains, networks and entries of `newer`. An unchanged entry keeps its pointer, by which its
    /// connections and subscriptions go on.
    pub fn reloaded(&self, newer: &Pbxs) -> Pbxs {
        let mut in_file = newer.in_file.clone();
        for (domain, pbx) in &mut in_file {
            if let Some(running) = self.in_file.get(domain).filter(|running| running.settings == pbx.settings)
            {
                *pbx = running.clone();
            }
        }
        Pbxs { domains: newer.domains.clone(), in_file, ..self.without_entries() }
    }

    /// Returns whether the tenant of a domain may use the same networks under both settings.
    pub fn has_same_networks(&self, other: &Pbxs, domain: &str) -> bool {
        self.networks(domain).unwrap_or_default() == other.networks(domain).unwrap_or_default()
    }

    /// Returns the PBXs of the settings file, by domain.
    pub fn in_file(&self) -> &BTreeMap<String, Arc<CheckedPbx>> {
        &self.in_file
    }

    /// Checks a PBX that came through the API.
    pub fn check(&self, stored: &StoredPbx) -> Result<CheckedPbx, BadPbx> {
        let settings = stored.settings();
        // The settings do not have the domains of the directory.
        let networks = self.networks(&settings.domain).unwrap_or_default();
        let guard = (!stored.by_operator()).then(|| Guard::for_tenants().permitting(networks.to_vec()));
        CheckedPbx::new(settings, guard, &self.limits)
    }

    fn networks(&self, domain: &str) -> Result<&[IpNet], BadPbx> {
        let networks = self.domains.get(&connectors::normalized(domain.trim())).map(Vec::as_slice);
        networks.ok_or_else(|| {
            BadPbx::Invalid(format!("`domain`: {domain:?} is not served here; use one of `domains`").into())
        })
    }
}

impl fmt::Debug for Pbxs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.in_file.keys()).finish()
    }
}

fn read_password(
    field: &str,
    password: &mut Option<ConnectorSecret>,
    file: &Option<PathBuf>,
) -> Result<(), BadPbx> {
    let Some(file) = file else { return Ok(()) };
    if password.is_some() {
        return Err(invalid(field, &format!("and `{field}_file` exclude each other; remove one")));
    }
    let unreadable = |reason: String| {
        BadPbx::Invalid(format!("`{field}_file`: cannot read {}: {reason}", file.display()).into())
    };
    let path = settings::in_home(file.clone(), std::env::var_os("HOME").as_deref()).map_err(unreadable)?;
    let bytes = std::fs::read(path).map_err(|error| unreadable(error.to_string()))?;
    let decoded = settings::decode(&bytes).map_err(|problem| unreadable(problem.to_string()))?;
    *password = Some(decoded.text.trim_end_matches(['\r', '\n']).to_owned().into());
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::stored::PbxAuthor;

    #[test]
    fn a_network_is_granted_to_one_domain() {
        let check = |domain, author| {
            pbxs().check(&StoredPbx::new(domain, br#"{"server": "10.0.0.5"}"#, None, author).unwrap()).is_ok()
        };

        assert!(check("acme.test", PbxAuthor::Tenant) && check("globex.test", PbxAuthor::Operator));
        assert!(
            !check("globex.test", PbxAuthor::Tenant) && !check("of-the-directory.test", PbxAuthor::Tenant)
        );
    }

    #[test]
    fn the_settings_file_has_one_pbx_for_a_domain_and_may_name_a_password_file() {
        let (mut pbxs, file) = (pbxs(), tempfile::NamedTempFile::new().unwrap());
        std::fs::write(&file, "hunter2\r\n").unwrap();
        let settings =
            json!({ "domain": "ACME.test", "server": "a.test", "user": "1", "password_file": file.path() });
        let settings: PbxSettings = serde_json::from_value(settings).unwrap();

        pbxs.add(settings.clone()).unwrap();

        assert_eq!(pbxs.in_file()["acme.test"].account.as_ref().unwrap().password, "hunter2");
        assert!(pbxs.add(settings).is_err());
    }

    fn pbxs() -> Pbxs {
        let domains =
            [("acme.test".into(), vec!["10.0.0.0/24".parse().unwrap()]), ("globex.test".into(), Vec::new())];
        Pbxs::new(domains.into(), PbxLimits::default(), Resolver::default(), None)
    }
}
