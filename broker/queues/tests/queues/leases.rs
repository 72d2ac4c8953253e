//! Deadlines, attempts, and which acknowledgement wins.

use caudal_broker_queues::Outcome::{Accept, Extend, Release, Return};
use caudal_broker_queues::SettleError::{Stale, Unknown};
use caudal_broker_queues::limits::{CLOCK_STEP_MS, HOLD_MS_MAX};
use caudal_broker_queues::{Action, Lease, Rules, Scan, Settlement};

use crate::scene::*;

#[test]
fn the_backoff_doubles_up_to_its_maximum_unless_a_release_names_a_delay() {
    let mut queue = Scene::new(Rules { backoff_min_ms: 1000, backoff_max_ms: 5000, ..rules() }, &[0]);
    for (attempt, (duration_ms, delay_ms)) in
        (1..).zip([(None, 1000), (None, 2000), (None, 4000), (None, 5000), (Some(70), 70)])
    {
        let lease = queue.receives(&[(0, attempt)]);
        queue.exchange(&[Settlement { duration_ms, ..settlement(lease, 0..=0, Release) }], None);
        assert_eq!((queue.wait(delay_ms).delayed, queue.wait(CLOCK_STEP_MS).ready), (1, 1));
    }
}

#[test]
fn an_extension_applies_only_to_what_its_lease_still_holds() {
    let mut queue = Scene::new(rules(), &[0; 3]);
    let lease = queue.receives(&[(0, 1), (1, 1), (2, 1)]);
    queue.settle(lease, 0..=0, Release);
    queue.receives(&[(0, 2)]);
    assert_eq!(queue.settle(lease, 0..=1, Extend), Some(Stale));
    assert_eq!([1000, 100, 28_900, 100].map(|ms| queue.wait(ms).leased), [3, 1, 1, 0]);
}

#[test]
fn extensions_end_after_twelve_hours() {
    let mut queue = Scene::new(Rules { lease_ms: HOLD_MS_MAX / 12, ..rules() }, &[0]);
    let lease = queue.receives(&[(0, 1)]);
    for half_hours in 1..=24 {
        assert_eq!(queue.settle(lease, 0..=0, Extend), None);
        assert_eq!(queue.wait((HOLD_MS_MAX / 24).into()).leased, u64::from(half_hours < 24));
    }
}

#[test]
fn a_record_on_its_last_attempt_is_leased_alone() {
    let mut queue = Scene::new(Rules { attempts: 2, ..rules() }, &[0; 3]);
    let lease = queue.receives(&[(0, 1), (1, 1), (2, 1)]);
    queue.settle(lease, 1..=1, Release);
    queue.settle(lease, 0..=2, Return);
    for alone in [(0, 1), (1, 2), (2, 1)] {
        queue.receives(&[alone]);
    }
    assert_eq!((queue.wait(2000).ready, queue.status().totals.dropped), (2, 1));
}

#[test]
fn only_one_lease_learns_that_it_has_accepted_a_record() {
    for (lost_spans_max, error) in [(1, Stale), (0, Unknown)] {
        let mut queue = Scene::new(Rules { lost_spans_max, ..rules() }, &[0]);
        let old = queue.receives(&[(0, 1)]);
        queue.wait(2000);
        let new = queue.receives(&[(0, 2)]);
        let errors = [old, new, new, old].map(|lease| queue.settle(lease, 0..=0, Accept));
        assert_eq!(errors, [Some(Stale), None, None, Some(error)]);
    }
}

#[test]
fn a_late_acknowledgement_can_be_allowed_for_delivered_records() {
    let mut queue = Scene::new(Rules { late_acks: true, ..rules() }, &[0]);
    let old = queue.receives(&[(0, 1)]);
    queue.wait(2000);
    let new = queue.receives(&[(0, 2)]);
    queue.admit(scan(1..2, &[]));
    assert_eq!([queue.settle(old, 0..=0, Release), queue.settle(old, 1..=1, Accept)], [Some(Stale); 2]);
    assert_eq!([old, new].map(|lease| queue.settle(lease, 0..=0, Accept)), [None; 2]);
    queue.wait(2000);
    queue.receives(&[(1, 1)]);
}

#[test]
fn a_repeated_request_gets_the_same_lease_and_an_abandoned_one_does_not_count() {
    let mut queue = Scene::new(rules(), &[0; 2]);
    let response = queue.exchange(&[], Some(up_to(1)));
    assert_eq!(queue.again().exchange(&[], Some(up_to(1))), response);
    queue.again().apply(Action::Abandon(()));
    queue.receives(&[(0, 1), (1, 1)]);
}

#[test]
fn a_repeated_release_without_a_lease_id_spares_the_lease_of_its_own_request() {
    let mut queue = Scene::new(Rules { attempts: 2, ..rules() }, &[0]);
    queue.receives(&[(0, 1)]);
    let release = [settlement(0, 0..=0, Release)];
    queue.exchange(&release, Some(up_to(1)));
    assert_eq!(delivered(&queue.again().exchange(&release, Some(up_to(1)))), [(0, 2)]);
}

#[test]
fn without_a_lease_id_a_receiver_settles_only_its_own_records() {
    let mut queue = Scene::new(rules(), &[0; 2]);
    queue.exchange(&[], Some(up_to(1)));
    queue.receiver = "b".into();
    queue.receives(&[(1, 1)]);
    queue.settle(0, 0..=i64::MAX, Release);
    queue.receives(&[(1, 2)]);
}

#[test]
fn a_lease_keeps_to_its_limits() {
    let mut queue = Scene::new(rules(), &[0; 2000]);
    for (lease, records) in [
        (Lease { bytes: 1, ..up_to(9) }, 1),
        (Lease { bytes: 250, ..up_to(9) }, 2),
        (Lease { outstanding_records: 7, ..up_to(9) }, 4),
        (Lease { outstanding_bytes: 700, ..up_to(9) }, 0),
        (Lease { partitions: vec![SECOND], ..up_to(9) }, 0),
        (Lease { excluded: vec![FIRST], ..up_to(9) }, 0),
        (up_to(u32::MAX), 1000),
    ] {
        assert_eq!(delivered(&queue.exchange(&[], Some(lease.clone()))).len(), records, "{lease:?}");
    }
}

#[test]
fn partitions_are_leased_in_turn() {
    let mut queue = Scene::new(rules(), &[0; 2]);
    queue.admit(Scan { partition: SECOND, ..scan(0..2, &[]) });
    for partition in [FIRST, SECOND, FIRST] {
        assert_eq!(queue.exchange(&[], Some(up_to(1))).leased[0].partition, partition);
    }
}
