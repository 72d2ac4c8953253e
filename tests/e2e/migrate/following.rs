//! A follower, while the source changes and processes die.

use super::*;

#[test]
fn the_follower_copies_new_topics_partitions_settings_trims_and_commits() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    run(source, "topic create t gone -c segment.bytes=64MiB");
    write(source, "t", 0, "a=0 b=1 c=2");
    let mut follower = sites.spawn("--exclude private");
    sites.wait_until_same("t");

    run(source, "topic create private new");
    run(source, "topic add-partitions t -n 1");
    run(source, "topic alter t --set retention.ms=30d --unset segment.bytes");
    run(source, "topic trim t -p 0 --before-offset 1 --yes");
    run(source, "topic delete gone --yes");
    run(source, "consume t -g g -n 2");
    write(source, "t", 1, "d=0");
    write(source, "new", 0, "e=0");
    sites.wait_until_same("t");
    sites.wait_until_same("new");
    wait_until("the group is copied", || committed(target, "g") == Some(3));
    wait_until("the settings are copied", || setting(target, "t", "retention.ms").unwrap() == "2592000000");
    assert_eq!(setting(target, "t", "segment.bytes").unwrap(), "134217728");
    follower.wait_for("topic gone was deleted on the source");
    assert!(bounds(target, "private").is_empty() && is_importing(target, "gone"));

    sites.finish("--exclude private").success();
    follower.assert_exits_with(0);
}

#[test]
fn kills_of_the_follower_the_source_and_the_target_lose_and_repeat_nothing() {
    let mut sites = Sites::start();
    run(&sites.source, "topic create t -p 3");
    let load = |sites: &Sites| {
        let lines: String = (0..3000).map(|number| format!("{number}={number:0>200}\n")).collect();
        attempt(&sites.source, r"produce t -f %k=%v\n", &lines).success();
    };
    for _ in 0..3 {
        let before = bounds(&sites.target, "t");
        load(&sites);
        let _killed = sites.spawn("");
        wait_until("the copy has advanced", || bounds(&sites.target, "t") != before);
    }
    // The two compete for the same partitions.
    let followers = [sites.spawn(""), sites.spawn("")];
    followers.iter().for_each(|follower| follower.wait_for("caught up"));
    load(&sites);
    sites.source.kill().unwrap();
    followers[0].wait_for("; retrying");
    sites.source.restart().unwrap();
    followers[0].wait_for("copying has resumed");
    load(&sites);
    sites.target.kill().unwrap();
    load(&sites);
    sites.target.restart().unwrap();
    sites.wait_until_same("t");
    assert_eq!(records(&sites.target, "t").len(), 18_000);
}

#[tokio::test]
async fn a_group_offset_never_exceeds_the_end_of_the_copy() {
    let sites = Sites::start();
    run(&sites.source, "topic create t");
    write(&sites.source, "t", 0, "a=0");
    let mut producer = sites.producer("p").await;
    begin(&mut producer, "t", "open").await;
    run(&sites.source, "consume t -g g -n 2 --isolation uncommitted");
    assert_eq!(committed(&sites.source, "g"), Some(2));
    sites.migrate("--once --wait 0s").assert_fails(4, "open at offset 1 of t/0");
    assert_eq!(committed(&sites.target, "g"), Some(0));
    let mut waiting = sites.spawn("--once --wait 1h");
    waiting.wait_for("waiting for open transactions");
    producer.abort().await.unwrap();
    waiting.assert_exits_with(0);
    assert_eq!(committed(&sites.target, "g"), Some(2));
}
