//! Reads the headers of a dead letter, and builds the record that retries it.

use bytes::Bytes;

use super::{DIGEST_HEADER, Plan, QUEUE_HEADER, SOURCE_HEADER, digest};
use crate::batch::Record;
use crate::queue::redriven_topic;
use crate::timer::due_topic;
use crate::{delay, v1};

/// The beginning of the headers that a queue adds to a dead letter.
pub const LETTER_PREFIX: &str = "__dlq.errors.";

/// The value of the last header `__dlq.errors.NAME`, if it is text.
pub fn letter_header(record: &Record, name: &str) -> Option<String> {
    let is_named = |key: &Bytes| key.strip_prefix(LETTER_PREFIX.as_bytes()) == Some(name.as_bytes());
    let (_, value) = record.headers.iter().filter(|(key, _)| is_named(key)).last()?;
    String::from_utf8(value?.to_vec()).ok()
}

/// Whether the record claims to be a dead letter of this queue.
pub fn is_letter_of(record: &Record, queue: &str) -> bool {
    letter_header(record, "group").is_some_and(|group| group == queue)
}

/// Whether queues and redrives write the header with this name, as opposed to applications.
pub fn is_bookkeeping(name: &[u8]) -> bool {
    name.starts_with(LETTER_PREFIX.as_bytes())
        || name == QUEUE_HEADER.as_bytes()
        || name == DIGEST_HEADER.as_bytes()
}

/// The record that retries a dead letter, and where it must be produced.
#[derive(Debug, Clone, PartialEq)]
pub struct Retry {
    /// A topic of the queue's own.
    pub topic: String,
    /// Its partition.
    pub partition: i32,
    /// It must be produced with exactly this timestamp and these headers, or other queues deliver it too.
    pub record: v1::Record,
}

impl Retry {
    /// `source` is the topic and partition that the letter names, and `is_read` says whether the queue still has that.
    /// `None` if the name of a header is not UTF-8.
    pub(super) fn of(
        letter: &Record,
        plan: &Plan,
        source: (&str, i32),
        is_read: bool,
        now_ms: i64,
    ) -> Option<Retry> {
        let queue = plan.queue.as_str();
        let redriven = redriven_topic(queue);
        let is_own = is_read
            && [&redriven, &delay::waiting_topic(queue), &due_topic(queue)]
                .iter()
                .any(|own| *own == source.0);
        let (topic, partition) = if is_own { (source.0.to_owned(), source.1) } else { (redriven, 0) };
        let partition = match (plan.indexed.get(&topic), &letter.key) {
            (Some((partitioner, count)), Some(key)) => partitioner.partition(key, *count),
            _ => partition,
        };

        let mut headers = Vec::new();
        for (name, value) in &letter.headers {
            if !is_bookkeeping(&name) {
                headers.push(v1::RecordHeader { key: String::from_utf8(name.to_vec()).ok()?, value });
            }
        }
        resolve_delays(letter, &mut headers);
        if !is_own {
            let position =
                format!("{}:{}:{}", source.0, source.1, letter_header(letter, "offset").unwrap_or_default());
            headers.retain(|header| header.key != SOURCE_HEADER);
            headers.push(v1::RecordHeader { key: SOURCE_HEADER.to_owned(), value: Some(position.into()) });
        }
        headers.push(v1::RecordHeader { key: QUEUE_HEADER.to_owned(), value: Some(queue.to_owned().into()) });
        let digest = digest(
            (&topic, partition),
            now_ms,
            [letter.key.as_deref(), letter.value.as_deref()],
            headers.iter().map(|header| (header.key.as_bytes(), header.value.as_deref())),
        );
        headers.push(v1::RecordHeader { key: DIGEST_HEADER.to_owned(), value: Some(digest.into()) });
        let record = v1::Record {
            id: None,
            key: letter.key.clone(),
            value: letter.value.clone(),
            headers,
            timestamp_ms: Some(now_ms),
        };
        Some(Retry { topic, partition, record })
    }
}

/// Replaces a delay such as `+10m` with its time. It would otherwise start again, because a retry has a new timestamp.
fn resolve_delays(letter: &Record, headers: &mut [v1::RecordHeader]) {
    let Some(timestamp_ms) = letter_header(letter, "timestamp").and_then(|text| text.parse().ok()) else {
        return;
    };
    for header in headers {
        if delay::is_deliver_at(&header.key)
            && delay::parse_delay(header.value()).is_some()
            && let Ok(due_ms) = delay::due_time(header.value(), timestamp_ms)
        {
            header.value = Some(due_ms.to_string().into());
        }
    }
}
