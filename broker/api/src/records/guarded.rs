//! Appends a batch whose records have ids, or whose key must have a certain version (ADR 104).
//!
//! The ids and the key are looked up among the committed records. The shard then appends the batch only if no later record can have
//! changed the results. Otherwise the lookups are repeated once that record is committed.
//!
//! # Invariants
//! * A duplicate and a conflict are decided only on committed records.
//! * Ids are checked before the condition, up to at least the same offset, so a retry of a stored write gets no conflict.
//! * A conflict comes from a lookup that has followed a confirmation of this leader, in the same term.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::{Offset, Term, TopicId};
use caudal_broker_node::{Acks, Guard, Marks};
use caudal_proto::batch::{self, Builder, Codec, Record};
use caudal_proto::{record_id, v1};
use tokio::time::{sleep, timeout};

use super::scan::{self, Latest};
use super::{PartitionHandle, Watcher, convert, list_offsets};
use crate::RequestContext;
use crate::errors::{Refusal, check_count, invalid};
use crate::limits::{CONDITIONS_MS, GUARDED_PAUSE_MS, GUARDED_WAIT_MS, PLAIN_RECORDS_MAX};
use crate::topics::locate;

/// The version of a record. Topic ids and offsets are never reused, so no other record has the same one.
pub fn version(topic: TopicId, partition: i32, offset: i64) -> String {
    format!("{}.{partition}.{offset}", topic.0.simple())
}

struct GuardedWrite<'a> {
    context: &'a RequestContext,
    partition: &'a PartitionHandle,
    request: v1::GuardedBatch,
    records: Vec<Record>,
    /// For each record; `None` if it has no id.
    tokens: Vec<Option<Bytes>>,
    distinct_tokens: Arc<BTreeSet<Bytes>>,
    /// The key of all records, if the write has a condition.
    key: Option<Bytes>,
    /// The term in which a majority has confirmed this leader during the write.
    confirmed_epoch: Option<Term>,
}

/// What becomes of a record.
#[derive(Clone, Copy)]
enum Fate {
    /// It is appended.
    New,
    /// It repeats the record that is stored at this offset.
    Stored(i64),
    /// It repeats the record that is appended after so many others of the batch.
    Repeats(i64),
}

impl RequestContext {
    /// # Errors
    /// The batch is invalid, an id is reused, the condition is false, or as for any batch.
    pub(super) async fn append_guarded(
        &self,
        partition: &PartitionHandle,
        request: v1::GuardedBatch,
    ) -> Result<v1::Receipt, Refusal> {
        self.on_topic(partition.topic())?;
        let mut write = GuardedWrite::new(self, partition, request)?;
        if write.request.lookup_only {
            // A write that was routed to this partition before the topic grew may still be under way.
            self.check_growth_finished(partition.id().topic)?;
            write.confirm().await?;
        }

        let until_ms = self.clock.now().mono_ms + GUARDED_WAIT_MS;
        loop {
            let refusal = match write.attempt().await {
                Ok(Some(receipt)) => return Ok(receipt),
                Ok(None) => None,
                Err(refusal) => Some(refusal),
            };
            let left = Duration::from_millis(until_ms.saturating_sub(self.clock.now().mono_ms));
            match refusal {
                None if !left.is_zero() => write.confirm().await?,
                Some(Refusal::Overtaken { offset }) if !left.is_zero() => {
                    let _ = timeout(left, wait_for_commit(self, partition, offset)).await;
                }
                Some(Refusal::KeyInTransaction) if !left.is_zero() => {
                    sleep(Duration::from_millis(GUARDED_PAUSE_MS)).await
                }
                refusal => return Err(refusal.unwrap_or(Refusal::LeaderNotReady)),
            }
        }
    }
}

async fn wait_for_commit(context: &RequestContext, PartitionHandle(view): &PartitionHandle, offset: Offset) {
    let watcher = Watcher::new();
    loop {
        watcher.clear();
        // Before the check: an earlier change wakes nothing.
        let _watch = view.watch(context.shard, &watcher, 0);
        if view.high_watermark() > offset || !view.state().ready || view.is_gone() {
            return;
        }
        watcher.woken().await;
    }
}

impl<'a> GuardedWrite<'a> {
    fn new(
        context: &'a RequestContext,
        partition: &'a PartitionHandle,
        request: v1::GuardedBatch,
    ) -> Result<GuardedWrite<'a>, Refusal> {
        partition.check_size(request.batch.len())?;
        let header = batch::check(&request.batch)?;
        check_count("records", header.count as usize, PLAIN_RECORDS_MAX)?;
        if header.has_producer() || header.codec()? != Codec::None {
            return Err(invalid("guarded", "the batch must be uncompressed, and have no producer"));
        }

        let records = batch::records(&request.batch, 0)?.collect::<Result<Vec<_>, _>>()?;
        let tokens: Vec<_> =
            records.iter().map(|record| scan::token(record).filter(|_| header.has_ids())).collect();
        let distinct_tokens = Arc::new(tokens.iter().flatten().cloned().collect());

        let key = records.first().and_then(|record| record.key.clone()).filter(|_| request.version.is_some());
        if request.version.is_some() && (key.is_none() || records.iter().any(|record| record.key != key)) {
            return Err(invalid("records", "all records of a conditional write need the same key"));
        }
        Ok(GuardedWrite {
            context,
            partition,
            request,
            records,
            tokens,
            distinct_tokens,
            key,
            confirmed_epoch: None,
        })
    }

    async fn confirm(&mut self) -> Result<(), Refusal> {
        let view = &self.partition.0;
        let epoch = view.state().epoch;
        let written_end = view.reader().ok_or(Refusal::LeaderNotReady)?.written_end();
        let mut partitions = [Ok(self.partition.clone())];
        self.context.reject_unconfirmed(&mut partitions).await;
        let [confirmed] = partitions;
        confirmed?;

        // A memory topic acknowledges records before it shows them, and the wait for those has a limit.
        if view.high_watermark() < written_end {
            return Err(Refusal::LeaderNotReady);
        }
        self.confirmed_epoch = Some(epoch);
        Ok(())
    }

    /// `None` if the condition is false, but this leader must be confirmed before it may say so.
    async fn attempt(&self) -> Result<Option<v1::Receipt>, Refusal> {
        let view = &self.partition.0;
        let epoch = view.state().epoch;
        self.check_settings()?;

        let mut seen_to = Offset(i64::MAX);
        let mut latest = None;
        if let Some(key) = &self.key {
            view.conditions_until_ms
                .store(self.context.clock.now().mono_ms + CONDITIONS_MS, Ordering::Relaxed);
            latest = Some(scan::find_latest(self.context, view, key).await);
            latest.iter().flatten().for_each(|(_, end)| seen_to = *end);
        }
        let mut originals = Latest::new();
        if !self.distinct_tokens.is_empty() {
            let end;
            (originals, end) = scan::find_ids(self.context, view, &self.distinct_tokens).await?;
            seen_to = seen_to.min(end);
        }
        if view.state().epoch != epoch {
            return Err(Refusal::LeaderNotReady);
        }

        let fates = self.fates(&originals)?;
        if self.request.lookup_only || !fates.iter().any(|fate| matches!(fate, Fate::New)) {
            return Ok(Some(self.receipt(&fates, None)));
        }
        if let Some((stored, _)) = latest.transpose()? {
            let current =
                stored.map(|it| version(view.id.topic, view.id.partition, it.offset)).unwrap_or_default();
            if self.request.version.as_ref() != Some(&current) {
                let conflict = Refusal::VersionConflict { topic: view.topic.to_string(), version: current };
                return if self.confirmed_epoch == Some(epoch) { Err(conflict) } else { Ok(None) };
            }
        }

        let (bytes, marks) = self.remainder(&fates, epoch, seen_to)?;
        let begun = self
            .context
            .begin_append(Ok((self.partition.clone(), bytes)), Acks::All, None, Some(marks))
            .await;
        let appended =
            self.context.finish_append(begun, Acks::All).await.ok_or(Refusal::UnknownOutcome)??;
        Ok(Some(self.receipt(&fates, Some(convert::receipt(&appended)))))
    }

    /// The broker that has sent the batch may know of settings that this one does not, or the reverse.
    fn check_settings(&self) -> Result<(), Refusal> {
        let view = &self.partition.0;
        list_offsets::check_ready(self.context, view)?;

        // The index of ids would miss a record that is dated before its window.
        let now_ms = self.context.clock.now().wall_ms;
        let is_ready = view.with_config(|config| {
            let takes_ids = config.ids_since_ms.is_some_and(|since_ms| since_ms <= now_ms);
            (takes_ids || self.distinct_tokens.is_empty()) && (config.has_key_index || self.key.is_none())
        });
        if is_ready { Ok(()) } else { Err(Refusal::LeaderNotReady) }
    }

    fn fates(&self, originals: &Latest) -> Result<Vec<Fate>, Refusal> {
        let mut fates = Vec::with_capacity(self.records.len());
        let has_repeats = self.distinct_tokens.len() < self.tokens.iter().flatten().count();
        let mut firsts = BTreeMap::<&Bytes, (&Record, i64)>::new();
        let mut new_count = 0;
        for (record, token) in self.records.iter().zip(&self.tokens) {
            let stored = token.as_ref().and_then(|token| originals.get(token));
            let first = token.as_ref().and_then(|token| firsts.get(token));
            let (fate, digest) = match (stored, first) {
                (Some(stored), _) => (
                    Fate::Stored(stored.offset),
                    stored.record.as_ref().and_then(|it| it.value.clone()).unwrap_or_default(),
                ),
                (None, Some((first, number))) => (Fate::Repeats(*number), scan::digest(first)),
                (None, None) => {
                    firsts.extend(
                        token.as_ref().filter(|_| has_repeats).map(|token| (token, (record, new_count))),
                    );
                    fates.push(Fate::New);
                    new_count += 1;
                    continue;
                }
            };

            if digest != scan::digest(record) {
                let id = scan::header(record, record_id::HEADER).unwrap_or_default();
                let topic = self.partition.topic().to_owned();
                return Err(Refusal::IdReused { topic, id: String::from_utf8_lossy(&id).into_owned() });
            }
            fates.push(fate);
        }
        Ok(fates)
    }

    /// The batch of the new records, and what the shard must check.
    fn remainder(&self, fates: &[Fate], epoch: Term, seen_to: Offset) -> Result<(Bytes, Marks), Refusal> {
        let is_new = |at: &usize| matches!(fates[*at], Fate::New);
        let positions: Vec<usize> = (0..fates.len()).filter(is_new).collect();
        let hash = |bytes: &Bytes| self.context.areas.records.hash(bytes);
        let hashes: Vec<u64> =
            positions.iter().filter_map(|at| self.tokens[*at].as_ref()).map(hash).collect();

        let mut watched: Vec<u64> = hashes.iter().copied().chain(self.key.as_ref().map(hash)).collect();
        watched.sort_unstable();
        let guard = Guard { epoch, seen_to, watched, watches_keys: self.key.is_some() };
        let marks = Marks { hashes, has_keys: false, guard: Some(guard) };
        if positions.len() == fates.len() {
            return Ok((self.request.batch.clone(), marks));
        }

        let mut builder = Builder::new();
        for Record { timestamp, key, value, headers, .. } in positions.iter().map(|at| &self.records[*at]) {
            let headers: Vec<_> = headers
                .iter()
                .map(|(name, value)| (String::from_utf8_lossy(&name).into_owned(), value))
                .collect();
            let headers = headers.iter().map(|(name, value)| (name.as_str(), value.as_deref()));
            builder.push(*timestamp, key.as_deref(), value.as_deref(), headers)?;
        }
        Ok((batch::mark_ids(builder.finish(Codec::None, None)?), marks))
    }

    /// `appended` is the receipt of the new records, if they were written.
    fn receipt(&self, fates: &[Fate], appended: Option<v1::Receipt>) -> v1::Receipt {
        let base_offset = appended.as_ref().map(|receipt| receipt.base_offset);
        let duplicate = |(position, fate): (u32, &Fate)| {
            let offset = match *fate {
                Fate::New => return None,
                Fate::Stored(offset) => offset,
                Fate::Repeats(number) => base_offset? + number,
            };
            Some(v1::DuplicateRecord { position, offset })
        };

        let id = self.partition.id();
        let duplicates = (0..).zip(fates).filter_map(duplicate).collect();
        let topic_id = locate::topic_id(id.topic);
        v1::Receipt { topic_id, partition: id.partition, duplicates, ..appended.unwrap_or_default() }
    }
}
