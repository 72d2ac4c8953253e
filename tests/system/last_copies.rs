//! The same records are damaged on two brokers, and the third has the last copy in files that it no longer needs.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, symlink};
use std::path::PathBuf;

use caudal_broker::log::MetaField;
use caudal_harness::{Broker, Cluster, Fixture, wait};
use caudal_tests::compacted_topic as compacted;
use caudal_tests::compaction::files;
use caudal_tests::disk::{TOPIC, change_meta, flip, frames, holding, lines, wait_until_stored};
use caudal_tests::http::scrape;
use caudal_tests::outcome::Outcome;

/// Three brokers with these records, each in a batch of its own.
fn stage(records: u32) -> Cluster {
    let cluster = Fixture::new().topic(format!("{TOPIC} -r 3")).cluster(3);
    produce(&cluster, 0..records);
    wait_until_stored(&cluster.brokers, None, &value(records - 1));
    cluster.wait_until_healthy();
    cluster
}

fn produce(cluster: &Cluster, numbers: std::ops::Range<u32>) {
    for number in numbers {
        cluster.input(lines(number..number + 1)).ok(["produce", TOPIC]);
    }
}

fn value(number: u32) -> String {
    lines(number..number + 1).trim_end().to_owned()
}

/// The segment with a record, and the positions of the record's frame.
fn frame_of(broker: &Broker, number: u32) -> (PathBuf, std::ops::Range<u64>) {
    let (segment, _) = holding(&broker.data().join("topics"), &value(number)).remove(0);
    let mut batches = frames(&segment).into_iter().filter(|(_, header)| header.count > 0);
    let (position, header) = batches.find(|(_, header)| header.base_offset.0 == i64::from(number)).unwrap();
    (segment, position..position + header.frame_bytes())
}

/// Zeroes the frames from one record through another on a stopped broker, so that its next start finds the damage.
fn erase(broker: &Broker, first: u32, last: u32) {
    let (segment, first) = frame_of(broker, first);
    let (_, last) = frame_of(broker, last);
    let file = File::options().write(true).open(&segment).unwrap();
    file.write_all_at(&vec![0; (last.end - first.start) as usize], first.start).unwrap();
    fs::remove_file(segment.with_extension("idx")).unwrap();
}

fn wait_until_nothing_is_discarded(cluster: &Cluster) {
    for broker in &cluster.brokers {
        wait::until("the discarded logs are deleted", || {
            wait::equal(broker.data().join("discarded").exists(), false)?;
            wait::equal(scrape(broker)["caudal_discarded_bytes"], 0.0)
        });
    }
}

#[test]
fn a_broker_that_returns_to_a_compacted_partition_restores_what_the_others_have_lost() {
    let mut cluster = compacted::start(3, &[("min.compaction.lag.ms", "3600000")]);
    compacted::write_changes(&cluster);
    wait_until_stored(&cluster.brokers, None, "third-a");
    wait::until("the commit is known", || {
        wait::equal(&compacted::describe(&cluster.brokers[2])["high_watermark"], 7)
    });
    compacted::shut_down(&mut cluster.brokers[2]);

    // The others keep their segments for the stopped broker until the second cleaning.
    cluster.ok("topic alter users --set min.compaction.lag.ms=0 --yes");
    compacted::wait_for_cleaning(&cluster.brokers[0], 7);
    // This record is too large to share a block with the earlier ones, which are about to be damaged.
    let large = format!("first-e{}", "x".repeat(70_000));
    compacted::write(&cluster, &format!("e {large}\n"));
    compacted::wait_for_cleaning(&cluster.brokers[0], 8);
    compacted::write(&cluster, "f first-f\n");
    for broker in &cluster.brokers[..2] {
        compacted::wait_for_cleaning(broker, 9);
        let home = compacted::home(broker);
        wait::until("the segments are removed", || wait::equal(holding(&home, "first-e").len(), 0));
    }

    let homes = [0, 1].map(|at| compacted::home(&cluster.brokers[at]));
    for (broker, home) in cluster.brokers.iter_mut().zip(homes) {
        compacted::shut_down(broker);
        for path in files(&home, "clean") {
            if let Some(at) = compacted::position(&fs::read(&path).unwrap(), "first-b") {
                File::options().write(true).open(path).unwrap().write_all_at(b"F", at as u64).unwrap();
            }
        }
    }
    cluster.restart(&[0, 1]);
    wait::until("health advises to start the third broker", || {
        cluster.run("cluster scrub");
        wait::contains(cluster.run("cluster health").stdout, "start any broker that is down")
    });

    cluster.restart(&[2]);
    cluster.wait_until_healthy();
    let expected = format!("{}7 e={large}\n8 f=first-f\n", compacted::KEPT);
    wait::until("the superseded records are cleaned again", || {
        wait::equal(compacted::read(&cluster, &[]), expected.as_str())
    });
    wait_until_nothing_is_discarded(&cluster);
}

#[test]
fn a_replica_that_is_replaced_lends_what_the_others_have_lost() {
    let mut cluster = stage(10);
    // Only a replica that loses its last entries is replaced. A leader that stops gets one more, from its successor.
    let leader = cluster.leader(TOPIC, 0);
    let replaced = (leader + 1) % 3;
    let others = [leader, (leader + 2) % 3];
    assert!(cluster.brokers[replaced].stop().unwrap().success());
    erase(&cluster.brokers[replaced], 8, 9);
    for at in others {
        flip(&cluster.brokers[at].data().join("topics"), &value(3));
    }

    cluster.restart(&[replaced]);
    wait::until("the damage is found", || {
        let logs = others.map(|at| cluster.brokers[at].log()).concat();
        wait::contains(logs, "a damaged segment")
    });
    cluster.ok("cluster scrub");
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..10));
    wait_until_nothing_is_discarded(&cluster);
}

#[test]
fn a_move_to_fewer_replicas_first_repairs_the_one_that_stays() {
    let cluster = stage(10);
    for broker in &cluster.brokers[..2] {
        flip(&broker.data().join("topics"), &value(3));
    }

    let node = cluster.brokers[0].node();
    cluster.ok(format!("cluster move {TOPIC}:0 --to {node} --yes"));
    for broker in &cluster.brokers[1..] {
        wait::until("the replica is deleted", || wait::equal(holding(broker.data(), &value(0)).len(), 0));
    }
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..10));
}

/// Records 4 to 23 are acknowledged, and only a former leader has them, which does not know that they are committed. The other
/// replicas have lost them, together with the first entry of the next term and record 24. Returns that leader, once a recovery
/// has given up record 24, and health has named the log that the former leader has set aside.
fn stage_records_next_to_a_hole() -> (Cluster, usize) {
    let mut cluster = stage(24);
    let leader = cluster.leader(TOPIC, 0);
    cluster.brokers[leader].kill().unwrap();
    // A broker stores the commit index once a second, so that a test would otherwise have to race that timer.
    let (segment, positions) = frame_of(&cluster.brokers[leader], 3);
    let (_, header) = frames(&segment).into_iter().find(|(at, _)| *at == positions.start).unwrap();
    change_meta(cluster.brokers[leader].data(), &segment, MetaField::Commit(header.index));

    produce(&cluster, 24..27);
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    for at in others {
        wait_until_stored(&cluster.brokers[at..=at], None, &value(26));
    }
    for at in others {
        assert!(cluster.brokers[at].stop().unwrap().success());
        erase(&cluster.brokers[at], 4, 24);
    }

    cluster.restart(&[0, 1, 2]);
    let lost = serde_json::json!([{"first_offset": 24, "last_offset": 24}]);
    wait::until("only the record that no broker has is missing", || {
        let preview = cluster.run(format!("cluster accept-loss {TOPIC}:0 --dry-run --json")).json_or_null();
        wait::that(preview, |preview| preview["lost"] == lost && preview["replaces_replicas"] == true)
    });
    cluster.ok(format!("cluster recover {TOPIC}:0 --accept-loss --yes"));
    wait_for_advice(&cluster, leader);
    (cluster, leader)
}

/// The arguments of the command with which health advises to export a broker's copies.
fn wait_for_advice(cluster: &Cluster, broker: usize) -> String {
    let beginning = format!("log dump {}", cluster.brokers[broker].data().display());
    let health = wait::until("health names the copies", || {
        wait::contains(cluster.run("cluster health").stdout, &format!("`caudal {beginning}"))
    });
    assert!(health.contains("offsets 24 to 24 were damaged and are lost"), "{health}");
    let (_, rest) = health.split_once(&beginning).unwrap();
    format!("{beginning}{}", rest.split('`').next().unwrap())
}

#[test]
fn records_next_to_a_hole_are_restored_and_old_logs_are_kept_until_the_loss_is_accepted() {
    let (mut cluster, leader) = stage_records_next_to_a_hole();
    let consumed = cluster.run(["consume", TOPIC, "-e"]);
    assert_eq!((consumed.code, &consumed.stdout), (4, &(lines(0..24) + &lines(25..27))), "{consumed:?}");

    cluster.brokers[leader].kill().unwrap();
    cluster.restart(&[leader]);

    let dump = cluster.json(wait_for_advice(&cluster, leader));
    let batches = dump["entries"].as_array().unwrap().iter().filter_map(|entry| entry["records"].as_array());
    let exported: String =
        batches.flatten().map(|record| format!("{}\n", record["value"].as_str().unwrap())).collect();
    assert_eq!(exported, lines(0..24));

    let metrics = scrape(&cluster.brokers[leader]);
    let discarded = metrics["caudal_discarded_bytes"];
    assert!(discarded > 4096.0 && metrics["caudal_log_size_bytes"] > discarded, "{discarded}");

    wait::until("the loss is accepted", || {
        Ok(cluster.run(format!("cluster accept-loss {TOPIC}:0 --yes")).success()?)
    });
    wait_until_nothing_is_discarded(&cluster);
    cluster.wait_until_healthy();
}

#[test]
fn trimmed_records_leave_the_discarded_logs() {
    let (cluster, leader) = stage_records_next_to_a_hole();
    let discarded = cluster.brokers[leader].data().join("discarded");
    assert_eq!(holding(&discarded, &value(23)).len(), 1);

    // Offset 24 is still lost, so only the trim can be the reason.
    wait::until("the topic is trimmed", || {
        Ok(cluster.run(format!("topic trim {TOPIC} --before-offset 24 --yes")).success()?)
    });
    wait::until("the copies are deleted", || wait::equal(holding(&discarded, &value(23)).len(), 0));
    assert!(cluster.run("cluster health").stdout.contains("accept-loss"));
}

#[test]
fn discarded_logs_are_deleted_with_their_topic() {
    let (cluster, _) = stage_records_next_to_a_hole();
    cluster.ok(format!("topic delete {TOPIC} --yes"));
    wait_until_nothing_is_discarded(&cluster);
}

#[test]
fn a_recovery_sets_a_log_aside_without_reading_it() {
    let mut cluster = stage(10);
    cluster.stop();
    // Not even root can open a link to itself.
    let (segment, _) = frame_of(&cluster.brokers[1], 0);
    let unreadable = segment.with_file_name("0000000009.log");
    symlink(&unreadable, &unreadable).unwrap();

    cluster.restart(&[0, 1]);
    wait::until("the partition is recovered", || {
        Ok(cluster.run(format!("cluster recover {TOPIC}:0 --accept-loss --yes")).success()?)
    });
    let discarded = cluster.brokers[1].data().join("discarded");
    wait::until("the log is set aside", || wait::equal(holding(&discarded, &value(9)).len(), 1));
    cluster.input(lines(10..11)).ok(["produce", TOPIC]);
    assert!(cluster.brokers[1].is_running(), "{}", cluster.brokers[1].log());

    // Nothing shows what the log had, so it outlasts its successor's copy and a restart, but not its topic.
    assert!(cluster.brokers[1].stop().unwrap().success());
    cluster.restart(&[1, 2]);
    cluster.wait_until_healthy();
    assert_eq!(cluster.ok(["consume", TOPIC, "-e"]), lines(0..11));
    wait::until("the other replaced log is deleted", || {
        wait::equal(cluster.brokers[2].data().join("discarded").exists(), false)
    });
    assert_eq!(holding(&discarded, &value(9)).len(), 1);
    cluster.ok(format!("topic delete {TOPIC} --yes"));
    wait_until_nothing_is_discarded(&cluster);
}
