//! Every interface follows a topic's partitioner, and a topic with a key index keeps each key in one partition.

use bytes::Bytes;
use caudal_client::NewRecord;
use caudal_harness::{Cli, Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_proto::batch::{Builder, Codec, Producer};
use caudal_proto::partitioner::Partitioner::{self, Crc32, Murmur2};
use caudal_proto::v1::{InitProducerRequest, OffsetAnchor, Reason};
use caudal_tests::api::Stage;
use caudal_tests::backup::{Directory, Site};
use caudal_tests::batches::WHEN;
use caudal_tests::jobs::{DEAD_LETTERS, Jobs, next};
use caudal_tests::migrate::{Sites, setting};
use caudal_tests::outcome::Outcome;
use caudal_tests::{http, kafka, kinesis, pubsub, sdk};

const INDEX: (&str, &str) = ("key.index", "true");
const PARTITIONS: i32 = 3;
const KEYS: &str = "abcdefghijkl";
const CRC32_INDEX: &str = "-c key.index=true -c key.partitioner=crc32";

fn keys() -> impl Iterator<Item = &'static str> {
    (0..KEYS.len()).map(|at| &KEYS[at..=at])
}

fn key_in(partitioner: Partitioner, partition: i32) -> &'static str {
    keys().find(|key| partitioner.partition(key.as_bytes(), PARTITIONS) == partition).unwrap()
}

fn batch(keys: &[Option<&str>], codec: Codec, producer: Option<Producer>) -> Bytes {
    let mut builder = Builder::new();
    for key in keys {
        builder.push(WHEN, key.map(str::as_bytes), Some(&[b'x'; 500]), []).unwrap();
    }
    builder.finish(codec, producer).unwrap()
}

/// Writes one record for each key.
fn produce(cli: &Cli, arguments: &str) {
    let lines: String = keys().map(|key| format!("{key}=v\n")).collect();
    cli.input(lines).ok(format!(r"produce {arguments} -f %k=%v\n"));
}

/// Waits until the topic has every key `copies` times, and checks their partitions.
#[track_caller]
fn assert_placed(cli: &Cli, topic: &str, partitioner: Partitioner, copies: usize) {
    let records = wait::until("the topic has all records", || {
        let records = cli.ok(format!(r"consume {topic} -e -f %k:%p\n"));
        wait::that(records, |records| records.lines().count() == copies * KEYS.len())
    });
    for (key, partition) in records.lines().map(|line| line.split_once(':').unwrap()) {
        assert_eq!(
            partition,
            partitioner.partition(key.as_bytes(), PARTITIONS).to_string(),
            "{topic}: {key}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_interface_follows_the_partitioner_of_a_topic_without_an_index() {
    let stage = Stage::new().await;
    stage.api.create("t", PARTITIONS, &[("key.partitioner", "crc32")]).await;
    produce(&stage.broker, "t");

    let client = sdk::connect(&stage.broker).await;
    let mut transaction = client.transactional_producer("p").build().await.unwrap();
    transaction.begin().unwrap();
    for key in keys() {
        transaction.send(NewRecord::to("t").key(key).value("v")).await.unwrap();
    }
    transaction.commit().await.unwrap();

    let publisher =
        pubsub::Client { topic: "projects/default/topics/t", ..pubsub::Client::to(&stage.broker) };
    publisher.publish(keys().map(|key| pubsub::keyed(key, "v")).collect()).await.unwrap();

    for key in keys() {
        let request = format!(
            "POST /v1/topics/t/records?key={key} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\n\
             Content-Length: 1\r\n\r\n1"
        );
        let response = http::raw(stage.broker.address(), request.as_bytes());
        assert_eq!(http::status(&response), 200, "{response}");
    }
    assert_placed(&stage.broker, "t", Crc32, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_misplaced_key_is_rejected_in_every_codec_with_the_setting_that_fixes_it() {
    let stage = Stage::with(&[kafka::LISTEN]).await;
    let mut client = kafka::client::Client::connect(&stage.broker).await;
    for (partitioner, fix) in [(Murmur2, "partitioner=murmur2_random"), (Crc32, "key.partitioner=murmur2")] {
        let topic = partitioner.name();
        stage.api.create(topic, PARTITIONS, &[INDEX, ("key.partitioner", topic)]).await;
        let keys = [Some(key_in(partitioner, 0)), None, Some(key_in(partitioner, 2))];
        for codec in Codec::ALL {
            let result = client.produce(topic, 0, batch(&keys, codec, None)).await;
            assert_eq!(result.error_code, ErrorCode::INVALID_RECORD, "{codec:?}");
            assert!(result.error_message.unwrap().contains(fix));

            let error = stage.api.send_batch(topic, 0, batch(&keys, codec, None)).await.unwrap_err();
            let fields = ["record", "partition", "key_partition"].map(|name| error.metadata[name].as_str());
            assert_eq!((error.reason, fields), (Reason::MisplacedKey, ["2", "0", "2"]));
            stage.api.send_batch(topic, 0, batch(&keys[..2], codec, None)).await.unwrap();
        }
        assert_eq!(stage.api.offset(topic, 0, OffsetAnchor::End).await, 2 * Codec::ALL.len() as i64);
        wait::until("one warning is logged", || wait::equal(stage.broker.log().matches(fix).count(), 1));
    }

    let mut transaction =
        sdk::connect(&stage.broker).await.transactional_producer("p").build().await.unwrap();
    transaction.begin().unwrap();
    transaction.send(NewRecord::to("crc32").partition(1).key(key_in(Crc32, 0)).value("v")).await.unwrap();
    assert_eq!(transaction.flush().await.unwrap_err().reason(), Some(Reason::MisplacedKey));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_retry_of_a_batch_from_before_the_index_gets_its_receipt() {
    let stage = Stage::new().await;
    stage.api.create("t", PARTITIONS, &[]).await;
    let response = stage.api.produce.clone().init_producer(InitProducerRequest::default()).await.unwrap();
    let id = response.into_inner().producer_id;
    let misplaced =
        |sequence| batch(&[Some(key_in(Murmur2, 1))], Codec::Zstd, Some(Producer { id, epoch: 0, sequence }));
    stage.api.send_batch("t", 0, misplaced(0)).await.unwrap();

    // These push the misplaced key out of the sample.
    stage.api.send_values("t", 0, &["v"; 20]).await;
    stage.broker.ok("topic alter t -c key.index=true");
    assert_eq!(stage.api.send_batch("t", 0, misplaced(0)).await.unwrap().base_offset, 0);
    assert_eq!(stage.api.send_batch("t", 0, misplaced(1)).await.unwrap_err().reason, Reason::MisplacedKey);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_producer_follows_a_change_of_the_partitioner() {
    let stage = Stage::new().await;
    stage.api.create("t", PARTITIONS, &[INDEX]).await;
    let producer = sdk::connect(&stage.broker).await.producer().build().await.unwrap();
    producer.send(NewRecord::to("t").value("v")).await.unwrap().await.unwrap();

    stage.broker.ok("topic alter t -c key.partitioner=crc32");
    let differs = |key: &&str| Crc32.partition(key.as_bytes(), 3) != Murmur2.partition(key.as_bytes(), 3);
    let record = NewRecord::to("t").key(keys().find(differs).unwrap()).value("v");
    wait::until_async("the record is accepted", async || Ok(producer.send(record).await?.await?)).await;
}

#[test]
fn the_index_is_not_turned_on_if_recent_keys_are_misplaced() {
    let cluster = Fixture::new().cluster(3);
    for topic in ["t", "chosen"] {
        cluster.ok(format!("topic create {topic} -p 3 -c key.partitioner=crc32"));
    }
    produce(&cluster, "t");
    produce(&cluster, "chosen -p 2");

    let fits = "fit key.partitioner=crc32";
    cluster.run("topic alter t -c key.index=true -c key.partitioner=murmur2").assert_fails(1, fits);
    cluster.run("topic alter chosen -c key.index=true").assert_fails(1, "of partition 2 belongs in another");
    cluster.ok("topic alter t -c key.index=true");
    cluster.run("topic alter t -c key.partitioner=murmur2").assert_fails(1, fits);
    cluster.run("topic add-partitions t -n 1 --yes").assert_fails(1, "set key.index=false first");
}

#[tokio::test(flavor = "multi_thread")]
async fn kinesis_neither_writes_nor_reshards_an_indexed_topic() {
    let (stage, client) = kinesis::start(2).await;
    stage.broker.ok("topic alter orders -c key.index=true");
    kinesis::assert_fails(
        client.call("PutRecord", kinesis::entry("k", "v")).await,
        "InvalidArgument",
        "by MD5",
    );
    kinesis::assert_fails(client.grow(4).await, "InvalidArgument", "has a key index");
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_and_redrives_go_to_the_partitions_of_their_keys() {
    let jobs = Jobs::start(&[DEAD_LETTERS]).await;
    jobs.ok("topic add-partitions failed -n 2");
    jobs.ok(format!("topic alter failed {CRC32_INDEX}"));
    jobs.ok(format!("topic create jobs.redriven -p 3 {CRC32_INDEX}"));
    jobs.reject_all(KEYS).await;
    assert_placed(&jobs, "failed", Crc32, 1);

    jobs.ok("queue redrive jobs");
    assert_placed(&jobs, "jobs.redriven", Crc32, 1);
    let receiver = jobs.receiver().await;
    for _ in keys() {
        next(&receiver).await.accept().await.unwrap();
    }

    // Another queue would deliver a record whose digest had been computed for another partition.
    jobs.ok("queue create other --topic jobs.redriven");
    assert_eq!(jobs.ok("consume --queue other -e"), "");
}

#[test]
fn forwarded_records_leave_their_source_partition_for_that_of_their_key() {
    let broker = Fixture::new().broker();
    broker.ok("topic create later -p 3");
    broker.ok("topic create tasks -p 3 -c key.index=true");
    broker.ok("queue create timer --topic later --forward-to tasks --delay 1ms");
    produce(&broker, "later -p 0");
    assert_placed(&broker, "tasks", Murmur2, 1);
    broker.run("topic alter timer.waiting -c key.index=true").assert_fails(1, "key.index=false");
}

#[test]
fn a_restore_keeps_the_settings_and_the_retention_of_each_topic() {
    let site = Site::start();
    let backup = Directory::new();
    site.ok(format!("topic create kept -p 3 {CRC32_INDEX}"));
    site.ok("topic create later");
    site.ok("topic alter later -c key.index=true");
    produce(&site, "kept");
    site.ok(format!("backup create {backup}"));

    let restored = Site::start();
    restored.ok(format!("backup restore {backup}"));
    let settings = |topic| {
        ["key.index", "key.partitioner", "retention.ms"]
            .map(|key| setting(&restored.brokers[0], topic, key).unwrap())
    };
    assert_eq!(settings("kept"), ["true", "crc32", "-1"]);
    assert_eq!(settings("later"), ["true", "murmur2", "604800000"]);
    assert_placed(&restored, "kept", Crc32, 1);
}

#[test]
fn a_copy_keeps_the_settings_and_follows_partitions_that_were_added_without_the_index() {
    let sites = Sites::start();
    sites.source.ok(format!("topic create t -p 2 {CRC32_INDEX}"));
    sites.migrate("--once").success().unwrap();

    sites.source.ok("topic alter t -c key.index=false");
    sites.source.ok("topic add-partitions t -n 1");
    sites.source.ok("topic alter t -c key.index=true");
    produce(&sites.source, "t");
    sites.migrate("--once").success().unwrap();

    let settings =
        ["key.index", "key.partitioner", "retention.ms"].map(|key| setting(&sites.target, "t", key).unwrap());
    assert_eq!(settings, ["true", "crc32", "-1"]);
    assert_placed(&sites.target, "t", Crc32, 1);
}
