//! The readiness probe for rolling restarts waits, once per start, until the broker's replicas are in sync. gRPC's health service
//! follows `/readyz`.

use caudal_harness::{Broker, Fixture, wait};
use caudal_tests::access::Grpc;
use caudal_tests::http::{get, window};
use serde_json::{Value, json};

const IN_SYNC: &str = "/readyz?replicas=in-sync";

#[track_caller]
fn await_status(broker: &Broker, path: &str, status: u16) {
    wait::until(&format!("{path} returns {status}"), || {
        wait::that(get(window(broker), path), |(now, _)| *now == status)
    });
}

/// Waits until the broker is in sync or gives this reason, and returns that response.
#[track_caller]
fn await_reason(broker: &Broker, reason: &str) -> (u16, String) {
    wait::until(&format!("the probe reports {reason:?}"), || {
        wait::that(get(window(broker), IN_SYNC), |(status, why)| *status == 200 || why.contains(reason))
    })
}

#[track_caller]
fn await_partition(broker: &Broker, what: &str, accepts: impl Fn(&Value) -> bool) {
    wait::until(what, || {
        let output = wait::that(broker.run("cluster partitions t --json"), |output| output.code == 0)?;
        wait::that(output.json()["partitions"][0].take(), &accepts)
    });
}

#[test]
fn a_restarted_broker_waits_once_for_its_replicas() {
    let mut cluster = Fixture::new().topic("t -p 1 -r 3").cluster(3);
    cluster.join(2);
    cluster.wait_until_usable();
    // The partition shares only one broker with the control partition's voters, so it can lose its quorum alone.
    let [broker, _, _, others @ ..] = &mut cluster.brokers[..] else { unreachable!() };
    let nodes = [&*broker, &others[0], &others[1]].map(|one| one.ready("node").unwrap()).join(",");
    wait::until("the cluster is healthy", || Ok(broker.run("cluster health").success()?));
    broker.ok(["cluster", "move", "t:0", "--to", &nodes, "--yes"]);
    await_partition(broker, "the partition has moved", |partition| {
        partition["replicas"].as_array().unwrap().iter().any(|replica| replica["node_id"] == 5)
            && partition["moving_to"] == json!([])
    });
    wait::until("the cluster is healthy", || Ok(broker.run("cluster health").success()?));
    for joined in others.iter() {
        await_status(joined, IN_SYNC, 200);
    }

    for other in others.iter_mut() {
        other.kill().unwrap();
    }
    broker.kill().unwrap();
    broker.restart().unwrap();
    await_status(broker, "/readyz", 200);
    let (status, why) = await_reason(broker, "in sync");
    assert_eq!(status, 503, "{why}");

    for other in others.iter_mut() {
        other.restart().unwrap();
    }
    await_status(broker, IN_SYNC, 200);

    for other in others.iter_mut() {
        other.kill().unwrap();
    }
    await_partition(broker, "the partition has no leader", |partition| {
        partition.get("leader_node") == Some(&Value::Null)
    });
    await_status(broker, IN_SYNC, 200);

    let node = broker.ready("node").unwrap();
    broker.ok(["cluster", "drain", node]);
    await_status(broker, IN_SYNC, 503);
}

#[test]
fn a_wiped_broker_is_in_sync_only_after_its_takeover() {
    let mut cluster = Fixture::new().cluster(3);
    let [first, _, wiped] = &mut cluster.brokers[..] else { unreachable!() };
    wait::until("the cluster is healthy", || Ok(first.run("cluster health").success()?));
    // One of these partitions is lost with the directory, so that the predecessor remains a member.
    first.ok("topic create t -p 3 -r 1");
    first.ok("cluster balancer pause --yes");
    wiped.kill().unwrap();
    std::fs::remove_dir_all(wiped.data()).unwrap();
    wiped.restart().unwrap();
    await_status(wiped, "/readyz", 200);
    let (status, why) = await_reason(wiped, "__groups");
    assert!(status == 503 && why.contains("taking over from node"), "{why}");

    first.ok("cluster balancer resume");
    await_status(wiped, IN_SYNC, 200);
}

/// The health service's messages have one field, like protobuf's wrappers of a string and of a number.
#[tokio::test(flavor = "multi_thread")]
async fn the_grpc_health_service_follows_readyz() {
    const SERVING: i32 = 1;
    const NOT_SERVING: i32 = 2;

    let cluster = Fixture::new().cluster(3);
    let client = Grpc::over(cluster.brokers[0].channel());
    let check =
        async |service: &str| client.ask::<i32>("/grpc.health.v1.Health/Check", service.to_owned()).await;
    await_status(&cluster.brokers[0], "/readyz", 200);
    assert_eq!(check("caudal.v1.Nothing").await.unwrap_err().code(), tonic::Code::NotFound);

    let mut watch =
        client.open::<i32, _>("/grpc.health.v1.Health/Watch", tokio_stream::once(())).await.unwrap();
    let mut await_health = async |status| {
        while wait::done("a change of the status", watch.message()).await.unwrap().unwrap() != status {}
        for service in ["", "caudal.v1.StreamService"] {
            wait::until_async("a check agrees", async || wait::equal(check(service).await?, status)).await;
        }
    };
    await_health(SERVING).await;

    cluster.brokers[1..].iter().for_each(|broker| broker.pause().unwrap());
    await_status(&cluster.brokers[0], "/readyz", 503);
    await_health(NOT_SERVING).await;

    cluster.brokers[1..].iter().for_each(|broker| broker.go_on().unwrap());
    await_health(SERVING).await;
}
