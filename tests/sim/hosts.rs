//! Brokers that start, crash and start again, each on a disk of its own.

use std::sync::Arc;

use caudal_broker::ids::{NodeId, PartitionId, ReplicaId};
use caudal_broker::log::{Fatal, Fs};
use caudal_broker::node::{Founder, Identity, Input, Probe};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::{LEVEL, NewMember};
use caudal_broker::trusted_time::TrustedTime;
use caudal_harness::lying_fs::{Crash, LyingFs};

use crate::broker::{Broker, NoStart, Profile, SHARDS};
use crate::disk_work::Part;
use crate::network::Letter;
use crate::remedies::COPY_SEGMENT;
use crate::world::World;

/// A machine: a disk, and a broker on it or not.
pub(crate) struct Host {
    pub(crate) fs: Arc<LyingFs>,
    /// Files that go with the power.
    pub(crate) memory: Arc<LyingFs>,
    /// The last number that such a file was given.
    pub(crate) memory_id: u64,
    /// Its disk finishes rounds, and no paced sync.
    pub(crate) paced_syncs_hang: bool,
    pub(crate) broker: Option<Broker>,
    /// A fault waits for its moment: calls may fail.
    pub(crate) planned: bool,
    /// It hears and does nothing, like a process that was stopped.
    pub(crate) paused: bool,
    /// The step before which its disk finishes nothing.
    pub(crate) slow_until: u64,
    /// Its disk stays full when the faults end.
    pub(crate) stays_full: bool,
    /// Who the broker on it is; nobody before it joins.
    pub(crate) identity: Option<Identity>,
    /// How often a broker was started on it.
    pub(crate) lives: u64,
    /// The step before which nobody repairs it.
    pub(crate) down_until: u64,
    /// It was taken out of the cluster, and switched off.
    pub(crate) gone: bool,
    /// How far its clock is ahead, in ms.
    pub(crate) ahead_ms: i64,
    /// What its process makes of the clocks.
    pub(crate) time: Option<TrustedTime>,
    /// Its replica of the control partition was lost, and it was given another one.
    pub(crate) replaced: bool,
    /// Something happened to its control partition while it was down.
    pub(crate) control_ruined: bool,
    /// Its meta log was truncated, and has lost its reserved space until the next start.
    pub(crate) is_meta_log_truncated: bool,
}

impl Host {
    pub(crate) fn new(seed: u64) -> Host {
        Host {
            fs: Arc::new(LyingFs::new(seed)),
            memory: Arc::new(LyingFs::new(0)),
            memory_id: 0,
            paced_syncs_hang: false,
            broker: None,
            planned: false,
            paused: false,
            slow_until: 0,
            stays_full: false,
            identity: None,
            lives: 0,
            down_until: 0,
            gone: false,
            ahead_ms: 0,
            time: None,
            replaced: false,
            control_ruined: false,
            is_meta_log_truncated: false,
        }
    }
}

/// The number of a host as a broker of the cluster.
pub(crate) fn node(host: usize) -> NodeId {
    NodeId(host as i32 + 1)
}

/// What a broker says of itself before it belongs to a cluster.
pub(crate) fn said(host: usize) -> NewMember {
    NewMember {
        uuid: uuid::Uuid::from_u128(7 + host as u128),
        address: format!("127.0.0.1:{}", 7171 + host * 100),
        peer_address: format!("127.0.0.1:{}", 7172 + host * 100),
        rack: None,
        level: LEVEL,
        name: None,
    }
}

/// Who a broker is: one of the founders, or one that joined them.
pub(crate) fn identity(host: usize, node: NodeId, control: ReplicaId, founders: usize) -> Identity {
    let NewMember { uuid, address, peer_address, rack, name, level } = said(host);
    let founder = |host| Founder { uuid: said(host).uuid, peer_address: said(host).peer_address };
    let founders = (0..founders).map(founder).collect();
    Identity { node_uuid: uuid, address, peer_address, rack, name, level, node, control, founders }
}

impl World {
    /// Starts a broker; tries again where a planned fault hits the start itself.
    pub(crate) fn start(&mut self, at: usize) {
        let Some(identity) = self.hosts[at].identity.clone().filter(|_| !self.hosts[at].gone) else { return };
        let _span = tracing::info_span!("host", at).entered();
        tracing::info!("the broker starts");
        // A real broker would block in a write until the operator frees space, which a simulated one cannot do.
        if self.hosts[at].is_meta_log_truncated {
            self.hosts[at].fs.set_quota(None);
        }

        self.last_copies.watch(at, &self.hosts[at].fs);
        for _ in 0..20 {
            let fs = Arc::new(self.hosts[at].fs.for_program()) as Arc<dyn Fs>;
            let seed = self.seed.wrapping_add(at as u64 * 7919);
            let Host { memory, memory_id, replaced, .. } = &mut self.hosts[at];
            let new_id = || {
                *memory_id += 1;
                *memory_id
            };
            match Broker::start(
                fs,
                (memory.clone(), new_id),
                Profile {
                    seed,
                    rests: self.rests,
                    shards: SHARDS,
                    snapshot_entries: self.snapshot_entries,
                    traced: self.traced,
                    meta_bytes: self.meta_bytes,
                    follower_fetching: self.follower_fetching,
                    memory: self.shard_memory,
                },
                &identity,
                *replaced,
                self.now.wall_ms,
            ) {
                Ok(mut broker) => {
                    broker.turns = self.turns;
                    if self.indexes_often {
                        broker.shards.iter_mut().for_each(|shard| shard.limit_unindexed_bytes(500));
                    }
                    if broker.rebuilt && !self.hosts[at].control_ruined {
                        self.wrong.push(format!("broker {at} rebuilds a control partition that is whole"));
                    }
                    self.begin_time(at, &broker.newest_dates);
                    self.hosts[at].replaced = false;
                    self.hosts[at].is_meta_log_truncated = false;
                    self.hosts[at].broker = Some(broker);
                    self.hosts[at].lives += 1;
                    self.meet(at);
                    return;
                }
                Err(_) if self.hosts[at].planned => self.crash(at),
                Err(NoStart::ControlLost) => return self.replace_control(at),
                Err(NoStart::Failed(error)) => {
                    return self.wrong.push(format!("broker {at} does not start on a healthy disk: {error}"));
                }
            }
        }
        self.wrong.push(format!("broker {at} does not start"));
    }

    /// The others hear that it lives, and it of them.
    fn meet(&mut self, at: usize) {
        for other in (0..self.hosts.len()).filter(|other| *other != at) {
            if self.hosts[other].broker.is_some() {
                self.tell(other, &|| ShardInput::Machine(Input::PeerUp(node(at))));
                self.tell(at, &|| ShardInput::Machine(Input::PeerUp(node(other))));
            }
        }
    }

    /// Hands an input to every shard of a broker.
    pub(crate) fn tell(&mut self, at: usize, input: &dyn Fn() -> ShardInput) {
        let now = self.now_at(at);
        if let Some(broker) = &mut self.hosts[at].broker {
            broker.input_all(now, input);
        }
    }

    /// One pass of one shard, and what it has for the others.
    pub(crate) fn pass(&mut self, at: usize, shard: usize) {
        let now = self.now_at(at);
        self.with_broker(at, |broker| broker.pass(now, shard));
        if let Some(recorder) = &mut self.recorder {
            recorder.follow(&self.hosts[at]);
        }
        self.carry_letters(at);
    }

    pub(crate) fn carry_letters(&mut self, at: usize) {
        let Some(broker) = &mut self.hosts[at].broker else { return };
        let (letters, statuses) = (std::mem::take(&mut broker.letters), std::mem::take(&mut broker.statuses));
        let (closed, beats) = (std::mem::take(&mut broker.closed), std::mem::take(&mut broker.beats));
        // A fault of the disk closes what cannot be opened, until the next start.
        for (partition, why) in closed.into_iter().filter(|_| !self.hosts[at].planned) {
            // It says so until another replica is there.
            if self.may_be_closed(at, partition) {
                continue;
            }
            // Guarantee 9: a sole replica waits for an unreadable end, even one that a recovery has just created.
            if why.contains(COPY_SEGMENT) && self.damage.newest_damaged(partition, at).is_some() {
                continue;
            }
            self.wrong.push(format!("broker {at} closes partition {partition}: {why}"));
        }
        for (to, message) in letters {
            let to = (to.0 - 1) as usize;
            let partition = PartitionId::of_fields(&message.topic_id, message.partition);
            let replica = ReplicaId(message.to);
            self.wrong.extend(partition.and_then(|partition| self.words.take(partition, &message)));
            let broker = self.hosts[at].broker.as_ref();
            self.wrong.extend(partition.and_then(|partition| broker?.misleads(partition, &message)));
            let sent = to < self.hosts.len() && self.network.send(at, to, Letter::Message(message));
            if !sent && let Some(partition) = partition {
                let now = self.now_at(at);
                if let Some(broker) = &mut self.hosts[at].broker {
                    broker.input(now, partition, ShardInput::Machine(Input::Dropped { partition, replica }));
                }
            }
        }
        for (to, beat) in beats {
            let to = (to.0 - 1) as usize;
            self.wrong.extend(self.words.take_beat(&beat));
            if to < self.hosts.len() {
                self.network.send(at, to, Letter::Beat(beat));
            }
        }
        for statuses in statuses {
            for to in (0..self.hosts.len()).filter(|to| *to != at) {
                self.network.send(at, to, Letter::Statuses(statuses.clone()));
            }
        }
    }

    /// What has arrived is handed over; a broker that is paused hears it later.
    pub(crate) fn deliver(&mut self) {
        for (from, to, letter) in self.network.arrivals() {
            if self.hosts[to].paused {
                self.network.send(from, to, letter);
                continue;
            }
            let _span = tracing::info_span!("host", at = to).entered();
            self.hear_clock(from, to);
            let partition = match &letter {
                Letter::Pulse => continue,
                Letter::Message(message) => PartitionId::of_fields(&message.topic_id, message.partition),
                Letter::Beat(beat) => Some(PartitionId::of_beat(beat)),
                Letter::Statuses(_) => Some(PartitionId::CONTROL),
            };
            let (now, input) = (self.now_at(to), letter.input(node(from)));
            if let (Some(broker), Some(partition), Some(input)) =
                (&mut self.hosts[to].broker, partition, input)
            {
                broker.input(now, partition, input);
            }
        }
    }

    /// What a replica on a host knows of its group.
    pub(crate) fn probe(&self, at: usize, partition: PartitionId) -> Option<Probe> {
        self.hosts[at].broker.as_ref().and_then(|broker| broker.probe(partition))
    }

    pub(crate) fn sync(&mut self, at: usize) {
        let now = self.now_at(at);
        let direct_syncs = if self.rng.once_in(3) { self.rng.below(256) } else { u64::MAX };
        let part = Part { all_rounds: self.rng.once_in(2), direct_syncs, jobs: !self.rng.once_in(3) };
        if self.hosts[at].slow_until <= self.steps {
            let paced = self.memory && self.rng.once_in(2);
            self.with_broker(
                at,
                |broker| if paced { broker.sync_paced(now) } else { broker.sync(now, part) },
            );
        }
    }

    fn sync_all(&mut self, at: usize) {
        let now = self.now_at(at);
        if self.hosts[at].slow_until <= self.steps {
            self.with_broker(at, |broker| broker.sync(now, Part::ALL));
            if !self.hosts[at].paced_syncs_hang {
                self.with_broker(at, |broker| broker.sync_paced(now));
            }
        }
    }

    pub(crate) fn tick(&mut self, at: usize) {
        let _span = tracing::info_span!("host", at).entered();
        self.look_at_clock(at);
        let now = self.now_at(at);
        if let Some(broker) = &mut self.hosts[at].broker {
            broker.tick(now);
        }
    }

    /// Passes and syncs of one broker until it has nothing at the disk.
    pub(crate) fn round_trip(&mut self, at: usize) {
        for shard in 0..SHARDS as usize {
            self.pass(at, shard);
        }
        self.sync_all(at);
        for shard in 0..SHARDS as usize {
            self.pass(at, shard);
        }
    }

    /// A failed write or sync ends the process: then the power goes too, or it does not.
    fn with_broker(&mut self, at: usize, act: impl FnOnce(&mut Broker) -> Result<(), Fatal>) {
        let _span = tracing::info_span!("host", at).entered();
        let Some(Err(fatal)) = self.hosts[at].broker.as_mut().map(act) else { return };
        tracing::info!("the broker exits: {fatal}");
        // A write fails if it shares a block with a bad sector, as the first one after a truncated end may.
        let refused = self.hosts[at].fs.take_refused_write();
        let meets_bad_sector =
            refused.is_some_and(|path| fatal.what == format!("write of {}", path.display()));
        if !self.hosts[at].planned && !meets_bad_sector {
            self.wrong.push(format!("broker {at} stops on a healthy disk: {fatal}"));
        }
        self.crash(at);
    }

    pub(crate) fn crash(&mut self, at: usize) {
        let process = self.faults.once_in(3) || !self.power_cuts;
        self.crash_as(at, if process { Crash::ProcessDies } else { Crash::PowerDies });
    }

    pub(crate) fn crash_as(&mut self, at: usize, kind: Crash) {
        tracing::info!("host {at} crashes: {kind:?}");
        self.take_replies(at);
        self.coverage.counts.add("crashes", 1);
        self.network.forget(at);
        let host = &mut self.hosts[at];
        if let Some(broker) = host.broker.take() {
            // Until the control log has been written again, a later start may be the first to notice its damage.
            host.control_ruined &= !broker.probe(PartitionId::CONTROL).is_some_and(|probe| probe.ready);
            let (journal, counts) = (broker.journal_stats(), &mut self.coverage.counts);
            counts.add("journaled writes", journal.writes);
            counts.add("index jobs", broker.disk_work.index_jobs);
            counts.add("journal replays", u64::from(journal.live_bytes > 0));
            self.trace.add_broker(broker.trace);
        }
        host.fs.crash(kind);
        if kind == Crash::PowerDies {
            host.memory = Arc::new(LyingFs::new(0));
        }
        (host.planned, host.paused, host.slow_until) = (false, false, 0);
        // One machine at a time may be away for so long that the others cut their logs meanwhile.
        let long = self.hosts.iter().all(|host| host.down_until <= self.steps) && self.faults.once_in(3);
        if long && self.founders > 1 {
            self.hosts[at].down_until = self.steps + 150 + self.faults.below(450);
        }
        self.hash_disk(at);
        self.lose_tickets(at);
        // A connection that is reset is noticed at once, a machine that is silent a little later or never.
        for other in (0..self.hosts.len()).filter(|other| *other != at) {
            if self.faults.once_in(2) {
                self.tell(other, &|| ShardInput::Machine(Input::PeerDown(node(at))));
            }
        }
    }

    pub(crate) fn hash_disk(&mut self, at: usize) {
        if self.traced {
            self.trace.add_disk(self.hosts[at].fs.durable_hash());
        }
    }

    pub(crate) fn resume(&mut self) {
        for host in &mut self.hosts {
            host.paused = false;
        }
    }

    /// The power of the whole house.
    pub(crate) fn crash_all(&mut self) {
        for at in 0..self.hosts.len() {
            self.crash(at);
        }
    }
}
