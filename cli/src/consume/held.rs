//! Warns when an open transaction ends a read before the last record.

use caudal_client::administration::topics::{EachPartition, ListedOffset};
use caudal_client::{Admin, Error, Isolation};

use crate::context::tell;

/// The offsets at which a read to the end stops, and the partitions in which an open transaction hides later records.
pub(super) async fn end_offsets(
    admin: &Admin,
    topic: &str,
    partitions: &[i32],
    isolation: Isolation,
) -> Result<(EachPartition<ListedOffset>, Vec<i32>), Error> {
    // Looked up first, so that records which arrive between the two requests cause no warning.
    let written = admin.list_end_offsets(topic, partitions, Isolation::Uncommitted).await?;
    if isolation == Isolation::Uncommitted || written.iter().any(|(_, end)| end.is_err()) {
        return Ok((written, Vec::new()));
    }
    let stable = admin.list_end_offsets(topic, partitions, isolation).await?;
    let mut held = Vec::new();
    for ((partition, written), (_, stable)) in written.iter().zip(&stable) {
        if let (Ok(written), Ok(stable)) = (written, stable)
            && written.offset > stable.offset
        {
            held.push(*partition);
        }
    }
    Ok((stable, held))
}

/// Names these partitions, if there are any. It ignores `--quiet`, so that a scheduled export does not hide what it omits.
pub(super) fn warn(topic: &str, partitions: &[i32]) {
    if partitions.is_empty() {
        return;
    }

    let names: Vec<String> = partitions.iter().map(|partition| format!("{topic}:{partition}")).collect();
    tell(&format!(
        "warning: reading stops at an open transaction in {}, so later records are omitted: see `caudal transaction list`",
        names.join(", ")
    ));
}
