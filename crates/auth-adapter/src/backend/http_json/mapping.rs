//! Reads an account from a JSON response by pointers.

use std::collections::BTreeSet;

use placement::PresentityKey;
use proto::v1::{AccountHolder, AuthoriseResponse, Proof};
use serde::Deserialize;
use serde_json::Value;

use super::{BadHttpConfig, values};
use crate::accounts::{Account, Secret};
use crate::backend::BillingFailure;
use crate::request::AuthorisationRequest;
use crate::response::CheckedResponse;

/// JSON pointers into the response. At least one for a secret is required.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Mapping {
    /// If the value is missing, null, false, `[]` or an empty text, the account is unknown.
    pub found: Option<String>,
    pub password: Option<String>,
    pub ha1_md5: Option<String>,
    pub ha1_sha256: Option<String>,
    pub ha1_sha512_256: Option<String>,
    /// The first rule that matches denies.
    pub deny: Vec<Deny>,
    /// The reason of a denial whose rule has none.
    pub reason: Option<String>,
    pub max_expires: Option<String>,
    pub max_subscriptions: Option<String>,
    pub tenant: Option<String>,
    /// True for a PBX, which may publish for all users of its domain.
    pub publishes_for_domain: Option<String>,
    /// The main address of the user to whom `{presentity}` belongs: a whole address, or a user of the requested domain.
    pub presentity: Option<String>,
    /// The main address of the account, as `presentity`.
    pub identity: Option<String>,
    /// The aliases of the account: a list or one value, each as `presentity`.
    pub addresses: Option<String>,
    /// As `found`, for the user to whom `{presentity}` belongs.
    pub presentity_found: Option<String>,
    /// The tenant of that user.
    pub presentity_tenant: Option<String>,
    /// True if the account may publish for `{presentity}`.
    pub is_delegate: Option<String>,
    /// With a value at one of these four pointers, the account gets a person in the directory.
    pub name: Option<String>,
    pub department: Option<String>,
    pub email: Option<String>,
    pub person_id: Option<String>,
    /// HTTP statuses that mean that the account is unknown.
    pub unknown_status: Vec<u16>,
}

/// Denies if the value at a pointer equals this one, ignoring JSON type, letter case and white space. A missing
/// value, null and `{}` do not match.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Deny {
    pub at: String,
    pub equals: Value,
    /// 0 or absent: 403.
    #[serde(default)]
    pub status: u32,
    #[serde(default)]
    pub reason: String,
}

#[derive(Debug, PartialEq)]
pub enum Read {
    Unknown,
    /// With the secret and the addresses of the account, as far as the response contains them.
    Denied(AuthoriseResponse, Account),
    /// The requesting account, and the presentity if the response contains its main address or tenant.
    Account(Account, Option<Account>),
}

impl Mapping {
    pub fn checked(self) -> Result<Mapping, BadHttpConfig> {
        if let Some(bad) = self.pointers().find(|pointer| !pointer.starts_with('/')) {
            return Err(BadHttpConfig::Pointer(bad.clone()));
        }
        if self.secrets().into_iter().all(Option::is_none) {
            return Err(BadHttpConfig::NoSecret);
        }
        Ok(self)
    }

    fn secrets(&self) -> [&Option<String>; 4] {
        [&self.password, &self.ha1_md5, &self.ha1_sha256, &self.ha1_sha512_256]
    }

    fn pointers(&self) -> impl Iterator<Item = &String> {
        let others = [
            &self.found,
            &self.reason,
            &self.max_expires,
            &self.max_subscriptions,
            &self.tenant,
            &self.publishes_for_domain,
            &self.presentity,
            &self.identity,
            &self.addresses,
            &self.presentity_found,
            &self.presentity_tenant,
            &self.is_delegate,
            &self.name,
            &self.department,
            &self.email,
            &self.person_id,
        ];
        self.secrets().into_iter().chain(others).flatten().chain(self.deny.iter().map(|deny| &deny.at))
    }

    /// Reads an account. An incomplete response is refused, so that it authorises no request.
    pub fn read(&self, json: &Value, request: &AuthorisationRequest) -> Result<Read, BillingFailure> {
        match self.found.as_ref().map(|at| json.pointer(at)) {
            Some(None) => return Ok(Read::Unknown),
            Some(Some(Value::Object(fields))) if fields.is_empty() => {
                return Err(BillingFailure::Bad("the account in the answer is empty".into()));
            }
            Some(Some(account)) if values::is_nothing(account) => return Ok(Read::Unknown),
            None if self.pointers().all(|at| json.pointer(at).is_none()) => {
                return Err(BillingFailure::Bad(
                    "nothing that `auth.http.answer` names is in the answer".into(),
                ));
            }
            Some(Some(_)) | None => {}
        }
        let secret = match text(json, self.password.as_ref()) {
            Some(password) => Secret::Password(password),
            None => {
                let ha1 = |pointer: &Option<String>| {
                    text(json, pointer.as_ref()).map_or_else(String::new, |ha1| ha1.trim().to_owned())
                };
                let sha512_256 = ha1(&self.ha1_sha512_256);
                Secret::Ha1s { md5: ha1(&self.ha1_md5), sha256: ha1(&self.ha1_sha256), sha512_256 }
            }
        };
        let described = self.describe(json, request, secret.clone());
        if let Some(deny) = self.denied(json)? {
            let given = || text(json, self.reason.as_ref()).unwrap_or_default();
            let reason = if deny.reason.is_empty() { given() } else { deny.reason.clone() };
            let denial = AuthoriseResponse { sip_status: deny.status, ..CheckedResponse::denial(&reason) };
            return Ok(Read::Denied(denial, described.unwrap_or_else(|_| Account::with(secret))));
        }
        // Without a digest to verify an account may be without a secret.
        if secret.is_none() && request.proof() == Proof::Digest {
            return Err(BillingFailure::Bad("there is neither a password nor an HA1 in the answer: check `password` or `ha1_md5` in [auth.http.answer]".into()));
        }
        let requested = PresentityKey::of(&request.message.presentity);
        let domain = requested.as_ref().map_or("", PresentityKey::domain);
        let presentity = address(json, self.presentity.as_ref(), domain)?;
        let is_delegate = is_true(json, self.is_delegate.as_ref());
        let account = Account {
            max_expires: count(json, self.max_expires.as_ref())?,
            max_subscriptions: count(json, self.max_subscriptions.as_ref())?,
            publishes_for_domain: is_true(json, self.publishes_for_domain.as_ref()),
            publishes_for: requested.clone().filter(|_| is_delegate).into_iter().collect(),
            holder: self.holder(json).map(Box::new),
            ..described?
        };
        let tenant = tenant(json, self.presentity_tenant.as_ref());
        let is_own =
            requested.is_some_and(|name| name == request.account || account.addresses.contains(&name));
        let is_described = presentity.is_some() || !tenant.is_empty() && !is_own;
        let presentity =
            Account { address: presentity, tenant, ..Account::with(Secret::Password(String::new())) };
        Ok(Read::Account(account, is_described.then_some(presentity)))
    }

    /// Returns whether the response says that no user has the requested presentity as an address.
    pub fn lacks_presentity(&self, json: &Value) -> bool {
        self.presentity_found.as_ref().is_some_and(|at| json.pointer(at).is_none_or(values::is_nothing))
    }

    /// Returns the requesting account with its addresses and its tenant.
    fn describe(
        &self,
        json: &Value,
        request: &AuthorisationRequest,
        secret: Secret,
    ) -> Result<Account, BillingFailure> {
        let domain = request.account.domain();
        let mut addresses = BTreeSet::new();
        if let Some(at) = &self.addresses {
            let pointers = match json.pointer(at) {
                Some(Value::Array(list)) => (0..list.len()).map(|index| format!("{at}/{index}")).collect(),
                _ => vec![at.clone()],
            };
            for at in &pointers {
                addresses.extend(address(json, Some(at), domain)?);
            }
        }
        let main = address(json, self.identity.as_ref(), domain)?;
        let address = main.or_else(|| (!addresses.is_empty()).then(|| request.account.clone()));
        Ok(Account {
            address,
            addresses,
            tenant: tenant(json, self.tenant.as_ref()),
            ..Account::with(secret)
        })
    }

    fn holder(&self, json: &Value) -> Option<AccountHolder> {
        let field = |pointer: &Option<String>| text(json, pointer.as_ref()).unwrap_or_default();
        sheets::checked_holder(AccountHolder {
            name: field(&self.name),
            department: field(&self.department),
            email: field(&self.email),
            person_id: field(&self.person_id),
        })
    }

    /// Returns the first rule that matches. A value that cannot be compared is an error, unless another rule matches.
    fn denied(&self, json: &Value) -> Result<Option<&Deny>, BillingFailure> {
        let mut unclear = None;
        for deny in &self.deny {
            let Some(found) = json.pointer(&deny.at) else { continue };
            match values::is_same(found, &deny.equals) {
                Some(true) => return Ok(Some(deny)),
                Some(false) => {}
                None => unclear = Some(deny),
            }
        }
        // The message does not contain the value, which may be a record with a password.
        unclear.map_or(Ok(None), |Deny { at, equals, .. }| {
            Err(BillingFailure::Unclear(format!(
                "the value at {at} cannot be compared with {equals} (`deny`)"
            )))
        })
    }
}

fn text(json: &Value, pointer: Option<&String>) -> Option<String> {
    values::text(json.pointer(pointer?)?)
}

fn tenant(json: &Value, pointer: Option<&String>) -> String {
    text(json, pointer).unwrap_or_default().trim().to_owned()
}

fn is_true(json: &Value, pointer: Option<&String>) -> bool {
    let found = pointer.and_then(|at| json.pointer(at));
    found.and_then(|found| values::is_same(found, &Value::Bool(true))) == Some(true)
}

/// Returns the address of a user, who is in `domain` if the value has none. An invalid one is refused: ignoring it would
/// store the state under another address.
fn address(
    json: &Value,
    pointer: Option<&String>,
    domain: &str,
) -> Result<Option<PresentityKey>, BillingFailure> {
    let found = pointer.and_then(|at| Some((at, json.pointer(at)?)));
    let Some((at, value)) = found.filter(|(_, value)| !values::is_nothing(value)) else { return Ok(None) };
    let read = |text: String| match text.trim() {
        whole if whole.contains(['@', ':']) => PresentityKey::read(whole).ok(),
        user => PresentityKey::of_username(user, domain, None),
    };
    let address = values::text(value).and_then(read);
    address.map(Some).ok_or_else(|| BillingFailure::Unclear(format!("the value at {at} is not an address")))
}

/// Returns 0 if there is no value. An invalid one is refused: ignoring it would remove the account's limit.
fn count(json: &Value, pointer: Option<&String>) -> Result<u32, BillingFailure> {
    let found = pointer.and_then(|at| Some((at, json.pointer(at)?)));
    match found.filter(|(_, value)| !values::is_nothing(value)) {
        Some((at, value)) => values::count(value).ok_or_else(|| {
            BillingFailure::Unclear(format!("the value at {at} is not a number of seconds or subscriptions"))
        }),
        None => Ok(0),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proto::v1::AuthoriseRequest;
    use serde_json::json;

    use super::*;

    fn mapping() -> Mapping {
        let mapping: Mapping = toml::from_str(
            r#"
            found = "/account_info"
            password = "/account_info/password"
            ha1_md5 = "/account_info/ha1"
            deny = [
              { at = "/account_info/blocked", equals = "Y", reason = "Account Blocked" },
              { at = "/account_info/state", equals = 7, status = 480 },
            ]
            reason = "/message"
            max_expires = "/limits/expires"
            max_subscriptions = "/limits/subscriptions"
            tenant = "/account_info/customer"
            presentity = "/presentity/main"
            identity = "/account_info/main"
            addresses = "/account_info/aliases"
            presentity_found = "/presentity"
            presentity_tenant = "/presentity/customer"
            is_delegate = "/presentity/secretary"
            name = "/account_info/name"
            person_id = "/account_info/i_account"
            "#,
        )
        .unwrap();
        mapping.checked().unwrap()
    }

    fn read(json: Value, proof: Proof) -> Result<Read, BillingFailure> {
        let mut message = AuthoriseRequest {
            account: "sip:alice@lab.test".into(),
            method: "SUBSCRIBE".into(),
            presentity: "sip:101@acme.test".into(),
            ..AuthoriseRequest::default()
        };
        message.set_proof(proof);
        mapping().read(&json, &AuthorisationRequest::of(message).unwrap())
    }

    #[test]
    fn secret_and_limits_are_read_by_their_pointers() {
        let json = json!({
            "account_info": { "password": "pw", "customer": 42 },
            "limits": { "expires": "600", "subscriptions": 5 },
        });

        let expected = Account {
            max_expires: 600,
            max_subscriptions: 5,
            tenant: "42".into(),
            ..Account::with(Secret::Password("pw".into()))
        };
        assert_eq!(read(json, Proof::Digest), Ok(Read::Account(expected, None)));
        let ha1 = Secret::Ha1s { md5: "ab".into(), sha256: String::new(), sha512_256: String::new() };
        let json = json!({ "account_info": { "ha1": "ab" } });
        assert_eq!(read(json, Proof::Digest), Ok(Read::Account(Account::with(ha1), None)));
    }

    #[test]
    fn the_holder_is_read_by_its_pointers() {
        let json = json!({ "account_info": { "password": "pw", "name": "Anna Berg", "i_account": 4711 } });

        let Ok(Read::Account(account, _)) = read(json, Proof::Digest) else { panic!("no account") };

        let holder = account.holder.unwrap();
        assert_eq!([holder.name, holder.person_id], ["Anna Berg", "4711"]);
    }

    #[test]
    fn a_missing_account_is_unknown() {
        for json in [json!({}), json!({ "account_info": null }), json!(7)] {
            assert_eq!(read(json, Proof::Digest), Ok(Read::Unknown));
        }
        for nothing in [json!([]), json!(false), json!(""), json!(" "), json!("false")] {
            for proof in [Proof::Digest, Proof::Dialog] {
                assert_eq!(read(json!({ "account_info": nothing }), proof), Ok(Read::Unknown), "{nothing}");
            }
        }
    }

    #[test]
    fn a_denial_has_the_reason_of_its_rule_or_of_the_answer() {
        let denied = |json| match read(json, Proof::Digest) {
            Ok(Read::Denied(response, _)) => (response.sip_status, response.sip_reason),
            other => panic!("{other:?}"),
        };

        let blocked = json!({ "account_info": { "blocked": "Y", "password": "pw" } });
        assert_eq!(denied(blocked), (0, "Account Blocked".into()));
        let state = json!({ "account_info": { "state": 7 }, "message": "Closed" });
        assert_eq!(denied(state), (480, "Closed".into()));
    }

    #[test]
    fn an_account_without_a_secret_is_refused_if_one_is_needed() {
        let json = json!({ "account_info": { "password": "" } });

        assert_matches!(read(json.clone(), Proof::Digest), Err(BillingFailure::Bad(_)));
        assert_matches!(read(json, Proof::Dialog), Ok(Read::Account(..)));
    }

    #[test]
    fn an_answer_without_the_account_is_refused_in_a_dialog_too() {
        let bare = Mapping { found: None, ..mapping() };
        let mut message = AuthoriseRequest {
            account: "sip:alice@lab.test".into(),
            method: "SUBSCRIBE".into(),
            ..AuthoriseRequest::default()
        };
        message.set_proof(Proof::Dialog);
        let request = AuthorisationRequest::of(message).unwrap();

        for json in [json!(null), json!([]), json!({ "error": "session expired" })] {
            assert_matches!(bare.read(&json, &request), Err(BillingFailure::Bad(_)), "{json}");
        }
        assert_matches!(read(json!({ "account_info": {} }), Proof::Dialog), Err(BillingFailure::Bad(_)));
    }

    #[test]
    fn a_value_that_cannot_be_compared_is_refused_unless_another_rule_denies() {
        let account = |blocked: Value, state: u32| {
            let json = json!({ "account_info": { "blocked": blocked, "state": state, "password": "pw" } });
            read(json, Proof::Dialog)
        };

        let unclear = account(json!(["Y", "hunter2"]), 1);
        assert_matches!(&unclear, Err(BillingFailure::Unclear(why))
            if why.contains("/account_info/blocked") && !why.contains("hunter2"));
        assert_matches!(account(json!(["Y"]), 7), Ok(Read::Denied(..)));
        assert_matches!(account(json!("N"), 1), Ok(Read::Account(..)));
    }

    #[test]
    fn an_invalid_limit_is_refused_and_an_empty_one_is_none() {
        let limit = |expires: Value| {
            let json = json!({ "account_info": { "password": "pw" }, "limits": { "expires": expires } });
            read(json, Proof::Digest)
        };

        assert_matches!(limit(json!("-1")), Err(BillingFailure::Unclear(_)));
        assert_matches!(limit(json!({})), Ok(Read::Account(account, None)) if account.max_expires == 0);
    }

    #[test]
    fn addresses_are_read_with_or_without_their_domain() {
        let key = |uri: &str| PresentityKey::of(uri);
        for (value, in_lab, in_acme) in [
            (json!(4930123), "sip:4930123@lab.test", "sip:4930123@acme.test"),
            (json!(" ann "), "sip:ann@lab.test", "sip:ann@acme.test"),
            (json!("ann@isp.test"), "sip:ann@isp.test", "sip:ann@isp.test"),
            (json!("sip:ann@isp.test"), "sip:ann@isp.test", "sip:ann@isp.test"),
            (json!(null), "", ""),
            (json!(""), "", ""),
        ] {
            let json = json!({
                "account_info": { "password": "pw", "main": value },
                "presentity": { "main": value, "secretary": "Y" },
            });

            let Ok(Read::Account(account, presentity)) = read(json, Proof::Digest) else { panic!("{value}") };

            let presentity = presentity.and_then(|presentity| presentity.address);
            assert_eq!((account.address, presentity), (key(in_lab), key(in_acme)), "{value}");
            assert_eq!(account.publishes_for, [key("sip:101@acme.test").unwrap()].into());
        }
        for bad in [json!(["ann"]), json!(true), json!("tel:+4930123"), json!("ann@"), json!("sip:ann")] {
            let json = json!({ "account_info": { "password": "pw", "main": bad } });

            assert_matches!(read(json, Proof::Digest), Err(BillingFailure::Unclear(_)), "{bad}");
        }
    }

    #[test]
    fn aliases_are_read_for_granted_and_denied_accounts() {
        let addresses = |aliases: Value, blocked: &str| {
            let json = json!({ "account_info": { "aliases": aliases, "blocked": blocked } });
            match read(json, Proof::Dialog)? {
                Read::Account(account, _) | Read::Denied(_, account) => {
                    Ok(account.addresses.iter().map(PresentityKey::to_string).collect::<Vec<_>>().join(" "))
                }
                Read::Unknown => panic!("the account exists"),
            }
        };

        for blocked in ["N", "Y"] {
            let list = addresses(json!([101, "ann@isp.test"]), blocked);
            assert_eq!(list, Ok("101@lab.test ann@isp.test".to_owned()));
            assert_eq!(addresses(json!("101"), blocked), Ok("101@lab.test".to_owned()));
        }
        assert_matches!(addresses(json!([{ "id": 101 }]), "N"), Err(BillingFailure::Unclear(_)));
        assert_eq!(addresses(json!([{ "id": 101 }]), "Y"), Ok(String::new()));
    }

    #[test]
    fn the_presentity_is_unknown_only_if_the_mapping_can_find_one() {
        let known = json!({ "account_info": { "password": "pw" }, "presentity": { "customer": "acme" } });
        let unknown = json!({ "account_info": { "password": "pw" } });

        assert_eq!([&known, &unknown].map(|json| mapping().lacks_presentity(json)), [false, true]);
        assert!(!Mapping { presentity_found: None, ..mapping() }.lacks_presentity(&unknown));
        let read = read(known, Proof::Digest);
        assert_matches!(read, Ok(Read::Account(_, Some(presentity))) if presentity.tenant == "acme");
    }

    #[test]
    fn pointers_are_checked_at_the_start() {
        let bad = Mapping { password: Some("password".into()), ..Mapping::default() };

        assert_eq!(bad.checked().unwrap_err(), BadHttpConfig::Pointer("password".into()));
        assert_eq!(Mapping::default().checked().unwrap_err(), BadHttpConfig::NoSecret);
    }
}
