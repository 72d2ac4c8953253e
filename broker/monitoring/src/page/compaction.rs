//! Metrics of compacted topics and of the cleaner.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use caudal_broker_runtime::meters::workers::CleanerMeter;

use super::{Writer, f};
use crate::families::Family;
use crate::monitor::RunningBroker;

/// The local replicas of one topic.
#[derive(Default)]
struct Totals {
    dirty_bytes: u64,
    clean_bytes: u64,
    last_cleaned_ms: Option<i64>,
}

pub(super) fn write(broker: &RunningBroker, cleaner: &CleanerMeter, writer: &mut Writer<'_>) -> fmt::Result {
    let (mut topics, mut stuck) = (BTreeMap::<Arc<str>, Totals>::new(), 0_u32);
    for view in broker.views.all() {
        let Some(reader) = view.reader().filter(|_| view.config().compacts) else { continue };
        let (status, totals) = (reader.clean_status(), topics.entry(Arc::clone(&view.topic)).or_default());
        totals.dirty_bytes += status.dirty_bytes;
        totals.clean_bytes += status.clean_bytes;
        totals.last_cleaned_ms = totals.last_cleaned_ms.max(status.last_cleaned_ms);
        stuck += u32::from(status.stuck.is_some());
    }
    let mut family = |family: &Family, read: fn(&Totals) -> Option<f64>| {
        writer.family(family, |samples| {
            let mut values = topics.iter().filter_map(|(topic, totals)| Some((topic, read(totals)?)));
            values.try_for_each(|(topic, value)| samples.add(&[("topic", &**topic)], value))
        })
    };
    family(&f::DIRTY_BYTES, |totals| Some(totals.dirty_bytes as f64))?;
    family(&f::CLEAN_BYTES, |totals| Some(totals.clean_bytes as f64))?;
    family(&f::LAST_CLEANING, |totals| totals.last_cleaned_ms.map(|ms| ms as f64 / 1e3))?;
    writer.one(&f::STUCK_PARTITIONS, f64::from(stuck))?;
    writer.one(&f::CLEANER_READ, cleaner.bytes_read() as f64)?;
    writer.one(&f::CLEANER_REMOVED, cleaner.records_removed() as f64)
}
