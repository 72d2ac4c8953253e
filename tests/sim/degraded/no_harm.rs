//! Demotion never makes things worse.

use caudal_broker::node::demotion::DemotionCause;
use caudal_broker::node::demotion::limits::QUIET_MS;
use caudal_harness::suite::size;

use super::SEED;
use super::faults::Fault;
use super::simulation::{SLICE_MS, Simulation};
use crate::agreement::partitions;
use crate::self_healing::for_each_seed;
use crate::world::partition_id;

/// Nobody may withdraw during these faults, or when they end.
fn withdraws_nobody(seed: u64, brokers: usize, faults: impl IntoIterator<Item = Fault>) {
    let mut sim = Simulation::new(seed, brokers, &[]);
    sim.start_clients();
    faults.into_iter().for_each(|fault| sim.inject(fault));
    sim.run(size(12, 60));
    sim.end_faults();
    sim.run(size(2, 20));
    assert!(sim.ever_withdrawn.is_empty(), "seed {seed}: {:?} have withdrawn", sim.ever_withdrawn);
}

#[test]
fn overload_of_all_brokers_withdraws_none() {
    for_each_seed((2, 8), |seed| {
        let brokers = if seed.is_multiple_of(2) { 3 } else { 5 };
        withdraws_nobody(seed, brokers, (0..brokers).map(Fault::Starved));
    });
}

#[test]
fn slow_syncs_alone_withdraw_nobody() {
    for_each_seed((2, 12), |seed| {
        let sync_ms = [5000, 1800, 600, 200][seed as usize % 4];
        let disks = [2, 3, 1][seed as usize % 3];
        withdraws_nobody(seed, 3, (3 - disks..3).map(|at| Fault::SlowSyncs(at, sync_ms)));
    });
}

#[test]
fn occasional_pauses_withdraw_nobody() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    for pause_ms in [500, 6000, 500] {
        sim.inject(Fault::Suspended(1));
        (0..pause_ms / SLICE_MS).for_each(|_| sim.advance());
        sim.end_faults();
        sim.run(1);
    }
    sim.run(14);
    assert!(sim.ever_withdrawn.is_empty());
}

#[test]
fn a_slow_start_withdraws_nobody() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    sim.kill(1);
    sim.inject(Fault::Frozen(1, None));
    sim.start(1);
    sim.run(8);
    assert!(sim.ever_withdrawn.is_empty());
}

#[test]
fn one_or_two_brokers_never_withdraw() {
    withdraws_nobody(SEED, 1, [Fault::Frozen(0, None)]);
    for fault in [Fault::Frozen(0, None), Fault::Starved(1), Fault::Cut(0, 1), Fault::DropsLarge(0)] {
        withdraws_nobody(SEED, 2, [fault]);
    }
}

#[test]
fn crashes_and_rolling_restarts_withdraw_nobody() {
    for_each_seed((1, 12), |seed| {
        let brokers = if seed.is_multiple_of(2) { 3 } else { 5 };
        let mut sim = Simulation::new(seed, brokers, &[]);
        sim.start_clients();
        for at in 0..brokers {
            sim.kill(at);
            sim.run([5, 0, 2, 1, 3][(seed as usize + at) % 5]);
            assert!((0..brokers).all(|at| sim.assessment(at).links.is_empty()), "a crash is no broken link");
            sim.start(at);
            sim.run(3);
        }
        assert!(sim.ever_withdrawn.is_empty(), "seed {seed}: {:?} have withdrawn", sim.ever_withdrawn);
        sim.check_safety();
    });
}

#[test]
fn a_second_failure_brings_a_withdrawn_broker_back() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    let [controller, victim] = sim.roles();
    sim.start_clients();
    sim.inject(Fault::Cut(controller, victim));
    sim.run(6);
    assert_eq!(sim.withdrawn(), [victim]);
    sim.kill(controller);
    assert_eq!(sim.find_stall(4), None);
    assert!(sim.withdrawn().is_empty());
    sim.check_safety();
}

#[test]
fn a_recovering_broker_takes_over_from_one_that_fails() {
    for second in [Fault::DropsLarge(0), Fault::Frozen(0, None)] {
        let mut sim = Simulation::new(SEED, 3, &[]);
        sim.inject(Fault::DropsLarge(2));
        sim.until("it withdraws", 10, |sim| sim.withdrawn() == [2]);
        sim.end_faults();
        sim.until("its symptom ends", 10, |sim| sim.assessment(2).own.is_recovering);
        sim.start_clients();
        sim.inject(second);
        assert_eq!(sim.find_stall(4), None, "{second:?}");
        assert_eq!(sim.withdrawn(), [0], "{second:?}");
    }
}

#[test]
fn a_recovering_broker_takes_over_from_a_starved_one() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    sim.inject(Fault::DropsLarge(2));
    sim.until("it withdraws", 10, |sim| sim.withdrawn() == [2]);
    sim.end_faults();
    sim.until("its symptom ends", 10, |sim| sim.assessment(2).own.is_recovering);
    sim.inject(Fault::Starved(0));
    sim.until("they change places", 15, |sim| sim.withdrawn() == [0]);
}

#[test]
fn a_withdrawn_replica_leads_if_no_other_can() {
    let mut sim = Simulation::new(SEED, 5, &[]);
    let id = partition_id(0);
    let leader = sim.leader(id).expect("a leader");
    let followers: Vec<usize> =
        (0..5).filter(|at| *at != leader && sim.cluster.world.probe(*at, id).is_some()).collect();
    let [victim, lagging] = followers[..] else { panic!("three replicas") };
    sim.inject(Fault::DropsLarge(victim));
    sim.until("it withdraws", 10, |sim| sim.withdrawn() == [victim]);
    sim.end_faults();
    sim.kill(lagging);
    assert!(sim.write(leader, 10));
    sim.kill(leader);
    sim.start(lagging);
    sim.until("the only complete replica leads", 6, |sim| sim.leader(id) == Some(victim));
    assert_eq!(sim.withdrawn(), [victim]);
    sim.until("it hands over", 5, |sim| sim.leader(id) == Some(lagging));
}

#[test]
fn a_majority_never_stays_withdrawn() {
    for_each_seed((2, 12), |seed| {
        let brokers = if seed.is_multiple_of(2) { 3 } else { 5 };
        let mut sim = Simulation::new(seed, brokers, &[]);
        for number in 0..=brokers / 2 {
            let at = (seed as usize + number) % brokers;
            sim.inject(if seed % 4 < 2 { Fault::Frozen(at, None) } else { Fault::DropsLarge(at) });
            sim.run(seed / 4 % 3 * 3);
        }
        // Brokers that decide at the same moment need one exchange of reports.
        let mut seconds = 0;
        for _ in 0..size(10, 40) {
            sim.run(1);
            seconds += u32::from(sim.withdrawn().len() > brokers / 2);
        }
        assert!(seconds <= 1, "seed {seed}: a majority was withdrawn for {seconds} s");
    });
}

#[test]
fn a_broker_returns_after_a_quiet_period_that_grows() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    let victim = sim.leader(partition_id(0)).expect("a leader");
    let leads = |sim: &Simulation| partitions().into_iter().any(|id| sim.leader(id) == Some(victim));
    for quiet_ms in [QUIET_MS, 2 * QUIET_MS] {
        sim.inject(Fault::DropsLarge(victim));
        sim.until("it hands over", 10, |sim| !leads(sim));
        sim.end_faults();
        let took_ms =
            sim.until("it returns", quiet_ms / 1000 + 5, |sim| sim.withdrawn().is_empty() || leads(sim));
        assert!(took_ms >= quiet_ms, "it returns after {took_ms} ms");
        sim.until("it leads again", 10, leads);
    }
}

#[test]
fn a_starved_broker_names_its_cause() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    sim.inject(Fault::Starved(1));
    sim.run(7);
    assert_eq!(sim.assessment(1).own.cause(), DemotionCause::Starved);
    assert_eq!(sim.ever_withdrawn, [1].into());
    sim.end_faults();
    sim.until("its symptom ends", 15, |sim| sim.assessment(1).own.is_recovering);
    assert_eq!(sim.assessment(1).own.cause(), DemotionCause::Starved);
}
