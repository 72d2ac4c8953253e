//! Deletes the records that have left their rungs.
//!
//! Rungs are trimmed to the positions of one interval ago, because a backup or a standby may still need what lies after those.

use caudal_broker_api::access::Needs;
use caudal_broker_api::errors::Failed;
use caudal_broker_base::rights::Operation;
use caudal_proto::delay::RUNGS;
use caudal_proto::v1;
use caudal_proto::v1::trim_topic_request::Before;
use tokio::time::sleep;

use crate::QueueContext;
use crate::forward::Route;
use crate::limits::{TRIM_CHECK_INTERVAL, TRIM_INTERVAL_MS};

/// The queue's annotation with the waiting topic's id, a time, and the position in each rung at that time. Spaces separate them.
const POSITIONS: &str = "caudal.forward.trim";

pub(super) async fn run(context: &QueueContext, queue: &str) {
    loop {
        if let Err(failed) = trim_if_due(context, queue).await {
            tracing::warn!(queue = ?queue, "cannot trim the waiting topic, and will retry: {}", failed.error().message);
        }
        sleep(TRIM_CHECK_INTERVAL).await;
    }
}

async fn trim_if_due(context: &QueueContext, queue: &str) -> Result<(), Failed> {
    let status = context.status(queue, false).await?;
    let Ok(route) = context.forward_route(queue, &status.definition) else { return Ok(()) };
    // After a restore, the annotation is about another topic, and does not count.
    let mut annotation = route.waiting.id.0.simple().to_string();
    let noted = status.definition.annotations.get(POSITIONS).and_then(|it| it.strip_prefix(&annotation));
    let mut noted = noted.unwrap_or_default().split_whitespace().map(|it| it.parse::<i64>().unwrap_or(0));
    let noted_ms = noted.next().unwrap_or(status.definition.created_ms);
    let now = context.now();
    let is_due = noted_ms <= now.ago(TRIM_INTERVAL_MS);
    // A time far in the future comes from a wrong clock, and is replaced.
    if !is_due && noted_ms <= now.wall_ms + TRIM_INTERVAL_MS {
        return Ok(());
    }
    annotation += &format!(" {}", now.wall_ms);
    for rung in 0..RUNGS {
        let mut positions = status.partitions.iter().map(|progress| &progress.position);
        let position =
            positions.find(|it| it.partition.topic == route.waiting.id.into() && it.partition.number == rung);
        let offset = position.map_or(0, |position| position.offset);
        // A seek may have moved the queue back, and users can change annotations.
        let before = noted.next().unwrap_or(0).min(offset);
        if is_due && before > 0 {
            trim(&route, rung, before).await?;
        }
        annotation += &format!(" {offset}");
    }
    let annotations = [(POSITIONS.to_owned(), annotation)].into();
    let request = v1::AlterQueueRequest { queue: queue.to_owned(), annotations, ..Default::default() };
    context.alter_queue(request).await.map(drop)
}

async fn trim(route: &Route, rung: i32, before: i64) -> Result<(), Failed> {
    let request = v1::TrimTopicRequest {
        name: route.waiting.name.to_string(),
        partition: Some(rung),
        before: Some(Before::BeforeOffset(before)),
        validate_only: false,
    };
    let owner = route.owner.api.needing(Needs::Topic(Operation::Delete));
    match owner.trim_topic(request).await?.results.pop().and_then(|result| result.error) {
        Some(error) => Err(Failed::Partition(Box::new(error), format!("{}:{rung}", route.waiting.name))),
        None => Ok(()),
    }
}
