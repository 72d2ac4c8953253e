//! Whatever a run, a restore or a prune leaves out is named, even with `--quiet`.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn an_incomplete_run_is_reported_for_the_topics_that_it_concerns() {
    let (site, backup) = (Site::start(), Directory::new());
    site.ok("topic create in out");
    site.ok("group seek g --topic in --to start --execute");
    site.ok(format!("backup create {backup}"));
    let mut producer = site.transactional_producer().await;
    write(&mut producer, "out", "open").await;
    assert!(site.run(format!("backup create {backup} --wait 0s -q")).stderr.contains("hold the positions"));
    assert_eq!(site.ok(format!("backup list {backup}")).matches("incomplete").count(), 1);
    let warnings = site.gaps(&format!("backup restore {backup} -t in --as copy"));
    assert!(warnings.contains(r#""writer""#) && !warnings.contains(r#""out""#), "{warnings}");
}

#[test]
fn topics_and_times_that_the_runs_do_not_cover_are_named() {
    let (site, backup) = (Site::start(), Directory::new());
    site.ok("topic create n1 n2");
    site.input("a\n").ok("produce n2");
    site.ok(format!("backup create {backup}"));
    site.ok(format!("backup create {backup} -t n2"));
    site.ok("topic delete n1 n2 --yes");
    let restore = |flags: &str| site.warnings(&format!("backup restore {backup} --dry-run {flags}"));
    assert!(restore("").contains(r#""n1" is not restored: pass --run 1"#));
    assert_eq!([restore("-t n2"), restore("--exclude n1")], ["", ""]);
    let early = restore("--until 2020-01-01T00:00:00Z");
    assert!(early.contains("run 1 began at 2") && early.contains(r#""n2" is restored empty"#), "{early}");
    let pruned = site.run(format!("backup prune {backup} --keep-runs 1 --dry-run -q")).stderr;
    assert!(pruned.contains(r#""n1""#) && !pruned.contains(r#""n2""#), "{pruned}");
}
