//! Decisions and markers that are lost, late or repeated.

use super::*;

#[test]
fn no_marker_is_written_before_the_decision_is_committed() {
    let mut cluster = cluster(&[]);
    let mut session = cluster.session("a", Style::New);
    cluster.write(&mut session);
    cluster.lose(|message| replicates(message, TopicId::GROUPS));
    cluster.post(&session, &session.end(true));
    cluster.pulses(4);
    assert_eq!(cluster.ends(), (0, 1));
    cluster.stop(COORDINATOR);
    cluster.lose(|_| false);
    cluster.end(&mut session, false);
    cluster.finish();
}

#[test]
fn a_marker_that_its_leader_loses_is_written_again() {
    let mut cluster = cluster(&[]);
    let mut session = cluster.session("a", Style::New);
    cluster.write(&mut session);
    cluster.lose(|message| replicates(message, partition().topic));
    cluster.end(&mut session, true);
    cluster.pulses(4);
    cluster.stop(LEADER);
    cluster.lose(|_| false);
    cluster.until("the commit is visible", |cluster| cluster.visible() == [0]);
    cluster.finish();
}

#[test]
fn a_new_coordinator_requests_the_missing_markers() {
    let mut cluster = cluster(&[]);
    let mut session = cluster.session("a", Style::New);
    cluster.write(&mut session);
    cluster.lose(|message| is_kind(message, TransactionKind::Mark));
    cluster.end(&mut session, true);
    cluster.stop(COORDINATOR);
    cluster.lose(|_| false);
    cluster.until("the commit is visible", |cluster| cluster.visible() == [0]);
    cluster.finish();
}

#[test]
fn a_late_permission_to_join_opens_nothing_after_an_abort() {
    let mut cluster = cluster(&[]);
    let mut session = cluster.session("a", Style::Old);
    cluster.add(&session, partition());
    cluster.lose(|message| is_kind(message, TransactionKind::Joined));
    let batch = cluster.one_record(&mut session);
    cluster.post(&session, &batch);
    cluster.pulses(2);
    cluster.end(&mut session, false);
    cluster.pulses(4);
    cluster.replay_all(TransactionKind::Joined);
    assert_eq!(cluster.ends(), (1, 1), "only the marker");
    cluster.finish();
}

#[test]
fn a_repeated_request_for_a_marker_does_not_end_the_next_transaction() {
    let mut cluster = cluster(&[]);
    let mut session = cluster.session("a", Style::Old);
    cluster.write(&mut session);
    cluster.end(&mut session, true);
    cluster.write(&mut session);
    cluster.replay_all(TransactionKind::Mark);
    assert_eq!(cluster.visible(), [0]);
    cluster.end(&mut session, false);
    cluster.finish();
}

#[test]
fn the_next_transaction_and_the_next_producer_wait_for_the_markers() {
    let mut cluster = cluster(&[]);
    let mut session = cluster.session("a", Style::Old);
    cluster.write(&mut session);
    cluster.lose(|message| is_kind(message, TransactionKind::Mark));
    cluster.end(&mut session, true);
    for request in [session.add(vec![partition()]), Session::new("a", Style::New).init(1000)] {
        let slot = cluster.post(&session, &request);
        let response = cluster.response(&slot, &session, &request);
        assert!(matches!(rejection(&response), Some(TransactionRefusal::Concurrent { .. })), "{response:?}");
    }
    cluster.lose(|_| false);
    cluster.session("a", Style::New);
    assert_eq!(cluster.visible(), [0]);
    cluster.finish();
}

#[test]
fn a_lost_join_is_repeated_by_a_partition_that_was_resting() {
    let mut world = World::new(SEED, 3);
    world.rests = true;
    let mut cluster = Cluster::new(world, &[]);
    let mut session = cluster.session("a", Style::New);
    cluster.lead(session.home(), COORDINATOR);
    cluster.lead(partition(), LEADER);
    cluster.pulses(100);
    cluster.lose(|message| is_kind(message, TransactionKind::Join));
    let batch = cluster.one_record(&mut session);
    let slot = cluster.post(&session, &batch);
    cluster.pulses(2);
    cluster.lose(|_| false);
    cluster.pulses(6);
    assert_eq!(cluster.receive(&slot, session.transaction, &batch), Some(Ok(TransactionReply::Done)));
    cluster.finish();
}

#[test]
fn a_batch_that_waits_for_memory_does_not_join_the_next_transaction() {
    let mut world = World::new(SEED, 3);
    // A partition has room for one batch.
    world.shard_memory.uncommitted_bytes = 400;
    let mut cluster = Cluster::new(world, &[]);
    let mut session = cluster.session("a", Style::Old);
    cluster.lead(session.home(), COORDINATOR);
    cluster.lead(partition(), LEADER);
    cluster.write(&mut session);
    cluster.lose(|message| replicates(message, partition().topic));
    for _ in 0..4 {
        let batch = cluster.one_record(&mut session);
        cluster.post(&session, &batch);
    }
    cluster.post(&session, &session.end(false));
    cluster.pulses(4);
    cluster.lose(|_| false);
    cluster.end(&mut session, false);
    cluster.pulses(20);
    assert_eq!(cluster.ends(), (6, 6), "all five records are before the marker");
    cluster.finish();
}
