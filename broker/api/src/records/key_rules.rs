//! What a topic requires of the keys in a batch: compaction needs a key, and a key index needs each key in its partition.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_node::Marks;
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_broker_state::TopicConfig;
use caudal_proto::batch::Unpacked;
use caudal_proto::partitioner::Partitioner;

use crate::context::areas::Areas;
use crate::{RequestContext, limits};

/// The rules for the batches of one partition.
pub(super) struct KeyRules {
    topic: Arc<str>,
    partition: i32,
    requires_keys: bool,
    /// The partitioner and the partition count of a topic with a key index.
    placement: Option<(Partitioner, i32)>,
    /// Set while the partition receives conditional writes, which must know the keys of the batches before them.
    hashing: Option<Arc<Areas>>,
}

impl KeyRules {
    /// `None` if the topic accepts any key.
    pub(super) fn of(
        context: &RequestContext,
        view: &PartitionView,
        config: &TopicConfig,
    ) -> Option<KeyRules> {
        if !config.compacts && !config.has_key_index {
            return None;
        }

        // Both come from one version of the topic, because partitions may have been added just before the index.
        let topic = config.has_key_index.then(|| context.views.topic_by_id(view.id.topic)).flatten();
        let indexed = topic.filter(|topic| topic.config.has_key_index);
        let has_conditions = context.clock.now().mono_ms < view.conditions_until_ms.load(Ordering::Relaxed);
        Some(KeyRules {
            hashing: has_conditions.then(|| Arc::clone(&context.areas)),
            topic: Arc::clone(&view.topic),
            partition: view.id.partition,
            requires_keys: config.compacts,
            placement: indexed.map(|topic| (topic.config.partitioner, topic.partition_count())),
        })
    }

    /// The partitioner that a batch follows if it passes [`KeyRules::check`].
    pub(super) fn partitioner(&self) -> Option<Partitioner> {
        self.placement.map(|(partitioner, _)| partitioner)
    }

    /// Whether the keys of a batch matter. With one partition, none can be misplaced.
    pub(super) fn needs_keys(&self) -> bool {
        self.requires_keys || self.hashing.is_some() || self.placement.is_some_and(|(_, count)| count > 1)
    }

    /// Decompresses the batch, and checks the key of each record. Returns the hashes of the keys if they are needed.
    pub(super) fn check(&self, batch: &Bytes) -> Result<Option<Box<Marks>>, Refusal> {
        let records = Unpacked::new(batch, limits::INFLATE_BYTES_MAX)?;
        let mut keys = (0..).zip(records.keys().map(|record| record.key));
        while let Some((record, key)) = keys.next() {
            match key {
                Some(key) => self.check_placement(record, key)?,
                None if self.requires_keys => {
                    let keyless = keys.filter(|(_, key)| key.is_none()).map(|(index, _)| index);
                    let further = keyless.take(batch.len() / limits::BATCH_BYTES_PER_RECORD_ERROR).collect();
                    return Err(Refusal::KeyRequired { topic: self.topic.to_string(), record, further });
                }
                None => {}
            }
        }

        let Some(areas) = &self.hashing else { return Ok(None) };
        let mut hashes: Vec<u64> =
            records.keys().filter_map(|record| Some(areas.records.hash(record.key?))).collect();
        hashes.sort_unstable();
        Ok(Some(Box::new(Marks { hashes, has_keys: true, guard: None })))
    }

    fn check_placement(&self, record: u32, key: &[u8]) -> Result<(), Refusal> {
        let Some((partitioner, count)) = self.placement else { return Ok(()) };
        let key_partition = partitioner.partition(key, count);
        if key_partition == self.partition {
            return Ok(());
        }

        let topic = self.topic.to_string();
        Err(Refusal::MisplacedKey { topic, record, partition: self.partition, key_partition, partitioner })
    }
}
