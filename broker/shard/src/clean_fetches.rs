//! Fetches the records that a compacted log lacks from other replicas, and reads them for others.
//!
//! Records are requested by rising offset, about a megabyte at a time. They are written to new clean files, which the next run
//! of the cleaner treats as dirty. Readers wait meanwhile, and get an error only when every responding replica was asked.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::{Offset, PartitionId, ReplicaId};
use caudal_broker_base::mark;
use caudal_broker_log::{
    CleanError, CleanPlan, CleanProgress, CleanWriter, DiscardedLogs, DiscardedRecords, OffsetRange,
    ReadError, Reader, Scanned, Survivors, pack_batches, unpack_batches,
};
use caudal_broker_node::{LogEvent, Now};
use caudal_proto::peer;

use super::cleaning::{Activity, plan};
use super::discards::Available;
use super::reading::Work;
use super::{Shard, ShardEffect};
use crate::limits::{CLEAN_FETCHES_AT_ONCE, PEER_MESSAGE_BYTES_MAX, REPAIR_ANSWER_TICKS, REPAIR_RETRY_TICKS};

/// A fetch of one range of offsets.
pub(super) struct Fetch {
    number: u64,
    /// The offset after the range.
    next: Offset,
    /// `None` while another thread uses it.
    writer: Option<Box<CleanWriter>>,
    /// The replicas that were asked for the writer's position; the last one may still respond.
    asked: Vec<ReplicaId>,
    /// Those that have responded without it.
    lacking: BTreeSet<ReplicaId>,
    /// The lowest offset at which one of them has records again.
    lacking_to: Offset,
    since: u64,
    /// Whether this replica's discarded logs are being read.
    is_searching: bool,
    /// How many files the writer had completed when it came back last.
    installed: u64,
}

/// Work on another thread that adds to a fetched file.
pub(super) struct Store {
    writer: Box<CleanWriter>,
    range: peer::CleanRange,
    /// Whether the file is complete afterwards.
    is_last: bool,
    now_ms: i64,
}

impl Store {
    pub(super) fn run(self) -> Result<Box<CleanWriter>, CleanError> {
        let Store { mut writer, range, is_last, now_ms } = self;
        let damaged =
            || std::io::Error::other("the records from another replica do not match their checksums");
        writer.plan.clean_to = writer.plan.clean_to.max(Offset(range.clean_to));
        writer.plan.ids_to = writer.plan.ids_to.max(Offset(range.ids_to));
        for batch in unpack_batches(range.batches).ok_or_else(damaged)? {
            writer.push(&batch, Offset(range.next), now_ms, |_| true)?;
        }
        writer.advance(Offset(range.next));
        if is_last {
            writer.finish(now_ms)?;
        }
        Ok(writer)
    }
}

/// A replica's discarded logs, and what may be restored from them.
pub(super) type Fallback = (Arc<DiscardedLogs>, Survivors);

/// The response to a request for the records from `first` to before `next`; `None` if it is unknown whether this replica
/// has them.
pub(super) fn read_range(
    reader: &Reader,
    (first, next): (Offset, Offset),
    targets: (Offset, Offset),
    fallback: Option<&Fallback>,
) -> Option<peer::CleanRange> {
    let (Offset(clean_to), Offset(ids_to)) = targets;
    let response =
        peer::CleanRange { first: first.0, response: true, clean_to, ids_to, ..Default::default() };
    let lacks_to = |to: Offset| peer::CleanRange { next: to.min(next).0, lacks: true, ..response.clone() };
    let found = |scanned: Scanned| peer::CleanRange {
        next: scanned.next.0,
        batches: pack_batches(&scanned.batches),
        ..response.clone()
    };
    match reader.scan(first, next, PEER_MESSAGE_BYTES_MAX as usize) {
        Ok(scanned) => Some(found(scanned)),
        // The damage lies further on: after a gap, or where the marker of a transaction may be.
        Err(ReadError::Damaged { first: damaged, .. }) if damaged >= next => None,
        Err(ReadError::Damaged { first: damaged, .. }) if damaged > first => {
            read_range(reader, (first, damaged), targets, fallback)
        }
        Err(ReadError::Damaged { last, .. }) => {
            let Some((logs, survivors)) = fallback else { return Some(lacks_to(last.plus(1))) };
            let range = (first, next.min(last.plus(1)));
            match logs.scan(range, survivors, PEER_MESSAGE_BYTES_MAX as usize).ok()? {
                DiscardedRecords::Found(scanned) => {
                    mark!("discarded: compacted records are restored");
                    Some(found(scanned))
                }
                DiscardedRecords::LacksTo(offset) => Some(lacks_to(offset)),
            }
        }
        Err(ReadError::BelowStart { log_start, .. }) => Some(lacks_to(log_start)),
        Err(ReadError::Remote { .. }) => Some(lacks_to(reader.local_start())),
        Err(_) => None,
    }
}

/// A fetch ends at the first offset that no replica has, so unconfirmed offsets after that one need a fetch of their own.
fn ranges_to_retry(progress: &CleanProgress) -> Vec<OffsetRange> {
    let mut ranges = progress.missing.clone();
    for missing in &progress.missing {
        for unconfirmed in &progress.unconfirmed {
            if missing.first < unconfirmed.first && unconfirmed.first <= missing.last {
                ranges.push(OffsetRange { first: unconfirmed.first, last: missing.last });
            }
        }
    }
    ranges
}

impl Shard {
    /// Begins to fetch the first missing range that is not known to be lost. This cancels a run of the cleaner.
    pub(super) fn begin_fetch(&mut self, now: Now, partition: PartitionId, progress: &CleanProgress) {
        let (ticks, has_turn) = (self.ticks, self.compacted.fetching.len() < CLEAN_FETCHES_AT_ONCE);
        let Some(cleaning) = self.cleaning(partition) else { return };
        let is_paused = ticks < cleaning.retry_fetch_at;
        if matches!(cleaning.activity, Activity::Fetch(_)) || is_paused || !has_turn {
            return;
        }
        let lost_at = |offset| progress.lost.iter().find(|lost| (lost.first..=lost.last).contains(&offset));
        let not_lost = progress.missing.iter().find_map(|range| {
            let first = lost_at(range.first).map_or(range.first, |lost| lost.last.plus(1));
            (first <= range.last).then_some(OffsetRange { first, ..*range })
        });
        // Lost ranges take turns, so that one that stays lost does not hide another that a returning replica has.
        let again = (ticks >= cleaning.retry_lost_at).then(|| {
            cleaning.retry_lost_at = ticks + REPAIR_RETRY_TICKS;
            let ranges = ranges_to_retry(progress);
            ranges[(ticks / REPAIR_RETRY_TICKS) as usize % ranges.len()]
        });
        if let Some(range) = not_lost.or(again) {
            mark!("cleaner: missing records are fetched");
            self.start_fetch(now, partition, range, progress);
            self.request_next(now, partition);
        }
    }

    /// Covers offsets that no replica has with an empty clean file.
    pub(super) fn skip_lost(&mut self, now: Now, partition: PartitionId, ranges: Vec<OffsetRange>) {
        let Some(cleaning) = self.cleaning(partition) else { return };
        cleaning.skips = ranges;
        cleaning.skips.reverse();
        self.skip_next(now, partition);
    }

    /// Returns whether there was a range left to skip.
    fn skip_next(&mut self, now: Now, partition: PartitionId) -> bool {
        let Some(range) = self.cleaning(partition).and_then(|cleaning| cleaning.skips.pop()) else {
            return false;
        };
        let Some(progress) = self.logs.get(&partition).map(|open| open.clean_progress(now)) else {
            return false;
        };
        if !progress.lost.contains(&range) {
            // A replica has sent some of the records meanwhile.
            return self.skip_next(now, partition);
        }
        tracing::warn!(%partition, first = %range.first, last = %range.last, "giving up records that no replica has, as requested");
        self.start_fetch(now, partition, range, &progress);
        self.store(now, partition, peer::CleanRange { next: range.last.0 + 1, ..Default::default() }, true);
        true
    }

    fn start_fetch(
        &mut self,
        now: Now,
        partition: PartitionId,
        range: OffsetRange,
        progress: &CleanProgress,
    ) {
        let Some(open) = self.logs.get_mut(&partition) else { return };
        let Some(cleaning) = &mut open.cleaning else { return };
        let plan = CleanPlan {
            clean_to: cleaning.order.clean_to.max(progress.clean_to),
            ..plan(&open.config, progress, now)
        };
        self.compacted.activities += 1;
        self.compacted.fetching.insert(partition);
        cleaning.activity = Activity::Fetch(Box::new(Fetch {
            number: self.compacted.activities,
            next: range.last.plus(1),
            writer: Some(Box::new(open.log.clean_writer(range.first, plan))),
            asked: Vec::new(),
            lacking: BTreeSet::new(),
            lacking_to: range.last.plus(1),
            since: self.ticks,
            is_searching: false,
            installed: 0,
        }));
    }

    fn fetch(&mut self, partition: PartitionId) -> Option<&mut Fetch> {
        match &mut self.cleaning(partition)?.activity {
            Activity::Fetch(fetch) => Some(fetch),
            Activity::None | Activity::Run(_) => None,
        }
    }

    /// Has the next replica asked for the records from the writer's position on.
    fn request_next(&mut self, now: Now, partition: PartitionId) {
        let ticks = self.ticks;
        let Some(Fetch { writer: Some(writer), next, asked, since, .. }) = self.fetch(partition) else {
            return;
        };
        *since = ticks;
        let range = OffsetRange { first: writer.position(), last: Offset(next.0 - 1) };
        let event = LogEvent::Missing { range, asked: asked.clone() };
        self.log_event(now, partition, event);
    }

    /// Takes in which replica was asked; `None` if there is none left.
    pub(super) fn fetch_requested(&mut self, now: Now, partition: PartitionId, source: Option<ReplicaId>) {
        let Some(fetch) = self.fetch(partition) else { return };
        let Some(first) = fetch.writer.as_ref().map(|writer| writer.position()) else { return };
        if let Some(source) = source {
            return fetch.asked.push(source);
        }
        if self.search_own_discarded(now, partition, first) {
            return;
        }

        let Some(fetch) = self.fetch(partition) else { return };
        mark!("cleaner: no reachable replica has the missing records");
        let lost = OffsetRange { first, last: Offset(fetch.lacking_to.0 - 1) };
        fetch.next = first;
        let lacking = std::mem::take(&mut fetch.lacking);
        let peers = self.node.repair_peers(partition);
        let is_alone = self.logs.get(&partition).is_some_and(|open| open.meta.is_alone());
        let all_up_lack = peers.is_current && peers.up.iter().all(|replica| lacking.contains(replica));
        let all_lack = all_up_lack && !peers.is_any_down;
        self.give_up_missing(partition, lost, is_alone || all_lack);
        // A removal cannot finish while no replica is complete, so an operator may accept the loss without that broker.
        if all_up_lack
            && !peers.is_any_expected_back
            && let Some(open) = self.logs.get(&partition)
        {
            open.log.confirm_missing_without(lost, peers.abandoned);
        }
        self.store(now, partition, peer::CleanRange { next: first.0, ..Default::default() }, true);
    }

    /// The last resort of a fetch. Returns whether it waits for the result.
    fn search_own_discarded(&mut self, now: Now, partition: PartitionId, first: Offset) -> bool {
        let Some(own) = self.logs.get(&partition).map(|open| ReplicaId(open.meta.replica_id)) else {
            return false;
        };
        let has_discarded = !matches!(self.discards.available(partition), Available::None);
        let Some(fetch) = self.fetch(partition).filter(|it| has_discarded && !it.lacking.contains(&own))
        else {
            return false;
        };

        // A search without a result is repeated when the request expires.
        if !std::mem::replace(&mut fetch.is_searching, true) {
            let next = fetch.lacking_to;
            fetch.asked.push(own);
            if !self.read_clean_range(now, partition, own, (first, next), false) {
                self.fetch(partition).into_iter().for_each(|fetch| fetch.is_searching = false);
            }
        }
        true
    }

    /// Handles the result of [`Shard::search_own_discarded`].
    pub(super) fn own_discarded_scanned(
        &mut self,
        now: Now,
        partition: PartitionId,
        own: ReplicaId,
        range: peer::CleanRange,
    ) {
        let Some(fetch) = self.fetch(partition) else { return };
        fetch.is_searching = false;
        if range.next > range.first {
            self.fetch_received(now, partition, own, range);
        }
    }

    pub(super) fn give_up_missing(&mut self, partition: PartitionId, range: OffsetRange, is_confirmed: bool) {
        let Some(open) =
            self.logs.get(&partition).filter(|open| open.log.give_up_missing(range, is_confirmed))
        else {
            return;
        };
        let place = format!("{}:{}", open.topic, partition.partition);
        if is_confirmed {
            tracing::error!(partition = %place, first = %range.first, last = %range.last, "compacted records are damaged or missing, and no reachable replica has a copy: reads of them are rejected");
        } else {
            tracing::warn!(partition = %place, first = %range.first, last = %range.last, "compacted records are damaged or missing here, and a replica that may have them has not responded: consumers wait for them");
        }
        self.effects.push_back(ShardEffect::Mended { partition });
    }

    /// Handles a response. A late one counts too, if it has the records that are needed next.
    pub(super) fn fetch_received(
        &mut self,
        now: Now,
        partition: PartitionId,
        from: ReplicaId,
        range: peer::CleanRange,
    ) {
        let Some(fetch) = self.fetch(partition) else { return };
        let is_next = fetch.writer.as_ref().is_some_and(|writer| writer.position().0 == range.first);
        if !is_next || !(range.first..=fetch.next.0).contains(&range.next) {
            return;
        }
        // An empty range says nothing about the records, but the next replica can be asked at once.
        if range.next > range.first {
            if !range.lacks {
                let is_last = range.next == fetch.next.0;
                return self.store(now, partition, range, is_last);
            }
            fetch.lacking.insert(from);
            fetch.lacking_to = fetch.lacking_to.min(Offset(range.next));
        }
        if fetch.asked.last() == Some(&from) {
            self.request_next(now, partition);
        }
    }

    fn store(&mut self, now: Now, partition: PartitionId, range: peer::CleanRange, is_last: bool) {
        let Some(fetch) = self.fetch(partition) else { return };
        let (number, Some(writer)) = (fetch.number, fetch.writer.take()) else { return };
        let store = Box::new(Store { writer, range, is_last, now_ms: now.wall_ms });
        self.work_on(partition, Work::StoreClean { number, store });
    }

    /// Handles the end of [`Store::run`]. Returns whether nothing has changed for readers and for the state machine.
    pub(super) fn fetch_stored(
        &mut self,
        now: Now,
        partition: PartitionId,
        number: u64,
        result: Result<Box<CleanWriter>, CleanError>,
    ) -> bool {
        let Some(fetch) = self.fetch(partition).filter(|fetch| fetch.number == number) else { return true };
        match result {
            Ok(writer) if writer.position() < fetch.next => {
                let installed = std::mem::replace(&mut fetch.installed, writer.installed());
                let is_unchanged = installed == writer.installed();
                (fetch.writer, fetch.lacking_to) = (Some(writer), fetch.next);
                fetch.asked.clear();
                fetch.lacking.clear();
                self.request_next(now, partition);
                is_unchanged
            }
            result => {
                self.end_activity(partition, result.map(drop));
                self.skip_next(now, partition);
                false
            }
        }
    }

    /// Called once a second: goes on to the next replica if one does not respond.
    pub(super) fn expire_fetches(&mut self, now: Now) {
        let ticks = self.ticks;
        for partition in self.compacted.fetching.clone() {
            match self.fetch(partition) {
                Some(fetch) if fetch.since + REPAIR_ANSWER_TICKS <= ticks => {
                    self.request_next(now, partition)
                }
                Some(_) => {}
                None => drop(self.compacted.fetching.remove(&partition)),
            }
        }
    }

    /// Reads records for a replica on another thread. Returns `false` if it has to ask again.
    pub(super) fn read_clean_range(
        &mut self,
        now: Now,
        partition: PartitionId,
        to: ReplicaId,
        range: (Offset, Offset),
        can_wait: bool,
    ) -> bool {
        let Some(open) = self.logs.get(&partition) else { return false };
        let fallback = match self.discards.available(partition) {
            Available::None => None,
            Available::Unknown => return false,
            Available::Logs(logs) => Some(Box::new((logs, open.survivors(now)))),
        };

        let ordered = open.cleaning.as_ref().map(|cleaning| cleaning.order.clean_to).unwrap_or_default();
        let progress = open.clean_progress(now);
        let targets = (ordered.max(progress.clean_to), progress.ids_to);
        let is_own = to.0 == open.meta.replica_id;
        self.work_on(partition, Work::ReadClean { to, range, targets, can_wait, fallback, is_own });
        true
    }
}
