//! Whose forwards do not apply, because the account is blocked or removed. A forward costs the account money, and may be the work of
//! the thief of a password. The rules stay stored, because billing may err.
//!
//! A call does not wait long for billing, so the last denial of a user counts until billing gives another answer.

use limits::Cache;
use placement::PresentityKey;

use super::rules;
use crate::auth::catalogue::is_removed;
use crate::auth::{Authorisation, AuthorisationRequest, BillingDecision};
use crate::context::Context;

/// By main address; only of users with call rules.
#[derive(Debug)]
pub(crate) struct Denials(Cache<PresentityKey, Denial>);

#[derive(Clone, Copy, Debug)]
enum Denial {
    Blocked,
    NoAccount,
}

impl Denials {
    /// Keeps at least the last `kept` denials. A cache drops half of its entries at a time, so it needs twice that capacity.
    pub fn new(kept: usize) -> Denials {
        Denials(Cache::new(kept.saturating_mul(2)))
    }

    /// Records the answer to [`AuthorisationRequest::of_address`], also if the answer is too late for its call.
    pub fn note(&mut self, cx: &Context<'_>, question: &AuthorisationRequest, answer: &Authorisation) {
        let address = &question.subject.account;
        if *address != question.subject.presentity || answer.decision == BillingDecision::Unavailable {
            return;
        }
        // A denial need not name the user of an alias.
        let is_unnamed =
            answer.decision == BillingDecision::Deny && !answer.is_unknown && !answer.unknown_presentity;
        let copied = cx.shard.main_address(address).filter(|_| is_unnamed);
        let user = answer.presentity.as_ref().or(copied).map_or(address.as_str(), PresentityKey::as_str);
        self.0.remove(user);
        if answer.decision != BillingDecision::Deny || !rules::exist(cx.shard.presentity_of(user)) {
            return;
        }
        let denial = if answer.is_unknown { Denial::NoAccount } else { Denial::Blocked };
        self.0.insert(PresentityKey::restored(user), denial);
    }

    pub fn ends_forwards(&self, cx: &Context<'_>, user: &PresentityKey) -> bool {
        let catalogue = &cx.env.tenancy.catalogue;
        let person = catalogue.person(user.as_str()).unwrap_or_default();
        if person.erasure > 0 || catalogue::is_blocked(&person) || is_removed(cx.env, user) {
            return true;
        }
        match self.0.peek(user) {
            None => false,
            Some(Denial::Blocked) => true,
            // An address that never was an account, such as a ring group, keeps its forwards. Only a directory that lists the
            // accounts can distinguish that address from a removed account.
            Some(Denial::NoAccount) => {
                let lists_accounts = cx.config.has_accounts || catalogue.has_supplied_people();
                !lists_accounts || person.is_supplied || person.login_needs_account
            }
        }
    }
}
