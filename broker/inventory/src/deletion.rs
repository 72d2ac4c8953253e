//! Removes deleted topics from the store. Only their claims and tombstones remain.

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_state::{Catalog, RemoteDeletion};
use caudal_broker_tiered::Objects;
use caudal_store::Location;

use crate::files::{TopicDirectory, topic_ids};
use crate::parallel;

/// It may be repeated after any failure.
pub(crate) fn delete(root: &Location, topic: TopicId, deletion: RemoteDeletion) -> Result<(), String> {
    let (directory, epoch) = (TopicDirectory::list(root, topic)?, deletion.epoch);
    let claimed = parallel::map(&directory.partitions, |id| Objects::new(root, *id).is_claimed_after(epoch))?;
    if directory.has_file_after(epoch) || claimed.contains(&true) {
        tracing::warn!(%topic, "a deleted topic stays in the remote store, because another cluster has taken it over");
        return Ok(());
    }
    let partitions: Vec<_> =
        (0..deletion.partitions).map(|partition| PartitionId { topic, partition }).collect();
    parallel::map(&partitions, |id| Objects::new(root, *id).write_tombstone(epoch))?;
    directory.delete_files(|_| true)?;
    parallel::map(&partitions, |id| Objects::new(root, *id).purge()).map(drop)
}

/// Deletes the objects that a paused broker has uploaded after a deletion was finished.
pub(crate) fn sweep(root: &Location, catalog: &Catalog) -> Result<(), String> {
    for topic in topic_ids(root)?.into_iter().filter(|id| catalog.is_deleted(*id)) {
        parallel::map(&TopicDirectory::list(root, topic)?.partitions, |id| Objects::new(root, *id).purge())?;
    }
    Ok(())
}
