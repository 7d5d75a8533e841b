//! At the leader: makes log entries of the commands in the `leader_queue`. At every node its task also runs the `forwarder`.
//!
//! `Proposer` makes entries in the order of the queue, with a limit of entries in flight. A command in an idle log
//! gets an entry of its own at once; while entries are in flight, the next one grows. Entries that openraft refuses
//! after a loss of the leadership are dropped: the nodes that sent the commands propose them again. Then nothing
//! counts as in flight any more, because openraft never answers for an entry that a snapshot of the next leader
//! covers.
//!
//! `Batcher` delays an entry for more commands. An entry costs about the same with one command or a hundred: a write
//! and a sync on every member, and messages each way. Clients whose commands were answered together send their next
//! ones at about the same time. So after an entry with several commands the next one waits shortly until as many have
//! arrived. A single command is not delayed. `Batcher` is a value: time is an argument.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::OptionFuture;
use placement::Urgency;
use proto::v1::LogItem;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tracing::debug;

use crate::clocks::Stamp;
use crate::config::{MAX_UNPACKED_BYTES, NodeLimits};
use crate::entry::{self, ITEM_OVERHEAD};
use crate::groups::deferred_commands::DeferredCommands;
use crate::groups::forwarder::Forwarder;
use crate::propose::Proposals;
use crate::raft::group::{InFlight, Leadership, LeadershipWatch, RaftGroup, Stopped};

/// The task between the commands of a group and openraft. [`Proposals::wake_proposer`] announces all new work for it.
pub struct Proposer {
    raft: RaftGroup,
    proposals: Arc<Proposals>,
    limits: NodeLimits,
    forwarder: Forwarder,
    watch: LeadershipWatch,
    leadership: Leadership,
    items: mpsc::Receiver<(LogItem, Urgency)>,
    /// The commands of the next entry.
    gathered: VecDeque<LogItem>,
    deferred: DeferredCommands,
    batcher: Batcher,
    in_flight: VecDeque<Flight>,
}

/// An entry that openraft has not applied yet.
struct Flight {
    submitted: InFlight,
    /// Without the deferred commands that were held: they have not arrived together, so `Batcher` must not expect as many again.
    commands: usize,
    since: Instant,
}

/// The interval at which a leader that cannot stamp entries yet checks again.
const AWAIT_TIME: Duration = Duration::from_millis(50);

impl Proposer {
    pub fn new(
        raft: RaftGroup,
        proposals: Arc<Proposals>,
        items: mpsc::Receiver<(LogItem, Urgency)>,
        forwarder: Forwarder,
        limits: &NodeLimits,
    ) -> Proposer {
        Proposer {
            watch: raft.leadership(),
            raft,
            proposals,
            limits: limits.clone(),
            forwarder,
            leadership: Leadership::default(),
            items,
            gathered: VecDeque::new(),
            deferred: DeferredCommands::default(),
            batcher: Batcher::new(limits.gather),
            in_flight: VecDeque::new(),
        }
    }

    /// Ends when the group does.
    pub async fn run(mut self) {
        while self.turn().await.is_ok() {}
    }

    /// Does all present work, and waits for the next event.
    async fn turn(&mut self) -> Result<(), Stopped> {
        self.follow_leadership()?;
        self.forwarder.send_waiting(self.leadership);
        let retry_at = self.submit_entries().await?;
        let queued = self.items.len();
        let is_idle = queued == 0 && self.gathered.is_empty() && self.in_flight.is_empty();
        self.proposals.is_writing.store(!is_idle, Ordering::Relaxed);
        self.proposals.metrics.proposals_queued.set(queued as f64);
        let oldest = self.in_flight.front_mut();
        tokio::select! {
            biased;
            Some(is_applied) = OptionFuture::from(oldest.map(|flight| flight.submitted.applied())) => self.end_flight(is_applied),
            () = self.forwarder.ready() => {}
            () = self.proposals.wait_for_work() => {}
            () = sleep_until(retry_at) => {}
        }
        Ok(())
    }

    fn follow_leadership(&mut self) -> Result<(), Stopped> {
        let Some(now) = self.watch.try_changed()? else {
            return Ok(());
        };
        let before = std::mem::replace(&mut self.leadership, now);
        if before != now {
            self.forwarder.leader_changed();
        }
        // openraft may never answer for the entries of an ended leadership. They would count as in flight for ever, and
        // block new entries.
        if (before.term, before.mine) != (now.term, now.mine) {
            self.in_flight.clear();
        }
        Ok(())
    }

    /// Gives openraft the entries that are due. Returns when to try again, if the next entry waits for more commands or for a stamp.
    async fn submit_entries(&mut self) -> Result<Option<Instant>, Stopped> {
        loop {
            let now = Instant::now();
            self.top_up(now);
            let has_room = self.in_flight.len() < self.limits.entries_in_flight.max(1);
            let has_content =
                !self.gathered.is_empty() || self.proposals.records_time.load(Ordering::Relaxed);
            if !has_room || !has_content {
                return Ok(None);
            }
            if !self.has_time() {
                return Ok(Some(now + AWAIT_TIME));
            }
            let is_full = self.gathered.len() >= self.limits.entry_commands;
            if !is_full && let Some(until) = self.gather_until(now) {
                return Ok(Some(until));
            }
            let (entry, commands) = self.next_entry();
            let commands = commands.saturating_sub(self.deferred.finish(self.gathered.len(), now));
            let submitted = self.raft.submit(entry).await.ok_or(Stopped)?;
            self.in_flight.push_back(Flight { submitted, commands, since: now });
        }
    }

    /// Returns until when the next entry waits for more commands; `None` if it is due.
    fn gather_until(&mut self, now: Instant) -> Option<Instant> {
        // A transfer of the leadership waits for the last entry, so waiting for more commands would prolong it.
        if self.raft.is_transferring() {
            return None;
        }
        let gathered = self.gathered.len();
        self.deferred.hold(gathered, now).or_else(|| self.batcher.until(gathered, now))
    }

    /// Handles the end of the oldest entry in flight.
    fn end_flight(&mut self, is_applied: bool) {
        if !is_applied {
            debug!(group = %self.proposals.group, "An entry was refused or overruled");
        }
        if let Some(Flight { commands, since, .. }) = self.in_flight.pop_front() {
            let now = Instant::now();
            self.batcher.applied(commands, self.gathered.len(), now - since, now);
        }
    }

    /// Returns whether an entry can get a stamp. A former leader starts as leader, perhaps alone, and its own clock must not decide how
    /// long the stop was. With a lease it has met the other nodes, so it has read all clocks that it can.
    fn has_time(&self) -> bool {
        self.raft.clock().has_shared_time() || self.raft.leader_state().lease_until(u64::MAX).is_some()
    }

    /// Takes the commands that are there, up to the limit of one entry.
    fn top_up(&mut self, now: Instant) {
        while self.gathered.len() < self.limits.entry_commands.max(1)
            && let Ok((item, urgency)) = self.items.try_recv()
        {
            self.deferred.add(urgency, now);
            self.gathered.push_back(item);
        }
    }

    /// Returns the entry and its number of commands.
    fn next_entry(&mut self) -> (Bytes, usize) {
        self.proposals.records_time.store(false, Ordering::Relaxed);
        let (entry, count) = fill(self.raft.clock().stamp(), &self.gathered, &self.limits);
        let freed = self.gathered.drain(..count).map(|item| item.command.len());
        self.proposals.queue_bytes.add_permits(freed.sum());
        self.proposals.metrics.entries_proposed.increment(1);
        self.proposals.metrics.commands_per_entry.record(count as f64);
        (entry, count)
    }
}

/// Makes an entry of the first commands: as many as fit after compression, but at least one.
fn fill(stamp: Stamp, gathered: &VecDeque<LogItem>, limits: &NodeLimits) -> (Bytes, usize) {
    let mut bytes = 0;
    let fits = |item: &&LogItem| {
        bytes += item.command.len() + ITEM_OVERHEAD;
        bytes <= MAX_UNPACKED_BYTES
    };
    let fitting = gathered.iter().take(limits.entry_commands.max(1)).take_while(fits).count();
    let mut count = fitting.max(1).min(gathered.len());
    loop {
        let entry = entry::encode(stamp, gathered.iter().take(count).cloned().collect());
        if count <= 1 || entry.len() <= limits.entry_bytes {
            return (entry, count);
        }
        count = count.div_ceil(2);
    }
}

/// Sleeps for ever if `until` is `None`.
pub(super) async fn sleep_until(until: Option<Instant>) {
    match until {
        Some(until) => tokio::time::sleep_until(until).await,
        None => std::future::pending().await,
    }
}

/// After a slow entry the next one waits longer than `NodeLimits::gather`: this many times as long as the slow one took. Fewer and larger
/// entries relieve a busy processor or disk.
const SLOW_ENTRY_FACTOR: u32 = 3;
/// That longer wait has two limits: this time for each expected command, so that light load adds no latency, and [`MAX_WAIT`].
const MAX_WAIT_PER_COMMAND: Duration = Duration::from_micros(300);
const MAX_WAIT: Duration = Duration::from_millis(10);

/// Call `applied` for each applied entry. Before making the next one, wait until the time that `until` returns.
#[derive(Debug)]
pub struct Batcher {
    usual: Duration,
    waiting: Option<Gathering>,
}

#[derive(Debug)]
struct Gathering {
    /// The next entry waits until it has this many commands.
    enough: usize,
    until: Instant,
}

impl Batcher {
    pub fn new(usual: Duration) -> Batcher {
        Batcher { usual, waiting: None }
    }

    /// Records that an entry with `commands` commands is applied, `took` after it was made, while `gathered` others wait.
    pub fn applied(&mut self, commands: usize, gathered: usize, took: Duration, now: Instant) {
        let enough = gathered + commands;
        let wait = (took * SLOW_ENTRY_FACTOR)
            .min(MAX_WAIT_PER_COMMAND * enough as u32)
            .min(MAX_WAIT)
            .max(self.usual);
        self.waiting = (commands > 1).then_some(Gathering { enough, until: now + wait });
    }

    /// Returns until when an entry with `gathered` commands must wait; `None` if it need not.
    pub fn until(&self, gathered: usize, now: Instant) -> Option<Instant> {
        let waiting = self.waiting.as_ref()?;
        (gathered < waiting.enough && now < waiting.until).then_some(waiting.until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMAND: usize = 1000;

    /// Commands that cannot be compressed.
    fn gathered(count: u64) -> VecDeque<LogItem> {
        let mut draw = 1_u64;
        let mut byte = || {
            draw = draw.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (draw >> 56) as u8
        };
        let mut command = || -> Vec<u8> { (0..COMMAND).map(|_| byte()).collect() };
        (0..count)
            .map(|ticket| LogItem { origin: 1, incarnation: 1, ticket, command: command().into() })
            .collect()
    }

    fn commands_in(gathered: &VecDeque<LogItem>, limits: &NodeLimits) -> usize {
        let (entry, count) = fill(Stamp::new(1, None), gathered, limits);
        assert!(count == 1 || entry.len() <= limits.entry_bytes);
        assert_eq!(entry::decode(1, 1, entry).unwrap().0.commands.len(), count);
        count
    }

    #[test]
    fn similar_commands_share_an_entry_beyond_its_uncompressed_size() {
        let limits = NodeLimits::default();
        let alike = gathered(1).into_iter().cycle().take(200).collect();

        assert_eq!(commands_in(&alike, &limits), 200);
        assert!(commands_in(&gathered(200), &limits) < 200);
    }

    #[test]
    fn an_entry_has_at_least_one_command_and_at_most_the_limit() {
        let limits = NodeLimits { entry_bytes: COMMAND / 2, entry_commands: 3, ..NodeLimits::default() };

        assert_eq!(commands_in(&gathered(2), &limits), 1);
        assert_eq!(commands_in(&gathered(9), &NodeLimits { entry_bytes: 9 * COMMAND, ..limits }), 3);
    }

    const USUAL: Duration = Duration::from_millis(3);
    const QUICK: Duration = Duration::from_micros(500);

    #[test]
    fn a_single_command_is_not_delayed() {
        let (mut gather, now) = (Batcher::new(USUAL), Instant::now());
        assert_eq!(gather.until(1, now), None);

        gather.applied(1, 0, QUICK, now);

        assert_eq!(gather.until(1, now), None);
    }

    #[test]
    fn after_a_shared_entry_the_next_one_waits_for_as_many_commands() {
        let (mut gather, now) = (Batcher::new(USUAL), Instant::now());

        gather.applied(10, 6, QUICK, now);

        assert_eq!(gather.until(15, now), Some(now + USUAL));
        assert_eq!(gather.until(16, now), None);
    }

    #[test]
    fn many_commands_are_waited_for_longer_after_a_slow_entry() {
        let (mut gather, now) = (Batcher::new(USUAL), Instant::now());
        let mut wait = |commands, took_ms| {
            gather.applied(commands, 0, Duration::from_millis(took_ms), now);
            gather.until(1, now).map(|until| (until - now).as_millis())
        };

        assert_eq!(wait(200, 1), Some(3));
        assert_eq!(wait(200, 2), Some(6));
        assert_eq!(wait(200, 100), Some(10));
        assert_eq!(wait(20, 100), Some(6));
        assert_eq!(wait(5, 100), Some(3));
    }

    #[test]
    fn the_wait_has_a_limit() {
        let (mut gather, now) = (Batcher::new(USUAL), Instant::now());

        gather.applied(2, 0, QUICK, now);

        assert_eq!(gather.until(1, now + USUAL), None);
    }
}
