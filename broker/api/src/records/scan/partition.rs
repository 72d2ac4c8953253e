//! Scans the committed records of one partition, forwards or backwards.
//!
//! A log can only be read forwards. A backward scan reads *windows* of offsets, each of which ends where the previous one began.
//! Where the partition's key index covers the offsets, it replaces the reads.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::Offset;
use caudal_broker_keys::{Order, Query, Step, Subject};
use caudal_broker_log::{ReadBatches, ReadLimit, Reader, Visibility};
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_broker_state::TopicConfig;
use caudal_proto::batch::Header;
use caudal_proto::v1::{self, ScanMode, StoredRecord};

use super::matches::Matches;
use super::{Budget, too_many_bytes};
use crate::RequestContext;
use crate::errors::Refusal;
use crate::limits::{GET_SCAN_MS, SCAN_READ_BYTES, SCAN_WINDOW_BYTES_MAX, SCAN_WINDOW_OFFSETS};
use crate::records::reading::{self, Failure};
use crate::records::{list_offsets, plain};

type Keys = Arc<BTreeSet<Bytes>>;

/// The last record of each key.
pub(crate) type Latest = BTreeMap<Bytes, StoredRecord>;

/// Records, and the offset at which the next scan continues.
type Page = (Vec<StoredRecord>, Option<i64>);

/// A scan of the records that a partition had when it began.
pub(super) struct PartitionScan<'a> {
    context: &'a RequestContext,
    view: &'a PartitionView,
    reader: Arc<Reader>,
    budget: &'a mut Budget,
    /// What the keys of the scan are compared with.
    subject: Subject,
    log_start: i64,
    last_stable: i64,
    high_watermark: i64,
    /// The number of offsets in the next window.
    window_offsets: i64,
    /// By producer id, the first offset of each transaction that is treated as open even if it ends during the scan.
    open_transactions: BTreeMap<i64, i64>,
}

impl<'a> PartitionScan<'a> {
    pub(super) fn begin(
        context: &'a RequestContext,
        view: &'a PartitionView,
        budget: &'a mut Budget,
    ) -> Result<PartitionScan<'a>, Refusal> {
        context.on_topic(&view.topic)?;
        list_offsets::check_ready(context, view)?;
        reading::check_opened(view, &view.state())?;
        Ok(PartitionScan {
            context,
            view,
            reader: view.reader().ok_or(Refusal::LeaderNotReady)?,
            budget,
            subject: Subject::Keys,
            log_start: view.log_start().0,
            last_stable: view.last_stable().0,
            high_watermark: view.high_watermark().0,
            window_offsets: SCAN_WINDOW_OFFSETS,
            open_transactions: BTreeMap::new(),
        })
    }

    pub(super) fn into_result(
        self,
        mut records: Vec<StoredRecord>,
        next_offset: Option<i64>,
    ) -> v1::ScanResult {
        records.iter_mut().for_each(|record| record.partition = self.view.id.partition);
        let topic = self.context.views.topic_by_id(self.view.id.topic);
        let is_placing = |config: &TopicConfig| config.has_key_index && !config.importing;
        let placed_by =
            self.view.with_config(|config| is_placing(config).then_some(config.partitioner.name()));
        v1::ScanResult {
            records,
            next_offset,
            log_start: self.log_start,
            last_stable_offset: self.last_stable,
            tombstones_to: self.reader.tombstones_to().0,
            partition_count: topic.map_or(0, |topic| topic.partition_count()),
            placed_by: placed_by.unwrap_or_default().to_owned(),
            ..Default::default()
        }
    }

    /// Makes it a scan for the tokens of ids, within their window.
    pub(super) fn of_ids(self) -> Result<PartitionScan<'a>, Refusal> {
        let index = self.view.index(Subject::Ids).ok_or(Refusal::LeaderNotReady)?;
        let log_start = self.log_start.max(index.first_offset(&self.reader).0);
        Ok(PartitionScan { subject: Subject::Ids, log_start, ..self })
    }

    pub(super) fn high_watermark(&self) -> Offset {
        Offset(self.high_watermark)
    }

    /// Whether any of the keys has a record in a transaction that [`PartitionScan::latest`] has found open.
    pub(super) async fn has_open_record(&mut self, keys: &Keys) -> Result<bool, Refusal> {
        let Some(mut from) = self.open_transactions.values().min().copied() else { return Ok(false) };
        while from < self.high_watermark {
            self.check_budget()?;
            let mut read = self.read_log(from..self.high_watermark, Visibility::ALL).await?;
            let is_open = |header: Header| self.was_open(&header) && !header.is_control();
            read.batches.retain(|batch| Header::parse(batch).is_ok_and(is_open));

            let matches = Matches::new(
                (ScanMode::Latest, Subject::Keys),
                keys,
                from..self.high_watermark,
                from,
                usize::MAX,
            );
            let (matches, next) = self.search_all(matches, read).await?;
            if matches.bytes > 0 {
                return Ok(true);
            }
            from = Some(next).filter(|next| *next > from).ok_or(Refusal::LeaderNotReady)?;
        }
        Ok(false)
    }

    pub(super) fn has_unfinished_transaction(&self) -> bool {
        self.last_stable < self.high_watermark
    }

    /// The last record of each key that has one, including tombstones. `None` if the scan must be repeated.
    pub(super) async fn latest(&mut self, keys: &Keys) -> Result<Option<Latest>, Refusal> {
        // Transactions have no ids.
        if self.subject == Subject::Keys {
            self.find_open_transactions().await?;
        }

        let first_offset = self.log_start;
        let mut missing = Arc::clone(keys);
        let mut records = Latest::new();
        let mut end = self.high_watermark;
        while end > self.log_start && !missing.is_empty() {
            self.check_budget()?;
            let matches = self.search_below(ScanMode::Latest, &missing, end).await?;
            if matches.is_overfull() {
                return Err(too_many_bytes(&self.view.topic));
            }

            end = matches.offsets.start;
            self.budget.response_bytes -= matches.bytes;
            for (key, record) in matches.into_latest() {
                Arc::make_mut(&mut missing).remove(&key);
                records.insert(key, record);
            }
        }

        // Compaction or retention may have removed a key's record after a newer one was written, which this scan does not cover.
        let is_trimmed = !missing.is_empty() && self.log_start.max(self.view.log_start().0) > first_offset;
        if is_trimmed || self.reader.superseded_to().0 > self.high_watermark {
            self.budget.response_bytes += records.values().map(super::record_memory).sum::<usize>();
            self.budget.scanned_bytes += SCAN_READ_BYTES;
            return self.check_budget().map(|()| None);
        }
        Ok(Some(records))
    }

    /// Some records below `end`, newest first.
    pub(super) async fn backward(&mut self, keys: &Keys, mut end: i64) -> Result<Page, Refusal> {
        if self.high_watermark < end {
            return Err(Refusal::LeaderNotReady);
        }

        let mut records = Vec::new();
        while end > self.log_start && self.may_continue() {
            let matches = match self.search_below(ScanMode::Backward, keys, end).await {
                Ok(matches) => matches,
                // The next scan begins here, and reports the error.
                Err(_) if !records.is_empty() => break,
                Err(refusal) => return Err(refusal),
            };
            end = matches.offsets.start;
            self.budget.response_bytes = self.budget.response_bytes.saturating_sub(matches.bytes);
            records.extend(matches.into_records().rev());
        }
        Ok((records, Some(end)))
    }

    /// Some records from `start` on, below `end` and the oldest open transaction.
    pub(super) async fn forward(
        &mut self,
        keys: &Keys,
        start: Option<i64>,
        end: Option<i64>,
    ) -> Result<Page, Refusal> {
        if !self.may_continue() {
            return Ok((Vec::new(), None));
        }
        let start = start.unwrap_or(self.log_start);
        if start < self.log_start {
            let [offset, log_start, high_watermark] =
                [start, self.log_start, self.high_watermark].map(Offset);
            return Err(Refusal::OffsetOutOfRange { offset, log_start, high_watermark });
        }

        let offsets = start..end.unwrap_or(i64::MAX).min(self.last_stable).max(start);
        let mut matches =
            Matches::new((ScanMode::Forward, self.subject), keys, offsets, start, self.budget.response_bytes);
        let mut from = start;
        while from < matches.offsets.end && !self.budget.is_spent(self.context) {
            // The index can end a step in the middle of a batch.
            matches.offsets.start = from;
            match self.read_forward(keys, from..matches.offsets.end).await {
                Ok(read) => (matches, from) = self.search(matches, read).await?,
                // The next scan begins here, and reports the error.
                Err(_) if from > start => break,
                Err(refusal) => return Err(refusal),
            }
        }

        let next_offset = from.min(matches.offsets.end);
        self.budget.response_bytes = self.budget.response_bytes.saturating_sub(matches.bytes);
        Ok((matches.into_records().collect(), Some(next_offset)))
    }

    fn may_continue(&self) -> bool {
        self.budget.response_bytes > 0 && !self.budget.is_spent(self.context)
    }

    fn check_budget(&self) -> Result<(), Refusal> {
        let limit = match self.budget.has_no_bytes() {
            true => format!("{} bytes", self.budget.scanned_bytes_max),
            false if self.budget.is_spent(self.context) => format!("{} s", GET_SCAN_MS / 1000),
            false => return Ok(()),
        };
        let advice = match self.view.with_config(|config| config.has_key_index) {
            true => {
                "request fewer keys at a time, or wait until `caudal topic describe` shows its key index as active"
            }
            false => "set key.index=true on the topic, or read the key's history, which has no such limit",
        };
        Err(Refusal::ScanLimit { topic: self.view.topic.to_string(), limit, advice })
    }

    /// The committed batches of the first of some offsets, without other keys if the index covers them. It always advances.
    async fn read_forward(&self, keys: &Keys, offsets: Range<i64>) -> Result<ReadBatches, Refusal> {
        match self.consult_index(Order::Forward, keys, offsets).await? {
            Step::Searched { offsets, batches, read_bytes } => Ok(as_read(batches, offsets.end, read_bytes)),
            Step::Unindexed(offsets) => self.read_committed(offsets.start, self.last_stable).await,
        }
    }

    async fn consult_index(&self, order: Order, keys: &Keys, offsets: Range<i64>) -> Result<Step, Refusal> {
        let Some(index) = self.view.index(self.subject).filter(|_| !keys.is_empty()) else {
            return Ok(Step::Unindexed(offsets));
        };

        let reader = Arc::clone(&self.reader);
        let last_stable = Offset(self.last_stable);
        let inflated = Arc::clone(self.context.inflated_batches());
        let query = Query { keys: Arc::clone(keys), offsets, order, inflated };
        let step = self.context.readers.run(move || index.search(&reader, last_stable, &query)).await;
        step.map_err(|error| Refusal::Internal { why: error.to_string() })
    }

    /// Searches some offsets below `end`. The result says at which offset they begin.
    async fn search_below(&mut self, mode: ScanMode, keys: &Keys, end: i64) -> Result<Matches, Refusal> {
        let order = if mode == ScanMode::Latest { Order::Latest } else { Order::Backward };
        match self.consult_index(order, keys, self.log_start..end).await? {
            Step::Searched { offsets, batches, read_bytes } => {
                let matches = Matches::new(
                    (mode, self.subject),
                    keys,
                    offsets.clone(),
                    offsets.start,
                    self.budget.response_bytes,
                );
                // A write must find its originals, in however many batches they lie.
                let read_bytes = if self.budget.is_fetch { read_bytes } else { 1 };
                Ok(self.search(matches, as_read(batches, end, read_bytes)).await?.0)
            }
            Step::Unindexed(offsets) => self.search_window(mode, keys, offsets).await,
        }
    }

    /// Scans the last window of some offsets.
    async fn search_window(
        &mut self,
        mode: ScanMode,
        keys: &Keys,
        within: Range<i64>,
    ) -> Result<Matches, Refusal> {
        let end = within.end;
        'window: loop {
            let floor = within.start.max(self.log_start);
            let offsets = end.saturating_sub(self.window_offsets).max(floor).min(end)..end;
            let scanned_before = self.budget.scanned_bytes;
            let mut from = offsets.start;
            let mut matches =
                Matches::new((mode, self.subject), keys, offsets, floor, self.budget.response_bytes);
            while from < matches.offsets.end {
                if self.budget.scanned_bytes - scanned_before > SCAN_WINDOW_BYTES_MAX {
                    // The window has grown across offsets without records, and now includes too many.
                    self.window_offsets = ((end - from) / 2).max(1);
                    continue 'window;
                }
                match self.read_committed(from, self.high_watermark).await {
                    Ok(read) => (matches, from) = self.search(matches, read).await?,
                    // Those records are gone, so their retries are new.
                    Err(Refusal::LossAccepted { last, .. }) if self.subject == Subject::Ids => {
                        from = from.max(last.0) + 1
                    }
                    Err(refusal) => {
                        self.exclude_unreadable(from..end, refusal)?;
                        continue 'window;
                    }
                }
            }

            if self.budget.scanned_bytes - scanned_before < SCAN_WINDOW_BYTES_MAX / 8 {
                self.window_offsets = self.window_offsets.saturating_mul(4);
            }
            return Ok(matches);
        }
    }

    /// Shortens a window to the offsets after those that cannot be read, because they may be all that the scan needs.
    fn exclude_unreadable(&mut self, window: Range<i64>, refusal: Refusal) -> Result<(), Refusal> {
        match refusal {
            Refusal::OffsetOutOfRange { log_start, .. } if log_start.0 > window.start => {
                self.log_start = log_start.0;
            }
            Refusal::DataDamaged { last, .. }
            | Refusal::LossAccepted { last, .. }
            | Refusal::ObjectDamaged { last, .. }
            | Refusal::Repairing { last, .. }
                if (window.start..window.end - 1).contains(&last.0) =>
            {
                self.window_offsets = window.end - 1 - last.0;
            }
            refusal => return Err(refusal),
        }
        Ok(())
    }

    /// As [`PartitionScan::search_all`], without the transactions that were open.
    async fn search(&mut self, matches: Matches, mut read: ReadBatches) -> Result<(Matches, i64), Refusal> {
        if !self.open_transactions.is_empty() {
            read.batches.retain(|batch| !Header::parse(batch).is_ok_and(|header| self.was_open(&header)));
        }
        self.search_all(matches, read).await
    }

    /// Adds the records of a read to `matches`. Also returns the offset of the next read.
    async fn search_all(
        &mut self,
        mut matches: Matches,
        read: ReadBatches,
    ) -> Result<(Matches, i64), Refusal> {
        let batches = read.batches;
        let is_quick = plain::is_quick(&batches);
        let search = move || matches.search(&batches).map(|searched| (matches, batches, searched));
        let (matches, batches, searched) =
            if is_quick { search()? } else { self.context.offload(search).await?? };

        if self.budget.is_fetch {
            self.context.note_fetched(self.view, &batches[..searched.batches]);
        }
        self.budget.scanned_bytes += searched.bytes + read.omitted_bytes;
        Ok((matches, searched.stopped_at.unwrap_or(read.next_offset.0)))
    }

    fn was_open(&self, header: &Header) -> bool {
        let first = self.open_transactions.get(&header.producer_id);
        header.is_transactional() && first.is_some_and(|first| header.base_offset >= *first)
    }

    /// Without this, a backward scan could skip a transaction's last record of a key, and return an earlier one after the commit.
    async fn find_open_transactions(&mut self) -> Result<(), Refusal> {
        let mut from = self.last_stable.max(self.log_start);
        while from < self.high_watermark {
            self.check_budget()?;
            let read = self.read_log(from..self.high_watermark, Visibility::ALL).await?;
            if read.next_offset.0 <= from {
                return Err(Refusal::LeaderNotReady);
            }

            for batch in &read.batches {
                let header = Header::parse(batch)?;
                if header.is_control() {
                    self.open_transactions.remove(&header.producer_id);
                } else if header.is_transactional() {
                    self.open_transactions.entry(header.producer_id).or_insert(header.base_offset);
                }
            }
            self.budget.scanned_bytes += read.bytes;
            from = read.next_offset.0;
        }
        Ok(())
    }

    /// Reads committed batches, or passes some of an open transaction. It always advances.
    async fn read_committed(&self, from: i64, end: i64) -> Result<ReadBatches, Refusal> {
        let read = self.read_log(from..end, Visibility::COMMITTED_RECORDS).await?;
        if read.next_offset.0 > from {
            return Ok(read);
        }

        // The log stops before a batch whose transaction has no outcome. The producer's next batches have none either.
        let read = self.read_log(from..end, Visibility::ALL).await?;
        let mut undecided: Option<Header> = None;
        let mut omitted_bytes = 0;
        for batch in &read.batches {
            let header = Header::parse(batch)?;
            let is_same_producer = undecided.is_none_or(|last| last.producer_id == header.producer_id);
            let may_be_open = header.is_transactional() && header.base_offset >= self.last_stable;
            if !is_same_producer || !may_be_open || header.is_control() {
                break;
            }
            undecided = Some(header);
            omitted_bytes += batch.len();
        }

        // Otherwise the log has changed during the read.
        let last = undecided.ok_or(Refusal::LeaderNotReady)?;
        Ok(ReadBatches { omitted_bytes, ..ReadBatches::empty(Offset(last.last_offset() + 1)) })
    }

    async fn read_log(&self, offsets: Range<i64>, visibility: Visibility) -> Result<ReadBatches, Refusal> {
        let readers = &self.context.readers;
        let range = (Offset(offsets.start), Offset(offsets.end));
        // A read of cached records does not yield by itself.
        tokio::task::yield_now().await;
        loop {
            let read = readers.read(&self.reader, range, ReadLimit::About(SCAN_READ_BYTES), visibility).await;
            let error = match read.map_err(|error| Refusal::Internal { why: error.to_string() })? {
                Ok(read) => return Ok(read),
                Err(error) => error,
            };
            match reading::failure(self.context, self.view, range.0, error) {
                Failure::Download(offset) => readers.cold().download(&self.reader, offset).await,
                Failure::Refused(refusal) => return Err(refusal),
                Failure::Repair(first) => {
                    let damage = self.reader.damage();
                    let range = damage.iter().find(|range| (range.first..=range.last).contains(&first));
                    return Err(Refusal::Repairing { first, last: range.map_or(first, |range| range.last) });
                }
            }
        }
    }
}

/// What the index has found, as a read that has left out all other records.
fn as_read(batches: Vec<Bytes>, next_offset: i64, read_bytes: usize) -> ReadBatches {
    ReadBatches { batches, omitted_bytes: read_bytes, ..ReadBatches::empty(Offset(next_offset)) }
}
