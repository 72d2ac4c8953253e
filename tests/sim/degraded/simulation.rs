//! A cluster with lasting faults, and the passage of time. It prints a journal, which a failed test shows.
#![expect(clippy::print_stdout, reason = "a failed test shows the events of its run")]

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker::ids::PartitionId;
use caudal_broker::node::Input;
use caudal_broker::node::demotion::{Assessment, Observation};
use caudal_broker::shard::ShardInput;
use caudal_broker::shard::cleaner::KeyMapConfig;
use caudal_harness::lying_fs::Crash;

use super::clients::Client;
use super::connections::{Connections, Payload};
use super::faults::Fault;
use super::process::Process;
use crate::agreement::partitions;
use crate::broker::{Broker, SHARDS};
use crate::network::Letter;
use crate::transactions::cluster::Cluster;
use crate::world::World;

/// The resolution of time.
pub(super) const SLICE_MS: u64 = 50;

/// How often messages can travel between brokers in one slice.
const HOPS: usize = 6;

pub(super) struct Simulation {
    pub(super) cluster: Cluster,
    pub(super) processes: Vec<Process>,
    pub(super) connections: Connections,
    pub(super) faults: Vec<Fault>,
    pub(super) clients: Vec<Client>,
    /// `cluster.demotion`.
    pub(super) may_withdraw: bool,
    pub(super) are_disks_nearly_full: bool,
    pub(super) are_disks_full: bool,
    pub(super) ever_withdrawn: BTreeSet<usize>,
    leaders: BTreeMap<PartitionId, Option<usize>>,
}

impl Simulation {
    /// A healthy cluster whose topic has these settings.
    pub(super) fn new(seed: u64, brokers: usize, settings: &[(&str, &str)]) -> Simulation {
        println!("seed {seed}, {brokers} brokers");
        let world = World { snapshot_entries: 100, ..World::new(seed, brokers) };
        let mut cluster = Cluster::new(world, settings);
        let world = &mut cluster.world;
        world.hosts.iter_mut().for_each(|host| host.time = None);
        let processes =
            (0..brokers).map(|at| Process::new(at, brokers, world.now.mono_ms, &mut world.rng)).collect();
        let mut sim = Simulation {
            cluster,
            processes,
            connections: Connections::new(seed),
            faults: Vec::new(),
            clients: Vec::new(),
            may_withdraw: true,
            are_disks_nearly_full: false,
            are_disks_full: false,
            ever_withdrawn: BTreeSet::new(),
            leaders: BTreeMap::new(),
        };
        sim.run(1);
        sim.until("all partitions have leaders", 10, |sim| {
            partitions().into_iter().all(|id| sim.leader(id).is_some())
        });
        sim
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.cluster.world.now.mono_ms
    }

    pub(super) fn broker(&self, at: usize) -> Option<&Broker> {
        self.cluster.world.hosts[at].broker.as_ref()
    }

    pub(super) fn assessment(&self, at: usize) -> &Assessment {
        &self.processes[at].assessment
    }

    pub(super) fn withdrawn(&self) -> Vec<usize> {
        (0..self.processes.len()).filter(|at| self.assessment(*at).own.is_withdrawn).collect()
    }

    /// The leader with the highest term.
    pub(super) fn leader(&self, id: PartitionId) -> Option<usize> {
        self.cluster.leaders(id).pop()
    }

    /// The controller, followed by other brokers.
    pub(super) fn roles<const N: usize>(&self) -> [usize; N] {
        let controller = self.leader(PartitionId::CONTROL).expect("a controller");
        std::array::from_fn(|number| (controller + number) % self.processes.len())
    }

    pub(super) fn inject(&mut self, fault: Fault) {
        println!("{:>6} {fault:?}", self.now_ms());
        self.faults.push(fault);
    }

    pub(super) fn end_faults(&mut self) {
        println!("{:>6} the faults end", self.now_ms());
        self.faults.clear();
        self.connections.intercepts = Box::new(|_, _| false);
    }

    pub(super) fn kill(&mut self, at: usize) {
        println!("{:>6} host {at} is killed", self.now_ms());
        self.cluster.world.crash_as(at, Crash::ProcessDies);
        self.processes[at].assessment = Assessment::default();
        for other in (0..self.processes.len()).filter(|other| *other != at) {
            self.processes[other].reset_connections(at, self.cluster.world.now.mono_ms);
        }
    }

    pub(super) fn start(&mut self, at: usize) {
        let world = &mut self.cluster.world;
        world.start(at);
        world.hosts[at].time = None;
        self.processes[at] = Process::new(at, world.hosts.len(), world.now.mono_ms, &mut world.rng);
    }

    pub(super) fn run(&mut self, seconds: u64) {
        (0..seconds * 1000 / SLICE_MS).for_each(|_| self.advance());
    }

    /// Returns how many milliseconds it took.
    #[track_caller]
    pub(super) fn until(&mut self, what: &str, seconds: u64, holds: impl Fn(&Simulation) -> bool) -> u64 {
        let began_ms = self.now_ms();
        while !holds(self) {
            assert!(
                self.now_ms() < began_ms + seconds * 1000,
                "expected within {seconds} s of {began_ms}: {what}"
            );
            self.advance();
        }
        self.now_ms() - began_ms
    }

    /// Ends the faults. All replicas must agree, and have everything that was acknowledged, also after a crash.
    pub(super) fn check_safety(mut self) {
        self.clients.clear();
        self.end_faults();
        self.advance();
        for at in 0..self.processes.len() {
            self.cluster.world.tell(at, &|| ShardInput::Machine(Input::Verdict(Box::default())));
        }
        self.cluster.heal();
        assert!(self.cluster.world.wrong.is_empty(), "{:#?}", self.cluster.world.wrong);
    }

    /// One slice passes.
    pub(super) fn advance(&mut self) {
        self.cluster.world.now.mono_ms += SLICE_MS;
        self.cluster.world.now.wall_ms += SLICE_MS as i64;
        let now_ms = self.now_ms();
        let is_stopped =
            |at| self.broker(at).is_none() || self.faults.iter().any(|it| it.stops_process(at, now_ms));
        let running: Vec<usize> = (0..self.processes.len()).filter(|at| !is_stopped(*at)).collect();

        self.step_clients();
        running.iter().for_each(|at| self.watch(*at));
        if now_ms.is_multiple_of(100) {
            running.iter().for_each(|at| self.tick(*at));
            if let Some(tiers) = &mut self.cluster.tiers {
                tiers.pulse(&mut self.cluster.world);
            }
        }
        for hop in 0..HOPS {
            for envelope in self.connections.arrivals(now_ms) {
                self.processes[envelope.to].sockets.push(envelope);
            }
            let mut is_idle = true;
            for at in &running {
                is_idle &= !self.work(*at, hop);
            }
            if is_idle {
                break;
            }
        }
        if now_ms.is_multiple_of(500) {
            self.note_leaders();
        }
        assert!(self.cluster.world.wrong.is_empty(), "{:#?}", self.cluster.world.wrong);
    }

    fn note_leaders(&mut self) {
        for id in partitions() {
            let leader = self.leader(id);
            if self.leaders.insert(id, leader) != Some(leader) {
                println!("{:>6} {id} is led by {leader:?}", self.now_ms());
            }
        }
    }

    fn running_shards(&self, at: usize) -> Vec<usize> {
        (0..SHARDS as usize)
            .filter(|shard| !self.faults.iter().any(|it| it.blocks_shard(at, *shard)))
            .collect()
    }

    /// The work of a broker's main thread.
    fn watch(&mut self, at: usize) {
        let now_ms = self.now_ms();
        let hosts = &self.cluster.world.hosts;
        let process = &mut self.processes[at];
        process.detect_failures(now_ms);
        let given = Observation {
            is_disk_full: self.are_disks_full,
            is_disk_nearly_full: self.are_disks_nearly_full,
            may_withdraw: self.may_withdraw,
            ..Observation::default()
        };
        let before = (process.assessment.own, process.assessment.links.clone());
        process.step_monitor(now_ms, hosts[at].broker.as_ref().expect("a running broker"), given);
        let Assessment { own, links, .. } = &process.assessment;
        if *own != before.0 || *links != before.1 {
            println!("{now_ms:>6} host {at}: {own:?}, {links:?}");
        }
        if own.is_withdrawn {
            self.ever_withdrawn.insert(at);
        }
        let is_cut = |to| self.faults.iter().any(|it| it.cuts(at, to, at) || it.cuts(to, at, at));
        process.probe(now_ms, |to| hosts[to].broker.is_some() && !is_cut(to));
    }

    fn tick(&mut self, at: usize) {
        let shards = self.running_shards(at);
        let now = self.cluster.world.now;
        let broker = self.cluster.world.hosts[at].broker.as_mut().expect("a running broker");
        if shards.len() == broker.shards.len() {
            broker.tick(now);
            while broker.clean(now, &KeyMapConfig { bytes: 1 << 14, secret: [7; 16] }).is_some() {}
        } else {
            shards
                .iter()
                .for_each(|shard| broker.shards[*shard].handle(now, ShardInput::Machine(Input::Tick)));
        }
        self.processes[at].is_busy = true;
        for to in (0..self.processes.len()).filter(|to| *to != at && !shards.is_empty()) {
            self.processes[at].send(to, Payload::Letter(Letter::Pulse));
        }
    }

    /// Returns whether this or another broker has more to do.
    fn work(&mut self, at: usize, hop: usize) -> bool {
        let shards = self.running_shards(at);
        let hosts = self.processes.len();
        let now = self.cluster.world.now;
        let broker = self.cluster.world.hosts[at].broker.as_mut().expect("a running broker");
        let process = &mut self.processes[at];
        process.read_sockets(now.mono_ms, !shards.is_empty());
        for shard in &shards {
            for input in process.mailboxes[*shard].drain(..) {
                broker.shards[*shard].handle(now, input);
                process.is_busy = true;
            }
        }

        // A slow disk finishes only one round at a time.
        let is_disk_busy = self.faults.iter().any(|it| it.delays_sync(at, now.mono_ms + hop as u64));
        if process.is_busy && is_disk_busy {
            shards.iter().try_for_each(|shard| broker.pass(now, *shard)).expect("no disk fails");
            process.is_busy = false;
        } else if process.is_busy {
            broker.sync_paced(now).expect("no disk fails");
            process.is_busy = broker.work(now).expect("no disk fails");
        }
        assert!(broker.closed.is_empty(), "host {at} closes {:?}", broker.closed);

        for (to, message) in broker.letters.drain(..) {
            process.send(to.0 as usize - 1, Payload::Letter(Letter::Message(message)));
        }
        for (to, beat) in broker.beats.drain(..) {
            process.send(to.0 as usize - 1, Payload::Letter(Letter::Beat(beat)));
        }
        for statuses in broker.statuses.drain(..) {
            for to in (0..hosts).filter(|to| *to != at) {
                process.send(to, Payload::Letter(Letter::Statuses(statuses.clone())));
            }
        }
        let has_more = process.is_busy || !process.outgoing.is_empty();
        for envelope in process.outgoing.drain(..) {
            self.connections.send(now.mono_ms, &self.faults, envelope);
        }
        self.cluster.world.take_replies(at);
        has_more
    }
}
