//! The methods and fields that this release added for clients, with the messages of its own `.proto` files.

use super::MIB;
use super::messages::cluster_service_client::ClusterServiceClient;
use super::messages::queue_service_client::QueueServiceClient;
use super::messages::*;

#[tokio::test(flavor = "multi_thread")]
async fn brokers_are_described_and_their_move_rate_is_changed() {
    let broker = super::broker();
    let mut service = ClusterServiceClient::new(broker.channel());
    let response = service.describe_kafka_settings(DescribeKafkaSettingsRequest {}).await.unwrap();
    assert_eq!(response.into_inner().settings["offsets.retention.minutes"], "1440");
    let response = service.list_outdated_nodes(ListOutdatedNodesRequest {}).await.unwrap();
    assert_eq!(response.into_inner().node_ids, [0; 0]);
    let request = MoveRateRequest { bytes_per_second: Some(2 * MIB), reset: false, own: true };
    let rate = service.move_rate(request).await.unwrap().into_inner().nodes.remove(0);
    assert_eq!((rate.bytes_per_second, rate.configured_bytes_per_second), (2 * MIB, 8 * MIB));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_annotation_changes_only_if_it_has_the_expected_value() {
    let broker = super::broker();
    broker.ok("queue create jobs --topic orders");
    let mut service = QueueServiceClient::new(broker.channel());
    for (expected, new, result) in [("", "a", "a"), ("", "b", "a"), ("a", "c", "c")] {
        let request = AlterQueueRequest {
            queue: "jobs".into(),
            annotations: [("team".into(), new.into())].into(),
            expected_annotations: [("team".into(), expected.into())].into(),
            ..Default::default()
        };
        assert_eq!(service.alter_queue(request).await.unwrap().into_inner().annotations["team"], result);
    }
}
