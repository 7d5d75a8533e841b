//! Splits a file into components and their properties (RFC 5545 sections 3.1, 3.4 and 3.6).
//!
//! A damaged line must not cost the rest of the file, so each line is parsed by itself, and only those of the properties that
//! say when an event takes place. The library's parser of whole files ends at the first damaged line, and recurses into
//! nested components without a limit.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::passed_over::PassedOver;

/// The components that a calendar consists of. None contains another of them.
const ENTRIES: [&str; 5] = ["VEVENT", "VFREEBUSY", "VTIMEZONE", "VTODO", "VJOURNAL"];

const PROPERTIES: [&str; 21] = [
    "ATTENDEE",
    "CLASS",
    "DTEND",
    "DTSTART",
    "DURATION",
    "EXDATE",
    "FREEBUSY",
    "ORGANIZER",
    "RDATE",
    "RECURRENCE-ID",
    "RRULE",
    "STATUS",
    "SUMMARY",
    "TRANSP",
    "TZID",
    "TZOFFSETFROM",
    "TZOFFSETTO",
    "UID",
    "X-MICROSOFT-CDO-BUSYSTATUS",
    "X-MICROSOFT-CDO-INTENDEDSTATUS",
    "X-NEXTCLOUD-OUT-OF-OFFICE",
];

/// Properties of the calendar itself.
const CALENDAR_PROPERTIES: [&str; 2] = ["X-WR-CALNAME", "X-WR-TIMEZONE"];

/// Deeper components have nothing that is needed.
const DEEPEST: usize = 4;

/// A component with the properties that are needed, and its sub-components if it is a time zone.
#[derive(Debug, Default)]
pub struct Component {
    /// In upper case.
    pub name: String,
    /// The line of its BEGIN, from 1.
    pub line: usize,
    pub properties: Vec<Property>,
    pub parts: Vec<Component>,
}

#[derive(Debug)]
pub struct Property {
    pub name: &'static str,
    pub value: String,
    parameters: Vec<(String, String)>,
}

/// The components of all calendars in a file.
#[derive(Debug, Default)]
pub struct Components {
    pub entries: Vec<Component>,
    /// X-WR-CALNAME and X-WR-TIMEZONE.
    pub properties: Vec<Property>,
    /// Whether the file has a calendar at all.
    pub is_calendar: bool,
    open: Vec<Component>,
}

impl Component {
    pub fn all(&self, name: &str) -> impl Iterator<Item = &Property> {
        self.properties.iter().filter(move |property| property.name == name)
    }

    pub fn property(&self, name: &str) -> Option<&Property> {
        self.all(name).next()
    }
}

impl Property {
    pub fn parameter(&self, name: &str) -> Option<&str> {
        let found = self.parameters.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// Compares the value without regard to case.
    pub fn is(&self, value: &str) -> bool {
        self.value.eq_ignore_ascii_case(value)
    }

    /// Returns the mail address of an attendee or organizer, in lower case.
    pub fn address(&self) -> Option<String> {
        let value = self.parameter("EMAIL").unwrap_or(&self.value).to_lowercase();
        let address = value.strip_prefix("mailto:").unwrap_or(&value).trim();
        address.contains('@').then(|| address.to_owned())
    }

    fn parse(text: &str, names: &[&'static str]) -> Option<Property> {
        let name = text.split([':', ';']).next()?.trim();
        let name = names.iter().find(|known| known.eq_ignore_ascii_case(name))?;
        let parsed = icalendar::parser::Property::try_from(text).ok()?;
        let parameters = parsed.params.iter().filter_map(|parameter| {
            let value = parameter.val.as_ref()?.as_str().trim();
            Some((parameter.key.as_str().to_owned(), value.to_owned()))
        });
        Some(Property {
            name,
            value: parsed.val.as_str().trim().to_owned(),
            parameters: parameters.collect(),
        })
    }
}

impl Components {
    pub fn read(bytes: &[u8], passed_over: &mut PassedOver) -> Components {
        let bytes = to_utf8(bytes);
        let mut components = Components::default();
        // Lines are folded between any two bytes, also within a letter, so they are decoded after that is undone.
        let (mut unfolded, mut begin) = (Vec::new(), 1);
        for (index, line) in bytes.split(|byte| *byte == b'\n').enumerate() {
            // A file that was converted twice has several carriage returns. A space may belong to a folded text.
            let end = line.iter().rposition(|byte| *byte != b'\r').map_or(0, |last| last + 1);
            match &line[..end] {
                // Some programs write empty lines between the others.
                [] => {}
                [b' ' | b'\t', rest @ ..] => unfolded.extend_from_slice(rest),
                line => {
                    components.add(&unfolded, begin, passed_over);
                    (unfolded, begin) = (line.to_vec(), index + 1);
                }
            }
        }
        components.add(&unfolded, begin, passed_over);
        components.close(0, passed_over);
        components
    }

    fn add(&mut self, line: &[u8], number: usize, passed_over: &mut PassedOver) {
        let text = match std::str::from_utf8(line) {
            Ok(text) => Cow::Borrowed(text),
            Err(_) => WINDOWS_1252.decode_without_bom_handling(line).0,
        };
        let (name, value) = text.split_once(':').unwrap_or((&text, ""));
        if name.eq_ignore_ascii_case("BEGIN") {
            self.begin(value.trim().to_ascii_uppercase(), number, passed_over);
        } else if name.eq_ignore_ascii_case("END") {
            self.end(&value.trim().to_ascii_uppercase(), passed_over);
        } else if let Some(component) = self.open.last_mut() {
            let is_calendar = component.name == "VCALENDAR";
            let names = if is_calendar { CALENDAR_PROPERTIES.as_slice() } else { PROPERTIES.as_slice() };
            let properties = if is_calendar { &mut self.properties } else { &mut component.properties };
            properties.extend(Property::parse(&text, names));
        }
    }

    fn begin(&mut self, name: String, line: usize, passed_over: &mut PassedOver) {
        self.is_calendar |= name == "VCALENDAR";
        // What is open here, has no END.
        if name == "VCALENDAR" {
            self.close(0, passed_over);
        } else if ENTRIES.contains(&name.as_str()) {
            let before = self.open.iter().position(|open| ENTRIES.contains(&open.name.as_str()));
            self.close(before.unwrap_or(self.open.len()), passed_over);
        }
        if self.open.len() < DEEPEST {
            self.open.push(Component { name, line, ..Component::default() });
        }
    }

    fn end(&mut self, name: &str, passed_over: &mut PassedOver) {
        let Some(index) = self.open.iter().rposition(|open| open.name == name) else { return };
        self.close(index + 1, passed_over);
        let Some(component) = self.open.pop() else { return };
        if ENTRIES.contains(&name) {
            self.entries.push(component);
        } else if let Some(parent) = self.open.last_mut().filter(|parent| parent.name == "VTIMEZONE") {
            parent.parts.push(component);
        }
    }

    /// Drops the open components from this depth on, whose END is missing.
    fn close(&mut self, depth: usize, passed_over: &mut PassedOver) {
        for component in self.open.drain(depth..) {
            if ENTRIES.contains(&component.name.as_str()) {
                let name = component.name;
                let reason = format_args!("this {name} is passed over, because its END:{name} is missing");
                passed_over.add(component.line, reason);
            }
        }
    }
}

/// Windows programs write UTF-16 with or without a byte-order mark; its second byte is zero, or its first.
fn to_utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    let (encoding, mark) = match (Encoding::for_bom(bytes), bytes) {
        (Some(marked), _) => marked,
        (None, [_, 0, ..]) => (UTF_16LE, 0),
        (None, [0, ..]) => (UTF_16BE, 0),
        (None, _) => (UTF_8, 0),
    };
    match encoding == UTF_8 {
        true => Cow::Borrowed(&bytes[mark..]),
        false => {
            let (text, _) = encoding.decode_without_bom_handling(&bytes[mark..]);
            Cow::Owned(text.into_owned().into_bytes())
        }
    }
}
