//! Finds offsets by time. Timestamps may be in any order. A search fails rather than skip an unreadable object.

use caudal_broker_base::ids::Offset;
use caudal_broker_log::{Head, StoredBatch};

use crate::{Error, Group, Header, Objects, block};

/// The offset and the timestamp of a record.
type Found = Option<(Offset, i64)>;

impl Objects<'_> {
    /// The first record from `log_start` on whose timestamp is `timestamp` or later. If lost records directly precede it, the
    /// result is the first of those, so that a consumer learns of the loss.
    pub fn offset_for_time(&self, head: &Head, log_start: Offset, timestamp: i64) -> Result<Found, Error> {
        self.first_since(&Group::of(head), log_start.max(head.log_start), timestamp)
    }

    /// The first of the records from `log_start` on with the largest timestamp.
    pub fn newest_record(&self, head: &Head, log_start: Offset) -> Result<Found, Error> {
        let newest = self.newest_timestamp(&Group::of(head), log_start.max(head.log_start))?;
        self.offset_for_time(head, log_start, newest)
    }

    fn first_since(&self, group: &Group, start: Offset, timestamp: i64) -> Result<Found, Error> {
        if group.link.end <= start.max(group.before.end) || group.link.max_timestamp < timestamp {
            return Ok(None);
        }
        let header = self.index(group)?;
        for part in group.parts(&header) {
            if let Some(found) = self.first_since(&part, start, timestamp)? {
                return Ok(Some(found));
            }
        }
        if header.first < header.own.end {
            self.check_readable(&header, start)?;
        }
        let numbers = header.block_at(start)..header.blocks.len();
        for number in numbers.filter(|number| header.blocks[*number].max_timestamp >= timestamp) {
            let batches = self.batches(&header, number, start)?;
            if let Some(found) = batches.iter().find_map(|batch| batch.first_since(timestamp, start)) {
                let lost = header.lost.iter().find(|lost| lost.last.plus(1) == found.0 && lost.last >= start);
                return Ok(Some(lost.map_or(found, |lost| (lost.first.max(start), timestamp))));
            }
        }
        Ok(None)
    }

    /// Only what spans the log start is opened: its largest timestamp may belong to a deleted record.
    fn newest_timestamp(&self, group: &Group, start: Offset) -> Result<i64, Error> {
        if group.link.end <= start {
            return Ok(i64::MIN);
        }
        // An object that begins exactly at the log start may have a first batch that begins before it.
        if group.before.end > start || start == Offset(0) {
            return Ok(group.link.max_timestamp);
        }
        let (header, mut newest) = (self.index(group)?, i64::MIN);
        self.check_readable(&header, start)?;
        for part in group.parts(&header) {
            newest = newest.max(self.newest_timestamp(&part, start)?);
        }
        for (number, block) in header.blocks.iter().enumerate().skip(header.block_at(start)) {
            newest = match block.first >= start.0 {
                true => newest.max(block.max_timestamp),
                false => self
                    .batches(&header, number, start)?
                    .iter()
                    .filter_map(|batch| batch.newest_from(start))
                    .fold(newest, i64::max),
            };
        }
        Ok(newest)
    }

    /// The batches of one block that end after `start`.
    fn batches(&self, header: &Header, number: usize, start: Offset) -> Result<Vec<StoredBatch>, Error> {
        let chunk = self.download(header, number..number + 1)?;
        let payload = self.payload(header, &chunk, number, start.max(Offset(header.blocks[number].first)))?;
        Ok(block::batches(payload).map(|(batch, _)| batch).filter(|batch| batch.next() > start).collect())
    }
}
