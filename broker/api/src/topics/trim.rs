//! Deletes old records: each partition's leader moves its log start forward.

use std::sync::Arc;

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::partition_view::PartitionView;
use caudal_proto::v1;
use caudal_proto::v1::trim_topic_request::Before;
use tokio::task::JoinSet;
use tonic::transport::Channel;

use super::locate;
use crate::RequestContext;
use crate::cluster::forward::{self, answered};
use crate::errors::invalid;
use crate::errors::reasons::partition_error;
use crate::records::PartitionHandle;
use crate::records::list_offsets::{self, Time, Times};

/// Partitions of one request that are trimmed at the same time.
const TRIMS_TOGETHER: usize = 256;

impl RequestContext {
    /// Trims one partition of a topic, or all of them.
    ///
    /// # Errors
    /// The topic or partition does not exist, or the request does not say where to trim.
    pub async fn trim_topic(&self, request: v1::TrimTopicRequest) -> Result<v1::TrimTopicResponse, Refusal> {
        let name = v1::TopicRef { topic: Some(v1::topic_ref::Topic::Name(request.name.clone())) };
        let topic = self.topic(Some(&name))?;
        self.check_topic_id(Some(topic.id))?;
        let before =
            request.before.ok_or_else(|| invalid("before", "an offset or a timestamp is required"))?;
        let partitions: Vec<PartitionId> = match request.partition {
            Some(number) => vec![locate::partition(&topic, Some(number))?],
            None => topic.placements().map(|(id, _)| id).collect(),
        };
        let mut results = Vec::with_capacity(partitions.len());
        for some in partitions.chunks(TRIMS_TOGETHER) {
            let mut together = JoinSet::new();
            for &id in some {
                let context = self.clone();
                let one = v1::TrimTopicRequest { partition: Some(id.partition), ..request.clone() };
                together.spawn(async move { trim_where_led(&context, id, before, one).await });
            }
            results.extend(together.join_all().await);
        }
        results.sort_by_key(|result| result.partition);
        Ok(v1::TrimTopicResponse { results })
    }

    /// Moves the log start of a partition that this broker leads. Returns the start before and after.
    ///
    /// # Errors
    /// The caller lacks the right, or the partition refuses.
    pub async fn trim_partition(
        &self,
        PartitionHandle(view): PartitionHandle,
        before: Offset,
        validate_only: bool,
    ) -> Result<(Offset, Offset), Refusal> {
        let allowed = self.on_topic(&view.topic)?;
        let trimming = self.audited(|context| async move {
            let (old, new) = context.shards.with(allowed).trim(view.id, before, validate_only).await?;
            let change = (!validate_only && new > old)
                .then(|| format!("deleted the records of {} before offset {new}", view.place()));
            Ok((change, (old, new)))
        });
        trimming.await
    }
}

/// Trims one partition here, or forwards the request to its leader.
async fn trim_where_led(
    context: &RequestContext,
    id: PartitionId,
    before: Before,
    request: v1::TrimTopicRequest,
) -> v1::TrimResult {
    let here = context.views.leader(id).0.is_none_or(|leader| Some(leader) == context.views.node());
    if here {
        return trim_result(context, id, before, request.validate_only).await;
    }
    match context.leader_elsewhere(id) {
        Ok(Some(leader)) => trim_elsewhere(context, leader, id, request).await,
        // The leadership came to this broker in this moment.
        Ok(None) => trim_result(context, id, before, request.validate_only).await,
        Err(refusal) => refused(id, &refusal),
    }
}

/// The answer of a partition's leader.
async fn trim_elsewhere(
    context: &RequestContext,
    leader: Channel,
    id: PartitionId,
    request: v1::TrimTopicRequest,
) -> v1::TrimResult {
    let mut leader = forward::topics(leader);
    match answered(leader.trim_topic(context.forward(request))).await {
        Ok(mut answer) => match answer.results.pop() {
            Some(result) => result,
            None => refused(id, &Refusal::UnknownOutcome),
        },
        Err(failed) => v1::TrimResult {
            partition: id.partition,
            error: Some(failed.error()),
            ..v1::TrimResult::default()
        },
    }
}

fn refused(id: PartitionId, refusal: &Refusal) -> v1::TrimResult {
    v1::TrimResult {
        partition: id.partition,
        error: Some(partition_error(refusal)),
        ..v1::TrimResult::default()
    }
}

async fn trim_result(
    context: &RequestContext,
    id: PartitionId,
    before: Before,
    validate_only: bool,
) -> v1::TrimResult {
    match trim_one(context, id, before, validate_only).await {
        Ok((start, end)) => v1::TrimResult {
            partition: id.partition,
            log_start_before: start.0,
            log_start_after: end.0,
            error: None,
        },
        Err(refusal) => refused(id, &refusal),
    }
}

async fn trim_one(
    context: &RequestContext,
    id: PartitionId,
    before: Before,
    validate_only: bool,
) -> Result<(Offset, Offset), Refusal> {
    let view = locate::view(&context.views, id)?;
    let before = match before {
        Before::BeforeOffset(offset) => Offset(offset),
        Before::BeforeTimestampMs(timestamp) => by_time(context, &view, timestamp).await?,
    };
    context.trim_partition(PartitionHandle(view), before, validate_only).await
}

/// The offset where records at or after a time begin; the log end if there are none.
async fn by_time(
    context: &RequestContext,
    view: &Arc<PartitionView>,
    timestamp: i64,
) -> Result<Offset, Refusal> {
    list_offsets::check_ready(context, view)?;
    let found = Times::default().find(context, view, Time::Since(timestamp)).await?;
    Ok(found.map_or(view.high_watermark(), |(offset, _)| offset))
}
