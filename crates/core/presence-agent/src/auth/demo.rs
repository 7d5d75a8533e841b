//! The demo accounts. Their passwords are public, so they work only while the cluster has no PBX.
//!
//! The rule is not limited to the domain of the PBX, because users watch across domains, and an administrator has all domains of a tenant.

use catalogue::Tenancy;
use placement::PresentityKey;
use sip::digest::{Algorithm, ha1};

use super::{Authorisation, AuthorisationRequest, BillingDecision, Proof};
use crate::environment::Environment;

/// The users with a password in the demo company.
pub const USERS: [&str; 5] = ["alice", "bob", "carol", "reception", "admin"];
/// The users that an auth-adapter of the demo has. There `reception` and `admin` can only be real users.
pub const ADAPTER_USERS: [&str; 3] = ["alice", "bob", "carol"];

pub fn password(user: &str) -> String {
    format!("{user}pw")
}

/// Returns whether an account of the catalogue has the public password of its user.
pub fn is_in_directory(tenancy: &Tenancy) -> bool {
    addresses(tenancy).any(|address| has_public_password(tenancy, &address))
}

/// Returns the denial of a demo account in a cluster with a PBX.
pub(crate) fn denial(env: &Environment, question: &AuthorisationRequest) -> Option<Authorisation> {
    let account = &question.subject.account;
    if !env.has_pbx || !is_demo_account(env, account) {
        return None;
    }
    let (user, _) = account.split_once('@')?;
    // Only a client that has proved the password gets the reason, so the denial has the HA1s.
    let ha1 = |algorithm| match &question.proof {
        Proof::Digest(digest) => ha1(algorithm, &digest.username, &digest.realm, &password(user)),
        _ => String::new(),
    };
    Some(Authorisation {
        decision: BillingDecision::Deny,
        status: 403,
        reason: "Demo Accounts Do Not Work Beside A PBX".to_owned(),
        ha1_md5: ha1(Algorithm::Md5),
        ha1_sha256: ha1(Algorithm::Sha256),
        ha1_sha512_256: ha1(Algorithm::Sha512_256),
        ..Authorisation::default()
    })
}

/// Returns the demo accounts of all served domains.
pub(crate) fn accounts(env: &Environment) -> Vec<PresentityKey> {
    let demo = addresses(&env.tenancy).filter(|address| is_demo_account(env, address));
    demo.map(|address| PresentityKey::restored(&address)).collect()
}

/// The catalogue is judged by its passwords and not by a setting, because a backup takes them to other clusters.
fn is_demo_account(env: &Environment, address: &str) -> bool {
    let Some((user, _)) = address.split_once('@') else { return false };
    if env.config.has_accounts {
        USERS.contains(&user) && has_public_password(&env.tenancy, address)
    } else {
        ADAPTER_USERS.contains(&user) && env.config.settings.demo_accounts
    }
}

fn has_public_password(tenancy: &Tenancy, address: &str) -> bool {
    let Some((user, domain)) = address.split_once('@') else { return false };
    let account = tenancy.catalogue.present(address).and_then(|person| person.account);
    account.is_some_and(|account| {
        let [md5, ..] = catalogue::ha1s(&account, user);
        !account.is_blocked && md5 == ha1(Algorithm::Md5, user, domain, &password(user))
    })
}

fn addresses(tenancy: &Tenancy) -> impl Iterator<Item = String> {
    tenancy.domains().iter().flat_map(|domain| USERS.map(|user| format!("{user}@{domain}")))
}
