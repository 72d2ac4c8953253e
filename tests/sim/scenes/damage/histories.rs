//! A lagging replica has the first entries of a damaged range, and no replica has the rest. No chain value can verify them.

use caudal_broker::ids::Index;
use caudal_broker::log::Kind;

use super::scene::{Part, Scene};
use super::*;

/// Destroys two consecutive entries on two running brokers, and then starts those and the one that lags.
fn destroy_two_entries(scene: &mut Scene, first: Index, lagging: usize) {
    for at in scene.hosts.into_iter().filter(|at| *at != lagging) {
        scene.kill(at);
        scene.damage(at, first, Part::Header);
        scene.damage(at, first.next(), Part::Header);
    }
    scene.hosts.into_iter().for_each(|at| scene.world.start(at));
    scene.world.pulses(250);
}

fn kind_of(scene: &Scene, at: usize, index: Index) -> Option<Kind> {
    let entries = crate::agreement::entries(&scene.world.hosts[at], scene.partition, index, index.next());
    entries.first().map(|entry| entry.kind)
}

#[test]
fn the_uncommitted_tail_of_an_earlier_leader_does_not_replace_lost_records() {
    // The longer tail reaches the end of the damage, where the chain value rejects it.
    for tail in [1, 3] {
        let mut scene = Scene::new();
        let deposed = scene.hosts[0];
        let uncommitted = scene.write_old(1)[0].index.next();
        scene.world.network.drops =
            Box::new(|letter| matches!(letter, Letter::Message(it) if !it.entries.is_empty()));
        for _ in 0..tail {
            assert!(!scene.world.is_acknowledged(scene.partition));
        }
        scene.kill(deposed);
        scene.world.network.drops = Box::new(|_| false);
        scene.world.pulses(100);

        // The next leader's empty entry has the index of the first uncommitted batch, and its first record has that offset.
        let receipts = scene.write_old(2);
        assert_eq!((receipts[0].index, receipts[0].base_offset.0), (uncommitted.next(), 1));
        destroy_two_entries(&mut scene, uncommitted, deposed);

        for at in scene.hosts {
            assert_eq!(kind_of(&scene, at, uncommitted), Some(Kind::Loss), "host {at}, tail {tail}");
            assert!(scene.health(at).starts_with("offsets 1 to 1 were damaged"), "{}", scene.health(at));
            assert!(scene.has(at, &receipts[1]) && !scene.is_replaced(at));
        }
        scene.write(1);
    }
}

#[test]
fn a_record_before_a_loss_is_kept_if_its_term_or_its_commit_proves_it() {
    for has_new_term in [false, true] {
        let mut scene = Scene::new();
        let [_, follower, lagging] = scene.hosts;
        scene.write_old(1);
        let kept = if has_new_term { scene.write_old(1) } else { scene.write(1) };
        scene.kill(lagging);
        if has_new_term {
            scene.world.elect(follower, scene.partition);
        }
        scene.write_old(2);
        destroy_two_entries(&mut scene, kept[0].index, lagging);

        for at in scene.hosts {
            assert!(scene.has(at, &kept[0]), "host {at}, new term: {has_new_term}");
            assert_eq!(kind_of(&scene, at, kept[0].index.next()), Some(Kind::Loss));
        }
    }
}
