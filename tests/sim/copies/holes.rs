//! Tracks which entries the faults have destroyed on which replica, including those without records.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker::ids::{Index, PartitionId, ReplicaId, Term};
use caudal_broker::log::Kind;

use crate::faults::stored_log::IntactFrame;

/// The last field tells a loss entry from the entry that it has replaced, whose term it may have.
type EntryId = (PartitionId, Index, Term, bool);

/// Every intact copy that a scan of the disks has found.
pub(super) type Scan = BTreeSet<(EntryId, ReplicaId)>;

#[derive(Default)]
struct Entry {
    /// The replicas that had an intact copy when one was last seen, unless a fault has destroyed it since.
    holders: BTreeSet<ReplicaId>,
    /// The replicas whose copy a fault has destroyed, and which have not been seen with another one.
    damaged: BTreeSet<ReplicaId>,
}

#[derive(Default)]
pub(super) struct Holes {
    entries: BTreeMap<EntryId, Entry>,
    last_scan: Scan,
}

impl Holes {
    pub(super) fn note_scan(&mut self, frames: &[(PartitionId, ReplicaId, IntactFrame)]) {
        self.last_scan.clear();
        for (id, replica, frame) in frames {
            let header = &frame.header;
            self.last_scan.insert(((*id, header.index, header.term, header.kind == Kind::Loss), *replica));
        }

        for (key, _) in &self.last_scan {
            self.entries.entry(*key).or_default().holders.clear();
        }
        for (key, replica) in &self.last_scan {
            let entry = self.entries.entry(*key).or_default();
            entry.holders.insert(*replica);
            entry.damaged.remove(replica);
        }
    }

    pub(super) fn last_scan(&self) -> Scan {
        self.last_scan.clone()
    }

    /// A fault has destroyed the copies that were found before it, but not by the last scan.
    pub(super) fn note_fault(&mut self, before: &Scan) {
        for (key, replica) in before.difference(&self.last_scan) {
            let entry = self.entries.entry(*key).or_default();
            entry.holders.remove(replica);
            entry.damaged.insert(*replica);
        }
    }

    /// Whether a replica has a hole that includes this entry, and continues up to a later one that no available replica has.
    pub(super) fn precedes_loss(&self, key: EntryId, is_available: impl Fn(ReplicaId) -> bool) -> bool {
        let (id, index, _, _) = key;
        let damaged_at = |index: Index, replica: &ReplicaId| {
            let mut versions =
                self.entries.range((id, index, Term(0), false)..=(id, index, Term(u64::MAX), true));
            versions.find(|(_, entry)| entry.damaged.contains(replica)).map(|(_, entry)| entry)
        };
        let is_lost = |entry: &Entry| !entry.holders.iter().any(|holder| is_available(*holder));

        let mut damaged = self.entries.get(&key).into_iter().flat_map(|entry| &entry.damaged);
        damaged.any(|replica| (index.0 + 1..).map_while(|next| damaged_at(Index(next), replica)).any(is_lost))
    }
}

#[test]
fn only_the_entries_in_the_same_hole_precede_a_loss() {
    let key = |index| (crate::world::partition_id(0), Index(index), Term(1), false);
    let [damaged, lagging] = [1, 2].map(ReplicaId);
    let mut holes = Holes::default();
    let before = (1..=6).map(|index| (key(index), damaged)).collect();

    // The lagging replica ends with entry 4. On the other one, only the entries 2 and 6 remain.
    for index in 1..=4 {
        holes.entries.entry(key(index)).or_default().holders.insert(lagging);
    }
    holes.last_scan = Scan::from([(key(2), damaged), (key(6), damaged)]);
    holes.note_fault(&before);

    let excused: Vec<u64> = (1..=6).filter(|index| holes.precedes_loss(key(*index), |_| true)).collect();
    assert_eq!(excused, [3, 4]);
}
