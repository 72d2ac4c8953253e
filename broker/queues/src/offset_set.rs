//! An ordered set of offsets, as a bitmap.
//!
//! Records are admitted, leased and accepted in runs. With one entry for 64 consecutive offsets, most changes only flip a bit in
//! a small tree, and neither allocate nor move its nodes.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

const BLOCK_OFFSETS: i64 = u64::BITS as i64;

/// Pairs of a group and an offset, ordered by the group first. Invariant: no block is empty, so equal sets compare equal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct OffsetSet<Group> {
    blocks: BTreeMap<(Group, i64), u64>,
    count: usize,
}

/// The number of an offset's block, and its bit in that block.
fn locate(offset: i64) -> (i64, u64) {
    (offset.div_euclid(BLOCK_OFFSETS), 1 << offset.rem_euclid(BLOCK_OFFSETS))
}

impl<Group: Ord + Copy> OffsetSet<Group> {
    pub(crate) fn len(&self) -> usize {
        self.count
    }

    pub(crate) fn insert(&mut self, group: Group, offset: i64) {
        let (block, bit) = locate(offset);
        let bits = self.blocks.entry((group, block)).or_default();
        self.count += usize::from(*bits & bit == 0);
        *bits |= bit;
    }

    pub(crate) fn remove(&mut self, group: Group, offset: i64) {
        let (block, bit) = locate(offset);
        let Entry::Occupied(mut entry) = self.blocks.entry((group, block)) else { return };
        self.count -= usize::from(*entry.get() & bit != 0);
        *entry.get_mut() &= !bit;
        if *entry.get() == 0 {
            entry.remove();
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Group, i64)> {
        self.blocks.iter().flat_map(|(&(group, block), &bits)| {
            // Each step clears the lowest bit that is set.
            let remaining =
                std::iter::successors(Some(bits), |bits| Some(bits & (bits - 1)).filter(|it| *it != 0));
            remaining.map(move |bits| (group, block * BLOCK_OFFSETS + i64::from(bits.trailing_zeros())))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_like_a_set_of_pairs(changes in vec((any::<bool>(), 0..2_u8, 0..3_usize, -3..3_i64), 0..100)) {
            let mut set = OffsetSet::default();
            let mut expected = BTreeSet::new();
            for (inserts, group, boundary, distance) in changes {
                let offset = [0, 64, i64::MIN][boundary].wrapping_add(distance);
                if inserts {
                    set.insert(group, offset);
                    expected.insert((group, offset));
                } else {
                    set.remove(group, offset);
                    expected.remove(&(group, offset));
                }
                prop_assert!(set.iter().eq(expected.iter().copied()));
                prop_assert_eq!(set.len(), expected.len());
            }
        }
    }
}
