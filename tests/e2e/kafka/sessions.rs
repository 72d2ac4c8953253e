//! Fetch sessions: a client says what it reads from elsewhere, and hears what is new.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{delete_topics, fetch};
use caudal_proto::batch::Codec;
use caudal_tests::api::Stage;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::sessions::{PATIENCE_MS, request};

use super::{LISTEN, with_topic};

/// The partitions that an answer tells of, and whether it has records of them.
pub(super) fn told(response: &fetch::Response) -> Vec<(i32, bool)> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|told| (told.partition_index, !told.records.0.concat().is_empty())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_tells_what_is_new_and_nothing_else() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 3, &[]).await;
    let (mut client, mut writer) =
        (Client::connect(&stage.broker).await, Client::connect(&stage.broker).await);
    let record = batch(&[b"x"], Codec::None);
    let first = client.ask(12, &request((0, 0), &[(0, 0), (1, 0), (2, 0)], 0)).await;
    assert_eq!(told(&first), [(0, false), (1, false), (2, false)], "all, at first");
    let id = first.session_id;
    assert!(id > 0);
    assert!(told(&client.ask(12, &request((id, 1), &[], 0)).await).is_empty());

    writer.produce("t", 1, record.clone()).await;
    let news = client.ask(12, &request((id, 2), &[], PATIENCE_MS)).await;
    assert_eq!((news.session_id, told(&news)), (id, vec![(1, true)]));
    let waiting = client.send(12, &request((id, 3), &[(1, 1)], PATIENCE_MS)).await;
    writer.produce("t", 2, record.clone()).await;
    assert_eq!(told(&client.answer::<fetch::Request>(12, waiting).await), [(2, true)]);

    let forgotten = fetch::ForgottenTopic { topic: "t".into(), partitions: vec![2], ..Default::default() };
    let without = fetch::Request { forgotten_topics_data: vec![forgotten], ..request((id, 4), &[], 0) };
    assert!(told(&client.ask(12, &without).await).is_empty());
    writer.produce("t", 2, record.clone()).await;
    writer.produce("t", 0, record).await;
    assert_eq!(told(&client.ask(12, &request((id, 5), &[], PATIENCE_MS)).await), [(0, true)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_take_turns_where_an_answer_has_no_room_for_all() {
    let (_stage, mut client) = with_topic(3, &[]).await;
    for partition in 0..3 {
        client.produce("t", partition, batch(&[b"x"], Codec::None)).await;
    }
    let small = |session, read: &[(i32, i64)]| fetch::Request { max_bytes: 1, ..request(session, read, 0) };
    let first = client.ask(12, &small((0, 0), &[(0, 0), (1, 0), (2, 0)])).await;
    let mut read = Vec::new();
    for epoch in 1..=3 {
        let news = client.ask(12, &small((first.session_id, epoch), &[])).await;
        read.extend(told(&news).into_iter().filter(|(_, has_records)| *has_records));
    }
    read.sort_unstable();
    assert_eq!(read, [(0, true), (1, true), (2, true)], "the client has moved none of them");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_that_is_not_known_is_begun_anew() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 1, &[]).await;
    let (mut client, mut other) =
        (Client::connect(&stage.broker).await, Client::connect(&stage.broker).await);
    let begin = request((0, 0), &[(0, 0)], 0);
    let id = client.ask(12, &begin).await.session_id;
    let elsewhere = other.ask(12, &request((id, 1), &[], 0)).await;
    assert_eq!(elsewhere.error_code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
    let late = client.ask(12, &request((id, 2), &[], 0)).await;
    assert_eq!(late.error_code, ErrorCode::INVALID_FETCH_SESSION_EPOCH);

    let again = client.ask(12, &request((id, 0), &[(0, 0)], 0)).await;
    assert_eq!((again.error_code, told(&again)), (ErrorCode::NONE, vec![(0, false)]));
    assert_ne!(again.session_id, id);
    let by_id = client.ask(13, &request((again.session_id, 1), &[], 0)).await;
    assert_eq!(by_id.error_code, ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
    let id = client.ask(12, &begin).await.session_id;
    assert_eq!(client.ask(12, &request((id, -1), &[], PATIENCE_MS)).await.session_id, 0, "it has ended");
    let ended = client.ask(12, &request((id, 1), &[], 0)).await;
    assert_eq!(ended.error_code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_tells_that_its_topic_is_deleted() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 1, &[]).await;
    let (mut client, mut other) =
        (Client::connect(&stage.broker).await, Client::connect(&stage.broker).await);
    let id = client.ask(12, &request((0, 0), &[(0, 0)], 0)).await.session_id;
    client.ask(12, &request((id, 1), &[], 0)).await;
    let waiting = client.send(12, &request((id, 2), &[], PATIENCE_MS)).await;
    let topic = delete_topics::Topic { name: Some("t".into()), ..Default::default() };
    other.ask(6, &delete_topics::Request { topics: vec![topic], ..Default::default() }).await;
    let news = client.answer::<fetch::Request>(12, waiting).await;
    assert_ne!(news.responses[0].partitions[0].error_code, ErrorCode::NONE);
}
