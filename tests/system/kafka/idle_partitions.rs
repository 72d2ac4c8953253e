//! A fetch that skips idle partitions does not miss a change of their leader.

use caudal_harness::{Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::fetch;
use caudal_proto::v1::TransferLeaderRequest;
use caudal_proto::v1::cluster_service_client::ClusterServiceClient;
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::sessions::{PATIENCE_MS, request};

use super::find_leader;

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_fetch_notices_a_new_leader() {
    let cluster = Fixture::new().listener("kafka").topic("t -p 1 -r 3").cluster(3);
    let (leader, mut with) = find_leader(&cluster, &[0, 1, 2]).await;
    let mut without = Client::connect(&cluster.brokers[leader]).await;
    let id = with.ask(12, &request((0, 0), &[(0, 0)], 0)).await.session_id;
    let first = with.send(12, &request((id, 1), &[], PATIENCE_MS)).await;
    let second = without.send(12, &request((0, -1), &[(0, 0)], PATIENCE_MS)).await;

    let node_id = cluster.brokers[(leader + 1) % 3].node();
    let mut admin = ClusterServiceClient::new(cluster.brokers[leader].channel());
    let transfer = TransferLeaderRequest { topic: "t".into(), partition: 0, node_id };
    wait::until_async("the leadership is transferred", async || {
        Ok(admin.transfer_leader(transfer.clone()).await?)
    })
    .await;
    for (mut client, waiting) in [(with, first), (without, second)] {
        let response = client.answer::<fetch::Request>(12, waiting).await;
        assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
}
