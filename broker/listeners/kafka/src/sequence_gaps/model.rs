//! A pipelining producer writes to one partition while its leader changes, requests time out and connections are lost.

use std::collections::VecDeque;

use super::tests::{GAP, RETRY, WRITTEN, batch, respond};
use super::*;

const BROKERS: usize = 3;
const SEEDS: u64 = 500;

/// Steps with faults, and then as many without. A retry takes a few dozen.
const STEPS: usize = 600;

#[derive(Default)]
struct Connection {
    requests: VecDeque<i32>,
    responses: VecDeque<(i32, ErrorCode)>,
    gaps: SequenceGaps,
}

/// Each batch has one record, so its sequence number identifies it.
#[derive(Default)]
struct Model {
    random: u64,
    connections: [Connection; BROKERS],
    leader: usize,
    /// The next sequence number that the log accepts.
    expected: i32,
    /// The producer's unacknowledged batches, and whether each is in flight.
    window: BTreeMap<i32, bool>,
    next: i32,
    /// The broker to which the producer sends.
    target: usize,
    /// Whether the producer waits for all responses before it retries, as librdkafka does.
    drains: bool,
    is_draining: bool,
    /// The first batch for which the producer was told of a gap.
    reported: Option<i32>,
    hidden_gaps: usize,
}

impl Model {
    fn new(seed: u64) -> Model {
        Model { random: seed, drains: seed.is_multiple_of(2), ..Model::default() }
    }

    fn below(&mut self, limit: usize) -> usize {
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) as usize % limit
    }

    fn run(&mut self, has_faults: bool) {
        for _ in 0..STEPS {
            match self.below(32) {
                0..10 => self.send(),
                10..20 => self.serve(has_faults),
                20..29 => self.receive(),
                29..31 if has_faults => self.leader = self.below(BROKERS),
                31 if has_faults && self.below(8) == 0 => self.disconnect(),
                _ => {}
            }
        }
    }

    fn send(&mut self) {
        if !self.window.values().any(|is_in_flight| *is_in_flight) {
            // Only now may it change to another broker. Its metadata can be outdated.
            self.is_draining = false;
            if self.below(2) == 0 {
                self.target = self.leader;
            }
        }
        if self.is_draining {
            return;
        }

        let retry = self.window.iter().find(|(_, is_in_flight)| !**is_in_flight).map(|(first, _)| *first);
        let first = match retry {
            Some(first) => first,
            None if self.window.len() < IDEMPOTENT_BATCHES_IN_FLIGHT => self.next,
            None => return,
        };
        self.next = self.next.max(first + 1);
        self.window.insert(first, true);
        self.connections[self.target].requests.push_back(first);
    }

    fn serve(&mut self, has_faults: bool) {
        let Some(first) = self.connections[self.target].requests.pop_front() else { return };
        let fault = if has_faults { self.below(20) } else { usize::MAX };
        let outcome = if self.target != self.leader {
            RETRY
        } else if fault == 0 {
            ErrorCode::NOT_ENOUGH_REPLICAS
        } else if first > self.expected {
            GAP
        } else {
            self.expected = self.expected.max(first + 1);
            if fault == 1 { ErrorCode::REQUEST_TIMED_OUT } else { WRITTEN }
        };

        let connection = &mut self.connections[self.target];
        let code = respond(&mut connection.gaps, 0, batch(first), outcome);
        self.hidden_gaps += usize::from(code != outcome);
        connection.responses.push_back((first, code));
    }

    fn receive(&mut self) {
        let Some((first, code)) = self.connections[self.target].responses.pop_front() else { return };
        if code == WRITTEN {
            // The log has all earlier batches too.
            self.window.retain(|other, is_in_flight| *other > first || (*other < first && *is_in_flight));
            return;
        }
        if code == GAP {
            self.reported.get_or_insert(first);
        }
        self.window.insert(first, false);

        // Any producer waits for its responses once it has learned of another leader.
        let has_learned = self.target != self.leader && self.below(4) == 0;
        self.is_draining |= self.drains || has_learned;
    }

    fn disconnect(&mut self) {
        self.connections[self.target] = Connection::default();
        self.window.values_mut().for_each(|is_in_flight| *is_in_flight = false);
    }
}

#[test]
fn a_producer_is_never_told_of_a_gap_unless_records_were_lost() {
    let mut hidden_gaps = 0;
    for seed in 0..SEEDS {
        let mut model = Model::new(seed);
        model.run(true);
        let before = model.expected;
        model.run(false);

        assert_eq!(model.reported, None, "seed {seed}");
        assert!(model.expected > before, "seed {seed}: the producer makes no progress");
        hidden_gaps += model.hidden_gaps;
    }
    assert!(hidden_gaps > SEEDS as usize, "only {hidden_gaps} gaps followed a rejection");
}

#[test]
fn a_producer_is_told_of_lost_records_whatever_its_connections_remember() {
    for seed in 0..SEEDS {
        let mut model = Model::new(seed);
        model.run(true);
        model.run(false);

        // A recovery continues from another broker's log, which lacks acknowledged records.
        let oldest = model.window.keys().next().copied().unwrap_or(model.next);
        model.expected = i32::try_from(model.below(oldest as usize)).unwrap();
        model.leader = model.below(BROKERS);
        model.run(false);

        assert!(model.reported.is_some(), "seed {seed}: the producer retries for ever");
    }
}
