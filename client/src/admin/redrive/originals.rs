//! Compares dead letters with the records that they name.
//!
//! Any client that may write to a dead letter topic can give its records the headers of a dead letter. Without the comparison,
//! a redrive would write them to the source topic for that client.

use std::collections::BTreeMap;

use bytes::Bytes;
use caudal_proto::batch::{self, INFLATE_BYTES_MAX};

use super::is_bookkeeping;
use crate::admin::TopicExport;
use crate::error::Error;

/// The records of one source topic.
pub(super) struct Originals {
    topic: TopicExport,
    /// The batch that was read last, by partition and offset: neighbouring letters often come from the same one.
    cached: BTreeMap<(i32, i64), batch::Record>,
}

impl Originals {
    pub(super) fn new(topic: TopicExport) -> Originals {
        Originals { topic, cached: BTreeMap::new() }
    }

    /// Whether the topic has a committed record here with the letter's key, value and headers.
    pub(super) async fn has(
        &mut self,
        partition: i32,
        offset: i64,
        letter: &batch::Record,
    ) -> Result<bool, Error> {
        if !self.cached.contains_key(&(partition, offset)) {
            self.cached.clear();
            if let Some(bytes) = self.topic.read(partition, offset, 1).await?.batches.first() {
                // The letter of a malformed batch has no original.
                for record in
                    batch::records(bytes, INFLATE_BYTES_MAX).into_iter().flatten().map_while(Result::ok)
                {
                    self.cached.insert((partition, record.offset), record);
                }
            }
        }
        Ok(self.cached.get(&(partition, offset)).is_some_and(|original| {
            (&original.key, &original.value) == (&letter.key, &letter.value)
                && headers(original) == headers(letter)
        }))
    }
}

/// The application's headers, with their names as the broker writes them into a dead letter.
fn headers(record: &batch::Record) -> Vec<(String, Option<Bytes>)> {
    let all = record.headers.iter().map(|(name, value)| (String::from_utf8_lossy(&name).into_owned(), value));
    all.filter(|(name, _)| !is_bookkeeping(name)).collect()
}
