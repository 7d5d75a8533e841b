//! Reads and changes the catalogue for the services and jobs of a manager.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use catalogue::{BadChangeKind, CatalogueRefusal, DomainTable, Editor, PersonChange, Tenancy};
use placement::{GroupId, PresentityKey};
use presence::format::resource_lists::MAX_ENTRIES;
use presence_agent::api::{ApiReply, ApiRequest, CatalogueState, Cause, ChangeCatalogue, Write};
use presence_agent::shard::CommandRefusal;
use prost::Message as _;
use proto::v1::catalogue_change::Kind;
use proto::v1::{self, AuditEntry, CatalogueChange, ConnectorRights, Person};
use ring::rand::{SecureRandom, SystemRandom};
use tonic::{Code, Status};
use tracing::debug;

use crate::call;
use crate::groups::api_link::{ApiLink, MemberApi, failure};
use crate::refusals::{full, refusal};

/// The bytes of the people and audit entries in one command, which has at most 60 KiB.
const BATCH_BYTES: usize = 40 * 1024;
/// The new people of an import who are sorted at a time; see [`batches`].
const SORTED_TOGETHER: usize = 4_096;
/// How long a manager waits for a version that another one has committed.
const REACH: Duration = Duration::from_secs(2);
/// How often a change is planned while others change the same record.
const ATTEMPTS: usize = 5;

/// The calls to the group of the catalogue.
#[derive(Clone, Copy)]
pub struct CatalogueLink<'a> {
    link: &'a ApiLink,
}

/// Returns the slot that every manager needs.
pub fn catalogue_slot() -> placement::Slot {
    placement::Slot::of(&catalogue::catalogue_key())
}

impl MemberApi {
    /// Returns the group that stores the catalogue.
    pub fn home(&self) -> GroupId {
        self.demux.group_of(&catalogue::catalogue_key())
    }

    /// Returns the served domains: those of the settings, and those of the catalogue.
    pub fn domains(&self) -> Result<DomainTable, Status> {
        self.catalogue.borrow().as_ref().map(|state| state.tenancy.served().clone()).ok_or_else(not_serving)
    }

    /// Returns the catalogue of this replica. A manager without a majority has none, because it would accept revoked tokens.
    pub fn catalogue(&self) -> Result<CatalogueState, Status> {
        let state = self.catalogue.borrow().clone().ok_or_else(not_serving)?;
        match self.demux.serves(self.home()) {
            true => Ok(state),
            false => Err(Status::unavailable(
                "this manager reaches no majority of the managers, or is starting or stopping; it may only be too slow for the others; nothing was changed",
            )),
        }
    }

    /// Returns the last catalogue of this replica, also without a majority.
    pub fn known_catalogue(&self) -> Tenancy {
        self.catalogue.borrow().as_ref().map(|state| state.tenancy.clone()).unwrap_or_default()
    }

    pub fn editor<'a>(&self, tenancy: &'a Tenancy, rights: &'a ConnectorRights) -> Editor<'a> {
        Editor { tenancy, rights, has_accounts: self.has_accounts }
    }

    /// Returns the calendar time of the catalogue in milliseconds, by which credentials end.
    pub fn catalogue_time(&self) -> u64 {
        self.catalogue_stamp().calendar_time()
    }

    pub fn catalogue_stamp(&self) -> cluster::Stamp {
        self.demux.group(self.home()).as_ref().unwrap_or(&self.system).now()
    }

    /// Returns the list of a department or a tenant as a stored list; empty if the address has none.
    pub fn list_of_catalogue(&self, address: &PresentityKey) -> Result<Bytes, Status> {
        let people = self
            .catalogue()?
            .tenancy
            .list(address.as_str(), address.as_str(), usize::MAX)
            .unwrap_or_default();
        if people.len() > MAX_ENTRIES {
            let fault =
                format!("{address} has {} people, and a list has at most {MAX_ENTRIES}", people.len());
            return Err(refusal(BadChangeKind::Conflict.because(
                fault,
                "use smaller lists, or page through the people, as the reception page does",
            )));
        }
        Ok(people.iter().map(PresentityKey::as_str).collect::<Vec<_>>().join(" ").into())
    }

    /// Refuses changed records that would exceed the limit of the cluster or of a tenant.
    pub fn check_room<'a>(
        &self,
        tenancy: &Tenancy,
        people: impl IntoIterator<Item = &'a Person>,
    ) -> Result<(), Status> {
        let people: Vec<_> = people.into_iter().collect();
        let added = people.iter().filter(|person| person.revision == 0 && person.erasure == 0).count();
        if added > 0 && tenancy.catalogue.len() + added > self.limits().people {
            return Err(full("people", self.limits().people));
        }
        catalogue::PeopleRoom::new(tenancy).take_all(people).map_err(|bad| {
            metrics::counter!(crate::metrics::FULL, "bound" => "people_of_tenant").increment(1);
            refusal(bad)
        })
    }

    /// Returns whether a client may not change what the operator has set for its tenant.
    pub fn locks_entries_for(&self, rights: &ConnectorRights) -> bool {
        !rights.is_operator
            && self.catalogue.borrow().as_ref().is_none_or(|state| state.locks_operator_entries)
    }

    pub fn leads_home(&self) -> bool {
        self.demux.group(self.home()).is_some_and(|home| home.leading().is_some())
    }
}

impl ApiLink {
    pub fn catalogue(&self) -> CatalogueLink<'_> {
        CatalogueLink { link: self }
    }
}

impl CatalogueLink<'_> {
    /// Returns the catalogue with every change that was committed before.
    pub async fn newest(self) -> Result<Tenancy, Status> {
        self.link.catch_up(self.link.api()?.home()).await?;
        Ok(self.link.api()?.catalogue()?.tenancy)
    }

    /// Returns the version with the changes, once this manager has it. ABORTED if a record has changed since it was read.
    pub async fn change(
        self,
        write: Write,
        changes: Vec<CatalogueChange>,
        audit: Vec<AuditEntry>,
    ) -> Result<u64, Status> {
        let request = ApiRequest::ChangeCatalogue(ChangeCatalogue { changes, audit, write });
        match self.link.call(self.link.api()?.home(), request).await? {
            ApiReply::CatalogueAt(version) => {
                // The change is stored, so the answer must not say that nothing was changed.
                self.reach(version).await.map_err(|_| failure(ApiReply::Unknown))?;
                Ok(version)
            }
            ApiReply::Refused(CommandRefusal::Catalogue(changed @ CatalogueRefusal::Changed)) => {
                Err(Status::aborted(format!("{changed}; retry")))
            }
            reply => Err(failure(reply)),
        }
    }

    /// Makes the change that `plan` derives from the newest catalogue, again if another change came between. Returns the version.
    pub async fn edit(
        self,
        plan: impl Fn(&Tenancy) -> Result<Option<ChangeCatalogue>, Status>,
    ) -> Result<u64, Status> {
        for _ in 0..ATTEMPTS {
            let tenancy = self.newest().await?;
            let Some(ChangeCatalogue { changes, audit, write }) = plan(&tenancy)? else {
                // This may be the repeat of a write that is stored, and that some groups have not recorded yet.
                return self.recorded_version().await;
            };
            match self.change(write, changes, audit).await {
                Err(status) if status.code() == Code::Aborted => {}
                result => return result,
            }
        }
        Err(Status::unavailable("other requests change this record at the same time; retry"))
    }

    /// Changes a person; see [`Self::edit_or_repeat`].
    pub async fn edit_person(
        self,
        write: &Write,
        address: &PresentityKey,
        plan: impl Fn(&Tenancy) -> Result<Option<ChangeCatalogue>, Status>,
    ) -> Result<u64, Status> {
        let outdated = Person { address: address.to_string(), revision: u64::MAX, ..Person::default() };
        self.edit_or_repeat(write, Kind::SetPerson(outdated), plan).await
    }

    /// Does what [`Self::edit`] does, but accepts the repeat of a stored write, whose first attempt has made its own condition false.
    /// `outdated` is a change of the same record, with a revision that no record has.
    pub async fn edit_or_repeat(
        self,
        write: &Write,
        outdated: Kind,
        plan: impl Fn(&Tenancy) -> Result<Option<ChangeCatalogue>, Status>,
    ) -> Result<u64, Status> {
        let conflict = match self.edit(plan).await {
            Err(status)
                if matches!(status.code(), Code::FailedPrecondition | Code::NotFound)
                    && write.idempotency_key.is_some() =>
            {
                status
            }
            result => return result,
        };
        // Only the log knows the idempotency keys, and it checks the key before the revision. So the command never changes anything, and
        // succeeds only as a repeat.
        let changes = vec![catalogue::change(outdated)];
        self.change(write.clone(), changes, Vec::new()).await.map_err(|_| conflict)?;
        debug!("A write with a false condition is the repeat of a stored write");
        self.recorded_version().await
    }

    /// Returns the present version, once all reachable groups have recorded it.
    async fn recorded_version(self) -> Result<u64, Status> {
        self.change(Write::internal(), Vec::new(), Vec::new()).await
    }

    /// Returns the addresses of all stored lists. UNAVAILABLE if a group has not reported its lists since the start of this manager.
    pub async fn all_lists(self) -> Result<BTreeSet<PresentityKey>, Status> {
        Ok(call!(self.link, self.link.api()?.home(), ApiRequest::AllLists, Addresses(lists))
            .into_iter()
            .collect())
    }

    /// Returns the addresses of the lists that this manager knows, so that people can be changed while another group has no majority.
    pub async fn stored_lists(self) -> Result<BTreeSet<PresentityKey>, Status> {
        Ok(call!(self.link, self.link.api()?.home(), ApiRequest::Lists, Addresses(lists))
            .into_iter()
            .collect())
    }

    /// Returns the present and former aliases of a person, without those that another person, an account or a list has by now.
    pub async fn addresses_to_erase(self, tenancy: &Tenancy, person: &Person) -> Result<Vec<String>, Status> {
        let api = self.link.api()?;
        let aliases = || person.addresses.iter().chain(&person.former_addresses);
        // An unknown list at an alias would be erased with the person.
        let is_in_lost_group =
            |alias: &String| api.demux.is_lost(api.demux.group_of(&PresentityKey::restored(alias)));
        let lists = if aliases().any(is_in_lost_group) {
            self.all_lists().await?
        } else {
            self.stored_lists().await?
        };
        let mut own = Vec::new();
        for address in aliases().filter(|alias| !lists.contains(alias.as_str())) {
            let is_free =
                tenancy.catalogue.person(address).is_none_or(|owner| owner.address == person.address);
            let account = self.link.resolve(PresentityKey::restored(address)).await?;
            let is_foreign =
                !api.has_accounts && account.is_account && account.main.as_str() != person.address;
            if is_free && !is_foreign && !own.contains(address) {
                own.push(address.clone());
            }
        }
        Ok(own)
    }

    /// Refuses an alias of a person that billing gives to another account, because the request may mean either of the two.
    pub async fn refuse_moved(self, tenancy: &Tenancy, address: &PresentityKey) -> Result<(), Status> {
        let person =
            tenancy.catalogue.present(address.as_str()).filter(|person| person.address != address.as_str());
        let Some(person) = person.filter(|_| self.link.api().is_ok_and(|api| !api.has_accounts)) else {
            return Ok(());
        };
        let account = self.link.resolve(address.clone()).await?;
        if account.is_account && account.main.as_str() != person.address {
            return Err(refusal(BadChangeKind::Invalid.because(
                format!(
                    "{address} belongs to {} in the directory, and to another account in billing",
                    person.address
                ),
                "name the person's main address, and correct the aliases in the directory",
            )));
        }
        Ok(())
    }

    /// Stores people in as few commands as possible. `progress` gets the number of stored people and the version after each command;
    /// `may_continue` is asked before each.
    pub async fn store_people(
        self,
        people: Vec<PersonChange>,
        write: &Write,
        progress: &mut (dyn FnMut(usize, u64) + Send),
        may_continue: &mut (dyn FnMut() -> bool + Send),
    ) -> Result<(), Status> {
        let actor = write.audit_entry();
        let mut stored = 0;
        // SCIM stores one person at a time, which is not worth a thread.
        let batches = match people.len() {
            0 | 1 => Ok(batches(people, &actor)),
            _ => runtime::allocator::spawn_large(move || batches(people, &actor)).await,
        };
        for batch in batches.map_err(|error| Status::internal(error.to_string()))? {
            let unreadable = |error: prost::DecodeError| Status::internal(error.to_string());
            let v1::ChangeCatalogue { changes, audit, .. } =
                v1::ChangeCatalogue::decode(&*batch).map_err(unreadable)?;
            let audit = v1::AuditEntries::decode(audit).map_err(unreadable)?.entries;
            stored += changes.len();
            if !may_continue() {
                return Err(Status::aborted("the managers paused for several seconds"));
            }
            // A series outlasts the deadline of its beginning, so each command gets a deadline of its own.
            let part = Write { deadline: None, ..write.part(&stored.to_string()) };
            progress(stored, self.change(part, changes, audit).await?);
        }
        Ok(())
    }

    pub async fn reach(self, version: u64) -> Result<(), Status> {
        let mut catalogue = self.link.api()?.catalogue.clone();
        let has_version = |state: &Option<CatalogueState>| {
            state.as_ref().is_some_and(|state| state.tenancy.catalogue.version() >= version)
        };
        match tokio::time::timeout(REACH, catalogue.wait_for(has_version)).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(not_serving()),
        }
    }
}

/// Encodes the commands. Decoded people take three times the memory, and the growing catalogue would settle in the pages between them.
fn batches(mut people: Vec<PersonChange>, actor: &AuditEntry) -> Vec<Vec<u8>> {
    // A command copies the parts of the indexes that it changes, so its people should be neighbours by department as well as by their
    // lines. Only new people can be stored in any order.
    let added = people.chunk_by_mut(|(one, _), (next, _)| one.revision == 0 && next.revision == 0);
    for part in added.flat_map(|people| people.as_chunks_mut::<SORTED_TOGETHER>().0) {
        part.sort_by_cached_key(|(person, _)| (person.department.clone(), person.name.clone()));
    }
    let mut people = people.into_iter().peekable();
    let mut batches = Vec::new();
    while people.peek().is_some() {
        let mut changes = Vec::new();
        let mut entries = Vec::new();
        let mut bytes = 0;
        while let Some(change) = people.next_if(|_| bytes < BATCH_BYTES) {
            let entry = catalogue::audit_entry(actor, &change);
            bytes += change.0.encoded_len() + entry.encoded_len() + 8;
            changes.push(catalogue::change(Kind::SetPerson(change.0)));
            entries.push(entry);
        }
        let audit = v1::AuditEntries { entries }.encode_to_vec().into();
        batches.push(v1::ChangeCatalogue { changes, audit, ..Default::default() }.encode_to_vec());
    }
    batches
}

/// Refuses a new address of a person that a stored list has: phones would get the list, and an erasure would remove it.
pub fn refuse_lists(
    tenancy: &Tenancy,
    lists: &BTreeSet<PresentityKey>,
    person: &Person,
) -> Result<(), Status> {
    match catalogue::names(person)
        .find(|name| lists.contains(*name) && tenancy.catalogue.person(name).is_none())
    {
        Some(list) => Err(refusal(
            BadChangeKind::Conflict
                .because(reasons::address_of_list(&list), reasons::other_address_than_list()),
        )),
        None => Ok(()),
    }
}

/// Returns the id of a new person.
pub fn new_id() -> u64 {
    let mut id = [0; 8];
    SystemRandom::new().fill(&mut id).expect("the system has random numbers");
    u64::from_le_bytes(id)
}

fn not_serving() -> Status {
    failure(ApiReply::Unavailable(Cause::NotServing))
}
