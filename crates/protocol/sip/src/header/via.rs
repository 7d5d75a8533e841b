//! Via (RFC 3261 §20.42, RFC 3581): the path of the response, and the transaction.

use super::params::Params;
use crate::digits::push_port;
use crate::{host, lex};

/// The beginning of a unique branch (RFC 3261 §8.1.1.7).
pub const BRANCH_COOKIE: &str = "z9hG4bK";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Via<'a> {
    /// As written: `UDP`, `WSS`, or an unknown transport.
    pub transport: &'a str,
    /// An IPv6 reference keeps its brackets.
    pub host: &'a str,
    pub port: Option<u16>,
    pub branch: Option<&'a str>,
    pub received: Option<&'a str>,
    /// `Some(None)`: requested, without a value yet.
    pub rport: Option<Option<u16>>,
}

impl<'a> Via<'a> {
    /// Parses one value. White space is allowed around every separator (RFC 4475 §3.1.1.1).
    pub fn parse(value: &'a [u8]) -> Option<Via<'a>> {
        let (transport, rest) = split_transport(std::str::from_utf8(value).ok()?)?;
        let (sent_by, params) = rest.split_at(lex::find_any(rest.as_bytes(), *b";").unwrap_or(rest.len()));
        let (host, port) = host::split_host_port(sent_by)?;
        if !lex::is_token(transport.as_bytes()) || !lex::quotes_are_closed(params.as_bytes()) {
            return None;
        }
        let mut via = Via { transport, host, port, branch: None, received: None, rport: None };
        Params::new(params).iter().for_each(|(name, value)| via.note(name, value));
        Some(via)
    }

    /// Returns the transport of a valid value, without parsing the rest.
    pub fn transport_of(value: &'a [u8]) -> Option<&'a str> {
        let (transport, _) = split_transport(std::str::from_utf8(value).ok()?)?;
        Some(transport)
    }

    /// Returns the branch if it is unique (RFC 3261) and so identifies a transaction.
    pub fn unique_branch(&self) -> Option<&'a str> {
        let has_cookie = |branch: &&str| {
            let cookie = branch.get(..BRANCH_COOKIE.len());
            // The cookie alone is not unique (RFC 4475 §3.2.1).
            branch.len() > BRANCH_COOKIE.len()
                && cookie.is_some_and(|cookie| cookie.eq_ignore_ascii_case(BRANCH_COOKIE))
        };
        self.branch.filter(has_cookie)
    }

    /// Returns the address and port from which the request came, as its receiver saw them.
    pub fn source(&self) -> String {
        let host = self.received.unwrap_or(self.host);
        let Some(port) = self.rport.flatten().or(self.port) else { return host.to_owned() };
        let mut source = String::with_capacity(host.len() + ":65535".len());
        source.push_str(host);
        push_port(&mut source, port);
        source
    }

    /// Stores a parameter that has a field. The first of each name is used.
    fn note(&mut self, name: &str, value: Option<&'a str>) {
        let text = value.filter(|text| !text.is_empty());
        if name.eq_ignore_ascii_case("branch") {
            self.branch = self.branch.or(text);
        } else if name.eq_ignore_ascii_case("received") {
            self.received = self.received.or(text);
        } else if name.eq_ignore_ascii_case("rport") {
            self.rport = self.rport.or(Some(value.and_then(|digits| digits.parse().ok())));
        }
    }
}

/// Returns the transport of a Via, and the text after it.
#[inline]
fn split_transport(value: &str) -> Option<(&str, &str)> {
    let rest = match value.strip_prefix("SIP/2.0/") {
        Some(rest) => rest,
        None => behind_protocol(value)?,
    };
    let rest = rest.trim_ascii_start();
    let end = rest.bytes().position(|byte| matches!(byte, b' ' | b'\t'))?;
    Some((&rest[..end], &rest[end + 1..]))
}

/// Returns the part after `SIP/2.0/`, with any white space in it.
fn behind_protocol(value: &str) -> Option<&str> {
    let (protocol, rest) = value.split_once('/')?;
    let (version, rest) = rest.split_once('/')?;
    let is_sip = protocol.trim_ascii().eq_ignore_ascii_case("SIP");
    (is_sip && lex::is_token(version.trim_ascii().as_bytes())).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Option<Via<'_>> {
        Via::parse(text.as_bytes())
    }

    #[test]
    fn space_around_every_separator_means_nothing() {
        let via =
            parse("SIP  / 2.0  / TCP     spindle.example.com : 5061  ;  branch  =   z9hG4bK9ikj8").unwrap();

        assert_eq!((via.transport, via.host, via.port), ("TCP", "spindle.example.com", Some(5061)));
        assert_eq!(via.branch, Some("z9hG4bK9ikj8"));
    }

    #[test]
    fn rport_is_absent_asked_for_or_filled_in() {
        assert_eq!(parse("SIP/2.0/UDP h").unwrap().rport, None);
        assert_eq!(parse("SIP/2.0/UDP h;rport").unwrap().rport, Some(None));
        assert_eq!(parse("SIP/2.0/UDP h;rport=5062").unwrap().rport, Some(Some(5062)));
    }

    #[test]
    fn received_may_be_an_ipv6_address_with_or_without_brackets() {
        let with = parse("SIP/2.0/UDP [2001:db8::9:1];received=[2001:db8::9:255];branch=z9hG4bKas3").unwrap();
        let without =
            parse("SIP/2.0/UDP [2001:db8::9:1];received=2001:db8::9:255;branch=z9hG4bKas3").unwrap();

        assert_eq!(with.received, Some("[2001:db8::9:255]"));
        assert_eq!(without.received, Some("2001:db8::9:255"));
        assert_eq!(without.branch, Some("z9hG4bKas3"));
    }

    #[test]
    fn only_a_cookie_with_something_behind_it_is_unique() {
        let unique = |text| parse(text).unwrap().unique_branch();

        assert_eq!(unique("SIP/2.0/UDP h;branch=z9hG4bK1"), Some("z9hG4bK1"));
        assert_eq!(unique("SIP/2.0/UDP h;branch=Z9HG4BK1"), Some("Z9HG4BK1"));
        assert_eq!(unique("SIP/2.0/UDP h;branch=z9hG4bK"), None);
        assert_eq!(unique("SIP/2.0/UDP h;branch=390skdjuw"), None);
        assert_eq!(unique("SIP/2.0/UDP h"), None);
    }

    #[test]
    fn a_value_that_is_no_via_is_refused() {
        for text in [
            "",
            ";",
            "SIP/2.0/UDP",
            "SIP/2.0 h",
            "HTTP/1.1/TCP h",
            "SIP/2.0/UDP h:x",
            "SIP/2.0/UDP ;a",
            "SIP/2.0/U(P h",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
