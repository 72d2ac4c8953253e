//! Release 0.6.0 cannot be told from 0.8.0 by its hello, so its repair messages must do no harm.

use std::cell::Cell;
use std::rc::Rc;

use super::scene::{Part, Scene};

#[test]
fn what_an_old_peer_says_it_lacks_is_not_lost() {
    let mut scene = Scene::new();
    let [first, second, old] = scene.hosts;
    let receipts = scene.write_old(3);

    // That release says the same about an entry that it has, unless it knows that the entry is committed.
    let replica = scene.replica(old).0;
    scene.world.network.rewrites = Box::new(move |message| {
        if message.from == replica && message.repair.take().is_some() {
            message.lacks = message.lent.first().map_or(message.lacks, |entry| entry.index);
            message.lent.clear();
        }
    });
    for at in [first, second] {
        assert!(scene.world.write_back(at));
        scene.damage(at, receipts[1].index, Part::Payload);
    }
    for at in [first, second] {
        scene.scrub(at);
    }
    scene.world.pulses(300);
    for at in [first, second] {
        let health = scene.health(at);
        assert!(health.contains("damaged") && !health.contains("are lost"), "{health}");
    }

    scene.world.network.rewrites = Box::new(|_| {});
    scene.world.pulses(300);
    scene.assert_repaired(&receipts);
}

#[test]
fn the_request_of_an_old_peer_gets_no_response() {
    let mut scene = Scene::new();
    let [_, old, _] = scene.hosts;
    let receipts = scene.write_old(3);

    let counts = Rc::new(Cell::new((0, 0)));
    let counted = Rc::clone(&counts);
    scene.world.network.rewrites = Box::new(move |message| {
        let (requests, responses) = counted.get();
        if let Some(wanted) = &mut message.wanted {
            wanted.request = 0;
            counted.set((requests + 1, responses));
        } else if message.repair.is_some() {
            counted.set((requests, responses + 1));
        }
    });
    scene.damage(old, receipts[1].index, Part::Payload);
    scene.scrub(old);
    scene.world.pulses(100);

    let (requests, responses) = counts.get();
    assert!(requests > 0 && responses == 0, "{requests} requests, {responses} responses");
}
