//! A model test: each `&mut` method of the consumer is cancelled, and made to fail, at each of its awaits. Afterwards the consumer
//! must return every record that is not handled yet, and its group must have committed none of them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use caudal_client::{
    Assignment, Codec, Consumer, ConsumerEvent, ErrorKind, GroupConfig, NewRecord, Reason, Record, Start,
};
use tokio_stream::StreamExt;

use crate::fake::{Cluster, Fault, batch, refusal, soon};
use crate::groups::{GROUP, cluster, join, next, quiet};

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// A call of each method. What follows a space names an argument that is rejected.
const CALLS: [&str; 21] = [
    "assign",
    "assign negative",
    "assign_many",
    "assign_many negative",
    "assign_until",
    "assign_until negative",
    "handle_concurrently",
    "next",
    "next_batch",
    "next_event",
    "pause",
    "pause unassigned",
    "records",
    "resume",
    "resume unassigned",
    "seek",
    "seek negative",
    "seek_to_committed",
    "subscribe",
    "try_next",
    "unassign",
];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Interruption {
    Cancel,
    /// The broker rejects every further request.
    Fail,
}

/// What the application has handled of the only partition.
struct Model {
    cluster: Cluster,
    is_member: bool,
    handled: RefCell<BTreeSet<i64>>,
}

impl Model {
    fn end(&self) -> i64 {
        self.cluster.lock().topics["t"].partitions[0].log.next_offset
    }

    fn first_unhandled(&self) -> i64 {
        let handled = self.handled.borrow();
        (0..).find(|offset| !handled.contains(offset)).unwrap()
    }

    fn handle(&self, record: Option<Record>) {
        self.handled.borrow_mut().extend(record.map(|record| record.offset));
    }

    async fn read_until(&self, consumer: &mut Consumer, end: i64, case: &str) {
        while self.first_unhandled() < end {
            let (_, offset) = next(consumer).await;
            assert!(offset <= self.first_unhandled(), "{case}: offset {} is skipped", self.first_unhandled());
            self.handled.borrow_mut().insert(offset);
        }
    }

    async fn call(&self, consumer: &mut Consumer, call: &str) -> Outcome {
        let start = if call.ends_with("negative") { Start::Offset(-1) } else { Start::End };
        let partition = if call.ends_with("unassigned") { 7 } else { 0 };
        match method(call) {
            "assign" => _ = consumer.assign("t", 0, start).await?,
            "assign_many" => _ = consumer.assign_many(&[Assignment::new("t", 0, start)]).await?,
            "assign_until" => _ = consumer.assign_until("t", 0, start, i64::MAX).await?,
            "unassign" => consumer.unassign("t", 0).await?,
            "seek" => _ = consumer.seek("t", 0, start).await?,
            "seek_to_committed" => consumer.seek_to_committed(&[("t".into(), 0)]).await?,
            "pause" => consumer.pause("t", partition).await?,
            "resume" => consumer.resume("t", partition).await?,
            "subscribe" => consumer.subscribe(["t"])?,
            "next" => self.handle(consumer.next().await?),
            "try_next" => self.handle(consumer.try_next()?),
            "records" => self.handle(consumer.records().try_next().await?),
            "next_event" => {
                if let Some(ConsumerEvent::Record(record)) = consumer.next_event().await? {
                    self.handle(Some(record));
                }
            }
            "next_batch" => {
                for record in consumer.next_batch().await?.unwrap() {
                    self.handle(Some(record?));
                }
            }
            "handle_concurrently" => {
                let handler = async |record: Record| -> Outcome {
                    tokio::task::yield_now().await;
                    if record.offset == self.end() - 2 {
                        return Err("the handler fails".into());
                    }
                    self.handle(Some(record));
                    Ok(())
                };
                consumer.handle_concurrently(2, handler).await?;
            }
            other => panic!("the model does not know {other}"),
        }
        Ok(())
    }

    /// Reverses the intended effect of a call that has succeeded.
    async fn undo(&self, consumer: &mut Consumer, call: &str) {
        let position = Start::Offset(self.first_unhandled());
        match method(call) {
            "assign" | "assign_many" | "assign_until" | "unassign" => {
                _ = consumer.assign("t", 0, position).await.unwrap()
            }
            "seek" | "seek_to_committed" => _ = consumer.seek("t", 0, position).await.unwrap(),
            "pause" => consumer.resume("t", 0).await.unwrap(),
            _ => {}
        }
    }

    /// Interrupts a call after it has waited `waits` times, and checks the consumer. Returns whether the call got that far.
    async fn check(&self, consumer: &mut Consumer, case: (&str, i64, Interruption, usize)) -> bool {
        let (call, taken, interruption, waits) = case;
        let case = format!("{case:?}");
        let begin = self.end();
        for _ in 0..2 {
            self.cluster.append("t", 0, &batch(&["a", "b", "c", "d"], Codec::None));
        }
        self.read_until(consumer, begin + taken, &case).await;

        let mut polls = 0;
        let outcome = {
            let mut future = pin!(self.call(consumer, call));
            let interrupted = poll_fn(|cx| {
                polls += 1;
                if polls > waits {
                    match interruption {
                        Interruption::Cancel => return Poll::Ready(Err("cancelled".into())),
                        Interruption::Fail => self.cluster.lock().access.denying = Some(0),
                    }
                }
                future.as_mut().poll(cx)
            });
            soon(&case, interrupted).await
        };
        self.cluster.lock().access.denying = None;
        if outcome.is_ok() {
            self.undo(consumer, call).await;
        }

        self.check_commit(consumer, &case).await;
        self.read_until(consumer, self.end(), &case).await;
        polls > waits
    }

    async fn check_commit(&self, consumer: &Consumer, case: &str) {
        if self.is_member {
            consumer.commit().await.unwrap();
            let committed = self.cluster.lock().groups[GROUP].offsets[&("t".to_owned(), 0)];
            assert!(committed <= self.first_unhandled(), "{case}: offset {committed} is committed");
        }
    }
}

fn method(call: &str) -> &str {
    call.split(' ').next().unwrap()
}

async fn interrupt_every_call(is_member: bool) {
    let cluster = Cluster::start(1).await;
    cluster.topic("t", 1);
    cluster.append("t", 0, &batch(&["first"], Codec::None));
    let client = cluster.client().await;
    let mut consumer =
        if is_member { join(&client, quiet()).await } else { client.consumer().build().await.unwrap() };
    if !is_member {
        consumer.assign("t", 0, Start::Start).await.unwrap();
    }
    let model = Model { cluster, is_member, handled: RefCell::default() };
    model.read_until(&mut consumer, 1, "the first record").await;

    for call in CALLS {
        // The call is made while records are on their way, and in the middle of a batch.
        for taken in [0, 2] {
            for interruption in [Interruption::Cancel, Interruption::Fail] {
                let mut waits = 0;
                while model.check(&mut consumer, (call, taken, interruption, waits)).await {
                    waits += 1;
                }
            }
        }
    }
}

#[tokio::test]
async fn an_interrupted_call_of_a_member_skips_and_commits_no_record() {
    interrupt_every_call(true).await;
}

#[tokio::test]
async fn an_interrupted_call_without_a_group_skips_no_record() {
    interrupt_every_call(false).await;
}

#[test]
fn the_model_calls_every_method_that_changes_the_consumer() {
    let sources = [
        include_str!("../../src/consumer.rs"),
        include_str!("../../src/consumer/concurrent.rs"),
        include_str!("../../src/consumer/grouped.rs"),
        include_str!("../../src/transaction/stable_offsets.rs"),
    ];
    let text = sources.concat().replace("pub async fn ", "pub fn ");
    let mut methods = BTreeSet::new();
    for function in text.split("pub fn ").skip(1) {
        let (name, parameters) = function.split_once('(').unwrap();
        if parameters.trim_start().starts_with("&mut self") {
            methods.insert(name.split('<').next().unwrap());
        }
    }
    assert_eq!(methods, CALLS.map(method).into());
}

#[tokio::test]
async fn a_pause_does_not_mark_the_rest_of_a_batch_as_taken() {
    let (cluster, client) = cluster(1).await;
    let mut consumer = join(&client, quiet()).await;
    let mut batch = soon("a batch", consumer.next_batch()).await.unwrap().unwrap();
    assert_eq!(batch.next().unwrap().unwrap().offset, 0);

    consumer.pause("t", 0).await.unwrap();
    consumer.commit().await.unwrap();
    assert_eq!(cluster.lock().groups[GROUP].offsets[&("t".to_owned(), 0)], 1);
}

#[tokio::test]
async fn a_cancelled_close_of_a_producer_keeps_the_failure_for_the_next_call() {
    let (cluster, client) = cluster(1).await;
    cluster.faults([Fault::Refuse(refusal(Reason::NotAllowed, false))]);
    let producer = client.producer().build().await.unwrap();
    let delivery = producer.send(NewRecord::to("t").value("v")).await.unwrap();
    soon("the failure", delivery).await.unwrap_err();

    let first_poll = poll_fn(|cx| Poll::Ready(pin!(producer.close()).poll(cx))).await;
    assert!(first_poll.is_pending());
    assert_eq!(soon("closing", producer.close()).await.unwrap_err().kind(), ErrorKind::Denied);
}

#[tokio::test]
async fn a_stream_takes_no_record_that_would_be_committed_automatically() {
    let cluster = Cluster::start(1).await;
    cluster.topic("t", 1);
    cluster.append("t", 0, &batch(&["a", "b", "c"], Codec::None));
    let client = cluster.client().await;

    let mut consumer = join(&client, GroupConfig::new(GROUP)).await;
    let taken: Vec<_> = soon("the end of the stream", consumer.records().take(2).collect()).await;
    assert!(matches!(&taken[..], [Err(error)] if error.kind() == ErrorKind::Invalid), "{taken:?}");
    consumer.close().await.unwrap();

    // Without automatic commits, the application says when its records are finished.
    let mut consumer = join(&client, GroupConfig::new(GROUP).auto_commit(None)).await;
    let offsets: Vec<_> =
        soon("records", consumer.records().take(2).map(|it| it.unwrap().offset).collect()).await;
    assert_eq!(offsets, [0, 1]);
    consumer.close().await.unwrap();

    let mut consumer = join(&client, GroupConfig::new(GROUP)).await;
    assert_eq!(next(&mut consumer).await.1, 0, "nothing was committed");
}
