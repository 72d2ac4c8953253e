//! Transactions through gRPC, the SDK and the command line.

mod commands;
mod grpc;
mod processor;
mod producer;
mod recovery;

use std::time::Duration;

use caudal_client::{Client, Isolation, NewRecord, Start, TransactionalProducer};
use caudal_harness::broker_bin::caudal;
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::wait::{PATIENCE, done};

/// Brokers with the topics `in` and `out`, of two partitions each.
struct Setup {
    cluster: Cluster,
    client: Client,
    _directory: tempfile::TempDir,
}

impl Setup {
    async fn start(brokers: usize) -> Setup {
        let directory = tempfile::tempdir().unwrap();
        let cluster = Cluster::start(directory.path(), brokers).unwrap();
        let client = Client::builder(&cluster.addresses()).request_timeout(PATIENCE).connect().await.unwrap();
        let setup = Setup { cluster, client, _directory: directory };
        for topic in ["in", "out"] {
            setup.command(&["topic", "create", topic, "-p", "2"]);
        }
        setup
    }

    /// The output of a command that must succeed.
    fn command(&self, arguments: &[&str]) -> String {
        let arguments = [arguments, &["--timeout", "100s"]].concat();
        let output = caudal(&self.cluster.addresses(), &arguments, b"").unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// A producer whose transactions do not time out during a test.
    async fn producer(&self, id: &str) -> TransactionalProducer {
        let builder = self.client.transactional_producer(id);
        builder.transaction_timeout(Duration::from_secs(3600)).build().await.unwrap()
    }

    /// Waits until every transaction is complete in all its partitions.
    async fn completed(&self) {
        eventually("transactions to complete", async || {
            let list = self.client.admin().list_transactions(true).await.unwrap();
            list.errors.is_empty() && list.transactions.is_empty()
        })
        .await;
    }

    /// The values in a partition of `out`, up to its present end.
    async fn values(&self, partition: i32, isolation: Isolation) -> Vec<String> {
        let ends = self.client.admin().list_end_offsets("out", &[partition], isolation).await.unwrap();
        let end = ends.into_iter().next().unwrap().1.unwrap().offset.unwrap();
        let mut consumer = self.client.consumer().isolation(isolation).build().await.unwrap();
        consumer.assign_until("out", partition, Start::Start, end).await.unwrap();
        let mut values = Vec::new();
        while let Some(record) = done("a record", consumer.next()).await.unwrap() {
            values.push(String::from_utf8(record.value.unwrap().to_vec()).unwrap());
        }
        values
    }
}

/// Begins a transaction, and writes the value to both partitions of `out`.
async fn write(producer: &mut TransactionalProducer, value: &str) {
    producer.begin().unwrap();
    for partition in [0, 1] {
        producer.send(NewRecord::to("out").partition(partition).value(value)).await.unwrap();
    }
    producer.flush().await.unwrap();
}

async fn eventually(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    done(what, async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
}
