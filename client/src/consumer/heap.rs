//! Lets glibc reuse the memory of fetched batches.
//!
//! A consumer that catches up fills and empties its buffer in bursts. glibc would return that memory to the system each time,
//! and the page faults would cost a quarter of the throughput.

/// glibc adapts only to blocks below 32 MiB.
const BLOCK_BYTES_MAX: usize = 16 * 1024 * 1024;

/// glibc keeps free memory up to twice the size of the largest block that was freed: see "dynamic mmap threshold" in
/// `mallopt(3)`. Unlike a call of `mallopt`, freeing a block does not override thresholds that the application has set.
pub(super) fn keep_free(bytes: usize) {
    if cfg!(all(target_os = "linux", target_env = "gnu")) {
        drop(std::hint::black_box(Vec::<u8>::with_capacity((bytes / 2).min(BLOCK_BYTES_MAX))));
    }
}
