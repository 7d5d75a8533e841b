//! The scanner: splits one datagram or one framed message into lines in one pass.
//!
//! It parses only the structure: the ends of lines, head and body, and the header names. The result refers to the
//! received bytes. They are copied once, only if a header is folded or lines end with a bare LF, so that all other
//! code handles one form.
//!
//! Input that two elements could split into different messages is rejected (`line_ends`). An error does not stop the scan,
//! because the response is built from the valid rest; the first error is stored for `Message::check`. The values of headers
//! are not checked here.

use bytes::{Buf, Bytes};
use memchr::memchr2;

use crate::fault::{Fault, NotSip};
use crate::header::Name;
use crate::header_lines::{Line, Lines, Span};
use crate::lex;
use crate::line_ends::{ContentLength, LineEnds, unfold};
use crate::method::Method;

/// The size limits of a message. Beyond `message` bytes it is cut and answered with 413; beyond the others it is
/// parsed up to the limit and answered with 400 (414 for the start line).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageLimits {
    pub message: usize,
    pub start_line: usize,
    /// Header lines, after unfolding.
    pub headers: usize,
    /// Bytes of one header line, after unfolding.
    pub header: usize,
}

impl Default for MessageLimits {
    fn default() -> MessageLimits {
        MessageLimits { message: 65_535, start_line: 8 * 1024, headers: 128, header: 8 * 1024 }
    }
}

/// A scanned message, with the positions of its parts.
pub(crate) struct Scanned {
    pub bytes: Bytes,
    pub head: Head,
}

/// The result of the pass over the head.
pub(crate) struct Head {
    pub start: StartLine,
    pub lines: Lines,
    /// The positions after the CRLF of the start line, and after the empty line.
    pub headers_at: usize,
    pub body_at: usize,
    /// The first error.
    pub fault: Option<Fault>,
    /// The number of headers that were ignored because of an invalid name.
    pub ignored: usize,
}

pub(crate) enum StartLine {
    Request { method: Method, text: Span, uri: Span },
    Response { status: u16 },
}

/// The largest message for offsets of 32 bits, with room for the growth by unfolding.
pub(crate) const LONGEST: usize = 1 << 30;

pub(crate) fn scan(mut bytes: Bytes, limits: &MessageLimits) -> Result<Scanned, NotSip> {
    let line_ends = bytes.iter().take_while(|byte| matches!(byte, b'\r' | b'\n')).count();
    if line_ends == bytes.len() {
        return Err(NotSip::Empty);
    }
    bytes.advance(line_ends);
    let longest = limits.message.min(LONGEST);
    let is_cut = bytes.len() > longest;
    bytes.truncate(longest);
    let mut head = match Head::read(&bytes, limits)? {
        Some(head) => head,
        None => {
            let ends = LineEnds::of(&bytes).ok_or(NotSip::NoStartLine)?;
            let head_end = ends.head_end(&bytes, 0);
            let (plain, body_at) = unfold(ends, &bytes, head_end.unwrap_or(bytes.len()));
            bytes = plain;
            Head::read_unfolded(&bytes[..body_at], limits, head_end.is_some())?
        }
    };
    if is_cut {
        head.fault = Some(Fault { status: 413, reason: "Message Too Large" });
    }
    let body_end = head.body_end(&bytes, limits);
    bytes.truncate(body_end);
    Ok(Scanned { bytes, head })
}

impl Head {
    /// Scans bytes that begin with a start line and may continue after the head. Returns `None` if a header is folded
    /// or lines end with a bare LF, so that they need `unfold` first.
    pub fn read(bytes: &[u8], limits: &MessageLimits) -> Result<Option<Head>, NotSip> {
        let mut reader = Reader { bytes, limits, at: 0, fault: None, ignored: 0 };
        let is_lf = |bytes: &[u8]| LineEnds::of(bytes) == Some(LineEnds::Lf);
        let Some(line) = reader.next_line() else {
            return if is_lf(bytes) { Ok(None) } else { Err(NotSip::NoStartLine) };
        };
        if line.has_lone_ends && is_lf(bytes) {
            return Ok(None);
        }
        let (start, headers_at) = (reader.start_line(&line)?, reader.at);
        let mut lines = Lines::new();
        while let Some(line) = reader.next_line() {
            match line.text.first() {
                Some(b' ' | b'\t') => return Ok(None),
                Some(_) => reader.take(&line, &mut lines),
                None => {
                    let Reader { at: body_at, fault, ignored, .. } = reader;
                    return Ok(Some(Head { start, lines, headers_at, body_at, fault, ignored }));
                }
            }
        }
        // An incomplete last line was cut off in transit, and a part of a header is not used.
        let (fault, ignored) = (Some(NOT_TERMINATED), reader.ignored);
        Ok(Some(Head { start, lines, headers_at, body_at: bytes.len(), fault, ignored }))
    }

    /// Scans the head that `unfold` has returned.
    fn read_unfolded(bytes: &[u8], limits: &MessageLimits, is_terminated: bool) -> Result<Head, NotSip> {
        let fault = if is_terminated { None } else { Some(NOT_TERMINATED) };
        let mut reader = Reader { bytes, limits, at: 0, fault, ignored: 0 };
        let line = reader.next_line().ok_or(NotSip::NoStartLine)?;
        let (start, headers_at) = (reader.start_line(&line)?, reader.at);
        let mut lines = Lines::new();
        while let Some(line) = reader.next_line().filter(|line| !line.text.is_empty()) {
            reader.take(&line, &mut lines);
        }
        let Reader { fault, ignored, .. } = reader;
        Ok(Head { start, lines, headers_at, body_at: bytes.len(), fault, ignored })
    }

    pub fn content_length(&self, bytes: &[u8]) -> ContentLength {
        ContentLength::of(self.lines.of(Name::ContentLength).map(|line| line.value.of(bytes)))
    }

    /// Returns the end of the message. Bytes after its Content-Length do not belong to it (RFC 3261 §18.3).
    fn body_end(&mut self, bytes: &[u8], limits: &MessageLimits) -> usize {
        let fault = match self.content_length(bytes) {
            ContentLength::Absent => return bytes.len(),
            ContentLength::Bytes(length) if length <= bytes.len() - self.body_at => {
                return self.body_at + length;
            }
            ContentLength::Bytes(length) if length > limits.message.saturating_sub(self.body_at) => {
                Fault { status: 413, reason: "Request Entity Too Large" }
            }
            ContentLength::Bytes(_) => Fault::bad("Body Shorter Than Content-Length"),
            ContentLength::Bad => Fault::bad("Bad Content-Length"),
        };
        note(&mut self.fault, fault);
        bytes.len()
    }
}

const NOT_TERMINATED: Fault = Fault::bad("Head Not Terminated");

/// Reads the head line by line and records the first error. The code for each line is inlined, because a call would
/// take as long as its work.
struct Reader<'a> {
    bytes: &'a [u8],
    limits: &'a MessageLimits,
    /// The position of the next line.
    at: usize,
    fault: Option<Fault>,
    ignored: usize,
}

/// A line without its CRLF, with its position.
struct RawLine<'a> {
    text: &'a [u8],
    start: usize,
    has_lone_ends: bool,
}

impl<'a> Reader<'a> {
    /// `None` if the line is incomplete.
    #[inline(always)]
    fn next_line(&mut self) -> Option<RawLine<'a>> {
        let (start, mut has_lone_ends, mut from) = (self.at, false, self.at);
        loop {
            let end = from + memchr2(b'\r', b'\n', &self.bytes[from..])?;
            if self.bytes[end] == b'\r' && self.bytes.get(end + 1) == Some(&b'\n') {
                self.at = end + 2;
                return Some(RawLine { text: &self.bytes[start..end], start, has_lone_ends });
            }
            (has_lone_ends, from) = (true, end + 1);
        }
    }

    fn start_line(&mut self, line: &RawLine) -> Result<StartLine, NotSip> {
        let start = match line.text.get(..4) {
            // Half of all messages begin like this.
            _ if line.text.starts_with(b"SIP/2.0 200 ") => StartLine::Response { status: 200 },
            Some(version) if version.eq_ignore_ascii_case(b"SIP/") => status_line(line.text, &mut self.fault),
            _ => request_line(line.text, &mut self.fault)?,
        };
        if line.text.len() > self.limits.start_line {
            self.note(Fault { status: 414, reason: "Request-URI Too Long" });
        }
        self.note_lone_ends(line);
        Ok(start)
    }

    #[inline(always)]
    fn take(&mut self, line: &RawLine, lines: &mut Lines) {
        if lines.len() + self.ignored >= self.limits.headers {
            return self.note(Fault::bad("Too Many Headers"));
        }
        if line.text.len() > self.limits.header {
            self.note(Fault::bad("Header Too Long"));
        }
        self.note_lone_ends(line);
        match header(line, self.at) {
            Some(line) => lines.push(line),
            None if is_misnamed(line.text) => self.ignored += 1,
            None => self.note(Fault::bad("Bad Header Line")),
        }
    }

    fn note_lone_ends(&mut self, line: &RawLine) {
        if line.has_lone_ends {
            self.note(Fault::bad("Lone CR Or LF"));
        }
    }

    fn note(&mut self, found: Fault) {
        note(&mut self.fault, found);
    }
}

/// The header in a line that ends before `next`.
#[inline(always)]
fn header(line: &RawLine, next: usize) -> Option<Line> {
    let RawLine { text, start, .. } = *line;
    let (name, name_end, colon) = match Name::canonical_before_colon(text) {
        Some((name, colon)) => (name, colon, colon),
        None => any_name(text)?,
    };
    let value = trimmed(text, colon + 1, text.len());
    Some(Line {
        name,
        whole: Span::new(start, next),
        name_end: (start + name_end) as u32,
        value: Span::new(start + value.start as usize, start + value.end as usize),
    })
}

/// Returns the name of a header in any spelling, the end of the name, and the position of the colon.
fn any_name(line: &[u8]) -> Option<(Name, usize, usize)> {
    let colon = lex::find_any(line, *b":")?;
    let mut text = &line[..colon];
    while let [before @ .., b' ' | b'\t'] = text {
        text = before;
    }
    let name = Name::parse(text);
    (name != Name::Other || lex::is_token(text)).then_some((name, text.len(), colon))
}

/// Returns whether a line is a header whose name is not a token, for example with a space in it. It is ignored (RFC
/// 3261 §8.2.2), and `Edit` does not forward it. A line that begins with white space is not a header: it may continue
/// the start line.
fn is_misnamed(line: &[u8]) -> bool {
    !matches!(line.first(), Some(b' ' | b'\t')) && lex::find_any(line, *b":").is_some()
}

fn status_line(line: &[u8], fault: &mut Option<Fault>) -> StartLine {
    let mut words = line.splitn(3, |byte| *byte == b' ');
    let version = words.next().unwrap_or_default();
    let code = words.next().unwrap_or_default();
    note_version(version, fault);
    let status = match (code.len(), lex::clamped_number(code)) {
        (3, Some(status @ 100..=699)) => status as u16,
        _ => {
            note(fault, Fault::bad("Bad Status Code"));
            0
        }
    };
    StartLine::Response { status }
}

/// Several spaces between the parts, or one at the end, may be ignored (RFC 4475 §3.1.2.9, §3.1.2.10). White space in
/// the Request-URI is an error of the URI.
fn request_line(line: &[u8], fault: &mut Option<Fault>) -> Result<StartLine, NotSip> {
    let line = &line[..line.trim_ascii_end().len()];
    let method_end = lex::find_any(line, *b" ").ok_or(NotSip::NoStartLine)?;
    let version_at = line.iter().rposition(|byte| *byte == b' ').ok_or(NotSip::NoStartLine)? + 1;
    let (method, version) = (&line[..method_end], &line[version_at..]);
    if !version.get(..4).is_some_and(|name| name.eq_ignore_ascii_case(b"SIP/")) {
        return Err(NotSip::NoStartLine);
    }
    note_version(version, fault);
    if !lex::is_token(method) {
        note(fault, Fault::bad("Bad Method"));
    }
    Ok(StartLine::Request {
        method: Method::of_bytes(method),
        text: Span::new(0, method_end),
        uri: trimmed(line, method_end, version_at),
    })
}

/// Returns the span from `start` to `end` without white space at both ends.
fn trimmed(text: &[u8], start: usize, end: usize) -> Span {
    let behind = lex::trim_start(&text[start..end]);
    let value = end - behind.len();
    Span::new(value, value + lex::trim_end(behind).len())
}

fn note_version(version: &[u8], fault: &mut Option<Fault>) {
    if !version.eq_ignore_ascii_case(b"SIP/2.0") {
        note(fault, Fault { status: 505, reason: "Version Not Supported" });
    }
}

fn note(fault: &mut Option<Fault>, found: Fault) {
    fault.get_or_insert(found);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scanned(text: &str) -> Scanned {
        scan(Bytes::copy_from_slice(text.as_bytes()), &MessageLimits::default()).unwrap()
    }

    fn values(scanned: &Scanned) -> Vec<&str> {
        let text = |line: &Line| std::str::from_utf8(line.value.of(&scanned.bytes)).unwrap();
        scanned.head.lines.iter().map(text).collect()
    }

    #[test]
    fn a_plain_message_is_not_copied() {
        let bytes = Bytes::from_static(b"\r\n\r\nOPTIONS sip:a SIP/2.0\r\nTo: x\r\n\r\nbody");

        let scanned = scan(bytes.clone(), &MessageLimits::default()).unwrap();

        assert_eq!(scanned.bytes.as_ptr(), bytes[4..].as_ptr());
        assert_eq!(&scanned.bytes[scanned.head.body_at..], b"body");
    }

    #[test]
    fn a_folded_header_becomes_one_line() {
        let scanned =
            scanned("OPTIONS sip:a SIP/2.0\r\nSubject :\r\n \t one\r\n\ttwo \r\n \r\nTo:x\r\n\r\nbody");

        assert_eq!(values(&scanned), ["one two", "x"]);
        assert_eq!(&scanned.bytes[scanned.head.body_at..], b"body");
        assert_eq!(scanned.head.fault, None);
    }

    #[test]
    fn a_start_line_is_never_continued() {
        let scanned = scanned("OPTIONS sip:a SIP/2.0\r\n Via: x\r\nTo: y\r\n\r\n");

        assert_eq!(scanned.head.fault, Some(Fault::bad("Bad Header Line")));
        assert_eq!(values(&scanned), ["y"]);
    }

    #[test]
    fn a_header_whose_name_is_no_token_is_ignored_and_counts_towards_the_limit() {
        let misnamed = "X Phone Id: 7\r\n: x\r\nContent-Length\x0c: 9\r\n";
        let text = format!("OPTIONS sip:a SIP/2.0\r\n{misnamed}To: x\r\n\r\nbody");

        let ignored = scanned(&text);
        let limits = MessageLimits { headers: 3, ..MessageLimits::default() };
        let too_many = scan(text.clone().into(), &limits).unwrap();

        assert_eq!((values(&ignored), ignored.head.fault), (vec!["x"], None));
        assert_eq!(&ignored.bytes[ignored.head.body_at..], b"body");
        assert_eq!(too_many.head.fault, Some(Fault::bad("Too Many Headers")));
    }

    #[test]
    fn bytes_behind_the_content_length_are_discarded_and_none_are_made_up() {
        let surplus = scanned("OPTIONS sip:a SIP/2.0\r\nl: 2\r\n\r\nbody");
        let missing = scanned("OPTIONS sip:a SIP/2.0\r\nl: 5\r\n\r\nbody");

        assert_eq!(&surplus.bytes[surplus.head.body_at..], b"bo");
        assert_eq!(missing.head.fault, Some(Fault::bad("Body Shorter Than Content-Length")));
    }

    #[test]
    fn a_header_cut_off_in_the_middle_is_not_read() {
        let scanned = scanned("OPTIONS sip:a SIP/2.0\r\nTo: x\r\nFrom: sip:ali");

        assert_eq!(values(&scanned), ["x"]);
        assert_eq!(scanned.head.fault, Some(Fault::bad("Head Not Terminated")));
    }

    #[test]
    fn the_first_flaw_is_the_one_that_is_kept() {
        let scanned = scanned("OPTIONS sip:a SIP/3.0\r\nno colon\r\nContent-Length: x\r\n\r\n");

        assert_eq!(scanned.head.fault.map(|fault| fault.status), Some(505));
    }

    #[test]
    fn other_protocols_are_not_sip() {
        for text in ["GET / HTTP/1.1\r\n\r\n", "hello\r\n\r\n", "OPTIONS sip:a SIP/2.0", "\0\0\0\0"] {
            let refused = scan(Bytes::copy_from_slice(text.as_bytes()), &MessageLimits::default()).err();
            assert_eq!(refused, Some(NotSip::NoStartLine), "{text:?}");
        }
    }
}
