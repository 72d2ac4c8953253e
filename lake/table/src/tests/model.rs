//! A writer fails at every step of its work. The table must always equal the topic up to the table's offsets.

use std::collections::BTreeMap;

use caudal_client::Record;
use caudal_lake_decode::Mode;

use super::faulty::{Fault, any_write, next_version, nth};
use super::world::{Member, World, record};
use crate::{Error, Outcome};

/// The records of each of the two partitions.
const LENGTH: i64 = 6;

/// The first `length` records of each partition. Offset 2 is a dead letter, and offset 3 adds a column and needs a rewrite.
/// In an upsert table, offset 3 also replaces a row, and offset 4 deletes one.
pub(super) fn topic(length: i64) -> Vec<Record> {
    let one = |partition, offset| match offset {
        2 => record(partition, offset, "a", Some("{")),
        3 => record(partition, offset, "a", Some(r#"{"n": 3.5, "new": true}"#)),
        4 => record(partition, offset, "b", None),
        _ => record(
            partition,
            offset,
            ["a", "b", "c"][offset.min(2) as usize],
            Some(&format!(r#"{{"n": {offset}}}"#)),
        ),
    };
    (0..2).flat_map(|partition| (0..length).map(move |offset| one(partition, offset))).collect()
}

/// Checks the rows against the table's offsets.
pub(super) async fn check_rows(world: &World) {
    let progress = world.version("t").await.progress().unwrap();
    let mut expected = BTreeMap::new();
    for record in topic(LENGTH).into_iter().filter(|record| record.offset < progress.offset(record.partition))
    {
        let (partition, offset) = (record.partition, record.offset);
        let identity = (partition, record.key, (world.mode == Mode::Append).then_some(offset));
        match offset {
            2 => None,
            3 => expected.insert(identity, format!("{partition} 3 3.5 true -")),
            4 if world.mode == Mode::Append => expected.insert(identity, format!("{partition} 4 - - -")),
            4 => expected.remove(&identity),
            _ => expected.insert(identity, format!("{partition} {offset} {offset} - -")),
        };
    }
    let mut expected: Vec<String> = expected.into_values().collect();
    expected.sort();
    let rows = world.select("t", &["_src_partition", "_src_offset", "n", "new", "_rest"]).await;
    assert_eq!(rows.iter().map(|row| row.replace(".0 ", " ")).collect::<Vec<_>>(), expected);
}

/// Lets a member load the rest, and checks both tables.
pub(super) async fn finish(world: &World, member: &mut Member) {
    member.writer.refresh().await.unwrap();
    member.load(&topic(LENGTH)).await.unwrap();
    let version = world.version("t").await;
    assert_eq!(version.progress().unwrap().offsets, BTreeMap::from([(0, LENGTH), (1, LENGTH)]));
    check_rows(world).await;
    assert_eq!(
        world.select("t_errors", &["_src_partition", "_src_offset", "value"]).await,
        ["0 2 7b", "1 2 7b"]
    );
    if world.has_catalog {
        return;
    }
    let store = world.store("t");
    assert_eq!(
        store.get(&store.file("metadata/version-hint.text")).await.unwrap(),
        version.number.to_string()
    );
}

/// A table with the first `length` records of each partition, and an orphan.
pub(super) async fn world_at(mode: Mode, length: i64) -> World {
    fill(World::new(mode), length).await
}

pub(super) async fn fill(world: World, length: i64) -> World {
    world.member(&[0, 1]).await.load(&topic(length)).await.unwrap();
    world.store("t").put(&world.store("t").file("data/orphan.parquet"), "").await.unwrap();
    world
}

/// A rewrite, a commit with dead letters, and all maintenance.
pub(super) async fn work(member: &mut Member) -> Result<(), Error> {
    member.load(&topic(4)).await?;
    member.maintain().await
}

async fn fail_at_every(counts: fn(&str, &str) -> bool, mode: Mode, fault: Fault) {
    let start = world_at(mode, 2).await;
    for step in 0.. {
        let world = start.fork();
        let mut member = world.eager().member(&[0, 1]).await;
        member.connection.fail(nth(step, counts), fault);
        let result = work(&mut member).await;
        if !member.connection.disarm() {
            assert!(step >= 5, "the work has only {step} steps");
            return result.unwrap();
        }
        assert!(result.err().is_none_or(|error| error.is_retriable()), "step {step}");
        let connection = member.connection.clone();
        if matches!(fault, Fault::Crash | Fault::Late) {
            member = world.member(&[0, 1]).await;
            member.push(&topic(2 + step as i64 % 2)).await.unwrap();
        }
        connection.land().await;
        finish(&world, &mut member).await;
    }
}

#[tokio::test]
async fn a_table_survives_a_crash_at_every_write() {
    fail_at_every(any_write, Mode::Upsert, Fault::Crash).await;
}

#[tokio::test]
async fn a_version_whose_request_is_lost_is_sent_again() {
    fail_at_every(next_version, Mode::Upsert, Fault::LostRequest).await;
}

#[tokio::test]
async fn a_writer_continues_after_any_lost_response() {
    fail_at_every(any_write, Mode::Append, Fault::LostResponse).await;
}

#[tokio::test]
async fn a_write_that_the_client_has_repeated_is_not_mistaken_for_a_conflict() {
    fail_at_every(next_version, Mode::Append, Fault::Repeated).await;
}

#[tokio::test]
async fn a_write_that_arrives_after_a_crash_duplicates_nothing() {
    fail_at_every(next_version, Mode::Append, Fault::Late).await;
}

#[tokio::test]
async fn a_commit_whose_outcome_stays_unknown_keeps_its_files_and_is_not_repeated() {
    let world = world_at(Mode::Append, 2).await;
    let mut member = world.member(&[0, 1]).await;
    member.push(&topic(3)).await.unwrap();
    let mut is_sent = false;
    let after_version =
        move |method: &str, path: &str| std::mem::replace(&mut is_sent, next_version(method, path));
    member.connection.fail(after_version, Fault::LostRequest);
    assert!(member.writer.commit().await.unwrap_err().is_retriable());
    assert_eq!(member.writer.commit().await.unwrap(), Outcome::Stale);
    finish(&world, &mut member).await;
}
