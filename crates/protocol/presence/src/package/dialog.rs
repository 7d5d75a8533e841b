//! The `dialog` event package (RFC 4235), which lights the lamps of colleagues.

use super::{CheckedBody, EventState, PLAIN, Package, Relation};
use crate::compositor::{Composed, View, dialogs};
use crate::format::dialog_info::DialogInfo;
use crate::format::encoding::to_utf8;
use crate::format::pidf::{BadDocument, DocumentLimits};
use crate::time::Timestamp;

pub const PACKAGE: Package = Package {
    name: "dialog",
    content_types: &["application/dialog-info+xml"],
    is_of_status: true,
    // Kamailio publishes the end of a call for 10 s.
    is_brief: true,
    check,
    view,
    compose,
    ..PLAIN
};

fn check<'b>(body: &'b [u8], charset: Option<&str>) -> Result<CheckedBody<'b>, BadDocument> {
    let document = to_utf8(body, charset)?;
    let info = DialogInfo::parse(&document, &DocumentLimits::default())?;
    // Kamailio publishes a call twice within a few milliseconds, and forgets the first publication.
    let subject = info.subject();
    Ok(CheckedBody { document, subject, ..CheckedBody::default() })
}

/// Colleagues may pick up a ringing call. Users always see who they talk to.
fn view(watcher: Relation, _: Timestamp) -> View {
    match watcher {
        Relation::Own => View::Colleague { sees_remote: true },
        Relation::Colleague { sees_remote } => View::Colleague { sees_remote },
        Relation::Other => View::Watcher,
    }
}

fn compose(view: View, event_state: &EventState<'_>) -> Composed {
    dialogs::compose(
        view,
        event_state.entity,
        &event_state.of("dialog"),
        &event_state.of("presence"),
        event_state.is_lit,
    )
}
