//! Separates what a user does in Teams from the *echo* of this connector's own session.
//!
//! Graph returns one presence for all sessions of a user, and shows a change up to some minutes late. So a call at a desk phone comes
//! back as a call in Teams, possibly after it has ended.

use std::collections::BTreeMap;
use std::time::Duration;

use presence::status::Status;
use tokio::time::Instant;

use super::MAX_USERS;
use super::session::Session;

/// The longest time after the end of a session at which its echo is expected to begin.
pub const MAX_LAG: Duration = Duration::from_secs(300);
/// The shortest session, and the shortest time between two sessions with one pair. It is longer than the time between two polls: the echo
/// of a short call could otherwise pass unseen, and the next call in Teams would be taken for it.
const MIN_SESSION: Duration = Duration::from_secs(4);
/// Replaces [`MIN_SESSION`] while no poll has followed the change: after a start, or where polls are further apart.
const MIN_UNPOLLED_SESSION: Duration = Duration::from_secs(16);
/// An activity that Graph has not confirmed for this time is forgotten.
const MAX_AGE: Duration = Duration::from_secs(600);

/// The recent sessions and activities of users, by object id. It has no entry for an idle user.
///
/// Change a session only after [`Self::time_until_write`]. Call [`Self::begin_write`] before each `setPresence`, and
/// [`Self::end_write`] after each accepted change. Pass each presence that Graph returns to [`Self::read`].
#[derive(Default)]
pub struct Echoes(BTreeMap<String, Recent>);

/// What lights a lamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    Call,
    Conference,
    /// From the user's calendar. No session of an application has this activity.
    Meeting,
    Presentation,
}

/// The pairs of availability and activity that are both written and read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pair {
    /// Also a conference call: Microsoft's newer lists of states lack that activity, so it may come back as a call.
    InACall,
    Presenting,
}

#[derive(Default)]
struct Recent {
    echoes: BTreeMap<Pair, Echo>,
    /// What the user does in Teams, and when Graph last showed it.
    activity: Option<(Activity, Instant)>,
}

struct Echo {
    /// The end of the last session with this pair; in the future while the session lasts.
    ends: Instant,
    /// The sessions that Graph has not shown yet. Two short calls may both be over before the first one appears.
    awaited: u32,
    /// When Graph last showed the pair; `None` if it has shown another since.
    shown_at: Option<Instant>,
    /// When this connector last began, renewed or ended a session with the pair; `None` if the session is only suspected.
    written_at: Option<Instant>,
    polled_at: Option<Instant>,
    /// `ends` and `written_at` before the last request, in case Graph refuses that request.
    former: (Instant, Option<Instant>),
}

impl Echoes {
    /// Returns when to ask again, if a session with this pair must not replace the present one yet.
    pub fn time_until_write(&self, id: &str, next: Option<Pair>, now: Instant) -> Option<Duration> {
        let changing =
            self.0.get(id)?.echoes.iter().filter(|(pair, echo)| echo.lasts(now) != (Some(**pair) == next));
        let due = changing.filter_map(|(_, echo)| echo.stays_until()).max()?;
        // A poll may shorten the wait.
        (now < due).then(|| MIN_SESSION.min(due - now))
    }

    /// Notes a session before its request, because a request without an answer may have had its effect.
    ///
    /// Returns false if the pair must not be written. It would look like the user's activity in Teams, which would then be ignored to
    /// its end: a short call at the desk would darken the lamp for the rest of a call in Teams.
    pub fn begin_write(&mut self, id: &str, pair: Pair, lifetime: Duration, now: Instant) -> bool {
        let Some(recent) = self.entry(id) else { return false };
        if recent.activity.is_some_and(|(activity, _)| activity.covers(pair)) {
            return false;
        }
        let echo = recent.echoes.entry(pair).or_insert(Echo::ended(now));
        if !echo.lasts(now) {
            echo.awaited = echo.awaited.saturating_add(1);
        }
        echo.former = (echo.ends, echo.written_at);
        echo.ends = now + lifetime;
        echo.written_at = Some(now);
        true
    }

    /// Undoes [`Self::begin_write`] for a request that Graph has refused, and whose echo will therefore never appear.
    pub fn cancel_write(&mut self, id: &str, pair: Pair, now: Instant) {
        let Some(echo) = self.0.get_mut(id).and_then(|recent| recent.echoes.get_mut(&pair)) else { return };
        (echo.ends, echo.written_at) = echo.former;
        if !echo.lasts(now) {
            echo.awaited = echo.awaited.saturating_sub(1);
        }
    }

    /// Notes that Graph has replaced or removed the session. `written` is the pair of the new session.
    pub fn end_write(&mut self, id: &str, written: Option<Pair>, now: Instant) {
        let Some(recent) = self.0.get_mut(id) else { return };
        for (pair, echo) in recent.echoes.iter_mut().filter(|(_, echo)| echo.lasts(now)) {
            echo.written_at = Some(now);
            if Some(*pair) != written {
                echo.ends = now;
            }
        }
    }

    /// Notes that the previous leader may have written a pair. If Graph shows it at the next reading, it is ignored for up to [`MAX_LAG`].
    pub fn suspect(&mut self, id: &str, pair: Pair, now: Instant) {
        if let Some(recent) = self.entry(id) {
            recent.echoes.entry(pair).or_insert(Echo { shown_at: Some(now), ..Echo::ended(now) });
        }
    }

    /// Takes the activity that Graph shows. Returns it unless it may be an echo.
    pub fn read(&mut self, id: &str, shown: Option<Activity>, now: Instant) -> Option<Activity> {
        if shown.is_none() && !self.0.contains_key(id) {
            return None;
        }
        let Some(recent) = self.entry(id) else { return shown };
        let shown_pair = shown.and_then(Activity::pair);
        recent.echoes.retain(|pair, echo| echo.follow(Some(*pair) == shown_pair, now));
        let is_echo = shown_pair.is_some_and(|pair| recent.echoes.contains_key(&pair));
        let activity = shown.filter(|_| !is_echo);
        recent.activity = activity.map(|activity| (activity, now));
        if recent.is_empty() {
            self.0.remove(id);
        }
        activity
    }

    /// Forgets the activity of a user whose presence is unknown, so that the user's sessions are written again.
    pub fn forget_activity(&mut self, id: &str) {
        if let Some(recent) = self.0.get_mut(id) {
            recent.activity = None;
        }
    }

    /// Removes what concerns users who are not read any more.
    pub fn forget_old(&mut self, now: Instant) {
        self.0.retain(|_, recent| {
            recent.activity = recent.activity.filter(|(_, at)| now < *at + MAX_AGE);
            recent.echoes.retain(|_, echo| now < echo.ends.max(echo.shown_at.unwrap_or(echo.ends)) + MAX_AGE);
            !recent.is_empty()
        });
    }

    /// Returns `None` for a new user at the limit.
    fn entry(&mut self, id: &str) -> Option<&mut Recent> {
        if !self.0.contains_key(id) && self.0.len() < MAX_USERS {
            self.0.insert(id.to_owned(), Recent::default());
        }
        self.0.get_mut(id)
    }
}

impl Recent {
    fn is_empty(&self) -> bool {
        self.echoes.is_empty() && self.activity.is_none()
    }
}

impl Echo {
    fn ended(now: Instant) -> Echo {
        Echo { ends: now, awaited: 0, shown_at: None, written_at: None, polled_at: None, former: (now, None) }
    }

    fn lasts(&self, now: Instant) -> bool {
        now < self.ends
    }

    fn stays_until(&self) -> Option<Instant> {
        let is_polled = self.polled_at >= self.written_at;
        Some(self.written_at? + if is_polled { MIN_SESSION } else { MIN_UNPOLLED_SESSION })
    }

    /// Takes whether Graph shows the pair. Returns whether the pair must still be ignored.
    fn follow(&mut self, is_shown: bool, now: Instant) -> bool {
        let was_shown = self.shown_at.is_some();
        let may_lag = now < self.ends + MAX_LAG;
        let is_expected = self.lasts(now) || self.awaited > 0 && may_lag;
        if is_shown && !was_shown {
            self.awaited = self.awaited.saturating_sub(1);
        }
        self.polled_at = Some(now);
        self.shown_at = is_shown.then_some(now);
        is_expected || is_shown && was_shown && (may_lag || self.written_at.is_some())
    }
}

impl Activity {
    /// Parses the `activity` or the `availability` of a presence. The editions of Microsoft's reference differ in which of the two has
    /// these words, and in their case.
    pub fn parse(word: &str) -> Option<Activity> {
        let words = [
            ("InACall", Activity::Call),
            ("InAConferenceCall", Activity::Conference),
            ("InAMeeting", Activity::Meeting),
            ("Presenting", Activity::Presentation),
        ];
        words.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(word)).map(|(_, activity)| activity)
    }

    /// A presentation is not do not disturb, which lights no lamp and would forward the user's calls.
    pub fn status(self) -> Status {
        match self {
            Activity::Call => Status::OnThePhone,
            Activity::Conference | Activity::Meeting | Activity::Presentation => Status::InConference,
        }
    }

    fn pair(self) -> Option<Pair> {
        match self {
            Activity::Call | Activity::Conference => Some(Pair::InACall),
            Activity::Meeting => None,
            Activity::Presentation => Some(Pair::Presenting),
        }
    }

    /// Returns whether Teams already shows the availability of a pair, or a higher one.
    fn covers(self, pair: Pair) -> bool {
        self == Activity::Presentation || pair == Pair::InACall
    }
}

impl Pair {
    pub fn of(session: Session) -> Option<Pair> {
        match session {
            Session::Set { activity, .. } => Activity::parse(activity)?.pair(),
            Session::None => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CALL: Option<Activity> = Some(Activity::Call);
    const LIFETIME: Duration = Duration::from_secs(900);

    #[test]
    fn a_written_pair_is_ignored_until_graph_has_shown_it_and_then_another() {
        let mut user = User::new();
        user.write(Pair::InACall);
        assert_eq!(user.reads([None]), [None], "Graph lags");
        user.clear();

        assert_eq!(user.reads([None, CALL, CALL, None, CALL]), [None, None, None, None, CALL]);
    }

    #[test]
    fn each_of_two_short_calls_has_its_echo() {
        let mut user = User::new();
        for _ in 0..2 {
            user.write(Pair::InACall);
            user.write(Pair::InACall);
            user.clear();
        }

        assert_eq!(user.reads([CALL, None, CALL, None, CALL]), [None, None, None, None, CALL]);
    }

    #[test]
    fn an_echo_is_ignored_for_as_long_as_graph_shows_it() {
        let mut user = User::new();
        user.write(Pair::InACall);
        user.clear();

        for _ in 0..20 {
            assert_eq!(user.reads([CALL]), [None]);
            user.wait(MAX_LAG);
        }
    }

    #[test]
    fn an_echo_that_never_appears_is_awaited_for_a_limited_time() {
        for (is_cleared, time) in [(true, MAX_LAG), (false, LIFETIME + MAX_LAG)] {
            let mut user = User::new();
            user.write(Pair::InACall);
            if is_cleared {
                user.clear();
            }

            user.wait(time);

            assert_eq!(user.reads([CALL]), [CALL]);
        }
    }

    #[test]
    fn other_pairs_than_the_written_one_count() {
        let mut user = User::new();
        user.write(Pair::InACall);
        let [conference, meeting, presentation] =
            [Activity::Conference, Activity::Meeting, Activity::Presentation].map(Some);

        assert_eq!(user.reads([conference, meeting, presentation]), [None, meeting, presentation]);
    }

    #[test]
    fn a_pair_that_would_look_like_the_activity_in_teams_is_not_written() {
        for (activity, expected) in [
            (None, [true, true]),
            (CALL, [false, true]),
            (Some(Activity::Meeting), [false, true]),
            (Some(Activity::Presentation), [false, false]),
        ] {
            let mut user = User::new();
            user.reads([activity]);

            assert_eq!([Pair::InACall, Pair::Presenting].map(|pair| user.write(pair)), expected);
        }
    }

    #[test]
    fn a_pair_of_the_previous_leader_is_ignored_only_if_graph_shows_it_at_once() {
        for (shown, expected) in
            [([CALL, None, CALL], [None, None, CALL]), ([None, CALL, CALL], [None, CALL, CALL])]
        {
            let mut user = User::new();
            user.echoes.suspect("id", Pair::InACall, user.now);

            assert_eq!(user.reads(shown), expected);
        }
    }

    #[test]
    fn a_refused_session_has_no_echo_but_a_refused_renewal_keeps_its_echo() {
        for (writes, expected) in [(1, CALL), (2, None)] {
            let mut user = User::new();
            for _ in 0..writes {
                user.write(Pair::InACall);
            }

            user.echoes.cancel_write("id", Pair::InACall, user.now);

            assert_eq!(user.reads([CALL]), [expected]);
        }
    }

    #[test]
    fn a_suspected_pair_that_outlasts_the_lag_is_a_call_in_teams() {
        let mut user = User::new();
        user.echoes.suspect("id", Pair::InACall, user.now);
        assert_eq!(user.reads([CALL]), [None]);

        user.wait(MAX_LAG);

        assert_eq!(user.reads([CALL]), [CALL]);
    }

    #[test]
    fn a_session_and_the_gap_after_it_each_last_longer_than_a_round_of_polls() {
        let waits = |user: &User| {
            [Some(Pair::InACall), None].map(|next| user.echoes.time_until_write("id", next, user.now))
        };
        let mut user = User::new();

        user.write(Pair::InACall);
        assert_eq!(waits(&user), [None, Some(MIN_SESSION)]);
        user.wait(MIN_SESSION);
        assert_eq!(waits(&user), [None, Some(MIN_SESSION)], "no poll has followed");
        user.reads([CALL]);
        assert_eq!(waits(&user), [None, None]);
        user.clear();
        assert_eq!(waits(&user), [Some(MIN_SESSION), None]);
    }

    #[test]
    fn nothing_is_kept_of_an_idle_user_or_of_one_who_is_not_read() {
        let mut user = User::new();
        user.reads([CALL, None]);
        assert!(user.echoes.0.is_empty());

        user.reads([CALL]);
        user.write(Pair::Presenting);
        user.wait(LIFETIME + MAX_AGE);
        assert!(user.echoes.0.is_empty());
    }

    struct User {
        echoes: Echoes,
        now: Instant,
    }

    impl User {
        fn new() -> User {
            User { echoes: Echoes::default(), now: Instant::now() }
        }

        fn write(&mut self, pair: Pair) -> bool {
            self.echoes.begin_write("id", pair, LIFETIME, self.now)
        }

        fn clear(&mut self) {
            self.echoes.end_write("id", None, self.now);
        }

        fn reads<const N: usize>(&mut self, shown: [Option<Activity>; N]) -> [Option<Activity>; N] {
            shown.map(|shown| self.echoes.read("id", shown, self.now))
        }

        fn wait(&mut self, time: Duration) {
            self.now += time;
            self.echoes.forget_old(self.now);
        }
    }
}
