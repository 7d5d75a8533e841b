//! The groups that other managers serve for this one. Each has one stream to one of its replicas.
//!
//! When that replica is drained or gives the group away, the next stream opens while the old stream
//! still serves. So no request waits for a new copy or a new connection.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use placement::{GroupId, NodeId, Topology, timeouts};
use presence_agent::LinkId;
use presence_agent::exchange::{
    CallFailure, CallNumber, FeedUpdate, RoutedAnswer, RoutedCall, RoutedRequest,
};
use sip::{Instant, Message};

use crate::agents::batch;
use crate::calls::{Callee, OpenCalls};
use crate::messages::{FromReplica, StreamId, ToReplica};
use crate::outputs::{
    Outputs, RouterBound, RouterEvent, RouterOutput, RouterWakeup, StreamEnd, UnexpectedInput,
};
use crate::passed_requests::PassedRequests;
use crate::replica_stream::HEARTBEAT_INTERVAL;

/// For a replica to accept a stream, which takes an entry of its log.
const ACCEPT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// For the next message of a replica, which sends several heartbeats in that time.
const MESSAGE_TIMEOUT: Duration = HEARTBEAT_INTERVAL.saturating_mul(5);
/// The same until the feed has begun.
const FIRST_FEED_TIMEOUT: Duration = Duration::from_secs(10);
/// For the answers that are on their way when a stream is replaced.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Without a stream, requests and calls wait this long. Afterwards they are refused at once.
const REFUSE_AFTER: Duration = timeouts::LEADER_WAIT;

#[derive(Debug, Default)]
pub(crate) struct RemoteGroups {
    groups: BTreeMap<GroupId, RemoteGroup>,
    streams: BTreeMap<StreamId, Stream>,
    /// For the router to send, because a link may itself be a stream.
    responses: VecDeque<(LinkId, Bytes)>,
    /// For the router to refuse: their group is unreachable, and no other manager has an unanswered copy from this router.
    undeliverable: VecDeque<(GroupId, RoutedRequest)>,
}

#[derive(Debug)]
pub(crate) struct RemoteGroup {
    /// What was not sent yet outlasts a stream.
    pub requests: VecDeque<RoutedRequest>,
    pub calls: VecDeque<(CallNumber, RoutedCall)>,
    must_begin_again: bool,
    serving: Option<StreamId>,
    opening: Option<StreamId>,
    /// The replicas that this round of attempts has not tried. A round begins at most once a tick.
    untried: VecDeque<NodeId>,
    /// When the last stream ended.
    unreached_since: Instant,
    is_reported: bool,
    pub passed: PassedRequests,
}

/// A stream that neither serves nor opens for its group is closing.
#[derive(Debug)]
struct Stream {
    group: GroupId,
    node: NodeId,
    /// The connections of dispatchers, at the numbers that the replica knows.
    links: Vec<LinkId>,
    waited: Duration,
    timeout: Duration,
}

/// What the remote groups get of their router, for one input.
pub(crate) struct Context<'a> {
    pub now: Instant,
    pub node: NodeId,
    pub topology: &'a Topology,
    pub sip_limits: &'a sip::MessageLimits,
    pub calls: &'a mut OpenCalls,
    pub outputs: &'a mut Outputs,
}

impl RemoteGroups {
    pub fn get_mut(&mut self, group: GroupId) -> Option<&mut RemoteGroup> {
        self.groups.get_mut(&group)
    }

    pub fn is_reached(&self, group: GroupId) -> bool {
        self.groups.get(&group).is_some_and(|remote| remote.serving.is_some())
    }

    /// Adds a group unless it is known, and leaves a replica that has lost the group.
    pub fn follow(&mut self, cx: &mut Context<'_>, group: GroupId, max_passed: usize) {
        if let Some(remote) = self.groups.get(&group) {
            let stream = remote.serving.and_then(|id| self.streams.get(&id));
            if stream.is_none_or(|stream| cx.topology.holds(stream.node, group)) {
                return;
            }
            self.stop_serving(cx, group);
        } else {
            self.groups.insert(group, RemoteGroup::new(max_passed, cx.now));
        }
        self.begin_round(cx, group, None);
    }

    /// Removes a group that is served here from now on. Returns the group, with what was not sent.
    pub fn remove(&mut self, cx: &mut Context<'_>, group: GroupId) -> Option<RemoteGroup> {
        self.stop_serving(cx, group);
        let remote = self.groups.remove(&group)?;
        if let Some(opening) = remote.opening {
            self.close(cx, opening, StreamEnd::Replaced);
        }
        if remote.is_reported {
            cx.outputs.note(RouterEvent::ReachedAgain(group));
        }
        Some(remote)
    }

    /// Asks each group for its whole feed. A new stream begins with the whole feed anyway.
    pub fn begin_again(&mut self, outputs: &mut Outputs) {
        for remote in self.groups.values_mut() {
            if let Some(stream) = remote.serving {
                remote.must_begin_again = true;
                outputs.wake(RouterWakeup::Stream(stream));
            }
        }
    }

    /// Wakes the stream for what waits, or refuses all that if the group has had no stream for too long.
    pub fn flush(&mut self, cx: &mut Context<'_>, group: GroupId) {
        let Some(remote) = self.groups.get_mut(&group) else { return };
        if remote.requests.is_empty() && remote.calls.is_empty() {
            return;
        }
        if let Some(stream) = remote.serving {
            return cx.outputs.wake(RouterWakeup::Stream(stream));
        }
        if cx.now < remote.unreached_since + REFUSE_AFTER {
            return;
        }
        if !std::mem::replace(&mut remote.is_reported, true) {
            cx.outputs.note(RouterEvent::Unreachable(group));
        }
        for (number, _) in remote.calls.drain(..) {
            cx.calls.fail(number, CallFailure::Unreachable);
        }
        for request in remote.requests.drain(..) {
            if request.message.answerable() && remote.passed.may_refuse(&request.message, cx.now) {
                self.undeliverable.push_back((group, request));
            } else {
                cx.outputs.note_dropped(UnexpectedInput::UncertainRefusal);
            }
        }
    }

    pub fn poll(&mut self, cx: &mut Context<'_>, id: StreamId) -> Vec<ToReplica> {
        let mut messages = Vec::new();
        let Some(stream) = self.streams.get_mut(&id) else { return messages };
        let group = stream.group;
        let Some(remote) = self.groups.get_mut(&group).filter(|remote| remote.serving == Some(id)) else {
            return messages;
        };
        for RoutedRequest { link, message, main } in batch(&mut remote.requests) {
            remote.passed.add(&message, cx.now);
            messages.push(ToReplica::Request { link: stream.number_of(link), message, main });
        }
        if !messages.is_empty() {
            cx.outputs.note(RouterEvent::Passed(messages.len()));
        }
        if std::mem::take(&mut remote.must_begin_again) {
            messages.push(ToReplica::BeginAgain);
        }
        for (number, call) in batch(&mut remote.calls) {
            cx.calls.set_callee(number, Callee::Stream(id));
            messages.push(ToReplica::Call(number, call));
        }
        self.flush(cx, group);
        messages
    }

    pub fn poll_response(&mut self) -> Option<(LinkId, Bytes)> {
        self.responses.pop_front()
    }

    pub fn poll_undeliverable(&mut self) -> Option<(GroupId, RoutedRequest)> {
        self.undeliverable.pop_front()
    }

    /// Returns the piece of a feed that the message has for this manager, with its group.
    pub fn handle(
        &mut self,
        cx: &mut Context<'_>,
        id: StreamId,
        message: FromReplica,
    ) -> Result<Option<(GroupId, Vec<FeedUpdate>)>, UnexpectedInput> {
        let stream = self.streams.get_mut(&id).ok_or(UnexpectedInput::UnknownStream)?;
        let group = stream.group;
        let remote = self.groups.get_mut(&group);
        let is_opening = remote.as_ref().is_some_and(|remote| remote.opening == Some(id));
        if is_opening != matches!(message, FromReplica::Accepted) {
            return Err(UnexpectedInput::OutOfPlace);
        }
        let serving_group = remote.filter(|remote| remote.serving == Some(id));
        let is_serving = serving_group.is_some();
        if is_serving {
            stream.waited = Duration::ZERO;
        }
        match message {
            FromReplica::Accepted => self.start_serving(cx, group, id),
            FromReplica::Response { link, message } => {
                let link = *stream.links.get(link as usize).ok_or(UnexpectedInput::UnknownLink)?;
                // On a closing stream, a later copy of the refused request may have gone another way.
                if let Some(refusal) = as_503(&message, cx.sip_limits)
                    && !serving_group.is_some_and(|remote| remote.passed.may_pass_refusal(&refusal, cx.now))
                {
                    return Err(UnexpectedInput::UncertainRefusal);
                }
                self.responses.push_back((link, message));
            }
            FromReplica::Answer(number, mut result) => {
                // These answers are true only together with the feed and the history of their stream.
                if !is_serving && matches!(result, Ok(RoutedAnswer::Watches(_) | RoutedAnswer::Done)) {
                    result = Err(CallFailure::Lost);
                }
                if !cx.calls.answer(number, Callee::Stream(id), result) {
                    return Err(UnexpectedInput::UnknownCall);
                }
            }
            FromReplica::Feed(piece) if is_serving => {
                if piece.iter().any(|update| matches!(update, FeedUpdate::Complete { .. })) {
                    stream.timeout = MESSAGE_TIMEOUT;
                }
                return Ok(Some((group, piece)));
            }
            FromReplica::History(part) if is_serving => cx.outputs.push(RouterOutput::History(part)),
            // The successor of a closing stream has the same content, and two sources would overtake each other.
            FromReplica::Feed(_) | FromReplica::History(_) | FromReplica::Heartbeat => {}
        }
        Ok(None)
    }

    pub fn handle_closed(&mut self, cx: &mut Context<'_>, id: StreamId) {
        let Some(Stream { group, node, .. }) = self.streams.remove(&id) else { return };
        cx.calls.lose(Callee::Stream(id));
        let Some(remote) = self.groups.get_mut(&group) else { return };
        if remote.opening == Some(id) {
            remote.opening = None;
            self.try_next(cx, group);
        } else if remote.serving == Some(id) {
            self.stop_serving(cx, group);
            self.begin_round(cx, group, Some(node));
        }
    }

    pub fn handle_tick(&mut self, cx: &mut Context<'_>, elapsed: Duration) {
        let mut overdue = Vec::new();
        for (id, stream) in &mut self.streams {
            stream.waited += elapsed;
            if stream.waited > stream.timeout {
                let remote = self.groups.get(&stream.group);
                let is_used =
                    remote.is_some_and(|remote| [remote.serving, remote.opening].contains(&Some(*id)));
                overdue.push((*id, if is_used { StreamEnd::TimedOut } else { StreamEnd::Replaced }));
            }
        }
        for (id, end) in overdue {
            self.close(cx, id, end);
        }
        for remote in self.groups.values_mut() {
            remote.calls.retain(|(number, _)| cx.calls.is_open(*number));
            for _ in 0..remote.passed.sweep(cx.now) {
                cx.outputs.note_full(RouterBound::PassedRequests);
            }
        }
        for group in Vec::from_iter(self.groups.keys().copied()) {
            self.begin_round(cx, group, None);
            self.flush(cx, group);
        }
    }

    /// Tries each replica that would be better than the present stream, and the replica that has just `failed` last.
    fn begin_round(&mut self, cx: &mut Context<'_>, group: GroupId, failed: Option<NodeId>) {
        let Some(remote) = self.groups.get_mut(&group).filter(|remote| remote.opening.is_none()) else {
            return;
        };
        let stays = |node| cx.topology.withdrawn_from(group).all(|withdrawn| withdrawn != node);
        let mut replicas = replicas_in_order(cx.topology, group, cx.node);
        if let Some(present) = remote.serving.and_then(|id| self.streams.get(&id)) {
            replicas.retain(|node| stays(*node) && !stays(present.node));
        }
        replicas.sort_by_key(|node| (Some(*node) == failed, !stays(*node)));
        remote.untried = replicas.into();
        self.try_next(cx, group);
    }

    fn try_next(&mut self, cx: &mut Context<'_>, group: GroupId) {
        let Some(remote) = self.groups.get_mut(&group) else { return };
        let Some(node) = remote.untried.pop_front() else { return };
        let id = cx.outputs.next_stream();
        let stream =
            Stream { group, node, links: Vec::new(), waited: Duration::ZERO, timeout: ACCEPT_TIMEOUT };
        self.streams.insert(id, stream);
        remote.opening = Some(id);
        cx.outputs.push(RouterOutput::Connect { stream: id, node, group });
    }

    fn start_serving(&mut self, cx: &mut Context<'_>, group: GroupId, id: StreamId) {
        self.stop_serving(cx, group);
        self.set_timeout(id, FIRST_FEED_TIMEOUT);
        let Some(remote) = self.groups.get_mut(&group) else { return };
        remote.serving = remote.opening.take();
        remote.must_begin_again = false;
        if std::mem::take(&mut remote.is_reported) {
            cx.outputs.note(RouterEvent::ReachedAgain(group));
        }
        self.flush(cx, group);
    }

    fn stop_serving(&mut self, cx: &Context<'_>, group: GroupId) {
        let Some(remote) = self.groups.get_mut(&group) else { return };
        let Some(id) = remote.serving.take() else { return };
        remote.unreached_since = cx.now;
        remote.passed.end_stream();
        self.set_timeout(id, CLOSE_TIMEOUT);
    }

    fn set_timeout(&mut self, id: StreamId, timeout: Duration) {
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.waited = Duration::ZERO;
            stream.timeout = timeout;
        }
    }

    fn close(&mut self, cx: &mut Context<'_>, id: StreamId, end: StreamEnd) {
        cx.outputs.push(RouterOutput::Close(id, end));
        self.handle_closed(cx, id);
    }
}

impl RemoteGroup {
    fn new(max_passed: usize, now: Instant) -> RemoteGroup {
        RemoteGroup {
            requests: VecDeque::new(),
            calls: VecDeque::new(),
            must_begin_again: false,
            serving: None,
            opening: None,
            untried: VecDeque::new(),
            unreached_since: now,
            is_reported: false,
            passed: PassedRequests::new(max_passed, now),
        }
    }
}

impl Stream {
    fn number_of(&mut self, link: LinkId) -> u32 {
        if let Some(number) = self.links.iter().rposition(|known| *known == link) {
            return number as u32;
        }
        self.links.push(link);
        self.links.len() as u32 - 1
    }
}

/// Returns the other replicas of a group. Managers begin at different replicas, so that these share the work.
fn replicas_in_order(topology: &Topology, group: GroupId, own: NodeId) -> Vec<NodeId> {
    let mut replicas: Vec<_> =
        topology.active().filter(|node| *node != own && topology.holds(*node, group)).collect();
    let first = topology.active().position(|node| node == own).unwrap_or(0) + group.0 as usize;
    let count = replicas.len().max(1);
    replicas.rotate_left(first % count);
    replicas
}

fn as_503(response: &Bytes, limits: &sip::MessageLimits) -> Option<Message> {
    if !response.starts_with(b"SIP/2.0 503") {
        return None;
    }
    Message::parse(response.clone(), limits).ok()
}
