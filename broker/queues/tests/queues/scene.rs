//! Builds commands for one queue, and applies them.

use std::ops::{Range, RangeInclusive};

use caudal_broker_base::refusal::GroupRefusal;
use caudal_broker_queues::*;
use prost::Message;

pub(crate) const FIRST: Partition = Partition { topic: TopicKey { high: 1, low: 1 }, number: 0 };
pub(crate) const SECOND: Partition = Partition { number: 1, ..FIRST };

#[derive(Default)]
pub(crate) struct Scene {
    pub(crate) queues: Queues,
    pub(crate) name: String,
    pub(crate) receiver: String,
    pub(crate) clock_ms: u64,
    pub(crate) is_level_3: bool,
    /// That of the latest request.
    pub(crate) nonce: u64,
}

/// The defaults, without a backoff.
pub(crate) fn rules() -> Rules {
    Rules { backoff_min_ms: 0, backoff_max_ms: 0, ..Definition::default().resolve().expect("valid defaults") }
}

pub(crate) fn definition(rules: Rules) -> Definition {
    Definition { topics: vec![Topic { id: FIRST.topic, name: "t".into() }], rules, ..Definition::default() }
}

pub(crate) fn configure(definition: Definition) -> Action {
    Action::Configure(Box::new(Configure { definition, positions: Vec::new() }))
}

/// A record of 100 bytes at each offset. `keys` begins at offset 0.
pub(crate) fn scan(offsets: Range<i64>, keys: &[u64]) -> Scan {
    let steps: Vec<u64> = offsets.clone().map(|offset| u64::from(offset > offsets.start)).collect();
    let (sizes, keys) = (vec![100; steps.len()], keys.iter().copied().skip(offsets.start as usize).collect());
    Scan { partition: FIRST, from: offsets.start, to: offsets.end, steps, sizes, keys, removed: false }
}

pub(crate) fn up_to(records: u32) -> Lease {
    Lease { records, bytes: u32::MAX, duration_ms: 1000, ..Lease::default() }
}

pub(crate) fn settlement(lease: u64, offsets: RangeInclusive<i64>, outcome: Outcome) -> Settlement {
    let span = Span { first: *offsets.start(), last: *offsets.end() };
    Settlement { lease, partition: FIRST, span, outcome: outcome.into(), ..Settlement::default() }
}

/// The offset and the delivery count of each record.
pub(crate) fn delivered(response: &Response) -> Vec<(i64, u32)> {
    response
        .leased
        .iter()
        .flat_map(|it| (it.span.first..=it.span.last).map(|at| (at, it.deliveries)))
        .collect()
}

/// Checks that the state survives a snapshot, and returns the snapshot's size.
pub(crate) fn check_snapshot(queues: &Queues) -> u64 {
    let bytes = queues.snapshot().unwrap_or_default().encode_to_vec();
    let restored = Queues::restore(Snapshot::decode(&*bytes).expect("a snapshot"));
    assert!(restored.as_ref() == Some(queues), "the restored state differs");
    bytes.len() as u64
}

impl Scene {
    /// A queue that has admitted a record for each of the keys. 0 stands for no key.
    pub(crate) fn new(rules: Rules, keys: &[u64]) -> Scene {
        Scene::at_level(4, rules, keys)
    }

    pub(crate) fn at_level(level: u32, rules: Rules, keys: &[u64]) -> Scene {
        let mut scene =
            Scene { name: "jobs".into(), receiver: "a".into(), is_level_3: level == 3, ..Scene::default() };
        scene.apply(configure(definition(rules)));
        scene.admit(scan(0..keys.len() as i64, keys));
        scene
    }

    pub(crate) fn request(&mut self, revision: u64, action: Action) -> Result<Response, GroupRefusal> {
        self.nonce += 1;
        let request = Request { revision, nonce: self.nonce, ..Request::new(&self.name, action) };
        self.queues.apply(Command { clock_ms: self.clock_ms, request, enables_fairness: !self.is_level_3 })
    }

    pub(crate) fn apply(&mut self, action: Action) -> Response {
        let revision = self.queues.definition(&self.name).map_or(0, |it| it.revision);
        self.request(revision, action).expect("a valid command")
    }

    /// The next request has the nonce of the latest one.
    pub(crate) fn again(&mut self) -> &mut Scene {
        self.nonce -= 1;
        self
    }

    pub(crate) fn wait(&mut self, ms: u64) -> Counts {
        self.clock_ms += ms;
        self.apply(Action::Advance(()));
        self.status().counts
    }

    pub(crate) fn demand(&self) -> Demand {
        self.queues.demand(&self.name, |_| 1).expect("a queue")
    }

    pub(crate) fn admit(&mut self, scan: Scan) {
        self.apply(Action::Admit(Admit { mark: self.demand().mark, scans: vec![scan] }));
    }

    pub(crate) fn seek(&mut self, offset: i64) {
        self.apply(Action::Seek(Seek {
            positions: vec![Position { partition: FIRST, offset, finished: Vec::new() }],
        }));
    }

    pub(crate) fn exchange(&mut self, settlements: &[Settlement], lease: Option<Lease>) -> Response {
        self.apply(Action::Exchange(Exchange {
            receiver: self.receiver.clone(),
            settlements: settlements.into(),
            lease,
        }))
    }

    /// Leases all that is available, which must be these offsets with these delivery counts. Returns the lease's id.
    #[track_caller]
    pub(crate) fn receives(&mut self, expected: &[(i64, u32)]) -> u64 {
        let response = self.exchange(&[], Some(up_to(100)));
        assert_eq!(delivered(&response), expected);
        check_snapshot(&self.queues);
        response.lease
    }

    /// Returns the first error.
    pub(crate) fn settle(
        &mut self,
        lease: u64,
        offsets: RangeInclusive<i64>,
        outcome: Outcome,
    ) -> Option<SettleError> {
        self.exchange(&[settlement(lease, offsets, outcome)], None).failures.first().map(Failure::error)
    }

    fn query(&self, action: Action) -> Response {
        self.queues.query(&Request::new(&self.name, action)).expect("a queue")
    }

    pub(crate) fn status(&self) -> Status {
        self.query(Action::Describe(true)).statuses.remove(0)
    }

    pub(crate) fn dead(&self) -> DeadRecords {
        self.query(Action::Dead(DeadRecord::default())).dead.expect("a list")
    }
}
