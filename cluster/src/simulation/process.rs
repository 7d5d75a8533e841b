//! The process of one run.
//!
//! tokio draws the order of `select!` and of wake-ups from the system's random numbers and from a counter of the process. So a test starts
//! its own program again for each run, and in that process `getrandom` returns the numbers of the seed.

use std::cell::{Cell, RefCell};
use std::process::Command;

use super::host::LogTime;
use crate::planted::Planted;
use crate::random::SeededRandom;

/// Begins the line of a run that has the result.
const RESULT: &str = "result: ";

thread_local! {
    pub static PLANTED: Cell<Option<Planted>> = const { Cell::new(None) };
    static IS_CLOCK_STOPPED: Cell<bool> = const { Cell::new(false) };
    static SYSTEM_RANDOM: RefCell<SeededRandom> = const { RefCell::new(SeededRandom::new(0)) };
}

/// Runs an ignored test of this program in a process of its own, with these variables. That test calls [`begin_run`] and [`report`].
/// Returns the result, which begins with `ok` or is a violation, and all that the run has printed.
pub fn play(test: &str, variables: &[(&str, &str)]) -> (String, String) {
    // A run that panics leaves its files.
    let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a folder");
    let output = Command::new(std::env::current_exe().expect("the path of this program"))
        .args(["--exact", test, "--ignored", "--nocapture", "--quiet"])
        .envs(variables.iter().copied())
        .env("TMPDIR", folder.path())
        .output()
        .expect("this program starts");
    let on_busy_machine = format!("test {test} has been running for over 60 seconds\n");
    let printed = String::from_utf8_lossy(&output.stdout).replace(&on_busy_machine, "");
    let (before, result) =
        printed.split_once(&format!("\n{RESULT}")).unwrap_or_else(|| panic!("{variables:?}: {output:?}"));
    let result = result.lines().next().unwrap_or_default();
    (result.to_owned(), format!("{before}\n{result}"))
}

/// Makes this thread depend only on the seed, and lets a panic end the process. Call it before the first host exists.
pub fn begin_run(seed: u64, planted: Option<Planted>) {
    IS_CLOCK_STOPPED.set(true);
    SYSTEM_RANDOM.set(SeededRandom::new(seed));
    PLANTED.set(planted);
    let filter = tracing_subscriber::EnvFilter::builder().from_env_lossy();
    tracing_subscriber::fmt().with_env_filter(filter).with_timer(LogTime).with_ansi(false).init();
    // tokio would catch the panic of a task, and the run would go on without that task.
    std::panic::set_hook(Box::new(|panic| {
        report(Err(panic.to_string()));
        std::process::exit(1);
    }));
}

/// Prints the summary of a run, or its violation.
pub fn report(result: Result<String, String>) {
    let line = result.map_or_else(|violation| violation, |summary| format!("ok, {summary}"));
    println!("{RESULT}{}", line.replace('\n', " "));
}

/// Takes the place of the C library's function in this test program; the standard library provides for that.
///
/// # Safety
///
/// `buffer` must have room for `length` bytes.
#[cfg(target_os = "linux")]
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    for at in 0..length {
        let byte = SYSTEM_RANDOM.with_borrow_mut(|random| random.below(256) as u8);
        // SAFETY: `at` is below `length`.
        unsafe { buffer.add(at).write(byte) };
    }
    length as isize
}

/// Replaces the function of the C library, and stops the monotonic clock for the thread of a run. `h2` forgets its reset streams by that
/// clock, so a run would depend on the speed of the machine.
///
/// # Safety
///
/// `time` must point to a `timespec`.
#[cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: i32, time: *mut [i64; 2]) -> i32 {
    type Original = unsafe extern "C" fn(i32, *mut [i64; 2]) -> i32;
    const CLOCK_MONOTONIC: i32 = 1;
    const RTLD_NEXT: isize = -1;
    static ORIGINAL: std::sync::OnceLock<Original> = std::sync::OnceLock::new();
    unsafe extern "C" {
        fn dlsym(handle: isize, name: *const std::ffi::c_char) -> Original;
    }
    // SAFETY: the C library has this function with this type, and the caller vouches for `time`.
    unsafe {
        if clock == CLOCK_MONOTONIC && IS_CLOCK_STOPPED.get() {
            time.write([1_000_000, 0]);
            return 0;
        }
        ORIGINAL.get_or_init(|| dlsym(RTLD_NEXT, c"clock_gettime".as_ptr()))(clock, time)
    }
}
