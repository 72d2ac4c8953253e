//! What the rows of a table look like: days, statistics, changed columns and upserts.

use std::sync::Arc;

use caudal_lake_decode::Mode;
use iceberg::expr::Reference;
use iceberg::spec::Datum;
use tokio::sync::Semaphore;

use super::world::{World, record};
use crate::{Outcome, Progress};

const DAY_MS: i64 = 86_400_000;

#[tokio::test]
async fn each_day_has_its_own_file_unless_there_are_too_many() {
    let world = World::new(Mode::Append);
    let mut member = world.member(&[0]).await;
    let at = |offset, timestamp_ms| {
        let mut record = record(0, offset, "k", Some("{}"));
        record.timestamp_ms = timestamp_ms;
        record
    };
    member.load(&[at(0, -1), at(1, DAY_MS), at(2, 0), at(3, DAY_MS - 1)]).await.unwrap();
    assert_eq!(world.version("t").await.totals().data_files, 3);

    let wild = (4..1004).map(|offset| at(offset, if offset % 2 == 0 { 0 } else { offset * DAY_MS }));
    member.load(&wild.collect::<Vec<_>>()).await.unwrap();
    assert_eq!(world.version("t").await.totals().data_files, 5);
    let time = || Reference::new("_src_time");
    assert_eq!(world.scan("t", time().less_than(Datum::timestamptz_micros(0))).await.len(), 1);
    assert_eq!(world.scan("t", time().equal_to(Datum::timestamptz_micros(0))).await.len(), 501);
    assert_eq!(world.scan("t", time().equal_to(Datum::timestamptz_micros(7 * DAY_MS * 1000))).await.len(), 1);
}

#[tokio::test]
async fn the_bounds_of_long_strings_exclude_no_row() {
    let world = World::new(Mode::Append);
    let texts = ["a".repeat(200), "é".repeat(200), "m".to_owned()];
    let values = texts.clone().map(|text| format!(r#"{{"s": "{text}", "n": -1}}"#));
    let mut member = world.member(&[0]).await;
    member.load(&member.next(&values.each_ref().map(|value| ("k", Some(value.as_str()))))).await.unwrap();
    for text in texts {
        assert_eq!(world.scan("t", Reference::new("s").equal_to(Datum::string(text))).await.len(), 1);
    }
    // Without the file, only a scan that the bounds let skip it can succeed.
    world.store("t").discard(world.files("t", ".parquet").await).await;
    assert!(world.scan("t", Reference::new("n").equal_to(Datum::long(0))).await.is_empty());
    assert!(world.scan("t", Reference::new("s").equal_to(Datum::string("A"))).await.is_empty());
}

#[tokio::test]
async fn a_rewrite_converts_committed_and_buffered_rows_and_keeps_deletes() {
    let world = World::new(Mode::Upsert);
    let mut member = world.member(&[0]).await;
    let one = Some(r#"{"n": 1, "items": [{"a": 1}]}"#);
    member.load(&member.next(&[("a", one), ("b", one)])).await.unwrap();
    member.load(&member.next(&[("a", None)])).await.unwrap();
    member.push(&member.next(&[("c", one)])).await.unwrap();
    member.push(&member.next(&[("d", Some(r#"{"n": 1.5, "items": [{"b": 2}]}"#))])).await.unwrap();
    assert_eq!(member.writer.commit().await.unwrap(), Outcome::Committed);
    let expected = ["1 1.0 [{a: 1, b: }]", "3 1.0 [{a: 1, b: }]", "4 1.5 [{a: , b: 2}]"];
    assert_eq!(world.select("t", &["_src_offset", "n", "items"]).await, expected);
    assert_eq!(member.writer.progress().rewrites, 1);
}

#[tokio::test]
async fn a_rewrite_never_rounds_an_integer() {
    let world = World::new(Mode::Append);
    let mut member = world.member(&[0]).await;
    member.put("k", r#"{"n": 9007199254740993}"#).await;
    member.put("k", r#"{"n": 0.5}"#).await;
    assert_eq!(world.select("t", &["n", "n_2"]).await, ["- 0.5", "9007199254740993 -"]);
}

#[tokio::test]
async fn rows_of_older_schemas_are_committed_and_merged() {
    let world = World::new(Mode::Append);
    let mut member = world.member(&[0]).await;
    for number in 0..8 {
        member.push(&member.next(&[("k", Some(r#"{"s": {"c0": 9}}"#))])).await.unwrap();
        member.put("k", &format!(r#"{{"s": {{"c{}": {number}}}}}"#, number.min(2))).await;
    }
    member.maintain().await.unwrap();
    assert_eq!(world.version("t").await.totals().data_files, 1);
    let rows = world.select("t", &["s"]).await;
    assert_eq!((rows.len(), rows.iter().filter(|row| *row == "{c0: 9, c1: , c2: }").count()), (16, 8));
    assert!(rows.contains(&"{c0: , c1: 1, c2: }".to_owned()));
}

#[tokio::test]
async fn unchanged_values_come_from_the_previous_row_of_the_key() {
    const SAME: &str = "__debezium_unavailable_value";
    let event = |a: &str, b: &str| Some(format!(r#"{{"op": "u", "after": {{"a": "{a}", "b": "{b}"}}}}"#));
    let first = [
        ("1", event("a1", "b1")),
        ("2", event("a2", "b2")),
        ("3", event("a3", "b3")),
        ("4", event("a4", "b4")),
    ];
    let second = [
        ("4", event(SAME, SAME)),
        ("1", event("new", SAME)),
        ("3", None),
        ("1", event(SAME, SAME)),
        ("3", event("again", SAME)),
        ("5", event("a5", SAME)),
        ("6", event("a6", "b6")),
        ("6", event(SAME, "c6")),
    ];
    let world = World::new(Mode::Debezium);
    for events in [&first[..], &second[..]] {
        let mut member = world.member(&[0]).await;
        for events in events.chunks(3) {
            let events: Vec<_> = events.iter().map(|(key, value)| (*key, value.as_deref())).collect();
            member.push(&member.next(&events)).await.unwrap();
        }
        assert_eq!(member.writer.commit().await.unwrap(), Outcome::Committed);
    }
    // Without a previous row, the placeholder stays: the value is unknown, not null.
    let expected = ["a2 b2", "a4 b4", &format!("a5 {SAME}"), "a6 c6", &format!("again {SAME}"), "new b1"];
    assert_eq!(world.select("t", &["a", "b"]).await, expected);
}

#[tokio::test]
async fn upserts_stay_correct_when_the_keys_exceed_the_cache() {
    let world = World::new(Mode::Upsert);
    let (mut lake, connection) = world.connect();
    lake.cached_keys = Arc::new(Semaphore::new(1));
    let mut member = world.member_of(&lake, connection, &[0]).await;
    member.load(&member.next(&[("a", Some("1")), ("b", Some("2")), ("a", Some("3"))])).await.unwrap();
    for (key, value) in [("a", "4"), ("a", "5"), ("b", "6")] {
        member.put(key, value).await;
    }
    assert_eq!(world.select("t", &["value"]).await, ["5", "6"]);
    assert_eq!((world.version("t").await.totals().rows, lake.cached_keys.available_permits()), (2, 0));
    member.writer.release(0);
    member.maintain().await.unwrap();
    assert_eq!(lake.cached_keys.available_permits(), 1);
}

#[tokio::test]
async fn gaps_are_recorded_and_a_new_topic_fences_the_writers_of_the_old_one() {
    let world = World::new(Mode::Append);
    let (mut member, mut old) = (world.member(&[0]).await, world.member(&[1]).await);
    member.writer.skip(0, 5, Some("trimmed".to_owned()));
    assert_eq!(member.writer.commit().await.unwrap(), Outcome::Committed);
    assert_eq!((member.writer.progress().offset(0), world.select("t", &[]).await.len()), (5, 0));
    old.push(&[record(1, 0, "k", Some("{}"))]).await.unwrap();
    let progress = Progress { topic_id: "new".to_owned(), ..Progress::default() };
    member.writer.adopt(progress, Some("recreated".to_owned())).await.unwrap();
    assert_eq!(old.writer.commit().await.unwrap(), Outcome::Stale);
    assert_eq!(world.version("t").await.gaps(), ["trimmed", "recreated"]);
}
