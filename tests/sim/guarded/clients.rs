//! The workload: clients that race for a few keys and retry, while the leadership keeps changing.

use std::collections::BTreeMap;

use caudal_broker::node::Input;
use caudal_broker::node::limits::RECENT_WRITES_MAX;
use caudal_broker::shard::ShardInput;

use super::ledger::{Conflict, Ledger, Sent, Serial};
use super::lookup::{Indexes, records, scan};
use super::request::{Outcome, Request};
use super::write::{Write, serial_of};
use super::{Rule, partition, published};
use crate::broker::SHARDS;
use crate::hosts::node;
use crate::rng::Rng;
use crate::runner::Workload;
use crate::runner::healing::Healing;
use crate::world::World;

const KEYS: u64 = 6;

/// The steps after which a client gives up a request.
const PATIENCE: u64 = 150;

/// A request without a response.
struct Pending {
    request: Request,
    /// The end of what any client could have seen at its arrival.
    began: i64,
    age: u64,
    /// The age until which it waits between its lookup and its verdict, unless its broker is elected again.
    stalls_to: u64,
}

pub(crate) struct Clients {
    world: World,
    rng: Rng,
    omitted: Option<Rule>,
    indexes: Indexes,
    ledger: Ledger,
    pending: Vec<Pending>,
    /// All writes with ids.
    repeatable: Vec<Write>,
    /// Those that have not had a response, by their last record.
    unsettled: BTreeMap<Serial, Write>,
    /// The newest version of each key in any response.
    versions: BTreeMap<u64, i64>,
    /// The end of what any client could have seen.
    visible: i64,
    /// One in so many writes fills much of the shard's table,
    padded_rarity: u64,
    /// and one in so many hides its key from it.
    unmarked_rarity: u64,
}

impl Clients {
    pub(crate) fn new(mut world: World, omitted: Option<Rule>) -> Clients {
        let mut rng = Rng::new(world.seed, "guarded");
        world.allows_trims = false;
        if world.memory && rng.once_in(2) {
            // Such a topic acknowledges records before its high watermark covers them.
            world.settings.push(("memory.sync", "immediate"));
        }
        world.found();
        Clients {
            indexes: Indexes::new(world.seed),
            world,
            omitted,
            ledger: Ledger::default(),
            pending: Vec::new(),
            repeatable: Vec::new(),
            unsettled: BTreeMap::new(),
            versions: BTreeMap::new(),
            visible: 0,
            padded_rarity: rng.pick(&[3, 10, 100]),
            unmarked_rarity: rng.pick(&[4, 20, 1000]),
            rng,
        }
    }

    /// One of the brokers that consider themselves the leader.
    fn some_leader(&mut self) -> Option<usize> {
        let leads = |at: &usize| self.world.probe(*at, partition()).is_some_and(|probe| probe.leads);
        let leaders: Vec<usize> = (0..self.world.hosts.len()).filter(leads).collect();
        (!leaders.is_empty()).then(|| self.rng.pick(&leaders))
    }

    fn write(&mut self) {
        let rng = &mut self.rng;
        let key = rng.below(KEYS);
        let first = self.ledger.sent.len();
        let mut write = Write {
            key,
            serials: (first..=first + rng.below(2) as usize).collect(),
            has_ids: !rng.once_in(3),
            condition: rng.once_in(2).then(|| self.versions.get(&key).copied()),
            marks_key: !rng.once_in(self.unmarked_rarity),
            padding: if rng.once_in(self.padded_rarity) { RECENT_WRITES_MAX >> rng.below(2) } else { 0 },
        };
        let sent = |serial: &Serial| Sent { key, condition: write.condition.filter(|_| *serial == first) };
        self.ledger.sent.extend(write.serials.iter().map(sent));

        if write.has_ids {
            // A client may put an earlier record into a new request.
            let earlier = self.repeatable.iter().rfind(|it| it.key == key && it.condition.is_none());
            let repeated = earlier.filter(|_| write.condition.is_none() && rng.once_in(3));
            write.serials.splice(0..0, repeated.and_then(|it| it.serials.last().copied()));

            self.repeatable.push(write.clone());
            self.unsettled.insert(write.serials[write.serials.len() - 1], write.clone());
        }
        self.send(write);
    }

    /// Repeats a write that has failed, that is under way, or whose response was lost.
    fn repeat(&mut self) {
        let recent = self.rng.pick(&[2, 8, 1000]).min(self.repeatable.len());
        let skipped = self.rng.below(recent.max(1) as u64) as usize;
        let failed = self.unsettled.values().next().filter(|_| self.rng.once_in(4));
        if let Some(write) = failed.or(self.repeatable.iter().nth_back(skipped)).cloned() {
            self.send(write);
        }
    }

    fn send(&mut self, write: Write) {
        let Some(at) = self.some_leader() else { return };
        let request = Request::new(&self.world, at, write, self.omitted);
        let stalls_to = self.rng.weighted(&[(0, 4), (10, 2), (30, 1), (PATIENCE - 30, 1)]);
        self.pending.push(Pending { request, began: self.visible, age: 0, stalls_to });
    }

    /// Gives some of the requests their next step.
    fn advance(&mut self) {
        let views = (0..self.world.hosts.len()).filter_map(|at| published(&self.world, at));
        self.visible = views.map(|view| view.high_watermark.0).fold(self.visible, i64::max);

        for mut pending in std::mem::take(&mut self.pending) {
            pending.age += 1;
            let stalls = pending.age < pending.stalls_to && pending.request.can_stall(&self.world);
            let outcome = match stalls || self.rng.once_in(3) {
                true => None,
                false => pending.request.step(&mut self.world, &mut self.indexes),
            };
            match outcome {
                Some(outcome) => self.note(&pending, outcome),
                None if pending.age < PATIENCE => self.pending.push(pending),
                None => {}
            }
        }
    }

    fn note(&mut self, Pending { request, began, .. }: &Pending, outcome: Outcome) {
        let Write { key, serials, .. } = &request.write;
        let version = match outcome {
            Outcome::Failed => return,
            Outcome::Stored(offsets) => {
                let last = offsets.values().copied().max();
                self.visible = self.visible.max(last.map_or(0, |offset| offset + 1));
                self.ledger.receipts.extend(offsets);
                last.max(self.versions.get(key).copied())
            }
            Outcome::Conflict(version) => {
                self.world.coverage.counts.add("conflicts", 1);
                let visible = *began..self.visible;
                self.ledger.conflicts.push(Conflict { serial: serials[0], version, visible });
                version
            }
        };

        self.versions.extend(version.map(|offset| (*key, offset)));
        self.unsettled.remove(&serials[serials.len() - 1]);
    }

    /// The others elect a new leader, while the old one is frozen and still believes that it leads.
    fn depose(&mut self) {
        let Some(leader) = self.some_leader() else { return };
        let world = &mut self.world;
        if world.founders == 1 || world.hosts.iter().any(|host| host.paused || host.broker.is_none()) {
            return;
        }

        world.hosts[leader].paused = true;
        for at in world.unpaused() {
            world.tell(at, &|| ShardInput::Machine(Input::PeerDown(node(leader))));
        }
    }

    /// The committed records of a replica.
    fn log(&self, at: usize) -> Result<BTreeMap<i64, Serial>, String> {
        let (view, reader) =
            published(&self.world, at).zip(self.world.reader_at(at, partition())).ok_or("no log")?;
        let batches = scan(&reader, view.log_start.0..view.committed.0);
        let batches = batches.ok_or_else(|| format!("broker {at} cannot read its log"))?;
        Ok(batches.iter().flat_map(records).map(|record| (record.offset, serial_of(&record))).collect())
    }

    fn replicas(&self) -> impl Iterator<Item = usize> {
        (0..self.world.hosts.len()).filter(|at| self.world.probe(*at, partition()).is_some())
    }
}

impl Workload for Clients {
    fn cluster(&mut self) -> &mut dyn Healing {
        self
    }

    fn step(&mut self, at: usize) {
        match self.rng.below(10) {
            0..4 => self.write(),
            4..7 => self.repeat(),
            _ => {}
        }
        self.indexes.step(&mut self.world, at);

        let world = &mut self.world;
        let runs = !world.hosts[at].paused;
        match self.rng.below(100) {
            0..3 => world.transfer_leadership(partition(), at),
            3 => self.depose(),
            4 => world.reconnect(),
            5 => world.hosts[at].slow_until = world.hosts[at].slow_until.max(world.steps + 15),
            6..12 if runs => world.pass(at, self.rng.below(u64::from(SHARDS)) as usize),
            12..16 if runs => world.sync(at),
            16..60 => world.exchange(1),
            _ => world.pulse_unpaused(1),
        }
    }

    fn observe(&mut self) {
        self.advance();
    }
}

impl Healing for Clients {
    fn world(&mut self) -> &mut World {
        &mut self.world
    }

    fn end_faults(&mut self) {
        self.pending.iter_mut().for_each(|pending| pending.stalls_to = 0);
    }

    fn calm_pulse(&mut self) {
        self.world.pulse();
        self.advance();
    }

    fn retry(&mut self) {
        if self.pending.is_empty() {
            self.unsettled.clone().into_values().for_each(|write| self.send(write));
            self.end_faults();
        }
    }

    fn settled(&mut self) -> Result<(), String> {
        if let Some(write) = self.unsettled.values().next() {
            return Err(format!("{write:?} gets no response"));
        }
        self.world.agreement.disagreement(&self.world.hosts).map_or(Ok(()), Err)?;
        self.replicas().try_for_each(|at| self.log(at).map(drop))
    }

    fn finish(&mut self) {
        // All replicas have the same entries, but may not know yet that the last ones are committed.
        let logs = self.replicas().filter_map(|at| self.log(at).ok());
        let log = logs.max_by_key(BTreeMap::len).unwrap_or_default();
        let violations = self.ledger.check(&log, |offset| self.world.may_lose(partition(), offset));
        self.world.wrong.extend(violations);
        self.world.coverage.counts.add("stored records", log.len() as u64);
    }
}
