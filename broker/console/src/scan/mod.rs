//! Reads and searches the records of a topic, from any leader, within a budget of bytes and time.
//!
//! # Invariants
//! * Following the cursors of successive scans returns every matching record once, in offset order within each partition.
//! * The result says for each partition which offsets were scanned, and which were not.

mod cursor;
pub(crate) mod decode;
pub(crate) mod export;
pub(crate) mod filter;
pub(crate) mod history;
mod lane;
mod merge;
mod pattern;
mod source;
mod turns;

use std::fmt::Display;
use std::ops::Range;

use bytes::Bytes;
use caudal_proto::batch::Record;
use caudal_proto::v1;
use caudal_proto::v1::list_offsets_item::At;
use http::StatusCode;

pub(crate) use self::cursor::Cursor;
use self::decode::Decoded;
use self::filter::Filter;
use self::source::Source;
pub(crate) use self::turns::Turns;
use crate::call::Call;
use crate::limits::{PARTITIONS_PER_SCAN, READ_PATIENCE, SCAN_BYTES};
use crate::reply::Failure;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Newest,
    Oldest,
    Offset(i64),
    Time(i64),
    /// The newest records after the cursor.
    Tail,
}

#[derive(Debug, Clone)]
pub(crate) struct Query {
    pub origin: Origin,
    /// Where an earlier scan ended.
    pub cursor: Option<Cursor>,
    /// The number of records on the pages before the cursor.
    pub earlier: u64,
    /// `None` means all. Only the first [`PARTITIONS_PER_SCAN`] are read.
    pub partitions: Option<Range<i32>>,
    pub filter: Option<Filter>,
    pub uncommitted: bool,
    pub limit: usize,
}

pub(crate) struct Found {
    /// Each with its partition.
    pub records: Vec<(i32, Record)>,
    /// The key and the value of each record.
    pub decoded: Vec<[Decoded; 2]>,
    /// The keys and values that were searched as bytes, because they could not be decoded.
    pub unsearched: u64,
    pub partitions: Vec<Coverage>,
    pub topic_id: Bytes,
    pub bytes: usize,
    pub elapsed_ms: u64,
    /// The budget ran out before the page was full.
    pub stopped: bool,
}

/// What a scan did in one partition.
pub(crate) struct Coverage {
    pub partition: i32,
    pub scanned: Range<i64>,
    /// How many offsets are left in the direction of the scan.
    pub remaining: i64,
    /// How many offsets an open transaction hides.
    pub hidden: i64,
    pub error: Option<String>,
    /// Where the next page begins, and where the next poll of a live tail does.
    next: Option<i64>,
    tail: Option<i64>,
}

impl Found {
    pub(crate) fn remaining(&self) -> i64 {
        self.partitions.iter().map(|one| one.remaining).sum()
    }

    /// How many offsets open transactions hide.
    pub(crate) fn hidden(&self) -> i64 {
        self.partitions.iter().map(|one| one.hidden).sum()
    }

    /// The number of partitions that could not be read.
    pub(crate) fn failed(&self) -> usize {
        self.partitions.iter().filter(|one| one.error.is_some()).count()
    }

    /// Whether another page may have records. The offsets of a partition without a leader are unknown, and not in `remaining`.
    pub(crate) fn has_more(&self) -> bool {
        self.remaining() > 0 || self.failed() > 0
    }

    pub(crate) fn next_page(&self) -> Cursor {
        self.cursor(|one| one.next)
    }

    pub(crate) fn next_poll(&self) -> Cursor {
        self.cursor(|one| one.tail)
    }

    fn cursor(&self, offset: impl Fn(&Coverage) -> Option<i64>) -> Cursor {
        Cursor { topic_id: self.topic_id.clone(), offsets: self.partitions.iter().map(offset).collect() }
    }
}

impl Query {
    pub(crate) fn new(origin: Origin, limit: usize) -> Query {
        Query { origin, cursor: None, earlier: 0, partitions: None, filter: None, uncommitted: false, limit }
    }

    pub(crate) fn is_backwards(&self) -> bool {
        matches!(self.origin, Origin::Newest | Origin::Tail)
    }

    pub(crate) async fn run(&self, call: &Call, name: &str) -> Result<Found, Failure> {
        let mut source = Source::open(call, name, self.cursor.as_ref().map(|cursor| &cursor.topic_id))?;
        let Range { start, end } = self.selected(&source)?;
        let partitions = start..end.min(start + PARTITIONS_PER_SCAN);
        let logs = self.logs(&source, partitions.clone()).await?;
        let ranges =
            partitions.zip(logs.iter().enumerate()).map(|(number, (at, log))| (number, self.range(at, log)));

        source.load_schemas().await;
        let scan = source.read(self, ranges.collect(), SCAN_BYTES).await?;
        let elapsed_ms = scan.elapsed_ms;
        let (merge, decoded) = source.decode(scan).await?;

        let coverage =
            merge.lanes.iter().zip(logs).enumerate().map(|(at, (lane, log))| self.coverage(at, lane, log));
        Ok(Found {
            partitions: coverage.collect(),
            stopped: merge.records.len() < self.limit && merge.lanes.iter().any(lane::Lane::needs_fetch),
            bytes: merge.budget.bytes,
            records: merge.records,
            decoded,
            unsearched: source.decoder.as_ref().map_or(0, |decoder| decoder.unsearched()),
            topic_id: source.topic_id(),
            elapsed_ms,
        })
    }

    /// The query's partitions that exist.
    fn selected(&self, source: &Source) -> Result<Range<i32>, Failure> {
        let count = source.topic.partition_count();
        let Range { start, end } = self.partitions.clone().unwrap_or(0..count);
        if start >= count {
            let name = &source.topic.name;
            let message =
                format!("topic {name} has no partition {start}: its partitions are 0 to {}", count - 1);
            return Err(Failure::new(StatusCode::NOT_FOUND, message));
        }
        Ok(start..end.min(count))
    }

    /// The start and the end of each partition, and the offset of the query's time.
    async fn logs(
        &self,
        source: &Source,
        partitions: Range<i32>,
    ) -> Result<Vec<v1::ListOffsetsResult>, Failure> {
        let at = match self.origin {
            Origin::Time(ms) => At::TimestampMs(ms),
            _ => At::Anchor(v1::OffsetAnchor::End.into()),
        };
        let items = partitions.map(|partition| v1::ListOffsetsItem {
            topic: Some(source.reference()),
            partition: Some(partition),
            at: Some(at),
        });
        let request = v1::ListOffsetsRequest { items: items.collect() };
        Ok(source.context.relay_list_offsets(request, READ_PATIENCE).await?.results)
    }

    fn position(&self, at: usize) -> Option<i64> {
        // A partition that is newer than the cursor has no position yet, and begins at its start.
        self.cursor.as_ref().and_then(|cursor| cursor.offsets.get(at).copied().unwrap_or(Some(0)))
    }

    /// The offsets to scan in the query's partition number `at`.
    fn range(&self, at: usize, log: &v1::ListOffsetsResult) -> Range<i64> {
        if log.error.is_some() {
            return 0..0;
        }
        let end = log.last_stable_offset.filter(|_| !self.uncommitted).unwrap_or(log.high_watermark);
        let end = end.max(log.log_start);
        let origin = match self.origin {
            Origin::Oldest => 0,
            Origin::Offset(offset) => offset,
            Origin::Time(_) if log.offset >= 0 => log.offset,
            Origin::Time(_) | Origin::Newest | Origin::Tail => end,
        };
        let position = self.position(at).unwrap_or(origin).clamp(log.log_start, end);
        if self.origin == Origin::Newest { log.log_start..position } else { position..end }
    }

    fn coverage(&self, at: usize, lane: &lane::Lane, log: v1::ListOffsetsResult) -> Coverage {
        let (range, remaining, before) = (&lane.range, lane.remaining(), self.position(at));
        let (scanned, next) = match self.is_backwards() {
            true => (remaining.end..range.end, remaining.end),
            false => (range.start..remaining.start, remaining.start),
        };
        let is_known = log.error.is_none();
        let error = log.error.map(|error| error.message).or_else(|| lane.error.clone());
        let tail = match self.origin {
            // The next poll tries again, so nothing is skipped.
            Origin::Tail if error.is_some() && scanned.is_empty() => before,
            // A new leader may report a lower end for a moment.
            Origin::Tail => before.max(Some(range.end)),
            _ => is_known.then_some(range.end),
        };
        let stable = log.last_stable_offset.filter(|_| !self.uncommitted);
        Coverage {
            partition: lane.partition,
            remaining: remaining.end - remaining.start,
            hidden: stable.map_or(0, |stable| log.high_watermark - stable),
            next: if is_known { Some(next) } else { before },
            scanned,
            tail,
            error,
        }
    }
}

fn failed(error: impl Display) -> Failure {
    Failure::new(StatusCode::INTERNAL_SERVER_ERROR, format!("the scan failed: {error}"))
}

#[cfg(test)]
mod tests {
    use super::merge::Plan;
    use super::*;

    fn log() -> v1::ListOffsetsResult {
        v1::ListOffsetsResult {
            offset: -1,
            log_start: 10,
            last_stable_offset: Some(80),
            high_watermark: 90,
            ..Default::default()
        }
    }

    fn query(origin: Origin, offsets: &[Option<i64>]) -> Query {
        let cursor = Cursor { topic_id: Bytes::new(), offsets: offsets.to_vec() };
        Query { cursor: Some(cursor), ..Query::new(origin, 50) }
    }

    #[test]
    fn a_scan_stays_between_the_log_start_and_the_last_stable_offset() {
        let range = |origin, position| query(origin, &[position]).range(0, &log());
        assert_eq!([range(Origin::Newest, None), range(Origin::Newest, Some(30))], [10..80, 10..30]);
        assert_eq!([range(Origin::Oldest, None), range(Origin::Oldest, Some(-5))], [10..80, 10..80]);
        assert_eq!([range(Origin::Offset(85), None), range(Origin::Time(5), None)], [80..80, 80..80]);
        assert_eq!([range(Origin::Tail, None), range(Origin::Tail, Some(70))], [80..80, 70..80]);
        assert_eq!(query(Origin::Tail, &[]).range(0, &log()), 10..80, "a new partition");
        assert_eq!(Query { uncommitted: true, ..query(Origin::Oldest, &[None]) }.range(0, &log()), 10..90);
    }

    #[test]
    fn an_unavailable_or_lagging_leader_does_not_move_a_cursor() {
        let cursors = |origin, position, log: v1::ListOffsetsResult| {
            let (query, plan) =
                (query(origin, &[position]), Plan { backwards: true, filter: None, limit: 1 });
            let coverage = query.coverage(0, &lane::Lane::new(0, query.range(0, &log), &plan, 1), log);
            if origin == Origin::Tail { coverage.tail } else { coverage.next }
        };
        let failed = || v1::ListOffsetsResult { error: Some(Default::default()), ..Default::default() };
        assert_eq!(cursors(Origin::Newest, Some(30), failed()), Some(30));
        assert_eq!(cursors(Origin::Oldest, None, failed()), None);
        assert_eq!(cursors(Origin::Tail, Some(30), failed()), Some(30));
        assert_eq!(cursors(Origin::Tail, Some(85), log()), Some(85));
    }
}
