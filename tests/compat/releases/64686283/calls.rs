//! The methods and fields that this release added for clients, with the messages of its own `.proto` files.

use caudal_harness::wait;

use super::messages::cluster_service_client::ClusterServiceClient;
use super::messages::queue_service_client::QueueServiceClient;
use super::messages::schema_service_client::SchemaServiceClient;
use super::messages::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_remote_store_is_inspected() {
    let (broker, client) = super::setup().await.unwrap();
    let topic = super::upload(&client).await.unwrap();
    let request = InspectRemotePartitionRequest { id: topic.id, ..Default::default() };
    let response = ClusterServiceClient::new(broker.channel()).inspect_remote_partition(request).await;
    let partition = response.unwrap().into_inner();
    assert_eq!((partition.log_start, partition.end_offset, &*partition.problem), (0, 1, ""));
    let request = GetRemoteSchemasRequest { store_id: topic.store_id.unwrap() };
    let response = SchemaServiceClient::new(broker.channel()).get_remote_schemas(request).await;
    assert_eq!(response.unwrap().into_inner().registry.unwrap().schemas.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_is_rejected_with_a_reason() {
    let (broker, client) = super::setup().await.unwrap();
    super::create_queue(&client).await.unwrap();
    let mut service = QueueServiceClient::new(broker.channel());
    let request = ReceiveRequest {
        queue: "jobs".into(),
        receiver: "worker".into(),
        max_wait_ms: 1000,
        lease_ms: 3_600_000,
        ..Default::default()
    };
    let mut leased = wait::until_async("a record is leased", async || {
        wait::that(service.receive(request.clone()).await?.into_inner().leased, |leased| !leased.is_empty())
    })
    .await;
    let settlement = Settlement {
        token: leased.remove(0).token,
        outcome: Outcome::Reject.into(),
        reason: "too large".into(),
        ..Default::default()
    };
    let request = SettleRequest { queue: "jobs".into(), settlements: vec![settlement], ..Default::default() };
    assert_eq!(service.settle(request).await.unwrap().into_inner().failures, []);
    wait::until_async("the dead letter is counted", async || {
        let request = DescribeQueueRequest { queue: "jobs".into(), with_finished: false };
        wait::equal(service.describe_queue(request).await?.into_inner().dead_letters, Some(1))
    })
    .await;
    let letters = client.admin().dead_letters("jobs", 1).await.unwrap();
    assert_eq!(letters[0].reason.as_deref(), Some("too large"));
}
