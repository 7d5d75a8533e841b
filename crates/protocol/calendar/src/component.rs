//! Splits a file into components and their properties (RFC 5545 sections 3.1, 3.4 and 3.6).
//!
//! One component is in memory at a time, with only the properties that the caller names. Each line is parsed by itself, so a
//! damaged line does not cost the rest of the file.

use std::borrow::Cow;

use encoding_rs::{Decoder, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::BadCalendar;
use crate::file::{Packed, Part};

/// A component with the properties that are needed, and its sub-components if it is a time zone.
#[derive(Debug, Default)]
pub struct Component {
    /// In upper case.
    pub name: String,
    /// The line of its BEGIN, from 1.
    pub line: usize,
    pub properties: Vec<Property>,
    pub parts: Vec<Component>,
    /// The memory that the component takes, roughly, in bytes.
    pub size: usize,
    pub flaw: Option<Flaw>,
}

#[derive(Debug, PartialEq)]
pub struct Property {
    pub name: &'static str,
    pub value: String,
    parameters: Vec<(&'static str, String)>,
}

/// Why a component is incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    NoEnd,
    TooLarge,
}

/// The components that a calendar consists of. None contains another of them.
const ENTRIES: [&str; 6] = ["VEVENT", "VFREEBUSY", "VTIMEZONE", "VTODO", "VJOURNAL", "VAVAILABILITY"];
const PARAMETERS: [&str; 5] = ["EMAIL", "FBTYPE", "PARTSTAT", "RANGE", "TZID"];
/// Deeper components have nothing that is needed.
const MAX_DEPTH: usize = 4;
/// The limit of [`Component::size`]: about 10,000 attendees, or 100,000 dates.
const MAX_SIZE: usize = 2 << 20;
/// What a property, a parameter or a component takes besides its text, in bytes.
const OVERHEAD: usize = 64;

/// Joins folded lines, and collects them into components.
struct Splitter<'s> {
    names: &'s [&'static str],
    visit: &'s mut dyn FnMut(Component),
    /// The present line without its folds, up to [`MAX_SIZE`]. Lines are folded between any two bytes, also within a letter.
    line: Vec<u8>,
    /// The number of the line at which `line` begins.
    number: usize,
    /// The line feeds and the carriage returns so far.
    ends: (usize, usize),
    is_at_begin: bool,
    open: Vec<Component>,
}

/// Passes each entry and then its VCALENDAR to `visit`, with the properties of these `names`.
pub fn read_components(
    file: &mut Packed<'_>,
    names: &[&'static str],
    visit: &mut dyn FnMut(Component),
) -> Result<(), BadCalendar> {
    let (line, open) = Default::default();
    let mut splitter = Splitter { names, visit, line, number: 1, ends: (0, 0), is_at_begin: true, open };
    let (mut is_first, mut decoder, mut decoded) = (true, None, String::new());
    file.unpack(&mut |part| {
        let Part::Text(bytes) = part else {
            is_first = true;
            return splitter.end_file();
        };
        if std::mem::take(&mut is_first) {
            decoder = utf_16_decoder(bytes);
        }
        let Some(decoder) = &mut decoder else { return splitter.push(bytes) };
        decoded.clear();
        decoded.reserve(decoder.max_utf8_buffer_length(bytes.len()).unwrap_or_default());
        // The whole input fits into the reserved space.
        let _ = decoder.decode_to_string(bytes, &mut decoded, false);
        splitter.push(decoded.as_bytes());
    })
}

impl Component {
    pub fn all(&self, name: &str) -> impl Iterator<Item = &Property> {
        self.properties.iter().filter(move |property| property.name == name)
    }

    pub fn property(&self, name: &str) -> Option<&Property> {
        self.properties.iter().find(|property| property.name == name)
    }

    /// Adds to the size. Returns whether the component is still within its limit.
    fn grow(&mut self, bytes: usize) -> bool {
        self.size = self.size.saturating_add(bytes + OVERHEAD);
        if self.size > MAX_SIZE {
            self.flaw = Some(Flaw::TooLarge);
        }
        self.size <= MAX_SIZE
    }
}

impl Property {
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.iter().find(|(key, _)| *key == name).map(|(_, value)| value.as_str())
    }

    /// Compares the value without regard to case.
    pub fn is(&self, value: &str) -> bool {
        self.value.eq_ignore_ascii_case(value)
    }

    /// Returns the mail address of an attendee or organizer, in lower case.
    pub fn address(&self) -> Option<String> {
        let value = self.parameter("EMAIL").unwrap_or(&self.value).to_lowercase();
        let address = value.trim_prefix("mailto:").trim();
        // RFC 5321 section 4.5.3.1.3.
        (address.contains('@') && address.len() <= 254).then(|| address.to_owned())
    }

    /// Parses what follows the name. The value of a line without a colon is empty.
    fn parse(name: &'static str, mut rest: &str) -> Property {
        let mut property = Property { name, value: String::new(), parameters: Vec::new() };
        while let Some(parameter) = rest.strip_prefix(';') {
            let mut is_quoted = false;
            let end = parameter.bytes().position(|byte| {
                is_quoted ^= byte == b'"';
                !is_quoted && matches!(byte, b';' | b':')
            });
            let (parameter, after) = parameter.split_at(end.unwrap_or(parameter.len()));
            if let Some((key, value)) = parameter.split_once('=')
                && let Some(key) = PARAMETERS.iter().find(|known| known.eq_ignore_ascii_case(key.trim()))
                && property.parameter(key).is_none()
            {
                property.parameters.push((key, unescape(value.trim().trim_matches('"'))));
            }
            rest = after;
        }
        property.value = unescape(rest.strip_prefix(':').unwrap_or_default().trim());
        property
    }
}

impl Splitter<'_> {
    /// A line ends with CR, LF or both. Empty lines, which some programs write between the others, are ignored.
    fn push(&mut self, mut bytes: &[u8]) {
        while let [first, rest @ ..] = bytes {
            if matches!(first, b'\r' | b'\n') {
                *(if *first == b'\n' { &mut self.ends.0 } else { &mut self.ends.1 }) += 1;
                (self.is_at_begin, bytes) = (true, rest);
                continue;
            }
            if std::mem::take(&mut self.is_at_begin) {
                if matches!(first, b' ' | b'\t') {
                    bytes = rest;
                    continue;
                }
                self.end_line();
            }
            let mut length = 0;
            while length < bytes.len() && bytes[length] != b'\r' && bytes[length] != b'\n' {
                length += 1;
            }
            self.line.extend_from_slice(&bytes[..length.min(MAX_SIZE - self.line.len())]);
            bytes = &bytes[length..];
        }
    }

    fn end_file(&mut self) {
        (self.ends, self.is_at_begin) = ((0, 0), true);
        self.end_line();
        self.close(0);
    }

    fn end_line(&mut self) {
        let mut line = std::mem::take(&mut self.line);
        // Files that were joined have a byte-order mark each.
        self.add(line.trim_prefix(b"\xef\xbb\xbf"));
        line.clear();
        self.line = line;
        self.number = 1 + if self.ends.0 > 0 { self.ends.0 } else { self.ends.1 };
    }

    fn add(&mut self, line: &[u8]) {
        let end = line.iter().position(|byte| matches!(byte, b':' | b';'));
        let (name, rest) = line.split_at(end.unwrap_or(line.len()));
        let name = name.trim_ascii();
        let is = |known: &str| known.as_bytes().eq_ignore_ascii_case(name);
        let value = || Property::parse("", &decode(rest)).value.to_ascii_uppercase();
        if is("BEGIN") {
            self.begin(value());
        } else if is("END") {
            self.end(&value());
        } else if let Some(name) = self.names.iter().find(|known| is(known))
            && let Some(component) = self.open.last_mut()
        {
            let property = Property::parse(name, &decode(rest));
            if component.grow(line.len() + OVERHEAD * property.parameters.len()) {
                component.properties.push(property);
            }
        }
    }

    fn begin(&mut self, name: String) {
        // What is open here, has no END.
        if name == "VCALENDAR" {
            self.close(0);
        } else if ENTRIES.contains(&name.as_str()) {
            // Unknown components around an entry are closed too.
            self.close(usize::from(self.open.first().is_some_and(|open| open.name == "VCALENDAR")));
        }
        if self.open.len() < MAX_DEPTH {
            self.open.push(Component { name, line: self.number, ..Component::default() });
        }
    }

    fn end(&mut self, name: &str) {
        let Some(index) = self.open.iter().rposition(|open| open.name == name) else { return };
        self.close(index + 1);
        let Some(component) = self.open.pop() else { return };
        if is_visited(name) {
            (self.visit)(component);
        } else if let Some(parent) = self.open.last_mut().filter(|parent| parent.name == "VTIMEZONE")
            && parent.grow(component.size + name.len() + OVERHEAD)
        {
            parent.parts.push(component);
        }
    }

    /// Ends the open components from this depth on, whose END is missing.
    fn close(&mut self, depth: usize) {
        for component in self.open.drain(depth..).rev().filter(|component| is_visited(&component.name)) {
            (self.visit)(Component { flaw: Some(Flaw::NoEnd), ..component });
        }
    }
}

fn is_visited(name: &str) -> bool {
    name == "VCALENDAR" || ENTRIES.contains(&name)
}

/// Windows programs write UTF-16 with or without a byte-order mark; its second byte is zero, or its first.
fn utf_16_decoder(begin: &[u8]) -> Option<Decoder> {
    let encoding = match (Encoding::for_bom(begin), begin) {
        (Some((marked, _)), _) => marked,
        (None, [_, 0, ..]) => UTF_16LE,
        (None, [0, ..]) => UTF_16BE,
        (None, _) => UTF_8,
    };
    (encoding != UTF_8).then(|| encoding.new_decoder())
}

fn decode(bytes: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => WINDOWS_1252.decode_without_bom_handling(bytes).0,
    }
}

/// RFC 5545 section 3.3.11.
fn unescape(text: &str) -> String {
    let (mut plain, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((before, after)) = rest.split_once('\\') {
        plain.push_str(before);
        let (character, length) = match after.chars().next() {
            Some('n' | 'N') => ('\n', 1),
            Some(escaped @ ('\\' | ',' | ';' | ':')) => (escaped, 1),
            _ => ('\\', 0),
        };
        plain.push(character);
        rest = &after[length..];
    }
    plain + rest
}
