//! Budgets that users share: a warning comes first, and existing work continues when they are full.

use caudal_harness::broker_bin::Broker;
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::wait::{self, polls};
use caudal_proto::v1;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_tests::http::scrape;
use tonic::{Code, Status};

use crate::recover::{done, healthy, run};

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
    let mut last = None;
    for () in polls() {
        match attempt().await {
            Ok(()) => return true,
            Err(status)
                if status.code() == Code::ResourceExhausted
                    && status.message().contains("max_group_bytes") =>
            {
                return false;
            }
            Err(status) => last = Some(status),
        }
    }
    panic!("{group} cannot commit: {last:?}");
}

fn warns(cluster: &Cluster) -> bool {
    let (code, _, stderr) = run(cluster, &["cluster", "health"], "");
    code == 0 && stderr.contains("warning: budget-nearly-full: group_bytes on node")
}

#[tokio::test]
async fn health_warns_before_new_groups_are_rejected_and_an_existing_group_still_rejoins() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(directory.path(), 1, &["max_group_bytes=1MiB"]).unwrap();
    let (broker, names) = (&cluster.brokers[0], neighbours().take(26).collect::<Vec<_>>());
    done(&cluster, &["topic", "create", "t", "-p", "10"], "");
    done(&cluster, &["produce", "t", "-p", "0"], "a\nb\n");
    let consume = || done(&cluster, &["consume", "t", "-g", "billing", "-n", "1"], "");
    assert_eq!(consume(), "a\n");
    assert!(!warns(&cluster));
    for name in &names[..25] {
        assert!(commit(broker, name, 10).await, "{name}");
    }
    wait::until("health warns", || warns(&cluster)).await;
    assert!(!commit(broker, &names[25], 10).await);
    assert_eq!(consume(), "b\n");

    let metrics = scrape(broker);
    assert!(metrics["caudal_budget_used{budget=\"group_bytes\"}"] > 1e6);
    assert!(metrics["caudal_budget_used{budget=\"connections\"}"] >= 1.0);
    let page = include_str!("../../docs/reference/limits.md");
    for budget in metrics.keys().filter_map(|name| name.strip_prefix("caudal_budget_limit{budget=\"")) {
        assert!(page.contains(&format!("`{}`", budget.trim_end_matches("\"}"))), "undocumented: {budget}");
    }

    for name in &names[..7] {
        done(&cluster, &["group", "delete", name, "--yes"], "");
    }
    assert!(commit(broker, &names[25], 10).await && !warns(&cluster));
}

#[tokio::test]
async fn a_rejection_below_the_threshold_warns_until_the_request_would_fit() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(directory.path(), 1, &["max_group_bytes=1MiB"]).unwrap();
    let (broker, names) = (&cluster.brokers[0], neighbours().take(4).collect::<Vec<_>>());
    done(&cluster, &["topic", "create", "t", "-p", "66"], "");
    for name in &names[..3] {
        assert!(commit(broker, name, 66).await, "{name}");
    }
    assert!(!warns(&cluster));
    assert!(!commit(broker, &names[3], 66).await);
    wait::until("health warns", || warns(&cluster)).await;
    let (_, _, stderr) = run(&cluster, &["cluster", "health"], "");
    assert!(stderr.contains("did not fit") && !stderr.contains("format level"), "{stderr}");
    done(&cluster, &["group", "delete", &names[0], "--yes"], "");
    wait::until("the warning ends", || !warns(&cluster)).await;
}

#[tokio::test]
async fn an_unused_group_expires_after_the_configured_retention() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(directory.path(), 1, &["offset_retention=1s"]).unwrap();
    done(&cluster, &["topic", "create", "t", "-p", "1"], "");
    assert!(commit(&cluster.brokers[0], "billing", 1).await);
    wait::until("the group expires", || !done(&cluster, &["group", "list"], "").contains("billing")).await;
}

#[tokio::test]
async fn a_broker_that_was_down_catches_up_with_a_large_coordinator() {
    // The long form needs a snapshot of more than 64 MiB.
    let groups = if std::env::var_os("CAUDAL_LONG").is_some() { 1200 } else { 20 };
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_with(directory.path(), 3, &["max_group_bytes=128MiB"]).unwrap();
    healthy(&cluster);
    cluster.brokers[2].kill().unwrap();
    done(&cluster, &["topic", "create", "t", "-p", "20", "-r", "3"], "");
    for name in neighbours().take(groups) {
        assert!(commit(&cluster.brokers[0], &name, 20).await, "{name}");
    }
    cluster.brokers[2].restart().unwrap();
    healthy(&cluster);
    cluster.brokers[0].kill().unwrap();
    assert!(commit(&cluster.brokers[2], "billing", 1).await);
    let listed = || run(&cluster, &["group", "list"], "").1.matches("job-").count();
    wait::until("all groups are listed", || listed() == groups).await;
}
