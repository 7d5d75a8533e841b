//! The driver of a group: owns its agent, passes inputs to it, and performs its outputs.

mod input_delay;
mod log;
mod shell;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use bytes::Bytes;
use cluster::{CaptureReply, Group, GroupEvent, GroupEvents};
use futures_util::stream::{self, BoxStream, SelectAll, StreamExt};
use history::Recorder;
use placement::{PresentityKey, Topology, rendezvous};
use presence::position::Position;
use presence::time::Timestamp;
use presence_agent::api::{AgentCounts, ApiRequest, ApiTicket, CatalogueState};
use presence_agent::driver::{self, Shell};
use presence_agent::exchange::{FromRouter, RoutedCall};
use presence_agent::shard::Shard;
use presence_agent::{Agent, Bound, Inheritance, LinkId, Now, ProxyWays, Ticket};
use router::AgentStatus;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::input_delay::InputDelay;
use self::log::Clock;
use self::shell::ManagerShell;
use crate::config::{Auth, ManagerConfig};
use crate::groups::api_link::MemberApi;
use crate::groups::office::{KnownPbxs, Office};
use crate::history::writer::HistoryWriter;
use crate::links::spans::Tracer;
use crate::metrics::{Gauges, Meters, Tally};
use crate::reload::{ManagerCustomers, ManagerLimits};
use crate::routing::demux::Routes;
use crate::routing::input::DriverInput;

pub struct Driver {
    agent: Agent,
    shell: ManagerShell,
    events: GroupEvents,
    inputs: mpsc::Receiver<DriverInput>,
    topology: watch::Receiver<Arc<Topology>>,
    routes: watch::Receiver<Routes>,
    /// The connected dispatchers.
    reached: watch::Receiver<BTreeMap<SocketAddr, LinkId>>,
    ways: watch::Receiver<ProxyWays>,
    /// The resource that is short, if any.
    shortage: watch::Receiver<Option<Bound>>,
    limits: watch::Receiver<ManagerLimits>,
    customers: watch::Receiver<Arc<ManagerCustomers>>,
    pbxs: watch::Receiver<KnownPbxs>,
    /// The deadlines of writes arrive in its log time.
    system: Group,
    /// As last reported to the router.
    status: Option<AgentStatus>,
    last_ticket: ApiTicket,
    /// The inputs that were handled since NOTIFYs were last allowed.
    handled_inputs: usize,
    input_delay: InputDelay,
    gauges: Gauges,
    sampling: sip::Sampling,
}

#[expect(
    clippy::large_enum_variant,
    reason = "never stored, and a box would cost an allocation for each request"
)]
enum Wakeup {
    Log(Option<GroupEvent>),
    Input(Option<DriverInput>),
    Signal(Signal),
    Timer,
}

/// What wakes a driver besides its log, its inputs and the timeouts of its agent.
#[derive(Clone, Copy, PartialEq)]
enum Signal {
    Shutdown,
    Topology,
    Routes,
    Router,
    Dispatchers,
    Ways,
    AddressReturned,
    Shortage,
    Limits,
    Customers,
    Pbxs,
    Jobs,
    ShowCounts,
}

/// What all drivers of a manager share.
pub struct Neighbours {
    pub api: Arc<MemberApi>,
    pub office: Arc<dyn Office>,
    pub shortage: watch::Receiver<Option<Bound>>,
    pub customers: watch::Receiver<Arc<ManagerCustomers>>,
    pub recorder: Option<Recorder>,
    pub catalogues: watch::Sender<Option<CatalogueState>>,
    pub tally: Arc<Tally>,
}

/// The longest time that a snapshot waits for the history.
const HISTORY_SYNC_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a shutdown waits for pending requests, and for deleted histories to leave the files.
const DRAIN: Duration = Duration::from_secs(3);
/// The time between two checks of that.
const DRAIN_CHECK: Duration = Duration::from_millis(50);
/// The number of inputs that are handled before the outputs are performed, so that log events are not delayed.
const BATCH: usize = 64;
/// The NOTIFYs between two looks at the queues of the dispatchers.
const NOTIFIES: usize = 256;
/// The time between those looks while a dispatcher lags.
const LAG_CHECK: Duration = Duration::from_millis(2);
/// After working for this long a driver lets the runtime read its sockets. tokio counts polls and not time, so a few busy drivers would delay
/// the heartbeats of all groups.
const TURN: Duration = Duration::from_millis(10);
/// The longest time for which inputs go before the log. No commit is answered meanwhile, and a step may last seconds if it reads a snapshot.
const MAX_INPUTS_FIRST: Duration = Duration::from_millis(100);

impl Driver {
    /// Returns `None` if the manager has no queue for this group, or has a driver for it.
    pub fn new(
        config: &ManagerConfig,
        (group, events): (Group, GroupEvents),
        neighbours: &Neighbours,
    ) -> Option<Driver> {
        let Neighbours { api, office, shortage, customers, recorder, catalogues, tally } = neighbours;
        let MemberApi { topology, demux, .. } = &**api;
        // All agents count from the same time, so their periodic work shares a wake-up.
        let clock = Clock::since(runtime::started());
        let id = group.id();
        let agent_config = agent_config(config, &customers.borrow(), &group, api);
        let mut agent = Agent::new(agent_config, clock.now(&group, 0));
        let own = demux.driver(id)?;
        let mut routes = demux.routes();
        let inputs = own.take_queue()?;
        let known = routes.borrow().groups.clone();
        own.set_started(&group);
        // A standby gets no requests, and no lease that would end the wait.
        if known.agent(id)?.is_opening && !topology.borrow().standby.contains(&group.node()) {
            agent.await_opening(clock.now(&group, 0));
        }
        routes.mark_changed();
        let mut reached = api.dispatchers.reached();
        reached.mark_changed();
        let mut ways = api.dispatchers.ways();
        ways.mark_changed();
        let shell = ManagerShell {
            clock,
            jobs: office.jobs(group.clone(), &known.slots, own.inputs.clone()),
            office: office.clone(),
            group,
            routes: known,
            own,
            routed: Vec::new(),
            links: api.dispatchers.clone(),
            auth: api.auth.clone(),
            demux: demux.clone(),
            replies: BTreeMap::new(),
            catalogues: catalogues.clone(),
            boards: api.boards.clone(),
            history: HistoryWriter::new(recorder.clone(), id, demux.clone()),
            tracer: Tracer::new(config.traces.clone(), id),
            meters: Meters::registered(tally.clone()),
        };
        let last_ticket = ApiTicket(0);
        let gauges = Gauges::registered(id);
        Some(Driver {
            agent,
            shell,
            events,
            inputs,
            topology: topology.clone(),
            routes,
            reached,
            ways,
            shortage: shortage.clone(),
            limits: api.limits.clone(),
            customers: customers.clone(),
            pbxs: api.pbxs.subscribe(),
            system: api.system.clone(),
            status: None,
            last_ticket,
            handled_inputs: 0,
            input_delay: InputDelay::default(),
            gauges,
            sampling: config.traces.sampling(),
        })
    }

    /// Serves until `shutdown`, then until no request is pending. Ending earlier is a failure, unless the group has moved away. Returns the events,
    /// which must be read for as long as the group runs.
    pub async fn run(mut self, shutdown: CancellationToken) -> anyhow::Result<GroupEvents> {
        let group = self.shell.group.id();
        let mut stop_at = None;
        let mut signals = self.signals(shutdown);
        let mut timer = pin!(tokio::time::sleep(Duration::ZERO));
        self.follow_topology();
        self.follow_routes();
        self.follow_pbxs();
        let mut lag_check = self.allow_notifies();
        let mut woken_at = Instant::now();
        let mut worked = Duration::ZERO;
        let mut inputs_first_until = woken_at;
        loop {
            if self.agent.allowed_notifies() == 0 || lag_check.is_some_and(|at| at <= self.now().monotonic) {
                lag_check = self.allow_notifies();
            }
            self.perform();
            self.take_job_inputs();
            if self.agent.is_stopped() {
                self.report_status(AgentStatus::default());
                bail!("group {group} stopped at this manager; the log has the reason");
            }
            let is_done = || self.agent.is_idle() && self.shell.group.is_erased();
            let done_at = Instant::now();
            if stop_at.is_some_and(|at| is_done() || done_at >= at) {
                return Ok(self.end());
            }
            let input_delay = self.input_delay.update(self.inputs.len(), self.inputs.max_capacity(), done_at);
            self.agent.set_input_delay(input_delay);
            worked += done_at - woken_at;
            if worked >= TURN {
                worked = Duration::ZERO;
                runtime::end_turn(woken_at.into_std()).await;
            }
            let mut due = match self.agent.allowed_notifies() {
                0 => done_at,
                _ => self.shell.clock.at(lag_check.into_iter().fold(self.agent.poll_timeout(), Ord::min)),
            };
            if stop_at.is_some() {
                due = due.min(done_at + DRAIN_CHECK);
            }
            // A timer that is too early costs one idle turn, which is less than a reset in each turn.
            let due = due.max(done_at);
            if due < timer.deadline() || timer.is_elapsed() {
                timer.as_mut().reset(due);
            }
            // After a long step of the log the inputs get as much time. A takeover is a series of such steps, and with one batch of inputs
            // between them, pings and responses would wait until its end.
            let reads_log = done_at >= inputs_first_until || self.inputs.is_empty();
            let wakeup = tokio::select! {
                event = self.events.next(), if reads_log => Wakeup::Log(event),
                input = self.inputs.recv() => Wakeup::Input(input),
                Some(event) = signals.next() => Wakeup::Signal(event),
                () = &mut timer => Wakeup::Timer,
            };
            woken_at = Instant::now();
            // The new group of a split reads all its presentities when the catalogue arrives.
            if self.agent.is_opening() && !self.agent.has_booted() {
                runtime::long_step(|| self.take_routed()).await;
            }
            match wakeup {
                Wakeup::Log(Some(event)) => {
                    self.take_events(event, woken_at).await;
                    let step = woken_at.elapsed();
                    if step >= TURN {
                        inputs_first_until = woken_at + step + step.min(MAX_INPUTS_FIRST);
                    }
                }
                Wakeup::Log(None) if self.shell.group.has_left() => return Ok(self.leave()),
                Wakeup::Log(None) => {
                    bail!("the log of group {group} failed; the messages before this one have the reason")
                }
                Wakeup::Input(Some(input)) => self.take_inputs(input),
                Wakeup::Input(None) => return Ok(self.end()),
                Wakeup::Signal(event) => {
                    if event == Signal::Shutdown {
                        stop_at = Some(woken_at + DRAIN);
                    }
                    self.take_signal(event);
                }
                Wakeup::Timer => {}
            }
            if Instant::now() >= self.shell.clock.at(self.agent.poll_timeout()) {
                let now = self.now();
                let topology = self.topology.borrow().clone();
                log::handle_timeout(&mut self.agent, &self.shell.group, &topology, now);
            }
        }
    }

    fn follow_pbxs(&mut self) {
        let has_pbx = self.pbxs.borrow().has_any;
        self.agent.set_has_pbx(has_pbx, self.now());
    }

    /// Passes to the agent what has changed at connectors and PBXs.
    fn take_job_inputs(&mut self) {
        let inputs = self.shell.jobs.inputs();
        if inputs.is_empty() {
            return;
        }
        for input in inputs {
            self.agent.handle(driver::Input::Job(input), self.now());
        }
        self.perform();
    }

    /// Allows further NOTIFYs through the dispatchers that keep up. Returns when to look at the others again.
    fn allow_notifies(&mut self) -> Option<sip::Instant> {
        let lagging = self.shell.links.lagging();
        let now = self.now();
        let check_at = (!lagging.is_empty()).then(|| now.monotonic + LAG_CHECK);
        let handled = std::mem::take(&mut self.handled_inputs);
        self.agent.allow_notifies(allowed_notifies(self.inputs.len(), handled), lagging, now);
        check_at
    }

    /// Returns one stream for all these events. It polls only the sources that have woken it, so they cost the loop nothing.
    fn signals(&self, shutdown: CancellationToken) -> SelectAll<BoxStream<'static, Signal>> {
        fn changes<T: Send + Sync + 'static>(
            of: &watch::Receiver<T>,
            event: Signal,
        ) -> BoxStream<'static, Signal> {
            let next = move |mut of: watch::Receiver<T>| async move {
                of.changed().await.ok().map(|()| (event, of))
            };
            stream::unfold(of.clone(), next).boxed()
        }
        let ticks = stream::repeat(Gauges::EVERY).then(runtime::tick);
        let wakeups = stream::unfold(self.shell.own.clone(), |own| async {
            own.woken.notified().await;
            Some((Signal::Router, own))
        });
        stream::select_all([
            wakeups.boxed(),
            stream::once(shutdown.cancelled_owned()).map(|()| Signal::Shutdown).boxed(),
            changes(&self.topology, Signal::Topology),
            changes(&self.routes, Signal::Routes),
            changes(&self.reached, Signal::Dispatchers),
            changes(&self.ways, Signal::Ways),
            changes(&self.shell.links.regained(), Signal::AddressReturned),
            changes(&self.shortage, Signal::Shortage),
            changes(&self.limits, Signal::Limits),
            changes(&self.customers, Signal::Customers),
            changes(&self.pbxs, Signal::Pbxs),
            self.shell.jobs.wakeups().map(|()| Signal::Jobs).boxed(),
            stream::iter([()]).chain(ticks).map(|()| Signal::ShowCounts).boxed(),
        ])
    }

    fn take_signal(&mut self, event: Signal) {
        match event {
            Signal::Shutdown => {
                self.agent.begin_stop();
                self.shell.group.hurry_erasure();
            }
            Signal::Topology => self.follow_topology(),
            Signal::Routes => self.follow_routes(),
            Signal::Router => self.take_routed(),
            Signal::Dispatchers => {
                let reached = self.reached.borrow().clone();
                self.agent.handle_dispatchers(reached, self.now());
            }
            Signal::Ways => {
                let ways = self.ways.borrow().clone();
                self.agent.handle_ways(ways, self.now());
            }
            Signal::AddressReturned => {
                let next_hops = self.shell.links.regained().borrow().clone();
                for next_hop in next_hops {
                    self.agent.retry_notifies(next_hop, self.now());
                }
            }
            Signal::Shortage => self.agent.set_shortage(*self.shortage.borrow()),
            Signal::Limits => {
                let limits = *self.limits.borrow();
                self.agent.set_limits(&limits.agent, limits.links.people);
            }
            Signal::Customers => {
                let customers = self.customers.borrow().clone();
                self.shell.demux.set_domains(&customers.domains);
                self.agent.set_customers(&customers.domains, &customers.tenants, self.now());
            }
            Signal::Pbxs => self.follow_pbxs(),
            Signal::Jobs => self.take_job_inputs(),
            Signal::ShowCounts => self.show_counts(),
        }
    }

    fn now(&self) -> Now {
        self.shell.now(self.agent.applied())
    }

    /// Passes the level of the cluster and the drained state of this manager to the agent.
    fn follow_topology(&mut self) {
        let topology = self.topology.borrow();
        let group = &self.shell.group;
        self.agent.set_withdrawn(self.shell.routes.is_withdrawn(&topology, group.node(), group.id()));
        self.agent.set_level(topology.level);
        // The collector in the settings of a drill or of a held cluster may belong to production.
        self.agent.trace(if topology.hold().is_some() { sip::Sampling::default() } else { self.sampling });
    }

    /// Passes the groups after a split or a move to the agent.
    fn follow_routes(&mut self) {
        if self.routes.has_changed().unwrap_or_default() {
            self.shell.routes = self.routes.borrow_and_update().groups.clone();
            self.follow_topology();
            self.shell.jobs.set_slots(&self.shell.routes.slots);
            self.agent.set_slots(&self.shell.routes.slots, self.now());
            if self.shell.routes.is_placed {
                self.shell.history.keep_recent();
            }
        }
    }

    async fn take_events(&mut self, first: GroupEvent, woken_at: Instant) {
        let mut first = Some(first);
        for _ in 0..=BATCH {
            let next = first.take().or_else(|| self.events.try_next());
            // A stopped agent must not be asked for a snapshot: it would lack the commands that the agent could not
            // apply.
            let Some(event) = next.filter(|_| !self.agent.is_stopped()) else { return };
            self.take_event(event).await;
            // The entries of an import or of a catch-up are large.
            if woken_at.elapsed() >= TURN {
                return;
            }
        }
    }

    async fn take_event(&mut self, event: GroupEvent) {
        let now = self.now();
        match event {
            GroupEvent::Committed(entry) => self.apply(entry, now),
            GroupEvent::Failed { ticket } => self.agent.handle_failed(Ticket(ticket), now),
            GroupEvent::Lost { ticket } => self.agent.handle_lost(Ticket(ticket), now),
            GroupEvent::Restore { index, chunks, .. } => {
                self.perform();
                self.restore(chunks, index).await;
            }
            GroupEvent::Capture(reply) => self.capture(reply),
            GroupEvent::Split { entry, split, reply } => {
                self.apply(entry, now);
                self.shell.demux.with_router(|router, now| router.split(&split, now));
                let child = runtime::long_step(|| self.agent.split(&split, now)).await;
                let chunks = child.snapshot().chunks();
                reply.send(Box::new(child), Box::new(chunks));
                self.perform();
            }
            GroupEvent::Inherit { index, state } => {
                let inheritance =
                    state.downcast::<Inheritance>().expect("the driver of the parent sends this type");
                let inherit = || {
                    self.agent.inherit(*inheritance, now);
                    self.agent.deleted_histories()
                };
                let deleted = runtime::long_step(inherit).await;
                self.follow_new_state(index, deleted);
            }
            // Claim the lead only if there is one group. Several groups may have different leaders, and dispatchers would send every
            // PUBLISH here.
            GroupEvent::Leadership { mine, .. } => {
                self.agent.set_leads(mine && self.shell.routes.slots.groups().len() == 1)
            }
        }
    }

    fn apply(&mut self, entry: cluster::CommittedEntry, now: Now) {
        let entry = log::entry(&self.shell.group, entry);
        self.shell.meters.committed(&entry);
        let agent = &mut self.agent;
        self.shell.tracer.timed(entry.index, || agent.handle_entry(entry, now));
    }

    /// Replaces the state by a snapshot. It is decoded and searched on another thread, so that the other groups of this manager go on.
    async fn restore(&mut self, chunks: Vec<Bytes>, index: u64) {
        let decode = move || {
            let shard = Shard::restore(chunks, index);
            let deleted = shard.as_ref().map(Shard::deleted_histories).unwrap_or_default();
            (shard, deleted)
        };
        let decoded = runtime::allocator::spawn_large(decode).await;
        let (shard, deleted) = decoded.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()));
        let before = runtime::long_step(|| self.agent.replace(shard, index, self.now())).await;
        runtime::allocator::drop_large(before);
        self.follow_new_state(index, deleted);
    }

    /// Brings the history and the boards to a state as of entry `index`, which has these deleted histories.
    fn follow_new_state(&mut self, index: u64, deleted: Vec<(PresentityKey, Position)>) {
        if !self.agent.is_stopped() {
            // A presentity that came from another group has a position of that group's log.
            self.shell.group.erase(deleted.iter().map(|(_, at)| at.entry().min(index)).max().unwrap_or(0));
            self.shell.history.restore(index, self.agent.born_at(), deleted);
        }
        self.perform();
        self.shell
            .boards
            .handle_changes_in(|slot| self.agent.slots().group_of(slot) == self.shell.group.id());
    }

    /// The entries up to a snapshot leave the log, so their changes must be on the disk before it is written. If the
    /// history fails, the next start finds the gap.
    fn capture(&mut self, reply: CaptureReply) {
        self.perform();
        let snapshot = self.agent.snapshot();
        self.shell.history.report(self.agent.applied());
        let Some(recorder) = self.shell.history.recorder().cloned() else {
            return reply.send(Box::new(snapshot.chunks()));
        };
        runtime::spawn(async move {
            let synced = runtime::spawn_blocking(move || recorder.sync());
            let _ = tokio::time::timeout(HISTORY_SYNC_TIMEOUT, synced).await;
            reply.send(Box::new(snapshot.chunks()));
        });
    }

    /// Handles a batch of inputs with one reading of the clocks, because no entry is applied between them.
    fn take_inputs(&mut self, first: DriverInput) {
        // A request may rely on a change that another group has just confirmed.
        self.take_routed();
        let now = self.now();
        self.take_input(first, now);
        for _ in 0..BATCH {
            let Ok(input) = self.inputs.try_recv() else { return };
            self.take_input(input, now);
        }
    }

    fn take_input(&mut self, input: DriverInput, now: Now) {
        self.handled_inputs += 1;
        self.input_delay.count_handled();
        // Another group may have sent the input after its split.
        self.follow_routes();
        match input {
            DriverInput::Agent(input) => self.agent.handle(input, now),
            DriverInput::Api(mut request, reply) => {
                self.convert_deadline(&mut request);
                self.last_ticket.0 += 1;
                self.shell.replies.insert(self.last_ticket, reply);
                self.agent.handle(driver::Input::Api(self.last_ticket, request), now);
            }
            DriverInput::Jobs(request) => {
                for input in self.shell.jobs.handle(request) {
                    self.agent.handle(input, now);
                }
            }
            DriverInput::CalendarsHealth(reply) => drop(reply.send(self.agent.calendars_health())),
            DriverInput::Snapshot(reply) => drop(reply.send(self.agent.snapshot())),
            DriverInput::ShareHistory { stream, recorded, done } => {
                self.shell.history.keep_recent();
                self.shell.history.report(self.agent.applied());
                self.shell.history.add_stream(stream, recorded, self.agent.deleted_histories());
                let _ = done.send(());
            }
            DriverInput::FlushHistory(reply) => {
                self.shell.history.report(self.agent.applied());
                let _ = reply.send(());
            }
        }
    }

    /// Passes to the agent what the router has for it.
    fn take_routed(&mut self) {
        if !self.shell.own.take_wakeup() {
            return;
        }
        let inputs = self.shell.demux.with_router(|router, _| router.poll_agent(self.shell.group.id()));
        self.follow_routes();
        let now = self.now();
        for mut input in inputs {
            match &mut input {
                FromRouter::Call(_, RoutedCall::Api(request)) => self.convert_deadline(request),
                FromRouter::Call(_, RoutedCall::FlushHistory) => {
                    self.shell.history.report(self.agent.applied())
                }
                _ => {}
            }
            self.agent.handle(driver::Input::Router(input), now);
        }
    }

    /// Converts the deadline of a write from the log time of the system group to that of this group.
    fn convert_deadline(&self, request: &mut ApiRequest) {
        if let Some(Timestamp(deadline)) = request.deadline_mut() {
            *deadline = deadline
                .saturating_add(self.shell.group.now().log)
                .saturating_sub(self.system.now().log)
                .max(1);
        }
    }

    fn show_counts(&mut self) {
        self.shell.history.report_each_second(self.agent.applied());
        self.shell.history.follow_time(&self.shell.group);
        self.shell.jobs.show_gauges();
        let programs = self.shell.boards.programs_in(self.shell.group.id(), &self.shell.routes.slots);
        self.gauges.show(&self.agent.counts(), programs);
    }

    fn perform(&mut self) {
        self.agent.drive(&mut self.shell);
        self.shell.history.flush(self.agent.applied());
        self.shell.flush_routed();
        let status = AgentStatus::of(&mut self.agent, &self.shell.routes);
        self.report_status(status);
    }

    fn report_status(&mut self, status: AgentStatus) {
        if self.status.replace(status) != Some(status) {
            self.shell.demux.with_router(|router, now| router.set_status(self.shell.group.id(), status, now));
        }
    }

    /// Ends the driver of a group that has moved away.
    fn leave(mut self) -> GroupEvents {
        self.shell.history.report(self.agent.applied());
        self.gauges.show(&AgentCounts::default(), 0);
        self.shell.demux.with_router(|router, now| router.remove_agent(self.shell.group.id(), now));
        self.end()
    }

    /// Frees the agent on another thread. That takes a second for half a million subscriptions, and here it would stop the heartbeats, so a
    /// leader would be voted out before it can transfer the leadership.
    fn end(self) -> GroupEvents {
        let Driver { agent, events, .. } = self;
        runtime::allocator::drop_large(agent);
        events
    }
}

/// Returns how many NOTIFYs and retransmissions may follow: while inputs wait, three for four inputs that were handled.
///
/// Each NOTIFY brings a response. A driver that sends faster than it reads fills its own queue with these responses. Pings and requests
/// would wait behind them, and Timer E would retransmit NOTIFYs that are answered, each copy with another response. With fewer NOTIFYs, a
/// burst of SUBSCRIBEs would keep the queue full and use them all up, and the changes for other customers would wait for seconds.
fn allowed_notifies(waiting_inputs: usize, handled_inputs: usize) -> usize {
    if waiting_inputs > BATCH { NOTIFIES.min(handled_inputs * 3 / 4) } else { NOTIFIES }
}

fn agent_config(
    config: &ManagerConfig,
    customers: &ManagerCustomers,
    group: &Group,
    api: &MemberApi,
) -> presence_agent::AgentConfig {
    let topology = api.topology.borrow().clone();
    presence_agent::AgentConfig {
        cluster: topology.cluster,
        level: topology.level,
        initial_slots: api.demux.slots(),
        node: group.node(),
        rank: rendezvous::rank_of(&config.node.name),
        group: group.id(),
        incarnation: group.incarnation(),
        former_lease: group.lease_length(),
        domains: customers.domains.clone(),
        configured_tenants: customers.tenants.clone(),
        peers: config.peers.iter().map(|server| server.peer.clone()).collect(),
        secret: config.secret.clone(),
        open: matches!(config.auth, Auth::Open),
        has_accounts: matches!(config.auth, Auth::Directory),
        max_people: config.limits.people,
        sent_by: config.node.sip.clone(),
        settings: config.agent.clone(),
        limits: config.agent_limits,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_of_inputs_drains_during_a_long_burst_and_the_burst_goes_on() {
        let mut waiting = 4_096;
        let mut handled = 0;
        let mut sent = 0;

        // Each NOTIFY is answered at once. The log or a timer takes two of three turns.
        for turn in 0..3_000 {
            let allowed = allowed_notifies(waiting, handled);
            sent += allowed;
            waiting += allowed;
            assert!(turn < 800 || waiting <= BATCH + NOTIFIES, "{waiting} inputs in turn {turn}");
            handled = if turn % 3 == 0 { waiting.min(BATCH) } else { 0 };
            waiting -= handled;
        }

        assert!(sent >= 900 * BATCH, "{sent} NOTIFYs");
    }
}
