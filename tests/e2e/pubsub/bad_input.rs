//! Invalid and unsupported requests get Pub/Sub's status codes, name the field, and change nothing.

use Code::{InvalidArgument, NotFound};

use super::*;

type Cases<T> = &'static [(&'static str, fn(&mut T))];

const TOPICS: Cases<pb::Topic> = &[
    ("projects/PROJECT/topics/ID", |it| it.name = "orders".into()),
    ("ASCII letters", |it| it.name.push('~')),
    ("249", |it| it.name += &"x".repeat(250)),
    ("start with a letter", |it| it.name = "projects/shop/topics/1st".into()),
    ("project ID", |it| it.name = "projects/shop.eu/topics/orders".into()),
    ("labels", |it| it.labels = map(&[("", "x")])),
    ("message_retention_duration", |it| it.message_retention_duration = seconds(i64::MAX)),
    ("kms_key_name", |it| it.kms_key_name = "key".into()),
    ("schema_settings", |it| it.schema_settings.get_or_insert_default().schema = "s".into()),
    ("message_storage_policy", |it| {
        it.message_storage_policy.get_or_insert_default().allowed_persistence_regions = vec!["x".repeat(9000)]
    }),
    ("message_transforms", |it| it.message_transforms.push(Default::default())),
];

const SUBSCRIPTIONS: Cases<Subscription> = &[
    ("ASCII letters", |it| it.name += "#snapshot"),
    ("ack_deadline_seconds", |it| it.ack_deadline_seconds = 601),
    ("filter", |it| it.filter = "attributes.a ==".into()),
    ("max_delivery_attempts", |it| it.dead_letter_policy = dead_letters(TOPIC, 4)),
    ("dead", |it| it.dead_letter_policy = dead_letters(TOPIC, 5)),
    ("minimum_backoff", |it| it.retry_policy = backoff(9, 8)),
    ("message_retention_duration", |it| it.message_retention_duration = seconds(32 * 86_400)),
    ("expiration_policy.ttl", |it| it.expiration_policy.get_or_insert_default().ttl = seconds(-1)),
    ("bigquery_config", |it| it.bigquery_config.get_or_insert_default().table = "t".into()),
    ("cloud_storage_config", |it| it.cloud_storage_config.get_or_insert_default().bucket = "b".into()),
    ("detached", |it| it.detached = true),
    ("oidc_token", |it| {
        let token = pb::push_config::AuthenticationMethod::OidcToken(Default::default());
        it.push_config.get_or_insert_default().authentication_method = Some(token);
    }),
];

const MESSAGES: Cases<Vec<PubsubMessage>> = &[
    ("at least one message", Vec::clear),
    ("1001", |it| it.resize(1001, message("x"))),
    ("messages[1]", |it| it.push(message(""))),
    ("ordering_key", |it| it.push(keyed(&"k".repeat(1025), "x"))),
    ("reserved", |it| it[0].attributes = map(&[("__redrive.queue", "other")])),
    ("attribute value", |it| it[0].attributes = map(&[("k", &"v".repeat(1025))])),
    ("number of attributes", |it| it[0].attributes.extend((0..101).map(|n| (n.to_string(), String::new())))),
    ("10485760", |it| it[0].data.resize(10 << 20, 0)),
];

const STREAM_REQUESTS: Cases<StreamingPullRequest> = &[
    ("not an ack ID", |it| it.ack_ids.push("x".into())),
    ("modify_deadline_seconds", |it| it.modify_deadline_seconds.push(1)),
    ("stream_ack_deadline_seconds", |it| it.stream_ack_deadline_seconds = -1),
    ("max_outstanding_messages", |it| it.max_outstanding_messages = 1),
];

fn changed<T>(mut valid: T, change: &fn(&mut T)) -> T {
    change(&mut valid);
    valid
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_and_unsupported_fields_are_rejected_by_name() {
    let stage = Stage::new().await;
    let client = Client::to(&stage.broker);
    for (says, change) in TOPICS {
        let topic = changed(pb::Topic { name: TOPIC.into(), ..Default::default() }, change);
        assert_fails(client.publisher().create_topic(topic).await, InvalidArgument, says);
    }
    assert_fails(client.publish(vec![message("x")]).await, NotFound, "shop.orders");
    assert_fails(client.subscribe(subscription()).await, NotFound, "shop.orders");
    client.create_topic(TOPIC).await.unwrap();
    for (says, change) in SUBSCRIPTIONS {
        assert_fails(client.subscribe(changed(subscription(), change)).await, InvalidArgument, says);
    }
    assert_fails(client.pull(1).await, NotFound, "shop.billing");
    assert_fails(client.stream(Default::default()).await, NotFound, "shop.billing");
    client.subscribe(subscription()).await.unwrap();
    for paths in [&[][..], &["filter"], &["topic"], &["enable_message_ordering"], &["labels", "colour"]] {
        let wanted = Subscription { filter: "attributes:a".into(), ..subscription() };
        assert_fails(client.update(wanted, paths).await, InvalidArgument, "update_mask");
    }
    for (says, change) in MESSAGES {
        assert_fails(client.publish(changed(vec![message("x")], change)).await, InvalidArgument, says);
    }
    client.assert_nothing_ready().await;
    for (says, change) in STREAM_REQUESTS {
        let mut stream = client.stream(Default::default()).await.unwrap();
        stream.requests.send(changed(Default::default(), change)).await.unwrap();
        assert_fails(stream.next().await, InvalidArgument, says);
    }
    assert_fails(client.pull(0).await, InvalidArgument, "max_messages");
    let detach = pb::DetachSubscriptionRequest { subscription: SUBSCRIPTION.into() };
    assert_fails(
        client.publisher().detach_subscription(detach).await,
        Code::Unimplemented,
        "DetachSubscription",
    );
    let internal = Client { topic: "projects/default/topics/__groups", ..client };
    assert_fails(internal.publish(vec![message("x")]).await, Code::PermissionDenied, "__groups");
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_and_foreign_ack_ids_acknowledge_nothing() {
    let (_stage, client) = start(subscription()).await;
    let other = Client { subscription: "projects/shop/subscriptions/other", ..client.clone() };
    other.subscribe(Subscription { name: other.subscription.into(), ..subscription() }).await.unwrap();
    client.send(&["a"]).await;
    let (own, foreign) = (client.take(1).await, other.take(1).await);
    for ack_id in [String::new(), "é".repeat(100_000), "A".repeat(55), foreign[0].ack_id.clone()] {
        let result = client.ack(&[ReceivedMessage { ack_id, ..Default::default() }]).await;
        assert_fails(result, InvalidArgument, "not issued");
    }
    assert_fails(client.ack(&[]).await, InvalidArgument, "ack_ids");
    assert_fails(client.set_deadline(&own, 601).await, InvalidArgument, "ack_deadline_seconds");
    client.set_deadline(&own, 0).await.unwrap();
    assert_eq!(texts(&client.take(1).await), ["a"]);
}
