//! A broker does not start without its cluster key once its cluster has been secured, and the audit log records a join.

use std::fs;

use caudal_harness::{Broker, Fixture, wait};
use caudal_tests::secured::{rejected, remove_marker, wait_for_audit_topic};

#[test]
fn without_a_marker_every_member_needs_the_key_even_without_its_meta_log() {
    let mut cluster = Fixture::new().secured().cluster(3);
    cluster.ok("user create ann");
    for broker in &cluster.brokers {
        wait_for_audit_topic(broker);
        wait::until("the broker knows the user", || wait::contains(broker.ok("user list"), "ann"));
    }
    cluster.stop();
    fs::remove_file(cluster.brokers[0].data().join("meta.a")).unwrap();
    for broker in &cluster.brokers {
        remove_marker(broker.data());
        assert!(rejected(broker.data(), &[]).contains("users or ACLs have been created"));
    }
}

#[test]
fn an_empty_broker_without_the_key_does_not_serve_a_cluster_with_users() {
    let first = Fixture::new().secured().setting("security.require=false").broker();
    first.ok("user create ann");
    let data = first.path("second");
    let seeds = format!("cluster.seeds={}", first.ready("peer").unwrap());
    assert!(rejected(&data, &[&seeds]).contains("users or ACLs have been created"));
    Broker::start(&data, &[&seeds, &first.key().setting(), "security.require=false"]).unwrap();
}

#[test]
fn the_audit_trail_records_a_broker_that_joins_once() {
    let mut cluster = Fixture::new().secured().cluster(1);
    // Otherwise its only replica might be placed on the broker that loses its data below.
    wait_for_audit_topic(&cluster.brokers[0]);
    cluster.join(1);
    // Without its meta log, a member asks to be admitted again.
    cluster.brokers[1].kill().unwrap();
    fs::remove_file(cluster.brokers[1].data().join("meta.a")).unwrap();
    cluster.brokers[1].restart().unwrap();
    let (first, second) = (&cluster.brokers[0], &cluster.brokers[1]);
    first.ok("topic create last-event");
    let trail =
        wait::until("the trail is written", || wait::contains(first.ok("consume __audit -e"), "last-event"));
    let joins: Vec<&str> = trail.lines().filter(|line| line.contains("broker 2 joined")).collect();
    assert!(matches!(joins[..], [join] if join.contains(second.ready("peer").unwrap())), "{trail}");
}
