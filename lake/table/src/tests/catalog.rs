//! Commits through a REST catalog, with lost and repeated requests, other writers, and tables that are dropped.

use std::sync::{Arc, Mutex};

use caudal_client::Header;
use caudal_lake_decode::Mode;
use serde_json::{Value, json};

use super::engines::{compact, expire_all_but_current, make_current};
use super::faulty::{Fault, next_version, nth};
use super::mock_catalog::{Request, behind, rejection};
use super::model::{check_rows, fill, finish, topic, work};
use super::races::load;
use super::world::{World, record};
use crate::{CatalogOptions, Error, Fingerprint, Origin, Outcome};

async fn world_at(mode: Mode, length: i64) -> World {
    fill(World::new(mode).in_catalog(), length).await
}

fn adds_snapshot(request: &Request) -> bool {
    String::from_utf8_lossy(request.body()).contains("add-snapshot")
}

async fn fail_at_every_commit(mode: Mode, fault: Fault) {
    let start = world_at(mode, 2).await;
    for step in 0.. {
        let world = start.fork();
        let mut member = world.eager().member(&[0, 1]).await;
        member.connection.fail(nth(step, next_version), fault);
        work(&mut member).await.unwrap();
        if !member.connection.disarm() {
            return assert!(step >= 4, "the work has only {step} steps");
        }
        assert_eq!(member.writer.take_activity().records, 4);
        world.referenced("t").await;
        finish(&world, &mut member).await;
    }
}

#[tokio::test]
async fn a_commit_whose_response_is_lost_counts_once() {
    fail_at_every_commit(Mode::Upsert, Fault::LostResponse).await;
}

#[tokio::test]
async fn a_conflict_with_its_own_repetition_is_not_a_lost_commit() {
    fail_at_every_commit(Mode::Append, Fault::Repeated).await;
}

#[tokio::test]
async fn a_commit_that_arrives_after_its_timeout_counts_once() {
    let (world, held) = (world_at(Mode::Append, 1).await, Arc::new(Mutex::new(None::<Request>)));
    // Each commit times out, and is applied just before the next one.
    let lake = behind(&world, move |catalog, request| {
        let mut held = held.lock().unwrap();
        let earlier = held.take_if(|_| adds_snapshot(&request));
        let is_held = adds_snapshot(&request) && earlier.is_none();
        if is_held {
            *held = Some(request.clone());
        }
        async move {
            if let Some(earlier) = earlier {
                catalog.respond(&earlier).await;
            }
            if is_held { (504, Value::Null) } else { catalog.respond(&request).await }
        }
    });
    finish(&world, &mut world.member_of(&lake, world.connect().1, &[0, 1]).await).await;
}

#[tokio::test]
async fn a_commit_that_has_expired_before_its_conflict_is_reported_keeps_its_files() {
    let world = world_at(Mode::Append, 1).await;
    let other = world.clone();
    let lake = behind(&world, move |catalog, request| {
        let other = other.clone();
        async move {
            if adds_snapshot(&request) {
                catalog.respond(&request).await;
                other.edit(compact).await;
                other.edit(expire_all_but_current).await;
            }
            catalog.respond(&request).await
        }
    });
    world.member_of(&lake, world.connect().1, &[0, 1]).await.load(&topic(2)).await.unwrap();
    check_rows(&world).await;
}

#[tokio::test]
async fn a_stale_commit_is_rejected_by_the_catalog_and_leaves_no_files() {
    for length in [0, 1] {
        let world = world_at(Mode::Append, length).await;
        let mut member = world.member(&[0, 1]).await;
        member.push(&topic(3)).await.unwrap();
        member.connection.pause(next_version, load(world.clone(), &[1], 2));
        assert_eq!(member.writer.commit().await.unwrap(), Outcome::Stale);
        let files = world.files("t", ".avro").await.len() + world.files("t", ".parquet").await.len();
        assert_eq!(files, world.referenced("t").await.len() + 1, "only the orphan that was there before");
    }
}

#[tokio::test]
async fn two_new_columns_do_not_get_the_same_id() {
    let world = World::new(Mode::Append).in_catalog();
    let (mut first, mut second) = (world.member(&[0]).await, world.member(&[1]).await);
    second.push(&[record(1, 0, "k", Some(r#"{"b": 2}"#))]).await.unwrap();
    first.put("k", r#"{"a": 1}"#).await;
    second.load(&[]).await.unwrap();
    assert_eq!(world.select("t", &["a", "b"]).await, ["- 2", "1 -"]);
}

#[tokio::test]
async fn the_removal_of_orphans_fences_a_commit_in_flight() {
    let world = world_at(Mode::Append, 1).await;
    let (mut member, mut leader) = (world.member(&[0, 1]).await, world.eager().member(&[]).await);
    member.connection.pause(next_version, async move { leader.maintain().await.unwrap() });
    member.load(&topic(2)).await.unwrap();
    assert_eq!(world.version("t").await.metadata.properties()["caudal.sweeps"], "1");
    check_rows(&world).await;
}

#[tokio::test]
async fn a_commit_in_flight_follows_a_compaction_a_rollback_and_a_commit_to_a_branch() {
    let start = world_at(Mode::Upsert, 1).await;
    let first = start.version("t").await.metadata.current_snapshot_id().unwrap();
    load(start.clone(), &[0, 1], 2).await;
    for case in 0..3 {
        let world = start.fork();
        let (mut member, other) = (world.member(&[0, 1]).await, world.clone());
        let change = move |metadata: &mut Value| match case {
            0 => compact(metadata),
            1 => make_current(metadata, first),
            _ => metadata["last-sequence-number"] = 9.into(),
        };
        member.push(&topic(3)).await.unwrap();
        member.connection.pause(next_version, async move { other.edit(change).await });
        assert_eq!(member.writer.commit().await.unwrap() == Outcome::Stale, case == 1);
        finish(&world, &mut member).await;
    }
}

#[tokio::test]
async fn a_table_that_is_dropped_or_created_again_stops_its_writer() {
    let world = World::new(Mode::Append).in_catalog();
    let (mut idle, mut busy, other) = (world.member(&[0]).await, world.member(&[0]).await, world.clone());
    busy.connection.pause(next_version, async move {
        other.catalog().remove("t").await;
        assert!(matches!(idle.writer.refresh().await, Err(Error::Deleted { .. })));
        other.member(&[]).await;
    });
    assert!(matches!(busy.load(&[record(0, 0, "k", Some("{}"))]).await, Err(Error::Deleted { .. })));
    assert!(world.version("t").await.metadata.current_snapshot().is_none());
}

#[tokio::test]
async fn a_table_whose_content_is_replaced_stops_its_writer() {
    let world = world_at(Mode::Append, 1).await;
    let mut member = world.member(&[0]).await;
    let replace = |metadata: &mut Value| {
        compact(metadata);
        metadata["snapshots"].as_array_mut().unwrap().last_mut().unwrap()["parent-snapshot-id"] = Value::Null;
    };
    world.edit(replace).await;
    assert!(matches!(member.load(&topic(2)).await, Err(Error::RolledBack { .. })));
}

#[tokio::test]
async fn the_files_of_a_renamed_table_are_no_orphans_of_another_table_in_its_location() {
    let plain = World::new(Mode::Append).eager();
    let world = fill(plain.in_catalog(), 1).await;
    let files = world.referenced("t").await;
    world.catalog().remove("t").await;
    for successor in [&world, &plain] {
        successor.member(&[0]).await.maintain().await.unwrap();
        let remaining = world.files("t", "").await;
        assert!(files.iter().all(|url| remaining.contains(url)));
    }
}

#[tokio::test]
async fn a_rejected_commit_is_reported_with_its_reason() {
    let world = world_at(Mode::Append, 1).await;
    let lake = behind(&world, |catalog, request| async move {
        if adds_snapshot(&request) {
            rejection(403, "Forbidden", "read-only")
        } else {
            catalog.respond(&request).await
        }
    });
    let error = world.member_of(&lake, world.connect().1, &[0]).await.load(&topic(2)).await.unwrap_err();
    assert!(!error.is_retriable() && error.to_string().contains("403 Forbidden: read-only"), "{error}");
}

#[tokio::test]
async fn a_proxy_that_finds_no_server_is_not_mistaken_for_a_dropped_table() {
    let lake = behind(&World::new(Mode::Append), |catalog, request| async move {
        if request.uri().path().ends_with("/t") {
            (404, json!("no route"))
        } else {
            catalog.respond(&request).await
        }
    });
    assert!(lake.load("t").await.unwrap_err().is_retriable());
}

#[tokio::test]
async fn every_column_is_found_under_the_id_that_the_catalog_has_assigned() {
    let world = World::new(Mode::Upsert).in_catalog();
    let mut member = world.member(&[0]).await;
    let headers = vec![Header { key: "h".into(), value: Some("v".into()) }];
    let mut bad = record(0, 0, "bad", Some("{"));
    (bad.headers, bad.timestamp_ms) = (headers, 7);
    member.load(std::slice::from_ref(&bad)).await.unwrap();
    member.put("k", r#"{"n": 1, "big": 0.1234567890123456789}"#).await;
    world.member(&[0]).await.put("k", r#"{"n": "", "BIG": "__debezium_unavailable_value"}"#).await;
    let rest = r#"{"n":"","_src_names":{"big":"BIG"},"big":0.1234567890123456789}"#;
    assert_eq!(world.select("t", &["_src_offset", "_rest"]).await, [format!("2 {rest}")]);
    let version = world.version("t").await;
    assert_eq!(version.metadata.current_schema().field_id_by_name("_src_partition"), Some(9));
    assert_eq!(
        (json!(version.unfit()), version.partitioning()),
        (json!({"n": 1}), vec!["_src_partition".into()])
    );

    let (mut writer, mut origins) = (world.member(&[]).await.writer, Vec::new());
    let visit = |of: Origin| origins.push((of.offset, of.time_ms, of.key.unwrap().len(), of.is_error));
    writer.origins(visit).await.unwrap();
    assert_eq!(origins, [(2, 0, 1, false), (0, 7, 3, true)]);
    let letters = writer.begin_retry(None, usize::MAX).await.unwrap();
    assert_eq!((Fingerprint::of(&letters[0]), &letters[0].headers), (Fingerprint::of(&bad), &bad.headers));
    assert_eq!(writer.commit_retry(&letters).await.unwrap(), Outcome::Committed);
    assert!(world.select("t_errors", &["_src_offset"]).await.is_empty());
}

#[tokio::test]
async fn tables_are_created_in_the_destination_and_listed() {
    let world = World::new(Mode::Append).in_catalog();
    let (lake, connection) = world.connect();
    let options = CatalogOptions { chooses_locations: false, ..lake.catalog().unwrap().clone() };
    let lake = lake.with_catalog(options).unwrap();
    assert!(lake.tables().await.unwrap().is_empty());
    connection.fail(nth(2, next_version), Fault::LostResponse);
    world.member_of(&lake, connection, &[0]).await.put("k", "{}").await;
    assert_eq!(lake.tables().await.unwrap(), ["t", "t_errors"]);
    let version = lake.load("t").await.unwrap().unwrap();
    assert!(version.metadata.current_snapshot().unwrap().manifest_list().starts_with("memory://lake/a.b/t-"));
}

#[tokio::test]
async fn without_maintenance_nothing_is_merged_or_deleted() {
    let mut world = world_at(Mode::Upsert, 2).await.eager();
    load(world.clone(), &[0, 1], 4).await;
    let files = world.files("t", "").await;
    for maintenance in [false, true] {
        world.maintenance = maintenance;
        world.member(&[0, 1]).await.maintain().await.unwrap();
        assert_eq!(world.files("t", "").await != files, maintenance);
    }
}

#[tokio::test]
async fn throttled_requests_are_repeated_at_the_start_and_in_a_commit() {
    let world = World::new(Mode::Append).in_catalog();
    let requests = Arc::new(Mutex::new([0, 0]));
    let lake = behind(&world, move |catalog, request| {
        let count = &mut requests.lock().unwrap()[usize::from(adds_snapshot(&request))];
        *count += 1;
        let is_throttled = *count <= crate::limits::CREATE_ATTEMPTS;
        async move { if is_throttled { rejection(429, "", "slow down") } else { catalog.respond(&request).await } }
    });
    lake.prepare().await.unwrap();
    world.member_of(&lake, world.connect().1, &[0]).await.put("k", r#"{"n": 1}"#).await;
    assert_eq!(world.select("t", &["n"]).await, ["1"]);
}
