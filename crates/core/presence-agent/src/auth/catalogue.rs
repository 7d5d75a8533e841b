//! The authorisation of requests by the catalogue, in place of billing or beside it.
//!
//! Where the catalogue has the accounts, its answers are those of an accounts file: an account may watch everybody, and acts only for
//! itself unless it is a PBX. The tenants and the rules then decide.

use catalogue::Catalogue;
use placement::PresentityKey;
use proto::v1::Person;

use super::{Authorisation, AuthorisationRequest, BillingDecision, Proof, Subject, demo};
use crate::config::AgentConfig;
use crate::environment::Environment;

/// Returns the answer if billing is not asked.
pub(crate) fn answer(env: &Environment, question: &AuthorisationRequest) -> Option<Authorisation> {
    let catalogue = &env.tenancy.catalogue;
    let subject = &question.subject;
    // The client tries again after the erasure or renumbering. Watchers stay, and see the address go offline.
    if catalogue.is_closed(&subject.account)
        || subject.method != "SUBSCRIBE" && catalogue.is_closed(&subject.presentity)
    {
        return Some(Authorisation::unavailable());
    }
    if let Some(denial) = demo::denial(env, question) {
        return Some(denial);
    }
    env.config.has_accounts.then(|| match sender(catalogue, question) {
        Some(person) => of_account(catalogue, question, &person),
        None => unknown(&env.config, catalogue, subject),
    })
}

/// Returns whether a person has lost the account in the catalogue, or was known by vouches and is hidden. [`answer`] may still allow the person.
pub(crate) fn is_removed(env: &Environment, user: &PresentityKey) -> bool {
    let Some(person) = env.tenancy.catalogue.person(user.as_str()) else { return false };
    let has_left_pbx = person.is_missing && person.vouching.is_some();
    has_left_pbx || env.config.has_accounts && catalogue::has_lost_account(&person)
}

/// A person without an account for phones can still be watched, and can watch on pages.
fn sender(catalogue: &Catalogue, question: &AuthorisationRequest) -> Option<Person> {
    catalogue
        .present(&question.subject.account)
        .filter(|person| person.account.is_some() || !question.proof.is_digest())
}

fn of_account(catalogue: &Catalogue, question: &AuthorisationRequest, person: &Person) -> Authorisation {
    let (Subject { presentity: requested, .. }, account) =
        (&question.subject, person.account.clone().unwrap_or_default());
    let [ha1_md5, ha1_sha256, ha1_sha512_256] = match &question.proof {
        Proof::Digest(digest) => catalogue::ha1s(&account, digest.username()),
        _ => Default::default(),
    };
    let is_own = |name: &String| {
        *name == person.address || person.addresses.contains(name) || account.logins.contains(name)
    };
    let main = if is_own(requested) {
        Some(person.address.clone())
    } else {
        catalogue.present(requested).map(|other| other.address)
    };
    Authorisation {
        decision: match &question.proof {
            _ if account.is_blocked => BillingDecision::Deny,
            Proof::Digest(_) => BillingDecision::Verify,
            _ => BillingDecision::Allow,
        },
        status: 403,
        reason: if account.is_blocked { "Account Blocked".to_owned() } else { String::new() },
        ha1_md5,
        ha1_sha256,
        ha1_sha512_256,
        publishes_for_domain: account.publishes_for_domain,
        owns_watcher: is_own(&question.watcher),
        unknown_presentity: main.is_none(),
        presentity: Some(PresentityKey::restored(main.as_ref().unwrap_or(requested))),
        identity: Some(PresentityKey::restored(&person.address)),
        addresses: person.addresses.iter().map(|address| PresentityKey::restored(address)).collect(),
        ..Authorisation::default()
    }
}

/// The HA1s match no password, so that the response is that to a wrong password.
fn unknown(config: &AgentConfig, catalogue: &Catalogue, subject: &Subject) -> Authorisation {
    let ha1 = sip::hex(&config.secret.sign(&[b"unknown account"]));
    Authorisation {
        decision: BillingDecision::Deny,
        status: 403,
        reason: "Unknown Account".to_owned(),
        ha1_md5: ha1[..32].to_owned(),
        ha1_sha256: ha1.clone(),
        ha1_sha512_256: ha1,
        is_unknown: true,
        unknown_presentity: catalogue.present(&subject.presentity).is_none(),
        ..Authorisation::default()
    }
}
