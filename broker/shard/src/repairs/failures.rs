//! Repairs that fail on this broker's disk, usually because it is full.
//!
//! A quarantined replica applies no trim, so it cannot free space as the others do. Between its attempts it asks them once a second:
//!
//! * where their logs begin, so that it can delete what they have trimmed;
//! * if the failure persists, to verify their logs. Once a majority has, this replica is replaced, which needs no space.

use std::collections::BTreeMap;
use std::io;

use caudal_broker_base::ids::{PartitionId, ReplicaId};
use caudal_broker_base::mark;
use caudal_broker_log::Stretch;
use caudal_broker_node::{LogEvent, Now};
use caudal_proto::peer::{self, Lack, Verification};

use super::verdict::{Responses, is_intact_majority};
use crate::Shard;
use crate::limits::{REPAIR_FAILURE_EXPIRY_TICKS, REPAIR_FAILURE_TICKS, REPAIR_RETRY_TICKS};

/// Every log begins after this entry, so a request for it returns the log's start, in release 0.7.0 too.
const BEFORE_EVERY_LOG: u64 = 1;

/// The failures of one log's repairs.
pub(super) struct Failure {
    error: io::Error,
    first_tick: u64,
    last_tick: u64,
    /// Identifies the requests to the other replicas.
    request: u64,
    /// The latest response of each other replica.
    responses: Responses,
    /// How far each has verified its log since a majority has been intact.
    verified: BTreeMap<ReplicaId, Verification>,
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
        &self.responses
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

        self.fail_final_repair(partition, &error.to_string());
        let request = self.repairs.next_request(now);
        let failure = match self.repairs.failures.remove(&partition) {
            Some(earlier) => Failure { error, last_tick: self.ticks, ..earlier },
            None => Failure {
                error,
                first_tick: self.ticks,
                last_tick: self.ticks,
                request,
                responses: Responses::new(),
                verified: BTreeMap::new(),
            },
        };
        self.repairs.failures.insert(partition, failure);
    }

    /// Called once a second, unless an attempt is running: acts on the last responses, and sends the next requests.
    pub(super) fn look_at_failure(&mut self, now: Now, partition: PartitionId) {
        let Some(failure) = self.repairs.failures.get_mut(&partition) else { return };
        let Some(open) = self.logs.get(&partition).filter(|open| open.meta.can_be_quarantined(partition))
        else {
            return;
        };
        let peers = self.node.repair_peers(partition).up;
        failure.responses.retain(|replica, _| peers.contains(replica));

        // Reading whole logs is useless without an intact majority, and the result must be recent when there is one again.
        let persists = failure.last_tick >= failure.first_tick + REPAIR_FAILURE_TICKS;
        let verifies = persists && is_intact_majority(&open.meta, &failure.responses, |_| true);
        if !verifies {
            failure.verified.clear();
        }
        let has_verified = |replica| failure.verified.get(&replica).is_some_and(|it| it.is_complete);
        let is_replaceable = is_intact_majority(&open.meta, &failure.responses, has_verified);
        let is_quarantined = open.log.is_quarantined();

        let wanted = peer::Entries {
            first: BEFORE_EVERY_LOG,
            last: BEFORE_EVERY_LOG,
            request: failure.request,
            later_term: 0,
        };
        let mut requests = Vec::new();
        for to in peers {
            let progress = failure.verified.get(&to).copied().unwrap_or_default();
            let verification = verifies.then(|| Box::new(progress));
            let message = peer::Message { wanted: Some(wanted), verification, ..peer::Message::default() };
            requests.push(LogEvent::RepairMessage { to, message: Box::new(message) });
        }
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
        let ticks = self.ticks;
        self.repairs.failures.retain(|_, failure| ticks <= failure.last_tick + REPAIR_FAILURE_EXPIRY_TICKS);
    }

    /// Handles a response to a request of [`Shard::look_at_failure`]. Returns whether the message was one.
    pub(super) fn note_peer_state(&mut self, partition: PartitionId, message: &peer::Message) -> bool {
        let Some(failure) = self.repairs.failures.get_mut(&partition) else { return false };
        let Some(response) = message.repair.as_ref().filter(|it| it.request == failure.request) else {
            return false;
        };
        let from = ReplicaId(message.from);
        if !response.intact || response.lack() != Lack::Deleted {
            failure.verified.remove(&from);
        } else if let Some(progress) = &message.verification {
            failure.verified.insert(from, **progress);
        }
        failure.responses.insert(from, peer::RepairResponse::clone(response));
        true
    }
}
