//! Lost replicas and lost objects.

use std::fs;

use caudal_broker::ids::TopicId;
use caudal_broker::log::paths;
use caudal_harness::wait;
use caudal_tests::disk::lines;
use caudal_tests::remote::{Site, TIERED, assert_stderr, create, upload, wait_for_stdout};

#[test]
fn cluster_recover_keeps_the_uploaded_records_without_any_replica() {
    let site = Site::create();
    let mut cluster = site.start(1);
    let id = TopicId(create(&cluster, "orders", 0..5).parse().unwrap());
    let broker = &mut cluster.brokers[0];
    broker.stop().unwrap();
    fs::remove_dir_all(paths::topic_dir(broker.data(), id)).unwrap();
    fs::rename(site.path("store"), site.path("unmounted")).unwrap();
    fs::create_dir(site.path("store")).unwrap();
    broker.restart().unwrap();
    let recovered = cluster.run("cluster recover orders:0 --accept-loss --yes --timeout 3s");
    for text in ["uploaded records are kept", "has no leader yet", "waiting for the remote store"] {
        assert!(recovered.code == 4 && recovered.stderr.contains(text), "{recovered:?}");
    }
    wait_for_stdout(&cluster, "cluster health", "waiting for the remote store");
    fs::rename(site.path("unmounted"), site.path("store")).unwrap();
    cluster.wait_until_healthy();
    assert!(upload(&cluster, "orders", 5..8) > 1 << 32);
    assert_eq!(cluster.ok("consume orders -e"), lines(0..8));
}

#[test]
fn verify_names_each_missing_or_damaged_object() {
    let site = Site::create();
    let cluster = site.start(1);
    cluster.ok("topic create plain");
    assert_stderr(&cluster, "remote verify", 1, "nothing was verified");
    assert_stderr(&cluster, "remote verify plain", 1, "does not use tiered storage");
    create(&cluster, "orders", 0..1);
    for number in 1..4 {
        upload(&cluster, "orders", number..number + 1);
    }
    wait::until("the broker has no copy", || {
        wait::equal(
            cluster.json("topic describe orders")["topics"][0]["partitions"][0]["remote"]["local_start"]
                .as_i64(),
            Some(4),
        )
    });
    let [missing, damaged, newest] = [0, 2, 3].map(|number| site.object_with(number).unwrap());
    let mut bytes = fs::read(&damaged).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&damaged, bytes).unwrap();
    fs::remove_file(&missing).unwrap();
    fs::remove_file(&newest).unwrap();
    let output = cluster.run("remote verify --json");
    let document = output.json();
    let found = document["partitions"][0]["damage"].as_array().unwrap();
    assert_eq!((output.code, found.len()), (1, 3), "{output:?}");
    wait_for_stdout(&cluster, "cluster health --json", newest.to_str().unwrap());
    for (damage, (offset, path)) in found.iter().zip([(0, missing), (2, damaged), (3, newest)]) {
        assert!(damage["first_offset"] == offset && damage["last_offset"] == offset, "{output:?}");
        assert!(damage["message"].as_str().unwrap().contains(path.to_str().unwrap()), "{output:?}");
    }
}

#[test]
fn a_missing_store_is_reported_once_a_topic_is_tiered() {
    let site = Site::create();
    fs::remove_dir(site.path("store")).unwrap();
    let cluster = site.start(1);
    cluster.wait_until_healthy();
    cluster.ok(format!("topic create orders {TIERED}"));
    wait_for_stdout(&cluster, "cluster health --json", "remote-storage");
}
