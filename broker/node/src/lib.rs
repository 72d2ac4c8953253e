//! The state machine of one shard. It has no clock, disk, network or randomness: the runtime provides them.
//!
//! ```text
//!              Input                                       Output
//!   shell ───────────────▶ Node::handle(now, …, disk)
//!         ◀─────────────── Node::poll(now, disk) ─────────▶ Persist, Open, Effect: Reply, Publish, Send, …
//! ```
//!
//! The runtime passes in any number of inputs, calls [`Node::begin_pass`], and drains [`Node::poll`] until it returns `None`:
//! that is a pass. The batches of one pass are written together. A broker has one state machine for each shard; they
//! communicate only through [`Effect::ToShard`].
//!
//! # Invariants
//! * The same inputs give the same outputs.
//! * A refused request changes nothing.
//! * A batch is answered when it is as durable as its `acks` demand, and a duplicate not before its original.
//! * A panic in one partition refuses that partition's waiting requests and affects no other. The partition is opened again
//!   once.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod assignment;
mod cluster;
mod confirmation;
pub mod consensus;
mod control;
mod controller;
mod coordinator;
mod deletions;
pub mod demotion;
mod dirty;
mod disk_watch;
mod election_log;
mod event;
mod identity;
pub mod limits;
mod partition;
mod placement;
mod producer_budget;
mod recovery;
mod replicated;
mod reply;
mod reports;
mod shard_memory;
mod shard_message;
mod shard_state;
mod sharding;
mod stats;
mod tier_event;
mod transaction_messages;
mod waiting_batches;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

pub use caudal_broker_balancer as balancer;
use caudal_broker_base::by_partition::PartitionMap;
use caudal_broker_base::ids::{Index, NodeId, PartitionId, ReplicaId, ShardId, TopicId};
use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_log::Entry;
use caudal_broker_state::{Budgets, ReplicaLimit, TopicConfig, TopicDefaults};
use caudal_proto::peer;

use crate::limits::{EAGER_ANNOUNCEMENT_TICKS, HAND_OVER_TICKS};
use control::Control;
pub use control::{Applied, Probe};
pub use coordinator::expiry::Evictions;
pub use election_log::{Cause, Election, Elections, Step};
pub use event::{
    AWAITS_ADOPTION, Acks, Batch, BatchTransaction, CONTROL_LOST_END, Call, CleanOrder, CleanOutput,
    DiskSpace, Effect, FirstSequence, Guard, Import, Input, LogEvent, Marks, NO_ROOM_FOR_LOG, Now, Output,
    ReplicaStart, Ticket,
};
pub use identity::{Founder, Identity};
use partition::Partition;
pub use partition::holds::{Expired, Release};
pub use partition::{RepairPeers, RepairStatus, producer_to_peer, producers_of, start_of, voters_of};
pub use placement::ReplicaPlacement;
pub use reply::{Published, Receipt, Reply, Voter};
pub use shard_memory::ShardMemory;
pub use shard_message::ShardMessage;
use shard_state::ShardState;
pub use sharding::shard_of;
pub use stats::{Lag, Led, ShardStats};
pub use tier_event::{
    CheckCause, TierConditions, TierDone, TierEvent, TierFailure, TierJob, TierOrder, TierOutput, TierWork,
};
use waiting_batches::{ProduceCall, WaitingBatches};

/// What a state machine starts with.
#[derive(Debug, Clone)]
pub struct Options {
    /// This shard.
    pub shard: ShardId,
    /// The number of shards.
    pub shards: u32,
    /// The seed of the election timeouts.
    pub seed: u64,
    /// A number that no other start of any broker has. A sole voter derives its producer ids from it.
    pub run_id: u64,
    /// Who this broker is.
    pub identity: Identity,
    /// The defaults of new topics.
    pub defaults: TopicDefaults,
    pub budgets: Budgets,
    pub memory: ShardMemory,
    /// How many commands a state machine applies between two snapshots.
    pub snapshot_entries: u64,
    /// From how many replicas on this shard its idle partitions rest.
    pub resting_from: usize,
    /// How many partitions for consumer groups a new cluster creates; 0 for none.
    pub group_partitions: i32,
    /// How many replicas this broker can hold. The other brokers are assumed to have the same limit.
    pub replica_limit: ReplicaLimit,
    /// Whether consumers read from followers, which must then learn of each commit at once.
    pub follower_fetching: bool,
}

/// The state machine of one shard. It passes each input to the partition that it concerns, and decides what concerns several.
pub struct Node {
    options: Options,
    partitions: PartitionMap<Partition>,
    /// What the partitions share.
    shard: ShardState,
    waiting: WaitingBatches,
    /// The catalog; only on the first shard.
    control: Option<Control>,
    /// Used only on the first shard.
    confirmations: confirmation::Confirmations,
    /// How many incarnations of partitions have begun.
    incarnations: u64,
    /// The tick at which the broker began to stop.
    stopped_at: u64,
    /// Whether the last report had any replicas.
    reported: bool,
}

impl Node {
    /// A state machine without partitions, except for the control partition on the first shard.
    pub fn new(options: Options) -> Node {
        let mut node = Node {
            partitions: PartitionMap::default(),
            shard: ShardState {
                shards: options.shards,
                budgets: options.budgets,
                memory: options.memory,
                recent: Arc::new(consensus::RecentBudget::new(options.memory.recent_bytes)),
                follower_fetching: options.follower_fetching,
                ..ShardState::default()
            },
            waiting: WaitingBatches::default(),
            control: (options.shard == ShardId(0)).then(Control::default),
            confirmations: Default::default(),
            incarnations: 0,
            stopped_at: 0,
            reported: false,
            options,
        };
        if node.control.is_some() {
            let placement = Arc::new(node.control_placement());
            let config = Arc::new(TopicConfig::default());
            node.assign(PartitionId::CONTROL, placement, config, "__control".into());
        }
        node
    }

    /// Handles one input. Drain [`Node::poll`] after the last one of a pass.
    pub fn handle(&mut self, now: Now, input: Input, disk: &mut dyn DiskSpace) {
        match input {
            Input::Tick => self.tick(now, disk),
            Input::Verdict(verdict) => self.apply_verdict(*verdict),
            Input::Usage(usage) => self.report_usage(usage),
            Input::Release(release) => self.release(now, &release, disk),
            Input::Call(ticket, call) => self.call(now, ticket, call, disk),
            Input::Opened(partition, replica_start) => self.opened(now, partition, *replica_start),
            Input::Log(partition, event) => self.log_event(now, partition, event, disk),
            Input::Peer { from, message } => self.peer_message(now, from, message, disk),
            Input::Heartbeats { from, heartbeats } => {
                for heartbeat in &heartbeats {
                    let id = PartitionId::of_beat(heartbeat);
                    self.guarded(now, id, |node| {
                        node.with(id, |partition, shard| partition.hear(from, heartbeat, shard));
                        Ok(())
                    });
                }
            }
            Input::Statuses { statuses, .. } => self.statuses(now, &statuses, disk),
            Input::PeerUp(node) => {
                self.partitions.values_mut().for_each(|partition| partition.wake(&self.shard));
                self.shard.down.remove(&node);
                self.shard.has_peers = true;
                self.tell_anew();
            }
            Input::PeerDown(node) => {
                // Ticks until now count normally. From now on, partitions led by that broker elect sooner.
                self.partitions.values_mut().for_each(|partition| partition.wake(&self.shard));
                self.shard.down.insert(node);
                if let Some(control) = &mut self.control {
                    control.heard.forget_broker(&control.catalog, node);
                }
            }
            Input::Dropped { partition, replica } => {
                self.with(partition, |partition, shard| partition.dropped(replica, shard));
            }
            Input::Shard(message) => self.shard_message(now, message, disk),
            Input::Stop => {
                (self.shard.stopping, self.stopped_at) = (true, self.shard.ticks);
                self.partitions.values_mut().for_each(|partition| partition.end_watches(&mut self.shard));
                self.look_after_partitions();
            }
        }
    }

    /// Passes a request to the partition that it concerns.
    fn call(&mut self, now: Now, ticket: Ticket, call: Call, disk: &mut dyn DiskSpace) {
        match call {
            Call::Produce { partition: id, batch, acks } => {
                self.produce(
                    now,
                    id,
                    ProduceCall { ticket, batch, acks, arrival_tick: self.shard.ticks },
                    disk,
                );
            }
            Call::Import(id, import) => {
                let begun = self
                    .find(id)
                    .and_then(|(partition, shard)| partition.import(now, ticket, import, disk, shard));
                if let Err(refusal) = begun {
                    self.shard.reply(ticket, Reply::Imported(Err(refusal)));
                }
            }
            Call::Trim { partition: id, before, validate_only } => match self.find(id) {
                Ok((partition, shard)) => partition.trim(now, ticket, before, validate_only, disk, shard),
                Err(refusal) => self.shard.reply(ticket, Reply::Trimmed(Err(refusal))),
            },
            Call::SkipLost { partition: id, validate_only } => {
                let lost =
                    self.find(id).and_then(|(partition, shard)| partition.skip_lost(validate_only, shard));
                self.shard.reply(ticket, Reply::Skipped(lost));
            }
            Call::Producers(id) => {
                let producers = self.find(id).and_then(|(partition, _)| partition.producers());
                self.shard.reply(ticket, Reply::Producers(producers));
            }
            Call::AbortTransaction { partition: id, producer } => match self.find(id) {
                Ok((partition, shard)) => partition.abort_transaction(now, ticket, producer, disk, shard),
                Err(refusal) => self.shard.reply(ticket, Reply::Produced(Err(refusal))),
            },
            Call::Control(request) => self.control_request(now, ticket, request, disk),
            Call::Group { partition: id, request } => match self.find(id) {
                Ok((partition, shard)) => partition.group_request(now, ticket, request, shard),
                Err(_) => {
                    let refusal = GroupRefusal::NotCoordinator { leader: None, address: None };
                    self.shard.reply(ticket, Reply::Group(Err(refusal.into())));
                }
            },
            Call::Confirm(id) => match self.find(id) {
                Ok((partition, shard)) => partition.confirm(ticket, shard),
                Err(_) => self.shard.reply(ticket, Reply::Confirmed(Err(Refusal::LeaderNotReady))),
            },
            Call::Transfer { partition: id, to } => {
                let begun = self.find(id).and_then(|(partition, shard)| partition.transfer(to, shard));
                self.shard.reply(ticket, Reply::Transferring(begun));
            }
            Call::Recover { topic, partition, validate_only, conflict } => {
                self.recover(now, ticket, (&topic, partition, conflict), validate_only, disk);
            }
        }
    }

    fn release(&mut self, now: Now, release: &Release, disk: &mut dyn DiskSpace) {
        self.shard.overflowing.clone_from(&release.overflowing);
        for (&id, &to) in &release.log_starts {
            self.guarded(now, id, |node| {
                node.with(id, |partition, shard| partition.release(now, to, disk, shard));
                Ok(())
            });
        }
    }

    fn log_event(&mut self, now: Now, id: PartitionId, event: LogEvent, disk: &mut dyn DiskSpace) {
        match &event {
            LogEvent::Persisted { .. } => self.shard.demotion.disk.moved(),
            LogEvent::SnapshotWanted(last) if id == PartitionId::CONTROL => {
                let replica = self.partitions.get(&id).and_then(Partition::replica);
                if let Some((control, replica)) = self.control.as_mut().zip(replica) {
                    self.shard.outputs.extend(control.catalog.snapshot_up_to(id, replica, *last));
                }
            }
            LogEvent::SnapshotDone { index, done } if id == PartitionId::CONTROL => {
                if let Some(control) = &mut self.control {
                    control.catalog.snapshot_done(*index, *done);
                }
            }
            _ => {}
        }
        self.guarded(now, id, |node| {
            node.with(id, |partition, shard| partition.log_event(now, event, disk, shard));
            Ok(())
        });
    }

    /// Begins a pass that serves at most this many partitions.
    pub fn begin_pass(&mut self, turns: usize) {
        self.shard.dirty.begin_pass(turns);
    }

    /// Sets whether a round is at the disk. Until it ends, writes that only the next round could complete may wait.
    pub fn set_round_running(&mut self, is_running: bool) {
        self.shard.dirty.set_round_running(is_running);
    }

    /// Whether the partition has a replica on this shard.
    pub fn has(&self, partition: PartitionId) -> bool {
        self.partitions.contains_key(&partition)
    }

    /// Whether partitions wait for the next pass.
    pub fn has_more(&self) -> bool {
        !self.shard.dirty.is_empty()
    }

    /// The next output of this pass.
    pub fn poll(&mut self, now: Now, disk: &mut dyn DiskSpace) -> Option<Output> {
        loop {
            if let Some(output) = self.shard.outputs.pop_front() {
                return Some(output);
            }
            let Some(partition) = self.shard.dirty.next() else {
                if std::mem::take(&mut self.shard.has_committed) {
                    self.admit_waiting(now, disk);
                    continue;
                }
                if self.shard.deletions.begin_request() {
                    let message = ShardMessage::ConfirmCatalog(self.options.shard);
                    return Some(Output::Effect(Effect::ToShard { shard: ShardId(0), message }));
                }
                let heartbeats = self.shard.heartbeats.pop_first();
                return heartbeats
                    .map(|(to, heartbeats)| Output::Effect(Effect::Heartbeats { to, heartbeats }));
            };
            self.guarded(now, partition, |node| node.take_turn(now, partition, disk));
        }
    }

    /// Whether everything that was begun is finished.
    pub fn is_settled(&self) -> bool {
        let hands_over = self.shard.ticks - self.stopped_at < HAND_OVER_TICKS
            && self.partitions.values().any(Partition::leads_others);
        !hands_over
            && self.waiting_bytes() == 0
            && self.shard.dirty.is_empty()
            && self.shard.outputs.is_empty()
            && self.partitions.values().all(Partition::is_settled)
    }

    /// The commit indexes that are not stored yet: with them the next start publishes what this one did.
    pub fn commits_to_keep(&mut self) -> Vec<(PartitionId, Index)> {
        let partitions = self.partitions.iter_mut();
        partitions.filter_map(|(id, partition)| Some((*id, partition.commit_to_keep()?))).collect()
    }

    /// Takes the steps of elections since the last call. There is a limit for steps that are never taken.
    pub fn take_elections(&mut self) -> Vec<Election> {
        self.shard.elections.take()
    }

    /// A tenth of a second has passed.
    fn tick(&mut self, now: Now, disk: &mut dyn DiskSpace) {
        let shard = &mut self.shard;
        shard.ticks += 1;
        let stood_still = shard.has_stood_still(now);
        let pause_ms = if shard.ticks == 1 { 0 } else { now.mono_ms.saturating_sub(shard.ticked_ms) };
        shard.ticked_ms = now.mono_ms;
        shard.is_crowded = self.partitions.len() >= self.options.resting_from;
        if !shard.stopping {
            for partition in self.partitions.of_topic_mut(TopicId::GROUPS) {
                partition.tick_coordinator(now, stood_still, shard);
            }
        }
        let mut waits = false;
        for partition in self.partitions.values_mut() {
            waits |= partition.tick(shard);
        }
        shard.demotion.note_tick(now, pause_ms);
        if shard.demotion.disk.tick(waits) {
            shard.outputs.push_back(Output::DiskStalled(shard.demotion.disk.is_stalled()));
            self.update_candidacy();
        }
        self.expire_waiting(now, disk);
        if self.shard.is_second() || self.shard.ticks < EAGER_ANNOUNCEMENT_TICKS {
            self.announce();
        }
        self.guarded(now, PartitionId::CONTROL, |node| {
            node.reconcile(now, disk);
            node.advance_confirmation(now);
            Ok(())
        });
        if self.shard.is_second() {
            self.look_after_partitions();
            self.tell_reports();
            self.report();
            self.partitions.values_mut().for_each(|partition| partition.end_second(&self.shard));
        }
    }

    /// Called once a second: each leader maintains its partition, and sends its status to the other brokers.
    fn look_after_partitions(&mut self) {
        let mut handed_over = false;
        let mut statuses = Vec::new();
        for partition in self.partitions.values_mut() {
            statuses.extend(partition.look_after(&mut handed_over, &mut self.shard));
        }
        if !statuses.is_empty() {
            self.shard.tell(Effect::Statuses(statuses));
        }
    }

    /// Makes leaders send their status again, since a broker may have missed it.
    fn tell_anew(&mut self) {
        self.partitions.values_mut().for_each(Partition::tell_anew);
    }

    fn opened(&mut self, now: Now, id: PartitionId, replica_start: ReplicaStart) {
        self.incarnations += 1;
        let (incarnation, seed) = (self.incarnations, self.options.seed);
        let Ok((partition, shard)) = self.find(id) else { return };
        if let Err(why) = partition.opened(&replica_start, incarnation) {
            return partition.close(&why, shard);
        }
        if replica_start.quarantined {
            return partition.quarantine(&replica_start, shard);
        }
        let draw =
            crc32fast::hash(&[&id.to_bytes()[..], &seed.to_le_bytes(), &incarnation.to_le_bytes()].concat());
        self.guarded(now, id, |node| {
            if id == PartitionId::CONTROL {
                node.control_opened(&replica_start)?;
            }
            if let Ok((partition, shard)) = node.find(id) {
                partition.start(replica_start, u64::from(draw), shard)?;
            }
            if id == PartitionId::CONTROL {
                // The voters are known from now on.
                node.members_changed();
            }
            Ok(())
        });
        self.shard.dirty.insert(id);
    }

    fn shard_message(&mut self, now: Now, message: ShardMessage, disk: &mut dyn DiskSpace) {
        match message {
            ShardMessage::Transaction(id, message) => self.transaction_message(now, id, *message, disk),
            ShardMessage::Assign { partition, placement, config, topic, .. } => {
                self.assign(partition, placement, config, topic);
            }
            ShardMessage::Delete { partition, replica, is_replaced } => {
                self.remove(partition, replica, is_replaced)
            }
            ShardMessage::Registered(node) => {
                self.shard.node = Some(node);
                self.shard.dirty.extend(self.partitions.keys());
                self.shard.tell(Effect::Registered(node));
                self.tell_anew();
            }
            ShardMessage::Draining { unfit, leaving } => {
                self.shard.unfit = unfit;
                self.shard.leaving = leaving;
            }
            ShardMessage::Topics(topics) => {
                self.shard.caught_up_catalog = None;
                self.shard.topics = Some(topics);
            }
            ShardMessage::CaughtUp(catalog) => {
                self.shard.is_caught_up = true;
                self.shard.caught_up_catalog = Some(Arc::clone(&catalog));
                self.shard.outputs.push_back(Output::RemoveLeftovers(catalog));
            }
            ShardMessage::ConfirmCatalog(shard) => self.request_confirmation(now, shard),
            ShardMessage::CatalogConfirmed => {
                for ((id, target), deletion) in self.shard.deletions.take_confirmed() {
                    self.guarded(now, id, |node| {
                        node.with(id, |partition, shard| {
                            partition.delete(now, target, &deletion, disk, shard)
                        });
                        Ok(())
                    });
                }
            }
            ShardMessage::Hold { partition, replica } => {
                self.with(partition, |partition, shard| partition.hold(replica, shard));
            }
            ShardMessage::Reports { shard, reports } => self.own_reports(shard, reports),
        }
    }

    fn transaction_message(
        &mut self,
        now: Now,
        id: PartitionId,
        message: peer::Transaction,
        disk: &mut dyn DiskSpace,
    ) {
        if message.kind() == peer::TransactionKind::Mark {
            self.admit_before_marker(now, id, message.producer_id, disk);
        }
        self.guarded(now, id, |node| {
            node.with(id, |partition, shard| partition.transaction_message(now, message, disk, shard));
            Ok(())
        });
    }

    /// Handles a message of another broker. Some are for the state of the control partition, all others for a replica.
    fn peer_message(
        &mut self,
        now: Now,
        from: NodeId,
        mut message: Box<peer::Message>,
        disk: &mut dyn DiskSpace,
    ) {
        let Some(id) = PartitionId::of_fields(&message.topic_id, message.partition) else { return };
        if !self.partitions.contains_key(&id) {
            return;
        }
        if let Some(message) = message.transaction.take() {
            return self.transaction_message(now, id, *message, disk);
        }
        if let Some(said) = message.announce.take() {
            return self.announced(now, id, from, *said, disk);
        }
        if let Some(confirmation) = message.confirmation.take() {
            return self.receive_confirmation(from, *confirmation);
        }
        if let Some(usage) = message.usage.take() {
            return self.usage_from(from, *usage);
        }
        if message.hold.is_some() {
            self.with(id, |partition, shard| partition.hold(ReplicaId(message.to), shard));
            return;
        }
        if !message.reports.is_empty() {
            return self.reports_from(id, from, message.reports);
        }
        self.guarded(now, id, |node| match node.find(id) {
            Ok((partition, shard)) => partition.receive(from, message, disk, shard),
            Err(_) => Ok(()),
        });
    }

    /// A partition's turn: carries out what Raft wants done, applies committed entries, and answers requests.
    fn take_turn(&mut self, now: Now, id: PartitionId, disk: &mut dyn DiskSpace) -> Result<(), String> {
        let Ok((partition, shard)) = self.find(id) else { return Ok(()) };
        let Some(drained) = partition.drain(now, shard)? else { return Ok(()) };
        for command in &drained.commands {
            self.apply_command(now, id, command)?;
        }
        let Ok((partition, shard)) = self.find(id) else { return Ok(()) };
        partition.answer(now, shard);
        partition.abort_lost_transactions(now, disk, shard);
        if id == PartitionId::CONTROL {
            self.publish_catalog();
            self.leadership_confirmed(&drained.confirmed);
        }
        let control = self.control.as_ref().filter(|_| id == PartitionId::CONTROL);
        let catalog = control.map(|control| &control.catalog);
        if let Some(partition) = self.partitions.get_mut(&id) {
            partition.end_turn(drained, catalog, &mut self.shard);
            partition.coordinator_turn(now, self.options.snapshot_entries, disk, &mut self.shard);
        }
        if id == PartitionId::CONTROL {
            self.control_turn(now, disk);
            self.advance_confirmation(now);
        }
        Ok(())
    }

    /// Applies a committed command to the state machine of its partition.
    fn apply_command(&mut self, now: Now, id: PartitionId, entry: &Entry) -> Result<(), String> {
        match (id.topic, self.find(id)) {
            (TopicId::CONTROL, _) => self.apply_to_catalog(entry),
            (TopicId::GROUPS, Ok((partition, shard))) => partition.apply_to_groups(now, entry, shard),
            _ => Err(format!("entry {} is a command, and the partition has no state machine", entry.index)),
        }
    }

    /// A partition with a replica on this shard, and the shard's shared state.
    ///
    /// # Errors
    /// There is no such partition.
    fn find(&mut self, id: PartitionId) -> Result<(&mut Partition, &mut ShardState), Refusal> {
        match self.partitions.get_mut(&id) {
            Some(partition) => Ok((partition, &mut self.shard)),
            None => Err(Refusal::UnknownPartition { topic: id.topic.to_string(), partition: id.partition }),
        }
    }

    fn with(&mut self, id: PartitionId, act: impl FnOnce(&mut Partition, &mut ShardState)) {
        if let Some(partition) = self.partitions.get_mut(&id) {
            act(partition, &mut self.shard);
        }
    }

    /// Runs a step of one partition. A panic or an error stops that partition and no other.
    fn guarded(&mut self, now: Now, id: PartitionId, step: impl FnOnce(&mut Node) -> Result<(), String>) {
        match catch_unwind(AssertUnwindSafe(|| step(self))) {
            Ok(Ok(())) => {}
            Ok(Err(why)) => self.with(id, |partition, shard| partition.close(&why, shard)),
            Err(_) => self.with(id, |partition, shard| partition.reopen(now, shard)),
        }
    }
}
