//! A partition's leader epoch rises in every procedure that continues without some of its data.

use std::collections::BTreeMap;
use std::fs;

use caudal_broker::ids::{PartitionId, TopicId};
use caudal_broker::log::paths;
use caudal_harness::{Cli, Cluster, Fixture, wait};
use caudal_tests::backup::Directory;
use caudal_tests::disk::{TOPIC, home, lines};
use caudal_tests::migrate::{Sites, write};
use caudal_tests::remote::{self, Site};
use serde_json::Value;

use crate::rebuild::{apply, kill_all, plan, recover_all};
use crate::recover::stage;

/// More than any test's elections add.
const SKIPPED: i64 = 10_000;

/// The epoch of every partition except the control partition, as soon as all have a leader.
fn epochs(cli: &Cli) -> BTreeMap<String, i64> {
    wait::until("every partition has a leader", || {
        let listed: Value =
            serde_json::from_str(&cli.run("cluster partitions --internal --json").success()?)?;
        let mut epochs = BTreeMap::new();
        for partition in listed["partitions"].as_array().unwrap() {
            let topic = partition["topic"].as_str().unwrap();
            wait::that(partition, |it| !it["leader_node"].is_null())?;
            if topic != "__control" {
                let name = format!("{topic}:{}", partition["partition"]);
                epochs.insert(name, partition["leader_epoch"].as_i64().unwrap());
            }
        }
        Ok(epochs)
    })
}

/// The epoch under which a partition accepts a new record.
fn write_epoch(cli: &Cli, topic: &str) -> i64 {
    cli.input("value\n").ok(["produce", topic, "--print", "%e"]).trim().parse().unwrap()
}

/// Each restart of a partition's only broker is an election.
fn restart_twice(cluster: &mut Cluster, at: usize, topic: &str) -> i64 {
    for _ in 0..2 {
        cluster.brokers[at].kill().unwrap();
        cluster.restart(&[at]);
        write_epoch(cluster, topic);
    }
    write_epoch(cluster, topic)
}

fn recover(cli: &Cli) {
    let command = format!("cluster recover {TOPIC}:0 --accept-loss --yes");
    wait::until("the partition is recovered", || Ok(cli.run(&command).success()?));
}

/// All brokers crash, and the one with the only replica stays down. So no running broker knows the partition's epoch.
fn recover_without(cluster: &mut Cluster, holder: usize) {
    kill_all(cluster);
    let others: Vec<usize> = (0..3).filter(|at| *at != holder).collect();
    cluster.restart(&others);
    recover(cluster);
}

#[test]
fn repeated_recoveries_raise_the_epoch_although_the_controller_has_forgotten_it() {
    let mut cluster = Fixture::new().topic(format!("{TOPIC} -r 1")).cluster(3);
    for _ in 0..2 {
        let holder = cluster.leader(TOPIC, 0);
        let before = restart_twice(&mut cluster, holder, TOPIC);
        recover_without(&mut cluster, holder);
        let after = write_epoch(&cluster, TOPIC);
        assert!(after > before, "from {before} to {after}");
        cluster.restart(&[holder]);
        cluster.wait_until_healthy();
    }
}

#[test]
fn explain_does_not_blame_retention_for_the_offsets_that_a_recovery_skipped() {
    let mut cluster = Fixture::new().topic(format!("{TOPIC} -r 1")).cluster(3);
    cluster.input(lines(0..10)).ok(["produce", TOPIC]);
    cluster.ok(["consume", TOPIC, "-e", "-g", "readers"]);
    let holder = cluster.leader(TOPIC, 0);
    recover_without(&mut cluster, holder);

    let text = wait::until("the group is before the start of the log", || {
        let explained = cluster.run("group explain readers --json").success()?;
        wait::contains(explained, "from offset 10 to ")
    });
    assert!(text.contains("A recovery") && !text.contains("retention"), "{text}");
}

#[test]
fn a_recovery_of_the_groups_raises_their_epochs() {
    let mut cluster = stage();
    cluster.ok(["consume", TOPIC, "-e", "-g", "readers"]);
    let before = epochs(&cluster);
    for broker in &mut cluster.brokers {
        assert!(broker.stop().unwrap().success());
        let groups = paths::topic_dir(broker.data(), TopicId::GROUPS);
        fs::remove_dir_all(groups).unwrap();
    }
    cluster.restart(&[0, 1, 2]);
    recover_all(&cluster);

    let mut after = epochs(&cluster);
    after.retain(|name, _| name.starts_with("__groups"));
    assert_eq!(after.len(), 16);
    assert!(after.iter().all(|(name, epoch)| *epoch > before[name] + SKIPPED), "{before:?}, then {after:?}");
}

#[test]
fn a_rebuild_raises_the_epochs_above_a_recovery_that_its_survivor_has_missed() {
    let mut cluster = stage();
    assert!(cluster.brokers[1].stop().unwrap().success());
    fs::remove_dir_all(home(cluster.brokers[1].data(), "value-0007")).unwrap();
    for at in [0, 2] {
        cluster.brokers[at].kill().unwrap();
    }
    cluster.restart(&[1, 2]);
    recover(&cluster);
    let before = write_epoch(&cluster, TOPIC);
    kill_all(&mut cluster);

    let (file, _) = plan(&cluster.brokers[..1]);
    apply(&cluster.brokers[0], &file).success().unwrap();
    cluster.brokers[0].restart().unwrap();
    let survivor = Cli::clone(&cluster.brokers[0]);
    recover_all(&survivor);
    let after = write_epoch(&survivor, TOPIC);
    assert!(after > before + SKIPPED, "from {before} to {after}");
}

#[test]
fn a_single_broker_that_rebuilds_its_metadata_raises_every_epoch() {
    let mut cluster = Fixture::new().topic(TOPIC).cluster(1);
    cluster.input(lines(0..3)).ok(["produce", TOPIC]);
    cluster.ok(["consume", TOPIC, "-e", "-g", "readers"]);
    for _ in 0..2 {
        let before = epochs(&cluster).into_values().max().unwrap();
        cluster.brokers[0].kill().unwrap();
        fs::remove_dir_all(paths::partition_home(cluster.brokers[0].data(), PartitionId::CONTROL)).unwrap();
        cluster.restart(&[0]);
        cluster.wait_until_healthy();
        let after = epochs(&cluster);
        assert!(after.values().all(|epoch| *epoch > before + SKIPPED), "{before}, then {after:?}");
    }
}

#[test]
fn a_restored_topic_continues_above_the_epoch_of_the_original() {
    let mut original = Fixture::new().topic(TOPIC).cluster(1);
    let backup = Directory::new();
    original.input(lines(0..30)).ok(["produce", TOPIC]);
    original.ok(["consume", TOPIC, "-g", "readers", "-n", "10"]);
    original.ok(format!("backup create {backup}"));
    let before = restart_twice(&mut original, 0, TOPIC);

    let mut restored = Fixture::new().cluster(3);
    restored.ok(format!("backup restore {backup}"));
    let after = write_epoch(&restored, TOPIC);
    assert!(after > before + SKIPPED, "from {before} to {after}");
    assert_eq!(restored.ok(["consume", TOPIC, "-g", "readers", "-n", "20"]), lines(10..30));

    // The catalog knows the new epochs, even if no replica does any more.
    let holder = restored.leader(TOPIC, 0);
    recover_without(&mut restored, holder);
    assert!(write_epoch(&restored, TOPIC) > after);
}

#[test]
fn a_topic_from_the_bucket_continues_above_the_epoch_of_the_lost_cluster() {
    let site = Site::create();
    let mut lost = site.start(1);
    remote::create(&lost, "orders", 0..10);
    for _ in 0..3 {
        lost.brokers[0].kill().unwrap();
        lost.restart(&[0]);
        lost.wait_until_usable();
    }
    let before = epochs(&lost)["orders:0"];
    drop(lost);

    let new = site.start(1);
    new.ok(remote::RECOVER_ALL);
    let after = write_epoch(&new, "orders");
    assert!(after > before + SKIPPED, "from {before} to {after}");
}

#[test]
fn a_standby_continues_above_the_epoch_of_its_source() {
    let mut sites = Sites::start();
    sites.source.ok("topic create t");
    write(&sites.source, "t", 0, "a=0");
    sites.migrate("--once").success().unwrap();
    sites.source.kill().unwrap();
    sites.source.restart().unwrap();
    let before = write_epoch(&sites.source, "t");
    sites.source.kill().unwrap();

    sites.target.ok("migrate finish --force --yes");
    let after = write_epoch(&sites.target, "t");
    assert!(after > before + SKIPPED, "from {before} to {after}");
}
