//! A consumer that is far behind moves to a replay thread and back, and notices neither.

use caudal_harness::Fixture;
use caudal_proto::batch::Header;
use caudal_tests::disk::flip;

use super::*;

const BATCHES: i64 = 60;

/// A broker whose topic `t` has 6 MB that are not recent, and a client.
async fn with_backlog() -> (Stage, Client) {
    let mut stage = Stage::of(Fixture::new().listener("kafka").topic("t")).await;
    let mut client = Client::connect(&stage).await;
    for number in 0..BATCHES {
        let value = format!("value-{number}-{}", "x".repeat(100_000));
        client.produce("t", 0, batch(&[value.as_bytes()], Codec::None)).await;
    }
    assert!(stage.broker.stop().unwrap().success());
    stage.restart().await;
    stage.wait_until_usable();
    let client = Client::connect(&stage).await;
    (stage, client)
}

fn offsets(result: &fetch::PartitionResult) -> Vec<i64> {
    let bytes = result.records.0.concat().into();
    let batches = caudal_proto::batch::batches(&bytes).map(Result::unwrap);
    batches
        .map(|batch| caudal_proto::batch::check(&batch).unwrap())
        .map(|it: Header| it.base_offset)
        .collect()
}

/// The bytes that the replay threads have sent.
fn replayed_bytes(stage: &Stage) -> usize {
    let threads = std::fs::read_dir(format!("/proc/{}/task", stage.pid())).unwrap().flatten();
    let read = |thread: &std::fs::DirEntry, name| std::fs::read_to_string(thread.path().join(name));
    let sent = |io: String| io.lines().find_map(|line| line.strip_prefix("wchar: ")?.parse::<usize>().ok());
    let replaying =
        threads.filter(|thread| read(thread, "comm").is_ok_and(|name| name.starts_with("replay")));
    replaying.filter_map(|thread| sent(read(&thread, "io").ok()?)).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_thread_sends_the_backlog_and_the_shard_sends_live_records() {
    let (stage, mut client) = with_backlog().await;
    let mut read = Vec::new();
    while read.len() < BATCHES as usize {
        read.extend(offsets(&client.fetch("t", 0, read.len() as i64, 0).await));
    }
    assert_eq!(read, Vec::from_iter(0..BATCHES));
    let mut writer = Client::connect(&stage).await;
    for offset in BATCHES..BATCHES + 20 {
        let waiting = client.send(12, &fetch_request("t", 0, offset, 60_000)).await;
        writer.produce("t", 0, batch(&[&[7; 100_000]], Codec::None)).await;
        let response = client.answer::<fetch::Request>(12, waiting).await;
        assert_eq!(offsets(&response.responses[0].partitions[0]), [offset]);
    }
    // All responses of the backlog but the first.
    let replayed = replayed_bytes(&stage);
    assert!((5_000_000..5_100_000).contains(&replayed), "{replayed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelined_requests_keep_their_order_while_a_replay_moves() {
    let (stage, mut client) = with_backlog().await;
    for offset in (0..BATCHES - 20).step_by(10) {
        client.fetch("t", 0, offset, 0).await;
        let first = client.send(12, &fetch_request("t", 0, offset + 10, 0)).await;
        let other = client.send(9, &metadata::Request::default()).await;
        let second = client.send(12, &fetch_request("t", 0, offset + 1, 0)).await;
        let response = client.answer::<fetch::Request>(12, first).await;
        assert_eq!(offsets(&response.responses[0].partitions[0])[0], offset + 10);
        assert_eq!(client.answer::<metadata::Request>(9, other).await.topics.len(), 1);
        let response = client.answer::<fetch::Request>(12, second).await;
        assert_eq!(offsets(&response.responses[0].partitions[0])[0], offset + 1);
    }
    assert!(replayed_bytes(&stage) > 0);
    assert_eq!(client.produce("t", 0, batch(&[b"x"], Codec::None)).await.base_offset, BATCHES);
}

#[tokio::test(flavor = "multi_thread")]
async fn another_request_during_a_replay_may_take_several_reads() {
    let (_stage, mut client) = with_backlog().await;
    let names = Vec::from_iter((0..100).map(|number| format!("{number:0>200}")));
    for offset in [0, 10, 20] {
        client.fetch("t", 0, offset, 0).await;
        assert_eq!(
            client.topics(&Vec::from_iter(names.iter().map(String::as_str)), false).await.topics.len(),
            100
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_verifies_every_batch() {
    let (stage, mut client) = with_backlog().await;
    flip(stage.data(), "value-35-");
    for (from, to) in [(0, 10), (10, 20), (20, 30), (30, 35)] {
        assert_eq!(offsets(&client.fetch("t", 0, from, 0).await), Vec::from_iter(from..to));
    }
    assert!(replayed_bytes(&stage) > 0);
    let damaged = client.fetch("t", 0, 35, 0).await;
    assert!(damaged.error_code != ErrorCode::NONE && offsets(&damaged).is_empty(), "{damaged:?}");
    assert_eq!(offsets(&client.fetch("t", 0, 36, 0).await)[0], 36);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_ends_the_long_poll_of_a_replay_with_a_response() {
    let (mut stage, mut client) = with_backlog().await;
    for offset in [0, 10] {
        client.fetch("t", 0, offset, 0).await;
    }
    let waiting = client.send(12, &fetch_request("t", 0, BATCHES, 600_000)).await;
    // The replay thread has sent the last response, and has taken a slot for this request.
    wait::until("the fetch waits", || {
        wait::equal(scrape(&stage).get("caudal_open_requests").copied(), Some(1.0))
    });
    assert!(stage.broker.stop().unwrap().success());
    assert_eq!(client.answer::<fetch::Request>(12, waiting).await.error_code, ErrorCode::NONE);
}
