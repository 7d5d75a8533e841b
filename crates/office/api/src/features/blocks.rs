//! The warnings about blocked and removed accounts, and about idle forwards. The managers decide which forwards apply; a warning is
//! left out if the managers do not answer.

use std::time::Duration;

use call_rules::CallRules;
use document_kinds::DocumentKind;
use placement::PresentityKey;
use proto::{op, v1};
use reasons::Reason;
use tokio::time::timeout;

use crate::clients::throttle::RequestKind;
use crate::features::people::PeopleApi;
use crate::gate::of_domain;

/// A request does not depend on a warning, so it does not wait for a billing server that is down.
const BILLING_TIMEOUT: Duration = Duration::from_millis(500);

impl PeopleApi {
    /// Returns a warning if billing denies a person who had an account. The directory does not store the blocks of billing.
    pub async fn denial_by_billing(&self, details: &v1::PersonDetails) -> Option<String> {
        let person = crate::features::people::record(details)?;
        if details.has_accounts || !(person.is_supplied || person.login_needs_account) {
            return None;
        }
        let address = PresentityKey::restored(&person.address);
        let user = timeout(BILLING_TIMEOUT, self.gate.readers.resolve(RequestKind::Read, &address)).await;
        let is_denied = matches!(user, Ok(Ok(user)) if user.is_denied);
        is_denied.then(|| format!("billing or the accounts file blocks {address} or has removed the account"))
    }

    /// Returns a warning if the rules have forwards, and the account is blocked or removed.
    pub async fn suspended_forwards(&self, user: &PresentityKey, rules: &CallRules) -> Option<Reason> {
        if rules.targets().is_empty() {
            return None;
        }
        let reason = self.suspension(&self.details_or_default(user).await).await?;
        Some(format!("{reason}, so the forwards have no effect").into())
    }

    /// Returns a warning if the calls of a user pass no dispatcher, and the PBX has asked no manager for a decision.
    pub async fn ignored_rules(&self, user: &PresentityKey, details: &v1::PersonDetails) -> Option<Reason> {
        if !details.pbx_ignores_rules {
            return None;
        }
        let request = v1::GetPersonRequest { rights: Some(of_domain(user.domain())), address: user.uri() };
        let answers = self.managers.each::<op::GetPerson>(request).await;
        answers
            .iter()
            .all(|details| details.pbx_ignores_rules)
            .then(|| reasons::rules_ignored(&user.domain()))
    }

    /// Returns a warning that names the forwards which were suspended before a change of the person, and apply again.
    pub async fn resumed_forwards(&self, user: &PresentityKey, before: &v1::PersonDetails) -> Option<String> {
        self.suspension(before).await?;
        if self.suspension(&self.details_or_default(user).await).await.is_some() {
            return None;
        }
        let stored = self.documents.stored(user, DocumentKind::CallRules).await.ok()?;
        let rules = CallRules::parse(&stored.document).ok()?.within(&self.target_limits(user).await);
        let targets = Vec::from_iter(rules.targets()).join(", ");
        (!targets.is_empty()).then(|| format!("the forwards to {targets} apply again; check them"))
    }

    /// Returns why the forwards of a person do not apply.
    async fn suspension(&self, details: &v1::PersonDetails) -> Option<String> {
        let shown = details.person.as_ref()?;
        let person = shown.person.as_ref()?;
        if catalogue::is_blocked(person) {
            return Some(format!("{} is blocked", person.address));
        }
        if person.is_missing && person.vouching.is_some() {
            return Some(format!("{} is hidden", person.address));
        }
        if details.has_accounts && catalogue::has_lost_account(person) && !shown.has_sip_password {
            return Some(format!("the account of {} was removed", person.address));
        }
        self.denial_by_billing(details).await
    }
}
