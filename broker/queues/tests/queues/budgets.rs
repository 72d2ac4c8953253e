//! The limits that keep a coordinator's snapshot within one frame.

use caudal_broker_base::refusal::GroupRefusal;
use caudal_broker_queues::limits::*;
use caudal_broker_queues::{Action, Admit, Definition, Outcome, Partition, Rules, Scan, SettleError};
use prost::Message;

use crate::scene::*;

/// A high offset.
const START: i64 = 1 << 40;

/// Its ids and times take as many bytes as they do after a recovery, and after ten years.
fn old_coordinator() -> Scene {
    let mut scene = Scene::at_level(3, rules(), &[]);
    scene.apply(Action::Delete(()));
    scene.queues.after_loss(2_000_000_000_000);
    Scene { clock_ms: 3650 * 86_400_000, ..scene }
}

fn create(scene: &mut Scene, number: usize, definition: Definition) -> Result<(), GroupRefusal> {
    scene.name = format!("{number:0>249}");
    scene.request(0, configure(definition)).map(drop)
}

/// Offers records with distinct keys to a new queue. Returns how many it admits.
fn fill(scene: &mut Scene, number: usize, records: u64) -> u64 {
    create(scene, number, definition(rules())).expect("space for a queue");
    scene.seek(START);
    let (keys, sizes) = ((1..=records).collect(), vec![1000; records as usize]);
    scene.admit(Scan { keys, sizes, ..scan(START..START + records as i64, &[]) });
    scene.status().counts.ready
}

fn snapshot_bytes(scene: &Scene) -> u64 {
    scene.queues.snapshot().map_or(0, |snapshot| snapshot.encoded_len() as u64)
}

#[test]
fn open_records_and_leases_stay_within_their_budget() {
    let mut scene = old_coordinator();
    assert_eq!(fill(&mut scene, 0, 100_001), OPEN_RECORDS_MAX.into());
    assert!(scene.status().is_full && scene.demand().scans.is_empty());
    assert_eq!(scene.status().partitions[0].next, START + 100_000);
    assert_eq!(fill(&mut scene, 1, 70_000), OPEN_BYTES_SHARED / ITEM_BYTES - 100_000);
    assert_eq!(fill(&mut scene, 2, 200), OPEN_RECORDS_RESERVED);
    scene.receiver = "r".repeat(RECEIVER_BYTES_MAX);
    for (number, records) in [(0, 1000), (1, 2)] {
        scene.name = format!("{number:0>249}");
        while !scene.exchange(&[], Some(up_to(records))).leased.is_empty() {}
    }
    assert!(scene.status().counts.ready > 0 && scene.queues.supply(&scene.name).records == 0);
    let bytes = snapshot_bytes(&scene);
    assert!((OPEN_BYTES_SHARED..OPEN_BYTES_MAX).contains(&bytes), "{bytes}");
    scene.settle(0, START..=START + 9, Outcome::Return);
    assert_eq!(scene.exchange(&[], Some(up_to(1))).leased.len(), 1);
}

#[test]
fn lost_spans_stay_within_their_budget() {
    let mut scene = old_coordinator();
    for number in 0..4 {
        fill(&mut scene, number, 1);
        let first = scene.exchange(&[], Some(up_to(1))).lease;
        for _ in 0..=LOST_SPANS_MAX {
            scene.exchange(&[settlement(0, START..=START, Outcome::Release)], Some(up_to(1)));
        }
        let errors = [0, first].map(|lease| scene.settle(lease, START..=START, Outcome::Accept));
        assert_eq!(errors, [None, Some(SettleError::Unknown)]);
    }
    let spans: Vec<_> =
        scene.queues.snapshot().unwrap().queues.iter().map(|queue| queue.lost.len()).collect();
    assert_eq!(spans, [10_000, 10_000, 5_000, 10_000], "a larger queue has made space for the last");
    assert!(snapshot_bytes(&scene) < 2 * 1024 * 1024);
}

#[test]
fn definitions_and_later_partitions_stay_within_their_budget() {
    let mut scene = old_coordinator();
    let annotations = [("a".into(), "x".repeat(ANNOTATION_BYTES_MAX))].into();
    let large = Definition { annotations, ..definition(rules()) };
    let refusal = (0..200).find_map(|number| create(&mut scene, number, large.clone()).err());
    assert!(matches!(refusal, Some(GroupRefusal::Full { limit: FIXED_BYTES_MAX, .. })));
    assert!(snapshot_bytes(&scene) <= FIXED_BYTES_MAX);
    scene.name = format!("{:0>249}", 0);
    let scans = (0..30_000).map(|number| Scan {
        partition: Partition { number, ..FIRST },
        to: START,
        ..Scan::default()
    });
    scene.apply(Action::Admit(Admit { mark: scene.demand().mark, scans: scans.collect() }));
    assert!(scene.status().is_full && snapshot_bytes(&scene) <= GROWN_BYTES_MAX);
    let wanted =
        |scene: &Scene| scene.queues.demand(&format!("{:0>249}", 0), |_| 30_000).unwrap().scans.len();
    assert_eq!(wanted(&scene), scene.status().partitions.len());
    scene.name = format!("{:0>249}", 1);
    scene.apply(configure(definition(rules())));
    assert_eq!(wanted(&scene), 30_000);
}

#[test]
fn the_number_of_queues_is_limited() {
    let mut scene = Scene::default();
    let rejected =
        (0..=QUEUES_MAX).find(|number| create(&mut scene, *number, Definition::default()).is_err());
    assert_eq!(rejected, Some(QUEUES_MAX));
}

#[test]
fn admission_pauses_at_the_limit_of_parked_keys() {
    let keys: Vec<u64> = (1..PARKED_KEYS_MAX + 5).flat_map(|key| [key; 2]).collect();
    let queue = Scene::new(Rules { key_records_max: 1, ..rules() }, &keys);
    let counts = queue.status().counts;
    assert_eq!((counts.parked_keys, counts.ready), (PARKED_KEYS_MAX, PARKED_KEYS_MAX + 1));
    assert!(queue.status().is_full && queue.demand().scans.is_empty());
}

#[test]
fn overlong_names_are_not_stored() {
    let mut queue = Scene { receiver: "r".repeat(RECEIVER_BYTES_MAX + 1), ..Scene::new(rules(), &[0]) };
    queue.receives(&[]);
    queue.name = "q".repeat(1000);
    assert!(queue.request(0, configure(definition(rules()))).is_err());
}

#[test]
fn failing_queues_do_not_make_another_forget_its_leases() {
    let mut scene = old_coordinator();
    // Returns every other record, so that each is a span of its own, and accepts the second.
    let mut lose = |number, leases, records: u32| {
        fill(&mut scene, number, 10_000);
        let mut last = 0;
        for _ in 0..leases {
            let response = scene.exchange(&[], Some(up_to(records)));
            let lost = delivered(&response).into_iter().step_by(2);
            let lost = lost.map(|(at, _)| settlement(response.lease, at..=at, Outcome::Return));
            scene.exchange(&lost.collect::<Vec<_>>(), None);
            last = response.lease;
        }
        let accept = [settlement(last, START + 1..=START + 1, Outcome::Accept)];
        scene.exchange(&accept, None);
        scene.exchange(&accept, None).failures
    };
    for number in 0..4 {
        lose(number, 19, 1000);
    }
    assert_eq!(lose(4, 1, 2), []);
}

#[test]
fn reading_ahead_in_many_partitions_does_not_fill_the_queue() {
    let queue = Scene::new(rules(), &[]);
    for partitions in [1, 200, 10_000] {
        let scans = queue.queues.demand(&queue.name, |_| partitions).unwrap().scans;
        assert!(scans.iter().all(|scan| scan.records > 0));
        assert!(scans.iter().map(|scan| scan.records).sum::<u64>() <= u64::from(OPEN_RECORDS_MAX / 4));
    }
}

#[test]
fn large_queues_leave_space_to_smaller_ones_and_cause_a_warning_first() {
    let mut scene = Scene { is_level_3: false, ..old_coordinator() };
    let mut admit = |number| {
        create(&mut scene, number, definition(rules())).unwrap();
        scene.admit(scan(0..100_000, &[]));
        (scene.queues.supply(&scene.name).records, scene.queues.budgets()[2].warning().is_some())
    };
    let expected = [(100_000, false), (100_000, false), (100_000, true), (27_680, true), (10_000, true)];
    assert_eq!([0, 1, 2, 3, 4].map(&mut admit), expected);
    assert_eq!(delivered(&scene.exchange(&[], Some(up_to(1)))), [(0, 1)]);
}

#[test]
fn a_queue_can_be_altered_when_new_ones_are_rejected() {
    let mut scene = Scene::new(rules(), &[]);
    let annotated =
        |bytes| Definition { annotations: [("a".into(), "x".repeat(bytes))].into(), ..definition(rules()) };
    let mut numbers = 0..QUEUES_MAX;
    for bytes in [ANNOTATION_BYTES_MAX, 1] {
        numbers.find(|number| create(&mut scene, *number, annotated(bytes)).is_err()).unwrap();
    }
    assert!(scene.queues.budgets()[1].warning().is_some());
    scene.name = "jobs".into();
    assert!(scene.request(1, configure(annotated(5000))).is_err());
    scene.apply(configure(annotated(900)));
}
