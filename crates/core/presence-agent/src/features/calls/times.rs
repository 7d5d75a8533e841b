//! Adds to a reported call the time at which its state began. The time is part of the proposed document, so `apply` parses nothing.

use presence::format::dialog_info;
use presence::package;
use proto::v1;
use proto::v1::command::Kind;

use crate::context::Context;

/// Returns any other command than the report of a call unchanged.
pub(crate) fn with_call_times(cx: &Context<'_>, mut command: Kind) -> Kind {
    if let Kind::Publish(v1::Publish { presentity, event, document, .. })
    | Kind::SetSource(v1::SetSource { presentity, event, document, .. }) = &mut command
        && *event == package::DIALOG
        && !document.is_empty()
    {
        let mut stored: Vec<&[u8]> = Vec::new();
        if let Some(state) = cx.shard.presentity_of(presentity) {
            stored.extend(state.publications.iter().map(|(_, publication)| &*publication.document));
            stored.extend(state.sources.values().map(|source| &*source.document));
        }
        if let Some(timed) = dialog_info::with_times(document, &stored, cx.shard.calendar_time(cx.now.log)) {
            *document = timed;
        }
    }
    command
}
