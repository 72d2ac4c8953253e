//! `--until` restores what a topic was at a time, from the runs that hold it.

use std::sync::{Arc, OnceLock};

use caudal_transfer::backup::{CreateOptions, Location, create};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_after_the_time_changes_neither_records_nor_settings_nor_queues() {
    let (site, backup) = (Site::start(), Directory::new());
    let topics = ["recreated", "deleted", "trimmed", "mistyped", "grown"];
    site.ok(format!("topic create {} -c retention.ms=30d", topics.join(" ")));
    for topic in topics {
        site.input("good\n".repeat(100)).ok(format!("produce {topic}"));
        site.ok(format!("group seek g --topic {topic} --to 10 --execute"));
    }
    site.ok("queue create jobs --topic trimmed");
    site.ok(format!("backup create {backup}"));
    site.ok(format!("backup create {backup} --topic deleted"));
    site.input("between the runs\n").ok("produce mistyped");
    let (expected, offsets, time) = (site.everything().await, site.offsets("g"), site.now_ms().await);

    site.ok("topic delete recreated deleted --yes");
    site.ok("topic create recreated -p 2");
    site.ok("queue delete jobs --yes");
    site.ok("topic add-partitions grown -n 1");
    for topic in ["recreated", "trimmed", "mistyped", "grown -p 1"] {
        site.input("late\n").ok(format!("produce {topic}"));
    }
    site.ok("topic trim trimmed --before-offset 101 --yes");
    site.ok("topic alter --yes mistyped --set retention.ms=30m");
    site.incomplete(&format!("backup create {backup}"));
    for _ in 0..2 {
        site.ok(format!("backup create {backup}"));
    }
    for release in ["this one", "0.3"] {
        let target = Site::start();
        let warnings = target.warnings(&format!("backup restore {backup} --until {time} --skip-offsets 0"));
        assert_eq!(target.everything().await, expected, "{release}");
        assert_eq!(target.offsets("g"), offsets);
        assert_eq!(sdk::connect(&target).await.admin().describe_queue("jobs").await.unwrap().lag, Some(100));
        for text in ["was recreated", "run 2 is the last", "offsets 100 to 100", "retention.ms changed"] {
            assert!(warnings.contains(text), "{release}: {warnings}");
        }
        backup.rewrite_as_release_0_3();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_or_partition_that_was_created_between_a_run_and_the_time_is_restored() {
    let (site, target, backup) = (Site::start(), Site::start(), Directory::new());
    site.ok("topic create recreated grown");
    site.input("old\n").ok("produce recreated");
    site.input("old\n").ok("produce grown");
    site.ok(format!("backup create {backup}"));
    site.ok("topic delete recreated --yes");
    site.ok("topic create recreated new");
    site.ok("topic add-partitions grown -n 1");
    for topic in ["recreated", "new", "grown -p 0", "grown -p 1"] {
        site.input("good\n").ok(format!("produce {topic}"));
    }
    let (expected, time) = (site.everything().await, site.now_ms().await);
    site.input("late\n").ok("produce recreated");
    assert_eq!(site.json(format!("backup create {backup} --full"))["copied_records"], 6);
    site.ok("topic delete new --yes");
    site.ok(format!("backup create {backup}"));
    target.ok(format!("backup restore {backup} --until {time} --skip-offsets 0"));
    assert_eq!(target.everything().await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timestamp_in_the_future_hides_no_records() {
    let (site, backup) = (Site::start(), Directory::new());
    site.ok("topic create t");
    let time = site.now_ms().await;
    let line = |offset| format!("{},v\n", if offset == 1 { time + 30 * 60_000 } else { time });
    site.input((0..100).map(line).collect::<String>()).ok(r"produce t -f %d,%v\n");
    site.ok(format!("backup create {backup}"));
    for release in ["new", "old"] {
        for until in ["now".to_owned(), time.to_string()] {
            let restored =
                site.json(format!("backup restore {backup} -t t --as {release}-{until} --until {until}"));
            assert_eq!(restored["restored_records"], 100, "{restored}");
        }
        backup.rewrite_as_release_0_3();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn later_records_with_earlier_timestamps_are_reported() {
    let (site, backup) = (Site::start(), Directory::new());
    site.ok("topic create t");
    site.ok(format!("backup create {backup}"));
    let time = site.now_ms().await;
    site.ok(format!("backup create {backup}"));
    site.input("1000,replayed\n").ok(r"produce t -f %d,%v\n");
    site.ok(format!("backup create {backup}"));
    let restore = format!("backup restore {backup} -t t --as copy --until {time}");
    assert!(site.warnings(&format!("{restore} --dry-run")).contains("--run 2 ignores"));
    assert_eq!(site.json(format!("{restore} --run 2"))["restored_records"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_right_after_the_time_of_a_run_are_not_restored_to_that_time() {
    static CLOCK: OnceLock<(Cli, i64)> = OnceLock::new();
    let (site, target, backup) = (Site::start(), Site::start(), Directory::new());
    site.ok("topic create t");
    site.input("a\nb\n").ok("produce t");
    site.ok(format!("backup create {backup}"));
    let (expected, time) = (site.everything().await, site.now_ms().await);
    CLOCK.get_or_init(|| (Cli::clone(&site), time));
    let clock = || {
        let (cli, time) = CLOCK.get().unwrap();
        cli.ok("topic trim t --before-offset 2 --yes");
        cli.ok("topic alter --yes t --set retention.ms=1h");
        cli.input("late\n").ok("produce t");
        *time
    };
    let options = CreateOptions {
        schemas: true,
        topics: Box::new(|name| name == "t"),
        users: false,
        credentials: false,
        records: true,
        full: false,
        groups: true,
        wait: PATIENCE,
        clock,
    };
    create(&sdk::connect(&site).await, &Location::directory(backup.path()), &options, &Arc::default())
        .await
        .unwrap();
    target.ok(format!("backup restore {backup} --until {time} --skip-offsets 0"));
    assert_eq!(target.everything().await, expected);
}
