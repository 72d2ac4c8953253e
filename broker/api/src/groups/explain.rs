//! `ExplainGroup`: says why a group is where it is. It compares two descriptions of the group; `causes.rs` interprets them.

mod blocked;
mod causes;
mod losses;
mod pace;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::meters::groups::GroupLook;
use caudal_proto::name::GroupName;
use caudal_proto::{methods, v1};
use tokio::time::sleep;

use self::causes::GroupHistory;
use super::{coordinator, describe};
use crate::RequestContext;
use crate::errors::Failed;
use crate::limits::{GROUP_COMPARED_MS, GROUP_LOOK_AGAIN_MS};

/// A group some time ago.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Before {
    /// How long ago, in ms.
    ago_ms: i64,
    partitions: BTreeMap<PartitionId, Mark>,
}

/// One partition of that group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Mark {
    committed: Option<i64>,
    high_watermark: i64,
    /// For how long nothing was committed, in ms, if nothing has been committed since either.
    stood_ms: i64,
}

impl RequestContext {
    /// Says why a group is behind, or that it is not.
    ///
    /// # Errors
    /// No group has this name, or it has no coordinator at the moment.
    pub async fn explain_group(
        &self,
        request: v1::ExplainGroupRequest,
    ) -> Result<v1::ExplainGroupResponse, Failed> {
        let group = coordinator::group(&request.group_id)?;
        let home = coordinator::home(&self.views, &group)?;
        if let Some(response) = self.forward(home, methods::EXPLAIN_GROUP, &request).await? {
            return Ok(response);
        }
        Ok(explain(self, &group).await?)
    }
}

/// Explains a group that this broker coordinates. If it was not observed before, this takes two descriptions and a pause.
///
/// # Errors
/// No group has this name, or another broker coordinates it.
pub(super) async fn explain(
    context: &RequestContext,
    group: &GroupName,
) -> Result<v1::ExplainGroupResponse, Refusal> {
    if let Some(before) = remembered(context, group) {
        let now = describe::describe(context, group).await?;
        return Ok(compare(context, &now, &before).await);
    }
    let first = describe::describe(context, group).await?;
    let since = context.clock.now().mono_ms;
    sleep(Duration::from_millis(GROUP_LOOK_AGAIN_MS)).await;
    let now = describe::describe(context, group).await?;
    let ago_ms = (context.clock.now().mono_ms - since).cast_signed();
    let marks = first.partitions.iter().filter(|partition| partition.error.is_none()).filter_map(|one| {
        let (committed, high_watermark) = (one.committed_offset, one.high_watermark);
        let id = PartitionId::of_fields(&one.topic_id, one.partition)?;
        Some((id, Mark { committed, high_watermark, stood_ms: ago_ms }))
    });
    let before = Before { ago_ms, partitions: marks.collect() };
    Ok(compare(context, &now, &before).await)
}

async fn compare(
    context: &RequestContext,
    now: &v1::DescribeGroupResponse,
    before: &Before,
) -> v1::ExplainGroupResponse {
    let blocked = blocked::find(context, now, before).await;
    let recovered = recovered(context, now);
    let explained = GroupHistory { now, before, blocked, recovered }.explain();
    let losses = losses::find(context, now).await;
    match losses.text {
        None => explained,
        // The other explanations would blame the consumer, or promise progress.
        Some(text) if losses.is_reached && explained.cause != "no_members" => {
            v1::ExplainGroupResponse { text, cause: "stuck".to_owned() }
        }
        Some(text) => v1::ExplainGroupResponse { text: format!("{} {text}", explained.text), ..explained },
    }
}

/// The group's partitions that were recovered, restored or migrated. Only those have a term floor.
fn recovered(context: &RequestContext, now: &v1::DescribeGroupResponse) -> BTreeSet<PartitionId> {
    let catalog = context.views.catalog();
    let ids = now.partitions.iter().filter_map(|one| PartitionId::of_fields(&one.topic_id, one.partition));
    ids.filter(|id| catalog.placement_of(*id).is_some_and(|placement| placement.term_floor.0 > 0)).collect()
}

/// The group as it was last observed for the metrics.
fn remembered(context: &RequestContext, group: &GroupName) -> Option<Before> {
    let now_ms = context.clock.now().mono_ms;
    let look = context.areas.groups.surveys.before(now_ms.checked_sub(GROUP_COMPARED_MS)?)?;
    let GroupLook { partitions, .. } = look.groups.get(group.as_str())?;
    let ago = |at_ms: u64| now_ms.saturating_sub(at_ms).cast_signed();
    let marks = partitions.iter().map(|(id, one)| {
        let (committed, high_watermark) = (one.committed, one.high_watermark);
        (*id, Mark { committed, high_watermark, stood_ms: ago(one.since_ms) })
    });
    Some(Before { ago_ms: ago(look.at_ms), partitions: marks.collect() })
}
