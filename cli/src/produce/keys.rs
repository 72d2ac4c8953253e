//! Finds out whether a topic would reject the keys of an export, or their absence.

use std::time::Duration;

use super::Args;
use crate::context::Context;

/// How long a dry run without a schema waits for a broker, because it also works without one.
const OFFLINE_TIMEOUT: Duration = Duration::from_secs(2);

/// What the topic makes of the keys of `--input`.
#[derive(Default)]
pub(super) struct KeyRules {
    /// Why it would reject every record.
    pub(super) rejection: Option<String>,
    pub(super) is_compacted: bool,
}

/// `None` without `--input`, or if the topic's settings cannot be read.
pub(super) async fn rules(context: &Context, args: &Args, is_connected: bool) -> Option<KeyRules> {
    let has_key = args.key.is_some() || args.export.key_column.is_some();
    if !args.export.has_input() {
        return None;
    }

    let topic = args.topic.as_str();
    let describe = async {
        let client = context.connect().await.ok()?;
        let (_, described) = client.admin().describe_topics(&[topic]).await.ok()?.pop()?;
        Some(described.ok()?.configs)
    };
    let settings = if is_connected {
        describe.await?
    } else {
        tokio::time::timeout(OFFLINE_TIMEOUT, describe).await.ok()??
    };
    let is_set = |key: &str, word: &str| settings.iter().any(|it| it.key == key && it.value.contains(word));

    let is_compacted = is_set("cleanup.policy", "compact");
    let validates_keys = is_set("schema.validation.key", "id")
        || is_set("schema.validation.key", "full")
        || is_set("confluent.key.schema.validation", "true");
    let rejection = if !has_key {
        is_compacted.then(|| {
            format!("topic {topic:?} is compacted, so every record needs a key: pass --key-column NAME")
        })
    } else {
        (validates_keys && args.schemas.key_subject.is_none()).then(|| {
            format!("topic {topic:?} validates keys, so they need a schema: pass --key-subject {topic}-key")
        })
    };
    Some(KeyRules { rejection, is_compacted })
}
