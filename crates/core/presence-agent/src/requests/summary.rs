//! Summaries of documents for the history.
//!
//! A summary is made once, when the command is proposed, because builds may interpret documents differently and all
//! replicas must store the same.

use bytes::Bytes;
use presence::document_summary::{DocumentSummary, summarize};
use presence::format::pidf::Basic;
use presence::status::Status;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;

/// The longest note in bytes and the most activities. The rest is cut off.
const NOTE: usize = 256;
const ACTIVITIES: usize = 8;

/// Adds to a command how long the history keeps the change, and the summary of an API source. (The summary of a
/// publication is made when its body is checked.)
pub(crate) fn with_history(mut command: Kind, keep: u32) -> Kind {
    match &mut command {
        Kind::Publish(publish) => publish.keep = keep,
        Kind::SetSource(source) => {
            source.keep = keep;
            // The history has changes of the status only.
            if !source.document.is_empty() && source.event.is_empty() {
                source.summary = encode(&summarize(&source.document));
            }
        }
        _ => {}
    }
    command
}

/// Returns the summary as a command carries it.
pub(crate) fn encode(summary: &DocumentSummary) -> Bytes {
    let record = v1::StatusSummary {
        status: summary.status.map(Status::name).unwrap_or_default().to_owned(),
        open: summary.basic.map(|basic| basic == Basic::Open),
        activities: summary.activities.iter().take(ACTIVITIES).cloned().collect(),
        note: summary.note.as_deref().map_or("", |note| &note[..note.floor_char_boundary(NOTE)]).to_owned(),
    };
    record.encode_to_vec().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(command: Kind) -> v1::StatusSummary {
        match with_history(command, 60) {
            Kind::SetSource(source) => v1::StatusSummary::decode(source.summary).unwrap(),
            other => panic!("not a source: {other:?}"),
        }
    }

    #[test]
    fn the_summary_of_a_source_has_the_status_and_what_it_shows() {
        let document = Status::document(Some(Status::Away), "sip:alice@lab.test", Some("Lunch"), &[]);
        let source = v1::SetSource { document: document.into(), ..v1::SetSource::default() };

        let summary = kept(Kind::SetSource(source));

        assert_eq!((&*summary.status, summary.open, &*summary.note), ("away", Some(true), "Lunch"));
        assert_eq!(summary.activities, ["away"]);
    }

    #[test]
    fn a_removal_has_an_empty_summary() {
        assert_eq!(kept(Kind::SetSource(v1::SetSource::default())), v1::StatusSummary::default());
    }

    #[test]
    fn notes_are_cut_at_a_character_boundary_and_activities_at_their_limit() {
        let summary = |note: String| DocumentSummary {
            note: Some(note),
            activities: vec!["away".into(); 9],
            ..DocumentSummary::default()
        };
        let kept = |note| v1::StatusSummary::decode(encode(&summary(note))).unwrap();

        assert_eq!((kept("ä".repeat(200)).note.len(), kept("ä".repeat(200)).activities.len()), (256, 8));
        assert_eq!(kept(format!("x{}", "ä".repeat(200))).note.len(), 255);
        assert_eq!(kept("short".into()).note, "short");
    }
}
