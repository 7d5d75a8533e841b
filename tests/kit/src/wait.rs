//! Waits for a state that has no event.

use std::time::{Duration, Instant};

/// The longest time for any step on a busy machine; after it a test fails.
pub const MAX_WAIT: Duration = Duration::from_secs(60);

const FIRST_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// Polls until `is_done` returns true. Panics after [`MAX_WAIT`].
#[track_caller]
pub fn until(what: &str, is_done: impl FnMut() -> bool) {
    until_within(MAX_WAIT, what, is_done);
}

/// Polls until `is_done` returns true. Panics after `limit`.
#[track_caller]
pub fn until_within(limit: Duration, what: &str, mut is_done: impl FnMut() -> bool) {
    let deadline = Instant::now() + limit;
    let mut pause = FIRST_PAUSE;
    while !is_done() {
        assert!(Instant::now() < deadline, "waited for {what}");
        std::thread::sleep(pause);
        // Many checks start a process, which takes the cores from the server under test.
        pause = (pause * 3 / 2).min(MAX_PAUSE);
    }
}
