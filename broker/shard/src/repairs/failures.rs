//! Repairs that fail on this broker's disk, usually because it is full.
//!
//! A quarantined replica applies no trim, so it cannot free space as the others do. Between its attempts it asks them once a second:
//!
//! * where their logs begin, so that it can delete what they have trimmed;
//! * if the failure persists, to verify their logs. Once a majority has, this replica is replaced, which needs no space.

use std::io;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::mark;
use caudal_broker_log::Stretch;
use caudal_broker_node::Now;
use caudal_proto::peer;

use super::verdict::Responses;
use super::{PeerCheck, Repairs};
use crate::Shard;
use crate::limits::{REPAIR_FAILURE_EXPIRY_TICKS, REPAIR_FAILURE_TICKS, REPAIR_RETRY_TICKS};

/// The failures of one log's repairs.
pub(super) struct Failure {
    error: io::Error,
    first_tick: u64,
    last_tick: u64,
    peers: PeerCheck,
}

impl Failure {
    /// The cause and the remedy, for the health report.
    pub(super) fn describe(&self) -> String {
        let error = &self.error;
        if error.kind() == io::ErrorKind::StorageFull {
            return format!(
                "the repair needs disk space for a copy of a segment ({error}): add space to this broker, or trim or delete one of \
                 its topics; a partition without a leader cannot be trimmed"
            );
        }
        format!(
            "the repair fails: {error}; fix the disk or replace this broker; the replica is replaced automatically if a majority \
             of the replicas is intact"
        )
    }

    pub(super) fn responses(&self) -> &Responses {
        self.peers.responses()
    }
}

impl Repairs {
    pub(super) fn failure(&self, partition: PartitionId) -> Option<&Failure> {
        self.get(partition)?.failure.as_ref()
    }

    /// Whether the last attempt to repair a log has failed on this disk.
    pub(crate) fn has_failed(&self, partition: PartitionId) -> bool {
        self.failure(partition).is_some()
    }

    /// Whether the reason was a lack of space.
    pub(crate) fn lacks_room(&self, partition: PartitionId) -> bool {
        self.failure(partition).is_some_and(|failure| failure.error.kind() == io::ErrorKind::StorageFull)
    }
}

impl Shard {
    /// Records a failed attempt, and schedules the next one.
    pub(super) fn repair_failed(
        &mut self,
        now: Now,
        partition: PartitionId,
        stretch: &Stretch,
        error: io::Error,
    ) {
        let Some(open) = self.logs.get(&partition) else { return };
        mark!("repair: an attempt fails on the local disk");
        let place = format!("{}:{}", open.topic, partition.partition);
        tracing::warn!(partition = %place, segment = stretch.sequence(), "cannot repair a damaged segment: {error}; the repair will be retried");
        open.log.put_off(stretch, self.ticks + REPAIR_RETRY_TICKS);

        let request = self.repairs.next_request(now);
        let failure = match self.repairs.state(partition).failure.take() {
            Some(earlier) => Failure { error, last_tick: self.ticks, ..earlier },
            None => Failure {
                error,
                first_tick: self.ticks,
                last_tick: self.ticks,
                peers: PeerCheck::new(request),
            },
        };
        self.repairs.state(partition).failure = Some(failure);
    }

    /// Called once a second, unless an attempt is running: acts on the last responses, and sends the next requests.
    pub(super) fn look_at_failure(&mut self, now: Now, partition: PartitionId) {
        let Some(failure) = self.repairs.state(partition).failure.as_mut() else { return };
        let Some(open) = self.logs.get(&partition).filter(|open| open.meta.can_be_quarantined(partition))
        else {
            return;
        };
        let peers = self.node.repair_peers(partition).up;
        let persists = failure.last_tick >= failure.first_tick + REPAIR_FAILURE_TICKS;
        let (is_replaceable, requests) = failure.peers.advance(&open.meta, &peers, persists);
        let is_quarantined = open.log.is_quarantined();
        for request in requests {
            self.log_event(now, partition, request);
        }

        if !is_quarantined {
            if is_replaceable {
                self.begin_quarantine(now, partition);
            }
            return;
        }
        if let Some(start) = self.latest_start(partition)
            && self.delete_trimmed_segments(now, partition, &start)
        {
            return;
        }
        if is_replaceable {
            mark!("repair: a verified majority replaces a replica whose repair fails");
        }
        self.request_replacement(now, partition, is_replaceable);
    }

    /// Forgets failures that have not recurred.
    pub(super) fn expire_failures(&mut self) {
        for (_, state) in self.repairs.iter_mut() {
            state.failure.take_if(|failure| self.ticks > failure.last_tick + REPAIR_FAILURE_EXPIRY_TICKS);
        }
    }

    /// Handles a response to a request of [`Shard::look_at_failure`]. Returns whether the message was one.
    pub(super) fn note_peer_state(&mut self, partition: PartitionId, message: &peer::Message) -> bool {
        self.repairs.state(partition).failure.as_mut().is_some_and(|failure| failure.peers.note(message))
    }
}
