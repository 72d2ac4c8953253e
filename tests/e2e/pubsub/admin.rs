//! Topics, subscriptions and snapshots as resources.

use super::*;

const DAY: i64 = 86_400;
const DEAD: &str = "projects/other/topics/dead.letters";

#[tokio::test(flavor = "multi_thread")]
async fn topics_keep_their_labels_and_their_retention_is_never_shortened() {
    let stage = Stage::new().await;
    let client = Client::to(&stage.broker);
    let (labels, message_retention_duration) = (map(&[("team", "a")]), seconds(600));
    let topic = pb::Topic { name: TOPIC.into(), labels, message_retention_duration, ..Default::default() };
    assert_eq!(client.publisher().create_topic(topic.clone()).await.unwrap().into_inner(), topic);
    assert_eq!(client.get_topic().await.unwrap(), topic);
    assert_fails(client.create_topic(TOPIC).await, Code::AlreadyExists, "shop.orders");
    assert_eq!(client.subscribe(subscription()).await.unwrap().message_retention_duration, seconds(7 * DAY));
    for retention in [20 * DAY, DAY] {
        let expected = pb::Topic { message_retention_duration: seconds(retention), ..topic.clone() };
        let topic = Some(pb::Topic { labels: map(&[]), ..expected.clone() });
        let request = pb::UpdateTopicRequest { topic, update_mask: mask(&["message_retention_duration"]) };
        assert_eq!(client.publisher().update_topic(request).await.unwrap().into_inner(), expected);
        assert_eq!(client.get_subscription().await.unwrap().message_retention_duration, seconds(20 * DAY));
    }
    let topic = Some(pb::Topic { labels: map(&[("tier", "")]), ..topic });
    client
        .publisher()
        .update_topic(pb::UpdateTopicRequest { topic, update_mask: mask(&["labels"]) })
        .await
        .unwrap();
    assert_eq!(client.get_topic().await.unwrap().labels, map(&[("tier", "")]));

    client.delete_topic().await.unwrap();
    assert_fails(client.get_topic().await, Code::NotFound, "shop.orders");
    assert_fails(client.delete_topic().await, Code::NotFound, "shop.orders");
    client.create_topic(TOPIC).await.unwrap();
    assert_eq!(client.get_subscription().await.unwrap().topic, "_deleted-topic_");
    assert_fails(client.snapshot().await, Code::FailedPrecondition, "deleted");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_keeps_its_fields_and_an_update_changes_only_those_it_names() {
    let stage = Stage::new().await;
    let client = Client::to(&stage.broker);
    client.create_topic(TOPIC).await.unwrap();
    client.create_topic(DEAD).await.unwrap();
    let mut expected = Subscription {
        push_config: Some(Default::default()),
        retain_acked_messages: true,
        message_retention_duration: seconds(DAY),
        labels: map(&[("team", "a")]),
        enable_message_ordering: true,
        expiration_policy: Some(Default::default()),
        filter: "attributes:kind".into(),
        dead_letter_policy: dead_letters(DEAD, 7),
        retry_policy: backoff(2, 30),
        enable_exactly_once_delivery: true,
        state: pb::subscription::State::Active.into(),
        ..subscription()
    };
    assert_eq!(client.subscribe(expected.clone()).await.unwrap(), expected);
    assert_fails(client.subscribe(subscription()).await, Code::AlreadyExists, "shop.billing");

    let change = Subscription { dead_letter_policy: dead_letters("", 9), ..subscription() };
    let paths = ["dead_letter_policy.max_delivery_attempts", "enable_exactly_once_delivery"];
    (expected.dead_letter_policy, expected.enable_exactly_once_delivery) = (dead_letters(DEAD, 9), false);
    assert_eq!(client.update(change, &paths).await.unwrap(), expected);
    expected.retry_policy = backoff(0, 0);
    assert_eq!(client.update(expected.clone(), &["retry_policy"]).await.unwrap(), expected);
    client.update(subscription(), &["dead_letter_policy", "retry_policy", "labels"]).await.unwrap();
    (expected.dead_letter_policy, expected.retry_policy, expected.labels) = (None, None, map(&[]));
    let request = pb::ModifyPushConfigRequest { subscription: SUBSCRIPTION.into(), push_config: None };
    client.subscriber().modify_push_config(request).await.unwrap();
    assert_eq!(client.get_subscription().await.unwrap(), expected);

    client.unsubscribe().await.unwrap();
    assert_fails(client.get_subscription().await, Code::NotFound, "shop.billing");
    let unnamed = client.subscribe(Subscription { topic: TOPIC.into(), ..Default::default() }).await.unwrap();
    assert!(unnamed.name.starts_with("projects/shop/subscriptions/") && unnamed.ack_deadline_seconds == 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_have_pages_and_separate_projects_and_kinds() {
    let (_stage, client) = start(subscription()).await;
    let (first, foreign) = ("projects/shop/topics/a.b", "projects/other/subscriptions/copy");
    client.create_topic(first).await.unwrap();
    client.create_topic("projects/shopping/topics/carts").await.unwrap();
    client.subscribe(Subscription { name: foreign.into(), ..subscription() }).await.unwrap();
    let mut snapshot = client.snapshot().await.unwrap();
    let (mut publisher, mut subscriber) = (client.publisher(), client.subscriber());

    let mut page_token = String::new();
    for expected in [first, TOPIC] {
        let request = pb::ListTopicsRequest { project: PROJECT.into(), page_size: 1, page_token };
        let page = publisher.list_topics(request).await.unwrap().into_inner();
        assert_eq!(page.topics.iter().map(|topic| &topic.name).collect::<Vec<_>>(), [expected]);
        page_token = page.next_page_token;
    }
    assert_eq!(page_token, "");
    let request = pb::ListSubscriptionsRequest { project: PROJECT.into(), ..Default::default() };
    let listed = subscriber.list_subscriptions(request).await.unwrap().into_inner().subscriptions;
    assert_eq!(listed, [client.get_subscription().await.unwrap()]);
    for (topic, expected) in [(TOPIC, &[foreign, SUBSCRIPTION][..]), (first, &[])] {
        let request = pb::ListTopicSubscriptionsRequest { topic: topic.into(), ..Default::default() };
        assert_eq!(
            publisher.list_topic_subscriptions(request).await.unwrap().get_ref().subscriptions,
            expected
        );
    }
    let request = pb::ListTopicSnapshotsRequest { topic: TOPIC.into(), ..Default::default() };
    assert_eq!(publisher.list_topic_snapshots(request).await.unwrap().get_ref().snapshots, [SNAPSHOT]);

    snapshot.labels = map(&[("release", "7")]);
    let request =
        pb::UpdateSnapshotRequest { snapshot: Some(snapshot.clone()), update_mask: mask(&["labels"]) };
    subscriber.update_snapshot(request).await.unwrap();
    let get = pb::GetSnapshotRequest { snapshot: SNAPSHOT.into() };
    assert_eq!(subscriber.get_snapshot(get.clone()).await.unwrap().into_inner(), snapshot);
    let request = pb::ListSnapshotsRequest { project: PROJECT.into(), ..Default::default() };
    assert_eq!(subscriber.list_snapshots(request).await.unwrap().get_ref().snapshots, [snapshot]);
    subscriber.delete_snapshot(pb::DeleteSnapshotRequest { snapshot: SNAPSHOT.into() }).await.unwrap();
    assert_fails(subscriber.get_snapshot(get).await, Code::NotFound, "shop.before");
}

#[tokio::test(flavor = "multi_thread")]
async fn fields_without_an_effect_are_stored_and_returned() {
    let stage = Stage::new().await;
    let (client, tags) = (Client::to(&stage.broker), map(&[("123/environment", "test")]));
    let topic = |region: &str, enforce_in_transit| {
        let policy =
            pb::MessageStoragePolicy { allowed_persistence_regions: vec![region.into()], enforce_in_transit };
        pb::Topic {
            name: TOPIC.into(),
            message_storage_policy: Some(policy),
            tags: tags.clone(),
            ..Default::default()
        }
    };
    client.publisher().create_topic(topic("europe-west1", true)).await.unwrap();
    assert_eq!(client.get_topic().await.unwrap(), topic("europe-west1", true));
    let update_mask = mask(&["message_storage_policy.allowed_persistence_regions"]);
    let request = pb::UpdateTopicRequest { topic: Some(topic("us-east1", false)), update_mask };
    client.publisher().update_topic(request).await.unwrap();
    assert_eq!(client.get_topic().await.unwrap(), topic("us-east1", true));

    let expiring = |ttl| Subscription {
        expiration_policy: Some(pb::ExpirationPolicy { ttl }),
        tags: tags.clone(),
        filter: "attributes:kind".into(),
        ..subscription()
    };
    let created = client.subscribe(expiring(seconds(DAY))).await.unwrap();
    assert_eq!((created.expiration_policy.unwrap().ttl, &created.tags), (seconds(DAY), &tags));
    for ttl in [seconds(400 * DAY), None] {
        client.update(expiring(ttl), &["expiration_policy.ttl", "filter"]).await.unwrap();
        assert_eq!(client.get_subscription().await.unwrap().expiration_policy.unwrap().ttl, ttl);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_retains_messages_for_its_longest_subscription() {
    let (_stage, client) = start(subscription()).await;
    // A subscription without a retention of its own shows the topic's setting.
    let retention = async || client.get_subscription().await.unwrap().message_retention_duration;
    let retaining = |suffix: &str, days: i64| Subscription {
        name: format!("{SUBSCRIPTION}{suffix}"),
        message_retention_duration: seconds(days * DAY),
        ..subscription()
    };
    assert_fails(client.subscribe(retaining("", 30)).await, Code::AlreadyExists, "shop.billing");
    assert_eq!(retention().await, seconds(7 * DAY));
    // Terraform creates subscriptions concurrently.
    let mut creating = tokio::task::JoinSet::new();
    for days in (8..=20).rev() {
        let (client, wanted) = (client.clone(), retaining(&days.to_string(), days));
        creating.spawn(async move { client.subscribe(wanted).await.unwrap() });
    }
    creating.join_all().await;
    assert_eq!(retention().await, seconds(20 * DAY));
    client.update(retaining("8", 31), &["message_retention_duration"]).await.unwrap();
    assert_eq!(retention().await, seconds(31 * DAY));
    assert_eq!(client.get_topic().await.unwrap().message_retention_duration, None);
}
