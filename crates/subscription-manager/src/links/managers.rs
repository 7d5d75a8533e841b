//! The shell of the [`Router`](router::Router) towards other managers: it performs the outputs, and moves the bytes of the streams.
//!
//! # Contract
//!
//! [`ManagerLinks::run`] gives the router the topology and its ticks. Each stream has a task at both ends (`caller`, `replica`). Such a task:
//!
//! - always reads, and passes each message to the router, so two managers never wait for each other;
//! - polls the router only when all that it polled before has left, so a slow stream gets fewer updates instead of a longer queue;
//! - counts and logs each message that the codec refuses. If that is a call or an answer, the call fails; otherwise the stream ends;
//! - has no time-out and no retry once the router knows the stream, and ends when the router closes the stream.

mod caller;
mod replica;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::Members;
use history::Recorder;
use metrics::{counter, gauge};
use parking_lot::Mutex;
use placement::{GroupId, Topology};
use presence_agent::exchange::CallFailure;
use router::{FromReplica, GroupRoutes, RouterBound, RouterEvent, RouterOutput, UnexpectedInput};
use tls::LogLimit;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tracing::{debug, info, warn};

pub use self::replica::GroupsService;
use crate::history::codec;
use crate::links::dispatchers::Links;
use crate::metrics::{FULL, REPLICA_REACHED, ROUTED, ROUTER_DROPPED};
use crate::routing::boards::Boards;
use crate::routing::demux::{Demux, StreamHandle};
use crate::wire::WireError;

/// Encoded messages that wait for gRPC.
const QUEUE: usize = 16;
/// The interval of ticks while all managers have all groups. The router then has no stream that needs heartbeats.
const IDLE_TICK: Duration = Duration::from_secs(1);

pub struct ManagerLinks {
    pub demux: Demux,
    pub topology: watch::Receiver<Arc<Topology>>,
    pub members: Members,
    pub dispatchers: Links,
    pub boards: Boards,
    pub recorder: Option<Recorder>,
    /// Locked while outputs are performed, which keeps their order.
    pub undeleted: Mutex<Undeleted>,
    /// Ends all streams.
    pub stop: CancellationToken,
}

/// The deletions of each group for which the queue of the history had no room.
type Undeleted = BTreeMap<u32, Vec<(Box<str>, u64)>>;

impl ManagerLinks {
    /// Runs until `stop`.
    pub async fn run(self: Arc<Self>) {
        let mut topology = self.topology.clone();
        topology.mark_changed();
        let mut routes = self.demux.routes();
        routes.mark_changed();
        let mut tick = std::pin::pin!(runtime::tick(router::TICK));
        let mut gauges = BTreeMap::new();
        let mut is_idle = false;
        let has_lease =
            |group| self.demux.group(group).is_some_and(|log| log.lease_until(u64::MAX).is_some());
        loop {
            tokio::select! {
                () = self.stop.cancelled() => return self.demux.abandon_calls(),
                () = self.demux.has_output() => self.perform(|_, _| {}),
                () = &mut tick => {
                    self.perform(|router, now| {
                        router.handle_tick(now, has_lease);
                        is_idle = !router.routes().needs_ticks();
                    });
                    tick.set(runtime::tick(if is_idle { IDLE_TICK } else { router::TICK }));
                }
                Ok(()) = topology.changed() => {
                    let topology = topology.borrow_and_update().clone();
                    self.perform(|router, now| router.set_topology(topology, now));
                }
                Ok(()) = routes.changed() => {
                    show_reached(&routes.borrow_and_update().groups, &mut gauges);
                    if std::mem::take(&mut is_idle) {
                        tick.set(runtime::tick(router::TICK));
                    }
                }
            }
        }
    }

    /// Gives the router an input, and performs all its outputs.
    fn perform(self: &Arc<Self>, input: impl FnOnce(&mut router::Router, sip::Instant)) {
        let mut undeleted = self.undeleted.lock();
        let outputs: Vec<_> = self.demux.with_router(|router, now| {
            input(router, now);
            std::iter::from_fn(|| router.poll_output()).collect()
        });
        for output in outputs {
            match output {
                RouterOutput::Connect { stream, node, group } => {
                    let caller = caller::run(self.clone(), self.demux.open_stream(stream), node, group);
                    runtime::spawn(runtime::movable(caller));
                }
                RouterOutput::Close(stream, reason) => {
                    debug!(stream = stream.0, %reason, "Closed a stream between managers");
                    self.demux.close_stream(stream);
                }
                RouterOutput::Respond { link, bytes } => self.dispatchers.respond(link, bytes),
                RouterOutput::Answer(number, result) => self.demux.answer(number, result),
                RouterOutput::Changed(_, Some(keys)) => {
                    keys.iter().for_each(|key| self.boards.handle_change(key))
                }
                RouterOutput::Changed(group, None) => {
                    let slots = self.demux.slots();
                    self.boards.handle_changes_in(|slot| slots.group_of(slot) == group);
                }
                RouterOutput::History(part) => {
                    let Some(recorder) = &self.recorder else { continue };
                    let Some(mut applied) = codec::applied(part) else { continue };
                    let undeleted = undeleted.entry(applied.group).or_default();
                    applied.deleted.append(undeleted);
                    *undeleted = recorder.apply(applied);
                }
                RouterOutput::Event(event) => report(event),
            }
        }
    }

    /// Does some work of a stream, unless the router closes the stream or the manager stops.
    async fn while_open<T>(
        &self,
        stream: &StreamHandle,
        work: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        tokio::select! {
            result = work => result,
            () = stream.closed() => Err(Status::unavailable("this manager has closed the stream")),
            () = self.stop.cancelled() => Err(Status::unavailable("this manager is stopping")),
        }
    }
}

/// A group has a gauge from the first time that it is at other managers.
fn show_reached(routes: &GroupRoutes, gauges: &mut BTreeMap<GroupId, metrics::Gauge>) {
    for group in routes.remote_groups() {
        gauges.entry(group).or_insert_with(|| gauge!(REPLICA_REACHED, "group" => group.to_string()));
    }
    for (group, gauge) in gauges {
        let is_reached =
            routes.location(*group).is_some_and(|location| location.is_here() || location.is_served());
        gauge.set(u8::from(is_reached));
    }
}

fn report(event: RouterEvent) {
    match event {
        RouterEvent::Passed(requests) => counter!(ROUTED).increment(requests as u64),
        RouterEvent::Unreachable(group) => {
            warn!(%group, "No manager serves this group, so its users are refused: is a majority of its managers running?");
        }
        RouterEvent::ReachedAgain(group) => info!(%group, "A manager serves this group again"),
        RouterEvent::Full(bound) => {
            let bound = match bound {
                RouterBound::Requests => "routed_requests",
                RouterBound::Calls => "routed_calls",
                RouterBound::PassedRequests => "passed_requests",
                RouterBound::Streams => "relays",
            };
            counter!(FULL, "bound" => bound).increment(1);
        }
        RouterEvent::Dropped(input) => note_dropped(input),
    }
}

pub fn note_dropped(input: UnexpectedInput) {
    let reason = match input {
        UnexpectedInput::UnknownGroup => "no_group",
        UnexpectedInput::UnknownStream => "no_stream",
        UnexpectedInput::UnknownLink => "no_link",
        UnexpectedInput::UnknownCall => "no_call",
        UnexpectedInput::OutOfPlace => "out_of_place",
        UnexpectedInput::UncertainRefusal => "uncertain_refusal",
    };
    counter!(ROUTER_DROPPED, "reason" => reason).increment(1);
    debug!(reason, "The router dropped a message");
}

/// Counts and logs a message that the codec has refused. Returns the reason for the other manager.
fn note_refused(error: &WireError) -> Status {
    static LOGGED: LogLimit<&str> = LogLimit::new();
    counter!(ROUTER_DROPPED, "reason" => error.fault.label()).increment(1);
    if LOGGED.admits(error.fault.label()) {
        warn!(%error, "Refused a message between managers");
    }
    Status::invalid_argument(error.to_string())
}

/// Returns the failure of the call whose message the codec has refused, or else why the stream ends.
fn fail_call(error: WireError) -> Result<FromReplica, Status> {
    let reason = note_refused(&error);
    error.call.map(|call| FromReplica::Answer(call, Err(CallFailure::Lost))).ok_or(reason)
}
