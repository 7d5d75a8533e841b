//! The allocator of the process, and when its free memory returns to the system.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// Replication and SIP allocate many small, short-lived buffers, at which the system's allocator is slower.
pub use mimalloc::MiMalloc as Allocator;
use tokio::task::JoinHandle;

const RETURN_EVERY: Duration = Duration::from_secs(1);

/// Call it when a thread has no work. By itself mimalloc returns pages only while it allocates others, so a quiet process would keep the
/// memory of an import, or of a group that has moved away.
pub fn return_free_pages() {
    thread_local! {
        static LAST: Cell<Instant> = Cell::new(Instant::now());
    }
    if LAST.get().elapsed() >= RETURN_EVERY {
        mimalloc::collect(false);
        LAST.set(Instant::now());
    }
}

/// Runs blocking work that allocates or frees many megabytes, and returns the free pages at its end. The work gets a thread of its own,
/// because a thread of the pool keeps its pages while it is idle, also those that other threads empty later.
pub fn spawn_large<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    // Boxed, so that all work with the same type of result shares the code of its task and its thread.
    spawn_boxed(Box::new(work))
}

/// Does the same as [`spawn_large`] with a lower priority, for work that no request waits for.
pub fn spawn_in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    spawn_large(move || {
        crate::lower_priority();
        work()
    })
}

/// Frees a value of many megabytes on a thread of its own, and returns the free pages. The end of the process does not wait for that thread:
/// it would delay the next start by seconds, and the system frees the memory anyway.
pub fn drop_large(value: impl Send + 'static) {
    let free = move || {
        drop(value);
        mimalloc::collect(true);
    };
    // If no thread starts, the value is dropped here with the closure.
    let _ = std::thread::Builder::new().spawn(Box::new(free) as Box<dyn FnOnce() + Send>);
}

fn spawn_boxed<T: Send + 'static>(work: Box<dyn FnOnce() -> T + Send>) -> JoinHandle<T> {
    tokio::task::spawn_blocking(|| {
        let result = std::thread::spawn(work).join();
        mimalloc::collect(true);
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
