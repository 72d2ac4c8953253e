//! What the broker answers to the writers, and what they make of it.

use std::cell::RefCell;
use std::rc::Rc;

use caudal_broker::node::{Acks, Reply, Ticket};
use caudal_broker::refusal::Refusal;
use caudal_broker::state;
use caudal_harness::history::Event;

use crate::members::Said;
use crate::world::{World, partition_id};
use crate::writer::Outstanding;

/// What somebody waits for.
pub(crate) enum Waiting {
    Batch {
        writer: usize,
    },
    Producer,
    /// A machine that is no broker yet.
    Join {
        host: usize,
    },
    Other,
    /// A member of a group, or one who changes its offsets.
    Member {
        member: usize,
        said: Said,
    },
    /// The scene looks at it.
    Scene,
    /// The sender has the other reference. If the broker crashes, it has the only one.
    Slot(Slot),
}

pub(crate) type Slot = Rc<RefCell<Option<Reply>>>;

impl World {
    pub(crate) fn take_replies(&mut self, host: usize) {
        let Some(broker) = &mut self.hosts[host].broker else { return };
        for (ticket, reply) in std::mem::take(&mut broker.replies) {
            match (self.waiting.remove(&ticket).map(|(_, waiting)| waiting), reply) {
                (Some(Waiting::Batch { writer }), Reply::Produced(result)) => {
                    if let Ok(receipt) = &result
                        && self.writers[writer].acks == Acks::All
                        && receipt.synced().count() <= receipt.voters.len() / 2
                    {
                        self.coverage.counts.add("early acknowledgements", 1);
                    }
                    let base = result.map(|receipt| receipt.base_offset.0);
                    self.settled(writer, ticket, base);
                }
                (Some(Waiting::Producer), Reply::Control(Ok(state::Reply::InitProducer(Ok((id, _)))))) => {
                    if !self.producer_ids.insert(id) {
                        self.wrong.push(format!("producer id {id} is given twice"));
                    }
                }
                (Some(Waiting::Producer), Reply::Control(Err(refusal))) if is_passing(&refusal) => {}
                (
                    Some(Waiting::Join { host }),
                    Reply::Control(Ok(state::Reply::RegisterNode(registered))),
                ) => {
                    self.joined(host, registered);
                }
                (Some(Waiting::Join { .. }), Reply::Control(Err(refusal))) if is_passing(&refusal) => {}
                (Some(Waiting::Member { member, said }), Reply::Group(answer)) => {
                    self.member_told(member, ticket, said, answer);
                }
                (Some(Waiting::Other), _) => {}
                (Some(Waiting::Scene), reply) => self.answers.push(reply),
                (Some(Waiting::Slot(slot)), reply) => *slot.borrow_mut() = Some(reply),
                (waiting, reply) => {
                    self.wrong.push(format!(
                        "{reply:?} answers {}",
                        if waiting.is_some() { "another" } else { "nobody" }
                    ));
                }
            }
        }
    }

    fn settled(&mut self, at: usize, ticket: Ticket, result: Result<i64, Refusal>) {
        let writer = &mut self.writers[at];
        let Some(position) = writer.outstanding.iter().position(|batch| batch.ticket == Some(ticket)) else {
            return;
        };
        match result {
            Ok(base) => {
                let Some(batch) = writer.outstanding.remove(position) else { return };
                if writer.acks == Acks::All {
                    self.coverage.counts.add("acknowledged records", batch.records.len() as u64);
                    self.history.extend(acked(&batch, base));
                }
            }
            Err(Refusal::UnknownOutcome) if writer.idempotent => {}
            // It is in the log, and clients take that for an answer. A replica that was made anew may not know where: it is told of
            // a producer's last batches, and those before them count as forgotten.
            Err(Refusal::DuplicateSequence { .. })
                if self.rotten.contains_key(&partition_id(writer.partition)) =>
            {
                writer.outstanding.remove(position);
            }
            Err(Refusal::UnknownOutcome) => {
                writer.outstanding.remove(position);
            }
            Err(refusal) => {
                match refusal {
                    Refusal::NotLeader { leader: Some(leader), .. } => {
                        self.guesses[self.writers[at].partition as usize] = (leader.0 - 1) as usize;
                    }
                    Refusal::NotLeader { .. }
                    | Refusal::LeaderNotReady
                    | Refusal::UnknownPartition { .. }
                    | Refusal::PartitionClosed { .. } => {
                        let partition = self.writers[at].partition;
                        self.guess(partition);
                    }
                    _ => {}
                }
                self.refused(at, position, &refusal);
            }
        }
    }

    /// What is refused is not in the log. An idempotent writer gives up what follows too: it would leave a gap.
    fn refused(&mut self, at: usize, position: usize, refusal: &Refusal) {
        let idempotent = self.writers[at].idempotent;
        let gap = matches!(refusal, Refusal::OutOfOrderSequence { .. } | Refusal::ProducerUnknown { .. });
        let id = partition_id(self.writers[at].partition);
        if idempotent && gap && position == 0 && (self.may_lose_records() || self.has_destroyed_records(id)) {
            return self.writers[at].begin_anew();
        }
        let expected = is_passing(refusal) || (idempotent && gap);
        if !expected {
            self.wrong.push(format!("writer {at} is refused: {refusal}"));
        }
        let writer = &mut self.writers[at];
        writer.refused = Some(refusal.clone());
        if writer.idempotent {
            // Sent again, in order, by and by.
            if let Some(batch) = writer.outstanding.get_mut(position) {
                batch.ticket = None;
            }
            return;
        }
        self.give_up(at, position);
    }

    /// A batch that is in no log, and is not sent again.
    pub(crate) fn give_up(&mut self, at: usize, position: usize) {
        if let Some(batch) = self.writers[at].outstanding.remove(position) {
            self.history.extend(batch.records.iter().map(|record| Event::Refused { record: *record }));
        }
    }
}

/// Refusals that pass by themselves.
pub(crate) fn is_passing(refusal: &Refusal) -> bool {
    matches!(
        refusal,
        Refusal::DiskFull { .. }
            | Refusal::Throttled { .. }
            | Refusal::NotLeader { .. }
            | Refusal::LeaderNotReady
            | Refusal::LevelRises
            | Refusal::ShuttingDown
            | Refusal::UnknownOutcome
            | Refusal::PartitionClosed { .. }
            // The broker has not heard of the topic yet.
            | Refusal::UnknownPartition { .. }
    )
}

fn acked(batch: &Outstanding, base: i64) -> impl Iterator<Item = Event> + '_ {
    batch.records.iter().zip(base..).map(|(record, offset)| Event::Acked { record: *record, offset })
}
