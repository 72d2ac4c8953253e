//! Zombies, timeouts, and requests that arrive after their transaction has ended.

use super::*;

#[test]
fn a_partition_appends_only_what_the_coordinator_knows() {
    let mut cluster = cluster(&[]);
    let mut careless = cluster.session("a", Style::Old);
    let batch = cluster.one_record(&mut careless);
    let response = cluster.call(&careless, &batch);
    assert!(matches!(rejection(&response), Some(TransactionRefusal::NotAdded { .. })), "{response:?}");
    let mut zombie = cluster.session("b", Style::New);
    cluster.session("b", Style::New);
    let batch = cluster.one_record(&mut zombie);
    let response = cluster.call(&zombie, &batch);
    assert!(matches!(rejection(&response), Some(TransactionRefusal::Fenced { .. })), "{response:?}");
    assert_eq!(cluster.ends(), (0, 0));
    cluster.finish();
}

#[test]
fn a_late_batch_does_not_join_the_next_transaction() {
    for is_open in [false, true] {
        let mut cluster = cluster(&[]);
        let mut session = cluster.session("a", Style::New);
        if is_open {
            cluster.write(&mut session);
        }
        let late = cluster.one_record(&mut session);
        cluster.end(&mut session, false);
        cluster.pulses(4);
        assert!(cluster.call(&session, &late).is_err(), "open: {is_open}");
        cluster.write(&mut session);
        cluster.end(&mut session, true);
        cluster.finish();
    }
}

#[test]
fn an_end_on_an_abandoned_connection_does_not_end_the_next_transaction() {
    for is_replaced in [false, true] {
        let mut cluster = cluster(&[]);
        let mut session = cluster.session("a", Style::Old);
        cluster.write(&mut session);
        let mut late = session.end(true);
        *late.1.accepted_micros().expect("an old request") = cluster.connect();
        cluster.end(&mut session, true);
        cluster.write(&mut session);
        if is_replaced {
            cluster.lead(session.home(), THIRD);
            cluster.lead(session.home(), COORDINATOR);
        }
        let slot = cluster.send(COORDINATOR, &late);
        let response = cluster.response(&slot, &session, &late);
        assert_eq!(rejection(&response), Some(&TransactionRefusal::StaleConnection), "{response:?}");
        cluster.end(&mut session, false);
        cluster.finish();
    }
}

#[test]
fn a_replaced_coordinator_does_not_let_the_next_transaction_begin() {
    let mut cluster = cluster(&[]);
    let mut session = cluster.session("a", Style::Old);
    cluster.write(&mut session);
    cluster.world.hosts[COORDINATOR].paused = true;
    for other in [LEADER, THIRD] {
        cluster.world.network.cut(COORDINATOR, other, true);
    }
    cluster.leader(session.home());
    cluster.end(&mut session, true);
    // Its state says that the partition is added. Had the marker been late, the next batch would be committed by it.
    cluster.world.resume();
    let request = session.add(vec![partition()]);
    let slot = cluster.post_to(COORDINATOR, &session, &request);
    let response = cluster.response(&slot, &session, &request);
    assert!(response.as_ref().is_err_and(is_retriable), "{response:?}");
    cluster.finish();
}

#[test]
fn offsets_that_still_wait_to_join_do_not_enter_the_next_transaction() {
    let mut cluster = cluster(&[]);
    let mut session = cluster.session("a", Style::Old);
    let group = (0..2).find(|group| group_home(*group) != session.home()).expect("another partition");
    cluster.lead(group_home(group), THIRD);
    cluster.add(&session, group_home(group));
    cluster.lose(|message| is_kind(message, TransactionKind::Join));
    cluster.post(&session, &session.offsets(group));
    cluster.end(&mut session, false);
    cluster.add(&session, group_home(group));
    cluster.lose(|_| false);
    cluster.pulses(6);
    cluster.call(&session, &session.offsets(group)).expect("pending offsets");
    cluster.end(&mut session, true);
    cluster.finish();
}

#[test]
fn a_transaction_times_out_even_if_its_coordinator_is_replaced() {
    let mut cluster = cluster(&[]);
    let mut session = cluster.session("a", Style::New);
    cluster.write(&mut session);
    cluster.call(&session, &session.offsets(0)).expect("pending offsets");
    cluster.stop(COORDINATOR);
    cluster.until("it is aborted", |cluster| cluster.ends() == (2, 2));
    let response = cluster.call(&session, &session.end(true));
    assert!(
        matches!(rejection(&response), Some(TransactionRefusal::Aborted { expired: true, .. })),
        "{response:?}"
    );
    let aborted = cluster.end(&mut session, false);
    assert_eq!(cluster.ledger.outcome(aborted), Some(false));
    cluster.write(&mut session);
    cluster.end(&mut session, true);
    cluster.finish();
}
