//! `RecoverPartition`, on the broker that decides: lets a partition that lost its majority go on with the records that are
//! left.

use caudal_broker_base::ids::{NodeId, Offset, PartitionId, Term};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{Epoch, OffsetRange};
use caudal_broker_state::{Condition, Recovery, RemoteConflict, Reply, Survivor};
use caudal_proto::{methods, v1};

use super::losses::{from_wire, to_wire};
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
            check_leaderless(self, &topic, partition)?;
        }
        let (allowed, name) = (self.on_cluster()?, topic.clone());
        let conflict =
            if adopt_remote { Some(remote_conflict(self, &topic, partition).await?) } else { None };
        let recovering = self.audited(|context| async move {
            let change = (!validate_only)
                .then(|| format!("recovered {name}:{partition}, accepting the loss of records"));
            match context.shards.with(allowed).recover(name, partition, validate_only, conflict).await? {
                Reply::Recovered(recovered) => Ok((change, recovered?)),
                _ => Err(mismatched_reply()),
            }
        });
        let recovery = recovering.await?;
        let damaged = damaged(self, topic, partition, &recovery).await;
        Ok(v1::RecoverPartitionResponse { damaged, ..answer(recovery) })
    }
}

/// Refuses to recover a partition that this broker leads.
fn check_leaderless(context: &RequestContext, topic: &str, partition: i32) -> Result<(), Refusal> {
    let name = v1::TopicRef { topic: Some(v1::topic_ref::Topic::Name(topic.to_owned())) };
    let view = locate::locate(context, Some(&name), Some(partition));
    if view.is_ok_and(|view| view.state().ready) {
        let (partition, why) = (format!("{topic}:{partition}"), "this broker is its leader".to_owned());
        return Err(Refusal::MajorityIntact { partition, why });
    }
    Ok(())
}

/// Which of the remaining records are damaged, as the broker that has them reports, and cannot be fetched from another replica.
async fn damaged(
    context: &RequestContext,
    topic: String,
    partition: i32,
    recovery: &Recovery,
) -> Option<v1::DamagedOffsets> {
    if recovery.replica.is_none() || recovery.lost_from <= recovery.log_start {
        return Some(v1::DamagedOffsets::default());
    }
    let mut ranges = unreadable_on(context, recovery.node, &topic, partition).await?;
    ranges.retain(|range| range.last >= recovery.log_start && range.first < recovery.lost_from);

    for source in recovery.replicas.iter().filter(|survivor| recovery.sources.contains(&survivor.replica)) {
        let Some(mut lacking) = unreadable_on(context, source.node, &topic, partition).await else {
            continue;
        };
        lacking.push(OffsetRange { first: source.next_offset.unwrap_or_default(), last: Offset(i64::MAX) });
        ranges = intersection(&ranges, &lacking);
    }
    Some(v1::DamagedOffsets { ranges: to_wire(&ranges) })
}

/// The offsets that are damaged in a broker's replica, or that a repair has already given up there.
async fn unreadable_on(
    context: &RequestContext,
    node: NodeId,
    topic: &str,
    partition: i32,
) -> Option<Vec<OffsetRange>> {
    let mut ranges = describe_on(context, node, topic, partition).await?.damaged;
    let losses = super::losses::query_replica(&context.as_broker(), node, topic, partition).await;
    ranges.extend(losses.map(|losses| losses.lost).unwrap_or_default());
    Some(OffsetRange::merge(&from_wire(&ranges)))
}

/// The offsets that are in both lists.
fn intersection(left: &[OffsetRange], right: &[OffsetRange]) -> Vec<OffsetRange> {
    let mut both = Vec::new();
    for one in left {
        for other in right {
            let range = OffsetRange { first: one.first.max(other.first), last: one.last.min(other.last) };
            if range.first <= range.last {
                both.push(range);
            }
        }
    }
    OffsetRange::merge(&both)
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
