//! The SDK's `get`, `history` and `table`.

use std::collections::BTreeMap;

use caudal_client::{ErrorKind, Table, TopicReader};

use super::*;

async fn next_text(reader: &mut TopicReader) -> Option<String> {
    let record = wait::done("a record", reader.next()).await.unwrap()?.record;
    Some(text(record.key.as_deref(), record.value.as_deref()))
}

async fn wait_for_contents(table: &Table<String, i64>, expected: &[(&str, i64)]) {
    let expected: BTreeMap<_, _> = expected.iter().map(|(key, value)| ((*key).to_owned(), *value)).collect();
    wait::until_async("the table is current", async || wait::equal(&table.snapshot()?, &expected)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn get_and_history_return_records_with_their_versions() {
    let (_broker, _, client) = start("-p 2").await;
    write(&client, "a=1 b=1 a=2 b=NULL a=3").await;
    let latest = client.get(TOPIC, "a").await.unwrap().unwrap();
    assert_eq!((&*latest.record.topic, latest.record.value.as_deref()), (TOPIC, Some(&b"3"[..])));
    assert_eq!(client.get_many(TOPIC, &["b", "a"]).await.unwrap(), [None, Some(latest.clone())]);
    assert_eq!(client.get("absent", "a").await.unwrap_err().kind(), ErrorKind::NotFound);

    let mut newest = client.history(TOPIC, "a").newest_first().max_records(1).build();
    let batch = newest.next_batch().await.unwrap().unwrap();
    assert_eq!(batch.records, [latest]);
    assert_eq!(next_text(&mut newest).await, None);

    let mut older = client.history(TOPIC, "a").newest_first().cursor(batch.cursor).build();
    for expected in [Some("a=2"), Some("a=1"), None] {
        assert_eq!(next_text(&mut older).await.as_deref(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_is_ready_when_it_is_complete_and_then_stays_current() {
    let (broker, _, client) = start("-p 2").await;
    place(&client, &[("moved=2", 0, 20), ("moved=1", 1, 10), ("gone=NULL", 0, 20), ("gone=1", 1, 10)]).await;
    let mut open = begin(&client, "open", "a=1").await;
    write(&client, "a=2 bad=text").await;

    let table = client.table::<String, i64>(TOPIC);
    // A read that began later has come as far as the open transaction lets it.
    let mut witness = client.topic_reader(TOPIC).build();
    while !wait::done("a batch", witness.next_batch()).await.unwrap().unwrap().held_back {}
    assert!(!table.is_ready());
    assert_eq!(table.get("moved").unwrap_err().kind(), ErrorKind::Busy);

    open.commit().await.unwrap();
    wait::done("the table", table.ready()).await.unwrap();
    assert_eq!(["a", "moved", "gone"].map(|key| table.get(key).unwrap()), [Some(2), Some(2), None]);
    assert_eq!(table.get("bad").unwrap_err().kind(), ErrorKind::Invalid);

    write(&client, "bad=NULL a=3 b=1").await;
    wait_for_contents(&table, &[("a", 3), ("b", 1), ("moved", 2)]).await;

    recreate(&broker);
    wait::until_async("the table stops", async || {
        wait::equal(table.get("a").map_err(|error| error.kind()), Err(ErrorKind::NotFound))
    })
    .await;
    assert!(!table.is_ready() && table.ready().await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_history_and_a_table_continue_after_a_crash() {
    let (mut broker, _, client) = start("").await;
    write(&client, "a=1").await;
    let table = client.table::<String, i64>(TOPIC);
    let mut following = client.history(TOPIC, "a").follow().build();
    assert_eq!(next_text(&mut following).await.unwrap(), "a=1");
    wait_for_contents(&table, &[("a", 1)]).await;

    broker.kill().unwrap();
    broker.restart().unwrap();
    broker.wait_until_usable();
    write(&client, "a=2").await;
    assert_eq!(next_text(&mut following).await.unwrap(), "a=2");
    wait_for_contents(&table, &[("a", 2)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_reloads_if_unread_records_are_deleted() {
    let (mut broker, _, client) = start("").await;
    write(&client, "a=1").await;
    // The table's task runs only while this runtime is driven.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let drive = |work: &(dyn Fn(&tokio::runtime::Runtime) + Sync)| {
        std::thread::scope(|scope| scope.spawn(|| work(&runtime)).join().unwrap());
    };
    let table = {
        let _entered = runtime.enter();
        client.table::<String, i64>(TOPIC)
    };
    drive(&|runtime| runtime.block_on(wait_for_contents(&table, &[("a", 1)])));

    // Without its stream, the table cannot receive the tombstone before the trim deletes it.
    broker.kill().unwrap();
    broker.restart().unwrap();
    broker.wait_until_usable();
    write(&client, "a=NULL b=1").await;
    broker.ok(format!("topic trim {TOPIC} --before-offset 2 --yes"));

    drive(&|runtime| runtime.block_on(wait_for_contents(&table, &[("b", 1)])));
    runtime.shutdown_background();
}
