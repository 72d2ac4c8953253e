//! Partitions that a run cannot copy completely, because the cluster has lost some of their records.
//!
//! The run refers to the best copy that the backup has of them. It is an ordinary entry, so every release can restore it, and no
//! prune removes its files.

use super::Error;
use super::directory::Backup;
use super::files::Files;
use super::manifest::{Manifest, Partition};

/// A partition whose copy ends at records that are missing or damaged in the cluster.
pub(super) struct Damaged {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) cause: caudal_client::Error,
}

impl Damaged {
    /// Chooses the partition's entry in a new run, and adds a warning that says what the run has.
    pub(super) fn record(&self, backup: &Backup, manifest: &mut Manifest) -> Result<(), Error> {
        let Damaged { topic: name, partition, cause } = self;
        let topic = manifest.topics.iter_mut().find(|topic| topic.name == *name);
        let (topic, index) =
            (topic.expect("invariant: the run has the topic"), partition.unsigned_abs() as usize);
        let earlier = if manifest.run > 1 { last_entry(backup, &topic.id, index)? } else { None };
        let (new, is_compacted) = (topic.partitions[index], topic.is_compacted());
        // A copy that was continued has everything that it had before. One that began again may have less: in a compacted
        // topic, it lacks every key whose latest value follows the damage.
        let is_better = |earlier: &Partition| {
            earlier.copy != new.copy && (is_compacted || new.start == new.end || new.end < earlier.end)
        };
        if let Some(earlier) = earlier.filter(is_better) {
            match Files::of(&backup.partition(&topic.id, *partition), &earlier) {
                Ok(_) => (topic.partitions[index], topic.log_starts[index]) = (earlier, earlier.start),
                Err(Error::Damaged { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        let Partition { start, end, .. } = topic.partitions[index];
        let kept = match start < end {
            true => format!("offsets {start} to {}", end - 1),
            false => "no records".to_owned(),
        };
        let text = format!(
            "partition {partition} of topic {name:?} is damaged in the cluster: the run has {kept}, and its log ends at \
             offset {} ({cause})",
            topic.high_watermarks[index]
        );
        manifest.warn(Some(name), text);
        Ok(())
    }
}

/// The partition's entry in the last run that has it. Later runs may have selected other topics.
fn last_entry(backup: &Backup, id: &str, partition: usize) -> Result<Option<Partition>, Error> {
    for run in backup.runs()?.into_iter().rev() {
        let manifest = match backup.manifest(Some(run)) {
            Err(Error::Damaged { .. }) => continue,
            manifest => manifest?,
        };
        if let Some(topic) = manifest.topics.iter().find(|topic| topic.id == id) {
            return Ok(topic.partitions.get(partition).copied());
        }
    }
    Ok(None)
}
