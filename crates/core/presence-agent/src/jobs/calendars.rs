//! The job that keeps the source `icalendar` of a user equal to the present meeting in the user's calendar.
//!
//! The source expires with the meeting, so nothing remains if all managers fail. A source that is right is not set again, because it
//! would then outweigh what the user has chosen during the meeting.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use calendar::{Meeting, UserCalendar};
use facts::Fact;
use placement::PresentityKey;
use presence::position::Position;
use presence::status::Status;
use presence::time::{Lifetime, Timestamp};
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;

use super::{Job, JobOutput, Next};
use crate::agent::Output;
use crate::context::Context;
use crate::features::{host_time, new_repeat_key};
use crate::shard::Presentity;

#[derive(Debug, Default)]
pub(super) struct Calendars {
    users: BTreeMap<PresentityKey, User>,
    /// The users whose URL is read when there is room.
    unread: VecDeque<PresentityKey>,
    /// Reads in progress, also those of earlier terms.
    reads: usize,
}

#[derive(Debug, Default)]
struct User {
    /// With the meetings that were read last. It has no meetings if there is no stored calendar.
    calendar: UserCalendar,
    /// The position of the stored calendar.
    stored_at: Option<Position>,
    /// When to read the URL; `None` without a URL, and while a read waits or is in progress.
    read_at: Option<Instant>,
    is_in_unread: bool,
    was_read: bool,
    /// The URL was not read in this term, so the source that the previous leader has set stays.
    is_inherited: bool,
    /// The document and the end of the meeting that was last seen in the source. If the user removes the source, it stays removed.
    shown: Option<(Bytes, Timestamp)>,
    /// Until when the last command may be committed.
    unsettled_until: Instant,
}

const SOURCE: &str = "icalendar";
/// The interval at which a URL is read, and that while it was never read.
const READ_EVERY: Duration = Duration::from_secs(15 * 60);
const READ_AGAIN: Duration = Duration::from_secs(60);
const MAX_READS: usize = 8;
/// After this time the leader has removed an expired source, unless expiry pauses.
const OVERDUE: Lifetime = Lifetime(2);
/// The seconds by which the expiry of the source may differ from the end of the meeting.
const TOLERANCE: u32 = 5;
/// Longer than the time for which the log repeats a command.
const SETTLE: Duration = Duration::from_secs(60);
/// The longest time between two visits, because meetings follow the host's clock, which may be set.
const MAX_WAIT: Duration = Duration::from_secs(600);

impl Job for Calendars {
    fn found(&mut self, _: &PresentityKey, presentity: &Presentity, _: &Context<'_>) -> bool {
        // The previous leader may have failed before it removed the source of a removed calendar.
        let is_set =
            presentity.sources.get(SOURCE).is_some_and(|source| source.expires_at < Timestamp::NEVER);
        is_set || presentity.documents.get(Fact::Calendar).is_some()
    }

    fn changed(&mut self, key: &PresentityKey, document: Option<Fact>, _: &Context<'_>) -> bool {
        document.map_or_else(
            || self.users.contains_key(key),
            |fact| fact == Fact::Calendar || fact == Fact::AddressOf,
        )
    }

    fn visit(&mut self, key: &PresentityKey, cx: &mut Context<'_>) -> Next {
        let (now, is_new) = (cx.now.monotonic, !self.users.contains_key(key));
        let user = self.users.entry(key.clone()).or_default();
        user.load(key, is_new, cx);
        if user.read_at.take_if(|at| *at <= now).is_some() && !std::mem::replace(&mut user.is_in_unread, true)
        {
            self.unread.push_back(key.clone());
        }
        let next = match user.correction(key, cx) {
            Some(source) => {
                user.unsettled_until = now + SETTLE;
                Next::Propose(Kind::SetSource(source))
            }
            None if user.stored_at.is_some() => Next::VisitAfter(user.next_change(cx)),
            None if now < user.unsettled_until => Next::VisitAfter(user.unsettled_until - now),
            None => {
                self.users.remove(key);
                Next::Nothing
            }
        };
        self.begin_reads(cx);
        next
    }
}

impl Calendars {
    pub fn forget_users(&mut self) {
        *self = Calendars { reads: self.reads, ..Calendars::default() };
    }

    /// Handles the meetings at a URL; `None` if it could not be read, so that the known meetings count.
    pub fn handle_read(&mut self, key: &PresentityKey, url: &str, busy: Option<Vec<Meeting>>, now: Instant) {
        self.reads = self.reads.saturating_sub(1);
        let Some(user) = self.users.get_mut(key).filter(|user| user.calendar.url == url) else { return };
        if let Some(busy) = busy {
            (user.calendar.busy, user.was_read, user.is_inherited) = (busy, true, false);
        }
        // A calendar that was stored again meanwhile is read at once.
        user.read_at.get_or_insert(now + if user.was_read { READ_EVERY } else { READ_AGAIN });
    }

    fn begin_reads(&mut self, cx: &mut Context<'_>) {
        while self.reads < MAX_READS
            && let Some(user) = self.unread.pop_front()
        {
            let Some(User { calendar, is_in_unread, .. }) = self.users.get_mut(&user) else { continue };
            if std::mem::take(is_in_unread) && !calendar.url.is_empty() {
                self.reads += 1;
                let calendar = Box::new(calendar.clone());
                cx.outbox.push(Output::Job(JobOutput::ReadCalendar { user, calendar }));
            }
        }
    }
}

impl User {
    /// Parses the stored calendar if it has changed.
    fn load(&mut self, key: &PresentityKey, is_new: bool, cx: &mut Context<'_>) {
        let stored =
            cx.shard.document(key, Fact::Calendar).filter(|_| cx.shard.main_address(key.as_str()).is_none());
        let stored_at = stored.map(|stored| stored.changed_at);
        if std::mem::replace(&mut self.stored_at, stored_at) == stored_at {
            return;
        }
        let parsed = stored.map(|stored| serde_json::from_slice::<UserCalendar>(&stored.document));
        if let Some(Err(_)) = parsed {
            cx.outbox.push(Output::Unreadable(key.clone(), Fact::Calendar));
        }
        let before = std::mem::replace(&mut self.calendar, parsed.and_then(Result::ok).unwrap_or_default());
        let has_url = !self.calendar.url.is_empty();
        if has_url && before.url == self.calendar.url {
            self.calendar.busy = before.busy;
        } else {
            (self.was_read, self.is_inherited) = (false, has_url && is_new);
        }
        self.read_at = has_url.then_some(cx.now.monotonic);
    }

    /// Returns the command that makes the source right, if it is wrong.
    fn correction(&mut self, key: &PresentityKey, cx: &mut Context<'_>) -> Option<v1::SetSource> {
        let now = host_time(cx);
        let source = cx.shard.presentity(key).and_then(|state| state.sources.get(SOURCE));
        let is_overdue = source.is_some_and(|source| source.expires_at + OVERDUE < cx.now.log);
        let source = source.map(|source| (&source.document, source.expires_at.seconds_after(cx.now.log)));
        let is_now = |meeting: &&Meeting| meeting.span().contains(&now);
        let (document, expires) = match self.calendar.busy.iter().find(is_now) {
            Some(meeting) => {
                let ((status, note), until) = (self.calendar.status(meeting), meeting.span().end);
                let document = Bytes::from(Status::document(Some(status), &key.uri(), Some(&note), &[]));
                let expires = until.seconds_after(now).max(1);
                let wanted = Some((document.clone(), until));
                if source.is_some_and(|(set, left)| *set == document && left.abs_diff(expires) <= TOLERANCE) {
                    self.shown = wanted;
                    return None;
                }
                if source.is_none() && self.shown == wanted {
                    return None;
                }
                (document, expires)
            }
            None if self.is_inherited => return None,
            None => {
                self.shown = None;
                // The source of a meeting that has ended expires by itself, except in the grace after an outage.
                source.filter(|(_, left)| *left > TOLERANCE || is_overdue)?;
                (Bytes::new(), 0)
            }
        };
        let repeat_key = new_repeat_key(cx);
        let (presentity, source) = (key.to_string(), SOURCE.to_owned());
        Some(v1::SetSource { presentity, source, document, expires, repeat_key, ..v1::SetSource::default() })
    }

    /// Returns the time until a meeting begins or ends, or the URL is read.
    fn next_change(&self, cx: &Context<'_>) -> Duration {
        let now = host_time(cx);
        let borders = self
            .calendar
            .busy
            .iter()
            .map(Meeting::span)
            .flat_map(|span| [span.start, span.end, span.end + OVERDUE + OVERDUE]);
        let borders = borders.filter(|at| *at > now).map(|at| Duration::from_millis(at.0 - now.0));
        borders.chain(self.read_at.map(|at| at - cx.now.monotonic)).fold(MAX_WAIT, Duration::min)
    }
}
