//! Brokers that start: which cluster they find, and who is told to end.

use std::path::Path;
use std::process::Stdio;

use caudal_harness::broker_bin::{caudal, serve};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::port;
use caudal_harness::wait::polls;
use caudal_proto::v1;
use caudal_proto::v1::cluster_service_client::ClusterServiceClient;
use caudal_tests::api::start;

use crate::cluster::done;

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

#[test]
fn a_copy_of_a_data_folder_does_not_start_while_the_original_runs() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(folder.path(), 3).expect("three brokers start");
    let twin = folder.path().join("twin");
    copy(cluster.brokers[1].data(), &twin);
    let out = serve(&twin, &[], "127.0.0.1:0").stdin(Stdio::null()).output().unwrap();
    let said = String::from_utf8_lossy(&out.stderr);
    assert_eq!(out.status.code(), Some(1), "{said}");
    assert!(
        said.contains("this broker cannot start: ") && said.contains("a data directory was copied"),
        "{said}"
    );
    assert_eq!(out.stdout, b"", "it was never ready");
    cluster.stop().expect("the original goes on until it is told to stop");
}

#[test]
fn a_folder_of_one_cluster_does_not_start_with_the_seeds_of_another() {
    let folder = tempfile::tempdir().unwrap();
    let other = start(&folder.path().join("other"), &[]);
    let data = folder.path().join("data");
    assert!(start(&data, &[]).stop().unwrap().success(), "once it was alone");
    let seed = other.ready("peer").unwrap().to_owned();
    let seeds: std::ffi::OsString = format!("cluster.seeds={seed}").into();
    let out = serve(&data, &[seeds], "127.0.0.1:0").stdin(Stdio::null()).output().unwrap();
    let said = String::from_utf8_lossy(&out.stderr);
    assert_eq!(out.status.code(), Some(1), "{said}");
    assert!(said.contains(&seed) && said.contains(other.ready("cluster").unwrap()), "{said}");
    assert!(other.stop().unwrap().success());
    // A seed that is silent stops nobody.
    assert!(start(&data, &[&format!("cluster.seeds={seed}")]).stop().unwrap().success());
}

/// Writes a record to a topic and reads all that it has, through whichever broker answers.
fn write_and_read(cluster: &Cluster, expected: &str) {
    let last = expected.lines().next_back().unwrap();
    let written = caudal(&cluster.addresses(), &["produce", "t"], last.as_bytes()).unwrap();
    assert!(written.status.success(), "{written:?}\n{}", cluster.brokers[0].log());
    assert_eq!(done(cluster, &["consume", "t", "-e", "-f", "%v\\n"]), expected);
}

#[test]
fn brokers_that_come_back_at_other_addresses_go_on() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 3).expect("three brokers start");
    assert!(done(&cluster, &["cluster", "health"]).starts_with("healthy"), "from its first moment");
    done(&cluster, &["topic", "create", "t", "-r", "3", "-p", "1"]);
    write_and_read(&cluster, "one\n");
    // One alone: with another one killed, there is a majority only with it.
    let data = cluster.brokers[1].data().to_owned();
    let seed = cluster.brokers[0].ready("peer").unwrap().to_owned();
    assert!(cluster.brokers.remove(1).stop().unwrap().success());
    cluster.brokers.insert(1, start(&data, &[&format!("cluster.seeds={seed}")]));
    cluster.brokers[2].kill().unwrap();
    write_and_read(&cluster, "one\ntwo\n");
    // All together: each has only the old addresses of the others.
    drop(cluster);
    let cluster = Cluster::start(folder.path(), 3).expect("they start again");
    write_and_read(&cluster, "one\ntwo\nthree\n");
    cluster.stop().unwrap();
}

#[test]
fn a_broker_that_was_removed_while_it_was_away_says_so_and_stops() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 3).expect("three brokers start");
    let mut away = cluster.brokers.remove(2);
    let node = away.ready("node").unwrap().to_owned();
    away.kill().unwrap();
    done(&cluster, &["cluster", "remove", &node, "--yes"]);
    let entry = format!("\"node_id\": {node},");
    for () in polls() {
        if !done(&cluster, &["cluster", "nodes", "--output", "json"]).contains(&entry) {
            break;
        }
    }
    // It may be ready for a moment before it hears.
    if away.restart().is_ok() {
        assert_eq!(away.wait().unwrap().code(), Some(1));
    }
    let log = away.log();
    assert!(log.contains(&format!("node {node} was removed from the cluster")), "{log}");
}

#[test]
fn a_seed_with_the_port_for_clients_is_told_from_one_that_is_away() {
    let folder = tempfile::tempdir().unwrap();
    let first = start(&folder.path().join("first"), &[]);
    let address = format!("127.0.0.1:{}", port::free().unwrap());
    let seeds = format!("cluster.seeds={}", first.address()).into();
    let mut waiting = serve(&folder.path().join("data"), &[seeds], &address)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut said = String::new();
    for () in polls() {
        let out = caudal(&address, &["cluster", "health"], b"").unwrap();
        said = String::from_utf8_lossy(&out.stderr).into_owned();
        if said.contains("peer.listen") {
            break;
        }
    }
    waiting.kill().unwrap();
    waiting.wait().unwrap();
    assert!(said.contains("must be the peer.listen address of a broker"), "{said}");
}

#[test]
fn a_broker_that_waits_for_its_cluster_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let (grpc, peer, seed) = (port::free().unwrap(), port::free().unwrap(), port::free().unwrap());
    let (address, seed) = (format!("127.0.0.1:{grpc}"), format!("127.0.0.1:{seed}"));
    let settings = [
        format!("peer.listen=127.0.0.1:{peer}").into(),
        format!("cluster.seeds=127.0.0.1:{peer},{seed}").into(),
    ];
    let mut waiting = serve(&folder.path().join("data"), &settings, &address)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut said = String::new();
    for () in polls() {
        let out = caudal(&address, &["cluster", "health"], b"").unwrap();
        assert_eq!(out.status.code(), Some(3));
        said = String::from_utf8_lossy(&out.stderr).into_owned();
        if said.contains("waiting for the cluster") {
            break;
        }
    }
    assert!(said.contains(&format!("waiting for the cluster: {seed}")), "{said}");
    // Who stays connected is served by the broker, once it has found its cluster.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (request, uri) = (v1::DescribeClusterRequest {}, format!("http://{address}"));
    let mut client = runtime.block_on(ClusterServiceClient::connect(uri)).unwrap();
    let refused = runtime.block_on(client.describe_cluster(request)).unwrap_err();
    assert!(refused.message().contains("waiting for the cluster"), "{refused}");
    assert_eq!(caudal_tests::http::get(&address, "/v1/projects/shop/topics").0, 503);
    let seeds = format!("cluster.seeds=127.0.0.1:{peer},{seed}");
    let other = start(&folder.path().join("other"), &[&format!("peer.listen={seed}"), &seeds]);
    let served = polls().any(|()| runtime.block_on(client.describe_cluster(request)).is_ok());
    waiting.kill().unwrap();
    waiting.wait().unwrap();
    drop(other);
    assert!(served, "it is told for ever that the broker is starting");
}

#[test]
fn brokers_that_come_back_at_each_others_addresses_go_on() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(folder.path(), 3).expect("three brokers start");
    done(&cluster, &["topic", "create", "t", "-r", "3"]);
    write_and_read(&cluster, "one\n");
    let (two, aside) = (&mut cluster.brokers[1..], folder.path().join("aside"));
    for broker in &mut *two {
        broker.kill().unwrap();
    }
    std::fs::rename(two[0].data(), &aside).unwrap();
    std::fs::rename(two[1].data(), two[0].data()).unwrap();
    std::fs::rename(&aside, two[1].data()).unwrap();
    std::thread::scope(|scope| {
        for broker in two {
            scope.spawn(|| broker.restart().unwrap());
        }
    });
    write_and_read(&cluster, "one\ntwo\n");
}
