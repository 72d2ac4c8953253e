//! The network between hosts, and the brokers' failure detectors. Messages are addressed to node ids, so a wiped host receives
//! nothing that was meant for its predecessor.

use std::collections::BTreeMap;

use caudal_broker::ids::{NodeId, PartitionId, ReplicaId};
use caudal_broker::node::Input;
use caudal_broker::shard::ShardInput;

use super::cluster::{Cluster, SECOND};
use crate::network::Letter;

/// In larger clusters only the controller receives statuses, because broadcasts would dominate the cost of a run.
const BROADCAST_HOSTS_MAX: usize = 20;

#[derive(Default)]
pub(super) struct Links {
    /// Senders, receivers and messages, by the tick of their arrival.
    in_flight: BTreeMap<u64, Vec<(NodeId, NodeId, Letter)>>,
    /// Whether messages are lost, delayed and reordered.
    pub(super) are_faulty: bool,
    /// Whether the failure detectors need an update.
    pub(super) have_changed: bool,
}

impl Cluster {
    fn reaches(&self, from: usize, to: NodeId) -> bool {
        let is_connected = |at: usize| self.hosts[at].isolated_until <= self.ticks;
        is_connected(from) && self.running.get(&to).is_some_and(|at| is_connected(*at))
    }

    pub(super) fn detect_failures(&mut self) {
        if !std::mem::take(&mut self.links.have_changed) {
            return;
        }
        let (now, last) = (self.now(), (self.catalog.next_node().0 - 1).max(self.running.len() as i32));
        for (own, at) in self.running.clone() {
            for peer in (1..=last).map(NodeId).filter(|peer| *peer != own) {
                let (is_up, host) = (self.reaches(at, peer), &mut self.hosts[at]);
                if host.peers.insert(peer, is_up) != Some(is_up)
                    && let Some(broker) = &mut host.broker
                {
                    let input = if is_up { Input::PeerUp } else { Input::PeerDown };
                    broker.input_all(now, &|| ShardInput::Machine(input(peer)));
                }
            }
        }
    }

    /// Sends the output of a broker. Returns whether there was any.
    pub(super) fn send_from(&mut self, at: usize) -> bool {
        let Some(broker) = &mut self.hosts[at].broker else { return false };
        if broker.letters.is_empty() && broker.beats.is_empty() && broker.statuses.is_empty() {
            return false;
        }
        let (messages, beats) = (std::mem::take(&mut broker.letters), std::mem::take(&mut broker.beats));
        for statuses in std::mem::take(&mut broker.statuses) {
            let receivers: Vec<usize> = match self.hosts.len() > BROADCAST_HOSTS_MAX {
                true => self.leader(PartitionId::CONTROL).into_iter().collect(),
                false => self.running.values().copied().collect(),
            };
            for to in receivers.into_iter().filter(|to| *to != at) {
                self.send(at, self.hosts[to].volume.identity.node, Letter::Statuses(statuses.clone()));
            }
        }
        messages.into_iter().for_each(|(to, message)| self.send(at, to, Letter::Message(message)));
        beats.into_iter().for_each(|(to, beat)| self.send(at, to, Letter::Beat(beat)));
        true
    }

    fn send(&mut self, at: usize, to: NodeId, letter: Letter) {
        if !self.reaches(at, to) {
            if let Letter::Message(message) = &letter {
                let (partition, replica) = (letter.partition(), ReplicaId(message.to));
                self.input(at, partition, ShardInput::Machine(Input::Dropped { partition, replica }));
            }
            return;
        }
        let mut due = self.ticks;
        if self.links.are_faulty {
            match self.rng.below(100) {
                0 => return,
                1 => due += self.rng.below(3 * SECOND),
                2..10 => due += 1,
                _ => {}
            }
        }
        if matches!(letter, Letter::Statuses(_)) {
            due = due.max(self.hosts[at].statuses_held_until);
        }
        self.links.in_flight.entry(due).or_default().push((self.hosts[at].volume.identity.node, to, letter));
    }

    pub(super) fn deliver(&mut self) {
        while let Some(due) = self.links.in_flight.first_entry().filter(|due| *due.key() <= self.ticks) {
            for (from, to, letter) in due.remove() {
                let Some(&at) = self.running.get(&to) else { continue };
                let id = letter.partition();
                let is_withheld = self.hosts[at].stale_until > self.ticks && id == PartitionId::CONTROL;
                if !is_withheld && let Some(input) = letter.input(from) {
                    self.input(at, id, input);
                }
            }
        }
    }
}
