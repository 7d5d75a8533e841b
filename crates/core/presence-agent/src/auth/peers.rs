//! The authorisation of a watcher who belongs to another presence service.
//!
//! Billing has no account for such a watcher, so it is asked about the watched address alone. The tenants and the rules then decide, as
//! for any watcher. The dispatcher has verified that the peer speaks for the watcher.

use std::time::Duration;

use placement::PresentityKey;

use super::{Authorisation, AuthorisationRequest, BillingDecision};
use crate::config::AgentConfig;
use crate::environment::Environment;

/// Returns the question to ask instead, if the watcher is a user of a peer.
pub(crate) fn question_for_billing(
    config: &AgentConfig,
    question: &AuthorisationRequest,
) -> Option<AuthorisationRequest> {
    is_of_peer(config, question)
        .then(|| AuthorisationRequest::of_address(&PresentityKey::restored(&question.subject.presentity)))
}

/// Returns the answer for a user of a peer, given billing's answer to [`question_for_billing`].
pub(crate) fn answer(
    env: &Environment,
    question: &AuthorisationRequest,
    billing: &Authorisation,
) -> Option<Authorisation> {
    if !is_of_peer(&env.config, question) {
        return None;
    }
    // The presentity of a list is its watcher, so a peer's user gets no list.
    let is_served = env.serves(PresentityKey::restored(&question.subject.presentity).domain());
    let decision = match billing.decision {
        _ if !is_served => BillingDecision::Deny,
        BillingDecision::Unavailable => BillingDecision::Unavailable,
        _ if billing.approves_watchers => BillingDecision::Pending,
        _ => BillingDecision::Allow,
    };
    Some(Authorisation {
        decision,
        status: 403,
        presentity: billing.presentity.clone(),
        unknown_presentity: billing.is_unknown || billing.unknown_presentity,
        // A stale answer stays stale, or it would approve a pending watcher. It gets the highest age, so that it records no grant: billing
        // never names the user of a peer, so no report would revoke that grant.
        expired_for: (is_served && billing.is_stale()).then_some(Duration::MAX),
        ..Authorisation::default()
    })
}

fn is_of_peer(config: &AgentConfig, question: &AuthorisationRequest) -> bool {
    let domain = || catalogue::domain_of(&question.subject.account);
    !config.peers.is_empty()
        && question.subject.method == "SUBSCRIBE"
        && !question.proof.is_digest()
        && config.peer_of(domain()).is_some()
}
