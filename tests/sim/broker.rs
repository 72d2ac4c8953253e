//! One broker in the simulator: the shards and the disk of production, driven by hand.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker::consensus::voters_to_peer;
use caudal_broker::ids::{NodeId, PartitionId, ReplicaId, ShardId};
use caudal_broker::log::journal::{JournalConfig, JournalStats};
use caudal_broker::log::{Disk, Fatal, Fs, Job, MemoryFolder, Reader, Removals, Voters, WrittenEnds};
use caudal_broker::node::{
    Effect, Identity, Input, NO_ROOM_FOR_LOG, Node, Now, Options, Probe, Published, Reply, ShardMemory,
    ShardMessage, Ticket, shard_of,
};
use caudal_broker::shard::cleaner::{CleanTask, KeyMapConfig};
use caudal_broker::shard::control_rebuild::Logs;
use caudal_broker::shard::start::{Control, Start, listed_logs, newest_dates};
use caudal_broker::shard::{Adoption, LogRead, Shard, ShardEffect, ShardInput, ShardOptions, TierTask};
use caudal_broker::state::{Catalog, TopicDefaults};
use caudal_proto::peer;
use prost::Message as _;

use crate::disk_work::{DiskWork, Part};

pub(crate) const SHARDS: u32 = 2;

/// Partitions that hold consumer groups.
pub(crate) const GROUP_PARTITIONS: i32 = 2;

/// Bytes that are taken off a removed file at a time: less than the smallest there is.
const REMOVAL_STEP_BYTES: u64 = 20_000;

/// When the meta log is rewritten. Less than in production, because reading its files is most of the cost of a start.
pub(crate) const META_BYTES: u64 = 256 * 1024;

/// The settings that differ between simulations.
#[derive(Clone, Copy)]
pub(crate) struct Profile {
    pub(crate) seed: u64,
    /// Idle partitions rest, as they do on a broker with thousands.
    pub(crate) rests: bool,
    pub(crate) shards: u32,
    pub(crate) snapshot_entries: u64,
    /// The size at which the meta log is rewritten.
    pub(crate) meta_bytes: u64,
    /// Whether outputs are hashed, which is most of the cost of an idle broker.
    pub(crate) traced: bool,
    pub(crate) follower_fetching: bool,
    pub(crate) memory: ShardMemory,
}

impl Profile {
    /// The files are small, so that they fill up. One broker in seven has no journal, as before format level 4.
    fn journal(self) -> Option<JournalConfig> {
        let file_bytes = [1500, 1500, 5000, 0, 5000, 20_000, 20_000][(self.seed % 7) as usize];
        (file_bytes > 0).then_some(JournalConfig { file_bytes, seed: self.seed })
    }
}

/// What readers of the broker know of a partition.
pub(crate) struct View {
    pub(crate) reader: Reader,
    pub(crate) published: Option<Published>,
    replica: Option<ReplicaId>,
}

/// A running broker. It ends with the first error of its disk.
pub(crate) struct Broker {
    profile: Profile,
    pub(crate) shards: Vec<Shard>,
    disk: Disk,
    removals: Removals,
    /// A checkpoint takes one step for each tick.
    has_ticked: bool,
    /// The journal is not maintained, so its records stay live.
    pub(crate) checkpoints_hang: bool,
    /// Passes leave the messages between shards waiting.
    pub(crate) holds_mail: bool,
    pub(crate) disk_work: DiskWork,
    mail: VecDeque<(ShardId, ShardMessage)>,
    pub(crate) views: BTreeMap<PartitionId, View>,
    pub(crate) catalog: Option<Arc<Catalog>>,
    pub(crate) node: Option<NodeId>,
    pub(crate) replies: Vec<(Ticket, Reply)>,
    /// Messages for other brokers.
    pub(crate) letters: Vec<(NodeId, Box<peer::Message>)>,
    /// Heartbeats for other brokers.
    pub(crate) beats: Vec<(NodeId, peer::Beat)>,
    /// Why partitions take no part any more.
    pub(crate) closed: Vec<(PartitionId, Arc<str>)>,
    /// What health reports about each replica that is closed now.
    pub(crate) closures: BTreeMap<PartitionId, Arc<str>>,
    /// What health reports about the damage of each log.
    pub(crate) damage: BTreeMap<PartitionId, Option<String>>,
    /// What it says of the partitions that it leads.
    pub(crate) statuses: Vec<Vec<peer::PartitionStatus>>,
    reads: Vec<LogRead>,
    /// The runs that wait for the cleaner. Only the first one may have begun.
    pub(crate) clean_tasks: VecDeque<CleanTask>,
    pub(crate) tier_tasks: Vec<TierTask>,
    pub(crate) adoptions: Vec<Adoption>,
    /// Messages with entries that went apart from those for followers in step.
    pub(crate) fed: usize,
    /// The replicas whose open logs it has deleted.
    pub(crate) deleted: Vec<ReplicaId>,
    /// How many partitions a pass serves.
    pub(crate) turns: usize,
    identity: Identity,
    /// Its control partition was damaged, and it was alone: it goes on with what was left.
    pub(crate) rebuilt: bool,
    /// When the newest entry of each log was taken that its disk had at the start.
    pub(crate) newest_dates: Vec<i64>,
    /// A hash of everything that came out.
    pub(crate) trace: crc32fast::Hasher,
}

/// Raft keeps them in sets.
fn in_order(mut voters: peer::Voters) -> peer::Voters {
    let peer::Voters { voters: all, learners, voters_outgoing, learners_next, .. } = &mut voters;
    for some in [all, learners, voters_outgoing, learners_next] {
        some.sort_unstable();
    }
    voters
}

fn root() -> PathBuf {
    PathBuf::from("/data")
}

/// Why a broker does not start.
pub(crate) enum NoStart {
    /// It lost what it promised as a voter of the control partition: it needs another replica there.
    ControlLost,
    /// Something else.
    Failed(String),
}

impl<E: std::fmt::Display> From<E> for NoStart {
    fn from(error: E) -> NoStart {
        NoStart::Failed(error.to_string())
    }
}

fn options(shard: usize, identity: &Identity, profile: Profile, start_id: u64) -> Options {
    let Profile { seed, rests, shards, snapshot_entries, follower_fetching, .. } = profile;
    Options {
        shard: ShardId(shard as u32),
        shards,
        seed,
        run_id: seed ^ (start_id << 32),
        identity: identity.clone(),
        defaults: TopicDefaults::default(),
        snapshot_entries,
        budgets: Default::default(),
        resting_from: if rests { 0 } else { usize::MAX },
        group_partitions: GROUP_PARTITIONS,
        replica_limit: Default::default(),
        follower_fetching,
        memory: profile.memory,
    }
}

impl Broker {
    /// Starts on whatever the disk holds, as the server does. `replaced` where it has another replica of the control partition
    /// than the one that was lost.
    pub(crate) fn start(
        fs: Arc<dyn Fs>,
        (memory, new_id): (Arc<dyn Fs>, impl FnMut() -> u64),
        profile: Profile,
        identity: &Identity,
        replaced: bool,
        now_ms: i64,
    ) -> Result<Broker, NoStart> {
        fs.create_dir_all(&root())?;
        fs.sync_dir(Path::new("/"))?;
        let start = Start { fs: Arc::clone(&fs), root: root() };
        // Every simulated broker knows the addresses of all others.
        let has_peers = true;
        let found = start.open_meta(profile.meta_bytes, has_peers)?;
        if found.needs_new_control() && !replaced {
            return Err(NoStart::ControlLost);
        }
        let meta = found.finish()?;
        let mut recovered: Vec<Logs> = (0..profile.shards).map(|_| Logs::new()).collect();
        for (partition, record) in listed_logs(&meta) {
            start.open_log(*partition, record).add_to(&mut recovered);
        }
        let (mut meta, control) = start.check_control(meta, &mut recovered, identity, has_peers, now_ms)?;
        if control == Control::Lost {
            return Err(NoStart::ControlLost);
        }
        let rebuilt = control == Control::Rebuilt;
        let memory = MemoryFolder { fs: memory, path: root() };
        let ends = WrittenEnds::start(&memory, &mut meta, &mut recovered, new_id)?;
        let deleted = meta.deleted();
        let first_control = meta.first_control();
        let mut disk = Disk::new(Arc::clone(&fs), root(), meta);
        disk.sweep().and_then(|()| disk.settle())?;
        let newest_dates = newest_dates(&recovered);
        let shards =
            recovered.into_iter().zip(ends).enumerate().map(|(number, (recovered, written_ends))| {
                Shard::new(ShardOptions {
                    node: options(number, identity, profile, written_ends.id()),
                    fs: Arc::clone(&fs),
                    root: root(),
                    recovered,
                    deleted: deleted.clone(),
                    first_control,
                    written_ends,
                })
            });
        Ok(Broker { rebuilt, newest_dates, ..Broker::new(profile, identity, shards.collect(), disk) })
    }

    fn new(profile: Profile, identity: &Identity, shards: Vec<Shard>, disk: Disk) -> Broker {
        Broker {
            profile,
            shards,
            removals: disk.removals(REMOVAL_STEP_BYTES),
            disk,
            has_ticked: true,
            checkpoints_hang: false,
            holds_mail: false,
            disk_work: DiskWork::default(),
            mail: VecDeque::new(),
            views: BTreeMap::new(),
            catalog: None,
            node: None,
            replies: Vec::new(),
            letters: Vec::new(),
            beats: Vec::new(),
            closed: Vec::new(),
            closures: BTreeMap::new(),
            damage: BTreeMap::new(),
            statuses: Vec::new(),
            reads: Vec::new(),
            clean_tasks: VecDeque::new(),
            tier_tasks: Vec::new(),
            adoptions: Vec::new(),
            fed: 0,
            turns: usize::MAX,
            identity: identity.clone(),
            deleted: Vec::new(),
            rebuilt: false,
            newest_dates: Vec::new(),
            trace: crc32fast::Hasher::new(),
        }
    }

    /// Hands an input to the shard of a partition.
    pub(crate) fn input(&mut self, now: Now, partition: PartitionId, input: ShardInput) {
        self.shards[shard_of(partition, self.profile.shards).0 as usize].handle(now, input);
    }

    /// Hands an input to every shard.
    pub(crate) fn input_all(&mut self, now: Now, input: &dyn Fn() -> ShardInput) {
        for shard in &mut self.shards {
            shard.handle(now, input());
        }
    }

    /// What a replica here knows of its group, if it takes part.
    pub(crate) fn probe(&self, partition: PartitionId) -> Option<Probe> {
        self.shards[shard_of(partition, self.profile.shards).0 as usize].node().probe(partition)
    }

    /// The voters that a replica here knows of its group, if it takes part.
    pub(crate) fn voters(&self, partition: PartitionId) -> Option<Voters> {
        self.shards[shard_of(partition, self.profile.shards).0 as usize]
            .node()
            .voters(partition)
            .map(|(voters, _)| voters)
    }

    /// The state machine of a partition's shard.
    pub(crate) fn machine(&self, partition: PartitionId) -> &Node {
        self.shards[shard_of(partition, self.profile.shards).0 as usize].node()
    }

    /// What is wrong with a snapshot for another replica: it names the last change of voters that this one knows, and not
    /// the voters that it left.
    pub(crate) fn misleads(&self, partition: PartitionId, message: &peer::Message) -> Option<String> {
        let told = message.snapshot.as_ref()?;
        let shard = &self.shards[shard_of(partition, self.profile.shards).0 as usize];
        let (voters, index) = shard.node().voters(partition)?;
        let wrong = index.0 == told.voters_index
            && told.voters.clone().map(in_order) != Some(in_order(voters_to_peer(&voters)));
        wrong.then(|| {
            format!("a snapshot of {partition} has {:?} after change {index}: {voters:?}", told.voters)
        })
    }

    /// The state of the control partition.
    pub(crate) fn control_state(&self) -> bytes::Bytes {
        self.shards[0].node().control_state()
    }

    /// The jobs that wait for the disk.
    pub(crate) fn jobs(&self) -> impl Iterator<Item = &Job> {
        self.disk_work.jobs()
    }

    /// A tenth of a second passes everywhere.
    pub(crate) fn tick(&mut self, now: Now) {
        for shard in &mut self.shards {
            shard.handle(now, ShardInput::Machine(Input::Tick));
        }
        // What fails is tried again; where the power fails, the next round says so.
        drop(self.removals.step());
        self.has_ticked = true;
    }

    pub(crate) fn journal_stats(&self) -> JournalStats {
        self.disk.journal_stats().unwrap_or_default()
    }

    /// What the disk and checkpoint threads do between rounds.
    fn maintain_journal(&mut self, now: Now) -> Result<(), Fatal> {
        let Some(config) = self.profile.journal().filter(|_| !self.checkpoints_hang) else { return Ok(()) };
        if std::mem::take(&mut self.has_ticked) {
            self.disk.enable_journal(config)?;
            self.disk.checkpointer().step()?;
        }
        self.disk.maintain_journal(now.mono_ms).map(drop)
    }

    /// Empties the journal, as a clean stop does.
    pub(crate) fn settle(&mut self) -> Result<(), Fatal> {
        self.disk.settle()
    }

    /// Hands a shard its messages from the other shards.
    pub(crate) fn deliver_mail(&mut self, now: Now, number: usize) {
        let shard = &mut self.shards[number];
        for _ in 0..self.mail.len() {
            let Some((to, message)) = self.mail.pop_front() else { break };
            if to.0 as usize == number {
                shard.handle(now, ShardInput::Machine(Input::Shard(message)));
            } else {
                self.mail.push_back((to, message));
            }
        }
    }

    /// Passes of one shard until nothing waits for another one.
    pub(crate) fn pass(&mut self, now: Now, number: usize) -> Result<(), Fatal> {
        if !self.holds_mail {
            self.deliver_mail(now, number);
        }
        let shard = &mut self.shards[number];
        for read in std::mem::take(&mut self.reads) {
            if shard_of(read.partition, self.profile.shards).0 as usize == number {
                shard.handle(now, read.run());
            } else {
                self.reads.push(read);
            }
        }
        while self.flush(now, number)? {}
        Ok(())
    }

    /// One pass of each shard and one sync. Returns whether work remains.
    pub(crate) fn work(&mut self, now: Now) -> Result<bool, Fatal> {
        for shard in 0..self.shards.len() {
            self.pass(now, shard)?;
        }
        if self.disk_work.is_empty() {
            return Ok(!self.mail.is_empty() || !self.reads.is_empty());
        }
        self.sync(now, Part::ALL).map(|()| true)
    }

    /// The rest of a pass; says whether partitions wait for the next one.
    fn flush(&mut self, now: Now, number: usize) -> Result<bool, Fatal> {
        let shard = &mut self.shards[number];
        shard.flush(now, self.turns)?;
        let more = shard.has_more();
        let effects: Vec<ShardEffect> = std::iter::from_fn(|| shard.next_effect()).collect();
        self.disk_work.take_from(now, number, shard);
        for effect in effects {
            self.carry_out(now, effect);
        }
        Ok(more)
    }

    fn carry_out(&mut self, now: Now, effect: ShardEffect) {
        match effect {
            ShardEffect::Machine(Effect::Reply { ticket, reply }) => {
                self.note(format_args!("reply {ticket} {reply:?}"));
                self.replies.push((ticket, reply));
            }
            ShardEffect::Machine(Effect::ToShard { shard, message }) => self.mail.push_back((shard, message)),
            ShardEffect::Opened { partition, reader, .. } => {
                let replica = self.probe(partition).map(|probe| probe.replica);
                self.views.insert(partition, View { reader, published: None, replica });
            }
            ShardEffect::Clean(task) => self.clean_tasks.push_back(*task),
            ShardEffect::Tier(task) => self.tier_tasks.push(*task),
            ShardEffect::Adopt(task) => self.adoptions.push(task),
            ShardEffect::Damage { partition, text } => drop(self.damage.insert(partition, text)),
            ShardEffect::CleanerStuck { .. }
            | ShardEffect::Discarded { .. }
            | ShardEffect::EarlierLoss { .. }
            | ShardEffect::Configured { .. }
            | ShardEffect::Mended { .. } => {}
            ShardEffect::Machine(Effect::Publish { partition, view }) => {
                self.note(format_args!("publish {partition} {view:?}"));
                match &view.closed {
                    Some(why) => self.closures.insert(partition, Arc::clone(why)),
                    None => self.closures.remove(&partition),
                };
                // A full disk passes.
                if let Some(why) = view.closed.clone().filter(|why| **why != *NO_ROOM_FOR_LOG) {
                    self.closed.push((partition, why));
                }
                if let Some(known) = self.views.get_mut(&partition) {
                    known.published = Some(view);
                }
            }
            ShardEffect::Deleted { partition } => {
                self.closures.remove(&partition);
                self.deleted.extend(self.views.remove(&partition).and_then(|view| view.replica));
            }
            ShardEffect::Machine(Effect::Catalog(catalog)) => self.catalog = Some(catalog),
            ShardEffect::Machine(Effect::Registered(node)) => self.node = Some(node),
            ShardEffect::Machine(Effect::Send { to, class, message }) => {
                self.fed += usize::from(class == peer::Class::Bulk && !message.entries.is_empty());
                self.note(format_args!("send {to}"));
                // As text it would be a quarter of a life's time.
                if self.profile.traced {
                    self.trace.update(&message.encode_to_vec());
                }
                self.letters.push((to, message));
            }
            ShardEffect::Machine(Effect::Heartbeats { to, heartbeats: beats }) => {
                self.note(format_args!("beats for {to} {beats:?}"));
                self.beats.extend(beats.into_iter().map(|beat| (to, beat)));
            }
            ShardEffect::Machine(Effect::Statuses(statuses)) => {
                let from = self.identity.node;
                self.shards[0]
                    .handle(now, ShardInput::Machine(Input::Statuses { from, statuses: statuses.clone() }));
                self.statuses.push(statuses);
            }
            ShardEffect::Read(read) => self.reads.push(*read),
        }
    }

    fn note(&mut self, line: std::fmt::Arguments<'_>) {
        if self.profile.traced {
            self.trace.update(line.to_string().as_bytes());
        }
    }

    /// One step of the cleaner. Returns the partition and whether its run goes on; `None` if there is no run.
    pub(crate) fn clean(&mut self, now: Now, key_map: &KeyMapConfig) -> Option<(PartitionId, bool)> {
        let task = self.clean_tasks.pop_front()?;
        let (partition, stepped) = (task.partition, task.step(key_map, now.wall_ms));
        let goes_on = stepped.rest.map(|rest| self.clean_tasks.push_front(rest)).is_some();
        if let Some(input) = stepped.input {
            self.input(now, partition, input);
        }
        Some((partition, goes_on))
    }

    /// The paced syncs that wait are done.
    pub(crate) fn sync_paced(&mut self, now: Now) -> Result<(), Fatal> {
        self.disk_work.run_paced(now, &mut self.shards)
    }

    pub(crate) fn run_oldest_sync(&mut self, now: Now) -> Result<(), Fatal> {
        self.disk_work.run_oldest_sync(now, &mut self.shards)
    }

    /// The last rounds of a clean stop.
    pub(crate) fn close(&mut self) -> Result<(), Fatal> {
        assert!(self.shards.iter().all(Shard::is_drained));
        self.disk.run(self.shards.iter_mut().filter_map(Shard::close).collect())?;
        self.settle()
    }

    /// The disk completes a part of the work that waits.
    pub(crate) fn sync(&mut self, now: Now, part: Part) -> Result<(), Fatal> {
        self.maintain_journal(now)?;
        self.disk_work.run(now, part, &mut self.disk, &mut self.shards)
    }
}
