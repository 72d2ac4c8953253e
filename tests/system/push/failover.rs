//! Push delivery continues on another broker.

use std::collections::BTreeSet;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn another_broker_continues_in_key_order_after_the_coordinator_is_killed() {
    let mut webhook = Webhook::start(None).await;
    let mut cluster = Fixture::new().setting(webhook.setting()).cluster(3);
    let client = Client::to(&cluster.brokers[0]);
    client.create_topic(TOPIC).await;
    let ordered = pb::Subscription { enable_message_ordering: true, ..subscription(&webhook.url("/")) };
    client.subscribe(pb::Subscription { ack_deadline_seconds: 1, ..ordered }).await.unwrap();
    client.publish((0..60).map(|n| message(&(n % 3).to_string(), &n.to_string()))).await;
    let mut coordinator = Some(client.describe().await.coordinator);
    let mut acknowledged = BTreeSet::new();
    let delivering = async {
        while acknowledged.len() < 60 {
            let post = webhook.next().await;
            let n: u32 = post.data().parse().unwrap();
            assert!((n < 3 || acknowledged.contains(&(n - 3))) && !acknowledged.contains(&(n + 3)), "{n}");
            if let Some(node) = coordinator.take_if(|_| acknowledged.len() == 20) {
                let broker = cluster.brokers.iter_mut().find(|broker| broker.node() == node);
                broker.unwrap().kill().unwrap();
            } else {
                acknowledged.insert(n);
                post.respond(200);
            }
        }
    };
    wait::done("all messages", delivering).await;
}
