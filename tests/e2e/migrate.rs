//! `caudal migrate`, with another Caudal as the source. `.ci/long` has the same against Apache Kafka.

mod bad_input;
mod cutover;
mod following;
mod incomplete;
mod positions;
mod queues;
mod schemas;
mod users;

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use caudal_client::{Client, NewRecord, TransactionalProducer};
use caudal_harness::broker_bin::{Broker, binary, caudal};
use caudal_harness::port::Port;
use caudal_harness::wait::{PATIENCE, polls};
use serde_json::Value;
use tempfile::TempDir;

/// A source and a target.
struct Sites {
    source: Broker,
    target: Broker,
    /// The source's Kafka port, which stays the same after a restart.
    kafka: Port,
    directory: TempDir,
}

impl Sites {
    fn start() -> Sites {
        Sites::start_with(&[])
    }

    fn start_with(source_settings: &[&str]) -> Sites {
        let (directory, kafka) = (tempfile::tempdir().unwrap(), Port::reserve().unwrap());
        let listen = format!("kafka.listen={}", kafka.address());
        let source =
            Broker::start(&directory.path().join("source"), &[source_settings, &[listen.as_str()]].concat())
                .unwrap();
        let target = Broker::start(&directory.path().join("target"), &[]).unwrap();
        Sites { source, target, kafka, directory }
    }

    /// Runs `caudal migrate ARGUMENTS --from SOURCE`.
    fn migrate(&self, arguments: &str) -> Outcome {
        attempt(&self.target, &format!("migrate {arguments} --from {}", self.kafka.address()), "")
    }

    /// Runs a cutover of a source whose clients have stopped.
    fn finish(&self, arguments: &str) -> Outcome {
        self.migrate(&format!("finish --quiet-period 0s {arguments}"))
    }

    /// Starts `caudal migrate ARGUMENTS --from SOURCE` in the background.
    fn spawn(&self, arguments: &str) -> Process {
        let (log, path) = tempfile::NamedTempFile::new_in(&self.directory).unwrap().keep().unwrap();
        let mut command = Command::new(binary());
        command.arg("migrate").args(arguments.split_whitespace()).args(["--from", &self.kafka.address()]);
        command.args(["-b", self.target.address(), "--timeout", "100s"]).stdin(Stdio::null());
        Process {
            child: command.stdout(File::try_clone(&log).unwrap()).stderr(log).spawn().unwrap(),
            log: path,
        }
    }

    /// A producer on the source whose transactions do not time out during a test.
    async fn producer(&self, id: &str) -> TransactionalProducer {
        connect(&self.source)
            .await
            .transactional_producer(id)
            .transaction_timeout(Duration::from_secs(3600))
            .build()
            .await
            .unwrap()
    }

    #[track_caller]
    fn assert_same(&self, topic: &str) {
        assert_eq!(records(&self.target, topic), records(&self.source, topic));
        assert_eq!(bounds(&self.target, topic), bounds(&self.source, topic));
    }

    #[track_caller]
    fn wait_until_same(&self, topic: &str) {
        wait_until("the copy has caught up", || bounds(&self.target, topic) == bounds(&self.source, topic));
        self.assert_same(topic);
    }
}

async fn connect(broker: &Broker) -> Client {
    Client::builder(broker.address()).request_timeout(PATIENCE).connect().await.unwrap()
}

/// A background command. Dropping it sends SIGKILL.
struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    fn output(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    #[track_caller]
    fn wait_for(&self, text: &str) {
        assert!(polls().any(|()| self.output().contains(text)), "no {text:?} in: {}", self.output());
    }

    fn metrics(&self) -> String {
        self.wait_for("/metrics");
        let output = self.output();
        let (address, _) = output.split_once("http://").unwrap().1.split_once('/').unwrap();
        caudal_tests::http::get(address, "/metrics").1
    }

    #[track_caller]
    fn wait_for_metric(&self, sample: &str) {
        let line = format!("\ncaudal_migrate_{sample}\n");
        assert!(polls().any(|()| self.metrics().contains(&line)), "no {sample} in: {}", self.metrics());
    }

    #[track_caller]
    fn assert_exits_with(&mut self, code: i32) {
        let status = polls().find_map(|()| self.child.try_wait().unwrap());
        assert_eq!(status.and_then(|status| status.code()), Some(code), "{}", self.output());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        drop((self.child.kill(), self.child.wait()));
    }
}

#[derive(Debug)]
pub(crate) struct Outcome {
    code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl From<Output> for Outcome {
    fn from(output: Output) -> Outcome {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Outcome { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
    }
}

impl Outcome {
    #[track_caller]
    pub(crate) fn success(self) -> String {
        assert_eq!(self.code, Some(0), "{self:?}");
        self.stdout
    }

    #[track_caller]
    pub(crate) fn assert_fails(&self, code: i32, text: &str) {
        assert!(
            self.code == Some(code) && self.stderr.contains(text),
            "expected {code} and {text:?}: {self:?}"
        );
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_default()
    }
}

pub(crate) fn attempt(broker: &Broker, line: &str, input: &str) -> Outcome {
    let words: Vec<_> = line.split_whitespace().chain(["--timeout", "100s"]).collect();
    caudal(broker.address(), &words, input.as_bytes()).unwrap().into()
}

#[track_caller]
pub(crate) fn run(broker: &Broker, line: &str) -> String {
    attempt(broker, line, "").success()
}

/// Writes one record for each word, which is `KEY=VALUE`. An empty value is a tombstone.
#[track_caller]
fn write(broker: &Broker, topic: &str, partition: i32, words: &str) {
    let lines: String = words.split(' ').map(|word| format!("{word}\n")).collect();
    attempt(broker, &format!(r"produce {topic} -p {partition} -f %k=%v\n --tombstone"), &lines).success();
}

/// Begins a transaction with one record in partition 0.
async fn begin(producer: &mut TransactionalProducer, topic: &str, value: &str) {
    producer.begin().unwrap();
    producer.send(NewRecord::to(topic).partition(0).key("t").value(value)).await.unwrap();
    producer.flush().await.unwrap();
}

/// The committed records of all partitions, with everything that a migration preserves.
fn records(broker: &Broker, topic: &str) -> Vec<Value> {
    let lines = run(broker, &format!("consume {topic} -e -f json"));
    let mut records: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    records.sort_by_key(|record| (record["partition"].as_i64(), record["offset"].as_i64()));
    records
}

/// `OFFSET:VALUE` of the committed records in a topic of one partition.
fn values(broker: &Broker, topic: &str) -> String {
    run(broker, &format!(r"consume {topic} -e -f %o:%v\n")).trim().replace('\n', " ")
}

fn describe(broker: &Broker, topic: &str) -> Value {
    attempt(broker, &format!("topic describe {topic} --json"), "").json()["topics"][0].clone()
}

/// The log start and the high watermark of each partition; empty if the topic does not exist.
fn bounds(broker: &Broker, topic: &str) -> Vec<(i64, i64)> {
    let partitions = describe(broker, topic)["partitions"].as_array().cloned().unwrap_or_default();
    let number = |value: &Value| value.as_i64().unwrap_or(-1);
    partitions.iter().map(|it| (number(&it["log_start"]), number(&it["high_watermark"]))).collect()
}

fn setting(broker: &Broker, topic: &str, key: &str) -> Option<String> {
    let configs = describe(broker, topic)["configs"].as_array()?.clone();
    Some(configs.iter().find(|entry| entry["key"] == key)?["value"].as_str()?.to_owned())
}

fn is_importing(broker: &Broker, topic: &str) -> bool {
    setting(broker, topic, "import.source").is_some_and(|source| !source.is_empty())
}

/// A group's committed offset in its first partition.
fn committed(broker: &Broker, group: &str) -> Option<i64> {
    attempt(broker, &format!("group describe {group} --json"), "").json()["groups"][0]["partitions"][0]["committed"].as_i64()
}

#[track_caller]
fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    assert!(polls().any(|()| condition()), "timed out waiting until {what}");
}
