//! A broker alone: every kind of topic, log, producer and group that it can have, and a death in the middle of work.

use std::path::Path;

use caudal_client::administration::topics::{NewTopic, TopicAlteration, TrimBefore};
use caudal_client::{Admin, Client, Codec, NewHeader, NewRecord};
use caudal_proto::batch::{Builder, Producer};

use super::{
    COMMANDS_PER_WORKER, GROUP, WORKERS, member, snapshot_control_partition, snapshot_group_partition,
};
use crate::compat::brokers::{Brokers, Kind};
use crate::compat::kafka_groups::{Member, Protocol};
use crate::compat::raw::{self, Place};

/// In ms since the epoch: a time that records carry.
const WHEN: i64 = 1_600_000_000_000;

/// Small segments, for many of them.
const SMALL: [(&str, &str); 2] = [("segment.bytes", "1048576"), ("max.message.bytes", "65536")];

/// Writes the folder `alone` below `folder`, and kills its broker.
pub(crate) async fn write(folder: &Path) {
    // Kept for ever: the records are to be there in years. A value that comes from the broker's own configuration.
    let settings = ["topic.retention.ms=-1", "shards=2", "node.rack=rack-7"];
    let mut brokers = Brokers::start(folder, Kind::Alone, &settings);
    let client = brokers.client().await;
    codecs(&client).await;
    rolled_and_trimmed(&client).await;
    changed(&client).await;
    producers(&client, &brokers.addresses()).await;
    brokers.kill();
    brokers.restart();
    let client = brokers.client().await;
    let admin = client.admin();
    snapshots(&client).await;
    kafka_groups(&brokers).await;
    let _member = member(&client, "codecs").await;
    admin.create_topic(NewTopic::new("killed")).await.unwrap();
    let producer = client.producer().build().await.unwrap();
    for number in 0..2000 {
        let value = number.to_string();
        let delivery = producer.send(NewRecord::to("killed").value(&value)).await.unwrap();
        if number % 100 == 0 {
            delivery.await.unwrap();
        }
    }
    brokers.kill();
}

async fn send(
    client: &Client,
    codec: Codec,
    topic: &str,
    partition: i32,
    values: impl Iterator<Item = String>,
) {
    let producer = client.producer().codec(codec).build().await.unwrap();
    for value in values {
        drop(producer.send(NewRecord::to(topic).partition(partition).value(&value)).await.unwrap());
    }
    producer.close().await.unwrap();
}

/// A partition for each codec, with records of every form.
async fn codecs(client: &Client) {
    client.admin().create_topic(NewTopic::new("codecs").partitions(5)).await.unwrap();
    for (partition, codec) in (0..).zip(Codec::ALL) {
        let lines = (0..12).map(|number| format!("{number}: the same words, the same words, the same words"));
        send(client, codec, "codecs", partition, lines).await;
        let headers = [
            NewHeader { key: "trace", value: Some(b"\x00\xff") },
            NewHeader { key: "trace", value: Some(b"") },
            NewHeader { key: "nothing", value: None },
        ];
        let record = NewRecord::to("codecs").partition(partition).timestamp_ms(WHEN);
        let producer = client.producer().codec(codec).build().await.unwrap();
        for record in [
            record,
            record.key("").value(""),
            record.key("tombstone"),
            record.key("räka").value("Fluß").headers(&headers),
        ] {
            drop(producer.send(record).await.unwrap());
        }
        producer.close().await.unwrap();
    }
}

async fn create(admin: &Admin, name: &str, configs: &[(&str, &str)]) {
    let topic = configs.iter().fold(NewTopic::new(name), |topic, (key, value)| topic.config(*key, *value));
    admin.create_topic(topic).await.unwrap();
}

/// Logs of several segments: whole, trimmed within a segment, trimmed to the end.
async fn rolled_and_trimmed(client: &Client) {
    let admin = client.admin();
    for (name, trimmed) in [("rolled", None), ("trimmed", Some(57)), ("emptied", Some(80))] {
        create(&admin, name, &SMALL).await;
        let long = (0..80).map(|number| format!("{number} is a long one. ").repeat(2000));
        send(client, Codec::None, name, 0, long.map(|text| text[..40_000.min(text.len())].to_owned())).await;
        if let Some(offset) = trimmed {
            let trimmed = admin.trim_topic(name, None, TrimBefore::Offset(offset), false).await.unwrap();
            assert_eq!(trimmed[0].1.as_ref().unwrap().log_start_after, offset);
        }
    }
}

/// Topics that are not as they were made.
async fn changed(client: &Client) {
    let admin = client.admin();
    create(&admin, "memory", &[("durability", "memory"), ("flush.ms", "1000")]).await;
    send(client, Codec::None, "memory", 0, (0..10).map(|number| number.to_string())).await;
    let converted = [("compression.type", "zstd"), ("message.timestamp.type", "LogAppendTime")];
    create(&admin, "converted", &converted).await;
    // Not idempotent: the stored batch is not one that a producer could send again.
    let producer = client.producer().codec(Codec::Gzip).idempotent(false).build().await.unwrap();
    producer.send(NewRecord::to("converted").value(&"converted ".repeat(20))).await.unwrap().await.unwrap();
    create(&admin, "grown", &[]).await;
    admin.add_partitions("grown", 2, false).await.unwrap();
    send(client, Codec::None, "grown", 2, std::iter::once("in a new partition".to_owned())).await;
    let alteration = TopicAlteration::new("grown")
        .set("retention.bytes", "1000000000")
        .set("segment.ms", "3600000")
        .unset("retention.ms");
    admin.alter_topics(vec![alteration], false).await.unwrap().remove(0).1.unwrap();
    for round in ["first", "second"] {
        create(&admin, "again", &[]).await;
        send(client, Codec::None, "again", 0, std::iter::once(round.to_owned())).await;
        if round == "first" {
            admin.delete_topics(&["again"], false).await.unwrap().remove(0).1.unwrap();
        }
    }
}

/// More batches than are remembered, and an id that went on in its next epoch.
async fn producers(client: &Client, address: &str) {
    client.admin().create_topic(NewTopic::new("once").partitions(2)).await.unwrap();
    let me = raw::producer(address, None).await;
    let next = raw::producer(address, Some(me)).await;
    for (partition, (id, epoch), batches) in [(0, me, 7), (1, me, 2), (1, next, 3)] {
        for sequence in (0..batches * 2).step_by(2) {
            let mut builder = Builder::new();
            for number in sequence..sequence + 2 {
                builder.push(WHEN, None, Some(number.to_string().as_bytes()), []).unwrap();
            }
            let batch = builder.finish(Codec::None, Some(Producer { id, epoch, sequence })).unwrap();
            let receipt = Place { topic: "once", partition }.send(client, batch).await.unwrap();
            assert!(!receipt.duplicate);
        }
    }
}

/// Groups of both of Kafka's protocols, each with a member: some in a snapshot, and some only in the log.
async fn kafka_groups(brokers: &Brokers) {
    for (stored, workers, commits) in [("snapshot", WORKERS, COMMANDS_PER_WORKER), ("log", 1, 3)] {
        for protocol in [Protocol::Classic, Protocol::Consumer] {
            let member = Member::join(brokers, protocol, stored, "once", &[0, 1]).await;
            let mut working = tokio::task::JoinSet::new();
            for _ in 0..workers {
                let mut member = member.with_new_connection(brokers).await;
                working.spawn(async move {
                    for number in 0..commits as i64 {
                        member.commit("once", 0, number % 10).await;
                    }
                });
            }
            working.join_all().await;
        }
    }
}

/// So many commands that the partitions with state have snapshots, and logs that begin after them.
async fn snapshots(client: &Client) {
    let admin = client.admin();
    let altering = tokio::spawn(snapshot_control_partition(admin.clone(), "memory"));
    snapshot_group_partition(admin, GROUP, "codecs").await;
    altering.await.unwrap();
}
