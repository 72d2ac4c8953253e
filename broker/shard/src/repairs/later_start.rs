//! Repairs a quarantined log whose damaged entries another replica has already trimmed, compacted or evicted. The log adopts that
//! replica's start, as from a leader's snapshot, but keeps its own later entries.
//!
//! 1. segments with only trimmed records are deleted, and the log is opened again: on a full disk, the next steps need their space;
//! 2. the segment with the new first entry is rebuilt from there on, which also proves that the two logs agree;
//! 3. jobs write the producers before that entry, and install the segment;
//! 4. a round records the new start, and then a job removes the remaining earlier segments.
//!
//! After a crash before step 4, the log lacks entries before that segment, and is repaired in the same way again.

use caudal_broker_base::ids::{Index, PartitionId, Term};
use caudal_broker_base::mark;
use caudal_broker_log::{EarlierProducers, Job, LogStart, MetaField, Rebuild, Stretch};
use caudal_broker_node::consensus::voters_to_peer;
use caudal_broker_node::{Now, producers_of, start_of, voters_of};
use caudal_proto::peer::Snapshot;

use super::Repair;
use crate::{OpenLog, Owner, Shard};

impl OpenLog {
    /// Whether the log has no entry that can follow another replica's start.
    fn ends_before(&self, start: &Snapshot) -> bool {
        let (last_index, last_term, _) = self.log.last();
        last_index.0 <= start.index || last_term.0 < start.term
    }

    pub(super) fn can_adopt(&self, start: &Snapshot) -> bool {
        // The skipped entries may have changed the voters. Those of the other replica may be newer than its start, and all entries
        // up to their change will count as committed here.
        let change = Index(start.voters_index);
        let has_change = change <= self.log.written() && self.log.term_of(change) == Term(start.state_term);
        let fits = change.0 <= self.meta.applied.max(start.index) || has_change || self.ends_before(start);
        // A log that starts again would hide that the replica has lost entries.
        let hides_lost_end = self.log.has_lost_end() && self.ends_before(start);
        fits && !hides_lost_end && producers_of(start).is_some()
    }

    /// Another replica's start, without undoing a trim or an upload that only this one has applied.
    fn merged_start(&self, start: &Snapshot) -> LogStart {
        let own = self.log.start();
        let other = start_of(start, own.generation);
        let head = other.head.filter(|head| head.follows(own.head.as_ref())).or(own.head);
        LogStart { log_start: own.log_start.max(other.log_start), head, ..other }
    }

    pub(super) fn producers_job(&self, partition: PartitionId, start: &Snapshot) -> Job {
        let producers = EarlierProducers::adopted(&producers_of(start).unwrap_or_default());
        Job::Producers { partition, start: self.merged_start(start), producers }
    }
}

impl Shard {
    /// The latest usable start that the other replicas have reported since a repair of this quarantined log has failed.
    pub(super) fn latest_start(&self, partition: PartitionId) -> Option<Snapshot> {
        let open = self.logs.get(&partition).filter(|open| open.log.is_quarantined())?;
        let responses = self.repairs.failure(partition)?.responses();
        let starts = responses.values().filter_map(|response| response.start.as_ref());
        // Records that the others have compacted or evicted may have no other intact copy.
        let trimmed = starts.filter(|start| start.next_offset <= start.log_start && open.can_adopt(start));
        trimmed.max_by_key(|start| start.index).cloned()
    }

    /// Deletes the segments that another replica's start makes obsolete. Returns whether there were any.
    pub(super) fn delete_trimmed_segments(
        &mut self,
        now: Now,
        partition: PartitionId,
        start: &Snapshot,
    ) -> bool {
        let Some(open) = self.logs.get(&partition) else { return false };
        let files = open.log.trimmed_files(&open.merged_start(start));
        if files.is_empty() {
            return false;
        }
        mark!("repair: a quarantined log deletes what the others have trimmed");
        self.job(Owner::Nobody, Job::Remove { partition, files, lasting: false });
        self.begin_quarantine(now, partition);
        true
    }

    /// Replaces a repair with one that begins at another replica's start.
    pub(super) fn adopt_start(
        &mut self,
        now: Now,
        partition: PartitionId,
        repair: Repair,
        abandoned: Option<&Rebuild>,
        mut start: Snapshot,
    ) {
        if self.delete_trimmed_segments(now, partition, &start) {
            return abandoned.into_iter().for_each(|rebuild| self.remove_unfinished(partition, rebuild));
        }
        let Some(open) = self.logs.get(&partition) else { return };
        assert!(
            open.log.is_quarantined(),
            "invariant: the start of a running log moves only by its own entries"
        );
        let merged = open.merged_start(&start);
        if let Some(stretch) = open.log.stretch_from(&merged).filter(|_| !open.ends_before(&start)) {
            if let Some(rebuild) = abandoned.filter(|_| stretch.sequence() != repair.stretch.sequence()) {
                self.remove_unfinished(partition, rebuild);
            }
            let repair = Repair { start: Some(Box::new(start)), ..Repair::new(repair.number, stretch) };
            return self.start_attempt(partition, repair);
        }
        mark!("repair: the whole log is before another replica's start");
        // No leader from before the change of the voters may fill the new log.
        let term = open.meta.term.max(start.term).max(std::mem::take(&mut start.state_term));
        let vote = if term == open.meta.term { open.meta.vote } else { 0 };
        if start.voters_index < open.meta.applied {
            start.voters = open.meta.voters.as_ref().map(voters_to_peer);
            start.voters_index = open.meta.applied;
        }
        start.log_start = merged.log_start.0;
        start.head = merged.head.map(|head| head.encode()).unwrap_or_default();
        self.restart_log(partition, Term(term), vote, Box::new(start));
    }

    /// Called when the log's new first segment has been installed.
    pub(super) fn record_start(&mut self, partition: PartitionId, stretch: &Stretch, start: &Snapshot) {
        let Some(open) = self.logs.get(&partition) else { return };
        mark!("repair: a log adopts another replica's start");
        let merged = open.merged_start(start);
        let files = open.log.files_before(stretch);
        if start.voters_index > open.meta.applied {
            self.change(
                partition,
                MetaField::Conf { applied: Index(start.voters_index), voters: voters_of(start) },
            );
        }
        self.change(partition, MetaField::Start(merged));
        self.job(Owner::Nobody, Job::Remove { partition, files, lasting: false });
    }
}
