//! Tells without reading a file that it has no entry for a hash. Nearly every lookup of an id ends here.

use std::sync::Arc;

use fastbloom::BloomFilter;

use crate::limits::{FILTER_BITS_PER_ENTRY, FILTER_HASHES};
use crate::memory::{Memory, Reservation};

pub(crate) struct Filter {
    bits: BloomFilter,
    _reservation: Reservation,
}

impl Filter {
    /// An empty filter for so many entries; `None` if there is no memory for it.
    pub(crate) fn new(entries: u64, memory: &Arc<Memory>) -> Option<Filter> {
        let bit_count = (entries as usize * FILTER_BITS_PER_ENTRY).max(64);
        let _reservation = memory.try_reserve(bit_count / 8)?;
        Some(Filter {
            bits: BloomFilter::with_num_bits(bit_count).seed(&0).hashes(FILTER_HASHES),
            _reservation,
        })
    }

    pub(crate) fn insert(&mut self, hash: u64) {
        self.bits.insert_hash(hash);
    }

    pub(crate) fn may_contain(&self, hash: u64) -> bool {
        self.bits.contains_hash(hash)
    }
}
