//! A writer is paused before each of its writes, while another one works on the table.

use caudal_lake_decode::Mode;

use super::faulty::{Faulty, any_write, next_version, nth};
use super::model::{check_rows, finish, topic, world_at};
use super::world::{Member, World};
use crate::Outcome;

/// Runs `paused` once for each of its writes. Before that write, `meanwhile` runs from beginning to end.
async fn pause_at_every_write<F: Future<Output = ()> + Send + 'static>(
    start: World,
    partitions: &[i32],
    paused: impl AsyncFn(&mut Member),
    meanwhile: impl Fn(World) -> F,
) {
    for step in 0.. {
        let world = start.fork();
        let mut member = world.member(partitions).await;
        member.connection.pause(nth(step, any_write), meanwhile(world.clone()));
        paused(&mut member).await;
        if !member.connection.disarm() {
            return assert!(step >= 3, "the work has only {step} steps");
        }
        check_rows(&world).await;
        world.referenced("t").await;
        finish(&world, &mut world.member(&[0, 1]).await).await;
    }
}

pub(super) async fn load(world: World, partitions: &[i32], length: i64) {
    let mut member = world.member(partitions).await;
    member.writer.refresh().await.unwrap();
    member.load(&topic(length)).await.unwrap();
}

async fn load_and_clean(world: World, partitions: &[i32], length: i64) {
    let mut member = world.eager().member(partitions).await;
    member.load(&topic(length)).await.unwrap();
    member.maintain().await.unwrap();
}

#[tokio::test]
async fn a_stale_member_duplicates_no_row_and_no_dead_letter() {
    let paused = async |member: &mut Member| member.load(&topic(3)).await.unwrap();
    pause_at_every_write(world_at(Mode::Append, 1).await, &[0, 1], paused, |world| load(world, &[1], 3))
        .await;
}

#[tokio::test]
async fn the_removal_of_orphans_spares_a_commit_in_flight() {
    let paused = async |member: &mut Member| member.load(&topic(3)).await.unwrap();
    let sweep = |world: World| async move { world.eager().member(&[]).await.maintain().await.unwrap() };
    pause_at_every_write(world_at(Mode::Append, 1).await, &[0, 1], paused, sweep).await;
}

#[tokio::test]
async fn a_commit_in_flight_is_not_added_to_a_rewritten_table() {
    let paused = async |member: &mut Member| member.load(&topic(2)).await.unwrap();
    pause_at_every_write(world_at(Mode::Append, 1).await, &[0], paused, |world| load(world, &[1], 4)).await;
}

#[tokio::test]
async fn a_rewrite_includes_what_others_commit_in_the_meantime() {
    let paused = async |member: &mut Member| member.push(&topic(4)).await.unwrap();
    pause_at_every_write(world_at(Mode::Upsert, 1).await, &[0], paused, |world| load(world, &[1], 2)).await;
}

#[tokio::test]
async fn a_merge_does_not_bring_back_rows_that_are_deleted_in_the_meantime() {
    let paused = async |member: &mut Member| member.maintain().await.unwrap();
    let start = world_at(Mode::Upsert, 2).await;
    load(start.clone(), &[0, 1], 4).await;
    pause_at_every_write(start, &[0], paused, |world| load(world, &[0], 5)).await;
}

#[tokio::test]
async fn a_delete_finds_its_row_after_a_merge_in_the_meantime() {
    let paused = async |member: &mut Member| member.load(&topic(5)).await.unwrap();
    let start = world_at(Mode::Upsert, 2).await;
    load(start.clone(), &[0, 1], 4).await;
    let merge = |world: World| async move { world.member(&[0]).await.maintain().await.unwrap() };
    pause_at_every_write(start, &[0], paused, merge).await;
}

#[tokio::test]
async fn two_leaders_delete_no_live_file() {
    let paused = async |member: &mut Member| member.maintain().await.unwrap();
    let start = world_at(Mode::Upsert, 2).await;
    load(start.clone(), &[0], 4).await;
    pause_at_every_write(start.eager(), &[0], paused, |world| load_and_clean(world, &[0, 1], 5)).await;
}

#[tokio::test]
async fn a_reader_of_files_that_are_merged_and_deleted_starts_again() {
    let world = world_at(Mode::Upsert, 2).await;
    load(world.clone(), &[0, 1], 4).await;
    let mut member = world.member(&[0, 1]).await;
    member.connection.pause(|_, path| path.ends_with(".parquet"), load_and_clean(world.clone(), &[0, 1], 4));
    finish(&world, &mut member).await;
    assert!(member.connection.disarm());
}

#[tokio::test]
async fn a_stale_commit_is_rejected_and_leaves_no_files() {
    let world = world_at(Mode::Append, 1).await;
    let mut member = world.member(&[0, 1]).await;
    member.connection.pause(next_version, load(world.clone(), &[1], 2));
    member.push(&topic(3)).await.unwrap();
    assert_eq!(member.writer.commit().await.unwrap(), Outcome::Stale);
    let files = world.files("t", ".avro").await.len() + world.files("t", ".parquet").await.len();
    assert_eq!(files, world.referenced("t").await.len() + 1, "only the orphan that was there before");
}

#[tokio::test]
async fn a_conflict_about_another_partition_keeps_the_rows() {
    let world = world_at(Mode::Append, 1).await;
    let mut member = world.member(&[0]).await;
    member.connection.pause(next_version, load(world.clone(), &[1], 2));
    member.push(&topic(2)).await.unwrap();
    assert_eq!(member.writer.commit().await.unwrap(), Outcome::Committed);
    assert_eq!(member.writer.take_activity().conflicts, 1);
    assert_eq!(world.select("t", &["_src_partition", "_src_offset"]).await, ["0 0", "0 1", "1 0", "1 1"]);
}

/// So many commits in partition 0 that the versions before them are deleted.
async fn outrun(world: World) {
    let mut member = world.eager().member(&[0]).await;
    for next in 2..16 {
        member.writer.skip(0, next, None);
        assert_eq!(member.writer.commit().await.unwrap(), Outcome::Committed);
    }
    member.maintain().await.unwrap();
}

#[tokio::test]
async fn a_version_that_takes_the_place_of_a_deleted_one_is_not_a_commit() {
    let world = world_at(Mode::Append, 1).await;
    let mut member = world.member(&[1]).await;
    let next = crate::version::url_of(world.store("t").url(), member.writer.version().number + 1);
    member.connection.pause(next_version, outrun(world.clone()));
    member.load(&topic(2)).await.unwrap();
    assert_eq!(world.select("t", &["_src_partition", "_src_offset"]).await, ["0 0", "1 0", "1 1"]);
    assert_eq!(world.store("t").size(&next).await.unwrap(), None);
}

#[tokio::test]
async fn a_writer_whose_version_was_deleted_finds_the_highest() {
    let world = world_at(Mode::Append, 1).await;
    let mut member = world.member(&[0]).await;
    outrun(world.clone()).await;
    assert_eq!(member.writer.commit().await.unwrap(), Outcome::Stale);
    assert_eq!(member.writer.claim(0), 15);
}

#[tokio::test]
async fn a_slow_writer_does_not_leave_an_old_hint() {
    let world = world_at(Mode::Append, 1).await;
    let mut member = world.member(&[0]).await;
    member
        .connection
        .pause(|method, path| method == "put" && path.ends_with(".text"), load(world.clone(), &[1], 2));
    member.load(&topic(2)).await.unwrap();
    let hint = world.store("t").get(&world.store("t").file("metadata/version-hint.text")).await.unwrap();
    assert_eq!(hint, world.version("t").await.number.to_string());
}

/// Lets another writer win the next versions, up to this number.
fn overtake(connection: Faulty, world: World, times: usize) {
    connection.clone().pause(next_version, async move {
        world.edit(|_| ()).await;
        if times > 1 {
            overtake(connection, world, times - 1);
        }
    });
}

#[tokio::test]
async fn maintenance_that_is_always_overtaken_gives_up_and_deletes_nothing() {
    let world = world_at(Mode::Upsert, 2).await;
    load(world.clone(), &[0], 4).await;
    let (mut member, files) = (world.eager().member(&[0]).await, world.files("t", ".parquet").await);
    overtake(member.connection.clone(), world.clone(), 30);
    member.maintain().await.unwrap();
    assert!(!member.connection.disarm(), "it has waited until the other writer was done");
    assert_eq!(world.files("t", ".parquet").await, files);
}
