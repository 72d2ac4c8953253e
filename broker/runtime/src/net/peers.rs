//! Connections between the brokers of a cluster: they carry messages of Raft groups, and show which brokers are up.
//!
//! ```text
//!                                      of another broker:
//!   shard 0 ── Peers ─┬─ control ─▶ ┬─▶ the peers' thread ─┬─▶ mailbox of shard 0
//!                     ├─ bulk ────▶ ┘                      └─▶ mailbox of shard 1
//!                     ├─ answers ─▶ ┬─▶ shard 0 itself
//!                     └─ appends ─▶ ┘
//! ```
//!
//! A connection carries envelopes in one direction. Every shard has one to each broker for each class, so that a heartbeat
//! never waits behind entries. All messages that one pass of a shard has for a broker and class travel in one envelope.
//!
//! # Invariants
//! * Sending never waits. Messages that cannot be queued, or that a broken connection leaves behind, are reported as dropped.
//! * Messages of one connection are delivered in order.
//! * Memory is bounded: queues, frames, decoded frames, and what a shard has not taken yet.
//! * Control messages are read even while entries wait for a shard.
//! * Only a member of the cluster with its known identity is accepted, and of two processes with one identity only one.
//! * Over TLS, the identity in a hello is that of the certificate.

pub mod dial;
mod directory;
mod envelope;
mod frame;
mod gather;
mod hello;
mod incoming;
mod link;
mod liveness;
mod missing_links;
mod probes;
mod questions;
mod queues;
mod quotas;
mod reading;
mod socket;
mod trouble;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, ShardId};
use caudal_broker_node::demotion::Monitor;
use caudal_proto::peer::{Beat, Class, Envelope, Message, PartitionStatus};
use parking_lot::Mutex;
use tokio::sync::watch;
use uuid::Uuid;

use super::accepting::{ClientSockets, FromBrokers};
use crate::clock::Clock;
use crate::limits::PEER_DIALS_AT_ONCE;
use crate::mail::mailbox::{Mail, Mailbox};
use crate::mail::peer_event::{PeerEvent, Undelivered};
pub use directory::{Contact, Directory, Me, Membership};
use envelope::{CLASSES, place};
pub use hello::{GreetError, PROTOCOL};
pub use incoming::PeerThread;
use link::{Link, Route};
use liveness::Liveness;
pub(crate) use missing_links::MissingLinks;
pub(crate) use probes::Probers;
pub use questions::{Answering, Newcomers, QuestionConnection, Questions};
use queues::Queues;
pub use queues::{PeerQueues, QueueReading};
use quotas::Quotas;
use trouble::Troubles;

/// A member of another cluster that took this broker for one of its own.
#[derive(Debug, Clone, Copy)]
pub struct Stranger {
    pub cluster: Uuid,
    /// Where its connection came from. The address in its hello is not kept, because the sender chooses it.
    pub host: IpAddr,
    /// When it connected.
    pub mono_ms: u64,
}

/// Shared by the shards of a broker and its peer listener.
#[derive(Debug)]
pub struct Transport {
    directory: Arc<Directory>,
    liveness: Arc<Liveness>,
    pub(crate) monitor: Mutex<Monitor>,
    troubles: Troubles,
    queues: Queues,
    dials: Quotas,
    /// The limit of each queue of entries.
    queue_bytes: usize,
    mailboxes: Arc<[Mailbox]>,
    clock: Clock,
    from_brokers: Arc<FromBrokers>,
    client_sockets: Arc<ClientSockets>,
    /// Set when another broker says that the cluster has removed this one; the text is its message.
    removed: watch::Sender<Option<String>>,
    stranger: Mutex<Option<Stranger>>,
    unknown_member: Mutex<Option<NodeId>>,
}

impl Transport {
    /// Begins without connections. `mailboxes` are those of all shards, in order.
    pub fn new(directory: Arc<Directory>, mailboxes: Arc<[Mailbox]>, clock: Clock) -> Transport {
        let liveness = Arc::new(Liveness::new(Arc::clone(&mailboxes)));
        Transport {
            directory,
            liveness,
            monitor: Mutex::default(),
            troubles: Troubles::default(),
            queues: Queues::default(),
            dials: Quotas::new(PEER_DIALS_AT_ONCE),
            queue_bytes: crate::limits::PEER_QUEUE_BYTES_MAX,
            mailboxes,
            clock,
            from_brokers: Arc::default(),
            client_sockets: Arc::default(),
            removed: watch::Sender::new(None),
            stranger: Mutex::default(),
            unknown_member: Mutex::default(),
        }
    }

    /// Limits the entries that a shard queues for one peer.
    pub fn with_queue_bytes(self, queue_bytes: usize) -> Transport {
        Transport { queue_bytes, ..self }
    }

    /// The known brokers.
    pub fn directory(&self) -> &Arc<Directory> {
        &self.directory
    }

    /// The connections over which other brokers forward requests.
    pub fn forwarding(&self) -> Arc<FromBrokers> {
        Arc::clone(&self.from_brokers)
    }

    /// Those connections, and the sockets of all listeners for clients.
    pub fn client_sockets(&self) -> &Arc<ClientSockets> {
        &self.client_sockets
    }

    /// Sets the members of the cluster; to be called by one thread at a time. If addresses have changed, every shard learns
    /// them. Connections of brokers that are no longer members end with their next envelope.
    pub fn set_membership(&self, membership: Membership) {
        let (before, after) = self.directory.set(membership);
        if before != after {
            self.liveness.retain(|node| after.nodes.contains_key(&node));
            self.tell_addresses(&before, &after);
        }
    }

    /// Sets the brokers of the cluster; see [`Transport::set_membership`].
    pub fn set_nodes(&self, mut nodes: BTreeMap<NodeId, Contact>, next_node: NodeId, level: u32) {
        let known = self.directory.membership();
        // A new broker replays the catalog from its beginning, whose members may all have been replaced since.
        nodes.extend(known.nodes.range(next_node..).map(|(node, contact)| (*node, contact.clone())));
        self.set_membership(Membership { cluster: known.cluster, node: known.node, nodes, next_node, level });
    }

    /// Adds a broker that this one does not know yet, but the cluster does. Known and removed brokers are ignored.
    pub fn introduce(&self, node: NodeId, contact: Contact) {
        let address = contact.address.clone();
        if let Some((before, after)) = self.directory.introduce(node, contact) {
            tracing::info!(%node, address, "discovered a new broker in the cluster");
            self.tell_addresses(&before, &after);
        }
    }

    /// Waits until another broker says that the cluster has removed this one. Returns its message.
    pub async fn removed(&self) -> String {
        let mut removed = self.removed.subscribe();
        // The sender lives as long as `self`, so the wait cannot end in an error.
        let word = removed.wait_for(Option::is_some).await.map(|word| word.clone());
        word.ok().flatten().unwrap_or_default()
    }

    /// The last member of another cluster that has connected. If this broker requires the cluster key, so had that one.
    pub fn last_stranger(&self) -> Option<Stranger> {
        *self.stranger.lock()
    }

    /// The last broker of this cluster that was rejected because its node id is not known here.
    pub fn last_unknown_member(&self) -> Option<NodeId> {
        *self.unknown_member.lock()
    }

    /// Sets which brokers report a hung disk. They count as down, even if one of their shards still sends messages.
    pub(crate) fn set_hung(&self, nodes: BTreeSet<NodeId>) {
        self.liveness.set_hung(nodes);
    }

    /// Members without any connection to them.
    pub fn unreached(&self) -> BTreeMap<NodeId, Contact> {
        let reached = |queues: &PeerQueues| queues.classes.iter().any(|(_, reading)| reading.connected > 0);
        let reached: BTreeSet<NodeId> =
            self.queues().iter().filter(|one| reached(one)).map(|one| one.node).collect();
        let known = self.directory.membership();
        let others =
            known.nodes.iter().filter(|(node, _)| Some(**node) != known.node && !reached.contains(node));
        others.map(|(node, contact)| (*node, contact.clone())).collect()
    }

    /// Notes that a member answers at this address. It counts until the catalog has a new one.
    pub fn moved(&self, node: NodeId, address: &str) {
        if let Some((before, after)) = self.directory.moved(node, address) {
            self.tell_addresses(&before, &after);
        }
    }

    fn tell_addresses(&self, before: &Membership, after: &Membership) {
        let addresses = after.addresses();
        if addresses != before.addresses() {
            let addresses = Arc::new(addresses);
            for mailbox in self.mailboxes.iter() {
                mailbox.post(&mut vec![Mail::Peer(PeerEvent::Addresses(Arc::clone(&addresses)))]);
            }
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.now().mono_ms
    }

    /// The queues for each broker, and how many messages were dropped.
    pub fn queues(&self) -> Vec<PeerQueues> {
        self.queues.read()
    }

    /// Reports dropped messages to a shard.
    fn report(&self, shard: ShardId, to: NodeId, messages: Vec<Undelivered>) {
        if !messages.is_empty() {
            self.queues.dropped(to, messages.len() as u64);
            let dropped = PeerEvent::Dropped { to, messages };
            self.mailboxes[shard.0 as usize].post(&mut vec![Mail::Peer(dropped)]);
        }
    }
}

/// What one shard sends to one broker.
#[derive(Debug)]
struct Outgoing {
    address: String,
    links: [Link; CLASSES.len()],
    gathered: [Vec<Message>; CLASSES.len()],
    beats: Vec<Beat>,
}

/// The sending end of one shard. It belongs to the shard's runtime.
#[derive(Debug)]
pub struct Peers {
    shard: ShardId,
    transport: Arc<Transport>,
    outgoing: BTreeMap<NodeId, Outgoing>,
    statuses: Vec<PartitionStatus>,
    /// Messages to brokers without a known address.
    nowhere: BTreeMap<NodeId, Vec<Undelivered>>,
    gathered: bool,
}

impl Peers {
    /// For a shard that knows no other broker yet.
    pub fn new(shard: ShardId, transport: Arc<Transport>) -> Peers {
        Peers {
            shard,
            transport,
            outgoing: BTreeMap::new(),
            statuses: Vec::new(),
            nowhere: BTreeMap::new(),
            gathered: false,
        }
    }

    /// Sets the members of the cluster, each with the HOST:PORT of its peer listener. Connections to other brokers end, and new
    /// ones begin; this broker itself is ignored. Must be called within the shard's runtime.
    ///
    /// Connecting to a broker begins once [`Transport::set_membership`] knows it.
    pub fn set_addresses(&mut self, addresses: &BTreeMap<NodeId, String>) {
        let myself = self.transport.directory.membership().node;
        self.outgoing.retain(|node, known| {
            Some(*node) != myself && addresses.get(node).is_some_and(|address| *address == known.address)
        });
        for (node, address) in addresses {
            if Some(*node) == myself || self.outgoing.contains_key(node) {
                continue;
            }
            self.transport.liveness.expect(*node, self.transport.now_ms());
            let links = CLASSES.map(|class| {
                let route = Route { shard: self.shard, to: *node, address: address.clone(), class };
                Link::open(route, Arc::clone(&self.transport))
            });
            let outgoing =
                Outgoing { address: address.clone(), links, gathered: Default::default(), beats: Vec::new() };
            self.outgoing.insert(*node, outgoing);
        }
    }

    /// Queues a message. It leaves with the next [`Peers::flush`], after earlier messages to the same broker in the same class.
    pub fn send(&mut self, to: NodeId, class: Class, message: Message) {
        self.gathered = true;
        match self.outgoing.get_mut(&to) {
            Some(outgoing) => outgoing.gathered[place(class)].push(message),
            None => self.nowhere.entry(to).or_default().extend(Undelivered::of(&message)),
        }
    }

    /// Queues heartbeats and answers to them. They are not reported if they are dropped, because the next ones follow soon.
    pub fn heartbeats(&mut self, to: NodeId, mut beats: Vec<Beat>) {
        if let Some(outgoing) = self.outgoing.get_mut(&to) {
            self.gathered = true;
            outgoing.beats.append(&mut beats);
        }
    }

    /// Queues the statuses of partitions that this shard leads, for every broker. They are not reported if they are dropped.
    pub fn statuses(&mut self, statuses: Vec<PartitionStatus>) {
        self.gathered |= !statuses.is_empty();
        self.statuses.extend(statuses);
    }

    /// Passes everything queued to the connections. Returns whether there was anything. Never waits.
    pub fn flush(&mut self) -> bool {
        if !std::mem::take(&mut self.gathered) {
            return false;
        }
        let mut lost = std::mem::take(&mut self.nowhere);
        for (node, outgoing) in &mut self.outgoing {
            for class in CLASSES {
                let messages = std::mem::take(&mut outgoing.gathered[place(class)]);
                let (beats, statuses) = match class {
                    Class::Control => (std::mem::take(&mut outgoing.beats), &self.statuses[..]),
                    _ => Default::default(),
                };
                for (envelope, bytes) in envelope::pack(messages, beats, statuses) {
                    if let Err(Envelope { messages, .. }) = outgoing.links[place(class)].push(envelope, bytes)
                    {
                        let lost = lost.entry(*node).or_default();
                        lost.extend(messages.iter().filter_map(Undelivered::of));
                    }
                }
            }
        }
        self.statuses.clear();
        for (node, messages) in lost {
            self.transport.report(self.shard, node, messages);
        }
        true
    }
}
