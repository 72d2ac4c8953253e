//! A new cluster takes over the topics of another one.

use super::*;

#[test]
fn a_new_cluster_serves_the_records_groups_and_queues_of_a_lost_one() {
    let site = Site::new();
    let (old, backup) = (site.start("old", 1), site.path("backup").display().to_string());
    old.create("orders", 0..10);
    old.upload("orders", 10..20);
    old.ok("topic create plain");
    old.run("produce plain", &lines(0..3));
    old.ok("consume orders -g billing -n 5");
    old.ok("consume plain -g billing -n 1");
    assert_eq!(old.run("schema register orders-value - --type avro", r#""string""#).0, 0);
    old.ok("queue create work --topic orders");
    old.ok("consume --queue work -n 7");
    assert_eq!(old.json(&format!("backup create {backup} --no-records"))["bytes"], 0);
    old.fails(&format!("backup create {backup}"), 1, "another directory");
    old.ok(&format!("backup verify {backup}"));
    drop(old);
    fs::remove_dir_all(site.path("old")).unwrap();

    let mut new = site.start("new", 3);
    new.fails(&format!("backup restore {backup}"), 1, "caudal remote recover");
    new.fails("remote recover --all --yes", 1, "may still be running");
    for file in files(&site.path("store/clusters")) {
        fs::write(file, r#"{"cluster_id": "old", "refreshed_ms": 1700000000000}"#).unwrap();
    }
    new.ok("remote recover --all --dry-run");
    assert_eq!(new.json("remote list")["topics"][0]["state"], "recoverable");
    assert_eq!(new.json("remote recover --all -r 3 --yes")["topics"][0]["partitions"][0]["end_offset"], 20);
    new.0.brokers.iter_mut().for_each(|broker| drop(broker.kill()));
    crate::rebuild::restart_all(&mut new.0.brokers);
    assert_eq!(new.json(RECOVER_ALL)["topics"][0]["existed"], true);
    assert_eq!(new.ok("consume orders -e"), lines(0..20));
    new.fails(&format!("backup restore {backup}"), 0, "\"plain\" is restored empty");
    assert!(new.ok("schema show orders-value").contains("string"));
    assert!(new.upload("orders", 20..25) > 1 << 32);
    assert_eq!(new.ok("consume orders -g billing -e"), lines(5..25));
    assert_eq!(new.ok("consume --queue work -e"), lines(7..25));
    new.fails(&format!("backup restore {backup} --skip-existing"), 0, "keeps them");
    assert_eq!(new.ok("consume orders -g billing -e") + &new.ok("consume --queue work -e"), "");
    healthy(&new.0);
}

#[test]
fn a_cluster_whose_topic_was_taken_can_neither_extend_nor_delete_it() {
    let site = Site::new();
    let (old, new) = (site.start("old", 1), site.start("new", 1));
    old.create("orders", 0..5);
    new.ok(RECOVER_ALL);
    old.until("remote list", "taken-over");
    old.run("produce orders", &lines(100..105));
    assert!(polls().any(|()| old.0.brokers[0].log().contains("has taken the topic over")));
    old.ok("topic delete orders --yes");
    assert!(polls().any(|()| old.0.brokers[0].log().contains("stays in the remote store")));
    let last = new.upload("orders", 5..10);
    drop(new);

    let third = site.start("third", 1);
    third.ok(RECOVER_ALL);
    assert!(third.upload("orders", 10..11) > last + (1 << 32));
    assert_eq!(third.ok("consume orders -e"), lines(0..11));
}

#[test]
fn topics_of_one_name_and_topics_without_a_file_are_recovered_by_id() {
    let site = Site::new();
    let new = site.start("new", 1);
    new.fails(RECOVER_ALL, 1, "no topics");
    let (first, second) =
        (site.start("a", 1).create("orders", 0..5), site.start("b", 1).create("orders", 5..9));
    new.fails(RECOVER_ALL, 1, &second);
    new.ok("topic create orders");
    new.fails(&format!("remote recover {first} --force --yes"), 1, "--as");
    new.ok(&format!("remote recover {first} --as first -c retention.ms=-1 --force --yes"));
    assert_eq!(new.ok("consume first -e"), lines(0..5));
    assert_eq!(new.ok("consume first -o -5 -e"), "");

    let stored = files(&site.path(&format!("store/topics/{second}")));
    fs::write(stored.iter().find(|path| path.extension().is_some_and(|it| it == "json")).unwrap(), "{")
        .unwrap();
    new.fails(&format!("remote recover {second} --yes"), 1, "is damaged");
    new.ok(&format!("remote recover {second} --force --yes"));
    assert_eq!(new.ok(&format!("consume recovered-{second} -e")), lines(5..9));
}

#[test]
fn a_topic_whose_tiering_was_disabled_does_not_block_the_others() {
    let site = Site::new();
    let old = site.start("old", 1);
    old.create("orders", 0..5);
    let directory = site.path(&format!("store/topics/{}", old.create("disabled", 5..8)));
    old.ok("topic alter disabled --set remote.storage.enable=false --set remote.log.delete.on.disable=true");
    old.fails("topic alter disabled --set cleanup.policy=compact", 1, "cannot be compacted");
    let is_disabled = |path: &PathBuf| {
        serde_json::from_slice::<Value>(&fs::read(path).unwrap_or_default())
            .is_ok_and(|file| file["settings"]["remote.storage.enable"] == "false")
    };
    assert!(polls().any(|()| files(&directory).iter().any(is_disabled)));
    drop(old);

    let new = site.start("new", 1);
    new.fails(RECOVER_ALL, 4, "tiered storage is disabled");
    assert_eq!(new.ok("consume orders -e"), lines(0..5));
}
