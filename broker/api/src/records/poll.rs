//! The long poll of a fetch: it ends when there are enough records in its partitions, or when its time is over.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::Offset;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{ReadBatches, ReadError, ReadLimit, Visibility};
use caudal_broker_runtime::views::partition_view::Watch;
use caudal_broker_runtime::views::watcher::Watcher;
use caudal_broker_state::Quota;
use caudal_proto::batch::HEADER_BYTES;
use tokio::time::sleep;

use super::accepted_losses;
use super::downloads::Downloads;
use super::followers;
use super::partition::PartitionHandle;
use super::read_ahead::{ReadAhead, Wanted};
use super::reading::{self, Failure, Readable};
use super::waiter::Waiter;
use crate::topics::locate;
use crate::{RequestContext, limits};

/// One item of a request.
pub struct Item {
    /// Its partition, or why that cannot be read.
    pub view: Result<PartitionHandle, Refusal>,
    /// The first offset to read.
    pub offset: Offset,
    /// The leader epoch that the client knows.
    pub epoch: Option<i32>,
    /// How many bytes to read; with 0 the item is left out.
    pub max_bytes: usize,
}

impl Item {
    /// Watches a partition whose result is [`PollResult::Nothing`]; it need not be read until it wakes `watcher` with `number`.
    /// Returns `None` if there may be another result.
    pub fn watch_if_idle(
        &self,
        context: &RequestContext,
        visibility: Visibility,
        watcher: &Arc<Watcher>,
        number: u32,
    ) -> Option<Watch> {
        let view = &self.view.as_ref().ok()?.0;
        // Before the check: an earlier change wakes nothing.
        let watch = view.watch(context.shard, watcher, number);
        self.is_idle(context, visibility).then_some(watch)
    }

    /// Whether a read would certainly return [`PollResult::Nothing`].
    fn is_idle(&self, context: &RequestContext, visibility: Visibility) -> bool {
        self.view.as_ref().is_ok_and(|PartitionHandle(view)| {
            view.ends_at(self.offset, visibility, |epoch| locate::check_epoch(self.epoch, epoch).is_ok())
                && context.shows_topic(&view.topic)
                // Reports a missing permission that is not enforced yet.
                && context.on_topic(&view.topic).is_ok()
        })
    }

    fn unread(&self) -> PollResult {
        self.view.as_ref().err().cloned().map_or(PollResult::Nothing, PollResult::Refused)
    }
}

/// The result of one item.
pub enum PollResult {
    /// There are no records from the offset on yet, or they are being downloaded.
    Nothing,
    /// The records are damaged, and being repaired.
    Damage,
    /// The partition has no leader, or only a new one: whether there are records is not known.
    Leaderless,
    /// Whole batches; the first one contains the offset.
    Batches(Vec<Bytes>),
    /// The offsets before this one have no record that the caller may read.
    Gap {
        next: Offset,
        /// Whether transactions or compaction left the gap.
        has_omitted: bool,
    },
    /// There are records, but the next batch does not fit with [`Sizes::Exact`], or other items have passed too many aborted ones
    /// or have waited too long for the disk.
    NoRoom,
    /// The item cannot be read.
    Refused(Refusal),
}

/// How a poll keeps to its limits in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sizes {
    /// The last batch of each item may exceed them.
    About,
    /// Only the first batch of the whole response may exceed them.
    Exact,
}

/// One long poll.
pub struct Poll<'a> {
    /// The broker, with the caller of the request.
    pub context: &'a RequestContext,
    /// The items to read, in order.
    pub items: Vec<Item>,
    /// How long to wait for `min_bytes`.
    pub max_wait: Duration,
    /// Bytes with which the poll is answered at once.
    pub min_bytes: usize,
    /// How many bytes all items together may return.
    pub max_bytes: usize,
    pub sizes: Sizes,
    pub visibility: Visibility,
    /// How long to wait if the caller is above its quota. After that the poll returns no records.
    pub quota_wait: Duration,
    /// Set if the next poll of the same connection is likely to go on after this one.
    pub ahead: Option<&'a ReadAhead>,
    /// Whether the caller can move its client to the middle of an aborted range. Otherwise the whole range is read, in steps.
    pub stops_in_aborted: bool,
    /// Whether an accepted loss is a gap. Otherwise it is an error that names the offsets, which Kafka's protocol cannot do.
    pub skips_accepted_losses: bool,
    /// Whether partitions that this broker follows are read too.
    pub reads_followers: bool,
}

impl Poll<'_> {
    /// Reads until there are enough records, an item is refused, the time is over or the broker stops. A repair of damaged
    /// records is waited for even when `max_wait` is over, and so is a download, except in Kafka's long polls.
    pub async fn run(&self) -> Vec<PollResult> {
        let mut waiter = Waiter::new(self.context);
        let deadline = waiter.alarm.after(self.max_wait);
        self.run_beside(None, &mut waiter, deadline).await.0
    }

    /// As [`Poll::run`], for some of the partitions that a client reads. `others` watches the rest, which have no records yet.
    /// Returns `true` if the wait ended because one of those has records now: the results are then not charged to the caller,
    /// and the poll must be repeated. `deadline` is the end of `max_wait`, by the waiter's alarm.
    pub async fn run_beside(
        &self,
        others: Option<&Watcher>,
        waiter: &mut Waiter,
        deadline: u64,
    ) -> (Vec<PollResult>, bool) {
        let delay = || self.context.security.delay(&self.context.caller, Quota::FetchBytes);
        if let Some(wait) = delay() {
            sleep(wait.min(self.quota_wait)).await;
            if delay().is_some() {
                return (self.items.iter().map(Item::unread).collect(), false);
            }
        }
        let patience = waiter.alarm.after(Duration::from_millis(limits::REPAIR_WAIT_MS));
        let mut downloads = Downloads::default();
        let mut round = self.read_all(&[], &mut downloads).await;
        let waits = self.waits();
        let (mut watcher, mut idle, mut woken) = (None, Vec::new(), Vec::new());
        while !self.is_enough(&round) && (waits || self.is_held_up(&round)) {
            let watcher = watcher.get_or_insert_with(|| waiter.watcher());
            let _watches = self.watch(watcher, &round.found, &mut idle).await;
            // Read again after watching: records that arrived in between wake nothing. Idle items were checked after it.
            let is_idle = |(found, watch): (&PollResult, &Option<Watch>)| {
                watch.is_some() && matches!(found, PollResult::Nothing) && !round.is_downloading
            };
            if !round.found.iter().zip(&idle).all(is_idle) {
                round = self.read_all(&idle, &mut downloads).await;
            }
            let held_up = self.is_held_up(&round);
            if self.is_enough(&round) || !(waits || held_up) {
                break;
            }
            let mut until = if held_up { patience } else { deadline };
            if round.found.iter().any(PollResult::is_outage) {
                until = until.min(waiter.alarm.after(Duration::from_millis(limits::REMOTE_ERROR_PAUSE_MS)));
            }
            tokio::select! {
                biased;
                () = &mut waiter.stopping => break,
                () = waiter.alarm.at(until) => break,
                () = watcher.woken() => watcher.take(&mut woken),
                () = async { others.unwrap_or(watcher).woken().await }, if others.is_some() => return (round.found, true),
                _ = downloads.ready() => {}
            }
            for number in woken.drain(..) {
                idle[number as usize] = None;
            }
        }
        if let Some(ahead) = self.ahead {
            ahead.note_backlog(round.backlog_bytes, round.is_old);
        }
        for (item, found) in self.items.iter().zip(&round.found) {
            if let (Ok(partition), PollResult::Batches(batches)) = (&item.view, found) {
                self.context.note_fetched(&partition.0, batches);
            }
        }
        (round.found, false)
    }

    /// Watches all items. The watches of idle ones stay in `idle` until they wake the poll; the others are returned.
    async fn watch(
        &self,
        watcher: &Arc<Watcher>,
        found: &[PollResult],
        idle: &mut Vec<Option<Watch>>,
    ) -> Vec<Watch> {
        idle.resize_with(self.items.len(), || None);
        let (mut watches, mut steps) = (Vec::new(), self.context.steps());
        for (number, ((item, found), idle)) in (0..).zip(self.items.iter().zip(found).zip(idle)) {
            let (Ok(PartitionHandle(view)), None) = (&item.view, &*idle) else { continue };
            steps.item().await;
            if matches!(found, PollResult::Nothing) {
                *idle = item.watch_if_idle(self.context, self.visibility, watcher, number);
            }
            if matches!(found, PollResult::Damage) {
                watches.push(view.watch_repair(self.context.shard, watcher, number));
            } else if idle.is_none() {
                watches.push(view.watch(self.context.shard, watcher, number));
            }
        }
        watches
    }

    fn waits(&self) -> bool {
        // Items that are left out may have records.
        self.min_bytes > 0 && !self.max_wait.is_zero() && self.items.iter().all(|item| item.max_bytes > 0)
    }

    /// Whether there is nothing to respond with because records are damaged or being downloaded. Kafka's clients poll again,
    /// and their other requests wait behind this one.
    fn is_held_up(&self, round: &Round) -> bool {
        let awaits_download = round.is_downloading && !(self.sizes == Sizes::Exact && self.waits());
        round.found.iter().all(|found| found.bytes() == 0)
            && (awaits_download || round.found.iter().any(|found| matches!(found, PollResult::Damage)))
    }

    fn is_enough(&self, round: &Round) -> bool {
        let bytes: usize = round.found.iter().map(PollResult::bytes).sum();
        let refused =
            round.found.iter().any(|found| matches!(found, PollResult::Refused(_)) && !found.is_outage());
        // Exact limits may keep a response below `min_bytes` however many records arrive.
        let is_full = self.sizes == Sizes::Exact && round.is_cut;
        // Waiting would delay the records after an aborted range, and read it again.
        let has_passed = round.omitted_bytes >= limits::READ_OMITTED_BYTES_MAX;
        refused
            || is_full
            || has_passed
            || round.is_cold_cut
            || (bytes >= self.min_bytes && !self.is_held_up(round))
    }

    /// Reads the items, except those with a watch in `idle`.
    async fn read_all(&self, idle: &[Option<Watch>], downloads: &mut Downloads) -> Round {
        let mut round = Round {
            found: Vec::with_capacity(self.items.len()),
            left: self.max_bytes,
            is_cut: false,
            is_cold_cut: false,
            is_downloading: false,
            omitted_bytes: 0,
            backlog_bytes: 0,
            is_old: false,
            began_ms: self.context.clock.now().mono_ms,
            next: Vec::new(),
        };
        let (mut steps, mut misses) = (self.context.steps(), 0);
        for (at, item) in self.items.iter().enumerate() {
            if idle.get(at).is_some_and(Option::is_some) {
                round.found.push(PollResult::Nothing);
                continue;
            }
            steps.item().await;
            let found = if item.max_bytes == 0 || (round.left == 0 && self.sizes == Sizes::About) {
                item.unread()
            } else {
                self.read(item, &mut round, downloads).await.unwrap_or_else(PollResult::Refused)
            };
            misses += usize::from(matches!(found, PollResult::NoRoom) && round.left < item.max_bytes);
            round.left =
                if misses < limits::FETCH_MISSES_MAX { round.left.saturating_sub(found.bytes()) } else { 0 };
            round.found.push(found);
        }
        // After a full answer other partitions have their turn.
        if let Some(ahead) = self.ahead.filter(|_| round.left > 0 && misses == 0 && !round.next.is_empty()) {
            ahead.begin(&self.context.readers, std::mem::take(&mut round.next));
        }
        if self.sizes == Sizes::Exact {
            self.limit_gaps(&mut round);
        }
        round
    }

    /// A gap may be sent as an empty batch, so it needs room too. Records come first.
    fn limit_gaps(&self, round: &mut Round) {
        for found in round.found.iter_mut().filter(|found| matches!(found, PollResult::Gap { .. })) {
            if round.left < HEADER_BYTES && round.left < self.max_bytes {
                *found = PollResult::NoRoom;
            }
            round.left = round.left.saturating_sub(HEADER_BYTES);
        }
    }

    /// Reads one item.
    async fn read(
        &self,
        item: &Item,
        round: &mut Round,
        downloads: &mut Downloads,
    ) -> Result<PollResult, Refusal> {
        if item.is_idle(self.context, self.visibility) {
            return Ok(PollResult::Nothing);
        }
        let partition @ PartitionHandle(view) = item.view.as_ref().map_err(Clone::clone)?;
        if self.reads_followers && followers::is_follower(self.context, view) {
            let readable = followers::readable(self.context, view, item.offset, item.epoch, self.visibility)?;
            let Some(readable) = readable else { return Ok(PollResult::Nothing) };
            return match self.read_range(item, partition, readable, round, downloads).await {
                // The leader may have what is damaged or deleted here.
                Ok(PollResult::Damage) | Err(_) => Err(locate::not_leader(&self.context.views, view.id)),
                found => found,
            };
        }
        let Some(readable) = reading::readable(self.context, view, item.offset, item.epoch, self.visibility)?
        else {
            let serves = reading::serves(&self.context.views, view, &view.state())?;
            return Ok(if serves { PollResult::Nothing } else { PollResult::Leaderless });
        };
        self.read_range(item, partition, readable, round, downloads).await
    }

    /// Reads as much of `readable` as the limits allow.
    async fn read_range(
        &self,
        item: &Item,
        partition @ PartitionHandle(view): &PartitionHandle,
        readable: Readable,
        round: &mut Round,
        downloads: &mut Downloads,
    ) -> Result<PollResult, Refusal> {
        if round.omitted_bytes >= limits::FETCH_OMITTED_BYTES_MAX {
            return Ok(PollResult::NoRoom);
        }
        if self.is_overdue(round) {
            round.is_cut = true;
            return Ok(PollResult::NoRoom);
        }
        let (reader, from, max_bytes) = (readable.reader, item.offset, item.max_bytes.min(round.left));
        let limit = match self.sizes {
            Sizes::About => ReadLimit::About(max_bytes),
            Sizes::Exact if round.left == self.max_bytes => ReadLimit::FirstOrAtMost(max_bytes),
            Sizes::Exact => ReadLimit::AtMost(max_bytes),
        };
        let is_strict = matches!(limit, ReadLimit::AtMost(_));
        let wanted = Wanted { partition: view.id, reader, from, max_bytes, visibility: self.visibility };
        let read = if is_strict && max_bytes < HEADER_BYTES {
            Ok(ReadBatches::empty(from))
        } else if let Some(ahead) = self.ahead
            && let Some(read) = ahead.take(&wanted).await
            && !(is_strict && read.bytes > max_bytes)
        {
            Ok(read)
        } else {
            self.read_log(&wanted, readable.end, limit).await?
        };
        round.is_cold_cut |= read.as_ref().is_ok_and(|read| {
            (from.plus(1)..readable.end).contains(&read.next_offset) && from < wanted.reader.local_start()
        });
        round.omitted_bytes += read.as_ref().map_or(0, |read| read.omitted_bytes);
        match read {
            Ok(read) if read.batches.is_empty() && is_strict && read.next_offset < readable.end => {
                round.is_cut = true;
                let gap = PollResult::Gap { next: read.next_offset, has_omitted: true };
                Ok(if read.omitted_bytes > 0 { gap } else { PollResult::NoRoom })
            }
            Ok(read) if read.batches.is_empty() && read.next_offset > item.offset => {
                Ok(PollResult::Gap { next: read.next_offset, has_omitted: read.has_omitted })
            }
            Ok(read) => {
                if read.bytes > 0 && read.next_offset < readable.end {
                    round.is_cut = true;
                    round.backlog_bytes += read.bytes;
                    round.is_old |= !wanted.reader.is_recent(from);
                }
                if read.bytes >= limits::READ_AHEAD_FROM_BYTES {
                    round.next.push((Wanted { from: read.next_offset, ..wanted }, readable.end));
                }
                Ok(PollResult::Batches(read.batches))
            }
            Err(error) => match reading::failure(self.context, view, item.offset, error) {
                Failure::Repair(_) => Ok(PollResult::Damage),
                Failure::Download(offset) => {
                    downloads.start(self.context, partition, offset, round.found.len() as u32);
                    round.is_downloading = true;
                    Ok(PollResult::Nothing)
                }
                Failure::Refused(refusal) => Err(refusal),
            },
        }
    }

    /// Whether to respond with the records read so far. Reading all partitions from a busy disk could outlast the client's timeout.
    fn is_overdue(&self, round: &Round) -> bool {
        round.left < self.max_bytes
            && self.context.clock.now().mono_ms >= round.began_ms + limits::FETCH_DISK_WAIT_MS
            && self.context.readers.is_disk_busy()
    }

    /// Reads once, or else to the end of an accepted loss, or of an aborted range if the client cannot stop in it.
    async fn read_log(
        &self,
        wanted: &Wanted,
        end: Offset,
        limit: ReadLimit,
    ) -> Result<Result<ReadBatches, ReadError>, Refusal> {
        let (readers, mut from) = (&self.context.readers, wanted.from);
        let mut has_skipped = false;
        loop {
            let read = readers.read(&wanted.reader, (from, end), limit, self.visibility).await;
            let read = read.map_err(|error| Refusal::Internal { why: error.to_string() })?;
            if let Err(error) = &read
                && self.skips_accepted_losses
                && let Some(lost) = accepted_losses::skippable(&wanted.reader, error)
            {
                from = lost.last.plus(1);
                has_skipped = true;
                if from >= end {
                    return Ok(Ok(ReadBatches { has_omitted: true, ..ReadBatches::empty(end) }));
                }
                continue;
            }
            match read.map(|step| ReadBatches { has_omitted: step.has_omitted || has_skipped, ..step }) {
                Ok(step) if !self.stops_in_aborted => {
                    let is_cut = step.omitted_bytes >= limits::READ_OMITTED_BYTES_MAX
                        || (step.omitted_bytes > 0 && step.next_offset < wanted.reader.local_start());
                    if !is_cut || !step.batches.is_empty() || step.next_offset >= end {
                        return Ok(Ok(ReadBatches { omitted_bytes: 0, ..step }));
                    }
                    from = step.next_offset;
                }
                // The range may be larger than the cache, so another attempt must not begin at its start.
                Err(ReadError::Remote { offset }) if from > wanted.from => {
                    readers.cold().download(&wanted.reader, offset).await
                }
                read => return Ok(read),
            }
        }
    }
}

/// One pass over the items of a poll.
struct Round {
    found: Vec<PollResult>,
    /// The bytes that the response still has room for.
    left: usize,
    /// Whether a partition has more records than were read.
    is_cut: bool,
    /// The same for a read from the remote store. It ends with the cached records, and nothing signals further ones.
    is_cold_cut: bool,
    is_downloading: bool,
    /// The size of the aborted batches that were passed.
    omitted_bytes: usize,
    /// What was read of partitions that have more records, and whether some of that is older than their recent tails.
    backlog_bytes: usize,
    is_old: bool,
    began_ms: u64,
    /// The reads that are worth beginning for the next poll, with their ends.
    next: Vec<(Wanted, Offset)>,
}

impl PollResult {
    fn is_outage(&self) -> bool {
        matches!(self, PollResult::Refused(Refusal::RemoteUnavailable { .. }))
    }

    fn bytes(&self) -> usize {
        match self {
            PollResult::Batches(batches) => batches.iter().map(Bytes::len).sum(),
            PollResult::Nothing
            | PollResult::Damage
            | PollResult::Leaderless
            | PollResult::Gap { .. }
            | PollResult::NoRoom
            | PollResult::Refused(_) => 0,
        }
    }
}

#[cfg(test)]
mod tests;
