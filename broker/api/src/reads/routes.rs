//! Knows for which topics a get needs only the partitions of its keys: every leader has indexed its whole log, has found no key of
//! another partition, and rejects new ones. Each broker learns that by itself, so nothing is replicated (ADR 103).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use caudal_broker_base::ids::TopicId;
use caudal_broker_state::Topic;
use caudal_proto::v1::{self, ScanMode};
use parking_lot::Mutex;
use tokio::time::sleep;

use super::{PATIENCE, scan_item};
use crate::RequestContext;
use crate::errors::Refusal;
use crate::limits::{GUARDED_PAUSE_MS, GUARDED_WAIT_MS, ROUTE_CHECK_MS, ROUTE_RETRY_MS};
use crate::topics::key_index::has_doubts;

/// What this broker knows about the indexed topics that it has served gets for.
#[derive(Default)]
pub(crate) struct Routes(Mutex<BTreeMap<TopicId, Route>>);

struct Route {
    /// The catalog replaces it with each change. The index may have been off in between, so everything is checked again.
    topic: Weak<Topic>,
    is_proven: bool,
    /// A leader has a misplaced or an unreadable record.
    has_doubts: bool,
    /// `None` while a check runs.
    next_check_ms: Option<u64>,
}

impl Route {
    fn is_for(&self, topic: &Arc<Topic>) -> bool {
        std::ptr::eq(self.topic.as_ptr(), Arc::as_ptr(topic))
    }
}

impl RequestContext {
    /// Checks that a key's partition has all its records, so that its leader alone can judge a condition.
    ///
    /// # Errors
    /// The caller may not write the topic, or it has no active key index.
    pub async fn check_conditions(&self, topic: &Arc<Topic>) -> Result<(), Refusal> {
        self.on_topic(&topic.name)?;
        self.check_upgraded(topic, "a condition")?;

        let name = &topic.name;
        let cannot_check =
            |why| Err(Refusal::CannotCheck { topic: name.to_string(), what: "a condition", why });
        let until_ms = self.clock.now().mono_ms + GUARDED_WAIT_MS;
        loop {
            let topic = self.topic_by_id(topic.id)?;
            if !topic.config.has_key_index {
                return cannot_check(format!(
                    "it has no key index; run `caudal topic alter {name} -c key.index=true`"
                ));
            }
            if is_routed(self, &topic) {
                return Ok(());
            }
            if self.clock.now().mono_ms >= until_ms {
                break;
            }
            sleep(Duration::from_millis(GUARDED_PAUSE_MS)).await;
        }

        match self.areas.reads.0.lock().get(&topic.id).is_some_and(|route| route.has_doubts) {
            true => {
                cannot_check(format!("its key index is not active; `caudal topic describe {name}` says why"))
            }
            false => Err(Refusal::LeaderNotReady),
        }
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
            Route {
                topic: Arc::downgrade(topic),
                is_proven: false,
                has_doubts: false,
                next_check_ms: Some(0),
            },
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
        route.has_doubts = results.iter().filter_map(|result| result.key_index.as_ref()).any(has_doubts);
        route.is_proven = !is_disproven && (route.is_proven || is_complete);
        let pause_ms = if route.is_proven || is_disproven { ROUTE_CHECK_MS } else { ROUTE_RETRY_MS };
        route.next_check_ms = Some(broker.clock.now().mono_ms + pause_ms);
    }
}
