//! Arbitrary commands. On a cluster without authentication any client can send them, and every replica applies them.

use caudal_broker_queues::*;
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng};
use prost::Message;

use crate::scene::{FIRST, SECOND, check_snapshot, definition};

/// Most values are plausible, so that the extreme ones meet queues with records in every state.
struct Generator {
    rng: TestRng,
    leases: Vec<u64>,
    postpones: bool,
}

impl Generator {
    fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    fn number(&mut self, usual: u64) -> u64 {
        let extremes = [0, u32::MAX.into(), (1 << 63) - 2, (1 << 63) - 1, 1 << 63, u64::MAX];
        extremes.get(self.below(80) as usize).copied().unwrap_or_else(|| self.below(usual))
    }

    fn list<T>(&mut self, most: u64, item: fn(&mut Generator) -> T) -> Vec<T> {
        (0..self.below(most + 1)).map(|_| item(self)).collect()
    }

    fn partition(&mut self) -> Partition {
        let rare = [SECOND, SECOND, Partition { number: i32::MIN, ..FIRST }, Partition::default()];
        rare.get(self.below(16) as usize).copied().unwrap_or(FIRST)
    }

    fn span(&mut self) -> Span {
        let first = self.number(16) as i64;
        Span { first, last: first.saturating_add(self.number(8) as i64) }
    }

    fn position(&mut self) -> Position {
        Position {
            partition: self.partition(),
            offset: self.number(4) as i64,
            finished: self.list(2, Self::span),
        }
    }

    fn configure(&mut self) -> Configure {
        let mut definition = definition(Rules {
            lease_ms: self.number(3) as u32,
            attempts: self.number(4) as u32,
            backoff_min_ms: self.number(3) as u32,
            backoff_max_ms: self.number(3) as u32,
            late_acks: self.below(3) == 0,
            dead_letter_topic: "d".repeat(self.below(3) as usize),
            open_records_max: self.number(40) as u32,
            key_records_max: self.number(5) as u32,
            lost_spans_max: self.number(8) as u32,
            ..Rules::default()
        });
        definition.topics.truncate(self.below(10) as usize);
        Configure { definition, positions: self.list(1, Self::position) }
    }

    fn scan(&mut self) -> Scan {
        Scan {
            partition: self.partition(),
            from: self.number(4) as i64,
            to: self.number(24) as i64,
            steps: self.list(30, |it| it.number(3)),
            sizes: self.list(40, |it| it.number(9) as u32),
            keys: self.list(40, |it| it.number(3)),
            removed: self.below(10) == 0,
        }
    }

    fn outcome(&mut self) -> i32 {
        let outcome = if self.below(3) == 0 { Outcome::Accept.into() } else { self.number(7) as i32 };
        // An unknown outcome takes the place of the one that earlier releases lack.
        if outcome == Outcome::Postpone as i32 && !self.postpones { i32::MAX } else { outcome }
    }

    fn settlement(&mut self) -> Settlement {
        let (age, other) = (self.below(3) as usize, self.number(1));
        Settlement {
            reason: String::new(),
            lease: self.leases.iter().rev().take(2).nth(age).copied().unwrap_or(other),
            partition: self.partition(),
            span: self.span(),
            outcome: self.outcome(),
            duration_ms: self.list(1, |it| it.number(3) as u32).pop(),
            newest: self.leases.first().copied().filter(|lease| lease % 2 == 0),
        }
    }

    fn lease(&mut self) -> Lease {
        Lease {
            records: self.number(8) as u32,
            bytes: self.number(90) as u32,
            duration_ms: self.number(3) as u32,
            outstanding_records: self.number(20) as u32,
            outstanding_bytes: self.number(200),
            partitions: self.list(3, Self::partition),
            ..Lease::default()
        }
    }

    fn dead(&mut self) -> DeadRecord {
        DeadRecord { partition: self.partition(), offset: self.number(16) as i64, ..DeadRecord::default() }
    }

    fn request(&mut self, queues: &Queues) -> Request {
        let name = if self.below(10) == 0 { "other" } else { "jobs" };
        let Demand { revision, mark, .. } = queues.demand(name, |_| 2).unwrap_or_default();
        let action = match if revision == 0 { 0 } else { self.below(60) } {
            0..3 => Action::Configure(Box::new(self.configure())),
            3 => Action::Delete(()),
            4..6 => Action::Seek(Seek { positions: self.list(2, Self::position) }),
            6..20 => Action::Admit(Admit { mark, scans: self.list(3, Self::scan) }),
            20..23 => Action::Abandon(()),
            23..27 => Action::DeadLettered(DeadRecords { mark, records: self.list(9, Self::dead) }),
            27 => Action::Dead(self.dead()),
            _ => Action::Exchange(Exchange {
                receiver: "r".repeat(self.below(2) as usize),
                settlements: self.list(4, Self::settlement),
                lease: self.list(2, Self::lease).pop(),
            }),
        };
        Request { revision: revision ^ self.number(1), nonce: self.number(12), ..Request::new(name, action) }
    }
}

/// Returns a digest of all responses and states.
#[cfg(test)]
fn apply_arbitrary_commands(postpones: bool) -> u64 {
    let mut seen = [0; 5];
    let mut digest = 0_u64;
    for seed in 0..100 {
        let mut generator = Generator {
            rng: TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]),
            leases: Vec::new(),
            postpones,
        };
        let mut queues = Queues::default();
        for step in 0..300 {
            let request = generator.request(&queues);
            let clock_ms = queues.clock_ms() + if generator.below(6) == 0 { 60 } else { 0 };
            let response = queues
                .apply(Command { clock_ms, request, enables_fairness: step >= 100 })
                .unwrap_or_default();
            generator.leases.extend(response.leased.first().map(|_| response.lease));
            check_snapshot(&queues);
            let mut bytes = response.encode_to_vec();
            bytes.extend(queues.snapshot().unwrap().encode_to_vec());
            bytes.extend(queues.demand("jobs", |_| 3).unwrap_or_default().encode_to_vec());
            for byte in bytes {
                digest = (digest ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
            }
            let query = |action| queues.query(&Request::new("jobs", action)).unwrap_or_default();
            for Status { counts, .. } in query(Action::Describe(true)).statuses {
                assert!(
                    query(Action::Dead(generator.dead())).dead.unwrap().records.len() as u64 <= counts.dead
                );
                assert!(queues.supply("jobs").records <= counts.ready);
                let waiting =
                    response.failures.iter().filter(|it| it.error() == SettleError::Waiting).count();
                let states = [counts.leased, counts.delayed, counts.dead, counts.parked_keys, waiting as u64];
                seen.iter_mut().zip(states).for_each(|(seen, count)| *seen += count.min(1));
            }
        }
    }
    assert!(
        seen.iter().all(|times| *times >= 10),
        "too few leased, delayed, dead, parked or waiting: {seen:?}"
    );
    digest
}

#[test]
fn no_command_panics_and_every_state_survives_a_snapshot() {
    let digest = apply_arbitrary_commands(false);
    assert_ne!(apply_arbitrary_commands(true), digest);
    // Replicas of different releases apply the same commands. After a change of the generator, take the digest from the last release.
    assert_eq!(
        digest, 0xab71_486b_b561_97ab,
        "the responses or the stored state differ from those of release 0.6.0"
    );
}
