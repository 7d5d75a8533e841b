//! Callers, and the lists of callers that ring through.

use std::borrow::Cow;
use std::fmt;

use address::{BadAddress, PresentityKey};
use notation::{BadInput, ListedParty, Party, Pattern, is_dash, normalise_number};
use reasons::Reason;
use sip::Scheme;

use crate::json::{Line, quoted};

/// A caller, or another address, in the forms that are compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The number or the user without its domain, which is often that of a gateway. Empty if unknown.
    pub number: String,
    /// `None` for a number without a domain.
    pub address: Option<PresentityKey>,
}

/// The callers that one line of a list describes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Callers {
    /// In any domain.
    Number(String),
    Pattern(Pattern),
    Address(PresentityKey),
    /// Stored as `@example.com`, which managers of level 2 refuse. They would take `*@example.com` for one address.
    Domain(String),
}

impl Identity {
    /// `identity`: a URI, `user@domain` or a number.
    pub fn parse(identity: &str) -> Identity {
        let identity = identity.trim();
        let address = PresentityKey::read(identity).ok();
        let user = match &address {
            Some(address) => address.user(),
            None if Scheme::of(identity) == Scheme::Tel => {
                identity[4..].split(';').next().unwrap_or_default().into()
            }
            // An address that is not valid has no number.
            None if identity.contains(['@', ':']) => Cow::default(),
            None => identity.into(),
        };
        // RFC 3323 section 4.1.1.3.
        if user.eq_ignore_ascii_case("anonymous") {
            return Identity { number: String::new(), address: None };
        }
        let name = || user.chars().filter(|&character| !is_dash(character)).collect();
        Identity { number: normalise_number(&user).unwrap_or_else(name), address }
    }
}

impl Callers {
    /// Reads what a person wrote. A range becomes patterns.
    pub fn read(text: &str) -> Result<Vec<Callers>, BadInput> {
        let has_digit = |number: &str| number.contains(|character: char| character.is_ascii_digit());
        let mut callers = Vec::new();
        for ListedParty { text, party, .. } in notation::parties(text)? {
            match party {
                Party::Everybody => callers.extend(Pattern::parse("_!").map(Callers::Pattern)),
                Party::Domain(domain) => callers.push(Callers::Domain(domain)),
                Party::Address(address) if Identity::parse(address.as_str()).address.is_none() => {
                    return Err(BadInput::new(text, reasons::unknown_callers(), "remove it"));
                }
                Party::Address(address) => callers.push(Callers::Address(address)),
                // The stored form of `tel:12*` would be a prefix when it is written again.
                Party::Number(number)
                    if number.ends_with('*') && !number.starts_with(['*', '#']) || !has_digit(&number) =>
                {
                    let remedy = reasons::write_prefix();
                    return Err(BadInput::new(text, reasons::no_prefix(), remedy));
                }
                Party::Number(number) => callers.push(Callers::Number(number)),
                Party::Range(range) => callers.extend(range.patterns().into_iter().map(Callers::Pattern)),
                Party::Pattern(pattern) => callers.push(Callers::Pattern(pattern)),
                Party::Name(_) => {
                    let remedy = reasons::write_callers();
                    return Err(BadInput::new(text, reasons::no_caller(), remedy));
                }
            }
        }
        Ok(callers)
    }

    pub fn include(&self, caller: &Identity) -> bool {
        match self {
            Callers::Number(number) => *number == caller.number,
            // An unknown caller is on no list, whatever the pattern.
            Callers::Pattern(pattern) => !caller.number.is_empty() && pattern.matches(&caller.number),
            Callers::Address(address) => caller.address.as_ref() == Some(address),
            Callers::Domain(domain) => {
                caller.address.as_ref().is_some_and(|address| address.domain() == domain)
            }
        }
    }
}

impl Line for Callers {
    fn restored(text: &str) -> Result<Callers, Reason> {
        let text = text.trim();
        if text.starts_with('_') {
            let pattern = Pattern::parse(text).map_err(|bad| bad.fault_of(&quoted(text)).and(bad.remedy))?;
            return Ok(Callers::Pattern(pattern));
        }
        if let Some(domain) = text.strip_prefix('@') {
            return Ok(Callers::Domain(domain.to_owned()));
        }
        let number = match Scheme::of(text) {
            Scheme::Tel => Identity::parse(text).number,
            _ => text.to_owned(),
        };
        if let Some(number) = normalise_number(&number) {
            return Ok(Callers::Number(number));
        }
        if !text.contains('@') {
            return Err(reasons::no_caller().about(&quoted(text)).and(reasons::write_caller()));
        }
        let refusal = |error: BadAddress| error.fault().and(error.remedy());
        PresentityKey::read(text).map(Callers::Address).map_err(refusal)
    }
}

impl fmt::Display for Callers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Callers::Number(number) => f.write_str(number),
            Callers::Pattern(pattern) => f.write_str(pattern.as_str()),
            Callers::Address(address) => f.write_str(&address.uri()),
            Callers::Domain(domain) => write!(f, "@{domain}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_is_recognised_in_every_form_of_its_identity() {
        for (identity, entries, others) in [
            ("100", &["100", "_1XX", "_X."][..], &["10", "_1X", "100@lab.test"][..]),
            (
                "sip:100@lab.test;user=phone",
                &["100", "_1XX", "100@lab.test", "sip:100@LAB.test"],
                &["100@other.test"],
            ),
            ("tel:+43-1-23456", &["+43 1 23456", "tel:+43-(1)-23456", "_+43X."], &["_X.", "01 23456"]),
            ("sip:+43-1-234;phone-context=x@gw.test", &["+43 (0)1 234"], &["234"]),
            ("sip:alice@lab.test", &["alice@lab.test", "_.", "_[a-z]."], &["_X.", "Alice@lab.test"]),
            ("jean-luc@lab.test", &["_jea[n]luc", "_jea[n]-luc", "jean-luc@lab.test"], &["jeanluc@lab.test"]),
            ("", &[], &["_.", "_!", "100"]),
            ("sip:anonymous@anonymous.invalid", &[], &["_.", "_!"]),
            ("sip:100@", &[], &["_.", "100"]),
            ("http://100", &[], &["_.", "100"]),
        ] {
            let caller = Identity::parse(identity);

            for entry in entries {
                assert!(
                    Callers::restored(entry).unwrap().include(&caller),
                    "{entry} does not include {identity}"
                );
            }
            for entry in others {
                assert!(!Callers::restored(entry).unwrap().include(&caller), "{entry} includes {identity}");
            }
        }
    }

    #[test]
    fn an_entry_without_a_meaning_is_refused_with_the_remedy() {
        for entry in ["", "1XXX", "alice", "_", "_1[2", "alice@", "http://lab.test", "tel:", "tel:alice"] {
            let error = Callers::restored(entry).unwrap_err().to_string();

            assert!(error.starts_with(&format!("{entry:?}")) && error.contains("write"), "{error}");
        }
    }
}
