//! The ordered pass. After keys have changed their encoding, the records of one key are in several partitions, so one member
//! applies all partitions in the order of their timestamps.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use caudal_client::administration::topics::OffsetSpec;
use caudal_client::config::CREDIT_BYTES_MIN;
use caudal_client::{Consumer, Record, Start};
use caudal_lake_decode::{KeyEncoding, KeyReader};

use super::commits::Pushed;
use super::{FETCH_BYTES, Member, RECORD_BYTES, record_bytes, share};
use crate::run::error::Error;
use crate::run::gaps::lost_records;
use crate::run::topic::{self, Offsets, Topic};

/// Reads one partition.
struct Cursor {
    partition: i32,
    unread: Range<i64>,
    consumer: Option<Consumer>,
    /// The next record, with the encoding of its key.
    head: Option<(Record, Option<Arc<KeyEncoding>>)>,
}

/// Consecutive records with the same encoding, whose partitions are therefore independent.
struct Run {
    keys: KeyReader,
    encoding: Option<u32>,
    records: BTreeMap<i32, Vec<Record>>,
    bytes: usize,
    is_stale: bool,
}

impl Cursor {
    fn new(partition: i32, unread: Range<i64>) -> Cursor {
        Cursor { partition, unread, consumer: None, head: None }
    }

    /// Within one millisecond, the encoding that is in use precedes any other.
    fn rank(&self, current: Option<u32>) -> Option<(i64, bool, Option<&[u8]>)> {
        let (record, encoding) = self.head.as_ref()?;
        let is_other = encoding.as_ref().is_some_and(|encoding| Some(encoding.id) != current);
        Some((record.timestamp_ms, is_other, encoding.as_ref().map(|encoding| &encoding.signature[..])))
    }
}

impl Member<'_> {
    /// Takes part in an ordered pass until it is complete, and then reads this member's partitions from the table's offsets.
    pub(super) async fn load_in_order(&mut self) -> Result<(), Error> {
        self.triage.clear_pending();
        let owned: Vec<i32> = self.positions.keys().copied().collect();
        tracing::info!(
            "keys may have a new encoding; reading all partitions in the order of their timestamps"
        );
        while !*self.job.stop.borrow() {
            self.try_pass().await?;
            self.writer.leave_pass();
            self.triage.clear_pending();
            if !self.writer.needs_pass() {
                break;
            }
        }
        self.positions.clear();
        for partition in owned {
            self.claim(partition).await;
        }
        self.commit_group_offsets();
        Ok(())
    }

    async fn try_pass(&mut self) -> Result<(), Error> {
        let keys = self.job.decoder.key_reader();
        let mut run = Run { keys, encoding: None, records: BTreeMap::new(), bytes: 0, is_stale: false };
        let mut cursors = self.open_cursors(&mut run).await?;
        if Topic::describe(self.job).await?.id != self.topic_id {
            return Err(Error::Replaced);
        }
        while !run.is_stale && !*self.job.stop.borrow() {
            let ranks =
                cursors.iter().enumerate().filter_map(|(at, cursor)| Some((cursor.rank(run.encoding)?, at)));
            let Some((_, at)) = ranks.min() else {
                self.push_run(&mut run).await?;
                self.writer.set_pass_offsets(None);
                break;
            };
            let (record, encoding) =
                cursors[at].head.take().expect("invariant: a cursor with a rank has a record");
            let encoding = encoding.map(|encoding| encoding.id).or(run.encoding);
            if encoding != run.encoding || run.bytes >= share(self.job, RECORD_BYTES) {
                self.push_run(&mut run).await?;
            }
            run.encoding = encoding;
            run.bytes += record_bytes(&record);
            run.records.entry(record.partition).or_default().push(record);
            self.advance(&mut cursors[at], &mut run).await?;
        }
        if !run.is_stale {
            let _ = self.commit_decoded().await?;
        }
        Ok(())
    }

    /// Begins at the oldest record that the table lacks. Newer ones that it has were applied too early, and are applied again.
    async fn open_cursors(&mut self, run: &mut Run) -> Result<Vec<Cursor>, Error> {
        let pass = self.writer.begin_pass().await?;
        let mut starts = self.writer.positions();
        let partitions: Vec<i32> = starts.keys().copied().collect();
        let ends = topic::ends(self.job, &partitions).await?;
        let mut cursors = Vec::new();
        for ((&partition, start), end) in starts.iter_mut().zip(ends.into_values()) {
            *start = pass.offsets.get(&partition).map_or(*start, |offset| *offset.min(start));
            self.triage.forget(partition);
            let mut cursor = Cursor::new(partition, *start..end);
            self.advance(&mut cursor, run).await?;
            cursors.push(cursor);
        }
        let oldest_ms = cursors.iter().filter_map(|cursor| Some(cursor.head.as_ref()?.0.timestamp_ms)).min();
        run.encoding = pass.last.filter(|(_, time_ms)| Some(*time_ms) < oldest_ms).map(|(id, _)| id);
        if let Some(oldest_ms) = oldest_ms.filter(|_| pass.offsets.is_empty()) {
            let (topic, time) = (&self.job.options.topic, OffsetSpec::TimestampMs(oldest_ms.max(0)));
            for (partition, listed) in self.job.client.admin().list_offsets(topic, &partitions, time).await? {
                if let Some(offset) = listed?.offset.filter(|offset| Some(offset) < starts.get(&partition))
                    && let Some(cursor) = cursors.iter_mut().find(|cursor| cursor.partition == partition)
                {
                    starts.insert(partition, offset);
                    *cursor = Cursor::new(partition, offset..cursor.unread.end);
                    self.advance(cursor, run).await?;
                }
            }
        }
        self.writer.set_pass_offsets(Some(starts));
        Ok(cursors)
    }

    /// Reads the cursor's next record, if it has one.
    async fn advance(&mut self, cursor: &mut Cursor, run: &mut Run) -> Result<(), Error> {
        let (job, partition) = (self.job, cursor.partition);
        while !cursor.unread.is_empty() {
            let Range { start, end } = cursor.unread;
            let consumer = if let Some(consumer) = &mut cursor.consumer {
                consumer
            } else {
                let bytes = (share(job, FETCH_BYTES) / self.partitions).max(CREDIT_BYTES_MIN);
                let mut consumer = job.client.consumer().buffer_bytes(bytes).build().await?;
                consumer.assign_until(&job.options.topic, partition, Start::Offset(start), end).await?;
                cursor.consumer.insert(consumer)
            };
            match consumer.next().await {
                Ok(Some(record)) => {
                    cursor.unread.start = record.offset + 1;
                    let encoding = run.keys.read(&record).await.map(|(key, _)| key.encoding);
                    cursor.head = Some((record, encoding));
                    break;
                }
                Ok(None) => break,
                Err(error) => {
                    let (_, next, gap) = lost_records(error, &Offsets::from([(partition, start)]))?;
                    self.push_run(run).await?;
                    if !run.is_stale && !self.writer.contains(partition, next - 1) {
                        self.accept(partition, next, gap)?;
                    }
                    *cursor = Cursor::new(partition, next..end);
                }
            }
        }
        Ok(())
    }

    async fn push_run(&mut self, run: &mut Run) -> Result<(), Error> {
        run.bytes = 0;
        while let Some((partition, records)) = run.records.pop_first() {
            let repeated = records.partition_point(|record| self.writer.contains(partition, record.offset));
            for records in [&records[..repeated], &records[repeated..]] {
                run.is_stale = run.is_stale || self.push(partition, records).await? != Pushed::All;
            }
        }
        Ok(())
    }
}
