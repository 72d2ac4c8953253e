//! Samples a topic's newest keys before it begins to reject misplaced ones, so that the change does not break running producers.

use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_state::{Topic, TopicConfig};
use caudal_proto::partitioner::Partitioner;
use caudal_proto::v1;

use crate::RequestContext;
use crate::extension::TopicChange;
use crate::topics::locate;

/// The newest offsets of a partition that are sampled. With two partitions, a wrong partitioner misplaces every second key.
const SAMPLE_OFFSETS: i64 = 16;

/// A wrong partitioner shows in any partition, so a large topic needs no larger sample.
const SAMPLE_PARTITIONS_MAX: i32 = 256;

/// What one broker scans for a sample.
const SAMPLE_SCAN_BYTES: u64 = 16 * 1024 * 1024;

/// How long each of the two steps waits for a partition. One that does not respond is left out.
const SAMPLE_PATIENCE: Duration = Duration::from_secs(3);

/// The rejection of a change that turns on the index or changes its partitioner, if recent records would have been rejected.
pub(super) async fn conflict(context: &RequestContext, change: &TopicChange) -> Option<Refusal> {
    let topic = change.before.as_ref()?;
    let after = TopicConfig::from_values(&change.after).ok()?;
    let is_enforced = topic.config.has_key_index && topic.config.partitioner == after.partitioner;
    // A copy has no producers, and its settings follow its source.
    if !after.has_key_index || is_enforced || topic.config.importing || topic.partition_count() == 1 {
        return None;
    }
    if !context.may(Right::topic(Operation::AlterConfigs, &topic.name)) {
        return None;
    }

    let keys = newest_keys(context, topic).await.ok()?;
    let first_misplaced = |partitioner: Partitioner| {
        keys.iter().find(|it| partitioner.partition(&it.key, topic.partition_count()) != it.partition)
    };
    let SampledKey { partition, offset, .. } = first_misplaced(after.partitioner)?;

    let advice = match Partitioner::ALL.into_iter().find(|other| first_misplaced(*other).is_none()) {
        Some(other) => format!("all sampled keys fit key.partitioner={}, so use that", other.name()),
        None => "no other partitioner fits either: a producer chooses partitions, producers use different partitioners, or \
                 partitions were added; fix the producers and copy the records to a new topic with key.index=true"
            .to_owned(),
    };
    let name = after.partitioner.name();
    let why = format!(
        "the topic would reject records like its newest ones: with key.partitioner={name}, the key at offset {offset} of \
         partition {partition} belongs in another partition; {advice}"
    );
    let (key, value) =
        if topic.config.has_key_index { ("key.partitioner", name) } else { ("key.index", "true") };
    Some(Refusal::InvalidConfigValue { key: key.to_owned(), value: value.to_owned(), why })
}

struct SampledKey {
    partition: i32,
    offset: i64,
    key: Bytes,
}

async fn newest_keys(context: &RequestContext, topic: &Topic) -> Result<Vec<SampledKey>, Refusal> {
    // The caller needs no permission to read, and learns no key.
    let broker = RequestContext { slot: None, ..context.as_broker() };
    let end_of = |partition| v1::ListOffsetsItem {
        topic: Some(locate::identified(topic.id)),
        partition: Some(partition),
        at: Some(v1::list_offsets_item::At::Anchor(v1::OffsetAnchor::End.into())),
    };
    let items = (0..topic.partition_count().min(SAMPLE_PARTITIONS_MAX)).map(end_of).collect();
    let ends = broker.relay_list_offsets(v1::ListOffsetsRequest { items }, SAMPLE_PATIENCE).await?.results;

    // A backward scan has no lower bound, so the first partition would use up the limit of the whole request.
    let mut items = Vec::new();
    for (partition, end) in (0..).zip(ends).filter(|(_, end)| end.error.is_none()) {
        let end_offset = end.last_stable_offset.unwrap_or(end.high_watermark);
        items.push(v1::ScanItem {
            topic: Some(locate::identified(topic.id)),
            partition: Some(partition),
            offset: Some((end_offset - SAMPLE_OFFSETS).max(end.log_start)),
            end_offset: Some(end_offset),
            ..Default::default()
        });
    }
    let mode = v1::ScanMode::Forward.into();
    let scan = v1::ScanRequest { items, mode, max_scan_bytes: SAMPLE_SCAN_BYTES, ..Default::default() };
    let results = broker.relay_scan(scan, SAMPLE_PATIENCE).await?;

    let sampled = |stored: v1::StoredRecord| {
        Some(SampledKey { partition: stored.partition, offset: stored.offset, key: stored.record?.key? })
    };
    Ok(results.into_iter().flat_map(|result| result.records).filter_map(sampled).collect())
}
