//! The state of one partition in a fetch stream: its position, and whether it waits, is paused, or has its turn.

use caudal_broker_api::records::{Offset, PartitionHandle, Watch};
use caudal_proto::batch::{self, Header};
use caudal_proto::v1;

/// One subscription.
#[derive(Debug)]
pub(crate) struct Subscription {
    /// The partition.
    pub view: PartitionHandle,
    /// The leader epoch that the client knows.
    pub epoch: Option<i32>,
    /// The offset that is read next.
    pub next: Offset,
    /// The generation of the last seek.
    pub generation: u32,
    /// Nothing is sent until the client resumes.
    pub paused: bool,
    /// In the queue of turns, or being read.
    pub queued: bool,
    /// Waiting for the partition to change.
    pub watch: Option<Watch>,
}

impl Subscription {
    /// A subscription that has not had a turn.
    pub(crate) fn new(view: PartitionHandle, next: Offset, epoch: Option<i32>) -> Subscription {
        Subscription { view, epoch, next, generation: 0, paused: false, queued: false, watch: None }
    }

    /// The offsets of the subscription and its partition, for a heartbeat.
    pub(crate) fn tail(&self, subscription: u32) -> v1::FetchTail {
        v1::FetchTail {
            subscription,
            high_watermark: self.view.high_watermark().0,
            log_start: self.view.log_start().0,
            next_offset: self.next.0,
        }
    }

    /// A batch without records for the offsets that were skipped after these batches, such as the marker of a transaction. The
    /// SDK moves its position, and so the offset that it commits, only to the end of the last batch that it has handed out.
    pub(crate) fn gap(&self, batches: &[bytes::Bytes], next: Offset) -> Option<bytes::Bytes> {
        let from = match batches.last() {
            Some(last) => Header::parse(last).ok()?.last_offset() + 1,
            None => self.next.0,
        };
        (from < next.0).then(|| batch::gap(from..next.0, self.view.leader_epoch()))
    }

    /// The message for batches that were read; the subscription then continues after them.
    pub(crate) fn batches(
        &mut self,
        subscription: u32,
        batches: Vec<bytes::Bytes>,
        next: Offset,
    ) -> v1::FetchBatches {
        self.next = next;
        let (last_stable_offset, high_watermark) = (self.view.last_stable().0, self.view.high_watermark().0);
        v1::FetchBatches {
            subscription,
            generation: self.generation,
            high_watermark,
            last_stable_offset,
            log_start: self.view.log_start().0,
            batches,
            next_offset: next.0,
        }
    }
}
