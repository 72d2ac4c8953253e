//! The high watermark: the first offset that readers may not see. It never falls.

use caudal_broker_base::ids::{Index, Offset, ReplicaId, Term};

use crate::consensus::Replica;

#[derive(Debug)]
pub(super) struct HighWatermark {
    offset: Offset,
    /// The offset after the committed records.
    committed: Offset,
    /// The commit index of the leader when it first contacted this replica: at least what was committed when the replica
    /// opened.
    leader_commit: Option<Index>,
    /// Whether everything that was committed when this replica opened is applied.
    is_current: bool,
}

impl HighWatermark {
    pub(super) fn new(offset: Offset) -> HighWatermark {
        HighWatermark { offset, committed: offset, leader_commit: None, is_current: false }
    }

    pub(super) fn offset(&self) -> Offset {
        self.offset
    }

    pub(super) fn committed(&self) -> Offset {
        self.committed
    }

    /// Raises the watermark above the commit, for a leader with paced syncs.
    pub(super) fn show(&mut self, offset: Offset) {
        self.offset = self.offset.max(offset);
    }

    pub(super) fn is_current(&self) -> bool {
        self.is_current
    }

    /// Notes the commit index of another replica. Returns whether it is new: the first one from the leader.
    pub(super) fn note_commit(
        &mut self,
        replica: &Replica,
        sender: ReplicaId,
        term: Term,
        commit: Index,
    ) -> bool {
        let leads = replica.leader() == Some(sender) && replica.term() == term;
        let is_news = leads && commit > Index(0) && self.leader_commit.is_none();
        if is_news {
            self.leader_commit = Some(commit);
        }
        is_news
    }

    /// Raises the watermark to the commit index, as far as the log is `written` here.
    pub(super) fn update(&mut self, replica: &Replica, written: Index) {
        let commit = replica.is_ready_leader().then(|| replica.commit()).or(self.leader_commit);
        self.is_current |= commit.is_some_and(|commit| replica.applied() >= commit);
        // A new leader's offsets are exact once it has committed in its term; until then the watermark does not change.
        if replica.is_ready_leader() || !replica.is_leader() {
            // The others may have committed entries that are not written here yet, and cannot be read here.
            let committed = replica.offset_after(replica.commit().min(written));
            self.offset = self.offset.max(committed);
            self.committed = self.committed.max(committed);
        }
    }
}
