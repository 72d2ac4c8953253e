//! Three replicas end up with the same records after a crash, a replacement, or the loss of a clean file.

use caudal_harness::cluster_bin::Cluster;
use caudal_tests::replicas::replica_on;

use super::{
    KEPT, TOPIC, describe, files, home, json, read, shut_down, start, wait_for_cleaning, wait_for_only_copy,
    wait_until, write, write_changes,
};
use crate::recover::{document, done, healthy, run};

fn node(cluster: &Cluster, at: usize) -> &str {
    cluster.brokers[at].ready("node").unwrap()
}

/// The index of the broker that leads the partition.
fn leader(cluster: &Cluster) -> usize {
    let leads =
        |at: &usize| describe(&cluster.brokers[*at])["leader"] == node(cluster, *at).parse::<i64>().unwrap();
    let mut found = None;
    wait_until("there is a leader", || {
        found = (0..3).find(leads);
        found.is_some()
    });
    found.unwrap()
}

/// The records in a broker's clean files, as [`read`] prints them; `None` while they are damaged or being replaced.
fn stored(cluster: &Cluster, at: usize) -> Option<String> {
    let mut lines = String::new();
    for file in files(&home(&cluster.brokers[at]), "clean") {
        let dump = json(&cluster.addresses(), &["log", "dump", file.to_str()?, "--records"]);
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
    done(cluster, &["topic", "alter", TOPIC, "--set", "min.compaction.lag.ms=3600000"], "");
    write(cluster, "e first-e\n");
    for broker in &cluster.brokers {
        wait_until("the record is replicated", || describe(broker)["high_watermark"] == offset + 1);
    }
}

/// Checks that a broker has these records in clean files, and as the leader serves them and the dirty ones.
fn check_replica(cluster: &Cluster, at: usize, clean: &str, dirty: &str) {
    wait_until("the replica has the records", || stored(cluster, at).as_deref() == Some(clean));
    let transfer = ["cluster", "transfer-leader", &format!("{TOPIC}:0"), "--to", node(cluster, at)];
    wait_until("it leads", || run(cluster, &transfer, "").0 == 0 && leader(cluster) == at);
    assert_eq!(read(cluster, &[]), format!("{clean}{dirty}"));
}

#[test]
fn a_killed_leader_and_a_replaced_replica_get_the_same_records() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = start(directory.path(), 3, &[]);
    write_changes(&cluster);
    let killed = leader(&cluster);
    let replaced = (killed + 1) % 3;
    cluster.brokers[killed].kill().unwrap();
    write(&cluster, "b second-b\n");
    wait_for_cleaning(&cluster.brokers[replaced], 8);
    let kept = "2 d=\n5 c=NULL\n6 a=third-a\n7 b=second-b\n";
    cluster.brokers[killed].restart().unwrap();
    healthy(&cluster);
    check_replica(&cluster, killed, kept, "");

    wait_for_only_copy(&cluster.brokers[killed]);
    write_dirty_record(&cluster, 8);
    let replica = |cluster: &Cluster| {
        replica_on(&document(cluster, &["cluster", "partitions", TOPIC]), node(cluster, replaced))
    };
    let (home, before) = (home(&cluster.brokers[replaced]), replica(&cluster));
    shut_down(&mut cluster.brokers[replaced]);
    std::fs::remove_dir_all(home).unwrap();
    cluster.brokers[replaced].restart().unwrap();
    wait_until("the replica is replaced", || replica(&cluster) != before);
    healthy(&cluster);
    check_replica(&cluster, replaced, kept, "8 e=first-e\n");
    cluster.stop().unwrap();
}

#[test]
fn a_deleted_clean_file_is_fetched_from_another_replica() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = start(directory.path(), 3, &[]);
    write_changes(&cluster);
    let clean: Vec<_> = cluster.brokers.iter().map(wait_for_only_copy).collect();
    shut_down(&mut cluster.brokers[0]);
    std::fs::remove_file(&clean[0]).unwrap();
    cluster.brokers[0].restart().unwrap();
    healthy(&cluster);
    check_replica(&cluster, 0, KEPT, "");
    cluster.stop().unwrap();
}

#[test]
fn records_are_given_up_only_if_no_broker_can_have_them() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = start(directory.path(), 3, &[]);
    write_changes(&cluster);
    let clean: Vec<_> = cluster.brokers.iter().map(wait_for_only_copy).collect();
    cluster.brokers.iter_mut().for_each(shut_down);
    clean.iter().for_each(|file| std::fs::remove_file(file).unwrap());
    std::thread::scope(|scope| {
        for broker in &mut cluster.brokers[..2] {
            scope.spawn(|| broker.restart().unwrap());
        }
    });
    let recover = ["cluster", "recover", &format!("{TOPIC}:0"), "--accept-loss"];
    let dry_run = [&recover[..], &["--dry-run"]].concat();
    wait_until("the broker that is down is named", || {
        run(&cluster, &dry_run, "").2.contains("is down and may have")
    });

    cluster.brokers[2].restart().unwrap();
    for broker in &cluster.brokers {
        wait_until("each broker finds the loss", || {
            json(broker.address(), &dry_run)["skipped"][0]["last_offset"] == 6
        });
    }
    wait_until("it is accepted", || {
        run(&cluster, &[&recover[..], &["--yes"]].concat(), "").1.contains("no replica has")
    });
    write(&cluster, "e first-e\n");
    assert_eq!(read(&cluster, &[]), "7 e=first-e\n");
    healthy(&cluster);
    cluster.stop().unwrap();
}

#[test]
fn a_recovery_shows_what_each_replica_lacks() {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = start(directory.path(), 3, &[]);
    write_changes(&cluster);
    let clean: Vec<_> = cluster.brokers.iter().map(wait_for_only_copy).collect();
    write_dirty_record(&cluster, 7);
    cluster.brokers.iter_mut().for_each(shut_down);
    std::fs::remove_file(&clean[0]).unwrap();
    clean[1..].iter().for_each(|file| std::fs::remove_dir_all(file.parent().unwrap()).unwrap());
    std::thread::scope(|scope| {
        for broker in &mut cluster.brokers {
            scope.spawn(|| broker.restart().unwrap());
        }
    });
    let dry_run = ["cluster", "recover", &format!("{TOPIC}:0"), "--accept-loss", "--dry-run"];
    wait_until("the table has it", || {
        run(&cluster, &dry_run, "").1.contains("lacks the compacted records of 7 offsets")
    });
    wait_until("the document has it", || {
        let plan = json(&cluster.addresses(), &dry_run);
        let lacking =
            plan["replicas"].as_array().into_iter().flatten().filter(|it| it["missing_offsets"] == 7);
        lacking.map(|replica| replica["node_id"].to_string()).eq([node(&cluster, 0)])
    });
}
