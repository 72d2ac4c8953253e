//! Decides which connections get large HTTP/2 stream windows.
//!
//! A stream carries at most one window per round trip, so distant clients need a large one. But a produce stream that has to wait
//! holds its window in memory, and a connection's window cannot change later. So a shard grants large windows only while few
//! produce streams have them.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use caudal_broker_api::budget::{Share, Sizing};
use tokio::time::sleep;

use crate::limits::{
    DISTANT_ROUND_TRIP, LARGE_STREAM_WINDOW_BYTES, LARGE_WINDOW_RESERVATION, LARGE_WINDOWS_MAX,
};

/// Counts the large windows of one shard that can fill up.
#[derive(Debug, Clone)]
pub(crate) struct LargeWindows {
    open: Arc<AtomicUsize>,
    max: usize,
}

/// Counts as one large window until it is dropped.
#[derive(Debug)]
pub(crate) struct LargeWindow(LargeWindows);

impl LargeWindows {
    pub(crate) fn new(sizing: Sizing) -> LargeWindows {
        let window_bytes = sizing.window_bytes(LARGE_STREAM_WINDOW_BYTES) as usize;
        let affordable = sizing.bytes_per_shard(Share::WINDOWS) / window_bytes;
        LargeWindows { open: Arc::default(), max: affordable.min(LARGE_WINDOWS_MAX) }
    }

    /// Whether a new connection gets large windows. If so, it counts until it has had time to open a produce stream: many
    /// producers may connect at once.
    pub(crate) fn grant(&self, round_trip: Duration) -> bool {
        if round_trip < DISTANT_ROUND_TRIP || self.open.load(Relaxed) >= self.max {
            return false;
        }
        let reservation = self.count();
        tokio::spawn(async move {
            sleep(LARGE_WINDOW_RESERVATION).await;
            drop(reservation);
        });
        true
    }

    /// Counts a produce stream on a connection with large windows.
    pub(crate) fn count(&self) -> LargeWindow {
        self.open.fetch_add(1, Relaxed);
        LargeWindow(self.clone())
    }
}

impl Drop for LargeWindow {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_limited_number_of_distant_producers_get_large_windows() {
        let windows = LargeWindows::new(Sizing::ample(1));
        let granted = |round_trip| (0..100).filter(|_| windows.grant(round_trip)).count();
        assert_eq!(granted(DISTANT_ROUND_TRIP / 2), 0);
        assert_eq!(granted(DISTANT_ROUND_TRIP), LARGE_WINDOWS_MAX);

        // Three of the connections open produce streams. The others no longer count after a while.
        let streams = [(); 3].map(|()| windows.count());
        sleep(2 * LARGE_WINDOW_RESERVATION).await;
        assert_eq!(granted(DISTANT_ROUND_TRIP), LARGE_WINDOWS_MAX - 3);
        drop(streams);
        assert_eq!(granted(DISTANT_ROUND_TRIP), 3);
    }
}
