//! Users and rules are changed while brokers crash: what was acknowledged holds, and all brokers have the same.

use super::*;
use crate::agreement::catalog;
use caudal_broker::rights::{Operation, Right, UserId};
use caudal_broker::state::{self, AccessChange, Request, Rule, SaltKey};

impl World {
    /// Asks for a change until it is acknowledged. Then the leader that answered crashes.
    fn change_access(&mut self, change: AccessChange) {
        let is_done = |reply: &Reply| matches!(reply, Reply::Control(Ok(state::Reply::Access(Ok(_)))));
        let done = (0..20).any(|_| {
            self.ask_control(Waiting::Scene, Request::Access(Box::new(change.clone())));
            self.pulses(10);
            std::mem::take(&mut self.answers).iter().any(is_done)
        });
        assert!(done, "{change:?}");
        let leader = self.leader(PartitionId::CONTROL).expect("a leader has answered");
        self.crash(leader);
        self.pulses(30);
        self.start(leader);
        self.pulses(30);
    }
}

#[test]
fn acknowledged_users_and_denials_outlive_every_crash() {
    let mut world = three(false);
    let read = |topic| Right::topic(Operation::Read, topic);
    for (id, name) in [(1, "ann"), (2, "bob")] {
        let (id, salt_key, change) = (UserId(id), SaltKey([id as u8; 32]), Default::default());
        world.change_access(AccessChange::CreateUser { name: name.into(), id, salt_key, change });
        let add =
            vec![Rule::allowing(name, read("*")), Rule { deny: true, ..Rule::allowing(name, read("t")) }];
        world.change_access(AccessChange::AlterRules { remove: Vec::new(), add });
    }
    world.change_access(AccessChange::DeleteUser { name: "bob".into() });
    (0..3).for_each(|at| world.crash(at));
    (0..3).for_each(|at| world.start(at));
    world.pulses(100);
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
    let catalog = catalog(&world.hosts).expect("the control partition has a leader");
    let access = catalog.access();
    let ann = access.named("ann").expect("a user that was created");
    assert_eq!(["t", "u"].map(|topic| access.decide(ann, None, read(topic)).allows()), [false, true]);
    assert_eq!((access.users().count(), access.rules().all().count()), (1, 2));
    assert_eq!(catalog.level_in_use(), state::LEVEL, "a release without rules cannot come back");
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);
}
