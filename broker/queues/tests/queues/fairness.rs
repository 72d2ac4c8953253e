//! Failing records do not starve other records, and idle queues do not starve other queues.

use caudal_broker_queues::limits::*;
use caudal_broker_queues::*;

use crate::scene::*;

/// Takes one record at a time, and returns how many it has accepted.
fn work(queue: &mut Scene, leases: usize, fails: impl Fn(i64, u32) -> bool) -> u64 {
    for _ in 0..leases {
        let response = queue.exchange(&[], Some(up_to(1)));
        let (offset, deliveries) = delivered(&response)[0];
        let outcome = if fails(offset, deliveries) { Outcome::Release } else { Outcome::Accept };
        queue.settle(response.lease, offset..=offset, outcome);
    }
    check_snapshot(&queue.queues);
    queue.status().totals.accepted
}

/// Admits what the queue demands of an endless topic.
fn feed(queue: &mut Scene) {
    while let Some(wanted) = queue.demand().scans.pop() {
        queue.admit(scan(wanted.from..wanted.from + wanted.records as i64, &[]));
    }
}

fn add_queue(scene: &mut Scene, name: impl ToString) {
    scene.name = name.to_string();
    scene.apply(configure(definition(rules())));
}

#[test]
fn untried_records_get_every_other_lease_from_level_4() {
    for (attempts, keys) in [(0, vec![0; 110]), (100, vec![0; 110]), (0, (1..=110).collect())] {
        let mut queue = Scene::at_level(3, Rules { attempts, ..rules() }, &keys);
        assert_eq!(work(&mut queue, 50, |offset, _| offset < 10), 0, "replicas of 0.3.0 choose the oldest");
        queue.is_level_3 = false;
        assert_eq!(work(&mut queue, 220, |offset, _| offset < 10), 100);
    }
}

#[test]
fn a_record_that_failed_once_does_not_wait_for_those_that_always_fail() {
    let mut queue = Scene::new(rules(), &[0; 30]);
    assert_eq!(work(&mut queue, 80, |offset, deliveries| offset < 10 || deliveries == 1), 20);
}

#[test]
fn retries_do_not_keep_a_queue_from_reading_on() {
    let mut queue = Scene::new(rules(), &[]);
    queue.admit(Scan { sizes: vec![READ_AHEAD_BYTES as u32], ..scan(0..1, &[]) });
    assert!(queue.demand().scans.is_empty());
    work(&mut queue, 1, |_, _| true);
    assert_eq!(queue.demand().scans.len(), 1);
}

#[test]
fn a_minimum_backoff_of_zero_grows() {
    let mut queue = Scene::at_level(4, Rules { backoff_max_ms: 500, ..rules() }, &[0]);
    work(&mut queue, 1, |_, _| true);
    for (deliveries, delay_ms) in (2..).zip([100, 200, 400, 500]) {
        let settlements = vec![settlement(queue.receives(&[(0, deliveries)]), 0..=0, Outcome::Release)];
        queue.apply(Action::Exchange(Exchange { settlements, ..Exchange::default() }));
        assert_eq!((queue.wait(delay_ms).ready, queue.wait(CLOCK_STEP_MS).ready), (0, 1));
    }
}

#[test]
fn idle_queues_with_a_backlog_leave_space_for_another_at_both_levels() {
    for level in [3, 4] {
        let mut scene = Scene::at_level(level, rules(), &[]);
        for number in 0..21 {
            add_queue(&mut scene, number);
            feed(&mut scene);
        }
        scene.name = "jobs".into();
        while scene.status().counts.leased < 10_000 {
            feed(&mut scene);
            assert!(!scene.exchange(&[], Some(up_to(1000))).leased.is_empty(), "level {level}");
        }
    }
}

#[test]
fn an_eviction_frees_space_and_neither_loses_nor_repeats_a_record() {
    // Key 1 is parked before the evicted records, and key 4 among them.
    let keys = [1, 1, 2, 3, 4, 4, 1, 5];
    let mut scene = Scene::at_level(3, rules(), &[0; 3]);
    let lease = scene.receives(&[(0, 1), (1, 1), (2, 1)]);
    scene.settle(lease, 1..=2, Outcome::Accept);
    scene.settle(lease, 0..=0, Outcome::Return);
    (scene.is_level_3, scene.name) = (false, "ordered".into());
    scene.apply(configure(definition(Rules { key_records_max: 1, ..rules() })));
    scene.admit(scan(0..8, &keys));
    let lease = scene.exchange(&[], Some(up_to(2))).lease;
    scene.settle(lease, 0..=0, Outcome::Release);
    scene.settle(lease, 2..=2, Outcome::Accept);
    let mark = scene.status().mark;
    add_queue(&mut scene, "restored");
    let positions = vec![Position { partition: FIRST, offset: 0, finished: vec![Span::of(1)] }];
    scene.apply(Action::Seek(Seek { positions }));
    scene.admit(scan(0..3, &[]));
    for name in ["unused", "working"] {
        add_queue(&mut scene, name);
        scene.admit(scan(0..70_000, &[]));
    }
    assert_eq!(scene.wait(IDLE_MS).ready, 70_000);
    assert_eq!(scene.queues.supply("unused").records, 0);
    scene.apply(Action::Delete(()));

    for (name, expected) in [("jobs", &[(0, 1)][..]), ("restored", &[(0, 1), (2, 1)])] {
        scene.name = name.into();
        scene.admit(scan(0..3, &[]));
        scene.receives(expected);
    }
    scene.name = "ordered".into();
    assert!(scene.status().counts.ready == 1 && scene.status().mark > mark);
    for expected in [&[(0, 2), (3, 1), (4, 1), (7, 1)][..], &[(1, 1), (5, 1)], &[(6, 1)], &[]] {
        scene.admit(scan(0..8, &keys));
        let lease = scene.receives(expected);
        scene.settle(lease, 0..=7, Outcome::Accept);
    }
}
