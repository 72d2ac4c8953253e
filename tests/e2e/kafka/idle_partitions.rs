//! A fetch skips partitions without new records, but misses no change of them.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::delete_topics;
use caudal_proto::batch::Codec;
use caudal_proto::v1::{TrimTopicRequest, trim_topic_request};
use caudal_tests::api::Stage;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::sessions::{PATIENCE_MS, request};

use super::LISTEN;
use super::sessions::told;

/// Begins a session in which these partitions are watched. Its next epoch is 2.
async fn idle_session(client: &mut Client, offsets: &[(i32, i64)]) -> i32 {
    let id = client.ask(12, &request((0, 0), offsets, 0)).await.session_id;
    assert!(client.ask(12, &request((id, 1), &[], 0)).await.responses.is_empty());
    id
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_races_with_a_fetch_always_wakes_it() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 8, &[("durability", "memory")]).await;
    let mut offsets: Vec<(i32, i64)> = (0..8).map(|partition| (partition, 0)).collect();
    let (mut with, mut without) =
        (Client::connect(&stage.broker).await, Client::connect(&stage.broker).await);
    let (id, mut moved) = (idle_session(&mut with, &offsets).await, Vec::new());
    for epoch in 2..100 {
        let partition = epoch * epoch / 7 % 8;
        let requests = [request((id, epoch), &moved, PATIENCE_MS), request((0, -1), &offsets, PATIENCE_MS)];
        let write = stage.api.send_values("t", partition, &["x"]);
        let (_, news, all) = tokio::join!(write, with.ask(12, &requests[0]), without.ask(12, &requests[1]));
        for response in [news, all] {
            assert_eq!(Vec::from_iter(told(&response).into_iter().filter(|it| it.1)), [(partition, true)]);
        }
        offsets[partition as usize].1 += 1;
        moved = vec![offsets[partition as usize]];
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_notices_a_seek_a_trim_and_a_recreated_topic() {
    let mut stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 2, &[]).await;
    stage.api.send_values("t", 0, &["x"]).await;
    let mut client = Client::connect(&stage.broker).await;
    let id = idle_session(&mut client, &[(0, 1), (1, 0)]).await;
    assert_eq!(told(&client.ask(12, &request((id, 2), &[(0, 0)], 0)).await), [(0, true)]);

    let before = Some(trim_topic_request::Before::BeforeOffset(1));
    let trim = TrimTopicRequest { name: "t".into(), partition: Some(0), before, validate_only: false };
    stage.api.topics.trim_topic(trim).await.unwrap();
    let news = client.ask(12, &request((id, 3), &[(0, 1)], 0)).await;
    assert_eq!(told(&news), [(0, false)]);
    assert_eq!(news.responses[0].partitions[0].log_start_offset, 1);
    assert!(client.ask(12, &request((id, 4), &[], 0)).await.responses.is_empty());

    let topic = delete_topics::Topic { name: Some("t".into()), ..Default::default() };
    client.ask(6, &delete_topics::Request { topics: vec![topic], ..Default::default() }).await;
    stage.api.create("t", 2, &[]).await;
    client.produce("t", 1, batch(&[b"x"], Codec::None)).await;
    let news = client.ask(12, &request((id, 5), &[], PATIENCE_MS)).await;
    assert!(told(&news).contains(&(1, true)), "{news:?}");
    assert!(news.responses[0].partitions.iter().any(|it| it.error_code == ErrorCode::OFFSET_OUT_OF_RANGE));
}
