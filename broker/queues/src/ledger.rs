//! What the partitions of a queue share: leases, deadlines, counts, and the memory of what leases have lost.

use std::collections::BTreeMap;

use crate::limits::{CLOCK_STEP_MS, ITEM_BYTES};
use crate::offset_set::OffsetSet;
use crate::window::{Record, State};
use crate::{Counts, Partition, Span, Totals};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Ledger {
    /// The clock of the queue's latest command.
    pub now_ms: u64,
    /// A copy of [`Queues::is_fair`](crate::Queues::is_fair).
    pub is_fair: bool,
    /// The leases that hold records.
    pub leases: BTreeMap<u64, OpenLease>,
    pub by_nonce: BTreeMap<u64, u64>,
    /// The records and bytes that each receiver holds.
    pub holders: BTreeMap<String, (u64, u64)>,
    /// The size of `leases` in a snapshot.
    pub lease_bytes: u64,
    /// When each leased or delayed record is due.
    pub timers: OffsetSet<(u64, Partition)>,
    /// The last offset of each span that a lease lost without accepting it, by lease, partition and first offset.
    pub lost: BTreeMap<(u64, Partition, i64), i64>,
    /// `lost` is complete only for later leases.
    pub forgotten: u64,
    /// The entries of `Window::skipped` in all partitions.
    pub skipped_spans: u64,
    pub counts: Counts,
    pub totals: Totals,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OpenLease {
    pub receiver: String,
    pub nonce: u64,
    pub began_ms: u64,
    pub records: u64,
}

impl Ledger {
    pub(crate) fn open_records(&self) -> u64 {
        self.counts.ready + self.counts.leased + self.counts.delayed + self.counts.dead
    }

    pub(crate) fn deadline(&self, duration_ms: u64) -> u64 {
        self.now_ms + duration_ms + CLOCK_STEP_MS
    }

    /// When each leased or delayed record is due, the earliest first.
    pub(crate) fn deadlines(&self) -> impl Iterator<Item = (u64, Partition, i64)> {
        self.timers.iter().map(|((due_ms, partition), offset)| (due_ms, partition, offset))
    }

    /// The lease ends by itself with its last record, so it must get at least one.
    pub(crate) fn begin(&mut self, id: u64, lease: OpenLease) {
        self.lease_bytes += ITEM_BYTES + lease.receiver.len() as u64;
        self.by_nonce.insert(lease.nonce, id);
        self.holders.entry(lease.receiver.clone()).or_default();
        self.leases.insert(id, lease);
    }

    fn count_of(&mut self, state: State) -> &mut u64 {
        match state {
            State::Ready => &mut self.counts.ready,
            State::Leased { .. } | State::Noted { .. } => &mut self.counts.leased,
            State::Delayed { .. } => &mut self.counts.delayed,
            State::Dead { .. } => &mut self.counts.dead,
        }
    }

    /// Called when a record enters its state.
    pub(crate) fn enter(&mut self, partition: Partition, offset: i64, record: &Record) {
        *self.count_of(record.state) += 1;
        if let State::Leased { due_ms, .. } | State::Delayed { due_ms } = record.state {
            self.timers.insert((due_ms, partition), offset);
        }
        if let State::Leased { lease, .. } = record.state
            && let Some(lease) = self.leases.get_mut(&lease)
            && let Some(held) = self.holders.get_mut(&lease.receiver)
        {
            lease.records += 1;
            *held = (held.0 + 1, held.1 + u64::from(record.bytes));
        }
    }

    /// Called when a record leaves its state.
    pub(crate) fn leave(&mut self, partition: Partition, offset: i64, record: &Record) {
        *self.count_of(record.state) -= 1;
        if let State::Leased { due_ms, .. } | State::Delayed { due_ms } = record.state {
            self.timers.remove((due_ms, partition), offset);
        }
        if let State::Leased { lease: id, .. } = record.state
            && let Some(lease) = self.leases.get_mut(&id)
            && let Some(held) = self.holders.get_mut(&lease.receiver)
        {
            lease.records -= 1;
            *held = (held.0 - 1, held.1 - u64::from(record.bytes));
            if held.0 == 0 {
                self.holders.remove(&lease.receiver);
            }
            if lease.records == 0 {
                self.lease_bytes -= ITEM_BYTES + lease.receiver.len() as u64;
                self.by_nonce.remove(&lease.nonce);
                self.leases.remove(&id);
            }
        }
    }

    pub(crate) fn remember_lost(&mut self, lease: u64, partition: Partition, offset: i64) {
        match self.lost.range_mut((lease, partition, i64::MIN)..(lease, partition, offset)).next_back() {
            Some((_, last)) if *last + 1 == offset => *last = offset,
            _ => drop(self.lost.insert((lease, partition, offset), offset)),
        }
    }

    /// The parts of a span that a lease has lost, in ascending order.
    pub(crate) fn lost_in(&self, lease: u64, partition: Partition, span: Span) -> impl Iterator<Item = Span> {
        let at = |offset| (lease, partition, offset);
        let before = self.lost.range(at(i64::MIN)..at(span.first)).next_back();
        let all = before.into_iter().chain(self.lost.range(at(span.first)..=at(span.last)));
        all.map(move |(key, last)| Span { first: key.2.max(span.first), last: span.last.min(*last) })
            .filter(|lost| lost.first <= lost.last)
    }

    pub(crate) fn forget_above(&mut self, spans: u64) {
        while self.lost.len() as u64 > spans
            && let Some(((lease, ..), _)) = self.lost.pop_first()
        {
            self.forgotten = self.forgotten.max(lease);
        }
    }
}
