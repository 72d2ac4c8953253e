//! Compares dead letters with the records that they name.
//!
//! Any client that may write to a dead letter topic can give its records the headers of a dead letter. Without the comparison,
//! a redrive would write them to the source topic for that client.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::limits::CACHED_ORIGINALS_MAX;
use super::{Cluster, is_bookkeeping};
use crate::batch::{self, INFLATE_BYTES_MAX, Record};

/// The topic, partition and offset that a letter names.
pub(super) type Origin = (String, i32, i64);

/// The records of a queue's topics.
#[derive(Debug, Default)]
pub(super) struct Originals {
    /// From the batch that was read last: neighbouring letters often come from the same one.
    cached: BTreeMap<Origin, Record>,
}

impl Originals {
    /// Whether there is a committed record at `origin` with the letter's key, value and headers.
    pub(super) async fn has<C: Cluster>(
        &mut self,
        cluster: &C,
        origin: &Origin,
        letter: &Record,
    ) -> Result<bool, C::Error> {
        let (topic, partition, offset) = origin;
        if !self.cached.contains_key(origin) {
            self.cached.clear();
            if let Some(bytes) = cluster.fetch(topic, *partition, *offset, 1).await?.batches.first() {
                // The letter of a malformed batch has no original.
                let records =
                    batch::records(bytes, INFLATE_BYTES_MAX).into_iter().flatten().map_while(Result::ok);
                for record in records.filter(|record| record.offset >= *offset).take(CACHED_ORIGINALS_MAX) {
                    self.cached.insert((topic.clone(), *partition, record.offset), record);
                }
            }
        }
        Ok(self.cached.get(origin).is_some_and(|original| {
            (&original.key, &original.value) == (&letter.key, &letter.value)
                && headers(original).eq(headers(letter))
        }))
    }
}

/// The application's headers, with their names as the broker writes them into a dead letter.
fn headers(record: &Record) -> impl Iterator<Item = (String, Option<Bytes>)> {
    let kept = record.headers.iter().filter(|(name, _)| !is_bookkeeping(name));
    kept.map(|(name, value)| (String::from_utf8_lossy(&name).into_owned(), value))
}
