//! What a subscription delivers, and when it delivers it again.

use pb::seek_request::Target;
use tonic_types::StatusExt;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_new_subscription_starts_at_the_end_and_applies_its_filter_and_backoff() {
    let (_stage, client) = start(subscription()).await;
    client.send(&["old"]).await;
    client.unsubscribe().await.unwrap();
    let filter = "NOT attributes:skip".into();
    client
        .subscribe(Subscription { filter, retry_policy: backoff(600, 600), ..subscription() })
        .await
        .unwrap();
    let skipped = PubsubMessage { attributes: map(&[("skip", "")]), ..message("skipped") };
    client.publish(vec![skipped, message("new")]).await.unwrap();
    let received = client.take(1).await;
    assert_eq!(texts(&received), ["new"]);
    client.set_deadline(&received, 0).await.unwrap();
    client.assert_nothing_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn exactly_once_delivery_reports_each_failed_ack_id_and_applies_the_others() {
    let (_stage, client) = start(Subscription { enable_exactly_once_delivery: true, ..subscription() }).await;
    client.send(&["a", "b", "c"]).await;
    let first = client.take(3).await;
    client.set_deadline(&first[1..2], 0).await.unwrap();
    let expected = map(&[(&first[1].ack_id, "PERMANENT_FAILURE_INVALID_ACK_ID")]);
    for result in [client.set_deadline(&first, 600).await, client.ack(&first).await, client.ack(&first).await]
    {
        let status = result.unwrap_err();
        assert_eq!(status.code(), Code::InvalidArgument);
        assert_eq!(status.get_details_error_info().unwrap().metadata, expected);
    }
    assert_fails(client.set_deadline(&first[1..2], 600).await, Code::InvalidArgument, "expired");
    drop(client.set_deadline(&first, 0).await);
    assert_eq!(texts(&client.take(1).await), ["b"]);
    client.assert_nothing_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_nack_redelivers_the_later_messages_of_its_ordering_key() {
    let strict =
        Subscription { enable_message_ordering: true, enable_exactly_once_delivery: true, ..subscription() };
    let (_stage, client) = start(strict).await;
    client.publish(vec![keyed("k", "1"), keyed("k", "2")]).await.unwrap();
    let first = client.take(2).await;
    let reasons = client.ack(&first[1..]).await.unwrap_err().get_details_error_info().unwrap().metadata;
    assert!(reasons[&first[1].ack_id].starts_with("TRANSIENT_"));
    client.publish(vec![keyed("k", "3")]).await.unwrap();
    client.assert_nothing_ready().await;
    client.set_deadline(&first[..1], 0).await.unwrap();
    for expected in ["1", "2", "3"] {
        let received = client.take(1).await;
        assert_eq!((texts(&received), &*inner(&received[0]).ordering_key), (vec![expected], "k"));
        client.ack(&received).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_names_its_source_and_removing_the_policy_removes_the_limit() {
    let (_stage, client) = start(subscription()).await;
    let dead = Client {
        topic: "projects/shop/topics/dead",
        subscription: "projects/shop/subscriptions/dead",
        ..client.clone()
    };
    client.create_topic(dead.topic).await.unwrap();
    dead.subscribe(Subscription {
        name: dead.subscription.into(),
        topic: dead.topic.into(),
        ..subscription()
    })
    .await
    .unwrap();
    let change = Subscription { dead_letter_policy: dead_letters(dead.topic, 0), ..subscription() };
    client.update(change, &["dead_letter_policy"]).await.unwrap();
    client
        .publish(vec![PubsubMessage { attributes: map(&[("kind", "x")]), ..message("poison") }])
        .await
        .unwrap();
    let mut published = None;
    for attempt in 1..=5 {
        let received = client.take(1).await;
        assert_eq!(received[0].delivery_attempt, attempt);
        published = inner(&received[0]).publish_time;
        client.set_deadline(&received, 0).await.unwrap();
    }
    let mut letter = dead.take(1).await.remove(0).message.unwrap();
    let time = letter.attributes.remove("CloudPubSubDeadLetterSourceTopicPublishTime").unwrap();
    assert_eq!(time.parse().ok(), published);
    let expected = map(&[
        ("kind", "x"),
        ("CloudPubSubDeadLetterSourceDeliveryCount", "5"),
        ("CloudPubSubDeadLetterSourceSubscription", "billing"),
        ("CloudPubSubDeadLetterSourceSubscriptionProject", "shop"),
    ]);
    assert_eq!((&letter.data[..], letter.attributes), (&b"poison"[..], expected));

    client.update(subscription(), &["dead_letter_policy"]).await.unwrap();
    client.send(&["kept"]).await;
    for _ in 0..7 {
        let received = client.take(1).await;
        assert_eq!(texts(&received), ["kept"]);
        client.set_deadline(&received, 0).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn seek_restores_a_snapshot_or_a_time() {
    let (_stage, client) = start(subscription()).await;
    client.send(&["a", "b", "c"]).await;
    let first = client.take(3).await;
    client.ack(&first[1..2]).await.unwrap();
    assert_eq!(client.snapshot().await.unwrap().topic, TOPIC);
    client.ack(&first).await.unwrap();
    let time = inner(&first[0]).publish_time.unwrap();
    client.seek(Target::Time(time)).await.unwrap();
    assert_eq!(texts(&client.take(3).await), ["a", "b", "c"]);
    client.seek(Target::Time(prost_types::Timestamp { nanos: time.nanos + 1, ..time })).await.unwrap();
    client.assert_nothing_ready().await;

    client.seek(Target::Snapshot(SNAPSHOT.into())).await.unwrap();
    // An acknowledgement from before the seek must not undo it.
    client.ack(&first).await.unwrap();
    assert_eq!(texts(&client.take(3).await), ["a", "c", "marker"]);

    let topic = "projects/shop/topics/other";
    client.create_topic(topic).await.unwrap();
    client.unsubscribe().await.unwrap();
    client.subscribe(Subscription { topic: topic.into(), ..subscription() }).await.unwrap();
    assert_fails(
        client.seek(Target::Snapshot(SNAPSHOT.into())).await,
        Code::FailedPrecondition,
        "different topics",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_python_without_tls_gets_a_shortened_list_of_failed_ack_ids() {
    let (stage, client) = start(Subscription { enable_exactly_once_delivery: true, ..subscription() }).await;
    client.send(&["x"; 80]).await;
    let stale = client.take(80).await;
    client.set_deadline(&stale, 0).await.unwrap();
    for (agent, listed) in [("grpc-python/1.0", 50), ("grpc-java-netty/1.0", 80)] {
        let endpoint = Channel::from_shared(stage.broker.uri()).unwrap().user_agent(agent).unwrap();
        let status = Client::over(endpoint.connect_lazy()).ack(&stale).await.unwrap_err();
        assert_eq!(status.get_details_error_info().unwrap().metadata.len(), listed);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_keeps_the_acknowledgements_after_a_blocked_ordering_key() {
    let (_stage, client) = start(Subscription { enable_message_ordering: true, ..subscription() }).await;
    let waiting: Vec<String> = (0..250).map(|number| number.to_string()).collect();
    client.publish(waiting.iter().map(|text| keyed("blocked", text)).collect()).await.unwrap();
    client.take(1).await;
    client.send(&["later"; 1000]).await;
    client.ack(&client.take(1000).await).await.unwrap();
    client.snapshot().await.unwrap();
    client.seek(Target::Snapshot(SNAPSHOT.into())).await.unwrap();
    let mut received = Vec::new();
    let pulling = async {
        while received.len() < waiting.len() {
            let messages = client.pull(1000).await.unwrap();
            if !messages.is_empty() {
                client.ack(&messages).await.unwrap();
            }
            received.extend(messages);
        }
    };
    wait::done("the waiting messages", pulling).await;
    assert_eq!(texts(&received), waiting);
    client.assert_nothing_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seek_replays_messages_older_than_the_subscription_only_with_topic_retention() {
    let (stage, older) = start(subscription()).await;
    older.send(&["before"]).await;
    older.snapshot().await.unwrap();
    let client = Client { subscription: "projects/shop/subscriptions/newer", ..older };
    client.subscribe(Subscription { name: client.subscription.into(), ..subscription() }).await.unwrap();
    // Another producer's record belongs to the subscription, whatever its timestamp.
    let mut batch = caudal_proto::batch::Builder::new();
    batch.push(1, None, Some(b"after"), []).unwrap();
    let batch = batch.finish(caudal_proto::batch::Codec::None, None).unwrap();
    stage.api.send_batch("shop.orders", 0, batch).await.unwrap();
    let replays = async |expected: &[&str]| {
        client.seek(Target::Time(Default::default())).await.unwrap();
        let received = client.take(expected.len()).await;
        assert_eq!(texts(&received), expected);
        client.ack(&received).await.unwrap();
    };
    replays(&["after"]).await;
    client.seek(Target::Snapshot(SNAPSHOT.into())).await.unwrap();
    replays(&["before", "after"]).await;
    replays(&["after"]).await;
    let topic = Some(pb::Topic {
        name: TOPIC.into(),
        message_retention_duration: seconds(86_400),
        ..Default::default()
    });
    let request = pb::UpdateTopicRequest { topic, update_mask: mask(&["message_retention_duration"]) };
    client.publisher().update_topic(request).await.unwrap();
    replays(&["before", "after"]).await;
}
