//! Compares the addresses in rules with the address of a watcher, without writing a normal form of either.
//!
//! `sip:`, `sips:` and `pres:` name the same person. Password, parameters, port and headers are ignored, the domain is compared
//! without case, and an escape equals its character. So two addresses are equal if their accounts are.

/// A watcher whose address is known.
pub(super) struct Party<'a> {
    user: &'a str,
    domain: &'a str,
}

impl<'a> Party<'a> {
    /// Parses an address, with or without its scheme. `None` if it is not an address of SIP or presence.
    pub fn of(address: &'a str) -> Option<Party<'a>> {
        let address = address.trim_ascii();
        // A colon after the `@` begins a port.
        let scheme = until(address, b":@");
        let rest = match address[scheme.len()..].strip_prefix(':') {
            Some(rest) if is_one_of(scheme, &["sip", "sips", "pres"]) => rest,
            Some(_) => return None,
            None => address,
        };
        let (userinfo, host) = rest.rsplit_once('@')?;
        let (user, domain) = (until(userinfo, b":;"), domain(host));
        (!user.is_empty() && !domain.is_empty()).then_some(Party { user, domain })
    }

    /// Returns whether the URI of a rule names this watcher.
    pub fn is(&self, uri: &str) -> bool {
        match Party::of(uri) {
            Some(other) => is_same(self.user, other.user, |byte| byte) && self.is_in(other.domain),
            None => self.has_number(uri),
        }
    }

    pub fn is_in(&self, domain: &str) -> bool {
        is_same(self.domain, domain.trim_ascii().trim_end_matches('.'), |byte| byte.to_ascii_lowercase())
    }

    /// Returns whether `uri` is the telephone number of this watcher. A local number is one only in the domain of its context
    /// (RFC 3966 section 5.1.5), because other domains have the same numbers.
    fn has_number(&self, uri: &str) -> bool {
        let Some((scheme, rest)) = uri.trim_ascii().split_once(':') else { return false };
        let mut parts = rest.split(';');
        let number = parts.next().unwrap_or_default();
        let digits = unescaped(number).filter(|byte| !b"-.() ".contains(byte));
        let context = parts
            .filter_map(|part| part.split_once('='))
            .find(|(name, _)| is_one_of(name, &["phone-context"]));
        let is_here =
            unescaped(number).next() == Some(b'+') || context.is_some_and(|(_, domain)| self.is_in(domain));
        is_one_of(scheme, &["tel"]) && is_here && digits.eq(unescaped(self.user))
    }
}

/// Decodes a URI that was percent-encoded as a whole, as SIP SIMPLE (Blink) writes it: `sip%3Abob%40example.com`.
pub(super) fn decoded(uri: String) -> String {
    match uri.contains([':', '@']) {
        true => uri,
        false => String::from_utf8(unescaped(&uri).collect()).unwrap_or(uri),
    }
}

fn is_one_of(name: &str, names: &[&str]) -> bool {
    names.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Returns the domain at the start of the text that follows the `@`. An IPv6 address keeps its brackets.
fn domain(text: &str) -> &str {
    let host = until(text, b";?");
    match host.starts_with('[') {
        true => &host[..host.find(']').map_or(0, |end| end + 1)],
        false => until(host, b":").trim_end_matches('.'),
    }
}

/// Returns the text before the first of these ASCII characters.
fn until<'a>(text: &'a str, ends: &[u8]) -> &'a str {
    &text[..text.bytes().position(|byte| ends.contains(&byte)).unwrap_or(text.len())]
}

/// Compares two texts after `fold` is applied to their bytes. An escape equals its character.
fn is_same(one: &str, other: &str, fold: fn(u8) -> u8) -> bool {
    // Usually the texts have no escapes and differ in length.
    let has_escape = |text: &str| text.as_bytes().contains(&b'%');
    (one.len() == other.len() || has_escape(one) || has_escape(other))
        && unescaped(one).map(fold).eq(unescaped(other).map(fold))
}

/// Iterates over the bytes of a text with its escapes decoded.
fn unescaped(text: &str) -> impl Iterator<Item = u8> + '_ {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let mut rest = text.as_bytes();
    std::iter::from_fn(move || {
        let (&first, behind) = rest.split_first()?;
        rest = behind;
        if let (b'%', [high, low, behind @ ..]) = (first, behind)
            && let (Some(high), Some(low)) = (digit(*high), digit(*low))
        {
            rest = behind;
            return u8::try_from(high * 16 + low).ok();
        }
        Some(first)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn compare(address: &str, same: &[&str], others: &[&str]) {
        let party = Party::of(address).unwrap();
        for uri in same {
            assert!(party.is(uri), "{address} {uri}");
        }
        for uri in others {
            assert!(!party.is(uri), "{address} {uri}");
        }
    }

    #[test]
    fn spellings_of_one_account_are_one_watcher() {
        compare(
            "alice@lab.test",
            &[
                "sip:alice@lab.test",
                "SIPS:alice@LAB.test:5061;transport=tcp",
                " pres:alice@lab.test. ",
                "sip:%61lice:secret@lab.test?subject=x",
                "alice@lab.test",
            ],
            &[
                "sip:Alice@lab.test",
                "sip:alice@other.test",
                "sip:alice@lab.test.evil.test",
                "sip:lab.test",
                "mailto:alice@lab.test",
                "im:alice@lab.test",
                "sip:@lab.test",
                "sip:alice@",
                "alice",
                "",
            ],
        );
        compare(
            "j%C3%B6rg@lab.test",
            &["sip:j\u{f6}rg@lab.test", "sip:j%c3%b6rg@lab.test"],
            &["sip:j%C3@lab.test"],
        );
        compare("user%40isp@lab.test", &["sip:user%40isp@lab.test"], &["sip:user@isp"]);
        compare("100%25@lab.test", &["sip:100%25@lab.test"], &["sip:100%2525@lab.test"]);
        compare("bob@[2001:db8::1]", &["sip:bob@[2001:DB8::1]:5060"], &["sip:bob@[2001:db8::2]"]);
    }

    #[test]
    fn a_telephone_number_is_the_user_of_an_address() {
        compare(
            "+4930123456@lab.test",
            &[
                "tel:+4930123456",
                "TEL:+49-(30)-12.34.56;isub=1",
                "tel:%2B4930123456",
                "sip:+4930123456@lab.test;user=phone",
            ],
            &["tel:4930123456", "tel:+493012345", "tel:", "tel:+", "fax:+4930123456"],
        );
        compare(
            "7001@lab.test",
            &["tel:7001;phone-context=lab.test", "tel:70-01;a;Phone-Context=LAB.test"],
            &["tel:7001", "tel:7001;phone-context=other.test", "tel:7001;phone-context=+49"],
        );
    }

    #[test]
    fn an_unknown_watcher_has_no_address() {
        for address in ["", "alice", "@lab.test", "tel:+49", "anonymous:", "sip:\u{e9}"] {
            assert!(Party::of(address).is_none(), "{address}");
        }
    }
}
