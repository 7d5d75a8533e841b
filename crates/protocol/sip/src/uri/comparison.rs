//! Compares URIs (RFC 3261 section 19.1.4, RFC 5954 section 4.2 for IPv6 addresses).
//!
//! Replicas use it to find the binding of a Contact, so every build must return the same results. A change needs a
//! new level of the cluster.

use super::{Scheme, Uri, escape};
use crate::host;

/// URIs differ if only one of them has such a parameter: it may select another server or another kind of request.
const DECISIVE: [&str; 5] = ["user", "ttl", "method", "maddr", "transport"];

/// Returns whether two URIs are equivalent. URIs with other schemes than SIP's are compared as text. Equivalence is
/// not transitive, because parameters that one URI lacks are ignored.
pub fn are_equivalent(one: &str, other: &str) -> bool {
    if one == other {
        return true;
    }
    match (Uri::parse(one), Uri::parse(other)) {
        (Ok(one), Ok(other)) => one.is_equivalent(&other),
        _ => false,
    }
}

impl Uri<'_> {
    fn is_equivalent(&self, other: &Uri<'_>) -> bool {
        self.scheme == other.scheme
            && matches!(self.scheme, Scheme::Sip | Scheme::Sips)
            && same(self.user, other.user, u8::clone)
            && same(self.password, other.password, u8::clone)
            && self.port == other.port
            && same_host(self.host, other.host)
            && self.agrees_in_parameters(other)
            && other.agrees_in_parameters(self)
            && has_headers_of(self.headers, other.headers)
            && has_headers_of(other.headers, self.headers)
    }

    /// Returns whether each parameter of this URI has the same value in the other one, or may be missing there.
    fn agrees_in_parameters(&self, other: &Uri<'_>) -> bool {
        self.params.iter().all(|(name, value)| {
            let is_name = |found: &str| same(Some(found), Some(name), u8::to_ascii_lowercase);
            match other.params.iter().find(|(found, _)| is_name(found)) {
                Some((_, found)) => same(value, found, u8::to_ascii_lowercase),
                None => !DECISIVE.iter().any(|decisive| is_name(decisive)),
            }
        })
    }
}

/// A host name never equals an IP address.
fn same_host(one: &str, other: &str) -> bool {
    one.eq_ignore_ascii_case(other) || host::literal(one).is_some_and(|one| Some(one) == host::literal(other))
}

/// Returns whether each header of `other` is in `headers`, in any order.
fn has_headers_of(headers: &str, other: &str) -> bool {
    other.split('&').all(|wanted| {
        let (name, value) = header(wanted);
        let mut present = headers.split('&').map(header);
        present.any(|(found, found_value)| {
            same(Some(found), Some(name), u8::to_ascii_lowercase)
                && same(Some(found_value), Some(value), u8::clone)
        })
    })
}

fn header(text: &str) -> (&str, &str) {
    text.split_once('=').unwrap_or((text, ""))
}

/// Returns whether two components are equal after `fold` is applied to their bytes. An escape equals its character,
/// unless that is reserved.
fn same(one: Option<&str>, other: Option<&str>, fold: fn(&u8) -> u8) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => one == other || characters(one, fold).eq(characters(other, fold)),
        (one, other) => one == other,
    }
}

/// Iterates over the folded bytes, each with whether it is an escaped reserved character.
fn characters(text: &str, fold: fn(&u8) -> u8) -> impl Iterator<Item = (u8, bool)> + '_ {
    let mut rest = text.as_bytes();
    std::iter::from_fn(move || {
        let (first, behind) = rest.split_first()?;
        let escaped = escape(rest);
        rest = if escaped.is_some() { &rest[3..] } else { behind };
        let byte = escaped.unwrap_or(*first);
        Some((fold(&byte), escaped.is_some() && b";/?:@&=+$,".contains(&byte)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_both_orders(one: &str, other: &str) -> bool {
        let is_equivalent = are_equivalent(one, other);
        assert_eq!(are_equivalent(other, one), is_equivalent, "{one} {other}");
        is_equivalent
    }

    #[test]
    fn the_uris_that_rfc_3261_calls_equivalent_are() {
        for set in [
            &["sip:%61lice@atlanta.com;transport=TCP", "sip:alice@AtLanTa.CoM;Transport=tcp"][..],
            &[
                "sip:carol@chicago.com",
                "sip:carol@chicago.com;newparam=5",
                "sip:carol@chicago.com;security=on",
            ],
            &[
                "sip:biloxi.com;transport=tcp;method=REGISTER?to=sip:bob%40biloxi.com",
                "sip:biloxi.com;method=REGISTER;transport=tcp?to=sip:bob%40biloxi.com",
            ],
            &[
                "sip:alice@atlanta.com?subject=project%20x&priority=urgent",
                "sip:alice@atlanta.com?priority=urgent&subject=project%20x",
            ],
        ] {
            for (one, other) in set.iter().flat_map(|one| set.iter().map(move |other| (one, other))) {
                assert!(in_both_orders(one, other), "{one} {other}");
            }
        }
    }

    #[test]
    fn the_uris_that_rfc_3261_calls_different_are() {
        for (one, other) in [
            ("SIP:ALICE@AtLanTa.CoM;Transport=udp", "sip:alice@AtLanTa.CoM;Transport=UDP"),
            ("sip:bob@biloxi.com", "sip:bob@biloxi.com:5060"),
            ("sip:bob@biloxi.com", "sip:bob@biloxi.com;transport=udp"),
            ("sip:bob@biloxi.com", "sip:bob@biloxi.com:6000;transport=tcp"),
            ("sip:carol@chicago.com", "sip:carol@chicago.com?Subject=next%20meeting"),
            ("sip:bob@phone21.boxesbybob.com", "sip:bob@192.0.2.4"),
        ] {
            assert!(!in_both_orders(one, other), "{one} {other}");
        }
    }

    #[test]
    fn equivalence_is_not_transitive() {
        let [neither, on, off] = ["", ";security=on", ";security=off"]
            .map(|parameter| format!("sip:carol@chicago.com{parameter}"));

        assert!(in_both_orders(&neither, &on) && in_both_orders(&neither, &off));
        assert!(!in_both_orders(&on, &off));
    }

    #[test]
    fn uris_of_different_phones_or_users_are_different() {
        for (one, other) in [
            ("sip:bob@lab.test", "sips:bob@lab.test"),
            ("sip:bob@lab.test", "sip:lab.test"),
            ("sip:bob:secret@lab.test", "sip:bob@lab.test"),
            ("sip:bob:secret@lab.test", "sip:bob:SECRET@lab.test"),
            ("sip:bob@lab.test", "sip:bob@lab.test;maddr=192.0.2.7"),
            ("sip:bob@lab.test", "sip:bob@lab.test;ttl=1"),
            ("sip:bob@lab.test;ob", "sip:bob@lab.test;ob=1"),
            ("sip:a;b@lab.test", "sip:a%3Bb@lab.test"),
            ("sip:bob@lab.test?a=1&b=2", "sip:bob@lab.test?a=1"),
            ("mailto:bob@lab.test", "mailto:Bob@lab.test"),
            ("nonsense", "sip:bob@lab.test"),
        ] {
            assert!(!in_both_orders(one, other), "{one} {other}");
        }
    }

    #[test]
    fn an_address_is_the_same_in_any_spelling() {
        for (one, other) in [
            ("sip:bob@[2001:db8::1]:5060", "sip:bob@[2001:DB8:0:0::0001]:5060"),
            ("sip:j%c3%b6rg@192.0.2.7", "sip:j%C3%B6rg@192.0.2.7"),
            ("sip:j\u{f6}rg@192.0.2.7", "sip:j%C3%B6rg@192.0.2.7"),
            ("sip:9901%231@192.0.2.7;%6fb", "sip:9901#1@192.0.2.7;OB"),
        ] {
            assert!(in_both_orders(one, other), "{one} {other}");
        }
    }
}
