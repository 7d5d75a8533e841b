//! Decides on which thread a task runs.
//!
//! A runtime with several workers wakes a second worker whenever two tasks are ready, and at a low load these wake-ups cost more than the
//! tasks. So a process runs its tasks on the main thread, and has a pool of workers that sleep until they get work:
//!
//! | started with | runs | for |
//! |---|---|---|
//! | [`spawn`] | where its parent runs | short steps: heartbeats, timers |
//! | [`movable`] | on the main thread, and in the pool while the process is busy | work that grows with the phones |
//! | [`in_pool`], [`spawn_in_pool`] | in the pool | work that must not delay phones: pages, imports, searches |
//! | [`spawn_blocking`] | on a thread of its own | work that blocks, such as reading a file |
//!
//! A task on the main thread must not block. Outside [`run`] all tasks run on the current runtime.
//!
//! tokio compiles some hundred functions for each type of task. So every function here boxes its task, and tasks share that code.

use std::any::Any;
use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::sync::OnceLock;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};
use std::{io, panic};

use tokio::runtime::{Builder, Handle};
use tokio::task::{JoinError, JoinHandle, block_in_place, yield_now};
use tokio::time::{Sleep, sleep, sleep_until};
use tokio_util::task::AbortOnDropHandle;

struct Runtimes {
    main_thread: ThreadId,
    main: Handle,
    pool: Handle,
    /// A single core does no more work with a second thread, so there only [`end_turn`] and [`long_step`] move tasks.
    has_several_cores: bool,
    load: Load,
}

/// The time that the movable tasks take, on whichever thread, so that a move does not change it. Times are microseconds since `started`.
/// Threads may race at the end of a window, which only miscounts a poll.
struct Load {
    started: Instant,
    /// The number of the window that `worked` belongs to.
    window: AtomicU64,
    worked: AtomicU64,
    busy_until: AtomicU64,
}

#[derive(Clone, Copy, PartialEq)]
enum Place {
    MainThread,
    Pool,
}

static RUNTIMES: OnceLock<Runtimes> = OnceLock::new();

const WINDOW_MICROS: u64 = 200_000;
/// The process is busy when its movable tasks take this much of a window. The rest of the main thread is for the tasks that cannot move.
const BUSY_MICROS: u64 = WINDOW_MICROS / 3;
/// The process is also busy when a turn of each ready task takes this long, because a heartbeat would wait as long.
const MAX_ROUND: Duration = Duration::from_millis(80);
/// How long movable tasks stay in the pool after the process was busy.
const STAY_MICROS: u64 = 1_000_000;
/// The nice value of a thread that must not delay requests.
const LOWER_PRIORITY: i32 = 10;
/// Blocking work of the pool may wait for a task of the main thread, which does not run during the shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs `main` on this thread, beside a pool with this many workers, at least 1. Each thread calls `on_idle` before it sleeps. Call it
/// once in a process.
pub fn run<T>(workers: usize, on_idle: fn(), main: impl Future<Output = T>) -> io::Result<T> {
    let started = Instant::now();
    let runtime = Builder::new_current_thread().enable_all().on_thread_park(on_idle).build()?;
    let pool = Builder::new_multi_thread()
        .worker_threads(workers)
        .thread_name("pool")
        .enable_all()
        .on_thread_park(on_idle)
        .build()?;
    RUNTIMES.get_or_init(|| Runtimes {
        main_thread: thread::current().id(),
        main: runtime.handle().clone(),
        pool: pool.handle().clone(),
        has_several_cores: workers > 1,
        load: Load { started, window: 0.into(), worked: 0.into(), busy_until: 0.into() },
    });
    let output = runtime.block_on(main);
    // The pool ends first, because its tasks use timers and sockets of the main thread.
    pool.shutdown_timeout(SHUTDOWN_TIMEOUT);
    Ok(output)
}

/// Starts a task where its parent runs.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(boxed(task))
}

/// Starts a task in the pool. The tasks, sockets and timers that it creates belong to the pool too.
pub fn spawn_in_pool<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    match RUNTIMES.get() {
        Some(runtimes) => runtimes.pool.spawn(boxed(task)),
        None => spawn(task),
    }
}

/// Starts work that may block. The work goes on if the future of its output is dropped.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> + Send + 'static {
    let output = spawn_any_blocking(Box::new(|| Box::new(work())));
    async { Ok(*output.await?.downcast().expect("the work returns a T")) }
}

/// Runs `work` in the pool and returns its output. Dropping the future ends the work.
pub fn in_pool<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = T> + Send + 'static {
    await_in_pool(boxed(work))
}

/// Runs `task` on the main thread, and in the pool while the process is busy. The tasks, sockets and timers that it creates belong to the main
/// thread, so nothing stays in the pool after a burst.
pub fn movable<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> BoxedTask<T> {
    boxed(move_with_load(boxed(task)))
}

/// Lets the other tasks run after a [`movable`] task has worked without a pause since `began`. If all turns together take long, the movable
/// tasks go to the pool, where the kernel interrupts them for the main thread even on a single core.
pub async fn end_turn(began: Instant) {
    yield_now().await;
    if let Some(runtimes) = RUNTIMES.get()
        && began.elapsed() >= MAX_ROUND
    {
        runtimes.load.set_busy(runtimes.load.now());
    }
}

/// Does work of up to seconds in a [`movable`] task, and delays no other task.
pub async fn long_step<T>(work: impl FnOnce() -> T) -> T {
    let Some(runtimes) = RUNTIMES.get() else { return work() };
    runtimes.load.set_busy(runtimes.load.now());
    // The task moves before its next poll.
    yield_now().await;
    if !is_in_pool() {
        return work();
    }
    let _pool = runtimes.pool.enter();
    block_in_place(work)
}

/// Lets the other threads of the process go before the calling thread, for the rest of its life. A container or a session has one share of
/// the CPU time, and seconds of work at the usual priority would take half of that share from the requests.
pub fn lower_priority() {
    // Ignore a failure: the work is still correct at the usual priority.
    let _ = rustix::process::nice(LOWER_PRIORITY);
}

/// Returns whether the calling task runs in the pool.
pub fn is_in_pool() -> bool {
    RUNTIMES.get().is_some_and(|runtimes| runtimes.main_thread != thread::current().id())
}

/// Sleeps until the next multiple of `period` since the start of the process, so that periodic tasks share a wake-up. Outside [`run`] it sleeps
/// for `period`.
pub fn tick(period: Duration) -> Sleep {
    let Some(runtimes) = RUNTIMES.get() else { return sleep(period) };
    let now = Instant::now();
    let passed = now.duration_since(runtimes.load.started).as_nanos() % period.as_nanos().max(1);
    sleep_until((now + (period - Duration::from_nanos(passed as u64))).into())
}

/// Returns the time from which [`tick`] counts; outside [`run`] the present time.
pub fn started() -> Instant {
    RUNTIMES.get().map_or_else(Instant::now, |runtimes| runtimes.load.started)
}

type BoxedTask<T> = Pin<Box<dyn Future<Output = T> + Send>>;
type AnyOutput = Box<dyn Any + Send>;

fn boxed<T>(task: impl Future<Output = T> + Send + 'static) -> BoxedTask<T> {
    Box::pin(task)
}

fn spawn_any_blocking(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> JoinHandle<AnyOutput> {
    tokio::task::spawn_blocking(work)
}

async fn await_in_pool<T: Send + 'static>(work: BoxedTask<T>) -> T {
    match AbortOnDropHandle::new(spawn_in_pool(work)).await {
        Ok(output) => output,
        Err(error) if error.is_panic() => panic::resume_unwind(error.into_panic()),
        // The runtime shuts down, and drops the caller too.
        Err(_) => pending().await,
    }
}

async fn move_with_load<T: Send + 'static>(mut task: BoxedTask<T>) -> T {
    let Some(runtimes) = RUNTIMES.get() else { return task.await };
    loop {
        task = match runtimes.run_at(Place::MainThread, task).await {
            Ok(output) => return output,
            Err(task) => task,
        };
        task = match in_pool(runtimes.run_at(Place::Pool, task)).await {
            Ok(output) => return output,
            Err(task) => task,
        };
    }
}

impl Runtimes {
    /// Polls a task while `place` is the right one. Returns its output, or the task when it has to move.
    async fn run_at<T>(&self, place: Place, mut task: BoxedTask<T>) -> Result<T, BoxedTask<T>> {
        let output = poll_fn(|cx| {
            let began = self.load.now();
            if self.load.place(began) != place {
                return Poll::Ready(None);
            }
            let _main = (place == Place::Pool).then(|| self.main.enter());
            let polled = task.as_mut().poll(cx);
            if self.has_several_cores {
                self.load.record(began, self.load.now());
            }
            polled.map(Some)
        })
        .await;
        output.ok_or(task)
    }
}

impl Load {
    fn now(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }

    fn place(&self, now: u64) -> Place {
        if now < self.busy_until.load(Relaxed) { Place::Pool } else { Place::MainThread }
    }

    fn record(&self, began: u64, ended: u64) {
        let window = ended / WINDOW_MICROS;
        if self.window.fetch_max(window, Relaxed) < window {
            self.worked.store(0, Relaxed);
        }
        let duration = ended.saturating_sub(began);
        if self.worked.fetch_add(duration, Relaxed) + duration >= BUSY_MICROS {
            self.set_busy(ended);
        }
    }

    fn set_busy(&self, now: u64) {
        self.busy_until.store(now + STAY_MICROS, Relaxed);
    }
}
