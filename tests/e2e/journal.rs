//! Crashes while the journal has records. Zeroing their bytes in the segments stands in for a power failure.

mod damage;

use std::fs;
use std::ops::Deref;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use caudal_broker::ids::TopicId;
use caudal_broker::log::{DiskFs, SegmentHeader, SegmentWrite, journal, paths};
use caudal_client::{NewRecord, TransactionalProducer};
use caudal_harness::{Broker, Cluster, Fixture, Output, wait};
use caudal_tests::api::Api;
use caudal_tests::http::scrape;
use caudal_tests::sdk;
use tokio::task::JoinSet;

const PARTITIONS: usize = 8;

/// Brokers with the topic `t`. Faults happen to the first one.
struct Setup {
    cluster: Cluster,
    /// Each round writes its value to every partition.
    rounds: usize,
}

impl Deref for Setup {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

fn value(round: usize) -> String {
    format!("value-{round:04}")
}

/// The sorted values of this many rounds.
fn values(rounds: usize) -> Vec<String> {
    (1..=rounds).flat_map(|round| vec![value(round); PARTITIONS]).collect()
}

fn position(bytes: &[u8], text: &str) -> Option<usize> {
    bytes.windows(text.len()).position(|window| window == text.as_bytes())
}

impl Setup {
    fn start(brokers: usize) -> Setup {
        let mut setup = Setup { cluster: Fixture::new().cluster(brokers), rounds: 0 };
        setup.create_topic();
        setup
    }

    fn create_topic(&mut self) {
        self.cluster.create_topic(&format!("t -p {PARTITIONS} -r {}", self.cluster.brokers.len()));
        self.rounds = 0;
        self.write_until_journaled();
    }

    fn broker(&self) -> &Broker {
        &self.cluster.brokers[0]
    }

    /// Runs a command with the data directory as its last argument. Returns its exit code and all its output.
    fn offline(&self, words: &[&str]) -> (i32, String) {
        let Output { code, stdout, stderr, .. } = self.run((words, [self.broker().data()]));
        (code, stdout + &stderr)
    }

    fn consume(&self, arguments: &str) -> Vec<String> {
        let mut lines: Vec<_> = self.ok(format!("consume {arguments}")).lines().map(String::from).collect();
        lines.sort();
        lines
    }

    fn write(&mut self) {
        self.rounds += 1;
        let lines: String = (0..PARTITIONS).map(|at| format!("{at} {}\n", value(self.rounds))).collect();
        self.input(&lines).ok(["produce", "t", "-f", r"%p %v\n"]);
    }

    fn journaled(&self) -> Vec<SegmentWrite> {
        journal::peek(&DiskFs, self.broker().data()).unwrap().writes.into_values().flatten().collect()
    }

    fn journaled_in_last_round(&self) -> Vec<SegmentWrite> {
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
    fn crash(&mut self) {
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

    fn restart(&mut self) {
        self.cluster.brokers[0].restart().unwrap();
    }

    fn segment(&self, write: &SegmentWrite) -> PathBuf {
        let SegmentHeader { partition, generation, sequence } = write.segment;
        paths::segment_path(&paths::partition_dir(self.broker().data(), partition, generation), sequence)
    }

    fn zero(&self, writes: &[SegmentWrite]) {
        for write in writes {
            let file = fs::File::options().write(true).open(self.segment(write)).unwrap();
            file.write_all_at(&vec![0; write.bytes.len()], write.position).unwrap();
        }
    }

    fn cut_power(&mut self) {
        self.crash();
        self.zero(&self.journaled());
    }

    fn journal_files(&self) -> [PathBuf; 2] {
        paths::journal_paths(self.broker().data())
    }

    fn is_journal_empty(&self) -> bool {
        self.journal_files().iter().all(|file| file.metadata().unwrap().len() == 0)
    }

    /// Writes the value to every partition in a transaction, and leaves that open.
    async fn begin_transaction(&self, value: &str) -> TransactionalProducer {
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
    async fn background_load(&self) -> JoinSet<()> {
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

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_topic_a_queue_and_an_open_transaction_are_replayed() {
    let mut setup = Setup::start(1);
    setup.ok("topic delete t --yes");
    setup.create_topic();
    setup.ok("queue create jobs --topic t");
    let (mut load, mut accepted) = (setup.background_load().await, Vec::new());
    wait::until("an acknowledgement is journaled", || {
        setup.write();
        accepted.extend(setup.consume("--queue jobs -n 3"));
        let topics = Vec::from_iter(setup.journaled().iter().map(|write| write.segment.partition.topic));
        wait::that(topics, |topics| topics.contains(&TopicId::GROUPS))
    });
    let stable = values(setup.rounds);
    setup.rounds += 1;
    let mut producer = setup.begin_transaction(&value(setup.rounds)).await;
    load.shutdown().await;

    setup.cut_power();
    setup.restart();
    setup.wait_until_healthy();
    assert_eq!(setup.consume("t -e"), stable);
    producer.commit().await.unwrap();
    let all = values(setup.rounds);
    assert_eq!(setup.consume(&format!("t -o start -n {}", all.len())), all);
    accepted.extend(setup.consume(&format!("--queue jobs -n {}", all.len() - accepted.len())));
    accepted.sort();
    assert_eq!(accepted, all);
}

#[test]
fn offline_commands_see_the_records_that_only_the_journal_has() {
    let mut setup = Setup::start(1);
    setup.crash();
    let inspect = || [setup.offline(&["log", "dump", "--records"]), setup.offline(&["log", "verify"])];
    let before = inspect();
    assert_eq!((before[0].0, before[1].0), (0, 0), "{before:?}");
    setup.zero(&setup.journaled());
    assert_eq!(inspect(), before);

    let last = setup.journaled_in_last_round().remove(0);
    let segment = setup.segment(&last);
    let bytes = fs::read(&segment).unwrap();
    assert_eq!(position(&bytes, &value(setup.rounds)), None, "the commands are read-only");
    fs::remove_file(&segment).unwrap();
    let (code, report) = setup.offline(&["log", "verify"]);
    assert!(code == 1 && report.contains("0000000001.log, which is missing"), "{report}");
    fs::write(&segment, &bytes[..last.position as usize]).unwrap();
    assert_eq!(inspect(), before, "a replay extends the file");

    let report = setup.broker().data().with_extension("report");
    let (code, output) = setup.offline(&["cluster", "rebuild", "inspect", "--out", report.to_str().unwrap()]);
    assert!(code == 0 && setup.is_journal_empty(), "{output}");
    assert_eq!(inspect(), before);
    setup.restart();
    assert_eq!(setup.consume("t -e"), values(setup.rounds));
}

#[test]
fn a_journal_that_is_deleted_under_a_running_broker_is_restored() {
    let mut setup = Setup::start(1);
    for file in setup.journal_files().into_iter().chain([paths::journal_mark_path(setup.broker().data())]) {
        fs::remove_file(file).unwrap();
    }
    setup.cut_power();
    setup.restart();
    setup.wait_until_healthy();
    assert_eq!(setup.consume("t -e"), values(setup.rounds));
}

#[test]
fn after_a_graceful_shutdown_the_journal_is_empty_and_not_needed() {
    let mut setup = Setup::start(1);
    setup.cluster.stop();
    assert!(setup.is_journal_empty());
    setup.journal_files().iter().for_each(|file| fs::remove_file(file).unwrap());
    setup.restart();
    setup.wait_until_healthy();
    assert_eq!(setup.consume("t -e"), values(setup.rounds));
}
