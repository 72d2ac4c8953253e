//! How records enter a queue.

use caudal_broker_queues::Outcome::{Accept, Gone};
use caudal_broker_queues::{Action, Rules, Scan, Seek, SettleError, Span};

use crate::scene::*;

fn starts(queue: &Scene) -> Vec<i64> {
    queue.demand().scans.iter().map(|scan| scan.from).collect()
}

#[test]
fn a_scan_leaves_no_gap_and_admits_nothing_twice() {
    let mut queue = Scene::new(rules(), &[0]);
    let lease = queue.receives(&[(0, 1)]);
    queue.settle(lease, 0..=0, Accept);
    queue.admit(scan(2..4, &[]));
    queue.admit(scan(0..2, &[]));
    queue.receives(&[(1, 1)]);
}

#[test]
fn a_full_key_is_parked_while_others_continue_and_then_catches_up() {
    let keys = [7, 7, 7, 8, 7, 8];
    let mut queue = Scene::new(Rules { key_records_max: 2, ..rules() }, &keys[..4]);
    let lease = queue.receives(&[(0, 1), (1, 1), (3, 1)]);
    assert_eq!(starts(&queue), [4]);
    queue.settle(lease, 0..=3, Accept);
    assert_eq!(starts(&queue), [2, 4]);
    queue.admit(scan(4..6, &keys));
    queue.receives(&[(5, 1)]);
    queue.admit(scan(2..4, &keys));
    assert_eq!(starts(&queue), [4, 6]);
    queue.admit(scan(4..6, &keys));
    queue.receives(&[(2, 1), (4, 1)]);
    assert_eq!(queue.status().counts.parked_keys, 0);
}

#[test]
fn records_that_retention_has_removed_are_counted_once() {
    let mut queue = Scene::new(Rules { key_records_max: 1, ..rules() }, &[7; 3]);
    for _ in 0..2 {
        queue.admit(Scan { to: 10, removed: true, ..scan(3..3, &[]) });
    }
    let lease = queue.receives(&[(0, 1)]);
    queue.settle(lease, 0..=0, Gone);
    assert_eq!(queue.settle(lease, 0..=0, Accept), Some(SettleError::Stale));
    assert_eq!((queue.status().totals.removed, starts(&queue)), (10, vec![10]));
}

#[test]
fn a_seek_to_a_described_position_restores_the_unfinished_records() {
    let mut queue = Scene::new(rules(), &[0; 6]);
    let lease = queue.exchange(&[], Some(up_to(6))).lease;
    queue.exchange(&[0..=0, 2..=3, 5..=5].map(|offsets| settlement(lease, offsets, Accept)), None);
    let position = queue.status().partitions.remove(0).position;
    assert_eq!((position.offset, &*position.finished), (1, &[Span { first: 2, last: 3 }, Span::of(5)][..]));
    let mut copy = Scene::new(rules(), &[]);
    copy.apply(Action::Seek(Seek { positions: vec![position.clone()] }));
    assert_eq!(copy.status().partitions[0].position, position);
    copy.admit(scan(1..3, &[]));
    copy.admit(scan(3..7, &[]));
    copy.receives(&[(1, 1), (4, 1), (6, 1)]);
}
