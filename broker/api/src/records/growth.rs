//! Separates the records from before a topic's growth from those after it, for protocols that keep each key in order across it.
//!
//! A request states the partition count that its caller knows, and the leaders compare it with their own.
//!
//! # Invariants
//! * Once a leader has reported a partition's end for a count, it appends nothing that was routed by a smaller count, and returns
//!   nothing to a reader that knows only a smaller count.

use std::collections::BTreeMap;

use caudal_broker_base::ids::TopicId;
use parking_lot::Mutex;

use crate::RequestContext;
use crate::errors::Refusal;

/// The number of unfinished writes on all shards, by topic and stated partition count.
#[derive(Default)]
pub(crate) struct RoutedWrites(Mutex<BTreeMap<(TopicId, i32), usize>>);

/// A write counts as unfinished until this is dropped.
pub(super) struct RoutedWrite<'a>(&'a RoutedWrites, (TopicId, i32));

impl Drop for RoutedWrite<'_> {
    fn drop(&mut self) {
        let mut writes = self.0.0.lock();
        if let Some(count @ 2..) = writes.remove(&self.1) {
            writes.insert(self.1, count - 1);
        }
    }
}

impl RequestContext {
    /// A handle whose relayed writes and fetches fail with `INVALID_PARTITIONS` if the topic has more partitions than this. Its
    /// offset lookups wait until the leaders know this count, and have finished the writes that stated a smaller one.
    pub fn with_partition_count(&self, count: i32) -> RequestContext {
        let mut context = self.clone();
        context.forwarding.partitions = Some(count);
        context
    }

    pub(super) fn check_not_grown(&self, topic: TopicId) -> Result<(), Refusal> {
        match self.stated_and_known_count(topic) {
            Some((stated, known)) if stated < known => {
                let why = format!("the topic has grown to {known} partitions; try again");
                Err(Refusal::InvalidPartitions { asked: stated.into(), why })
            }
            _ => Ok(()),
        }
    }

    pub(super) fn begin_routed_write(&self, topic: TopicId) -> Result<Option<RoutedWrite<'_>>, Refusal> {
        let Some(stated) = self.forwarding.partitions else { return Ok(None) };
        let mut writes = self.areas.records.routed_writes.0.lock();
        self.check_not_grown(topic)?;
        *writes.entry((topic, stated)).or_default() += 1;
        Ok(Some(RoutedWrite(&self.areas.records.routed_writes, (topic, stated))))
    }

    pub(super) fn check_growth_finished(&self, topic: TopicId) -> Result<(), Refusal> {
        let Some((stated, known)) = self.stated_and_known_count(topic) else { return Ok(()) };
        let older = (topic, i32::MIN)..(topic, stated);
        let is_writing = self.areas.records.routed_writes.0.lock().range(older).next().is_some();
        if known < stated || is_writing { Err(Refusal::LeaderNotReady) } else { Ok(()) }
    }

    fn stated_and_known_count(&self, topic: TopicId) -> Option<(i32, i32)> {
        let stated = self.forwarding.partitions?;
        Some((stated, self.views.topic_by_id(topic).map_or(stated, |topic| topic.partition_count())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_end_is_reported_only_after_all_writes_with_a_smaller_count() {
        let (context, topic) = (crate::server::detached().unwrap(), TopicId::GROUPS);
        let [before, after] = [2, 3].map(|count| context.with_partition_count(count));
        let [first, second, _newer] =
            [&before, &before, &after].map(|it| it.begin_routed_write(topic).unwrap());
        drop(first);
        assert_eq!(after.check_growth_finished(topic), Err(Refusal::LeaderNotReady));
        assert_eq!(after.check_growth_finished(TopicId::CONTROL), Ok(()));
        drop(second);
        assert_eq!(after.check_growth_finished(topic), Ok(()));
    }
}
