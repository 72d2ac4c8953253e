//! Destinations and tables that cannot be used are rejected before anything is lost.

use caudal_lake_decode::Mode;

use super::model::{finish, topic, world_at};
use super::world::World;
use crate::{Definition, Error, Lake, Writer};

#[tokio::test]
async fn a_store_that_ignores_conditional_writes_is_rejected() {
    let (lake, connection) = World::new(Mode::Append).connect();
    lake.prepare().await.unwrap();
    connection.ignore_conditions();
    assert!(matches!(lake.prepare().await, Err(Error::UnconditionalStore { .. })));
}

#[test]
fn an_invalid_destination_is_rejected_with_the_reason() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let cases = [
        ("ftp://127.0.0.1/a", "scheme"),
        ("file://host/a", "file:///"),
        ("file:///a?b", "query"),
        ("", "empty"),
    ];
    for (to, reason) in cases.into_iter().chain([(file.path().to_str().unwrap(), "it is a file")]) {
        let error = Lake::open(to).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[tokio::test]
async fn a_directory_works_under_any_name_but_cannot_be_moved() {
    let (root, world) = (tempfile::tempdir().unwrap(), World::new(Mode::Append).eager());
    let (first, second) = (root.path().join("a b/é%20#"), root.path().join("moved"));
    let lake = Lake::open(first.to_str().unwrap()).unwrap();
    assert!(
        lake.tables().await.unwrap().is_empty() && lake.load("t").await.unwrap().is_none() && !first.exists()
    );
    lake.prepare().await.unwrap();
    let mut member = world.member_of(&lake, world.connect().1, &[0]).await;
    member.put("k", "{}").await;
    let leftovers =
        ["orphan.parquet", "partial.parquet#1"].map(|name| first.join("caudal/t/data").join(name));
    leftovers.iter().for_each(|path| std::fs::write(path, "").unwrap());
    member.maintain().await.unwrap();
    assert!(leftovers.iter().all(|path| !path.exists()));
    assert_eq!(std::fs::read_dir(first.join("caudal/t/data")).unwrap().count(), 1);
    assert_eq!(lake.tables().await.unwrap(), ["t", "t_errors"]);
    assert!(lake.load("../caudal/t").await.unwrap().is_none());

    std::fs::rename(first, &second).unwrap();
    let moved = Lake::open(second.to_str().unwrap()).unwrap();
    assert!(matches!(Writer::open(&moved, world.definition("t")).await, Err(Error::Moved { .. })));
}

#[tokio::test]
async fn a_table_that_holds_something_else_is_not_written() {
    let world = world_at(Mode::Append, 1).await;
    let other_mode = Definition { mode: Mode::Upsert, ..world.definition("t") };
    let other_topic = Definition { topic: "other".to_owned(), ..world.definition("t") };
    for definition in [other_mode, other_topic, world.definition("t_errors")] {
        assert!(matches!(Writer::open(&world.connect().0, definition).await, Err(Error::Occupied { .. })));
    }
}

#[tokio::test]
async fn another_table_with_the_same_version_and_size_stops_the_writer() {
    let world = World::new(Mode::Append);
    let mut member = world.member(&[0]).await;
    world.store("t").discard(world.files("t", "").await).await;
    world.member(&[0]).await;
    assert!(matches!(member.load(&topic(1)).await, Err(Error::Deleted { .. })));
    assert_eq!(world.version("t").await.number, 1);
}

#[tokio::test]
async fn a_deleted_table_stops_its_writer_and_can_be_loaded_again() {
    let world = world_at(Mode::Append, 3).await;
    let mut member = world.member(&[0, 1]).await;
    world.store("t").discard(world.files("t", "").await).await;
    assert!(matches!(member.load(&topic(4)).await, Err(Error::Deleted { .. })));
    assert!(world.files("t", ".metadata.json").await.is_empty());
    world.member(&[0, 1]).await.load(&topic(3)).await.unwrap();
    assert!(matches!(member.load(&topic(4)).await, Err(Error::Deleted { .. })));
    assert_eq!(
        world.select("t_errors", &["_src_offset"]).await.len(),
        4,
        "both tables have delivered their dead letters"
    );

    for table in ["t", "t_errors"] {
        world.store(table).discard(world.files(table, "").await).await;
    }
    finish(&world, &mut world.member(&[0, 1]).await).await;
}

#[tokio::test]
async fn the_mode_of_a_table_is_advised_only_for_its_own_topic() {
    let world = world_at(Mode::Upsert, 1).await;
    let other_mode = Definition { mode: Mode::Append, ..world.definition("t") };
    let other_topic = Definition { topic: "other".to_owned(), ..world.definition("t") };
    for (definition, is_advised) in [(other_mode, true), (other_topic, false)] {
        let error = Writer::open(&world.connect().0, definition).await.err().unwrap();
        assert_eq!(error.to_string().contains("pass --mode upsert"), is_advised, "{error}");
    }
}
