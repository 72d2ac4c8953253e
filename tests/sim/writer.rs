//! A producer in the simulator: idempotent or not, several batches in flight, retries in order.

use std::collections::VecDeque;

use bytes::Bytes;
use caudal_broker::node::{Acks, Batch, Call, Input, Ticket};
use caudal_broker::refusal::Refusal;
use caudal_broker::shard::ShardInput;
use caudal_harness::history::{Event, Partition, RecordId};
use caudal_proto::batch::{self, Builder, Codec, Producer};

use crate::replies::Waiting;
use crate::world::{World, partition_id};

/// A batch that is not settled.
#[derive(Debug, Clone)]
pub(crate) struct Outstanding {
    /// Its place among all batches of the writer.
    number: u64,
    pub(crate) records: Vec<RecordId>,
    pub(crate) batch: Batch,
    /// The ticket of the newest try in this life of the broker.
    pub(crate) ticket: Option<Ticket>,
}

/// One producer of one partition.
pub(crate) struct Writer {
    pub(crate) number: u32,
    pub(crate) partition: Partition,
    pub(crate) idempotent: bool,
    pub(crate) acks: Acks,
    pub(crate) outstanding: VecDeque<Outstanding>,
    /// Builds a batch from records, a timestamp and the padding of each value.
    pub(crate) build: fn(&[RecordId], i64, usize) -> (Builder, Codec),
    producer: i64,
    sequence: i32,
    made: u64,
    /// Why a batch was refused last.
    pub(crate) refused: Option<Refusal>,
}

impl Writer {
    pub(crate) fn new(number: u32, partition: Partition, idempotent: bool, acks: Acks) -> Writer {
        Writer {
            number,
            partition,
            idempotent,
            acks,
            outstanding: VecDeque::new(),
            build: without_keys,
            producer: 1000 + i64::from(number),
            sequence: 0,
            made: 0,
            refused: None,
        }
    }

    /// Whether it waits before it sends more: a broker remembers the last five batches of a producer, and so all from
    /// the oldest unsettled one on must be among them.
    pub(crate) fn is_full(&self) -> bool {
        self.outstanding.front().is_some_and(|oldest| self.made - oldest.number >= 4)
    }

    /// The answer to a batch will not come: an idempotent writer sends it again, another one never learns.
    pub(crate) fn lost(&mut self, ticket: Ticket) {
        let Some(at) = self.outstanding.iter().position(|batch| batch.ticket == Some(ticket)) else { return };
        match self.idempotent {
            true => self.outstanding[at].ticket = None,
            false => {
                self.outstanding.remove(at);
            }
        }
    }

    /// Goes on as another producer, because acknowledged batches are lost. The outcome of unsettled ones stays unknown.
    pub(crate) fn begin_anew(&mut self) {
        self.outstanding.clear();
        (self.producer, self.sequence) = (self.producer + 1000, 0);
    }

    /// Waits for no answer any longer.
    pub(crate) fn lose_patience(&mut self) {
        if self.idempotent {
            self.outstanding.iter_mut().for_each(|batch| batch.ticket = None);
        } else {
            self.outstanding.clear();
        }
    }

    /// Makes the next batch, of the records given.
    pub(crate) fn make(&mut self, records: Vec<RecordId>, timestamp: i64, padding: usize) -> Outstanding {
        let (builder, codec) = (self.build)(&records, timestamp, padding);
        let producer =
            self.idempotent.then_some(Producer { id: self.producer, epoch: 0, sequence: self.sequence });
        self.sequence += records.len() as i32;
        let bytes = builder.finish(codec, producer).expect("a small batch");
        let header = batch::check(&bytes).expect("a whole batch");
        self.made += 1;
        Outstanding { number: self.made, records, batch: Batch::new(header, bytes), ticket: None }
    }
}

fn without_keys(records: &[RecordId], timestamp: i64, padding: usize) -> (Builder, Codec) {
    let mut builder = Builder::new();
    for record in records {
        let mut value = record.to_le_bytes().to_vec();
        value.resize(8 + padding, padding_of(*record));
        // The header keeps the last byte of a batch from being a zero, which a lost sector would imitate.
        builder.push(timestamp, None, Some(&value), [("end", Some(&b"!"[..]))]).expect("a small record");
    }
    (builder, Codec::None)
}

impl World {
    pub(crate) fn produce(&mut self) {
        let at = self.rng.below(self.writers.len() as u64) as usize;
        // An idempotent writer first settles what may be missing: what follows it would be refused.
        let writer = &self.writers[at];
        let unsent = writer.idempotent && writer.outstanding.iter().any(|batch| batch.ticket.is_none());
        if writer.is_full() || unsent {
            return;
        }
        let count = 1 + self.rng.below(3);
        let padding = match self.heavy {
            true => 17_000 + self.rng.below(3_000),
            _ if self.rng.once_in(6) => self.rng.below(20_000),
            _ => self.rng.below(200),
        } as usize;
        let records: Vec<RecordId> = (0..count).map(|n| self.records + n).collect();
        self.records += count;
        let writer = &mut self.writers[at];
        let (number, partition) = (writer.number, writer.partition);
        self.history.extend(records.iter().map(|record| Event::Sent {
            writer: number,
            partition,
            record: *record,
        }));
        let outstanding = writer.make(records, self.now.wall_ms, padding);
        writer.outstanding.push_back(outstanding);
        let last = writer.outstanding.len() - 1;
        self.send(at, last);
    }

    fn send(&mut self, at: usize, position: usize) {
        let partition = self.writers[at].partition;
        let host = self.guesses[partition as usize];
        if self.hosts[host].broker.is_none() || self.hosts[host].paused {
            self.guess(partition);
            if !self.writers[at].idempotent {
                // It never left: nobody has it.
                self.give_up(at, position);
            }
            return;
        }
        let ticket = self.ticket(host, Waiting::Batch { writer: at });
        let writer = &mut self.writers[at];
        let (partition, acks) = (partition_id(partition), writer.acks);
        let Some(outstanding) = writer.outstanding.get_mut(position) else { return };
        outstanding.ticket = Some(ticket);
        let batch = outstanding.batch.clone();
        self.input(
            host,
            partition,
            ShardInput::Machine(Input::Call(ticket, Call::Produce { partition, batch, acks })),
        );
    }

    /// Looks for the leader somewhere else.
    pub(crate) fn guess(&mut self, partition: Partition) {
        self.guesses[partition as usize] = self.rng.below(self.hosts.len() as u64) as usize;
    }

    /// An idempotent writer sends again what was refused, or loses patience with its oldest batch while the first try is
    /// on its way.
    pub(crate) fn repeat(&mut self) {
        let at = self.rng.below(self.writers.len() as u64) as usize;
        self.repeat_of(at);
    }

    /// All writers stop waiting for responses, and the idempotent ones send their batches again.
    pub(crate) fn retry_writes(&mut self) {
        for at in 0..self.writers.len() {
            self.writers[at].lose_patience();
            self.repeat_of(at);
        }
    }

    pub(crate) fn check_writes_settled(&self) -> Result<(), String> {
        match self.writers.iter().find(|writer| !writer.outstanding.is_empty()) {
            Some(writer) => Err(format!("writer {} gets no response: {:?}", writer.number, writer.refused)),
            None => Ok(()),
        }
    }

    pub(crate) fn repeat_of(&mut self, at: usize) {
        let writer = &self.writers[at];
        if !writer.idempotent || writer.outstanding.is_empty() {
            return;
        }
        let refused = writer.outstanding.iter().any(|batch| batch.ticket.is_none());
        for position in 0..if refused { writer.outstanding.len() } else { 1 } {
            self.send(at, position);
        }
    }
}

/// The records in a batch that was read, in order, with their offsets.
pub(crate) fn records_of(batch: &Bytes) -> Result<Vec<(i64, RecordId)>, String> {
    batch::check(batch).map_err(|error| error.to_string())?;
    let mut found = Vec::new();
    for record in batch::records(batch, 1 << 20).map_err(|error| error.to_string())? {
        let record = record.map_err(|error| error.to_string())?;
        let value = record.value.ok_or("a record without a value")?;
        let id = value.get(..8).and_then(|bytes| bytes.try_into().ok()).map(u64::from_le_bytes);
        let id = id.ok_or("a value without a number")?;
        if value[8..].iter().any(|byte| *byte != padding_of(id)) {
            return Err(format!("the value of record {id} is not what was sent"));
        }
        found.push((record.offset, id));
    }
    Ok(found)
}

/// Never zero: a sector that was lost reads as zeros, and must not be taken for one that was written.
fn padding_of(record: RecordId) -> u8 {
    record as u8 | 1
}
