//! The allocator of the process, and when its free memory returns to the system.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ffi::c_void;
use std::time::{Duration, Instant};

use mimalloc::MiMalloc;
use nix::sys::prctl;
use tokio::task::JoinHandle;

/// Replication and SIP allocate many small, short-lived buffers, at which the system's allocator is slower.
///
/// [`MiMalloc`] asks for an aligned block each time. Unless one of that size is free, mimalloc then takes its slow path and a larger block.
pub struct Allocator;

/// Every block of mimalloc is aligned to a word.
const WORD: usize = size_of::<usize>();
const RETURN_EVERY: Duration = Duration::from_secs(1);

// SAFETY: these are the declarations in `mimalloc.h`. The functions have no precondition, and free no block that is in use.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
    safe fn mi_malloc(size: usize) -> *mut c_void;
}

// SAFETY: all blocks are mimalloc's, which frees and resizes aligned and plain ones alike. The callers' promises are passed on.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match layout.align() {
            ..=WORD => mi_malloc(layout.size()).cast(),
            _ => unsafe { MiMalloc.alloc(layout) },
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        unsafe { MiMalloc.realloc(block, layout, size) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }
}

/// Turns transparent huge pages off. The allocator returns large blocks after a burst, and with huge pages the next burst would
/// clear 2 MiB for each small allocation. A kernel that does not allow this only makes the process slower.
pub fn spare_huge_pages() {
    let _ = prctl::set_thp_disable(true);
}

/// Call it when a thread has no work. By itself mimalloc returns pages only while it allocates others, so a quiet process would keep the
/// memory of an import, or of a group that has moved away.
pub fn return_free_pages() {
    thread_local! {
        static LAST: Cell<Instant> = Cell::new(Instant::now());
    }
    if LAST.get().elapsed() >= RETURN_EVERY {
        mi_collect(false);
        LAST.set(Instant::now());
    }
}

/// Runs blocking work that allocates or frees many megabytes, and returns the free pages at its end. The work gets a thread of its own,
/// because a thread of the pool keeps its pages while it is idle, also those that other threads empty later.
pub fn spawn_large<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    tokio::task::spawn_blocking(|| {
        let result = std::thread::spawn(work).join();
        mi_collect(true);
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
