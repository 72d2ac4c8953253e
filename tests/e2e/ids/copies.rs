//! Copies of a topic recognize its ids, and copies of single records are never judged by theirs.

use std::collections::BTreeMap;
use std::ops::Range;

use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::v1;
use caudal_tests::access::{Grpc, read_request};
use caudal_tests::api::named;
use caudal_tests::backup::{Directory, Site};
use caudal_tests::migrate::{Sites, setting};
use caudal_tests::remote::{self, RECOVER_ALL, TIERED};
use caudal_tests::sdk;
use caudal_tests::stream_service::numbered;
use caudal_transfer::import::{self, Target, TargetSpec};

/// A record whose key, value and id are its number.
fn record(number: usize) -> v1::Record {
    v1::Record { id: Some(number.to_string()), ..numbered(number) }
}

pub(super) async fn publish(broker: &Broker, topic: &str, numbers: Range<usize>) -> Vec<v1::RecordPosition> {
    publish_records(broker, topic, numbers.map(record).collect()).await
}

async fn publish_records(broker: &Broker, topic: &str, records: Vec<v1::Record>) -> Vec<v1::RecordPosition> {
    let request = v1::PublishRequest { topic: topic.into(), records, ..Default::default() };
    let response: v1::PublishResponse = Grpc::over(broker.channel()).ask("Publish", request).await.unwrap();
    response.positions
}

/// Publishes the records from number 0 on again, and expects their first positions.
async fn assert_duplicates(broker: &Broker, topic: &str, originals: &[v1::RecordPosition]) {
    let expected = originals.iter().map(|position| v1::RecordPosition { duplicate: true, ..*position });
    assert_eq!(publish(broker, topic, 0..originals.len()).await, Vec::from_iter(expected), "{topic}");
}

/// Publishes to the topic `t` before and after it grows.
async fn publish_and_grow(broker: &Broker) -> Vec<v1::RecordPosition> {
    let mut positions = publish(broker, "t", 0..10).await;
    broker.ok("topic add-partitions t -n 1 --yes");
    positions.extend(publish(broker, "t", 10..20).await);
    positions
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_topic_recognizes_ids_under_any_name_and_at_any_time() {
    let (site, target, backup) = (Site::start(), Site::start(), Directory::new());
    site.ok("topic create t -p 2 -c dedup.window.ms=3d");
    site.ok(format!("backup create {backup}"));
    let originals = publish_and_grow(&site.brokers[0]).await;
    let time = site.now_ms().await;
    publish(&site.brokers[0], "t", 20..21).await;
    site.ok(format!("backup create {backup}"));

    // The earlier time takes its settings from the run before the first id.
    let until = format!("--topic t --as earlier --until {time}");
    for (topic, flags, has_last) in
        [("t", "", true), ("named", "--topic t --as named", true), ("earlier", &until, false)]
    {
        let warnings = target.warnings(&format!("backup restore {backup} {flags}"));
        assert!(!warnings.contains("dedup"), "{warnings}");

        let broker = &target.brokers[0];
        assert_duplicates(broker, topic, &originals).await;
        assert_eq!(publish(broker, topic, 20..21).await[0].duplicate, has_last, "{topic}");
        assert_eq!(setting(broker, topic, "dedup.window.ms").unwrap(), "259200000");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_a_restore_cuts_keeps_its_ids() {
    let (site, backup) = (Site::start(), Directory::new());
    site.ok("topic create t -p 1");
    site.ok(format!("backup create {backup}"));
    let time = site.now_ms().await;
    let dated = |number, timestamp_ms| v1::Record { timestamp_ms: Some(timestamp_ms), ..record(number) };
    publish_records(&site.brokers[0], "t", vec![dated(0, time - 1), dated(1, time + 1)]).await;
    site.ok(format!("backup create {backup}"));

    site.ok(format!("backup restore {backup} --topic t --as cut --until {time}"));
    let retried = publish(&site.brokers[0], "cut", 0..2).await;
    assert_eq!([retried[0].duplicate, retried[1].duplicate], [true, false]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_turns_on_ids_even_if_the_settings_of_its_source_did_not() {
    let broker = Fixture::new().topic("t -p 1").broker();
    let originals = publish(&broker, "t", 0..3).await;
    let request =
        v1::FetchRequest { format: v1::FetchFormat::Batches.into(), ..read_request(&named("t"), &[0], 0) };
    let mut fetched: v1::FetchResponse = Grpc::over(broker.channel()).ask("Fetch", request).await.unwrap();
    let batches = fetched.results.remove(0).batches;

    let client = sdk::connect(&broker).await;
    let spec = TargetSpec {
        name: "copy".to_owned(),
        source: "test".to_owned(),
        partitions: 1,
        replicas: None,
        config: BTreeMap::new(),
    };
    let opened = Target::open_all(&client, &[spec]).await.unwrap().remove(0).unwrap();
    let mut importers = opened.target.importers(0..1).await.unwrap();
    assert_eq!(importers[0].append(batches).await.unwrap(), 3);
    import::finish(&client, &["copy"]).await.unwrap();
    assert_duplicates(&broker, "copy", &originals).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_recognizes_ids_that_began_after_its_copy() {
    let mut sites = Sites::start();
    sites.source.ok("topic create t -p 2 -c dedup.window.ms=3d");
    let follower = sites.spawn("");
    sites.wait_until_same("t");

    let originals = publish_and_grow(&sites.source).await;
    sites.wait_until_same("t");
    sites.source.kill().unwrap();
    follower.kill();

    sites.target.ok("migrate finish --force --yes");
    assert_duplicates(&sites.target, "t", &originals).await;
    assert_eq!(setting(&sites.target, "t", "dedup.window.ms").unwrap(), "259200000");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_is_taken_over_from_a_bucket_recognizes_its_ids() {
    let site = remote::Site::create();
    let old = site.start(1);
    old.ok(("topic create t -p 1", TIERED));
    let originals = publish(&old.brokers[0], "t", 0..10).await;
    remote::upload(&old, "t", 0..1);
    wait::until("the bucket has the settings", || {
        let files = caudal_tests::compaction::files(&site.path("store"), "json");
        let texts = files.iter().filter_map(|file| std::fs::read_to_string(file).ok());
        wait::contains(texts.collect(), "dedup.since.ms")
    });
    drop(old);

    let new = site.start(1);
    new.ok(RECOVER_ALL);
    assert_duplicates(&new.brokers[0], "t", &originals).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn delayed_delivery_dead_letters_and_redrives_keep_an_id_and_drop_nothing() {
    let broker = Fixture::new().topic("tasks -p 1").broker();
    broker.ok("queue create jobs --topic tasks");
    broker.ok("queue create timer --topic later --forward-to tasks --delay 1s");
    let ids = |source: &str, count: usize| {
        let headers = broker.ok(format!(r"consume {source} -n {count} -f %h{{%k=%v\n}}"));
        assert_eq!(headers.lines().filter(|line| *line == "__id=0").count(), count, "{source}: {headers}");
    };

    // Each target already has the id when a copy arrives.
    for topic in ["tasks", "later"] {
        assert!(!publish(&broker, topic, 0..1).await[0].duplicate);
    }
    ids("tasks", 2);

    broker.run(("consume --queue jobs -e --exec", ["exit 65"]));
    ids("jobs.dead", 2);

    assert_eq!(broker.json("queue redrive jobs")["records"], 2);
    ids("--queue jobs", 2);
}
