//! Metrics of the budget for background disk work, which show when the volume is the limit.

use std::fmt;

use caudal_broker_runtime::pacing::disk_budget::{Class, DiskBudget};

use super::{Sums, Writer, f, labelled};

pub(super) fn write(budget: &DiskBudget, writer: &mut Writer<'_>) -> fmt::Result {
    let stats = budget.stats();
    let mut bytes = Sums::new();
    let mut waited = Sums::new();
    for (class, counters) in Class::ALL.into_iter().zip(stats.classes) {
        bytes.insert(class.name(), counters.bytes as f64);
        waited.insert(class.name(), counters.waited_us as f64 / 1e6);
    }
    labelled(writer, &f::BACKGROUND_BYTES, "class", &bytes)?;
    labelled(writer, &f::BACKGROUND_WAIT, "class", &waited)?;
    writer.one(&f::BACKGROUND_LIMIT, stats.rate.unwrap_or(0) as f64)?;
    writer.one(&f::DISK_SATURATED, stats.saturated_us as f64 / 1e6)
}
