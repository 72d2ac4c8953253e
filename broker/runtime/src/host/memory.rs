//! Makes the process return free memory to the system.
#![cfg_attr(
    target_env = "gnu",
    expect(unsafe_code, reason = "the C library is asked for what it does with memory")
)]

use std::time::Duration;

#[cfg(target_env = "gnu")]
use super::process;

/// Blocks of at least this size are mapped on their own, and returned to the system as soon as they are free. Batches of
/// 1 MiB stay below it: new pages for each of them would double the broker's processor time.
#[cfg(target_env = "gnu")]
const TAKEN_ALONE_BYTES: libc::c_int = 2 << 20;

/// Free memory up to this size stays at the end of each thread's heap, for the next batches.
#[cfg(target_env = "gnu")]
const HEAP_END_BYTES: libc::c_int = 4 << 20;

/// The limit of heaps (arenas) for each core. glibc's own limit is 8.
#[cfg(target_env = "gnu")]
const HEAPS_PER_CORE: usize = 2;

/// The time between two checks for free memory that was not returned.
const LOOK: Duration = Duration::from_secs(5);

/// Free memory up to this size is kept, since it is soon used again.
#[cfg(target_env = "gnu")]
const FREE_BYTES_MAX: u32 = 16 << 20;

/// Makes sure that the memory of large requests is returned when they are done.
///
/// Otherwise glibc raises this limit to the size of the first large block that is freed, up to 32 MiB. Then such blocks lie
/// between small ones that stay in use, and the memory of a busy minute is never returned.
pub fn give_back_large_blocks() {
    // SAFETY: it sets numbers, and the values are in the ranges that it allows.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, TAKEN_ALONE_BYTES);
        libc::mallopt(libc::M_TRIM_THRESHOLD, HEAP_END_BYTES);
    }
}

/// Makes the broker's many helper threads share heaps, unless `MALLOC_ARENA_MAX` is a limit. Call it before any thread starts.
///
/// [`watch`] cannot return the free memory at the end of a thread's heap. With a heap for each thread, a broker would keep
/// growing, as one thread after another handles a large batch.
pub fn limit_heaps() {
    #[cfg(target_env = "gnu")]
    if !std::env::var("MALLOC_ARENA_MAX").is_ok_and(|limit| limit.parse::<std::num::NonZeroU32>().is_ok())
        && let Ok(cores) = std::thread::available_parallelism()
        && let Ok(heaps) = libc::c_int::try_from(HEAPS_PER_CORE * cores.get())
    {
        // SAFETY: it sets a number, and any positive value is allowed.
        unsafe { libc::mallopt(libc::M_ARENA_MAX, heaps) };
    }
}

/// Returns the free memory between small blocks that stay in use, again and again.
///
/// By itself glibc only returns the memory at the end of its heaps.
pub async fn watch() {
    loop {
        tokio::time::sleep(LOOK).await;
        // On a blocking thread. A panic there is logged, and the next check follows.
        #[cfg(target_env = "gnu")]
        let _ = tokio::task::spawn_blocking(look).await;
    }
}

/// Threads that allocate are blocked for milliseconds while free memory is counted and returned. So a broker that uses little
/// memory is not checked.
#[cfg(target_env = "gnu")]
fn look() {
    let own = process::anonymous_bytes();
    if own > u64::from(FREE_BYTES_MAX) && free_bytes(own) > FREE_BYTES_MAX {
        // SAFETY: it has no conditions, and touches no block that is in use.
        unsafe { libc::malloc_trim(0) };
    }
}

/// How many of its `own` bytes the process does not use, about.
#[cfg(target_env = "gnu")]
fn free_bytes(own: u64) -> u32 {
    // SAFETY: it has no conditions.
    let known = unsafe { libc::mallinfo() };
    // glibc counts in 32 bits, and so does the difference.
    let used = known.uordblks.wrapping_add(known.hblkhd).cast_unsigned();
    let free = (own as u32).wrapping_sub(used);
    // More may be in use than the process has: parts of large blocks that were never written to.
    if free > u32::MAX / 4 * 3 { 0 } else { free }
}

#[cfg(all(test, target_env = "gnu"))]
mod tests {
    use super::*;

    #[test]
    fn what_is_free_between_small_blocks_is_given_back() {
        let mut blocks: Vec<Option<Box<[u8; 1024]>>> =
            (0..256 << 10).map(|_| Some(Box::new([7; 1024]))).collect();
        for (_, block) in blocks.iter_mut().enumerate().filter(|(at, _)| at % 64 > 0) {
            *block = None;
        }
        let before = process::anonymous_bytes();
        look();
        let left = process::anonymous_bytes();
        // Out of 252 MiB: other tests allocate some at the same time.
        assert!(left + (100 << 20) < before, "{before} bytes became {left}");
        assert_eq!(blocks.iter().flatten().count(), 4096);
    }

    #[test]
    fn idle_threads_do_not_each_keep_free_memory() {
        // The limit applies to a whole process, and only until it has many threads.
        if std::env::var_os("CAUDAL_TEST_ALONE").is_none() {
            let mut alone = std::process::Command::new(std::env::current_exe().unwrap());
            alone.args(["--exact", std::thread::current().name().unwrap()]);
            alone.env("CAUDAL_TEST_ALONE", "1");
            let unset = alone.env_remove("MALLOC_ARENA_MAX").output();
            let invalid = alone.env("MALLOC_ARENA_MAX", "many").output();
            for output in [unset, invalid] {
                let report = String::from_utf8(output.unwrap().stdout).unwrap();
                assert!(report.contains(" 1 passed"), "{report}");
            }
            return;
        }
        give_back_large_blocks();
        limit_heaps();
        let threads = 8 * std::thread::available_parallelism().unwrap().get();
        let (turn, idle) = (std::sync::Mutex::new(()), std::sync::Barrier::new(threads + 1));
        let before = process::anonymous_bytes();
        let kept = std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| {
                    let turn = turn.lock();
                    drop(std::hint::black_box([1u8, 2, 3].map(|byte| vec![byte; 1 << 20])));
                    drop(turn);
                    idle.wait();
                    idle.wait();
                });
            }
            idle.wait();
            look();
            let kept = process::anonymous_bytes().saturating_sub(before);
            idle.wait();
            kept
        });
        assert!(kept < threads as u64 * (3 << 20) / 2, "{threads} threads keep {kept} bytes");
    }
}
