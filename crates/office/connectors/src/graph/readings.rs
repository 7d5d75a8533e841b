//! The users whom one group reads from Graph: when each is looked up and polled, and which source each must have.

use std::collections::BTreeMap;
use std::time::Duration;

use limits::GrowingPause;
use placement::{PresentityKey, Slot};
use presence::status::Status;
use tokio::time::Instant;

use super::UNKNOWN;

/// The most ids in one request, by Microsoft's reference.
pub const MAX_IDS: usize = 650;
/// Leaves 2 s for the answer and the log, so that a lamp follows within 5 s.
const INTERVAL: Duration = Duration::from_secs(3);
/// Graph allows an application 1,500 requests in 30 s for each tenant. All groups together poll with at most two thirds of
/// that, so that some writes always pass.
const TIME_PER_REQUEST: Duration = Duration::from_millis(30);
/// A source is removed when Graph has said nothing about its user for this time. That outlasts a period of throttling.
const SILENCE: Duration = Duration::from_secs(60);
/// The lifetime of a source, which ends it if no leader does. It is long, because each renewal is an entry of the log and a webhook.
pub const LIFETIME: Duration = Duration::from_secs(600);
/// A source is renewed this long before it expires.
const MARGIN: Duration = Duration::from_secs(120);
/// A principal name may pass to another user, so its object id is looked up again after this time.
const ID_LIFETIME: Duration = Duration::from_secs(86_400);
/// The pause before the third and each further attempt to store a source.
const STORE_PAUSE: Duration = Duration::from_secs(30);
/// The pauses after failed rounds, unless Graph names a pause.
const PAUSES: GrowingPause = GrowingPause::new(Duration::from_secs(2), Duration::from_secs(60));

/// The state of a reader, without I/O.
///
/// A user from [`Self::set_users`] passes [`Self::set_inherited`] and [`Self::set_id`], and is then in the [`Self::batches`]. After
/// [`Self::set_status`], and as time passes, store each [`Self::change`] and call [`Self::set_stored`].
#[derive(Default)]
pub struct Readings {
    users: BTreeMap<PresentityKey, User>,
    /// The number of the group's slots, by which the groups share Graph's limit.
    slots: u32,
}

/// What an earlier leader, or an earlier version of the connector, has left of a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InheritedReading {
    Nothing,
    /// The user is in a call or may just have been, so Graph may show a session of this connector.
    Session,
    /// A source with this status and remaining lifetime.
    Source(Status, Duration),
}

/// Gives a user's source this status, or removes the source.
pub type Change = (PresentityKey, Option<Status>);

/// A search for the object id of a user.
pub struct Lookup {
    pub user: PresentityKey,
    /// The principal name or the mail address.
    pub name: String,
    pub is_repeat: bool,
}

/// The pause of one kind of request after its failures.
#[derive(Default)]
pub struct Backoff {
    failures: u32,
    until: Option<Instant>,
    /// The reason of the last failure, until a request succeeds.
    pub reason: Option<String>,
}

#[derive(Default)]
struct User {
    /// The principal name; `None` for a user who is not read any more, and stays until the source is removed.
    name: Option<String>,
    id: Option<String>,
    looked_up_at: Option<Instant>,
    /// Graph has no presence for `id`. The user may have been deleted, and created again with another id.
    is_unknown: bool,
    is_inherited: bool,
    /// See [`InheritedReading::Session`]. True until the first reading.
    may_have_session: bool,
    /// The status from Teams, and when it was last read.
    read: Option<(Status, Instant)>,
    /// The status of the source, and when the source expires.
    stored: Option<(Status, Instant)>,
    /// The first and the last failed attempt to store the source since a success. Such an attempt may have had its effect.
    failed: Option<(Instant, Instant)>,
}

impl Readings {
    /// Replaces the users, each with the principal name.
    pub fn set_users(&mut self, mut names: BTreeMap<PresentityKey, String>, slots: u32) {
        self.slots = slots;
        for (key, user) in &mut self.users {
            let name = names.remove(key);
            if user.name != name {
                let User { is_inherited, may_have_session, stored, failed, .. } = *user;
                *user = User { name, is_inherited, may_have_session, stored, failed, ..User::default() };
            }
        }
        let new = names.into_iter().map(|(key, name)| (key, User { name: Some(name), ..User::default() }));
        self.users.extend(new);
    }

    /// Drops the users who are not read any more and have no source.
    pub fn drop_departed(&mut self, now: Instant) {
        self.users.retain(|_, user| user.name.is_some() || user.may_have_source(now));
    }

    /// Returns the users who wait for [`Self::set_inherited`].
    pub fn new_users(&self) -> Vec<PresentityKey> {
        self.users.iter().filter(|(_, user)| !user.is_inherited).map(|(key, _)| key.clone()).collect()
    }

    pub fn set_inherited(&mut self, key: &PresentityKey, inherited: InheritedReading, now: Instant) {
        let Some(user) = self.users.get_mut(key) else { return };
        user.is_inherited = true;
        user.may_have_session = inherited == InheritedReading::Session;
        if let InheritedReading::Source(status, left) = inherited {
            user.read = Some((status, now));
            user.stored = Some((status, now + left));
        }
    }

    /// Returns the users whose object id must be looked up.
    pub fn due_lookups(&self, now: Instant) -> Vec<Lookup> {
        self.users
            .iter()
            .filter(|(_, user)| user.needs_lookup(now))
            .filter_map(|(key, user)| {
                Some(Lookup {
                    user: key.clone(),
                    name: user.name.clone()?,
                    is_repeat: user.looked_up_at.is_some(),
                })
            })
            .collect()
    }

    /// `None`: Graph has no such user.
    pub fn set_id(&mut self, key: &PresentityKey, id: Option<String>, now: Instant) {
        let Some(user) = self.users.get_mut(key) else { return };
        user.is_unknown = id.is_none();
        user.id = id;
        user.looked_up_at = Some(now);
    }

    /// Returns the users of each request, with their object ids.
    pub fn batches(&self) -> Vec<Vec<(PresentityKey, String)>> {
        let ready = self.users.iter().filter(|(_, user)| user.is_inherited);
        let mut ids = ready.filter_map(|(key, user)| Some((key.clone(), user.id.clone()?)));
        let next_batch =
            || Some(ids.by_ref().take(MAX_IDS).collect::<Vec<_>>()).filter(|ids| !ids.is_empty());
        std::iter::from_fn(next_batch).collect()
    }

    /// Returns the time from the start of one round of requests to that of the next.
    pub fn interval(&self) -> Duration {
        let requests = self.users.len().div_ceil(MAX_IDS) as u32;
        INTERVAL.max(TIME_PER_REQUEST * requests * u32::from(Slot::COUNT) / self.slots.max(1))
    }

    /// Returns true once for a user who may have a session from before this reader.
    pub fn take_suspicion(&mut self, key: &PresentityKey) -> bool {
        self.users.get_mut(key).is_some_and(|user| std::mem::take(&mut user.may_have_session))
    }

    /// Takes what a user does in Teams.
    pub fn set_status(&mut self, key: &PresentityKey, status: Option<Status>, now: Instant) {
        if let Some(user) = self.users.get_mut(key) {
            user.is_unknown = false;
            user.read = status.map(|status| (status, now));
        }
    }

    /// Makes the next lookup of a user come sooner. The status stays, as after any failed poll.
    pub fn doubt_id(&mut self, key: &PresentityKey) {
        if let Some(user) = self.users.get_mut(key) {
            user.is_unknown = true;
        }
    }

    /// Notes that Graph has no presence of a user.
    pub fn set_unknown(&mut self, key: &PresentityKey) {
        if let Some(user) = self.users.get_mut(key) {
            user.is_unknown = true;
            user.read = None;
        }
    }

    /// Ends the statuses that Graph has not confirmed in time. Returns the object ids of their users.
    pub fn end_silent(&mut self, now: Instant) -> Vec<String> {
        // With very many users a round may take longer than the silence.
        let limit = SILENCE.max(2 * self.interval());
        let mut ids = Vec::new();
        for user in self.users.values_mut() {
            if user.read.take_if(|(_, at)| *at + limit <= now).is_some() {
                ids.extend(user.id.clone());
            }
        }
        ids
    }

    pub fn change(&self, key: &PresentityKey, now: Instant) -> Option<Change> {
        self.users.get(key)?.change(key, now)
    }

    pub fn changes(&self, now: Instant) -> Vec<Change> {
        self.users.iter().filter_map(|(key, user)| user.change(key, now)).collect()
    }

    /// Takes the result of a change that began at `now`.
    pub fn set_stored(&mut self, (key, status): &Change, is_stored: bool, now: Instant) {
        let Some(user) = self.users.get_mut(key) else { return };
        if is_stored {
            user.stored = status.map(|status| (status, now + LIFETIME));
            user.failed = None;
        } else {
            user.failed = Some((user.failed.map_or(now, |(first, _)| first), now));
        }
    }

    /// Returns a line for each reason for which single users have no status from Teams.
    pub fn passed_over(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if self.users.values().any(|user| user.name.is_some() && user.looked_up_at.is_none()) {
            lines.push("reading: some people wait for the list of users from Microsoft Graph".to_owned());
        }
        if self.users.values().any(|user| user.is_unknown) {
            lines.push("reading: Microsoft Graph has no presence of some people; check `user`, and their mail addresses".to_owned());
        }
        if self.users.values().any(|user| user.name.is_some() && user.failed.is_some()) {
            lines.push("reading: the statuses of some people cannot be stored".to_owned());
        }
        lines
    }
}

impl User {
    fn needs_lookup(&self, now: Instant) -> bool {
        let valid = if self.is_unknown { UNKNOWN } else { ID_LIFETIME };
        self.looked_up_at.is_none_or(|at| at + valid <= now)
    }

    fn change(&self, key: &PresentityKey, now: Instant) -> Option<Change> {
        let wanted = self.read.map(|(status, _)| status);
        let is_due = match (self.failed, self.stored) {
            // A refusal may come from the log, so it must not be repeated in each round.
            (Some((first, last)), _) => first == last || last + STORE_PAUSE <= now,
            (None, Some((stored, expires))) => wanted != Some(stored) || expires <= now + MARGIN,
            (None, None) => wanted.is_some(),
        };
        is_due.then(|| (key.clone(), wanted))
    }

    fn may_have_source(&self, now: Instant) -> bool {
        self.stored.is_some_and(|(_, expires)| now < expires)
            || self.failed.is_some_and(|(first, _)| now < first + LIFETIME)
    }
}

impl Backoff {
    pub fn allows(&self, now: Instant) -> bool {
        self.until.is_none_or(|until| until <= now)
    }

    pub fn end_pause(&mut self) {
        self.until = None;
    }

    pub fn fail(&mut self, reason: String, retry_after: Option<Duration>, now: Instant) {
        // The requests of a round fail together, and count as one failure.
        if self.allows(now) {
            self.failures = self.failures.saturating_add(1);
        }
        let pause = retry_after.unwrap_or(PAUSES.nth(self.failures - 1));
        self.until = self.until.max(Some(now + pause));
        self.reason = Some(reason);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CALL: Option<Status> = Some(Status::OnThePhone);

    #[test]
    fn an_unchanged_status_is_stored_again_only_before_its_source_expires() {
        let mut readings = with_users(1, 1024);
        let start = Instant::now();
        let mut stored_at = Vec::new();

        for second in (0..1200).step_by(3) {
            let now = start + Duration::from_secs(second);
            readings.set_status(&key(0), CALL, now);
            stored_at.extend(store(&mut readings, now).iter().map(|_| second));
        }

        assert_eq!(stored_at, [0, 480, 960]);
    }

    #[test]
    fn a_source_is_removed_after_a_minute_of_silence() {
        let mut readings = with_users(1, 1024);
        let start = Instant::now();
        readings.set_inherited(&key(0), InheritedReading::Source(Status::OnThePhone, LIFETIME), start);

        for (time, expected) in [(SILENCE - INTERVAL, vec![]), (SILENCE, vec![None]), (2 * SILENCE, vec![])] {
            readings.end_silent(start + time);

            assert_eq!(store(&mut readings, start + time), expected);
        }
    }

    #[test]
    fn a_change_with_an_unknown_result_is_undone_and_a_refusal_is_repeated_slowly() {
        let mut readings = with_users(1, 1024);
        let start = Instant::now();
        readings.set_stored(&(key(0), CALL), false, start);
        assert_eq!(readings.changes(start), [(key(0), None)]);

        readings.set_stored(&(key(0), None), false, start + INTERVAL);

        assert_eq!(readings.changes(start + STORE_PAUSE), []);
        assert_eq!(store(&mut readings, start + INTERVAL + STORE_PAUSE), [None]);
    }

    #[test]
    fn a_user_who_leaves_the_directory_stays_until_the_source_is_removed() {
        let mut readings = with_users(2, 1024);
        let now = Instant::now();
        readings.set_status(&key(0), CALL, now);
        store(&mut readings, now);

        readings.set_users(BTreeMap::new(), 1024);
        readings.drop_departed(now);

        assert!(readings.batches().is_empty() && readings.due_lookups(now).is_empty());
        assert_eq!(store(&mut readings, now), [None]);
        readings.drop_departed(now);
        assert!(readings.users.is_empty());
    }

    #[test]
    fn all_groups_together_keep_to_the_limits_of_graph() {
        for (users, groups) in [(10_000, 1), (10_000, 64), (100_000, 1), (100_000, 16), (1_024, 1_024)] {
            let readings = with_users(users / groups as usize, 1024 / groups);
            let batches = readings.batches();

            let requests =
                batches.len() as f64 * f64::from(groups) * 30.0 / readings.interval().as_secs_f64();
            assert!(requests <= 1_001.0 && batches.iter().all(|ids| ids.len() <= 650), "{users} in {groups}");
            assert!(users != 10_000 || readings.interval() == INTERVAL);
        }
    }

    #[test]
    fn a_user_without_a_presence_is_looked_up_again() {
        let mut readings = with_users(2, 1024);
        let start = Instant::now();
        readings.set_unknown(&key(1));

        let due = [INTERVAL, UNKNOWN, ID_LIFETIME].map(|time| readings.due_lookups(start + time).len());

        assert_eq!(due, [0, 1, 2]);
    }

    #[test]
    fn the_pause_doubles_with_each_failed_round_unless_graph_names_one() {
        let mut backoff = Backoff::default();
        let mut now = Instant::now();
        let pause = |retry_after: Option<u64>| {
            for _ in 0..8 {
                backoff.fail(String::new(), retry_after.map(Duration::from_secs), now);
            }
            let until = backoff.until.unwrap();
            (until - std::mem::replace(&mut now, until)).as_secs()
        };

        assert_eq!([None, None, Some(300), None, None, None].map(pause), [2, 4, 300, 16, 32, 60]);
    }

    fn key(number: usize) -> PresentityKey {
        PresentityKey::restored(&format!("{number}@lab.test"))
    }

    fn with_users(count: usize, slots: u32) -> Readings {
        let mut readings = Readings::default();
        let now = Instant::now();
        readings.set_users((0..count).map(|number| (key(number), String::new())).collect(), slots);
        for key in readings.new_users() {
            readings.set_inherited(&key, InheritedReading::Nothing, now);
            readings.set_id(&key, Some(String::new()), now);
        }
        readings
    }

    /// Stores all changes, and returns their statuses.
    fn store(readings: &mut Readings, now: Instant) -> Vec<Option<Status>> {
        let changes = readings.changes(now);
        changes.iter().for_each(|change| readings.set_stored(change, true, now));
        changes.into_iter().map(|(_, status)| status).collect()
    }
}
