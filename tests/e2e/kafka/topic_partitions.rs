//! `DescribeTopicPartitions`: its pages, and its errors.

use caudal_harness::{Broker, Fixture};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::describe_topic_partitions::{Cursor, Request, Response, Topic};
use caudal_kafka::messages::metadata;
use caudal_tests::kafka::client::Client;

async fn start() -> (Broker, Client) {
    let broker = Fixture::new().listener("kafka").topic("a -p 3").topic("ab -p 1").topic("c -p 2").broker();
    let client = Client::connect(&broker).await;
    (broker, client)
}

fn request(names: &[&str], response_partition_limit: i32, cursor: Option<(&str, i32)>) -> Request {
    Request {
        topics: names.iter().map(|name| Topic { name: (*name).into() }).collect(),
        response_partition_limit,
        cursor: cursor.map(|(name, partition_index)| Cursor { topic_name: name.into(), partition_index }),
    }
}

/// Each topic with its partitions or its error code, such as `a[0, 1] b!3`.
fn summary(response: &Response) -> String {
    let mut topics = Vec::new();
    for topic in &response.topics {
        let name = topic.name.as_deref().unwrap();
        let partitions: Vec<i32> = topic.partitions.iter().map(|it| it.partition_index).collect();
        topics.push(match topic.error_code {
            ErrorCode::NONE => format!("{name}{partitions:?}"),
            code => format!("{name}!{}", code.0),
        });
    }
    topics.join(" ")
}

/// Follows the cursors, and returns the summaries of all pages.
async fn pages(client: &mut Client, mut request: Request) -> String {
    let mut pages = Vec::new();
    loop {
        let response = client.ask(0, &request).await;
        pages.push(summary(&response));
        assert!(pages.len() < 10, "{pages:?}");
        request.cursor = response.next_cursor;
        if request.cursor.is_none() {
            return pages.join(" | ");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pages_have_every_partition_once() {
    let (_broker, mut client) = start().await;
    let single = "a[0] | a[1] | a[2] | ab[0] | c[0] | c[1]";
    for (limit, expected) in [
        (i32::MAX, "a[0, 1, 2] ab[0] c[0, 1]"),
        (6, "a[0, 1, 2] ab[0] c[0, 1]"),
        (5, "a[0, 1, 2] ab[0] c[0] | c[1]"),
        (3, "a[0, 1, 2] | ab[0] c[0, 1]"),
        (2, "a[0, 1] | a[2] ab[0] | c[0, 1]"),
        (1, single),
        (-1, single),
    ] {
        for names in [&[][..], &["c", "a", "ab", "a"][..]] {
            assert_eq!(pages(&mut client, request(names, limit, None)).await, expected, "{limit} {names:?}");
        }
    }

    let described = client.ask(0, &request(&["c"], 2, None)).await.topics.remove(0);
    let all = client.ask(12, &metadata::Request { topics: None, ..Default::default() }).await.topics;
    let metadata = all.iter().find(|topic| topic.name == described.name).unwrap();
    assert_eq!(described.topic_id, metadata.topic_id);
    for (ours, theirs) in described.partitions.iter().zip(&metadata.partitions) {
        assert_eq!(
            (ours.leader_id, ours.leader_epoch, &ours.replica_nodes, &ours.isr_nodes),
            (theirs.leader_id, theirs.leader_epoch, &theirs.replica_nodes, &theirs.isr_nodes)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_topics_and_outdated_cursors_affect_no_other_topic() {
    let (_broker, mut client) = start().await;
    for (names, cursor, expected) in [
        (&["a", "b", "c", "c!"][..], None, "a[0, 1, 2] | b!3 c[0, 1] c!!17"),
        (&["b", "c"][..], Some(("b", 1)), "b!3 c[0, 1]"),
        (&[][..], Some(("b", 1)), "c[0, 1]"),
        (&[][..], Some(("a", i32::MAX)), "a[] ab[0] c[0, 1]"),
        (&[][..], Some(("z", 0)), ""),
        (&["a", "c"][..], Some(("ab", 0)), "a!42 c!42"),
        (&["a"][..], Some(("a", -1)), "a!42"),
    ] {
        assert_eq!(pages(&mut client, request(names, 3, cursor)).await, expected, "{names:?} {cursor:?}");
    }
}
