//! Rebuilds the control partition of a broker that was always alone, if its log or snapshot is damaged: no other broker has
//! what is missing. The new generation of its log begins with a snapshot of what can be read, and of the topics whose logs
//! exist. The old files are set aside.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{Index, PartitionId, ReplicaId, Term};
use caudal_broker_log::{
    Disk, Entry, Fatal, Fs, Job, JobDone, Jumped, Kind, LogStart, MARK_UNKNOWN, MetaChange, MetaField,
    MetaLog, OpenError, OpenMode, PartitionMeta, Recovered, Round, Voters, is_aside, paths, read_snapshot,
    set_aside,
};
use caudal_broker_node::Identity;
use caudal_broker_state::limits::RECOVERY_TERMS_LEFT_OUT;
use caudal_broker_state::{Catalog, Command, CommandError, NewMember};

use crate::limits::{CONTROL_ENTRIES_LEFT_OUT, REBUILD_LEAD_MS, SEGMENT_FIRST_BYTES};
use crate::successors::newest_head;

const ID: PartitionId = PartitionId::CONTROL;

/// The note for operators.
pub const OPERATOR_NOTE: &str = "the cluster metadata was damaged and has been rebuilt from what remained: a topic that lost its name is \
     called recovered-ID, and retention is suspended for each topic until you set it again; create the \
     users and ACLs again, then remove this file";

/// Recovered logs with their records in the meta log.
pub type Logs = BTreeMap<PartitionId, (PartitionMeta, Result<Recovered, OpenError>)>;

/// Why a broker's replica of the control partition must not take part any more; `None` if it may.
pub fn why_lost(fs: &dyn Fs, root: &Path, control: ReplicaId, logs: &[Logs]) -> Option<String> {
    let (meta, log) = logs.iter().find_map(|logs| logs.get(&ID))?;
    let own = meta.replica_id == control.0;
    match log {
        // The log belonged to another replica. If it has no replica id, its record was lost, and this replica takes it over.
        _ if !own && meta.replica_id != 0 => None,
        Ok(log) if own && log.lost_end => Some("its last entries are missing".to_owned()),
        // The lost record had the log's end. Without it, a file that is too short shows that entries are missing.
        Ok(log)
            if meta.durable_index == MARK_UNKNOWN
                && log.last_index < Index(meta.first_index)
                && is_cut(fs, root, meta) =>
        {
            Some("its file was truncated".to_owned())
        }
        Ok(log) => log.state(fs, root, ID, meta).err().map(|error| error.to_string()),
        Err(error) => error.is_lost().then(|| error.to_string()),
    }
}

/// A broker that no other one has ever relied on, with its logs.
pub struct Alone<'a> {
    pub fs: &'a Arc<dyn Fs>,
    pub root: &'a Path,
    pub identity: &'a Identity,
    /// By shard.
    pub logs: &'a [Logs],
    /// The replicas that have a tombstone in the meta log.
    pub deleted: BTreeMap<PartitionId, ReplicaId>,
    /// The system's time.
    pub now_ms: i64,
}

impl Alone<'_> {
    /// Why commands are missing, and the catalog from those that can be read. `None` if none are missing, or if they exist but
    /// cannot be read.
    pub fn what_is_left(&self) -> Option<(String, Catalog)> {
        let catalog = self.catalog()?;
        let lost = why_lost(&**self.fs, self.root, self.identity.control, self.logs);
        let why =
            lost.or_else(|| self.unexplained_log(&catalog)).or_else(|| self.unexplained_deletion(&catalog));
        Some((why?, catalog))
    }

    /// Only a command creates a log. So a log that the catalog does not account for proves that commands are lost, even if their
    /// loss looks like a torn write.
    fn unexplained_log(&self, catalog: &Catalog) -> Option<String> {
        for (id, (record, _)) in self.logs.iter().flatten().filter(|(id, _)| **id != ID) {
            if !catalog.knows(id.topic) {
                return Some("there are logs of topics that it does not list".to_owned());
            }
            if !catalog.has_assigned(ReplicaId(record.replica_id)) {
                return Some("there are logs of replicas that it does not list".to_owned());
            }
        }
        None
    }

    /// Only a command deletes a log, too. A replica that is deleted can never be opened again.
    fn unexplained_deletion(&self, catalog: &Catalog) -> Option<String> {
        let is_listed = |(id, deleted): (&PartitionId, &ReplicaId)| {
            catalog.placement_of(*id).is_some_and(|it| it.all().any(|(_, replica)| replica <= *deleted))
        };
        self.deleted.iter().any(is_listed).then(|| "it lists replicas that were deleted".to_owned())
    }

    /// Writes the new generation, and the record that refers to it.
    ///
    /// # Errors
    /// A write failed, or the disk is full.
    pub fn rebuild(&self, mut catalog: Catalog, meta: MetaLog) -> Result<MetaLog, Fatal> {
        let control = self.identity.control;
        let record = meta.partitions().get(&ID).cloned().unwrap_or_default();
        // The new time is after the last rebuild and after everything that was written, whatever the clock shows. If the record is
        // lost, the log itself has that time.
        let opened = self.logs.iter().flat_map(BTreeMap::values).filter_map(|(_, log)| log.as_ref().ok());
        let last_ms = opened.map(|log| log.append_time).fold(record.append_time, i64::max);
        let now_ms = self.now_ms.max(last_ms + 1);
        let mut records = meta.partitions().clone();
        for (id, (_, log)) in self.logs.iter().flatten() {
            // Only its head shows that a topic is tiered, and under which epoch.
            if let (Some(record), Ok(log)) = (records.get_mut(id), log)
                && let Some(head) = newest_head(record, log)
            {
                record.head = head.encode();
            }
        }
        // An earlier rebuild may have set the counters ahead of the clock, and its snapshot may be lost now.
        let lead_ms = self.most_rebuilds(&record).cast_signed().saturating_mul(REBUILD_LEAD_MS);
        catalog.rebuild(self.identity.node, &records, now_ms.saturating_add(lead_ms));
        catalog.raise_term_floors(|id| self.last_term(id), now_ms);
        let (index, term) = self.new_position(&record);
        let voters = Voters { voters: vec![control.0], ..Voters::default() };
        self.tell().map_err(|e| Fatal::file("write", &paths::rebuilt_path(self.root), e))?;
        Generation { replica: control, index, term, append_time: now_ms, voters, catalog: catalog.snapshot() }
            .write(self.fs, self.root, meta)
    }

    /// An upper bound for the number of earlier rebuilds. The control log's generation counts them, but may be lost with the meta
    /// log. Each rebuild also raised the term of every other partition: by a skip, or by at least one under earlier releases.
    fn most_rebuilds(&self, control: &PartitionMeta) -> u64 {
        let mut most = control.generation.saturating_sub(1);
        for id in self.logs.iter().flat_map(BTreeMap::keys).filter(|id| **id != ID) {
            let Term(term) = self.last_term(*id);
            most = most.max(term.min(RECOVERY_TERMS_LEFT_OUT) + term / RECOVERY_TERMS_LEFT_OUT);
        }
        most
    }

    /// The highest term that a partition's record or log shows; 0 if it has neither.
    fn last_term(&self, id: PartitionId) -> Term {
        let Some((record, log)) = self.logs.iter().find_map(|logs| logs.get(&id)) else { return Term(0) };
        Term(record.term).max(log.as_ref().map_or(Term(0), |log| log.last_term))
    }

    /// Writes a note for operators, and syncs it.
    fn tell(&self) -> io::Result<()> {
        let path = paths::rebuilt_path(self.root);
        if !self.fs.exists(&path)? {
            let file = self.fs.open(&path, OpenMode::CreateNew)?;
            file.write_at(&[IoSlice::new(format!("{OPERATOR_NOTE}\n").as_bytes())], 0)?;
            file.sync()?;
        }
        self.fs.sync_dir(self.root)
    }

    fn catalog(&self) -> Option<Catalog> {
        let found = self.logs.iter().find_map(|logs| logs.get(&ID));
        if matches!(found, Some((_, Err(error))) if error.is_unread()) {
            return None;
        }
        let index = found.map(|(meta, _)| Index(meta.snapshot_index)).filter(|index| *index > Index(0));
        let snapshot = index.map(|index| read_snapshot(&**self.fs, self.root, ID, index));
        let log = found.and_then(|(_, log)| log.as_ref().ok());
        let entries = log.into_iter().flat_map(|log| log.commands.iter().chain(&log.control));
        catalog_of(snapshot, entries, self.identity.entry())
    }

    /// The start of the new generation: after every index and term that the old one may have used.
    fn new_position(&self, record: &PartitionMeta) -> (Index, Term) {
        let log = self.logs.iter().find_map(|logs| logs.get(&ID)).and_then(|(_, log)| log.as_ref().ok());
        let (last, last_term) = log.map(|log| (log.last_index, log.last_term)).unwrap_or_default();
        let known = last.0.max(record.snapshot_index).max(record.first_index);
        let index = Index(known + CONTROL_ENTRIES_LEFT_OUT);
        let term = Term(last_term.0.max(record.term).max(record.snapshot_term).max(record.prev_term) + 1);
        (index, term)
    }
}

/// A new generation of the control log, which begins with a snapshot.
pub struct Generation {
    pub replica: ReplicaId,
    /// The position of the snapshot.
    pub index: Index,
    pub term: Term,
    pub append_time: i64,
    pub voters: Voters,
    /// The snapshot.
    pub catalog: Bytes,
}

impl Generation {
    /// Writes its files, then the record that refers to them, and sets the old files aside.
    ///
    /// # Errors
    /// A write failed, or the disk is full.
    pub fn write(self, fs: &Arc<dyn Fs>, root: &Path, meta: MetaLog) -> Result<MetaLog, Fatal> {
        let Generation { replica, index, term, append_time, voters, catalog } = self;
        let record = meta.partitions().get(&ID).cloned().unwrap_or_default();
        let genesis = LogStart::genesis(ID, index.next(), term);
        let start = LogStart {
            generation: record.generation + 1,
            // This chain value marks a log that begins with its first command.
            chain: !genesis.chain,
            append_time,
            ..genesis
        };
        let jobs = vec![
            Job::Create { partition: ID, start, producers: Vec::new() },
            Job::Snapshot { partition: ID, index, term, data: catalog },
        ];
        let mut disk = Disk::new(Arc::clone(fs), root.to_owned(), meta);
        let done = disk.run(vec![Round { jobs, ..Round::default() }])?;
        if done.iter().flat_map(|round| &round.jobs).any(|job| matches!(job, JobDone::NoSpace)) {
            return Err(Fatal::new(
                "rebuild",
                "the control partition's log",
                io::ErrorKind::StorageFull.into(),
            ));
        }
        // A log without a record, with a lost one, or with that of another replica gets a new one.
        let created = MetaField::Created { replica, start, voters: voters.clone(), term };
        let created = Some(created).filter(|_| record.replica_id != replica.0);
        let jumped = Jumped { start, voters, applied: index, term, vote: 0, snapshot: (index, term) };
        let changes = created.into_iter().chain([MetaField::Jumped(Box::new(jumped))]);
        let meta = changes.map(|what| MetaChange { partition: ID, what }).collect();
        disk.run(vec![Round { meta, ..Round::default() }])?;
        let home = paths::partition_home(root, ID);
        set_rest_aside(&**fs, &home, start.generation, index).map_err(|e| Fatal::file("rename", &home, e))?;
        Ok(disk.into_meta())
    }
}

/// The old files are kept: operators may still find a topic's name in them.
fn set_rest_aside(fs: &dyn Fs, home: &Path, generation: u64, snapshot: Index) -> io::Result<()> {
    for name in fs.list(home)? {
        let new = name.parse() == Ok(generation) || paths::snapshot_index(&name) == Some(snapshot);
        if !new && !is_aside(&name) {
            set_aside(fs, &home.join(name), "the control partition is being rebuilt without it")?;
        }
    }
    Ok(())
}

/// Whether the last segment of the control partition's log is shorter than a new one.
fn is_cut(fs: &dyn Fs, root: &Path, meta: &PartitionMeta) -> bool {
    let dir = paths::partition_dir(root, ID, meta.generation);
    let names = fs.list(&dir).unwrap_or_default();
    let last = names.iter().filter_map(|name| paths::segment_sequence(name)).max();
    let file = last.and_then(|last| fs.open(&paths::segment_path(&dir, last), OpenMode::Read).ok());
    file.is_some_and(|file| file.len().is_ok_and(|length| length < SEGMENT_FIRST_BYTES))
}

/// The topics and brokers from a snapshot and the commands after it, as far as they can be read. `None` if a newer release
/// wrote them, or if this broker cannot read them at the moment: then nothing is lost.
fn catalog_of<'a>(
    snapshot: Option<Result<Bytes, caudal_broker_log::SnapshotError>>,
    entries: impl Iterator<Item = &'a Entry>,
    own: NewMember,
) -> Option<Catalog> {
    let restored = match snapshot {
        Some(Err(error)) if error.is_unread() => return None,
        Some(Ok(snapshot)) => match Catalog::restore(&snapshot) {
            Err(caudal_broker_state::SnapshotError::Version { .. }) => return None,
            restored => restored.ok(),
        },
        _ => None,
    };
    let mut catalog = restored;
    for entry in entries.filter(|entry| entry.kind == Kind::Command) {
        let (command, level) = match Command::decode_with_level(&entry.payload) {
            Ok(decoded) => decoded,
            Err(CommandError::Level { .. } | CommandError::UnknownKind) => return None,
            Err(_) => continue,
        };
        // The effect of a command depends on the level in use, which founding sets.
        let catalog = catalog.get_or_insert_with(|| match command {
            Command::Found { .. } => Catalog::default(),
            _ => Catalog::alone(own.clone()),
        });
        // The command that activated this one's level may be lost.
        catalog.apply(Command::UseLevel(level));
        catalog.apply(command);
    }
    Some(catalog.unwrap_or_else(|| Catalog::alone(own)))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use caudal_broker_base::ids::Offset;

    use super::*;

    fn entry(payload: &[u8]) -> Entry {
        Entry {
            index: Index(7),
            term: Term(6),
            kind: Kind::Command,
            base_offset: Offset(0),
            count: 0,
            max_timestamp: -1,
            append_time: 0,
            payload: Bytes::copy_from_slice(payload),
        }
    }

    #[test]
    fn commands_are_replayed_at_the_level_that_they_had() {
        let own = || Identity::alone(uuid::Uuid::from_u128(7), "h:7171".into()).entry();
        let pin = caudal_broker_state::BalancerCommand::Pin { topic: None, partition: None, pinned: true };
        for (command, level) in [(Command::Found { members: vec![own()] }, 5), (Command::Balancer(pin), 4)] {
            let catalog = catalog_of(None, [entry(&command.encode())].iter(), own()).unwrap();
            assert_eq!((catalog.level_in_use(), catalog.members().len()), (level, 1), "{command:?}");
        }
    }

    #[test]
    fn what_a_newer_release_wrote_is_not_lost() {
        let own = || Identity::alone(uuid::Uuid::from_u128(7), "h:7171".into()).entry();
        let whole = Catalog::alone(own());
        let damaged = || caudal_broker_log::SnapshotError::Missing { file: PathBuf::new() };
        let of = |snapshot, entries: &[Entry]| catalog_of(snapshot, entries.iter(), own());
        assert_eq!(of(Some(Ok(whole.snapshot())), &[]), Some(whole.clone()));
        assert_eq!(of(Some(Err(damaged())), &[]), Some(whole.clone()), "what is known without it");
        assert_eq!(of(Some(Ok(Bytes::from_static(b"\xff\xff"))), &[entry(b"\xff")]), Some(whole));
        // First too many open files, then a bad sector.
        let fails = |code| caudal_broker_log::SnapshotError::Io {
            file: PathBuf::new(),
            source: io::Error::from_raw_os_error(code),
        };
        assert_eq!(of(Some(Err(fails(24))), &[]), None);
        assert!(of(Some(Err(fails(5))), &[]).is_some());
        // Field 1 of both is the level.
        let newer = [8, 99];
        assert_eq!(of(Some(Ok(Bytes::copy_from_slice(&newer))), &[]), None);
        assert_eq!(of(None, &[entry(&newer)]), None);
    }
}
