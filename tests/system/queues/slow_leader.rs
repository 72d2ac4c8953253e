//! A read of leased records that takes longer than their lease.

use caudal_harness::Fixture;

use super::*;

async fn describe(service: &QueueServiceClient<Channel>, queue: &str) -> Option<v1::QueueDescription> {
    let request = v1::DescribeQueueRequest { queue: queue.into(), with_finished: false };
    Some(service.clone().describe_queue(request).await.ok()?.into_inner())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_is_not_delivered_after_its_lease_has_expired() {
    let cluster = Fixture::new().topic("t -p 1 -r 1").cluster(3);
    let broker = |node: i32| cluster.brokers.iter().find(|it| it.node() == node).unwrap();
    let service = |node| QueueServiceClient::new(broker(node).channel());
    cluster.input("a\nb\n").ok("produce t");
    let leader = cluster.brokers[cluster.leader("t", 0)].node();
    // The three roles need three brokers, and the read must begin before the leader counts as down.
    for queue in (0..30).map(|number| format!("q{number}")) {
        cluster.ok(format!("queue create {queue} --topic t --lease 1h"));
        let coordinator = describe(&service(leader), &queue).await.map_or(0, |it| it.coordinator);
        if [0, leader].contains(&coordinator) {
            continue;
        }
        let (mut coordinator, mut serving) = (service(coordinator), service(6 - leader - coordinator));
        // This admits both records.
        drop(coordinator.receive(request(&queue, 1)).await);
        broker(leader).pause().unwrap();
        let short = v1::ReceiveRequest { lease_ms: 1000, max_wait_ms: 0, ..request(&queue, 1) };
        let mut receiving = std::pin::pin!(serving.receive(short));
        let expiry = wait::until_async("the lease expires", async || {
            let description = describe(&coordinator, &queue).await.ok_or("no description")?;
            wait::that(description.totals.unwrap(), |totals| totals.expired > 0)
        });
        let has_expired = tokio::select! {
            biased;
            _ = &mut receiving => false,
            _ = expiry => true,
        };
        broker(leader).go_on().unwrap();
        if has_expired {
            let response = wait::done("the response", receiving).await;
            return assert_eq!(response.map(|it| it.into_inner().leased).unwrap_or_default(), []);
        }
    }
    panic!("no lease expired during its read");
}
