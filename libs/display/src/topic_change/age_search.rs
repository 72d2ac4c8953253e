//! Finds where a time limit cuts each partition.
//!
//! Retention counts from the append time. Brokers report that time for an offset but have no lookup by it, so this bisects.

use super::PartitionContents;

/// A search ends when fewer than one in this many of the expired offsets are in doubt.
const PRECISION: i64 = 100;

/// Moves each [`PartitionContents::retained_start`] to the first offset that was appended at a given time or later.
///
/// The caller looks up the [`AgeSearch::probes`] and reports each result, until there are none.
#[derive(Debug)]
pub struct AgeSearch<'a> {
    since_ms: i64,
    /// Each partition with the offset from which its records are known to be retained.
    partitions: Vec<(&'a mut PartitionContents, i64)>,
}

impl<'a> AgeSearch<'a> {
    /// `since_ms` is the result of [`super::SettingsChange::retained_since`].
    pub fn new(partitions: &'a mut [PartitionContents], since_ms: i64) -> AgeSearch<'a> {
        let mut bounded = Vec::new();
        for partition in partitions {
            let end = partition.end;
            partition.retained_start = if since_ms == i64::MAX { end } else { partition.log_start };
            bounded.push((partition, end));
        }

        bounded.sort_by_key(|(partition, _)| partition.partition);
        AgeSearch { since_ms, partitions: bounded }
    }

    /// The partitions and offsets whose append times are needed next.
    pub fn probes(&self) -> Vec<(i32, i64)> {
        let probes =
            self.partitions.iter().filter_map(|(it, bound)| Some((it.partition, probe(it, *bound)?)));
        probes.collect()
    }

    /// Takes the append time of the first record at or after a partition's probe; `None` if there is no such record.
    pub fn report(&mut self, partition: i32, append_time_ms: Option<i64>) {
        let Ok(at) = self.partitions.binary_search_by_key(&partition, |(it, _)| it.partition) else { return };
        let (partition, bound) = &mut self.partitions[at];
        let Some(offset) = probe(partition, *bound) else { return };

        if append_time_ms.is_some_and(|ms| ms < self.since_ms) {
            partition.retained_start = offset + 1;
        } else {
            *bound = offset;
        }
    }
}

/// The oldest record comes first, so that one lookup settles a partition that loses nothing.
fn probe(partition: &PartitionContents, bound: i64) -> Option<i64> {
    let expired = partition.retained_start - partition.log_start;
    let in_doubt = bound - partition.retained_start;

    let step = if expired == 0 { 0 } else { in_doubt / 2 };
    (in_doubt > expired / PRECISION).then_some(partition.retained_start + step)
}
