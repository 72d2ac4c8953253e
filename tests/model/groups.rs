//! The groups of a coordinator against plain bookkeeping, while members join, stall, go and change places, their words come
//! late, twice or with wrong epochs, topics come, grow and go, and replicas begin from snapshots.
//!
//! What must hold after every round: a partition is one member's until that one let it go; nobody commits what they do
//! not have; epochs only rise; committed offsets stay; every replica comes to the same bytes. In the end, when everybody
//! answers, every partition is somebody's, and they are shared out evenly.

mod ending;
mod entry;
mod ledger;
mod world;

use caudal_harness::suite::size;
use proptest::prelude::*;

use world::{Step, World};

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let client = || 0..world::CLIENTS;
    let step = prop_oneof![
        8 => (client(), any::<u8>(), 0..9u8).prop_map(|(client, wants, assignor)| Step::Join { client, wants, assignor }),
        10 => client().prop_map(Step::Hear),
        8 => client().prop_map(Step::LetGo),
        12 => (client(), any::<bool>()).prop_map(|(client, silent)| Step::Beat { client, silent }),
        6 => any::<u16>().prop_map(Step::Again),
        1 => client().prop_map(Step::Future),
        2 => (client(), any::<bool>()).prop_map(|(client, returns)| Step::Leave { client, returns }),
        2 => (client(), any::<bool>()).prop_map(|(client, late)| Step::Expire { client, late }),
        12 => (client(), 0..4i32, any::<u16>()).prop_map(|(client, back, at)| Step::Commit { client, back, at }),
        2 => any::<u16>().prop_map(Step::CommitAlone),
        2 => any::<u16>().prop_map(Step::Seek),
        1 => any::<u16>().prop_map(Step::DeleteOffsets),
        1 => Just(Step::Delete),
        2 => (1..6usize).prop_map(Step::Create),
        1 => any::<u8>().prop_map(Step::Grow),
        1 => any::<u8>().prop_map(Step::Drop),
        4 => Just(Step::Look),
        20 => Just(Step::Round),
        2 => Just(Step::Restore),
    ];
    prop::collection::vec(step, 1..150)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: size(150, 600), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_partition_is_one_members_until_that_one_let_it_go(steps in steps()) {
        let mut world = World::new();
        for step in &steps {
            world.run(step);
        }
        world.finish();
    }
}
