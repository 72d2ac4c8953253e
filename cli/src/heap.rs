//! Lets glibc reuse the memory of fetched batches.
//!
//! A consumer that catches up fills and empties its buffer in bursts. glibc would return that memory to the system each time,
//! and the page faults would cost a quarter of the throughput.

use caudal_client::config::CONSUMER_BUFFER_BYTES;

/// glibc keeps free memory up to twice the size of the largest freed block below 32 MiB: see "dynamic mmap threshold" in
/// `mallopt(3)`. Unlike a call of `mallopt`, freeing a block does not override thresholds that the user has set.
pub(crate) fn keep_free_memory() {
    drop(std::hint::black_box(Vec::<u8>::with_capacity(CONSUMER_BUFFER_BYTES / 2)));
}
