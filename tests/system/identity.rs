//! A broker of a cluster advertises an address at which another cluster listens.

use caudal_harness::{Fixture, wait};

#[test]
fn neither_clients_nor_brokers_send_their_requests_to_the_other_cluster() {
    let other = Fixture::new().topic("t").broker();
    let mut cluster = Fixture::new().topic("t -p 3 -r 1").cluster(3);
    let misplaced = cluster.leader("t", 0);
    cluster.brokers[misplaced].stop().unwrap();
    cluster.brokers[misplaced].restart_with(&[&format!("grpc.advertise={}", other.address())]).unwrap();
    let entry = &cluster.brokers[(misplaced + 1) % 3];
    wait::until("the address is known", || wait::contains(entry.ok("cluster nodes"), other.address()));

    let error = entry.input("x\n").run("produce t -p 0 --delivery-timeout 3s");
    assert!(error.code != 0 && error.stderr.contains("belongs to cluster"), "{error:?}");
    // The entry broker relays this write to the partition's leader.
    let request = "POST /v1/topics/t/records?partition=0 HTTP/1.1\r\nHost: h\r\nContent-Type: application/json\r\nContent-Length: 1\r\n\r\n1";
    let mut connection = std::net::TcpStream::connect(entry.address()).unwrap();
    std::io::Write::write_all(&mut connection, request.as_bytes()).unwrap();
    connection.set_nonblocking(true).unwrap();
    let has_noticed = || entry.log().contains("another cluster listens");
    wait::until("the broker notices or gives up", || {
        wait::equal(has_noticed() || connection.peek(&mut [0]).is_ok(), true)
    });
    assert!(has_noticed());
    assert_eq!(other.ok("consume t -e"), "");
}

#[test]
fn a_development_cluster_of_three_replicates_its_topics() {
    let cli = caudal_harness::Cli::offline().env("CAUDAL", caudal_harness::cli::binary());
    let script = r#"echo x | "$CAUDAL" produce t && "$CAUDAL" topic describe t --json"#;
    let described: serde_json::Value =
        serde_json::from_str(&cli.ok(("dev -n 3 --topic t -- sh -c", [script]))).unwrap();
    assert_eq!(described["topics"][0]["replicas"], 3);
    assert!(
        described["topics"][0]["partitions"][0]["in_sync_replicas"]
            .as_array()
            .is_some_and(|nodes| !nodes.is_empty())
    );
}
