//! Which gaps are retriable, for chosen orders of responses.

use super::*;

pub(super) const WRITTEN: ErrorCode = ErrorCode::NONE;
pub(super) const RETRY: ErrorCode = ErrorCode::NOT_LEADER_OR_FOLLOWER;
pub(super) const GAP: ErrorCode = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;

pub(super) fn batch(first: i32) -> BatchSequence {
    BatchSequence { producer_id: 7, epoch: 0, first }
}

/// The code that the client receives for a batch with this outcome.
pub(super) fn respond(
    gaps: &mut SequenceGaps,
    index: i32,
    batch: BatchSequence,
    outcome: ErrorCode,
) -> ErrorCode {
    let mut result = PartitionResult { index, error_code: outcome, ..PartitionResult::default() };
    gaps.review(("t", Uuid::nil()), batch, &mut result);
    result.error_code
}

/// The code for the last of these batches and their outcomes, on a new connection.
fn last_response(outcomes: &[(i32, ErrorCode)]) -> ErrorCode {
    let mut gaps = SequenceGaps::default();
    let mut last = WRITTEN;
    for (first, outcome) in outcomes {
        last = respond(&mut gaps, 0, batch(*first), *outcome);
    }
    last
}

#[test]
fn a_gap_is_retriable_after_every_retriable_error_and_after_no_other() {
    for code in RETRIABLE {
        assert_eq!(last_response(&[(5, code), (6, GAP), (7, GAP)]), RETRY, "{code}");
    }
    for code in [WRITTEN, GAP, ErrorCode::INVALID_RECORD, ErrorCode::INVALID_TXN_STATE] {
        assert_eq!(last_response(&[(5, code), (7, GAP)]), GAP, "{code}");
        assert_eq!(last_response(&[(5, RETRY), (5, code), (7, GAP)]), GAP, "{code} for the retry");
    }
}

#[test]
fn a_gap_is_real_if_the_oldest_batch_meets_it() {
    assert_eq!(last_response(&[(5, RETRY), (6, GAP), (5, GAP)]), GAP);
    assert_eq!(last_response(&[(5, RETRY), (6, GAP), (5, GAP), (6, GAP)]), GAP);
    // Another broker has acknowledged 5 to 8, and they were lost.
    assert_eq!(last_response(&[(5, RETRY), (9, GAP), (10, GAP), (9, GAP)]), GAP);
}

#[test]
fn a_gap_stays_retriable_while_earlier_batches_are_being_retried() {
    assert_eq!(last_response(&[(5, RETRY), (6, GAP), (5, WRITTEN), (7, GAP)]), RETRY);
    assert_eq!(last_response(&[(5, RETRY), (6, GAP), (5, RETRY), (7, GAP), (6, GAP)]), RETRY);
    assert_eq!(last_response(&[(i32::MAX, RETRY), (0, GAP)]), RETRY);
    assert_eq!(last_response(&[(0, RETRY), (i32::MAX, GAP)]), GAP);
}

#[test]
fn a_rejection_excuses_no_other_partition_producer_or_epoch() {
    let mut gaps = SequenceGaps::default();
    respond(&mut gaps, 0, batch(5), RETRY);
    assert_eq!(respond(&mut gaps, 1, batch(6), GAP), GAP);
    assert_eq!(respond(&mut gaps, 0, BatchSequence { producer_id: 8, ..batch(6) }, GAP), GAP);
    assert_eq!(respond(&mut gaps, 0, BatchSequence { epoch: 1, ..batch(6) }, GAP), GAP);

    let mut result = PartitionResult { error_code: GAP, ..PartitionResult::default() };
    gaps.review(("other", Uuid::nil()), batch(6), &mut result);
    assert_eq!(result.error_code, GAP);
    assert_eq!(respond(&mut gaps, 0, batch(6), GAP), RETRY);
}

#[test]
fn a_connection_keeps_only_the_newest_rejections() {
    let mut gaps = SequenceGaps::default();
    let kept = i32::try_from(RETRYING_PRODUCERS_KEPT).unwrap();
    let partitions = 3 * kept + 1;
    for partition in 0..partitions {
        for first in 0..10 {
            respond(&mut gaps, partition, batch(first), RETRY);
        }
    }

    assert!(gaps.recent.len() + gaps.older.len() <= 2 * RETRYING_PRODUCERS_KEPT);
    assert!(gaps.older.values().all(|rejected| rejected.len() == IDEMPOTENT_BATCHES_IN_FLIGHT));
    assert_eq!(respond(&mut gaps, partitions - kept, batch(10), GAP), RETRY);
    assert_eq!(respond(&mut gaps, 0, batch(10), GAP), GAP);
}
