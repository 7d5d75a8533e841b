//! The times of leases, elections and takeovers. All are multiples of the heartbeat, so no configuration can change their order.
//!
//! Why the old and the new owner of a subscription do not send at once:
//!
//! 1. An owner sends only with a lease. The lease ends [`RaftTimings::lease`] after a majority last acknowledged the leader, and no later
//!    than that time after the owner's own last answer (`lease`).
//! 2. That majority votes for no other leader during the lease (`vote_guard`), so only this leader can give the subscriptions away.
//! 3. The leader does that only when [`RaftTimings::member_lease`] returns `Ended`, which takes longer than a lease. The consumer gets
//!    that result, and has no time-out of its own.
//! 4. Each later lease is valid only after the owner has applied the leader's log, and so has lost the subscriptions (`lease`). The leader
//!    itself must have applied all that earlier leaders wrote; the later takeovers are its own.
//!
//! The consumer skips step 3 for a planned move, for a refresh that reaches another manager, and for an owner that is removed, has
//! restarted, or has reported that it cannot serve. The old owner then sends until it has applied the move, or until its lease ends.
//! `lease` describes a short gap in step 4. And the lease is checked when a message is made, so a pause or a slow link can deliver the
//! message later. In all these cases the epoch decides: the new owner numbers its messages from a higher epoch, so a phone that has one of
//! them rejects the old owner's (RFC 3261 section 12.2.2).

use std::time::Duration;

use placement::{MemberLease, timeouts};

/// An append waits for the follower's disk. If it were given up and repeated sooner, a slow follower would store one record with each
/// sync, and never catch up.
pub const APPEND_WAIT: Duration = Duration::from_secs(3);

/// The timings of one node. All members need the same `heartbeat`: an owner measures its lease, and the leader the wait for its end.
#[derive(Clone, Debug)]
pub struct RaftTimings {
    /// Only tests use another value than that of [`Self::DEFAULT`].
    pub heartbeat: Duration,
    /// A group whose members are healthy for this time is transferred to its preferred leader.
    pub settle: Duration,
    /// A leaving member keeps its vote for this time, while others take over what it serves. The former replica of one group has half of it.
    pub leave_grace: Duration,
}

// An order that holds for one heartbeat holds for all.
const _: () = {
    let timings = RaftTimings::DEFAULT;
    // A grant may be two heartbeats old when it arrives, and the next grant may be a heartbeat late.
    timeouts::above(timings.lease(), timings.heartbeats(4));
    // Otherwise the voters would still refuse the first candidate.
    timeouts::below(timings.lease(), timings.election_min());
    timeouts::below(timings.election_min(), timings.election_max());
    timeouts::below(timings.election_max().saturating_add(timings.answer_wait()), timeouts::ELECTION);
    // Otherwise two owners would send at once.
    timeouts::below(timings.lease(), timings.lease_end());
    timeouts::below(timings.lease_end(), timings.takeover());
    assert!(timings.lease().as_millis() == 450, "managers of earlier releases count with this lease");
};

impl RaftTimings {
    pub const DEFAULT: RaftTimings = RaftTimings {
        heartbeat: Duration::from_millis(100),
        settle: Duration::from_secs(10),
        leave_grace: Duration::from_secs(5),
    };

    /// Returns what a leader knows about the lease of a member whose last answer is `silence` ago. `withheld_for`: for how long the leader
    /// has granted that member no lease, if the member is held down (`progress`).
    pub fn member_lease(&self, silence: Duration, withheld_for: Option<Duration>) -> MemberLease {
        match withheld_for {
            _ if silence >= self.takeover() => MemberLease::Ended,
            // The rule of progress has been patient already, and grants nothing for seconds. A longer wait would only freeze the lamps.
            Some(time) if time >= self.lease_end() => MemberLease::Ended,
            None if silence < self.heartbeats(3) => MemberLease::Renewed,
            _ => MemberLease::Expiring,
        }
    }

    /// Returns for how long a voter refuses other candidates after a message of its leader, and so for how long owners may rely on it.
    pub const fn lease(&self) -> Duration {
        self.half_heartbeats(9)
    }

    /// Returns the shortest time without a leader after which a follower asks for pre-votes.
    pub const fn election_min(&self) -> Duration {
        self.heartbeats(5)
    }

    /// Returns the longest such time.
    pub const fn election_max(&self) -> Duration {
        self.half_heartbeats(15)
    }

    /// Returns the silence after which a member loses what it owns. It exceeds the lease so far that a short stall moves nothing.
    pub const fn takeover(&self) -> Duration {
        self.lease().saturating_add(self.heartbeats(3))
    }

    /// Returns the time after which the answer to an append is late: it hardly extends the lease.
    pub const fn late_answer(&self) -> Duration {
        self.lease().saturating_sub(self.half_heartbeats(1))
    }

    /// Returns how long pre-votes are valid, and how long a candidate is left undisturbed.
    pub const fn answer_wait(&self) -> Duration {
        self.heartbeats(2)
    }

    pub const fn heartbeats(&self, count: u32) -> Duration {
        self.heartbeat.saturating_mul(count)
    }

    /// Returns the time after a grant at which its lease has ended, even on a clock that is a tenth slower.
    const fn lease_end(&self) -> Duration {
        self.lease().saturating_add(self.half_heartbeats(1))
    }

    const fn half_heartbeats(&self, count: u64) -> Duration {
        Duration::from_micros(self.heartbeat.as_micros() as u64 * count / 2)
    }
}

impl Default for RaftTimings {
    fn default() -> RaftTimings {
        RaftTimings::DEFAULT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_member_is_replaced_after_750_ms_and_a_held_down_member_after_500_ms() {
        for (silence, withheld_for, expected) in [
            (299, None, MemberLease::Renewed),
            (300, None, MemberLease::Expiring),
            (749, None, MemberLease::Expiring),
            (750, None, MemberLease::Ended),
            (0, Some(0), MemberLease::Expiring),
            (749, Some(499), MemberLease::Expiring),
            (500, Some(500), MemberLease::Ended),
            (750, Some(0), MemberLease::Ended),
        ] {
            let withheld_for = withheld_for.map(Duration::from_millis);

            let lease = RaftTimings::DEFAULT.member_lease(Duration::from_millis(silence), withheld_for);

            assert_eq!(lease, expected, "{silence} ms, {withheld_for:?}");
        }
    }

    #[test]
    fn no_heartbeat_lets_a_takeover_begin_during_a_lease() {
        for heartbeat in [1, 50, 300, 10_000].map(Duration::from_millis) {
            let timings = RaftTimings { heartbeat, ..RaftTimings::DEFAULT };

            for withheld_for in [None, Some(timings.lease())] {
                assert_eq!(timings.member_lease(timings.lease(), withheld_for), MemberLease::Expiring);
            }
        }
    }
}
