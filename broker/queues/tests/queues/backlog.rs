//! Positions and lag while keys are parked, compared with a set of the unacknowledged offsets.

use std::collections::BTreeSet;

use caudal_broker_queues::{Action, Backlog, Outcome, Position, Progress, Rules, Seek, Span};
use caudal_proto::sparse::SparseRange;
use proptest::collection::vec;
use proptest::prelude::*;

use crate::scene::*;

const END: i64 = 40;

fn unfinished(position: &Position) -> BTreeSet<i64> {
    let is_finished =
        |offset: &i64| position.finished.iter().any(|span| (span.first..=span.last).contains(offset));
    (position.offset..END).filter(|offset| !is_finished(offset)).collect()
}

/// Continues the backlog by one scan of `offsets`.
fn resolve(queue: &Scene, backlog: &mut Backlog, keys: &[u64], offsets: i64) -> Progress {
    let mut progress = queue.status().partitions.remove(0);
    *backlog = backlog.remaining(&progress);
    if let Some(from) = backlog.wanted(&progress) {
        backlog.extend(&progress, &scan(from..END.min(from + offsets), keys));
    }
    backlog.resolve(&mut progress, 100);
    progress
}

proptest! {
    #[test]
    fn a_position_has_exactly_the_unacknowledged_records(
        keys in vec(0..4_u64, END as usize),
        steps in vec((0..9, 0..4_u64, 1..15_i64), 0..40),
    ) {
        let mut queue = Scene::new(Rules { ordered: true, key_records_max: 2, ..rules() }, &[]);
        let (mut expected, mut backlog) = ((0..END).collect::<BTreeSet<_>>(), Backlog::default());
        for (operation, key, offsets) in steps {
            if operation < 4 {
                for wanted in queue.demand().scans {
                    queue.admit(scan(wanted.from..END.min(wanted.from + offsets), &keys));
                }
            } else {
                let response = queue.exchange(&[], Some(up_to(100)));
                for (offset, _) in delivered(&response) {
                    prop_assert!(expected.contains(&offset), "{offset} is delivered again");
                    let accepts = keys[offset as usize] == key && expected.remove(&offset);
                    queue.settle(response.lease, offset..=offset, if accepts { Outcome::Accept } else { Outcome::Return });
                }
            }
            let partial = resolve(&queue, &mut backlog, &keys, offsets);
            prop_assert!(unfinished(&partial.position).is_superset(&expected));
            let complete = resolve(&queue, &mut backlog.clone(), &keys, END);
            prop_assert_eq!(&unfinished(&complete.position), &expected);
            prop_assert_eq!(complete.lag(0..END, &[]), expected.len() as i64);
            if operation == 8 {
                queue.apply(Action::Seek(Seek { positions: vec![complete.position] }));
                backlog = Backlog::default();
            }
        }
    }
}

#[test]
fn finished_offsets_that_are_unused_or_deleted_are_subtracted_once() {
    let mut queue = Scene::new(rules(), &[]);
    let finished = vec![Span { first: 10, last: 1039 }];
    queue.apply(Action::Seek(Seek { positions: vec![Position { partition: FIRST, offset: 0, finished }] }));
    let progress = queue.status().partitions.remove(0);
    assert_eq!(progress.lag(0..1060, &[SparseRange { first_offset: 30, next_offset: 1030, records: 0 }]), 30);
    assert_eq!(progress.lag(1050..1060, &[]), 10);
}
