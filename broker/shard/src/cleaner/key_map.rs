//! The newest offset of each key in a range of a log, in bounded memory.
//!
//! A key is represented by 96 bits of its SipHash. The hash has a secret key, so a producer cannot craft a record key that
//! collides with another and deletes its record.

use caudal_broker_base::ids::Offset;
use siphasher::sip128::SipHasher13;

use crate::limits::KEY_MAP_OFFSETS_MAX;

/// How many keys are hashed before their slots are looked up.
const KEYS_AT_ONCE: usize = 32;

/// The table's size at the beginning of a run.
const INITIAL_SLOTS: usize = 1024;

/// A table that grows frees its old slots in steps of this many.
const SLOTS_MOVED_AT_ONCE: usize = 64 * 1024;

/// The largest size and the secret of the cleaner's key map.
#[derive(Debug, Clone, Copy)]
pub struct KeyMapConfig {
    pub bytes: usize,
    pub secret: [u8; 16],
}

/// The hash in the upper 96 bits, and the distance from the first offset plus one in the lower 32. 0 is a free slot.
type Slot = u128;

/// The hash of a key, in the upper 96 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Hashed(Slot);

impl Hashed {
    fn of(slot: Slot) -> Hashed {
        Hashed(slot >> 32 << 32)
    }
}

pub(super) struct KeyMap {
    hasher: SipHasher13,
    slots: Vec<Slot>,
    slots_max: usize,
    keys: usize,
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
        let slots_max = (offsets * 2).min(config.bytes / size_of::<Slot>()).max(2);
        KeyMap {
            hasher: SipHasher13::new_with_key(&config.secret),
            slots: vec![0; slots_max.min(INITIAL_SLOTS)],
            slots_max,
            keys: 0,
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

    /// Adds records in the order of their offsets. If the map gets full, its range ends before the record that does not fit.
    pub(super) fn extend<'k>(&mut self, mut records: impl Iterator<Item = (&'k [u8], Offset)>) {
        while let Some(hashed) = self.prefetch(&mut records) {
            hashed.into_iter().for_each(|(key, offset)| self.insert(key, offset));
        }
    }

    /// A function that says whether the range has a later record with the key of one of these records. It takes their offsets in
    /// ascending order, and only those below the end of the range.
    pub(super) fn superseded_among<'k>(
        &self,
        records: impl Iterator<Item = (&'k [u8], Offset)>,
    ) -> impl FnMut(Offset) -> bool {
        // Records within the range have their bits, so only older ones are looked up.
        let mut older = records.take_while(move |(_, offset)| *offset < self.first && self.keys > 0).fuse();
        let hashed = std::iter::from_fn(move || self.prefetch(&mut older)).flatten();
        let mut found = hashed.filter(move |(key, _)| self.slots[self.find(*key)] != 0).peekable();

        move |offset| {
            if offset >= self.first {
                return self.is_marked(offset);
            }
            while found.next_if(|(_, other)| *other < offset).is_some() {}
            found.peek().is_some_and(|(_, other)| *other == offset)
        }
    }

    fn hash(&self, key: &[u8]) -> Hashed {
        Hashed::of(self.hasher.hash(key).as_u128())
    }

    /// Hashes the next few keys, and loads their slots. Cache misses overlap here, and would not in the searches.
    fn prefetch<'k>(
        &self,
        records: &mut impl Iterator<Item = (&'k [u8], Offset)>,
    ) -> Option<Vec<(Hashed, Offset)>> {
        let first = records.next()?;
        let next = std::iter::once(first).chain(records.take(KEYS_AT_ONCE - 1));
        let mut hashed = Vec::with_capacity(KEYS_AT_ONCE);
        hashed.extend(next.map(|(key, offset)| (self.hash(key), offset)));

        std::hint::black_box(hashed.iter().fold(0, |any, (key, _)| any | self.slots[self.home(*key)] as u32));
        Some(hashed)
    }

    /// Adds a record, unless it or a later one was added before.
    fn insert(&mut self, key: Hashed, offset: Offset) {
        // A clean file can end inside a batch. The next read then returns that whole batch, and a record that is added twice
        // would supersede itself.
        if !(self.added_to..self.end).contains(&offset) {
            return;
        }
        self.added_to = offset.plus(1);
        let at = self.find(key);
        match (self.slots[at] as u32).checked_sub(1) {
            Some(older) => self.superseded[older as usize / 64] |= 1 << (older % 64),
            // Searches are slower in a table that is this full, but another run would rewrite the log.
            None if self.keys == self.slots_max * 7 / 8 => return self.end = offset,
            None => self.keys += 1,
        }
        self.slots[at] = key.0 | (offset.0 - self.first.0 + 1) as u128;

        // In a table that is half full, most searches end within one cache line.
        if self.keys > self.slots.len() / 2 && self.slots.len() < self.slots_max {
            self.grow();
        }
    }

    /// Doubles the table. Both tables are roughly in the order of the hashes, so the pages of the new one are first written as those
    /// of the old one are freed. Together, they need no more memory than the new one and one step.
    fn grow(&mut self) {
        let slots = (self.slots.len() * 2).min(self.slots_max);
        let mut old = std::mem::replace(&mut self.slots, vec![0; slots]);
        while !old.is_empty() {
            let rest = old.len().saturating_sub(SLOTS_MOVED_AT_ONCE);
            for slot in old.drain(rest..).filter(|slot| *slot != 0) {
                let at = self.find(Hashed::of(slot));
                self.slots[at] = slot;
            }
            old.shrink_to_fit();
        }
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

    /// Where the search for a key begins.
    fn home(&self, key: Hashed) -> usize {
        (((key.0 >> 96) as u64 * self.slots.len() as u64) >> 32) as usize
    }

    /// The slot of a key, or the free one where it belongs.
    fn find(&self, key: Hashed) -> usize {
        let mut at = self.home(key);
        while self.slots[at] != 0 && Hashed::of(self.slots[at]) != key {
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

    impl KeyMap {
        fn is_superseded(&self, key: &[u8], offset: Offset) -> bool {
            self.superseded_among(std::iter::once((key, offset)))(offset)
        }
    }

    /// The maps of all runs over a log that has each of its keys twice in a row.
    fn runs(keys: u32, bytes: usize) -> Vec<KeyMap> {
        let config = KeyMapConfig { bytes, secret: [1; 16] };
        let log: Vec<_> = (0..2 * keys).map(|offset| (offset / 2).to_be_bytes()).collect();
        let end = Offset(log.len() as i64);
        let mut maps = Vec::new();
        let mut first = Offset(0);
        while first < end {
            let mut map = KeyMap::new(&config, first, end);
            map.extend(log.iter().zip(0..).map(|(key, offset)| (&key[..], Offset(offset))));
            first = map.end();
            maps.push(map);
        }
        maps
    }

    #[test]
    fn a_run_takes_as_many_keys_as_the_budget_allows_and_no_more_memory() {
        // A run has 7 keys for each 128 bytes.
        for (keys, bytes, expected) in [(7000, 128_000, 1), (7001, 128_000, 2), (7000, 32_000, 4)] {
            let maps = runs(keys, bytes);
            assert_eq!(maps.len(), expected, "{keys} keys in {bytes} bytes");
            assert!(maps.iter().all(|map| map.slots.capacity() * size_of::<Slot>() <= bytes));
        }
    }

    #[test]
    fn the_table_grows_with_the_keys_and_not_with_the_budget() {
        let config = KeyMapConfig { bytes: 1 << 30, secret: [1; 16] };
        let mut map = KeyMap::new(&config, Offset(0), Offset(1_000_000));
        for offset in 0..9000_i64 {
            map.insert(map.hash(&(offset % 3000).to_be_bytes()), Offset(offset));
        }
        assert_eq!(map.slots.capacity(), 8192);
        assert!(map.are_superseded(Offset(0), Offset(6000)));
        assert!((6000..9000).all(|offset| !map.is_marked(Offset(offset))));
    }

    #[test]
    fn older_records_are_found_after_a_growth_in_several_steps_even_if_some_are_skipped() {
        let count = SLOTS_MOVED_AT_ONCE as i64 + 1000;
        let keys: Vec<_> = (0..2 * count).map(i64::to_be_bytes).collect();
        let config = KeyMapConfig { bytes: 1 << 30, secret: [1; 16] };
        let mut map = KeyMap::new(&config, Offset(2 * count), Offset(4 * count));
        map.extend(keys.iter().step_by(2).zip(2 * count..).map(|(key, offset)| (&key[..], Offset(offset))));

        let older = keys.iter().zip(0..).map(|(key, offset)| (&key[..], Offset(offset)));
        let mut is_superseded = map.superseded_among(older);
        for offset in (0..2 * count).filter(|offset| offset % 100 < 93) {
            assert_eq!(is_superseded(Offset(offset)), offset % 2 == 0, "offset {offset}");
        }
    }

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
            |secret| KeyMap::new(&KeyMapConfig { bytes: 64, secret }, Offset(0), Offset(1)).hash(b"key");
        assert_ne!(tag([1; 16]), tag([2; 16]));
    }
}
