//! A rolling restart that waits for each broker's readiness keeps serving clients, even if a broker returns with a faulty link.

use super::SEED;
use super::faults::Fault;
use super::simulation::{SLICE_MS, Simulation};
use crate::agreement::partitions;
use crate::rng::Rng;
use crate::self_healing::for_each_seed;

impl Simulation {
    /// `/readyz?replicas=in-sync`, except that the leaders need not confirm that the replicas are in sync.
    fn passes_gate(&self, at: usize) -> bool {
        let assessment = self.assessment(at);
        let is_impaired = assessment.own.is_withdrawn && !assessment.own.is_recovering;
        let mut replicas = partitions().into_iter().filter_map(|id| self.cluster.published(at, id));
        !is_impaired
            && replicas.all(|replica| replica.current && replica.leader.is_some())
            && assessment.settled_peers.len() == self.processes.len() - 1
    }

    /// Starts a broker whose link has a fault for so many seconds.
    fn start_with(&mut self, at: usize, fault: Fault, seconds: u64) {
        self.inject(fault);
        self.start(at);
        for _ in 0..seconds * 1000 / SLICE_MS {
            self.advance();
            assert!(!self.passes_gate(at), "host {at} passes the gate despite {fault:?}");
        }
        self.end_faults();
    }
}

fn link_faults(one: usize, other: usize) -> [Fault; 5] {
    [
        Fault::Firewall(other, one),
        Fault::Firewall(one, other),
        Fault::OneWay(other, one),
        Fault::OneWay(one, other),
        Fault::Cut(one, other),
    ]
}

#[test]
fn a_rolling_restart_with_one_faulty_link_keeps_serving_clients() {
    for_each_seed((1, 20), |seed| {
        let mut rng = Rng::new(seed, "rollout");
        let brokers = if seed.is_multiple_of(2) { 3 } else { 5 };
        let mut sim = Simulation::new(rng.below(1000), brokers, &[]);
        let victim = rng.below(brokers as u64 - 1) as usize;
        let other = (victim + 1 + rng.below(brokers as u64 - 1) as usize) % brokers;
        sim.start_clients();
        for at in 0..brokers {
            sim.kill(at);
            if at == victim + 1 {
                // Quorums may now depend on the link that had the fault.
                assert_eq!(sim.find_stall(2), None, "seed {seed}");
            }
            sim.run(rng.below(3));
            if at == victim {
                sim.start_with(at, link_faults(at, other)[seed as usize % 5], 1 + rng.below(15));
            } else {
                sim.start(at);
            }
            sim.until("the gate opens", 20, |sim| sim.passes_gate(at));
        }
        sim.check_safety();
    });
}

#[test]
fn the_gate_waits_for_a_link_whose_other_end_withdraws() {
    for fault in link_faults(1, 2) {
        let mut sim = Simulation::new(SEED, 3, &[]);
        for id in partitions() {
            sim.transfer(id, 0);
        }
        sim.kill(1);
        sim.run(2);
        sim.start_with(1, fault, 12);
        assert_eq!(sim.withdrawn(), [2], "{fault:?}");
        sim.until("the gate opens", 10, |sim| sim.passes_gate(1));
    }
}

#[test]
fn the_gate_does_not_wait_for_a_dead_broker() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    sim.kill(2);
    sim.kill(1);
    sim.start(1);
    sim.until("the gate opens", 8, |sim| sim.passes_gate(1));
}
