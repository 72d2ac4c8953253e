//! The guards of the gRPC port apply to Pub/Sub's services: sizes, gzip, clients that do not read, and counters.

use bytes::Bytes;
use caudal_proto::batch::{Builder, Codec};
use caudal_tests::http::scrape;
use caudal_tests::http2::Said;
use prost::Message;
use tonic::codegen::{Service, http};

use super::*;

async fn publish_raw(client: &Client, is_compressed: bool, message: &[u8]) -> Result<(), Status> {
    let body = [&[u8::from(is_compressed)], &(message.len() as u32).to_be_bytes()[..], message].concat();
    let request = http::Request::post("/google.pubsub.v1.Publisher/Publish")
        .header("content-type", "application/grpc")
        .header("grpc-encoding", "gzip")
        .body(tonic::body::Body::new(http_body_util::Full::new(Bytes::from(body))));
    let mut channel = client.channel.clone();
    std::future::poll_fn(|cx| channel.poll_ready(cx)).await.unwrap();
    Status::from_header_map(channel.call(request.unwrap()).await.unwrap().headers()).map_or(Ok(()), Err)
}

#[tokio::test(flavor = "multi_thread")]
async fn gzip_is_accepted_within_the_limits_of_a_request() {
    let (stage, client) = start(subscription()).await;
    let text: String = (0..50_000).map(|n| n.to_string()).collect();
    let request = pb::PublishRequest { topic: TOPIC.into(), messages: vec![message(&text)] }.encode_to_vec();
    publish_raw(&client, true, &gzip(&request)).await.unwrap();
    publish_raw(&client, false, &request).await.unwrap();
    assert!(texts(&client.take(2).await) == [&text, &text]);
    let empty_messages = [0x12, 0].repeat(1 << 19);
    for (is_compressed, message, says) in [
        (true, gzip(&vec![0; 1 << 20]).repeat(1000), "after decompression"),
        (true, gzip(&request)[..100].to_vec(), "not valid gzip"),
        (true, gzip(&empty_messages), "memory limit"),
        (false, empty_messages, "memory limit"),
        (false, vec![0xff; 3], "decode"),
    ] {
        assert_fails(publish_raw(&client, is_compressed, &message).await, Code::InvalidArgument, says);
    }
    let mut counts = scrape(&stage.broker);
    counts.retain(|name, count| {
        name.contains("requests_total") && name.contains("\"pubsub.Publish\"") && *count > 0.0
    });
    let rejected = counts.iter().find(|(name, _)| name.contains("INVALID_ARGUMENT")).map(|(_, count)| *count);
    assert_eq!((counts.values().sum::<f64>(), rejected), (7.0, Some(5.0)), "{counts:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_response_has_one_mebibyte_or_one_message_and_the_rest_follows_in_order() {
    let (stage, client) = start(subscription()).await;
    // These fit in one lease, but not in one response when their keys are in base64.
    let mut batch = Builder::new();
    (0..1000).for_each(|_| batch.push(0, Some(&[0xff; 760]), None, []).unwrap());
    stage.api.send_batch("shop.orders", 0, batch.finish(Codec::None, None).unwrap()).await.unwrap();
    client.send(&[&"x".repeat((10 << 20) - 100)]).await;
    let mut ids = Vec::new();
    while ids.last() != Some(&1001) {
        let received = client.pull(1000).await.unwrap();
        let bytes: usize = received.iter().map(Message::encoded_len).sum();
        assert!(received.len() == 1 || (1..=1 << 20).contains(&bytes), "{bytes}");
        ids.extend(received.iter().map(|it| inner(it).message_id.parse::<u32>().unwrap()));
    }
    assert_eq!(ids, Vec::from_iter(1..=1001));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_is_not_read_stops_leasing_and_is_closed() {
    let stage = Stage::with(&["stall_timeout_ms=2000"]).await;
    let client = Client::to(&stage.broker);
    client.create_topic(TOPIC).await.unwrap();
    client.subscribe(subscription()).await.unwrap();
    client.publish(vec![message(&"x".repeat(500_000)); 20]).await.unwrap();
    let first =
        StreamingPullRequest { subscription: SUBSCRIPTION.into(), ..Default::default() }.encode_to_vec();
    let mut frames = Said::hello();
    frames.begin("/google.pubsub.v1.Subscriber/StreamingPull", first.len(), &first);
    let _unread = frames.to(stage.broker.address());
    wait::until("the connection is closed", || {
        let stalls = scrape(&stage).into_iter().filter(|(name, _)| name.contains("stalled"));
        wait::that(stalls.map(|(_, count)| count).sum::<f64>(), |count| *count > 0.0)
    });
    assert_eq!(client.take(15).await.len(), 15);
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_that_exceed_the_budget_of_their_client_together_all_arrive() {
    let (_stage, client) = start(subscription()).await;
    let mut reading = tokio::task::JoinSet::new();
    for number in 0..20 {
        let client = Client { subscription: format!("{SUBSCRIPTION}{number}").leak(), ..client.clone() };
        client.subscribe(Subscription { name: client.subscription.into(), ..subscription() }).await.unwrap();
        let mut stream = client.stream(Default::default()).await.unwrap();
        reading.spawn(async move { inner(&stream.take(1).await[0]).data.len() });
    }
    client.send(&[&"x".repeat(9 << 20)]).await;
    assert_eq!(reading.join_all().await, [9 << 20; 20]);
}
