//! Snapshots and seek. A snapshot is a queue without receivers that starts with the unfinished records of its subscription.

use std::collections::HashMap;

use caudal_broker_api::RequestContext;
use caudal_broker_api_queues::QueueContext;
use caudal_proto::v1;
use caudal_proto::v1::queue_position::To;
use tonic::Status;

use crate::fields::{self, LABELS, TAGS};
use crate::names::{self, Kind};
use crate::status::{failed, invalid};
use crate::wire::seek_request::Target;
use crate::{replay, topics, wire};

pub(crate) async fn create(
    context: &RequestContext,
    mut request: wire::CreateSnapshotRequest,
) -> Result<wire::Snapshot, Status> {
    let source = Kind::Subscription.parse("subscription", &request.subscription)?;
    if request.name.is_empty() {
        request.name = format!("projects/{}/snapshots/snapshot-{}", source.project, uuid::Uuid::new_v4());
    }
    let name = Kind::Snapshot.parse("name", &request.name)?;
    let mut annotations = HashMap::from([
        (LABELS.to_owned(), fields::encode_labels(&request.labels)?),
        (TAGS.to_owned(), fields::encode_tags(&request.tags)?),
    ]);
    annotations.retain(|_, value| !value.is_empty());
    let topics = live_topics(context, &source.local).await?;
    let start = Some(v1::QueuePosition { to: Some(To::Queue(source.local)) });
    let creation =
        v1::CreateQueueRequest { queue: name.local, topics, annotations, start, ..Default::default() };
    let queue = QueueContext::new(context).create_queue(creation).await.map_err(failed)?;
    Ok(describe(context, name.project, &queue))
}

pub(crate) async fn get(
    context: &RequestContext,
    request: wire::GetSnapshotRequest,
) -> Result<wire::Snapshot, Status> {
    let name = Kind::Snapshot.parse("snapshot", &request.snapshot)?;
    let queue = QueueContext::new(context).queue(&name.local).await.map_err(failed)?;
    Ok(describe(context, name.project, &queue))
}

pub(crate) async fn update(
    context: &RequestContext,
    request: wire::UpdateSnapshotRequest,
) -> Result<wire::Snapshot, Status> {
    let wanted = request.snapshot.unwrap_or_default();
    let name = Kind::Snapshot.parse("snapshot.name", &wanted.name)?;
    if let Some(path) = fields::mask(request.update_mask)?.iter().find(|path| *path != "labels") {
        return Err(fields::not_updatable(path));
    }
    let annotations = [(LABELS.to_owned(), fields::encode_labels(&wanted.labels)?)].into();
    let change = v1::AlterQueueRequest { queue: name.local, annotations, ..Default::default() };
    let queue = QueueContext::new(context).alter_queue(change).await.map_err(failed)?;
    Ok(describe(context, name.project, &queue))
}

pub(crate) async fn delete(
    context: &RequestContext,
    request: wire::DeleteSnapshotRequest,
) -> Result<(), Status> {
    let queue = Kind::Snapshot.parse("snapshot", &request.snapshot)?.local;
    QueueContext::new(context)
        .delete_queue(v1::DeleteQueueRequest { queue, validate_only: false })
        .await
        .map(drop)
        .map_err(failed)
}

pub(crate) async fn seek(
    context: &RequestContext,
    request: wire::SeekRequest,
) -> Result<wire::SeekResponse, Status> {
    let queue = Kind::Subscription.parse("subscription", &request.subscription)?.local;
    let to = match request.target.ok_or_else(|| invalid("target", "a time or a snapshot is required"))? {
        Target::Time(time) => {
            // Rounded up, because a message whose publish time is earlier by any amount counts as acknowledged.
            let ms = time
                .seconds
                .saturating_mul(1000)
                .saturating_add((i64::from(time.nanos) + 999_999) / 1_000_000);
            replay::position(context, &queue, ms.max(0)).await?
        }
        Target::Snapshot(path) => {
            let snapshot = Kind::Snapshot.parse("snapshot", &path)?.local;
            if live_topics(context, &snapshot).await? != live_topics(context, &queue).await? {
                let why = format!("{path} and {} have different topics", request.subscription);
                return Err(Status::failed_precondition(why));
            }
            To::Queue(snapshot)
        }
    };
    let to = Some(v1::QueuePosition { to: Some(to) });
    QueueContext::new(context)
        .seek_queue(v1::SeekQueueRequest { queue, to, validate_only: false })
        .await
        .map_err(failed)?;
    Ok(wire::SeekResponse {})
}

/// The names of a queue's topics that still exist. Fails if there are none.
async fn live_topics(context: &RequestContext, queue: &str) -> Result<Vec<String>, Status> {
    let topics = QueueContext::new(context).queue(queue).await.map_err(failed)?.topics;
    if topics.is_empty() {
        let why =
            format!("{queue} has no topic that this user may describe: ask an administrator for access");
        return Err(Status::permission_denied(why));
    }
    let mut names: Vec<String> =
        topics.into_iter().filter(|topic| !topic.deleted).map(|topic| topic.topic).collect();
    names.sort();
    match names.is_empty() {
        true => Err(Status::failed_precondition(format!("the topic of {queue} has been deleted"))),
        false => Ok(names),
    }
}

pub(crate) fn describe(context: &RequestContext, project: &str, queue: &v1::Queue) -> wire::Snapshot {
    let retention_ms = topics::of_queue(context, queue).and_then(|topic| topic.config.retention_ms);
    wire::Snapshot {
        name: Kind::Snapshot.path_in(project, &queue.name).unwrap_or_default(),
        topic: names::topic_path(project, queue),
        expire_time: retention_ms.map(|ms| fields::timestamp(queue.created_ms.saturating_add(ms))),
        labels: fields::decode_map(queue.annotations.get(LABELS)),
    }
}
