//! Records without an acknowledgement, by partition and batch.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::pin::Pin;
use std::task::Poll;

use caudal_client::{Delivery, ErrorKind, Producer, Reason, Receipt};

use super::defaults::{self, Defaults};
use super::ledger::{Ledger, Lines};
use super::resume::{Resume, Sequence};
use crate::clock;
use crate::context::{STDOUT_IS_TERMINAL, print_exact};
use crate::failure::Failure;
use crate::format::{Input, Printer, View};

/// The records of one batch, in order.
struct Batch {
    /// The delivery of the first record. The other records have the same outcome.
    delivery: Delivery,
    /// The number of the first record in the [`Sequence`].
    number: u64,
    /// The input line of each record.
    lines: Vec<u64>,
    bytes: u64,
    /// Only if records are printed: each record with its own delivery, except the first.
    kept: Vec<(Option<Delivery>, Input)>,
}

/// Sends records and handles their acknowledgements.
pub(super) struct Flight {
    producer: Producer,
    defaults: Defaults,
    printer: Option<Printer>,
    /// Unanswered batches, by topic and partition and in order.
    batches: BTreeMap<String, BTreeMap<i32, VecDeque<Batch>>>,
    waiting: u64,
    hopeless: bool,
    sequence: Sequence,
    /// The results of all other records.
    pub(super) ledger: Ledger,
}

impl Flight {
    pub(super) fn new(producer: Producer, defaults: Defaults, printer: Option<Printer>) -> Flight {
        let (batches, ledger) = (BTreeMap::new(), Ledger::default());
        Flight {
            producer,
            defaults,
            printer,
            batches,
            waiting: 0,
            hopeless: false,
            sequence: Sequence::default(),
            ledger,
        }
    }

    /// How many records are sent but not answered.
    pub(super) fn waiting(&self) -> u64 {
        self.waiting
    }

    /// Whether an error has occurred that would also affect all further records.
    pub(super) fn is_hopeless(&self) -> bool {
        self.hopeless
    }

    /// Where to continue, if `skipped` records came before the first one.
    pub(super) fn resume(&self, skipped: u64) -> Resume {
        let pending = self.batches.values().flat_map(BTreeMap::values).flatten();
        self.sequence.resume(skipped, pending.map(|batch| batch.number))
    }

    /// Sends one record. If that fails, the ledger gets the error.
    pub(super) async fn send(&mut self, mut input: Input) {
        self.defaults.complete(&mut input);
        if self.printer.is_some() && input.timestamp.is_none() {
            input.timestamp = Some(clock::wall_ms());
        }
        let (headers, bytes) = (defaults::headers(&input), defaults::size(&input));
        let record = self.defaults.record(&input, &headers);
        let sent = self.producer.send(record).await;
        match sent {
            Ok(delivery) => self.enqueue(delivery, input, bytes),
            Err(error) => {
                self.hopeless |= error.kind() != ErrorKind::Invalid;
                let (topic, line) = (record.topic.to_owned(), input.line);
                let partition = input.partition;
                let lines =
                    Lines { topic, partition, first: line, last: line, records: 1, bytes, invalid: None };
                self.ledger.fail(lines, &error);
                self.sequence.fail(self.sequence.next, 1, error.kind());
            }
        }
        self.sequence.next += 1;
    }

    fn enqueue(&mut self, delivery: Delivery, input: Input, bytes: u64) {
        self.waiting += 1;
        let line = input.line;
        if !self.batches.contains_key(delivery.topic()) {
            self.batches.insert(delivery.topic().to_owned(), BTreeMap::new());
        }
        let Some(topic) = self.batches.get_mut(delivery.topic()) else { return };
        let queue = topic.entry(delivery.partition()).or_default();
        let kept = self.printer.is_some().then_some(input);
        match queue.back_mut() {
            Some(batch) if batch.delivery.same_batch(&delivery) => {
                batch.lines.push(line);
                batch.bytes += bytes;
                batch.kept.extend(kept.map(|input| (Some(delivery), input)));
            }
            _ => queue.push_back(Batch {
                delivery,
                number: self.sequence.next,
                lines: vec![line],
                bytes,
                kept: kept.into_iter().map(|input| (None, input)).collect(),
            }),
        }
    }

    /// Waits until at least one batch is answered, then handles all answers and prints the records. Cancel safe.
    pub(super) async fn settle(&mut self) -> Result<(), Failure> {
        let answered = std::future::poll_fn(|cx| {
            let mut answered = Vec::new();
            for (topic, partitions) in &mut self.batches {
                for (partition, queue) in partitions {
                    while let Some(batch) = queue.front_mut() {
                        let Poll::Ready(outcome) = Pin::new(&mut batch.delivery).poll(cx) else { break };
                        if let Some(batch) = queue.pop_front() {
                            answered.push((topic.clone(), *partition, batch, outcome));
                        }
                    }
                }
            }
            if answered.is_empty() { Poll::Pending } else { Poll::Ready(answered) }
        })
        .await;
        for (topic, partition, batch, outcome) in answered {
            self.answered(topic, partition, batch, outcome)?;
        }
        Ok(())
    }

    fn answered(
        &mut self,
        topic: String,
        partition: i32,
        batch: Batch,
        outcome: Result<Receipt, caudal_client::Error>,
    ) -> Result<(), Failure> {
        let Batch { number, lines, bytes, kept, .. } = batch;
        let (first, last, records) = (lines[0], lines[lines.len() - 1], lines.len() as u64);
        self.waiting -= records;
        let violation =
            outcome.as_ref().err().filter(|error| error.reason() == Some(Reason::SchemaViolation));
        let invalid = violation
            .and_then(|error| lines.get(error.metadata().get("record")?.parse::<usize>().ok()?))
            .copied();
        let lines = |topic| Lines { topic, partition: Some(partition), first, last, records, bytes, invalid };
        match outcome {
            Err(error) => {
                self.hopeless |= error.kind() != ErrorKind::Invalid;
                self.ledger.fail(lines(topic), &error);
                self.sequence.fail(number, records, error.kind());
                Ok(())
            }
            Ok(receipt) => {
                let printed = self.print(&topic, &kept, &receipt);
                self.ledger.acknowledge(lines(topic));
                printed
            }
        }
    }

    fn print(
        &mut self,
        topic: &str,
        kept: &[(Option<Delivery>, Input)],
        first: &Receipt,
    ) -> Result<(), Failure> {
        let Some(printer) = &mut self.printer else { return Ok(()) };
        let mut out = Vec::new();
        for (delivery, input) in kept {
            let own = delivery.as_ref().and_then(Delivery::outcome).and_then(Result::ok);
            let receipt = own.as_ref().unwrap_or(first);
            let offset = receipt.offset.unwrap_or(-1);
            let view = View {
                topic,
                partition: receipt.batch.partition,
                offset,
                leader_epoch: receipt.batch.term,
                timestamp: input.timestamp.unwrap_or(-1),
                key: input.key.as_deref(),
                value: input.value.as_deref(),
                headers: input.headers.iter().map(|(k, v)| (k.as_bytes(), v.as_deref())).collect(),
            };
            printer.print(&view, *STDOUT_IS_TERMINAL, &mut out);
        }
        print_exact(&out)
    }
}
