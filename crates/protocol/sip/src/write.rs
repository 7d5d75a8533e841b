//! Writes new messages: responses and requests.
//!
//! Headers that a response copies are copied byte for byte (RFC 3261 §8.2.6.2). Other values may contain text of clients,
//! so a line end in a value becomes a space, which prevents header injection.

use std::fmt::{self, Display, Write};

use bytes::Bytes;

use crate::digits::push_decimal;
use crate::header::Name;
use crate::message::Message;
use crate::status;

/// A response: Via, From, To, Call-ID and CSeq of the request, then the added headers.
pub struct ResponseWriter<'a> {
    request: &'a Message,
    status: u16,
    reason: Option<&'a str>,
    to_tag: Option<&'a str>,
    added: Added<'a>,
}

/// A request. The caller adds everything except the start line and Content-Length, in its order.
pub struct RequestWriter<'a>(Added<'a>);

impl<'a> ResponseWriter<'a> {
    pub fn new(request: &'a Message, status: u16) -> ResponseWriter<'a> {
        ResponseWriter { request, status, reason: None, to_tag: None, added: Added::default() }
    }

    /// Replaces the usual reason phrase.
    pub fn reason(mut self, reason: &'a str) -> Self {
        self.reason = Some(reason);
        self
    }

    /// Used only if To of the request has no tag.
    pub fn to_tag(mut self, tag: &'a str) -> Self {
        self.to_tag = Some(tag);
        self
    }

    pub fn header(mut self, name: impl AsRef<str>, value: impl Display) -> Self {
        self.added.header(name.as_ref(), &value);
        self
    }

    /// Copies every line of this name from the request, in order: Record-Route, Timestamp.
    pub fn copy(mut self, name: Name) -> Self {
        copy_lines(self.added.head(), self.request, name);
        self
    }

    pub fn body(mut self, content_type: &str, body: &'a [u8]) -> Self {
        self.added.body(content_type, body);
        self
    }

    pub fn finish(self) -> Bytes {
        let mut bytes = Vec::with_capacity(512 + self.added.head.len() + self.added.body.len());
        let reason = self.reason.unwrap_or_else(|| status::reason(self.status));
        bytes.extend_from_slice(b"SIP/2.0 ");
        push_decimal(&mut bytes, self.status.into());
        push_parts(&mut bytes, &[" ", reason]);
        copy_lines(&mut bytes, self.request, Name::Via);
        copy_lines(&mut bytes, self.request, Name::From);
        self.write_to(&mut bytes);
        copy_lines(&mut bytes, self.request, Name::CallId);
        copy_lines(&mut bytes, self.request, Name::CSeq);
        bytes.extend_from_slice(&self.added.head);
        finish(bytes, self.added.body)
    }

    fn write_to(&self, bytes: &mut Vec<u8>) {
        let to = self.request.to().ok();
        let tagged = to.is_some_and(|to| to.tag().is_some());
        let (false, Some(tag), Some(line)) = (tagged, self.to_tag, self.request.lines_of(Name::To).next())
        else {
            return copy_lines(bytes, self.request, Name::To);
        };
        if let Some(to) = to.filter(|to| to.param("tag").is_some()) {
            // If the empty `tag=` stayed, the response would have two tags.
            return push_line(bytes, format_args!("To: <{}>;tag={tag}", to.uri));
        }
        bytes.extend_from_slice(&self.request.bytes()[line.whole.start as usize..line.value.end as usize]);
        push_parts(bytes, &[";tag=", tag]);
    }
}

impl<'a> RequestWriter<'a> {
    pub fn new(method: &str, uri: &str) -> RequestWriter<'a> {
        let mut head = Vec::with_capacity(TYPICAL);
        push_parts(&mut head, &[method, " ", uri, " SIP/2.0"]);
        RequestWriter(Added { head, body: &[] })
    }

    pub fn header(mut self, name: impl AsRef<str>, value: impl Display) -> Self {
        self.0.header(name.as_ref(), &value);
        self
    }

    pub fn body(mut self, content_type: &str, body: &'a [u8]) -> Self {
        self.0.body(content_type, body);
        self
    }

    pub fn finish(self) -> Bytes {
        finish(self.0.head, self.0.body)
    }
}

/// The capacity for the head of most requests.
const TYPICAL: usize = 1024;
/// The capacity for the added headers of most responses.
const TYPICAL_ADDED: usize = 512;

/// The headers and the body that the caller adds.
#[derive(Default)]
struct Added<'a> {
    head: Vec<u8>,
    body: &'a [u8],
}

impl<'a> Added<'a> {
    fn header(&mut self, name: &str, value: &dyn Display) {
        let head = self.head();
        push_clean(head, name);
        head.extend_from_slice(b": ");
        push_line(head, format_args!("{value}"));
    }

    /// Returns the added lines, with room for more. A response without added lines allocates none.
    fn head(&mut self) -> &mut Vec<u8> {
        if self.head.capacity() == 0 {
            self.head.reserve(TYPICAL_ADDED);
        }
        &mut self.head
    }

    fn body(&mut self, content_type: &str, body: &'a [u8]) {
        self.header(Name::ContentType.canonical(), &content_type);
        self.body = body;
    }
}

fn finish(mut bytes: Vec<u8>, body: &[u8]) -> Bytes {
    bytes.reserve(body.len() + 32);
    bytes.extend_from_slice(b"Content-Length: ");
    push_decimal(&mut bytes, body.len() as u64);
    bytes.extend_from_slice(b"\r\n\r\n");
    bytes.extend_from_slice(body);
    Bytes::from(bytes)
}

/// Writes one line with its CRLF. Other line ends in it become spaces.
pub(crate) fn push_line(bytes: &mut Vec<u8>, text: fmt::Arguments<'_>) {
    let _infallible = OneLine(bytes).write_fmt(text);
    bytes.extend_from_slice(b"\r\n");
}

/// The same for a line of texts, without the cost of formatting.
pub(crate) fn push_parts(bytes: &mut Vec<u8>, parts: &[&str]) {
    let begins = bytes.len();
    bytes.reserve(parts.iter().map(|part| part.len()).sum::<usize>() + 2);
    parts.iter().for_each(|part| bytes.extend_from_slice(part.as_bytes()));
    clean(&mut bytes[begins..]);
    bytes.extend_from_slice(b"\r\n");
}

struct OneLine<'a>(&'a mut Vec<u8>);

impl Write for OneLine<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        push_clean(self.0, text);
        Ok(())
    }
}

/// Writes text whose line ends become spaces.
fn push_clean(bytes: &mut Vec<u8>, text: &str) {
    let begins = bytes.len();
    bytes.extend_from_slice(text.as_bytes());
    clean(&mut bytes[begins..]);
}

/// Replaces line ends and zero bytes by spaces.
fn clean(text: &mut [u8]) {
    // The compiler finds the lowest byte with vector instructions, and nearly no text has a control character.
    if text.iter().copied().fold(u8::MAX, u8::min) <= b'\r' {
        let ends = |byte: &&mut u8| matches!(**byte, b'\r' | b'\n' | 0);
        text.iter_mut().filter(ends).for_each(|byte| *byte = b' ');
    }
}

fn copy_lines(bytes: &mut Vec<u8>, request: &Message, name: Name) {
    for line in request.lines_of(name) {
        bytes.extend_from_slice(line.whole.of(request.bytes()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::MessageLimits;

    const SUBSCRIBE: &str = "SUBSCRIBE sip:bob@lab.test SIP/2.0\r\n\
        v: SIP/2.0/UDP 192.0.2.1;branch=z9hG4bK1;rport\r\n\
        Via:SIP/2.0/TCP 192.0.2.2;branch=z9hG4bK2\r\n\
        Record-Route: <sip:p1;lr>\r\nRecord-Route: <sip:p2;lr>, <sip:p3;lr>\r\n\
        From: \"A\" <sip:alice@lab.test>;tag=a\r\nTO :  sip:bob@lab.test\r\n\
        i: 1@lab\r\nCSeq:   7 SUBSCRIBE\r\nContent-Length: 0\r\n\r\n";

    fn parse(bytes: impl Into<Bytes>) -> Message {
        Message::parse(bytes.into(), &MessageLimits::default()).unwrap()
    }

    #[test]
    fn an_answer_repeats_the_requests_lines_byte_for_byte() {
        let request = parse(SUBSCRIBE);

        let answer = ResponseWriter::new(&request, 200)
            .to_tag("b")
            .copy(Name::RecordRoute)
            .header(Name::Expires, 600)
            .body("text/plain", b"hello")
            .finish();

        let expected = "SIP/2.0 200 OK\r\n\
            v: SIP/2.0/UDP 192.0.2.1;branch=z9hG4bK1;rport\r\n\
            Via:SIP/2.0/TCP 192.0.2.2;branch=z9hG4bK2\r\n\
            From: \"A\" <sip:alice@lab.test>;tag=a\r\nTO :  sip:bob@lab.test;tag=b\r\n\
            i: 1@lab\r\nCSeq:   7 SUBSCRIBE\r\n\
            Record-Route: <sip:p1;lr>\r\nRecord-Route: <sip:p2;lr>, <sip:p3;lr>\r\n\
            Expires: 600\r\nContent-Type: text/plain\r\nContent-Length: 5\r\n\r\nhello";
        assert_eq!(std::str::from_utf8(&answer), Ok(expected));
        assert_eq!(parse(answer).check(), Ok(()));
    }

    #[test]
    fn a_to_that_has_a_tag_keeps_it() {
        let request = parse(SUBSCRIBE.replace("TO :  sip:bob@lab.test", "To: <sip:bob@lab.test>;tag=first"));

        let answer = parse(ResponseWriter::new(&request, 481).to_tag("second").finish());

        assert_eq!(answer.to().unwrap().tag(), Some("first"));
        assert_eq!(answer.status(), Some(481));
    }

    #[test]
    fn an_empty_tag_is_replaced() {
        let request = parse(SUBSCRIBE.replace("TO :  sip:bob@lab.test", "To: <sip:bob@lab.test>;tag="));

        let answer = parse(ResponseWriter::new(&request, 200).to_tag("b").finish());

        assert_eq!(answer.header(Name::To), Some(&b"<sip:bob@lab.test>;tag=b"[..]));
    }

    #[test]
    fn a_line_end_in_a_value_starts_no_header() {
        let request = parse(SUBSCRIBE);

        let answer = ResponseWriter::new(&request, 200).header("Warning", "x\r\nEvil: 1\n\0").finish();

        assert_eq!(parse(answer).extension("Evil"), None);
    }

    #[test]
    fn headers_missing_in_the_request_are_missing_in_the_response() {
        let request = parse("OPTIONS sip:x SIP/2.0\r\nVia: SIP/2.0/UDP h\r\n\r\n");

        let answer = ResponseWriter::new(&request, 400).reason("Missing To").to_tag("b").finish();

        assert_eq!(answer, "SIP/2.0 400 Missing To\r\nVia: SIP/2.0/UDP h\r\nContent-Length: 0\r\n\r\n");
    }

    #[test]
    fn a_request_states_its_length_even_without_a_body() {
        let request =
            RequestWriter::new("OPTIONS", "sip:ping@192.0.2.1").header(Name::MaxForwards, 70).finish();

        let expected = "OPTIONS sip:ping@192.0.2.1 SIP/2.0\r\nMax-Forwards: 70\r\nContent-Length: 0\r\n\r\n";
        assert_eq!(request, expected);
    }
}
