//! One replica of a partition in the state machine: its state, start and stop. The other files of this folder have its
//! behaviour. [`Node`](super::Node) passes it inputs and the shard's shared state. No other code changes a partition.
//!
//! | files with behaviour | files with the state for it |
//! |---|---|
//! | `produce.rs`, `import.rs`, `trim.rs`, `expiry.rs`, `holds.rs`: new entries | `uncommitted.rs`, `log_start.rs`, `full_disks.rs`, `first_batches.rs`, `rejected_batches.rs`, `small_batches.rs` |
//! | `turn.rs`, `log_events.rs`: write, apply and answer | `waiters.rs`, `write_progress.rs`, `high_watermark.rs` |
//! | `messages.rs`, `repairs.rs`: other replicas | `snapshot.rs`, `voter_changes.rs` |
//! | `time.rs`, `rest.rs`, `leadership.rs`: ticks, and a leader's tasks | `idle_timer.rs`, `delays.rs` |
//! | `cleaning.rs`: compaction | `clean_targets.rs` |
//! | `tiering.rs`: tiered storage | `tier_schedule.rs`, `remote_checks.rs`, `eviction_hold.rs` |
//! | `transactions.rs`: joins and markers | |
//! | `groups.rs`: the coordinator of consumer groups | `node/coordinator.rs` |
//! | `status.rs`: the published status | |

mod clean_targets;
mod cleaning;
mod delays;
mod eviction_hold;
mod expiry;
mod first_batches;
mod full_disks;
mod groups;
mod high_watermark;
pub(crate) mod holds;
mod idle_timer;
mod import;
mod leadership;
mod log_events;
mod log_start;
mod messages;
mod produce;
mod recent_writes;
mod rejected_batches;
mod remote_checks;
mod repairs;
mod rest;
mod small_batches;
mod snapshot;
mod status;
mod tier_schedule;
mod tiering;
mod time;
mod transactions;
mod trim;
mod turn;
mod uncommitted;
mod voter_changes;
mod waiters;
mod write_progress;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{Index, NodeId, Offset, PartitionId, ReplicaId, Term, TopicId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{Entry, FRAME_HEADER_BYTES, Kind, LogStart, ProducerFrame};
use caudal_broker_state::{Producers, ReplicaReport, TopicConfig};
use caudal_proto::peer;

use self::clean_targets::CleanTargets;
use self::first_batches::FirstBatches;
use self::full_disks::FullDisks;
use self::high_watermark::HighWatermark;
use self::idle_timer::IdleTimer;
use self::leadership::Leadership;
use self::log_start::LogStartOffset;
pub(super) use self::messages::new_message;
use self::recent_writes::RecentWrites;
use self::rejected_batches::RejectedBatches;
pub use self::repairs::{RepairPeers, RepairStatus};
use self::rest::RestOffer;
use self::small_batches::SmallBatches;
pub use self::snapshot::{producer_to_peer, producers_of, start_of, voters_of};
use self::uncommitted::Uncommitted;
use self::voter_changes::VoterChanges;
use self::waiters::Waiters;
use self::write_progress::WriteProgress;
use super::coordinator::Coordinator;
use super::election_log::LastSeen;
use super::event::{Now, Output, ReplicaStart};
use super::placement::ReplicaPlacement;
use super::reply::Published;
use super::shard_state::ShardState;
use crate::consensus::{self, Proposal, Replica};
use crate::limits::REOPEN_INTERVAL_MS;

/// A partition with a replica on this shard.
pub(super) struct Partition {
    id: PartitionId,
    topic: Arc<str>,
    config: Arc<TopicConfig>,
    placement: Arc<ReplicaPlacement>,
    state: ReplicaState,
    /// Changes when the replica is opened again, so that older completions can be ignored.
    incarnation: u64,
    /// When it last panicked.
    panicked_ms: Option<u64>,
    published: Option<Published>,
    idle_timer: IdleTimer,
    first_batches: FirstBatches,
    rejected_batches: RejectedBatches,
    recent_writes: RecentWrites,
    held: Option<holds::Held>,
    /// What is left of a replica that lost synced entries.
    left: Option<Box<ReplicaReport>>,
    repair_status: RepairStatus,
    /// Replicas of the control partition that have sent messages but are not in the placement known here, by broker.
    strangers: BTreeMap<NodeId, ReplicaId>,
}

/// The state of the replica.
enum ReplicaState {
    /// Its log is being opened.
    Opening,
    OpenReplica(Box<OpenReplica>),
    /// It does not take part until its log has been repaired.
    Quarantined(Box<ReplicaReport>),
    /// It does not take part.
    Closed {
        why: Arc<str>,
    },
}

/// The state of a replica that takes part.
struct OpenReplica {
    replica: Replica,
    producers: Producers,
    waiters: Waiters,
    participation: transactions::Participation,
    uncommitted: Uncommitted,
    /// See [`crate::ShardMemory::early_response_bytes`].
    early_response_bytes: u64,
    small_batches: SmallBatches,
    write_progress: WriteProgress,
    voter_changes: VoterChanges,
    full_disks: FullDisks,
    leadership: Leadership,
    delays: delays::Delays,
    rest_offer: Option<RestOffer>,
    high_watermark: HighWatermark,
    log_start: LogStartOffset,
    /// Where the log on the disk begins.
    start: LogStart,
    /// The last snapshot message from a leader, until Raft has accepted it.
    arriving: Option<Box<peer::Snapshot>>,
    /// The commit index that is stored on the disk.
    kept_commit: Index,
    last_seen: LastSeen,
    /// `None` unless the partition is or was compacted.
    clean_targets: Option<Box<CleanTargets>>,
    /// `None` unless it leads a tiered partition.
    tier_schedule: Option<Box<tier_schedule::TierSchedule>>,
    /// Set once the log has a head.
    remote_checks: Option<Box<remote_checks::RemoteChecks>>,
    /// The coordinator, if the partition holds consumer groups.
    coordinator: Option<Box<Coordinator>>,
}

impl Partition {
    /// A replica whose log is being opened.
    pub(super) fn new(
        id: PartitionId,
        topic: Arc<str>,
        config: Arc<TopicConfig>,
        placement: Arc<ReplicaPlacement>,
    ) -> Partition {
        Partition {
            id,
            topic,
            config,
            placement,
            state: ReplicaState::Opening,
            incarnation: 0,
            panicked_ms: None,
            published: None,
            idle_timer: IdleTimer::default(),
            first_batches: FirstBatches::default(),
            rejected_batches: RejectedBatches::default(),
            recent_writes: RecentWrites::default(),
            held: None,
            left: None,
            repair_status: RepairStatus::default(),
            strangers: BTreeMap::new(),
        }
    }

    /// The replica's Raft group; `None` if it does not take part.
    pub(super) fn replica(&self) -> Option<&Replica> {
        self.live().map(|live| &live.replica)
    }

    /// The placement of the partition's replicas.
    pub(super) fn placement(&self) -> &ReplicaPlacement {
        &self.placement
    }

    /// Sets a new placement of the replicas. A control partition that is opened again repeats older ones.
    pub(super) fn place(&mut self, placement: Arc<ReplicaPlacement>) {
        if placement.epoch >= self.placement.epoch {
            self.placement = placement;
        }
    }

    /// Sets the topic's configuration, if it has changed.
    pub(super) fn configure(&mut self, config: Arc<TopicConfig>, shard: &mut ShardState) {
        if self.config != config {
            self.config = Arc::clone(&config);
            shard.outputs.push_back(Output::Configure { partition: self.id, config });
        }
    }

    fn live(&self) -> Option<&OpenReplica> {
        match &self.state {
            ReplicaState::OpenReplica(live) => Some(live),
            ReplicaState::Opening | ReplicaState::Quarantined(_) | ReplicaState::Closed { .. } => None,
        }
    }

    fn live_mut(&mut self) -> Option<&mut OpenReplica> {
        match &mut self.state {
            ReplicaState::OpenReplica(live) => Some(live),
            ReplicaState::Opening | ReplicaState::Quarantined(_) | ReplicaState::Closed { .. } => None,
        }
    }

    /// Called when the log is open.
    ///
    /// # Errors
    /// The replica must not take part: the reason as text.
    pub(super) fn opened(&mut self, replica_start: &ReplicaStart, incarnation: u64) -> Result<(), String> {
        self.incarnation = incarnation;
        self.left = None;
        if replica_start.group.replica != self.placement.here {
            // It could vote although it must not.
            return Err(format!(
                "the log on disk belongs to replica {}, not to the expected replica",
                replica_start.group.replica
            ));
        }
        if replica_start.lost_end {
            self.left = Some(Box::new(status::without_its_end(replica_start)));
            if self.id == PartitionId::CONTROL {
                return Err(crate::CONTROL_LOST_END.to_owned());
            }
            let verb = if replica_start.missing_entries > 0 { "are" } else { "may be" };
            // A recovery would not help: its successor waits for the disk too. That successor is the only voter, even if the
            // catalog already lists the replicas that will be copied from it.
            let is_only_voter = replica_start.group.voters.has_only(replica_start.group.replica.0);
            let waits_for_disk =
                replica_start.unread_end && (is_only_voter || self.placement.nodes.len() == 1);
            let advice = if waits_for_disk {
                "; the disk cannot read what follows them: stop this broker, and fix and remount the disk, or replace the last \
                 segment with a copy of its readable blocks"
            } else {
                self.advice_after_loss()
            };
            return Err(format!(
                "acknowledged records at the end of its log {verb} missing from the disk; the remaining records can be \
                 read{advice}"
            ));
        }
        Ok(())
    }

    /// The end of the message about a replica that has lost synced entries.
    fn advice_after_loss(&self) -> &'static str {
        match self.placement.nodes.len() {
            _ if self.id == PartitionId::CONTROL => "",
            1 => "; to resume writes, run `caudal cluster recover --all --accept-loss`",
            _ => {
                "; the replica is replaced if the others elect a leader, otherwise see `caudal cluster recover`"
            }
        }
    }

    /// Starts the replica.
    ///
    /// # Errors
    /// Its log has something that this version does not know: the reason as text.
    pub(super) fn start(
        &mut self,
        replica_start: ReplicaStart,
        seed: u64,
        shard: &ShardState,
    ) -> Result<(), String> {
        let doubtful_tail = replica_start.doubtful_tail;
        let mut live = OpenReplica::new(replica_start, seed, shard)?;
        live.replica.set_doubtful_tail(doubtful_tail);
        live.replica.set_candidacy(shard.demotion.candidacy());
        live.replica.reach_term(self.placement.term_floor);
        live.replica.campaign_if_alone()?;
        self.idle_timer = IdleTimer::new(shard.ticks);
        live.rest_if_new(&mut self.idle_timer, &self.placement, shard);
        self.state = ReplicaState::OpenReplica(Box::new(live));
        Ok(())
    }

    /// Stops the replica, and refuses the requests that wait for it.
    pub(super) fn end(&mut self, refusal: &Refusal, shard: &mut ShardState) {
        if let ReplicaState::OpenReplica(mut live) = std::mem::replace(&mut self.state, ReplicaState::Opening)
        {
            shard.uncommitted_bytes -= live.uncommitted.bytes();
            live.waiters.fail(refusal, shard);
            live.participation.fail(shard);
            if let Some(coordinator) = &mut live.coordinator {
                coordinator.end(None);
                shard.outputs.extend(coordinator.take_answers());
            }
        }
    }

    /// Closes the replica until the next start of the broker.
    pub(super) fn close(&mut self, why: &str, shard: &mut ShardState) {
        self.end(&Refusal::UnknownOutcome, shard);
        self.state = ReplicaState::Closed { why: why.into() };
        shard.outputs.push_back(Output::Closed { partition: self.id, why: why.into() });
        self.publish(shard);
    }

    /// Called when the replica's log is gone: the replica never takes part again.
    fn lost(&mut self, why: &str, durable: Index, term: Term, shard: &mut ShardState) {
        self.left = Some(Box::new(status::without_log(self.placement.here, durable, term)));
        self.close(&format!("{why}{}", self.advice_after_loss()), shard);
    }

    /// Called when the leader knows that this replica had synced entries up to `last`, which it lacks. The disk lost them before
    /// the durable mark covered them, so the start took them for a torn tail.
    fn lost_entries(&mut self, last: Index, shard: &mut ShardState) {
        self.end(&Refusal::UnknownOutcome, shard);
        self.incarnation = 0;
        shard.outputs.push_back(Output::WasDurable(self.id, last));
        shard.outputs.push_back(Output::Reopen { partition: self.id });
    }

    /// Called after a panic: opens the replica again from its disk, unless that happened a moment ago.
    pub(super) fn reopen(&mut self, now: Now, shard: &mut ShardState) {
        if self.panicked_ms.is_some_and(|at| now.mono_ms.saturating_sub(at) < REOPEN_INTERVAL_MS) {
            return self.close("it failed twice within a minute; see the broker's log for the cause", shard);
        }
        self.panicked_ms = Some(now.mono_ms);
        self.end(&Refusal::UnknownOutcome, shard);
        self.incarnation = 0;
        shard.outputs.push_back(Output::Reopen { partition: self.id });
    }
}

impl OpenReplica {
    fn new(replica_start: ReplicaStart, seed: u64, shard: &ShardState) -> Result<OpenReplica, String> {
        let holds_groups = replica_start.group.partition.topic == TopicId::GROUPS;
        let coordinator = holds_groups.then(|| Coordinator::open(&replica_start)).transpose()?.map(Box::new);
        let (start, commit, last) =
            (replica_start.group.start, replica_start.group.commit, replica_start.group.last_index);
        Ok(OpenReplica {
            producers: producers_at(replica_start.producers, commit, last),
            replica: Replica::new(raft_start(replica_start.group), seed)?.with_recent_budget(&shard.recent),
            waiters: Waiters::default(),
            participation: transactions::Participation::default(),
            uncommitted: Uncommitted::default(),
            early_response_bytes: shard.memory.early_response_bytes(),
            small_batches: SmallBatches::default(),
            write_progress: WriteProgress::new(last),
            voter_changes: VoterChanges::new(replica_start.voters_index),
            full_disks: FullDisks::default(),
            leadership: Leadership::default(),
            delays: Default::default(),
            rest_offer: None,
            high_watermark: HighWatermark::new(start.log_start),
            log_start: LogStartOffset::new(start.log_start),
            start,
            arriving: None,
            kept_commit: commit,
            last_seen: LastSeen::default(),
            tier_schedule: None,
            remote_checks: None,
            clean_targets: cleaning::clean_targets_at(replica_start.clean),
            coordinator,
        })
    }

    /// Adds an entry to the log if this replica leads. Its bytes count as uncommitted until it is committed.
    fn propose(
        &mut self,
        id: PartitionId,
        proposal: Proposal,
        now: Now,
        shard: &mut ShardState,
    ) -> Option<Entry> {
        self.propose_at(id, proposal, self.replica.next_offset(), now, shard)
    }

    /// Adds an entry without records that moves the end of the log to `to`. Readers skip the offsets before it.
    fn skip_to(&mut self, id: PartitionId, to: Offset, now: Now, shard: &mut ShardState) -> Option<Entry> {
        let payload = Bytes::copy_from_slice(&self.replica.next_offset().0.to_le_bytes());
        self.propose_at(
            id,
            Proposal { kind: Kind::Loss, count: 0, max_timestamp: -1, payload },
            to,
            now,
            shard,
        )
    }

    fn propose_at(
        &mut self,
        id: PartitionId,
        proposal: Proposal,
        base_offset: Offset,
        now: Now,
        shard: &mut ShardState,
    ) -> Option<Entry> {
        self.append(proposal, base_offset, now, shard).inspect(|_| shard.dirty.insert(id))
    }

    /// As [`OpenReplica::propose_at`], but the caller must ask for the partition's turn.
    fn append(
        &mut self,
        proposal: Proposal,
        base_offset: Offset,
        now: Now,
        shard: &mut ShardState,
    ) -> Option<Entry> {
        let bytes = entry_bytes(proposal.payload.len());
        let entry = self.replica.propose_at(proposal, base_offset, now.wall_ms)?;
        self.uncommitted.add(entry.index, bytes);
        shard.uncommitted_bytes += bytes;
        Some(entry)
    }
}

/// The size of an entry in the log.
fn entry_bytes(payload: usize) -> u64 {
    (payload + FRAME_HEADER_BYTES) as u64
}

/// The producers that a replica starts with. Batches after the commit index may still be truncated.
fn producers_at(frames: Vec<ProducerFrame>, commit: Index, last: Index) -> Producers {
    let mut producers = Producers::default();
    for frame in frames {
        if frame.index > last {
            producers.expect(frame);
        }
        if frame.index <= commit { producers.fold(frame) } else { producers.append(frame) }
    }
    producers
}

/// The start state of a replica's Raft group. Everything up to the commit index is applied at the start. Entries that still
/// have an effect are returned again.
fn raft_start(start: consensus::RaftStart) -> consensus::RaftStart {
    let unapplied = start.entries.iter().map(|entry| entry.index).find(|index| *index > start.applied);
    let commit = start.commit.min(start.last_index);
    let applied = unapplied.map_or(commit, Index::prev).min(commit).max(start.applied.min(commit));
    let entries = start.entries.into_iter().filter(|entry| entry.index > applied).collect();
    consensus::RaftStart { commit, applied, entries, ..start }
}
