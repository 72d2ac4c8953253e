//! A broker that is taken out of the cluster.

use caudal_broker::ids::NodeId;
use caudal_broker::node::{Call, Input};
use caudal_broker::state::Request;

use super::*;
use crate::agreement::catalog;

impl World {
    /// Commands of the control partition, more than its log keeps.
    pub(super) fn outgrow_control(&mut self) {
        for _ in 0..30 {
            self.ask_control(Waiting::Scene, Request::InitProducer { continue_from: None });
            self.pulses(2);
        }
    }

    fn knows(&self, member: NodeId) -> bool {
        catalog(&self.hosts).is_none_or(|catalog| catalog.member(member).is_some())
    }
}

#[test]
fn a_leader_that_began_its_log_anew_forgets_a_broker_like_any_other() {
    let mut world = World::new(7, 4);
    world.found();
    world.network.faulty = false;
    world.pulses(60);
    let control = PartitionId::CONTROL;
    let leader = world.leader(control).expect("a leader");
    let voters = world.hosts[leader].broker.as_ref().and_then(|broker| broker.voters(control));
    let voters = voters.expect("a replica").voters;
    let votes = |at: usize| voters.contains(&(at as u64 + 1));
    let away = (0..4).find(|at| *at != leader && votes(*at)).expect("another voter");
    let learner = (0..4).find(|at| !votes(*at)).expect("one of four does not vote");
    let before = world.probe(away, control).expect("a replica").last;
    world.crash_as(away, Crash::PowerDies);
    world.outgrow_control();
    world.start(away);
    world.pulses(60);
    assert!(world.probe(away, control).expect("a replica").first > before.next(), "it began anew");
    let ticket = world.ticket(leader, Waiting::Scene);
    let transfer = Input::Call(ticket, Call::Transfer { partition: control, to: node(away) });
    world.input(leader, control, ShardInput::Machine(transfer));
    world.pulses(20);
    assert_eq!(world.leader(control), Some(away));
    world.ask_control(Waiting::Scene, Request::RemoveNode { node: node(learner), validate_only: false });
    // Less than until leadership goes back by itself: another leader would forget it.
    world.pulses(250);
    assert!(!world.knows(node(learner)), "it has no replicas and no vote");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}
