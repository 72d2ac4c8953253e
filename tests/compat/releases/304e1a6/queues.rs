//! A worker that settles messages in every way, and a tool that manages queues.

use std::time::Duration;

use caudal_client::{
    Confirmation, Error, ErrorKind, QueueAlteration, QueueBuilder, QueueMessage, QueueOffset, QueuePosition,
    QueueReceiver, QueueReceiverBuilder,
};
use caudal_harness::wait;

const ATTEMPTS: &str = "share.delivery.count.limit";

async fn next(receiver: &QueueReceiver, value: &str, deliveries: u32) -> Result<QueueMessage, Error> {
    let message = wait::done("a message", receiver.next()).await?;
    assert_eq!(
        (message.record().value.as_deref(), message.delivery_count()),
        (Some(value.as_bytes()), deliveries)
    );
    Ok(message)
}

#[tokio::test]
async fn a_worker_accepts_retries_and_rejects_messages() -> Result<(), Error> {
    let setup = crate::setup().await?;
    let (admin, hour) = (setup.client.admin(), Duration::from_secs(3600));
    let queue = admin.new_queue("jobs").topic("input").setting("errors.deadletterqueue.topic.name", "output");
    assert_eq!(queue.create().await?.dead_letter_topic(), Some("output"));
    let builder: QueueReceiverBuilder = setup.client.queue_receiver("jobs");
    let receiver = builder.name("worker").lease(hour).prefetch(0).build().await?;
    next(&receiver, "a", 1).await?.release_after(hour).await?;
    let confirmation: Confirmation = next(&receiver, "b", 1).await?.accept();
    confirmation.await?;
    next(&receiver, "c", 1).await?.release().await?;
    drop(next(&receiver, "c", 2).await?.reject());
    receiver.flush().await?;
    assert!(receiver.try_next()?.is_none());
    let dead_letter =
        async { while admin.describe_queue("jobs").await.unwrap().totals.dead_lettered == 0 {} };
    wait::done("the dead letter", dead_letter).await;
    assert_eq!(admin.redrive_queue("jobs", false).await?.records, 1);
    next(&receiver, "c", 1).await?.accept().await?;
    receiver.close().await?;
    let described = admin.describe_queue_with_finished("jobs").await?;
    assert_eq!((described.lag, described.counts.delayed, described.totals.accepted), (Some(1), 1, 2));
    assert_eq!(described.partitions[0].finished.first(), Some(&(1..=3)));
    Ok(())
}

#[tokio::test]
async fn queues_are_created_altered_moved_and_deleted() -> Result<(), Error> {
    let setup = crate::setup().await?;
    let admin = setup.client.admin();
    let builder: QueueBuilder = admin.new_queue("jobs").topic("input").annotation("owner", "shop");
    assert_eq!(builder.validate_only(false).create().await?.annotations["owner"], "shop");
    let start = QueuePosition::Offsets(vec![QueueOffset::new("input", 0, 1).finished(Some(2..=2))]);
    assert!(
        admin.new_queue("shared").topic("input").share_group(true).start(start).create().await?.share_group
    );
    let lags: Vec<_> = admin.list_queues(true).await?.queues.iter().map(|queue| queue.lag).collect();
    assert_eq!(lags, [Some(3), Some(1)]);
    for (position, offset) in [
        (QueuePosition::End, 3),
        (QueuePosition::Start, 0),
        (QueuePosition::Queue("shared".to_owned()), 1),
        (QueuePosition::TimestampMs(1), 0),
    ] {
        assert_eq!(admin.seek_queue("jobs", position, false).await?[0].after, offset);
    }
    let alteration: QueueAlteration = admin.alter_queue("jobs").set(ATTEMPTS, "3").annotation("owner", "");
    let altered = alteration.add_topic("output").remove_topic("input").apply().await?;
    assert_eq!((altered.setting(ATTEMPTS), &*altered.topics[0].topic), (Some("3"), "output"));
    let validated = admin.alter_queue("jobs").reset(ATTEMPTS).validate_only(true).apply().await?;
    assert!(!validated.settings.contains_key(ATTEMPTS));
    assert_eq!(admin.delete_queue("jobs", false).await?.setting(ATTEMPTS), Some("3"));
    assert_eq!(admin.describe_queue("jobs").await.unwrap_err().kind(), ErrorKind::NotFound);
    Ok(())
}
