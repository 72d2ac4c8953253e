//! Tests of `convert.rs`.

use super::*;

const NOW: Now = Now::at(1_000_000, 0);

fn record(timestamp_ms: Option<i64>) -> v1::Record {
    let header = v1::RecordHeader { key: "h".to_owned(), value: None };
    v1::Record { key: None, value: Some(Bytes::new()), headers: vec![header], timestamp_ms, id: None }
}

#[test]
fn plain_records_keep_null_and_empty_apart_and_get_a_time() {
    let bytes = plain_records(&[record(None), record(Some(5))], NOW).unwrap();
    let records: Vec<_> = batch::records(&bytes, 0)
        .unwrap()
        .map(|record| fetched_record(record.unwrap()).record.unwrap())
        .collect();
    assert_eq!(records, [record(Some(NOW.wall_ms)), record(Some(5))]);
    assert!(matches!(plain_records(&[], NOW), Err(Refusal::Batch(batch::Error::Count { count: 0, .. }))));
    let many = vec![record(None); limits::PLAIN_RECORDS_MAX + 1];
    assert!(matches!(plain_records(&many, NOW), Err(Refusal::InvalidArgument { .. })));
}

#[test]
fn unknown_acks_are_refused() {
    assert_eq!(acks(0), Ok(Acks::All));
    assert_eq!(acks(v1::Acks::None.into()), Ok(Acks::None));
    assert!(acks(99).is_err());
}
