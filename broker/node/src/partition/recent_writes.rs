//! Decides whether a lookup of ids or a key is still valid when its batch arrives (ADR 104).
//!
//! A lookup covers the records below a high watermark. The leader remembers the hashes of the batches that it has appended since.

use std::collections::VecDeque;

use caudal_broker_base::ids::{Offset, Term};
use caudal_broker_base::refusal::Refusal;

use crate::event::{Guard, Marks};
use crate::limits::RECENT_WRITES_MAX;

/// The batches that a leader has appended in one term.
#[derive(Default)]
pub(super) struct RecentWrites {
    /// A ready leader has committed everything from earlier terms, so each of its lookups covers that.
    term: Term,
    /// The offset after each batch that had marks, and its sorted hashes.
    batches: VecDeque<(Offset, Vec<u64>)>,
    hash_count: usize,
    /// The offset after the last batch that was forgotten.
    floor: Offset,
    /// The offset after the last batch whose keys were not hashed.
    keys_floor: Offset,
}

impl RecentWrites {
    /// Notes a batch that ends before `end`, and forgets committed ones if there are too many.
    pub(super) fn note(&mut self, term: Term, end: Offset, marks: Option<Box<Marks>>, committed: Offset) {
        if term != self.term {
            *self = RecentWrites { term, ..RecentWrites::default() };
        }
        if !marks.as_ref().is_some_and(|marks| marks.has_keys) {
            self.keys_floor = end;
        }
        let Some(marks) = marks else { return };

        self.hash_count += weight(&marks.hashes);
        self.batches.push_back((end, marks.hashes));
        while self.hash_count > RECENT_WRITES_MAX
            && let Some((end, hashes)) = self.batches.pop_front_if(|(end, _)| *end <= committed)
        {
            self.hash_count -= weight(&hashes);
            self.floor = end;
        }
    }

    /// Checks that no record from the end of a lookup on can change its result.
    pub(super) fn check(&self, term: Term, guard: &Guard) -> Result<(), Refusal> {
        if guard.epoch != term {
            return Err(Refusal::LeaderNotReady);
        }
        if self.term != term {
            return Ok(());
        }

        let is_watched = |hashes: &[u64]| intersect(hashes, &guard.watched);
        let mut unseen = self.batches.iter().rev().take_while(|(end, _)| *end > guard.seen_to);
        let matching = unseen.find(|(_, hashes)| is_watched(hashes)).map(|(end, _)| *end);
        let unknown = if guard.watches_keys { self.floor.max(self.keys_floor) } else { self.floor };
        match matching.unwrap_or_default().max(unknown) {
            end if end > guard.seen_to => Err(Refusal::Overtaken { offset: Offset(end.0 - 1) }),
            _ => Ok(()),
        }
    }
}

/// A batch takes the memory of a few hashes itself.
fn weight(hashes: &[u64]) -> usize {
    hashes.len() + 4
}

/// Whether two sorted lists have an element in common.
fn intersect(one: &[u64], other: &[u64]) -> bool {
    let (short, long) = if one.len() <= other.len() { (one, other) } else { (other, one) };
    short.iter().any(|hash| long.binary_search(hash).is_ok())
}
