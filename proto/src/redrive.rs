//! The headers of a dead letter that was produced to its source again.
//!
//! Applications copy headers to other records, so the mark counts only together with a digest of the record and its place.

use aws_lc_rs::digest::{Context, SHA256};

/// Names the only queue that delivers the record.
pub const QUEUE_HEADER: &str = "__redrive.queue";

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
