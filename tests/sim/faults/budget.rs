//! Keeps damage within what Caudal promises to survive: an intact copy of every entry remains, and a majority can vote.
//!
//! A partition is damaged in one of two ways. Either one host is *expendable*: it may lose anything, any number of times, and the
//! others stay intact. Or any host may lose entries for which a *keeper* is named, whose copies of them are never damaged.
//!
//! Runs with `Fault::LastCopies` apply this only to the control partition and to `__groups`.

use std::collections::BTreeMap;

use caudal_broker::ids::{Index, PartitionId, ReplicaId};

#[derive(Default)]
pub(crate) struct Budget {
    /// Otherwise bad sectors in records make no host expendable, which would spare all others.
    pub(crate) has_one_bad_disk: bool,
    expendable: BTreeMap<PartitionId, usize>,
    kept: Vec<(PartitionId, Index, usize)>,
    /// The newest replica id at the time when each log was last damaged.
    damaged: BTreeMap<(PartitionId, usize), ReplicaId>,
}

impl Budget {
    pub(crate) fn may_expend(&self, id: PartitionId, at: usize) -> bool {
        self.hosts(id).chain(self.expendable.get(&id).copied()).all(|host| host == at)
    }

    /// Makes a host the expendable one, if it can be.
    pub(crate) fn expend(&mut self, id: PartitionId, at: usize) -> bool {
        let is_allowed = self.may_expend(id, at);
        if is_allowed {
            self.expendable.insert(id, at);
        }
        is_allowed
    }

    /// Allows `at` to lose entries of which `keeper` has intact copies, if that one can be relied on.
    pub(super) fn rely_on(&mut self, id: PartitionId, entries: &[Index], at: usize, keeper: usize) -> bool {
        let must_keep = entries.iter().any(|index| self.kept.contains(&(id, *index, at)));
        if must_keep || self.expendable.get(&id).is_some_and(|host| *host != at) {
            return false;
        }
        self.kept.extend(entries.iter().map(|index| (id, *index, keeper)));
        true
    }

    pub(crate) fn record(&mut self, id: PartitionId, at: usize, newest: ReplicaId) {
        self.damaged.insert((id, at), newest);
    }

    /// No later replica on this host has been damaged.
    pub(crate) fn newest_damaged(&self, id: PartitionId, at: usize) -> Option<ReplicaId> {
        self.damaged.get(&(id, at)).copied()
    }

    /// The hosts on which a partition has been damaged.
    pub(crate) fn hosts(&self, id: PartitionId) -> impl Iterator<Item = usize> {
        self.damaged.range((id, 0)..=(id, usize::MAX)).map(|((_, at), _)| *at)
    }
}

#[test]
fn the_last_copy_of_an_entry_is_never_damaged() {
    let id = PartitionId::CONTROL;
    let mut budget = Budget::default();
    assert!(budget.rely_on(id, &[Index(7)], 0, 1));
    assert!(!budget.rely_on(id, &[Index(7), Index(8)], 1, 2), "host 1 keeps entry 7");
    budget.record(id, 0, ReplicaId(3));
    assert!(!budget.expend(id, 1), "host 0 is damaged");
    assert!(budget.expend(id, 0) && budget.expend(id, 0));
    assert!(!budget.expend(id, 2), "a majority must remain");
    assert!(!budget.rely_on(id, &[Index(8)], 1, 0), "host 0 may lose anything");
}
