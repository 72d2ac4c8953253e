//! A receiver. While there are faults, it also stalls, forgets records, and settles them in any order, late or twice.

use caudal_broker_queues::{Action, Exchange, Lease, Outcome, Request, Response, Settlement, Span};

use super::connection::{Connection, Pending};
use super::feeder::Log;

#[derive(Default)]
pub(super) struct Receiver {
    pending: Option<Pending>,
    held: Vec<Settlement>,
    /// Every record that it has received.
    received: Vec<Settlement>,
    sleeps_until_ms: u64,
}

pub(super) fn lease(records: u32, duration_ms: u32) -> Lease {
    Lease { records, bytes: 10_000, duration_ms, wait_ms: 1000, ..Lease::default() }
}

impl Receiver {
    pub(super) fn step(&mut self, name: &str, connection: &mut Connection, logs: &[Log]) {
        if let Some(pending) = self.pending.take_if(|_| connection.misbehaves(60)) {
            let action = if connection.rng.once_in(3) { Action::Cancel(()) } else { Action::Abandon(()) };
            connection.send(Request { action: Some(action), ..pending.request });
        }
        if let Some(pending) = &mut self.pending {
            let Some(response) = connection.poll(pending) else { return };
            self.pending = None;
            self.take(&response);
            if connection.misbehaves(15) {
                self.sleeps_until_ms = connection.now_ms() + connection.rng.below(2500);
            }
        }
        if self.sleeps_until_ms <= connection.now_ms() {
            let (settlements, rng) = (self.settlements(connection, logs), &mut connection.rng);
            let lease = lease(1 + rng.below(6) as u32, 1000 + rng.below(1000) as u32);
            let lease = (self.held.is_empty() || rng.once_in(4)).then_some(lease);
            let exchange = Exchange { receiver: name.into(), settlements, lease };
            self.pending = Some(connection.begin(Action::Exchange(exchange)));
        }
    }

    fn take(&mut self, response: &Response) {
        for leased in &response.leased {
            for span in (leased.span.first..=leased.span.last).map(Span::of) {
                let (lease, partition, outcome) = (response.lease, leased.partition, Outcome::Accept.into());
                let settlement = Settlement { lease, partition, span, outcome, ..Settlement::default() };
                self.held.push(settlement.clone());
                self.received.push(settlement);
            }
        }
    }

    /// No record is named twice.
    fn settlements(&mut self, connection: &mut Connection, logs: &[Log]) -> Vec<Settlement> {
        let mut chosen: Vec<_> = self.held.extract_if(.., |_| !connection.misbehaves(3)).collect();
        chosen.retain(|_| !connection.misbehaves(30));
        if connection.misbehaves(3) {
            chosen.extend(self.received.iter().nth_back(connection.rng.below(20) as usize).cloned());
        }
        chosen.sort_by_key(|it| (it.partition, it.span.first));
        chosen.dedup_by_key(|it| (it.partition, it.span.first));
        for settlement in &mut chosen {
            if !connection.misbehaves(3) {
                continue;
            }
            let outcome = match connection.rng.below(9) {
                0 if settlement.span.first < logs[settlement.partition.number as usize].start => {
                    Outcome::Gone
                }
                0..4 => Outcome::Release,
                4 => Outcome::Reject,
                5 => Outcome::Return,
                6 => Outcome::Postpone,
                _ => Outcome::Extend,
            };
            self.held.extend((outcome == Outcome::Extend).then(|| settlement.clone()));
            settlement.set_outcome(outcome);
            settlement.duration_ms =
                (connection.rng.once_in(4) || outcome == Outcome::Postpone).then_some(1200);
        }
        chosen.dedup_by(|next, run| {
            let continues = *next == Settlement { span: Span::of(run.span.last + 1), ..run.clone() };
            run.span.last += i64::from(continues);
            continues
        });
        chosen
    }
}
