//! Waits for recoveries, which take longer than one request may.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use caudal_client::administration::cluster::Recovery;
use caudal_client::administration::topics::{PartitionScope, PartitionState};
use caudal_client::{Admin, Error, Reason};

use super::optional;
use super::recover::GROUPS_TOPIC;
use super::topic_partition::TopicPartition;
use crate::clock;
use crate::context::Context;
use crate::failure::{Code, Failure};

/// Each wait lasts at most this many times `--timeout`: a minute by default.
const TIMEOUTS: u32 = 6;

const PAUSE: Duration = Duration::from_millis(100);

/// The leader epochs before a recovery, which raises them. The list of partitions shows the last leader even if it is gone.
pub(super) struct Epochs(BTreeMap<(String, i32), i32>);

impl Epochs {
    pub(super) async fn read(admin: &Admin) -> Result<Epochs, Error> {
        let states = admin.partition_states(PartitionScope::All).await?;
        Ok(Epochs(states.into_iter().map(|it| ((it.topic, it.partition), it.leader_epoch)).collect()))
    }

    fn has_new_leader(&self, state: &PartitionState) -> bool {
        let before = self.0.get(&(state.topic.clone(), state.partition));
        state.leader_node.is_some() && before.is_none_or(|before| state.leader_epoch > *before)
    }
}

fn is_over(context: &Context, began: Instant) -> bool {
    clock::now() - began >= context.config.request_timeout.saturating_mul(TIMEOUTS)
}

/// Repeats a request while the replicas stop for a recovery, or its log is being completed.
pub(super) async fn repeat<T, F>(context: &Context, request: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let began = clock::now();
    loop {
        match request().await {
            Err(error) if error.reason() == Some(Reason::LeaderNotReady) && !is_over(context, began) => {}
            result => return result,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Waits until the recovered partitions have leaders, and names those whose loss must still be accepted.
pub(super) async fn finish(
    context: &Context,
    admin: &Admin,
    before: &Epochs,
    recovered: &[(TopicPartition, Recovery)],
) -> Result<(), Failure> {
    let began = clock::now();
    let mut waiting: Vec<&TopicPartition> = recovered.iter().map(|(place, _)| place).collect();
    loop {
        // The recovery has happened, so a request that fails is no reason to stop.
        let states = admin.partition_states(PartitionScope::All).await.unwrap_or_default();
        for state in states.iter().filter(|state| before.has_new_leader(state)) {
            waiting.retain(|place| place.partition != state.partition || place.topic != state.topic);
        }
        let Some(place) = waiting.first() else { break };
        if is_over(context, began) {
            return Err(no_leader(context, admin, place).await);
        }
        tokio::time::sleep(PAUSE).await;
    }

    context.note("recovered; see `caudal cluster move-status` for the progress of the new replicas");
    for (TopicPartition { topic, partition }, recovery) in recovered {
        if topic != GROUPS_TOPIC && needs_acceptance(context, admin, (topic, *partition), recovery).await {
            context.note(&format!(
                "Kafka consumers, queues and backups stop at the damaged offsets until you run \
                 `caudal cluster accept-loss {topic}:{partition}`"
            ));
        }
    }
    Ok(())
}

async fn needs_acceptance(context: &Context, admin: &Admin, place: (&str, i32), recovery: &Recovery) -> bool {
    match optional(context, admin.partition_losses(place.0, place.1)).await {
        Some(losses) if !losses.lost.is_empty() => true,
        Some(losses) if !losses.compacted => false,
        // The leader of a compacted partition lists a loss only after it has asked the new replicas.
        _ => recovery.damaged.as_ref().is_some_and(|damaged| !damaged.is_empty()),
    }
}

async fn no_leader(context: &Context, admin: &Admin, place: &TopicPartition) -> Failure {
    let subject = format!("{}:{}", place.topic, place.partition);
    let mut message = format!("the recovery of {subject} continues, but the partition has no leader yet");

    let report = optional(context, admin.problem_report()).await.unwrap_or_default();
    for problem in report.problems.iter().chain(&report.pending).filter(|it| it.subject == subject) {
        message += &format!("; node {} reports: {}", problem.node_id, problem.text);
    }
    Failure::new(Code::Partly, format!("{message}; see `caudal cluster health`"))
}
