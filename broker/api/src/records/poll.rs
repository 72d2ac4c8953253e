//! The long poll of a fetch: it ends when there are enough records in its partitions, or when its time is over.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::Offset;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::lifecycle::Phase;
use caudal_broker_runtime::partition_view::{PartitionView, Watch};
use caudal_broker_runtime::watcher::Watcher;
use caudal_broker_state::Quota;
use tokio::time::{Sleep, sleep};

use super::partition::PartitionHandle;
use super::read_ahead::{ReadAhead, Wanted};
use super::reading::{self, Failure};
use crate::{RequestContext, limits};

/// One item of a request.
pub struct Item {
    /// Its partition, or why that cannot be read.
    pub view: Result<PartitionHandle, Refusal>,
    /// The first offset to read.
    pub offset: Offset,
    /// The leader epoch that the client knows.
    pub epoch: Option<i32>,
    /// How many bytes to read, about.
    pub max_bytes: usize,
}

impl Item {
    fn unread(&self) -> PollResult {
        self.view.as_ref().err().cloned().map_or(PollResult::Nothing, PollResult::Refused)
    }
}

/// The result of one item.
pub enum PollResult {
    /// There are no records from the offset on yet.
    Nothing,
    /// The records are damaged, and being repaired.
    Damage,
    /// The partition has no leader, or only a new one: whether there are records is not known.
    Leaderless,
    /// Whole batches; the first one contains the offset.
    Batches(Vec<Bytes>),
    /// The offsets before this one were skipped, and no record follows yet.
    Gap(Offset),
    /// The item cannot be read.
    Refused(Refusal),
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
    /// How many bytes all items together may return, about.
    pub max_bytes: usize,
    /// Set if the next poll of the same connection is likely to go on after this one.
    pub ahead: Option<&'a ReadAhead>,
}

impl Poll<'_> {
    /// Reads until there are enough records, an item is refused, the time is over or the broker stops. A repair of damaged
    /// records is waited for even when `max_wait` is over.
    pub async fn run(&self) -> Vec<PollResult> {
        let over = sleep(self.max_wait);
        tokio::pin!(over);
        self.run_beside(&Watcher::default(), over).await.0
    }

    /// As [`Poll::run`], for some of the partitions that a client reads. `others` watches the rest, which have no records yet.
    /// Returns `true` if the wait ended because one of those has records now: the results are then not charged to the caller,
    /// and the poll must be repeated. The wait also ends with `over`.
    pub async fn run_beside(&self, others: &Watcher, mut over: Pin<&mut Sleep>) -> (Vec<PollResult>, bool) {
        let delay = || self.context.security.delay(&self.context.caller, Quota::FetchBytes);
        if let Some(wait) = delay() {
            sleep(wait.min(Duration::from_millis(limits::QUOTA_FETCH_WAIT_MS))).await;
            if delay().is_some() {
                return (self.items.iter().map(Item::unread).collect(), false);
            }
        }
        let patience = sleep(Duration::from_millis(limits::REPAIR_WAIT_MS));
        let stopping = self.context.life.reached(Phase::Stopping);
        tokio::pin!(patience, stopping);
        let mut found = self.read_all().await;
        let waits = self.min_bytes > 0 && !self.max_wait.is_zero();
        let watcher = Watcher::new();
        while !self.is_enough(&found) && (waits || is_held_up(&found)) {
            // Read again after watching: records that arrived in between wake nothing.
            let _watches = self.watch(&watcher, &found);
            found = self.read_all().await;
            let held_up = is_held_up(&found);
            if self.is_enough(&found) || !(waits || held_up) {
                break;
            }
            tokio::select! {
                () = watcher.woken() => watcher.take(&mut Vec::new()),
                () = others.woken() => return (found, true),
                () = &mut over, if !held_up => break,
                () = &mut patience, if held_up => break,
                () = &mut stopping => break,
            }
        }
        for (item, found) in self.items.iter().zip(&found) {
            if let (Ok(partition), PollResult::Batches(batches)) = (&item.view, found) {
                self.context.note_fetched(&partition.0, batches);
            }
        }
        (found, false)
    }

    fn watch(&self, watcher: &Arc<Watcher>, found: &[PollResult]) -> Vec<Watch> {
        let items = self.items.iter().zip(found);
        let views = items.filter_map(|(item, found)| Some((&item.view.as_ref().ok()?.0, found)));
        let watch = |(view, found): (&Arc<PartitionView>, &PollResult)| match found {
            PollResult::Damage => view.watch_repair(self.context.shard, watcher, 0),
            _ => view.watch(self.context.shard, watcher, 0),
        };
        views.map(watch).collect()
    }

    fn is_enough(&self, found: &[PollResult]) -> bool {
        let bytes: usize = found.iter().map(PollResult::bytes).sum();
        let refused = found.iter().any(|found| matches!(found, PollResult::Refused(_)));
        refused || (bytes >= self.min_bytes && !is_held_up(found))
    }

    async fn read_all(&self) -> Vec<PollResult> {
        let mut left = self.max_bytes;
        let (mut all, mut next) = (Vec::with_capacity(self.items.len()), Vec::new());
        let mut steps = self.context.steps();
        for item in &self.items {
            steps.item().await;
            let found = match left {
                0 => item.unread(),
                _ => self.read(item, left, &mut next).await.unwrap_or_else(PollResult::Refused),
            };
            left = left.saturating_sub(found.bytes());
            all.push(found);
        }
        // After a full answer other partitions have their turn.
        if let Some(ahead) = self.ahead.filter(|_| left > 0 && !next.is_empty()) {
            ahead.begin(&self.context.readers, next);
        }
        all
    }

    /// Reads one item. If it is worth reading ahead, `next` gets the read that follows.
    async fn read(
        &self,
        item: &Item,
        left: usize,
        next: &mut Vec<(Wanted, Offset)>,
    ) -> Result<PollResult, Refusal> {
        let view = &item.view.as_ref().map_err(Clone::clone)?.0;
        let Some(readable) = reading::readable(self.context, view, item.offset, item.epoch)? else {
            let serves = reading::serves(&self.context.views, view, &view.state())?;
            return Ok(if serves { PollResult::Nothing } else { PollResult::Leaderless });
        };
        let (reader, from, max_bytes) = (readable.reader, item.offset, item.max_bytes.min(left));
        let wanted = Wanted { partition: view.id, reader, from, max_bytes };
        let read = if let Some(ahead) = self.ahead
            && let Some(read) = ahead.take(&wanted).await
        {
            Ok(read)
        } else {
            let read = self.context.readers.read(&wanted.reader, from, readable.end, max_bytes).await;
            read.map_err(|error| Refusal::Internal { why: error.to_string() })?
        };
        match read {
            Ok(read) if read.batches.is_empty() && read.next_offset > item.offset => {
                Ok(PollResult::Gap(read.next_offset))
            }
            Ok(read) => {
                if read.bytes >= limits::READ_AHEAD_FROM_BYTES {
                    next.push((Wanted { from: read.next_offset, ..wanted }, readable.end));
                }
                Ok(PollResult::Batches(read.batches))
            }
            Err(error) => match reading::failure(self.context, view, item.offset, error) {
                Failure::Repair(_) => Ok(PollResult::Damage),
                Failure::Refused(refusal) => Err(refusal),
            },
        }
    }
}

impl PollResult {
    fn bytes(&self) -> usize {
        match self {
            PollResult::Batches(batches) => batches.iter().map(Bytes::len).sum(),
            PollResult::Nothing
            | PollResult::Damage
            | PollResult::Leaderless
            | PollResult::Gap(_)
            | PollResult::Refused(_) => 0,
        }
    }
}

/// Whether there is nothing to answer with because records are damaged.
fn is_held_up(found: &[PollResult]) -> bool {
    found.iter().all(|found| found.bytes() == 0)
        && found.iter().any(|found| matches!(found, PollResult::Damage))
}
