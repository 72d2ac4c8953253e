//! Queues whose topics are compacted.

use caudal_harness::Fixture;

#[test]
fn explain_warns_about_a_compacted_topic_and_a_compacted_dead_letter_topic() {
    let broker = Fixture::new().topic("latest -c cleanup.policy=compact").topic("plain").broker();
    broker.ok("queue create reader --topic plain,latest --allow-compacted");
    broker.ok("queue create writer --topic plain --dead-letter-topic latest --allow-compacted");
    broker.ok("queue create safe --topic plain");

    for (queue, loss) in [("reader", "a record"), ("writer", "a dead letter")] {
        let findings = broker.json(format!("queue explain {queue}"))["findings"].take();
        assert_eq!(findings[0]["kind"], "topic_compacted");
        assert_eq!(findings[0]["is_problem"], false);
        let expected = format!("Topic latest is compacted, so {loss} can be removed");
        assert!(findings[0]["message"].as_str().unwrap().starts_with(&expected), "{findings}");
        assert_eq!(findings[1]["kind"], "no_lag");
    }
    assert_eq!(broker.ok("queue explain safe"), "No lag.\n");
}
