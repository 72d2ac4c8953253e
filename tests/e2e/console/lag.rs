//! The lag of groups and the jobs of queues, in the console and the CLI: what is unknown is never shown as zero.

use caudal_harness::{Fixture, wait};
use caudal_tests::console::{Client, PASSWORD, create_user, wait_for_words};
use caudal_tests::login::as_user;
use serde_json::json;

/// The output of a command, with single spaces between its words.
fn words(output: &str) -> String {
    Vec::from_iter(output.split_whitespace()).join(" ")
}

#[test]
fn the_lag_of_a_stopped_group_includes_partitions_that_were_added_later() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("old\n").ok("produce t");
    broker.ok("consume t -g g -e");
    broker.ok("topic add-partitions t -n 2");
    broker.input("new\n".repeat(80)).ok("produce t -p 1");

    let group = broker.json("group describe g")["groups"][0].take();
    let numbers = ["lag_records", "is_lag_partial", "partitions_without_commit"].map(|field| &group[field]);
    assert_eq!(json!(numbers), json!([80, false, 1]), "the empty partition is not listed: {group}");
    let explained = broker.ok("group explain g");
    assert!(words(&explained).contains("80 records in 1 partition wait"), "{explained}");

    let console = Client::of(&broker);
    wait_for_words(&console, "/group?id=g", &["Lag 80 Time lag"]);
    wait_for_words(&console, "/groups", &["g Empty 0 t 80 "]);
}

#[test]
fn the_lag_in_a_topic_that_the_user_may_not_describe_is_unknown() {
    let broker = Fixture::new().secured().topic("shown secret").broker();
    broker.input("a\n".repeat(3)).ok("produce shown");
    broker.input("a\n".repeat(80)).ok("produce secret");
    broker.ok("group seek blind --topic secret --to start --execute");
    broker.ok("group seek mixed --topic shown --topic secret --to start --execute");
    broker.ok("queue create jobs --topic secret");
    create_user(&broker, "ann");
    broker.ok("access allow ann describe shown --group *");

    let console = Client::session(&broker, "ann");
    for (path, expected) in [
        ("/group?id=blind&wait=1", &["Lag unknown Time lag unknown", "topics that you may not describe"][..]),
        ("/group?id=mixed&wait=1", &["Lag at least 3 ", "At least 3 records"]),
        ("/groups", &["blind Empty 0 unknown", "mixed Empty 0 shown at least 3 "]),
        ("/topics/shown/groups", &["mixed 3 "]),
        ("/queue?id=jobs", &["Ready unknown", "Lag unknown", "topics that you may not describe"]),
    ] {
        let page = wait_for_words(&console, path, expected);
        assert!(!["secret", "No records are", "No lag"].iter().any(|text| page.contains(text)), "{page}");
    }

    let ann = as_user(&broker, "ann", PASSWORD);
    assert!(words(&ann.ok("group describe blind")).contains("lag unknown omitted topics"));
    assert!(words(&ann.ok("group describe mixed")).contains("lag at least 3 records"));
    let group = ann.json("group describe mixed")["groups"][0].take();
    assert_eq!(
        json!([group["lag_records"], group["is_lag_partial"], group["omits_topics"]]),
        json!([3, true, true])
    );
    assert_eq!(ann.json("queue describe jobs")["lag"], json!(null));
}

#[test]
fn groups_are_sorted_by_the_lag_that_the_column_shows() {
    let broker = Fixture::new().topic("old new").broker();
    broker.input("a\n").ok("produce old");
    for number in 0..5 {
        broker.ok(format!("group seek slow-{number} --topic old --to start --execute"));
    }
    broker.input("a\n".repeat(99_999)).ok("produce new");
    broker.ok("group seek swamped --topic new --to start --execute");

    let console = Client::of(&broker);
    wait_for_words(&console, "/", &["Highest lag View all Group Lag Time lag swamped 99,999 "]);
    wait_for_words(&console, "/groups?sort=lag", &["Time lag swamped "]);
    wait_for_words(&console, "/groups?sort=time-lag", &["Time lag slow-", "99,999"]);
}

#[test]
fn jobs_that_wait_for_their_time_are_not_ready_although_no_worker_has_skipped_them() {
    let broker = Fixture::new().topic("tasks").broker();
    broker.ok("queue create jobs --topic tasks --delays");
    broker.input("now\n").ok("produce tasks");
    broker.input("later\n".repeat(500)).ok("produce tasks --deliver-at +3d");

    let console = Client::of(&broker);
    wait_for_words(
        &console,
        "/queue?id=jobs",
        &["Waiting 500 until they are due Ready 1 for a worker Leased 0"],
    );
    wait_for_words(
        &console,
        "/queues",
        &["Waiting Ready Leased Retrying Dead letters Lag", " 500 1 0 0 0 501"],
    );
    wait::until("the CLI has the same terms and numbers", || {
        let table = wait::contains(words(&broker.ok("queue describe jobs")), "ready 1 leased 0 retrying 0")?;
        wait::contains(table, "waiting 500")
    });
}

#[test]
fn the_ready_jobs_are_a_range_if_unread_records_were_not_examined() {
    let broker = Fixture::new().topic("small large").broker();
    broker.ok("queue create filtered --topic small --filter headers:urgent");
    broker.input("a\n".repeat(7)).ok("produce small");
    wait_for_words(&Client::of(&broker), "/queue?id=filtered", &["Ready at most 7 "]);

    // This is more than one request reads.
    broker.ok("queue create jobs --topic large --delays");
    broker.input(format!("{}\n", "x".repeat(100_000)).repeat(120)).ok("produce large");
    let queue = broker.json("queue describe jobs");
    assert!(queue["ready"].as_i64() < Some(120) && queue["ready_max"] == 120, "{queue}");
}
