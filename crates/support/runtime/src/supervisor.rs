//! Owns the tasks of a role, and ends them in order.
//!
//! A role makes a [`Phase`] for each step of its shutdown, starts every task in one of them, and stops the phases one after another.
//! So no task outlives its role, and the order of a shutdown stands in one place.
//!
//! | started with | when its phase stops | if it panics |
//! |---|---|---|
//! | [`Phase::spawn`] | is dropped at its next `await` | logged with its name |
//! | [`Phase::spawn_awaited`] | sees [`Phase::stopping`], and ends by itself | logged with its name |
//! | [`Phase::spawn_vital`] | likewise | the role fails; so it does after an error, or an end before the stop |
//!
//! A task runs where its parent runs. Wrap it in [`in_pool`](crate::in_pool) or [`movable`](crate::movable) for another place.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use anyhow::anyhow;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, error};

/// The phases of one role, and its first failure. Dropping the supervisor stops all phases without waiting for them.
#[derive(Default)]
pub struct Supervisor {
    phases: Mutex<Vec<Phase>>,
    failure: Arc<Failure>,
}

/// The tasks that stop together. Clones share them.
#[derive(Clone)]
pub struct Phase(Arc<PhaseTasks>);

struct PhaseTasks {
    name: &'static str,
    stopping: CancellationToken,
    all: TaskTracker,
    /// The tasks of [`Phase::spawn`]. An abort costs a task nothing while it runs, whereas it would poll a token at every wake-up.
    to_abort: Mutex<Vec<AbortHandle>>,
    failure: Arc<Failure>,
}

#[derive(Default)]
struct Failure {
    first: Mutex<Option<anyhow::Error>>,
    occurred: CancellationToken,
}

impl Supervisor {
    /// Adds a phase. Its name is for the log.
    pub fn phase(&self, name: &'static str) -> Phase {
        let phase = Phase(Arc::new(PhaseTasks {
            name,
            stopping: CancellationToken::new(),
            all: TaskTracker::new(),
            to_abort: Mutex::default(),
            failure: self.failure.clone(),
        }));
        self.phases.lock().push(phase.clone());
        phase
    }

    /// Returns when `shutdown` is cancelled or a vital task has failed. The role then stops its phases.
    pub async fn until(&self, shutdown: &CancellationToken) {
        shutdown.run_until_cancelled(self.failure.occurred.cancelled()).await;
    }

    /// Returns the first failure of a vital task. Call it after the phases have stopped, because a task may fail while it stops.
    pub fn outcome(self) -> anyhow::Result<()> {
        self.failure.first.lock().take().map_or(Ok(()), Err)
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        self.phases.get_mut().iter().for_each(Phase::begin_stop);
    }
}

impl Phase {
    /// Starts a task that needs no clean-up. A phase that is stopping starts none.
    pub fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_abortable(name, Box::pin(task));
    }

    /// Starts a task that ends by itself after [`Phase::stopping`], such as a connection that sends its last messages.
    pub fn spawn_awaited(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.start(name, Box::pin(task));
    }

    /// Starts a task without which the role cannot serve. It ends by itself after [`Phase::stopping`].
    pub fn spawn_vital(
        &self,
        name: &'static str,
        task: impl Future<Output = anyhow::Result<()>> + Send + 'static,
    ) {
        self.start(name, Box::pin(self.clone().report_end(name, Box::pin(task))));
    }

    /// Returns a token that is cancelled when this phase begins to stop.
    pub fn stopping(&self) -> CancellationToken {
        // A child, so that a task cannot stop its phase.
        self.0.stopping.child_token()
    }

    /// Stops the tasks, and returns when all have ended.
    pub async fn stop(&self) {
        self.begin_stop();
        self.0.all.wait().await;
        debug!(phase = self.0.name, "The tasks of a phase have ended");
    }

    /// Stops the tasks without waiting for them.
    pub fn begin_stop(&self) {
        // The token comes first, so that `spawn` either sees it or has added its task to the list.
        self.0.stopping.cancel();
        self.0.all.close();
        let to_abort = std::mem::take(&mut *self.0.to_abort.lock());
        to_abort.iter().for_each(AbortHandle::abort);
    }

    fn spawn_abortable(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        let handle = self.start(name, task);
        let mut to_abort = self.0.to_abort.lock();
        if self.0.stopping.is_cancelled() {
            handle.abort();
            return;
        }
        // Only a full list is searched for ended tasks, so a start takes constant time on average.
        if to_abort.len() == to_abort.capacity() {
            to_abort.retain(|task| !task.is_finished());
            let running = to_abort.len();
            to_abort.reserve(running);
        }
        to_abort.push(handle);
    }

    fn start(&self, name: &'static str, task: BoxFuture<'static, ()>) -> AbortHandle {
        let logged = AssertUnwindSafe(task).catch_unwind().map(move |ended| {
            if ended.is_err() {
                error!(task = name, "A task has ended with a panic");
            }
        });
        self.0.all.spawn(logged).abort_handle()
    }

    async fn report_end(self, name: &'static str, task: BoxFuture<'static, anyhow::Result<()>>) {
        let error = match AssertUnwindSafe(task).catch_unwind().await {
            Ok(Ok(())) if self.0.stopping.is_cancelled() => return,
            Ok(Ok(())) => anyhow!("{name} has ended by itself"),
            Ok(Err(error)) => error,
            Err(_) => anyhow!("{name} has ended with a panic"),
        };
        self.0.failure.first.lock().get_or_insert(error);
        self.0.failure.occurred.cancel();
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[tokio::test]
    async fn a_stop_drops_the_tasks_of_its_phase_and_no_other() {
        let supervisor = Supervisor::default();
        let (first, second) = (supervisor.phase("first"), supervisor.phase("second"));
        let (first_dropped, second_dropped) = (endless_task(&first), endless_task(&second));

        first.stop().await;

        assert!(first_dropped.is_cancelled());
        assert!(!second_dropped.is_cancelled());
    }

    #[tokio::test]
    async fn a_stop_waits_for_the_clean_up_of_an_awaited_task() {
        let supervisor = Supervisor::default();
        let phase = supervisor.phase("links");
        let (stopping, cleaned) = (phase.stopping(), CancellationToken::new());
        let report = cleaned.clone();
        phase.spawn_awaited("link", async move {
            stopping.cancelled().await;
            tokio::task::yield_now().await;
            report.cancel();
        });

        phase.stop().await;

        assert!(cleaned.is_cancelled());
    }

    #[tokio::test]
    async fn a_task_that_is_started_after_the_stop_is_dropped() {
        let supervisor = Supervisor::default();
        let phase = supervisor.phase("late");
        phase.stop().await;

        endless_task(&phase).cancelled().await;
    }

    #[tokio::test]
    async fn dropping_the_supervisor_drops_its_tasks() {
        let supervisor = Supervisor::default();
        let dropped = endless_task(&supervisor.phase("only"));

        drop(supervisor);

        dropped.cancelled().await;
    }

    #[tokio::test]
    async fn the_role_fails_if_a_vital_task_fails_panics_or_ends_before_its_stop() {
        let ends: [(BoxFuture<'static, anyhow::Result<()>>, &str); 3] = [
            (Box::pin(async { Err(anyhow!("the disk is full")) }), "the disk is full"),
            (Box::pin(async { panic!("planted") }), "the log has ended with a panic"),
            (Box::pin(async { Ok(()) }), "the log has ended by itself"),
        ];
        for (task, expected) in ends {
            let supervisor = Supervisor::default();

            supervisor.phase("only").spawn_vital("the log", task);
            supervisor.until(&CancellationToken::new()).await;

            assert_eq!(supervisor.outcome().unwrap_err().to_string(), expected);
        }
    }

    #[tokio::test]
    async fn neither_the_stop_of_a_vital_task_nor_the_panic_of_another_fails_the_role() {
        let supervisor = Supervisor::default();
        let phase = supervisor.phase("only");
        phase.spawn_vital("the log", phase.stopping().cancelled_owned().map(Ok));
        phase.spawn_awaited("a connection", async { panic!("planted") });

        phase.stop().await;

        assert!(supervisor.outcome().is_ok());
    }

    /// Returns a token that is cancelled when the task is dropped.
    fn endless_task(phase: &Phase) -> CancellationToken {
        let dropped = CancellationToken::new();
        let guard = dropped.clone().drop_guard();
        phase.spawn("endless", async move {
            let _guard = guard;
            pending().await
        });
        dropped
    }
}
