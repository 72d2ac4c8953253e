//! Which changes count as destructive.

use super::*;

/// 1,000 records of 100 bytes, of which the first 200 are only in tiered storage.
fn contents(retained_start: i64) -> Contents {
    let partition = PartitionContents {
        partition: 3,
        log_start: 0,
        local_start: 200,
        retained_start,
        end: 1000,
        bytes: 100_000,
    };
    Contents { records: 1000, partitions: vec![partition], is_complete: true }
}

fn change(policy: &str, key: &str, before: &str, after: &str) -> SettingsChange {
    let mut change = SettingsChange::new([("cleanup.policy", policy), ("retention.ms", "604800000")]);
    change.alter(key, before, after);
    change
}

#[test]
fn only_a_change_that_retains_less_is_examined() {
    for (policy, key, before, after, expected) in [
        ("delete", "retention.ms", "-1", "1000", true),
        ("delete", "retention.bytes", "1000", "999", true),
        ("delete", "retention.ms", "999", "1000", false),
        ("delete", "retention.ms", "1000", "-1", false),
        ("compact", "retention.ms", "1000", "1", false),
        ("compact", "cleanup.policy", "compact", "compact,delete", true),
        ("compact", "cleanup.policy", "compact", "", true),
        ("delete", "cleanup.policy", "", "compact", true),
        ("delete", "cleanup.policy", "compact,delete", "compact", false),
        ("compact", "min.compaction.lag.ms", "1000", "", true),
        ("compact", "delete.retention.ms", "", "0", true),
        ("delete", "delete.retention.ms", "1000", "0", false),
        ("delete", "import.source", "old", "", true),
        ("delete", "segment.ms", "1000", "1", false),
    ] {
        assert_eq!(
            change(policy, key, before, after).retains_less(),
            expected,
            "{policy} {key} {before} {after}"
        );
    }
}

#[test]
fn a_lower_limit_is_a_loss_only_if_stored_records_exceed_it() {
    let minutes = change("delete", "retention.ms", "604800000", "360000");
    assert_eq!(minutes.retained_since(1_000_000), Some(i64::MAX));
    let hours = change("delete", "retention.ms", "604800000", "7200000");
    assert_eq!(hours.retained_since(9_000_000), Some(9_000_000 - 7_200_000 + HORIZON_MS));
    assert_eq!(hours.loss("t", &contents(0)), None);
    let waiting = Contents { partitions: vec![contents(0).partitions[0]; 19], ..contents(0) };
    assert!(hours.loss("timer.waiting", &waiting).unwrap().text.contains("waiting records of queue timer"));
    let loss = minutes.loss("t", &contents(1000)).unwrap();
    assert_eq!(
        loss.text,
        "topic t loses about 1,000 of its 1,000 records within an hour, because it keeps records for 6 minutes"
    );

    let start = |change: SettingsChange| change.loss("t", &contents(0)).map(|loss| loss.new_starts[&3]);
    assert_eq!(start(change("delete", "retention.bytes", "-1", "25000")), Some(750));
    assert_eq!(start(change("delete", "retention.bytes", "-1", "100000")), None);
    assert_eq!(start(change("delete", "remote.storage.enable", "true", "false")), Some(200));
}

#[test]
fn a_new_cleanup_policy_is_a_loss_even_for_recent_records() {
    let deletes = change("compact", "cleanup.policy", "compact", "delete");
    assert!(
        deletes
            .loss("t", &contents(0))
            .unwrap()
            .text
            .ends_with("1,000 records, and keeps records for 7 days")
    );
    let compacts = change("delete", "cleanup.policy", "delete", "compact");
    assert!(compacts.loss("t", &contents(0)).unwrap().text.contains("a later record"));
}

#[test]
fn an_empty_topic_loses_nothing_but_an_unknown_one_may() {
    let shorter = change("delete", "retention.ms", "1000", "1");
    let empty = Contents { is_complete: true, ..Contents::default() };
    assert_eq!(shorter.loss("t", &empty), None);
    assert_eq!(moved_keys("t", true, &empty), None);

    assert!(shorter.loss("t", &Contents::default()).unwrap().text.contains("cannot be counted"));
    assert!(moved_keys("t", true, &Contents::default()).is_some());
}

#[test]
fn validation_is_weaker_only_if_no_other_setting_keeps_its_level() {
    const VALUE: &str = "schema.validation.value";
    const ALIAS: &str = "confluent.value.schema.validation";
    for (other, key, before, after, expected) in [
        ((ALIAS, "false"), VALUE, "full", "none", true),
        ((ALIAS, "false"), VALUE, "full", "id", true),
        ((ALIAS, "false"), VALUE, "id", "", true),
        ((ALIAS, "false"), VALUE, "id", "full", false),
        ((ALIAS, "TRUE"), VALUE, "id", "none", false),
        ((VALUE, "none"), ALIAS, "true", "false", true),
        ((VALUE, "full"), ALIAS, "true", "false", false),
        ((VALUE, "full"), "schema.validation.key", "id", "none", true),
    ] {
        let mut change = SettingsChange::new([other]);
        change.alter(key, before, after);
        assert_eq!(change.weaker_validation("t").is_some(), expected, "{other:?} {key} {before} {after}");
    }
}

#[test]
fn a_search_finds_the_first_retained_offset_within_a_percent() {
    // Each record is appended at the time of its offset.
    for (since_ms, rounds_max) in [(0, 1), (1, 11), (37, 11), (640, 11), (5000, 11), (i64::MAX, 0)] {
        let mut partitions = contents(0).partitions;
        let mut search = AgeSearch::new(&mut partitions, since_ms);
        let mut rounds = 0;
        while let [(partition, offset)] = search.probes()[..] {
            search.report(partition, Some(offset));
            rounds += 1;
            assert!(rounds <= rounds_max, "{since_ms}");
        }

        let exact = since_ms.min(1000);
        assert!((exact - exact / 100..=exact).contains(&partitions[0].retained_start), "{since_ms}");
    }
}

#[test]
fn a_confirmed_estimate_covers_a_tenth_more() {
    assert!(!exceeds_estimate(110, 100) && !exceeds_estimate(UNCOUNTED, UNCOUNTED));
    assert!(exceeds_estimate(111, 100) && exceeds_estimate(1, 0) && exceeds_estimate(UNCOUNTED, 100));
    assert!(exceeds_estimate(1, UNCOUNTED) && !exceeds_estimate(0, UNCOUNTED));
}
