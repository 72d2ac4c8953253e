//! Brokers of two releases: when a new level of commands is used, and what becomes of one that does not know it.

use super::*;
use crate::agreement::catalog;
use caudal_broker::state::{LEVEL, Request};

/// A level that no release knows: nothing of it is written here.
const NEXT: u32 = LEVEL + 1;

impl World {
    /// Asks for a level, as `caudal cluster upgrade` does. Returns the one in use a while later.
    fn level_after_upgrade(&mut self, level: u32) -> u32 {
        self.ask_control(Waiting::Scene, Request::UseLevel(level));
        self.pulses(10);
        catalog(&self.hosts).expect("the control partition has a leader").level_in_use()
    }

    /// Another release is started on a host; this one knows the levels up to `level`.
    fn install(&mut self, at: usize, level: u32) {
        self.crash(at);
        if let Some(identity) = &mut self.hosts[at].identity {
            identity.level = level;
        }
        self.start(at);
        self.pulses(60);
    }
}

#[test]
fn a_level_is_used_when_every_broker_knows_it_and_then_no_older_release_takes_part() {
    let mut world = three(false);
    world.install(0, NEXT);
    world.install(1, NEXT);
    assert_eq!(world.level_after_upgrade(NEXT), LEVEL, "broker 2 does not know it");
    world.install(2, NEXT);
    assert_eq!(catalog(&world.hosts).expect("a leader").level(), NEXT);
    world.install(2, LEVEL);
    world.install(2, NEXT);
    assert!(world.wrong.is_empty(), "there was a way back: {:?}", world.wrong);
    assert_eq!(world.level_after_upgrade(NEXT), NEXT);
    assert_eq!(world.agreement.disagreement(&world.hosts), None);
    assert!(world.wrong.is_empty(), "{:?}", world.wrong);

    world.install(2, LEVEL);
    let wrong = std::mem::take(&mut world.wrong);
    let control = format!("broker 2 closes partition {}", PartitionId::CONTROL);
    assert!(!wrong.is_empty() && wrong.iter().all(|why| why.starts_with(&control)), "{wrong:?}");
    assert!(wrong[0].contains("install"), "{wrong:?}");
    let known = catalog(&world.hosts).expect("a leader");
    assert_eq!((known.level(), known.level_in_use()), (NEXT, NEXT), "its word does not count");
    assert!(world.is_acknowledged(partition_id(0)), "the others go on");
}
