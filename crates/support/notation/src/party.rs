//! One party: a user, a caller, or a set of them.

use std::fmt;

use address::PresentityKey;
use reasons::Reason;

use crate::digits::{is_blank, is_digits, is_separator};
use crate::number::number;
use crate::{BadInput, NumberRange, Pattern};

/// Each place that takes parties refuses the kinds that it cannot compare.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Party {
    Everybody,
    /// All users of a domain, which is in lower case.
    Domain(String),
    Address(PresentityKey),
    /// Without separators.
    Number(String),
    Range(NumberRange),
    Pattern(Pattern),
    /// A user without a domain, as it was written.
    Name(String),
}

impl Party {
    /// Reads one party without a display name.
    pub(crate) fn read(text: &str) -> Result<Party, BadInput> {
        if text.contains('@') {
            return with_domain(text);
        }
        if let Some(uri) = without_scheme(text, &["tel"]) {
            let number = crate::normalise_number(uri.split(';').next().unwrap_or_default());
            let bad = || BadInput::new(text, reasons::no_tel(), reasons::example(&"tel:+43123456"));
            return number.map(Party::Number).ok_or_else(bad);
        }
        if text.starts_with('_') {
            return pattern(text, text);
        }
        if text == "*" {
            return Ok(Party::Everybody);
        }
        if let Some(range) = NumberRange::read(text)? {
            return Ok(Party::Range(range));
        }
        if let Some(prefix) = prefix_of(text) {
            return pattern(text, &format!("_{prefix}!"));
        }
        if lacks_underscore(text) {
            let remedy = reasons::pattern_or_digits();
            return Err(BadInput::new(text, reasons::like_pattern(), remedy));
        }
        if let Some(number) = number(text)? {
            return Ok(Party::Number(number));
        }
        match text.strip_prefix('*') {
            Some(name) => domain(text, name),
            None if text.contains('*') && !is_feature_code(text) => Err(wildcard(text)),
            None if text.contains(':') => address(text).map(Party::Address),
            None => user_in(text, "example.com").map(|_| Party::Name(text.to_owned())),
        }
    }
}

/// Returns the address of a name or a number in a domain.
pub(crate) fn user_in(name: &str, domain: &str) -> Result<PresentityKey, BadInput> {
    PresentityKey::read(&format!("{name}@{domain}")).map_err(|bad| BadInput::of_address(name, &bad))
}

/// Returns the text after one of these schemes.
pub(crate) fn without_scheme<'t>(text: &'t str, schemes: &[&str]) -> Option<&'t str> {
    schemes.iter().find_map(|scheme| {
        let (start, rest) = text.split_at_checked(scheme.len())?;
        rest.strip_prefix(':').filter(|_| start.eq_ignore_ascii_case(scheme))
    })
}

pub(crate) const SIP_SCHEMES: &[&str] = &["sip", "sips", "pres"];

fn with_domain(text: &str) -> Result<Party, BadInput> {
    match without_scheme(text, SIP_SCHEMES).unwrap_or(text).split_once('@') {
        Some(("*", "*")) => return Ok(Party::Everybody),
        Some(("*" | "", name)) => return domain(text, name),
        Some((_, name)) if name.contains('*') => return Err(wildcard(text)),
        _ => {}
    }
    // The name of a user may contain an @, as in `user@isp@example.com`, so this would pass for the user `a@` in `a@@b`.
    if text.contains("@@") {
        return Err(BadInput::new(text, reasons::double_at(), reasons::example(&"alice@example.com")));
    }
    let address = address(text)?;
    let user = address.user();
    let is_pattern =
        user.contains(['X', '.', '!', '[']) && Pattern::parse(&user).is_ok_and(|one| one.is_of_digits());
    let is_range = matches!(NumberRange::read(&user), Ok(Some(_)));
    if user.contains('*') && !is_feature_code(&user) || is_pattern {
        Err(wildcard(text))
    } else if (is_range || lacks_underscore(&user)) && without_scheme(text, SIP_SCHEMES).is_none() {
        let remedy = reasons::range_without_domain(&address.uri());
        Err(BadInput::new(text, reasons::ambiguous().because(reasons::user_or_range()), remedy))
    } else {
        Ok(Party::Address(address))
    }
}

fn address(text: &str) -> Result<PresentityKey, BadInput> {
    PresentityKey::read(text).map_err(|bad| BadInput::of_address(text, &bad))
}

fn domain(text: &str, name: &str) -> Result<Party, BadInput> {
    if name.contains('*') || name.starts_with('.') {
        return Err(BadInput::new(text, reasons::wildcard_domain(), reasons::each_domain()));
    }
    let address =
        PresentityKey::read(&format!("user@{name}")).ok().filter(|address| address.user() == "user");
    let bad = || BadInput::new(text, reasons::no_domain(), reasons::example(&"*@example.com"));
    address.map(|address| Party::Domain(address.domain().to_owned())).ok_or_else(bad)
}

fn pattern(text: &str, pattern: &str) -> Result<Party, BadInput> {
    let has_wildcard = |word: &str| word.contains(['X', 'Z', 'N', 'x']);
    let mut after_wildcard = pattern.split(is_blank).skip_while(|word| !has_wildcard(word)).skip(1);
    if after_wildcard.any(|word| word.starts_with(|first: char| first.is_ascii_digit())) {
        let remedy = reasons::one_pattern();
        return Err(BadInput::new(text, reasons::ambiguous().because(reasons::several_patterns()), remedy));
    }
    if prefix_of(&pattern[1..]).is_some() {
        return Err(BadInput::new(text, reasons::pattern_star(), reasons::write_star()));
    }
    Pattern::read(pattern).map(Party::Pattern).map_err(|flaw| flaw.of(text, Reason::default()))
}

/// Recognises the codes that are users at some PBXs: `*97`, and FreeSWITCH's keys such as `park+*5901`.
fn is_feature_code(user: &str) -> bool {
    let code = match user.split_once('+') {
        Some((feature, code)) if !feature.is_empty() && !feature.contains('*') && code != "*" => code,
        _ => user,
    };
    crate::normalise_number(code).is_some() && prefix_of(code).is_none()
}

/// Returns the digits of `+43*`. `+*` stands for all international numbers.
fn prefix_of(text: &str) -> Option<String> {
    if text == "+*" {
        return Some("+".to_owned());
    }
    let prefix = crate::normalise_number(text.strip_suffix('*')?)?;
    is_digits(prefix.trim_prefix('+')).then_some(prefix)
}

/// Recognises `1XX`, `NXX`, `2[0-4]X` and `030.`.
fn lacks_underscore(text: &str) -> bool {
    let is_part = |character: char| "0123456789+XZNx[]!".contains(character) || is_separator(character);
    let is_dialled = text.contains(|character: char| character.is_ascii_digit()) || text.contains("XX");
    // An x between digits begins an extension.
    let has_wildcard = text.contains(['X', '[']) || text.ends_with(['.', '!', 'x']);
    text.chars().all(is_part) && is_dialled && has_wildcard
}

fn wildcard(text: &str) -> BadInput {
    let remedy = reasons::domain_or_pattern();
    BadInput::new(text, reasons::wildcard_part(), remedy)
}

impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Party::Everybody => f.write_str("*"),
            Party::Domain(domain) => write!(f, "*@{domain}"),
            Party::Address(address) => f.write_str(&address.uri()),
            // Without the scheme a star at either end would be a wildcard.
            Party::Number(number) if number == "*" || prefix_of(number).is_some() => {
                write!(f, "tel:{number}")
            }
            Party::Number(text) | Party::Name(text) => f.write_str(text),
            Party::Range(range) => range.fmt(f),
            Party::Pattern(pattern) => f.write_str(pattern.as_str()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_party_is_read_in_all_its_forms() {
        for (forms, party) in [
            (&["*", "*@*", "sip:*@*"][..], "*"),
            (&["*@partner.test", "sip:*@Partner.test", "@partner.test.", "*partner.test"], "*@partner.test"),
            (&["bob@LAB.test", "sips:bob@lab.test:5061;transport=tls"], "sip:bob@lab.test"),
            (&["*97@lab.test"], "sip:*97@lab.test"),
            (&["park+*5901@lab.test"], "sip:park+*5901@lab.test"),
            (&["park+*5901"], "park+*5901"),
            (&["+43 (0)1 234", "tel:+43-1-234;ext=5"], "+431234"),
            (&["*97"], "*97"),
            (&["+43*", "+43 *", "_+43!"], "_+43!"),
            (&["100-199", "100 – 199", "100..199", "100 to 199"], "100..199"),
            (&["201-205"], "201..205"),
            (&["john.doe"], "john.doe"),
        ] {
            for form in forms {
                assert_eq!(Party::read(form).unwrap().to_string(), party, "{form}");
            }
        }
    }

    #[test]
    fn what_would_match_nobody_is_refused_with_its_cause() {
        for (text, reason) in [
            ("10*@lab.test", "wildcard"),
            ("_1XX@lab.test", "wildcard"),
            ("bob@*", "wildcard"),
            ("park+*@lab.test", "wildcard"),
            ("park+59*", "wildcard"),
            ("bo*", "wildcard"),
            ("*@*.partner.test", "wildcard"),
            ("*.partner.test", "wildcard"),
            ("*@", "no valid domain"),
            ("1XX", "pattern"),
            ("030.", "pattern"),
            ("_+43*", "ends with *"),
            ("_2XX 100", "ambiguous"),
            ("110..101", "not the higher"),
            ("101-110", "ambiguous"),
            ("mailto:bob@lab.test", "scheme"),
            ("sip:lab.test", "needs a user"),
        ] {
            let bad = Party::read(text).unwrap_err();

            assert!(bad.fault_of("").to_string().contains(reason), "{bad}");
        }
    }
}
