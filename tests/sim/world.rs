//! The world of one seed: clients, brokers, disks that lie, a network that does not care, and what happens to them.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker::ids::{Offset, PartitionId, ReplicaId, TopicId};
use caudal_broker::node::{Acks, Call, Input, Now, Reply, ShardMemory, Ticket};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::{NewTopic, Request};
use caudal_harness::history::{Event, Partition, RecordId};

use crate::agreement::Agreement;
use crate::broker::META_BYTES;
use crate::copies::Copies;
use crate::coverage::Coverage;
use crate::faults::budget::Budget;
use crate::hosts::{Host, identity, node};
use crate::last_copies::LastCopies;
use crate::members::Members;
use crate::network::Network;
use crate::outdated_logs::OutdatedLog;
use crate::recorder::Recorder;
use crate::remedies::Operator;
use crate::replies::Waiting;
use crate::rng::Rng;
use crate::trace::Trace;
use crate::words::Words;
use crate::writer::Writer;

pub(crate) const PARTITIONS: i32 = 3;
const WRITERS: u32 = 6;

fn topic() -> TopicId {
    TopicId(uuid::Uuid::from_u128(0xca0d_a100))
}

pub(crate) fn partition_id(partition: Partition) -> PartitionId {
    PartitionId { topic: topic(), partition: partition as i32 }
}

/// The partitions of the topic to which the writers write.
pub(crate) fn record_partitions() -> Vec<PartitionId> {
    (0..PARTITIONS as u32).map(partition_id).collect()
}

pub(crate) struct World {
    pub(crate) seed: u64,
    pub(crate) rng: Rng,
    pub(crate) faults: Rng,
    pub(crate) decay: Rng,
    /// Logs that a disk lost or damaged, on which host, and the last replica that there was then.
    pub(crate) rotten: BTreeMap<PartitionId, (usize, ReplicaId)>,
    pub(crate) damage: Budget,
    /// Set if the damage to records is not limited by the budget.
    pub(crate) copies: Option<Copies>,
    pub(crate) last_copies: LastCopies,
    pub(crate) operator: Operator,
    /// The one of several brokers that lost its journal, or the record of what it promised.
    pub(crate) forgetful: Option<usize>,
    /// How far the last wrong clock was ahead.
    pub(crate) last_clock_error_ms: i64,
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
    pub(crate) shard_memory: ShardMemory,
    /// Logs write an index file after every few batches.
    pub(crate) indexes_often: bool,
    /// The topic is often altered, so that logs check the age of their segments more often than every ten seconds.
    pub(crate) rolls_often: bool,
    pub(crate) switches_durability: bool,
    /// Whether the workload's checks tolerate a trim.
    pub(crate) allows_trims: bool,
    /// Whether outputs and disks are hashed for the digest.
    pub(crate) traced: bool,
    pub(crate) snapshot_entries: u64,
    pub(crate) meta_bytes: u64,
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
    /// The logs that were allowed to undo a trim.
    pub(crate) outdated_logs: Vec<OutdatedLog>,
}

impl World {
    pub(crate) fn new(seed: u64, hosts: usize) -> World {
        let heavy = hosts > 1 && seed % 4 == 1;
        let power_cuts = !(hosts > 1 && seed % 8 == 6);
        let memory = !power_cuts;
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
            damage: Budget::default(),
            copies: None,
            last_copies: LastCopies::default(),
            operator: Operator::default(),
            forgetful: None,
            last_clock_error_ms: 0,
            wiped: None,
            hosts: (0..hosts).map(founder).collect(),
            founders: hosts,
            heavy,
            memory,
            settings: Vec::new(),
            power_cuts,
            turns: if seed % 16 == 15 { 1 } else { usize::MAX },
            rests: seed % 3 == 2,
            follower_fetching: false,
            shard_memory: ShardMemory::default(),
            indexes_often: false,
            rolls_often: false,
            switches_durability: false,
            allows_trims: true,
            traced: false,
            snapshot_entries: 6,
            meta_bytes: META_BYTES,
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
            outdated_logs: Vec::new(),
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
        tracing::info!("request to host {at}: {request:?}");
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
        let _span = tracing::info_span!("host", at).entered();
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

    /// Takes all responses, and checks what must hold between the replicas at every moment.
    pub(crate) fn check_replicas(&mut self) {
        for at in 0..self.hosts.len() {
            self.take_replies(at);
        }
        self.wrong.extend(self.agreement.check(&self.hosts).err());
        self.check_reported_losses();
        self.check_last_copies();
        self.coverage.look(&self.hosts);
        if self.founders > 3 {
            self.switch_off();
        }
    }

    pub(crate) fn unpaused(&self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|at| !self.hosts[*at].paused).collect()
    }

    /// The brokers that are not paused do their work and exchange messages so many times, while no time passes.
    pub(crate) fn exchange(&mut self, times: usize) {
        let unpaused = self.unpaused();
        for _ in 0..times {
            for at in &unpaused {
                self.round_trip(*at);
            }
            self.deliver();
        }
    }

    /// A tenth of a second for the brokers that are not paused.
    pub(crate) fn pulse_unpaused(&mut self, exchanges: usize) {
        self.ticks += 1;
        self.now.mono_ms += 100;
        self.now.wall_ms += 100;
        for at in self.unpaused() {
            self.tick(at);
        }
        self.exchange(exchanges);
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
    pub(crate) fn init_producer(&mut self) {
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
        let span = if self.may_lose_records() || self.copies.is_some() { span.min(10) } else { span };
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
}
