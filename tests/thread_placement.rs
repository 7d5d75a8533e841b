//! On which threads the tasks of a process run. `threads::run` is called once in a process, so this is one test.

use std::time::Duration;

use threads::{in_pool, is_in_pool, long_step, movable};
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

#[test]
fn a_movable_task_is_in_the_pool_only_while_it_is_busy_and_leaves_no_task_there() {
    let task = async {
        assert!(!is_in_pool());
        assert!(in_pool(async { is_in_pool() }).await);

        while !is_in_pool() {
            // Stands for work.
            std::thread::sleep(Duration::from_millis(10));
            yield_now().await;
        }
        assert!(!tokio::spawn(async { is_in_pool() }).await.unwrap());

        while is_in_pool() {
            sleep(Duration::from_millis(50)).await;
        }
        assert!(long_step(is_in_pool).await);
    };

    let ended = threads::run(2, || (), async { timeout(Duration::from_secs(60), movable(task)).await });

    ended.unwrap().expect("the task moves to the pool and back");
}
