//! Keeps entries of another history out of a rebuilt segment.
//!
//! The chain value after a hole verifies what other replicas have sent, but it does not say whose entries are wrong, and loss
//! entries interrupt it. An entry needs no chain value if it is *proven*: it has the term that the meta log has stored for its
//! index, or its sender has committed it.

use caudal_broker_base::ids::{Index, ReplicaId};
use caudal_broker_base::mark;
use caudal_broker_log::{Entry, Log};

/// A replica, and whether it has read its discarded logs.
pub(super) type Sender = (ReplicaId, bool);

/// Consecutive entries of one sender, including both ends.
#[derive(Clone, Copy)]
struct Run {
    sender: Sender,
    first: Index,
    last: Index,
    is_proven: bool,
}

/// What a repair knows about the entries that it receives.
#[derive(Default)]
pub(super) struct History {
    /// What this attempt has received, in order.
    received: Vec<Run>,
    /// What earlier attempts have found unusable.
    rejected: Vec<Run>,
}

impl History {
    /// Removes the entries that must not be used. If none is left, returns the end of the range that this sender cannot fill.
    /// `shared_to` is the sender's claim in its response.
    pub(super) fn filter(
        &mut self,
        log: &Log,
        sender: Sender,
        entries: &mut Vec<Entry>,
        shared_to: Index,
    ) -> Option<Index> {
        let rejected_to = |entry: &Entry| {
            let mut runs = self.rejected.iter().filter(|run| run.sender == sender);
            runs.find(|run| (run.first..=run.last).contains(&entry.index)).map(|run| run.last)
        };
        let fits = |entry: &Entry| has_possible_term(log, entry);

        // A loss entry may have another term than the entry that it replaces, so the sender may well have the later ones.
        let misfits = entries.iter().take_while(|entry| !fits(entry)).last().map(|entry| entry.index);
        let unusable_to = misfits.or(entries.first().and_then(rejected_to));
        entries
            .truncate(entries.iter().take_while(|entry| fits(entry) && rejected_to(entry).is_none()).count());

        // Two logs that have entries of the same term are equal up to the earlier of those entries.
        for entry in entries.iter() {
            let is_proven = entry.index <= shared_to || log.known_term_from(entry.index) == Some(entry.term);
            match self.received.last_mut() {
                Some(run)
                    if (run.sender, run.is_proven, run.last.next()) == (sender, is_proven, entry.index) =>
                {
                    run.last = entry.index;
                }
                _ => self.received.push(Run { sender, first: entry.index, last: entry.index, is_proven }),
            }
        }
        unusable_to
    }

    /// Called before loss entries follow the entries from `first` on, which no chain value has confirmed. Returns whether the last
    /// of them is not proven. The repair must then start again, and will not use those entries of that sender.
    pub(super) fn reject_unproven(&mut self, first: Index) -> bool {
        let suspect = self.received.last().filter(|run| run.last >= first && !run.is_proven);
        if suspect.is_some() {
            mark!("repair: entries before a loss have no proof");
        }
        self.reject(suspect.copied(), first)
    }

    /// The same if a chain value contradicts the entries from `first` on. Even proven ones can be the cause: loss entries may have
    /// replaced them in one of the logs.
    pub(super) fn reject_contradicted(&mut self, first: Index) -> bool {
        let unconfirmed = || self.received.iter().filter(|run| run.last >= first);
        let suspect = unconfirmed().find(|run| !run.is_proven).or(unconfirmed().next_back());
        self.reject(suspect.copied(), first)
    }

    fn reject(&mut self, suspect: Option<Run>, first: Index) -> bool {
        let Some(run) = suspect else { return false };
        self.rejected.push(Run { first: run.first.max(first), ..run });
        self.received.clear();
        true
    }
}

/// Whether the log can have had this entry. If the meta log has stored its term, only that one is possible.
pub(super) fn has_possible_term(log: &Log, entry: &Entry) -> bool {
    let term_max = log.known_term_from(entry.index).unwrap_or(log.last().1);
    (log.term_of(entry.index)..=term_max).contains(&entry.term)
}
