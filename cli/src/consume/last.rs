//! Makes `--offset -N` reach across the offsets that a restore, a failover or a recovery has skipped.

use std::collections::BTreeMap;
use std::ops::Range;

use caudal_client::{Admin, Error, Isolation};

/// The latest offset of each partition from which there are `count` records, or else its log start. Each range goes from the log
/// start to the offset that is right if none was skipped.
pub(super) async fn starts(
    admin: &Admin,
    topic: &str,
    mut ranges: BTreeMap<i32, Range<i64>>,
    count: u64,
    isolation: Isolation,
) -> Result<BTreeMap<i32, i64>, Error> {
    // Without a gap, the first request settles every partition. Otherwise a binary search follows.
    let mut probes: Vec<(i32, i64)> = ranges
        .iter()
        .filter(|(_, range)| !range.is_empty())
        .map(|(partition, range)| (*partition, range.end))
        .collect();

    while !probes.is_empty() {
        let counted = admin.count_records(topic, &probes, isolation).await?;
        let mut next = Vec::new();
        for ((partition, offset), (_, records)) in probes.into_iter().zip(counted) {
            let range = ranges.get_mut(&partition).expect("invariant: each probe is in a range");
            if records? >= count {
                range.start = offset;
            } else {
                range.end = offset;
            }
            if range.end - range.start > 1 {
                next.push((partition, range.start.midpoint(range.end)));
            }
        }
        probes = next;
    }
    Ok(ranges.into_iter().map(|(partition, range)| (partition, range.start)).collect())
}
