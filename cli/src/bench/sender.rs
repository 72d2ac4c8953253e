//! A sender: it sends records at their pace, and measures the latency of their acknowledgements.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context as TaskContext, Poll};
use std::time::{Duration, Instant};

use caudal_client::{ClientBuilder, Delivery, Error, NewRecord, Producer, ProducerConfig};

use super::pace::{BURST, Pace, Pacer};
use super::payload::Pool;
use super::report::Latencies;
use crate::clock;
use crate::failure::Failure;

/// The most bytes that are sent at once, before the producer's task may run. They fit into the processor's cache.
pub(super) const BURST_BYTES: u64 = 256 * 1024;

/// What a sender sends.
#[derive(Clone)]
pub(crate) struct Load {
    pub(crate) client: ClientBuilder,
    pub(crate) producer: ProducerConfig,
    pub(crate) topic: String,
    pub(crate) pool: Arc<Pool>,
    pub(crate) pace: Pace,
    pub(crate) until: Until,
    /// How many records may be unacknowledged.
    pub(crate) in_flight: u64,
    /// How many records of all senders are acknowledged; read by the progress line.
    pub(crate) acknowledged: Arc<AtomicU64>,
}

/// When a sender stops.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Until {
    /// After this many records of its own.
    Records(u64),
    /// After this time.
    Duration(Duration),
}

/// The result of a sender.
pub(crate) struct Sent {
    pub(crate) records: u64,
    pub(crate) latencies: Latencies,
    /// For each partition, the offset after the last acknowledged record, if the acknowledgements contain it.
    pub(crate) ends: BTreeMap<i32, i64>,
    /// When its last record was acknowledged.
    pub(crate) ended: Instant,
}

/// A sender that has connected and knows its topic.
pub(crate) struct Sender {
    load: Load,
    number: u32,
    producer: Producer,
}

/// The records of one batch: the delivery of the first, and when they should be sent.
struct Batch {
    delivery: Delivery,
    records: u64,
    intended: Vec<(Duration, u64)>,
}

impl Sender {
    /// Connects, and sends one record that belongs to another run, so that the first measured record need not wait for
    /// connections.
    pub(crate) async fn connect(load: Load, number: u32) -> Result<Sender, Failure> {
        let client = load.client.clone().connect().await?;
        let producer = client.producer().config(load.producer.clone()).build().await?;
        let mut value = vec![0; load.pool.size()];
        load.pool.fill(number, 0, 0, &mut value);
        value[..4].copy_from_slice(&(!load.pool.run()).to_le_bytes());
        let delivery = producer.send(NewRecord::to(&load.topic).value(&value)).await?;
        producer.flush().await?;
        delivery.await?;
        Ok(Sender { load, number, producer })
    }

    /// Sends all records, and waits for every acknowledgement.
    pub(crate) async fn run(self, began: Instant) -> Result<Sent, Failure> {
        let Sender { load, number, producer } = self;
        let pacer = Pacer::start(load.pace, began)?;
        let mut waiting = Waiting::new(load.acknowledged.clone(), began)?;
        let size = load.pool.size();
        let burst = BURST.min(BURST_BYTES / size as u64).max(1);
        let mut values = vec![0; burst as usize * size];
        let mut sequence = 0;
        // One timer for the whole run: setting one for each record would cost a system call.
        let mut end = std::pin::pin!(async {
            match load.until {
                Until::Duration(duration) => tokio::time::sleep_until((began + duration).into()).await,
                Until::Records(_) => std::future::pending().await,
            }
        });
        loop {
            let now = clock::now().saturating_duration_since(began);
            let left = match load.until {
                Until::Records(records) => records - sequence,
                Until::Duration(duration) if now >= duration => 0,
                Until::Duration(_) => u64::MAX,
            };
            let due = pacer.due().saturating_sub(sequence);
            let room = load.in_flight.saturating_sub(waiting.records);
            if left == 0 {
                break;
            }
            if room == 0 || due == 0 {
                tokio::select! {
                    settled = waiting.settle() => settled?,
                    () = pacer.wait(sequence), if due == 0 && room > 0 => {}
                    () = &mut end => break,
                }
                continue;
            }
            let intended = |sequence| load.pace.intended(sequence).unwrap_or(now);
            let sequences = sequence..sequence + left.min(due).min(room).min(burst);
            let records = values.chunks_exact_mut(size).zip(sequences).map(|(value, sequence)| {
                load.pool.fill(number, sequence, nanos(intended(sequence)), value);
                NewRecord::to(&load.topic).value(value)
            });
            let sent = producer.send_all(&records.collect::<Vec<_>>()).await.map_err(Error::from)?;
            for (first, count) in sent.into_runs() {
                let end = sequence + count as u64;
                waiting.push(first, (sequence..end).map(intended));
                sequence = end;
            }
            waiting.settle_now()?;
            tokio::task::yield_now().await;
        }
        // A failure is reported with its delivery.
        drop(producer.flush().await);
        while waiting.records > 0 {
            waiting.settle().await?;
        }
        let Waiting { latencies, ends, .. } = waiting;
        Ok(Sent { records: sequence, latencies, ends, ended: clock::now() })
    }
}

pub(super) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// Unacknowledged batches, by partition and in order.
struct Waiting {
    batches: BTreeMap<i32, VecDeque<Batch>>,
    records: u64,
    latencies: Latencies,
    ends: BTreeMap<i32, i64>,
    acknowledged: Arc<AtomicU64>,
    began: Instant,
}

impl Waiting {
    fn new(acknowledged: Arc<AtomicU64>, began: Instant) -> Result<Waiting, Failure> {
        let (batches, ends) = (BTreeMap::new(), BTreeMap::new());
        Ok(Waiting { batches, records: 0, latencies: Latencies::new()?, ends, acknowledged, began })
    }

    /// Adds records of one batch: the delivery of the first, and when each should be sent.
    fn push(&mut self, delivery: Delivery, intended: impl Iterator<Item = Duration>) {
        let queue = self.batches.entry(delivery.partition()).or_default();
        let known = queue.pop_back_if(|batch| batch.delivery.same_batch(&delivery));
        let mut batch = known.unwrap_or(Batch { delivery, records: 0, intended: Vec::new() });
        for intended in intended {
            self.records += 1;
            batch.records += 1;
            match batch.intended.last_mut() {
                Some((last, count)) if *last == intended => *count += 1,
                _ => batch.intended.push((intended, 1)),
            }
        }
        queue.push_back(batch);
    }

    /// Waits for an acknowledgement, and handles all that have arrived. Cancel safe.
    async fn settle(&mut self) -> Result<(), Failure> {
        std::future::poll_fn(|cx| self.poll(Some(cx))).await
    }

    /// Handles the acknowledgements that have arrived.
    fn settle_now(&mut self) -> Result<(), Failure> {
        match self.poll(None) {
            Poll::Ready(settled) => settled,
            Poll::Pending => Ok(()),
        }
    }

    fn poll(&mut self, mut cx: Option<&mut TaskContext<'_>>) -> Poll<Result<(), Failure>> {
        let mut any = false;
        for queue in self.batches.values_mut() {
            while let Some(batch) = queue.front_mut() {
                let outcome = match &mut cx {
                    Some(cx) => Pin::new(&mut batch.delivery).poll(cx),
                    None => batch.delivery.outcome().map_or(Poll::Pending, Poll::Ready),
                };
                let Poll::Ready(outcome) = outcome else { break };
                let receipt = match outcome {
                    Ok(receipt) => receipt.batch,
                    Err(error) => return Poll::Ready(Err(error.into())),
                };
                if let Some(last) = receipt.last_offset {
                    let end = self.ends.entry(receipt.partition).or_default();
                    *end = last.saturating_add(1).max(*end);
                }
                let now = clock::now().saturating_duration_since(self.began);
                for (intended, count) in &batch.intended {
                    self.latencies.add(now.saturating_sub(*intended), *count);
                }
                self.records -= batch.records;
                self.acknowledged.fetch_add(batch.records, Ordering::Relaxed);
                queue.pop_front();
                any = true;
            }
        }
        if any { Poll::Ready(Ok(())) } else { Poll::Pending }
    }
}
