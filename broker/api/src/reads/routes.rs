//! Knows for which topics a get needs only the partitions of its keys: every leader has indexed its whole log, has found no key of
//! another partition, and rejects new ones. Each broker learns that by itself, so nothing is replicated (ADR 103).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use caudal_broker_base::ids::TopicId;
use caudal_broker_state::Topic;
use caudal_proto::v1::{self, ScanMode};
use parking_lot::Mutex;

use super::{PATIENCE, scan_item};
use crate::RequestContext;
use crate::limits::{ROUTE_CHECK_MS, ROUTE_RETRY_MS};
use crate::topics::key_index::has_doubts;

/// What this broker knows about the indexed topics that it has served gets for.
#[derive(Default)]
pub(crate) struct Routes(Mutex<BTreeMap<TopicId, Route>>);

struct Route {
    /// The catalog replaces it with each change. The index may have been off in between, so everything is checked again.
    topic: Weak<Topic>,
    is_proven: bool,
    /// `None` while a check runs.
    next_check_ms: Option<u64>,
}

impl Route {
    fn is_for(&self, topic: &Arc<Topic>) -> bool {
        std::ptr::eq(self.topic.as_ptr(), Arc::as_ptr(topic))
    }
}

/// Whether all keys of a topic are known to be in their own partitions. If a check is due, it starts one, and does not wait for it.
pub(super) fn is_routed(context: &RequestContext, topic: &Arc<Topic>) -> bool {
    if !topic.config.has_key_index {
        return false;
    }
    let mut routes = context.areas.reads.0.lock();
    if !routes.get(&topic.id).is_some_and(|route| route.is_for(topic)) {
        routes.retain(|_, route| route.topic.strong_count() > 0);
        routes.insert(
            topic.id,
            Route { topic: Arc::downgrade(topic), is_proven: false, next_check_ms: Some(0) },
        );
    }
    let Some(route) = routes.get_mut(&topic.id) else { return false };

    let now_ms = context.clock.now().mono_ms;
    if route.next_check_ms.take_if(|due_ms| *due_ms <= now_ms).is_some() {
        let broker = RequestContext { slot: None, ..context.as_broker() };
        tokio::spawn(check(broker, Arc::clone(topic)));
    }
    route.is_proven
}

pub(super) fn all_items(topic: &Topic) -> Vec<v1::ScanItem> {
    (0..topic.partition_count()).map(|partition| scan_item(topic.id, partition, None, None)).collect()
}

/// Whether the leader that has sent a result assigns keys as this broker does, and rejects the others.
pub(super) fn is_placed_alike(topic: &Topic, result: &v1::ScanResult) -> bool {
    result.placed_by == topic.config.partitioner.name() && result.partition_count == topic.partition_count()
}

/// Asks every leader about its index. One that is unavailable, or is building its index again, does not undo an earlier proof.
async fn check(broker: RequestContext, topic: Arc<Topic>) {
    let request =
        v1::ScanRequest { items: all_items(&topic), mode: ScanMode::Latest.into(), ..Default::default() };
    let results = broker.relay_scan(request, PATIENCE).await.unwrap_or_default();

    let disproves = |result: &v1::ScanResult| {
        result.error.is_none()
            && (!is_placed_alike(&topic, result) || result.key_index.as_ref().is_some_and(has_doubts))
    };
    let is_built = |result: &v1::ScanResult| result.key_index.as_ref().is_some_and(|index| index.built);
    let is_disproven = results.iter().any(disproves);
    let is_complete = !results.is_empty() && results.iter().all(is_built);

    let mut routes = broker.areas.reads.0.lock();
    if let Some(route) = routes.get_mut(&topic.id).filter(|route| route.is_for(&topic)) {
        route.is_proven = !is_disproven && (route.is_proven || is_complete);
        let pause_ms = if route.is_proven || is_disproven { ROUTE_CHECK_MS } else { ROUTE_RETRY_MS };
        route.next_check_ms = Some(broker.clock.now().mono_ms + pause_ms);
    }
}
