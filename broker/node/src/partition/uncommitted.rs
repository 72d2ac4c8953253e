//! The size of entries that a leader has proposed but not committed: budgets limit it.

use std::collections::VecDeque;

use caudal_broker_base::capacity::FreeExcess;
use caudal_broker_base::ids::Index;

#[derive(Debug, Default)]
pub(super) struct Uncommitted {
    bytes: u64,
    /// The size of each entry, from the oldest.
    sizes: VecDeque<(Index, u64)>,
}

impl Uncommitted {
    pub(super) fn add(&mut self, index: Index, bytes: u64) {
        self.bytes += bytes;
        self.sizes.push_back((index, bytes));
    }

    /// Removes committed entries. Returns their size.
    pub(super) fn commit(&mut self, to: Index) -> u64 {
        let before = self.bytes;
        while let Some((_, bytes)) = self.sizes.pop_front_if(|(index, _)| *index <= to) {
            self.bytes -= bytes;
        }
        self.sizes.free_excess();
        before - self.bytes
    }

    /// Removes the entries that another leader has replaced. Returns their size.
    pub(super) fn truncate(&mut self, from: Index) -> u64 {
        let before = self.bytes;
        while let Some((_, bytes)) = self.sizes.pop_back_if(|(index, _)| *index >= from) {
            self.bytes -= bytes;
        }
        before - self.bytes
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }
}
