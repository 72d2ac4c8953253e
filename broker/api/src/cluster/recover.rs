//! `RecoverPartition`, on the broker that decides: lets a partition that lost its majority, or every copy of an entry, go on
//! with the records that are left.

use caudal_broker_base::ids::{NodeId, Offset, PartitionId, Term};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::Epoch;
use caudal_broker_state::{Condition, Recovery, RemoteConflict, Reply, Survivor};
use caudal_proto::{methods, v1};
use futures_util::future::join_all;

use super::losses::{from_wire, query_replica, to_wire, unreadable};
use crate::RequestContext;
use crate::errors::{Failed, mismatched_reply};
use crate::topics::locate;

impl RequestContext {
    /// Recovers the partition, or says what would be lost.
    ///
    /// # Errors
    /// The loss is not accepted, a majority is intact, or the command fails.
    pub async fn recover_partition(
        &self,
        request: v1::RecoverPartitionRequest,
    ) -> Result<v1::RecoverPartitionResponse, Failed> {
        if let Some(response) =
            self.forward(PartitionId::CONTROL, methods::RECOVER_PARTITION, &request).await?
        {
            return Ok(response);
        }
        let v1::RecoverPartitionRequest { topic, partition, accept_loss, validate_only, adopt_remote } =
            request;
        if !accept_loss && !validate_only {
            let why = "recovery may lose acknowledged records: you must accept the loss explicitly";
            return Err(Refusal::InvalidArgument { field: "accept_loss".into(), why: why.into() }.into());
        }
        if !adopt_remote {
            check_sole_leader(self, &topic, partition)?;
        }
        let allowed = self.on_cluster()?;
        let conflict =
            if adopt_remote { Some(remote_conflict(self, &topic, partition).await?) } else { None };

        // The replicas can report their damage only before they are replaced.
        let plan =
            recovered(self.shards.with(allowed).recover(topic.clone(), partition, true, conflict).await?)?;
        let damaged = damaged(self, &topic, partition, &plan).await;
        if validate_only {
            return Ok(v1::RecoverPartitionResponse { damaged, ..answer(plan) });
        }

        let recovering = self.audited(|context| async move {
            let change = format!("recovered {topic}:{partition}, accepting the loss of records");
            let reply = context.shards.with(allowed).recover(topic, partition, false, conflict).await?;
            Ok((Some(change), recovered(reply)?))
        });
        Ok(v1::RecoverPartitionResponse { damaged, ..answer(recovering.await?) })
    }
}

fn recovered(reply: Reply) -> Result<Recovery, Refusal> {
    match reply {
        Reply::Recovered(recovery) => recovery,
        _ => Err(mismatched_reply()),
    }
}

/// Rejects a partition whose only replica leads on this broker. A single broker sends no reports about it to its controller.
fn check_sole_leader(context: &RequestContext, topic: &str, partition: i32) -> Result<(), Refusal> {
    let name = v1::TopicRef { topic: Some(v1::topic_ref::Topic::Name(topic.to_owned())) };
    let view = locate::locate(context, Some(&name), Some(partition));
    if view.is_ok_and(|view| view.state().ready && !view.is_replicated()) {
        let (partition, why) = (format!("{topic}:{partition}"), "this broker is its leader".to_owned());
        return Err(Refusal::MajorityIntact { partition, why });
    }
    Ok(())
}

/// Which of the remaining records are damaged, as the broker that has them reports, and cannot be fetched from another replica.
async fn damaged(
    context: &RequestContext,
    topic: &str,
    partition: i32,
    recovery: &Recovery,
) -> Option<v1::DamagedOffsets> {
    if recovery.replica.is_none() || recovery.lost_from <= recovery.log_start {
        return Some(v1::DamagedOffsets::default());
    }
    let broker = context.as_broker();
    let request =
        v1::DescribeLossesRequest { topic: topic.to_owned(), partition, own: true, missing: Vec::new() };
    let kept = query_replica(&broker, recovery.node, request.clone()).await?;

    // The plan does not list the followers of a leader, although they lend their entries too.
    let catalog = context.views.catalog();
    let placement = catalog.topic(topic)?.partitions.get(partition as usize)?;
    let running = placement.all().filter(|(node, _)| !kept.repairing.is_empty() && context.is_up(*node));
    let replicas = join_all(running.map(|(node, _)| query_replica(&broker, node, request.clone()))).await;

    let mut ranges = unreadable(&from_wire(&kept.repairing), replicas.iter().flatten());
    ranges.extend(from_wire(&kept.lost));
    ranges.retain(|range| range.last >= recovery.log_start && range.first < recovery.lost_from);
    Some(v1::DamagedOffsets { ranges: to_wire(&ranges) })
}

/// Asks the partition's leader whether later objects stop its uploads.
async fn remote_conflict(
    context: &RequestContext,
    topic: &str,
    partition: i32,
) -> Result<RemoteConflict, Refusal> {
    let here = describe_on(context, NodeId(context.node()), topic, partition).await;
    let leader = NodeId(here.and_then(|it| it.leader_node).ok_or(Refusal::LeaderNotReady)?);
    let described = describe_on(context, leader, topic, partition).await.ok_or(Refusal::LeaderNotReady)?;
    let Some(v1::RemoteConflict { takeovers, suffix, revision, remote_end }) = described.remote_conflict
    else {
        let why =
            format!("node {leader} is its leader, and no later object in remote storage stops its uploads");
        return Err(Refusal::MajorityIntact { partition: format!("{topic}:{partition}"), why });
    };
    Ok(RemoteConflict {
        leader,
        term: Term(described.leader_epoch.unsigned_abs().into()),
        epoch: Epoch { takeovers, suffix, revision },
        log_start: Offset(described.log_start),
        remote_end: Offset(remote_end),
        high_watermark: Offset(described.high_watermark),
    })
}

/// The partition as a certain broker describes it.
async fn describe_on(
    context: &RequestContext,
    node: NodeId,
    topic: &str,
    partition: i32,
) -> Option<v1::PartitionDescription> {
    let names = vec![topic.to_owned()];
    let described = if Some(node) == context.views.node() {
        context.as_broker().describe_topics(&names).await.ok()?
    } else {
        let request = v1::DescribeTopicsRequest { names };
        context.as_broker().query(node, methods::DESCRIBE_TOPICS, request).await.ok()?
    };
    described.topics.into_iter().next()?.partitions.into_iter().find(|it| it.partition == partition)
}

fn answer(recovery: Recovery) -> v1::RecoverPartitionResponse {
    let remains = |survivor: Survivor| v1::ReplicaRemains {
        node_id: survivor.node.0,
        replica_id: survivor.replica.0,
        condition: survivor.condition.map_or("silent", Condition::word).to_owned(),
        next_offset: survivor.next_offset.map(|offset| offset.0),
        missing_entries: survivor.missing_entries,
        missing_offsets: survivor.missing_offsets,
    };
    v1::RecoverPartitionResponse {
        node_id: recovery.node.0,
        replica_id: recovery.replica.map(|replica| replica.0),
        log_start: recovery.log_start.0,
        lost_from: recovery.lost_from.0,
        known_end: recovery.known_end.0,
        resume_at: recovery.resume_at.0,
        replicas: recovery.replicas.into_iter().map(remains).collect(),
        to: recovery.to.iter().map(|node| node.0).collect(),
        damaged: None,
    }
}
