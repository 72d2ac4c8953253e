//! Batches by size and by linger time, within the buffer limit.

use proptest::prelude::*;

use super::*;
use crate::delivery::Delivery;
use crate::metadata::Partition;
use crate::record::NewHeader;

fn topic(partitions: i32, max_message_bytes: usize) -> Arc<Topic> {
    let partition = |partition| Partition { partition, leader: Some(0), epoch: 1, shard: 0 };
    Arc::new(Topic {
        name: "t".into(),
        id: uuid::Uuid::nil(),
        max_message_bytes,
        compacted: false,
        partitioner: Ok(Default::default()),
        has_key_index: false,
        partitions: (0..partitions).map(partition).collect(),
    })
}

fn batcher(batch_bytes: usize, buffer_bytes: usize, linger_ms: u64) -> Batcher {
    let linger = Duration::from_millis(linger_ms);
    let config = ProducerConfig { batch_bytes, buffer_bytes, linger, ..ProducerConfig::default() };
    let mut batcher = Batcher::new(&config, 1);
    batcher.set_topic(topic(3, 1_000_000));
    batcher
}

impl Batcher {
    fn add(&mut self, now: Instant, now_ms: i64, record: &NewRecord<'_>) -> Result<Delivery, PushError> {
        self.push(|| now, now_ms, record, Delivery::new)
    }
}

const P0: TopicPartition = TopicPartition { topic: 0, partition: 0 };

#[test]
fn the_task_learns_of_every_batch_that_is_opened_or_sealed() {
    let mut batcher = batcher(1024, 100_000, 5);
    let push = |batcher: &mut Batcher, bytes: usize| {
        let delivery =
            batcher.add(crate::clock::now(), 0, &NewRecord::to("t").value(&vec![0; bytes])).unwrap();
        (delivery.partition(), batcher.take_changed().map(|key| key.partition).collect::<Vec<_>>())
    };
    let (first, changed) = push(&mut batcher, 400);
    assert_eq!((changed, push(&mut batcher, 400).1), (vec![first], vec![]));
    let (second, changed) = push(&mut batcher, 400);
    assert_eq!(changed, [first, second], "one is full, and the record goes elsewhere");
    batcher.seal_all();
    assert_eq!(batcher.take_changed().map(|key| key.partition).collect::<Vec<_>>(), [second]);
}

#[test]
fn a_batch_goes_when_its_linger_is_over_or_it_is_sealed() {
    let now = crate::clock::now();
    let mut batcher = batcher(10_000, 100_000, 5);
    let record = NewRecord::to("t").partition(0).value("v");
    for changed in [1, 0] {
        drop(batcher.add(now, 0, &record).unwrap());
        assert_eq!(batcher.take_changed().count(), changed, "the linger begins with the first record");
    }
    let due = now + Duration::from_millis(5);
    assert_eq!(batcher.due(P0), Some(due));
    assert!(batcher.take(P0, now + Duration::from_millis(4)).is_none());
    assert_eq!(batcher.take(P0, due).unwrap().builder.len(), 2);
    assert_eq!(batcher.active().next(), None);

    drop(batcher.add(now, 0, &record).unwrap());
    batcher.seal_all();
    assert_eq!(batcher.due(P0), Some(now));
    let sealed = batcher.take(P0, now).unwrap();
    batcher.finish(sealed.number, sealed.weight);
    assert_eq!(batcher.unfinished().count(), 1, "the first is still on its way");
}

#[test]
fn a_record_that_fills_its_batch_exactly_seals_it() {
    let now = crate::clock::now();
    let value = [7; 500];
    let record = NewRecord::to("t").partition(0).value(&value);
    let two = 2 * size(&Builder::new(), 0, &record) - Builder::new().bytes();
    for (limit, is_sealed) in [(two, true), (two + 1, false)] {
        let mut batcher = batcher(limit, two, 5);
        let indexes = [(); 2].map(|()| batcher.add(now, 0, &record).unwrap().index_in_batch());
        assert_eq!((indexes, batcher.buffered()), ([0, 1], two));
        assert_eq!(batcher.take(P0, now).is_some(), is_sealed);
    }
    let mut batcher = batcher(10_000, two - 1, 5);
    drop(batcher.add(now, 0, &record).unwrap());
    assert!(matches!(batcher.add(now, 0, &record), Err(PushError::Full)));
}

#[test]
fn topics_are_given_forgotten_and_grow() {
    let now = crate::clock::now();
    let mut batcher = batcher(10_000, 100_000, 5);
    let unknown = |pushed| matches!(pushed, Err(PushError::UnknownTopic));
    assert!(unknown(batcher.add(now, 0, &NewRecord::to("u"))));
    let record = NewRecord::to("t").partition(4);
    assert!(matches!(batcher.add(now, 0, &record), Err(PushError::Refused(_))));
    batcher.set_topic(topic(5, 1_000_000));
    drop(batcher.add(now, 0, &record).unwrap());
    batcher.forget_topic("t");
    assert!(unknown(batcher.add(now, 0, &record)));
    assert_eq!(batcher.topic_names().count(), 0);
    assert_eq!(batcher.take_any(TopicPartition { topic: 0, partition: 4 }).unwrap().builder.len(), 1);
}

/// The sizes of the batches of partition 0, in order.
fn sizes(batcher: &mut Batcher) -> Vec<usize> {
    batcher.seal_all();
    std::iter::from_fn(|| batcher.take_any(P0)).map(|sealed| sealed.builder.len()).collect()
}

#[test]
fn a_record_that_is_dated_too_far_ahead_takes_no_other_with_it() {
    let (now, now_ms, minute) = (crate::clock::now(), 1_795_593_600_000, 60_000);
    let mut batcher = batcher(10_000, 100_000, 5);
    let mut push = |ahead: i64| {
        let record = NewRecord::to("t").partition(0).timestamp_ms(now_ms + ahead * minute);
        drop(batcher.add(now, now_ms, &record).unwrap());
    };
    [0, -500_000, 45, 120, 130, 0, 0, 58, 62, 0].into_iter().for_each(&mut push);
    assert_eq!(
        sizes(&mut batcher),
        [3, 1, 1, 2, 1, 1, 1],
        "nor one that a broker with another clock may refuse"
    );
}

#[test]
fn a_limit_is_of_the_batch_as_it_is_sent() {
    let now = crate::clock::now();
    for (codec, taken) in [(Codec::Zstd, true), (Codec::None, false)] {
        let config = ProducerConfig { codec, ..ProducerConfig::default() };
        let mut batcher = Batcher::new(&config, 1);
        batcher.set_topic(topic(1, 10_000));
        let small = NewRecord::to("t").value("v");
        drop(batcher.add(now, 0, &small).unwrap());
        let value = vec![7; 50_000];
        match batcher.add(now, 0, &NewRecord::to("t").value(&value)) {
            Ok(_) => assert!(taken),
            Err(PushError::Refused(error)) => {
                assert_eq!((taken, error.reason()), (false, Some(Reason::MessageTooLarge)), "{error}");
                continue;
            }
            Err(error) => panic!("{error:?}"),
        }
        drop(batcher.add(now, 0, &small).unwrap());
        assert_eq!(sizes(&mut batcher), [1, 1, 1], "it goes alone");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// Each record is in one batch, at the index that its delivery says. Batches stay below their size limit. The counted
    /// memory is the memory in use, and stays below the buffer limit.
    #[test]
    fn records_are_batched_once_in_order_within_every_limit(
        records in prop::collection::vec((0..4i32, 0..400usize, any::<bool>()), 1..200),
        takes in prop::collection::vec(any::<bool>(), 200),
    ) {
        let now = crate::clock::now();
        let (limit, buffer) = (1024, 4096);
        let mut batcher = batcher(limit, buffer, 0);
        let header = [NewHeader { key: "h", value: None }];
        let mut sent: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
        let mut held: Vec<Sealed> = Vec::new();
        let mut got: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
        for ((partition, size, with_header), take) in records.into_iter().zip(takes) {
            let value = vec![7; size];
            let mut record = NewRecord::to("t").value(&value);
            record.partition = (partition < 3).then_some(partition);
            if with_header {
                record = record.headers(&header);
            }
            match batcher.add(now, 0, &record) {
                Ok(delivery) => sent.entry(delivery.partition()).or_default().push(size),
                Err(PushError::Full) => {
                    prop_assert!(batcher.buffered() + size + limit > buffer);
                    let mut keys: Vec<TopicPartition> = batcher.active().collect();
                    while let Some(key) = keys.pop() {
                        held.extend(std::iter::from_fn(|| batcher.take(key, now)));
                    }
                    let in_all: usize = held.iter().map(|sealed| sealed.builder.bytes() ).sum();
                    prop_assert!(in_all <= buffer && in_all == batcher.buffered());
                    for sealed in held.drain(..) {
                        batcher.finish(sealed.number, sealed.weight);
                        open(&mut got, sealed, limit);
                    }
                    prop_assert_eq!(batcher.buffered(), 0);
                    let retried = batcher.add(now, 0, &record);
                    let delivery = retried.map_err(|e| TestCaseError::fail(format!("{e:?}")))?;
                    sent.entry(delivery.partition()).or_default().push(size);
                }
                Err(error) => return Err(TestCaseError::fail(format!("{error:?}"))),
            }
            if take {
                let key = batcher.active().next();
                held.extend(key.and_then(|key| batcher.take(key, now)));
            }
        }
        for key in batcher.active().collect::<Vec<_>>() {
            held.extend(std::iter::from_fn(|| batcher.take(key, now)));
        }
        held.sort_by_key(|sealed| sealed.number);
        held.into_iter().for_each(|sealed| open(&mut got, sealed, limit));
        prop_assert_eq!(sent, got);
    }
}

/// The sizes of the values of a batch, appended to those of earlier batches.
fn open(got: &mut BTreeMap<i32, Vec<usize>>, sealed: Sealed, limit: usize) {
    assert!(sealed.builder.bytes() <= limit);
    assert_eq!(sealed.weight, sealed.builder.bytes());
    let partition = sealed.outcome.partition();
    let bytes = sealed.builder.finish(Codec::None, None).unwrap();
    for record in batch::records(&bytes, 1 << 20).unwrap() {
        got.entry(partition).or_default().push(record.unwrap().value.unwrap().len());
    }
}

#[test]
fn batches_that_linger_at_the_same_time_are_due_together() {
    let (start, mut batcher) = (crate::clock::now(), batcher(10_000, 100_000, 5));
    let due_after = |batcher: &mut Batcher, partition, opened_ms| {
        let record = NewRecord::to("t").partition(partition);
        drop(batcher.add(start + Duration::from_millis(opened_ms), 0, &record).unwrap());
        (batcher.due(TopicPartition { topic: 0, partition }).unwrap() - start).as_millis()
    };
    assert_eq!(due_after(&mut batcher, 1, 0), 5);
    assert_eq!(due_after(&mut batcher, 0, 4), 5);
    assert_eq!(due_after(&mut batcher, 2, 6), 11, "an overdue batch shortens no other one's time");
    assert!(batcher.take(P0, start + Duration::from_millis(6)).is_some());
    batcher.seal_all();
    assert_eq!(due_after(&mut batcher, 0, 7), 12, "nor does a sealed one");
}
