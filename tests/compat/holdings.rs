//! What brokers hold, as lines of text: who reads the same bytes writes the same lines.
//!
//! The first word says what a line is about, and whether it stays as it is when the brokers go on:
//!
//! ```text
//! batch TOPIC:PARTITION OFFSETS …     a record batch as it travels, by its checksum: stays
//! record TOPIC:PARTITION OFFSET …     what is in it, for people: stays
//! topic TOPIC …                       identity, replicas, pins, each value of its configuration: stays
//! offsets TOPIC:PARTITION …           where the log begins and ends, and whether offsets are skipped after that
//! producer TOPIC:PARTITION …          the last batch of an idempotent producer, which the broker knows when it comes again
//! group GROUP TOPIC:PARTITION …       a committed offset
//! member GROUP …                      a member of a group of Kafka clients, with its epoch and its partitions
//! ```

use std::fmt::Write;

use bytes::Bytes;
use caudal_client::administration::groups::GroupSummary;
use caudal_client::administration::topics::{PartitionScope, PartitionState, TopicDescription};
use caudal_client::{Admin, Client};
use caudal_harness::wait;
use caudal_proto::batch::{self, Header};

use crate::compat::brokers::Brokers;
use crate::compat::kafka_groups;
use crate::compat::raw::Place;

/// Lines whose first word is one of these never change.
const FOR_EVER: [&str; 3] = ["batch ", "record ", "topic "];

/// Above what any batch here inflates to.
const INFLATE_BYTES_MAX: usize = 16 << 20;

/// The longest text that is written out; of a longer one, its beginning and its checksum.
const SHOWN_BYTES_MAX: usize = 40;

/// Whether a line stays as it is, whatever is written later.
pub(crate) fn stays(line: &str) -> bool {
    FOR_EVER.iter().any(|word| line.starts_with(word))
}

/// Everything that clients can see, of all topics and groups.
pub(crate) async fn of(brokers: &Brokers) -> Vec<String> {
    brokers.wait_until_well();
    let client = brokers.client().await;
    let admin = client.admin();
    let mut lines = Vec::new();
    groups(&admin, &mut lines).await;
    for placement in admin.partition_states(PartitionScope::UserTopics).await.unwrap() {
        let PartitionState { topic, partition, .. } = &placement;
        lines.extend(placement.pin.iter().map(|pin| format!("topic {topic}:{partition} pin={}", pin.name())));
    }
    for summary in admin.list_topics(false).await.unwrap() {
        let (_, topic) = admin.describe_topics(&[&summary.name]).await.unwrap().remove(0);
        let topic = topic.unwrap();
        describe(&topic, &mut lines);
        for partition in &topic.partitions {
            read(&client, Place { topic: &topic.name, partition: partition.partition }, &mut lines).await;
        }
    }
    lines
}

async fn groups(admin: &Admin, lines: &mut Vec<String>) {
    for group in all_groups(admin).await {
        let description = admin.describe_group(&group.name).await.unwrap();
        lines.extend(kafka_groups::members(&description));
        for one in description.partitions {
            if let (Some(offset), Some(when)) = (one.committed, one.committed_ms) {
                let place = format!("{}:{}", one.topic, one.partition);
                let words = shown(Some(one.metadata.as_bytes()));
                lines
                    .push(format!("group {} {place} offset={offset} at={when} metadata={words}", group.name));
            }
        }
    }
}

/// Brokers that came back at other addresses may not have told each other yet.
pub(crate) async fn all_groups(admin: &Admin) -> Vec<GroupSummary> {
    let listing = async || wait::that(admin.list_groups().await?, |groups| groups.errors.is_empty());
    wait::until_async("every coordinator lists its groups", listing).await.groups
}

fn describe(topic: &TopicDescription, lines: &mut Vec<String>) {
    let name = &topic.name;
    lines.push(format!("topic {name} id={} replicas={}", topic.id, topic.replicas));
    for partition in &topic.partitions {
        lines.push(format!("topic {name}:{} on={:?}", partition.partition, partition.replicas));
    }
    for config in &topic.configs {
        lines.push(format!("topic {name} {}={} from={:?}", config.key, config.value, config.source));
    }
}

async fn read(client: &Client, place: Place<'_>, lines: &mut Vec<String>) {
    let name = format!("{}:{}", place.topic, place.partition);
    let (start, end) = place.ends(client).await;
    let batches = place.batches(client, start, end).await;
    // For a paced topic, an archive is a power cut. How many offsets it skips depends on the elections that follow.
    let written = batches.last().map_or(start, |last| Header::parse(last).unwrap().last_offset() + 1);
    let skipped = if written < end { " then skipped" } else { "" };
    lines.push(format!("offsets {name} from={start} to={written}{skipped}"));
    let mut last_of_producer = None;
    for batch in batches {
        let header = Header::parse(&batch).unwrap();
        let codec = header.codec().unwrap();
        let crc = crc32fast::hash(&batch);
        let offsets = format!("{}..={}", header.base_offset, header.last_offset());
        lines.push(format!("batch {name} {offsets} {codec} bytes={} crc32={crc:08x}", batch.len()));
        for record in batch::records(&batch, INFLATE_BYTES_MAX).unwrap() {
            lines.push(format!("record {name} {}", content(&record.unwrap())));
        }
        if header.has_producer() {
            last_of_producer = Some((header, batch));
        }
    }
    if let Some((header, batch)) = last_of_producer {
        lines.push(format!("producer {name} {}", sent_again(client, place, &header, batch).await));
    }
}

fn content(record: &batch::Record) -> String {
    let (key, value) = (shown(record.key.as_deref()), shown(record.value.as_deref()));
    let mut line = format!("{} time={} key={key} value={value}", record.offset, record.timestamp);
    for (key, value) in &record.headers {
        let _ = write!(line, " {}={}", key.escape_ascii(), shown(value.as_deref()));
    }
    line
}

pub(crate) fn shown(text: Option<&[u8]>) -> String {
    let Some(text) = text else { return "null".to_owned() };
    match text.get(..SHOWN_BYTES_MAX) {
        Some(begin) => {
            let crc = crc32fast::hash(text);
            format!("\"{}…\" bytes={} crc32={crc:08x}", begin.escape_ascii(), text.len())
        }
        None => format!("\"{}\"", text.escape_ascii()),
    }
}

/// What a partition answers to a batch that it has.
async fn sent_again(client: &Client, place: Place<'_>, header: &Header, batch: Bytes) -> String {
    let who = format!("id={} epoch={}", header.producer_id, header.producer_epoch);
    match place.send(client, batch).await {
        Ok(receipt) => {
            let (sequence, offset) = (header.base_sequence, receipt.base_offset);
            format!("{who} sequence={sequence} known={} at={offset}", receipt.duplicate)
        }
        Err(error) => format!("{who} refused={}", error.reason().as_str_name()),
    }
}
