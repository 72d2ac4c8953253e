//! Tests of the receiver's decisions, with a simulated clock.

use std::time::{Duration, Instant};

use caudal_proto::v1::Outcome::{self, Accept, Extend, Reject, Release, Return};
use tokio::sync::oneshot;

use super::buffer::Leased;
use super::decode::Decoded;
use super::outcomes::Verdict;
use super::state::State;
use crate::config::{QUEUE_PREFETCH_AGE_MAX, QUEUE_PREFETCH_RECORDS, QUEUE_RECEIVE_RECORDS};
use crate::{Error, ErrorKind, Record, clock};

const LEASE: Duration = Duration::from_secs(30);

/// One record for each letter, which is its key, from offset 0 on.
fn lease(keys: &str) -> Decoded {
    let record = |(offset, key)| Record {
        topic: "t".into(),
        partition: 0,
        offset,
        leader_epoch: 0,
        timestamp_ms: 0,
        key: Some(vec![key].into()),
        value: None,
        headers: Vec::new(),
    };
    let records: Vec<_> = (0..).zip(keys.bytes()).map(record).collect();
    Decoded {
        token: "token".into(),
        offsets: records.iter().map(|record| (record.offset, 1)).collect(),
        records,
    }
}

fn holding(is_ordered: bool, keys: &str) -> (State, Instant) {
    let (mut state, now) = (State::new(is_ordered, QUEUE_PREFETCH_RECORDS), clock::now());
    state.received(0, vec![lease(keys)], LEASE, now);
    (state, now)
}

#[track_caller]
fn take_all(state: &mut State, now: Instant, expected: &[i64]) -> Vec<Leased> {
    let taken: Vec<_> = std::iter::from_fn(|| state.take(now).unwrap()).collect();
    assert_eq!(taken.iter().map(|leased| leased.record.offset).collect::<Vec<_>>(), expected);
    taken
}

fn sent(state: &mut State) -> Vec<(i64, i64, Outcome)> {
    let settlements = state.take_spans().into_iter().map(|span| span.settlement);
    settlements.map(|span| (span.first_offset, span.last_offset, span.outcome())).collect()
}

#[test]
fn only_adjacent_equal_outcomes_are_merged_and_only_open_records_are_extended() {
    let (mut state, now) = holding(false, "aaaaaaa");
    let taken = take_all(&mut state, now, &[0, 1, 2, 3, 4, 5, 6]);
    for (index, outcome, delay) in
        [(1, Accept, None), (3, Accept, None), (0, Accept, None), (4, Release, None), (5, Release, Some(9))]
    {
        state.settle(&taken[index], Verdict { duration_ms: delay, ..outcome.into() }, None);
    }
    state.maintain(now);
    assert_eq!(sent(&mut state), [(0, 1, Accept), (3, 3, Accept), (4, 4, Release), (5, 5, Release)]);
    state.maintain(now + LEASE / 2);
    assert_eq!(sent(&mut state), [(2, 2, Extend), (6, 6, Extend)]);
}

#[test]
fn a_failure_reaches_only_its_own_records() {
    let (mut state, now) = holding(false, "abc");
    let mut results = Vec::new();
    for leased in take_all(&mut state, now, &[0, 1, 2]) {
        let (confirm, result) = oneshot::channel();
        state.settle(&leased, Accept.into(), Some(confirm));
        results.push(result);
    }
    let mut span = state.take_spans().remove(0);
    assert!(!span.fail((1, 1), &Error::new(ErrorKind::Fenced, "expired")));
    span.confirm();
    let confirmed: Vec<_> = results.iter_mut().map(|result| result.try_recv().unwrap().is_ok()).collect();
    assert_eq!(confirmed, [true, false, true]);
    assert!(!state.has_leases());
}

#[test]
fn a_key_continues_only_after_an_accept() {
    for outcome in [Release, Reject] {
        let (mut state, now) = holding(true, "aaabbb");
        let first = take_all(&mut state, now, &[0, 3]);
        state.settle(&first[0], outcome.into(), None);
        state.settle(&first[1], Accept.into(), None);
        take_all(&mut state, now, &[4]);
        assert_eq!(sent(&mut state), [(0, 0, outcome), (1, 2, Return), (3, 3, Accept)]);
    }
}

#[test]
fn a_redelivery_waits_for_the_handler_that_lost_its_lease() {
    let (mut state, now) = holding(true, "aa");
    let first = take_all(&mut state, now, &[0]);
    state.return_matching(|leased| leased.lease == first[0].lease);
    state.received(0, vec![lease("a")], LEASE, now);
    take_all(&mut state, now, &[]);
    state.settle(&first[0], Accept.into(), None);
    take_all(&mut state, now, &[0]);
}

#[test]
fn a_suspended_process_does_not_get_records_whose_lease_may_have_expired() {
    let (mut state, now) = holding(true, "aaa");
    let first = take_all(&mut state, now, &[0]);
    state.settle(&first[0], Accept.into(), None);
    take_all(&mut state, now + LEASE, &[]);
    assert_eq!(sent(&mut state), [(0, 0, Accept), (1, 2, Return)]);
}

#[test]
fn a_stuck_handler_returns_its_prefetch_and_requests_no_more() {
    let (mut state, now) = holding(false, "abcdef");
    (0..4).for_each(|_| assert!(state.take(now).unwrap().is_some()));
    state.maintain(now + QUEUE_PREFETCH_AGE_MAX);
    assert_eq!((sent(&mut state), state.demand()), (vec![(4, 5, Return)], 0));
}

#[test]
fn a_response_after_close_is_returned_and_unreadable_records_are_released() {
    let (mut state, now) = holding(false, "");
    state.close();
    let mut response = lease("abc");
    response.records.pop();
    state.received(0, vec![response], LEASE, now);
    assert_eq!(sent(&mut state), [(0, 1, Return), (2, 2, Release)]);
}

#[test]
fn the_size_of_requests_follows_the_speed_of_the_handler_and_not_of_the_network() {
    let request_size = |handler: Duration| {
        let (mut state, mut now) = holding(false, "");
        state.waiters = 1;
        for _ in 0..15 {
            let records = state.begin_receive().unwrap();
            now += Duration::from_secs(1);
            state.received(records, vec![lease(&"a".repeat(records))], LEASE, now);
            while state.take(now).unwrap().is_some() {
                now += handler;
            }
        }
        state.demand()
    };
    assert_eq!(request_size(Duration::from_micros(1)), QUEUE_RECEIVE_RECORDS);
    assert_eq!(request_size(Duration::from_millis(8)), 12);
    assert_eq!(request_size(Duration::from_millis(200)), 1);
}

#[test]
fn different_reasons_are_not_merged_and_a_long_one_is_cut_between_characters() {
    let (mut state, now) = holding(false, "aaaa");
    let (taken, long) = (take_all(&mut state, now, &[0, 1, 2, 3]), "€".repeat(1000));
    for (leased, reason) in taken.iter().zip(["x", "x", "y", &long]) {
        state.settle(leased, Verdict::with_reason(Reject, &reason), None);
    }
    let sent =
        state.take_spans().into_iter().map(|span| (span.settlement.last_offset, span.settlement.reason));
    assert_eq!(sent.collect::<Vec<_>>(), [(1, "x".to_owned()), (2, "y".to_owned()), (3, "€".repeat(170))]);
}
