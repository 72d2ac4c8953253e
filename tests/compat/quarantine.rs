//! A cluster of three that was killed while damaged replicas waited for the only broker with all records.

use std::path::Path;

use caudal_broker::log::{DiskFs, MetaLog};
use caudal_harness::{Broker, wait};
use caudal_tests::disk::{flip, frames, holding, tear, wait_until_stored};
use caudal_tests::outcome::Outcome;
use serde_json::{Value, json};

use crate::compat::archives;
use crate::compat::brokers::{start_members, wait_for_turn};

const ARCHIVE: &str = "quarantine";

/// The numbers of the brokers. `DAMAGED` has lost records 3 and 4 of two topics, and `STALE` has only record 0 of them.
const DAMAGED: usize = 1;
const STALE: usize = 2;
const INTACT: usize = 3;

/// Its replica on `DAMAGED` still has a corrupt record, which only `INTACT` can send.
const QUARANTINED: &str = "quarantined";
/// Its replica on `DAMAGED` has been repaired. Only the meta log shows that the end may be missing.
const DOUBTFUL: &str = "doubtful";
/// Its record 1 was corrupt on every broker, and a loss entry has replaced it. From 0.8.0 on, the loss is accepted.
const LOST: &str = "lost";

fn start(directory: &Path, numbers: &[usize]) -> Vec<Broker> {
    start_members(directory, numbers, &["shards=1"])
}

pub(crate) fn value(topic: &str, offset: i64) -> String {
    format!("value-{topic}-{offset}")
}

/// Writes each record as a batch of its own.
pub(crate) fn produce(broker: &Broker, topic: &str, offsets: &[i64]) {
    for offset in offsets {
        broker.input(value(topic, *offset)).ok(["produce", topic, "-z", "none"]);
    }
}

/// What `caudal consume` prints for these records.
pub(crate) fn lines(topic: &str, offsets: &[i64]) -> String {
    offsets.iter().map(|offset| value(topic, *offset) + "\n").collect()
}

pub(crate) fn wait_until_healthy(broker: &Broker) {
    wait::until("the cluster is healthy", || Ok(broker.run("cluster health").success()?));
}

/// Waits until the replica on this broker reports that damage keeps it from voting, and checks that it has elected no leader.
fn wait_until_damaged(broker: &Broker, topic: &str) {
    let is_report = |problem: &Value| {
        let text = problem.to_string();
        [&format!("node {}", broker.node()), &format!("{topic}:0"), "cannot vote"]
            .iter()
            .all(|part| text.contains(part))
    };
    wait::until(&format!("the replica of {topic} is damaged"), || {
        wait::that(broker.run("cluster health --json").json_or_null(), |health| {
            health["problems"].as_array().is_some_and(|problems| problems.iter().any(is_report))
        })
    });
    let described = broker.json(format!("topic describe {topic}"));
    assert_eq!(described["topics"][0]["partitions"][0].get("leader"), Some(&Value::Null), "{described}");
}

/// Creates the topics, and loses a record of [`LOST`] on all brokers.
fn write_loss(directory: &Path) {
    let mut brokers = start(directory, &[DAMAGED, STALE, INTACT]);
    wait_until_healthy(&brokers[0]);
    brokers[0].ok(format!("topic create {QUARANTINED} {DOUBTFUL} {LOST} -r 3 -c retention.ms=-1"));
    produce(&brokers[0], LOST, &[0, 1, 2]);
    wait_until_stored(&brokers, None, &value(LOST, 2));
    for broker in &mut brokers {
        assert!(broker.stop().unwrap().success());
        flip(broker.data(), &value(LOST, 1));
    }

    drop(brokers);
    let brokers = start(directory, &[DAMAGED, STALE, INTACT]);
    brokers[0].run("cluster scrub");
    wait::until("the loss is accepted", || {
        wait::contains(
            brokers[0].run(format!("cluster accept-loss {LOST}:0 --yes")).stderr,
            "accepted the loss",
        )
    });
    for broker in &brokers {
        // The flip has changed only the first letter.
        wait::until("a loss entry has replaced the record", || {
            wait::that(holding(broker.data(), &value(LOST, 1)[1..]), Vec::is_empty)
        });
    }
    produce(&brokers[0], LOST, &[3]);
    wait_until_stored(&brokers, None, &value(LOST, 3));
}

/// Leaves the last records of two topics only on [`INTACT`], although they were acknowledged.
fn write_damage(directory: &Path) {
    let mut brokers = start(directory, &[DAMAGED, STALE, INTACT]);
    for topic in [QUARANTINED, DOUBTFUL] {
        produce(&brokers[0], topic, &[0]);
        wait_until_stored(&brokers, None, &value(topic, 0));
    }
    wait_until_healthy(&brokers[0]);
    assert!(brokers[STALE - 1].stop().unwrap().success());
    for topic in [QUARANTINED, DOUBTFUL] {
        produce(&brokers[0], topic, &[1, 2, 3, 4]);
    }
    let data = brokers[DAMAGED - 1].data().to_owned();
    drop(brokers);

    // The corrupt record is below the durable mark. Record 3 is above it, and hides record 4 too.
    for (topic, corrupt) in [(QUARANTINED, 1), (DOUBTFUL, 0)] {
        let (segment, _) = holding(&data, &value(topic, 3)).remove(0);
        let (_, torn) = frames(&segment).into_iter().rfind(|(_, header)| header.base_offset.0 == 3).unwrap();
        tear(&data, &segment, torn.index);
        flip(&data, &value(topic, corrupt));
    }
}

async fn write(directory: &Path) -> Value {
    std::fs::create_dir(directory).unwrap();
    write_loss(directory);
    write_damage(directory);

    let brokers = start(directory, &[DAMAGED, STALE]);
    wait_until_stored(&brokers, None, &value(DOUBTFUL, 0));
    for topic in [QUARANTINED, DOUBTFUL] {
        wait_until_damaged(&brokers[0], topic);
    }
    json!({QUARANTINED: lines(QUARANTINED, &[0, 1, 2, 3, 4]), DOUBTFUL: lines(DOUBTFUL, &[0, 1, 2, 3, 4])})
}

/// Checks that the archive has the states that this test is about.
fn assert_damaged(data: &Path) {
    let metas = MetaLog::peek(&DiskFs, data).unwrap();
    assert_eq!(metas.values().filter(|meta| meta.doubtful_tail).count(), 2);
    for (topic, offset, is_intact) in [(QUARANTINED, 1, false), (DOUBTFUL, 0, true), (DOUBTFUL, 3, false)] {
        assert_eq!(!holding(data, &value(topic, offset)).is_empty(), is_intact, "{topic} at {offset}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_replicas_wait_for_the_intact_one_and_are_repaired() {
    let _turn = wait_for_turn();
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        assert_damaged(&fixture.path.join(DAMAGED.to_string()));

        // A leader among these two would truncate the intact copies.
        let mut brokers = start(&fixture.path, &[DAMAGED, STALE]);
        for topic in [QUARANTINED, DOUBTFUL] {
            wait_until_damaged(&brokers[0], topic);
        }

        brokers.extend(start(&fixture.path, &[INTACT]));
        fixture.compare("cluster", &brokers[0], &[]).await;
        for topic in [QUARANTINED, DOUBTFUL] {
            assert_eq!(brokers[0].ok(["consume", topic, "-e"]), fixture.saved[topic].as_str().unwrap());
            produce(&brokers[0], topic, &[5]);
            for offset in 0..=5 {
                wait_until_stored(&brokers, None, &value(topic, offset));
            }
        }

        // A loss from before the upgrade must not fail the health check, for which a rolling restart waits.
        wait_until_healthy(&brokers[0]);
        let consumed = brokers[0].run(["consume", LOST, "-e"]);
        assert_eq!((consumed.code, &consumed.stdout), (4, &lines(LOST, &[0, 2, 3])), "{consumed:?}");
    }
}
