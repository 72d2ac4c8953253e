//! Which scans a queue needs, and how their records become open. A scan may arrive late, twice, or overlap another.

use std::collections::BTreeSet;

use crate::cursor::Cursor;
use crate::limits::{
    GROWN_BYTES_MAX, OPEN_RECORDS_MAX, OPEN_RECORDS_RESERVED, PARKED_KEYS_MAX, READ_AHEAD_BYTES,
    READ_AHEAD_DIVISOR, READ_AHEAD_RECORDS,
};
use crate::queue::{Queue, Usage};
use crate::window::{Editor, NO_KEY, Record, State, Window};
use crate::{Admit, Demand, Partition, Queues, Scan, TopicKey, WantedScan};

impl Queues {
    /// The scans that a queue needs. `partitions` returns the number of a topic's partitions.
    pub fn demand(&self, name: &str, partitions: impl Fn(TopicKey) -> i32) -> Option<Demand> {
        let queue = self.queues.get(name)?;
        let mut demand = Demand { revision: queue.definition.revision, mark: queue.mark, scans: Vec::new() };
        let space = self.space_of(queue);
        if space == 0 {
            return Some(demand);
        }
        let topics = queue.definition.topics.iter().map(|topic| topic.id);
        let all =
            topics.flat_map(|topic| (0..partitions(topic)).map(move |number| Partition { topic, number }));
        let all = all.filter(|it| self.usage.fixed_bytes < GROWN_BYTES_MAX || queue.windows.contains_key(it));
        let (all, unread) = (all.collect::<Vec<_>>(), Window::default());
        let shares = 2 * all.len() as u64;
        let ahead =
            (queue.shared_space(self.usage.open_bytes) / READ_AHEAD_DIVISOR).max(OPEN_RECORDS_RESERVED);
        let (ahead, is_scarce) =
            (ahead.next_power_of_two().min(READ_AHEAD_RECORDS), ahead < READ_AHEAD_RECORDS);
        // Partitions without receivers must leave most of the queue to the others.
        let records = (u64::from(OPEN_RECORDS_MAX) / 2 / shares.max(1)).clamp(1, READ_AHEAD_RECORDS / 2);
        let records = if is_scarce { records.min(ahead.div_ceil(shares.max(1))) } else { records };
        // Rounded, so that the demand does not change with every record that is finished.
        let records = records.min(1 << space.ilog2());
        let mut windows = Cursor::new(&queue.windows);
        for partition in all {
            let window = windows.get(&partition).unwrap_or(&unread);
            let has_space = |key: &u64| {
                let open = window.keys.get(key).map_or(0, |key| key.offsets.len());
                open <= queue.definition.rules.key_records_max as usize / 2
            };
            let parked = window.parked.iter().filter(|(key, _)| has_space(key)).map(|(_, at)| *at).min();
            let is_low =
                window.ready_records <= ahead / shares && window.ready_bytes <= READ_AHEAD_BYTES / shares;
            let continues = (is_low || !window.leasable.has_untried())
                && queue.ledger.counts.parked_keys < PARKED_KEYS_MAX;
            let starts = parked.into_iter().chain(continues.then_some(window.next));
            demand.scans.extend(starts.map(|from| WantedScan { partition, from, records }));
        }
        Some(demand)
    }
}

impl Queue {
    pub(crate) fn admit(&mut self, admit: Admit, others: Usage) {
        if admit.mark != self.mark {
            return;
        }
        for scan in admit.scans {
            let fits = self.windows.contains_key(&scan.partition)
                || others.fixed_bytes + self.usage().fixed_bytes < GROWN_BYTES_MAX;
            if !fits || self.definition.topic(scan.partition.topic).is_none() {
                continue;
            }
            let next = self.windows.entry(scan.partition).or_default().next;
            if (0..=next).contains(&scan.from) && scan.from < scan.to {
                let parkable = PARKED_KEYS_MAX.saturating_sub(self.ledger.counts.parked_keys);
                let used_bytes = others.open_bytes + self.usage().open_bytes;
                let space = (self.space(used_bytes), parkable.min(self.shared_space(used_bytes)));
                self.edit(scan.partition, |editor| editor.admit(&scan, space));
            }
        }
    }
}

impl Editor<'_> {
    /// `space` is the number of records that may be opened, and of keys that may be parked.
    fn admit(&mut self, scan: &Scan, space: (u64, u64)) {
        let (parked_before, mut from) = (self.window.parked.len() as u64, scan.from);
        if scan.removed {
            let removed = (scan.to - self.window.admitted_to()).max(0).unsigned_abs();
            self.ledger.totals.removed = self.ledger.totals.removed.saturating_add(removed);
            from = 0;
            self.touch(scan.to);
        }
        let mut full_keys = BTreeSet::new();
        let to = self.admit_records(scan, space, &mut full_keys);
        let window = &mut *self.window;
        window.next = window.next.max(to);
        window.parked.retain(|key, at| {
            if (from..=to).contains(at) && !full_keys.contains(key) {
                *at = to;
                return to < window.next;
            }
            true
        });
        self.ledger.counts.parked_keys =
            self.ledger.counts.parked_keys - parked_before + window.parked.len() as u64;
        let admitted_to = window.admitted_to();
        while let Some(span) = self.window.skipped.first_entry().filter(|span| *span.get() < admitted_to) {
            let last = span.remove();
            self.touch(last + 1);
            self.ledger.skipped_spans -= 1;
        }
    }

    /// Returns the offset up to which the scan was used. `full_keys` gets the keys that are parked within it.
    fn admit_records(&mut self, scan: &Scan, space: (u64, u64), full_keys: &mut BTreeSet<u64>) -> i64 {
        let (mut space, mut parkable) = space;
        let mut offset = scan.from;
        for (at, (step, bytes)) in scan.steps.iter().zip(&scan.sizes).enumerate() {
            offset = offset.saturating_add_unsigned(*step);
            let (key, window) = (scan.keys.get(at).copied().unwrap_or(NO_KEY), &mut *self.window);
            let is_wanted = match window.parked.get(&key) {
                Some(at) => (scan.from..=offset).contains(at) && !full_keys.contains(&key),
                None => offset >= window.next,
            };
            let is_skipped =
                window.skipped.range(..=offset).next_back().is_some_and(|(_, last)| offset <= *last);
            // Most records follow all open ones, which takes no search to see.
            let is_open = window.open.last_key_value().is_some_and(|(last, _)| offset <= *last)
                && window.open.contains_key(&offset);
            if !is_wanted || is_skipped || offset >= scan.to || is_open {
                continue;
            }
            if space == 0 {
                return offset;
            }
            if window.keys.get(&key).is_none_or(|key| key.offsets.len() < self.rules.key_records_max as usize)
            {
                space -= 1;
                self.insert(offset, Record { state: State::Ready, key, bytes: *bytes, deliveries: 0 });
                continue;
            }
            if !window.parked.contains_key(&key) {
                let Some(left) = parkable.checked_sub(1) else { return offset };
                parkable = left;
            }
            window.parked.insert(key, offset);
            full_keys.insert(key);
        }
        scan.to
    }
}
