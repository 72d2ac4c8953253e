//! Notes in a topic's settings that it has ids, so that its replicas index them. Other topics pay nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_state::{IDS_SINCE, KEY_SETTINGS_LEVEL, Request, Topic, TopicAlteration};
use caudal_proto::{methods, v1};
use tokio::time::{sleep, timeout};

use crate::RequestContext;
use crate::cluster::control;
use crate::errors::{Failed, Refusal};
use crate::limits::{FIRST_ID_MARGIN_MS, GUARDED_PAUSE_MS, RELAY_MS, RELAY_PAUSE_MS};

impl RequestContext {
    /// Whether all brokers can check ids and conditions.
    pub fn can_check_ids(&self) -> bool {
        self.views.catalog().level_in_use() >= KEY_SETTINGS_LEVEL
    }

    /// Rejects a part of a write that needs [`RequestContext::can_check_ids`].
    pub(crate) fn check_upgraded(&self, topic: &Topic, what: &'static str) -> Result<(), Refusal> {
        if self.can_check_ids() {
            return Ok(());
        }
        let why = format!(
            "that needs format level {KEY_SETTINGS_LEVEL}; upgrade all brokers, and run `caudal cluster upgrade`"
        );
        Err(Refusal::CannotCheck { topic: topic.name.to_string(), what, why })
    }
}

/// The topic, once this broker knows that it has ids.
pub(super) async fn with_ids(context: &RequestContext, topic: &Arc<Topic>) -> Result<Arc<Topic>, Refusal> {
    if topic.config.ids_since_ms.is_some() {
        return Ok(Arc::clone(topic));
    }

    // Boxed, or every write would carry the memory of this wait.
    Box::pin(begin_ids(context, topic)).await
}

async fn begin_ids(context: &RequestContext, topic: &Arc<Topic>) -> Result<Arc<Topic>, Refusal> {
    context.check_upgraded(topic, "ids")?;

    let broker = RequestContext { slot: None, ..context.as_broker() };
    let noted = async {
        loop {
            let current = context.topic_by_id(topic.id)?;
            if current.config.ids_since_ms.is_some() {
                return Ok(current);
            }
            let pause_ms =
                if request_note(&broker, topic).await.is_ok() { GUARDED_PAUSE_MS } else { RELAY_PAUSE_MS };
            sleep(Duration::from_millis(pause_ms)).await;
        }
    };
    timeout(Duration::from_millis(RELAY_MS), Box::pin(noted)).await.map_err(|_| Refusal::LeaderNotReady)?
}

/// A repetition changes nothing, because the earliest time stays.
async fn request_note(broker: &RequestContext, topic: &Topic) -> Result<(), Failed> {
    let name = topic.name.to_string();
    let since_ms = (broker.clock.now().wall_ms - FIRST_ID_MARGIN_MS).max(0);
    let setting = [(IDS_SINCE.to_owned(), since_ms.to_string())];

    let topics =
        vec![v1::TopicAlteration { name: name.clone(), set: setting.clone().into(), unset: Vec::new() }];
    let request = v1::AlterTopicsRequest { topics, validate_only: false };
    if broker.forward(PartitionId::CONTROL, methods::ALTER_TOPICS, &request).await?.is_none() {
        let allowed = broker.check(Right::topic(Operation::AlterConfigs, &name))?;
        let topics = vec![TopicAlteration { name, set: BTreeMap::from(setting), unset: Vec::new() }];
        control::decide(broker, allowed, Request::AlterTopics { topics, validate_only: false }).await?;
    }
    Ok(())
}
