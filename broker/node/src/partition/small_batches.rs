//! Copies small batches out of their requests: a slice would keep the whole request in memory for as long as the batch.
//!
//! The batches of one turn share a block. They are committed and dropped together, so none keeps much more than its neighbours,
//! and the shard's own thread allocates and frees the block.

use bytes::{Bytes, BytesMut};

use crate::limits::{COPY_BELOW_BYTES, SMALL_BATCHES_BLOCK_BYTES};

#[derive(Debug, Default)]
pub(super) struct SmallBatches {
    /// The unused rest of the current block.
    block: BytesMut,
    /// The bytes that were copied in this turn, and in the last one that had any.
    copied: usize,
    expected: usize,
}

impl SmallBatches {
    /// A copy of a small batch, or a large one as it is.
    pub(super) fn keep(&mut self, batch: Bytes) -> Bytes {
        if batch.len() >= COPY_BELOW_BYTES {
            return batch;
        }
        if self.block.capacity() < batch.len() {
            // Room for a turn like the last one, or else for as much again as this one has had.
            let room = self.expected.max(self.copied).min(SMALL_BATCHES_BLOCK_BYTES);
            self.block = BytesMut::with_capacity(room.max(batch.len()));
        }
        self.copied += batch.len();
        self.block.extend_from_slice(&batch);
        self.block.split().freeze()
    }

    /// An idle partition keeps no block.
    pub(super) fn end_turn(&mut self) {
        if self.copied > 0 {
            *self = SmallBatches { expected: self.copied, ..SmallBatches::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_batches_of_a_turn_share_a_block_and_keep_no_request() {
        let (mut batches, request) = (SmallBatches::default(), Bytes::from_iter(0..=255));
        let mut turn = || {
            let copies = [0..10, 10..30, 30..35].map(|range| batches.keep(request.slice(range)));
            batches.end_turn();
            copies
        };
        let turns = [turn(), turn()];
        assert!(turns.iter().all(|copies| copies.concat() == request[..35]) && request.is_unique());
        assert!(turns[1].windows(2).all(|pair| pair[0].as_ptr_range().end == pair[1].as_ptr()));
        assert_eq!(batches.block.capacity(), 0);
    }
}
