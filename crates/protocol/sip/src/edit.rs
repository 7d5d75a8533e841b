//! The changes of a proxy: a few lines change, every other byte is copied (RFC 3261 §16.6, §16.7, §16.11).
//!
//! The changes are collected and applied in one pass by `finish`. A pushed line is inserted before the first line of
//! its name, so the last pushed value is the topmost. Two changes are always made: extra spaces in the start line are
//! removed (RFC 4475 §3.1.2.9), and a message without Content-Length gets one, because the next hop may be a stream.
//! The message should have passed `check`; others do not cause a panic.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;

use crate::digits::push_decimal;
use crate::header::{Name, Via};
use crate::header_lines::{Line, Names};
use crate::message::Message;
use crate::wire::StartLine;
use crate::write::{push_line, push_parts};
use crate::{host, lex, status};

pub struct Edit<'a> {
    message: &'a Message,
    request_uri: Option<String>,
    status: Option<u16>,
    /// The lines to insert, in their order.
    vias: Vec<u8>,
    record_routes: Vec<u8>,
    /// The numbers of topmost values to remove.
    popped_vias: usize,
    popped_routes: usize,
    source: Option<SocketAddr>,
    max_forwards: Option<u8>,
    stripped: Names,
    inserted: Vec<u8>,
    appended: Vec<u8>,
}

/// The edited message under construction: parts of the old one and new text.
struct Splice<'a> {
    old: &'a [u8],
    /// The old message is processed up to here.
    at: usize,
    new: Vec<u8>,
}

impl<'a> Edit<'a> {
    #[inline]
    pub fn new(message: &'a Message) -> Edit<'a> {
        Edit {
            message,
            request_uri: None,
            status: None,
            vias: Vec::new(),
            record_routes: Vec::new(),
            popped_vias: 0,
            popped_routes: 0,
            source: None,
            max_forwards: None,
            stripped: Names::default(),
            inserted: Vec::new(),
            appended: Vec::new(),
        }
    }

    pub fn request_uri(mut self, uri: &str) -> Self {
        self.request_uri = Some(uri.to_string());
        self
    }

    /// Sets the status of a response, with its usual reason phrase.
    pub fn status(mut self, status: u16) -> Self {
        self.status = Some(status);
        self
    }

    /// Pushes a Via whose value is the concatenation of `parts`.
    #[inline]
    pub fn push_via(mut self, parts: &[&str]) -> Self {
        push_above(&mut self.vias, Name::Via, parts);
        self
    }

    /// Removes the topmost Via of the received message, also from a comma list. Once per call.
    #[inline]
    pub fn pop_via(mut self) -> Self {
        self.popped_vias += 1;
        self
    }

    /// Writes the source address into the topmost Via of the received message: `received` unless sent-by is the same,
    /// and `rport` if requested (RFC 3261 §18.2.1, RFC 3581 §4). Existing values of both are replaced.
    #[inline]
    pub fn note_source(mut self, source: SocketAddr) -> Self {
        self.source = Some(source);
        self
    }

    /// Removes the `count` topmost Route values.
    #[inline]
    pub fn pop_routes(mut self, count: usize) -> Self {
        self.popped_routes += count;
        self
    }

    #[inline]
    pub fn push_record_route(mut self, value: &str) -> Self {
        push_above(&mut self.record_routes, Name::RecordRoute, &[value]);
        self
    }

    /// Replaces the value, or adds the header.
    #[inline]
    pub fn max_forwards(mut self, hops: u8) -> Self {
        self.max_forwards = Some(hops);
        self
    }

    /// Removes all lines of this name from the received message.
    pub fn strip(mut self, name: Name) -> Self {
        self.stripped.insert(name);
        self
    }

    /// Inserts a line below the Vias, but above any Path.
    pub fn insert(mut self, name: impl AsRef<str>, value: impl AsRef<str>) -> Self {
        push_parts(&mut self.inserted, &[name.as_ref(), ": ", value.as_ref()]);
        self
    }

    /// Adds a line at the end of the head.
    pub fn append(mut self, name: impl AsRef<str>, value: impl AsRef<str>) -> Self {
        push_parts(&mut self.appended, &[name.as_ref(), ": ", value.as_ref()]);
        self
    }

    pub fn finish(mut self) -> Bytes {
        let message = self.message;
        let head = &message.scanned().head;
        let mut copy = Splice::of(message.bytes(), self.added());
        self.write_start_line(&mut copy);
        let below_vias =
            head.lines.iter().rposition(|line| line.name == Name::Via).map_or(0, |last| last + 1);
        let touched = self.touched();
        let mut end = head.headers_at;
        for (at, line) in head.lines.iter().enumerate() {
            // Removes an invalid line between the two.
            if line.whole.start as usize != end {
                copy.keep_until(end);
                copy.leave_out_until(line.whole.start as usize);
            }
            if at == below_vias {
                copy.keep_until(end);
                self.write_missing(&mut copy.new);
            }
            if touched.holds(line.name) {
                self.write_line(line, &mut copy);
            }
            end = line.whole.end as usize;
        }
        copy.keep_until(end);
        if below_vias == head.lines.len() {
            self.write_missing(&mut copy.new);
        }
        let mut new = copy.new;
        new.extend_from_slice(&self.appended);
        if message.header(Name::ContentLength).is_none() {
            push_line(&mut new, format_args!("Content-Length: {}", message.bytes().len() - head.body_at));
        }
        new.extend_from_slice(b"\r\n");
        new.extend_from_slice(&message.bytes()[head.body_at..]);
        Bytes::from(new)
    }

    /// Returns the names that `write_line` and `write_pushed` handle. Lines of other names are copied.
    fn touched(&self) -> Names {
        let mut touched = self.stripped;
        for name in [Name::Via, Name::Route, Name::RecordRoute, Name::Path, Name::MaxForwards] {
            touched.insert(name);
        }
        touched
    }

    /// Returns the maximum growth of the message.
    fn added(&self) -> usize {
        let lines = [&self.vias, &self.record_routes, &self.inserted, &self.appended];
        let uri = self.request_uri.as_ref().map_or(0, String::len);
        lines.iter().map(|lines| lines.len()).sum::<usize>() + uri + SMALL_THINGS
    }

    fn write_start_line(&self, copy: &mut Splice) {
        let head = &self.message.scanned().head;
        let StartLine::Request { text, uri, .. } = &head.start else {
            if let Some(status) = self.status {
                push_line(&mut copy.new, format_args!("SIP/2.0 {status} {}", status::reason(status)));
                copy.leave_out_until(head.headers_at);
            }
            return;
        };
        copy.put(text.of(copy.old));
        copy.put(b" ");
        match &self.request_uri {
            // White space would end the URI and allow header injection.
            Some(uri) => copy.new.extend(uri.bytes().filter(|byte| !byte.is_ascii_whitespace())),
            None => copy.put(uri.of(copy.old)),
        }
        copy.put(b" SIP/2.0\r\n");
        copy.leave_out_until(head.headers_at);
    }

    /// Writes lines whose header the message does not have, so that their position is not given by it.
    fn write_missing(&mut self, new: &mut Vec<u8>) {
        for lines in [&mut self.vias, &mut self.record_routes, &mut self.inserted] {
            new.append(lines);
        }
        if let (Some(hops), None) = (self.max_forwards, self.message.header(Name::MaxForwards)) {
            push_line(new, format_args!("Max-Forwards: {hops}"));
        }
    }

    fn write_line(&mut self, line: &Line, copy: &mut Splice<'a>) {
        self.write_pushed(line, copy);
        if self.stripped.holds(line.name) {
            return copy.leave_out(line);
        }
        match line.name {
            Name::Via if self.popped_vias > 0 || self.source.is_some() => {
                let Some(rest) = pop(line.value.of(copy.old), &mut self.popped_vias) else {
                    return copy.leave_out(line);
                };
                // An empty line contains no Via, so the topmost one follows.
                let topmost = lex::list(rest).next().is_some();
                copy.replace(line, |new| match self.source.take_if(|_| topmost) {
                    Some(source) => push_with_source(new, rest, source),
                    None => new.extend_from_slice(rest),
                });
            }
            Name::Route if self.popped_routes > 0 => {
                match pop(line.value.of(copy.old), &mut self.popped_routes) {
                    Some(rest) => copy.replace(line, |new| new.extend_from_slice(rest)),
                    None => copy.leave_out(line),
                }
            }
            Name::MaxForwards => {
                if let Some(hops) = self.max_forwards {
                    copy.replace(line, |new| push_decimal(new, hops.into()));
                }
            }
            _ => {}
        }
    }

    /// Writes pushed lines before the first line of their name. Without such a line `write_missing` writes them.
    fn write_pushed(&mut self, line: &Line, copy: &mut Splice) {
        let pushed = match line.name {
            Name::Via => &mut self.vias,
            Name::RecordRoute => &mut self.record_routes,
            // A Path that the sender has written above its Via would otherwise pass for the inserted Path.
            Name::Path => &mut self.inserted,
            _ => return,
        };
        if !pushed.is_empty() {
            copy.keep_until(line.whole.start as usize);
            copy.new.append(pushed);
        }
    }
}

/// The maximum bytes of the source in a Via, of Max-Forwards and of Content-Length together.
const SMALL_THINGS: usize = 128;

/// The capacity for pushing a Via or two Record-Routes.
const TYPICAL_PUSHED: usize = 256;

/// Adds a line above `lines`; its value is the concatenation of `parts`.
fn push_above(lines: &mut Vec<u8>, name: Name, parts: &[&str]) {
    let below = lines.len();
    if below == 0 {
        lines.reserve(TYPICAL_PUSHED);
    }
    lines.extend_from_slice(name.canonical().as_bytes());
    lines.extend_from_slice(b": ");
    push_parts(lines, parts);
    // Move the earlier lines behind the new one.
    lines.extend_from_within(..below);
    lines.drain(..below);
}

impl<'a> Splice<'a> {
    fn of(old: &'a [u8], added: usize) -> Splice<'a> {
        Splice { old, at: 0, new: Vec::with_capacity(old.len() + added) }
    }

    fn put(&mut self, bytes: &[u8]) {
        self.new.extend_from_slice(bytes);
    }

    fn keep_until(&mut self, end: usize) {
        if self.at < end {
            self.new.extend_from_slice(&self.old[self.at..end]);
            self.at = end;
        }
    }

    fn leave_out_until(&mut self, end: usize) {
        self.at = self.at.max(end);
    }

    fn leave_out(&mut self, line: &Line) {
        self.keep_until(line.whole.start as usize);
        self.leave_out_until(line.whole.end as usize);
    }

    /// Copies a line with the value that `write` writes.
    fn replace(&mut self, line: &Line, write: impl FnOnce(&mut Vec<u8>)) {
        self.keep_until(line.value.start as usize);
        write(&mut self.new);
        self.leave_out_until(line.value.end as usize);
    }
}

/// Returns the list without its first `count` elements, `None` if it is empty then. Subtracts the removed ones from
/// `count`.
fn pop<'a>(list: &'a [u8], count: &mut usize) -> Option<&'a [u8]> {
    let mut rest = list;
    while *count > 0 {
        let comma = lex::comma(rest);
        if !lex::trim(&rest[..comma.unwrap_or(rest.len())]).is_empty() {
            *count -= 1;
        }
        rest = lex::trim(&rest[comma? + 1..]);
    }
    (rest.is_empty() == list.is_empty()).then_some(rest)
}

/// Writes a Via list with the source address in its first element.
fn push_with_source(new: &mut Vec<u8>, list: &[u8], source: SocketAddr) {
    let empty = list.iter().take_while(|byte| b", \t".contains(byte)).count();
    let list = &list[empty..];
    let (first, behind) = list.split_at(lex::comma(list).unwrap_or(list.len()));
    let (sent_by, params) = first.split_at(lex::find_any(first, *b";").unwrap_or(first.len()));
    let Ok(params) = std::str::from_utf8(params) else { return new.extend_from_slice(list) };
    new.extend_from_slice(sent_by.trim_ascii_end());
    let address = source.ip().to_canonical();
    let mut asks_for_port = false;
    for piece in lex::split_text(params, b';').map(str::trim).filter(|piece| !piece.is_empty()) {
        let name = lex::cut(piece, b'=').map_or(piece, |(name, _)| name).trim_end();
        if name.eq_ignore_ascii_case("rport") {
            asks_for_port = true;
            new.extend_from_slice(b";rport=");
            push_decimal(new, source.port().into());
        } else if !name.eq_ignore_ascii_case("received") {
            new.push(b';');
            new.extend_from_slice(piece.as_bytes());
        }
    }
    let via = Via::parse(sent_by);
    let host = via.and_then(|via| host::literal(via.host)).map(|host| host.to_canonical());
    // A phone behind NAT gets responses only at the port that the NAT has opened.
    let is_behind_nat = via.is_some_and(|via| via.transport.eq_ignore_ascii_case("UDP"))
        && host.is_some_and(|host| host != address);
    if is_behind_nat && !asks_for_port {
        asks_for_port = true;
        new.extend_from_slice(b";rport=");
        push_decimal(new, source.port().into());
    }
    if asks_for_port || host != Some(address) {
        new.extend_from_slice(b";received=");
        push_address(new, address);
    }
    new.extend_from_slice(behind);
}

fn push_address(new: &mut Vec<u8>, address: IpAddr) {
    let IpAddr::V4(address) = address else {
        return new.extend_from_slice(address.to_string().as_bytes());
    };
    for (at, octet) in address.octets().into_iter().enumerate() {
        if at > 0 {
            new.push(b'.');
        }
        push_decimal(new, octet.into());
    }
}

#[cfg(test)]
mod tests;
