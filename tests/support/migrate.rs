//! The source and the target of `caudal migrate`, and the queries that compare them.

use std::time::Duration;

use caudal_client::{NewRecord, TransactionalProducer};
use caudal_harness::port::Port;
use caudal_harness::{Broker, Fixture, Output, Process, wait};
use serde_json::Value;

use crate::outcome::Outcome;
use crate::sdk;

/// A secured source with the user `migration`, and the flags that name it.
pub fn secured_source() -> (Broker, String) {
    let listener = ["kafka.listen=127.0.0.1:0", "kafka.sasl_plaintext=127.0.0.1:0"];
    let source = Fixture::new().secured().settings(&listener).broker();
    source.input("a-test-password").ok("user create migration --password-stdin");
    let properties = source.path("client.properties");
    let login = "sasl.mechanism=SCRAM-SHA-512\nsasl.username=migration\nsasl.password=a-test-password\n";
    std::fs::write(&properties, format!("security.protocol=SASL_PLAINTEXT\n{login}")).unwrap();
    let from = format!("--from {} --source-config {}", source.ready("kafka").unwrap(), properties.display());
    (source, from)
}

/// A source and a target.
pub struct Sites {
    pub source: Broker,
    pub target: Broker,
    /// The source's Kafka port, which stays the same after a restart.
    pub kafka: Port,
}

impl Sites {
    pub fn start() -> Sites {
        Sites::with_source(Fixture::new())
    }

    pub fn with_source(source: Fixture) -> Sites {
        let kafka = Port::reserve().unwrap();
        let source = source.setting(format!("kafka.listen={}", kafka.address())).broker();
        Sites { source, target: Fixture::new().broker(), kafka }
    }

    /// Runs `caudal migrate ARGUMENTS --from SOURCE`.
    pub fn migrate(&self, arguments: &str) -> Output {
        self.spawn(arguments).finish()
    }

    /// Runs a cutover of a source whose clients have stopped.
    pub fn finish(&self, arguments: &str) -> Output {
        self.migrate(&format!("finish --quiet-period 0s {arguments}"))
    }

    /// Starts `caudal migrate ARGUMENTS --from SOURCE` in the background.
    pub fn spawn(&self, arguments: &str) -> Process {
        self.target.spawn(format!("migrate {arguments} --from {}", self.kafka.address()))
    }

    /// A producer on the source whose transactions do not time out during a test.
    pub async fn producer(&self, id: &str) -> TransactionalProducer {
        sdk::connect(&self.source)
            .await
            .transactional_producer(id)
            .transaction_timeout(Duration::from_secs(3600))
            .build()
            .await
            .unwrap()
    }

    #[track_caller]
    pub fn assert_same(&self, topic: &str) {
        assert_eq!(records(&self.target, topic), records(&self.source, topic));
        assert_eq!(bounds(&self.target, topic), bounds(&self.source, topic));
    }

    #[track_caller]
    pub fn wait_until_same(&self, topic: &str) {
        wait::until("the copy has caught up", || {
            wait::equal(bounds(&self.target, topic), bounds(&self.source, topic))
        });
        self.assert_same(topic);
    }
}

/// The progress of a `caudal migrate` that runs in the background.
pub trait Progress {
    /// Standard output, then standard error.
    fn output(&self) -> String;

    #[track_caller]
    fn wait_for(&self, text: &str) -> String {
        wait::until("the migration prints a text", || wait::contains(self.output(), text))
    }

    fn metrics(&self) -> String {
        let output = self.wait_for("/metrics");
        let (address, _) = output.split_once("http://").unwrap().1.split_once('/').unwrap();
        crate::http::get(address, "/metrics").1
    }

    #[track_caller]
    fn wait_for_metric(&self, sample: &str) {
        let line = format!("\ncaudal_migrate_{sample}\n");
        wait::until("the migration exports a sample", || wait::contains(self.metrics(), &line));
    }
}

impl Progress for Process {
    fn output(&self) -> String {
        self.stdout() + &self.stderr()
    }
}

/// Writes one record for each word, which is `KEY=VALUE`. An empty value is a tombstone.
#[track_caller]
pub fn write(broker: &Broker, topic: &str, partition: i32, words: &str) {
    let lines: String = words.split(' ').map(|word| format!("{word}\n")).collect();
    broker.input(&lines).ok(format!(r"produce {topic} -p {partition} -f %k=%v\n --tombstone"));
}

/// Begins a transaction with one record in partition 0.
pub async fn begin(producer: &mut TransactionalProducer, topic: &str, value: &str) {
    producer.begin().unwrap();
    producer.send(NewRecord::to(topic).partition(0).key("t").value(value)).await.unwrap();
    producer.flush().await.unwrap();
}

/// The committed records of all partitions, with everything that a migration preserves.
pub fn records(broker: &Broker, topic: &str) -> Vec<Value> {
    let lines = broker.ok(format!("consume {topic} -e -f json"));
    let mut records: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    records.sort_by_key(|record| (record["partition"].as_i64(), record["offset"].as_i64()));
    records
}

/// `OFFSET:VALUE` of the committed records in a topic of one partition.
pub fn values(broker: &Broker, topic: &str) -> String {
    broker.ok(format!(r"consume {topic} -e -f %o:%v\n")).trim().replace('\n', " ")
}

fn describe(broker: &Broker, topic: &str) -> Value {
    broker.run(format!("topic describe {topic} --json")).json_or_null()["topics"][0].clone()
}

/// The log start and the high watermark of each partition; empty if the topic does not exist.
pub fn bounds(broker: &Broker, topic: &str) -> Vec<(i64, i64)> {
    let partitions = describe(broker, topic)["partitions"].as_array().cloned().unwrap_or_default();
    let number = |value: &Value| value.as_i64().unwrap_or(-1);
    partitions.iter().map(|it| (number(&it["log_start"]), number(&it["high_watermark"]))).collect()
}

pub fn setting(broker: &Broker, topic: &str, key: &str) -> Option<String> {
    let configs = describe(broker, topic)["configs"].as_array()?.clone();
    Some(configs.iter().find(|entry| entry["key"] == key)?["value"].as_str()?.to_owned())
}

pub fn is_importing(broker: &Broker, topic: &str) -> bool {
    setting(broker, topic, "import.source").is_some_and(|source| !source.is_empty())
}

/// A group's committed offset in its first partition.
pub fn committed(broker: &Broker, group: &str) -> Option<i64> {
    broker.run(format!("group describe {group} --json")).json_or_null()["groups"][0]["partitions"][0]["committed"].as_i64()
}

#[track_caller]
pub fn wait_until_committed(broker: &Broker, group: &str, offset: i64) {
    wait::until("the group has its offset", || wait::equal(committed(broker, group), Some(offset)));
}
