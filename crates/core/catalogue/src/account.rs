//! The accounts of phones in the catalogue. A password is stored only as its HA1s (RFC 7616 section 3.4.2), so it is valid in the realm of the
//! main address, with the username alone or with its domain.

use placement::PresentityKey;
use proto::v1::{Person, PersonFields, SipAccount};
use sip::digest::{Algorithm, ha1};

use crate::BadChange;
use crate::BadChangeKind::Invalid;

/// The bytes of the HA1s of one username, by algorithm.
const SIZES: [(Algorithm, usize); 3] =
    [(Algorithm::Md5, 16), (Algorithm::Sha256, 32), (Algorithm::Sha512_256, 32)];
const ALL: usize = 80;

/// Returns the HA1s for MD5, SHA-256 and SHA-512-256 in hexadecimal, for a digest username; empty where the account has none.
pub fn ha1s(account: &SipAccount, username: &str) -> [String; 3] {
    let stored = &account.ha1s[..];
    match stored.len() {
        16 => [sip::hex(stored), String::new(), String::new()],
        32 => [String::new(), sip::hex(stored), String::new()],
        _ => {
            let has_domain = username.contains('@') && !account.login.contains('@');
            let mut rest = stored.get(if has_domain { ALL } else { 0 }..).unwrap_or_default();
            SIZES.map(|(_, size)| rest.split_off(..size).map(sip::hex).unwrap_or_default())
        }
    }
}

pub fn is_blocked(person: &Person) -> bool {
    person.account.as_ref().is_some_and(|account| account.is_blocked)
}

/// Returns whether a person had an account for phones, and has no account in the catalogue.
pub fn has_lost_account(person: &Person) -> bool {
    person.login_needs_account && stored_ha1s(person).is_empty() && person.vouching.is_none()
}

/// Returns whether a change has replaced or removed the SIP password.
pub fn has_lost_sip_password(before: &Person, after: &Person) -> bool {
    !stored_ha1s(before).is_empty() && stored_ha1s(before) != stored_ha1s(after)
}

pub fn stored_ha1s(person: &Person) -> &[u8] {
    person.account.as_ref().map_or(&[], |account| &account.ha1s)
}

/// Returns the account of a person after a change.
pub(crate) fn changed(person: &Person, fields: &PersonFields) -> Result<Option<SipAccount>, BadChange> {
    let address = PresentityKey::restored(&person.address);
    let (before, user, realm) =
        (person.account.clone().unwrap_or_default(), address.user(), address.domain());
    let login = fields.login.as_deref().map_or(&*before.login, str::trim);
    let login = if login == user { "" } else { login };
    let username = if login.is_empty() { &*user } else { login };
    // A block also closes the pages, so it needs no password.
    let is_blocked = fields.is_blocked.unwrap_or(before.is_blocked);
    let without_password = is_blocked.then(|| SipAccount { is_blocked, ..SipAccount::default() });
    let ha1s = match (fields.sip_password.as_deref(), fields.ha1.as_deref()) {
        (Some(""), None) => return Ok(without_password),
        (Some(mask), _) if mask.len() > 2 && mask.chars().all(|letter| matches!(letter, '*' | '•' | '●')) =>
        {
            return Err(Invalid
                .because("the SIP password is only a mask", "write the password itself, or leave it out"));
        }
        (Some(password), _) if !password.is_empty() => {
            let of = |username: &str| {
                SIZES.map(|(algorithm, _)| ha1(algorithm, username, realm, password)).concat()
            };
            bytes(&(of(username) + &of(&format!("{username}@{realm}")))).unwrap_or_default().into()
        }
        (_, Some(hex)) => match bytes(hex.trim()).filter(|bytes| matches!(bytes.len(), 16 | 32)) {
            Some(bytes) => bytes.into(),
            None => {
                return Err(Invalid.because(
                    "the `ha1` is not an HA1",
                    "write 32 hexadecimal digits of MD5, or 64 of SHA-256",
                ));
            }
        },
        _ if before.ha1s.is_empty() && login.is_empty() && fields.publishes_for_domain != Some(true) => {
            return Ok(without_password);
        }
        _ if before.ha1s.is_empty() => {
            return Err(Invalid.because(reasons::no_phone_account(&address), reasons::set_sip_password()));
        }
        _ if login != before.login => {
            return Err(Invalid.because(reasons::password_of_login(), reasons::set_sip_password()));
        }
        _ => before.ha1s,
    };
    let key =
        PresentityKey::of_username(username, realm, None).filter(|_| !username.contains(char::is_control));
    let key = key
        .ok_or_else(|| {
            Invalid.because(
                format!("the login {login:?} cannot be a username"),
                "write it as the phone sends it",
            )
        })?
        .to_string();
    Ok(Some(SipAccount {
        login: login.to_owned(),
        logins: Some(key)
            .filter(|key| *key != person.address && !person.addresses.contains(key))
            .into_iter()
            .collect(),
        ha1s,
        is_blocked,
        publishes_for_domain: fields.publishes_for_domain.unwrap_or(before.publishes_for_domain),
    }))
}

fn bytes(hex: &str) -> Option<Vec<u8>> {
    let digit = |digit: &u8| char::from(*digit).to_digit(16);
    let mut bytes = Vec::with_capacity(hex.len() / 2);
    for pair in hex.as_bytes().chunks(2) {
        bytes.push(u8::try_from(digit(&pair[0])? * 16 + digit(pair.get(1)?)?).ok()?);
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_valid_for_the_username_with_and_without_its_domain() {
        let account =
            changed(&alice(), &PersonFields { sip_password: Some("pw".into()), ..Default::default() })
                .unwrap()
                .unwrap();

        for username in ["alice", "alice@lab.test"] {
            assert_eq!(
                ha1s(&account, username),
                SIZES.map(|(algorithm, _)| ha1(algorithm, username, "lab.test", "pw"))
            );
        }
    }

    #[test]
    fn another_login_needs_the_password_again() {
        let with_password = PersonFields { sip_password: Some("pw".into()), ..Default::default() };
        let person = Person { account: changed(&alice(), &with_password).unwrap(), ..alice() };
        let login = Some("9901".to_owned());

        assert_eq!(
            changed(&person, &PersonFields { login: login.clone(), ..Default::default() })
                .unwrap_err()
                .remedy,
            "set the SIP password too"
        );
        assert_eq!(
            changed(&person, &PersonFields { login, ..with_password }).unwrap().unwrap().logins,
            ["9901@lab.test"]
        );
    }

    fn alice() -> Person {
        Person { address: "alice@lab.test".into(), ..Person::default() }
    }
}
