//! The registry on several brokers that fail.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use caudal_client::administration::topics::{PartitionScope, PartitionState};
use caudal_harness::wait::Seen;
use tokio::task::JoinSet;

use super::*;

async fn log_state(client: &Client) -> Result<PartitionState, Seen> {
    Ok(client.admin().partition_states(PartitionScope::Topic(TOPIC)).await?.pop().ok_or("no partition")?)
}

/// The leader's position among the brokers.
async fn leader(cluster: &Cluster) -> usize {
    let client = connect(cluster).await;
    let node = wait::until_async("the registry has a leader", async || {
        Ok(log_state(&client).await?.leader_node.ok_or("none")?)
    })
    .await;
    cluster.brokers.iter().position(|broker| broker.node() == node).unwrap()
}

async fn register(broker: &Broker, number: usize) -> i32 {
    let registry = connect(broker).await.schemas();
    wait::until_async("a schema is registered", async || Ok(registry.register("s", &schema(number)).await?))
        .await
        .id
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_registrations_under_kills_give_no_id_two_meanings() {
    let mut cluster = Fixture::new().cluster(3);
    let (next, acknowledged) = (Arc::new(AtomicUsize::new(0)), Arc::new(Mutex::new(Vec::new())));
    let subject = |number: usize| format!("s{}", number % 3);
    for _ in 0..size(1, 20) {
        let mut writers = JoinSet::new();
        for broker in cluster.brokers.iter().cycle().take(6) {
            let (registry, next, acknowledged) =
                (connect(broker).await.schemas(), Arc::clone(&next), Arc::clone(&acknowledged));
            writers.spawn(async move {
                // Two writers race for each schema.
                for number in std::iter::repeat_with(|| next.fetch_add(1, Relaxed) / 2) {
                    let outcome = registry.register(&subject(number), &schema(number)).await;
                    acknowledged.lock().unwrap().extend(outcome.map(|it| (number, it.id, it.version)));
                }
            });
        }
        let progress = || {
            let target = acknowledged.lock().unwrap().len() + 40;
            wait::until("registrations succeed", || {
                wait::that(acknowledged.lock().unwrap().len(), |count| *count >= target)
            });
        };
        progress();
        let victim = leader(&cluster).await;
        cluster.brokers[victim].kill().unwrap();
        progress();
        cluster.brokers[victim].restart().unwrap();
    }
    let acknowledged = acknowledged.lock().unwrap().clone();
    for broker in &cluster.brokers {
        let export = connect(broker).await.schemas().export().await.unwrap();
        let meanings: BTreeMap<_, _> = export.schemas.iter().map(|it| (it.id, &it.definition)).collect();
        let mut ids = BTreeMap::new();
        for &(number, id, version) in &acknowledged {
            assert_eq!(meanings.get(&id), Some(&&schema(number)), "id {id}");
            assert_eq!(export.subjects[number % 3].versions[version as usize - 1].id, id);
            assert_eq!(*ids.entry(number).or_insert((id, version)), (id, version));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_isolated_leader_serves_known_ids_and_denies_no_others() {
    let mut cluster = Fixture::new().listener("registry").cluster(3);
    register(&cluster.brokers[0], 1).await;
    for broker in &cluster.brokers {
        let served = wait::until_async("the broker responds", async || {
            wait::that(get(broker, "/schemas/ids/1").await, |it| *it != Err(50301))
        });
        served.await.unwrap();
    }
    let former = leader(&cluster).await;
    let former = cluster.brokers.remove(former);
    // Until it times out, the leader cannot tell whether the others have elected a successor.
    cluster.brokers.iter().for_each(|broker| broker.pause().unwrap());
    let (unknown, known) = tokio::join!(get(&former, "/schemas/ids/2"), get(&former, "/schemas/ids/1"));
    assert_eq!((unknown, known.map(drop)), (Err(50301), Ok(())));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_gains_replicas_and_its_loss_reuses_no_id() {
    let mut cluster = Fixture::new().listener("registry").cluster(1);
    let client = connect(&cluster.brokers[0]).await;
    let reserved = SchemaExport { highest_id: 500_000, ..Default::default() };
    client.schemas().import(&reserved).run().await.unwrap();
    let lost = register(&cluster.brokers[0], 1).await;
    cluster.join(2);
    let has_replicas = async |count| {
        wait::that(log_state(&client).await?, |it| it.replicas.len() == count && it.moving_to.is_empty())
    };
    wait::until_async("the log has three replicas", async || has_replicas(3).await).await;
    cluster.wait_until_healthy();

    cluster.ok("cluster balancer pause --yes");
    client.admin().move_partition(TOPIC, 0, &[cluster.brokers[2].node()], false).await.unwrap();
    wait::until_async("the log has one replica", async || has_replicas(1).await).await;
    cluster.brokers[2].kill().unwrap();
    wait::until_async("the log is recovered", async || {
        Ok(client.admin().recover_partition(TOPIC, 0, false).await?)
    })
    .await;
    assert!(register(&cluster.brokers[0], 2).await > lost);
    for broker in &cluster.brokers[..2] {
        wait::until_async("the broker has caught up", async || Ok(get(broker, "/subjects").await?)).await;
        assert!(get(broker, &format!("/schemas/ids/{lost}")).await.is_err(), "its copy is reloaded");
    }
}
