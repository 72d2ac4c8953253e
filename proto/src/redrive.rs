//! The headers of a dead letter that was produced to its source again, and the progress of doing so.
//!
//! Applications copy headers to other records, so the mark counts only together with a digest of the record and its place.

use std::collections::BTreeMap;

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

/// The annotation of a queue that stores its [`Progress`]. Its value is the id of the dead letter topic, followed by
/// ` PARTITION:OFFSET` for each partition that was read, and by ` uPARTITION:OFFSET` for its first unverified letter.
pub const PROGRESS_ANNOTATION: &str = "caudal.redrive";

/// How far a queue's dead letters have been redriven.
#[derive(Debug, PartialEq, Eq)]
pub struct Progress {
    /// The id of the dead letter topic, as a UUID with hyphens.
    topic_id: String,
    /// The next offset to read in each partition.
    pub offsets: BTreeMap<i32, i64>,
    /// From these offsets on, unverified letters have been skipped.
    pub unverified: BTreeMap<i32, i64>,
}

impl Progress {
    /// Ignores the offsets of another topic, and anything invalid: that repeats records, but skips none.
    pub fn parse(topic_id: String, text: &str) -> Progress {
        let entry = |word: &str| {
            let (partition, offset) = word.split_once(':')?;
            Some((partition.parse().ok()?, offset.parse().ok().filter(|offset| *offset >= 0)?))
        };
        let entries = text.strip_prefix(&topic_id).unwrap_or_default();
        let unverified = entries.split(' ').filter_map(|word| entry(word.strip_prefix('u')?)).collect();
        Progress { topic_id, offsets: entries.split(' ').filter_map(entry).collect(), unverified }
    }

    /// The value of the annotation.
    pub fn text(&self) -> String {
        let entries = self.offsets.iter().map(|(partition, offset)| format!(" {partition}:{offset}"));
        let unverified = self.unverified.iter().map(|(partition, offset)| format!(" u{partition}:{offset}"));
        std::iter::once(self.topic_id.clone()).chain(entries).chain(unverified).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn progress_is_read_back_only_for_the_same_topic(
            offsets in prop::collection::btree_map(0..10_000, 0..i64::MAX, 0..8),
            unverified in prop::collection::btree_map(0..10_000, 0..i64::MAX, 0..3),
            noise in "[^0-9]{0,20}",
        ) {
            let progress = Progress { topic_id: "0-1".to_owned(), offsets, unverified };
            let text = format!("{} {noise} 0:-1", progress.text());
            prop_assert!(Progress::parse("0-2".to_owned(), &text).offsets.is_empty());
            prop_assert_eq!(Progress::parse("0-1".to_owned(), &text), progress);
        }
    }
}
