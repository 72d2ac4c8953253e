//! Budgets that users share: a warning comes first, and existing work continues when they are full.

use caudal_harness::{Cli, Fixture, Output, wait};
use caudal_tests::budgets::{commit, neighbours};
use caudal_tests::http::scrape;

fn is_warning(health: &Output) -> bool {
    health.code == 0 && health.stderr.contains("warning: budget-nearly-full: group_bytes on node")
}

fn warns(cli: &Cli) -> bool {
    is_warning(&cli.run("cluster health"))
}

#[tokio::test(flavor = "multi_thread")]
async fn health_warns_before_new_groups_are_rejected_and_an_existing_group_still_rejoins() {
    let broker = Fixture::new().setting("max_group_bytes=1MiB").broker();
    let names = neighbours().take(26).collect::<Vec<_>>();
    broker.ok("topic create t -p 10");
    broker.input("a\nb\n").ok("produce t -p 0");
    let consume = || broker.ok("consume t -g billing -n 1");
    assert_eq!(consume(), "a\n");
    assert!(!warns(&broker));
    for name in &names[..25] {
        assert!(commit(&broker, name, 10).await, "{name}");
    }
    wait::until("health warns", || wait::that(broker.run("cluster health"), is_warning));
    assert!(!commit(&broker, &names[25], 10).await);
    assert_eq!(consume(), "b\n");

    let _connection = std::net::TcpStream::connect(broker.address()).unwrap();
    let metrics = wait::until("the connection is counted", || {
        wait::that(scrape(&broker), |metrics| metrics["caudal_budget_used{budget=\"connections\"}"] >= 1.0)
    });
    assert!(metrics["caudal_budget_used{budget=\"group_bytes\"}"] > 1e6);
    let page = include_str!("../../docs/reference/limits.md");
    for budget in metrics.keys().filter_map(|name| name.strip_prefix("caudal_budget_limit{budget=\"")) {
        assert!(page.contains(&format!("`{}`", budget.trim_end_matches("\"}"))), "undocumented: {budget}");
    }

    for name in &names[..7] {
        broker.ok(["group", "delete", name, "--yes"]);
    }
    assert!(commit(&broker, &names[25], 10).await && !warns(&broker));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejection_below_the_threshold_warns_until_the_request_would_fit() {
    let broker = Fixture::new().setting("max_group_bytes=1MiB").broker();
    let names = neighbours().take(4).collect::<Vec<_>>();
    broker.ok("topic create t -p 66");
    for name in &names[..3] {
        assert!(commit(&broker, name, 66).await, "{name}");
    }
    assert!(!warns(&broker));
    assert!(!commit(&broker, &names[3], 66).await);
    let stderr = wait::until("health warns", || wait::that(broker.run("cluster health"), is_warning)).stderr;
    assert!(stderr.contains("did not fit") && !stderr.contains("format level"), "{stderr}");
    broker.ok(["group", "delete", &names[0], "--yes"]);
    wait::until("the warning ends", || {
        wait::that(broker.run("cluster health"), |health| !is_warning(health))
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unused_group_expires_after_the_configured_retention() {
    let broker = Fixture::new().setting("offset_retention=1s").broker();
    broker.ok("topic create t -p 1");
    assert!(commit(&broker, "billing", 1).await);
    wait::until("the group expires", || {
        wait::that(broker.ok("group list"), |list| !list.contains("billing"))
    });
    let log = wait::until("the expiry is logged", || wait::contains(broker.log(), "have expired"));
    let lines: Vec<&str> = log.lines().filter(|line| line.contains("have expired")).collect();
    assert_eq!(lines.len(), 1, "{log}");
    for part in ["group=billing", "offsets=1", "unused for 1.0s", "offset_retention"] {
        assert!(lines[0].contains(part), "{log}");
    }
}
