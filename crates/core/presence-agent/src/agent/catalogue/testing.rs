//! Two managers with an agent for each group, and logs that a test can stop at any replica.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use placement::{GroupId, NodeId, Slot, SlotTable, Urgency};
use presence::time::Timestamp;
use prost::Message as _;
use proto::v1;
use proto::v1::command::Kind;
use sip::{Instant, Message, MessageLimits, ResponseWriter};

use crate::agent::driver::{Input, Shell};
use crate::agent::testing::{config, now};
use crate::api::{ApiReply, ApiRequest, ApiTicket};
use crate::auth::{Authorisation, AuthorisationPriority, AuthorisationRequest};
use crate::exchange::{FeedUpdate, FromRouter, ToRouter};
use crate::shard::Level;
use crate::{Agent, AgentConfig, AgentOutput, LeaderView, LogEntry, Now, Silence, Ticket};

pub const ONE: NodeId = NodeId(1);
pub const TWO: NodeId = NodeId(2);
/// The group of the catalogue, and the group of all other slots.
pub const HOME: GroupId = GroupId(1);
pub const USERS: GroupId = GroupId(2);

type Replica = (NodeId, GroupId);

pub struct TwoManagers {
    pub agents: BTreeMap<Replica, Agent>,
    pub leader: NodeId,
    /// These replicas neither apply their logs nor run their timers.
    pub paused: BTreeSet<Replica>,
    pub lab: Surroundings,
}

pub struct Surroundings {
    pub now: Now,
    pub lost: Option<GroupId>,
    pub reply: Option<ApiReply>,
    /// The NOTIFYs with their senders.
    pub notifies: Vec<(NodeId, String)>,
    logs: BTreeMap<GroupId, Vec<(NodeId, Ticket, Bytes, Timestamp)>>,
    driven: Replica,
    passed: Vec<(Replica, Input)>,
}

impl TwoManagers {
    pub fn start() -> TwoManagers {
        TwoManagers::start_after(Level::HIGHEST, Vec::new())
    }

    /// Starts the managers on logs that an older release has left at `level`. That of [`USERS`] has these commands.
    pub fn start_after(level: Level, commands: Vec<Kind>) -> TwoManagers {
        let of_users = Slot::all().filter(|slot| *slot != Slot::of(&catalogue::catalogue_key()));
        let slots = SlotTable::round_robin(1).with_moved(of_users.map(|slot| (slot, USERS)));
        let agents = [(ONE, HOME), (ONE, USERS), (TWO, HOME), (TWO, USERS)].map(|(node, group)| {
            let config = AgentConfig {
                node,
                rank: node,
                group,
                level: level.recorded(),
                initial_slots: slots.clone(),
                ..config(true)
            };
            let mut agent = Agent::new(config, now());
            agent.handle(Input::Router(FromRouter::BeginAgain), now());
            ((node, group), agent)
        });
        let mut lab = Surroundings {
            now: now(),
            lost: None,
            reply: None,
            notifies: Vec::new(),
            logs: BTreeMap::new(),
            driven: (ONE, HOME),
            passed: Vec::new(),
        };
        if level < Level::LOWEST {
            let boot = Kind::Boot(v1::Boot { node: ONE.0, level: level.recorded(), ..v1::Boot::default() });
            let entry = |kind| {
                (NodeId(0), Ticket(0), v1::Command { kind: Some(kind) }.encode_to_vec().into(), now().log)
            };
            lab.logs.insert(HOME, vec![entry(boot.clone())]);
            lab.logs.insert(USERS, [boot].into_iter().chain(commands).map(entry).collect());
        }
        let mut managers = TwoManagers { agents: agents.into(), leader: ONE, paused: BTreeSet::new(), lab };
        managers.run(20);
        managers
    }

    /// Raises the cluster to the lowest level at which the agents serve.
    pub fn raise_level(&mut self) {
        self.agents.values_mut().for_each(|agent| agent.set_level(Level::LOWEST.recorded()));
    }

    pub fn pass(&mut self, replica: Replica, input: Input) {
        self.agents.get_mut(&replica).unwrap().handle(input, self.lab.now);
    }

    pub fn ask(&mut self, group: GroupId, request: ApiRequest) -> ApiReply {
        self.pass((self.leader, group), Input::Api(ApiTicket(1), request));
        self.until(|managers| managers.lab.reply.is_some());
        self.lab.reply.take().unwrap()
    }

    /// Returns the number of steps.
    #[track_caller]
    pub fn until(&mut self, is_done: impl Fn(&TwoManagers) -> bool) -> usize {
        for steps in 0..200 {
            if is_done(self) {
                return steps;
            }
            self.step();
        }
        panic!("the condition is not reached");
    }

    pub fn run(&mut self, steps: usize) {
        (0..steps).for_each(|_| self.step());
    }

    /// Lets 50 ms pass, in which each replica applies what was proposed before.
    fn step(&mut self) {
        self.lab.now.monotonic = Instant(self.lab.now.monotonic.0 + 50);
        self.lab.now.log = Timestamp(self.lab.now.log.0 + 50);
        for (&(node, group), agent) in
            self.agents.iter_mut().filter(|(replica, _)| !self.paused.contains(replica))
        {
            let log = self.lab.logs.entry(group).or_default();
            for (proposer, ticket, command, stamp) in &log[agent.applied() as usize..] {
                let commands = vec![((*proposer == node).then_some(*ticket), command.clone())];
                agent.handle_entry(
                    LogEntry { commands, ..LogEntry::new(agent.applied() + 1, stamp.0) },
                    self.lab.now,
                );
            }
            let other = if node == ONE { TWO } else { ONE };
            let silences = [Silence {
                node: other,
                lease: placement::MemberLease::Renewed,
                incarnation: 1,
                rank: other,
            }];
            let leading = LeaderView { term: 1, silences: &silences, withdrawn: &[] };
            agent.handle_timeout(self.lab.now, (node == self.leader).then_some(leading));
            self.lab.driven = (node, group);
            agent.drive(&mut self.lab);
        }
        for (replica, input) in std::mem::take(&mut self.lab.passed) {
            self.pass(replica, input);
        }
    }
}

impl Shell for Surroundings {
    fn now(&self, _: u64) -> Now {
        self.now
    }

    fn propose(&mut self, ticket: Ticket, command: Bytes, _: Urgency) -> bool {
        let (node, group) = self.driven;
        self.logs.entry(group).or_default().push((node, ticket, command, self.now.log));
        true
    }

    fn authorise(
        &mut self,
        _: Ticket,
        _: AuthorisationRequest,
        _: String,
        _: AuthorisationPriority,
    ) -> Option<Authorisation> {
        Some(Authorisation::allowed())
    }

    fn is_lost(&self, group: GroupId) -> bool {
        self.lost == Some(group)
    }

    fn perform(&mut self, _: &mut Agent, output: AgentOutput) {
        match output {
            AgentOutput::Reply { reply, .. } => self.reply = Some(reply),
            AgentOutput::Send { bytes, .. } => {
                self.notifies.push((self.driven.0, String::from_utf8_lossy(&bytes).into_owned()));
                let accepted = ResponseWriter::new(&parse(bytes), 200).finish();
                self.passed.push((self.driven, Input::Response(parse(accepted))));
            }
            AgentOutput::Diverged { .. } | AgentOutput::Stop(_) => panic!("{output:?}"),
            _ => {}
        }
    }

    fn route(&mut self, message: ToRouter) {
        let ToRouter::Publish(mut updates) = message else {
            panic!("these tests need only feeds: {message:?}")
        };
        updates.retain(|update| {
            !matches!(update, FeedUpdate::Quota { .. } | FeedUpdate::QuotaPage(_) | FeedUpdate::QuotaScope(_))
        });
        let (node, source) = self.driven;
        let listener = if source == HOME { USERS } else { HOME };
        self.passed.push(((node, listener), Input::Router(FromRouter::Feed(source, updates))));
    }
}

pub fn parse(bytes: Bytes) -> Message {
    Message::parse(bytes, &MessageLimits::default()).unwrap()
}
