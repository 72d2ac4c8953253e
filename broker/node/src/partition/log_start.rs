//! The log start offset: the first offset that readers may see. An entry of the log moves it, at the same point on every
//! replica.

use caudal_broker_base::ids::Offset;

#[derive(Debug)]
pub(super) struct LogStartOffset {
    applied: Offset,
    /// The newest one that this replica has proposed as leader.
    proposed: Option<Offset>,
}

impl LogStartOffset {
    pub(super) fn new(applied: Offset) -> LogStartOffset {
        LogStartOffset { applied, proposed: None }
    }

    pub(super) fn offset(&self) -> Offset {
        self.applied
    }

    /// The log start after everything proposed is committed.
    pub(super) fn expected(&self) -> Offset {
        self.applied.max(self.proposed.unwrap_or_default())
    }

    pub(super) fn propose(&mut self, to: Offset) {
        self.proposed = Some(to);
    }

    /// Called when leadership is lost: the proposed entry may be truncated, and the next leader proposes its own.
    pub(super) fn forget_proposed(&mut self) {
        self.proposed = None;
    }

    /// Applies a committed entry that moves the log start, which never falls.
    pub(super) fn apply(&mut self, to: Offset) -> Offset {
        self.applied = self.applied.max(to);
        self.applied
    }
}
