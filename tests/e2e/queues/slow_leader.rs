//! A read of leased records that takes longer than their lease.

use caudal_harness::cluster_bin::Cluster;

use super::*;

fn run(cluster: &Cluster, line: &str, input: &[u8]) -> Vec<u8> {
    let output = caudal(&cluster.addresses(), &line.split(' ').collect::<Vec<_>>(), input).unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

async fn describe(service: &QueueServiceClient<Channel>, queue: &str) -> Option<v1::QueueDescription> {
    let request = v1::DescribeQueueRequest { queue: queue.into(), with_finished: false };
    Some(service.clone().describe_queue(request).await.ok()?.into_inner())
}

#[tokio::test]
async fn a_record_is_not_delivered_after_its_lease_has_expired() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(directory.path(), 3).unwrap();
    let broker =
        |node: i32| cluster.brokers.iter().find(|it| it.ready("node") == Some(&node.to_string())).unwrap();
    let service =
        |node| QueueServiceClient::new(Channel::from_shared(broker(node).uri()).unwrap().connect_lazy());
    run(&cluster, "topic create t -p 1 -r 1", b"");
    run(&cluster, "produce t", b"a\nb\n");
    let listed: serde_json::Value =
        serde_json::from_slice(&run(&cluster, "cluster partitions t --output json", b"")).unwrap();
    let leader = listed["partitions"][0]["replicas"][0]["node_id"].as_i64().unwrap() as i32;
    // The three roles need three brokers, and the read must begin before the leader counts as down.
    for queue in (0..30).map(|number| format!("q{number}")) {
        run(&cluster, &format!("queue create {queue} --topic t --lease 1h"), b"");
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
        let expiry = async {
            while describe(&coordinator, &queue).await.is_none_or(|it| it.totals.unwrap().expired == 0) {}
        };
        let has_expired = tokio::select! {
            biased;
            _ = &mut receiving => false,
            () = expiry => true,
        };
        broker(leader).go_on().unwrap();
        if has_expired {
            return assert_eq!(receiving.await.map(|it| it.into_inner().leased).unwrap_or_default(), []);
        }
    }
    panic!("no lease expired during its read");
}
