//! Recovery of partitions that have lost a majority of their replicas.

use caudal_proto::{methods, v1 as wire};

use super::named_enum::named_enum;
use crate::admin::{Admin, RunMode};
use crate::error::Error;

/// What a recovery does, or would do.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Recovery {
    /// The broker whose replica the partition continues from.
    pub node_id: i32,
    /// That replica; `None` if no log is left and the partition continues empty.
    pub replica_id: Option<u64>,
    /// The first offset that is kept.
    pub log_start: i64,
    /// The first offset that is lost.
    pub lost_from: i64,
    /// The offset after the last record that is known to have existed.
    pub known_end: i64,
    /// The offset of the first new record. It equals `lost_from` if no offsets are skipped.
    pub resume_at: i64,
    /// The state of the replicas on which this decision is based.
    pub replicas: Vec<ReplicaRemains>,
    /// The brokers that the replicas will be on.
    pub to: Vec<i32>,
    /// Damaged records among those that are kept: first and last offset. `None` if the broker that has them has not
    /// reported this.
    pub damaged: Option<Vec<(i64, i64)>>,
}

/// What is left of a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaRemains {
    /// The broker that has it.
    pub node_id: i32,
    /// Its id.
    pub replica_id: u64,
    /// The state of its log.
    pub condition: ReplicaCondition,
    /// The offset after its last record, if it is known.
    pub next_offset: Option<i64>,
    /// How many synced entries after its last one are lost.
    pub missing_entries: u64,
    /// How many offsets of compacted records it has yet to fetch from another replica.
    pub missing_offsets: u64,
}

named_enum! {
    /// The state of a replica's log.
    ReplicaCondition {
        /// It is intact.
        Intact = "whole",
        /// Some of its records are damaged.
        Damaged = "damaged",
        /// Its last entries are missing, or may be.
        LostEnd = "lost-end",
        /// It is missing entirely.
        LostLog = "lost-log",
        /// The replica cannot start.
        Closed = "closed",
        /// Its broker does not respond.
        Silent = "silent",
    }
}

impl Admin {
    /// Lets a partition that has no intact majority of replicas continue from the best one that is left. What other replicas
    /// had beyond that is lost permanently. With [`RunMode::ValidateOnly`], only returns what would happen.
    ///
    /// It also recovers a partition whose leader has damaged entries that no running replica can send. If the log that is kept is
    /// damaged, the partition has a leader again only after that log has been completed from the other running replicas.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if a majority is intact; `Busy` until the replicas have stopped, and while an earlier recovery
    /// completes its log; the reason `PartitionClosed` if giving up damaged entries needs a newer format level;
    /// `UnknownOutcome` if the broker was lost during the call.
    pub async fn recover_partition(
        &self,
        topic: &str,
        partition: i32,
        mode: impl Into<RunMode>,
    ) -> Result<Recovery, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        self.recover(wire::RecoverPartitionRequest { validate_only, ..request(topic, partition) }).await
    }

    /// Continues a tiered partition from remote storage, if later objects there have stopped its uploads, as after restoring an
    /// older data directory. The records from [`Recovery::lost_from`] to before [`Recovery::known_end`] are replaced by those
    /// in remote storage, unless they continue them. With [`RunMode::ValidateOnly`], only returns what would happen.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if nothing stops its uploads, or if another cluster owns the objects;
    /// `UnknownOutcome` if the broker was lost during the call.
    pub async fn adopt_remote_partition(
        &self,
        topic: &str,
        partition: i32,
        mode: impl Into<RunMode>,
    ) -> Result<Recovery, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        self.recover(wire::RecoverPartitionRequest {
            validate_only,
            adopt_remote: true,
            ..request(topic, partition)
        })
        .await
    }

    /// Gives up the records of a compacted partition that no replica has, so that reading and cleaning continue. Afterwards,
    /// deleted keys may reappear, and other keys may have an older value or none. Returns the first and last offset of each
    /// range; none if nothing is lost. With [`RunMode::ValidateOnly`], only returns them.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if a broker that may have the records is down or has not responded; `UnknownOutcome` if the
    /// broker was lost during the call.
    pub async fn skip_lost_offsets(
        &self,
        topic: &str,
        partition: i32,
        mode: impl Into<RunMode>,
    ) -> Result<Vec<(i64, i64)>, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        let topic = topic.to_owned();
        let request = wire::SkipLostOffsetsRequest { topic, partition, accept_loss: true, validate_only };
        let call = self.client().call(methods::SKIP_LOST_OFFSETS, request);
        Ok(call.await?.skipped.into_iter().map(|range| (range.first_offset, range.last_offset)).collect())
    }

    async fn recover(&self, request: wire::RecoverPartitionRequest) -> Result<Recovery, Error> {
        self.client().call(methods::RECOVER_PARTITION, request).await.map(recovery)
    }
}

fn request(topic: &str, partition: i32) -> wire::RecoverPartitionRequest {
    wire::RecoverPartitionRequest {
        topic: topic.to_owned(),
        partition,
        accept_loss: true,
        ..Default::default()
    }
}

fn recovery(recovery: wire::RecoverPartitionResponse) -> Recovery {
    let remains = |remains: wire::ReplicaRemains| ReplicaRemains {
        node_id: remains.node_id,
        replica_id: remains.replica_id,
        condition: ReplicaCondition::from_name(&remains.condition),
        next_offset: remains.next_offset,
        missing_entries: remains.missing_entries,
        missing_offsets: remains.missing_offsets,
    };
    Recovery {
        node_id: recovery.node_id,
        replica_id: recovery.replica_id,
        log_start: recovery.log_start,
        lost_from: recovery.lost_from,
        known_end: recovery.known_end,
        resume_at: recovery.resume_at,
        replicas: recovery.replicas.into_iter().map(remains).collect(),
        to: recovery.to,
        damaged: recovery
            .damaged
            .map(|damaged| damaged.ranges.iter().map(|it| (it.first_offset, it.last_offset)).collect()),
    }
}
