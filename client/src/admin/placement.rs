//! Pins, and the reasons for which partitions move.

use std::mem::take;

use caudal_proto::{methods, v1 as wire};

use super::cluster::{PartitionState, non_empty, state};
use crate::admin::Admin;
use crate::error::Error;

/// A partition, with what the balancer does to it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionPlacement {
    /// The partition and its replicas. Here, `moving_to` also shows automatic balancing.
    pub state: PartitionState,
    /// Why it moves: see [`BalancerMove::reason`](crate::administration::cluster::BalancerMove::reason). `None` before release 0.4.0.
    pub move_reason: Option<String>,
    /// The rate limit of its move, if a client has set one.
    pub move_bytes_per_second: Option<u64>,
    /// What automatic balancing leaves alone: `replicas` or `leader`.
    pub pin: Option<String>,
}

/// The partitions to pin or unpin. Those that are created later are not affected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PinScope<'a> {
    /// Those of all topics.
    All,
    /// Those of one topic.
    Topic(&'a str),
    /// One partition of a topic.
    Partition(&'a str, i32),
}

impl Admin {
    /// As [`Admin::partition_states`], with pins and all moves.
    ///
    /// # Errors
    /// `NotFound`, or the call failed.
    pub async fn partition_placements(
        &self,
        topic: Option<&str>,
        internal: bool,
    ) -> Result<Vec<PartitionPlacement>, Error> {
        let request = wire::ListPartitionsRequest { topic: topic.unwrap_or_default().to_owned(), internal };
        let placement = |mut it: wire::PartitionState| {
            it.moving_to.append(&mut it.balancing_to);
            PartitionPlacement {
                move_reason: non_empty(take(&mut it.move_reason)),
                move_bytes_per_second: it.move_bytes_per_second,
                pin: non_empty(take(&mut it.pin)),
                state: state(it),
            }
        };
        let response = self.client().call(methods::LIST_PARTITIONS, request).await?;
        Ok(response.partitions.into_iter().map(placement).collect())
    }

    /// Excludes partitions from automatic balancing; they are still repaired. Returns whether that activates format level 4.
    /// With `validate_only`, changes nothing.
    ///
    /// # Errors
    /// `NotFound`; or as for [`Admin::upgrade_cluster`].
    pub async fn pin_partitions(&self, scope: PinScope<'_>, validate_only: bool) -> Result<bool, Error> {
        let request = wire::PinPartitionsRequest { pinned: true, validate_only, ..request(scope) };
        Ok(self.client().call(methods::PIN_PARTITIONS, request).await?.activates_level)
    }

    /// Lets automatic balancing move these partitions again.
    ///
    /// # Errors
    /// `NotFound`; `Unsupported` before release 0.4.0.
    pub async fn unpin_partitions(&self, scope: PinScope<'_>) -> Result<(), Error> {
        self.client().call(methods::PIN_PARTITIONS, request(scope)).await.map(drop)
    }
}

fn request(scope: PinScope<'_>) -> wire::PinPartitionsRequest {
    let (topic, partition) = match scope {
        PinScope::All => (None, None),
        PinScope::Topic(topic) => (Some(topic.to_owned()), None),
        PinScope::Partition(topic, partition) => (Some(topic.to_owned()), Some(partition)),
    };
    wire::PinPartitionsRequest { topic, partition, ..Default::default() }
}
