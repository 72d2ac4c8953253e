//! Tables that earlier releases wrote are continued. `tests/compat/record_tables.sh` has their records.

use std::path::{Path, PathBuf};
use std::process::Command;

use caudal_client::Record;
use caudal_lake_decode::Mode;
use futures::TryStreamExt;
use object_store::local::LocalFileSystem;
use object_store::memory::InMemory;
use object_store::{ObjectStore, ObjectStoreExt};

use super::keys::admit;
use super::world::{World, record};
use crate::KeyChange;

fn archives() -> Vec<PathBuf> {
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/compat/releases");
    let archives = releases.read_dir().unwrap().map(|release| release.unwrap().path().join("tables.tar.gz"));
    let archives: Vec<PathBuf> = archives.filter(|archive| archive.exists()).collect();
    assert!(!archives.is_empty(), "no release has tables");
    archives
}

/// Release 0.3.0 kept a value of another type in `_rest`.
fn has_siblings(archive: &Path) -> bool {
    !archive.ends_with("304e1a6/tables.tar.gz")
}

/// Releases before 0.5.0 gave each spelling of a name its own column.
fn has_spellings(archive: &Path) -> bool {
    has_siblings(archive) && !archive.ends_with("b747525/tables.tar.gz")
}

/// Release 0.6.0 added `--lowercase-names`.
fn has_lowercase_names(archive: &Path) -> bool {
    has_spellings(archive) && !archive.ends_with("64686283/tables.tar.gz")
}

async fn open(archive: &Path, mode: Mode) -> World {
    open_named(archive, &format!("{mode:?}").to_lowercase(), mode).await
}

/// A store in memory with one of the archive's tables, under the URL that it was written to.
async fn open_named(archive: &Path, name: &str, mode: Mode) -> World {
    let (directory, prefix) = (tempfile::tempdir().unwrap(), format!("tables/{name}"));
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(directory.path()).status();
    assert!(unpacked.unwrap().success());
    let files = LocalFileSystem::new_with_prefix(directory.path().join(&prefix)).unwrap();
    let objects = InMemory::new();
    for file in files.list(None).try_collect::<Vec<_>>().await.unwrap() {
        let content = files.get(&file.location).await.unwrap().bytes().await.unwrap();
        objects.put(&file.location, content.into()).await.unwrap();
    }
    World::at(&format!("s3://{prefix}"), objects, mode)
}

/// A record that writes a row, or deletes its key.
fn change(mode: Mode, partition: i32, offset: i64, key: &str, row: Option<&str>) -> Record {
    if mode != Mode::Debezium {
        return record(partition, offset, key, row);
    }
    let (operation, after) = row.map_or(("d", "null"), |row| ("u", row));
    let event = format!(r#"{{"op": "{operation}", "after": {after}}}"#);
    record(partition, offset, &format!(r#"{{"id": "{key}"}}"#), Some(&event))
}

/// `superseded` are the rows that only an append table has.
async fn assert_rows(world: &World, current: &[&str], superseded: &[&str]) {
    let mut expected: Vec<String> = (3..12).map(|offset| format!("0 {offset} true")).collect();
    let superseded = superseded.iter().filter(|_| world.mode == Mode::Append);
    expected.extend(current.iter().chain(superseded).map(|row| (*row).to_owned()));
    expected.sort();
    let columns =
        ["_src_partition", "_src_offset", "n", "n_3", "N_2", "tags", "user", "padding", "added", "_rest"];
    let rows = world.select("t", &columns).await;
    let without_nulls: Vec<String> = rows.iter().map(|row| row.replace(" -", "")).collect();
    assert_eq!(without_nulls, expected, "{:?}", world.mode);
}

async fn continue_table(archive: &Path, world: World) {
    let nested = "0 2 3 renamed [x, y] {id: 7}";
    let mismatched = if has_siblings(archive) { "1 2 many" } else { r#"1 2 {"n":"many"}"# };
    assert_rows(&world, &[nested, "0 12 5 true", "1 0 4", mismatched], &["0 0 1", "0 1 2", "0 13"]).await;
    assert_eq!(world.version("t").await.totals().delete_files > 0, world.mode != Mode::Append);

    let mut member = world.eager().member(&[0, 1]).await;
    assert_eq!(Vec::from_iter(member.writer.positions()), [(0, 14), (1, 3)]);
    let records = [
        change(world.mode, 0, 14, "a", Some(r#"{"N": "again", "n": 6}"#)),
        change(world.mode, 1, 3, "d", None),
        change(world.mode, 1, 4, "e", Some("{")),
    ];
    member.load(&records).await.unwrap();
    let superseded = ["0 0 1", "0 1 2", "0 12 5 true", "0 13", "1 0 4", "1 3"];
    assert_rows(&world, &[nested, "0 14 6 again", mismatched], &superseded).await;

    // A fraction rewrites the release's files, and maintenance expires its snapshots.
    member.load(&[change(world.mode, 1, 5, "g", Some(r#"{"n": 0.5}"#))]).await.unwrap();
    member.maintain().await.unwrap();
    assert_eq!(member.writer.progress().rewrites, 1);
    let current = ["0 2 3.0 renamed [x, y] {id: 7}", "0 14 6.0 again", mismatched, "1 5 0.5"];
    assert_rows(&world, &current, &["0 0 1.0", "0 1 2.0", "0 12 5.0 true", "0 13", "1 0 4.0", "1 3"]).await;
    assert_eq!(world.select("t_errors", &["_src_partition", "_src_offset"]).await, ["1 1", "1 4"]);
    world.referenced("t").await;
}

#[tokio::test]
async fn columns_of_a_release_keep_their_names_and_types_until_a_type_is_declared() {
    for archive in archives() {
        let world = open(&archive, Mode::Upsert).await;
        let old = world.version("t").await.metadata.current_schema().clone();
        let row = r#"{"n": "few", "N": 1984, "tags": true, "user": 7}"#;
        world.member(&[0]).await.put("new", row).await;
        let version = world.version("t").await;
        for column in old.as_struct().fields() {
            assert_eq!(version.metadata.current_schema().field_by_id(column.id), Some(column));
        }
        let rows = world.select("t", &["n_3", "N_2", "tags_2", "user_2"]).await;
        assert!(rows.contains(&"few 1984 true 7".to_owned()), "{rows:?}");
        let only_in_rest = (!has_siblings(&archive)).then(|| ("n".to_owned(), 1));
        assert_eq!(version.unfit(), Some(only_in_rest.into_iter().collect()));

        world.member(&[0]).await.declare(&["n=string"]).await;
        let mut rows = world.select("t", &["n", "_rest"]).await;
        rows.dedup();
        assert_eq!(rows, ["- -", "3 -", "4 -", "5 -", "few -", "many -"]);
    }
}

#[tokio::test]
async fn sibling_columns_of_a_release_are_continued_and_merged() {
    let archives: Vec<PathBuf> = archives().into_iter().filter(|archive| has_siblings(archive)).collect();
    assert!(!archives.is_empty(), "no release has sibling columns");
    for archive in archives {
        let world = open_named(&archive, "siblings", Mode::Append).await;
        let old = world.version("t").await;
        assert_eq!(old.unfit(), Some([("total".to_owned(), 1)].into()));

        let row = r#"{"at": "2026-03-05T00:00:00Z", "code": "y", "user": {"id": "eight"}, "total": "2.25"}"#;
        world.member(&[0]).await.put("d", row).await;
        let new = world.version("t").await.metadata;
        assert_eq!(new.current_schema(), old.metadata.current_schema(), "the existing siblings are used");
        assert_eq!(new.default_partition_spec(), old.metadata.default_partition_spec());

        // The `iceberg` crate, which reads the rows here, rejects a file whose struct lacks a later field. This rewrites those files.
        world.member(&[0]).await.declare(&["code=string"]).await;
        let expected = [
            "0 1 - - {id: 7, id_2: } 1.50",
            "1 true - - {id: , id_2: seven} -",
            "2 x - - - -",
            "3 y - - {id: , id_2: eight} 2.25",
        ];
        assert_eq!(
            world.select("t", &["_src_offset", "code", "code_2", "code_3", "user", "total"]).await,
            expected
        );
    }
}

/// Release 0.5.0 also merged the nested keys of `clicks`. That was a bug, so nothing is asserted about their values.
#[tokio::test]
async fn spellings_keep_the_columns_that_a_release_gave_them() {
    let archives: Vec<PathBuf> = archives().into_iter().filter(|archive| has_spellings(archive)).collect();
    assert!(!archives.is_empty(), "no release has merged spellings");
    for archive in archives {
        let world = open_named(&archive, "spellings", Mode::Append).await;
        let mut member = world.member(&[0]).await;
        member.put("c", r#"{"total": 3, "code": "c", "order.net": 30}"#).await;
        member.put("d", r#"{"Total": 4, "Code": "D"}"#).await;
        let rows = world.select("t", &["Total", "Code", "code_2", "order_net"]).await;
        assert_eq!(rows, ["1 A - 10", "2 B b 20", "3 - c 30", "4 D - -"]);
    }
}

#[tokio::test]
async fn a_table_of_a_release_keeps_naming_its_columns_in_lower_case() {
    let archives: Vec<PathBuf> =
        archives().into_iter().filter(|archive| has_lowercase_names(archive)).collect();
    assert!(!archives.is_empty(), "no release has lower-case names");
    for archive in archives {
        let world = open_named(&archive, "lowercase", Mode::Append).await;
        let row = r#"{"code": "b", "Code": "B", "Clicks": {"Ab3": 20, "aB3": 2}, "Added": true}"#;
        world.member(&[0]).await.put("b", row).await;
        let rows = world.select("t", &["code", "code_2", "clicks", "added"]).await;
        assert_eq!(rows, ["A a {ab3: 1, ab3_2: 10} -", "B b {ab3: 2, ab3_2: 20} true"]);
    }
}

#[tokio::test]
async fn tables_of_a_release_are_read_continued_and_maintained() {
    for archive in archives() {
        for mode in [Mode::Append, Mode::Upsert, Mode::Debezium] {
            continue_table(&archive, open(&archive, mode).await).await;
        }
    }
}

#[tokio::test]
async fn tables_of_a_release_move_into_a_catalog() {
    for archive in archives() {
        let world = open(&archive, Mode::Upsert).await.in_catalog();
        world.connect().0.register("t").await.unwrap();
        continue_table(&archive, world).await;
    }
}

#[tokio::test]
async fn the_keys_of_a_release_are_found_in_another_encoding() {
    for archive in archives() {
        let world = open(&archive, Mode::Debezium).await;
        let (mut member, before) = (world.member(&[1]).await, world.select("t", &[]).await.len());
        let renamed = admit(&mut member, world.mode, &record(1, 3, r#"{"code":"a"}"#, None)).await;
        assert!(matches!(renamed, Some(KeyChange::Columns(3, _))), "{renamed:?}");
        let moved = record(1, 3, r#"{"schema":null,"payload":{"id":"a"}}"#, None);
        assert_eq!(admit(&mut member, world.mode, &moved).await, Some(KeyChange::Encoding));
        member.writer.begin_pass().await.unwrap();
        member.load(&[moved]).await.unwrap();
        assert_eq!(world.select("t", &[]).await.len(), before - 1);
    }
}
