//! Reads and rewrites the data directory of a stopped broker, for `caudal cluster rebuild` (ADR 24).
//!
//! [`apply`] writes a new generation of the control log, then the record that refers to it, and then the identity file. Before
//! the record is durable, the broker belongs to the old cluster. From then until the identity file is written, it does not start.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use uuid::Uuid;

use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::log::{
    DiskFs, Fatal, Folder, FolderError, Fs, Home, Identity, Kind, Log, MetaLog, PartitionMeta, Recovered,
    Voters, journal, meta,
};
use crate::node::limits::CONTROL_VOTERS;
use crate::runtime::limits::CONTROL_ENTRIES_LEFT_OUT;
use crate::shard::control_rebuild::Generation;
use crate::shard::start::initial_log_config;
use crate::state::{BrokerReport, Catalog, Command, LogReport, PlanError, RebuildPlan};

const CONTROL: PartitionId = PartitionId::CONTROL;

/// Why a data directory cannot be inspected or rebuilt.
#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    #[error("{} is not the data directory of a cluster member: pass the broker's data.dir", root.display())]
    NoMember { root: PathBuf },
    #[error("the data directory {} is in use: stop the broker first", root.display())]
    InUse { root: PathBuf },
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(
        "the meta log (meta.a, meta.b) in {} is missing or corrupt, so this broker cannot take part in a rebuild: \
         treat it as lost", root.display()
    )]
    MetaLost { root: PathBuf },
    #[error(transparent)]
    Meta(#[from] meta::Error),
    #[error(transparent)]
    Journal(#[from] journal::ReplayError),
    #[error("cannot read the cluster metadata: {why}")]
    Unreadable { why: String },
    #[error(
        "a rebuild of the data directory {} was interrupted: run `caudal cluster rebuild apply` again, with the same plan",
        root.display()
    )]
    Interrupted { root: PathBuf },
    #[error(
        "the plan is for cluster {planned}, but the data directory belongs to cluster {found}: check both paths"
    )]
    OtherCluster { planned: String, found: Uuid },
    #[error(
        "the plan treats node {node} as lost: include its report in a new plan, or, if this plan has been applied \
         elsewhere, start the broker with an empty data directory"
    )]
    NotASurvivor { node: NodeId },
    #[error(
        "node {node} has newer metadata than the plan, so the old cluster has been running since the reports were \
         written: stop all brokers, inspect them again and create a new plan"
    )]
    Outdated { node: NodeId },
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error("{0}; fix the cause and run the command again")]
    Disk(Fatal),
}

/// A locked data directory.
struct Directory {
    fs: Arc<dyn Fs>,
    folder: Folder,
    home: Home,
    meta: MetaLog,
}

/// Reports what a data directory contains. Its logs are recovered as when a broker starts.
///
/// # Errors
/// See [`RebuildError`].
pub fn inspect(root: &Path, time_ms: i64) -> Result<BrokerReport, RebuildError> {
    let mut directory = Directory::open(root)?;
    check_complete(root, &directory.home, &directory.meta)?;
    let (control, catalog) = directory.control()?.unzip();
    let mut logs = Vec::new();
    for (id, record) in directory.meta.partitions().clone() {
        // A log without a replica id has lost its record, and takes no part in its partition any more.
        if id != CONTROL && record.replica_id > 0 {
            logs.push(directory.report(id, &record)?.0);
        }
    }
    Ok(BrokerReport {
        cluster: directory.home.cluster_id.to_string(),
        node: directory.home.node_id.0,
        node_uuid: directory.folder.identity().node_uuid.to_string(),
        nonce: Uuid::new_v4().as_bytes().to_vec(),
        time_ms,
        control,
        catalog: catalog.map(|catalog| catalog.snapshot()).unwrap_or_default(),
        logs,
    })
}

/// The result of [`apply`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Applied {
    pub node: NodeId,
    /// `false` if the plan had been applied before.
    pub changed: bool,
}

/// Moves a survivor's data directory to the plan's cluster, or only checks that this is possible. It may be repeated at any time.
///
/// # Errors
/// See [`RebuildError`].
pub fn apply(root: &Path, plan: &RebuildPlan, validate_only: bool) -> Result<Applied, RebuildError> {
    let mut directory = Directory::open(root)?;
    let (node, found) = (directory.home.node_id, directory.home.cluster_id);
    let cluster_id = Uuid::parse_str(&plan.new_cluster).map_err(|_| PlanError::Corrupt)?;
    if found == cluster_id {
        return Ok(Applied { node, changed: false });
    }
    if found.to_string() != plan.old_cluster {
        return Err(RebuildError::OtherCluster { planned: plan.old_cluster.clone(), found });
    }
    let catalog = Catalog::restore(&plan.catalog).map_err(PlanError::from)?;
    let survivors = || catalog.members().filter(|member| !member.removing);
    let own = survivors().find(|member| member.uuid == directory.folder.identity().node_uuid);
    let control = own.ok_or(RebuildError::NotASurvivor { node })?.control;
    let record = directory.meta.partitions().get(&CONTROL).cloned().unwrap_or_default();
    if record.replica_id != control.0 {
        check_complete(root, &directory.home, &directory.meta)?;
        if directory.control()?.is_some_and(|(log, _)| log.position() > plan.source.position()) {
            return Err(RebuildError::Outdated { node });
        }
    }
    if !validate_only {
        let ids = || survivors().map(|member| member.control.0);
        let (voters, learners) = (ids().take(CONTROL_VOTERS).collect(), ids().skip(CONTROL_VOTERS).collect());
        let generation = Generation {
            replica: control,
            index: Index(plan.source.last_index + CONTROL_ENTRIES_LEFT_OUT),
            term: Term(plan.source.last_term + 1),
            append_time: plan.source.append_time,
            voters: Voters { voters, learners, ..Voters::default() },
            catalog: plan.catalog.clone(),
        };
        generation.write(&directory.fs, root, directory.meta).map_err(RebuildError::Disk)?;
        let contacts = survivors().map(|member| (member.id, member.peer_address.clone())).collect();
        directory.folder.replace_home(Home {
            cluster_id,
            node_id: node,
            control,
            founders: Vec::new(),
            contacts,
        })?;
    }
    Ok(Applied { node, changed: true })
}

/// Rejects a data directory that has the new cluster's control log, but still the old cluster's identity.
pub(super) fn check_complete(root: &Path, home: &Home, meta: &MetaLog) -> Result<(), RebuildError> {
    match meta.partitions().get(&CONTROL) {
        Some(record) if record.replica_id > home.control.0 => {
            Err(RebuildError::Interrupted { root: root.to_owned() })
        }
        _ => Ok(()),
    }
}

impl Directory {
    fn open(root: &Path) -> Result<Directory, RebuildError> {
        let no_member = || RebuildError::NoMember { root: root.to_owned() };
        // Opening would create a missing directory.
        let known = Identity::read(root)?.ok_or_else(no_member)?;
        let folder = Folder::open(root, known.node_uuid).map_err(|error| match error {
            FolderError::InUse { root, .. } => RebuildError::InUse { root },
            other => other.into(),
        })?;
        let home = folder.identity().home.clone().ok_or_else(no_member)?;
        let fs: Arc<dyn Fs> = Arc::new(DiskFs);
        let replayed = journal::replay(&fs, root)?;
        let mut meta = MetaLog::open(Arc::clone(&fs), root).map_err(|error| match error.is_lost() {
            true => RebuildError::MetaLost { root: root.to_owned() },
            false => error.into(),
        })?;
        replayed.finish(&mut meta)?;
        Ok(Directory { fs, folder, home, meta })
    }

    /// Describes one replica. Also returns its log, if that is usable.
    fn report(
        &mut self,
        id: PartitionId,
        record: &PartitionMeta,
    ) -> Result<(LogReport, Option<Recovered>), RebuildError> {
        let mut report = LogReport {
            topic_id: id.topic.as_bytes().to_vec(),
            partition: id.partition,
            replica: record.replica_id,
            removed: record.removed,
            head: record.head.clone(),
            voters: record.voters.clone().unwrap_or_default(),
            ..LogReport::default()
        };
        if record.removed {
            return Ok((report, None));
        }
        let root = self.folder.root();
        let log = match Log::open(Arc::clone(&self.fs), root, id, record, initial_log_config()) {
            Ok(log) => log,
            Err(error) if id == CONTROL && error.is_unread() => return Err(unreadable(error)),
            Err(_) => return Ok((report, None)),
        };
        let may_come_back = log.unread_end && record.is_alone();
        if log.lost_end && !may_come_back && record.durable_index <= log.last_index.0 {
            // Otherwise the broker would not notice any more that entries are missing, and would let the replica vote.
            self.meta.note_lost_end(id)?;
        }
        if log.state(&*self.fs, root, id, record).is_err() {
            return Ok((report, None));
        }
        // A log that began with a snapshot may end before the snapshot's last command.
        (report.last_term, report.last_index) =
            (log.last_term.0, log.last_index.0).max((record.snapshot_term, record.snapshot_index));
        (report.intact, report.next_offset, report.append_time) =
            (!log.lost_end, log.next_offset.0, log.append_time);
        Ok((report, Some(log)))
    }

    /// The control log, and the catalog at its end; `None` if it is lost or empty.
    fn control(&mut self) -> Result<Option<(LogReport, Catalog)>, RebuildError> {
        let Some(record) = self.meta.partitions().get(&CONTROL).cloned() else { return Ok(None) };
        let (report, Some(log)) = self.report(CONTROL, &record)? else { return Ok(None) };
        let snapshot = log.state(&*self.fs, self.folder.root(), CONTROL, &record).map_err(unreadable)?;
        let mut catalog =
            snapshot.as_deref().map(Catalog::restore).transpose().map_err(unreadable)?.unwrap_or_default();
        for entry in log.commands.iter().chain(&log.control).filter(|entry| entry.kind == Kind::Command) {
            catalog.apply(Command::decode(&entry.payload).map_err(unreadable)?);
        }
        let has_members = catalog.members().len() > 0;
        Ok(has_members.then_some((report, catalog)))
    }
}

fn unreadable(error: impl ToString) -> RebuildError {
    RebuildError::Unreadable { why: error.to_string() }
}
