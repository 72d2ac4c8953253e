//! Scans of simulated partitions with gaps, large batches and small budgets.

use bytes::Bytes;
use caudal_proto::batch::{self, Builder, Codec, Header};
use proptest::prelude::*;

use super::*;

/// A batch: the offsets that are missing before it, its number of records, and the size of each.
type Shape = (i64, i64, usize);

/// The batches of a partition. Timestamps rise with the offsets, and differ between partitions.
fn partition(number: i64, shapes: &[Shape]) -> Vec<Bytes> {
    let mut end = 0;
    let batches = shapes.iter().map(|&(gap, count, size)| {
        let (mut builder, base) = (Builder::new(), end + gap);
        end = base + count;
        for offset in base..end {
            let (key, value) = (if offset % 3 == 0 { "hit" } else { "miss" }, vec![0; size]);
            builder.push(offset * 10 + number, Some(key.as_bytes()), Some(&value), []).unwrap();
        }
        let mut bytes = builder.finish(Codec::None, None).unwrap().to_vec();
        bytes[..8].copy_from_slice(&base.to_be_bytes());
        Bytes::from(bytes)
    });
    batches.collect()
}

fn end(batch: &Bytes) -> i64 {
    Header::parse(batch).unwrap().last_offset() + 1
}

/// As a broker does, it returns whole batches, and exceeds a limit only for the first batch of the response.
fn fetch(log: &[Vec<Bytes>], items: &[v1::FetchItem]) -> Vec<v1::FetchResult> {
    let mut is_first = true;
    let results = items.iter().map(|item| {
        let mut bytes = 0;
        let after = log[item.partition() as usize].iter().filter(|batch| end(batch) > item.offset);
        let fitting = after.take_while(|batch| {
            bytes += batch.len();
            std::mem::take(&mut is_first) || bytes <= item.max_bytes as usize
        });
        v1::FetchResult { batches: fitting.cloned().collect(), ..Default::default() }
    });
    results.collect()
}

fn whole(log: &[Vec<Bytes>]) -> Vec<(i32, Range<i64>)> {
    (0..).zip(log).map(|(number, batches)| (number, 0..batches.last().map_or(0, end))).collect()
}

fn budget(bytes_max: usize, is_late: bool) -> Budget {
    Budget { bytes: 0, bytes_max, timer: Box::new(move || is_late) }
}

/// Returns the number of fetches.
fn run(log: &[Vec<Bytes>], merge: &mut Merge) -> usize {
    for fetches in 0..1000 {
        let items = merge.next_fetch();
        if items.is_empty() {
            return fetches;
        }
        merge.accept(&fetch(log, &items));
    }
    panic!("the scan does not end");
}

/// The timestamps of the records on all pages.
fn pages(log: &[Vec<Bytes>], plan: &Plan, bytes_max: usize, is_late: bool) -> Vec<i64> {
    let (mut ranges, mut found) = (whole(log), Vec::new());
    while ranges.iter().any(|(_, range)| !range.is_empty()) {
        let mut merge = Merge::new(ranges.clone(), plan.clone(), budget(bytes_max, is_late));
        run(log, &mut merge);
        assert!(merge.records.len() <= plan.limit && merge.lanes.iter().all(|lane| lane.error.is_none()));
        found.extend(merge.records.iter().map(|(_, record)| record.timestamp));
        let remaining: Vec<_> = merge.lanes.iter().map(|lane| (lane.partition, lane.remaining())).collect();
        assert_ne!(std::mem::replace(&mut ranges, remaining), ranges, "every page advances");
    }
    found
}

fn shapes() -> impl Strategy<Value = Vec<Vec<Shape>>> {
    let gap = prop_oneof![4 => Just(0), 2 => 1..9_i64, 1 => Just(1_000_000_000)];
    let size = prop_oneof![4 => Just(10), 1 => Just(5000)];
    prop::collection::vec(prop::collection::vec((gap, 1..30_i64, size), 0..5), 1..4)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn the_pages_contain_every_match_once(
        mut shapes in shapes(),
        (backwards, searches, limit) in (any::<bool>(), any::<bool>(), 1..40_usize),
        (bytes_max, is_late) in prop::sample::select(vec![(usize::MAX, false), (1, false), (9000, false), (usize::MAX, true)]),
    ) {
        let stops_early = bytes_max < usize::MAX || is_late;
        // With a budget of one fetch, a window never grows, and each page crosses only a few offsets of a gap.
        shapes.iter_mut().flatten().filter(|_| stops_early).for_each(|(gap, _, _)| *gap %= 70);
        let log: Vec<_> = (0..).zip(&shapes).map(|(number, shapes)| partition(number, shapes)).collect();
        let filter = Filter::parse(if searches { "hit" } else { "" }, "text", "key").unwrap();
        let all = log.iter().flatten().flat_map(|batch| batch::records(batch, 0).unwrap()).map(Result::unwrap);
        let mut expected: Vec<_> = all.filter(|one| !searches || one.offset % 3 == 0).map(|one| one.timestamp).collect();
        let order = |timestamp: &i64| if backwards { -timestamp } else { *timestamp };
        expected.sort_by_key(order);

        let mut found = pages(&log, &Plan { backwards, filter, limit }, bytes_max, is_late);
        if stops_early {
            // A scan that stops early keeps only the order within each partition.
            found.sort_by_key(|timestamp| timestamp % 10);
            expected.sort_by_key(|timestamp| timestamp % 10);
        }
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn a_large_gap_takes_few_fetches() {
    let log = [partition(0, &[(0, 5, 10), (1_000_000_000, 5, 10)])];
    let mut merge =
        Merge::new(whole(&log), Plan { backwards: true, filter: None, limit: 50 }, budget(1 << 20, false));
    assert!(run(&log, &mut merge) < 20);
    assert_eq!(merge.records.len(), 10);
}

#[test]
fn a_search_stops_at_its_budget() {
    let log = [partition(0, &[(0, 10, 1000); 200])];
    for backwards in [false, true] {
        let plan = Plan { backwards, filter: Filter::parse("absent", "text", "").unwrap(), limit: 50 };
        let mut merge = Merge::new(whole(&log), plan, budget(100_000, false));
        run(&log, &mut merge);
        assert!((100_000..111_000).contains(&merge.budget.bytes), "{}", merge.budget.bytes);
        assert!(!merge.lanes[0].remaining().is_empty());
    }
}

#[test]
fn a_partition_that_fails_keeps_its_position_and_does_not_stop_the_others() {
    let log = [partition(0, &[(0, 5, 10)]), partition(1, &[(0, 5, 10)]), Vec::new()];
    let plan = Plan { backwards: false, filter: None, limit: 50 };
    let mut merge = Merge::new(vec![(0, 0..5), (1, 0..5), (2, 0..5)], plan, budget(1 << 20, false));
    let mut results = fetch(&log, &merge.next_fetch());
    results[0].error = Some(v1::PartitionError { message: "no leader".into(), ..Default::default() });
    merge.accept(&results);
    run(&log, &mut merge);
    assert_eq!(merge.records.iter().map(|(partition, _)| *partition).collect::<Vec<_>>(), [1; 5]);
    let states: Vec<_> = merge.lanes.iter().map(|lane| (lane.remaining(), lane.error.as_deref())).collect();
    assert_eq!(
        states,
        [(0..5, Some("no leader")), (5..5, None), (0..5, Some("the leader returned nothing at offset 0"))]
    );
}

#[test]
fn offsets_that_are_deleted_during_a_scan_are_passed_over() {
    let log = [partition(0, &[(3, 2, 10)])];
    let error = v1::PartitionError { reason: v1::Reason::OffsetOutOfRange.into(), ..Default::default() };
    let deleted = [v1::FetchResult { error: Some(error), log_start: 3, ..Default::default() }];
    for backwards in [false, true] {
        let plan = Plan { backwards, filter: None, limit: 50 };
        let mut merge = Merge::new(whole(&log), plan, budget(1 << 20, false));
        merge.next_fetch();
        merge.accept(&deleted);

        run(&log, &mut merge);
        assert_eq!((merge.records.len(), merge.lanes[0].error.as_deref()), (2, None));
    }
}
