//! The limits of the Pub/Sub listener. Those without a reason are Pub/Sub's own.

use std::ops::RangeInclusive;

pub const PUBLISH_BYTES_MAX: usize = 10 * 1024 * 1024;
pub const PUBLISH_MESSAGES_MAX: usize = 1_000;
pub const ATTRIBUTES_MAX: usize = 100;
pub const ATTRIBUTE_KEY_BYTES_MAX: usize = 256;
pub const ATTRIBUTE_VALUE_BYTES_MAX: usize = 1024;
pub const ORDERING_KEY_BYTES_MAX: usize = 1024;
pub const LABELS_MAX: usize = 64;
pub const LABEL_CHARS_MAX: usize = 63;
pub const DELIVERY_ATTEMPTS: RangeInclusive<i32> = 5..=100;
pub const BACKOFF_MS: RangeInclusive<i64> = 0..=600_000;
pub const RETENTION_MS: RangeInclusive<i64> = 600_000..=31 * 24 * 3_600_000;
pub const ACK_DEADLINE_SECONDS_MAX: u32 = 600;

/// What a decoded attribute takes in addition to its text: an entry of a map, and two allocations.
pub const ATTRIBUTE_MEMORY_BYTES: usize = 128;

/// `expiration_policy.ttl`: all that a `Duration` can hold. Pub/Sub's minimum is not enforced, because the field has no effect.
pub const EXPIRATION_MS: RangeInclusive<i64> = 0..=315_576_000_000_000;

/// The tags or the storage policy of a resource, as JSON. With the labels, they fit into its annotations.
pub const STORED_FIELD_BYTES_MAX: usize = 8 * 1024;

/// Partitions whose start a subscription remembers: their offsets must fit into its annotations.
pub const START_PARTITIONS_MAX: i32 = 1_000;

/// Any request except Publish: twice Pub/Sub's limit for acknowledgements.
pub const REQUEST_BYTES_MAX: usize = 1024 * 1024;

/// Ack IDs in one request: what a queue settles in one call. The official clients send at most 3,000.
pub const ACK_IDS_MAX: usize = 10_000;

/// Failed ack IDs that fit in 8 KiB of metadata, which is what Python's client accepts with the emulator setting.
pub const PYTHON_ACK_IDS_LISTED: usize = 50;

/// A longer ack ID is not repeated in an error's details. Valid ones have 55 bytes.
pub const ACK_ID_BYTES_SHOWN: usize = 256;

/// The `max.message.bytes` of a new topic: the largest message fits, also with the headers of a dead letter.
pub const TOPIC_BATCH_BYTES: usize = PUBLISH_BYTES_MAX + 64 * 1024;

/// Messages in one response, unless there is only one. Clients that are set up for the emulator reject more than 4 MiB.
pub const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// Records in one lease. The rest of a response is for their IDs and timestamps.
pub const LEASE_BYTES: u32 = 768 * 1024;

/// How long a Pull waits for messages.
pub const PULL_WAIT_MS: u64 = 10_000;

/// One long poll of a stream. An idle stream learns of changes to its subscription this often.
pub const STREAM_POLL_MS: u32 = 20_000;

/// A call that waits responds this long before the caller's deadline, or a quarter of it if that is less.
pub const DEADLINE_MARGIN_MS: u64 = 1_000;

/// Resources in one page of a list. With the most labels, they stay below 4 MiB.
pub const PAGE_SIZE_MAX: usize = 400;

/// Values in the JSON of a request, and the objects and arrays among them. They bound its memory, and exceed those of the largest
/// publish request.
pub const JSON_VALUES_MAX: usize = PUBLISH_MESSAGES_MAX * (ATTRIBUTES_MAX + 10);
pub const JSON_CONTAINERS_MAX: usize = 4 * PUBLISH_MESSAGES_MAX;

/// Larger messages are converted from and to JSON by the reader pool, because they would delay a shard.
pub const JSON_INLINE_BYTES_MAX: usize = 16 * 1024;
