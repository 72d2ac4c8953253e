//! Keeps what a replica discards until it is proven unnecessary (ADR 98).
//!
//! A file is deleted once its records have been deleted from the partition, or the current log has been verified beyond them. A
//! disk that is full need not wait for that if a majority of the other replicas has verified its logs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker_base::ids::{Offset, PartitionId, ReplicaId};
use caudal_broker_base::mark;
use caudal_broker_log::{
    Discard, DiscardedFile, DiscardedLogs, Fs, Job, MARK_UNKNOWN, PartitionMeta, Provenance, Survivors, paths,
};
use caudal_broker_node::{Now, Options, shard_of};
use caudal_proto::peer;

use crate::limits::RETENTION_TICKS;
use crate::repairs::PeerCheck;
use crate::{OpenLog, Owner, Shard, ShardEffect};

/// The partitions of a shard that have discarded logs, or are about to.
#[derive(Default)]
pub(super) struct Discards(BTreeMap<PartitionId, Discarded>);

#[derive(Default)]
struct Discarded {
    /// `None` from the moment that they begin to change until they have been listed again.
    logs: Option<Arc<DiscardedLogs>>,
    /// The jobs that add or remove logs, and are not done.
    jobs: usize,
    /// `None` until the logs have been read.
    files: Option<Vec<DiscardedFile>>,
    bytes: u64,
    /// Set while the disk is full.
    peer_check: Option<PeerCheck>,
}

/// Whether a partition has discarded logs from which a repair can read.
pub(super) enum Available {
    None,
    /// They are changing, so a repair has to ask again.
    Unknown,
    Logs(Arc<DiscardedLogs>),
}

impl Discards {
    /// Those that earlier processes have left for a shard.
    pub(super) fn found(fs: &dyn Fs, root: &Path, options: &Options) -> Discards {
        let partitions = DiscardedLogs::partitions(fs, root).unwrap_or_else(|error| {
            tracing::error!("cannot list {}: {error}", paths::discarded_root(root).display());
            Vec::new()
        });
        let own = partitions.into_iter().filter(|id| shard_of(*id, options.shards) == options.shard);
        Discards(own.map(|id| (id, Discarded::default())).collect())
    }

    pub(super) fn available(&self, partition: PartitionId) -> Available {
        match self.0.get(&partition).map(|discarded| &discarded.logs) {
            Some(None) => Available::Unknown,
            Some(Some(logs)) if logs.has_readable() => Available::Logs(Arc::clone(logs)),
            Some(Some(_)) | None => Available::None,
        }
    }

    /// The logs, if their files have yet to be read.
    pub(super) fn unread(&self, partition: PartitionId) -> Option<Arc<DiscardedLogs>> {
        self.0.get(&partition).filter(|discarded| discarded.files.is_none())?.logs.clone()
    }

    pub(super) fn set_files(&mut self, partition: PartitionId, files: Vec<DiscardedFile>) {
        if let Some(discarded) = self.0.get_mut(&partition) {
            discarded.files = Some(files);
        }
    }

    /// Handles a response to a request for a verification. Returns whether the message was one.
    pub(super) fn note_peer_state(&mut self, partition: PartitionId, message: &peer::Message) -> bool {
        let check = self.0.get_mut(&partition).and_then(|discarded| discarded.peer_check.as_mut());
        check.is_some_and(|check| check.note(message))
    }
}

/// What the record of a log says about its entries. A record that was lost and created again knows no commit index.
pub(super) fn provenance_of(meta: &PartitionMeta) -> Provenance {
    if meta.commit == MARK_UNKNOWN { Provenance::UNKNOWN } else { Provenance::Committed(meta.known_commit()) }
}

impl OpenLog {
    pub(super) fn survivors(&self, now: Now) -> Survivors {
        let start = self.log.start();
        let progress = self.clean_progress(now);
        Survivors {
            committed: (start.first_index.prev(), start.prev_term),
            log_start: start.log_start,
            // The leader may have raised its target since its last message, but not beyond what this replica has cleaned.
            tombstones_to: if self.is_compacted() {
                progress.tombstones_to.max(progress.clean_end)
            } else {
                Offset(0)
            },
        }
    }

    /// Whether records are damaged or lost here, and an operator has not accepted that.
    fn needs_copies(&self) -> bool {
        let reader = self.log.reader();
        let losses = reader.losses();
        reader.has_pending_repair(false)
            || self.log.has_damaged_clean_files()
            || !reader.unaccepted_damage().is_empty()
            || !losses.current.is_empty()
            || !losses.earlier.is_empty()
    }
}

impl Shard {
    /// Moves entries to the discarded logs, after the next round.
    pub(super) fn discard(&mut self, partition: PartitionId, what: Discard, provenance: Provenance) {
        self.change_discarded(partition, Job::Discard { partition, what, provenance });
    }

    /// Called before the discarded logs of a partition change. Nothing that was known of them holds any more.
    pub(super) fn forget_discarded(&mut self, partition: PartitionId) {
        let discarded = self.discards.0.entry(partition).or_default();
        *discarded = Discarded { jobs: discarded.jobs, bytes: discarded.bytes, ..Discarded::default() };
        self.verifications.cancel(partition);
    }

    fn change_discarded(&mut self, partition: PartitionId, job: Job) {
        self.forget_discarded(partition);
        self.discards.0.entry(partition).or_default().jobs += 1;
        self.job(Owner::Discarded(partition), job);
    }

    pub(super) fn discard_job_done(&mut self, partition: PartitionId) {
        if let Some(discarded) = self.discards.0.get_mut(&partition) {
            discarded.jobs -= 1;
        }
        self.list_discarded(partition);
    }

    /// Lists the discarded logs of a partition, unless they are known or still changing.
    fn list_discarded(&mut self, partition: PartitionId) {
        let is_copying = self.logs.get(&partition).is_some_and(|open| open.log.is_keeping_records());
        let Some(discarded) = self.discards.0.get_mut(&partition) else { return };
        if discarded.logs.is_some() || discarded.jobs > 0 || is_copying {
            return;
        }

        let bytes = match DiscardedLogs::list(Arc::clone(&self.fs), &self.root, partition) {
            Ok(logs) if !logs.directories().is_empty() => discarded.logs.insert(Arc::new(logs)).bytes(),
            Ok(_) => {
                self.discards.0.remove(&partition);
                0
            }
            Err(error) => {
                let directory = paths::discarded_dir(&self.root, partition);
                return tracing::error!("cannot list {}: {error}; fix or delete it", directory.display());
            }
        };
        self.report_discarded(partition, bytes);
    }

    fn report_discarded(&mut self, partition: PartitionId, bytes: u64) {
        if let Some(discarded) = self.discards.0.get_mut(&partition) {
            discarded.bytes = bytes;
        }
        self.effects.push_back(ShardEffect::Discarded { partition, bytes });
    }

    fn remove_discarded(&mut self, partition: PartitionId, directories: Vec<PathBuf>) {
        if !directories.is_empty() {
            self.change_discarded(partition, Job::RemoveDiscarded { partition, directories });
        }
    }

    /// Called once a second, after the logs have looked for losses.
    pub(super) fn look_at_discarded(&mut self, now: Now) {
        for partition in self.discards.0.keys().copied().collect::<Vec<_>>() {
            let listed = self.discards.0[&partition].logs.as_ref();
            if self.ticks.is_multiple_of(RETENTION_TICKS) && listed.is_some_and(|logs| logs.is_outdated()) {
                self.forget_discarded(partition);
            }
            self.list_discarded(partition);

            let Some(logs) = self.discards.0.get(&partition).and_then(|it| it.logs.clone()) else { continue };
            let replica = self.deleted.get(&partition).copied().unwrap_or(ReplicaId(0));
            let catalog = self.node.current_catalog();
            if let Some(catalog) = catalog.filter(|it| self.node.is_leftover(it, partition, Some(replica))) {
                // If the partition has moved, its new replicas have verified their copies.
                let is_deleted = catalog.is_gone(partition.topic);
                let directories = if is_deleted { logs.directories() } else { logs.readable_directories() };
                self.remove_discarded(partition, directories);
            } else if logs.has_readable() && self.are_discarded_unnecessary(now, partition) {
                tracing::info!(%partition, "deleting the discarded entries, which are no longer needed");
                self.remove_discarded(partition, logs.readable_directories());
            } else {
                self.remove_unnecessary_files(now, partition);
            }
        }
    }

    fn are_discarded_unnecessary(&mut self, now: Now, partition: PartitionId) -> bool {
        self.verify(partition);
        let open = self.logs.get(&partition).filter(|_| self.verifications.is_complete(partition));
        if open.is_some_and(|open| !open.needs_copies() && !open.log.reader().lacks_records()) {
            mark!("discarded: the successor is complete and verified");
            return true;
        }
        self.must_make_room(now, partition)
    }

    /// Whether the disk is full, and a majority of the other replicas has verified that it has the records.
    fn must_make_room(&mut self, now: Now, partition: PartitionId) -> bool {
        let is_full = self.is_disk_full(partition);
        let request = is_full.then(|| self.repairs.next_request(now));
        let Some(discarded) = self.discards.0.get_mut(&partition) else { return false };
        let Some(request) = request else {
            discarded.peer_check = None;
            return false;
        };

        let peers = self.node.repair_peers(partition);
        let check = discarded.peer_check.get_or_insert_with(|| PeerCheck::new(request));
        let open = self.logs.get(&partition);
        let without_log = PartitionMeta::default();
        let (mut is_verified, requests) =
            check.advance(open.map_or(&without_log, |it| &it.meta), &peers.up, true);
        // A sole replica has nobody to ask, and has tried its own discarded logs before it gives up records.
        is_verified |= open.is_some_and(|open| {
            open.meta.is_alone()
                && self.verifications.is_complete(partition)
                && !open.log.reader().has_pending_repair(false)
        });
        for request in requests {
            self.log_event(now, partition, request);
        }

        if is_verified {
            mark!("discarded: a full disk needs the space");
            tracing::warn!(%partition, "the disk is full: deleting the discarded entries, now that the other copies are verified");
        }
        is_verified
    }

    /// Deletes files before their whole log is unnecessary, so that a replacement does not need space for two logs.
    fn remove_unnecessary_files(&mut self, now: Now, partition: PartitionId) {
        let Some(open) = self.logs.get(&partition) else { return };
        let Some(Discarded { files: Some(files), bytes, .. }) = self.discards.0.get_mut(&partition) else {
            return;
        };
        // An operator can still export what no repair may restore, so only tombstones that are known to be gone count.
        let progress = open.clean_progress(now);
        let survivors = Survivors { tombstones_to: progress.tombstones_to, ..open.survivors(now) };
        let first_missing = progress.missing.first().map(|range| range.first);
        let verified_to = match open.needs_copies() {
            true => Offset(0),
            false => self.verifications.verified_to(partition).min(first_missing.unwrap_or(Offset(i64::MAX))),
        };

        let is_unnecessary =
            |file: &mut DiscardedFile| file.next <= verified_to || file.is_obsolete(&survivors);
        let unnecessary: Vec<DiscardedFile> = files.extract_if(.., is_unnecessary).collect();
        if unnecessary.is_empty() {
            return;
        }

        mark!("discarded: some files are deleted");
        let remaining = bytes.saturating_sub(unnecessary.iter().map(|file| file.bytes).sum());
        let files = unnecessary.into_iter().flat_map(|file| file.paths).collect();
        self.job(Owner::Nobody, Job::Remove { partition, files, lasting: false });
        self.report_discarded(partition, remaining);
    }

    /// For a report of lost records: where an operator may still find them.
    pub(super) fn discarded_advice(&self, partition: PartitionId) -> String {
        // Logs that are not listed yet count too: an operator must not accept the loss without having heard of them.
        if matches!(self.discards.available(partition), Available::None) {
            return String::new();
        }
        format!(
            "; accepting the loss deletes files that this broker has set aside, which may have unverified copies: export them \
             first with `caudal log dump {} --records`",
            paths::discarded_dir(&self.root, partition).display()
        )
    }
}
