//! The log-ins of browsers, as signed cookies, and the tokens of their forms.
//!
//! A cookie contains who logged in and until when, so no instance of this role stores sessions. The key is derived from the
//! operator's tokens: instances with the same `http.token` or `http.token_file` accept each other's cookies, also
//! behind a load balancer. Every token of the operator verifies and the first one signs, so a token can be replaced
//! without a new log-in. Without such a token each instance has a random key.
//!
//! The managers store the sessions of people, and know which other sessions have ended (`Readers.CheckSession`). A cookie has no role:
//! each check returns the present role.
//!
//! The cookie is SameSite=Lax, so a link from another site keeps the session; no GET changes anything. A form contains
//! a signature of the session's random id. With a form another site can send neither the cookie nor the signature.

use std::sync::OnceLock;

use api::clients::rights::Rights;
use api::clients::tokens::{Token, TokenSecret, from_hex};
use api::managers::clock;
use axum::body::Bytes;
use placement::PresentityKey;
use proto::v1::Pass;
use sip::{Secret, hex};

/// The lifetime of a session in seconds. Those of tokens are renewed while they are used; those of accounts are not.
pub const LIFETIME: u64 = 12 * 3600;
/// That of a screen, which has no keyboard: the longest time for which browsers keep a cookie.
const SCREEN_LIFETIME: u64 = 400 * 24 * 3600;
const COOKIE: &str = "vedette_session";
/// The end of the content of a stored session's cookie.
const STORED: &str = "&stored";
/// The signatures that derive the key, so that guessing a token from a cookie is expensive. About 20 ms.
const STRETCH_ROUNDS: u32 = 1 << 17;
/// The maximum number of the operator's tokens that verify.
const MAX_KEYS: usize = 4;

/// What a cookie states.
#[derive(Clone, Debug, PartialEq)]
pub struct Session {
    pub user: User,
    /// Random; the tokens of forms belong to it.
    pub id: u128,
    /// The session is valid only while the catalogue has it.
    pub is_stored: bool,
    /// Unix time.
    expires: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub enum User {
    /// Not logged in. The session protects the log-in form.
    Guest,
    /// An account, whose password was correct, and the manager's proof of that. A cookie of level 2 has no proof.
    Account(PresentityKey, Bytes),
    /// The holder of a configured token, by its fingerprint.
    Token(String),
    /// A person who has logged in without the password of a phone. The session is stored.
    Person(PresentityKey),
    /// The holder of a stored token, by its key. The token cannot be derived from the key, and no request takes a key for a token.
    StoredToken([u8; 32]),
}

/// Signs and verifies cookies.
pub struct Sessions {
    roots: Vec<Secret>,
    key: OnceLock<Secret>,
}

impl Sessions {
    pub fn new(tokens: &[Token]) -> Sessions {
        let operator = tokens.iter().filter(|token| token.rights == Rights::Everything);
        let plain = operator.filter_map(|token| match &token.secret {
            TokenSecret::Plain(token) => Some(Secret::new(token).derive("pages")),
            // Its hash is no secret.
            TokenSecret::Sha256(_) => None,
        });
        Sessions { roots: plain.take(MAX_KEYS).collect(), key: OnceLock::new() }
    }

    pub fn begin(&self, user: User, now: u64) -> Session {
        Session { user, id: rand::random(), is_stored: false, expires: now + LIFETIME }
    }

    /// Returns the session in a Cookie header; `None` if there is none or it is invalid or expired.
    pub fn read(&self, cookies: &str, now: u64) -> Option<Session> {
        let (content, signature) = cookie_value(cookies, COOKIE)?.rsplit_once('.')?;
        let is_signed = self.has_signed("session", content, signature);
        Session::parse(content).filter(|session| is_signed && now < session.expires)
    }

    /// Returns the value of Set-Cookie. `secure`: the browser is connected with TLS.
    pub fn cookie(&self, session: &Session, secure: bool) -> String {
        let content = session.to_string();
        let signature = self.sign("session", &content);
        set_cookie(COOKIE, &format!("{content}.{signature}"), session.lifetime(unix_now()), secure)
    }

    /// Returns the token that every form of the session contains.
    pub fn form_token(&self, session: &Session) -> String {
        self.sign("form", &session.id.to_string())
    }

    pub fn is_form_token(&self, session: &Session, token: &str) -> bool {
        self.has_signed("form", &session.id.to_string(), token)
    }

    /// Returns a name of a token for a cookie, from which the token cannot be derived.
    pub fn fingerprint(&self, token_hash: &[u8; 32]) -> String {
        self.sign("token", &hex(token_hash))
    }

    pub fn is_fingerprint(&self, token_hash: &[u8; 32], fingerprint: &str) -> bool {
        self.has_signed("token", &hex(token_hash), fingerprint)
    }

    fn sign(&self, purpose: &str, content: &str) -> String {
        hex(&self.key().sign(&[purpose.as_bytes(), content.as_bytes()])[..16])
    }

    fn has_signed(&self, purpose: &str, content: &str, signature: &str) -> bool {
        let signature = u128::from_str_radix(signature, 16).ok().filter(|_| signature.len() == 32);
        signature.is_some_and(|signature| {
            self.key().has_signed(&[purpose.as_bytes(), content.as_bytes()], &signature.to_be_bytes())
        })
    }

    fn key(&self) -> &Secret {
        self.key.get_or_init(|| {
            let mut keys = self.roots.iter().map(stretch);
            let first = keys.next().unwrap_or_else(|| hex(&rand::random::<[u8; 32]>()));
            let others: Vec<_> = keys.collect();
            Secret::new(&first).accepting(others.iter().map(String::as_str))
        })
    }
}

impl Session {
    /// Returns whether the cookie should be replaced by one that lasts longer.
    pub fn is_renewable(&self, now: u64) -> bool {
        matches!(self.user, User::Token(_) | User::StoredToken(_))
            && self.expires < now + self.lifetime(now) - LIFETIME / 2
    }

    /// Returns the same session with the full lifetime. Open forms stay valid.
    pub fn renewed(&self, now: u64) -> Session {
        Session { expires: now + self.lifetime(now), ..self.clone() }
    }

    /// Returns the same session for a screen. The session ends with its token, which each request checks.
    pub fn for_screen(self, now: u64) -> Session {
        Session { expires: now + SCREEN_LIFETIME, ..self }
    }

    /// Returns the seconds that a renewal gives.
    pub fn lifetime(&self, now: u64) -> u64 {
        // The cookie has no mark, which instances of level 3 could not parse. No other session has so much time left.
        let is_of_screen =
            matches!(self.user, User::StoredToken(_)) && self.seconds_left(now) > SCREEN_LIFETIME / 4;
        if is_of_screen { SCREEN_LIFETIME } else { LIFETIME }
    }

    pub fn seconds_left(&self, now: u64) -> u64 {
        self.expires.saturating_sub(now)
    }

    /// Returns a credential with only the key under which the session is stored.
    pub fn credential(&self) -> Pass {
        Pass { key: self.id.to_be_bytes().to_vec().into(), ..Pass::default() }
    }

    fn parse(content: &str) -> Option<Session> {
        let mut parts = content.splitn(4, '.');
        let (kind, expires, id) = (parts.next()?, parts.next()?.parse().ok()?, parts.next()?);
        let subject = parts.next()?;
        let (subject, is_stored) =
            subject.strip_suffix(STORED).map_or((subject, false), |subject| (subject, true));
        let user = match kind {
            "guest" => User::Guest,
            "account" => {
                let (account, proof) = subject.split_once('&').unwrap_or((subject, ""));
                User::Account(PresentityKey::restored(&unescape(account)?), from_hex(proof)?.into())
            }
            "token" => User::Token(subject.to_owned()),
            "person" if is_stored => User::Person(PresentityKey::restored(&unescape(subject)?)),
            "key" => User::StoredToken(from_hex(subject)?.try_into().ok()?),
            _ => return None,
        };
        Some(Session { user, id: u128::from_str_radix(id, 16).ok()?, is_stored, expires })
    }
}

impl std::fmt::Display for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (kind, subject) = match &self.user {
            User::Guest => ("guest", String::new()),
            // Instances of older releases ignore what follows the `&`.
            User::Account(account, proof) => {
                ("account", format!("{}&{}", escape(account.as_str()), hex(proof)))
            }
            User::Token(fingerprint) => ("token", fingerprint.clone()),
            User::Person(address) => ("person", escape(address.as_str())),
            User::StoredToken(key) => ("key", hex(key)),
        };
        let stored = if self.is_stored { STORED } else { "" };
        write!(f, "{kind}.{}.{:x}.{subject}{stored}", self.expires, self.id)
    }
}

/// Returns whether the browser sent a session, valid or not.
pub fn has_cookie(cookies: &str) -> bool {
    cookie_value(cookies, COOKIE).is_some()
}

/// Returns the value of Set-Cookie that removes the session.
pub fn removal(secure: bool) -> String {
    set_cookie(COOKIE, "", 0, secure)
}

pub fn unix_now() -> u64 {
    clock::now().0 / 1_000
}

/// Returns the value of Set-Cookie. `lifetime` is in seconds.
pub fn set_cookie(name: &str, value: &str, lifetime: u64, secure: bool) -> String {
    let secure = if secure { "; Secure" } else { "" };
    // Other programs behind the same proxy do not get the cookie.
    let base = api::server::base_path::BasePath::current();
    let path = if base.is_root() { "/".to_owned() } else { base.to_string() };
    format!("{name}={value}; Path={path}; Max-Age={lifetime}; HttpOnly; SameSite=Lax{secure}")
}

pub fn cookie_value<'c>(cookies: &'c str, name: &str) -> Option<&'c str> {
    let pairs = cookies.split(';').filter_map(|pair| pair.trim().split_once('='));
    pairs.filter(|(own, _)| *own == name).map(|(_, value)| value).find(|value| !value.is_empty())
}

fn stretch(root: &Secret) -> String {
    let mut key = [0; 32];
    for _ in 0..STRETCH_ROUNDS {
        key = root.sign(&[&key]);
    }
    hex(&key)
}

/// Escapes the characters that a cookie or a value in a query cannot contain.
pub fn escape(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

pub fn unescape(text: &str) -> Option<String> {
    form_urlencoded::parse(text.as_bytes()).next().map(|(text, _)| text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000;

    fn sessions(tokens: &[&str]) -> Sessions {
        let token =
            |token: &&str| Token { secret: TokenSecret::Plain((*token).into()), rights: Rights::Everything };
        Sessions::new(&tokens.iter().map(token).collect::<Vec<_>>())
    }

    fn sent_back(cookie: &str) -> &str {
        cookie.split(';').next().unwrap()
    }

    fn alice() -> User {
        User::Account(PresentityKey::of("sip:al%40ice,1;x=2@vedette.test").unwrap(), vec![0, 38, 255].into())
    }

    #[test]
    fn a_session_is_valid_until_it_expires() {
        let sessions = sessions(&["a-token-of-the-operator"]);
        let person = User::Person(PresentityKey::restored("a&stored@vedette.test"));
        for (user, is_stored) in [
            (User::Guest, false),
            (alice(), false),
            (alice(), true),
            (person, true),
            (User::Token(sessions.fingerprint(&[7; 32])), false),
            (User::StoredToken([7; 32]), false),
        ] {
            let session = Session { is_stored, ..sessions.begin(user, NOW) };
            let cookie = sessions.cookie(&session, true);

            assert_eq!(sessions.read(sent_back(&cookie), NOW + LIFETIME - 1), Some(session));
            assert_eq!(sessions.read(sent_back(&cookie), NOW + LIFETIME), None);
        }
    }

    #[test]
    fn only_the_session_of_a_screen_outlasts_the_holidays_and_is_renewed_as_such() {
        let desk = sessions(&[]).begin(User::StoredToken([7; 32]), NOW);
        let screen = desk.clone().for_screen(NOW);
        let later = NOW + 60 * 24 * 3600;

        assert!(!screen.is_renewable(NOW + 1) && screen.is_renewable(later));
        assert_eq!(screen.renewed(later).seconds_left(later), SCREEN_LIFETIME);
        assert_eq!(desk.renewed(NOW + 9).seconds_left(NOW + 9), LIFETIME);
    }

    #[test]
    fn the_cookie_of_an_older_release_has_no_proof() {
        let session = Session::parse("account.1800000000.ff.alice%40vedette.test").unwrap();

        assert_eq!(session.user, User::Account(PresentityKey::restored("alice@vedette.test"), Bytes::new()));
    }

    #[test]
    fn a_changed_cookie_is_invalid() {
        let sessions = sessions(&["a-token-of-the-operator"]);
        let cookie = sessions.cookie(&sessions.begin(alice(), NOW), false);
        let cookie = sent_back(&cookie);

        assert!(sessions.read(cookie, NOW).is_some());
        for forged in [cookie.replace("ice", "ex"), cookie.replace("1800", "1900"), format!("{cookie}0")] {
            assert_eq!(sessions.read(&forged, NOW), None, "{forged}");
        }
    }

    #[test]
    fn instances_with_a_common_token_accept_each_others_sessions() {
        let [old, both, new, none] = [
            &["the-old-one-of-ours"][..],
            &["the-new-one-of-ours", "the-old-one-of-ours"],
            &["the-new-one-of-ours"],
            &[],
        ]
        .map(sessions);
        let cookie = |by: &Sessions| by.cookie(&by.begin(alice(), NOW), false);
        let accepts = |who: &Sessions, by| who.read(sent_back(&cookie(by)), NOW).is_some();

        assert!(accepts(&both, &old) && accepts(&new, &both));
        assert!(!accepts(&new, &old) && !accepts(&none, &old));
        assert!(accepts(&none, &none), "a random key, for this instance alone");
    }

    #[test]
    fn a_form_token_belongs_to_one_session() {
        let sessions = sessions(&[]);
        let (one, other) = (sessions.begin(alice(), NOW), sessions.begin(alice(), NOW));
        let token = sessions.form_token(&one);

        assert!(
            sessions.is_form_token(&one, &token) && sessions.is_form_token(&one.renewed(NOW + 9), &token)
        );
        assert!(!sessions.is_form_token(&other, &token) && !sessions.is_form_token(&one, ""));
    }

    #[test]
    fn the_cookie_is_hidden_from_scripts_and_from_forms_of_other_sites() {
        let sessions = sessions(&[]);
        let cookie = sessions.cookie(&sessions.begin(User::Guest, NOW), true);

        assert!(cookie.ends_with("; HttpOnly; SameSite=Lax; Secure"), "{cookie}");
        assert!(!removal(false).contains("Secure"));
    }
}
