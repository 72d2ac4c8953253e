//! Disks that lose or change what they had synced, while a majority is well: whole logs, ends and parts of files, the record of
//! what a broker promised. What cannot vouch for all it promised takes no part any more and is replaced; what is damaged
//! inside is repaired; nothing that was acknowledged goes.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker::ids::{Index, PartitionId, ReplicaId};
use caudal_broker::log::{Fs, MetaLog, OpenMode, Pace, Reader, Voters, journal, paths};
use caudal_broker::state::Request;
use caudal_harness::lying_fs::Crash;

use crate::agreement::{catalog, partitions};
use crate::broker::Broker;
use crate::faults::stored_log::StoredLog;
use crate::hosts::{node, said};
use crate::replies::Waiting;
use crate::world::{PARTITIONS, World, partition_id};

/// Where the frames of a segment begin.
pub(crate) const FRAMES_AT: u64 = 4096;

/// The kinds of damage in [`World::ruin_journal`].
pub(crate) const JOURNAL_DAMAGES: u64 = 3;

/// The kinds of damage in [`World::ruin_log`].
const LOG_DAMAGES: u64 = 5;
const TRUNCATED_LOG: u64 = 2;
const FLIPPED_LOG: u64 = 4;

fn root() -> &'static Path {
    Path::new("/data")
}

/// A scrub without pauses.
pub(crate) struct AtOnce;

impl Pace for AtOnce {
    fn before(&self, _: usize) -> std::io::Result<()> {
        Ok(())
    }
}

impl World {
    pub(crate) fn reader_at(&self, at: usize, id: PartitionId) -> Option<Reader> {
        self.hosts[at].broker.as_ref()?.views.get(&id).map(|view| view.reader.clone())
    }

    /// Verifies all segments of the partitions that were damaged, as the scrub does from time to time.
    pub(crate) fn scrub_damaged_logs(&self, at: usize) {
        let pace = Arc::new(AtOnce) as Arc<dyn Pace>;
        for reader in self.rotten.keys().filter_map(|id| self.reader_at(at, *id)) {
            let mut after = 0;
            while let Ok(Some(scrubbed)) = reader.scrub(after, &pace) {
                after = scrubbed.sequence;
            }
        }
    }

    /// Tells the checks that these replicas may report damage, or close.
    pub(crate) fn note_damage(&mut self, at: usize, ids: &[PartitionId]) {
        let newest = self.newest_replica(at);
        for id in ids {
            self.rotten.insert(*id, (at, newest));
            self.damage.record(*id, at, newest);
        }
    }

    pub(crate) fn lose_log(&mut self, at: usize) {
        let id = partition_id(self.decay.below(PARTITIONS as u64) as u32);
        if self.copies.is_some() {
            return self.lose_log_without_budget(at, id);
        }
        let kind = self.decay.below(LOG_DAMAGES);
        // A replay could restore all entries up to the durable mark, and so hide the loss of later ones (guarantee 9).
        if self.probe(at, id).is_none() || (kind == TRUNCATED_LOG && !self.write_back(at)) {
            return;
        }
        self.crash(at);
        if self.can_be_missed(at, id) && self.damage.expend(id, at) {
            self.note_damage(at, &[id]);
            self.ruin_log(at, id, kind).expect("the log can be damaged");
            self.coverage.counts.add("lost logs", 1);
        }
    }

    /// Only in ways that a start notices. Guarantee 4 promises nothing if an unnoticed loss meets damage on the other replicas.
    pub(crate) fn lose_log_without_budget(&mut self, at: usize, id: PartitionId) {
        if self.probe(at, id).is_none() || !self.write_back(at) {
            return;
        }
        if StoredLog::read(&self.hosts[at].fs, id).is_none_or(|log| log.durable().is_empty()) {
            return;
        }
        let kind = self.decay.below(FLIPPED_LOG);
        self.destroying(&[id], |world| {
            world.crash(at);
            world.note_damage(at, &[id]);
            world.ruin_log(at, id, kind).expect("the log can be damaged");
        });
        self.coverage.counts.add("lost logs", 1);
    }

    pub(crate) fn lose_meta_log(&mut self, at: usize) {
        if self.hosts[at].broker.is_none() {
            return;
        }
        // The length of the meta log is recorded in a file that is not synced, so a power cut could hide the loss.
        self.crash_as(at, Crash::ProcessDies);
        if self.founders > 1 {
            let all = partitions();
            let has_majorities = self.founders == 3 || all.iter().all(|id| self.can_be_missed(at, *id));
            if !has_majorities || !self.expend_all(at) {
                return;
            }
            self.note_damage(at, &all);
            self.forgetful = Some(at);
        } else {
            self.agreement.forget_leaders();
        }
        self.ruin_records(at).expect("the meta log can be damaged");
        self.coverage.counts.add("lost meta logs", 1);
    }

    pub(crate) fn lose_journal(&mut self, at: usize) {
        if self.hosts[at].broker.is_some() && self.expend_all(at) {
            self.crash(at);
            let kind = self.decay.below(JOURNAL_DAMAGES);
            self.ruin_journal(at, kind).expect("the journal can be damaged");
        }
    }

    pub(crate) fn lose_control(&mut self, may_lose_meta_log: bool) {
        if self.hosts[0].broker.is_none() {
            return;
        }
        if may_lose_meta_log && self.decay.once_in(4) {
            self.lose_meta_log(0);
        }
        self.crash_as(0, Crash::ProcessDies);
        // Guarantee 9: a loss beyond the durable mark looks like an incomplete write, so the indexes are used again.
        let mut records = MetaLog::peek(&*self.hosts[0].fs, root()).unwrap_or_default();
        let mark = records.remove(&PartitionId::CONTROL).unwrap_or_default().durable_index;
        self.agreement.forget_from(PartitionId::CONTROL, Index(mark).next());
        self.ruin_control(0).expect("the control partition can be damaged");
        self.hosts[0].control_ruined = true;
        self.coverage.counts.add("lost control logs", 1);
    }

    fn expend_all(&mut self, at: usize) -> bool {
        let all = partitions();
        all.iter().all(|id| self.damage.may_expend(*id, at))
            && all.iter().all(|id| self.damage.expend(*id, at))
    }

    /// Deletes, truncates or corrupts the journal's files, if they have live records.
    pub(crate) fn ruin_journal(&mut self, at: usize, kind: u64) -> std::io::Result<()> {
        let fs = Arc::clone(&self.hosts[at].fs);
        if journal::peek(&*fs, root())?.writes.is_empty() {
            return Ok(());
        }
        // New replicas need disk space.
        fs.set_quota(None);
        for path in paths::journal_paths(root()) {
            let file = fs.open(&path, OpenMode::ReadWrite)?;
            // Within the first block: after a power cut, the mark may not cover the others.
            let position = self.decay.below(50);
            match kind {
                0 => fs.remove_file(&path)?,
                1 => file.set_len(position.min(file.len()?))?,
                // Two bits, because a start corrects one.
                _ => fs.flip(&path, position, 3_u8.rotate_left(self.decay.below(8) as u32))?,
            }
            file.sync()?;
        }
        tracing::info!("damage: the journal of host {at}, kind {kind}");
        let mut damaged = partitions();
        damaged.retain(|id| *id != PartitionId::CONTROL);
        self.note_damage(at, &damaged);
        self.forgetful = Some(at);
        self.coverage.counts.add("damaged journals", 1);
        fs.sync_dir(root())
    }

    /// The meta log is gone, cut, cleared from somewhere on, or written over: with it everything that the broker promised.
    fn ruin_records(&mut self, at: usize) -> std::io::Result<()> {
        let fs = Arc::clone(&self.hosts[at].fs);
        let kind = self.decay.below(4);
        tracing::info!("damage: the meta log of host {at}, kind {kind}");
        // A meta log is not made anew on a full disk.
        fs.set_quota(None);
        self.hosts[at].is_meta_log_truncated |= kind == 1;
        for path in [1, 2].map(|sequence| paths::meta_path(root(), sequence)) {
            if kind == 0 {
                fs.remove_file(&path)?;
                continue;
            }
            let file = fs.open(&path, OpenMode::ReadWrite)?;
            let length = file.len()?;
            // The records of a life are a few thousand bytes.
            let from = self.decay.below(1500);
            match kind {
                1 => file.set_len(from)?,
                2 => file.write_at(&[IoSlice::new(&vec![0; length.saturating_sub(from) as usize])], from)?,
                _ => file.write_at(&[IoSlice::new(&[0xA5; 600])], from)?,
            }
            file.sync()?;
        }
        fs.sync_dir(root())
    }

    /// The snapshot of the control partition is gone, or something of its log.
    fn ruin_control(&mut self, at: usize) -> std::io::Result<()> {
        let fs = Arc::clone(&self.hosts[at].fs);
        // Another log is made only where there is room for one.
        fs.set_quota(None);
        let home = paths::partition_home(root(), PartitionId::CONTROL);
        if segments(&*fs, &home).is_ok_and(|segments| segments.is_empty()) || !fs.exists(&home)? {
            return Ok(()); // it was never made
        }
        if self.decay.once_in(2) {
            let kind = self.decay.below(LOG_DAMAGES);
            return self.ruin_log(at, PartitionId::CONTROL, kind);
        }
        for name in fs.list(&home)?.into_iter().filter(|name| paths::snapshot_index(name).is_some()) {
            fs.remove_file(&home.join(name))?;
        }
        fs.sync_dir(&home)
    }

    /// One log is gone, or all of it but its beginning; two of its files have each other's names; a bit of it has changed.
    fn ruin_log(&mut self, at: usize, id: PartitionId, kind: u64) -> std::io::Result<()> {
        let fs = Arc::clone(&self.hosts[at].fs);
        let home = paths::partition_home(root(), id);
        let segments = segments(&*fs, &home)?;
        let some = segments[self.decay.below(segments.len() as u64) as usize].clone();
        tracing::info!("damage: the log of {id} on host {at}, kind {kind}, {}", some.display());
        match kind {
            0 | 1 => {
                fs.remove_dir_all(&home)?;
                return fs.sync_dir(&paths::topic_dir(root(), id.topic));
            }
            TRUNCATED_LOG => {
                for behind in &segments[1..] {
                    fs.remove_file(behind)?;
                }
                let first = fs.open(&segments[0], OpenMode::ReadWrite)?;
                first.set_len(FRAMES_AT + self.decay.below(40))?;
                first.sync()?;
            }
            3 => {
                let between = some.with_extension("between");
                fs.rename(&some, &between)?;
                if some != segments[0] {
                    fs.rename(&segments[0], &some)?;
                }
                fs.rename(&between, &segments[0])?;
            }
            _ => {
                // Of more than one in a frame that was synced a moment ago nothing tells that it was whole.
                let length = fs.open(&some, OpenMode::Read)?.len()?.clamp(FRAMES_AT + 1, FRAMES_AT + 8000);
                let position = FRAMES_AT + self.decay.below(length - FRAMES_AT);
                fs.flip(&some, position, 1 << self.decay.below(8))?;
            }
        }
        some.parent().map_or(Ok(()), |folder| fs.sync_dir(folder))
    }

    /// The last replica that was made, as far as a disk and the brokers know. Ids rise.
    pub(crate) fn newest_replica(&self, at: usize) -> ReplicaId {
        let records = MetaLog::peek(&*self.hosts[at].fs, root()).unwrap_or_default();
        let catalogs = self.hosts.iter().filter_map(|host| host.broker.as_ref()?.catalog.as_ref());
        let placed = catalogs.flat_map(|catalog| catalog.topics()).flat_map(|topic| &topic.partitions);
        let replicas = placed.flat_map(|placement| placement.all()).map(|(_, replica)| replica);
        replicas.chain(records.values().map(|record| ReplicaId(record.replica_id))).max().unwrap_or_default()
    }

    /// Whether a replica may say that it takes no part: its disk was damaged after it was made.
    pub(crate) fn may_be_closed(&self, at: usize, id: PartitionId) -> bool {
        let latest = self.rotten.get(&id).filter(|(host, _)| *host == at).map(|(_, newest)| *newest);
        let Some(newest) = latest.or(self.damage.newest_damaged(id, at)) else {
            return self.is_given_up(at, id) || self.wiped == Some(id);
        };
        let catalog = self.hosts[at].broker.as_ref().and_then(|broker| broker.catalog.as_ref());
        let topic = catalog.and_then(|catalog| catalog.topic_by_id(id.topic));
        let placement = topic.and_then(|topic| topic.partitions.get(id.partition as usize));
        let here = placement.and_then(|placement| placement.all().find(|(home, _)| *home == node(at)));
        // A start that replays a replacement may close the old log when its catalog already has the new replica.
        let records = MetaLog::peek(&*self.hosts[at].fs, root()).unwrap_or_default();
        let has_old_log = records.get(&id).is_none_or(|record| record.replica_id <= newest.0);
        has_old_log || here.is_none_or(|(_, replica)| replica <= newest)
    }

    /// Whether a partition's only replica was on a broker that does not know any more whether it ever had an entry.
    pub(crate) fn is_given_up(&self, at: usize, id: PartitionId) -> bool {
        !partitions().contains(&id) && self.forgetful == Some(at)
    }

    /// An operator deletes a topic that has such partitions.
    pub(crate) fn delete_forgotten(&mut self) {
        let Some(catalog) = catalog(&self.hosts) else { return };
        let mut placements = catalog.topics().flat_map(|topic| topic.placements());
        let has_lost_partition = placements.any(|(id, placement)| {
            let [(home, _)] = placement.replicas[..] else { return false };
            let at = home.0 as usize - 1;
            self.probe(at, id).is_none() && self.is_given_up(at, id)
        });
        if has_lost_partition {
            let request = Request::DeleteTopics { names: vec!["u".into()], validate_only: false };
            self.ask_control(Waiting::Other, request);
        }
    }

    /// A broker asks for another replica of the control partition, until it has one, and starts with that.
    pub(crate) fn replace_control(&mut self, at: usize) {
        let Some(lost) = self.hosts[at].identity.as_ref().map(|identity| identity.control) else { return };
        let control = catalog(&self.hosts).and_then(|catalog| Some(catalog.member(node(at))?.control));
        match control {
            // Another one may know an older state.
            Some(control) if control > lost => {
                if let Some(identity) = &mut self.hosts[at].identity {
                    identity.control = control;
                }
                self.hosts[at].replaced = true;
                // A meta log is made anew only where there is room for one.
                self.hosts[at].fs.set_quota(None);
                self.start(at);
            }
            _ => self.ask_control(Waiting::Other, Request::ReplaceControl { said: said(at), lost }),
        }
    }

    /// Whether a replica's log was durable, and others are a majority without it: by its own record and, where replicas move,
    /// by a leader of a term that is not older.
    fn can_be_missed(&self, at: usize, id: PartitionId) -> bool {
        let fs = Arc::clone(&self.hosts[at].fs) as Arc<dyn Fs>;
        let Ok(meta) = MetaLog::open_with(fs, root(), self.meta_bytes) else { return false };
        let Some(meta) = meta.partitions().get(&id).filter(|meta| !meta.removed) else { return false };
        let three = |voters: &Voters| {
            voters.voters.len() >= 3
                && voters.voters_outgoing.is_empty()
                && voters.voters.contains(&meta.replica_id)
        };
        let leads = |at: &usize| {
            let broker = self.hosts[*at].broker.as_ref().filter(|_| !self.hosts[*at].paused)?;
            let probe = broker.probe(id).filter(|probe| probe.ready && probe.term.0 >= meta.term)?;
            (probe.replica.0 != meta.replica_id).then(|| broker.voters(id))?
        };
        let led = (0..self.hosts.len()).filter(|other| *other != at).find_map(|other| leads(&other));
        let stays = || {
            let mut brokers = self.hosts.iter().flat_map(|host| &host.broker);
            led.as_ref().is_some_and(three) && brokers.all(|broker| stays_wide(broker, id))
        };
        let durable = meta.durable_index >= meta.first_index;
        durable && meta.voters.as_ref().is_some_and(three) && (self.founders == 3 || stays())
    }
}

/// The segment files of a log.
pub(crate) fn segments(fs: &dyn Fs, home: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut segments = Vec::new();
    for generation in fs.list(home)?.into_iter().filter(|name| name.parse::<u64>().is_ok()) {
        let folder = home.join(generation);
        let names = fs.list(&folder)?.into_iter().filter(|name| paths::segment_sequence(name).is_some());
        segments.extend(names.map(|name| folder.join(name)));
    }
    Ok(segments)
}

/// Whether a partition moves nowhere where it has fewer than three replicas, as far as a broker knows: its leader may just
/// have taken the others out.
fn stays_wide(broker: &Broker, id: PartitionId) -> bool {
    let placement = broker.catalog.as_ref().and_then(|catalog| {
        let topic = catalog.topic_by_id(id.topic)?;
        topic.partitions.get(id.partition as usize).cloned()
    });
    placement.is_some_and(|placement| {
        placement.wanted().len() >= 3 && [0, 3, 5].contains(&placement.cancelled.len())
    })
}
