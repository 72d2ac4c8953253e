//! The rules of a queue over a plain list of all records. The list forgets nothing, and knows nothing of admission, parking or
//! indexes. It does not choose the records of a lease, but checks that the choice is allowed.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_queues::limits::CLOCK_STEP_MS;
use caudal_broker_queues::{
    Exchange, Outcome, Partition, Position, Response, Rules, SettleError, Settlement, Status,
};

pub(super) type Place = (Partition, i64);
pub(super) type Checked = Result<(), String>;

/// Returns an error with this text unless the condition holds.
macro_rules! require {
    ($condition:expr, $($text:tt)*) => {
        $condition.then_some(()).ok_or_else(|| format!($($text)*))?
    };
}
pub(super) use require;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Available {
        from_ms: u64,
    },
    /// `due_ms` is on the queue clock, and `promised_ms` in real time.
    Leased {
        lease: u64,
        due_ms: u64,
        promised_ms: u64,
    },
    Noted {
        lease: u64,
    },
    Dead,
    /// With the lease that has accepted it, if one has.
    Finished(Option<u64>),
}

const READY: State = State::Available { from_ms: 0 };

#[derive(Debug, Clone, Copy)]
struct Record {
    key: u64,
    state: State,
    deliveries: u32,
}

impl Record {
    fn holder(&self) -> Option<u64> {
        if let State::Leased { lease, .. } = self.state { Some(lease) } else { None }
    }

    fn is_finished(&self) -> bool {
        matches!(self.state, State::Finished(_))
    }

    fn take_back(&mut self) {
        (self.state, self.deliveries) = (READY, self.deliveries - 1);
    }
}

#[derive(Default)]
pub(super) struct Model {
    pub(super) rules: Rules,
    pub(super) events: BTreeMap<&'static str, u64>,
    records: BTreeMap<Place, Record>,
    /// The nonce of each lease since the latest seek.
    leases: BTreeMap<u64, u64>,
    last_lease: u64,
    clock_ms: u64,
    /// The real time at which the current command was first sent.
    sent_ms: u64,
}

impl Model {
    pub(super) fn count(&mut self, event: &'static str, happened: bool) {
        *self.events.entry(event).or_default() += u64::from(happened);
    }

    pub(super) fn produced(&mut self, place: Place, key: u64) {
        self.records.insert(place, Record { key, state: READY, deliveries: 0 });
    }

    pub(super) fn unfinished(&self) -> Vec<Place> {
        self.select(|record| !record.is_finished())
    }

    fn select(&self, is_selected: impl Fn(&Record) -> bool) -> Vec<Place> {
        self.records.iter().filter(|(_, record)| is_selected(record)).map(|(place, _)| *place).collect()
    }

    fn record(&mut self, place: Place) -> &mut Record {
        self.records.get_mut(&place).expect("a record that was produced")
    }

    /// The unfinished records that have the same key as this one.
    fn of_key(&self, place: Place) -> impl Iterator<Item = (i64, &Record)> {
        let key = self.records[&place].key;
        let all = self.records.range((place.0, 0)..(place.0, i64::MAX)).map(|(at, record)| (at.1, record));
        all.filter(move |(_, record)| key != 0 && record.key == key && !record.is_finished())
    }

    fn follows_available(&self, place: Place) -> bool {
        self.of_key(place).any(|(at, record)| at < place.1 && matches!(record.state, State::Available { .. }))
    }

    fn leased(&self, lease: u64, duration_ms: u32) -> State {
        let duration_ms = u64::from(duration_ms);
        State::Leased {
            lease,
            due_ms: self.clock_ms + duration_ms + CLOCK_STEP_MS,
            promised_ms: self.sent_ms + duration_ms,
        }
    }

    /// Begins a command that was sent at the real time `sent_ms`, and is committed by `now_ms`.
    pub(super) fn advance(&mut self, clock_ms: u64, sent_ms: u64, now_ms: u64) -> Checked {
        require!(self.clock_ms <= clock_ms, "the clock falls from {} to {clock_ms}", self.clock_ms);
        (self.clock_ms, self.sent_ms) = (clock_ms, sent_ms);
        for place in self.select(|record| record.holder().is_some()) {
            if let State::Leased { due_ms, promised_ms, .. } = self.records[&place].state
                && due_ms <= clock_ms
            {
                require!(promised_ms <= now_ms, "a lease ends {} ms early", promised_ms - now_ms);
                self.count("expired", true);
                self.fail(place, None);
            }
        }
        self.apply_order();
        Ok(())
    }

    fn fail(&mut self, place: Place, delay_ms: Option<u32>) {
        let (deliveries, rules) = (self.records[&place].deliveries, &self.rules);
        let backoff_ms = (1..deliveries).fold(rules.backoff_min_ms, |ms, _| rules.backoff_max_ms.min(2 * ms));
        let from_ms = self.clock_ms + u64::from(delay_ms.unwrap_or(backoff_ms));
        let state = if deliveries == rules.attempts { State::Dead } else { State::Available { from_ms } };
        match self.follows_available(place) {
            true => self.record(place).take_back(),
            false => self.record(place).state = state,
        }
    }

    /// Only the first record of a key can finish.
    fn apply_order(&mut self) {
        for place in self.select(|record| matches!(record.state, State::Noted { .. } | State::Dead)) {
            let is_first = self.of_key(place).all(|(at, _)| at >= place.1);
            match self.records[&place].state {
                State::Noted { lease } if is_first => self.finish(place, Some(lease), "accepted"),
                State::Noted { .. } if self.follows_available(place) => self.record(place).take_back(),
                State::Dead if is_first && self.rules.dead_letter_topic.is_empty() => {
                    self.finish(place, None, "dropped")
                }
                _ => {}
            }
        }
    }

    fn finish(&mut self, place: Place, lease: Option<u64>, event: &'static str) {
        self.record(place).state = State::Finished(lease);
        self.count(event, true);
    }

    pub(super) fn exchange(&mut self, exchange: &Exchange, nonce: u64, response: &Response) -> Checked {
        let mut settled = Vec::new();
        for (position, settlement) in (0..).zip(&exchange.settlements) {
            for place in (settlement.span.first..=settlement.span.last).map(|at| (settlement.partition, at)) {
                settled.push((position, settlement, place, self.settle(settlement, place)));
            }
        }
        self.apply_order();
        for (position, settlement, place, was_held) in settled {
            let mut failures = response.failures.iter().filter(|failure| failure.settlement == position);
            let error =
                failures.find(|it| (it.span.first..=it.span.last).contains(&place.1)).map(|it| it.error());
            let accepts =
                settlement.outcome() == Outcome::Accept && self.leases.contains_key(&settlement.lease);
            let state = self.records[&place].state;
            let expected = match state {
                _ if !accepts => (!was_held).then_some(SettleError::Stale),
                State::Finished(_) if self.rules.late_acks => None,
                State::Finished(_)
                    if !was_held && self.may_forget() && error == Some(SettleError::Unknown) =>
                {
                    error
                }
                State::Finished(lease) if lease == Some(settlement.lease) => None,
                State::Noted { lease } if lease == settlement.lease => Some(SettleError::Waiting),
                _ => Some(SettleError::Stale),
            };
            require!(
                error == expected,
                "a settlement gets {error:?}, not {expected:?}: {place:?} is {state:?}"
            );
            self.count(
                error.map_or("settled", |error| ["stale", "unknown", "waiting"][error as usize]),
                true,
            );
        }
        exchange.lease.as_ref().map_or(Ok(()), |lease| self.lease(lease.duration_ms, nonce, response))
    }

    /// A queue loses at most one span for each delivery.
    fn may_forget(&self) -> bool {
        self.events["delivered"] > self.rules.lost_spans_max.into()
    }

    /// Returns whether the settlement takes effect.
    fn settle(&mut self, settlement: &Settlement, place: Place) -> bool {
        let (record, Settlement { lease, duration_ms, .. }) = (self.records[&place], settlement.clone());
        if record.holder() != Some(lease) {
            let is_open = matches!(record.state, State::Available { .. } | State::Leased { .. });
            let is_late = settlement.outcome() == Outcome::Accept && self.leases.contains_key(&lease);
            if !(self.rules.late_acks && is_late && is_open && record.deliveries > 0) {
                return false;
            }
            self.count("late acknowledgements", true);
        }
        match settlement.outcome() {
            Outcome::Accept => self.record(place).state = State::Noted { lease },
            Outcome::Release => self.fail(place, duration_ms),
            Outcome::Reject => self.record(place).state = State::Dead,
            Outcome::Return => self.record(place).take_back(),
            Outcome::Postpone => {
                self.count("postponed", true);
                let from_ms = self.clock_ms + u64::from(duration_ms.unwrap_or(0));
                let waits = !self.follows_available(place);
                self.record(place).take_back();
                if waits {
                    self.record(place).state = State::Available { from_ms };
                }
            }
            Outcome::Extend => {
                self.record(place).state = self.leased(lease, duration_ms.unwrap_or(self.rules.lease_ms))
            }
            Outcome::Gone => self.finish(place, None, "removed"),
        }
        true
    }

    fn held_by(&self, nonce: u64) -> Vec<Place> {
        self.select(|record| record.holder().is_some_and(|lease| self.leases[&lease] == nonce))
    }

    fn lease(&mut self, duration_ms: u32, nonce: u64, response: &Response) -> Checked {
        let spans = response.leased.iter();
        let records =
            spans.flat_map(|it| (it.span.first..=it.span.last).map(|at| ((it.partition, at), it.deliveries)));
        let (records, id, earlier) =
            (records.collect::<BTreeMap<_, _>>(), response.lease, self.held_by(nonce));
        if let Some(first) = earlier.first() {
            let is_same = records.keys().eq(&earlier) && self.records[first].holder() == Some(id);
            require!(is_same, "a repeated request does not get {earlier:?}");
            self.count("repeated leases", true);
            return Ok(());
        }
        for (&place, &deliveries) in &records {
            let record = *self.records.get(&place).ok_or("a leased offset has no record for this queue")?;
            let is_due = matches!(record.state, State::Available { from_ms } if from_ms <= self.clock_ms);
            require!(is_due, "an unavailable record is leased: {record:?} at {place:?}");
            require!(deliveries == record.deliveries + 1, "delivery {deliveries} of {record:?} at {place:?}");
            let mut blocking = self.of_key(place).filter(|(at, it)| *at < place.1 || it.holder().is_some());
            require!(
                blocking.all(|(_, it)| it.holder() == Some(id)),
                "a key is leased out of order: {place:?}"
            );
            drop(blocking);
            require!(id > self.last_lease, "lease id {id} is used again");
            *self.record(place) = Record { state: self.leased(id, duration_ms), deliveries, ..record };
            self.leases.insert(id, nonce);
            self.count("delivered", true);
        }
        self.last_lease = self.last_lease.max(id);
        Ok(())
    }

    pub(super) fn abandon(&mut self, nonce: u64) {
        self.held_by(nonce).into_iter().for_each(|place| self.record(place).take_back());
        self.apply_order();
    }

    pub(super) fn dead_lettered(&mut self, place: Place) {
        if self.records[&place].state == State::Dead {
            self.finish(place, None, "dead letters");
            self.apply_order();
        }
    }

    pub(super) fn seek(&mut self, positions: &[Position]) {
        for (place, record) in &mut self.records {
            if let Some(position) = positions.iter().find(|position| position.partition == place.0) {
                let state = if has_passed(position, *place) { State::Finished(None) } else { READY };
                (record.state, record.deliveries) = (state, 0);
            } else if record.holder().is_some() {
                record.take_back();
            }
        }
        self.leases.clear();
        self.apply_order();
        self.count("seeks", true);
    }

    /// Compares the queue's description with the list. The current command has reported these `log_starts`.
    pub(super) fn compare(&mut self, status: &Status, log_starts: &BTreeSet<Place>) -> Checked {
        for place in self.unfinished() {
            if status.partitions.iter().any(|progress| has_passed(&progress.position, place)) {
                let record = self.records[&place];
                let is_removed = log_starts.iter().any(|start| start.0 == place.0 && place.1 < start.1);
                require!(is_removed && record.state == READY, "a record is lost: {record:?} at {place:?}");
                self.finish(place, None, "removed");
            }
        }
        let (Status { counts, totals, .. }, times) =
            (status, |event| self.events.get(event).copied().unwrap_or(0));
        let mut expected = ["delivered", "accepted", "expired", "dead letters", "dropped"].map(times);
        expected[0] -= times("postponed");
        let actual =
            [totals.delivered, totals.accepted, totals.expired, totals.dead_lettered, totals.dropped];
        require!(
            actual == expected && totals.removed >= times("removed"),
            "{totals:?} after {:?}",
            self.events
        );
        let leased =
            self.select(|it| matches!(it.state, State::Leased { .. } | State::Noted { .. })).len() as u64;
        let dead = self.select(|it| it.state == State::Dead).len() as u64;
        require!(
            (counts.leased, counts.dead) == (leased, dead),
            "{counts:?}, not {leased} leased and {dead} dead"
        );
        Ok(())
    }
}

fn has_passed(position: &Position, (partition, offset): Place) -> bool {
    position.partition == partition
        && (offset < position.offset
            || position.finished.iter().any(|span| (span.first..=span.last).contains(&offset)))
}
