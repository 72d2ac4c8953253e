//! The status line, the metrics and both ways to finish name every incomplete topic.

use std::collections::BTreeSet;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn recreated_deleted_and_missing_topics_are_named_even_after_the_source_is_lost() {
    let mut sites = Sites::start();
    let (source, target) = (&sites.source, &sites.target);
    source.ok("topic create again also gone intact");
    write(source, "intact", 0, "a=0");
    let follower = sites.spawn("--metrics 127.0.0.1:0");
    follower.wait_for("caught up");
    source.ok("topic delete again also gone --yes");
    follower.wait_for("topic again was deleted");
    target.ok("topic create taken");
    source.ok("topic create again also taken");
    write(source, "again", 0, "a=output");
    source.ok("consume intact -g g -n 1");

    follower.wait_for(
        "incomplete: again, also, gone, taken; group and queue positions are held back until topic again",
    );
    for (topic, value) in [("again", 1), ("also", 1), ("gone", 1), ("taken", 1), ("intact", 0)] {
        follower.wait_for_metric(&format!("topic_incomplete{{topic=\"{topic}\"}} {value}"));
    }
    drop(follower);
    let question = target.run("migrate finish --force");
    let cutover = sites.finish("");
    for text in ["topic again was recreated", "topic also was recreated", "topic gone", "topic taken"] {
        question.assert_fails(2, text);
        cutover.assert_fails(1, text);
    }
    sites.source.kill().unwrap();
    let failover = sites.target.run("migrate finish --force --yes --json").json();
    let topics = failover["topics"].as_array().unwrap().iter();
    assert_eq!(
        topics.map(|topic| topic["incomplete"] == true).collect::<Vec<_>>(),
        [true, true, true, false]
    );
    assert_eq!(committed(&sites.target, "g"), Some(0));
    assert!(sdk::connect(&sites.target).await.admin().topic_annotations().await.unwrap().is_empty());
}

#[test]
fn a_topic_that_is_copied_again_is_no_longer_incomplete() {
    let sites = Sites::start();
    sites.source.ok("topic create t");
    sites.migrate("--once").success().unwrap();
    sites.source.ok("topic delete t --yes");
    sites.source.ok("topic create t");
    sites.migrate("").assert_fails(1, "topic t was recreated");
    sites.target.run("migrate finish --force").assert_fails(2, "topic t was recreated");

    let follower = sites.spawn("--metrics 127.0.0.1:0");
    follower.wait_for_metric("failures{kind=\"topic\"} 1");
    sites.target.ok("topic delete t --yes");
    follower.wait_for("caught up");
    let failover = sites.target.run("migrate finish --force --yes");
    assert!(failover.code == 0 && !failover.stderr.contains("warning"), "{failover:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_without_a_saved_status_is_suspect_until_it_is_continued() {
    let sites = Sites::start();
    sites.source.ok("topic create t");
    sites.migrate("--once").success().unwrap();
    // Release 0.3.0 saved none.
    let removal = [("caudal.migrate.status".to_owned(), String::new())].into();
    sdk::connect(&sites.target).await.admin().annotate_topic("t", &removal).await.unwrap();
    sites.target.run("migrate finish --force").assert_fails(2, "topic t may be incomplete");
    sites.migrate("--once").success().unwrap();
    assert!(!sites.target.ok("migrate finish --force --yes").contains("incomplete"));
}

#[test]
fn the_guide_names_exactly_the_exported_metrics_and_an_outage_shows_in_them() {
    let mut sites = Sites::start();
    sites.source.ok("topic create t");
    sites.migrate("--metrics nowhere").assert_fails(1, "cannot serve metrics at nowhere");
    let follower = sites.spawn("--metrics 127.0.0.1:0");
    follower.wait_for("caught up");
    let names = |text: &str| -> BTreeSet<String> {
        let words = text.split(|c: char| !c.is_ascii_lowercase() && c != '_');
        words.filter(|word| word.starts_with("caudal_")).map(String::from).collect()
    };
    assert_eq!(names(include_str!("../../../docs/guides/standby.md")), names(&follower.metrics()));
    sites.source.kill().unwrap();
    follower.wait_for_metric("failures{kind=\"request\"} 1");
}
