//! Conversion between parts of the history and the messages in which managers exchange them.

use history::{AppliedRange, ChangeKind, Gap, Query, SourceChange};
use metrics::counter;
use proto::v1;
use tls::LogLimit;
use tracing::warn;

use crate::metrics::ROUTER_DROPPED;

pub fn gap(gap: v1::RecordGap) -> Gap {
    let v1::RecordGap { group, after, upto, day } = gap;
    Gap { group, after, upto, day }
}

pub fn encode_gap(gap: Gap) -> v1::RecordGap {
    let Gap { group, after, upto, day } = gap;
    v1::RecordGap { group, after, upto, day }
}

/// Returns changes for another manager.
pub fn fill_piece(changes: Vec<SourceChange>) -> v1::FillPiece {
    let change = |change: SourceChange| {
        let (kind, summary) = match change.kind {
            ChangeKind::Published(summary) => (v1::ActionKind::Set, summary.into_vec()),
            ChangeKind::Removed => (v1::ActionKind::Removed, Vec::new()),
            ChangeKind::Expired => (v1::ActionKind::Expired, Vec::new()),
        };
        let action =
            v1::ActionRecord { source: change.source.into(), kind: kind.into(), summary: summary.into() };
        let presentity = change.presentity.into();
        let at = change.at;
        let position = change.position;
        v1::RecordedChange { presentity, at, position, action: Some(action) }
    };
    v1::FillPiece { changes: changes.into_iter().map(change).collect(), missing: Vec::new() }
}

/// Returns the changes of another manager that belong to this gap.
pub fn filled_changes(piece: v1::FillPiece, gap: Gap) -> Vec<SourceChange> {
    let change = |change: v1::RecordedChange| {
        let action = required(change.action, "action")?;
        let kind = match required(v1::ActionKind::try_from(action.kind).ok(), "kind")? {
            v1::ActionKind::Set => ChangeKind::Published((&*action.summary).into()),
            v1::ActionKind::Removed => ChangeKind::Removed,
            v1::ActionKind::Expired => ChangeKind::Expired,
        };
        let presentity = change.presentity.into();
        let source = action.source.into();
        Some(SourceChange {
            presentity,
            at: change.at,
            group: gap.group,
            position: change.position,
            source,
            kind,
        })
    };
    let query = Query::of_gap(gap);
    piece.changes.into_iter().filter_map(change).filter(|change| query.admits(change)).collect()
}

pub fn encode_part(AppliedRange { group, after, upto, changes, deleted }: AppliedRange) -> v1::RecordPart {
    v1::RecordPart {
        span: Some(encode_gap(Gap { group, after, upto, day: 0 })),
        changes: Some(fill_piece(changes)),
        deleted: deleted.into_iter().map(|(presentity, position)| (presentity.into(), position)).collect(),
    }
}

/// Returns `None` for a part that does not name its group and positions. The next part then leaves a gap, which other managers fill.
pub fn applied(part: v1::RecordPart) -> Option<AppliedRange> {
    let span = gap(required(part.span, "span")?);
    Some(AppliedRange {
        group: span.group,
        after: span.after,
        upto: span.upto,
        changes: filled_changes(part.changes.unwrap_or_default(), span),
        deleted: part
            .deleted
            .into_iter()
            .map(|(presentity, position)| (presentity.into(), position))
            .collect(),
    })
}

/// Counts and logs a field that is missing or has an unknown value.
fn required<T>(value: Option<T>, field: &'static str) -> Option<T> {
    static LOGGED: LogLimit<&str> = LogLimit::new();
    if value.is_none() {
        counter!(ROUTER_DROPPED, "reason" => "unknown").increment(1);
        if LOGGED.admits(field) {
            warn!(field, "Skipped a part of another manager's history with a missing or unknown field");
        }
    }
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_without_its_span_is_not_taken_for_a_part_of_the_system_group() {
        assert!(applied(encode_part(AppliedRange::default())).is_some());
        assert!(applied(v1::RecordPart::default()).is_none());
    }
}
