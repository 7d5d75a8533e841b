//! Hands the changes of a group to the permanent history, and to the managers that do not hold the group.

use std::collections::VecDeque;

use cluster::Group;
use history::{AppliedRange, ChangeKind, Recorder, SourceChange};
use placement::{GroupId, PresentityKey};
use presence::position::Position;
use presence_agent::shard::{HistoryEntry, SourceEventKind};
use proto::v1::RecordPart;
use router::StreamId;

use crate::history::codec;
use crate::routing::demux::Demux;

/// Changes that are handed over at once.
const MANY: usize = 1_024;
/// Parts that are kept for managers that connect again. With an earlier end their record has a gap.
const RECENT: usize = 64;
/// Seconds between two empty parts of a group without new entries.
const QUIET_SECONDS: u32 = 10;

/// The changes of one group that are not handed over yet.
pub struct HistoryWriter {
    /// `None` if nothing is recorded.
    recorder: Option<Recorder>,
    /// Begins where the last part ended.
    next: AppliedRange,
    /// `None` while every manager holds the group.
    recent: Option<VecDeque<RecordPart>>,
    /// Of the managers that get each new part.
    streams: Vec<StreamId>,
    demux: Demux,
    /// Calls of [`Self::report_each_second`] that still hand over no empty part.
    quiet_for: u32,
}

impl HistoryWriter {
    pub fn new(recorder: Option<Recorder>, group: GroupId, demux: Demux) -> HistoryWriter {
        HistoryWriter {
            recorder,
            next: AppliedRange { group: group.0, ..AppliedRange::default() },
            recent: None,
            streams: Vec::new(),
            demux,
            quiet_for: 0,
        }
    }

    pub fn keep_recent(&mut self) {
        self.recent.get_or_insert_default();
    }

    /// Sends another manager all deletions, the parts above the position `recorded`, and from then on each new part.
    pub fn add_stream(&mut self, stream: StreamId, recorded: u64, deleted: Vec<(PresentityKey, Position)>) {
        let AppliedRange { group, after, .. } = self.next;
        for deleted in deleted.chunks(MANY) {
            let deleted = deleted.iter().map(|(key, position)| (key.as_str().into(), position.0)).collect();
            send(
                &self.demux,
                stream,
                codec::encode_part(AppliedRange { group, deleted, ..AppliedRange::default() }),
            );
        }
        if self.recorder.is_some() {
            let missed = self
                .recent
                .iter()
                .flatten()
                .filter(|part| part.span.is_some_and(|span| span.upto > recorded));
            let end =
                codec::encode_part(AppliedRange { group, after, upto: after, ..AppliedRange::default() });
            if missed.cloned().chain([end]).all(|part| send(&self.demux, stream, part)) {
                self.streams.push(stream);
            }
        }
    }

    fn share(&mut self, part: &AppliedRange) {
        let Some(recent) =
            self.recent.as_mut().filter(|_| part.after < part.upto || !part.deleted.is_empty())
        else {
            return;
        };
        let part = codec::encode_part(part.clone());
        self.streams.retain(|stream| send(&self.demux, *stream, part.clone()));
        if recent.len() == RECENT {
            recent.pop_front();
        }
        recent.push_back(part);
    }

    pub fn add(&mut self, key: &PresentityKey, entry: &HistoryEntry) {
        if self.recorder.is_some() {
            self.next.changes.push(change(key, entry, self.next.group));
        }
    }

    pub fn delete(&mut self, key: &PresentityKey, position: Position) {
        if self.recorder.is_some() {
            self.next.deleted.push((key.as_str().into(), position.0));
        }
    }

    /// Hands over what there is if that is much; `applied` is the last log entry of which all changes were added. The driver hands
    /// over the rest every second: each part wakes the thread of the history. After a crash the log has what is missing.
    pub fn flush(&mut self, applied: u64) {
        if self.next.changes.len() >= MANY || !self.next.deleted.is_empty() {
            self.report(applied);
        }
    }

    /// Like [`Self::report`], but rarely wakes the thread of the history for an empty part. Some empty parts are needed: by the next
    /// part the history finds that a part was dropped or could not be written.
    pub fn report_each_second(&mut self, applied: u64) {
        let is_empty = self.next.after == Position::last_of(applied).0 && self.next.deleted.is_empty();
        if !is_empty {
            self.report(applied);
        } else if self.quiet_for == 0 {
            self.report(applied);
            self.quiet_for = QUIET_SECONDS - 1;
        } else {
            self.quiet_for -= 1;
        }
    }

    /// Hands over all changes up to an entry, and that there were no others.
    pub fn report(&mut self, applied: u64) {
        let Some(recorder) = self.recorder.clone() else { return };
        let group = self.next.group;
        let upto = Position::last_of(applied).0;
        let next = AppliedRange { group, after: upto, ..AppliedRange::default() };
        let part = AppliedRange { upto, ..std::mem::replace(&mut self.next, next) };
        self.quiet_for = 0;
        self.share(&part);
        self.next.deleted = recorder.apply(part);
    }

    /// Continues after a snapshot as of an entry. If the history ends before, it has a gap, but not below `born_at`,
    /// where the log of the group begins. `deleted` has the deleted histories of the snapshot.
    pub fn restore(&mut self, entry: u64, born_at: u64, deleted: Vec<(PresentityKey, Position)>) {
        if self.next.after < Position::last_of(born_at).0 && born_at > 0 {
            self.report(born_at);
        }
        let deleted = deleted.into_iter().map(|(key, position)| (key.as_str().into(), position.0));
        self.next.after = Position::last_of(entry).0;
        self.next.deleted.extend(deleted);
        self.report(entry);
    }

    pub fn follow_time(&self, group: &Group) {
        if let (Some(recorder), Some(now)) = (&self.recorder, group.leaders_time()) {
            // All groups share the history, so a log that is ahead of the wall clocks must not age it.
            recorder.set_time(now.calendar_time(), now.deletion_time().min(group.wall_time()));
        }
    }

    pub fn recorder(&self) -> Option<&Recorder> {
        self.recorder.as_ref()
    }
}

/// Returns false if the stream has ended.
fn send(demux: &Demux, stream: StreamId, part: RecordPart) -> bool {
    demux.with_router(|router, _| router.send_history(stream, part))
}

/// Returns an entry of the history in its form on disk.
pub fn change(key: &PresentityKey, entry: &HistoryEntry, group: u32) -> SourceChange {
    SourceChange {
        presentity: key.as_str().into(),
        at: entry.at.0,
        group,
        position: entry.position.0,
        source: entry.event.source.clone(),
        kind: match &entry.event.kind {
            SourceEventKind::Published(summary) => ChangeKind::Published(summary.clone()),
            SourceEventKind::Removed => ChangeKind::Removed,
            SourceEventKind::Expired => ChangeKind::Expired,
        },
    }
}
