//! Large clusters. `CAUDAL_SIM_BROKERS` sets their size; there are ten partitions for each broker.

use caudal_broker::ids::PartitionId;
use caudal_broker::state::BalancerMode;
use caudal_harness::suite::size;

use super::cluster::{Cluster, Layout};
use super::for_each_seed;
use super::operator::{DEAD_AFTER, set_mode};

const RACKS: usize = 3;

#[test]
fn the_loss_of_a_rack_moves_nothing_and_that_of_a_tenth_of_the_brokers_is_repaired() {
    let brokers = caudal_harness::suite::number("CAUDAL_SIM_BROKERS")
        .map_or(size(10, 22), |brokers| brokers.max(10) as usize);
    for_each_seed((1, 1), |seed| {
        let mut cluster = Cluster::new(Layout { seed: seed + 1, racks: RACKS, ..Layout::of(brokers) });
        cluster.create_topic(brokers as i32 * size(2, 10), 3);
        cluster.request(&set_mode(BalancerMode::Full));
        cluster.settle();
        cluster.load.interval = 5;

        let outage = DEAD_AFTER + 70;
        (0..brokers).step_by(RACKS).for_each(|at| cluster.restart_after(at, outage));
        cluster.expect_no_moves(outage + DEAD_AFTER);
        cluster.converge(30);

        let victims = cluster.choose_victims(brokers / 10);
        victims.iter().for_each(|at| cluster.kill(*at));
        cluster.load.interval = 5;
        cluster.run(DEAD_AFTER + 5);
        let seconds = DEAD_AFTER + 5 + cluster.converge(115);
        assert!(victims.iter().all(|at| cluster.replicas_on(*at as i32 + 1) == 0));
        cluster.settle();
        assert_eq!(cluster.partitions_that_share_a_rack(), 0);
        eprintln!("seed {seed}: {} of {brokers} brokers died; healed after {seconds} s", victims.len());
    });
}

impl Cluster {
    /// Hosts that share no partition. The first choices can exclude all other hosts, so it may have to start again.
    fn choose_victims(&mut self, count: usize) -> Vec<usize> {
        for _ in 0..100 {
            let (mut victims, mut others) = (Vec::new(), Vec::from_iter(0..self.hosts.len()));
            while !others.is_empty() {
                victims.push(others.swap_remove(self.rng.below(others.len() as u64) as usize));
                if !self.keeps_quorums_without(&victims) {
                    victims.pop();
                } else if victims.len() == count {
                    return victims;
                }
            }
        }
        self.fail("no choice of victims leaves every partition a quorum")
    }

    fn keeps_quorums_without(&self, hosts: &[usize]) -> bool {
        let mut partitions = self.placements().map(|(id, _)| id).chain([PartitionId::CONTROL]);
        partitions.all(|id| {
            self.voting_nodes(id).iter().filter(|node| hosts.contains(&self.running[node])).count() <= 1
        })
    }
}

#[test]
fn a_wiped_broker_takes_over_many_small_partitions_within_30_seconds() {
    let mut cluster = Cluster::new(Layout::of(3));
    cluster.create_topic(size(70, 214), 3);
    cluster.wipe(0);
    eprintln!("healed after {} s", cluster.converge(30));
    assert_eq!(cluster.member_ids(), [2, 3, 4]);
}
