//! The SDK's receiver and its admin calls, on one broker.

use std::collections::BTreeSet;
use std::time::Duration;

use caudal_client::administration::queues::{QueueOffset, QueuePosition};
use caudal_client::{ErrorKind, QueueReceiver};
use caudal_harness::wait::done;
use tokio::task::JoinSet;

use super::{DEAD_LETTERS, Jobs, dead_letters, drained, expect, next, wait_for};

/// Accepts first deliveries without waiting, which makes the receiver prefetch.
async fn accept_many(receiver: &QueueReceiver, count: usize) {
    for _ in 0..count {
        let message = next(receiver).await;
        assert_eq!(message.delivery_count(), 1);
        drop(message.accept());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_outcome_has_its_effect_and_a_dropped_message_is_released() {
    let fixture = Jobs::start(&[DEAD_LETTERS, ("share.delivery.count.limit", "3")]).await;
    let receiver = fixture.client.queue_receiver("jobs").prefetch(0).build().await.unwrap();
    fixture.produce("a").await;
    drop(expect(&receiver, 0, 1).await);
    expect(&receiver, 0, 2).await.release().await.unwrap();
    expect(&receiver, 0, 3).await.release().await.unwrap();
    fixture.produce("bcd").await;
    expect(&receiver, 1, 1).await.release_after(Duration::MAX).await.unwrap();
    expect(&receiver, 2, 1).await.reject().await.unwrap();
    expect(&receiver, 3, 1).await.accept().await.unwrap();
    let queue = wait_for(&fixture.client, |queue| queue.totals.dead_lettered == 2).await;
    assert_eq!((queue.lag, queue.counts.delayed, queue.totals.accepted), (Some(1), 1, 1));
    let values: Vec<_> =
        dead_letters(&fixture.client).await.into_iter().flat_map(|letter| letter.value).collect();
    assert_eq!(values, ["a", "c"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn closed_dropped_and_stuck_receivers_return_their_prefetch_without_using_an_attempt() {
    let fixture = Jobs::start(&[]).await;
    fixture.produce(&"x".repeat(1001)).await;
    let closed = fixture.receiver().await;
    let held = next(&closed).await;
    accept_many(&closed, 200).await;
    closed.close().await.unwrap();
    let queue = fixture.describe().await;
    assert_eq!((queue.counts.leased, queue.totals.accepted), (1, 200));
    accept_many(&fixture.receiver().await, 200).await;
    let stuck = fixture.receiver().await;
    accept_many(&stuck, 200).await;
    accept_many(&fixture.receiver().await, 400).await;
    held.accept().await.unwrap();
    assert_eq!(drained(&fixture.client).await.totals.accepted, 1001);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hundred_workers_on_one_partition_all_get_work() {
    let fixture = Jobs::start(&[]).await;
    let mut workers = JoinSet::new();
    for _ in 0..100 {
        let receiver = fixture.receiver().await;
        workers.spawn(async move { (next(&receiver).await, receiver) });
    }
    fixture.produce(&"x".repeat(100)).await;
    let held = workers.join_all().await;
    assert_eq!(held.iter().map(|(message, _)| message.record().offset).collect::<BTreeSet<_>>().len(), 100);
    let queue = fixture.describe().await;
    assert_eq!((queue.receivers.len(), queue.totals.delivered), (100, 100));
}

#[tokio::test(flavor = "multi_thread")]
async fn later_records_of_a_key_wait_for_a_released_one() {
    let fixture = Jobs::start(&[("order", "key")]).await;
    fixture.produce(&"k".repeat(100)).await;
    let receiver = fixture.receiver().await;
    for offset in 0..100 {
        let mut message = expect(&receiver, offset, 1).await;
        assert!(receiver.try_next().unwrap().is_none());
        if offset % 20 == 10 {
            drop(message);
            message = expect(&receiver, offset, 2).await;
        }
        drop(message.accept());
    }
    receiver.flush().await.unwrap();
    assert_eq!(fixture.describe().await.lag, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seek_fails_the_outcomes_of_earlier_leases_and_skips_finished_spans() {
    let fixture = Jobs::start(&[]).await;
    fixture.produce("abcde").await;
    let receiver = fixture.client.queue_receiver("jobs").prefetch(0).build().await.unwrap();
    let (first, second, admin) = (next(&receiver).await, next(&receiver).await, fixture.client.admin());
    let to = QueuePosition::Offsets(vec![QueueOffset::new("tasks", 0, 1).finished([2..=3])]);
    assert_eq!(admin.seek_queue("jobs", to, false).await.unwrap()[0].after, 1);
    assert_eq!(first.accept().await.unwrap_err().kind(), ErrorKind::Fenced);
    receiver.flush().await.unwrap();
    drop(second.accept());
    assert_eq!(receiver.flush().await.unwrap_err().kind(), ErrorKind::Fenced);

    let _held = expect(&receiver, 1, 1).await;
    expect(&receiver, 4, 1).await.accept().await.unwrap();
    let partition = admin.export_queue("jobs").await.unwrap().partitions.remove(0);
    assert_eq!((partition.start_offset, partition.finished), (1, vec![2..=4]));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_settings_and_a_deleted_queue_are_errors() {
    let fixture = Jobs::start(&[]).await;
    let (jobs, admin) = (|| fixture.client.queue_receiver("jobs"), fixture.client.admin());
    for builder in [jobs().lease(Duration::ZERO), jobs().lease(Duration::MAX), jobs().name("n".repeat(101))] {
        assert_eq!(builder.build().await.unwrap_err().kind(), ErrorKind::Invalid);
    }
    assert_eq!(admin.new_queue("jobs").topic("tasks").create().await.unwrap_err().kind(), ErrorKind::Exists);
    let receiver = jobs().name("n".repeat(100)).build().await.unwrap();
    let calls = async { tokio::join!(receiver.next(), receiver.next(), admin.delete_queue("jobs", false)) };
    let (first, second, deleted) = done("both waiting calls", calls).await;
    assert_eq!(deleted.unwrap().name, "jobs");
    for error in [first.unwrap_err(), second.unwrap_err(), jobs().build().await.unwrap_err()] {
        assert_eq!(error.kind(), ErrorKind::NotFound, "{error}");
    }
}
