//! Routers of several managers with their streams in memory. The tests take the place of the agents.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use placement::topology::{GroupReplicas, Member, Withdrawal};
use placement::{ClusterId, GroupId, NodeId, PresentityKey, SlotTable, Topology};
use presence_agent::LinkId;
use presence_agent::api::{ApiReply, ApiRequest};
use presence_agent::exchange::FeedUpdate::{Begin, Changed, Complete, Lists, Quota, QuotaScope};
use presence_agent::exchange::{
    CallFailure, CallNumber, FeedUpdate, FromRouter, ListDocuments, RoutedAnswer, RoutedCall, RoutedRequest,
    ToRouter,
};
use sip::{Instant, Message};

use crate::*;

/// At manager 0.
const NEAR: GroupId = GroupId(1);
/// At the managers 1 and 2. Manager 0 tries manager 1 first.
const FAR: GroupId = GroupId(2);
const ACCOUNT: u64 = 7;
const READY: AgentStatus = AgentStatus { serves: true, is_opening: false, has_lists: true };

#[test]
fn a_call_reaches_a_replica_and_gets_one_answer() {
    let mut lab = Lab::start();
    lab.call(5);
    let number = lab.take_call(1);

    lab.agent_sends(1, ToRouter::Answer(number, Ok(RoutedAnswer::Done)));
    lab.agent_sends(1, ToRouter::Answer(number, Ok(RoutedAnswer::Done)));

    assert_eq!(lab.answers, [(5, None)]);
    assert_eq!(lab.events, [RouterEvent::Dropped(UnexpectedInput::UnknownCall)]);
}

#[test]
fn a_call_to_a_silent_replica_is_lost_and_the_next_replica_gets_only_later_calls() {
    let mut lab = Lab::start();
    lab.call(5);

    lab.silent.push(1);
    lab.tick(12);
    lab.call(6);

    assert_eq!(lab.answers, [(5, Some(CallFailure::Lost))]);
    lab.take_call(2);
}

#[test]
fn a_replica_without_a_lease_ends_its_streams() {
    let mut lab = Lab::start();

    lab.without_lease.push(1);
    lab.tick(14);
    lab.call(5);

    lab.take_call(2);
}

#[test]
fn a_call_without_an_answer_times_out() {
    let mut lab = Lab::start();
    lab.call(5);

    lab.tick(399);
    assert_eq!(lab.answers, []);
    lab.tick(2);

    assert_eq!(lab.answers, [(5, Some(CallFailure::Lost))]);
}

#[test]
fn calls_and_requests_above_their_limits_are_counted() {
    let mut lab = Lab::start();

    for number in 1..=9 {
        lab.call(number);
        lab.routers[0].request(NEAR, request(number), lab.now);
    }
    lab.settle();

    assert_eq!(lab.answers, [(9, Some(CallFailure::Overloaded))]);
    assert_eq!(lab.events, [RouterBound::Calls, RouterBound::Requests].map(RouterEvent::Full));
}

#[test]
fn a_response_returns_to_the_dispatcher_of_its_request() {
    let mut lab = Lab::start();
    lab.request(3);
    lab.request(4);
    let Some(FromRouter::Request(passed)) = lab.received[1].pop() else { panic!("no request") };

    lab.routers[1].respond(passed.link, "SIP/2.0 200".into());
    lab.settle();

    assert!(is_routed(passed.link));
    assert_eq!(lab.responses, [(LinkId(4), "SIP/2.0 200".into())]);
}

#[test]
fn an_unreachable_group_refuses_only_what_no_replica_can_have_processed() {
    let mut lab = Lab::start();
    lab.request(3);
    lab.silent = vec![1, 2];
    lab.tick(12);

    lab.request(3);
    lab.request(4);
    lab.call(5);
    assert!(lab.responses.is_empty() && lab.answers.is_empty(), "an election may end in time");
    lab.tick(30);

    assert_eq!(lab.responses, [(LinkId(4), "SIP/2.0 503".into())]);
    assert_eq!(lab.answers, [(5, Some(CallFailure::Unreachable))]);
    assert!(lab.events.contains(&RouterEvent::Unreachable(FAR)));
}

#[test]
fn the_agent_of_a_leaving_replica_gets_the_requests_for_its_unreachable_group() {
    let mut lab = Lab::start();
    lab.change(|topology| _ = topology.replicas.insert(FAR, replicas(&[0, 1, 2])));
    assert!(lab.routers[0].add_agent(FAR, lab.now));
    lab.routers[0].set_status(FAR, READY, lab.now);
    lab.silent = vec![1, 2];
    let moving = GroupReplicas { former: [NodeId(0)].into(), moving_since: 1, ..replicas(&[1, 2]) };
    lab.change(|topology| _ = topology.replicas.insert(FAR, moving));

    lab.request(3);
    lab.tick(31);

    assert!(lab.responses.is_empty());
    assert!(lab.received[0].iter().any(|input| matches!(input, FromRouter::Request(_))));
}

#[test]
fn the_503_of_a_replica_is_dropped_while_the_former_agent_here_may_have_proposed_a_copy() {
    let mut lab = Lab::start();
    let is_refused = |lab: &mut Lab, number: u64| {
        lab.request(number);
        let Some(FromRouter::Request(passed)) = lab.received[1].pop() else { panic!("no request") };
        lab.routers[1].respond(passed.link, presence_agent::unavailable(&passed.message));
        lab.settle();
        lab.responses.pop().is_some()
    };
    assert!(is_refused(&mut lab, 3), "the group has never been here");
    lab.change(|topology| _ = topology.replicas.insert(FAR, replicas(&[0, 1, 2])));
    assert!(lab.routers[0].add_agent(FAR, lab.now));
    lab.routers[0].set_status(FAR, READY, lab.now);

    lab.change(|topology| _ = topology.replicas.insert(FAR, replicas(&[1, 2])));

    assert!(!is_refused(&mut lab, 4));
    lab.routers[0].remove_agent(FAR, lab.now);
    assert!(!is_refused(&mut lab, 4), "a proposal outlasts its agent");
    lab.tick(320);
    assert!(is_refused(&mut lab, 5));
}

#[test]
fn a_drained_replica_still_answers_its_calls_when_its_successor_serves() {
    let mut lab = Lab::start();
    lab.call(5);
    let number = lab.take_call(1);

    lab.change(|topology| _ = topology.withdrawn.insert(NodeId(1), Withdrawal::Removed));
    lab.call(6);
    lab.agent_sends(1, ToRouter::Answer(number, Ok(done())));
    lab.agent_sends(1, ToRouter::Publish(vec![Changed(key("late"))]));

    lab.take_call(2);
    assert_eq!(lab.answers, [(5, None)]);
    assert_eq!(lab.poll_near(), ["begin", "complete"]);
}

#[test]
fn a_slow_listener_gets_the_newest_value_of_each_key_after_the_answers() {
    let mut lab = Lab::start();
    lab.routers[0].handle_agent(NEAR, ToRouter::Call(FAR, CallNumber(1), RoutedCall::FlushHistory), lab.now);
    lab.settle();
    let number = lab.take_call(1);

    lab.agent_sends(1, ToRouter::Answer(number, Ok(RoutedAnswer::Done)));
    for size in 1..=3 {
        lab.agent_sends(1, ToRouter::Publish(vec![list("a", size), Changed(key("b"))]));
    }

    assert_eq!(lab.poll_near(), ["answer", "b changed", "a=3"]);
}

#[test]
fn an_unsent_value_does_not_outlive_a_new_beginning() {
    let mut lab = Lab::start();

    lab.agent_sends(1, ToRouter::Publish(vec![list("removed", 1)]));
    lab.agent_sends(1, ToRouter::Publish(whole([list("kept", 2)], None)));

    assert_eq!(lab.poll_near(), ["begin", "kept=2", "complete"]);
}

#[test]
fn a_large_feed_goes_in_pieces_and_a_busy_key_does_not_delay_its_end() {
    let mut lab = Lab::start();
    lab.agent_sends(1, ToRouter::Publish(whole(["a", "b", "c"].map(|name| list(name, 600_000)), None)));

    let first = lab.poll_near();
    lab.agent_sends(1, ToRouter::Publish(vec![list("a", 1)]));

    assert_eq!(first, ["begin", "a=600000", "b=600000"]);
    assert_eq!(lab.poll_near(), ["c=600000", "complete"]);
    assert_eq!(lab.poll_near(), ["a=1"]);
}

#[test]
fn a_feed_that_is_repeated_for_a_new_listener_does_not_reach_the_others() {
    let mut lab = Lab::start();

    lab.agent_sends(1, ToRouter::Repeat(whole([list("a", 1)], None)));

    assert!(lab.poll_near().is_empty());
}

#[test]
fn a_group_has_one_source_at_each_step_of_a_move_here_and_away() {
    let mut lab = Lab::start();
    lab.change(|topology| _ = topology.replicas.insert(FAR, replicas(&[0, 1, 2])));
    assert!(lab.routers[0].add_agent(FAR, lab.now));
    lab.settle();
    let counted = |lab: &mut Lab| {
        lab.agent_sends(0, ToRouter::Publish(whole(quota(5), None)));
        lab.agent_sends(1, ToRouter::Publish(whole(quota(3), None)));
        lab.agent_sends(0, ToRouter::Publish(quota(5).into()));
        lab.counted()
    };

    assert_eq!(counted(&mut lab), 3, "the agent is catching up");
    assert_matches!(lab.location(), GroupLocation::Both { is_reached: true, .. });
    lab.routers[0].set_status(FAR, READY, lab.now);
    assert_eq!(counted(&mut lab), 5);
    assert!(lab.location().is_here());
    lab.silent = vec![1, 2];
    lab.change(|topology| _ = topology.replicas.insert(FAR, replicas(&[1, 2])));
    lab.routers[0].remove_agent(FAR, lab.now);

    assert_eq!(lab.location(), GroupLocation::Elsewhere { is_reached: false });
    assert_eq!(lab.counted(), 5, "no other replica has reported yet");
}

#[test]
fn the_new_group_of_a_split_counts_before_it_has_started() {
    let mut lab = Lab::start();
    lab.agent_sends(1, ToRouter::Publish(quota(5).into()));

    lab.agent_sends(1, ToRouter::Publish(whole(quota(2), Some(GroupId(3)))));

    assert_eq!(lab.counted(), 5);
    assert_eq!(lab.routers[0].subscriptions_elsewhere(GroupId(3), GroupId::SYSTEM, ACCOUNT), 2);
    assert_eq!(lab.routers[0].subscriptions_elsewhere(NEAR, NEAR, ACCOUNT), 0, "another scope");
}

#[test]
fn unexpected_inputs_are_refused_or_counted() {
    let mut lab = Lab::start();
    let stream = lab.streams[0].0;
    let router = &mut lab.routers[0];

    router.handle_from_replica(stream, FromReplica::Accepted, lab.now);
    router.handle_from_replica(stream, FromReplica::Response { link: 9, message: Bytes::new() }, lab.now);
    router.handle_to_replica(stream, ToReplica::BeginAgain, lab.now);
    router.request(GroupId(9), request(1), lab.now);
    router.call(GroupId(9), CallNumber(5), RoutedCall::FlushHistory, lab.now);
    assert_eq!(router.accept(FAR, lab.now), Err(StreamEnd::NotServed));
    lab.settle();

    use UnexpectedInput::{OutOfPlace, UnknownGroup, UnknownLink, UnknownStream};
    assert_eq!(lab.events, [OutOfPlace, UnknownLink, UnknownStream, UnknownGroup].map(RouterEvent::Dropped));
    assert_eq!(lab.answers, [(5, Some(CallFailure::Unreachable))]);
}

/// Connects only the streams of manager 0.
#[derive(Default)]
struct Lab {
    routers: Vec<Router>,
    now: Instant,
    /// The id at manager 0, the other manager, and the id there.
    streams: Vec<(StreamId, usize, StreamId)>,
    silent: Vec<usize>,
    without_lease: Vec<usize>,
    /// What the agent of [`FAR`] at each manager has got and not answered.
    received: [Vec<FromRouter>; 3],
    answers: Vec<(u64, Option<CallFailure>)>,
    responses: Vec<(LinkId, Bytes)>,
    events: Vec<RouterEvent>,
}

impl Lab {
    fn start() -> Lab {
        let mut lab = Lab::default();
        for (node, group) in [(0, NEAR), (1, FAR), (2, FAR)] {
            let limits = RouterLimits { calls: 8, requests: 8, ..RouterLimits::default() };
            let mut router = Router::new(NodeId(node), Arc::new(topology()), limits, lab.now);
            assert!(router.add_agent(group, lab.now));
            router.set_status(group, READY, lab.now);
            lab.routers.push(router);
        }
        lab.settle();
        assert_eq!(lab.poll_near(), ["begin", "complete"]);
        lab
    }

    fn change(&mut self, change: impl FnOnce(&mut Topology)) {
        let mut topology = topology();
        change(&mut topology);
        self.routers[0].set_topology(Arc::new(topology), self.now);
        self.tick(1);
    }

    fn tick(&mut self, ticks: usize) {
        for _ in 0..ticks {
            self.now = self.now + TICK;
            for (node, router) in self.routers.iter_mut().enumerate() {
                router.handle_tick(self.now, |_| !self.without_lease.contains(&node));
            }
            self.settle();
        }
    }

    fn call(&mut self, number: u64) {
        self.routers[0].call(FAR, CallNumber(number), RoutedCall::FlushHistory, self.now);
        self.settle();
    }

    fn request(&mut self, number: u64) {
        self.routers[0].request(FAR, request(number), self.now);
        self.settle();
    }

    fn agent_sends(&mut self, node: usize, message: ToRouter) {
        self.routers[node].handle_agent(FAR, message, self.now);
        self.settle();
    }

    /// Asserts that the agent at this manager has got exactly one call.
    #[track_caller]
    fn take_call(&mut self, node: usize) -> CallNumber {
        match &std::mem::take(&mut self.received[node])[..] {
            [FromRouter::Call(number, _)] => *number,
            other => panic!("not one call: {other:?}"),
        }
    }

    fn location(&self) -> GroupLocation {
        self.routers[0].routes().location(FAR).unwrap()
    }

    fn counted(&self) -> u32 {
        self.routers[0].subscriptions_elsewhere(NEAR, GroupId::SYSTEM, ACCOUNT)
    }

    fn poll_near(&mut self) -> Vec<String> {
        let text = |update| match update {
            Begin => "begin".to_owned(),
            Complete { .. } => "complete".to_owned(),
            Changed(key) => format!("{key} changed"),
            Lists(key, Some(lists)) => format!("{key}={}", lists.own.len()),
            other => format!("{other:?}"),
        };
        let texts = |input| match input {
            FromRouter::Feed(_, piece) => piece.into_iter().map(text).collect(),
            FromRouter::Answer(..) => vec!["answer".to_owned()],
            _ => Vec::new(),
        };
        self.routers[0].poll_agent(NEAR).into_iter().flat_map(texts).collect()
    }

    /// Polls only after a wake-up, as a shell does.
    fn settle(&mut self) {
        while (0..3).any(|node| !self.silent.contains(&node) && self.step(node)) {}
    }

    fn step(&mut self, node: usize) -> bool {
        if let Some(output) = self.routers[node].poll_output() {
            self.perform(node, output);
            return true;
        }
        match self.routers[node].poll_wakeup() {
            Some(RouterWakeup::Agent(FAR)) => self.run_agent(node),
            Some(RouterWakeup::Stream(id)) => self.transmit(node, id),
            Some(_) => {}
            None => return false,
        }
        true
    }

    fn perform(&mut self, node: usize, output: RouterOutput) {
        match output {
            RouterOutput::Connect { stream, node: NodeId(to), group: FAR } if node == 0 => {
                let accepted = self.routers[to as usize].accept(FAR, self.now).unwrap();
                self.streams.push((stream, to as usize, accepted));
            }
            RouterOutput::Close(id, _) => {
                if let Some((peer, id)) = self.other_end(node, id) {
                    self.routers[peer].handle_closed(id, self.now);
                }
            }
            RouterOutput::Answer(number, result) => self.answers.push((number.0, result.err())),
            RouterOutput::Respond { link, bytes } => self.responses.push((link, bytes.slice(..11))),
            RouterOutput::Event(event) => self.events.push(event),
            _ => {}
        }
    }

    fn run_agent(&mut self, node: usize) {
        for input in self.routers[node].poll_agent(FAR) {
            let reply = match input {
                FromRouter::BeginAgain => ToRouter::Repeat(whole([], None)),
                FromRouter::Call(number, RoutedCall::Api(request))
                    if matches!(*request, ApiRequest::CatchUp) =>
                {
                    ToRouter::Answer(number, Ok(done()))
                }
                other => {
                    self.received[node].push(other);
                    continue;
                }
            };
            self.routers[node].handle_agent(FAR, reply, self.now);
        }
    }

    fn transmit(&mut self, node: usize, id: StreamId) {
        let (peer, peers_id) = self.other_end(node, id).unwrap();
        for message in self.routers[node].poll_to_replica(id, self.now) {
            self.routers[peer].handle_to_replica(peers_id, message, self.now);
        }
        for message in self.routers[node].poll_from_replica(id) {
            self.routers[peer].handle_from_replica(peers_id, message, self.now);
        }
    }

    fn other_end(&self, node: usize, id: StreamId) -> Option<(usize, StreamId)> {
        let ends = self.streams.iter().map(|(near, peer, far)| ((0, *near), (*peer, *far)));
        let both_ways: BTreeMap<_, _> = ends.flat_map(|(near, far)| [(near, far), (far, near)]).collect();
        both_ways.get(&(node, id)).copied()
    }
}

fn topology() -> Topology {
    let members = [0, 1, 2].map(|node| (NodeId(node), Member::default()));
    let mut topology = Topology::initial(ClusterId(1), SlotTable::round_robin(2), members.into());
    topology.replicas = [(NEAR, replicas(&[0])), (FAR, replicas(&[1, 2]))].into();
    topology
}

fn replicas(nodes: &[u64]) -> GroupReplicas {
    GroupReplicas { voters: nodes.iter().copied().map(NodeId).collect(), ..GroupReplicas::default() }
}

fn whole(values: impl IntoIterator<Item = FeedUpdate>, child: Option<GroupId>) -> Vec<FeedUpdate> {
    [Begin].into_iter().chain(values).chain([Complete { slots: Arc::default(), child }]).collect()
}

fn key(name: &str) -> PresentityKey {
    PresentityKey::restored(name)
}

fn list(name: &str, size: usize) -> FeedUpdate {
    Lists(key(name), Some(Arc::new(ListDocuments { own: vec![0; size].into(), ..ListDocuments::default() })))
}

fn quota(subscriptions: u32) -> [FeedUpdate; 2] {
    [QuotaScope(GroupId::SYSTEM), Quota { account: ACCOUNT, subscriptions }]
}

fn done() -> RoutedAnswer {
    RoutedAnswer::Api(Box::new(ApiReply::Done(Default::default())))
}

/// `number` is its CSeq and its link.
pub(crate) fn request(number: u64) -> RoutedRequest {
    let text = format!(
        "PUBLISH sip:a@lab.test SIP/2.0\r\nVia: SIP/2.0/TCP d;branch=z9hG4bK1\r\nFrom: <sip:a@lab.test>;tag=1\r\n\
         To: <sip:a@lab.test>\r\nCall-ID: c\r\nCSeq: {number} PUBLISH\r\nContent-Length: 0\r\n\r\n"
    );
    let message = Message::parse(text.into(), &sip::MessageLimits::default()).unwrap();
    RoutedRequest { link: LinkId(number), message, main: None }
}
