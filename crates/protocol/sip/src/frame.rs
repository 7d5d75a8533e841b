//! Splits a byte stream into messages (RFC 3261 §18.3, RFC 5626 §3.5.1).
//!
//! Content-Length gives the end of a message; without it there is no body. A message that is too large or whose length is
//! invalid, and a head that exceeds its limits, are still returned, cut after the head, so that they can be answered
//! (`Message::check` returns the fault). The next call then returns an error, because the start of the next message is
//! unknown, and the caller closes the connection.

use std::fmt;

use bytes::{Buf, Bytes, BytesMut};

use crate::fault::NotSip;
use crate::line_ends::{ContentLength, LineEnds};
use crate::message::Message;
use crate::partial_head::PartialHead;
use crate::wire::{self, Head, MessageLimits, Scanned};

#[derive(Debug, PartialEq, Eq)]
pub enum Frame {
    Message(Framed),
    /// A double CRLF between messages, to be answered with a single one.
    KeepAlive,
}

/// One message. Small, because it is moved several times on its way to its receiver.
pub struct Framed(Content);

enum Content {
    /// The framer has scanned the head to find the end of the message.
    Scanned(Message),
    Unscanned(Bytes),
}

/// Buffers the next message: at most the size limit of a message, plus one `push`.
pub struct StreamFramer {
    buffer: BytesMut,
    limits: MessageLimits,
    /// The end of the head is not before this offset.
    searched: usize,
    /// The minimum length of the next message, from its Content-Length.
    awaited: usize,
    /// The beginning of the buffer held messages that were returned.
    advanced: bool,
    head: PartialHead,
    state: State,
}

#[derive(Clone, Copy)]
enum State {
    Open,
    /// The last message was returned; the next call returns this error.
    Failing(NotSip),
    Failed,
}

impl StreamFramer {
    pub fn new(limits: MessageLimits) -> StreamFramer {
        let limits = MessageLimits { message: limits.message.min(wire::LONGEST), ..limits };
        let (searched, awaited, advanced) = (0, 0, false);
        let (buffer, head, state) = (BytesMut::new(), PartialHead::default(), State::Open);
        StreamFramer { buffer, limits, searched, awaited, advanced, head, state }
    }

    /// Appends received bytes. Call `next` until it returns `None` before the next push.
    pub fn push(&mut self, bytes: &[u8]) {
        if matches!(self.state, State::Open) {
            self.buffer.extend_from_slice(bytes);
        }
    }

    /// Returns the bytes of memory that an incomplete message takes. Call it after `next` has returned `None`; it frees the
    /// memory of returned messages.
    pub fn partial_bytes(&mut self) -> usize {
        if self.advanced {
            self.buffer = BytesMut::from(self.buffer.as_ref());
            self.advanced = false;
        }
        match self.buffer.first() {
            None | Some(b'\r' | b'\n') => 0,
            Some(_) => self.buffer.capacity(),
        }
    }

    /// Returns the next complete message or keep-alive. After an error it returns nothing more.
    #[allow(clippy::should_implement_trait)] // Not an iterator: after `None` more may follow.
    pub fn next(&mut self) -> Option<Result<Frame, NotSip>> {
        if let State::Failing(error) = self.state {
            self.state = State::Failed;
            return Some(Err(error));
        }
        if self.take_keep_alive()? {
            return Some(Ok(Frame::KeepAlive));
        }
        if self.buffer.len() < self.awaited {
            return None;
        }
        let head = self.whole_head();
        let head_end = match &head {
            Some(head) => Some(head.body_at),
            None => self.head_end(),
        };
        let Some(head_end) = head_end.filter(|end| *end <= self.limits.message) else {
            let full = self.buffer.len() >= self.limits.message;
            let lost = full || self.head.exceeds(&self.buffer, &self.limits);
            return lost.then(|| Ok(self.take_last(self.limits.message, NotSip::TooLarge)));
        };
        let length = match &head {
            Some(head) => head.content_length(&self.buffer),
            None => ContentLength::of_head(&self.buffer[..head_end]),
        };
        let room = self.limits.message - head_end;
        let frame = match length {
            ContentLength::Bad => self.take_last(head_end, NotSip::Unframed),
            ContentLength::Bytes(length) if length > room => self.take_last(head_end, NotSip::TooLarge),
            ContentLength::Bytes(length) if self.buffer.len() < head_end + length => {
                self.awaited = head_end + length;
                return None;
            }
            ContentLength::Bytes(length) => self.take(head_end + length, head),
            // Another element may read a length from the invalid part of the head, or from a header that is ignored here.
            ContentLength::Absent if head.is_none() && self.is_ambiguous(head_end) => {
                self.take_last(head_end, NotSip::Unframed)
            }
            ContentLength::Absent => self.take(head_end, head),
        };
        Some(Ok(frame))
    }

    /// Drops line ends between messages. Returns `None` while more bytes are needed to tell whether they are a keep-alive.
    fn take_keep_alive(&mut self) -> Option<bool> {
        loop {
            let skipped = match self.buffer.as_ref() {
                [b'\r', b'\n', b'\r', b'\n', ..] => {
                    self.advance(4);
                    return Some(true);
                }
                [] | [b'\r'] | [b'\r', b'\n'] | [b'\r', b'\n', b'\r'] => return None,
                [b'\r' | b'\n', ..] => 1,
                _ => return Some(false),
            };
            self.advance(skipped);
        }
    }

    /// Returns `None` if the head is incomplete, or if it is unusual or invalid, so that the whole message must be scanned.
    fn whole_head(&mut self) -> Option<Head> {
        // A head that arrives in small pieces is not parsed again for each of them, but only searched for its end.
        let end = if self.searched == 0 { self.buffer.len() } else { self.head_end()? };
        let head = Head::read(&self.buffer[..end], &self.limits).ok()??;
        (head.fault.is_none() && head.ignored == 0).then_some(head)
    }

    fn head_end(&mut self) -> Option<usize> {
        let found = LineEnds::of(&self.buffer)?.head_end(&self.buffer, self.searched);
        // The last bytes are searched again, because they may be the first part of the end; or the end itself, whose body is
        // incomplete.
        self.searched = found.unwrap_or(self.buffer.len()).saturating_sub(4);
        found
    }

    fn is_ambiguous(&self, head_end: usize) -> bool {
        let head = Bytes::copy_from_slice(&self.buffer[..head_end]);
        let scanned = wire::scan(head, &self.limits);
        scanned.is_ok_and(|scanned| scanned.head.fault.is_some() || scanned.head.ignored > 0)
    }

    fn take_last(&mut self, length: usize, error: NotSip) -> Frame {
        let frame = self.take(length, None);
        self.state = State::Failing(error);
        self.buffer = BytesMut::new();
        frame
    }

    /// Copied out, because a message may be kept for long and would hold the whole buffer.
    fn take(&mut self, length: usize, head: Option<Head>) -> Frame {
        let bytes = Bytes::copy_from_slice(&self.buffer[..length.min(self.buffer.len())]);
        self.advance(bytes.len());
        (self.searched, self.awaited, self.head) = (0, 0, PartialHead::default());
        let content = match head {
            Some(head) => Content::Scanned(Message::of(Scanned { bytes, head })),
            None => Content::Unscanned(bytes),
        };
        Frame::Message(Framed(content))
    }

    fn advance(&mut self, length: usize) {
        self.buffer.advance(length);
        self.advanced = true;
    }
}

impl Framed {
    /// Reads it as [`Message::parse`] does, by the limits of the framer or by these.
    pub fn parse(self, limits: &MessageLimits) -> Result<Message, NotSip> {
        match self.0 {
            Content::Scanned(message) => Ok(message),
            Content::Unscanned(bytes) => Message::parse(bytes, limits),
        }
    }

    pub fn bytes(&self) -> &Bytes {
        match &self.0 {
            Content::Scanned(message) => message.bytes(),
            Content::Unscanned(bytes) => bytes,
        }
    }
}

/// A message by itself: a datagram, or one of a WebSocket.
impl From<Bytes> for Framed {
    fn from(bytes: Bytes) -> Framed {
        Framed(Content::Unscanned(bytes))
    }
}

impl PartialEq for Framed {
    fn eq(&self, other: &Framed) -> bool {
        self.bytes() == other.bytes()
    }
}

impl Eq for Framed {}

/// Prints the length only: the content may be confidential.
impl fmt::Debug for Framed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Framed({} bytes)", self.bytes().len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::Fault;

    const LIMITS: MessageLimits = MessageLimits { message: 200, start_line: 100, headers: 16, header: 100 };

    fn frames(chunks: &[&[u8]]) -> Vec<Result<Frame, NotSip>> {
        let mut framer = StreamFramer::new(LIMITS);
        let mut frames = Vec::new();
        for chunk in chunks {
            framer.push(chunk);
            frames.extend(std::iter::from_fn(|| framer.next()));
        }
        frames
    }

    fn message(text: &str) -> Result<Frame, NotSip> {
        Ok(Frame::Message(Bytes::copy_from_slice(text.as_bytes()).into()))
    }

    #[test]
    fn a_stream_gives_the_same_frames_wherever_it_is_split() {
        let first = "PUBLISH sip:a SIP/2.0\r\nSubject: x\r\n folded\r\nl :\r\n 4\r\n\r\n\r\n\r\n";
        let second = "SIP/2.0 200 OK\r\nContent-Length: 0\r\n\r\n";
        let third = "OPTIONS sip:a SIP/2.0\nContent-Length: 2\n\nhi";
        let stream = format!("\r\n{first}\r\n\r\n{second}\r\n{third}\r\n\r\n{second}");
        let expected = [
            message(first),
            Ok(Frame::KeepAlive),
            message(second),
            message(third),
            Ok(Frame::KeepAlive),
            message(second),
        ];

        for split in 0..stream.len() {
            let (left, right) = stream.as_bytes().split_at(split);
            assert_eq!(frames(&[left, right]), expected, "split at {split}");
        }
        let single_bytes: Vec<&[u8]> = stream.as_bytes().chunks(1).collect();
        assert_eq!(frames(&single_bytes), expected);
    }

    #[test]
    fn a_single_crlf_between_messages_is_no_ping() {
        let options = "OPTIONS sip:a SIP/2.0\r\n\r\n";

        assert_eq!(frames(&[b"\r\n", options.as_bytes(), b"\r\n"]), [message(options)]);
        assert_eq!(frames(&[b"\r", b"\n\r\n"]), [Ok(Frame::KeepAlive)]);
    }

    #[test]
    fn only_the_incomplete_message_takes_memory() {
        let mut framer = StreamFramer::new(LIMITS);
        let mut buffered_after = |bytes: &[u8]| {
            framer.push(bytes);
            while framer.next().is_some() {}
            framer.partial_bytes()
        };
        let whole = "OPTIONS sip:a SIP/2.0\r\nContent-Length: 100\r\n\r\n".to_owned() + &"x".repeat(100);

        assert!((whole.len() - 1..200).contains(&buffered_after(&whole.as_bytes()[..whole.len() - 1])));
        assert!((1..20).contains(&buffered_after(b"xO")), "the rest only");
        assert_eq!(buffered_after(b"PTIONS sip:a SIP/2.0\r\n\r\n"), 0);
        assert_eq!(buffered_after(b"\r\n\r"), 0);
    }

    #[test]
    fn a_body_too_large_is_answered_413_and_ends_the_stream() {
        let head = "PUBLISH sip:a SIP/2.0\r\nVia: SIP/2.0/TCP h\r\nContent-Length: 190\r\n\r\n";

        let frames = frames(&[head.as_bytes(), b"body", b"OPTIONS sip:b SIP/2.0\r\n\r\n"]);

        assert_eq!(frames, [message(head), Err(NotSip::TooLarge)]);
        assert_eq!(fault_of(&frames[0]).status, 413);
    }

    #[test]
    fn no_limit_allows_messages_beyond_32_bit_offsets() {
        let mut framer = StreamFramer::new(MessageLimits { message: usize::MAX, ..LIMITS });
        let head = format!("PUBLISH sip:a SIP/2.0\r\nContent-Length: {}\r\n\r\n", wire::LONGEST);

        framer.push(head.as_bytes());

        assert_eq!(framer.next(), Some(message(&head)));
        assert_eq!(framer.next(), Some(Err(NotSip::TooLarge)));
    }

    #[test]
    fn a_head_without_end_is_answered_400_and_ends_the_stream() {
        let head = format!("PUBLISH sip:a SIP/2.0\r\nVia: SIP/2.0/TCP h\r\nX: {}", "x".repeat(500));

        let frames = frames(&[head.as_bytes()]);

        assert_eq!(frames[1..], [Err(NotSip::TooLarge)]);
        assert_eq!(fault_of(&frames[0]), Fault::bad("Head Not Terminated"));
    }

    #[test]
    fn a_head_that_grows_beyond_its_limits_ends_the_stream_before_its_end_has_come() {
        let head = "PUBLISH sip:a SIP/2.0\r\nVia: SIP/2.0/TCP h\r\n";
        let long = format!("X: {}", "x".repeat(100));
        for more in [&long[..], &"X: y\r\n".repeat(16)] {
            let bytes = [head, more].concat();
            assert_eq!(frames(&[bytes.as_bytes()]), [message(&bytes), Err(NotSip::TooLarge)]);
        }
    }

    #[test]
    fn a_head_whose_length_others_may_read_differently_ends_the_stream() {
        let odd = ["X: a\nContent-Length: 4", "Content Length: 4", "Content-Length\x0c: 4"];
        for line in odd {
            let head = format!("OPTIONS sip:a SIP/2.0\r\n{line}\r\n\r\n");
            let frames = frames(&[head.as_bytes(), b"BYE sip:a SIP/2.0\r\n\r\n"]);
            assert_eq!(frames, [message(&head), Err(NotSip::Unframed)], "{line:?}");
        }
    }

    #[test]
    fn behind_a_header_that_is_ignored_the_stream_goes_on_if_there_is_a_length() {
        let options = "OPTIONS sip:a SIP/2.0\r\nPhone Id: 4\r\nContent-Length: 0\r\n\r\n";

        let frames = frames(&[options.as_bytes(), options.as_bytes()]);

        assert_eq!(frames, [message(options), message(options)]);
    }

    #[test]
    fn a_length_that_is_no_number_is_answered_400_and_ends_the_stream() {
        for length in ["-1", "4\r\nContent-Length: 5", "4, 4", ""] {
            let head =
                format!("PUBLISH sip:a SIP/2.0\r\nVia: SIP/2.0/TCP h\r\nContent-Length: {length}\r\n\r\n");

            let frames = frames(&[head.as_bytes(), b"body"]);

            assert_eq!(frames, [message(&head), Err(NotSip::Unframed)]);
            assert_eq!(fault_of(&frames[0]), Fault::bad("Bad Content-Length"));
        }
    }

    fn fault_of(frame: &Result<Frame, NotSip>) -> Fault {
        let Ok(Frame::Message(framed)) = frame else { panic!("no message") };
        let message = Message::parse(framed.bytes().clone(), &LIMITS).unwrap();
        assert!(message.answerable());
        message.check().unwrap_err()
    }
}
