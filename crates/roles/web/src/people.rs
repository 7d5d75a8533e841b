//! The operations about the directory of people, its tenants and its audit log. The managers store and check the records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use people::Maker;
use placement::PresentityKey;
use proto::{Precondition, RefusalCause, Right, op, v1};
use tokio::time::{sleep, timeout_at};
use tonic::{Code, Streaming};
use tracing::warn;

use crate::caller::Caller;
use crate::error::ApiError;
use crate::rights::Rights;
use crate::service::Service;
use crate::throttle::RequestKind;
use crate::writes::answer_by;

/// The most people in one answer.
pub const MAX_PAGE: u32 = 1_000;
/// The longest search, in bytes.
const MAX_SEARCH: usize = 256;
/// The interval at which a request checks whether its erasure has ended.
const ERASURE_CHECK: Duration = Duration::from_millis(100);
/// The time that a request keeps for its answer after it has waited for an erasure.
const ANSWER_TIME: Duration = Duration::from_millis(500);
/// Below this level a manager may be of a release that ignores the condition of a write about a person.
const CONDITIONS_OF_PEOPLE: u32 = 4;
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

impl Service {
    /// Returns a page of people. Sets `rights` and `reader` of the request. Users, reception and screens get the people whom they may find,
    /// with their names, departments and addresses only.
    pub async fn find_people(
        &self,
        caller: &Caller,
        request: v1::FindPeopleRequest,
    ) -> Result<v1::FoundPeople, ApiError> {
        let mut request = self.admit::<op::FindPeople>(caller, request).await?;
        check_search(&request.search)?;
        if let Some(Rights::User(user)) = &caller.rights {
            // The token of a removed account opens nothing.
            self.authorize(Right::ReadState, caller, user).await?;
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
    pub async fn named_people(
        &self,
        caller: &Caller,
        uris: BTreeSet<String>,
    ) -> BTreeMap<String, v1::Person> {
        let mut people = BTreeMap::new();
        let Ok(rights) = self.access.check::<op::Export>(caller) else { return people };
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
    pub async fn find_name(&self, caller: &Caller, name: &str) -> Result<PresentityKey, ApiError> {
        let request = v1::FindNameRequest { rights: None, name: name.to_owned() };
        let request = self.admit::<op::FindName>(caller, request).await?;
        check_search(name)?;
        if name.contains('@') {
            return self.presentity(name);
        }
        let found = self.managers.read::<op::FindName>(request).await;
        let found = match found {
            // The answer and its suggestions may name people whom this reader may not find.
            Ok(found) if caller.reader().is_some() => {
                let request =
                    v1::FindPeopleRequest { addresses: vec![found.address.clone()], ..Default::default() };
                (!self.find_people(caller, request).await?.people.is_empty()).then_some(found)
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
                Ok(Some(number)) => self.user_for(caller, &number),
                _ => {
                    let error = format!("no single person has the name {name:?}");
                    Err(ApiError::new(
                        axum::http::StatusCode::NOT_FOUND,
                        error,
                        "write the address with its domain",
                    ))
                }
            },
            None => self.user_for(caller, name),
        }
    }

    /// Returns a person with phones and kept messages, to an administrator or to that person.
    pub async fn person(
        &self,
        caller: &Caller,
        address: &PresentityKey,
    ) -> Result<v1::PersonDetails, ApiError> {
        let request = v1::GetPersonRequest { rights: None, address: address.uri() };
        let request = self.admit::<op::GetPerson>(caller, request).await?;
        self.stored_person(request.rights.unwrap_or_default(), &request.address).await
    }

    /// Returns whether neither the directory nor billing knows an address; `false` if the managers do not answer.
    pub async fn is_unknown_address(&self, caller: &Caller, address: &PresentityKey) -> bool {
        self.person(caller, address).await.is_ok_and(|details| details.person.is_none())
            && self.readers.resolve(RequestKind::Read, address).await.is_ok_and(|owner| !owner.is_account)
    }

    /// Adds or changes a person. The person must be new with `is_new`, and must exist without it.
    pub async fn set_person(
        &self,
        caller: &Caller,
        fields: v1::PersonFields,
        is_new: bool,
        condition: &Precondition,
    ) -> Result<v1::PersonChanged, ApiError> {
        let request = v1::SetPersonRequest { rights: None, fields: Some(fields.clone()), is_new };
        let request = self.admit::<op::SetPerson>(caller, request).await?;
        let is_demoted = fields
            .role
            .as_deref()
            .and_then(people::role_of)
            .is_some_and(|role| role != v1::Role::Administrator);
        let changes_password = fields.sip_password.is_some() || fields.ha1.is_some();
        let may_lose_rights =
            !is_new && (is_demoted || fields.is_blocked() || fields.resets_login || changes_password);
        let user = PresentityKey::restored(&fields.address);
        let mut before = v1::PersonDetails::default();
        if !is_new && !fields.is_blocked() && (changes_password || fields.is_blocked.is_some()) {
            before = self.details_or_default(&user).await;
        }
        let request = self.conditional(request, condition).await?;
        let mut changed = self.managers.perform::<op::SetPerson>(caller, request).await?;
        self.managers.reach(changed.version).await;
        if may_lose_rights
            && let Some(person) = changed.person.as_ref().and_then(|shown| shown.person.as_ref())
        {
            let tokens = self.tokens_left_by(caller, Maker::Person(&person.address)).await;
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

    /// Begins to erase everything of a person, and waits for the end as long as the request may take.
    pub async fn erase_person(
        &self,
        caller: &Caller,
        address: &PresentityKey,
        condition: &Precondition,
    ) -> Result<Erasure, ApiError> {
        let request = v1::GetPersonRequest { rights: None, address: address.uri() };
        let request = self.admit::<op::ErasePerson>(caller, request).await?;
        let erasure = self.conditional(request.clone(), condition).await?;
        let v1::PersonErased { version, address, has_account, has_pbx, is_unchecked } =
            self.managers.perform::<op::ErasePerson>(caller, erasure).await?;
        let tokens_left = self.tokens_left_by(caller, Maker::Person(&address)).await;
        let request = v1::GetPersonRequest { address: address.clone(), ..request };
        let is_erasing =
            |details: &v1::PersonDetails| record(details).is_some_and(|person| person.erasure > 0);
        let finished = async {
            self.managers.reach(version).await;
            // Every manager is asked, so that no manager refuses the next holder of the address.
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

    pub async fn tenants(&self, caller: &Caller) -> Result<Vec<v1::ShownTenant>, ApiError> {
        Ok(self.call::<op::FindTenants>(caller, Default::default()).await?.tenants)
    }

    /// Adds, changes or removes a tenant. Sets `rights` of the request.
    pub async fn set_tenant(&self, caller: &Caller, request: v1::SetTenantRequest) -> Result<(), ApiError> {
        let changed = self.call::<op::SetTenant>(caller, request).await?;
        self.managers.reach(changed.version).await;
        Ok(())
    }

    /// Returns the addresses of the stored lists.
    pub async fn lists(&self, caller: &Caller) -> Result<Vec<String>, ApiError> {
        Ok(self.call::<op::FindLists>(caller, Default::default()).await?.addresses)
    }

    /// Returns the entries of the audit log, newest first. Sets `rights` of the request.
    pub async fn audit(
        &self,
        caller: &Caller,
        request: v1::AuditRequest,
    ) -> Result<Streaming<v1::AuditPiece>, ApiError> {
        let request = self.admit::<op::Audit>(caller, request).await?;
        check_search(&request.search)?;
        Ok(self.managers.read::<op::Audit>(request).await?)
    }

    /// Adds an entry to the audit log about something that changes nothing, such as an export. The rights must have been checked. `domain` is
    /// empty if only operators read the entry. Below level 3 there is no audit log, which is no error.
    pub async fn note(&self, caller: &Caller, what: &str, whom: &str, domain: &str) -> Result<(), ApiError> {
        let entry =
            v1::AuditEntry { what: what.into(), whom: whom.into(), domain: domain.into(), ..caller.actor() };
        match self.managers.perform::<op::Note>(caller, entry).await {
            Err(status) if !RefusalCause::Level.is_cause_of(&status) => Err(status.into()),
            _ => Ok(()),
        }
    }

    /// As [`Self::note`], for a download of a domain, or of everything that the caller covers. The download does not wait, because it must
    /// also work without a majority.
    pub fn note_later(self: &Arc<Self>, caller: &Caller, what: &'static str, domain: Option<&str>) {
        let own = caller.own_address().map(PresentityKey::domain);
        let own =
            caller.rights.as_ref().and_then(|rights| rights.domains().first()).map(String::as_str).or(own);
        let (service, caller, domain) =
            (self.clone(), caller.clone(), domain.or(own).unwrap_or_default().to_owned());
        tokio::spawn(async move {
            let whom = if domain.is_empty() { String::new() } else { format!("@{domain}") };
            if let Err(error) = service.note(&caller, what, &whom, &domain).await {
                warn!(what, client = %caller.ip(), %error, "The audit log lacks an entry");
            }
        });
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

    /// Adds the condition to a write about a person.
    async fn conditional<T>(
        &self,
        message: T,
        condition: &Precondition,
    ) -> Result<tonic::Request<T>, ApiError> {
        let mut request = tonic::Request::new(message);
        if condition != Precondition::NONE {
            self.managers.check_level(CONDITIONS_OF_PEOPLE).await?;
            condition.add_to(request.metadata_mut().as_mut());
        }
        Ok(request)
    }

    async fn stored_person(
        &self,
        rights: v1::ConnectorRights,
        address: &str,
    ) -> Result<v1::PersonDetails, ApiError> {
        let request = v1::GetPersonRequest { rights: Some(rights.clone()), address: address.to_owned() };
        let details = self.managers.read::<op::GetPerson>(request).await?;
        // An operator can give a person a further address in another tenant.
        match record(&details)
            .is_none_or(|person| people::covers(&rights, people::domain_of(&person.address)))
        {
            true => Ok(details),
            false => Err(ApiError::new(
                StatusCode::FORBIDDEN,
                format!("this token does not open {address}"),
                "ask the operator",
            )),
        }
    }
}

/// Returns the rights of an administrator of one domain, for a call whose rights were checked.
pub fn of_domain(domain: &str) -> v1::ConnectorRights {
    v1::ConnectorRights { is_operator: false, domains: vec![domain.to_owned()] }
}

/// Returns the record of the person, if the roster has one.
pub fn record(details: &v1::PersonDetails) -> Option<&v1::Person> {
    details.person.as_ref()?.person.as_ref()
}

fn for_colleagues(shown: v1::ShownPerson) -> v1::ShownPerson {
    let v1::Person { address, addresses, name, department, .. } = shown.person.unwrap_or_default();
    let person = v1::Person { address, addresses, name, department, ..Default::default() };
    v1::ShownPerson { person: Some(person), ..Default::default() }
}

fn check_search(search: &str) -> Result<(), ApiError> {
    match search.len() {
        0..=MAX_SEARCH => Ok(()),
        bytes => Err(ApiError::bad_request(
            format!("the search has {bytes} bytes"),
            format!("at most {MAX_SEARCH} are allowed"),
        )),
    }
}

/// Joins two warnings, of which each may be empty.
pub fn joined(first: &str, second: &str) -> String {
    let separator = if first.is_empty() || second.is_empty() { "" } else { "; " };
    [first, separator, second].concat()
}
