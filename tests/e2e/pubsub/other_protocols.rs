//! Pub/Sub, Kafka and gRPC clients share the same records.

use caudal_proto::batch::{Builder, Codec, records};
use caudal_proto::partitioner::Partitioner;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn messages_and_kafka_records_map_to_each_other() {
    let (stage, client) = start(subscription()).await;
    client.publish(vec![PubsubMessage { attributes: map(&[("h", "1")]), ..keyed("k", "v") }]).await.unwrap();
    let mut kafka = caudal_tests::kafka::client::Client::connect(&stage.broker).await;
    let stored = bytes::Bytes::from(kafka.fetch("shop.orders", 0, 0, 0).await.records.0.concat());
    let record = records(&stored, 1 << 20).unwrap().next().unwrap().unwrap();
    assert_eq!(record.headers.iter().collect::<Vec<_>>(), [("h".into(), Some("1".into()))]);
    assert_eq!((record.key, record.value), (Some("k".into()), Some("v".into())));

    let mut batch = Builder::new();
    let headers =
        [("twice", Some(&b"1"[..])), ("twice", Some(b"2")), ("null", None), ("binary", Some(b"\xfe"))];
    batch.push(1_700_000_000_123, Some(b"\xff"), None, headers).unwrap();
    kafka.produce("shop.orders", 0, batch.finish(Codec::Lz4, None).unwrap()).await;
    let expected = PubsubMessage {
        attributes: map(&[("twice", "2"), ("null", ""), ("binary", "/g==")]),
        message_id: "2".into(),
        publish_time: Some(prost_types::Timestamp { seconds: 1_700_000_000, nanos: 123_000_000 }),
        ..keyed("/w==", "")
    };
    assert_eq!(inner(&client.take(2).await[1]), &expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_is_split_to_fit_an_existing_topic_in_the_order_of_each_key() {
    let stage = Stage::new().await;
    stage.api.create("t", 3, &[("max.message.bytes", "2000")]).await;
    let client = Client { topic: "projects/default/topics/t", ..Client::to(&stage.broker) };
    let oversized = vec![message("never stored"), message(&"x".repeat(2000))];
    assert_fails(client.publish(oversized).await, Code::InvalidArgument, "max.message.bytes is 2000");
    let messages: Vec<_> = (0..60).map(|n| keyed(&format!("key{}", n % 7), &format!("{n:500}"))).collect();
    let ids = client.publish(messages.clone()).await.unwrap();
    for partition in 0..3 {
        let sent = ids
            .iter()
            .zip(&messages)
            .filter(|(_, it)| Partitioner::Murmur2.partition(it.ordering_key.as_bytes(), 3) == partition);
        let offset = |id: &str| id.parse::<i64>().unwrap() - i64::from(partition) * 10_i64.pow(14) - 1;
        let sent: Vec<_> =
            sent.map(|(id, it)| (offset(id), String::from_utf8(it.data.clone()).unwrap())).collect();
        assert_eq!(stage.api.read_all("t", partition).await, sent);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_with_delays_delivers_due_messages_with_their_published_ids() {
    let broker = Fixture::new().broker();
    broker.ok("queue create shop.billing --topic shop.orders --delays");
    let client = Client::to(&broker);
    let timed = |text, time| PubsubMessage { attributes: map(&[("deliver-at", time)]), ..message(text) };
    let messages =
        vec![message("now"), timed("later", "2099-01-01T00:00:00Z"), timed("due", "2020-01-01T00:00:00Z")];
    let ids = client.publish(messages).await.unwrap();

    let mut received = client.take(2).await;
    received.sort_by_key(|message| inner(message).message_id.clone());
    assert_eq!(texts(&received), ["now", "due"]);
    assert_eq!([&inner(&received[0]).message_id, &inner(&received[1]).message_id], [&ids[0], &ids[2]]);
    client.ack(&received).await.unwrap();
    client.assert_nothing_ready().await;

    client.unsubscribe().await.unwrap();
    assert_eq!(broker.json("queue list")["queues"].to_string(), "[]");
}
