//! Gives a replica that takes over a coordinator partition its first snapshot. All other replicas are new and receive their
//! state from it, so the change needs no command.

use std::path::Path;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_log::snapshot::{self, Snapshot};
use caudal_broker_log::{Fs, Inherited, Kind, MetaField, PartitionMeta, Recovered};
use caudal_broker_state::{GroupRound, Groups};

/// Writes the snapshot at the end of the log. Returns the change that makes the log's record refer to it.
pub(super) fn write_snapshot(
    (fs, root): (&dyn Fs, &Path),
    (partition, meta, log): (PartitionId, &PartitionMeta, &Recovered),
    inherited: &Inherited,
    time_ms: i64,
) -> Result<MetaField, Box<dyn std::error::Error>> {
    let stored = log.state(fs, root, partition, meta)?;
    let mut groups = stored.as_deref().map(Groups::restore).transpose()?.unwrap_or_default();
    for entry in log.commands.iter().chain(&log.control).filter(|entry| entry.kind == Kind::Command) {
        groups.apply(GroupRound::decode(&entry.payload)?);
    }
    groups.after_loss(partition.partition, time_ms);
    let (index, term) = (inherited.last, inherited.last_term);
    snapshot::write(fs, root, partition, &Snapshot { index, term, data: groups.snapshot() })?;
    Ok(MetaField::Snapshot { index, term })
}
