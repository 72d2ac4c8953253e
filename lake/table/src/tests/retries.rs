//! Records move from the error table to the table exactly once.

use caudal_client::Header;
use caudal_lake_decode::{DecodeOptions, Decoder, Mode};

use super::faulty::{Fault, any_write, next_version, nth};
use super::world::{Member, World, record};
use crate::{Error, Fingerprint, Outcome};

/// A table whose offsets 0 and 1 are in the error table.
async fn with_errors(mode: Mode) -> World {
    let world = World::new(mode);
    let topic =
        [record(0, 0, "a", Some("{")), record(0, 1, "b", Some("{")), record(0, 2, "c", Some(r#"{"n": 2}"#))];
    world.member(&[0]).await.load(&topic).await.unwrap();
    world
}

/// Loads offset 0, as if it had become decodable.
async fn retry(member: &mut Member, mode: Mode) -> Result<(), Error> {
    let decoder = Decoder::new(DecodeOptions { mode, ..DecodeOptions::default() });
    let writer = &mut member.writer;
    loop {
        let mut records = writer.begin_retry(None, usize::MAX).await?;
        records.retain(|record| record.offset == 0);
        if !records.is_empty() {
            let parsed = decoder.parse(&[record(0, 0, "a", Some(r#"{"n": 0}"#))]).await;
            writer.push(0, &parsed, writer.positions()[&0]).await?;
        }
        if writer.commit_retry(&records).await? == Outcome::Committed {
            return Ok(());
        }
    }
}

async fn check(world: &World, rows: &[&str]) {
    assert_eq!(world.select("t", &["n"]).await, rows);
    assert_eq!(world.select("t_errors", &["_src_offset"]).await, ["1"]);
}

#[tokio::test]
async fn a_retry_that_fails_at_any_write_loads_its_records_once() {
    let start = with_errors(Mode::Append).await;
    for fault in [Fault::Crash, Fault::LostResponse] {
        for step in 0.. {
            let world = start.fork();
            let (mut first, mut second) = (world.member(&[]).await, world.member(&[]).await);
            first.connection.fail(nth(step, any_write), fault);
            let _ = retry(&mut first, Mode::Append).await;
            if !first.connection.disarm() {
                assert!(step > 5);
                break;
            }
            world.eager().member(&[0]).await.maintain().await.unwrap();
            retry(&mut second, Mode::Append).await.unwrap();
            check(&world, &["0", "2"]).await;
        }
    }
}

#[tokio::test]
async fn concurrent_retries_load_a_record_once() {
    let world = with_errors(Mode::Append).await;
    let (mut first, mut second) = (world.member(&[]).await, world.member(&[]).await);
    first.connection.pause(next_version, async move { retry(&mut second, Mode::Append).await.unwrap() });
    retry(&mut first, Mode::Append).await.unwrap();
    check(&world, &["0", "2"]).await;
}

#[tokio::test]
async fn a_retry_keeps_the_offsets_of_a_concurrent_commit() {
    let world = with_errors(Mode::Append).await;
    let (mut retrying, mut loading) = (world.member(&[]).await, world.member(&[0]).await);
    retrying.connection.pause(next_version, async move { loading.put("d", r#"{"n": 3}"#).await });
    retry(&mut retrying, Mode::Append).await.unwrap();
    assert_eq!(retrying.writer.progress().offset(0), 4);
    check(&world, &["0", "2", "3"]).await;
}

#[tokio::test]
async fn a_concurrent_upsert_replaces_a_retried_row() {
    let world = with_errors(Mode::Upsert).await;
    let (mut retrying, mut loading) = (world.member(&[]).await, world.member(&[0]).await);
    loading.connection.pause(next_version, async move { retry(&mut retrying, Mode::Upsert).await.unwrap() });
    loading.put("a", r#"{"n": 3}"#).await;
    check(&world, &["2", "3"]).await;
}

#[tokio::test]
async fn the_error_table_returns_its_records_unchanged_and_in_order() {
    let headers =
        vec![Header { key: "h".into(), value: Some("v".into()) }, Header { key: "".into(), value: None }];
    let letter = |partition, offset| {
        let mut letter = record(partition, offset, "a", Some("{"));
        (letter.topic, letter.timestamp_ms, letter.headers) = ("".into(), -5, headers.clone());
        letter
    };
    let mut member = World::new(Mode::Append).member(&[0, 1]).await;
    member.load(&[letter(0, 0), letter(1, 0)]).await.unwrap();
    member.load(&[letter(0, 1)]).await.unwrap();
    let mut after = None;
    for expected in [vec![letter(0, 0)], vec![letter(0, 1)], vec![letter(1, 0)], vec![]] {
        assert_eq!(member.writer.begin_retry(after, 1).await.unwrap(), expected);
        after = expected.last().map(Fingerprint::of);
    }
}
