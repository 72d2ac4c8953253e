//! One broker: the shards and the disk of production, driven step by step.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;

use caudal_broker::ids::{PartitionId, ShardId};
use caudal_broker::limits::JOURNAL_BLOCK_BYTES_MAX;
use caudal_broker::log::{
    Committed, Disk, Fatal, Fs, Job, Left, Log, LogConfig, MemoryFolder, MetaLog, Reader, RemovalError,
    Removals, Round, WrittenEnds,
};
use caudal_broker::node::{Effect, Identity, Input, Now, Options, Published, ShardMessage, shard_of};
use caudal_broker::shard::{Shard, ShardEffect, ShardInput, ShardOptions};
use caudal_broker::state::{TopicConfig, TopicDefaults};
use caudal_harness::lying_fs::ROOT;

pub(crate) const SHARDS: u32 = 2;

/// Commands between two snapshots: few, so that a script can show one.
const SNAPSHOT_ENTRIES: u64 = 20;

/// Bytes that are taken off a removed file at a time.
const REMOVAL_STEP_BYTES: u64 = 1 << 20;

/// What readers know of a partition.
#[derive(Default)]
pub(crate) struct View {
    pub(crate) reader: Option<Reader>,
    pub(crate) published: Option<Published>,
}

/// A running broker. It ends with the first error of its disk.
pub(crate) struct Broker {
    shards: Vec<Shard>,
    disk: Disk,
    removals: Removals,
    rounds: VecDeque<(usize, Round)>,
    mail: VecDeque<(ShardId, ShardMessage)>,
    pub(crate) views: BTreeMap<PartitionId, View>,
}

impl Broker {
    /// Starts on whatever the disk holds, in the order of the server.
    pub(crate) fn start(fs: &Arc<dyn Fs>, group_partitions: i32) -> Result<Broker, String> {
        let root = Path::new(ROOT);
        let mut meta = MetaLog::open(Arc::clone(fs), root).map_err(|error| error.to_string())?;
        let mut recovered: Vec<BTreeMap<_, _>> = (0..SHARDS).map(|_| BTreeMap::new()).collect();
        let built_in = TopicConfig::default();
        let config = LogConfig { segment_bytes: built_in.segment_bytes, segment_ms: built_in.segment_ms };
        for (id, partition) in meta.partitions().iter().filter(|(_, partition)| !partition.removed) {
            let log = Log::open(Arc::clone(fs), root, *id, partition, config);
            recovered[shard_of(*id, SHARDS).0 as usize].insert(*id, (partition.clone(), log));
        }
        // No script has paced syncs: the simulator's scenes do.
        let memory = MemoryFolder { fs: Arc::clone(fs), path: "/none".into() };
        let ends = WrittenEnds::start(&memory, &mut meta, &mut recovered, || 1)
            .map_err(|error| error.to_string())?;
        let deleted = meta.deleted();
        let first_control = meta.first_control();
        let mut disk = Disk::new(Arc::clone(fs), root.to_owned(), meta);
        disk.sweep().map_err(|error| error.to_string())?;
        let shards = (0..).zip(recovered).zip(ends).map(|((number, recovered), written_ends)| {
            let identity = Identity::alone(uuid::Uuid::from_u128(7), "127.0.0.1:7171".into());
            let defaults = TopicDefaults::default();
            let node = Options {
                shard: ShardId(number),
                shards: SHARDS,
                seed: 1,
                run_id: 1,
                identity,
                defaults,
                budgets: Default::default(),
                snapshot_entries: SNAPSHOT_ENTRIES,
                resting_from: usize::MAX,
                group_partitions,
                replica_limit: Default::default(),
                follower_fetching: false,
                memory: Default::default(),
            };
            Shard::new(ShardOptions {
                node,
                fs: Arc::clone(fs),
                root: root.to_owned(),
                recovered,
                deleted: deleted.clone(),
                first_control,
                written_ends,
            })
        });
        Ok(Broker {
            shards: shards.collect(),
            removals: disk.removals(REMOVAL_STEP_BYTES),
            disk,
            rounds: VecDeque::new(),
            mail: VecDeque::new(),
            views: BTreeMap::new(),
        })
    }

    /// Hands an input to the shard of a partition.
    pub(crate) fn input(&mut self, now: Now, partition: PartitionId, input: ShardInput) {
        self.shards[shard_of(partition, SHARDS).0 as usize].handle(now, input);
    }

    /// Hands an input to every shard.
    pub(crate) fn input_all(&mut self, now: Now, input: impl Fn() -> ShardInput) {
        self.shards.iter_mut().for_each(|shard| shard.handle(now, input()));
    }

    /// The first half of a pass of a shard: its mail, then all it has to say.
    pub(crate) fn flush(&mut self, now: Now, number: usize) -> Result<Vec<ShardEffect>, Fatal> {
        let (own, others) =
            std::mem::take(&mut self.mail).into_iter().partition(|(to, _)| to.0 as usize == number);
        self.mail = others;
        let own: VecDeque<_> = own;
        let shard = &mut self.shards[number];
        for (_, message) in own {
            shard.handle(now, ShardInput::Machine(Input::Shard(message)));
        }
        shard.flush(now, usize::MAX)?;
        Ok(std::iter::from_fn(|| shard.next_effect()).collect())
    }

    /// Does what the shell does with an effect.
    pub(crate) fn carry_out(&mut self, effect: ShardEffect) {
        match effect {
            ShardEffect::Machine(Effect::ToShard { shard, message }) => self.mail.push_back((shard, message)),
            ShardEffect::Opened { partition, reader, .. } => {
                self.views.entry(partition).or_default().reader = Some(reader);
            }
            ShardEffect::Machine(Effect::Publish { partition, view }) => {
                self.views.entry(partition).or_default().published = Some(view);
            }
            ShardEffect::Deleted { partition } => {
                self.views.remove(&partition);
            }
            ShardEffect::Machine(Effect::Reply { .. })
            | ShardEffect::Configured { .. }
            | ShardEffect::Machine(Effect::Catalog(_))
            | ShardEffect::Machine(Effect::Registered(_)) => {}
            ShardEffect::Machine(Effect::Send { .. })
            | ShardEffect::Machine(Effect::Heartbeats { .. })
            | ShardEffect::Machine(Effect::Statuses(_)) => {}
            ShardEffect::Adopt(_)
            | ShardEffect::Clean(_)
            | ShardEffect::Tier(_)
            | ShardEffect::Discarded { .. }
            | ShardEffect::EarlierLoss { .. }
            | ShardEffect::CleanerStuck { .. } => {}
            ShardEffect::Read(_) | ShardEffect::Mended { .. } | ShardEffect::Damage { .. } => {}
        }
    }

    /// The other half of a pass: the round that the shard hands over.
    pub(crate) fn take_round(&mut self, now: Now, number: usize) -> Option<&Round> {
        let round = self.shards[number].take_round(now)?;
        self.rounds.push_back((number, round));
        self.rounds.back().map(|(_, round)| round)
    }

    /// The disk runs all rounds that wait, together.
    pub(crate) fn run_disk(&mut self) -> Result<Vec<(usize, Committed)>, Fatal> {
        let (shards, rounds): (Vec<usize>, Vec<Round>) = self.rounds.drain(..).unzip();
        if rounds.is_empty() {
            return Ok(Vec::new());
        }
        Ok(shards.into_iter().zip(self.disk.commit(rounds, JOURNAL_BLOCK_BYTES_MAX)?).collect())
    }

    /// A shard hears that its round is done.
    pub(crate) fn round_done(&mut self, now: Now, number: usize, done: Committed) -> Result<(), Fatal> {
        self.shards[number].round_done(now, done)
    }

    /// Runs the direct syncs of a shard, and tells it.
    pub(crate) fn run_direct_syncs(&mut self, now: Now, number: usize) -> Result<(), Fatal> {
        for sync in self.shards[number].take_direct_syncs() {
            self.shards[number].direct_sync_done(now, sync.run()?)?;
        }
        Ok(())
    }

    pub(crate) fn take_jobs(&mut self, number: usize) -> Vec<Job> {
        self.shards[number].take_jobs().unwrap_or_default()
    }

    /// Runs these jobs of a shard, and tells it.
    pub(crate) fn run_jobs(&mut self, now: Now, number: usize, jobs: Vec<Job>) -> Result<(), Fatal> {
        let results = self.disk.job_runner().run(jobs)?;
        self.shards[number].jobs_done(now, &results)
    }

    /// The room of everything that was removed goes back.
    pub(crate) fn free(&mut self) -> Result<(), RemovalError> {
        while self.removals.step()? == Left::More {}
        Ok(())
    }

    /// Whether something waits for the disk or for another shard.
    pub(crate) fn is_busy(&self) -> bool {
        !self.rounds.is_empty() || !self.mail.is_empty()
    }

    /// Whether every shard has finished what it began.
    pub(crate) fn is_drained(&self) -> bool {
        self.shards.iter().all(Shard::is_drained)
    }

    /// The last round of each shard waits for the disk.
    pub(crate) fn close(&mut self) -> Vec<(usize, &Round)> {
        for (number, shard) in self.shards.iter_mut().enumerate() {
            self.rounds.extend(shard.close().map(|round| (number, round)));
        }
        self.rounds.iter().map(|(number, round)| (*number, round)).collect()
    }

    /// The disk's last act.
    pub(crate) fn settle(&mut self) -> Result<(), Fatal> {
        self.disk.settle()
    }
}
