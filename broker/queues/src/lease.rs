//! Chooses the records of a lease: the partitions take turns, and so do retries and untried records.

use std::ops::Bound::{Excluded, Unbounded};

use crate::cursor::Cursor;
use crate::ledger::OpenLease;
use crate::limits::{LEASE_BYTES_MAX, LEASE_RECORDS_MAX, READ_AHEAD_BYTES, RECEIVER_BYTES_MAX};
use crate::queue::Queue;
use crate::window::{Record, State, Window};
use crate::{Lease, Leased, Partition, Queues, Span};

/// What a queue can hand out.
#[derive(Debug, Default)]
pub struct Supply {
    /// An upper bound in an ordered queue.
    pub records: u64,
    /// How many receivers can get some of them.
    pub leases: u64,
    pub partitions: Vec<Partition>,
}

impl Lease {
    pub fn includes(&self, partition: &Partition) -> bool {
        (self.partitions.is_empty() || self.partitions.binary_search(partition).is_ok())
            && self.excluded.binary_search(partition).is_err()
    }
}

impl Queues {
    pub fn supply(&self, name: &str) -> Supply {
        let mut supply = Supply::default();
        let queue = self.queues.get(name).filter(|queue| queue.ledger.counts.ready > 0);
        let windows =
            queue.filter(|queue| queue.may_lease(self.usage.open_bytes)).map(|queue| &queue.windows);
        for (partition, window) in windows.into_iter().flatten().filter(|(_, it)| !it.leasable.is_empty()) {
            supply.records += window.ready_records;
            supply.leases += window.leasable.len() as u64;
            supply.partitions.push(*partition);
        }
        supply
    }

    /// Whether a receiver is below its own limits.
    pub fn may_hold_more(&self, name: &str, receiver: &str, lease: &Lease) -> bool {
        self.queues.get(name).is_some_and(|queue| queue.selection(receiver, lease).records > 0)
    }

    /// Whether the request with this nonce holds records.
    pub fn has_leased(&self, name: &str, nonce: u64) -> bool {
        self.queues.get(name).is_some_and(|queue| queue.ledger.by_nonce.contains_key(&nonce))
    }
}

/// The records that are chosen so far, and how much more the lease takes.
struct Selection {
    chosen: Vec<(Partition, i64, Record)>,
    records: u64,
    bytes: u64,
    attempts: u32,
}

impl Selection {
    /// Adds a record. Returns `false` if the lease is complete without it.
    fn add(&mut self, partition: Partition, offset: i64, record: Record) -> bool {
        // A record on its last attempt goes alone, so that a poison record does not take its neighbours along.
        let is_last = self.attempts > 0 && record.deliveries > 0 && record.deliveries >= self.attempts - 1;
        let fits = self.chosen.is_empty() || (!is_last && u64::from(record.bytes) <= self.bytes);
        if self.records == 0 || !fits {
            return false;
        }
        self.chosen.push((
            partition,
            offset,
            Record { deliveries: record.deliveries.saturating_add(1), ..record },
        ));
        self.records = if is_last { 0 } else { self.records - 1 };
        self.bytes = self.bytes.saturating_sub(record.bytes.into());
        true
    }

    /// Returns whether the lease takes records of further partitions.
    fn add_all(&mut self, partition: Partition, window: &Window, is_fair: bool) -> bool {
        // With a limit on attempts, the oldest retries cannot stay in front forever.
        let retries_forever = self.attempts == 0;
        let mut open = Cursor::new(&window.open);
        let add = |first: i64| {
            let record = *open.get(&first).expect("invariant: a leasable record is open");
            // A record that is delivered again is the only one of its key.
            let key = window.keys.get(&record.key).filter(|_| record.deliveries == 0);
            let later = key.into_iter().flat_map(|key| key.offsets.iter().skip(1));
            // Records that lie far apart would make each lease read much of the log.
            let reach = READ_AHEAD_BYTES / u64::from(record.bytes.max(1));
            let mut later = later
                .take_while(|offset| offset.abs_diff(first) <= reach)
                .map(|offset| (*offset, window.open[offset]))
                .take_while(|(_, record)| record.state == State::Ready && record.deliveries == 0);
            self.add(partition, first, record)
                && later.all(|(offset, record)| self.add(partition, offset, record))
        };
        if window.owes_untried && window.leasable.has_untried() {
            window.leasable.untried_first().all(add)
        } else if is_fair && retries_forever {
            window.leasable.retries_first().all(add)
        } else {
            window.leasable.oldest_first().all(add)
        }
    }
}

impl Queue {
    fn selection(&self, receiver: &str, lease: &Lease) -> Selection {
        let held = self.ledger.holders.get(receiver).copied().unwrap_or_default();
        let left = |limit: u64, held: u64| if limit == 0 { u64::MAX } else { limit.saturating_sub(held) };
        let records =
            left(lease.outstanding_records.into(), held.0).min(lease.records.min(LEASE_RECORDS_MAX).into());
        let bytes = left(lease.outstanding_bytes, held.1).min(lease.bytes.min(LEASE_BYTES_MAX).into());
        let records = if bytes == 0 || receiver.len() > RECEIVER_BYTES_MAX { 0 } else { records };
        Selection { chosen: Vec::new(), records, bytes, attempts: self.definition.rules.attempts }
    }

    pub(crate) fn lease(&mut self, receiver: &str, lease: &Lease, (id, nonce): (u64, u64)) -> Vec<Leased> {
        let mut selection = self.selection(receiver, lease);
        let in_turn =
            self.windows.range((Excluded(self.turn), Unbounded)).chain(self.windows.range(..=self.turn));
        for (partition, window) in in_turn.filter(|(partition, _)| lease.includes(partition)) {
            if !selection.add_all(*partition, window, self.ledger.is_fair) {
                break;
            }
        }
        let mut chosen = selection.chosen;
        let Some((last, ..)) = chosen.last() else { return Vec::new() };
        self.turn = *last;
        chosen.sort_unstable_by_key(|(partition, offset, _)| (*partition, *offset));
        let began_ms = self.ledger.now_ms;
        self.ledger.begin(id, OpenLease { receiver: receiver.to_owned(), nonce, began_ms, records: 0 });
        self.ledger.totals.delivered += chosen.len() as u64;
        let state = State::Leased { lease: id, due_ms: self.ledger.deadline(lease.duration_ms.into()) };
        for records in chosen.chunk_by(|one, other| one.0 == other.0) {
            self.edit(records[0].0, |editor| {
                records.iter().for_each(|(_, offset, _)| editor.set(*offset, state, 1));
                editor.touch(records[records.len() - 1].1 + 1);
                let retries = records.iter().filter(|(.., record)| record.deliveries > 1).count();
                editor.window.owes_untried = editor.ledger.is_fair && 2 * retries > records.len();
            });
        }
        spans(chosen.into_iter())
    }

    /// The records that a lease still holds.
    pub(crate) fn held_by(&self, id: u64) -> Vec<Leased> {
        let all = self.windows.iter().flat_map(|(partition, window)| {
            window.open.iter().map(|(offset, record)| (*partition, *offset, *record))
        });
        spans(all.filter(|(.., record)| matches!(record.state, State::Leased { lease, .. } if lease == id)))
    }
}

fn spans(records: impl Iterator<Item = (Partition, i64, Record)>) -> Vec<Leased> {
    let mut spans: Vec<Leased> = Vec::new();
    for (partition, offset, Record { deliveries, bytes, .. }) in records {
        match spans.last_mut() {
            Some(last)
                if (last.partition, last.span.last + 1, last.deliveries)
                    == (partition, offset, deliveries) =>
            {
                last.span.last = offset;
                last.bytes += u64::from(bytes);
            }
            _ => spans.push(Leased { partition, span: Span::of(offset), deliveries, bytes: bytes.into() }),
        }
    }
    spans
}
