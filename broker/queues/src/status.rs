//! Responds to the requests that change nothing.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use caudal_broker_base::refusal::GroupRefusal;

use crate::limits::{
    FINISHED_SPANS_MAX, GROWN_BYTES_MAX, LEASE_BYTES_MAX, LEASE_RECORDS_MAX, PARKED_KEYS_MAX,
};
use crate::queue::Queue;
use crate::window::{State, Window};
use crate::{
    Action, DeadRecord, DeadRecords, Holder, Parked, Partition, Progress, Queues, Request, Response, Span,
    Status,
};

impl Queues {
    /// Responds from the applied state. A request that needs more than that is `outdated`, so that its sender repeats it.
    ///
    /// # Errors
    /// The queue does not exist.
    pub fn query(&self, request: &Request) -> Result<Response, GroupRefusal> {
        let unknown = || GroupRefusal::UnknownQueue { queue: request.queue.clone() };
        let queue = || self.queues.get(&request.queue).ok_or_else(unknown);
        Ok(match &request.action {
            Some(Action::Get(())) => queue()?.defined(),
            Some(Action::Describe(with_finished)) => {
                let spans = if *with_finished { FINISHED_SPANS_MAX } else { 0 };
                let holders = queue()?.holders(self.clock_ms);
                let status = Status { holders, ..self.status(&request.queue, queue()?, spans) };
                Response { statuses: vec![status], ..Response::default() }
            }
            Some(Action::List(_)) => {
                if let Some(selection) = &request.selection {
                    return Ok(self.select(selection));
                }
                let statuses = self.queues.iter().map(|(name, queue)| self.status(name, queue, 0)).collect();
                Response { statuses, ..Response::default() }
            }
            Some(Action::ListDead(_)) => {
                let dead = self.queues.iter().filter(|(_, queue)| queue.ledger.counts.dead > 0);
                Response { names: dead.map(|(name, _)| name.clone()).collect(), ..Response::default() }
            }
            Some(Action::Dead(after)) => {
                Response { dead: Some(queue()?.dead_after(after)), ..queue()?.defined() }
            }
            _ => Response { outdated: true, ..queue()?.defined() },
        })
    }

    fn status(&self, name: &str, queue: &Queue, mut spans_left: usize) -> Status {
        let progress = |(partition, window): (&Partition, &Window)| {
            let progress = queue.progress(*partition, window, spans_left);
            spans_left -= progress.position.finished.len();
            progress
        };
        Status {
            name: name.to_owned(),
            definition: queue.definition.clone(),
            counts: queue.ledger.counts,
            totals: queue.ledger.totals,
            partitions: queue.windows.iter().map(progress).collect(),
            is_full: self.space_of(queue) == 0
                || queue.ledger.counts.parked_keys >= PARKED_KEYS_MAX
                || self.usage.fixed_bytes >= GROWN_BYTES_MAX,
            mark: queue.mark.max(queue.last_eviction),
            version: self.last_id,
            ..Status::default()
        }
    }
}

impl Queue {
    fn progress(&self, partition: Partition, window: &Window, spans: usize) -> Progress {
        let next = window.admitted_to();
        let open = window.open.range(..next).map(|(offset, _)| *offset);
        let skipped = window.skipped.iter().map(|(&first, &last)| Span { first, last });
        let progress = Progress::new(partition, open, next, skipped, spans);
        let oldest = window.open.get(&progress.position.offset);
        Progress {
            parked: (!window.parked.is_empty()).then(|| Parked {
                keys: window.parked.clone(),
                open: window.open.keys().copied().collect(),
                scanned_to: window.next,
            }),
            deliveries: oldest.map_or(0, |record| record.deliveries),
            receiver: match oldest.map(|record| record.state) {
                Some(State::Leased { lease, .. }) => self.ledger.leases[&lease].receiver.clone(),
                _ => String::new(),
            },
            ..progress
        }
    }

    fn holders(&self, clock_ms: u64) -> Vec<Holder> {
        let mut holders = BTreeMap::new();
        for lease in self.ledger.leases.values() {
            let held_ms = clock_ms.saturating_sub(lease.began_ms);
            let new = || Holder { receiver: lease.receiver.clone(), records: 0, held_ms };
            holders.entry(&lease.receiver).or_insert_with(new).records += lease.records;
        }
        holders.into_values().collect()
    }

    /// As many as a lease would have.
    fn dead_after(&self, after: &DeadRecord) -> DeadRecords {
        let all = self.windows.range(after.partition..).flat_map(|(&partition, window)| {
            let start = if partition == after.partition { Excluded(after.offset) } else { Unbounded };
            window.dead.range((start, Unbounded)).map(move |&offset| {
                let record = window.open[&offset];
                let rejected = record.state == State::Dead { rejected: true };
                DeadRecord { partition, offset, deliveries: record.deliveries, rejected, bytes: record.bytes }
            })
        });
        let mut bytes = 0;
        let records = all.take(LEASE_RECORDS_MAX as usize).take_while(|record| {
            let fits = bytes < u64::from(LEASE_BYTES_MAX);
            bytes += u64::from(record.bytes);
            fits
        });
        DeadRecords { mark: self.mark, records: records.collect() }
    }
}
