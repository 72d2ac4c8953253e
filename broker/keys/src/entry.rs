//! An entry of the index: the hash of a record's key, and its offset.

use siphasher::sip::SipHasher13;

/// Ordered by hash, and then by offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry(u128);

impl Entry {
    pub(crate) const BYTES: usize = size_of::<u128>();

    pub(crate) fn new(hash: u64, offset: i64) -> Entry {
        Entry(u128::from(hash) << 64 | u128::from(offset.cast_unsigned()))
    }

    pub(crate) fn hash(self) -> u64 {
        (self.0 >> 64) as u64
    }

    pub(crate) fn offset(self) -> i64 {
        self.0 as i64
    }

    pub(crate) fn to_bytes(self) -> [u8; Entry::BYTES] {
        self.0.to_le_bytes()
    }

    pub(crate) fn from_bytes(bytes: &[u8; Entry::BYTES]) -> Entry {
        Entry(u128::from_le_bytes(*bytes))
    }
}

/// The hash has a secret, because users choose the keys.
pub(crate) fn hash(secret: &[u8; 16], key: &[u8]) -> u64 {
    SipHasher13::new_with_key(secret).hash(key)
}

/// The entries on both sides of a position in a run.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Neighbours {
    /// The last entry that is less than the position.
    pub before: Option<Entry>,
    /// The first one that is not.
    pub from: Option<Entry>,
}

impl Neighbours {
    pub(crate) fn among(sorted: &[Entry], position: Entry) -> Neighbours {
        let (before, from) = sorted.split_at(sorted.partition_point(|entry| *entry < position));
        Neighbours { before: before.last().copied(), from: from.first().copied() }
    }
}
