//! The deletions that a shard's leaders have decided, while they wait for a confirmation of the topics' settings.
//!
//! A broker can miss a change of `retention.ms` without noticing. So it decides first, then confirms that its catalog has every
//! change that was committed before the decision (`confirmation.rs`), and deletes only if the settings are still the same.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{Offset, PartitionId, Term};
use caudal_broker_state::TopicConfig;

/// The offset that a deletion raises.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    LogStart,
    CleanTo,
    IdsTo,
    TombstonesTo,
}

pub(crate) struct Deletion {
    pub(crate) to: Offset,
    /// The settings that demand it.
    pub(crate) config: Arc<TopicConfig>,
    /// The partition's incarnation and term.
    pub(crate) leadership: (u64, Term),
}

type Batch = BTreeMap<(PartitionId, Target), Deletion>;

#[derive(Default)]
pub(crate) struct Deletions {
    /// Decided before the outstanding request.
    requested: Batch,
    /// Decided after it, so its response says nothing about them.
    next: Batch,
}

impl Deletions {
    pub(crate) fn add(&mut self, partition: PartitionId, target: Target, deletion: Deletion) {
        self.next.insert((partition, target), deletion);
    }

    /// Returns whether the shard must request a confirmation now. It has at most one request outstanding.
    pub(crate) fn begin_request(&mut self) -> bool {
        let is_due = self.requested.is_empty() && !self.next.is_empty();
        if is_due {
            self.requested = std::mem::take(&mut self.next);
        }
        is_due
    }

    /// The deletions that the response to the outstanding request covers.
    pub(crate) fn take_confirmed(&mut self) -> Batch {
        std::mem::take(&mut self.requested)
    }
}
