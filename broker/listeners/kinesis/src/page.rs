//! Encodes the records of stored batches for one response.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};
use caudal_broker_api::errors::Refusal;
use caudal_proto::batch::{self, Record, Records};

use crate::error::Result;
use crate::limits::RESPONSE_BYTES_MAX;
use crate::position::Position;
use crate::sequence::Numbering;
use crate::wire::{Encoding, ITEM, Writer};

/// The records of a batch, or why they cannot be read.
type Batch = Result<Records, batch::Error>;

pub(crate) struct Page {
    pub(crate) out: Writer,
    pub(crate) next: Position,
    pub(crate) numbering: Numbering,
    pub(crate) records: usize,
    limit: usize,
    /// The timestamp of the first record that did not fit.
    pub(crate) unread_ms: Option<i64>,
    /// Whether it reaches the end of a closed shard.
    pub(crate) is_last: bool,
}

impl Page {
    /// Begins the list of records.
    pub(crate) fn new(encoding: Encoding, next: Position, numbering: Numbering, limit: usize) -> Page {
        let mut out = Writer::new(encoding);
        out.list("Records");
        Page { out, next, numbering, records: 0, limit, unread_ms: None, is_last: false }
    }

    /// Estimates how many more bytes of batches fit, if its records came from `fetched` bytes. `None` if it is full or empty.
    pub(crate) fn missing_bytes(&self, fetched: usize) -> Option<usize> {
        let by_count = (fetched * (self.limit - self.records)).checked_div(self.records)?;
        let by_size = fetched * RESPONSE_BYTES_MAX.saturating_sub(self.out.bytes()) / self.out.bytes();
        let is_full =
            self.unread_ms.is_some() || self.records == self.limit || self.out.bytes() >= RESPONSE_BYTES_MAX;
        (!is_full).then_some(by_count.min(by_size))
    }

    /// How many more records it reads: those that fit, and the first unread one.
    pub(crate) fn wanted_records(&self) -> usize {
        self.limit - self.records + 1
    }

    /// Adds the records before the offset `end`. An unreadable batch is an error only once the reader has reached it.
    pub(crate) fn filled(mut self, batches: impl Iterator<Item = Batch>, end: i64) -> Result<Page> {
        let from = self.next.offset;
        match self.fill(batches, end) {
            Err(error) if self.next.offset == from && self.records == 0 => Err(Refusal::from(error).into()),
            _ => Ok(self),
        }
    }

    fn fill(&mut self, batches: impl Iterator<Item = Batch>, end: i64) -> Result<(), batch::Error> {
        let mut inflated = 0;
        for batch in batches {
            let records = batch?;
            let after = records.header().last_offset() + 1;
            inflated += records.bytes();
            for record in records {
                let record = record?;
                if (self.next.offset..end).contains(&record.offset) && !self.push(&record) {
                    self.unread_ms = Some(record.timestamp);
                    return Ok(());
                }
            }
            // Compaction may have removed the batch's last records.
            self.next.offset = self.next.offset.max(after);
            if after >= end || inflated >= RESPONSE_BYTES_MAX {
                break;
            }
        }
        Ok(())
    }

    fn push(&mut self, record: &Record) -> bool {
        let (key, data) =
            (record.key.as_deref().unwrap_or_default(), record.value.as_deref().unwrap_or_default());
        let is_full =
            self.records >= self.limit || self.out.bytes() + key.len() + data.len() > RESPONSE_BYTES_MAX;
        if is_full && self.records > 0 {
            return false;
        }
        let key: Cow<'_, str> = match str::from_utf8(key) {
            Ok("") => record.offset.to_string().into(),
            Ok(key) => key.into(),
            Err(_) => BASE64_STANDARD.encode(key).into(),
        };
        (self.records, self.next.offset) = (self.records + 1, record.offset + 1);
        self.numbering.write(self.out.object(ITEM), "SequenceNumber", self.next.offset);
        self.out.time("ApproximateArrivalTimestamp", record.timestamp);
        self.out.binary("Data", data).text("PartitionKey", &key).end();
        true
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use caudal_broker_api::topics::TopicId;

    use super::*;

    #[test]
    fn a_page_advances_over_removed_records_but_not_over_damage() {
        let page = |offset| {
            Page::new(
                Encoding::Json,
                Position { topic: TopicId::GROUPS, shard: 0, offset, epoch: None },
                Numbering::new(None, 0),
                9,
            )
        };
        let batches = [batch::gap(0..7, 1), Bytes::from_static(b"damaged"), batch::gap(8..9, 1)];
        let read = |first: usize| batches[first..].iter().map(|batch| batch::records(batch, 0));
        assert_eq!(page(3).filled(read(0), 99).unwrap().next.offset, 7);
        assert!(page(7).filled(read(1), 99).is_err());
    }
}
