//! Keeps entries of another history out of a segment that also gets loss entries.
//!
//! The chain value at the end of a segment verifies the entries that other replicas have sent. Loss entries interrupt that chain,
//! so the entries just before them need another proof. Without one, they may be the uncommitted tail of an earlier leader, whose
//! offsets belong to other records. The same holds if the chain value rejects a range, because it does not say where the histories part.

use caudal_broker_base::ids::{Index, Term};
use caudal_broker_base::mark;
use caudal_broker_log::{Entry, Log};

/// What a repair knows about the entries that it receives.
#[derive(Default)]
pub(super) struct History {
    /// The last entry that this attempt has received.
    received_to: Index,
    /// The last entry of this attempt that is known to belong to the log. It also proves the entries that are chained before it.
    proven_to: Index,
    /// The ranges, including both ends, in which an earlier attempt received entries that nothing proved.
    unproven: Vec<(Index, Index)>,
    discarded: DiscardedEntries,
}

/// Whether a repair has used entries from discarded logs.
#[derive(Default, PartialEq, Eq)]
enum DiscardedEntries {
    #[default]
    Unused,
    Used,
    Rejected,
}

impl History {
    pub(super) fn note_discarded(&mut self) {
        self.discarded = DiscardedEntries::Used;
    }

    pub(super) fn accepts_discarded(&self) -> bool {
        self.discarded != DiscardedEntries::Rejected
    }

    /// Called if the chain value rejects entries in spite of their proofs, as it does the originals of loss entries. Returns whether
    /// discarded logs may be the cause. The repair must then start again, and will not use them.
    pub(super) fn reject_discarded(&mut self) -> bool {
        let were_used = self.discarded == DiscardedEntries::Used;
        if were_used {
            self.discarded = DiscardedEntries::Rejected;
        }
        were_used
    }

    /// Removes the entries that must not be used. If none is left, returns the end of the range that this sender cannot fill.
    /// `shared_to` is the sender's claim in its response.
    pub(super) fn filter(&mut self, log: &Log, entries: &mut Vec<Entry>, shared_to: Index) -> Option<Index> {
        // Two logs that have entries of the same term are equal up to the earlier of those entries.
        let is_proven =
            |entry: &Entry| entry.index <= shared_to || log.known_term_from(entry.index) == Some(entry.term);
        let proven = entries.iter().rposition(is_proven).map_or(0, |at| at + 1);
        if proven > 0 {
            self.proven_to = self.proven_to.max(entries[proven - 1].index);
        }

        let mut unusable_to = None;
        for at in proven..entries.len() {
            unusable_to = self.unproven_to(entries[at].index);
            if unusable_to.is_some() {
                entries.truncate(at);
                break;
            }
        }
        let Some(last) = entries.last() else { return unusable_to };
        self.received_to = last.index;
        None
    }

    /// Called if no chain value can confirm the entries from `first` on. Returns whether any of them has no other proof. The repair
    /// must then start again, and will not use those.
    pub(super) fn reject_unproven(&mut self, first: Index) -> bool {
        let first = first.max(self.proven_to.next());
        if first > self.received_to {
            return false;
        }
        mark!("repair: entries that may belong to another history are rejected");
        self.unproven.push((first, self.received_to));
        true
    }

    /// Forgets the entries of the previous attempt.
    pub(super) fn begin_attempt(&mut self) {
        self.received_to = Index(0);
        self.proven_to = Index(0);
    }

    /// The entries in this range, which includes both ends, each with the term for its loss entry.
    pub(super) fn lost_entries(&self, log: &Log, range: (Index, Index)) -> Vec<(Index, Term)> {
        let mut lost = log.with_terms(range);
        for (index, term) in &mut lost {
            // With the lowest possible term, Raft could take the sender's entry for the same one, and leave it in that log.
            if self.unproven_to(*index).is_some() {
                *term = log.known_term_from(*index).unwrap_or(*term);
            }
        }
        lost
    }

    fn unproven_to(&self, index: Index) -> Option<Index> {
        self.unproven.iter().find(|(first, last)| (*first..=*last).contains(&index)).map(|(_, last)| *last)
    }
}
