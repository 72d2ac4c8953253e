//! Recovery of partitions that have lost a majority of their replicas.

use std::collections::BTreeMap;

use caudal_proto::{methods, v1 as wire};

use crate::admin::Admin;
use crate::error::Error;

/// What a recovery does, or would do.
#[derive(Debug, Clone, PartialEq, Eq)]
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
    /// The offset of the first new record.
    pub resume_at: i64,
    /// The state of the replicas on which this decision is based.
    pub replicas: Vec<ReplicaRemains>,
    /// The brokers that the replicas will be on.
    pub to: Vec<i32>,
}

/// What is left of a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaRemains {
    /// The broker that has it.
    pub node_id: i32,
    /// Its id.
    pub replica_id: u64,
    /// `whole`, `damaged`, `lost-end`, `lost-log`, `closed`, or `silent` if its broker does not respond.
    pub condition: String,
    /// The offset after its last record, if it is known.
    pub next_offset: Option<i64>,
    /// How many synced entries after its last one are lost.
    pub missing_entries: u64,
}

/// The effect that a recovery would have.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveryPlan {
    /// What would be kept, and what would be lost at the end.
    pub recovery: Recovery,
    /// Damaged records among those that would be kept: first and last offset. `None` if the broker that has them does not
    /// report this.
    pub damaged: Option<Vec<(i64, i64)>>,
}

/// The effect that a recovery would have, with what the replicas of a compacted partition lack.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveryDetails {
    /// What would be kept, and what would be lost.
    pub plan: RecoveryPlan,
    /// By replica id: how many offsets of compacted records the replica has yet to fetch from another one.
    pub missing_offsets: BTreeMap<u64, u64>,
}

impl Admin {
    /// Lets a partition that has no intact majority of replicas continue from the best one that is left. What other replicas
    /// had beyond that is lost permanently. With `validate_only`, only returns what would happen.
    ///
    /// A damaged replica first fetches what the other running ones have. If that outlasts the request timeout, call again.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if a majority is intact; `Busy` while the replica is fetching; the reason `PartitionClosed`, once, if
    /// it cannot: the next call gives up those records too; `UnknownOutcome` if the broker was lost during the call.
    pub async fn recover_partition(
        &self,
        topic: &str,
        partition: i32,
        validate_only: bool,
    ) -> Result<Recovery, Error> {
        self.recover(topic, partition, validate_only, false).await.map(recovery)
    }

    /// Continues a tiered partition from remote storage, if later objects there have stopped its uploads, as after restoring an
    /// older data directory. The records from [`Recovery::lost_from`] to before [`Recovery::known_end`] are replaced by those
    /// in remote storage, unless they continue them. With `validate_only`, only returns what would happen.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if nothing stops its uploads, if another cluster owns the objects, or before release 0.5.0;
    /// `UnknownOutcome` if the broker was lost during the call.
    pub async fn adopt_remote_partition(
        &self,
        topic: &str,
        partition: i32,
        validate_only: bool,
    ) -> Result<Recovery, Error> {
        self.recover(topic, partition, validate_only, true).await.map(recovery)
    }

    /// What [`Admin::recover_partition`] would do, and which of the remaining records are damaged.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if a majority is intact.
    pub async fn plan_recovery(&self, topic: &str, partition: i32) -> Result<RecoveryPlan, Error> {
        Ok(self.recovery_details(topic, partition).await?.plan)
    }

    /// As [`Admin::plan_recovery`], with what the replicas of a compacted partition lack.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if a majority is intact.
    pub async fn recovery_details(&self, topic: &str, partition: i32) -> Result<RecoveryDetails, Error> {
        let mut answer = self.recover(topic, partition, true, false).await?;
        let missing_offsets = answer.replicas.iter().map(|it| (it.replica_id, it.missing_offsets)).collect();
        let damaged = answer.damaged.take().map(|damaged| damaged.ranges.into_iter());
        let damaged =
            damaged.map(|ranges| ranges.map(|range| (range.first_offset, range.last_offset)).collect());
        Ok(RecoveryDetails { plan: RecoveryPlan { recovery: recovery(answer), damaged }, missing_offsets })
    }

    /// Gives up the records of a compacted partition that no replica has, so that reading and cleaning continue. Afterwards,
    /// deleted keys may reappear, and other keys may have an older value or none. Returns the first and last offset of each
    /// range; none if nothing is lost. With `validate_only`, only returns them.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if a broker that may have the records is down or has not responded; `Unsupported` before
    /// release 0.3.0; `UnknownOutcome` if the broker was lost during the call.
    pub async fn skip_lost_offsets(
        &self,
        topic: &str,
        partition: i32,
        validate_only: bool,
    ) -> Result<Vec<(i64, i64)>, Error> {
        let topic = topic.to_owned();
        let request = wire::SkipLostOffsetsRequest { topic, partition, accept_loss: true, validate_only };
        let call = self.client().call(methods::SKIP_LOST_OFFSETS, request);
        Ok(call.await?.skipped.into_iter().map(|range| (range.first_offset, range.last_offset)).collect())
    }

    async fn recover(
        &self,
        topic: &str,
        partition: i32,
        validate_only: bool,
        adopt_remote: bool,
    ) -> Result<wire::RecoverPartitionResponse, Error> {
        let topic = topic.to_owned();
        let request = wire::RecoverPartitionRequest {
            topic,
            partition,
            accept_loss: true,
            validate_only,
            adopt_remote,
        };
        self.client().call(methods::RECOVER_PARTITION, request).await
    }
}

fn recovery(recovery: wire::RecoverPartitionResponse) -> Recovery {
    let remains = |remains: wire::ReplicaRemains| ReplicaRemains {
        node_id: remains.node_id,
        replica_id: remains.replica_id,
        condition: remains.condition,
        next_offset: remains.next_offset,
        missing_entries: remains.missing_entries,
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
    }
}
