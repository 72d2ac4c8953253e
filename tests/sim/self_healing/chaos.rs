//! Seeded sequences of faults and requests on three to seven brokers. Permanent faults leave every partition a quorum.

use std::collections::BTreeSet;

use caudal_broker::ids::{NodeId, PartitionId};
use caudal_broker::node::Call;
use caudal_broker::node::balancer::Disk;
use caudal_broker::state::{BalancerMode, Request};

use super::cluster::{Cluster, Layout, SECOND, partition};
use super::disks::GIB;
use super::host::Power;
use super::operator::{
    DEAD_AFTER, cancel_move, cancel_removal, drain, move_to, pause, reassign, remove, set_mode, unpin,
};
use super::{TWO_HOURS, for_each_seed};

const PARTITIONS: u64 = 3;
const BROKERS_MAX: usize = 7;
const EVENTS: usize = 24;

#[derive(Clone, Copy)]
pub(super) enum Fault {
    Kill,
    Wipe,
    AddHost,
    Restart,
    Isolate,
    StaleCatalog,
    DelayStatuses,
    ChangeDisk,
    Transfer,
}

/// Each fault with its weight.
const FAULTS: &[(Fault, usize)] = &[
    (Fault::Kill, 2),
    (Fault::Wipe, 4),
    (Fault::AddHost, 2),
    (Fault::Restart, 2),
    (Fault::Isolate, 1),
    (Fault::StaleCatalog, 2),
    (Fault::DelayStatuses, 2),
    (Fault::ChangeDisk, 1),
    (Fault::Transfer, 1),
];

#[test]
fn any_sequence_of_faults_and_requests_converges() {
    let (mut lost, mut retargets, mut records, mut slowest) = (0, 0, 0, 0);
    let seeds = for_each_seed((8, 100), |seed| {
        let mut cluster = disturbed(seed);
        slowest = slowest.max(cluster.converge(DEAD_AFTER + 120));
        // Idle time would be most of the cost, so only some seeds wait for the end of balancing.
        let stays_idle = seed % 251 == 99;
        if stays_idle || cluster.rng.once_in(4) {
            cluster.settle();
        }
        if stays_idle {
            cluster.expect_no_moves(TWO_HOURS);
        }
        lost += cluster.catalog.next_node().0 as usize - 1 - cluster.running.len();
        retargets += cluster.observed.retargets;
        records += cluster.load.acknowledged();
    });
    eprintln!(
        "{seeds} seeds: {lost} nodes lost, {retargets} moves retargeted, {records} records; healed within {slowest} s"
    );
    // A run whose faults had no effect proves nothing.
    assert!(seeds < 8 || (lost >= seeds && retargets >= seeds / 2 && records >= seeds * 10));
}

/// The cluster of a seed at the end of its faults.
fn disturbed(seed: u64) -> Cluster {
    let (brokers, racks) = (3 + seed as usize % 5, [0, 2, 3][seed as usize / 5 % 3]);
    let mut cluster = Cluster::new(Layout { seed, brokers, racks });
    cluster.create_topic(PARTITIONS as i32, if brokers >= 5 && seed.is_multiple_of(13) { 5 } else { 3 });
    cluster.load.interval = 2 * SECOND;
    cluster.sizes = (0..PARTITIONS).map(|_| cluster.pick(&[0, GIB, 5 * GIB, 10 * GIB])).collect();
    cluster.request(&set_mode(BalancerMode::Full));
    if seed % 4 == 1 {
        // The faults then meet balancing moves.
        cluster.run(58);
    }
    cluster.disturb(EVENTS);
    cluster
}

impl Cluster {
    fn disturb(&mut self, events: usize) {
        self.links.are_faulty = true;
        for _ in 0..events {
            if self.rng.once_in(2) {
                self.inject_fault(FAULTS);
            } else {
                let request = self.random_request();
                self.note(format!("{request:?}"));
                self.submit(request);
            }
            let longest = self.pick(&[3, 2 * SECOND, 4 * SECOND, 10 * SECOND]);
            (0..self.rng.below(longest)).for_each(|_| self.tick());
        }
        self.end_faults();
    }

    pub(super) fn end_faults(&mut self) {
        self.links.are_faulty = false;
        self.until("the temporary faults end", 60, |it| {
            it.hosts.iter().all(|host| {
                let end = host.isolated_until.max(host.stale_until).max(host.statuses_held_until);
                end <= it.ticks && !matches!(host.power, Power::OffUntil(_))
            })
        });
        self.note("the faults have ended".into());
    }

    pub(super) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.below(choices.len() as u64) as usize]
    }

    /// A fault that would destroy a quorum becomes a transfer of leadership.
    pub(super) fn inject_fault(&mut self, weights: &[(Fault, usize)]) {
        let alive: Vec<usize> =
            (0..self.hosts.len()).filter(|at| self.hosts[*at].power != Power::Dead).collect();
        let (at, seconds) = (self.pick(&alive), self.pick(&[1, 2, 4, 8, 2 * DEAD_AFTER]));
        let end = self.ticks + seconds * SECOND;
        let faults: Vec<Fault> = weights.iter().flat_map(|(fault, weight)| vec![*fault; *weight]).collect();
        match self.pick(&faults) {
            Fault::Kill if self.can_lose(at) => self.kill(at),
            Fault::Wipe if self.can_lose(at) => drop(self.wipe(at)),
            Fault::AddHost if alive.len() < BROKERS_MAX => self.add_host(),
            Fault::Restart => self.restart_after(at, seconds),
            Fault::Isolate => {
                self.note(format!("host {at} is isolated until {end}"));
                (self.hosts[at].isolated_until, self.links.have_changed) = (end, true);
            }
            Fault::StaleCatalog => {
                self.note(format!("host {at} has a stale catalog until {end}"));
                self.hosts[at].stale_until = end;
            }
            Fault::ChangeDisk => {
                let capacity = self.pick(&[50, 100, 200]) * GIB;
                let disk = Disk { capacity, used: capacity / 100 * self.pick(&[0, 0, 60, 78, 97]) };
                self.note(format!("host {at} has {disk:?}"));
                self.hosts[at].disk = disk;
            }
            Fault::DelayStatuses => {
                self.note(format!("the statuses of host {at} are delayed until {end}"));
                self.hosts[at].statuses_held_until = end;
            }
            _ => {
                let (id, to) =
                    (self.pick(&[PartitionId::CONTROL, partition(0)]), self.hosts[at].volume.identity.node);
                self.note(format!("transfer {id} to node {to}"));
                self.call(id, Call::Transfer { partition: id, to });
            }
        }
    }

    fn random_request(&mut self) -> Request {
        let mut members = self.member_ids();
        // Most requests concern one partition, so that they meet each other's moves.
        let (node, number) = (self.pick(&members), self.pick(&[0, 0, 0, 1, 2]));
        match self.rng.below(20) {
            0..8 => {
                let factor =
                    if self.rng.once_in(8) { self.pick(&[1, 3, 5]) } else { self.targets(number).len() };
                let current = self.targets(number).len();
                let least = self.observed.requested_factors.entry(partition(number)).or_insert(current);
                let factor = factor.min(members.len());
                *least = factor.min(*least);
                let to: Vec<i32> = (0..factor)
                    .map(|_| members.swap_remove(self.rng.below(members.len() as u64) as usize))
                    .collect();
                if self.rng.once_in(2) { move_to(number, &to) } else { reassign(number, &to) }
            }
            8..10 => cancel_move(number),
            10..13 => remove(node),
            13 => cancel_removal(self.catalog.members().find(|it| it.removing).map_or(node, |it| it.id.0)),
            14 | 15 => drain(node, true),
            16 => drain(self.catalog.members().find(|it| it.draining).map_or(node, |it| it.id.0), false),
            17 => set_mode(self.pick(&[BalancerMode::Manual, BalancerMode::Repair, BalancerMode::Full])),
            18 => pause(self.rng.once_in(3)),
            _ => unpin(),
        }
    }

    /// Whether every configuration that is in use, or that a leader may have proposed, keeps a quorum without a host's volume.
    fn can_lose(&self, lost: usize) -> bool {
        let others =
            self.hosts.iter().enumerate().filter(|(at, host)| *at != lost && host.power != Power::Dead);
        let survivors: BTreeSet<NodeId> = others.filter_map(|(_, host)| host.node()).collect();
        let has_quorum = |voters: &BTreeSet<NodeId>| {
            voters.is_empty() || voters.intersection(&survivors).count() > voters.len() / 2
        };
        let mut partitions = self.placements().map(|(id, _)| id).chain([PartitionId::CONTROL]);
        partitions.all(|id| self.leader(id).is_some() && self.configurations(id).iter().all(has_quorum))
    }

    fn configurations(&self, id: PartitionId) -> Vec<BTreeSet<NodeId>> {
        let homes = |replicas: &[u64]| -> BTreeSet<NodeId> {
            replicas.iter().filter_map(|it| self.observed.nodes.get(it)).copied().collect()
        };
        let mut all = Vec::new();
        for (node, broker) in self.running.keys().filter_map(|node| Some((*node, self.broker(*node)?))) {
            let (Some(probe), Some(voters)) = (broker.probe(id), broker.voters(id)) else { continue };
            all.extend([homes(&voters.voters), homes(&voters.voters_outgoing)]);
            if id == PartitionId::CONTROL && probe.leads && probe.commit < probe.last {
                // The controller may have proposed to promote any learner.
                all.extend(
                    voters
                        .learners
                        .iter()
                        .map(|it| homes(&[*it]))
                        .filter(|it| it.iter().all(|node| self.running.contains_key(node))),
                );
            }
            let placement = broker.catalog.as_ref().and_then(|catalog| catalog.placement_of(id));
            if let Some(placement) = placement.filter(|_| probe.leads && id != PartitionId::CONTROL) {
                // A leader that is not among the targets votes alongside them, until it has handed over.
                let wanted = placement.wanted().iter().map(|(home, _)| *home);
                all.extend([wanted.clone().collect::<BTreeSet<_>>(), wanted.chain([node]).collect()]);
            }
        }
        all
    }
}
