//! One shard: the state machine and its logs. It has no thread, clock or socket: the event loop drives it, and so does the
//! simulator.
//!
//! ```text
//!   pass:  handle(…)*  ──▶  flush  ──▶  effects  ──▶  take_round ──▶ disk thread
//!                                                                        │
//!   later: round_done  ◀─────────────────────────────────────────────────┘   then flush, effects, take_round again
//! ```
//!
//! One round is at the disk at a time; what later passes write gathers for the next one. Direct syncs and jobs are taken and
//! completed in the same way, and run alongside the rounds.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod adoption;
mod clean_fetches;
pub mod cleaner;
mod cleaning;
pub mod control_rebuild;
mod direct_syncs;
mod discards;
pub mod follower_reads;
mod indexing;
mod jobs;
mod leftovers;
pub mod limits;
mod log_restarts;
mod losses;
mod opening;
mod outputs;
mod paced;
mod reading;
mod records;
mod recovered_groups;
mod repairs;
mod replica_start;
mod room;
mod rounds;
pub mod start;
mod successors;
mod tiering;
pub mod uploads;
mod verifications;
pub mod write_credit;

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker_base::by_partition::PartitionSet;
use caudal_broker_base::ids::{Index, PartitionId, ReplicaId, Term};
use caudal_broker_log::{
    Fatal, Fs, Log, LogConfig, LogStart, MetaChange, MetaField, OpenError, PartitionMeta, Reader, Recovered,
    Round, UncommittedTail, Voters, WrittenEnds,
};
use caudal_broker_node::{
    Effect, Election, Input, LogEvent, Node, Now, Options, Output, TierDone, TierFailure, TierJob,
};
use caudal_broker_state::TopicConfig;

use self::records::{LogState, Records};
use self::room::Logs;
use self::write_credit::WriteCredit;
use crate::cleaner::CleanTask;
use crate::limits::{RETENTION_TICKS, SECOND_TICKS};
pub use adoption::Adoption;
pub use cleaning::CleanStep;
pub use direct_syncs::{DirectSync, DirectSyncDone, SyncPriority};
pub use reading::LogRead;
pub use repairs::RepairStep;
pub use tiering::TierTask;
pub use verifications::Verified;

/// An input of a shard.
#[derive(Debug)]
pub enum ShardInput {
    Machine(Input),
    /// A step of a repair that ran on another thread.
    Repair(RepairStep),
    /// The result of [`ShardEffect::Adopt`].
    Adopted(Adoption, Result<Option<caudal_broker_tiered::Adopted>, String>),
    /// A result of work on clean files that ran on another thread.
    Clean(PartitionId, CleanStep),
    /// A job on the remote store has ended.
    Tier(PartitionId, Box<(TierJob, Result<TierDone, TierFailure>)>),
    /// A step of a log's verification that ran on another thread.
    Verified(PartitionId, Box<Verified>),
    /// Another program may have deleted the partition's active segment.
    FileDeleted(PartitionId),
}

/// What the runtime has to do for a shard.
pub enum ShardEffect {
    Machine(Effect),
    /// A log is open and can be read.
    Opened {
        partition: PartitionId,
        topic: Arc<str>,
        config: Arc<TopicConfig>,
        /// Its reader, which stays valid after new segments and retention.
        reader: Reader,
    },
    /// The topic's configuration has changed.
    Configured {
        partition: PartitionId,
        config: Arc<TopicConfig>,
    },
    /// The partition is deleted.
    Deleted {
        partition: PartitionId,
    },
    /// Work on a log's files that another thread has to do: entries for a follower, or a repair.
    Read(Box<LogRead>),
    /// A new Raft group needs the objects of its predecessors.
    Adopt(Adoption),
    /// A run for the cleaner.
    Clean(Box<CleanTask>),
    /// A job on the remote store. [`ShardInput::Tier`] must follow.
    Tier(Box<TierTask>),
    /// Why a log is not being cleaned; `None` if it is again.
    CleanerStuck {
        partition: PartitionId,
        text: Option<String>,
    },
    /// Damaged records were repaired or given up: requests that wait for them must try again.
    Mended {
        partition: PartitionId,
    },
    /// The damage of a log, or its repair, has changed.
    Damage {
        partition: PartitionId,
        /// A description for operators; `None` if there is no damage.
        text: Option<String>,
    },
    /// The size of a partition's discarded logs has changed.
    Discarded {
        partition: PartitionId,
        bytes: u64,
    },
    /// A warning about records that an earlier release has given up; `None` if there are none.
    EarlierLoss {
        partition: PartitionId,
        text: Option<String>,
    },
}

/// What a shard starts with.
pub struct ShardOptions {
    pub node: Options,
    /// Where the logs are.
    pub fs: Arc<dyn Fs>,
    pub root: PathBuf,
    /// This shard's logs from the meta log, opened.
    pub recovered: BTreeMap<PartitionId, (PartitionMeta, Result<Recovered, OpenError>)>,
    /// Replicas that were here and have been deleted.
    pub deleted: BTreeMap<PartitionId, ReplicaId>,
    /// See [`PartitionMeta::first_control`].
    pub first_control: Option<ReplicaId>,
    pub written_ends: WrittenEnds,
}

/// One shard of a broker.
pub struct Shard {
    node: Node,
    /// The oldest replica of the control partition since whose creation the meta log has recorded every replica here.
    control: ReplicaId,
    fs: Arc<dyn Fs>,
    root: PathBuf,
    logs: Records,
    deleted: BTreeMap<PartitionId, ReplicaId>,
    repairs: repairs::Repairs,
    losses: losses::Losses,
    discards: discards::Discards,
    verifications: verifications::Verifications,
    compacted: cleaning::CompactedLogs,
    tiered: tiering::TieredLogs,
    indexing: indexing::Indexing,
    /// Snapshots that are being written.
    snapshots: BTreeMap<PartitionId, Snapshotting>,
    /// What the next round has to do besides the logs' own writes.
    gathering: Round,
    owners: Vec<Owner>,
    in_flight: Option<rounds::InFlight>,
    rounds: u64,
    direct_syncs: direct_syncs::DirectSyncs,
    jobs: jobs::JobQueue,
    /// Logs that may have something for the next paced sync.
    paced_due: PartitionSet,
    written_ends: WrittenEnds,
    /// Logs that may have something for the next round.
    touched: PartitionSet,
    /// Logs that have synced since their durable marks were last looked at.
    unmarked: PartitionSet,
    /// Logs without space for records, and how many bytes were refused.
    full: BTreeMap<PartitionId, u64>,
    /// Logs whose last entries could not be written for lack of space, to be tried again.
    unwritten: Vec<PartitionId>,
    effects: VecDeque<ShardEffect>,
    ticks: u64,
}

struct OpenLog {
    log: Log,
    config: Arc<TopicConfig>,
    topic: Arc<str>,
    meta: PartitionMeta,
    /// `Persist` outputs that are not durable yet, the oldest first.
    unsynced: VecDeque<Unsynced>,
    /// The round that writes the newest term or vote, or that the partition is guarded.
    meta_round: u64,
    /// The last entry whose sync the state machine has asked for.
    sync_to: Index,
    stage: direct_syncs::Stage,
    tail: UncommittedTail,
    write_credit: Arc<WriteCredit>,
    /// Raft configurations that are not durable yet, with the rounds that write them.
    confs: VecDeque<(u64, Index)>,
    /// The last written entry that the state machine knows.
    written: (Index, Term),
    /// The active segment when the segments were last looked at.
    sequence: u64,
    /// The log start that the state machine knows.
    start: LogStart,
    /// `None` unless the partition is or was compacted.
    cleaning: Option<Box<cleaning::Cleaning>>,
}

struct Unsynced {
    incarnation: u64,
    ready: u64,
    /// Its last entry, or the last one that a later truncation has left.
    last: Index,
    /// The round that writes its hard state.
    meta_round: u64,
}

struct Creating {
    replica: ReplicaId,
    start: LogStart,
    voters: Voters,
    /// The log is created, and that is being recorded.
    made: bool,
    /// The disk had no room for it: it is tried again once a second.
    no_room: bool,
    /// The state machine knows that there was no room.
    told: bool,
    /// The record of an earlier start that did not get to create the log.
    recorded: Option<PartitionMeta>,
}

struct Snapshotting {
    index: Index,
    term: Term,
    before: Index,
    /// The log may be cut up to here.
    cut: Index,
}

/// What a job belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owner {
    Log(PartitionId),
    Create(PartitionId, ReplicaId),
    Snapshot(PartitionId),
    Restart(PartitionId),
    Install(PartitionId, u64),
    /// The removal of the file that a repair has left.
    Unfinished(PartitionId),
    /// A change of the discarded logs.
    Discarded(PartitionId),
    Nobody,
}

impl Shard {
    /// A shard with open logs that has not begun to work.
    pub fn new(options: ShardOptions) -> Shard {
        let mut logs = Records::default();
        for (partition, (meta, log)) in options.recovered {
            logs.set(partition, LogState::found(meta, log));
        }
        Shard {
            control: options.first_control.unwrap_or(options.node.identity.control),
            indexing: indexing::Indexing::new(options.node.shards),
            discards: discards::Discards::found(&*options.fs, &options.root, &options.node),
            verifications: verifications::Verifications::default(),
            node: Node::new(options.node),
            fs: options.fs,
            root: options.root,
            logs,
            deleted: options.deleted,
            repairs: repairs::Repairs::default(),
            losses: losses::Losses::default(),
            compacted: cleaning::CompactedLogs::default(),
            tiered: tiering::TieredLogs::default(),
            snapshots: BTreeMap::new(),
            gathering: Round::default(),
            owners: Vec::new(),
            in_flight: None,
            rounds: 0,
            direct_syncs: direct_syncs::DirectSyncs::default(),
            jobs: jobs::JobQueue::default(),
            paced_due: PartitionSet::default(),
            written_ends: options.written_ends,
            touched: PartitionSet::default(),
            unmarked: PartitionSet::default(),
            full: BTreeMap::new(),
            unwritten: Vec::new(),
            effects: VecDeque::new(),
            ticks: 0,
        }
    }

    /// Handles one input; there may be any number in a pass.
    pub fn handle(&mut self, now: Now, input: ShardInput) {
        let input = match input {
            ShardInput::Machine(input) => input,
            ShardInput::Adopted(task, result) => return self.adoption_done(now, task, result),
            ShardInput::Repair(step) => return self.repair_step(now, step),
            ShardInput::Clean(partition, step) => return self.clean_step(now, partition, step),
            ShardInput::Tier(partition, done) => return self.tier_done(now, partition, *done),
            ShardInput::Verified(partition, verified) => {
                return self.verification_step_done(partition, *verified);
            }
            ShardInput::FileDeleted(partition) => return self.restore_file(partition),
        };
        match &input {
            Input::Tick => self.tick(now),
            Input::PeerUp(peer) => self.try_repairs_again(*peer),
            Input::Shard(message) => self.note_accepted_losses(message),
            _ => {}
        }
        self.tell(now, input);
    }

    fn restore_file(&mut self, partition: PartitionId) {
        // The repair of a quarantined log replaces its active segment.
        if let Some(open) = self.logs.get_mut(&partition).filter(|open| !open.log.is_quarantined()) {
            open.log.restore_if_missing();
            self.touched.insert(partition);
        }
    }

    fn tell(&mut self, now: Now, input: Input) {
        let mut logs = Logs { open: &mut self.logs, full: &mut self.full };
        self.node.handle(now, input, &mut logs);
    }

    fn log_event(&mut self, now: Now, partition: PartitionId, event: LogEvent) {
        self.tell(now, Input::Log(partition, event));
    }

    /// The next output of the state machine.
    fn next_output(&mut self, now: Now) -> Option<Output> {
        self.node.poll(now, &mut Logs { open: &mut self.logs, full: &mut self.full })
    }

    fn tick(&mut self, now: Now) {
        self.ticks += 1;
        self.index_logs();
        if self.ticks.is_multiple_of(SECOND_TICKS) {
            self.touched.append(&mut self.unmarked);
            self.create_again();
            self.restart_again();
            self.retry_adoptions();
            self.look_for_room(now);
            self.look_for_damage(now);
            self.look_for_losses(now);
            self.look_at_compacted(now);
            self.look_at_discarded(now);
            self.look_at_verifications(now);
            self.look_at_tiered(now);
            for (partition, expired) in self.node.expire_producers(now) {
                if let Some(open) = self.logs.get_mut(&partition) {
                    open.log.forget_producers(&expired);
                }
            }
        }
        if self.ticks.is_multiple_of(RETENTION_TICKS) {
            for partition in self.logs.open_partitions() {
                self.look_at_segments(now, partition);
            }
        }
    }

    /// Seals the active segment if it is old, and lets the state machine apply retention.
    fn look_at_segments(&mut self, now: Now, partition: PartitionId) {
        let Some(open) = self.logs.get_mut(&partition) else { return };
        open.log.roll_if_old(&now);
        let segments = open.log.retained();
        open.sequence = open.log.sequence();
        self.indexing.count_again();
        self.touched.insert(partition);
        self.log_event(now, partition, LogEvent::Segments(segments));
        if !self.compacted.all.contains(&partition) {
            // Its leader may have sent targets that its configuration does not explain.
            self.look_at_cleaning(now, partition);
        }
    }

    /// The end of a pass: handles the outputs of at most `turns` partitions, and writes their entries.
    ///
    /// # Errors
    /// A write failed: the process must stop.
    pub fn flush(&mut self, now: Now, turns: usize) -> Result<(), Fatal> {
        self.compacted.fatal.take().map_or(Ok(()), Err)?;
        self.write_again(now)?;
        self.node.begin_pass(turns);
        while let Some(output) = self.next_output(now) {
            self.carry_out(now, output)?;
        }
        self.written_ends.flush()
    }

    /// Whether the last [`Shard::flush`] left partitions for the next one.
    #[inline]
    pub fn has_more(&self) -> bool {
        self.node.has_more()
    }

    /// The next thing that the runtime has to do.
    #[inline]
    pub fn next_effect(&mut self) -> Option<ShardEffect> {
        debug_assert!(self.written_ends.is_flushed(), "invariant: a write is noted before it has any effect");
        self.effects.pop_front()
    }

    /// Whether everything that was begun is finished: after [`Input::Stop`] the shard can close.
    pub fn is_drained(&self) -> bool {
        self.node.is_settled()
            && self.in_flight.is_none()
            && self.gathering.is_empty()
            && self.touched.is_empty()
            && self.paced_due.is_empty()
            && self.direct_syncs.are_done()
            && self.jobs.is_empty()
    }

    /// The last round. It stores the commit indexes, so that the next start begins with what this one published, and the
    /// durable marks.
    pub fn close(&mut self) -> Option<Round> {
        let mut round = Round { number: self.next_round(), ..Round::default() };
        for (partition, index) in self.node.commits_to_keep() {
            round.meta.push(MetaChange { partition, what: MetaField::Commit(index) });
        }
        for partition in self.logs.open_partitions() {
            self.logs.get_mut(&partition).into_iter().for_each(|open| open.log.close(&mut round));
        }
        let open = self.logs.iter().map(|(id, open)| (*id, &open.meta, &open.log));
        let unused = self.logs.found();
        let unused = unused.filter_map(|(id, found)| Some((id, &found.meta, &found.log.as_ref().ok()?.log)));
        for (partition, meta, log) in open.chain(unused) {
            let (index, term) = log.last_written();
            if meta.guarded && log.synced() == index && !self.written_ends.is_behind(partition, (term, index))
            {
                round.meta.push(MetaChange { partition, what: MetaField::Guarded { written_ends: 0 } });
            }
        }
        for partition in self.logs_with_exact_marks() {
            round.meta.push(MetaChange { partition, what: MetaField::Closed });
        }
        self.written_ends.close();
        (!round.is_empty()).then_some(round)
    }

    /// The logs whose durable marks cover every acknowledged entry after the last round.
    fn logs_with_exact_marks(&self) -> Vec<PartitionId> {
        if !self.is_drained() {
            return Vec::new();
        }
        let mut partitions = self.logs.open_partitions();
        for (partition, found) in self.logs.found() {
            if found.log.as_ref().is_ok_and(|recovered| recovered.is_mark_exact) {
                partitions.push(partition);
            }
        }
        partitions
    }

    fn next_round(&mut self) -> u64 {
        self.rounds += 1;
        self.rounds
    }

    /// The steps of elections since the last call, to be logged.
    pub fn take_elections(&mut self) -> Vec<Election> {
        self.node.take_elections()
    }

    /// See [`Node::waiting_bytes`].
    pub fn waiting_bytes(&self) -> usize {
        self.node.waiting_bytes()
    }

    /// See [`Node::allow_waiting`].
    pub fn allow_waiting(&mut self, is_allowed: bool) {
        self.node.allow_waiting(is_allowed);
    }

    /// The state machine, for reading.
    pub fn node(&self) -> &Node {
        &self.node
    }
}

fn log_config(config: &TopicConfig) -> LogConfig {
    // Only sealed segments are cleaned.
    let max_lag_ms = if config.compacts { config.compaction.max_lag_ms } else { i64::MAX };
    LogConfig { segment_bytes: config.segment_bytes, segment_ms: config.segment_ms.min(max_lag_ms) }
}
