//! The checker: what clients sent and were told, and what readers received.
//!
//! Everything that reveals the outcome of a transaction is evidence: a response to its client, a record or an offset that a reader
//! receives, and an acknowledged one that a reader passes. All evidence about one transaction must agree.

use std::collections::BTreeMap;

use caudal_broker::ids::PartitionId;
use caudal_harness::history::RecordId;

#[derive(Default)]
struct Transaction {
    wants_commit: bool,
    /// Whether it is committed, and the first evidence of that.
    outcome: Option<(bool, String)>,
    /// The group that has acknowledged its offset.
    pending_in: Option<usize>,
}

#[derive(Default)]
pub(crate) struct Ledger {
    transactions: Vec<Transaction>,
    /// The transaction of each record, and its place once that is known.
    records: BTreeMap<RecordId, (usize, Option<(PartitionId, i64)>)>,
    places: BTreeMap<(PartitionId, i64), RecordId>,
    pub(super) wrong: Vec<String>,
}

impl Ledger {
    pub(crate) fn begin(&mut self) -> usize {
        self.transactions.push(Transaction::default());
        self.transactions.len() - 1
    }

    pub(crate) fn sent(&mut self, transaction: usize, record: RecordId) {
        self.records.insert(record, (transaction, None));
    }

    /// A producer or a reader learns where a record is.
    pub(crate) fn placed(&mut self, record: RecordId, place: (PartitionId, i64)) {
        let Some((_, known)) = self.records.get_mut(&record) else { return };
        if *known.get_or_insert(place) != place || *self.places.entry(place).or_insert(record) != record {
            self.wrong.push(format!(
                "record {record} is at {place:?}, which contradicts {known:?} or another record"
            ));
        }
    }

    pub(super) fn offset_acknowledged(&mut self, transaction: usize, group: usize) {
        self.transactions[transaction].pending_in = Some(group);
    }

    pub(crate) fn wants_commit(&mut self, transaction: usize) {
        self.transactions[transaction].wants_commit = true;
    }

    pub(crate) fn evidence(&mut self, number: usize, is_committed: bool, what: impl Fn() -> String) {
        let transaction = &mut self.transactions[number];
        let (outcome, first) = transaction.outcome.get_or_insert_with(|| (is_committed, what()));
        if is_committed && !transaction.wants_commit {
            self.wrong.push(format!("transaction {number} was never committed, but {}", what()));
        } else if *outcome != is_committed {
            self.wrong.push(format!("transaction {number} is torn: {first}, but {}", what()));
        }
    }

    /// A committed reader received these records, and no others, from the offsets `from..next`.
    pub(super) fn read(
        &mut self,
        partition: PartitionId,
        (from, next): (i64, i64),
        records: &[(i64, RecordId)],
    ) {
        for (offset, record) in records {
            self.placed(*record, (partition, *offset));
        }
        let known: Vec<_> =
            self.places.range((partition, from)..(partition, next)).map(|(at, id)| (at.1, *id)).collect();
        for (offset, record) in known {
            let is_read = records.binary_search(&(offset, record)).is_ok();
            let verb = if is_read { "read" } else { "skipped" };
            self.evidence(self.records[&record].0, is_read, || {
                format!("offset {offset} of {partition} is {verb}")
            });
        }
    }

    /// The transactions whose offsets a group reports as committed, and as pending. `asked` are those that had acknowledged
    /// offsets there before the request.
    pub(super) fn offsets(&mut self, asked: &[usize], committed: &[usize], pending: &[usize]) {
        for number in committed {
            self.evidence(*number, true, || "its offset counts".into());
        }
        for number in asked.iter().filter(|number| !committed.contains(number) && !pending.contains(number)) {
            self.evidence(*number, false, || "its offset is dropped".into());
        }
    }

    pub(super) fn with_offsets_in(&self, group: usize) -> Vec<usize> {
        (0..self.transactions.len()).filter(|at| self.transactions[*at].pending_in == Some(group)).collect()
    }

    /// An acknowledged offset from `end` on: transactional batches are never lost.
    pub(super) fn acknowledged_from(&self, partition: PartitionId, end: i64) -> Option<i64> {
        self.places.range((partition, end)..=(partition, i64::MAX)).next().map(|((_, offset), _)| *offset)
    }

    pub(super) fn outcome(&self, transaction: usize) -> Option<bool> {
        self.transactions[transaction].outcome.as_ref().map(|(is_committed, _)| *is_committed)
    }
}

#[test]
fn the_checker_finds_each_kind_of_violation() {
    const AT: PartitionId = PartitionId::CONTROL;
    let finds = |wants_commit: bool, history: fn(&mut Ledger)| {
        let mut ledger = Ledger::default();
        let transaction = ledger.begin();
        for record in [0, 1] {
            ledger.sent(transaction, record);
            ledger.placed(record, (AT, record as i64));
        }
        ledger.transactions[transaction].wants_commit = wants_commit;
        history(&mut ledger);
        !ledger.wrong.is_empty()
    };
    assert!(!finds(true, |ledger| ledger.read(AT, (0, 2), &[(0, 0), (1, 1)])));
    assert!(!finds(true, |ledger| ledger.read(AT, (0, 2), &[])));
    assert!(finds(false, |ledger| ledger.read(AT, (0, 2), &[(0, 0), (1, 1)])), "an aborted read");
    assert!(finds(true, |ledger| ledger.read(AT, (0, 2), &[(0, 0)])), "a torn transaction");
    assert!(finds(true, |ledger| ledger.read(AT, (0, 3), &[(0, 0), (1, 1), (2, 1)])), "a duplicate");
    let lost = |ledger: &mut Ledger| {
        ledger.evidence(0, true, String::new);
        ledger.read(AT, (0, 2), &[]);
    };
    assert!(finds(true, lost), "a lost commit");
    let without_offset = |ledger: &mut Ledger| {
        ledger.read(AT, (0, 1), &[(0, 0)]);
        ledger.offsets(&[0], &[], &[]);
    };
    assert!(finds(true, without_offset), "a lost offset");
    assert!(finds(false, |ledger| ledger.offsets(&[], &[0], &[])), "an aborted offset");
}
