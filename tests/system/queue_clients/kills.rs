//! Workers on three brokers that are killed in turn: a confirmed acknowledgement is final, and no message is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use caudal_client::{ErrorKind, NewRecord, QueueReceiver, Record};
use caudal_harness::Fixture;
use caudal_harness::suite::size;
use caudal_harness::wait::done;
use caudal_tests::sdk;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{DEAD_LETTERS, LEASE_MS, create, dead_letters, drained, wait_for};

const KEYS: usize = 500;

fn is_poison(number: usize) -> bool {
    number % 997 == 1
}

fn number(record: &Record) -> usize {
    usize::from_be_bytes(record.value.as_deref().unwrap().try_into().unwrap())
}

/// What the workers have seen of one message.
#[derive(Debug, Clone, Default)]
struct History {
    highest_delivery_count: u32,
    /// For each confirmed accept: its delivery count, and its position among all deliveries.
    confirmed: Vec<(u32, usize)>,
    has_unknown_accept: bool,
}

#[derive(Default)]
struct Ledger {
    messages: Vec<History>,
    deliveries: usize,
    confirmed: usize,
    /// Confirmations that have no result yet.
    pending: usize,
}

async fn work(receiver: Arc<QueueReceiver>, ledger: watch::Sender<Ledger>) {
    loop {
        let message = receiver.next().await.unwrap();
        let (number, count, mut position) = (number(message.record()), message.delivery_count(), 0);
        if number % 7 == 0 {
            // Gives the other handler of this receiver a chance to overtake.
            tokio::task::yield_now().await;
        }
        ledger.send_modify(|ledger| {
            let highest = &mut ledger.messages[number].highest_delivery_count;
            *highest = count.max(*highest);
            ledger.deliveries += 1;
            position = ledger.deliveries;
        });
        if is_poison(number) {
            drop(message.reject());
        } else if number % 499 == 2 && count == 1 {
            drop(message);
        } else {
            ledger.send_modify(|ledger| ledger.pending += 1);
            let (confirmation, ledger) = (message.accept(), ledger.clone());
            tokio::spawn(async move {
                let result = confirmation.await;
                ledger.send_modify(|ledger| {
                    ledger.pending -= 1;
                    ledger.confirmed += usize::from(result.is_ok());
                    let history = &mut ledger.messages[number];
                    match result {
                        Ok(()) => history.confirmed.push((count, position)),
                        Err(error) => history.has_unknown_accept |= error.kind() == ErrorKind::UnknownOutcome,
                    }
                });
            });
        }
    }
}

fn check(messages: &[History], dead: &BTreeSet<usize>, is_ordered: bool) -> Result<(), String> {
    let mut last_of_key = BTreeMap::new();
    for (number, history) in messages.iter().enumerate() {
        let violation = match history.confirmed[..] {
            _ if is_poison(number) != dead.contains(&number) => "wrong dead letter",
            [] if !is_poison(number) && !history.has_unknown_accept => "lost",
            [_, _, ..] => "confirmed twice",
            [(count, _)] if count < history.highest_delivery_count => "redelivered",
            [(_, position)] if is_ordered && last_of_key.insert(number % KEYS, position) > Some(position) => {
                "out of order"
            }
            _ => continue,
        };
        return Err(format!("{violation}: message {number}, {history:?}"));
    }
    Ok(())
}

async fn survive_kills(order: &str) {
    let (confirmations, kills) = size((12_000, 3), (1_000_000, 10));
    // The surplus covers the poison messages.
    let per_kill = confirmations / kills * 101 / 100;
    let mut cluster = Fixture::new().cluster(3);
    let client = sdk::connect(&cluster).await;
    create(
        &client,
        3,
        &[DEAD_LETTERS, ("order", order), (LEASE_MS, "2000"), ("share.delivery.count.limit", "100")],
    )
    .await;
    let (ledger, mut progress) =
        watch::channel(Ledger { messages: vec![History::default(); per_kill * kills], ..Ledger::default() });
    let mut workers = JoinSet::new();
    for _ in 0..3 {
        let receiver = Arc::new(client.queue_receiver("jobs").build().await.unwrap());
        workers.spawn(work(receiver.clone(), ledger.clone()));
        workers.spawn(work(receiver, ledger.clone()));
    }
    let producer = client.producer().linger(Duration::from_millis(20)).build().await.unwrap();
    for round in 0..kills {
        let coordinator = wait_for(&client, |_| true).await.coordinator;
        let index = cluster.brokers.iter().position(|broker| broker.node() == coordinator).unwrap();
        let victim = &mut cluster.brokers[(index + usize::from(round % 3 == 1)) % 3];
        let first = round * per_kill;
        for number in first..first + per_kill {
            let (key, value) = ((number % KEYS).to_string(), number.to_be_bytes());
            drop(producer.send(NewRecord::to("tasks").key(&key).value(&value)).await.unwrap());
        }
        drop(
            done(
                "progress before a kill",
                progress.wait_for(|ledger| ledger.confirmed > first + per_kill / 10),
            )
            .await,
        );
        victim.kill().unwrap();
        drop(
            done(
                "progress on two brokers",
                progress.wait_for(|ledger| ledger.confirmed > first + per_kill / 2),
            )
            .await,
        );
        victim.restart().unwrap();
    }
    producer.close().await.unwrap();
    let totals = drained(&client).await.totals;
    let dead: BTreeSet<_> = dead_letters(&client).await.iter().map(number).collect();
    let ledger =
        done("the last confirmations", progress.wait_for(|ledger| ledger.pending == 0)).await.unwrap();
    eprintln!("order={order}: {} confirmed under {kills} kills; {totals:?}", ledger.confirmed);
    assert!(workers.try_join_next().is_none(), "a worker has failed");
    assert_eq!(check(&ledger.messages, &dead, order == "key"), Ok(()));
    assert!(ledger.confirmed >= confirmations);
    assert_eq!(totals.accepted + totals.dead_lettered, ledger.messages.len() as u64);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confirmed_acknowledgements_survive_kills() {
    survive_kills("none").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confirmed_acknowledgements_and_key_order_survive_kills() {
    survive_kills("key").await;
}

#[test]
fn the_checker_finds_each_violation() {
    let history = |confirmed| History { highest_delivery_count: 2, confirmed, has_unknown_accept: false };
    let mut messages: Vec<_> = (0..=KEYS).map(|number| history(vec![(2, number)])).collect();
    let dead = BTreeSet::from([1]);
    assert_eq!(check(&messages, &dead, true), Ok(()));
    assert!(check(&messages, &BTreeSet::new(), true).unwrap_err().starts_with("wrong dead letter"));
    for (confirmed, violation) in [
        (vec![], "lost"),
        (vec![(2, 0); 2], "confirmed twice"),
        (vec![(1, 0)], "redelivered"),
        (vec![(2, KEYS + 1)], "out of order"),
    ] {
        messages[0] = history(confirmed);
        assert!(check(&messages, &dead, true).unwrap_err().starts_with(violation));
    }
}
