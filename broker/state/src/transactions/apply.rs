//! Applies the commands of a transaction coordinator. The names in brackets are those of the rules in
//! `docs/internals/transactions.md`.

use std::collections::BTreeSet;
use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::TransactionRefusal;
use caudal_proto::batch::Marker;

use super::{
    Outcome, PARTICIPANT_BYTES, Producer, TRANSACTIONAL_PRODUCER_IDS, TransactionCommand, TransactionEvent,
    TransactionReply, Transactional, Transactions,
};
use crate::limits::TRANSACTION_PARTICIPANTS_MAX;

/// The bits of a producer id that one coordinator partition counts through.
const ISSUED_BITS: u32 = 48;

type Applied = Result<TransactionReply, TransactionRefusal>;

impl Transactions {
    /// Applies a command that is not about offsets.
    pub(crate) fn apply(
        &mut self,
        command: TransactionCommand,
        time_ms: i64,
        events: &mut Vec<TransactionEvent>,
    ) -> Applied {
        let id = Arc::clone(command.id());
        // It is taken out meanwhile, so that the size and the order by age have one place where they change.
        let mut known = self.take(&id);
        let progress = |known: &Option<Transactional>| {
            known.as_ref().map(|it| (it.number, it.is_open(), it.ending.is_some()))
        };
        let before = progress(&known);
        let result = match (command, &mut known) {
            (TransactionCommand::Init { timeout_ms, current, home, limits, .. }, known) => {
                self.limits = limits.or(self.limits);
                self.init(&id, known, (timeout_ms, current, home), time_ms)
            }
            (TransactionCommand::Add { producer, participants, .. }, known) => self
                .add((&id, producer), known, &participants, false, time_ms)
                .map(|_| TransactionReply::Done),
            (TransactionCommand::Join { producer, participant, adds, serial, .. }, known) => {
                let result = match adds {
                    true => self.add((&id, producer), known, &[participant], true, time_ms),
                    false => verify((&id, producer), known, participant),
                };
                events.push(TransactionEvent::Joined {
                    id: Arc::clone(&id),
                    producer,
                    participant,
                    serial,
                    result,
                });
                Ok(TransactionReply::Done)
            }
            (TransactionCommand::End { producer, commit, raises, .. }, known) => {
                self.end((&id, producer), known, (commit, raises), time_ms)
            }
            (TransactionCommand::Expire { number, .. }, Some(known))
                if known.is_open() && known.number == number =>
            {
                let described = known.describe(&id, known.participants.iter().copied().collect());
                self.decide(known, Outcome::Expired, true, time_ms);
                Ok(TransactionReply::Described(Box::new(described)))
            }
            (TransactionCommand::Complete { number, .. }, Some(known))
                if known.ending.is_some() && known.number == number =>
            {
                (known.ending, known.participants) = (None, BTreeSet::new());
                Ok(TransactionReply::Done)
            }
            (TransactionCommand::Age { number, age_ms, .. }, Some(known)) if known.number == number => {
                known.age_ms = known.age_ms.max(age_ms);
                Ok(TransactionReply::Done)
            }
            _ => Err(TransactionRefusal::NotOpen { subject: format!("transactional id {id:?}") }),
        };
        if progress(&known) != before {
            events.push(TransactionEvent::Changed(Arc::clone(&id)));
        }
        if let Some(mut known) = known {
            known.changed_ms = if result.is_ok() { time_ms } else { known.changed_ms };
            self.put(id, known);
        }
        result
    }

    /// Retires every producer id, because lost commands may have used later epochs and transaction numbers: a new transaction
    /// with such a number would commit the records of a lost one. Unfinished transactions still get their markers.
    pub(crate) fn after_loss(&mut self, home: i32, time_ms: i64) {
        for id in self.ids.keys().cloned().collect::<Vec<_>>() {
            let Some(mut known) = self.take(&id).filter(|known| !known.participants.is_empty()) else {
                continue;
            };
            if known.is_open() {
                self.decide(&mut known, Outcome::Expired, true, time_ms);
            }
            (known.producer, known.previous) = (Producer { id: self.issue(home, time_ms), epoch: 0 }, None);
            self.put(id, known);
        }
    }

    fn init(
        &mut self,
        id: &Arc<str>,
        slot: &mut Option<Transactional>,
        (timeout_ms, current, home): (u32, Option<Producer>, i32),
        time_ms: i64,
    ) -> Applied {
        let known = match slot {
            // Flink probes ids until one has epoch 0.
            None => {
                // The last eighth is for the ids that exist.
                let limit = self.limits.map_or(u64::MAX, |limits| limits.bytes / 8 * 7);
                if self.bytes - self.idle.bytes() > limit {
                    return Err(full(limit));
                }
                let new = Transactional::new(Producer { id: self.issue(home, time_ms), epoch: 0 });
                self.make_space(new.bytes(id), time_ms)?;
                slot.insert(new)
            }
            Some(known) if current.is_some() && current == known.previous && !known.is_open() => known,
            Some(known) if current.is_none_or(|current| current == known.producer) => {
                self.decide(known, Outcome::Initialized, true, time_ms);
                // [disown] A request of the producer before must not be taken for a repetition.
                known.previous = known.previous.filter(|_| current.is_some());
                known
            }
            Some(_) => return Err(TransactionRefusal::Fenced { id: id.to_string() }),
        };
        known.timeout_ms = timeout_ms;
        Ok(TransactionReply::Initialized { id: Arc::clone(id), producer: known.producer })
    }

    /// Adds participants, and opens a transaction if there is none. Returns its number.
    fn add(
        &mut self,
        (id, producer): (&str, Producer),
        known: &mut Option<Transactional>,
        participants: &[PartitionId],
        is_implied: bool,
        time_ms: i64,
    ) -> Result<i32, TransactionRefusal> {
        let known = current(id, known, producer)?;
        // [wait]
        if known.ending.is_some() {
            return Err(TransactionRefusal::Concurrent { id: id.to_owned() });
        }
        let new: BTreeSet<PartitionId> =
            participants.iter().copied().filter(|it| !known.participants.contains(it)).collect();
        if known.participants.len() + new.len() > TRANSACTION_PARTICIPANTS_MAX {
            let (what, limit) =
                ("the number of partitions in a transaction", TRANSACTION_PARTICIPANTS_MAX as u64);
            return Err(TransactionRefusal::Full { what, limit });
        }
        self.make_space(known.bytes(id) + (new.len() * PARTICIPANT_BYTES) as u64, time_ms)?;
        if !known.is_open() && !new.is_empty() {
            (known.number, known.started_ms, known.age_ms, known.is_implied) =
                (known.number.wrapping_add(1), time_ms, 0, is_implied);
        }
        known.participants.extend(new);
        Ok(known.number)
    }

    fn end(
        &mut self,
        (id, producer): (&str, Producer),
        slot: &mut Option<Transactional>,
        (commit, raises): (bool, bool),
        time_ms: i64,
    ) -> Applied {
        let repeated = slot.as_ref().filter(|known| known.previous == Some(producer));
        let named = repeated.map_or(producer, |known| known.producer);
        let known = current(id, slot, named)?;
        let outcome = if commit { Outcome::Committed } else { Outcome::Aborted };
        if known.producer == producer && known.is_open() {
            // [bump], [implied]
            let raises = raises || known.is_implied;
            self.decide(known, outcome, raises, time_ms);
        } else if known.producer == producer && !commit && raises {
            // [idle] A join may be on its way.
            self.decide(known, outcome, true, time_ms);
        } else if commit != (known.outcome == Outcome::Committed) {
            let (id, expired) = (id.to_owned(), known.outcome == Outcome::Expired);
            return Err(if commit {
                TransactionRefusal::Aborted { id, expired }
            } else {
                TransactionRefusal::Committed { id }
            });
        }
        Ok(TransactionReply::Ended(known.producer))
    }

    /// Decides the open transaction, if there is one.
    fn decide(&mut self, known: &mut Transactional, outcome: Outcome, raises: bool, time_ms: i64) {
        let Producer { id, epoch } = known.producer;
        let epoch = epoch + i16::from(raises);
        if known.is_open() {
            known.ending = Some(Marker {
                producer_id: id,
                epoch,
                number: known.number,
                commit: outcome == Outcome::Committed,
            });
        }
        if raises {
            known.previous = Some(known.producer);
            known.producer = match epoch {
                // The last epoch is only for the marker that fences the old id.
                i16::MAX => Producer {
                    id: self.issue(((id - TRANSACTIONAL_PRODUCER_IDS) >> ISSUED_BITS) as i32, time_ms),
                    epoch: 0,
                },
                epoch => Producer { id, epoch },
            };
        }
        known.outcome = outcome;
    }

    /// A new producer id. It follows the clock, so that none is issued twice even if this partition's log was lost.
    fn issue(&mut self, home: i32, time_ms: i64) -> i64 {
        let by_time = time_ms.clamp(0, (1 << (ISSUED_BITS - 5)) - 1) << 4;
        self.last_issued = (self.last_issued + 1).max(by_time);
        TRANSACTIONAL_PRODUCER_IDS + (i64::from(home) << ISSUED_BITS) + self.last_issued
    }

    /// Forgets the ids that have been idle for long, and younger ones as far as that is needed for `bytes` more.
    fn make_space(&mut self, bytes: u64, time_ms: i64) -> Result<(), TransactionRefusal> {
        let limits = self.limits.unwrap_or_default();
        if self.limits.is_some() && self.bytes - self.idle.bytes() + bytes > limits.bytes {
            // No id is forgotten in vain.
            return Err(full(limits.bytes));
        }
        let expired = time_ms.saturating_sub(limits.retention_ms);
        while let Some((changed_ms, oldest)) = self.idle.oldest()
            && (changed_ms < expired || self.bytes + bytes > limits.bytes)
        {
            let is_by_family = self.limits.is_some() && changed_ms >= expired;
            let id = self.idle.oldest_of_largest_family().filter(|_| is_by_family).unwrap_or(oldest);
            self.take(&id);
        }
        if self.bytes + bytes > limits.bytes { Err(full(limits.bytes)) } else { Ok(()) }
    }

    fn take(&mut self, id: &Arc<str>) -> Option<Transactional> {
        let known = self.ids.remove(id)?;
        self.idle.remove(id, known.changed_ms, known.bytes(id));
        self.bytes -= known.bytes(id);
        Some(known)
    }

    pub(super) fn put(&mut self, id: Arc<str>, known: Transactional) {
        if known.participants.is_empty() {
            self.idle.insert(&id, known.changed_ms, known.bytes(&id));
        }
        self.bytes += known.bytes(&id);
        self.ids.insert(id, known);
    }
}

impl Transactional {
    fn new(producer: Producer) -> Transactional {
        Transactional {
            producer,
            previous: None,
            timeout_ms: 0,
            number: 0,
            started_ms: 0,
            age_ms: 0,
            participants: BTreeSet::new(),
            ending: None,
            is_implied: false,
            outcome: Outcome::Initialized,
            changed_ms: 0,
        }
    }
}

fn full(limit: u64) -> TransactionRefusal {
    TransactionRefusal::Full {
        what: "the size of one coordinator's unfinished transactions, in bytes,",
        limit,
    }
}

/// The transactional id, if this is its producer and epoch.
fn current<'a>(
    id: &str,
    known: &'a mut Option<Transactional>,
    producer: Producer,
) -> Result<&'a mut Transactional, TransactionRefusal> {
    let mismatch = || TransactionRefusal::ProducerMismatch { id: id.to_owned(), producer_id: producer.id };
    let known = known.as_mut().ok_or_else(mismatch)?;
    if known.producer == producer {
        Ok(known)
    } else if known.producer.id == producer.id || known.previous.is_some_and(|it| it.id == producer.id) {
        Err(TransactionRefusal::Fenced { id: id.to_owned() })
    } else {
        Err(mismatch())
    }
}

/// The number of the open transaction, if the client has added this participant to it.
fn verify(
    (id, producer): (&str, Producer),
    known: &mut Option<Transactional>,
    participant: PartitionId,
) -> Result<i32, TransactionRefusal> {
    let known = current(id, known, producer)?;
    let is_added = known.is_open() && known.participants.contains(&participant);
    is_added.then_some(known.number).ok_or_else(|| TransactionRefusal::NotAdded { id: id.to_owned() })
}
