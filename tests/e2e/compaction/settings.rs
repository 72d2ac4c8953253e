//! The cleanup policies, changes between them, and what operators see of the cleaning.

use caudal_tests::http::scrape;

use super::{
    KEPT, TOPIC, describe, read, start, wait_for_cleaning, wait_for_only_copy, wait_until, write,
    write_changes,
};
use crate::recover::{done, run};

#[test]
fn an_existing_topic_can_be_compacted_and_return_to_deletion() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = start(directory.path(), 1, &[("cleanup.policy", "delete")]);
    write_changes(&cluster);
    done(&cluster, &["produce", TOPIC], "keyless\n");
    done(&cluster, &["topic", "alter", TOPIC, "--set", "cleanup.policy=compact", "--dry-run"], "");
    cluster.brokers[0].kill().unwrap();
    cluster.brokers[0].restart().unwrap();
    assert_eq!(read(&cluster, &[]).lines().count(), 8);
    assert!(describe(&cluster.brokers[0])["compaction"].is_null());

    done(&cluster, &["topic", "alter", TOPIC, "--set", "cleanup.policy=compact"], "");
    wait_for_cleaning(&cluster.brokers[0], 8);
    let kept = format!("{KEPT}7 NULL=keyless\n");
    assert_eq!(read(&cluster, &[]), kept);

    done(&cluster, &["topic", "alter", TOPIC, "--set", "cleanup.policy=delete"], "");
    cluster.brokers[0].kill().unwrap();
    cluster.brokers[0].restart().unwrap();
    assert_eq!(read(&cluster, &[]), kept);
}

#[test]
fn only_a_policy_with_delete_allows_trims_and_applies_retention() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = start(directory.path(), 1, &[("retention.ms", "1")]);
    write_changes(&cluster);
    wait_for_only_copy(&cluster.brokers[0]);
    let trim = ["topic", "trim", TOPIC, "--before-offset", "2"];
    for more in [&["--yes"][..], &["--dry-run"], &[]] {
        let (code, _, error) = run(&cluster, &[&trim, more].concat(), "");
        assert!(code == 1 && error.contains("cleanup.policy is compact"), "{more:?}: {code} {error}");
    }
    assert_eq!(read(&cluster, &[]), KEPT);

    let both =
        ["topic", "alter", TOPIC, "--set", "cleanup.policy=compact,delete", "--set", "retention.ms=-1"];
    done(&cluster, &both, "");
    wait_until("the trim is accepted", || run(&cluster, &[&trim[..], &["--yes"]].concat(), "").0 == 0);
    write(&cluster, "d second-d\n");
    wait_for_cleaning(&cluster.brokers[0], 8);
    assert_eq!(read(&cluster, &[]), "5 c=NULL\n6 a=third-a\n7 d=second-d\n");

    done(&cluster, &["topic", "alter", TOPIC, "--set", "retention.ms=1"], "");
    wait_until("retention has deleted the clean records", || describe(&cluster.brokers[0])["log_start"] == 8);
    assert_eq!(read(&cluster, &[]), "");
}

#[test]
fn describe_and_the_metrics_show_the_progress_of_cleaning() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = start(directory.path(), 1, &[("min.compaction.lag.ms", "3600000")]);
    let broker = &cluster.brokers[0];
    let metric = |name: &str| scrape(broker).get(&format!("caudal_compaction_{name}")).copied();
    let of_topic = |name: &str| metric(&format!("{name}{{topic=\"{TOPIC}\"}}"));
    write_changes(&cluster);
    let dirty = describe(broker)["compaction"].take();
    assert!(dirty["dirty_bytes"].as_u64() > Some(0) && dirty["last_cleaned_ms"].is_null(), "{dirty}");
    assert!(of_topic("dirty_bytes") > Some(0.0));
    assert_eq!((of_topic("clean_bytes"), of_topic("last_cleaning_timestamp_seconds")), (Some(0.0), None));
    assert!(done(&cluster, &["topic", "describe", TOPIC], "").contains(" never "));

    done(&cluster, &["topic", "alter", TOPIC, "--unset", "min.compaction.lag.ms"], "");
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
    wait_until("the removed records are counted", || metric("removed_records_total") == Some(3.0));
    assert!(metric("read_bytes_total") > Some(0.0) && metric("stuck_partitions") == Some(0.0));
}
