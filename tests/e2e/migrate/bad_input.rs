//! Sources and targets that a migration must not continue with.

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
