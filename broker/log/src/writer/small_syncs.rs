//! Notices when a log syncs little and often. Then it pays to write zeros ahead (`docs/internals/adr/0039-journal.md`).

use crate::limits::{FREQUENT_SYNC_MS, SMALL_SYNC_BYTES, SMALL_SYNCS_IN_A_ROW};

/// The latest syncs of a log.
#[derive(Default)]
pub(crate) struct SmallSyncs {
    last_ms: i64,
    /// Bytes of frames that were written since the last sync was planned.
    bytes: u64,
    in_a_row: u32,
    /// Whether the journal has replaced the last sync.
    was_journaled: bool,
}

impl SmallSyncs {
    pub(super) fn wrote(&mut self, bytes: u64) {
        self.bytes += bytes;
    }

    pub(super) fn planned(&mut self, now_ms: i64) {
        let counts = self.bytes <= SMALL_SYNC_BYTES && now_ms.abs_diff(self.last_ms) <= FREQUENT_SYNC_MS;
        let in_a_row = if counts { self.in_a_row.saturating_add(1) } else { 0 };
        *self = SmallSyncs { last_ms: now_ms, bytes: 0, in_a_row, was_journaled: false };
    }

    /// The size of the frames that no planned sync covers.
    pub(super) fn unplanned_bytes(&self) -> u64 {
        self.bytes
    }

    /// The journal has replaced the last sync. Zeros would be a third copy of each block, and save nothing.
    pub(super) fn journaled(&mut self) {
        self.in_a_row = 0;
        self.was_journaled = true;
    }

    /// Whether the last sync was journaled, and the next one is small enough for that too.
    pub(super) fn suit_journal(&self) -> bool {
        self.was_journaled && self.bytes <= SMALL_SYNC_BYTES
    }

    /// Whether the next syncs will probably be small and frequent too.
    pub(super) fn are_expected(&self) -> bool {
        self.in_a_row >= SMALL_SYNCS_IN_A_ROW && self.bytes <= SMALL_SYNC_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_large_or_late_sync_ends_the_row() {
        for (bytes, now_ms, goes_on) in
            [(SMALL_SYNC_BYTES, 1, true), (SMALL_SYNC_BYTES + 1, 1, false), (1, 1000, false)]
        {
            let mut syncs = SmallSyncs::default();
            for _ in 0..SMALL_SYNCS_IN_A_ROW {
                assert!(!syncs.are_expected());
                syncs.planned(0);
            }
            syncs.wrote(bytes);
            syncs.planned(now_ms);
            assert_eq!(syncs.are_expected(), goes_on);
        }
    }
}
