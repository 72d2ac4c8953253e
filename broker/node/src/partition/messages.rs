//! Messages between a replica and those on other brokers.

use caudal_broker_base::ids::{Index, NodeId, PartitionId, ReplicaId, Term};
use caudal_broker_log::{Kind, RoomFor};
use caudal_broker_state::Catalog;
use caudal_proto::batch::{Header, Marker};
use caudal_proto::peer::{self, Beat};

use super::{OpenReplica, Partition, ReplicaState, entry_bytes};
use crate::event::{DiskSpace, Output};
use crate::placement::ReplicaPlacement;
use crate::replicated::Replicated;
use crate::shard_state::ShardState;

impl Partition {
    /// Handles a message of another broker's replica. If the receiver or the sender is not in the placement, the message is
    /// dropped: it may be late, early or forged. The control partition is an exception. Every broker has a replica of it, and
    /// one that is behind does not know all of them. So an unknown replica is answered at the broker that sent the message.
    ///
    /// # Errors
    /// The leader has a different log: the partition must stop.
    pub(crate) fn receive(
        &mut self,
        from: NodeId,
        mut message: Box<peer::Message>,
        disk: &mut dyn DiskSpace,
        shard: &mut ShardState,
    ) -> Result<(), String> {
        let (id, sender) = (self.id, ReplicaId(message.from));
        let home = self.placement.nodes.get(&sender).copied();
        let is_known = home.map_or(id == PartitionId::CONTROL, |home| home == from);
        let is_meant = self.placement.here == ReplicaId(message.to);
        if !(is_known && is_meant && is_whole(&message)) {
            return Ok(());
        }
        // Even a replica that does not take part in Raft may have the last intact copy of an entry.
        if message.wanted.is_some() || !message.lent.is_empty() || message.lacks > 0 {
            shard.outputs.push_back(Output::RepairMessage(id, message));
            return Ok(());
        }
        if self.live().is_none() {
            self.receive_in_quarantine(&message, shard);
            return Ok(());
        }
        if self.receive_without_raft(&mut message, home.is_some(), shard) {
            return Ok(());
        }
        if let Some(last) = self.replica().and_then(|replica| replica.lost_by_message(&message)) {
            self.lost_entries(last, shard);
            return Ok(());
        }
        if !self.reserve_for(&message.entries, disk) {
            // A follower cannot refuse an entry after Raft has accepted it.
            return Ok(());
        }
        shard.dirty.insert(id);
        if home.is_none() {
            // One for each broker, so that messages cannot make the map grow.
            self.strangers.insert(from, sender);
        }
        let Partition { state: ReplicaState::OpenReplica(live), placement, idle_timer, .. } = self else {
            return Ok(());
        };
        live.catch_up(idle_timer, placement, shard);
        if home.is_some() {
            live.note_sender(sender, Index(message.voters_index), message.slow, !message.lacks_room);
            live.voter_changes.note_epoch(&live.replica, sender, Term(message.term), message.placement_epoch);
        }
        if let Some(snapshot) = &message.snapshot {
            // Raft continues with the first snapshot that it accepts, and the rest of another one would not fit. If this
            // message is dropped, the leader sends it again.
            if live.replica.restarts_log() {
                return Ok(());
            }
            live.arriving = Some(snapshot.clone());
        }
        let (term, commit) = (Term(message.term), Index(message.committed));
        let cleaning = message.cleaning.take().filter(|_| home.is_some());
        let stepped = live.replica.step(*message);
        live.note_cleaning(sender, term, cleaning.as_deref());
        live.high_watermark.note_commit(&live.replica, sender, term, commit);
        if live.replica.leader() == Some(sender) {
            live.end_rest(idle_timer, shard);
        }
        stepped
    }

    /// Handles a message that is not for Raft. Returns whether it was one. `is_placed` says whether the sender is in the placement.
    fn receive_without_raft(
        &mut self,
        message: &mut peer::Message,
        is_placed: bool,
        shard: &mut ShardState,
    ) -> bool {
        let sender = ReplicaId(message.from);
        if let Some(range) = message.clean_range.take() {
            self.receive_clean_range(sender, *range, shard);
        } else if message.written == 0 {
            return false;
        } else if is_placed {
            self.written_elsewhere(sender, Term(message.term), Index(message.written), shard);
        }
        true
    }

    /// Reserves disk space for the entries of a message. Returns whether there is enough.
    fn reserve_for(&mut self, entries: &[peer::Entry], disk: &mut dyn DiskSpace) -> bool {
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, .. } = self else {
            return true;
        };
        let bytes = entries.iter().map(|entry| entry_bytes(entry.data.len())).sum();
        let what = entries.iter().map(|entry| room_for(*id, entry)).max();
        what.is_none_or(|what| live.reserve(*id, bytes, what, placement, disk).is_ok())
    }

    /// Handles a heartbeat of another broker's replica, or an answer to one. The partition takes a turn only if it contains
    /// something new.
    pub(crate) fn hear(&mut self, from: NodeId, heartbeat: &Beat, shard: &mut ShardState) {
        let Partition { id, state: ReplicaState::OpenReplica(live), placement, idle_timer, .. } = self else {
            return;
        };
        let sender = ReplicaId(heartbeat.from);
        if placement.nodes.get(&sender) != Some(&from) || placement.here != ReplicaId(heartbeat.to) {
            return;
        }
        let lost = live.replica.lost_by_heartbeat(Term(heartbeat.term), Index(heartbeat.commit));
        if let Some(last) = lost.filter(|_| !heartbeat.answer) {
            return self.lost_entries(last, shard);
        }
        live.catch_up(idle_timer, placement, shard);
        live.note_sender(sender, Index(heartbeat.voters_index), heartbeat.slow, !heartbeat.lacks_room);
        live.voter_changes.note_epoch(&live.replica, sender, Term(heartbeat.term), heartbeat.placement_epoch);
        live.replica.hear(heartbeat);
        let (term, commit) = (Term(heartbeat.term), Index(heartbeat.committed));
        live.note_cleaning(sender, term, heartbeat.cleaning.as_deref());
        let is_news = live.high_watermark.note_commit(&live.replica, sender, term, commit);
        let rest_ticks = live.hear_of_rest(heartbeat, idle_timer, placement, shard);
        if live.replica.has_messages() {
            live.send_heartbeats(rest_ticks, placement, shard);
        }
        if is_news || live.replica.has_ready() {
            shard.dirty.insert(*id);
        } else if live.replica.leader() == Some(sender) && !id.topic.holds_state() {
            live.idle_if_quiet(idle_timer, placement, shard);
        }
    }

    /// Called when messages to a replica were dropped.
    pub(crate) fn dropped(&mut self, replica: ReplicaId, shard: &mut ShardState) {
        if let Some(live) = self.live_mut() {
            live.replica.unreachable(replica);
        }
        shard.dirty.insert(self.id);
    }

    /// Sends Raft's messages.
    pub(super) fn send(
        &mut self,
        messages: Vec<(peer::Class, peer::Message)>,
        catalog: Option<&Replicated<Catalog>>,
        shard: &mut ShardState,
    ) {
        let ReplicaState::OpenReplica(live) = &self.state else { return };
        for (class, mut message) in messages {
            let to = ReplicaId(message.to);
            let placed = self.placement.nodes.get(&to);
            let stranger =
                || self.strangers.iter().find(|(_, replica)| **replica == to).map(|(node, _)| node);
            let Some(to) = placed.or_else(stranger).copied() else { continue };
            message.voters_index = live.voter_changes.kept_up_to(&live.replica).0;
            if live.replica.is_ready_leader() {
                message.committed = live.replica.commit().0;
            }
            message.placement_epoch = self.placement.epoch;
            message.slow = shard.demotion.is_demoted();
            message.cleaning = live.cleaning_fields();
            message.lacks_room = live.full_disks.is_full(live.replica.id());
            if let Some(raft) = message.snapshot.take() {
                let state = match &live.coordinator {
                    Some(coordinator) => Some(coordinator.groups().to_snapshot()),
                    None => catalog.map(Replicated::to_snapshot),
                };
                // The snapshot may be older than the start of the log by now: Raft will ask again.
                let Some(whole) = live.snapshot(*raft, state) else { continue };
                message.snapshot = Some(Box::new(whole));
            }
            shard.send(to, class, message);
        }
    }
}

impl OpenReplica {
    /// Sends this replica's heartbeats, and its answers to others, with the rest that it offers or accepts.
    pub(super) fn send_heartbeats(
        &mut self,
        rest_ticks: u32,
        placement: &ReplicaPlacement,
        shard: &mut ShardState,
    ) {
        let voters_index = self.voter_changes.kept_up_to(&self.replica).0;
        let committed = if self.replica.is_ready_leader() { self.replica.commit().0 } else { 0 };
        let lacks_room = self.full_disks.is_full(self.replica.id());
        let (slow, cleaning) = (shard.demotion.is_demoted(), self.cleaning_fields());
        for heartbeat in self.replica.heartbeats() {
            if let Some(to) = placement.nodes.get(&ReplicaId(heartbeat.to)) {
                let cleaning = cleaning.clone();
                let heartbeat = Beat {
                    voters_index,
                    placement_epoch: placement.epoch,
                    committed,
                    slow,
                    lacks_room,
                    rest_ticks,
                    cleaning,
                    ..heartbeat
                };
                shard.heartbeats.entry(*to).or_default().push(heartbeat);
            }
        }
    }

    /// Notes the fields that every message of another replica has.
    fn note_sender(&mut self, sender: ReplicaId, voters_index: Index, slow: bool, has_room: bool) {
        self.voter_changes.note_kept_by(sender, voters_index);
        self.leadership.note_slow(sender, slow);
        self.full_disks.note(sender, has_room);
    }
}

/// An empty message from one replica to another.
pub(crate) fn new_message(id: PartitionId, from: ReplicaId, to: ReplicaId) -> peer::Message {
    peer::Message {
        topic_id: bytes::Bytes::copy_from_slice(id.topic.as_bytes()),
        partition: id.partition,
        from: from.0,
        to: to.0,
        ..peer::Message::default()
    }
}

/// Whether an entry of a message counts as records or upkeep when space is reserved. Raft's own entries have no kind.
fn room_for(partition: PartitionId, entry: &peer::Entry) -> RoomFor {
    let kind = match entry.context.first() {
        // A new leader of a guarded partition serves nothing without it.
        Some(byte) if *byte == Kind::Loss as u8 => return RoomFor::Election,
        Some(byte) if *byte == Kind::Batch as u8 && Marker::parse(&entry.data).is_some() => {
            return RoomFor::Upkeep;
        }
        Some(byte) => Kind::from_byte(*byte).unwrap_or(Kind::Batch),
        None if entry.data.is_empty() => Kind::Noop,
        None => Kind::ConfChangeV2,
    };
    RoomFor::entry(kind, partition != PartitionId::CONTROL)
}

/// Whether the batches of a message are unchanged since their producers made them. A follower computes new frame checksums for
/// them, which must not hide damage.
fn is_whole(message: &peer::Message) -> bool {
    message.entries.iter().all(|entry| {
        let is_batch = entry.context.first() == Some(&(Kind::Batch as u8));
        !is_batch || Header::parse(&entry.data).is_ok_and(|header| header.matches(&entry.data).is_ok())
    })
}
