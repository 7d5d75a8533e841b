//! The messages of the event socket: header lines, an empty line, and a body of `Content-Length` bytes.

use crate::names::decoded;
use crate::session::Loss;

/// Splits the bytes of a connection into frames. Its memory is limited by [`MAX_LIST`].
#[derive(Debug, Default)]
pub(super) struct Framer {
    /// The incomplete head, or the incomplete body.
    buffer: Vec<u8>,
    body: Option<Body>,
}

#[derive(Debug, PartialEq)]
pub(super) struct Frame {
    pub kind: FrameKind,
    /// The body, or else `Reply-Text`. `None` if the body was skipped because of its size.
    pub text: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum FrameKind {
    Greeting,
    /// The access list of the switch does not have this address.
    Rejection,
    Disconnection,
    Reply,
    Event,
    Other,
}

#[derive(Debug)]
struct Body {
    kind: FrameKind,
    missing: usize,
    is_skipped: bool,
}

/// Every head begins with `Content-Type` or `Content-Length`.
const HEAD_START: &[u8] = b"Content-";
const MAX_HEAD: usize = 4 << 10;
/// An event may have all variables of its channel.
pub(super) const MAX_EVENT: usize = 256 << 10;
/// Enough for about 60,000 registrations in one profile.
pub(super) const MAX_LIST: usize = 32 << 20;

impl Framer {
    /// Consumes `bytes` up to the end of the next frame. Returns `None` when all bytes are consumed.
    pub fn read(&mut self, bytes: &mut &[u8]) -> Result<Option<Frame>, Loss> {
        while self.body.is_none() {
            let Some((&byte, rest)) = bytes.split_first() else { return Ok(None) };
            *bytes = rest;
            if byte == b'\r' || byte == b'\n' && self.buffer.is_empty() {
                continue;
            }
            let is_unexpected = HEAD_START.get(self.buffer.len()).is_some_and(|expected| *expected != byte);
            if is_unexpected || self.buffer.len() >= MAX_HEAD {
                return Err(Loss::NotEventSocket);
            }
            self.buffer.push(byte);
            if self.buffer.ends_with(b"\n\n") {
                self.begin_body()?;
            }
        }
        Ok(self.read_body(bytes))
    }

    fn begin_body(&mut self) -> Result<(), Loss> {
        let head = decoded(&self.buffer);
        let value = |name: &str| head.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        let kind = match value("Content-Type:").unwrap_or_default() {
            "auth/request" => FrameKind::Greeting,
            "text/rude-rejection" => FrameKind::Rejection,
            "text/disconnect-notice" => FrameKind::Disconnection,
            "command/reply" | "api/response" => FrameKind::Reply,
            "text/event-json" => FrameKind::Event,
            _ => FrameKind::Other,
        };
        let missing: usize =
            value("Content-Length:").unwrap_or("0").parse().map_err(|_| Loss::NotEventSocket)?;
        let limit = if kind == FrameKind::Reply { MAX_LIST } else { MAX_EVENT };
        self.buffer = value("Reply-Text:").unwrap_or_default().into();
        self.body = Some(Body { kind, missing, is_skipped: missing > limit });
        Ok(())
    }

    fn read_body(&mut self, bytes: &mut &[u8]) -> Option<Frame> {
        let body = self.body.as_mut()?;
        let (part, rest) = bytes.split_at(body.missing.min(bytes.len()));
        *bytes = rest;
        body.missing -= part.len();
        if !body.is_skipped {
            self.buffer.extend_from_slice(part);
        }
        let body = self.body.take_if(|body| body.missing == 0)?;
        let buffer = std::mem::take(&mut self.buffer);
        Some(Frame { kind: body.kind, text: (!body.is_skipped).then(|| decoded(&buffer)) })
    }
}
