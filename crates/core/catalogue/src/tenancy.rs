//! The tenants and domains that a cluster serves: those of the settings, and those of the catalogue. The settings win.
//!
//! A domain without a tenant is a tenant of its own, with the domain as its name.

mod domain_table;
mod limits;
mod standing;
mod usage;
mod watching;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use call_rules::TargetLimits;
use proto::v1::catalogue_change::Kind;
use proto::v1::{self, ConnectorRights, Person, Tenant, TenantStanding};

pub use self::domain_table::{Configured, DomainTable};
pub use self::limits::PeopleRoom;
pub use self::usage::DomainUsage;
pub use self::watching::TenantChanges;
use crate::BadChangeKind::{Conflict, Forbidden, Invalid, Missing};
use crate::records::since;
use crate::{BadChange, Catalogue, ONE_TENANT, covers, covers_all, domain_of};

/// Clones share their data.
#[derive(Clone, Debug, Default)]
pub struct Tenancy {
    pub catalogue: Catalogue,
    domains: DomainTable,
    /// The domains of the tenants that are suspended or being removed.
    suspended: Arc<BTreeSet<String>>,
    /// The names of the stored tenants that are being removed.
    removing: Arc<BTreeSet<String>>,
    /// The name of the tenant of each mail domain that the operator has given.
    pub(crate) mail_domains: Arc<BTreeMap<String, String>>,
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
        Tenancy { domains: DomainTable::new(configured), ..Tenancy::default() }
    }

    /// Reads only the tenants that have changed.
    pub fn set_catalogue(&mut self, catalogue: Catalogue) {
        if catalogue.tenants().is_same(self.catalogue.tenants()) {
            self.catalogue = catalogue;
            return;
        }
        let before = self.clone();
        self.domains.stored = catalogue.domains().clone();
        self.catalogue = catalogue;
        for domain in self.touched_since(&before) {
            let is_active =
                self.options_of(&domain).is_none_or(|tenant| tenant.standing() == TenantStanding::Active);
            if is_active && self.is_suspended(&domain) {
                Arc::make_mut(&mut self.suspended).remove(&domain);
            } else if !is_active && !self.is_suspended(&domain) {
                Arc::make_mut(&mut self.suspended).insert(domain);
            }
        }
        for name in self.catalogue.tenants().changed_since(before.catalogue.tenants()) {
            let standing = self.catalogue.tenants().get(name).map(Tenant::standing);
            if standing == Some(TenantStanding::Removing) {
                Arc::make_mut(&mut self.removing).insert(name.to_owned());
            } else if self.removing.contains(name) {
                Arc::make_mut(&mut self.removing).remove(name);
            }
        }
        let has_other_mail_domains = self
            .catalogue
            .tenants()
            .changed_since(before.catalogue.tenants())
            .any(|name| self.mail_domains_of(name) != before.mail_domains_of(name));
        if has_other_mail_domains {
            self.index_mail_domains();
        }
    }

    pub fn configured(&self) -> &Configured {
        self.domains.configured()
    }

    /// Returns the served domains.
    pub fn served(&self) -> &DomainTable {
        &self.domains
    }

    /// Returns whether neither the settings nor the record of a tenant have changed between two tenancies.
    pub fn has_same_tenants(&self, other: &Tenancy) -> bool {
        self.domains.has_same_settings(&other.domains)
            && self.catalogue.tenants().is_same(other.catalogue.tenants())
    }

    /// Returns the name of the tenant of a served domain.
    pub fn tenant_of(&self, domain: &str) -> Option<&str> {
        self.domains.tenant_of(domain)
    }

    /// Returns the domains of a tenant. A domain of a tenant stands for itself.
    pub fn domains_of(&self, scope: &str) -> Vec<String> {
        let mut domains = self.tenant_domains(scope);
        if domains.is_empty() && self.tenant_of(scope).is_some() {
            domains.push(scope.to_owned());
        }
        domains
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
            .filter(|domain| !kept.contains(domain) && !self.domains.is_configured(domain))
            .cloned()
            .collect()
    }

    /// Returns the changes that record the customers of the settings, so that no list of accounts adds them after they have left.
    pub fn note_configured(&self) -> Vec<v1::CatalogueChange> {
        let domains = self.configured().domains.iter();
        self.catalogue
            .changes_to_note(domains.filter_map(|domain| Some((domain.as_str(), self.tenant_of(domain)?))))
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

    /// Returns the tenants of which the rights cover a domain, without the secrets of their issuers. See also [`crate::for_one_tenant`].
    pub fn shown_tenants(&self, rights: &ConnectorRights) -> Vec<v1::ShownTenant> {
        let wanted = rights.domains.first().and_then(|first| first.strip_prefix(ONE_TENANT));
        let wanted = wanted.filter(|_| rights.is_operator);
        let names = match wanted {
            Some(name) if self.has_tenant(name) => BTreeSet::from([name]),
            Some(domain) => self.tenants_with(&[domain.to_ascii_lowercase()]),
            None if covers_all(rights) => self.tenant_names(),
            None => self.tenants_with(&rights.domains),
        };
        let shown = names.into_iter().map(|name| {
            let mut domains = self.tenant_domains(name);
            domains.retain(|domain| wanted.is_some() || covers(rights, domain));
            let people = self.catalogue.people_in(&domains) as u64;
            let questions = self.catalogue.questions_in(&domains) as u64;
            let (unpaired_people, unpaired_entries) = self.catalogue.unpaired_in(&domains);
            let mut tenant = Tenant {
                name: name.to_owned(),
                domains,
                ..self.catalogue.tenants().get(name).cloned().unwrap_or_default()
            };
            if let Some(configured) = self.domains.configured_tenants_named(name).next() {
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
                unpaired_people: unpaired_people as u64,
                unpaired_entries: unpaired_entries as u64,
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
        match self.catalogue.named_in(&domains).len() {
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
        let known = self.tenant_domains(name);
        let stored = self.catalogue.tenants().get(name);
        let is_structure = request.is_removal || request.domains.is_some() || request.watched_by.is_some();
        if !covers_all(&rights) && (known.is_empty() || !known.iter().all(|domain| covers(&rights, domain))) {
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
        } else if known.is_empty() {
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
            None if self.has_tenant(name) => {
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
        let is_namesake = |other: &&str| *other != name && differ_only_in_case(other, name);
        if let Some(other) =
            self.possible_names().filter(is_namesake).filter(|other| self.has_tenant(other)).min()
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
            if self.configured().peers.contains(&domain) {
                return Err(
                    Conflict.because(format!("{domain} belongs to a peer"), "remove it from `peers` first")
                );
            }
            domains.extend((!domains.contains(&domain)).then_some(domain));
        }
        if self.configured().peers.iter().any(|peer| peer == name)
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
            name == "*" || self.has_tenant(name) || self.configured().peers.iter().any(|peer| peer == name)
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
        let similar = self.tenant_names().into_iter().find(|known| strsim::jaro_winkler(known, name) > 0.85);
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
        self.domains.has_configured_tenant(name)
    }

    /// Returns the domains of a tenant; none if there is no such tenant.
    fn tenant_domains(&self, name: &str) -> Vec<String> {
        let mut domains = Vec::new();
        if self.is_in_settings(name) {
            let tenants = self.domains.configured_tenants_named(name);
            domains.extend(tenants.flat_map(|tenant| &tenant.domains).cloned());
        } else if let Some(stored) = self.catalogue.tenants().get(name) {
            domains
                .extend(stored.domains.iter().filter(|domain| self.tenant_of(domain) == Some(name)).cloned());
        }
        if self.tenant_of(name) == Some(name) && !domains.iter().any(|domain| domain == name) {
            domains.push(name.to_owned());
        }
        domains
    }

    fn has_tenant(&self, name: &str) -> bool {
        !self.tenant_domains(name).is_empty()
    }

    fn tenant_names(&self) -> BTreeSet<&str> {
        self.possible_names().filter(|name| self.has_tenant(name)).collect()
    }

    /// Returns the names of all tenants, some of them twice, and names under which no domain is served.
    fn possible_names(&self) -> impl Iterator<Item = &str> {
        let Configured { domains, tenants, .. } = self.configured();
        let of_settings = tenants.iter().map(|tenant| &tenant.name).chain(domains);
        of_settings.chain(self.catalogue.tenants().keys()).map(String::as_str)
    }

    /// Returns the names of the tenants that have any of these domains. Tenants of the settings may share a domain.
    fn tenants_with(&self, domains: &[String]) -> BTreeSet<&str> {
        let mut names = BTreeSet::new();
        for domain in domains {
            names.extend(self.tenant_of(domain));
            names.extend(self.domains.configured_tenants_of(domain).map(|tenant| tenant.name.as_str()));
        }
        names
    }

    fn mail_domains_of(&self, name: &str) -> &[String] {
        let policy = self.catalogue.tenants().get(name).and_then(|tenant| tenant.login.as_ref());
        policy.map_or(&[], |policy| &policy.mail_domains)
    }

    fn index_mail_domains(&mut self) {
        let mut mail_domains = BTreeMap::new();
        for tenant in self.catalogue.tenants().values() {
            for domain in tenant.login.iter().flat_map(|policy| &policy.mail_domains) {
                mail_domains.entry(domain.clone()).or_insert_with(|| tenant.name.clone());
            }
        }
        self.mail_domains = Arc::new(mail_domains);
    }
}

/// Allocates nothing for names in ASCII, because a new name is compared with the names of all tenants.
fn differ_only_in_case(one: &str, other: &str) -> bool {
    if one.is_ascii() && other.is_ascii() {
        return one.eq_ignore_ascii_case(other);
    }
    one.to_lowercase() == other.to_lowercase()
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
    let url = url.trim_suffix("/.well-known/openid-configuration");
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
    use crate::for_one_tenant;
    use crate::testing::{OPERATOR, applied, company, rights, texts};

    #[test]
    fn a_tenant_adds_its_domains_and_the_settings_win() {
        let tenancy = with(&company(), &request("acme", &["Acme.Example., acme.test"])).unwrap();

        assert_eq!(tenancy.served().to_vec(), ["lab.test", "other.test", "acme.example", "acme.test"]);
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
    fn the_domains_with_a_user_are_those_of_addresses_and_aliases_with_exactly_that_user() {
        let zoe = Person { addresses: vec!["zoe@other.test".into()], ..person("zoe@lab.test") };
        let tenancy = applied(&company(), Kind::SetPerson(zoe));

        assert_eq!(tenancy.catalogue.domains_with_user("zoe"), ["lab.test", "other.test"]);
        assert!(tenancy.catalogue.domains_with_user("zo").is_empty());
    }

    #[test]
    fn only_the_operator_finds_one_tenant_by_its_name_or_a_domain() {
        let tenancy = with(&company(), &request("acme", &["acme.example", "acme.test"])).unwrap();
        let found = |rights| {
            let tenants = tenancy.shown_tenants(&rights).into_iter().filter_map(|shown| shown.tenant);
            tenants.map(|tenant| format!("{}: {}", tenant.name, tenant.domains.join(" "))).collect::<Vec<_>>()
        };

        assert_eq!(found(for_one_tenant("acme")), ["acme: acme.example acme.test"]);
        assert_eq!(found(for_one_tenant("Acme.test")), ["acme: acme.example acme.test"]);
        assert_eq!(found(rights("acme.test")), ["acme: acme.test"]);
        assert!(found(for_one_tenant("nobody")).is_empty());
        assert!(found(ConnectorRights { is_operator: false, ..for_one_tenant("acme") }).is_empty());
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
