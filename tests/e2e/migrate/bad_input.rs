//! Sources and targets that a migration must not continue with.

use caudal_harness::environment;
use caudal_tests::compaction::EAGER;

use super::*;

#[test]
fn an_existing_topic_is_left_unchanged() {
    let sites = Sites::start();
    sites.source.ok("topic create taken free");
    write(&sites.source, "taken", 0, "a=source b=source");
    sites.source.ok("consume taken -g g -n 1");
    sites.target.ok("topic create taken");
    write(&sites.target, "taken", 0, "a=target");

    sites.migrate("--topic taken").assert_fails(1, "topic taken already exists in Caudal");
    sites.migrate("--once").assert_fails(4, "topic taken already exists in Caudal");
    sites.finish("").assert_fails(1, "pass --exclude");
    sites.target.ok("migrate finish --force --yes");
    assert_eq!(values(&sites.target, "taken"), "0:target");
    assert_eq!((bounds(&sites.target, "taken"), committed(&sites.target, "g")), (vec![(0, 1)], None));
}

#[test]
fn wrong_arguments_are_named() {
    let mut sites = Sites::start();
    sites.source.ok("topic create t");
    sites.target.run("migrate").assert_fails(2, "--from");
    sites.target.run("migrate finish").assert_fails(2, "--from");
    sites.migrate("--topic missing").assert_fails(1, "no topic of the source is selected");
    sites.migrate("--source-config missing.properties").assert_fails(1, "missing.properties");
    sites.source.run(format!("migrate --from {}", sites.kafka.address())).assert_fails(1, "the same cluster");
    sites.source.kill().unwrap();
    sites.migrate("").assert_fails(3, &sites.kafka.address());
}

#[test]
fn records_that_the_source_deleted_before_they_were_copied_are_reported() {
    let sites = Sites::start();
    sites.source.ok("topic create t");
    write(&sites.source, "t", 0, "a=0");
    sites.migrate("--once").success().unwrap();
    write(&sites.source, "t", 0, "b=1 c=2 d=3");
    sites.source.ok("topic trim t --before-offset 3 --yes");
    sites.migrate("--once").assert_fails(0, "the source deleted offsets 1 to 2 of t/0");
    sites.assert_same("t");
}

#[test]
fn a_recreated_topic_is_not_appended_to_the_old_copy() {
    let sites = Sites::start();
    sites.source.ok("topic create t");
    sites.migrate("--once").success().unwrap();
    sites.source.ok("topic delete t --yes");
    sites.source.ok("topic create t");
    write(&sites.source, "t", 0, "a=new");
    sites.migrate("--once").assert_fails(1, "topic t was recreated on the source");
    sites.target.ok("topic delete t --yes");
    sites.migrate("--once").success().unwrap();
    sites.assert_same("t");
}

#[test]
fn a_source_that_lost_its_last_records_stops_the_copy() {
    let mut sites = Sites::start();
    sites.source.ok("topic create t");
    write(&sites.source, "t", 0, "a=0");
    let (data, saved) = (sites.source.data().to_owned(), sites.source.path("saved"));
    sites.source.kill().unwrap();
    Process::spawn(environment::command("cp").arg("-a").arg(&data).arg(&saved)).finish().success().unwrap();
    sites.source.restart().unwrap();
    write(&sites.source, "t", 0, "b=lost");
    let follower = sites.spawn("");
    follower.wait_for("caught up");

    sites.source.kill().unwrap();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&saved, &data).unwrap();
    sites.source.restart().unwrap();
    follower.finish().assert_fails(1, "t/0 ends at offset 1 on the source, but at 2 in Caudal");
    write(&sites.source, "t", 0, "b=other c=2");
    sites.migrate("--once").assert_fails(1, "t/0 differs from its copy at offset 1");
    sites.finish("").assert_fails(1, "t/0 differs from its copy at offset 1");
    sites.target.run("migrate finish --force").assert_fails(2, "incomplete topic t: t/0 differs");
    assert_eq!(values(&sites.target, "t"), "0:0 1:lost");
}

#[test]
fn a_compacted_topic_is_copied_with_its_gaps_unless_a_tombstone_may_be_missing() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    let eager = EAGER.map(|(key, value)| format!("-c {key}={value}")).join(" ");
    source.ok(format!("topic create lasting expiring {eager}"));
    source.ok("topic alter expiring --set delete.retention.ms=0");
    for topic in ["lasting", "expiring"] {
        write(source, topic, 0, "deleted=0 kept=1");
    }
    sites.migrate("--once").success().unwrap();
    for topic in ["lasting", "expiring"] {
        write(source, topic, 0, "c=2 deleted= d=4 d=5");
    }
    for (topic, kept) in [("lasting", "1:1 2:2 3: 5:5"), ("expiring", "1:1 2:2 5:5")] {
        wait::until("the source is compacted", || wait::equal(values(source, topic), kept));
    }

    sites.migrate("--once").assert_fails(4, "expiring/0 was compacted after offset 2");
    assert!(values(target, "lasting").ends_with("1:1 2:2 3: 5:5"));
    assert_eq!(values(target, "expiring"), "0:0 1:1");
    sites.migrate("--once --allow-stale-keys").success().unwrap();
    assert_eq!(values(target, "expiring"), "0:0 1:1 2:2 5:5");
}
