//! All calls into the presence agent and its shard.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use placement::{GroupId, NodeId, PresentityKey, SlotTable, Split, rendezvous};
use presence::position::Position;
use presence::time::Timestamp;
use presence_agent::api::{ApiReply, ApiRequest, ApiTicket, PresentityState};
use presence_agent::auth::{Authorisation, AuthorisationRequest, Priority};
use presence_agent::config::Settings;
use presence_agent::driver::{Input, Shell};
use presence_agent::shard::{CommandRefusal, Outcome, Shard};
use presence_agent::{Agent, Config, Leading, LinkId, LogEntry, Now, Output, Silence, Ticket};

use crate::log::{self, Entry};
use crate::names::{DISPATCHER, SECRET};

/// The agent of one group at one node.
pub struct Replica {
    agent: Agent,
    followers: Vec<GroupId>,
}

pub enum Call {
    Input(Input),
    Entry(LogEntry),
    Restore(log::Snapshot),
    Failed(Ticket),
    Lost(Ticket),
    Level(u32),
    /// All followers at other managers, and the new one.
    Followers(Vec<GroupId>, Option<GroupId>),
    /// Only performs the outputs.
    Nothing,
    /// At a leader with its term, and for how many ms each other node has not answered.
    Timeout(Option<(u64, Vec<(usize, u64)>)>),
}

/// The shell of one call. It collects what the agent asks for.
pub struct Outputs {
    pub outputs: Vec<Output>,
    /// For the agents of other groups.
    pub passed: Vec<(usize, Input)>,
    now: Now,
    groups: BTreeSet<GroupId>,
}

/// The state of a group after its committed entries, from which the invariants read what is stored.
#[derive(Default)]
pub struct Committed(Shard);

/// A stored document or source.
pub struct Stored<'a> {
    pub name: &'a str,
    pub document: &'a Bytes,
    pub changed_at: Position,
}

pub const LINK: LinkId = LinkId(1);

pub fn node_id(node: usize) -> NodeId {
    NodeId(node as u64 + 1)
}

pub fn group_id(group: usize) -> GroupId {
    GroupId(group as u32 + 1)
}

fn rank(node: usize) -> NodeId {
    rendezvous::rank_of(&format!("manager-{node}"))
}

impl Replica {
    pub fn start(
        (node, group): (usize, usize),
        slots: SlotTable,
        incarnation: u64,
        level: u32,
        now: Now,
    ) -> Replica {
        let settings = Settings {
            feature_code: "*48".into(),
            trust_asserted_identity: true,
            confirm_unlisted_watchers: Some(false),
            ..Settings::for_tests()
        };
        let config = Config {
            level,
            node: node_id(node),
            rank: rank(node),
            group: group_id(group),
            incarnation,
            open: false,
            initial_slots: slots,
            sent_by: format!("10.0.0.{node}:7070"),
            settings,
            ..Config::for_tests(SECRET)
        };
        let mut agent = Agent::new(config, now);
        agent.handle_dispatchers([(DISPATCHER.parse().expect("an address"), LINK)].into(), now);
        Replica { agent, followers: Vec::new() }
    }

    pub fn call(&mut self, call: Call, now: Now) -> Outputs {
        let agent = &mut self.agent;
        match call {
            Call::Input(input) => agent.handle(input, now),
            Call::Entry(entry) => agent.handle_entry(entry, now),
            Call::Restore(snapshot) => agent.restore(snapshot.chunks.to_vec(), snapshot.index, now),
            Call::Failed(ticket) => agent.handle_failed(ticket, now),
            Call::Lost(ticket) => agent.handle_lost(ticket, now),
            Call::Nothing => {}
            Call::Level(level) => agent.set_level(level),
            Call::Followers(all, new) => {
                agent.set_listeners(all.clone());
                new.into_iter().for_each(|follower| agent.add_follower(follower));
                self.followers = all;
            }
            Call::Timeout(None) => agent.handle_timeout(now, None),
            Call::Timeout(Some((term, silences))) => {
                let silence = |(node, lasted)| Silence {
                    node: node_id(node),
                    incarnation: 0,
                    lasted: Duration::from_millis(lasted),
                    rank: rank(node),
                };
                let silences: Vec<_> = silences.into_iter().map(silence).collect();
                agent.handle_timeout(now, Some(Leading { term, silences: &silences, withdrawn: &[] }));
            }
        }
        let groups = agent.slots().groups().into_iter().chain(self.followers.iter().copied()).collect();
        let mut outputs = Outputs { outputs: Vec::new(), passed: Vec::new(), now, groups };
        agent.drive(&mut outputs);
        outputs
    }

    pub fn set_slots(&mut self, slots: &SlotTable, now: Now) {
        if self.agent.slots() != slots {
            self.agent.set_slots(slots, now);
        }
    }

    /// Returns the first state of the new group.
    pub fn split(&mut self, split: &Split, now: Now) -> Vec<Bytes> {
        self.agent.split(split, now).chunks().collect()
    }

    pub fn await_opening(&mut self, now: Now) {
        self.agent.await_opening(now);
    }

    /// Returns the time on the node's monotonic clock, in ms.
    pub fn poll_timeout(&self) -> u64 {
        self.agent.poll_timeout().0
    }

    pub fn snapshot(&self) -> Vec<Bytes> {
        self.agent.snapshot().chunks().collect()
    }

    /// Returns the state that an operator sees; `None` while the agent does not serve.
    pub fn state(&mut self, key: PresentityKey, now: Now) -> Option<PresentityState> {
        match self.call(Call::Input(Input::Api(ApiTicket(0), ApiRequest::State(key))), now).outputs.pop() {
            Some(Output::Reply { reply: ApiReply::State(state), .. }) => Some(state),
            _ => None,
        }
    }
}

impl Shell for Outputs {
    fn now(&self, _: u64) -> Now {
        self.now
    }

    fn propose(&mut self, ticket: Ticket, command: Bytes) -> bool {
        self.outputs.push(Output::Propose { ticket, command });
        true
    }

    fn authorise(
        &mut self,
        ticket: Ticket,
        question: AuthorisationRequest,
        source: String,
        priority: Priority,
    ) -> Option<Authorisation> {
        self.outputs.push(Output::Authorise { ticket, question, source, priority });
        None
    }

    fn perform(&mut self, _: &mut Agent, output: Output) {
        self.outputs.push(output);
    }

    fn ready_groups(&self) -> impl Iterator<Item = GroupId> {
        self.groups.iter().copied()
    }

    fn pass(&mut self, group: GroupId, input: Input) {
        self.passed.push((group.0 as usize - 1, input));
    }
}

impl Committed {
    pub fn restored(chunks: Vec<Bytes>, index: u64) -> Committed {
        Committed(Shard::restore(chunks, index).expect("a shard has written it"))
    }

    pub fn split(&mut self, split: &Split, index: u64) -> Vec<Bytes> {
        self.0.split(split, index).chunks().collect()
    }

    /// Applies one command of an entry. Returns whether the command came after its deadline.
    pub fn apply(&mut self, entry: &Entry, offset: usize) -> bool {
        if offset == 0 {
            self.0.begin_entry(entry.term, Default::default());
        }
        let command = log::read(&entry.commands[offset].command);
        let applied = self.0.apply(command, Position::new(entry.index, offset), Timestamp(entry.stamp));
        matches!(applied.outcome, Outcome::Refused(CommandRefusal::Late))
    }

    pub fn level(&self) -> u32 {
        self.0.level().number()
    }

    pub fn has_phones(&self, key: &PresentityKey) -> bool {
        self.0.presentity(key).is_some_and(|state| state.is_reachable())
    }

    pub fn is_leaving(&self, key: &PresentityKey) -> bool {
        self.0.roster().is_leaving(key.as_str())
    }

    /// Returns the documents and sources of a presentity or a domain.
    pub fn stored(&self, key: &PresentityKey) -> impl Iterator<Item = Stored<'_>> {
        self.0.presentity(key).into_iter().flat_map(|state| {
            let documents =
                state.documents.iter().map(|(name, stored)| (name, &stored.document, stored.changed_at));
            let sources =
                state.sources.iter().map(|(name, source)| (&**name, &source.document, source.documented_at));
            documents.chain(sources).map(|(name, document, changed_at)| Stored { name, document, changed_at })
        })
    }
}
