//! Tests of the table of keys, with valid and invalid values.

use std::collections::BTreeMap;

use super::*;

fn set(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

fn config(pairs: &[(&str, &str)]) -> Result<TopicConfig, Refusal> {
    TopicConfig::from_values(&resolve(&set(pairs), &TopicDefaults::default())?)
}

fn text(refusal: &Refusal) -> String {
    refusal.to_string()
}

#[test]
fn the_table_is_sound_and_its_defaults_are_the_built_in_ones() {
    for key in KEYS {
        let (text, _) = key.accepts.parse(key.default).unwrap_or_else(|why| panic!("{}: {why}", key.name));
        assert_eq!(text, key.default, "the default of {} is not in the table's spelling", key.name);
        assert_eq!(check(key.name, key.default), Ok(text));
        assert!(!key.doc.is_empty());
        assert_eq!(
            KEYS.iter().filter(|other| other.name == key.name).count(),
            1,
            "{} is there twice",
            key.name
        );
    }
    assert_eq!(config(&[]), Ok(TopicConfig::default()));
    let every_default: Vec<_> = KEYS.iter().map(|key| (key.name, key.default)).collect();
    assert_eq!(
        config(&every_default),
        Ok(TopicConfig { has_built_in_retention: false, ..TopicConfig::default() })
    );
}

#[test]
fn the_manual_has_every_key_and_its_default() {
    let page = include_str!("../../../../docs/reference/settings.md");
    let sections: Vec<&str> = page.split("\n### ").collect();
    for key in KEYS {
        let title = match key.effect {
            Effect::Acts(_) | Effect::ActsWhereSet(_) => "Supported settings",
            Effect::Only { .. } => "Fixed settings",
            Effect::Stored => "Settings without effect",
        };
        let section = sections.iter().find(|section| section.starts_with(title)).unwrap();
        let name = format!("`{}`", key.name);
        let line =
            section.lines().find(|line| line.split('|').nth(1).is_some_and(|cell| cell.contains(&name)));
        let line = line.unwrap_or_else(|| panic!("{} is not in the table of {title:?}", key.name));
        let default = if key.default.is_empty() { "empty".to_owned() } else { format!("`{}`", key.default) };
        assert!(line.split('|').nth(2).is_some_and(|cell| cell.contains(&default)), "{}: {line}", key.name);
    }
}

/// Each key of the floor level: its name, its effect, its accepted values, and its default.
const FLOOR: &str = include_str!("floor_level.txt");

/// A broker of 0.8.0 would reject another key or value, or act differently on it.
#[test]
fn a_change_of_the_keys_needs_a_level() {
    let describe = |key: &TopicKey| {
        let effect = match key.effect {
            Effect::Acts(_) | Effect::ActsWhereSet(_) => "acts",
            Effect::Only { .. } => "only",
            Effect::Stored => "stored",
        };
        format!("{} {effect} {:?} {}", key.name, key.accepts, key.default).trim_end().to_owned()
    };
    // `catalog/tests/key_index.rs` and `ids.rs` test the level of the others.
    let of_floor = KEYS.iter().filter(|key| !key_index::is_key_setting(key.name));
    assert_eq!(of_floor.map(describe).collect::<Vec<_>>(), FLOOR.lines().collect::<Vec<_>>());
}

#[test]
fn keys_that_act_reach_the_typed_configuration() {
    let config = config(&[
        ("durability", "memory"),
        ("retention.ms", "-1"),
        ("retention.bytes", "1000"),
        ("segment.bytes", " 16777216 "),
        ("segment.ms", "60000"),
        ("max.message.bytes", "2000000"),
        ("compression.type", "lz4"),
        ("message.timestamp.type", "LogAppendTime"),
        ("message.timestamp.after.max.ms", "7"),
        ("message.timestamp.before.max.ms", "8"),
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("min.compaction.lag.ms", "9"),
        ("max.compaction.lag.ms", "10"),
        ("delete.retention.ms", "11"),
        ("key.index", "true"),
        ("key.partitioner", "crc32"),
        ("dedup.window.ms", "9000"),
        ("dedup.since.ms", "5"),
    ]);
    let expected = TopicConfig {
        dedup_window_ms: 9000,
        ids_since_ms: Some(5),
        has_key_index: true,
        partitioner: Partitioner::Crc32,
        retention_ms: None,
        has_built_in_retention: false,
        retention_bytes: Some(1000),
        segment_bytes: 16 * 1024 * 1024,
        segment_ms: 60_000,
        max_message_bytes: 2_000_000,
        durability: Durability::Memory,
        paced: true,
        compression: Some(Codec::Lz4),
        append_time: true,
        timestamp_after_ms: 7,
        validation: Validation::default(),
        timestamp_before_ms: 8,
        deletes: false,
        compacts: true,
        tiering: Tiering::default(),
        importing: false,
        compaction: CompactionConfig {
            dirty_ratio_ppm: 10_000,
            min_lag_ms: 9,
            max_lag_ms: 10,
            delete_retention_ms: 11,
        },
    };
    assert_eq!(config, Ok(expected));
}

#[test]
fn the_cleanup_policy_is_a_set_and_the_lags_must_agree_only_with_compaction() {
    let policy =
        |policy| config(&[("cleanup.policy", policy)]).map(|config| (config.deletes, config.compacts));
    assert_eq!((policy("compact, delete"), policy("delete,compact")), (Ok((true, true)), Ok((true, true))));
    assert!(policy("").is_err() && policy("compacted").is_err());
    let lags =
        [("min.compaction.lag.ms", "2"), ("max.compaction.lag.ms", "1"), ("cleanup.policy", "compact")];
    assert!(config(&lags[..2]).is_ok(), "earlier releases stored such values");
    let error = config(&lags).unwrap_err().to_string();
    assert_eq!(error, "min.compaction.lag.ms=2: it must not exceed max.compaction.lag.ms=1");
}

#[test]
fn batches_are_stored_as_they_come_or_in_one_way() {
    let stored = |word: &str| config(&[("compression.type", word)]).unwrap().compression;
    assert_eq!((stored("producer"), stored("uncompressed")), (None, Some(Codec::None)));
    for codec in &Codec::ALL[1..] {
        assert_eq!(stored(codec.name()), Some(*codec));
    }
}

#[test]
fn an_unknown_key_names_the_nearest() {
    let refusal = check("retention.m", "1").unwrap_err();
    assert!(matches!(&refusal, Refusal::UnknownConfig { key, .. } if key == "retention.m"));
    assert!(text(&refusal).contains("did you mean \"retention.ms\"?"), "{refusal}");
    let hostile = check(&"é".repeat(100_000), "1").unwrap_err();
    assert!(text(&hostile).len() < 1000);
}

#[test]
fn values_outside_their_range_are_refused_and_say_what_does() {
    for (key, value, hint) in [
        ("retention.ms", "-2", "from -1"),
        ("retention.ms", "forever", "12h"),
        ("retention.bytes", "1gb", "10GiB"),
        ("retention.ms", "7d", "an integer"),
        ("retention.ms", "9223372036854775808", "an integer"),
        ("retention.bytes", "", "an integer"),
        ("segment.bytes", "1048575", "from 1048576"),
        ("segment.bytes", "2147483648", "to 2147483647"),
        ("segment.ms", "0", "from 1"),
        ("max.message.bytes", "16777217", "to 16777216"),
        ("max.message.bytes", "0", "from 61"),
        ("durability", "sync", "synced, memory"),
        ("cleanup.policy", "keep", "delete, compact"),
        ("cleanup.policy", &"delete,".repeat(100_000), "delete, compact"),
        ("compression.type", "brotli", "zstd"),
        ("unclean.leader.election.enable", "yes", "true or false"),
        ("min.cleanable.dirty.ratio", "NaN", "from 0 to 1"),
        ("leader.replication.throttled.replicas", "1", "partition:broker"),
        ("leader.replication.throttled.replicas", &["0:1"; 9000].join(","), "use *"),
    ] {
        let refusal = check(key, value).unwrap_err();
        assert!(
            matches!(&refusal, Refusal::InvalidConfigValue { key: named, .. } if named == key),
            "{refusal:?}"
        );
        assert!(text(&refusal).contains(hint), "{refusal}");
        assert!(text(&refusal).len() < 1000);
    }
}

#[test]
fn what_kafka_knows_and_we_lack_is_never_stored_as_if_it_worked() {
    for (key, value) in
        [("unclean.leader.election.enable", "TRUE"), ("unclean.leader.election.enable", "true")]
    {
        let refusal = check(key, value).unwrap_err();
        assert!(
            matches!(&refusal, Refusal::UnsupportedConfig { key: named, .. } if named == key),
            "{refusal:?}"
        );
    }
}

#[test]
fn harmless_keys_are_kept_as_they_are_set() {
    let values = resolve(&set(&[("index.interval.bytes", "512")]), &TopicDefaults::default()).unwrap();
    assert_eq!(
        values["index.interval.bytes"],
        ConfigValue { value: "512".into(), source: ConfigSource::Topic }
    );
    assert_eq!(TopicConfig::from_values(&values), Ok(TopicConfig::default()));
}

#[test]
fn a_topic_is_over_the_broker_is_over_the_built_in() {
    let defaults = TopicDefaults::new(&set(&[
        ("retention.ms", "1000"),
        ("segment.ms", "604800000"),
        ("durability", "memory"),
        ("flush.ms", "5"),
    ]))
    .unwrap();
    let values = resolve(&set(&[("durability", "synced")]), &defaults).unwrap();
    let of = |key: &str| (values[key].value.as_str(), values[key].source);
    assert_eq!(of("durability"), ("synced", ConfigSource::Topic));
    assert_eq!(of("retention.ms"), ("1000", ConfigSource::Broker));
    assert_eq!(of("flush.ms"), ("5", ConfigSource::Broker));
    assert_eq!(of("segment.ms"), ("604800000", ConfigSource::Default));
    assert!(!values.contains_key("index.interval.bytes"));
}

#[test]
fn defaults_of_the_broker_are_checked_like_a_topics() {
    assert!(TopicDefaults::new(&set(&[("retention.hours", "1")])).is_err());
    assert!(TopicDefaults::new(&set(&[("retention.ms", "x")])).is_err());
    assert!(TopicDefaults::new(&set(&[("unclean.leader.election.enable", "true")])).is_err());
    assert!(TopicDefaults::new(&set(&[("segment.bytes", "1048575")])).is_err());
}

#[test]
fn more_in_sync_replicas_than_a_majority_cannot_be_asked_for() {
    let values = |n: &str| resolve(&set(&[("min.insync.replicas", n)]), &TopicDefaults::default()).unwrap();
    for (asked, replicas, fits) in
        [("1", 1, true), ("2", 1, false), ("2", 3, true), ("3", 3, false), ("3", 5, true)]
    {
        assert_eq!(check_against_replicas(&values(asked), replicas).is_ok(), fits, "{asked} of {replicas}");
    }
}
