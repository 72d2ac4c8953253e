//! The calls of the SDK that no command makes. The commands cover those of `Admin`.

use std::time::Duration;

use caudal_client::{Assignment, Client, ErrorKind, NewRecord, Start};
use caudal_harness::{Fixture, wait};
use caudal_tests::round_trips::Distant;
use caudal_tests::sdk;

use super::{Counts, assert_all_flat, names};

async fn calls(distant: &Distant, size: usize) -> Counts {
    let client = sdk::connect(distant).await;
    let topics = names("t", size);
    let partitions = 0..i32::try_from(size).unwrap();
    let mut counts = Counts::new();
    let mut end = |name: &str| {
        counts.push((name.to_owned(), distant.finish()));
        distant.begin();
    };

    let mut records: Vec<_> = topics.iter().map(|topic| NewRecord::to(topic).value("a")).collect();
    records.extend(partitions.clone().map(|partition| NewRecord::to("wide").partition(partition).value("a")));
    distant.begin();
    let producer = client.producer().build().await.unwrap();
    producer.send_all(&records).await.unwrap().acknowledged().await.unwrap();
    end("send_all");

    for (start, first) in [(Start::Start, 0), (Start::End, 1), (Start::BeforeEnd(1), 0)] {
        let mut consumer = client.consumer().build().await.unwrap();
        for partition in partitions.clone() {
            assert_eq!(consumer.assign("wide", partition, start).await.unwrap(), first);
        }
        end(&format!("assign at {start:?}"));
    }

    let mut consumer = client.consumer().build().await.unwrap();
    let all =
        records.iter().map(|it| Assignment::new(it.topic, it.partition.unwrap_or(0), Start::Start).until(1));
    consumer.assign_many(&all.collect::<Vec<_>>()).await.unwrap();
    let mut read = 0;
    while consumer.next().await.unwrap().is_some() {
        read += 1;
    }
    assert_eq!(read, records.len());
    drop(consumer);
    end("assign_many");

    let mut member = client.consumer().group("g").subscribe(topics.clone()).build().await.unwrap();
    for _ in &topics {
        member.next().await.unwrap().unwrap();
    }
    let assigned: Vec<_> = topics.iter().map(|topic| (topic.as_str().into(), 0)).collect();
    member.seek_to_committed(&assigned).await.unwrap();
    member.close().await.unwrap();
    end("subscribe and seek_to_committed");

    counts
}

#[test]
fn no_call_spends_a_round_trip_on_each_topic_or_partition() {
    assert_all_flat(|size| {
        let fixture = Fixture::new().topic(format!("wide -p {size}")).topic(names("t", size).join(" "));
        let distant = Distant::start(fixture);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(calls(&distant, size))
    });
}

async fn write(client: &Client, topic: &str, partition: i32, count: usize) {
    let producer = client.producer().build().await.unwrap();
    let records = vec![NewRecord::to(topic).partition(partition).value("a"); count];
    producer.send_all(&records).await.unwrap().acknowledged().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_assignment_after_a_pause_finds_the_present_end() {
    let broker = Fixture::new().topic("orders -p 4").broker();
    let client = sdk::connect(&broker).await;
    let mut consumer = client.consumer().build().await.unwrap();
    for partition in [0, 1] {
        assert_eq!(consumer.assign("orders", partition, Start::End).await.unwrap(), 0);
    }

    write(&client, "orders", 2, 3).await;
    wait::pause(Duration::from_millis(2));
    assert_eq!(consumer.assign("orders", 2, Start::End).await.unwrap(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn many_assignments_keep_their_own_starts_and_take_effect_together() {
    let broker = Fixture::new().topic("orders refunds -p 3").broker();
    let client = sdk::connect(&broker).await;
    write(&client, "orders", 0, 2).await;
    write(&client, "orders", 1, 5).await;
    write(&client, "refunds", 0, 7).await;
    let mut consumer = client.consumer().build().await.unwrap();

    let valid = [
        Assignment::new("refunds", 0, Start::End),
        Assignment::new("orders", 1, Start::BeforeEnd(1)),
        Assignment::new("refunds", 1, Start::Offset(0)),
        Assignment::new("orders", 0, Start::End),
    ];
    for (invalid, kind) in [
        (Assignment::new("missing", 0, Start::End), ErrorKind::NotFound),
        (Assignment::new("orders", 3, Start::Offset(0)), ErrorKind::NotFound),
        (Assignment::new("orders", 2, Start::Offset(-1)), ErrorKind::Invalid),
    ] {
        let error = consumer.assign_many(&[&valid[..], &[invalid]].concat()).await.unwrap_err();
        assert_eq!(error.kind(), kind);
        assert_eq!(consumer.position("refunds", 0), None);
    }

    assert_eq!(consumer.assign_many(&valid).await.unwrap(), [7, 4, 0, 2]);
    let record = consumer.next().await.unwrap().unwrap();
    assert_eq!((&*record.topic, record.partition, record.offset), ("orders", 1, 4));
}
