//! Parses the addresses in requests, which must be in a served domain. An error says what would be valid.

use catalogue::DomainTable;
use placement::PresentityKey;
use reasons::Reason;

/// The errors name no served domain, because those belong to other customers too.
pub fn presentity(text: &str, domains: &DomainTable) -> Result<PresentityKey, Reason> {
    let key = PresentityKey::read(text)
        .map_err(|bad| bad.in_domain(domains.only().unwrap_or("example.com")).reason())?;
    if domains.contains(key.domain()) { Ok(key) } else { Err(not_served(key.domain(), domains)) }
}

/// Parses the address of a presentity, or a domain as `@example.com`.
pub fn owner(text: &str, domains: &DomainTable) -> Result<PresentityKey, Reason> {
    let Some(domain) = text.strip_prefix('@') else { return presentity(text, domains) };
    let key = PresentityKey::of_domain(domain);
    if domains.contains(key.domain()) { Ok(key) } else { Err(not_served(domain, domains)) }
}

fn not_served(domain: &str, domains: &DomainTable) -> Reason {
    match domains.only() {
        Some(only) => reasons::only_domain(&format_args!("{domain:?}"), &only),
        None => reasons::not_served(&format_args!("{domain:?}")).and(reasons::domain_spelling()),
    }
}
