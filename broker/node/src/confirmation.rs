//! Confirms that this broker's catalog has every change of a topic that was committed before a shard asked.
//!
//! This is Raft's read index: a majority confirms the controller's leadership, and the broker waits until it has applied the
//! controller's commit index. It needs no clock and writes nothing, so it works when all disks are full.
//!
//! If that takes long, the broker also asks its peers. A peer *relays*: it confirms its own catalog with a later request, and
//! responds with the index of the last change of a topic. A broker that is cut from the controller could not reach the commit index.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::ids::{Index, NodeId, PartitionId, ReplicaId, ShardId, Term};
use caudal_proto::peer;

use crate::Node;
use crate::event::{Effect, Now, Ticket};
use crate::limits::CONFIRMATION_REPEAT_TICKS;
use crate::partition::{Partition, new_message};
use crate::shard_message::ShardMessage;

#[derive(Default)]
pub(crate) struct Confirmations {
    outstanding: Option<Request>,
    /// Those that asked after the outstanding request was first sent.
    waiting: Waiters,
    /// On the controller: each broker's last request, while it waits for a majority.
    received: BTreeMap<NodeId, Received>,
    /// Counts both kinds of requests.
    serial: u64,
}

#[derive(Default)]
struct Waiters {
    shards: BTreeSet<ShardId>,
    /// The brokers for which this one relays, each with the id of its last request.
    peers: BTreeMap<NodeId, u64>,
}

struct Request {
    id: u64,
    waiters: Waiters,
    began_tick: u64,
    /// When to send it again.
    due_tick: u64,
    /// The lowest response. Each one suffices.
    commit: Option<Index>,
}

struct Received {
    id: u64,
    term: Term,
    ticket: Ticket,
}

impl Confirmations {
    fn has_waiting_shard(&self) -> bool {
        !self.waiting.shards.is_empty()
            || self.outstanding.as_ref().is_some_and(|it| !it.waiters.shards.is_empty())
    }
}

impl Node {
    pub(crate) fn request_confirmation(&mut self, now: Now, shard: ShardId) {
        self.confirmations.waiting.shards.insert(shard);
        self.advance_confirmation(now);
    }

    /// For how long deletions have been waiting.
    pub(crate) fn unconfirmed_ticks(&self) -> u64 {
        let state = &self.confirmations;
        let own = state.outstanding.as_ref().filter(|_| state.has_waiting_shard());
        own.map_or(0, |request| self.shard.ticks - request.began_tick)
    }

    /// Called with each tick, and after each turn of the control partition.
    pub(crate) fn advance_confirmation(&mut self, now: Now) {
        let Some(replica) = self.partitions.get(&PartitionId::CONTROL).and_then(Partition::replica) else {
            return;
        };

        // Finish the outstanding request.
        let is_applied = |commit| replica.applied() >= commit && !replica.restarts_log();
        let outstanding = &mut self.confirmations.outstanding;
        let is_confirmed = outstanding.as_ref().is_some_and(|it| it.commit.is_some_and(is_applied));
        let is_waived = self.shard.demotion.verdict().waives_confirmation;
        if let Some(request) = outstanding.take_if(|_| is_confirmed || is_waived) {
            // The shards receive this after the settings that were applied before.
            for shard in request.waiters.shards {
                self.shard.tell(Effect::ToShard { shard, message: ShardMessage::CatalogConfirmed });
            }
            // A waiver applies only to this broker.
            if is_confirmed {
                self.respond_as_relay(request.waiters.peers);
            }
        }

        // Begin the next one. Its id differs from those of earlier processes, whose responses can still arrive.
        let ticks = self.shard.ticks;
        let state = &mut self.confirmations;
        let has_waiting_shard = state.has_waiting_shard();
        if state.outstanding.is_none() && (has_waiting_shard || !state.waiting.peers.is_empty()) {
            state.serial += 1;
            state.outstanding = Some(Request {
                id: (self.options.seed ^ (now.wall_ms.cast_unsigned() << 20)).wrapping_add(state.serial),
                waiters: std::mem::take(&mut state.waiting),
                began_tick: ticks,
                due_tick: ticks,
                commit: None,
            });
        }

        // Send it until it is finished: the link can break between the controller's response and its entries.
        let Some(request) = state.outstanding.as_mut().filter(|it| it.due_tick <= ticks) else { return };
        request.due_tick = ticks + CONFIRMATION_REPEAT_TICKS;
        let message = peer::Confirmation { id: request.id, commit: 0 };
        // A broker that only relays asks no peers, or two of them could keep each other asking.
        let asks_peers = has_waiting_shard && ticks > request.began_tick;
        let controller = self.to_control_leader().map_or(self.options.identity.node, |(_, node)| node);
        let mut receivers = BTreeSet::from([controller]);
        if asks_peers && let Some(control) = &self.control {
            let members = control.catalog.members().map(|member| member.id);
            receivers.extend(members.filter(|node| !self.shard.down.contains(node)));
        }
        for node in receivers {
            self.send_confirmation(node, message);
        }
    }

    fn respond_as_relay(&mut self, peers: BTreeMap<NodeId, u64>) {
        let Some(control) = &self.control else { return };
        // 0 would make it a request.
        let commit = control.topics_changed_at.0.max(1);
        for (node, id) in peers {
            self.send_confirmation(node, peer::Confirmation { id, commit });
        }
    }

    /// Handles a request or a response, from another broker or from this one.
    pub(crate) fn receive_confirmation(&mut self, from: NodeId, message: peer::Confirmation) {
        let peer::Confirmation { id, commit } = message;
        let state = &mut self.confirmations;
        if commit > 0 {
            if let Some(request) = state.outstanding.as_mut().filter(|request| request.id == id) {
                request.commit = Some(Index(request.commit.map_or(commit, |earlier| earlier.0.min(commit))));
                self.shard.dirty.insert(PartitionId::CONTROL);
            }
            return;
        }

        let Some(partition) = self.partitions.get_mut(&PartitionId::CONTROL) else { return };
        let Some(term) = partition.replica().filter(|it| it.is_ready_leader()).map(|it| it.term()) else {
            // The outstanding request may be older than the peer's decision, so the peer waits for the next one.
            if from != self.options.identity.node {
                state.waiting.peers.insert(from, id);
            }
            return;
        };
        if state.received.get(&from).is_some_and(|earlier| earlier.id == id && earlier.term == term) {
            return;
        }
        state.serial += 1;
        // The low half of a client's ticket is the number of a slot, which is never this large.
        let ticket = state.serial << 32 | u64::from(u32::MAX);
        state.received.insert(from, Received { id, term, ticket });
        partition.confirm_leadership(ticket, &mut self.shard);
    }

    /// Responds to the requests for which a majority has confirmed this controller.
    pub(crate) fn leadership_confirmed(&mut self, tickets: &[Ticket]) {
        let Some(replica) = self.partitions.get(&PartitionId::CONTROL).and_then(Partition::replica) else {
            return;
        };
        let commit = replica.commit().0;
        let received = &mut self.confirmations.received;
        let confirmed: Vec<_> =
            received.extract_if(.., |_, request| tickets.contains(&request.ticket)).collect();
        for (node, request) in confirmed {
            assert!(commit > 0, "a confirmed leader has committed an entry");
            self.send_confirmation(node, peer::Confirmation { id: request.id, commit });
        }
    }

    fn send_confirmation(&mut self, to: NodeId, confirmation: peer::Confirmation) {
        if to == self.options.identity.node {
            return self.receive_confirmation(to, confirmation);
        }
        let mut message = new_message(PartitionId::CONTROL, ReplicaId(0), ReplicaId(0));
        message.confirmation = Some(Box::new(confirmation));
        self.shard.send(to, peer::Class::Control, message);
    }
}
