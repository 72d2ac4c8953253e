//! Tests of the appender, against a shard that the test plays.

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_runtime::mail::handle::{Handle, ShardCall};
use caudal_broker_runtime::net::tls::Mode;
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_proto::batch::{Builder, Codec};

use tokio::sync::mpsc;

use super::*;
use crate::access::Security;
use crate::limits::STREAMED_BYTES_MAX;
use crate::shards::Shards;

fn broker() -> (RequestContext, PartitionHandle, mpsc::Receiver<ShardCall>) {
    let (inbox, calls) = mpsc::channel(2 * PRODUCE_IN_FLIGHT_MAX);
    let context = crate::server::detached().unwrap();
    let context = context.with_parts(|parts| parts.shards = Shards::new(Handle::new(vec![inbox])));
    let id = PartitionId { topic: TopicId(uuid::Uuid::from_u128(7)), partition: 0 };
    let view = PartitionView::new(id, "orders".into(), Arc::default(), Arc::default(), (context.shard, 1));
    (context, PartitionHandle(Arc::new(view)), calls)
}

fn batch(value_bytes: usize) -> Bytes {
    let mut builder = Builder::new();
    builder.push(1, None, Some(&vec![0; value_bytes]), std::iter::empty()).unwrap();
    builder.finish(Codec::None, None).unwrap()
}

fn reject(call: ShardCall, refusal: Refusal) {
    let ShardCall::Batches(batches, to) = call else { panic!("{call:?}") };
    let _ = to.push(Outcome { number: batches[0].number, result: Err(refusal) });
}

#[tokio::test]
async fn outcomes_in_any_order_reach_their_own_batches() {
    let (context, partition, mut calls) = broker();
    let mut appender = Appender::new(&context);
    for key in ["first", "second"] {
        appender.submit(&context, key, &partition, batch(1), Acks::All).await.unwrap();
    }
    let (first, second) = (calls.try_recv().unwrap(), calls.try_recv().unwrap());
    reject(second, Refusal::TimedOut);
    let appended = appender.next(&context).await;
    assert_eq!((appended.key, appended.outcome), ("second", Err(Refusal::TimedOut)));

    // The third batch takes the number of the second, while the first is still in flight.
    appender.submit(&context, "third", &partition, batch(1), Acks::All).await.unwrap();
    reject(calls.try_recv().unwrap(), Refusal::CutOff);
    reject(first, Refusal::ShuttingDown);
    let rest: Vec<_> =
        std::iter::from_fn(|| appender.try_next(&context)).map(|done| (done.key, done.outcome)).collect();
    assert_eq!(rest, [("third", Err(Refusal::CutOff)), ("first", Err(Refusal::ShuttingDown))]);
    assert_eq!(appender.in_flight(), 0);
}

#[tokio::test]
async fn a_connection_waits_where_all_producers_have_sent_much_ahead() {
    let (context, partition, _calls) = broker();
    let mut others = SentAhead::new(Arc::clone(&context.slots));
    others.add(STREAMED_BYTES_MAX);
    let mut appender = Appender::new(&context);
    assert!(appender.has_room(), "it has sent nothing");
    for _ in 0..STREAMED_BYTES_MAX / 2 / 1_000_000 {
        appender.submit(&context, (), &partition, batch(1_000_000), Acks::All).await.unwrap();
    }
    assert!(!appender.has_room());
    drop(others);
    assert!(appender.has_room());
}

#[tokio::test]
async fn no_more_batches_are_accepted_than_outcomes_have_room() {
    let (context, partition, _calls) = broker();
    let (mut appender, batch) = (Appender::new(&context), batch(1));
    for _ in 0..PRODUCE_IN_FLIGHT_MAX {
        appender.submit(&context, (), &partition, batch.clone(), Acks::All).await.unwrap();
    }
    let excess = appender.submit(&context, (), &partition, batch, Acks::All).await;
    assert!(matches!(excess, Err(Refusal::Throttled { .. })), "{excess:?}");
}

#[tokio::test]
async fn a_listener_that_checks_nothing_cannot_write_for_a_stranger() {
    let (context, partition, mut calls) = broker();
    let security =
        Security::new(Mode::Required, &context.about, Arc::clone(&context.views), context.clock, None, 1);
    let context = context.with_parts(|parts| parts.security = Arc::new(security));
    let streamed = Appender::new(&context).submit(&context, (), &partition, batch(1), Acks::All).await;
    assert!(matches!(streamed, Err(Refusal::Access(_))), "{streamed:?}");
    let single = context.append([Ok((partition, batch(1)))].into_iter(), Acks::All, None).await.unwrap();
    assert!(matches!(single[..], [Err(Refusal::Access(_))]), "{single:?}");
    assert!(calls.try_recv().is_err(), "nothing has reached the shard");
}

#[tokio::test]
async fn added_batches_travel_in_one_message_and_all_fail_if_the_shard_has_stopped() {
    let (context, partition, mut calls) = broker();
    let mut appender = Appender::new(&context);
    for keys in [0..3, 3..5] {
        for key in keys {
            let (batch, first_sequence) = (batch(key), FirstSequence::Zero);
            let append =
                Append { partition: &partition, batch, acks: Acks::All, first_sequence, transaction: None };
            appender.add(&context, key, append).await.unwrap();
        }
        appender.flush(&context).await;
        calls.close();
    }
    let Ok(ShardCall::Batches(batches, _)) = calls.try_recv() else { panic!("no message") };
    assert!(batches.iter().map(|it| &it.batch.bytes).eq(&[0, 1, 2].map(batch)));
    let failed: Vec<_> =
        std::iter::from_fn(|| appender.try_next(&context)).map(|done| (done.key, done.outcome)).collect();
    assert_eq!(failed, [3, 4].map(|key| (key, Err(Refusal::ShuttingDown))));
}
