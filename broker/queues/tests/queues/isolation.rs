//! Which leases a leader holds back around a last attempt.

use caudal_broker_queues::limits::ISOLATION_MS;
use caudal_broker_queues::*;

use crate::scene::*;

fn admitted<const N: usize>(scene: &Scene, suspects: &mut Suspects, receivers: [&str; N]) -> [bool; N] {
    let mut isolation = suspects.isolation(&scene.queues, &scene.name, scene.clock_ms);
    receivers.map(|receiver| isolation.as_mut().is_none_or(|it| it.admit(receiver, &up_to(1))))
}

/// Two records whose first of two attempts has expired.
fn after_crash() -> (Scene, Suspects) {
    let mut scene = Scene::new(Rules { attempts: 2, ..rules() }, &[0, 0]);
    let mut suspects = Suspects::default();
    assert_eq!(admitted(&scene, &mut suspects, ["a", "a"]), [true, true]);
    scene.receives(&[(0, 1), (1, 1)]);
    suspects.note_expiries(&scene.queues, 2000);
    scene.wait(2000);
    (scene, suspects)
}

#[test]
fn each_client_gets_one_last_attempt_also_from_a_new_leader() {
    let (scene, suspects) = after_crash();
    for mut suspects in [suspects, Suspects::default()] {
        let receivers = ["pubsub-x-1", "pubsub-x-2", "pubsub-y-1", "worker-1", "worker-2", "worker-1"];
        assert_eq!(admitted(&scene, &mut suspects, receivers), [true, false, true, true, true, false]);
    }
}

#[test]
fn a_last_attempt_that_hangs_stops_its_client_for_a_bounded_time() {
    let (mut scene, mut suspects) = after_crash();
    scene.exchange(&[], Some(Lease { duration_ms: 3_600_000, ..up_to(9) }));
    scene.wait(ISOLATION_MS - 1);
    assert_eq!(admitted(&scene, &mut suspects, ["a", "b"]), [false, true]);
    scene.wait(1);
    assert_eq!(admitted(&scene, &mut suspects, ["a"]), [true]);
}

#[test]
fn a_last_attempt_after_a_release_is_not_isolated_although_others_have_expired() {
    let (mut scene, mut suspects) = after_crash();
    for offset in 0..2 {
        let lease = scene.receives(&[(offset, 2)]);
        scene.settle(lease, offset..=offset, Outcome::Accept);
    }
    scene.admit(scan(2..4, &[0; 4]));
    let lease = scene.receives(&[(2, 1), (3, 1)]);
    scene.settle(lease, 2..=3, Outcome::Release);
    suspects.note_expiries(&scene.queues, 4000);
    scene.wait(2000);
    scene.receives(&[(2, 2)]);
    assert_eq!(admitted(&scene, &mut suspects, ["a", "a"]), [true, true]);
}
