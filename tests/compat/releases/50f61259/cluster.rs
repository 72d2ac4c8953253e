//! A tool that inspects brokers, limits moves and raises replication factors.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_client::{
    Admin, Demotion, Error, ErrorKind, NodeMoveRate, ReplicaMove, Replication, ReplicationProgress,
};
use caudal_harness::{Fixture, wait};

use super::MIB;

#[tokio::test(flavor = "multi_thread")]
async fn brokers_are_described_and_their_move_rate_is_changed() -> Result<(), Error> {
    let broker = super::broker();
    let admin: Admin = super::connect(&broker).await?.admin();
    let demotions: BTreeMap<i32, Demotion> = admin.demotions().await?;
    assert!(demotions.is_empty(), "{demotions:?}");
    assert_eq!(admin.outdated_nodes().await?, Vec::<i32>::new());
    let settings: BTreeMap<String, String> = admin.kafka_settings(Some(broker.address())).await?;
    assert_eq!(settings["offsets.retention.minutes"], "1440");

    admin.set_move_rate(Some(2 * MIB)).await?;
    let rates: Vec<NodeMoveRate> = admin.move_rates().await?;
    assert_eq!((rates[0].bytes_per_second, rates[0].configured_bytes_per_second), (2 * MIB, 8 * MIB));
    assert_eq!(admin.set_move_rate(None).await?[0].bytes_per_second, 8 * MIB);
    assert_eq!(admin.move_time_remaining().await?, None::<Duration>);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_replication_factor_is_raised() -> Result<(), Error> {
    let cluster = Fixture::new().topic("orders returns -p 1 -r 1").cluster(3);
    let admin = super::connect(&cluster).await?.admin();
    assert_eq!(admin.replicate_topics(None, 5).await.unwrap_err().kind(), ErrorKind::Invalid);

    let mut replication: Replication = admin.plan_replication(Some(&["orders"]), 3).await?;
    let moves: Vec<&ReplicaMove> = replication.moves().collect();
    let sizes = moves.iter().map(|planned| (&*planned.topic, planned.from.len(), planned.to.len()));
    assert_eq!(Vec::from_iter(sizes), [("orders", 1, 3)]);
    assert_eq!((replication.deferred(), replication.has_started()), (0, false));
    wait::until_async("the move is finished", async || {
        let progress: Option<ReplicationProgress> = replication.advance().await?;
        wait::that(progress, Option::is_none)
    })
    .await;
    assert!(replication.has_started());

    wait::done("the other topic is replicated", admin.replicate_topics(Some(&["returns"]), 3)).await?;
    wait::until_async("no move is left to plan", async || {
        wait::equal(admin.plan_replication(None, 3).await?.moves().count(), 0)
    })
    .await;
    Ok(())
}
