//! Checks that all methods share.

use std::net::Ipv4Addr;

use placement::{PresentityKey, Slot};
use presence::package;
use sip::digits::push_port;
use sip::{CheckedHeaders, Message, Method, Name, Scheme, Signed, Transport, Uri, Via};

use crate::config::Expires;
use crate::environment::Environment;
use crate::requests::responses::Refusal;
use crate::shard::route_uri;

/// Returns the presentity in a URI if its domain is served here (RFC 3903 section 6 step 1).
pub(crate) fn presentity(uri: &str, env: &Environment) -> Result<PresentityKey, Refusal> {
    let example = env.config.domains.first().map_or("", String::as_str);
    let key = PresentityKey::read(uri).map_err(|bad| Refusal::BadAddress(bad.in_domain(example)))?;
    env.serves(key.domain()).then_some(key).ok_or(Refusal::UnknownPresentity)
}

/// Returns the slot whose group handles a request first; `None` if any group can.
pub fn slot_of_request(request: &Message, domains: &[String], voicemail_code: &str) -> Option<Slot> {
    let uri = request.request_uri();
    let key = match request.method() {
        Method::Subscribe => match request.to().ok().and_then(|to| Slot::from_prefix(to.tag()?)) {
            Some(of_dialog) => return Some(of_dialog),
            None => own_mailbox(request, uri, voicemail_code).or_else(|| resource(uri, domains)),
        },
        Method::Publish | Method::Notify => resource(uri, domains),
        // A dispatcher asks about a call.
        Method::Options if Signed::of(request) == Some(Signed::Question) => PresentityKey::of(uri),
        Method::Register => PresentityKey::of(request.to().ok()?.uri),
        // A feature code changes the state of its sender.
        Method::Message | Method::Invite | Method::Ack | Method::Bye => {
            sender(request.from().ok()?.uri, request.to().ok()?.uri)
        }
        _ => None,
    };
    key.as_ref().map(Slot::of)
}

/// Returns the presentity of a SUBSCRIBE or PUBLISH with this URI. Keys of phones often name the server's address as their domain,
/// which then stands for the only served domain. The server may not know the address by which a phone reaches it.
pub fn resource(uri: &str, domains: &[String]) -> Option<PresentityKey> {
    let key = PresentityKey::of(uri)?;
    let is_address = |host: &str| host.starts_with('[') || host.parse::<Ipv4Addr>().is_ok();
    match domains {
        [only] if key.domain() != only && is_address(key.domain()) => {
            PresentityKey::of(&format!("{}{only}", key.uri().strip_suffix(key.domain())?))
        }
        _ => Some(key),
    }
}

/// As [`presentity`], for the URI of a SUBSCRIBE or PUBLISH; see [`resource`].
pub(crate) fn served_resource(uri: &str, env: &Environment) -> Result<PresentityKey, Refusal> {
    presentity(uri, env).or_else(|refusal| {
        resource(uri, &env.config.domains).filter(|key| env.serves(key.domain())).ok_or(refusal)
    })
}

/// Returns the sender of a SUBSCRIBE to the mailbox `uri`, if that is the code that users dial for their voicemail.
pub fn own_mailbox(request: &Message, uri: &str, code: &str) -> Option<PresentityKey> {
    let is_mailbox = request.event().ok()??.package == package::MAILBOX;
    if !is_mailbox || sip::unescape(Uri::parse(uri).ok()?.user?) != code {
        return None;
    }
    sender(request.from().ok()?.uri, uri)
}

/// Returns the user in From. A telephone number is a user of the domain in To.
pub fn sender(from: &str, to: &str) -> Option<PresentityKey> {
    PresentityKey::of(from).or_else(|| PresentityKey::of_uri_in(from, Uri::parse(to).ok()?.host))
}

/// Refuses extensions in Require that are not supported (RFC 3261 section 8.2.2.3).
pub(crate) fn extensions(request: &Message, supported: &[&str]) -> Result<(), Refusal> {
    let unknown: Vec<_> = request
        .values(Name::Require)
        .map(String::from_utf8_lossy)
        .filter(|option| {
            !option.is_empty() && !supported.iter().any(|known| known.eq_ignore_ascii_case(option))
        })
        .collect();
    if unknown.is_empty() { Ok(()) } else { Err(Refusal::UnknownExtension(unknown.join(", "))) }
}

/// Returns the granted lifetime: the default if none is requested, and at most the configured maximum. Too short a
/// lifetime is refused with 423.
pub(crate) fn lifetime(asked: Option<u32>, policy: Expires) -> Result<u32, Refusal> {
    match asked {
        None => Ok(policy.default),
        Some(0) => Ok(0),
        // 423 is only allowed for less than an hour (RFC 6665 section 4.2.1.1, RFC 3903 section 6 step 5).
        Some(asked) if asked < policy.min.min(3600) => Err(Refusal::TooBrief { min: policy.min.min(3600) }),
        Some(asked) => Ok(asked.min(policy.max)),
    }
}

/// Limits a lifetime to the one that billing granted; 0 is unlimited.
pub(crate) fn at_most(lifetime: u32, max: u32) -> u32 {
    if max == 0 { lifetime } else { lifetime.min(max) }
}

/// Returns our Contact in a dialog: the public address of the dispatcher that forwarded the request, or else the
/// domain. It is a SIPS URI if the dispatcher's Record-Route is (RFC 3261 section 12.1.1), which it is only for a
/// phone that used SIPS over TLS.
pub(crate) fn own_contact(request: &Message, presentity: &PresentityKey) -> String {
    let public = request.values(Name::RecordRoute).nth(1).and_then(|value| route_uri(value));
    let Some(uri) = public.and_then(|uri| Uri::parse(uri).ok()) else {
        return ["sip:", presentity.domain()].concat();
    };
    let mut contact = String::with_capacity(uri.host.len() + "sips::65535;transport=tcp".len());
    contact.push_str(if uri.scheme == Scheme::Sips { "sips:" } else { "sip:" });
    contact.push_str(uri.host);
    if let Some(port) = uri.port {
        push_port(&mut contact, port);
    }
    if let Some(transport) = uri.params.get("transport").flatten() {
        contact.push_str(";transport=");
        contact.push_str(transport);
    }
    contact
}

/// Returns the Via of the phone's own hop: the second one, below the dispatcher's.
pub(crate) fn phone_via<'a>(checked: &CheckedHeaders<'a>) -> Via<'a> {
    checked.via_below.unwrap_or(checked.via)
}

/// Returns whether the transport of the phone's own hop is reliable.
pub(crate) fn is_reliable(phone: &Via<'_>) -> bool {
    Transport::parse(phone.transport).is_some_and(|transport| transport.reliable())
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: Expires = Expires { min: 60, default: 3600, max: 7200 };

    #[test]
    fn a_number_in_from_is_a_user_of_the_domain_in_to() {
        let sender = |from| sender(from, "sip:bob@lab.test;x").map(|key| key.to_string());

        assert_eq!(sender("tel:+49-30-123").as_deref(), Some("+4930123@lab.test"));
        assert_eq!(sender("sip:j\u{f6}rg@other.test").as_deref(), Some("j%C3%B6rg@other.test"));
        assert_eq!(sender("sip:lab.test"), None);
    }

    #[test]
    fn an_ip_address_stands_for_the_only_served_domain() {
        let (one, two) = (["lab.test".to_owned()], ["lab.test".to_owned(), "other.test".to_owned()]);
        for (uri, domains, key) in [
            ("sip:102@192.0.2.1:5060;transport=udp", &one[..], "102@lab.test"),
            ("sip:102@[2001:db8::1]", &one, "102@lab.test"),
            ("sip:102@elsewhere.test", &one, "102@elsewhere.test"),
            ("sip:102@192.0.2.1", &two, "102@192.0.2.1"),
        ] {
            assert_eq!(resource(uri, domains).unwrap().as_str(), key);
        }
    }

    #[test]
    fn a_lifetime_is_never_longer_than_requested() {
        assert_eq!(lifetime(Some(100), POLICY), Ok(100));
        assert_eq!(lifetime(Some(10_000), POLICY), Ok(7200));
    }

    #[test]
    fn without_a_lifetime_the_default_is_granted_and_zero_stays_zero() {
        assert_eq!(lifetime(None, POLICY), Ok(3600));
        assert_eq!(lifetime(Some(0), POLICY), Ok(0));
    }

    #[test]
    fn too_short_a_lifetime_is_refused_only_below_an_hour() {
        let strict = Expires { min: 10_000, ..POLICY };

        assert_eq!(lifetime(Some(59), POLICY), Err(Refusal::TooBrief { min: 60 }));
        assert_eq!(lifetime(Some(3600), strict), Ok(3600));
    }
}
