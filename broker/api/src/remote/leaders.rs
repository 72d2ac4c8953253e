//! Sends the items of a call to the leaders of their partitions, and follows the leaders through elections.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_proto::rpc::Call;
use caudal_proto::v1::{PartitionError, Reason};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::timeout;

use super::{is_read, outages};
use crate::RequestContext;
use crate::errors::{Failed, Refusal};
use crate::limits::{ELECTION_WAIT_MS, FORWARD_MS, QUERY_MS, RELAY_PAUSE_MS};

/// When a call that may have arrived is made again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    Never,
    /// Its connection has failed or its broker is dead. A former leader that is merely slow still reports what it has done.
    IfLost,
    /// Also as soon as there is a new leader.
    OnNewLeader,
}

impl Repeat {
    pub(super) fn of(call: &Call) -> Repeat {
        match call.is_repeatable {
            true if is_read(call) => Repeat::OnNewLeader,
            true => Repeat::IfLost,
            false => Repeat::Never,
        }
    }

    /// Whether an item is sent again after its leader has responded with an error.
    pub(crate) fn follows_item(self, reason: Reason) -> bool {
        // This broker knows the partition, so the other one is a moment behind.
        matches!(reason, Reason::UnknownTopicId | Reason::UnknownPartition) || self.follows(reason)
    }

    fn follows(self, reason: Reason) -> bool {
        match reason {
            Reason::NotLeader | Reason::NotCoordinator | Reason::LeaderNotReady | Reason::ShuttingDown => {
                true
            }
            Reason::UnknownOutcome | Reason::TimedOut => self != Repeat::Never,
            _ => false,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy {
    repeat: Repeat,
    /// Limits the whole call.
    wait: Duration,
    /// The same for the items that this broker serves.
    local_wait: Duration,
    /// How long attempts are made after the first failure.
    retry: Duration,
}

impl Policy {
    /// For a read whose response can say what is missing.
    pub(crate) const QUERY: Policy =
        Policy { wait: Duration::from_millis(QUERY_MS), ..Policy::forward(Repeat::OnNewLeader) };

    pub(super) const fn forward(repeat: Repeat) -> Policy {
        Policy::new(repeat, Duration::from_millis(FORWARD_MS), Duration::from_millis(ELECTION_WAIT_MS))
    }

    pub(crate) const fn new(repeat: Repeat, wait: Duration, retry: Duration) -> Policy {
        Policy { repeat, wait, local_wait: wait, retry }
    }
}

/// A call with an item for each of `partitions`.
pub(crate) struct Leaders<'a, S, T> {
    pub(crate) context: &'a RequestContext,
    pub(crate) partitions: &'a [PartitionId],
    pub(crate) policy: Policy,
    /// Makes one attempt on another broker, or else on this one. Returns an outcome for each item at the given indexes.
    pub(crate) send: S,
    /// The error in an item's outcome.
    pub(crate) error: fn(&T) -> Option<&PartitionError>,
}

/// The outcomes of some items, with their indexes.
type Outcomes<T> = Vec<(usize, Result<T, Failed>)>;

impl<S, F, T> Leaders<'_, S, T>
where
    S: Fn(Option<NodeId>, Vec<usize>) -> F,
    F: Future<Output = Result<Vec<T>, Failed>>,
{
    /// The last outcome of each item, in order. A broker that shuts down repeats nothing.
    pub(crate) async fn all(&self) -> Vec<Result<T, Failed>> {
        let (clock, pause) = (self.context.clock, Duration::from_millis(RELAY_PAUSE_MS));
        let (began, mut until) = (clock.micros(), self.policy.wait);
        let elapsed = || Duration::from_micros(clock.micros() - began);

        let mut outcomes = self.attempt((0..self.partitions.len()).collect(), Duration::ZERO, false).await;
        outcomes.sort_by_key(|(index, _)| *index);
        loop {
            let failed = outcomes.iter().filter(|(index, outcome)| self.may_repeat(*index, outcome));
            let pending: Vec<usize> = failed.map(|(index, _)| *index).collect();
            if pending.is_empty() {
                break;
            }

            // A write that is begun at the last moment would only get an unknown outcome.
            until = until.min(elapsed().saturating_add(self.policy.retry));
            if elapsed() + 4 * pause > until || timeout(pause, self.context.stopping()).await.is_ok() {
                break;
            }
            for (index, outcome) in self.attempt(pending, elapsed(), false).await {
                outcomes[index].1 = outcome;
            }
        }
        outcomes.into_iter().map(|(_, outcome)| outcome).collect()
    }

    /// Makes one attempt, and returns the outcomes that are known first.
    pub(crate) async fn first(&self) -> Outcomes<T> {
        self.attempt((0..self.partitions.len()).collect(), Duration::ZERO, true).await
    }

    async fn attempt(&self, indexes: Vec<usize>, elapsed: Duration, first_only: bool) -> Outcomes<T> {
        if let [index] = indexes[..]
            && let Ok(leader) = self.context.live_leader(self.partitions[index])
        {
            return self.call(leader, indexes, elapsed).await;
        }
        Box::pin(self.attempt_at_each(indexes, elapsed, first_only)).await
    }

    async fn attempt_at_each(&self, indexes: Vec<usize>, elapsed: Duration, first_only: bool) -> Outcomes<T> {
        let (mut outcomes, mut by_leader) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        let mut steps = self.context.steps();
        for index in indexes {
            steps.item().await;
            match self.context.live_leader(self.partitions[index]) {
                Ok(leader) => by_leader.entry(leader).or_default().push(index),
                Err(refusal) => outcomes.push((index, Err(refusal.into()))),
            }
        }
        let mut calls: FuturesUnordered<_> =
            by_leader.into_iter().map(|(leader, indexes)| self.call(leader, indexes, elapsed)).collect();
        while (outcomes.is_empty() || !first_only)
            && let Some(more) = calls.next().await
        {
            outcomes.extend(more);
        }
        outcomes
    }

    async fn call(&self, leader: NodeId, indexes: Vec<usize>, elapsed: Duration) -> Outcomes<T> {
        let (context, Policy { repeat, wait, local_wait, .. }) = (self.context, self.policy);
        let lost = || {
            Failed::Here(if repeat == Repeat::Never { Refusal::UnknownOutcome } else { Refusal::TimedOut })
        };
        let is_futile = || {
            let mut leaders = indexes.iter().filter_map(|at| context.views.leader(self.partitions[*at]).0);
            context.is_dead(leader) || (repeat == Repeat::OnNewLeader && leaders.any(|now| now != leader))
        };
        let other = Some(leader).filter(|node| Some(*node) != context.views.node());
        let calling = pin!((self.send)(other, indexes.clone()));
        let response = match other {
            Some(_) => timeout(wait.saturating_sub(elapsed), outages::unless(is_futile, calling))
                .await
                .ok()
                .flatten(),
            None => timeout(local_wait.saturating_sub(elapsed), calling).await.ok(),
        };
        let mut outcomes = response.unwrap_or_else(|| Err(lost())).map(Vec::into_iter);
        let mut next = || outcomes.as_mut().map_err(|failed| failed.clone())?.next().ok_or_else(lost);
        indexes.into_iter().map(|index| (index, next())).collect()
    }

    fn may_repeat(&self, index: usize, outcome: &Result<T, Failed>) -> bool {
        let is_transient = match outcome.as_ref().map(|it| (self.error)(it).map(PartitionError::reason)) {
            Ok(None) => false,
            Ok(Some(reason)) => self.policy.repeat.follows_item(reason),
            Err(failed) => self.policy.repeat.follows(failed.error().reason()),
        };
        is_transient && self.context.dead_majority(self.partitions[index]).is_none()
    }
}

impl RequestContext {
    /// [`Leaders`] for one partition.
    pub(crate) async fn at_leader<T, F: Future<Output = Result<T, Failed>>>(
        &self,
        id: PartitionId,
        policy: Policy,
        attempt: impl Fn(Option<NodeId>) -> F,
    ) -> Result<T, Failed> {
        let attempt = &attempt;
        let send = |leader, _| async move { attempt(leader).await.map(|outcome| vec![outcome]) };
        Leaders { context: self, partitions: &[id], policy, send, error: |_| None }.all().await.remove(0)
    }

    /// The error for an item that its leader has not served.
    pub(crate) fn leader_error(&self, id: PartitionId, failed: &Failed) -> PartitionError {
        use Refusal::{LeaderNotReady, TimedOut, UnknownOutcome};
        let Some(topic) = self.views.topic_by_id(id.topic) else { return failed.error() };
        let why = match (failed, self.live_leader(id), self.dead_majority(id)) {
            (Failed::Here(UnknownOutcome), ..) => {
                "lost its leader: the batch may or may not have been written".into()
            }
            (Failed::Here(LeaderNotReady | TimedOut), Ok(node), _) => {
                format!("is led by broker {node}, which does not respond: try again")
            }
            (Failed::Here(LeaderNotReady | TimedOut), _, Some(remedy)) => {
                format!("has no leader: {remedy}")
            }
            (Failed::Here(LeaderNotReady | TimedOut), ..) => {
                "has no leader: an election is in progress, try again".into()
            }
            _ => return failed.error(),
        };
        PartitionError {
            message: format!("partition {}:{} {why}", topic.name, id.partition),
            ..failed.error()
        }
    }

    fn live_leader(&self, id: PartitionId) -> Result<NodeId, Refusal> {
        self.views.leader(id).0.filter(|leader| self.is_up(*leader)).ok_or_else(|| {
            match self.is_deleted(id.topic) {
                true => Refusal::UnknownTopicId { id: id.topic.to_string() },
                false => Refusal::LeaderNotReady,
            }
        })
    }

    /// What to do about a partition's dead brokers, if it cannot elect a leader without them.
    fn dead_majority(&self, id: PartitionId) -> Option<String> {
        let topic = self.views.topic_by_id(id.topic).filter(|_| self.live_leader(id).is_err())?;
        let known = self.views.status(id).and_then(|status| status.voters);
        let replicas = topic.partitions.get(id.partition as usize)?.all();
        let voters =
            replicas.filter(|(_, id)| known.as_ref().is_none_or(|known| known.voters.contains(&id.0)));
        let (dead, alive): (Vec<_>, Vec<_>) = voters.partition(|(node, _)| self.is_dead(*node));
        if dead.len() < alive.len().max(1) {
            return None;
        }
        let catalog = self.views.catalog();
        let is_replaced = |node: &NodeId| catalog.member(*node).is_some_and(|it| it.replaced_by.is_some());
        let (replaced, stopped): (Vec<_>, Vec<_>) = dead.iter().map(|(node, _)| *node).partition(is_replaced);
        let list = |nodes: &[NodeId], word| {
            nodes.iter().map(|node| format!("broker {node}")).collect::<Vec<_>>().join(word)
        };
        Some(match replaced.len() < stopped.len() + alive.len() {
            true => format!("start {}", list(&stopped, " or ")),
            false => format!(
                "it needs the replaced {}; if that data is lost, see `caudal cluster recover`",
                list(&replaced, " and ")
            ),
        })
    }
}
