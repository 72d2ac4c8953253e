//! The transactional producer, and what consumers get from it.

use caudal_client::administration::transactions::TransactionState;
use caudal_client::{ConsumerEvent, ErrorKind, GroupConfig, Isolation, NewOffset, NewRecord, Reason, Start};
use caudal_harness::wait;
use caudal_tests::transactions::{Setup, write};

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_reaches_the_high_watermark_after_markers_and_aborted_records() {
    let setup = Setup::start(1).await;
    let mut producer = setup.producer("p").await;
    write(&mut producer, "kept").await;
    producer.commit().await.unwrap();
    write(&mut producer, "aborted").await;
    producer.abort().await.unwrap();
    setup.completed().await;
    let mut consumer = setup.client.consumer().build().await.unwrap();
    consumer.assign("out", 0, Start::Start).await.unwrap();
    assert_eq!(wait::done("a record", consumer.next()).await.unwrap().unwrap().offset, 0);
    wait::until_async("the consumer is at the end", async || {
        assert_eq!(consumer.try_next().unwrap(), None);
        wait::equal((consumer.position("out", 0), consumer.lag("out", 0)), (Some(4), Some(0)))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_producer_aborts_and_fences_the_previous_one() {
    let setup = Setup::start(1).await;
    let mut zombie = setup.producer("p").await;
    write(&mut zombie, "zombie").await;
    let mut successor = setup.producer("p").await;
    zombie.send(NewRecord::to("out").partition(0).value("late")).await.unwrap();
    assert_eq!(zombie.commit().await.unwrap_err().kind(), ErrorKind::Fenced);
    write(&mut successor, "successor").await;
    assert_eq!(zombie.abort().await.unwrap_err().reason(), Some(Reason::ProducerFenced));
    assert_eq!(zombie.begin().unwrap_err().kind(), ErrorKind::Fenced);
    successor.commit().await.unwrap();
    setup.completed().await;
    assert_eq!(setup.values(0, Isolation::Committed).await, ["successor"]);
    assert_eq!(setup.values(0, Isolation::Uncommitted).await, ["zombie", "successor"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_with_a_failed_send_or_an_operators_abort_cannot_commit() {
    let setup = Setup::start(1).await;
    let (mut producer, admin) = (setup.producer("p").await, setup.client.admin());
    assert_eq!(producer.send(NewRecord::to("out")).await.unwrap_err().kind(), ErrorKind::Invalid);
    write(&mut producer, "half").await;
    assert_eq!(
        producer.send(NewRecord::to("out").partition(2)).await.unwrap_err().kind(),
        ErrorKind::NotFound
    );
    assert!(producer.commit().await.unwrap_err().message().contains("must be aborted"));
    producer.abort().await.unwrap();

    write(&mut producer, "stopped").await;
    assert_eq!(admin.abort_transaction("p", false).await.unwrap().state, TransactionState::Ongoing);
    assert_eq!(producer.commit().await.unwrap_err().reason(), Some(Reason::InvalidTransactionState));
    producer.abort().await.unwrap();

    write(&mut producer, "whole").await;
    producer.commit().await.unwrap();
    setup.completed().await;
    assert_eq!(setup.values(0, Isolation::Committed).await, ["whole"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_of_a_member_that_has_left_are_rejected_with_their_transaction() {
    let setup = Setup::start(1).await;
    setup.input("x\n").ok("produce in");
    let group = GroupConfig::new("g").auto_commit(None);
    let mut consumer = setup.client.consumer().group(group).subscribe(["in"]).build().await.unwrap();
    let record = wait::until_async("a record arrives", async || match consumer.next_event().await.unwrap() {
        Some(ConsumerEvent::Record(record)) => Ok(record),
        other => Err(other.into()),
    })
    .await;
    let mut producer = setup.producer("p").await;
    write(&mut producer, "zombie").await;
    producer.send_offsets(&consumer, vec![NewOffset::after(&record)]).unwrap();
    consumer.close().await.unwrap();
    let reason = producer.commit().await.unwrap_err().reason();
    assert!(matches!(reason, Some(Reason::UnknownMember | Reason::UnknownGroup)), "{reason:?}");
    producer.abort().await.unwrap();
    setup.completed().await;
    assert_eq!(setup.values(0, Isolation::Committed).await, [""; 0]);
}
