//! Maintenance bounds the numbers of files and snapshots, and deletes nothing that is needed.

use std::time::Duration;

use caudal_lake_decode::Mode;
use serde_json::{Value, json};

use super::faulty::Fault;
use super::model::{finish, topic, world_at};
use super::world::{EAGER, World};
use crate::manifests::read_list;
use crate::{Outcome, Retention};

#[tokio::test]
async fn many_small_commits_leave_few_files() {
    for mode in [Mode::Append, Mode::Upsert] {
        let mut world = World::new(mode);
        world.retention =
            Retention { snapshot_age_min: Duration::ZERO, snapshots_max: 3, ..Retention::default() };
        let mut member = world.member(&[0]).await;
        for number in 0..60 {
            member.put(&(number % 40).to_string(), &format!(r#"{{"n": {number}}}"#)).await;
            member.maintain().await.unwrap();
        }
        let mut expected: Vec<String> =
            (if mode == Mode::Append { 0 } else { 20 }..60).map(|n| n.to_string()).collect();
        expected.sort();
        assert_eq!(world.select("t", &["n"]).await, expected);
        let version = world.version("t").await;
        assert_eq!(version.totals().rows, expected.len() as u64);
        assert!(
            version.totals().data_files < 10 && version.totals().delete_files < 10,
            "{:?}",
            version.totals()
        );
        let list = version.metadata.current_snapshot().unwrap().manifest_list();
        assert!(read_list(&world.store("t"), list).await.unwrap().len() <= 16);
        assert!(
            version.metadata.snapshots().len() < 14 && world.files("t", ".metadata.json").await.len() < 24
        );
        let mut files = [world.files("t", ".avro").await, world.files("t", ".parquet").await].concat();
        files.sort();
        assert_eq!(
            files,
            world.referenced("t").await,
            "expiry deletes exactly the files that no snapshot needs"
        );
    }
}

#[tokio::test]
async fn recent_snapshots_and_recent_orphans_are_kept() {
    let mut world = world_at(Mode::Append, 1).await;
    let hour = Duration::from_secs(3600);
    world.retention = Retention { snapshot_age_min: hour, orphan_age: hour, ..EAGER };
    let mut member = world.member(&[0, 1]).await;
    member.load(&topic(2)).await.unwrap();
    member.maintain().await.unwrap();
    assert_eq!(world.version("t").await.metadata.snapshots().len(), 2);
    assert_eq!(world.files("t", "orphan.parquet").await.len(), 1);

    world.store("t").put(&world.store("t").file("notes.txt"), "").await.unwrap();
    world.eager().member(&[]).await.maintain().await.unwrap();
    assert_eq!(world.version("t").await.metadata.snapshots().len(), 1);
    assert_eq!(
        (world.files("t", "orphan.parquet").await.len(), world.files("t", "notes.txt").await.len()),
        (0, 1)
    );
}

#[tokio::test]
async fn dead_letters_that_are_not_delivered_yet_are_neither_orphans_nor_forgotten() {
    let world = world_at(Mode::Append, 2).await;
    let (mut crashing, mut leader) = (world.member(&[0]).await, world.eager().member(&[1]).await);
    let errors = |_: &str, path: &str| path.contains("t_errors");
    crashing.connection.fail(errors, Fault::Crash);
    assert!(crashing.load(&topic(3)).await.is_err());
    leader.connection.fail(errors, Fault::LostRequest);
    assert!(leader.load(&topic(3)).await.is_err());
    leader.maintain().await.unwrap();
    assert!(world.select("t_errors", &["value"]).await.is_empty());
    finish(&world, &mut world.member(&[0, 1]).await).await;
    assert!(world.files("t", ".parquet").await.iter().all(|url| !url.contains("dead-letters")));
}

#[tokio::test]
async fn a_day_that_receives_no_more_rows_ends_up_in_one_file() {
    let world = World::new(Mode::Append);
    let mut member = world.member(&[0]).await;
    member.put("k", "{}").await;
    member.put("k", "{}").await;
    member.maintain().await.unwrap();
    assert_eq!(world.version("t").await.totals().data_files, 2);
    world.edit(|metadata| metadata["last-sequence-number"] = 200.into()).await;
    assert_eq!(member.writer.commit().await.unwrap(), Outcome::Committed);
    member.maintain().await.unwrap();
    assert_eq!(world.version("t").await.totals().data_files, 1);
}

#[tokio::test]
async fn the_retention_of_the_table_and_of_its_branches_is_a_minimum() {
    const DAY_MS: i64 = 24 * 3_600_000;
    let start = World::new(Mode::Append);
    let mut member = start.member(&[0]).await;
    for _ in 0..5 {
        member.put("k", "{}").await;
    }
    for (object, key, value, expected) in [
        ("/properties", "unrelated", json!(""), Ok(1)),
        ("/properties", "history.expire.max-snapshot-age-ms", json!((30 * DAY_MS).to_string()), Ok(4)),
        ("/properties", "history.expire.min-snapshots-to-keep", json!("3"), Ok(3)),
        ("/properties", "history.expire.max-snapshot-age-ms", json!("30d"), Err(5)),
        ("/refs/main", "max-snapshot-age-ms", json!(10 * DAY_MS), Ok(3)),
        ("/refs/main", "min-snapshots-to-keep", json!(2), Ok(2)),
    ] {
        let world = start.fork();
        let change = |metadata: &mut Value| {
            metadata.pointer_mut(object).unwrap()[key] = value;
            for snapshot in metadata["snapshots"].as_array_mut().unwrap() {
                let days = [40, 20, 3, 2, 0][snapshot["sequence-number"].as_u64().unwrap() as usize - 1];
                snapshot["timestamp-ms"] = (crate::now_ms() - days * DAY_MS).into();
            }
        };
        world.edit(change).await;
        let result = world.eager().member(&[]).await.maintain().await;
        let snapshots = world.version("t").await.metadata.snapshots().len();
        assert_eq!(result.map(|()| snapshots).map_err(|_| snapshots), expected, "{key}");
        world.referenced("t").await;
    }
}

#[tokio::test]
async fn the_table_can_keep_more_metadata_files() {
    for (key, value, expected) in
        [("previous-versions-max", "12", 13), ("delete-after-commit.enabled", "false", 19)]
    {
        let world = World::new(Mode::Append).eager();
        let mut member = world.member(&[0]).await;
        for _ in 0..15 {
            world
                .edit(|metadata| metadata["properties"][format!("write.metadata.{key}")] = value.into())
                .await;
        }
        member.put("k", "{}").await;
        member.put("k", "{}").await;
        member.maintain().await.unwrap();
        assert_eq!(world.files("t", ".metadata.json").await.len(), expected);
    }
}
