//! Logins, ACLs, quotas and the audit trail on a secured broker.

use std::time::Duration;

use caudal_harness::cluster_key;
use caudal_net::authority::Role;
use caudal_proto::v1::Operation::{AlterConfigs, Create, Delete, Read, Write};
use caudal_proto::v1::ResourceType::{Group, Topic};
use caudal_proto::v1::access_service_client::AccessServiceClient;
use caudal_proto::v1::{self, UserChange};
use caudal_tests::api::Api;
use serde_json::Value;

use super::*;

/// A broker with [`TOPIC`], [`SUBSCRIPTION`], and the user alice, who has no ACLs.
struct Secured {
    operator: Client,
    alice: Client,
    broker: Broker,
}

impl Secured {
    async fn start(change: UserChange) -> Secured {
        let broker = Fixture::new().secured().broker();
        let operator = Client::to(&broker);
        operator.create_topic(TOPIC).await.unwrap();
        operator.subscribe(subscription()).await.unwrap();
        let request = v1::CreateUserRequest { name: "alice".into(), change: Some(change) };
        let created = AccessServiceClient::new(operator.channel.clone()).create_user(request).await.unwrap();
        let certificate = broker.key().client(Role::User(created.into_inner().user.unwrap().id));
        let alice = Client::over(cluster_key::channel(broker.address(), certificate));
        Secured { operator, alice, broker }
    }

    fn access(&self) -> AccessServiceClient<Channel> {
        AccessServiceClient::new(self.operator.channel.clone())
    }

    async fn allow(&self, resource: v1::ResourceType, operation: v1::Operation) -> Vec<v1::AccessRule> {
        let add = vec![v1::AccessRule {
            user: "alice".into(),
            resource_type: resource.into(),
            name: "shop.".into(),
            prefixed: true,
            operation: operation.into(),
            ..Default::default()
        }];
        self.access()
            .alter_rules(v1::AlterRulesRequest { add: add.clone(), remove: Vec::new() })
            .await
            .unwrap();
        add
    }

    async fn revoke(&self, remove: Vec<v1::AccessRule>) {
        self.access().alter_rules(v1::AlterRulesRequest { add: Vec::new(), remove }).await.unwrap();
    }

    /// The call succeeds with these permissions, and is denied if any of them is missing.
    async fn needs<T>(
        &self,
        all: &[(v1::ResourceType, v1::Operation)],
        call: impl AsyncFn() -> Result<T, Status>,
    ) -> T {
        let mut rules = Vec::new();
        for &(resource, operation) in all {
            rules.extend(self.allow(resource, operation).await);
        }
        for (rule, &(resource, operation)) in rules.iter().zip(all) {
            self.revoke(vec![rule.clone()]).await;
            assert_fails(call().await, Code::PermissionDenied, "");
            self.allow(resource, operation).await;
        }
        let response = call().await.unwrap();
        self.revoke(rules).await;
        response
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_call_needs_its_permissions_and_is_audited() {
    let secured = Secured::start(UserChange::default()).await;
    let (alice, consume) = (&secured.alice, [(Group, Read), (Topic, Read)]);
    let anonymous =
        Client::over(cluster_key::channel(secured.broker.address(), secured.broker.key().anonymous()));
    assert_fails(anonymous.pull(1).await, Code::Unauthenticated, "");
    let plain = Client::over(Channel::from_shared(secured.broker.uri()).unwrap().connect_lazy());
    assert_fails(plain.get_topic().await, Code::Unauthenticated, "TLS");
    let list = pb::ListTopicsRequest { project: PROJECT.into(), ..Default::default() };
    assert_eq!(alice.publisher().list_topics(list).await.unwrap().get_ref().topics, []);
    let list = pb::ListSubscriptionsRequest { project: PROJECT.into(), ..Default::default() };
    assert_eq!(alice.subscriber().list_subscriptions(list).await.unwrap().get_ref().subscriptions, []);

    secured.needs(&[(Topic, v1::Operation::Describe)], async || alice.get_topic().await).await;
    let described =
        secured.needs(&[(Group, v1::Operation::Describe)], async || alice.get_subscription().await).await;
    assert_eq!(described.topic, "");
    secured.needs(&[(Topic, Write)], async || alice.publish(vec![message("a")]).await).await;
    let received = secured.needs(&consume, async || alice.pull(9).await).await;
    assert_eq!(texts(&received), ["a"]);
    secured.needs(&consume, async || alice.ack(&received).await).await;
    let start = || pb::seek_request::Target::Time(Default::default());
    secured.needs(&consume, async || alice.seek(start()).await).await;
    let configure = [(Group, AlterConfigs), (Topic, Read)];
    secured.needs(&[(Group, Delete)], async || alice.unsubscribe().await).await;
    secured.needs(&configure, async || alice.subscribe(subscription()).await).await;
    secured.allow(Group, v1::Operation::Describe).await;
    secured.needs(&configure, async || alice.update(subscription(), &["labels"]).await).await;
    let longer = Subscription { message_retention_duration: seconds(8 * 86_400), ..subscription() };
    let extend = [(Group, AlterConfigs), (Topic, Read), (Topic, AlterConfigs)];
    secured
        .needs(&extend, async || alice.update(longer.clone(), &["message_retention_duration"]).await)
        .await;
    secured.needs(&configure, async || alice.snapshot().await).await;
    let topic = pb::Topic { name: TOPIC.into(), labels: map(&[("a", "b")]), ..Default::default() };
    let update = pb::UpdateTopicRequest { topic: Some(topic.clone()), update_mask: mask(&["labels"]) };
    secured
        .needs(&[(Topic, AlterConfigs)], async || alice.publisher().update_topic(update.clone()).await)
        .await;
    secured.needs(&[(Topic, Delete)], async || alice.delete_topic().await).await;
    secured.needs(&[(Topic, Create)], async || alice.publisher().create_topic(topic.clone()).await).await;

    let api = Api::over(secured.operator.channel.clone());
    for (event, resource) in
        [("refused", "shop.orders"), ("changed", "shop.orders"), ("changed", "shop.billing")]
    {
        wait::until_async(&format!("the event {event:?} of {resource} is audited"), async || {
            let fetched = api.fetch_now("__audit", 0, 0, v1::FetchFormat::Records).await.records;
            let lines = fetched.into_iter().filter_map(|it| it.record?.value);
            let events: Vec<Value> = lines.map(|line| serde_json::from_slice(&line).unwrap()).collect();
            let is_expected = |it: &Value| {
                it["user"] == "alice" && it["event"] == event && it.to_string().contains(resource)
            };
            wait::that(events, |events| events.iter().any(is_expected))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_ends_with_its_permission_or_its_login() {
    let secured = Secured::start(UserChange::default()).await;
    secured.allow(Group, Read).await;
    let read = secured.allow(Topic, Read).await;
    let mut stream = secured.alice.stream(Default::default()).await.unwrap();
    secured.revoke(read).await;
    secured.operator.send(&["secret"]).await;
    assert_fails(stream.next().await, Code::PermissionDenied, "alice");

    secured.allow(Topic, Read).await;
    let mut stream = secured.alice.stream(Default::default()).await.unwrap();
    assert_eq!(texts(&stream.take(1).await), ["secret"]);
    secured.access().delete_user(v1::DeleteUserRequest { name: "alice".into() }).await.unwrap();
    // The client reconnects, which would succeed if only its token had expired.
    assert_fails(stream.next().await, Code::Unavailable, "deleted");
    assert_fails(secured.alice.stream(Default::default()).await, Code::Unauthenticated, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_over_its_quotas_waits_until_they_are_raised() {
    let quotas = |rate| UserChange {
        admin: Some(true),
        produce_bytes_per_second: Some(rate),
        fetch_bytes_per_second: Some(rate),
        ..Default::default()
    };
    let secured = Secured::start(quotas(1024)).await;
    // This uses both quotas for a quarter of an hour.
    secured.alice.send(&[&"x".repeat(900_000)]).await;
    secured.alice.take(1).await;
    secured.operator.send(&["next"]).await;
    let (mut publish, mut pull) = (Box::pin(secured.alice.send(&["last"])), Box::pin(secured.alice.take(1)));
    let overtaking = async {
        wait::pause_async(Duration::from_millis(500)).await;
        secured.operator.send(&["overtaking"]).await
    };
    tokio::select! {
        _ = &mut publish => panic!("the produce quota does not apply"),
        _ = &mut pull => panic!("the fetch quota does not apply"),
        ids = overtaking => assert_eq!(ids, ["3"]),
    }
    let request = v1::AlterUserRequest { name: "alice".into(), change: Some(quotas(1 << 30)) };
    secured.access().alter_user(request).await.unwrap();
    assert_eq!(wait::done("the publication", publish).await, ["4"]);
    assert_eq!(texts(&pull.await), ["next"]);
}
