//! Conversion between the agent's authorisation values and the messages of `auth.proto`.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;
use std::time::Duration;

use placement::PresentityKey;
use presence_agent::auth::{Authorisation, AuthorisationRequest, BillingDecision, Invalidated, Proof};
use proto::v1;

/// The longest tenant name of `auth.proto`, in bytes. Replicas store it with each subscription.
const MAX_TENANT: usize = 64;
/// The most aliases of an account in `auth.proto`.
const MAX_ADDRESSES: usize = 32;

pub fn question(question: AuthorisationRequest, source: String, deadline: Duration) -> v1::AuthoriseRequest {
    let AuthorisationRequest { subject, proof, watcher, realm, accepts_cover, records_grant } = question;
    let uri = |key: &str| PresentityKey::restored(key).uri();
    let request = v1::AuthoriseRequest {
        account: uri(&subject.account),
        method: subject.method.to_owned(),
        event: subject.event,
        presentity: uri(&subject.presentity),
        realm,
        source,
        accepts_cover,
        records_grant,
        watcher: if watcher.is_empty() { watcher } else { uri(&watcher) },
        deadline_ms: deadline.as_millis() as u32,
        ..v1::AuthoriseRequest::default()
    };
    match proof {
        Proof::Dialog => v1::AuthoriseRequest { proof: v1::Proof::Dialog.into(), ..request },
        Proof::Asserted(asserted_identity) => {
            v1::AuthoriseRequest { proof: v1::Proof::Asserted.into(), asserted_identity, ..request }
        }
        Proof::Vouched(_) => {
            let asserted_identity = request.account.clone();
            v1::AuthoriseRequest { proof: v1::Proof::Asserted.into(), asserted_identity, ..request }
        }
        Proof::Digest(digest) => v1::AuthoriseRequest {
            proof: v1::Proof::Digest.into(),
            account: PresentityKey::claim(digest.username(), &request.realm),
            digest: Some(digest.message()),
            ..request
        },
    }
}

/// HA1s that match no password, for accounts that do not exist. With them an unknown account has the same response,
/// cache use and run time as a wrong password. They are random, because clients that knew them could tell the
/// difference.
static RANDOM_HA1: LazyLock<String> = LazyLock::new(|| {
    let random = RandomState::new();
    (0..4).map(|part| format!("{:016x}", random.hash_one(part))).collect()
});

pub fn authorisation(response: v1::AuthoriseResponse) -> Authorisation {
    let decision = match response.decision() {
        v1::Decision::Allow => BillingDecision::Allow,
        v1::Decision::Verify => BillingDecision::Verify,
        v1::Decision::Pending => BillingDecision::Pending,
        v1::Decision::Deny => BillingDecision::Deny,
        v1::Decision::Unspecified => BillingDecision::Unavailable,
    };
    let is_unknown = response.unknown_account && decision == BillingDecision::Deny;
    let ha1 = |given: String, digits| if is_unknown { RANDOM_HA1[..digits].to_owned() } else { given };
    let tenant = |name: String| if name.len() <= MAX_TENANT { name } else { String::new() };
    // A name that is too long is dropped, and the mark would then cover the accounts without a tenant.
    let covers_tenant = response.covers_tenant && response.tenant.len() <= MAX_TENANT;
    Authorisation {
        decision,
        is_unknown,
        // 5xx would mean a failure of this server, so other values become 403.
        status: match response.sip_status {
            status @ (400..=499 | 600..=699) => status as u16,
            _ => 403,
        },
        reason: response.sip_reason,
        ha1_md5: ha1(response.ha1_md5, 32),
        ha1_sha256: ha1(response.ha1_sha256, 64),
        ha1_sha512_256: ha1(response.ha1_sha512_256, 64),
        cache: Duration::from_secs(u64::from(response.cache_seconds)),
        expired_for: response.expired_seconds.map(|seconds| Duration::from_secs(seconds.into())),
        stale_seconds: None,
        is_unclear: false,
        limit: None,
        max_expires: response.max_expires,
        max_subscriptions: response.max_subscriptions,
        publishes_for_domain: response.publishes_for_domain,
        is_delegate: response.is_delegate,
        owns_watcher: response.owns_watcher,
        presentity: PresentityKey::of(&response.presentity),
        identity: PresentityKey::of(&response.identity),
        addresses: response
            .addresses
            .iter()
            .take(MAX_ADDRESSES)
            .filter_map(|uri| PresentityKey::of(uri))
            .collect(),
        unknown_presentity: response.unknown_presentity,
        tenant: tenant(response.tenant),
        presentity_tenant: tenant(response.presentity_tenant),
        approves_watchers: response.approves_watchers,
        covers_tenant,
        age: Duration::from_millis(response.age_ms.into()),
        person_id: response.holder.unwrap_or_default().person_id.into(),
    }
}

/// Returns the accounts in a report; `None` if there are none.
pub fn invalidated(message: v1::InvalidatedAccounts) -> Option<Invalidated> {
    if message.all {
        return Some(if message.gap { Invalidated::Gap } else { Invalidated::All });
    }
    let accounts: Vec<_> = message.accounts.iter().map(|uri| PresentityKey::all_of_claim(uri)).collect();
    if accounts.iter().any(Vec::is_empty) {
        // An invalid name may mean any account.
        return Some(Invalidated::All);
    }
    (!accounts.is_empty()).then(|| Invalidated::Accounts(accounts.concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_status_or_tenant_of_billing_is_corrected() {
        let response = v1::AuthoriseResponse {
            decision: v1::Decision::Deny.into(),
            sip_status: 503,
            tenant: "x".repeat(65),
            ..v1::AuthoriseResponse::default()
        };

        let authorisation = authorisation(response);

        assert_eq!((authorisation.status, authorisation.tenant.as_str()), (403, ""));
    }

    #[test]
    fn an_unknown_account_looks_like_one_with_a_wrong_password() {
        let response = v1::AuthoriseResponse {
            decision: v1::Decision::Deny.into(),
            unknown_account: true,
            ..v1::AuthoriseResponse::default()
        };

        let unknown = authorisation(response.clone());

        assert!(unknown.is_unknown && unknown.has_secret());
        assert_eq!((unknown.ha1_md5.len(), unknown.ha1_sha256.len()), (32, 64));
        let granted = v1::AuthoriseResponse { decision: v1::Decision::Allow.into(), ..response };
        assert!(!authorisation(granted).has_secret());
    }

    #[test]
    fn accounts_are_named_by_address_and_an_invalid_one_means_all() {
        let naming = |accounts: &[&str]| v1::InvalidatedAccounts {
            accounts: accounts.iter().map(ToString::to_string).collect(),
            ..v1::InvalidatedAccounts::default()
        };

        let bob = PresentityKey::restored("Bob@lab.test");
        assert_eq!(invalidated(naming(&["sips:Bob@LAB.test:5061"])), Some(Invalidated::Accounts(vec![bob])));
        let readings = ["bob%40acme.test@lab.test", "bob@acme.test"].map(PresentityKey::restored).to_vec();
        let named = invalidated(naming(&["sip:bob%40acme.test@lab.test"]));
        assert_eq!(named, Some(Invalidated::Accounts(readings)));
        assert_eq!(invalidated(naming(&["sip:bob@lab.test", "nonsense"])), Some(Invalidated::All));
        assert_eq!(invalidated(v1::InvalidatedAccounts::default()), None);
        let all = |gap| invalidated(v1::InvalidatedAccounts { all: true, gap, ..naming(&[]) });
        assert_eq!([false, true].map(all), [Some(Invalidated::All), Some(Invalidated::Gap)]);
    }
}
