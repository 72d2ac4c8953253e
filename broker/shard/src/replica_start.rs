//! Computes the state that a replica starts from, out of its record in the meta log and the log itself.

use caudal_broker_base::ids::{Index, PartitionId, ReplicaId, Term};
use caudal_broker_log::{Entry, MARK_UNKNOWN, PartitionMeta, Recovered};
use caudal_broker_node::{ReplicaStart, consensus};

/// The start state for the state machine.
pub(super) fn replica_start(
    partition: PartitionId,
    meta: &PartitionMeta,
    recovered: &mut Recovered,
    snapshot: Option<bytes::Bytes>,
) -> Result<ReplicaStart, String> {
    if recovered.put_right > 0 {
        let entries = recovered.put_right;
        tracing::warn!(%partition, entries, "corrected a corrupt byte in stored entries by using their checksums");
    }
    // A log with entries beyond the recorded term proves that the term was reached; the vote in the older term is void.
    let term = Term(meta.term).max(recovered.last_term);
    let vote = if term.0 > meta.term { 0 } else { meta.vote };
    let applied = meta.applied.max(meta.snapshot_index);
    let commit = committed(meta, &recovered.control).min(recovered.last_index);
    // The log proves at least as much as the record knows. Entry ends are only needed after that.
    let proven = commit.0 - meta.known_commit().min(recovered.last_index).0;
    let entry_ends = recovered.entry_ends.split_off((proven as usize).min(recovered.entry_ends.len()));
    let group = consensus::RaftStart {
        partition,
        replica: ReplicaId(meta.replica_id),
        term,
        vote,
        commit,
        applied: Index(applied).min(recovered.last_index),
        voters: meta.voters.clone().unwrap_or_default(),
        start: meta.start(),
        last_index: recovered.last_index,
        terms: std::mem::take(&mut recovered.terms),
        entry_ends,
        entries: std::mem::take(&mut recovered.control),
        guard: consensus::Guard::new(meta.guarded, Term(meta.marked_term)),
    };
    Ok(ReplicaStart {
        group,
        producers: std::mem::take(&mut recovered.producers),
        commands: std::mem::take(&mut recovered.commands),
        snapshot,
        voters_index: Index(meta.applied),
        snapshot_index: Index(meta.snapshot_index),
        lost_end: recovered.lost_end,
        unread_end: recovered.unread_end,
        missing_entries: match meta.durable_index {
            MARK_UNKNOWN => 0,
            durable => durable.saturating_sub(recovered.last_index.0),
        },
        quarantined: recovered.log.is_quarantined(),
        doubtful_tail: meta.doubtful_tail,
        next_offset: recovered.next_offset,
        clean: None,
    })
}

/// The index up to which the log is surely committed: from the record, and from what entries other than batches prove.
fn committed(meta: &PartitionMeta, control: &[Entry]) -> Index {
    meta.known_commit().max(consensus::proven_changes(control))
}

#[test]
fn a_replica_that_forgot_its_commits_starts_with_what_its_log_proves() {
    let change = |index| Entry {
        index: Index(index),
        term: Term(6),
        kind: caudal_broker_log::Kind::ConfChange,
        base_offset: caudal_broker_base::ids::Offset(0),
        count: 0,
        max_timestamp: -1,
        append_time: 0,
        payload: bytes::Bytes::new(),
    };
    let meta = PartitionMeta { first_index: 11, commit: 15, ..PartitionMeta::default() };
    assert_eq!(committed(&meta, &[]), Index(15));
    assert_eq!(committed(&meta, &[change(20)]), Index(15), "the only change may be cut");
    assert_eq!(committed(&meta, &[change(20), change(30)]), Index(20));
    let meta = PartitionMeta { applied: 25, ..meta };
    assert_eq!(committed(&meta, &[change(20), change(30)]), Index(25));
    assert_eq!(committed(&PartitionMeta { first_index: 11, ..Default::default() }, &[]), Index(10));
}
