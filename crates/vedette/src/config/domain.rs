//! Parses domains in settings and flags.

use anyhow::{Context, bail};
use notation::is_domain;
use serde::de::{Deserialize, Deserializer, Error};
use url::Url;

/// Returns the domain in lower case, without surrounding spaces and a final dot.
pub fn parse(text: &str) -> anyhow::Result<String> {
    let name = text.trim();
    let name = name.trim_suffix('.').to_ascii_lowercase();
    if name.is_empty() {
        bail!("the domain is empty: write one such as example.com");
    }
    if is_domain(&name) {
        return Ok(name);
    }
    let suggestion = suggestion(&name).unwrap_or_else(|| "one such as example.com".into());
    bail!("{text:?} is no domain: write {suggestion}")
}

/// Parses a list with at least one domain.
pub fn list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let texts = Vec::<String>::deserialize(deserializer)?;
    let domains = texts.iter().map(|text| parse(text)).collect::<anyhow::Result<Vec<_>>>();
    let domains = domains.and_then(|domains| {
        domains.first().context("the list is empty: write at least one domain, such as example.com")?;
        Ok(domains)
    });
    domains.map_err(D::Error::custom)
}

/// Returns the domain in a URI, an address or a host with a port, and the ASCII form of an international name.
fn suggestion(text: &str) -> Option<String> {
    let several: Vec<_> = text.split_whitespace().collect();
    if several.len() > 1 && several.iter().all(|name| is_domain(name)) {
        return Some(format!("{} as separate domains", several.join(" and ")));
    }
    let schemes = ["sips:", "sip:", "https:", "http:"];
    let rest = schemes.iter().find_map(|scheme| text.strip_prefix(scheme)).unwrap_or(text);
    let rest = rest.split([';', '?']).next()?;
    let url = Url::parse(&format!("http://{}", rest.trim_start_matches('/'))).ok()?;
    url.host_str().filter(|host| is_domain(host)).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_final_dot_surrounding_spaces_and_case_are_ignored() {
        for text in ["lab.test", "lab.test.", " LAB.test ", "lab.test.\n"] {
            assert_eq!(parse(text).unwrap(), "lab.test", "{text:?}");
        }
        for text in ["localhost", "192.0.2.7", "[2001:db8::7]", "xn--mnchen-3ya.example", "sip_1.lab.test"] {
            assert_eq!(parse(text).unwrap(), text);
        }
    }

    #[test]
    fn a_text_that_is_no_domain_is_refused_with_a_suggestion() {
        for (text, remedy) in [
            ("lab.test:5060", "write lab.test"),
            ("sip:lab.test", "write lab.test"),
            ("sip:alice@lab.test;transport=tcp", "write lab.test"),
            ("@lab.test", "write lab.test"),
            ("https://lab.test/", "write lab.test"),
            ("münchen.example", "write xn--mnchen-3ya.example"),
            ("lab.test office.example", "write lab.test and office.example as separate domains"),
            ("*.lab.test", "write one such as example.com"),
            ("lab..test", "write one such as example.com"),
            ("  ", "the domain is empty: write one such as example.com"),
        ] {
            let refusal = parse(text).unwrap_err().to_string();
            assert!(refusal.ends_with(remedy), "{refusal}");
        }
    }
}
