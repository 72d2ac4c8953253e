//! A rewind gives the same result as a scan, and reads less.

use std::collections::BTreeMap;

use caudal_proto::batch::{Builder, Codec, Marker, Producer};
use proptest::prelude::*;

use super::*;
use crate::rig::{BIG, FIRST, Rig, Script};
use crate::{Entry, ProducerFrame, footer, limits::PRODUCER_BATCHES_REMEMBERED};

/// One entry: its kind, its producer, its timestamp and its size.
type Choice = (u8, usize, i64, usize);

/// A log with plain, idempotent and transactional batches, markers, new epochs and new terms.
fn log_of(choices: &[Choice]) -> Rig {
    let mut rig = Rig::new(BIG);
    let mut script = Script::start();
    let mut producers = [0, 1, 2].map(|id| Producer { id, epoch: 0, sequence: 0 });
    for &(kind, number, timestamp, bytes) in choices {
        let producer = &mut producers[number];
        let mut builder = Builder::new();
        builder.push(timestamp, None, Some(&vec![b'x'; bytes][..]), []).unwrap();
        let payload = match kind {
            0 => {
                script.term += 1;
                rig.append(&[script.noop()]);
                continue;
            }
            1 => {
                *producer = Producer { epoch: producer.epoch + 1, sequence: 0, ..*producer };
                continue;
            }
            2 => {
                let marker = Marker {
                    producer_id: producer.id,
                    epoch: producer.epoch,
                    number: 1,
                    commit: bytes % 2 == 0,
                };
                marker.to_batch(timestamp)
            }
            3..=5 => builder.finish(Codec::None, None).unwrap(),
            6..=8 => builder.finish_transactional(Codec::None, *producer).unwrap(),
            _ => builder.finish(Codec::None, Some(*producer)).unwrap(),
        };
        producer.sequence += i32::from(kind >= 6);
        let entry = Entry { count: 1, max_timestamp: timestamp, payload, ..script.batch() };
        script.offset = entry.next_offset().0;
        rig.append(&[entry]);
    }
    rig
}

fn scanned(rig: &Rig, from: Index) -> Contents {
    let mut contents = Contents::empty(rig.log.active.contents.base, Default::default());
    let mut pages = Pages::new(rig.log.active.file.clone(), From::Cache).unwrap();
    scan(&mut pages, &mut contents, from.prev(), Some(from)).unwrap();
    contents
}

/// Everything but the producers.
fn summary(contents: &Contents) -> (Vec<u8>, u64) {
    let header = crate::SegmentHeader { partition: crate::rig::PARTITION, generation: 1, sequence: 1 };
    (footer::encode(&header, &Contents { producers: Default::default(), ..contents.clone() }), contents.due)
}

/// The batches that each producer may still retry, or its last marker. The newest comes first.
fn needed_batches(contents: &Contents) -> BTreeMap<i64, Vec<ProducerFrame>> {
    let mut needed: BTreeMap<i64, Vec<ProducerFrame>> = BTreeMap::new();
    for batch in contents.producers.batches().into_iter().rev() {
        let newer = needed.entry(batch.producer_id).or_default();
        let ends_here = newer.last().is_some_and(|last| last.first_sequence == 0 && !last.is_marker());
        if newer.len() < PRODUCER_BATCHES_REMEMBERED && !ends_here {
            newer.push(batch);
        }
    }
    needed
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_rewind_gives_what_a_scan_gives(
        choices in proptest::collection::vec((0..16_u8, 0..3_usize, 0..40_i64, 0..6000_usize), 70..90),
    ) {
        let rig = log_of(&choices);
        let active = &rig.log.active;
        let mut rewinds = 0;
        for from in (FIRST..=rig.log.written().0).map(Index) {
            let Some(rewound) = rewind(&active.file, &active.contents, from) else { continue };
            let expected = scanned(&rig, from);
            prop_assert_eq!(summary(&rewound), summary(&expected), "from {}", from);
            prop_assert_eq!(needed_batches(&rewound), needed_batches(&expected), "from {}", from);
            rewinds += 1;
        }
        prop_assert!(rewinds >= PRODUCER_BATCHES_REMEMBERED);
    }
}

#[test]
fn a_truncation_reads_only_the_end_of_its_segment() {
    let rig = log_of(&[(9, 0, 7, 5000); 100]);
    let from = Index(FIRST + 96);
    let expected = scanned(&rig, from);
    // A scan would take this for damage.
    rig.damage(1, 4096, |bytes| bytes[..400_000].fill(0));
    assert_eq!(summary(&rig.log.active.contents_before(from).unwrap()), summary(&expected));
}

#[test]
fn a_long_truncation_finds_the_batches_that_it_had_displaced() {
    let rig = log_of(&[(6, 0, 7, 5000); 100]);
    let from = Index(FIRST + 80);
    let contents = rig.log.active.contents_before(from).unwrap();
    assert_eq!(contents.producers, scanned(&rig, from).producers);
}
