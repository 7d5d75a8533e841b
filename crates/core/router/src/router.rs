//! The router of a manager: joins its agents, the groups at other managers, and the streams of other managers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use placement::topology::{MAX_GROUPS, MAX_MEMBERS};
use placement::{GroupId, NodeId, Slot, SlotTable, Split, Topology};
use presence_agent::LinkId;
use presence_agent::api::{ApiReply, ApiRequest};
use presence_agent::exchange::{
    CallFailure, CallNumber, CallResult, FeedUpdate, FromRouter, RoutedAnswer, RoutedCall, RoutedRequest,
    ToRouter,
};
use proto::v1::RecordPart;
use sip::Instant;

use crate::agents::{AgentStatus, LocalAgent};
use crate::backlog::Backlog;
use crate::calls::{Callee, Caller, OpenCalls};
use crate::messages::{FromReplica, StreamId, ToReplica};
use crate::outputs::{Outputs, RouterBound, RouterOutput, RouterWakeup, StreamEnd, UnexpectedInput};
use crate::quotas::Quotas;
use crate::remote::{Context, RemoteGroups};
use crate::replica_stream::{ReplicaStream, origin_of, routed_link};
use crate::routes::{AgentState, GroupLocation, GroupRoutes};

/// The interval of [`Router::handle_tick`].
pub const TICK: Duration = Duration::from_millis(100);
/// Allows two streams for each manager and group: while a stream is replaced, the old one is still open.
const MAX_STREAMS: usize = 2 * MAX_MEMBERS * MAX_GROUPS;

/// The state machine that connects the groups of a cluster at one manager.
///
/// # Contract
///
/// There are four kinds of methods.
///
/// 1. **What exists:** [`set_topology`](Self::set_topology), [`split`](Self::split), [`set_slots`](Self::set_slots), and for each agent
///    [`add_agent`](Self::add_agent), [`set_status`](Self::set_status), [`remove_agent`](Self::remove_agent). From these the router derives
///    its [`routes`](Self::routes).
/// 2. **Inputs:** of the manager [`request`](Self::request), [`respond`](Self::respond), [`call`](Self::call) and
///    [`send_history`](Self::send_history); of an agent [`handle_agent`](Self::handle_agent); of a stream [`accept`](Self::accept),
///    [`handle_to_replica`](Self::handle_to_replica), [`handle_from_replica`](Self::handle_from_replica) and
///    [`handle_closed`](Self::handle_closed); and [`handle_tick`](Self::handle_tick) every [`TICK`], or less often unless
///    [`GroupRoutes::needs_ticks`].
/// 3. **Outputs:** after any other method that takes `&mut self`, drain [`poll_wakeup`](Self::poll_wakeup), and perform all of
///    [`poll_output`](Self::poll_output) in order.
/// 4. **Polls:** after its wake-up, an agent takes [`poll_agent`](Self::poll_agent), and a stream
///    [`poll_to_replica`](Self::poll_to_replica) or [`poll_from_replica`](Self::poll_from_replica). Poll only when the receiver has room:
///    updates replace each other while they wait here. A poll that leaves something behind causes another wake-up.
///
/// The shell must deliver what it has polled in order, or close the stream. An agent must have the slots of the present routes before it
/// gets what was polled. For a group that is [`GroupLocation::Here`], the shell may pass requests straight to the agent.
///
/// In return:
///
/// - Each call gets exactly one answer, and is never sent twice.
/// - A listener gets the feed of a group from one replica at a time. After any loss or change of the replica the feed begins again.
/// - An update never overtakes an earlier answer of the same group.
/// - A SIP request gets a 503 only if no copy that this router passed on can have been processed.
/// - An input that is neither used nor refused causes a [`RouterEvent`](crate::RouterEvent).
#[derive(Debug)]
pub struct Router {
    node: NodeId,
    limits: RouterLimits,
    topology: Arc<Topology>,
    routes: GroupRoutes,
    agents: BTreeMap<GroupId, LocalAgent>,
    remote: RemoteGroups,
    replica_streams: BTreeMap<StreamId, ReplicaStream>,
    calls: OpenCalls,
    quotas: Quotas,
    outputs: Outputs,
    ticked_at: Instant,
}

#[derive(Clone, Debug)]
pub struct RouterLimits {
    /// SIP requests that wait for one group. Above: they get no response, because a copy may be waiting, and the dispatcher uses the next
    /// manager.
    pub requests: usize,
    /// Calls without an answer. Above: [`CallFailure::Overloaded`]. Agents get that at half the number, so lists leave room for the API.
    pub calls: usize,
    /// Records of the SIP requests of the last 32 s that went to the replicas of one group. Above: the older half is dropped.
    pub passed_requests: usize,
    /// For the responses of other managers.
    pub sip: sip::MessageLimits,
}

/// The listeners that get some updates.
#[derive(Clone, Copy)]
enum Audience {
    All,
    /// Those that wait for the feed to begin again.
    Waiting,
}

/// Makes the context of the remote groups. A method would borrow the whole router, and so those groups too.
macro_rules! context {
    ($router:ident, $now:expr) => {
        &mut Context {
            now: $now,
            node: $router.node,
            topology: &$router.topology,
            sip_limits: &$router.limits.sip,
            calls: &mut $router.calls,
            outputs: &mut $router.outputs,
        }
    };
}

/// Where the groups are.
impl Router {
    pub fn new(node: NodeId, topology: Arc<Topology>, limits: RouterLimits, now: Instant) -> Router {
        let slots = topology.slots.clone();
        let expected = |group| (group, LocalAgent::new(group, AgentState::default()));
        let mut router = Router {
            node,
            limits,
            topology: topology.clone(),
            agents: slots.groups().into_iter().map(expected).collect(),
            routes: GroupRoutes { slots, locations: BTreeMap::new(), is_placed: false },
            remote: RemoteGroups::default(),
            replica_streams: BTreeMap::new(),
            calls: OpenCalls::default(),
            quotas: Quotas::default(),
            outputs: Outputs::default(),
            ticked_at: now,
        };
        router.set_topology(topology, now);
        router
    }

    pub fn routes(&self) -> &GroupRoutes {
        &self.routes
    }

    pub fn set_topology(&mut self, topology: Arc<Topology>, now: Instant) {
        if !topology.standby.contains(&self.node) {
            self.routes.is_placed |= topology.is_placed();
        } else if std::mem::take(&mut self.routes.is_placed) {
            // A switchover has made this manager a standby, which has all groups and gets no requests.
            self.routes.slots = self.routes.slots.with_moved(Slot::all().zip(topology.slots.iter()));
            for group in self.routes.slots.groups() {
                self.agents.entry(group).or_insert_with(|| LocalAgent::new(group, AgentState::default()));
            }
        }
        // A manager with all groups follows a split when its own replica has applied the split.
        if self.routes.is_placed {
            self.routes.slots = self.routes.slots.with_moved(Slot::all().zip(topology.slots.iter()));
        }
        self.topology = topology;
        self.outputs.wake(RouterWakeup::Routes);
        self.locate(self.routes.slots.groups(), now);
    }

    /// Adds the group that an agent here is about to make. The group counts as serving at once, so its requests wait here
    /// and are not refused.
    pub fn split(&mut self, split: &Split, now: Instant) {
        let opening = AgentState { has_started: false, serves: true, is_opening: true, is_ready: true };
        self.move_slots(split.moves(), opening, now);
    }

    /// Adds what splits have moved. If a group is new, this manager has missed its split, and other managers serve the group meanwhile.
    pub fn set_slots(&mut self, slots: &SlotTable, now: Instant) {
        self.move_slots(Slot::all().zip(slots.iter()), AgentState::default(), now);
    }

    /// Returns false if the agent must wait for a change of the routes: the split that makes its group is not known yet, or the previous
    /// agent of the group was not removed.
    pub fn add_agent(&mut self, group: GroupId, now: Instant) -> bool {
        let Some(location) = self.routes.location(group) else { return false };
        if location.agent().is_some_and(|agent| agent.has_started) {
            return false;
        }
        let agent = self.agents.entry(group).or_insert_with(|| LocalAgent::new(group, AgentState::default()));
        agent.state.has_started = true;
        agent.wake(&mut self.outputs);
        // Begin the feeds again, because the new agent lacks what they have said. The only agent of a manager has no
        // listener here, so it is spared that work.
        if self.agents.len() > 1 {
            self.agents.values_mut().for_each(|source| source.begin_again(&mut self.outputs));
        }
        self.remote.begin_again(&mut self.outputs);
        self.locate([group], now);
        true
    }

    pub fn set_status(&mut self, group: GroupId, status: AgentStatus, now: Instant) {
        let Some(agent) = self.agents.get_mut(&group) else {
            return self.outputs.note_dropped(UnexpectedInput::UnknownGroup);
        };
        agent.set_status(status, now);
        self.locate([group], now);
    }

    /// Removes the agent of a group that has moved away.
    pub fn remove_agent(&mut self, group: GroupId, now: Instant) {
        let Some(agent) = self.agents.remove(&group) else {
            return self.outputs.note_dropped(UnexpectedInput::UnknownGroup);
        };
        if !self.routes.is_placed {
            self.agents.insert(group, LocalAgent::new(group, AgentState::default()));
        }
        self.calls.forget_agent(group);
        for (number, _) in agent.calls {
            self.calls.fail(number, CallFailure::Unreachable);
        }
        self.calls.lose(Callee::Agent(group));
        self.locate([group], now);
        for (stream, _) in self.replica_streams.extract_if(.., |_, replica| replica.group == group) {
            self.outputs.push(RouterOutput::Close(stream, StreamEnd::NotServed));
        }
        for request in agent.requests {
            self.request(group, request, now);
        }
    }

    /// `has_lease` returns whether the replica of a group at this manager has a lease.
    pub fn handle_tick(&mut self, now: Instant, has_lease: impl Fn(GroupId) -> bool) {
        // While this process did not run it has read no message, so that time does not count against the other managers.
        let elapsed = (now - self.ticked_at).min(2 * TICK);
        self.ticked_at = now;
        let has_expired = self.calls.expire(now);
        for agent in self.agents.values_mut() {
            agent.handle_tick(now);
            if has_expired {
                agent.calls.retain(|(number, _)| self.calls.is_open(*number));
            }
        }
        self.remote.handle_tick(context!(self, now), elapsed);
        let mut ended = Vec::new();
        for (stream, replica) in &mut self.replica_streams {
            if !self.routes.agent(replica.group).is_some_and(|agent| agent.serves) {
                ended.push((*stream, StreamEnd::NotServed));
            } else if let Err(end) =
                replica.handle_tick(has_lease(replica.group), elapsed, now, &mut self.outputs)
            {
                ended.push((*stream, end));
            }
        }
        for (stream, end) in ended {
            self.close(stream, end);
        }
        self.locate_all(now);
    }

    pub fn poll_wakeup(&mut self) -> Option<RouterWakeup> {
        self.outputs.wakeups.pop_first()
    }

    pub fn poll_output(&mut self) -> Option<RouterOutput> {
        self.outputs.queue.pop_front()
    }

    pub fn has_output(&self) -> bool {
        !self.outputs.queue.is_empty()
    }

    fn move_slots(&mut self, moves: impl Iterator<Item = (Slot, GroupId)>, state: AgentState, now: Instant) {
        self.routes.slots = self.routes.slots.with_moved(moves);
        let mut new = self.routes.slots.groups();
        new.retain(|group| self.routes.location(*group).is_none());
        self.agents.extend(new.iter().map(|group| (*group, LocalAgent::new(*group, state))));
        self.outputs.wake(RouterWakeup::Routes);
        self.locate(new, now);
    }

    fn locate_all(&mut self, now: Instant) {
        self.locate(Vec::from_iter(self.routes.locations.keys().copied()), now);
    }

    /// Decides where these groups are. No other code changes a location.
    fn locate(&mut self, groups: impl IntoIterator<Item = GroupId>, now: Instant) {
        for group in groups {
            let replicas = self.topology.replicas_of(group).filter(|_| self.routes.is_placed);
            let agent = self.agents.get(&group).map(|agent| agent.state);
            let will_never_start = agent.is_some_and(|agent| !agent.has_started)
                && replicas.is_some_and(|replicas| !replicas.contains(self.node));
            if will_never_start {
                self.remove_agent(group, now);
                continue;
            }
            let can_serve = |agent: &AgentState| {
                replicas.is_none_or(|replicas| replicas.voters.contains(&self.node) && agent.is_ready)
            };
            let location = if let Some(agent) = agent.filter(can_serve) {
                self.serve_here(group, now);
                GroupLocation::Here(agent)
            } else {
                self.remote.follow(context!(self, now), group, self.limits.passed_requests);
                if let Some(GroupLocation::Here(former)) = self.routes.location(group)
                    && former.has_started
                    && let Some(remote) = self.remote.get_mut(group)
                {
                    remote.passed.end_local_service(now);
                }
                let is_reached = self.remote.is_reached(group);
                match agent {
                    Some(agent) => GroupLocation::Both { agent, is_reached },
                    None => GroupLocation::Elsewhere { is_reached },
                }
            };
            if self.routes.locations.insert(group, location) != Some(location) {
                self.outputs.wake(RouterWakeup::Routes);
            }
        }
        self.deliver();
    }

    /// Lets the agent at this manager take over from a stream, if the group has one.
    fn serve_here(&mut self, group: GroupId, now: Instant) {
        let Some(unsent) = self.remote.remove(context!(self, now), group) else { return };
        for (listener, agent) in &mut self.agents {
            if *listener == group {
                agent.begin_again(&mut self.outputs);
            } else {
                agent.backlog(group).begin_again();
            }
        }
        self.outputs.push(RouterOutput::Changed(group, None));
        for request in unsent.requests {
            self.request_here(group, request);
        }
        for (number, call) in unsent.calls {
            self.call_here(group, number, call);
        }
    }
}

/// Requests and calls.
impl Router {
    /// Passes a SIP request to the agent of its group: at this manager, or through the stream to a replica.
    pub fn request(&mut self, group: GroupId, request: RoutedRequest, now: Instant) {
        let Some(remote) = self.remote.get_mut(group) else { return self.request_here(group, request) };
        if remote.requests.len() >= self.limits.requests {
            return self.outputs.note_full(RouterBound::Requests);
        }
        remote.requests.push_back(request);
        self.remote.flush(context!(self, now), group);
        self.deliver();
    }

    /// Sends a response the way that its request came.
    pub fn respond(&mut self, link: LinkId, bytes: Bytes) {
        match origin_of(link) {
            Some((stream, link)) => self.send(stream, FromReplica::Response { link, message: bytes }),
            None => self.outputs.push(RouterOutput::Respond { link, bytes }),
        }
    }

    /// The shell chooses the number, and gets a [`RouterOutput::Answer`] with it.
    pub fn call(&mut self, group: GroupId, number: CallNumber, call: RoutedCall, now: Instant) {
        self.route_call(Caller::Shell(number), group, call, now);
    }

    pub fn handle_agent(&mut self, group: GroupId, message: ToRouter, now: Instant) {
        match message {
            ToRouter::Request(to, request) => self.request(to, request, now),
            ToRouter::Call(to, number, call) => self.route_call(Caller::Agent(group, number), to, call, now),
            ToRouter::Answer(number, result) => {
                if !self.calls.answer(number, Callee::Agent(group), result) {
                    self.outputs.note_dropped(UnexpectedInput::UnknownCall);
                }
                self.deliver();
            }
            ToRouter::Publish(updates) => self.publish(group, updates, Audience::All),
            ToRouter::Repeat(updates) => self.publish(group, updates, Audience::Waiting),
        }
    }

    pub fn poll_agent(&mut self, group: GroupId) -> Vec<FromRouter> {
        self.agents.get_mut(&group).map(|agent| agent.poll(&mut self.outputs)).unwrap_or_default()
    }

    fn request_here(&mut self, group: GroupId, request: RoutedRequest) {
        let Some(agent) = self.agents.get_mut(&group) else {
            return self.outputs.note_dropped(UnexpectedInput::UnknownGroup);
        };
        if agent.requests.len() >= self.limits.requests {
            return self.outputs.note_full(RouterBound::Requests);
        }
        agent.requests.push_back(request);
        agent.wake(&mut self.outputs);
    }

    fn route_call(&mut self, caller: Caller, group: GroupId, call: RoutedCall, now: Instant) {
        // Agents get only half of the calls, so that their lists cannot use up the room of the API.
        let limit =
            if matches!(caller, Caller::Agent(..)) { self.limits.calls / 2 } else { self.limits.calls };
        // The call of another manager is never passed on, so it cannot go round between managers whose topologies differ.
        let may_leave = matches!(caller, Caller::Shell(_) | Caller::Agent(..));
        let number = self.calls.open(caller, now);
        if self.calls.len() > limit {
            self.outputs.note_full(RouterBound::Calls);
            self.calls.fail(number, CallFailure::Overloaded);
        } else if may_leave && let Some(remote) = self.remote.get_mut(group) {
            remote.calls.push_back((number, call));
            self.remote.flush(context!(self, now), group);
        } else {
            self.call_here(group, number, call);
        }
        self.deliver();
    }

    fn call_here(&mut self, group: GroupId, number: CallNumber, call: RoutedCall) {
        let Some(agent) = self.agents.get_mut(&group) else {
            return self.calls.fail(number, CallFailure::Unreachable);
        };
        self.calls.set_callee(number, Callee::Agent(group));
        agent.calls.push_back((number, call));
        agent.wake(&mut self.outputs);
    }

    /// Passes the responses and answers that an input has caused to their receivers.
    fn deliver(&mut self) {
        while let Some((link, bytes)) = self.remote.poll_response() {
            self.respond(link, bytes);
        }
        while let Some((group, request)) = self.remote.poll_undeliverable() {
            self.refuse(group, request);
        }
        while let Some((caller, result)) = self.calls.poll_answer() {
            match caller {
                Caller::Shell(number) => self.outputs.push(RouterOutput::Answer(number, result)),
                Caller::Agent(group, number) => match self.agents.get_mut(&group) {
                    Some(agent) => agent.push_answer(number, result, &mut self.outputs),
                    None => self.outputs.note_dropped(UnexpectedInput::UnknownGroup),
                },
                Caller::Stream(stream, number) => self.send(stream, FromReplica::Answer(number, result)),
                Caller::Acceptance(stream) => self.finish_acceptance(stream, &result),
            }
        }
    }

    /// Answers 503 for an unreachable group. While the group moves away from this manager, the agent here gets the request instead: that
    /// agent may have proposed an earlier copy, which did not pass the router.
    fn refuse(&mut self, group: GroupId, request: RoutedRequest) {
        let is_leaving =
            self.topology.replicas_of(group).is_some_and(|replicas| replicas.former.contains(&self.node));
        if is_leaving && self.routes.agent(group).is_some_and(|agent| agent.is_ready) {
            self.request_here(group, request);
        } else {
            self.respond(request.link, presence_agent::unavailable(&request.message));
        }
    }
}

/// Feeds.
impl Router {
    /// Returns the live subscriptions of an account in the other groups with this [`FeedUpdate::QuotaScope`].
    pub fn subscriptions_elsewhere(&self, group: GroupId, scope: GroupId, account: u64) -> u32 {
        self.quotas.elsewhere(group, scope, account)
    }

    fn publish(&mut self, group: GroupId, mut updates: Vec<FeedUpdate>, audience: Audience) {
        // Every manager has a replica of the catalogue. So these topics stay here, and come from the agents here wherever their groups are.
        let local: Vec<_> = updates
            .extract_if(.., |update| matches!(update, FeedUpdate::Catalogue(..) | FeedUpdate::Frozen(_)))
            .collect();
        if !local.is_empty() {
            self.spread(group, &local, Audience::All);
        }
        // Use the local agent's feed only while the group is served here. Otherwise a stream is the source for this manager,
        // and the updates of two sources would overtake each other.
        if self.routes.is_here(group) {
            self.spread(group, &updates, audience);
        }
        for replica in self.replica_streams.values_mut() {
            if replica.group == group && replica.is_accepted() && audience.includes(&replica.backlog) {
                updates.iter().for_each(|update| replica.backlog.push(update));
                replica.wake(&mut self.outputs);
            }
        }
    }

    /// Passes updates to the listeners at this manager.
    fn spread(&mut self, source: GroupId, updates: &[FeedUpdate], audience: Audience) {
        updates.iter().for_each(|update| self.quotas.follow(source, update));
        let is_for_agents = |update: &&FeedUpdate| {
            !matches!(update, FeedUpdate::Quota { .. } | FeedUpdate::QuotaPage(_) | FeedUpdate::QuotaScope(_))
        };
        for (listener, agent) in &mut self.agents {
            if *listener != source && audience.includes(agent.backlog(source)) {
                agent.push_updates(source, updates.iter().filter(is_for_agents), &mut self.outputs);
            }
        }
    }

    fn spread_remote(&mut self, source: GroupId, mut piece: Vec<FeedUpdate>) {
        let mut changed = Vec::new();
        let mut has_all_changed = false;
        for update in &mut piece {
            match update {
                FeedUpdate::Changed(key) => changed.push(key.clone()),
                FeedUpdate::AllChanged | FeedUpdate::Complete { .. } => has_all_changed = true,
                // Every manager gets every list, but needs only the watches in its own groups. For a new agent all feeds begin again.
                FeedUpdate::ListSubscription(_, Some(subscription)) => {
                    let has_agent = |slot| self.agents.contains_key(&self.routes.slots.group_of(slot));
                    Arc::make_mut(subscription).dialog.keep_watches_in(has_agent);
                }
                _ => {}
            }
        }
        if has_all_changed {
            self.outputs.push(RouterOutput::Changed(source, None));
        } else if !changed.is_empty() {
            self.outputs.push(RouterOutput::Changed(source, Some(changed)));
        }
        self.spread(source, &piece, Audience::All);
    }
}

/// Streams.
impl Router {
    /// Takes the stream of another manager's [`RouterOutput::Connect`]. That manager may have had newer states from another replica, so
    /// [`FromReplica::Accepted`] follows when the agent has caught up with its log.
    pub fn accept(&mut self, group: GroupId, now: Instant) -> Result<StreamId, StreamEnd> {
        let serves = self.routes.agent(group).is_some_and(|agent| agent.serves);
        if !serves || self.topology.standby.contains(&self.node) {
            return Err(StreamEnd::NotServed);
        }
        if self.replica_streams.len() >= MAX_STREAMS {
            self.outputs.note_full(RouterBound::Streams);
            return Err(StreamEnd::TooMany);
        }
        let stream = self.outputs.next_stream();
        self.replica_streams.insert(stream, ReplicaStream::new(stream, group, now));
        let catch_up = RoutedCall::Api(Box::new(ApiRequest::CatchUp));
        self.route_call(Caller::Acceptance(stream), group, catch_up, now);
        Ok(stream)
    }

    pub fn handle_to_replica(&mut self, stream: StreamId, message: ToReplica, now: Instant) {
        let Some(replica) = self.replica_streams.get(&stream) else {
            return self.outputs.note_dropped(UnexpectedInput::UnknownStream);
        };
        if !replica.is_accepted() {
            return self.outputs.note_dropped(UnexpectedInput::OutOfPlace);
        }
        let group = replica.group;
        match message {
            ToReplica::Request { link, message, main } => {
                self.request_here(group, RoutedRequest { link: routed_link(stream, link), message, main });
            }
            ToReplica::Call(number, call) => {
                self.route_call(Caller::Stream(stream, number), group, call, now)
            }
            ToReplica::BeginAgain => self.begin_again(stream),
        }
    }

    pub fn handle_from_replica(&mut self, stream: StreamId, message: FromReplica, now: Instant) {
        let is_first = matches!(message, FromReplica::Accepted);
        match self.remote.handle(context!(self, now), stream, message) {
            Ok(Some((group, piece))) => self.spread_remote(group, piece),
            Ok(None) if is_first => self.locate_all(now),
            Ok(None) => self.deliver(),
            Err(unexpected) => self.outputs.note_dropped(unexpected),
        }
    }

    /// Handles a stream that has ended or could not be opened, at either end. The router may have closed the stream itself.
    pub fn handle_closed(&mut self, stream: StreamId, now: Instant) {
        self.replica_streams.remove(&stream);
        self.remote.handle_closed(context!(self, now), stream);
        self.locate_all(now);
    }

    /// Sends changes for the history to a manager whose stream was accepted. Returns false if the stream has ended.
    pub fn send_history(&mut self, stream: StreamId, part: RecordPart) -> bool {
        let is_open = self.replica_streams.contains_key(&stream);
        if is_open {
            self.send(stream, FromReplica::History(part));
        }
        is_open
    }

    pub fn poll_to_replica(&mut self, stream: StreamId, now: Instant) -> Vec<ToReplica> {
        self.remote.poll(context!(self, now), stream)
    }

    pub fn poll_from_replica(&mut self, stream: StreamId) -> Vec<FromReplica> {
        self.replica_streams
            .get_mut(&stream)
            .map(|replica| replica.poll(&mut self.outputs))
            .unwrap_or_default()
    }

    fn finish_acceptance(&mut self, stream: StreamId, result: &CallResult) {
        // The other manager may have closed the stream while the agent caught up.
        let Some(replica) = self.replica_streams.get_mut(&stream) else { return };
        if matches!(result, Ok(RoutedAnswer::Api(reply)) if matches!(**reply, ApiReply::Done(_))) {
            replica.accept(&mut self.outputs);
            self.begin_again(stream);
        } else {
            self.close(stream, StreamEnd::NotServed);
        }
    }

    fn begin_again(&mut self, stream: StreamId) {
        if let Some(replica) = self.replica_streams.get_mut(&stream)
            && let Some(agent) = self.agents.get_mut(&replica.group)
        {
            replica.backlog.begin_again();
            agent.begin_again(&mut self.outputs);
        }
    }

    fn send(&mut self, stream: StreamId, message: FromReplica) {
        let Some(replica) = self.replica_streams.get_mut(&stream) else {
            return self.outputs.note_dropped(UnexpectedInput::UnknownStream);
        };
        if replica.unsent() >= self.limits.calls + self.limits.requests {
            return self.close(stream, StreamEnd::NotRead);
        }
        replica.send(message, &mut self.outputs);
    }

    fn close(&mut self, stream: StreamId, end: StreamEnd) {
        if end == StreamEnd::NotRead {
            self.outputs.note_full(RouterBound::Streams);
        }
        self.replica_streams.remove(&stream);
        self.outputs.push(RouterOutput::Close(stream, end));
    }
}

impl Audience {
    fn includes(self, backlog: &Backlog) -> bool {
        match self {
            Audience::All => true,
            Audience::Waiting => !backlog.has_begun(),
        }
    }
}

impl Default for RouterLimits {
    fn default() -> RouterLimits {
        RouterLimits {
            requests: 16_384,
            calls: 131_072,
            passed_requests: 65_536,
            sip: sip::MessageLimits::default(),
        }
    }
}
