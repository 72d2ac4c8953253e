//! What only the coordinator decides: which waiting request gets records, and when the clock advances.

use caudal_broker::limits::QUEUE_CLOCK_MS;
use caudal_broker_queues::{Action, Admit, Definition, Demand, Exchange, Request, Response, Scan, Status};

use super::connection::{Connection, HOME};
use super::receiver::lease;
use crate::world::{World, partition_id};

/// In this world, idle partitions stop their heartbeats.
fn queue() -> Connection {
    Connection::new(World::new(2, 3), Definition::default().resolve().expect("valid defaults"))
}

fn admit(queue: &mut Connection, records: usize) {
    let mark = queue.call(Action::Demand(Demand::default())).demand.expect("a demand").mark;
    let (partition, steps, sizes) = (partition_id(0).into(), vec![1; records], vec![1; records]);
    let scans = vec![Scan { partition, to: 1 + records as i64, steps, sizes, ..Scan::default() }];
    queue.call(Action::Admit(Admit { mark, scans }));
}

fn receive(receiver: &str) -> Action {
    Action::Exchange(Exchange {
        receiver: receiver.into(),
        settlements: Vec::new(),
        lease: Some(lease(100, 20_000)),
    })
}

fn records(response: &Response) -> i64 {
    response.leased.iter().map(|leased| leased.span.last - leased.span.first + 1).sum()
}

fn status(queue: &mut Connection) -> Status {
    queue.call(Action::Describe(false)).statuses.remove(0)
}

#[test]
fn waiting_receivers_share_a_small_backlog() {
    let mut queue = queue();
    let waiting = ["a", "b", "c"].map(|name| queue.begin(receive(name)));
    admit(&mut queue, 7);
    assert_eq!(waiting.map(|pending| records(&queue.wait(pending))), [3, 2, 2]);
}

#[test]
fn a_request_that_is_repeated_before_its_commit_gets_the_same_lease() {
    let mut queue = queue();
    admit(&mut queue, 1);
    let first = queue.begin(receive("a"));
    let second = queue.send(first.request.clone());
    let response = queue.wait(first);
    assert_eq!((records(&response), queue.wait(second)), (1, response));
}

#[test]
fn a_repeated_request_replaces_the_attempt_that_still_waits() {
    let mut queue = queue();
    let first = queue.begin(receive("a"));
    let second = queue.send(first.request);
    admit(&mut queue, 1);
    assert_eq!(records(&queue.wait(second)), 1);
}

#[test]
fn an_abandoned_request_keeps_no_records() {
    let mut queue = queue();
    // The first request waits, and the second one is on its way through the log.
    for delivered in [0, 1] {
        let request = queue.begin(receive("a")).request;
        queue.send(Request { action: Some(Action::Abandon(())), ..request });
        admit(&mut queue, 1);
        let Status { counts, totals, .. } = status(&mut queue);
        assert_eq!((counts.ready, totals.delivered), (1, delivered));
    }
}

#[test]
fn a_failover_neither_ends_a_lease_nor_restarts_it() {
    let mut queue = queue();
    admit(&mut queue, 1);
    queue.call(receive("a"));
    queue.cluster.pulses(180);
    let successor = (queue.cluster.leaders(HOME)[0] + 1) % 3;
    queue.transfer(successor);
    queue.cluster.pulses(15);
    assert_eq!((queue.cluster.leaders(HOME), status(&mut queue).counts.leased), (vec![successor], 1));
    queue.cluster.pulses(10 + QUEUE_CLOCK_MS as usize / 100);
    assert_eq!(status(&mut queue).totals.expired, 1);
}
