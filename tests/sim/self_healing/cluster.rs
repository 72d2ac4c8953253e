//! The hosts of one run, and the passage of time. Only brokers with input do any work, so idle time is cheap.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker::ids::{NodeId, PartitionId, ReplicaId, TopicId};
use caudal_broker::node::{Call, Identity, Input, Now, Reply, Ticket};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::{self, Catalog, LEVEL, PartitionPlacement, Request};
use caudal_harness::lying_fs::{Crash, LyingFs};

use super::host::{Host, Power, Volume};
use super::invariants::Observed;
use super::links::Links;
use super::load::Load;
use crate::broker::{Broker, NoStart, Profile};
use crate::hosts::{identity, node};
use crate::rng::Rng;

/// In ticks.
pub(super) const SECOND: u64 = 10;

pub(super) const TOPIC: TopicId = TopicId(uuid::Uuid::from_u128(0xca0d_a147));

pub(super) fn partition(partition: i32) -> PartitionId {
    PartitionId { topic: TOPIC, partition }
}

#[derive(Clone, Copy)]
pub(super) struct Layout {
    pub(super) seed: u64,
    pub(super) brokers: usize,
    /// Hosts are assigned to this many racks in turn; 0 for no racks.
    pub(super) racks: usize,
}

impl Layout {
    pub(super) fn of(brokers: usize) -> Layout {
        Layout { seed: 1, brokers, racks: 0 }
    }
}

pub(super) struct Cluster {
    pub(super) layout: Layout,
    pub(super) rng: Rng,
    pub(super) ticks: u64,
    /// How often messages can travel between brokers in one tick.
    pub(super) hops: usize,
    pub(super) hosts: Vec<Host>,
    /// The host of each running broker.
    pub(super) running: BTreeMap<NodeId, usize>,
    /// The newest catalog that a broker has applied.
    pub(super) catalog: Arc<Catalog>,
    pub(super) links: Links,
    pub(super) load: Load,
    /// The size that brokers report for each partition of the topic; 0 for those beyond the end.
    pub(super) sizes: Vec<u64>,
    pub(super) observed: Observed,
    pub(super) replies: BTreeMap<Ticket, Reply>,
    /// Requests of empty volumes for a node id.
    joins: BTreeMap<Ticket, uuid::Uuid>,
    tickets: Ticket,
    /// Faults, requests and changes of the catalog, for the report of a failure.
    pub(super) journal: Vec<String>,
}

impl Cluster {
    /// A cluster without topics. Host `n` has node id `n + 1` until it is wiped.
    pub(super) fn new(layout: Layout) -> Cluster {
        let mut cluster = Cluster {
            layout,
            rng: Rng::new(layout.seed, "self-healing"),
            ticks: 0,
            hops: 6,
            hosts: Vec::new(),
            running: BTreeMap::new(),
            catalog: Arc::default(),
            links: Links::default(),
            load: Load::default(),
            sizes: Vec::new(),
            observed: Observed::default(),
            replies: BTreeMap::new(),
            joins: BTreeMap::new(),
            tickets: 0,
            journal: Vec::new(),
        };
        let founders = if layout.brokers == 5 { 5 } else { layout.brokers.min(3) };
        for at in 0..founders {
            let volume = Volume::empty(cluster.rng.next(), cluster.identity(at, founders));
            cluster.hosts.push(Host::new(Volume { is_registered: true, ..volume }));
            cluster.start(at);
        }
        cluster.until("the cluster is founded", 30, |it| it.catalog.topic_by_id(TopicId::GROUPS).is_some());
        for _ in founders..layout.brokers {
            cluster.add_host();
        }
        cluster.until("all brokers join", 30, |it| it.running.len() == layout.brokers);
        cluster
    }

    fn identity(&self, at: usize, founders: usize) -> Identity {
        let rack = at.checked_rem(self.layout.racks).map(|rack| format!("rack-{rack}"));
        Identity { rack, level: LEVEL, ..identity(at, node(at), ReplicaId(at as u64 + 1), founders) }
    }

    fn empty_volume(&mut self, at: usize) -> Volume {
        let node_uuid = uuid::Uuid::from_u128(self.rng.next().into());
        Volume::empty(self.rng.next(), Identity { node_uuid, ..self.identity(at, 0) })
    }

    pub(super) fn add_host(&mut self) {
        self.note(format!("add host {}", self.hosts.len()));
        let volume = self.empty_volume(self.hosts.len());
        self.hosts.push(Host::new(volume));
    }

    /// Restarts a host with an empty volume, and returns the previous one.
    pub(super) fn wipe(&mut self, at: usize) -> Volume {
        self.note(format!("wipe host {at}"));
        let volume = self.empty_volume(at);
        self.mount(at, volume)
    }

    /// Restarts a host with another volume, and returns the previous one.
    pub(super) fn mount(&mut self, at: usize, volume: Volume) -> Volume {
        self.restart_after(at, 1);
        std::mem::replace(&mut self.hosts[at].volume, volume)
    }

    pub(super) fn kill(&mut self, at: usize) {
        self.stop(at, Power::Dead);
    }

    pub(super) fn restart_after(&mut self, at: usize, seconds: u64) {
        self.stop(at, Power::OffUntil(self.ticks + seconds * SECOND));
    }

    fn stop(&mut self, at: usize, power: Power) {
        self.note(format!("host {at} (node {:?}) is {power:?}", self.hosts[at].node()));
        self.observe_voters();
        let host = &mut self.hosts[at];
        (host.broker, host.power) = (None, power);
        host.peers.clear();
        host.volume.fs.crash(Crash::PowerDies);
        self.running.retain(|_, host| *host != at);
        self.links.have_changed = true;
    }

    fn start(&mut self, at: usize) {
        let (seed, now) = (self.layout.seed, self.now());
        let profile = Profile {
            meta_bytes: crate::broker::META_BYTES,
            seed: self.rng.next(),
            rests: !seed.is_multiple_of(7),
            shards: if seed.is_multiple_of(11) { 2 } else { 1 },
            snapshot_entries: if seed.is_multiple_of(3) { 6 } else { 1000 },
            traced: false,
            follower_fetching: false,
            memory: Default::default(),
        };
        let Volume { fs, identity, .. } = &self.hosts[at].volume;
        let memory = Arc::new(LyingFs::new(0));
        let started =
            Broker::start(fs.clone(), (memory, || self.rng.next()), profile, identity, false, now.wall_ms);
        self.running.insert(identity.node, at);
        self.hosts[at].broker = Some(match started {
            Ok(broker) => broker,
            Err(NoStart::ControlLost) => self.fail(&format!("host {at} has lost its control log")),
            Err(NoStart::Failed(error)) => self.fail(&format!("host {at} does not start: {error}")),
        });
        self.links.have_changed = true;
    }

    /// Starts the broker of a host that has power, or requests a node id for it.
    fn boot(&mut self, at: usize) {
        let host = &mut self.hosts[at];
        if host.power == Power::Dead || matches!(host.power, Power::OffUntil(tick) if tick > self.ticks) {
            return;
        }
        host.power = Power::On;
        let entry = host.volume.identity.entry();
        if host.volume.is_registered {
            self.start(at);
        } else if self.ticks.is_multiple_of(SECOND) {
            let uuid = entry.uuid;
            let ticket = self.submit(Request::RegisterNode(entry));
            self.joins.extend(ticket.map(|ticket| (ticket, uuid)));
        }
    }

    pub(super) fn now(&self) -> Now {
        Now::at(1_700_000_000_000 + self.ticks as i64 * 100, self.ticks * 100)
    }

    pub(super) fn tick(&mut self) {
        self.ticks += 1;
        let now = self.now();
        for at in 0..self.hosts.len() {
            let host = &mut self.hosts[at];
            host.is_busy = true;
            self.links.have_changed |= host.isolated_until == self.ticks;
            match &mut host.broker {
                Some(broker) => broker.tick(now),
                None => self.boot(at),
            }
        }
        self.detect_failures();
        self.produce_in_background();
        self.report_usage();
        for _ in 0..self.hops {
            self.deliver();
            let mut is_idle = true;
            for at in 0..self.hosts.len() {
                if self.hosts[at].is_busy {
                    is_idle &= !self.work(at, now);
                }
            }
            if is_idle {
                break;
            }
        }
        if self.ticks.is_multiple_of(SECOND) {
            self.observe_voters();
        }
    }

    /// Returns whether this or another broker has more to do.
    fn work(&mut self, at: usize, now: Now) -> bool {
        let host = &mut self.hosts[at];
        let Some(broker) = &mut host.broker else { return false };
        host.is_busy = broker.work(now).expect("the disks are healthy");
        self.observed.has_writes |= host.is_busy;
        if let Some((id, why)) = broker.closed.pop() {
            self.fail(&format!("host {at} closes {id}: {why}"));
        }
        while let Some(replica) = broker.deleted.pop() {
            self.observed.deleted.insert(replica);
        }
        if !broker.replies.is_empty() {
            for (ticket, reply) in std::mem::take(&mut broker.replies) {
                self.take_reply(ticket, reply);
            }
        }
        let has_sent = self.send_from(at);
        self.observe_catalog(at);
        has_sent || self.hosts[at].is_busy
    }

    fn take_reply(&mut self, ticket: Ticket, reply: Reply) {
        match (self.joins.remove(&ticket), reply) {
            (Some(uuid), Reply::Control(Ok(state::Reply::RegisterNode(ids)))) => {
                let mut volumes = self.hosts.iter_mut().map(|host| &mut host.volume);
                if let Some(volume) = volumes.find(|it| it.identity.node_uuid == uuid && !it.is_registered) {
                    (volume.identity.node, volume.identity.control) = (ids.node, ids.replica);
                    volume.is_registered = true;
                }
            }
            (_, Reply::Produced(Ok(receipt))) => self.load.acknowledge(ticket, receipt.base_offset),
            (_, reply) => drop(self.replies.insert(ticket, reply)),
        }
    }

    pub(super) fn run(&mut self, seconds: u64) {
        (0..seconds * SECOND).for_each(|_| self.tick());
    }

    pub(super) fn until(&mut self, what: &str, seconds: u64, holds: impl Fn(&Cluster) -> bool) {
        let deadline = self.ticks + seconds * SECOND;
        while !holds(self) {
            self.require(self.ticks < deadline, &format!("expected within {seconds} s: {what}"));
            self.tick();
        }
    }

    pub(super) fn input(&mut self, at: usize, id: PartitionId, input: ShardInput) {
        let (now, host) = (self.now(), &mut self.hosts[at]);
        if let Some(broker) = &mut host.broker {
            broker.input(now, id, input);
            host.is_busy = true;
        }
    }

    /// Sends a request to a partition's leader, if it has one.
    pub(super) fn call(&mut self, id: PartitionId, call: Call) -> Option<Ticket> {
        let at = self.leader(id)?;
        self.tickets += 1;
        self.input(at, id, ShardInput::Machine(Input::Call(self.tickets, call)));
        Some(self.tickets)
    }

    pub(super) fn submit(&mut self, request: Request) -> Option<Ticket> {
        self.call(PartitionId::CONTROL, Call::Control(request))
    }

    /// The host of the leader with the highest term.
    pub(super) fn leader(&self, id: PartitionId) -> Option<usize> {
        let term =
            |at: usize| Some((self.hosts[at].broker.as_ref()?.probe(id).filter(|it| it.ready)?.term, at));
        (0..self.hosts.len()).filter_map(term).max().map(|(_, at)| at)
    }

    pub(super) fn broker(&self, node: NodeId) -> Option<&Broker> {
        self.hosts[*self.running.get(&node)?].broker.as_ref()
    }

    pub(super) fn placement(&self, id: PartitionId) -> &PartitionPlacement {
        self.catalog.placement_of(id).expect("the partition exists")
    }

    /// All partitions except the control partition.
    pub(super) fn placements(&self) -> impl Iterator<Item = (PartitionId, &PartitionPlacement)> {
        self.catalog.topics().filter(|topic| !topic.is_control()).flat_map(|topic| topic.placements())
    }

    pub(super) fn note(&mut self, event: String) {
        self.journal.push(format!("{:>6} ", self.ticks) + &event);
    }

    pub(super) fn require(&self, holds: bool, otherwise: &str) {
        if !holds {
            self.fail(otherwise);
        }
    }

    pub(super) fn fail(&self, why: &str) -> ! {
        let journal = self.journal[self.journal.len().saturating_sub(300)..].join("\n");
        let text = format!("{journal}\nseed {}, tick {}: {why}", self.layout.seed, self.ticks);
        let names = [(TOPIC, "t"), (TopicId::GROUPS, "__groups"), (TopicId::CONTROL, "__control")];
        panic!("{}", names.iter().fold(text, |text, (id, name)| text.replace(&id.to_string(), name)));
    }
}
