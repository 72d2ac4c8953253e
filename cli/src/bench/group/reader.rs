//! The consumers of `caudal bench group`, and the check that each record arrives once, intact and in order.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use caudal_client::{Consumer, Start};

use super::{CHECK_INTERVAL, Run};
use crate::bench::payload::{Pool, Stamp};
use crate::bench::report::Latencies;
use crate::clock;
use crate::failure::Failure;

/// A consumer has caught up when it is at most this far behind the schedule.
const CAUGHT_UP_LAG: Duration = Duration::from_millis(100);

/// What a group or a single consumer has received.
pub(super) struct Ledger {
    /// The lowest sequence number that each partition may deliver next.
    next: BTreeMap<i32, AtomicU64>,
    pub(super) records: Arc<AtomicU64>,
}

impl Ledger {
    pub(super) fn new(partitions: i32) -> Ledger {
        let next = (0..partitions).map(|partition| (partition, AtomicU64::new(0))).collect();
        Ledger { next, records: Arc::default() }
    }

    fn verify(&self, pool: &Pool, partition: i32, value: &[u8]) -> Result<Stamp, &'static str> {
        let stamp = pool.check(value).ok_or("the value differs from the produced value")?;
        let next = self.next.get(&partition).ok_or("the partition was added during the run")?;
        if next.swap(stamp.sequence.saturating_add(1), Relaxed) > stamp.sequence {
            return Err("the record is a duplicate or out of order");
        }
        self.records.fetch_add(1, Relaxed);
        Ok(stamp)
    }

    /// Waits until exactly `sent` records have arrived. Fails if none arrives for `stall_timeout`.
    pub(super) async fn wait_for(&self, sent: u64, stall_timeout: Duration) -> Result<(), Failure> {
        let (mut consumed, mut progressed) = (self.records.load(Relaxed), clock::now());
        while consumed != sent {
            if clock::now() >= progressed + stall_timeout {
                return Err(Failure::refused(format!(
                    "verification failed: consumed {consumed} of {sent} acknowledged records"
                )));
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
            let latest = self.records.load(Relaxed);
            if latest != consumed {
                (consumed, progressed) = (latest, clock::now());
            }
        }
        Ok(())
    }
}

/// Runs a member of the group until the run stops.
pub(super) async fn member(run: Arc<Run>, number: usize) -> Result<Latencies, Failure> {
    let client = run.client.clone().connect().await?;
    let name = run.name.as_str();
    let mut consumer = client.consumer().group(name).subscribe([name]).build().await?;
    let mut latencies = Latencies::new()?;
    let on_record = |stamp: Stamp, now: Duration| {
        if stamp.sequence >= run.schedule.first_measured {
            let latency = now.saturating_sub(Duration::from_nanos(stamp.intended_ns));
            latencies.add(latency, 1);
            if run.args.p99_limit.is_some_and(|limit| latency > limit) {
                run.late.fetch_add(1, Relaxed);
            }
        }
    };
    let on_check = |consumer: &Consumer| run.assigned[number].store(consumer.assignment().len(), Relaxed);
    let result = consume(&run, &mut consumer, &run.group, on_record, on_check).await;
    let closed = consumer.close().await;
    result?;
    closed?;
    Ok(latencies)
}

/// Reads the topic from its start once the measurement begins. Its latencies do not count, so the result is empty.
pub(super) async fn catch_up(run: Arc<Run>) -> Result<Latencies, Failure> {
    let client = run.client.clone().connect().await?;
    let mut consumer = client.consumer().build().await?;
    while !run.stopped.load(Relaxed) && elapsed(&run) <= run.args.warm_up {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    for partition in 0..run.args.partitions {
        consumer.assign(&run.name, partition, Start::Offset(0)).await?;
    }
    let on_check = |_: &Consumer| {
        let now = elapsed(&run);
        if run.catch_up.records.load(Relaxed) >= run.schedule.due_before(now.saturating_sub(CAUGHT_UP_LAG)) {
            run.caught_up_after.get_or_init(|| now.saturating_sub(run.args.warm_up));
        }
    };
    consume(&run, &mut consumer, &run.catch_up, |_, _| {}, on_check).await?;
    Latencies::new()
}

/// The time since the start of the warm-up; zero before it.
fn elapsed(run: &Run) -> Duration {
    run.origin.get().map_or(Duration::ZERO, |origin| clock::now().saturating_duration_since(*origin))
}

async fn consume(
    run: &Run,
    consumer: &mut Consumer,
    ledger: &Ledger,
    mut on_record: impl FnMut(Stamp, Duration),
    mut on_check: impl FnMut(&Consumer),
) -> Result<(), Failure> {
    let mut checks = tokio::time::interval(CHECK_INTERVAL);
    while !run.stopped.load(Relaxed) {
        let batch = tokio::select! {
            batch = consumer.next_batch() => batch?,
            _ = checks.tick() => {
                on_check(consumer);
                continue;
            }
        };
        let Some(batch) = batch else { break };
        let now = elapsed(run);
        for record in batch {
            let record = record?;
            let value = record.value.as_deref().unwrap_or_default();
            let stamp = ledger.verify(&run.pool, record.partition, value).map_err(|problem| {
                let place = format!("{}:{} offset {}", record.topic, record.partition, record.offset);
                Failure::refused(format!("verification failed at {place}: {problem}"))
            })?;
            on_record(stamp, now);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn duplicated_reordered_changed_and_missing_records_are_detected() {
        let (pool, ledger) = (Pool::new(1, 50).unwrap(), Ledger::new(2));
        let accepts = |partition, sequence, damage: u8| {
            let mut value = [0; 50];
            pool.fill(0, sequence, 0, &mut value);
            value[49] ^= damage;
            ledger.verify(&pool, partition, &value).is_ok()
        };
        assert!(accepts(0, 0, 0) && accepts(0, 3, 0) && accepts(1, 1, 0));
        assert!(!accepts(0, 3, 0), "duplicated");
        assert!(!accepts(0, 2, 0), "reordered");
        assert!(!accepts(1, 4, 1), "changed");
        assert!(ledger.wait_for(3, Duration::ZERO).await.is_ok());
        assert!(ledger.wait_for(4, Duration::ZERO).await.is_err(), "missing");
    }
}
