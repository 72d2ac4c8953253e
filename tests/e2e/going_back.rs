//! The script of `docs/guides/going-back-to-kafka.md` that finds records which Kafka would reject. `.ci/long` copies them to Kafka.

use caudal_harness::{Broker, Fixture};
use caudal_tests::repository::in_repository;

const TOPICS: &str = "keyless expiring large future intact empty";

/// Runs commands in which `caudal` is the binary under test, with the topics as their arguments.
fn shell(broker: &Broker, commands: &str) -> String {
    let script = format!("caudal() {{ \"$0\" \"$@\"; }}\n{commands}");
    broker.wrapped(["bash", "-ec", &script]).ok(TOPICS)
}

#[test]
fn the_guide_finds_the_records_that_the_settings_reject_and_its_remedies_keep_them() {
    let guide = std::fs::read_to_string(in_repository("docs/guides/going-back-to-kafka.md")).unwrap();
    let script = guide.split("```").find(|block| block.contains("keyless")).unwrap().trim_start_matches("sh");

    let broker = Fixture::new().broker();
    broker.ok(format!("topic create {TOPICS} -c message.timestamp.after.max.ms=9223372036854775807"));
    for topic in ["keyless", "expiring"] {
        broker.input("no key\n").ok(["produce", topic]);
    }
    broker.input("x".repeat(30_000)).ok(format!("produce large -H padding={}", "y".repeat(30_000)));
    broker.input("4102444800000,in 2100\n").ok(r"produce future -f %d,%v\n");
    broker.input(r#"{"key": "", "value": null}"#).ok("produce intact -f json");

    for change in [
        "keyless --set cleanup.policy=compact",
        "expiring --set cleanup.policy=compact,delete",
        "large --set max.message.bytes=50000",
        "future --set message.timestamp.after.max.ms=3600000",
        "intact --set cleanup.policy=compact",
    ] {
        broker.ok(format!("topic alter --yes {change}"));
    }

    let remedies = shell(&broker, script);
    let [keyless, expiring, large, future] = Vec::from_iter(remedies.lines())[..] else {
        panic!("{remedies}")
    };
    assert!(keyless.contains("keyless --set cleanup.policy=delete --set retention.ms=-1"), "{keyless}");
    assert!(expiring.contains("expiring --set cleanup.policy=delete  # was compact,delete"), "{expiring}");
    assert!(large.contains("large --set max.message.bytes=60"), "{large}");
    assert!(future.contains("future --set message.timestamp.after.max.ms="), "{future}");

    shell(&broker, &remedies);
    assert_eq!(shell(&broker, script), "");

    // Each topic now accepts its own records, as its copy must.
    for topic in ["keyless", "expiring", "large", "future"] {
        let records = broker.ok(format!("consume {topic} -e -f json"));
        assert_eq!(records.lines().count(), 1, "{topic}");
        broker.input(records).ok(format!("produce {topic} -f json"));
    }
}
