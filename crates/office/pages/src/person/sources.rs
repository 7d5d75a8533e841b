//! The sources of a person's status and their history, as "My status" shows them.

use presence::compositor::SourceOrigin;
use presence::position::Position;
use presence::status::Status;
use proto::v1;

use crate::language::t;
use crate::tile::own_words;
use crate::view::{self, Moment, NOTE_SOURCE, source_label, span, status_label};

pub struct Device {
    pub name: String,
    pub says: String,
    pub note: String,
    /// The time left; empty if the source stays until it is removed.
    pub expires: String,
}

pub struct Past {
    pub at: Moment,
    pub source: String,
    pub says: String,
    pub note: String,
}

/// Returns the latest choice of the person, also one by a feature code.
pub fn chosen(sources: &[v1::Source]) -> Option<&v1::Source> {
    let choices =
        sources.iter().filter(|source| SourceOrigin::of_source(&source.source) == SourceOrigin::Person);
    choices
        .filter(|source| source.source != NOTE_SOURCE)
        .max_by_key(|source| Position::parse(&source.position))
}

/// Returns the note as it was typed: sources return it behind the name of the status.
pub fn own_note(status: Status, note: &str) -> String {
    own_words(status, note).unwrap_or_default().to_owned()
}

/// Returns whether a source is a phone, or a PBX that reaches a phone.
pub fn shows_phone(source: &v1::Source) -> bool {
    // A PBX reports dialogs and a mailbox also for an extension without a phone.
    let is_presence = matches!(&*source.event, "" | "presence");
    let is_offline = source.basic == "closed" || Status::parse(&source.status) == Some(Status::Unreachable);
    source.source.starts_with("phone ")
        || SourceOrigin::of_source(&source.source) == SourceOrigin::Pbx && is_presence && !is_offline
}

pub fn is_quiet(source: &v1::Source) -> bool {
    Status::parse(&source.status) == Some(Status::DoNotDisturb)
}

/// Returns whether the PBX reports do not disturb, and so refuses the calls.
pub fn is_quiet_at_pbx(sources: &[v1::Source]) -> bool {
    let mut of_pbx =
        sources.iter().filter(|source| SourceOrigin::of_source(&source.source) == SourceOrigin::Pbx);
    of_pbx.any(is_quiet)
}

/// Leaves out the calls. A PBX has a source for each link and event package, and is shown once, with its newest status.
pub fn devices(sources: &[v1::Source]) -> Vec<Device> {
    let is_pbx = |source: &&v1::Source| SourceOrigin::of_source(&source.source) == SourceOrigin::Pbx;
    let of_pbx = sources.iter().filter(is_pbx);
    let pbx = of_pbx.max_by_key(|source| (!source.status.is_empty(), Position::parse(&source.position)));
    let others = sources.iter().filter(|source| !is_pbx(source) && !view::is_observed_call(&source.source));
    others.chain(pbx).map(device).collect()
}

fn device(source: &v1::Source) -> Device {
    let status = status_label(&source.status, &source.basic);
    let says = match (status.as_str(), &*source.event) {
        ("", "dialog") => t("me-no-call").to_string(),
        ("", _) => t("me-no-status").to_string(),
        _ => status,
    };
    let shown = Status::parse(&source.status).map(|status| own_note(status, &source.note));
    Device {
        name: source_label(&source.source),
        says,
        note: shown.unwrap_or_else(|| source.note.clone()),
        expires: if source.expires == 0 { String::new() } else { span(source.expires.into()) },
    }
}

pub fn past(change: v1::Change) -> Past {
    let status = status_label(&change.status, &change.basic);
    let says = match &*change.what {
        "removed" => t("me-status-removed").to_string(),
        "expired" => t("me-status-expired").to_string(),
        _ if status.is_empty() => t("me-status-changed").to_string(),
        _ => status,
    };
    let note = Status::parse(&change.status).map(|status| own_note(status, &change.note));
    Past {
        at: Moment::of(change.at),
        source: source_label(&change.source),
        says,
        note: note.unwrap_or(change.note),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_is_no_device_and_a_pbx_is_one_device() {
        let sources = [("call:1", ""), ("vedette-pbx:a", "ringing"), ("vedette-pbx:b", "")];
        let sources = sources.map(|(source, status)| v1::Source {
            source: source.into(),
            status: status.into(),
            ..Default::default()
        });

        let states = Vec::from_iter(devices(&sources).into_iter().map(|device| device.says));

        assert_eq!(states, [view::label(Status::Ringing)]);
    }

    #[test]
    fn a_note_returns_as_it_was_typed() {
        for (status, stored, typed) in [
            (Status::DoNotDisturb, "Do not disturb: till 3", "till 3"),
            (Status::Custom, "In the lab", "In the lab"),
            (Status::Custom, "", ""),
            (Status::Available, "Available", ""),
        ] {
            assert_eq!(own_note(status, stored), typed);
        }
    }
}
