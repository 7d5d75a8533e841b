//! The demo accounts. Their passwords are public, so a PBX ends them.
//!
//! The rule is not limited to the domain of the PBX, because users watch across domains, and an administrator has all domains of a tenant.

use catalogue::Tenancy;
use placement::PresentityKey;
use proto::v1::SipAccount;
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

/// Returns the accounts of the catalogue that have the public password of their user, and are not blocked.
pub fn open_in_catalogue(tenancy: &Tenancy) -> Vec<PresentityKey> {
    let is_open =
        |address: &String| public_account(tenancy, address).is_some_and(|account| !account.is_blocked);
    // Not all served domains: this runs at each change of a customer, and few customers have such users.
    let domains: Vec<_> = USERS.iter().flat_map(|user| tenancy.catalogue.domains_with_user(user)).collect();
    let domains = tenancy.served().among(&domains);
    addresses(domains.iter()).filter(is_open).map(|address| PresentityKey::restored(&address)).collect()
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
        Proof::Digest(digest) => ha1(algorithm, digest.username(), digest.realm(), &password(user)),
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
    let demo = addresses(env.tenancy.served().iter()).filter(|address| is_demo_account(env, address));
    demo.map(|address| PresentityKey::restored(&address)).collect()
}

/// The catalogue is judged by its passwords and not by a setting, because a backup takes them to other clusters.
fn is_demo_account(env: &Environment, address: &str) -> bool {
    let Some((user, _)) = address.split_once('@') else { return false };
    if env.config.has_accounts {
        USERS.contains(&user) && public_account(&env.tenancy, address).is_some()
    } else {
        ADAPTER_USERS.contains(&user) && env.config.settings.demo_accounts
    }
}

/// Returns the account of an address, if it has the public password of its user.
fn public_account(tenancy: &Tenancy, address: &str) -> Option<SipAccount> {
    let (user, domain) = address.split_once('@')?;
    let account = tenancy.catalogue.present(address)?.account?;
    let [md5, ..] = catalogue::ha1s(&account, user);
    (md5 == ha1(Algorithm::Md5, user, domain, &password(user))).then_some(account)
}

fn addresses<'a>(domains: impl Iterator<Item = &'a String>) -> impl Iterator<Item = String> {
    domains.flat_map(|domain| USERS.map(|user| format!("{user}@{domain}")))
}
