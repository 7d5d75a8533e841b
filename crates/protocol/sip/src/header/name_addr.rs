//! `"Display" <uri>;params` and its short form `uri;params`: From, To, Contact, Route and similar headers.
//!
//! In the short form the parameters belong to the header, not to the URI (RFC 3261 §20.10), so a tag is found in both
//! forms. The URI is not parsed, because a From may contain any scheme.

use super::params::Params;
use crate::lex;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NameAddr<'a> {
    pub uri: &'a str,
    pub params: Params<'a>,
}

impl<'a> NameAddr<'a> {
    /// Parses one value. Returns `None` if it is ambiguous or invalid.
    pub fn parse(value: &'a [u8]) -> Option<NameAddr<'a>> {
        let value = lex::trim(value);
        match value.first() {
            Some(b'<') => return NameAddr::bracketed(value),
            Some(b'"') => return NameAddr::bracketed(lex::trim(&value[lex::quoted_string(value)?..])),
            _ => {}
        }
        let before_params = &value[..lex::find_unquoted(value, b';').unwrap_or(value.len())];
        match before_params.iter().position(|byte| *byte == b'<') {
            Some(open) => {
                // An unquoted display name has tokens; other bytes are tolerated unless they are separators.
                let plain = !value[..open].iter().any(|byte| b",:\">@".contains(byte));
                plain.then(|| NameAddr::bracketed(&value[open..]))?
            }
            None => NameAddr::bare(before_params, &value[before_params.len()..]),
        }
    }

    pub fn tag(&self) -> Option<&'a str> {
        self.params.get("tag").flatten().filter(|tag| !tag.is_empty())
    }

    /// Returns a parameter as written: `None` if absent, `Some(None)` if it has no value.
    pub fn param(&self, name: &str) -> Option<Option<&'a str>> {
        self.params.get(name)
    }

    fn bracketed(rest: &'a [u8]) -> Option<NameAddr<'a>> {
        let inside = rest.strip_prefix(b"<")?;
        let close = lex::find_any(inside, *b">")?;
        NameAddr::new(&inside[..close], &inside[close + 1..])
    }

    fn bare(uri: &'a [u8], params: &'a [u8]) -> Option<NameAddr<'a>> {
        // Without brackets a comma or question mark could belong to the header (RFC 3261 §20).
        let ambiguous = uri.iter().any(|byte| b",?".contains(byte));
        (!ambiguous).then(|| NameAddr::new(uri, params))?
    }

    fn new(uri: &'a [u8], params: &'a [u8]) -> Option<NameAddr<'a>> {
        let uri = std::str::from_utf8(lex::trim(uri)).ok().filter(|uri| !uri.is_empty())?;
        if params.is_empty() {
            return Some(NameAddr { uri, params: Params::default() });
        }
        let params = std::str::from_utf8(lex::trim(params)).ok()?;
        let separated = params.is_empty() || params.starts_with(';');
        (separated && lex::quotes_are_closed(params.as_bytes()))
            .then_some(NameAddr { uri, params: Params::new(params) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Option<NameAddr<'_>> {
        NameAddr::parse(text.as_bytes())
    }

    #[test]
    fn a_quoted_name_may_hold_commas_semicolons_and_brackets() {
        let bell = parse(r#""Bell, A; <x> \"B\"" <sip:bell@lab.test;lr>;tag=9"#).unwrap();

        assert_eq!(bell.uri, "sip:bell@lab.test;lr");
        assert_eq!(bell.tag(), Some("9"));
    }

    #[test]
    fn without_brackets_the_parameters_belong_to_the_header() {
        let bob = parse("sip:bob@lab.test ;  tag = x").unwrap();

        assert_eq!(bob.uri, "sip:bob@lab.test");
        assert_eq!(bob.tag(), Some("x"));
    }

    #[test]
    fn with_brackets_a_parameter_inside_is_not_the_headers() {
        let bob = parse("<sip:bob@lab.test;tag=inner>").unwrap();

        assert_eq!(bob.tag(), None);
    }

    #[test]
    fn space_around_brackets_and_none_at_all_are_both_fine() {
        assert_eq!(parse("caller<sip:c@x>;tag=323").unwrap().tag(), Some("323"));
        assert_eq!(parse("\"Watson\" < sip:w@x >").unwrap().uri, "sip:w@x");
    }

    #[test]
    fn a_name_may_be_in_a_local_encoding() {
        assert_eq!(NameAddr::parse(b"\"M\xfcller\" <sip:m@x>").unwrap().uri, "sip:m@x");
    }

    #[test]
    fn a_bracket_in_a_quoted_parameter_is_no_address() {
        let phone = parse(r#"sip:a@b;+sip.instance="<urn:uuid:0>""#).unwrap();

        assert_eq!(phone.uri, "sip:a@b");
    }

    #[test]
    fn ambiguous_values_are_refused() {
        let ambiguous = [
            "",
            "<>",
            "\"Mr. J. User <sip:j.user@example.com>",
            "Bell, A <sip:a@b>",
            "sip:a@b <sip:c@d>",
            "sip:user@example.com?Route=%3Csip:x%3E",
            "<sip:a@b",
            "<sip:a@b> tag=1",
            "\"x\" sip:a@b",
            "<sip:a@b>;x=\"y",
            "sip:a@b, sip:c@d",
        ];
        for text in ambiguous {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
