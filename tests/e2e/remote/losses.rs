//! Lost replicas and lost objects.

use caudal_broker::ids::TopicId;
use caudal_broker::log::paths;

use super::*;

#[test]
fn cluster_recover_keeps_the_uploaded_records_without_any_replica() {
    let site = Site::new();
    let mut cluster = site.start("data", 1);
    let id = TopicId(cluster.create("orders", 0..5).parse().unwrap());
    let broker = &mut cluster.0.brokers[0];
    broker.terminate().unwrap();
    broker.wait().unwrap();
    fs::remove_dir_all(paths::topic_dir(broker.data(), id)).unwrap();
    fs::rename(site.path("store"), site.path("unmounted")).unwrap();
    fs::create_dir(site.path("store")).unwrap();
    broker.restart().unwrap();
    cluster.fails("cluster recover orders:0 --accept-loss --yes", 0, "uploaded records are kept");
    cluster.until("cluster health", "waiting for the remote store");
    fs::rename(site.path("unmounted"), site.path("store")).unwrap();
    healthy(&cluster.0);
    assert!(cluster.upload("orders", 5..8) > 1 << 32);
    assert_eq!(cluster.ok("consume orders -e"), lines(0..8));
}

#[test]
fn verify_names_each_missing_or_damaged_object() {
    let site = Site::new();
    let cluster = site.start("data", 1);
    cluster.ok("topic create plain");
    cluster.fails("remote verify", 1, "nothing was verified");
    cluster.fails("remote verify plain", 1, "does not use tiered storage");
    cluster.create("orders", 0..1);
    for number in 1..4 {
        cluster.upload("orders", number..number + 1);
    }
    let [missing, damaged, newest] = [0, 2, 3].map(|number| site.object_with(number).unwrap());
    let mut bytes = fs::read(&damaged).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&damaged, bytes).unwrap();
    fs::remove_file(&missing).unwrap();
    fs::remove_file(&newest).unwrap();
    let (code, out, _) = cluster.run("remote verify --json", "");
    let document: Value = serde_json::from_str(&out).unwrap();
    let found = document["partitions"][0]["damage"].as_array().unwrap();
    assert_eq!((code, found.len()), (1, 3), "{out}");
    cluster.until("cluster health --json", newest.to_str().unwrap());
    for (damage, (offset, path)) in found.iter().zip([(0, missing), (2, damaged), (3, newest)]) {
        assert!(damage["first_offset"] == offset && damage["last_offset"] == offset, "{out}");
        assert!(damage["message"].as_str().unwrap().contains(path.to_str().unwrap()), "{out}");
    }
}

#[test]
fn a_missing_store_is_reported_once_a_topic_is_tiered() {
    let site = Site::new();
    fs::remove_dir(site.path("store")).unwrap();
    let cluster = site.start("data", 1);
    healthy(&cluster.0);
    cluster.ok(&format!("topic create orders {TIERED}"));
    cluster.until("cluster health --json", "remote-storage");
}
