//! The random operations. Each changes the cluster or its backup, and the model.

use caudal_client::administration::topics::OffsetSpec;

use super::expected::{KEYS, Record, Run, State, Topic};
use super::*;

#[derive(Debug, Clone, Copy)]
enum Operation {
    Produce(usize),
    /// Begins one, or ends the open one.
    Transaction,
    Commit,
    Acknowledge,
    Trim,
    Compact,
    Recreate,
    Alter,
    Backup,
    KilledBackup,
    Prune,
    KillBroker,
}

/// How often a round has each operation.
const ROUND: [(Operation, usize); 14] = [
    (Operation::Produce(IN), 5),
    (Operation::Produce(OUT), 3),
    (Operation::Produce(TABLE), 3),
    (Operation::Transaction, 3),
    (Operation::Commit, 3),
    (Operation::Acknowledge, 2),
    (Operation::Trim, 2),
    (Operation::Compact, 1),
    (Operation::Recreate, 1),
    (Operation::Alter, 2),
    (Operation::Backup, 3),
    (Operation::KilledBackup, 1),
    (Operation::Prune, 1),
    (Operation::KillBroker, 1),
];

const DAY_MS: u64 = 86_400_000;

pub(super) struct World {
    pub(super) model: Model,
    pub(super) backup: Directory,
    site: Site,
    state: State,
    transaction: Option<TransactionalProducer>,
    random: Seeded,
}

impl World {
    pub(super) async fn start(seed: u64) -> World {
        let mut world = World {
            model: Model::default(),
            backup: Directory::new(),
            site: Site::start(),
            state: State::default(),
            transaction: None,
            random: Seeded::new(seed),
        };
        [IN, OUT, TABLE].into_iter().for_each(|topic| world.create(topic));
        world.step(Operation::Backup).await;
        world
    }

    /// Applies all operations in a random order.
    pub(super) async fn round(&mut self) {
        let mut left: Vec<_> =
            ROUND.into_iter().flat_map(|(operation, times)| vec![operation; times]).collect();
        while !left.is_empty() {
            let operation = left.swap_remove(self.below(left.len()));
            self.step(operation).await;
        }
    }

    async fn step(&mut self, operation: Operation) {
        let topic = [IN, OUT][self.below(2)];
        println!("{}: {operation:?}, otherwise on {}", self.model.steps.len(), TOPICS[topic]);
        match operation {
            Operation::Produce(topic) => self.produce(topic).await,
            Operation::Transaction if self.transaction.is_none() => self.begin_transaction().await,
            Operation::Transaction => self.end_transaction().await,
            Operation::Commit => {
                let from = self.state.committed.max(self.state.topics[IN].start);
                self.state.committed = (from + 1 + self.below(4) as i64).min(self.end(IN).await);
                self.site.ok(format!("group seek g --topic in --to {} --execute", self.state.committed));
            }
            Operation::Acknowledge => self.acknowledge().await,
            Operation::Trim => self.trim(topic).await,
            Operation::Compact => self.compact(),
            Operation::Recreate => {
                match topic {
                    IN => drop(self.site.ok("queue delete jobs --yes")),
                    _ => self.end_transaction().await,
                }
                self.site.ok(format!("topic delete {} --yes", TOPICS[topic]));
                self.create(topic);
            }
            Operation::Alter => {
                let retention_ms = DAY_MS + self.random.below(DAY_MS);
                self.site
                    .ok(format!("topic alter --yes {} --set retention.ms={retention_ms}", TOPICS[topic]));
                self.state.topics[topic].retention_ms = retention_ms;
            }
            Operation::Backup => self.back_up(false),
            Operation::KilledBackup => self.back_up(true),
            Operation::Prune => {
                let kept = 1 + self.below(6);
                self.site.ok(format!("backup prune {} --keep-runs {kept} --yes", self.backup));
                self.model.runs.drain(..self.model.runs.len().saturating_sub(kept));
            }
            Operation::KillBroker => {
                self.site.brokers[0].kill().unwrap();
                self.site.brokers[0].restart().unwrap();
                self.site.wait_until_usable();
            }
        }
        self.state.time_ms = self.site.now_ms().await;
        self.model.steps.push(self.state.clone());
    }

    fn below(&mut self, end: usize) -> usize {
        self.random.below(end as u64) as usize
    }

    async fn end(&self, topic: usize) -> i64 {
        let listed =
            sdk::connect(&self.site).await.admin().list_offsets(TOPICS[topic], &[0], OffsetSpec::End).await;
        listed.unwrap().remove(0).1.unwrap().offset.unwrap()
    }

    fn create(&mut self, topic: usize) {
        let eager = caudal_tests::compaction::EAGER.map(|(key, value)| format!("-c {key}={value}")).join(" ");
        let settings = if topic == TABLE { &eager } else { "" };
        self.site.ok(format!("topic create {} -c retention.ms={DAY_MS} {settings}", TOPICS[topic]));
        self.state.topics[topic] =
            Topic { id: self.model.steps.len(), retention_ms: DAY_MS, ..Topic::default() };
        if topic == IN {
            self.site.ok("group seek g --topic in --to start --execute");
            self.site.ok("queue create jobs --topic in -c backoff.min.ms=0 -c backoff.max.ms=0");
            (self.state.committed, self.state.acknowledged) = (0, BTreeSet::new());
        }
    }

    async fn produce(&mut self, topic: usize) {
        let producer = sdk::connect(&self.site).await.producer().build().await.unwrap();
        let step = self.model.steps.len();
        for left in (0..=self.below(4)).rev() {
            let key = KEYS[self.below(KEYS.len())].to_owned();
            let value = (topic != TABLE || self.random.chance(2, 3)).then(|| format!("{step}.{left}"));
            let mut record = NewRecord::tombstone(TOPICS[topic], &key);
            if let Some(value) = &value {
                record = record.value(value);
            }
            // Only a record that follows can show when one with a wrong timestamp was written.
            if topic != TABLE && left > 0 && self.random.chance(1, 5) {
                record = record.timestamp_ms(self.state.time_ms + 55 * 60_000);
            }
            let offset = self.end(topic).await;
            producer.send(record).await.unwrap().await.unwrap();
            self.state.topics[topic].records.insert(offset, Record { step, key, value });
        }
    }

    async fn begin_transaction(&mut self) {
        let (mut producer, step) = (self.site.transactional_producer().await, self.model.steps.len());
        let (offset, value) = (self.end(OUT).await, step.to_string());
        write(&mut producer, "out", &value).await;
        self.state.topics[OUT]
            .records
            .insert(offset, Record { step, key: "k".to_owned(), value: Some(value) });
        (self.state.topics[OUT].open, self.transaction) = (Some(offset), Some(producer));
    }

    async fn end_transaction(&mut self) {
        let Some(mut producer) = self.transaction.take() else { return };
        let offset = self.state.topics[OUT].open.take().unwrap();
        if self.random.chance(2, 3) {
            producer.commit().await.unwrap();
        } else {
            producer.abort().await.unwrap();
            self.state.topics[OUT].records.remove(&offset);
        }
        wait::until("the marker is written", || {
            wait::that(self.site.ok("transaction list"), |list| !list.contains("writer"))
        });
    }

    /// Receives all unfinished records, and accepts some.
    async fn acknowledge(&mut self) {
        let receiver = sdk::connect(&self.site).await.queue_receiver("jobs").build().await.unwrap();
        let offsets: BTreeSet<i64> = self.state.topics[IN].records.keys().copied().collect();
        let mut messages = Vec::new();
        for _ in &offsets - &self.state.acknowledged {
            messages.push(wait::done("a record", receiver.next()).await.unwrap());
        }
        messages.sort_by_key(|message| message.record().offset);
        for message in messages {
            if self.random.chance(1, 2) {
                self.state.acknowledged.insert(message.record().offset);
                message.accept().await.unwrap();
            } else {
                message.release().await.unwrap();
            }
        }
        receiver.close().await.unwrap();
    }

    async fn trim(&mut self, topic: usize) {
        let end = self.state.topics[topic].open.unwrap_or(self.end(topic).await);
        let start = self.state.topics[topic].start.max(end - self.below(5) as i64);
        self.site.ok(format!("topic trim {} --before-offset {start} --yes", TOPICS[topic]));
        self.state.topics[topic].start = start;
        self.state.topics[topic].records.retain(|offset, _| *offset >= start);
    }

    /// Waits until the overwritten values and the tombstones are gone. The last record always stays.
    fn compact(&self) {
        self.site.ok("topic alter --yes table --set delete.retention.ms=0");
        let is_clean = |values: &String| {
            !values.trim_end_matches("NULL;").contains("NULL")
                && KEYS.iter().all(|key| values.matches(key).count() <= 1)
        };
        wait::until("the table is compacted", || wait::that(self.site.values("table"), is_clean));
        self.site.ok("topic alter --yes table --set delete.retention.ms=1d");
    }

    fn back_up(&mut self, with_kills: bool) {
        let full = if self.random.chance(1, 8) { " --full" } else { "" };
        let create = format!("backup create {} --wait 0s{full}", self.backup);
        match with_kills {
            true => kill_until_done(&self.site, &create),
            false => println!("{}", self.site.warnings_or_gaps(&create)),
        }
        // A process may be killed after it has completed its run.
        let listed = self.site.json(format!("backup list {}", self.backup));
        for run in &listed["runs"].as_array().unwrap()[self.model.runs.len()..] {
            self.model.runs.push(Run { number: run["run"].as_u64().unwrap(), step: self.model.steps.len() });
        }
    }
}
