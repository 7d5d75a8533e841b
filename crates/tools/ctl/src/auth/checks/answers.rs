//! Checks of all answers, whatever the request was.

use placement::PresentityKey;
use proto::v1::{AuthoriseResponse, Decision};
use sip::digest::{self, Algorithm};

use super::super::effect::{Answer, Effect, effect, ha1_by, has_ha1};
use super::super::login::Login;
use super::super::script::Script;
use super::super::test_request::TestRequest;
use super::{NOT_IN_SCRIPT, Outcome};
use crate::table::{cut, printable};

/// The longest valid lifetime of an answer: a day.
const LONGEST_LIFE: u32 = 24 * 60 * 60;
/// The longest texts, in bytes.
pub const LONGEST_TENANT: usize = 64;
const LONGEST_REASON: usize = 128;

pub type Exchanges = [(TestRequest, Answer)];

pub fn tenant(script: &Script, exchanges: &Exchanges) -> Outcome {
    as_scripted(script, exchanges, script.account.tenant.as_deref(), |response| response.tenant.as_str())
}

pub fn max_expires(script: &Script, exchanges: &Exchanges) -> Outcome {
    as_scripted(script, exchanges, script.account.max_expires, |response| response.max_expires)
}

pub fn max_subscriptions(script: &Script, exchanges: &Exchanges) -> Outcome {
    as_scripted(script, exchanges, script.account.max_subscriptions, |response| response.max_subscriptions)
}

/// Checks that every grant to the script's account has the expected value.
fn as_scripted<'a, T: PartialEq + std::fmt::Debug>(
    script: &Script,
    exchanges: &'a Exchanges,
    expected: Option<T>,
    found: impl Fn(&'a AuthoriseResponse) -> T,
) -> Outcome {
    let Some(expected) = expected else {
        return Outcome::Skipped(NOT_IN_SCRIPT);
    };
    let account = script.account.uri.to_string();
    let grants = answers(exchanges).filter(|(request, response)| {
        request.fields.account == account && effect(response, request.login.as_ref()) == Effect::Granted
    });
    all(grants, "the account was never accepted", |_, response| {
        let found = found(response);
        let is_expected = found == expected;
        is_expected.ok_or_else(|| format!("{found:?}, not {expected:?}"))
    })
}

pub fn cache_seconds(_: &Script, exchanges: &Exchanges) -> Outcome {
    let grants = answers(exchanges)
        .filter(|(_, response)| matches!(response.decision(), Decision::Allow | Decision::Verify));
    all(grants, "nothing was granted", |_, response| match response.cache_seconds {
        1..=LONGEST_LIFE => Ok(()),
        seconds => Err(format!("{seconds} s")),
    })
}

pub fn ha1_form(_: &Script, exchanges: &Exchanges) -> Outcome {
    let is_hex = |text: &str| text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    all(
        answers(exchanges),
        "there was no answer",
        |_, AuthoriseResponse { ha1_md5, ha1_sha256, ha1_sha512_256, .. }| {
            [("ha1_md5", ha1_md5, 32), ("ha1_sha256", ha1_sha256, 64), ("ha1_sha512_256", ha1_sha512_256, 64)]
                .into_iter()
                .find(|(_, ha1, length)| !(ha1.is_empty() || ha1.len() == *length && is_hex(ha1)))
                .map_or(Ok(()), |(name, ha1, _)| Err(format!("{name} with {} bytes that is not", ha1.len())))
        },
    )
}

/// The HA1 of the account itself is allowed: then only a phone with the password gets the reason of the denial.
pub fn denial_without_ha1(script: &Script, exchanges: &Exchanges) -> Outcome {
    all(denials(exchanges), "nothing was denied", |request, response| {
        let is_own = |login: &Login| login.matches(ha1_by(response, login.algorithm));
        let is_right = !has_ha1(response)
            || request.login.as_ref().is_some_and(is_own)
            || has_scripted_ha1s(script, request, response);
        is_right.ok_or_else(|| "a DENY with the HA1 of another account".to_owned())
    })
}

/// Returns whether each HA1 is that of the requesting account, by its password in the script. The request may have no digest, or
/// the digest of a wrong password.
fn has_scripted_ha1s(script: &Script, request: &TestRequest, response: &AuthoriseResponse) -> bool {
    let accounts =
        [(&script.account.uri, &script.account.password), (&script.blocked.uri, &script.blocked.password)];
    let sent_as = &request.fields.account;
    let scripted = accounts.into_iter().find(|(uri, _)| {
        let whole_address = format!("sip:{0}%40{1}@{1}", uri.user, uri.host);
        [uri.to_string(), whole_address].contains(sent_as)
    });
    let Some((uri, password)) = scripted else { return false };
    let username = request.login.as_ref().map_or(&uri.user, |login| &login.username);
    Algorithm::ALL.into_iter().all(|algorithm| {
        let ha1 = ha1_by(response, algorithm);
        ha1.is_empty() || ha1 == digest::ha1(algorithm, username, &uri.host, password)
    })
}

pub fn denial_status(_: &Script, exchanges: &Exchanges) -> Outcome {
    all(denials(exchanges), "nothing was denied", |_, response| match response.sip_status {
        0 | 400..=499 | 600..=699 => Ok(()),
        status => Err(format!("{status}")),
    })
}

pub fn text_form(_: &Script, exchanges: &Exchanges) -> Outcome {
    all(answers(exchanges), "there was no answer", |_, response| has_valid_texts(response))
}

fn has_valid_texts(response: &AuthoriseResponse) -> Result<(), String> {
    let AuthoriseResponse { sip_reason, tenant, presentity, identity, .. } = response;
    let texts = [("sip_reason", sip_reason, LONGEST_REASON), ("tenant", tenant, LONGEST_TENANT)];
    let mut texts = texts.into_iter();
    if let Some((name, text, _)) =
        texts.find(|(_, text, longest)| text.len() > *longest || text.chars().any(char::is_control))
    {
        return Err(format!("{name} of {} bytes: {:?}", text.len(), cut(&printable(text), 20)));
    }
    let mut addresses = [("presentity", presentity), ("identity", identity)].into_iter();
    match addresses.find(|(_, uri)| !uri.is_empty() && PresentityKey::of(uri).is_none()) {
        Some((name, uri)) => Err(format!(
            "{name} {:?}, not an address such as sip:alice@example.com",
            cut(&printable(uri), 40)
        )),
        None => Ok(()),
    }
}

fn answers(exchanges: &Exchanges) -> impl Iterator<Item = (&TestRequest, &AuthoriseResponse)> {
    exchanges.iter().filter_map(|(request, answer)| Some((request, answer.as_ref().ok()?)))
}

fn denials(exchanges: &Exchanges) -> impl Iterator<Item = (&TestRequest, &AuthoriseResponse)> {
    answers(exchanges).filter(|(_, response)| response.decision() == Decision::Deny)
}

/// Passes if each answer does; fails with `none` if there is no answer to check.
fn all<'a>(
    answers: impl Iterator<Item = (&'a TestRequest, &'a AuthoriseResponse)>,
    none: &str,
    check: impl Fn(&'a TestRequest, &'a AuthoriseResponse) -> Result<(), String>,
) -> Outcome {
    let mut seen = 0;
    for (request, response) in answers {
        seen += 1;
        if let Err(came) = check(request, response) {
            return Outcome::Failed(format!("{came}, for {}", printable(&request.describe())));
        }
    }
    match seen {
        0 => Outcome::Failed(none.to_owned()),
        seen => Outcome::Passed(format!("in all {seen} answers")),
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::Proof;

    use super::*;

    #[test]
    fn a_denial_may_have_the_ha1_of_its_own_account_whatever_the_proof() {
        let script = "account = { uri = 'sip:alice@lab.test', password = 'pw' }\n\
            blocked = { uri = 'sip:dave@lab.test', password = 'pw' }\n\
            unknown = { uri = 'sip:x@lab.test' }";
        let script = Script::parse(script).unwrap();
        let passes = |request: &TestRequest, user| {
            let ha1_md5 = digest::ha1(Algorithm::Md5, user, "lab.test", "pw");
            let denial = AuthoriseResponse { decision: Decision::Deny.into(), ha1_md5, ..Default::default() };
            matches!(denial_without_ha1(&script, &[(request.clone(), Ok(denial))]), Outcome::Passed(_))
        };
        let of = |account| TestRequest::new(account, "REGISTER", account);
        let alice = &script.account.uri;
        let wrong = of(alice).with_password(alice, "wrong", Algorithm::Md5);

        for (request, owner) in [
            (of(&script.blocked.uri).proven(Proof::Dialog), Some("dave")),
            (of(alice).proven(Proof::Asserted), Some("alice")),
            (wrong.clone(), Some("alice")),
            (wrong.whole_address(), Some("alice@lab.test")),
            (of(&script.unknown.uri).proven(Proof::Dialog), None),
        ] {
            for user in ["alice", "alice@lab.test", "dave"] {
                assert_eq!(passes(&request, user), owner == Some(user), "{user}: {}", request.describe());
            }
        }
    }

    #[test]
    fn an_invalid_address_is_reported_with_its_field() {
        let flaw = |presentity: &str, identity: &str| {
            let (presentity, identity) = (presentity.to_owned(), identity.to_owned());
            has_valid_texts(&AuthoriseResponse { presentity, identity, ..AuthoriseResponse::default() }).err()
        };

        assert_eq!(flaw("", ""), None);
        assert_eq!(flaw("sip:+4930123@lab.test", "sip:alice@lab.test"), None);
        for bad in ["4930123", "alice@lab.test", "tel:+4930123", "sip:lab.test", "sip:alice@lab\r\n.test"] {
            assert!(flaw(bad, "").is_some_and(|flaw| flaw.starts_with("presentity \"")), "{bad}");
            assert!(flaw("", bad).is_some_and(|flaw| flaw.starts_with("identity \"")), "{bad}");
        }
    }
}
