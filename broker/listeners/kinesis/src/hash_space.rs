//! Divides the 128-bit hash keys equally among partitions.

use std::ops::RangeInclusive;

use md5::{Digest, Md5};

/// The MD5 digest as a number.
pub(crate) fn hash(bytes: &[u8]) -> u128 {
    u128::from_be_bytes(Md5::digest(bytes).into())
}

/// 2¹²⁸ = `partitions` × `width` + `rest`. The rest is spread evenly, so that a multiple of the count keeps all boundaries.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HashSpace {
    partitions: u32,
    width: u128,
    rest: u64,
}

impl HashSpace {
    pub(crate) fn new(partitions: u32) -> HashSpace {
        let count = u128::from(partitions);
        HashSpace { partitions, width: u128::MAX / count, rest: (u128::MAX % count) as u64 + 1 }
    }

    pub(crate) fn range(self, partition: u32) -> RangeInclusive<u128> {
        self.start(partition)..=self.end(partition)
    }

    pub(crate) fn partition(self, hash: u128) -> u32 {
        let at_least = (((hash >> 64) * u128::from(self.partitions)) >> 64) as u32;
        at_least + u32::from(hash > self.end(at_least))
    }

    fn start(self, partition: u32) -> u128 {
        u128::from(partition) * self.width
            + u128::from(u64::from(partition) * self.rest / u64::from(self.partitions))
    }

    fn end(self, partition: u32) -> u128 {
        if partition + 1 == self.partitions { u128::MAX } else { self.start(partition + 1) - 1 }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn a_hash_is_routed_to_the_range_that_contains_it(count in prop_oneof![1..9_u32, 1..10_000_u32], hash: u128) {
            let space = HashSpace::new(count);
            let partition = space.partition(hash);
            let (first, last) = space.range(partition).into_inner();
            prop_assert!((first..=last).contains(&hash));
            prop_assert_eq!([first, last, 0, u128::MAX].map(|it| space.partition(it)), [partition, partition, 0, count - 1]);
            prop_assert_eq!(HashSpace::new(3 * count).start(3 * partition), first);
        }
    }
}
