//! Looks up offsets: asks each partition's leader, and asks again if the leader has changed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use caudal_proto::{methods, v1 as wire};
use wire::list_offsets_item::At;

use crate::client::Client;
use crate::clock;
use crate::concurrency::concurrently;
use crate::config::{METADATA_PATIENCE, TOPICS_PER_REQUEST};
use crate::consumer::{Isolation, Start};
use crate::error::{Error, ErrorKind};
use crate::metadata::{Metadata, Topic};
use crate::retry;
use crate::topic::{EachPartition, ListedOffset, OffsetSpec};
use crate::topic_wire::{malformed, topic_id};

/// A reference with the topic's name.
pub(crate) fn by_name(topic: &str) -> wire::TopicRef {
    wire::TopicRef { topic: Some(wire::topic_ref::Topic::Name(topic.to_owned())) }
}

/// The metadata of one topic, requested now.
pub(crate) async fn topic_metadata(client: &Client, topic: &str) -> Result<Arc<Topic>, Error> {
    Ok(leaders(client, topic).await?.topic)
}

/// A topic with the addresses of its leaders.
pub(crate) struct Leaders {
    pub(crate) topic: Arc<Topic>,
    /// The whole response, which may have other topics too.
    pub(crate) metadata: Arc<Metadata>,
}

impl Leaders {
    pub(crate) fn address(&self, partition: i32) -> Option<Arc<str>> {
        Some(self.metadata.leader(&self.topic, partition)?.address)
    }
}

/// The leaders of one topic, requested now.
pub(crate) async fn leaders(client: &Client, topic: &str) -> Result<Leaders, Error> {
    each_leaders(client, &[topic]).await?.remove(0)
}

/// The leaders of each topic, requested now.
pub(crate) async fn each_leaders(
    client: &Client,
    topics: &[&str],
) -> Result<Vec<Result<Leaders, Error>>, Error> {
    let mut found = Vec::with_capacity(topics.len());
    for names in topics.chunks(TOPICS_PER_REQUEST) {
        let references = names.iter().map(|name| by_name(name)).collect();
        let response = client.get_metadata(references).await?;
        if response.topics.len() != names.len() {
            return Err(malformed("no metadata for a requested topic"));
        }

        let mut metadata = Metadata::default();
        let results = metadata.update(clock::now(), response);
        let metadata = Arc::new(metadata);
        for (_, topic) in results {
            found.push(topic.map(|topic| Leaders { topic, metadata: metadata.clone() }));
        }
    }
    Ok(found)
}

/// Looks up offsets of partitions of one topic.
///
/// # Errors
/// Inner: by partition. Outer: the topic was not found, or no broker could be reached.
pub(crate) async fn list(
    client: &Client,
    topic: &str,
    wanted: &[(i32, OffsetSpec)],
    isolation: Isolation,
) -> Result<EachPartition<ListedOffset>, Error> {
    list_within(client, topic, None, wanted, isolation, client.config().request_timeout).await
}

/// Like [`list`], but a partition whose leader does not answer within `patience` gets an error. `known` leaders are asked
/// first, which saves a look-up of the whole topic.
async fn list_within(
    client: &Client,
    topic: &str,
    known: Option<&Leaders>,
    wanted: &[(i32, OffsetSpec)],
    isolation: Isolation,
    patience: Duration,
) -> Result<EachPartition<ListedOffset>, Error> {
    let wanted: Vec<_> = wanted.iter().map(|&(partition, spec)| (partition, at(spec))).collect();
    let results = look_up(client, topic, known, &wanted, isolation, patience).await?.into_iter();
    Ok(results.map(|(partition, result)| (partition, result.map(listed))).collect())
}

/// The number of records from an offset to the end of each partition.
pub(crate) async fn count_records(
    client: &Client,
    topic: &str,
    from: &[(i32, i64)],
    isolation: Isolation,
) -> Result<EachPartition<u64>, Error> {
    let wanted: Vec<_> = from.iter().map(|&(partition, offset)| (partition, At::Offset(offset))).collect();
    let results = look_up(client, topic, None, &wanted, isolation, client.config().request_timeout).await?;
    let count = |log: wire::ListOffsetsResult| {
        let end = log
            .last_stable_offset
            .filter(|_| isolation == Isolation::Committed)
            .unwrap_or(log.high_watermark);
        let offsets = (log.offset >= 0).then_some(log.offset..end);
        caudal_proto::sparse::count_records(&log.sparse(), offsets.into_iter()).unsigned_abs()
    };
    Ok(results.into_iter().map(|(partition, result)| (partition, result.map(count))).collect())
}

/// When the first record at or after an offset of each partition was appended.
pub(crate) async fn append_times(
    client: &Client,
    topic: &str,
    from: &[(i32, i64)],
) -> Result<EachPartition<Option<i64>>, Error> {
    let wanted: Vec<_> = from.iter().map(|&(partition, offset)| (partition, At::Offset(offset))).collect();
    let patience = client.config().request_timeout;
    let results = look_up(client, topic, None, &wanted, Isolation::Uncommitted, patience).await?;

    let time = |log: wire::ListOffsetsResult| Some(log.append_time_ms).filter(|ms| *ms >= 0);
    Ok(results.into_iter().map(|(partition, result)| (partition, result.map(time))).collect())
}

async fn look_up(
    client: &Client,
    topic: &str,
    mut known: Option<&Leaders>,
    wanted: &[(i32, At)],
    isolation: Isolation,
    patience: Duration,
) -> Result<EachPartition<wire::ListOffsetsResult>, Error> {
    let deadline = clock::now() + patience;
    let mut open: BTreeMap<i32, At> = wanted.iter().copied().collect();
    let mut done: BTreeMap<i32, Result<wire::ListOffsetsResult, Error>> = BTreeMap::new();
    for round in 0u32.. {
        let failed = match known.take() {
            Some(known) => ask_leaders(client, known, isolation, &mut open, &mut done).await?,
            None => {
                ask_leaders(client, &leaders(client, topic).await?, isolation, &mut open, &mut done).await?
            }
        };
        if open.is_empty() {
            break;
        }
        let wait = retry::backoff(round, clock::random());
        if clock::now() + wait >= deadline {
            for &partition in open.keys() {
                let error = failed.get(&partition).cloned();
                let error = error.unwrap_or_else(|| no_leader(topic, partition));
                done.insert(partition, Err(error));
            }
            break;
        }
        tokio::time::sleep(wait).await;
    }
    let answers = wanted.iter().filter_map(|(p, _)| done.get(p).map(|answer| (*p, answer.clone())));
    Ok(answers.collect())
}

/// The offsets at which reading starts in partitions of one topic; they always lie within the logs. A partition whose leader does
/// not answer within `patience` gets an error, and does not delay the others.
///
/// # Errors
/// The topic was not found, or no broker could be reached.
pub(crate) async fn each_start(
    client: &Client,
    topic: &str,
    known: Option<&Leaders>,
    partitions: &[i32],
    start: Start,
    isolation: Isolation,
    patience: Duration,
) -> Result<BTreeMap<i32, Result<i64, Error>>, Error> {
    let ask = async |spec| -> Result<BTreeMap<i32, Result<Option<i64>, Error>>, Error> {
        let wanted: Vec<_> = partitions.iter().map(|&partition| (partition, spec)).collect();
        let answers = list_within(client, topic, known, &wanted, isolation, patience).await?.into_iter();
        Ok(answers.map(|(partition, answer)| (partition, answer.map(|found| found.offset))).collect())
    };
    let found = match start {
        Start::Start => ask(OffsetSpec::Start).await?,
        Start::End => ask(OffsetSpec::End).await?,
        Start::TimestampMs(ms) => ask(OffsetSpec::TimestampMs(ms)).await?,
        Start::Offset(_) | Start::AfterStart(_) | Start::BeforeEnd(_) => {
            let (firsts, mut ends) = (ask(OffsetSpec::Start).await?, ask(OffsetSpec::End).await?);
            let mut place = |partition, first: Result<Option<i64>, Error>| {
                let first = first?.unwrap_or(0);
                let end = ends.remove(&partition).transpose()?.flatten().unwrap_or(first).max(first);
                Ok(Some(within(start, first, end)))
            };
            firsts.into_iter().map(|(partition, first)| (partition, place(partition, first))).collect()
        }
    };
    // If no record is new enough for the time, reading starts at the end.
    let is_open = found.values().any(|offset| matches!(offset, Ok(None)));
    let mut ends = if is_open { ask(OffsetSpec::End).await? } else { BTreeMap::new() };
    let mut or_end = |partition, offset: Result<Option<i64>, Error>| match offset? {
        Some(offset) => Ok(offset),
        None => Ok(ends.remove(&partition).transpose()?.flatten().unwrap_or(0)),
    };
    Ok(found.into_iter().map(|(partition, offset)| (partition, or_end(partition, offset))).collect())
}

/// The requested offset in a log with these ends, or the nearest one.
fn within(start: Start, first: i64, end: i64) -> i64 {
    let wanted = match start {
        Start::Offset(offset) => offset,
        Start::AfterStart(count) => first.saturating_add(count),
        Start::BeforeEnd(count) => end.saturating_sub(count),
        Start::End => end,
        Start::Start | Start::TimestampMs(_) => first,
    };
    wanted.clamp(first, end)
}

pub(crate) fn no_leader(topic: &str, partition: i32) -> Error {
    Error::new(ErrorKind::Busy, format!("partition {partition} of topic {topic:?} has no leader: try again"))
}

/// Asks each leader once. Moves final results from `open` to `done`; the others remain with their errors.
async fn ask_leaders(
    client: &Client,
    Leaders { topic: known, metadata }: &Leaders,
    isolation: Isolation,
    open: &mut BTreeMap<i32, At>,
    done: &mut BTreeMap<i32, Result<wire::ListOffsetsResult, Error>>,
) -> Result<BTreeMap<i32, Error>, Error> {
    let mut by_leader: BTreeMap<String, Vec<wire::ListOffsetsItem>> = BTreeMap::new();
    open.retain(|&partition, &mut spec| {
        if !known.has(partition) {
            done.insert(partition, Err(known.unknown_partition(partition)));
            return false;
        }
        if let Some(leader) = metadata.leader(known, partition) {
            by_leader.entry(leader.address.to_string()).or_default().push(item(known, partition, spec));
        }
        true
    });
    let mut failed = BTreeMap::new();
    let requests = by_leader.into_iter().map(|(address, items)| async move {
        let partitions: Vec<i32> = items.iter().filter_map(|item| item.partition).collect();
        (partitions, ask(client, known, &address, items).await)
    });
    for (partitions, response) in concurrently(requests).await {
        match response {
            Ok(results) => {
                for mut result in results {
                    let partition = result.partition;
                    if isolation == Isolation::Committed && open.get(&partition) == Some(&at(OffsetSpec::End))
                    {
                        result.offset = result.last_stable_offset.unwrap_or(result.offset);
                    }
                    match checked(result) {
                        Err(error) if error.is_retriable() => {
                            failed.insert(partition, error);
                        }
                        answer => {
                            if open.remove(&partition).is_some() {
                                done.insert(partition, answer);
                            }
                        }
                    }
                }
            }
            Err(error) if error.kind() == ErrorKind::Denied => return Err(error),
            Err(error) => failed.extend(partitions.into_iter().map(|p| (p, error.clone()))),
        }
    }
    Ok(failed)
}

/// Asks a leader. If it is silent, asks other brokers whether it still leads.
async fn ask(
    client: &Client,
    topic: &Topic,
    address: &str,
    items: Vec<wire::ListOffsetsItem>,
) -> Result<Vec<wire::ListOffsetsResult>, Error> {
    let partitions: Vec<i32> = items.iter().filter_map(|item| item.partition).collect();
    let mut asking = std::pin::pin!(ask_leader(client, address, items));
    loop {
        if let Ok(answer) = tokio::time::timeout(METADATA_PATIENCE, &mut asking).await {
            return answer;
        }
        client.doubt(address);
        let Ok(Leaders { topic: known, metadata }) = leaders(client, &topic.name).await else { continue };
        let leads = |partition: &i32| {
            let leader = metadata.leader(&known, *partition);
            leader.is_none_or(|leader| &*leader.address == address)
        };
        if !partitions.iter().all(leads) {
            client.lost(address);
            let why = format!("{address} is not responding and is no longer the leader");
            return Err(Error::new(ErrorKind::Unreachable, why));
        }
    }
}

async fn ask_leader(
    client: &Client,
    address: &str,
    items: Vec<wire::ListOffsetsItem>,
) -> Result<Vec<wire::ListOffsetsResult>, Error> {
    let connection = client.watch(address, client.connection(address)).await?;
    let call = client.call_at(address, connection, methods::LIST_OFFSETS, wire::ListOffsetsRequest { items });
    let limit = client.config().request_timeout.min(Duration::from_secs(5));
    match tokio::time::timeout(limit, call).await {
        Ok(answer) => Ok(answer?.results),
        Err(_) => {
            client.lost(address);
            Err(Error::new(ErrorKind::TimedOut, format!("{address} did not list offsets within {limit:?}")))
        }
    }
}

fn at(spec: OffsetSpec) -> At {
    match spec {
        OffsetSpec::Start => At::Anchor(wire::OffsetAnchor::Start as i32),
        OffsetSpec::End => At::Anchor(wire::OffsetAnchor::End as i32),
        OffsetSpec::TimestampMs(ms) => At::TimestampMs(ms),
    }
}

fn item(topic: &Topic, partition: i32, at: At) -> wire::ListOffsetsItem {
    wire::ListOffsetsItem { topic: Some(topic.reference()), partition: Some(partition), at: Some(at) }
}

fn checked(result: wire::ListOffsetsResult) -> Result<wire::ListOffsetsResult, Error> {
    if let Some(error) = result.error {
        return Err(Error::refused(error));
    }
    topic_id(&result.topic_id)?;
    Ok(result)
}

fn listed(result: wire::ListOffsetsResult) -> ListedOffset {
    ListedOffset {
        offset: (result.offset >= 0).then_some(result.offset),
        timestamp_ms: (result.timestamp_ms >= 0).then_some(result.timestamp_ms),
        leader_epoch: result.leader_epoch,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_within_the_log() {
        for (start, offset) in [
            (Start::Offset(50), 50),
            (Start::Offset(5), 10),
            (Start::Offset(500), 100),
            (Start::AfterStart(5), 15),
            (Start::AfterStart(i64::MAX), 100),
            (Start::BeforeEnd(5), 95),
            (Start::BeforeEnd(i64::MAX), 10),
            (Start::BeforeEnd(0), 100),
        ] {
            assert_eq!(within(start, 10, 100), offset, "{start:?}");
        }
    }
}
