//! One queue: its definition, its positions, and the passing of time.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;

use crate::ledger::Ledger;
use crate::limits::ITEM_BYTES;
use crate::window::{Editor, State, Window};
use crate::{Configure, DeadRecords, Definition, Partition, Position, Response};

/// The size of a partition without records in a snapshot.
const WINDOW_BYTES: u64 = 64;

/// The same for a queue without its definition: the name and the totals.
const QUEUE_BYTES: u64 = 400;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Queue {
    pub definition: Definition,
    /// The size of `definition`.
    pub definition_bytes: u64,
    /// The number of the latest seek, or of the creation. Earlier leases and scans are stale.
    pub mark: u64,
    /// The nonce of the latest `Configure` or `Seek`.
    pub last_change: u64,
    /// The number of the latest command that evicted records.
    pub last_eviction: u64,
    /// The next lease begins after this partition.
    pub turn: Partition,
    pub windows: BTreeMap<Partition, Window>,
    pub ledger: Ledger,
}

/// What queues use of their coordinator partition's budgets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub fixed_bytes: u64,
    pub open_bytes: u64,
    pub lost_spans: u64,
}

impl Usage {
    pub(crate) fn add(&mut self, other: Usage) {
        self.fixed_bytes += other.fixed_bytes;
        self.open_bytes += other.open_bytes;
        self.lost_spans += other.lost_spans;
    }

    pub(crate) fn subtract(&mut self, other: Usage) {
        self.fixed_bytes -= other.fixed_bytes;
        self.open_bytes -= other.open_bytes;
        self.lost_spans -= other.lost_spans;
    }
}

impl Queue {
    pub(crate) fn usage(&self) -> Usage {
        let ledger = &self.ledger;
        let positions = WINDOW_BYTES * self.windows.len() as u64 + ITEM_BYTES * ledger.skipped_spans;
        Usage {
            fixed_bytes: QUEUE_BYTES + self.definition_bytes + positions,
            open_bytes: ITEM_BYTES * (ledger.open_records() + ledger.counts.parked_keys) + ledger.lease_bytes,
            lost_spans: ledger.lost.len() as u64,
        }
    }

    /// How much a definition and positions add to `fixed_bytes` at most.
    pub(crate) fn growth(&self, definition: &Definition, positions: &[Position]) -> u64 {
        let bytes = |position: &Position| {
            let is_new = !self.windows.contains_key(&position.partition);
            WINDOW_BYTES * u64::from(is_new) + ITEM_BYTES * position.finished.len() as u64
        };
        let positions: u64 = positions.iter().map(bytes).sum();
        (definition.encoded_len() as u64 + positions).saturating_sub(self.definition_bytes)
    }

    pub(crate) fn defined(&self) -> Response {
        Response { definition: Some(self.definition.clone()), ..Response::default() }
    }

    /// Changes the records of a partition; `None` if the queue has no position in it.
    pub(crate) fn edit<T>(
        &mut self,
        partition: Partition,
        edit: impl FnOnce(&mut Editor<'_>) -> T,
    ) -> Option<T> {
        let (window, ledger) = (self.windows.get_mut(&partition)?, &mut self.ledger);
        let rules = &self.definition.rules;
        let mut editor = Editor { partition, window, ledger, rules, changed_keys: BTreeSet::new() };
        let result = edit(&mut editor);
        editor.finish_keys();
        Some(result)
    }

    pub(crate) fn edit_all(&mut self, mut edit: impl FnMut(&mut Editor<'_>)) {
        for partition in self.windows.keys().copied().collect::<Vec<_>>() {
            self.edit(partition, &mut edit);
        }
    }

    pub(crate) fn configure(&mut self, Configure { definition, positions }: Configure, revision: u64) {
        // Records that wait for a dead letter topic must not be dropped because it is unset.
        if definition.rules.dead_letter_topic.is_empty()
            && !self.definition.rules.dead_letter_topic.is_empty()
        {
            self.edit_all(|editor| {
                for (offset, ()) in editor.select(|state| matches!(state, State::Dead { .. }).then_some(())) {
                    editor.set(offset, State::Ready, 0);
                }
            });
        }
        self.definition = Definition { revision, ..definition };
        self.definition_bytes = self.definition.encoded_len() as u64;
        let topics: BTreeSet<_> = self.definition.topics.iter().map(|topic| topic.id).collect();
        let removed = self.windows.keys().copied().filter(|partition| !topics.contains(&partition.topic));
        removed.collect::<Vec<_>>().into_iter().for_each(|partition| self.clear(partition));
        positions.into_iter().for_each(|position| self.place(position));
    }

    pub(crate) fn seek(&mut self, positions: Vec<Position>, mark: u64) {
        positions.into_iter().for_each(|position| self.place(position));
        self.take_back(|_| true);
        self.ledger.lost.clear();
        self.mark = mark;
    }

    fn place(&mut self, Position { partition, offset, finished }: Position) {
        self.clear(partition);
        let skipped: BTreeMap<i64, i64> = finished.iter().map(|span| (span.first, span.last)).collect();
        self.ledger.skipped_spans += skipped.len() as u64;
        self.windows.insert(partition, Window { next: offset.max(0), skipped, ..Window::default() });
    }

    fn clear(&mut self, partition: Partition) {
        let Some(window) = self.windows.remove(&partition) else { return };
        for (offset, record) in &window.open {
            self.ledger.leave(partition, *offset, record);
            // The topic may be added again.
            if let State::Leased { lease, .. } | State::Noted { lease } = record.state {
                self.ledger.remember_lost(lease, partition, *offset);
            }
        }
        self.ledger.counts.parked_keys -= window.parked.len() as u64;
        self.ledger.skipped_spans -= window.skipped.len() as u64;
    }

    pub(crate) fn abandon(&mut self, nonce: u64) {
        if let Some(&abandoned) = self.ledger.by_nonce.get(&nonce) {
            self.take_back(|lease| lease == abandoned);
        }
    }

    fn take_back(&mut self, ends: impl Fn(u64) -> bool) {
        self.edit_all(|editor| {
            let held = editor.select(|state| match state {
                State::Leased { lease, .. } if ends(lease) => Some(lease),
                _ => None,
            });
            held.into_iter().for_each(|(offset, lease)| editor.take_back(offset, lease));
        });
    }

    /// Expires the leases and ends the delays that are due.
    pub(crate) fn advance(&mut self, clock_ms: u64) {
        self.ledger.now_ms = clock_ms;
        let due = self.ledger.deadlines().take_while(|(due_ms, ..)| *due_ms <= clock_ms);
        let mut due: Vec<(Partition, i64)> = due.map(|(_, partition, offset)| (partition, offset)).collect();
        due.sort_unstable();
        for records in due.chunk_by(|one, other| one.0 == other.0) {
            self.edit(records[0].0, |editor| {
                for &(_, offset) in records {
                    if let State::Leased { lease, .. } = editor.window.open[&offset].state {
                        editor.ledger.totals.expired += 1;
                        editor.fail(offset, lease, None);
                    } else {
                        editor.set(offset, State::Ready, 0);
                    }
                }
            });
        }
    }

    pub(crate) fn dead_lettered(&mut self, dead: &DeadRecords) {
        if dead.mark != self.mark {
            return;
        }
        for record in &dead.records {
            self.edit(record.partition, |editor| {
                if editor.window.dead.contains(&record.offset) {
                    editor.ledger.totals.dead_lettered += 1;
                    editor.remove(record.offset);
                }
            });
        }
    }
}
