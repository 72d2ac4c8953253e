//! All queues as a Protobuf message. Indexes and counts are built again when it is read.

use std::collections::BTreeMap;

use prost::Message;

use crate::ledger::{Ledger, OpenLease};
use crate::messages::messages;
use crate::queue::Queue;
use crate::window::{NO_KEY, Record, State, Window};
use crate::{Definition, Partition, Queues, Span, Totals};

messages! {
    Snapshot {
        clock_ms: u64 = 1 (uint64),
        last_id: u64 = 2 (uint64),
        queues: Vec<StoredQueue> = 3 (message, repeated),
        is_fair: bool = 4 (bool),
    }

    StoredQueue {
        name: String = 1 (string),
        definition: Definition = 2 (message, required),
        mark: u64 = 3 (uint64),
        last_change: u64 = 4 (fixed64),
        turn: Partition = 5 (message, required),
        now_ms: u64 = 6 (uint64),
        forgotten: u64 = 7 (uint64),
        totals: Totals = 8 (message, required),
        leases: Vec<StoredLease> = 9 (message, repeated),
        lost: Vec<StoredLoss> = 10 (message, repeated),
        windows: Vec<StoredWindow> = 11 (message, repeated),
        last_eviction: u64 = 12 (uint64),
    }

    StoredLease {
        id: u64 = 1 (uint64),
        receiver: String = 2 (string),
        nonce: u64 = 3 (fixed64),
        began_ms: u64 = 4 (uint64),
    }

    StoredLoss {
        lease: u64 = 1 (uint64),
        partition: Partition = 2 (message, required),
        span: Span = 3 (message, required),
    }

    StoredWindow {
        partition: Partition = 1 (message, required),
        next: i64 = 2 (int64),
        parked: BTreeMap<u64, i64> = 3 (btree_map = "fixed64, int64"),
        skipped: BTreeMap<i64, i64> = 4 (btree_map = "int64, int64"),
        /// Six numbers for each open record: the distance from the one before, bytes, deliveries, state, lease and deadline.
        records: Vec<u64> = 5 (uint64, repeated),
        /// The key of each; empty if none has one.
        keys: Vec<u64> = 6 (fixed64, repeated),
        untouched_from: i64 = 7 (int64),
        owes_untried: bool = 8 (bool),
    }
}

impl Queues {
    /// `None` until a command was applied, so that older releases can read the partition's snapshot.
    pub fn snapshot(&self) -> Option<Snapshot> {
        let queues = self.queues.iter().map(|(name, queue)| write_queue(name, queue)).collect();
        (self.last_id > 0).then_some(Snapshot {
            clock_ms: self.clock_ms,
            last_id: self.last_id,
            queues,
            is_fair: self.is_fair,
        })
    }

    /// `None` if the snapshot contradicts itself.
    pub fn restore(Snapshot { clock_ms, last_id, queues, is_fair }: Snapshot) -> Option<Queues> {
        let mut restored = Queues { clock_ms, last_id, is_fair, ..Queues::default() };
        for stored in queues {
            restored.insert(stored.name.clone(), read_queue(stored)?);
        }
        Some(restored)
    }
}

fn write_queue(name: &str, queue: &Queue) -> StoredQueue {
    let ledger = &queue.ledger;
    let leases = ledger.leases.iter().map(|(&id, lease)| StoredLease {
        id,
        receiver: lease.receiver.clone(),
        nonce: lease.nonce,
        began_ms: lease.began_ms,
    });
    let loss =
        |(&(lease, partition, first), &last)| StoredLoss { lease, partition, span: Span { first, last } };
    StoredQueue {
        name: name.to_owned(),
        definition: queue.definition.clone(),
        mark: queue.mark,
        last_change: queue.last_change,
        last_eviction: queue.last_eviction,
        turn: queue.turn,
        now_ms: ledger.now_ms,
        forgotten: ledger.forgotten,
        totals: ledger.totals,
        leases: leases.collect(),
        lost: ledger.lost.iter().map(loss).collect(),
        windows: queue.windows.iter().map(|(partition, window)| write_window(*partition, window)).collect(),
    }
}

fn write_window(partition: Partition, window: &Window) -> StoredWindow {
    let (mut records, mut before) = (Vec::with_capacity(6 * window.open.len()), 0);
    for (offset, record) in &window.open {
        records.extend([offset.abs_diff(before), record.bytes.into(), record.deliveries.into()]);
        records.extend(match record.state {
            State::Ready => [0, 0, 0],
            State::Delayed { due_ms } => [1, 0, due_ms],
            State::Leased { lease, due_ms } => [2, lease, due_ms],
            State::Noted { lease } => [3, lease, 0],
            State::Dead { rejected } => [4 + u64::from(rejected), 0, 0],
        });
        before = *offset;
    }
    let keys =
        window.open.values().map(|record| record.key).take_while(|_| !window.keys.is_empty()).collect();
    let (parked, skipped) = (window.parked.clone(), window.skipped.clone());
    let Window { next, untouched_from, owes_untried, .. } = *window;
    StoredWindow { partition, next, parked, skipped, records, keys, untouched_from, owes_untried }
}

fn read_queue(stored: StoredQueue) -> Option<Queue> {
    let StoredQueue { definition, mark, last_change, last_eviction, turn, now_ms, forgotten, totals, .. } =
        stored;
    let lost = stored.lost.iter().map(|it| ((it.lease, it.partition, it.span.first), it.span.last)).collect();
    let mut ledger = Ledger { now_ms, forgotten, totals, lost, ..Ledger::default() };
    for StoredLease { id, receiver, nonce, began_ms } in stored.leases {
        ledger.begin(id, OpenLease { receiver, nonce, began_ms, records: 0 });
    }
    let definition_bytes = definition.encoded_len() as u64;
    let mut queue = Queue {
        definition,
        definition_bytes,
        mark,
        last_change,
        last_eviction,
        turn,
        windows: BTreeMap::new(),
        ledger,
    };
    stored.windows.into_iter().try_for_each(|window| read_window(&mut queue, window))?;
    Some(queue)
}

fn read_window(queue: &mut Queue, stored: StoredWindow) -> Option<()> {
    let StoredWindow { partition, next, parked, skipped, records, keys, untouched_from, owes_untried } =
        stored;
    let (records, []) = records.as_chunks::<6>() else { return None };
    queue.ledger.counts.parked_keys += parked.len() as u64;
    queue.ledger.skipped_spans += skipped.len() as u64;
    queue
        .windows
        .insert(
            partition,
            Window { next, parked, skipped, untouched_from, owes_untried, ..Window::default() },
        )
        .is_none()
        .then_some(())?;
    queue.edit(partition, |editor| {
        let mut offset = 0_i64;
        for (at, &[step, bytes, deliveries, state, lease, due_ms]) in records.iter().enumerate() {
            offset =
                offset.checked_add_unsigned(step).filter(|offset| *offset < next && (step > 0 || at == 0))?;
            let state = match state {
                0 => State::Ready,
                1 => State::Delayed { due_ms },
                2 if editor.ledger.leases.contains_key(&lease) => State::Leased { lease, due_ms },
                3 => State::Noted { lease },
                4 | 5 => State::Dead { rejected: state == 5 },
                _ => return None,
            };
            let (bytes, deliveries) = (bytes.try_into().ok()?, deliveries.try_into().ok()?);
            editor.insert(
                offset,
                Record { state, key: keys.get(at).copied().unwrap_or(NO_KEY), bytes, deliveries },
            );
        }
        Some(())
    })?
}
