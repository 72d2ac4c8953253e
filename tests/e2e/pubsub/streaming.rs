//! StreamingPull: flow control, requests on the stream, and how a stream ends.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn flow_control_applies_to_each_stream_and_closing_one_releases_nothing() {
    let (_stage, client) = start(subscription()).await;
    client.send(&["a", "b", "c", "d", "e"]).await;
    let limited = StreamingPullRequest { max_outstanding_messages: 2, ..Default::default() };
    let mut stream = client.stream(limited.clone()).await.unwrap();
    let held = stream.take(2).await;
    assert_eq!(texts(&held), ["a", "b"]);
    let mut other = client.stream(limited).await.unwrap();
    assert_eq!(texts(&other.take(2).await), ["c", "d"]);
    client.ack(&held[..1]).await.unwrap();
    assert_eq!(texts(&stream.take(1).await), ["e"]);
    drop(stream.requests);
    assert_eq!(wait::done("the end of the stream", stream.responses.message()).await.unwrap(), None);
    client.assert_nothing_ready().await;

    client.send(&["f"]).await;
    let mut small =
        client.stream(StreamingPullRequest { max_outstanding_bytes: 1, ..Default::default() }).await.unwrap();
    assert_eq!(texts(&small.take(1).await), ["f"]);
    client.assert_nothing_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_responds_to_keepalives_and_confirms_acknowledgements() {
    let (_stage, client) = start(Subscription { enable_exactly_once_delivery: true, ..subscription() }).await;
    let first =
        StreamingPullRequest { protocol_version: 1, max_outstanding_messages: -1, ..Default::default() };
    let mut stream = client.stream(first).await.unwrap();
    stream.requests.send(Default::default()).await.unwrap();
    assert!(stream.next().await.unwrap().subscription_properties.unwrap().exactly_once_delivery_enabled);

    client.send(&["a", "b"]).await;
    let ids = ack_ids(&stream.take(2).await);
    let nack = StreamingPullRequest {
        modify_deadline_ack_ids: ids[1..].into(),
        modify_deadline_seconds: vec![0],
        ..Default::default()
    };
    stream.requests.send(nack).await.unwrap();
    let mut both = [stream.next().await.unwrap(), stream.next().await.unwrap()];
    both.sort_by_key(|response| response.received_messages.len());
    assert_eq!(both[0].modify_ack_deadline_confirmation.as_ref().unwrap().ack_ids, ids[1..]);
    assert_eq!(texts(&both[1].received_messages), ["b"]);
    stream.requests.send(StreamingPullRequest { ack_ids: ids.clone(), ..Default::default() }).await.unwrap();
    let confirmation = stream.next().await.unwrap().acknowledge_confirmation.unwrap();
    assert_eq!((&confirmation.ack_ids[..], &confirmation.invalid_ack_ids[..]), ids.split_at(1));

    client.unsubscribe().await.unwrap();
    assert_fails(stream.next().await, Code::NotFound, "shop.billing");
}

#[tokio::test(flavor = "multi_thread")]
async fn python_without_tls_gets_no_more_messages_in_a_response_than_an_error_can_list() {
    let (stage, client) = start(Subscription { enable_exactly_once_delivery: true, ..subscription() }).await;
    let sent: Vec<String> = (0..120).map(|number| number.to_string()).collect();
    client.publish(sent.iter().map(|text| keyed("key", text)).collect()).await.unwrap();
    let endpoint = Channel::from_shared(stage.broker.uri()).unwrap().user_agent("grpc-python/1.0").unwrap();
    let mut stream = Client::over(endpoint.connect_lazy()).stream(Default::default()).await.unwrap();
    let mut received = Vec::new();
    while received.len() < sent.len() {
        let messages = stream.next().await.unwrap().received_messages;
        assert!(messages.len() <= 50, "{}", messages.len());
        received.extend(messages);
    }
    assert_eq!(texts(&received), sent);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_has_its_own_deadline_and_a_shutdown_is_unavailable() {
    let (stage, client) = start(subscription()).await;
    client.send(&["a"]).await;
    let first = StreamingPullRequest { stream_ack_deadline_seconds: 1, ..Default::default() };
    let mut stream = client.stream(first).await.unwrap();
    assert_eq!(texts(&stream.take(2).await), ["a", "a"]);
    stage.broker.terminate().unwrap();
    let status =
        wait::until_async("the stream ends", async || wait::that(stream.next().await, Result::is_err)).await;
    assert_fails(status, Code::Unavailable, "");
}
