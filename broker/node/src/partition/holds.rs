//! Keeps expired records until the broker has learned that no queue needs them (ADR 100).
//!
//! The leader notes what has expired, and reports it in its statistics. A service then asks the queues' coordinators, and
//! responds with a [`Release`]. Without a response, nothing is deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::ids::{Offset, PartitionId, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::TopicConfig;

use super::Partition;
use crate::deletions::Target;
use crate::event::{DiskSpace, Now};
use crate::shard_state::ShardState;

/// The records of a partition that have expired, and wait for a [`Release`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expired {
    pub partition: PartitionId,
    /// The present log start.
    pub from: Offset,
    /// The log start that the time limit demands.
    pub to: Offset,
    /// What they take on this broker's disk.
    pub bytes: u64,
}

/// The response to the [`Expired`] records of all shards.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Release {
    /// The log starts that no queue objects to.
    pub log_starts: BTreeMap<PartitionId, Offset>,
    /// The topics whose held records are about to fill the disk. They accept no records until the next release.
    pub overflowing: BTreeSet<TopicId>,
}

pub(super) struct Held {
    to: Offset,
    bytes: u64,
    /// The settings by which the records have expired.
    config: Arc<TopicConfig>,
}

impl Partition {
    pub(super) fn yields_to_queues(&self) -> bool {
        self.config.yields_to_queues(&self.topic)
    }

    /// Notes that the records before `to` have expired. `bytes` is `None` if they were found in the remote store.
    pub(super) fn hold_expired(&mut self, to: Offset, bytes: Option<u64>) {
        let known = self.expired();
        let to = known.map_or(to, |known| known.to.max(to));
        let bytes = bytes.or(known.map(|known| known.bytes)).unwrap_or(0);
        self.held = Some(Held { to, bytes, config: Arc::clone(&self.config) });
    }

    /// `None` unless this replica leads, and has records that have expired by the present settings.
    pub(super) fn expired(&self) -> Option<Expired> {
        let held = self.held.as_ref().filter(|held| Arc::ptr_eq(&held.config, &self.config))?;
        let from = self.writable().ok()?.log_start.expected();
        (from < held.to).then_some(Expired { partition: self.id, from, to: held.to, bytes: held.bytes })
    }

    /// Deletes the expired records before `to`.
    pub(crate) fn release(&mut self, now: Now, to: Offset, disk: &mut dyn DiskSpace, shard: &mut ShardState) {
        if let Some(expired) = self.expired() {
            self.delete_when_confirmed(now, Target::LogStart, to.min(expired.to), disk, shard);
        }
    }

    pub(super) fn check_not_overflowing(&self, shard: &ShardState) -> Result<(), Refusal> {
        if shard.overflowing.contains(&self.id.topic) {
            return Err(Refusal::HeldByQueue { topic: self.topic.to_string() });
        }
        Ok(())
    }
}
