//! On which threads the tasks of a process run.

use std::process::Command;
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{env, thread};

use runtime::{end_turn, in_pool, is_in_pool, long_step, movable};
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

#[test]
fn a_movable_task_is_in_the_pool_only_while_it_is_busy_and_leaves_no_task_there() {
    let task = async {
        assert!(!is_in_pool());
        assert!(in_pool(async { is_in_pool() }).await);

        while !is_in_pool() {
            // Stands for work.
            thread::sleep(Duration::from_millis(10));
            yield_now().await;
        }
        assert!(!tokio::spawn(async { is_in_pool() }).await.unwrap());

        while is_in_pool() {
            sleep(Duration::from_millis(50)).await;
        }
        assert!(long_step(is_in_pool).await);
    };

    run_alone(2, movable(task));
}

#[test]
fn two_cores_serve_two_busy_groups_at_once_and_the_heartbeats_too() {
    run_alone(2, beat_beside_busy_groups(2));
}

#[test]
fn a_busy_group_delays_no_heartbeat_on_one_core() {
    run_alone(1, beat_beside_busy_groups(1));
}

/// Ends only if a timer of the main thread fires while each group is in the middle of a turn.
async fn beat_beside_busy_groups(count: usize) {
    let mut groups = Vec::new();
    for _ in 0..count {
        let (report_turn, turn_began) = oneshot::channel();
        let (heartbeats, heartbeat) = mpsc::channel();
        let group = tokio::spawn(movable(async move {
            while !is_in_pool() {
                let began = Instant::now();
                thread::sleep(Duration::from_millis(100));
                end_turn(began).await;
            }
            report_turn.send(()).expect("the test waits");
            heartbeat.recv()
        }));
        turn_began.await.expect("the group runs");
        groups.push((group, heartbeats));
    }

    runtime::tick(Duration::from_millis(100)).await;

    for (group, heartbeats) in groups {
        heartbeats.send(()).expect("the turn lasts");
        assert_eq!(group.await.expect("the group ends"), Ok(()));
    }
}

/// Runs the calling test in a process of its own, because `runtime::run` is called once in a process.
fn run_alone(workers: usize, test: impl Future<Output = ()>) {
    const IS_ALONE: &str = "THREAD_PLACEMENT_ALONE";
    if env::var_os(IS_ALONE).is_some() {
        let ended = runtime::run(workers, || (), async { timeout(Duration::from_secs(60), test).await });
        ended.expect("the runtimes start").expect("the tasks move");
        return;
    }
    let mut command = Command::new(env::current_exe().expect("the test has a program"));
    command.args(["--exact", thread::current().name().expect("the thread has the name of its test")]);
    let output = command.env(IS_ALONE, "1").output().expect("the program starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("ok. 1 passed"), "{report}");
}
