//! Brokers that start: which cluster they find, and who is told to end.

use caudal_harness::broker_bin::serve;
use caudal_harness::{Broker, Cli, Cluster, Fixture, port, wait};
use caudal_proto::v1;
use caudal_proto::v1::cluster_service_client::ClusterServiceClient;
use caudal_tests::disk::copy;

#[test]
fn a_copy_of_a_data_folder_does_not_start_while_the_original_runs() {
    let mut cluster = Fixture::new().cluster(3);
    let twin = cluster.path("twin");
    // A running broker may rename a file during the copy.
    cluster.brokers[1].pause().unwrap();
    copy(cluster.brokers[1].data(), &twin);
    cluster.brokers[1].go_on().unwrap();
    cluster.wait_until_usable();
    let output = Cli::offline().run(serve(&twin, &[]));
    let said = output.stderr;
    assert_eq!(output.code, 1, "{said}");
    assert!(
        said.contains("this broker cannot start: ") && said.contains("a data directory was copied"),
        "{said}"
    );
    assert_eq!(output.stdout, "", "it was never ready");
    cluster.stop();
}

fn free_address() -> String {
    format!("127.0.0.1:{}", port::free().unwrap())
}

/// Writes a record to a topic and reads all that it has, through whichever broker answers.
fn write_and_read(cluster: &Cluster, expected: &str) {
    let last = expected.lines().next_back().unwrap();
    // The brokers may have other addresses than at their first start.
    let cli = cluster.at(&Vec::from_iter(cluster.brokers.iter().map(Broker::address)).join(","));
    cli.input(last).ok("produce t");
    assert_eq!(cli.ok(r"consume t -e -f %v\n"), expected);
}

#[test]
fn brokers_that_come_back_at_other_addresses_go_on() {
    let mut cluster = Fixture::new().without_waiting().cluster(3);
    assert!(cluster.ok("cluster health").starts_with("healthy"), "from its first moment");
    cluster.create_topic("t -r 3 -p 1");
    write_and_read(&cluster, "one\n");
    // One alone: with another one killed, there is a majority only with it.
    let seeds = format!("cluster.seeds={}", cluster.brokers[0].ready("peer").unwrap());
    let restart_at = |broker: &mut Broker, peer: &str, seeds: &str| {
        broker
            .restart_with(&[
                &format!("grpc.listen={}", free_address()),
                &format!("peer.listen={peer}"),
                seeds,
            ])
            .unwrap();
    };
    assert!(cluster.brokers[1].stop().unwrap().success());
    restart_at(&mut cluster.brokers[1], &free_address(), &seeds);
    cluster.brokers[2].kill().unwrap();
    write_and_read(&cluster, "one\ntwo\n");
    // All together: each has only the old addresses of the others.
    for broker in &mut cluster.brokers {
        broker.kill().unwrap();
    }
    let peers = [(); 3].map(|()| free_address());
    let seeds = format!("cluster.seeds={}", peers.join(","));
    std::thread::scope(|scope| {
        for (broker, peer) in cluster.brokers.iter_mut().zip(&peers) {
            scope.spawn(|| restart_at(broker, peer, &seeds));
        }
    });
    write_and_read(&cluster, "one\ntwo\nthree\n");
    cluster.stop();
}

#[test]
fn a_broker_that_was_removed_while_it_was_away_says_so_and_stops() {
    let mut cluster = Fixture::new().cluster(3);
    let mut away = cluster.brokers.remove(2);
    let node = away.node();
    away.kill().unwrap();
    cluster.ok(format!("cluster remove {node} --yes"));
    wait::until("the broker is removed", || {
        wait::that(cluster.json("cluster nodes")["nodes"].take(), |nodes| {
            nodes.as_array().unwrap().iter().all(|it| it["node_id"] != node)
        })
    });
    // It may be ready for a moment before it hears.
    if away.restart().is_ok() {
        assert_eq!(away.wait().unwrap().code(), Some(1));
    }
    let log = away.log();
    assert!(log.contains(&format!("node {node} was removed from the cluster")), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_waits_for_its_cluster_says_so() {
    let directory = tempfile::tempdir().unwrap();
    let [address, peer, seed] = [(); 3].map(|()| free_address());
    let seeds = format!("cluster.seeds={peer},{seed}");
    let settings = [&format!("grpc.listen={address}"), &format!("peer.listen={peer}"), seeds.as_str()];
    let _waiting = Cli::offline().spawn(serve(&directory.path().join("data"), &settings));
    wait::until("the broker names the missing seed", || {
        let error = Cli::offline().at(&address).fails("cluster health --timeout 500ms", 3);
        wait::contains(error, &format!("waiting for the cluster: {seed}"))
    });
    // Who stays connected is served by the broker, once it has found its cluster.
    let (request, uri) = (v1::DescribeClusterRequest {}, format!("http://{address}"));
    let mut client = ClusterServiceClient::connect(uri).await.unwrap();
    let refused = client.describe_cluster(request).await.unwrap_err();
    assert!(refused.message().contains("waiting for the cluster"), "{refused}");
    assert_eq!(caudal_tests::http::get(&address, "/v1/projects/shop/topics").0, 503);
    let _other =
        Fixture::new().settings(&[&format!("peer.listen={seed}"), &seeds]).without_waiting().broker();
    wait::until_async("the connection is served", async || Ok(client.describe_cluster(request).await?)).await;
}

#[test]
fn brokers_that_come_back_at_each_others_addresses_go_on() {
    let mut cluster = Fixture::new().cluster(3);
    cluster.create_topic("t -r 3");
    write_and_read(&cluster, "one\n");
    let aside = cluster.path("aside");
    let two = &mut cluster.brokers[1..];
    for broker in &mut *two {
        broker.kill().unwrap();
    }
    std::fs::rename(two[0].data(), &aside).unwrap();
    std::fs::rename(two[1].data(), two[0].data()).unwrap();
    std::fs::rename(&aside, two[1].data()).unwrap();
    cluster.restart(&[1, 2]);
    write_and_read(&cluster, "one\ntwo\n");
}
