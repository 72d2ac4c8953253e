//! The forms and the errors of a file of topics.

use caudal_client::administration::topics::{ConfigEntry, ConfigSource};
use proptest::prelude::*;

use super::*;
use crate::values::TOPIC_KEYS;

fn settings(text: &str) -> BTreeMap<String, String> {
    parse::declarations(text).unwrap().topics.remove(0).new_topic().configs
}

#[test]
fn every_way_to_write_a_setting_means_the_same() {
    for line in [
        r#"retention.ms = "7d""#,
        r#""retention.ms" = "7d""#,
        r#"'retention.ms' = ' 604800000 '"#,
        "retention.ms = 604_800_000",
        "retention . ms = +604800000 # a week",
        r#"retention = { ms = "1w" }"#,
    ] {
        let found = settings(&format!("[[topic]]\r\nname = \"a.b\"\r\n{line}\r\n"));
        assert_eq!(found, BTreeMap::from([("retention.ms".to_owned(), "604800000".to_owned())]), "{line}");
    }
    let found = settings(
        "[[topic]]\nname = 7\ncleanup.policy = ['compact', 'delete']\npreallocate = true\nratio = 0.10",
    );
    assert_eq!(found.into_values().collect::<Vec<_>>(), ["compact,delete", "true", "0.10"]);
}

#[test]
fn an_error_has_its_line_and_a_remedy() {
    for (text, line, part) in [
        ("", 1, "declares no topics"),
        ("[[topic]]\nname = 'a'\nretention.ms = 7d", 3, "in quotes"),
        ("[[topic]]\nname = \u{201c}a\u{201d}", 2, "U+201C"),
        ("[[topic]]\nname = 'a'\n\nname = 'b'", 4, "its own [[topic]], [[queue]] or [[acl]] line"),
        ("\n[topics.orders]\npartitions = 1", 2, "[[topic]] and name"),
        ("\n\n[[topic]]\npartitions = 1", 3, "has no name"),
        ("[[topic]]\nname = 'a'\npartitions = 0", 3, "topic a: partitions must be a positive"),
        ("[[topic]]\nname = 'a'\nflush.ms = 1\n'flush.ms' = 2", 4, "flush.ms is declared twice"),
        ("[[topic]]\nname = 'a'\n[[topic]]\nname = 'a'", 4, "already declared on line 2"),
        ("[[topic]]\nname = 'a'\nimport.source = 'x'", 3, "a migration"),
        ("[[topic]]\nname = 'a'\n[topic.config]\nflush.ms = 1", 4, "directly below the name"),
    ] {
        let errors = parse::declarations(text).unwrap_err();
        assert!(
            errors.len() == 1 && errors[0].line == line && errors[0].value.contains(part),
            "{text}: {errors:?}"
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn an_exported_topic_is_read_back_exactly(number in any::<i64>(), shift in 0..50_u32, text in "[!-~\u{7f}é]{0,8}") {
        let number = (number >> shift).wrapping_mul(1000 << (shift % 12)).to_string();
        let mut expected = BTreeMap::new();
        let mut configs = Vec::new();
        for key in TOPIC_KEYS {
            let value = if key.name.ends_with(".ms") || key.name.ends_with(".bytes") { &number } else { &text };
            let mut entry = ConfigEntry::default();
            (entry.key, entry.value, entry.source) = (key.name.to_owned(), value.clone(), ConfigSource::Topic);
            configs.push(entry);
            if !is_managed_setting(key.name) {
                expected.insert(key.name.to_owned(), value.clone());
            }
        }
        let mut topic = TopicDescription::default();
        (topic.name, topic.replicas, topic.configs) = ("a.b".to_owned(), 3, configs);
        prop_assert_eq!(settings(&write::topic(&topic).replace("partitions = 0\n", "")), expected);
    }

    #[test]
    fn any_text_gives_topics_or_errors_within_the_text(text in r#"(\[\[topic]]\n|name = 'a'\n|a\.b|[\[\]{}=,"'. \n\r1é]){0,24}"#) {
        let lines = match parse::declarations(&text) {
            Ok(found) => found.topics.iter().map(|topic| topic.line).collect::<Vec<_>>(),
            Err(errors) => errors.iter().map(|error| error.line).collect(),
        };
        let last = text.split('\n').count();
        prop_assert!(lines.iter().all(|line| (1..=last).contains(line)));
    }
}
