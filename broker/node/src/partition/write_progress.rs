//! How far each replica has written its log, synced or not. Raft itself only learns of syncs.
//!
//! For a topic with `durability=memory`, a follower reports before the sync how far its log is written, if its last entry is of
//! the leader's term. The report counts in that term only. Entries of the leader's term cannot be truncated in that term,
//! because only the leader makes them, and it truncates none of its own. After its process has died, a replica still has what
//! it had written, and counts it in elections as if it were synced. So an entry that a majority has written survives the death
//! of processes. If a report is lost, the request is answered when the entry is committed.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{Index, ReplicaId, Term};

use crate::consensus::Replica;

#[derive(Debug, Default)]
pub(super) struct WriteProgress {
    /// The last entry written here.
    here: Index,
    /// The term of the reports in `others`.
    term: Term,
    others: BTreeMap<ReplicaId, Index>,
}

impl WriteProgress {
    pub(super) fn new(here: Index) -> WriteProgress {
        WriteProgress { here, ..WriteProgress::default() }
    }

    /// The last entry written here.
    pub(super) fn here(&self) -> Index {
        self.here
    }

    pub(super) fn note_here(&mut self, index: Index) {
        self.here = index;
    }

    /// Notes the report of another replica.
    pub(super) fn note(&mut self, term: Term, replica: ReplicaId, index: Index) {
        if self.term != term {
            (self.term, self.others) = (term, BTreeMap::new());
        }
        let known = self.others.entry(replica).or_default();
        *known = index.max(*known);
    }

    fn reported(&self, term: Term, replica: ReplicaId) -> Index {
        let reported = self.others.get(&replica).filter(|_| self.term == term);
        reported.copied().unwrap_or_default()
    }

    /// How far a replica has written its log, as far as the leader knows.
    pub(super) fn of(&self, leader: &Replica, replica: ReplicaId) -> Index {
        if replica == leader.id() {
            let written = if leader.counts_writes() { self.here } else { Index(0) };
            return written.max(leader.persisted_index());
        }
        self.reported(leader.term(), replica).max(leader.matched(replica))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_progress_counts_in_its_term_only() {
        let mut progress = WriteProgress::default();
        let reported =
            |progress: &WriteProgress, term| [1, 2].map(|id| progress.reported(Term(term), ReplicaId(id)).0);
        progress.note(Term(7), ReplicaId(1), Index(20));
        progress.note(Term(7), ReplicaId(1), Index(18));
        progress.note(Term(7), ReplicaId(2), Index(19));
        assert_eq!((reported(&progress, 7), reported(&progress, 8)), ([20, 19], [0, 0]));
        progress.note(Term(8), ReplicaId(2), Index(4));
        assert_eq!((reported(&progress, 7), reported(&progress, 8)), ([0, 0], [0, 4]));
    }
}
