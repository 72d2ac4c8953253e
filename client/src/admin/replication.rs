//! Raises the replication factor of topics, with one move for each partition.
//!
//! No plan is stored. The client plans from the cluster's state, and again whenever that state has changed, until no partition
//! lacks replicas. An interrupted run can therefore be repeated, and partitions that are added meanwhile are included.

mod plan;
mod survey;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use caudal_proto::v1::Reason;

pub use self::plan::ReplicaMove;
use self::plan::{Stage, nodes_of, stage, takes_replicas};
use super::{Admin, MoveOptions, NodeState, PartitionScope, PartitionState, RunMode};
use crate::clock;
use crate::config::{
    REPLICATION_DOWN_GRACE, REPLICATION_PATIENCE, REPLICATION_PAUSE, REPLICATION_PAUSE_PER_POLL,
    REPLICATION_RATE, REPLICATION_SLOT_BYTES, REPLICATION_SLOTS, REPLICATION_SLOTS_PER_MOVE,
};
use crate::error::{Error, ErrorKind};

/// A plan to raise the replication factor of topics, which [`Replication::advance`] carries out. If it is dropped, the moves
/// that have started continue, and no others start.
#[derive(Debug)]
#[must_use = "nothing changes until `advance` is called"]
pub struct Replication {
    admin: Admin,
    /// `None` selects all topics.
    topics: Option<BTreeSet<String>>,
    replicas: usize,
    pending: Vec<Pending>,
    deferred: usize,
    finished: usize,
    has_started: bool,
    pause: Duration,
}

/// How far a [`Replication`] is.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicationProgress {
    /// The partitions whose moves have finished.
    pub finished: usize,
    /// The partitions that are moving, or have yet to move.
    pub remaining: usize,
    /// The brokers that are down, and for which moves wait.
    pub down_nodes: Vec<i32>,
}

/// A move that has not finished.
#[derive(Debug)]
struct Pending {
    planned: ReplicaMove,
    /// When it was requested, if no poll has shown it yet.
    requested: Option<Instant>,
}

impl Pending {
    fn has_started(&self) -> bool {
        self.planned.in_progress || self.requested.is_some()
    }

    fn slots(&self) -> u64 {
        self.planned.bytes.div_ceil(REPLICATION_SLOT_BYTES).clamp(1, REPLICATION_SLOTS_PER_MOVE)
    }

    fn waits_for(&self, nodes: &[i32]) -> bool {
        self.planned.to.iter().any(|node| nodes.contains(node))
    }
}

impl Admin {
    /// Raises the replication factor of these topics, or of all topics, to 3 or 5, and waits until every partition has that many
    /// replicas. Partitions that have more keep them. Repeat the call to resume after an interruption.
    ///
    /// There is no time limit: a move waits for a broker that goes down. Use [`Admin::plan_replication`] to follow the progress.
    ///
    /// ```no_run
    /// # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
    /// client.admin().replicate_topics(Some(&["orders"]), 3).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As for [`Admin::plan_replication`] and [`Replication::advance`].
    pub async fn replicate_topics(&self, topics: Option<&[&str]>, replicas: i32) -> Result<(), Error> {
        let mut replication = self.plan_replication(topics, replicas).await?;
        while replication.advance().await?.is_some() {}
        Ok(())
    }

    /// Chooses the brokers for [`Admin::replicate_topics`], and changes nothing. Requires the permissions to describe and alter
    /// the cluster.
    ///
    /// # Errors
    /// `NotFound`; `Denied`; `Invalid` if the factor is not 3 or 5, if too few brokers can accept a replica, or if an existing
    /// replica is on a broker that is down or being removed.
    pub async fn plan_replication(
        &self,
        topics: Option<&[&str]>,
        replicas: i32,
    ) -> Result<Replication, Error> {
        if !matches!(replicas, 3 | 5) {
            let message = format!("invalid replication factor {replicas}: it can be raised only to 3 or 5");
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        let mut replication = Replication {
            admin: self.clone(),
            topics: topics.map(|names| names.iter().map(|name| (*name).to_owned()).collect()),
            replicas: replicas.unsigned_abs() as usize,
            pending: Vec::new(),
            deferred: 0,
            finished: 0,
            has_started: false,
            pause: Duration::ZERO,
        };
        replication.plan().await?;
        // This checks the permission to move partitions.
        if let Some(first) = replication.moves().find(|planned| !planned.in_progress) {
            self.move_partition(&first.topic, first.partition, &first.to, RunMode::ValidateOnly).await?;
        }
        Ok(replication)
    }
}

impl Replication {
    /// The moves that have not finished.
    pub fn moves(&self) -> impl Iterator<Item = &ReplicaMove> {
        self.pending.iter().map(|pending| &pending.planned)
    }

    /// How many further partitions must first finish a move to fewer replicas.
    pub fn deferred(&self) -> usize {
        self.deferred
    }

    /// Whether any move has begun, so that an error may leave the topics partly changed.
    pub fn has_started(&self) -> bool {
        self.has_started
    }

    /// Pauses briefly, checks the moves, and starts further ones. Returns `None` once every partition has its replicas.
    ///
    /// # Errors
    /// `Invalid` if something else has cancelled a move; as for [`Admin::plan_replication`] if the cluster has changed; or no
    /// broker or controller has responded for a minute.
    pub async fn advance(&mut self) -> Result<Option<ReplicationProgress>, Error> {
        let deadline = clock::now() + self.pause + REPLICATION_PATIENCE;
        loop {
            tokio::time::sleep(self.pause).await;
            self.pause = REPLICATION_PAUSE;
            match self.step().await {
                Err(error) if is_transient(&error) && clock::now() < deadline => {}
                outcome => return outcome,
            }
        }
    }

    /// Replaces the pending moves with a plan for the cluster's current state.
    async fn plan(&mut self) -> Result<(), Error> {
        let deadline = clock::now() + REPLICATION_DOWN_GRACE;
        let plan = loop {
            let survey = survey::collect(&self.admin, self.topics.as_ref(), self.replicas).await?;
            let has_outage = survey.nodes.iter().any(|node| !node.up);
            match plan::plan(&survey, self.topics.as_ref(), self.replicas) {
                Err(_) if has_outage && clock::now() < deadline => {
                    tokio::time::sleep(REPLICATION_PAUSE).await
                }
                plan => break plan?,
            }
        };
        self.pending = plan.moves.into_iter().map(|planned| Pending { planned, requested: None }).collect();
        self.deferred = plan.deferred;
        self.has_started |= self.pending.iter().any(Pending::has_started);
        Ok(())
    }

    async fn step(&mut self) -> Result<Option<ReplicationProgress>, Error> {
        let began = clock::now();
        let nodes = self.admin.describe_cluster().await?.nodes;
        let placements = self.admin.partition_states(PartitionScope::UserTopics).await?;
        self.pause = self.pause.max((clock::now() - began) * REPLICATION_PAUSE_PER_POLL);

        let is_current = self.check_moves(&nodes, &placements)?;
        let mut down_nodes: Vec<i32> =
            nodes.iter().filter(|node| !node.up).map(|node| node.node_id).collect();
        if is_current && !self.pending.is_empty() {
            self.start_moves(&down_nodes).await?;
        } else {
            // Only a new plan proves that the work is complete: partitions may have been added.
            self.plan().await?;
        }
        down_nodes.retain(|node| self.moves().any(|planned| planned.to.contains(node)));
        let remaining = self.pending.len() + self.deferred;
        Ok((remaining > 0).then_some(ReplicationProgress { finished: self.finished, remaining, down_nodes }))
    }

    /// Removes the moves that have finished. Returns whether the others still fit the cluster's state.
    fn check_moves(&mut self, nodes: &[NodeState], placements: &[PartitionState]) -> Result<bool, Error> {
        let by_name: BTreeMap<(&str, i32), &PartitionState> =
            placements.iter().map(|it| ((it.topic.as_str(), it.partition), it)).collect();
        let mut is_current = true;
        let mut cancelled = None;
        self.pending.retain_mut(|pending| {
            let planned = &mut pending.planned;
            let Some(placement) = by_name.get(&(planned.topic.as_str(), planned.partition)).copied() else {
                is_current = false;
                return false;
            };
            let is_overdue = pending.requested.is_some_and(|at| clock::now() - at > REPLICATION_PATIENCE);
            match stage(placement, self.replicas) {
                Stage::Complete => {
                    self.finished += 1;
                    return false;
                }
                Stage::Moving => {
                    // A repair may have replaced one of the brokers.
                    planned.to.clone_from(&placement.moving_to);
                    planned.in_progress = true;
                    pending.requested = None;
                }
                _ if planned.in_progress || is_overdue => {
                    cancelled = Some(format!("{}:{}", planned.topic, planned.partition));
                }
                // The broker that responded has yet to learn of the move.
                _ if pending.requested.is_some() => {}
                Stage::Deferred => is_current = false,
                Stage::Lacking => is_current &= can_start(planned, placement, nodes),
            }
            true
        });
        match cancelled {
            Some(name) => {
                let message =
                    format!("the move of {name} was cancelled or replaced, so no further moves start");
                Err(Error::new(ErrorKind::Invalid, message))
            }
            None => Ok(is_current),
        }
    }

    /// Starts moves while there are free slots. A move that waits for a broker takes none, so that it cannot block the others.
    async fn start_moves(&mut self, down_nodes: &[i32]) -> Result<(), Error> {
        let mut used_slots = 0;
        let mut unfinished_topics = BTreeSet::new();
        for pending in &self.pending {
            if pending.has_started() && !pending.waits_for(down_nodes) {
                used_slots += pending.slots();
            }
            if pending.planned.partition != 0 {
                unfinished_topics.insert(pending.planned.topic.clone());
            }
        }
        for pending in &mut self.pending {
            let ReplicaMove { topic, partition, to, .. } = &pending.planned;
            // Brokers report the replicas of partition 0 as the topic's replication factor, so it moves last.
            let is_too_early = *partition == 0 && unfinished_topics.contains(topic);
            if pending.has_started() || pending.waits_for(down_nodes) || is_too_early {
                continue;
            }
            used_slots += pending.slots();
            if used_slots > REPLICATION_SLOTS {
                break;
            }
            self.has_started = true;
            let response = self
                .admin
                .move_partition(topic, *partition, to, MoveOptions::at_rate(REPLICATION_RATE))
                .await;
            match response {
                // The next poll shows what has happened to the partition.
                Err(error) if matches!(error.reason(), Some(Reason::MoveUnderWay | Reason::UnknownTopic)) => {
                }
                response => response?,
            }
            pending.requested = Some(clock::now());
        }
        Ok(())
    }
}

/// Whether the partition is where it was when its move was planned, and the brokers still accept that move.
fn can_start(planned: &ReplicaMove, placement: &PartitionState, nodes: &[NodeState]) -> bool {
    let accepts = |id: &i32| {
        let node = nodes.iter().find(|node| node.node_id == *id);
        node.is_some_and(|node| if planned.from.contains(id) { !node.removing } else { takes_replicas(node) })
    };
    nodes_of(placement) == planned.from && planned.to.iter().all(accepts)
}

/// Whether another attempt may succeed. If a move has started despite the error, the next poll shows it.
fn is_transient(error: &Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::Busy | ErrorKind::TimedOut | ErrorKind::Unreachable | ErrorKind::UnknownOutcome
    )
}
