//! `caudal backup` with clusters, under load, and with many runs and restores.

mod bad_input;
mod model;
mod point_in_time;
mod positions;
mod queues;
mod users;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use caudal_client::{NewRecord, TransactionalProducer};
use caudal_harness::wait::{self, PATIENCE};
use caudal_harness::{Cli, Fixture};
use caudal_tests::backup::{Directory, Site, kill_until_done, write};
use caudal_tests::outcome::Outcome;
use caudal_tests::sdk;
use serde_json::{Value, json};

/// Takes three backups while records are produced and consumed. Returns when the load has stopped.
fn back_up_under_load(site: &Site, backup: &Directory, lines: &str) {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for (line, stdin) in
            [("produce orders -z zstd -H h=1", lines), ("consume orders -g billing -n 50 -e", "")]
        {
            let stop = &stop;
            scope.spawn(move || {
                for _ in (0..200).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    site.input(stdin).ok(line);
                }
            });
        }
        let runs = [(); 3].map(|()| site.run(format!("backup create {backup}")));
        stop.store(true, Ordering::Relaxed);
        assert!(runs.iter().all(|run| run.code == 0), "{runs:?}");
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_backed_up_under_load_destroyed_and_restored_into_a_smaller_one() {
    let (mut source, backup) = (Site(Fixture::new().cluster(3)), Directory::new());
    source.ok("topic create orders -p 3 -c min.insync.replicas=1 -c max.message.bytes=500000");
    source.ok("topic create payments -c message.timestamp.type=LogAppendTime -c durability=memory");
    source.ok("topic create empty -p 2");
    let lines: String = (0..100).map(|number| format!("order-{number}\n")).collect();
    for partition in 0..3 {
        source.input(&lines).ok(format!("produce orders -p {partition} -k key"));
    }
    source.input("empty=\n").ok(r"produce orders -p 0 -f %k=%v\n");
    source.input("null=\n").ok(r"produce orders -p 0 -f %k=%v\n --tombstone");
    source.ok("topic trim orders -p 1 --before-offset 42 --yes");
    source.ok("group seek billing --topic orders --to start --execute");
    let mut producer = source.transactional_producer().await;
    write(&mut producer, "payments", "committed").await;
    producer.commit().await.unwrap();
    write(&mut producer, "payments", "aborted").await;
    producer.abort().await.unwrap();

    back_up_under_load(&source, &backup, &lines);
    source.input("last\n").ok("produce payments -k k");
    source.brokers[0].kill().unwrap();
    source.ok(format!("backup create {backup}"));
    assert_eq!(source.json(format!("backup create {backup}"))["copied_records"], 0);
    let (everything, offsets) = (source.everything().await, source.offsets("billing"));
    let orders = [0, 1, 2].map(|partition| source.records("orders", partition));
    drop(source);

    let target = Site(Fixture::new().setting("topic.retention.ms=60000").cluster(1));
    assert_eq!(target.json(format!("backup verify {backup}"))["runs"], 5);
    target.run(format!("backup restore {backup}")).assert_fails(1, "pass --replicas 1");
    target.ok(format!("backup restore {backup} --replicas 1 --dry-run"));
    assert_eq!(target.everything().await, [""; 0]);
    target.ok(format!("backup restore {backup} --replicas 1 --skip-offsets 0"));
    assert_eq!(target.everything().await, everything);
    assert_eq!(target.offsets("billing"), offsets);
    assert!(!target.values("payments").contains("aborted"));
    assert_eq!(target.input("new\n").ok("produce empty -p 0 --print %o"), "0");

    target.ok(format!("backup restore {backup} --run 2 --topic orders --as early --replicas 1"));
    for (partition, all) in orders.iter().enumerate() {
        let early = target.records("early", partition);
        assert!(!early.is_empty() && all.starts_with(&early), "partition {partition}");
    }
    let offset: usize = target.input("new\n").ok("produce early -p 0 --print %o").parse().unwrap();
    assert!(offset > 1_000_000, "offset {offset} may have been used after the run");
}
