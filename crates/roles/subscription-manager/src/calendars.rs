//! Decides when the status of a user follows from the calendar, while this manager leads the group.
//!
//! During a meeting the source `calendar` has a status that expires with the meeting, so nothing remains if all managers fail.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use calendar::{Meeting, UserCalendar};
use connectors::guard::{Client, RequestLimits};
use metrics::counter;
use placement::{PresentityKey, Slot};
use presence::time::Timestamp;
use presence_agent::api::{ApiReply, SetSource, SourceState};
use tokio::sync::oneshot;
use tracing::warn;

use crate::driver::{Driver, Input};
use crate::metrics::CALENDARS_FAILED;

/// The name of the source.
const SOURCE: &str = "icalendar";
/// How often a calendar is read, in ms.
const EVERY: u64 = 15 * 60_000;
/// When one that was never read is read again, and a status that could not be set is set again.
const RETRY: u64 = 60_000;
const SET_AGAIN: u64 = 2_000;
/// Calendars that are read at a time.
const READS: usize = 8;

#[derive(Default)]
pub struct Calendars {
    users: BTreeMap<PresentityKey, User>,
    due: BTreeSet<(Timestamp, PresentityKey)>,
    reads: usize,
    leads: bool,
    /// The next slot whose stored calendars a new leader must load.
    unscanned: Option<Slot>,
}

struct User {
    calendar: UserCalendar,
    /// When to read the URL.
    read_at: Timestamp,
    was_read: bool,
    /// The meeting whose status was set.
    shown: Option<Meeting>,
    /// The same meeting has another status now.
    is_outdated: bool,
    due: Timestamp,
}

/// What the driver must do.
#[derive(Debug, PartialEq)]
pub enum Action {
    /// Read the calendar, and pass the result to [`Calendars::read`].
    Read(PresentityKey, UserCalendar),
    /// Set the status of the source until this time.
    Show(PresentityKey, UserCalendar, Meeting),
    Remove(PresentityKey, Meeting),
}

impl Calendars {
    /// Follows the leadership of the group.
    pub fn set_leading(&mut self, leads: bool) {
        if leads != self.leads {
            *self = Calendars { leads, unscanned: Slot::new(0).filter(|_| leads), ..Calendars::default() };
        }
    }

    /// Loads the stored calendars of one slot. Returns false if all are loaded.
    pub fn scan(&mut self, now: Timestamp, stored: impl FnOnce(Slot) -> Vec<(PresentityKey, Bytes)>) -> bool {
        let Some(slot) = self.unscanned else { return false };
        self.unscanned = slot.next();
        stored(slot).iter().for_each(|(key, calendar)| self.set(key, calendar, now));
        true
    }

    /// Handles a changed calendar; it is empty if it was removed.
    pub fn set(&mut self, key: &PresentityKey, stored: &[u8], now: Timestamp) {
        if !self.leads {
            return;
        }
        let before = self.users.remove(key);
        if let Some(before) = &before {
            self.due.remove(&(before.due, key.clone()));
        }
        let calendar: Option<UserCalendar> = serde_json::from_slice(stored).ok();
        let shown = before.as_ref().and_then(|before| before.shown.clone());
        if calendar.is_none() && shown.is_none() {
            return;
        }
        let mut calendar = calendar.unwrap_or_default();
        let settings = |calendar: &UserCalendar| (calendar.do_not_disturb, calendar.shows_titles);
        let is_outdated = before
            .as_ref()
            .is_some_and(|before| before.is_outdated || settings(&before.calendar) != settings(&calendar));
        let before = before.filter(|before| !calendar.url.is_empty() && before.calendar.url == calendar.url);
        if let Some(before) = &before {
            // Until it is read again.
            calendar.busy.clone_from(&before.calendar.busy);
        }
        let was_read = before.is_some_and(|before| before.was_read);
        self.users
            .insert(key.clone(), User { calendar, read_at: now, was_read, shown, is_outdated, due: now });
        self.due.insert((now, key.clone()));
    }

    /// Handles the meetings at the URL of a calendar; `None` if it could not be read, so that the known ones count.
    pub fn read(&mut self, key: &PresentityKey, url: &str, meetings: Option<Vec<Meeting>>, now: Timestamp) {
        self.reads = self.reads.saturating_sub(1);
        let Some(user) = self.users.get_mut(key).filter(|user| user.calendar.url == url) else { return };
        match meetings {
            Some(meetings) => (user.calendar.busy, user.was_read) = (meetings, true),
            None if !user.was_read => user.read_at = Timestamp(now.0 + RETRY),
            None => {}
        }
        self.schedule(key, now);
    }

    /// A status was not set or removed; `shown` is the meeting whose status remains.
    pub fn not_set(&mut self, key: &PresentityKey, shown: Option<Meeting>, now: Timestamp) {
        if let Some(user) = self.users.get_mut(key) {
            user.shown = shown;
            self.schedule(key, Timestamp(now.0 + SET_AGAIN));
        }
    }

    /// Returns the next thing to do at this time.
    pub fn poll(&mut self, now: Timestamp) -> Option<Action> {
        loop {
            let (_, key) = self.due.first().filter(|(due, _)| *due <= now)?.clone();
            let user = self.users.get_mut(&key)?;
            if !user.calendar.url.is_empty() && user.read_at <= now && self.reads < READS {
                user.read_at = Timestamp(now.0 + EVERY);
                self.reads += 1;
                return Some(Action::Read(key, user.calendar.clone()));
            }
            let current = user.calendar.busy.iter().find(|meeting| is_at(meeting, now)).cloned();
            let shown = std::mem::replace(&mut user.shown, current.clone());
            let is_outdated = std::mem::take(&mut user.is_outdated);
            let calendar = user.calendar.clone();
            if calendar == UserCalendar::default() && current.is_none() {
                self.due.remove(&(user.due, key.clone()));
                self.users.remove(&key);
            } else {
                let next = user.next(now);
                self.schedule(&key, next);
            }
            match (shown, current) {
                (shown, Some(current)) if is_outdated || shown.as_ref() != Some(&current) => {
                    return Some(Action::Show(key, calendar, current));
                }
                // One that has ended expired by itself.
                (Some(shown), None) if is_at(&shown, now) => return Some(Action::Remove(key, shown)),
                _ => {}
            }
        }
    }

    fn schedule(&mut self, key: &PresentityKey, at: Timestamp) {
        if let Some(user) = self.users.get_mut(key) {
            self.due.remove(&(user.due, key.clone()));
            user.due = at;
            self.due.insert((at, key.clone()));
        }
    }
}

impl Driver {
    /// Sets the status of users who are in a meeting.
    pub(crate) fn follow_calendars(&mut self) {
        let now = now();
        while let Some(action) = self.calendars.poll(now) {
            let (presentity, state, remains) = match action {
                Action::Read(user, calendar) => {
                    self.read_calendar(user, calendar);
                    continue;
                }
                Action::Show(user, calendar, meeting) => {
                    let (status, note) = calendar.status(&meeting);
                    let left = timestamp(meeting.until).seconds_after(now).max(1);
                    let (status, note) = (Some(status), Some(note));
                    (user, Some(SourceState { status, note, expires: left, ..SourceState::default() }), None)
                }
                Action::Remove(user, meeting) => (user, None, Some(meeting)),
            };
            let (reply, answer) = oneshot::channel();
            let (own, user) = (self.own_inputs.clone(), presentity.clone());
            tokio::spawn(async move {
                if !matches!(answer.await, Ok(ApiReply::Done(_))) {
                    let _ = own.send(Input::MeetingNotSet { user, shown: remains }).await;
                }
            });
            let source = SOURCE.to_owned();
            let change =
                SetSource { presentity, source, state, credentials: None, write: Default::default() };
            let ticket = self.replies.wait(reply);
            self.agent.set_source(ticket, change, self.now());
        }
    }

    fn read_calendar(&self, user: PresentityKey, calendar: UserCalendar) {
        let (client, own) = (self.calendar_client.clone(), self.own_inputs.clone());
        tokio::spawn(async move {
            let url = calendar.url.clone();
            let meetings = match client {
                Some(client) => fetch(&client, &calendar).await,
                None => Err("this system trusts no CA".to_owned()),
            };
            if let Err(reason) = &meetings {
                counter!(CALENDARS_FAILED).increment(1);
                warn!(%user, reason, "The calendar of a user cannot be read; its known meetings count");
            }
            let _ = own.send(Input::CalendarRead { user, url, meetings: meetings.ok() }).await;
        });
    }
}

/// The time of this host, which calendars refer to.
pub fn now() -> Timestamp {
    Timestamp(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64)
}

/// Reads the calendar at its URL.
async fn fetch(client: &Client, calendar: &UserCalendar) -> Result<Vec<Meeting>, String> {
    let limits = RequestLimits { timeout: Duration::from_secs(30), body: calendar::MAX_BYTES };
    let file = client.get(&calendar.url, limits).await.map_err(|failure| failure.to_string())?;
    let read = calendar.meetings(&file, now());
    read.map(|(meetings, _)| meetings).map_err(|bad| bad.to_string())
}

impl User {
    /// Returns when a meeting begins or ends, or the calendar is read again.
    fn next(&self, now: Timestamp) -> Timestamp {
        let borders = self.calendar.busy.iter().flat_map(|meeting| [meeting.from, meeting.until]);
        let borders = borders.map(timestamp).filter(|border| *border > now);
        // Without a free place to read, a second later.
        let read = Timestamp(self.read_at.0.max(now.0 + 1_000));
        let read = (!self.calendar.url.is_empty()).then_some(read);
        borders.chain(read).min().unwrap_or(Timestamp::NEVER)
    }
}

fn is_at(meeting: &Meeting, now: Timestamp) -> bool {
    (timestamp(meeting.from)..timestamp(meeting.until)).contains(&now)
}

fn timestamp(date: jiff::Timestamp) -> Timestamp {
    Timestamp(u64::try_from(date.as_millisecond()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NINE: Timestamp = Timestamp(1_772_442_000_000);
    const HOUR: u64 = 3_600_000;

    fn at(hours: u64) -> Timestamp {
        Timestamp(NINE.0 + hours * HOUR)
    }

    fn alice() -> PresentityKey {
        PresentityKey::restored("alice@lab.test")
    }

    /// A meeting from nine to ten.
    fn meeting() -> Meeting {
        let date = |at: Timestamp| jiff::Timestamp::from_millisecond(at.0 as i64).unwrap();
        Meeting { from: date(NINE), until: date(at(1)), title: String::new(), away: false }
    }

    fn leading(calendar: &UserCalendar, now: Timestamp) -> Calendars {
        let mut calendars = Calendars::default();
        let stored = Bytes::from(serde_json::to_vec(calendar).unwrap());
        let in_slot = |slot| Vec::from_iter((slot == Slot::of(&alice())).then(|| (alice(), stored.clone())));
        calendars.set_leading(true);
        while calendars.scan(now, in_slot) {}
        calendars
    }

    #[test]
    fn a_status_begins_with_the_meeting_and_ends_by_itself() {
        let calendar = UserCalendar { busy: vec![meeting()], ..UserCalendar::default() };
        let mut calendars = leading(&calendar, Timestamp(NINE.0 - HOUR));

        assert_eq!(calendars.poll(Timestamp(NINE.0 - 1)), None);
        assert_eq!(calendars.poll(NINE), Some(Action::Show(alice(), calendar, meeting())));
        assert_eq!((calendars.poll(NINE), calendars.poll(at(1)), calendars.poll(at(9))), (None, None, None));
    }

    #[test]
    fn a_removed_calendar_ends_the_present_meeting() {
        let calendar = UserCalendar { busy: vec![meeting()], ..UserCalendar::default() };
        let mut calendars = leading(&calendar, NINE);
        assert!(matches!(calendars.poll(NINE), Some(Action::Show(..))));

        calendars.set(&alice(), b"", NINE);

        assert_eq!(
            (calendars.poll(NINE), calendars.poll(NINE)),
            (Some(Action::Remove(alice(), meeting())), None)
        );
        assert!(calendars.users.is_empty() && calendars.due.is_empty());
    }

    #[test]
    fn a_meeting_is_shown_again_only_with_other_settings() {
        let calendar = UserCalendar { busy: vec![meeting()], ..UserCalendar::default() };
        let mut calendars = leading(&calendar, NINE);
        assert!(matches!(calendars.poll(NINE), Some(Action::Show(..))));
        let refusing = UserCalendar { do_not_disturb: true, ..calendar.clone() };

        for (sent, is_shown) in [(&calendar, false), (&refusing, true), (&refusing, false)] {
            calendars.set(&alice(), &serde_json::to_vec(sent).unwrap(), NINE);

            assert_eq!(calendars.poll(NINE).is_some(), is_shown, "{sent:?}");
        }
    }

    #[test]
    fn a_url_is_read_again_and_after_a_failure_the_known_meetings_count() {
        let url = "https://calendar.test/alice.ics".to_owned();
        let calendar = UserCalendar { url: url.clone(), ..UserCalendar::default() };
        let mut calendars = leading(&calendar, NINE);
        assert_eq!(calendars.poll(NINE), Some(Action::Read(alice(), calendar)));
        calendars.read(&alice(), &url, Some(vec![meeting()]), NINE);
        assert!(matches!(calendars.poll(NINE), Some(Action::Show(..))));

        let later = Timestamp(NINE.0 + EVERY);
        assert!(matches!(calendars.poll(later), Some(Action::Read(..))));
        calendars.read(&alice(), &url, None, later);

        assert_eq!(calendars.poll(later), None, "the meeting goes on");
    }

    #[test]
    fn a_status_that_could_not_be_set_is_set_again() {
        let calendar = UserCalendar { busy: vec![meeting()], ..UserCalendar::default() };
        let mut calendars = leading(&calendar, NINE);
        assert!(matches!(calendars.poll(NINE), Some(Action::Show(..))));

        calendars.not_set(&alice(), None, NINE);

        assert_eq!(calendars.poll(NINE), None);
        assert!(matches!(calendars.poll(Timestamp(NINE.0 + SET_AGAIN)), Some(Action::Show(..))));
    }

    #[test]
    fn only_a_leader_follows_calendars() {
        let calendar = UserCalendar { busy: vec![meeting()], ..UserCalendar::default() };
        let mut calendars = leading(&calendar, NINE);

        calendars.set_leading(false);
        calendars.set(&alice(), &serde_json::to_vec(&calendar).unwrap(), NINE);

        assert_eq!(calendars.poll(NINE), None);
    }
}
