//! A table moves into a catalog, and never has two histories.

use caudal_lake_decode::Mode;
use serde_json::json;

use super::faulty::{Fault, any_write, next_version, nth};
use super::mock_catalog::{behind, rejection};
use super::model::{finish, topic, world_at};
use super::races::load;
use super::world::World;
use crate::{Error, Writer};

async fn open(world: &World) -> Result<Writer, Error> {
    Writer::open(&world.connect().0, world.definition("t")).await
}

#[tokio::test]
async fn a_move_includes_the_last_commit_and_stops_the_writers_without_the_catalog() {
    let plain = world_at(Mode::Append, 1).await;
    let (other, world) = (plain.clone(), plain.in_catalog());
    assert!(matches!(open(&world).await, Err(Error::Unregistered { .. })));
    let (lake, connection) = world.connect();
    connection.pause(
        |method, path| next_version(method, path) && path.contains("/t/metadata/v"),
        async move {
            other.edit(|metadata| metadata["properties"]["last"] = "commit".into()).await;
        },
    );
    let (mut paused, mover) = (plain.member(&[1]).await, lake.clone());
    paused.connection.pause(next_version, async move { mover.register("t").await.unwrap() });
    assert!(matches!(paused.load(&topic(2)).await, Err(Error::Sealed { .. })));
    assert_eq!(world.version("t").await.metadata.properties()["last"], "commit");
    finish(&world, &mut world.member(&[0, 1]).await).await;

    lake.register("t").await.unwrap();
    world.catalog().remove("t").await;
    let again = lake.register("t").await;
    assert!(matches!(again, Err(Error::Sealed { .. })), "the old state must not come back");
}

#[tokio::test]
async fn a_move_that_fails_at_any_write_is_finished_by_the_next_one() {
    let start = world_at(Mode::Append, 1).await;
    for step in 0.. {
        let plain = start.fork();
        let (world, (lake, connection)) = (plain.in_catalog(), plain.in_catalog().connect());
        let (crash, crashed) = tokio::sync::oneshot::channel();
        connection.pause(nth(step, any_write), async move {
            crash.send(()).unwrap();
            std::future::pending::<()>().await;
        });
        tokio::select! {
            result = lake.register("t") => return assert!(result.is_ok() && step >= 10),
            _ = crashed => {}
        }
        assert!(open(&plain).await.is_err() || open(&world).await.is_err());
        connection.fail(|_, path| path == "next.metadata.json", Fault::Repeated);
        lake.register("t").await.unwrap();
        assert_eq!(open(&world).await.unwrap().progress().offset(0), 1);
    }
}

#[tokio::test]
async fn a_table_that_the_catalog_rejects_continues_in_its_destination() {
    let world = world_at(Mode::Append, 1).await;
    let lake = behind(&world, |catalog, request| async move {
        let is_rejected = request.uri().path().ends_with("/register");
        if is_rejected { rejection(403, "Forbidden", "not here") } else { catalog.respond(&request).await }
    });
    assert!(lake.register("t").await.unwrap_err().to_string().contains("not here"));
    finish(&world, &mut world.member(&[0, 1]).await).await;
}

#[tokio::test]
async fn an_entry_that_a_user_has_registered_is_not_continued() {
    let plain = world_at(Mode::Append, 1).await;
    let world = plain.in_catalog();
    world.catalog().put("t", json!(plain.version("t").await.metadata)).await;
    assert!(matches!(open(&world).await, Err(Error::RegisteredByHand { .. })));
    assert!(matches!(world.connect().0.register("t").await, Err(Error::RegisteredByHand { .. })));
    load(plain, &[0, 1], 3).await;
}
