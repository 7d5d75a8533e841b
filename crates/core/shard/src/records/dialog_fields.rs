//! The text fields of a dialog, and their encoding in commands and snapshots: a message, and before level 2 one value
//! per line.

use std::borrow::Cow;

use proto::v1;
use smallvec::SmallVec;

use super::shared_text::SharedValues;
use crate::level::{Capability, Level};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct DialogFields<'a> {
    pub event_id: &'a str,
    pub remote_target: &'a str,
    /// The presentity's URI. "Local" is the presentity's side of the dialog.
    pub local_party: &'a str,
    pub local_tag: &'a str,
    pub remote_party: &'a str,
    pub remote_tag: &'a str,
    pub call_id: &'a str,
    pub presentity: &'a str,
    /// The account of the watcher.
    pub watcher: &'a str,
    pub shared: SharedValues<'a>,
    pub route_set: SmallVec<&'a str, 4>,
    /// The presentities of a list, separated by spaces. From level 2 on.
    pub entries: &'a str,
}

impl<'a> DialogFields<'a> {
    /// Returns the fields of a command or record. Returns `None` if a value contains a line end or NUL, which could
    /// add headers to a NOTIFY.
    pub fn of(subscribe: &'a v1::Subscribe) -> Option<DialogFields<'a>> {
        let Some(values) = &subscribe.values else { return DialogFields::read(&subscribe.dialog) };
        let fields = DialogFields {
            event_id: &values.event_id,
            remote_target: &values.remote_target,
            local_party: &values.local_party,
            local_tag: &values.local_tag,
            remote_party: &values.remote_party,
            remote_tag: &values.remote_tag,
            call_id: &values.call_id,
            presentity: &values.presentity,
            watcher: &values.watcher,
            shared: SharedValues {
                contact: &values.contact,
                event: &values.event,
                content_type: &values.content_type,
                tenant: &values.tenant,
            },
            route_set: values.routes.iter().map(String::as_str).collect(),
            entries: &values.entries,
        };
        let mut texts =
            fields.texts().into_iter().chain(fields.route_set.iter().copied()).chain([fields.entries]);
        (!texts.any(is_broken)).then_some(fields)
    }

    /// Writes the fields into a command or record.
    pub fn write(&self, subscribe: &mut v1::Subscribe, level: Level) {
        if !level.has(Capability::DialogValues) {
            subscribe.dialog = self.lines();
            return;
        }
        let text = |value: &str| one_line(value).into_owned();
        let SharedValues { contact, event, content_type, tenant } = self.shared;
        subscribe.values = Some(v1::DialogValues {
            event_id: text(self.event_id),
            remote_target: text(self.remote_target),
            local_party: text(self.local_party),
            local_tag: text(self.local_tag),
            remote_party: text(self.remote_party),
            remote_tag: text(self.remote_tag),
            call_id: text(self.call_id),
            presentity: text(self.presentity),
            watcher: text(self.watcher),
            contact: text(contact),
            event: text(event),
            content_type: text(content_type),
            tenant: text(tenant),
            routes: self.route_set.iter().map(|route| text(route)).collect(),
            entries: text(self.entries),
        });
    }

    /// Parses the output of `lines`.
    fn read(text: &'a str) -> Option<DialogFields<'a>> {
        // Checking all bytes without an early exit is faster.
        if text.bytes().fold(false, |broken, byte| broken | matches!(byte, b'\r' | b'\0')) {
            return None;
        }
        let mut lines = text.split('\n');
        let mut next = || lines.next().unwrap_or_default();
        let mut fields = DialogFields {
            event_id: next(),
            remote_target: next(),
            local_party: next(),
            local_tag: next(),
            remote_party: next(),
            remote_tag: next(),
            call_id: next(),
            presentity: next(),
            watcher: next(),
            shared: SharedValues { contact: next(), event: next(), content_type: next(), tenant: next() },
            route_set: SmallVec::new(),
            entries: "",
        };
        fields.route_set.extend(lines);
        Some(fields)
    }

    /// Returns the encoding of level 1.
    pub fn lines(&self) -> String {
        let mut text = String::with_capacity(512);
        for value in self.texts().iter().chain(&self.route_set) {
            text.push_str(&one_line(value));
            text.push('\n');
        }
        text.pop();
        text
    }

    /// Returns all values except the routes and entries, in the order of their fields in [`v1::DialogValues`].
    fn texts(&self) -> [&'a str; 13] {
        let SharedValues { contact, event, content_type, tenant } = self.shared;
        [
            self.event_id,
            self.remote_target,
            self.local_party,
            self.local_tag,
            self.remote_party,
            self.remote_tag,
            self.call_id,
            self.presentity,
            self.watcher,
            contact,
            event,
            content_type,
            tenant,
        ]
    }
}

/// Returns whether a value contains a line end or NUL.
fn is_broken(value: &str) -> bool {
    memchr::memchr3(b'\r', b'\n', b'\0', value.as_bytes()).is_some()
}

/// Replaces line ends by spaces.
fn one_line(value: &str) -> Cow<'_, str> {
    if is_broken(value) { Cow::Owned(value.replace(['\r', '\n', '\0'], " ")) } else { Cow::Borrowed(value) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_of_each_level_round_trips() {
        for level in [Level::FIRST, Level::SECOND] {
            for fields in [DialogFields::default(), routed()] {
                let mut command = v1::Subscribe::default();
                fields.write(&mut command, level);

                let read = DialogFields::of(&command).unwrap();
                assert_eq!((read.texts(), &read.route_set[..]), (fields.texts(), &fields.route_set[..]));
                assert_eq!(command.values.is_some(), level == Level::SECOND);
            }
        }
    }

    #[test]
    fn a_value_with_a_line_end_is_refused() {
        let values = v1::DialogValues { routes: vec!["<sip:p;lr>\r\nX: y".into()], ..Default::default() };

        assert_eq!(DialogFields::of(&v1::Subscribe { values: Some(values), ..Default::default() }), None);
    }

    fn routed<'a>() -> DialogFields<'a> {
        DialogFields {
            event_id: "7",
            remote_tag: "theirs",
            shared: SharedValues { event: "presence", tenant: "acme", ..SharedValues::default() },
            route_set: ["<sip:p1;lr>", "<sip:p2;lr>"].into_iter().collect(),
            ..DialogFields::default()
        }
    }

    #[test]
    fn line_ends_within_a_value_become_spaces() {
        let text = DialogFields { event_id: "a\nb\r\nc\0", ..DialogFields::default() }.lines();

        assert_eq!(DialogFields::read(&text).unwrap().event_id, "a b  c ");
    }

    #[test]
    fn text_with_cr_or_nul_is_refused() {
        for text in ["a\r", "\n\n\0"] {
            assert_eq!(DialogFields::read(text), None);
        }
    }
}
