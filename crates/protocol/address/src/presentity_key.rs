//! The normalized address of a presentity, which identifies it in every replica.

use std::borrow::{Borrow, Cow};
use std::fmt;
use std::sync::Arc;

use crate::spelling::{self, BadAddress};

/// `user@host`, with the user escaped. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PresentityKey(Arc<str>);

impl PresentityKey {
    /// Maximum length in bytes. Every replica stores the key.
    pub const MAX_LENGTH: usize = spelling::MAX_KEY_BYTES;

    /// Parses a URI of a SIP message. Returns `None` if it has no user or no domain.
    pub fn of(uri: &str) -> Option<PresentityKey> {
        spelling::of_uri(uri).ok().map(PresentityKey)
    }

    /// As [`Self::of`]; also accepts a telephone number (`tel:`), as a user of `domain`.
    pub fn of_uri_in(uri: &str, domain: &str) -> Option<PresentityKey> {
        Self::of(uri).or_else(|| spelling::of_number(uri, domain).ok().map(PresentityKey))
    }

    /// Parses a URI or `user@domain`, as people and programs write them. The error suggests a correct address.
    pub fn read(text: &str) -> Result<PresentityKey, BadAddress> {
        spelling::of_typed(text).map(PresentityKey).map_err(|flaw| BadAddress::new(text, flaw))
    }

    /// Returns the account of a digest user name in `realm`. Phones send the user (`jörg`), the user with escapes
    /// (`j%C3%B6rg`) or the whole address, with `sip:` or without.
    ///
    /// An `@` may belong to the user (`user@isp`), so a name that contains one is a whole address only if its domain is
    /// `realm`, or if it equals `sender`, the address in From.
    pub fn of_username(username: &str, realm: &str, sender: Option<&PresentityKey>) -> Option<PresentityKey> {
        let key = |user, domain| spelling::of_name(user, domain).ok().map(PresentityKey);
        let name = without_scheme(username);
        if let Some((user, domain)) = name.rsplit_once('@') {
            let whole = key(user, domain);
            let is_realm = domain.trim_end_matches('.').eq_ignore_ascii_case(realm.trim_end_matches('.'));
            if whole.is_some() && (is_realm || whole.as_ref() == sender) {
                return whole;
            }
        }
        key(name, realm)
    }

    /// Returns the URI that `auth.proto` uses for the digest user name `username` in `realm`. Its user part is the user name
    /// as the client sent it, from which billing computes the HA1.
    pub fn claim(username: &str, realm: &str) -> String {
        format!("sip:{}@{realm}", spelling::escaped(without_scheme(username)))
    }

    /// Returns the account of a URI made by [`Self::claim`], as [`Self::of_username`] does.
    pub fn of_claim(uri: &str, sender: Option<&PresentityKey>) -> Option<PresentityKey> {
        let claimed = PresentityKey::of(uri)?;
        PresentityKey::of_username(&claimed.user(), claimed.domain(), sender)
    }

    /// Returns every account that a URI made by [`Self::claim`] can mean, for any sender; none if it is not an address.
    pub fn all_of_claim(uri: &str) -> Vec<PresentityKey> {
        let Some(claimed) = PresentityKey::of(uri) else { return Vec::new() };
        let username = claimed.user();
        let own_domain = username.rsplit_once('@').map(|(_, domain)| domain);
        let read_in = |realm| PresentityKey::of_username(&username, realm, None);
        let mut accounts: Vec<_> =
            [Some(claimed.domain()), own_domain].into_iter().flatten().filter_map(read_in).collect();
        accounts.dedup();
        accounts
    }

    /// Returns the present form of a key of level 1, which did not escape characters. `None` if they are equal.
    pub fn renamed(&self) -> Option<PresentityKey> {
        PresentityKey::renamed_text(&self.0)
    }

    /// As [`Self::renamed`], for the text of a key.
    pub fn renamed_text(key: &str) -> Option<PresentityKey> {
        let (user, domain) = key.rsplit_once('@')?;
        if spelling::is_plain(user) {
            return None;
        }
        let today = spelling::of_name(user, domain).ok().map(PresentityKey)?;
        (today.as_str() != key).then_some(today)
    }

    /// Returns the keys that level 1 used for this presentity when its name was sent without escapes: one for NFC
    /// and one for NFD. Empty if they equal this key.
    pub fn as_typed(&self) -> Vec<PresentityKey> {
        let Cow::Owned(user) = self.user() else { return Vec::new() };
        if user.bytes().any(|byte| byte <= b' ' || b"%:;@".contains(&byte)) {
            return Vec::new();
        }
        let key = |user: &str| PresentityKey::restored(&format!("{user}@{}", self.domain()));
        let decomposed = Some(spelling::decomposed(&user)).filter(|decomposed| *decomposed != user);
        [key(&user)].into_iter().chain(decomposed.as_deref().map(key)).collect()
    }

    /// Returns the key for what a whole domain has in common. No address has this key, because its user is empty.
    pub fn of_domain(domain: &str) -> PresentityKey {
        let mut key = ["@", domain].concat();
        key.make_ascii_lowercase();
        PresentityKey(key.into())
    }

    pub fn is_domain(&self) -> bool {
        self.0.starts_with('@')
    }

    /// Restores a key from the text that [`Self::as_str`] returned, as snapshots and commands contain it.
    pub fn restored(key: &str) -> PresentityKey {
        PresentityKey(key.into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the user without escapes.
    pub fn user(&self) -> Cow<'_, str> {
        let user = self.0.rsplit_once('@').map_or(&*self.0, |(user, _)| user);
        match spelling::unescaped(user) {
            Some(Cow::Owned(bytes)) => String::from_utf8(bytes).map_or(Cow::Borrowed(user), Cow::Owned),
            _ => Cow::Borrowed(user),
        }
    }

    /// Returns the domain; empty for a `tel:` number, which replicas of level 1 may contain.
    pub fn domain(&self) -> &str {
        self.0.bytes().rposition(|byte| byte == b'@').map_or("", |at| &self.0[at + 1..])
    }

    /// Returns the address-of-record as a URI.
    pub fn uri(&self) -> String {
        if self.0.starts_with("tel:") { self.as_str().to_owned() } else { ["sip:", self.as_str()].concat() }
    }
}

/// A map with this key can be searched by the text that a command contains.
impl Borrow<str> for PresentityKey {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for PresentityKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Removes the scheme that some phones add to the digest user name.
fn without_scheme(username: &str) -> &str {
    let behind = |scheme: &str| {
        let is_there = username.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme));
        is_there.then(|| &username[scheme.len()..])
    };
    behind("sip:").or_else(|| behind("sips:")).unwrap_or(username)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(uri: &str) -> Option<String> {
        PresentityKey::of(uri).map(|key| key.to_string())
    }

    #[test]
    fn spellings_of_one_presentity_have_one_key() {
        for uri in [
            "sip:alice@lab.test",
            "sips:alice@LAB.test:5061;transport=tcp",
            "pres:alice@lab.test.",
            "SIP:%61lice@lab.test?subject=x",
            "sip:alice:secret@lab.test;user=phone",
        ] {
            assert_eq!(key(uri).as_deref(), Some("alice@lab.test"), "{uri}");
        }
    }

    #[test]
    fn a_key_is_the_key_of_its_own_uri() {
        for uri in ["sip:%5Falice@LAB.test..", "sip:a%00b%ff@lab.test", "pres:%2fa@lab.test"] {
            let key = PresentityKey::of(uri).unwrap();
            assert_eq!(PresentityKey::of(&key.uri()), Some(key));
        }
    }

    #[test]
    fn the_user_is_compared_with_case() {
        assert_ne!(key("sip:Alice@lab.test"), key("sip:alice@lab.test"));
    }

    #[test]
    fn an_escape_that_is_needed_stays() {
        assert_eq!(key("sip:a%40b%3b@lab.test").as_deref(), Some("a%40b%3B@lab.test"));
    }

    #[test]
    fn a_telephone_number_is_a_user_of_the_domain_without_its_separators() {
        let number = |uri| PresentityKey::of_uri_in(uri, "lab.test").map(|key| key.to_string());

        assert_eq!(number("tel:+1-(555)-01.23;phone-context=x").as_deref(), Some("+15550123@lab.test"));
        assert_eq!(number("sip:alice@other.test").as_deref(), Some("alice@other.test"));
        assert_eq!(number("mailto:alice@other.test"), None);
        assert_eq!(key("tel:+15550123"), None);
    }

    #[test]
    fn an_ipv6_host_keeps_its_brackets() {
        assert_eq!(key("sip:bob@[2001:DB8::1]:5060").as_deref(), Some("bob@[2001:db8::1]"));
    }

    #[test]
    fn a_text_without_user_and_domain_has_no_key() {
        for uri in [
            "",
            "sip:",
            "sip:lab.test",
            "sip:@lab.test",
            "alice@lab.test",
            "mailto:a@b",
            "sip://a@b",
            "sip:%2F/a@b",
            "sip:a@",
            "sip:a@lab.\u{85}",
            "sip:a\u{200b}@b",
            "tel:",
            "sip:a@[::1",
            "sip:%zz@b",
        ] {
            assert_eq!(key(uri), None, "{uri}");
        }
    }

    #[test]
    fn a_name_longer_than_a_record_may_hold_has_no_key() {
        let key = |length: usize| key(&format!("sip:{}@lab.test", "a".repeat(length)));

        let room = PresentityKey::MAX_LENGTH - "@lab.test".len();
        assert_eq!((key(room).is_some(), key(room + 1)), (true, None));
    }

    #[test]
    fn a_key_of_the_first_release_is_converted_to_the_present_form_and_back() {
        for (typed, today) in [
            ("j\u{f6}rg@lab.test", "j%C3%B6rg@lab.test"),
            ("9901#1@lab.test", "9901%231@lab.test"),
            ("b?b@lab.test", "b%3Fb@lab.test"),
        ] {
            let (typed, today) = (PresentityKey::restored(typed), PresentityKey::restored(today));
            assert_eq!((typed.renamed().as_ref(), today.as_typed().first()), (Some(&today), Some(&typed)));
            assert_eq!((today.renamed(), typed.as_typed()), (None, vec![]));
        }
        let decomposed = PresentityKey::restored("jo\u{308}rg@lab.test");
        assert_eq!(decomposed.renamed().unwrap().as_typed()[1], decomposed);
        let escaped = PresentityKey::restored("jo%CC%88rg@lab.test");
        assert_eq!(escaped.renamed(), decomposed.renamed());
        for same in ["alice@lab.test", "anna%20maria@lab.test", "user%40isp@lab.test", "a%FF@lab.test"] {
            let same = PresentityKey::restored(same);
            assert_eq!((same.renamed(), same.as_typed()), (None, vec![]));
        }
    }

    #[test]
    fn a_digest_username_is_the_user_or_the_whole_address_with_escapes_or_without() {
        let account = |username| PresentityKey::of_username(username, "lab.test", None);
        for (user, spellings) in [
            ("alice", ["alice", "alice@lab.test", "sip:alice@LAB.test", "sips:alice"]),
            ("jörg", ["jörg", "j%C3%B6rg", "jo\u{308}rg@lab.test", "sip:j%c3%b6rg@lab.test"]),
            ("user@isp", ["user@isp", "user%40isp", "user@isp@lab.test", "sip:user%40isp@lab.test"]),
            ("100%", ["100%", "100%25", "100%@lab.test", "sip:100%25@lab.test"]),
            ("a:b;c", ["a:b;c", "a%3Ab;c", "a:b;c@lab.test", "sip:a%3Ab%3Bc@lab.test"]),
        ] {
            for username in spellings {
                let account = account(username).unwrap();
                assert_eq!((&*account.user(), account.domain()), (user, "lab.test"), "{username}");
            }
        }
        assert_eq!(account(""), None);
    }

    #[test]
    fn a_whole_address_in_another_domain_is_accepted_if_it_is_the_sender() {
        let (alice, bob) = (PresentityKey::of("sip:alice@other.test"), PresentityKey::of("sip:bob@lab.test"));
        let account = |sender: &Option<PresentityKey>| {
            PresentityKey::of_username("alice@other.test", "lab.test", sender.as_ref())
        };

        assert_eq!(account(&alice), alice);
        assert_eq!(account(&bob).unwrap().as_str(), "alice%40other.test@lab.test");
    }

    #[test]
    fn a_claim_of_a_whole_address_can_be_that_account_or_a_user_of_the_realm() {
        for (username, accounts) in [
            ("bob@acme.test", &["bob%40acme.test@lab.test", "bob@acme.test"][..]),
            ("sip:bob@lab.test", &["bob@lab.test"]),
            ("bob", &["bob@lab.test"]),
        ] {
            let claim = PresentityKey::claim(username, "lab.test");
            let accounts: Vec<_> = accounts.iter().map(|key| PresentityKey::restored(key)).collect();
            assert_eq!(PresentityKey::all_of_claim(&claim), accounts, "{claim}");
        }
        assert_eq!(PresentityKey::all_of_claim("42"), []);
    }

    #[test]
    fn a_username_that_is_an_address_is_escaped_into_the_account_that_it_claims() {
        for (username, claim) in [
            ("alice", "sip:alice@lab.test"),
            ("sip:alice@lab.test", "sip:alice%40lab.test@lab.test"),
            ("9901#1", "sip:9901%231@lab.test"),
            ("j%C3%B6rg", "sip:j%25C3%25B6rg@lab.test"),
        ] {
            assert_eq!(PresentityKey::claim(username, "lab.test"), claim);
            let account = PresentityKey::of_username(username, "lab.test", None);
            assert_eq!(PresentityKey::of_claim(claim, None), account);
        }
    }

    #[test]
    fn a_claim_is_read_as_the_username_that_is_its_user() {
        for (uri, account) in [
            ("sip:alice@lab.test", "alice@lab.test"),
            ("sip:alice%40lab.test@lab.test", "alice@lab.test"),
            ("sip:j%25C3%25B6rg@lab.test", "j%C3%B6rg@lab.test"),
            ("sip:user%40isp@lab.test", "user%40isp@lab.test"),
        ] {
            assert_eq!(
                PresentityKey::of_claim(uri, None),
                PresentityKey::of(&format!("sip:{account}")),
                "{uri}"
            );
        }
    }
}
