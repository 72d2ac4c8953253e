//! A follower, while the source changes and processes die.

use super::*;

#[test]
fn the_follower_copies_new_topics_partitions_settings_trims_and_commits() {
    let sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    source.ok("topic create t gone -c segment.bytes=64MiB");
    write(source, "t", 0, "a=0 b=1 c=2");
    let follower = sites.spawn("--exclude private");
    sites.wait_until_same("t");

    source.ok("topic create private new");
    source.ok("topic add-partitions t -n 1");
    source.ok("topic alter --yes t --set retention.ms=30d --unset segment.bytes");
    source.ok("topic trim t -p 0 --before-offset 1 --yes");
    source.ok("topic delete gone --yes");
    source.ok("consume t -g g -n 2");
    write(source, "t", 1, "d=0");
    write(source, "new", 0, "e=0");
    sites.wait_until_same("t");
    sites.wait_until_same("new");
    wait_until_committed(target, "g", 3);
    wait::until("the settings are copied", || {
        wait::equal(setting(target, "t", "retention.ms").unwrap(), "2592000000")
    });
    assert_eq!(setting(target, "t", "segment.bytes").unwrap(), "134217728");
    follower.wait_for("topic gone was deleted on the source");
    assert!(bounds(target, "private").is_empty() && is_importing(target, "gone"));

    sites.finish("--exclude private").success().unwrap();
    follower.finish().success().unwrap();
}

#[test]
fn kills_of_the_follower_the_source_and_the_target_lose_and_repeat_nothing() {
    let mut sites = Sites::start();
    sites.source.ok("topic create t -p 3");
    let load = |sites: &Sites| {
        let lines: String = (0..3000).map(|number| format!("{number}={number:0>200}\n")).collect();
        sites.source.input(&lines).ok(r"produce t -f %k=%v\n");
    };
    for _ in 0..3 {
        let before = bounds(&sites.target, "t");
        load(&sites);
        let _killed = sites.spawn("");
        wait::until("the copy has advanced", || wait::that(bounds(&sites.target, "t"), |now| *now != before));
    }
    // The two compete for the same partitions.
    let followers = [sites.spawn(""), sites.spawn("")];
    for follower in &followers {
        follower.wait_for("caught up");
    }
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

#[tokio::test(flavor = "multi_thread")]
async fn a_group_offset_never_exceeds_the_end_of_the_copy() {
    let sites = Sites::start();
    sites.source.ok("topic create t");
    write(&sites.source, "t", 0, "a=0");
    let mut producer = sites.producer("p").await;
    begin(&mut producer, "t", "open").await;
    sites.source.ok("consume t -g g -n 2 --isolation uncommitted");
    assert_eq!(committed(&sites.source, "g"), Some(2));
    sites.migrate("--once --wait 0s").assert_fails(4, "open at offset 1 of t/0");
    assert_eq!(committed(&sites.target, "g"), Some(0));
    let waiting = sites.spawn("--once --wait 1h");
    waiting.wait_for("waiting for open transactions");
    producer.abort().await.unwrap();
    waiting.finish().success().unwrap();
    assert_eq!(committed(&sites.target, "g"), Some(2));
}
