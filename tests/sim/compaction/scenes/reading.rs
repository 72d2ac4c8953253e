//! Reads and searches in clean files.

use super::*;
use crate::compaction::model::{check_searches, read};

#[test]
fn a_read_from_any_offset_finds_the_next_record_and_reaches_the_end() {
    let mut cluster = cluster(1, &[]);
    cluster.put("a");
    cluster.produce(cluster.batch(&["a", "b", "c", "d"], Some(10)));
    cluster.produce(cluster.batch(&["a", "d", "e"], None));
    cluster.put("f");
    cluster.delete("f");
    cluster.until("all but the last tombstone are removed", |cluster| cluster.has(0, &[2, 3, 9]));
    cluster.pulses(60);
    for from in 0..10 {
        let records = read(&cluster.reader(0), from, 10, 1).expect("records");
        let expected: Vec<i64> = [2, 3, 9].into_iter().filter(|offset| *offset >= from).collect();
        assert_eq!(records.iter().map(|record| record.offset).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn searches_find_only_records_that_are_left() {
    let mut cluster = cluster(1, &[]);
    cluster.put_large(20);
    for key in ["0", "7", "8", "19"] {
        cluster.put(key);
    }
    cluster.await_cleaning();
    cluster.put("in a segment");
    let (reader, records) = (cluster.reader(0), cluster.read_all(0, partition()).expect("records"));
    assert_eq!(records.len(), 21);
    assert_eq!(check_searches(&reader, &records, 25), Ok(()));
    for written in cluster.models[&partition()].records.values() {
        let next = records.iter().find(|record| record.offset >= written.offset).expect("a record");
        let expected = Some((Offset(next.offset), next.timestamp));
        assert_eq!(reader.offset_for_time(written.timestamp, Offset(25)).expect("a search"), expected);
        let found = reader.record_at(Offset(written.offset), Offset(25)).expect("a search");
        assert_eq!(found.map(|(offset, dates)| (offset, dates.made)), expected);
    }
}

#[test]
fn no_key_is_mistaken_for_another() {
    let mut cluster = cluster(1, &[]);
    let keys: Vec<String> = (0..3000).map(|key| key.to_string()).collect();
    for some in keys.chunks(1000) {
        cluster.produce(cluster.batch(&some.iter().map(String::as_str).collect::<Vec<_>>(), Some(1)));
    }
    cluster.await_cleaning();
    assert_eq!(cluster.offsets(0).expect("records").len(), keys.len());
}
