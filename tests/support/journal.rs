//! The journal of a running broker, and crashes while it has records.

use std::fs;
use std::ops::Deref;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use caudal_broker::log::{DiskFs, SegmentHeader, SegmentWrite, journal, paths};
use caudal_client::{NewRecord, TransactionalProducer};
use caudal_harness::{Broker, Cluster, Fixture, Output, wait};
use tokio::task::JoinSet;

use crate::api::Api;
use crate::http::scrape;
use crate::sdk;

pub fn wait_until_enabled(broker: &Broker) {
    wait::until("the journal is enabled", || {
        wait::that(scrape(broker)["caudal_journal_enabled"], |it| *it > 0.0)
    });
}

pub const PARTITIONS: usize = 8;

/// Brokers with the topic `t`. Faults happen to the first one.
pub struct Setup {
    pub cluster: Cluster,
    /// Each round writes its value to every partition.
    pub rounds: usize,
}

impl Deref for Setup {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

pub fn value(round: usize) -> String {
    format!("value-{round:04}")
}

/// The sorted values of this many rounds.
pub fn values(rounds: usize) -> Vec<String> {
    (1..=rounds).flat_map(|round| vec![value(round); PARTITIONS]).collect()
}

pub fn position(bytes: &[u8], text: &str) -> Option<usize> {
    bytes.windows(text.len()).position(|window| window == text.as_bytes())
}

impl Setup {
    pub fn start(brokers: usize) -> Setup {
        let mut setup = Setup { cluster: Fixture::new().cluster(brokers), rounds: 0 };
        setup.create_topic();
        setup
    }

    pub fn create_topic(&mut self) {
        self.cluster.create_topic(&format!("t -p {PARTITIONS} -r {}", self.cluster.brokers.len()));
        self.rounds = 0;
        self.write_until_journaled();
    }

    pub fn broker(&self) -> &Broker {
        &self.cluster.brokers[0]
    }

    /// Runs a command with the data directory as its last argument. Returns its exit code and all its output.
    pub fn offline(&self, words: &[&str]) -> (i32, String) {
        let Output { code, stdout, stderr, .. } = self.run((words, [self.broker().data()]));
        (code, stdout + &stderr)
    }

    pub fn consume(&self, arguments: &str) -> Vec<String> {
        let mut lines: Vec<_> = self.ok(format!("consume {arguments}")).lines().map(String::from).collect();
        lines.sort();
        lines
    }

    pub fn write(&mut self) {
        self.rounds += 1;
        let lines: String = (0..PARTITIONS).map(|at| format!("{at} {}\n", value(self.rounds))).collect();
        self.input(&lines).ok(["produce", "t", "-f", r"%p %v\n"]);
    }

    pub fn journaled(&self) -> Vec<SegmentWrite> {
        journal::peek(&DiskFs, self.broker().data()).unwrap().writes.into_values().flatten().collect()
    }

    pub fn journaled_in_last_round(&self) -> Vec<SegmentWrite> {
        self.journaled().into_iter().filter(|it| position(&it.bytes, &value(self.rounds)).is_some()).collect()
    }

    /// Timing decides which writes share a sync.
    fn write_until_journaled(&mut self) {
        wait::until("a write is journaled", || {
            self.write();
            wait::that(self.journaled_in_last_round(), |writes| !writes.is_empty())?;
            wait::that(scrape(self.broker())["caudal_journal_bytes"], |bytes| *bytes > 0.0)
        });
    }

    /// Kills the broker while its journal has records of the last round. On a busy machine, a checkpoint may come first.
    pub fn crash(&mut self) {
        wait::until("the broker is killed with a live journal", || {
            self.write_until_journaled();
            self.cluster.brokers[0].kill().unwrap();
            if self.journaled_in_last_round().is_empty() {
                self.restart();
                return Err("a checkpoint came first".into());
            }
            Ok(())
        });
    }

    pub fn restart(&mut self) {
        self.cluster.brokers[0].restart().unwrap();
    }

    pub fn segment(&self, write: &SegmentWrite) -> PathBuf {
        let SegmentHeader { partition, generation, sequence } = write.segment;
        paths::segment_path(&paths::partition_dir(self.broker().data(), partition, generation), sequence)
    }

    pub fn zero(&self, writes: &[SegmentWrite]) {
        for write in writes {
            let file = fs::File::options().write(true).open(self.segment(write)).unwrap();
            file.write_all_at(&vec![0; write.bytes.len()], write.position).unwrap();
        }
    }

    pub fn cut_power(&mut self) {
        self.crash();
        self.zero(&self.journaled());
    }

    pub fn journal_files(&self) -> [PathBuf; 2] {
        paths::journal_paths(self.broker().data())
    }

    pub fn is_journal_empty(&self) -> bool {
        self.journal_files().iter().all(|file| file.metadata().unwrap().len() == 0)
    }

    /// Writes the value to every partition in a transaction, and leaves that open.
    pub async fn begin_transaction(&self, value: &str) -> TransactionalProducer {
        let client = sdk::connect(self).await;
        let builder = client.transactional_producer("billing").transaction_timeout(Duration::from_secs(3600));
        let mut producer = builder.build().await.unwrap();
        producer.begin().unwrap();
        for partition in (0..).take(PARTITIONS) {
            producer.send(NewRecord::to("t").partition(partition).value(value)).await.unwrap();
        }
        producer.flush().await.unwrap();
        producer
    }

    /// Writes to another topic until the result is dropped, so that single writes also share their syncs.
    pub async fn background_load(&self) -> JoinSet<()> {
        let (api, mut tasks) = (Api::connect(self.broker()).await, JoinSet::new());
        api.create("other", 4, &[]).await;
        for partition in 0..4 {
            let api = api.clone();
            tasks.spawn(async move {
                loop {
                    api.send_values("other", partition, &["load"]).await;
                }
            });
        }
        tasks
    }
}
