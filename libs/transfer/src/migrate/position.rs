//! How far one partition is copied, in offsets and in time.

use std::sync::{Arc, Mutex, PoisonError};

use caudal_transfer_kafka::Offsets;

/// How far a partition is copied.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Position {
    /// The end of the copy. `None` from the start, and after an error, until a fetch has been imported.
    pub(super) end: Option<i64>,
    /// All committed records before this offset are copied. It exceeds `end` by trailing markers and aborted records.
    pub(super) copied: i64,
    /// The offsets up to the source's high watermark, and up to its last stable offset.
    pub(super) lag: i64,
    pub(super) readable_lag: i64,
    /// The copy has all records that the source had at this time.
    pub(super) complete_ms: Option<i64>,
    /// A time and the source's end at that time. It stays until it is reached, because the copy of a busy partition may never
    /// reach the latest end.
    goal: Option<(i64, i64)>,
}

impl Position {
    /// Compares the copy with offsets that were requested from the source at `time_ms`.
    pub(super) fn observe(&mut self, copied: i64, source: Offsets, time_ms: i64) {
        self.copied = copied;
        self.lag = (source.high_watermark - copied).max(0);
        self.readable_lag = (source.last_stable - copied).max(0);
        if self.lag == 0 {
            (self.complete_ms, self.goal) = (Some(time_ms), None);
            return;
        }
        if let Some((reached_ms, _)) = self.goal.take_if(|(_, end)| *end <= copied) {
            self.complete_ms = Some(reached_ms);
        }
        self.goal.get_or_insert((time_ms, source.high_watermark));
    }
}

/// A position that the partition's task updates.
#[derive(Clone, Default)]
pub(super) struct SharedPosition(Arc<Mutex<Position>>);

impl SharedPosition {
    pub(super) fn get(&self) -> Position {
        self.update(|position| *position)
    }

    pub(super) fn update<T>(&self, change: impl FnOnce(&mut Position) -> T) -> T {
        change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[test]
fn a_copy_that_always_lags_is_complete_up_to_the_last_end_that_it_has_reached() {
    let mut position = Position::default();
    let steps = [(1, 0, 10), (2, 9, 20), (3, 10, 30), (4, 29, 40), (5, 35, 50), (6, 60, 60)];
    let times = steps.map(|(time_ms, copied, end)| {
        position.observe(copied, Offsets { log_start: 0, last_stable: copied, high_watermark: end }, time_ms);
        position.complete_ms
    });
    assert_eq!(times, [None, None, Some(1), Some(1), Some(3), Some(6)]);
}
