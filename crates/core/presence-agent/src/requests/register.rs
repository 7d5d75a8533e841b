//! Parses REGISTER, for installations without another registrar (RFC 3261 section 10.3, RFC 5627).

use bytes::Bytes;
use placement::PresentityKey;
use proto::v1;
use sip::header::{Contacts, NameAddr};
use sip::{CheckedHeaders, FlowToken, Message, Name, Secret};

use crate::config::Expires;
use crate::environment::Environment;
use crate::requests::common::{at_most, extensions, lifetime};
use crate::requests::responses::Refusal;
use crate::shard::{route_uri, route_user};

#[derive(Debug)]
pub(crate) struct RegisterRequest {
    pub aor: PresentityKey,
    pub action: RegisterAction,
    /// The response after the sender is authenticated, if the request is invalid (RFC 3261 section 10.3 steps 5 to
    /// 7).
    pub flaw: Option<Refusal>,
    /// Whether the phone supports GRUUs.
    pub gruu: bool,
    /// How requests reach the phone; empty if unknown.
    pub route: String,
}

#[derive(Debug, PartialEq)]
pub(crate) enum RegisterAction {
    /// Without Contact: returns the bindings.
    Query,
    RemoveAll,
    Bind(Vec<v1::Binding>),
}

const SUPPORTED: &[&str] = &["gruu"];

impl RegisterRequest {
    /// Checks the steps of RFC 3261 section 10.3 before authentication. Errors of later steps are stored in `flaw`.
    pub fn parse(
        request: &Message,
        checked: &CheckedHeaders<'_>,
        env: &Environment,
    ) -> Result<RegisterRequest, Refusal> {
        RegisterRequest::with_lifetimes(request, checked, env, env.config.settings.register)
    }

    /// As [`Self::parse`], with other lifetimes than the configured ones.
    pub fn with_lifetimes(
        request: &Message,
        checked: &CheckedHeaders<'_>,
        env: &Environment,
        lifetimes: Expires,
    ) -> Result<RegisterRequest, Refusal> {
        extensions(request, SUPPORTED)?;
        let aor = PresentityKey::of(checked.to.uri).ok_or(Refusal::UnknownPresentity)?;
        // If neither the sender nor the address-of-record is in a domain served here, there is no realm for a
        // challenge.
        if !env.serves(aor.domain()) && !env.serves(checked.from_uri.host) {
            return Err(Refusal::UnknownPresentity);
        }
        let gruu = request.values(Name::Supported).any(|option| option.eq_ignore_ascii_case(b"gruu"));
        let (action, flaw) = match action(request, checked, lifetimes) {
            _ if !env.serves(aor.domain()) => (RegisterAction::Query, Some(Refusal::UnknownPresentity)),
            Ok(action) => (action, None),
            Err(flaw) => (RegisterAction::Query, Some(flaw)),
        };
        Ok(RegisterRequest { aor, action, flaw, gruu, route: String::new() })
    }

    /// Sets the route to the phone if the dispatcher signed it.
    pub fn set_route(&mut self, request: &Message, flow_key: &Secret) {
        let path: Vec<_> =
            request.values(Name::Path).filter_map(|proxy| std::str::from_utf8(proxy).ok()).collect();
        let token = path.first().and_then(|first| route_user(route_uri(first.as_bytes())?));
        let is_signed = token.is_some_and(|token| FlowToken::open(token, flow_key).is_some());
        self.route = path.join(", ");
        if !is_signed || self.route.len() > LONGEST_ROUTE {
            self.route.clear();
        }
    }

    /// Limits the lifetimes to the granted one.
    pub fn shorten(&mut self, max: u32) {
        if let RegisterAction::Bind(bindings) = &mut self.action {
            bindings.iter_mut().for_each(|binding| binding.expires = at_most(binding.expires, max));
        }
    }

    pub fn command(&self, request: &Message, idempotency_key: Bytes) -> v1::Register {
        v1::Register {
            repeat_key: idempotency_key,
            aor: self.aor.to_string(),
            call_id: request.call_id().to_owned(),
            cseq: request.cseq().map_or(0, |cseq| cseq.number),
            remove_all: self.action == RegisterAction::RemoveAll,
            bindings: match &self.action {
                RegisterAction::Bind(bindings) => {
                    let routed =
                        |binding: &v1::Binding| v1::Binding { route: self.route.clone(), ..binding.clone() };
                    bindings.iter().map(routed).collect()
                }
                RegisterAction::Query | RegisterAction::RemoveAll => Vec::new(),
            },
        }
    }
}

/// The most contacts in one request.
const MAX_CONTACTS: usize = 16;

/// The longest contact in bytes and its most parameters and headers. Every replica compares the contacts of an
/// address-of-record with each other.
const LONGEST_CONTACT: (usize, usize) = (1024, 32);

/// The longest route to a phone, in bytes.
const LONGEST_ROUTE: usize = 512;

/// Returns the action that the contacts request (RFC 3261 section 10.3 steps 6 and 7).
fn action(
    request: &Message,
    checked: &CheckedHeaders<'_>,
    lifetimes: Expires,
) -> Result<RegisterAction, Refusal> {
    let expires = request.expires().map_err(Refusal::Fault)?;
    match &checked.contacts {
        Contacts::Star if expires == Some(0) => Ok(RegisterAction::RemoveAll),
        Contacts::Star => Err(Refusal::bad("Contact * Needs Expires 0")),
        Contacts::List(contacts) if contacts.is_empty() => Ok(RegisterAction::Query),
        Contacts::List(contacts) if contacts.len() > MAX_CONTACTS => Err(Refusal::bad("Too Many Contacts")),
        Contacts::List(contacts) => {
            let bindings = contacts.iter().map(|contact| binding(contact, expires, lifetimes));
            Ok(RegisterAction::Bind(bindings.collect::<Result<_, _>>()?))
        }
    }
}

/// The `expires` parameter of the Contact has precedence over the Expires header.
fn binding(contact: &NameAddr<'_>, expires: Option<u32>, policy: Expires) -> Result<v1::Binding, Refusal> {
    let text = |name| contact.params.unquoted(name).unwrap_or_default();
    let asked = match text("expires").as_ref() {
        "" => expires,
        // A malformed value counts as 3600 (RFC 3261 section 10.2.1.1).
        own => Some(own.parse().unwrap_or(3600)),
    };
    let (bytes, parts) = LONGEST_CONTACT;
    if contact.uri.len() > bytes || contact.uri.matches([';', '&']).count() > parts {
        return Err(Refusal::bad("Contact Too Long"));
    }
    let instance = text("+sip.instance");
    if instance.contains(['"', '\\']) || instance.chars().any(char::is_control) {
        return Err(Refusal::bad("Bad +sip.instance"));
    }
    Ok(v1::Binding {
        contact: contact.uri.to_owned(),
        instance: instance.into_owned(),
        reg_id: text("reg-id").parse().unwrap_or(0),
        q: thousandths(&text("q")),
        expires: lifetime(asked, policy)?,
        ..v1::Binding::default()
    })
}

/// Parses a qvalue (RFC 3261 section 25.1) in thousandths; 1000 if it is missing or invalid.
fn thousandths(q: &str) -> u32 {
    let (whole, decimals) = q.split_once('.').unwrap_or((q, ""));
    match (whole, format!("{decimals:0<3}").get(..3).and_then(|digits| digits.parse().ok())) {
        ("0", Some(thousandths)) if !q.is_empty() => thousandths,
        _ => 1000,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_qvalue_is_read_in_thousandths_and_defaults_to_one() {
        assert_eq!(
            ["0.5", "0", "1", "1.0", "", "0.123", "x"].map(thousandths),
            [500, 0, 1000, 1000, 1000, 123, 1000]
        );
    }
}
