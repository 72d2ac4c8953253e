//! Sources and targets that a migration must not continue with.

use caudal_tests::compaction::EAGER;

use super::*;

#[test]
fn an_existing_topic_is_left_unchanged() {
    let sites = Sites::start();
    run(&sites.source, "topic create taken free");
    write(&sites.source, "taken", 0, "a=source b=source");
    run(&sites.source, "consume taken -g g -n 1");
    run(&sites.target, "topic create taken");
    write(&sites.target, "taken", 0, "a=target");

    sites.migrate("--topic taken").assert_fails(1, "topic taken already exists in Caudal");
    sites.migrate("--once").assert_fails(4, "topic taken already exists in Caudal");
    sites.finish("").assert_fails(1, "pass --exclude");
    run(&sites.target, "migrate finish --force --yes");
    assert_eq!(values(&sites.target, "taken"), "0:target");
    assert_eq!((bounds(&sites.target, "taken"), committed(&sites.target, "g")), (vec![(0, 1)], None));
}

#[test]
fn wrong_arguments_are_named() {
    let mut sites = Sites::start();
    run(&sites.source, "topic create t");
    attempt(&sites.target, "migrate", "").assert_fails(2, "--from");
    attempt(&sites.target, "migrate finish", "").assert_fails(2, "--from");
    sites.migrate("--topic missing").assert_fails(1, "no topic of the source is selected");
    sites.migrate("--source-config missing.properties").assert_fails(1, "missing.properties");
    attempt(&sites.source, &format!("migrate --from {}", sites.kafka.address()), "")
        .assert_fails(1, "the same cluster");
    sites.source.kill().unwrap();
    sites.migrate("").assert_fails(3, &sites.kafka.address());
}

#[test]
fn records_that_the_source_deleted_before_they_were_copied_are_reported() {
    let sites = Sites::start();
    run(&sites.source, "topic create t");
    write(&sites.source, "t", 0, "a=0");
    sites.migrate("--once").success();
    write(&sites.source, "t", 0, "b=1 c=2 d=3");
    run(&sites.source, "topic trim t --before-offset 3 --yes");
    sites.migrate("--once").assert_fails(0, "the source deleted offsets 1 to 2 of t/0");
    sites.assert_same("t");
}

#[test]
fn a_recreated_topic_is_not_appended_to_the_old_copy() {
    let sites = Sites::start();
    run(&sites.source, "topic create t");
    sites.migrate("--once").success();
    run(&sites.source, "topic delete t --yes");
    run(&sites.source, "topic create t");
    write(&sites.source, "t", 0, "a=new");
    sites.migrate("--once").assert_fails(1, "topic t was recreated on the source");
    run(&sites.target, "topic delete t --yes");
    sites.migrate("--once").success();
    sites.assert_same("t");
}

#[test]
fn a_source_that_lost_its_last_records_stops_the_copy() {
    let mut sites = Sites::start();
    run(&sites.source, "topic create t");
    write(&sites.source, "t", 0, "a=0");
    let (data, saved) = (sites.source.data().to_owned(), sites.directory.path().join("saved"));
    sites.source.kill().unwrap();
    assert!(Command::new("cp").arg("-a").arg(&data).arg(&saved).status().unwrap().success());
    sites.source.restart().unwrap();
    write(&sites.source, "t", 0, "b=lost");
    let mut follower = sites.spawn("");
    follower.wait_for("caught up");

    sites.source.kill().unwrap();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&saved, &data).unwrap();
    sites.source.restart().unwrap();
    follower.assert_exits_with(1);
    follower.wait_for("t/0 ends at offset 1 on the source, but at 2 in Caudal");
    write(&sites.source, "t", 0, "b=other c=2");
    sites.migrate("--once").assert_fails(1, "t/0 differs from its copy at offset 1");
    sites.finish("").assert_fails(1, "t/0 differs from its copy at offset 1");
    attempt(&sites.target, "migrate finish --force", "").assert_fails(2, "incomplete topic t: t/0 differs");
    assert_eq!(values(&sites.target, "t"), "0:0 1:lost");
}

#[test]
fn a_compacted_topic_is_copied_with_its_gaps_unless_a_tombstone_may_be_missing() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    let eager = EAGER.map(|(key, value)| format!("-c {key}={value}")).join(" ");
    run(source, &format!("topic create lasting expiring {eager}"));
    run(source, "topic alter expiring --set delete.retention.ms=0");
    for topic in ["lasting", "expiring"] {
        write(source, topic, 0, "deleted=0 kept=1");
    }
    sites.migrate("--once").success();
    for topic in ["lasting", "expiring"] {
        write(source, topic, 0, "c=2 deleted= d=4 d=5");
    }
    wait_until("the source is compacted", || {
        values(source, "lasting") == "1:1 2:2 3: 5:5" && values(source, "expiring") == "1:1 2:2 5:5"
    });

    sites.migrate("--once").assert_fails(4, "expiring/0 was compacted after offset 2");
    assert!(values(target, "lasting").ends_with("1:1 2:2 3: 5:5"));
    assert_eq!(values(target, "expiring"), "0:0 1:1");
    sites.migrate("--once --allow-stale-keys").success();
    assert_eq!(values(target, "expiring"), "0:0 1:1 2:2 5:5");
}
