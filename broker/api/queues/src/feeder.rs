//! Reads the topics of a queue on its coordinator's broker, and reports the records to admit. A queue without receivers does
//! no work.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_api::errors::mismatched_reply;
use caudal_broker_api::limits::RELAY_PAUSE_MS;
use caudal_broker_base::ids::Offset;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_queues::{Action, Admit, Definition, Demand, Filter, Request, Scan, Status, WantedScan};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::chunks::{Chunk, Found, Read};
use super::forward::Holds;
use super::idle_partitions::IdlePartitions;
use super::limits::{
    ADMIT_RECORDS_MAX, FEEDING_MS, INDEX_AT_ONCE_BYTES, READ_BYTES, SKIPPED_MS, UNREADABLE_MS,
};
use super::positions::topic_name;
use super::scanner::Scanner;
use super::skipped::Skipped;
use crate::QueueContext;

const PAUSE: Duration = Duration::from_millis(RELAY_PAUSE_MS);

/// The queues that are being fed.
#[derive(Default)]
pub(super) struct Feeders(Mutex<BTreeMap<String, Feeding>>);

#[derive(Default)]
struct Feeding {
    until_ms: u64,
    /// Why the latest scan of a partition has failed.
    error: String,
}

impl Feeders {
    /// Called for each request for a lease.
    pub(super) fn keep_feeding(&self, context: &QueueContext, queue: &str) {
        let (mut feeders, until_ms) = (self.0.lock(), context.now().mono_ms + FEEDING_MS);
        if let Some(feeding) = feeders.get_mut(queue) {
            feeding.until_ms = until_ms;
            return;
        }
        feeders.insert(queue.to_owned(), Feeding { until_ms, ..Feeding::default() });
        let (context, queue, filter) = (context.clone(), queue.to_owned(), Filter::All(Vec::new()));
        let definition = Definition::default();
        let idle = IdlePartitions::new(&context, &definition.rules);
        tokio::spawn(
            Feeder {
                context,
                queue,
                definition,
                filter,
                turn: 0,
                skipped: Skipped::default(),
                skipped_due_ms: 0,
                holds: Holds::default(),
                idle,
                known_demand: None,
            }
            .run(),
        );
    }

    pub(super) fn report(&self, status: &mut Status) {
        if let Some(feeding) = self.0.lock().get(&status.name) {
            (status.has_receivers, status.scan_error) = (true, feeding.error.clone());
        }
    }

    /// Whether a feeder continues. If not, the next request for a lease starts another.
    fn continues(&self, queue: &str, now_ms: u64) -> bool {
        let mut feeders = self.0.lock();
        let continues = feeders.get(queue).is_some_and(|feeding| now_ms < feeding.until_ms);
        if !continues {
            feeders.remove(queue);
        }
        continues
    }
}

struct Feeder {
    context: QueueContext,
    queue: String,
    definition: Definition,
    filter: Filter,
    /// Rotates the partitions, because one step may not have space for all.
    turn: usize,
    skipped: Skipped,
    skipped_due_ms: u64,
    holds: Holds,
    idle: IdlePartitions,
    /// The demand at the end of the last step's wait. The next step need not ask for it.
    known_demand: Option<Demand>,
}

impl Feeder {
    async fn run(mut self) {
        while self.context.memory.feeders.continues(&self.queue, self.context.now().mono_ms) {
            if self.step().await.is_err() && timeout(2 * PAUSE, self.context.api.stopping()).await.is_ok() {
                return;
            }
        }
    }

    async fn step(&mut self) -> Result<(), Refusal> {
        let demand = match self.known_demand.take() {
            Some(demand) => demand,
            None => next_demand(&self.context, &self.queue, Demand::default()).await?,
        };
        if demand.revision != self.definition.revision {
            let response = self.context.coordinate_here(Request::new(&self.queue, Action::Get(()))).await?;
            let definition = response.definition.ok_or_else(mismatched_reply)?;
            self.filter = Filter::parse(&definition.rules.filter).map_err(|why| Refusal::Internal { why })?;
            self.idle = IdlePartitions::new(&self.context, &definition.rules);
            (self.definition, self.skipped) = (definition, Skipped::default());
            return Ok(());
        }
        let mut wanted = demand.scans.clone();
        wanted.rotate_left(self.turn % demand.scans.len().max(1));
        self.idle.refresh();
        wanted.retain(|it| {
            !self.idle.is_idle(&self.context, it.partition.into(), Offset(self.skipped.next(it)))
        });
        self.holds.refresh(&self.context.memory.ended_holds, &self.queue);
        let hold = self.remove_held(&mut wanted);
        let mut found = self.context.probe_chunks(&self.definition.rules, &self.reads(&wanted)).await;
        self.note_error(&wanted, &found);
        if !has_chunks(&found) {
            // Partitions that fail are tried again soon, and must not end the wait for the others.
            wanted = wanted.iter().zip(&found).filter(|(_, it)| it.is_ok()).map(|(it, _)| *it).collect();
            let (reads, has_failed) = (self.reads(&wanted), wanted.len() < found.len());
            let due_in_ms = self.skipped_due_ms.saturating_sub(self.context.now().mono_ms);
            found = tokio::select! {
                found = self.context.poll_chunks(&self.definition.rules, &reads), if !reads.is_empty() => found,
                () = self.idle.changed() => {
                    self.known_demand = Some(demand);
                    return Ok(());
                }
                changed = next_demand(&self.context, &self.queue, demand.clone()) => {
                    self.known_demand = Some(changed?);
                    return Ok(());
                }
                () = sleep(Duration::from_millis(due_in_ms)), if !self.skipped.is_empty() => Vec::new(),
                () = sleep(Duration::from_millis(UNREADABLE_MS.into())), if has_failed => return Ok(()),
                () = sleep(hold.unwrap_or_default()), if hold.is_some() => return Ok(()),
            };
        }
        let (mut scans, now_ms) = (self.scans(&wanted, &found).await, self.context.now().mono_ms);
        if !scans.is_empty() || self.skipped_due_ms <= now_ms || self.definition.rules.filter.is_empty() {
            scans.extend(self.skipped.take());
        }
        if scans.is_empty() {
            return if has_chunks(&found) { Ok(()) } else { Err(Refusal::LeaderNotReady) };
        }
        self.skipped_due_ms = now_ms + SKIPPED_MS;
        let admit = Request::new(&self.queue, Action::Admit(Admit { mark: demand.mark, scans }));
        self.context.coordinate_here(Request { revision: demand.revision, ..admit }).await.map(drop)
    }

    /// Leaves out the rungs that still hold their next record. Returns the time until the first of these holds ends.
    fn remove_held(&self, wanted: &mut Vec<WantedScan>) -> Option<Duration> {
        let now_ms = self.context.now().wall_ms;
        let remaining = |it: &WantedScan| self.holds.remaining(it.partition, self.skipped.next(it), now_ms);
        let shortest = wanted.iter().filter_map(remaining).min();
        wanted.retain(|it| remaining(it).is_none());
        shortest
    }

    fn reads(&self, wanted: &[WantedScan]) -> Vec<Read> {
        let bytes = (READ_BYTES / wanted.len().max(1)).max(INDEX_AT_ONCE_BYTES);
        wanted.iter().map(|it| Read { partition: it.partition, from: self.skipped.next(it), bytes }).collect()
    }

    fn note_error(&self, wanted: &[WantedScan], found: &[Found]) {
        let error = wanted.iter().zip(found).find_map(|(WantedScan { partition, .. }, found)| {
            let error = found.as_ref().err()?;
            Some(format!("{}:{}: {error}", topic_name(&self.definition, *partition), partition.number))
        });
        if let Some(feeding) = self.context.memory.feeders.0.lock().get_mut(&self.queue) {
            feeding.error = error.unwrap_or_default();
        }
    }

    async fn scans(&mut self, wanted: &[WantedScan], found: &[Found]) -> Vec<Scan> {
        let (mut scans, mut left) = (Vec::new(), ADMIT_RECORDS_MAX);
        let scanner = Scanner {
            queue: &self.queue,
            filter: &self.filter,
            context: &self.context,
            definition: &self.definition,
        };
        let waiting = self.definition.waiting_topic(&self.queue);
        for ((wanted, found), read) in wanted.iter().zip(found).zip(self.reads(wanted)) {
            if let (Some(chunk), 1..) = (scannable(found), left) {
                let records_max = left.min(wanted.records as usize);
                let scan = match Some(read.partition.topic) == waiting {
                    true => self.holds.scan(read, chunk, records_max, self.context.now().wall_ms),
                    false => scanner.scan(read.partition, read.from, chunk, records_max).await,
                };
                if scan.to == scan.from {
                    continue;
                }
                left -= scan.steps.len();
                scans.extend(self.skipped.merge(wanted, scan));
                self.turn = self.turn.wrapping_add(1);
            }
        }
        scans
    }
}

/// Waits for a demand that differs from the known one, for a limited time.
async fn next_demand(context: &QueueContext, queue: &str, known: Demand) -> Result<Demand, Refusal> {
    let response = context.coordinate_here(Request::new(queue, Action::Demand(known))).await?;
    response.demand.ok_or_else(mismatched_reply)
}

fn scannable(found: &Found) -> Option<&Chunk> {
    // The chunk of a deleted topic has no end.
    found.as_ref().ok()?.as_deref().filter(|chunk| chunk.to < i64::MAX)
}

fn has_chunks(found: &[Found]) -> bool {
    found.iter().any(|found| scannable(found).is_some())
}
