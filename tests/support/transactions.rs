//! Brokers with an input and an output topic, and the SDK's transactional producers and processors for them.

use std::ops::Deref;
use std::time::Duration;

use caudal_client::{
    Client, Isolation, NewRecord, OutputRecord, Processor, Record, Start, TransactionalProducer,
};
use caudal_harness::{Cluster, Fixture, wait};

use crate::sdk;

/// Brokers with the topics `in` and `out`, of two partitions each.
pub struct Setup {
    pub cluster: Cluster,
    pub client: Client,
}

impl Deref for Setup {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Setup {
    pub async fn start(brokers: usize) -> Setup {
        let cluster = Fixture::new().topic("in -p 2").topic("out -p 2").cluster(brokers);
        Setup { client: sdk::connect(&cluster).await, cluster }
    }

    /// A producer whose transactions do not time out during a test.
    pub async fn producer(&self, id: &str) -> TransactionalProducer {
        let builder = self.client.transactional_producer(id);
        builder.transaction_timeout(Duration::from_secs(3600)).build().await.unwrap()
    }

    /// Waits until every transaction is complete in all its partitions.
    pub async fn completed(&self) {
        wait::until_async("the transactions are complete", async || {
            let list = self.client.admin().list_transactions(true).await?;
            wait::that(list, |list| list.errors.is_empty() && list.transactions.is_empty())
        })
        .await;
    }

    /// The values in a partition of `out`, up to its present end.
    pub async fn values(&self, partition: i32, isolation: Isolation) -> Vec<String> {
        let ends = self.client.admin().list_end_offsets("out", &[partition], isolation).await.unwrap();
        let end = ends.into_iter().next().unwrap().1.unwrap().offset.unwrap();
        let mut consumer = self.client.consumer().isolation(isolation).build().await.unwrap();
        consumer.assign_until("out", partition, Start::Start, end).await.unwrap();
        let mut values = Vec::new();
        while let Some(record) = wait::done("a record", consumer.next()).await.unwrap() {
            values.push(String::from_utf8(record.value.unwrap().to_vec()).unwrap());
        }
        values
    }
}

/// Begins a transaction, and writes the value to both partitions of `out`.
pub async fn write(producer: &mut TransactionalProducer, value: &str) {
    producer.begin().unwrap();
    for partition in [0, 1] {
        producer.send(NewRecord::to("out").partition(partition).value(value)).await.unwrap();
    }
    producer.flush().await.unwrap();
}

pub async fn processor(client: &Client, id: &str) -> Processor {
    client.processor(id).group("g").subscribe(["in"]).build().await.unwrap()
}

/// Copies a record to both partitions of `out`.
pub fn copy(input: &Record) -> [OutputRecord; 2] {
    [0, 1].map(|partition| OutputRecord::to("out").partition(partition).value(input.value.clone().unwrap()))
}

/// Writes numbers to `in`; even ones go to partition 0.
pub async fn feed(client: &Client, numbers: std::ops::Range<i32>) {
    let producer = client.producer().build().await.unwrap();
    let mut deliveries = Vec::new();
    for number in numbers {
        let value = number.to_string();
        deliveries
            .push(producer.send(NewRecord::to("in").partition(number % 2).value(&value)).await.unwrap());
    }
    for delivery in deliveries {
        delivery.await.unwrap();
    }
}

/// Waits until the group has committed all of `in`, and returns the sorted numbers in each partition of `out`.
pub async fn outputs(setup: &Setup, inputs: i64) -> [Vec<i32>; 2] {
    wait::until_async("the input is processed", async || {
        let group = setup.client.admin().describe_group("g").await?;
        wait::equal(group.partitions.iter().filter_map(|one| one.committed).sum::<i64>(), inputs)
    })
    .await;
    setup.completed().await;
    let mut all = [Vec::new(), Vec::new()];
    for (partition, numbers) in (0..).zip(&mut all) {
        numbers.extend(
            setup
                .values(partition, Isolation::Committed)
                .await
                .iter()
                .map(|value| value.parse::<i32>().unwrap()),
        );
        numbers.sort_unstable();
    }
    all
}
