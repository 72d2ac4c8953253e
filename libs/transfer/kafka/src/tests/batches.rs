//! Which batches of a response are committed.

use std::collections::BTreeMap;

use bytes::Bytes;
use caudal_kafka::messages::fetch::AbortedTransaction;
use caudal_proto::batch::{Header, Marker, Unpacked, gap};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::{at, batch, partition};
use crate::Error;
use crate::committed::{Committed, committed};

fn marker(offset: i64, producer_id: i64, commit: bool) -> Bytes {
    at(offset, &Marker { producer_id, epoch: 0, number: 0, commit }.to_batch(1))
}

fn read(offset: i64, log: &[Bytes]) -> Result<Committed, Error> {
    committed(&partition(0), offset, log.concat().into(), &[])
}

/// Batches, each with whether its records are committed.
type Log = Vec<(Bytes, bool)>;

/// Interleaved transactions of three producers. Each step is a producer (3 has no transactions) and whether it writes or ends
/// its transaction. Also returns the aborted transactions with their markers' offsets.
fn history(steps: &[(i64, Option<bool>)]) -> (Log, Vec<(AbortedTransaction, i64)>) {
    let (mut log, mut aborted, mut end) = (Log::new(), Vec::new(), 0);
    let mut open: BTreeMap<i64, (i64, Vec<usize>)> = BTreeMap::new();
    for (producer_id, ending) in steps.iter().copied().chain((0..3).map(|id| (id, Some(false)))) {
        let Some(commit) = ending.filter(|_| producer_id < 3) else {
            open.entry(producer_id).or_insert((end, Vec::new())).1.push(log.len());
            log.push((batch(end, (producer_id < 3).then_some(producer_id)), true));
            end += 2;
            continue;
        };
        if let Some((first_offset, written)) = open.remove(&producer_id).filter(|_| !commit) {
            written.into_iter().for_each(|at| log[at].1 = false);
            aborted.push((AbortedTransaction { producer_id, first_offset }, end));
        }
        log.push((marker(end, producer_id, commit), false));
        end += 1;
    }
    (log, aborted)
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(34), failure_persistence: None, ..Config::default() })]

    #[test]
    fn exactly_the_committed_batches_are_returned_wherever_responses_are_cut(
        steps in prop::collection::vec((0..4i64, any::<Option<bool>>()), 0..40),
        limit in 100..700usize,
    ) {
        let (log, aborted) = history(&steps);
        let last = |batch: &Bytes| Header::parse(batch).unwrap().last_offset();
        let (mut offset, mut copied) = (0, Vec::new());
        while let Some(first) = log.iter().position(|(batch, _)| last(batch) >= offset) {
            let response = log[first..].iter().flat_map(|(batch, _)| batch.iter().copied()).take(limit).collect();
            let listed: Vec<_> = aborted.iter().filter(|(_, end)| *end >= offset).map(|(one, _)| one.clone()).collect();
            let read = committed(&partition(0), offset, response, &listed).unwrap();
            prop_assert!(read.next_offset > offset && !read.holes);
            offset = read.next_offset;
            copied.extend(read.batches);
        }
        let expected: Vec<_> = log.into_iter().filter_map(|(batch, is_committed)| is_committed.then_some(batch)).collect();
        prop_assert_eq!(copied, expected);
    }

    #[test]
    fn a_changed_record_is_never_returned(at in 17..78usize, flip in 1..=255u8) {
        let mut changed = batch(0, None).to_vec();
        changed[at] ^= flip;
        let is_corrupt = matches!(read(0, &[changed.into()]), Err(Error::Corrupt { offset: 0, .. }));
        prop_assert!(is_corrupt);
    }
}

#[test]
fn a_batch_that_contains_the_offset_is_kept_and_earlier_ones_are_not() {
    let log = [batch(0, None), batch(2, None), batch(4, None)];
    assert_eq!(read(3, &log), Ok(Committed { batches: log[1..].to_vec(), next_offset: 6, holes: false }));
    assert_eq!(read(6, &log), Ok(Committed { batches: vec![], next_offset: 6, holes: false }));
}

#[test]
fn missing_records_are_holes() {
    let mut is_kept = true;
    let sparse = Unpacked::new(&batch(0, None), 1000).unwrap().retain(|_| {
        is_kept = !is_kept;
        is_kept
    });
    assert!(read(0, &sparse.unwrap()).unwrap().holes);
    assert!(read(0, &[batch(0, None), batch(3, None)]).unwrap().holes);
    assert_eq!(read(0, &[gap(0..9, 0)]), Ok(Committed { batches: vec![], next_offset: 9, holes: true }));
}

#[test]
fn an_old_message_format_is_reported_at_its_offset_after_the_batches_before_it() {
    // Offset, length, checksum, format, and the rest of a message that is shorter than the header of a batch.
    let old = Bytes::from([&2i64.to_be_bytes()[..], &22i32.to_be_bytes(), &[0; 4], &[1], &[0; 17]].concat());
    let log = [batch(0, None), old];
    assert_eq!(read(0, &log), Ok(Committed { batches: log[..1].to_vec(), next_offset: 2, holes: false }));
    assert_eq!(read(2, &log[1..]), Err(Error::OldFormat { partition: partition(0), offset: 2, magic: 1 }));
}
