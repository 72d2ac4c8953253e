//! A service that uses the builders, sends many records with one call and reads a stream; and an operator's checks.

use std::time::Duration;

use caudal_client::{
    Admin, Client, ClientConfig, Consumer, ConsumerBuilder, Deliveries, Error, ErrorKind, GroupConfig,
    NewRecord, NodeScrub, Problem, Producer, Records, RecoveryPlan, SendAllError, Start, TopicAlteration,
};
use caudal_harness::broker_bin::Broker;
use tokio_stream::StreamExt;

async fn begin() -> Result<(tempfile::TempDir, Broker, Client), Error> {
    let directory = tempfile::tempdir().unwrap();
    let broker = Broker::start(&directory.path().join("data"), &["shards=1"]).unwrap();
    let minute = Duration::from_secs(60);
    let builder = Client::builder(broker.address()).config(ClientConfig::new(broker.address()));
    let client =
        builder.connect_timeout(minute).request_timeout(minute).client_id("orders/7").connect().await?;
    let topic = client.admin().new_topic("orders").partitions(1).replicas(1).config("durability", "memory");
    assert!(!topic.clone().validate_only().create().await?.existed);
    assert!(!topic.clone().create().await?.existed);
    assert!(topic.if_not_exists().create().await?.existed);
    let alteration = TopicAlteration::new("orders").set("retention.ms", "-1").unset("segment.ms");
    client.admin().alter_topics(vec![alteration], false).await?.remove(0).1?;
    Ok((directory, broker, client))
}

#[tokio::test]
async fn records_are_sent_together_and_read_as_a_stream() -> Result<(), Error> {
    let (_directory, _broker, client) = begin().await?;
    let producer: Producer = client.producer().build().await?;
    let records = ["a", "b", "c"].map(|value| NewRecord::to("orders").value(value));
    let deliveries: Deliveries = producer.send_all(&records).await?;
    deliveries.acknowledged().await?;
    assert_eq!((deliveries.len(), deliveries.is_empty()), (3, false));
    for delivery in deliveries.iter() {
        delivery.await?;
    }
    assert_eq!(deliveries.into_runs().map(|(_, count)| count).sum::<usize>(), 3);
    let rejected: SendAllError = producer.send_all(&[records[0], records[1].partition(9)]).await.unwrap_err();
    assert_eq!(rejected.accepted().len(), 1);
    assert!(rejected.to_string().contains(rejected.error().message()));

    let group = GroupConfig::new("billing").begin(Start::Start).instance_id("seven");
    let builder: ConsumerBuilder = client.consumer().group(group).subscribe(["orders"]).stop_at_unreadable();
    let mut consumer: Consumer = builder.build().await?;
    let mut stream: Records<'_> = consumer.records();
    for value in ["a", "b", "c"] {
        assert_eq!(stream.try_next().await?.unwrap().value.unwrap(), value);
    }
    consumer.leave().await?;
    assert_eq!(client.admin().describe_group("billing").await?.summary.members, 0);
    Ok(())
}

#[tokio::test]
async fn a_broker_is_checked_for_damage() -> Result<(), Error> {
    let (_directory, _broker, client) = begin().await?;
    let admin: Admin = client.admin();
    let problems: Vec<Problem> = admin.problems().await?;
    assert!(problems.iter().all(|problem| problem.node_id == 1));
    let scrubs: Vec<NodeScrub> = admin.scrub(true).await?;
    assert_eq!((scrubs[0].node_id, scrubs[0].damaged, &*scrubs[0].error), (1, 0, ""));
    let plan: Result<RecoveryPlan, Error> = admin.plan_recovery("orders", 0).await;
    assert_eq!(plan.unwrap_err().kind(), ErrorKind::Invalid, "a healthy partition needs no recovery");
    Ok(())
}
