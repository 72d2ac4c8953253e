//! Three replicas end up with the same records after a crash, a replacement, or the loss of a clean file.

use caudal_harness::{Cluster, wait};
use caudal_tests::compacted_topic::{
    KEPT, TOPIC, describe, home, read, shut_down, start, wait_for_cleaning, wait_for_only_copy, write,
    write_changes,
};
use caudal_tests::compaction::files;
use caudal_tests::outcome::Outcome;
use caudal_tests::replicas::replica_on;

fn node(cluster: &Cluster, at: usize) -> &str {
    cluster.brokers[at].ready("node").unwrap()
}

/// The records in a broker's clean files, as [`read`] prints them; `None` while they are damaged or being replaced.
fn stored(cluster: &Cluster, at: usize) -> Option<String> {
    let mut lines = String::new();
    for file in files(&home(&cluster.brokers[at]), "clean") {
        let dump = cluster.run(("log dump --records --json", [file])).json_or_null();
        for record in
            dump["entries"].as_array()?.iter().filter_map(|entry| entry["records"].as_array()).flatten()
        {
            let (key, value) = (record["key"].as_str()?, record["value"].as_str().unwrap_or("NULL"));
            lines.push_str(&format!("{} {key}={value}\n", record["offset"]));
        }
    }
    Some(lines)
}

/// Writes a record that stays in a segment on every broker. Without one, a replica loses no Raft entry with its directory.
fn write_dirty_record(cluster: &Cluster, offset: i64) {
    cluster.ok("topic alter --yes users --set min.compaction.lag.ms=3600000");
    write(cluster, "e first-e\n");
    for broker in &cluster.brokers {
        wait::until("the record is replicated", || {
            wait::equal(&describe(broker)["high_watermark"], offset + 1)
        });
    }
}

/// Checks that a broker has these records in clean files, and as the leader serves them and the dirty ones.
fn check_replica(cluster: &Cluster, at: usize, clean: &str, dirty: &str) {
    wait::until("the replica has the records", || wait::equal(stored(cluster, at).as_deref(), Some(clean)));
    let transfer = ["cluster", "transfer-leader", &format!("{TOPIC}:0"), "--to", node(cluster, at)];
    wait::until("it leads", || {
        cluster.run(transfer).success()?;
        wait::equal(&describe(&cluster.brokers[at])["leader"], cluster.brokers[at].node())
    });
    assert_eq!(read(cluster, &[]), format!("{clean}{dirty}"));
}

#[test]
fn a_killed_leader_and_a_replaced_replica_get_the_same_records() {
    let mut cluster = start(3, &[]);
    write_changes(&cluster);
    let killed = cluster.leader(TOPIC, 0);
    let replaced = (killed + 1) % 3;
    cluster.brokers[killed].kill().unwrap();
    write(&cluster, "b second-b\n");
    wait_for_cleaning(&cluster.brokers[replaced], 8);
    let kept = "2 d=\n5 c=NULL\n6 a=third-a\n7 b=second-b\n";
    cluster.brokers[killed].restart().unwrap();
    cluster.wait_until_healthy();
    check_replica(&cluster, killed, kept, "");

    wait_for_only_copy(&cluster.brokers[killed]);
    write_dirty_record(&cluster, 8);
    let replica = |cluster: &Cluster| {
        let document: String = cluster.ok("cluster partitions users --json").split_whitespace().collect();
        replica_on(&document, node(cluster, replaced))
    };
    let (home, before) = (home(&cluster.brokers[replaced]), replica(&cluster));
    shut_down(&mut cluster.brokers[replaced]);
    std::fs::remove_dir_all(home).unwrap();
    cluster.brokers[replaced].restart().unwrap();
    wait::until("the replica is replaced", || wait::that(replica(&cluster), |now| *now != before));
    cluster.wait_until_healthy();
    check_replica(&cluster, replaced, kept, "8 e=first-e\n");
    cluster.stop();
}

#[test]
fn a_deleted_clean_file_is_fetched_from_another_replica() {
    let mut cluster = start(3, &[]);
    write_changes(&cluster);
    let clean: Vec<_> = cluster.brokers.iter().map(wait_for_only_copy).collect();
    shut_down(&mut cluster.brokers[0]);
    std::fs::remove_file(&clean[0]).unwrap();
    cluster.brokers[0].restart().unwrap();
    cluster.wait_until_healthy();
    check_replica(&cluster, 0, KEPT, "");
    cluster.stop();
}

#[test]
fn records_are_given_up_only_if_no_broker_can_have_them() {
    let mut cluster = start(3, &[]);
    write_changes(&cluster);
    let clean: Vec<_> = cluster.brokers.iter().map(wait_for_only_copy).collect();
    cluster.brokers.iter_mut().for_each(shut_down);
    clean.iter().for_each(|file| std::fs::remove_file(file).unwrap());
    cluster.restart(&[0, 1]);
    let recover = |flags: &str| format!("cluster recover {TOPIC}:0 --accept-loss {flags}");
    wait::until("the broker that is down is named", || {
        wait::contains(cluster.run(recover("--dry-run --timeout 10s")).stderr, "is down and may have")
    });

    cluster.brokers[2].restart().unwrap();
    for broker in &cluster.brokers {
        wait::until("each broker finds the loss", || {
            let plan = broker.run(recover("--dry-run --json --timeout 10s"));
            wait::that(plan, |plan| plan.json_or_null()["skipped"][0]["last_offset"] == 6)
        });
    }
    wait::until("it is accepted", || {
        let accepted = cluster.run(format!("cluster accept-loss {TOPIC}:0 --yes"));
        wait::contains(accepted.stdout, "deleted keys may reappear")
    });
    write(&cluster, "e first-e\n");
    assert_eq!(read(&cluster, &[]), "7 e=first-e\n");
    cluster.wait_until_healthy();
    cluster.stop();
}

#[test]
fn a_recovery_shows_what_each_replica_lacks() {
    let mut cluster = start(3, &[]);
    write_changes(&cluster);
    let clean: Vec<_> = cluster.brokers.iter().map(wait_for_only_copy).collect();
    write_dirty_record(&cluster, 7);
    cluster.brokers.iter_mut().for_each(shut_down);
    std::fs::remove_file(&clean[0]).unwrap();
    clean[1..].iter().for_each(|file| std::fs::remove_dir_all(file.parent().unwrap()).unwrap());
    cluster.restart(&[0, 1, 2]);
    let dry_run = format!("cluster recover {TOPIC}:0 --accept-loss --dry-run --timeout 10s");
    wait::until("the table has it", || {
        wait::contains(cluster.run(&dry_run).stdout, "lacks the compacted records of 7 offsets")
    });
    wait::until("the document has it", || {
        wait::that(cluster.run((&dry_run, "--json")).json_or_null(), |plan| {
            let lacking =
                plan["replicas"].as_array().into_iter().flatten().filter(|it| it["missing_offsets"] == 7);
            lacking.map(|replica| replica["node_id"].to_string()).eq([node(&cluster, 0)])
        })
    });
}
