//! The limits of the Kinesis listener, with their reasons.

use std::ops::RangeInclusive;
use std::time::Duration;

// As in Kinesis.
pub(crate) const PUT_RECORDS_MAX: usize = 500;
pub(crate) const PUT_BYTES_MAX: usize = 10 * 1024 * 1024;
pub(crate) const PARTITION_KEY_CHARS: RangeInclusive<usize> = 1..=256;
pub(crate) const RECORD_KIB: RangeInclusive<i64> = 1024..=10_240;
pub(crate) const GET_RECORDS_MAX: usize = 10_000;
pub(crate) const RETENTION_HOURS: RangeInclusive<i64> = 24..=8760;
pub(crate) const ON_DEMAND_SHARDS: i64 = 4;
pub(crate) const CONSUMERS_MAX: usize = 20;
pub(crate) const CONSUMER_NAME_CHARS: RangeInclusive<usize> = 1..=128;
pub(crate) const TAGS_MAX: usize = 50;
pub(crate) const TAG_KEY_CHARS: RangeInclusive<usize> = 1..=128;
pub(crate) const TAG_VALUE_CHARS: RangeInclusive<usize> = 0..=256;
pub(crate) const PAGE_LIMIT: RangeInclusive<i64> = 1..=10_000;
pub(crate) const PAGE_ITEMS_MAX: usize = 100;
pub(crate) const LISTED_SHARDS_MAX: usize = 1000;
pub(crate) const SUBSCRIPTION_MS: u64 = 5 * 60 * 1000;

/// As in Firehose, if the request has no limit.
pub(crate) const LISTED_DELIVERY_STREAMS: usize = 10;

/// An idle subscription gets an event after this time and the end of its poll: within Kinesis's five seconds.
pub(crate) const IDLE_EVENT_MS: u64 = 3_500;

/// One long poll of a subscription. Between polls it notices new shards and revoked keys.
pub(crate) const POLL_MS: u32 = 1000;

/// The body of a put: [`PUT_BYTES_MAX`] in base64, and escaped keys.
pub(crate) const PUT_BODY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The body of any other request. The largest has escaped tags.
pub(crate) const BODY_BYTES_MAX: usize = 256 * 1024;

/// Nested lists and objects; Kinesis uses three levels.
pub(crate) const DEPTH_MAX: usize = 16;

/// Names and values in a body; the largest put has about 3,500.
pub(crate) const VALUES_MAX: usize = 16 * 1024;

/// The records of one put after unpacking aggregates: the KPL's default of 5 MiB, with 20 bytes for each.
pub(crate) const UNPACKED_RECORDS_MAX: usize = 256 * 1024;

/// Their keys and data. An aggregate has each key only once.
pub(crate) const UNPACKED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// What a new topic's `max.message.bytes` allows in addition to its largest record.
pub(crate) const BATCH_OVERHEAD_BYTES: usize = 512;

/// More bytes are hashed, parsed or encoded on the reader pool, so that the thread serves other clients meanwhile.
pub(crate) const INLINE_BYTES_MAX: usize = 256 * 1024;

/// The fetches of one GetRecords. Their least size doubles, so this many fill a response even if every estimate is too low.
pub(crate) const FETCHES_MAX: u32 = 10;

/// The batches of one fetch. The first has a kilobyte for each requested record, within this range.
pub(crate) const FETCH_BYTES: RangeInclusive<usize> = 64 * 1024..=2 * 1024 * 1024;

/// Records in one response, unless there is only one.
pub(crate) const RESPONSE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The history of a stream's shards: half of a topic's annotations.
pub(crate) const GENERATIONS_BYTES_MAX: usize = 32 * 1024;

/// A stream's tags, so that they leave space for that history. Fifty of the longest ASCII tags fit.
pub(crate) const TAGS_BYTES_MAX: usize = 20 * 1024;

/// A consumer's tags, so that one reader cannot use up [`ALL_TAGS_BYTES_MAX`].
pub(crate) const CONSUMER_TAGS_BYTES_MAX: usize = 2 * 1024;

/// The tags of a stream and its consumers: what the history and the consumers' names leave of a topic's annotations.
pub(crate) const ALL_TAGS_BYTES_MAX: usize = 28 * 1024;

/// The largest number in a response to DescribeLimits, by the API's model.
pub(crate) const DESCRIBED_LIMIT_MAX: u64 = 1_000_000;

/// The end offsets of this many shards fit in [`GENERATIONS_BYTES_MAX`].
pub(crate) const SHARDS_MAX: i64 = 2000;

/// How long a description waits for new shards before it reports `UPDATING`.
pub(crate) const DESCRIBE_WAIT: Duration = Duration::from_secs(2);
