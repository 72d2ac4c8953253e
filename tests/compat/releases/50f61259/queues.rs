//! A tool that retries single dead letters.

use caudal_client::{Admin, Error, ErrorKind, Redriven};
use caudal_harness::wait;

#[tokio::test(flavor = "multi_thread")]
async fn a_retried_dead_letter_is_omitted_from_later_redrives() -> Result<(), Error> {
    let broker = super::broker();
    broker.ok("topic create failed");
    broker.ok("queue create jobs --topic orders --dead-letter-topic failed");
    broker.input("a\nb\nc\n").ok("produce orders");
    let client = super::connect(&broker).await?;
    let admin: Admin = client.admin();
    let receiver = client.queue_receiver("jobs").lease(wait::PATIENCE).prefetch(0).build().await?;
    for count in 1..=3 {
        wait::done("a message", receiver.next()).await?.reject_with("no such customer").await?;
        wait::until_async("the dead letter is written", async || {
            wait::equal(admin.dead_letters("jobs", 10).await?.len(), count)
        })
        .await;
    }

    for (validate_only, records) in [(true, 1), (false, 1), (false, 0)] {
        let redriven: Redriven = admin.redrive_dead_letter("jobs", 0, 2, validate_only).await?;
        assert_eq!((redriven.records, redriven.skipped), (records, 0));
    }
    assert_eq!(admin.redrive_dead_letter_unverified("jobs", 0, 1, false).await?.records, 1);
    assert_eq!(admin.redrive_dead_letter("jobs", 1, 0, false).await.unwrap_err().kind(), ErrorKind::NotFound);
    assert_eq!(admin.redrive_queue("jobs", false).await?.records, 1);
    assert_eq!(broker.ok("consume orders -e -f %v"), "abccba");
    Ok(())
}
