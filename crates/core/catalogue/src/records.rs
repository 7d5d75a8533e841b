//! The replicated records of people, tenants and credentials.
//!
//! A clone shares the records, so every group and the API read a catalogue of their own without a lock. People are kept encoded: a decoded
//! record takes three times the memory.

pub(crate) mod counts;
mod dates;
mod index;
pub(crate) mod merging;
mod released;
mod renumbering;
mod rights;
pub(crate) mod search;
mod usage;

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use placement::PresentityKey;
use prost::Message as _;
use proto::v1::catalogue_change::Kind;
use proto::v1::{self, Identity, Pass, PassKind, Person, Tenant};

use self::index::{
    DISPLACED, NAMES, PeopleIndex, SCIM_PEOPLE, USER_NAMES, WAITING_ROWS, id_hashes, in_domain,
};
use self::renumbering::Renumberings;
pub use self::renumbering::{Renumbering, RenumberingStage};
pub use self::rights::RightsVersion;
use self::search::sort_key;
use crate::account::{is_blocked, stored_ha1s};
use crate::documents::CatalogueDocuments;
use crate::domain_of;
use crate::name_map::{NameMap, SharedMap};
use crate::succession::{SCIM, has_id, name_hash, supplier_record};

/// The aliases of a person, as in `auth.proto`.
pub(crate) const MAX_ADDRESSES: usize = 32;

#[derive(Clone, Debug, Default)]
pub struct Catalogue {
    /// The number of commands that have changed the catalogue.
    version: u64,
    rights: RightsVersion,
    documents: Arc<CatalogueDocuments>,
    /// By main address, aliases and logins.
    names: SharedMap<PresentityKey, Encoded>,
    /// By [`sort_key`].
    sorted: SharedMap<Arc<str>, Encoded>,
    index: PeopleIndex,
    /// The people who are being erased, with the version in which that began.
    leaving: SharedMap<PresentityKey, u64>,
    renumberings: Renumberings,
    /// The main addresses of the people whose accounts are blocked.
    blocked: SharedMap<PresentityKey, ()>,
    passwords: usize,
    sip_passwords: usize,
    /// The main addresses of the people who were entered by a vouch.
    vouched: SharedMap<PresentityKey, ()>,
    supplied: usize,
    counts: counts::PeopleCounts,
    usage: usage::StoredUsage,
    tenants: NameMap<Tenant>,
    /// The name of the tenant of each domain.
    domains: NameMap<String>,
    known_domains: released::KnownNames,
    known_tenants: released::KnownNames,
    credentials: SharedMap<Bytes, Arc<Pass>>,
    /// The keys of the credentials by their ends, and by [`subject`].
    ends: SharedMap<(u64, Bytes), ()>,
    by_subject: SharedMap<Arc<str>, SharedMap<Bytes, ()>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Encoded(Arc<[u8]>);

/// What has changed for phones and boards.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CatalogueNews {
    /// All names of the people whose records have changed.
    pub people: BTreeSet<PresentityKey>,
    /// Aliases have changed, so any subscription may have another result. For tenants see [`crate::Tenancy::changes_since`].
    pub concerns_all: bool,
}

/// Why the log refuses a change.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum CatalogueRefusal {
    #[error("the record has been changed meanwhile")]
    Changed,
    #[error("{name} belongs to {owner}")]
    Taken { name: String, owner: String },
    #[error("the tenant may have {0} people; remove some, or ask the operator to raise the limit")]
    TenantFull(u32),
    #[error("the change is unknown to this release")]
    Unknown,
}

impl Catalogue {
    /// The most sessions of a person or a token. Above: the oldest is removed.
    pub const MAX_SESSIONS: usize = 20;
    /// The people in one part of a snapshot.
    const PART: usize = 500;

    pub fn version(&self) -> u64 {
        self.version
    }

    /// Two catalogues with the same pointer have the same documents.
    pub fn documents(&self) -> &Arc<CatalogueDocuments> {
        &self.documents
    }

    /// A change that readers can notice needs [`Self::raise_version`] too.
    pub fn documents_mut(&mut self) -> &mut CatalogueDocuments {
        Arc::make_mut(&mut self.documents)
    }

    pub fn raise_version(&mut self) {
        self.version += 1;
    }

    /// Applies all changes, or none. `now` is the calendar time in milliseconds.
    pub fn apply(
        &mut self,
        changes: Vec<v1::CatalogueChange>,
        now: u64,
    ) -> Result<CatalogueNews, CatalogueRefusal> {
        let mut next = Catalogue { version: self.version + 1, ..self.clone() };
        let mut news = CatalogueNews::default();
        for change in changes {
            match change.kind.ok_or(CatalogueRefusal::Unknown)? {
                Kind::SetPerson(person) => next.set_person(person, now, &mut news)?,
                Kind::FinishErasures(upto) => next.finish_erasures(upto, &mut news),
                Kind::Renumber(command) => next.renumber(&command, now, &mut news)?,
                Kind::SetTenant(tenant) => next.set_tenant(tenant, now)?,
                Kind::RemoveTenant(name) => next.remove_tenant(&name)?,
                Kind::RecordUsage(count) => next.usage.record(count),
                Kind::NoteCustomers(customers) => next.note_customers(customers),
                Kind::LimitPeople(limit) => next.check_limit(self, &limit)?,
                Kind::AddPass(credential) => next.add_credential(credential)?,
                Kind::RemovePass(key) => next.remove_credential(&key).ok_or(CatalogueRefusal::Changed)?,
            }
        }
        *self = next;
        Ok(news)
    }

    /// Returns the person with this address or login.
    pub fn person(&self, name: &str) -> Option<Person> {
        self.names.get(name).map(Encoded::decoded)
    }

    /// Returns the person unless the person is being erased or has no account any more.
    pub fn present(&self, name: &str) -> Option<Person> {
        self.person(name).filter(|person| person.erasure == 0 && !person.is_missing)
    }

    /// Returns the domains in which a person has a name with this user part. Reads no other names.
    pub fn domains_with_user(&self, user: &str) -> Vec<String> {
        let prefix = format!("{user}@");
        let from = self.names.range::<PresentityKey, _>(PresentityKey::restored(&prefix)..);
        from.map_while(|(name, _)| name.as_str().strip_prefix(&prefix)).map(str::to_owned).collect()
    }

    /// Returns the name of the person with this address; `None` if the catalogue has no name.
    pub fn name_of(&self, address: &str) -> Option<String> {
        self.present(address).map(|person| person.name).filter(|name| !name.is_empty())
    }

    pub fn email_of(&self, address: &str) -> Option<String> {
        self.present(address).map(|person| person.email).filter(|email| !email.is_empty())
    }

    pub fn len(&self) -> usize {
        self.sorted.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns whether any person has a password for the pages.
    pub fn has_passwords(&self) -> bool {
        self.passwords > 0
    }

    /// Returns whether any person has a password for phones.
    pub fn has_sip_passwords(&self) -> bool {
        self.sip_passwords > 0
    }

    /// Returns the main addresses of the people who were entered by a vouch.
    pub fn vouched_people(&self) -> impl Iterator<Item = &PresentityKey> {
        self.vouched.into_iter().map(|(address, ())| address)
    }

    /// Returns whether billing or the accounts file has supplied any person.
    pub fn has_supplied_people(&self) -> bool {
        self.supplied > 0
    }

    /// Returns whether the user of an address or a login is being erased.
    pub fn is_leaving(&self, name: &str) -> bool {
        self.leaving.len() > 0 && self.person(name).is_some_and(|person| person.erasure > 0)
    }

    /// Returns whether the person with this main address is being erased, or is blocked in a directory that `has_accounts`. Decodes no
    /// record, because the gate asks for each NOTIFY.
    pub fn is_barred(&self, main: &str, has_accounts: bool) -> bool {
        self.leaving.get(main).is_some() || has_accounts && self.blocked.get(main).is_some()
    }

    /// Returns the main addresses of the people who are being erased, each with the version in which that began.
    pub fn leaving(&self) -> impl Iterator<Item = (&PresentityKey, u64)> {
        self.leaving.into_iter().map(|(address, since)| (address, *since))
    }

    /// Returns all people, by domain, department and name.
    pub fn people(&self) -> impl Iterator<Item = Person> {
        self.sorted.into_iter().map(|(_, person)| person.decoded())
    }

    /// Returns the people who have an address or a login in these domains, in the order of [`Self::people`]. Decodes no other person.
    pub(crate) fn named_in(&self, domains: &[String]) -> Vec<Person> {
        if domains.is_empty() {
            return Vec::new();
        }
        let inside =
            self.names.into_iter().filter(|(name, _)| domains.iter().any(|domain| domain == name.domain()));
        let mut people: Vec<_> = inside.map(|(_, person)| person.decoded()).collect();
        people.sort_by_cached_key(sort_key);
        people.dedup_by(|one, other| one.address == other.address);
        people
    }

    /// Returns the people who have this mail address. A domain with `@` in front finds all mail addresses in it.
    pub fn with_mail(&self, mail: &str) -> impl Iterator<Item = Person> {
        let domain = domain_of(mail);
        let is_whole = !mail.starts_with('@');
        self.index
            .get(hash(domain), is_whole.then(|| hash(mail)))
            .filter(move |person| !person.email.is_empty() && domain_of(&person.email) == domain)
            .filter(move |person| !is_whole || person.email == mail)
    }

    pub fn with_identity(&self, identity: &Identity) -> Option<Person> {
        let subject = hash(&identity.subject);
        self.index
            .get(hash(&identity.issuer), Some(subject))
            .find(|person| person.identity.as_ref() == Some(identity))
    }

    /// Returns the people who are bound to the user of Entra ID with this `oid`, under any subject.
    pub fn with_oid(&self, issuer: &str, oid: &str) -> impl Iterator<Item = Person> {
        self.index.get(hash(issuer), Some(hash(oid))).filter(move |person| {
            person.identity_oid == oid && person.identity.as_ref().is_some_and(|bound| bound.issuer == issuer)
        })
    }

    /// Returns the people of a domain who have this id of a supplier.
    pub fn with_supplier_id(&self, domain: &str, supplier: &str, id: &str) -> impl Iterator<Item = Person> {
        let (scope, value) = id_hashes(domain, supplier, id);
        let people = self.index.get(scope, Some(value));
        people.filter(move |person| {
            domain_of(&person.address) == domain && has_id(person, supplier, id) == Some(true)
        })
    }

    /// Returns the people of all tenants who have this user name of SCIM, without regard to case.
    pub fn with_user_name(&self, name: &str) -> impl Iterator<Item = Person> {
        let name = name.to_lowercase();
        let people = self.index.get(USER_NAMES, Some(hash(&name)));
        people.filter(move |person| {
            supplier_record(person, SCIM).is_some_and(|record| record.user_name.to_lowercase() == name)
        })
    }

    /// Returns the person whom SCIM names by this `id`.
    pub fn with_scim_person(&self, id: u64) -> Option<Person> {
        self.index.get(SCIM_PEOPLE, Some(id)).next()
    }

    /// Returns the people of a domain who have or had this name, in any spelling.
    pub fn with_name(&self, domain: &str, name: &str) -> impl Iterator<Item = Person> {
        let people = self.index.get(in_domain(domain, NAMES), Some(name_hash(name)));
        people.filter(move |person| domain_of(&person.address) == domain)
    }

    /// Returns the people of a domain who store a waiting row; with a `waiting_key` only those whose rows have that key.
    pub fn with_waiting_row(&self, domain: &str, key: Option<u64>) -> impl Iterator<Item = Person> {
        let people = self.index.get(in_domain(domain, WAITING_ROWS), key);
        people.filter(move |person| person.erasure == 0 && domain_of(&person.address) == domain)
    }

    /// Returns the number of waiting rows in these domains.
    pub fn questions_in(&self, domains: &[String]) -> usize {
        domains.iter().map(|domain| self.index.count_from(in_domain(domain, WAITING_ROWS), 0)).sum()
    }

    /// Returns the number of people in these domains whose `displaced_at` is not before a calendar time.
    pub fn displaced_in(&self, domains: &[String], since: u64) -> usize {
        domains.iter().map(|domain| self.index.count_from(in_domain(domain, DISPLACED), since)).sum()
    }

    /// Returns the catalogue as it will be after the erasure of some stored people, for a plan.
    pub fn without<'a>(&self, people: impl Iterator<Item = &'a Person>) -> Catalogue {
        let mut catalogue = self.clone();
        people.for_each(|person| catalogue.remove(person));
        catalogue
    }

    /// Returns the people whose sort keys begin with a text.
    pub(crate) fn sorted_from(&self, prefix: String) -> impl Iterator<Item = (&str, &Encoded)> {
        let from = (Bound::Included(Arc::<str>::from(&*prefix)), Bound::Unbounded);
        let people = self.sorted.range::<Arc<str>, _>(from).map(|(key, person)| (&**key, person));
        people.take_while(move |(key, _)| key.starts_with(&prefix))
    }

    pub fn tenants(&self) -> &NameMap<Tenant> {
        &self.tenants
    }

    /// Returns the domains of the tenants, each with the name of its tenant.
    pub fn domains(&self) -> &NameMap<String> {
        &self.domains
    }

    /// Returns a credential that has not ended.
    pub fn credential(&self, key: &[u8], now: u64) -> Option<&Pass> {
        self.credentials.get(key).map(Arc::as_ref).filter(|credential| lasts(credential, now))
    }

    pub fn credentials(&self, now: u64) -> impl Iterator<Item = &Pass> {
        self.credentials
            .into_iter()
            .map(|(_, credential)| &**credential)
            .filter(move |credential| lasts(credential, now))
    }

    /// Returns the credentials of a person, also those that have ended.
    pub fn credentials_of(&self, address: &str) -> impl Iterator<Item = &Pass> {
        let keys = self.by_subject.get(address).into_iter().flatten();
        keys.filter_map(|(key, ())| self.credentials.get(key).map(Arc::as_ref))
    }

    /// Returns the parts for a snapshot; none if the catalogue was never changed.
    pub fn into_parts(self) -> impl Iterator<Item = v1::RecordsPart> + Send {
        let part = v1::RecordsPart { version: self.version, ..v1::RecordsPart::default() };
        let people: Vec<_> =
            self.names.into_iter().map(|(name, person)| (name.clone(), person.clone())).collect();
        // The order of the names is the same in every build; that of the sort keys may differ.
        let people = people.into_iter().filter(|(name, person)| person.decoded().address == name.as_str());
        let people = chunks(people.map(|(_, person)| Bytes::from_owner(person.0)));
        let credentials: Vec<_> =
            self.credentials.into_iter().map(|(_, credential)| credential.clone()).collect();
        let credentials = chunks(credentials.into_iter().map(Arc::unwrap_or_clone));
        let tenants = chunks(self.tenants.values().cloned().collect::<Vec<_>>().into_iter());
        let renumberings = self.renumbering_parts();
        let released = self.released_parts();
        let [of_people, of_credentials, of_tenants] = [part.clone(), part.clone(), part.clone()];
        (self.version > 0)
            .then_some(part)
            .into_iter()
            .chain(renumberings)
            .chain(released)
            .chain(self.usage.parts(self.version))
            .chain(tenants.map(move |tenants| v1::RecordsPart { tenants, ..of_tenants.clone() }))
            .chain(people.map(move |people| v1::RecordsPart { people, ..of_people.clone() }))
            .chain(
                credentials.map(move |credentials| v1::RecordsPart {
                    passes: credentials,
                    ..of_credentials.clone()
                }),
            )
    }

    pub fn restore(&mut self, part: v1::RecordsPart) -> Result<(), prost::DecodeError> {
        self.version = part.version;
        self.restore_renumberings(part.renumberings);
        self.note_customers(part.known_customers.unwrap_or_default());
        self.usage.restore(&part.usage)?;
        for encoded in part.people {
            self.insert(&Person::decode(&*encoded)?);
        }
        part.tenants.into_iter().for_each(|tenant| self.insert_tenant(tenant));
        part.passes.into_iter().for_each(|credential| self.insert_credential(credential));
        Ok(())
    }

    fn set_person(
        &mut self,
        mut person: Person,
        now: u64,
        news: &mut CatalogueNews,
    ) -> Result<(), CatalogueRefusal> {
        let taken = |name: &str, owner: Person| CatalogueRefusal::Taken {
            name: name.to_owned(),
            owner: owner.address,
        };
        // Documents that are on their way would arrive after the erasure.
        if person.erasure > 0 && names(&person).any(|name| self.is_renumbering(name)) {
            return Err(CatalogueRefusal::Changed);
        }
        let before = self.person(&person.address);
        match &before {
            Some(before) if before.address != person.address => {
                return Err(taken(&person.address, before.clone()));
            }
            Some(before) if before.revision != person.revision || before.erasure > 0 => {
                return Err(CatalogueRefusal::Changed);
            }
            Some(before) => self.remove(before),
            None if person.revision > 0 => return Err(CatalogueRefusal::Changed),
            None => {}
        }
        if let Some((name, owner)) = names(&person)
            .filter(|name| *name != person.address)
            .find_map(|name| Some((name, self.person(name)?)))
        {
            return Err(taken(name, owner));
        }
        let before = before.unwrap_or_default();
        if let Some(owner) = person.identity.as_ref().and_then(|identity| self.with_identity(identity)) {
            return Err(taken("this identity", owner));
        }
        if let Some(owner) = self.holder_of_new_user_name(&before, &person) {
            return Err(taken("this userName", owner));
        }
        (person.revision, person.since) =
            (self.version, if before.revision == 0 || before.id != person.id { now } else { before.since });
        if person.erasure > 0 {
            person.erasure = self.version;
        }
        let has_lost_login = has_lost_page_login(&before, &person) || is_blocked(&person);
        let is_replaced = before.revision > 0 && before.id != person.id;
        let [old_ha1s, new_ha1s] = [&before, &person].map(|person| {
            person.account.as_ref().map(|account| &account.ha1s).filter(|ha1s| !ha1s.is_empty())
        });
        let is_outdated =
            |session: &Pass| has_lost_login || old_ha1s != new_ha1s && session.name == crate::BY_SIP_PASSWORD;
        let ends = |credential: &&Pass| {
            person.erasure > 0
                || is_replaced
                || credential.kind() == PassKind::Session && is_outdated(credential)
        };
        let ended: Vec<_> = self
            .credentials_of(&person.address)
            .filter(ends)
            .map(|credential| credential.key.clone())
            .collect();
        ended.iter().for_each(|key| _ = self.remove_credential(key));
        news.people.extend(
            names(&before).chain(names(&person)).filter(|name| !name.is_empty()).map(PresentityKey::restored),
        );
        news.concerns_all |= before.addresses != person.addresses;
        self.insert(&person);
        Ok(())
    }

    /// Finds the winner of two requests of SCIM that were planned at the same time. A replica does not know the tenants of the
    /// settings, so each of their domains counts alone.
    fn holder_of_new_user_name(&self, before: &Person, person: &Person) -> Option<Person> {
        let name = &supplier_record(person, SCIM)?.user_name;
        if supplier_record(before, SCIM).is_some_and(|record| record.user_name == *name) {
            return None;
        }
        let domain = domain_of(&person.address);
        let tenant = self.domains.get(domain);
        let is_in_tenant =
            |other: &str| other == domain || tenant.is_some() && self.domains.get(other) == tenant;
        self.with_user_name(name).find(|other| other.erasure == 0 && is_in_tenant(domain_of(&other.address)))
    }

    fn finish_erasures(&mut self, upto: u64, news: &mut CatalogueNews) {
        self.advance_renumberings(upto, news);
        let erased = self.leaving().filter(|(_, since)| *since <= upto);
        for person in erased.filter_map(|(address, _)| self.person(address.as_str())).collect::<Vec<_>>() {
            news.people.extend(names(&person).map(PresentityKey::restored));
            news.concerns_all |= !person.addresses.is_empty();
            self.remove(&person);
        }
    }

    fn insert(&mut self, person: &Person) {
        let encoded = Encoded(person.encode_to_vec().into());
        names(person)
            .for_each(|name| _ = self.names.insert_cow(PresentityKey::restored(name), encoded.clone()));
        self.index.insert(person, &encoded);
        self.sorted.insert_cow(sort_key(person).into(), encoded);
        if person.erasure > 0 {
            self.leaving.insert_cow(PresentityKey::restored(&person.address), person.erasure);
        }
        if is_blocked(person) {
            self.blocked.insert_cow(PresentityKey::restored(&person.address), ());
        }
        if person.vouching.is_some() {
            self.vouched.insert_cow(PresentityKey::restored(&person.address), ());
        }
        self.sip_passwords += usize::from(!stored_ha1s(person).is_empty());
        self.counts.count(person, 1);
        self.supplied += usize::from(person.is_supplied);
        self.passwords += usize::from(!person.password_hash.is_empty());
    }

    fn remove(&mut self, person: &Person) {
        names(person).for_each(|name| _ = self.names.remove_cow(&PresentityKey::restored(name)));
        self.index.remove(person);
        self.sorted.remove_cow(&Arc::<str>::from(sort_key(person)));
        self.leaving.remove_cow(&PresentityKey::restored(&person.address));
        self.blocked.remove_cow(&PresentityKey::restored(&person.address));
        self.vouched.remove_cow(&PresentityKey::restored(&person.address));
        self.sip_passwords -= usize::from(!stored_ha1s(person).is_empty());
        self.counts.count(person, -1);
        self.supplied -= usize::from(person.is_supplied);
        self.passwords -= usize::from(!person.password_hash.is_empty());
    }

    fn set_tenant(&mut self, tenant: Tenant, now: u64) -> Result<(), CatalogueRefusal> {
        let before = self.tenants.get(&tenant.name).cloned().unwrap_or_default();
        if before.revision != tenant.revision {
            return Err(CatalogueRefusal::Changed);
        }
        let other = |domain: &String| {
            Some((domain.clone(), self.domains.get(domain).filter(|name| **name != tenant.name)?))
        };
        if let Some((name, owner)) = tenant.domains.iter().find_map(other) {
            return Err(CatalogueRefusal::Taken { name, owner: format!("the tenant {owner}") });
        }
        let lost: Vec<_> = before.domains.iter().filter(|domain| !tenant.domains.contains(domain)).collect();
        // A removal reads the credentials of all tenants.
        if !lost.is_empty() {
            self.remove_tokens(|scope| lost.contains(&scope));
        }
        let domains_since = tenant
            .domains
            .iter()
            .map(|domain| {
                since(&before, domain).or(since(&tenant, domain).filter(|since| *since == 0)).unwrap_or(now)
            })
            .collect();
        self.insert_tenant(Tenant { revision: self.version, domains_since, ..tenant });
        Ok(())
    }

    fn insert_tenant(&mut self, tenant: Tenant) {
        for former in self.tenants.get(&tenant.name).into_iter().flat_map(|before| &before.domains) {
            if !tenant.domains.contains(former) {
                self.domains.remove(former);
            }
        }
        // Readers compare the maps of two versions, so a change of an option must leave the domains as they are.
        for domain in &tenant.domains {
            if self.domains.get(domain) != Some(&tenant.name) {
                self.domains.insert(domain.clone(), tenant.name.clone());
            }
        }
        self.tenants.insert(tenant.name.clone(), tenant);
    }

    /// The tokens of the tenant and its right to watch others end, so that a later tenant with the same name has neither.
    fn remove_tenant(&mut self, name: &str) -> Result<(), CatalogueRefusal> {
        let tenant = self.tenants.get(name).cloned().ok_or(CatalogueRefusal::Changed)?;
        self.tenants.remove(name);
        if tenant.domains.is_empty() {
            return Ok(());
        }
        let watched =
            self.tenants.values().filter(|other| other.watched_by.iter().any(|watcher| watcher == name));
        for mut other in watched.cloned().collect::<Vec<_>>() {
            other.watched_by.retain(|watcher| watcher != name);
            other.revision = self.version;
            self.tenants.insert(other.name.clone(), other);
        }
        tenant.domains.iter().for_each(|domain| self.domains.remove(domain));
        self.remove_tokens(|scope| scope == name || tenant.domains.contains(scope));
        Ok(())
    }

    fn remove_tokens(&mut self, has_ended: impl Fn(&String) -> bool) {
        let ended: Vec<_> = self
            .credentials(0)
            .filter(|credential| has_ended(&credential.scope))
            .map(|credential| credential.key.clone())
            .collect();
        ended.iter().for_each(|key| _ = self.remove_credential(key));
    }

    /// A new invitation replaces the earlier one.
    fn add_credential(&mut self, credential: Pass) -> Result<(), CatalogueRefusal> {
        let is_of_user = |person: Person| person.id == credential.person && person.erasure == 0;
        if self.credentials.get(&credential.key).is_some()
            || credential.person != 0 && !self.person(&credential.address).is_some_and(is_of_user)
        {
            return Err(CatalogueRefusal::Changed);
        }
        let room = match credential.kind() {
            PassKind::Token => usize::MAX,
            PassKind::Invitation => 0,
            PassKind::Session => Catalogue::MAX_SESSIONS - 1,
        };
        let alike = self.credentials_of(subject(&credential)).filter(|other| other.kind == credential.kind);
        let mut alike: Vec<_> = alike.map(|other| (other.began, other.key.clone())).collect();
        alike.sort_unstable();
        alike.iter().rev().skip(room).for_each(|(_, key)| _ = self.remove_credential(key));
        self.insert_credential(credential);
        Ok(())
    }

    fn insert_credential(&mut self, credential: Pass) {
        // The bytes of a command share the memory of the whole log entry.
        let key = Bytes::copy_from_slice(&credential.key);
        if credential.ends > 0 {
            self.ends.insert_cow((credential.ends, key.clone()), ());
        }
        self.by_subject.get_or_default_cow(subject(&credential).into()).insert_cow(key.clone(), ());
        self.credentials.insert_cow(key.clone(), Arc::new(Pass { key, ..credential }));
    }

    pub(crate) fn remove_credential(&mut self, key: &Bytes) -> Option<()> {
        let credential = self.credentials.remove_cow(key)?;
        self.ends.remove_cow(&(credential.ends, key.clone()));
        let keys = self.by_subject.get_mut_cow(subject(&credential))?;
        keys.remove_cow(key);
        if keys.len() == 0 {
            self.by_subject.remove_cow(&Arc::<str>::from(subject(&credential)));
        }
        Some(())
    }
}

impl Encoded {
    pub fn decoded(&self) -> Person {
        // `Catalogue::insert` has encoded it.
        Person::decode(&*self.0).unwrap_or_default()
    }
}

impl CatalogueNews {
    pub fn add(&mut self, other: CatalogueNews) {
        self.people.extend(other.people);
        self.concerns_all |= other.concerns_all;
    }
}

/// Returns whether a change has replaced or removed the password of the pages or the identity.
pub(crate) fn has_lost_page_login(before: &Person, after: &Person) -> bool {
    !before.password_hash.is_empty() && before.password_hash != after.password_hash
        || before.identity.is_some() && before.identity != after.identity
}

/// Returns the main address, the aliases and the logins of a person.
pub fn names(person: &Person) -> impl Iterator<Item = &str> {
    let logins = person.account.iter().flat_map(|account| &account.logins);
    [&person.address].into_iter().chain(&person.addresses).chain(logins).map(String::as_str)
}

/// Returns the calendar time at which a tenant got a domain.
pub(crate) fn since(tenant: &Tenant, domain: &str) -> Option<u64> {
    tenant.domains.iter().zip(&tenant.domains_since).find(|(own, _)| *own == domain).map(|(_, since)| *since)
}

fn hash(text: &str) -> u64 {
    placement::hash(text.as_bytes())
}

/// Returns the address of the person of a credential; otherwise the name of the token.
fn subject(credential: &Pass) -> &str {
    if credential.address.is_empty() { &credential.name } else { &credential.address }
}

fn lasts(credential: &Pass, now: u64) -> bool {
    credential.ends == 0 || now < credential.ends
}

fn chunks<T>(mut items: impl Iterator<Item = T>) -> impl Iterator<Item = Vec<T>> {
    std::iter::from_fn(move || {
        Some(items.by_ref().take(Catalogue::PART).collect::<Vec<_>>()).filter(|part| !part.is_empty())
    })
}

#[cfg(test)]
mod tests;
