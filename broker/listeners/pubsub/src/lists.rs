//! Lists resources in pages. A page token is the last name of the previous page, so it is valid on any broker.

use caudal_broker_api::RequestContext;
use caudal_broker_api_queues::{QueueContext, Selection};
use caudal_proto::v1;
use tonic::Status;

use crate::limits::PAGE_SIZE_MAX;
use crate::names::{self, Kind};
use crate::status::{failed, invalid};
use crate::{snapshots, subscription, topics, wire};

pub(crate) async fn topics(
    context: &RequestContext,
    request: wire::ListTopicsRequest,
) -> Result<wire::ListTopicsResponse, Status> {
    let project = names::project(&request.project)?;
    let page = Page::new(Kind::Topic, request.page_size, &request.page_token)?;
    let path = |name: &str| Kind::Topic.path_in(project, name);
    let found = context
        .topics_page(&names::prefix(project), &page.after, page.size + 1, &|name| path(name).is_some());
    let (named, next_page_token) =
        page.cut(found.into_iter().filter_map(|it| Some((path(&it.name)?, it))).collect());
    let topics = named.into_iter().map(|(name, topic)| topics::describe(name, &topic.annotations));
    Ok(wire::ListTopicsResponse { topics: topics.collect(), next_page_token })
}

pub(crate) async fn subscriptions(
    context: &RequestContext,
    request: wire::ListSubscriptionsRequest,
) -> Result<wire::ListSubscriptionsResponse, Status> {
    let project = names::project(&request.project)?;
    let page = Page::new(Kind::Subscription, request.page_size, &request.page_token)?;
    let (named, next_page_token) = page.of_project(context, project).await?;
    let described = named.iter().map(|(_, queue)| subscription::describe(context, project, queue));
    Ok(wire::ListSubscriptionsResponse { subscriptions: described.collect(), next_page_token })
}

pub(crate) async fn snapshots(
    context: &RequestContext,
    request: wire::ListSnapshotsRequest,
) -> Result<wire::ListSnapshotsResponse, Status> {
    let project = names::project(&request.project)?;
    let page = Page::new(Kind::Snapshot, request.page_size, &request.page_token)?;
    let (named, next_page_token) = page.of_project(context, project).await?;
    let described = named.iter().map(|(_, queue)| snapshots::describe(context, project, queue));
    Ok(wire::ListSnapshotsResponse { snapshots: described.collect(), next_page_token })
}

pub(crate) async fn topic_subscriptions(
    context: &RequestContext,
    request: wire::ListTopicSubscriptionsRequest,
) -> Result<wire::ListTopicSubscriptionsResponse, Status> {
    let page = Page::new(Kind::Subscription, request.page_size, &request.page_token)?;
    let (named, next_page_token) = page.of_topic(context, &request.topic).await?;
    let subscriptions = named.into_iter().map(|(name, _)| name).collect();
    Ok(wire::ListTopicSubscriptionsResponse { subscriptions, next_page_token })
}

pub(crate) async fn topic_snapshots(
    context: &RequestContext,
    request: wire::ListTopicSnapshotsRequest,
) -> Result<wire::ListTopicSnapshotsResponse, Status> {
    let page = Page::new(Kind::Snapshot, request.page_size, &request.page_token)?;
    let (named, next_page_token) = page.of_topic(context, &request.topic).await?;
    let snapshots = named.into_iter().map(|(name, _)| name).collect();
    Ok(wire::ListTopicSnapshotsResponse { snapshots, next_page_token })
}

/// Items with their resource names, and the token for the next page.
type Listed<T> = (Vec<(String, T)>, String);

/// The page that a request asks for.
struct Page {
    kind: Kind,
    size: usize,
    /// The name of the last topic or queue of the previous page.
    after: String,
}

impl Page {
    fn new(kind: Kind, size: i32, token: &str) -> Result<Page, Status> {
        let size = match usize::try_from(size) {
            Ok(0) => PAGE_SIZE_MAX,
            Ok(size) => size.min(PAGE_SIZE_MAX),
            Err(_) => return Err(invalid("page_size", "it must not be negative")),
        };
        let after = match token.splitn(4, '/').collect::<Vec<_>>()[..] {
            [""] => String::new(),
            ["projects", project, _, id] => names::prefix(project) + id + kind.suffix(),
            _ => return Err(invalid("page_token", "expected the next_page_token of the previous response")),
        };
        Ok(Page { kind, size, after })
    }

    async fn of_project(&self, context: &RequestContext, project: &str) -> Result<Listed<v1::Queue>, Status> {
        let selection = Selection { prefix: names::prefix(project), ..Selection::default() };
        self.queues(context, selection, &|name| self.kind.path_in(project, name)).await
    }

    async fn of_topic(&self, context: &RequestContext, path: &str) -> Result<Listed<v1::Queue>, Status> {
        let topic = Kind::Topic.parse("topic", path)?;
        let id = topics::find(context, &topic.local).await?.id;
        let selection = Selection { topic: Some(id.into()), ..Selection::default() };
        self.queues(context, selection, &|name| self.kind.path(topic.project, name)).await
    }

    /// The selected queues for which `path` returns a name.
    async fn queues(
        &self,
        context: &RequestContext,
        selection: Selection,
        path: &(dyn Fn(&str) -> Option<String> + Sync),
    ) -> Result<Listed<v1::Queue>, Status> {
        let (after, suffix) = (self.after.clone(), self.kind.suffix().to_owned());
        let selection = Selection { after, suffix, limit: Some(self.size as u32 + 1), ..selection };
        let found = QueueContext::new(context)
            .queues_page(selection, &|name| path(name).is_some())
            .await
            .map_err(failed)?;
        Ok(self.cut(found.into_iter().filter_map(|queue| Some((path(&queue.name)?, queue))).collect()))
    }

    /// An item beyond the page shows that there is another page.
    fn cut<T>(&self, mut items: Vec<(String, T)>) -> Listed<T> {
        let next = if items.len() > self.size { items[self.size - 1].0.clone() } else { String::new() };
        items.truncate(self.size);
        (items, next)
    }
}
