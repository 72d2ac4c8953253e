//! The producer of `caudal bench group`, which also drives the phases of a run.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use caudal_client::{Error, NewRecord, Producer};

use super::reader::Ledger;
use super::{CHECK_INTERVAL, Run};
use crate::bench::pace::{BURST, Pace, Pacer};
use crate::bench::sender::{BURST_BYTES, nanos};
use crate::clock;
use crate::failure::Failure;
use crate::values::Rate;

/// Waking up for each record would cost more CPU time than sending it. The wait for the next wake-up counts as latency.
const WAKE_UPS_PER_SECOND_MAX: u64 = 1000;

/// How long a producer that is behind its schedule continues after the scheduled end.
const OVERTIME: Duration = Duration::from_millis(500);

/// A run fails if its consumers make no progress for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The measured part of a run.
pub(super) struct Written {
    pub(super) records: u64,
    pub(super) started_ms: i64,
    /// Until the group had consumed the last record.
    pub(super) elapsed: Duration,
}

/// Returns when every record that was sent has been acknowledged and consumed.
pub(super) async fn write(run: Arc<Run>) -> Result<Written, Failure> {
    let client = run.client.clone().connect().await?;
    let producer = client.producer().linger(run.args.linger).build().await?;
    let burst = BURST.min(BURST_BYTES / run.args.size).max(1) as usize;
    let buffers = vec![([0; 8], vec![0; run.pool.size()]); burst];
    let mut writer = Writer { run: &run, producer, buffers, sent: 0 };
    wait_for_assignment(&run).await?;
    while writer.sent < run.schedule.first_scheduled {
        writer.send_burst(run.schedule.first_scheduled).await?;
    }
    writer.drain(&run.group).await?;

    let origin = *run.origin.get_or_init(clock::now);
    let started_ms = clock::wall_ms() + i64::try_from(run.args.warm_up.as_millis()).unwrap_or(0);
    writer.follow_schedule(origin).await?;
    writer.drain(&run.group).await?;
    let elapsed = clock::now().saturating_duration_since(origin + run.args.warm_up);
    if run.args.backlog > 0 {
        writer.drain(&run.catch_up).await?;
    }
    Ok(Written { records: writer.sent.saturating_sub(run.schedule.first_measured), started_ms, elapsed })
}

/// Waits until the partitions are spread evenly, so that no rebalance is measured.
async fn wait_for_assignment(run: &Run) -> Result<(), Failure> {
    let partitions = run.args.partitions.unsigned_abs() as usize;
    let even = partitions / run.assigned.len()..=partitions.div_ceil(run.assigned.len());
    let deadline = clock::now() + STALL_TIMEOUT;
    while clock::now() < deadline {
        let counts: Vec<usize> = run.assigned.iter().map(|count| count.load(Relaxed)).collect();
        if counts.iter().sum::<usize>() == partitions && counts.iter().all(|count| even.contains(count)) {
            return Ok(());
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    Err(Failure::refused(format!(
        "group {} did not finish rebalancing in {STALL_TIMEOUT:?}: run `caudal cluster health`",
        run.name
    )))
}

struct Writer<'a> {
    run: &'a Run,
    producer: Producer,
    /// The keys and values of one burst.
    buffers: Vec<([u8; 8], Vec<u8>)>,
    sent: u64,
}

impl Writer<'_> {
    async fn follow_schedule(&mut self, origin: Instant) -> Result<(), Failure> {
        let Run { schedule, late, .. } = self.run;
        let wake_ups = Rate::PerSecond(schedule.per_second.min(WAKE_UPS_PER_SECOND_MAX));
        let pacer = Pacer::start(Pace::new(wake_ups, 1), origin)?;
        let deadline = schedule.time_of(schedule.end) + OVERTIME;
        let mut now = Duration::ZERO;
        while self.sent < schedule.end
            && now < deadline
            && late.load(Relaxed) <= schedule.measured_records() / 100
        {
            let tick = pacer.due();
            now = clock::now().saturating_duration_since(origin);
            let due = schedule.due_before(now).min(schedule.end);
            self.send_burst(due).await?;
            if self.sent == due {
                pacer.wait(tick).await;
            }
        }
        Ok(())
    }

    /// Sends the next records before sequence number `end`, at most one for each buffer.
    async fn send_burst(&mut self, end: u64) -> Result<(), Failure> {
        let Run { args, name, pool, schedule, .. } = self.run;
        let mut records = Vec::with_capacity(self.buffers.len());
        for ((key, value), sequence) in self.buffers.iter_mut().zip(self.sent..end) {
            *key = (sequence % args.keys).to_be_bytes();
            pool.fill(0, sequence, nanos(schedule.time_of(sequence)), value);
            // The first records go to one partition each, which opens every connection.
            let partition = i32::try_from(sequence).ok().filter(|partition| *partition < args.partitions);
            let mut record = NewRecord::to(name).key(&*key).value(&*value);
            record.partition = partition;
            records.push(record);
        }
        // `drain` reports failed deliveries.
        self.sent += self.producer.send_all(&records).await.map_err(Error::from)?.len() as u64;
        tokio::task::yield_now().await;
        Ok(())
    }

    async fn drain(&self, ledger: &Ledger) -> Result<(), Failure> {
        self.producer.flush().await?;
        ledger.wait_for(self.sent, STALL_TIMEOUT).await
    }
}
