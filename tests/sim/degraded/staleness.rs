//! A broker rejects writes if its metadata is proven to be outdated, and only then.

use caudal_broker::ids::PartitionId;
use caudal_broker::node::{Call, Reply};
use caudal_broker::state::{AnnotationChange, Request};

use super::SEED;
use super::connections::replicates;
use super::faults::Fault;
use super::requests::deletion;
use super::simulation::Simulation;
use crate::world::partition_id;

#[test]
fn a_stale_broker_rejects_writes_to_a_deleted_topic() {
    for (brokers, may_withdraw) in [(3, true), (5, true), (3, false)] {
        let mut sim = Simulation::new(SEED, brokers, &[]);
        sim.may_withdraw = may_withdraw;
        let [controller, victim] = sim.roles();
        sim.move_to(victim);
        sim.inject(Fault::Cut(controller, victim));
        sim.run(6);
        assert!(sim.write(victim, 10), "its metadata is current, and nobody can replace it");
        sim.control(deletion("t"));
        sim.run(3);
        assert_eq!(sim.write(victim, 10), !may_withdraw);

        (0..brokers).for_each(|other| sim.inject(Fault::Cut(other, victim)));
        sim.run(4);
        assert_eq!(sim.write(victim, 10), !may_withdraw, "silence does not undo the proof");
        sim.end_faults();
        sim.until("it catches up", 3, |sim| !sim.assessment(victim).verdict.is_stale);
    }
}

#[test]
fn only_a_serving_controller_confirms_an_annotation() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    let [controller, follower] = sim.roles();
    let id = partition_id(0).topic;
    let expected = [("owner".to_owned(), String::new())].into();
    let change = AnnotationChange { id, name: "t".into(), set: [].into(), expected, limit: None };
    let comparison = || Call::Control(Request::Annotate(Box::new(change.clone())));

    let reply = sim.call(controller, PartitionId::CONTROL, comparison());
    assert!(matches!(reply, Reply::Control(Ok(_))), "{reply:?}");

    // A former controller that has restarted is a follower too, and its catalog may be outdated.
    let reply = sim.call(follower, PartitionId::CONTROL, comparison());
    assert!(matches!(reply, Reply::Control(Err(_))), "{reply:?}");
}

#[test]
fn a_broker_that_reaches_the_controller_gets_time_to_catch_up() {
    let mut sim = Simulation::new(SEED, 3, &[]);
    let [_, victim] = sim.roles();
    sim.connections.intercepts = Box::new(move |to, message| to == victim && replicates(message));
    sim.alter("retention.ms", "-1");
    let took_ms = sim.until("it is stale", 20, |sim| sim.assessment(victim).verdict.is_stale);
    assert!(took_ms > 10_000, "it is stale after {took_ms} ms");
}

#[test]
fn without_a_controller_a_broker_that_is_behind_keeps_serving() {
    let mut sim = Simulation::new(SEED, 5, &[]);
    let [controller, victim, _, fourth, fifth] = sim.roles();
    sim.move_to(victim);
    sim.connections.intercepts = Box::new(move |to, message| to == victim && replicates(message));
    sim.alter("retention.ms", "-1");
    sim.run(1);
    [controller, fourth, fifth].into_iter().for_each(|at| sim.kill(at));
    sim.run(20);
    assert!(sim.write(victim, 10));
    assert!(sim.ever_withdrawn.is_empty());

    // It knows that it lacks a change, so even a nearly full disk must not apply its last settings.
    sim.are_disks_nearly_full = true;
    sim.run(1);
    assert!(!sim.assessment(victim).verdict.waives_confirmation);
}
