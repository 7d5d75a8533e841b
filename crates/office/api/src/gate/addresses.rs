//! Reads the addresses that clients type. A refusal names no domain that the client may not know.

use placement::PresentityKey;

use crate::clients::caller::Caller;
use crate::clients::rights::Rights;
use crate::error::{ApiError, ApiResult};
use crate::gate::checks::presentity;
use crate::managers::domains::ServedDomains;

pub struct AddressReader {
    pub domains: ServedDomains,
}

impl AddressReader {
    /// Parses the address in a request: a URI, or a domain as `@example.com`.
    pub fn subject(&self, text: &str) -> ApiResult<PresentityKey> {
        match text.strip_prefix('@') {
            Some(domain) => Ok(PresentityKey::of_domain(domain)),
            None => self.presentity(text),
        }
    }

    /// Parses the address of a presentity.
    pub fn presentity(&self, text: &str) -> ApiResult<PresentityKey> {
        presentity(text, &self.public_domain())
    }

    /// Parses the address of a presentity, or a domain with or without an `@` before it.
    pub fn user_or_domain(&self, text: &str) -> ApiResult<PresentityKey> {
        let user = text.split('@').next().unwrap_or_default();
        if user.contains(',') || user.split_once("..").is_some_and(|(first, _)| first.parse::<u64>().is_ok())
        {
            return Err(ApiError::bad_request(
                reasons::several_users().about(&format_args!("{text:?}")),
                reasons::address_or_domain(),
            ));
        }
        let domain = text
            .strip_prefix('@')
            .or(text.strip_prefix("*@"))
            .or((!text.contains(['@', ':'])).then_some(text));
        match domain.filter(|domain| !domain.is_empty()) {
            Some(domain) => Ok(PresentityKey::of_domain(domain)),
            None => self.presentity(text),
        }
    }

    /// Parses the name of a user before the client is identified. A name without a domain is in the first served domain.
    pub fn user(&self, text: &str) -> ApiResult<PresentityKey> {
        user_in(&self.first_domain(), text, &self.public_domain())
    }

    /// Parses the name of a user. A name without a domain is in the caller's own domain.
    pub fn user_for(&self, caller: &Caller, text: &str) -> ApiResult<PresentityKey> {
        self.own_domain(caller).map_or_else(|| self.user(text), |domain| user_in(&domain, text, &domain))
    }

    /// Returns the address of a user for a form, in a domain that the caller may know.
    pub fn example(&self, caller: &Caller, name: &str) -> String {
        format!("{name}@{}", self.own_domain(caller).unwrap_or_else(|| self.public_domain()))
    }

    /// Parses the address of a person, which needs its domain unless only one domain can be meant.
    pub fn person_address(&self, caller: &Caller, text: &str) -> ApiResult<PresentityKey> {
        let text = &sheets::typed_user(text).unwrap_or_else(|_| text.to_owned());
        self.only_domain(caller)
            .map_or_else(|| self.presentity(text), |domain| user_in(&domain, text, &domain))
    }

    /// The same for a new person. Refuses a text that no phone has as its user, such as a name with a space.
    pub fn new_address(&self, caller: &Caller, text: &str) -> ApiResult<PresentityKey> {
        let refusal =
            |bad: String| ApiError::bad_request(reasons::bad_person_address(&bad), reasons::name_has_field());
        self.person_address(caller, &sheets::typed_extension(text).map_err(refusal)?)
    }

    /// Returns the domain of a name without a domain, if only one domain can be meant.
    pub fn only_domain(&self, caller: &Caller) -> Option<String> {
        let served = self.domains.all();
        let domains = match caller.rights.as_ref()? {
            Rights::Everything => caller.tenant.as_ref().map_or(&served[..], |tenant| &tenant.domains[..]),
            rights => rights.domains(),
        };
        if let [only] = domains {
            Some(only.clone())
        } else {
            caller.own_address().map(|own| own.domain().to_owned())
        }
    }

    fn own_domain(&self, caller: &Caller) -> Option<String> {
        match (caller.own_address(), caller.rights.as_ref()?) {
            (Some(user), _) => Some(user.domain().to_owned()),
            (None, Rights::Everything) => match &caller.tenant {
                Some(tenant) => tenant.domains.first().cloned(),
                None => Some(self.first_domain()),
            },
            (None, rights) => rights.domains().first().cloned(),
        }
    }

    fn first_domain(&self) -> String {
        self.domains.all().first().cloned().unwrap_or_default()
    }

    /// Returns a domain for examples that any client reads. Several served domains may belong to different customers.
    fn public_domain(&self) -> String {
        if let [only] = &*self.domains.all() { only.clone() } else { "example.com".to_owned() }
    }
}

/// Parses a name with or without a domain. `example` is the domain that a refusal suggests.
fn user_in(domain: &str, text: &str, example: &str) -> ApiResult<PresentityKey> {
    match text.contains('@') {
        true => presentity(text, example),
        // The refusal of the whole address would name the domain.
        false => PresentityKey::read(&format!("{text}@{domain}"))
            .or_else(|_| presentity(&format!("{text}@{example}"), example)),
    }
}

/// Returns an address, or a domain as `@example.com`.
pub fn address(subject: &PresentityKey) -> String {
    if subject.is_domain() { subject.to_string() } else { subject.uri() }
}
