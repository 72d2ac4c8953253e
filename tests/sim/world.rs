//! The world of one seed: clients, brokers, disks that lie, a network that does not care, and what happens to them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use caudal_broker::ids::{Offset, PartitionId, ReplicaId, TopicId};
use caudal_broker::node::{Acks, Call, Input, Now, Reply, Ticket};
use caudal_broker::runtime::shard::ShardInput;
use caudal_broker::state::{NewTopic, Request};
use caudal_harness::history::{Event, Partition, RecordId, Violation, check};

use crate::agreement::Agreement;
use crate::broker::SHARDS;
use crate::coverage::{Counts, Coverage};
use crate::frames;
use crate::hosts::{Host, identity, node};
use crate::members::Members;
use crate::network::Network;
use crate::recorder::Recorder;
use crate::replies::Waiting;
use crate::rng::Rng;
use crate::trace::{Digest, Trace};
use crate::words::Words;
use crate::writer::Writer;

pub(crate) const PARTITIONS: i32 = 3;
const WRITERS: u32 = 6;

/// From this seed on, every life has a memory topic.
pub(crate) const MEMORY_SEEDS: u64 = 1_000_000;

/// The seeds whose brokers have follower fetching. Half of them are below [`MEMORY_SEEDS`].
pub(crate) const FOLLOWER_SEEDS: [Range<u64>; 2] = [500_000..MEMORY_SEEDS, 1_500_000..2_000_000];

/// The seeds whose logs write an index file after every few batches. Half of them are below [`MEMORY_SEEDS`].
pub(crate) const INDEXING_SEEDS: [Range<u64>; 2] = [400_000..500_000, 1_400_000..1_500_000];

fn topic() -> TopicId {
    TopicId(uuid::Uuid::from_u128(0xca0d_a100))
}

pub(crate) fn partition_id(partition: Partition) -> PartitionId {
    PartitionId { topic: topic(), partition: partition as i32 }
}

/// What a run came to.
pub(crate) struct Outcome {
    /// What is wrong; empty when nothing is.
    pub(crate) violations: Vec<String>,
    pub(crate) digest: Digest,
    pub(crate) counts: Counts,
}

pub(crate) struct World {
    pub(crate) seed: u64,
    pub(crate) rng: Rng,
    pub(crate) faults: Rng,
    pub(crate) decay: Rng,
    /// Logs that a disk lost or damaged, on which host, and the last replica that there was then.
    pub(crate) rotten: BTreeMap<PartitionId, (usize, ReplicaId)>,
    /// The one of several brokers that lost its journal, or the record of what it promised.
    pub(crate) forgetful: Option<usize>,
    /// A partition whose logs a scene has deleted.
    pub(crate) wiped: Option<PartitionId>,
    pub(crate) hosts: Vec<Host>,
    /// How many of them the cluster began with.
    pub(crate) founders: usize,
    /// Much is written to one partition and cut from it, so that its log has several segments and brokers fall behind
    /// its beginning.
    pub(crate) heavy: bool,
    /// Acknowledged is what a majority has written.
    pub(crate) memory: bool,
    /// Further settings with which the topic is created.
    pub(crate) settings: Vec<(&'static str, &'static str)>,
    /// Machines lose power and syncs fail. Without this, only the processes of a memory topic die, and no record may be lost.
    pub(crate) power_cuts: bool,
    /// How many partitions a pass of a shard serves: in some lives each is served by a pass of its own.
    pub(crate) turns: usize,
    /// Idle partitions rest, as they do on a broker with thousands.
    pub(crate) rests: bool,
    pub(crate) follower_fetching: bool,
    /// Whether outputs are hashed for the digest.
    pub(crate) traced: bool,
    pub(crate) snapshot_entries: u64,
    /// The record that followers have served at each offset.
    pub(crate) served_by_followers: BTreeMap<(Partition, i64), RecordId>,
    pub(crate) steps: u64,
    /// Tenths of a second that the brokers were given; each may have missed some.
    pub(crate) ticks: u64,
    pub(crate) members: Members,
    pub(crate) coverage: Coverage,
    pub(crate) network: Network,
    pub(crate) agreement: Agreement,
    pub(crate) recorder: Option<Recorder>,
    pub(crate) words: Words,
    pub(crate) now: Now,
    pub(crate) writers: Vec<Writer>,
    /// Who waits at which host for what.
    pub(crate) waiting: BTreeMap<Ticket, (usize, Waiting)>,
    pub(crate) tickets: Ticket,
    /// What a scene asked for and was told.
    pub(crate) answers: Vec<Reply>,
    pub(crate) records: RecordId,
    pub(crate) history: Vec<Event>,
    pub(crate) wrong: Vec<String>,
    pub(crate) trace: Trace,
    pub(crate) producer_ids: BTreeSet<i64>,
    /// Where clients take the leader of each partition to be.
    pub(crate) guesses: Vec<usize>,
    /// The newest leader epoch that a reader was told of, by partition.
    pub(crate) epochs: BTreeMap<Partition, u64>,
    /// Before which offset clients asked each partition to be cut. Nothing else goes: a life is shorter than retention.
    pub(crate) trimmed: BTreeMap<Partition, Offset>,
}

/// Lives the life of a seed: `steps` of chaos among `hosts` brokers, then healing and the last reads.
pub(crate) fn run(seed: u64, hosts: usize, steps: u64) -> Outcome {
    let mut world = World::new(seed, hosts);
    world.found();
    for _ in 0..steps {
        world.step();
        if world.follower_fetching {
            world.read_followers();
        }
    }
    world.heal();
    world.check_followers();
    world.outcome()
}

impl World {
    pub(crate) fn new(seed: u64, hosts: usize) -> World {
        let heavy = hosts > 1 && seed % 4 == 1;
        let power_cuts = !(hosts > 1 && seed % 8 == 6);
        let memory = !power_cuts || seed >= MEMORY_SEEDS;
        let writers = (0..WRITERS).map(|number| {
            // What a leader alone acknowledged may vanish: an idempotent writer would be stopped by the gap, rightly.
            let acks = if number == 5 { Acks::Leader } else { Acks::All };
            let partition = if heavy { 0 } else { number % PARTITIONS as u32 };
            Writer::new(number, partition, number % 3 != 2, acks)
        });
        let founder = |at: usize| {
            let who = identity(at, node(at), ReplicaId(at as u64 + 1), hosts);
            Host { identity: Some(who), ..Host::new(seed ^ (at as u64) << 32) }
        };
        World {
            seed,
            rng: Rng::new(seed, "workload"),
            faults: Rng::new(seed, "faults"),
            decay: Rng::new(seed, "decay"),
            rotten: BTreeMap::new(),
            forgetful: None,
            wiped: None,
            hosts: (0..hosts).map(founder).collect(),
            founders: hosts,
            heavy,
            memory,
            settings: Vec::new(),
            power_cuts,
            turns: if seed % 16 == 15 { 1 } else { usize::MAX },
            rests: seed % 3 == 2,
            follower_fetching: FOLLOWER_SEEDS.iter().any(|seeds| seeds.contains(&seed)),
            traced: true,
            snapshot_entries: 6,
            served_by_followers: BTreeMap::new(),
            steps: 0,
            ticks: 0,
            members: Members::new(seed),
            coverage: Coverage::default(),
            network: Network::new(seed),
            agreement: Agreement::default(),
            recorder: None,
            words: Words::default(),
            now: Now::at(1_700_000_000_000, 0),
            writers: writers.collect(),
            waiting: BTreeMap::new(),
            tickets: 0,
            answers: Vec::new(),
            records: 0,
            history: Vec::new(),
            wrong: Vec::new(),
            trace: Trace::default(),
            producer_ids: BTreeSet::new(),
            guesses: vec![0; PARTITIONS as usize],
            epochs: BTreeMap::new(),
            trimmed: BTreeMap::new(),
        }
    }

    /// The first starts and the topic, on a network that works. Chaos begins afterwards.
    pub(crate) fn found(&mut self) {
        self.network.faulty = false;
        for at in 0..self.hosts.len() {
            self.start(at);
        }
        for pulse in 0..400 {
            if self.topic_is_everywhere() {
                break;
            }
            self.pulse();
            if pulse % 20 == 19 {
                self.create_topic();
            }
        }
        if !self.topic_is_everywhere() {
            self.wrong.push("the topic is not made".into());
        }
        self.network.faulty = true;
    }

    pub(crate) fn replication_factor(&self) -> usize {
        match self.founders {
            2 => 1,
            all if self.seed.is_multiple_of(5) => all,
            all => all.min(3),
        }
    }

    fn create_topic(&mut self) {
        let mut configs = BTreeMap::from([
            ("segment.bytes".to_owned(), (1024 * 1024).to_string()),
            ("max.message.bytes".to_owned(), (64 * 1024).to_string()),
            ("durability".to_owned(), if self.memory { "memory" } else { "synced" }.to_owned()),
        ]);
        configs.extend(self.settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
        let new = NewTopic {
            id: topic(),
            name: "t".into(),
            partitions: Some(PARTITIONS),
            replicas: Some(self.replication_factor() as i32),
            chosen: vec![],
            configs,
        };
        let request = Request::CreateTopics { topics: vec![new], if_not_exists: true, validate_only: false };
        self.ask_control(Waiting::Other, request);
    }

    /// Hands a request to the broker that leads the control partition, or takes itself for its leader.
    pub(crate) fn ask_control(&mut self, waiting: Waiting, request: Request) {
        let leads = |host: &Host| {
            let probe = host.broker.as_ref().and_then(|broker| broker.probe(PartitionId::CONTROL));
            probe.is_some_and(|probe| probe.ready)
        };
        let Some(at) = self.hosts.iter().position(leads) else { return };
        let ticket = self.ticket(at, waiting);
        self.input(
            at,
            PartitionId::CONTROL,
            ShardInput::Machine(Input::Call(ticket, Call::Control(request))),
        );
    }

    pub(crate) fn input(&mut self, at: usize, partition: PartitionId, input: ShardInput) {
        if let ShardInput::Machine(Input::Call(_, Call::Trim { before, .. })) = &input {
            let trimmed = self.trimmed.entry(partition.partition as u32).or_default();
            *trimmed = (*trimmed).max(*before);
        }
        let now = self.now_at(at);
        if let Some(broker) = &mut self.hosts[at].broker {
            broker.input(now, partition, input);
        }
    }

    fn topic_is_everywhere(&self) -> bool {
        self.hosts.iter().all(|host| {
            let catalog = host.broker.as_ref().and_then(|broker| broker.catalog.as_ref());
            catalog.is_some_and(|catalog| catalog.topic("t").is_some())
        })
    }

    pub(crate) fn ticket(&mut self, at: usize, waiting: Waiting) -> Ticket {
        self.tickets += 1;
        self.waiting.insert(self.tickets, (at, waiting));
        self.tickets
    }

    /// What was asked of a broker that died is never answered.
    pub(crate) fn lose_tickets(&mut self, at: usize) {
        let lost: Vec<Ticket> =
            self.waiting.iter().filter(|(_, (host, _))| *host == at).map(|(ticket, _)| *ticket).collect();
        for ticket in lost {
            match self.waiting.remove(&ticket) {
                Some((_, Waiting::Batch { writer })) => self.writers[writer].lost(ticket),
                Some((_, Waiting::Member { member, .. }))
                    if self.members.all[member].beat == Some(ticket) =>
                {
                    self.members.all[member].beat = None;
                }
                _ => {}
            }
        }
    }

    fn step(&mut self) {
        if !self.wrong.is_empty() {
            return;
        }
        self.steps += 1;
        let at = self.rng.below(self.hosts.len() as u64) as usize;
        if self.hosts[at].broker.is_none() {
            // A machine that is down stays so for a while, where others go on.
            let repaired = self.hosts[at].down_until <= self.steps;
            if self.founders == 1 || (repaired && self.rng.once_in(8)) {
                self.start(at);
            }
            return;
        }
        self.now.mono_ms += 1;
        self.now.wall_ms += self.rng.below(3) as i64 - i64::from(self.rng.once_in(50)) * 500;
        match self.rng.below(100) {
            0..22 => self.produce(),
            22..28 => self.repeat(),
            28..46 => self.pass_and_deliver(at),
            46..56 => self.sync_if_running(at),
            56..68 => self.pulse_of(at),
            72 | 73 if self.may_lose_records() && self.founders > 1 => self.cut_power_before_sync(),
            68..74 => self.read(),
            74..91 => self.tick_if_running(at),
            91..93 => self.trim(),
            93 if self.switches_durability() => self.switch_durability(),
            93 => self.init_producer(),
            94 if self.founders > 3 => self.operate(),
            // Agreement takes time that one broker alone does not need.
            _ if self.founders > 1 && !self.rng.once_in(5) => self.pulse_of(at),
            _ => self.fault(),
        }
        self.member_step();
        for at in 0..self.hosts.len() {
            self.take_replies(at);
        }
        if let Err(why) = self.agreement.check(&self.hosts) {
            self.wrong.push(why);
        }
        self.coverage.look(&self.hosts);
        if self.founders > 3 {
            self.switch_off();
        }
    }

    fn pass_and_deliver(&mut self, at: usize) {
        if !self.hosts[at].paused {
            let shard = self.rng.below(u64::from(SHARDS)) as usize;
            self.pass(at, shard);
        }
        self.deliver();
    }

    fn sync_if_running(&mut self, at: usize) {
        if !self.hosts[at].paused {
            self.sync(at);
        }
    }

    fn tick_if_running(&mut self, at: usize) {
        self.ticks += 1;
        self.now.mono_ms += 30;
        self.now.wall_ms += 30;
        for host in 0..self.hosts.len() {
            // Clocks of machines run alike, but for one that is busy.
            if !self.hosts[host].paused && (host != at || self.rng.once_in(2)) {
                self.tick(host);
            }
        }
    }

    fn pulse_of(&mut self, at: usize) {
        if !self.hosts[at].paused {
            self.round_trip(at);
        }
        self.deliver();
    }

    /// A tenth of a second in which everybody has time for everything.
    pub(crate) fn pulse(&mut self) {
        self.pulse_with(4);
    }

    /// A tenth of a second in which messages go so many times from broker to broker.
    pub(crate) fn pulse_with(&mut self, deliveries: usize) {
        self.ticks += 1;
        self.now.mono_ms += 100;
        self.now.wall_ms += 100;
        for at in 0..self.hosts.len() {
            self.tick(at);
        }
        for _ in 0..deliveries {
            for at in 0..self.hosts.len() {
                self.round_trip(at);
                self.take_replies(at);
            }
            self.deliver();
        }
    }

    /// A command of the control partition: its log is snapshotted and cut, and no id is given twice.
    fn init_producer(&mut self) {
        self.ask_control(Waiting::Producer, Request::InitProducer { continue_from: None });
    }

    pub(crate) fn trim(&mut self) {
        let partition = self.rng.below(PARTITIONS as u64) as u32;
        let host = self.guesses[partition as usize];
        let id = partition_id(partition);
        let Some(broker) = &self.hosts[host].broker else { return };
        let Some(published) = broker.views.get(&id).and_then(|view| view.published.clone()) else { return };
        let span = (published.high_watermark.0 - published.log_start.0).max(1) as u64;
        // Most offsets are skipped ones there, and a trim among them would hide what was lost before.
        let span = if self.may_lose_records() { span.min(10) } else { span };
        let part = self.rng.below(span) as i64 / 2;
        let before = match self.heavy && self.rng.once_in(2) {
            true => Offset(published.high_watermark.0 - part / 4),
            false => Offset(published.log_start.0 + part),
        };
        let ticket = self.ticket(host, Waiting::Other);
        self.input(
            host,
            id,
            ShardInput::Machine(Input::Call(
                ticket,
                Call::Trim { partition: id, before, validate_only: false },
            )),
        );
    }

    /// The faults end, everything unsettled is settled, and everything there is is read.
    fn heal(&mut self) {
        if !self.wrong.is_empty() {
            return;
        }
        self.network.faulty = false;
        self.network.heal();
        self.resume();
        for at in 0..self.hosts.len() {
            self.hosts[at].fs.set_quota(None);
            self.crash(at);
        }
        for at in 0..self.hosts.len() {
            self.start(at);
        }
        for pulse in 0..600 {
            if pulse % 10 == 0 {
                self.members_pulse();
            } else if pulse % 3 == 0 {
                self.classic_pulse();
            }
            self.pulse();
            self.switch_off();
            self.coverage.look(&self.hosts);
            if pulse % 5 == 4 {
                for at in 0..self.hosts.len() {
                    if self.hosts[at].broker.is_none() {
                        self.start(at);
                    }
                }
                self.undrain();
                self.delete_forgotten();
                self.join_again();
                for at in 0..self.writers.len() {
                    self.writers[at].lose_patience();
                    self.repeat_of(at);
                }
                let joined = self.hosts.iter().all(|host| host.identity.is_some());
                let settled = joined && self.writers.iter().all(|writer| writer.outstanding.is_empty());
                if settled && self.agreement.disagreement(&self.hosts).is_none() && self.unshared().is_none()
                {
                    break;
                }
            }
        }
        // What the brokers know by now they say.
        self.pulse();
        if let Some(writer) = self.writers.iter().find(|writer| !writer.outstanding.is_empty()) {
            self.wrong.push(format!("writer {} is never answered: {:?}", writer.number, writer.refused));
        }
        self.wrong.extend(self.agreement.disagreement(&self.hosts));
        self.wrong.extend(self.unshared());
        self.history.push(Event::FinalReads);
        for partition in 0..PARTITIONS as u32 {
            self.read_all(partition);
        }
        for (at, host) in self.hosts.iter().enumerate() {
            // A machine that was switched off may have had its last logs half deleted.
            if !host.gone {
                let wrong = frames::check(&*host.fs).into_iter();
                self.wrong.extend(wrong.map(|why| format!("broker {at}: {why}")));
            }
            let violations = host.fs.violations();
            self.wrong.extend(violations.into_iter().map(|violation| format!("disk {at} saw: {violation}")));
        }
    }

    fn outcome(mut self) -> Outcome {
        // A life that ended early has no last reads to judge by.
        if self.history.contains(&Event::FinalReads) {
            let violations: Vec<Violation> =
                if self.may_lose_records() { self.check_with_losses() } else { check(&self.history) };
            self.wrong.extend(violations.into_iter().map(|violation| format!("{violation:?}")));
        }
        for host in &self.hosts {
            self.trace.add_disk(host.fs.durable_hash());
        }
        Outcome {
            violations: self.wrong,
            digest: self.trace.digest(),
            counts: Counts { leaders: self.agreement.leaders(), ..self.coverage.counts },
        }
    }
}
