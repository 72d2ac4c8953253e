//! Budgets that users share: a warning comes first, and existing work continues when they are full.

use caudal_harness::suite::size;
use caudal_harness::{Broker, Cli, Fixture, Output, wait};
use caudal_proto::v1;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_tests::http::scrape;
use tonic::{Code, Status};

/// Names of groups with the same coordinator partition as `billing`.
fn neighbours() -> impl Iterator<Item = String> {
    let home = |name: &str| crc32fast::hash(name.as_bytes()) % 16;
    (0..100_000).map(|n| format!("job-{n}")).filter(move |name| home(name) == home("billing"))
}

/// Commits about 4 kB for each partition, and returns whether there was space.
async fn commit(broker: &Broker, group: &str, partitions: i32) -> bool {
    let offset = |partition| v1::OffsetToCommit {
        topic: "t".into(),
        partition,
        metadata: "m".repeat(4000),
        ..Default::default()
    };
    let attempt = async || -> Result<(), Status> {
        let connect =
            async |uri: String| GroupServiceClient::connect(uri).await.map_err(|_| Status::unavailable(""));
        let find = v1::FindCoordinatorRequest { group_id: group.to_owned() };
        let address = connect(broker.uri()).await?.find_coordinator(find).await?.into_inner().address;
        let offsets = (0..partitions).map(offset).collect();
        let request = v1::CommitOffsetsRequest { group_id: group.to_owned(), offsets, ..Default::default() };
        let response = connect(format!("http://{address}")).await?.commit_offsets(request).await?;
        response
            .into_inner()
            .errors
            .first()
            .map_or(Ok(()), |error| Err(Status::unknown(format!("{error:?}"))))
    };
    let is_full = |status: &Status| {
        status.code() == Code::ResourceExhausted && status.message().contains("max_group_bytes")
    };
    wait::until_async("the coordinator accepts or rejects the commit", async || match attempt().await {
        Ok(()) => Ok(true),
        Err(status) => wait::that(status, is_full).map(|_| false),
    })
    .await
}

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

    let metrics = scrape(&broker);
    assert!(metrics["caudal_budget_used{budget=\"group_bytes\"}"] > 1e6);
    assert!(metrics["caudal_budget_used{budget=\"connections\"}"] >= 1.0);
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
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_was_down_catches_up_with_a_large_coordinator() {
    // The long form needs a snapshot of more than 64 MiB.
    let groups = size(20, 1200);
    let mut cluster = Fixture::new().setting("max_group_bytes=128MiB").cluster(3);
    cluster.wait_until_healthy();
    cluster.brokers[2].kill().unwrap();
    cluster.ok("topic create t -p 20 -r 3");
    for name in neighbours().take(groups) {
        assert!(commit(&cluster.brokers[0], &name, 20).await, "{name}");
    }
    cluster.brokers[2].restart().unwrap();
    cluster.wait_until_healthy();
    cluster.brokers[0].kill().unwrap();
    assert!(commit(&cluster.brokers[2], "billing", 1).await);
    let listed = || cluster.run("group list").stdout.matches("job-").count();
    wait::until("all groups are listed", || wait::equal(listed(), groups));
}
