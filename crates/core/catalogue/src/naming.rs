//! What a name means within a tenant: the people of a list, the address of a name, and the name of an address.

use placement::PresentityKey;
use proto::v1::{self, Person};

use crate::records::search::{DEPARTMENT, EVERYBODY, LIST_PREFIXES, PeopleQuery, are_colleagues};
use crate::words::{fold, slug};
use crate::{BadChange, BadChangeKind, Tenancy, domain_of};

/// The least similarity of a name that is suggested for another.
const SIMILAR: f64 = 0.85;

impl Tenancy {
    /// Returns the main addresses in the list of a department or a tenant, at most `max`. `None` if the address is no such list, or the
    /// watcher belongs to another tenant.
    pub fn list(&self, address: &str, watcher: &str, max: usize) -> Option<Vec<PresentityKey>> {
        if !LIST_PREFIXES.iter().any(|prefix| address.starts_with(prefix))
            || self.catalogue.person(address).is_some()
        {
            return None;
        }
        let key = PresentityKey::restored(address);
        let department = match &*key.user() {
            EVERYBODY => String::new(),
            user => Some(slug(user.strip_prefix(DEPARTMENT)?)).filter(|slug| !slug.is_empty())?,
        };
        let domains = self.domains_of(self.tenant_of(key.domain())?);
        let billing_tenant = self.catalogue.person(watcher).unwrap_or_default().billing_tenant;
        let query = PeopleQuery {
            domains: &domains,
            department: &department,
            billing_tenant: &billing_tenant,
            ..PeopleQuery::default()
        };
        let people: Vec<_> = self
            .catalogue
            .find(query)
            .take(max)
            .map(|found| PresentityKey::restored(found.address()))
            .collect();
        (!people.is_empty() && domains.iter().any(|own| own == domain_of(watcher))).then_some(people)
    }

    /// Returns the name of a person for a watcher of the same tenant.
    pub fn name_for(&self, watcher: &str, address: &str) -> Option<String> {
        let person = self.catalogue.present(address).filter(|person| !person.name.is_empty())?;
        self.is_colleague(watcher, &person).then_some(person.name)
    }

    /// Returns whether a watcher and a person have the same tenant, here and at billing.
    pub fn is_colleague(&self, watcher: &str, person: &v1::Person) -> bool {
        let own = self.catalogue.person(watcher).unwrap_or_default().billing_tenant;
        let has_tenant = self.tenant_of(domain_of(watcher)) == self.tenant_of(domain_of(&person.address));
        has_tenant && are_colleagues(&own, &person.billing_tenant)
    }

    /// Returns the address that a user, a number or a part of a name means.
    pub fn address_of(&self, rights: &v1::ConnectorRights, name: &str) -> Result<PresentityKey, BadChange> {
        let domains = self.served().covered(rights);
        let number = notation::number(name).ok().flatten().filter(|_| name.trim().contains([' ', '(']));
        let name = number.as_deref().unwrap_or(name);
        let keys: Vec<_> = domains
            .iter()
            .filter_map(|domain| PresentityKey::read(&format!("{name}@{domain}")).ok())
            .collect();
        let mut meant: Vec<_> = keys.iter().filter_map(|key| self.catalogue.person(key.as_str())).collect();
        let all = PeopleQuery { domains: &domains, ..PeopleQuery::default() };
        let wanted = fold(name.trim());
        if meant.is_empty() {
            let named = self
                .catalogue
                .find(PeopleQuery { search: name, has_hidden: true, ..all })
                .map(|found| found.person());
            meant = named.filter(|person| fold(&person.name) == wanted).collect();
        }
        meant.dedup_by_key(|person| person.id);
        let listed = |people: &[Person]| people.iter().take(5).map(described).collect::<Vec<_>>().join(", ");
        match (&meant[..], &keys[..]) {
            ([one], _) => return Ok(PresentityKey::restored(&one.address)),
            ([], _) => {}
            (several, _) => {
                return Err(BadChangeKind::Invalid.because(
                    reasons::ambiguous().about(&format_args!("{name:?}")),
                    reasons::write_among(&listed(several)),
                ));
            }
        }
        let is_similar = |word: &str| strsim::jaro_winkler(word, &wanted) >= SIMILAR;
        let similar = self
            .catalogue
            .find(PeopleQuery { has_hidden: true, ..all })
            .filter(|found| found.text().starts_with(&wanted) || found.text().split(' ').any(is_similar));
        let has_digits_only = wanted.chars().all(|letter| letter.is_ascii_digit() || letter == '+');
        let similar: Vec<_> =
            similar.filter(|_| !has_digits_only).take(5).map(|found| found.person()).collect();
        match (&similar[..], &keys[..]) {
            ([], [only]) if !name.trim().contains(' ') => Ok(only.clone()),
            ([], _) => Err(BadChangeKind::Missing
                .because(reasons::no_such_name(&format_args!("{name:?}")), reasons::write_domain())),
            (similar, _) => Err(BadChangeKind::Missing.because(
                reasons::no_such_name(&format_args!("{name:?}")),
                reasons::did_you_mean(&listed(similar)),
            )),
        }
    }
}

fn described(person: &Person) -> String {
    if person.name.is_empty() {
        person.address.clone()
    } else {
        format!("{} ({})", person.address, person.name)
    }
}
