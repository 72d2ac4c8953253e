//! With one lasting fault, every client is served within ten seconds and from then on. Without demotion, one is not.

use caudal_broker::ids::PartitionId;
use caudal_broker::node::demotion::{DemotionCause, LinkFault};
use caudal_harness::suite::size;

use super::SEED;
use super::clients::session;
use super::connections::shard_for;
use super::faults::Fault;
use super::simulation::Simulation;
use crate::agreement::partitions;
use crate::hosts::node;
use crate::rng::Rng;
use crate::self_healing::for_each_seed;
use crate::world::partition_id;

/// Runs a fault of random brokers. `name` varies the seeds between tests, and `fault` receives two different brokers.
fn is_survived(name: &str, fault: fn(usize, usize) -> Fault) {
    for_each_seed((2, 16), |seed| {
        let mut rng = Rng::new(seed, name);
        let brokers = if seed.is_multiple_of(2) { 3 } else { 5 };
        let mut sim = Simulation::new(rng.below(1000), brokers, &[]);
        sim.start_clients();
        let all = partitions();
        let victim = sim.leader(all[rng.below(all.len() as u64) as usize]).expect("a leader");
        let other = (victim + 1 + rng.below(brokers as u64 - 1) as usize) % brokers;
        let fault = fault(victim, other);
        sim.inject(fault);

        // Only a leader notices congestion, so that broker tries again after its quiet period.
        let seconds = if fault == Fault::Congested(victim) { 20 } else { 70 };
        assert_eq!(sim.find_stall(size(4, seconds)), None, "seed {seed}");
        let withdrawn = sim.withdrawn();
        let is_link = fault.cuts(victim, other, victim);
        assert!(
            withdrawn == [victim] || (is_link && withdrawn == [other]),
            "seed {seed}: {withdrawn:?} have withdrawn"
        );
        assert!(all.iter().all(|id| sim.leader(*id) != Some(withdrawn[0])), "seed {seed}: it still leads");
        sim.check_safety();
    });
}

#[test]
fn clients_are_served_despite_a_cut_link() {
    is_survived("cut", Fault::Cut);
}

#[test]
fn clients_are_served_despite_a_link_that_is_cut_in_one_direction() {
    is_survived("one way", Fault::OneWay);
    is_survived("firewall", Fault::Firewall);
}

#[test]
fn clients_are_served_despite_a_frozen_disk() {
    is_survived("all shards", |at, _| Fault::Frozen(at, None));
    is_survived("one shard", |at, other| Fault::Frozen(at, Some(other % 2)));
}

#[test]
fn clients_are_served_despite_dropped_large_packets() {
    is_survived("mtu", |at, _| Fault::DropsLarge(at));
}

#[test]
fn clients_are_served_despite_a_throttled_uplink() {
    is_survived("throttled", |at, _| Fault::Throttled(at));
}

#[test]
fn clients_are_served_despite_congestion_that_probes_do_not_notice() {
    is_survived("congested", |at, _| Fault::Congested(at));
}

#[test]
fn clients_are_served_despite_heavy_packet_loss() {
    is_survived("lossy", |at, _| Fault::Lossy(at));
}

#[test]
fn clients_are_served_despite_a_starved_broker() {
    is_survived("starved", |at, _| Fault::Starved(at));
}

#[test]
fn without_demotion_each_fault_stalls_a_client() {
    let faults = [
        Fault::Cut(0, 1),
        Fault::OneWay(0, 1),
        Fault::Firewall(0, 1),
        Fault::Frozen(0, None),
        Fault::Frozen(0, Some(shard_for(partition_id(0)))),
        Fault::DropsLarge(0),
        Fault::Throttled(0),
        Fault::Congested(0),
        Fault::Lossy(0),
        Fault::Starved(0),
    ];
    let is_harmless = |fault: &Fault| {
        let mut sim = Simulation::new(SEED, 3, &[]);
        sim.may_withdraw = false;
        sim.transfer(partition_id(0), 0);
        sim.transfer(session().home(), 1);
        sim.start_clients();
        sim.inject(*fault);
        let stall = sim.find_stall(120);
        assert!(sim.ever_withdrawn.is_empty());
        stall.is_none()
    };
    assert_eq!(faults.into_iter().filter(is_harmless).collect::<Vec<_>>(), []);
}

#[test]
fn every_broker_names_a_cut_link_and_the_controller_keeps_working() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    sim.transfer(PartitionId::CONTROL, 2);
    sim.inject(Fault::Cut(1, 2));
    sim.run(7);
    assert_eq!(sim.ever_withdrawn, [1].into());
    for at in 0..3 {
        assert_eq!(sim.assessment(at).links, [((node(1), node(2)), LinkFault::Silent)].into());
    }
    assert_eq!(sim.assessment(2).others[&node(1)].cause(), DemotionCause::BrokenLink);
}

#[test]
fn the_end_with_more_broken_links_withdraws() {
    let mut sim = Simulation::new(SEED, 5, &[]);
    let [controller, one, other] = sim.roles();
    sim.inject(Fault::Cut(controller, one));
    sim.inject(Fault::Cut(controller, other));
    sim.run(7);
    assert_eq!(sim.ever_withdrawn, [controller].into());
}

#[test]
fn a_withdrawn_broker_lets_the_others_win_elections() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    sim.inject(Fault::DropsLarge(2));
    sim.until("it withdraws", 10, |sim| sim.withdrawn() == [2]);
    sim.end_faults();
    sim.run(3);
    for id in partitions() {
        sim.transfer(id, 0);
    }
    sim.run(1);
    sim.kill(0);
    sim.until("the third broker leads everything", 2, |sim| {
        let leaders: Vec<_> = partitions().into_iter().map(|id| sim.leader(id)).collect();
        assert!(!leaders.contains(&Some(2)), "{leaders:?}");
        !leaders.contains(&None)
    });
}

#[test]
fn probes_keep_a_broker_without_clients_withdrawn() {
    for fault in [Fault::Throttled(0), Fault::Lossy(0), Fault::DropsLarge(0)] {
        let mut sim = Simulation::new(SEED, 3, &[]);
        sim.inject(fault);
        sim.until("it withdraws", 15, |sim| sim.withdrawn() == [0]);
        for _ in 0..size(5, 100) {
            sim.run(1);
            assert_eq!(sim.withdrawn(), [0], "{fault:?}");
        }
    }
}

#[test]
fn a_withdrawn_broker_stays_away_while_it_misses_reports() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    sim.inject(Fault::DropsLarge(0));
    sim.until("it withdraws", 10, |sim| sim.withdrawn() == [0]);
    sim.inject(Fault::Cut(0, 1));
    sim.inject(Fault::Cut(0, 2));
    sim.run(5);
    assert_eq!(sim.withdrawn(), [0]);
}

#[test]
fn a_single_link_whose_large_probes_take_seconds_is_slow() {
    let mut sim = Simulation::new(SEED, 2, &[]);
    sim.inject(Fault::Throttled(0));
    sim.until("the link is named", 15, |sim| sim.assessment(0).links.values().eq([&LinkFault::Slow]));
}
