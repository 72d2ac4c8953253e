//! A service that handles several records at a time.

use std::cell::RefCell;

use caudal_client::{Consumer, Error, GroupConfig, Record, Start};
use caudal_harness::wait;
use tokio::sync::Notify;

type Failure = Box<dyn std::error::Error + Send + Sync>;

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_record_delays_only_its_own_key() -> Result<(), Error> {
    let broker = super::broker();
    broker.input("a=0\na=1\nb=2\n").ok(r"produce orders -f %k=%v\n");
    let client = super::connect(&broker).await?;
    let mut consumer: Consumer = client.consumer().build().await?;
    consumer.assign_until("orders", 0, Start::Start, 3).await?;
    // Handlers may borrow, and need not be `Send`.
    let handled = &RefCell::new(Vec::new());
    let overtaken = &Notify::new();
    let handling = consumer.handle_concurrently(2, |record: Record| async move {
        if record.offset == 0 {
            overtaken.notified().await;
        }
        handled.borrow_mut().push(record.offset);
        overtaken.notify_one();
        Ok::<(), Error>(())
    });
    wait::done("all records are handled", handling).await?;
    assert_eq!(handled.take(), [2, 0, 1]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn no_commit_passes_a_record_that_has_failed() -> Result<(), Failure> {
    let broker = super::broker();
    broker.input("a\nb\nc\n").ok("produce orders");
    let client = super::connect(&broker).await?;
    let group = GroupConfig::new("billing").begin(Start::Start);
    let mut consumer = client.consumer().group(group).subscribe(["orders"]).build().await?;
    // Services consume in spawned tasks, so the future must be `Send` if the handler is.
    let service = tokio::spawn(async move {
        let handler = |record: Record| async move {
            if record.offset == 1 { Err(Failure::from("declined")) } else { Ok(()) }
        };
        let outcome = consumer.handle_concurrently(3, handler).await;
        consumer.close().await.unwrap();
        outcome
    });
    assert_eq!(wait::done("the service stops", service).await?.unwrap_err().to_string(), "declined");
    assert_eq!(client.admin().describe_group("billing").await?.partitions[0].committed, Some(1));
    Ok(())
}
