//! A SIP message, parsed in place.
//!
//! `parse` accepts everything that has the structure of a message, so that it can be answered. `check` applies the
//! rules of RFC 3261 and returns the response to the first error. Before `check` has succeeded, accessors may return
//! nothing or an error; they never panic. Messages are cheap to clone.
//!
//! A request that fails `check` gets the response in the error if `answerable` returns true. Other messages that fail
//! are dropped.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use crate::fault::{Fault, NotSip};
use crate::header::{CSeq, Contacts, Event, Name, NameAddr, Params, SubscriptionState, Via};
use crate::header_lines::Line;
use crate::lex;
use crate::method::Method;
use crate::wire::{self, MessageLimits, Scanned, StartLine};

#[derive(Clone)]
pub struct Message(Arc<Parsed>);

struct Parsed {
    scanned: Scanned,
    /// Each step of a message's way asks for the method, and that of a response would be parsed from CSeq each time.
    method: Method,
}

impl Message {
    /// Parses one datagram or exactly one framed message. Checks structure and limits only; an error that leaves the
    /// message recognisable is stored for `check`.
    pub fn parse(bytes: Bytes, limits: &MessageLimits) -> Result<Message, NotSip> {
        wire::scan(bytes, limits).map(Message::of)
    }

    pub(crate) fn of(scanned: Scanned) -> Message {
        let method = match scanned.head.start {
            StartLine::Request { method, .. } => method,
            StartLine::Response { .. } => {
                let line = scanned.head.lines.first(Name::CSeq);
                let cseq = line.and_then(|line| CSeq::parse(line.value.of(&scanned.bytes)));
                cseq.map_or(Method::Other, |cseq| Method::parse(cseq.method))
            }
        };
        Message(Arc::new(Parsed { scanned, method }))
    }

    pub fn is_request(&self) -> bool {
        matches!(self.scanned().head.start, StartLine::Request { .. })
    }

    /// Returns whether a response can be sent: a request other than ACK with a valid topmost Via. The other headers that a
    /// response copies may be missing (RFC 4475 §3.3.1).
    pub fn answerable(&self) -> bool {
        self.is_request() && self.method() != Method::Ack && self.via().is_ok()
    }

    /// Returns the method, for a response that of its CSeq.
    pub fn method(&self) -> Method {
        self.0.method
    }

    /// Returns the method as written, also an unknown one.
    pub fn method_text(&self) -> &str {
        if self.method() != Method::Other {
            return self.method().as_str();
        }
        match self.scanned().head.start {
            StartLine::Request { text, .. } => utf8(text.of(self.bytes())).unwrap_or_default(),
            StartLine::Response { .. } => self.cseq().map_or("", |cseq| cseq.method),
        }
    }

    /// Returns the Request-URI; empty for a response.
    pub fn request_uri(&self) -> &str {
        match self.scanned().head.start {
            StartLine::Request { uri, .. } => utf8(uri.of(self.bytes())).unwrap_or_default(),
            StartLine::Response { .. } => "",
        }
    }

    /// Returns the status of a response, 0 if it is invalid; `None` for a request.
    pub fn status(&self) -> Option<u16> {
        match self.scanned().head.start {
            StartLine::Request { .. } => None,
            StartLine::Response { status } => Some(status),
        }
    }

    /// Returns the reason phrase of a response; empty for a request.
    pub fn reason(&self) -> &str {
        let line = self.bytes().split(|byte| matches!(byte, b'\r' | b'\n')).find(|line| !line.is_empty());
        let text = line.and_then(utf8).filter(|_| !self.is_request());
        text.and_then(|text| text.splitn(3, ' ').nth(2)).unwrap_or_default()
    }

    /// Returns the value of the first line of this name, trimmed.
    pub fn header(&self, name: Name) -> Option<&[u8]> {
        self.scanned().head.lines.first(name).map(|line| line.value.of(self.bytes()))
    }

    /// Iterates over the values of all lines of this name, each with its commas.
    pub fn headers(&self, name: Name) -> impl Iterator<Item = &[u8]> {
        self.lines_of(name).map(|line| line.value.of(self.bytes()))
    }

    /// Iterates over the elements of the comma lists of all lines of this name.
    pub fn values(&self, name: Name) -> impl Iterator<Item = &[u8]> {
        self.headers(name).flat_map(lex::list)
    }

    /// Returns `header` if it is UTF-8.
    pub fn text(&self, name: Name) -> Option<&str> {
        self.header(name).and_then(utf8)
    }

    /// Returns the first header with a name that is not in [`Name`].
    pub fn extension(&self, name: &str) -> Option<&[u8]> {
        self.extensions(name).next()
    }

    /// Iterates over the values of all lines with a name that is not in [`Name`].
    pub fn extensions(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        let is_named = move |line: &&Line| {
            let text = &self.bytes()[line.whole.start as usize..line.name_end as usize];
            text.eq_ignore_ascii_case(name.as_bytes())
        };
        self.scanned().head.lines.iter().filter(is_named).map(|line| line.value.of(self.bytes()))
    }

    /// Returns the topmost Via.
    pub fn via(&self) -> Result<Via<'_>, Fault> {
        self.vias().next().unwrap_or(Err(Fault::bad("Missing Via")))
    }

    /// Returns the branch of the topmost Via, which may otherwise be invalid. Enough to find a client transaction.
    pub fn branch(&self) -> Option<&str> {
        self.via_params()?.get("branch").flatten().filter(|branch| !branch.is_empty())
    }

    /// Returns the parameters of the topmost Via, which may otherwise be invalid.
    pub fn via_params(&self) -> Option<Params<'_>> {
        let via = utf8(self.values(Name::Via).next()?)?;
        Some(Params::new(&via[lex::find_any(via.as_bytes(), *b";")?..]))
    }

    /// Iterates over all Vias, the topmost first.
    pub fn vias(&self) -> impl Iterator<Item = Result<Via<'_>, Fault>> {
        self.values(Name::Via).map(|value| Via::parse(value).ok_or(Fault::bad("Bad Via")))
    }

    pub fn from(&self) -> Result<NameAddr<'_>, Fault> {
        let value = self.header(Name::From).ok_or(Fault::bad("Missing From"))?;
        NameAddr::parse(value).ok_or(Fault::bad("Bad From"))
    }

    pub fn to(&self) -> Result<NameAddr<'_>, Fault> {
        let value = self.header(Name::To).ok_or(Fault::bad("Missing To"))?;
        NameAddr::parse(value).ok_or(Fault::bad("Bad To"))
    }

    /// Returns the first Contact, `None` if there is none. A single `*` is an error here.
    pub fn contact(&self) -> Result<Option<NameAddr<'_>>, Fault> {
        match self.contacts()? {
            Contacts::Star => Err(Fault::bad("Bad Contact")),
            Contacts::List(contacts) => Ok(contacts.first().copied()),
        }
    }

    pub fn contacts(&self) -> Result<Contacts<'_>, Fault> {
        Contacts::parse(self.values(Name::Contact)).ok_or(Fault::bad("Bad Contact"))
    }

    /// Returns the Call-ID; empty if it is missing or invalid, which `check` refuses.
    pub fn call_id(&self) -> &str {
        self.text(Name::CallId).unwrap_or_default()
    }

    pub fn cseq(&self) -> Result<CSeq<'_>, Fault> {
        let value = self.header(Name::CSeq).ok_or(Fault::bad("Missing CSeq"))?;
        CSeq::parse(value).ok_or(Fault::bad("Bad CSeq"))
    }

    /// Returns the seconds of Expires. A number beyond `u32` becomes its maximum.
    pub fn expires(&self) -> Result<Option<u32>, Fault> {
        let number = |value| lex::clamped_number(value).ok_or(Fault::bad("Bad Expires"));
        self.header(Name::Expires).map(number).transpose()
    }

    pub fn event(&self) -> Result<Option<Event<'_>>, Fault> {
        let event = |value| Event::parse(value).ok_or(Fault::bad("Bad Event"));
        self.header(Name::Event).map(event).transpose()
    }

    pub fn max_forwards(&self) -> Result<Option<u8>, Fault> {
        let hops = |value| lex::clamped_number(value).and_then(|hops| u8::try_from(hops).ok());
        self.header(Name::MaxForwards)
            .map(|value| hops(value).ok_or(Fault::bad("Bad Max-Forwards")))
            .transpose()
    }

    /// Returns the seconds of Retry-After (RFC 3261 §20.33), without comment and parameters. `None` also if they are invalid,
    /// because the header is only a hint.
    pub fn retry_after(&self) -> Option<u32> {
        let value = self.header(Name::RetryAfter)?;
        let end = value.iter().position(|byte| !byte.is_ascii_digit()).unwrap_or(value.len());
        lex::clamped_number(&value[..end])
    }

    pub fn subscription_state(&self) -> Result<Option<SubscriptionState>, Fault> {
        let state = |value| SubscriptionState::parse(value).ok_or(Fault::bad("Bad Subscription-State"));
        self.header(Name::SubscriptionState).map(state).transpose()
    }

    pub fn body(&self) -> Bytes {
        self.bytes().slice(self.scanned().head.body_at..)
    }

    /// Returns the message, unfolded and with CRLF as line ends, without line ends before it and bytes after it.
    pub fn bytes(&self) -> &Bytes {
        &self.scanned().bytes
    }

    pub(crate) fn scanned(&self) -> &Scanned {
        &self.0.scanned
    }

    pub(crate) fn lines_of(&self, name: Name) -> impl Iterator<Item = &Line> {
        self.scanned().head.lines.of(name)
    }
}

/// Prints the start line only: headers contain credentials, and bodies presence documents.
impl fmt::Debug for Message {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = &self.bytes()[..self.scanned().head.headers_at];
        write!(formatter, "Message({:?})", String::from_utf8_lossy(line.trim_ascii_end()))
    }
}

fn utf8(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Message {
        Message::parse(Bytes::copy_from_slice(text.as_bytes()), &MessageLimits::default()).unwrap()
    }

    #[test]
    fn a_response_has_the_method_of_its_cseq() {
        let response = parse("SIP/2.0 481 Gone\r\nCSeq: 4 NOTIFY\r\n\r\n");

        assert_eq!((response.method(), response.status()), (Method::Notify, Some(481)));
        assert_eq!(response.request_uri(), "");
    }

    #[test]
    fn the_branch_is_that_of_the_topmost_via_however_it_is_written() {
        for via in
            ["SIP/2.0/UDP h;branch=a, SIP/2.0/TCP i;branch=b", "SIP / 2.0/UDP h ;rport; BRANCH = a;x=\";\""]
        {
            let response =
                parse(&format!("SIP/2.0 200 OK\r\nVia: {via}\r\nVia: SIP/2.0/UDP j;branch=c\r\n\r\n"));
            assert_eq!((response.branch(), response.via().unwrap().branch), (Some("a"), Some("a")));
        }
        for via in ["Via: SIP/2.0/UDP h", "Via: SIP/2.0/UDP h;branch=", "Via: SIP/2.0/UDP h;branch", "v:"] {
            assert_eq!(parse(&format!("SIP/2.0 200 OK\r\n{via}\r\n\r\n")).branch(), None, "{via}");
        }
    }

    #[test]
    fn an_unknown_method_keeps_its_text() {
        let request = parse("FROBNICATE sip:a SIP/2.0\r\n\r\n");

        assert_eq!((request.method(), request.method_text()), (Method::Other, "FROBNICATE"));
    }

    #[test]
    fn a_list_is_read_over_all_lines_and_a_header_is_the_first() {
        let request = parse("OPTIONS sip:a SIP/2.0\r\nSupported:\r\nk: a , b\r\nSUPPORTED: \"c,d\"\r\n\r\n");

        let values: Vec<_> = request.values(Name::Supported).collect();

        assert_eq!(values, [&b"a"[..], b"b", b"\"c,d\""]);
        assert_eq!(request.header(Name::Supported), Some(&b""[..]));
        assert_eq!(request.headers(Name::Supported).count(), 3);
    }

    #[test]
    fn bytes_that_are_not_utf_8_are_returned_as_bytes() {
        let bytes =
            Bytes::from_static(b"OPTIONS sip:a SIP/2.0\r\nX-Name: M\xfcller\r\nSubject: \xfc\r\n\r\n");
        let request = Message::parse(bytes, &MessageLimits::default()).unwrap();

        assert_eq!(request.extension("x-name"), Some(&b"M\xfcller"[..]));
        assert_eq!(request.text(Name::Subject), None);
    }

    #[test]
    fn absent_is_not_malformed() {
        let bare = parse("OPTIONS sip:a SIP/2.0\r\n\r\n");
        let bad = parse("OPTIONS sip:a SIP/2.0\r\nExpires: soon\r\nMax-Forwards: 256\r\nContact: *\r\n\r\n");

        assert_eq!((bare.expires(), bare.max_forwards(), bare.contact()), (Ok(None), Ok(None), Ok(None)));
        assert_eq!(bad.expires(), Err(Fault::bad("Bad Expires")));
        assert_eq!(bad.max_forwards(), Err(Fault::bad("Bad Max-Forwards")));
        assert_eq!((bad.contact(), bad.contacts()), (Err(Fault::bad("Bad Contact")), Ok(Contacts::Star)));
    }

    #[test]
    fn a_message_prints_its_start_line_only() {
        let request = parse("OPTIONS sip:a SIP/2.0\r\nAuthorization: Digest x\r\n\r\n");

        assert_eq!(format!("{request:?}"), r#"Message("OPTIONS sip:a SIP/2.0")"#);
    }
}
