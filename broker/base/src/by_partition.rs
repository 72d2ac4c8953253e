//! A map and a set of partitions, for the paths that every batch takes.
//!
//! A `BTreeMap` with a thousand partitions compares a dozen keys of 20 bytes for each lookup, and a hash map iterates in an order
//! that the simulator cannot repeat. These collections search only for a *block* of consecutive partitions of one topic, and then
//! index it. They iterate in the order of [`PartitionId`].
//!
//! ```text
//!   partition 70 of topic T  ──▶  block (T, 1)  ──▶  position 6
//! ```

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use uuid::Uuid;

use crate::ids::{PartitionId, TopicId};

/// The partitions in a block: as many as a word of the set has bits.
const BLOCK_PARTITIONS: i32 = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Block {
    topic: u128,
    number: i32,
}

impl Block {
    /// The block of a partition, and its position in it.
    #[inline]
    fn of(id: PartitionId) -> (Block, usize) {
        let block = Block { topic: id.topic.0.as_u128(), number: id.partition.div_euclid(BLOCK_PARTITIONS) };
        (block, id.partition.rem_euclid(BLOCK_PARTITIONS) as usize)
    }

    /// The partition of the lowest bit that is set.
    #[inline]
    fn first(self, bits: u64) -> PartitionId {
        let partition = self.number * BLOCK_PARTITIONS + bits.trailing_zeros().cast_signed();
        PartitionId { topic: TopicId(Uuid::from_u128(self.topic)), partition }
    }
}

/// The values of a block, by position. It is only as long as its last value needs.
type Values<T> = Vec<Option<Box<(PartitionId, T)>>>;

/// A value for each of some partitions. Invariant: no block is empty.
#[derive(Debug)]
pub struct PartitionMap<T> {
    blocks: BTreeMap<Block, Values<T>>,
    count: usize,
}

impl<T> Default for PartitionMap<T> {
    fn default() -> PartitionMap<T> {
        PartitionMap { blocks: BTreeMap::new(), count: 0 }
    }
}

impl<T> PartitionMap<T> {
    pub fn len(&self) -> usize {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub fn contains_key(&self, id: &PartitionId) -> bool {
        self.get(id).is_some()
    }

    pub fn get(&self, id: &PartitionId) -> Option<&T> {
        let (block, position) = Block::of(*id);
        Some(&self.blocks.get(&block)?.get(position)?.as_ref()?.1)
    }

    pub fn get_mut(&mut self, id: &PartitionId) -> Option<&mut T> {
        let (block, position) = Block::of(*id);
        Some(&mut self.blocks.get_mut(&block)?.get_mut(position)?.as_mut()?.1)
    }

    /// The partition's value, which `create` returns if it has none yet.
    pub fn get_or_insert_with(&mut self, id: PartitionId, create: impl FnOnce() -> T) -> &mut T {
        let (block, position) = Block::of(id);
        let values = self.blocks.entry(block).or_default();
        if values.len() <= position {
            values.resize_with(position + 1, || None);
        }
        self.count += usize::from(values[position].is_none());
        &mut values[position].get_or_insert_with(|| Box::new((id, create()))).1
    }

    pub fn insert(&mut self, id: PartitionId, value: T) {
        self.remove(&id);
        self.get_or_insert_with(id, || value);
    }

    pub fn remove(&mut self, id: &PartitionId) -> Option<T> {
        let (block, position) = Block::of(*id);
        let values = self.blocks.get_mut(&block)?;
        let removed = values.get_mut(position)?.take()?;
        if values.iter().all(Option::is_none) {
            self.blocks.remove(&block);
        }
        self.count -= 1;
        Some(removed.1)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&PartitionId, &T)> {
        self.blocks.values().flatten().flatten().map(|entry| (&entry.0, &entry.1))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&PartitionId, &mut T)> {
        self.blocks.values_mut().flatten().flatten().map(|entry| (&entry.0, &mut entry.1))
    }

    pub fn keys(&self) -> impl Iterator<Item = &PartitionId> {
        self.iter().map(|(id, _)| id)
    }

    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.iter().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.iter_mut().map(|(_, value)| value)
    }

    /// The values of one topic's partitions.
    pub fn of_topic_mut(&mut self, topic: TopicId) -> impl Iterator<Item = &mut T> {
        let block = |number| Block { topic: topic.0.as_u128(), number };
        let blocks = self.blocks.range_mut(block(i32::MIN)..=block(i32::MAX));
        blocks.flat_map(|(_, values)| values).flatten().map(|entry| &mut entry.1)
    }
}

/// Some partitions, as one bit each. Invariant: no block is zero.
#[derive(Debug, Default)]
pub struct PartitionSet(BTreeMap<Block, u64>);

impl PartitionSet {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, id: &PartitionId) -> bool {
        let (block, position) = Block::of(*id);
        self.0.get(&block).is_some_and(|bits| bits >> position & 1 == 1)
    }

    pub fn insert(&mut self, id: PartitionId) {
        let (block, position) = Block::of(id);
        *self.0.entry(block).or_default() |= 1 << position;
    }

    pub fn remove(&mut self, id: &PartitionId) {
        let (block, position) = Block::of(*id);
        let Some(bits) = self.0.get_mut(&block) else { return };
        *bits &= !(1 << position);
        if *bits == 0 {
            self.0.remove(&block);
        }
    }

    /// Moves all partitions of `other` into this set.
    pub fn append(&mut self, other: &mut PartitionSet) {
        while let Some((block, bits)) = other.0.pop_first() {
            *self.0.entry(block).or_default() |= bits;
        }
    }

    pub fn first(&self) -> Option<PartitionId> {
        self.0.first_key_value().map(|(block, bits)| block.first(*bits))
    }

    pub fn pop_first(&mut self) -> Option<PartitionId> {
        self.first().inspect(|first| self.remove(first))
    }

    /// The first partition that is greater than `id`.
    pub fn first_after(&self, id: PartitionId) -> Option<PartitionId> {
        let (block, position) = Block::of(id);
        match self.0.get(&block).map_or(0, |bits| bits & (!1 << position)) {
            0 => self.0.range((Excluded(block), Unbounded)).next().map(|(next, bits)| next.first(*bits)),
            later => Some(block.first(later)),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = PartitionId> {
        self.0.iter().flat_map(|(block, bits)| {
            // Each step clears the lowest bit.
            let rest = |bits: &u64| Some(bits & (bits - 1)).filter(|rest| *rest != 0);
            std::iter::successors(Some(*bits), rest).map(|bits| block.first(bits))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn both_behave_like_the_standard_collections() {
        let topics = [1, 255, 256, u128::MAX].map(|id| TopicId(Uuid::from_u128(id)));
        let numbers = [i32::MIN, -1, 0, 1, 62, 63, 64, 65, 200, i32::MAX];
        let (mut map, mut set) = (PartitionMap::default(), PartitionSet::default());
        let (mut expected_map, mut expected_set) = (BTreeMap::new(), BTreeSet::new());
        let mut random = 1_u64;
        for step in 0..3000 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let draw = |shift: u32, count: usize| (random >> shift) as usize % count;
            let id = PartitionId { topic: topics[draw(30, 4)], partition: numbers[draw(40, 10)] };
            // The collections fill and empty in turn.
            if draw(50, 10) < [8, 1][step / 300 % 2] {
                map.insert(id, step);
                set.insert(id);
                expected_map.insert(id, step);
                expected_set.insert(id);
            } else {
                assert_eq!(map.remove(&id), expected_map.remove(&id));
                set.remove(&id);
                expected_set.remove(&id);
            }
            assert!(map.iter().eq(&expected_map) && set.iter().eq(expected_set.iter().copied()));
            assert_eq!((map.len(), map.get(&id)), (expected_map.len(), expected_map.get(&id)));
            let of_topic = expected_map.iter_mut().filter(|(other, _)| other.topic == id.topic);
            assert!(map.of_topic_mut(id.topic).eq(of_topic.map(|(_, value)| value)));
            assert_eq!(
                (set.first(), set.contains(&id)),
                (expected_set.first().copied(), expected_set.contains(&id))
            );
            assert_eq!(set.first_after(id), expected_set.range((Excluded(id), Unbounded)).next().copied());
        }
    }
}
