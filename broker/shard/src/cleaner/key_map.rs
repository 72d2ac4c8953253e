//! The newest offset of each key in a range of a log, in bounded memory.
//!
//! A key is represented by 96 bits of its SipHash. The hash has a secret key, so a producer cannot craft a record key that
//! collides with another and deletes its record.

use caudal_broker_base::ids::Offset;
use siphasher::sip128::SipHasher13;

use crate::limits::KEY_MAP_OFFSETS_MAX;

/// The size and the secret of the cleaner's key map.
#[derive(Debug, Clone, Copy)]
pub struct KeyMapConfig {
    pub bytes: usize,
    pub secret: [u8; 16],
}

/// The hash in the upper 96 bits, and the distance from the first offset plus one in the lower 32. 0 is a free slot.
type Slot = u128;

/// The hash of a key, and where its search begins.
#[derive(Debug, Clone, Copy)]
pub(super) struct Hashed {
    tag: Slot,
    slot: usize,
}

pub(super) struct KeyMap {
    hasher: SipHasher13,
    slots: Vec<Slot>,
    free: usize,
    first: Offset,
    end: Offset,
    /// The offset after the last record that was added.
    added_to: Offset,
    /// A bit for each offset whose key occurs again later in the range.
    superseded: Vec<u64>,
}

impl KeyMap {
    /// A map for the offsets from `first` on, up to `end` if there are not too many.
    pub(super) fn new(config: &KeyMapConfig, first: Offset, end: Offset) -> KeyMap {
        let offsets = (end.0 - first.0).clamp(0, KEY_MAP_OFFSETS_MAX) as usize;
        let slots = (offsets * 2).min(config.bytes / size_of::<Slot>()).max(2);
        KeyMap {
            hasher: SipHasher13::new_with_key(&config.secret),
            slots: vec![0; slots],
            // Searches get slow in a fuller table.
            free: slots * 7 / 8,
            first,
            end: Offset(first.0 + offsets as i64),
            added_to: first,
            superseded: vec![0; offsets.div_ceil(64)],
        }
    }

    /// The offset after the range. It falls when the map is full.
    pub(super) fn end(&self) -> Offset {
        self.end
    }

    pub(super) fn hash(&self, key: &[u8]) -> Hashed {
        let hash = self.hasher.hash(key).as_u128();
        let slot = (u64::from(hash as u32) * self.slots.len() as u64) >> 32;
        Hashed { tag: hash >> 32 << 32, slot: slot as usize }
    }

    /// Loads the slots of some keys. Cache misses overlap here, and would not in the searches.
    pub(super) fn prefetch(&self, keys: impl Iterator<Item = Hashed>) {
        std::hint::black_box(keys.fold(0, |any, key| any | self.slots[key.slot] as u32));
    }

    /// Adds a record, unless it or a later one was added before. If the map is full, its range ends before this record.
    pub(super) fn insert(&mut self, key: Hashed, offset: Offset) {
        // A clean file can end inside a batch. The next read then returns that whole batch, and a record that is added twice
        // would supersede itself.
        if !(self.added_to..self.end).contains(&offset) {
            return;
        }
        self.added_to = offset.plus(1);
        let at = self.find(key);
        match (self.slots[at] as u32).checked_sub(1) {
            Some(older) => self.superseded[older as usize / 64] |= 1 << (older % 64),
            None if self.free == 0 => return self.end = offset,
            None => self.free -= 1,
        }
        self.slots[at] = key.tag | (offset.0 - self.first.0 + 1) as u128;
    }

    /// Whether the range has a later record with the key of a record below its end.
    pub(super) fn is_superseded(&self, key: &[u8], offset: Offset) -> bool {
        if offset >= self.first {
            return self.is_marked(offset);
        }
        self.end > self.first && self.slots[self.find(self.hash(key))] != 0
    }

    /// Whether every offset from `first` to before `next` has a record that is superseded.
    pub(super) fn are_superseded(&self, first: Offset, next: Offset) -> bool {
        first >= self.first
            && next <= self.end
            && (first.0..next.0).all(|offset| self.is_marked(Offset(offset)))
    }

    fn is_marked(&self, offset: Offset) -> bool {
        let distance = (offset.0 - self.first.0) as usize;
        self.superseded[distance / 64] >> (distance % 64) & 1 == 1
    }

    /// The slot of a key, or the free one where it belongs.
    fn find(&self, key: Hashed) -> usize {
        let mut at = key.slot;
        while self.slots[at] != 0 && self.slots[at] >> 32 << 32 != key.tag {
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
        at
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_knows_the_superseded_records_of_as_much_as_fits(keys in vec(0..40_u8, 1..300), slots in 0..64_usize) {
            let config = KeyMapConfig { bytes: slots * size_of::<Slot>(), secret: [slots as u8; 16] };
            let mut map = KeyMap::new(&config, Offset(100), Offset(100 + keys.len() as i64));
            (100..).zip(&keys).for_each(|(offset, key)| map.insert(map.hash(&[*key]), Offset(offset)));
            let mapped = &keys[..(map.end().0 - 100) as usize];
            prop_assert!(!mapped.is_empty(), "cleaning always makes progress");
            prop_assert!(slots < 48 || mapped.len() == keys.len());
            for (at, key) in mapped.iter().enumerate() {
                prop_assert_eq!(map.is_superseded(&[*key], Offset(100 + at as i64)), mapped[at + 1..].contains(key));
            }
            for key in 0..40 {
                prop_assert_eq!(map.is_superseded(&[key], Offset(99)), mapped.contains(&key));
            }
        }
    }

    #[test]
    fn records_that_are_read_twice_supersede_nothing() {
        let mut map = KeyMap::new(&KeyMapConfig { bytes: 1024, secret: [1; 16] }, Offset(0), Offset(4));
        let keys = [b"a", b"b", b"b", b"c"];
        // A clean file has what was left of the first three records, and a segment has their whole batch.
        for offset in [0, 2, 0, 1, 2, 3] {
            map.insert(map.hash(keys[offset]), Offset(offset as i64));
        }
        for offset in [0, 2, 3] {
            assert!(!map.is_superseded(keys[offset], Offset(offset as i64)), "offset {offset}");
        }
    }

    #[test]
    fn hashes_depend_on_the_secret() {
        let tag =
            |secret| KeyMap::new(&KeyMapConfig { bytes: 64, secret }, Offset(0), Offset(1)).hash(b"key").tag;
        assert_ne!(tag([1; 16]), tag([2; 16]));
    }
}
