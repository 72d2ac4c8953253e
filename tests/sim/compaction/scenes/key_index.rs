//! A key index that was built from clean files.

use std::path::Path;
use std::sync::Arc;

use caudal_broker::log::{Fs, InflatedBatches};
use caudal_broker_keys::{Order, Pass, Query, Step, Subject};
use caudal_harness::lying_fs::LyingFs;

use super::*;
use crate::key_indexes::KeyIndexes;
use crate::rng::Rng;

/// A replica removes and indexes a record that the others keep. Then `fault` hits its clean files, and the record returns.
fn check_returned_record(fault: impl Fn(&LyingFs, &Path)) {
    let mut cluster = cluster(3, &[]);
    let [cleaned, others @ ..] = cluster.roles();
    cluster.held.extend(others);
    let [older, newer] = ["key", "key"].map(|key| cluster.produce(cluster.batch(&[key], Some(LARGE))));
    cluster.until("the older record is removed", |cluster| cluster.has(cleaned, &[newer]));

    let end = Offset(newer + 1);
    let reader = cluster.reader(cleaned);
    let mut indexes = KeyIndexes::of(Subject::Keys, Rng::new(SEED, "key indexes"));
    let index = indexes.index(cleaned, 0, partition(), &reader);
    let pass = Pass { reader: &reader, last_stable: end, is_checkpoint: true, pace: &|_| true };
    index.advance(pass).expect("a disk that works");

    let query = Query {
        keys: Arc::new([Bytes::from("key")].into()),
        offsets: older..end.0,
        order: Order::Forward,
        inflated: Arc::new(InflatedBatches::new(0)),
    };
    assert!(
        matches!(index.search(&reader, end, &query), Step::Searched { batches, .. } if batches.len() == 1)
    );

    cluster.stop(cleaned);
    for path in cluster.clean_files(cleaned, partition()) {
        fault(&cluster.world.hosts[cleaned].fs, &path);
    }
    cluster.held.insert(cleaned);
    cluster.world.start(cleaned);
    cluster.pulses(50);
    cluster.until("the older record returns", |cluster| cluster.has(cleaned, &[older, newer]));

    let step = index.search(&cluster.reader(cleaned), end, &query);
    assert!(matches!(&step, Step::Unindexed(offsets) if *offsets == query.offsets), "{step:?}");
}

#[test]
fn an_index_does_not_answer_for_records_that_return_with_their_segment() {
    check_returned_record(|fs, path| fs.remove_file(path).expect("a file"));
}

#[test]
fn an_index_does_not_answer_for_records_that_return_in_a_fetched_file() {
    check_returned_record(|fs, path| fs.flip(path, 8192, 1).expect("a clean file"));
}
