//! Order by key.

use caudal_broker_queues::Outcome::{Accept, Reject, Release};
use caudal_broker_queues::SettleError::{Stale, Waiting};
use caudal_broker_queues::{Action, Rules};

use crate::scene::*;

/// Three records of one key, and their lease.
fn leased() -> (Scene, u64) {
    let mut queue = Scene::new(Rules { ordered: true, dead_letter_topic: "dead".into(), ..rules() }, &[7; 3]);
    let lease = queue.receives(&[(0, 1), (1, 1), (2, 1)]);
    (queue, lease)
}

#[test]
fn an_acknowledgement_waits_for_the_earlier_records_of_its_key() {
    let (mut queue, lease) = leased();
    assert_eq!(queue.settle(lease, 2..=2, Accept), Some(Waiting));
    let reversed = [settlement(lease, 1..=1, Accept), settlement(lease, 0..=0, Accept)];
    assert_eq!(queue.exchange(&reversed, None).failures, []);
    assert_eq!((queue.status().totals.accepted, queue.settle(lease, 2..=2, Accept)), (3, None));
}

#[test]
fn a_redelivered_record_is_followed_by_all_later_ones_of_its_key() {
    let (mut queue, lease) = leased();
    queue.settle(lease, 1..=1, Accept);
    queue.settle(lease, 0..=0, Release);
    queue.receives(&[]);
    assert_eq!(queue.settle(lease, 2..=2, Accept), Some(Stale));
    let lease = queue.receives(&[(0, 2)]);
    queue.settle(lease, 0..=0, Accept);
    queue.receives(&[(1, 1), (2, 1)]);
}

#[test]
fn dead_letters_are_written_in_order_and_block_their_key() {
    let (mut queue, lease) = leased();
    queue.settle(lease, 0..=1, Reject);
    queue.settle(lease, 2..=2, Release);
    for offset in [0, 1] {
        queue.receives(&[]);
        assert_eq!(queue.dead().records.iter().map(|it| it.offset).collect::<Vec<_>>(), [offset]);
        queue.apply(Action::DeadLettered(queue.dead()));
    }
    queue.receives(&[(2, 2)]);
}
