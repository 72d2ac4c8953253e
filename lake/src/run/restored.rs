//! Decides whether a topic continues a table that was loaded from another one.
//!
//! A restored topic and a standby's copy have new ids, and keep nothing about their source. But each partition is a prefix of
//! the original, followed by new records. So it continues the table if it has the table's last record.

use std::collections::{BTreeMap, HashSet};

use caudal_lake_table::{Fingerprint, Writer};

use super::Job;
use super::error::Error;
use super::ranges::{Effect, KeyHash, Ranges, Reader, key_hash};
use super::topic::{Offsets, Topic};

/// The rows that are compared at a time, in all partitions together.
const WINDOW_ROWS: usize = 1 << 20;

/// The newest rows of a partition by offset and time, each with its key and whether it is in the error table.
type Window = BTreeMap<(i64, i64), (KeyHash, bool)>;

/// How a partition of the topic relates to the table.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Comparison {
    /// The offset of the last record that both have.
    pub(super) common: Option<i64>,
    /// Whether the table has applied records that the partition lacks, and neither retention nor compaction explains that.
    pub(super) is_ahead: bool,
}

/// Whether other records have taken the offsets of the table's last ones, as they do after the restore of a data directory.
pub(super) async fn is_overwritten(job: &Job, writer: &Writer, logs: &Ranges) -> Result<bool, Error> {
    let last = writer.last_records()?;
    match look_up(job, logs, &last).await {
        Ok(found) => Ok(found.iter().any(|(partition, found)| last[partition] != *found)),
        // Retention or damage behind the table's offsets does not concern it.
        Err(error) if !error.is_retriable() => Ok(false),
        Err(error) => Err(error),
    }
}

/// The records that are now at the offsets of these.
async fn look_up(
    job: &Job,
    logs: &Ranges,
    records: &BTreeMap<i32, Fingerprint>,
) -> Result<BTreeMap<i32, Fingerprint>, Error> {
    let ranges =
        records.values().map(|record| (record.partition, record.offset..record.offset + 1)).collect();
    let (mut reader, mut found) = (Reader::open(job, logs, ranges).await?, BTreeMap::new());
    while let Some(record) = reader.next().await? {
        found.insert(record.partition, Fingerprint::of(&record));
    }
    Ok(found)
}

/// Compares every partition of the table with the topic.
pub(super) async fn compare(
    job: &Job,
    writer: &Writer,
    topic: &Topic,
    logs: &Ranges,
) -> Result<BTreeMap<i32, Comparison>, Error> {
    let last = writer.last_records()?;
    let found = look_up(job, logs, &last).await?;
    let rows = Rows { job, writer, logs, is_compacted: topic.is_compacted };
    let (mut results, mut below) = (BTreeMap::<i32, Comparison>::new(), Offsets::new());
    for (&partition, &offset) in &writer.progress().offsets {
        let result = results.entry(partition).or_default();
        let mut needs_rows = offset > rows.start(partition);
        match (last.get(&partition), found.get(&partition)) {
            (Some(last), Some(found)) if last == found => {
                result.common = Some(last.offset);
                needs_rows = rows.may_lack_tombstones();
            }
            // If different records have the same time, then equal times prove nothing about the rows.
            (Some(last), Some(found)) => {
                (result.is_ahead, needs_rows) = (true, last.time_ms != found.time_ms)
            }
            (Some(last), None) => {
                result.is_ahead = last.offset >= rows.start(partition) && !topic.is_compacted
            }
            (None, _) => {}
        }
        below.extend(needs_rows.then_some((partition, offset)));
    }
    while !below.is_empty() {
        let rows_max = WINDOW_ROWS.div_ceil(below.len());
        for (partition, window) in rows.windows(&below, rows_max).await? {
            let first = window.keys().next().filter(|_| window.len() == rows_max).map(|(offset, _)| *offset);
            let end = below.remove(&partition).unwrap_or_default();
            let part = rows.compare(partition, first.unwrap_or(0)..end, window).await?;
            let result = results.entry(partition).or_default();
            result.common = result.common.max(part.common);
            result.is_ahead |= part.is_ahead;
            if result.common.is_none() || rows.may_lack_tombstones() {
                below.extend(first.map(|first| (partition, first)));
            }
        }
    }
    Ok(results)
}

/// Compares rows with records, by their offsets and timestamps.
struct Rows<'a> {
    job: &'a Job,
    writer: &'a Writer,
    logs: &'a Ranges,
    is_compacted: bool,
}

impl Rows<'_> {
    fn start(&self, partition: i32) -> i64 {
        self.logs.get(&partition).map_or(0, |log| log.start)
    }

    /// A copy does not tell whether compaction has removed tombstones that the table needs, so all rows must be compared.
    fn may_lack_tombstones(&self) -> bool {
        self.is_compacted && self.writer.is_keyed()
    }

    async fn windows(&self, below: &Offsets, rows_max: usize) -> Result<BTreeMap<i32, Window>, Error> {
        let mut windows: BTreeMap<_, _> = below.keys().map(|&partition| (partition, Window::new())).collect();
        let scan = self.writer.origins(|row| {
            if let Some(window) = windows.get_mut(&row.partition)
                && (self.start(row.partition)..below[&row.partition]).contains(&row.offset)
            {
                window.insert((row.offset, row.time_ms), (key_hash(row.key), row.is_error));
                if window.len() > rows_max {
                    window.pop_first();
                }
            }
        });
        scan.await?;
        Ok(windows)
    }

    async fn compare(
        &self,
        partition: i32,
        offsets: std::ops::Range<i64>,
        mut rows: Window,
    ) -> Result<Comparison, Error> {
        let mut result = Comparison::default();
        // The keys whose state in the table differs from that in the topic.
        let mut differing = HashSet::new();
        // Once keys have moved, a record in another partition may have replaced a row.
        let has_all_changes = self.writer.is_keyed() && !self.writer.keys_have_moved();
        let mut reader = Reader::open(self.job, self.logs, [(partition, offsets.clone())].into()).await?;
        while let Some(record) = reader.next().await? {
            let Fingerprint { offset, time_ms, .. } = Fingerprint::of(&record);
            let is_common = rows.remove(&(offset, time_ms)).is_some();
            if is_common {
                result = Comparison { common: Some(offset), is_ahead: false };
            } else if rows.range((offset, i64::MIN)..=(offset, i64::MAX)).next().is_some() {
                result.is_ahead = true;
            }
            if has_all_changes {
                let effect = Effect::of(self.job, &record).await;
                differing.remove(&effect.key);
                differing.extend((effect.writes_row && !is_common).then_some(effect.key));
            }
        }
        for ((offset, _), (key, is_error)) in rows {
            if Some(offset) > result.common || (self.may_lack_tombstones() && !is_error) {
                differing.insert(key);
            }
        }
        if self.is_compacted && !result.is_ahead && !differing.is_empty() {
            // Compaction removes a record only for a later one with its key.
            let later = [(partition, offsets.end..i64::MAX)].into();
            let mut reader = Reader::open(self.job, self.logs, later).await?;
            while !differing.is_empty()
                && let Some(record) = reader.next().await?
            {
                for key in Effect::of(self.job, &record).await.keys {
                    differing.remove(&key);
                }
            }
        }
        result.is_ahead |= !differing.is_empty();
        Ok(result)
    }
}
