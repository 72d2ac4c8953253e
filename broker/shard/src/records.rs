//! What a shard has of each partition: one record, with the state of its log and the topic's configuration.
//!
//! ```text
//!   Absent ──▶ Creating ──▶ Open ──▶ Restarting ──▶ Open       a leader's snapshot replaces the log
//!   Found ────────────────▶ Open ──▶ TakingOver ──▶ Open       another replica id takes it over
//!                           Open ──▶ Reopening ───▶ Open       it is recovered again once its jobs are done
//! ```
//!
//! A log that was found, or is restarting or reopening, can be taken over too, and a deletion makes any log absent.

use std::sync::Arc;

use caudal_broker_base::by_partition::{PartitionMap, PartitionSet};
use caudal_broker_base::ids::{PartitionId, ReplicaId};
use caudal_broker_log::{OpenError, PartitionMeta, Recovered};
use caudal_broker_state::TopicConfig;

use super::adoption::Adopting;
use super::log_restarts::RestartingLog;
use super::successors::TakeOver;
use super::{Creating, OpenLog};

/// The state of a partition's log.
#[derive(Default)]
pub(super) enum LogState {
    #[default]
    Absent,
    Found(Box<Found>),
    Creating(Box<Creating>),
    Open(Box<OpenLog>),
    Restarting(Box<RestartingLog>),
    TakingOver(Box<TakeOver>),
    Reopening(Box<PartitionMeta>),
}

/// A log that the meta log has a record of, and that no replica uses: not yet, or because it cannot be opened.
pub(super) struct Found {
    pub(super) meta: PartitionMeta,
    pub(super) log: Result<Recovered, OpenError>,
}

/// A partition's topic, as the state machine last gave it.
#[derive(Clone)]
pub(super) struct Topic {
    pub(super) name: Arc<str>,
    pub(super) config: Arc<TopicConfig>,
}

#[derive(Default)]
struct Record {
    log: LogState,
    /// `None` until the state machine has asked for the log.
    topic: Option<Topic>,
    /// A successor that waits for the remote store. Its predecessor's log stays as it is meanwhile.
    adopting: Option<Box<Adopting>>,
}

/// The records of a shard. `get`, `get_mut` and `iter` see only open logs, which is what nearly all callers want.
#[derive(Default)]
pub(super) struct Records {
    all: PartitionMap<Record>,
    /// Invariant: these are the logs that are being created, restarted, reopened or taken over. Each round looks at them.
    changing: PartitionSet,
}

impl LogState {
    pub(super) fn found(meta: PartitionMeta, log: Result<Recovered, OpenError>) -> LogState {
        LogState::Found(Box::new(Found { meta, log }))
    }

    /// The replica that is on the disk, or is taking over what is there.
    pub(super) fn replica(&self) -> Option<ReplicaId> {
        match self {
            LogState::Absent | LogState::Creating(_) => None,
            LogState::Found(found) => Some(ReplicaId(found.meta.replica_id)),
            LogState::Open(open) => Some(ReplicaId(open.meta.replica_id)),
            LogState::Restarting(restarting) => Some(restarting.replica()),
            LogState::TakingOver(taking_over) => Some(taking_over.replica()),
            LogState::Reopening(meta) => Some(ReplicaId(meta.replica_id)),
        }
    }
}

/// Declares the accessors of one state: to change it in place, and to take it out, which leaves the log absent.
macro_rules! accessors {
    ($($state:ident: $type:ty, $get:ident, $take:ident;)*) => {$(
        pub(super) fn $get(&mut self, partition: &PartitionId) -> Option<&mut $type> {
            let LogState::$state(state) = &mut self.all.get_mut(partition)?.log else { return None };
            Some(state)
        }

        pub(super) fn $take(&mut self, partition: &PartitionId) -> Option<$type> {
            self.$get(partition)?;
            let LogState::$state(state) = self.set(*partition, LogState::Absent) else { return None };
            Some(*state)
        }
    )*};
}

impl Records {
    accessors! {
        Open: OpenLog, get_mut, take_open;
        Found: Found, found_mut, take_found;
        Creating: Creating, creating_mut, take_creating;
        Restarting: RestartingLog, restarting_mut, take_restarting;
        TakingOver: TakeOver, taking_over_mut, take_taking_over;
        Reopening: PartitionMeta, reopening_mut, take_reopening;
    }

    pub(super) fn state(&self, partition: &PartitionId) -> &LogState {
        self.all.get(partition).map_or(&LogState::Absent, |record| &record.log)
    }

    /// Returns the state before.
    pub(super) fn set(&mut self, partition: PartitionId, state: LogState) -> LogState {
        match state {
            LogState::Creating(_)
            | LogState::Restarting(_)
            | LogState::TakingOver(_)
            | LogState::Reopening(_) => {
                self.changing.insert(partition);
            }
            LogState::Absent | LogState::Found(_) | LogState::Open(_) => self.changing.remove(&partition),
        }
        std::mem::replace(&mut self.record(partition).log, state)
    }

    pub(super) fn get(&self, partition: &PartitionId) -> Option<&OpenLog> {
        let LogState::Open(open) = self.state(partition) else { return None };
        Some(open)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&PartitionId, &OpenLog)> {
        self.all.iter().filter_map(|(partition, record)| match &record.log {
            LogState::Open(open) => Some((partition, &**open)),
            _ => None,
        })
    }

    pub(super) fn open_partitions(&self) -> Vec<PartitionId> {
        self.iter().map(|(partition, _)| *partition).collect()
    }

    pub(super) fn found(&self) -> impl Iterator<Item = (PartitionId, &Found)> {
        self.all.iter().filter_map(|(partition, record)| match &record.log {
            LogState::Found(found) => Some((*partition, &**found)),
            _ => None,
        })
    }

    /// The logs that are being created, restarted, reopened or taken over.
    pub(super) fn changing(&self) -> Vec<PartitionId> {
        self.changing.iter().collect()
    }

    pub(super) fn assign(&mut self, partition: PartitionId, topic: Topic) {
        self.record(partition).topic = Some(topic);
    }

    /// A log that opens later does so with this configuration, whatever it is waiting for.
    pub(super) fn configure(&mut self, partition: &PartitionId, config: &Arc<TopicConfig>) {
        if let Some(topic) = self.all.get_mut(partition).and_then(|record| record.topic.as_mut()) {
            topic.config = Arc::clone(config);
        }
    }

    pub(super) fn topic(&self, partition: &PartitionId) -> Topic {
        let topic = self.all.get(partition).and_then(|record| record.topic.clone());
        topic.expect("invariant: a log is opened only after the state machine has asked for it")
    }

    pub(super) fn adopting_mut(&mut self, partition: &PartitionId) -> Option<&mut Adopting> {
        self.all.get_mut(partition)?.adopting.as_deref_mut()
    }

    pub(super) fn set_adopting(&mut self, partition: PartitionId, adopting: Option<Adopting>) {
        self.record(partition).adopting = adopting.map(Box::new);
    }

    pub(super) fn adoptions(&mut self) -> impl Iterator<Item = &mut Adopting> {
        self.all.values_mut().filter_map(|record| record.adopting.as_deref_mut())
    }

    /// Removes the record of a partition that has no log, and waits for none.
    pub(super) fn forget_if_absent(&mut self, partition: &PartitionId) {
        if self
            .all
            .get(partition)
            .is_some_and(|it| matches!(it.log, LogState::Absent) && it.adopting.is_none())
        {
            self.all.remove(partition);
        }
    }

    fn record(&mut self, partition: PartitionId) -> &mut Record {
        self.all.get_or_insert_with(partition, Record::default)
    }
}
