//! The tenants and domains that a cluster serves: those of the settings, and those of the catalogue. The settings win.
//!
//! A domain without a tenant is a tenant of its own, with the domain as its name.

mod limits;
mod standing;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use call_rules::TargetLimits;
use proto::v1::catalogue_change::Kind;
use proto::v1::{self, ConnectorRights, Person, Tenant, TenantStanding};

pub use self::limits::PeopleRoom;
pub use self::usage::DomainUsage;
use crate::BadChangeKind::{Conflict, Forbidden, Invalid, Missing};
use crate::records::{names, since};
use crate::{BadChange, Catalogue, Layered, covers, covers_all, domain_of};

/// Clones share their data.
#[derive(Clone, Debug, Default)]
pub struct Tenancy {
    configured: Arc<Configured>,
    pub catalogue: Catalogue,
    domains: Arc<[String]>,
    /// The domains that each tenant claims.
    claims: Arc<Layered<Vec<String>>>,
    /// The name of the tenant of each domain, and the domains of each tenant.
    tenant_names: Arc<BTreeMap<String, String>>,
    tenant_domains: Arc<BTreeMap<String, Vec<String>>>,
    /// The domains of the tenants that are suspended or being removed.
    suspended: Arc<BTreeSet<String>>,
    /// The name of the tenant of each mail domain that the operator has given.
    pub(crate) mail_domains: Arc<BTreeMap<String, String>>,
}

/// What the settings have.
#[derive(Clone, Debug, Default)]
pub struct Configured {
    pub domains: Vec<String>,
    pub tenants: Vec<Tenant>,
    /// The names and domains of other presence services.
    pub peers: Vec<String>,
}

/// The longest name of a tenant, as in `auth.proto`.
const MAX_NAME: usize = 64;
/// The most domains, watching tenants and targets of one tenant. A command has at most 60 KiB.
const MAX_LISTED: usize = 200;
const MAX_ISSUER_TEXT: usize = 1_024;
/// The bytes of all kept meanings of columns.
const MAX_IMPORT_COLUMNS: usize = 16 * 1_024;

impl Tenancy {
    pub fn new(configured: Configured) -> Tenancy {
        let mut tenancy = Tenancy { configured: Arc::new(configured), ..Tenancy::default() };
        tenancy.index();
        tenancy
    }

    pub fn set_catalogue(&mut self, catalogue: Catalogue) {
        let has_other_tenants = !std::ptr::eq(catalogue.tenants(), self.catalogue.tenants());
        self.catalogue = catalogue;
        if has_other_tenants {
            self.index();
        }
    }

    pub fn configured(&self) -> &Configured {
        &self.configured
    }

    /// Returns all served domains, those of the settings first.
    pub fn domains(&self) -> &Arc<[String]> {
        &self.domains
    }

    /// Returns the name of the tenant of a served domain.
    pub fn tenant_of(&self, domain: &str) -> Option<&str> {
        self.tenant_names.get(domain).map(String::as_str)
    }

    /// Returns the domains of a tenant. A domain of a tenant stands for itself.
    pub fn domains_of(&self, scope: &str) -> Vec<String> {
        let itself = || self.tenant_names.get_key_value(scope).map(|(domain, _)| vec![domain.clone()]);
        self.tenant_domains.get(scope).cloned().or_else(itself).unwrap_or_default()
    }

    /// Returns whether a person is in a served domain, is not being erased, and has not lost the account.
    pub fn has(&self, person: &Person) -> bool {
        person.erasure == 0 && !person.is_missing && self.tenant_of(domain_of(&person.address)).is_some()
    }

    /// Returns the calendar time in milliseconds from which a domain belongs to its tenant; 0 if it was served before.
    pub fn owned_since(&self, domain: &str) -> u64 {
        self.options_of(domain).and_then(|tenant| since(tenant, domain)).unwrap_or(0)
    }

    /// Returns the domains that are not served after a change of a tenant.
    pub fn released_by(&self, change: &Kind) -> Vec<String> {
        let (name, kept) = match change {
            Kind::SetTenant(tenant) => (&tenant.name, &*tenant.domains),
            Kind::RemoveTenant(name) => (name, &[][..]),
            _ => return Vec::new(),
        };
        let before = self.catalogue.tenants().get(name).into_iter().flat_map(|tenant| &tenant.domains);
        before
            .filter(|domain| !kept.contains(domain) && !self.configured.domains.contains(domain))
            .cloned()
            .collect()
    }

    /// Returns the changes that record the customers of the settings, so that no list of accounts adds them after they have left.
    pub fn note_configured(&self) -> Vec<v1::CatalogueChange> {
        let domains = self.configured.domains.iter();
        self.catalogue
            .changes_to_note(domains.filter_map(|domain| Some((domain.as_str(), self.tenant_of(domain)?))))
    }

    /// Returns the tenants of the catalogue that the settings do not hide, each with the domains that it really has.
    pub fn added_tenants(&self) -> impl Iterator<Item = Tenant> {
        let added = self
            .catalogue
            .tenants()
            .values()
            .filter(|tenant| !tenant.domains.is_empty() && !self.is_in_settings(&tenant.name));
        added.map(|tenant| Tenant { domains: self.domains_of(&tenant.name), ..tenant.clone() })
    }

    /// Returns the record with the issuer and the limits of targets of a domain's tenant.
    pub fn options_of(&self, domain: &str) -> Option<&Tenant> {
        self.catalogue.tenants().get(self.tenant_of(domain)?)
    }

    /// Returns `None` if the users of a domain may forward anywhere.
    pub fn target_limits(&self, domain: &str) -> Option<TargetLimits> {
        let tenant = self.options_of(domain).filter(|tenant| !tenant.forbidden_targets.is_empty())?;
        Some(TargetLimits::restored(domain, &tenant.forbidden_targets, &tenant.allowed_targets))
    }

    /// Returns the tenants of which the rights cover a domain, without the secrets of their issuers.
    pub fn shown_tenants(&self, rights: &ConnectorRights) -> Vec<v1::ShownTenant> {
        let covered = self
            .tenant_domains
            .iter()
            .filter(|(_, domains)| domains.iter().any(|domain| covers(rights, domain)));
        let shown = covered.map(|(name, domains)| {
            let domains: Vec<_> = domains.iter().filter(|domain| covers(rights, domain)).cloned().collect();
            let people = self.catalogue.people_in(&domains) as u64;
            let questions = self.catalogue.questions_in(&domains) as u64;
            let mut tenant = Tenant {
                name: name.clone(),
                domains,
                ..self.catalogue.tenants().get(name).cloned().unwrap_or_default()
            };
            if let Some(configured) = self.configured.tenants.iter().find(|tenant| tenant.name == *name) {
                tenant.watched_by.clone_from(&configured.watched_by);
            }
            tenant.issuer.iter_mut().for_each(|issuer| issuer.client_secret.clear());
            let is_added =
                self.catalogue.tenants().get(name).is_some_and(|stored| !stored.domains.is_empty());
            v1::ShownTenant {
                tenant: Some(tenant),
                is_in_settings: self.is_in_settings(name) || !is_added,
                people,
                questions,
                issuer_health: None,
            }
        });
        shown.collect()
    }

    /// Returns the change that a request asks for. The caller checks the URL of the issuer with the guard of addresses, and that
    /// nothing is stored for the domains of [`Self::released_by`].
    pub fn change_tenant(&self, request: &v1::SetTenantRequest) -> Result<Kind, BadChange> {
        let change = self.changed_tenant(request)?;
        let domains = self.released_by(&change);
        let is_inside = |person: &Person| {
            names(person).any(|name| domains.iter().any(|domain| domain == domain_of(name)))
        };
        match if domains.is_empty() { 0 } else { self.catalogue.people().filter(is_inside).count() } {
            0 => Ok(change),
            // The people of a domain would pass to its next tenant.
            count => Err(Conflict.because(
                format!(
                    "{count} {} addresses in {}",
                    if count == 1 { "person has" } else { "people have" },
                    domains.join(", ")
                ),
                "erase them first, or remove their aliases there, or remove the tenant with its people",
            )),
        }
    }

    fn changed_tenant(&self, request: &v1::SetTenantRequest) -> Result<Kind, BadChange> {
        let rights = request.rights.clone().unwrap_or_default();
        let name = request.name.trim();
        let known = self.tenant_domains.get(name);
        let stored = self.catalogue.tenants().get(name);
        let is_structure = request.is_removal || request.domains.is_some() || request.watched_by.is_some();
        if !covers_all(&rights)
            && known.is_none_or(|domains| !domains.iter().all(|domain| covers(&rights, domain)))
        {
            return Err(Forbidden.because(
                format!("{name:?} is not the tenant of this log-in"),
                "use a token for the whole tenant",
            ));
        }
        if is_structure && !rights.is_operator {
            return Err(Forbidden.because(
                "only operators change the domains and the watchers of a tenant",
                "ask the operator",
            ));
        }
        let mut tenant =
            stored.cloned().unwrap_or_else(|| Tenant { name: name.to_owned(), ..Tenant::default() });
        self.change_terms(&mut tenant, request, &rights)?;
        if request.is_removal {
            return self.remove_tenant(name, stored);
        }
        if is_structure && self.is_in_settings(name) {
            return Err(Conflict.because(
                format!("the tenant {name} is in the settings of the managers, which win"),
                "change its domains and watchers there",
            ));
        }
        if let Some(typed) = &request.domains {
            tenant.domains = self.checked_domains(name, &typed.addresses)?;
            tenant.domains_since =
                tenant.domains.iter().map(|domain| self.tenant_of(domain).is_none().into()).collect();
        } else if known.is_none() {
            return Err(Missing.because(format!("there is no tenant {name:?}"), self.suggestion(name)));
        }
        if let Some(typed) = &request.watched_by {
            tenant.watched_by = self.checked_watchers(&tenant, &typed.addresses)?;
        }
        for (typed, targets) in [
            (&request.forbidden_targets, &mut tenant.forbidden_targets),
            (&request.allowed_targets, &mut tenant.allowed_targets),
        ] {
            if let Some(typed) = typed {
                *targets = TargetLimits::read(&typed.addresses)
                    .map_err(|bad| Invalid.because(bad.fault(), bad.remedy))?;
            }
        }
        // No whole number is so short.
        let is_prefix = |target: &&String| {
            target.len() <= 5
                && target.starts_with(['0', '+'])
                && target.len() > 1
                && target[1..].bytes().all(|byte| byte.is_ascii_digit())
        };
        if let Some(prefix) = tenant.forbidden_targets.iter().chain(&tenant.allowed_targets).find(is_prefix) {
            return Err(Invalid.because(
                format!("{prefix} means only this one number"),
                format!("write {prefix}* for all numbers that begin so"),
            ));
        }
        if tenant.forbidden_targets.is_empty() && !tenant.allowed_targets.is_empty() {
            return Err(Invalid.because(
                "allowed targets are exceptions, and no target is forbidden",
                "forbid * to allow only these",
            ));
        }
        tenant.shows_other_parties = request.shows_other_parties.unwrap_or(tenant.shows_other_parties);
        if let Some(typed) = &request.issuer {
            tenant.issuer = checked_issuer(typed, tenant.issuer.as_ref())?;
        }
        tenant.login = self.changed_login(&tenant, request)?;
        if let Some(typed) = &request.import_columns {
            tenant.import_columns = checked_columns(&typed.addresses)?;
        }
        let lists = [&tenant.domains, &tenant.watched_by, &tenant.forbidden_targets, &tenant.allowed_targets];
        match lists.iter().map(|list| list.len()).sum::<usize>() {
            0..=MAX_LISTED => Ok(Kind::SetTenant(tenant)),
            count => Err(Invalid.because(
                format!("the tenant has {count} domains, watchers and targets"),
                reasons::at_most(&MAX_LISTED),
            )),
        }
    }

    fn remove_tenant(&self, name: &str, stored: Option<&Tenant>) -> Result<Kind, BadChange> {
        match stored {
            Some(_) => Ok(Kind::RemoveTenant(name.to_owned())),
            None if self.tenant_domains.contains_key(name) => {
                Err(Conflict.because(format!("{name} is in the settings of the managers"), "remove it there"))
            }
            None => Err(Missing.because(format!("there is no tenant {name:?}"), self.suggestion(name))),
        }
    }

    fn checked_domains(&self, name: &str, typed: &[String]) -> Result<Vec<String>, BadChange> {
        let is_name = |letter: char| letter.is_alphanumeric() || "-_.".contains(letter);
        if name.is_empty() || name.len() > MAX_NAME || !name.chars().all(is_name) {
            return Err(Invalid.because(
                format!("{name:?} cannot be a short name"),
                format!(
                    "write 1 to {MAX_NAME} letters, digits, hyphens, underscores or dots, without spaces"
                ),
            ));
        }
        if let Some(other) = self
            .tenant_domains
            .keys()
            .find(|other| *other != name && other.to_lowercase() == name.to_lowercase())
        {
            return Err(Conflict.because(
                format!("there is a tenant {other} already"),
                "write it so, or choose another name",
            ));
        }
        let mut domains = Vec::new();
        for text in words(typed) {
            let domain = notation::domain(text).map_err(|bad| Invalid.because(bad.fault(), bad.remedy))?;
            let is_alone = |owner: &&str| {
                *owner == domain
                    && !self.catalogue.domains().contains_key(&domain)
                    && !self.is_in_settings(owner)
            };
            if let Some(owner) = self.tenant_of(&domain).filter(|owner| *owner != name && !is_alone(owner)) {
                return Err(Conflict
                    .because(format!("{domain} belongs to the tenant {owner}"), "remove it there first"));
            }
            if domain != name && self.catalogue.tenants().contains_key(&domain) {
                return Err(Conflict.because(
                    format!("{domain} has options as a tenant of its own"),
                    format!("remove the tenant {domain} first, or use that name"),
                ));
            }
            if self.configured.peers.contains(&domain) {
                return Err(
                    Conflict.because(format!("{domain} belongs to a peer"), "remove it from `peers` first")
                );
            }
            domains.extend((!domains.contains(&domain)).then_some(domain));
        }
        if self.configured.peers.iter().any(|peer| peer == name)
            || self.tenant_of(name).is_some() && !domains.iter().any(|own| own == name)
        {
            return Err(Conflict.because(
                format!("{name} is the name of a peer or of another domain"),
                "choose another name",
            ));
        }
        match domains.is_empty() {
            true => Err(Invalid.because("a tenant needs a domain", "write one such as example.com")),
            false => Ok(domains),
        }
    }

    fn checked_watchers(&self, tenant: &Tenant, typed: &[String]) -> Result<Vec<String>, BadChange> {
        if tenant.domains.is_empty() {
            return Err(Conflict.because(
                format!("{} is a domain of the settings", tenant.name),
                "give the tenant this domain first",
            ));
        }
        let is_known = |name: &str| {
            name == "*"
                || self.tenant_domains.contains_key(name)
                || self.configured.peers.iter().any(|peer| peer == name)
        };
        let checked = |name: &str| match is_known(name) {
            true => Ok(name.to_owned()),
            false => Err(Missing.because(
                format!("{name:?} is neither a tenant nor a peer"),
                "write the name of one, or * for all",
            )),
        };
        words(typed).collect::<BTreeSet<_>>().into_iter().map(checked).collect()
    }

    fn suggestion(&self, name: &str) -> String {
        let similar = self
            .tenant_domains
            .keys()
            .map(String::as_str)
            .find(|known| strsim::jaro_winkler(known, name) > 0.85);
        match self.tenant_of(name).or(similar) {
            Some(meant) => format!("did you mean {meant}?"),
            None => "give a new tenant its domains".to_owned(),
        }
    }

    /// Returns the domains of a tenant, without those that it shares with an earlier tenant of the settings.
    fn own_domains(&self, name: &str) -> Vec<String> {
        let mut domains = self.domains_of(name);
        domains.retain(|domain| self.tenant_of(domain) == Some(name));
        domains
    }

    fn is_in_settings(&self, name: &str) -> bool {
        self.claims.is_in_settings(name)
    }

    fn index(&mut self) {
        let claim = |tenant: &Tenant| (tenant.name.clone(), tenant.domains.clone());
        self.claims = Arc::new(Layered {
            in_settings: self.configured.tenants.iter().map(claim).collect(),
            stored: self.catalogue.tenants().values().map(claim).collect(),
        });
        let mut names = BTreeMap::new();
        let mut domains = BTreeMap::<_, Vec<_>>::new();
        // A domain that several tenants of the settings share belongs to the first tenant in the file.
        let in_settings = self.configured.tenants.iter().map(|tenant| (&tenant.name, &tenant.domains));
        let tenants = in_settings.chain(self.claims.added());
        let of_tenants = tenants.flat_map(|(name, domains)| domains.iter().map(move |domain| (domain, name)));
        let alone = self.configured.domains.iter().map(|domain| (domain, domain));
        for (domain, name) in of_tenants.chain(alone) {
            let is_shared = names.contains_key(domain)
                && self
                    .configured
                    .tenants
                    .iter()
                    .any(|tenant| tenant.name == *name && tenant.domains.contains(domain));
            if !names.contains_key(domain) || is_shared {
                names.entry(domain.clone()).or_insert_with(|| name.clone());
                domains.entry(name.clone()).or_default().push(domain.clone());
            }
        }
        let configured: BTreeSet<_> = self.configured.domains.iter().collect();
        let added = self
            .catalogue
            .domains()
            .keys()
            .filter(|domain| names.contains_key(*domain) && !configured.contains(domain));
        self.domains = self.configured.domains.iter().chain(added).cloned().collect();
        self.tenant_names = Arc::new(names);
        self.tenant_domains = Arc::new(domains);
        let mut mail_domains = BTreeMap::new();
        for tenant in self.catalogue.tenants().values() {
            for domain in tenant.login.iter().flat_map(|policy| &policy.mail_domains) {
                mail_domains.entry(domain.clone()).or_insert_with(|| tenant.name.clone());
            }
        }
        self.mail_domains = Arc::new(mail_domains);
        let inactive =
            self.catalogue.tenants().values().filter(|tenant| tenant.standing() != TenantStanding::Active);
        self.suspended = Arc::new(inactive.flat_map(|tenant| self.own_domains(&tenant.name)).collect());
    }
}

fn checked_columns(typed: &[String]) -> Result<Vec<String>, BadChange> {
    if typed.len() > MAX_LISTED || typed.iter().map(String::len).sum::<usize>() > MAX_IMPORT_COLUMNS {
        return Err(Invalid.because(
            "the choice of columns is too long",
            format!("keep at most {MAX_LISTED} columns with {MAX_IMPORT_COLUMNS} bytes"),
        ));
    }
    Ok(typed.to_vec())
}

fn checked_issuer(typed: &v1::Issuer, stored: Option<&v1::Issuer>) -> Result<Option<v1::Issuer>, BadChange> {
    let url = typed.url.trim();
    let url = url.strip_suffix("/.well-known/openid-configuration").unwrap_or(url);
    let mut issuer = v1::Issuer {
        url: url.to_owned(),
        client_id: typed.client_id.trim().to_owned(),
        client_secret: typed.client_secret.trim().to_owned(),
    };
    if url.is_empty() {
        return Ok(None);
    }
    if issuer.client_id.is_empty()
        || [&issuer.url, &issuer.client_id, &issuer.client_secret]
            .iter()
            .any(|text| text.len() > MAX_ISSUER_TEXT)
    {
        return Err(Invalid.because(
            "the client id is missing, or a value is too long",
            "copy the issuer, the client id and the secret from the provider",
        ));
    }
    // The secret must not go to another server.
    let is_same = |stored: &&v1::Issuer| {
        stored.url.trim_end_matches('/') == url.trim_end_matches('/') && stored.client_id == issuer.client_id
    };
    match stored.filter(|stored| issuer.client_secret.is_empty() && !stored.client_secret.is_empty()) {
        Some(stored) if is_same(&stored) => issuer.client_secret.clone_from(&stored.client_secret),
        Some(_) => {
            return Err(Invalid.because(
                "the stored secret is for another issuer or client id",
                "enter the secret again; for a client without a secret, remove the provider first",
            ));
        }
        None => {}
    }
    Ok(Some(issuer))
}

fn words(typed: &[String]) -> impl Iterator<Item = &str> {
    let is_separator = |letter: char| letter.is_whitespace() || matches!(letter, ',' | ';');
    typed.iter().flat_map(move |text| text.split(is_separator)).filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{OPERATOR, applied, company, rights, texts};

    #[test]
    fn a_tenant_adds_its_domains_and_the_settings_win() {
        let tenancy = with(&company(), &request("acme", &["Acme.Example., acme.test"])).unwrap();

        assert_eq!(**tenancy.domains(), ["lab.test", "other.test", "acme.example", "acme.test"]);
        assert_eq!(tenancy.domains_of("acme"), ["acme.example", "acme.test"]);
        assert_eq!(
            (tenancy.tenant_of("acme.test"), tenancy.tenant_of("other.test")),
            (Some("acme"), Some("other.test"))
        );
        assert_eq!(with(&tenancy, &request("lab", &["new.test"])).unwrap_err().kind, Conflict);
        assert_eq!(
            with(&tenancy, &request("beta", &["lab.test"])).unwrap_err().fault,
            "lab.test belongs to the tenant lab"
        );
        assert_eq!(
            with(&tenancy, &request("beta", &["acme.test"])).unwrap_err().fault,
            "acme.test belongs to the tenant acme"
        );
    }

    #[test]
    fn an_administrator_sets_the_options_of_the_own_tenant_and_no_domains() {
        let (tenancy, own) = (company(), Some(rights("lab.test")));
        let limit = |name: &str| v1::SetTenantRequest {
            rights: own.clone(),
            name: name.into(),
            forbidden_targets: texts(&["00*"]),
            ..Default::default()
        };

        assert!(with(&tenancy, &limit("lab")).unwrap().target_limits("lab.test").is_some());
        assert_eq!(with(&tenancy, &limit("other.test")).unwrap_err().kind, Forbidden);
        let more = v1::SetTenantRequest { domains: texts(&["bank.example"]), ..limit("lab") };
        assert_eq!(with(&tenancy, &more).unwrap_err().kind, Forbidden);
    }

    #[test]
    fn the_secret_of_an_issuer_stays_only_with_its_server() {
        let issuer = |url: &str, secret: &str| v1::Issuer {
            url: url.into(),
            client_id: "vedette".into(),
            client_secret: secret.into(),
        };
        let stored = issuer("https://id.example", "secret");
        let secret =
            |url| checked_issuer(&issuer(url, ""), Some(&stored)).map(|issuer| issuer.unwrap().client_secret);

        assert_eq!(secret("https://id.example/.well-known/openid-configuration").unwrap(), "secret");
        assert!(secret("https://other.example").is_err());
    }

    pub(super) fn request(name: &str, domains: &[&str]) -> v1::SetTenantRequest {
        v1::SetTenantRequest {
            rights: Some(OPERATOR),
            name: name.into(),
            domains: texts(domains),
            ..Default::default()
        }
    }

    /// Returns a request of the operator that changes nothing.
    pub(super) fn about(name: &str) -> v1::SetTenantRequest {
        v1::SetTenantRequest { domains: None, ..request(name, &[]) }
    }

    pub(super) fn person(address: &str) -> Person {
        Person { id: 9, address: address.into(), ..Person::default() }
    }

    pub(super) fn with(tenancy: &Tenancy, request: &v1::SetTenantRequest) -> Result<Tenancy, BadChange> {
        Ok(applied(tenancy, tenancy.change_tenant(request)?))
    }
}
