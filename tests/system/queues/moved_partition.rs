//! A queue watches the idle partitions that its coordinator's broker leads, and polls the others.

use caudal_harness::Fixture;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn jobs_arrive_while_their_partition_moves_to_and_from_the_coordinator() {
    let cluster = Fixture::new().topic("t -p 1 -r 1").cluster(3);
    cluster.ok("queue create q --topic t --lease 1h");
    let mut service = QueueServiceClient::new(cluster.brokers[0].channel());
    let first = cluster.leader("t", 0);
    for step in 0..=3 {
        let target = (first + step) % 3;
        wait::until("the partition has moved", || {
            // It is rejected if it has been done already.
            cluster.run(format!("cluster move t:0 --yes --to {}", cluster.brokers[target].node()));
            wait::equal(cluster.leader("t", 0), target)
        });
        cluster.input("job\n").ok("produce t");
        let response = wait::done("the job", service.receive(request("q", 9))).await.unwrap().into_inner();
        assert_eq!(response.leased.iter().flat_map(offsets).collect::<Vec<_>>(), [step as i64]);
    }
}
