//! Entries that replace damaged ones which no replica has any more.
//!
//! The entry after them contains the chain value of the last damaged one, so the last replacement must have the same value. Its
//! largest timestamp, which has no meaning in an entry without records, is chosen so that it does.
//!
//! Only that entry has the flag [`NEEDS_ACCEPTANCE`] and the [`Remains`]. Replicas of all releases therefore compute the same chain values.

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Term};

use crate::frame::NEEDS_ACCEPTANCE;
use crate::remains::Remains;
use crate::{Entry, Kind, Tip, chain_of};

/// The replacements for the `lost` entries, each given by its index and term. They follow the entry that ends at `before`; the
/// last one must end at `after`. The first replacement says which records are lost, and the last one keeps the `remains`.
pub(super) fn replacements(
    before: Tip,
    after: Tip,
    lost: Vec<(Index, Term)>,
    remains: Remains,
) -> impl Iterator<Item = Entry> {
    let (mut chain, mut lost_from) = (before.chain, before.next_offset);
    lost.into_iter().map(move |(index, term)| {
        let mut entry = Entry {
            index,
            term,
            kind: Kind::Loss,
            base_offset: after.next_offset,
            count: 0,
            max_timestamp: 0,
            append_time: before.append_time,
            payload: Bytes::copy_from_slice(&lost_from.0.to_le_bytes()),
        };
        if index == after.index {
            // Otherwise retention would delete the loss, and with it the report, before the records would have expired.
            entry.append_time = after.append_time.max(before.append_time);
            entry.max_timestamp = NEEDS_ACCEPTANCE | remains.to_bits();
            entry.max_timestamp = timestamp_for(&entry, chain, after.chain);
        }
        chain = chain_of(&entry, chain);
        lost_from = after.next_offset;
        entry
    })
}

/// The largest timestamp that gives an entry after `prev` the chain value `wanted`. Its upper half is the entry's.
///
/// Each of 32 consecutive bits changes a CRC-32 in its own way, whatever the other bits are. Together they can produce every
/// value.
fn timestamp_for(entry: &Entry, prev: u32, wanted: u32) -> i64 {
    let chain = |timestamp: u32| {
        let entry = Entry { max_timestamp: entry.max_timestamp | i64::from(timestamp), ..entry.clone() };
        chain_of(&entry, prev)
    };
    let plain = chain(0);
    // By the highest bit of a change: the change of the checksum, and the timestamp that causes it.
    let mut changes = [(0_u32, 0_u32); 32];
    for bit in 0..32 {
        let timestamp = 1_u32 << bit;
        let (change, timestamp) = reduce(&changes, (chain(timestamp) ^ plain, timestamp));
        if let Some(highest) = change.checked_ilog2() {
            changes[highest as usize] = (change, timestamp);
        }
    }
    let (_, timestamp) = reduce(&changes, (wanted ^ plain, 0));
    entry.max_timestamp | i64::from(timestamp)
}

/// Removes known changes from a change, beginning with its highest bit, as long as one with that bit is known.
fn reduce(changes: &[(u32, u32); 32], (mut change, mut timestamp): (u32, u32)) -> (u32, u32) {
    while let Some(highest) = change.checked_ilog2() {
        let (known, with) = changes[highest as usize];
        if known == 0 {
            break;
        }
        change ^= known;
        timestamp ^= with;
    }
    (change, timestamp)
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::Offset;

    use super::*;

    #[test]
    fn the_last_one_ends_with_the_chain_value_that_follows() {
        let before =
            Tip { index: Index(20), term: Term(6), next_offset: Offset(40), append_time: 1000, chain: 7 };
        for wanted in [0, 1, 7, 0x8000_0000, 0x1234_5678, u32::MAX] {
            for count in [1, 3] {
                let lost: Vec<_> = (21..21 + count).map(|index| (Index(index), Term(6))).collect();
                let index = Index(20 + count);
                let after =
                    Tip { index, next_offset: Offset(45), append_time: 2000, chain: wanted, ..before };
                let entries: Vec<_> = replacements(before, after, lost, Remains::Plain).collect();
                let mut tip = before;
                for entry in &entries {
                    let header = crate::FrameHeader::of(entry, tip.chain);
                    assert!(tip.is_followed_by(&header) && header.replaces_damage());
                    assert_eq!(header.needs_acceptance(), entry.index == index);
                    tip = Tip::of(&header);
                }
                assert_eq!((tip, entries.len() as u64), (after, count));
                assert_eq!(entries[0].payload[..], 40_i64.to_le_bytes());
            }
        }
    }
}
