//! Tables that are partitioned by a column of event time.

use caudal_lake_decode::Mode;
use chrono::DateTime;
use iceberg::spec::{DataContentType, Literal, PrimitiveLiteral};

use super::world::{Member, World, record};
use crate::manifests::load_manifests;

fn partitioned(mode: Mode, by: &'static str) -> World {
    let mut world = World::new(mode);
    world.partition_by = Some(by);
    world
}

fn at(day: i64) -> String {
    format!(r#"{{"at": "{}"}}"#, DateTime::from_timestamp(day * 86_400, 0).unwrap().to_rfc3339())
}

/// Commits the values together, with the keys 0, 1 and so on.
async fn load(member: &mut Member, values: &[impl AsRef<str>]) {
    let first = member.writer.positions()[&0];
    let records = values
        .iter()
        .zip(0i64..)
        .map(|(value, key)| record(0, first + key, &key.to_string(), Some(value.as_ref())));
    member.load(&records.collect::<Vec<_>>()).await.unwrap();
}

/// For each data file, its last partition field and its number of rows, sorted.
async fn files(world: &World) -> Vec<String> {
    let (metadata, mut files) = (world.version("t").await.metadata, Vec::new());
    for manifest in load_manifests(&world.store("t"), &metadata, &[]).await.unwrap() {
        for file in manifest.files.iter().filter(|file| file.content == DataContentType::Data) {
            let field = metadata.partition_spec_by_id(file.partition.spec_id).unwrap().fields().last();
            let partition = match field.zip(file.partition.values.fields().last()) {
                Some((field, Some(Literal::Primitive(PrimitiveLiteral::Int(value))))) => {
                    format!("{} {value}", field.transform)
                }
                Some(_) => "null".to_owned(),
                None => "unpartitioned".to_owned(),
            };
            files.push(format!("{partition}: {}", file.rows));
        }
    }
    files.sort();
    files
}

#[tokio::test]
async fn rows_go_to_the_period_of_their_event_time_in_utc_or_to_the_null_partition() {
    let cases = [
        ("hour(e.at)", ["hour -1: 1", "hour 9503: 1", "null: 2"]),
        ("e.at", ["day -1: 1", "day 395: 1", "null: 2"]),
        (" Months( e.at )", ["month -1: 1", "month 12: 1", "null: 2"]),
        ("year(e.at)", ["null: 2", "year -1: 1", "year 1: 1"]),
    ];
    let values = [
        r#"{"e": {"at": "1969-12-31T23:59:59.999999Z"}}"#,
        r#"{"e": {"at": "1971-02-01T00:30:00+01:00"}}"#,
        r#"{"e": {"at": null}}"#,
    ];
    for (by, expected) in cases {
        let world = partitioned(Mode::Append, by);
        let mut member = world.member(&[0]).await;
        member.push(&member.next(&[("before the column exists", Some("{}"))])).await.unwrap();
        load(&mut member, &values).await;
        assert_eq!(files(&world).await, expected);
    }
}

#[tokio::test]
async fn widely_spread_times_get_coarser_partitions() {
    let world = partitioned(Mode::Append, "at").in_catalog();
    let mut member = world.member(&[0]).await;
    load(&mut member, &Vec::from_iter((0..90).chain([400; 10]).map(at))).await;
    load(&mut member, &Vec::from_iter((0..200).map(|year| at(year * 366)))).await;
    assert_eq!(
        files(&world).await,
        ["day 400: 10", "month 0: 31", "month 1: 28", "month 2: 31", "unpartitioned: 200"]
    );
}

#[tokio::test]
async fn an_existing_table_keeps_its_new_partitioning_and_late_rows_are_merged_within_it() {
    let mut world = World::new(Mode::Append);
    let mut running = world.member(&[0]).await;
    running.put("k", &at(5)).await;
    world.partition_by = Some("at");
    world.member(&[1]).await.load(&[record(1, 0, "k", Some(&at(9)))]).await.unwrap();
    for _ in 0..8 {
        load(&mut running, &[at(3), "{}".to_owned()]).await;
    }
    running.maintain().await.unwrap();
    assert_eq!(files(&world).await, ["day 0: 1", "day 3: 8", "day 9: 1", "null: 8"]);
    assert_eq!(world.version("t").await.partitioning(), ["day(at)"]);
}

#[tokio::test]
async fn a_column_that_is_no_time_stops_the_table_before_any_row() {
    for (by, reason) in
        [("typo", "no record"), ("n", "its type is long"), ("list.element.at", "within a list")]
    {
        let world = partitioned(Mode::Append, by);
        let value = format!(r#"{{"n": 1, "list": [{}]}}"#, at(0));
        let error = world.member(&[0]).await.load(&[record(0, 0, "k", Some(&value))]).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
        assert!(files(&world).await.is_empty());
    }
}

#[tokio::test]
async fn an_upsert_moves_a_row_to_the_partition_of_its_new_time() {
    let mut world = World::new(Mode::Upsert);
    load(&mut world.member(&[0]).await, &[at(1), at(1), at(1), at(1)]).await;
    world.partition_by = Some("at");
    let mut member = world.member(&[0]).await;
    load(&mut member, &[at(2), at(2), "{}".to_owned()]).await;
    load(&mut member, &[at(3)]).await;
    member.load(&member.next(&[("0", Some(&at(4))), ("2", None)])).await.unwrap();
    assert_eq!(world.select("t", &["_src_offset"]).await, ["3", "5", "8"]);
    member.maintain().await.unwrap();
    assert_eq!(world.select("t", &["_src_offset"]).await, ["3", "5", "8"]);
    assert_eq!(files(&world).await, ["day 2: 1", "day 4: 1", "identity 0: 1"]);
}

#[tokio::test]
async fn a_partition_column_may_have_parentheses_dots_and_another_case() {
    for (name, by, expected) in [
        ("Created date (UTC)", "Created date (UTC)", "day 40: 1"),
        ("Created date (UTC)", "month(created date (utc))", "month 1: 1"),
        ("Month (UTC)", "Month (UTC)", "day 40: 1"),
        ("Acc. date", "Acc. date", "day 40: 1"),
        ("none", "none", "day 40: 1"),
    ] {
        let world = partitioned(Mode::Append, by);
        load(&mut world.member(&[0]).await, &[at(40).replace("at", name)]).await;
        assert_eq!(files(&world).await, [expected], "{by}");
    }
}

#[tokio::test]
async fn a_table_is_created_without_partitions_or_loses_them() {
    let world = partitioned(Mode::Append, "none").in_catalog();
    world.member(&[0]).await.put("k", "{}").await;
    assert_eq!(world.version("t").await.metadata.partition_specs_iter().len(), 1);
    assert_eq!(files(&world).await, ["unpartitioned: 1"]);
    for (mode, expected) in [
        (Mode::Append, ["day 1: 1", "unpartitioned: 1", "unpartitioned: 1"]),
        (Mode::Upsert, ["day 1: 1", "identity 0: 1", "identity 0: 1"]),
    ] {
        let mut world = World::new(mode);
        for (by, key) in [(Some("at"), "a"), (Some("none"), "b"), (None, "c")] {
            world.partition_by = by;
            world.member(&[0]).await.put(key, &at(1)).await;
        }
        assert_eq!(files(&world).await, expected);
    }
}
