//! Other engines compact, expire, tag, delete from and roll back a table.

use caudal_lake_decode::Mode;
use iceberg::spec::{DataContentType, DataFileBuilder, DataFileFormat};
use serde_json::{Value, json};

use super::faulty::next_version;
use super::model::{finish, topic, world_at};
use super::world::World;
use crate::commit::{Draft, NewFile, Update};
use crate::deletes::{Positions, write_deletes};
use crate::layout::Layout;
use crate::table::{NewTable, Table};
use crate::version::CONTENT;
use crate::{Error, Outcome, Progress, Writer};

pub(super) fn make_current(metadata: &mut Value, id: i64) {
    let entry = json!({"snapshot-id": id, "timestamp-ms": metadata["last-updated-ms"]});
    metadata["snapshot-log"].as_array_mut().unwrap().push(entry);
    metadata["current-snapshot-id"] = id.into();
    metadata["refs"]["main"]["snapshot-id"] = id.into();
}

/// Adds a snapshot with the same files and no offsets. Its id is its sequence number.
pub(super) fn compact(metadata: &mut Value) {
    let (current, number) =
        (metadata["current-snapshot-id"].clone(), metadata["last-sequence-number"].as_i64().unwrap() + 1);
    let snapshots = metadata["snapshots"].as_array_mut().unwrap();
    let mut snapshot = snapshots.iter().find(|snapshot| snapshot["snapshot-id"] == current).unwrap().clone();
    snapshot["parent-snapshot-id"] = current;
    snapshot["snapshot-id"] = number.into();
    snapshot["sequence-number"] = number.into();
    snapshot["summary"] = json!({"operation": "replace"});
    snapshots.push(snapshot);
    metadata["last-sequence-number"] = number.into();
    make_current(metadata, number);
}

pub(super) fn expire_all_but_current(metadata: &mut Value) {
    let current = metadata["current-snapshot-id"].clone();
    for list in ["snapshots", "snapshot-log"] {
        metadata[list].as_array_mut().unwrap().retain(|entry| entry["snapshot-id"] == current);
    }
}

async fn current(world: &World) -> i64 {
    world.version("t").await.metadata.current_snapshot_id().unwrap()
}

async fn open_error(world: &World) -> Error {
    Writer::open(&world.connect().0, world.definition("t")).await.err().unwrap()
}

#[tokio::test]
async fn the_offsets_survive_a_compaction_and_the_expiry_of_all_our_snapshots() {
    let world = world_at(Mode::Append, 2).await;
    world.edit(compact).await;
    world.edit(expire_all_but_current).await;
    finish(&world, &mut world.member(&[0, 1]).await).await;
}

#[tokio::test]
async fn a_rollback_is_replayed_even_by_a_running_writer() {
    for mode in [Mode::Append, Mode::Upsert] {
        let world = world_at(mode, 4).await;
        let (mut member, before) = (world.member(&[0, 1]).await, current(&world).await);
        member.load(&topic(5)).await.unwrap();
        world.edit(|metadata| make_current(metadata, before)).await;
        world.edit(compact).await;
        // The snapshot with the offsets must outlive the expiry.
        world.eager().member(&[]).await.maintain().await.unwrap();
        assert_eq!(member.writer.commit().await.unwrap(), Outcome::Stale);
        finish(&world, &mut member).await;
    }
}

#[tokio::test]
async fn a_rollback_to_unknown_offsets_stops_the_table() {
    let world = world_at(Mode::Append, 1).await;
    world.edit(compact).await;
    let before = current(&world).await;
    world.member(&[0]).await.load(&topic(2)).await.unwrap();
    world.edit(|metadata| make_current(metadata, before)).await;
    world.edit(expire_all_but_current).await;
    assert!(
        open_error(&world).await.to_string().contains("rolled back to a snapshot whose offsets are unknown")
    );
}

#[tokio::test]
async fn a_rollback_to_before_a_rewrite_stops_the_table() {
    let world = world_at(Mode::Append, 2).await;
    let before = current(&world).await;
    world.member(&[0]).await.load(&topic(4)).await.unwrap();
    world.edit(|metadata| make_current(metadata, before)).await;
    assert!(open_error(&world).await.to_string().contains("do not match the current schema"));
}

#[tokio::test]
async fn a_merge_does_not_keep_deletes_that_are_rolled_back_in_the_meantime() {
    let world = World::new(Mode::Upsert);
    let mut member = world.member(&[0]).await;
    let keys = ["a", "b", "c", "d", "e", "f"].map(|key| (key, Some(r#"{"n": 1}"#)));
    member.load(&member.next(&keys)).await.unwrap();
    let (before, other) = (current(&world).await, world.clone());
    member.load(&member.next(&[("a", None), ("b", None)])).await.unwrap();
    member
        .connection
        .pause(next_version, async move { other.edit(|metadata| make_current(metadata, before)).await });
    member.maintain().await.unwrap();
    assert_eq!(world.select("t", &["n"]).await.len(), 6);
}

#[tokio::test]
async fn a_tagged_snapshot_does_not_expire() {
    let world = world_at(Mode::Append, 2).await;
    let (tagged, files) = (current(&world).await, world.referenced("t").await);
    world.edit(|metadata| metadata["refs"]["audit"] = json!({"snapshot-id": tagged, "type": "tag"})).await;
    let mut member = world.eager().member(&[0, 1]).await;
    member.load(&topic(4)).await.unwrap();
    member.maintain().await.unwrap();
    let referenced = world.referenced("t").await;
    assert!(files.iter().all(|url| referenced.contains(url)));
    assert_eq!(world.version("t").await.metadata.snapshots().len(), 2);
}

/// A table with eight small files of one row each, and a draft for another engine.
async fn eight_files(mode: Mode) -> (World, Table, Draft) {
    let world = World::new(mode);
    let mut member = world.member(&[0]).await;
    for key in 0..8 {
        member.put(&key.to_string(), "{}").await;
    }
    let new = NewTable {
        schema: caudal_lake_decode::initial_schema(),
        layout: Layout::Day,
        progress: Progress::default(),
        content: member.writer.version().metadata.properties()[CONTENT].clone(),
        properties: [].into(),
    };
    let table = Table::open(world.store("t"), new).await.unwrap();
    let draft = Draft::new(&table).unwrap();
    (world, table, draft)
}

/// The same, after another engine has deleted the first row.
async fn first_row_deleted(mode: Mode) -> World {
    let (world, mut table, mut draft) = eight_files(mode).await;
    let file = table.files().min_by_key(|file| file.sequence_number).unwrap().clone();
    draft.added =
        write_deletes(&table.store, &file.partition, Positions::from([(file.url, vec![0])])).await.unwrap();
    let update = Update::new(table.progress.clone());
    assert!(draft.try_commit(&mut table, update).await.unwrap());
    world
}

#[tokio::test]
async fn a_merge_applies_the_position_deletes_of_another_engine() {
    let world = first_row_deleted(Mode::Append).await;
    world.member(&[0]).await.maintain().await.unwrap();
    assert_eq!(world.select("t", &["_src_offset"]).await, ["1", "2", "3", "4", "5", "6", "7"]);
    let totals = world.version("t").await.totals();
    assert_eq!((totals.data_files, totals.delete_files, totals.rows), (1, 0, 7));
}

#[tokio::test]
async fn an_upsert_replaces_a_row_that_a_rollback_restores_in_the_meantime() {
    let world = first_row_deleted(Mode::Upsert).await;
    let (mut member, other) = (world.member(&[0]).await, world.clone());
    let before = member.writer.version().metadata.current_snapshot().unwrap().parent_snapshot_id().unwrap();
    member
        .connection
        .pause(next_version, async move { other.edit(|metadata| make_current(metadata, before)).await });
    member.put("0", "{}").await;
    assert_eq!(world.select("t", &["_src_offset"]).await, ["1", "2", "3", "4", "5", "6", "7", "8"]);
}

#[tokio::test]
async fn files_are_not_merged_while_there_are_equality_deletes() {
    let (world, mut table, mut draft) = eight_files(Mode::Append).await;
    let partition = table.files().next().unwrap().partition.clone();
    let mut file = DataFileBuilder::default();
    file.content(DataContentType::EqualityDeletes)
        .equality_ids(Some(vec![2]))
        .partition(partition.values.clone());
    file.file_path(table.store.file("data/equality.parquet")).file_format(DataFileFormat::Parquet);
    draft
        .added
        .push(NewFile { partition, file: file.record_count(1).file_size_in_bytes(1).build().unwrap() });
    let update = Update::new(table.progress.clone());
    assert!(draft.try_commit(&mut table, update).await.unwrap());
    world.member(&[0]).await.maintain().await.unwrap();
    assert_eq!(world.version("t").await.totals().data_files, 8);
}
