//! The identity of this process, and the brokers of its cluster.
//!
//! A broker that was away, or is new, may not know members that joined meanwhile. One of them may even lead the partition that
//! it would learn this from. So when an unknown broker connects, the known ones are asked for its address. That address counts
//! until the catalog has the broker. What it sends is checked like everything else.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use arc_swap::ArcSwap;
use caudal_broker_base::ids::NodeId;
use caudal_proto::peer::Hello;
use parking_lot::Mutex;
use uuid::Uuid;

use crate::limits::{KNOWN_BOOTS_MAX, PEERS_INTRODUCED_MAX};
use crate::net::tls::Tls;

/// This process.
#[derive(Debug, Clone)]
pub struct Me {
    /// The identity of its data folder.
    pub uuid: Uuid,
    /// Random for each process: two processes with one `uuid` use two copies of one folder.
    pub boot: Uuid,
    /// HOST:PORT of its peer listener, as others reach it.
    pub peer_address: String,
    /// HOST:PORT for Kafka clients; empty without a Kafka listener.
    pub kafka_address: String,
    /// Whether it serves Kafka consumers of its rack as a follower.
    pub follower_fetching: bool,
    /// The newest command level that it supports.
    pub level: u32,
}

/// Another broker, or this one, as the cluster knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contact {
    /// Its identity; `None` if only its number is known yet.
    pub uuid: Option<Uuid>,
    /// HOST:PORT of its peer listener.
    pub address: String,
}

/// The cluster as far as this broker knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Membership {
    /// `None` as long as this broker belongs to no cluster.
    pub cluster: Option<Uuid>,
    /// This broker's number, once it has one.
    pub node: Option<NodeId>,
    /// All brokers, this one among them.
    pub nodes: BTreeMap<NodeId, Contact>,
    /// The lowest number that was not given to a broker yet, as far as is known.
    pub next_node: NodeId,
    /// The command level that the cluster uses, as far as is known.
    pub level: u32,
}

impl Membership {
    /// The addresses of the other brokers.
    pub(super) fn addresses(&self) -> BTreeMap<NodeId, String> {
        let others = self.nodes.iter().filter(|(node, _)| Some(**node) != self.node);
        others.map(|(node, contact)| (*node, contact.address.clone())).collect()
    }
}

/// Read by every connection, written when the cluster changes.
#[derive(Debug)]
pub struct Directory {
    me: Me,
    tls: Arc<Tls>,
    /// Includes brokers and addresses that are not in the catalog yet.
    membership: ArcSwap<Membership>,
    new_addresses: Mutex<NewAddresses>,
    /// The other brokers' Kafka listeners, as they reported them last.
    kafka: Mutex<BTreeMap<NodeId, KafkaListener>>,
    /// The processes of members that have connected to this one, newest first.
    boots: Mutex<VecDeque<Uuid>>,
    processes: Mutex<BTreeMap<NodeId, Processes>>,
}

/// The boot ids of another broker's last two processes.
#[derive(Debug, Default)]
struct Processes {
    latest: Option<Uuid>,
    /// Since its last hello, all control connections of `latest` have closed, and its address has refused a new one.
    has_exited: bool,
    previous: Option<Uuid>,
}

#[derive(Debug)]
struct KafkaListener {
    /// Empty if the broker has no listener.
    address: String,
    follower_fetching: bool,
}

/// Brokers and addresses that the catalog does not have yet.
#[derive(Debug, Default)]
struct NewAddresses {
    introduced: BTreeMap<NodeId, Contact>,
    moved: BTreeMap<NodeId, Moved>,
}

/// A broker that answers at another address than the one in the catalog.
#[derive(Debug)]
struct Moved {
    /// The address in the catalog. When that changes, the catalog's counts again.
    from: String,
    to: String,
}

impl Directory {
    /// A directory of a broker that knows no other.
    pub fn new(me: Me, tls: Arc<Tls>) -> Directory {
        Directory {
            me,
            tls,
            membership: ArcSwap::default(),
            new_addresses: Mutex::default(),
            kafka: Mutex::default(),
            boots: Mutex::default(),
            processes: Mutex::default(),
        }
    }

    /// This process.
    pub fn me(&self) -> &Me {
        &self.me
    }

    /// How it proves its identity, and verifies those of others.
    pub fn tls(&self) -> &Arc<Tls> {
        &self.tls
    }

    /// The cluster.
    pub fn membership(&self) -> Arc<Membership> {
        self.membership.load_full()
    }

    /// The address of another broker for Kafka clients, as it reports it.
    pub fn kafka_address(&self, node: NodeId) -> Option<String> {
        let known = self.kafka.lock();
        known.get(&node).map(|it| &it.address).filter(|address| !address.is_empty()).cloned()
    }

    /// Whether another broker serves Kafka consumers as a follower.
    pub fn has_follower_fetching(&self, node: NodeId) -> bool {
        self.kafka.lock().get(&node).is_some_and(|it| it.follower_fetching && !it.address.is_empty())
    }

    /// Stores what a member reports about its process and its Kafka listener.
    pub(super) fn note_hello(&self, node: NodeId, hello: &Hello) {
        let (address, follower_fetching) = (hello.kafka_address.clone(), hello.follower_fetching);
        self.kafka.lock().insert(node, KafkaListener { address, follower_fetching });

        let boot = Uuid::from_slice(&hello.boot_id).ok();
        let mut all = self.processes.lock();
        let processes = all.entry(node).or_default();
        if processes.latest != boot {
            processes.previous = std::mem::replace(&mut processes.latest, boot);
        }
        processes.has_exited = false;
    }

    pub(super) fn note_exit(&self, node: NodeId) {
        self.processes.lock().entry(node).or_default().has_exited = true;
    }

    /// The latest processes of other brokers that are known to have exited, with their boot ids. One that is merely silent may
    /// still run, and is not among them.
    pub fn exited_processes(&self) -> Vec<(NodeId, Uuid)> {
        let mut exited = Vec::new();
        for (node, processes) in self.processes.lock().iter() {
            let latest = processes.latest.filter(|_| processes.has_exited);
            exited.extend(processes.previous.into_iter().chain(latest).map(|boot| (*node, boot)));
        }
        exited
    }

    /// Whether a member has sent a hello since this process started.
    pub(super) fn has_greeted(&self, node: NodeId) -> bool {
        self.kafka.lock().contains_key(&node)
    }

    pub(super) fn note_boot(&self, boot: Uuid) {
        let mut boots = self.boots.lock();
        boots.retain(|known| *known != boot);
        boots.push_front(boot);
        boots.truncate(KNOWN_BOOTS_MAX);
    }

    /// Whether the boot id is that of this process, or of a member that has connected to it.
    pub fn knows_boot(&self, boot: Uuid) -> bool {
        boot == self.me.boot || self.boots.lock().contains(&boot)
    }

    /// Whether a broker with this identity belongs to the cluster.
    pub fn knows(&self, node: NodeId, uuid: Uuid) -> bool {
        let membership = self.membership.load();
        membership.nodes.get(&node).is_some_and(|known| known.uuid.is_none_or(|known| known == uuid))
    }

    /// Takes in the members from the catalog, and forgets reported brokers that it settles. Returns the membership before and
    /// after.
    pub(super) fn set(&self, mut membership: Membership) -> (Arc<Membership>, Arc<Membership>) {
        let mut new_addresses = self.new_addresses.lock();
        let NewAddresses { introduced, moved } = &mut *new_addresses;
        introduced.retain(|node, _| *node >= membership.next_node && !membership.nodes.contains_key(node));
        membership.nodes.extend(introduced.iter().map(|(node, contact)| (*node, contact.clone())));
        moved.retain(|node, moved| {
            let contact = membership.nodes.get_mut(node).filter(|contact| contact.address == moved.from);
            contact.map(|contact| contact.address.clone_from(&moved.to)).is_some()
        });
        self.swap(membership)
    }

    /// Adds a broker that others report. Returns the membership before and after. `None` if nothing changes: the broker is
    /// known, only the catalog may speak of its number, or there are too many already.
    pub(super) fn introduce(
        &self,
        node: NodeId,
        contact: Contact,
    ) -> Option<(Arc<Membership>, Arc<Membership>)> {
        let mut new_addresses = self.new_addresses.lock();
        let mut membership = Membership::clone(&self.membership());
        if node < membership.next_node || new_addresses.introduced.len() >= PEERS_INTRODUCED_MAX {
            return None;
        }
        let Entry::Vacant(unknown) = membership.nodes.entry(node) else { return None };
        new_addresses.introduced.insert(node, contact.clone());
        unknown.insert(contact);
        Some(self.swap(membership))
    }

    /// Notes that a broker answers at `address`, which counts until the catalog has a new one. Returns the membership before
    /// and after.
    pub(super) fn moved(&self, node: NodeId, address: &str) -> Option<(Arc<Membership>, Arc<Membership>)> {
        let mut new_addresses = self.new_addresses.lock();
        let mut membership = Membership::clone(&self.membership());
        let contact = membership.nodes.get_mut(&node).filter(|contact| contact.address != address)?;
        let before = std::mem::replace(&mut contact.address, address.to_owned());
        new_addresses.moved.entry(node).or_insert(Moved { from: before, to: String::new() }).to =
            address.to_owned();
        Some(self.swap(membership))
    }

    fn swap(&self, membership: Membership) -> (Arc<Membership>, Arc<Membership>) {
        let after = Arc::new(membership);
        (self.membership.swap(Arc::clone(&after)), after)
    }
}
