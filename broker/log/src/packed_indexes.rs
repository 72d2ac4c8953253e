//! The sparse index and the time index of an idle active segment, in a quarter of the memory.
//!
//! They cannot simply be dropped like those of a sealed segment, because no file has all of their entries.

use caudal_broker_base::ids::{Index, Offset, Position};
use prost::Message;

use super::index::{IndexEntry, SparseIndex};
use super::time_index::{TimeEntry, TimeIndex};

/// Protobuf's variable-length integers make small differences short. It is never stored.
#[derive(Message)]
struct Differences {
    #[prost(sint64, repeated, tag = "1")]
    sparse: Vec<i64>,
    #[prost(sint64, repeated, tag = "2")]
    time: Vec<i64>,
}

#[derive(Debug)]
pub(super) struct PackedIndexes(Box<[u8]>);

impl PackedIndexes {
    pub(super) fn new((sparse, time): &(SparseIndex, TimeIndex)) -> PackedIndexes {
        let sparse_row = |entry: &IndexEntry| {
            [entry.index.0.cast_signed(), entry.offset.0, entry.position.0.cast_signed()]
        };
        let time_row = |entry: &TimeEntry| [entry.timestamp, entry.position.0.cast_signed()];
        let differences = Differences {
            sparse: subtract(sparse.entries().iter().map(sparse_row)),
            time: subtract(time.entries().iter().map(time_row)),
        };
        PackedIndexes(differences.encode_to_vec().into())
    }

    pub(super) fn unpack(&self) -> (SparseIndex, TimeIndex) {
        let differences = Differences::decode(&self.0[..]).expect("invariant: this process encoded it");
        let sparse = add_up(&differences.sparse, |[index, offset, position]: [i64; 3]| IndexEntry {
            index: Index(index.cast_unsigned()),
            offset: Offset(offset),
            position: Position(position.cast_unsigned()),
        });
        let time = add_up(&differences.time, |[timestamp, position]: [i64; 2]| TimeEntry {
            timestamp,
            position: Position(position.cast_unsigned()),
        });
        (SparseIndex::from_entries(sparse), TimeIndex::from_entries(time))
    }
}

/// The difference of each number from the same column in the previous row.
fn subtract<const COLUMNS: usize>(rows: impl Iterator<Item = [i64; COLUMNS]>) -> Vec<i64> {
    let mut differences = Vec::new();
    let mut previous = [0; COLUMNS];
    for row in rows {
        differences.extend(row.iter().zip(previous).map(|(number, before)| number.wrapping_sub(before)));
        previous = row;
    }
    differences
}

/// The reverse of [`subtract`].
fn add_up<const COLUMNS: usize, T>(differences: &[i64], entry: impl Fn([i64; COLUMNS]) -> T) -> Vec<T> {
    let mut entries = Vec::with_capacity(differences.len() / COLUMNS);
    let mut row = [0_i64; COLUMNS];
    for steps in differences.chunks_exact(COLUMNS) {
        for (number, step) in row.iter_mut().zip(steps) {
            *number = number.wrapping_add(*step);
        }
        entries.push(entry(row));
    }
    entries
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::INDEX_STEP_BYTES;

    fn indexes(rows: &[(u64, i64, u64, i64)]) -> (SparseIndex, TimeIndex) {
        let mut sparse = Vec::new();
        let mut time = Vec::new();
        for &(index, offset, position, timestamp) in rows {
            let position = Position(position);
            sparse.push(IndexEntry { index: Index(index), offset: Offset(offset), position });
            time.push(TimeEntry { timestamp, position });
        }
        (SparseIndex::from_entries(sparse), TimeIndex::from_entries(time))
    }

    proptest! {
        #[test]
        fn any_entries_survive_packing(rows in vec(any::<(u64, i64, u64, i64)>(), 0..20)) {
            let original = indexes(&rows);
            prop_assert_eq!(PackedIndexes::new(&original).unpack(), original);
        }
    }

    #[test]
    fn the_indexes_of_a_full_segment_of_the_default_size_take_less_than_50_kb() {
        let row =
            |at: u64| (at * 30, at as i64 * 300, at * INDEX_STEP_BYTES, 1_800_000_000_000 + at as i64 * 5000);
        let rows: Vec<_> = (0..(128 << 20) / INDEX_STEP_BYTES).map(row).collect();
        let bytes = PackedIndexes::new(&indexes(&rows)).0.len();
        assert!(bytes < 50_000, "{bytes} bytes");
    }
}
