//! The balancer's settings, pins and throttles, and a broker's name. One broker has them in a snapshot, and one in its log.

use std::path::Path;

use caudal_client::administration::cluster::Pin;
use caudal_client::administration::topics::PartitionScope;
use caudal_proto::v1::ThrottleMovesRequest;
use caudal_proto::v1::cluster_service_client::ClusterServiceClient;
use serde_json::{Value, json};

use crate::compat::archives;
use crate::compat::site::{Site, assert_includes, when_available};
use crate::compat::written::snapshot_control_partition;

const ARCHIVE: &str = "balancer";

const STAGES: [&str; 2] = ["snapshot", "log"];

fn start(directory: &Path, stage: &str) -> Site {
    Site::start_with(&directory.join(stage), None, &["node.name=broker-a"])
}

async fn state(site: &Site) -> Value {
    let (status, admin) = (site.json("cluster balancer status"), site.client().await.admin());
    let placements = admin.partition_states(PartitionScope::Topic("orders")).await.unwrap();
    json!({
        "mode": status["mode"],
        "paused": status["paused"],
        "dead_after_ms": status["dead_after_ms"],
        "bytes_per_second": status["bytes_per_second"],
        "pins": placements.into_iter().map(|placement| placement.pin.map(Pin::name)).collect::<Value>(),
        "name": admin.describe_cluster().await.unwrap().nodes[0].name,
    })
}

async fn write(directory: &Path) -> Value {
    let mut saved = json!({});
    for stage in STAGES {
        let site = start(directory, stage);
        site.create_topic("orders -p 3 -c leader.replication.throttled.replicas=0:1");
        for command in
            ["balancer set --mode repair --dead-after 3h --rate 7MiB", "balancer pause", "pin orders"]
        {
            site.ok(format!("cluster {command} --yes"));
        }
        site.ok("cluster unpin orders:1");
        for node_id in [None, Some(1)] {
            let request = ThrottleMovesRequest {
                node_id,
                leader_bytes_per_second: Some(3 << 20),
                follower_bytes_per_second: Some(5 << 20),
            };
            when_available(async || ClusterServiceClient::new(site.channel()).throttle_moves(request).await)
                .await;
        }
        if stage == "snapshot" {
            snapshot_control_partition(site.client().await.admin(), "orders").await;
        }
        saved[stage] = state(&site).await;
    }
    saved
}

#[tokio::test(flavor = "multi_thread")]
async fn the_balancer_keeps_its_settings_and_pins() {
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        for stage in STAGES {
            let (mut site, mut expected) = (start(&fixture.path, stage), fixture.saved[stage].clone());
            fixture.compare(stage, &site, &[]).await;
            assert_includes(&state(&site).await, &expected);

            site.ok("cluster balancer resume");
            site.ok("cluster unpin orders:0");
            (expected["paused"], expected["pins"][0]) = (false.into(), Value::Null);
            site.kill_and_restart();
            assert_includes(&state(&site).await, &expected);
        }
    }
}
