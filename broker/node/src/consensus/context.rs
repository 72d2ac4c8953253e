//! Encodes the fields of an entry that Raft does not know into its context, and decodes them.
//!
//! The context of a proposed entry has 29 bytes, little-endian: kind u8, base offset i64, count u32, max timestamp i64, append
//! time i64. It is empty in entries that Raft makes by itself.

use std::cell::RefCell;

use bytes::{BufMut, BytesMut};
use caudal_broker_base::ids::{Index, Offset, Term};
use caudal_broker_log::{Entry, EntryEnd, Kind};
use raft::eraftpb;

const CONTEXT_BYTES: usize = 29;

/// How many contexts share one allocation. They live only until their entries are written and sent.
const CONTEXTS_PER_BLOCK: usize = 64;

/// An entry as Raft knows it; Raft gives it index and term.
pub(super) fn to_raft(entry: &Entry) -> eraftpb::Entry {
    thread_local!(static BLOCK: RefCell<BytesMut> = RefCell::default());
    let mut context = [0; CONTEXT_BYTES];
    let mut fields = &mut context[..];
    fields.put_u8(entry.kind as u8);
    fields.put_i64_le(entry.base_offset.0);
    fields.put_u32_le(entry.count);
    fields.put_i64_le(entry.max_timestamp);
    fields.put_i64_le(entry.append_time);
    let mut raft = stub(entry);
    raft.context = BLOCK.with_borrow_mut(|block| {
        if block.capacity() < CONTEXT_BYTES {
            block.reserve(CONTEXTS_PER_BLOCK * CONTEXT_BYTES);
        }
        block.extend_from_slice(&context);
        block.split().freeze()
    });
    raft.data = entry.payload.clone();
    raft
}

/// An entry with index, term and type only, and the content of a change of voters: Raft itself uses nothing else.
pub(super) fn stub(entry: &Entry) -> eraftpb::Entry {
    let mut raft = eraftpb::Entry { index: entry.index.0, term: entry.term.0, ..Default::default() };
    raft.set_entry_type(match entry.kind {
        Kind::ConfChange => eraftpb::EntryType::EntryConfChange,
        Kind::ConfChangeV2 => eraftpb::EntryType::EntryConfChangeV2,
        Kind::Batch | Kind::Noop | Kind::Command | Kind::SetLogStart | Kind::Loss | Kind::Tiered => {
            eraftpb::EntryType::EntryNormal
        }
    });
    if matches!(entry.kind, Kind::ConfChange | Kind::ConfChangeV2) {
        raft.data = entry.payload.clone();
    }
    raft
}

/// The entry for a Raft entry that follows `before`. `None` if its context is malformed.
pub(super) fn from_raft(raft: &eraftpb::Entry, before: EntryEnd) -> Option<Entry> {
    let (index, term) = (Index(raft.index), Term(raft.term));
    if raft.context.is_empty() {
        let kind = match raft.get_entry_type() {
            eraftpb::EntryType::EntryNormal => Kind::Noop,
            eraftpb::EntryType::EntryConfChange => Kind::ConfChange,
            eraftpb::EntryType::EntryConfChangeV2 => Kind::ConfChangeV2,
        };
        return Some(Entry {
            index,
            term,
            kind,
            base_offset: before.next_offset,
            count: 0,
            max_timestamp: -1,
            append_time: before.append_time,
            payload: raft.data.clone(),
        });
    }
    let context: &[u8; CONTEXT_BYTES] = raft.context.as_ref().try_into().ok()?;
    let i64_at = |at: usize| context[at..at + 8].try_into().map(i64::from_le_bytes).ok();
    Some(Entry {
        index,
        term,
        kind: Kind::from_byte(context[0])?,
        base_offset: Offset(i64_at(1)?),
        count: u32::from_le_bytes(context[9..13].try_into().ok()?),
        max_timestamp: i64_at(13)?,
        append_time: i64_at(21)?,
        payload: raft.data.clone(),
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn entry(kind: Kind, count: u32) -> Entry {
        Entry {
            index: Index(12),
            term: Term(6),
            kind,
            base_offset: Offset(40),
            count,
            max_timestamp: 1_700_000_000_000,
            append_time: 1_700_000_000_001,
            payload: Bytes::from_static(b"payload"),
        }
    }

    #[test]
    fn an_entry_comes_back_as_it_went() {
        for kind in [Kind::Batch, Kind::Command, Kind::SetLogStart, Kind::Loss] {
            let entry = entry(kind, u32::from(kind == Kind::Batch));
            assert_eq!(from_raft(&to_raft(&entry), EntryEnd::default()), Some(entry));
        }
    }

    #[test]
    fn an_entry_of_rafts_own_takes_offset_and_time_from_the_one_before() {
        let raft = eraftpb::Entry { index: 13, term: 7, ..Default::default() };
        let noop = from_raft(&raft, EntryEnd::default().then(&entry(Kind::Batch, 3))).unwrap();
        assert_eq!((noop.kind, noop.base_offset, noop.count), (Kind::Noop, Offset(43), 0));
        assert_eq!(noop.append_time, 1_700_000_000_001);
    }

    #[test]
    fn a_context_that_is_not_ours_is_no_entry() {
        let mut raft = to_raft(&entry(Kind::Batch, 1));
        raft.context = raft.context.slice(..28);
        assert_eq!(from_raft(&raft, EntryEnd::default()), None);
        raft.context = Bytes::from(vec![99; CONTEXT_BYTES]);
        assert_eq!(from_raft(&raft, EntryEnd::default()), None);
    }
}
