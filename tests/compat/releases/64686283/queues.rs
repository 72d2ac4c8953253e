//! A worker that gives reasons for its failures, and a tool that lists dead letters.

use caudal_client::{Error, QueueMessage};
use caudal_harness::wait;

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_have_the_reasons_of_the_worker() -> Result<(), Error> {
    let (_broker, client) = super::setup().await?;
    super::create_queue(&client).await?;
    let receiver = client.queue_receiver("jobs").lease(wait::PATIENCE).prefetch(0).build().await?;
    let next = async || -> Result<QueueMessage, Error> { wait::done("a message", receiver.next()).await };
    next().await?.reject_with("no such customer").await?;
    next().await?.put_back().await?;
    for attempt in 1..=2 {
        next().await?.release_with(format!("timeout {attempt}")).await?;
    }

    let admin = client.admin();
    wait::until_async("both dead letters are counted", async || {
        let (_description, _owner, count) = admin.describe_queue_with_dead_letters("jobs").await?;
        wait::equal(count, Some(2))?;
        let (list, counts) = admin.list_queues_with_dead_letters().await?;
        wait::equal((list.queues.len(), counts.get("jobs").copied()), (1, Some(2)))
    })
    .await;
    let mut letters = admin.dead_letters("jobs", 10).await?;
    letters.sort_by_key(|letter| letter.offset);
    let found = letters.iter().map(|it| (&*it.topic, it.offset, it.delivery_count, it.reason.as_deref()));
    assert_eq!(
        Vec::from_iter(found),
        [("orders", 0, 1, Some("no such customer")), ("orders", 1, 2, Some("timeout 2"))]
    );
    assert_eq!(letters[1].record.header("__dlq.errors.reason"), Some(&b"timeout 2"[..]));
    Ok(())
}
