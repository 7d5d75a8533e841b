//! A person's own choice of a status beside do not disturb at the PBX. Of the two, the later one counts where the control link may write.

use presence::compositor::SourceOrigin;
use presence::document_summary::summarize;
use presence::package;
use presence::position::Position;
use presence::status::Status;

use crate::shard::Presentity;

/// A source of presence with a status.
pub(crate) struct StatedStatus<'a> {
    pub source: &'a str,
    pub status: Status,
    pub at: Position,
}

/// Returns the status that the person has chosen last, by any door.
pub(crate) fn last_choice(presentity: &Presentity) -> Option<StatedStatus<'_>> {
    stated(presentity, SourceOrigin::Person).max_by_key(|choice| choice.at)
}

/// Returns when the PBX has reported do not disturb; `None` if the PBX reports another status.
pub(crate) fn do_not_disturb_at_pbx(presentity: &Presentity) -> Option<Position> {
    let reports =
        stated(presentity, SourceOrigin::Pbx).filter(|report| report.status == Status::DoNotDisturb);
    reports.map(|report| report.at).max()
}

fn stated(presentity: &Presentity, origin: SourceOrigin) -> impl Iterator<Item = StatedStatus<'_>> {
    let sources = presentity.sources.iter().filter(move |(name, source)| {
        SourceOrigin::of_source(name) == origin && ["", package::PRESENCE].contains(&&*source.event)
    });
    sources.filter_map(|(name, source)| {
        Some(StatedStatus {
            source: name,
            status: summarize(&source.document).status?,
            at: source.documented_at,
        })
    })
}
