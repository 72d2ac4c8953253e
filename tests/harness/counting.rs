//! Counts the allocations of each thread of the binary under test, for `tests/e2e/kafka/costs.rs`.
#![expect(unsafe_code, reason = "an allocator is an unsafe trait")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::io::Write;
use std::os::unix::net::UnixListener;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, AtomicUsize};

static IS_COUNTING: AtomicBool = AtomicBool::new(false);

/// The counters of one thread.
struct Counters {
    thread_id: AtomicI32,
    allocations: AtomicU64,
    bytes: AtomicU64,
}

/// An allocator cannot allocate its own table. Further threads would share the last entry.
static COUNTERS: [Counters; 1024] = [const {
    Counters { thread_id: AtomicI32::new(0), allocations: AtomicU64::new(0), bytes: AtomicU64::new(0) }
}; 1024];
static THREADS: AtomicUsize = AtomicUsize::new(0);

unsafe extern "C" {
    safe fn gettid() -> i32;
}

thread_local! {
    static OWN: &'static Counters = {
        let counters = &COUNTERS[THREADS.fetch_add(1, Relaxed).min(COUNTERS.len() - 1)];
        counters.thread_id.store(gettid(), Relaxed);
        counters
    };
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn count(bytes: usize) {
    if IS_COUNTING.load(Relaxed) {
        let own = OWN.with(|own| *own);
        own.allocations.fetch_add(1, Relaxed);
        own.bytes.fetch_add(bytes as u64, Relaxed);
    }
}

// SAFETY: every call is passed on to the system's allocator unchanged.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        // SAFETY: the caller's conditions are the same.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        // SAFETY: the caller's conditions are the same.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        count(bytes);
        // SAFETY: the caller's conditions are the same.
        unsafe { System.realloc(block, layout, bytes) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller's conditions are the same.
        unsafe { System.dealloc(block, layout) }
    }
}

/// If `ALLOCATIONS_SOCKET` has a path, each connection to it gets a line for each thread: its id, allocations and bytes.
pub(crate) fn serve_if_asked() {
    let Some(path) = std::env::var_os("ALLOCATIONS_SOCKET") else { return };
    let listener = UnixListener::bind(path).expect("the test has given a free path");
    IS_COUNTING.store(true, Relaxed);
    std::thread::spawn(move || {
        // One buffer and one write for each report, because both are counted too.
        let mut report = Vec::new();
        for mut test in listener.incoming().flatten() {
            report.clear();
            for Counters { thread_id, allocations, bytes } in COUNTERS.iter().take(THREADS.load(Relaxed)) {
                let _ = writeln!(report, "{thread_id:?} {allocations:?} {bytes:?}");
            }
            let _ = test.write_all(&report);
        }
    });
}
