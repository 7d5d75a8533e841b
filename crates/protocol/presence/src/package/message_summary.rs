//! The `message-summary` event package (RFC 3842): lights the lamp of a phone that has voicemail.

use std::borrow::Cow;

use bytes::Bytes;

use super::{CheckedBody, EventState, PLAIN, Package};
use crate::compositor::{Composed, Contribution, SourceOrigin, View};
use crate::format::message_summary::MessageSummary;
use crate::format::pidf::BadDocument;

pub const PACKAGE: Package = Package {
    name: "message-summary",
    content_types: &["application/simple-message-summary"],
    is_private: true,
    check,
    compose,
    ..PLAIN
};

fn check<'b>(body: &'b [u8], _: Option<&str>) -> Result<CheckedBody<'b>, BadDocument> {
    MessageSummary::parse(body)?;
    Ok(CheckedBody { document: Cow::Borrowed(body), ..CheckedBody::default() })
}

/// The mailbox has one state, so the newest document counts. A PBX reports a mailbox for each extension of the user; of those the
/// fullest counts. Phones need a body even if nothing was published.
fn compose(_: View, event_state: &EventState<'_>) -> Composed {
    let published = event_state.of("message-summary");
    let is_of_pbx = |one: &&Contribution<'_>| SourceOrigin::of_source(one.scope) == SourceOrigin::Pbx;
    let fullness = |one: &&Contribution<'_>| {
        MessageSummary::parse(one.document).ok().map(|summary| (summary.is_waiting, summary.voice))
    };
    let newest = published.iter().max_by_key(|one| (one.newest, one.scope));
    let newest = newest
        .filter(is_of_pbx)
        .and_then(|_| published.iter().filter(is_of_pbx).max_by_key(fullness))
        .or(newest);
    Composed::of(match newest {
        Some(newest) => Bytes::copy_from_slice(newest.document),
        None => MessageSummary::default().document().into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_mailbox_of_another_extension_does_not_turn_the_lamp_off() {
        let full: &[u8] = b"Messages-Waiting: yes\r\nVoice-Message: 3/0\r\n";
        let of = |scope, newest, document| {
            ("message-summary", Contribution { scope, newest, document, ..Contribution::default() })
        };
        let contributions =
            vec![of("vedette-pbx:101", 1, full), of("vedette-pbx:102", 2, b"Messages-Waiting: no\r\n")];

        assert_eq!(
            compose(View::Watcher, &EventState { contributions, ..EventState::default() }).document,
            full
        );
    }

    #[test]
    fn the_newest_document_counts_and_a_mailbox_without_one_is_empty() {
        let of = |newest, document| {
            let contribution = Contribution { newest, document, ..Contribution::default() };
            ("message-summary", contribution)
        };
        let composed = |contributions: &[_]| {
            let event_state = EventState { contributions: contributions.to_vec(), ..EventState::default() };
            compose(View::Watcher, &event_state).document
        };

        assert_eq!(composed(&[]), "Messages-Waiting: no\r\n");
        let (old, new): (&[u8], &[u8]) = (b"Messages-Waiting: yes\r\n", b"Messages-Waiting: no\r\n");
        assert_eq!(composed(&[of(2, new), of(1, old)]), new);
    }
}
