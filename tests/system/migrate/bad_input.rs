//! Sources that have lost records which the migration needs.

use caudal_harness::environment;
use caudal_tests::compaction::EAGER;

use super::*;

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
    source.ok("topic alter --yes expiring --set delete.retention.ms=0");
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
