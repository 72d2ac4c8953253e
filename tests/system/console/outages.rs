//! What the console and the CLI say about totals while brokers are down.

use caudal_harness::{Fixture, wait};
use caudal_tests::console::{Client, wait_for_words};

#[test]
fn what_a_dead_broker_knows_is_unknown_and_not_zero() {
    let mut cluster = Fixture::new().topic("sole -p 3 -r 1").cluster(3);
    cluster.input("a\n".repeat(80)).ok("produce sole -p 0");
    cluster.ok("group seek behind --topic sole --to start --execute");
    cluster.ok("queue create jobs --topic sole --drop-failed");

    let lost = cluster.leader("sole", 0);
    let mut lost = cluster.brokers.remove(lost);
    let peer = lost.ready("peer").unwrap().to_owned();
    let console = Client::of(&cluster.brokers[0]);
    wait_for_words(&console, "/", &[lost.address(), "behind 80 "]);
    lost.kill().unwrap();

    let survivor = &cluster.brokers[0];
    let page =
        wait_for_words(&console, "/group?id=behind&wait=1", &["Lag unknown Time lag unknown", "Cannot read"]);
    assert!(!page.contains("No records are waiting"), "{page}");
    wait_for_words(&console, "/groups", &["behind Empty 0 sole unknown unknown"]);
    wait_for_words(&console, "/topics/sole/groups", &["Records unknown", "behind unknown unknown"]);
    wait_for_words(&console, "/queue?id=jobs", &["Ready unknown", "the leader of sole:0 did not respond"]);
    wait::until("the CLI's total is unknown", || {
        let described = wait::that(survivor.run("group describe behind"), |output| output.code == 4)?;
        wait::contains(Vec::from_iter(described.stdout.split_whitespace()).join(" "), "lag unknown")
    });

    let reset = console.post("/ui/group/seek?id=behind", &[("to", "end"), ("step", "preview")]);
    assert!(reset.body.contains("sole:0: "), "the error has a cause: {}", reset.body);

    // The broker has one name and one address.
    let problem = format!("Broker {} {} is not responding", lost.node(), lost.address());
    let page = wait_for_words(&console, "/", &[&problem, "behind unknown unknown"]);
    assert!(!page.contains(&peer) && !page.contains(&format!("node {}", lost.node())), "{page}");

    survivor.input("a\n".repeat(5)).ok("produce sole -p 1");
    wait_for_words(&console, "/group?id=behind", &["Lag at least 5 "]);
    wait_for_words(&console, "/groups", &["behind Empty 0 sole at least 5 "]);

    cluster.brokers[1].kill().unwrap();
    wait_for_words(&console, "/", &["Groups unknown", "Groups may be missing"]);
    wait_for_words(&console, "/groups", &["The groups are unknown"]);
    wait_for_words(&console, "/queues", &["The queues are unknown"]);
    wait_for_words(&console, "/transactions", &["The open transactions are unknown"]);
}
