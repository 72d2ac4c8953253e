//! The replication factor of a topic that is created in a cluster.

use caudal_harness::Fixture;
use caudal_kafka::ErrorCode;
use caudal_tests::kafka::admin::{BROKER, configs, create, topic, value};
use caudal_tests::kafka::client::Client;

#[tokio::test(flavor = "multi_thread")]
async fn replication_factor_2_becomes_3_if_there_are_three_brokers() {
    let cluster = Fixture::new().listener("kafka").cluster(3);
    let mut client = Client::connect(&cluster.brokers[0]).await;
    let created = create(&mut client, topic("t", 2, &[("min.insync.replicas", "2")]), false).await;
    assert_eq!((created.error_code, created.replication_factor), (ErrorCode::NONE, 3));
    let rejected = create(&mut client, topic("four", 4, &[]), false).await;
    assert_eq!(rejected.error_code, ErrorCode::INVALID_REPLICATION_FACTOR);
    let node = cluster.brokers[0].ready("node").unwrap();
    assert_eq!(value(&configs(&mut client, BROKER, node).await, "default.replication.factor").0, "3");
}
