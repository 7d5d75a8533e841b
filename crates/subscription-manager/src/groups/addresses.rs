//! Parses the addresses in requests, which must be in a served domain. An error says what would be valid.

use placement::PresentityKey;
use reasons::Reason;

/// The errors name no served domain, because those belong to other customers too.
pub fn presentity(text: &str, domains: &[String]) -> Result<PresentityKey, Reason> {
    let example = if let [only] = domains { only } else { "example.com" };
    let key = PresentityKey::read(text).map_err(|bad| bad.in_domain(example).reason())?;
    if domains.iter().any(|domain| domain == key.domain()) {
        Ok(key)
    } else {
        Err(not_served(key.domain(), domains))
    }
}

/// Parses the address of a presentity, or a domain as `@example.com`.
pub fn owner(text: &str, domains: &[String]) -> Result<PresentityKey, Reason> {
    let Some(domain) = text.strip_prefix('@') else { return presentity(text, domains) };
    match domains.iter().find(|served| served.eq_ignore_ascii_case(domain)) {
        Some(served) => Ok(PresentityKey::of_domain(served)),
        None => Err(not_served(domain, domains)),
    }
}

fn not_served(domain: &str, domains: &[String]) -> Reason {
    match domains {
        [only] => reasons::only_domain(&format_args!("{domain:?}"), &only),
        _ => reasons::not_served(&format_args!("{domain:?}")).and(reasons::domain_spelling()),
    }
}
