//! Metrics of topics and of single partitions.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_node::{Lag, ShardStats};
use caudal_broker_runtime::meters::traffic::TrafficReading;
use caudal_broker_runtime::views::partition_view::PartitionView;

use super::{Detail, Writer, f};
use crate::families::Family;
use crate::monitor::RunningBroker;

/// Records and bytes that were written and read, by topic.
pub(super) fn traffic(broker: &RunningBroker, writer: &mut Writer<'_>) -> fmt::Result {
    let catalog = broker.views.catalog();
    let topics: Vec<(Arc<str>, TrafficReading)> = broker
        .views
        .all_traffic()
        .into_iter()
        .filter_map(|(id, traffic)| {
            let topic = catalog.topic_by_id(id).filter(|topic| !topic.internal)?;
            Some((Arc::clone(&topic.name), traffic.read()))
        })
        .collect();
    let mut family = |family: &Family, read: fn(&TrafficReading) -> u64| {
        writer.family(family, |samples| {
            topics
                .iter()
                .try_for_each(|(topic, reading)| samples.add(&[("topic", &**topic)], read(reading) as f64))
        })
    };
    family(&f::PRODUCED_RECORDS, |reading| reading.produced_records)?;
    family(&f::PRODUCED_BYTES, |reading| reading.produced_bytes)?;
    family(&f::FETCHED_RECORDS, |reading| reading.fetched_records)?;
    family(&f::FETCHED_BYTES, |reading| reading.fetched_bytes)?;
    writer.family(&f::VALIDATION_FAILURES, |samples| {
        broker.views.all_traffic().into_iter().try_for_each(|(id, traffic)| {
            let Some(topic) = catalog.topic_by_id(id).filter(|topic| topic.config.validation.is_enabled())
            else {
                return Ok(());
            };
            samples
                .add(&[("topic", &*topic.name)], traffic.validation_failures.load(Ordering::Relaxed) as f64)
        })
    })
}

/// One partition's labels and numbers.
struct Row {
    view: Arc<PartitionView>,
    number: String,
    bytes: u64,
}

/// Sums over all partitions, and the series of each.
pub(super) fn write(
    broker: &RunningBroker,
    stats: &[ShardStats],
    detail: Detail,
    writer: &mut Writer<'_>,
) -> fmt::Result {
    let (mut rows, mut ranges, mut offsets) = (Vec::new(), 0, 0);
    let mut lost_offsets = 0;
    for view in broker.views.all() {
        let reader = view.reader();
        for range in reader.iter().flat_map(|reader| reader.unaccepted_damage()) {
            ranges += 1;
            offsets += range.last.0 - range.first.0 + 1;
        }
        let losses = reader.as_ref().map(|reader| reader.losses()).unwrap_or_default();
        for range in losses.current.iter().chain(&losses.earlier) {
            lost_offsets += range.last.0 - range.first.0 + 1;
        }
        let bytes = reader.map_or(0, |reader| reader.bytes());
        rows.push(Row { number: view.id.partition.to_string(), view, bytes });
    }
    let discarded_bytes = broker.views.discarded.total();
    writer.one(&f::LOG_SIZE, (rows.iter().map(|row| row.bytes).sum::<u64>() + discarded_bytes) as f64)?;
    writer.one(&f::DISCARDED_SIZE, discarded_bytes as f64)?;
    writer.one(&f::DAMAGED_RANGES, f64::from(ranges))?;
    writer.one(&f::DAMAGED_OFFSETS, offsets as f64)?;
    writer.one(&f::LOST_OFFSETS, lost_offsets as f64)?;
    if detail == Detail::Topics {
        rows.clear();
    }
    let mut family = |family: &Family, read: &dyn Fn(&Row) -> f64| {
        writer.family(family, |samples| {
            rows.iter().try_for_each(|row| {
                samples.add(&[("topic", &*row.view.topic), ("partition", &row.number)], read(row))
            })
        })
    };
    family(&f::HIGH_WATERMARK, &|row| row.view.high_watermark().0 as f64)?;
    family(&f::LOG_START, &|row| row.view.log_start().0 as f64)?;
    family(&f::PARTITION_SIZE, &|row| row.bytes as f64)?;
    let stats = if detail == Detail::Topics { &[] } else { stats };
    lags(broker, stats, writer)
}

/// The lag of the other replicas of partitions that this broker leads.
fn lags(broker: &RunningBroker, stats: &[ShardStats], writer: &mut Writer<'_>) -> fmt::Result {
    let catalog = broker.views.catalog();
    let name = |id: PartitionId| {
        let topic = catalog.topic_by_id(id.topic);
        topic.map(|topic| Arc::clone(&topic.name))
    };
    let led = stats.iter().flat_map(|shard| &shard.led).filter(|led| !led.followers.is_empty());
    let rows: Vec<(Arc<str>, String, &[Lag])> = led
        .filter_map(|led| {
            Some((name(led.partition)?, led.partition.partition.to_string(), &led.followers[..]))
        })
        .collect();
    let mut family = |family: &Family, read: fn(&Lag) -> f64| {
        writer.family(family, |samples| {
            rows.iter().try_for_each(|(topic, partition, followers)| {
                followers.iter().try_for_each(|lag| {
                    let node = lag.node.to_string();
                    let labels = [("topic", &**topic), ("partition", partition), ("node", &node)];
                    samples.add(&labels, read(lag))
                })
            })
        })
    };
    family(&f::REPLICA_LAG, |lag| lag.entries as f64)?;
    family(&f::REPLICA_IN_STEP, |lag| f64::from(u8::from(lag.in_step)))
}
