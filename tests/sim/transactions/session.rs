//! A transactional producer's state, and the requests that it builds.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker::ids::{Offset, PartitionId, TopicId};
use caudal_broker::node::{Batch, BatchTransaction};
use caudal_broker::state::{Commit, NewOffset, OffsetCommit, Producer, TransactionRequest};
use caudal_harness::history::RecordId;
use caudal_proto::batch::{self, Builder, Codec};
use caudal_proto::name::GroupName;

use crate::broker::GROUP_PARTITIONS;
use crate::world::partition_id;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    /// KIP-890: partitions join by themselves, and every end raises the epoch.
    New,
    /// Adds its partitions, and keeps its epoch.
    Old,
    /// Writes like a new client, ends like an old one, and then initializes again, as Flink does after a restart.
    Mixed,
}

#[derive(Clone)]
pub(crate) enum Request {
    Coordinator(TransactionRequest),
    /// The group, and the transaction that the offset belongs to.
    Offsets(usize, usize, TransactionRequest),
    Produce(Batch, Vec<RecordId>),
}

/// A request, and the partition whose leader it is for.
pub(crate) type Addressed = (PartitionId, Request);

pub(crate) fn group_name(group: usize) -> GroupName {
    GroupName::new(&format!("group-{group}")).expect("a name")
}

pub(crate) fn group_home(group: usize) -> PartitionId {
    PartitionId { topic: TopicId::GROUPS, partition: group as i32 % GROUP_PARTITIONS }
}

#[derive(Clone)]
pub(crate) struct Session {
    pub(super) id: Arc<str>,
    pub(super) style: Style,
    pub(crate) producer: Option<Producer>,
    /// Its current transaction in the ledger.
    pub(crate) transaction: usize,
    sequences: BTreeMap<PartitionId, i32>,
}

impl Session {
    pub(crate) fn new(id: &str, style: Style) -> Session {
        Session { id: id.into(), style, producer: None, transaction: 0, sequences: BTreeMap::new() }
    }

    pub(crate) fn home(&self) -> PartitionId {
        group_home(crc32fast::hash(self.id.as_bytes()) as usize % GROUP_PARTITIONS as usize)
    }

    pub(crate) fn continue_as(&mut self, producer: Producer) {
        if self.producer.replace(producer) != Some(producer) {
            self.sequences.clear();
        }
    }

    fn identity(&self) -> (Arc<str>, Producer) {
        (Arc::clone(&self.id), self.producer.expect("an initialized producer"))
    }

    pub(crate) fn init(&self, timeout_ms: u32) -> Addressed {
        let request =
            TransactionRequest::Init { id: Arc::clone(&self.id), timeout_ms, current: self.producer };
        (self.home(), Request::Coordinator(request))
    }

    pub(super) fn add(&self, participants: Vec<PartitionId>) -> Addressed {
        let (id, producer) = self.identity();
        (
            self.home(),
            Request::Coordinator(TransactionRequest::Add { id, producer, participants, accepted_micros: 0 }),
        )
    }

    pub(crate) fn end(&self, commit: bool) -> Addressed {
        let ((id, producer), accepted_micros) = (self.identity(), (self.style != Style::New).then_some(0));
        (self.home(), Request::Coordinator(TransactionRequest::End { id, producer, commit, accepted_micros }))
    }

    /// Each transaction commits an offset for a partition of its own, which has the transaction's number in the ledger.
    pub(crate) fn offsets(&self, group: usize) -> Addressed {
        let ((id, producer), partition) = (self.identity(), partition_id(self.transaction as u32));
        let offsets = vec![NewOffset { partition, offset: Offset(1), leader_epoch: -1, metadata: "".into() }];
        let commit = Commit { group: group_name(group), member: None, offsets };
        let commit = OffsetCommit { id, producer, adds: self.style != Style::Old, instance: None, commit };
        let request = TransactionRequest::CommitOffsets(Box::new(commit));
        (group_home(group), Request::Offsets(group, self.transaction, request))
    }

    /// A batch with these records and keys.
    pub(super) fn batch(
        &mut self,
        partition: PartitionId,
        records: &[(RecordId, u64)],
        timestamp: i64,
    ) -> Addressed {
        let ((id, producer), mut builder) = (self.identity(), Builder::new());
        for (record, key) in records {
            // The header keeps the last byte of a batch from being a zero, which a lost sector would imitate.
            let (key, value, headers) = (key.to_le_bytes(), record.to_le_bytes(), [("end", Some(&b"!"[..]))]);
            builder.push(timestamp, Some(&key), Some(&value), headers).expect("a record");
        }
        let next = self.sequences.entry(partition).or_default();
        let sequence = std::mem::replace(next, *next + records.len() as i32);
        let producer = batch::Producer { id: producer.id, epoch: producer.epoch, sequence };
        let bytes = transactional(&builder.finish(Codec::None, Some(producer)).expect("a batch"));
        let transaction = Some(BatchTransaction { id, adds: self.style != Style::Old });
        let batch = Batch { transaction, ..Batch::new(batch::check(&bytes).expect("a valid batch"), bytes) };
        (partition, Request::Produce(batch, records.iter().map(|(record, _)| *record).collect()))
    }
}

/// Sets the transactional attribute, and the checksum that covers it.
fn transactional(batch: &[u8]) -> Bytes {
    let mut batch = batch.to_vec();
    batch[22] |= 0x10;
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch.into()
}

impl Request {
    /// When the connection was accepted, if the request is one for which that counts.
    pub(super) fn accepted_micros(&mut self) -> Option<&mut u64> {
        match self {
            Request::Coordinator(TransactionRequest::Add { accepted_micros, .. }) => Some(accepted_micros),
            Request::Coordinator(TransactionRequest::End { accepted_micros, .. }) => accepted_micros.as_mut(),
            _ => None,
        }
    }
}
