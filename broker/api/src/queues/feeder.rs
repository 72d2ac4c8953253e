//! Reads the topics of a queue on its coordinator's broker, and reports the records to admit. A queue without receivers does
//! no work.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_queues::{Action, Admit, Definition, Demand, Filter, Request, Scan, Status, WantedScan};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::chunks::{Found, Read};
use super::limits::{ADMIT_RECORDS_MAX, FEEDING_MS, INDEX_AT_ONCE_BYTES, READ_BYTES, UNREADABLE_MS};
use super::positions::topic_name;
use super::scanner::Scanner;
use crate::RequestContext;
use crate::errors::mismatched_reply;
use crate::limits::{RELAY_PAUSE_MS, RELAY_POLL_MS_MAX};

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
    pub(super) fn keep_feeding(&self, context: &RequestContext, queue: &str) {
        let (mut feeders, until_ms) = (self.0.lock(), context.clock.now().mono_ms + FEEDING_MS);
        if let Some(feeding) = feeders.get_mut(queue) {
            feeding.until_ms = until_ms;
            return;
        }
        feeders.insert(queue.to_owned(), Feeding { until_ms, ..Feeding::default() });
        let (context, queue, filter) = (context.clone(), queue.to_owned(), Filter::All(Vec::new()));
        tokio::spawn(Feeder { context, queue, definition: Definition::default(), filter, turn: 0 }.run());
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
    context: RequestContext,
    queue: String,
    definition: Definition,
    filter: Filter,
    /// Rotates the partitions, because one step may not have space for all.
    turn: usize,
}

impl Feeder {
    async fn run(mut self) {
        while self.context.queues.feeders.continues(&self.queue, self.context.clock.now().mono_ms) {
            if self.step().await.is_err() && timeout(2 * PAUSE, self.context.stopping()).await.is_ok() {
                return;
            }
        }
    }

    async fn demand(&self, known: Demand) -> Result<Demand, Refusal> {
        let response = self.context.coordinate_here(Request::new(&self.queue, Action::Demand(known))).await?;
        response.demand.ok_or_else(mismatched_reply)
    }

    async fn step(&mut self) -> Result<(), Refusal> {
        let demand = self.demand(Demand::default()).await?;
        if demand.revision != self.definition.revision {
            let response = self.context.coordinate_here(Request::new(&self.queue, Action::Get(()))).await?;
            let definition = response.definition.ok_or_else(mismatched_reply)?;
            self.filter = Filter::parse(&definition.rules.filter).map_err(|why| Refusal::Internal { why })?;
            self.definition = definition;
            return Ok(());
        }
        let mut wanted = demand.scans.clone();
        wanted.rotate_left(self.turn % demand.scans.len().max(1));
        let found = self.read(&wanted, 0).await;
        self.note_error(&wanted, &found);
        let mut scans = self.scans(&wanted, &found);
        if scans.is_empty() {
            // Partitions that fail are tried again soon, and must not end the wait for the others.
            let healthy: Vec<_> =
                wanted.iter().zip(&found).filter(|(_, it)| it.is_ok()).map(|(it, _)| *it).collect();
            tokio::select! {
                found = self.read(&healthy, RELAY_POLL_MS_MAX), if !healthy.is_empty() => scans = self.scans(&healthy, &found),
                changed = self.demand(demand.clone()) => return changed.map(drop),
                () = sleep(Duration::from_millis(UNREADABLE_MS.into())), if healthy.len() < wanted.len() => return Ok(()),
            }
        }
        if scans.is_empty() {
            return Err(Refusal::LeaderNotReady);
        }
        self.turn = self.turn.wrapping_add(scans.len());
        let admit = Request::new(&self.queue, Action::Admit(Admit { mark: demand.mark, scans }));
        self.context.coordinate_here(Request { revision: demand.revision, ..admit }).await.map(drop)
    }

    async fn read(&self, wanted: &[WantedScan], wait_ms: u32) -> Vec<Found> {
        let bytes = (READ_BYTES / wanted.len().max(1)).max(INDEX_AT_ONCE_BYTES);
        let reads: Vec<Read> =
            wanted.iter().map(|it| Read { partition: it.partition, from: it.from, bytes }).collect();
        self.context.chunks(&self.definition.rules, &reads, wait_ms).await
    }

    fn note_error(&self, wanted: &[WantedScan], found: &[Found]) {
        let error = wanted.iter().zip(found).find_map(|(WantedScan { partition, .. }, found)| {
            let error = found.as_ref().err()?;
            Some(format!("{}:{}: {error}", topic_name(&self.definition, *partition), partition.number))
        });
        if let Some(feeding) = self.context.queues.feeders.0.lock().get_mut(&self.queue) {
            feeding.error = error.unwrap_or_default();
        }
    }

    fn scans(&self, wanted: &[WantedScan], found: &[Found]) -> Vec<Scan> {
        let (mut scans, mut left) = (Vec::new(), ADMIT_RECORDS_MAX);
        let scanner =
            Scanner { queue: &self.queue, filter: &self.filter, ordered: self.definition.rules.ordered };
        for (wanted, found) in wanted.iter().zip(found) {
            // The chunk of a deleted topic has no end.
            if let (Ok(Some(chunk)), 1..) = (found, left)
                && chunk.to < i64::MAX
            {
                let scan =
                    scanner.scan(wanted.partition, wanted.from, chunk, left.min(wanted.records as usize));
                left -= scan.steps.len();
                scans.push(scan);
            }
        }
        scans
    }
}
