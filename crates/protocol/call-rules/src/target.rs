//! Where a call is forwarded.

use std::fmt;
use std::str::FromStr;

use address::PresentityKey;
use notation::{BadInput, Party, normalise_number};
use reasons::{Predicate, Reason};
use sip::{Scheme, Uri};

use crate::json::quoted;
use crate::party::Identity;

/// A number, or a SIP or tel URI.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForwardTarget {
    /// Without separators. The PBX or the proxy of the user knows where it leads.
    Number(String),
    Uri(String),
}

impl ForwardTarget {
    /// Reads what a person wrote. [`FromStr`] reads a stored target.
    pub fn read(text: &str) -> Result<ForwardTarget, Reason> {
        let target = ForwardTarget::read_notation(text)?;
        let number = target.as_str().trim_start_matches("tel:");
        if number.starts_with('+') && number.len() <= "+999".len() {
            return Err(reasons::only_country().about(&quoted(text)).and(reasons::example(&"+4930123456")));
        }
        Ok(target)
    }

    fn read_notation(text: &str) -> Result<ForwardTarget, Reason> {
        let refusal = |bad: BadInput| bad.reason();
        let is_pattern =
            |number: &String| (number.starts_with('+') || number.starts_with("00")) && number.ends_with('*');
        if let Some(number) = notation::number(text).map_err(refusal)?.filter(|number| !is_pattern(number)) {
            return Ok(ForwardTarget::Number(number));
        }
        // A URI may have any parameters, which a list would take for further parties.
        let is_uri =
            Uri::parse(text.trim()).is_ok_and(|uri| uri.user != Some("*")) && text.matches('@').count() < 2;
        if is_uri {
            return text.parse();
        }
        match &notation::parties(text).map_err(refusal)?[..] {
            [] => text.parse(),
            [one] => match &one.party {
                Party::Number(number) if Scheme::of(one.text) != Scheme::Tel => {
                    Ok(ForwardTarget::Number(number.clone()))
                }
                Party::Number(_) | Party::Address(_) | Party::Name(_) => one.text.parse(),
                _ => Err(refusal(BadInput::new(text, reasons::many_targets(), reasons::write_one()))),
            },
            _ => Err(refusal(BadInput::new(text, reasons::several_targets(), reasons::write_one_of()))),
        }
    }

    pub fn as_str(&self) -> &str {
        match self {
            ForwardTarget::Number(text) | ForwardTarget::Uri(text) => text,
        }
    }

    /// Returns the URI for a Contact. `domain` is that of the user, in which a number is dialled.
    pub fn uri(&self, domain: &str) -> String {
        match self {
            ForwardTarget::Number(number) => format!("sip:{}@{domain}", number.replace('#', "%23")),
            ForwardTarget::Uri(uri) => uri.clone(),
        }
    }

    /// Returns whether calls to the target come back to a user with these addresses.
    pub(crate) fn is_one_of(&self, own: &[Identity]) -> bool {
        let target = Identity::parse(self.as_str());
        let is_own_domain =
            |domain: &str| own.iter().flat_map(|own| &own.address).any(|own| own.domain() == domain);
        own.iter().any(|own| {
            let is_same_number = !target.number.is_empty() && target.number == own.number;
            match (&target.address, &own.address) {
                (Some(target), Some(own)) => target == own,
                (Some(target), None) => is_same_number && is_own_domain(target.domain()),
                (None, _) => is_same_number,
            }
        })
    }
}

impl FromStr for ForwardTarget {
    type Err = Reason;

    fn from_str(text: &str) -> Result<ForwardTarget, Reason> {
        let text = text.trim();
        if let Some(number) = normalise_number(text) {
            return Ok(ForwardTarget::Number(number));
        }
        let refuse = |fault: Predicate, remedy: Reason| Err(fault.about(&quoted(text)).and(remedy));
        match Scheme::of(text) {
            Scheme::Tel => {
                let (number, params) = text[4..].split_at(text[4..].find(';').unwrap_or(text.len() - 4));
                let uri = normalise_number(number).map(|number| format!("tel:{number}{params}"));
                match uri.filter(|uri| Uri::parse(uri).is_ok()) {
                    Some(uri) => Ok(ForwardTarget::Uri(uri)),
                    None => refuse(reasons::no_tel(), reasons::example(&"tel:+43123456")),
                }
            }
            Scheme::Sip | Scheme::Sips => match Uri::parse(text) {
                Ok(_) if !text.is_ascii() => Err(reasons::escape().about(&quoted(text))),
                Ok(uri) if !uri.headers.is_empty() || uri.params.get("method").is_some() => {
                    Err(reasons::headers().about(&quoted(text)))
                }
                Ok(_) => Ok(ForwardTarget::Uri(text.to_owned())),
                Err(_) => refuse(reasons::no_sip(), reasons::example(&"sip:alice@example.com")),
            },
            _ if text.contains('@') => match PresentityKey::read(text) {
                Ok(address) => Ok(ForwardTarget::Uri(address.uri())),
                Err(error) => Err(error.fault().and(error.remedy())),
            },
            _ => refuse(reasons::no_target(), reasons::examples(&"200, +43123456", &"sip:alice@example.com")),
        }
    }
}

impl fmt::Display for ForwardTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_uris_are_targets() {
        for (written, target, uri) in [
            ("200", "200", "sip:200@lab.test"),
            ("+43 (1) 234-56", "+43123456", "sip:+43123456@lab.test"),
            ("*97#", "*97#", "sip:*97%23@lab.test"),
            ("tel:+43-1-23456", "tel:+43123456", "tel:+43123456"),
            (
                "TEL:200;phone-context=lab.test",
                "tel:200;phone-context=lab.test",
                "tel:200;phone-context=lab.test",
            ),
            (
                "sip:bob@lab.test;transport=tcp",
                "sip:bob@lab.test;transport=tcp",
                "sip:bob@lab.test;transport=tcp",
            ),
            ("sips:voicemail.lab.test", "sips:voicemail.lab.test", "sips:voicemail.lab.test"),
            (" bob@LAB.test ", "sip:bob@lab.test", "sip:bob@lab.test"),
        ] {
            let parsed: ForwardTarget = written.parse().unwrap();

            assert_eq!((parsed.as_str(), &*parsed.uri("lab.test")), (target, uri), "{written}");
            assert_eq!(target.parse(), Ok(parsed));
        }
    }

    #[test]
    fn other_targets_are_refused_with_the_remedy() {
        for written in [
            "",
            "voicemail",
            "tel:",
            "tel:bob",
            "sip:",
            "sip:a b@lab.test",
            "sip:bob@lab.test?Replaces=1",
            "sip:bob@lab.test;method=BYE",
            "sip:jörg@lab.test",
            "http://lab.test",
            "@lab.test",
            "sip:bob@lab.test\r\nVia: x",
        ] {
            let error = written.parse::<ForwardTarget>().unwrap_err().to_string();

            assert!(
                error.starts_with(&format!("{written:?}"))
                    && error.contains("write") | error.contains("remove"),
                "{error}"
            );
        }
    }

    #[test]
    fn a_country_code_alone_is_refused_unless_it_is_stored_already() {
        for written in ["+49", "+420", "tel:+49"] {
            let error = ForwardTarget::read(written).unwrap_err().to_string();

            assert!(error.contains("is a country code without a number"), "{error}");
            assert!(written.parse::<ForwardTarget>().is_ok(), "{written}");
        }
    }

    #[test]
    fn every_form_of_an_own_address_is_recognised() {
        let own = ["sip:alice@lab.test", "sip:100@lab.test", "tel:+43-1-23456"].map(Identity::parse);

        for target in [
            "alice@lab.test",
            "sips:alice@LAB.test:5061;transport=tls",
            "sip:%61lice@lab.test",
            "100",
            "+43 1 23456",
            "tel:+43123456",
            "sip:+43123456@lab.test;user=phone",
        ] {
            assert!(target.parse::<ForwardTarget>().unwrap().is_one_of(&own), "{target}");
        }
        for target in
            ["bob@lab.test", "alice@other.test", "101", "sip:100@other.test", "sip:lab.test", "tel:100;x=y"]
        {
            let is_own = target.parse::<ForwardTarget>().unwrap().is_one_of(&own);
            assert_eq!(is_own, target.starts_with("tel:100"), "{target}");
        }
    }
}
