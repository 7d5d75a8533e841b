//! The token in the Contact of a REGISTER, by which the requests of an upstream that ignores Path find the phone.
//!
//! A registrar compares Contacts (RFC 3261 section 10.3). If the token had the flow itself, a phone that connects again would leave a
//! second binding there, and could not remove the first one. So the token has only what stays the same: the user, and the address that
//! the phone wrote. The present flow is looked up by these. The token needs no signature, because only the upstream may use it, and it
//! leads only to a registered phone.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use placement::PresentityKey;
use serde::Deserialize;
use sip::{Edit, Message, Name, NameAddr, Scheme, Transport, Uri};

/// What the upstream gets as the Contact of a phone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ContactForm {
    /// The phone's Contact with the token.
    #[default]
    Token,
    /// The same with the address of the dispatcher, for an upstream that neither uses Path nor sends to the source of a REGISTER.
    Address,
    Unchanged,
}

const PARAMETER: &str = "vedette";
/// In bytes. A longer Contact gets no token, because registrars store about 255 and add parameters of their own.
const MAX_URI: usize = 210;

/// Adds the token to each Contact of a REGISTER. `own` is the listener and the transport towards the upstream.
pub fn with_tokens<'a>(
    register: &Message,
    form: ContactForm,
    own: (SocketAddr, Transport),
    edit: Edit<'a>,
) -> Edit<'a> {
    let user = register.to().ok().and_then(|to| PresentityKey::of(to.uri));
    let Some(user) = user.filter(|_| form != ContactForm::Unchanged) else { return edit };
    replace_contacts(register, edit, |text| {
        let uri = parse(text)?;
        let (address, transport) = (host_port(&uri), uri.params.get("transport").flatten());
        let token =
            URL_SAFE_NO_PAD.encode(format!("{user} {address} {}", transport.unwrap_or_default()).trim_end());
        let marked = match (form, own) {
            (ContactForm::Address, (own, Transport::Udp)) => {
                write(text, &uri, &own.to_string(), None, Some(&token))
            }
            (ContactForm::Address, (own, over)) => {
                write(text, &uri, &own.to_string(), Some(&over.as_str().to_ascii_lowercase()), Some(&token))
            }
            _ => write(text, &uri, &address, transport, Some(&token)),
        };
        // A token that the phone wrote is removed all the same.
        Some(if marked.len() <= MAX_URI { marked } else { write(text, &uri, &address, transport, None) })
    })
}

/// Returns the response to a REGISTER with the Contacts as the phones wrote them; `None` if no Contact has a token.
pub fn without_tokens(response: &Message) -> Option<Bytes> {
    let restore = |uri: &str| restored(uri).map(|(_, contact)| contact);
    response.values(Name::Contact).filter_map(NameAddr::parse).find_map(|contact| restore(contact.uri))?;
    Some(replace_contacts(response, Edit::new(response), restore).finish())
}

/// Returns the user in the token of a URI, and the URI as the phone wrote it. The upstream may have changed its address.
pub fn restored(text: &str) -> Option<(PresentityKey, String)> {
    if !text.contains(PARAMETER) {
        return None;
    }
    let uri = parse(text)?;
    let token = String::from_utf8(URL_SAFE_NO_PAD.decode(uri.params.get(PARAMETER).flatten()?).ok()?).ok()?;
    let mut parts = token.split(' ');
    let user = PresentityKey::of(&format!("sip:{}", parts.next()?))?;
    let contact = write(text, &uri, parts.next()?, parts.next(), None);
    parse(&contact)?;
    Some((user, contact))
}

/// Compares user, host and port: registrars rewrite the parameters.
pub fn is_same(one: &str, other: &str) -> bool {
    let parts =
        |text| parse(text).map(|uri| (uri.user.map(sip::unescape), uri.host.to_ascii_lowercase(), uri.port));
    one == other || parts(one).is_some_and(|one| Some(one) == parts(other))
}

fn parse(text: &str) -> Option<Uri<'_>> {
    Uri::parse(text).ok().filter(|uri| matches!(uri.scheme, Scheme::Sip | Scheme::Sips))
}

fn host_port(uri: &Uri<'_>) -> String {
    uri.port.map_or_else(|| uri.host.to_owned(), |port| format!("{}:{port}", uri.host))
}

/// Writes a URI with another address, transport and token. All else keeps its place, because some phones compare the text.
fn write(text: &str, uri: &Uri<'_>, address: &str, transport: Option<&str>, token: Option<&str>) -> String {
    let before_host = text.find('@').or_else(|| text.find(':')).map_or(0, |at| at + 1);
    let mut written = [&text[..before_host], address].concat();
    let added = transport.filter(|_| uri.params.get("transport").is_none()).map(|_| ("transport", transport));
    let kept = uri.params.iter().filter_map(|(name, value)| match name.to_ascii_lowercase().as_str() {
        "transport" => transport.map(|_| (name, transport)),
        PARAMETER => None,
        _ => Some((name, value)),
    });
    for (name, value) in added.into_iter().chain(kept).chain(token.map(|_| (PARAMETER, token))) {
        written.extend([";", name].into_iter().chain(value.into_iter().flat_map(|value| ["=", value])));
    }
    if !uri.headers.is_empty() {
        written.extend(["?", uri.headers]);
    }
    written
}

/// Replaces the URIs for which `replace` returns another.
fn replace_contacts<'a>(
    message: &Message,
    edit: Edit<'a>,
    replace: impl Fn(&str) -> Option<String>,
) -> Edit<'a> {
    message.values(Name::Contact).fold(edit.strip(Name::Contact), |edit, value| {
        let text = String::from_utf8_lossy(value);
        let replaced = NameAddr::parse(text.as_bytes()).and_then(|contact| {
            let params = contact.params.as_str();
            let name = text.trim().strip_suffix(params)?.rsplit_once('<').map_or("", |(name, _)| name);
            Some(format!("{name}<{}>{params}", replace(contact.uri)?))
        });
        edit.append(Name::Contact, replaced.as_deref().unwrap_or(&text))
    })
}

#[cfg(test)]
mod tests {
    use sip::Limits;

    use super::*;

    #[test]
    fn a_phone_finds_its_contact_in_the_response_as_it_wrote_it() {
        for form in [ContactForm::Token, ContactForm::Address] {
            for contact in [
                "<sip:101-0x56@10.0.0.7:5062>;expires=300;+sip.instance=\"<urn:uuid:1>\"",
                "\"A <1>\" <sip:a@[2001:db8::7];transport=tcp;ob>;q=0.5",
                "<sips:x1@e61n.invalid;transport=ws?Subject=x>",
                "<sip:10.0.0.7>",
            ] {
                let relayed = relayed(contact, form);

                assert!(contacts(&relayed).contains(";vedette="), "{contact}");
                assert_eq!(contacts(&message(without_tokens(&relayed).unwrap())), contact);
            }
        }
    }

    #[test]
    fn a_token_gives_the_user_and_the_contact_although_the_upstream_has_changed_the_address() {
        let relayed = relayed("sip:a@10.0.0.7:5062", ContactForm::Token);
        let uri =
            relayed.contact().unwrap().unwrap().uri.replace("10.0.0.7:5062", "192.0.2.1:5060;transport=TCP");

        assert_eq!(
            restored(&uri),
            Some((PresentityKey::restored("alice@lab.test"), "sip:a@10.0.0.7:5062".into()))
        );
    }

    #[test]
    fn a_phone_cannot_register_the_token_of_another_user() {
        let forged = format!(";vedette={}", URL_SAFE_NO_PAD.encode("boss@lab.test 10.0.0.7"));
        let long = format!(";pn-prid={}", "x".repeat(200));

        for more in ["", &long] {
            let relayed = relayed(&format!("<sip:a@10.0.0.7{forged}{more}>"), ContactForm::Token);
            assert!(!contacts(&relayed).contains(&forged));
            assert_eq!(
                contacts(&relayed).contains(";vedette="),
                more.is_empty(),
                "a long contact gets no token"
            );
        }
    }

    #[test]
    fn other_contacts_stay_as_they_are() {
        for (contact, form) in [
            ("*", ContactForm::Token),
            ("<tel:+1555>", ContactForm::Address),
            ("<sip:a@h>", ContactForm::Unchanged),
        ] {
            let relayed = relayed(contact, form);
            assert_eq!((contacts(&relayed), without_tokens(&relayed)), (contact, None));
        }
    }

    fn relayed(contact: &str, form: ContactForm) -> Message {
        let register = message(
            format!("REGISTER sip:lab.test SIP/2.0\r\nTo: <sip:alice@lab.test>\r\nm: {contact}\r\n\r\n")
                .into(),
        );
        let own = ("192.0.2.1:5060".parse().unwrap(), Transport::Udp);
        message(with_tokens(&register, form, own, Edit::new(&register)).finish())
    }

    fn contacts(message: &Message) -> &str {
        message.text(Name::Contact).unwrap()
    }

    fn message(bytes: Bytes) -> Message {
        Message::parse(bytes, &Limits::default()).unwrap()
    }
}
