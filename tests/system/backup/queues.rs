//! Queues in a backup: a restored queue delivers exactly the records that were unfinished, and all new ones.

use std::collections::BTreeMap;

use caudal_client::administration::queues::{QueueOffset, QueuePosition};

use super::*;

const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// Accepts records until the queue has no lag, and returns their sorted values.
async fn drain(site: &Site, queue: &str) -> String {
    let (client, mut values) = (sdk::connect(site).await, Vec::new());
    let receiver = client.queue_receiver(queue).build().await.unwrap();
    while client.admin().describe_queue(queue).await.unwrap().lag != Some(0) {
        let message = wait::done("a record", receiver.next()).await.unwrap();
        values.push(String::from_utf8(message.record().value.clone().unwrap().to_vec()).unwrap());
        message.accept().await.unwrap();
    }
    receiver.close().await.unwrap();
    values.sort();
    values.join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_keeps_its_settings_and_its_unfinished_records() {
    let (source, target, backup) = (Site::start(), Site::start(), Directory::new());
    source.ok("topic create tasks failed");
    source.input("a\nleased\nc\nd\ndelayed\nf\n").ok("produce tasks");
    let client = sdk::connect(&source).await;
    let (admin, labels) = (client.admin(), BTreeMap::from([("team".to_owned(), "shop".to_owned())]));
    admin.annotate_topic("tasks", &labels).await.unwrap();
    let builder = admin.new_queue("jobs").topic("tasks").annotation("team", "billing");
    let jobs = builder.setting(DEAD_LETTER_TOPIC, "failed").create().await.unwrap();
    let unused = admin.new_queue("unused").share_group(true).setting("order", "key").create().await.unwrap();
    let (receiver, mut held) = (client.queue_receiver("jobs").build().await.unwrap(), Vec::new());
    for offset in 0..6 {
        let message = wait::done("a record", receiver.next()).await.unwrap();
        match offset {
            1 => held.push(message),
            4 => message.release_after(Duration::from_secs(3600)).await.unwrap(),
            _ => message.accept().await.unwrap(),
        }
    }
    assert_eq!(source.json(format!("backup create {backup} --no-groups"))["queues"], 0);
    assert_eq!(source.json(format!("backup create {backup}"))["queues"], 2);

    target
        .run(format!("backup restore {backup} --topic tasks"))
        .assert_fails(1, "needs its dead letter topic \"failed\"");
    for (flags, queues) in [("--no-queues --dry-run", json!([])), ("", json!(["jobs", "unused"]))] {
        assert_eq!(target.json(format!("backup restore {backup} {flags}"))["queues"], queues);
    }
    let admin = sdk::connect(&target).await.admin();
    for original in [jobs, unused] {
        let restored = admin.describe_queue(&original.name).await.unwrap().queue;
        let [restored, original] =
            [restored, original].map(|it| (it.settings, it.annotations, it.share_group));
        assert_eq!(restored, original);
    }
    assert_eq!(admin.topic_annotations().await.unwrap()["tasks"], labels);
    target.input("new\n").ok("produce tasks");
    assert_eq!(drain(&target, "jobs").await, "delayed leased new");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_queue_regains_its_topic_but_gets_no_copy_of_it() {
    let (site, backup) = (Site::start(), Directory::new());
    site.ok("topic create t u");
    site.input("t0\n").ok("produce t");
    let admin = sdk::connect(&site).await.admin();
    // A share group would begin at the end of a topic that is merely added.
    admin.new_queue("jobs").share_group(true).topic("t").topic("u").create().await.unwrap();
    site.input("t1\n").ok("produce t");
    site.input("u0\n").ok("produce u");
    site.ok(format!("backup create {backup}"));
    let restore = |flags: &str| site.json(format!("backup restore {backup} {flags}"))["warnings"].to_string();

    assert!(restore("--topic t --as copy").contains("is left as it is"));
    site.ok("topic delete t --yes");
    assert_eq!(restore("--topic t"), "[]");
    assert_eq!(drain(&site, "jobs").await, "t1 u0");

    admin.delete_queue("jobs", false).await.unwrap();
    assert!(restore("--topic t --as renamed").contains("1 of its 2 topics"));
    site.input("new\n").ok("produce renamed");
    assert_eq!(drain(&site, "jobs").await, "new t1");

    admin.delete_queue("jobs", false).await.unwrap();
    site.ok("topic delete t u --yes");
    restore("--topic t");
    restore("--topic u");
    assert_eq!(drain(&site, "jobs").await, "t1 u0");

    admin.delete_queue("jobs", false).await.unwrap();
    admin.new_queue("jobs").topic("t").setting("filter", "attributes:urgent").create().await.unwrap();
    site.ok("topic delete t --yes");
    assert!(restore("--topic t").contains("is left as it is"));

    admin.delete_queue("jobs", false).await.unwrap();
    site.ok("group seek jobs --topic u --to start --execute");
    assert!(restore("--topic t --as third").contains("a consumer group has its name"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_that_is_restored_to_a_time_skips_no_record_at_a_reused_offset() {
    let (source, target, backup) = (Site::start(), Site::start(), Directory::new());
    source.ok("topic create t -c message.timestamp.after.max.ms=9223372036854775807");
    source.input("a\nb\nc\n").ok("produce t");
    let admin = sdk::connect(&source).await.admin();
    let at = |offset| QueuePosition::Offsets(vec![offset]);
    admin.new_queue("early").topic("t").start(at(QueueOffset::new("t", 0, 2))).create().await.unwrap();
    let until = source.json(format!("backup create {backup}"))["time_ms"].as_i64().unwrap();
    source.input(format!("{},cut\n", until + 1).repeat(3)).ok(r"produce t -f %d,%v\n");
    admin.seek_queue("early", QueuePosition::End, false).await.unwrap();
    let gaps = at(QueueOffset::new("t", 0, 1).finished([2..=3, 5..=5]));
    admin.new_queue("gaps").topic("t").start(gaps).create().await.unwrap();
    admin.new_queue("done").topic("t").start(QueuePosition::End).create().await.unwrap();
    source.ok(format!("backup create {backup}"));

    target.ok(format!("backup restore {backup} --until {until}"));
    target.input("x\ny\nz\n").ok("produce t");
    for (queue, expected) in [("early", "c x y z"), ("gaps", "b x y z"), ("done", "x y z")] {
        assert_eq!(drain(&target, queue).await, expected, "{queue}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_are_redriven_again_only_if_their_copies_may_be_missing() {
    let (source, backup) = (Site::start(), Directory::new());
    source.ok("topic create t failed");
    source.ok("queue create jobs --topic t --dead-letter-topic failed");
    let letter =
        "produce failed -H __dlq.errors.group=jobs -H __dlq.errors.topic=t -H __dlq.errors.partition=0";
    source.input("a\nb\n").ok(letter);
    sdk::connect(&source).await.admin().redrive_queue("jobs", false).await.unwrap();
    source.input("c\n").ok(letter);
    source.ok(format!("backup create {backup}"));
    for (flags, records) in [("", 1), ("--until now", 3)] {
        let target = Site::start();
        target.ok(format!("backup restore {backup} {flags}"));
        let redriven = sdk::connect(&target).await.admin().redrive_queue("jobs", true).await.unwrap();
        assert_eq!(redriven.records, records, "{flags}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_without_credentials_has_no_push_url() {
    let source = Site::start();
    source.ok("topic create t");
    let name = "pubsub.push.endpoint";
    let url: &str = &format!("http://{}/secret?token=secret", Cli::offline().addresses());
    let admin = sdk::connect(&source).await.admin();
    for (queue, name) in [("hook", name), ("standby", "caudal.migrate.push.endpoint")] {
        admin.new_queue(queue).topic("t").annotation(name, url).create().await.unwrap();
    }
    // A run that holds positions back stores its queues twice.
    let mut producer = source.transactional_producer().await;
    write(&mut producer, "t", "open").await;
    for (flags, is_kept) in
        [("--no-users", true), ("--no-credentials", false), ("--no-users --no-credentials", false)]
    {
        let (target, backup) = (Site::start(), Directory::new());
        source.incomplete(&format!("backup create {backup} --wait 0s {flags}"));
        let manifest = std::fs::read_to_string(backup.path().join("manifests/000001.json")).unwrap();
        assert_eq!(manifest.contains("secret"), is_kept, "{flags}");
        assert_eq!(target.gaps(&format!("backup restore {backup}")).contains("pull subscription"), !is_kept);
        for queue in ["hook", "standby"] {
            let queue = sdk::connect(&target).await.admin().describe_queue(queue).await.unwrap().queue;
            assert_eq!(queue.annotations.get(name).map(String::as_str), is_kept.then_some(url));
        }
    }
}
