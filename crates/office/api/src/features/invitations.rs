//! Invitations for all people of a company or a department who have no log-in of the pages.
//!
//! A request leaves out the people with an open invitation, so a repeat continues the work and spoils no link that was sent.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use http_api::json::{self, MadeInvitation, MadeInvitations, NewInvitations};
use placement::PresentityKey;
use proto::op;
use proto::v1::{self, PassKind};
use tokio::time::timeout;

use super::credentials::{CredentialApi, NewCredential, among, invitation};
use crate::clients::caller::Caller;
use crate::clients::throttle::RequestKind;
use crate::error::{ApiError, ApiResult};
use crate::gate::of_domain;
use crate::managers::readers::CONCURRENT;

/// Of one request, which has 5 s.
pub const MAX_INVITATIONS: usize = 2_000;
/// Of one command.
const BATCH: usize = 50;
const PEOPLE_IN_PAGE: u32 = 10_000;
const MAX_BASE_URL: usize = 500;
/// How long a warning waits for billing, and the people whom it names.
const ACCOUNTS_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_NAMED: usize = 10;

/// The chosen people, without those who are blocked, hidden or being erased.
#[derive(Default)]
pub struct Invitees {
    pub uninvited: Vec<v1::Person>,
    /// Those with an open invitation, the oldest invitation first.
    pub invited: Vec<v1::Person>,
    /// The number of those who have a log-in of the pages.
    pub with_login: usize,
    /// The number of those for whose address a row waits, and who may therefore have left.
    pub undecided: usize,
    pub departments: Vec<v1::Department>,
}

impl CredentialApi {
    /// Returns whom [`Self::invite_all`] chooses from.
    pub async fn invitees(&self, caller: &Caller, wanted: &NewInvitations) -> ApiResult<Invitees> {
        let admitted = self.gate.admit::<op::FindPasses>(caller, among(PassKind::Invitation, "")).await?;
        self.find_invitees(&admitted.rights.unwrap_or_default(), wanted).await
    }

    pub async fn invite_all(&self, caller: &Caller, wanted: &NewInvitations) -> ApiResult<MadeInvitations> {
        let rights = self
            .gate
            .admit::<op::AddInvitations>(caller, Default::default())
            .await?
            .rights
            .unwrap_or_default();
        let base_url = checked_base_url(&wanted.base_url)?;
        let Invitees { uninvited: mut chosen, mut invited, undecided, .. } =
            self.find_invitees(&rights, wanted).await?;
        if wanted.again {
            chosen.append(&mut invited);
        }
        let beyond_limit = chosen.len().saturating_sub(MAX_INVITATIONS);
        chosen.truncate(MAX_INVITATIONS);

        let batches: Vec<_> =
            chosen.chunks(BATCH).map(|people| self.invite_batch(caller, &rights, people, base_url)).collect();
        let mut invitations = Vec::new();
        let mut newest = 0;
        let mut failure = None;
        let (batches, without_account) = tokio::join!(join_all(batches), self.account_warning(&chosen));
        for batch in batches {
            match batch {
                Ok((version, made)) => {
                    newest = newest.max(version);
                    invitations.extend(made);
                }
                Err(error) => failure = Some(error),
            }
        }
        // Stored links are returned although another batch has failed, because no later answer has them.
        if let Some(error) = failure.filter(|_| invitations.is_empty()) {
            return Err(error);
        }
        self.managers.reach(newest).await;

        let without_email = invitations.iter().filter(|made| made.email.is_empty()).count();
        let counts = [
            (beyond_limit, "beyond the limit of one request (repeat it)"),
            (chosen.len() - invitations.len(), "not invited because of a failure (invite them singly)"),
            (invited.len(), "left out because of an open invitation (`again` replaces it)"),
            (undecided, "left out because another person may have the extension (decide the waiting rows)"),
            (without_email, "invited without a mail address"),
        ];
        let warnings =
            counts.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{count} {what}"));
        let warnings = warnings.chain(Some(without_account).filter(|warning| !warning.is_empty()));
        Ok(MadeInvitations { invitations, warning: warnings.collect::<Vec<_>>().join("; ") })
    }

    /// Names the users who cannot log in because billing or the accounts file refuses them; empty if none is found in time. The rights
    /// must have been checked.
    pub async fn account_warning(&self, people: &[v1::Person]) -> String {
        let mut refused = Vec::new();
        let _ = timeout(ACCOUNTS_TIMEOUT, self.find_refused(people, &mut refused)).await;
        if refused.is_empty() {
            return String::new();
        }
        let more = if refused.len() > MAX_NAMED { " and others" } else { "" };
        refused.truncate(MAX_NAMED);
        format!(
            "{}{more} cannot log in until billing or the accounts file has an account for them",
            refused.join(", ")
        )
    }

    /// Does the same for one address.
    pub async fn account_warning_for(&self, address: &str) -> String {
        let details = timeout(ACCOUNTS_TIMEOUT, self.details_of(address)).await.ok().flatten();
        let person = details.and_then(|details| details.person?.person);
        self.account_warning(person.as_slice()).await
    }

    async fn find_refused(&self, people: &[v1::Person], refused: &mut Vec<String>) {
        let users = people.iter().filter(|person| person.role() == v1::Role::User && !person.is_supplied);
        let users: Vec<_> = users.map(|person| PresentityKey::restored(&person.address)).collect();
        let Some(first) = users.first() else { return };
        if self.details_of(first.as_str()).await.is_none_or(|details| details.has_accounts) {
            return;
        }
        for part in users.chunks(CONCURRENT) {
            let questions: Vec<_> =
                part.iter().map(|user| self.gate.readers.resolve(RequestKind::Read, user)).collect();
            let answers = join_all(questions).await;
            refused.extend(
                answers.into_iter().flatten().filter(|user| user.is_denied).map(|user| user.main.to_string()),
            );
            if refused.len() > MAX_NAMED {
                return;
            }
        }
    }

    async fn details_of(&self, address: &str) -> Option<v1::PersonDetails> {
        let rights = Some(of_domain(catalogue::domain_of(address)));
        self.managers
            .read::<op::GetPerson>(v1::GetPersonRequest { rights, address: address.to_owned() })
            .await
            .ok()
    }

    async fn find_invitees(
        &self,
        rights: &v1::ConnectorRights,
        wanted: &NewInvitations,
    ) -> ApiResult<Invitees> {
        let (scope, requires_issuer) = self.scope_of(rights, &wanted.domain.trim().to_lowercase()).await?;
        let open = self.credentials(v1::FindPassesRequest {
            rights: Some(scope.clone()),
            ..among(PassKind::Invitation, "")
        });
        let invited_at: BTreeMap<_, _> =
            open.await?.into_iter().map(|open| (open.address, open.began)).collect();
        let mut request = v1::FindPeopleRequest {
            rights: Some(scope),
            department: wanted.department.clone(),
            limit: PEOPLE_IN_PAGE,
            ..Default::default()
        };
        let mut invitees = Invitees::default();
        loop {
            let found = self.managers.read::<op::FindPeople>(request.clone()).await?;
            if found.count == 0 && !wanted.department.is_empty() {
                let error = format!("there is no department {:?}", wanted.department);
                return Err(ApiError::bad_request(error, "write it as the list of people has it"));
            }
            for shown in found.people {
                let Some(person) = shown.person.filter(is_active) else { continue };
                if person.identity.is_some() || shown.has_password && !requires_issuer {
                    invitees.with_login += 1;
                } else if person.waiting.is_some() {
                    invitees.undecided += 1;
                } else if invited_at.contains_key(&person.address) {
                    invitees.invited.push(person);
                } else {
                    invitees.uninvited.push(person);
                }
            }
            request.offset += PEOPLE_IN_PAGE;
            if request.offset >= found.count {
                invitees.invited.sort_by_key(|person| invited_at.get(&person.address).copied());
                return Ok(Invitees { departments: found.departments, ..invitees });
            }
        }
    }

    /// Returns the domains of a request, and whether their tenant accepts no passwords. One file never has the links of two tenants.
    async fn scope_of(
        &self,
        rights: &v1::ConnectorRights,
        domain: &str,
    ) -> ApiResult<(v1::ConnectorRights, bool)> {
        let scope = if domain.is_empty() { rights.clone() } else { of_domain(domain) };
        let mut tenants = Vec::new();
        if domain.is_empty() || catalogue::covers(rights, domain) {
            tenants = self.managers.read::<op::FindTenants>(scope.clone()).await?.tenants;
        }
        match &tenants[..] {
            [only] => Ok((scope, json::TenantLogin::of(only).required == json::WeakestLogin::SingleSignOn)),
            [] => Err(ApiError::forbidden(
                format!("{domain:?} is no domain of this log-in"),
                "check the domain",
            )),
            _ => Err(ApiError::bad_request("there are several tenants", "name the tenant or the domain")),
        }
    }

    /// Returns the version of the catalogue with the invitations.
    async fn invite_batch(
        &self,
        caller: &Caller,
        rights: &v1::ConnectorRights,
        batch: &[v1::Person],
        base_url: &str,
    ) -> ApiResult<(u64, Vec<MadeInvitation>)> {
        let mut request = v1::AddInvitationsRequest { rights: Some(rights.clone()), invitations: Vec::new() };
        let mut secrets = BTreeMap::new();
        for person in batch {
            let new =
                NewCredential::of(caller, v1::Pass { person: person.id, ..invitation(&person.address) });
            secrets.insert(&person.address, (person, new.secret));
            request.invitations.push(new.credential);
        }
        let added = self.managers.perform::<op::AddInvitations>(caller, request).await?;
        let mut made = Vec::new();
        for stored in &added.invitations {
            let Some((person, secret)) = secrets.get(&stored.address) else { continue };
            made.push(MadeInvitation {
                name: person.name.clone(),
                email: person.email.clone(),
                extension: catalogue::number(person),
                department: person.department.clone(),
                address: person.address.clone(),
                link: format!("{base_url}/invitation?code={secret}"),
                ends: json::date(stored.ends),
            });
        }
        Ok((added.version, made))
    }
}

fn is_active(person: &v1::Person) -> bool {
    person.erasure == 0 && !person.is_missing && !catalogue::is_blocked(person)
}

fn checked_base_url(typed: &str) -> ApiResult<&str> {
    let url = typed.trim().trim_end_matches('/');
    let has_scheme = url.starts_with("https://") || url.starts_with("http://");
    if !has_scheme
        || url.len() > MAX_BASE_URL
        || url.contains(['?', '#'])
        || url.contains(char::is_whitespace)
    {
        return Err(ApiError::bad_request(
            "`base_url` is no URL of the pages",
            "write one such as https://presence.example.com",
        ));
    }
    Ok(url)
}
