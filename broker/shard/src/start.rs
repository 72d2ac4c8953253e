//! Recovers a data directory before its shards exist, for the server and for the simulator.
//!
//! The steps are [`Start::open_meta`], [`Start::open_log`] for each of the [`listed_logs`], and [`Start::check_control`]. The
//! caller provides the threads, and requests a new replica of the control partition from the cluster if a step requires one.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, PartitionId};
use caudal_broker_log::journal::{self, ReplayError, Replayed};
use caudal_broker_log::{Fatal, Fs, Log, LogConfig, MetaLog, OpenError, PartitionMeta, Recovered, meta};
use caudal_broker_node::{Identity, shard_of};
use caudal_broker_state::TopicConfig;

use crate::control_rebuild::{Alone, Logs, why_lost};

/// A data directory that is being recovered.
pub struct Start {
    pub fs: Arc<dyn Fs>,
    pub root: PathBuf,
}

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Journal(#[from] ReplayError),
    #[error(transparent)]
    Meta(#[from] meta::Error),
    #[error(transparent)]
    Disk(#[from] Fatal),
    #[error("cannot read the cluster metadata: {why}")]
    Unread { why: String },
}

/// The meta log as a start finds it.
pub struct FoundMeta<'a> {
    start: &'a Start,
    replayed: Replayed,
    /// `None` if it has lost records.
    intact: Option<MetaLog>,
    needs_new_control: bool,
}

/// The state of this broker's replica of the control partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Control {
    Unchanged,
    /// It was damaged on a broker that never had peers.
    Rebuilt,
    /// The cluster must replace it before the broker takes part.
    Lost,
}

impl Start {
    /// Replays the journal, and reads the meta log. `has_peers` is whether the address of another broker is known.
    ///
    /// # Errors
    /// The disk fails, or records are lost that only an unknown broker could make up for.
    pub fn open_meta(&self, rewrite_bytes: u64, has_peers: bool) -> Result<FoundMeta<'_>, StartError> {
        let replayed = journal::replay(&self.fs, &self.root)?;
        let error = match MetaLog::open_with(Arc::clone(&self.fs), &self.root, rewrite_bytes) {
            Err(error) if error.is_lost() => error,
            opened => {
                return Ok(FoundMeta {
                    start: self,
                    replayed,
                    intact: Some(opened?),
                    needs_new_control: false,
                });
            }
        };
        let was_alone = MetaLog::was_alone(&*self.fs, &self.root);
        if was_alone {
            tracing::error!(
                "{error}; this broker has never had peers, so it continues with the contents of its logs"
            );
        } else if has_peers {
            tracing::error!(
                "{error}; the replicas on this broker are taken out of service and will be replaced"
            );
        } else {
            return Err(error.into());
        }
        Ok(FoundMeta { start: self, replayed, intact: None, needs_new_control: !was_alone })
    }

    /// Recovers one log. Any number of threads may call this at a time.
    pub fn open_log(&self, partition: PartitionId, record: &PartitionMeta) -> OpenedLog {
        let log = Log::open(Arc::clone(&self.fs), &self.root, partition, record, initial_log_config());
        if let Err(error) = &log {
            tracing::error!(%partition, "cannot open the log: {error}");
        }
        OpenedLog { partition, record: record.clone(), log }
    }

    /// Decides whether the replica of the control partition may take part, and rebuilds it if no other broker ever had one.
    ///
    /// # Errors
    /// Its log exists but cannot be read, or a write fails.
    pub fn check_control(
        &self,
        mut meta: MetaLog,
        logs: &mut [Logs],
        identity: &Identity,
        has_peers: bool,
        now_ms: i64,
    ) -> Result<(MetaLog, Control), StartError> {
        note_exact_marks(&meta, logs);
        if let Some(why) = unread_control(logs) {
            return Err(StartError::Unread { why });
        }
        if MetaLog::was_alone(&*self.fs, &self.root) {
            return self.rebuild_control(meta, logs, identity, now_ms);
        }
        let Some(why) = why_lost(&*self.fs, &self.root, identity.control, logs).filter(|_| has_peers) else {
            return Ok((meta, Control::Unchanged));
        };
        tracing::error!(
            "this broker's log of the control partition is lost: {why}; restoring it from the other brokers"
        );
        meta.note_lost_control()?;
        Ok((meta, Control::Lost))
    }

    fn rebuild_control(
        &self,
        meta: MetaLog,
        logs: &mut [Logs],
        identity: &Identity,
        now_ms: i64,
    ) -> Result<(MetaLog, Control), StartError> {
        let alone = Alone { fs: &self.fs, root: &self.root, identity, logs, deleted: meta.deleted(), now_ms };
        let Some((why, catalog)) = alone.what_is_left() else {
            return match why_lost(&*self.fs, &self.root, identity.control, logs) {
                // Nothing is lost: a newer release wrote the log, or this user may not read it.
                Some(why) => Err(StartError::Unread { why }),
                None => Ok((meta, Control::Unchanged)),
            };
        };
        tracing::error!(
            "the control partition's log is damaged: {why}; this broker has never had peers, so it \
             rebuilds its topics from the remaining metadata and their logs; retention is suspended for \
             each topic until you set it again"
        );
        let meta = alone.rebuild(catalog, meta)?;
        if let Some(record) = meta.partitions().get(&PartitionId::CONTROL) {
            self.open_log(PartitionId::CONTROL, record).add_to(logs);
        }
        Ok((meta, Control::Rebuilt))
    }
}

impl FoundMeta<'_> {
    /// Whether the cluster must replace this broker's replica of the control partition before [`FoundMeta::finish`], which
    /// erases the evidence that its votes are lost.
    pub fn needs_new_control(&self) -> bool {
        self.needs_new_control
    }

    /// Creates a new meta log if records are lost, and completes the journal's replay.
    ///
    /// # Errors
    /// The disk fails.
    pub fn finish(self) -> Result<MetaLog, StartError> {
        let Start { fs, root } = self.start;
        let mut meta = match self.intact {
            Some(meta) => meta,
            None => MetaLog::begin_anew(Arc::clone(fs), root, !self.needs_new_control)?,
        };
        self.replayed.finish(&mut meta)?;
        Ok(meta)
    }
}

/// A recovered log, or the error that its shard gets instead.
pub struct OpenedLog {
    partition: PartitionId,
    record: PartitionMeta,
    log: Result<Recovered, OpenError>,
}

impl OpenedLog {
    /// `logs` has one element for each shard.
    pub fn add_to(self, logs: &mut [Logs]) {
        let shard = shard_of(self.partition, logs.len() as u32);
        logs[shard.0 as usize].insert(self.partition, (self.record, self.log));
    }
}

/// The logs that a start opens.
pub fn listed_logs(meta: &MetaLog) -> impl Iterator<Item = (&PartitionId, &PartitionMeta)> {
    meta.partitions().iter().filter(|(_, record)| !record.removed)
}

/// The append time of the newest entry of each log.
pub fn newest_dates(logs: &[Logs]) -> Vec<i64> {
    let recovered = logs.iter().flat_map(BTreeMap::values).filter_map(|(_, log)| log.as_ref().ok());
    recovered.filter(|log| log.last_index > Index(0)).map(|log| log.append_time).collect()
}

/// After a graceful shutdown, damage in a log is no reason to doubt its tail.
fn note_exact_marks(meta: &MetaLog, logs: &mut [Logs]) {
    for (partition, (_, log)) in logs.iter_mut().flatten() {
        if let Ok(recovered) = log {
            recovered.is_mark_exact = meta.was_closed(*partition);
        }
    }
}

/// Why this broker's replica of the control partition cannot be read, although nothing says that it is lost. Without the list
/// of topics no partition can be opened.
fn unread_control(logs: &[Logs]) -> Option<String> {
    let (_, log) = logs.iter().find_map(|logs| logs.get(&PartitionId::CONTROL))?;
    log.as_ref().err().filter(|error| error.is_unread()).map(ToString::to_string)
}

/// The configuration until the topic's own is known: the shard sets that before it writes anything.
pub fn initial_log_config() -> LogConfig {
    let built_in = TopicConfig::default();
    LogConfig { segment_bytes: built_in.segment_bytes, segment_ms: built_in.segment_ms }
}
