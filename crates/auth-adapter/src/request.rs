//! A validated `AuthoriseRequest`.
//!
//! Most fields come from clients, so a request that no account can make is refused here, without a call to billing.

use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::LazyLock;
use std::time::Duration;

use placement::PresentityKey;
use prost::Message as _;
use proto::v1::{AuthoriseRequest, Digest, Proof};

/// The longest field, in bytes. A longer one is refused.
const MAX_FIELD: usize = 1024;

/// The two halves of a fingerprint. Their keys are random and secret, so a client cannot choose fields that collide.
static HASHERS: LazyLock<[RandomState; 2]> = LazyLock::new(|| [RandomState::new(), RandomState::new()]);

#[derive(Clone, Debug)]
pub struct AuthorisationRequest {
    /// The account whose secret and rights are requested.
    pub account: PresentityKey,
    /// The digest username as the client sent it: `alice`, `alice@lab.test`, `sip:alice@lab.test`.
    pub username: String,
    pub method: Method,
    /// The manager's message. Its proof is never unspecified, and it has a digest only with `Proof::Digest`.
    pub message: AuthoriseRequest,
    /// That of [`Self::key`].
    fingerprint: Fingerprint,
}

pub type Fingerprint = [u64; 2];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Subscribe,
    Publish,
    Register,
}

/// Why a request is refused. The text is the reason phrase of the denial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRequest {
    /// The name cannot be that of an account.
    #[error("Unknown Account")]
    Account,
    #[error("Method Not Authorised")]
    Method,
    /// A field is too long or contains control characters.
    #[error("Malformed Request")]
    Field,
}

/// The fields on which an answer depends. The source address is not one of them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CacheKey {
    pub account: PresentityKey,
    /// Stands for the other fields, which clients choose and may make long.
    pub rest: Fingerprint,
}

impl AuthorisationRequest {
    pub fn of(mut message: AuthoriseRequest) -> Result<AuthorisationRequest, InvalidRequest> {
        let method = Method::parse(&message.method).ok_or(InvalidRequest::Method)?;
        if !fields(&message).all(sane) {
            return Err(InvalidRequest::Field);
        }
        if message.proof() == Proof::Unspecified {
            message.set_proof(Proof::Digest);
        }
        if message.proof() != Proof::Digest {
            message.digest = None;
        }
        let (account, username) = asking(&message).ok_or(InvalidRequest::Account)?;
        let AuthoriseRequest { event, presentity, realm, watcher, asserted_identity, .. } = &message;
        let names = [account.as_str(), &message.account, &username, asserted_identity];
        let subject = [event, presentity, realm, watcher];
        let fingerprint = fingerprint(&(KeyKind::Exact, method as u8, message.proof, names, subject));
        Ok(AuthorisationRequest { account, username, method, message, fingerprint })
    }

    pub fn proof(&self) -> Proof {
        self.message.proof()
    }

    /// Returns the request that a refresh of this SUBSCRIBE causes; `None` for a refresh, and for other methods. The dialog belongs
    /// to the main address `identity`, which is empty if it is the account.
    pub fn refresh(&self, identity: &str) -> Option<AuthorisationRequest> {
        if self.method != Method::Subscribe || self.proof() == Proof::Dialog {
            return None;
        }
        let account = self.account.uri();
        let main = if identity.is_empty() { account.as_str() } else { identity };
        let mut message = self.message.clone();
        message.set_proof(Proof::Dialog);
        message.asserted_identity.clear();
        message.account = main.to_owned();
        // The request for a list names the account as its presentity.
        if message.presentity == account {
            message.presentity = main.to_owned();
        }
        AuthorisationRequest::of(message).ok()
    }

    /// Returns the key of answers that are valid for every digest.
    pub fn key(&self) -> CacheKey {
        self.key_of(self.fingerprint)
    }

    /// Returns the key of answers that are valid for this digest only; `None` without a digest.
    pub fn key_with_digest(&self) -> Option<CacheKey> {
        let digest = self.message.digest.as_ref()?.encode_to_vec();
        Some(self.key_of(fingerprint(&(KeyKind::Digest, self.fingerprint, digest))))
    }

    /// Returns the key of a marked answer, which is valid for other presentities too; `None` unless this is a SUBSCRIBE.
    pub fn cover_key(&self) -> Option<CacheKey> {
        // An HA1 is valid for one username and realm.
        let login = [self.username.as_str(), &self.message.realm];
        self.cover_key_for((self.proof() == Proof::Digest).then_some(login))
    }

    /// Returns the same key for the requests of the account that have no digest.
    pub fn cover_key_without_digest(&self) -> Option<CacheKey> {
        self.cover_key_for(None)
    }

    fn cover_key_for(&self, login: Option<[&str; 2]>) -> Option<CacheKey> {
        if self.method != Method::Subscribe {
            return None;
        }
        let subject = [self.account.as_str(), &self.message.event, &self.message.watcher];
        let own = HASHERS[0].hash_one((KeyKind::Cover, subject, login));
        Some(self.key_of([self.cover_prefix(), own]))
    }

    /// Returns the first half of the fingerprints of all marks for the event, whatever their proof and their watcher.
    pub fn cover_prefix(&self) -> u64 {
        HASHERS[0].hash_one((KeyKind::Cover, &self.message.event))
    }

    fn key_of(&self, rest: Fingerprint) -> CacheKey {
        CacheKey { account: self.account.clone(), rest }
    }

    /// Returns the time for which the manager waits, less a tenth for the response; `None` if it set no deadline.
    pub fn timeout(&self) -> Option<Duration> {
        let asked = Duration::from_millis(self.message.deadline_ms.into());
        (!asked.is_zero()).then(|| asked * 9 / 10)
    }
}

/// Begins each fingerprint, so that keys of different kinds differ.
#[derive(Hash)]
enum KeyKind {
    Exact,
    Digest,
    Cover,
}

fn fingerprint(fields: &impl Hash) -> Fingerprint {
    HASHERS.each_ref().map(|hasher| hasher.hash_one(fields))
}

/// Returns the account, and its username in the digest.
fn asking(message: &AuthoriseRequest) -> Option<(PresentityKey, String)> {
    let named = PresentityKey::of(&message.account)?;
    let user = named.user().into_owned();
    if user.chars().any(char::is_control) {
        return None;
    }
    if message.proof() != Proof::Digest {
        return Some((named, user));
    }
    // The sender in From is the watcher of a SUBSCRIBE, and the presentity of a PUBLISH or REGISTER.
    let sender = if message.watcher.is_empty() { &message.presentity } else { &message.watcher };
    let account = PresentityKey::of_claim(&message.account, PresentityKey::of(sender).as_ref())?;
    let written = message.digest.as_ref().map(|digest| &digest.username).filter(|name| !name.is_empty());
    Some((account, written.cloned().unwrap_or(user)))
}

impl Method {
    fn parse(text: &str) -> Option<Method> {
        match text {
            "SUBSCRIBE" => Some(Method::Subscribe),
            "PUBLISH" => Some(Method::Publish),
            "REGISTER" => Some(Method::Register),
            _ => None,
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Method::Subscribe => "SUBSCRIBE",
            Method::Publish => "PUBLISH",
            Method::Register => "REGISTER",
        }
    }
}

fn fields(message: &AuthoriseRequest) -> impl Iterator<Item = &str> {
    let AuthoriseRequest { account, method, event, presentity, realm, source, watcher, .. } = message;
    let own = [account, method, event, presentity, realm, source, watcher, &message.asserted_identity];
    let digest = message.digest.iter().flat_map(|digest| {
        let Digest { username, realm, nonce, uri, response, algorithm, cnonce, nc, qop, .. } = digest;
        let fields = [username, realm, nonce, uri, response, algorithm, cnonce, nc, qop];
        fields.into_iter().chain([&digest.method, &digest.body_hash])
    });
    own.into_iter().chain(digest).map(String::as_str)
}

fn sane(field: &str) -> bool {
    // Nearly all fields are printable ASCII. Without an early exit the compiler checks many bytes at once.
    let is_printable = field.bytes().fold(true, |all, byte| all & matches!(byte, b' '..=b'~'));
    field.len() <= MAX_FIELD && (is_printable || !field.chars().any(char::is_control))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message() -> AuthoriseRequest {
        AuthoriseRequest {
            account: "sip:alice@lab.test".into(),
            method: "SUBSCRIBE".into(),
            event: "presence".into(),
            presentity: "sip:bob@lab.test".into(),
            realm: "lab.test".into(),
            source: "192.0.2.1:5060".into(),
            digest: Some(Digest { nonce: "n1".into(), ..Digest::default() }),
            ..AuthoriseRequest::default()
        }
    }

    fn request(change: impl FnOnce(&mut AuthoriseRequest)) -> AuthorisationRequest {
        let mut message = message();
        change(&mut message);
        AuthorisationRequest::of(message).unwrap()
    }

    #[test]
    fn invalid_requests_are_refused() {
        let refusal = |change: fn(&mut AuthoriseRequest)| {
            let mut message = message();
            change(&mut message);
            AuthorisationRequest::of(message).err()
        };

        assert_eq!(
            refusal(|message| message.account = "sip:a%00b@lab.test".into()),
            Some(InvalidRequest::Account)
        );
        assert_eq!(refusal(|message| message.account.clear()), Some(InvalidRequest::Account));
        assert_eq!(refusal(|message| message.method = "INVITE".into()), Some(InvalidRequest::Method));
        assert_eq!(refusal(|message| message.event = "x".repeat(1025)), Some(InvalidRequest::Field));
        assert_eq!(refusal(|message| message.watcher = "sip:a\r\n@b".into()), Some(InvalidRequest::Field));
        let nonce = |message: &mut AuthoriseRequest| message.digest.as_mut().unwrap().nonce = "\0".into();
        assert_eq!(refusal(nonce), Some(InvalidRequest::Field));
    }

    #[test]
    fn an_account_is_found_by_any_username_and_the_ha1_is_over_what_the_client_wrote() {
        for (account, username, spoken) in [
            ("sip:9901%231@lab.test", "9901#1", "9901#1"),
            ("sip:anna maria@lab.test", "anna maria", "anna maria"),
            ("sip:j%C3%B6rg@lab.test", "jo\u{308}rg", "j\u{f6}rg"),
            ("sip:j%25C3%25B6rg@lab.test", "j%C3%B6rg", "j\u{f6}rg"),
            ("sip:user%40isp@lab.test", "user@isp", "user@isp"),
            ("sip:alice%40lab.test@lab.test", "sip:alice@lab.test", "alice"),
        ] {
            let request = request(|message| {
                message.account = account.into();
                message.digest = Some(Digest { username: username.into(), ..Digest::default() });
            });

            assert_eq!((&*request.account.user(), request.account.domain()), (spoken, "lab.test"));
            assert_eq!(request.username, username);
        }
    }

    #[test]
    fn requests_with_different_answers_have_different_keys() {
        let key = request(|_| {}).key();
        for other in [
            request(|message| message.account = "sip:carol@lab.test".into()),
            request(|message| message.account = "sip:alice%40lab.test@lab.test".into()),
            request(|message| message.method = "PUBLISH".into()),
            request(|message| message.event = "dialog".into()),
            request(|message| message.presentity = "sip:carol@lab.test".into()),
            request(|message| message.realm = "other.test".into()),
            request(|message| message.watcher = "sip:alice@lab.test".into()),
            request(|message| message.asserted_identity = "sip:alice@lab.test".into()),
            request(|message| message.set_proof(Proof::Dialog)),
        ] {
            assert_ne!(other.key(), key, "{other:?}");
        }
    }

    #[test]
    fn source_and_deadline_do_not_change_the_key() {
        let asked = request(|_| {});
        let again = request(|message| {
            message.source = "192.0.2.2:9".into();
            message.deadline_ms = 5;
            message.set_proof(Proof::Digest);
        });

        assert_eq!((again.key(), again.key_with_digest()), (asked.key(), asked.key_with_digest()));
    }

    #[test]
    fn another_digest_changes_only_the_key_with_the_digest() {
        let one = request(|_| {});
        let other = request(|message| message.digest.as_mut().unwrap().nonce = "n2".into());

        assert_eq!(other.key(), one.key());
        assert_ne!(other.key_with_digest(), one.key_with_digest());
        assert!(one.key_with_digest().is_some_and(|key| key != one.key()));
        assert_eq!(request(|message| message.set_proof(Proof::Dialog)).key_with_digest(), None);
    }

    #[test]
    fn a_cover_key_is_the_same_for_other_presentities_only() {
        let key = request(|_| {}).cover_key();

        assert_eq!(request(|message| message.presentity = "sip:carol@lab.test".into()).cover_key(), key);
        for other in [
            request(|message| message.account = "sip:carol@lab.test".into()),
            request(|message| message.digest.as_mut().unwrap().username = "alice@lab.test".into()),
            request(|message| message.method = "PUBLISH".into()),
            request(|message| message.event = "dialog".into()),
            request(|message| message.realm = "other.test".into()),
            request(|message| message.watcher = "sip:alice@lab.test".into()),
            request(|message| message.set_proof(Proof::Dialog)),
        ] {
            assert_ne!(other.cover_key(), key, "{other:?}");
        }
    }

    #[test]
    fn the_timeout_is_shorter_than_the_managers_deadline() {
        let timeout = |asked| request(|message| message.deadline_ms = asked).timeout();

        assert_eq!([timeout(0), timeout(300)], [None, Some(Duration::from_millis(270))]);
    }
}
