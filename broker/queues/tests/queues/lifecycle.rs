//! Creating, changing, moving and deleting a queue that has receivers.

use caudal_broker_base::refusal::GroupRefusal;
use caudal_broker_queues::Outcome::{Accept, Reject};
use caudal_broker_queues::SettleError::Stale;
use caudal_broker_queues::{Action, Admit, Definition, Rules};

use crate::scene::*;

#[test]
fn a_change_is_applied_once_and_only_to_the_revision_that_it_names() {
    let (mut queue, create) =
        (Scene { name: "jobs".into(), ..Scene::default() }, configure(definition(rules())));
    let created = queue.apply(create.clone());
    assert_eq!(queue.again().request(0, create.clone()), Ok(created));
    assert!(matches!(queue.request(0, create.clone()), Err(GroupRefusal::QueueExists { .. })));
    let old = queue.demand().revision;
    queue.apply(create.clone());
    for action in [create, Action::Delete(())] {
        assert!(queue.request(old, action).unwrap().outdated);
    }
    queue.seek(0);
    let demand = queue.demand();
    queue.again().seek(0);
    assert_eq!(queue.demand(), demand);
}

#[test]
fn a_token_is_stale_when_its_partition_is_read_again() {
    let restarts: [fn(&mut Scene); 3] = [
        |queue| queue.seek(0),
        |queue| drop(queue.apply(Action::Delete(()))),
        |queue| drop(queue.apply(configure(Definition { topics: Vec::new(), ..definition(rules()) }))),
    ];
    for restart in restarts {
        let mut queue = Scene::new(rules(), &[0]);
        let old = queue.receives(&[(0, 1)]);
        restart(&mut queue);
        queue.apply(configure(definition(rules())));
        queue.admit(scan(0..1, &[]));
        let new = queue.receives(&[(0, 1)]);
        assert_eq!(
            [old, new, old].map(|lease| queue.settle(lease, 0..=0, Accept)),
            [Some(Stale), None, Some(Stale)]
        );
    }
}

fn with_dead_record() -> Scene {
    let mut queue = Scene::new(Rules { dead_letter_topic: "dead".into(), ..rules() }, &[0]);
    let lease = queue.receives(&[(0, 1)]);
    queue.settle(lease, 0..=0, Reject);
    queue.receives(&[]);
    queue
}

#[test]
fn scans_and_dead_letters_from_before_a_seek_are_ignored() {
    let mut queue = with_dead_record();
    let dead = queue.dead();
    queue.seek(0);
    queue.apply(Action::Admit(Admit { mark: dead.mark, scans: vec![scan(0..2, &[])] }));
    queue.admit(scan(0..1, &[]));
    let lease = queue.receives(&[(0, 1)]);
    queue.settle(lease, 0..=0, Reject);
    queue.apply(Action::DeadLettered(dead));
    assert_eq!(queue.status().counts.dead, 1);
}

#[test]
fn dead_records_are_delivered_again_when_the_dead_letter_topic_is_unset() {
    let mut queue = with_dead_record();
    queue.apply(configure(definition(rules())));
    queue.receives(&[(0, 2)]);
}

#[test]
fn after_a_loss_of_commands_no_lease_is_valid_and_no_id_is_used_again() {
    let mut queue = Scene::new(rules(), &[0; 2]);
    let kept = queue.exchange(&[], Some(up_to(1))).lease;
    let survivor = queue.queues.clone();
    let lost = queue.receives(&[(1, 1)]);
    queue.queues = survivor;
    queue.queues.after_loss(0);
    queue.receives(&[(0, 1), (1, 1)]);
    assert_eq!([kept, lost].map(|lease| queue.settle(lease, 0..=1, Accept)), [Some(Stale); 2]);
}
