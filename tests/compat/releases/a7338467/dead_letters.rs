//! A tool that discards dead letters.

use caudal_client::{Admin, Discarded, Error};
use caudal_harness::{Broker, wait};

/// Writes a record without a delivery time, and waits until the queue has this many dead letters.
async fn add_letter(broker: &Broker, admin: &Admin, count: usize) {
    broker.input("job\n").ok("produce later");
    wait::until_async("the dead letter is written", async || {
        wait::equal(admin.dead_letters("timer", 10).await?.len(), count)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_discards_only_the_letters_that_it_has_counted() -> Result<(), Error> {
    let broker = super::forwarding_broker();
    let admin: Admin = super::connect(&broker).await?.admin();
    for count in 1..=3 {
        add_letter(&broker, &admin, count).await;
    }
    for (validate_only, records) in [(true, 1), (false, 1), (false, 0)] {
        assert_eq!(admin.discard_dead_letter("timer", 0, 1, validate_only).await?.records, records);
    }

    let preview: Discarded = admin.discard_dead_letters("timer", true).await?;
    assert_eq!((preview.dead_letter_topic.as_str(), preview.records), ("timer.dead", 2));
    add_letter(&broker, &admin, 3).await;
    assert_eq!(admin.discard_previewed(&preview).await?.records, 2);
    assert_eq!(admin.discard_dead_letters("timer", false).await?.records, 1);
    assert!(admin.dead_letters("timer", 10).await?.is_empty());
    Ok(())
}
