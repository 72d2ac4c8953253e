//! The guarantees that also hold with `acks=1` and on memory topics.

use caudal_kafka::messages::delete_records;
use caudal_proto::v1::OffsetAnchor;

use super::*;

const TOPICS: [(&str, &[(&str, &str)]); 3] = [
    ("synced", &[]),
    ("immediate", &[("durability", "memory"), ("memory.sync", "immediate")]),
    ("paced", &[("durability", "memory"), ("memory.sync", "paced")]),
];

const ROUNDS: i64 = 40;

async fn produce(client: &mut Client, topic: &str, number: i64) -> i64 {
    let acks = if number % 4 == 0 { -1 } else { 1 };
    let records = batch(&[number.to_string().as_bytes()], Codec::None);
    let response = client.ask(9, &produce_request(topic, acks, &[(0, records)])).await;
    response.responses[0].partition_responses[0].base_offset
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_records_are_below_the_end_offset_and_survive_a_crash_in_order() {
    let mut stage = Stage::with(&[LISTEN]).await;
    let mut client = Client::connect(&stage.broker).await;
    for (topic, configs) in TOPICS {
        stage.api.create(topic, 1, configs).await;
        for number in 0..ROUNDS {
            assert_eq!(produce(&mut client, topic, number).await, number, "{topic}");
            let end = match number % 3 {
                0 => stage.api.offset(topic, 0, OffsetAnchor::End).await,
                _ => client.ask(7, &at(topic, -1)).await.topics[0].partitions[0].offset,
            };
            assert_eq!(end, number + 1, "{topic}");
        }
    }
    for (topic, _) in TOPICS {
        produce(&mut client, topic, ROUNDS + 1).await;
    }
    stage.crash().await;
    let expected: Vec<_> =
        (0..).zip((0..ROUNDS).chain([ROUNDS + 1]).map(|number| number.to_string())).collect();
    for (topic, _) in TOPICS {
        assert_eq!(stage.api.read_all(topic, 0).await, expected, "{topic}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_records_can_be_deleted_at_once() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    for number in 0..ROUNDS {
        produce(&mut client, "t", number).await;
        // -1 stands for the end.
        let offset = if number % 2 == 0 { -1 } else { number + 1 };
        let partitions = vec![delete_records::Partition { partition_index: 0, offset }];
        let topics = vec![delete_records::Topic { name: "t".into(), partitions }];
        let response = client.ask(2, &delete_records::Request { topics, timeout_ms: 60_000 }).await;
        assert_eq!(response.topics[0].partitions[0].low_watermark, number + 1);
    }
}
