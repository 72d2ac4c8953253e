//! Lists resources in pages. A page token is the last name of the previous page, so it is valid on any broker.

use caudal_broker_api::RequestContext;
use caudal_broker_api::topics::topic_id_bytes;
use caudal_proto::v1;
use tonic::Status;

use crate::limits::PAGE_SIZE_MAX;
use crate::names::{self, Kind};
use crate::status::{check, failed, invalid};
use crate::{snapshots, subscription, topics, wire};

pub(crate) fn topics(
    context: &RequestContext,
    request: &wire::ListTopicsRequest,
) -> Result<wire::ListTopicsResponse, Status> {
    let project = names::project(&request.project)?;
    let named = context
        .topics(false)
        .into_iter()
        .filter_map(|it| Some((Kind::Topic.path_in(project, &it.name)?, it)));
    let (page, next_page_token) = page(named.collect(), request.page_size, &request.page_token)?;
    let topics = page.into_iter().map(|(name, topic)| topics::describe(name, &topic.annotations));
    Ok(wire::ListTopicsResponse { topics: topics.collect(), next_page_token })
}

pub(crate) async fn subscriptions(
    context: &RequestContext,
    request: wire::ListSubscriptionsRequest,
) -> Result<wire::ListSubscriptionsResponse, Status> {
    let project = names::project(&request.project)?;
    let named = queues(context, &|queue| Kind::Subscription.path_in(project, &queue.name)).await?;
    let (page, next_page_token) = page(named, request.page_size, &request.page_token)?;
    let described = page.iter().map(|(_, queue)| subscription::describe(context, project, queue));
    Ok(wire::ListSubscriptionsResponse { subscriptions: described.collect(), next_page_token })
}

pub(crate) async fn snapshots(
    context: &RequestContext,
    request: wire::ListSnapshotsRequest,
) -> Result<wire::ListSnapshotsResponse, Status> {
    let project = names::project(&request.project)?;
    let named = queues(context, &|queue| Kind::Snapshot.path_in(project, &queue.name)).await?;
    let (page, next_page_token) = page(named, request.page_size, &request.page_token)?;
    let described = page.iter().map(|(_, queue)| snapshots::describe(context, project, queue));
    Ok(wire::ListSnapshotsResponse { snapshots: described.collect(), next_page_token })
}

pub(crate) async fn topic_subscriptions(
    context: &RequestContext,
    request: wire::ListTopicSubscriptionsRequest,
) -> Result<wire::ListTopicSubscriptionsResponse, Status> {
    let named = queues_of_topic(context, Kind::Subscription, &request.topic).await?;
    let (page, next_page_token) = page(named, request.page_size, &request.page_token)?;
    let subscriptions = page.into_iter().map(|(name, _)| name).collect();
    Ok(wire::ListTopicSubscriptionsResponse { subscriptions, next_page_token })
}

pub(crate) async fn topic_snapshots(
    context: &RequestContext,
    request: wire::ListTopicSnapshotsRequest,
) -> Result<wire::ListTopicSnapshotsResponse, Status> {
    let named = queues_of_topic(context, Kind::Snapshot, &request.topic).await?;
    let (page, next_page_token) = page(named, request.page_size, &request.page_token)?;
    let snapshots = page.into_iter().map(|(name, _)| name).collect();
    Ok(wire::ListTopicSnapshotsResponse { snapshots, next_page_token })
}

/// Items with their resource names.
type Named<T> = Vec<(String, T)>;

async fn queues_of_topic(
    context: &RequestContext,
    kind: Kind,
    path: &str,
) -> Result<Named<v1::Queue>, Status> {
    let name = Kind::Topic.parse("topic", path)?;
    let id = topic_id_bytes(topics::find(context, &name.local).await?.id);
    let reads_it = |queue: &v1::Queue| queue.topics.iter().any(|topic| topic.topic_id == id);
    queues(context, &|queue| kind.path(name.project, &queue.name).filter(|_| reads_it(queue))).await
}

/// The queues for which `path` returns a name. Fails if a coordinator does not respond, because the list would be incomplete.
async fn queues(
    context: &RequestContext,
    path: &(dyn Fn(&v1::Queue) -> Option<String> + Sync),
) -> Result<Named<v1::Queue>, Status> {
    let mut list = context.list_queues(v1::ListQueuesRequest::default()).await.map_err(failed)?;
    check(list.errors.pop())?;
    let queues = list.queues.into_iter().filter_map(|description| description.queue);
    Ok(queues.filter_map(|queue| Some((path(&queue)?, queue))).collect())
}

/// One page, and the token for the next.
fn page<T>(mut items: Named<T>, size: i32, token: &str) -> Result<(Named<T>, String), Status> {
    let size = match usize::try_from(size) {
        Ok(0) => PAGE_SIZE_MAX,
        Ok(size) => size.min(PAGE_SIZE_MAX),
        Err(_) => return Err(invalid("page_size", "it must not be negative")),
    };
    if !token.is_empty() && !token.starts_with("projects/") {
        return Err(invalid("page_token", "expected the next_page_token of the previous response"));
    }
    items.retain(|(name, _)| name.as_str() > token);
    items.sort_unstable_by(|a, b| a.0.cmp(&b.0));
    let next = if items.len() > size { items[size - 1].0.clone() } else { String::new() };
    items.truncate(size);
    Ok((items, next))
}
