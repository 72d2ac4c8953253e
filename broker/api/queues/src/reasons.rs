//! Remembers why receivers have released or rejected records, until those become dead letters.
//!
//! Reasons are kept only in the memory of the coordinator's broker (ADR 52), so a failover loses them and nothing else.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_queues::{Action, Failure, Outcome, Partition, Request, Span};
use parking_lot::Mutex;

use super::limits::{REASONS_BYTES_MAX, REASONS_PER_REQUEST_MAX};

/// A queue, and the position of a record.
type Key = (Arc<str>, Partition, i64);

#[derive(Default)]
pub(crate) struct Reasons(Mutex<Stored>);

#[derive(Default)]
struct Stored {
    /// Each reason with its key in `by_age`.
    by_record: BTreeMap<Key, (Arc<str>, u64)>,
    by_age: BTreeMap<u64, Key>,
    bytes: usize,
}

/// What a request has overwritten: the position of the settlement, the record, and its previous reason.
pub(super) type Replaced = Vec<(u32, Key, Option<Arc<str>>)>;

impl Stored {
    /// Returns the previous reason.
    fn set(&mut self, key: &Key, reason: Option<Arc<str>>) -> Option<Arc<str>> {
        let previous = self.remove(key);
        if let Some(reason) = reason {
            let age = self.by_age.last_key_value().map_or(0, |(age, _)| age + 1);
            self.bytes += weight(key, &reason);
            self.by_record.insert(key.clone(), (reason, age));
            self.by_age.insert(age, key.clone());
        }
        previous
    }

    /// Not within a request, whose reasons may still be undone.
    fn evict(&mut self) {
        while self.bytes > REASONS_BYTES_MAX {
            let (_, oldest) = self.by_age.pop_first().expect("invariant: only entries have a weight");
            self.remove(&oldest);
        }
    }

    fn remove(&mut self, key: &Key) -> Option<Arc<str>> {
        let (reason, age) = self.by_record.remove(key)?;
        self.by_age.remove(&age);
        self.bytes -= weight(key, &reason);
        Some(reason)
    }
}

fn weight(key: &Key, reason: &str) -> usize {
    3 * size_of::<Key>() + key.0.len() + reason.len()
}

impl Reasons {
    /// Moves the reasons out of a request, which must not replicate them. An outcome without a reason clears the previous one.
    pub(super) fn take_from(&self, request: &mut Request) -> Replaced {
        let Some(Action::Exchange(exchange)) = &mut request.action else { return Replaced::new() };
        let (mut stored, mut replaced, mut queue) = (self.0.lock(), Replaced::new(), None);
        stored.evict();
        for (at, settlement) in (0..).zip(&mut exchange.settlements) {
            let reason = std::mem::take(&mut settlement.reason);
            let reason: Option<Arc<str>> = match settlement.outcome() {
                Outcome::Release | Outcome::Reject if !reason.is_empty() => Some(reason.into()),
                Outcome::Accept | Outcome::Release | Outcome::Reject if stored.bytes > 0 => None,
                _ => continue,
            };
            let queue: &Arc<str> = queue.get_or_insert_with(|| request.queue.as_str().into());
            let key = |offset| (Arc::clone(queue), settlement.partition, offset);
            let Span { first, last } = settlement.span;
            let keys: Vec<Key> = match reason {
                Some(_) => (first..=last)
                    .take(REASONS_PER_REQUEST_MAX.saturating_sub(replaced.len()))
                    .map(key)
                    .collect(),
                None => stored
                    .by_record
                    .range(key(first)..=key(last.max(first)))
                    .map(|(key, _)| key.clone())
                    .collect(),
            };
            for key in keys {
                let previous = stored.set(&key, reason.clone());
                replaced.push((at, key, previous));
            }
        }
        replaced
    }

    /// Restores the reasons of the records that a request has failed to settle: another receiver may hold them.
    pub(super) fn undo(&self, replaced: Replaced, failures: &[Failure]) {
        if replaced.is_empty() {
            return;
        }
        // The spans of one settlement do not overlap.
        let failed: BTreeMap<_, _> =
            failures.iter().map(|it| ((it.settlement, it.span.first), it.span.last)).collect();
        let mut stored = self.0.lock();
        for (at, key, previous) in replaced.into_iter().rev() {
            if failed.range((at, i64::MIN)..=(at, key.2)).next_back().is_some_and(|(_, last)| key.2 <= *last)
            {
                stored.set(&key, previous);
            }
        }
    }

    /// The same for a request that has failed as a whole. If it is repeated, it brings its reasons again.
    pub(super) fn undo_all(&self, replaced: Replaced) {
        let mut stored = self.0.lock();
        replaced.into_iter().rev().for_each(|(_, key, previous)| drop(stored.set(&key, previous)));
    }

    pub(crate) fn get(&self, queue: &str, partition: Partition, offset: i64) -> Option<Arc<str>> {
        self.0.lock().by_record.get(&(queue.into(), partition, offset)).map(|(reason, _)| Arc::clone(reason))
    }

    pub(crate) fn forget(&self, queue: &str, partition: Partition, offset: i64) {
        self.0.lock().remove(&(queue.into(), partition, offset));
    }
}

#[cfg(test)]
mod tests {
    use caudal_broker_queues::{Exchange, Settlement};

    use super::*;

    fn settle(reasons: &Reasons, (first, last): (i64, i64), outcome: Outcome, reason: &str) -> Replaced {
        let (span, outcome, reason) = (Span { first, last }, outcome.into(), reason.to_owned());
        let settlements = vec![Settlement { span, outcome, reason, ..Settlement::default() }];
        let mut request =
            Request::new("jobs", Action::Exchange(Exchange { settlements, ..Exchange::default() }));
        let replaced = reasons.take_from(&mut request);
        let Some(Action::Exchange(exchange)) = request.action else { unreachable!() };
        assert_eq!(exchange.settlements[0].reason, "", "a reason is never replicated");
        replaced
    }

    fn all(reasons: &Reasons, queue: &str) -> Vec<String> {
        (0..4)
            .map(|offset| {
                reasons.get(queue, Partition::default(), offset).as_deref().unwrap_or("-").to_owned()
            })
            .collect()
    }

    #[test]
    fn a_record_has_the_reason_of_its_last_successful_outcome() {
        let reasons = Reasons::default();
        settle(&reasons, (0, 2), Outcome::Release, "first");
        settle(&reasons, (0, 0), Outcome::Extend, "ignored");
        settle(&reasons, (1, 1), Outcome::Release, "");
        let stale = settle(&reasons, (2, 3), Outcome::Reject, "late");
        reasons.undo(stale, &[Failure { span: Span::of(2), ..Failure::default() }]);
        assert_eq!(all(&reasons, "jobs"), ["first", "-", "first", "late"]);
        assert_eq!(all(&reasons, "mail"), ["-"; 4]);
    }

    #[test]
    fn the_oldest_reasons_make_room_and_a_huge_span_costs_a_bounded_amount() {
        let reasons = Reasons::default();
        settle(&reasons, (0, 0), Outcome::Release, "kept");
        let replaced = settle(&reasons, (0, i64::MAX), Outcome::Reject, &"x".repeat(512));
        assert_eq!(replaced.len(), REASONS_PER_REQUEST_MAX);
        reasons.undo_all(replaced);
        assert_eq!(all(&reasons, "jobs"), ["kept", "-", "-", "-"]);
        for first in [10_000, 20_000, 30_000, 40_000, 50_000] {
            settle(&reasons, (first, i64::MAX), Outcome::Reject, &"x".repeat(512));
        }
        let has_reason = |offset| reasons.get("jobs", Partition::default(), offset).is_some();
        assert_eq!([0, 10_000, 50_000].map(has_reason), [false, false, true]);
        settle(&reasons, (0, i64::MAX), Outcome::Accept, "");
        assert_eq!(reasons.0.lock().bytes, 0);
    }
}
