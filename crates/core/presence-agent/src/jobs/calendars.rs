//! The job that keeps the source `icalendar` of a user equal to the present meeting in the user's calendar.
//!
//! The source expires with the meeting, so nothing remains if all managers fail. A source that is set outweighs earlier choices of the
//! user. So one that is right is not set again, and the change of a meeting in progress only amends it.
//!
//! The meetings at a URL stay in the leader's memory. How the reading went is stored in the calendar, for the API and the next leader.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use calendar::{LastRead, Meeting, UserCalendar};
use document_kinds::DocumentKind;
use placement::{PresentityKey, timeouts};
use presence::position::Position;
use presence::status::Status;
use presence::time::{Lifetime, Timestamp};
use proto::v1;
use proto::v1::command::Kind;
use sip::Instant;

use super::{Job, JobOutput, Next};
use crate::context::{AgentOutput, Context};
use crate::features::{new_idempotency_key, wall_time};
use crate::shard::{MAX_PART, Presentity};
use crate::values::jobs::{CalendarOrder, CalendarResult, CalendarVersion, CalendarsHealth};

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
    /// As it is stored. It has no meetings if there is no stored calendar.
    calendar: UserCalendar,
    /// The meetings that were read from the URL in this term.
    fetched: Option<Vec<Meeting>>,
    version: CalendarVersion,
    /// From this time the file is read also if it is unchanged, because later meetings are needed.
    version_expires: Timestamp,
    /// At least as new as the one in `calendar`.
    last_read: Option<LastRead>,
    /// The last success with this URL before the calendar was stored again.
    earlier_success: u64,
    /// The position of the stored calendar.
    stored_at: Option<Position>,
    /// When to read the URL; `None` without a URL, and while a read waits or is in progress.
    read_at: Option<Instant>,
    is_in_unread: bool,
    /// The URL was not read in this term, so the source that the previous leader has set stays.
    is_inherited: bool,
    /// The document and the end of the meeting that was last seen in the source. If the user removes the source, it stays removed.
    shown: Option<(Bytes, Timestamp)>,
    /// This job's command that removes the source may still be on its way.
    is_removing: bool,
    /// Until when the last command may be committed.
    unsettled_until: Instant,
}

const SOURCE: &str = "icalendar";
/// The interval at which a URL is read, and that while it was never read.
const READ_EVERY: Duration = Duration::from_secs(15 * 60);
const READ_AGAIN: Duration = Duration::from_secs(60);
/// The same result is stored again after this time, so a URL that fails every minute causes few commands.
const STORE_AGAIN: Duration = Duration::from_secs(10 * 60);
/// The longest time for which an unchanged file is not read, and the least time that its known meetings must still cover.
const DAY: Lifetime = Lifetime(86_400);
const MAX_READS: usize = 8;
/// After this time the leader has removed an expired source, unless expiry pauses.
const OVERDUE: Lifetime = Lifetime(2);
/// The seconds by which the expiry of the source may differ from the end of the meeting.
const TOLERANCE: u32 = 5;
/// Longer than the time for which the log repeats a command.
const SETTLE: Duration = timeouts::above(Duration::from_secs(60), timeouts::WRITE_DEADLINE);
/// The longest time between two visits, because meetings follow the wall clocks, which may be set.
const MAX_WAIT: Duration = Duration::from_secs(600);

impl Job for Calendars {
    fn found(&mut self, _: &PresentityKey, presentity: &Presentity, _: &Context<'_>) -> bool {
        // The previous leader may have failed before it removed the source of a removed calendar.
        let is_set =
            presentity.sources.get(SOURCE).is_some_and(|source| source.expires_at < Timestamp::NEVER);
        is_set || presentity.documents.get(DocumentKind::Calendar).is_some()
    }

    fn changed(&mut self, key: &PresentityKey, document: Option<DocumentKind>, _: &Context<'_>) -> bool {
        document.map_or_else(
            || self.users.contains_key(key),
            |kind| kind == DocumentKind::Calendar || kind == DocumentKind::AddressOf,
        )
    }

    fn visit(&mut self, key: &PresentityKey, cx: &mut Context<'_>) -> Next {
        let now = cx.now.monotonic;
        let is_new = !self.users.contains_key(key);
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
            None if user.stored_at.is_some() => match user.unstored_health(key) {
                Some(document) => Next::Propose(Kind::SetDocument(document)),
                None => Next::VisitAfter(user.next_change(cx)),
            },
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

    pub fn handle_read(&mut self, order: &CalendarOrder, result: CalendarResult, cx: &Context<'_>) {
        self.reads = self.reads.saturating_sub(1);
        // Other settings have ordered their own read.
        let user = self.users.get_mut(&order.user).filter(|user| user.calendar.reads_like(&order.calendar));
        let Some(user) = user else { return };
        user.handle_result(result, wall_time(cx));
        // A calendar that was stored again meanwhile is read at once.
        let interval = if user.fetched.is_some() { READ_EVERY } else { READ_AGAIN };
        user.read_at.get_or_insert(cx.now.monotonic + interval);
    }

    pub fn health(&self) -> CalendarsHealth {
        let mut all = CalendarsHealth::default();
        for user in self.users.values().filter(|user| !user.calendar.url.is_empty()) {
            all.by_url += 1;
            let Some(LastRead { last_success, last_failure, .. }) = user.last_read else { continue };
            all.failing += u64::from(last_failure > last_success);
            all.health.follow(&v1::Health { last_success, last_failure, ..v1::Health::default() });
        }
        if all.health.last_failure > 0 {
            all.health.last_error =
                "a URL cannot be read; the leader's log names the user and the reason".into();
        }
        all
    }

    fn begin_reads(&mut self, cx: &mut Context<'_>) {
        while self.reads < MAX_READS
            && let Some(user) = self.unread.pop_front()
        {
            let Some(state) = self.users.get_mut(&user) else { continue };
            if std::mem::take(&mut state.is_in_unread) && !state.calendar.url.is_empty() {
                self.reads += 1;
                let order = Box::new(state.order(user, cx));
                cx.outbox.push(AgentOutput::Job(JobOutput::ReadCalendar(order)));
            }
        }
    }
}

impl User {
    /// Parses the stored calendar if it has changed.
    fn load(&mut self, key: &PresentityKey, is_new: bool, cx: &mut Context<'_>) {
        let stored = cx
            .shard
            .document(key, DocumentKind::Calendar)
            .filter(|_| cx.shard.main_address(key.as_str()).is_none());
        let stored_at = stored.map(|stored| stored.changed_at);
        if std::mem::replace(&mut self.stored_at, stored_at) == stored_at {
            return;
        }
        let parsed = stored.map(|stored| serde_json::from_slice::<UserCalendar>(&stored.document));
        if let Some(Err(_)) = parsed {
            cx.outbox.push(AgentOutput::Unreadable(key.clone(), DocumentKind::Calendar));
        }
        let before = std::mem::replace(&mut self.calendar, parsed.and_then(Result::ok).unwrap_or_default());
        // By gRPC a client can store any times.
        self.calendar.last_read.take_if(|read| last_attempt(read) > (wall_time(cx) + DAY).0);
        let has_url = !self.calendar.url.is_empty();
        let stored = &self.calendar.last_read;
        // A client stores no `last_read` with a URL, or else the one that it has read.
        if has_url && self.calendar.reads_like(&before) && stored.is_some() {
            self.last_read = self.last_read.take().into_iter().chain(stored.clone()).max_by_key(last_attempt);
            return;
        }
        self.earlier_success = self.last_read.as_ref().map_or(self.earlier_success, |read| read.last_success);
        if !has_url || before.url != self.calendar.url {
            (self.fetched, self.is_inherited, self.earlier_success) = (None, has_url && is_new, 0);
        }
        (self.last_read, self.version_expires) = (stored.clone(), Timestamp(0));
        self.read_at = has_url.then_some(cx.now.monotonic);
    }

    fn order(&self, user: PresentityKey, cx: &Context<'_>) -> CalendarOrder {
        let addresses = std::iter::once(&user).chain(cx.shard.aliases(user.as_str()));
        let known = if wall_time(cx) < self.version_expires {
            self.version.clone()
        } else {
            CalendarVersion { bytes: self.version.bytes, ..CalendarVersion::default() }
        };
        let email = cx.env.tenancy.catalogue.email_of(user.as_str());
        let account = addresses.map(PresentityKey::to_string).chain(email).collect();
        CalendarOrder {
            user,
            account,
            calendar: self.calendar.clone(),
            known,
            max_bytes: cx.config.limits.calendar,
        }
    }

    fn handle_result(&mut self, result: CalendarResult, now: Timestamp) {
        let mut read = self.last_read.take().unwrap_or_default();
        let last_success = read.last_success.max(self.earlier_success);
        let last_failure = read.last_failure;
        let last_error = std::mem::take(&mut read.last_error);
        let mut health = v1::Health { last_success, last_failure, last_error, ..v1::Health::default() };
        match result {
            CalendarResult::Read(meetings, new, version) => {
                let ends_soon = new.cut_at.is_some_and(|cut_at| cut_at < (now + DAY + DAY).date());
                self.version_expires = if ends_soon { now } else { now + DAY };
                (self.fetched, self.version, self.is_inherited, read) =
                    (Some(meetings), version, false, *new);
                health.succeeded(now.0, []);
            }
            CalendarResult::Unchanged => health.succeeded(now.0, []),
            CalendarResult::Failed(reason) => {
                health.failed(now.0, reason.to_string());
                // Without this line each failure would enlarge the stored calendar.
                read.clauses.retain(|kept| read.passed_over.contains(&kept.to_string()));
                // The clauses of a shortened sentence would store all of another server's words.
                if !reason.is_plain() && reason == health.last_error.as_str() {
                    read.clauses.push(reason);
                }
            }
        }
        let v1::Health { last_success, last_failure, last_error, .. } = health;
        self.last_read = Some(LastRead { last_success, last_failure, last_error, ..read });
    }

    fn meetings(&self) -> &[Meeting] {
        self.fetched.as_ref().unwrap_or(&self.calendar.busy)
    }

    /// Returns the command that stores how the reading went, if the stored calendar shows something else.
    fn unstored_health(&self, key: &PresentityKey) -> Option<v1::SetDocument> {
        let read = self.last_read.as_ref()?;
        let is_stored = self.calendar.last_read.as_ref().is_some_and(|stored| {
            let is_failing = |read: &LastRead| read.last_failure > read.last_success;
            let age = Duration::from_millis(last_attempt(read).saturating_sub(last_attempt(stored)));
            let LastRead { last_success, last_failure, .. } = *stored;
            age < STORE_AGAIN
                && is_failing(read) == is_failing(stored)
                && *stored == LastRead { last_success, last_failure, ..read.clone() }
        });
        if is_stored {
            return None;
        }
        let document = UserCalendar { last_read: Some(read.clone()), ..self.calendar.clone() }.document();
        (document.len() <= MAX_PART).then(|| v1::SetDocument {
            presentity: key.to_string(),
            name: DocumentKind::Calendar.name().to_owned(),
            document: document.into(),
            // The command is refused if a client has changed the calendar meanwhile.
            replaces: self.stored_at.unwrap_or_default().0,
            ..v1::SetDocument::default()
        })
    }

    /// Returns the command that makes the source right, if it is wrong.
    fn correction(&mut self, key: &PresentityKey, cx: &mut Context<'_>) -> Option<v1::SetSource> {
        let now = wall_time(cx);
        let source = cx.shard.presentity(key).and_then(|state| state.sources.get(SOURCE));
        self.is_removing &= source.is_some();
        let is_overdue = source.is_some_and(|source| source.expires_at + OVERDUE < cx.now.log);
        let source = source.map(|source| (&source.document, source.expires_at.seconds_after(cx.now.log)));
        let is_now = |meeting: &&Meeting| meeting.span().contains(&now);
        let (document, expires, amends) = match self.meetings().iter().find(is_now) {
            Some(meeting) => {
                let ((status, note), until) = (self.calendar.status(meeting), meeting.span().end);
                let document = Bytes::from(Status::document(Some(status), &key.uri(), Some(&note), &[]));
                let expires = until.seconds_after(now).max(1);
                let wanted = Some((document.clone(), until));
                if source.is_some_and(|(set, left)| *set == document && left.abs_diff(expires) <= TOLERANCE) {
                    self.shown = wanted.filter(|_| !self.is_removing);
                    return None;
                }
                if source.is_none() && self.shown == wanted {
                    return None;
                }
                // In its last seconds the source may be that of the previous meeting.
                let least = if now.seconds_after(meeting.span().start) > TOLERANCE { 0 } else { TOLERANCE };
                let is_shown = source.is_some_and(|(_, left)| left > least);
                (document, expires, is_shown)
            }
            None if self.is_inherited => return None,
            None => {
                self.shown = None;
                // The source of a meeting that has ended expires by itself, except in the grace after an outage.
                source.filter(|(_, left)| *left > TOLERANCE || is_overdue)?;
                self.is_removing = true;
                (Bytes::new(), 0, false)
            }
        };
        let idempotency_key = new_idempotency_key(cx);
        let presentity = key.to_string();
        let source = SOURCE.to_owned();
        Some(v1::SetSource {
            amends,
            presentity,
            source,
            document,
            expires,
            repeat_key: idempotency_key,
            ..v1::SetSource::default()
        })
    }

    /// Returns the time until a meeting begins or ends, or the URL is read.
    fn next_change(&self, cx: &Context<'_>) -> Duration {
        let now = wall_time(cx);
        let borders = self
            .meetings()
            .iter()
            .map(Meeting::span)
            .flat_map(|span| [span.start, span.end, span.end + OVERDUE + OVERDUE]);
        let borders = borders.filter(|at| *at > now).map(|at| Duration::from_millis(at.0 - now.0));
        borders.chain(self.read_at.map(|at| at - cx.now.monotonic)).fold(MAX_WAIT, Duration::min)
    }
}

fn last_attempt(read: &LastRead) -> u64 {
    read.last_success.max(read.last_failure)
}
