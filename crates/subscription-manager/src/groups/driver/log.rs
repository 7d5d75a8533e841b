//! What an agent gets from the log of its group: the clocks with the lease, the entries, and what the leader knows of the other members.
//!
//! `tests/sim` compiles this file too, and runs it between real agents and real nodes. So it imports nothing of this crate.

use std::time::Duration;

use cluster::{CommittedEntry, Group};
use placement::{Topology, rendezvous};
use presence::time::Timestamp;
use presence_agent::{Agent, LeaderView, LogEntry, Now, Silence, Ticket};
use sip::Instant;

/// Provides the time for an agent.
#[derive(Clone, Copy)]
pub struct Clock {
    started: std::time::Instant,
}

impl Clock {
    /// Returns a clock whose monotonic time begins at `started`.
    pub fn since(started: std::time::Instant) -> Clock {
        Clock { started }
    }

    /// Returns the time for an agent that has applied the entries of `group` up to `applied`.
    pub fn now(&self, group: &Group, applied: u64) -> Now {
        Now {
            monotonic: self.instant(tokio::time::Instant::now().into_std()),
            log: Timestamp(group.now().log),
            unix: group.wall_time() / 1_000,
            lease: group.lease_until(applied).map_or(Instant(0), |until| self.instant(until)),
        }
    }

    /// Converts to the clock of the runtime.
    pub fn at(&self, instant: Instant) -> tokio::time::Instant {
        (self.started + Duration::from_millis(instant.0)).into()
    }

    fn instant(&self, at: std::time::Instant) -> Instant {
        Instant(at.saturating_duration_since(self.started).as_millis() as u64)
    }
}

/// Converts a log entry. Only the commands of this start of this node get their tickets, because an earlier start has used the same
/// tickets for other requests.
pub fn entry(group: &Group, entry: CommittedEntry) -> LogEntry {
    let commands = entry.commands.into_iter().map(|submitted| {
        let is_own = submitted.origin == group.node() && submitted.incarnation == group.incarnation();
        (is_own.then_some(Ticket(submitted.ticket)), submitted.command)
    });
    LogEntry {
        index: entry.index,
        term: entry.term,
        stamp: Timestamp(entry.stamp.log),
        calendar: entry.stamp.calendar,
        commands: commands.collect(),
    }
}

/// Passes a time-out to an agent. The agent of the leader decides takeovers, so it also gets the state of the other members.
pub fn handle_timeout(agent: &mut Agent, group: &Group, topology: &Topology, now: Now) {
    let Some(leading) = group.leading() else { return agent.handle_timeout(now, None) };
    let silence = |(node, lease)| {
        let member = topology.members.get(&node);
        let incarnation = member.map_or(0, |member| member.incarnation);
        let rank = member.map_or(node, |member| rendezvous::rank_of(&member.name));
        Silence { node, lease, incarnation, rank }
    };
    let silences: Vec<_> = leading.leases.into_iter().map(silence).collect();
    let withdrawn: Vec<_> = topology.withdrawn_from(group.id()).collect();
    let leading = LeaderView { term: leading.term, silences: &silences, withdrawn: &withdrawn };
    agent.handle_timeout(now, Some(leading));
}
