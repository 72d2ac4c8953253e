//! Lists topics, and describes some of them in full.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_log::{CleanStatus, Epoch, Reader};
use caudal_broker_state::{ConfigSource, PartitionPlacement, Topic};
use caudal_proto::{methods, v1};

use super::{key_index, locate};
use crate::RequestContext;
use crate::budget::turns::Steps;
use crate::errors::reasons::partition_error;
use crate::errors::{check_count, invalid, shown};
use crate::limits::{
    PARTITION_TOLD_BYTES, PARTITIONS_TOLD_MAX, PARTITIONS_TOLD_UNCOUNTED, TOPICS_PER_REQUEST_MAX,
};

impl RequestContext {
    /// All topics by name; internal ones only if asked for.
    pub fn list_topics(&self, internal: bool) -> v1::ListTopicsResponse {
        let topics = self.topics(internal).into_iter().map(|topic| v1::TopicSummary {
            name: topic.name.to_string(),
            topic_id: locate::topic_id(topic.id),
            partitions: topic.partition_count(),
            replicas: topic.replica_count(),
            internal: topic.internal,
        });
        v1::ListTopicsResponse { topics: topics.collect() }
    }

    /// Describes the topics with these names, in order. An unknown topic has an error instead.
    ///
    /// # Errors
    /// There are too many topics or partitions, or a topic may exist although this broker does not know it.
    pub async fn describe_topics(&self, names: &[String]) -> Result<v1::DescribeTopicsResponse, Refusal> {
        check_count("names", names.len(), TOPICS_PER_REQUEST_MAX)?;
        let found: Vec<_> = names.iter().map(|name| self.any_topic(name)).collect();
        room_for(self, "names", found.iter().flatten()).await?;
        self.confirm_missing(&found, |at| locate::named(&names[at])).await?;
        let (mut topics, mut steps) = (Vec::with_capacity(names.len()), self.steps());
        for (name, topic) in names.iter().zip(&found) {
            topics.push(match topic {
                Ok(topic) => describe_topic(self, topic, &mut steps).await,
                Err(refusal) => v1::TopicDescription {
                    name: shown(name),
                    error: Some(partition_error(refusal)),
                    ..v1::TopicDescription::default()
                },
            });
        }
        if !self.is_forwarded() {
            self.add_remote_offsets(names, &mut topics).await;
        }
        for (described, topic) in topics.iter_mut().zip(found) {
            described.key_index =
                topic.ok().and_then(|topic| key_index::of_topic(&topic, &described.partitions));
        }
        Ok(v1::DescribeTopicsResponse { topics })
    }

    /// Asks the leaders for the offsets and sizes of the partitions that have no replica here.
    async fn add_remote_offsets(&self, names: &[String], topics: &mut [v1::TopicDescription]) {
        let remote_leader =
            |it: &v1::PartitionDescription| it.leader_node.filter(|_| !it.replicas.contains(&self.node()));
        let leaders: BTreeSet<i32> =
            topics.iter().flat_map(|topic| &topic.partitions).filter_map(remote_leader).collect();
        if leaders.is_empty() {
            return;
        }
        let request = v1::DescribeTopicsRequest { names: names.to_vec() };
        for (node, response) in
            self.query_others(methods::DESCRIBE_TOPICS, &request, |it| leaders.contains(&it.id.0)).await
        {
            let pairs = topics.iter_mut().zip(response.unwrap_or_default().topics);
            for (here, there) in pairs.filter(|(here, there)| here.topic_id == there.topic_id) {
                for (here, there) in here.partitions.iter_mut().zip(there.partitions) {
                    if remote_leader(here) == Some(node.0) {
                        (here.log_start, here.high_watermark) = (there.log_start, there.high_watermark);
                        (here.bytes, here.compaction) = (there.bytes, there.compaction);
                        here.key_index = there.key_index;
                    }
                }
            }
        }
    }
}

/// Waits until there is room for an answer that describes all partitions of these topics: until the client has read enough of its
/// other answers. `field` is the request's field that names them.
///
/// # Errors
/// There are more partitions than one answer may describe.
pub(super) async fn room_for<'a>(
    context: &RequestContext,
    field: &str,
    topics: impl Iterator<Item = &'a Arc<Topic>>,
) -> Result<(), Refusal> {
    let partitions = topics.map(|topic| topic.partitions.len()).sum::<usize>();
    if partitions > PARTITIONS_TOLD_MAX {
        let why = format!(
            "these topics have {partitions} partitions, but the limit per response is {PARTITIONS_TOLD_MAX}: \
             request fewer topics"
        );
        return Err(invalid(field, why));
    }
    if let Some(slot) = context.slot.as_ref().filter(|_| partitions > PARTITIONS_TOLD_UNCOUNTED) {
        slot.builds(partitions * PARTITION_TOLD_BYTES).await;
    }
    Ok(())
}

async fn describe_topic(
    context: &RequestContext,
    topic: &Topic,
    steps: &mut Steps<'_>,
) -> v1::TopicDescription {
    let describe = |(id, placement)| describe_partition(context, id, placement, topic.config.compacts);
    let partitions = steps.map(topic.placements(), describe).await;
    let shows_configs = context.may(Right::topic(Operation::DescribeConfigs, &topic.name));
    // Every producer and consumer needs to know how values are encoded.
    let is_shown = |key: &str| shows_configs || matches!(key, "schema.subject" | "schema.encoding");
    let configs = topic.describe().into_iter().filter(|(key, _)| is_shown(key)).map(|(key, value)| {
        v1::ConfigEntry { key: key.to_owned(), value: value.value, source: source(value.source).into() }
    });
    v1::TopicDescription {
        name: topic.name.to_string(),
        topic_id: locate::topic_id(topic.id),
        replicas: topic.replica_count(),
        internal: topic.internal,
        configs: configs.collect(),
        partitions,
        error: None,
        has_default_replicas: topic.has_default_replicas,
        key_index: None,
        id_window_ms: topic.config.ids_since_ms.map(|_| topic.config.id_window_ms()),
    }
}

fn source(source: ConfigSource) -> v1::ConfigSource {
    match source {
        ConfigSource::Default => v1::ConfigSource::Default,
        ConfigSource::Broker => v1::ConfigSource::Broker,
        ConfigSource::Topic => v1::ConfigSource::Topic,
    }
}

fn describe_partition(
    context: &RequestContext,
    id: PartitionId,
    placement: &PartitionPlacement,
    is_compacted: bool,
) -> v1::PartitionDescription {
    let replicas = placement.replicas.iter().map(|(node, _)| node.0).collect();
    let described = v1::PartitionDescription { partition: id.partition, replicas, ..Default::default() };
    let (leader, epoch) = context.views.reported_leader(id);
    let Some(view) = context.views.partition(id) else {
        return v1::PartitionDescription {
            leader_node: leader.map(|node| node.0),
            leader_epoch: locate::epoch(epoch),
            high_watermark: context.views.status(id).map_or(0, |status| status.high_watermark),
            ..described
        };
    };
    let state = view.state();
    let reader = view.reader();
    let damage = reader.as_ref().map(|reader| reader.damage()).unwrap_or_default();
    v1::PartitionDescription {
        leader_node: state.leader.and(leader).map(|node| node.0),
        leader_epoch: locate::epoch(state.epoch),
        log_start: view.log_start().0,
        high_watermark: view.high_watermark().0,
        compaction: reader.as_ref().filter(|_| is_compacted).map(|reader| compaction(reader.clean_status())),
        key_index: key_index::of_replica(&view),
        remote_conflict: reader.as_deref().and_then(remote_conflict),
        bytes: reader.map_or(0, |reader| reader.bytes()),
        damaged: damage
            .iter()
            .map(|range| v1::OffsetRange { first_offset: range.first.0, last_offset: range.last.0 })
            .collect(),
        ..described
    }
}

fn remote_conflict(reader: &Reader) -> Option<v1::RemoteConflict> {
    let Epoch { takeovers, suffix, revision } = reader.upload_status().superseded_by?;
    Some(v1::RemoteConflict {
        takeovers,
        suffix,
        revision,
        remote_end: reader.head().unwrap_or_default().link.end.0,
    })
}

fn compaction(status: CleanStatus) -> v1::PartitionCompaction {
    let CleanStatus { clean_end, clean_bytes, dirty_bytes, last_cleaned_ms, stuck } = status;
    v1::PartitionCompaction { clean_end: clean_end.0, clean_bytes, dirty_bytes, last_cleaned_ms, stuck }
}
