//! The open records of one partition, and their changes of state. Finished records take no space.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::leasable::Leasable;
use crate::ledger::Ledger;
use crate::{Partition, Rules};

/// The hash of a record that is delivered in any order.
pub(crate) const NO_KEY: u64 = 0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Ready,
    Delayed {
        due_ms: u64,
    },
    Leased {
        lease: u64,
        due_ms: u64,
    },
    /// Accepted behind an open record of its key.
    Noted {
        lease: u64,
    },
    Dead {
        rejected: bool,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Record {
    pub state: State,
    pub key: u64,
    pub bytes: u32,
    pub deliveries: u32,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Key {
    /// Its open records, in ascending order.
    pub offsets: VecDeque<i64>,
    leased: u32,
    noted: u32,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Window {
    /// The first offset that no scan has covered.
    pub next: i64,
    pub open: BTreeMap<i64, Record>,
    /// The offset from which the records of a key are not admitted yet.
    pub parked: BTreeMap<u64, i64>,
    /// The first and last offsets of spans that a seek has declared finished.
    pub skipped: BTreeMap<i64, i64>,
    /// No record from this offset on was ever leased, skipped or counted as removed. 0 below format level 4.
    pub untouched_from: i64,
    /// The latest lease took mostly retries, so the next one begins with untried records.
    pub owes_untried: bool,
    /// The remaining fields follow from `open`.
    pub keys: BTreeMap<u64, Key>,
    /// Ready records that have no key, or are the first of a key without a leased record.
    pub leasable: Leasable,
    /// Dead records that have no key, or are the first of theirs.
    pub dead: BTreeSet<i64>,
    pub ready_records: u64,
    pub ready_bytes: u64,
}

impl Window {
    /// Every record before this offset was admitted.
    pub(crate) fn admitted_to(&self) -> i64 {
        self.parked.values().copied().min().unwrap_or(self.next)
    }
}

/// Changes a window, and keeps its indexes and the ledger in line. [`Editor::finish_keys`] must follow the changes.
pub(crate) struct Editor<'a> {
    pub partition: Partition,
    pub window: &'a mut Window,
    pub ledger: &'a mut Ledger,
    pub rules: &'a Rules,
    pub changed_keys: BTreeSet<u64>,
}

impl Editor<'_> {
    /// Adds a record after all open ones of its key.
    pub(crate) fn insert(&mut self, offset: i64, record: Record) {
        if record.key != NO_KEY {
            self.window.keys.entry(record.key).or_default().offsets.push_back(offset);
        }
        self.window.open.insert(offset, record);
        self.enter(offset, &record);
    }

    pub(crate) fn remove(&mut self, offset: i64) {
        let Some(record) = self.window.open.remove(&offset) else { return };
        self.leave(offset, &record);
        if let Some(key) = self.window.keys.get_mut(&record.key)
            && let Ok(at) = key.offsets.binary_search(&offset)
        {
            key.offsets.remove(at);
        }
    }

    /// Changes a record's state, and adds to its deliveries.
    pub(crate) fn set(&mut self, offset: i64, state: State, deliveries: i32) {
        let Some(record) = self.window.open.get_mut(&offset) else { return };
        let new =
            Record { state, deliveries: record.deliveries.saturating_add_signed(deliveries), ..*record };
        let old = std::mem::replace(record, new);
        if new.state != old.state {
            // In this order, a lease does not end while its only record is extended.
            self.enter(offset, &new);
            self.leave(offset, &old);
            if let State::Leased { due_ms, .. } | State::Delayed { due_ms } = state
                && matches!(old.state, State::Leased { due_ms: before, .. } if before == due_ms)
            {
                self.ledger.timers.insert((due_ms, self.partition), offset);
            }
        }
    }

    fn enter(&mut self, offset: i64, record: &Record) {
        self.ledger.enter(self.partition, offset, record);
        let window = &mut *self.window;
        if record.state == State::Ready {
            window.ready_records += 1;
            window.ready_bytes += u64::from(record.bytes);
        }
        match (record.state, window.keys.get_mut(&record.key)) {
            (State::Ready, None) => window.leasable.insert(offset, record.deliveries),
            (State::Dead { .. }, None) => drop(window.dead.insert(offset)),
            (State::Leased { .. }, Some(key)) => key.leased += 1,
            (State::Noted { .. }, Some(key)) => key.noted += 1,
            _ => {}
        }
        self.changed_keys.extend(Some(record.key).filter(|key| *key != NO_KEY));
    }

    fn leave(&mut self, offset: i64, record: &Record) {
        self.ledger.leave(self.partition, offset, record);
        let window = &mut *self.window;
        match (record.state, window.keys.get_mut(&record.key)) {
            (State::Ready, _) => {
                window.leasable.remove(offset, record.deliveries);
                window.ready_records -= 1;
                window.ready_bytes -= u64::from(record.bytes);
            }
            (State::Dead { .. }, _) => drop(window.dead.remove(&offset)),
            (State::Leased { .. }, Some(key)) => key.leased -= 1,
            (State::Noted { .. }, Some(key)) => key.noted -= 1,
            _ => {}
        }
        self.changed_keys.extend(Some(record.key).filter(|key| *key != NO_KEY));
    }

    /// Whether no earlier record of its key is open.
    pub(crate) fn is_first(&self, offset: i64, key: u64) -> bool {
        self.window.keys.get(&key).is_none_or(|key| key.offsets.front() == Some(&offset))
    }

    /// The first record of a key that waits for a delivery.
    fn first_undelivered(&self, key: u64) -> Option<i64> {
        let waits =
            |offset: &i64| matches!(self.window.open[offset].state, State::Ready | State::Delayed { .. });
        self.window.keys.get(&key)?.offsets.iter().copied().find(waits)
    }

    /// Takes a record from its lease without counting the delivery.
    pub(crate) fn take_back(&mut self, offset: i64, lease: u64) {
        self.ledger.remember_lost(lease, self.partition, offset);
        self.set(offset, State::Ready, -1);
    }

    /// The same for a record that must wait. Behind a waiting record of its key, it waits anyway.
    pub(crate) fn postpone(&mut self, offset: i64, lease: u64, delay_ms: u32) {
        self.ledger.totals.delivered = self.ledger.totals.delivered.saturating_sub(1);
        let key = self.window.open[&offset].key;
        if self.first_undelivered(key).is_some_and(|earlier| earlier < offset) {
            return self.take_back(offset, lease);
        }

        self.ledger.remember_lost(lease, self.partition, offset);
        self.set(offset, State::Delayed { due_ms: self.ledger.deadline(delay_ms.into()) }, -1);
    }

    /// Ends a delivery that has failed. Without `delay_ms`, the backoff applies.
    pub(crate) fn fail(&mut self, offset: i64, lease: u64, delay_ms: Option<u32>) {
        let (record, rules) = (self.window.open[&offset], self.rules);
        // It only failed because an earlier record of its key did.
        if self.first_undelivered(record.key).is_some_and(|earlier| earlier < offset) {
            return self.take_back(offset, lease);
        }
        if rules.attempts > 0 && record.deliveries >= rules.attempts {
            return self.give_up(offset, lease, false);
        }
        self.ledger.remember_lost(lease, self.partition, offset);
        match u64::from(delay_ms.unwrap_or(rules.backoff_ms(record.deliveries, self.ledger.is_fair))) {
            0 => self.set(offset, State::Ready, 0),
            delay_ms => self.set(offset, State::Delayed { due_ms: self.ledger.deadline(delay_ms) }, 0),
        }
    }

    /// Ends the deliveries of a record.
    pub(crate) fn give_up(&mut self, offset: i64, lease: u64, rejected: bool) {
        self.ledger.remember_lost(lease, self.partition, offset);
        if self.rules.dead_letter_topic.is_empty() && self.is_first(offset, self.window.open[&offset].key) {
            self.ledger.totals.dropped += 1;
            self.remove(offset);
        } else {
            self.set(offset, State::Dead { rejected }, 0);
        }
    }

    /// Applies the rules of order to the keys whose records have changed.
    pub(crate) fn finish_keys(&mut self) {
        for key in std::mem::take(&mut self.changed_keys) {
            self.finish_front(key);
            self.return_noted(key);
            let window = &mut *self.window;
            let Some(known) = window.keys.get(&key) else { continue };
            match known.offsets.front().map(|first| (*first, window.open[first].state)) {
                None => drop(window.keys.remove(&key)),
                Some((first, State::Ready)) if known.leased == 0 => {
                    window.leasable.insert(first, window.open[&first].deliveries)
                }
                Some((first, State::Dead { .. })) => drop(window.dead.insert(first)),
                Some(_) => {}
            }
        }
        self.changed_keys.clear();
    }

    /// Finishes the records that only waited for those before them.
    fn finish_front(&mut self, key: u64) {
        while let Some(&first) = self.window.keys.get(&key).and_then(|key| key.offsets.front()) {
            match self.window.open[&first].state {
                State::Noted { .. } => self.ledger.totals.accepted += 1,
                State::Dead { .. } if self.rules.dead_letter_topic.is_empty() => {
                    self.ledger.totals.dropped += 1
                }
                _ => return,
            }
            self.remove(first);
        }
    }

    /// A record that is delivered again is followed by all later ones of its key, even if they were accepted.
    fn return_noted(&mut self, key: u64) {
        let Some(known) = self.window.keys.get(&key).filter(|known| known.noted > 0) else { return };
        let Some(returned) = self.first_undelivered(key) else { return };
        for offset in known.offsets.clone().into_iter().filter(|offset| *offset > returned) {
            if let State::Noted { lease } = self.window.open[&offset].state {
                self.take_back(offset, lease);
            }
        }
    }

    /// The open records whose state `select` maps to a value.
    pub(crate) fn select<T>(&self, select: impl Fn(State) -> Option<T>) -> Vec<(i64, T)> {
        self.window
            .open
            .iter()
            .filter_map(|(offset, record)| Some((*offset, select(record.state)?)))
            .collect()
    }
}
