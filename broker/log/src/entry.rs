//! An entry of a partition's log: what Raft agrees on, and what a frame stores.

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, Term};

use super::chain_of;

/// The kind of an entry. A partition stops at a kind that it does not know: skipping one would make replicas differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Kind {
    /// One record batch in format v2, as its producer made it. The only kind whose count is above 0.
    Batch = 1,
    /// A new leader's first entry. No payload.
    Noop = 2,
    /// A command of a replicated state machine.
    Command = 3,
    /// A change of the voters in one step.
    ConfChange = 4,
    /// A change of the voters through a joint configuration.
    ConfChangeV2 = 5,
    /// Moves the first offset that readers may see. The payload is the offset, 8 bytes, little-endian.
    SetLogStart = 6,
    /// Acknowledged records are lost: those from the offset in the payload (8 bytes, little-endian) to before the entry's own
    /// offset. Only this kind may have a base offset after the end of the entry before, so that no new record gets the offset
    /// of a lost one.
    Loss = 7,
    /// An object is stored in the remote store. The payload is the new [`Head`](crate::Head).
    Tiered = 8,
}

impl Kind {
    /// The kind with this number in a frame.
    pub fn from_byte(byte: u8) -> Option<Kind> {
        Some(match byte {
            1 => Kind::Batch,
            2 => Kind::Noop,
            3 => Kind::Command,
            4 => Kind::ConfChange,
            5 => Kind::ConfChangeV2,
            6 => Kind::SetLogStart,
            7 => Kind::Loss,
            8 => Kind::Tiered,
            _ => return None,
        })
    }
}

/// The end of an entry: what the next one continues from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct EntryEnd {
    /// The offset of the next record.
    pub next_offset: Offset,
    /// Its append time. That of the next entry is not lower.
    pub append_time: i64,
    /// Its chain value; `None` if the entry is damaged.
    pub chain: Option<u32>,
}

impl EntryEnd {
    /// The end of `entry`, which follows this one.
    pub fn then(self, entry: &Entry) -> EntryEnd {
        let (next_offset, append_time) = (entry.next_offset(), entry.append_time);
        EntryEnd { next_offset, append_time, chain: self.chain.map(|prev| chain_of(entry, prev)) }
    }
}

/// One entry. Its frame depends only on it and on the frame before.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its place in the Raft log.
    pub index: Index,
    /// The term of the leader that made it.
    pub term: Term,
    /// What it is.
    pub kind: Kind,
    /// The offset of its first record; if it has none, the offset of the next record.
    pub base_offset: Offset,
    /// The number of its records.
    pub count: u32,
    /// The largest timestamp that a client gave its records, in ms since the epoch; −1 if there is none.
    pub max_timestamp: i64,
    /// When the leader appended it, in ms since the epoch. It never decreases in a log.
    pub append_time: i64,
    /// The producer's bytes, or the command. The offset and the epoch of a batch are filled in when its frame is written.
    pub payload: Bytes,
}

impl Entry {
    /// Whether it is a loss entry in the place of a damaged one.
    pub fn replaces_damage(&self) -> bool {
        self.kind == Kind::Loss && self.max_timestamp >= 0
    }

    /// The offset after the entry's last record.
    pub fn next_offset(&self) -> Offset {
        self.base_offset.plus(self.count)
    }
}
