//! Backup, restore and migration of many topics, groups and queues.

use std::collections::BTreeMap;

use caudal_client::ErrorKind;
use caudal_client::administration::groups::{SeekTo, TopicPartitions};
use caudal_harness::Fixture;
use caudal_tests::backup::Directory;
use caudal_tests::migrate::{bounds, committed, is_importing};
use caudal_tests::round_trips::Distant;
use caudal_tests::sdk;
use caudal_transfer::import::{self, Target, TargetSpec};
use futures_util::future::try_join_all;

/// The partitions of a source, or its groups and queues.
const MANY: usize = 60;

type Rounds = BTreeMap<&'static str, usize>;

/// A broker with a record in each partition of the topics `t0`, `t1` and so on.
fn source(topics: usize, partitions: usize) -> Distant {
    let names = Vec::from_iter((0..topics).map(|topic| format!("t{topic}")));
    let fixture = Fixture::new().setting("kafka.listen=127.0.0.1:0");
    let source = Distant::start(fixture.topic(format!("{} -p {partitions}", names.join(" "))));

    let lines = names.iter().flat_map(|name| (0..partitions).map(move |at| format!("{name} {at} x\n")));
    source.input(lines.collect::<String>()).ok(("produce t0 -f", [r"%t %p %v\n"]));
    source
}

/// Adds the groups `g0`, `g1` and so on at the end of `t0`, and as many queues.
async fn with_consumers(source: Distant, count: usize) -> Distant {
    let admin = &sdk::connect(&source).await.admin();
    let requests = (0..count).map(|number| async move {
        let partitions = vec![TopicPartitions::new("t0", vec![0])];
        admin.seek_group(&format!("g{number}"), SeekTo::End, partitions, false).await?;
        admin.new_queue(format!("q{number}")).topic("t0").drop_failed().create().await
    });
    try_join_all(requests).await.unwrap();
    source
}

/// The rounds of each command, and the restored broker.
fn back_up(source: &Distant) -> (Rounds, Distant) {
    let backup = Directory::new();
    let without_records = Directory::new();
    let target = Distant::start(Fixture::new());

    // Partitions whose files are synced at different times would look like a chain of requests.
    let create = source.count(|| source.ok(format!("backup create {without_records} --no-records")));
    source.ok(format!("backup create {backup}"));
    let restore = target.count(|| target.ok(format!("backup restore {backup} --skip-offsets 0")));
    (Rounds::from([("create", create), ("restore", restore)]), target)
}

/// The rounds of each command at the target, and that broker.
fn migrate(source: &Distant, commands: &[&'static str]) -> (Rounds, Distant) {
    let target = Distant::start(Fixture::new());
    let from = format!("--from {}", source.broker.ready("kafka").unwrap());

    let rounds = commands.iter().map(|&command| {
        let from = if command.contains("--force") { "" } else { &from };
        (command, target.count(|| target.ok(format!("migrate {command} {from}"))))
    });
    (rounds.collect(), target)
}

/// One round trip for each resource would add nearly [`MANY`]. Less is allowed, for limits of concurrency and a busy machine.
#[track_caller]
fn assert_no_loop(one: &Rounds, many: &Rounds) {
    for (command, rounds) in one {
        assert!(*rounds > 0 && many[command] < rounds + MANY - 5, "{command}: {one:?} and {many:?}");
    }
}

#[track_caller]
fn assert_has_last_topic(target: &Distant, end: i64) {
    let last = format!("t{}", MANY - 1);
    assert_eq!(bounds(&target.broker, &last), [(0, end)]);
    assert!(!is_importing(&target.broker, &last));
}

#[test]
fn many_topics_are_backed_up_and_restored_like_as_many_partitions() {
    let (one, _) = back_up(&source(1, MANY));
    let (many, target) = back_up(&source(MANY, 1));

    assert_no_loop(&one, &many);
    assert_has_last_topic(&target, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_readers_of_many_topics_share_one_lookup_of_leaders() {
    let source = source(10, 1);
    let admin = sdk::connect(&source).await.admin();
    let listed = admin.list_topics(false).await.unwrap();
    let topics: Vec<_> = listed.iter().map(|topic| (topic.name.as_str(), topic.id)).collect();

    source.begin();
    for export in admin.export_from_each(&topics).await.unwrap() {
        assert_eq!(export.read(0, 0, 1).await.unwrap().next_offset, 1);
    }
    let rounds = source.finish();
    assert!((11..20).contains(&rounds), "{rounds}");
}

#[test]
fn many_topics_are_migrated_like_as_many_partitions() {
    // The last command repeats a complete cutover.
    let commands = ["--dry-run", "--once", "finish --quiet-period 0s", "finish --quiet-period 0ms"];
    let (one, _) = migrate(&source(1, MANY), &commands);
    let (many, target) = migrate(&source(MANY, 1), &commands);

    assert_no_loop(&one, &many);
    assert_has_last_topic(&target, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_takes_no_round_trip_for_each_topic_or_committed_offset() {
    let commands = ["--once", "finish --force --yes --skip-offsets 9"];
    let (one, _) = migrate(&source(1, 1), &commands);

    let source = source(MANY, 1);
    let topics = (0..MANY).map(|topic| TopicPartitions::new(format!("t{topic}"), vec![0])).collect();
    sdk::connect(&source).await.admin().seek_group("all", SeekTo::End, topics, false).await.unwrap();
    let (many, target) = migrate(&source, &commands);

    assert_no_loop(&one, &many);
    assert_has_last_topic(&target, 10);
    assert_eq!(committed(&target.broker, "all"), Some(10));
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_and_queues_are_backed_up_and_restored_concurrently() {
    let (one, _) = back_up(&with_consumers(source(1, 1), 1).await);
    let (many, target) = back_up(&with_consumers(source(1, 1), MANY).await);

    assert_no_loop(&one, &many);
    assert_eq!(committed(&target.broker, &format!("g{}", MANY - 1)), Some(1));
    assert_eq!(sdk::connect(&target).await.admin().list_queues(false).await.unwrap().queues.len(), MANY);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_topic_of_a_batch_has_its_own_result() {
    let broker = Fixture::new().topic("writable").broker();
    let client = sdk::connect(&broker).await;
    let spec = |name: &str, source: &str, partitions| TargetSpec {
        name: name.to_owned(),
        source: source.to_owned(),
        partitions,
        replicas: None,
        config: BTreeMap::new(),
    };
    Target::open_all(&client, &[spec("foreign", "other", 1), spec("small", "own", 1)]).await.unwrap();

    let specs = [
        spec("writable", "own", 1),
        spec("first", "own", 1),
        TargetSpec { replicas: Some(3), ..spec("invalid", "own", 1) },
        spec("small", "own", 2),
        spec("foreign", "own", 1),
        spec("last", "own", 3),
    ];
    let results = Target::open_all(&client, &specs).await.unwrap();

    assert!(matches!(&results[0], Err(import::Error::Occupied { topic }) if topic == "writable"));
    assert!(matches!(&results[2], Err(import::Error::Client(error)) if error.kind() == ErrorKind::Invalid));
    assert!(matches!(&results[4], Err(import::Error::OtherSource { topic, .. }) if topic == "foreign"));
    for at in [1, 3, 5] {
        assert!(results[at].is_ok(), "{:?}", results[at]);
        assert_eq!(bounds(&broker, &specs[at].name).len(), specs[at].partitions as usize);
    }
}
