//! The end of a run. The faults stop, and the cluster must make progress: without one broker, with all, and after all have crashed.
//!
//! The crash comes last, because a restart would hide a broker that is stuck.

use caudal_broker::ids::PartitionId;
use caudal_broker::node::Input;
use caudal_broker::shard::ShardInput;

use super::narrator::Narrator;
use crate::agreement::{partitions, standing};
use crate::hosts::node;
use crate::world::{World, record_partitions};

/// How long each phase may take.
const SECONDS: usize = 180;

/// A world with the checks of one feature.
pub(crate) trait Healing {
    fn world(&mut self) -> &mut World;

    /// Ends the faults that only this feature has.
    fn end_faults(&mut self) {}

    /// A tenth of a second for the brokers, and for the clients that continue.
    fn calm_pulse(&mut self);

    /// What clients and operators do once a second, while all brokers run.
    fn retry(&mut self) {}

    /// Fails while anything is unfinished.
    fn settled(&mut self) -> Result<(), String>;

    /// The last checks, after everything has settled.
    fn finish(&mut self) {}
}

/// Disks, clocks and the network work from now on. Brokers that are down stay down, and some disks stay full.
pub(crate) fn end_faults(cluster: &mut dyn Healing) {
    tracing::info!("the faults end");
    cluster.end_faults();
    let world = cluster.world();
    world.network.faulty = false;
    world.resume();
    for at in 0..world.hosts.len() {
        let host = &mut world.hosts[at];
        if !host.stays_full {
            host.fs.set_quota(None);
        }
        host.ahead_ms = 0;
        host.slow_until = 0;
        // After a failed disk operation, a partition may stay closed until the next start.
        if host.planned {
            world.crash(at);
        }
    }
    world.reconnect();
}

/// One broker stays down or isolated. The others must commit in each partition of which they have no damaged replica.
///
/// If last copies may be destroyed, the operator sometimes gives that broker up. All partitions with records must then commit.
pub(super) fn require_progress_of_majority(cluster: &mut dyn Healing) {
    let world = cluster.world();
    let hosts = world.hosts.len();
    // A broker that has lost the control partition cannot start without a majority of the others.
    let down = world.hosts.iter().position(|host| host.broker.is_none());
    let preferred = world.damage.hosts(PartitionId::CONTROL).next().or(down);
    let broken = preferred.unwrap_or_else(|| world.faults.below(hosts as u64) as usize);
    let gives_up = world.copies.is_some() && !world.faults.once_in(3);
    // The isolation causes elections, which can free a stuck partition as a restart does. So some runs go without it.
    if !world.wrong.is_empty()
        || (!gives_up && world.hosts[broken].broker.is_some() && world.faults.once_in(2))
    {
        return;
    }
    tracing::info!("host {broken} stays broken");
    for at in (0..hosts).filter(|at| *at != broken) {
        if world.hosts[at].broker.is_none() {
            world.start(at);
        }
        world.network.cut(at, broken, true);
        world.tell(at, &|| ShardInput::Machine(Input::PeerDown(node(broken))));
        world.tell(broken, &|| ShardInput::Machine(Input::PeerDown(node(at))));
    }

    let mut waiting = partitions();
    waiting.retain(|id| world.damage.hosts(*id).all(|at| at == broken));
    if gives_up {
        tracing::info!("the operator gives up host {broken}");
        world.crash(broken);
        world.operator.lost_host = Some(broken);
        world.announce_lost_host();
        waiting.extend(record_partitions());
    }

    let mut narrator = Narrator::default();
    for tick in 0..SECONDS * 10 {
        let world = cluster.world();
        if world.operator.lost_host.is_some() && tick % 10 == 0 {
            (0..hosts).for_each(|at| world.scrub_damaged_logs(at));
            world.apply_remedies();
        }
        pulse(cluster, &mut narrator);
        let world = cluster.world();
        waiting.retain(|id| !has_converged_without(world, broken, *id));
        if waiting.is_empty() || !world.wrong.is_empty() {
            world.operator.lost_host = None;
            return world.coverage.counts.add("converged majorities", 1);
        }
    }
    let world = cluster.world();
    let state = standing(&world.hosts, waiting[0]);
    world
        .wrong
        .push(format!("no progress without broker {broken}: {state}\nhealth: {:#?}", world.health_report()));
}

/// Whether the other replicas have a leader that has committed its whole log, and they all have that log.
pub(crate) fn has_converged_without(world: &World, broken: usize, id: PartitionId) -> bool {
    let others = (0..world.hosts.len()).filter(|at| *at != broken);
    let probes: Vec<_> = others.filter_map(|at| world.probe(at, id)).collect();
    let Some(leader) = probes.iter().find(|probe| probe.ready && probe.commit == probe.last) else {
        return false;
    };
    probes.iter().all(|probe| probe.term == leader.term && probe.last == leader.last)
}

/// Everything must settle without a restart, and again after all brokers have crashed.
pub(crate) fn heal(cluster: &mut dyn Healing) {
    settle(cluster, "without a restart");
    restart_and_finish(cluster);
}

pub(crate) fn restart_and_finish(cluster: &mut dyn Healing) {
    cluster.world().crash_all();
    settle(cluster, "after a restart");
    if cluster.world().wrong.is_empty() {
        cluster.finish();
    }
    let world = cluster.world();
    for (at, host) in world.hosts.iter().enumerate() {
        for violation in host.fs.violations() {
            world.wrong.push(format!("disk {at} saw: {violation}"));
        }
    }
}

pub(super) fn settle(cluster: &mut dyn Healing, phase: &str) {
    tracing::info!("the cluster must settle {phase}");
    let mut narrator = Narrator::default();
    let mut unfinished = String::new();
    for _ in 0..SECONDS {
        if !cluster.world().wrong.is_empty() {
            return;
        }
        cluster.world().repeat_acceptances();
        cluster.world().maintain();
        cluster.world().apply_remedies();
        cluster.retry();
        for _ in 0..10 {
            pulse(cluster, &mut narrator);
        }
        match cluster.world().check_remedies_are_done().and_then(|()| cluster.settled()) {
            Ok(()) => return,
            Err(why) => unfinished = why,
        }
        tracing::info!("not settled: {unfinished}");
    }
    let world = cluster.world();
    world.wrong.push(format!("{phase}: {unfinished}\nhealth: {:#?}", world.health_report()));
}

pub(super) fn pulse(cluster: &mut dyn Healing, narrator: &mut Narrator) {
    cluster.calm_pulse();
    let world = cluster.world();
    if world.wrong.is_empty() {
        world.check_replicas();
    }
    narrator.report(world);
}

impl World {
    /// What operators and scrubs do to bring the cluster back.
    pub(crate) fn maintain(&mut self) {
        self.switch_off();
        for at in 0..self.hosts.len() {
            if self.hosts[at].broker.is_none() {
                self.start(at);
            }
            self.scrub_damaged_logs(at);
        }
        self.undrain();
        self.join_again();
        // Each new connection retries a failed repair, and a replica is replaced only in the pause between two attempts.
        if !self.operator.setbacks.is_delaying() {
            self.reconnect();
        }
    }

    /// Ends all cuts, and lets the running brokers notice each other.
    pub(crate) fn reconnect(&mut self) {
        self.network.heal();
        let running: Vec<usize> =
            (0..self.hosts.len()).filter(|at| self.hosts[*at].broker.is_some()).collect();
        for at in &running {
            for other in running.iter().filter(|other| *other != at) {
                self.tell(*at, &|| ShardInput::Machine(Input::PeerUp(node(*other))));
            }
        }
    }
}
