//! A machine, and the process of a node on it. Each process has a runtime with a paused clock, which runs only within [`Host::step`].
//!
//! The log is on a [`CrashDisk`]. The small files and the snapshots are real files, which are synced before they count. A crash falls
//! between two writes; `raft/crash_test` has the crashes within a write.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use placement::topology::MAX_GROUPS;
use placement::{GroupId, NodeId, Topology};
use tempfile::TempDir;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

use super::history::History;
use super::network::{Dialer, Network};
use super::replica::{self, Replica};
use crate::clocks::millis;
use crate::groups::open_groups::first_snapshot;
use crate::membership::data_folder;
use crate::raft::crash_test::crash_disk::{CrashDisk, Fault};
use crate::raft::disk::{Disk, Key, Write};
use crate::raft::log_writer::LogWriter;
use crate::raft::watermark::Watermark;
use crate::random::SeededRandom;
use crate::{
    Backups, Clocks, Declared, Founder, Group, GroupEvents, GroupStart, Keys, Levels, LostGroup, Members,
    NodeConfig, NodeLimits, NotRestored, RaftTimings, Spread, Startup,
};

/// The wall clocks at the start of the world, besides their errors.
const WALL: u64 = 1_800_000_000_000;
/// The largest error of a good clock, and the error of the first host's clock, in milliseconds.
const SKEW: u64 = 5_000;
pub const WRONG_BY: i64 = 730 * 86_400_000;
/// The time from the end of a process to its next start, as a service manager has it.
const RESTART: u64 = 1_000;

thread_local! {
    static CURRENT: RefCell<Option<Machine>> = const { RefCell::new(None) };
}

pub struct Host {
    /// Without the data folder.
    config: NodeConfig,
    folder: TempDir,
    machine: Machine,
    process: Option<Process>,
    /// The host does nothing before this time: its process is paused, or starts then.
    pub wakes_at: u64,
}

/// What a node sees of its host. Clones share it.
#[derive(Clone)]
pub struct Machine(Arc<Parts>);

struct Parts {
    number: usize,
    network: Network,
    history: History,
    wall_error: AtomicI64,
    state: Mutex<MachineState>,
}

struct MachineState {
    random: SeededRandom,
    disk: Arc<CrashDisk>,
    /// The longest sync in milliseconds, and until when the disk is so slow.
    slow_disk: (u64, u64),
    /// Added to each sync, in milliseconds.
    throttle: u64,
    /// No first snapshot of a new group is written before this time.
    first_snapshots_from: u64,
    /// No sync ends before this time.
    stalled_until: u64,
    /// When the process began, by its own clock and by that of the world.
    began: (Instant, u64),
    /// When the last sync of the log ends.
    syncs_until: u64,
    /// The runtime of the last process.
    runtime: Option<Handle>,
    node: Option<Serving>,
    /// The groups that wait for [`Host::take_groups`]; `None` if a [`Replica`] consumes each group.
    opened: Option<Vec<(Group, GroupEvents)>>,
}

/// A node that takes part.
#[derive(Clone)]
pub struct Serving {
    pub members: Members,
    pub clocks: Clocks,
    pub backups: Backups,
    pub topology: watch::Receiver<Arc<Topology>>,
    /// Also the system group.
    pub groups: Vec<Group>,
    pub replicas: Vec<Replica>,
}

/// A snapshot of a host's disk.
pub struct DiskImage {
    folder: TempDir,
    log: Arc<CrashDisk>,
}

struct Process {
    runtime: Runtime,
    /// Returns why the process has ended.
    main: JoinHandle<String>,
    stop: Option<oneshot::Sender<()>>,
}

/// Writes the time of the world and the host in front of each line of a node's log.
pub struct LogTime;

impl Host {
    pub fn new(
        number: usize,
        config: NodeConfig,
        network: &Network,
        history: &History,
        random: &mut SeededRandom,
    ) -> Host {
        let state = MachineState {
            random: SeededRandom::new(random.below(u64::MAX)),
            disk: CrashDisk::new(Fault::None),
            slow_disk: (0, 0),
            throttle: 0,
            first_snapshots_from: 0,
            stalled_until: 0,
            began: (Instant::now(), 0),
            syncs_until: 0,
            runtime: None,
            node: None,
            opened: None,
        };
        let (network, history) = (network.clone(), history.clone());
        let wall_error = match random.below(SKEW).cast_signed() {
            skew if number > 0 => skew,
            skew if skew % 2 == 0 => WRONG_BY,
            _ => -WRONG_BY,
        };
        let wall_error = AtomicI64::new(wall_error);
        let machine =
            Machine(Arc::new(Parts { number, network, history, wall_error, state: Mutex::new(state) }));
        Host { config, folder: tempfile::tempdir().expect("a folder"), machine, process: None, wakes_at: 0 }
    }

    pub fn name(&self) -> &str {
        &self.config.name
    }

    /// Returns the node if it takes part and is not paused.
    pub fn serving(&self, now: u64) -> Option<Serving> {
        self.machine.0.state.lock().node.clone().filter(|_| self.wakes_at <= now)
    }

    /// Runs the host from `now` on for some milliseconds. Returns the reason if its process has ended.
    pub fn step(&mut self, now: u64, length: u64) -> Option<String> {
        if now < self.wakes_at {
            return None;
        }
        if self.process.is_none() {
            self.process = Some(self.start(now));
        }
        let machine = self.machine.clone();
        let has_ended = self.within(|process| {
            process.runtime.block_on(async {
                // The clock of a paused process goes on.
                match now - machine.now() {
                    0 => {}
                    paused => tokio::time::advance(Duration::from_millis(paused)).await,
                }
                sleep(Duration::from_millis(length)).await;
                let replicas = machine.0.state.lock().node.as_mut().map(|node| {
                    node.groups.retain(|group| !group.has_left());
                    for left in node.replicas.extract_if(.., |replica| replica.group.has_left()) {
                        machine.0.history.remove_copy(left.group.id(), machine.0.number);
                    }
                    node.replicas.clone()
                });
                replicas.iter().flatten().for_each(Replica::report_leases);
            });
            process.main.is_finished()
        })?;
        let reason =
            has_ended.then(|| self.within(|process| process.runtime.block_on(&mut process.main)))??;
        self.kill(now + RESTART);
        Some(reason.expect("a panic ends the run"))
    }

    /// Runs something on the clock of the process, if there is one.
    pub fn enter<T>(&mut self, work: impl FnOnce() -> T) -> Option<T> {
        self.within(|process| {
            let _runtime = process.runtime.enter();
            work()
        })
    }

    /// Ends the process at once; the writes that were not synced are lost.
    pub fn kill(&mut self, restart_at: u64) {
        let node = self.machine.0.state.lock().node.take();
        drop((node, self.take_groups(), self.process.take()));
        let mut state = self.machine.0.state.lock();
        (state.disk, self.wakes_at) = (state.disk.kill(), restart_at);
        self.machine.0.history.end_leases(self.machine.0.number);
    }

    /// Lets the process transfer its leadership and end.
    pub fn stop(&mut self) {
        drop(self.process.as_mut().and_then(|process| process.stop.take()));
    }

    /// Replaces the machine by one with an empty disk.
    pub fn wipe(&mut self, restart_at: u64) {
        self.kill(restart_at);
        self.folder = tempfile::tempdir().expect("a folder");
    }

    pub fn disk_image(&self) -> DiskImage {
        let folder = tempfile::tempdir().expect("a folder");
        copy_folder(self.folder.path(), folder.path()).expect("the files can be copied");
        DiskImage { folder, log: self.machine.0.state.lock().disk.copy() }
    }

    /// Ends the process, and replaces the disk by its snapshot.
    pub fn revert(&mut self, image: DiskImage, restart_at: u64) {
        self.kill(restart_at);
        self.folder = image.folder;
        self.machine.0.state.lock().disk = image.log;
    }

    pub fn set_wall_error(&self, error: i64) {
        self.machine.0.wall_error.store(error, Ordering::Relaxed);
    }

    pub fn has_wrong_clock(&self) -> bool {
        self.machine.0.wall_error.load(Ordering::Relaxed).unsigned_abs() > SKEW
    }

    /// Ends the process, and replaces the data by the first state of a new cluster.
    pub fn found_cluster(&mut self, now: u64) -> Result<(), NotRestored> {
        self.restore(now, None)
    }

    /// Founds a new cluster from a backup, or else from the data of this host.
    pub fn restore(&mut self, now: u64, backup: Option<&[u8]>) -> Result<(), NotRestored> {
        self.kill(now);
        let (data, Parts { wall_error, history, state, .. }) = (self.folder.path(), &*self.machine.0);
        let founder = Founder {
            purpose: crate::RestorePurpose::Recovery,
            data,
            replace: true,
            name: Some(&self.config.name),
            now: (WALL + now).saturating_add_signed(wall_error.load(Ordering::Relaxed)),
        };
        let convert = |lost: LostGroup, start: &GroupStart<'_>| {
            history.check_unused(start.index).map(|()| replica::carry_over(&lost))
        };
        CURRENT.set(Some(self.machine.clone()));
        let founded = match backup {
            Some(backup) => crate::restore(backup, founder, convert, |_| {}),
            None => crate::restore_folder(data, founder, convert, |_| {}),
        };
        CURRENT.set(None);
        state.lock().disk = CrashDisk::new(Fault::None);
        founded.map(drop)
    }

    pub fn slow_disk(&self, sync: u64, until: u64) {
        self.machine.0.state.lock().slow_disk = (sync, until);
    }

    /// Adds this time to every sync from now on.
    pub fn throttle_disk(&self, delay: u64) {
        self.machine.0.state.lock().throttle = delay;
    }

    pub fn stall_disk(&self, until: u64) {
        self.machine.0.state.lock().stalled_until = until;
    }

    pub fn stall_first_snapshots(&self, until: u64) {
        self.machine.0.state.lock().first_snapshots_from = until;
    }

    pub fn has_quarantine(&self) -> bool {
        self.folder.path().join("quarantine-1").exists()
    }

    fn start(&self, now: u64) -> Process {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .expect("a runtime");
        self.machine.0.state.lock().began = (runtime.block_on(async { Instant::now() }), now);
        self.machine.0.state.lock().runtime = Some(runtime.handle().clone());
        let (config, machine) =
            (NodeConfig { data: self.folder.path().to_owned(), ..self.config.clone() }, self.machine.clone());
        let (stop, stopped) = oneshot::channel();
        let main = runtime.spawn(async move {
            machine.run(config, stopped).await.unwrap_or_else(|error| error.to_string())
        });
        Process { runtime, main, stop: Some(stop) }
    }

    fn within<T>(&mut self, work: impl FnOnce(&mut Process) -> T) -> Option<T> {
        CURRENT.set(Some(self.machine.clone()));
        let result = self.process.as_mut().map(work);
        CURRENT.set(None);
        result
    }
}

#[cfg_attr(test, expect(dead_code, reason = "only `tests/sim` has a consumer of its own"))]
impl Host {
    /// Returns a host whose node has this id, and whose groups the caller consumes.
    pub fn without_consumer(
        number: usize,
        id: NodeId,
        config: NodeConfig,
        network: &Network,
        seed: u64,
    ) -> Host {
        let host = Host::new(number, config, network, &History::default(), &mut SeededRandom::new(seed));
        data_folder::open(host.folder.path(), &host.config.name, id)
            .expect("an empty folder takes an identity");
        host.machine.0.state.lock().opened = Some(Vec::new());
        host
    }

    /// Returns the groups that the node has opened since the last call.
    pub fn take_groups(&self) -> Vec<(Group, GroupEvents)> {
        self.machine.0.state.lock().opened.as_mut().map(std::mem::take).unwrap_or_default()
    }

    pub fn machine(&self) -> &Machine {
        &self.machine
    }

    /// Sets the wall clock, so that it shows `wall` at the time `now` of the world.
    pub fn set_wall(&self, now: u64, wall: u64) {
        self.set_wall_error(wall.cast_signed() - (WALL + now).cast_signed());
    }

    /// Returns whether a kill at this time would lose writes of the log.
    pub fn is_syncing(&self, now: u64) -> bool {
        self.process.is_some() && now < self.machine.0.state.lock().syncs_until
    }
}

impl Serving {
    /// Returns whether no split or move is in progress, and this node has exactly its groups.
    pub fn has_all_groups(&self) -> bool {
        let topology = self.topology.borrow();
        let own: BTreeSet<_> = self.replicas.iter().map(|replica| replica.group.id()).collect();
        let is_moving = topology.replicas.values().any(|replicas| replicas.is_moving());
        topology.splitting.is_none() && !is_moving && own.into_iter().eq(self.members.needed_groups())
    }
}

impl Machine {
    /// Returns the machine whose process runs on this thread.
    pub fn current() -> Option<Machine> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Runs something with the clocks of the last process of this machine. No task of that process runs meanwhile.
    #[cfg_attr(test, expect(dead_code, reason = "only `tests/sim` has a consumer of its own"))]
    pub fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let runtime = self.0.state.lock().runtime.clone().expect("the machine has had a process");
        let _entered = runtime.enter();
        let outer = CURRENT.replace(Some(self.clone()));
        let result = work();
        CURRENT.set(outer);
        result
    }

    pub fn number(&self) -> usize {
        self.0.number
    }

    /// Returns whether this node takes part on this machine.
    pub fn runs(&self, node: NodeId) -> bool {
        self.0.state.lock().node.as_ref().is_some_and(|serving| serving.groups[0].node() == node)
    }

    pub fn history(&self) -> &History {
        &self.0.history
    }

    /// Returns the time of the world.
    pub fn now(&self) -> u64 {
        self.time_of(Instant::now())
    }

    pub fn time_of(&self, instant: Instant) -> u64 {
        let (own, world) = self.0.state.lock().began;
        world + millis(instant - own)
    }

    pub fn wall(&self) -> u64 {
        (WALL + self.now()).saturating_add_signed(self.0.wall_error.load(Ordering::Relaxed))
    }

    /// Returns whether a good clock can have shown this time in the run so far.
    pub fn is_true_date(&self, time: u64) -> bool {
        (WALL - SKEW..WALL + self.now() + 2 * SKEW).contains(&time)
    }

    pub fn connector(&self) -> Dialer {
        Dialer(self.0.network.clone(), self.0.number)
    }

    /// A thread would end at a time that the seed does not decide, so the work is done here, after a pause.
    pub async fn blocking<T>(self, work: impl FnOnce() -> T) -> T {
        sleep(self.sync_time()).await;
        work()
    }

    /// The first snapshot of a new group sometimes takes seconds, so that faults fall into that time.
    pub fn in_background(self, name: &str, work: impl FnOnce() + Send + 'static) {
        let is_first_snapshot = name == first_snapshot::THREAD;
        tokio::spawn(async move {
            if is_first_snapshot {
                sleep(self.split_time()).await;
                while self.stalls_first_snapshots() {
                    sleep(Duration::from_millis(100)).await;
                }
            }
            self.blocking(work).await;
        });
    }

    fn stalls_first_snapshots(&self) -> bool {
        let now = self.now();
        now < self.0.state.lock().first_snapshots_from
    }

    /// Returns a copy of the log for a restore. Like `LogFiles::open_copy`, it has no purge marks.
    pub fn disk(&self) -> Arc<dyn Disk> {
        let copy = self.0.state.lock().disk.copy();
        let marks = (0..=MAX_GROUPS as u32).map(|group| Write::Remove(Key::purged(GroupId(group))));
        copy.write(marks.collect()).expect("the copy has no fault");
        copy
    }

    /// A log whose folder is gone is empty.
    pub fn open_log(&self, folder: &Path, watermark: Watermark) -> (Arc<dyn Disk>, LogWriter) {
        let mut state = self.0.state.lock();
        if std::fs::create_dir(folder).is_ok() {
            state.disk = CrashDisk::new(Fault::None);
        }
        let ((writer, rounds), machine) =
            (LogWriter::without_thread(state.disk.clone(), watermark), self.clone());
        tokio::spawn(rounds.run_simulated(move || machine.begin_log_sync()));
        (state.disk.clone(), writer)
    }

    /// Returns how long a consumer lags behind a split.
    pub fn split_time(&self) -> Duration {
        let random = &mut self.0.state.lock().random;
        Duration::from_millis(if random.one_in(3) { random.below(3_000) } else { 0 })
    }

    fn begin_log_sync(&self) -> Duration {
        let time = self.sync_time();
        let end = self.now() + millis(time);
        self.0.state.lock().syncs_until = end;
        time
    }

    fn sync_time(&self) -> Duration {
        let (now, mut state) = (self.now(), self.0.state.lock());
        let longest = if now < state.slow_disk.1 { state.slow_disk.0 } else { 4 };
        Duration::from_millis(
            state.stalled_until.saturating_sub(now) + state.throttle + state.random.below(longest),
        )
    }

    async fn run(
        self,
        config: NodeConfig,
        mut stopped: oneshot::Receiver<()>,
    ) -> Result<String, crate::StartError> {
        let startup = Startup::open(config).await?;
        let incoming =
            UnboundedReceiverStream::new(self.0.network.listen(self.0.number)).map(Ok::<_, std::io::Error>);
        tokio::spawn(crate::server().add_routes(startup.routes()).serve_with_incoming(incoming));
        let (node, opened) = startup.run().await?;
        let groups = opened.iter().map(|(group, _)| group.clone()).chain([node.system()]).collect();
        let replicas = opened.into_iter().filter_map(|(group, events)| self.consume(group, events)).collect();
        let (members, topology) = (node.members(), node.topology());
        self.0.state.lock().node = Some(Serving {
            members,
            clocks: node.clocks(),
            backups: node.backups(),
            topology,
            groups,
            replicas,
        });
        loop {
            tokio::select! {
                reason = node.ended() => return Ok(reason),
                (group, events) = node.next_group() => {
                    let replica = self.consume(group.clone(), events);
                    if let Some(serving) = &mut self.0.state.lock().node {
                        serving.groups.push(group);
                        serving.replicas.extend(replica);
                    }
                }
                _ = &mut stopped => break,
            }
        }
        node.shutdown().await;
        Ok("it was stopped".to_owned())
    }

    /// Starts the consumer of a group, unless the caller of [`Host::take_groups`] consumes the group.
    fn consume(&self, group: Group, events: GroupEvents) -> Option<Replica> {
        if let Some(opened) = &mut self.0.state.lock().opened {
            opened.push((group, events));
            return None;
        }
        Some(Replica::start(self.clone(), group, events))
    }
}

impl FormatTime for LogTime {
    fn format_time(&self, line: &mut Writer<'_>) -> fmt::Result {
        Machine::current()
            .map_or(Ok(()), |machine| write!(line, "{:6} host {}", machine.now(), machine.number()))
    }
}

/// Returns the configuration of the node on a host, with the defaults of the product.
pub fn config(number: usize, name: String, declared: Declared) -> NodeConfig {
    NodeConfig {
        name,
        site: String::new(),
        grpc: Network::address(number),
        declared,
        keys: Keys::new([[1; 32]]),
        sip: Network::address(number),
        secrets: vec![1],
        advertise: None,
        data: Default::default(),
        detours: BTreeMap::new(),
        internal_tls: tls::InternalTls::plain(),
        timings: RaftTimings::default(),
        limits: NodeLimits::default(),
        levels: Levels::default(),
        spread: Spread::default(),
    }
}

fn copy_folder(from: &Path, to: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let copy = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            std::fs::create_dir(&copy)?;
            copy_folder(&entry.path(), &copy)?;
        } else {
            std::fs::copy(entry.path(), copy)?;
        }
    }
    Ok(())
}
