//! What a run covers, and for which settings it was built. It is the header of the run's file.

use std::ops::Range;

use caudal_broker_log::StoredBatch;
use caudal_proto::partitioner::Partitioner;
use prost::Message;

/// Which keys belong in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placement {
    /// The topic's partitioner.
    pub partitioner: Partitioner,
    /// The number of the indexed partition.
    pub partition: i32,
    /// The number of the topic's partitions.
    pub partition_count: i32,
}

impl Placement {
    pub(crate) fn includes(&self, key: &[u8]) -> bool {
        self.partitioner.partition(key, self.partition_count) == self.partition
    }

    /// Its form in a summary.
    pub(crate) fn to_text(self) -> String {
        format!("{} {}/{}", self.partitioner.name(), self.partition, self.partition_count)
    }
}

/// The end of a batch. Two logs that have the same batch there also have the same records before it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Boundary {
    /// The offset after the batch.
    #[prost(int64, tag = "1")]
    pub offset: i64,
    #[prost(int32, tag = "2")]
    pub leader_epoch: i32,
    #[prost(int64, tag = "3")]
    pub append_time: i64,
}

impl Boundary {
    pub(crate) fn after(batch: &StoredBatch) -> Boundary {
        let leader_epoch = batch.header.leader_epoch;
        Boundary { offset: batch.header.last_offset() + 1, leader_epoch, append_time: batch.append_time }
    }

    /// The start of a log, before which there is no batch.
    pub(crate) fn origin(offset: i64) -> Boundary {
        Boundary { offset, leader_epoch: -1, append_time: 0 }
    }
}

/// Offsets whose records could not be read, and may therefore have any key.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Hole {
    #[prost(int64, tag = "1")]
    pub start: i64,
    #[prost(int64, tag = "2")]
    pub end: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Summary {
    #[prost(bytes = "vec", tag = "1")]
    pub secret: Vec<u8>,
    #[prost(string, tag = "2")]
    pub description: String,
    /// The end of the previous run.
    #[prost(message, required, tag = "3")]
    pub start: Boundary,
    #[prost(message, required, tag = "4")]
    pub end: Boundary,
    #[prost(uint64, tag = "5")]
    pub entries: u64,
    /// The size of the batches when they were indexed.
    #[prost(uint64, tag = "6")]
    pub log_bytes: u64,
    /// The last record whose key belongs in another partition.
    #[prost(int64, optional, tag = "7")]
    pub misplaced_offset: Option<i64>,
    #[prost(message, repeated, tag = "8")]
    pub holes: Vec<Hole>,
    /// Records below this offset may have been read from clean files.
    #[prost(int64, tag = "9")]
    pub cleaned_to: i64,
    /// The highest clean end that the log had while it was read.
    #[prost(int64, tag = "10")]
    pub clean_end: i64,
}

impl Summary {
    pub(crate) fn offsets(&self) -> Range<i64> {
        self.start.offset..self.end.offset
    }

    /// The summary of this run and the next one together.
    pub(crate) fn followed_by(mut self, next: &Summary) -> Summary {
        self.end = next.end;
        self.entries += next.entries;
        self.log_bytes += next.log_bytes;
        self.misplaced_offset = next.misplaced_offset.or(self.misplaced_offset);
        self.holes.extend(&next.holes);
        self.cleaned_to = self.cleaned_to.max(next.cleaned_to);
        self.clean_end = self.clean_end.max(next.clean_end);
        self
    }
}
