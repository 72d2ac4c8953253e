//! The cache of decompressed batches, and reads that begin in the middle of a batch.
#![expect(clippy::unwrap_used, reason = "helpers fail like the tests that call them")]

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_log::InflatedBatches;
use caudal_proto::batch::{self, Builder, Codec, HEADER_BYTES, Indexed, Record, Records, Unpacked};

const AMPLE: usize = 1 << 20;

/// Ten records from the offset `base` on.
fn batch(base: i64, codec: Codec, letter: u8) -> Bytes {
    let mut builder = Builder::new();
    for number in 0..10 {
        builder.push(number.into(), Some(&[number]), Some(&[letter; 100]), [("h", None)]).unwrap();
    }

    let mut batch = builder.finish(codec, None).unwrap().to_vec();
    batch::stamp(&mut batch, base, 1);
    batch.into()
}

fn read(batch: &Bytes) -> Vec<Record> {
    flatten([batch::records(batch, AMPLE).unwrap()])
}

fn flatten(page: impl IntoIterator<Item = Records>) -> Vec<Record> {
    page.into_iter().flatten().map(Result::unwrap).collect()
}

fn is_cached(cache: &InflatedBatches, batch: &Bytes) -> bool {
    cache.quick_page(std::slice::from_ref(batch), 0, 1, AMPLE).is_some()
}

#[test]
fn every_offset_of_a_compacted_batch_reads_as_without_the_cache() {
    for codec in Codec::ALL {
        let dated = batch::date(batch(20, codec, b'a'), 77);
        let batches = Unpacked::new(&dated, AMPLE).unwrap().retain(|record| record.offset % 3 != 0).unwrap();
        let all: Vec<Record> = batches.iter().flat_map(read).collect();

        for cache in [0, AMPLE].map(InflatedBatches::new) {
            for from in 19..32 {
                let expected: Vec<_> = all.iter().filter(|record| record.offset >= from).cloned().collect();
                assert_eq!(flatten(cache.page(&batches, from, 99).map(Result::unwrap)), expected);

                let only = |batch| Indexed::only(batch, from, AMPLE).unwrap().select(&[0..=99]);
                let found: Vec<_> = batches.iter().filter_map(only).flat_map(|batch| read(&batch)).collect();
                assert_eq!(found.first(), expected.first().filter(|record| record.offset == from));
                assert!(found.len() <= 1);
            }
        }
    }
}

#[test]
fn only_a_batch_that_is_read_in_part_is_cached() {
    let cache = InflatedBatches::new(AMPLE);
    let batches = [0, 10, 20].map(|base| batch(base, Codec::Zstd, b'a'));
    assert!(cache.quick_page(&batches, 0, 15, AMPLE).is_none());

    assert_eq!(cache.page(&batches, 0, 15).count(), 2);
    assert_eq!(batches.each_ref().map(|batch| is_cached(&cache, batch)), [false, true, false]);
    assert_eq!(flatten(cache.quick_page(&batches[1..], 15, 5, AMPLE).unwrap()), read(&batches[1])[5..]);
}

#[test]
fn a_quick_page_is_limited_by_its_own_records() {
    let cache = InflatedBatches::new(AMPLE);
    let batches = [batch(0, Codec::None, b'a')];

    assert!(cache.quick_page(&batches, 3, 2, 400).is_some());
    assert!(cache.quick_page(&batches, 3, 3, 400).is_none());
    cache.indexed(&batches[0], AMPLE).unwrap();
    assert_eq!(cache.bytes(), 0, "an uncompressed batch is never cached");
}

#[test]
fn a_batch_with_the_same_header_does_not_get_the_cached_records() {
    let cache = InflatedBatches::new(AMPLE);
    let [first, second] = [b'a', b'b'].map(|letter| batch(0, Codec::Snappy, letter));
    let forged = Bytes::from([&first[..HEADER_BYTES], &second[HEADER_BYTES..]].concat());
    assert_eq!(forged.len(), first.len());
    cache.indexed(&first, AMPLE).unwrap();

    let page = cache.page(std::slice::from_ref(&forged), 1, 1).next().unwrap();
    assert!(matches!(page, Err(batch::Error::Checksum { .. })));
    assert_eq!(flatten([cache.indexed(&forged, AMPLE).unwrap().read_from(0)]), read(&second));
}

#[test]
fn the_least_recently_used_batch_is_evicted_and_unused_ones_expire() {
    let batches = [0, 10, 20].map(|base| batch(base, Codec::Lz4, b'a'));
    let single = InflatedBatches::new(AMPLE);
    let entry = single.indexed(&batches[0], AMPLE).unwrap();
    assert!(Arc::ptr_eq(&entry, &single.indexed(&Bytes::copy_from_slice(&batches[0]), AMPLE).unwrap()));
    assert_ne!(entry.batch().as_ptr(), batches[0].as_ptr(), "it must not keep a deleted file mapped");

    let cache = InflatedBatches::new(2 * single.bytes());
    for index in [0, 1, 0, 2] {
        cache.indexed(&batches[index], AMPLE).unwrap();
    }
    assert_eq!(batches.each_ref().map(|batch| is_cached(&cache, batch)), [true, false, true]);

    cache.expire();
    assert!(is_cached(&cache, &batches[0]));
    cache.expire();
    assert_eq!(cache.bytes(), single.bytes());
    cache.expire();
    assert_eq!(cache.bytes(), 0);
}
