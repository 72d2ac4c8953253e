//! Keeps a last attempt alone at its client if the attempt before it has expired: the record, or another one that the client
//! held, may have crashed the client.
//!
//! This is the leader's knowledge, and only decides which leases it proposes. It is not part of the replicated state.

use std::collections::{BTreeMap, BTreeSet};

use crate::limits::ISOLATION_MS;
use crate::queue::Queue;
use crate::window::{Record, State};
use crate::{Lease, Partition, Queues};

/// The Pub/Sub listener names the receiver of each stream `pubsub-CLIENT-STREAM`. Any other receiver is a client of its own.
fn client_of(receiver: &str) -> &str {
    match receiver.rsplit_once('-') {
        Some((client, _)) if client.starts_with("pubsub-") => client,
        _ => receiver,
    }
}

/// The records whose last attempt is isolated, by queue.
#[derive(Debug, Default)]
pub struct Suspects {
    records: BTreeMap<String, BTreeSet<(Partition, i64)>>,
    has_taken_over: bool,
}

/// Decides which receivers of a queue may get a lease now.
#[derive(Debug, Default)]
pub struct Isolation {
    /// The partitions in which a lease could take a suspect.
    partitions: BTreeSet<Partition>,
    /// The clients that hold records, or are about to.
    busy: BTreeSet<String>,
    /// The clients that hold a suspect.
    isolated: BTreeSet<String>,
}

impl Isolation {
    /// Notes a lease that is proposed, but not applied yet.
    pub fn add_proposed(&mut self, receiver: &str) {
        self.busy.insert(client_of(receiver).to_owned());
    }

    /// Whether the lease may be proposed. If so, it counts as proposed.
    pub fn admit(&mut self, receiver: &str, lease: &Lease) -> bool {
        let client = client_of(receiver);
        let may_take_suspect = self.partitions.iter().any(|partition| lease.includes(partition));
        if self.isolated.contains(client) || (may_take_suspect && self.busy.contains(client)) {
            return false;
        }
        self.add_proposed(receiver);
        true
    }
}

impl Queue {
    /// The record, if it is open and has at most one attempt left.
    fn nearly_exhausted(&self, partition: Partition, offset: i64) -> Option<&Record> {
        let attempts = self.definition.rules.attempts;
        let record = self.windows.get(&partition)?.open.get(&offset)?;
        (attempts > 1 && record.deliveries >= attempts - 1).then_some(record)
    }
}

impl Suspects {
    /// Called whenever the leader's clock advances, and so before a command expires the leases that are due.
    pub fn note_expiries(&mut self, queues: &Queues, clock_ms: u64) {
        self.records.retain(|name, _| queues.contains(name));
        for (name, queue) in &queues.queues {
            for (_, partition, offset) in queue.ledger.deadlines().take_while(|it| it.0 <= clock_ms) {
                let record = queue.nearly_exhausted(partition, offset);
                if record.is_some_and(|record| matches!(record.state, State::Leased { .. })) {
                    self.records.entry(name.clone()).or_default().insert((partition, offset));
                }
            }
        }
    }

    /// A new leader does not know how earlier attempts have ended, so it suspects every record that may have expired.
    fn take_over(&mut self, queues: &Queues) {
        for (name, queue) in queues.queues.iter().filter(|(_, queue)| queue.ledger.totals.expired > 0) {
            for (&partition, window) in &queue.windows {
                for &offset in window.open.keys() {
                    if queue.nearly_exhausted(partition, offset).is_some() {
                        self.records.entry(name.clone()).or_default().insert((partition, offset));
                    }
                }
            }
        }
        self.has_taken_over = true;
    }

    /// `None` if the queue's leases are not restricted.
    pub fn isolation(&mut self, queues: &Queues, name: &str, clock_ms: u64) -> Option<Isolation> {
        if !self.has_taken_over {
            self.take_over(queues);
        }
        let suspects = self.records.get_mut(name)?;
        let queue = queues.queues.get(name)?;
        let mut isolation = Isolation::default();
        let mut last_leases = BTreeSet::new();
        suspects.retain(|&(partition, offset)| {
            let Some(record) = queue.nearly_exhausted(partition, offset) else { return false };
            let is_leasable = match record.state {
                State::Ready => queue.windows[&partition].leasable.has_retry(offset),
                State::Leased { lease, .. } if record.deliveries >= queue.definition.rules.attempts => {
                    last_leases.insert(lease);
                    false
                }
                // The command that carries a lease first ends whatever is due.
                State::Leased { due_ms, .. } | State::Delayed { due_ms } => due_ms <= clock_ms,
                State::Noted { .. } | State::Dead { .. } => false,
            };
            if is_leasable {
                isolation.partitions.insert(partition);
            }
            true
        });
        if isolation.partitions.is_empty() && last_leases.is_empty() {
            return None;
        }
        for (id, lease) in queue.ledger.leases.iter().filter(|(_, it)| clock_ms < it.began_ms + ISOLATION_MS)
        {
            let clients =
                if last_leases.contains(id) { &mut isolation.isolated } else { &mut isolation.busy };
            clients.insert(client_of(&lease.receiver).to_owned());
        }
        Some(isolation)
    }
}
