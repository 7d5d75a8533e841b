//! `Message::check`: the checks that RFC 3261 requires before a message is processed (§8.1.1, §8.2, §18.3, §20).
//!
//! Refused: missing, contradictory or ambiguous headers. Tolerated, because phones send it and it is unambiguous: no
//! Max-Forwards, no From-tag and no branch (RFC 2543), no Content-Length on a datagram. A malformed header that the method
//! does not need is ignored (§8.2.2). Whether methods, extensions, events and bodies are supported is checked by the element
//! that serves the request.

use smallvec::SmallVec;

use crate::fault::Fault;
use crate::header::{CSeq, Contacts, Name, NameAddr, Via};
use crate::message::Message;
use crate::method::Method;
use crate::uri::{Scheme, Uri};

/// The headers that `check` has parsed, for the further processing of the message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedHeaders<'a> {
    /// The topmost Via.
    pub via: Via<'a>,
    /// The second Via, of the element before the last proxy.
    pub via_below: Option<Via<'a>>,
    pub from: NameAddr<'a>,
    /// The URI in From.
    pub from_uri: Uri<'a>,
    pub to: NameAddr<'a>,
    /// Empty if they are malformed and the method does not need them.
    pub contacts: Contacts<'a>,
    pub cseq: CSeq<'a>,
}

/// Headers that may not occur twice with different values.
const SINGLE: [Name; 13] = [
    Name::From,
    Name::To,
    Name::CallId,
    Name::CSeq,
    Name::MaxForwards,
    Name::ContentLength,
    Name::ContentType,
    Name::Expires,
    Name::MinExpires,
    Name::Event,
    Name::SubscriptionState,
    Name::SipEtag,
    Name::SipIfMatch,
];

/// Returns whether this header affects a request of this method or its response, so that an error in it is an error of the
/// message. Headers that are not listed here are needed by every method, or by none.
fn is_needed(name: Name, method: Method) -> bool {
    use Method::{Invite, Notify, Publish, Refer, Register, Subscribe, Update};
    match name {
        Name::Contact => matches!(method, Invite | Register | Subscribe | Notify | Refer | Update),
        // Requests that begin a dialog (§12.1, RFC 6665 §4.1.2.4, RFC 3515).
        Name::RecordRoute => matches!(method, Invite | Subscribe | Notify | Refer),
        Name::ContentType => matches!(method, Invite | Publish | Notify | Method::Message),
        Name::Expires | Name::MinExpires => matches!(method, Subscribe | Publish | Register),
        Name::Event => matches!(method, Subscribe | Publish | Notify),
        Name::SubscriptionState => method == Notify,
        Name::SipEtag | Name::SipIfMatch => method == Publish,
        _ => true,
    }
}

impl Message {
    /// Returns the scanner's error about line ends, the end of the body, or sizes. A message without such an error is read the
    /// same by every element, also on a stream. `check` finds the other errors.
    pub fn fault(&self) -> Option<Fault> {
        self.scanned().head.fault
    }

    /// Checks the message. The error contains the response to a request.
    pub fn check(&self) -> Result<(), Fault> {
        self.checked().map(drop)
    }

    /// As [`Self::check`], and returns the parsed headers.
    pub fn checked(&self) -> Result<CheckedHeaders<'_>, Fault> {
        self.fault().map_or(Ok(()), Err)?;
        self.check_repeats()?;
        let (via, via_below) = self.check_routing()?;
        let from = self.from()?;
        let from_uri = Uri::parse(from.uri).map_err(|_| Fault::bad("Bad From"))?;
        let (to, contacts) = self.check_dialog()?;
        let cseq = self.check_numbers()?;
        let checked = CheckedHeaders { via, via_below, from, from_uri, to, contacts, cseq };
        if self.is_request() {
            self.check_request(&checked)?;
        }
        Ok(checked)
    }

    fn check_repeats(&self) -> Result<(), Fault> {
        let lines = &self.scanned().head.lines;
        let conflicts = |name: Name| {
            let mut values = self.headers(name);
            let first = values.next();
            values.any(|value| Some(value) != first)
        };
        let is_ambiguous = |name: &Name| lines.repeats(*name) && self.needs(*name) && conflicts(*name);
        if SINGLE.iter().any(is_ambiguous) {
            return Err(Fault::bad("Conflicting Headers"));
        }
        Ok(())
    }

    /// Returns the topmost Via and the second one.
    fn check_routing(&self) -> Result<(Via<'_>, Option<Via<'_>>), Fault> {
        let mut vias = self.vias();
        let topmost = vias.next().ok_or(Fault::bad("Missing Via"))??;
        let below = vias.next().transpose()?;
        vias.try_for_each(|via| via.map(drop))?;
        for (name, fault) in [(Name::Route, "Bad Route"), (Name::RecordRoute, "Bad Record-Route")] {
            if !self.needs(name) {
                continue;
            }
            let mut routes = self.values(name).map(NameAddr::parse);
            if !routes.all(|route| route.is_some_and(|route| Uri::parse(route.uri).is_ok())) {
                return Err(Fault::bad(fault));
            }
        }
        Ok((topmost, below))
    }

    /// Returns To and the Contacts.
    fn check_dialog(&self) -> Result<(NameAddr<'_>, Contacts<'_>), Fault> {
        let to = self.to()?;
        Uri::parse(to.uri).map_err(|_| Fault::bad("Bad To"))?;
        match self.header(Name::CallId) {
            None => return Err(Fault::bad("Missing Call-ID")),
            Some(id) if !is_call_id(id) => return Err(Fault::bad("Bad Call-ID")),
            Some(_) => {}
        }
        Ok((to, self.check_contacts()?))
    }

    fn check_contacts(&self) -> Result<Contacts<'_>, Fault> {
        let contacts = self.contacts().and_then(|contacts| {
            let is_bad = match &contacts {
                Contacts::Star => self.method() != Method::Register,
                Contacts::List(contacts) => contacts.iter().any(|contact| Uri::parse(contact.uri).is_err()),
            };
            if is_bad { Err(Fault::bad("Bad Contact")) } else { Ok(contacts) }
        });
        match contacts {
            Err(_) if !self.needs(Name::Contact) => Ok(Contacts::List(SmallVec::new())),
            contacts => contacts,
        }
    }

    /// Returns CSeq.
    fn check_numbers(&self) -> Result<CSeq<'_>, Fault> {
        let cseq = self.cseq()?;
        self.max_forwards()?;
        let needed = |name, flaw: Option<Fault>| flaw.filter(|_| self.needs(name)).map_or(Ok(()), Err);
        needed(Name::Expires, self.expires().err())?;
        needed(Name::Event, self.event().err())?;
        needed(Name::SubscriptionState, self.subscription_state().err())?;
        Ok(cseq)
    }

    fn needs(&self, name: Name) -> bool {
        is_needed(name, self.method())
    }

    fn check_request(&self, checked: &CheckedHeaders) -> Result<(), Fault> {
        if checked.cseq.method != self.method_text() {
            return Err(Fault::bad("CSeq Method Mismatch"));
        }
        let uri = Uri::parse(self.request_uri()).map_err(|_| Fault::bad("Bad Request-URI"))?;
        // An emergency call goes to a service URN (RFC 5031).
        let is_service =
            || self.request_uri().get(..12).is_some_and(|start| start.eq_ignore_ascii_case("urn:service:"));
        if uri.scheme == Scheme::Other && !is_service() {
            return Err(Fault { status: 416, reason: "Unsupported URI Scheme" });
        }
        if !uri.headers.is_empty() {
            // They may be ignored, but a proxy must not forward them (RFC 4475 §3.1.2.11).
            return Err(Fault::bad("Headers In Request-URI"));
        }
        let aor = Scheme::of(checked.to.uri);
        if self.method() == Method::Register && !matches!(aor, Scheme::Sip | Scheme::Sips) {
            // RFC 3261 §10.3: an address-of-record is a SIP or SIPS URI.
            return Err(Fault::bad("Bad To"));
        }
        Ok(())
    }
}

/// Checks `word [@ word]`. Excludes bytes that a log or a hash must not contain, but is more lenient than the
/// grammar.
fn is_call_id(text: &[u8]) -> bool {
    !text.is_empty() && text.iter().all(u8::is_ascii_graphic)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::MessageLimits;

    fn checked(method: &str, line: &str) -> Result<(), Fault> {
        let text = format!(
            "{method} sip:bob@lab.test SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.1;branch=z9hG4bK1\r\n\
             From: <sip:alice@lab.test>;tag=a\r\nTo: <sip:bob@lab.test>\r\nCall-ID: c\r\nCSeq: 1 {method}\r\n\
             {line}\r\nContent-Length: 0\r\n\r\n"
        );
        Message::parse(text.into(), &MessageLimits::default()).unwrap().check()
    }

    #[test]
    fn a_malformed_header_is_a_flaw_only_where_the_method_needs_it() {
        for (line, needed_by, ignored_by) in [
            (
                "Contact: Lastname, Firstname <sip:a@b>",
                "SUBSCRIBE REGISTER INVITE",
                "PUBLISH OPTIONS MESSAGE",
            ),
            ("Contact: <sip:a@[fe80::1%eth0]:5060>", "SUBSCRIBE REGISTER INVITE", "PUBLISH OPTIONS BYE"),
            ("Contact: *", "SUBSCRIBE INVITE", "PUBLISH OPTIONS"),
            ("Record-Route: <sip:>", "SUBSCRIBE INVITE", "REGISTER PUBLISH OPTIONS MESSAGE"),
            ("Expires: soon", "SUBSCRIBE PUBLISH REGISTER", "OPTIONS MESSAGE"),
            ("Expires: 1\r\nExpires: 2", "SUBSCRIBE PUBLISH REGISTER", "OPTIONS MESSAGE"),
            ("Event: a, b", "SUBSCRIBE PUBLISH NOTIFY", "REGISTER OPTIONS"),
            ("Subscription-State: ;", "NOTIFY", "SUBSCRIBE PUBLISH REGISTER"),
            ("SIP-If-Match: 1\r\nSIP-If-Match: 2", "PUBLISH", "SUBSCRIBE REGISTER"),
            ("Content-Type: a/b\r\nContent-Type: c/d", "PUBLISH MESSAGE", "SUBSCRIBE REGISTER OPTIONS"),
            ("Phone Id: 7", "", "SUBSCRIBE PUBLISH REGISTER OPTIONS MESSAGE INVITE"),
        ] {
            for method in needed_by.split_whitespace() {
                assert_eq!(checked(method, line).map_err(|fault| fault.status), Err(400), "{method} {line}");
            }
            for method in ignored_by.split_whitespace() {
                assert_eq!(checked(method, line), Ok(()), "{method} {line}");
            }
        }
    }

    #[test]
    fn errors_in_headers_that_every_method_needs_are_not_ignored() {
        for line in [
            "Max-Forwards: 256",
            "Route: <sip:",
            "Via: nonsense",
            "Content-Length: 1",
            "To: <sip:eve@lab.test>",
        ] {
            assert_eq!(checked("OPTIONS", line).map_err(|fault| fault.status), Err(400), "{line}");
        }
    }
}
