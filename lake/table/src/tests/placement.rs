//! The table's owner chooses other directories for its files. `lake/tests/test_cloud.py` tests encryption.

use caudal_lake_decode::Mode;

use super::model::{fill, finish, topic};
use super::world::World;
use crate::Error;

async fn set(world: &World, key: &str, value: &str) {
    world.edit(|metadata| metadata["properties"][key] = value.into()).await;
}

#[tokio::test]
async fn files_follow_the_settings_and_are_maintained_in_former_directories() {
    for world in [World::new(Mode::Upsert), World::new(Mode::Upsert).in_catalog()] {
        let world = fill(world, 1).await;
        let root = world.root();
        let files = async |name| {
            Vec::from_iter(root.child(name).list().await.unwrap().into_iter().map(|file| file.url))
        };
        let mut running = world.member(&[0, 1]).await;
        let before = world.files("t", ".parquet").await;
        set(&world, "write.data.path", &root.file("first/")).await;
        set(&world, "write.metadata.path", &root.file("manifests")).await;
        running.load(&topic(2)).await.unwrap();
        assert_eq!(world.files("t", ".parquet").await, before);
        assert_eq!((files("first").await.len(), files("manifests").await.len()), (2, 2));

        let orphan = files("first").await[0].replace("first/", "first/orphan-");
        let foreign = ["first/a-of-0123.parquet", "first/b.parquet"].map(|name| root.file(name));
        for url in foreign.iter().chain([&orphan]) {
            root.put(url, "").await.unwrap();
        }
        // The remaining records rewrite all files, and replace rows.
        set(&world, "write.data.path", &root.file("second")).await;
        let mut next = world.eager().member(&[0, 1]).await;
        finish(&world, &mut next).await;
        next.maintain().await.unwrap();
        assert_eq!(files("first").await, foreign);
        assert_eq!([files("manifests").await, files("second").await].concat(), world.referenced("t").await);
    }
}

#[tokio::test]
async fn a_setting_that_cannot_be_applied_stops_the_table_before_any_file_is_written() {
    let directory = tempfile::tempdir().unwrap();
    let local = directory.path().to_str().unwrap();
    for (key, value) in
        [("write.data.path", "relative"), ("write.data.path", local), ("encryption.key-id", "k")]
    {
        let world = World::new(Mode::Append);
        let mut member = world.member(&[0]).await;
        set(&world, key, value).await;
        let error = member.load(&topic(1)).await.unwrap_err();
        assert!(matches!(error, Error::Setting { .. }) && !error.is_retriable(), "{error}");
        assert!(world.files("t", ".parquet").await.is_empty());
    }
}
