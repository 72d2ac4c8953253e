//! Translates a source topic's settings and replication factor into Caudal's.

use std::collections::BTreeMap;

use caudal_transfer_kafka::Config;

use crate::ids;

/// Settings whose effective value is copied even if it is the source broker's default, because Caudal's default may differ.
const ALWAYS_COPIED: [&str; 13] = [
    CLEANUP_POLICY,
    "compression.type",
    DELETE_RETENTION,
    "max.compaction.lag.ms",
    MAX_MESSAGE_BYTES,
    TIMESTAMP_AFTER,
    TIMESTAMP_BEFORE,
    "message.timestamp.type",
    DIRTY_RATIO,
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
    "segment.ms",
];

/// Settings that are copied only if the topic overrides them.
pub(super) const COPIED_IF_SET: [&str; 6] =
    [SEGMENT_BYTES, "durability", "memory.sync", KEY_INDEX, PARTITIONER, ids::WINDOW];

const CLEANUP_POLICY: &str = "cleanup.policy";
const DELETE_RETENTION: &str = "delete.retention.ms";
const DIRTY_RATIO: &str = "min.cleanable.dirty.ratio";
const KEY_INDEX: &str = "key.index";
const MAX_MESSAGE_BYTES: &str = "max.message.bytes";
const PARTITIONER: &str = "key.partitioner";
const SEGMENT_BYTES: &str = "segment.bytes";
const TIMESTAMP_AFTER: &str = "message.timestamp.after.max.ms";
const TIMESTAMP_BEFORE: &str = "message.timestamp.before.max.ms";
/// The predecessor of both timestamp limits, up to Kafka 3.9.
const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";

/// The built-in value of `dedup.window.ms`.
const DEFAULT_WINDOW_MS: &str = "604800000";

/// Caudal's largest batch, and its smallest segment.
pub(super) const MESSAGE_BYTES_MAX: i64 = 16 << 20;
const SEGMENT_BYTES_MIN: i64 = 1 << 20;

/// The settings of a copy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// The values to set on the target topic.
    pub values: BTreeMap<String, String>,
    /// One sentence for each setting that is changed or omitted.
    pub changes: Vec<String>,
}

impl Settings {
    pub(super) fn translate(source: &[Config]) -> Settings {
        let mut settings = Settings::default();
        let is_indexed = source.iter().any(|config| config.name == KEY_INDEX && config.value == "true");
        for config in source {
            let (name, value, is_set) = (config.name.as_str(), config.value.as_str(), config.is_override);
            // The partitioner can be a broker default on either side. Older targets do not know it, so it is not always copied.
            let places_keys = name == PARTITIONER && (is_indexed || value != "murmur2");
            // So can the window of ids.
            let changes_window = name == ids::WINDOW && value != DEFAULT_WINDOW_MS;
            if ALWAYS_COPIED.contains(&name)
                || places_keys
                || changes_window
                || ids::is_maintained(name)
                || crate::tiering::is_setting(name)
                || (is_set && COPIED_IF_SET.contains(&name))
            {
                settings.values.insert(name.to_owned(), equivalent(name, value));
            } else if is_set && crate::schemas::is_setting(name) {
                settings.values.insert(name.to_owned(), value.to_owned());
            } else if is_set && name != TIMESTAMP_DIFFERENCE {
                settings.changes.push(format!("{name}={value} is omitted: it does not apply to Caudal"));
            }
        }
        if let Some(difference) = source.iter().find(|setting| setting.name == TIMESTAMP_DIFFERENCE) {
            for name in [TIMESTAMP_AFTER, TIMESTAMP_BEFORE] {
                if settings.number(name).is_none_or(|limit| limit == i64::MAX) {
                    settings.values.insert(name.to_owned(), difference.value.clone());
                }
            }
        }
        // An empty policy keeps all records.
        if settings.values.get(CLEANUP_POLICY).is_some_and(String::is_empty) {
            let unlimited = [(CLEANUP_POLICY, "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
            settings.values.extend(unlimited.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        settings.fit_sizes();
        settings
    }

    /// For a compacted topic, how long the source keeps a tombstone, in milliseconds.
    pub(super) fn tombstone_lifetime_ms(&self) -> Option<i64> {
        let is_compacted = self.values.get(CLEANUP_POLICY).is_some_and(|policy| policy.contains("compact"));
        is_compacted.then(|| self.number(DELETE_RETENTION).unwrap_or(i64::MAX))
    }

    fn fit_sizes(&mut self) {
        if self.number(MAX_MESSAGE_BYTES).is_some_and(|bytes| bytes > MESSAGE_BYTES_MAX) {
            self.replace(
                MAX_MESSAGE_BYTES,
                MESSAGE_BYTES_MAX,
                "that is the maximum, so declare it in your tools",
            );
        }
        match self.number(SEGMENT_BYTES) {
            Some(bytes) if bytes < SEGMENT_BYTES_MIN => {
                self.replace(SEGMENT_BYTES, SEGMENT_BYTES_MIN, "that is the minimum");
            }
            Some(bytes) if bytes > i64::from(i32::MAX) => {
                self.replace(SEGMENT_BYTES, i32::MAX.into(), "that is the maximum");
            }
            _ => {}
        }
    }

    fn number(&self, name: &str) -> Option<i64> {
        self.values.get(name)?.parse().ok()
    }

    fn replace(&mut self, name: &str, value: i64, reason: &str) {
        let before = self.values.insert(name.to_owned(), value.to_string()).unwrap_or_default();
        self.changes.push(format!("{name}={before} becomes {value}: {reason}"));
    }
}

/// The value with the same meaning in Caudal. Kafka and Redpanda have more ways to say "no limit".
pub(super) fn equivalent(name: &str, value: &str) -> String {
    let is_negative = value.parse::<i64>().is_ok_and(|number| number < 0);
    match name {
        "retention.ms" | "retention.bytes" if is_negative => "-1".to_owned(),
        DELETE_RETENTION | "segment.ms" if is_negative => i64::MAX.to_string(),
        "compression.type" if value == "none" => "uncompressed".to_owned(),
        ids::SINCE => ids::ALWAYS.to_owned(),
        _ => value.replace(' ', ""),
    }
}

/// Whether two values of a setting mean the same. Brokers before release 0.5 store a ratio of `1.0` as `1`.
pub(super) fn is_same(name: &str, one: &str, other: &str) -> bool {
    one == other || (name == DIRTY_RATIO && one.parse::<f64>().is_ok_and(|ratio| other.parse() == Ok(ratio)))
}

/// The replication factor of a copy: the source's, rounded up to 1, 3 or 5, and then down to what `brokers` can hold.
pub(super) fn replication_factor(source: usize, brokers: usize) -> i32 {
    let fitting = [5, 3].into_iter().find(|&factor| source + 1 >= factor && brokers >= factor);
    fitting.unwrap_or(1) as i32
}

/// Whether a copy's setting needs no change. A copy that has grown may have more routes than its source, and cannot lose them.
pub(super) fn is_current(name: &str, source: &str, copy: &str) -> bool {
    is_same(name, source, copy) || (name == ids::ROUTES && ids::routes(source).is_subset(&ids::routes(copy)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A name that begins with `+` is set on the topic.
    fn translate(pairs: &[(&str, &str)]) -> Settings {
        let source = pairs.iter().map(|&(name, value)| Config {
            name: name.trim_start_matches('+').to_owned(),
            value: value.to_owned(),
            is_override: name.starts_with('+'),
        });
        Settings::translate(&source.collect::<Vec<_>>())
    }

    fn values(settings: &Settings) -> Vec<String> {
        settings.values.iter().map(|(name, value)| format!("{name}={value}")).collect()
    }

    #[test]
    fn a_ratio_keeps_its_spelling_and_is_compared_as_a_number() {
        assert_eq!(equivalent(DIRTY_RATIO, "1.0"), "1.0");
        assert!(is_same(DIRTY_RATIO, "1.0", "1") && !is_same(DIRTY_RATIO, "1.0", "0.1"));
    }

    #[test]
    fn retention_is_copied_even_if_it_is_the_default_of_the_source_broker() {
        let settings =
            translate(&[("retention.ms", "-5"), ("segment.bytes", "1073741824"), ("flush.ms", "1")]);
        assert_eq!(values(&settings), ["retention.ms=-1"]);
        assert!(settings.changes.is_empty());
    }

    #[test]
    fn every_override_that_is_not_copied_exactly_is_listed() {
        let settings = translate(&[
            ("+min.insync.replicas", "2"),
            ("+max.message.bytes", "104857600"),
            ("+segment.bytes", "1024"),
        ]);
        assert_eq!(values(&settings), ["max.message.bytes=16777216", "segment.bytes=1048576"]);
        let listed: Vec<_> = settings.changes.iter().filter_map(|change| change.split('=').next()).collect();
        assert_eq!(listed, ["min.insync.replicas", "max.message.bytes", "segment.bytes"]);
    }

    #[test]
    fn the_old_timestamp_limit_applies_unless_a_new_one_is_set() {
        let settings = translate(&[("+message.timestamp.difference.max.ms", "9"), (TIMESTAMP_AFTER, "5")]);
        assert_eq!(values(&settings), [format!("{TIMESTAMP_AFTER}=5"), format!("{TIMESTAMP_BEFORE}=9")]);
    }

    #[test]
    fn the_settings_of_ids_are_copied_only_from_a_topic_that_uses_them() {
        assert!(translate(&[(ids::WINDOW, DEFAULT_WINDOW_MS)]).values.is_empty());

        let settings = translate(&[(ids::WINDOW, "5"), (ids::SINCE, "1700"), (ids::ROUTES, "murmur2/2")]);
        assert_eq!(values(&settings), ["dedup.routes=murmur2/2", "dedup.since.ms=0", "dedup.window.ms=5"]);
        assert!(is_current(ids::ROUTES, "murmur2/2", "murmur2/1,murmur2/2"));
        assert!(!is_current(ids::ROUTES, "murmur2/2,crc32/3", "murmur2/2"));
    }

    #[test]
    fn an_empty_cleanup_policy_keeps_all_records() {
        let settings = translate(&[("+cleanup.policy", ""), ("retention.ms", "1000")]);
        assert_eq!(values(&settings), ["cleanup.policy=delete", "retention.bytes=-1", "retention.ms=-1"]);
    }

    #[test]
    fn the_replication_factor_is_rounded_up_if_there_are_enough_brokers() {
        assert_eq!([1, 2, 3, 4, 5, 7].map(|source| replication_factor(source, 9)), [1, 3, 3, 5, 5, 5]);
        assert_eq!([1, 2, 3, 4].map(|brokers| replication_factor(5, brokers)), [1, 1, 3, 3]);
    }
}
