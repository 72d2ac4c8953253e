//! The workload of compaction: writers with keys, and cleaners that work in short steps.

use std::sync::Arc;

use caudal_broker::ids::PartitionId;
use caudal_broker::log::{Fs, OpenMode, Pace, ReadError};
use caudal_broker::node::{Acks, Batch, Call, Input};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::Catalog;
use caudal_harness::history::RecordId;
use caudal_proto::batch::{self, Builder, Codec};

use super::cluster::{Cluster, EAGER, home, partitions};
use super::model::read;
use crate::agreement::catalog;
use crate::broker::SHARDS;
use crate::faults::Fault;
use crate::replies::Waiting;
use crate::rng::Rng;
use crate::rot::AtOnce;
use crate::runner::Workload;
use crate::runner::healing::Healing;
use crate::runner::scenario::Scenario;
use crate::world::{PARTITIONS, World, partition_id};

/// Long enough for several cleanings, and short enough to pass several times in a run.
const ID_WINDOW_MS: i64 = 8000;

/// Few keys are frequent, many are rare, and some records have none.
fn with_keys(records: &[RecordId], timestamp: i64, padding: usize) -> (Builder, Codec) {
    let (mut builder, mut rng) = (Builder::new(), Rng::new(records[0], "keys"));
    for record in records {
        let keys = if rng.once_in(2) { 4 } else { 100 };
        let key = Some(format!("key-{}", rng.below(keys))).filter(|_| !rng.once_in(50));
        let value = Some(vec![*record as u8 | 1; 8 + padding]).filter(|_| !rng.once_in(4));
        // The last byte of a batch must not be a zero, which a lost sector would imitate.
        let id = record.to_le_bytes();
        let headers = [("id", Some(&id[..])), ("end", Some(&b"!"[..]))];
        let timestamp = timestamp - rng.below(3000) as i64;
        builder
            .push(timestamp, key.as_deref().map(str::as_bytes), value.as_deref(), headers)
            .expect("a record");
    }
    let codecs = [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
    (builder, codecs.get(rng.below(12) as usize).copied().unwrap_or_default())
}

pub(crate) struct Chaos {
    cluster: Cluster,
    rng: Rng,
    /// Whether the policy may contain `delete`. Otherwise the log start must stay, although the retention is short.
    deletes: bool,
    damages_files: bool,
    has_ids: bool,
    /// Otherwise ids expire by a time that the checks do not know.
    has_true_clocks: bool,
}

impl Chaos {
    pub(crate) fn new(mut world: World, scenario: &Scenario) -> Chaos {
        let seed = world.seed;
        let mut rng = Rng::new(seed, "compaction");
        world.writers.iter_mut().for_each(|writer| writer.build = with_keys);
        let deletes = rng.once_in(3);
        world.allows_trims = deletes;
        let retention = ("retention.ms", if deletes { "16000" } else { "1000" });
        let has_ids = Rng::new(seed, "compaction with ids").once_in(2);
        let window = ID_WINDOW_MS.to_string();
        let mut settings = [&EAGER[..], &[retention]].concat();
        settings.extend(has_ids.then_some(("dedup.window.ms", window.as_str())));
        let mut cluster = Cluster::new(world, &settings);
        let is_compacted =
            |catalog: Arc<Catalog>| catalog.topic("t").is_some_and(|topic| topic.config.compacts);
        assert!(catalog(&cluster.world.hosts).is_some_and(is_compacted), "seed {seed}");
        cluster.key_map.bytes = 16 * [4, 8, 16, 4096][rng.below(4) as usize];
        let damages_files = scenario.has(Fault::BadCleanFile);
        let has_true_clocks = !scenario.has(Fault::WrongClock);
        Chaos { cluster, rng, deletes, damages_files, has_ids, has_true_clocks }
    }
}

impl Workload for Chaos {
    fn cluster(&mut self) -> &mut dyn Healing {
        &mut self.cluster
    }

    fn step(&mut self, at: usize) {
        let world = &mut self.cluster.world;
        let runs = !world.hosts[at].paused;
        match self.rng.below(200) {
            0..50 => world.produce(),
            50..60 => world.repeat(),
            60..70 if runs => world.pass(at, self.rng.below(u64::from(SHARDS)) as usize),
            70..76 if runs => world.sync(at),
            76..106 if runs => self.clean(at),
            106..120 => self.read(),
            120 => self.alter(),
            121 if self.deletes => world.trim(),
            122..128 if self.damages_files => self.damage(at),
            128..140 if self.has_ids => self.produce_with_ids(),
            _ => self.pulse(),
        }
    }

    fn observe(&mut self) {
        self.cluster.observe();
        self.check_trust();
    }
}

impl Chaos {
    /// A replica treats its clean files as damaged if they differ from the majority's. Without damage they never may.
    fn check_trust(&mut self) {
        let world = &mut self.cluster.world;
        for id in partitions().filter(|id| !world.rotten.contains_key(id)) {
            for at in 0..world.hosts.len() {
                let (damaged, lost) =
                    world.reader_at(at, id).map(|it| it.damaged_and_lost()).unwrap_or_default();
                if damaged.iter().any(|range| !lost.contains(range)) {
                    world.wrong.push(format!("broker {at} distrusts intact records of {id}: {damaged:?}"));
                }
            }
        }
    }

    /// A tenth of a second for the brokers that are not paused, with one step of each cleaner.
    fn pulse(&mut self) {
        let world = &mut self.cluster.world;
        world.pulse_unpaused(3);
        world.deliver();
        for at in world.unpaused() {
            self.cluster.clean(at);
        }
    }

    /// Some steps of a cleaner. Sometimes the broker crashes after them, or the power fails at one of the next calls.
    fn clean(&mut self, at: usize) {
        if !(0..=self.rng.below(6)).all(|_| self.cluster.clean(at)) || !self.rng.once_in(6) {
            return;
        }
        let world = &mut self.cluster.world;
        if self.rng.once_in(2) || !world.power_cuts {
            return world.crash(at);
        }
        world.hosts[at].fs.cut_after(self.rng.below(8));
        world.hosts[at].planned = true;
    }

    /// Sends a batch with ids to a leader. The model learns from the log whether it was written.
    fn produce_with_ids(&mut self) {
        let partition = self.some_partition();
        let world = &mut self.cluster.world;
        let leads = |at: &usize| world.probe(*at, partition).is_some_and(|probe| probe.ready);
        let Some(leader) = world.unpaused().into_iter().find(leads) else { return };

        // These numbers are above those of the writers' records.
        let first = (1 + self.rng.below(1 << 30)) << 32;
        let records: Vec<RecordId> = (first..=first + self.rng.below(3)).collect();
        let (builder, codec) = with_keys(&records, world.now.wall_ms, self.rng.below(200) as usize);
        let bytes = batch::mark_ids(builder.finish(codec, None).expect("a small batch"));
        let batch = Batch::new(batch::check(&bytes).expect("a batch"), bytes);

        let ticket = world.ticket(leader, Waiting::Other);
        let call = Call::Produce { partition, batch, acks: Acks::All };
        world.input(leader, partition, ShardInput::Machine(Input::Call(ticket, call)));
    }

    fn some_partition(&mut self) -> PartitionId {
        partition_id(if self.cluster.world.heavy { 0 } else { self.rng.below(PARTITIONS as u64) as u32 })
    }

    /// Reads to the end on every broker that considers itself the leader, mostly from the start.
    fn read(&mut self) {
        let id = self.some_partition();
        let (cluster, rng) = (&mut self.cluster, &mut self.rng);
        cluster.observe();
        let expired_ms =
            if self.has_true_clocks { cluster.world.now.wall_ms - ID_WINDOW_MS } else { i64::MAX };
        let replicas = cluster.replicas(id);
        let term =
            replicas.iter().filter_map(|at| cluster.world.probe(*at, id)).map(|probe| probe.term).max();
        for at in replicas {
            let view = cluster.published(at, id).filter(|view| view.ready);
            let (Some(view), Some(reader)) = (view, cluster.world.reader_at(at, id)) else { continue };
            let model = &cluster.models[&id];
            let end = view.committed.0.min(model.end);
            let skipped = if rng.once_in(3) { rng.below(model.records.len() as u64 + 1) as i64 } else { 0 };
            let from = view.log_start.0 + skipped;
            let checked = match read(&reader, from, end, 1 << rng.below(18)) {
                Ok(records) => (model.check(&records, (from, end), Some(view.epoch) < term)).and_then(|()| {
                    model.check_ids(&records, (from, reader.superseded_to().0.min(end)), expired_ms)
                }),
                // The records are being fetched; after healing all must be there.
                Err(ReadError::Damaged { .. }) if cluster.world.founders > 1 => continue,
                Err(_) if cluster.world.hosts[at].planned => continue,
                Err(error) => Err(error.to_string()),
            };
            cluster.world.coverage.counts.add("complete reads", 1);
            cluster.world.coverage.counts.add("reads of held records", checked.clone().unwrap_or(0));
            let failure = checked.err().map(|why| format!("broker {at}, {id}, read of {from}..{end}: {why}"));
            cluster.world.wrong.extend(failure);
        }
    }

    fn alter(&mut self) {
        let policies: &[&str] =
            if self.deletes { &["compact", "compact,delete", "delete"] } else { &["compact"] };
        let (key, values): (&str, &[&str]) = match self.rng.below(6) {
            0 => ("min.cleanable.dirty.ratio", &["0", "0.3", "0.9"]),
            1 => ("segment.ms", &["300", "1000", "4000"]),
            2 => ("delete.retention.ms", &["0", "1000", "5000"]),
            _ => ("cleanup.policy", policies),
        };
        let value = values[self.rng.below(values.len() as u64) as usize];
        self.cluster.alter(&[(key, value)]);
    }

    /// A clean file changes or vanishes. Only one replica of a partition ever suffers damage.
    fn damage(&mut self, at: usize) {
        let id = self.some_partition();
        let files = self.cluster.clean_files(at, id);
        let world = &mut self.cluster.world;
        if files.is_empty() || world.hosts[at].planned || !world.damage.expend(id, at) {
            return;
        }
        let (fs, path) =
            (Arc::clone(&world.hosts[at].fs), &files[self.rng.below(files.len() as u64) as usize]);
        let damaged = match self.rng.below(4) {
            0 => fs.remove_file(path).and_then(|()| fs.sync_dir(&home(id))),
            _ => (fs.open(path, OpenMode::Read).and_then(|file| file.len()))
                .and_then(|length| fs.flip(path, self.rng.below(length), 1 << self.rng.below(8))),
        };
        damaged.expect("a file that can be damaged");
        tracing::info!("damage: {} on host {at}", path.display());
        world.note_damage(at, &[id]);
        world.coverage.counts.add("damaged clean files", 1);
        if self.rng.once_in(2) {
            self.cluster.scrub(at, id);
        }
    }
}

impl Cluster {
    /// Verifies the clean files of a replica, as its scrub does from time to time.
    pub(super) fn scrub(&self, at: usize, partition: PartitionId) {
        let Some(reader) = self.world.reader_at(at, partition) else { return };
        let (pace, mut after) = (Arc::new(AtOnce) as Arc<dyn Pace>, Default::default());
        while let Some((next, _)) = reader.scrub_clean(after, &pace).expect("a disk that works") {
            after = next;
        }
    }
}
