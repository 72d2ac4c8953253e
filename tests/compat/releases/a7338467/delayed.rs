//! A service that schedules jobs.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use caudal_client::{
    Admin, Delivery, Error, ErrorKind, NewRecord, Producer, Queue, QueueBuilder, QueueForwarding,
    TransactionalProducer,
};
use caudal_harness::{Fixture, wait};

/// A time in 2023.
fn past() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(1_700_000_000)
}

/// A time in 2200.
fn future() -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(7_260_000_000)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_records_that_are_due_are_delivered() -> Result<(), Error> {
    let broker = Fixture::new().broker();
    let client = super::connect(&broker).await?;
    let admin: Admin = client.admin();
    let builder: QueueBuilder =
        admin.new_queue("timer").topic("later").forward_to("tasks").delay(Duration::from_millis(1));
    let (queue, created): (Queue, Vec<String>) = builder.create_with_topics().await?;
    assert_eq!(created, ["later", "tasks", "timer.waiting", "timer.dead"]);
    assert_eq!(queue.forward_target(), Some("tasks"));
    admin.check_forwarded("later").await?;
    assert_eq!(admin.check_forwarded("tasks").await.unwrap_err().kind(), ErrorKind::Invalid);

    let producer: Producer = client.producer().build().await?;
    let delivery: Delivery = producer.deliver_at(NewRecord::to("later").value("distant"), future()).await?;
    delivery.await?;
    producer.deliver_at(NewRecord::to("later").value("due"), past()).await?.await?;
    producer.send(NewRecord::to("later").value("delayed")).await?.await?;
    let rejected = producer.deliver_at(NewRecord::to("tasks"), past()).await;
    assert_eq!(rejected.err().unwrap().kind(), ErrorKind::Invalid);

    let mut transactions: TransactionalProducer = client.transactional_producer("scheduler").build().await?;
    transactions.begin()?;
    transactions.deliver_at(NewRecord::to("later").value("committed"), past()).await?;
    transactions.commit().await?;

    for value in ["due", "delayed", "committed"] {
        wait::until("the record is delivered", || wait::contains(broker.ok("consume tasks -e"), value));
    }
    let forwarding: QueueForwarding = wait::until_async("one record waits", async || {
        let forwarding = admin.describe_queue_forwarding("timer").await?.unwrap();
        wait::that(forwarding, |forwarding| forwarding.waiting == Some(1))
    })
    .await;
    assert_eq!((forwarding.target.as_str(), forwarding.problem), ("tasks", None));
    assert!(!broker.ok("consume tasks -e").contains("distant"));
    Ok(())
}
