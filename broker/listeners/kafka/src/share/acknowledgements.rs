//! Validates the acknowledgements of a partition, and merges them into runs of one type.

use caudal_kafka::messages::share_acknowledge::AcknowledgementBatch;
use caudal_proto::v1::Outcome;

use super::ShareError;
use crate::limits::ITEMS_PER_REQUEST_MAX;

/// Consecutive offsets with the same acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) first: i64,
    pub(super) last: i64,
    pub(super) outcome: Outcome,
    /// The client found no record at these offsets, so it need not hold them.
    pub(super) is_gap: bool,
}

const GAP: i8 = 0;

fn outcome(kind: i8, may_renew: bool) -> Result<Outcome, ShareError> {
    match kind {
        1 => Ok(Outcome::Accept),
        2 => Ok(Outcome::Release),
        // Every leased offset has a record. One that the client cannot find must not count as handled.
        GAP | 3 => Ok(Outcome::Reject),
        4 if may_renew => Ok(Outcome::Extend),
        4 => Err(ShareError::invalid("a renewal requires version 2 and is_renew_ack")),
        _ => Err(ShareError::invalid(format!("unknown acknowledgement type {kind}"))),
    }
}

/// Errors: the batches are malformed, or have more than `max` runs.
pub(super) fn runs(
    batches: &[AcknowledgementBatch],
    may_renew: bool,
    max: usize,
) -> Result<Vec<Run>, ShareError> {
    let mut runs: Vec<Run> = Vec::new();
    for AcknowledgementBatch { first_offset, last_offset, acknowledge_types: types } in batches {
        if *first_offset <= runs.last().map_or(-1, |run| run.last) || last_offset < first_offset {
            return Err(ShareError::invalid(
                "acknowledged offsets must be non-negative, ascending and distinct",
            ));
        }
        if types.len() != 1 && types.len() as u64 != last_offset.abs_diff(*first_offset) + 1 {
            return Err(ShareError::invalid(
                "an acknowledgement batch needs one type, or one for each offset",
            ));
        }
        for (first, kind) in (*first_offset..=*last_offset).zip(types) {
            let last = if types.len() == 1 { *last_offset } else { first };
            let (outcome, is_gap) = (outcome(*kind, may_renew)?, *kind == GAP);
            match runs.last_mut() {
                Some(run) if (run.last + 1, run.outcome, run.is_gap) == (first, outcome, is_gap) => {
                    run.last = last
                }
                _ => runs.push(Run { first, last, outcome, is_gap }),
            }
            if runs.len() > max {
                let why =
                    format!("a request can acknowledge at most {ITEMS_PER_REQUEST_MAX} ranges of offsets");
                return Err(ShareError::invalid(why));
            }
        }
    }
    Ok(runs)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(932), ..ProptestConfig::default() })]

        #[test]
        fn every_offset_keeps_its_outcome(parts in vec((0..2_i64, 0..3_i64, vec(0..5_i8, 1..4)), 0..8)) {
            let (mut next, mut batches, mut expected) = (0, Vec::new(), Vec::new());
            for (skipped, more, types) in parts {
                let first_offset = next + skipped;
                next = first_offset + i64::try_from(types.len()).unwrap() + if types.len() == 1 { more } else { 0 };
                let outcomes = types.iter().cycle().map(|kind| (outcome(*kind, true).unwrap(), *kind == GAP));
                expected.extend((first_offset..next).zip(outcomes));
                batches.push(AcknowledgementBatch { first_offset, last_offset: next - 1, acknowledge_types: types });
            }
            let expand = |run: Run| (run.first..=run.last).map(move |offset| (offset, (run.outcome, run.is_gap)));
            let actual: Vec<_> = runs(&batches, true, 100).unwrap().into_iter().flat_map(expand).collect();
            prop_assert_eq!(actual, expected);
        }

        #[test]
        fn extreme_offsets_give_ordered_runs_or_an_error(parts in vec((0..6_usize, 0..6_usize, vec(0..5_i8, 0..3)), 1..3)) {
            let offsets = [i64::MIN, -1, 0, 1, i64::MAX - 1, i64::MAX];
            let batch = |(first, last, acknowledge_types): (usize, usize, _)| {
                AcknowledgementBatch { first_offset: offsets[first], last_offset: offsets[last], acknowledge_types }
            };
            let runs = runs(&parts.into_iter().map(batch).collect::<Vec<_>>(), false, 2).unwrap_or_default();
            prop_assert!(runs.len() <= 2 && runs.iter().all(|run| (0..=run.last).contains(&run.first)));
            prop_assert!(runs.windows(2).all(|pair| pair[0].last < pair[1].first));
        }
    }
}
