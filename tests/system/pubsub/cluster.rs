//! Any broker serves any topic and subscription, also after the loss of another.

use std::time::Duration;

use caudal_harness::Cluster;

use super::*;

/// Repeats a call as the official clients do: only after `UNAVAILABLE`.
async fn retried<T>(mut call: impl AsyncFnMut() -> Result<T, Status>) -> T {
    wait::until_async("a call succeeds", async || match call().await {
        Err(status) if status.code() == Code::Unavailable => Err(status.into()),
        result => Ok(result.unwrap()),
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn ack_ids_are_valid_on_every_broker_and_survive_the_loss_of_any() {
    let mut cluster = Fixture::new().cluster(3);
    let client = |cluster: &Cluster, at: usize| Client::to(&cluster.brokers[at % 3]);
    retried(async || client(&cluster, 1).create_topic(TOPIC).await).await;
    let exactly_once = Subscription { enable_exactly_once_delivery: true, ..subscription() };
    retried(async || client(&cluster, 2).subscribe(exactly_once.clone()).await).await;
    for at in 0..3 {
        let request = pb::PublishRequest { topic: TOPIC.into(), messages: vec![message(&at.to_string())] };
        let mut request = tonic::Request::new(request);
        // What Python's ordered publisher asks for.
        request.set_timeout(Duration::from_secs(1 << 32));
        client(&cluster, at).publisher().publish(request).await.unwrap();
    }
    for at in 0..3 {
        let received = retried(async || client(&cluster, at).pull(1).await).await;
        assert_eq!(texts(&received), [at.to_string()]);
        cluster.brokers[at].kill().unwrap();
        retried(async || client(&cluster, at + 1).ack(&received).await).await;
        cluster.brokers[at].restart().unwrap();
    }
    retried(async || client(&cluster, 1).delete_topic().await).await;
    assert_fails(client(&cluster, 1).get_topic().await, Code::NotFound, "shop.orders");
}
