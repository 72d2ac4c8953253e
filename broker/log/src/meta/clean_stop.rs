//! The trailer that a graceful shutdown leaves after the meta log's records. It says that the durable marks are exact: no log
//! has an acknowledged entry after its mark.
//!
//! That stops being true with the next write, also if an older release makes it. So the trailer is not a record. Every release
//! takes it for a torn tail, and durably overwrites it with zeros before it writes anything else.

use std::collections::BTreeSet;
use std::io::{self, IoSlice};

use caudal_broker_base::ids::PartitionId;

use super::MetaLog;
use crate::is_no_space;

/// The zeros are where a record has its length, so the trailer never validates as one.
const MAGIC: &[u8; 12] = b"CAUDSTOP\0\0\0\0";

/// The magic, the checksum of the last record, and the number of exceptions.
const FIXED_BYTES: usize = 20;

const PARTITION_BYTES: usize = 20;

/// With more logs that were not closed, a shutdown leaves no trailer.
const EXCEPTIONS_MAX: usize = 200;

impl MetaLog {
    /// Whether the previous process had acknowledged no entry after this log's durable mark.
    pub fn was_closed(&self, partition: PartitionId) -> bool {
        self.previous_exceptions.as_ref().is_some_and(|exceptions| !exceptions.contains(&partition))
    }

    /// Writes and syncs the trailer, if logs have been closed. Nothing may be appended afterwards.
    pub(crate) fn write_trailer(&mut self) -> io::Result<()> {
        let closed = std::mem::take(&mut self.closed);
        if closed.is_empty() {
            return Ok(());
        }
        assert!(!self.is_dirty(), "invariant: the trailer follows synced records");

        let mut exceptions = Vec::new();
        for (partition, meta) in &self.partitions {
            if !meta.removed && !closed.contains(partition) {
                exceptions.push(*partition);
            }
        }
        let trailer = encode(self.chain, &exceptions);
        if exceptions.len() > EXCEPTIONS_MAX || self.end + trailer.len() as u64 > self.room {
            return Ok(());
        }
        self.guarded(|log| match log.file.write_at(&[IoSlice::new(&trailer)], log.end) {
            // Without a trailer, the next start is merely as careful as after a crash.
            Err(error) if is_no_space(&error) => Ok(()),
            written => written.and_then(|()| log.file.sync()),
        })
    }
}

fn encode(chain: u32, exceptions: &[PartitionId]) -> Vec<u8> {
    let mut trailer = MAGIC.to_vec();
    trailer.extend_from_slice(&chain.to_le_bytes());
    trailer.extend_from_slice(&(exceptions.len() as u32).to_le_bytes());
    for partition in exceptions {
        trailer.extend_from_slice(&partition.to_bytes());
    }
    let checksum = crc32fast::hash(&trailer);
    trailer.extend_from_slice(&checksum.to_le_bytes());
    trailer
}

/// The logs that were not closed, if `tail` begins with the trailer of the record whose checksum is `chain`.
pub(super) fn decode(tail: &[u8], chain: u32) -> Option<BTreeSet<PartitionId>> {
    let count = u32::from_le_bytes(tail.get(FIXED_BYTES - 4..FIXED_BYTES)?.try_into().ok()?) as usize;
    if count > EXCEPTIONS_MAX {
        return None;
    }

    let mut exceptions = Vec::new();
    for id in tail.get(FIXED_BYTES..FIXED_BYTES + count * PARTITION_BYTES)?.chunks(PARTITION_BYTES) {
        let (topic, number) = id.split_at(16);
        exceptions.push(PartitionId::of_fields(topic, i32::from_be_bytes(number.try_into().ok()?))?);
    }
    tail.starts_with(&encode(chain, &exceptions)).then(|| exceptions.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use caudal_broker_base::ids::{Index, ReplicaId, Term};

    use super::*;
    use crate::{DiskFs, LogStart, MetaChange, MetaField, Voters};

    fn partition(number: i32) -> PartitionId {
        PartitionId { partition: number, ..PartitionId::CONTROL }
    }

    #[test]
    fn only_the_next_start_finds_the_closed_logs() {
        let directory = tempfile::tempdir().unwrap();
        let open = || MetaLog::open(Arc::new(DiskFs), directory.path()).unwrap();
        let mut log = open();
        for partition in [partition(0), partition(1)] {
            let start = LogStart::genesis(partition, Index(6), Term(5));
            let what =
                MetaField::Created { replica: ReplicaId(1), start, voters: Voters::default(), term: Term(5) };
            log.append(&[MetaChange { partition, what }]).unwrap();
        }
        log.append(&[MetaChange { partition: partition(0), what: MetaField::Closed }]).unwrap();
        log.sync().unwrap();
        log.write_trailer().unwrap();

        let log = open();
        assert!(log.was_closed(partition(0)));
        assert!(!log.was_closed(partition(1)));
        assert!(!open().was_closed(partition(0)), "the second process may have written");
    }

    #[test]
    fn a_changed_or_shortened_trailer_is_rejected() {
        let trailer = encode(7, &[partition(3)]);
        assert_eq!(decode(&trailer, 7), Some(BTreeSet::from([partition(3)])));
        assert_eq!(decode(&trailer, 8), None, "it follows another record");
        for position in 0..trailer.len() {
            assert_eq!(decode(&trailer[..position], 7), None);
            for bit in 0..8 {
                let mut changed = trailer.clone();
                changed[position] ^= 1 << bit;
                assert_eq!(decode(&changed, 7), None);
            }
        }
    }
}
