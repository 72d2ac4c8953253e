//! A tool that declares topics reads back what it has declared, or learns what to declare instead.

use caudal_kafka::messages::alter_partition_reassignments as reassignments;
use caudal_tests::kafka::admin::{TOPIC, alter_some, configs, create, topic, value};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_ratio_reads_back_as_it_was_written() {
    const RATIO: &str = "min.cleanable.dirty.ratio";
    let (_stage, mut client) = with_topic(1, &[(RATIO, "1.0")]).await;
    assert_eq!(value(&configs(&mut client, TOPIC, "t").await, RATIO).0, "1.0");
    for written in ["1", "0.50", "0.0", "1.0E-4"] {
        assert_eq!(alter_some(&mut client, "t", &[(0, RATIO, Some(written))]).await, ErrorCode::NONE);
        assert_eq!(value(&configs(&mut client, TOPIC, "t").await, RATIO).0, written);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_declaration_says_what_to_declare() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    for (key, advice) in [
        ("message.format.version", "omit it"),
        ("message.timestamp.difference.max.ms", "use message.timestamp.before.max.ms"),
    ] {
        let message = create(&mut client, topic("new", 1, &[(key, "1")]), true).await.error_message.unwrap();
        assert!(message.contains(advice) && !message.contains("did you mean"), "{message}");
    }
    let partitions = vec![reassignments::Partition { partition_index: 0, replicas: Some(vec![1, 2]) }];
    let topics = vec![reassignments::Topic { name: "t".into(), partitions }];
    let request = reassignments::Request { topics, timeout_ms: 60_000, ..Default::default() };
    let message = client.ask(0, &request).await.responses[0].partitions[0].error_message.clone().unwrap();
    assert!(message.contains("so declare 3"), "{message}");
}
