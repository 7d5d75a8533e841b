//! A group: its log, the outputs of that log, and the state after its committed entries.

use std::collections::BTreeSet;

use placement::NodeId;
use presence_agent::Ticket;

use super::group_log::GroupLog;
use super::log::{self, Entry, Log, ProposalTimeouts};
use super::real_cluster::RealLog;
use super::replica::Place;
use crate::coverage::Seen;
use crate::flow_faults::FlowFault;
use crate::invariants::{History, Rule};
use crate::names::{Marker, node_id};
use crate::network::Host;
use crate::rng::Rng;
use crate::shape::{Shape, Stress};
use crate::world::{Options, World};

pub struct Group {
    pub log: GroupLog,
    pub committed: History,
    /// The commands that were reported as lost, and those that were committed.
    lost: BTreeSet<CommandName>,
    submitted: BTreeSet<CommandName>,
}

/// Origin, incarnation and ticket.
type CommandName = (NodeId, u64, u64);

impl Group {
    pub fn new(shape: Shape, voters: &BTreeSet<usize>, options: Options, rng: &mut Rng) -> Group {
        if options.has_real_cluster {
            return Group::with(GroupLog::Real(RealLog::default()), History::default());
        }
        // Deadlines hold only with the times of the product. During a longer election a request rightly gets 503.
        let has_takeover = options.flow_case.is_some_and(|case| case.fault == FlowFault::Takeover);
        let has_deadlines = options.half_alive.is_some() || has_takeover;
        let mut settings = log::Settings {
            timeouts: ProposalTimeouts {
                leaderless: rng.between(1_000, 3_000),
                propose_again: rng.between(300, 4_000),
                give_up: match shape.stress {
                    // A command is then reported as lost before the deadline of its write.
                    Some(Stress::Statuses) => rng.between(500, 2_000),
                    _ => rng.between(1_500, 12_000),
                },
            },
            snapshot_every: rng.between(4, 50),
            kept: rng.between(0, 10),
            commits_early: options.commits_early,
            checks_progress: options.half_alive.is_some() && !options.ignores_progress,
            elects_promptly: has_deadlines,
        };
        if has_deadlines {
            settings.timeouts.leaderless = 3_000;
        }
        let log = Log::new(shape.nodes(), voters, settings, Rng::new(rng.next()));
        Group::with(GroupLog::Model(log), History::default())
    }

    pub fn with(log: GroupLog, committed: History) -> Group {
        Group { log, committed, lost: BTreeSet::new(), submitted: BTreeSet::new() }
    }
}

impl World {
    /// Performs the outputs of the model of a log.
    pub fn perform_log(&mut self, group: usize) {
        let GroupLog::Model(log) = &mut self.groups[group].log else { return };
        for output in log.take_outputs() {
            match output {
                log::Output::Send { from, to, message } => self.send_log_message(group, from, to, message),
                log::Output::Apply { node } => self.apply_later(Place { node, group }),
                log::Output::Failed { node, ticket } => {
                    self.seen.count(Seen::CommandFailed);
                    self.at_manager(node, 0, move |world| {
                        world.call(Place { node, group }, |agent, now| {
                            agent.handle_failed(Ticket(ticket), now)
                        });
                    });
                }
                log::Output::Lost { node, ticket } => {
                    self.note_lost(Place { node, group }, ticket);
                    self.at_manager(node, 0, move |world| {
                        world
                            .call(Place { node, group }, |agent, now| agent.handle_lost(Ticket(ticket), now));
                    });
                }
                log::Output::Committed(entry) => {
                    self.commit(group, &entry);
                    self.commit_split(group, &entry);
                }
                log::Output::Vanished(entry) => {
                    self.violated(Rule::ReplicasAgree, format!("the committed {entry:?} was overwritten"));
                }
            }
        }
    }

    /// Notes a command whose outcome the log reports as unknown.
    pub fn note_lost(&mut self, place: Place, ticket: u64) {
        self.seen.count(Seen::CommandLost);
        self.trace(|| format!("{place:?} has lost ticket {ticket}"));
        let name = (node_id(place.node), self.incarnation(place), ticket);
        self.groups[place.group].lost.insert(name);
    }

    /// A cut link loses the message, because the call of the log times out.
    fn send_log_message(&mut self, group: usize, from: usize, to: usize, message: log::Message) {
        if !self.passes(from, to, &message) {
            return;
        }
        let mut arrival = self.network.arrival(Host::Manager(from), Host::Manager(to), self.now);
        if matches!(message, log::Message::Batch { .. }) && from != to {
            arrival = arrival.max(self.managers[from].stalled_until);
        }
        // A leader sends an entry, and a follower acknowledges it, only after the sync.
        if message.needs_sync() {
            arrival += self.network.slow_syncs[to];
        }
        self.at_manager(to, arrival - self.now, move |world| {
            let wall = world.managers[to].wall(world.now);
            world.groups[group].log.model().receive(to, message, world.now, wall);
            world.perform_log(group);
        });
    }

    fn passes(&self, from: usize, to: usize, message: &log::Message) -> bool {
        let (from, to) = (Host::Manager(from), Host::Manager(to));
        // An answer takes the connection of its request.
        let has_connection = message.is_answer() || self.network.opens_connections(from, to);
        let fits = !message.has_commands() || self.network.max_size(from, to).is_none();
        has_connection && fits && !self.network.is_cut(from, to)
    }

    /// Passes a committed entry to the invariants.
    pub fn commit(&mut self, group: usize, entry: &Entry) {
        for submitted in &entry.commands {
            let name = (submitted.origin, submitted.incarnation, submitted.ticket);
            if !self.groups[group].submitted.insert(name) {
                self.seen.count(Seen::CommittedTwice);
            }
            if self.groups[group].lost.contains(&name) {
                self.seen.count(Seen::LostAndCommitted);
            }
            self.trace(|| {
                let markers = Marker::all_in(&submitted.command);
                let command = format!("{:?}", log::read(&submitted.command));
                format!("group {group} commits {} {name:?} {markers:?} {command:.700}", entry.index)
            });
        }
        self.check_committed(group, entry);
    }
}
