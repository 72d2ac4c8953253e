//! Deletes old records: each partition's leader moves its log start forward.

use std::sync::Arc;

use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_proto::v1::trim_topic_request::Before;
use caudal_proto::{methods, v1};
use futures_util::future::join_all;

use crate::RequestContext;
use crate::errors::{Failed, invalid};
use crate::records::PartitionHandle;
use crate::records::list_offsets::{self, Time, Times};
use crate::topics::locate;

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
            let trimming = join_all(some.iter().map(|id| trim_one(self, *id, before, &request)));
            for (result, &PartitionId { partition, .. }) in trimming.await.into_iter().zip(some) {
                let failed =
                    |it: Failed| v1::TrimResult { partition, error: Some(it.error()), ..Default::default() };
                results.push(result.unwrap_or_else(failed));
            }
        }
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
async fn trim_one(
    context: &RequestContext,
    id: PartitionId,
    before: Before,
    request: &v1::TrimTopicRequest,
) -> Result<v1::TrimResult, Failed> {
    let request = v1::TrimTopicRequest { partition: Some(id.partition), ..request.clone() };
    if let Some(mut response) = context.forward(id, methods::TRIM_TOPIC, &request).await? {
        return Ok(response.results.pop().ok_or(Refusal::UnknownOutcome)?);
    }
    let view = locate::view(&context.views, id)?;
    context.wait_for_acknowledged([PartitionHandle(Arc::clone(&view))]).await;
    let before = match before {
        Before::BeforeOffset(offset) => Offset(offset),
        Before::BeforeTimestampMs(timestamp) => by_time(context, &view, timestamp).await?,
    };
    let (old, new) = context.trim_partition(PartitionHandle(view), before, request.validate_only).await?;
    Ok(v1::TrimResult {
        partition: id.partition,
        log_start_before: old.0,
        log_start_after: new.0,
        error: None,
    })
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
