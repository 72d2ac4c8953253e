//! Produces the dead letters of a queue to a topic that only this queue reads. The SDK and the broker's console share this logic.
//!
//! The progress is an annotation of the queue: unlike the offsets of a consumer group, that never expires. Headers mark a
//! redriven record. Applications copy headers to other records, so the mark counts only together with a digest of the record
//! and its place.
//!
//! Discarding a letter changes the progress in the same way, and produces nothing.

mod cluster;
mod letter;
mod limits;
mod originals;
mod progress;
mod run;

use aws_lc_rs::digest::{Context, SHA256};

pub use self::cluster::{Cluster, Fetched, Problem};
pub use self::letter::{LETTER_PREFIX, Retry, is_bookkeeping, is_letter_of, letter_header};
pub use self::progress::{PROGRESS_ANNOTATION, Progress};
pub use self::run::{Counts, Letters, Plan, discard, run};

/// Names the only queue that delivers the record.
pub const QUEUE_HEADER: &str = "__redrive.queue";

/// Has `TOPIC:PARTITION:OFFSET` of the job that was redriven. Further redrives keep it.
pub const SOURCE_HEADER: &str = "__redrive.source";

/// Has the record's [`digest`]. Release 0.3.0 did not write it.
pub const DIGEST_HEADER: &str = "__redrive.digest";

/// 16 hexadecimal digits, which are stored, so the function must never change. The timestamp is the producer's. The topic's
/// name is used because a restore changes its id.
pub fn digest<'a>(
    (topic, partition): (&str, i32),
    timestamp_ms: i64,
    [key, value]: [Option<&[u8]>; 2],
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
) -> String {
    let mut context = Context::new(&SHA256);
    context.update(&partition.to_be_bytes());
    context.update(&timestamp_ms.to_be_bytes());
    let mut add = |field: Option<&[u8]>| {
        context.update(&field.map_or(u64::MAX, |bytes| bytes.len() as u64).to_be_bytes());
        context.update(field.unwrap_or_default());
    };
    [Some(topic.as_bytes()), key, value].into_iter().for_each(&mut add);
    for (name, value) in headers.filter(|(name, _)| *name != DIGEST_HEADER.as_bytes()) {
        add(Some(name));
        add(value);
    }
    let prefix = context.finish().as_ref()[..8].iter().fold(0_u64, |all, byte| (all << 8) | u64::from(*byte));
    format!("{prefix:016x}")
}
