//! `;name=value` parameters of a header field or a URI.
//!
//! Names are compared in any case, values are returned as written. Semicolons in quotes do not separate, and white
//! space around `;` and `=` is allowed (RFC 3261 §25.1). Empty parameters (`;;`) are skipped.

use std::borrow::Cow;

use crate::lex;

/// The parameters in a text. Each call searches the text, because there are rarely more than four.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Params<'a> {
    text: &'a str,
}

impl<'a> Params<'a> {
    /// Creates parameters from the text after a header value or a URI; a leading semicolon is optional.
    pub fn new(text: &'a str) -> Params<'a> {
        Params { text }
    }

    /// Iterates over the parameters in order, with their values as written (quotes included).
    pub fn iter(&self) -> impl Iterator<Item = (&'a str, Option<&'a str>)> + use<'a> {
        let mut rest = self.text.strip_prefix(';').unwrap_or(self.text);
        std::iter::from_fn(move || {
            while !rest.is_empty() {
                let (equals, end) = first(rest);
                let piece = &rest[..end];
                rest = rest.get(end + 1..).unwrap_or_default();
                let (name, value) = match equals {
                    Some(at) => (&piece[..at], Some(piece[at + 1..].trim_ascii())),
                    None => (piece, None),
                };
                let name = name.trim_ascii();
                if !name.is_empty() {
                    return Some((name, value));
                }
            }
            None
        })
    }

    /// Returns `None` if the parameter is absent, `Some(None)` if it has no value.
    pub fn get(&self, name: &str) -> Option<Option<&'a str>> {
        self.iter().find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// Returns the value without quotes and escapes; `None` also if it has no value.
    pub fn unquoted(&self, name: &str) -> Option<Cow<'a, str>> {
        self.get(name).flatten().map(lex::unquote)
    }

    /// Returns the text of the parameters.
    pub fn as_str(&self) -> &'a str {
        self.text
    }
}

/// Returns the position of the equals sign of the first parameter, if any, and its end. Both separators are ASCII, so
/// the parts between them are valid UTF-8.
#[inline]
fn first(text: &str) -> (Option<usize>, usize) {
    let text = text.as_bytes();
    let mut from = 0;
    while let Some(found) = lex::find_any(&text[from..], *b";=\"") {
        let at = from + found;
        match text[at] {
            b';' => return (None, at),
            b'"' => match lex::quoted_string(&text[at..]) {
                Some(length) => from = at + length,
                None => break,
            },
            _ => {
                let length = lex::find_unquoted(&text[at..], b';');
                return (Some(at), length.map_or(text.len(), |length| at + length));
            }
        }
    }
    (None, text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_in_any_case_and_the_first_one_wins() {
        let params = Params::new(";Branch=z9hG4bK1;lr;branch=other");

        assert_eq!(params.get("branch"), Some(Some("z9hG4bK1")));
        assert_eq!(params.get("LR"), Some(None));
        assert_eq!(params.get("rport"), None);
    }

    #[test]
    fn white_space_and_empty_parameters_mean_nothing() {
        let params = Params::new(" ;; tag \t=  98asjd8 ; ;lr");

        let all: Vec<_> = params.iter().collect();

        assert_eq!(all, [("tag", Some("98asjd8")), ("lr", None)]);
        assert_eq!(Params::new(" ; ").iter().count(), 0);
    }

    #[test]
    fn a_quoted_value_hides_semicolons_and_loses_its_quotes_on_request() {
        let params = Params::new(r#"+sip.instance="<urn:uuid:1;2>";note="a\"b=c""#);

        assert_eq!(params.get("+sip.instance"), Some(Some(r#""<urn:uuid:1;2>""#)));
        assert_eq!(params.unquoted("+sip.instance").unwrap(), "<urn:uuid:1;2>");
        assert_eq!(params.unquoted("note").unwrap(), r#"a"b=c"#);
    }
}
