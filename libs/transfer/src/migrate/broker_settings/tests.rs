//! The comparison, with values as several releases of Kafka report them.

use super::*;

const WEEK_MS: &str = "604800000";
const UNLIMITED: &str = "9223372036854775807";

/// Some of Caudal's defaults.
const TARGET: &[(&str, &str)] = &[
    ("group.initial.rebalance.delay.ms", "500"),
    ("group.max.session.timeout.ms", "1800000"),
    ("group.max.size", "5000"),
    ("log.cleanup.policy", "delete"),
    ("log.message.timestamp.after.max.ms", "3600000"),
    ("log.message.timestamp.before.max.ms", UNLIMITED),
    ("log.retention.bytes", "-1"),
    ("log.retention.ms", WEEK_MS),
    ("log.roll.ms", WEEK_MS),
    ("message.max.bytes", "1048588"),
    ("num.partitions", "1"),
    ("offsets.retention.minutes", "10080"),
];

fn values(pairs: &[(&str, &str)]) -> Values {
    pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn configs(pairs: &[(&str, &str)]) -> Vec<Config> {
    values(pairs).into_iter().map(|(name, value)| Config { name, value, is_override: false }).collect()
}

fn advice(source: &[(&str, &str)]) -> Vec<String> {
    let comparison = compare(&configs(source), &BTreeMap::from([(1, values(TARGET))]));
    comparison.differences.into_iter().map(|difference| difference.advice).collect()
}

#[test]
fn the_defaults_of_kafka_2_differ_only_in_the_limit_of_timestamps() {
    let source = [
        ("group.initial.rebalance.delay.ms", "3000"),
        ("group.max.session.timeout.ms", "300000"),
        ("group.max.size", "2147483647"),
        ("log.message.timestamp.difference.max.ms", UNLIMITED),
        ("log.retention.hours", "168"),
        ("log.roll.hours", "168"),
        ("message.max.bytes", "1000012"),
    ];
    assert_eq!(advice(&source), [format!("set topic.message.timestamp.after.max.ms={UNLIMITED}")]);
}

#[test]
fn the_retention_in_the_finest_unit_applies() {
    let ms = "log.retention.ms";
    let minutes = "log.retention.minutes";
    let hours = "log.retention.hours";
    assert_eq!(advice(&[(ms, HIDDEN), (minutes, HIDDEN), (hours, "2")]), ["set topic.retention.ms=7200000"]);
    assert_eq!(advice(&[(ms, HIDDEN), (minutes, "3"), (hours, "2")]), ["set topic.retention.ms=180000"]);
    assert_eq!(advice(&[(hours, "-1")]), ["set topic.retention.ms=-1"]);
    assert_eq!(advice(&[("log.cleanup.policy", ""), (hours, "168")]), ["set topic.retention.ms=-1"]);
    assert!(advice(&[(ms, WEEK_MS), (hours, "2")]).is_empty());
}

#[test]
fn the_advice_stays_within_what_caudal_accepts() {
    let retention = "offsets.retention.minutes";
    assert_eq!(advice(&[(retention, "10081")]), ["set offset_retention=10081m"]);
    assert_eq!(advice(&[(retention, "2147483647")]), ["set offset_retention=36500d, which is the maximum"]);
    assert_eq!(advice(&[(retention, "forever")]), ["see the setting offset_retention"]);
    assert!(
        advice(&[("message.max.bytes", "52428800")])[0].starts_with("set topic.max.message.bytes=16777216,")
    );
    assert_eq!(advice(&[("group.max.session.timeout.ms", "3600000")]), ["lower their session.timeout.ms"]);
    assert!(advice(&[("group.share.delivery.count.limit", "9")])[0].contains("on each share group"));
}

#[test]
fn each_target_broker_is_compared_and_the_order_of_a_list_is_ignored() {
    let target =
        |partitions| values(&[("num.partitions", partitions), ("log.cleanup.policy", "compact,delete")]);
    let targets = BTreeMap::from([(1, target("1")), (2, target("4")), (3, target("1"))]);
    let source = configs(&[("num.partitions", "4"), ("log.cleanup.policy", "delete, compact")]);
    let warnings = compare(&source, &targets).warnings();
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[0].contains("num.partitions=4, but Caudal has 1 on nodes 1, 3,"), "{warnings:?}");
    assert!(
        warnings[1].contains("does not report log.retention.ms, offsets.retention.minutes"),
        "{warnings:?}"
    );
}
