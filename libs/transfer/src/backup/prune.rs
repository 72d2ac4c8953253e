//! Removes old runs, and the files that only they need.
//!
//! It deletes manifests, then writes markers that make readers and writers ignore the unneeded files, and then deletes those.
//! Every listed run is therefore restorable after each step, and a deletion that arrives late affects no later run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use bytes::Bytes;
use caudal_store::{Entry, Location, PLACEHOLDER, UNFINISHED};

use super::directory::{Backup, CREDENTIALS, DATA, MANIFESTS, SCHEMAS, run_of};
use super::error::{Error, unreadable};
use super::files::{Base, DataFile, Files};
use super::listing::Listing;
use super::manifest::Partition;

/// Which runs are removed: the oldest ones that both rules allow. The latest run is always kept.
#[derive(Debug, Clone, Copy)]
pub struct PruneOptions {
    /// The number of recent runs to keep.
    pub keep_runs: usize,
    /// Keeps the runs that began at or after this time, in milliseconds since the epoch.
    pub before_ms: Option<i64>,
    /// Whether the last copy of a topic may be removed.
    pub removes_topics: bool,
    /// Whether nothing is changed.
    pub dry_run: bool,
}

/// What a prune deletes.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize)]
pub struct Pruned {
    /// The runs that it removes.
    pub removed_runs: Vec<u64>,
    /// The runs that remain.
    pub kept_runs: Vec<u64>,
    /// The names of the topics that only the removed runs have.
    pub removed_topics: BTreeSet<String>,
    /// The number of deleted files.
    pub files: u64,
    /// Their size.
    pub bytes: u64,
}

/// Removes old runs, and completes an interrupted prune. It blocks.
///
/// # Errors
/// The backup is locked or cannot be changed, or a run that would be kept is incomplete, or a topic would be removed
/// although the options forbid it.
pub fn prune(root: &Location, options: &PruneOptions) -> Result<Pruned, Error> {
    let backup = Backup::open(root)?;
    let backup = if options.dry_run { backup } else { backup.locked()? };
    let plan = Plan::new(&backup, options).map_err(|error| match error {
        Error::Damaged { .. } => Error::NotPruned { cause: Box::new(error) },
        error => error,
    })?;
    if !options.dry_run {
        if !options.removes_topics && !plan.pruned.removed_topics.is_empty() {
            return Err(Error::LastCopies { topics: plan.pruned.removed_topics.into_iter().collect() });
        }
        plan.execute().map_err(|cause| Error::Prune { path: root.path().to_owned(), cause })?;
    }
    Ok(plan.pruned)
}

/// The directory of a partition, relative to the root, and the number of a copy.
type CopyId = (String, u32);

/// The changes of a prune. Names are relative to the root.
struct Plan<'a> {
    root: &'a Location,
    manifests: Vec<String>,
    markers: Vec<String>,
    garbage: Vec<String>,
    pruned: Pruned,
}

impl Plan<'_> {
    fn new<'a>(backup: &'a Backup, options: &PruneOptions) -> Result<Plan<'a>, Error> {
        let mut removed_runs = backup.runs()?;
        let kept_runs = removed_runs.split_off(expired(backup, &removed_runs, options)?);
        // By id, because a topic that was created again has none of the records of its predecessor.
        let mut removed_topics = BTreeMap::new();
        for run in &removed_runs {
            match backup.manifest(Some(*run)) {
                Err(Error::Damaged { .. }) => {}
                manifest => removed_topics.extend(manifest?.topics.into_iter().map(|it| (it.id, it.name))),
            }
        }
        let (needed, first_kept) = (needed(backup, &kept_runs, &mut removed_topics)?, kept_runs[0]);
        let removed_topics = removed_topics.into_values().collect();
        let pruned = Pruned { removed_runs, kept_runs, removed_topics, ..Pruned::default() };
        let mut plan = Plan {
            root: backup.root(),
            manifests: Vec::new(),
            markers: Vec::new(),
            garbage: Vec::new(),
            pruned,
        };
        let is_removed = |entry: &&Entry| run_of(&entry.name).is_some_and(|run| run < first_kept);
        let mut manifests = plan.list(MANIFESTS)?;
        manifests.sort_by_key(|entry| run_of(&entry.name));
        plan.discard(MANIFESTS, manifests.iter().filter(is_removed));
        plan.manifests = std::mem::take(&mut plan.garbage);
        plan.discard(CREDENTIALS, plan.list(CREDENTIALS)?.iter().filter(is_removed));
        // No later run refers to an earlier file than the first kept one does.
        let first_schemas = backup.manifest(Some(first_kept))?.schemas.map_or(first_kept, |saved| saved.run);
        let is_unused = |entry: &&Entry| run_of(&entry.name).is_some_and(|run| run < first_schemas);
        plan.discard(SCHEMAS, plan.list(SCHEMAS)?.iter().filter(is_unused));

        let copies = by_copy(plan.list(DATA)?);
        for (id, entry) in &needed {
            plan.shorten(id, entry, copies.get(id).map_or(&[], Vec::as_slice))?;
        }
        let latest_run = manifests.last().map_or(SystemTime::UNIX_EPOCH, |entry| entry.modified);
        let latest_copies: BTreeMap<&String, u32> =
            copies.keys().map(|(partition, copy)| (partition, *copy)).collect();
        for ((partition, copy), entries) in copies.iter().filter(|(id, _)| !needed.contains_key(*id)) {
            // A later run would continue this copy.
            if latest_copies[partition] == *copy {
                let is_resumable =
                    entries.iter().any(|it| DataFile::parse(&it.name).is_some() && it.modified > latest_run);
                if is_resumable || entries.iter().all(|entry| entry.name == PLACEHOLDER) {
                    continue;
                }
                // Only in a bucket can a deletion outlast the lock.
                if plan.root.is_in_bucket() {
                    plan.markers.push(format!("{partition}/{}/{PLACEHOLDER}", copy.saturating_add(1)));
                }
            }
            plan.discard(&format!("{partition}/{copy}"), entries.iter());
        }
        Ok(plan)
    }

    /// Discards the files of a kept copy that end before the entry's start, and stray files.
    fn shorten(
        &mut self,
        (partition, copy): &CopyId,
        entry: &Partition,
        entries: &[Entry],
    ) -> Result<(), Error> {
        let directory = format!("{partition}/{copy}");
        let files = Listing::new(Files::empty(&self.root.join(partition), *copy), entries).of(entry)?;
        let count = files.list.partition_point(|file| file.end <= entry.start);
        let base = files.base_after(count);
        if count > 0 {
            self.markers.push(format!("{directory}/{}", base.name()));
        }
        let kept: BTreeSet<_> = files.list[count..].iter().collect();
        let is_garbage = |name: &str| {
            DataFile::parse(name).is_some_and(|file| file.first < entry.end && !kept.contains(&file))
                || Base::parse(name).is_some_and(|older| older.end < base.end)
                || name == UNFINISHED
        };
        self.discard(&directory, entries.iter().filter(|entry| is_garbage(&entry.name)));
        Ok(())
    }

    fn discard<'e>(&mut self, directory: &str, entries: impl Iterator<Item = &'e Entry>) {
        for entry in entries {
            self.garbage.push(format!("{directory}/{}", entry.name));
            self.pruned.files += 1;
            self.pruned.bytes += entry.bytes;
        }
    }

    fn list(&self, directory: &str) -> Result<Vec<Entry>, Error> {
        let directory = self.root.join(directory);
        directory.list().map_err(unreadable(directory.path()))
    }

    fn execute(&self) -> std::io::Result<()> {
        // One at a time, so that the remaining runs are always consecutive.
        self.manifests.chunks(1).try_for_each(|manifest| self.root.delete(manifest))?;
        self.markers.iter().try_for_each(|marker| self.root.join(marker).write(Bytes::new()))?;
        self.root.delete(&self.garbage)
    }
}

/// The number of runs to remove.
fn expired(backup: &Backup, runs: &[u64], options: &PruneOptions) -> Result<usize, Error> {
    let surplus = runs.len().saturating_sub(options.keep_runs.max(1));
    let Some(before_ms) = options.before_ms else { return Ok(surplus) };
    for (count, run) in runs[..surplus].iter().enumerate() {
        if backup.manifest(Some(*run))?.time_ms >= before_ms {
            return Ok(count);
        }
    }
    Ok(surplus)
}

/// For each copy of these runs, its latest entry with the lowest start of any. That covers the files of all its entries.
/// Takes their topics out of `unneeded`.
fn needed(
    backup: &Backup,
    runs: &[u64],
    unneeded: &mut BTreeMap<String, String>,
) -> Result<BTreeMap<CopyId, Partition>, Error> {
    let (mut needed, mut checked_schemas) = (BTreeMap::new(), None);
    for run in runs {
        let manifest = backup.manifest(Some(*run))?;
        backup.passwords(&manifest)?;
        if std::mem::replace(&mut checked_schemas, manifest.schemas) != manifest.schemas {
            super::schemas::read(backup, &manifest)?;
        }
        for topic in &manifest.topics {
            unneeded.remove(&topic.id);
            for (partition, entry) in topic.partitions.iter().enumerate() {
                let known =
                    needed.entry((format!("{DATA}/{}/{partition}", topic.id), entry.copy)).or_insert(*entry);
                let start = if known.has_no_files() { entry.start } else { known.start.min(entry.start) };
                *known = Partition { start, ..*entry };
            }
        }
    }
    Ok(needed)
}

/// Groups the files below `data`, and shortens their names to the last component. Files of other programs are left out.
fn by_copy(entries: Vec<Entry>) -> BTreeMap<CopyId, Vec<Entry>> {
    let mut copies: BTreeMap<CopyId, Vec<Entry>> = BTreeMap::new();
    for entry in entries {
        if let [topic, partition, copy, name] = entry.name.split('/').collect::<Vec<_>>()[..]
            && let Some(copy) = copy.parse().ok().filter(|number: &u32| number.to_string() == copy)
            && (DataFile::parse(name).is_some()
                || Base::parse(name).is_some()
                || [UNFINISHED, PLACEHOLDER].contains(&name))
        {
            let id = (format!("{DATA}/{topic}/{partition}"), copy);
            copies.entry(id).or_default().push(Entry { name: name.to_owned(), ..entry });
        }
    }
    copies
}

#[cfg(test)]
mod tests;
