//! Applies the outcomes that receivers report. Of all leases of a record, only one learns that it has accepted it.

use std::collections::BTreeMap;

use crate::limits::{HOLD_MS_MAX, SETTLE_VISITS_MAX};
use crate::queue::Queue;
use crate::window::{Editor, Record, State};
use crate::{Failure, Outcome, Partition, SettleError, Settlement, Span};

/// The settlements of one request.
struct Settling<'a> {
    receiver: &'a str,
    /// The lease that an earlier attempt of this request has begun. The receiver has not seen its records yet.
    unseen: Option<u64>,
    visits_left: usize,
    /// The position of the settlement that is being applied.
    position: u32,
    failures: Vec<Failure>,
    /// Acknowledgements behind open records of their keys: a later settlement of the request may make them final.
    noted: Vec<(u32, i64)>,
}

impl Queue {
    /// `id` is above the id of every lease.
    pub(crate) fn settle(
        &mut self,
        receiver: &str,
        settlements: &[Settlement],
        (id, nonce): (u64, u64),
    ) -> Vec<Failure> {
        let (failures, noted) = Default::default();
        let unseen = self.ledger.by_nonce.get(&nonce).copied();
        let mut settling =
            Settling { receiver, unseen, visits_left: SETTLE_VISITS_MAX, position: 0, failures, noted };
        let mut by_partition: BTreeMap<Partition, Vec<(u32, &Settlement)>> = BTreeMap::new();
        for (position, settlement) in (0..).zip(settlements) {
            let Settlement { lease, partition, span, .. } = *settlement;
            let is_issued = lease == 0 || (self.mark < lease && lease < id);
            if is_issued && (0..=span.last).contains(&span.first) && self.windows.contains_key(&partition) {
                by_partition.entry(partition).or_default().push((position, settlement));
            } else {
                settling.failures.push(Failure {
                    settlement: position,
                    span,
                    error: SettleError::Stale.into(),
                });
            }
        }
        for (partition, settlements) in by_partition {
            self.edit(partition, |editor| {
                for (position, settlement) in settlements {
                    settling.position = position;
                    settling.settle(editor, settlement);
                }
                editor.finish_keys();
                settling.report_noted(editor);
            });
        }
        settling.failures.sort_by_key(|failure| (failure.settlement, failure.span.first));
        settling.failures
    }
}

impl Settling<'_> {
    fn settle(&mut self, editor: &mut Editor<'_>, settlement: &Settlement) {
        let Span { first: mut from, last } = settlement.span;
        let open = editor.window.open.range(from..=last).take(self.visits_left);
        let open: Vec<(i64, Record)> = open.map(|(offset, record)| (*offset, *record)).collect();
        self.visits_left -= open.len();
        for (offset, record) in open {
            self.report_finished(editor, settlement, Span { first: from, last: offset - 1 });
            self.settle_record(editor, settlement, offset, record);
            from = offset + 1;
        }
        let next = editor.window.next;
        self.report_finished(editor, settlement, Span { first: from, last: last.min(next - 1) });
        self.report(Span { first: from.max(next), last }, SettleError::Stale);
    }

    fn settle_record(
        &mut self,
        editor: &mut Editor<'_>,
        settlement: &Settlement,
        offset: i64,
        record: Record,
    ) {
        let is_own = |lease: u64| match settlement.lease {
            0 if self.unseen == Some(lease) => false,
            0 if settlement.newest.is_some_and(|newest| newest < lease) => false,
            0 => editor.ledger.leases.get(&lease).is_some_and(|lease| lease.receiver == self.receiver),
            named => named == lease,
        };
        let accepts = settlement.outcome() == Outcome::Accept;
        let lease = match record.state {
            State::Leased { lease, .. } if is_own(lease) => lease,
            State::Noted { lease } if accepts && is_own(lease) => {
                return self.noted.push((self.position, offset));
            }
            State::Ready | State::Delayed { .. } | State::Leased { .. }
                if accepts && editor.rules.late_acks && record.deliveries > 0 =>
            {
                settlement.lease
            }
            _ => return self.report(Span::of(offset), SettleError::Stale),
        };
        match settlement.outcome() {
            Outcome::Accept if editor.is_first(offset, record.key) => {
                editor.ledger.totals.accepted += 1;
                editor.remove(offset);
            }
            Outcome::Accept => {
                editor.set(offset, State::Noted { lease }, 0);
                self.noted.push((self.position, offset));
            }
            Outcome::Release => {
                editor.ledger.totals.released += 1;
                editor.fail(offset, lease, settlement.duration_ms);
            }
            Outcome::Reject => editor.give_up(offset, lease, true),
            Outcome::Return => editor.take_back(offset, lease),
            Outcome::Postpone => editor.postpone(offset, lease, settlement.duration_ms.unwrap_or(0)),
            Outcome::Extend => {
                let wanted =
                    editor.ledger.deadline(settlement.duration_ms.unwrap_or(editor.rules.lease_ms).into());
                let due_ms = wanted.min(editor.ledger.leases[&lease].began_ms + u64::from(HOLD_MS_MAX));
                editor.set(offset, State::Leased { lease, due_ms }, 0);
            }
            Outcome::Gone => {
                editor.ledger.totals.removed = editor.ledger.totals.removed.saturating_add(1);
                editor.ledger.remember_lost(lease, editor.partition, offset);
                editor.remove(offset);
            }
        }
    }

    /// A repeated acknowledgement succeeds and a late one fails, although both find their records finished.
    fn report_finished(&mut self, editor: &Editor<'_>, settlement: &Settlement, span: Span) {
        if span.first > span.last {
            return;
        }
        if settlement.outcome() != Outcome::Accept || self.visits_left == 0 {
            return self.report(span, SettleError::Stale);
        }
        if editor.rules.late_acks {
            return;
        }
        if settlement.lease <= editor.ledger.forgotten {
            return self.report(span, SettleError::Unknown);
        }
        for lost in editor.ledger.lost_in(settlement.lease, editor.partition, span) {
            self.visits_left = self.visits_left.saturating_sub(1);
            self.report(lost, SettleError::Stale);
        }
    }

    fn report_noted(&mut self, editor: &Editor<'_>) {
        for (position, offset) in std::mem::take(&mut self.noted) {
            self.position = position;
            match editor.window.open.get(&offset).map(|record| record.state) {
                None => {}
                Some(State::Noted { .. }) => self.report(Span::of(offset), SettleError::Waiting),
                Some(_) => self.report(Span::of(offset), SettleError::Stale),
            }
        }
    }

    fn report(&mut self, span: Span, error: SettleError) {
        let settlement = self.position;
        match self.failures.last_mut() {
            _ if span.first > span.last => {}
            Some(last)
                if (last.settlement, last.error(), last.span.last) == (settlement, error, span.first - 1) =>
            {
                last.span.last = span.last;
            }
            _ => self.failures.push(Failure { settlement, span, error: error.into() }),
        }
    }
}
