//! The `message-summary` event package (RFC 3842): lights the lamp of a phone that has voicemail.

use std::borrow::Cow;

use bytes::Bytes;

use super::{Checked, Facts, PLAIN, Package};
use crate::compositor::{Composed, View};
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

fn check<'b>(body: &'b [u8], _: Option<&str>) -> Result<Checked<'b>, BadDocument> {
    MessageSummary::parse(body)?;
    Ok(Checked { document: Cow::Borrowed(body), ..Checked::default() })
}

/// The mailbox has one state, so the newest document counts. Phones need a body even if nothing was published.
fn compose(_: View, facts: &Facts<'_>) -> Composed {
    let published = facts.of("message-summary");
    let newest = published.iter().max_by_key(|one| (one.newest, one.scope));
    Composed::of(match newest {
        Some(newest) => Bytes::copy_from_slice(newest.document),
        None => MessageSummary::default().document().into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compositor::Contribution;

    #[test]
    fn the_newest_document_counts_and_a_mailbox_without_one_is_empty() {
        let of = |newest, document| {
            let contribution = Contribution { newest, document, ..Contribution::default() };
            ("message-summary", contribution)
        };
        let composed = |contributions: &[_]| {
            let facts = Facts { contributions: contributions.to_vec(), ..Facts::default() };
            compose(View::Watcher, &facts).document
        };

        assert_eq!(composed(&[]), "Messages-Waiting: no\r\n");
        let (old, new): (&[u8], &[u8]) = (b"Messages-Waiting: yes\r\n", b"Messages-Waiting: no\r\n");
        assert_eq!(composed(&[of(2, new), of(1, old)]), new);
    }
}
