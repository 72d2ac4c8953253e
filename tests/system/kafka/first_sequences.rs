//! An idempotent producer never writes out of order when the leader changes.

use caudal_harness::Fixture;
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::sequences::{RETRY, pipeline, written};

use super::find_leader;

#[tokio::test(flavor = "multi_thread")]
async fn no_batch_overtakes_one_that_went_to_another_broker() {
    let mut cluster = Fixture::new().listener("kafka").topic("t -p 1 -r 3").cluster(3);
    let (leader, mut client) = find_leader(&cluster, &[0, 1, 2]).await;
    // Sequence 5 went to a broker that no longer leads, and the producer has no response yet.
    assert_eq!(pipeline(&mut client, &[6, 7]).await, [RETRY; 2]);
    assert_eq!(pipeline(&mut client, &[5, 6, 7]).await, [RETRY; 3]);
    let mut client = Client::connect(&cluster.brokers[leader]).await;
    assert_eq!(pipeline(&mut client, &[5, 6, 7]).await, [written(0), written(1), written(2)]);

    cluster.brokers[leader].kill().unwrap();
    let (_, mut client) = find_leader(&cluster, &[(leader + 1) % 3, (leader + 2) % 3]).await;
    assert_eq!(pipeline(&mut client, &[5, 7, 8]).await, [written(0), written(2), written(3)]);
}
