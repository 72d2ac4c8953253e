//! Writes and reads record batches, in partitions that this broker leads.

mod accepted_losses;
mod acknowledged;
mod append;
mod appender;
pub(crate) mod batches;
pub(crate) mod cluster_offsets;
pub mod convert;
mod corrections;
pub(crate) mod counted;
mod downloads;
pub(crate) mod fetch;
mod followers;
mod growth;
mod guarded;
mod import;
mod key_rules;
pub(crate) mod list_offsets;
mod partition;
pub(crate) mod plain;
mod poll;
mod produce;
mod producers;
mod read_ahead;
pub(crate) mod reading;
mod rejections;
pub(crate) mod scan;
mod stream;
mod tiered;
mod trim;
mod validation;
mod waiter;

use std::hash::BuildHasher;
use std::sync::Arc;

pub use caudal_broker_base::ids::Offset;
pub use caudal_broker_base::violation::Violation;
pub use caudal_broker_log::{InflatedBatches, Visibility};
pub use caudal_broker_node::{Acks, FirstSequence, Receipt};
pub use caudal_broker_runtime::views::partition_view::Watch;
pub use caudal_broker_runtime::views::watcher::Watcher;

pub use self::accepted_losses::skip_accepted_loss;
pub use self::append::Transaction;
pub use self::appender::{Append, Appended, Appender};
pub use self::downloads::Downloads;
pub use self::followers::Nearby;
pub use self::guarded::version;
pub use self::list_offsets::{Time, Times};
pub use self::partition::PartitionHandle;
pub use self::poll::{Item, Poll, PollResult, Sizes};
pub use self::read_ahead::ReadAhead;
pub use self::reading::Readable;
pub use self::stream::{Encoded, FinishedRead, StreamRead};
pub use self::waiter::Waiter;
use crate::RequestContext;
use crate::budget::{Share, Sizing};
use crate::limits::INFLATED_CACHE_BYTES_MAX;
pub use crate::topics::locate::epoch as leader_epoch;

#[expect(clippy::disallowed_types, reason = "users choose the keys, and no order depends on the hashes")]
type SecretHasher = std::hash::RandomState;

/// What a broker keeps in memory for writes and reads, shared by all shards.
pub(crate) struct RecordMemory {
    validating: validation::Validating,
    rejections: rejections::RejectionLog,
    routed_writes: growth::RoutedWrites,
    hasher: SecretHasher,
    inflated: Arc<InflatedBatches>,
}

impl RecordMemory {
    pub(crate) fn new(sizing: Sizing) -> RecordMemory {
        // Queues use the rest of this share.
        let inflated_bytes = (sizing.bytes(Share::QUEUE_CACHE) / 2).min(INFLATED_CACHE_BYTES_MAX);
        RecordMemory {
            validating: validation::Validating::new(sizing.decompressed_batches()),
            rejections: rejections::RejectionLog::default(),
            routed_writes: growth::RoutedWrites::default(),
            hasher: SecretHasher::new(),
            inflated: Arc::new(InflatedBatches::new(inflated_bytes)),
        }
    }

    /// The hash of a key or a token in the [marks](caudal_broker_node::Marks) of a batch.
    fn hash(&self, bytes: &[u8]) -> u64 {
        self.hasher.hash_one(bytes)
    }
}

impl RequestContext {
    /// The broker's cache of decompressed batches.
    pub fn inflated_batches(&self) -> &Arc<InflatedBatches> {
        &self.areas.records.inflated
    }
}
