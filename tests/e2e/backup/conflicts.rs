//! Clients that run during a restore or a backup, and backups that run during a restore.

use std::sync::{Arc, Once};

use caudal_client::{GroupConfig, Subscription};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::join_group;
use caudal_tests::compaction::files;
use caudal_transfer::backup::{
    Backup, CreateOptions, Error, History, Location, Restore, RestoreOptions, create,
};

use super::*;

/// A backup of the deleted topic `t`, in which the group `g` and the queue `jobs` were at offset 10 of 30.
fn deleted_topic() -> (Site, Directory) {
    let (site, backup) = (Site(Fixture::new().listener("kafka").cluster(1)), Directory::new());
    site.ok("topic create t other");
    site.input("record\n".repeat(30)).ok("produce t");
    site.ok("group seek g --topic t --to 10 --execute");
    site.ok("queue create jobs --topic t");
    site.ok("queue seek jobs --to-offset t:0=10 --execute");
    site.ok(format!("backup create {backup} --topic t"));
    site.ok("topic delete t --yes");
    (site, backup)
}

async fn join(site: &Site, subscription: Subscription) -> caudal_client::Consumer {
    let builder = sdk::connect(site).await.consumer().group(GroupConfig::new("g").auto_commit(None));
    let consumer = builder.subscribe(subscription).build().await.unwrap();
    wait::until("it is a member", || wait::contains(site.run("group describe g").stdout, "1 member"));
    consumer
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_does_not_begin_while_a_group_waits_for_the_topic() {
    let (site, backup) = deleted_topic();
    let (restore, running) = (format!("backup restore {backup}"), r#"group "g" are running"#);
    for subscription in [Subscription::from(["t"]), Subscription::matching("[s-u]")] {
        let consumer = join(&site, subscription).await;
        site.run(&restore).assert_fails(1, running);
        consumer.leave().await.unwrap();
    }
    let unrelated = join(&site, Subscription::from(["other"])).await;
    site.ok(format!("{restore} --dry-run"));
    unrelated.leave().await.unwrap();

    let mut kafka = caudal_tests::kafka::client::Client::connect(&site.brokers[0]).await;
    let request = join_group::Request {
        group_id: "g".into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "consumer".into(),
        protocols: vec![join_group::Protocol { name: "range".into(), metadata: bytes::Bytes::new() }],
        ..Default::default()
    };
    assert_eq!(kafka.ask(3, &request).await.error_code, ErrorCode::NONE);
    site.run(&restore).assert_fails(1, running);
    assert_ne!(site.run("topic describe t").code, 0);
    site.ok(format!("{restore} --topic t --as copy"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_starts_during_a_restore_fails_it_and_gets_its_offset_in_the_next_attempt() {
    let (site, directory) = deleted_topic();
    let (client, backup) =
        (sdk::connect(&site).await, Backup::open(&Location::directory(directory.path())).unwrap());
    let history = History::read(&backup, None, None).unwrap();
    let options = RestoreOptions { topics: [("t".to_owned(), "t".to_owned())].into(), ..Default::default() };
    let restore = Restore::plan(&client, &backup, &history, &options).await.unwrap();

    let consumer = join(&site, Subscription::from(["t"])).await;
    assert!(matches!(restore.run(&Arc::default()).await, Err(Error::Consuming { .. })));
    consumer.leave().await.unwrap();
    // A consumer that assigns its own partitions is no member, and shows only in its commits.
    site.ok("group seek g --topic t --to end --execute");
    assert!(matches!(restore.run(&Arc::default()).await, Err(Error::Consuming { .. })));

    let warnings = site.warnings(&format!("backup restore {directory}"));
    assert!(warnings.contains(r#"group "g" committed offsets"#), "{warnings}");
    assert_eq!(site.offsets("g")[0].2, 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_share_group_gets_its_progress_and_a_name_conflict_is_reported() {
    let ((_source, backup), site) = (deleted_topic(), Site::start());
    let admin = sdk::connect(&site).await.admin();
    for name in ["jobs", "g"] {
        admin.new_queue(name).share_group(true).create().await.unwrap();
    }
    let warnings = site.warnings(&format!("backup restore {backup}"));
    assert!(
        warnings.contains("a queue has its name") && warnings.contains("keeps its settings"),
        "{warnings}"
    );
    assert_eq!(admin.describe_queue("jobs").await.unwrap().lag, Some(20));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_during_an_unfinished_restore_does_not_save_the_partial_topic() {
    let (site, backup) = deleted_topic();
    let data = files(&backup.path(), "batches").remove(0);
    let intact = std::fs::read(&data).unwrap();
    std::fs::write(&data, vec![0; intact.len()]).unwrap();
    site.run(format!("backup restore {backup}")).assert_fails(1, "the restore is unfinished");
    let (copy, time) = (format!("backup restore {backup} -t t --as copy --until"), site.now_ms().await);
    site.run(format!("{copy} {time}")).assert_fails(1, "the restore is unfinished");
    site.run(format!("{copy} now")).assert_fails(1, &format!("resume it with --run 1 --until {time},"));
    std::fs::write(&data, intact).unwrap();

    assert!(site.gaps(&format!("backup create {}", Directory::new())).contains(r#""t" is left out"#));
    assert!(site.gaps(&format!("backup create {backup}")).contains(r#""t" is kept as in run 1"#));
    let target = Site::start();
    assert_eq!(target.incomplete(&format!("backup restore {backup}"))["restored_records"], 30);
    assert_eq!(target.offsets("g")[0].2, 10);
    assert_eq!(sdk::connect(&target).await.admin().describe_queue("jobs").await.unwrap().lag, Some(20));

    site.run(format!("backup restore {backup} --topic t")).assert_fails(1, "resume it with --run 1,");
    site.ok(format!("backup restore {backup} --run 1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_is_created_before_the_positions_are_read_is_part_of_the_run() {
    let (site, backup, once) = (Arc::new(Site::start()), Directory::new(), Once::new());
    site.ok("topic create in");
    site.input("input\n").ok("produce in");
    let client = sdk::connect(&site).await;
    let source = Arc::clone(&site);
    // The run first calls this when it has listed the topics, and has not read the positions yet.
    let topics = Box::new(move |name: &str| {
        once.call_once(|| {
            source.ok("topic create out excluded");
            source.input("result\n").ok("produce out");
            source.ok("group seek g --topic in --to end --execute");
        });
        name != "excluded"
    });
    let options = CreateOptions {
        topics,
        schemas: false,
        users: false,
        credentials: false,
        records: true,
        full: false,
        groups: true,
        wait: wait::PATIENCE,
        clock: || 1,
    };
    create(&client, &Location::directory(backup.path()), &options, &Arc::default()).await.unwrap();
    site.ok("topic delete in out --yes");
    site.ok(format!("backup restore {backup}"));
    assert_eq!((site.offsets("g")[0].2, site.ok("consume out -e")), (1, "result\n".into()));
}
