//! The operations about people. The managers store and check the records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use catalogue::Maker;
use placement::PresentityKey;
use proto::{Precondition, Right, op, v1};
use tokio::time::{sleep, timeout_at};
use tonic::Code;

use crate::clients::caller::Caller;
use crate::clients::rights::Rights;
use crate::clients::throttle::RequestKind;
use crate::error::{ApiError, ApiResult};
use crate::features::credentials::CredentialApi;
use crate::features::documents::DocumentApi;
use crate::gate::checks::check_search;
use crate::gate::{ApiGate, conditional, of_domain};
use crate::managers::ManagerClient;
use crate::managers::writes::answer_by;

/// The most people in one answer.
pub const MAX_PAGE: u32 = 1_000;
/// The interval at which a request checks whether its erasure has ended.
const ERASURE_CHECK: Duration = Duration::from_millis(100);
/// The time that a request keeps for its answer after it has waited for an erasure.
const ANSWER_TIME: Duration = Duration::from_millis(500);
const STILL_REGISTERED: &str = "phones with the former password get calls until their registrations expire; a block ends the registrations";

/// An erasure that has begun.
pub struct Erasure {
    pub address: String,
    /// The accounts file or billing has the account, so the person will return.
    pub has_account: bool,
    /// A PBX reports the calls of the extension, also later ones.
    pub has_pbx: bool,
    /// Billing did not answer about the account.
    pub is_unchecked: bool,
    pub is_finished: bool,
    /// The warning about the tokens that the person made; empty if there are none.
    pub tokens_left: String,
}

pub struct PeopleApi {
    pub managers: Arc<ManagerClient>,
    pub gate: Arc<ApiGate>,
    pub documents: DocumentApi,
    pub credentials: CredentialApi,
}

impl PeopleApi {
    /// Returns a page of people. Sets `rights` and `reader` of the request. Users, reception and screens get the people whom they may find,
    /// with their names, departments and addresses only.
    pub async fn find(&self, caller: &Caller, request: v1::FindPeopleRequest) -> ApiResult<v1::FoundPeople> {
        let mut request = self.gate.admit::<op::FindPeople>(caller, request).await?;
        check_search(&request.search)?;
        if let Some(Rights::User(user)) = &caller.rights {
            // The token of a removed account opens nothing.
            self.gate.authorize(Right::ReadState, caller, user).await?;
            // The manager knows the other domains of the user's tenant.
            request.rights = Some(v1::ConnectorRights::default());
        }
        request.reader = caller.reader();
        if request.limit == 0 {
            request.limit = MAX_PAGE;
        }
        let mut found = self.managers.read::<op::FindPeople>(request).await?;
        if caller.reader().is_some() {
            found.people = found.people.into_iter().map(for_colleagues).collect();
        }
        Ok(found)
    }

    /// Returns those of some URIs that are people, by their URIs, for an export. An export does not depend on the directory, so the people
    /// about whom no manager answers are left out.
    pub async fn named(&self, caller: &Caller, uris: BTreeSet<String>) -> BTreeMap<String, v1::Person> {
        let mut people = BTreeMap::new();
        let Ok(rights) = self.gate.access.check::<op::Export>(caller) else { return people };
        let addresses: Vec<_> =
            uris.iter().filter_map(|uri| Some(PresentityKey::of(uri)?.to_string())).collect();
        for addresses in addresses.chunks(MAX_PAGE as usize) {
            let request = v1::FindPeopleRequest {
                rights: Some(rights.clone()),
                addresses: addresses.to_vec(),
                limit: MAX_PAGE,
                ..Default::default()
            };
            let found = self.managers.read::<op::FindPeople>(request).await;
            let found = found.unwrap_or_default().people.into_iter().filter_map(|shown| shown.person);
            people.extend(found.map(|person| (PresentityKey::restored(&person.address).uri(), person)));
        }
        people
    }

    /// Returns the address that a user, a number or the name of a person means.
    pub async fn find_name(&self, caller: &Caller, name: &str) -> ApiResult<PresentityKey> {
        let request = v1::FindNameRequest { rights: None, name: name.to_owned() };
        let request = self.gate.admit::<op::FindName>(caller, request).await?;
        check_search(name)?;
        if name.contains('@') {
            return self.gate.addresses.presentity(name);
        }
        let found = self.managers.read::<op::FindName>(request).await;
        let found = match found {
            // The answer and its suggestions may name people whom this reader may not find.
            Ok(found) if caller.reader().is_some() => {
                let request =
                    v1::FindPeopleRequest { addresses: vec![found.address.clone()], ..Default::default() };
                (!self.find(caller, request).await?.people.is_empty()).then_some(found)
            }
            Err(status)
                if caller.reader().is_some()
                    && matches!(status.code(), Code::NotFound | Code::InvalidArgument) =>
            {
                None
            }
            found => Some(found?),
        };
        match found {
            Some(found) => Ok(PresentityKey::restored(&found.address)),
            // An address without an account, such as a parking slot, has no spaces.
            None if name.trim().contains(' ') => match notation::number(name) {
                Ok(Some(number)) => self.gate.addresses.user_for(caller, &number),
                _ => {
                    let error = reasons::no_single_person(&format_args!("{name:?}"));
                    Err(ApiError::not_found(error, reasons::write_domain()))
                }
            },
            None => self.gate.addresses.user_for(caller, name),
        }
    }

    /// Returns a person with phones and kept messages, to an administrator or to that person.
    pub async fn get(&self, caller: &Caller, address: &PresentityKey) -> ApiResult<v1::PersonDetails> {
        let request = v1::GetPersonRequest { rights: None, address: address.uri() };
        let request = self.gate.admit::<op::GetPerson>(caller, request).await?;
        self.stored_person(request.rights.unwrap_or_default(), &request.address).await
    }

    /// Returns whether neither the directory nor billing knows an address; `false` if the managers do not answer.
    pub async fn is_unknown_address(&self, caller: &Caller, address: &PresentityKey) -> bool {
        self.get(caller, address).await.is_ok_and(|details| details.person.is_none())
            && self.gate.readers.resolve(RequestKind::Read, address).await.is_ok_and(|user| !user.is_account)
    }

    /// Adds or changes a person. The person must be new with `is_new`, and must exist without it.
    pub async fn set(
        &self,
        caller: &Caller,
        fields: v1::PersonFields,
        is_new: bool,
        condition: &Precondition,
    ) -> ApiResult<v1::PersonChanged> {
        let request = v1::SetPersonRequest { rights: None, fields: Some(fields.clone()), is_new };
        let request = self.gate.admit::<op::SetPerson>(caller, request).await?;
        let is_demoted = fields
            .role
            .as_deref()
            .and_then(catalogue::role_of)
            .is_some_and(|role| role != v1::Role::Administrator);
        let changes_password = fields.sip_password.is_some() || fields.ha1.is_some();
        let may_lose_rights =
            !is_new && (is_demoted || fields.is_blocked() || fields.resets_login || changes_password);
        let user = PresentityKey::restored(&fields.address);
        let mut before = v1::PersonDetails::default();
        if !is_new && !fields.is_blocked() && (changes_password || fields.is_blocked.is_some()) {
            before = self.details_or_default(&user).await;
        }
        let request = conditional(request, condition);
        let mut changed = self.managers.perform::<op::SetPerson>(caller, request).await?;
        self.managers.reach(changed.version).await;
        if may_lose_rights
            && let Some(person) = changed.person.as_ref().and_then(|shown| shown.person.as_ref())
        {
            let tokens = self.credentials.tokens_left_by(caller, Maker::Person(&person.address)).await;
            changed.warning = joined(&changed.warning, &tokens);
        }
        if let Some(forwards) = self.resumed_forwards(&user, &before).await {
            changed.warning = joined(&changed.warning, &forwards);
        }
        let has_password = changed.person.as_ref().is_some_and(|shown| shown.has_sip_password);
        if changes_password && has_password && !before.phones.is_empty() {
            changed.warning = joined(&changed.warning, STILL_REGISTERED);
        }
        Ok(changed)
    }

    /// Gives a person another main address. Returns the person at that address.
    pub async fn renumber(
        &self,
        caller: &Caller,
        address: &PresentityKey,
        extension: http_api::json::NewExtension,
        condition: &Precondition,
    ) -> ApiResult<v1::PersonChanged> {
        let to = match sheets::typed_extension(&extension.to) {
            Ok(to) => to,
            Err(_) if extension.swap => self.find_name(caller, &extension.to).await?.to_string(),
            Err(bad) => {
                return Err(ApiError::bad_request(reasons::bad_extension(&bad), reasons::name_needs_swap()));
            }
        };
        let request = v1::RenumberRequest { rights: None, address: address.uri(), to, swaps: extension.swap };
        let changed = self.gate.call_if::<op::RenumberPerson>(caller, request, condition).await?;
        self.managers.reach(changed.version).await;
        Ok(changed)
    }

    /// Makes one entry of two, or returns what that would keep.
    pub async fn merge(
        &self,
        caller: &Caller,
        address: &PresentityKey,
        merge: http_api::json::MergeWith,
        condition: &Precondition,
    ) -> ApiResult<v1::PeopleMerged> {
        let other = match sheets::typed_extension(&merge.with) {
            Ok(other) if other.contains('@') => other,
            Ok(user) => format!("{user}@{}", address.domain()),
            Err(_) => self.find_name(caller, &merge.with).await?.uri(),
        };
        let request = v1::MergeRequest {
            rights: None,
            address: address.uri(),
            other,
            is_preview: merge.preview,
            pairs: Vec::new(),
        };
        let merged = self.gate.call_if::<op::MergePeople>(caller, request, condition).await?;
        self.managers.reach(merged.version).await;
        Ok(merged)
    }

    /// Returns the people who may be listed twice, to a client who may merge them.
    pub async fn unpaired(&self, caller: &Caller) -> ApiResult<http_api::json::UnpairedPeople> {
        self.gate.access.scope(Right::Administer("pairs of people"), caller)?;
        let request = v1::FindPeopleRequest { wants_unpaired: true, limit: 1, ..Default::default() };
        let unpaired = self.find(caller, request).await?.unpaired;
        let unpaired = unpaired.ok_or_else(|| {
            ApiError::conflict("a manager of an older release cannot list pairs", "finish the upgrade")
        })?;
        Ok(unpaired.into())
    }

    /// Merges all pairs, or none.
    pub async fn merge_pairs(&self, caller: &Caller, pairs: &[http_api::json::PersonPair]) -> ApiResult<()> {
        if pairs.is_empty() {
            return Err(ApiError::bad_request(reasons::no_pair(), reasons::choose_pair()));
        }
        let mut request = v1::MergeRequest::default();
        for pair in pairs {
            let person = self.gate.addresses.person_address(caller, &pair.person)?;
            let entry = match sheets::typed_extension(&pair.entry) {
                Ok(entry) if entry.contains('@') => entry,
                Ok(user) => format!("{user}@{}", person.domain()),
                Err(bad) => {
                    return Err(ApiError::bad_request(
                        format!("the number for {person} {bad}"),
                        "write an extension or an address",
                    ));
                }
            };
            request.pairs.push(v1::PersonPair {
                person: person.uri(),
                person_id: pair.person_id.clone(),
                entry,
                entry_id: pair.entry_id.clone(),
            });
        }
        let merged = self.gate.call_if::<op::MergePeople>(caller, request, Precondition::NONE).await?;
        self.managers.reach(merged.version).await;
        Ok(())
    }

    /// Begins to erase everything of a person, and waits for the end as long as the request may take.
    pub async fn erase(
        &self,
        caller: &Caller,
        address: &PresentityKey,
        condition: &Precondition,
    ) -> ApiResult<Erasure> {
        let request = v1::GetPersonRequest { rights: None, address: address.uri() };
        let request = self.gate.admit::<op::ErasePerson>(caller, request).await?;
        let erasure = conditional(request.clone(), condition);
        let v1::PersonErased { version, address, has_account, has_pbx, is_unchecked } =
            self.managers.perform::<op::ErasePerson>(caller, erasure).await?;
        let tokens_left = self.credentials.tokens_left_by(caller, Maker::Person(&address)).await;
        let request = v1::GetPersonRequest { address: address.clone(), ..request };
        let is_erasing =
            |details: &v1::PersonDetails| record(details).is_some_and(|person| person.erasure > 0);
        let finished = async {
            self.managers.reach(version).await;
            // Every manager is asked, so that no manager refuses the next user of the address.
            loop {
                let all = self.managers.each::<op::GetPerson>(request.clone()).await;
                if !all.is_empty() && !all.iter().any(is_erasing) {
                    return;
                }
                sleep(ERASURE_CHECK).await;
            }
        };
        let is_finished = timeout_at(answer_by() - ANSWER_TIME, finished).await.is_ok();
        Ok(Erasure { address, has_account, has_pbx, is_unchecked, is_finished, tokens_left })
    }

    /// Returns the targets to which a user may not forward; none if the managers do not answer.
    pub async fn target_limits(&self, user: &PresentityKey) -> call_rules::TargetLimits {
        let details = self.details_or_default(user).await;
        call_rules::TargetLimits::restored(
            user.domain(),
            &details.forbidden_targets,
            &details.allowed_targets,
        )
    }

    /// Returns empty details if the managers do not answer. Checks no rights.
    pub async fn details_or_default(&self, user: &PresentityKey) -> v1::PersonDetails {
        self.stored_person(of_domain(user.domain()), &user.uri()).await.unwrap_or_default()
    }

    async fn stored_person(
        &self,
        rights: v1::ConnectorRights,
        address: &str,
    ) -> ApiResult<v1::PersonDetails> {
        let request = v1::GetPersonRequest { rights: Some(rights.clone()), address: address.to_owned() };
        let details = self.managers.read::<op::GetPerson>(request).await?;
        // An operator can give a person an alias in another tenant.
        let is_covered = record(&details)
            .is_none_or(|person| catalogue::covers(&rights, catalogue::domain_of(&person.address)));
        if !is_covered {
            return Err(ApiError::forbidden(reasons::not_opened(&address), "ask the operator"));
        }
        Ok(details)
    }
}

/// Returns the record of the person, if the catalogue has one.
pub fn record(details: &v1::PersonDetails) -> Option<&v1::Person> {
    details.person.as_ref()?.person.as_ref()
}

fn for_colleagues(shown: v1::ShownPerson) -> v1::ShownPerson {
    let v1::Person { address, addresses, name, department, .. } = shown.person.unwrap_or_default();
    let person = v1::Person { address, addresses, name, department, ..Default::default() };
    v1::ShownPerson { person: Some(person), ..Default::default() }
}

/// Joins two warnings, of which each may be empty.
pub fn joined(first: &str, second: &str) -> String {
    let separator = if first.is_empty() || second.is_empty() { "" } else { "; " };
    [first, separator, second].concat()
}
