//! Parses addresses of people, phones and billing systems into the key of a presentity.
//!
//! `sip:`, `sips:` and `pres:` name the same presentity. Password, parameters, port and headers are ignored; the domain
//! is compared without case, the user with it (RFC 3261 section 19.1.4). A character and its escape are the same (section
//! 10.3 step 5), and so are the composed and the decomposed form of a letter with an accent; macOS sends the latter.
//!
//! A key contains letters, digits and `-_.!~*'()&=+$,/` of the user as they are, and every other byte as an escape in
//! capitals. Slots are computed from keys, so this form never changes.

use std::borrow::Cow;
use std::fmt::{self, Write};
use std::sync::Arc;

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};
use reasons::{Predicate, Reason};

pub(crate) const MAX_KEY_BYTES: usize = 512;

/// Shown in errors that have no better example.
const EXAMPLE: &str = "sip:alice@example.com";
const EXAMPLE_DOMAIN: &str = "example.com";
/// Characters of an invalid text that its error quotes.
const SHOWN: usize = 80;

/// A text that is not an address, with the reason and a suggestion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadAddress {
    text: String,
    flaw: Flaw,
    instead: Option<String>,
}

/// The reason why a text is not an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flaw {
    NoUser,
    NoDomain,
    /// The scheme is not `sip`, `sips` or `pres`.
    Scheme,
    /// A telephone number, which has no domain of its own.
    Number,
    /// `//` after the scheme, as in a web address.
    Slashes,
    /// A `%` that two hexadecimal digits do not follow.
    Escape,
    /// A second `@` in a text that may be several addresses.
    SecondAt,
    /// An invisible character, or a quotation mark or bracket around the address.
    Character(char),
    Domain,
    TooLong,
}

/// Parses an address with its scheme.
pub(crate) fn of_uri(uri: &str) -> Result<Arc<str>, Flaw> {
    let (scheme, rest) = cut(uri.trim_ascii(), b':').ok_or(Flaw::NoDomain)?;
    let is = |name: &str| scheme.eq_ignore_ascii_case(name);
    match () {
        () if is("sip") || is("sips") || is("pres") => key(rest),
        () if is("tel") => Err(Flaw::Number),
        () => Err(Flaw::Scheme),
    }
}

/// Parses a telephone number into a user of `domain` (RFC 3261 section 19.1.6), without its visual separators (RFC 3966
/// section 5.1.1).
pub(crate) fn of_number(uri: &str, domain: &str) -> Result<Arc<str>, Flaw> {
    key(&format!("{}@{domain}", number(uri).ok_or(Flaw::Number)?))
}

/// Parses an address with or without a scheme.
pub(crate) fn of_typed(text: &str) -> Result<Arc<str>, Flaw> {
    let text = text.trim_ascii();
    // A colon after an `@` begins a port.
    let has_scheme = cut(text, b':').is_some_and(|(scheme, _)| !scheme.contains('@'));
    if has_scheme { of_uri(text) } else { key(text) }
}

/// Returns the key of a user whose name is not part of a URI. Every character counts; escapes are decoded only if every `%`
/// begins one.
pub(crate) fn of_name(name: &str, domain: &str) -> Result<Arc<str>, Flaw> {
    let domain = self::domain(domain)?;
    if name.is_empty() {
        return Err(Flaw::NoUser);
    }
    let bytes = unescaped(name).unwrap_or_else(|| name.as_bytes().into());
    joined(&composed(&bytes), domain)
}

/// Parses the part of a URI after the scheme.
fn key(rest: &str) -> Result<Arc<str>, Flaw> {
    if rest.starts_with("//") {
        return Err(Flaw::Slashes);
    }
    let at = rest.bytes().rposition(|byte| byte == b'@').ok_or(Flaw::NoDomain)?;
    let (userinfo, behind) = (&rest[..at], &rest[at + 1..]);
    // Removes the password and the parameters of a telephone-subscriber.
    let user = before(userinfo, *b":;");
    let domain = domain(behind)?;
    // The usual case: the text is the key already, and one allocation is enough.
    if user.len() == userinfo.len() && !user.is_empty() && PLAIN.holds_all(user) && is_lower(domain) {
        return short(&rest[..user.len() + 1 + domain.len()]).map(Arc::from);
    }
    joined(&composed(&self::user(user, userinfo)?), domain)
}

/// Decodes the user part of a URI.
fn user<'a>(user: &'a str, userinfo: &str) -> Result<Cow<'a, [u8]>, Flaw> {
    if let Some(unfit) = user.chars().find(|c| is_unfit(*c)) {
        return Err(Flaw::Character(unfit));
    }
    let is_more = user.len() < userinfo.len() || user.contains([' ', ',', '?', '/']);
    match user {
        "" => Err(Flaw::NoUser),
        _ if is_more && user.contains('@') => Err(Flaw::SecondAt),
        _ => unescaped(user).ok_or(Flaw::Escape),
    }
}

/// Returns the domain at the start of `text`, which follows the `@`.
fn domain(text: &str) -> Result<&str, Flaw> {
    let (domain, is_valid) = if text.starts_with('[') {
        let (address, _) = cut(before(text, *b";?"), b']').ok_or(Flaw::Domain)?;
        let is_valid = address[1..].bytes().all(|byte| byte.is_ascii_hexdigit() || b":.".contains(&byte));
        (&text[..=address.len()], is_valid)
    } else {
        let end = text.bytes().take_while(|byte| DOMAIN.0[usize::from(*byte)]).count();
        let is_valid = matches!(text.as_bytes().get(end), None | Some(b':' | b';' | b'?'));
        (text[..end].trim_end_matches('.'), is_valid)
    };
    if is_valid && !domain.is_empty() { Ok(domain) } else { Err(Flaw::Domain) }
}

/// As `split_once`, which costs three times as much for short text. `separator` must be ASCII.
fn cut(text: &str, separator: u8) -> Option<(&str, &str)> {
    let at = text.bytes().position(|byte| byte == separator)?;
    Some((&text[..at], &text[at + 1..]))
}

/// Returns the text before the first of two ASCII separators, or all of it.
fn before(text: &str, [one, other]: [u8; 2]) -> &str {
    let end = text.bytes().position(|byte| byte == one || byte == other);
    &text[..end.unwrap_or(text.len())]
}

fn joined(user: &[u8], domain: &str) -> Result<Arc<str>, Flaw> {
    if user.starts_with(b"//") {
        return Err(Flaw::Slashes);
    }
    if let Some(unfit) = unfit_end(user) {
        return Err(Flaw::Character(unfit));
    }
    let mut key = String::with_capacity(3 * user.len() + 1 + domain.len());
    escape(user, &mut key);
    key.push('@');
    let begins = key.len();
    key.push_str(domain);
    key[begins..].make_ascii_lowercase();
    short(&key).map(Arc::from)
}

fn short(key: &str) -> Result<&str, Flaw> {
    if key.len() <= MAX_KEY_BYTES { Ok(key) } else { Err(Flaw::TooLong) }
}

fn number(uri: &str) -> Option<String> {
    let (scheme, rest) = uri.trim_ascii().split_once(':')?;
    let is_digit = |c: char| c.is_ascii_hexdigit() || "+*#".contains(c);
    let digits: String = rest.split([';', '?']).next()?.chars().filter(|c| !"-.() ".contains(*c)).collect();
    let is_valid = scheme.eq_ignore_ascii_case("tel") && !digits.is_empty() && digits.chars().all(is_digit);
    is_valid.then(|| digits.to_ascii_lowercase())
}

/// Returns whether a key contains this user without escapes.
pub(crate) fn is_plain(user: &str) -> bool {
    PLAIN.holds_all(user)
}

/// Escapes a user for a URI.
pub(crate) fn escaped(user: &str) -> Cow<'_, str> {
    if PLAIN.holds_all(user) {
        return Cow::Borrowed(user);
    }
    let mut text = String::with_capacity(3 * user.len());
    escape(user.as_bytes(), &mut text);
    Cow::Owned(text)
}

fn escape(user: &[u8], to: &mut String) {
    for &byte in user {
        match PLAIN.0[usize::from(byte)] {
            true => to.push(char::from(byte)),
            false => write!(to, "%{byte:02X}").expect("writing to a String cannot fail"),
        }
    }
}

/// Decodes escapes. Returns `None` if a `%` does not begin one.
pub(crate) fn unescaped(text: &str) -> Option<Cow<'_, [u8]>> {
    let mut parts = text.split('%');
    let plain = parts.next().unwrap_or_default().as_bytes();
    if plain.len() == text.len() {
        return Some(Cow::Borrowed(plain));
    }
    let mut bytes = plain.to_vec();
    for part in parts {
        let digits = part.get(..2).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()))?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(&part.as_bytes()[2..]);
    }
    Some(Cow::Owned(bytes))
}

/// Normalizes to NFC, with one code point for a letter and its accent. Bytes that are not UTF-8 are unchanged.
fn composed(name: &[u8]) -> Cow<'_, [u8]> {
    match std::str::from_utf8(name) {
        Ok(text) if !text.is_ascii() => {
            Cow::Owned(ComposingNormalizerBorrowed::new_nfc().normalize(text).into_owned().into_bytes())
        }
        _ => Cow::Borrowed(name),
    }
}

/// Normalizes to NFD, with the accent after its letter, as macOS does.
pub(crate) fn decomposed(name: &str) -> Cow<'_, str> {
    DecomposingNormalizerBorrowed::new_nfd().normalize(name)
}

/// Returns whether an unescaped character is probably a mistake. A name that contains it must escape it.
fn is_unfit(c: char) -> bool {
    is_around(c) || is_invisible(c)
}

/// Returns a character that no name begins or ends with, escaped or not. Phones escape characters that were copied along
/// with the name.
fn unfit_end(name: &[u8]) -> Option<char> {
    let name = std::str::from_utf8(name).ok()?;
    let ends = [name.chars().next(), name.chars().next_back()];
    ends.into_iter().flatten().find(|c| *c == ' ' || is_unfit(*c))
}

/// Quotation marks and brackets that enclose an address.
fn is_around(c: char) -> bool {
    matches!(c, '"' | '<' | '>' | '«' | '»' | '\u{2018}'..='\u{201f}' | '\u{2039}' | '\u{203a}')
}

fn is_invisible(c: char) -> bool {
    match c {
        ' '..='~' => false,
        // Default_Ignorable_Code_Point, and replacement characters.
        '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}' | '\u{3164}' => {
            true
        }
        '\u{180b}'..='\u{180f}'
        | '\u{200b}'..='\u{200f}'
        | '\u{202a}'..='\u{202e}'
        | '\u{2060}'..='\u{206f}' => true,
        '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{ffff}' => true,
        '\u{1bca0}'..='\u{1bca3}' | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}' => true,
        _ => c.is_control() || c.is_whitespace(),
    }
}

fn is_lower(domain: &str) -> bool {
    !domain.bytes().any(|byte| byte.is_ascii_uppercase())
}

/// A set of bytes.
struct Bytes([bool; 256]);

const PLAIN: Bytes = Bytes::alphanumeric_and(b"-_.!~*'()&=+$,/");
/// Underscores are not valid in host names, but common in private zones.
const DOMAIN: Bytes = Bytes::alphanumeric_and(b"-._");

impl Bytes {
    const fn alphanumeric_and(others: &[u8]) -> Bytes {
        let mut members = [false; 256];
        let mut byte = 0;
        while byte < 256 {
            members[byte] = (byte as u8).is_ascii_alphanumeric();
            byte += 1;
        }
        let mut at = 0;
        while at < others.len() {
            members[others[at] as usize] = true;
            at += 1;
        }
        Bytes(members)
    }

    fn holds_all(&self, text: &str) -> bool {
        text.bytes().all(|byte| self.0[usize::from(byte)])
    }
}

impl BadAddress {
    pub(crate) fn new(text: &str, flaw: Flaw) -> BadAddress {
        let mut shown: String = text.chars().take(SHOWN).collect();
        if shown.len() < text.len() {
            shown.push('…');
        }
        BadAddress { text: shown, flaw, instead: instead(text, flaw) }
    }

    /// Uses `domain` in the suggestion for a telephone number.
    pub fn in_domain(mut self, domain: &str) -> BadAddress {
        if self.flaw == Flaw::Number && !domain.is_empty() {
            self.instead = self.instead.map(|uri| uri.replace(EXAMPLE_DOMAIN, domain));
        }
        self
    }

    /// Returns the value and the reason.
    pub fn fault(&self) -> Reason {
        self.predicate().about(&format_args!("{:?}", self.text))
    }

    /// Returns the reason without the value.
    pub fn predicate(&self) -> Predicate {
        reasons::no_address().because(self.flaw.reason())
    }

    /// Returns the suggestion.
    pub fn remedy(&self) -> Reason {
        match &self.instead {
            Some(uri) => reasons::write_instead(&uri),
            None => reasons::write_address(&EXAMPLE),
        }
    }

    /// Returns the value, the reason and the suggestion in one sentence.
    pub fn reason(&self) -> Reason {
        if self.instead.is_some() {
            return self.fault().and(self.remedy());
        }
        reasons::address_like(&EXAMPLE).because(self.flaw.reason()).about(&format_args!("{:?}", self.text))
    }
}

impl fmt::Display for BadAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.reason().fmt(f)
    }
}

impl std::error::Error for BadAddress {}

impl Flaw {
    fn reason(self) -> Reason {
        match self {
            Flaw::NoUser => reasons::no_user(),
            Flaw::NoDomain => reasons::no_at(),
            Flaw::Scheme => reasons::scheme(),
            Flaw::Number => reasons::number_domain(),
            Flaw::Slashes => reasons::slashes(),
            Flaw::Escape => reasons::bad_escape(),
            Flaw::SecondAt => reasons::two_ats(),
            Flaw::Character(' ') => reasons::user_space(),
            Flaw::Character(c) if is_around(c) => reasons::user_bracket(&c),
            Flaw::Character(c) => reasons::user_invisible(&format_args!("{:04X}", u32::from(c))),
            Flaw::Domain => reasons::bad_domain(),
            Flaw::TooLong => "it is longer than 512 bytes".into(),
        }
    }
}

/// Suggests the address that was probably meant.
fn instead(text: &str, flaw: Flaw) -> Option<String> {
    if flaw == Flaw::Number {
        return number(text).map(|number| format!("sip:{}@{EXAMPLE_DOMAIN}", escaped(&number)));
    }
    let typed = |c: char| match c {
        // Word processors replace an apostrophe by this.
        '\u{2019}' => Some('\''),
        c => (!is_unfit(c)).then_some(c),
    };
    let spoken = unescaped(text).and_then(|bytes| String::from_utf8(bytes.into_owned()).ok());
    let spoken = spoken.filter(|_| matches!(flaw, Flaw::Character(_)));
    let clean: String = spoken.as_deref().unwrap_or(text).chars().filter_map(typed).collect();
    let rest = match clean.split_once(':') {
        Some((scheme, rest)) if SCHEMES.iter().any(|known| scheme.trim().eq_ignore_ascii_case(known)) => rest,
        _ => &clean,
    };
    let meant = of_typed(rest.trim().trim_start_matches('/').trim_start()).ok()?;
    Some(format!("sip:{meant}"))
}

/// Schemes after which a SIP address may stand by mistake.
const SCHEMES: [&str; 9] = ["sip", "sips", "pres", "mailto", "xmpp", "im", "callto", "http", "https"];

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::PresentityKey;

    fn typed(text: &str) -> Result<String, String> {
        PresentityKey::read(text).map(|key| key.to_string()).map_err(|bad| bad.to_string())
    }

    #[test]
    fn a_name_that_must_be_escaped_is_one_name_however_it_is_written() {
        for (spellings, key) in [
            (["9901#1", "9901%231", "%39901%231"], "9901%231@lab.test"),
            (["anna maria", "anna%20maria", "%61nna%20maria"], "anna%20maria@lab.test"),
            (["jörg", "j%C3%B6rg", "j%c3%b6r%67"], "j%C3%B6rg@lab.test"),
            (["jo\u{308}rg", "jo%CC%88rg", "j%6F%CC%88rg"], "j%C3%B6rg@lab.test"),
            (["team[3]", "team%5B3%5D", "team[3%5d"], "team%5B3%5D@lab.test"),
            (["user@isp", "user%40isp", "%75ser%40isp"], "user%40isp@lab.test"),
            (["b?b", "b%3Fb", "b%3fb"], "b%3Fb@lab.test"),
        ] {
            for user in spellings {
                assert_eq!(typed(&format!("{user}@lab.test")).as_deref(), Ok(key), "{user}");
                assert_eq!(typed(&format!("sips:{user}@LAB.test:5061")).as_deref(), Ok(key), "{user}");
            }
        }
    }

    #[test]
    fn invalid_addresses_are_refused_with_a_suggestion() {
        for (text, refusal) in [
            (
                "mailto:alice@lab.test",
                "\"mailto:alice@lab.test\" is not an address: its scheme is not sip:, sips: or pres:; write sip:alice@lab.test",
            ),
            ("xmpp:alice@lab.test", "write sip:alice@lab.test"),
            ("sip://alice@lab.test", "the two slashes belong to web addresses; write sip:alice@lab.test"),
            (
                "\u{a0}alice@lab.test",
                "\"\\u{a0}alice@lab.test\" is not an address: the user holds the invisible character U+00A0; write sip:alice@lab.test",
            ),
            ("alice\u{200b}@lab.test", "the invisible character U+200B; write sip:alice@lab.test"),
            ("“alice”@lab.test", "the quotation mark or bracket “; write sip:alice@lab.test"),
            ("o’brien@lab.test", "write sip:o'brien@lab.test"),
            ("<sip:alice@lab.test>", "write sip:alice@lab.test"),
            ("sip:alice%E2%80%8B@lab.test", "the invisible character U+200B; write sip:alice@lab.test"),
            ("sip:%22alice%22@lab.test", "the quotation mark or bracket \"; write sip:alice@lab.test"),
            ("sip: alice@lab.test", "begins or ends with a space; write sip:alice@lab.test"),
            (
                "tel:+49-30-123456",
                "\"tel:+49-30-123456\" is not an address: a telephone number needs a domain; write sip:+4930123456@example.com",
            ),
            (
                "alice",
                "\"alice\" is not an address such as sip:alice@example.com: it needs a user and a domain",
            ),
            ("alice@", "the domain is missing"),
            ("@lab.test", "the user is missing"),
            ("alice@lab.test, bob@lab.test", "it has more than one @"),
            ("alice@lab.test?to=bob@x.test", "it has more than one @"),
            ("alice@lab test", "the domain is missing or holds more"),
            ("alice@lab.test/", "the domain is missing or holds more"),
            ("100%@lab.test", "a % itself is written %25"),
            ("al%+1ice@lab.test", "a % itself is written %25"),
        ] {
            let refused = typed(text).expect_err(text);
            assert!(refused.contains(refusal), "{refused}");
        }
    }

    #[test]
    fn a_refusal_is_short_whatever_was_refused() {
        let refused = PresentityKey::read(&"ü".repeat(10_000)).unwrap_err();

        let number = PresentityKey::read("tel:1").unwrap_err().in_domain("lab.test");
        assert_eq!(number.remedy(), "write sip:1@lab.test");
        assert!(refused.to_string().len() < 400 && refused.fault().to_string().contains("üü…"), "{refused}");
        assert_eq!(refused.remedy(), "write an address such as sip:alice@example.com");
    }

    fn seeded() -> ProptestConfig {
        ProptestConfig { cases: 512, rng_seed: RngSeed::Fixed(21), ..ProptestConfig::default() }
    }

    /// A character of a name, and how it is written: as it is, if that is possible in a URI, or escaped.
    fn written((c, escape): (char, bool)) -> String {
        let mut bytes = [0; 4];
        match escape || is_unfit(c) || "%:;@".contains(c) {
            true => c.encode_utf8(&mut bytes).bytes().map(|byte| format!("%{byte:02x}")).collect(),
            false => c.to_string(),
        }
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn a_name_written_raw_escaped_or_partly_escaped_is_one_presentity(
            name in proptest::collection::vec((any::<char>(), any::<bool>()), 1..20),
        ) {
            let escaped: String = name.iter().map(|(c, _)| written((*c, true))).collect();
            let spelled: String = name.iter().copied().map(written).collect();
            let ends = [name[0].0, name[name.len() - 1].0];
            prop_assume!(!spelled.starts_with('/') && !ends.iter().any(|c| *c == ' ' || is_unfit(*c)));

            let key = PresentityKey::of(&format!("sip:{escaped}@lab.test"));

            prop_assert!(key.is_some());
            prop_assert_eq!(&PresentityKey::read(&format!("{spelled}@LAB.test")).ok(), &key);
            prop_assert_eq!(PresentityKey::of_username(&escaped, "lab.test", None), key);
        }

        #[test]
        fn an_address_that_is_accepted_prints_as_one_that_is_accepted(
            text in "(sip:|sips:|pres:|)[a-zA-Z0-9#%@ü\u{308}/.;:?\\[\\] +]{1,12}@[a-zA-Z.:0-9\\[\\];-]{1,12}",
        ) {
            if let Ok(key) = PresentityKey::read(&text) {
                let again = (PresentityKey::of(&key.uri()), PresentityKey::read(key.as_str()).ok());
                prop_assert_eq!(again, (Some(key.clone()), Some(key)));
            }
        }
    }
}
