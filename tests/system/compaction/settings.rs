//! The cleanup policies, changes between them, and what operators see of the cleaning.

use caudal_harness::wait;
use caudal_tests::compacted_topic::{
    KEPT, TOPIC, describe, read, start, wait_for_cleaning, wait_for_only_copy, write, write_changes,
};
use caudal_tests::http::scrape;
use caudal_tests::outcome::Outcome;

#[test]
fn an_existing_topic_can_be_compacted_and_return_to_deletion() {
    let mut cluster = start(1, &[("cleanup.policy", "delete")]);
    write_changes(&cluster);
    cluster.input("keyless\n").ok("produce users");
    cluster.ok("topic alter users --set cleanup.policy=compact --dry-run");
    cluster.brokers[0].kill().unwrap();
    cluster.brokers[0].restart().unwrap();
    assert_eq!(read(&cluster, &[]).lines().count(), 8);
    assert!(describe(&cluster.brokers[0])["compaction"].is_null());

    cluster.ok("topic alter --yes users --set cleanup.policy=compact");
    wait_for_cleaning(&cluster.brokers[0], 8);
    let kept = format!("{KEPT}7 NULL=keyless\n");
    assert_eq!(read(&cluster, &[]), kept);

    cluster.ok("topic alter --yes users --set cleanup.policy=delete");
    cluster.brokers[0].kill().unwrap();
    cluster.brokers[0].restart().unwrap();
    assert_eq!(read(&cluster, &[]), kept);
}

#[test]
fn only_a_policy_with_delete_allows_trims_and_applies_retention() {
    let cluster = start(1, &[("retention.ms", "1ms")]);
    write_changes(&cluster);
    wait_for_only_copy(&cluster.brokers[0]);
    let trim = "topic trim users --before-offset 2";
    for more in ["--yes", "--dry-run", ""] {
        cluster.run((trim, more)).assert_fails(1, "cleanup.policy is compact");
    }
    assert_eq!(read(&cluster, &[]), KEPT);

    cluster.ok("topic alter --yes users --set cleanup.policy=compact,delete --set retention.ms=-1");
    wait::until("the trim is accepted", || Ok(cluster.run((trim, "--yes")).success()?));
    write(&cluster, "d second-d\n");
    wait_for_cleaning(&cluster.brokers[0], 8);
    assert_eq!(read(&cluster, &[]), "5 c=NULL\n6 a=third-a\n7 d=second-d\n");

    cluster.ok("topic alter --yes users --set retention.ms=1ms");
    wait::until("retention has deleted the clean records", || {
        wait::equal(&describe(&cluster.brokers[0])["log_start"], 8)
    });
    assert_eq!(read(&cluster, &[]), "");
}

#[test]
fn describe_and_the_metrics_show_the_progress_of_cleaning() {
    let cluster = start(1, &[("min.compaction.lag.ms", "3600000")]);
    let broker = &cluster.brokers[0];
    let metric = |name: &str| scrape(broker).get(&format!("caudal_compaction_{name}")).copied();
    let of_topic = |name: &str| metric(&format!("{name}{{topic=\"{TOPIC}\"}}"));
    write_changes(&cluster);
    let dirty = describe(broker)["compaction"].take();
    assert!(dirty["dirty_bytes"].as_u64() > Some(0) && dirty["last_cleaned_ms"].is_null(), "{dirty}");
    assert!(of_topic("dirty_bytes") > Some(0.0));
    assert_eq!((of_topic("clean_bytes"), of_topic("last_cleaning_timestamp_seconds")), (Some(0.0), None));
    assert!(cluster.ok("topic describe users").contains(" never "));

    cluster.ok("topic alter --yes users --unset min.compaction.lag.ms");
    wait_for_only_copy(broker);
    let clean = describe(broker)["compaction"].take();
    assert!(
        clean["dirty_bytes"] == 0 && clean["clean_bytes"].as_u64() > Some(0) && clean["stuck"].is_null(),
        "{clean}"
    );
    assert_eq!(
        (of_topic("dirty_bytes"), of_topic("clean_bytes")),
        (Some(0.0), clean["clean_bytes"].as_f64())
    );
    let last_cleaned_ms = of_topic("last_cleaning_timestamp_seconds").unwrap() * 1e3;
    assert_eq!(Some(last_cleaned_ms.round()), clean["last_cleaned_ms"].as_f64());
    wait::until("the removed records are counted", || {
        wait::equal(metric("removed_records_total"), Some(3.0))
    });
    assert!(metric("read_bytes_total") > Some(0.0) && metric("stuck_partitions") == Some(0.0));
}
