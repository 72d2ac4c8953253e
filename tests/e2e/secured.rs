//! A broker does not start without its cluster key once its data has been secured.

use caudal_harness::broker_bin::serve;
use caudal_harness::{Broker, Cli, Fixture};
use caudal_tests::secured::{rejected, remove_marker, wait_for_audit_topic};

#[test]
fn a_secured_directory_needs_its_key_or_an_explicit_setting() {
    // Without a login there is no audit topic, so only the marker shows that it was secured.
    let mut broker = Fixture::new().secured().without_waiting().broker();
    broker.kill().unwrap();
    let data = broker.data();
    for settings in [&[][..], &["security.allow_insecure=true"], &["security.require=false"]] {
        let error = rejected(data, settings);
        for advice in ["CAUDAL_CLUSTER_KEY", "--set security.key=FILE", "--set security.disabled=true"] {
            assert!(error.contains(advice), "{error}");
        }
    }
    Cli::offline().fails((serve(data, &[]), "--check"), 1);
    let error = rejected(data, &[&broker.key().setting(), "security.disabled=true"]);
    assert!(error.contains("security.disabled is true, but there is a cluster key"), "{error}");
    Broker::start(data, &["security.disabled=true"]).unwrap().ok("topic create t");
    rejected(data, &[]);
    broker.restart().unwrap();
    assert!(broker.ok("topic list").contains("\nt "));
}

#[test]
fn without_a_marker_the_audit_topic_shows_that_a_broker_was_secured() {
    let mut broker = Fixture::new().secured().topic("t").broker();
    wait_for_audit_topic(&broker);
    broker.kill().unwrap();
    remove_marker(broker.data());
    assert!(rejected(broker.data(), &[]).contains("the topic __audit has been created"));
}

#[test]
fn a_topic_that_is_only_named_like_the_audit_trail_secures_nothing() {
    let mut broker = Fixture::new().topic("__audit").broker();
    broker.kill().unwrap();
    broker.restart().unwrap();
}
