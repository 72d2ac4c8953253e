//! The queues of a file for `topic apply`.

use caudal_client::Client;
use caudal_harness::cli::binary;
use caudal_harness::{Cli, Fixture, wait};
use caudal_proto::delay;
use serde_json::Value;

const FILE: &str = r#"[[topic]]
name = "emails"

[[queue]]
name = "mailer"
topics = ["emails"]
delays = true
max-attempts = 3
lease = "1min"
"#;

/// The definitions of all queues, with their effective settings.
fn definitions(cli: &Cli) -> Vec<[Value; 3]> {
    let queues = cli.json("queue list")["queues"].take();
    let definition = |queue: &Value| ["name", "topics", "settings"].map(|field| queue[field].clone());
    queues.as_array().unwrap().iter().map(definition).collect()
}

#[test]
fn a_queue_is_created_with_its_topics_and_then_follows_the_file() {
    let broker = Fixture::new().broker();
    let file = broker.input(format!("\u{feff}{}", FILE.replace('\n', "\r\n")));
    assert!(file.fails("topic apply - --check", 1).contains("differs from the file in 1 topic and 1 queue"));
    assert!(definitions(&broker).is_empty());

    assert_eq!(file.json("topic apply -")["queues"][0]["action"], "create");
    assert_eq!(file.ok("topic apply - --check"), "plan: 0 to create, 0 to change, 2 unchanged\n");
    broker.input("hello\n").ok("produce emails --deliver-at +1ms");
    assert_eq!(broker.ok("consume --queue mailer -n 1"), "hello\n");

    broker.ok("queue alter mailer --backoff 1s --lease 5s");
    file.fails("topic apply - --check", 1);
    let shorter = broker.input(FILE.replace("max-attempts = 3\n", "filter = 'headers:urgent'\n"));
    shorter.ok("topic apply - --yes");
    shorter.ok("topic apply - --check");

    let settings = broker.json("queue describe mailer")["settings"].take();
    let keys = ["share.delivery.count.limit", "share.record.lock.duration.ms", "backoff.max.ms", "filter"];
    assert_eq!(keys.map(|key| settings[key].clone()), ["15", "60000", "3600000", "headers:urgent"]);
    file.ok("topic apply - --yes");
    assert_eq!(broker.json("queue describe mailer")["settings"]["filter"], "");
}

#[test]
fn an_export_reproduces_every_kind_of_queue_in_another_cluster() {
    let source = Fixture::new().topic("a b failed").topic("latest -c cleanup.policy=compact").broker();
    for flags in [
        "plain --topic a,b",
        "named --topic a --dead-letter-topic failed --order key --filter headers:x --lease 1500ms",
        "careless --topic latest --drop-failed --allow-compacted --ignore-times",
        "delayed --topic a --delays",
        "tuned --topic a --delays --backoff 10s:20s --filter headers:y",
        "relay --topic b --forward-to a --delay 90s",
    ] {
        source.ok(format!("queue create {flags}"));
    }
    source.ok("queue alter tuned --unset share.delivery.count.limit");

    let exported = source.ok("topic export");
    for table in [
        "name = \"plain\"\ntopics = [\"a\", \"b\"]\n\n",
        "name = \"delayed\"\ntopics = [\"a\"]\ndelays = true\n\n",
    ] {
        assert!(exported.contains(table), "{table}: {exported}");
    }
    source.input(&exported).ok("topic apply - --check");

    let target = Fixture::new().broker();
    target.input(&exported).ok("topic apply -");
    assert_eq!(definitions(&target), definitions(&source));
    assert_eq!(target.ok("topic export"), exported);
}

#[test]
fn the_topic_for_redrives_is_neither_exported_nor_removed_from_its_queue() {
    let broker = Fixture::new().topic("tasks other.redriven").broker();
    broker.ok("queue create jobs --topic tasks");
    let before = broker.ok("topic export");

    broker.input("a\n").ok("produce tasks");
    broker.run(["consume", "--queue", "jobs", "-n", "1", "--exec", "exit 65"]);
    wait::until("the job is a dead letter", || {
        wait::contains(broker.ok("queue dead-letters jobs"), "tasks:0@0")
    });
    broker.ok("queue redrive jobs");

    assert!(broker.ok("topic list").contains("jobs.redriven") && before.contains("other.redriven"));
    assert_eq!(broker.ok("topic export"), before);
    broker.input(before).ok("topic apply - --check");
}

#[test]
fn every_error_of_a_queue_has_its_line_and_nothing_is_changed() {
    let broker = Fixture::new().topic("t").broker();
    broker.ok("queue create jobs --topic t");
    broker.ok("queue create later --topic t --delays");
    broker.input("x\n").ok("produce t");
    broker.ok("consume t -g readers -n 1");
    let before = broker.ok("topic export");

    let topics = "topic = [{ name = 'new' }, { name = 'latest', cleanup.policy = 'compact' }]";
    for (queue, says) in [
        ("name = 'q'", "stdin:3: queue q: it has no topics"),
        ("name = 'q'\ntopics = ['nwe']", "topic nwe does not exist: declare it"),
        ("name = 'q'\ntopics = ['new']\nmax-attempts = 500", "stdin:5: queue q: max-attempts is invalid"),
        ("name = 'q'\ntopics = ['new']\ndelay = 30", "stdin:5: queue q: delay is invalid"),
        ("name = 'q'\ntopics = ['latest']", "allow-compacted = true"),
        ("name = 'readers'\ntopics = ['new']", "is a consumer group"),
        ("name = 'jobs'\ntopics = ['t', 'new']\norder = 'key'", "stdin:5: queue jobs: order=key"),
        ("name = 'later'\ntopics = ['t']", "declare delays = true"),
        ("name = 'later.timer'\ntopics = ['t']", "it belongs to queue later"),
    ] {
        let error = broker.input(format!("{topics}\n[[queue]]\n{queue}")).fails("topic apply - --yes", 1);
        assert!(error.contains(says), "{queue}: {error}");
    }
    assert_eq!(broker.ok("topic export"), before);
}

#[test]
fn a_step_that_gives_up_jobs_needs_confirmation() {
    let broker = Fixture::new().topic("a b").broker();
    broker.ok("queue create jobs --topic a,b --delays");
    broker.input("x\n").ok("produce a --deliver-at +1h");
    wait::until("the job waits", || {
        wait::equal(broker.json("queue describe jobs")["delays"]["waiting"].as_i64(), Some(1))
    });

    let file = |keys: &str| broker.input(format!("[[queue]]\nname = 'jobs'\ndelays = true\n{keys}"));
    let filtered = file("topics = ['a', 'b']\nfilter = 'headers:x'");
    assert!(filtered.fails("topic apply -", 2).contains("will not run the waiting jobs"));
    assert!(file("topics = 'a'").fails("topic apply -", 2).contains("discards its progress in topic b"));
    file("topics = ['a', 'b']").ok("topic apply - --check");

    file("topics = 'a'").ok("topic apply - --yes");
    assert_eq!(broker.json("queue describe jobs")["topics"], serde_json::json!(["a", "jobs.due"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_creation_that_stopped_before_its_last_step_is_completed() {
    let broker = Fixture::new().broker();
    let file = broker.input(FILE);
    file.ok("topic apply -");

    let admin = Client::builder(broker.addresses()).connect().await.unwrap().admin();
    let without_mark = [(delay::annotation("mailer.timer"), String::new())].into();
    admin.annotate_topic("emails", &without_mark).await.unwrap();
    broker.input("x\n").fails("produce emails --deliver-at +1h", 1);

    file.fails("topic apply - --check", 1);
    file.ok("topic apply -");
    broker.input("x\n").ok("produce emails --deliver-at +1h");
}

#[test]
fn dev_creates_the_queues_of_a_file_and_needs_none_of_its_users() {
    let directory = tempfile::tempdir().unwrap();
    let cli =
        Cli::offline().env("TMPDIR", directory.path()).env("CAUDAL", binary()).in_directory(directory.path());
    let acl = "[[acl]]\nuser = 'shop'\nallow = 'produce'\ntopics = 'emails'\n";
    std::fs::write(directory.path().join("setup.toml"), format!("{FILE}{acl}")).unwrap();

    let exported = cli.ok(("dev --topic-file setup.toml -- sh -c", [r#""$CAUDAL" topic export"#]));
    assert!(exported.ends_with(&FILE[FILE.find("[[queue]]").unwrap()..]), "{exported}");
}

#[test]
fn a_file_that_could_not_build_a_new_cluster_is_rejected_by_an_existing_one() {
    let broker = Fixture::new().broker();
    let topic = "[[topic]]\nname = \"states\"\ncleanup.policy = \"compact\"\n";
    let file = format!("{topic}[[queue]]\nname = \"sync\"\ntopics = [\"states\"]\n");
    broker.input(format!("{file}allow-compacted = true\n")).ok("topic apply -");

    let error = broker.input(file).fails("topic apply -", 1);
    assert!(error.contains("compaction would delete unfinished jobs from topic states"), "{error}");
}
