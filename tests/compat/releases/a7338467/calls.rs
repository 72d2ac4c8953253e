//! The fields that this release added to the description of a queue, with the messages of its own `.proto` files.

use caudal_harness::wait;

use super::messages::queue_service_client::QueueServiceClient;
use super::messages::*;

const DAY_MS: i64 = 86_400_000;

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_describes_its_waiting_records_and_the_expiry_of_its_dead_letters() {
    let broker = super::forwarding_broker();
    broker.ok("topic alter timer.dead -c retention.ms=1d");
    broker.input("distant\n").ok("produce later --deliver-at 2200-01-01T00:00:00Z");
    broker.input("without a time\n").ok("produce later");
    let written_ms: i64 = broker.ok("consume timer.dead -n 1 -f %d").parse().unwrap();

    let mut service = QueueServiceClient::new(broker.channel());
    let description = wait::until_async("both records are described", async || {
        let request = DescribeQueueRequest { queue: "timer".into(), ..Default::default() };
        let description = service.describe_queue(request).await?.into_inner();
        let waiting = description.forwarding.as_ref().and_then(|forwarding| forwarding.waiting);
        wait::that(description, |found| waiting == Some(1) && found.dead_letters_expire_ms.is_some())
    })
    .await;
    assert!(description.dead_letters_expire_ms.unwrap().abs_diff(written_ms + DAY_MS) < 3_600_000);
    assert_eq!(description.dead_letters_expired, Some(0));
    let forwarding: QueueForwarding = description.forwarding.unwrap();
    assert_eq!((forwarding.target.as_str(), forwarding.problem.as_str()), ("tasks", ""));
    assert!(forwarding.late_ms.is_some());
}
