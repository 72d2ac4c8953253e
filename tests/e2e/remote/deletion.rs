//! Deleted topics leave the store.

use super::*;

#[test]
fn a_deletion_outlasts_an_outage_and_a_restart_and_spares_the_recreated_topic() {
    let site = Site::new();
    let mut cluster = site.start("data", 1);
    cluster.ok("topic create plain");
    cluster.ok("remote list");
    assert_eq!(fs::read_dir(site.path("store")).unwrap().count(), 0);
    let deleted = site.path(&format!("store/topics/{}", cluster.create("orders", 0..5)));

    // An empty mount point takes the place of the store.
    cluster.0.brokers[0].kill().unwrap();
    fs::rename(site.path("store"), site.path("unmounted")).unwrap();
    fs::create_dir(site.path("store")).unwrap();
    cluster.0.brokers[0].restart().unwrap();
    cluster.ok("topic delete orders --yes");
    cluster.ok(&format!("topic create orders {TIERED}"));
    cluster.run("produce orders", &lines(5..8));
    cluster.until("cluster health", "is not the cluster's remote store");
    cluster.0.brokers[0].kill().unwrap();
    fs::remove_dir(site.path("store")).expect("nothing is written to the wrong store");
    fs::rename(site.path("unmounted"), site.path("store")).unwrap();
    cluster.0.brokers[0].restart().unwrap();

    assert!(
        polls().any(|()| files(&deleted).iter().all(|file| file.ends_with("tombstone"))),
        "{:?}",
        files(&deleted)
    );
    cluster.upload("orders", 8..9);
    drop(cluster);
    let new = site.start("new", 1);
    assert_eq!(new.json(RECOVER_ALL)["topics"].as_array().unwrap().len(), 1);
    assert_eq!(new.ok("consume orders -e"), lines(5..9));
}
