//! What a reader of committed records gets of the transactions around an accepted loss.

use std::fs::File;
use std::os::unix::fs::FileExt;

use caudal_harness::{Cluster, Fixture, wait};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::fetch;
use caudal_proto::batch::{self, Header};
use caudal_tests::disk::{frames, holding, wait_until_stored};
use caudal_tests::kafka::client::{Client, fetch_request};
use caudal_tests::kafka::transactions::producer::{Producer, Protocol};
use caudal_tests::kafka::transactions::{COMMITTED, values};
use caudal_tests::outcome::Outcome;
use caudal_tests::tiered::until_cold;
use serde_json::{Value, json};

const COMPACTED: &str = "-c cleanup.policy=compact -c min.cleanable.dirty.ratio=0";

/// One partition's log, and the expected result of the loss of the entry that has a `!`.
#[derive(Clone, Copy)]
struct Row {
    /// Each word has one offset. `other` is a plain record, and the other words belong to one transactional producer.
    log: &'static str,
    received: &'static str,
    /// The offsets of the transaction that the command lists.
    hidden: Option<(i64, i64)>,
}

const ROWS: [Row; 9] = [
    Row { log: "debit fee !other credit commit", received: "debit fee credit", hidden: None },
    Row { log: "debit fee credit !other commit", received: "debit fee credit", hidden: None },
    Row { log: "debit !fee credit commit", received: "", hidden: Some((0, 3)) },
    Row { log: "!debit fee credit commit", received: "", hidden: Some((1, 3)) },
    Row { log: "debit fee !credit commit", received: "", hidden: Some((0, 3)) },
    Row { log: "debit fee credit !commit", received: "", hidden: Some((0, 3)) },
    Row { log: "!undone abort debit credit commit", received: "debit credit", hidden: None },
    Row { log: "undone !abort debit credit commit", received: "debit credit", hidden: Some((0, 1)) },
    Row { log: "undone !other abort debit credit commit", received: "debit credit", hidden: None },
];

/// A cluster whose topic `t` has one row in each partition, followed by the plain record `end`.
struct Ledger {
    cluster: Cluster,
    rows: Vec<Row>,
    producers: Vec<Producer>,
    _store: tempfile::TempDir,
}

impl Row {
    fn lost_offset(&self) -> i64 {
        self.log.split(' ').position(|word| word.starts_with('!')).unwrap() as i64
    }
}

impl Ledger {
    async fn write(brokers: usize, protocol: Protocol, settings: &str, rows: &[Row]) -> Ledger {
        let store = tempfile::tempdir().unwrap();
        let cluster = Fixture::new()
            .listener("kafka")
            .settings(&[&format!("remote.url={}", store.path().display()), "remote.upload_interval=100ms"])
            .topic(format!("t -p {} -r {brokers} {settings}", rows.len() + 1))
            .cluster(brokers);
        let mut ledger = Ledger { cluster, rows: rows.to_vec(), producers: Vec::new(), _store: store };
        for partition in 0..rows.len() {
            let producer = ledger.write_row(partition, protocol).await;
            ledger.producers.push(producer);
        }
        ledger
    }

    async fn write_row(&self, partition: usize, protocol: Protocol) -> Producer {
        let addresses = self.cluster.brokers.iter().map(|it| it.ready("kafka").unwrap().to_owned()).collect();
        let mut producer = Producer::connect_to(addresses, protocol, &format!("ledger-{partition}")).await;
        producer.has_keys = true;
        assert_eq!(producer.init(3_600_000).await, ErrorCode::NONE);

        // A transaction in another partition takes a number, so that the next marker's number proves nothing.
        producer.write(self.rows.len() as i32, "elsewhere").await;
        producer.commit().await;

        for (offset, word) in (0..).zip(self.rows[partition].log.split(' ').chain(["end"])) {
            let word = word.trim_start_matches('!');
            let value = format!("{word}-{partition}");
            match word {
                "commit" => producer.commit().await,
                "abort" => producer.abort().await,
                "other" | "end" => {
                    wait::until("the previous entry is committed", || {
                        wait::equal(self.describe(partition)["high_watermark"].as_i64(), Some(offset))
                    });
                    self.cluster
                        .input(format!("{value}\n"))
                        .ok(format!("produce t -p {partition} -k {value}"));
                }
                _ => producer.write(partition as i32, &value).await,
            }
        }
        producer
    }

    fn describe(&self, partition: usize) -> Value {
        self.cluster.json("topic describe t")["topics"][0]["partitions"][partition].take()
    }

    /// Flips one bit of each row's entry on every broker, and lets the scrub find them.
    fn damage(&self) {
        for (partition, row) in self.rows.iter().enumerate() {
            let last = format!("end-{partition}");
            wait_until_stored(&self.cluster.brokers, None, &last);
            for broker in &self.cluster.brokers {
                let (segment, _) = holding(broker.data(), &last).remove(0);
                let mut all = frames(&segment).into_iter();
                let (position, frame) =
                    all.find(|(_, it)| it.count > 0 && it.base_offset.0 == row.lost_offset()).unwrap();
                let position = position + frame.frame_bytes() - 2;
                let file = File::options().read(true).write(true).open(segment).unwrap();
                let mut byte = [0];
                file.read_exact_at(&mut byte, position).unwrap();
                file.write_all_at(&[byte[0] ^ 1], position).unwrap();
            }
        }
        self.cluster.run("cluster scrub");
    }

    /// Accepts a partition's loss with one command, after a consumer has met it. Returns the transactions in the preview.
    async fn accept(&self, partition: usize) -> Value {
        let command = format!("cluster accept-loss t:{partition}");
        let offset = self.rows[partition].lost_offset();
        let lost = json!([{"first_offset": offset, "last_offset": offset}]);
        let mut preview = wait::until_async("the preview has the loss", async || {
            self.consume(partition).await;
            let preview = self.cluster.run((command.as_str(), "--dry-run --json")).json_or_null();
            wait::that(preview, |preview| preview["lost"] == lost && preview["repairing"] == json!([]))
        })
        .await;

        let hidden = preview["hidden_transactions"].take();
        let shown = self.cluster.ok((command.as_str(), "--yes"));
        let producer = format!("transaction of producer {}", self.producers[partition].id);
        assert_eq!(shown.contains(&producer), hidden.get(0).is_some(), "{shown}");
        hidden
    }

    /// Accepts all losses, and compares the previews and what consumers get with the rows.
    async fn accept_all(&self) {
        let mut previews = Vec::new();
        for partition in 0..self.rows.len() {
            previews.push(self.accept(partition).await);
        }
        self.check_consumers().await;
        for ((row, producer), preview) in self.rows.iter().zip(&self.producers).zip(previews) {
            let listed = row.hidden.map(|(first, last)| {
                json!({"producer_id": producer.id, "first_offset": first, "last_offset": last, "open": false})
            });
            assert_eq!(preview, json!(Vec::from_iter(listed)), "{}", row.log);
        }
        self.cluster.wait_until_healthy();
    }

    /// The words that a Kafka consumer of committed records gets from the leader.
    async fn consume(&self, partition: usize) -> String {
        let mut client = Client::connect(&self.cluster.brokers[self.cluster.leader("t", partition)]).await;
        let mut received = Vec::new();
        let mut offset = 0;
        loop {
            let request = fetch_request("t", partition as i32, offset, 0);
            let request = fetch::Request { isolation_level: COMMITTED, ..request };
            let result = client.ask(12, &request).await.responses.remove(0).partitions.remove(0);
            let Some(last) = batch::batches(&result.records.0.concat().into()).last() else {
                return words(&received.join("\n"));
            };
            offset = Header::parse(&last.unwrap()).unwrap().last_offset() + 1;
            received.extend(values(&result).into_iter().filter(|value| value.contains('-')));
        }
    }

    /// A consumer may have to wait, but must not get to the end with anything else.
    async fn check_consumers(&self) {
        for (partition, row) in self.rows.iter().enumerate() {
            let expected = format!("{} end", row.received).trim().to_owned();
            let received = wait::until_async("a Kafka consumer reaches the end", async || {
                wait::contains(self.consume(partition).await, "end")
            })
            .await;
            assert_eq!(received, expected, "{}", row.log);
            let printed = self.cluster.run(format!("consume t -p {partition} -e")).stdout;
            assert_eq!(words(&printed), expected, "{}", row.log);
        }
    }

    async fn check_every_replica(&self) {
        for (at, broker) in self.cluster.brokers.iter().enumerate() {
            for partition in 0..self.rows.len() {
                wait::until("the replica leads", || {
                    self.cluster.run(format!("cluster transfer-leader t:{partition} --to {}", broker.node()));
                    wait::equal(self.cluster.leader("t", partition), at)
                });
            }
            self.check_consumers().await;
        }
    }

    async fn check_after_restart(&mut self) {
        for broker in &mut self.cluster.brokers {
            assert!(broker.stop().unwrap().success());
        }
        self.cluster.restart(&Vec::from_iter(0..self.cluster.brokers.len()));
        self.cluster.wait_until_healthy();
        self.check_consumers().await;
    }

    async fn check_after_upload(&self) {
        self.cluster.ok("topic alter t --set remote.storage.enable=true --set local.retention.ms=1 --yes");
        for partition in 0..self.rows.len() {
            let leader = &self.cluster.brokers[self.cluster.leader("t", partition)];
            until_cold(leader, "t", partition as i32).await;
        }
        self.check_consumers().await;
    }

    async fn check_after_cleaning(&self) {
        // A recovery leaves no damaged segment, so nothing else makes a cleaning due.
        self.cluster.ok("topic alter t --set segment.ms=100 --yes");

        for partition in 0..self.rows.len() {
            wait::until("the partition is cleaned", || {
                wait::that(self.describe(partition), |it| {
                    it["compaction"]["clean_end"] == it["high_watermark"]
                })
            });
        }
        self.check_consumers().await;
    }
}

/// The values on these lines, without the numbers of their partitions.
fn words(lines: &str) -> String {
    Vec::from_iter(lines.lines().map(|line| line.split('-').next().unwrap())).join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn every_replica_serves_a_transaction_in_full_or_hides_it_also_after_a_restart_and_an_upload() {
    let mut ledger = Ledger::write(3, Protocol::Old, "", &ROWS).await;
    ledger.damage();
    ledger.accept_all().await;
    ledger.check_after_restart().await;
    ledger.check_every_replica().await;
    ledger.check_after_upload().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_broker_serves_a_transaction_in_full_or_hides_it() {
    let mut ledger = Ledger::write(1, Protocol::Kip890, "", &ROWS).await;
    ledger.damage();
    ledger.accept_all().await;
    ledger.check_after_restart().await;
    ledger.check_after_upload().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_command_is_enough_in_a_compacted_partition() {
    let mut ledger = Ledger::write(3, Protocol::Kip890, COMPACTED, &ROWS).await;
    ledger.damage();
    ledger.accept_all().await;
    ledger.check_after_restart().await;
    ledger.check_after_cleaning().await;
    ledger.check_after_restart().await;
    ledger.check_every_replica().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_command_is_enough_in_a_compacted_partition_of_a_single_broker() {
    let mut ledger = Ledger::write(1, Protocol::Old, COMPACTED, &ROWS).await;
    ledger.damage();
    ledger.accept_all().await;
    ledger.check_after_cleaning().await;
    ledger.check_after_restart().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acceptance_hides_no_transaction_that_was_not_confirmed() {
    let ledger = Ledger::write(1, Protocol::Kip890, "", &ROWS[2..3]).await;
    ledger.damage();
    let admin = caudal_tests::sdk::connect(&ledger.cluster).await.admin();
    let mut losses = wait::until_async("the loss is listed", async || {
        wait::that(admin.partition_losses("t", 0).await?, |losses| !losses.lost.is_empty())
    })
    .await;

    losses.hidden_transactions.clear();
    let error = admin.accept_loss(&losses).await.unwrap_err();
    assert!(error.message().contains("would be hidden too"), "{error}");
    assert_eq!(admin.partition_losses("t", 0).await.unwrap().accepted, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_transaction_continues_if_it_is_intact_and_is_aborted_otherwise() {
    let rows = [
        Row { log: "debit !other", received: "debit end credit", hidden: None },
        Row { log: "debit !fee credit", received: "end", hidden: Some((0, 3)) },
    ];
    let mut ledger = Ledger::write(3, Protocol::Kip890, "", &rows).await;
    ledger.damage();
    assert_eq!(ledger.accept(0).await.get(0), None);
    assert_eq!(ledger.accept(1).await[0]["open"], true);

    // The abort releases the records after the transaction's first one.
    wait::until_async("the damaged transaction is aborted", async || {
        wait::equal(ledger.consume(1).await, "end".to_owned())
    })
    .await;
    assert_ne!(ledger.producers[1].produce(1, "more-1").await, ErrorCode::NONE);

    ledger.producers[0].write(0, "credit-0").await;
    ledger.producers[0].commit().await;
    wait::until_async("the intact transaction is served", async || {
        wait::equal(ledger.consume(0).await, rows[0].received.to_owned())
    })
    .await;
}
